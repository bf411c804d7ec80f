//! The send queue and the socket of one link between a learner and its leader or observer master. The driver fills the queue, and
//! sends what the socket takes at once. The task of `ports::link_writer` sends the rest, in the same order (invariant 7).

use std::collections::VecDeque;
use std::io;
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Waker, ready};
use std::time::{Duration, Instant};

use bytes::BytesMut;
use parking_lot::Mutex;
use tokio::io::AsyncReadExt as _;
use tokio::sync::{Notify, Semaphore, SemaphorePermit};
use tokio::time::sleep;
use zk_core::input::LinkEvent;
use zk_core::intake::InputPriority;
use zk_core::tree::DataTree;
use zk_core::zab::repeated_ping;
use zk_jute::quorum::{PacketType, QuorumPacket};
use zk_jute::records::Id;

use super::pacing::{Pacing, WINDOW};
use super::stream::Stream;
use super::wire::{Item, Sent, Wire};

/// What one packet costs apart from its data: the slot in the queue and the header on the wire.
const PACKET_OVERHEAD: usize = 96;
/// Packets that an empty queue keeps capacity for.
const KEPT_ITEMS: usize = 2048;

/// The state that the driver, the writer and the reader of one link share.
#[derive(Debug)]
pub struct Link {
    /// None while the link is not open. Lock it before the queue.
    wire: Mutex<Option<Wire>>,
    queue: Mutex<Queue>,
    received_bytes: AtomicUsize,
    /// Tells the reader to end.
    closed: Notify,
    /// Requests have a budget of their own, so that they cannot hold back acknowledgements.
    requests: Budget,
    others: Budget,
    /// For a Java learner, this budget replaces that of the requests.
    paced: OnceLock<(Budget, Mutex<Pacing>)>,
}

/// The bytes that may be received before the driver must handle some.
#[derive(Debug)]
pub struct Budget {
    /// One permit for each byte.
    free: Semaphore,
    most: u32,
}

impl Budget {
    fn new(most: usize) -> Self {
        let most = u32::try_from(most).unwrap_or(u32::MAX);
        Self { free: Semaphore::new(most as usize), most }
    }

    fn cost(&self, bytes: usize) -> u32 {
        u32::try_from(bytes).map_or(self.most, |bytes| bytes.min(self.most))
    }

    /// Reserves budget for a received packet of `bytes` if it is free now, and returns its cost.
    pub(crate) fn try_reserve(&self, bytes: usize) -> Option<u32> {
        let cost = self.cost(bytes);
        self.free.try_acquire_many(cost).ok().map(SemaphorePermit::forget).map(|()| cost)
    }

    /// Waits until a received packet of `bytes` fits into the budget, and returns its cost.
    pub(crate) async fn reserve(&self, bytes: usize) -> u32 {
        let cost = self.cost(bytes);
        self.free.acquire_many(cost).await.expect("the budget is never closed").forget();
        cost
    }

    /// The driver has handled a packet of this cost.
    pub fn release(&self, cost: u32) {
        self.free.add_permits(cost as usize);
    }
}

#[derive(Debug, Default)]
struct Queue {
    items: VecDeque<Item>,
    /// Of `items`, and of those that the wire has taken and not sent.
    bytes: usize,
    /// True between DIFF, TRUNC or SNAP and NEWLEADER. The history that is queued then does not count in `bytes`, or a
    /// learner that lacks much could never synchronize. Its sender bounds it, by [`Link::wait_until_taken`].
    synchronizing: bool,
    /// Something was queued since the last flush.
    dirty: bool,
    closing: bool,
    aborted: bool,
    unsent_snapshot: bool,
    last_ping: Option<QuorumPacket>,
    /// The task that sends what the socket does not take at once.
    writer: Option<Waker>,
}

/// What [`Link::push`] has done.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Pushed {
    /// The caller must call [`Link::flush`].
    pub needs_flush: bool,
    /// Bytes that waited before this packet.
    pub behind: usize,
}

