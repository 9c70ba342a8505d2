//! An incremental model that reads the rows between two values of `loaded_until` misses none.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use millstream_tests::doris::{DorisSim, Fault};
use millstream_tests::engine::Home;
use millstream_tests::rig::{Machine, Rig, report};

use super::two_tables::{REJECTED, Recovery as _, on_mariadb, on_mysql};

const TIMED: &str = "[[table]]\nmatch = '$db.*'\nload_time = true\n";

fn with_load_times(mut rig: Rig) -> Rig {
    rig.sink = "freshness_database = 'up_$db'\nretry_quarantined = '1s'".to_owned();
    rig.tail = TIMED.to_owned();
    rig
}

/// A copy of a target, which is refreshed as the manual's model for dbt is.
struct Model {
    target: String,
    freshness: String,
    /// The first of these is the key.
    columns: &'static str,
    rows: BTreeMap<String, String>,
    until: String,
}

impl Model {
    fn of(rig: &Rig, target: &str, columns: &'static str) -> Self {
        let target = rig.expand(target);
        let freshness =
            format!("SELECT MIN(loaded_until) FROM {}.ms_freshness WHERE target_table = '{target}'", rig.up);
        Self { target, freshness, columns, rows: BTreeMap::new(), until: "1970-01-01 00:00:00.000000".to_owned() }
    }

    fn read(&self, doris: &DorisSim, condition: &str) -> Option<BTreeMap<String, String>> {
        let rows = doris.sql(&format!("SELECT {} FROM {} WHERE {condition}", self.columns, self.target)).ok()?;
        Some(rows.into_iter().map(|row| (row[0].clone().unwrap(), format!("{row:?}"))).collect())
    }

    fn refresh(&mut self, doris: &DorisSim) -> Option<()> {
        let until = doris.sql(&self.freshness).ok()?.pop()?.pop()??;
        assert!(until >= self.until, "loaded_until of {} went back from {} to {until}", self.target, self.until);

        let range = format!("_ms_loaded_at > '{}' AND _ms_loaded_at <= '{until}'", self.until);
        self.rows.extend(self.read(doris, &range)?);
        self.until = until;
        Some(())
    }

    /// Waits until all rows count as loaded, and expects each in the model.
    #[track_caller]
    fn assert_has_all(&mut self, rig: &Rig) {
        let newest = rig.query(&format!("SELECT MAX(_ms_loaded_at) FROM {}", self.target)).concat();
        rig.until("loaded_until", || self.refresh(rig.sim()).is_some() && self.until >= newest);

        let rows = self.read(rig.sim(), "1 = 1").unwrap();
        let missed = Vec::from_iter(rows.iter().filter(|(key, row)| self.rows.get(*key) != Some(row)));
        assert!(!rows.is_empty() && missed.is_empty(), "{} lacks {missed:?}", self.target);
    }
}

/// Refreshes the models again and again during `events`.
fn while_refreshing(doris: &DorisSim, models: &mut [Model], events: impl FnOnce()) {
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_over.load(Ordering::Relaxed) {
                models.iter_mut().for_each(|model| _ = model.refresh(doris));
                std::thread::sleep(Duration::from_millis(20));
            }
        });

        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(events));
        is_over.store(true, Ordering::Relaxed);
        result.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    });
}

/// Waits until another write of `ms_freshness` has advanced the time of the table `b`.
fn await_publication(rig: &Rig) {
    let time = || rig.query("SELECT loaded_until FROM up_$db.ms_freshness WHERE target_table = 'up_$db.b'");
    let before = time();
    rig.until("a later loaded_until", || time() > before);
}

#[test]
fn a_model_misses_no_row_through_late_loads_and_kills() {
    let Some(rig) = on_mysql().map(with_load_times) else { return };
    let mut models = [Model::of(&rig, "up_$db.a", "id, n"), Model::of(&rig, "log_$db.a", "_ms_seq, id")];

    while_refreshing(rig.sim(), &mut models, || {
        rig.go_live();
        for (fault, kills) in [(Fault::PublishDelay { ms: None }, true), (REJECTED, false)] {
            rig.fault("$db.a", fault);
            rig.write(&["a", "b"]);
            await_publication(&rig);
            if kills {
                rig.kill();
                rig.adopt(rig.spawn());
            }
            rig.clear_faults();
            rig.catch_up(&[]);
        }
    });
    models.iter_mut().for_each(|model| model.assert_has_all(&rig));
}

#[test]
fn a_model_misses_no_row_of_snapshots_rebuilds_and_swaps() {
    let Some(mut rig) = on_mariadb().map(with_load_times) else { return };
    rig.source_sql("INSERT INTO a SELECT seq, 0, 'x' FROM seq_3_to_300");
    rig.snapshot = "chunk_rows = 10\nrows_per_second = 25".to_owned();
    rig.appends = false;
    let mut models = [Model::of(&rig, "up_$db.a", "id, n")];

    while_refreshing(rig.sim(), &mut models, || rig.go_live());
    models[0].assert_has_all(&rig);

    // The rebuild outlasts a publication, and only its swap shows the new values.
    while_refreshing(rig.sim(), &mut models, || {
        rig.source_sql("SET sql_log_bin = 0; UPDATE a SET n = 1");
        rig.expect("resync --rebuild $db.a", 0, "");
        rig.catch_up(&[]);
    });
    models[0].assert_has_all(&rig);

    // These rows are in Doris long before the RENAME reveals them.
    while_refreshing(rig.sim(), &mut models, || {
        rig.source_sql("CREATE TABLE next LIKE a; INSERT INTO next SELECT id, 2, v FROM a");
        rig.catch_up(&[]);
        await_publication(&rig);
        await_publication(&rig);
        rig.source_sql("RENAME TABLE a TO last, next TO a; DROP TABLE last");
        rig.catch_up(&[]);
    });
    models[0].assert_has_all(&rig);
    assert_eq!(rig.query("SELECT MIN(n) FROM up_$db.a"), ["2"]);
}

