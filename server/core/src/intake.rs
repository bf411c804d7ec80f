//! Which inputs a member accepts while earlier ones are not complete.
//!
//! Clients send faster than a quorum logs. The bound must slow clients down and never end a role: inputs that have to
//! wait stay with the adapter, and finally in the sockets. Inputs that complete work (reports of the disk,
//! acknowledgements, votes) are always accepted.

use std::collections::{BTreeMap, VecDeque};

use bytes::Buf as _;
use zk_jute::quorum::{PacketType, QuorumPacket};
use zk_jute::{OpCode, SessionId};

use crate::input::Input;
use crate::input::{ClientCommand, LinkEvent};
use crate::session::REVALIDATE_QUESTION;
use crate::zab::belongs_on_heartbeat_link;

pub use crate::config::IntakeLimits;

/// Which kinds of input a member accepts now.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct AcceptedInputs {
    /// Commands of clients, and requests that learners forward.
    pub requests: bool,
    /// Events of links to other members. Not while this member's disk is too far behind, because their packets have to
    /// be logged. The time limits of the protocol apply to the wait.
    pub links: bool,
}

/// The order in which waiting inputs are accepted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum InputPriority {
    /// Inputs that complete work, the PINGs of heartbeat links, and rare inputs. At most one time slice of the other queues
    /// overtakes them.
    First,
    /// Events of links to other members, closed links included.
    Links,
    /// Commands of clients, and requests and resumptions that learners forward. Later packets of a link may overtake these.
    Requests,
}

impl InputPriority {
    /// The priority of an input.
    pub fn of(input: &Input) -> Self {
        match input {
            // A session must not expire because its client's requests wait in the queue.
            Input::Client { command: ClientCommand::Touch { .. }, .. } => Self::First,
            Input::Client { .. } => Self::Requests,
            Input::Link { event, .. } => Self::of_link(event),
            Input::Persisted { .. }
            | Input::SnapshotDone { .. }
            | Input::Worked(_)
            | Input::Vote { .. }
            | Input::Unreachable(_)
            | Input::Tick
            | Input::Drain
            | Input::Action { .. }
            | Input::Space(_)
            | Input::Resident(_)
            | Input::Resized(_) => Self::First,
        }
    }

    /// The priority of an event of a link.
    pub fn of_link(event: &LinkEvent) -> Self {
        match event {
            LinkEvent::Packet(packet) if matches!(packet.kind, PacketType::Request) => Self::Requests,
            LinkEvent::Packet(packet)
                if packet.kind == PacketType::Ping && belongs_on_heartbeat_link(packet) =>
            {
                Self::First
            }
            // A resumption must not overtake the writes of the session's earlier connection at the same learner.
            LinkEvent::Packet(QuorumPacket { kind: PacketType::Revalidate, data: Some(data), .. })
                if data.len() == REVALIDATE_QUESTION =>
            {
                Self::Requests
            }
            // It comes from the own disk, and a learner reads no link until it has it.
            LinkEvent::Offer(_) => Self::First,
            _ => Self::Links,
        }
    }
}

/// A session may pass others while its waiting requests weigh at most this. A request weighs its bytes and `WEIGHT_LEAST`.
const SHARE: usize = 72 << 10;
const WEIGHT_LEAST: usize = 8 << 10;

/// The session of an input in the queue of requests, and its weight for [`InputQueues::let_light_sessions_pass`].
#[derive(Clone, Copy, Debug)]
pub struct InputWeight(pub SessionId, pub usize);

impl InputWeight {
    pub fn of(input: &Input) -> Option<Self> {
        match input {
            Input::Client { command: ClientCommand::Request(it), .. } => {
                Some(Self::of_request(it.session, it.op, it.body.len()))
            }
            Input::Client { command: ClientCommand::Reattach { session, .. }, .. } => {
                Some(Self(*session, SHARE + 1))
            }
            Input::Link { event, .. } => Self::of_link(event),
            _ => None,
        }
    }

    pub fn of_link(event: &LinkEvent) -> Option<Self> {
        let LinkEvent::Packet(QuorumPacket { data: Some(data), zxid, .. }) = event else { return None };
        let session = SessionId((&data[..]).try_get_i64().ok()?);
        // A resumption ends before the operation of a request would begin. It must keep its place.
        let op =
            data.get(REVALIDATE_QUESTION..)?.try_get_i32().ok().filter(|_| *zxid == QuorumPacket::MAY_PASS);
        Some(op.map_or(Self(session, SHARE + 1), |op| Self::of_request(session, op, data.len())))
    }

    /// A learner matches the answers to its syncs only by their order.
    const fn of_request(session: SessionId, op: i32, bytes: usize) -> Self {
        Self(session, if op == OpCode::Sync as i32 { SHARE + 1 } else { WEIGHT_LEAST + bytes })
    }
}

/// How many events of links are accepted for each command of a client while both wait: each write causes
/// acknowledgements.
const LINKS_PER_REQUEST: usize = 2;
/// Up to so many events of links that wait go before the next command in any case. Otherwise PINGs would queue up behind slow commands.
const LINKS_PER_TIME_SLICE: usize = 64;

