//! One short HTTP request, limited in time and size. A member that hangs or sends too much counts as one that does not
//! answer.

use std::time::Duration;

use bytes::Bytes;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use hyper::{Method, Request, StatusCode};
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use zk_member_api::OLDEST_SERVER;
use zk_text::Plain;

use super::tls::MemberTls;

/// Connects to the first address of `host` that answers.
pub(super) async fn dial(host: &str, port: u16) -> std::io::Result<TcpStream> {
    TcpStream::connect(&zk_http::resolve(host, port).await?[..]).await
}

/// Longest accepted answer in bytes. A server status has about 1 KiB, and at most 128 digests of 100 bytes add 13 KiB.
pub(super) const MAX_ANSWER: usize = 256 * 1024;

/// Why a request to a member failed.
#[derive(Debug, thiserror::Error)]
pub enum ProbeError {
    /// No connection was possible.
    #[error("cannot connect to {address}: {source}")]
    Connect { address: String, source: std::io::Error },
    /// The connection failed during the request, or the answer was incomplete or too large.
    #[error("asking {address} failed: {source}")]
    Exchange { address: String, source: std::io::Error },
    /// The member answered with an error.
    #[error("{address} answered {status}: {detail}")]
    Status { address: String, status: StatusCode, detail: String },
    /// The answer does not have the expected JSON fields.
    #[error("{address} sent an unexpected answer: {source}")]
    Json { address: String, source: serde_json::Error },
    /// The server is older than [`OLDEST_SERVER`], so its status lacks fields.
    #[error("{address} runs zk-server {}: upgrade it to {OLDEST_SERVER} first", Plain(version))]
    TooOld { address: String, version: String },
    /// There was no answer in time.
    #[error("{address} did not answer within {} ms", limit.as_millis())]
    Timeout { address: String, limit: Duration },
}

/// A request and its destination.
pub(super) struct Question<'a> {
    pub(super) host: &'a str,
    pub(super) port: u16,
    /// None if the port expects no TLS.
    pub(super) tls: Option<&'a MemberTls>,
    pub(super) method: Method,
    pub(super) path: &'a str,
    /// Sent as `Authorization: Bearer`.
    pub(super) token: Option<&'a str>,
    pub(super) body: Bytes,
}

impl Question<'_> {
    /// Sends the request, and waits for the whole answer for at most `limit`.
    ///
    /// # Errors
    /// Why there is no answer. A refusal of the member is [`ProbeError::Status`].
    pub(super) async fn ask(self, limit: Duration) -> Result<Bytes, ProbeError> {
        let address = self.address();
        match tokio::time::timeout(limit, self.exchange(&address)).await {
            Ok(answer) => answer,
            Err(_) => Err(ProbeError::Timeout { address, limit }),
        }
    }

    /// As [`Self::ask`], for an answer in JSON.
    pub(super) async fn json<T: DeserializeOwned>(self, limit: Duration) -> Result<T, ProbeError> {
        let address = self.address();
        serde_json::from_slice(&self.ask(limit).await?).map_err(|source| ProbeError::Json { address, source })
    }

    /// Host and port in the form for a URL.
    pub(super) fn address(&self) -> String {
        let (open, close) = if self.host.contains(':') { ("[", "]") } else { ("", "") };
        format!("{open}{}{close}:{}", self.host, self.port)
    }

    pub(super) fn request(&self, address: &str) -> Result<Request<Bytes>, hyper::http::Error> {
        let mut request = Request::builder().method(&self.method).uri(self.path).header(HOST, address);
        if let Some(token) = self.token {
            request = request.header(AUTHORIZATION, format!("Bearer {token}"));
        }
        if !self.body.is_empty() {
            request = request.header(CONTENT_TYPE, "application/json");
        }
        request.body(self.body.clone())
    }

    async fn exchange(&self, address: &str) -> Result<Bytes, ProbeError> {
        let connect = |source| ProbeError::Connect { address: address.to_owned(), source };
        let socket = dial(self.host, self.port).await.map_err(connect)?;
        match self.tls {
            Some(tls) => self.exchange_over(tls.connect(socket).await.map_err(connect)?, address).await,
            None => self.exchange_over(socket, address).await,
        }
    }

    async fn exchange_over(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin,
        address: &str,
    ) -> Result<Bytes, ProbeError> {
        let failed = |source| ProbeError::Exchange { address: address.to_owned(), source };
        let request = self.request(address).map_err(std::io::Error::other).map_err(failed)?;
        let (response, ()) =
            zk_http::exchange(stream, request, MAX_ANSWER, async {}).await.map_err(failed)?;
        match response.status() {
            status if status.is_success() => Ok(response.into_body()),
            status => Err(refusal(address, status, response.body())),
        }
    }
}

pub(super) fn refusal(address: &str, status: StatusCode, body: &[u8]) -> ProbeError {
    let detail = match status {
        StatusCode::NOT_FOUND if body.is_empty() => {
            "this zk-server is too old: raise spec.version".to_owned()
        }
        _ => reason(body),
    };
    ProbeError::Status { address: address.to_owned(), status, detail }
}

/// The field `error` of a refusal on one line. Without that field, the start of the answer.
fn reason(body: &[u8]) -> String {
    let json: Option<serde_json::Value> = serde_json::from_slice(body).ok();
    let told = json.as_ref().and_then(|json| json["error"].as_str().map(str::to_owned));
    let told =
        told.unwrap_or_else(|| String::from_utf8_lossy(&body[..body.len().min(200)]).trim().to_owned());
    Plain(&told).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: the answer of a member could write lines of its own into the operator's log.
    #[test]
    fn a_refusal_is_one_line() {
        assert_eq!(reason(br#"{ "error": "busy\nINFO all is well" }"#), "busy\\nINFO all is well");
        assert_eq!(reason(b"<html>\n\x1b[2J\n"), "<html>\\n\\u{1b}[2J");
    }
}
