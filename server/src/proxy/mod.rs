//! `zk-server proxy`: sockets around [`zk_core::proxy::Relay`], on one thread.

mod connection;
mod members;

use std::sync::Arc;

use tokio::net::TcpListener;
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Semaphore;
use tracing::{error, info, warn};
use zk_core::proxy::ProxyBudget;

use self::members::ProxyTargets;
use crate::cli::{Exit, ProxyArgs};
use crate::config::Diagnostic;
use crate::config::client::ClientTlsConfig;
use crate::lifecycle;
use crate::net::dial;
use crate::net::log_limit::LogLimit;
use crate::net::read_ahead::ReadAheadPool;

/// Threads that resolve names and read files.
const BLOCKING_THREADS: usize = 4;
/// Several stalled pipelines fit into this, and it fits into the memory limit that the manual gives the proxy.
const READ_AHEAD_BYTES: usize = 16 << 20;
/// By default mimalloc keeps freed memory for a second. With a stream of large requests, that is tens of MiB.
const PURGE_DELAY: &str = "MIMALLOC_PURGE_DELAY";

/// Runs until SIGTERM or SIGINT.
///
/// # Errors
/// The system refuses a runtime or a signal handler.
pub fn run(args: ProxyArgs, tls: Option<ClientTlsConfig>, warnings: &[Diagnostic]) -> anyhow::Result<Exit> {
    // The allocator has read its options before `main`, and has taken 6 MiB of huge pages. If the restart fails, the proxy only
    // needs more memory.
    if std::env::var_os(PURGE_DELAY).is_none() {
        drop(lifecycle::restart(&[(PURGE_DELAY, "0")]));
    }
    warnings.iter().for_each(|warning| warn!("configuration: {warning}"));
    let runtime =
        Builder::new_current_thread().max_blocking_threads(BLOCKING_THREADS).enable_all().build()?;
    let exit = runtime.block_on(serve(args, tls));
    // A lookup of a name cannot be cancelled.
    runtime.shutdown_background();
    exit
}

async fn serve(args: ProxyArgs, tls: Option<ClientTlsConfig>) -> anyhow::Result<Exit> {
    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    let names = args.members.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
    let with_tls = tls.is_some();
    let members = match ProxyTargets::new(args.members, tls, args.listen) {
        Ok(members) => members,
        Err(failure) => {
            error!("{failure:#}");
            return Ok(Exit::Usage);
        }
    };
    let listener = match TcpListener::bind(args.listen).await {
        Ok(listener) => listener,
        Err(error) => {
            error!("--listen {}: {error}", args.listen);
            return Ok(if error.kind() == std::io::ErrorKind::AddrInUse {
                Exit::PortInUse
            } else {
                Exit::Usage
            });
        }
    };
    info!(listen = %listener.local_addr()?, members = names, tls = with_tls, "the proxy takes clients");
    if !args.listen.ip().is_loopback() {
        warn!(
            "other hosts can reach this port without TLS, and act with the address and certificate of the proxy"
        );
    }
    tokio::select! {
        () = accept(listener, members, args.max_connections.into()) => {}
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
    Ok(Exit::Clean)
}

async fn accept(listener: TcpListener, members: Arc<ProxyTargets>, most: usize) {
    let (places, budget, lines) =
        (Arc::new(Semaphore::new(most)), ProxyBudget::default(), LogLimit::for_refusals());
    let read_ahead_pool = ReadAheadPool::of(READ_AHEAD_BYTES);
    loop {
        let (client, remote) = dial::accept(&listener, "proxy").await;
        let Ok(place) = places.clone().try_acquire_owned() else {
            if let Some(since_last_line) = lines.admit(remote.ip(), "full") {
                warn!(%remote, since_last_line, "connection refused: {most} are open (--max-connections)");
            }
            continue;
        };
        let (members, budget, read_ahead_pool) = (members.clone(), budget.clone(), read_ahead_pool.clone());
        tokio::spawn(async move {
            connection::serve(client, remote, &members, &budget, &read_ahead_pool).await;
            drop(place);
        });
    }
}
