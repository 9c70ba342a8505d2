//! Forty kinds of DDL, each on its own table. Checks the action taken and the contents of both targets.

use millstream_test_runner::is_long;
use millstream_tests::rig::Rig;
use millstream_tests::server::{self, Flavor, Server, ServerOptions};

/// The initial table. `$` stands for its name.
const TABLE: &str = "CREATE TABLE $ (id INT UNSIGNED NOT NULL AUTO_INCREMENT PRIMARY KEY, shop INT NOT NULL DEFAULT 1, total DECIMAL(10,2), \
    title VARCHAR(255), qty INT DEFAULT 0, a INT, b INT, state ENUM('new','paid') NOT NULL DEFAULT 'new', note TEXT, \
    old VARCHAR(9) CHARACTER SET latin1, tags SET('x','y'), f DOUBLE) ENGINE=InnoDB;
    INSERT INTO $ VALUES (1, 1, 1.25, 'ä ', 1, 5, 6, 'new', 'x', 'é', 'x,y', 1.256), (12, 1, NULL, NULL, 2, NULL, 7, 'paid', NULL, NULL, '', NULL);";
const PARTS: &str = "ALTER TABLE $ PARTITION BY RANGE (id) (PARTITION p1 VALUES LESS THAN (10), PARTITION pmax VALUES LESS THAN MAXVALUE)";

/// The expected log messages about the upsert target.
const NOTHING: &str = "needs no change";
const SILENT: &str = "";
const STEPS: &str = "gets the same column changes";
const SAVES: &str = "gets the same column changes, and the dropped values go into a dated table";
const REFILL: &str = "gets the new columns and is resynced";
const COPY: &str = "gets the new types by a copy inside Doris";
const COMPARED: &str = "is altered in place, and compared with the migration's shadow table";
const EXCHANGED: &str = "gives up the old rows of the partition, and is resynced";
const REBUILD: &str = "is being rebuilt";

/// The expected operations in the append target if the statement keeps all rows.
const WHOLE: &str = "r1 r12 c13 c14";

#[derive(Clone, Copy)]
struct Case {
    /// A statement, or what follows `ALTER TABLE $`.
    sql: &'static str,
    /// Values of the row that is inserted after the statement.
    values: &'static str,
    done: &'static str,
    history: &'static str,
    /// Rows that the upsert target moves to its dropped table.
    moved: u64,
    before: &'static str,
    on: fn(Flavor) -> bool,
}

const fn case(sql: &'static str, values: &'static str, done: &'static str) -> Case {
    Case { sql, values, done, history: WHOLE, moved: 0, before: "DO 1", on: |_| true }
}

fn renames(flavor: Flavor) -> bool {
    flavor != Flavor::Mysql57
}

