//! Decides which errors end a pipeline that has run before. docs/operations.md has the same list.

use crate::checkpoint::DynStore;
use crate::reason::StopReason;

/// Whether the pipeline has completed a start.
pub(super) fn has_run(store: &DynStore<'_>) -> bool {
    matches!(store.read(), Ok(Some(state)) if state.source.is_some())
}

/// Whether an error ends a continuous run. After any other, the run restarts from its checkpoint and reports why.
pub(super) const fn ends_pipeline(reason: StopReason) -> bool {
    use StopReason as Why;
    match reason {
        // The configuration does not fit the source, Doris or another pipeline.
        Why::Preflight | Why::TableRefused | Why::TargetHasRows | Why::Claimed
        // The state or the output file is unusable, or belongs to someone else.
        | Why::OldState | Why::TakenOver | Why::OtherPipeline | Why::StateDirectory | Why::StateDamaged
        | Why::OutputFile | Why::StateStore | Why::Retired
        // The stream cannot continue exactly.
        | Why::OtherSource | Why::LogPurged | Why::GtidsTurnedOff | Why::StartPosition | Why::PreparedXa
        | Why::UnreadableLog | Why::KeyOrder | Why::TooManyLoads
        // A target has failed, and `Topology::may_quarantine` does not let the run continue without it.
        | Why::Statement | Why::PartialRows | Why::TargetChanged | Why::LoadRefused | Why::ValueRefused
        | Why::Quarantined | Why::TransactionsChanged
        // A signal, or a broken invariant.
        | Why::StoppedInside | Why::Fault => true,
        Why::SourceRefuses | Why::SnapshotRow | Why::DorisRefuses | Why::Unreachable => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_lists_the_same_errors() {
        let manual = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/operations.md")).unwrap();
        let section = manual.split("\n#").find(|section| section.contains("# What ends a run")).unwrap();
        let table = String::from_iter(section.lines().filter(|line| line.starts_with('|')));
        for reason in StopReason::ALL {
            assert_eq!(table.contains(reason.code()), ends_pipeline(*reason), "{}", reason.code());
        }
    }
}
