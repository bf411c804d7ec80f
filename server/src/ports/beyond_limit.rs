//! Connections to a client port beyond `maxClientCnxns` or `maxCnxns`. They get no session, but they get the answer to
//! a four-letter word: otherwise a liveness probe would restart a server that is only full.

use std::collections::VecDeque;

use tokio::task::{JoinHandle, yield_now};

/// Connections of one listening socket. They use the file descriptors that the server keeps from clients.
const CONNECTIONS_MAX: usize = 16;

/// The tasks of these connections, oldest first.
#[derive(Debug, Default)]
pub(super) struct BeyondLimit(VecDeque<JoinHandle<()>>);

impl BeyondLimit {
    /// Runs `connection`. If there is no room, it replaces the oldest one, so silent clients cannot keep a probe out.
    pub(super) async fn spawn(&mut self, connection: impl Future<Output = ()> + Send + 'static) {
        if self.0.len() >= CONNECTIONS_MAX {
            // In a burst, the other tasks have not run yet.
            yield_now().await;
            self.0.retain(|task| !task.is_finished());
        }
        if self.0.len() >= CONNECTIONS_MAX
            && let Some(oldest) = self.0.pop_front()
        {
            oldest.abort();
            // The descriptor is free only when the task has ended.
            let _ = oldest.await;
        }
        self.0.push_back(tokio::spawn(connection));
    }
}
