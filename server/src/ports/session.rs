//! One client connection. Its task moves bytes between the socket and a [`ClientConn`], the protocol without
//! I/O.
//!
//! The task answers reads from the shared tree. In one round it parses all that was received, hands the
//! requests for the core to the driver in one message, and writes all answers at once. While it has a
//! [permit](super::loop_permits), it runs on the loop.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use tokio::io::AsyncWriteExt;
use tokio::time::{Instant, Sleep, sleep, timeout};
use zk_core::Input;
use zk_core::client::{ClientConn, CloseReason, ConnInfo};
use zk_core::input::ClientCommand;
use zk_core::intake::InputPriority;
use zk_core::time::Now;
use zk_jute::records::Id;
use zk_member_api::insight;

use super::client_port::ClientPort;
use super::loop_permits::{ConnectionActivity, LoopPermit};
use crate::handle::Message;
use crate::mailbox::Mailbox;
use crate::metrics::RecentSummaries;
use crate::net::connections::Admission;
use crate::net::read_ahead::ReadAhead;
use crate::net::stream::Stream;

/// Bytes read at once from a client that sends much.
const READ_CHUNK: usize = 64 << 10;
/// Bytes read at once from any other client: thousands of idle connections must not hold thousands of large
/// buffers.
pub(super) const READ_LITTLE: usize = 4 << 10;
/// A connection keeps its thread for so many rounds of answers, or so many milliseconds. A round fills the
/// output once. Without this, a client that reads as fast as it is answered would keep the thread.
const ROUNDS_AT_ONCE: usize = 8;
const TIME_SLICE_MS: u64 = 1;
/// A request of this size goes to the driver alone, so that the core can pause after it.
const LARGE_REQUEST: usize = 64 << 10;
/// How long a closing connection waits for a client that does not read.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a closing connection may stay open.
const CLOSE_LIMIT: Duration = Duration::from_secs(30);

fn is_large(input: &Input) -> bool {
    matches!(input, Input::Client { command: ClientCommand::Request(request), .. } if request.body.len() >= LARGE_REQUEST)
}

#[derive(PartialEq, Eq)]
enum RunEnd {
    Closes,
    Moves,
}

/// One connection that speaks the client protocol.
pub(super) struct ClientConnection {
    port: Arc<ClientPort>,
    permit: Option<LoopPermit>,
    activity: ConnectionActivity,
    stream: Stream,
    conn: ClientConn,
    mailbox: Arc<Mailbox>,
    admission: Admission,
    /// Received and not parsed. Bound: the request that the connection has admitted, and one chunk.
    input: BytesMut,
    read_ahead: ReadAhead,
    /// Bytes to read next.
    read_size: usize,
    /// The driver knows the mailbox.
    is_registered: bool,
    /// What reports show of this connection. It is published again only after a change.
    published_info: ConnInfo,
    published_ids: Arc<[Id]>,
    recent_summaries: RecentSummaries,
}

impl ClientConnection {
    /// Serves the connection in a task of its own. `input` has its first bytes.
    pub(super) fn start(
        port: Arc<ClientPort>,
        stream: Stream,
        conn: ClientConn,
        admission: Admission,
        input: BytesMut,
    ) {
        let mut session = Box::new(Self {
            permit: None,
            activity: ConnectionActivity::new(port.clock.mono()),
            stream,
            mailbox: Arc::new(Mailbox::new(conn.inbox())),
            published_info: conn.info(),
            conn,
            admission,
            input,
            read_ahead: ReadAhead::new(&port.read_ahead),
            port,
            read_size: READ_LITTLE,
            is_registered: false,
            published_ids: Arc::default(),
            recent_summaries: RecentSummaries::default(),
        });
        session.conn.set_waker(session.mailbox.clone().into());
        // If this server stood still, the client may have left long ago, and have its session at another one.
        if ClientConn::resumes(&session.input) && session.stream.has_ended() {
            session.connection_lost(&io::ErrorKind::UnexpectedEof.into());
        }
        session.spawn();
    }

