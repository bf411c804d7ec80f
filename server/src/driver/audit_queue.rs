//! Writes long audit reports on a thread of its own. One `multi` can have 45,000 lines, and a slow reader of
//! the log must not stop the heartbeats.

use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::{io, thread};

use parking_lot::{Condvar, Mutex};
use zk_core::audit::{AuditReport, AuditedChange};
use zk_jute::records::Id;

use crate::audit;

/// The core itself writes a batch with so many bytes of text, so that its lines precede its answers.
const SHORT_BYTES: usize = 64 << 10;
/// Beyond so many bytes of memory, the member takes no requests.
const FULL_BYTES: usize = 8 << 20;
/// Beyond this, the core waits. Only the ephemeral nodes of other members' sessions come without a request.
const MOST_BYTES: usize = 32 << 20;
/// What a line takes besides its path, its ACL and its user: as text, and in memory.
const LINE_BYTES: usize = 128;
const CHANGE_BYTES: usize = size_of::<AuditedChange>() + 16;

/// The bytes of memory of the reports that are not written yet.
#[derive(Default)]
struct Waiting {
    bytes: Mutex<usize>,
    shrunk: Condvar,
}

/// The thread ends when this is dropped.
pub struct AuditQueue {
    batches: Sender<(Vec<AuditReport>, usize)>,
    waiting: Arc<Waiting>,
}

impl AuditQueue {
    /// # Errors
    /// The system starts no thread.
    pub fn start() -> io::Result<Self> {
        let (batches, queue) = channel::<(Vec<AuditReport>, usize)>();
        let waiting = Arc::<Waiting>::default();

        let shared = Arc::clone(&waiting);
        let run = move || {
            for (batch, bytes) in queue {
                batch.into_iter().for_each(|report| audit::write(&report));
                *shared.bytes.lock() -= bytes;
                shared.shrunk.notify_one();
            }
        };
        thread::Builder::new().name("audit".to_owned()).spawn(run)?;
        Ok(Self { batches, waiting })
    }

    /// Takes the reports of `batch`. All lines keep their order, and none is dropped.
    pub(super) fn write(&self, batch: &mut Vec<AuditReport>) {
        if batch.is_empty() {
            return;
        }

        // A short batch must not overtake lines that still wait.
        let (text_bytes, memory_bytes) =
            batch.iter().map(size).fold((0, 0), |all, one| (all.0 + one.0, all.1 + one.1));
        if text_bytes <= SHORT_BYTES && *self.waiting.bytes.lock() == 0 {
            return batch.drain(..).for_each(|report| audit::write(&report));
        }

        self.wait_until_at_most(MOST_BYTES);
        *self.waiting.bytes.lock() += memory_bytes;
        // A panic of the thread ends the process.
        drop(self.batches.send((std::mem::take(batch), memory_bytes)));
    }

    pub(super) fn is_full(&self) -> bool {
        *self.waiting.bytes.lock() > FULL_BYTES
    }

    /// Returns when all lines are written.
    pub(super) fn finish(&self) {
        self.wait_until_at_most(0);
    }

    fn wait_until_at_most(&self, most: usize) {
        self.waiting.shrunk.wait_while(&mut self.waiting.bytes.lock(), |bytes| *bytes > most);
    }
}

/// About how many bytes a report takes as text, and in memory.
fn size(report: &AuditReport) -> (usize, usize) {
    let (lines, user, bytes): (usize, usize, usize) = match report {
        AuditReport::Ephemerals { paths, .. } => (paths.len(), 0, paths.iter().map(|path| path.len()).sum()),
        AuditReport::Request { auth, changes, .. } => {
            (changes.len(), auth.iter().map(Id::text_len).sum(), changes.iter().map(change_bytes).sum())
        }
    };
    (lines * (LINE_BYTES + user) + bytes, size_of::<AuditReport>() + lines * CHANGE_BYTES + user + bytes)
}

fn change_bytes(change: &AuditedChange) -> usize {
    match change {
        AuditedChange::Create { path, .. }
        | AuditedChange::Delete { path }
        | AuditedChange::SetData { path } => path.len(),
        AuditedChange::SetAcl { path, acl } => {
            path.len() + acl.iter().map(|entry| size_of_val(entry) + entry.id.text_len()).sum::<usize>()
        }
        AuditedChange::Reconfig => 0,
    }
}
