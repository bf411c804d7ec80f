//! Sends the part of a link's queue that the socket did not take at once, and reports to the driver that a
//! long transfer makes progress.

use std::future::poll_fn;
use std::io;
use std::time::{Duration, Instant};

use zk_core::input::{LinkEvent, LinkId};

use crate::handle::{Handle, Message};
use crate::net::link::Link;

/// After so many chunks, the writer yields to the other tasks of the loop.
const CHUNKS_PER_TIME_SLICE: usize = 4;

/// Sends what is queued on `link` until the link is closed or fails.
///
/// A peer that does not read can block this without end, also after [`Link::close`], so the caller must give
/// it up after a while.
///
/// # Errors
/// The socket failed.
pub(super) async fn run(link: &Link, mut progress: ProgressReporter) -> io::Result<()> {
    let mut chunks = 0;
    while poll_fn(|context| link.poll_write(context)).await? {
        progress.moved();
        chunks = (chunks + 1) % CHUNKS_PER_TIME_SLICE;
        if chunks == 0 {
            tokio::task::yield_now().await;
        }
    }
    Ok(())
}

/// Reports to the driver at intervals that a long transfer makes progress. Without the reports, the leader or
/// learner would take the silence of the other side for a failure.
#[derive(Debug)]
pub(super) struct ProgressReporter {
    id: LinkId,
    driver: Handle,
    last: Instant,
}

/// Time between two reports. It must be well below `initLimit`, which the operator allows to be as short as
/// 50 ms.
const PROGRESS_EVERY: Duration = Duration::from_millis(10);

impl ProgressReporter {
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
