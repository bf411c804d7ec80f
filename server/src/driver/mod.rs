//! The task that owns the [`Peer`]. It drains events in batches, hands each event to the core, and carries
//! out the effects. It shares its thread, the *loop*, with the links to other members and with the client
//! connections that write. They run between two batches.
//!
//! The order of effects is a guarantee. The driver carries them out in the order of the calls: a message for
//! a client is in the inbox of that client before `emit` returns, so a watch event is there before any reply
//! that saw the new data. Only the sends to other members and the wake-ups (of connection tasks and the
//! storage thread) wait until the batch is done, because they cost more than the work itself.
//!
//! Other threads and tasks reach the driver through [`crate::handle`], and it reaches client connections
//! through [`crate::mailbox`]. Only `server` imports this folder.

pub mod audit_queue;
mod keep_alive;
mod laggards;
mod resident;
pub mod sink;
mod step;
pub mod worker;

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{Sleep, sleep};
use tracing::{error, warn};
use zk_core::effect::{Effect, HaltReason, Sink};
use zk_core::input::{LinkEvent, LinkId};
use zk_core::intake::{AcceptedInputs, InputPriority, InputQueues};
use zk_core::peer_status::PeerStatus;
use zk_core::time::{Instant, Now};
use zk_core::{Input, Peer, Shared};
use zk_jute::quorum::PacketType;
use zk_member_api::insight::SlowPeriodKind;

use self::sink::DriverSink;
use self::step::LongStep;
use crate::clock::{Clock, millis};
use crate::handle::Message;
use crate::metrics::Metrics;

/// Events handled before connections are woken and new messages are sorted, and the time for them.
const BATCH: usize = 256;
const BATCH_MS: u64 = 5;
/// Light sessions pass the others this often, because that has to weigh each waiting request.
const PASS_EVERY_MS: u64 = 20;
/// Longest sleep, so that a clock that was set back cannot stall timers.
const SLEEP_MAX: Duration = Duration::from_secs(1);

/// Longest sleep while requests wait for a follower or for the audit log. Their writers do not report
/// progress.
const SLEEP_WHILE_HELD: Duration = Duration::from_millis(2);

/// A round that ends this much later than planned counts as a time in which the process did not run.
const LATE: Duration = Duration::from_millis(500);

/// The task's state.
pub struct Driver {
    peer: Peer,
    sink: DriverSink,
    receiver: UnboundedReceiver<Message>,
    /// What the peer does not take in yet.
    input_queues: InputQueues<Message>,
    /// When light sessions next pass the others: see [`InputQueues::let_light_sessions_pass`].
    next_pass: Instant,
    clock: Clock,
    /// The peer's newest status, for readers that cannot wait for the driver.
    published: Arc<Mutex<PeerStatus>>,
    metrics: Arc<Metrics>,
    observer_master: bool,
    /// The end of the last round, plus the sleep that was planned after it. A round that ends [`LATE`] after
    /// this has stood still.
    expected_at: Instant,
    /// The start of the batch, or the end of the last step.
    now: Now,
}

impl Driver {
    /// Starts the peer. Its first effect asks the storage thread to read the disk.
    pub fn new(
        config: zk_core::config::PeerConfig,
        shared: Arc<Shared>,
        mut sink: DriverSink,
        receiver: UnboundedReceiver<Message>,
        clock: Clock,
        published: Arc<Mutex<PeerStatus>>,
    ) -> Self {
        let (metrics, observer_master) = (sink.metrics(), config.observer_master);
        let peer = Peer::new(config, shared, clock.now(), &mut sink);
        sink.flush();
        Self {
            peer,
            sink,
            receiver,
            input_queues: InputQueues::default(),
            next_pass: Instant(0),
            expected_at: clock.mono(),
            now: clock.now(),
            clock,
            published,
            metrics,
            observer_master,
        }
    }

