//! A request about one table hangs or fails while an established pipeline starts. The other table must not wait.

use std::process::Command;

use millstream_test_runner::is_long;
use millstream_tests::rig::{Rig, assert_says};

use super::statement_proxy::StatementProxy;
use super::two_tables::{Recovery as _, on_mariadb};

/// A running pipeline with the further table `victim`, and the proxies of Doris and of the source.
fn start() -> Option<(Rig, [StatementProxy; 2])> {
    let (mut rig, proxies) = (on_mariadb()?, <[StatementProxy; 2]>::default());
    let (doris, source) = (rig.cluster.sql_addr.rsplit(':').next().unwrap().parse().unwrap(), rig.server.port());
    rig.edits.push((rig.cluster.sql_addr.clone(), format!("127.0.0.1:{}", proxies[0].listen(doris))));
    rig.source_url = rig.source_url.replace(&format!(":{source}"), &format!(":{}", proxies[1].listen(source)));
    rig.create_tables(&["victim"]);
    rig.go_live();
    rig.catch_up(&[]);
    Some((rig, proxies))
}

fn restart_with_changes(rig: &Rig) {
    rig.kill();
    rig.write(&["victim", "b"]);
    rig.launch();
    rig.until("the other table", || rig.differences("b").is_empty());
}

/// The kinds of statements that name `victim` in a start, and not in ordinary replication.
fn record(rig: &Rig, proxy: &StatementProxy) -> Vec<String> {
    proxy.watch("victim", None);
    restart_with_changes(rig);
    rig.catch_up(&[]);
    let of_start = proxy.watch("victim", None);
    rig.write(&["victim"]);
    rig.catch_up(&[]);
    Vec::from_iter(&of_start - &proxy.watch("", None))
}

fn each_kind_affects_only_its_table(server: usize, hangs: bool) {
    let Some((rig, proxies)) = start() else { return };
    let (proxy, kinds) = (&proxies[server], record(&rig, &proxies[server]));
    assert!(kinds.len() >= 3, "{kinds:?}");
    for kind in kinds {
        println!("{kind}");
        proxy.watch("victim", Some((kind, hangs)));
        (0..=u32::from(is_long())).for_each(|_| restart_with_changes(&rig));
        rig.until("its status", || {
            rig.table_status("victim")["reason"].is_string() || rig.differences("victim").is_empty()
        });
        proxy.watch("", None);
        rig.assert_exact_after_wait(&["victim", "b"]);
    }
    assert_eq!(rig.query("SELECT id FROM log_$db.victim WHERE _ms_op = 'r'"), ["1", "2"]);
}

#[test]
fn doris_fails() {
    each_kind_affects_only_its_table(0, false);
}

#[test(long)]
fn doris_hangs() {
    each_kind_affects_only_its_table(0, true);
}

#[test]
fn source_fails() {
    each_kind_affects_only_its_table(1, false);
}

#[test]
fn check_only_warns_of_a_table_that_does_not_answer() {
    let Some((rig, [doris, _])) = start() else { return };
    rig.kill();
    for hangs in [false, true].into_iter().filter(|hangs| !hangs || is_long()) {
        doris.watch("victim", Some(("desc".to_owned(), hangs)));
        rig.expect("check", 0, "victim, so it would wait");
    }
}

#[test]
fn postponed_check_finds_a_dropped_column() {
    let Some((rig, [doris, _])) = start() else { return };
    rig.kill();
    rig.sql(&rig.expand("ALTER TABLE log_$db.victim DROP COLUMN v")).unwrap();
    doris.watch("victim", Some(("desc".to_owned(), false)));
    restart_with_changes(&rig);
    assert_says(&rig.table_status("victim")["reason"].to_string(), &["it has to catch up", "could not be checked"]);
    doris.watch("", None);
    assert_says(&rig.quarantined("victim", 1).to_string(), &["was changed in Doris"]);
    rig.until("the upsert target", || rig.differences("victim").is_empty());
}

#[test]
fn postponed_check_finds_an_old_state_after_another_restart() {
    let Some((rig, [doris, _])) = start() else { return };
    let search = record(&rig, &doris).into_iter().find(|kind| kind.contains("max")).unwrap();
    let shell = |script| {
        assert!(Command::new("sh").args(["-c", script]).current_dir(rig.home.path()).status().unwrap().success())
    };
    // A copy of a running pipeline's state has the current ownership mark, so only the rows show its age.
    let mut engine = rig.detach();
    engine.signal("STOP").unwrap();
    shell("cp -a state old");
    engine.signal("CONT").unwrap();
    rig.adopt(engine);
    rig.write(&["victim"]);
    rig.catch_up(&[]);
    rig.kill();
    shell("rm -r state && mv old state");
    let history = rig.history("victim");
    doris.watch("victim", Some((search, true)));
    restart_with_changes(&rig);
    rig.kill();
    doris.watch("", None);
    rig.launch();
    assert_says(&rig.quarantined("victim", 1).to_string(), &["newer than the checkpoint"]);
    rig.until("the upsert target", || rig.differences("victim").is_empty());
    assert_eq!(rig.history("victim"), history);
}
