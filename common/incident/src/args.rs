//! The command lines.

use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use zk_settings::Letters;

use crate::moment::Moment;

/// A command for incidents. `T` has the arguments with which a program names an ensemble.
#[derive(Debug, Subcommand)]
pub enum Incident<T: Args> {
    /// Tell why a session ended, or why the leader changed.
    ///
    /// The command merges what all members remember. A member forgets these events when it restarts.
    Why {
        #[command(flatten)]
        target: T,
        /// What to explain.
        subject: Subject,
        /// The session, in hexadecimal or decimal [default: list the last sessions that expired].
        #[arg(allow_negative_numbers = true)]
        id: Option<String>,
        /// How many entries to list.
        #[arg(long, default_value_t = 10, value_name = "N", value_parser = count(1000))]
        limit: usize,
    },
    /// Show which subtrees hold the nodes and the bytes.
    Du {
        #[command(flatten)]
        target: T,
        #[command(flatten)]
        args: DuArgs,
    },
    /// List the znodes that differ between the members, or between the members and their retained data.
    ///
    /// The exit code is 0 only if the command could read all members and no znode differs.
    Diff {
        #[command(flatten)]
        target: T,
        #[command(flatten)]
        args: DiffArgs,
    },
    /// Show which clients, identities and paths cause the load.
    ///
    /// It begins with each member's recent write latency, fsync time and connections. It also shows whether each client uses TLS,
    /// and how it has authenticated. In a terminal, the command repeats its measurement until you press Ctrl-C.
    Top {
        #[command(flatten)]
        target: T,
        #[command(flatten)]
        args: TopArgs,
    },
    /// Show how much each tenant and each application uses of its quota and its limits.
    Limits {
        #[command(flatten)]
        target: T,
    },
    /// Show who holds the locks below a path, and who waits.
    ///
    /// Each ephemeral node counts as a lock. Among sequential nodes, the one with the lowest number holds the lock, and so do the
    /// readers before the first writer. These rules give a wrong answer for a semaphore.
    Locks {
        #[command(flatten)]
        target: T,
        /// The root of the subtree.
        #[arg(default_value = "/", value_parser = path)]
        path: String,
    },
    /// Show who changed a node, and when.
    History {
        #[command(flatten)]
        target: T,
        #[command(flatten)]
        args: HistoryArgs,
    },
    /// Print the data that a znode held at a given time.
    Get {
        #[command(flatten)]
        target: T,
        #[command(flatten)]
        args: PastArgs,
        /// Print its version, times and ACL too.
        #[arg(short, long)]
        stat: bool,
    },
    /// Restore the znodes that were deleted from a subtree after a given time, or put the whole subtree back to that time.
    ///
    /// Without --apply, it only shows what it would do. Without --replace, it never changes the data or the ACL of a node that
    /// exists. You can repeat the command after an interruption. `history` names the zxid before a deletion.
    Undelete {
        #[command(flatten)]
        target: T,
        #[command(flatten)]
        args: PastArgs,
        #[command(flatten)]
        how: UndeleteArgs,
    },
    /// Close connections at the members that have too many, so that their clients connect elsewhere.
    ///
    /// The sessions stay valid. But an application notices a closed connection, and ClickHouse then gives up its session.
    Rebalance {
        #[command(flatten)]
        target: T,
        #[command(flatten)]
        args: RebalanceArgs,
    },
}

impl<T: Args> Incident<T> {
    pub const fn target(&self) -> &T {
        let (Self::Why { target, .. }
        | Self::Du { target, .. }
        | Self::Diff { target, .. }
        | Self::Top { target, .. }
        | Self::Limits { target }
        | Self::Locks { target, .. }
        | Self::History { target, .. }
        | Self::Get { target, .. }
        | Self::Undelete { target, .. }
        | Self::Rebalance { target, .. }) = self;
        target
    }

    /// False if all its questions are open to any caller.
    pub const fn needs_token(&self) -> bool {
        !matches!(self, Self::Why { subject: Subject::Election, .. })
    }
}

/// What `why` explains.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum Subject {
    #[value(alias = "sessions")]
    Session,
    #[value(alias = "elections")]
    Election,
}

fn count(most: u64) -> clap::builder::RangedU64ValueParser<usize> {
    clap::builder::RangedU64ValueParser::new().range(1..=most)
}

fn seconds(text: &str) -> Result<u64, &'static str> {
    let whole = zk_settings::duration(text, Duration::from_secs(1)).filter(|found| found.subsec_nanos() == 0);
    whole
        .map(|found| found.as_secs())
        .filter(|seconds| (1..=20).contains(seconds))
        .ok_or("expected 1 to 20 whole seconds")
}

fn gibibytes(text: &str) -> Result<u64, &'static str> {
    zk_settings::size(text, Letters::Binary, 1 << 30)
        .filter(|bytes| *bytes > 0)
        .ok_or("expected a number of GiB, or a size such as 500M")
}

/// A shell completes a path with a slash at its end.
fn path(text: &str) -> Result<String, String> {
    if !text.starts_with('/') {
        return Err("a path begins with /, and includes the chroot of its application".to_owned());
    }
    Ok(format!("/{}", text.trim_matches('/')))
}