    /// Goes on in a new task: on the loop with a permit, and else on the threads for clients.
    fn spawn(mut self: Box<Self>) {
        self.port.permits.runtime(self.permit.as_ref()).clone().spawn(async move {
            if self.permit.is_none() {
                self.conn.end_fast_path();
            }

            if self.conn.closing().is_none() && self.run().await == RunEnd::Moves {
                self.stream.move_to(self.port.permits.runtime(self.permit.as_ref()));
                self.spawn();
            } else if self.permit.take().is_some() {
                // A connection ends off the loop.
                self.spawn();
            } else {
                self.finish().await;
            }
        });
    }

    /// Takes a permit or gives it up, after a time slice that began at `began`. True if the connection has to
    /// move.
    fn update_permit(&mut self, began: zk_core::time::Instant) -> bool {
        let (now, is_on_loop) = (self.port.clock.mono(), self.permit.is_some());
        if self.conn.must_leave_fast_path() {
            self.activity.note_long_work();
        }

        let is_one_too_many = self.permit.as_ref().is_some_and(|permit| permit.is_one_too_many(now));
        if self.activity.wants_permit(began, now, is_on_loop) == is_on_loop && !is_one_too_many {
            return false;
        }

        if is_on_loop {
            self.permit = None;
            return true;
        }
        let Some(permit) = self.port.permits.take() else { return false };
        if !self.conn.begin_fast_path() {
            return false;
        }
        self.permit = Some(permit);
        true
    }

    /// Returns when the connection closes or moves.
    async fn run(&mut self) -> RunEnd {
        let mut deadline = std::pin::pin!(sleep(Duration::ZERO));
        let mut armed = None;
        loop {
            let began = self.port.clock.now();
            let has_more = self.run_time_slice(began);
            if self.conn.closing().is_some() {
                return RunEnd::Closes;
            }
            if self.update_permit(began.mono) {
                return RunEnd::Moves;
            }
            if has_more {
                tokio::task::yield_now().await;
                continue;
            }

            // A deadline that moved later is set only when the old one has passed, because it moves with
            // nearly every request.
            let wanted = self.conn.next_deadline();
            if deadline.is_elapsed() || wanted < armed {
                armed = wanted;
                self.arm(deadline.as_mut());
            }

            let writing = !self.conn.output().is_empty() || self.stream.wants_flush();
            let reading = self.conn.wants_input() || self.conn.looks_ahead();
            tokio::select! {
                ready = self.read_ahead.readable(self.stream.readable()), if reading => match ready {
                    Ok(()) => self.receive(),
                    Err(error) => self.connection_lost(&error),
                },
                room = self.read_ahead.room(self.stream.readable()), if !reading => {
                    let read_socket = |buffer: &mut BytesMut| self.stream.try_read_buf(buffer);
                    if let Err(error) = room.and_then(|room| self.read_ahead.fill(room, read_socket)) {
                        self.connection_lost(&error);
                    }
                }
                ready = self.stream.writable(), if writing => {
                    if let Err(error) = ready {
                        self.connection_lost(&error);
                    }
                }
                () = self.mailbox.woken() => {}
                () = self.port.request_slot_freed.notified(), if self.conn.waits_for_place() => {}
                () = deadline.as_mut() => self.conn.on_tick(self.port.clock.now()),
            }
        }
    }

