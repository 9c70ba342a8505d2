//! Finds out what the main loop waits for, and which setting would make it faster.

use tokio::time::Instant;

use super::Driver;
use crate::status::Time;
use crate::status::bottleneck::{Bottleneck, Resource};
use crate::text::some_of;

/// A stream counts as behind if it lags by this many seconds more than two flush intervals.
const BEHIND: f64 = 5.0;

/// Records what the main loop is about to wait for.
pub(super) fn before_wait(driver: &mut Driver<'_>, has_events: bool) {
    let disk_time = core::mem::take(&mut driver.core.dispatcher.outputs_mut().spill_file().waited);
    let dispatcher = &driver.core.dispatcher;
    let bulk = &driver.core.dispatcher.outputs().bulk;
    let is_saturated = driver.core.sink.doris().is_some_and(|doris| doris.flights.is_saturated());
    let are_slots_full = is_saturated
        || driver.core.sink.doris().is_some_and(|doris| bulk.loads().count() >= doris.flights.concurrency().bulk());
    let is_paused = bulk.pressure.pauses_snapshots || !driver.may_read();
    let has_read_all = unread_tables(driver) == 0 && !is_old(driver, driver.read_as_of());

    let resource = if is_saturated {
        Resource::Doris
    } else if has_events {
        Resource::Cpu
    } else if driver.blocking.lacks_disk || is_paused && bulk.lacks_space() {
        Resource::Disk
    } else if driver.core.sink.is_busy() && (is_paused || has_read_all) {
        if bulk.pending.waits_for_load_log() { Resource::Disk } else { Resource::Doris }
    } else {
        Resource::Source
    };

    let waits = &mut driver.core.reporter.waits;
    waits.waited_for_disk(disk_time);
    if are_slots_full {
        waits.slots_are_full(Instant::now());
    }
    let is_idle = resource == Resource::Source && has_read_all && !dispatcher.is_inside() && !dispatcher.has_parked();
    waits.enter((!is_idle).then_some(resource), Instant::now());
    waits.working = if is_saturated { Resource::Doris } else { Resource::Cpu };
}

/// The number of snapshots that still need rows from the source. A finished scan may have to wait for its loads.
fn unread_tables(driver: &Driver<'_>) -> usize {
    let merge = driver.core.dispatcher.merge();
    merge.not_live().len().saturating_sub(merge.whole_due().count())
}

fn is_old(driver: &Driver<'_>, time: Option<Time>) -> bool {
    time.is_some_and(|time| Time::now().since(time) > BEHIND + driver.core.commits.schedule.tick() as f64 / 500.0)
}

/// Whether the binlog is read as it is written, and Doris takes each load soon.
pub(super) fn keeps_up(driver: &Driver<'_>) -> bool {
    let bulk = &driver.core.dispatcher.outputs().bulk;
    let is_read = driver.read_as_of().is_some_and(|time| Time::now().since(time) < BEHIND);
    is_read && !bulk.is_active() && (bulk.age_of_oldest_load() as f64) < BEHIND * 1000.0
}

/// The bottleneck, while a snapshot or a backlog is in progress. `status` reports pauses and rejected loads otherwise.
pub(super) fn find(driver: &Driver<'_>) -> Option<Bottleneck> {
    let dispatcher = &driver.core.dispatcher;
    let bulk = &driver.core.dispatcher.outputs().bulk;
    let is_behind = !dispatcher.is_live()
        || bulk.is_active()
        || !driver.core.commits.looking_up.is_empty()
        || is_old(driver, driver.read_as_of()) && !dispatcher.activity().is_at_end()
        || dispatcher
            .delivery()
            .first_uncommitted()
            .keys()
            .any(|no| is_old(driver, driver.core.reporter.freshness.of(*no).as_of));
    if !is_behind || driver.core.reporter.paused().is_any() || !driver.core.commits.stuck.is_empty() {
        return None;
    }

    let resource = driver.core.reporter.waits.longest()?;
    let advice = match resource {
        Resource::Source if dispatcher.is_live() => "on a slow network, set source.compression",
        Resource::Source if driver.throttle.reason().is_some() => "table reads are throttled",
        Resource::Source => match driver.read_obstacle(Instant::now()) {
            Some(obstacle) => obstacle,
            None if driver.core.session.rate.rows_per_second() > 0 => Bottleneck::RATE_LIMIT,
            None if unread_tables(driver) <= driver.core.chunks.full_scans.count() => {
                "a full table scan has only one reader"
            }
            None => "raise snapshot.workers if the source has spare capacity",
        },
        Resource::Cpu => "raise threads if cores are idle, or divide the tables among pipelines",
        Resource::Disk if bulk.lacks_space() || driver.blocking.lacks_disk => "give state.dir more free disk space",
        Resource::Disk => "move state.dir to a faster disk",
        Resource::Doris => return Some(Bottleneck { resource, advice: doris_advice(driver)? }),
    };
    Some(Bottleneck { resource, advice: advice.to_owned() })
}

fn doris_advice(driver: &Driver<'_>) -> Option<String> {
    let flights = &driver.core.sink.doris()?.flights;
    let concurrency = flights.concurrency();
    let outputs = driver.core.dispatcher.outputs();
    let mirrors = driver.core.mirrors_looking_up();
    Some(if !mirrors.is_empty() {
        format!(
            "it is looking up the updated or deleted rows of {}; a key in the source avoids that",
            some_of(&mirrors)
        )
    } else if concurrency.is_reduced() {
        format!(
            "it is overloaded; if that lasts, add BEs or lower sink.flush.concurrency (now {})",
            concurrency.normal()
        )
    } else if driver.core.reporter.waits.lacks_slots(Instant::now()) {
        format!("raise sink.flush.concurrency (now {}) if the BEs have spare capacity", concurrency.bulk())
    } else if outputs.bulk.is_active() {
        "its loads are slow; check the BEs, or raise sink.flush.bulk_bytes".to_owned()
    } else if driver.output_bytes() >= driver.limits.output / 2 {
        "raise memory, so that more loads run at once".to_owned()
    } else {
        "its loads are slow; check the BEs, or raise sink.flush.interval".to_owned()
    })
}
