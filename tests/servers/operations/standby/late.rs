//! Statements that reach Doris long after the engine that sent them was killed.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::mpsc;
use std::thread;

use millstream_tests::rig::PATIENCE;
use millstream_tests::server;
use millstream_tests::wait;

use crate::operations::standby::{Member, StandbyGroup, port};

/// A proxy to `port` that withholds statements containing `words` and sends them to the test.
fn intercept(port: u16, words: &'static str) -> (u16, mpsc::Receiver<String>) {
    let (listener, (hand, held)) = (TcpListener::bind("127.0.0.1:0").unwrap(), mpsc::channel());
    let own = listener.local_addr().unwrap().port();
    thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let (mut server, hand) = (TcpStream::connect(("127.0.0.1", port)).unwrap(), hand.clone());
            let (mut from, mut to) = (server.try_clone().unwrap(), client.try_clone().unwrap());
            thread::spawn(move || std::io::copy(&mut from, &mut to));
            thread::spawn(move || {
                let mut packet = vec![0; 1 << 16];
                while let Ok(length @ 1..) = client.read(&mut packet) {
                    match String::from_utf8_lossy(&packet[5.min(length)..length]) {
                        sql if sql.contains(words) => {
                            hand.send(sql.trim_start_matches(char::is_control).to_owned()).ok()
                        }
                        _ => server.write_all(&packet[..length]).ok(),
                    };
                }
                server.shutdown(Shutdown::Both)
            });
        }
    });
    (own, held)
}

/// Calls `cause`, and kills the engine while the resulting statement is in flight. Returns that statement.
fn killed_at(group: &StandbyGroup, machine: &mut Member, words: &'static str, cause: impl FnOnce(&Member)) -> String {
    let (config, sql) = (machine.config.clone(), &group.rig.cluster.sql_addr);
    let (port, held) = intercept(port(sql), words);
    machine.config = config.replace(&format!("{sql}\""), &format!("127.0.0.1:{port}\"\nsql_ssl_mode = \"disabled\""));
    machine.start();
    group.flows();
    cause(machine);
    let statement = held.recv_timeout(PATIENCE).unwrap();
    machine.engine().kill9().unwrap();
    machine.config = config;
    statement
}

#[test]
fn delayed_truncate_or_rebuild_statement_removes_no_row() {
    for (database, is_remote, rebuilds) in
        [("sb_late_dir", false, false), ("sb_late_url", true, false), ("sb_late_new", true, true)]
    {
        let Some(group) = StandbyGroup::open(database) else { return };
        let mut machine = group.machine();
        if !is_remote {
            machine.config = group.rig.config();
        }
        let late = killed_at(&group, &mut machine, "REPLACE WITH", |machine| match rebuilds {
            true => drop(group.rig.source_sql_with_scan("ALTER TABLE t MODIFY id BIGINT AUTO_INCREMENT")),
            false => drop(machine.says(&["resync", "--all", "--truncate"], 0, "emptied")),
        });
        let successor = if is_remote { group.machine() } else { machine };
        group.rig.source_sql("INSERT INTO t (v) VALUES (9)");
        group.ends_exact(&successor);
        let refusal = group.rig.sim().sql(&late).unwrap_err();
        assert!(refusal.contains("ms_") && !refusal.contains("yntax"), "{refusal}");
        group.ends_exact(&successor);
    }
}

#[test]
fn column_is_readded_only_after_an_unanswered_drop_expires() {
    let Some(mut group) = StandbyGroup::open(server::database()) else { return };
    (group.lease, group.rig.top) = ("1s", "schema.drops = \"follow\"".to_owned());
    group.rig.source_sql("ALTER TABLE t ADD c INT");
    let late = killed_at(&group, &mut group.machine(), "DROP COLUMN `c`", |_| {
        drop(group.rig.source_sql("ALTER TABLE t DROP c"))
    });
    group.rig.source_sql("ALTER TABLE t ADD c INT; UPDATE t SET c = id");
    let mut successor = group.machine();
    successor.start();
    wait::until("the wait", || successor.status().to_string().contains("an earlier ALTER of c got no answer"));
    group.rig.sim().sql(&late).unwrap_err();
    group.flows();
    successor.stop();
    group.ends_exact(&successor);
}
