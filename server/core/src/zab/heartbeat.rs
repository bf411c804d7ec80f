//! What this server adds to PING, and what the side that serves a learner knows from the answers.
//!
//! A member answers a session only while that cannot have expired (invariant 22). This lease starts when a
//! quorum last confirmed the leader, so a learner must know that time by its own clock.
//!
//! A leader numbers its PINGs in rounds. A learner answers with the round and with the time of its own clock.
//! The next PING returns that time, set back to the last round that a quorum has answered. So no two clocks
//! are compared.
//!
//! For example, B answers at 50,000 by its clock. The answer reaches leader A at 1,000 by A's clock, and A sent the last
//! confirmed round at 700. The leases of B then start at 49,700.
//!
//! These times are `real_now`. The clock of a member's timers stops while its process is paused, but a lease must run out then
//! too, because the other members go on.

use zk_jute::quorum::{PacketType, QuorumPacket};

use super::additions::{
    CLOCK, CONFIRMED, HEARTBEATS, ON_HEARTBEAT_LINK, ROUND, SILENCE, SLOW, WANTS_TO_LEAD,
};
use crate::time::Instant;

/// What a learner reads in a PING. The default answers no round.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Heartbeat {
    pub round: usize,
    /// The start of the learner's leases, by its own clock.
    pub confirmed: Option<Instant>,
    /// The silence after which a follower may leave its leader, if that is less than `syncLimit`.
    pub silence_ms: Option<u64>,
}

impl Heartbeat {
    /// `None` for a PING of a Java server.
    pub(super) fn read(ping: &QuorumPacket) -> Option<Self> {
        Some(Self {
            round: ROUND.read(ping)?,
            confirmed: CONFIRMED.read(ping),
            silence_ms: SILENCE.read(ping),
        })
    }

    /// Adds the round, the learner's clock and the state of its disk to the answer of a learner.
    pub(super) fn answer(self, ping: QuorumPacket, real_now: Instant, slow: bool) -> QuorumPacket {
        let ping = ROUND.add(ping, self.round);
        let ping = CLOCK.add(ping, real_now);
        SLOW.add_if(ping, slow)
    }
}

/// Adds the round to a PING. With `silence_ms`, followers replace a silent leader before syncLimit.
pub(super) fn of_round(ping: QuorumPacket, round: usize, silence_ms: Option<u64>) -> QuorumPacket {
    SILENCE.add_some(ROUND.add(ping, round), silence_ms)
}

/// True for the first PING of a heartbeat link.
pub fn opens_heartbeat_link(packet: &QuorumPacket) -> bool {
    packet.kind == PacketType::Ping && HEARTBEATS.read(packet).is_some()
}

/// True for the PINGs of an open heartbeat link.
pub fn belongs_on_heartbeat_link(packet: &QuorumPacket) -> bool {
    ON_HEARTBEAT_LINK.is_set(packet)
}

/// The packet that shows that the sender of `sent` lives, and says nothing new. It names an old round, so it renews no lease. The
/// code that does the I/O sends it while a long step of the core delays the next PING.
pub fn repeated_ping(sent: &QuorumPacket) -> Option<QuorumPacket> {
    // Only the link for data shows that a member lives. And `WANTS_TO_LEAD` asks for a handover, which a repetition would do
    // again.
    if sent.kind != PacketType::Ping || belongs_on_heartbeat_link(sent) || WANTS_TO_LEAD.is_set(sent) {
        return None;
    }

    // Nothing is repeated on the link of a learner without leases, which is a Java server and expects no such PING. With
    // leases, the leader's PINGs have `CONFIRMED`, and the learner's have `CLOCK`.
    let has_leases = CONFIRMED.read(sent).is_some() || CLOCK.read(sent).is_some();
    if !has_leases {
        return None;
    }

    // A Java leader reads the sessions in the data of each PING, so the data is emptied and not left out.
    let data = sent.data.as_ref().map(|_| bytes::Bytes::new());
    Some(QuorumPacket { data, ..sent.clone() })
}

/// The PINGs of one link of a learner.
#[derive(Debug, Default)]
pub(super) struct PingAnswers {
    /// The last round that the link has carried.
    sent: Option<usize>,
    /// The last round that the learner has answered.
    round: usize,
    /// `None` if its last answer had no time.
    last_answer: Option<AnswerTime>,
    /// The last start of its leases that it was sent.
    granted: Instant,
    /// True if its last answer has said that its disk is slow.
    pub slow: bool,
    /// The round that is being timed, and when it was sent.
    timed: Option<(usize, Instant)>,
    /// How long the last timed round took to be answered.
    pub round_trip_ms: Option<u64>,
}

#[derive(Clone, Copy, Debug)]
struct AnswerTime {
    /// When the learner sent the answer, by its own clock.
    sent: Instant,
    /// When the answer came, by this member's clock.
    received: Instant,
}

impl PingAnswers {
    pub(super) const fn round(&self) -> usize {
        self.round
    }

