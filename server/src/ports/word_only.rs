//! Serves one connection of [`super::beyond_limit`]: answers a four-letter word, and refuses all else.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::client_port::{ClientPort, first_bytes};
use crate::admin::words::{self, First};
use crate::net::stream::Acceptor;

/// How long the first bytes may take, with a TLS handshake.
const FIRST_BYTES_LIMIT: Duration = Duration::from_secs(3);

/// Counts and logs a refused connection when it is dropped, which also happens if a newer connection replaces it.
struct Refusal {
    port: Arc<ClientPort>,
    remote: SocketAddr,
    /// `None` if the connection has sent a word.
    why: Option<String>,
}

impl Drop for Refusal {
    fn drop(&mut self) {
        if let Some(why) = &self.why {
            self.port.metrics.connection_rejected.add(1);
            self.port.connections.log_refusal(self.remote, why);
        }
    }
}

impl ClientPort {
    /// `why` names the limit that the connection exceeds.
    pub(super) fn word_only(
        self: Arc<Self>,
        socket: TcpStream,
        acceptor: Acceptor,
        remote: SocketAddr,
        why: String,
    ) -> impl Future<Output = ()> {
        // Outside of the future, because its task may end before it has run.
        let mut refusal = Refusal { port: self.clone(), remote, why: Some(why) };
        async move {
            let (refusal, mut input) = (&mut refusal, BytesMut::new());
            let begin = async {
                let mut stream = acceptor.accept(socket, Vec::new).await?;
                first_bytes(&mut stream, &mut input).await.map(|first| (stream, words::classify(first)))
            };
            if let Ok(Ok((stream, First::Word(word)))) = timeout(FIRST_BYTES_LIMIT, begin).await {
                refusal.why = None;
                self.word(stream, remote, input, word).await;
            }
        }
    }
}
