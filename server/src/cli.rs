//! The command line and the exit codes. Imports only `config`, `help` and `lifecycle`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Parser, Subcommand, ValueEnum};
use zk_core::config::server_line::{HostPort, parse_host_port};
use zk_incident::Incident;
use zk_jute::Zxid;
use zk_settings::seconds;
use zk_text::help::Output;

use crate::help::GROUPS;
use crate::lifecycle::LINGER_MAX;

/// The exit code of the process. Scripts and the operator rely on the numbers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum Exit {
    /// Stopped as asked, with everything durable.
    Clean = 0,
    /// Any other failure.
    Other = 1,
    /// The command line or the configuration is wrong.
    Usage = 2,
    /// The data on disk is unusable. An operator must repair it or resynchronize the member.
    CorruptData = 3,
    /// The disk has no space left for the log or an epoch file.
    DiskFull = 4,
    /// A port is taken by another process.
    PortInUse = 5,
    /// An fsync failed, so it is unknown which data is durable.
    DiskFailed = 6,
    /// A thread panicked, because of a bug or of damaged memory.
    Panic = 70,
}

impl Exit {
    /// The number.
    pub const fn code(self) -> u8 {
        self as u8
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit.code())
    }
}

const EXIT_CODES: &str = "Exit codes:
  0   stopped as asked, everything is durable (check: no error; a start repairs what it warns of)
  1   any other failure (admin actions: no server, refused, or not done in time; check: errors were found; dump: the file is corrupt; diff: znodes differ)
  2   the command line or the configuration is wrong
  3   the data on disk cannot be used; the log names the cause and the remedy
  4   the disk is full
  5   a port is in use
  6   the disk failed: an fsync did not succeed
  70  a bug, or corrupt memory";

/// A ZooKeeper quorum server.
#[derive(Debug, Parser)]
#[command(name = "zk-server", version = zk_text::help::version(), about, after_help = EXIT_CODES)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Command,
    /// Format of log lines on standard error.
    #[arg(long, global = true, value_enum, default_value_t = LogFormat::Text)]
    pub log_format: LogFormat,
}

impl Cli {
    /// Parses the command line of this process.
    ///
    /// # Errors
    /// The line is wrong, or asks for the help or the version.
    pub fn read() -> Result<Self, clap::Error> {
        zk_text::help::parse(GROUPS, std::env::args_os())
    }
}

