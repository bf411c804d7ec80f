//! What reports show to one caller: the [`SessionNames`], and which paths.
//!
//! A report shows a path only if a client without a login could find and read the node, unless the caller has the token or
//! is the super user. Callers on this machine are no exception: they may be other users, or a sidecar that forwards requests.

use std::iter::successors;
use std::net::IpAddr;
use std::sync::Arc;

use zk_core::pipeline::auth::suffices;
use zk_core::tree::{DataTree, Node};
use zk_core::znode::check_acl;
use zk_core::znode::path::parent;
use zk_jute::SessionId;
use zk_jute::consts::perms;

use super::authority::Authority;
use super::context::Admin;
use super::session_names::SessionNames;
use crate::config::Config;
use crate::config::tls::ClientAuth;

/// The end of the name of each metric that has a series for each top node.
const BY_TOP_NODE: &str = "_per_namespace";

/// One caller of a report.
#[derive(Debug)]
pub(super) struct Viewer {
    sessions: SessionNames,
    /// The tree whose ACLs decide about paths; `None` if the caller may see all paths.
    tree: Option<DataTree>,
    /// The caller could open a session without a login or a certificate.
    could_connect: bool,
    config: Arc<Config>,
}

impl Viewer {
    /// `authority` is what the credentials of the caller prove, if it has any.
    pub(super) fn new(admin: &Admin, caller: IpAddr, authority: Option<&Authority>) -> Self {
        // An entry in the ACL of `/` is not enough, because any client may be able to add itself there.
        let sees_all = matches!(authority, Some(Authority::Token | Authority::AllNodes(_)));
        let is_local = caller.to_canonical().is_loopback();

        // Scripts on a host match the session ids of `cons` and `dump` with those of their clients, and a four-letter word
        // has no credentials. A member with a token, as in a pod, has a better proof than the address.
        let is_known = admin.config.admin.acts_token_file.is_none() && (authority.is_some() || is_local);

        Self {
            sessions: SessionNames::of(sees_all || is_known, &admin.names_secret),
            tree: (!sees_all).then(|| admin.tree()),
            could_connect: serves_without_login(&admin.config, is_local),
            config: admin.config.clone(),
        }
    }

    /// The name of `session` for this caller.
    pub(super) fn session(&self, session: SessionId) -> i64 {
        self.sessions.name(session)
    }

    /// True if a report may show `path`. A watch can be on a missing node: then its parent decides.
    pub(super) fn sees(&self, path: &str) -> bool {
        let Some(tree) = &self.tree else { return true };
        let is_open =
            |node: Node<'_>| check_acl(tree.acl(node), perms::READ, &[], &self.config.peer.rules).is_ok();
        self.could_connect
            && tree.node(path).is_none_or(is_open)
            && successors(parent(path), |path| parent(path))
                .all(|above| tree.node(above).is_some_and(is_open))
    }

    /// True if a report may show the series of a metric. The names of top nodes are no secret if every client can list `/`.
    pub(super) fn sees_metric(&self, name: &str) -> bool {
        !name.ends_with(BY_TOP_NODE) || self.sees("/")
    }
}

/// True if a client needs neither a login nor a certificate. `is_local`: it runs on this machine.
fn serves_without_login(config: &Config, is_local: bool) -> bool {
    let is_loopback =
        |host: &str| host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    let reaches_port =
        config.client.address.as_ref().is_some_and(|port| is_local || !is_loopback(&port.host));
    let has_plain_port = reaches_port && !config.protection.client_forced;

    let needs_certificate =
        config.protection.client.as_ref().is_some_and(|tls| tls.client_auth == ClientAuth::Need);
    suffices(&[], &config.peer.rules) && (has_plain_port || !needs_certificate)
}
