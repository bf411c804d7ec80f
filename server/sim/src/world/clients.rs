//! The clients of the world: their connections and requests, and the checks of their answers.

use bytes::Bytes;
use zk_core::shared::Extensions;
use zk_core::time::Instant;
use zk_jute::keeper::{FEATURE_FLAGS, Xids};
use zk_jute::request::{ConnectResponse, ReplyHeader, Request, Response, WatcherEvent, xid};
use zk_jute::{OpCode, Reader, SessionId, Zxid};

use super::World;
use crate::client::{Link, Pending, SimClient};
use crate::clock::{MS, Nanos};
use crate::event::Event;
use crate::history::{Operation, Outcome};
use crate::oracle::replies::Answer;
use crate::oracle::watches::Watched;
use crate::oracle::{Violation, keeper};

impl World {
    /// A leader announces nothing once a voter without the extensions has joined it.
    fn check_plain_voter(&self, plain: i64) -> Result<(), Violation> {
        let serving = |id| self.peer_status(id).filter(|peer_status| peer_status.serving);
        // A reconfiguration may take the plain member out of the voters.
        let joined = serving(plain).filter(|_| !self.options.rules.reconfig_enabled);
        let leader = joined.and_then(|own| {
            own.leader.filter(|id| serving(id.0).is_some_and(|its| its.current_epoch == own.current_epoch))
        });
        let process = leader.and_then(|id| self.node(id.0).proc.as_ref());
        if process.is_some_and(|leader| leader.shared.extensions() == Extensions::Announced) {
            return Err(Violation::new(
                "AnnouncedByAll",
                format!("the leader of {plain} announces extensions that {plain} lacks"),
            ));
        }
        Ok(())
    }

    /// Adds a client; it acts once [`Event::Client`] comes.
    pub(crate) fn add_client(&mut self) -> usize {
        let id = self.clients.len();
        let is_wide = self.options.keeper && self.options.plain_member.is_none() && id.is_multiple_of(2);
        self.clients.push(SimClient {
            proxied: self.options.proxied,
            xids: if is_wide { Xids::Wide } else { Xids::Narrow },
            ..SimClient::new(id, self.options.session_timeout_ms)
        });
        id
    }

    /// The client's next step: connect, or ask, or ping, or give up waiting.
    pub(super) fn step_client(&mut self, id: usize) {
        let now = self.event_queue.now();
        // Never so long that a ping would come too late.
        let longest = (2 * self.options.think / MS).min(self.clients[id].timeout_ms as u64 / 6).max(1);
        let next = self.client_prng.between(1, longest) * MS;
        self.event_queue.after(next, Event::Client { client: id });
        let client = &self.clients[id];
        if client.stalled_until > now {
            return;
        }
        // A real client waits for as long as its pings are answered.
        let max_wait = if self.options.only_busy { Nanos::MAX } else { client.timeout_ms as u64 * MS };
        let waits = client.pending.front().is_some_and(|pending| now - pending.since > max_wait);
        match client.link {
            Link::Down if !client.scripted => self.client_connects(id, None),
            Link::Down => {}
            Link::Connecting if now.saturating_sub(client.last_sent) > max_wait => self.client_hangs_up(id),
            Link::Connecting => {}
            Link::Up if waits => self.client_hangs_up(id),
            Link::Up => (0..self.options.burst()).for_each(|_| self.client_asks(id)),
        }
    }

    fn client_asks(&mut self, id: usize) {
        let now = self.event_queue.now();
        let client = &self.clients[id];
        let idle = now - client.last_sent > client.timeout_ms as u64 * MS / 3;
        let headroom = client.pending.len() < self.options.pipeline();
        let closing = client.pending.back().is_some_and(|pending| pending.request == Request::CloseSession);
        if self.faults_enabled && !client.scripted && headroom && !closing {
            // Some libraries ping although they are busy.
            if self.client_prng.chance(100) {
                self.client_pings(id);
            }
            let heavy = self.options.slowness.and_then(|slowness| self.workload.heavy(id, slowness));
            let request =
                heavy.unwrap_or_else(|| self.workload.next_in_dialect(id, self.clients[id].speaks_keeper));
            self.client_requests(id, request);
        } else if idle {
            self.client_pings(id);
        }
    }

    pub(crate) fn client_pings(&mut self, id: usize) {
        self.client_sends(id, self.clients[id].request_frame(xid::PING, &Request::Ping));
    }

    /// Sends one request of the application.
    pub(crate) fn client_requests(&mut self, id: usize, request: Request) {
        let now = self.event_queue.now();
        let committed_when_sent = self.oracles.committed.last();
        let client = &mut self.clients[id];
        let (xid, bytes) = client.request(&request);
        let session = client.session;
        self.oracles.model.asked(session, xid);
        let operation = Operation {
            client: id,
            session,
            xid,
            request: request.clone(),
            invoked: now,
            outcome: Outcome::Open,
        };
        let number = Some(self.history.invoked(operation));
        if self.trace.keeps_lines() {
            self.trace.note(now, &format!("client {id} asks {xid} {request:?}"));
        }
        self.clients[id].pending.push_back(Pending { xid, request, number, committed_when_sent, since: now });
        self.client_sends(id, bytes);
    }