    /// Does all work that needs no waiting, for one time slice at most. Returns true if there is more to
    /// do.
    fn run_time_slice(&mut self, began: Now) -> bool {
        for round in 0..ROUNDS_AT_ONCE {
            let now = if round == 0 { began } else { self.port.clock.now() };
            if now.mono.ms_since(began.mono) >= TIME_SLICE_MS {
                break;
            }

            if self.admission.view.take_reset() {
                self.conn.reset_stats();
            }
            if self.admission.view.is_shed() {
                self.conn.send_away(now, CloseReason::Shed);
            }
            self.conn.set_metered(self.port.admin.viewers.any());

            // A waiting handshake takes no input, but must notice if its client has left.
            if self.conn.handshake_waits() && self.input.len() < READ_LITTLE {
                self.receive();
            }

            self.conn.set_overloaded(self.port.is_overloaded());
            self.conn.drive(now, &mut self.input);
            self.port.wake_waiting_connection();
            self.pass_commands();
            self.publish();

            // A full output is long work, so the connection leaves the loop before it sends that.
            let was_full = self.conn.output_full();
            if was_full {
                self.activity.note_long_work();
                if self.permit.is_some() {
                    return true;
                }
            }

            let sent = self.send(now);
            // A client that reads its answers is alive, which the core must learn.
            self.pass_commands();

            if self.conn.has_more() {
                continue;
            }
            if !sent {
                return false;
            }
            // Sent answers make room in the output. Parsed requests, messages of the core and bytes in
            // `input` may have waited for that, and nothing else would wake them: the socket may stay silent,
            // and the core wakes a connection only if its inbox was empty.
            if !was_full && !self.input_may_go_on() {
                return false;
            }
        }
        true
    }

    /// True if another round would find a request in `input`.
    fn input_may_go_on(&self) -> bool {
        self.conn.wants_input() && !self.frame_is_incomplete()
    }

    /// True if the first frame is incomplete, so that another round would do nothing.
    fn frame_is_incomplete(&self) -> bool {
        let Some(length) = self.input.first_chunk::<4>() else { return true };
        usize::try_from(i32::from_be_bytes(*length)).is_ok_and(|len| self.input.len() < 4 + len)
    }

    /// Hands the commands for the core to the driver, in one message, and long work to its threads.
    fn pass_commands(&mut self) {
        if let Some(work) = self.conn.take_long_work() {
            self.port.long_work.spawn_blocking(|| work.run());
        }

        let conn = self.conn.id();
        let mut inputs: Vec<_> =
            self.conn.drain_commands().map(|command| Input::Client { conn, command }).collect();
        // Sent separately, because they do not wait behind requests.
        inputs
            .extract_if(.., |input| InputPriority::of(input) == InputPriority::First)
            .for_each(|touch| self.port.driver.input(touch));
        if inputs.is_empty() {
            return;
        }

        if !self.is_registered {
            self.is_registered = true;
            self.port.driver.send(Message::ClientOpened { conn, mailbox: self.mailbox.clone() });
        }

        self.activity.wrote(inputs.len());
        self.port.metrics.core_queue.enter(inputs.len());
        let queued = self.port.clock.mono();
        if inputs.len() > 1 && inputs.iter().any(is_large) {
            for input in inputs {
                self.port.driver.send(Message::Requests { queued, inputs: vec![input] });
            }
        } else {
            self.port.driver.send(Message::Requests { queued, inputs });
        }
    }

