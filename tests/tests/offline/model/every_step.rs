//! Injects a fault at every step of a history in turn, instead of at random steps.

use crate::model::server::WatermarkReader;
use crate::model::violating;
use crate::model::world::{Config, Fault, World};

/// Configures a short history without other faults.
fn short(c: &mut Config, fault: Fault) {
    if fault == Fault::Failover {
        c.serve(WatermarkReader::Executed);
    }
    c.server.txns = 4;
    c.server.xa_decides = 30;
    c.warm_up = c.warm_up.min(20);
    c.crashes = 0;
    c.failovers = 0;
    c.cut_connection = 0;
    (c.lose, c.forget) = (60, 60);
}

#[test(full)]
fn a_fault_at_every_step_of_a_history_changes_nothing() {
    let histories = super::run_length(3, 1_000);
    for fault in [Fault::Crash, Fault::CrashAndLoss, Fault::ConnectionLost, Fault::Failover] {
        let mut places = Vec::new();
        for seed in 1..=histories {
            let steps = World::new(seed, |c| short(c, fault), false).count_steps();
            places.extend((1..=steps).map(|step| (seed, step)));
        }
        let history = |place: u64, told| {
            let (seed, step) = places[place as usize];
            let mut world = World::new(seed, |c| short(c, fault), told);
            world.fault = Some((step, fault));
            world
        };
        if let Some((place, violation)) = violating(0..places.len() as u64, |place| history(place, false), 1).first() {
            let told = history(*place, true).run().unwrap_err();
            let (seed, step) = places[*place as usize];
            panic!(
                "{fault:?} at step {step} of history {seed}: {}\n{}\n{}",
                violation.what, told.story, violation.what
            );
        }
        println!("{fault:?}: {} places in {histories} histories, no violation", places.len());
    }
}