/// How often the first queue may fill again before another input is taken. Long work runs in chunks, and fills that queue
/// for as long as it lasts.
const FIRST_ROUNDS: u8 = 2;
/// The events of links that may follow that input, if they wait. Otherwise PINGs would queue up behind the chunks.
const LINKS_BETWEEN_ROUNDS: usize = 16;

/// The inputs that wait for a peer. There is one queue for each [`InputPriority`]. Each keeps its order, but the queue of
/// requests does so only within a session. The sources bound them: a connection may have only so much outstanding, and a link
/// has a budget.
#[derive(Debug)]
pub struct InputQueues<T> {
    first: VecDeque<T>,
    links: VecDeque<T>,
    /// Each with the number of commands in it.
    requests: VecDeque<(usize, T)>,
    /// Requests that are taken before any pass again: those that have passed, and one more. So a heavy session goes on too.
    passing: usize,
    /// How many events of links go before the next command.
    links_due: usize,
    /// The inputs that are left of the present round of the first queue, and the rounds since another queue had a time slice.
    round_left: usize,
    rounds: u8,
    /// The events of links that are left of that time slice.
    time_slice_left: usize,
}

impl<T> Default for InputQueues<T> {
    fn default() -> Self {
        Self {
            first: VecDeque::new(),
            links: VecDeque::new(),
            requests: VecDeque::new(),
            passing: 0,
            links_due: 0,
            round_left: 0,
            rounds: 0,
            time_slice_left: 0,
        }
    }
}

impl<T> InputQueues<T> {
    /// Puts `item`, which stands for `commands` of a client if it is a request, at the end of the queue for `priority`.
    pub fn push(&mut self, priority: InputPriority, commands: usize, item: T) {
        match priority {
            InputPriority::First => self.first.push_back(item),
            InputPriority::Links => self.links.push_back(item),
            InputPriority::Requests => self.requests.push_back((commands, item)),
        }
    }

    /// Puts back the `commands` of a client that the adapter has taken last and not handed to the peer.
    pub fn put_back(&mut self, commands: usize, item: T) {
        self.requests.push_front((commands, item));
    }

    /// Moves the requests of the sessions with few and small ones to the front. Otherwise one write would wait for all pipelines.
    pub fn let_light_sessions_pass(&mut self, weigh: impl Fn(&T) -> Option<InputWeight>) {
        if self.passing > 0 || self.requests.len() < 2 {
            return;
        }
        let mut sums = BTreeMap::new();
        for InputWeight(session, weight) in self.requests.iter().filter_map(|(_, item)| weigh(item)) {
            *sums.entry(session).or_insert(0) += weight;
        }
        let is_light = |(_, item): &(usize, T)| {
            weigh(item).is_some_and(|InputWeight(session, _)| sums[&session] <= SHARE)
        };
        if sums.values().any(|sum| *sum <= SHARE) {
            let (light, heavy): (Vec<_>, Vec<_>) = self.requests.drain(..).partition(is_light);
            self.passing = light.len() + 1;
            self.requests.extend(light.into_iter().chain(heavy));
        }
    }

    /// True if [`Self::pop`] would return an input.
    pub fn has(&self, accepted: AcceptedInputs) -> bool {
        !self.first.is_empty()
            || accepted.links && !self.links.is_empty()
            || accepted.requests && !self.requests.is_empty()
    }

    /// The next input of the kinds that the peer accepts now.
    pub fn pop(&mut self, accepted: AcceptedInputs) -> Option<T> {
        if let Some(left) = std::mem::take(&mut self.time_slice_left).checked_sub(1)
            && let Some(event) = self.links.pop_front_if(|_| accepted.links)
        {
            (self.time_slice_left, self.links_due) = (left, self.links_due.saturating_sub(1));
            return Some(event);
        }
        if self.round_left == 0 {
            if self.first.is_empty() || self.rounds == FIRST_ROUNDS {
                self.rounds = 0;
                let other = self.pop_other(accepted);
                if !self.first.is_empty() {
                    self.time_slice_left = self.links.len().min(LINKS_BETWEEN_ROUNDS);
                }
                if other.is_some() || self.first.is_empty() {
                    return other;
                }
            }
            (self.round_left, self.rounds) = (self.first.len(), self.rounds + 1);
        }
        self.round_left -= 1;
        self.first.pop_front()
    }

    fn pop_other(&mut self, accepted: AcceptedInputs) -> Option<T> {
        let requests = accepted.requests && !self.requests.is_empty();
        if accepted.links
            && (self.links_due > 0 || !requests)
            && let Some(item) = self.links.pop_front()
        {
            self.links_due = self.links_due.saturating_sub(1);
            return Some(item);
        }
        let (commands, item) = self.requests.pop_front_if(|_| requests)?;
        self.passing = self.passing.saturating_sub(1);
        self.links_due = (commands * LINKS_PER_REQUEST).max(self.links.len().min(LINKS_PER_TIME_SLICE));
        Some(item)
    }
}

