//! Full table scans of tables without a usable key. If some key still identifies rows, upsert and append targets must
//! be exact. Otherwise the append target must have as many copies of each row as the source.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use millstream_engine::pipeline::RunOptions;
use millstream_engine::testing::failpoint::{Action, Point};
use millstream_tests::doris::{Fault, Knob, Limits, Profile, SimOptions};
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{self, Flavor, Server, ServerOptions};
use millstream_tests::source::TextRow;

use crate::support::script::{Run, Script};

/// A test pipeline whose Doris discards delete markers immediately. For the tables in `append`, both targets are append
/// targets.
fn rig(server: &Server, database: &str, append: &[&str]) -> Rig {
    server.sql(&format!("GRANT LOCK TABLES ON `{database}`.* TO repl@'%'"));
    let limits = Limits { forgets_deletes: true, ..Limits::default() };
    let mut rig = Rig::with(server, &[&format!("{database}.*")], SimOptions { limits, ..SimOptions::default() });
    let section = |table: &&str| format!("[[table]]\nmatch = \"{database}.{table}\"\nmode = \"append\"\n");
    rig.top = append.iter().map(section).collect();
    rig
}

/// Creates `bag` (no key, `64 << doublings` rows, at least 8 copies of each), `pages` (a prefix key) and `keyed`.
fn bag(server: &Server, database: &str, doublings: u32) {
    let values: Vec<String> = (0..64).map(|n| format!("({}, {}, {})", n % 4, n % 8, ["NULL", "'a'"][n % 2])).collect();
    let double = format!("INSERT INTO `{database}`.bag SELECT * FROM `{database}`.bag;").repeat(doublings as usize);
    let pages: Vec<String> = (0..1500).map(|n| format!("('{}', {n})", page(n))).collect();
    server.sql(&format!(
        "CREATE DATABASE `{database}`; CREATE TABLE `{database}`.bag (g INT, v INT, t VARCHAR(20), INDEX (g));
         INSERT INTO `{database}`.bag VALUES {}; {double}
         CREATE TABLE `{database}`.pages (url TEXT NOT NULL, v INT, PRIMARY KEY (url(9))); INSERT INTO `{database}`.pages VALUES {};
         CREATE TABLE `{database}`.keyed (id INT AUTO_INCREMENT PRIMARY KEY, v INT); INSERT INTO `{database}`.keyed (v) VALUES (1)",
        values.join(", "),
        pages.join(", ")
    ));
}

/// A URL whose first nine characters are unique.
fn page(n: u32) -> String {
    format!("/page{n:04}/and more")
}

/// A background writer that inserts, updates, deletes and re-inserts rows of `bag` (including duplicates) and `pages`.
struct Writer {
    stop: Arc<AtomicBool>,
    thread: JoinHandle<()>,
}

impl Writer {
    fn start(server: &Server, database: &str) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let (stopped, endpoint, database) = (Arc::clone(&stop), server.endpoint(), database.to_owned());
        let thread = std::thread::spawn(move || {
            let mut session = endpoint.session().unwrap();
            session.sql(&format!("USE `{database}`")).unwrap();
            let mut rng = fastrand::Rng::with_seed(7);
            while !stopped.load(Ordering::SeqCst) {
                let (g, v) = (rng.u8(0..5), rng.u8(0..8));
                let [gone, back, other, moved] = std::array::from_fn(|_| page(rng.u32(0..2000)));
                let begins = |page: &str| page.chars().take(9).collect::<String>();
                let (gone, begin) = (begins(&gone), begins(&back));
                session
                    .sql(&format!(
                        "DELETE FROM pages WHERE url LIKE '{gone}%' OR url LIKE '{begin}%'; INSERT INTO pages VALUES ('{back}', {g});
                         UPDATE pages SET v = v + 1 WHERE url = '{other}'; UPDATE pages SET url = CONCAT(url, '.') WHERE url = '{moved}';
                         INSERT INTO bag VALUES ({g}, {v}, 'w'), ({g}, {v}, 'w'); UPDATE bag SET v = v + 1 WHERE g = {v} LIMIT 3;
                         BEGIN; DELETE FROM bag WHERE g = {g} LIMIT 2; INSERT INTO keyed (v) VALUES ({v}); COMMIT"
                    ))
                    .unwrap();
                std::thread::sleep(Duration::from_millis(5));
            }
        });
        Self { stop, thread }
    }

    fn stop(self) {
        self.stop.store(true, Ordering::SeqCst);
        self.thread.join().unwrap();
    }
}

