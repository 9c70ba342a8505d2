//! An owner's tasks and their results.

use futures_util::FutureExt as _;
use rustc_hash::FxHashMap;
use tokio::task::{AbortHandle, Id, JoinError, JoinSet};

use super::registry::{Registration, Registry, Spec, supervised};

/// Tasks with results of one type. A task is registered until its result is taken. Dropping the set cancels them.
pub(crate) struct Tasks<T> {
    set: JoinSet<T>,
    registered: FxHashMap<Id, (AbortHandle, Registration)>,
}

impl<T> Default for Tasks<T> {
    fn default() -> Self {
        Self { set: JoinSet::new(), registered: FxHashMap::default() }
    }
}

impl<T: Send + 'static> Tasks<T> {
    pub(crate) fn spawn(&mut self, spec: Spec, work: impl Future<Output = T> + Send + 'static) -> Id {
        self.spawn_boxed(spec, Box::pin(work))
    }

    fn spawn_boxed(&mut self, spec: Spec, work: futures_util::future::BoxFuture<'static, T>) -> Id {
        let registry = Registry::current();
        let registration = registry.add(spec, None);
        let task = self.set.spawn(supervised(work).inspect(move |_| registry.wake()));
        let id = task.id();
        self.registered.insert(id, (task, registration));
        id
    }

    pub(crate) fn len(&self) -> usize {
        self.registered.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.registered.is_empty()
    }

    /// Cancels a task. Its result is discarded, even if it has finished.
    pub(super) fn cancel(&mut self, id: Id) {
        if let Some((task, _)) = self.registered.remove(&id) {
            task.abort();
        }
    }

    fn take(&mut self, ended: Result<(Id, T), JoinError>) -> Option<T> {
        let (id, result) = ended.ok()?;
        self.registered.remove(&id).map(|_| result)
    }

    /// The result of a task that has finished.
    pub(crate) fn try_next(&mut self) -> Option<T> {
        loop {
            let ended = self.set.try_join_next_with_id()?;
            if let Some(result) = self.take(ended) {
                return Some(result);
            }
        }
    }

    /// Waits for a result, unless there is no task. Cancel-safe.
    pub(crate) async fn join(&mut self) -> Option<T> {
        while !self.is_empty() {
            let ended = self.set.join_next_with_id().await?;
            if let Some(result) = self.take(ended) {
                return Some(result);
            }
        }
        None
    }

    /// Like [`Self::join`], but never completes if there is no task.
    pub(crate) async fn next(&mut self) -> T {
        match self.join().await {
            Some(result) => result,
            None => core::future::pending().await,
        }
    }
}
