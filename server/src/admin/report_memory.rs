//! Admits a report that grows with the data only if it fits into the memory that is free.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use zk_core::Shared;

/// The bytes that a report takes at its peak for one connection, and for one ephemeral node or session. They suffice for the JSON
/// of the admin port, which takes more than the text of a four-letter word.
const CONNECTION_BYTES: usize = 4096;
const EPHEMERAL_BYTES: usize = 300;
/// A path stands in the report, in its JSON value, and in the text of that.
const PATH_COPIES: usize = 3;

/// The bytes of the reports that are being made or sent.
#[derive(Debug, Default)]
pub(crate) struct ReportMemory(Arc<AtomicUsize>);

/// Ends when it is dropped.
#[derive(Debug)]
pub(crate) struct ReportReservation {
    reserved: Arc<AtomicUsize>,
    bytes: usize,
}

impl Drop for ReportReservation {
    fn drop(&mut self) {
        self.reserved.fetch_sub(self.bytes, Relaxed);
    }
}

/// `word` is the four-letter word of a report. The others have a size that does not grow.
fn estimate(word: &str, shared: &Shared, connections: usize) -> usize {
    match word {
        "wchc" | "wchp" => shared.watches.lock().report_bytes(),
        "cons" | "stat" => CONNECTION_BYTES * connections,
        "dump" => {
            // The sum takes long, so it must not hold the lock.
            let tree = shared.tree.read().clone();
            let path_bytes: usize =
                tree.ephemerals().flat_map(|(_, paths)| paths).map(|path| path.len()).sum();
            EPHEMERAL_BYTES * (tree.ephemerals_count() + tree.sessions().len() + connections)
                + PATH_COPIES * path_bytes
        }
        _ => 0,
    }
}

impl ReportMemory {
    /// # Errors
    /// The answer for the caller, if the report does not fit.
    pub(crate) fn reserve(
        &self,
        word: &str,
        shared: &Shared,
        connections: usize,
    ) -> Result<ReportReservation, String> {
        let bytes = estimate(word, shared, connections);
        let budget = *shared.memory.read();
        let (data, watches) = (shared.tree.read().footprint(), shared.watches.lock().footprint());
        let free = budget.beside(data + watches.saturating_sub(budget.watches));

        let add = |reserved: usize| Some(reserved + bytes).filter(|total| bytes == 0 || *total <= free);
        if self.0.fetch_update(Relaxed, Relaxed, add).is_ok() {
            return Ok(ReportReservation { reserved: self.0.clone(), bytes });
        }
        let remedy = if bytes <= free {
            "the reports of other callers use too much of that, so try again"
        } else {
            "raise the memory limit"
        };
        Err(format!(
            "this report needs about {} MiB of memory, and all reports together may take {} MiB: {remedy}",
            bytes.div_ceil(1 << 20),
            free >> 20
        ))
    }
}