    /// Runs until the peer halts.
    pub async fn run(mut self) -> HaltReason {
        let mut alarm = pin!(sleep(Duration::ZERO));
        let mut resident = resident::Resident::new();
        loop {
            self.enqueue_received();

            if self.sink.has_laggards() {
                self.sink.check_laggards();
                self.now = self.clock.now();
                self.report_failed_links();
                self.sink.flush();
            }

            if let Some(first) = self.next_message() {
                self.run_batch(first);
            }
            self.tick_if_due();
            self.sink.flush();

            if let Some(bytes) = resident.measure(self.peer.wants_resident()) {
                crate::huge_pages::report_size(bytes);
                self.now = self.clock.now();
                self.handle(Input::Resident(bytes));
                self.sink.flush();
            }

            if let Some(reason) = self.sink.take_halt() {
                *self.published.lock() = self.peer.peer_status();
                // Whatever the reason of the halt is, this member serves no session any more. Without this
                // its clients would find out only by a timeout.
                self.sink.emit(Effect::CloseAllClients);
                self.sink.flush();
                self.sink.audit.finish();
                return reason;
            }

            self.wait(alarm.as_mut()).await;
        }
    }

    fn time_to_deadline(&self) -> Duration {
        let deadline = self.peer.next_deadline();
        let most = if self.sink.holds_requests() { SLEEP_WHILE_HELD } else { SLEEP_MAX };
        deadline.map_or(most, |deadline| deadline.until(self.clock.mono())).min(most)
    }

    /// Moves the received messages to their input queues, so that a message that ends work does not wait
    /// behind one that begins it.
    fn enqueue_received(&mut self) {
        while let Ok(message) = self.receiver.try_recv() {
            self.enqueue(message);
        }
    }

    fn enqueue(&mut self, message: Message) {
        let (priority, commands) = message.priority();
        self.input_queues.push(priority, commands, message);
    }

    fn accepted_inputs(&self) -> AcceptedInputs {
        let mut accepted = self.peer.accepted_inputs();
        accepted.requests &= !self.sink.holds_requests();
        accepted
    }

    /// The next message that the peer takes in now.
    fn next_message(&mut self) -> Option<Message> {
        let accepted = self.accepted_inputs();
        if accepted.requests && self.now.mono >= self.next_pass {
            self.next_pass = self.now.mono.plus_ms(PASS_EVERY_MS);
            self.input_queues.let_light_sessions_pass(Message::weight);
        }
        self.input_queues.pop(accepted)
    }

    /// Yields to the other tasks of the loop. Without work, it waits for a message or for the next deadline
    /// of the peer.
    async fn wait(&mut self, mut alarm: Pin<&mut Sleep>) {
        let has_work = self.input_queues.has(self.accepted_inputs()) || !self.receiver.is_empty();
        let time = if has_work { Duration::ZERO } else { self.time_to_deadline() };
        if time.is_zero() {
            // The runtime also looks at the sockets before this returns.
            return tokio::task::yield_now().await;
        }

        self.expected_at = self.expected_at.plus_ms(millis(time));
        // The deadline moves with nearly every message. An alarm that is too early costs only an empty round.
        let end = tokio::time::Instant::now() + time;
        if alarm.is_elapsed() || end + Duration::from_millis(1) < alarm.deadline() {
            alarm.as_mut().reset(end);
        }

        tokio::select! {
            biased;
            message = self.receiver.recv() => self.enqueue(message.expect("the driver's sink holds a sender")),
            () = alarm => {}
        }
    }

    /// Handles `first`, and further messages up to [`BATCH`] and [`BATCH_MS`].
    fn run_batch(&mut self, first: Message) {
        self.now = self.clock.now();
        let end = self.now.mono.plus_ms(BATCH_MS);
        self.handle_message(first, end);

        for _ in 1..BATCH {
            if self.sink.halted() || self.now.mono >= end {
                return;
            }
            let Some(message) = self.next_message() else { return };
            self.handle_message(message, end);
        }
    }

    fn tick_if_due(&mut self) {
        self.now = self.clock.now();
        let now = self.now.mono;
        let late = now.until(std::mem::replace(&mut self.expected_at, now));
        if late >= LATE {
            warn!(late_ms = millis(late), "this server stood still: it was stopped, had no CPU, or was busy");
            self.sink.record.slow_period_ended(SlowPeriodKind::StoodStill, late);
        }

        if !self.sink.halted() && self.peer.next_deadline().is_some_and(|deadline| deadline <= now) {
            self.handle(Input::Tick);
        }
    }

