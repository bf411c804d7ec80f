//! The password of the *administrator*: a super user who needs no other login, even where the server requires one.

use std::fmt;
use std::sync::Arc;

use parking_lot::RwLock;
use subtle::ConstantTimeEq as _;

/// The administrator's name in a `digest` login.
pub const SUPER_USER: &str = "super";

/// The present password, if there is an administrator. All clones share it, and so see a change.
#[derive(Clone, Default)]
pub struct SuperPassword(Arc<RwLock<Option<String>>>);

impl SuperPassword {
    /// Puts `password` in force for later logins. Returns whether it differs from the last one.
    pub fn replace(&self, password: &str) -> bool {
        let login = Self::login(password);
        let before = self.0.write().replace(login.clone());
        before != Some(login)
    }

    /// The credentials that a client sends.
    pub fn login(password: &str) -> String {
        format!("{SUPER_USER}:{password}")
    }

    /// Whether `credentials` are those of the administrator.
    pub(crate) fn accepts(&self, credentials: &[u8]) -> bool {
        self.0.read().as_ref().is_some_and(|login| login.as_bytes().ct_eq(credentials).into())
    }
}

impl fmt::Debug for SuperPassword {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SuperPassword")
    }
}
