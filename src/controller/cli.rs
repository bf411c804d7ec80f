//! The command line of `zk-operator`.

use std::io::Write as _;

use clap::{Args, CommandFactory as _, Parser, Subcommand};
use tracing_subscriber::EnvFilter;
use zk_agent::args::{AgentArgs, BackupsArgs, DrillArgs};
use zk_text::{LogFields, OneLine};

use crate::args::{LocalArgs, LogFormat, RunArgs};
use crate::help::GROUPS;
use crate::{local, manager};

/// Runs ensembles of zk-server through the ZkEnsemble resource.
#[derive(Debug, Parser)]
#[command(name = "zk-operator", version = zk_text::help::version())]
pub struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Print the CustomResourceDefinition of ZkEnsemble as YAML.
    Crdgen {
        /// Print that of ZkNode instead.
        #[arg(long)]
        nodes: bool,
        /// Print src/crd/fields.json instead.
        #[arg(long, hide = true, conflicts_with = "nodes")]
        fields: bool,
    },
    /// Write or restore the backups of one ensemble. The operator runs this in a pod.
    #[command(hide = true)]
    Agent(AgentArgs),
    /// List the backups of a destination, as `kubectl zk backups` does. A pod can run this on a volume.
    #[command(mut_arg("from", |from| from.required(true)))]
    Backups(Report<BackupsArgs>),
    /// Restore the backups of a destination in memory, as `kubectl zk drill` does.
    #[command(mut_arg("from", |from| from.required(true)))]
    Drill(Report<DrillArgs>),
    /// Run ensembles on a Kubernetes cluster until a signal stops the operator.
    Run(RunArgs),
    /// Run the ensemble that a file describes as child processes on this machine, and apply edits of the file.
    Local(LocalArgs),
    /// Print the version.
    Version,
}

/// The arguments of a command that prints a report.
#[derive(Debug, Args)]
struct Report<T: Args> {
    #[command(flatten)]
    args: T,
    #[command(flatten)]
    output: zk_text::help::Output,
}

impl Cli {
    /// Parses the command line of this process.
    ///
    /// # Errors
    /// The line is wrong, or asks for the help or the version.
    pub fn read() -> Result<Self, clap::Error> {
        zk_text::help::parse(GROUPS, std::env::args_os())
    }

    /// Runs the command until it is done. `run` and `local` end after a signal.
    ///
    /// # Errors
    /// The reason why the command failed, for the user at the terminal.
    pub fn run(self) -> anyhow::Result<()> {
        match self.command {
            Command::Crdgen { fields: true, .. } => {
                Ok(std::io::stdout().write_all(zk_crd::generate::fields().as_bytes())?)
            }
            Command::Crdgen { nodes, .. } => {
                let yaml = if nodes { zk_crd::generate::node_yaml() } else { zk_crd::generate::yaml() };
                Ok(std::io::stdout().write_all(yaml?.as_bytes())?)
            }
            Command::Agent(args) => {
                log(LogFormat::Text);
                close_new_files_to_others();
                let runtime =
                    tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
                let ended = runtime.block_on(zk_agent::run(args));
                // A replay must not delay the exit.
                runtime.shutdown_background();
                ended
            }
            Command::Backups(Report { args, output }) => {
                one_thread()?.block_on(zk_agent::destination::backups(&args, output.is_json()))
            }
            Command::Drill(Report { args, output }) => {
                one_thread()?.block_on(zk_agent::destination::drills(&args, output.is_json()))
            }
            Command::Run(args) => {
                log(args.log_format);
                tokio::runtime::Builder::new_multi_thread().enable_all().build()?.block_on(manager::run(args))
            }
            Command::Local(args) => one_thread()?.block_on(local::run(args)),
            Command::Version => Ok(std::io::stdout().write_all(Self::command().render_version().as_bytes())?),
        }
    }
}

/// The library that writes backups to a volume takes no mode for its files, so the umask must keep other users out.
fn close_new_files_to_others() {
    use rustix::fs::Mode;
    use rustix::process::umask;

    let inherited = umask(Mode::RWXO);
    umask(inherited | Mode::RWXO);
}

fn one_thread() -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()
}

/// Writes log lines to standard error.
fn log(format: LogFormat) {
    let filter = log_filter(std::env::var(EnvFilter::DEFAULT_ENV).ok().as_deref());
    let lines = tracing_subscriber::fmt().with_env_filter(filter).with_writer(|| OneLine(std::io::stderr()));
    match format {
        LogFormat::Text => {
            lines.fmt_fields(LogFields).with_ansi(std::io::IsTerminal::is_terminal(&std::io::stderr())).init()
        }
        LogFormat::Json => lines.json().flatten_event(true).init(),
    }
}

/// The filter that the text of `$RUST_LOG` asks for, or the default if that text is missing or wrong.
fn log_filter(text: Option<&str>) -> EnvFilter {
    // Users name the program, as in `info,zk_operator=debug`, but its log lines come from this crate.
    let directives = text.map(|text| text.replace("zk_operator", "zk_controller"));
    let asked = directives.and_then(|directives| EnvFilter::try_new(directives).ok());
    asked.unwrap_or_else(|| EnvFilter::new("info,kube_runtime=warn"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_with_the_name_of_the_program_selects_the_lines_of_this_crate() {
        let filter = log_filter(Some("zk_operator=debug"));
        let subscriber = tracing_subscriber::fmt().with_env_filter(filter).finish();
        assert!(tracing::subscriber::with_default(subscriber, || tracing::enabled!(tracing::Level::DEBUG)));
    }

    #[test]
    fn each_command_has_a_group_descriptions_and_an_example() {
        assert_eq!(zk_text::help::faults(Cli::command(), GROUPS), Vec::<String>::new());
    }
}
