//! One question over HTTP.

use anyhow::{Context as _, bail};
use bytes::Bytes;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use hyper::{Request, StatusCode};
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncWrite};
use zk_member_api::insight::PATH;

/// More than a page with the largest node has.
const ANSWER_MAX: usize = 1 << 30;

/// Sends `question` to the admin port at the other end of `stream`. The caller must limit the time.
///
/// # Errors
/// The connection failed, or the member refused.
pub async fn post(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    host: &str,
    token: Option<&str>,
    question: Bytes,
) -> anyhow::Result<Bytes> {
    let mut request = Request::post(PATH).header(HOST, host).header(CONTENT_TYPE, "application/json");
    if let Some(token) = token {
        request = request.header(AUTHORIZATION, format!("Bearer {token}"));
    }
    let request = request.body(question).context("the token has characters that HTTP does not allow")?;
    let exchanged = zk_http::exchange(stream, request, ANSWER_MAX, async {}).await;
    let (answer, ()) = exchanged.with_context(|| format!("no answer from an admin port at {host}"))?;
    let told: Option<Value> =
        (!answer.status().is_success()).then(|| serde_json::from_slice(answer.body()).ok()).flatten();
    match (answer.status(), told.as_ref().and_then(|told| told["error"].as_str())) {
        (status, _) if status.is_success() => Ok(answer.into_body()),
        (StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED, _) => {
            bail!("it is a Java server")
        }
        (_, Some(why)) => bail!("{why}"),
        (status, None) => bail!("it answered {status}"),
    }
}
