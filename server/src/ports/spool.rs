//! Keeps the requests of a learner in files while the leader has no memory for them.
//!
//! A Java follower does not know the leader's memory, and forwards all that its clients send. The leader
//! must read on, because the acknowledgements that free memory are behind those requests. The files have no
//! names, so they end with their link or with the process.
//!
//! The driver gets the requests in the order in which they came.

use std::fs::File;
use std::hash::BuildHasher;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use foldhash::quality::FixedState;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::task::spawn_blocking;
use tracing::warn;
use zk_core::input::{LinkEvent, LinkId};
use zk_core::intake::InputPriority;
use zk_core::space::Volume;
use zk_core::zab::without_payload;
use zk_jute::Writer;
use zk_jute::quorum::QuorumPacket;
use zk_store::{Disk, FileDisk};

use crate::config::{Config, StorageConfig};
use crate::handle::{Handle, Message};
use crate::net::link::Link;

/// With the default settings, a Java follower has less unanswered: 1,000 requests of 1 MB, shared among the
/// followers.
const BYTES_MAX: usize = 1 << 30;
const REQUESTS_MAX: usize = 1 << 14;
/// A request of at most this size stays in memory.
const SHORT_BYTES: usize = 512;
const WARNING_PAUSE: Duration = Duration::from_secs(60);
/// A new file begins after so many bytes, so that the disk gets back the space of requests that are taken.
const FILE_BYTES: u64 = 8 << 20;

#[derive(Debug)]
enum SpoolEntry {
    InMemory(Box<QuorumPacket>),
    Written(SpooledRequest),
}

/// One request in a file. The file is closed, and so deleted, with the last of these.
#[derive(Debug)]
struct SpooledRequest {
    file: Arc<File>,
    at: u64,
    len: usize,
    /// Without it, bytes that the disk has changed could become a valid transaction on all members.
    checksum: u64,
}

/// The side of the link's reader.
#[derive(Debug)]
pub(super) struct Spool {
    config: Arc<Config>,
    /// Each with the bytes that it counts in memory.
    entries: Sender<(SpoolEntry, usize)>,
    /// The bytes of the requests that the driver does not have yet.
    waiting_bytes: Arc<AtomicUsize>,
    /// While no more bytes wait, no request goes to a file.
    memory_max: usize,
    /// The file of the last request, and its length.
    last_file: (Weak<File>, u64),
    warned: Option<Instant>,
}

/// The side that feeds the driver.
#[derive(Debug)]
pub(super) struct SpoolReader {
    entries: Receiver<(SpoolEntry, usize)>,
    waiting_bytes: Arc<AtomicUsize>,
}

pub(super) fn new(config: Arc<Config>) -> (Spool, SpoolReader) {
    let (sender, receiver) = channel(REQUESTS_MAX);
    let waiting_bytes = Arc::<AtomicUsize>::default();
    let reader = SpoolReader { entries: receiver, waiting_bytes: Arc::clone(&waiting_bytes) };
    let spool = Spool {
        config,
        entries: sender,
        waiting_bytes,
        memory_max: 0,
        last_file: Default::default(),
        warned: None,
    };
    (spool, reader)
}

impl Spool {
    /// Lets up to `bytes` of requests wait in memory before one goes to a file.
    pub(super) const fn keep_in_memory(&mut self, bytes: usize) {
        self.memory_max = bytes;
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting_bytes.load(Ordering::Acquire) == 0
    }