    /// Requests that do not fit before the `end` of the batch, or follow a long one, wait for the next batch.
    fn handle_message(&mut self, message: Message, end: Instant) {
        match message {
            Message::Input(input) => self.handle(input),
            Message::Requests { queued, inputs } => {
                let waited_ms = self.now.mono.ms_since(queued);
                let count = inputs.len();
                let mut rest = inputs.into_iter();
                for input in rest.by_ref() {
                    self.handle(input);
                    if self.now.mono >= end || self.peer.has_long_request() {
                        break;
                    }
                }

                self.metrics.requests_taken(count - rest.len(), waited_ms);
                if rest.len() > 0 {
                    self.input_queues
                        .put_back(rest.len(), Message::Requests { queued, inputs: rest.collect() });
                }
            }
            Message::ClientOpened { conn, mailbox } => self.sink.add_client(conn, mailbox),
            Message::LinkOpened { id, link, event } => {
                self.sink.add_link(id, link);
                self.handle(Input::Link { link: id, event });
            }
            Message::Link { id, event, cost } => {
                let priority = InputPriority::of_link(&event);
                // The core has closed a link that is not known here. Its packets are dropped.
                let Some(cost) = self.sink.link(id).map(|link| link.taken(&event, cost)) else { return };
                self.handle_link_event(id, event);
                if let Some(link) = self.sink.link(id) {
                    link.budget(priority).release(cost);
                }
            }
            Message::LinkEnded { id, reason } => {
                if self.sink.remove_link(id) {
                    self.handle(Input::Link { link: id, event: LinkEvent::Closed { reason } });
                }
            }
            Message::Action(action, reply) => {
                let id = self.sink.add_action(reply);
                self.handle(Input::Action { id, action });
            }
            // The receiver is gone if the caller stopped waiting.
            Message::Expiries(reply) => drop(reply.try_send(self.peer.expiries())),
            Message::PeerStatus(reply) => {
                let peer_status = self.peer.peer_status();
                self.published.lock().clone_from(&peer_status);
                drop(reply.send(peer_status));
            }
        }
    }

    /// Hands an event of a link to the core. As upstream, an observer master measures how long that takes.
    fn handle_link_event(&mut self, link: LinkId, event: LinkEvent) {
        let kind = match &event {
            LinkEvent::Packet(packet) => Some(packet.kind),
            LinkEvent::Proposal { is_committed: false, .. } => Some(PacketType::Proposal),
            LinkEvent::Commits { .. } => Some(PacketType::Commit),
            _ => None,
        };
        if kind == Some(PacketType::Revalidate) && link.0 & LinkId::ACCEPTED != 0 {
            self.metrics.asked_revalidations.add(1);
        }

        let is_timed =
            self.observer_master && matches!(kind, Some(PacketType::Proposal | PacketType::Commit));
        let began = self.now.mono;
        self.handle(Input::Link { link, event });
        if is_timed {
            let metrics = &self.metrics;
            let is_commit = kind == Some(PacketType::Commit);
            let time = if is_commit { &metrics.om_commit_time } else { &metrics.om_proposal_time };
            time.record(self.now.mono.ms_since(began));
        }
    }

    /// Runs one *step*: one call of the core with one input.
    fn handle(&mut self, input: Input) {
        if self.sink.halted() {
            return;
        }

        if let Input::Client { conn, command: zk_core::input::ClientCommand::Disconnected } = &input {
            self.sink.remove_client(*conn);
        }
        self.sink.set_lag_max(self.peer.lag_max());

        let step = LongStep::of(&input);
        self.peer.handle(self.now, input, &mut self.sink);

        self.sink.check_snapshots(|tree_snapshot| self.peer.has_headroom_for(tree_snapshot));
        self.report_failed_links();
        self.end_step(step);
    }

    fn end_step(&mut self, step: LongStep) {
        let (end, work_reports) = (self.clock.mono(), self.sink.keep_alive.end_step());
        let took = end.until(std::mem::replace(&mut self.now.mono, end));
        self.metrics.longest_step.record(took.as_micros() as u64, end.ms_since(Instant(0)));

        // A step that has reported no work may only have lacked the CPU, which `tick_if_due` reports.
        if took >= LATE && work_reports > 0 {
            let work = step.text(work_reports);
            warn!(took_ms = millis(took), work, "one step of this server took long");
            self.sink.record.long_step_ended(work, took);
            // Otherwise `tick_if_due` would report the same time again.
            self.expected_at = end;
        }
    }

    /// Links fail while effects are carried out, and the core takes an input only between two calls.
    fn report_failed_links(&mut self) {
        while let Some((id, reason)) = self.sink.take_failed_link() {
            error!(link = id.0, reason, "link closed");
            self.peer.handle(
                self.now,
                Input::Link { link: id, event: LinkEvent::Closed { reason } },
                &mut self.sink,
            );
        }
    }
}
