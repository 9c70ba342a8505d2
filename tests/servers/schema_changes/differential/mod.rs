//! Random ALTERs with the real server as the oracle: every value in Doris must equal the server's own text of it.
//!
//! An episode creates some tables. It then alternates between rounds with millstream running and one ALTER per table, so
//! that no later refill can hide a wrong value, and rounds in which millstream catches up over several ALTERs.
//!
//! `ALTERS` is the number of ALTERs per server, and `SEED` the seed of the first episode. `.ci/long alters` runs 5,000.

mod columns;
mod created;
mod source;

use std::time::{Duration, Instant};

use millstream_test_runner::is_long;
use millstream_tests::engine::Engine;
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{self, Flavor, Server};
use millstream_tests::source::TextRow;

use source::{Contents, Source, Table};
pub(super) use source::{expression, normalize};

/// How many ALTERs a table gets in each round. More than one means that millstream is stopped meanwhile.
const ROUNDS: [usize; 5] = [1, 1, 1, 3, 1];

fn setting(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|number| number.parse().unwrap())
}

/// How an upsert target differs from the source.
fn difference(rig: &Rig, table: &Table, source: &Contents) -> Option<String> {
    let list: Vec<String> = source.columns.iter().map(|(name, _)| format!("`{name}`")).collect();
    let rows = match rig.sim().sql(&format!("SELECT {} FROM {}.{} ORDER BY id", list.join(", "), rig.up, table.name)) {
        Ok(rows) => rows,
        Err(error) => return Some(error),
    };
    let value = |(value, (_, ty)): (Option<String>, &(String, String))| Some(normalize(ty, value?));
    let rows: Vec<TextRow> =
        rows.into_iter().map(|row| row.into_iter().zip(&source.columns).map(value).collect()).collect();
    let at = (0..rows.len().max(source.rows.len())).find(|at| rows.get(*at) != source.rows.get(*at))?;
    Some(format!("columns {list:?}\nsource {:?}\nDoris  {:?}", source.rows.get(at), rows.get(at)))
}

/// Finds an inserted row whose values the append target lacks. Columns may have other names by now, so a value may
/// match in any column.
fn history_fault(rig: &Rig, table: &Table) -> Option<String> {
    let (names, rows) = rig.table(&rig.log, &table.name).unwrap();
    let (id, first) =
        (names.iter().position(|name| name == "id").unwrap(), names.iter().filter(|n| n.starts_with("_ms_")).count());
    let is_among = |value: &String, row: &TextRow| {
        let forms = |text: &String| ["", "float", "double", "datetime"].map(|ty| normalize(ty, text.clone()));
        row[first..].iter().flatten().any(|text| forms(text).contains(value))
    };
    let has = |wanted: &&TextRow| {
        rows.iter().any(|row| row[id] == wanted[0] && wanted.iter().flatten().all(|v| is_among(v, row)))
    };
    let missing = table.inserted.iter().find(|row| !has(row))?;
    Some(format!("the history lacks {missing:?}; it has {:?}", rows.iter().find(|row| row[id] == missing[0])))
}

struct Episode {
    rig: Rig,
    source: Source,
    tables: Vec<Table>,
    log: String,
    faults: Vec<String>,
}

impl Episode {
    /// Records a failure for each table in which `fault` finds a problem, and stops using those tables.
    fn check(&mut self, mut fault: impl FnMut(&Rig, &Table) -> Option<String>) {
        let Self { rig, tables, log, faults, .. } = self;
        tables.retain(|table| {
            let Some(fault) = fault(rig, table) else { return true };
            let said: Vec<&str> =
                log.lines().filter(|line| line.contains(&format!("{}.{}", rig.database, table.name))).collect();
            let last = &said[said.len().saturating_sub(4)..];
            faults.push(format!("{}: {fault}\n{}\n{}\n", table.name, table.trace.join("\n"), last.join("\n")));
            false
        });
    }

    /// Waits until every table has these contents, or millstream has nothing left to do.
    fn settle(&self, engine: &mut Engine, contents: &[Contents]) {
        let began = Instant::now();
        let mut waiting: Vec<_> = self.tables.iter().zip(contents).collect();
        for poll in 1_u32.. {
            while waiting.pop_if(|(table, contents)| difference(&self.rig, table, contents).is_none()).is_some() {}
            let is_over = engine.try_wait().unwrap().is_some() || began.elapsed() > PATIENCE * 3;
            if waiting.is_empty() || is_over || poll.is_multiple_of(50) && is_idle(&self.rig) {
                break;
            }
            std::thread::sleep(Duration::from_millis(200));
        }
    }

