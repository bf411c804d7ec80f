//! Accepts the connections of the client port, and tells sessions from four-letter words.
//!
//! A connection beyond the limits gets no session, but still the answer to a word: see [`BeyondLimit`]. A
//! connection within them must send its first bytes within `nio.sessionlessCnxnTimeout`.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use socket2::SockRef;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinHandle, yield_now};
use tokio::time::timeout;
use tracing::{debug, warn};
use zk_core::client::{ClientConn, CloseReason};
use zk_core::pipeline::auth::certificate_ids;

use super::client_port::ClientPort;
use super::session::{ClientConnection, READ_LITTLE};
use crate::admin::words::{self, FirstBytes};
use crate::net::connections::Admission;
use crate::net::dial;
use crate::net::stream::{Acceptor, Stream};
use crate::tls::names::subject;

/// Unsent bytes that the system may buffer for a client (`TCP_NOTSENT_LOWAT`); its default is megabytes. What
/// the system buffers hides whether a slow client still reads its answers. A client that reads 16 KiB a
/// second takes this much within the shortest session timeout.
const UNSENT_MAX: u32 = 64 << 10;
const TOO_MANY_HANDSHAKES: &str =
    "too many TLS handshakes are in progress: raise netty.server.outstandingHandshake.limit";

impl ClientPort {
    /// Accepts clients. Does not return.
    pub async fn serve(self: Arc<Self>, listener: TcpListener, acceptor: Acceptor) {
        // Accepted sockets inherit this option.
        if let Err(error) = SockRef::from(&listener).set_tcp_notsent_lowat(UNSENT_MAX) {
            warn!(%error, "client port: a client that reads slowly may count as silent");
        }

        let mut beyond_limit = BeyondLimit::default();
        loop {
            let (stream, remote) = dial::accept(&listener, "client port").await;
            let allowance = self.sidecar_allowance(&stream, remote);
            let is_secure = matches!(acceptor, Acceptor::Tls(_));
            match self.connections.admit(canonical(remote), is_secure, allowance) {
                Ok(admission) => {
                    tokio::spawn(self.clone().begin_connection(stream, acceptor.clone(), admission));
                }
                Err(why) => {
                    let connection =
                        self.clone().serve_word_only(stream, acceptor.clone(), canonical(remote), why);
                    beyond_limit.spawn(connection).await;
                }
            }
        }
    }

    /// The [allowance](crate::net::sidecar::allowance) of the address `remote`. It is 0 outside of a pod.
    fn sidecar_allowance(&self, socket: &TcpStream, remote: SocketAddr) -> usize {
        // Only a member in a pod has a token.
        if self.admin.config.admin.acts_token_file.is_none() {
            return 0;
        }
        let Ok(local) = socket.local_addr() else { return 0 };
        let memory = self.admin.shared.memory.read().limit;
        crate::net::sidecar::allowance(remote.ip(), local.ip(), memory)
    }

    /// Reads the first four bytes, which tell what the client wants.
    async fn begin_connection(self: Arc<Self>, socket: TcpStream, acceptor: Acceptor, admission: Admission) {
        let remote = admission.view.remote;
        let mut input = BytesMut::with_capacity(READ_LITTLE);
        let limit_ms = self.admin.config.client.sessionless_timeout;
        let begin = async {
            let mut stream = self.open(&acceptor, socket).await?;
            first_bytes(&mut stream, &mut input).await.map(|first| (stream, first))
        };
        let (mut stream, first) = match timeout(Duration::from_millis(limit_ms), begin).await {
            Ok(Ok(begun)) => begun,
            Ok(Err(error)) => {
                // A client that closed the connection before its first byte is a probe.
                if error.kind() == io::ErrorKind::PermissionDenied {
                    self.connections.log_refusal(remote, &error.to_string());
                }
                return self.report_end(remote, None, &CloseReason::PeerClosed(error.to_string()));
            }
            Err(_) => return self.report_end(remote, None, &CloseReason::HandshakeTimeout(limit_ms)),
        };

        self.metrics.bytes_received.add(input.len() as u64);
        match words::classify(first) {
            FirstBytes::TelnetClose => {}
            FirstBytes::Word(word) => {
                self.admin_thread.take_stream(&mut stream);
                self.admin_thread.clone().spawn(async move {
                    self.serve_word(stream, remote, input, word).await;
                    drop(admission);
                });
            }
            FirstBytes::Foreign(why) => self.connections.log_refusal(remote, why),
            FirstBytes::Frame => self.start_session(stream, admission, input),
        }
    }

