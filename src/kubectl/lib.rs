//! `kubectl zk`: the user's commands for ensembles.
//!
//! The program makes requests by annotation, which the operator carries out when that is safe, and it shows the status. So
//! no command does what the operator would refuse. The exceptions go through Kubernetes: an eviction, a program in a
//! member's pod, the transfer of a file, and the commands for incidents and for old data, which ask the members.

// The unit tests reuse the generic code that the library has compiled.
#[cfg(test)]
extern crate zk_kubectl as _;

mod appliers;
mod backup;
mod check;
mod cli;
mod cluster;
mod complete;
mod direct;
mod edits;
mod forward;
mod help;
mod incident;
mod recover;
mod report;
mod restore;
mod retain;
mod shell;
mod status;
mod transfer;
mod wait;

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context as _, bail};
use clap::CommandFactory as _;
use zk_agent::destination;
use zk_crd::{BACKUP, DRILL, LEAD, MOVE, RECOVER, REPLACE, RESYNC, ZkEnsemble};
use zk_plan::Timestamp;
use zk_text::Plain;

use self::cli::{Cli, Command, MemberRequest, OutputFormat, Scope, WaitArgs};
use self::cluster::Cluster;
use self::edits::AnnotationEdit;

/// The name under which kubectl runs this program for completions.
const COMPLETER: &str = "kubectl_complete-zk";

/// Runs the command line `words`, which begins with the name of the program.
///
/// # Errors
/// The reason why the command failed, for the user at the terminal.
pub fn run(words: Vec<OsString>) -> anyhow::Result<ExitCode> {
    let program = words.first().map(Path::new).and_then(Path::file_stem);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    if program.is_some_and(|name| name == COMPLETER) {
        let words: Vec<String> =
            words.into_iter().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
        print!("{}", runtime.block_on(complete::answer(&words)));
        return Ok(ExitCode::SUCCESS);
    }
    runtime.block_on(command(Cli::read(words).unwrap_or_else(|error| error.exit())))
}

async fn command(cli: Cli) -> anyhow::Result<ExitCode> {
    let Cli { scope, command } = cli;
    let as_json = scope.output.is_some();
    // These need no cluster.
    match &command {
        Command::Completion { shell } => {
            clap_complete::generate(*shell, &mut Cli::command(), "kubectl-zk", &mut std::io::stdout());
        }
        Command::Version if as_json => {
            println!(
                "{}",
                serde_json::json!({"version": env!("CARGO_PKG_VERSION"), "commit": zk_text::help::COMMIT})
            )
        }
        Command::Version => print!("{}", Cli::command().render_version()),
        Command::Backups(args) if args.from.is_some() => destination::backups(args, as_json).await?,
        Command::Drill { args, .. } if args.backups.from.is_some() => {
            destination::drills(args, as_json).await?
        }
        Command::Restore(args) if args.backups.from.is_some() && args.only_prints() => {
            restore::print_from_record(&scope, args).await?
        }
        _ => return on_cluster(scope, command).await,
    }
    Ok(ExitCode::SUCCESS)
}

async fn on_cluster(scope: Scope, command: Command) -> anyhow::Result<ExitCode> {
    let cluster = Cluster::connect(&scope).await?;
    let (now, output) = (Timestamp::now(), scope.output);
    match command {
        Command::Completion { .. } | Command::Version => {}
        Command::Status { name, all_namespaces, watch } => {
            status::run(&cluster, name.as_deref(), all_namespaces, watch, output).await?
        }
        Command::Restart { name, wait } => {
            follow(&cluster, &name, output, wait, |_| Ok(edits::restart(now))).await?
        }
        Command::Pause { name } => ask(&cluster, &name, output, |zk| Ok(edits::pause(zk, true))).await?,
        Command::Resume { name } => ask(&cluster, &name, output, |zk| Ok(edits::pause(zk, false))).await?,
        Command::Approve { name } => ask(&cluster, &name, output, edits::approve).await?,
        Command::Acknowledge { name } => ask(&cluster, &name, output, edits::acknowledge).await?,
        Command::Fence { name, members } => {
            ask(&cluster, &name, output, |zk| edits::fence(zk, &members)).await?
        }
        Command::Unfence { name, members } => {
            ask(&cluster, &name, output, |zk| edits::unfence(zk, &members)).await?
        }
        Command::Resize { name, sizes } => resize(&cluster, &name, sizes, output).await?,
        Command::Resync { request: MemberRequest { name, member: Some(member), wait, .. }, direct: true } => {
            let told = direct::resync(&cluster, &scope, &name, &member, wait.timeout).await?;
            show(&cluster.get(&name).await?, &told, output)?
        }
        Command::Resync { request: args, .. } => {
            request(&cluster, &args, output, RESYNC, edits::resync).await?
        }
        Command::Replace(args) => request(&cluster, &args, output, REPLACE, edits::replace).await?,
        Command::Move(args) => request(&cluster, &args, output, MOVE, edits::relocate).await?,
        Command::Lead { request: args, confirm } => {
            recover::confirm_lead(&cluster, &scope, &args, confirm.as_deref()).await?;
            request(&cluster, &args, output, LEAD, edits::lead).await?
        }
        Command::Recover(args) if args.cancel => {
            ask(&cluster, &args.name, output, |zk| edits::cancel(zk, RECOVER)).await?
        }
        Command::Recover(args) => {
            let ensemble = cluster.get(&args.name).await?;
            recover::prepare(&cluster, &ensemble, &args).await?;
            ask(&cluster, &args.name, output, |zk| recover::edit(zk, &args, now)).await?
        }
        Command::Drain { name, member } => {
            let pod = edits::member(&cluster.get(&name).await?, &member)?.name.clone();
            cluster.evict(&pod).await?;
            println!("{} drains; it comes back by itself", Plain(&pod));
        }
        Command::Check { name, member } => return check::run(&cluster, &scope, &name, &member).await,
        Command::Aside { name } => return direct::list(&cluster, &scope, &name).await,
        Command::Discard { name, member, item } => {
            direct::discard(&cluster, &scope, &name, &member, &item).await?
        }
        Command::Incident(command) => return incident::run(&cluster, &scope, &command).await,
        Command::Cli { name, words } => return shell::run(&cluster, &scope, &name, &words).await,
        Command::Promote { name, cancel } => {
            ask(&cluster, &name, output, |zk| edits::promote(zk, cancel)).await?
        }
        Command::Backup { name, timeout } => {
            ask(&cluster, &name, output, |zk| backup::edit(zk, BACKUP, now)).await?;
            backup::take(&cluster, &name, timeout, output).await?
        }
        Command::Backups(args) => {
            let listings = backup::listings(&cluster, &scope, args.name.as_deref()).await?;
            destination::print(listings, output.is_some());
        }
        Command::Drill { args, timeout } => drill(&cluster, &scope, args.backups.name, timeout).await?,
        Command::Export { name, file } => transfer::export(&cluster, &scope, &name, &file).await?,
        Command::Restore(args) => restore::run(&cluster, &scope, &args).await?,
        Command::Report { name, file } => report::run(&cluster, &scope, &name, file, now).await?,
    }
    Ok(ExitCode::SUCCESS)
}

