//! Takes in the packets of learners, by the state of their handler (upstream `LearnerHandler.run`).
//!
//! A learner sends FOLLOWERINFO or OBSERVERINFO, then ACKEPOCH, then the ACK of NEWLEADER. After that it sends ACK, PING,
//! REVALIDATE and REQUEST in any order. A packet that is wrong in its state closes the link of that learner only, so that one
//! faulty member cannot end the leader of a working quorum. A valid packet can end the role, as that of a voter with a newer
//! accepted epoch does (`check_late_learner`).

use zk_jute::quorum::{PacketType, QuorumPacket};
use zk_jute::{Epoch, OpCode, ServerId, SessionId, Zxid};

use super::rounds::DeferredAnswer;
use super::{Leader, LeaderPhase};
use crate::effect::{Effect, Observation};
use crate::input::{LinkEvent, LinkId};
use crate::mutants::{mutant, mutate};
use crate::pipeline::ProposedRequest;
use crate::plausible;
use crate::recovery::tree_comparison::TreeReport;
use crate::session::{decode_ping, decode_revalidate};
use crate::zab::additions::{
    COMPARES, DECIDED, FITS_UNTIL, LONG_DIFF, PARKS, REQUIRES_MORE, TAKES_LEASES, WANTS_TO_LEAD,
};
use crate::zab::handler_links::take_heartbeat;
use crate::zab::learner_handler::{EpochAgreement, HandlerState, LearnerHandler, LongDiff};
use crate::zab::member::{Ctx, RoleEnd, RoleResult};
use crate::zab::packets::{ForwardedRequest, epoch_acknowledgement};

/// Learners at once: members of one ensemble, with room for reconnects that overlap. A further link is closed.
const HANDLERS_MAX: usize = 256;

/// Of each follower, one acknowledgement in so many zxids is reported (upstream's `leader.ackLoggingFrequency` is 1,000).
const ACKS_PER_SAMPLE: u32 = 100;

/// The epoch in the ACKEPOCH of a learner that had accepted the leader's epoch before.
const ACCEPTED_BEFORE: i32 = -1;

/// What can go wrong with a packet.
enum PacketError {
    /// The leader closes the link of the sender for this reason, and goes on.
    Refused(String),
    EndsRole(RoleEnd),
}

impl From<RoleEnd> for PacketError {
    fn from(end: RoleEnd) -> Self {
        Self::EndsRole(end)
    }
}

type PacketResult = Result<(), PacketError>;

const NEWER_LEARNER: &str = "its history is of a newer epoch than ours, so a quorum must have lost its data. If it is a Java server, \
    stop it before it wins an election, and move its version-2 away. See docs/troubleshooting/recover-on-hosts.md";

impl Leader {
    /// Takes in an event on a learner's link.
    pub(crate) fn link(&mut self, ctx: &mut Ctx<'_>, link: LinkId, event: LinkEvent) -> RoleResult {
        // A learner may have a second link, only for PINGs. This takes the events of such a link, and returns the reported
        // sessions.
        if let Some(touched) = take_heartbeat(&mut self.handlers, ctx, self.epoch, link, &event) {
            self.ping_answered(ctx, touched);
            return Ok(());
        }

        match event {
            LinkEvent::Accepted => self.accept(ctx, link),
            LinkEvent::Packet(packet) => self.packet(ctx, link, &packet)?,
            LinkEvent::Commits { .. } => self.drop_learner(ctx, link, "unexpected Commit"),
            LinkEvent::Closed { .. } => {
                self.remove_learner(ctx, link);
                // A leader that a reconfiguration has replaced leaves when its last learner has gone.
                self.leave_after_reconfig(ctx)?;
            }
            LinkEvent::Progress => self.transfer_progressed(ctx, link),
            // The transactions that were read from the logs for this learner. Without them, it gets a snapshot.
            LinkEvent::History(logged) => self.history_read(ctx, link, logged.unwrap_or_default()),
            LinkEvent::AcceptedObserver
            | LinkEvent::Connected
            | LinkEvent::Proposal { .. }
            | LinkEvent::Snapshot(_)
            | LinkEvent::Offer(_) => {
                ctx.out.emit(Effect::Close { link, reason: "not for a leader".into() });
            }
        }
        Ok(())
    }

    fn accept(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        if self.handlers.len() >= HANDLERS_MAX || self.is_resigning() {
            ctx.out.emit(Effect::Close { link, reason: "no more learners".into() });
            return;
        }
        self.handlers.insert(link, LearnerHandler::new(link, ctx.now.mono));
    }

