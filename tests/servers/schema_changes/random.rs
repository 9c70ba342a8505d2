//! Random statements and changes while engines are killed: every target ends equal to its source.

use std::collections::BTreeSet;
use std::time::Duration;

use fastrand::Rng;
use millstream_test_runner::is_long;
use millstream_tests::rig::{Rig, plain, servers};
use millstream_tests::server::{self, Server, ServerOptions};

/// A column's name and type index.
#[derive(Clone)]
struct Column {
    name: String,
    ty: usize,
}

const TYPES: &[&str] = &[
    "INT",
    "BIGINT",
    "VARCHAR(20) CHARACTER SET utf8mb4",
    "VARCHAR(60) CHARACTER SET utf8mb4",
    "DECIMAL(9,2)",
    "DECIMAL(14,2)",
    "DATETIME",
    "DATETIME(3)",
    "ENUM('a','b')",
    "ENUM('b','c','a')",
    "TEXT CHARACTER SET utf8mb4",
];

fn value(ty: usize, rng: &mut Rng) -> String {
    match ty {
        _ if rng.u8(..8) == 0 => "NULL".to_owned(),
        0 => rng.i32(..).to_string(),
        1 => rng.i64(..).to_string(),
        2 | 3 | 10 => format!("'ä{}'", rng.u32(..)),
        4 | 5 => format!("{}.{:02}", rng.u32(..9_999_999), rng.u32(..100)),
        6 | 7 => format!("'20{:02}-0{}-1{} 0{}:00:01'", rng.u8(10..30), rng.u8(1..10), rng.u8(..10), rng.u8(..10)),
        _ => (*rng.choice(["'a'", "'b'"].iter()).unwrap()).to_owned(),
    }
}

/// A table as the test knows it.
struct Table {
    name: String,
    columns: Vec<Column>,
    next: u32,
    /// Whether to generate statements that cause a rebuild. That requires targets that do not retain dropped data.
    may_rebuild: bool,
    /// Rows that were inserted, updated or deleted.
    changes: usize,
}

impl Table {
    fn alter(&mut self, rng: &mut Rng) -> String {
        let (table, fresh) = (&self.name, format!("c{}", self.next));
        self.next += 1;
        let at = if self.columns.is_empty() { 0 } else { rng.usize(..self.columns.len()) };
        let place = match (rng.u8(..4), self.columns.get(at)) {
            (0, _) => " FIRST".to_owned(),
            (1, Some(column)) => format!(" AFTER {}", column.name),
            _ => String::new(),
        };
        match rng.u8(..17) {
            0..=3 => {
                let ty = rng.usize(..TYPES.len());
                let default = match ty {
                    0..=1 | 4..=5 if rng.bool() => " DEFAULT 7",
                    2..=3 if rng.bool() => " DEFAULT 'x y'",
                    6 if rng.bool() => " DEFAULT CURRENT_TIMESTAMP",
                    _ => "",
                };
                self.columns.push(Column { name: fresh.clone(), ty });
                format!("ALTER TABLE {table} ADD {fresh} {}{default}{place}", TYPES[ty])
            }
            4 if self.columns.len() > 1 => format!("ALTER TABLE {table} DROP COLUMN {}", self.columns.remove(at).name),
            5 if !self.columns.is_empty() => {
                let old = core::mem::replace(&mut self.columns[at].name, fresh.clone());
                format!("ALTER TABLE {table} RENAME COLUMN {old} TO {fresh}")
            }
            6 if self.columns.len() > 1 => {
                let other = (at + 1) % self.columns.len();
                let (a, b) = (self.columns[at].name.clone(), self.columns[other].name.clone());
                (self.columns[at].name, self.columns[other].name) = (b.clone(), a.clone());
                format!("ALTER TABLE {table} RENAME COLUMN {a} TO {b}, RENAME COLUMN {b} TO {a}")
            }
            7 | 8 if !self.columns.is_empty() => {
                // Widen the column to the next type of its family.
                let column = &mut self.columns[at];
                if [0, 2, 4, 6, 8].contains(&column.ty) {
                    column.ty += 1;
                }
                let ty = TYPES[column.ty];
                format!("ALTER TABLE {table} MODIFY {} {ty}", column.name)
            }
            9 if self.columns.len() > 1 => {
                let ty = self.columns[at].ty;
                format!("ALTER TABLE {table} DROP {0}, ADD {0} {1}", self.columns[at].name, TYPES[ty])
            }
            11 | 12 if self.may_rebuild => {
                let column = &mut self.columns[at];
                column.ty = 3;
                format!("ALTER TABLE {table} MODIFY {} {}", column.name, TYPES[3])
            }
            13 if self.may_rebuild => {
                format!("ALTER TABLE {table} MODIFY id {}", rng.choice(["INT", "BIGINT", "BIGINT UNSIGNED"]).unwrap())
            }
            14 | 15 => {
                format!("ALTER TABLE {table} MODIFY {} {} FIRST", self.columns[at].name, TYPES[self.columns[at].ty])
            }
            10 => format!("TRUNCATE {table}"),
            _ => format!("ALTER TABLE {table} ADD INDEX i{fresh} (id)"),
        }
    }

