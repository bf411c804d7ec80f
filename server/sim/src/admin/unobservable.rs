//! The faults that no member can observe. They are the only excuse for a write that is lost without a person's command, while a
//! disk still has it. "Lost writes" in `docs/reference/limits.md` lists the same faults for users.

use super::files::Change;
use super::plan::{Plan, Stop};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum UnobservableFault {
    /// A volume goes back below the file system, as from a volume snapshot, or the member's own backup is copied over its files.
    /// Each file keeps its identity, so the member is exactly as it once was. Only a running voter that remembers its later writes can tell.
    VolumeGoesBack,
    /// The disk loses the last second of the log, and a power cut takes the record of that second. That looks like a write that
    /// the power cut has torn. To tell them apart, each write would need a second fsync.
    LastSecondIsLost,
    /// A member gets files that a Java server wrote, and no member runs that has what they lack. They have no hard state and no
    /// name. A member must trust such files, or no Java ensemble could be replaced one member at a time.
    JavaFilesReturn,
    /// The volumes with all files of a majority are not mounted. An empty directory looks like a new disk, and after all voters have
    /// reported, no evidence is left to wait for. For the members this is [`Change::Empty`], after which no disk has the write.
    #[expect(dead_code, reason = "the list is complete, although no plan has this fault")]
    DataVolumesAreAbsent,
    /// A member loses its disk and its list of members at once. It then looks like a new standalone server, and the writes that it
    /// accepts are not those of its ensemble.
    #[expect(dead_code, reason = "the list is complete, although no plan has this fault")]
    DiskAndListAreLost,
    /// A person lets some members go on without the others. Those others are still a quorum of their own list, and start while they
    /// can reach no member that knows of the decision. For them, that is an ordinary start with a voter down.
    QuorumMissedDecision,
}

impl UnobservableFault {
    pub(super) fn in_plan(plan: &Plan) -> Option<Self> {
        // A backup with an open end is of the leader, whichever member that was.
        let may_be_source = |id: i64| id == plan.source || plan.has_open_end;
        let goes_back = |(id, change): (i64, &Change)| {
            *change == Change::RollBack || (*change == Change::RestoreOver && may_be_source(id))
        };
        if (1..).zip(&plan.changes).any(goes_back) {
            return Some(Self::VolumeGoesBack);
        }

        let damages_log = |change: &Change| {
            matches!(change, Change::RemoveLastLog | Change::FlipBit | Change::RemoveHistory)
        };
        let loses_record = plan.stop == Stop::PowerCut && !plan.is_at_rest;
        (loses_record && plan.changes.iter().any(damages_log)).then_some(Self::LastSecondIsLost)
    }
}
