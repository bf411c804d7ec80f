//! A connection with or without TLS, and the acceptor that decides between the two.

use std::io::{self, IoSlice, Write as _};
use std::mem::MaybeUninit;
use std::net::SocketAddr;
use std::os::fd::AsFd as _;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::BytesMut;
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, Interest, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsStream;
use tokio_rustls::rustls::ConnectionCommon;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tracing::{debug, warn};

use super::log_limit::LogLimit;
use crate::tls::{Tls, peer_certificates};

/// The first byte of a TLS connection: the record type of a handshake. No other protocol on these ports begins with
/// it.
const TLS_HANDSHAKE: u8 = 0x16;
/// How long a TLS handshake may take, with the checks of names and trust.
const HANDSHAKE_LIMIT: Duration = Duration::from_secs(10);

/// Reads into the free capacity of `buffer`. A read that leaves room has emptied the socket, so the socket then counts
/// as not ready. That saves a system call for each request.
///
/// # Errors
/// As [`Stream::try_read_buf`].
pub fn try_read_plain(socket: &TcpStream, buffer: &mut BytesMut) -> io::Result<usize> {
    let mut read = 0;
    let result = socket.try_io(Interest::READABLE, || {
        read = socket.try_read_buf(buffer)?;
        let emptied = read > 0 && buffer.len() < buffer.capacity();
        if emptied { Err(io::ErrorKind::WouldBlock.into()) } else { Ok(read) }
    });
    if read > 0 { Ok(read) } else { result }
}

/// The receiving half of a [`Stream`].
pub type ReadHalf = Box<dyn AsyncRead + Send + Sync + Unpin>;
/// The sending half of a [`Stream`]. Bytes are on their way only once it is flushed.
pub type WriteHalf = Box<dyn AsyncWrite + Send + Sync + Unpin>;

/// How a port accepts connections: with TLS, without, or both.
#[derive(Clone, Debug)]
pub enum Acceptor {
    Plain,
    /// Only with TLS.
    Tls(Arc<Tls>),
    /// With or without TLS, distinguished by the first byte (upstream `portUnification`).
    PlainOrTls(Arc<Tls>),
}

impl Acceptor {
    /// Accepts a connection. `hosts` are the names that the certificate of a client may have, if names are checked.
    ///
    /// # Errors
    /// `PermissionDenied` if the client does not use TLS on a port that requires it, or if the handshake fails or takes too
    /// long. Other kinds if the client has sent nothing.
    pub async fn accept(&self, socket: TcpStream, hosts: impl FnOnce() -> Vec<String>) -> io::Result<Stream> {
        let (tls, plain_too) = match self {
            Self::Plain => return Ok(socket.into()),
            Self::Tls(tls) => (tls, false),
            Self::PlainOrTls(tls) => (tls, true),
        };
        let mut first = [0];
        let limit = tls.config.detection_limit;
        if within(limit, "no byte came", socket.peek(&mut first)).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        match first {
            [TLS_HANDSHAKE] => {
                let hosts = hosts();
                let accepted = tls.accept(socket, &hosts);
                let accepted = within(HANDSHAKE_LIMIT, "it did not finish", accepted).await;
                accepted.map(Stream::from).map_err(|error| tls.handshake_failed(error))
            }
            _ if plain_too => Ok(socket.into()),
            _ => Err(io::Error::new(
                io::ErrorKind::PermissionDenied,
                "it does not use TLS, which this port requires",
            )),
        }
    }
}

/// True if the first bytes of a connection begin a TLS handshake.
pub fn is_tls(first: &[u8]) -> bool {
    first.starts_with(&[TLS_HANDSHAKE, 3])
}

/// Logs why a connection was refused, at a limited rate. A connection that was closed without a byte is a probe.
pub fn refused(port: &str, from: SocketAddr, error: &io::Error) {
    static LINES: LogLimit = LogLimit::for_refusals();
    if error.kind() == io::ErrorKind::UnexpectedEof {
        debug!(port, remote = %from, "connection closed before its first byte");
    } else if let Some(since_last_line) = LINES.admit(from.ip(), &format!("{port}: {error}")) {
        warn!(port, remote = %from, %error, since_last_line, "connection refused by this member");
    }
}

