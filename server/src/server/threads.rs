//! The threads that serve clients. Each keeps memory in the allocator, so a small member on a large machine gets only a few.

use std::io;

use tokio::runtime::{Builder, Handle, Runtime};

const LIMIT_FOR_EACH: usize = 64 << 20;
const MOST: usize = 16;

/// The drop closes the ports, so that they refuse clients while the process waits for its end.
pub(super) struct ClientThreads {
    pub sockets: Handle,
    /// Only its blocking threads run. They take the work of connections in turn.
    pub long_work: Handle,
    runtimes: Vec<Runtime>,
}

impl Drop for ClientThreads {
    fn drop(&mut self) {
        self.runtimes.drain(..).for_each(Runtime::shutdown_background);
    }
}

impl ClientThreads {
    pub(super) fn start(memory_limit: usize) -> io::Result<Self> {
        let named = std::env::var("TOKIO_WORKER_THREADS").ok().and_then(|text| text.trim().parse().ok());
        let cores = named.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, usize::from));
        let count = cores.min(memory_limit / LIMIT_FOR_EACH).clamp(1, MOST);
        let sockets =
            Builder::new_multi_thread().worker_threads(count).enable_all().thread_name("net").build()?;
        let long_work =
            Builder::new_current_thread().max_blocking_threads(count).thread_name("reads").build()?;
        Ok(Self {
            sockets: sockets.handle().clone(),
            long_work: long_work.handle().clone(),
            runtimes: vec![sockets, long_work],
        })
    }
}