/// What to do.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run the server in the foreground until it is told to stop.
    #[command(after_help = EXIT_CODES)]
    Start {
        #[command(flatten)]
        config: ConfigArgs,
        /// Drain and stop when the parent process has ended. With its PID, this also works if the parent ended before
        /// this process could check.
        #[arg(long, value_name = "PID", num_args = 0..=1, require_equals = true)]
        exit_with_parent: Option<Option<i32>>,
        /// Id of this server. It is written to myid once. A data directory with another myid is refused (see
        /// data.unusable).
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8), conflicts_with = "id_from_hostname")]
        id: Option<u8>,
        /// Take BASE plus the number at the end of this host's name as the id of this server, as a StatefulSet
        /// numbers its pods. It is written to myid once. A data directory with another myid is refused (see
        /// data.unusable).
        #[arg(long, value_name = "BASE")]
        id_from_hostname: Option<u8>,
    },
    /// Stop the running server gracefully, and wait until its process has ended.
    ///
    /// The server hands over leadership if it has it, and closes its client connections.
    Drain {
        #[command(flatten)]
        config: ConfigArgs,
        /// Seconds to wait. The server continues to stop if they are not enough.
        #[arg(long, default_value_t = 60, value_parser = seconds::<u64, { u64::MAX }>)]
        timeout: u64,
        /// Seconds to keep the container running after the server has ended, if the server is its first process.
        /// Clients that still connect to its address are then refused at once and try another member. After the end
        /// of the container they would get no answer at all.
        #[arg(long, default_value_t = 0, value_parser = seconds::<u64, { LINGER_MAX.as_secs() }>)]
        linger: u64,
        #[command(flatten)]
        output: Output,
    },
    /// Run beside an application, and keep its connections open while members restart.
    Proxy(ProxyArgs),
    /// Print the mode of the server of this configuration, as `zkServer.sh status` does. Exits with 1 unless it serves.
    Status {
        #[command(flatten)]
        config: ConfigArgs,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Print the value that the configuration gives to a key, or nothing if the key is not set.
    Setting {
        /// A key of zoo.cfg.
        key: String,
        #[command(flatten)]
        config: ConfigArgs,
    },
    /// Keep the running server out of the ensemble, also after restarts: it does not vote, acknowledge or serve
    /// clients.
    Fence {
        #[command(flatten)]
        ask: AskArgs,
        /// Shown with the fence.
        #[arg(long, default_value = "")]
        reason: String,
    },
    /// Remove the fence, so that the server takes part again.
    Unfence {
        #[command(flatten)]
        ask: AskArgs,
    },
    /// Make a member accept the intact part of its data, although writes may be missing.
    ///
    /// Use it for a member that refuses its data, or that waits for other voters to confirm it. The member may run or be stopped.
    /// The command prints what the member gives up, so first start all other members. If the members differ and no majority agrees,
    /// the others copy the data of this one.
    Trust {
        #[command(flatten)]
        ask: AskArgs,
    },
    /// Let a member without data vote in a new ensemble, although other voters are absent or `db.autocreate` is false.
    ///
    /// Run it once on each running member. It is refused if a voter that answers has data. The data of an absent voter is
    /// given up: when that voter starts, it moves its files to kept-TIME.
    Initialize {
        #[command(flatten)]
        ask: AskArgs,
    },
    /// Hand leadership over to another member. Run it on the leader. The old leader stays in the ensemble.
    Resign {
        #[command(flatten)]
        ask: AskArgs,
        /// Id of the new leader.
        #[arg(long, value_name = "ID")]
        successor: Option<i64>,
    },
    /// Let a follower or observer quarantine its data and copy the data of the leader. `/commands/member` shows the
    /// progress.
    Resync {
        #[command(flatten)]
        ask: AskArgs,
        /// A note that is stored with the quarantined data.
        #[arg(long, default_value = "")]
        reason: String,
    },
    /// List the retained data of a member, such as the files from before a resync.
    Aside {
        #[command(flatten)]
        config: ConfigArgs,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Delete retained data of a member, which `aside` lists. The member may run or be stopped.
    Discard {
        /// A name that `zk-server aside` lists.
        name: String,
        #[command(flatten)]
        ask: AskArgs,
    },
    /// Remove old logs and snapshots now, as autopurge does.
    Purge {
        #[command(flatten)]
        ask: AskArgs,
    },
    /// Change the members of the ensemble, as `reconfig` in zkCli.sh does. The server of this configuration must be
    /// the leader.
    #[command(group = clap::ArgGroup::new("change").args(["add", "remove", "members"]).multiple(true).required(true))]
    Reconfig {
        #[command(flatten)]
        ask: AskArgs,
        /// A member to add, or whose line to change.
        #[arg(long, value_name = "server.N=LINE", conflicts_with = "members")]
        add: Vec<String>,
        /// Id of a member to remove.
        #[arg(long, value_name = "ID", conflicts_with = "members")]
        remove: Vec<String>,
        /// A line of the configuration that replaces the present one.
        #[arg(long, value_name = "server.N=LINE")]
        members: Vec<String>,
        /// Change the members only if this is the present `config_version`.
        #[arg(long, value_name = "VERSION")]
        if_version: Option<String>,
    },
    /// Check a data directory for gaps, wrong epochs, checksums and digests. It changes no file.
    Check {
        #[command(flatten)]
        directories: DirectoryArgs,
        #[command(flatten)]
        output: OutputArgs,
        #[command(flatten)]
        properties: ToolArgs,
    },
    /// Remove old snapshots and logs, as zkCleanup.sh does. A server may use the directory meanwhile.
    Cleanup {
        #[command(flatten)]
        directories: DirectoryArgs,
        /// How many intact snapshots to keep, at least 3.
        #[arg(short = 'n', long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(3..))]
        keep: u32,
    },
    /// Print a transaction log or a snapshot.
    Dump {
        /// The log or the snapshot.
        file: PathBuf,
        #[command(flatten)]
        output: OutputArgs,
        #[command(flatten)]
        properties: ToolArgs,
    },
    /// Print the differences between two snapshots. With a threshold, compare sizes as SnapshotComparer does.
    Compare {
        /// One snapshot.
        left: PathBuf,
        /// The other snapshot.
        right: PathBuf,
        /// Only nodes that differ by more bytes than this, with all below them.
        #[arg(short, long, value_name = "N")]
        bytes: Option<u64>,
        /// Only nodes that differ by more nodes below them than this.
        #[arg(short, long, value_name = "N")]
        nodes: Option<u64>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Print how many nodes and bytes are below each node of a snapshot, as upstream's SnapshotRecursiveSummary.
    Summary {
        /// The snapshot.
        file: PathBuf,
        /// Path of the first node.
        #[arg(default_value = "/")]
        start: String,
        /// Levels to show below it; 0 for all.
        #[arg(default_value_t = 0)]
        depth: usize,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Repair a transaction log with corrupt records, and write it to FILE.fixed, as TxnLogToolkit --recover does.
    #[command(alias = "recover")]
    RepairLog {
        /// The log.
        file: PathBuf,
        /// Keep nothing after this transaction, as TxnLogToolkit --chop.
        #[arg(long, value_name = "ZXID", value_parser = parse_zxid)]
        last: Option<Zxid>,
        /// Give the result the log's name, and keep the corrupt one as FILE.damaged. No server may use the directory.
        #[arg(long)]
        in_place: bool,
    },
    #[command(flatten)]
    Incident(Incident<MembersArgs>),
    /// Print shell completions.
    Completion {
        /// The shell.
        shell: clap_complete::Shell,
    },
    /// Print the version.
    Version,
}

/// Parses a zxid: `0x100000003` as the tools print it, or a decimal number.
fn parse_zxid(text: &str) -> Result<Zxid, String> {
    let number = match text.strip_prefix("0x") {
        Some(digits) => i64::from_str_radix(digits, 16),
        None => text.parse(),
    };
    number.map(Zxid).map_err(|error| error.to_string())
}

/// Where the proxy listens, and how it reaches the members.
#[derive(Debug, Args)]
pub struct ProxyArgs {
    /// The client ports of the members. A name may have several addresses, as that of a headless Service has.
    #[arg(long, value_name = "HOST:PORT,...", required = true, value_delimiter = ',', value_parser = parse_member)]
    pub members: Vec<HostPort>,
    /// The address for the application. This port has no TLS, and its clients act with the proxy's address and
    /// certificate.
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:2181")]
    pub listen: SocketAddr,
    /// Connections of the application at a time.
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..))]
    pub max_connections: u16,
    /// The properties of a Java client: zookeeper.client.secure=true for TLS, with zookeeper.ssl.trustStore.* and
    /// zookeeper.ssl.keyStore.*.
    #[arg(long, visible_alias = "config", value_name = "FILE")]
    pub client_configuration: Option<PathBuf>,
    /// One such property. The file wins over it.
    #[arg(short = 'D', value_name = "KEY=VALUE")]
    pub defines: Vec<String>,
}

