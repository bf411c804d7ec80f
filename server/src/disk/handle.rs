//! How other threads and tasks reach the storage thread: the messages it takes, and the sending side of its queue.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, SyncSender, channel, sync_channel};
use std::time::{Duration, Instant};

use tokio::sync::oneshot;
use zk_core::effect::{IoId, PersistOp};
use zk_core::tree::DataTree;
use zk_jute::Zxid;
use zk_store::{CheckedSnapshot, ExpectedFiles, PendingSnapshot, StoreError};

use crate::metrics::Metrics;

/// How long the storage thread may take to answer which data should be on disk.
const EXPECTED_FILES_TIMEOUT: Duration = Duration::from_secs(30);

/// A message to the storage thread.
pub(super) enum Message {
    Ops {
        queued: Instant,
        ops: Vec<(IoId, PersistOp)>,
    },
    Snapshot(Box<DataTree>),
    /// A snapshot is written and must be renamed, or it failed.
    Written {
        zxid: Zxid,
        began: Instant,
        result: Result<PendingSnapshot, StoreError>,
    },
    /// Remove old logs and snapshots, and send the list of removed files to the receiver, if there is one.
    Purge(Option<PurgeReply>),
    /// Remove the oldest logs and snapshots if the space is short.
    MakeRoom,
    /// Allocate the reserved space again if the disk has space for it.
    Reserve,
    /// Writes the hard state and the file of the members again if they are damaged.
    Scrub,
    /// Record that the data of this member has proved wrong.
    Diverged,
    /// Asks which files and transactions should be on disk.
    Claims(SyncSender<Option<ExpectedFiles>>),
    /// A snapshot that a purge keeps was read.
    Checked(CheckedSnapshot),
}

/// Receives the removed files, or why none were removed.
pub type PurgeReply = oneshot::Sender<Result<Vec<PathBuf>, String>>;

/// The sending side of the queue of the storage thread.
#[derive(Clone, Debug)]
pub struct StorageHandle {
    sender: Sender<Message>,
    metrics: Arc<Metrics>,
}

impl StorageHandle {
    /// A handle, and the queue that the storage thread reads.
    pub(super) fn new(metrics: Arc<Metrics>) -> (Self, Receiver<Message>) {
        let (sender, receiver) = channel();
        (Self { sender, metrics }, receiver)
    }

    /// Queues operations, in order. The core bounds the queue: it stops accepting writes when too many wait.
    pub fn ops(&self, ops: Vec<(IoId, PersistOp)>) {
        self.metrics.disk_queue.enter(ops.len());
        self.send(Message::Ops { queued: Instant::now(), ops });
    }

    /// Starts a snapshot, which is written while other operations go on.
    pub fn snapshot(&self, tree_snapshot: Box<DataTree>) {
        self.send(Message::Snapshot(tree_snapshot));
    }

    /// Removes old logs and snapshots now.
    pub fn purge(&self, reply: PurgeReply) {
        self.send(Message::Purge(Some(reply)));
    }

    /// Records that the data of this member has proved wrong.
    pub fn record_divergence(&self) {
        self.send(Message::Diverged);
    }

    /// What should be on disk. `None` if the storage thread has not loaded the data, or does not answer.
    pub(super) fn claims(&self) -> Option<ExpectedFiles> {
        let (sender, receiver) = sync_channel(1);
        self.send(Message::Claims(sender));
        receiver.recv_timeout(EXPECTED_FILES_TIMEOUT).ok()?
    }

    pub(super) fn send(&self, message: Message) {
        // The thread ends only with the process.
        drop(self.sender.send(message));
    }
}
