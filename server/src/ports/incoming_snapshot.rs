//! Takes in the stream of a SNAP, away from the loop. It builds the tree as a start does, and another thread
//! writes the file.

use std::io;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::{self, JoinHandle};

use bytes::Bytes;
use zk_core::input::LinkId;
use zk_core::tree::DataTree;
use zk_jute::Zxid;
use zk_jute::snapshot::{SnapshotChunk, SnapshotDecoder, SnapshotTail};
use zk_jute::tree_snapshot::{SnapshotSink as _, SnapshotSource as _};
use zk_store::{FileDisk, ReceivedPart, StoreConfig, receive_snapshot};

use crate::disk::loader::ParallelLoader;

/// Bytes that the reader gathers at most before it hands them over.
pub(super) const CHUNK: usize = 256 << 10;
/// Chunks that may wait for the disk.
const UNWRITTEN_CHUNKS_MAX: usize = 4;

/// Its methods block.
pub(super) struct IncomingSnapshot {
    zxid: Zxid,
    decoder: SnapshotDecoder,
    loader: ParallelLoader,
    /// The queue to the thread that writes the file, and that thread.
    file: Option<(SyncSender<ReceivedPart>, JoinHandle<()>)>,
}

impl IncomingSnapshot {
    /// Without `store`, it writes no file.
    pub(super) fn new(link: LinkId, zxid: Zxid, limit: usize, store: Option<StoreConfig>) -> Self {
        let file = store.and_then(|store| {
            let (parts, queue) = sync_channel(UNWRITTEN_CHUNKS_MAX);
            let write = move || receive_snapshot(&FileDisk, &store, (link.0, zxid), queue.into_iter());
            Some((parts, thread::Builder::new().name("receive".to_owned()).spawn(write).ok()?))
        });
        Self { zxid, decoder: SnapshotDecoder::with_limit(limit), loader: ParallelLoader::new(), file }
    }

    /// If the database ends in `chunk`, it returns the bytes after that.
    pub(super) fn add(&mut self, chunk: &Bytes) -> io::Result<Option<Vec<u8>>> {
        self.decoder.push(chunk);
        let rest = loop {
            match self.decoder.next().map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))? {
                Some(SnapshotChunk::Head(head)) => self.loader.head(head).map_err(io::Error::other)?,
                Some(SnapshotChunk::Node(node)) => self.loader.node(node).map_err(io::Error::other)?,
                Some(SnapshotChunk::End) => break Some(self.decoder.take_rest()),
                None => break None,
            }
        };

        let snapshot_bytes = chunk.slice(..chunk.len() - rest.as_ref().map_or(0, Vec::len));
        if let Some((parts, _)) = &self.file {
            // A writer that has given up takes nothing.
            drop(parts.send(ReceivedPart::Bytes(snapshot_bytes)));
        }
        Ok(rest)
    }

    /// When it returns the tree, the file is complete or gone.
    pub(super) fn finish(self) -> Result<DataTree, String> {
        let tree = self.loader.finish()?.finish(SnapshotTail::default(), self.zxid)?;
        if let Some((parts, writer)) = self.file {
            drop(parts.send(ReceivedPart::End(tree.tail())));
            drop(writer.join());
        }
        Ok(tree)
    }
}