#[rustfmt::skip]
const FORTY: [Case; 40] = [
    case("ADD COLUMN `coupon` varchar(32) DEFAULT NULL COMMENT 'a; b' AFTER `total`", "coupon = 'c'", STEPS),
    case("add (source varchar(16) not null default 'web', medium tinyint unsigned), add index i (source), algorithm=inplace", "medium = 200", STEPS),
    case("ADD shipped DATETIME(3) NULL FIRST /*!80029 , ALGORITHM=INSTANT */", "shipped = '2020-01-01'", STEPS),
    case("ADD is_gift BIT(1) NOT NULL DEFAULT b'0'", "is_gift = 1", STEPS),
    case("ADD created TIMESTAMP DEFAULT CURRENT_TIMESTAMP ON UPDATE CURRENT_TIMESTAMP", "a = 1", STEPS),
    // MariaDB 11 does not log it, which `source/generated_columns.rs` covers.
    Case { on: |f| f != Flavor::Mariadb118, ..case("ADD vat DECIMAL(12,2) GENERATED ALWAYS AS (total * 0.2) STORED", "total = 5", REFILL) },
    Case { on: Flavor::is_mariadb, ..case("ADD ref CHAR(36) CHARACTER SET ascii COLLATE ascii_bin DEFAULT (uuid())", "a = 1", REFILL) },
    case("ADD meta JSON, ADD ids JSON /*!80017 , ADD INDEX mv ((CAST(ids AS UNSIGNED ARRAY))) */", "ids = '[1, 2]'", STEPS),
    case("DROP COLUMN shop, DROP `note`", "a = 1", SAVES),
    case("DROP note, ADD note TEXT", "note = 'z'", SAVES),
    // Cases 11 to 20.
    Case { on: renames, ..case("RENAME COLUMN total TO amount", "amount = 7", STEPS) },
    case("CHANGE `qty` `quantity` INT UNSIGNED NOT NULL DEFAULT '0'", "quantity = 3000000000", STEPS),
    Case { on: renames, ..case("RENAME COLUMN a TO b, RENAME COLUMN b TO a", "a = 1, b = 2", STEPS) },
    case("MODIFY COLUMN qty BIGINT NOT NULL", "qty = 3000000000", STEPS),
    case("MODIFY `id` BIGINT UNSIGNED NOT NULL AUTO_INCREMENT", "a = 1", COPY),
    case("MODIFY title VARCHAR(512) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin", "title = REPEAT('😀', 512)", STEPS),
    case("MODIFY title VARCHAR(20)", "title = 't'", REFILL),
    case("MODIFY total DECIMAL(10,1), MODIFY qty VARCHAR(20)", "qty = 'many', total = 1.5", REBUILD),
    case("MODIFY state ENUM('new','paid','sent','back') NOT NULL DEFAULT 'new'", "state = 'back'", NOTHING),
    case("MODIFY state ENUM('paid','new') NOT NULL", "state = 'paid'", NOTHING),
    // Cases 21 to 30.
    case("MODIFY note TEXT AFTER id", "note = 'moved'", NOTHING),
    case("ALTER COLUMN title SET DEFAULT 'app', ALTER state DROP DEFAULT", "state = 'new'", NOTHING),
    case("DROP PRIMARY KEY, ADD PRIMARY KEY (shop, id), ADD KEY (id)", "a = 1", REBUILD),
    case("CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_unicode_ci", "old = '😀'", NOTHING),
    case("ENGINE=InnoDB ROW_FORMAT=DYNAMIC KEY_BLOCK_SIZE=0, COMMENT='x'", "a = 1", SILENT),
    case(PARTS, "a = 1", SILENT),
    Case { before: PARTS, ..case("REORGANIZE PARTITION pmax INTO (PARTITION p2 VALUES LESS THAN (20), PARTITION pmax VALUES LESS THAN MAXVALUE)", "a = 1", SILENT) },
    Case { before: PARTS, moved: 1, history: "r1 r12 c13 d1 c14", ..case("DROP PARTITION p1", "a = 1", "moves the rows") },
    Case { before: PARTS, moved: 1, ..case("CREATE TABLE $x LIKE $; ALTER TABLE $x REMOVE PARTITIONING; INSERT INTO $x SET id = 2; ALTER TABLE $ EXCHANGE PARTITION p1 WITH TABLE $x", "a = 1", EXCHANGED) },
    Case { history: "r1 r12 c13 t c14", ..case("TRUNCATE TABLE `$`", "a = 1", "is emptied") },
    // Cases 31 to 40.
    Case { history: "r1 r12 c13 t c14", ..case("DROP TABLE $; CREATE TABLE $ (id INT PRIMARY KEY, a INT)", "a = 1", SILENT) },
    Case { history: "r1 r12 c13 t c14 r7 r14", ..case("CREATE TABLE $_new LIKE $; INSERT INTO $_new SET id = 7; RENAME TABLE $ TO $_2023, $_new TO $", "a = 1", SILENT) },
    case("create /* gh-ost */ table _$_gho like $; alter /* gh-ost */ table _$_gho add z int default 7; alter /* gh-ost */ table _$_gho AUTO_INCREMENT=14;
          INSERT INTO _$_gho SELECT *, 7 FROM $; rename /* gh-ost */ table `$` to `_$_del`, `_$_gho` to `$`", "z = 1", COMPARED),
    case("CREATE TABLE _$_new LIKE $; ALTER TABLE _$_new ADD z INT; INSERT INTO _$_new SELECT *, NULL FROM $; RENAME TABLE $ TO _$_old, _$_new TO $", "z = 1", COMPARED),
    Case { history: "r1 r12 c13 t c14", ..case("ALTER TABLE $ RENAME TO $_v2, ADD COLUMN v INT; CREATE TABLE $ LIKE $_v2", "v = 1", SILENT) },
    Case { on: |f| !matches!(f, Flavor::Mysql57 | Flavor::Mysql8019), ..case("CREATE TABLE $_v2 (PRIMARY KEY (id)) SELECT id, a FROM $", "a = 1", SILENT) },
    Case { on: Flavor::is_mariadb, history: "r1 r12 c13 t c14", ..case("CREATE OR REPLACE TABLE $ (id INT PRIMARY KEY, x CHAR(36) DEFAULT uuid())", "x = 'x'", SILENT) },
    Case { on: Flavor::is_mariadb, ..case("ALTER TABLE IF EXISTS $ WAIT 5 ADD COLUMN IF NOT EXISTS b INT, ADD IF NOT EXISTS z INT, DROP COLUMN IF EXISTS c", "z = 1", STEPS) },
    case("/* app=billing */ ALTER /*M!100100 IGNORE */ TABLE $ ADD z INT /*!80023 INVISIBLE */ -- trailing\n", "z = 1", STEPS),
    // No spatial index: it needs a NOT NULL column, which servers refuse to add to a table that has rows.
    case("ADD loc POINT /*!80003 SRID 0 */", "loc = POINT(1, 2)", STEPS),
];

/// Statements that change values in non-obvious ways, and constants that the server normalizes.
#[rustfmt::skip]
const SUBTLE: [Case; 14] = [
    case("MODIFY title CHAR(255)", "a = 1", REFILL),
    case("MODIFY tags SET('y','x')", "a = 1", REFILL),
    case("MODIFY state ENUM('PAID','NEW') NOT NULL", "state = 'NEW'", REFILL),
    case("MODIFY f DOUBLE(7,1)", "a = 1", REFILL),
    case("SET sql_mode = ''; ALTER TABLE $ MODIFY a TINYINT NOT NULL; SET sql_mode = DEFAULT", "a = 1", REFILL),
    case("ADD z INT DEFAULT 0x31", "a = 1", REFILL),
    case("ADD z YEAR DEFAULT 24", "a = 1", REFILL),
    case("ADD z VARCHAR(9) DEFAULT 'it''s \\\\'", "a = 1", REFILL),
    case("ADD y BOOL NOT NULL DEFAULT TRUE, ADD z CHAR(4) DEFAULT 'a ', ADD d DECIMAL(30,2) DEFAULT 12345678901234567890123.5", "a = 1", STEPS),
    case("ADD x INT NOT NULL, ADD y VARCHAR(9) NOT NULL, ADD z ENUM('x','y') NOT NULL", "x = 1, y = 'y', z = 'y'", STEPS),
    case("ALTER TABLE $ MODIFY title VARCHAR(20); ALTER TABLE $ MODIFY title VARCHAR(30)", "title = 't'", REFILL),
    case("MODIFY title TEXT", "title = REPEAT('x', 3000)", STEPS),
    case("CHANGE a b INT, CHANGE b qty INT, CHANGE qty a INT", "a = 1, b = 2, qty = 3", STEPS),
    case("ADD z REAL DEFAULT 2, CHANGE a c INT", "c = 1", STEPS),
];

impl Case {
    fn script(&self) -> String {
        let alter = if self.sql.contains('$') { "" } else { "ALTER TABLE $ " };
        format!(
            "INSERT INTO $ SET id = 13, state = 'paid', a = 3, note = 'n'; {alter}{}; INSERT INTO $ SET id = 14, {};",
            self.sql, self.values
        )
    }

    fn faults(&self, rig: &Rig, table: &str, log: &str) -> Vec<String> {
        let mut faults = rig.differences(table);
        if rig.row_count(&rig.up, &format!("{table}_ms_dropped")) != self.moved {
            faults.push(format!("{} rows are to be moved", self.moved));
        }
        if log.contains(&format!("{}.{table} {}", rig.up, self.done)) == (self.done == SILENT) {
            faults.push(format!("the log does not say {:?}", self.done));
        }
        // A restated history continues with a marker, the later change, and a snapshot.
        let history = rig.history(table);
        let is_restated = self.history == WHOLE && [REFILL, REBUILD, COPY, EXCHANGED].contains(&self.done);
        if history != self.history && !(is_restated && history.starts_with("r1 r12 c13 t c14 r"))
            || !rig.history_ends_true(table)
        {
            faults.push(format!("the history is {:?}", rig.table(&rig.log, table)));
        }
        if self.sql.contains("$_v2") {
            faults.extend(rig.differences(&format!("{table}_v2")));
        }
        faults.iter().map(|fault| format!("{table} {}: {fault}", self.sql)).collect()
    }
}

fn all_statements(server: &Server) {
    let cases = (1..).zip(FORTY.iter().chain(&SUBTLE)).filter(|(_, case)| (case.on)(server.flavor()));
    let cases: Vec<(String, &Case)> = cases.map(|(n, case)| (format!("t{n:02}"), case)).collect();
    let each =
        |sql: fn(&Case) -> String| cases.iter().map(|(table, case)| sql(case).replace('$', table)).collect::<String>();
    let Some(mut rig) = Rig::create(server, server::database(), &each(|case| format!("{TABLE} {};", case.before)))
    else {
        return;
    };
    rig.sink = "types.geometry = 'string'".to_owned();
    rig.run_well();
    rig.source_sql(&each(Case::script));
    let run = || rig.run_well().stderr;
    let log = run();
    let faults: Vec<String> = cases.iter().flat_map(|(table, case)| case.faults(&rig, table, &log)).collect();
    assert!(faults.is_empty() && !log.contains("reloading the table's schema"), "{}\n{log}", faults.join("\n"));
    // A restart must find that every target matches its stored schema.
    run();
    let tables = rig.sim().tables(&rig.up);
    assert!(!tables.iter().any(|table| table.starts_with("ms_new_") || table.starts_with("ms_empty_")), "{tables:?}");
}

/// Runs the cases with FULL or MINIMAL row metadata.
fn on(flavor: Flavor, full_metadata: bool) {
    let options = ServerOptions::new().flavor(flavor).full_row_metadata(full_metadata);
    let Some(server) = server::lease_with(options) else { return };
    if flavor == Flavor::Mysql8019 {
        server.sql("GRANT XA_RECOVER_ADMIN ON *.* TO repl@'%'");
    }
    all_statements(server);
}

/// The short variant tests only the first flavor, with MINIMAL metadata.
fn on_each(flavors: &[Flavor]) {
    for flavor in &flavors[..if is_long() { flavors.len() } else { 1 }] {
        on(*flavor, false);
        if is_long() && flavor.has_row_metadata() {
            on(*flavor, true);
        }
    }
}

#[test]
fn forty_statements_on_mysql() {
    on_each(&[Flavor::Mysql9, Flavor::Mysql57, Flavor::Mysql8019, Flavor::Mysql8033, Flavor::Mysql84]);
}

#[test]
fn forty_statements_on_mariadb() {
    on_each(&[Flavor::Mariadb118, Flavor::Mariadb105, Flavor::Mariadb1011]);
}
