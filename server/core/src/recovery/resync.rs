//! The state of a resync, in which a member replaces all its data by a leader's.
//!
//! A person or the Kubernetes operator asks for a resync, or a member with damaged data does so itself. Then:
//!
//! 1. The member writes a marker file, so that the resync goes on after a crash.
//! 2. When it next reads its disk, the old files move into a directory of their own, the quarantine.
//! 3. The member, which now has no history, joins a leader and gets a snapshot.
//! 4. It opens a session, the *probe*. The transaction for that carries the leader's digest of the whole tree.
//! 5. If its own digest is the same, the new data is proven. The member removes the marker, and serves.
//!
//! The data also counts as proven if the leader sends no digest of this server's version, or if this member begins to serve as
//! the leader. Without a digest the member has nothing to compare with, and as the leader it has the others compare their trees
//! with its own.
//! `zab/learner/resync.rs` takes steps 4 and 5.

use std::sync::Arc;

use zk_jute::txn::LoggedTxn;
use zk_jute::{OpCode, SessionId};

use crate::mutants::mutant;
use crate::tree::DIGEST_VERSION;

/// How far a resync has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ResyncPhase {
    /// The marker is durable, and the next load moves the old files into a quarantine.
    Quarantining,
    /// The member waits until a leader's snapshot is on its disk. It cannot lead meanwhile.
    Syncing,
    /// The new data is there; its digest is not compared yet.
    Comparing,
    Done,
    /// The digests differ. The member keeps the marker, and follows without serving clients. It compares again when it next joins
    /// a leader, and it accepts another resync.
    Failed,
}

/// One *resync*: the member moves its files into a directory of their own, the *quarantine*, and takes a
/// leader's snapshot in their place.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Resync {
    pub phase: ResyncPhase,
    /// When it was decided; wall clock, milliseconds since 1970.
    pub since_ms: i64,
    /// Name of the directory with the old data, once it is known.
    pub quarantine: Option<Arc<str>>,
    /// The last error.
    pub error: Option<Arc<str>>,
    /// The session whose creation carries the digest that counts.
    pub(crate) probe: Option<SessionId>,
    pub(crate) verdict: Option<ResyncVerdict>,
}

/// The result of the comparison.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum ResyncVerdict {
    /// The digests are equal, or the leader sends none that this member can compare.
    Proven,
    Differs(Arc<str>),
}

impl Resync {
    /// A resync begins: its marker is durable.
    pub(crate) const fn begun(since_ms: i64) -> Self {
        Self {
            phase: ResyncPhase::Quarantining,
            since_ms,
            quarantine: None,
            error: None,
            probe: None,
            verdict: None,
        }
    }

    /// The state after the disk was read. `marker` has the name of the quarantine and the time of the decision, if the marker file
    /// exists. `earlier` is the state before the load.
    pub(crate) fn found(
        marker: Option<(Arc<str>, i64)>,
        no_history: bool,
        earlier: Option<Self>,
    ) -> Option<Self> {
        let Some((quarantine, since_ms)) = marker else {
            // Without a marker no resync is under way. A finished one is kept, so that the status still shows its result.
            return earlier.filter(|earlier| earlier.phase == ResyncPhase::Done);
        };

        let phase = if no_history { ResyncPhase::Syncing } else { ResyncPhase::Comparing };
        let error = earlier.and_then(|earlier| earlier.error);
        Some(Self { phase, quarantine: Some(quarantine), error, ..Self::begun(since_ms) })
    }

    /// Whether the member waits for a leader's snapshot.
    pub(crate) fn is_syncing(&self) -> bool {
        self.phase == ResyncPhase::Syncing
    }

    /// The leader's snapshot is durable.
    pub(crate) fn installed(&mut self) {
        if self.phase == ResyncPhase::Syncing {
            self.phase = ResyncPhase::Comparing;
        }
    }

    /// The marker was removed: the new data is proven.
    pub(crate) fn done(&mut self) {
        self.phase = ResyncPhase::Done;
        self.error = None;
    }

    /// Records `why` the member has stopped electing, following or leading before its data was proven. The resync goes on.
    pub(crate) fn interrupted(&mut self, why: &str) {
        // The probe belongs to the role. With its verdict, a later role would serve before it has applied its leader's history, and
        // would send writes again that this history has.
        if !mutant!("probe_outlives_its_role") {
            (self.probe, self.verdict) = (None, None);
        }

        // A failed resync keeps its error, which names the digests that differ.
        if !matches!(self.phase, ResyncPhase::Done | ResyncPhase::Failed) {
            self.error = Some(why.into());
        }
    }

    /// True until a leader's snapshot has replaced the old data.
    pub(crate) const fn lacks_data(&self) -> bool {
        matches!(self.phase, ResyncPhase::Quarantining | ResyncPhase::Syncing)
    }

    /// True while the member has a leader's snapshot that is not proven: the comparison is still to come, or has failed.
    pub(crate) const fn unproven(&self) -> bool {
        matches!(self.phase, ResyncPhase::Comparing | ResyncPhase::Failed)
    }

    /// A transaction was applied; `mismatch` has the leader's digest and this member's, if they differ.
    pub(crate) fn applied(&mut self, txn: &LoggedTxn, mismatch: Option<(i64, i64)>) {
        let is_of_probe = self.probe.is_some_and(|probe| probe.0 == txn.header.client_id);
        if !is_of_probe || txn.header.op != OpCode::CreateSession as i32 {
            return;
        }

        // A leader without digests, or with those of another version, can prove nothing. The member then accepts the data.
        let comparable = txn.digest.is_some_and(|digest| digest.version == DIGEST_VERSION);
        self.verdict = Some(match mismatch {
            Some((expected, actual)) if comparable => ResyncVerdict::Differs(
                format!(
                    "at {} the leader has digest {expected:#x} and this member {actual:#x}",
                    txn.header.zxid
                )
                .into(),
            ),
            _ => ResyncVerdict::Proven,
        });
    }
}
