//! A leader's side of the comparison of trees (invariant 13). "Divergence" in `ARCHITECTURE.md` has the argument.
//!
//! NEWLEADER names the leader's tree, and its ACK that of the learner. UPTODATE says that the leader's tree counts.

use std::cmp::Ordering;

use zk_jute::{ServerId, Zxid};

use super::{Leader, Phase};
use crate::config::QuorumVerifier;
use crate::input::LinkId;
use crate::mutants::mutant;
use crate::role::EndCause;
use crate::time::Instant;
use crate::zab::additions::TreeReport;
use crate::zab::base::{Ctx, Doubt, RoleEnd};
use crate::zab::learner_handler::{HandlerState, LearnerHandler};

/// How long a new leader waits for further witnesses if the trees differ, at most half of `initLimit`.
const PATIENCE_TICKS: u64 = 2;

/// The comparison before a leader is established.
#[derive(Debug)]
pub(super) struct Comparison {
    /// The leader's tree at the end of its log.
    own: Option<TreeReport>,
    /// The first transaction that contradicts that tree. A learner that lacks it would only repeat the leader's log.
    contradicted_at: Option<Zxid>,
    /// Set while the leader waits for further witnesses.
    pub(super) wakes_at: Option<Instant>,
    patient_until: Instant,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Verdict {
    Lead,
    Wait,
    GiveWay,
}

/// The voters that have acknowledged NEWLEADER, each with its tree if it is a witness.
struct Witnesses<'a> {
    leader: (ServerId, TreeReport),
    learners: Vec<(ServerId, Option<TreeReport>)>,
    quorum: &'a QuorumVerifier,
}

impl Witnesses<'_> {
    fn reports(&self) -> impl Iterator<Item = (ServerId, TreeReport)> {
        self.learners.iter().filter_map(|(sid, report)| Some((*sid, (*report)?))).chain([self.leader])
    }

    fn like(&self, tree: TreeReport) -> impl Iterator<Item = (ServerId, TreeReport)> {
        self.reports().filter(move |(_, other)| other.fingerprint == tree.fingerprint)
    }

    fn is_quorum(&self, tree: TreeReport) -> bool {
        self.quorum.is_quorum(self.like(tree).map(|(sid, _)| sid))
    }

    /// The digest in a log is that of an earlier leader, so it is one more witness.
    fn weight(&self, tree: TreeReport) -> usize {
        self.like(tree).count() + usize::from(self.like(tree).any(|(_, report)| report.fits_log))
    }

    /// `has_waited`: no further witness is to be expected soon.
    fn verdict(&self, has_waited: bool) -> Verdict {
        let (_, own) = self.leader;
        let rivals =
            || self.reports().map(|(_, tree)| tree).filter(|tree| tree.fingerprint != own.fingerprint);
        if self.is_quorum(own) {
            return Verdict::Lead;
        }
        if rivals().any(|rival| self.is_quorum(rival)) {
            return Verdict::GiveWay;
        }
        if own.trusted {
            return Verdict::Lead;
        }
        if rivals().any(|rival| rival.trusted) {
            return Verdict::GiveWay;
        }
        if !own.fits_log {
            return if has_waited { Verdict::GiveWay } else { Verdict::Wait };
        }
        let Some(strongest) = rivals().map(|rival| self.weight(rival)).max() else { return Verdict::Lead };
        let is_complete = self.learners.len() + 1 >= self.quorum.voters().len();
        match self.weight(own).cmp(&strongest) {
            _ if mutant!("first_witness_decides") => Verdict::Lead,
            _ if !is_complete && !has_waited => Verdict::Wait,
            Ordering::Greater => Verdict::Lead,
            Ordering::Equal if is_complete => Verdict::Lead,
            Ordering::Equal => Verdict::Wait,
            Ordering::Less => Verdict::GiveWay,
        }
    }
}

impl Comparison {
    pub(super) fn of(ctx: &Ctx<'_>) -> Self {
        let end = ctx.base.journal.appended();
        let tree = ctx.base.tree_at(end);
        let own = tree.as_ref().and_then(|tree| ctx.base.report_of(tree, end));
        let contradicted_at =
            own.filter(|own| !own.trusted).and(tree).and_then(|tree| Some(tree.contradiction()?.zxid));
        Self { own, contradicted_at, wakes_at: None, patient_until: ctx.now.mono }
    }

    /// The leader has entered its epoch, and begins to synchronize.
    pub(super) fn begin(&mut self, ctx: &Ctx<'_>) {
        let patience_ms =
            ctx.base.ticks_ms(PATIENCE_TICKS).min(ctx.base.ticks_ms(ctx.base.config.init_limit) / 2);
        self.patient_until = ctx.now.mono.plus_ms(patience_ms);
    }
}

impl Leader {
    /// The tree that NEWLEADER names, for a history that ends at `end`.
    pub(super) fn report(&self, ctx: &Ctx<'_>, end: Zxid) -> Option<TreeReport> {
        if self.phase == Phase::Broadcast { ctx.base.report_at(end) } else { self.comparison.own }
    }

    /// Set while this leader's tree contradicts its log and no quorum has confirmed it: the first such transaction. The leader
    /// sends no snapshot meanwhile, and no transaction up to that one.
    pub(super) fn doubted_since(&self) -> Option<Zxid> {
        let is_open = self.phase != Phase::Broadcast && !mutant!("doubted_history_sent");
        if is_open { self.comparison.contradicted_at } else { None }
    }