async fn within<T>(limit: Duration, what: &str, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    match timeout(limit, work).await {
        Ok(done) => done,
        Err(_) => Err(io::Error::new(io::ErrorKind::TimedOut, format!("{what} within {limit:?}"))),
    }
}

/// A connection.
#[derive(Debug)]
pub enum Stream {
    Plain(TcpStream),
    Tls(Box<Protected>),
}

/// A connection with TLS.
#[derive(Debug)]
pub struct Protected {
    stream: TlsStream<TcpStream>,
    /// The TLS layer may hold decrypted bytes that the socket does not know of.
    buffered: bool,
}

impl From<TcpStream> for Stream {
    fn from(socket: TcpStream) -> Self {
        Self::Plain(socket)
    }
}

impl From<TlsStream<TcpStream>> for Stream {
    fn from(stream: TlsStream<TcpStream>) -> Self {
        Self::Tls(Box::new(Protected { stream, buffered: true }))
    }
}

impl Stream {
    /// The socket below, for its options.
    pub fn socket(&self) -> &TcpStream {
        match self {
            Self::Plain(socket) => socket,
            Self::Tls(protected) => protected.stream.get_ref().0,
        }
    }

    /// The certificates that the other side showed, its own first.
    pub fn peer_certificates(&self) -> &[CertificateDer<'static>] {
        match self {
            Self::Plain(_) => &[],
            Self::Tls(protected) => peer_certificates(&protected.stream),
        }
    }

    /// Returns when [`Self::try_read_buf`] may succeed.
    pub async fn readable(&self) -> io::Result<()> {
        match self {
            Self::Tls(protected) if protected.buffered => Ok(()),
            _ => self.socket().readable().await,
        }
    }

    /// Returns when [`Self::try_write`] or [`Self::try_flush`] may succeed.
    pub async fn writable(&self) -> io::Result<()> {
        self.socket().writable().await
    }

    /// Reads as much as fits into the free capacity of `buffer`. Returns 0 at the end of the stream.
    ///
    /// # Errors
    /// `WouldBlock` if there is nothing to read, or the error that broke the connection.
    pub fn try_read_buf(&mut self, buffer: &mut BytesMut) -> io::Result<usize> {
        let protected = match self {
            Self::Plain(socket) => return try_read_plain(socket, buffer),
            Self::Tls(protected) => protected,
        };
        let read = now(|context| pin!(protected.stream.read_buf(buffer)).poll(context));
        protected.buffered = read.is_ok();
        read
    }

