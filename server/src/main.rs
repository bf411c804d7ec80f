//! The command line of `zk-server`.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::thread::sleep;
use std::time::{Duration, Instant};

use clap::CommandFactory as _;
use tracing::error;
use zk_core::tree::understand_old_ttls;
use zk_jute::ServerId;
use zk_server::admin_actions::{AdminAction, TextOrList, Version, client};
use zk_server::cli::{AskArgs, Cli, Command, ConfigArgs, DirectoryArgs, Exit};
use zk_server::config::{self, Diagnostic, Sources, knows_old_ttls};
use zk_server::{admin, huge_pages, incident, lifecycle, log, offline, proxy, server, status};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    huge_pages::begin_without();
    server::memory::return_freed_pages_soon();
    let cli = match Cli::read() {
        Ok(cli) => cli,
        Err(usage) => {
            // If the help cannot be printed, there is no better way to report that.
            let _ = usage.print();
            return if usage.use_stderr() { Exit::Usage.into() } else { Exit::Clean.into() };
        }
    };
    log::init(cli.log_format);
    log::exit_on_panic();
    run(cli.command)
        .unwrap_or_else(|failure| {
            error!("{failure:#}");
            Exit::Other
        })
        .into()
}

fn run(command: Command) -> anyhow::Result<Exit> {
    match command {
        Command::Start { config, exit_with_parent, id, id_from_hostname } => {
            start(config, exit_with_parent, id, id_from_hostname)
        }
        Command::Drain { config, timeout, linger, .. } => {
            drain(config, Duration::from_secs(timeout), Duration::from_secs(linger))
        }
        Command::Proxy(args) => {
            match config::client::load_for_proxy(args.client_configuration.clone(), args.defines.clone()) {
                Ok((tls, warnings)) => proxy::run(args, tls, &warnings),
                Err(faults) => Ok(refuse(&faults)),
            }
        }
        Command::Status { config, output } => match config::load_for_client_port(&config.sources()) {
            Ok(config) => {
                status::print(&config, output.is_json(), &mut std::io::stdout()).map(|()| Exit::Clean)
            }
            Err(faults) => Ok(refuse(&faults)),
        },
        Command::Setting { key, config } => setting(&key, config),
        Command::Fence { ask, reason } => send_action(ask, &AdminAction::Fence { reason }),
        Command::Unfence { ask } => send_action(ask, &AdminAction::Unfence { reason: String::new() }),
        Command::Trust { ask } => send_action(ask, &AdminAction::Trust {}),
        Command::Initialize { ask } => {
            send_action(ask, &AdminAction::Initialize { beside: None, without: Vec::new(), assume_new: true })
        }
        Command::Resign { ask, successor } => send_action(ask, &AdminAction::Resign { successor }),
        Command::Resync { ask, reason } => send_action(ask, &AdminAction::Resync { reason }),
        Command::Reconfig { ask, add, remove, members, if_version } => {
            let version = if_version.map(Version::Text);
            let [joining, leaving, members] = [add, remove, members].map(TextOrList::some);
            send_action(ask, &AdminAction::Reconfig { joining, leaving, members, version })
        }
        Command::Purge { ask } => send_action(ask, &AdminAction::Purge {}),
        Command::Discard { name, ask } => send_action(ask, &AdminAction::Discard { name }),
        Command::Aside { config, output } => {
            server::load_config(&config.sources()).map_or_else(Ok, |config| {
                server::stopped::print_retained(&config.storage, output.is_json(), &mut std::io::stdout())
                    .map(|()| Exit::Clean)
            })
        }
        Command::Check { directories, output, properties } => {
            let sources = properties.sources(directories.config.clone());
            in_directories(directories, |dir, logs| {
                reading(&sources, |out| offline::check(dir, logs, output.is_json(), out))
            })
        }
        Command::Cleanup { directories, keep } => in_directories(directories, |dir, logs| {
            offline::cleanup(dir, logs, keep as usize, &mut std::io::stdout().lock())
        }),
        Command::Dump { file, output, properties } => {
            reading(&properties.sources(None), |out| offline::dump(&file, output.is_json(), out))
        }
        Command::Compare { left, right, bytes, nodes, output } => {
            offline::compare([&left, &right], bytes, nodes, output.is_json(), &mut std::io::stdout().lock())
        }
        Command::Summary { file, start, depth, output } => {
            offline::summary(&file, &start, depth, output.is_json(), &mut std::io::stdout().lock())
        }
        Command::RepairLog { file, last, in_place } => {
            offline::recover(&file, last, in_place, &mut std::io::stdout().lock())
        }
        Command::Incident(command) => Ok(incident::run(&command)),
        Command::Completion { shell } => print(&completion(shell)),
        Command::Version => print(format!("{}\n", admin::FULL_VERSION).as_bytes()),
    }
}

fn print(text: &[u8]) -> anyhow::Result<Exit> {
    Ok(std::io::stdout().write_all(text).map(|()| Exit::Clean)?)
}

