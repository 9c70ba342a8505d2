//! A model of parking: seeded random histories drive the real dispatcher, delivery, topology, store and recovery plan.
//!
//! Every target is a history. It must always be a prefix of its table's changes, and equal them once the faults end.
//! No label may be used twice, and every table must rejoin the main cursor.
//!
//! The model repeats the calls of `pipeline/driver` and `pipeline/start` at random times, so change them together. It
//! has no snapshots, rebuilds, renames or failovers. `FIRST_SEED` sets the first history.

mod cursors;
mod deliver;
mod doris;
mod lifecycle;
mod source;
mod start;
mod world;

use std::collections::BTreeSet;
use std::path::Path;

use world::{Checked, Flaw, World};

const SEEDS: u64 = 40;
const STEPS: usize = 500;
/// The most steps without faults until everything must be delivered.
const PATIENCE: usize = 5000;

impl World {
    /// One step of the pipeline's regular work.
    fn work(&mut self) -> Checked {
        match self.random.u8(..20) {
            0..4 => self.read_main()?,
            4..8 => self.read_past()?,
            8..10 => self.close_epoch()?,
            10..14 => self.deliver()?,
            14..16 => self.begin_pass(),
            16..18 => self.advance_pass()?,
            18 => self.run_step()?,
            _ => self.resume()?,
        }
        self.apply_statement()?;
        self.send_uploads()?;
        self.store_progress()
    }

    fn act(&mut self, is_calm: bool) -> Checked {
        match self.random.u8(..100) {
            0..11 => self.source.write(&mut self.random),
            11..15 | 22 | 23 if is_calm && self.random.u8(..8) > 0 => self.work()?,
            11..15 => self.park_any()?,
            15..17 => self.stall(),
            17..19 => self.seal_any()?,
            19..21 if self.pass.is_some() => self.set_milestones()?,
            21 => self.end_pass()?,
            22 => self.restart()?,
            23 if self.random.bool() => self.quarantine()?,
            23 => self.reconnect(),
            _ => self.work()?,
        }
        Ok(())
    }

    fn is_at_rest(&mut self) -> bool {
        let dispatcher = &self.dispatcher;
        let topology = self.dispatcher.topology();
        self.main.is_at_end(&self.source)
            && !(dispatcher.has_parked()
                || dispatcher.is_inside()
                || dispatcher.statement_awaits_commits()
                || topology.is_altering())
            && topology.parked().next().is_none()
            && topology.all_resumable().next().is_none()
            && dispatcher.delivery().is_at_rest()
            && dispatcher.is_clean()
    }

    fn drain(&mut self) -> Checked {
        self.stuck = None;
        for _ in 0..PATIENCE {
            if self.is_at_rest() {
                return Ok(self.doris.check_complete(&self.source)?);
            }
            self.work()?;
        }
        Err(format!("the work never ends; parked: {:?}", Vec::from_iter(self.dispatcher.parked())).into())
    }

    /// Tables must rejoin while XA transactions are prepared, and then get their rows.
    fn finish(&mut self) -> Checked {
        self.drain()?;
        self.source.commit_prepared();
        self.drain()
    }
}

/// Returns the notable situations that occurred.
fn run(seed: u64, flaw: Option<Flaw>, spill_dir: &Path) -> Result<BTreeSet<&'static str>, String> {
    run_world(seed, World::new(seed, flaw, spill_dir))
}

fn run_world(seed: u64, mut world: World) -> Result<BTreeSet<&'static str>, String> {
    let result = world
        .restart()
        .and_then(|()| (0..STEPS).try_for_each(|_| world.act(seed % 4 == 3).and_then(|()| world.seal_bulk_loads())))
        .and_then(|()| world.finish());
    match result {
        Ok(()) => Ok(world.trace.into_iter().map(|(what, _)| what).collect()),
        Err(e) => {
            let trace = Vec::from_iter(world.trace.iter().map(|(what, detail)| format!("{what}: {detail}")));
            Err(format!("{}\nseed {seed}: {e}", trace.join("\n")))
        }
    }
}

#[test]
fn every_history_gets_each_change_once_and_every_table_rejoins() {
    let first = std::env::var("FIRST_SEED").map_or(0, |seed| seed.parse().unwrap());
    let seeds = if std::env::var_os("MILLSTREAM_LONG").is_some() { 500 * SEEDS } else { SEEDS };
    let dir = tempfile::tempdir().unwrap();
    let seen = BTreeSet::from_iter(
        (first..seeds).flat_map(|seed| run(seed, None, dir.path()).unwrap_or_else(|e| panic!("{e}"))),
    );
    for situation in [
        "parked",
        "parked inside a transaction",
        "parked by the start",
        "discarded",
        "postponed",
        "milestone stored",
        "rejoined",
        "statement",
        "past statement",
        "resumed",
    ] {
        assert!(seen.contains(situation), "{situation}");
    }
}

#[test]
#[ignore = "in the full set: cargo full"]
fn histories_are_exact_with_any_number_of_threads() {
    let seeds = if std::env::var_os("MILLSTREAM_LONG").is_some() { 50 * SEEDS } else { SEEDS };
    let dir = tempfile::tempdir().unwrap();
    for threads in [1, 2, 8] {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(threads.min(4)).build().unwrap();
        let _inside = runtime.enter();
        let seen = BTreeSet::from_iter((0..seeds).flat_map(|seed| {
            let mut world = World::new(seed, None, dir.path());
            world.threads = Some(threads);
            run_world(seed, world).unwrap_or_else(|e| panic!("{e}, with {threads} threads"))
        }));
        // With fewer threads, the main loop may take every job itself.
        assert!(threads < 8 || seen.contains("encoded by helpers"));
    }
}

#[test]
#[ignore = "in the full set: cargo full"]
fn histories_are_exact_with_bulk_loads_that_end_inside_an_epoch() {
    let seeds = if std::env::var_os("MILLSTREAM_LONG").is_some() { 50 * SEEDS } else { 2 * SEEDS };
    let dir = tempfile::tempdir().unwrap();
    let seen = BTreeSet::from_iter((0..seeds).flat_map(|seed| {
        let mut world = World::new(seed, None, dir.path());
        world.has_bulk_loads = true;
        run_world(seed, world).unwrap_or_else(|e| panic!("{e}"))
    }));
    assert!(seen.contains("held after a bulk load"));
}

#[test]
fn a_table_can_lose_its_last_target_before_an_interrupted_transaction_is_resent() {
    let seen = run(12_629, None, tempfile::tempdir().unwrap().path()).unwrap();
    assert!(seen.contains("reconnected") && seen.contains("quarantined"));
}

#[test]
#[ignore = "in the full set: cargo full"]
fn the_model_notices_each_broken_rule() {
    let dir = tempfile::tempdir().unwrap();
    for flaw in Flaw::ALL {
        let seed = (0..10 * SEEDS).find(|seed| run(*seed, Some(flaw), dir.path()).is_err());
        let seed = seed.unwrap_or_else(|| panic!("{flaw:?} is not detected"));
        assert!(run(seed, None, dir.path()).is_ok(), "seed {seed} also fails without {flaw:?}");
    }
}
