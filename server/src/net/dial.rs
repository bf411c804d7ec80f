//! Accepts connections, and dials with the name resolved at each attempt (invariant 12).

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::time::{Instant, timeout, timeout_at};

use super::stream::Stream;
use crate::config::HostPort;
use crate::tls::Tls;

/// How long the addresses of DNS have alone. A member behind NAT calls from an address at which another program may listen.
const HEAD_START: Duration = Duration::from_millis(100);

/// See [`zk_http::resolve`].
pub(crate) async fn resolve(address: &HostPort) -> io::Result<Vec<SocketAddr>> {
    zk_http::resolve(&address.host, address.port).await
}

/// Waits for the next connection of a listener.
pub async fn accept(listener: &TcpListener, what: &str) -> (TcpStream, SocketAddr) {
    loop {
        match listener.accept().await {
            Ok(accepted) => return accepted,
            Err(error) => zk_http::accept_failed(what, &error).await,
        }
    }
}

/// Connects to other members.
#[derive(Clone, Debug)]
pub struct MemberDialer {
    /// `tcpKeepAlive`: detects a peer that vanished.
    pub keep_alive: bool,
    /// Present with `sslQuorum`.
    pub tls: Option<Arc<Tls>>,
}

impl MemberDialer {
    /// Connects to the first of `addresses` that answers, within `limit` in all. Resolves each name now. Each address
    /// gets a share of the time, so that one that drops packets does not keep the others from being tried. The socket
    /// sends at once (`TCP_NODELAY`).
    ///
    /// # Errors
    /// The error of the last address; `TimedOut` if it did not answer.
    pub async fn connect(&self, addresses: &[HostPort], limit: Duration) -> io::Result<Stream> {
        self.connect_with_fallback(addresses, None, limit).await
    }

    /// As [`Self::connect`], and also tries `fallback_ip`, from where the member has last called. DNS learns
    /// of a new pod seconds after its start, and a cache keeps the old address for much longer.
    ///
    /// # Errors
    /// As [`Self::connect`].
    pub async fn connect_with_fallback(
        &self,
        addresses: &[HostPort],
        fallback_ip: Option<IpAddr>,
        limit: Duration,
    ) -> io::Result<Stream> {
        let deadline = Instant::now() + limit;
        let mut last = io::Error::new(io::ErrorKind::NotFound, "no address to connect to");
        for (index, address) in addresses.iter().enumerate() {
            let until = Instant::now() + share(deadline, addresses.len() - index);
            match self.connect_name(address, fallback_ip, until).await {
                Ok(stream) => return Ok(stream),
                Err(error) => last = io::Error::new(error.kind(), format!("{address}: {error}")),
            }
        }
        Err(last)
    }

    /// If both ways fail, the error is that of the name.
    async fn connect_name(
        &self,
        address: &HostPort,
        fallback_ip: Option<IpAddr>,
        until: Instant,
    ) -> io::Result<Stream> {
        let (seen, is_named) =
            (fallback_ip.map(|ip| SocketAddr::new(ip, address.port)), AtomicBool::new(false));
        let mut by_name = pin!(async {
            let found = within(until, resolve(address)).await?;
            is_named.store(seen.is_some_and(|seen| found.contains(&seen)), Ordering::Relaxed);
            self.connect_each(&found, &address.host, until).await
        });
        let Some(seen) = seen else { return by_name.await };
        let mut by_sight = pin!(within(until, self.connect_one(seen, &address.host)));
        let head_start = HEAD_START.min(share(until, 2));
        let named = match timeout(head_start, &mut by_name).await {
            Ok(named) => named,
            Err(_) if is_named.load(Ordering::Relaxed) => by_name.await,
            Err(_) => tokio::select! {
                named = &mut by_name => named,
                sighted = &mut by_sight => return if sighted.is_ok() { sighted } else { by_name.await },
            },
        };
        match named {
            Err(error) if !is_named.load(Ordering::Relaxed) => by_sight.await.or(Err(error)),
            named => named,
        }
    }

    /// The error names each address, because a refusal at one address must not hide a TLS fault at another.
    async fn connect_each(&self, found: &[SocketAddr], host: &str, until: Instant) -> io::Result<Stream> {
        let (mut kind, mut causes) = (None, Vec::new());
        for (index, resolved) in found.iter().enumerate() {
            let until = Instant::now() + share(until, found.len() - index);
            match within(until, self.connect_one(*resolved, host)).await {
                Ok(stream) => return Ok(stream),
                Err(error) if found.len() == 1 => return Err(error),
                Err(error) => {
                    kind =
                        kind.filter(|kind| *kind == io::ErrorKind::PermissionDenied).or(Some(error.kind()));
                    causes.push(format!("{}: {error}", resolved.ip()));
                }
            }
        }
        Err(io::Error::new(kind.unwrap_or(io::ErrorKind::NotFound), causes.join("; ")))
    }

    async fn connect_one(&self, address: SocketAddr, host: &str) -> io::Result<Stream> {
        let socket = socket_for(address)?;
        socket.set_keepalive(self.keep_alive)?;
        let socket = socket.connect(address).await?;
        socket.set_nodelay(true)?;
        match &self.tls {
            Some(tls) => tls.connect(socket, host).await.map(Stream::from),
            None => Ok(socket.into()),
        }
    }
}

/// The address of the other machine. `None` if a proxy on this one, such as a sidecar, may have made the connection.
pub(crate) fn other_machine(socket: &TcpStream) -> Option<IpAddr> {
    let (remote, local) = (socket.peer_addr().ok()?.ip(), socket.local_addr().ok()?.ip());
    Some(remote.to_canonical()).filter(|address| remote != local && !address.is_loopback())
}

/// The share of the remaining time that one of `candidates` may take.
fn share(deadline: Instant, candidates: usize) -> Duration {
    let left = deadline.saturating_duration_since(Instant::now());
    left / u32::try_from(candidates).unwrap_or(u32::MAX).max(1)
}

async fn within<T>(until: Instant, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    match timeout_at(until, work).await {
        Ok(result) => result,
        Err(_) => Err(io::Error::new(io::ErrorKind::TimedOut, "no answer in time")),
    }
}

pub(crate) fn socket_for(address: SocketAddr) -> io::Result<TcpSocket> {
    if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }
}
