//! The command line of `kubectl zk`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand, ValueEnum};
use zk_agent::args::{BackupsArgs, DrillArgs};
use zk_incident::Incident;

use super::help::GROUPS;

/// Manages ZooKeeper ensembles on Kubernetes.
///
/// Commands that change an ensemble are requests to the operator. It carries them out when that is safe, and `kubectl zk status`
/// says what it waits for. A MEMBER is an id or the name of a pod.
#[derive(Debug, Parser)]
#[command(name = "kubectl-zk", bin_name = "kubectl zk", version = zk_text::help::version())]
pub(super) struct Cli {
    #[command(flatten)]
    pub(super) scope: Scope,
    #[command(subcommand)]
    pub(super) command: Command,
}

impl Cli {
    /// Parses a command line. The flags of [`Scope`] may also stand among the words for `zk-cli`, up to a `--`.
    pub(super) fn read(mut line: Vec<OsString>) -> Result<Self, clap::Error> {
        let cli: Self = zk_text::help::parse(GROUPS, line.clone())?;
        let Command::Cli { words, .. } = &cli.command else { return Ok(cli) };
        let mut rest = line.split_off(line.len().saturating_sub(words.len())).into_iter();
        if line.last().is_some_and(|word| word == "--") {
            return Ok(cli);
        }
        let mut passed = Vec::new();
        while let Some(word) = rest.next().filter(|word| word != "--") {
            let text = word.to_string_lossy().into_owned();
            let flag = text.split('=').next().unwrap_or_default();
            if ["-n", "--namespace", "--context", "--kubeconfig", "-o", "-ojson", "--output"].contains(&flag)
            {
                line.push(word);
                line.extend((flag == text && flag != "-ojson").then(|| rest.next()).flatten());
            } else {
                passed.push(word);
            }
        }
        zk_text::help::parse(GROUPS, line.into_iter().chain(["--".into()]).chain(passed).chain(rest))
    }
}

/// The cluster, the namespace and the output format, with the names that kubectl uses.
#[derive(Clone, Debug, Default, Args)]
pub(super) struct Scope {
    /// Namespace of the ensemble [default: the namespace of the context].
    #[arg(short, long, global = true, value_name = "NAME")]
    pub(super) namespace: Option<String>,
    /// Context of the kubeconfig [default: the current one].
    #[arg(long, global = true, value_name = "NAME")]
    pub(super) context: Option<String>,
    /// The kubeconfig [default: $KUBECONFIG, or ~/.kube/config].
    #[arg(long, global = true, value_name = "FILE")]
    pub(super) kubeconfig: Option<PathBuf>,
    /// Output format.
    #[arg(short, long, global = true, value_enum)]
    pub(super) output: Option<OutputFormat>,
}

impl Scope {
    /// The flags with which kubectl uses the same cluster.
    pub(super) fn flags(&self, namespace: &str) -> Vec<OsString> {
        Self { namespace: Some(namespace.to_owned()), ..self.clone() }.given_flags()
    }

    /// Those of them that the user gave.
    pub(super) fn given_flags(&self) -> Vec<OsString> {
        let mut words: Vec<OsString> = Vec::new();
        let mut flag = |name: &str, value: OsString| words.extend([name.into(), value]);
        if let Some(file) = &self.kubeconfig {
            flag("--kubeconfig", file.into());
        }
        if let Some(context) = &self.context {
            flag("--context", context.into());
        }
        if let Some(namespace) = &self.namespace {
            flag("--namespace", namespace.into());
        }
        words
    }
}

/// Output formats for programs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum OutputFormat {
    Json,
}

