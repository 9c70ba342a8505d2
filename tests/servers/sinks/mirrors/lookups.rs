//! The lookups of a mirror fit into Doris' limits, and delay no other table.

use std::net::TcpListener;
use std::time::Duration;

use millstream_tests::doris::{Damage, Fault, Knob, Part};
use millstream_tests::http::request;
use millstream_tests::rig::{Rig, assert_says};
use millstream_tests::server::{self, Flavor};

use super::{BAG, assert_equal, differences, ids, rig, rig_on_any_cluster, slow_lookup};

const LOOKUP: &str = "SELECT `_ms_id`";

fn take_lookups(rig: &Rig) -> Vec<String> {
    Vec::from_iter(rig.sim().take_statements().into_iter().filter(|sql| sql.starts_with(LOOKUP)))
}

#[test]
fn many_rows_of_wide_tables_are_updated_and_purged() {
    let kinds = [
        "seq * 7 + {}",
        "(seq + {}) * 1.37",
        "DATE '2020-01-01' + INTERVAL seq + {} DAY",
        "(seq + {}) * 0.1e0",
        "MD5(seq + {})",
        "CONCAT('é', seq + {})",
    ];
    let table = |name: &str, kinds: &[&str], columns: usize, rows: usize| {
        let column = |(at, kind): (usize, &&str)| format!("{} AS c{at}", kind.replace("{}", &at.to_string()));
        let columns = Vec::from_iter((1..columns).zip(kinds.iter().cycle()).map(column));
        format!("CREATE TABLE {name} SELECT seq AS c0, {} FROM seq_1_to_{rows};", columns.join(", "))
    };
    let tables = table("mixed", &kinds, 30, 1100) + &table("widest", &kinds[2..3], 1000, 14);

    let Some(server) = server::lease_of(Flavor::Mariadb1011) else { return };
    let rig = rig_on_any_cluster(server, "mirror_wide", &tables);
    rig.go_live();

    rig.source_sql("UPDATE mixed SET c1 = c1 + 1; DELETE FROM mixed WHERE c0 > 50; DELETE FROM widest WHERE c0 > 2");
    rig.catch_up(&[]);
    assert_equal(&rig, &["mixed", "widest"]);
    rig.expect("verify", 0, "equal");
    assert!(!rig.engine_log().contains("cannot look up"), "{}", rig.engine_log());
}

#[test]
fn a_later_page_asks_only_for_the_missing_rows() {
    let tables = "CREATE TABLE bag SELECT 'home' AS page FROM seq_1_to_500; INSERT INTO bag VALUES ('cart')";
    let Some(rig) = rig("mirror_pages", tables) else { return };
    rig.go_live();
    take_lookups(&rig);

    rig.source_sql("BEGIN; DELETE FROM bag WHERE page = 'home' LIMIT 1; DELETE FROM bag WHERE page = 'cart'; COMMIT");
    rig.catch_up(&[]);
    assert_equal(&rig, &["bag"]);

    let [first, second] = take_lookups(&rig).try_into().unwrap();
    assert_says(&first, &["IN ('cart','home')"]);
    assert_says(&second, &["IN ('cart')"]);
}

#[test]
fn a_lookup_that_doris_always_rejects_quarantines_only_its_table() {
    let Some(rig) = rig("mirror_rejected", BAG) else { return };
    rig.go_live();

    let too_many = format!("`n` IN ({}", "0,".repeat(10_000));
    rig.sim().set(Knob::always(Fault::Misread { part: Part::Statement, from: "`n` IN (".to_owned(), to: too_many }));
    rig.source_sql("DELETE FROM bag WHERE n = 1 LIMIT 1");
    rig.until("the quarantine", || {
        assert_eq!(rig.status()["doris"]["state"], "connected");
        rig.engine_log().contains("resuming a quarantined target")
    });
    assert_says(&rig.engine_log(), &["cannot look up the deleted rows", "maximum children of an expression tree"]);

    rig.sim().clear_faults();
    rig.until("equal rows", || differences(&rig, "bag").is_empty());
}

#[test]
fn mirrors_that_wait_for_lookups_take_no_slot_from_a_table_with_a_key() {
    let names = Vec::from_iter((0..20).map(|n| format!("t{n}")));
    let for_each = |statement: &str| String::from_iter(names.iter().map(|name| statement.replace("{}", name)));
    let tables = for_each("CREATE TABLE {} SELECT 0 AS v;") + BAG;
    let Some(mut rig) = rig("mirror_slots", &tables) else { return };
    rig.flush = "{ interval = \"200ms\", concurrency = 2 }".to_owned();
    rig.go_live();

    // More lookups run than there are slots for loads.
    let fired = rig.sim().knobs_fired();
    rig.sim().set(slow_lookup().times(8));
    rig.source_sql(&format!("BEGIN; {} COMMIT", for_each("UPDATE {} SET v = 1;")));
    rig.until("eight lookups", || rig.sim().knobs_fired() == fired + 8);

    for _ in 0..3 {
        rig.source_sql("INSERT INTO keyed (n) VALUES (1); INSERT INTO bag VALUES (5, 'new')");
        rig.catch_up(&["keyed", "bag"]);
    }
    assert_eq!(rig.status()["doris"]["state"], "connected");

    // A table can be added meanwhile.
    rig.source_sql("CREATE TABLE later (id INT PRIMARY KEY); INSERT INTO later VALUES (1)");
    rig.until("the new table", || rig.query("SELECT id FROM up_$db.later") == ["1"]);

    rig.sim().advance(Duration::from_millis(200_000));
    rig.catch_up(&[]);
    assert_equal(&rig, &Vec::from_iter(names.iter().map(String::as_str)));
}