    fn packet(&mut self, ctx: &mut Ctx<'_>, link: LinkId, packet: &QuorumPacket) -> RoleResult {
        let Some(handler) = self.handlers.get_mut(&link) else { return Ok(()) };
        handler.last_heard = ctx.now.mono;
        if packet.kind == PacketType::Ping && handler.is_synced() {
            // The PING says how much data the learner's memory and disk take, and up to which zxid its tree has fit the leader's
            // digests. It also has the learner's clock for its leases, which use `real_now()` because that goes on while this
            // process is paused.
            ctx.member.heard_of_memory(handler.sid, packet);
            ctx.member.heard_of_space(handler.sid, packet);
            handler.secret = ctx.heard_of_secret(packet);
            handler.fits_until = FITS_UNTIL.read(packet);
            handler.answers.heard(packet, ctx.member.clock.real_now());
        }

        let result = match (handler.state, packet.kind) {
            (HandlerState::Connected, PacketType::FollowerInfo | PacketType::ObserverInfo) => {
                self.introduce(ctx, link, packet)
            }
            (HandlerState::Informed, PacketType::AckEpoch) => self.epoch_acknowledged(ctx, link, packet),
            (HandlerState::Syncing, PacketType::Ack) => self.new_leader_acknowledged(ctx, link, packet),
            (HandlerState::Synced | HandlerState::Serving, _) => self.packet_of_synced(ctx, link, packet),
            (state, kind) => Err(PacketError::Refused(format!("{kind:?} while {state:?}"))),
        };

        match result {
            Ok(()) => Ok(()),
            Err(PacketError::Refused(why)) => {
                self.drop_learner(ctx, link, &why);
                Ok(())
            }
            Err(PacketError::EndsRole(end)) => Err(end),
        }
    }

    /// Takes in FOLLOWERINFO or OBSERVERINFO.
    fn introduce(&mut self, ctx: &mut Ctx<'_>, link: LinkId, packet: &QuorumPacket) -> PacketResult {
        let Some(handler) = self.handlers.get_mut(&link) else { return Ok(()) };
        let config_version = ctx.member.members().committed.version;
        let sid = handler.introduced(packet, config_version).map_err(PacketError::Refused)?.server_id;
        // An epoch that is implausibly far ahead is refused, because the leader's next epoch would have to exceed it. A Java
        // member without history sends -1: it has accepted no epoch.
        let accepted =
            plausible::epoch(packet.zxid, ctx.member.epochs().accepted).map_err(PacketError::Refused)?;

        ctx.member.heard_of_memory(sid, packet);
        ctx.member.heard_of_extensions(sid, packet);

        // A member that connects again has lost its earlier link, even if this leader has not noticed yet.
        if let Some(older) = self.link_of(sid) {
            self.drop_learner(ctx, older, "connected again. If that repeats, two servers have this id");
        }
        // This comes after the end of the earlier link, with which the leader forgets the learner's disk.
        ctx.member.heard_of_space(sid, packet);

        if self.phase != LeaderPhase::Broadcast {
            ctx.gather_secret(packet);
        }

        // The flags say what the learner can do beyond upstream. The fields of `LearnerHandler` explain each.
        let is_follower = packet.kind == PacketType::FollowerInfo;
        if let Some(handler) = self.handlers.get_mut(&link) {
            handler.follower = is_follower;
            handler.compares = COMPARES.is_set(packet);
            handler.long_diff = if LONG_DIFF.is_set(packet) { LongDiff::Possible } else { LongDiff::Refused };
            handler.takes_leases = TAKES_LEASES.is_set(packet);
            handler.parks_connections = PARKS.is_set(packet);
            handler.secret = ctx.heard_of_secret(packet);
            handler.has_decision = is_follower && DECIDED.is_set(packet);
            handler.accepted_epoch = accepted;
            handler.state = HandlerState::Introduced;
        }

        match self.phase {
            LeaderPhase::Discovery => self.choose_epoch(ctx)?,
            // The learner gets LEADERINFO with the others, when the epoch is durable.
            LeaderPhase::AcceptingEpoch => {}
            LeaderPhase::Agreeing
            | LeaderPhase::EnteringEpoch
            | LeaderPhase::Synchronization
            | LeaderPhase::Activating
            | LeaderPhase::Broadcast => {
                let is_voter = is_follower && ctx.member.quorum().is_voter(sid);
                self.check_late_learner(ctx, sid, is_voter, accepted)?;
                self.send_leader_info(ctx, link);
            }
        }
        Ok(())
    }