/// The command.
#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Show ensembles and their members.
    ///
    /// With several ensembles, the output begins with one line for each, the troubled ones first.
    Status {
        /// The ensemble [default: all ensembles in the namespace].
        name: Option<String>,
        /// Show the ensembles of all namespaces.
        #[arg(short = 'A', long, conflicts_with = "name")]
        all_namespaces: bool,
        /// Keep running, and show the status again after each change.
        #[arg(short, long)]
        watch: bool,
    },
    #[command(flatten)]
    Incident(Incident<Named>),
    /// Run the ZooKeeper shell zk-cli in a ready member, for one command or with a prompt.
    ///
    /// The exit code is that of zk-cli. `help` lists its commands. Flags after `--` all go to zk-cli.
    #[command(after_help = "Examples:
  kubectl zk cli zoo
  kubectl zk cli zoo tree -d 2 /app
  kubectl zk cli zoo grep -i db-7 /app -o json
  kubectl zk cli zoo -- setquota -n 1000 /app")]
    Cli {
        /// The name of the ZkEnsemble.
        name: String,
        /// Options of zk-cli, and a command with its arguments [default: read commands].
        #[arg(value_name = "ARG", allow_hyphen_values = true, trailing_var_arg = true)]
        words: Vec<String>,
    },
    /// Restart all members, one by one, the leader last.
    Restart {
        /// The name of the ZkEnsemble.
        name: String,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Change the memory, the volumes or the number of the members.
    ///
    /// The command edits the spec, and prints the YAML for your manifest.
    Resize {
        /// The name of the ZkEnsemble.
        name: String,
        #[command(flatten)]
        sizes: SizeArgs,
    },
    /// Stop the operator from changing the ensemble. The ensemble continues to serve.
    Pause {
        /// The name of the ZkEnsemble.
        name: String,
    },
    /// Let the operator change the ensemble again after `pause`.
    Resume {
        /// The name of the ZkEnsemble.
        name: String,
    },
    /// Let a supervised rollout restart the leader.
    ///
    /// With `spec.rollout.supervised`, a rolling restart stops before the leader until you run this command.
    Approve {
        /// The name of the ZkEnsemble.
        name: String,
    },
    /// Confirm that you know of the lost writes that `kubectl zk status` reports. That ends their alert.
    Acknowledge {
        /// The name of the ZkEnsemble.
        name: String,
    },
    /// Take members out of service, so that they neither vote nor serve clients. Their processes continue to run.
    Fence {
        /// The name of the ZkEnsemble.
        name: String,
        /// The members to fence.
        #[arg(required = true, value_name = "MEMBER")]
        members: Vec<String>,
    },
    /// Return members to service after `fence`.
    Unfence {
        /// The name of the ZkEnsemble.
        name: String,
        /// The members to unfence [default: all].
        #[arg(value_name = "MEMBER")]
        members: Vec<String>,
    },
    /// Replace a member's data with the leader's. The member retains its previous data in a quarantine directory.
    Resync {
        #[command(flatten)]
        request: MemberRequest,
        /// Send the request to the member itself. Use this when the operator is down. It works only if the member knows that its data
        /// is corrupt or divergent.
        #[arg(long, conflicts_with = "cancel")]
        direct: bool,
    },
    /// Give a member a new volume after its node or its disk was lost. The member copies the leader's data.
    ///
    /// The request expires after an hour. The operator refuses it if the member runs on its volume.
    Replace(MemberRequest),
    /// Give a healthy member a new volume on another node. The member copies the leader's data.
    ///
    /// The operator waits until all members are in sync and a node without a voter is free. The request expires after an hour.
    Move(MemberRequest),
    /// Make a voter the leader. A later election can choose another one.
    ///
    /// If there is a leader, it hands over, and no write is lost.
    /// If there is no leader because the members differ and no majority agrees, the data of this voter replaces that of the others.
    /// The command then lists what differs, and asks before it goes on.
    Lead {
        #[command(flatten)]
        request: MemberRequest,
        /// The ensemble's name, to confirm a choice of data without a terminal.
        #[arg(long, value_name = "NAME")]
        confirm: Option<String>,
    },
    /// Restart one member gracefully, by evicting its pod.
    ///
    /// The member hands over leadership if it has it, and closes its client connections. Kubernetes refuses the eviction if the
    /// PodDisruptionBudget does not allow it.
    Drain {
        /// The name of the ZkEnsemble.
        name: String,
        /// The id of a member, or the name of its pod.
        member: String,
    },
    /// Check the snapshots and transaction logs of a member for gaps, wrong epochs, checksums and digests.
    ///
    /// The check builds a second copy of the data in the member's container. It refuses if that copy does not fit into the memory.
    Check {
        /// The name of the ZkEnsemble.
        name: String,
        /// The id of a member, or the name of its pod.
        member: String,
    },
    /// List the retained data on the members' volumes, such as the files from before a resync.
    ///
    /// When a member replaces or repairs its data, it keeps the previous files, so that you can inspect them. `discard` deletes them.
    /// The exit code is 1 if a member does not answer.
    Aside {
        /// The name of the ZkEnsemble.
        name: String,
    },
    /// Delete retained data of a member, which `aside` lists. That cannot be undone.
    Discard {
        /// The name of the ZkEnsemble.
        name: String,
        /// The id of a member, or the name of its pod.
        member: String,
        /// A name that `aside` lists.
        item: String,
    },
    /// Recover the ensemble from one member's data after a majority of the voters lost theirs for good.
    ///
    /// Members whose volumes no node can use get new ones. Members with corrupt data keep their files.
    Recover(RecoverArgs),
    /// Finish a migration. The members take over from the old ensemble in `spec.bootstrap.ensemble` as soon as its voters have stopped.
    Promote {
        /// The name of the ZkEnsemble.
        name: String,
        /// Withdraw the request.
        #[arg(long)]
        cancel: bool,
    },
    /// Back up the ensemble now, and wait until the backup is verified. The ensemble needs `spec.backup`.
    Backup {
        /// The name of the ZkEnsemble.
        name: String,
        /// Seconds to wait. With 0, only make the request.
        #[arg(long, default_value_t = 600, value_name = "N", value_parser = seconds)]
        timeout: u32,
    },
    /// List the backups that can be restored.
    #[command(mut_arg("uid", |uid| uid.requires("from")))]
    Backups(BackupsArgs),
    /// Test the backups by restoring each one in memory. The command creates no ensemble.
    ///
    /// The backup agent of the ensemble does the work. With --from, your machine does it. The exit code is 1 if a backup is corrupt.
    #[command(mut_arg("uid", |uid| uid.requires("from")))]
    Drill {
        #[command(flatten)]
        args: DrillArgs,
        /// Seconds to wait for the agent. With 0, only make the request.
        #[arg(long, default_value_t = 3600, value_name = "N", value_parser = seconds, conflicts_with = "from")]
        timeout: u32,
    },
    /// Write all data to a new file, as a ZooKeeper snapshot.
    Export {
        /// The name of the ZkEnsemble.
        name: String,
        /// The file to write. It must not exist.
        file: PathBuf,
    },
    /// Restore a backup in place, print the manifest for a restore or a clone, or load a file that `export` wrote.
    ///
    /// The command first restores the backup in memory: in the ensemble's backup agent, or with --from on your machine. A restore in
    /// place then asks before it stops the ensemble. The members retain the replaced data until you `discard` it. After an
    /// interruption, repeat the command.
    Restore(RestoreArgs),
    /// Collect the ensemble's Kubernetes objects, events and logs in one file, without secrets.
    ///
    /// Only you may read the file. It has the logs of sidecars, so read it before you send it if a sidecar logs secrets.
    Report {
        /// The name of the ZkEnsemble.
        name: String,
        /// The file to write [default: NAME-TIME.tar.gz].
        #[arg(short, long, value_name = "FILE")]
        file: Option<PathBuf>,
    },
    /// Print shell completions for `kubectl-zk`.
    ///
    /// For `kubectl zk`, create a link to this program with the name that kubectl looks for:
    /// `ln -s "$(command -v kubectl-zk)" /usr/local/bin/kubectl_complete-zk`
    Completion {
        /// The shell.
        shell: clap_complete::Shell,
    },
    /// Print the version of this plugin.
    Version,
}

