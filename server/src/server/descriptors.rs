//! Keeps connections from taking the file descriptors that the log and the other members need, or too much memory.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tracing::{info, warn};

/// Descriptors for files, members, and the connections of the admin and metrics ports.
const RESERVED: usize = 256;

/// By default, a member admits one connection for so many bytes of its memory limit. An idle one takes a fifth of that.
const BYTES_FOR_CONNECTION: usize = 128 << 10;
/// The fixed part of the memory budget has room for these.
const CONNECTIONS_LEAST: usize = 1000;

/// Raises the soft limit to the hard one, as a JVM does. Returns how many clients may connect: `configured`, or fewer if the
/// descriptors are not enough. If that is 0, the `memory_limit` decides.
pub(super) fn client_limit(configured: usize, memory_limit: usize) -> usize {
    let by_memory = (memory_limit / BYTES_FOR_CONNECTION).max(CONNECTIONS_LEAST);
    let wanted = if configured == 0 { by_memory } else { configured };

    let maximum = getrlimit(Resource::Nofile).maximum;
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }) {
        warn!(%error, "cannot raise the limit of open files");
    }
    let open_files =
        getrlimit(Resource::Nofile).current.and_then(|limit| limit.try_into().ok()).unwrap_or(usize::MAX);
    let clients = open_files - RESERVED.min(open_files / 2);
    if wanted <= clients {
        return wanted;
    }
    info!(open_files, clients, "the limit of open files (ulimit -n) sets maxCnxns");
    clients
}
