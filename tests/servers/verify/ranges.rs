//! `verify --where` compares and repairs a range, and explains a single key.

use millstream_tests::doris::{Damage, Fault, Knob};
use millstream_tests::engine::Output;
use millstream_tests::rig::{Rig, assert_says};
use millstream_tests::server;

use crate::verify::command::rig;
use crate::verify::running::{Results, Verify as _, after_snapshot};

fn verify(rig: &Rig, condition: &str, more: &[&str]) -> Output {
    rig.command(&[&["verify", &rig.expand("$db.t"), "--where", condition], more].concat())
}

fn on(tables: &str) -> Option<Rig> {
    Rig::create(server::lease()?, server::database(), tables)
}

#[track_caller]
fn assert_fate(rig: &Rig, id: u32, fate: &str) {
    let output = verify(rig, &format!("id = {id}"), &["--json"]);
    assert_eq!(Results::of(&output).target(&rig.expand("up_$db.t"))["fate"], fate, "{}", output.text());
}

fn rows_read(rig: &Rig) -> u64 {
    let counters =
        rig.source_sql("SHOW GLOBAL STATUS WHERE Variable_name IN ('Handler_read_next', 'Handler_read_prev')");
    counters.iter().map(|row| row[1].parse::<u64>().unwrap()).sum()
}

#[test]
fn a_range_is_repaired_whatever_its_size_and_nothing_else_is_read() {
    let Some((_, rig)) = rig("ranged", 12_000) else { return };
    let rig = after_snapshot(rig, "");
    rig.damage("up_ranged.t", "id > 1000 AND id <= 11200", &Damage::Lose);
    rig.damage("up_ranged.t", "id = 11201", &Damage::alter("v", "other"));
    rig.damage("up_ranged.t", "id = 11900", &Damage::Lose);

    let before = rows_read(&rig);
    verify(&rig, "id BETWEEN 101 AND 300 OR id IN (7, 99999)", &[]).expect(0, &["equal: 201 rows", "only the rows of"]);
    assert!(rows_read(&rig) - before < 2000);

    let range = "id >= 900 AND id < 11300";
    verify(&rig, range, &[]).expect(3, &["more than 10,000", "with `--repair`"]);
    rig.expect("wait --timeout 1s ranged.t", 1, "not complete");
    let repaired = Results::of(&verify(&rig, range, &["--repair", "--json"]).expect(3, &["was repaired"]));
    assert_eq!(
        ["rows", "differ", "repaired"].map(|it| repaired.target("up_ranged.t")[it].clone()),
        [10_400, 10_201, 10_201]
    );

    rig.catch_up(&[]);
    assert_eq!(rig.verify("up_ranged.t", 3).ids(), ["11900 missing"]);
    verify(&rig, "id < 100", &["--repair"]).expect(3, &["equal: 99 rows", "still has a gap"]);
    rig.expect("wait --timeout 1s ranged.t", 1, "not complete");
    verify(&rig, "id > 11800", &["--repair"]).expect(3, &["1 repaired"]);
    rig.catch_up(&[]);
    rig.assert_tables_equal(&["t"]);
}

#[test]
fn a_month_is_compared_by_the_partition_column_while_rows_move() {
    let tables =
        "SET time_zone = '+00:00'; CREATE TABLE t (id INT PRIMARY KEY, at TIMESTAMP NOT NULL, v INT, KEY (at));
        INSERT INTO t VALUES (1, '2026-01-31 15:59:59', 0), (2, '2026-01-31 16:00:00', 0), (3, '2026-02-10', 0),
            (4, '2026-02-28 16:00:00', 0)";
    let Some(mut rig) = on(tables) else { return };
    rig.appends = false;
    rig.sink = "time_zone = \"Asia/Shanghai\"".to_owned();
    let rig = after_snapshot(rig, "[[table]]\nmatch = \"$db.t\"\npartition = { by = \"at\", every = \"month\" }\n");

    let february = "at >= '2026-02-01' AND at < '2026-03-01'";
    verify(&rig, february, &[]).expect(0, &["equal: 2 rows"]);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for round in 0..200 {
                rig.source_sql(&format!("UPDATE t SET at = '2026-0{}-10', v = v + 1 WHERE id = 3", 1 + round % 2));
            }
        });
        while !writer.is_finished() {
            verify(&rig, february, &[]).expect(0, &["equal"]);
        }
    });

    // Doris has the row in February, and the source in January.
    rig.source_sql("SET sql_log_bin = 0; UPDATE t SET at = '2026-01-05' WHERE id = 3");
    verify(&rig, february, &["--repair"]).expect(3, &["at differs", "1 repaired"]);
    rig.expect("verify", 0, "equal: 4 rows");

    verify(&rig, "v = 1", &[]).expect(1, &["`v` is not a key or partition column; use id, at"]);
    verify(&rig, "id = 1 OR SLEEP(9)", &[]).expect(2, &["--where: at character"]);
}

#[test(quick)]
fn text_keys_are_selected_exactly_also_if_they_are_hashed() {
    let tables = "CREATE TABLE t (id VARCHAR(20), n INT, PRIMARY KEY (id, n)) CHARSET latin1;
        INSERT INTO t VALUES ('o''neil', 1), ('O''NEIL', 2), ('zoë', 1)";
    for mask in ["", "columns.id = \"hash(id)\""] {
        let Some(mut rig) = on(tables) else { return };
        rig.sink = "hash_key = \"5d1c0a7e9b3f48d2a6c4e8f0b1d3957a\"".to_owned();
        let rig = after_snapshot(rig, &format!("[[table]]\nmatch = \"$db.t\"\n{mask}\n"));

        verify(&rig, "id IN ('o''neil', 'zoë')", &[]).expect(0, &["equal: 2 rows"]);
        rig.damage(&rig.expand("up_$db.t"), "n = 2", &Damage::Lose);
        verify(&rig, "id = 'O''NEIL'", &["--repair"]).expect(3, &["1 repaired"]);
        rig.expect("verify", 0, "equal: 3 rows");
    }
}

#[test]
fn a_single_key_is_explained() {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, v INT)
            PARTITION BY RANGE (id) (PARTITION old VALUES LESS THAN (10), PARTITION new VALUES LESS THAN MAXVALUE);
        INSERT INTO t VALUES (1, 1), (11, 1), (12, 0), (13, 1), (14, 1)";
    let Some(rig) = on(tables) else { return };
    let rig = after_snapshot(rig, "[[table]]\nmatch = \"$db.t\"\nfilter = \"v > 0\"\n");
    rig.source_sql("ALTER TABLE t DROP PARTITION old");
    rig.catch_up(&[]);

    for (id, fate) in [(1, "dropped"), (11, "equal"), (12, "filtered"), (99, "absent")] {
        assert_fate(&rig, id, fate);
    }
    assert_says(&verify(&rig, "id = 12", &[]).stdout, &["filtered: the source has the row, but"]);

    rig.expect("pause", 0, "");
    rig.source_sql("UPDATE t SET v = 2 WHERE id = 14");
    assert_fate(&rig, 14, "waiting");
    rig.expect("resume", 0, "");

    rig.damage(&rig.expand("up_$db.t"), "id = 13", &Damage::Lose);
    assert_fate(&rig, 13, "different");

    rig.sim().set(Knob::always(Fault::FilterRows { rows: 1 }).table(&rig.expand("up_$db.t")));
    rig.source_sql("UPDATE t SET v = 3");
    rig.until("the quarantine", || rig.status_text().contains("quarantined up_"));
    assert_fate(&rig, 11, "quarantined");
}