async fn resize(
    cluster: &Cluster,
    name: &str,
    sizes: cli::SizeArgs,
    output: Option<OutputFormat>,
) -> anyhow::Result<()> {
    let cli::SizeArgs { memory, storage, log_storage, replicas } = sizes;
    let old = cluster.get(name).await?;
    if log_storage.is_some() && old.spec.storage.log.is_none() {
        bail!("{name} has no volumes for its logs: use --storage");
    }
    let volumes = old.status.as_ref().and_then(|status| status.volumes.clone()).unwrap_or_default();
    for (wanted, largest) in [(&storage, volumes.data), (&log_storage, volumes.log)] {
        if let (Some(wanted), Some(largest)) = (wanted, largest)
            && zk_crd::thousandths(wanted) < zk_crd::thousandths(&largest)
        {
            eprintln!(
                "A volume has {} already, and cannot shrink: only new volumes get {wanted}",
                Plain(&largest)
            );
        }
    }

    let patch = zk_crd::Sizes { memory, storage, log_storage, replicas }.patch(&old.spec);
    let changed = cluster.patch(name, &patch).await.map_err(cluster::explained)?;
    if changed.metadata.generation == old.metadata.generation {
        return show(&changed, &format!("{name} has these sizes already"), output);
    }

    let status = edits::hint(&changed, "status");
    show(&changed, &format!("{name} now has {patch}. {status} shows the progress"), output)?;
    appliers::warn(&appliers::of_spec(&old, &patch)?);
    Ok(())
}

/// Has the agent replay each backup, and prints the results.
async fn drill(cluster: &Cluster, scope: &Scope, name: Option<String>, seconds: u32) -> anyhow::Result<()> {
    let name = name.context("name an ensemble, or add --from DESTINATION")?;
    let (_, edit) = cluster.change(&name, |ensemble| backup::edit(ensemble, DRILL, Timestamp::now())).await?;
    eprintln!("{}", edit.told);
    match backup::wait(cluster, &name, DRILL, seconds).await? {
        Some(_) => {
            destination::verdict(backup::listings(cluster, scope, Some(&name)).await?, scope.output.is_some())
        }
        None => Ok(()),
    }
}

/// Makes a request about a member, or withdraws the one in `annotation`.
async fn request(
    cluster: &Cluster,
    args: &MemberRequest,
    output: Option<OutputFormat>,
    annotation: &'static str,
    edit: fn(&ZkEnsemble, &str, Timestamp) -> anyhow::Result<AnnotationEdit>,
) -> anyhow::Result<()> {
    let edit = |ensemble: &ZkEnsemble| match args.member.as_deref() {
        Some(member) if !args.cancel => {
            Ok(edits::naming_replaced(ensemble, edit(ensemble, member, Timestamp::now())?))
        }
        member => edits::cancel_for(ensemble, annotation, member),
    };
    follow(cluster, &args.name, output, args.wait, edit).await
}

/// As [`ask`], and then waits for the result if the user wants that.
async fn follow(
    cluster: &Cluster,
    name: &str,
    output: Option<OutputFormat>,
    wait: WaitArgs,
    edit: impl Fn(&ZkEnsemble) -> anyhow::Result<AnnotationEdit>,
) -> anyhow::Result<()> {
    if !wait.wait {
        return ask(cluster, name, output, edit).await;
    }
    let (changed, edit) = cluster.change(name, edit).await?;
    eprintln!("{}", Plain(&edit.told));
    let ended = wait::until_ended(cluster, &changed, &edit, wait.timeout).await?;
    show(&ended, "done", output)
}

/// Makes the change that `edit` computes, and tells the user about its effect.
async fn ask(
    cluster: &Cluster,
    name: &str,
    output: Option<OutputFormat>,
    edit: impl Fn(&ZkEnsemble) -> anyhow::Result<AnnotationEdit>,
) -> anyhow::Result<()> {
    let (changed, edit) = cluster.change(name, edit).await?;
    show(&changed, &edit.told, output)
}

fn show(ensemble: &ZkEnsemble, told: &str, output: Option<OutputFormat>) -> anyhow::Result<()> {
    match output {
        Some(OutputFormat::Json) => println!("{}", serde_json::to_string_pretty(ensemble)?),
        None => println!("{}", Plain(told)),
    }
    Ok(())
}
