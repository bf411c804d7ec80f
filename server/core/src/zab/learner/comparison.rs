//! A learner's side of the comparison of trees (invariant 13). `recovery/tree_comparison.rs` has the leader's rules.
//!
//! A tree can be wrong although each checksum fits. Two things can show that: the digest that a leader logs
//! with each transaction, and the [fingerprints](zk_jute::epochs::Fingerprint) that members send each other.
//! Only an independent replica counts as evidence for a tree.
//!
//! After DIFF or TRUNC, the learner applies each transaction to a clone of its tree, the *trial tree*, before it logs it. So it
//! notices a transaction that would make a right tree wrong, and it knows its own fingerprint at NEWLEADER. It sends that
//! fingerprint in its ACK, and UPTODATE is the verdict. Later, the leader's PINGs bring further fingerprints.
//!
//! The trial ends early, once a digest has fit, if the leader compares no trees or the clone takes too much memory. There is no
//! trial after SNAP, if the learner cannot build its tree at the end of its log, or if the two compare no trees and the leader
//! says that its digests are suspect or wrong. In all these cases the learner reports no fingerprint.
//!
//! A member is suspected of divergence once it has found an
//! [objection](crate::recovery::data_state::DataState::objection_to), or has seen another fingerprint than
//! its own at the same zxid. It then serves no client and writes no snapshot, and a role that was serving
//! ends. It still votes and synchronizes, because that is how trees get compared. It may even lead, but with
//! an objection it lets the others stand for election first. The suspicion ends when a comparison lets the
//! member serve, or when the member gives up that tree.
//!
//! A member that is marked as diverged takes part in nothing until a resync. After the snapshot of that
//! resync, the member serves no client until its tree has fit the digest of a later transaction, or the
//! leader turns out to send no comparable digest. `is_proving_resync()` is true for that time. A mismatch
//! then makes the resync fail, so the checks of `require_fit` and `pinged`, which would begin a suspicion
//! instead, are off.

use zk_jute::Zxid;
use zk_jute::quorum::QuorumPacket;
use zk_jute::txn::LoggedTxn;

use crate::admin_actions::Marker;
use crate::config::OnUnusable;
use crate::effect::{Observation, PersistOp};
use crate::mutants::{mutant, mutate};
use crate::recovery::data_state::Refutation;
use crate::recovery::divergence::SuspectedDivergence;
use crate::recovery::tree_comparison::TreeReport;
use crate::role::EndCause;
use crate::tree::DataTree;
use crate::watch::WatchManager;
use crate::zab::additions::{COMPARES, CONTRADICTS_LOG, DIVERGED, OUTVOTED, PROVEN};
use crate::zab::member::{Ctx, RoleEnd, RoleResult};
use crate::zab::own_history::all_of;

/// The comparison with one leader.
#[derive(Debug, Default)]
pub(super) struct LearnerComparison {
    /// Both sides compare trees. False if the leader is a Java server, or if either side has
    /// `digest.enabled=false`. An observer master is a leader here.
    leader_compares: bool,
    /// This member's tree contradicts its own files, and it gets the snapshot of a leader whose digests all fit.
    /// That is enough to count its tree as wrong when the snapshot replaces it, although it compares no fingerprint.
    is_disproved: bool,
    trial: Option<TrialTree>,
    outcome: ComparisonOutcome,
}

/// The clone of the tree on which the learner tries the leader's transactions.
#[derive(Debug)]
struct TrialTree {
    tree: Box<DataTree>,
    /// [`DataTree::outdated_bytes`] at the start. The growth since then is the memory that the trial costs.
    outdated_at_start: usize,
    digests: LeadersDigests,
    /// A transaction with a digest has passed `check`: the digest fit, or its mismatch did not count. The leader is then taken
    /// to continue the history of this member.
    is_continued: bool,
}

/// What the leader says of the digests in its log, by flags in DIFF, TRUNC or SNAP. This is about the leader's data, and puts
/// the learner under no suspicion.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum LeadersDigests {
    Fit,
    /// The leader is under suspicion with an objection to its own tree, and no person has trusted it. Either its tree or its
    /// log may be wrong.
    Suspect,
    /// Some did not fit its tree, but it is not `Suspect`, for example because a person has trusted it. So its tree counts, and
    /// a learner ignores mismatches.
    Wrong,
}

