//! The second link of a learner, as its leader or observer master sees it. It carries only PINGs.
//!
//! A learner answers its clients only during their leases. The leader's rounds of PINGs renew them, and the
//! learner's answers report the sessions that it has heard from. The buffers of
//! TCP and of the network hold seconds of data, and leases must not wait behind that.
//!
//! The link for data keeps its own PINGs, and only those show that a member is silent. So the loss of a heartbeat link ends no
//! role.
//!
//! A lease must not overtake the expiry of a session (invariant 22). So this link announces each expiry that follows its start,
//! and its leases count only when the learner has the expiries before that.

use zk_jute::quorum::{PacketType, QuorumPacket};
use zk_jute::{SessionId, Zxid};

use super::additions::{CLOCK, EXPIRED, LEASE_AFTER, ON_HEARTBEAT_LINK};
use super::heartbeat::{PingAnswers, of_round};
use super::member::Ctx;
use super::packets::bare;
use crate::effect::{Effect, Sink};
use crate::input::LinkId;
use crate::mutants::mutant;
use crate::time::Instant;

/// A *heartbeat link*: a learner's second connection to its leader. It carries only PINGs, which so wait
/// behind no data.
#[derive(Debug)]
pub(super) struct HeartbeatLink {
    pub link: LinkId,
    answers: PingAnswers,
    /// From this time of its own clock on, the learner reports its sessions here too. `None` if this link lacks no report.
    complete_since: Option<Instant>,
    /// The zxid of the last expiry before this link. Each PING names it, and the learner takes no lease until it has that zxid.
    lease_after: Zxid,
    /// The end of the learner's durable log. It is no acknowledgement, and only shows that one is on its way. So the leader
    /// does not drop a learner whose acknowledgement waits behind its requests.
    pub logged: Zxid,
}

impl HeartbeatLink {
    pub(super) fn open(link: LinkId, first: &QuorumPacket, ctx: &Ctx<'_>) -> Self {
        Self {
            link,
            answers: PingAnswers::default(),
            // The learner sends this time only if earlier reports may still be on their way on the link for data.
            complete_since: CLOCK.read(first),
            lease_after: ctx.member.last_expiry,
            logged: Zxid::ZERO,
        }
    }

    /// True once the link for data has brought the reports of sessions that this link lacks. A round that counted earlier could
    /// expire a session whose report is still on its way.
    fn counts(&self, data_link: &PingAnswers) -> bool {
        self.complete_since.is_none_or(|since| data_link.came_after(since))
    }

    /// The last round that counts as answered here. Rounds begin with 1, so 0 is none.
    pub(super) fn round(&self, data_link: &PingAnswers) -> usize {
        if self.counts(data_link) { self.answers.round() } else { 0 }
    }

    pub(super) fn ping(&mut self, ctx: &mut Ctx<'_>, round: usize, data_link: &PingAnswers) {
        let ping = of_round(bare(PacketType::Ping, Zxid::ZERO), round, None);
        let ping = LEASE_AFTER.add(ping, self.lease_after);

        // Without a start, the PING grants no lease.
        let lease_start = if self.counts(data_link) { Some(ctx.member.shared.confirmed()) } else { None };
        let ping = self.answers.sending(ping, lease_start);
        self.send(ping, ctx.out);
    }

    pub(super) fn heard(&mut self, ping: &QuorumPacket, ctx: &Ctx<'_>) {
        // The core's clock stops while the process does not run, and a lease runs out meanwhile. So this takes the real time.
        self.answers.heard(ping, ctx.member.clock.real_now());
        self.logged = ping.zxid;
    }

    /// Says that the transaction `zxid` ends `session`. The owner must call this for each expiry, before the next `ping`.
    pub(super) fn announce_expiry(&self, session: SessionId, zxid: Zxid, out: &mut dyn Sink) {
        if mutant!("lease_overtakes_expiry") {
            return;
        }

        self.send(EXPIRED.add(bare(PacketType::Ping, zxid), session.0.cast_unsigned()), out);
    }

    fn send(&self, ping: QuorumPacket, out: &mut dyn Sink) {
        out.emit(Effect::Send { link: self.link, packet: ON_HEARTBEAT_LINK.add_if(ping, true) });
    }

    pub(super) fn close(self, out: &mut dyn Sink) {
        out.emit(Effect::Close { link: self.link, reason: "its heartbeats are no longer needed".to_owned() });
    }
}