    /// True if the tree of this leader counts, false if it has to wait. Ends the role if another member should lead.
    pub(super) fn is_confirmed(&mut self, ctx: &mut Ctx<'_>) -> Result<bool, RoleEnd> {
        let Some(own) = self.comparison.own.filter(|_| !mutant!("wrong_tree_leads")) else { return Ok(true) };
        let (quorum, now) = (ctx.base.quorum(), ctx.now.mono);
        let voters = || self.handlers.values().filter(|handler| quorum.is_voter(handler.sid));
        let learners =
            voters().filter(|handler| handler.is_synced()).map(|handler| (handler.sid, handler.own_tree));
        let witnesses = Witnesses { leader: (ctx.base.my_id(), own), learners: learners.collect(), quorum };
        // A leader in doubt synchronizes only witnesses.
        let is_coming =
            |handler: &LearnerHandler| matches!(handler.state, HandlerState::Reading | HandlerState::Syncing);
        let has_waited = self.comparison.patient_until <= now && (own.fits_log || !voters().any(is_coming));
        let verdict = witnesses.verdict(has_waited);
        let next_look = self.comparison.patient_until.max(now.plus_ms(ctx.base.config.timing.heartbeat_ms));
        self.comparison.wakes_at = (verdict == Verdict::Wait && !has_waited).then_some(next_look);
        if verdict != Verdict::Lead && own.fits_log {
            ctx.begin_doubt(Doubt::Disputed(own.zxid));
        }
        match verdict {
            Verdict::GiveWay => {
                Err(RoleEnd::of(EndCause::WrongData, "the other voters do not confirm our tree"))
            }
            _ => Ok(verdict == Verdict::Lead),
        }
    }

    /// Tells each late learner with another tree that this leader's counts, once a quorum has come as far without a mismatch.
    /// If this leader is the wrong one, its followers leave instead.
    pub(super) fn answer_dissenters(&mut self, ctx: &mut Ctx<'_>) {
        let is_outvoted = |dissenter: &&LearnerHandler| {
            let zxid = dissenter.own_tree.map(|tree| tree.zxid);
            // A Java follower only logs its mismatches, so its log has to do.
            let backs = |handler: &LearnerHandler| Some(handler.fits_until.unwrap_or(handler.acked)) >= zxid;
            dissenter.state == HandlerState::Dissenting
                && (ctx.base.quorum().is_quorum(self.followers_with(ctx, backs))
                    || mutant!("first_witness_decides"))
        };
        let outvoted: Vec<LinkId> =
            self.handlers.values().filter(is_outvoted).map(|handler| handler.link).collect();
        for link in outvoted {
            self.admit(ctx, link);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Membership;
    use crate::tree::Fingerprint;

    /// One letter for each voter, the leader first. Equal letters are equal trees, and a capital one fits its log. `t` is
    /// trusted, `?` is no witness, and `-` is absent.
    fn verdicts(voters: &str) -> [Verdict; 2] {
        let lines: String = (1..=voters.len()).map(|id| format!("server.{id}=h{id}:1:2\n")).collect();
        let quorum = QuorumVerifier::new(&Membership::parse(&lines).expect("voters"));
        let report = |letter: u8| TreeReport {
            zxid: Zxid(1),
            fingerprint: Fingerprint { digest: letter.to_ascii_lowercase().into(), rest: 0 },
            fits_log: letter.is_ascii_uppercase(),
            trusted: letter == b't',
        };
        let present = (1..).map(ServerId).zip(voters.bytes()).filter(|(_, letter)| *letter != b'-');
        let learners = present.skip(1).map(|(sid, letter)| (sid, (letter != b'?').then(|| report(letter))));
        let leader = (ServerId(1), report(voters.as_bytes()[0]));
        let witnesses = Witnesses { leader, learners: learners.collect(), quorum: &quorum };
        [false, true].map(|has_waited| witnesses.verdict(has_waited))
    }

    #[test]
    fn each_rule_at_once_and_after_the_wait() {
        use Verdict::{GiveWay, Lead, Wait};
        for (voters, expected) in [
            ("AA-", [Lead, Lead]),
            ("A?-", [Lead, Lead]),
            ("a", [Lead, Lead]),
            ("aa-", [Lead, Lead]),
            ("ABB", [GiveWay, GiveWay]),
            ("Abb", [GiveWay, GiveWay]),
            ("aB-", [Wait, GiveWay]),
            ("a?-", [Wait, GiveWay]),
            ("a--", [Wait, GiveWay]),
            ("abc", [Wait, GiveWay]),
            ("Ab-", [Wait, Lead]),
            ("Abc", [Lead, Lead]),
            ("AB-", [Wait, Wait]),
            ("tB-", [Lead, Lead]),
            ("At-", [GiveWay, GiveWay]),
            ("tBB", [GiveWay, GiveWay]),
            ("AB?", [Lead, Lead]),
            ("AAB--", [Wait, Lead]),
            ("ABB--", [Wait, GiveWay]),
            ("AB??-", [Wait, Wait]),
        ] {
            assert_eq!(verdicts(voters), expected, "{voters}");
        }
    }
}