/// The result at NEWLEADER.
#[derive(Clone, Copy, Debug, Default)]
enum ComparisonOutcome {
    /// This member is no independent replica: it gets a snapshot, or one side has no fingerprint.
    #[default]
    Abstains,
    Agrees(TreeReport),
    Differs {
        own: TreeReport,
        leaders: TreeReport,
    },
}

impl LearnerComparison {
    /// Begins a comparison at `first`, which is DIFF, TRUNC or SNAP. `continues_log` says that the log of this member is a
    /// prefix of the leader's, so it is false for SNAP.
    pub(super) fn begin(ctx: &mut Ctx<'_>, first: &QuorumPacket, continues_log: bool) -> Self {
        let leader_compares = COMPARES.is_set(first) && ctx.member.compares_trees();
        let digests = if CONTRADICTS_LOG.is_set(first) {
            LeadersDigests::Suspect
        } else if DIVERGED.is_set(first) {
            LeadersDigests::Wrong
        } else {
            LeadersDigests::Fit
        };

        // A trial needs something to compare with: the leader's fingerprint, or digests that can be trusted.
        let needs_trial = continues_log && (leader_compares || digests == LeadersDigests::Fit);
        let tree = if needs_trial { ctx.member.tree_at(ctx.member.journal.appended()) } else { None };
        let trial = tree.map(|tree| TrialTree {
            outdated_at_start: tree.outdated_bytes(),
            tree: Box::new(tree),
            digests,
            is_continued: false,
        });

        let is_disproved = !continues_log
            && leader_compares
            && digests == LeadersDigests::Fit
            && ctx.member.data_state.contradicts_log();
        if is_disproved {
            ctx.observe(Observation::Diverged(
                "its tree does not fit its files, and the leader's does".to_owned(),
            ));
        }

        Self { leader_compares, is_disproved, trial, outcome: ComparisonOutcome::Abstains }
    }

    pub(super) const fn is_disproved(&self) -> bool {
        self.is_disproved
    }

    pub(super) const fn leader_compares(&self) -> bool {
        self.leader_compares
    }

    /// Tries `txn` before it is logged. Ends the role if its digest does not fit and that mismatch counts, or if the trial grows
    /// too large under a `Suspect` leader.
    pub(super) fn check(&mut self, ctx: &mut Ctx<'_>, txn: &LoggedTxn) -> RoleResult {
        let Some(trial) = &mut self.trial else { return Ok(()) };

        // A mismatch proves nothing if the leader's digests or this member's tree are known to be wrong.
        let mismatch_counts = trial.digests != LeadersDigests::Wrong
            && ctx.member.data_state.objection_to(&trial.tree).is_none();
        let has_mismatch = trial.tree.apply(txn, &mut WatchManager::default()).digest_mismatch.is_some();
        let is_wrong = has_mismatch && mismatch_counts;
        let trial_bytes = trial.tree.outdated_bytes().wrapping_sub(trial.outdated_at_start);
        let is_large = trial_bytes > ctx.member.memory.lag_max();

        // A `Suspect` leader may send a wrong transaction, so a mismatch is no reason to ask for its snapshot. The learner ends
        // the role before it logs that transaction, and also if the trial has grown too large to go on. The next attempt
        // continues after what it has logged. Example: B's log is wrong at 1/4, and C's at 1/6. A takes 1/4 and 1/5 from C, and
        // later 1/6 from B.
        //
        // This protection has two limits. Without a trial, nothing is checked here. And while the learner has an objection to
        // its own tree, a mismatch does not count, so the transaction is logged.
        let leader_is_suspect = trial.digests == LeadersDigests::Suspect;
        if leader_is_suspect && (is_wrong || (is_large && trial.is_continued)) {
            let why = format!(
                "the leader's data is in doubt, and this member cannot confirm its transaction {}",
                txn.zxid()
            );
            return Err(RoleEnd::because(why));
        }

        if is_wrong {
            // If the very first digest does not fit, the leader does not continue this member's history.
            let refuted = if trial.is_continued { None } else { Some(Refutation::Log) };
            let why = format!("the digest of {} does not fit the data of this member", txn.zxid());
            return Err(ask_for_snapshot(ctx, refuted, &why));
        }

        // Once a digest has fit, the trial goes on only for the fingerprint at NEWLEADER, and only while its memory is small.
        trial.is_continued |= txn.digest.is_some();
        let wants_fingerprint = self.leader_compares && !is_large;
        if trial.is_continued && !leader_is_suspect && !wants_fingerprint {
            self.trial = None;
        }
        Ok(())
    }

