//! Creates the async runtime, and chooses its number of worker threads.

use std::num::NonZeroUsize;

use tokio::runtime::{Builder, Runtime};

use super::{Failure, REFUSED};
use crate::config::MAX_THREADS;

/// The maximum number of Tokio worker threads. It is also the default of the `threads` setting on a large machine.
///
/// Tasks move between workers, and the allocator reuses a freed buffer only for the thread that allocated it. Each
/// worker can therefore retain the peak memory that reader tasks allocated on it. Any further threads only encode rows,
/// into buffers that they do not allocate.
const MAX_WORKERS: usize = 4;
const VARIABLE: &str = "TOKIO_WORKER_THREADS";

/// A runtime for a command that replicates nothing.
pub(super) fn runtime() -> Result<Runtime, Failure> {
    runtime_with(choose_threads(None)?)
}

pub(super) fn runtime_with(threads: usize) -> Result<Runtime, Failure> {
    let built = Builder::new_multi_thread().worker_threads(threads.min(MAX_WORKERS)).enable_all().build();
    built.map_err(|e| Failure::new(REFUSED, &e))
}

/// `configured` is the setting `threads`.
pub(super) fn choose_threads(configured: Option<usize>) -> Result<usize, Failure> {
    // This respects the CPU affinity and the CPU quota of the cgroup.
    let cores = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
    let variable = std::env::var_os(VARIABLE).map(|value| value.to_string_lossy().into_owned());
    threads(configured, variable.as_deref(), cores).map_err(Failure::refused)
}

fn threads(configured: Option<usize>, variable: Option<&str>, cores: usize) -> Result<usize, String> {
    match (configured, variable) {
        (Some(threads), _) => Ok(threads),
        (None, Some(text)) => text
            .parse()
            .map(|n: NonZeroUsize| n.get().min(MAX_THREADS))
            .map_err(|_| format!("{VARIABLE} is {text:?}: set it to a number from 1 to {MAX_THREADS}, or remove it")),
        (None, None) => Ok(cores.min(MAX_WORKERS)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_setting_comes_before_the_variable_and_the_variable_before_the_cores() {
        assert_eq!([1, 2, 192].map(|cores| threads(None, None, cores)), [Ok(1), Ok(2), Ok(4)]);
        assert_eq!(threads(None, Some("64"), 2), Ok(64));
        assert_eq!(threads(None, Some("100000"), 2), Ok(MAX_THREADS));
        assert_eq!(threads(Some(3), Some("64"), 2), Ok(3));
        for wrong in ["0", "", "many"] {
            assert!(threads(None, Some(wrong), 2).unwrap_err().contains(VARIABLE));
        }
    }
}
