//! Which application a connection counts for: see [`ApplicationMembership`].

use std::sync::Arc;

use zk_jute::records::Id;

use super::limits::{Application, Applications};

#[derive(PartialEq, Eq, Default, Debug)]
enum GuestState {
    #[default]
    NoGuest,
    /// It has used none of the chroots that list it. A limit of sessions applies to it only if they did so at
    /// its login.
    Listed { since_login: bool },
    /// It counts for this chroot.
    InChroot(Arc<str>),
}

/// A connection counts for the application whose password it has. A *guest* has another login that the ACL of
/// a chroot lists. It counts for that application only from its first request in the chroot on. So an
/// application cannot slow the clients of another by listing their login.
#[derive(Default, Debug)]
pub(super) struct ApplicationMembership(GuestState);

impl ApplicationMembership {
    /// True if the next request may make it count for an application.
    pub(super) const fn is_listed(&self) -> bool {
        matches!(self.0, GuestState::Listed { .. })
    }

    /// The application of a connection with `ids`. Call it after a login, a visit or a change of `applications`.
    pub(super) fn find(
        &mut self,
        applications: &Applications,
        ids: &[Id],
        has_logged_in: bool,
    ) -> Option<Arc<Application>> {
        let hosting = |path: &str| applications.host(ids, |chroot| chroot == path);
        let application = applications
            .of(ids)
            .or_else(|| if let GuestState::InChroot(path) = &self.0 { hosting(path) } else { None });

        match &application {
            Some(_) if matches!(self.0, GuestState::InChroot(_)) => {}
            None if applications.host(ids, |_| true).is_some() => {
                let since_login = has_logged_in || self.0 == GuestState::Listed { since_login: true };
                self.0 = GuestState::Listed { since_login };
            }
            _ => self.0 = GuestState::NoGuest,
        }
        application
    }

    /// Enters the chroot that contains `path`, if one lists this guest. Then returns whether it was listed at
    /// its login.
    pub(super) fn visit(&mut self, applications: &Applications, ids: &[Id], path: &[u8]) -> Option<bool> {
        let GuestState::Listed { since_login } = self.0 else { return None };
        let is_inside = |chroot: &str| {
            path.strip_prefix(chroot.as_bytes())
                .is_some_and(|rest| rest.first().is_none_or(|next| *next == b'/'))
        };
        self.0 = GuestState::InChroot(applications.host(ids, is_inside)?.path.clone());
        Some(since_login)
    }
}
