//! The hosts, ports and directories that a platform gives to members.

use std::borrow::Borrow;

use zk_crd::{ACTS_SUFFIX, ZkEnsemble};

use crate::membership::MemberId;

/// How a platform places members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Layout {
    /// All members run on this machine and differ by their ports.
    Machine {
        /// Client port of member 1.
        base_port: u16,
        /// Directory with one directory for each member.
        root: String,
        /// Directory with one directory for each Secret.
        secrets: String,
    },
    /// Each member runs in its own pod. Members differ by their host names.
    Cluster {
        /// Namespace of the pods.
        namespace: String,
        /// The cluster's DNS domain.
        domain: String,
    },
}

/// The host, ports and directories of one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    /// The member's name, which its directory, its pod and its row in a table have.
    pub name: String,
    /// Host at which other members and clients reach it.
    pub host: String,
    /// Address on which it listens for clients.
    pub client_bind: String,
    /// Port for clients.
    pub client_port: u16,
    /// Port for clients with TLS, if it has one.
    pub secure_port: u16,
    /// Port for the admin server.
    pub admin_port: u16,
    /// Port for the leader's quorum connections.
    pub quorum_port: u16,
    /// Port for leader election.
    pub election_port: u16,
    /// Its `dataDir`.
    pub data_dir: String,
}

/// Distance between the blocks of client, admin, quorum, election and secure client ports on one machine.
const BLOCK: u16 = 100;
/// Offset of the observers within a block. It is above that of every voter.
const OBSERVER_OFFSET: u16 = 10;
/// The highest base port for which the last block fits.
pub const MAX_BASE_PORT: u16 = u16::MAX - 5 * BLOCK;

/// `dataDir` of a pod. It is a directory below the volume's root, because a new file system has entries of its own
/// there.
pub(crate) const POD_DATA_DIR: &str = "/var/lib/zookeeper/data";
/// Port of a pod and of its Services for clients without TLS.
pub(crate) const POD_CLIENT_PORT: u16 = 2181;
/// Port of a pod and of its Services for clients with TLS.
pub(crate) const POD_SECURE_PORT: u16 = 2281;
/// Admin port of a pod.
pub const POD_ADMIN_PORT: u16 = 8080;

/// Directory with the token for requests that change a member.
pub(crate) const ACTS_DIR: &str = "/etc/zookeeper-acts";
/// Directory with the administrator's password.
pub const ADMINISTRATOR_DIR: &str = "/etc/zookeeper-administrator";
/// Key of that password in its Secret, and the name of its file.
pub const PASSWORD_KEY: &str = "password";
/// Where the separate volume for logs is mounted, if there is one.
pub(crate) const LOG_VOLUME_DIR: &str = "/var/lib/zookeeper-log";
/// Key of the token in the Secret, and the name of its file.
pub const TOKEN_KEY: &str = "token";

/// What members use a Secret for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SecretPurpose {
    /// TLS with clients.
    Client,
    /// TLS between members.
    Quorum,
    /// The operator's CA and that of the user, while members change from one to the other.
    BothAuthorities,
    /// The users that clients may log in as.
    Auth,
    /// The passwords of sessions.
    Sessions,
    /// TLS with the old ensemble of a migration.
    OldTls,
    /// SASL with the old ensemble of a migration.
    OldAuth,
}

impl SecretPurpose {
    /// The name of the volume, and the last part of its directory's name.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Client => "tls-client",
            Self::Quorum => "tls-quorum",
            Self::BothAuthorities => "operator-ca",
            Self::Auth => "auth",
            Self::Sessions => "session-secret",
            Self::OldTls => "bootstrap-tls",
            Self::OldAuth => "bootstrap-auth",
        }
    }
}

/// Directory of a pod with the files of a Secret.
pub(crate) fn pod_secret(purpose: SecretPurpose) -> String {
    format!("/etc/zookeeper-{}", purpose.name())
}

/// The names of the members of one ensemble. Messages use these, because the id 2 belongs to the pod `zoo-1`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Names {
    ensemble: String,
    are_pods: bool,
}

impl Names {
    /// The name of one member.
    #[must_use]
    pub fn of(&self, id: MemberId) -> String {
        // `ordinal` returns the member's position among the voters or among the observers, from zero, and whether it is an
        // observer. A StatefulSet numbers its pods in that way. Local processes are named by their ids.
        match id.ordinal() {
            _ if !self.are_pods => format!("{}-{id}", self.ensemble),
            (ordinal, true) => format!("{}-observer-{ordinal}", self.ensemble),
            (ordinal, false) => format!("{}-{ordinal}", self.ensemble),
        }
    }

