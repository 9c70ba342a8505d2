//! What happens at the source during one round.

use std::time::Duration;

use fastrand::Rng;

use super::schema_changes::{self, SCHEMA_CHANGES};
use super::settings::Settings;
use super::source::Source;
use super::table::Table;
use super::writes::{self, Transaction, WRITES};
use super::{Mix, list};

const TRANSACTIONS: u32 = 200;
const PAUSE: Duration = Duration::from_millis(45);

/// Runs one round of writes and schema changes. All tables exist at the end.
pub(super) fn round(tables: &mut [Table], source: &mut Source<'_>, settings: &Settings, rng: &mut Rng) {
    let image = settings.get("image");
    // In strict mode, the source cannot copy a table with an invalid date.
    tables.iter_mut().for_each(|table| writes::correct_date(table, source, &mut rng.fork()));
    let writes = Mix::new(WRITES, rng);
    let mut schema_changes = Mix::new(SCHEMA_CHANGES, rng);
    // An ALTER that is not in the binlog would stop the standby's replication.
    schema_changes.0.retain(|change| !(settings.has_standby() && change.name == "unlogged_alter"));
    let may_restart = !list("CHAOS_WITHOUT").iter().any(|name| name == "restart_source");
    let cascades = !list("CHAOS_WITHOUT").iter().any(|name| name == "cascades");
    let restart_at = Some(rng.u32(..TRANSACTIONS * 8)).filter(|_| may_restart);
    let switchover_at = settings.has_standby().then(|| rng.u32(..TRANSACTIONS / 2));
    for step in 0..TRANSACTIONS {
        // A failed transaction must not change the choices that follow.
        transaction(tables, source, image, &mut rng.fork());
        let table = rng.choice(tables.iter_mut().filter(|table| !table.is_bystander).collect::<Vec<_>>()).unwrap();
        match rng.u8(..100) {
            ..2 if table.exists => {
                if let Some(write) = writes.draw(rng) {
                    source.trace.note(format!("{} in {table}", write.name));
                    (write.run)(table, source, &mut rng.fork());
                }
            }
            2..6 => {
                for _ in 0..rng.u8(1..=3) {
                    let run = schema_changes.draw(rng).filter(|_| table.exists).map(|change| change.run);
                    let before = table.last_column_change();
                    match run {
                        Some(run) => run(table, source, &mut rng.fork()),
                        None if !table.exists => schema_changes::create(table, source, &mut rng.fork()),
                        None => continue,
                    }
                    table.round.changed_values |= table.last_column_change() > before;
                    source.trace.count("schema changes", 1);
                }
            }
            _ => {}
        }
        let mut others = rng.fork();
        if cascades {
            super::cascades::write(source, &mut others);
        }
        super::rotation::write(source, &mut others);
        super::erasure::write(source);
        if restart_at == Some(step) {
            source.restart();
        }
        if switchover_at == Some(step) {
            source.switch_over();
        }
        std::thread::sleep(PAUSE);
    }
    create_missing(tables, source, rng);
    if settings.get("bad_values") == "null" {
        tables.iter_mut().for_each(|table| writes::write_bad_date(table, source, &mut rng.fork()));
    }
}

pub(super) fn create_missing(tables: &mut [Table], source: &mut Source<'_>, rng: &mut Rng) {
    for table in tables.iter_mut().filter(|table| !table.exists) {
        schema_changes::create(table, source, rng);
    }
}

/// A few changes in one to three tables.
fn transaction(tables: &mut [Table], source: &mut Source<'_>, image: &str, rng: &mut Rng) {
    let count = [1, 1, 2, 3][rng.usize(..4)];
    let chosen = rng.choose_multiple(tables.iter_mut().filter(|table| table.exists), count);
    let is_session_minimal = image == "mixed" && !chosen.iter().any(|table| table.has_history()) && rng.bool();
    let mut parts: Vec<Transaction<'_>> = chosen.into_iter().map(Transaction::on).collect();
    for part in &mut parts {
        for _ in 0..rng.u8(1..=2) {
            part.any_change(rng);
        }
    }
    writes::finish(parts, source, is_session_minimal.then_some("binlog_row_image = MINIMAL"), rng.u8(..20) > 0);
}
