//! Remembers which comments were copied to each target, to distinguish them from comments that a user wrote in Doris.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::change::numbered;
use super::{Backend, Store, StoreError, encode};
use crate::delivery::TargetNo;

const COMMENTS: &str = "comments/";

/// The comments that were copied to one target. The default value represents a source table without comments.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CopiedComments {
    /// A digest of the Doris table's identity and all comments intended for it.
    pub(crate) digest: u32,
    /// A hash of each comment's text.
    pub(crate) texts: BTreeSet<u32>,
}

impl<B: Backend + ?Sized> Store<B> {
    /// Returns the default if the stored value is missing or unreadable.
    pub(crate) fn copied_comments(&self, target: TargetNo) -> CopiedComments {
        self.decoded(&numbered(COMMENTS, target)).ok().flatten().unwrap_or_default()
    }

    pub(crate) fn set_copied_comments(&mut self, all: &[(TargetNo, CopiedComments)]) -> Result<(), StoreError> {
        if all.is_empty() {
            return Ok(());
        }
        let batch = all.iter().map(|(target, copied)| encode(&numbered(COMMENTS, *target), copied));
        self.stage(&batch.collect::<Result<Vec<_>, _>>()?, &[])
    }
}
