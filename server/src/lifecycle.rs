//! The end of the process: tells tasks that the peer has halted, and waits for those that must finish before the
//! exit.

use std::fs::{read_dir, read_link};
use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use tokio::sync::watch;
use zk_core::effect::HaltReason;

/// Announces the halt and delays the exit. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Lifecycle {
    halt: watch::Receiver<Option<HaltReason>>,
    busy: Arc<watch::Sender<usize>>,
    restart: Arc<AtomicBool>,
}

/// Delays the exit of the process after the halt, until it is dropped.
#[derive(Debug)]
pub struct ExitGuard(Arc<watch::Sender<usize>>);

impl Drop for ExitGuard {
    fn drop(&mut self) {
        self.0.send_modify(|count| *count -= 1);
    }
}

impl Lifecycle {
    /// A lifecycle, and the sender that announces the halt.
    pub fn new() -> (Self, watch::Sender<Option<HaltReason>>) {
        let (sender, halt) = watch::channel(None);
        (Self { halt, busy: Arc::new(watch::Sender::new(0)), restart: Arc::default() }, sender)
    }

    /// Waits until the peer has halted. `None`: its thread ended without a reason, which is a bug.
    pub async fn halted(&self) -> Option<HaltReason> {
        let mut halt = self.halt.clone();
        halt.wait_for(Option::is_some).await.ok()?.clone()
    }

    /// Makes the program start again in this process after a clean halt.
    pub fn request_restart(&self) {
        self.restart.store(true, Ordering::Relaxed);
    }

    /// Whether [`Self::request_restart`] was called.
    pub fn restarts(&self) -> bool {
        self.restart.load(Ordering::Relaxed)
    }

    /// Delays the exit of the process until the guard is dropped.
    pub fn delay_exit(&self) -> ExitGuard {
        self.busy.send_modify(|count| *count += 1);
        ExitGuard(self.busy.clone())
    }

    /// Waits until all guards of [`Self::delay_exit`] are dropped.
    pub async fn idle(&self) {
        // The sender is held by `self`, so the wait cannot fail.
        drop(self.busy.subscribe().wait_for(|count| *count == 0).await);
    }
}

/// Starts this program again in this process, which is much faster than a new container. It adds `variables` to
/// the environment. Returns only if that fails.
pub fn restart(variables: &[(&str, &str)]) -> io::Error {
    match std::env::current_exe() {
        Ok(own) => Command::new(own).args(std::env::args_os().skip(1)).envs(variables.iter().copied()).exec(),
        Err(error) => error,
    }
}

/// How long `drain` may keep a container after its server.
pub const LINGER_MAX: Duration = Duration::from_secs(10);
/// How long the server of a container waits for other `zk-server` processes there, which the exit of the first
/// process kills.
const DRAIN_COMMANDS_LIMIT: Duration = LINGER_MAX.saturating_add(Duration::from_secs(2));

/// True if a server is the first process of the container of this process. When such a server ends, the container
/// runtime kills this process too, so this process cannot wait for that.
#[must_use]
pub fn ends_with_server() -> bool {
    std::process::id() != 1 && program("1").is_some_and(|first| Some(first) == program("self"))
}

/// Waits until `zk-server drain` has ended in the same container. Without this, the end of the server would kill that
/// command if the server is the first process of the container, and the command would seem to have failed. Returns at
/// once if this process is not the first one, and does not wait for other programs.
pub fn wait_for_drain_commands() {
    let began = Instant::now();
    while std::process::id() == 1 && other_instance_runs() && began.elapsed() < DRAIN_COMMANDS_LIMIT {
        sleep(Duration::from_millis(5));
    }
}

/// True if another process runs the program of this process.
fn other_instance_runs() -> bool {
    let own = program("self");
    let entries = read_dir("/proc").into_iter().flatten().flatten();
    let mut processes = entries.filter_map(|entry| entry.file_name().to_string_lossy().parse::<u32>().ok());
    own.is_some() && processes.any(|id| id != 1 && program(&id.to_string()) == own)
}

/// The program file of a process, or `None` if it cannot be read.
fn program(process: &str) -> Option<PathBuf> {
    read_link(format!("/proc/{process}/exe")).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: a core thread that ended without a reason was reported as corrupt data, for which operators wipe a
    /// member.
    #[tokio::test]
    async fn a_peer_that_ends_without_a_reason_has_none() {
        let (lifecycle, announce) = Lifecycle::new();
        drop(announce);
        assert_eq!(lifecycle.halted().await, None);
        let (lifecycle, announce) = Lifecycle::new();
        announce.send_replace(Some(HaltReason::DiskFull("why".to_owned())));
        assert_eq!(lifecycle.halted().await, Some(HaltReason::DiskFull("why".to_owned())));
    }
}