#[test]
fn a_purge_is_named_by_status_and_continues_after_a_stop() {
    let tables = format!("{BAG}; INSERT INTO bag SELECT seq, 'old' FROM seq_1_to_40000");
    let Some(mut rig) = rig("mirror_purge", &tables) else { return };
    let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    rig.top = format!("http.listen = \"{address}\"");
    rig.go_live();
    let kept = rig.query("SELECT _ms_id FROM up_$db.bag WHERE t = 'a'");

    rig.sim().set(Knob::always(Fault::SlowSelect { before_ms: 3000, after_ms: 0 }).label(LOOKUP));
    rig.source_sql("DELETE FROM bag WHERE t = 'old'");
    rig.until("the status", || {
        rig.status_text().contains("looking up the updated or deleted rows of up_mirror_purge.bag")
    });
    rig.catch_up(&["keyed"]);
    rig.until("the metrics", || {
        let (_, metrics) = request(address, "GET /metrics");
        let value = |name: &str| {
            let sample = metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix("{pipeline=\"rig\"} "));
            sample.unwrap().parse::<f64>().unwrap()
        };
        value("millstream_lookups_total") > 0.0 && value("millstream_mirrors_looking_up") == 1.0
    });

    rig.source_sql("INSERT INTO bag VALUES (3, 'new')");
    assert_says(&rig.detach().stop().text(), &["the next start sends the rest"]);

    rig.sim().clear_faults();
    rig.go_live();
    assert_equal(&rig, &["bag"]);
    assert_eq!(rig.query("SELECT _ms_id FROM up_$db.bag WHERE t = 'a'"), kept);
}

#[test]
fn an_outage_is_over_once_lookups_are_answered_again() {
    let tables = format!("{BAG}; INSERT INTO bag SELECT seq, 'old' FROM seq_1_to_40000");
    let Some(rig) = rig("mirror_outage", &tables) else { return };
    rig.go_live();

    rig.sim().set(Knob::always(Fault::QueryQueueFull).table("up_mirror_outage.bag"));
    rig.source_sql("DELETE FROM bag WHERE t = 'old'");
    rig.until("the outage", || rig.status_text().contains("does not take loads"));

    rig.sim().clear_faults();
    rig.sim().set(Knob::always(Fault::SlowSelect { before_ms: 3000, after_ms: 0 }).label(LOOKUP));
    rig.until("the end of the outage", || {
        let status = rig.status_text();
        status.contains("looking up the updated or deleted rows") && !status.contains("does not take loads")
    });
    assert_eq!(rig.query("SELECT COUNT(*) FROM up_$db.bag WHERE t = 'old'"), ["40000"]);
}

#[test]
fn idle_lookup_connections_close() {
    let tables = String::from_iter((0..8).map(|n| format!("CREATE TABLE t{n} SELECT 0 AS v;")));
    let Some(rig) = rig("mirror_idle", &tables) else { return };
    rig.go_live();
    let connections = || rig.sql("SHOW PROCESSLIST").unwrap().1.len();

    let fired = rig.sim().knobs_fired();
    rig.sim().set(slow_lookup().times(8));
    rig.source_sql(&format!("BEGIN; {} COMMIT", String::from_iter((0..8).map(|n| format!("DELETE FROM t{n};")))));
    rig.until("eight lookups", || rig.sim().knobs_fired() == fired + 8);
    assert!(connections() > 8);

    rig.sim().advance(Duration::from_millis(200_000));
    rig.catch_up(&[]);
    rig.until("the closed connections", || connections() <= 3);
}

#[test]
fn a_virtual_column_with_another_value_makes_no_delete_miss() {
    let tables = "CREATE TABLE bag (n INT, noise DOUBLE AS (RAND()) VIRTUAL); INSERT INTO bag (n) VALUES (1), (1), (2)";
    let Some(mut rig) = rig("mirror_virtual", tables) else { return };
    // A column that a setting uses is not omitted.
    rig.tail = "[[table]]\nmatch = '*.bag'\ncolumns.doubled = 'noise * 2'\n".to_owned();
    rig.go_live();
    assert_eq!(rig.columns("bag"), "_ms_id n noise doubled");
    let rows = ids(&rig, "bag");

    rig.source_sql("DELETE FROM bag WHERE n = 1 LIMIT 1");
    rig.catch_up(&[]);
    assert_eq!(rig.query("SELECT n FROM up_$db.bag"), ["1", "2"]);
    assert_eq!(ids(&rig, "bag"), rows[1..]);
}

#[test]
fn a_successful_rebuild_does_not_lengthen_the_next_wait() {
    let Some(rig) = rig("mirror_again", BAG) else { return };
    rig.go_live();

    for n in [1, 2] {
        rig.sim().damage(&rig.up, "bag", &format!("n = {n}"), &Damage::Lose).unwrap();
        rig.source_sql(&format!("DELETE FROM bag WHERE n = {n} LIMIT 1"));
        rig.until("the rebuild", || differences(&rig, "bag").is_empty());
        rig.catch_up(&[]);
    }

    let log = rig.engine_log();
    let rebuilds =
        Vec::from_iter(log.lines().filter(|line| line.contains("retrying a quarantined target by rebuilding")));
    assert!(rebuilds.len() == 2 && rebuilds.iter().all(|line| line.contains("attempt=1")), "{log}");
}
