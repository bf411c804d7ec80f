//! Repairs damaged logs with transactions from the other members.
//!
//! A damaged member usually does a resync. That needs one member that has all that this one has acknowledged.
//! If the logs of all voters are damaged, there is none. But A may have lost 1/3, and B
//! 1/2 and 1/4, so each can get what it lacks from the other. The member regains exactly the history that it had, so the election
//! needs no new rule.
//!
//! The repair has two steps. The member first finds out how far it has acknowledged. Then the store names one gap after the
//! other ([`RepairProgress`]), and the member asks all others for it, each on a link of its own. Only members
//! without a leader answer, because their logs do not change. If the ensemble has a leader, a resync repairs
//! the member.

use std::collections::BTreeMap;

use zk_jute::ServerId;
use zk_jute::damage::{LastAcked, LogGap, LogPosition, RepairProgress};

use crate::effect::{Effect, Observation, PersistOp, Port};
use crate::input::{LinkEvent, LinkId};
use crate::mutants::{mutant, mutate};
use crate::recovery::voter_replies::{Candidate, VoterReplies};
use crate::time::Instant;
use crate::zab::log_repair_packets::{RepairRequest, RepairResponse};
use crate::zab::member::{Ctx, MemberState};

/// The longest pause between two rounds of questions, and between two attempts of the store.
const PAUSE_TICKS_MAX: u64 = 16;

/// A pause that doubles.
#[derive(Clone, Copy, Debug)]
struct RepairBackoff {
    until: Instant,
    ticks: u64,
}

impl RepairBackoff {
    fn first(ctx: &Ctx<'_>) -> Self {
        Self { until: ctx.now.mono.plus_ms(ctx.member.ticks_ms(1)), ticks: 1 }
    }

    fn next(self, ctx: &Ctx<'_>) -> Self {
        let ticks = (2 * self.ticks).min(PAUSE_TICKS_MAX);
        Self { until: ctx.now.mono.plus_ms(ctx.member.ticks_ms(self.ticks)), ticks }
    }
}

/// What this member knows of the position up to which it may have acknowledged. A write of which no voter has an intact record
/// any more does not count, because a log repair can fetch a write only from the log of a voter.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum AckedBound {
    /// It has acknowledged at least this. The end of its log is lost, so it must learn the positions of all other voters.
    Open(LogPosition),
    /// The position that its own files record is the bound, so the repair can begin.
    Own(LogPosition),
    /// Another voter has a higher position, for which a later epoch alone is enough. This member may have acknowledged writes
    /// that its files do not record, so only a resync can repair it.
    Raised(LogPosition),
}

/// A question that has no answer yet.
#[derive(Debug)]
struct OpenQuestion {
    member: ServerId,
    until: Instant,
}

#[derive(Debug)]
pub(super) struct LogRepair {
    bound: AckedBound,
    /// The transactions that the store needs next. `None` before the store has named a gap, and after it has failed.
    gap: Option<LogGap>,
    /// The open questions by their links, at most one for each member.
    asked: BTreeMap<LinkId, OpenQuestion>,
    /// When the member next asks all others.
    round: RepairBackoff,
    /// When the store may try again. It is set by the first failure of the store, and stays set.
    retry: Option<RepairBackoff>,
    /// Until when this repair takes precedence over a resync: see [`Self::goes_first`].
    first_until: Option<Instant>,
}

impl LogRepair {
    /// The first round waits for a tick, in which a resync can begin.
    pub(super) fn new(ctx: &Ctx<'_>, last_acked: LastAcked) -> Self {
        let bound = match last_acked {
            LastAcked::Exactly(position) => AckedBound::Own(position),
            LastAcked::AtLeast(position) => AckedBound::Open(position),
            LastAcked::Unknown => AckedBound::Open(LogPosition::default()),
        };
        Self {
            bound,
            gap: None,
            asked: BTreeMap::new(),
            round: RepairBackoff::first(ctx),
            retry: None,
            first_until: None,
        }
    }

    pub(super) const fn deadline(&self) -> Instant {
        self.round.until
    }

    /// Returns true while this repair takes precedence over a resync.
    ///
    /// The member asks this before a resync, if a voter that votes for itself has logged its own removal from the voters. If that
    /// removal is committed, that voter cannot lead, and the resync may find no leader. But it may also be the only member that
    /// can lead, so the precedence ends `syncLimit` after the first call. Each new gap grants that time again, unless the store
    /// has failed before.
    ///
    /// The simulator's scenario `damaged_member_repairs_its_log_from_a_voter_that_leaves` shows how resyncs
    /// would leave no voter with the last writes.
    pub(super) fn goes_first(&mut self, member: &MemberState, now: Instant) -> bool {
        let until = *self.first_until.get_or_insert(now.plus_ms(member.ticks_ms(member.config.sync_limit)));
        let goes_first = now < until;
        mutate!(mutant!("leaving_voter_never_covers") => goes_first = true);
        goes_first
    }