impl Link {
    /// The arguments are the bytes that may be received and not handled: of requests, and of all `others`.
    pub fn new(others: usize, requests: usize) -> Arc<Self> {
        Arc::new(Self {
            wire: Mutex::default(),
            queue: Mutex::default(),
            received_bytes: AtomicUsize::new(0),
            closed: Notify::new(),
            requests: Budget::new(requests),
            others: Budget::new(others),
            paced: OnceLock::new(),
        })
    }

    /// The budget of the received events that wait with this `priority`.
    pub fn budget(&self, priority: InputPriority) -> &Budget {
        let requests = self.paced.get().map_or(&self.requests, |(window, _)| window);
        if priority == InputPriority::Requests { requests } else { &self.others }
    }

    /// Begins the [pacing](super::pacing), before the first request. Returns the bytes by which the budget has shrunk.
    pub(crate) fn pace(&self) -> usize {
        let most = self.requests.most as usize;
        self.paced.get_or_init(|| (Budget::new(most.min(WINDOW)), Mutex::default()));
        most.saturating_sub(WINDOW)
    }

    fn free_paced(&self, freed: impl FnOnce(&mut Pacing) -> u32) {
        if let Some((window, pacing)) = self.paced.get() {
            window.release(freed(&mut pacing.lock()));
        }
    }

    /// The core takes `event` next. Returns the cost that the caller must release afterwards.
    pub fn taken(&self, event: &LinkEvent, cost: u32) -> u32 {
        match (event, self.paced.get()) {
            (LinkEvent::Packet(packet), Some((_, pacing))) if packet.kind == PacketType::Request => {
                pacing.lock().taken(packet, cost, Instant::now())
            }
            (LinkEvent::Packet(packet), _) if packet.kind == PacketType::Ack => {
                self.free_paced(|pacing| pacing.acknowledged(packet.zxid));
                cost
            }
            _ => cost,
        }
    }

    /// Queues a packet. The caller bounds the queue.
    pub fn push(&self, packet: QuorumPacket) -> Pushed {
        let identities: usize = packet.auth_info.iter().flatten().map(Id::text_len).sum();
        let cost = packet.data.as_ref().map_or(0, bytes::Bytes::len) + identities + PACKET_OVERHEAD;
        let mut queue = self.queue.lock();
        match packet.kind {
            PacketType::Diff | PacketType::Trunc | PacketType::Snap => queue.synchronizing = true,
            PacketType::Ping => queue.last_ping = Some(packet.clone()),
            PacketType::NewLeader => queue.synchronizing = false,
            _ => {}
        }
        let behind = queue.bytes;
        let cost = if queue.synchronizing { 0 } else { cost };
        queue.bytes += cost;
        self.free_paced(|pacing| pacing.queued(&packet, queue.bytes, Instant::now));
        queue.items.push_back(Item::Packet(packet, cost));
        Pushed { needs_flush: !std::mem::replace(&mut queue.dirty, true), behind }
    }

    /// Shows the other side that this member lives, while its core sends no new PING and the writer does not run.
    pub fn repeat_ping(&self) {
        let ping = self.queue.lock().last_ping.as_ref().and_then(repeated_ping);
        if let Some(ping) = ping {
            self.push(ping);
            self.queue.lock().dirty = false;
            self.send_at_once();
        }
    }

    pub fn queued_bytes(&self) -> usize {
        self.queue.lock().bytes
    }

    /// Queues a snapshot behind the packets so far. It holds the nodes that change until it is sent.
    pub fn push_snapshot(&self, tree_snapshot: Box<DataTree>) {
        let mut queue = self.queue.lock();
        queue.items.push_back(Item::Snapshot(tree_snapshot));
        queue.unsent_snapshot = true;
    }

    /// Closes the link, and frees its queue at once.
    pub fn abort(&self) {
        self.queue.lock().aborted = true;
        self.close();
    }

