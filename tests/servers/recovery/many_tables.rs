//! Statements about many Doris tables share several sessions: at a start, and when the column check describes each table.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use millstream_tests::proxy::Proxy;
use millstream_tests::rig::Rig;

use super::statement_proxy::{EVERY_KIND, StatementProxy};
use super::two_tables::on_mariadb;

const TABLES: usize = 80;
const SESSIONS: usize = 8;

/// Repeats a statement for each of the tables, whose name replaces `{}`.
fn for_each(statement: &str) -> String {
    String::from_iter((0..TABLES).map(|n| statement.replace("{}", &format!("many{n}"))))
}

/// A pipeline that has not started, and two proxies in front of Doris' SQL port.
fn pipeline() -> Option<(Rig, Proxy, StatementProxy)> {
    let mut rig = on_mariadb()?;
    rig.appends = false;
    rig.source_sql(&for_each("CREATE TABLE {} (id INT PRIMARY KEY) SELECT 1 AS id;"));

    let statements = StatementProxy::default();
    let doris = rig.cluster.sql_addr.rsplit(':').next().unwrap().parse().unwrap();
    let proxy = Proxy::to_port(statements.listen(doris)).unwrap();
    rig.edits.push((rig.cluster.sql_addr.clone(), format!("127.0.0.1:{}", proxy.port())));
    Some((rig, proxy, statements))
}

/// Collects the sessions that send a statement with all these `words`. Each such statement first waits for `hold`.
fn watch(
    proxy: &Proxy,
    words: [&'static str; 2],
    hold: impl Fn() + Send + Sync + 'static,
) -> Arc<Mutex<BTreeSet<u64>>> {
    let sessions = Arc::<Mutex<BTreeSet<u64>>>::default();
    let seen = Arc::clone(&sessions);
    proxy.inspect(move |session, _, block| {
        let is_query = block.get(4) == Some(&0x03);
        if is_query && words.iter().all(|word| String::from_utf8_lossy(block).contains(word)) {
            seen.lock().unwrap().insert(session);
            hold();
        }
    });
    sessions
}

#[test]
fn a_first_start_works_on_eight_tables_at_once_and_shows_its_progress() {
    let Some((rig, proxy, _)) = pipeline() else { return };
    let gates = [(); 2].map(|()| Arc::new(Mutex::new(())));
    let hold = |statement, gate: &Arc<Mutex<()>>| {
        let gate = Arc::clone(gate);
        watch(&proxy, [statement, "`many"], move || drop(gate.lock()))
    };
    let assert_held = |sessions: &Mutex<BTreeSet<u64>>, step: &str| {
        rig.until("a statement on each session", || sessions.lock().unwrap().len() >= SESSIONS);
        // The tables `a` and `b` come first.
        rig.until(step, || rig.status()["doing"] == format!("{step} (2 of {})", TABLES + 2));
        assert_eq!(sessions.lock().unwrap().len(), SESSIONS);
    };

    let [no_descriptions, no_creations] = gates.each_ref().map(|gate| gate.lock().unwrap());
    let describing = hold("DESC ", &gates[0]);
    rig.adopt(rig.spawn());
    assert_held(&describing, "checking the targets in Doris");

    let creating = hold("CREATE TABLE IF", &gates[1]);
    drop(no_descriptions);
    assert_held(&creating, "preparing the targets of new tables");

    drop(no_creations);
    rig.until("all rows", || (0..TABLES).all(|n| rig.row_count(&rig.up, &format!("many{n}")) == 1));
    assert_eq!(creating.lock().unwrap().len(), SESSIONS);
    assert!(!rig.engine_log().contains("finishing the loads"), "{}", rig.engine_log());
}

#[test]
fn check_lists_the_targets_of_a_killed_first_start_that_no_longer_fit() {
    let Some((rig, proxy, _)) = pipeline() else { return };
    let gate = Arc::new(Mutex::new(()));
    let no_creations = gate.lock().unwrap();
    let shared = Arc::clone(&gate);
    let creating = watch(&proxy, ["CREATE TABLE IF", "`many"], move || drop(shared.lock()));
    rig.adopt(rig.spawn());
    rig.until("the targets of a and b", || creating.lock().unwrap().len() >= SESSIONS);
    rig.kill();
    drop(no_creations);
    rig.expect("check", 0, "");

    rig.source_sql("ALTER TABLE a ADD z INT DEFAULT 4; ALTER TABLE b ADD z INT DEFAULT 4");
    rig.expect("resync --rebuild $db.a", 2, "has no captured tables");
    for table in ["b", "a"] {
        rig.expect("check", 2, &format!("{}.{table} exists and differs", rig.up));
        rig.sim().sql(&format!("DROP TABLE {}.{table}", rig.up)).unwrap();
    }

    rig.run_well();
    assert_eq!(rig.query("SELECT z FROM up_$db.a"), ["4", "4"]);
}

#[test]
fn a_column_check_that_describes_each_table_uses_all_sessions_and_is_no_outage() {
    let Some((rig, proxy, statements)) = pipeline() else { return };
    rig.go_live();
    rig.catch_up(&[]);

    statements.watch("murmur_hash3_32(column_name)", Some((EVERY_KIND.to_owned(), false)));
    // Ten descriptions on each session take longer than the 7 s after which a silent statement is an outage.
    let describing = watch(&proxy, ["DESC ", "`many"], || std::thread::sleep(Duration::from_millis(800)));
    rig.source_sql(&format!("BEGIN; {} COMMIT", for_each("INSERT INTO {} VALUES (2);")));
    rig.until("all rows", || (0..TABLES).all(|n| rig.sim().row_count(&rig.up, &format!("many{n}")) == 2));

    assert!(describing.lock().unwrap().len() >= SESSIONS, "{describing:?}");
    assert!(!rig.engine_log().contains("unavailable"), "{}", rig.engine_log());
}