/// Arguments of `du`.
#[derive(Debug, Args)]
pub struct DuArgs {
    /// The root of the subtree.
    #[arg(default_value = "/", value_parser = path)]
    pub(crate) path: String,
    /// Show only subtrees up to so many levels below the path.
    #[arg(short, long, value_name = "N")]
    pub(crate) depth: Option<usize>,
    /// Subtrees to show.
    #[arg(long, default_value_t = 20, value_name = "N", value_parser = count(1000))]
    pub(crate) limit: usize,
    /// What to sort the subtrees by.
    #[arg(long, value_enum, default_value_t = Sort::Memory)]
    pub(crate) sort: Sort,
}

/// Arguments of `diff`.
#[derive(Debug, Args)]
pub struct DiffArgs {
    /// The root of the subtree.
    #[arg(default_value = "/", value_parser = path)]
    pub(crate) path: String,
    /// Compare this kept-* or quarantine-* directory too. Without a name, take the newest one of each member.
    #[arg(long, value_name = "NAME", num_args = 0..=1, require_equals = true, default_missing_value = "")]
    pub(crate) kept: Option<String>,
    /// Znodes to show.
    #[arg(long, default_value_t = 100, value_name = "N", value_parser = count(100_000))]
    pub(crate) limit: usize,
}

/// The orders of `du`.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Sort {
    Memory,
    Nodes,
    Data,
}

/// Arguments of `top`.
#[derive(Debug, Args)]
pub struct TopArgs {
    /// What to group the load by.
    #[arg(long, value_enum, default_value_t = By::Client)]
    pub(crate) by: By,
    /// Seconds of each measurement, or a duration such as 5s.
    #[arg(long, default_value_t = 2, value_name = "N", value_parser = seconds)]
    pub(crate) interval: u64,
    /// Rows to show.
    #[arg(long, default_value_t = 20, value_name = "N", value_parser = count(100_000))]
    pub(crate) limit: usize,
    /// End after one measurement. Without a terminal, the command always does so.
    #[arg(long)]
    pub(crate) once: bool,
    /// List all clients that you would shut out by requiring TLS or authentication, or that still have the previous password
    /// of a ZkNode, also idle ones, and end. The exit code is 0 only if the command could check all members and found no such client.
    #[arg(long, value_enum, value_delimiter = ',', value_name = "WHAT", conflicts_with_all = ["by", "limit"])]
    pub(crate) lacking: Vec<Requirement>,
    /// With --lacking auth, the methods that count beside SASL, as in spec.auth.alsoAccept. On Kubernetes, the default is what the
    /// ensemble accepts, or ZkNode if it has no spec.auth.
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        value_name = "METHOD",
        ignore_case = true,
        requires = "lacking"
    )]
    pub(crate) also_accept: Vec<AlsoAccept>,
}

/// What an ensemble can require of its clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Requirement {
    Tls,
    Auth,
    NewPassword,
}

/// The values of `spec.auth.alsoAccept`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "verbatim")]
pub enum AlsoAccept {
    ZkNode,
    Certificate,
}

/// The rows of `top`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum By {
    Client,
    Identity,
    Path,
}

/// Arguments of `history`.
#[derive(Debug, Args)]
pub struct HistoryArgs {
    /// The full path of the znode, including the chroot of its application.
    #[arg(value_parser = path)]
    pub(crate) path: String,
    /// Show the changes of all nodes below it too.
    #[arg(short = 'R', short_alias = 'r', long)]
    pub(crate) recursive: bool,
    /// Changes to show: the newest ones.
    #[arg(long, default_value_t = 100, value_name = "N", value_parser = count(10_000))]
    pub(crate) limit: usize,
    /// GiB of the newest logs to read, or a size such as 500M.
    #[arg(long = "gib", default_value = "1", value_name = "N", value_parser = gibibytes)]
    pub(crate) bytes: u64,
    /// Read the backups too, even if the logs of the members have changes.
    #[arg(long)]
    pub(crate) backups: bool,
}

/// A node at a time.
#[derive(Debug, Args)]
pub struct PastArgs {
    /// The full path of the znode, including the chroot of its application.
    #[arg(value_parser = path)]
    pub(crate) path: String,
    /// A zxid such as 0x500001a2f, an age such as 10m, or a time such as 14:00, "2027-01-31 14:00:30" or
    /// 2027-01-31T13:00:30Z. A time without a zone is in the time zone of this machine.
    #[arg(long, value_name = "WHEN", allow_hyphen_values = true)]
    pub(crate) at: Moment,
}

/// What `undelete` does.
#[derive(Debug, Args)]
pub struct UndeleteArgs {
    /// Also delete the nodes that were created since, and give the others their earlier data and ACL. The subtree must be a
    /// chroot, or lie in one.
    #[arg(long)]
    pub(crate) replace: bool,
    /// With --replace, accept a subtree of an application that has no ZkNode, although others have one.
    #[arg(long, requires = "replace")]
    pub(crate) outside_chroots: bool,
    /// Change the nodes.
    #[arg(long)]
    pub(crate) apply: bool,
}

/// Arguments of `rebalance`.
#[derive(Debug, Args)]
pub struct RebalanceArgs {
    /// Only show how many connections it would close.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Leave observers out. Use this if clients do not connect to them.
    #[arg(long)]
    pub(crate) voters: bool,
}