#[cfg(test)]
mod tests {
    use zk_jute::Zxid;

    use super::*;
    use crate::session::{encode_revalidate, encode_revalidate_reply};

    const ALL: AcceptedInputs = AcceptedInputs { requests: true, links: true };

    fn filled() -> InputQueues<&'static str> {
        let mut input_queues = InputQueues::default();
        for (priority, commands, item) in [
            (InputPriority::Requests, 1, "create"),
            (InputPriority::Requests, 1, "delete"),
            (InputPriority::Links, 0, "ACK 1"),
            (InputPriority::Links, 0, "ACK 2"),
            (InputPriority::Links, 0, "ACK 3"),
            (InputPriority::First, 0, "synced"),
        ] {
            input_queues.push(priority, commands, item);
        }
        input_queues
    }

    fn all(mut input_queues: InputQueues<&'static str>, accepted: AcceptedInputs) -> Vec<&'static str> {
        std::iter::from_fn(|| input_queues.pop(accepted)).collect()
    }

    /// Fault: a Java follower did not recognize the commit of a write that had passed, and its client waited without end.
    #[test]
    fn no_request_of_a_java_learner_passes() {
        for (zxid, passes) in [(Zxid::NONE, false), (QuorumPacket::MAY_PASS, true)] {
            let whole = QuorumPacket {
                kind: PacketType::Request,
                zxid,
                data: Some(vec![1; 40].into()),
                auth_info: None,
            };
            for request in [crate::zab::without_payload(whole.clone()), whole] {
                assert_eq!(
                    InputWeight::of_link(&LinkEvent::Packet(request)).map(|weight| weight.1 <= SHARE),
                    Some(passes)
                );
            }
        }
    }

    /// Fault: one write waited for seconds behind the pipelines of other sessions.
    #[test]
    fn a_light_session_passes_in_its_own_order_and_a_heavy_one_goes_on() {
        let weigh = |name: &&str| {
            Some(if name.starts_with("heavy") {
                InputWeight(SessionId(1), SHARE + 1)
            } else {
                InputWeight(SessionId(2), 1)
            })
        };
        let (mut input_queues, mut taken) = (InputQueues::default(), Vec::new());
        ["heavy 1", "heavy 2", "a"]
            .into_iter()
            .for_each(|name| input_queues.push(InputPriority::Requests, 1, name));
        for name in ["b", "c", "d", "e"] {
            input_queues.push(InputPriority::Requests, 1, name);
            input_queues.let_light_sessions_pass(weigh);
            taken.extend(input_queues.pop(ALL));
        }
        assert_eq!([taken, all(input_queues, ALL)].concat(), ["a", "b", "heavy 1", "c", "d", "e", "heavy 2"]);
    }

    #[test]
    fn what_ends_work_goes_first_and_nothing_starves() {
        assert_eq!(all(filled(), ALL), ["synced", "create", "ACK 1", "ACK 2", "ACK 3", "delete"]);
        let mut input_queues = filled();
        (0..200).for_each(|_| input_queues.push(InputPriority::Links, 0, "PING"));
        assert_eq!(
            all(input_queues, ALL).iter().position(|input| *input == "delete"),
            Some(2 + LINKS_PER_TIME_SLICE)
        );
    }

    /// Fault: while a large session ended, each chunk was durable before its step was over, and the leader read no link.
    #[test]
    fn work_in_chunks_leaves_time_slices_to_the_other_queues() {
        let mut input_queues = filled();
        let chunks = std::iter::repeat_with(|| {
            let next = input_queues.pop(ALL);
            input_queues.push(InputPriority::First, 0, "chunk");
            next
        });
        let others: Vec<_> = chunks.take(9).flatten().filter(|input| *input != "chunk").collect();
        assert_eq!(others, ["synced", "create", "ACK 1", "ACK 2", "ACK 3"]);
    }

    #[test]
    fn a_resumption_waits_with_the_requests_and_its_answer_with_the_commits() {
        let priority = |data| {
            let (kind, zxid) = (PacketType::Revalidate, Zxid(-1));
            InputPriority::of_link(&LinkEvent::Packet(QuorumPacket {
                kind,
                zxid,
                data: Some(data),
                auth_info: None,
            }))
        };
        assert_eq!(priority(encode_revalidate(SessionId(1), 4_000)), InputPriority::Requests);
        assert_eq!(priority(encode_revalidate_reply(SessionId(1), true)), InputPriority::Links);
    }

    #[test]
    fn a_full_member_takes_in_what_ends_work_and_no_more() {
        assert_eq!(
            all(filled(), AcceptedInputs { requests: false, ..ALL }),
            ["synced", "ACK 1", "ACK 2", "ACK 3"]
        );
        assert_eq!(all(filled(), AcceptedInputs { links: false, ..ALL }), ["synced", "create", "delete"]);
        assert_eq!(all(filled(), AcceptedInputs { links: false, requests: false }), ["synced"]);
    }
}
