//! A follower that serves observers in place of the leader (upstream `ObserverMaster`).
//!
//! It synchronizes its observers, sends them each commit, and forwards their requests to the leader. It takes no decision of its
//! own: it has no quorum to count, and sends only transactions that it has applied.
//!
//! Its observers get exactly the transactions that this follower applies, whether they came during its own
//! synchronization or later. There is no second queue of proposals that could miss one (ZOOKEEPER-5088).
//!
//! Like a leader, it renews the leases of its observers with each PING. An observer may open a heartbeat link
//! for those PINGs. It answers a PING with its touches, which the leader needs to keep those sessions alive.
//!
//! A `TreeReport` has a fingerprint of the sender's tree at a zxid, by which an observer finds out that its tree is wrong. This
//! follower sends one only if it has compared its own tree with other members (`confirmed_report`).

use std::collections::{BTreeMap, VecDeque};

use zk_jute::quorum::{LEARNER_PROTOCOL_VERSION, PacketType, QuorumPacket};
use zk_jute::txn::LoggedTxn;
use zk_jute::{Epoch, OpCode, ServerId, SessionId, Zxid};

use super::additions::OUTVOTED;
use super::additions::add_history;
use super::handler_links::take_heartbeat;
use super::heartbeat::of_round;
use super::learner_handler::{HandlerState, LearnerHandler};
use super::member::Ctx;
use super::packets::{ForwardedRequest, bare, with_data};
use crate::effect::{Effect, Observation, Sink};
use crate::input::{LinkEvent, LinkId};
use crate::recovery::tree_comparison::TreeReport;
use crate::session::{decode_ping, decode_revalidate};
use crate::time::Instant;

/// Observers of one follower. 256 handlers of about 100 bytes.
const OBSERVERS_MAX: usize = 256;
/// Re-attachments under way at once through one observer master: 64 Ki of 16 bytes.
const REVALIDATIONS_MAX: usize = 65_536;

/// An observer master counts no answers, so all its PINGs are of one round.
const ONLY_ROUND: usize = 1;

/// What has to be forwarded to the leader for an observer.
#[derive(Debug)]
pub(crate) enum Forward {
    Packet(QuorumPacket),
    /// A sync. The leader answers syncs in order, so the follower queues who has asked for each.
    Sync(QuorumPacket),
    Touches(Vec<(SessionId, i32)>),
}

/// Which connection an answer belongs to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum RevalidatedFor {
    /// A client of this member.
    Here,
    /// A client of an observer. The answer has been forwarded.
    Observer,
}

/// The observers of one follower.
#[derive(Debug)]
pub(crate) struct ObserverMaster {
    epoch: Epoch,
    handlers: BTreeMap<LinkId, LearnerHandler>,
    /// The links that asked for each session, oldest first, because the leader answers in order. `None` is a client of
    /// this member.
    revalidations: BTreeMap<SessionId, VecDeque<Option<LinkId>>>,
    /// How many of those requests have come from observers.
    pending_for_observers: usize,
    next_ping: Instant,
}

impl ObserverMaster {
    pub(crate) const fn new(epoch: Epoch, now: Instant) -> Self {
        Self {
            epoch,
            handlers: BTreeMap::new(),
            revalidations: BTreeMap::new(),
            pending_for_observers: 0,
            next_ping: now,
        }
    }

    /// Its observers, for [`crate::peer_status`].
    pub(crate) fn handlers(&self) -> impl Iterator<Item = &LearnerHandler> {
        self.handlers.values()
    }

    /// Sends one applied transaction to every synchronized observer. `leader` is the leader after a reconfiguration.
    pub(crate) fn inform(&mut self, txn: &LoggedTxn, leader: Option<ServerId>, out: &mut dyn Sink) {
        for handler in self.handlers.values_mut().filter(|handler| handler.is_forwarding()) {
            match leader {
                Some(leader) => handler.queue_activation(txn, leader, out),
                None => handler.queue_txn(PacketType::Inform, txn, out),
            }
        }
    }

    /// Tells the observers with a heartbeat link that the transaction `zxid` ends `session`. This does not wait for the commit,
    /// because they must not go on answering that session meanwhile.
    pub(crate) fn announce_expiry(&self, session: SessionId, zxid: Zxid, out: &mut dyn Sink) {
        for handler in self.handlers.values() {
            handler.announce_expiry(session, zxid, out);
        }
    }