    /// Sends the output. Returns true if any was sent.
    fn send(&mut self, now: Now) -> bool {
        let mut sent_any = false;
        while !self.conn.output().is_empty() {
            match self.write_output() {
                Ok(sent) => {
                    self.conn.consume_output(sent);
                    sent_any = true;
                    if self.read_ahead.socket_took_output() {
                        self.conn.on_progress(now);
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    self.read_ahead.socket_is_full();
                    break;
                }
                Err(error) => {
                    self.connection_lost(&error);
                    break;
                }
            }
        }

        if let Err(error) = self.stream.try_flush()
            && error.kind() != io::ErrorKind::WouldBlock
        {
            self.connection_lost(&error);
        }
        sent_any
    }

    fn write_output(&mut self) -> io::Result<usize> {
        self.stream.try_write_packets(self.conn.output(), self.conn.output_before_last_packet())
    }

    fn receive(&mut self) {
        // Frees the memory that a burst of requests needed.
        if self.input.is_empty() && self.read_size == READ_LITTLE && self.input.capacity() > 2 * READ_LITTLE {
            self.input = BytesMut::new();
        }

        // A large request gets one buffer of its size, which ends with it.
        let missing = (4 + self.conn.admitted_len()).saturating_sub(self.input.len());
        if self.conn.admitted_len() < READ_CHUNK {
            self.input.reserve(self.read_size);
        } else if self.input.capacity() - self.input.len() < missing {
            let mut whole = BytesMut::with_capacity(self.input.len() + missing);
            whole.extend_from_slice(&self.input);
            self.input = whole;
        }

        match self.read_ahead.read(&mut self.input, |buffer| self.stream.try_read_buf(buffer)) {
            Ok(0) => self.conn.close(CloseReason::PeerClosed("end of stream".to_owned())),
            Ok(bytes) => {
                self.port.metrics.bytes_received.add(bytes as u64);
                let reads_more = bytes >= self.read_size
                    && self.conn.admitted_len() < READ_CHUNK
                    && self.port.shared.requests.has_headroom();
                self.read_size = if reads_more { READ_CHUNK.min(2 * self.read_size) } else { READ_LITTLE };
                self.conn.on_progress(self.port.clock.now());
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => self.connection_lost(&error),
        }
    }

    fn connection_lost(&mut self, error: &io::Error) {
        self.conn.close(CloseReason::PeerClosed(error.to_string()));
    }

    fn arm(&self, deadline: std::pin::Pin<&mut Sleep>) {
        let now = self.port.clock.now().mono;
        let wait = self.conn.next_deadline().map_or(Duration::ZERO, |deadline| deadline.until(now));
        deadline.reset(Instant::now() + wait.max(Duration::from_millis(1)));
    }

    /// Counts what the connection did since the last call, and publishes its state for reports.
    fn publish(&mut self) {
        let metrics = &self.port.metrics;
        let tally = self.conn.take_tally();
        self.activity.received(tally.packets_received);
        metrics.add_tally(&tally);
        self.conn.take_reads(|namespace, sizes| {
            if let Some(summary) = self.recent_summaries.of(&metrics.read_below, namespace.as_bytes()) {
                summary.record_round(sizes);
            }
        });

        self.admission.set_outstanding(self.conn.outstanding().requests);
        let (info, view) = (self.conn.info(), &self.admission.view);
        if !Arc::ptr_eq(self.conn.ids(), &self.published_ids) {
            self.published_ids = self.conn.ids().clone();
            view.set_ids(&self.published_ids, matches!(self.stream, Stream::Tls(_)));
        }
        if self.conn.session().is_some() {
            view.accept(&self.mailbox);
        }
        if let Some(round) = self.conn.take_metered() {
            self.port.admin.viewers.add(&view.client(), round);
        }
        if info != self.published_info {
            view.publish(info.clone());
            self.published_info = info;
        }
    }

    /// Reports the end to the core, logs the reason, and sends the last answers.
    async fn finish(&mut self) {
        // The end may take long. The pool for requests no longer counts the input, and others may need that for reading ahead.
        self.input = BytesMut::new();
        self.read_ahead = ReadAhead::new(&self.port.read_ahead);
        self.port.wake_waiting_connection();
        self.pass_commands();

        if let Some(reason) = self.conn.closing() {
            let (view, session) = (&self.admission.view, self.conn.claimed_session());
            if let Some(session) = session {
                self.port.admin.record.connection_ended(view, insight::HexSessionId(session.0), reason);
            }
            if view.was_accepted() && self.port.admin.viewers.any() {
                self.port.admin.viewers.add_closed(&view.client());
            }
            self.port.report_end(view.remote, session, reason);
        }

        drop(timeout(CLOSE_LIMIT, self.send_last()).await);
    }

    /// Sends the remaining output for as long as the client reads it.
    async fn send_last(&mut self) -> io::Result<()> {
        while !self.conn.output().is_empty() {
            timeout(CLOSE_TIMEOUT, self.stream.writable()).await??;
            match self.write_output() {
                Ok(sent) => self.conn.consume_output(sent),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
        }

        self.stream.shutdown().await?;
        if self.conn.closing() == Some(&CloseReason::Handoff) {
            // If the socket closed with unread requests, the system would reset the connection and drop the
            // session handoff.
            timeout(CLOSE_TIMEOUT, tokio::io::copy(&mut self.stream, &mut tokio::io::sink())).await??;
        }
        Ok(())
    }
}
