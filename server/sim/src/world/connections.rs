//! The servers' side of client connections: bytes in, [`zk_core::client::ClientConn`] in between, commands and bytes out.

use bytes::Bytes;
use zk_core::client::CloseReason;
use zk_core::input::{ConnId, Input};
use zk_core::shared::Service;
use zk_jute::SessionId;

use super::World;
use crate::client::{Link, Proxy, SimClient};
use crate::clock::{MS, Nanos};
use crate::event::Event;
use crate::oracle::Violation;
use crate::oracle::sessions::Sessions;

/// The length and the xid of the answer to a ping.
const PING_ANSWER: [u8; 8] = [0, 0, 0, 16, 255, 255, 255, 254];

impl World {
    pub(super) fn reaches_server(&mut self, id: usize, connection: u64, bytes: Option<Bytes>) {
        let now = self.event_queue.now();
        let current = self.clients[id].connection == connection && self.clients[id].link != Link::Down;
        let node = self.clients[id].node;
        let Some(conn) = self.server_conn(id, connection, bytes.is_some() && current, now) else {
            if current {
                self.event_queue.after(MS, Event::ToClient { client: id, connection, bytes: None });
            }
            return;
        };
        let node = conn.0.unwrap_or(node);
        let Some(process) = &mut self.node_mut(node).proc else { return };
        if let Some(server) = process.conns.get_mut(&conn.1) {
            match bytes {
                Some(bytes) => server.input.extend_from_slice(&bytes),
                None => server.conn.close(CloseReason::PeerClosed("end of stream".to_owned())),
            }
            process.waken.insert(conn.1);
        }
        self.settle(node);
    }

    /// Where the client's connection ends: an existing one on any member, or a new one if `create`.
    fn server_conn(
        &mut self,
        id: usize,
        connection: u64,
        create: bool,
        now: Nanos,
    ) -> Option<(Option<i64>, ConnId)> {
        for node in &self.nodes {
            if let Some(conn) = node.proc.as_ref().and_then(|process| process.conn_of(id, connection)) {
                return Some((Some(node.id), conn));
            }
        }
        let SimClient { node, link, ref mut proxy, .. } = self.clients[id];
        let dials = |proxy: &mut Proxy| std::mem::take(&mut proxy.dials);
        if !create || !proxy.as_mut().map_or(link == Link::Connecting, dials) {
            return None;
        }
        let node = self.node_mut(node);
        let local = node.clock.at(now);
        let conn = node.next_conn();
        node.proc.as_mut()?.accept(conn, id, connection, local);
        Some((None, conn))
    }

    /// An administrator sends the connections of `id` away.
    pub(crate) fn shed(&mut self, id: i64) {
        let now = self.event_queue.now();
        let node = self.node_mut(id);
        let Some(process) = node.proc.as_mut().filter(|_| node.paused_until.is_none()) else { return };
        for (conn, server) in process.conns.iter_mut().filter(|(_, server)| server.conn.session().is_some()) {
            server.conn.send_away(node.clock.at(now), CloseReason::Shed);
            process.waken.insert(*conn);
        }
        self.settle(id);
    }

    /// Lets every connection that has news go on, until none has.
    pub(super) fn drive_conns(&mut self, id: i64) {
        while let Some(process) = &mut self.node_mut(id).proc {
            let Some(conn) = process.waken.pop_first() else { return };
            self.drive_conn(id, conn);
        }
    }

    fn drive_conn(&mut self, id: i64, conn: ConnId) {
        let now = self.event_queue.now();
        let node = self.node_mut(id);
        let local = node.clock.at(now);
        let Some(server) = node.proc.as_mut().and_then(|process| process.conns.get_mut(&conn)) else {
            return;
        };
        // The server keeps some connections on the fast path, and lets them go on elsewhere when they need time.
        let may_be_brief = conn.0.is_multiple_of(2);
        if may_be_brief {
            server.conn.begin_fast_path();
        }
        server.conn.drive_alone(local, &mut server.input);
        if may_be_brief && server.conn.must_leave_fast_path() {
            server.conn.end_fast_path();
            server.conn.drive_alone(local, &mut server.input);
        }
        let commands: Vec<_> = server.conn.drain_commands().collect();
        server.registered |= !commands.is_empty();
        let output = Bytes::copy_from_slice(server.conn.output());
        let mut answers = output.windows(PING_ANSWER.len()).any(|bytes| bytes == PING_ANSWER);
        server.conn.take_reads(|_, _| answers = true);
        let answered = server.conn.session().filter(|_| answers);
        let more = server.conn.output_full();
        server.conn.consume_output(output.len());
        let reason = server.conn.closing().cloned();
        let (closed, had_session) = (reason.is_some(), server.conn.session().is_some());
        let (client, connection) = (server.client, server.connection);
        if closed && let Some(process) = &mut node.proc {
            process.conns.remove(&conn);
        } else if more && let Some(process) = &mut node.proc {
            process.waken.insert(conn);
        }
        if let Some(reason) = reason.as_ref().filter(|_| had_session) {
            self.oracles.check(self.oracles.busy.closed(id, reason));
        }
        if let Some(reason) = &reason {
            self.oracles.check(self.check_owner(id, reason));
        }
        if let Some(CloseReason::Internal(text)) = reason {
            let text = format!("{id} closed a connection of client {client}: {text}");
            self.oracles.check(Err(Violation::new("AnswersInOrder", text)));
        }
        if let Some(session) = answered {
            self.check_answer(id, client, connection, session);
        }
        if !output.is_empty() {
            self.server_sends(client, connection, Some(output));
        }
        if closed {
            self.server_sends(client, connection, None);
        }
        for command in commands {
            self.input_only(id, Input::Client { conn, command });
            self.check_applied(id);
        }
    }

    /// `id` has answered a read or a ping.
    fn check_answer(&mut self, id: i64, client: usize, connection: u64, session: SessionId) {
        let holds =
            self.node(id).proc.as_ref().is_some_and(|process| process.shared.service() == Service::Parking);
        // With little memory, the chunks of an earlier answer may leave now.
        if holds && !self.options.little_memory {
            self.oracles.check(Err(Violation::new(
                "SilentInHold",
                format!("{id} answers {session} without a leader"),
            )));
        }
        let (client, timing) = (&self.clients[client], self.options.timing);
        let timeout_ms = client.timeout_ms as u64;
        let kept_alive = client.connection == connection && client.neglected != connection;
        if kept_alive && timing.lease_ms(timeout_ms) == timeout_ms / 3 {
            self.oracles.check(Sessions::answered(id, session, &self.oracles.model));
        }
    }

    fn server_sends(&mut self, id: usize, connection: u64, bytes: Option<Bytes>) {
        let now = self.event_queue.now();
        let delay = self.client_prng.between(self.options.delays.least, self.options.delays.most);
        let Some(client) = self.clients.get_mut(id) else { return };
        client.to_client = client.to_client.max(now + delay);
        let at = client.to_client;
        self.event_queue.at(at, Event::ToClient { client: id, connection, bytes });
    }
}