    /// A member without a leader has shown itself, so a question may get an answer.
    pub(super) fn hurry(&mut self, ctx: &Ctx<'_>) {
        let first = RepairBackoff::first(ctx);
        self.round = RepairBackoff { until: self.round.until.min(first.until), ..first };
    }

    pub(super) fn tick(&mut self, ctx: &mut Ctx<'_>) {
        self.round = self.round.next(ctx);
        let now = ctx.now.mono;
        self.close(ctx, |asked| asked.until <= now);

        // A round asks only while the disk is idle: if the disk hangs, the offers of round after round would pile up.
        // With `Raised`, no answer can help any more.
        if ctx.member.io.is_drained() && !matches!(self.bound, AckedBound::Raised(_)) {
            self.ask(ctx, |_| true);
        }
    }

    /// Opens a link to each `wanted` member that has no open question.
    fn ask(&mut self, ctx: &mut Ctx<'_>, wanted: impl Fn(ServerId) -> bool) {
        let until = ctx.now.mono.plus_ms(ctx.member.ticks_ms(ctx.member.config.init_limit));
        // The member asks the voters, also those of a proposed configuration, and the observers of the committed one.
        let mut members = ctx.member.quorum().voters();
        members.extend(ctx.member.members().committed.members.keys());
        members.remove(&ctx.member.my_id());

        for member in members.into_iter().filter(|member| wanted(*member)) {
            if !self.asked.values().any(|asked| asked.member == member) {
                let link = ctx.member.next_link();
                self.asked.insert(link, OpenQuestion { member, until });
                ctx.out.emit(Effect::Connect { link, to: member, port: Port::Quorum });
            }
        }
    }

    pub(super) fn close_all(&mut self, ctx: &mut Ctx<'_>) {
        self.close(ctx, |_| true);
    }

    fn close(&mut self, ctx: &mut Ctx<'_>, is_over: impl Fn(&OpenQuestion) -> bool) {
        for (link, _) in self.asked.extract_if(.., |_, asked| is_over(asked)) {
            ctx.out.emit(Effect::Close { link, reason: "no answer is needed any more".into() });
        }
    }

    pub(super) fn has_link(&self, link: LinkId) -> bool {
        self.asked.contains_key(&link)
    }

    /// Each link carries one question and one answer.
    pub(super) fn link(
        &mut self,
        ctx: &mut Ctx<'_>,
        replies: &mut VoterReplies,
        link: LinkId,
        event: &LinkEvent,
    ) {
        let response = match event {
            LinkEvent::Connected => {
                return ctx.out.emit(Effect::Send { link, packet: RepairRequest(self.gap).packet() });
            }
            // A part of a long answer has arrived.
            LinkEvent::Progress => return,
            LinkEvent::Packet(packet) => RepairResponse::read(packet),
            _ => None,
        };

        let Some(OpenQuestion { member, .. }) = self.asked.remove(&link) else { return };
        if !matches!(event, LinkEvent::Closed { .. }) {
            ctx.out.emit(Effect::Close { link, reason: "answered".into() });
        }

        // The last vote of that member, if a poll before a resync has brought one. It stands in for a missing answer.
        let candidate = replies.take_candidate_for_repair(member);
        if let Some(response) = response.or_else(|| self.response_from_vote(ctx, replies, member, candidate?))
        {
            self.answered(ctx, replies, member, response);
        }
    }

    /// Derives an answer from the vote of a Java server, which closes the link without one. A link that
    /// fails is treated alike. A voter has acknowledged no commit beyond the position of its candidate.
    fn response_from_vote(
        &self,
        ctx: &Ctx<'_>,
        replies: &VoterReplies,
        voter: ServerId,
        candidate: Candidate,
    ) -> Option<RepairResponse> {
        // A vote has no transactions, so it helps only in the first step.
        let is_first_step = self.gap.is_none();
        mutate!(mutant!("votes_bound_no_position") => is_first_step = false);
        if !is_first_step {
            return None;
        }

        // A vote for another member counts only if that one still has as much. Otherwise this member would require a position of which
        // no copy exists.
        if candidate.id != voter {
            let candidate_has = match self.bound {
                AckedBound::Open(own) | AckedBound::Own(own) if candidate.id == ctx.member.my_id() => own,
                _ => replies.last_acked_of(candidate.id)?,
            };
            if candidate_has < candidate.position {
                return None;
            }
        }

        let last_acked = candidate.position;
        mutate!(mutant!("silent_voter_has_acked_nothing") => last_acked = LogPosition::default());
        Some(RepairResponse { last_acked: Some(last_acked), offer: None })
    }

