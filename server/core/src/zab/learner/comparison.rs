//! A learner's side of the comparison of trees (invariant 13). `leader/comparison.rs` has the rules.
//!
//! The learner applies what its leader sends to a copy of its tree, before it logs it. So it knows its own fingerprint at
//! NEWLEADER, and it never logs a transaction that would make a right tree wrong.

use zk_jute::Zxid;
use zk_jute::quorum::QuorumPacket;
use zk_jute::txn::LoggedTxn;

use super::sync::ask_for_image;
use crate::acts::Mark;
use crate::effect::PersistOp;
use crate::mutants::mutant;
use crate::role::EndCause;
use crate::tree::DataTree;
use crate::watch::WatchManager;
use crate::zab::additions::{COMPARES, DIVERGED, TreeReport};
use crate::zab::base::{Ctx, Doubt, Refutation, RoleEnd, RoleResult};

#[derive(Debug, Default)]
pub(super) struct Comparison {
    /// False for a Java server and an earlier release. An observer master is a leader here.
    leader_compares: bool,
    trial: Option<Trial>,
    outcome: Outcome,
}

/// The copy of the tree.
#[derive(Debug)]
struct Trial {
    tree: Box<DataTree>,
    /// [`DataTree::outdated_bytes`] at the start.
    outdated: usize,
    /// False if the leader has said that the digests in its log do not fit its own tree.
    checks_digests: bool,
    /// A digest of the leader has fit, so it continues the history of this member.
    is_continued: bool,
}

/// The result at NEWLEADER.
#[derive(Clone, Copy, Debug, Default)]
enum Outcome {
    /// This member is no witness: it gets a snapshot, or one side has no fingerprint.
    #[default]
    Abstains,
    Agrees(TreeReport),
    Differs(TreeReport),
}

impl Comparison {
    /// `first` is DIFF, TRUNC or SNAP. With `continues`, the log of this member is a beginning of the leader's now.
    pub(super) fn begin(ctx: &Ctx<'_>, first: &QuorumPacket, continues: bool) -> Self {
        let leader_compares = COMPARES.is_set(first) && ctx.base.compares_trees();
        let checks_digests = !DIVERGED.is_set(first);
        let needs_trial = continues && (leader_compares || checks_digests);
        let tree = if needs_trial { ctx.base.tree_at(ctx.base.journal.appended()) } else { None };
        let trial = tree.map(|tree| Trial {
            outdated: tree.outdated_bytes(),
            tree: Box::new(tree),
            checks_digests,
            is_continued: false,
        });
        Self { leader_compares, trial, outcome: Outcome::Abstains }
    }

    /// A leader of release 0.2.0 may find its own mismatch only after the synchronization.
    pub(super) fn heard(&mut self, packet: &QuorumPacket) {
        if !self.leader_compares && DIVERGED.is_set(packet) {
            self.trial = None;
        }
    }

    /// Ends the role if `txn` must not be logged, because its digest does not fit a tree that fits its own log.
    pub(super) fn check(&mut self, ctx: &mut Ctx<'_>, txn: &LoggedTxn) -> RoleResult {
        let Some(trial) = &mut self.trial else { return Ok(()) };
        let checks = trial.checks_digests && trial.tree.contradiction().is_none();
        if trial.tree.apply(txn, &mut WatchManager::default()).digest_mismatch.is_some() && checks {
            let why = format!("the digest of {} does not fit the data of this member", txn.zxid());
            return Err(ask_for_image(ctx, (!trial.is_continued).then_some(Refutation::Log), &why));
        }
        trial.is_continued |= txn.digest.is_some();
        let is_large = trial.tree.outdated_bytes().wrapping_sub(trial.outdated) > ctx.base.memory.lag_max();
        if trial.is_continued && (is_large || !self.leader_compares) {
            self.trial = None;
        }
        Ok(())
    }

    pub(super) fn new_leader(&mut self, ctx: &mut Ctx<'_>, packet: &QuorumPacket) {
        let end = ctx.base.journal.appended();
        let Some(leaders) = TreeReport::read(packet).filter(|leaders| leaders.zxid == end) else { return };
        let Some(Trial { tree, .. }) = self.trial.take_if(|_| self.leader_compares) else { return };
        let Some(own) = ctx.base.report_of(&tree, end) else { return };
        if own.fingerprint == leaders.fingerprint {
            self.outcome = Outcome::Agrees(own);
        } else {
            self.outcome = Outcome::Differs(own);
            ctx.begin_doubt(tree.contradiction().map_or(Doubt::Disputed(end), Doubt::ContradictsLog));
        }
    }

    /// True from NEWLEADER on if the leader has another tree.
    pub(super) fn differs(&self) -> bool {
        matches!(self.outcome, Outcome::Differs(_)) && !mutant!("outvoted_member_serves")
    }

    /// What the ACK of NEWLEADER says.
    pub(super) const fn report(&self) -> Option<TreeReport> {
        match self.outcome {
            Outcome::Abstains => None,
            Outcome::Agrees(own) | Outcome::Differs(own) => Some(own),
        }
    }

    /// UPTODATE came, so the leader's tree counts. A member with another tree ends its role. If its own log contradicts its
    /// tree, it has diverged. Otherwise it may have writes that the leader lacks, so it keeps a copy of its files.
    pub(super) fn accept_verdict(&self, ctx: &mut Ctx<'_>) -> RoleResult {
        let Outcome::Differs(own) = self.outcome else { return Ok(()) };
        let why = format!("the leader has another tree at {}", own.zxid);
        if own.fits_log {
            return Err(ask_for_image(ctx, Some(Refutation::Fingerprint), &why));
        }
        if mutant!("outvoted_member_serves") {
            return Ok(());
        }
        ctx.base.io.submit(PersistOp::Mark(Mark::Diverged), ctx.out);
        Err(RoleEnd::of(EndCause::WrongData, why))
    }

    /// The member is about to apply the leader's history, and to serve.
    pub(super) fn end(&self, ctx: &mut Ctx<'_>) {
        let compared = self.report().map_or(Zxid::ZERO, |own| own.zxid);
        ctx.base.end_doubt(self.leader_compares.then_some(compared));
    }

    /// The history is applied. A member that could not compare its tree does so in its next role, if it has a reason.
    pub(super) fn require_fit(&self, ctx: &mut Ctx<'_>) {
        if self.leader_compares && self.report().is_none() && !ctx.base.is_proving_resync() {
            let contradiction = ctx.base.shared.tree.read().contradiction();
            contradiction.into_iter().for_each(|first| ctx.begin_doubt(Doubt::ContradictsLog(first)));
        }
    }

    /// Compares with the report in a PING, if this member has applied just as much.
    pub(super) fn pinged(&self, ctx: &mut Ctx<'_>, ping: &QuorumPacket) {
        let applied = ctx.base.journal.applied();
        if let Some(leaders) = TreeReport::read(ping).filter(|leaders| leaders.zxid == applied)
            && !ctx.base.is_proving_resync()
            && ctx.base.confirmed_report().is_some_and(|own| own.fingerprint != leaders.fingerprint)
        {
            ctx.begin_doubt(Doubt::Disputed(applied));
        }
    }

    /// For a PING of this member.
    pub(super) fn fits_until(&self, ctx: &Ctx<'_>) -> Option<Zxid> {
        let fits = ctx.base.doubt().is_none() && !ctx.base.is_proving_resync();
        self.leader_compares.then_some(if fits { ctx.base.journal.applied() } else { Zxid::ZERO })
    }
}