    /// Adds `request`, which counts `bytes` in memory. If no file has space for a large one, its client gets
    /// an error.
    pub(super) async fn push(&mut self, request: QuorumPacket, bytes: usize) {
        let stays_in_memory =
            bytes <= SHORT_BYTES || self.waiting_bytes.load(Ordering::Acquire) + bytes <= self.memory_max;
        let (entry, counted_bytes) = if stays_in_memory {
            (SpoolEntry::InMemory(Box::new(request)), bytes)
        } else {
            match self.write(request.clone()).await {
                Ok(written) => (SpoolEntry::Written(written), bytes),
                Err(error) => {
                    if self.warned.is_none_or(|at| at.elapsed() >= WARNING_PAUSE) {
                        self.warned = Some(Instant::now());
                        warn!(%error, "neither memory nor dataDir has free space for the writes of a learner, so some are refused");
                    }
                    (SpoolEntry::InMemory(Box::new(without_payload(request))), SHORT_BYTES)
                }
            }
        };

        self.waiting_bytes.fetch_add(counted_bytes, Ordering::AcqRel);
        // The other side ends only with the link.
        drop(self.entries.send((entry, counted_bytes)).await);
    }

    async fn write(&mut self, request: QuorumPacket) -> io::Result<SpooledRequest> {
        if self.waiting_bytes.load(Ordering::Acquire) >= BYTES_MAX {
            return Err(io::Error::other("1 GiB of them wait"));
        }

        let end = self.last_file.1;
        let file_with_room = if end < FILE_BYTES { self.last_file.0.upgrade() } else { None };
        let config = Arc::clone(&self.config);
        let write = move || {
            let (file, at) = match file_with_room {
                Some(file) => (file, end),
                None => (Arc::new(create(&config.storage)?), 0),
            };
            let encoded = Writer::build(|writer| request.encode(writer));
            file.write_all_at(&encoded, at)?;
            io::Result::Ok(SpooledRequest { file, at, len: encoded.len(), checksum: checksum(&encoded) })
        };

        let written = spawn_blocking(write).await??;
        self.last_file = (Arc::downgrade(&written.file), written.at + written.len as u64);
        Ok(written)
    }
}

/// The log must not run out of space because of a spool, so twice the low space stays free.
fn create(config: &StorageConfig) -> io::Result<File> {
    let usage = FileDisk.usage(&config.data_dir)?;
    let low = Volume { total: usage.total, free: usage.free }.low(config.disk_low, config.disk_critical);
    if usage.total > 0 && usage.free < low.saturating_mul(2).saturating_add(FILE_BYTES) {
        return Err(io::Error::new(io::ErrorKind::StorageFull, "less than twice disk.lowBytes is free"));
    }
    tempfile::tempfile_in(&config.data_dir)
}

impl SpoolReader {
    /// Hands each request to the driver when the budget of `link` has room for it. Returns only if a file
    /// cannot be read.
    pub(super) async fn hand_over(mut self, id: LinkId, link: &Link, driver: &Handle) -> io::Error {
        while let Some((entry, bytes)) = self.entries.recv().await {
            let cost = link.budget(InputPriority::Requests).reserve(bytes).await;
            let request = match entry {
                SpoolEntry::InMemory(request) => Ok(*request),
                SpoolEntry::Written(written) => {
                    spawn_blocking(move || written.read()).await.map_err(io::Error::from).flatten()
                }
            };
            match request {
                Ok(request) => driver.send(Message::Link { id, event: LinkEvent::Packet(request), cost }),
                Err(error) => return error,
            }
            self.waiting_bytes.fetch_sub(bytes, Ordering::AcqRel);
        }
        io::ErrorKind::BrokenPipe.into()
    }
}

fn checksum(bytes: &[u8]) -> u64 {
    FixedState::default().hash_one(bytes)
}

impl SpooledRequest {
    fn read(self) -> io::Result<QuorumPacket> {
        let mut encoded = vec![0; self.len];
        self.file.read_exact_at(&mut encoded, self.at)?;

        let corrupt = || io::Error::other("the file is corrupt");
        if checksum(&encoded) != self.checksum {
            return Err(corrupt());
        }
        let decoded = QuorumPacket::try_decode_limited(&encoded, self.len).ok().flatten();
        decoded.map(|(request, _)| request).ok_or_else(corrupt)
    }
}
