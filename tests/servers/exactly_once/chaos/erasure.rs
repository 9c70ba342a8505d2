//! A table with marked rows and a history, from which `erase` removes every other row.

use fastrand::Rng;

use super::Failure;
use super::rest::eventually;
use super::run::Run;
use super::settings::Settings;
use super::source::Source;
use super::table::DATABASE;

const TABLE: &str = "erased";

pub(super) fn create(source: &mut Source<'_>) {
    source.run(&format!("CREATE TABLE {DATABASE}.{TABLE} (id INT AUTO_INCREMENT PRIMARY KEY, doomed INT)"));
}

/// Marked rows and a history need full row images.
fn keeps_rows(settings: &Settings) -> bool {
    settings.get("image") == "FULL"
}

pub(super) fn routes(settings: &Settings) -> String {
    let table = format!("{DATABASE}.{TABLE}");
    if !keeps_rows(settings) {
        return format!("[[route]]\nmatch = \"{table}\"\nto = \"up_{table}\"\n");
    }
    format!(
        "[[route]]\nmatch = \"{table}\"\nto = \"up_{table}\"\nkeep_deleted = \"true\"\n\
         [[route]]\nmatch = \"{table}\"\nto = \"log_{table}\"\nmode = \"append\"\n"
    )
}

pub(super) fn write(source: &mut Source<'_>) {
    let table = format!("{DATABASE}.{TABLE}");
    source.attempt(&format!("INSERT INTO {table} (doomed) VALUES (0), (1)"));
    source.attempt(&format!("DELETE FROM {table} WHERE doomed = 1"));
}

/// Starts to erase some rows, or to compare a range.
pub(super) fn event(run: &mut Run<'_>, rng: &mut Rng) {
    let table = format!("{DATABASE}.{TABLE}");
    let last = rng.u32(1..200);
    if rng.u8(..3) == 0 {
        run.start(&format!("verify --json --repair {table} --where id<{last}"));
    } else {
        run.start(&format!("erase {table} --where (id<{last})and(doomed=1) --yes"));
    }
}

/// Erases the rest. No table may have a trace of them then, and both targets must have all other rows.
pub(super) fn check(run: &mut Run<'_>) -> Result<(), Failure> {
    let table = format!("{DATABASE}.{TABLE}");
    run.hosts.primary().sql(&format!("DELETE FROM {table} WHERE doomed = 1"));
    eventually(run, |run| {
        run.engines.run("verify --stop")?;
        let output = run.engines.run(&format!("erase {table} --where doomed=1 --yes"))?;
        Ok((!output.exit.success()).then(|| format!("`erase` fails at rest: {}", output.text())))
    })?;

    let doris = run.rig.sim();
    let expected = run.hosts.primary().sql(&format!("SELECT id FROM {table} ORDER BY id")).concat();
    let prefixes: &[&str] = if keeps_rows(run.settings) { &["up", "log"] } else { &["up"] };
    for database in prefixes.iter().map(|prefix| format!("{prefix}_{DATABASE}")) {
        let ids = |name: &str, doomed: u8| {
            let rows =
                doris.sql(&format!("SELECT id FROM {database}.{name} WHERE doomed = {doomed} GROUP BY id ORDER BY id"));
            Vec::from_iter(rows.unwrap().concat().into_iter().flatten())
        };
        if let Some(name) =
            doris.tables(&database).iter().find(|name| name.starts_with(TABLE) && !ids(name, 1).is_empty())
        {
            return Err(format!("{database}.{name} still has the erased rows {:?}", ids(name, 1)));
        }
        if ids(TABLE, 0) != expected {
            return Err(format!("{database}.{TABLE} has {:?} instead of {expected:?}", ids(TABLE, 0)));
        }
    }
    Ok(())
}
