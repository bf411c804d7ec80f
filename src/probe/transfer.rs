//! The requests that read or write the data of an ensemble. They need its token.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt as _, TryStreamExt as _};
use http_body_util::{BodyExt as _, Limited, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::{Method, Response};
use k8s_openapi::jiff::Timestamp;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::time::timeout;
use zk_member_api::{ChrootAnswer, ChrootRecord, ChrootRequest, Share, Zxid, insight};

use super::http::{MAX_ANSWER, ProbeError, Question, refusal};
use super::tls::MemberTls;

/// For a connection, a segment of the log, and each part of a snapshot.
const SHORT: Duration = Duration::from_secs(15);
/// A member measures its whole tree before it sends the first byte.
const SNAPSHOT_START: Duration = Duration::from_secs(300);
const UPLOAD: Duration = Duration::from_secs(3600);
/// More than a segment with the largest transaction has.
const SEGMENT_MAX: usize = 1 << 30;

/// The admin port of one member.
pub struct AdminPort {
    pub host: String,
    pub port: u16,
    pub tls: Option<MemberTls>,
    pub token: String,
}

/// How a new ensemble begins with a snapshot.
#[derive(Clone, Copy, Debug, Default)]
pub struct Seed {
    pub keep_sessions: bool,
    /// Restores from the same backups. The new ensemble begins at a later epoch than they did.
    pub earlier_restores: u16,
}

/// The longest wait that a member grants.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// Reads JSON of any size from a path that needs no token.
///
/// # Errors
/// There is no such answer.
pub async fn download<T: DeserializeOwned>(host: &str, port: u16, path: &str) -> Result<T, ProbeError> {
    let port = AdminPort { host: host.to_owned(), port, tls: None, token: String::new() };
    port.json(port.send(Method::GET, path, stream::empty(), SHORT).await?).await
}

impl AdminPort {
    /// The clock of the member and its last zxid, as soon as that is beyond `zxid` or `wait` has passed.
    ///
    /// # Errors
    /// The member refused, or did not answer.
    pub async fn position(&self, zxid: Zxid, wait: Duration) -> Result<(Timestamp, Zxid), ProbeError> {
        #[derive(Deserialize)]
        struct Position {
            clock_ms: i64,
            zxid: Zxid,
        }
        let wait = wait.min(WAIT_MAX);
        let path = format!("/operator/position?beyond={zxid}&wait_ms={}", wait.as_millis());
        let answer = self.send(Method::GET, &path, stream::empty(), wait + super::TIMEOUT * 2).await?;
        let Position { clock_ms, zxid } = self.json(answer).await?;
        Ok((Timestamp::from_millisecond(clock_ms).unwrap_or(Timestamp::MAX), zxid))
    }

    async fn json<T: DeserializeOwned>(&self, answer: Response<Incoming>) -> Result<T, ProbeError> {
        let address = self.host.clone();
        match collect(answer, SEGMENT_MAX).await {
            Ok(bytes) => {
                serde_json::from_slice(&bytes).map_err(|source| ProbeError::Json { address, source })
            }
            Err(source) => Err(ProbeError::Exchange { address, source }),
        }
    }

    /// The zxid and the bytes of a snapshot. The stream fails if the snapshot is cut short.
    ///
    /// # Errors
    /// The member refused, or did not answer.
    pub async fn snapshot(&self) -> Result<(Zxid, BoxStream<'static, io::Result<Bytes>>), ProbeError> {
        let answer = self.send(Method::GET, "/commands/snapshot", stream::empty(), SNAPSHOT_START).await?;
        // As upstream, a member that does not serve says so with the status 200.
        let Some(zxid) =
            answer.headers().get("last_zxid").and_then(|value| value.to_str().ok()?.parse().ok())
        else {
            return Err(self.refusal(answer).await);
        };
        let parts = stream::try_unfold(answer.into_body().into_data_stream(), |mut body| async move {
            let part = timeout(SHORT, body.try_next()).await?.map_err(io::Error::other)?;
            Ok(part.map(|part| (part, body)))
        });
        Ok((zxid, parts.boxed()))
    }

    /// A log file with the next transactions after `after`.
    ///
    /// # Errors
    /// With the status 410, the member does not have them.
    pub async fn log(&self, after: Zxid) -> Result<Bytes, ProbeError> {
        let answer =
            self.send(Method::GET, &format!("/operator/log?after={after}"), stream::empty(), SHORT).await?;
        collect(answer, SEGMENT_MAX)
            .await
            .map_err(|source| ProbeError::Exchange { address: self.host.clone(), source })
    }

    /// Gives a snapshot to a member without a history.
    ///
    /// # Errors
    /// The member refused, or did not answer.
    pub async fn seed(
        &self,
        snapshot: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
        Seed { keep_sessions, earlier_restores }: Seed,
    ) -> Result<(), ProbeError> {
        let path =
            format!("/operator/seed?keep_sessions={keep_sessions}&earlier_restores={earlier_restores}");
        self.send(Method::POST, &path, snapshot, UPLOAD).await.map(drop)
    }

    /// Changes the subtree of an application.
    ///
    /// # Errors
    /// With the status 400, the detail starts with the wrong field.
    pub async fn chroot(&self, request: &ChrootRequest) -> Result<ChrootAnswer, ProbeError> {
        let body = json!(request).to_string().into();
        Question { body, ..self.question(Method::POST, "/operator/chroot") }.json(SHORT).await
    }

    /// Puts the shares of the tenants in force, in place of all earlier ones.
    ///
    /// # Errors
    /// The member refused, or did not answer.
    pub async fn set_shares(&self, shares: &[Share]) -> Result<(), ProbeError> {
        let body = json!(shares).to_string().into();
        Question { body, ..self.question(Method::PUT, "/operator/shares") }.ask(SHORT).await.map(drop)
    }

    /// Asks a question of the commands for incidents.
    ///
    /// # Errors
    /// The member refused the request, or did not answer.
    pub async fn insight<T: DeserializeOwned>(
        &self,
        question: &insight::Question,
    ) -> Result<insight::Reply<T>, ProbeError> {
        let body = stream::iter([Ok(json!(question).to_string().into())]);
        self.json(self.send(Method::POST, insight::PATH, body, SHORT).await?).await
    }

    /// The records of all chroots.
    ///
    /// # Errors
    /// The member refused, or did not answer.
    pub async fn chroots(&self) -> Result<Vec<ChrootRecord>, ProbeError> {
        // A thousand records exceed the limit of an ordinary answer.
        let answer = self.send(Method::GET, "/operator/chroots", stream::empty(), SHORT).await?;
        let read = async { Ok(serde_json::from_slice(&collect(answer, SEGMENT_MAX).await?)?) };
        read.await.map_err(|source| ProbeError::Exchange { address: self.host.clone(), source })
    }

    fn question<'a>(&'a self, method: Method, path: &'a str) -> Question<'a> {
        let Self { host, port, tls, token } = self;
        Question {
            host,
            port: *port,
            tls: tls.as_ref(),
            method,
            path,
            token: Some(token),
            body: Bytes::new(),
        }
    }

    async fn send(
        &self,
        method: Method,
        path: &str,
        body: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
        limit: Duration,
    ) -> Result<Response<Incoming>, ProbeError> {
        let answer = self.exchange(method, path, body, limit).await?;
        if answer.status().is_success() { Ok(answer) } else { Err(self.refusal(answer).await) }
    }

    async fn exchange(
        &self,
        method: Method,
        path: &str,
        body: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
        limit: Duration,
    ) -> Result<Response<Incoming>, ProbeError> {
        let question = self.question(method, path);
        let address = question.address();
        let body = StreamBody::new(body.map_ok(Frame::data).boxed());
        let sent = timeout(limit, async {
            let request = question.request(&address).map_err(io::Error::other)?.map(|_| body);
            let socket = timeout(SHORT, super::http::dial(&self.host, self.port)).await??;
            match &self.tls {
                Some(tls) => zk_http::transfer(tls.connect(socket).await?, request).await,
                None => zk_http::transfer(socket, request).await,
            }
        });
        match sent.await {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(source)) => Err(ProbeError::Exchange { address, source }),
            Err(_) => Err(ProbeError::Timeout { address, limit }),
        }
    }

    async fn refusal(&self, answer: Response<Incoming>) -> ProbeError {
        refusal(&self.host, answer.status(), &collect(answer, MAX_ANSWER).await.unwrap_or_default())
    }
}

async fn collect(answer: Response<Incoming>, max: usize) -> io::Result<Bytes> {
    Ok(timeout(SHORT, Limited::new(answer.into_body(), max).collect())
        .await?
        .map_err(io::Error::other)?
        .to_bytes())
}