    /// Dials a member: the given one, or any.
    pub(crate) fn client_connects(&mut self, id: usize, node: Option<i64>) {
        let members = self.nodes.len() as u64;
        let node = node.unwrap_or_else(|| self.client_prng.between(1, members) as i64);
        self.clients[id].known = self.oracles.model.had(self.clients[id].session);
        self.note_dialling(id, node);
        let bytes = self.clients[id].connect(node);
        self.start_proxy(id);
        self.client_sends(id, bytes);
    }

    /// The client closes its connection. The results of its open requests stay unknown.
    pub(crate) fn client_hangs_up(&mut self, id: usize) {
        let connection = self.clients[id].connection;
        let at = self.clients[id].to_server.max(self.event_queue.now() + MS);
        self.event_queue.at(at, Event::ToServer { client: id, connection, bytes: None });
        self.client_down(id);
    }

    /// The client gives its connection up, and the server does not notice. Its last request arrives up to `late` later.
    pub(crate) fn client_abandons(&mut self, id: usize, late: Nanos) {
        if self.clients[id].link == Link::Up && !self.clients[id].scripted {
            let (request, before) = (self.workload.next(id), self.clients[id].to_server);
            self.clients[id].to_server = before.max(self.event_queue.now() + late);
            self.client_requests(id, request);
            self.clients[id].to_server = before;
        }
        self.client_down(id);
    }

    pub(super) fn client_down(&mut self, id: usize) {
        let now = self.event_queue.now();
        let client = &mut self.clients[id];
        (client.link, client.proxy) = (Link::Down, None);
        client.connection += 1;
        for pending in std::mem::take(&mut client.pending) {
            if let Some(number) = pending.number {
                self.history.closed(number, Outcome::Unknown { at: now });
            }
        }
    }

    pub(crate) fn client_sends(&mut self, id: usize, bytes: Bytes) {
        let now = self.event_queue.now();
        let client = &mut self.clients[id];
        if client.link == Link::Up && now - client.last_sent > client.timeout_ms as u64 * MS / 2 {
            client.neglected = client.connection;
        }
        client.last_sent = now;
        match &mut client.proxy {
            Some(proxy) => {
                proxy.relay.client_sent(Instant(now), &bytes);
                self.proxy_sends(id);
            }
            None => self.send_to_server(id, Some(bytes)),
        }
    }

    /// `None` closes the connection.
    pub(super) fn send_to_server(&mut self, id: usize, bytes: Option<Bytes>) {
        let delay = self.client_prng.between(self.options.delays.least, self.options.delays.most);
        let client = &mut self.clients[id];
        client.to_server = client.to_server.max(self.event_queue.now() + delay);
        self.event_queue
            .at(client.to_server, Event::ToServer { client: id, connection: client.connection, bytes });
    }

    pub(super) fn reaches_client(&mut self, id: usize, connection: u64, bytes: Option<Bytes>) {
        let client = &self.clients[id];
        if client.connection != connection || client.link == Link::Down {
            return;
        }
        match bytes {
            _ if client.proxy.is_some() => self.reaches_proxy(id, bytes),
            Some(bytes) => self.client_receives(id, &bytes),
            // A closed session's connection ends without a word; the session is over either way.
            None => self.client_down(id),
        }
    }

    pub(super) fn client_receives(&mut self, id: usize, bytes: &[u8]) {
        let client = &mut self.clients[id];
        client.input.extend_from_slice(bytes);
        while self.clients[id].link != Link::Down {
            let Some(frame) = self.clients[id].next_frame() else { return };
            let result = match self.clients[id].link {
                Link::Connecting => self.client_connected(id, frame),
                Link::Up => self.client_reads(id, frame),
                Link::Down => Ok(()),
            };
            self.oracles.check(result);
        }
    }

    fn client_connected(&mut self, id: usize, frame: Bytes) -> Result<(), Violation> {
        let response = ConnectResponse::decode(&mut Reader::new(frame))
            .map_err(|error| Violation::new("Codec", format!("a connect response: {error}")))?;
        let client = &mut self.clients[id];
        if response.session_id == 0 {
            let session = client.session;
            client.forget_session();
            if client.known {
                self.oracles.sessions.told_expired(session, self.event_queue.now());
            }
            self.oracles.watches.forget(session);
            self.note(&format!("client {id} session {session} is gone"));
            self.client_down(id);
            return Ok(());
        }
        let session = SessionId(response.session_id);
        let resumed = client.session == session;
        client.session = session;
        client.password = response.password;
        client.link = Link::Up;
        let node = client.node;
        if resumed && client.known && self.options.orders_connections() {
            // Every second client counts anew on each connection, as kazoo does.
            if id % 2 == 1 && !client.scripted {
                client.next_xid = 1;
            }
            self.oracles.sessions.resumed(session, client.next_xid, self.oracles.committed.last());
        }
        self.note(&format!(
            "client {id} {} session {session} at {node}",
            if resumed { "resumes" } else { "has" }
        ));
        if resumed {
            self.client_sets_watches(id);
        }
        if self.options.keeper {
            self.client_requests(id, Request::GetData { path: FEATURE_FLAGS.into(), watch: false });
        }
        self.check_stranger(id, session, !resumed)
    }

