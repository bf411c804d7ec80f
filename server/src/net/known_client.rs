//! What the commands for incidents show of the client of a connection. They never show the hash of a password.

use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;

use zk_core::pipeline::auth::is_administrator;
use zk_jute::records::Id;
use zk_member_api::insight::{AuthMethod, Client, Protection, ZkNodeLogin};

/// Bytes of the identities that reports show for one client.
const IDENTITY_MAX: usize = 256;
/// Bytes of the `digest` identities that are kept for one client. A chroot's password beyond them counts as a wrong one.
const DIGESTS_MAX: usize = 1024;

/// A client with its logins. Connections with equal values count together.
#[derive(Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct KnownClient {
    pub(crate) client: Client,
    /// It has [`AuthMethod::Unverified`] for any `digest` login, because the password of a chroot can end at any time.
    protection: Option<Protection>,
    digests: Vec<String>,
}

impl KnownClient {
    pub(crate) fn new(address: IpAddr, tls: bool, ids: &[Id]) -> Self {
        let name = |id: &Id| match &*id.scheme {
            "ip" => None,
            "digest" => Some(format!("digest:{}", id.id.split(':').next().unwrap_or_default())),
            "super" => Some("super".to_owned()),
            scheme => Some(format!("{scheme}:{}", id.id)),
        };
        let mut identity = ids.iter().filter_map(name).collect::<Vec<_>>().join(",");
        identity.truncate(identity.floor_char_boundary(IDENTITY_MAX));

        let (mut auth, mut digests, mut room) = (BTreeSet::new(), Vec::new(), DIGESTS_MAX);
        for id in ids {
            let method = match &*id.scheme {
                "super" if is_administrator(id) => AuthMethod::Administrator,
                "ip" | "super" => continue,
                "sasl" => AuthMethod::Sasl,
                "x509" => AuthMethod::Certificate,
                "digest" => AuthMethod::Unverified,
                _ => AuthMethod::Other,
            };
            auth.insert(method);
            if method == AuthMethod::Unverified && id.id.len() <= room {
                room -= id.id.len();
                digests.push(id.id.to_string());
            }
        }

        if auth.contains(&AuthMethod::Administrator) {
            auth.remove(&AuthMethod::Unverified);
        }

        let client = Client { address: address.to_string(), identity };
        Self { client, protection: Some(Protection { tls, auth, zk_nodes: BTreeSet::new() }), digests }
    }

    /// Stands for the clients beyond a bound.
    pub(crate) fn others() -> Self {
        Self { client: Client { address: "(others)".to_owned(), identity: String::new() }, ..Self::default() }
    }

    /// `chroot_logins` are the `digest` identities of the passwords that the chroots have now.
    pub(crate) fn protection(&self, chroot_logins: &HashMap<String, ZkNodeLogin>) -> Option<Protection> {
        let mut protection = self.protection.clone()?;
        protection
            .zk_nodes
            .extend(self.digests.iter().filter_map(|digest| chroot_logins.get(digest)).cloned());
        if !protection.zk_nodes.is_empty() {
            protection.auth.remove(&AuthMethod::Unverified);
            protection.auth.insert(AuthMethod::ZkNode);
        }
        Some(protection)
    }
}
