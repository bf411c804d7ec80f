//! Derives missing epochs from the rest of the data (upstream `QuorumPeer.loadDataBase`).
//!
//! The *accepted* epoch is the last one that the member has promised to a leader. The *current* epoch is that of the last leader
//! whose history it has. The hard state has both. If it exists, a start corrects the files from it, unless
//! the member has written no epoch yet. Otherwise a start derives only what is provably safe:
//!
//! - Both files are missing: the data never belonged to a quorum that wrote them (standalone, or before 3.4). Both become the
//!   epoch of the last zxid, as upstream does, or 0 without a history.
//! - Only the accepted epoch is missing, and the current one and the log's are 0: a crash has interrupted its first write. It is
//!   0.
//! - The current epoch is unusable, a history exists, and the accepted epoch is that of the last zxid: the current one can be no
//!   higher, and a gapless part of that epoch's history is what a follower of that epoch holds. The current epoch becomes that
//!   epoch.
//! - The accepted epoch is lower than the current one or than the log's: an upstream server wrote it so (ZOOKEEPER-4781). It is
//!   raised, because a promise can only have been higher.
//! - Both are lower than the log's: the files of an older backup have replaced them. Both become the epoch of the last zxid.
//!
//! Any other loss is refused: with a guess too low this member would help elect a leader without committed history, with
//! one too high it would be elected itself. Beside an accepted epoch that reaches the log's, a current epoch that lags the log is
//! legal and never raised (ZOOKEEPER-2354).

use zk_jute::{Epoch, Zxid};

use crate::disk::Disk;
use crate::error::StoreError;
use crate::names::{ACCEPTED_EPOCH, CURRENT_EPOCH};
use crate::record::epoch_file::{EpochFile, describe, read_epoch};
use crate::record::hard_state::HardState;
use crate::repair::Repair;
use crate::state::Epochs;
use crate::store::Store;

/// Values to go on with, and the files to write for them, in this order.
#[derive(PartialEq, Eq, Debug)]
pub(crate) struct DerivedEpochs {
    pub(crate) accepted: Epoch,
    pub(crate) current: Epoch,
    writes: Vec<EpochWrite>,
}

/// A new value for the epoch file `name`.
#[derive(PartialEq, Eq, Debug)]
struct EpochWrite {
    name: &'static str,
    value: Epoch,
    change: EpochChange,
}

/// Why a start writes an epoch file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum EpochChange {
    /// No repair: a standalone server writes no epoch files while it is in epoch 0.
    Standalone,
    Derived(&'static str),
    Raised {
        from: Epoch,
        why: &'static str,
    },
}

impl DerivedEpochs {
    /// The files that a start corrects, and their new values.
    pub(crate) fn corrections(&self) -> impl Iterator<Item = (&'static str, Epoch)> {
        self.writes
            .iter()
            .filter(|write| write.change != EpochChange::Standalone)
            .map(|write| (write.name, write.value))
    }
}

impl<D: Disk> Store<D> {
    /// Returns the epochs of a history that ends at `last`, or refuses it. It writes nothing.
    pub(crate) fn judge_epochs(
        &self,
        last: Zxid,
        hard_state: Option<&HardState>,
        epoch_files: &[EpochFile; 2],
    ) -> Result<DerivedEpochs, StoreError> {
        if let Some(judged) = hard_state.and_then(|hard_state| from_hard_state(hard_state, epoch_files)) {
            return Ok(judged);
        }

        // In `epoch_files`, a failed read looks like damage. Here the files decide, so it must be an error of its own.
        let accepted = read_epoch(&self.disk, self.layout.in_snap_dir(ACCEPTED_EPOCH))?;
        let current = read_epoch(&self.disk, self.layout.in_snap_dir(CURRENT_EPOCH))?;
        // `has_history`: a snapshot or a log exists.
        judge(accepted, current, last.epoch(), self.beginning.has_history()).map_err(|(name, what)| {
            StoreError::incomplete(
                &self.layout.in_snap_dir(name),
                format!("{what}. Put the file back as it was"),
            )
        })
    }