    /// Checks a learner that has come after the epoch was chosen, and so may know a newer one.
    fn check_late_learner(
        &self,
        ctx: &mut Ctx<'_>,
        sid: ServerId,
        is_voter: bool,
        accepted: Epoch,
    ) -> PacketResult {
        // The history of this voter is newer than that of a quorum, so a quorum has lost its data. In another election the
        // voter would win, and the writes that were acknowledged since then would be lost. So the leader stays.
        let has_newer_history =
            self.history_epochs.get(&sid).is_some_and(|epoch| *epoch > i64::from(self.epoch.get()));
        if has_newer_history {
            return Err(PacketError::Refused(NEWER_LEARNER.to_owned()));
        }

        // The voter accepted the epoch of a leader that failed before other members knew that epoch, and may not follow an
        // older one. With upstream's leader it tries again for ever. One more election gives all members a newer epoch.
        if is_voter && accepted > self.epoch {
            // The voter may be late again then, and its epoch may be far ahead after a skip.
            if !mutant!("late_voters_epoch_forgotten") {
                ctx.member.data_state.raise_epoch_floor(accepted);
            }
            let why = format!("voter {sid} has accepted epoch {accepted}, newer than ours");
            return Err(PacketError::EndsRole(RoleEnd::because(why)));
        }

        Ok(())
    }

    /// Takes in ACKEPOCH, which has the learner's current epoch and the end of its log.
    fn epoch_acknowledged(&mut self, ctx: &mut Ctx<'_>, link: LinkId, packet: &QuorumPacket) -> PacketResult {
        let (epoch, last_logged) = epoch_acknowledgement(packet).map_err(PacketError::Refused)?;

        // A learner that is ahead may have a commit that this leader lacks, so it must not count for the epoch. Only that
        // learner is refused. If the others are a quorum, it can connect later, and its log is truncated to this leader's
        // history.
        let is_agreeing = matches!(self.phase, LeaderPhase::Agreeing | LeaderPhase::AcceptingEpoch);
        let own_position = (i64::from(ctx.member.epochs().current.get()), self.initial_end);
        let is_ahead = epoch != ACCEPTED_BEFORE && (i64::from(epoch), last_logged) > own_position;
        if is_agreeing && is_ahead {
            return Err(PacketError::Refused(format!(
                "the learner is ahead: epoch {epoch}, zxid {last_logged}"
            )));
        }

        let Some(handler) = self.handlers.get_mut(&link) else { return Ok(()) };
        handler.last_logged = last_logged;
        handler.state = HandlerState::Agreed;

        match self.phase {
            LeaderPhase::Discovery
            | LeaderPhase::AcceptingEpoch
            | LeaderPhase::Agreeing
            | LeaderPhase::EnteringEpoch => {
                handler.agreement = agreement_of(packet, epoch, last_logged);
                self.agree(ctx);
            }
            LeaderPhase::Synchronization | LeaderPhase::Activating | LeaderPhase::Broadcast => {
                self.synchronize(ctx, link);
            }
        }
        Ok(())
    }

    /// Takes in an ACK of a learner that is being synchronized. It is usually that of NEWLEADER.
    fn new_leader_acknowledged(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        packet: &QuorumPacket,
    ) -> PacketResult {
        let expected = self.new_leader_zxid();
        let Some(handler) = self.handlers.get_mut(&link) else { return Ok(()) };

        // Followers of releases 3.8 to 3.9.1 write their log and acknowledge NEWLEADER on different threads, so the ACK
        // of a proposal may come first. It counts once they are synced.
        let is_of_proposal = packet.zxid.counter() != 0 && packet.zxid.epoch() == self.epoch;
        if is_of_proposal {
            return handler.acknowledge(packet.zxid).map_err(PacketError::Refused);
        }
        if packet.zxid != expected {
            return Err(PacketError::Refused(format!("ACK {} where {expected} was due", packet.zxid)));
        }

        handler.state = HandlerState::Synced;
        // A tree can be wrong although each checksum fits, so a learner of ours names the fingerprint of its tree in this ACK.
        handler.own_tree = TreeReport::read(packet);
        handler.fits_until = handler.own_tree.map(|tree| tree.zxid);

        if self.phase != LeaderPhase::Broadcast {
            self.establish(ctx)?;
            return Ok(());
        }

        // UPTODATE would make the learner replace its data, so it waits until a quorum has shown that it is the wrong one.
        let differs = handler.has_different_tree();
        mutate!(mutant!("outvoted_member_serves") => differs = false);
        if differs {
            handler.state = HandlerState::Dissenting;
            self.admit_outvoted_learners(ctx);
            return Ok(());
        }

        // With this learner, a quorum may have the leader's tree. `admit` sends UPTODATE, and the PING brings the learner's first
        // lease.
        self.update_proof(ctx);
        self.admit(ctx, link);
        self.ping(ctx);

        // Its earlier acknowledgements count now, and may complete a quorum.
        self.commit(ctx)?;
        Ok(())
    }

