//! The socket of a link, and the chunk of packets or of a snapshot that it is sending.

use std::collections::VecDeque;
use std::io;
use std::ops::ControlFlow;
use std::task::{Context, Poll, ready};

use tokio::sync::mpsc::{Receiver, Sender, channel};
use zk_core::tree::DataTree;
use zk_jute::quorum::{QuorumPacket, SNAP_SIGNATURE};
use zk_jute::tree_snapshot::SnapshotSource;
use zk_jute::{Writer, snapshot};

use super::stream::Stream;

/// Bytes written at once.
const WRITE_CHUNK: usize = 256 << 10;
/// Chunks of a snapshot that are encoded ahead of the socket: 4 x 256 KiB a link.
const SNAPSHOT_CHUNKS_AHEAD: usize = 4;

/// One thing to send.
#[derive(Debug)]
pub(super) enum Item {
    /// With the bytes that it counts in the queue.
    Packet(QuorumPacket, usize),
    Snapshot(Box<DataTree>),
}

/// What has left the wire.
pub(super) enum Sent {
    /// With the bytes that it has counted in the queue.
    Chunk(usize),
    EndOfSnapshot,
}

#[derive(Debug)]
pub(super) struct Wire {
    pub(super) stream: Stream,
    chunk: Vec<u8>,
    /// The bytes of `chunk` that the stream has taken.
    taken: usize,
    /// What the packets in `chunk` count in the queue.
    cost: usize,
    snapshot: Option<Receiver<Vec<u8>>>,
}

impl Wire {
    pub(super) const fn new(stream: Stream) -> Self {
        Self { stream, chunk: Vec::new(), taken: 0, cost: 0, snapshot: None }
    }

    pub(super) const fn is_idle(&self) -> bool {
        self.chunk.is_empty() && self.snapshot.is_none()
    }

    /// Takes a chunk of packets or a snapshot from `items`. The wire must be idle.
    pub(super) fn load(&mut self, items: &mut VecDeque<Item>) {
        while self.chunk.len() < WRITE_CHUNK
            && let Some(item) =
                items.pop_front_if(|item| self.chunk.is_empty() || matches!(item, Item::Packet(..)))
        {
            match item {
                Item::Packet(packet, cost) => {
                    packet.encode(&mut Writer::new(&mut self.chunk));
                    self.cost += cost;
                }
                Item::Snapshot(tree_snapshot) => {
                    // A thread of its own encodes it, so the loop does not wait for a large tree.
                    let (sender, chunks) = channel(SNAPSHOT_CHUNKS_AHEAD);
                    tokio::task::spawn_blocking(move || encode_snapshot(&tree_snapshot, &sender));
                    self.snapshot = Some(chunks);
                    return;
                }
            }
        }
    }

    /// Sends the loaded packets, or the next chunk of the snapshot.
    pub(super) fn poll_send(&mut self, context: &mut Context<'_>) -> Poll<io::Result<Sent>> {
        if let Some(chunks) = self.snapshot.as_mut().filter(|_| self.chunk.is_empty()) {
            let Some(chunk) = ready!(chunks.poll_recv(context)) else {
                self.snapshot = None;
                return Poll::Ready(Ok(Sent::EndOfSnapshot));
            };
            self.chunk = chunk;
        }
        while self.taken < self.chunk.len() || self.stream.wants_flush() {
            self.taken += ready!(self.stream.poll_send(context, &self.chunk[self.taken..]))?;
        }
        self.taken = 0;
        self.chunk.clear();
        // Frees the memory of a huge transaction.
        self.chunk.shrink_to(2 * WRITE_CHUNK);
        Poll::Ready(Ok(Sent::Chunk(std::mem::take(&mut self.cost))))
    }
}

/// Sends the snapshot and its signature in chunks. Stops without an error when the receiver is gone.
fn encode_snapshot(tree_snapshot: &DataTree, sender: &Sender<Vec<u8>>) {
    let mut chunk = Vec::with_capacity(WRITE_CHUNK + 4096);
    let send_if_full = |chunk: &mut Vec<u8>| {
        if chunk.len() < WRITE_CHUNK {
            return ControlFlow::Continue(());
        }
        match sender.blocking_send(std::mem::replace(chunk, Vec::with_capacity(WRITE_CHUNK + 4096))) {
            Ok(()) => ControlFlow::Continue(()),
            Err(_) => ControlFlow::Break(()),
        }
    };

    let head = tree_snapshot.head();
    snapshot::begin_head(&head, &mut chunk);
    let acls = head.acls.into_iter().try_for_each(|entry| {
        snapshot::encode_acl(&entry, &mut chunk);
        send_if_full(&mut chunk)
    });
    let complete = acls.is_continue()
        && tree_snapshot.visit_nodes(&mut |node| {
            snapshot::encode_node(node, &mut chunk);
            send_if_full(&mut chunk)
        });
    if complete {
        snapshot::encode_end(&mut chunk);
        Writer::new(&mut chunk).string(SNAP_SIGNATURE);
        // If the send fails, the socket is gone, and its reader reports that.
        drop(sender.blocking_send(chunk));
    }
}