    /// True if a closed link may still send what was queued. An unsent snapshot would hold old nodes meanwhile.
    pub(crate) fn may_linger(&self) -> bool {
        let queue = self.queue.lock();
        !queue.aborted && !queue.unsent_snapshot
    }

    pub fn has_unsent_snapshot(&self) -> bool {
        self.queue.lock().unsent_snapshot
    }

    /// Gives the link its socket.
    pub(crate) fn attach(&self, stream: Stream) {
        *self.wire.lock() = Some(Wire::new(stream));
    }

    /// Closes the socket.
    pub(crate) fn detach(&self) {
        *self.wire.lock() = None;
    }

    /// Sends a chunk of the queue, unless the writer is at work.
    pub fn flush(&self) {
        self.queue.lock().dirty = false;
        if self.wire.lock().as_ref().is_some_and(Wire::is_idle) {
            self.send_at_once();
        }
    }

    /// The writer goes on with the rest, and finds an error again.
    fn send_at_once(&self) {
        if !matches!(self.poll_send(&mut Context::from_waker(Waker::noop())), Poll::Ready(Ok(false))) {
            self.wake_writer();
        }
    }

    fn wake_writer(&self) {
        self.queue.lock().writer.take().into_iter().for_each(Waker::wake);
    }

    /// For the writer. True when a chunk has left and more waits, and false when the link is closed and all has left.
    pub(crate) fn poll_write(&self, context: &mut Context<'_>) -> Poll<io::Result<bool>> {
        let mut queue = self.queue.lock();
        queue.writer.get_or_insert_with(|| context.waker().clone());
        let closing = queue.closing;
        drop(queue);
        match ready!(self.poll_send(context))? {
            false if !closing => Poll::Pending,
            has_more => Poll::Ready(Ok(has_more)),
        }
    }

    /// Sends one chunk. True if more waits.
    fn poll_send(&self, context: &mut Context<'_>) -> Poll<io::Result<bool>> {
        let mut wire = self.wire.lock();
        let wire = wire.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        if wire.is_idle() {
            wire.load(&mut self.queue.lock().items);
        }
        let (sent, mut queue) = (ready!(wire.poll_send(context))?, self.queue.lock());
        match sent {
            Sent::Chunk(cost) => {
                queue.bytes -= cost;
                self.free_paced(|pacing| pacing.sent(cost));
            }
            Sent::EndOfSnapshot => queue.unsent_snapshot = false,
        }
        if queue.items.is_empty() {
            queue.items.shrink_to(KEPT_ITEMS);
        }
        Poll::Ready(Ok(!wire.is_idle() || !queue.items.is_empty()))
    }

    /// Reads into the free capacity of `buffer`. Returns 0 at the end of the stream.
    pub(crate) fn poll_read(
        &self,
        context: &mut Context<'_>,
        buffer: &mut BytesMut,
    ) -> Poll<io::Result<usize>> {
        let mut wire = self.wire.lock();
        let stream = &mut wire.as_mut().ok_or(io::ErrorKind::NotConnected)?.stream;
        let bytes = ready!(pin!(stream.read_buf(buffer)).poll(context))?;
        self.received_bytes.fetch_add(bytes, Ordering::Relaxed);
        Poll::Ready(Ok(bytes))
    }

    pub(crate) fn received_bytes(&self) -> usize {
        self.received_bytes.load(Ordering::Relaxed)
    }

    /// Ends the reader now, and the writer when the queue is sent.
    pub fn close(&self) {
        self.queue.lock().closing = true;
        self.wake_writer();
        self.closed.notify_one();
    }

    /// Returns when the wire has taken all that is queued, or the link is closed.
    pub async fn wait_until_taken(&self) {
        const POLL: Duration = Duration::from_millis(2);
        let is_busy = |queue: &Queue| !queue.items.is_empty() && !queue.closing;
        while is_busy(&self.queue.lock()) {
            sleep(POLL).await;
        }
    }

    /// Returns when [`Self::close`] was called.
    pub async fn wait_closed(&self) {
        self.closed.notified().await;
    }
}