    fn round(&mut self, alters: usize, engine: &mut Option<Engine>) {
        let is_live = alters == 1;
        if let Some(mut running) = engine.take_if(|_| !is_live) {
            running.sigterm().unwrap();
            self.log += &running.finish(PATIENCE).stderr;
        }
        for table in &mut self.tables {
            (0..alters).for_each(|_| self.source.alter(table, is_live));
        }
        let running = engine.get_or_insert_with(|| self.rig.start());
        let contents: Vec<Contents> = self.tables.iter().map(|table| self.source.read(table, "TRUE")).collect();
        self.settle(running, &contents);
        let (before, mut contents) = (self.log.len(), contents.into_iter());
        self.log += &running.stderr();
        self.check(|rig, table| difference(rig, table, &contents.next().unwrap()));
        assert!(running.try_wait().unwrap().is_none(), "millstream has stopped:\n{}", self.faults.join("\n"));
        self.log.truncate(before);
    }
}

fn is_idle(rig: &Rig) -> bool {
    let status = rig.status();
    let is_settled =
        |table: &serde_json::Value| matches!(table["state"].as_str(), Some("live" | "quarantined" | "refused"));
    let (file, offset) = rig.server.leased().position();
    status["position"] == format!("{file}:{offset}")
        && status["lag_seconds"] == 0.0
        && status["tables"].as_array().is_some_and(|tables| tables.iter().all(is_settled))
}

/// Returns millstream's log, and the faults.
fn episode(server: &Server, seed: u64, tables: usize) -> Option<(String, Vec<String>)> {
    let mut rig = Rig::create(server, &format!("sc_diff{seed}"), "DO 0")?;
    rig.flush = "{ interval = \"50ms\" }".to_owned();
    rig.sink = "on_invalid_date = \"null\"\nloads_per_minute = 0\n[schema]\ndrops = \"follow\"".to_owned();
    if is_long() {
        // With more tables, some values have more digits than a DECIMAL of Doris can store.
        rig.sink.insert_str(0, "types = { 'wide decimal' = 'string' }\n");
    }

    let mut source = Source::open(server, rig.database, seed);
    let mut tables = Vec::from_iter((0..tables).map(|n| source.create(format!("t{n:02}"))));
    let mut first = rig.run();

    // A first start rejects a table whose labels the server does not reveal.
    let is_rejected =
        |table: &mut Table| first.stderr.contains(&format!("{}.{}: cannot read the labels", rig.database, table.name));
    let rejected = Vec::from_iter(tables.extract_if(.., is_rejected).map(|table| table.name));
    if !rejected.is_empty() {
        rig.source_sql(&format!("DROP TABLE {}", rejected.join(", ")));
        first = rig.run();
    }

    let mut episode = Episode { rig, source, tables, log: first.stderr, faults: Vec::new() };
    assert!(first.exit.success(), "{}", episode.log);
    let mut engine = Some(episode.rig.start());
    ROUNDS.into_iter().for_each(|alters| episode.round(alters, &mut engine));
    let mut engine = engine?;
    engine.sigterm().unwrap();
    episode.log += &engine.finish(PATIENCE).stderr;
    let verified = episode.rig.command(&["run", "--until", "current", "--verify"]);
    episode.check(history_fault);
    if episode.faults.is_empty() && !verified.exit.success() {
        let lines = verified.stdout.lines().filter(|line| !line.contains("equal: ") && !line.contains("not compared"));
        episode.faults.push(format!("verify does not agree:\n{}", lines.collect::<Vec<_>>().join("\n")));
    }
    episode.rig.source_sql(&format!("DROP DATABASE {}", episode.rig.database));
    Some((episode.log, episode.faults))
}

fn run(flavor: Flavor) {
    let Some(server) = server::lease_of(flavor) else { return };
    let (tables, per_table) = (if is_long() { 12 } else { 4 }, ROUNDS.iter().sum::<usize>());
    let episodes = setting("ALTERS").map_or(1, |alters| alters.div_ceil((tables * per_table) as u64));
    let first = setting("SEED").unwrap_or(1) * 1000 + flavor as u64 * 100;
    let (mut free, mut faults) = (0, Vec::new());
    for seed in first..first + episodes {
        let Some((log, found)) = episode(server, seed, tables) else { return };
        let is_free =
            |line: &&str| line.contains("schema change \"") && !line.contains("resynced") && !line.contains("rebuilt");
        free += log.lines().filter(is_free).count();
        faults.extend(found.into_iter().map(|fault| format!("episode {seed}, {fault}")));
    }
    let alters = usize::try_from(episodes).unwrap() * tables * per_table;
    println!("{flavor}: {alters} ALTERs, {free} applied without reading the table again, {} faults", faults.len());
    assert!(faults.is_empty(), "{}", faults.join("\n"));
    assert!(free > alters / 10, "only {free} of {alters} ALTERs were applied without reading the table again");
}

#[test]
fn mysql_5_7() {
    run(Flavor::Mysql57);
}

#[test]
fn mysql_8_4() {
    let Some(flavor) = Flavor::Mysql84.for_repetition() else { return };
    run(flavor);
}

#[test]
fn mysql_9() {
    run(Flavor::Mysql9);
}

#[test]
fn mariadb_10_11() {
    run(Flavor::Mariadb1011);
}
