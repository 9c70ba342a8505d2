//! The interface to an object store. Calls block, have a timeout, and are never retried automatically.
#![cfg_attr(not(feature = "remote-state"), allow(dead_code, reason = "no store answers"))]

use bytes::Bytes;

/// The store's name for one content of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Version {
    pub(super) etag: Option<String>,
    /// Google's conditions go by this.
    pub(super) generation: Option<String>,
}

/// Why a request did nothing, or may have done nothing.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum Failure {
    /// A write named another version than the object's, or a read the one that it still has.
    #[error("a conditional request was rejected")]
    Condition,
    /// The keys, their rights or the bucket will not do.
    #[error("{0}")]
    Denied(String),
    /// The store limits the rate of requests.
    #[error("it returned HTTP 429 (too many requests)")]
    Throttled,
    /// No answer, or "later". A write may still be carried out.
    #[error("{0}")]
    Away(String),
}

/// The objects under one prefix.
pub(crate) trait Bucket: Send + Sync {
    /// An object, unless it still has the version `known`.
    fn get(&self, name: &str, known: Option<&Version>) -> Result<Option<(Bytes, Version)>, Failure>;

    /// Replaces the version `seen`, or creates the object if none was seen.
    fn put(&self, name: &str, seen: Option<&Version>, body: Bytes) -> Result<Version, Failure>;

    fn delete(&self, name: &str) -> Result<(), Failure>;

    /// The names in a folder, without the folder.
    fn list(&self, folder: &str) -> Result<Vec<String>, Failure>;
}
