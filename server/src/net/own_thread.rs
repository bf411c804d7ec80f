//! A runtime with one thread of its own.

use std::{io, thread};

use tokio::runtime::{Builder, Handle};

/// Starts the thread `name`, which lives as long as the process. `helpers` names the threads for its blocking work.
///
/// # Errors
/// The system has no thread or no file descriptors left.
pub fn start(name: &str, helpers: &str) -> io::Result<Handle> {
    let runtime = Builder::new_current_thread().thread_name(helpers).enable_all().build()?;
    let handle = runtime.handle().clone();
    thread::Builder::new()
        .name(name.to_owned())
        .spawn(move || runtime.block_on(std::future::pending::<()>()))?;
    Ok(handle)
}