    /// After a reconnection the client library tells the new server what it watches.
    fn client_sets_watches(&mut self, id: usize) {
        let session = self.clients[id].session;
        let Watched { data, exist, child, persistent } = self.oracles.watches.of(session);
        if data.is_empty() && exist.is_empty() && child.is_empty() && persistent.is_empty() {
            return;
        }
        self.oracles.watches.replay_begins(session);
        let relative_zxid = self.clients[id].last_zxid;
        let request = if persistent.is_empty() {
            Request::SetWatches { relative_zxid, data, exist, child }
        } else {
            let persistent_recursive = Vec::new();
            Request::SetWatches2 { relative_zxid, data, exist, child, persistent, persistent_recursive }
        };
        let since = self.event_queue.now();
        let pending =
            Pending { xid: xid::SET_WATCHES, request, number: None, committed_when_sent: Zxid::ZERO, since };
        self.client_sends(id, self.clients[id].request_frame(xid::SET_WATCHES, &pending.request));
        self.clients[id].pending.push_front(pending);
    }

    fn client_reads(&mut self, id: usize, frame: Bytes) -> Result<(), Violation> {
        let codec = |text: String| Violation::new("Codec", text);
        let (header, mut reader) = self.clients[id].reply_header(frame).map_err(codec)?;
        if self.trace.keeps_lines() {
            let now = self.event_queue.now();
            self.trace.note(
                now,
                &format!("client {id} gets {} err {} zxid {:x}", header.xid, header.err, header.zxid),
            );
        }
        match header.xid {
            xid::PING => Ok(()),
            xid::NOTIFICATION => {
                let event =
                    WatcherEvent::decode(&mut reader).map_err(|error| codec(format!("an event: {error}")))?;
                self.say(&format!("client {id} event {} {}", event.kind, event.path));
                let session = self.clients[id].session;
                self.oracles.watches.fired(session, &event, &self.oracles.model)
            }
            _ => self.client_answered(id, header, reader),
        }
    }

    fn client_answered(
        &mut self,
        id: usize,
        header: ReplyHeader,
        mut reader: Reader,
    ) -> Result<(), Violation> {
        let turn = self.clients[id].pending.front().map(|pending| pending.xid);
        let Some(pending) = self.clients[id].pending.pop_front_if(|pending| pending.xid == header.xid) else {
            let text = format!("client {id} got the answer {} while {turn:?} is due", header.xid);
            return Err(Violation::new("AnswersInOrder", text));
        };
        let op = pending.request.op();
        let has_body = header.err == 0 || op == OpCode::Multi;
        let response = if has_body && reader.remaining() > 0 {
            let decoded = Response::decode(op, &mut reader);
            Some(decoded.map_err(|error| Violation::new("Codec", format!("the answer to {op:?}: {error}")))?)
        } else {
            None
        };
        self.account_answer(id, &pending, header, response.as_ref())
    }

    fn account_answer(
        &mut self,
        id: usize,
        pending: &Pending,
        header: ReplyHeader,
        response: Option<&Response>,
    ) -> Result<(), Violation> {
        let client = &mut self.clients[id];
        let session = client.session;
        if header.zxid > 0 {
            client.last_zxid = client.last_zxid.max(header.zxid);
        }
        let zxid = Zxid(header.zxid);
        if let Some(number) = pending.number {
            let outcome = Outcome::Answered { at: self.event_queue.now(), zxid, err: header.err };
            self.history.closed(number, outcome);
            self.say(&format!("client {id} {:?} -> err {} at {zxid}", pending.request.op(), header.err));
        }
        let answer = Answer {
            client: id,
            session,
            request: &pending.request,
            header,
            response,
            committed_when_sent: pending.committed_when_sent,
        };
        if matches!(&pending.request, Request::GetData { path, .. } if **path == *FEATURE_FLAGS) {
            self.clients[id].speaks_keeper = header.err == 0;
            return self
                .options
                .plain_member
                .map_or_else(|| keeper::check_flags(&answer), |plain| self.check_plain_voter(plain));
        }
        self.oracles.answered(&answer)?;
        if pending.request == Request::CloseSession && header.err == 0 {
            self.oracles.watches.forget(session);
            self.client_hangs_up(id);
            self.clients[id].forget_session();
        }
        Ok(())
    }
}
