//! The arguments of `zk-operator run` and `zk-operator local`.

use std::path::PathBuf;

use clap::{ArgAction, Args, ValueEnum};
use zk_plan::ServerImage;

const AGENT_IMAGE: &str = concat!("ghcr.io/zkensemble/zk-operator:", env!("CARGO_PKG_VERSION"));

/// Arguments of `zk-operator run`. The cluster is that of the pod's service account, or that of `$KUBECONFIG`.
#[derive(Clone, Debug, Args)]
pub struct RunArgs {
    /// Manage only the ensembles of this namespace. Can be repeated [default: all namespaces].
    #[arg(long = "namespace", value_name = "NAME", env = "WATCH_NAMESPACE", value_delimiter = ',')]
    pub namespaces: Vec<String>,
    /// Address of /live, /ready, /metrics and the status page. Without --admin-authentication, the page answers only on a
    /// loopback address.
    #[arg(long, value_name = "ADDRESS:PORT", default_value = "[::]:8080")]
    pub admin_address: String,
    /// Show /metrics and the status page only to users who may `get` these paths. The bearer token of a request
    /// identifies the user.
    #[arg(long, value_name = "BOOL", default_value_t = false, action = ArgAction::Set, num_args = 0..=1,
        default_missing_value = "true", require_equals = true)]
    pub admin_authentication: bool,
    /// Wait for the lease that lets one operator act at a time.
    #[arg(long, value_name = "BOOL", default_value_t = true, action = ArgAction::Set)]
    pub leader_elect: bool,
    /// Namespace of the lease [default: the operator's own].
    #[arg(long, value_name = "NAME", env = "POD_NAMESPACE")]
    pub lease_namespace: Option<String>,
    /// Name of the lease. Operators that manage different namespaces need different names.
    #[arg(long, value_name = "NAME", default_value = "zk-operator")]
    pub lease_name: String,
    /// Maximum number of ensembles that the operator works on at the same time.
    #[arg(long, value_name = "N", default_value_t = 32, value_parser = clap::value_parser!(u16).range(1..))]
    pub concurrency: u16,
    /// Maximum number of ensembles that get the template of a new operator version at the same time. The operator
    /// restarts the members of each one by one, and begins the next ensemble when this one is ready again.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    pub max_concurrent_rollouts: u16,
    /// Image of the pods that write and restore backups. It must be that of this operator.
    #[arg(long, value_name = "IMAGE", env = "ZK_AGENT_IMAGE", default_value = AGENT_IMAGE)]
    pub agent_image: String,
    /// Image of members whose resource has no `spec.image`. `spec.version` replaces the tag. Without a tag, it is the
    /// version of this operator. After a change, ensembles restart as --max-concurrent-rollouts allows.
    #[arg(long, value_name = "REPOSITORY[:TAG]", env = "ZK_SERVER_IMAGE", default_value_t)]
    pub server_image: ServerImage,
    /// Create no PodMonitor for an ensemble with `spec.metrics.podMonitor`, because another one covers all members.
    #[arg(long)]
    pub no_pod_monitors: bool,
    /// Format of log lines on standard error. $RUST_LOG sets the log level.
    #[arg(long, value_enum, default_value_t = LogFormat::Text)]
    pub log_format: LogFormat,
}

/// Format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    Text,
    Json,
}

/// Arguments of `zk-operator local`.
#[derive(Clone, Debug, Args)]
pub struct LocalArgs {
    /// The file with the ZkEnsemble to run, as for `kubectl apply`.
    pub file: PathBuf,
    /// Directory for the members' data, with one directory for each member [default: a temporary directory that is
    /// removed at exit].
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// The zk-server to run if the file does not name one as `spec.image: local:PATH` [default: the zk-server in the
    /// directory of this program].
    #[arg(long, value_name = "PATH", env = "ZK_SERVER_BIN")]
    pub server_binary: Option<PathBuf>,
    /// Client port of member 1. Each further member uses the next port. The admin, quorum and election ports are 100,
    /// 200 and 300 higher.
    #[arg(long, value_name = "N", default_value_t = 2181)]
    pub base_port: u16,
}