    fn answered(
        &mut self,
        ctx: &mut Ctx<'_>,
        replies: &mut VoterReplies,
        member: ServerId,
        response: RepairResponse,
    ) {
        if let Some(last_acked) = response.last_acked {
            replies.record_last_acked(member, last_acked);
        }
        self.bound_last_acked(ctx, replies);

        // Without a gap, the store has yet to begin, or to begin again after a failure.
        let Some(gap) = self.gap else {
            // The store records the member's position as exact when it begins. So it may begin only with `Own`.
            let is_due = self.retry.is_none_or(|retry| retry.until <= ctx.now.mono);
            if is_due && ctx.member.io.is_drained() && matches!(self.bound, AckedBound::Own(_)) {
                // Without an offer, the store completes the logs up to their first gap, and names that.
                ctx.member.io.submit(PersistOp::RepairLog(None), ctx.out);
            }
            return;
        };

        // The question may have named an earlier gap, or none. The member then asks again at once, for the present gap.
        let Some(offer) = response.offer.filter(|offer| offer.gap == gap) else {
            return self.ask(ctx, |other| other == member);
        };
        if !offer.txns.is_empty() {
            ctx.member.io.submit(PersistOp::RepairLog(Some(offer)), ctx.out);
        }
    }

    /// Replaces [`AckedBound::Open`] when all other voters have said their positions, because no voter has an intact record
    /// beyond the highest of them.
    ///
    /// B has acknowledged at least 1/2, and C has 1/3. B may have helped to commit 1/3. If it repaired its log up to 1/2 and voted with
    /// that, a leader could be elected without 1/3.
    fn bound_last_acked(&mut self, ctx: &Ctx<'_>, replies: &VoterReplies) {
        let AckedBound::Open(own) = self.bound else { return };

        // This is `None` while one voter has not said its position.
        let highest = replies.highest_last_acked(ctx.member.my_id(), own, ctx.member.quorum());
        mutate!(mutant!("repairs_below_its_last_acked") => highest = Some(own));
        let Some(highest) = highest else { return };
        if highest == own {
            self.bound = AckedBound::Own(own);
            return;
        }

        // The member keeps its own epoch, because it has acknowledged nothing in a later one.
        let (own_epoch, own_zxid) = own;
        let (_, highest_zxid) = highest;
        let raised = (own_epoch, own_zxid.max(highest_zxid));
        mutate!(mutant!("last_acked_not_raised") => raised = own);
        self.bound = AckedBound::Raised(raised);
    }

    /// The position that this member will require of each candidate after a resync, as it has learned that from the others.
    /// `None` while the bound is open.
    ///
    /// [`AckedBound::Own`] counts only once the store has named a gap or has failed. Until then the logs may turn out to be
    /// complete, and the member may go on with its own files.
    pub(super) const fn learned_last_acked(&self) -> Option<LogPosition> {
        match self.bound {
            AckedBound::Raised(position) => Some(position),
            AckedBound::Own(position) if self.gap.is_some() || self.retry.is_some() => Some(position),
            AckedBound::Open(_) | AckedBound::Own(_) => None,
        }
    }

    /// Takes the result of the store. Returns true if the logs are complete.
    pub(super) fn stored(&mut self, ctx: &mut Ctx<'_>, result: RepairProgress) -> bool {
        match result {
            RepairProgress::Lacks(gap) if self.gap == Some(gap) => {}
            RepairProgress::Lacks(gap) => {
                // A new gap is progress, except after a failure: the store then finds the same gaps again.
                if self.retry.is_none() {
                    self.first_until = None;
                }

                // Each offer moves only the start of a gap, so the member writes one line for each end.
                if self.gap.replace(gap).is_none_or(|earlier| earlier.until != gap.until) {
                    let LogGap { after, until } = gap;
                    let text =
                        format!("asks the other members for the transactions after {after} up to {until}");
                    ctx.observe(Observation::LogLine(text.into()));
                }
                self.ask(ctx, |_| true);
            }
            RepairProgress::Failed(why) => {
                // The member reports the first failure, and each one that ends a gap's repair. A mere repetition gets no line.
                if self.gap.take().is_some() || self.retry.is_none() {
                    ctx.observe(Observation::LogLine(format!("cannot repair its logs: {why}").into()));
                }
                self.retry = Some(self.retry.unwrap_or_else(|| RepairBackoff::first(ctx)).next(ctx));
            }
            RepairProgress::Done => return true,
        }
        false
    }
}