/// Asserts that both targets of each keyless table have as many copies of each row as the source.
#[track_caller]
fn exact(rig: &Rig, server: &Server, database: &str, tables: &[&str]) {
    for table in tables {
        for prefix in ["up", "log"] {
            let faults = rig.bag_faults(&server.endpoint(), &format!("{prefix}_{database}"), (database, table));
            let first: Vec<&String> = faults.iter().take(5).collect();
            assert!(faults.is_empty(), "{prefix} {table}: {} faults, such as {first:#?}", faults.len());
        }
    }
}

/// Replicates with concurrent writers, an open transaction, and kills during and after the scan. `xa` adds a prepared
/// XA transaction.
fn replicate(server: &Server, database: &str, xa: bool) {
    bag(server, database, 6);
    let mut rig = rig(server, database, &["bag"]);
    // The read would take half a minute, and is killed long before.
    rig.snapshot = "rows_per_second = 200".to_owned();
    // An open transaction blocks the scan's table lock, but must not block anything else.
    let mut open = server.session().unwrap();
    open.sql(&format!("BEGIN; INSERT INTO `{database}`.bag VALUES (100, 100, 'open')")).unwrap();
    let mut engine = rig.spawn();
    engine.logs("blocks its full table scan");
    let (up, log) = (format!("up_{database}"), format!("log_{database}"));
    engine
        .wait_until("rows of the other tables", || rig.row_count(&log, "keyed") > 0 && rig.row_count(&up, "pages") > 0);
    assert_eq!(rig.row_count(&log, "bag"), 0);
    if xa {
        // A prepared XA transaction keeps its locks, so the scan waits for it too.
        server.sql(&format!(
            "XA START 'keyless'; INSERT INTO `{database}`.bag VALUES (101, 101, 'xa'); XA END 'keyless'; XA PREPARE 'keyless'"
        ));
        open.sql("COMMIT").unwrap();
        let tries = |log: &str| log.matches("blocks its full table scan").count();
        let before = tries(&engine.stderr());
        // Wait for two more tries to lock the table, because the first one may have begun before the COMMIT.
        engine.wait_for_log("two more tries", PATIENCE, |log| tries(log) >= before + 2);
        assert_eq!(rig.row_count(&log, "bag"), 0);
        server.sql("XA COMMIT 'keyless'");
    } else {
        open.sql("COMMIT").unwrap();
    }
    let writer = Writer::start(server, database);
    for _ in 0..2 {
        engine.wait_until("rows in part", || rig.row_count(&log, "bag") > 0 && rig.row_count(&up, "pages") > 0);
        engine.kill9().unwrap();
        assert!(!engine.stderr().contains("every table is live"), "{}", engine.stderr());
        engine = rig.spawn();
    }
    engine.kill9().unwrap();
    rig.snapshot = String::new();
    let mut engine = rig.spawn();
    engine.logs("every table is live");
    // The scan's completion is durable once a later change is visible.
    server.sql(&format!("INSERT INTO `{database}`.bag VALUES (102, 102, 'later')"));
    let is_later = |row: &TextRow| row.iter().flatten().any(|value| value == "later");
    engine.wait_until("a later row", || rig.rows(&log, "bag").iter().any(is_later));
    engine.kill9().unwrap();
    let mut engine = rig.spawn();
    engine.logs("live=3");
    engine.sigterm().unwrap();
    assert!(engine.finish(PATIENCE).exit.success());
    writer.stop();
    rig.run_well();
    exact(&rig, server, database, &["bag"]);
    rig.assert_exact(&server.endpoint(), database, &["pages", "keyed"]);
}

#[test]
fn mysql_9_with_gtids() {
    let Some(server) = server::lease() else { return };
    replicate(server, "keyless", false);
}

#[test]
fn mysql_9_without_gtids() {
    let Some(server) = server::or_skip(Server::start(ServerOptions::new().gtid_mode(false))) else { return };
    replicate(&server, "keyless", true);
}

#[test]
fn mysql_5_6() {
    let Some(server) = server::lease_of(Flavor::Mysql56) else { return };
    // MySQL 5.6 rolls back a prepared XA transaction when its session ends.
    replicate(server, "keyless", false);
}