#[test]
fn marks_and_repairs_count_as_loads() {
    let Some(mut rig) = on_mariadb().map(with_load_times) else { return };
    rig.source_sql(
        "CREATE TABLE t (id INT PRIMARY KEY, n INT)
         PARTITION BY RANGE (id) (PARTITION a VALUES LESS THAN (10), PARTITION b VALUES LESS THAN (20));
         INSERT INTO t VALUES (1, 0), (11, 0), (12, 0), (13, 0)",
    );
    rig.tail += "[[table]]\nmatch = '$db.t'\ndrops = 'keep'\n";
    let mut models = [Model::of(&rig, "up_$db.t", "id, n"), Model::of(&rig, "log_$db.t", "_ms_seq, _ms_op, id")];
    rig.go_live();
    models.iter_mut().for_each(|model| model.assert_has_all(&rig));
    let before = models[0].until.clone();

    rig.source_sql("ALTER TABLE t DROP PARTITION a; SET sql_log_bin = 0; UPDATE t SET n = 5 WHERE id = 11");
    rig.catch_up(&[]);
    rig.expect("verify --repair $db.t", 3, "was repaired");
    rig.catch_up(&[]);
    assert_eq!(rig.query(&format!("SELECT id FROM up_$db.t WHERE _ms_loaded_at > '{before}'")), ["1", "11"]);
    models.iter_mut().for_each(|model| model.assert_has_all(&rig));
}

#[test]
fn a_stopped_pipeline_holds_back_the_time_of_a_merged_table() {
    let Some(mut rig) = on_mariadb().map(with_load_times) else { return };
    rig.create_tables(&["shard_1", "shard_2"]);
    rig.appends = false;
    rig.routes = "[[route]]\nmatch = '*.shard_*'\nto = 'up_$db.merged'\nshard = '{table}'\nlast = true\n".to_owned();
    rig.tables = vec![rig.expand("$db.shard_2")];
    let other = rig.config().replacen(&rig.name, "other", 1).replace("2000000000", "2000000001");
    let mut other = Machine::new(Home::new().unwrap(), other);

    rig.tables = vec![rig.expand("$db.shard_1"), rig.expand("$db.b")];
    let mut models = [Model::of(&rig, "up_$db.merged", "id, n")];
    rig.source_sql("UPDATE shard_2 SET id = id + 10");
    while_refreshing(rig.sim(), &mut models, || {
        rig.go_live();
        await_publication(&rig);
        other.run();
        await_publication(&rig);
        rig.source_sql("UPDATE shard_2 SET n = 1");
        other.start();
        rig.until("the update", || rig.query("SELECT id FROM up_$db.merged WHERE n = 1").len() == 2);
    });
    models[0].assert_has_all(&rig);
    assert_eq!(models[0].rows.len(), 4);
}

#[test(quick)]
fn adding_the_column_reads_nothing_and_extends_ms_freshness() {
    let Some(mut rig) = on_mysql().map(with_load_times) else { return };
    rig.sink += "\ntime_zone = 'Asia/Tokyo'";
    rig.tail.clear();
    rig.run_well();
    rig.sim().sql(&rig.expand("ALTER TABLE up_$db.ms_freshness DROP COLUMN loaded_until")).unwrap();
    rig.run_well();

    rig.tail = TIMED.to_owned();
    rig.source_sql("UPDATE a SET n = 1 WHERE id = 2");
    let now = || rig.server.value("SELECT UTC_TIMESTAMP(6)");
    let before = now();
    assert_eq!(report(&rig.run_well())["snapshot_rows"], 0);

    let is_new = format!("_ms_loaded_at > '{before}' AND _ms_loaded_at < '{}'", now());
    assert_eq!(rig.query(&format!("SELECT id FROM up_$db.a WHERE {is_new}")), ["2"]);
    assert_eq!(rig.query(&format!("SELECT _ms_op FROM log_$db.a WHERE {is_new}")), ["u"]);
    assert_eq!(rig.query("SELECT id FROM up_$db.a WHERE _ms_loaded_at IS NULL"), ["1"]);
    assert_eq!(rig.query(&format!("SELECT COUNT(*) FROM up_$db.ms_freshness WHERE loaded_until > '{before}'")), ["5"]);
    rig.expect("run --until current --verify", 0, "");

    rig.tail.clear();
    assert_eq!(report(&rig.run_well())["snapshot_rows"], 0);
    assert_eq!(rig.columns("a"), "id n v");
}
