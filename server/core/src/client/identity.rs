//! Who the client has proven to be, and where that lets it go.

use std::net::IpAddr;
use std::sync::Arc;

use zk_jute::records::Id;

use super::chroots::Chroots;
use crate::config::Rules;
use crate::pipeline::auth::{AuthRefusal, ip_id, suffices};
use crate::sasl::SaslServer;

/// Identities of one connection. They are sent with every write, so their bytes are limited too: a hundred
/// identities of a megabyte each would make a packet that no leader reads, and every follower that forwards
/// it would lose its link.
const MAX_IDS: usize = 256;
/// Bytes of all identities of one connection, 256 of them at most.
const MAX_ID_BYTES: usize = 64 << 10;

#[derive(Debug)]
pub(super) struct Identity {
    /// The address first, then what `auth` packets proved.
    ids: Arc<[Id]>,
    /// The chroots whose passwords are among `ids`, if the rules take those as logins.
    chroot_logins: Vec<String>,
    chroots: Chroots,
    /// The client may log in with this.
    sasl: Option<SaslServer>,
}

impl Identity {
    pub(super) fn of(address: IpAddr) -> Self {
        Self {
            ids: Arc::from([ip_id(address)]),
            chroot_logins: Vec::new(),
            chroots: Chroots::default(),
            sasl: None,
        }
    }

    pub(super) const fn ids(&self) -> &Arc<[Id]> {
        &self.ids
    }

    pub(super) const fn chroots(&self) -> &Chroots {
        &self.chroots
    }

    pub(super) fn offer_sasl(&mut self, server: SaslServer) {
        self.sasl = Some(server);
    }

    pub(super) const fn sasl(&mut self) -> Option<&mut SaslServer> {
        self.sasl.as_mut()
    }

    pub(super) fn digests(&self) -> impl Iterator<Item = &str> {
        self.ids.iter().filter(|id| &*id.scheme == "digest").map(|id| &*id.id)
    }

    /// True if the client has a login that the rules require.
    pub(super) fn is_admitted(&self, rules: &Rules) -> bool {
        !self.chroot_logins.is_empty() || suffices(&self.ids, rules)
    }

    pub(super) fn add(&mut self, proved: Vec<Id>) -> Result<(), AuthRefusal> {
        let mut ids = self.ids.to_vec();
        for id in proved {
            if !ids.contains(&id) {
                ids.push(id);
            }
        }

        let bytes: usize = ids.iter().map(Id::text_len).sum();
        if ids.len() > MAX_IDS || bytes > MAX_ID_BYTES {
            return Err(AuthRefusal::Failed);
        }
        self.ids = ids.into();
        Ok(())
    }

    /// The passwords of the client now fit the chroots at `paths`. False if it has lost one, and cannot stay
    /// without it.
    pub(super) fn enter_chroots(&mut self, paths: Vec<String>, rules: &Rules) -> bool {
        let has_lost_one = self.chroot_logins.iter().any(|path| !paths.contains(path));
        self.chroot_logins = paths;
        // A confined client may have watches in the chroot that it has lost.
        if has_lost_one && (!self.is_admitted(rules) || self.chroots.0.is_some()) {
            return false;
        }

        let is_super = self.ids.iter().any(|id| &*id.scheme == "super");
        let is_confined = rules.enforce_chroots && !self.chroot_logins.is_empty() && !is_super;
        self.chroots = Chroots(is_confined.then(|| self.chroot_logins[..].into()));
        true
    }
}