    /// Takes in a packet of a learner that has acknowledged NEWLEADER.
    fn packet_of_synced(&mut self, ctx: &mut Ctx<'_>, link: LinkId, packet: &QuorumPacket) -> PacketResult {
        match packet.kind {
            PacketType::Ack => self.acknowledged(ctx, link, packet.zxid),
            PacketType::Ping => {
                let result = self.read_ping(ctx, packet);
                // The follower asks for a handover to itself.
                if WANTS_TO_LEAD.is_set(packet) {
                    self.yield_to(ctx, link)?;
                }
                result
            }
            PacketType::Revalidate => {
                let (session, timeout_ms) = decode_revalidate(&packet.data.clone().unwrap_or_default())
                    .map_err(|error| PacketError::Refused(format!("REVALIDATE: {error}")))?;
                self.resume_at(ctx, link, session, timeout_ms)?;
                Ok(())
            }
            PacketType::Request => self.request(ctx, link, packet),
            other => Err(PacketError::Refused(format!("unexpected {other:?}"))),
        }
    }

    /// Takes in the ACK of a proposal, and commits what a quorum has.
    fn acknowledged(&mut self, ctx: &mut Ctx<'_>, link: LinkId, zxid: Zxid) -> PacketResult {
        // (epoch, 0) acknowledges UPTODATE and names no transaction.
        if zxid.counter() == 0 {
            return Ok(());
        }

        if let Some(handler) = self.handlers.get_mut(&link)
            && handler.follower
        {
            let before = handler.acked;
            handler.acknowledge(zxid).map_err(PacketError::Refused)?;

            let is_sample = zxid.counter() / ACKS_PER_SAMPLE > before.counter() / ACKS_PER_SAMPLE;
            if is_sample {
                ctx.observe(Observation::Acknowledged { by: handler.sid, zxid });
            }
        }

        self.commit(ctx)?;
        Ok(())
    }

    fn read_ping(&mut self, ctx: &mut Ctx<'_>, packet: &QuorumPacket) -> PacketResult {
        let touched = decode_ping(packet.data.as_ref())
            .map_err(|error| PacketError::Refused(format!("PING: {error}")))?;
        self.ping_answered(ctx, touched);
        Ok(())
    }

    /// Acts on a learner's answer to a PING, on its link for data or on its second link for PINGs. `touched` has the sessions
    /// that the learner has heard from, with their timeouts.
    fn ping_answered(&mut self, ctx: &mut Ctx<'_>, touched: Vec<(SessionId, i32)>) {
        let Some(primary) = &mut self.primary else { return };
        for (session, timeout_ms) in touched {
            primary.touch(session, timeout_ms, ctx);
        }

        // The answer may be the last that a quorum needed to confirm this leader. That extends the time during which learners may
        // answer their sessions, and those that have waited for it are told at once.
        self.confirm_rounds(ctx);
        self.renew_old_leases(ctx);
    }

    /// Takes in a write or a `sync` that a learner has forwarded for its client.
    fn request(&mut self, ctx: &mut Ctx<'_>, link: LinkId, packet: &QuorumPacket) -> PacketResult {
        let ForwardedRequest { session, cxid, op, body, auth } =
            ForwardedRequest::decode(packet).map_err(PacketError::Refused)?;
        // A long request that another thread still prepares came first, so it must get its zxid first. A reconfiguration is
        // checked against the connected members before it is submitted, because its transaction carries the result.
        self.submit_long_now(ctx)?;
        self.prepare_reconfig(ctx, op, &body);

        // A leader that hands over takes no requests. The learner sends this one to the next leader, or closes its connection.
        if self.is_resigning() {
            return Ok(());
        }
        let Some(primary) = &mut self.primary else { return Ok(()) };

        // A leader that is cut off would let the client read stale data, so the answer waits until a quorum has confirmed it.
        if op == OpCode::Sync as i32 {
            self.answer_when_confirmed(ctx, DeferredAnswer::SyncAt(link));
            return Ok(());
        }

        let owner = self.handlers.get(&link).map_or(ServerId(0), |handler| handler.sid);
        let request = ProposedRequest { session, cxid, op, body, auth, owner };
        let txns = primary.submit_from(ctx, &request, Some(link))?;
        self.propose(ctx, &txns);
        Ok(())
    }
}

/// What an ACKEPOCH with the current `epoch` and the zxid `last_logged` counts for. The learner is synchronized in any case.
fn agreement_of(packet: &QuorumPacket, epoch: i32, last_logged: Zxid) -> EpochAgreement {
    // The learner may have granted this epoch to another leader, so it does not count again.
    if epoch == ACCEPTED_BEFORE {
        return EpochAgreement::Nothing;
    }

    // The voter has lost its data, and may have acknowledged more than this leader has.
    if REQUIRES_MORE.is_set(packet) {
        return EpochAgreement::Epoch;
    }

    // A member without a history has no vote (invariant 9).
    if last_logged == Zxid::NONE {
        return EpochAgreement::Nothing;
    }

    let is_empty = epoch == 0 && last_logged == Zxid::ZERO;
    if is_empty { EpochAgreement::EpochAndEmptyHistory } else { EpochAgreement::EpochAndHistory }
}