/// As in a connect string, the port is 2181 by default.
fn parse_member(text: &str) -> Result<HostPort, String> {
    let text = text.trim();
    if text.contains('/') {
        return Err(
            "expected HOST:PORT. A chroot belongs in the connect string of the application".to_owned()
        );
    }
    let port = if text.ends_with(']') || !text.contains(':') { ":2181" } else { "" };
    parse_host_port(&format!("{text}{port}")).map_err(|_| {
        "expected HOST:PORT with a port from 1 to 65535, and an IPv6 address in brackets".to_owned()
    })
}

/// How a command for incidents reaches the members.
#[derive(Debug, Args)]
pub struct MembersArgs {
    /// The zoo.cfg of a member on this machine. It names the other members, their admin port and the token file.
    #[arg(long, value_name = "FILE", required_unless_present_any = ["members", "from"])]
    pub config: Option<PathBuf>,
    /// The admin ports of the members, instead of those that zoo.cfg implies.
    #[arg(long, value_name = "HOST:PORT,...", value_delimiter = ',', value_parser = parse_admin)]
    pub members: Vec<HostPort>,
    /// The file of admin.actsTokenFile.
    #[arg(long, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// A PEM file with the CA of the members' certificates. The command then uses only TLS, and needs no stores from zoo.cfg.
    #[arg(long, value_name = "FILE")]
    pub ca_file: Option<PathBuf>,
    /// Send the token to other hosts even without TLS. A host that can read this traffic then gets the token, and so all data.
    #[arg(long)]
    pub allow_plaintext_token: bool,
    /// A backup for history, get and undelete: a copy of dataDir, or another folder with snapshots and logs. Repeat it for
    /// dataLogDir.
    #[arg(long, value_name = "DIR")]
    pub from: Vec<PathBuf>,
    #[command(flatten)]
    pub output: Output,
}