    /// Compares the trial tree with the fingerprint in NEWLEADER, if both are at the end of this member's log.
    pub(super) fn new_leader(&mut self, ctx: &mut Ctx<'_>, packet: &QuorumPacket) {
        let end = ctx.member.journal.appended();
        let Some(leaders) = TreeReport::read(packet) else { return };
        if leaders.zxid != end || !self.leader_compares {
            return;
        }
        let Some(TrialTree { tree, .. }) = self.trial.take() else { return };
        let Some(own) = ctx.member.report_of(&tree, end) else { return };

        if own.fingerprint == leaders.fingerprint {
            self.outcome = ComparisonOutcome::Agrees(own);
            return;
        }

        self.outcome = ComparisonOutcome::Differs { own, leaders };
        let objection = ctx.member.data_state.objection_to(&tree);
        ctx.begin_suspicion(objection.unwrap_or(SuspectedDivergence::Disputed(end)));
    }

    /// Records that this member is about to install the snapshot of an unproven leader, and so is no independent replica.
    /// Example: A copies C's wrong ACL. The two must not outvote B.
    ///
    /// Under a leader that does not compare trees, the member records nothing, because no PING would clear the marker.
    pub(super) fn takes_copy(&self, ctx: &mut Ctx<'_>, new_leader: &QuorumPacket) {
        if self.leader_compares && !PROVEN.is_set(new_leader) {
            let is_copy = true;
            ctx.record_copy(is_copy);
        }
    }

    /// True from NEWLEADER on if the leader has another tree.
    pub(super) fn differs(&self) -> bool {
        let differs = matches!(self.outcome, ComparisonOutcome::Differs { .. });
        mutate!(mutant!("outvoted_member_serves") => differs = false);
        differs
    }

    /// Returns what the ACK of NEWLEADER says about this member's tree.
    pub(super) const fn report(&self) -> Option<TreeReport> {
        match self.outcome {
            ComparisonOutcome::Abstains => None,
            ComparisonOutcome::Agrees(own) | ComparisonOutcome::Differs { own, .. } => Some(own),
        }
    }

    /// Handles UPTODATE, which says that the leader's tree counts. A member with another tree ends its role, and the first row
    /// that applies says how it gets the leader's tree:
    ///
    /// | | case | this member | its old snapshots and logs |
    /// |---|---|---|---|
    /// | 1 | it has no objection, and the digests differ | asks for a snapshot | are copied before it installs that |
    /// | 2 | it is outvoted | is marked as diverged | move into the quarantine when the resync begins |
    /// | 3 | `data.unusable=wait`, and no person has trusted the leader | is marked as diverged | are copied now |
    /// | 4 | any other | asks for a snapshot | are copied before it installs that |
    ///
    /// In row 1, the member's tree is what its own log says, and yet it has other znodes than the leader's at the same zxid. So
    /// the two logs may have different writes under the same zxids. Example: a standalone server ran on A's files and wrote
    /// 1/5, while the ensemble committed another 1/5. Only A has that write, so no majority makes A's files worthless.
    ///
    /// In the other rows nothing points to such writes. Either the member's own files contradict its tree, or the digests are
    /// equal, and the trees differ only in what the second sum covers, such as an ACL.
    ///
    /// *Outvoted* means that a quorum of independent replicas or all voters have the leader's tree, or that the leader is an
    /// observer master. In rows 3 and 4 the leader's tree counts on weaker grounds, for example because a person has trusted
    /// it, or because it has more evidence than any other tree. `data.unusable=wait` says that a member does not replace its
    /// data unasked.
    ///
    /// The simulator's scenario `wrong_member_of_a_pair_waits_for_its_resync` shows row 3.
    pub(super) fn accept_verdict(&self, ctx: &mut Ctx<'_>, up_to_date: &QuorumPacket) -> RoleResult {
        let ComparisonOutcome::Differs { own, leaders } = self.outcome else { return Ok(()) };
        if mutant!("outvoted_member_serves") {
            return Ok(());
        }

        let why = format!("the leader has another tree at {}", own.zxid);
        let has_own_history = own.fits_log && own.fingerprint.digest != leaders.fingerprint.digest;
        let is_outvoted = OUTVOTED.is_set(up_to_date);
        let waits_for_resync = ctx.member.config.on_unusable == OnUnusable::Wait && !leaders.trusted;
        mutate!(mutant!("loser_does_not_wait") => waits_for_resync = false);

        if has_own_history || (!is_outvoted && !waits_for_resync) {
            ctx.observe(Observation::Diverged(why.clone()));
            return Err(ask_for_snapshot(ctx, Some(Refutation::Fingerprint), &why));
        }

        if !is_outvoted {
            // The quarantine of the coming resync is not enough, because a later resync deletes it.
            let keep = all_of(own.zxid, own.fingerprint.digest, None);
            ctx.member.io.submit(PersistOp::Keep(keep), ctx.out);
        }
        ctx.member.io.submit(PersistOp::Marker(Marker::Diverged), ctx.out);
        Err(RoleEnd::of(EndCause::WrongData, why))
    }