    /// Takes in an event on an observer's link, and returns what must go to the leader.
    pub(crate) fn link(&mut self, ctx: &mut Ctx<'_>, link: LinkId, event: LinkEvent) -> Option<Forward> {
        if let Some(touched) = take_heartbeat(&mut self.handlers, ctx, self.epoch, link, &event) {
            return Some(Forward::Touches(touched));
        }

        match event {
            LinkEvent::AcceptedObserver if self.handlers.len() < OBSERVERS_MAX => {
                self.handlers.insert(link, LearnerHandler::new(link, ctx.now.mono));
            }
            LinkEvent::Packet(packet) => match self.packet(ctx, link, &packet) {
                Ok(forward) => return forward,
                Err(refusal) => self.drop_observer(ctx, link, refusal),
            },
            LinkEvent::Commits { .. } | LinkEvent::Proposal { .. } => {
                self.drop_observer(ctx, link, "unexpected Commit or Proposal".to_owned());
            }
            LinkEvent::Closed { .. } => {
                if let Some(mut handler) = self.handlers.remove(&link) {
                    handler.close_heartbeat_link(ctx.out);
                }
            }
            // Bytes of a large transfer have moved, so the observer is alive although no packet is complete.
            LinkEvent::Progress => {
                if let Some(handler) = self.handlers.get_mut(&link) {
                    handler.last_heard = ctx.now.mono;
                }
            }
            // This is an observer beyond the limit, a link that did not come to `observerMasterPort`, or data that no
            // observer sends.
            LinkEvent::AcceptedObserver
            | LinkEvent::Accepted
            | LinkEvent::Connected
            | LinkEvent::History(_)
            | LinkEvent::Offer(_)
            | LinkEvent::Snapshot(_) => {
                ctx.out.emit(Effect::Close { link, reason: "not for an observer master".into() });
            }
        }
        None
    }

    /// Takes in a packet by the state of its observer. An error is the reason to drop that observer.
    fn packet(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        packet: &QuorumPacket,
    ) -> Result<Option<Forward>, String> {
        let Some(handler) = self.handlers.get_mut(&link) else { return Ok(None) };
        handler.last_heard = ctx.now.mono;

        match (handler.state, packet.kind) {
            (HandlerState::Connected, PacketType::ObserverInfo) => {
                handler.introduced(packet, ctx.member.members().committed.version)?;
                handler.state = HandlerState::Informed;
                handler.secret = ctx.heard_of_secret(packet);
                // This observer may end the use of the generated secret. The next PING to the leader reviews all observers.
                ctx.review_secret([handler.secret.as_ref()]);

                let version = bytes::Bytes::copy_from_slice(&LEARNER_PROTOCOL_VERSION.to_be_bytes());
                let info = with_data(PacketType::LeaderInfo, Zxid::new(self.epoch, 0), version);
                let info = ctx.member.telling_secret(info, handler.secret.as_ref());
                // The observer learns here whether the leader has the extensions of ClickHouse Keeper.
                handler.send(ctx.member.telling_extensions(info), ctx.out);
            }
            (HandlerState::Informed, PacketType::AckEpoch) => {
                // An observer that is ahead of this member is refused, and not truncated. It connects to an observer
                // master that is as far, or to the leader.
                if packet.zxid > ctx.member.journal.applied() {
                    return Err(format!("the observer is at {}, ahead of us", packet.zxid));
                }

                handler.last_logged = packet.zxid;
                handler.state = HandlerState::Agreed;
                self.synchronize_waiting(ctx);
            }
            (HandlerState::Syncing, PacketType::Ack) => {
                handler.state = HandlerState::Serving;
                handler.own_tree = TreeReport::read(packet);

                let up_to_date = bare(PacketType::UpToDate, Zxid(-1));
                // The flag tells the observer that its tree differs from the confirmed one of NEWLEADER.
                let up_to_date = OUTVOTED.add_if(up_to_date, handler.has_different_tree());
                // The PING right after UPTODATE spares the observer the wait for the next heartbeat.
                handler.send(handler.invite_heartbeat_link(up_to_date), ctx.out);
                ping(ctx, handler, None);
            }
            (HandlerState::Serving, PacketType::Ping) => {
                let touched = decode_ping(packet.data.as_ref()).map_err(|error| format!("PING: {error}"))?;
                handler.secret = ctx.heard_of_secret(packet);
                handler.answers.heard(packet, ctx.member.clock.real_now());
                // The observer's lease is old, and a PING now gives it a newer one, so it should not wait for the next heartbeat.
                if handler.awaits_lease(ctx) {
                    ping(ctx, handler, None);
                }
                return Ok(Some(Forward::Touches(touched)));
            }
            (HandlerState::Serving, kind) => return self.forward(link, kind, packet),
            (state, kind) => return Err(format!("{kind:?} while {state:?}")),
        }
        Ok(None)
    }

