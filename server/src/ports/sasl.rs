//! SASL between members (upstream `SaslQuorumAuthServer`, `SaslQuorumAuthLearner`). On the quorum ports, the
//! member that dials logs in before anything else. On the election ports it logs in after the initial
//! message.
//!
//! Each exchange ends within [`LIMIT`]. A member that fails to log in is refused only with
//! `quorum.auth.serverRequireSasl`.

use std::io;
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tracing::warn;
use zk_core::sasl::{SaslAnswer, SaslError};
use zk_jute::Writer;
use zk_jute::quorum::{AuthPacket, AuthStatus};

use crate::login::{MemberLogin, SaslLogin};
use crate::net::stream::Stream;

/// How long an exchange may take.
const LIMIT: Duration = Duration::from_secs(10);

/// Logs in to the server at `host` if the configuration says so. Returns the bytes that the server sent after
/// the login: the other side of an election port sends its vote at once.
///
/// # Errors
/// The server refuses the login, or does not prove its own identity.
pub(super) async fn log_in(
    login: Option<&MemberLogin>,
    stream: &mut Stream,
    host: &str,
) -> io::Result<BytesMut> {
    let Some(learner) = login.and_then(|login| login.learner.as_ref()) else { return Ok(BytesMut::new()) };
    let (learner, host) = (learner.clone(), host.to_owned());

    let exchange = async {
        let mut received = BytesMut::new();
        // On a blocking thread too: the realm of the server may be in files.
        let (mut client, mut token) = blocking(move || {
            let mut client = learner.client(&host);
            client.begin().map(|token| (client, token))
        })
        .await?;
        loop {
            send(stream, AuthStatus::InProgress, &token).await?;
            let answer = receive(stream, &mut received).await?;
            match answer.status {
                AuthStatus::InProgress => {
                    let respond = move || client.respond(&answer.token).map(|token| (client, token));
                    (client, token) = blocking(respond).await?;
                }
                AuthStatus::Success => {
                    client.finish(&answer.token).map_err(io::Error::other)?;
                    return Ok(received);
                }
                AuthStatus::Error => return Err(io::Error::other("the server refuses")),
            }
        }
    };

    let done = timeout(LIMIT, exchange).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
    done.map_err(|error| io::Error::new(error.kind(), format!("SASL authentication failed: {error}")))
}

/// Runs one step on a thread that may block: tickets come from a KDC.
async fn blocking<T: Send + 'static>(
    step: impl FnOnce() -> Result<T, SaslError> + Send + 'static,
) -> io::Result<T> {
    spawn_blocking(step).await?.map_err(io::Error::other)
}

/// Authenticates the member that dialled, which must run on one of `hosts`. Bytes that it sent after the
/// login stay in `received`.
///
/// # Errors
/// The login is required and failed.
pub(super) async fn authenticate_peer(
    login: Option<&MemberLogin>,
    stream: &mut Stream,
    received: &mut BytesMut,
    hosts: impl Fn() -> Vec<String>,
) -> io::Result<()> {
    let Some(login) = login else { return Ok(()) };
    let checked = timeout(LIMIT, authenticate(&login.server, stream, received, hosts)).await;
    match checked.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
        Ok(()) => Ok(()),
        Err(error) if login.required => Err(io::Error::new(
            io::ErrorKind::PermissionDenied,
            format!("SASL authentication failed: {error}"),
        )),
        Err(error) => {
            warn!(
                %error,
                "a member failed to authenticate with SASL and is accepted, because quorum.auth.serverRequireSasl is false"
            );
            Ok(())
        }
    }
}

async fn authenticate(
    login: &SaslLogin,
    stream: &mut Stream,
    received: &mut BytesMut,
    hosts: impl Fn() -> Vec<String>,
) -> io::Result<()> {
    while received.len() < AuthPacket::MAGIC.len() {
        fill(stream, received).await?;
    }
    if !received.starts_with(&AuthPacket::MAGIC) {
        return Err(io::Error::other("it did not begin SASL authentication"));
    }

    let mut server = login.server();
    loop {
        let token = receive(stream, received).await?.token;
        let answer =
            server.evaluate(&token).map_err(io::Error::other).and_then(|answer| match (&answer, login) {
                (SaslAnswer::Done { user, .. }, SaslLogin::Kerberos(_)) => {
                    is_members_principal(user, &hosts()).map(|()| answer)
                }
                _ => Ok(answer),
            });

        match answer {
            Ok(SaslAnswer::Challenge(challenge)) => send(stream, AuthStatus::InProgress, &challenge).await?,
            Ok(SaslAnswer::Done { token, .. }) => return send(stream, AuthStatus::Success, &token).await,
            Err(error) => {
                send(stream, AuthStatus::Error, b"").await?;
                return Err(error);
            }
        }
    }
}

/// Checks that a principal belongs to a member: a KDC also knows many others. As upstream, the principal of a
/// member contains its host, `zkquorum/HOST@REALM`.
fn is_members_principal(principal: &str, hosts: &[String]) -> io::Result<()> {
    let name = principal.split_once('@').map_or(principal, |(name, _)| name);
    match name.split_once('/') {
        Some((_, host)) if hosts.iter().any(|known| known.eq_ignore_ascii_case(host)) => Ok(()),
        _ => Err(io::Error::other(format!(
            "{principal} does not belong to one of the members: {}",
            hosts.join(", ")
        ))),
    }
}

async fn send(stream: &mut Stream, status: AuthStatus, token: &[u8]) -> io::Result<()> {
    let packet = AuthPacket { status, token: Bytes::copy_from_slice(token) };
    stream.write_all(&Writer::build(|w| packet.encode(w))).await?;
    stream.flush().await
}

async fn receive(stream: &mut Stream, received: &mut BytesMut) -> io::Result<AuthPacket> {
    loop {
        let decoded = AuthPacket::try_decode(received);
        if let Some((packet, len)) =
            decoded.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?
        {
            received.advance(len);
            return Ok(packet);
        }
        fill(stream, received).await?;
    }
}

async fn fill(stream: &mut Stream, received: &mut BytesMut) -> io::Result<()> {
    match stream.read_buf(received).await? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(()),
    }
}