fn seconds(text: &str) -> Result<u32, String> {
    zk_settings::seconds::<u32, { u32::MAX as u64 }>(text)
}

fn size(text: &str) -> Result<String, &'static str> {
    let has_unit = text.parse::<zk_crd::Quantity>()?.bytes() >= 1 << 20;
    has_unit.then(|| text.to_owned()).ok_or("that is less than 1Mi: add a unit, as in 512Mi or 4Gi")
}

fn minutes(text: &str) -> Result<u16, &'static str> {
    let found = zk_settings::duration(text, Duration::from_mins(1));
    found
        .and_then(|found| u16::try_from(found.as_secs().div_ceil(60)).ok())
        .filter(|minutes| (1..=1440).contains(minutes))
        .ok_or("give 1 to 1440 minutes, or a duration such as 2h")
}
/// The ensemble of a command for incidents.
#[derive(Debug, Args)]
pub(super) struct Named {
    /// The name of the ZkEnsemble.
    pub(super) name: String,
}

/// Arguments of `resize`.
#[derive(Debug, Args)]
#[group(required = true)]
pub(super) struct SizeArgs {
    /// The memory limit of each member, such as 4Gi. If the memory request equals the old limit, it changes too.
    #[arg(long, value_name = "SIZE", value_parser = size)]
    pub(super) memory: Option<String>,
    /// The size of each data volume, such as 20Gi. If spec.storage.autoExpand.max is lower, it is raised to this size.
    #[arg(long, value_name = "SIZE", value_parser = size)]
    pub(super) storage: Option<String>,
    /// The size of each volume of spec.storage.log.
    #[arg(long, value_name = "SIZE", value_parser = size)]
    pub(super) log_storage: Option<String>,
    /// The number of voters.
    #[arg(long, value_name = "N")]
    pub(super) replicas: Option<u8>,
}

