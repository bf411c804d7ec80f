//! The sessions that a leader closes in chunks.
//!
//! One transaction that deleted all ephemeral nodes of a very large session would silence Java members, which
//! cannot end such a session at all (ZOOKEEPER-4306). So the leader prepares the same `closeSession` again
//! and again. Each time gives a *chunk* that deletes some nodes, and the last gives the close itself. A
//! session has one chunk in flight, so other requests are proposed between two.

use std::collections::VecDeque;

use zk_jute::{SessionId, Zxid};

use crate::ids::LinkId;
use crate::pipeline::ProposedRequest;
use crate::time::Instant;

#[derive(Debug)]
struct OpenClose {
    request: ProposedRequest,
    /// The link of the learner that has forwarded the request.
    link: Option<LinkId>,
    /// The next chunk waits until this one is applied.
    last_chunk: Zxid,
    /// The earliest time of the next chunk.
    not_before: Instant,
}

/// The closes that are under way, in the order of their last chunks. Bound: the sessions.
#[derive(Debug, Default)]
pub(super) struct OpenCloses {
    queue: VecDeque<OpenClose>,
    applied: Zxid,
}

impl OpenCloses {
    /// Records that `request` has to be prepared again when `last_chunk` is applied, and at `not_before` at the earliest. A pause
    /// gives a learner time to repeat its client's request after a change of the leader or the link.
    pub(super) fn add(
        &mut self,
        request: ProposedRequest,
        link: Option<LinkId>,
        last_chunk: Zxid,
        not_before: Instant,
    ) {
        self.queue.push_back(OpenClose { request, link, last_chunk, not_before });
    }

    /// Returns true if the session of `request` is being closed. Its `closeSession` will then answer this request.
    pub(super) fn join(&mut self, request: &ProposedRequest, link: Option<LinkId>) -> bool {
        let Some(open) = self.queue.iter_mut().find(|open| open.request.session == request.session) else {
            return false;
        };

        // The last transaction can answer only one request, because it has one cxid. The newest is the one that a client may wait
        // for.
        open.request = request.clone();
        open.link = link;
        true
    }

    /// Makes the closes of `link` those of the server itself. They go on at `not_before`, so that their requests can come again.
    pub(super) fn link_ended(&mut self, link: LinkId, not_before: Instant) {
        for open in self.queue.iter_mut().filter(|open| open.link == Some(link)) {
            // A `closeSession` with cxid 0 is one that no client has sent, like an expiry. If the learner connects again and
            // repeats the request in time, `join` makes it the client's again.
            open.request.cxid = 0;
            open.link = None;
            open.not_before = not_before;
        }
    }

    pub(super) fn contains(&self, session: SessionId) -> bool {
        self.queue.iter().any(|open| open.request.session == session)
    }

    pub(super) const fn applied(&mut self, zxid: Zxid) {
        self.applied = zxid;
    }

    /// When [`Self::take_due`] has a request. `None` without a close, and while the first one waits for its last chunk. Only the
    /// first close counts: chunks are applied in the order of the queue, so the sessions take turns. Its `not_before` therefore
    /// delays the others too.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let next = self.queue.front()?;
        if next.last_chunk <= self.applied { Some(next.not_before) } else { None }
    }

    /// Takes the request whose next chunk is due, with its link.
    pub(super) fn take_due(&mut self, now: Instant) -> Option<(ProposedRequest, Option<LinkId>)> {
        if now < self.deadline()? {
            return None;
        }

        let open = self.queue.pop_front()?;
        Some((open.request, open.link))
    }
}