    pub(crate) fn adopt_epochs(&mut self, &DerivedEpochs { accepted, current, .. }: &DerivedEpochs) {
        self.epochs = Epochs::found(accepted, current);
    }

    /// Writes the epoch files. The caller must write the hard state first: after a failed fsync, the one that was read may not be
    /// durable, and no epoch file may be ahead of it.
    pub(crate) fn repair_epochs(
        &mut self,
        judged: DerivedEpochs,
        repairs: &mut Vec<Repair>,
    ) -> Result<(), StoreError> {
        for EpochWrite { name, value, change } in judged.writes {
            self.write_epoch(name, value)?;
            let file = self.layout.in_snap_dir(name);
            repairs.push(match change {
                EpochChange::Standalone => continue,
                EpochChange::Derived(why) => Repair::EpochDerived { file, value, why },
                EpochChange::Raised { from, why } => Repair::AcceptedRaised { file, from, to: value, why },
            });
        }
        Ok(())
    }
}

/// Takes the epochs from the hard state. Returns `None` for a member that has not written an epoch yet, such as a new or a
/// standalone one. Its missing files are no damage, so `judge` decides, and the start reports no repair for epoch 0.
fn from_hard_state(hard_state: &HardState, epoch_files: &[EpochFile; 2]) -> Option<DerivedEpochs> {
    const WHY: &str = "the hard state has this value";
    let HardState { accepted, current, .. } = *hard_state;
    let [accepted_file, current_file] = epoch_files;
    if accepted == Epoch::ZERO && *accepted_file == EpochFile::Missing {
        return None;
    }

    let mut writes = Vec::new();
    for (name, value, file) in
        [(ACCEPTED_EPOCH, accepted, accepted_file), (CURRENT_EPOCH, current, current_file)]
    {
        if *file != EpochFile::Holds(value) {
            writes.push(EpochWrite { name, value, change: EpochChange::Derived(WHY) });
        }
    }
    Some(DerivedEpochs { accepted, current, writes })
}