    /// Clears a suspected divergence, because the member is about to apply the leader's history and to serve.
    pub(super) fn end(&self, ctx: &mut Ctx<'_>) {
        let compared = self.report().map_or(Zxid::ZERO, |own| own.zxid);
        // With a zxid, a digest after it that does not fit begins a new suspicion. Without one, the member only reports that.
        ctx.member.data_state.clear_suspicion(self.leader_compares.then_some(compared));
    }

    /// Checks the tree against the log after the history is applied, if the member could not compare it at NEWLEADER. A
    /// contradiction begins a suspicion, so that the member compares its tree in its next role.
    pub(super) fn require_fit(&self, ctx: &mut Ctx<'_>) {
        if !self.leader_compares || self.report().is_some() || ctx.member.is_proving_resync() {
            return;
        }

        let contradiction = ctx.member.shared.tree.read().contradiction();
        if let Some(first) = contradiction {
            ctx.begin_suspicion(SuspectedDivergence::ContradictsLog(first));
        }
    }

    /// Compares with the fingerprint in a PING, if this member has applied exactly as much. Unless they differ, the PING of a
    /// proven leader makes a copy of its tree an independent replica.
    ///
    /// `confirmed_report()` has the fingerprint of the applied tree. It is `None` unless the member has completed a
    /// synchronization with a leader that compares trees, which `end` records.
    pub(super) fn pinged(&self, ctx: &mut Ctx<'_>, ping: &QuorumPacket) {
        let applied = ctx.member.journal.applied();
        if let Some(leaders) = TreeReport::read(ping)
            && leaders.zxid == applied
            && !ctx.member.is_proving_resync()
            && ctx.member.confirmed_report().is_some_and(|own| own.fingerprint != leaders.fingerprint)
        {
            ctx.begin_suspicion(SuspectedDivergence::Disputed(applied));
        } else if PROVEN.is_set(ping) {
            let is_copy = false;
            ctx.record_copy(is_copy);
        }
    }

    /// Returns, for a PING of this member, up to which zxid its tree has fit the leader's digests. With that, the leader finds
    /// out whether a quorum confirms its tree against a learner that differs. A member that is under suspicion, or has yet to
    /// prove its resync, confirms nothing and says zero.
    pub(super) fn fits_until(&self, ctx: &Ctx<'_>) -> Option<Zxid> {
        if !self.leader_compares {
            return None;
        }
        let fits = ctx.member.data_state.suspected_divergence().is_none() && !ctx.member.is_proving_resync();
        Some(if fits { ctx.member.journal.applied() } else { Zxid::ZERO })
    }
}

/// Ends the role, so that the next synchronization brings a snapshot to compare with. `refuted` is the proof that this leader
/// has another history, if there is one. It decides what the member saves before that snapshot replaces its data, if it has
/// any:
///
/// - `None`: only what the comparison with the snapshot shows the leader to lack.
/// - `Refutation::Log`, proven by a TRUNC or by the digest of a transaction: also a copy of all its files, unless the leader's
///   history turns out to end with the same zxid and digest as its own.
/// - `Refutation::Fingerprint`: a copy of all its files in any case, because equal digests do not rule out that difference.
///
/// With either proof, the member also lets the others stand for election first, unless a person has trusted it.
pub(super) fn ask_for_snapshot(ctx: &mut Ctx<'_>, refuted: Option<Refutation>, why: &str) -> RoleEnd {
    ctx.member.data_state.require_snapshot(refuted);
    RoleEnd::because(format!(
        "{why}: the leader may have another history, so this member asks for its snapshot"
    ))
}
