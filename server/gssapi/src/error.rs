//! Why a call of the Kerberos library fails.

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "this machine has no Kerberos library that can be used (MIT's, 1.11 or later; Debian's package libgssapi-krb5-2): {0}"
    )]
    Missing(#[source] libloading::Error),
    #[error("{0} has a character that no name has")]
    Name(&'static str),
    #[error("{0}")]
    Failed(String),
}