    /// Decides what the leader gets of a packet of a serving observer.
    fn forward(
        &mut self,
        link: LinkId,
        kind: PacketType,
        packet: &QuorumPacket,
    ) -> Result<Option<Forward>, String> {
        match kind {
            // The ACK of an observer is only a sign of life. It counts for no quorum.
            PacketType::Ack => Ok(None),
            PacketType::Revalidate => {
                let data = packet.data.as_ref().ok_or("REVALIDATE without data")?;
                let (session, _) = decode_revalidate(data).map_err(|error| format!("REVALIDATE: {error}"))?;
                if self.pending_for_observers >= REVALIDATIONS_MAX {
                    return Err("too many sessions re-attach at once".into());
                }

                self.pending_for_observers += 1;
                self.revalidations.entry(session).or_default().push_back(Some(link));
                Ok(Some(Forward::Packet(packet.clone())))
            }
            PacketType::Request => {
                let is_sync = ForwardedRequest::decode(packet)?.op == OpCode::Sync as i32;
                let packet = packet.clone();
                Ok(Some(if is_sync { Forward::Sync(packet) } else { Forward::Packet(packet) }))
            }
            other => Err(format!("unexpected {other:?}")),
        }
    }

    /// Records that a client of this member wants to resume a session. Bound: the clients of this member that wait for that.
    pub(crate) fn revalidating_here(&mut self, session: SessionId) {
        self.revalidations.entry(session).or_default().push_back(None);
    }

    /// Takes in the leader's answer to the oldest request for this session, and forwards it if an observer has asked.
    pub(crate) fn revalidated(
        &mut self,
        session: SessionId,
        packet: &QuorumPacket,
        out: &mut dyn Sink,
    ) -> RevalidatedFor {
        let Some(asked) = self.revalidations.get_mut(&session) else { return RevalidatedFor::Here };
        let oldest = asked.pop_front().flatten();
        if asked.is_empty() {
            self.revalidations.remove(&session);
        }

        let Some(link) = oldest else { return RevalidatedFor::Here };
        self.pending_for_observers -= 1;
        if self.handlers.contains_key(&link) {
            out.emit(Effect::Send { link, packet: packet.clone() });
        }
        RevalidatedFor::Observer
    }

    /// Synchronizes the observers that wait, as far as the limits for concurrent synchronizations allow.
    fn synchronize_waiting(&mut self, ctx: &mut Ctx<'_>) {
        // An observer gets only what is applied here, so that it is never ahead of its master.
        let applied = ctx.member.journal.applied();
        let waiting = self.handlers.values().filter(|handler| handler.state == HandlerState::Agreed);
        let links: Vec<LinkId> = waiting.map(|handler| handler.link).collect();

        for link in links {
            if self.handlers[&link].must_wait(ctx, applied, self.handlers.values()) {
                continue;
            }
            let Some(handler) = self.handlers.get_mut(&link) else { continue };

            let new_leader =
                with_data(PacketType::NewLeader, Zxid::new(self.epoch, 0), ctx.member.applied_text());
            let new_leader = add_history(new_leader, ctx.member.lineage_tracker.record());
            let new_leader = TreeReport::add_some(new_leader, ctx.member.confirmed_report());
            // Unlike a leader, an observer master reads no logs. An observer that lacks more than is in memory gets a snapshot.
            let (from_logs, log_end) = (Vec::new(), None);
            handler.synchronize(ctx, applied, new_leader, from_logs, log_end);
        }
    }

