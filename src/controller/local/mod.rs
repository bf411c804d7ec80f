//! Local mode: runs an ensemble as child processes on this machine, with the same planner.
//!
//! There is one loop and no further task. It checks the file and the child processes, asks the members for their status,
//! plans, carries out steps and reports. A step that takes time, such as a drain, is a state of the child process,
//! which the next reconcile observes. As on a cluster, requests to members go to their admin port, with a token.
//!
//! Only `cli` imports this folder. The tests of the CRD use its [`validate()`].

mod banner;
mod binary;
mod directory;
mod machine;
mod own_ca;
mod printer;
mod source;
mod steps;
mod supervisor;
#[cfg(test)]
mod tests;
mod validate;

use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context as _, bail};
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::MissedTickBehavior;
use zk_crd::ZkEnsemble;
use zk_plan::{Layout, Membership};

use self::binary::Binary;
use self::directory::Root;
use self::machine::{LAST_TIMEOUT, Machine, RECONCILE_INTERVAL};
use self::source::ManifestFile;
pub use self::validate::validate;
use crate::admin::{self, AdminPortData};
use crate::args::LocalArgs;

/// Distance between the base port and the port of the status page, which is the last one in the block of client ports.
const PAGE_OFFSET: u16 = 99;

/// Runs the ensemble that `args.file` describes, until a signal stops it.
///
/// # Errors
/// The file does not describe a valid ensemble, a directory or port is in use, or there is no server program. When
/// members run, errors are printed and the operator tries again. They do not end local mode.
pub async fn run(args: LocalArgs) -> anyhow::Result<()> {
    let source = ManifestFile::open(&args.file)?;
    let root = Root::open(args.data_dir.as_deref())?;
    let beside = file_directory(&args.file)?;
    let layout = Layout::Machine {
        base_port: args.base_port,
        root: root.path().display().to_string(),
        secrets: beside.display().to_string(),
    };
    let binary = Binary { default: args.server_binary.clone(), beside };
    binary.of(source.ensemble())?;
    if args.base_port == 0 || args.base_port > zk_plan::MAX_BASE_PORT {
        bail!("--base-port must be from 1 to {}, is {}", zk_plan::MAX_BASE_PORT, args.base_port);
    }
    wait_for_ports(source.ensemble(), &root, &layout).await?;

    let mut stop = Stop::new()?;
    let report = serve_page(args.base_port + PAGE_OFFSET).await;
    let mut machine = Machine::new(source, root, layout, binary, report.metrics)?;
    let mut reconciles = tokio::time::interval(RECONCILE_INTERVAL);
    reconciles.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            biased;
            // A signal also interrupts a reconcile, because a member may take long to answer.
            () = stop.asked() => break,
            () = async {
                reconciles.tick().await;
                machine.reconcile().await;
            } => {}
        }
    }
    machine.drain();
    loop {
        tokio::select! {
            biased;
            // After a second signal, the members are killed.
            () = stop.asked() => machine.kill(),
            _ = reconciles.tick() => if machine.stopped() { return Ok(()) },
        }
    }
}

/// Serves the status page and `/metrics`, if the port is free. The members run without them, too.
async fn serve_page(port: u16) -> AdminPortData {
    let report = AdminPortData::default();
    report.metrics.watches.reached();
    match TcpListener::bind(("127.0.0.1", port)).await {
        Ok(listener) => {
            printer::print(&format!("status page: http://127.0.0.1:{port}/\n"));
            tokio::spawn(admin::serve(listener, report.clone()));
        }
        Err(error) => printer::print(&format!("no status page, for port {port} cannot be used: {error}\n")),
    }
    report
}

/// The signals that end local mode.
struct Stop {
    interrupt: tokio::signal::unix::Signal,
    terminate: tokio::signal::unix::Signal,
    hangup: tokio::signal::unix::Signal,
}

impl Stop {
    fn new() -> anyhow::Result<Self> {
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hangup: signal(SignalKind::hangup())?,
        })
    }

    async fn asked(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
            _ = self.hangup.recv() => {}
        }
    }
}

/// The absolute path of the directory that contains `file`. With a relative path, a bare program name would be looked
/// up in `$PATH`.
fn file_directory(file: &Path) -> anyhow::Result<PathBuf> {
    let file = std::path::absolute(file).with_context(|| format!("cannot find {}", file.display()))?;
    Ok(file.parent().map_or_else(PathBuf::new, Path::to_path_buf))
}

/// Checks the ports before any member starts. Otherwise a port in use would show only as a member that keeps failing.
///
/// Members of an operator that was killed drain by themselves, and may still use the ports. This function waits for
/// them as long as an operator that ends would.
async fn wait_for_ports(ensemble: &ZkEnsemble, root: &Root, layout: &Layout) -> anyhow::Result<()> {
    let recorded = root.membership(ensemble.name())?;
    let ran_before = recorded.is_some();
    let membership = recorded.unwrap_or_else(|| Membership::wanted(&ensemble.spec));
    let start = Instant::now();
    let mut told = false;
    loop {
        let error = match check_ports(ensemble, &membership, layout) {
            Ok(()) => return Ok(()),
            Err(error) => error,
        };
        if !ran_before || start.elapsed() >= LAST_TIMEOUT + RECONCILE_INTERVAL {
            return Err(error.context("a port cannot be used; choose others with --base-port"));
        }
        if !std::mem::replace(&mut told, true) {
            printer::print(&format!(
                "{error:#}: members that an operator left behind may still drain; waiting up to {} s\n",
                LAST_TIMEOUT.as_secs()
            ));
        }
        tokio::time::sleep(RECONCILE_INTERVAL).await;
    }
}

fn check_ports(ensemble: &ZkEnsemble, membership: &Membership, layout: &Layout) -> anyhow::Result<()> {
    for id in membership.ids() {
        let at = layout.address(ensemble.name(), id);
        let mut ports = vec![
            (at.client_port, "client"),
            (at.admin_port, "admin"),
            (at.quorum_port, "quorum"),
            (at.election_port, "election"),
        ];
        if ensemble.spec.tls.as_ref().is_some_and(|tls| tls.client.is_some()) {
            ports.push((at.secure_port, "secure client"));
        }
        for (port, what) in ports {
            std::net::TcpListener::bind((at.host.as_str(), port))
                .with_context(|| format!("port {port}, the {what} port of member {id}, cannot be used"))?;
        }
    }
    Ok(())
}
