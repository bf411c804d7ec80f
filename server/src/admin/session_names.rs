//! How reports name sessions. A client that knows the id of a session can take the session over, because the password
//! follows from the id. So only trusted callers see ids. All others see a number
//! that stands for the session in all reports of this process, and is useless elsewhere.

use std::hash::{BuildHasher, RandomState};

use zk_jute::SessionId;

/// The names for one caller.
#[derive(Clone, Debug)]
pub(crate) struct SessionNames {
    /// `None` if the caller may see ids.
    secret: Option<RandomState>,
}

impl SessionNames {
    /// `secret` is the same for all reports of a process.
    pub(super) fn of(trusted: bool, secret: &RandomState) -> Self {
        Self { secret: (!trusted).then(|| secret.clone()) }
    }

    /// The name of `session` for this caller. 0, which means no session, stays 0.
    pub(super) fn name(&self, session: SessionId) -> i64 {
        match &self.secret {
            Some(secret) if session.0 != 0 => secret.hash_one(session).cast_signed(),
            _ => session.0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stranger_sees_the_same_wrong_number_everywhere_and_others_the_id() {
        let (secret, session) = (RandomState::new(), SessionId(0x1_0000_0000_0001));
        let name = |trusted, session| SessionNames::of(trusted, &secret).name(session);
        assert_eq!(name(true, session), session.0);
        assert_ne!(name(false, session), session.0);
        assert_eq!(name(false, session), name(false, session));
        assert_eq!(name(false, SessionId(0)), 0);
    }
}
