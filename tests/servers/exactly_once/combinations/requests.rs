//! Commands for single rows, which an operator runs once the pipeline has recovered.

use millstream_tests::doris::Damage;

use super::cell::{Cell, DORIS_DATABASE};
use super::events::Action;
use super::run::{Run, quiet_row};
use super::table::QUIET_ROW;
use super::{Stop, oracle};

/// Deletes the row that [`Action::Erase`] erases later.
pub(super) fn delete_quiet_row(cell: &Cell) -> String {
    format!("DELETE FROM {} WHERE uid = {QUIET_ROW};", cell.tables[0])
}

impl Run<'_> {
    pub(super) fn request_rows(&mut self) -> Result<(), Stop> {
        for number in 0..self.cells.len() {
            match self.cells[number].combination.event.action {
                Action::Erase => self.erase(number)?,
                Action::RepairRange => self.repair_range(number)?,
                _ => {}
            }
        }
        Ok(())
    }

    fn erase(&mut self, number: usize) -> Result<(), Stop> {
        let cell = &mut self.cells[number];
        let table = cell.tables[0].to_string();
        let output = self.pipeline.attempt(&format!("erase {table} --where uid={QUIET_ROW} --yes"))?;
        if !output.exit.success() {
            cell.fail(format!("`erase` fails: {}", output.text()));
        }

        let doris = self.rig.sim();
        let shard = cell.targets()[0].shard.clone();
        let is_it = |row: &oracle::Row| {
            row.get("uid") == Some(&QUIET_ROW.to_string()) && row.get("_ms_shard") == shard.as_ref()
        };
        let mut tables =
            doris.tables(DORIS_DATABASE).into_iter().filter(|name| name.starts_with(&cell.targets()[0].name));
        if let Some(name) = tables.find(|name| oracle::read(doris, name).iter().flatten().any(is_it)) {
            cell.fail(format!("{name} still has the erased row"));
        }
        cell.kept.retain(|row| {
            !row.starts_with(&format!("uid {QUIET_ROW} of {:?}", shard.as_deref().map(|it| it.trim_end_matches('2'))))
        });

        let output = self.pipeline.attempt(&format!("verify {table}"))?;
        if output.stderr.contains("differs from the source") && !cell.tables[0].leeway.allows_any() {
            cell.fail(format!("`verify` differs after `erase`: {}", output.stdout));
        }
        Ok(())
    }

    fn repair_range(&mut self, number: usize) -> Result<(), Stop> {
        let cell = &self.cells[number];
        let target = &cell.targets()[0].name;
        self.rig.sim().damage(DORIS_DATABASE, target, &quiet_row(cell), &Damage::alter("a", "-1")).unwrap();
        self.pipeline.attempt(&format!("verify --repair {} --where id<={QUIET_ROW}", cell.tables[0])).map(drop)
    }
}