fn completion(shell: clap_complete::Shell) -> Vec<u8> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "zk-server", &mut script);
    script
}

fn refuse(faults: &[Diagnostic]) -> Exit {
    faults.iter().for_each(|fault| error!("{fault}"));
    Exit::Usage
}

fn setting(key: &str, config: ConfigArgs) -> anyhow::Result<Exit> {
    match config::written_value(&config.sources(), key) {
        Ok(Some(value)) => writeln!(std::io::stdout(), "{value}")?,
        Ok(None) => {}
        Err(faults) => return Ok(refuse(&faults)),
    }
    Ok(Exit::Clean)
}

/// Runs a tool on `dataDir` and `dataLogDir`. Other keys of zoo.cfg may be wrong, because a broken member needs these tools.
fn in_directories(
    DirectoryArgs { dir, log_dir, config }: DirectoryArgs,
    tool: impl FnOnce(&Path, Option<PathBuf>) -> anyhow::Result<Exit>,
) -> anyhow::Result<Exit> {
    if let Some(dir) = dir {
        return tool(&dir, log_dir);
    }
    let sources = Sources::from_env(config, Vec::new());
    match ["dataDir", "dataLogDir"].map(|key| config::written_value(&sources, key)) {
        [Ok(Some(dir)), Ok(logs)] => tool(Path::new(&dir), logs.map(PathBuf::from)),
        [Err(faults), _] | [_, Err(faults)] => Ok(refuse(&faults)),
        [Ok(None), _] => {
            error!("{} has no dataDir", sources.file.unwrap_or_default().display());
            Ok(Exit::Usage)
        }
    }
}

/// Runs a tool on files, with the properties that change how files are read.
fn reading(
    sources: &Sources,
    tool: impl FnOnce(&mut dyn Write) -> anyhow::Result<Exit>,
) -> anyhow::Result<Exit> {
    match knows_old_ttls(sources) {
        Ok(true) => understand_old_ttls(),
        Ok(false) => {}
        Err(faults) => return Ok(refuse(&faults)),
    }
    tool(&mut std::io::stdout().lock())
}

fn start(
    config: ConfigArgs,
    exit_with_parent: Option<Option<i32>>,
    id: Option<u8>,
    id_base: Option<u8>,
) -> anyhow::Result<Exit> {
    let mut sources = config.sources();
    sources.my_id = id.map(|id| ServerId(id.into()));
    if let Some(base) = id_base {
        match server::id_from_hostname(base) {
            Ok(id) => sources.my_id = Some(id),
            Err(failure) => {
                error!("--id-from-hostname: {failure:#}");
                return Ok(Exit::Usage);
            }
        }
    }
    let exit = server::start(sources, exit_with_parent);
    lifecycle::wait_for_drain_commands();
    Ok(exit)
}

/// Asks the server of this configuration to stop, prints the outcome, and waits for the end of its process. If that
/// end would kill this process too, keeps the container running for `linger` instead.
fn drain(config: ConfigArgs, timeout: Duration, linger: Duration) -> anyhow::Result<Exit> {
    let config = match server::load_config(&config.sources()) {
        Ok(config) => config,
        Err(exit) => return Ok(exit),
    };
    let dir = &config.storage.data_dir;
    let began = Instant::now();
    let report = client::ask(dir, &AdminAction::Drain {}, timeout)?;
    writeln!(std::io::stdout(), "{report}")?;
    if lifecycle::ends_with_server() {
        sleep(linger);
    } else {
        client::wait_for_end(dir, timeout.saturating_sub(began.elapsed()))?;
    }
    Ok(if report["drained"] == true { Exit::Clean } else { Exit::Other })
}

/// Sends an admin action to the server of this configuration, and prints the answer.
fn send_action(ask: AskArgs, action: &AdminAction) -> anyhow::Result<Exit> {
    let sources = ask.config.sources();
    let config = match server::load_config(&sources) {
        Ok(config) => config,
        Err(exit) => return Ok(exit),
    };
    let (dir, limit) = (&config.storage.data_dir, Duration::from_secs(ask.timeout));
    // This command follows the first start, and systemctl returns before the server listens.
    if matches!(action, AdminAction::Initialize { .. }) {
        client::wait_for_start(dir, limit);
    }
    let answer = match client::ask(dir, action, limit) {
        Err(client::AskError::NoServer { .. })
            if matches!(action, AdminAction::Trust {} | AdminAction::Discard { .. }) =>
        {
            if knows_old_ttls(&sources).unwrap_or(false) {
                understand_old_ttls();
            }
            server::stopped::action(&config.storage, action)?
        }
        answer => answer?,
    };
    if let Some(refusal) = answer["error"].as_str() {
        anyhow::bail!("refused: {refusal}");
    }
    writeln!(std::io::stdout(), "{answer}")?;
    Ok(Exit::Clean)
}