#[test]
fn mariadb_10_5() {
    let Some(server) = server::lease_of(Flavor::Mariadb105) else { return };
    replicate(server, "keyless", true);
}

#[test]
fn mariadb_10_11() {
    let Some(server) = server::lease_of(Flavor::Mariadb1011) else { return };
    replicate(server, "keyless", true);
}

#[test]
fn mariadb_11_8() {
    let Some(flavor) = Flavor::Mariadb118.for_repetition() else { return };
    let Some(server) = server::lease_of(flavor) else { return };
    replicate(server, "keyless", true);
}

/// The tables are many times larger than `memory`, and change heavily during the scan. They are then resynced.
#[test]
fn tables_larger_than_memory_are_scanned_and_resynced() {
    if !millstream_tests::paths::has_proc() {
        return;
    }
    let Some(server) = server::lease() else { return };
    server.sql(
        "CREATE DATABASE keyless_large; USE keyless_large; SET cte_max_recursion_depth = 18000;
         CREATE TABLE large (n INT, pad VARCHAR(4000) CHARACTER SET latin1);
         INSERT INTO large WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < 18000)
           SELECT n DIV 2, REPEAT(CHAR(65 + n DIV 2 MOD 26), 4000) FROM r;
         CREATE TABLE pages (url VARCHAR(2000) CHARACTER SET latin1 NOT NULL, n INT, pad VARCHAR(2000) CHARACTER SET latin1, UNIQUE (url(5)));
         INSERT INTO pages WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < 18000)
           SELECT CONCAT(LPAD(n, 5, '0'), REPEAT('/', 1000)), n, REPEAT(CHAR(65 + n MOD 26), 2000) FROM r",
    );
    let mut rig = rig(server, "keyless_large", &["large"]);
    rig.top = format!("memory = \"32MiB\"\n{}", rig.top);
    let mut engine = rig.spawn();
    let log = "log_keyless_large";
    engine.wait_until("rows in part", || rig.row_count(log, "large") > 0 && rig.row_count(log, "pages") > 0);
    server.sql(
        "USE keyless_large; UPDATE large SET n = n + 100000 WHERE n < 1000; DELETE FROM large WHERE n < 1500 LIMIT 500;
         DELETE FROM pages WHERE n MOD 3 = 0; INSERT INTO pages SELECT CONCAT(LPAD(n - 1, 5, '0'), 'new'), n, 'new' FROM pages WHERE n MOD 12 = 1",
    );
    engine.logs("every table is live");
    let peak = engine.peak_rss();
    println!("two tables of 126 MB: peak {} MiB", peak >> 20);
    assert!(peak < 112 << 20, "{} MiB of memory", peak >> 20);
    // Resync both tables.
    for table in ["large", "pages"] {
        let table = format!("keyless_large.{table}");
        assert!(rig.control(&["resync", &table]).stderr.contains("--rebuild"));
        let output = rig.control(&["resync", "--truncate", &table]);
        assert!(output.exit.success(), "{}", output.stderr);
    }
    engine.wait_for_log("the emptying", PATIENCE, |log| log.matches("emptied").count() >= 4);
    server.sql("USE keyless_large; INSERT INTO large VALUES (1, 'x'), (1, 'x'); DELETE FROM pages WHERE n MOD 7 = 0");
    engine.sigterm().unwrap();
    assert!(engine.finish(PATIENCE).exit.success());
    rig.run_well();
    exact(&rig, server, "keyless_large", &["large"]);
    rig.assert_exact(&server.endpoint(), "keyless_large", &["pages"]);
}