    /// Writes some of `bytes`. With TLS they may be buffered until [`Self::try_flush`].
    ///
    /// # Errors
    /// As [`Self::try_read_buf`].
    pub fn try_write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Plain(socket) => socket.try_write(bytes),
            Self::Tls(protected) => now(|context| Pin::new(&mut protected.stream).poll_write(context, bytes)),
        }
    }

    /// As [`Self::try_write`], for packets to a client. The last one begins at `last_packet`, and gets TLS records of its own.
    ///
    /// kazoo reads one packet whenever its socket is readable, and overlooks those that its TLS layer has already decrypted. The last
    /// record keeps the socket readable until kazoo has read all packets before it.
    ///
    /// # Errors
    /// As [`Self::try_read_buf`].
    pub fn try_write_packets(&mut self, bytes: &[u8], last_packet: usize) -> io::Result<usize> {
        let earlier = &bytes[..last_packet];
        if !earlier.is_empty()
            && let Self::Tls(protected) = self
            && let TlsStream::Server(stream) = &mut protected.stream
        {
            // They only go into the buffer, so that one system call sends them with the last packet.
            let buffered = stream.get_mut().1.writer().write(earlier)?;
            return if buffered > 0 { Ok(buffered) } else { self.try_write(earlier) };
        }
        self.try_write(bytes)
    }

    /// Sends some of `bytes`, and what is buffered. It asks the system whatever the runtime knows of the socket, so it also works
    /// while the runtime stands still. Pending if the socket takes nothing.
    pub fn poll_send(&mut self, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        loop {
            let sent = match self {
                Self::Plain(socket) => SockRef::from(&*socket).send(bytes),
                Self::Tls(protected) => match &mut protected.stream {
                    TlsStream::Client(stream) => send_protected(stream.get_mut(), bytes),
                    TlsStream::Server(stream) => send_protected(stream.get_mut(), bytes),
                },
            };
            match sent {
                // The error makes the runtime forget that the socket had room.
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    drop(self.socket().try_io(Interest::WRITABLE, || Err::<(), _>(error)));
                }
                other => return Poll::Ready(other),
            }
            std::task::ready!(self.socket().poll_write_ready(context))?;
        }
    }

    /// Lets `runtime` watch the socket. If the process has no descriptor left for that, the old runtime goes on, which is only slower.
    pub fn move_to(&mut self, runtime: &tokio::runtime::Handle) {
        let socket = match self {
            Self::Plain(socket) => socket,
            Self::Tls(protected) => protected.stream.get_mut().0,
        };
        let _entered = runtime.enter();
        if let Ok(moved) =
            socket.as_fd().try_clone_to_owned().and_then(|copy| TcpStream::from_std(copy.into()))
        {
            *socket = moved;
        }
    }

    /// True if the other side has closed, and no byte is left. It asks the system, because the runtime learns that later.
    pub fn has_ended(&self) -> bool {
        matches!(SockRef::from(self.socket()).peek(&mut [MaybeUninit::uninit()]), Ok(0))
    }

    /// True if written bytes are still buffered.
    pub fn wants_flush(&self) -> bool {
        match self {
            Self::Plain(_) => false,
            Self::Tls(protected) => protected.stream.get_ref().1.wants_write(),
        }
    }

    /// Sends buffered bytes, as many as the socket takes.
    ///
    /// # Errors
    /// As [`Self::try_read_buf`].
    pub fn try_flush(&mut self) -> io::Result<()> {
        match self {
            Self::Plain(_) => Ok(()),
            Self::Tls(protected) => now(|context| Pin::new(&mut protected.stream).poll_flush(context)),
        }
    }

    /// Splits the connection into its two directions.
    pub fn into_split(self) -> (ReadHalf, WriteHalf) {
        match self {
            Self::Plain(socket) => {
                let (read, write) = socket.into_split();
                (Box::new(read), Box::new(write))
            }
            Self::Tls(protected) => {
                let (read, write) = tokio::io::split(protected.stream);
                (Box::new(read), Box::new(write))
            }
        }
    }
}

fn send_protected<Side>(
    (socket, tls): (&mut TcpStream, &mut impl std::ops::DerefMut<Target = ConnectionCommon<Side>>),
    bytes: &[u8],
) -> io::Result<usize> {
    let taken = tls.writer().write(bytes)?;
    while tls.wants_write() {
        match tls.write_tls(&mut &*SockRef::from(&*socket)) {
            Err(error) if taken > 0 && error.kind() == io::ErrorKind::WouldBlock => break,
            sent => drop(sent?),
        }
    }
    Ok(taken)
}

/// Polls once without waiting. No waker is needed, because callers wait for the socket itself.
fn now<T>(work: impl FnOnce(&mut Context<'_>) -> Poll<io::Result<T>>) -> io::Result<T> {
    match work(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(done) => done,
        Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(socket) => Pin::new(socket).poll_read(context, buffer),
            Self::Tls(protected) => Pin::new(&mut protected.stream).poll_read(context, buffer),
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Plain(socket) => Pin::new(socket).poll_write(context, bytes),
            Self::Tls(protected) => Pin::new(&mut protected.stream).poll_write(context, bytes),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Plain(socket) => Pin::new(socket).poll_write_vectored(context, parts),
            Self::Tls(protected) => Pin::new(&mut protected.stream).poll_write_vectored(context, parts),
        }
    }

    /// Otherwise hyper copies each answer into a buffer of its own, and drops the original. That would end the answer's reservation of
    /// memory while a slow caller still holds the copy.
    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(socket) => Pin::new(socket).poll_flush(context),
            Self::Tls(protected) => Pin::new(&mut protected.stream).poll_flush(context),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(socket) => Pin::new(socket).poll_shutdown(context),
            Self::Tls(protected) => Pin::new(&mut protected.stream).poll_shutdown(context),
        }
    }
}
