//! Connects the commands for incidents to an ensemble without Kubernetes.

mod admin_ports;

use std::io::{ErrorKind, Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail, ensure};
use bytes::Bytes;
use tokio::task::spawn_blocking;
use zk_core::config::HostPort;
use zk_incident::{Ensemble, Incident, Member};
use zk_insight::{Answer, Files, JobOutput, JobProgress, JobSlot};
use zk_jute::Zxid;
use zk_member_api::insight::{InsightJob, Question, Reply, SOCKET_WORD, Unanswered};
use zk_store::FileDisk;
use zk_text::Plain;

use self::admin_ports::AdminPorts;
use crate::admin_actions::socket::with_socket_path;
use crate::cli::{Exit, MembersArgs};
use crate::config::{self, Config, Sources};

const SOCKET_LIMIT: Duration = Duration::from_secs(60);

/// Runs the command, and prints its result or its error.
pub fn run(command: &Incident<MembersArgs>) -> Exit {
    let fail = |error: anyhow::Error, exit| {
        // If standard error is closed, there is no other place to report to.
        let _ = writeln!(std::io::stderr(), "error: {}", Plain(&format!("{error:#}")));
        exit
    };
    let ensemble = match ensemble(command) {
        Ok(ensemble) => ensemble,
        Err(error) => return fail(error, Exit::Usage),
    };
    let done =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(Into::into).and_then(
            |runtime| {
                let done = runtime.block_on(command.run(ensemble, command.target().output.is_json()));
                // A thread may still wait for a member that hangs.
                runtime.shutdown_background();
                done
            },
        );
    done.map_or_else(
        |error| fail(error, Exit::Other),
        |is_success| if is_success { Exit::Clean } else { Exit::Other },
    )
}

fn load(file: &Path) -> anyhow::Result<Config> {
    let loaded = config::load(&Sources::from_env(Some(file.to_owned()), Vec::new()));
    let told = |faults: Vec<config::Diagnostic>| {
        anyhow!(faults.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))
    };
    Ok(loaded.map_err(told)?.config)
}

fn ensemble(command: &Incident<MembersArgs>) -> anyhow::Result<Ensemble> {
    let args = command.target();
    let reads_files =
        !args.from.is_empty() && matches!(command, Incident::History { .. } | Incident::Get { .. });
    ensure!(
        reads_files || args.config.is_some() || !args.members.is_empty(),
        "this command needs running members: add --config or --members"
    );
    let config = args.config.as_deref().map(load).transpose()?;
    if config.as_ref().is_some_and(|config| config.peer.rules.old_ttls) {
        zk_core::tree::understand_old_ttls();
    }
    let token_file =
        args.token_file.as_ref().or(config.as_ref().and_then(|config| config.admin.acts_token_file.as_ref()));
    let token = token_file.map(|file| {
        zk_text::file::read_token(file)
            .with_context(|| format!("cannot read the token in {}", file.display()))
    });
    let token = token.transpose()?;
    ensure!(
        token.is_some() || args.members.is_empty() || reads_files || !command.needs_token(),
        "this command needs the token of admin.actsTokenFile: name that file with --token-file"
    );

    let ports = Rc::new(AdminPorts::new(args, config.as_ref(), token, command.needs_token())?);
    let remote = |name, id, address: HostPort| {
        let ports = ports.clone();
        Member::new(name, id, async move |question| ports.ask(&address, question).await)
    };
    let mut members: Vec<Member> =
        args.members.iter().map(|address| remote(address.to_string(), None, address.clone())).collect();
    if let Some(config) = config.as_ref().filter(|_| members.is_empty()) {
        let dir = config.storage.data_dir.clone();
        members.push(Member::new(
            format!("server.{}", config.my_id),
            Some(config.my_id.0),
            async move |question| {
                let dir = dir.clone();
                spawn_blocking(move || over_socket(&dir, &question, SOCKET_LIMIT)).await?
            },
        ));
        let others = config
            .ensemble
            .iter()
            .flat_map(|all| all.members.values())
            .filter(|other| other.id != config.my_id);
        members.extend(others.filter_map(|other| {
            let (name, id) = (format!("server.{}", other.id), Some(other.id.0));
            // Another program may have that port then, and must not get the token.
            if !config.admin.enabled {
                let closed =
                    "zoo.cfg turns the admin port off: set admin.enableServer=true, or use --members";
                return Some(Member::new(name, id, async move |_| bail!(closed)));
            }
            let host = other.line.quorum.first()?.host.clone();
            Some(remote(name, id, HostPort { host, port: config.admin.address.port }))
        }));
    }
    Ok(Ensemble { members, backups: folders(&args.from)?, ..Ensemble::new("zk-server", flags(args)) })
}