/// The source replaces the table just before its scan, and the stream reads those statements only afterwards.
#[test]
fn scan_ahead_of_the_stream_loads_no_rows_of_a_later_table() {
    let Some(server) = server::lease_of(Flavor::Mariadb1011) else { return };
    for replacement in [
        "CREATE TABLE aside.next LIKE bag; INSERT INTO aside.next VALUES (2); RENAME TABLE bag TO aside.old, aside.next TO bag",
        "RENAME TABLE bag TO aside.next; UPDATE aside.next SET n = 2; RENAME TABLE aside.next TO bag",
        "DROP TABLE bag; CREATE TABLE bag (n INT); INSERT INTO bag VALUES (2)",
    ] {
        server.sql(
            "DROP DATABASE IF EXISTS ahead; DROP DATABASE IF EXISTS aside; CREATE DATABASE aside; CREATE DATABASE ahead;
             CREATE TABLE ahead.bag (n INT); INSERT INTO ahead.bag VALUES (1)",
        );
        let (rig, script) = (rig(server, "ahead", &["bag"]), Arc::<Script>::default());
        let [before, locked] = [Point::BeforeLowWatermark, Point::AfterLowWatermark]
            .map(|point| script.gate(move |seen| seen.point == point));
        let run = Run::scripted(&rig, RunOptions::default(), script);
        run.script.reached(before);
        run.script.hold_stream();
        server.sql(&format!("USE ahead; {replacement}"));
        run.script.open(before, Action::GoOn);
        run.script.reached(locked);
        run.script.open(locked, Action::GoOn);
        // Give the loop many turns in which it could take the scan's rows.
        for _ in 0..40 {
            let turn = run.script.gate(|seen| seen.point == Point::Boundary);
            run.script.reached(turn);
            run.script.open(turn, Action::GoOn);
        }
        run.script.release_stream();
        run.finish_within(PATIENCE).unwrap().unwrap();
        rig.run_well();
        assert_eq!(rig.query("SELECT n FROM log_ahead.bag WHERE _ms_op <> 't'"), ["2"], "{replacement}");
    }
}

/// Huge rows are mixed with small ones, and some are deleted before the scan reaches them.
#[test]
fn huge_rows_and_their_deletes_arrive_during_a_scan() {
    let Some(server) = server::lease() else { return };
    server.sql(
        "CREATE DATABASE keyless_huge; USE keyless_huge; SET cte_max_recursion_depth = 9000;
         CREATE TABLE pages (url VARCHAR(20) NOT NULL, n INT, a LONGTEXT, b LONGTEXT, c LONGTEXT, d LONGTEXT, e LONGTEXT, PRIMARY KEY (url(5)));
         INSERT INTO pages (url, n) WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < 9000)
           SELECT CONCAT(LPAD(n, 5, '0'), ' and more'), n FROM r;
         UPDATE pages SET a = REPEAT('a\u{1}c', 300000), b = a, c = a, d = a, e = a WHERE n IN (8990, 8995)",
    );
    let mut rig = rig(server, "keyless_huge", &[]);
    rig.snapshot = "rows_per_second = 100".to_owned();
    let mut engine = rig.spawn();
    engine.wait_until("rows in part", || rig.row_count("up_keyless_huge", "pages") > 0);
    server.sql(
        "USE keyless_huge; DELETE FROM pages WHERE n BETWEEN 8989 AND 8991; INSERT INTO pages (url, n) VALUES ('later', 0)",
    );
    let is_later = |row: &TextRow| row.iter().flatten().any(|value| value == "later");
    engine.wait_until("a later row", || rig.rows("up_keyless_huge", "pages").iter().any(is_later));
    assert!(rig.control(&["set", "rows_per_second=0"]).exit.success());
    engine.logs("every table is live");
    engine.sigterm().unwrap();
    assert!(engine.finish(PATIENCE).exit.success());
    rig.assert_exact(&server.endpoint(), "keyless_huge", &["pages"]);
}

#[test]
fn keys_in_a_padded_collation_with_several_levels_use_a_full_scan() {
    let Some(server) = server::lease_of(Flavor::Mariadb1011) else { return };
    let tables = ["uca1400_as_cs", "thai_520_w2", "uca1400_ai_ci"];
    server.sql("CREATE DATABASE keyless_levels");
    for table in tables {
        server.sql(&format!(
            "USE keyless_levels; CREATE TABLE {table} (k VARCHAR(9) COLLATE utf8mb4_{table} PRIMARY KEY, v INT);
             INSERT IGNORE INTO {table} VALUES ('A', 1), ('À', 2), ('A b', 3), ('Åb', 4)"
        ));
    }
    let rig = rig(server, "keyless_levels", &[]);
    let log = rig.run_well().stderr;
    let scans = Vec::from_iter(log.lines().filter(|line| line.contains("starting a full table scan")));
    assert_eq!(tables.map(|table| scans.iter().any(|line| line.contains(table))), [true, true, false], "{log}");

    for table in tables {
        server.sql(&format!(
            "USE keyless_levels; UPDATE {table} SET k = 'Ü' WHERE v = 1; DELETE FROM {table} WHERE v = 3"
        ));
    }
    rig.run_well();
    rig.assert_exact(&server.endpoint(), "keyless_levels", &tables);
}