/// Arguments of a request about one member.
#[derive(Debug, Args)]
pub(super) struct MemberRequest {
    /// The name of the ZkEnsemble.
    pub(super) name: String,
    /// The id of a member, or the name of its pod.
    #[arg(required_unless_present = "cancel")]
    pub(super) member: Option<String>,
    /// Withdraw the request.
    #[arg(long)]
    pub(super) cancel: bool,
    #[command(flatten)]
    pub(super) wait: WaitArgs,
}

/// Whether to wait for the result of a request.
#[derive(Clone, Copy, Debug, Args)]
pub(super) struct WaitArgs {
    /// Show the progress until the request has ended. The exit code is 1 if the operator refuses it, or if the rollout stalls.
    #[arg(long)]
    pub(super) wait: bool,
    /// Seconds to wait with --wait. After that the command ends, but the operator still carries out the request.
    #[arg(long, default_value_t = 3600, value_name = "N", value_parser = seconds, requires = "wait")]
    pub(super) timeout: u32,
}

/// Arguments of `restore`.
#[derive(Debug, Args)]
#[command(mut_arg("name", |name| name.index(1).required(true).help("The name of the ZkEnsemble")))]
pub(super) struct RestoreArgs {
    #[command(flatten)]
    pub(super) backups: BackupsArgs,
    /// A file that `export` wrote. The ensemble must be a new one with `spec.bootstrap.file: true`.
    #[arg(index = 2, conflicts_with_all = ["from", "uid", "time", "zxid", "manifest", "clone", "confirm"])]
    pub(super) file: Option<PathBuf>,
    /// The time to restore, such as 2027-01-31T12:00:00Z [default: the last write that the backups have].
    #[arg(long, alias = "at", conflicts_with = "zxid", value_parser = zk_agent::args::time)]
    pub(super) time: Option<String>,
    /// The last transaction to restore.
    #[arg(long)]
    pub(super) zxid: Option<zk_plan::Zxid>,
    /// Only print the manifest that creates the ensemble again, as after the loss of its cluster. With --from, --namespace moves it.
    #[arg(long, conflicts_with_all = ["clone", "confirm"])]
    pub(super) manifest: bool,
    /// Only print the manifest of a second ensemble with this name. It is as protected as the first, and writes no backups.
    #[arg(long, value_name = "[NAMESPACE/]NAME", conflicts_with = "confirm")]
    pub(super) clone: Option<String>,
    /// The ensemble's name, to confirm a restore in place without a terminal.
    #[arg(long, value_name = "NAME")]
    pub(super) confirm: Option<String>,
    /// Seconds to wait for each step of a restore in place.
    #[arg(long, default_value_t = 3600, value_name = "N", value_parser = seconds)]
    pub(super) timeout: u32,
}

