//! The thread that answers operators. It is separate from the threads that serve clients, so neither can delay the
//! other. (Upstream has the threads of Jetty, and one for each four-letter word.)

use std::io;
use std::thread;

use tokio::net::TcpStream;
use tokio::runtime::{Builder, Handle};

use crate::net::listen::Listener;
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
        let runtime = Builder::new_current_thread().thread_name("report").enable_all().build()?;
        let handle = runtime.handle().clone();
        thread::Builder::new()
            .name("admin".to_owned())
            .spawn(move || runtime.block_on(std::future::pending::<()>()))?;
        Ok(Self(handle))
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

    /// Moves a connection to the thread. One with TLS stays registered with the runtime that accepted it.
    ///
    /// # Errors
    /// The socket cannot be registered with the runtime of the thread.
    pub fn take_stream(&self, stream: Stream) -> io::Result<Stream> {
        let Stream::Plain(socket) = stream else { return Ok(stream) };
        let socket = socket.into_std()?;
        let _entered = self.0.enter();
        TcpStream::from_std(socket).map(Stream::from)
    }
}