fn parse_admin(text: &str) -> Result<HostPort, String> {
    let text = text.trim().trim_start_matches("http://").trim_end_matches('/');
    let port = if text.ends_with(']') || !text.contains(':') { ":8080" } else { "" };
    parse_host_port(&format!("{text}{port}")).map_err(|_| "expected HOST:PORT of an admin port".to_owned())
}

/// Which server to ask, and how long to wait.
#[derive(Debug, Args)]
pub struct AskArgs {
    #[command(flatten)]
    pub config: ConfigArgs,
    /// Seconds to wait for the answer. The server continues if they are not enough.
    #[arg(long, default_value_t = 60, value_parser = seconds::<u64, { u64::MAX }>)]
    pub timeout: u64,
    #[command(flatten)]
    output: Output,
}

/// The sources of the configuration.
#[derive(Debug, Args)]
pub struct ConfigArgs {
    /// The configuration file, zoo.cfg.
    #[arg(long = "config", value_name = "FILE")]
    flag: Option<PathBuf>,
    /// The configuration file, as the scripts of the Java server pass it.
    #[arg(value_name = "FILE", conflicts_with = "flag")]
    positional: Option<PathBuf>,
    /// A property, as `-Dzookeeper.key=value`. The file wins over it.
    #[arg(short = 'D', value_name = "KEY=VALUE")]
    defines: Vec<String>,
}

impl ConfigArgs {
    /// All sources of configuration.
    pub fn sources(self) -> crate::config::Sources {
        crate::config::Sources::from_env(self.flag.or(self.positional), self.defines)
    }
}

/// The format of a report.
#[derive(Debug, Args)]
pub struct OutputArgs {
    #[command(flatten)]
    output: Output,
    /// The same as `-o json`.
    #[arg(long)]
    json: bool,
}

impl OutputArgs {
    pub const fn is_json(&self) -> bool {
        self.json || self.output.is_json()
    }
}

/// The directories of one member.
#[derive(Debug, Args)]
pub struct DirectoryArgs {
    /// The data directory (`dataDir`).
    #[arg(required_unless_present = "config")]
    pub dir: Option<PathBuf>,
    /// The directory of the logs (`dataLogDir`), if it is another one.
    #[arg(long)]
    pub log_dir: Option<PathBuf>,
    /// The zoo.cfg that names both directories.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["dir", "log_dir"])]
    pub config: Option<PathBuf>,
}

/// Properties that change how files are read.
#[derive(Debug, Args)]
pub struct ToolArgs {
    /// A property of the server that wrote them, as `-Dzookeeper.emulate353TTLNodes=true`.
    #[arg(short = 'D', value_name = "KEY=VALUE")]
    defines: Vec<String>,
}

impl ToolArgs {
    /// All sources of properties, with the zoo.cfg `file`.
    pub fn sources(self, file: Option<PathBuf>) -> crate::config::Sources {
        crate::config::Sources::from_env(file, self.defines)
    }
}

/// Form of log lines.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum LogFormat {
    Text,
    Json,
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn each_command_has_a_group_descriptions_and_an_example() {
        assert_eq!(zk_text::help::faults(Cli::command(), GROUPS), Vec::<String>::new());
    }

    #[test]
    fn old_spellings_keep_working() {
        for line in [
            "recover log.1 --in-place",
            "check data --log-dir logs --json",
            "dump log.1 --json",
            "status zoo.cfg",
            "cleanup data -n 3",
        ] {
            zk_text::help::parse::<Cli>(GROUPS, ["zk-server"].into_iter().chain(line.split(' ')))
                .expect(line);
        }
    }
}
