//! Connects to the admin server of one member: asks it for its server status, and sends admin actions, which change it.

mod admin_actions;
pub mod backoff;
mod http;
#[cfg(test)]
mod tests;
mod tls;
mod transfer;

use std::time::Duration;

use bytes::Bytes;
use hyper::Method;
use serde::Deserialize;
use serde::de::DeserializeOwned;
pub use zk_member_api::AdminAction;
use zk_plan::ServerStatus;

pub use self::admin_actions::{action, action_for};
pub use self::http::ProbeError;
use self::http::Question;
pub use self::tls::{MemberTls, host_names, is_for_another_key, provider};
pub use self::transfer::{AdminPort, Seed, download};

/// Longest time for a member to send its server status. It is short compared to the two samples that a rollout waits for, and
/// long enough for a busy server.
pub const TIMEOUT: Duration = Duration::from_millis(1500);
/// The path of the server status.
pub const PATH: &str = "/commands/member";

/// Asks the member whose admin server listens on `host:port` for its server status.
///
/// # Errors
/// Why there is no server status. The planner tells only [`ProbeError::TooOld`] from the other errors.
pub async fn member(host: &str, port: u16) -> Result<ServerStatus, ProbeError> {
    /// The one field that every server reports.
    #[derive(Deserialize)]
    struct Versioned {
        version: String,
    }

    let question =
        Question { host, port, tls: None, method: Method::GET, path: PATH, token: None, body: Bytes::new() };
    let address = question.address();
    let answer = question.ask(TIMEOUT).await?;

    if let Ok(Versioned { version }) = serde_json::from_slice(&answer)
        && zk_member_api::is_too_old(&version)
    {
        return Err(ProbeError::TooOld { address, version });
    }
    serde_json::from_slice(&answer).map_err(|source| ProbeError::Json { address, source })
}

/// Reads JSON from a path that needs no token.
///
/// # Errors
/// There is no such answer within `limit`.
pub async fn get<T: DeserializeOwned>(
    host: &str,
    port: u16,
    path: &str,
    limit: Duration,
) -> Result<T, ProbeError> {
    Question { host, port, tls: None, method: Method::GET, path, token: None, body: Bytes::new() }
        .json(limit)
        .await
}

/// 256 random bits in hexadecimal: the token for requests that change the members of an ensemble.
///
/// # Errors
/// The system has no random data.
pub fn token() -> Result<String, std::io::Error> {
    let mut bytes = [0; 32];
    provider()
        .secure_random
        .fill(&mut bytes)
        .map_err(|_| std::io::Error::other("the system has no random data"))?;
    Ok(bytes.iter().map(|byte| format!("{byte:02x}")).collect())
}