/// Prefix keys and keys with an unsupported order cannot be chunked. They still identify rows, unless they are
/// floating-point.
#[test]
fn keys_that_cannot_be_chunked_use_a_full_scan() {
    let Some(server) = server::lease() else { return };
    let collations = ["utf8mb4_0900_ai_ci", "utf8mb4_general_ci", "utf8mb4_bin", "latin1_german2_ci"];
    let mut tables = vec!["se".to_owned(), "cz".to_owned(), "bl".to_owned(), "two".to_owned(), "better".to_owned()];
    server.sql(
        "CREATE DATABASE keyless_odd; USE keyless_odd; CREATE TABLE fl (k DOUBLE PRIMARY KEY, v INT);
         CREATE TABLE se (k SET('1','2','3','4','5','6','7','8','9','10','11','12','13') PRIMARY KEY, v INT);
         CREATE TABLE cz (k VARCHAR(9) CHARACTER SET latin2 COLLATE latin2_czech_cs PRIMARY KEY, v INT);
         CREATE TABLE bl (k BLOB NOT NULL, v INT, PRIMARY KEY (k(2)));
         CREATE TABLE two (a INT, k VARCHAR(20), v INT, PRIMARY KEY (k(2), a));
         CREATE TABLE better (k TEXT NOT NULL, id INT NOT NULL UNIQUE, v INT, PRIMARY KEY (k(2)));
         INSERT INTO fl VALUES (0.1, 1), (1e300, 2), (-0.3, 3); INSERT INTO se VALUES ('1,13', 1), ('', 2), ('12', 3);
         INSERT INTO cz VALUES ('a', 1), ('ch', 2), ('h', 3); INSERT INTO bl VALUES (0x0001FF, 1), ('', 2), (0xFF, 3);
         INSERT INTO two VALUES (1, 'same', 1), (2, 'same', 2), (3, 'same', 3); INSERT INTO better VALUES ('a', 1, 1), ('b', 2, 2), ('c', 3, 3)",
    );
    for (n, collation) in collations.iter().enumerate() {
        let charset = collation.split('_').next().unwrap();
        for (name, key) in [("text", "k TEXT"), ("uniq", "k VARCHAR(90)")] {
            let (name, index) = (format!("{name}{n}"), if name == "text" { "PRIMARY KEY" } else { "UNIQUE KEY" });
            server.sql(&format!(
                "USE keyless_odd; CREATE TABLE {name} ({key} CHARACTER SET {charset} COLLATE {collation} NOT NULL, v INT, {index} (k(3)));
                 INSERT INTO {name} VALUES ('a', 1), ('b  ', 2), ('abc', 3), ('abdefg', 4), ('zz\\tz', 5), ('', 6)"
            ));
            tables.push(name);
        }
    }
    let rig = rig(server, "keyless_odd", &["fl"]);
    let output = rig.run_well();
    let scans = Vec::from_iter(output.stderr.lines().filter(|line| line.contains("starting a full table scan")));
    let is_scanned = |table: &str| scans.iter().any(|line| line.contains(&format!("keyless_odd.{table}")));
    assert!(is_scanned("two"), "{}", output.stderr);
    // `better` has another key that can be chunked.
    assert!(!is_scanned("better"), "{}", output.stderr);

    for table in tables.iter().map(String::as_str).chain(["fl"]) {
        let other = if table.starts_with("te") || table.starts_with('u') { "CONCAT(UPPER(k), 'x')" } else { "k" };
        server.sql(&format!(
            "USE keyless_odd; UPDATE {table} SET v = v + 10 WHERE v < 3; UPDATE {table} SET k = {other}, v = 20 WHERE v = 11;
             DELETE FROM {table} WHERE v = 3"
        ));
    }
    rig.run_well();
    exact(&rig, server, "keyless_odd", &["fl"]);
    rig.assert_exact(&server.endpoint(), "keyless_odd", &tables.iter().map(String::as_str).collect::<Vec<_>>());
    // A value that exceeds Doris' key length limit is rejected, never truncated.
    server.sql("USE keyless_odd; INSERT INTO bl VALUES (REPEAT(0xAB, 32767), 9)");
    let output = rig.run();
    assert_eq!(output.exit.code, 1, "{}", output.stderr);
    assert!(output.stderr.contains("the value is 65534 bytes long, but the limit is 65533"), "{}", output.stderr);
}