    /// True if the learner has sent an answer after `clock`, by its own clock. It has then reported the sessions up to that time.
    pub(super) fn came_after(&self, clock: Instant) -> bool {
        self.last_answer.is_some_and(|answer| answer.sent > clock)
    }

    /// True if the learner has leases, which a Java server has not.
    pub(super) const fn has_leases(&self) -> bool {
        self.last_answer.is_some()
    }

    /// Completes a PING for this learner. `confirmed` is the start of this member's leases. With `None`, the PING grants no
    /// lease: the caller passes that, for example, while the learner has not been sent the last expiry of a session.
    pub(super) fn sending(&mut self, ping: QuorumPacket, confirmed: Option<Instant>) -> QuorumPacket {
        self.sent = Some(ROUND.read(&ping).unwrap_or_default());

        let Some(start) = confirmed.and_then(|confirmed| self.lease_start(confirmed)) else { return ping };
        self.granted = start;
        CONFIRMED.add(ping, start)
    }

    /// Times the round that was sent last, unless an earlier one still waits for its answer.
    pub(super) fn start_timer(&mut self, real_now: Instant) {
        if self.timed.is_none() {
            self.timed = self.sent.filter(|sent| *sent > self.round).map(|sent| (sent, real_now));
        }
    }

    /// Takes in the learner's answer to a PING.
    pub(super) fn heard(&mut self, ping: &QuorumPacket, real_now: Instant) {
        let Some(sent) = self.sent else { return };

        // A Java learner names the round too, because it returns the additions of a PING. No round counts before it is sent.
        let round = ROUND.read(ping).unwrap_or_default();
        self.round = self.round.max(round.min(sent));
        if let Some((_, sent_at)) = self.timed.take_if(|(timed, _)| *timed <= self.round) {
            self.round_trip_ms = Some(real_now.ms_since(sent_at));
        }

        self.slow = SLOW.is_set(ping);
        self.last_answer = CLOCK.read(ping).map(|clock| AnswerTime { sent: clock, received: real_now });
    }

    /// True if a PING would now move the start of its leases by more than `ms`. Such a learner should not have to wait for the
    /// next regular PING.
    pub(super) fn would_gain(&self, confirmed: Instant, ms: u64) -> bool {
        self.lease_start(confirmed).is_some_and(|start| start.ms_since(self.granted) > ms)
    }

    /// Translates `confirmed` into the learner's clock. The result is never later than the learner's last answer.
    fn lease_start(&self, confirmed: Instant) -> Option<Instant> {
        let answer = self.last_answer?;
        let age_ms = answer.received.ms_since(confirmed);
        let start_ms = answer.sent.ms_since(Instant(0)).saturating_sub(age_ms);
        Some(Instant(0).plus_ms(start_ms))
    }
}

#[cfg(test)]
mod tests {
    use zk_jute::Zxid;

    use super::*;
    use crate::zab::packets::bare;

    const PING: QuorumPacket = bare(PacketType::Ping, Zxid::ZERO);

    fn at(ms: u64) -> Instant {
        Instant(0).plus_ms(ms)
    }

    #[test]
    fn an_answer_counts_for_the_round_that_it_names() {
        let mut answers = PingAnswers::default();
        answers.heard(&PING, at(0));
        assert_eq!(answers.round(), 0, "it was not asked");
        let pings: Vec<_> = (7..=9).map(|round| answers.sending(of_round(PING, round, None), None)).collect();
        answers.heard(&PING, at(0));
        assert_eq!((answers.round(), answers.has_leases()), (0, false));
        answers.heard(&pings[1], at(0));
        assert_eq!((answers.round(), answers.has_leases()), (8, false), "a Java learner");
        answers.heard(&of_round(PING, 100, None), at(0));
        assert_eq!(answers.round(), 9, "no round counts before it is sent");
    }

    #[test]
    fn only_a_ping_of_a_link_with_leases_is_repeated_and_it_renews_no_session() {
        let ping =
            QuorumPacket { data: Some("sessions".into()), ..CLOCK.add(of_round(PING, 3, None), at(0)) };
        assert_eq!(repeated_ping(&ping), Some(QuorumPacket { data: Some("".into()), ..ping.clone() }));
        for other in [
            ROUND.add(PING, 1),
            ON_HEARTBEAT_LINK.add_if(ping.clone(), true),
            WANTS_TO_LEAD.add_if(ping, true),
        ] {
            assert_eq!(repeated_ping(&other), None);
        }
    }

    #[test]
    fn a_lease_starts_at_the_answer_or_at_the_older_confirmation() {
        let mut answers = PingAnswers::default();
        let mut send = |confirmed| {
            let heartbeat = Heartbeat::read(&answers.sending(of_round(PING, 1, None), Some(at(confirmed))));
            let heartbeat = heartbeat.expect("it has a round");
            answers.heard(&heartbeat.answer(PING, at(50_000), false), at(1_000));
            heartbeat.confirmed
        };
        assert_eq!([send(0), send(1_200), send(700)], [None, Some(at(50_000)), Some(at(49_700))]);
    }
}