/// Applies the rules above. `logged` is the epoch of the last zxid. An error names the file to blame.
fn judge(
    accepted: EpochFile,
    current: EpochFile,
    logged: Epoch,
    has_history: bool,
) -> Result<DerivedEpochs, (&'static str, String)> {
    let mut writes = Vec::new();
    let (accepted, current) = match (accepted, current) {
        (EpochFile::Missing, EpochFile::Missing) if has_history => {
            const WHY: &str = "neither epoch file exists, so this is the epoch of the last zxid";
            let change =
                if logged == Epoch::ZERO { EpochChange::Standalone } else { EpochChange::Derived(WHY) };
            // Accepted first: a crash in between leaves a state of which the current epoch is derived below.
            for name in [ACCEPTED_EPOCH, CURRENT_EPOCH] {
                writes.push(EpochWrite { name, value: logged, change });
            }
            (logged, logged)
        }
        (EpochFile::Missing, EpochFile::Missing) => (Epoch::ZERO, Epoch::ZERO),
        // A crash has interrupted the first `write_accepted_epoch`, which writes the current epoch 0 before the accepted one.
        (EpochFile::Missing, EpochFile::Holds(current))
            if current == Epoch::ZERO && logged == Epoch::ZERO =>
        {
            (Epoch::ZERO, current)
        }
        (EpochFile::Holds(accepted), EpochFile::Holds(current)) => (accepted, current),
        (EpochFile::Holds(accepted), _) if has_history && accepted == logged => {
            let why = "it was missing or unreadable, and the accepted epoch and the log agree on it";
            writes.push(EpochWrite {
                name: CURRENT_EPOCH,
                value: accepted,
                change: EpochChange::Derived(why),
            });
            (accepted, accepted)
        }
        (EpochFile::Holds(accepted), current) => {
            let what = format!(
                "{}, and with accepted epoch {accepted} and the last zxid of epoch {logged} its value cannot be known",
                describe(&current)
            );
            return Err((CURRENT_EPOCH, what));
        }
        (accepted, _) => {
            let what = format!("{}, and a promise to a leader may be lost", describe(&accepted));
            return Err((ACCEPTED_EPOCH, what));
        }
    };

    // With the old current epoch, this member would vote for a candidate that lacks its transactions.
    let are_files_older_than_log = accepted < logged && current < logged;
    let current = if are_files_older_than_log {
        let why = "both epoch files are older than the log, so this is the epoch of the last zxid";
        writes.push(EpochWrite { name: CURRENT_EPOCH, value: logged, change: EpochChange::Derived(why) });
        logged
    } else {
        current
    };

    let (least_accepted, why) = if are_files_older_than_log || logged > current {
        (logged, "it was lower than the epoch of the last logged zxid")
    } else {
        (current, "it was lower than the current epoch")
    };
    if accepted < least_accepted {
        let change = EpochChange::Raised { from: accepted, why };
        writes.push(EpochWrite { name: ACCEPTED_EPOCH, value: least_accepted, change });
    }
    Ok(DerivedEpochs { accepted: accepted.max(least_accepted), current, writes })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn holds(epoch: u32) -> EpochFile {
        EpochFile::Holds(Epoch::new(epoch))
    }

    fn values(judged: Result<DerivedEpochs, (&'static str, String)>) -> (u32, u32) {
        let judged = judged.expect("these epochs are usable");
        (judged.accepted.get(), judged.current.get())
    }

    #[test]
    fn good_epochs_are_left_alone_and_a_lagging_current_epoch_is_never_raised() {
        for (accepted, current, logged) in [(5, 5, 5), (7, 5, 5), (7, 5, 3), (7, 2, 5), (0, 0, 0)] {
            let judged = judge(holds(accepted), holds(current), Epoch::new(logged), true).expect("usable");
            assert_eq!((judged.accepted.get(), judged.current.get()), (accepted, current));
            assert_eq!(judged.writes, []);
        }
    }

    #[test]
    fn accepted_is_raised_to_current_and_to_the_logs_epoch() {
        assert_eq!(values(judge(holds(3), holds(5), Epoch::new(2), true)), (5, 5));
        assert_eq!(values(judge(holds(3), holds(2), Epoch::new(6), true)), (6, 6));
        assert_eq!(values(judge(holds(6), holds(2), Epoch::new(6), true)), (6, 2));
        assert_eq!(values(judge(holds(3), holds(5), Epoch::ZERO, false)), (5, 5));
    }

    #[test]
    fn missing_files_take_the_epoch_of_the_log_or_zero() {
        assert_eq!(values(judge(EpochFile::Missing, EpochFile::Missing, Epoch::new(4), true)), (4, 4));
        assert_eq!(values(judge(EpochFile::Missing, EpochFile::Missing, Epoch::ZERO, false)), (0, 0));
        assert_eq!(values(judge(EpochFile::Missing, holds(0), Epoch::ZERO, false)), (0, 0));
    }

    #[test]
    fn an_unusable_current_epoch_is_derived_only_where_accepted_and_log_agree() {
        for bad in [EpochFile::Missing, EpochFile::Unreadable("x".to_owned())] {
            assert_eq!(values(judge(holds(4), bad.clone(), Epoch::new(4), true)), (4, 4));
            let refused = judge(holds(5), bad.clone(), Epoch::new(4), true).expect_err("cannot be known");
            assert_eq!(refused.0, CURRENT_EPOCH);
            let refused = judge(holds(0), bad, Epoch::ZERO, false).expect_err("cannot be known");
            assert_eq!(refused.0, CURRENT_EPOCH);
        }
    }

    #[test]
    fn a_lost_accepted_epoch_is_refused_because_a_promise_may_be_lost() {
        for bad in [EpochFile::Missing, EpochFile::Unreadable(String::new())] {
            let refused = judge(bad, holds(4), Epoch::new(4), true).expect_err("a promise may be lost");
            assert_eq!(refused.0, ACCEPTED_EPOCH);
        }
    }
}
