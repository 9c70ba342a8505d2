//! Runs jobs on helper threads, and returns them in the order in which they were submitted.
//!
//! Helpers are either the runtime's workers or threads of their own. Workers may be busy, so the main loop then runs
//! jobs itself instead of waiting. With threads of their own it runs none, because its work cannot be shared.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

use tokio::runtime::{Handle, RuntimeFlavor};

use crate::mutex::lock;

/// The main loop cannot keep more helpers busy, and each uses a few MiB.
const MAX_HELPERS: usize = 8;

/// The thread that runs a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Thread {
    Main,
    Helper,
}

pub(super) trait Work: Send + 'static {
    fn work(&mut self, thread: Thread);
}

#[derive(Debug)]
struct State<J> {
    waiting: VecDeque<(usize, J)>,
    helpers: usize,
    done: BTreeMap<usize, J>,
    /// Whether a job has panicked.
    is_broken: bool,
}

#[derive(Debug)]
struct Shared<J> {
    state: Mutex<State<J>>,
    /// Signalled when a job ends.
    ended: Condvar,
}

/// Wakes the waiting thread even if the job panics.
struct Running<'s, J: Work>(&'s Shared<J>);

impl<J: Work> Drop for Running<'_, J> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.lock().is_broken = true;
        }
        self.0.ended.notify_one();
    }
}

impl<J: Work> Shared<J> {
    fn lock(&self) -> MutexGuard<'_, State<J>> {
        lock(&self.state)
    }

    /// Runs the next job. Returns `false` if there is none, which also deregisters a helper.
    fn run_next(&self, thread: Thread) -> bool {
        let mut state = self.lock();
        let Some((number, mut job)) = state.waiting.pop_front() else {
            state.helpers = state.helpers.saturating_sub(usize::from(thread == Thread::Helper));
            return false;
        };
        drop(state);

        let _running = Running(self);
        job.work(thread);
        self.lock().done.insert(number, job);
        true
    }
}

#[derive(Debug)]
pub(super) struct JobQueue<J> {
    shared: Arc<Shared<J>>,
    /// The number of jobs that were submitted, and of those that were taken back.
    submitted: usize,
    taken: usize,
    runtime: Option<Handle>,
    max_helpers: usize,
    /// Whether the helpers come from Tokio's blocking pool.
    has_own_threads: bool,
}

impl<J: Work> JobQueue<J> {
    /// Uses the current runtime's workers, if it has any.
    pub(super) fn new() -> Self {
        let runtime = Handle::try_current().ok().filter(|handle| handle.runtime_flavor() == RuntimeFlavor::MultiThread);
        // Leave one core for the main loop.
        let max_helpers = runtime.as_ref().map_or(0, |it| it.metrics().num_workers().saturating_sub(1).max(1));
        let state = Mutex::new(State { waiting: VecDeque::new(), helpers: 0, done: BTreeMap::new(), is_broken: false });
        Self {
            shared: Arc::new(Shared { state, ended: Condvar::new() }),
            submitted: 0,
            taken: 0,
            runtime,
            max_helpers,
            has_own_threads: false,
        }
    }

    /// A queue with one thread of its own, for jobs that block.
    pub(super) fn blocking() -> Self {
        let queue = Self::new();
        Self { max_helpers: queue.max_helpers.min(1), has_own_threads: queue.runtime.is_some(), ..queue }
    }

    /// Uses up to this many threads, if that is more than the runtime has workers. They start when there is work.
    pub(super) fn use_threads(&mut self, threads: usize) {
        if self.runtime.as_ref().is_some_and(|runtime| threads > runtime.metrics().num_workers()) {
            self.max_helpers = threads.saturating_sub(1).min(MAX_HELPERS);
            self.has_own_threads = true;
        }
    }

    /// The number of jobs that were not taken back yet.
    pub(super) const fn pending(&self) -> usize {
        self.submitted.saturating_sub(self.taken)
    }

    pub(super) fn submit(&mut self, job: J) {
        let mut state = self.shared.lock();
        state.waiting.push_back((self.submitted, job));
        self.submitted = self.submitted.saturating_add(1);

        let Some(runtime) = self.runtime.as_ref().filter(|_| state.helpers < self.max_helpers) else { return };
        state.helpers = state.helpers.saturating_add(1);
        drop(state);

        let shared = Arc::clone(&self.shared);
        if self.has_own_threads {
            runtime.spawn_blocking(move || while shared.run_next(Thread::Helper) {});
        } else {
            runtime.spawn(async move {
                while shared.run_next(Thread::Helper) {
                    // Let the source and sink tasks run between jobs.
                    tokio::task::yield_now().await;
                }
            });
        }
    }

    /// Returns when at most two jobs for each helper wait.
    pub(super) fn limit_backlog(&self) {
        self.wait_until(|state| state.waiting.len() <= self.max_helpers.saturating_mul(2));
    }

    /// Waits for the oldest job, if there is one.
    pub(super) fn wait(&self) {
        self.wait_until(|state| self.pending() == 0 || state.done.contains_key(&self.taken));
    }

    fn wait_until(&self, is_reached: impl Fn(&State<J>) -> bool) {
        let mut state = self.shared.lock();
        while !is_reached(&state) && !state.is_broken {
            state = if self.has_own_threads || state.waiting.is_empty() {
                self.shared.ended.wait(state).unwrap_or_else(PoisonError::into_inner)
            } else {
                drop(state);
                self.shared.run_next(Thread::Main);
                self.shared.lock()
            };
        }
    }

    /// Takes the oldest job, if it is done.
    pub(super) fn take_done(&mut self) -> Option<J> {
        let job = self.shared.lock().done.remove(&self.taken)?;
        self.taken = self.taken.saturating_add(1);
        Some(job)
    }

    /// Waits for the oldest job, and takes it. If this returns `None` while jobs are pending, one has panicked.
    pub(super) fn take(&mut self) -> Option<J> {
        self.wait();
        self.take_done()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Work for (u32, bool) {
        fn work(&mut self, thread: Thread) {
            assert_ne!(self.0, u32::MAX);
            self.1 = thread == Thread::Helper;
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn own_threads_run_all_jobs_and_a_panic_ends_the_wait() {
        let mut queue = JobQueue::new();
        queue.use_threads(8);
        for number in 0..1000 {
            queue.submit((number, false));
            queue.limit_backlog();
        }
        assert!(core::iter::from_fn(|| queue.take()).eq((0..1000).map(|number| (number, true))));
        queue.submit((u32::MAX, false));
        assert_eq!((queue.take(), queue.pending()), (None, 1));
    }
}