/// A `[[table]]` section restricts rows and columns. Doris rejects the rows of one target, which must not block the
/// other.
#[test]
fn filtered_scan_continues_when_one_target_is_quarantined() {
    let Some(server) = server::lease() else { return };
    server.sql(
        "CREATE DATABASE keyless_part; USE keyless_part; SET cte_max_recursion_depth = 3000;
         CREATE TABLE bag (g INT, secret TEXT NOT NULL, v INT);
         INSERT INTO bag WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < 3000) SELECT n MOD 9, 'x', 1 FROM r;
         CREATE TABLE pages (url VARCHAR(99) NOT NULL, secret BLOB, v INT, PRIMARY KEY (url(9)));
         INSERT INTO pages SELECT CONCAT(LPAD(ROW_NUMBER() OVER (), 9, '0'), ' and more'), 'x', g FROM bag;
         CREATE DATABASE keyless_seen; CREATE VIEW keyless_seen.bag AS SELECT g, v FROM bag WHERE g < 5 OR v = 2;
         CREATE VIEW keyless_seen.pages AS SELECT url, v FROM pages WHERE v < 5",
    );
    let mut rig = rig(server, "keyless_part", &[]);
    let Some(sim) = rig.cluster.sim_or_skip("a target that is left out") else { return };
    sim.set(Knob::always(Fault::FilterRows { rows: 1 }).table("log_keyless_part.bag"));
    rig.top =
        "[[table]]\nmatch = \"*.bag\"\nmode = \"append\"\nsnapshot_where = \"g < 5 OR v = 2 -- some\"\nexclude = [\"secret\"]\n\
               [[table]]\nmatch = \"*.pages\"\nsnapshot_where = \"v < 5\"\nexclude = [\"secret\"]"
            .to_owned();
    let bag_faults = |rig: &Rig, target: &str| {
        rig.bag_faults(&server.endpoint(), &format!("{target}_keyless_part"), ("keyless_seen", "bag"))
    };
    let change = || {
        server.sql(
            "USE keyless_part; UPDATE bag SET v = v + 2 WHERE g = 3 LIMIT 20; DELETE FROM bag WHERE g = 4 LIMIT 20;
             INSERT INTO bag VALUES (7, 'y', 2), (7, 'y', 2); UPDATE pages SET v = v - 1 WHERE v = 3 LIMIT 20;
             DELETE FROM pages WHERE v = 4 LIMIT 20; INSERT INTO pages SELECT CONCAT('new', COUNT(*)), 'y', 1 FROM pages",
        )
    };
    // The target is quarantined during the scan, and stays so in the next run.
    for _ in 0..2 {
        let output = rig.run();
        assert!(output.exit.code == 1 && output.stderr.contains("log_keyless_part.bag"), "{}", output.stderr);
        assert_eq!((bag_faults(&rig, "up"), rig.row_count("log_keyless_part", "bag")), (Vec::new(), 0));
        change();
    }
    rig.sim().clear_knobs();
    let output = rig.control(&["resync", "--truncate", "keyless_part.bag"]);
    assert!(output.exit.success(), "{}", output.stderr);
    rig.run_well();
    change();
    rig.run_well();
    for target in ["up", "log"] {
        assert_eq!(bag_faults(&rig, target), [""; 0], "{target}");
    }
    let (names, rows) = rig.table("up_keyless_part", "pages").unwrap();
    assert!(!names.iter().any(|name| name == "secret"), "{names:?}");
    let [url, v] = ["url", "v"].map(|name| names.iter().position(|n| n == name).unwrap());
    let there: BTreeSet<TextRow> = rows.into_iter().map(|row| vec![row[url].clone(), row[v].clone()]).collect();
    let here = server.sql("SELECT url, v FROM keyless_seen.pages").into_iter();
    let here: BTreeSet<TextRow> = here.map(|row| row.into_iter().map(Some).collect()).collect();
    assert_eq!(there, here);
}

