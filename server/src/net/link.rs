//! The send queue of one link between a learner and its leader or observer master. The driver fills it, and the task of
//! `ports::link_writer` sends it in order (invariant 7).

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, SemaphorePermit};
use zk_core::tree::DataTree;
use zk_core::zab::repeated_ping;
use zk_jute::quorum::{PacketType, QuorumPacket};
use zk_jute::records::Id;

/// What one packet costs apart from its data: the slot in the queue and the header on the wire.
const PACKET_OVERHEAD: usize = 96;

/// One thing to send.
#[derive(Debug)]
pub(crate) enum Item {
    /// With the bytes that it counts in the queue.
    Packet(QuorumPacket, usize),
    Snapshot(Box<DataTree>),
}

/// The state that the driver, the writer and the reader of one link share.
#[derive(Debug)]
pub struct Link {
    queue: Mutex<Queue>,
    wake: Notify,
    /// Tells the reader to end.
    closed: Notify,
    /// One permit for each byte that may be received before the driver must handle some.
    received_budget: Semaphore,
    received_max: u32,
    /// The reader waits for permits.
    blocked: AtomicBool,
}

#[derive(Debug, Default)]
struct Queue {
    items: VecDeque<Item>,
    /// Of `items`, and of those that the writer has taken and not sent.
    bytes: usize,
    /// True between DIFF, TRUNC or SNAP and NEWLEADER. The history that is queued then is in memory anyway and shared
    /// with it. It does not count towards the limit, or a learner that lacks much could never synchronize.
    synchronizing: bool,
    /// Something was queued since the last flush.
    dirty: bool,
    closing: bool,
    aborted: bool,
    unsent_snapshot: bool,
    last_ping: Option<QuorumPacket>,
}

/// What [`Link::push`] has done.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Pushed {
    /// The caller must call [`Link::flush`] to wake the writer.
    pub needs_flush: bool,
    /// Bytes that waited before this packet.
    pub behind: usize,
}

impl Link {
    /// `received_max`: bytes that may be received and not handled.
    pub fn new(received_max: usize) -> Arc<Self> {
        let received_max = u32::try_from(received_max).unwrap_or(u32::MAX);
        Arc::new(Self {
            queue: Mutex::default(),
            wake: Notify::new(),
            closed: Notify::new(),
            received_budget: Semaphore::new(received_max as usize),
            received_max,
            blocked: AtomicBool::new(false),
        })
    }

    /// Takes room for received packets of `bytes`, if it is free now.
    pub(crate) fn try_reserve(&self, bytes: usize) -> bool {
        let permit =
            u32::try_from(bytes).ok().and_then(|cost| self.received_budget.try_acquire_many(cost).ok());
        permit.map(SemaphorePermit::forget).is_some()
    }

    /// Waits until a received packet of `bytes` has room, and returns its cost. Calls `blocked` before it has to wait.
    pub(crate) async fn reserve(&self, bytes: usize, blocked: impl FnOnce()) -> u32 {
        let cost = u32::try_from(bytes).map_or(self.received_max, |bytes| bytes.min(self.received_max));
        if self.try_reserve(cost as usize) {
            return cost;
        }
        self.blocked.store(true, Ordering::SeqCst);
        blocked();
        self.received_budget.acquire_many(cost).await.expect("the budget is never closed").forget();
        self.blocked.store(false, Ordering::SeqCst);
        cost
    }

    /// The driver has handled a packet of this cost.
    pub fn release(&self, cost: u32) {
        self.received_budget.add_permits(cost as usize);
    }

    /// True while nothing is read until the driver handles a packet.
    pub fn is_blocked(&self) -> bool {
        self.blocked.load(Ordering::SeqCst)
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
        queue.items.push_back(Item::Packet(packet, cost));
        Pushed { needs_flush: !std::mem::replace(&mut queue.dirty, true), behind }
    }

    /// Shows the other side that this member lives, while its core sends no new PING.
    pub fn repeat_ping(&self) {
        let ping = self.queue.lock().last_ping.as_ref().and_then(repeated_ping);
        if let Some(ping) = ping {
            self.push(ping);
            self.flush();
        }
    }

    pub fn queued_bytes(&self) -> usize {
        self.queue.lock().bytes
    }

    /// Queues a snapshot behind the packets so far. It holds the nodes that change until it is sent.
    pub fn push_snapshot(&self, image: Box<DataTree>) {
        let mut queue = self.queue.lock();
        queue.items.push_back(Item::Snapshot(image));
        queue.unsent_snapshot = true;
    }

    pub(crate) fn snapshot_sent(&self) {
        self.queue.lock().unsent_snapshot = false;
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

    /// Wakes the writer.
    pub fn flush(&self) {
        self.queue.lock().dirty = false;
        self.wake.notify_one();
    }

    /// Ends the reader now, and the writer when the queue is sent.
    pub fn close(&self) {
        self.queue.lock().closing = true;
        self.wake.notify_one();
        self.closed.notify_one();
    }

    /// Returns when the writer may have something to do.
    pub(crate) async fn wait_queued(&self) {
        self.wake.notified().await;
    }

    /// Returns when [`Self::close`] was called.
    pub async fn wait_closed(&self) {
        self.closed.notified().await;
    }

    /// Takes what is queued, and tells whether the link is closing.
    pub(crate) fn take(&self) -> (VecDeque<Item>, bool) {
        let mut queue = self.queue.lock();
        (std::mem::take(&mut queue.items), queue.closing)
    }

    /// Packets of this cost have left.
    pub(crate) fn sent(&self, cost: usize) {
        self.queue.lock().bytes -= cost;
    }
}
