//! Gives access to a state in an object store, for commands and for a starting process that does not own the state yet.

use std::time::Instant;

use crate::checkpoint::remote::{Head, Lease, Seen};
use crate::checkpoint::{FileBackend, MemoryBackend, Store, StoreError, StoredState};
use crate::config::Config;
use crate::standby::directory_lock::new_engine;

/// Checks that the state object is compatible with the configuration. Returns an in-memory copy and its state.
pub(crate) fn fits(
    config: &Config,
    head: &Head,
    seen: Option<&Seen>,
) -> Result<(Store<MemoryBackend>, Option<StoredState>), StoreError> {
    let store = head.copy(seen)?;
    let dir = &config.state_dir;
    let reason = match store.read()? {
        Some(state) if state.name != config.name => {
            format!(
                "it belongs to pipeline {:?}, but the configured name is {:?}: use another prefix, or restore the \
                 old name",
                state.name, config.name
            )
        }
        None if FileBackend::exists(dir) => format!(
            "it has no state, but {} has or had a local one. Run `millstream state move -c FILE` to move it, or \
             remove the directory to start a new pipeline",
            dir.display()
        ),
        state => return Ok((store, state)),
    };
    Err(StoreError::Unusable { place: head.place.clone(), reason })
}

/// Tests the store's credentials and conditional writes. May return a warning.
pub(crate) fn check(head: &Head) -> Result<Option<String>, StoreError> {
    head.read(None)?;
    head.test_conditions(&format!("{:x}-{:016x}", std::process::id(), fastrand::u64(..)))
}

/// Holds the lease while `work` runs. Fails if a live process owns it; waits for the lease of a dead one to expire.
pub(crate) fn borrow<T>(head: &Head, work: impl FnOnce(Lease) -> Result<T, String>) -> Result<T, String> {
    let read = |known| head.read(known).map_err(|e| e.to_string());
    let seen = read(None)?;
    let began = Instant::now();
    while let Some(Seen { header, .. }) =
        seen.as_ref().filter(|seen| !seen.header.free && began.elapsed() < seen.header.lease())
    {
        std::thread::sleep(header.lease().div_f32(30.0));
        if let Some(now) = read(seen.as_ref())?.filter(|now| now.header.write != header.write) {
            return Err(format!(
                "{} is the active process: run the command on that host, or stop all processes of the pipeline first",
                now.header.writer.name
            ));
        }
    }
    let lease =
        Lease::take(head, &new_engine().map_err(|e| e.to_string())?, seen.as_ref()).map_err(|e| e.to_string())?;
    let done = work(lease.clone());
    // If the release fails, the lease expires.
    lease.release().ok();
    done
}
