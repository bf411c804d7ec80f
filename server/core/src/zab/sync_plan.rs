//! How a leader synchronizes a learner (upstream `LearnerHandler.syncFollower`): DIFF, TRUNC or SNAP.
//!
//! The plan is computed only from the journal, which has the end of the history without a gap. A learner that
//! is further behind gets a DIFF from the logs if those have all that it lacks, and otherwise a SNAP. The
//! caller, `LearnerHandler::plan`, can choose a SNAP without asking here, as when a DIFF could fill the
//! learner's disk.

use zk_jute::Zxid;

use super::journal::Journal;

/// How a learner gets our history.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum SyncPlan {
    /// The learner's log is a prefix of ours: send what comes after `from`.
    Diff { from: Zxid },
    /// The learner must drop what comes after `to`, then gets what comes after it.
    Trunc { to: Zxid },
    /// The learner may have a prefix of what is on disk only: look there, and send a snapshot if it does not.
    Log,
    /// Send the committed tree, then what comes after it.
    Snap,
}

impl SyncPlan {
    /// True if it may end in a snapshot. The throttle for observers counts such synchronizations apart from the others.
    pub(crate) const fn is_large(self) -> bool {
        matches!(self, Self::Log | Self::Snap)
    }
}

/// Decides for a learner whose last logged zxid is `peer`, when our history ends at `end`.
///
/// `parks_connections` is true if the learner has client connections that a SNAP would close. Such a learner is no Java server.
pub(crate) fn plan(journal: &Journal, peer: Zxid, end: Zxid, parks_connections: bool) -> SyncPlan {
    // The learner has no history, or asks for a snapshot.
    if peer.0 < 0 {
        return SyncPlan::Snap;
    }

    if peer == end {
        return SyncPlan::Diff { from: end };
    }

    if peer > end {
        let can_cut = is_transaction(peer) && is_transaction(end);
        return if can_cut { SyncPlan::Trunc { to: end } } else { SyncPlan::Snap };
    }

    // The learner ends before the journal begins. A DIFF from the logs needs the learner's last transaction there, as the proof
    // that nothing is missing. The start of an epoch is in no log.
    if peer < journal.history_base() {
        return if is_transaction(peer) { SyncPlan::Log } else { SyncPlan::Snap };
    }

    // `known` is our last zxid that is not after the learner's. A learner at the start of an epoch, such as 2/0, has
    // logged nothing in that epoch. As upstream, it cuts nothing, and gets what follows our last transaction before 2/0.
    let known = journal.last_not_after(peer);
    if known == peer || !is_transaction(peer) {
        return SyncPlan::Diff { from: known };
    }

    // From here on, the learner ends with a transaction that we lack, and that was never committed.
    if !is_transaction(known) {
        return SyncPlan::Snap;
    }

    // If our history goes on in the learner's epoch, the cut crosses no epoch, so a Java learner can make it too.
    let next = journal.history(peer, end).next();
    if next.is_some_and(|next| next.header.zxid.epoch() == peer.epoch()) {
        return SyncPlan::Trunc { to: known };
    }

    // We have 1/3 and then 2/1, and the learner ends at 1/4. It has 1/3, because one leader proposed both. But Java learners
    // cannot cut across epochs. So only a learner that is known to be no Java server gets the TRUNC, and keeps its connections.
    if parks_connections && known.epoch() == peer.epoch() {
        return SyncPlan::Trunc { to: known };
    }
    SyncPlan::Snap
}

/// False for a zxid with the counter 0, which names the start of an epoch. No log can be cut there: a Java learner would keep the
/// transaction after it.
fn is_transaction(zxid: Zxid) -> bool {
    zxid.counter() != 0
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use zk_jute::txn::{LoggedTxn, Txn, TxnHeader};

    use super::*;
    use crate::zab::journal::WindowLimit;

    const THREE: WindowLimit = WindowLimit { txns: 3, weight: 1 << 20 };

    fn journal(zxids: &[i64]) -> Journal {
        let mut journal = Journal::new(THREE);
        for zxid in zxids {
            let header = TxnHeader { client_id: 0, cxid: 0, zxid: Zxid(*zxid), time: 0, op: -1 };
            journal.push(Arc::new(LoggedTxn::new(header, Txn::Error { err: 0 }, None)));
        }
        let end = journal.appended();
        journal.logged(end);
        journal.commit_to(end);
        while journal.take_applicable().is_some() {}
        journal
    }

    const E1: i64 = 1 << 32;
    const E2: i64 = 2 << 32;

    #[test]
    fn the_plan_follows_upstream_within_the_known_history() {
        // The window holds three: 1.3, 2.1, 2.2; its base is 1.2.
        let journal = journal(&[E1 + 1, E1 + 2, E1 + 3, E2 + 1, E2 + 2]);
        let end = Zxid(E2 + 2);
        let cases = [
            (E2 + 2, SyncPlan::Diff { from: end }),
            (E2 + 1, SyncPlan::Diff { from: Zxid(E2 + 1) }),
            (E1 + 2, SyncPlan::Diff { from: Zxid(E1 + 2) }),
            (E1 + 1, SyncPlan::Log),
            (E2 + 9, SyncPlan::Trunc { to: end }),
            (E1 + 4, SyncPlan::Snap),
            (E2, SyncPlan::Diff { from: Zxid(E1 + 3) }),
            (3 << 32, SyncPlan::Snap),
            (-1, SyncPlan::Snap),
        ];
        for (peer, expected) in cases {
            assert_eq!(plan(&journal, Zxid(peer), end, false), expected, "peer {}", Zxid(peer));
        }
        assert_eq!(plan(&journal, Zxid(E1 + 4), end, true), SyncPlan::Trunc { to: Zxid(E1 + 3) });
    }

    #[test]
    fn an_empty_window_is_never_a_range() {
        // ZOOKEEPER-3526, 4352: a server that has loaded a snapshot and nothing else knows no range at all.
        let mut journal = Journal::new(THREE);
        journal.replace_history(Zxid(E2 + 5), &Default::default());
        journal.installed(Zxid(E2 + 5), Zxid(E2 + 5));
        assert_eq!(plan(&journal, Zxid(E2 + 4), Zxid(E2 + 5), false), SyncPlan::Log);
        assert_eq!(plan(&journal, Zxid::ZERO, Zxid(E2 + 5), false), SyncPlan::Snap);
        assert_eq!(plan(&journal, Zxid(E2 + 5), Zxid(E2 + 5), false), SyncPlan::Diff { from: Zxid(E2 + 5) });
    }
}