/// In an atomic database, an epoch becomes visible in all tables at the same moment.
#[test(quick)]
fn full_scan_works_in_an_atomic_database() {
    let Some(server) = server::lease() else { return };
    bag(server, "keyless_atomic", 4);
    server.sql("GRANT LOCK TABLES ON keyless_atomic.* TO repl@'%'");
    let limits = Limits { forgets_deletes: true, ..Limits::default() };
    let options = SimOptions { limits, ..SimOptions::profile(Profile::V4_0) };
    let mut rig = Rig::with(server, &["keyless_atomic.*"], options);
    rig.top =
        "[[table]]\nmatch = \"*.bag\"\nmode = \"append\"\n[[database]]\nname = \"up_keyless_atomic\"\natomic = true"
            .to_owned();
    rig.snapshot = "rows_per_second = 1500".to_owned();
    let writer = Writer::start(server, "keyless_atomic");
    for _ in 0..2 {
        let mut engine = rig.spawn();
        let up = "up_keyless_atomic";
        engine.wait_until("rows in part", || rig.row_count(up, "bag") > 0 && rig.row_count(up, "pages") > 0);
        engine.kill9().unwrap();
    }
    writer.stop();
    rig.run_well();
    exact(&rig, server, "keyless_atomic", &["bag"]);
    rig.assert_exact(&server.endpoint(), "keyless_atomic", &["pages", "keyed"]);
}

/// The table is created while the engine runs with label delivery.
#[test]
fn new_keyless_table_is_added_and_unsupported_settings_are_rejected() {
    let Some(server) = server::lease() else { return };
    bag(server, "keyless_new", 3);
    let mut rig = rig(server, "keyless_new", &["bag", "late"]);
    rig.sink = "delivery = \"label\"".to_owned();
    let mut engine = rig.spawn();
    engine.logs("every table is live");
    let writer = Writer::start(server, "keyless_new");
    server.sql(
        "CREATE TABLE keyless_new.late SELECT g, t FROM keyless_new.bag; CREATE TABLE keyless_new.later LIKE keyless_new.pages;
         INSERT INTO keyless_new.later SELECT * FROM keyless_new.pages",
    );
    let count = |table| rig.row_count("log_keyless_new", table);
    engine.wait_until("their rows", || count("late") >= 64 << 3 && count("later") > 0);
    server.sql(
        "USE keyless_new; INSERT INTO late VALUES (1, 'x'), (1, 'x'); UPDATE late SET g = 7 LIMIT 9; DELETE FROM later WHERE v MOD 2 = 0;
         INSERT INTO later SELECT * FROM pages WHERE v MOD 8 = 0 AND url NOT IN (SELECT url FROM later)",
    );
    engine.kill9().unwrap();
    writer.stop();
    rig.run_well();
    exact(&rig, server, "keyless_new", &["bag", "late"]);
    rig.assert_exact(&server.endpoint(), "keyless_new", &["pages", "later"]);

    let refused = |rig: &Rig, words: &[&str]| {
        let output = rig.run();
        assert_eq!(output.exit.code, 2, "{}", output.stderr);
        for word in words {
            assert!(output.stderr.contains(word), "{word}: {}", output.stderr);
        }
    };
    // A scan may need to truncate its target, which `on_existing = "keep"` forbids.
    let mut other = self::rig(server, "keyless_new", &["bag", "late"]);
    other.cluster = rig.cluster;
    other.sink = "on_existing = \"keep\"".to_owned();
    refused(&other, &["keyless_new.bag has no usable key", "on_existing = \"replace\""]);
    // Any upsert target requires a unique key.
    other.top = String::new();
    other.sink = "keyless = 'refuse'".to_owned();
    refused(&other, &["keyless_new.bag has no primary key", "mode = \"append\""]);
    // The user lacks the LOCK TABLES privilege.
    server.sql("CREATE USER nolock@'%' IDENTIFIED BY 'x'; GRANT REPLICATION SLAVE, REPLICATION CLIENT, SELECT ON *.* TO nolock@'%'");
    let mut other = self::rig(server, "keyless_new", &["bag", "late"]);
    other.source_url = format!("mysql://nolock:x@127.0.0.1:{}", server.port());
    refused(&other, &["GRANT LOCK TABLES ON `keyless_new`.* TO 'nolock'@'%'"]);
}
