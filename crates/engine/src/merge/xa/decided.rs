//! Tracks recently committed or rolled back XA transactions, for servers whose low watermark (LW) does not cover XA
//! decisions.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use crate::merge::xa::{XaCheckpoint, Xid};

/// An upper bound on the number of XA transactions whose commit or rollback is logged but not yet visible.
const AT_ONCE: usize = 50_000;

/// XA transactions whose commit or rollback the stream has processed, but which may not be visible yet. A chunk's LW is
/// read only after XA RECOVER lists none of them.
#[derive(Debug, Default)]
pub struct RecentXaDecisions {
    /// `None` if no tracking is needed, because LW also covers XA COMMIT and XA ROLLBACK.
    recent: Option<Arc<BTreeSet<Xid>>>,
    /// The same transactions, in the order in which they committed or rolled back.
    order: VecDeque<Xid>,
}

impl RecentXaDecisions {
    /// Creates the set. For `lw_lacks_xa`, see [`Merge::lw_lacks_xa`](crate::merge::Merge::lw_lacks_xa).
    ///
    /// `listed` is the result of XA RECOVER at the start, and `place` is the XA state at the position where the stream
    /// resumes. An earlier run may have processed the decision of any listed transaction before it became visible. An
    /// undecided transaction is either in `place`, or its PREPARE is read before the stream passes the position where
    /// the binlog ended after XA RECOVER. No chunk may be opened before that position.
    #[must_use]
    pub fn new(lw_lacks_xa: bool, listed: &BTreeSet<Xid>, place: &XaCheckpoint) -> Self {
        let recent: BTreeSet<Xid> = listed.difference(&place.without_rows).cloned().collect();
        Self { order: recent.iter().cloned().collect(), recent: lw_lacks_xa.then(|| recent.into()) }
    }

    /// Returns the transactions that a chunk opened now must wait for.
    #[must_use]
    pub fn recent(&self) -> Arc<BTreeSet<Xid>> {
        self.recent.clone().unwrap_or_default()
    }

    /// Reports an XA PREPARE. From now on, this ID in XA RECOVER refers to a new transaction.
    pub fn prepared(&mut self, xid: &Xid) {
        if let Some(set) = self.recent.as_mut().filter(|set| set.contains(xid)) {
            Arc::make_mut(set).remove(xid);
        }
    }

    /// Reports that the transaction was committed or rolled back.
    pub fn decided(&mut self, xid: &Xid) {
        let Some(set) = &mut self.recent else { return };
        let set = Arc::make_mut(set);
        if set.insert(xid.clone()) {
            self.order.push_back(xid.clone());
        }
        if self.order.len() > AT_ONCE
            && let Some(oldest) = self.order.pop_front()
        {
            set.remove(&oldest);
        }
    }
}
