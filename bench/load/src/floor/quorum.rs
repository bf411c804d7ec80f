//! The way of a write through one or three floors: forward, propose, log, acknowledge and commit. Nothing fails and nothing is checked.

use crate::link::Link;
use crate::wire;
use std::collections::VecDeque;

/// What a real log record has beyond the request: checksum, length, session, zxid, time, digest and end mark.
pub(super) const RECORD_EXTRA: usize = 8 + 4 + 3 * 8 + 12 + 1;

/// The first byte of a packet between two members. A request or a number follows.
const FORWARDED: u8 = 0;
const PROPOSED: u8 = 1;
/// A proposal of a request that this follower has forwarded.
const RETURNED: u8 = 2;
const ACKNOWLEDGED: u8 = 3;
const COMMITTED: u8 = 4;
/// A follower's sync, and the leader's answer.
const SYNC: u8 = 5;

fn send(link: &mut Link, kind: u8, parts: [&[u8]; 2]) {
    wire::frame(&mut link.out, |packet| {
        packet.push(kind);
        parts.into_iter().for_each(|part| packet.extend_from_slice(part));
    });
}

/// Records have the numbers from 1.
#[derive(Default)]
pub(super) struct Quorum {
    pub(super) follows: bool,
    /// The links to the followers, or the link to the leader.
    pub(super) peers: Vec<Link>,
    /// The records that the log does not have yet.
    pub(super) records: Vec<u8>,
    pub(super) last: u64,
    /// The last record that another member has acknowledged or committed.
    confirmed: u64,
    /// The last record that this member has acknowledged or committed.
    announced: u64,
    /// The records of own clients that have no answer yet.
    own: VecDeque<u64>,
    answered: u64,
}

impl Quorum {
    /// Takes a write of an own client.
    pub(super) fn submit(&mut self, request: &[u8]) {
        if self.follows {
            return send(&mut self.peers[0], FORWARDED, [request, &[]]);
        }
        self.propose(request, None);
        self.own.push_back(self.last);
    }

    /// Takes a sync of an own client.
    pub(super) fn sync(&mut self) {
        if self.follows {
            return send(&mut self.peers[0], SYNC, [&[], &[]]);
        }
        self.own.push_back(self.last);
    }

    fn propose(&mut self, request: &[u8], origin: Option<usize>) {
        for (peer, link) in self.peers.iter_mut().enumerate() {
            send(link, if origin == Some(peer) { RETURNED } else { PROPOSED }, [request, &[0; RECORD_EXTRA]]);
        }
        self.records.extend_from_slice(request);
        self.records.extend_from_slice(&[0; RECORD_EXTRA]);
        self.last += 1;
    }

    /// Handles the whole packets that have come from `peer`.
    pub(super) fn receive(&mut self, peer: usize) {
        let (mut input, mut at) = (std::mem::take(&mut self.peers[peer].input), 0);
        while let Some(length) = wire::whole_frame(&input[at..]) {
            match &input[at + 4..][..length] {
                [FORWARDED, request @ ..] => self.propose(request, Some(peer)),
                [kind @ (PROPOSED | RETURNED), record @ ..] => {
                    self.records.extend_from_slice(record);
                    self.last += 1;
                    self.own.extend((*kind == RETURNED).then_some(self.last));
                }
                [SYNC] if self.follows => self.own.push_back(self.last),
                [SYNC] => send(&mut self.peers[peer], SYNC, [&[], &[]]),
                packet => {
                    let number = packet.last_chunk().map_or(0, |number| u64::from_be_bytes(*number));
                    self.confirmed = self.confirmed.max(number);
                }
            }
            at += 4 + length;
        }
        input.drain(..at);
        self.peers[peer].input = input;
    }

    /// Acknowledges or commits, and sends what waits for each peer. Returns how many writes of own clients are done.
    pub(super) fn advance(&mut self, durable: u64) -> u64 {
        let done = if self.peers.is_empty() { durable } else { durable.min(self.confirmed) };
        let (kind, number) = if self.follows { (ACKNOWLEDGED, durable) } else { (COMMITTED, done) };
        let is_new = std::mem::replace(&mut self.announced, number) < number;
        for link in &mut self.peers {
            if is_new {
                send(link, kind, [&number.to_be_bytes(), &[]]);
            }
            link.flush();
        }
        while self.own.pop_front_if(|own| *own <= done).is_some() {
            self.answered += 1;
        }
        self.answered
    }
}
