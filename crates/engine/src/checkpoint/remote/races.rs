//! Tests whether an object store enforces conditional writes. Some stores do not check and write atomically, which only
//! concurrent writes reveal.

use std::sync::Barrier;

use bytes::Bytes;

use crate::checkpoint::StoreError;
use crate::checkpoint::remote::bucket::{BucketError, Version};
use crate::checkpoint::remote::head::Head;

/// The number of test objects. Each has one race to create it and one to replace it.
const OBJECTS: usize = 8;
/// The number of write races in one test of the object store.
pub(crate) const RACES: usize = 2 * OBJECTS;

fn broken(how: &str) -> BucketError {
    BucketError::Denied(format!(
        "it does not enforce conditional writes ({how}), so two processes could own the pipeline at the same time; \
         upgrade the object store, or use one listed in docs/operations.md"
    ))
}

fn unique() -> Bytes {
    fastrand::u128(..).to_string().into()
}

/// Runs `work` on `count` threads that start simultaneously.
fn together<T: Send>(count: usize, work: impl Fn(usize) -> T + Sync) -> Vec<T> {
    let start = &Barrier::new(count);
    let work = &work;
    std::thread::scope(|scope| {
        let spawn = |i| {
            scope.spawn(move || {
                start.wait();
                work(i)
            })
        };
        let threads: Vec<_> = (0..count).map(spawn).collect();
        threads.into_iter().filter_map(|thread| thread.join().ok()).collect()
    })
}

impl Head {
    /// Tests conditional writes on temporary objects named after `id`. May return a warning.
    pub(crate) fn test_conditions(&self, id: &str) -> Result<Option<String>, StoreError> {
        let tried = together(OBJECTS, |i| {
            let name = format!("check-{id}-{i}");
            let tried = self.test_object(&name);
            self.bucket.delete(&name).ok();
            tried
        });
        let failures = tried.iter().filter_map(|tried| tried.clone().err());
        if let Some(worst) = failures.max_by_key(|failure| matches!(failure, BucketError::Denied(_))) {
            return Err(self.failed(worst));
        }
        let absent = format!("check-{id}");
        let version = tried.into_iter().flatten().next();
        Ok(self.bucket.put(&absent, version.as_ref(), unique()).is_ok().then(|| {
            self.bucket.delete(&absent).ok();
            format!(
                "{} accepts a conditional update of an object that does not exist; stop all millstream processes of \
                 this pipeline before you remove the state",
                self.place
            )
        }))
    }

    fn test_object(&self, name: &str) -> Result<Version, BucketError> {
        let first = self.with_retries(|| self.race(name, None))?;
        let second = self.with_retries(|| self.race(name, Some(&first)))?;
        for (stale, how) in [
            (None, "a create-only write replaced an existing object"),
            (Some(&first), "a write conditional on an old version succeeded"),
        ] {
            match self.with_retries(|| self.bucket.put(name, stale, unique())) {
                Ok(_) => return Err(broken(how)),
                Err(BucketError::Condition) => {}
                Err(failure) => return Err(failure),
            }
        }
        Ok(second)
    }

    /// Races two writes that expect the same version. Returns the resulting version.
    fn race(&self, name: &str, seen: Option<&Version>) -> Result<Version, BucketError> {
        let answers = together(2, |_| {
            let body = unique();
            self.bucket.put(name, seen, body.clone()).map(|_| body)
        });
        let winner = match answers.as_slice() {
            [Ok(_), Ok(_)] => return Err(broken("two conflicting writes both succeeded")),
            [Err(denied @ BucketError::Denied(_)), _] => return Err(denied.clone()),
            _ => answers.iter().flatten().next(),
        };
        match (self.with_retries(|| self.bucket.get(name, None))?, winner) {
            (Some((body, version)), _) if Some(&version) != seen && winner.is_none_or(|winner| *winner == body) => {
                Ok(version)
            }
            (_, Some(_)) => Err(broken("a read did not return the last successful write")),
            // S3 may reject both of two writes that collide, but not a single one.
            (_, None)
                if seen.is_some() && answers.iter().all(|answer| matches!(answer, Err(BucketError::Condition))) =>
            {
                self.bucket.put(name, seen, unique()).map_err(|failure| {
                    match failure {
        BucketError::Condition => BucketError::Denied(
            "it rejects a conditional write that names the current version. Some Ceph-based stores do not accept \
             a quoted ETag in If-Match; upgrade the object store, or use one listed in docs/operations.md".to_owned(),
        ),
        other => other,
    }
                })
            }
            (_, None) => {
                let why = answers.iter().filter_map(|answer| answer.as_ref().err()).map(ToString::to_string);
                Err(BucketError::Away(format!(
                    "two concurrent test writes both failed: {}",
                    why.collect::<Vec<_>>().join("; ")
                )))
            }
        }
    }
}
