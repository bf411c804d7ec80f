//! Writes the queue of a link to its socket, and reports to the driver that a long transfer makes progress.

use std::collections::VecDeque;
use std::io;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use tokio::io::AsyncWriteExt;
use zk_core::input::{LinkEvent, LinkId};
use zk_core::tree::DataTree;
use zk_jute::image::SnapshotSource;
use zk_jute::quorum::SNAP_SIGNATURE;
use zk_jute::{Writer, snapshot};

use crate::handle::{Handle, Message};
use crate::net::link::{Item, Link};
use crate::net::stream::WriteHalf;

/// Bytes written at once.
const WRITE_CHUNK: usize = 256 << 10;
/// Chunks of a snapshot that are encoded ahead of the socket: 4 x 256 KiB a link.
const SNAPSHOT_CHUNKS_AHEAD: usize = 4;

/// Sends what is queued on `link` until the link is closed or fails.
///
/// A peer that does not read can block this without end, also after [`Link::close`], so the caller must give it up after a
/// while.
///
/// # Errors
/// The socket failed.
pub(super) async fn run(link: &Link, socket: WriteHalf, progress: Progress) -> io::Result<()> {
    let mut out = Output { link, socket, buffer: Vec::with_capacity(WRITE_CHUNK), cost: 0, progress };
    loop {
        let (items, closing) = link.take();
        if items.is_empty() && !closing {
            link.wait_queued().await;
            continue;
        }
        out.write_items(items).await?;
        if closing {
            return Ok(());
        }
    }
}

/// Reports to the driver at intervals that a long transfer makes progress. Without the reports, the leader or learner
/// would take the silence of the other side for a failure.
#[derive(Debug)]
pub(super) struct Progress {
    id: LinkId,
    driver: Handle,
    last: Instant,
}

/// Time between two reports. It must be well below `initLimit`, which the operator allows to be as short as 50 ms.
const PROGRESS_EVERY: Duration = Duration::from_millis(10);

impl Progress {
    pub(super) fn new(id: LinkId, driver: Handle) -> Self {
        Self { id, driver, last: Instant::now() }
    }

    /// Call this whenever a part of a long transfer was sent or received.
    pub(super) fn moved(&mut self) {
        if self.last.elapsed() >= PROGRESS_EVERY {
            self.last = Instant::now();
            self.driver.send(Message::Link { id: self.id, event: LinkEvent::Progress, cost: 0 });
        }
    }
}

/// The socket with its write buffer.
struct Output<'a> {
    link: &'a Link,
    socket: WriteHalf,
    buffer: Vec<u8>,
    /// What the packets in `buffer` count in the queue.
    cost: usize,
    progress: Progress,
}

impl Output<'_> {
    async fn write_items(&mut self, items: VecDeque<Item>) -> io::Result<()> {
        for item in items {
            match item {
                Item::Packet(packet, cost) => {
                    packet.encode(&mut Writer::new(&mut self.buffer));
                    self.cost += cost;
                }
                Item::Snapshot(image) => {
                    self.flush().await?;
                    self.stream_snapshot(image).await?;
                    self.link.snapshot_sent();
                }
            }
            if self.buffer.len() >= WRITE_CHUNK {
                self.flush().await?;
                self.progress.moved();
            }
        }
        self.flush().await
    }

    async fn flush(&mut self) -> io::Result<()> {
        self.socket.write_all(&self.buffer).await?;
        self.socket.flush().await?;
        self.buffer.clear();
        self.link.sent(std::mem::take(&mut self.cost));
        // Frees the memory of a huge transaction.
        self.buffer.shrink_to(2 * WRITE_CHUNK);
        Ok(())
    }

    /// Encodes the snapshot on a thread of its own, a few chunks ahead of the socket. Neither the driver nor other
    /// connections wait for a large tree.
    async fn stream_snapshot(&mut self, image: Box<DataTree>) -> io::Result<()> {
        let (sender, mut chunks) = tokio::sync::mpsc::channel::<Vec<u8>>(SNAPSHOT_CHUNKS_AHEAD);
        let encoder = tokio::task::spawn_blocking(move || encode_snapshot(&image, &sender));
        while let Some(chunk) = chunks.recv().await {
            self.socket.write_all(&chunk).await?;
            self.progress.moved();
        }
        encoder.await.map_err(io::Error::other)
    }
}

/// Sends the snapshot and its signature in chunks. Stops without an error when the receiver is gone.
fn encode_snapshot(image: &DataTree, sender: &tokio::sync::mpsc::Sender<Vec<u8>>) {
    let mut chunk = Vec::with_capacity(WRITE_CHUNK + 4096);
    snapshot::encode_head(&image.head(), &mut chunk);
    let complete = image.visit_nodes(&mut |node| {
        snapshot::encode_node(node, &mut chunk);
        if chunk.len() < WRITE_CHUNK {
            return ControlFlow::Continue(());
        }
        match sender.blocking_send(std::mem::replace(&mut chunk, Vec::with_capacity(WRITE_CHUNK + 4096))) {
            Ok(()) => ControlFlow::Continue(()),
            Err(_) => ControlFlow::Break(()),
        }
    });
    if complete {
        snapshot::encode_end(&mut chunk);
        Writer::new(&mut chunk).string(SNAP_SIGNATURE);
        // If the send fails, the socket is gone, and its reader reports that.
        drop(sender.blocking_send(chunk));
    }
}
