//! Answers a four-letter word. A connection beyond the limits of its port gets only that.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, BytesMut};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tracing::debug;

use super::accept::first_bytes;
use super::client_port::ClientPort;
use crate::admin::words::{self, FirstBytes};
use crate::net::stream::{Acceptor, Stream};

/// How long the first bytes may take, with a TLS handshake.
const FIRST_BYTES_LIMIT: Duration = Duration::from_secs(3);
/// How long a four-letter word may take, from its first bytes to the end of its answer.
const WORD_LIMIT: Duration = Duration::from_secs(30);

/// Counts and logs a refused connection when it is dropped, which also happens if a newer connection replaces
/// it.
struct RefusedConnection {
    port: Arc<ClientPort>,
    remote: SocketAddr,
    /// `None` if the connection has sent a word.
    why: Option<String>,
}

impl Drop for RefusedConnection {
    fn drop(&mut self) {
        if let Some(why) = &self.why {
            self.port.metrics.connection_rejected.add(1);
            self.port.connections.log_refusal(self.remote, why);
        }
    }
}

impl ClientPort {
    pub(super) async fn serve_word(
        &self,
        mut stream: Stream,
        remote: SocketAddr,
        input: BytesMut,
        word: &'static str,
    ) {
        self.metrics.packets_received.add(1);
        debug!(%remote, %word, "four-letter word");
        match timeout(WORD_LIMIT, self.answer_word(&mut stream, remote, input, word)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => debug!(%remote, %word, %error, "four-letter word failed"),
            Err(_) => debug!(%remote, %word, limit = ?WORD_LIMIT, "four-letter word timed out"),
        }
    }

    async fn answer_word(
        &self,
        stream: &mut Stream,
        remote: SocketAddr,
        mut input: BytesMut,
        word: &'static str,
    ) -> io::Result<()> {
        let mut mask = 0;
        // A client that may not set the mask gets its answer before the mask arrives, as upstream.
        if word == "stmk" && self.admin.config.live.get().words.allows(word) {
            // The word has 4 bytes, and the mask 8.
            while input.len() < 12 {
                if stream.read_buf(&mut input).await? == 0 {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
            }
            input.advance(4);
            mask = input.get_i64();
        }

        let answer = words::answer(&self.admin, word, mask, remote.ip()).await;
        stream.write_all(answer.as_ref()).await?;
        stream.shutdown().await
    }

    /// Serves a connection that exceeds a limit, which `why` names. Unless it sends a word, it counts as
    /// refused.
    pub(super) fn serve_word_only(
        self: Arc<Self>,
        socket: TcpStream,
        acceptor: Acceptor,
        remote: SocketAddr,
        why: String,
    ) -> impl Future<Output = ()> {
        // Outside of the future, because its task may end before it has run.
        let mut refusal = RefusedConnection { port: self.clone(), remote, why: Some(why) };
        async move {
            let (refusal, mut input) = (&mut refusal, BytesMut::new());
            let begin = async {
                let mut stream = acceptor.accept(socket, Vec::new).await?;
                first_bytes(&mut stream, &mut input).await.map(|first| (stream, words::classify(first)))
            };
            if let Ok(Ok((stream, FirstBytes::Word(word)))) = timeout(FIRST_BYTES_LIMIT, begin).await {
                refusal.why = None;
                self.serve_word(stream, remote, input, word).await;
            }
        }
    }
}