    fn change(&self, rng: &mut Rng) -> String {
        let id = rng.u32(..40);
        let table = &self.name;
        match rng.u8(..4) {
            0 => format!("DELETE FROM {table} WHERE id = {id}"),
            1 if !self.columns.is_empty() => {
                let column = rng.choice(self.columns.iter()).unwrap();
                format!(
                    "UPDATE {table} SET {} = {} WHERE id < 99 AND id % 7 = {}",
                    column.name,
                    value(column.ty, rng),
                    id % 7
                )
            }
            _ => {
                let names: String = self.columns.iter().map(|c| format!(", {}", c.name)).collect();
                let values: String = self.columns.iter().map(|c| format!(", {}", value(c.ty, rng))).collect();
                format!("INSERT IGNORE INTO {table} (id{names}) VALUES ({id}{values})")
            }
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Live,
    /// The DDL runs during the first snapshot, which has four readers.
    Reading,
    /// The source uses `binlog_row_image=MINIMAL`. There are no append targets, because they need full row images.
    PartialRows,
}

fn set_up(server: &Server, kind: Kind, tables: &[Table]) -> Option<Rig> {
    let rows: Vec<String> =
        (0..if kind == Kind::Reading { 1000 } else { 20 }).map(|id| format!("({id}, {id})")).collect();
    let create = |t: &Table| {
        format!("CREATE TABLE {0} (id INT PRIMARY KEY, v INT); INSERT INTO {0} VALUES {1};", t.name, rows.join(","))
    };
    let mut rig = Rig::create(
        server,
        &format!("sc_{kind:?}").to_lowercase(),
        &(plain(&["mark"]) + &tables.iter().map(create).collect::<String>()),
    )?;
    rig.top = "[schema]\ndrops = \"follow\"\n[[table]]\nmatch = \"*.t0\"\ndrops = \"keep\"\n".to_owned();
    if kind == Kind::PartialRows {
        rig.top += "[[table]]\nmatch = \"*.*\"\nmode = \"upsert\"";
    }
    if kind == Kind::Reading {
        rig.snapshot = "chunk_rows = 50\nrows_per_second = 1000\nworkers = 4".to_owned();
    } else {
        rig.run_well();
    }
    Some(rig)
}

/// Runs random DDL between row changes, and kills the engine at random.
fn statements(server: &Server, kind: Kind) {
    let seed = std::env::var("SEED").map_or(7, |seed| seed.parse().unwrap());
    println!("SEED={seed}");
    let mut rng = Rng::with_seed(seed * 3 + kind as u64);
    let columns = vec![Column { name: "v".to_owned(), ty: 0 }];
    let mut tables = [0, 1, 2].map(|i| Table {
        name: format!("t{i}"),
        columns: columns.clone(),
        next: 0,
        may_rebuild: i > 0,
        changes: 0,
    });
    let Some(rig) = set_up(server, kind, &tables) else { return };
    let mut session = server.session().unwrap();
    let image = if kind == Kind::PartialRows { "MINIMAL" } else { "FULL" };
    session.sql(&format!("SET binlog_row_image = {image}; USE {}", rig.database)).unwrap();
    let mut engine = rig.start();
    for round in 0..if is_long() { 200 } else { 30 } {
        session.sql(&format!("INSERT INTO mark (id) VALUES ({round} + 3)")).unwrap();
        // The engine stays within ten statements of the source, so that kills are spread over all of them on a slow machine too.
        rig.wait_for_rows(&mut engine, &rig.up, "mark", u64::saturating_sub(round, 8));
        // Parked tables fall behind `mark`, so the long variant also waits for them.
        if round % 32 == 31 {
            rig.catch_up(&[]);
        }
        for _ in 0..rng.usize(..6) {
            let table = &mut tables[rng.usize(..3)];
            let changed = session.sql(&format!("{}; SELECT ROW_COUNT()", table.change(&mut rng))).unwrap();
            table.changes += changed[0][0].parse::<usize>().unwrap();
        }
        let alter = tables[rng.usize(..3)].alter(&mut rng);
        println!("{alter}");
        session.sql(&alter).unwrap();
        // Vary the timing, so that kills hit any step.
        std::thread::sleep(Duration::from_millis(rng.u64(..120)));
        if rng.u8(..10) == 0 {
            assert_eq!(engine.kill9().unwrap().code, 137, "{}", engine.stderr());
            engine = rig.start();
        }
    }
    assert_eq!(engine.kill9().unwrap().code, 137, "{}", engine.stderr());
    rig.ends_equal(&["t0", "t1", "t2"]);
    tables.iter().filter(|_| kind != Kind::PartialRows).for_each(|table| check_history(&rig, table, kind));
}

/// Checks that no change is duplicated or missing. It compares counts, or keys if the snapshot has absorbed some
/// changes.
fn check_history(rig: &Rig, table: &Table, kind: Kind) {
    let mut rows = rig.history_of(&table.name, &["_ms_op", "id", "_ms_file", "_ms_pos", "_ms_row"]);
    let is_restated = rows.iter().any(|row| row[0].as_deref() == Some("t"));
    rows.retain(|row| row[0].as_deref() != Some("t"));
    let changes: Vec<_> = rows.iter().filter(|row| row[0].as_deref() != Some("r")).collect();
    assert_eq!(changes.iter().collect::<BTreeSet<_>>().len(), changes.len(), "{}", table.name);
    if kind == Kind::Live {
        assert_eq!(changes.len(), table.changes, "{}", table.name);
        assert!(is_restated || rows.len() == table.changes + 20, "{}", table.name);
    }
    let keys: BTreeSet<&String> = rows.iter().filter_map(|row| row[1].as_ref()).collect();
    assert!(
        rig.source_sql(&format!("SELECT id FROM {}", table.name)).iter().all(|row| keys.contains(&row[0])),
        "{}",
        table.name
    );
}

#[test]
fn random_alters_and_kills_end_equal() {
    servers().for_each(|server| statements(server, Kind::Live));
}

#[test]
fn random_alters_during_the_first_snapshot_end_equal() {
    servers().for_each(|server| statements(server, Kind::Reading));
}

#[test]
fn random_alters_end_equal_with_minimal_metadata_and_images() {
    for flavor in servers().map(Server::flavor) {
        let options = ServerOptions::new().flavor(flavor).full_row_metadata(false);
        let Some(server) = server::lease_with(options) else { continue };
        statements(server, Kind::PartialRows);
    }
}