    /// As in `zoo-0, zoo-1 and zoo-2`.
    pub(crate) fn list(&self, ids: impl IntoIterator<Item = impl Borrow<MemberId>>) -> String {
        let names: Vec<String> = ids.into_iter().map(|id| self.of(*id.borrow())).collect();
        match names.split_last() {
            Some((last, first @ [_, ..])) => format!("{} and {last}", first.join(", ")),
            _ => names.concat(),
        }
    }

    /// The list as the subject of a verb, which is `one` or `several`.
    pub(crate) fn with(
        &self,
        ids: impl IntoIterator<Item = impl Borrow<MemberId>>,
        one: &str,
        several: &str,
    ) -> String {
        let list = self.list(ids);
        format!("{list} {}", if list.contains(' ') { several } else { one })
    }
}

impl Layout {
    /// That of an ensemble on Kubernetes.
    #[must_use]
    pub fn in_cluster(ensemble: &ZkEnsemble) -> Self {
        let namespace = ensemble.metadata.namespace.clone().unwrap_or_default();
        Self::Cluster { namespace, domain: ensemble.spec.cluster_domain.clone() }
    }

    /// The names of the members of the ensemble `name`.
    #[must_use]
    pub fn names(&self, name: &str) -> Names {
        Names { ensemble: name.to_owned(), are_pods: matches!(self, Self::Cluster { .. }) }
    }

    /// The host, ports and directories of member `id` of the ensemble `name`.
    ///
    /// # Panics If the machine's base port is above [`MAX_BASE_PORT`], which the caller checks first, or if the member does not
    /// fit into a block of ports.
    #[must_use]
    pub fn address(&self, name: &str, id: MemberId) -> Address {
        let (ordinal, observer) = id.ordinal();
        match self {
            Self::Machine { base_port, root, .. } => {
                assert!(
                    *base_port <= MAX_BASE_PORT,
                    "base port {base_port} is too high for five blocks of ports"
                );
                // An ordinal is below 20 (`ID_BLOCK`), so the conversion does not fail.
                let place =
                    u16::try_from(ordinal).unwrap_or(BLOCK - 1) + if observer { OBSERVER_OFFSET } else { 0 };
                assert!(place < BLOCK, "member {id} does not fit into a block of {BLOCK} ports");
                let member = self.names(name).of(id);
                Address {
                    host: "127.0.0.1".to_owned(),
                    client_bind: "127.0.0.1".to_owned(),
                    client_port: base_port + place,
                    admin_port: base_port + BLOCK + place,
                    quorum_port: base_port + 2 * BLOCK + place,
                    election_port: base_port + 3 * BLOCK + place,
                    secure_port: base_port + 4 * BLOCK + place,
                    data_dir: format!("{root}/{member}/data"),
                    name: member,
                }
            }
            Self::Cluster { namespace, domain } => {
                let pod = self.names(name).of(id);
                Address {
                    host: format!("{pod}.{name}-headless.{namespace}.svc.{domain}"),
                    client_bind: "0.0.0.0".to_owned(),
                    client_port: POD_CLIENT_PORT,
                    admin_port: POD_ADMIN_PORT,
                    quorum_port: 2888,
                    election_port: 3888,
                    secure_port: POD_SECURE_PORT,
                    data_dir: POD_DATA_DIR.to_owned(),
                    name: pod,
                }
            }
        }
    }

    /// The file with the token that the operator needs for requests that change a member. None in a cluster, where each pod
    /// mounts the token from a Secret, in `ACTS_DIR`.
    #[must_use]
    pub fn token_file(&self) -> Option<String> {
        match self {
            Self::Machine { root, .. } => Some(format!("{root}/.acts-token")),
            Self::Cluster { .. } => None,
        }
    }

    /// Directory of a member with the files of `secret`.
    pub(crate) fn secret(&self, purpose: SecretPurpose, secret: &str) -> String {
        self.secret_directory(secret).unwrap_or_else(|| pod_secret(purpose))
    }

    /// The directory that stands for `secret` on this machine. None in a cluster. The operator's own Secrets lie with the data, because
    /// the directory of the user's file may be read-only, or under version control.
    #[must_use]
    pub fn secret_directory(&self, secret: &str) -> Option<String> {
        let Self::Machine { root, secrets, .. } = self else { return None };
        let parent = if secret.ends_with(ACTS_SUFFIX) { root } else { secrets };
        Some(format!("{parent}/{secret}"))
    }

    /// The address on which the admin server listens. For an ensemble on this machine, it is never reachable from the
    /// network.
    #[must_use]
    pub fn admin_bind(&self) -> &'static str {
        match self {
            Self::Machine { .. } => "127.0.0.1",
            Self::Cluster { .. } => "0.0.0.0",
        }
    }
}
