//! The login of a session with SASL's DIGEST-MD5.

use anyhow::{Context, Result};
use std::sync::{Arc, OnceLock};
use zk_core::sasl::{Credentials, DigestClient, Service};

static CREDENTIALS: OnceLock<Arc<Credentials>> = OnceLock::new();

/// All later sessions of this process log in with `login`, which is USER:PASSWORD.
pub(crate) fn use_login(login: &str) -> Result<()> {
    let (user, password) = login.split_once(':').context("--sasl takes USER:PASSWORD")?;
    CREDENTIALS.get_or_init(|| Arc::new(Credentials([(user.to_owned(), password.to_owned())].into())));
    Ok(())
}

/// Logs in, if this process has a login. `ask` sends a token, and returns that of the server.
pub(crate) fn log_in(mut ask: impl FnMut(&[u8]) -> Result<Vec<u8>>) -> Result<()> {
    let Some(credentials) = CREDENTIALS.get() else { return Ok(()) };
    // A benchmark has no attacker, so the client's nonce need not be random.
    let mut client = DigestClient::new(Service::Client, Arc::clone(credentials), "zk-load".to_owned());

    let response = client.respond(&ask(b"")?)?;
    Ok(client.finish(&ask(response.as_bytes())?)?)
}
