//! What the user chooses for a session.

use std::time::Duration;

use zk_server::tls::TlsClient;

use super::login::LoginSettings;

/// The settings of a session.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    /// The session timeout to propose.
    pub(crate) timeout: Duration,
    /// Also accept a read-only server.
    pub(crate) read_only: bool,
    pub(crate) security: Security,
}

/// What protects a session: TLS, SASL and the limit of answers. By default none is set.
#[derive(Clone, Debug, Default)]
pub(crate) struct Security {
    pub(crate) tls: Option<TlsClient>,
    /// The SASL login.
    pub(crate) login: Option<LoginSettings>,
    /// The `digest` credentials of the administrator.
    pub(crate) super_login: Option<String>,
    /// `jute.maxbuffer`, which can only raise the limit of answers.
    pub(crate) max_buffer: usize,
}
