//! The thread that answers operators. It is separate from the threads that serve clients, so neither can delay the
//! other. (Upstream has the threads of Jetty, and one for each four-letter word.)

use std::io;

use tokio::runtime::Handle;

use crate::net::listen::Listener;
use crate::net::own_thread;
use crate::net::stream::Stream;

/// A handle to the thread, which lives as long as the process. Long work must run on other threads.
#[derive(Clone, Debug)]
pub struct AdminThread(Handle);

impl AdminThread {
    /// Starts the thread.
    ///
    /// # Errors
    /// The system has no thread or no file descriptors left.
    pub fn start() -> io::Result<Self> {
        own_thread::start("admin", "report").map(Self)
    }

    /// Runs `work` on the thread.
    pub fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        self.0.spawn(work);
    }

    /// Moves a listener to the thread.
    ///
    /// # Errors
    /// The socket cannot be registered with the runtime of the thread.
    pub fn take_listener(&self, listener: Listener) -> io::Result<Listener> {
        let _entered = self.0.enter();
        listener.moved_here()
    }

    /// Moves a connection to the thread.
    pub fn take_stream(&self, stream: &mut Stream) {
        stream.move_to(&self.0);
    }
}
