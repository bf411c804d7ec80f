//! The memory for the requests of all client connections. Connections get it in the order in which they ask.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{AcquireError, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep_until};
use zk_core::client::{CREDIT_LEAST, ClientConn};

/// Bytes of requests that a connection may have without asking.
pub const ALLOWANCE: usize = 16 << 10;

/// A client that sends no more of a large request for this long has stalled.
const STALL: Duration = Duration::from_secs(1);

/// Returns when a request has stalled whose last bytes came at `since`.
pub(super) async fn stalled(since: Instant) {
    sleep_until(since + STALL).await;
}

/// One permit for each byte.
#[derive(Debug)]
pub struct RequestBudget(Arc<Semaphore>);

impl RequestBudget {
    /// A budget of `bytes`, or as large as the longest request needs.
    pub fn new(bytes: usize, request_max: usize) -> Self {
        Self(Arc::new(Semaphore::new(bytes.max(request_max).max(CREDIT_LEAST))))
    }

    pub(super) fn has_room(&self) -> bool {
        self.0.available_permits() > 0
    }
}

type Turn = Pin<Box<dyn Future<Output = Result<OwnedSemaphorePermit, AcquireError>> + Send>>;

/// What one connection has of the budget. It goes back when this is dropped.
pub(super) struct Share {
    budget: Arc<Semaphore>,
    granted: usize,
    /// Its place in the queue, which it keeps while it does other work.
    turn: Option<Turn>,
}

impl Share {
    pub(super) fn of(budget: &RequestBudget) -> Self {
        Self { budget: budget.0.clone(), granted: 0, turn: None }
    }

    /// Takes back what `conn` no longer needs, and asks for what it wants.
    pub(super) fn update(&mut self, conn: &mut ClientConn) {
        if self.granted > 0 {
            let spare = conn.take_spare_credit();
            self.granted -= spare;
            self.budget.add_permits(spare);
        }
        match u32::try_from(conn.credit_wanted()).unwrap_or(u32::MAX) {
            0 => self.turn = None,
            wanted if self.turn.is_none() => {
                self.turn = Some(Box::pin(self.budget.clone().acquire_many_owned(wanted)))
            }
            _ => {}
        }
    }

    /// Waits for what the connection has asked for, and returns its bytes. If it has not asked, this does not return.
    pub(super) async fn granted(&mut self) -> usize {
        let Some(turn) = &mut self.turn else { return std::future::pending().await };
        let permit = turn.await.expect("the budget is never closed");
        let bytes = permit.num_permits();
        permit.forget();
        (self.turn, self.granted) = (None, self.granted + bytes);
        bytes
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.budget.add_permits(self.granted);
    }
}