/// Arguments of `recover`.
#[derive(Debug, Args)]
pub(super) struct RecoverArgs {
    /// The name of the ZkEnsemble.
    pub(super) name: String,
    /// The member whose data to keep.
    #[arg(value_name = "SURVIVOR", required_unless_present = "cancel")]
    pub(super) survivor: Option<String>,
    /// Withdraw the request.
    #[arg(long, conflicts_with = "survivor")]
    pub(super) cancel: bool,
    /// Minutes until the request expires.
    #[arg(long, default_value_t = 60, value_name = "N", value_parser = minutes)]
    pub(super) minutes: u16,
    /// The ensemble's name, to confirm the request without a terminal.
    #[arg(long, value_name = "NAME")]
    pub(super) confirm: Option<String>,
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn each_command_has_a_group_descriptions_and_an_example() {
        assert_eq!(zk_text::help::faults(Cli::command(), GROUPS), Vec::<String>::new());
    }

    #[test]
    fn minutes_are_a_number_or_a_duration_within_a_day() {
        assert_eq!(
            ["90", "2h", "61s", "0", "25h", "soon"].map(|text| minutes(text).ok()),
            [Some(90), Some(120), Some(2), None, None, None]
        );
    }

    #[test]
    fn flags_stand_where_kubectls_users_put_them() {
        let read = |line: &str| zk_text::help::parse::<Cli>(GROUPS, line.split(' '));
        for line in ["zk -n prod status zoo", "zk status zoo -n prod", "zk status -n=prod zoo -o json"] {
            assert_eq!(read(line).expect(line).scope.namespace.as_deref(), Some("prod"), "{line}");
        }
        assert!(read("zk fence zoo").is_err(), "a member is required");
        assert!(read("zk replace zoo").is_err(), "a member or --cancel is required");
        for verb in ["replace", "move", "lead", "resync", "recover"] {
            assert!(read(&format!("zk {verb} zoo --cancel")).is_ok(), "{verb}");
        }
    }

    #[test]
    fn zk_cli_gets_all_words_but_the_flags_of_kubectl() {
        for (line, namespace, passed) in [
            ("zk cli zoo", None, ""),
            ("zk cli zoo -n prod", Some("prod"), ""),
            ("zk -n prod cli zoo ls -R /", Some("prod"), "ls -R /"),
            ("zk cli zoo find / -name a -n prod -o json -e", Some("prod"), "find / -name a -e"),
            ("zk cli zoo -timeout 500 ls / --namespace=prod", Some("prod"), "-timeout 500 ls /"),
            ("zk cli zoo -- setquota -n 5 /a", None, "setquota -n 5 /a"),
            ("zk cli zoo setquota -n prod -- -n 5 /a", Some("prod"), "setquota -n 5 /a"),
            ("zk cli zoo -- grep -- -x /", None, "grep -- -x /"),
        ] {
            let cli = Cli::read(line.split(' ').map(OsString::from).collect()).expect(line);
            let Command::Cli { words, .. } = cli.command else { panic!("{line}") };
            assert_eq!(
                (cli.scope.namespace.as_deref(), words.join(" ").as_str()),
                (namespace, passed),
                "{line}"
            );
        }
    }
}
