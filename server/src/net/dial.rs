//! Accepts connections, and dials with the name resolved at each attempt (invariant 12).

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::time::{Instant, timeout_at};

use super::stream::Stream;
use crate::config::HostPort;
use crate::tls::Tls;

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
        self.connect_seen(addresses, None, limit).await
    }

    /// As [`Self::connect`]. `seen_at` stands in for a name without an address: DNS learns of a new pod seconds after its start.
    ///
    /// # Errors
    /// As [`Self::connect`].
    pub async fn connect_seen(
        &self,
        addresses: &[HostPort],
        seen_at: Option<IpAddr>,
        limit: Duration,
    ) -> io::Result<Stream> {
        let deadline = Instant::now() + limit;
        let mut last = io::Error::new(io::ErrorKind::NotFound, "no address to connect to");
        for (index, address) in addresses.iter().enumerate() {
            let until = Instant::now() + share(deadline, addresses.len() - index);
            match self.connect_name(address, seen_at, until).await {
                Ok(stream) => return Ok(stream),
                Err(error) => last = io::Error::new(error.kind(), format!("{address}: {error}")),
            }
        }
        Err(last)
    }

    /// The error names each address, because a refusal at one address must not hide a TLS fault at another.
    async fn connect_name(
        &self,
        address: &HostPort,
        seen_at: Option<IpAddr>,
        until: Instant,
    ) -> io::Result<Stream> {
        let lookup_ends = seen_at.map_or(until, |_| Instant::now() + share(until, 2));
        let found = within(lookup_ends, resolve(address)).await;
        let found = found.or_else(|error| {
            Ok::<_, io::Error>(vec![SocketAddr::new(seen_at.ok_or(error)?, address.port)])
        })?;
        let (mut kind, mut causes) = (None, Vec::new());
        for (index, resolved) in found.iter().enumerate() {
            let until = Instant::now() + share(until, found.len() - index);
            match within(until, self.connect_one(*resolved, &address.host)).await {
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