    /// With each heartbeat, pings the observers and drops those that are silent.
    pub(crate) fn tick(&mut self, ctx: &mut Ctx<'_>) {
        let now = ctx.now.mono;
        if now < self.next_ping {
            return;
        }
        self.next_ping = now.plus_ms(ctx.member.config.timing.heartbeat_ms);
        self.synchronize_waiting(ctx);

        // A follower that lacks memory or is behind stops reading its links. The silence of its observers then proves nothing.
        let is_primary = false;
        let reads_links = ctx.member.accepted_inputs(is_primary).links;
        if !reads_links {
            for handler in self.handlers.values_mut() {
                handler.excuse_silence(now);
            }
        }

        let report = if self.handlers.is_empty() { None } else { ctx.member.confirmed_report() };
        let mut overdue = Vec::new();
        for handler in self.handlers.values_mut() {
            if handler.overdue(now, handler.time_limit_ms(ctx)).is_some() {
                overdue.push(handler.link);
            } else if handler.state == HandlerState::Serving {
                ping(ctx, handler, report);
                handler.ping_on_heartbeat_link(ctx, ONLY_ROUND);
            }
        }

        for link in overdue {
            self.drop_observer(ctx, link, "silent for too long".into());
        }
    }

    pub(crate) const fn next_deadline(&self) -> Instant {
        self.next_ping
    }

    fn drop_observer(&mut self, ctx: &mut Ctx<'_>, link: LinkId, why: String) {
        if let Some(mut handler) = self.handlers.remove(&link) {
            handler.close_heartbeat_link(ctx.out);
            ctx.observe(Observation::LinkFault { peer: handler.sid, why: why.clone() });
            ctx.out.emit(Effect::Close { link, reason: why });
        }
    }

    pub(crate) fn close_all(&mut self, ctx: &mut Ctx<'_>, why: &str) {
        for (link, mut handler) in std::mem::take(&mut self.handlers) {
            handler.close_heartbeat_link(ctx.out);
            ctx.out.emit(Effect::Close { link, reason: why.to_owned() });
        }
    }
}

fn ping(ctx: &mut Ctx<'_>, observer: &mut LearnerHandler, report: Option<TreeReport>) {
    // `None`: the PING names no time of silence after which followers replace their leader, because it goes to an observer.
    let ping = of_round(bare(PacketType::Ping, ctx.member.journal.applied()), ONLY_ROUND, None);
    observer.ping(ctx, TreeReport::add_some(ping, report));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn revalidate(session: SessionId) -> QuorumPacket {
        with_data(PacketType::Revalidate, Zxid(-1), crate::session::encode_revalidate(session, 1000))
    }

    /// Fault: if two connections asked for one session before the first answer, the later one got both answers, and the
    /// other one waited until its client gave up.
    #[test]
    fn each_answer_to_a_re_attachment_goes_to_the_observer_that_asked_first() {
        let (first, second, session) = (LinkId(1), LinkId(2), SessionId(9));
        let mut master = ObserverMaster::new(Epoch::new(1), Instant(0));
        for link in [first, second] {
            master.handlers.insert(link, LearnerHandler::new(link, Instant(0)));
        }
        let ask = |master: &mut ObserverMaster, link| {
            let forward = master.forward(link, PacketType::Revalidate, &revalidate(session));
            assert!(matches!(forward, Ok(Some(Forward::Packet(_)))));
        };
        ask(&mut master, first);
        master.revalidating_here(session);
        ask(&mut master, second);
        let mut answered = |wanted: RevalidatedFor| {
            let mut out: Vec<Effect> = Vec::new();
            assert_eq!(master.revalidated(session, &revalidate(session), &mut out), wanted);
            out.iter().find_map(|effect| match effect {
                Effect::Send { link, .. } => Some(*link),
                _ => None,
            })
        };
        assert_eq!(answered(RevalidatedFor::Observer), Some(first));
        assert_eq!(answered(RevalidatedFor::Here), None);
        assert_eq!(answered(RevalidatedFor::Observer), Some(second));
        assert!(master.revalidations.is_empty() && master.pending_for_observers == 0, "nothing is kept");
    }
}