/// The flags that lead to the same ensemble.
fn flags(args: &MembersArgs) -> Vec<String> {
    let members: Vec<String> = args.members.iter().map(ToString::to_string).collect();
    let files =
        [("--config", &args.config), ("--token-file", &args.token_file), ("--ca-file", &args.ca_file)];
    let files = files
        .into_iter()
        .filter_map(|(flag, file)| Some((flag, file.as_ref()?)))
        .chain(args.from.iter().map(|dir| ("--from", dir)));
    let listed = (!members.is_empty()).then(|| ("--members", members.join(",")));
    let all = listed.into_iter().chain(files.map(|(flag, file)| (flag, file.display().to_string())));
    let switch = args.allow_plaintext_token.then(|| "--allow-plaintext-token".to_owned());
    all.flat_map(|(flag, value)| [flag.to_owned(), value]).chain(switch).collect()
}

pub(crate) fn over_socket(dir: &Path, question: &[u8], limit: Duration) -> anyhow::Result<Bytes> {
    let connected = with_socket_path(dir, |path| UnixStream::connect(path));
    let mut stream = connected.map_err(|error| match error.kind() {
        ErrorKind::NotFound | ErrorKind::ConnectionRefused => {
            anyhow!("it does not run, or has no control socket")
        }
        _ => anyhow!("cannot use the control socket in {}: {error}", dir.display()),
    })?;
    stream.set_read_timeout(Some(limit))?;
    stream.write_all(&[SOCKET_WORD.as_bytes(), question].concat())?;
    stream.shutdown(std::net::Shutdown::Write)?;
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer)?;
    Ok(answer.into())
}

/// The backup of `--from`. This process reads it.
fn folders(from: &[PathBuf]) -> anyhow::Result<Option<Member>> {
    let mut folders = Vec::new();
    for dir in from {
        if !dir.is_dir() {
            bail!("--from: {} is no directory", dir.display());
        }
        folders
            .push(Some(dir.join("version-2")).filter(|files| files.is_dir()).unwrap_or_else(|| dir.clone()));
    }
    let job_slot = Arc::<JobSlot>::default();
    Ok(from.first().map(|first| {
        Member::new(first.display().to_string(), None, async move |question: Bytes| {
            let folders = folders.clone();
            let reply = match serde_json::from_slice(&question)? {
                Question::Job { ticket, job } => job_slot
                    .ask(ticket, move |report| read(&folders, &job, &mut JobProgress::new(&mut &report))),
                Question::Page { ticket, after } => job_slot.page(ticket, after.as_deref()),
                _ => bail!("files cannot answer that"),
            };
            Ok(serde_json::to_vec(&reply)?.into())
        })
    }))
}

fn read(folders: &[PathBuf], job: &InsightJob, progress: &mut JobProgress<'_>) -> Reply<JobOutput> {
    zk_core::znode::path::validate_path(job.path())
        .map_err(|error| Unanswered::Refused(error.to_string()))?;
    let files = Files::list(&FileDisk, folders, Zxid(i64::MAX), false)?;
    match job {
        InsightJob::Changes(asked) => Ok(JobOutput::Answer(Answer::of(&files.changes(asked, progress)?))),
        InsightJob::Past(asked) => Ok(JobOutput::of(files.recall(asked, usize::MAX, progress)?, asked)),
        InsightJob::Sizes(_)
        | InsightJob::Locks { .. }
        | InsightJob::Scan(_)
        | InsightJob::Restore { .. } => Err(Unanswered::NotHere("files cannot answer that".to_owned())),
    }
}