    fn start_session(self: Arc<Self>, stream: Stream, admission: Admission, input: BytesMut) {
        if let Err(error) = stream.socket().set_nodelay(true) {
            return debug!(remote = %admission.view.remote, %error, "client connection failed");
        }

        let now = self.clock.now();
        let ip = admission.view.remote.ip();
        let config = self.config.read().clone();
        let mut conn = ClientConn::new(admission.conn, ip, config, self.shared.clone(), now);
        if let Err(error) = self.identify_client(&mut conn, &stream) {
            return warn!(remote = %admission.view.remote, error = format!("{error:#}"), "client refused");
        }
        ClientConnection::start(self, stream, conn, admission, input);
    }

    /// Accepts a connection, with a TLS handshake if the port has TLS, and counts it.
    async fn open(&self, acceptor: &Acceptor, socket: TcpStream) -> io::Result<Stream> {
        let handshake = match acceptor {
            Acceptor::Plain => None,
            Acceptor::Tls(_) | Acceptor::PlainOrTls(_) => {
                match self.metrics.handshakes.begin(self.admin.config.live.get().handshakes_max) {
                    None => return Err(io::Error::new(io::ErrorKind::PermissionDenied, TOO_MANY_HANDSHAKES)),
                    handshake => handshake,
                }
            }
        };
        let stream = acceptor.accept(socket, Vec::new).await?;
        if let Some(handshake) = handshake {
            handshake.succeed();
        }

        if let Stream::Plain(socket) = &stream {
            let is_local = socket.peer_addr().is_ok_and(|remote| remote.ip().to_canonical().is_loopback());
            let counter = if is_local { &self.metrics.plain_local } else { &self.metrics.plain_remote };
            counter.add(1);
        }
        Ok(stream)
    }

    /// Gives the connection the identity in the certificate of the client, and a SASL login if there is one.
    fn identify_client(&self, conn: &mut ClientConn, stream: &Stream) -> anyhow::Result<()> {
        if let Some(certificate) = stream.peer_certificates().first() {
            let ids = certificate_ids(&subject(certificate)?, &self.admin.config.peer.rules);
            conn.introduce(ids).map_err(|_| anyhow::anyhow!("the subject of its certificate is too long"))?;
        }
        if let Some(login) = &self.login {
            conn.offer_sasl(login.server());
        }
        Ok(())
    }
}

/// The address as ACLs and limits expect it: a socket for IPv6 and IPv4 shows IPv4 clients as mapped
/// addresses.
fn canonical(remote: SocketAddr) -> SocketAddr {
    SocketAddr::new(remote.ip().to_canonical(), remote.port())
}

pub(super) async fn first_bytes(stream: &mut Stream, input: &mut BytesMut) -> io::Result<[u8; 4]> {
    loop {
        if let Some(first) = input.first_chunk() {
            return Ok(*first);
        }
        if stream.read_buf(input).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
}

/// The most connections in one [`BeyondLimit`]. They use the file descriptors that the server keeps from
/// clients.
const CONNECTIONS_MAX: usize = 16;

/// Connections to a client port beyond `maxClientCnxns` or `maxCnxns`. They get no session, but they get the
/// answer to a four-letter word: otherwise a liveness probe would restart a server that is only full.
///
/// The tasks of these connections, oldest first.
#[derive(Debug, Default)]
pub(super) struct BeyondLimit(VecDeque<JoinHandle<()>>);

impl BeyondLimit {
    /// Runs `connection`. If no slot is free, it replaces the oldest one, so silent clients cannot keep a
    /// probe out.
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
