//! Server processes with directories and ports of their own.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::cgroup::Cgroup;
use super::client::{Client, admin};
pub use super::ports::free_port;

/// How long a process may take to start or to stop.
pub const LIMIT: Duration = Duration::from_secs(30);
/// For tests that count snapshots. Without it, a member removes old files if this machine's disk is nearly full.
pub const IGNORE_SPACE: &str = "disk.lowBytes=0\ndisk.criticalBytes=0";

/// One member: a directory, its ports, and at most one process.
pub struct Member {
    pub dir: PathBuf,
    pub config: PathBuf,
    pub client_port: u16,
    pub admin_port: u16,
    /// Processes start in it.
    pub cgroup: Option<Cgroup>,
    /// Processes obey the modes of files, even if they run as root.
    pub obeys_modes: bool,
    child: Option<Child>,
    log: Arc<Mutex<String>>,
    /// Reads the log of the process, and ends with it.
    reader: Option<JoinHandle<()>>,
}

impl Member {
    /// A member whose files are below `dir`; `extra` is added to its configuration.
    pub fn new(dir: &Path, extra: &str) -> Self {
        Self::with_client_port(dir, free_port(), extra)
    }

    /// As [`Self::new`], with a client port that other members know already.
    pub fn with_client_port(dir: &Path, client_port: u16, extra: &str) -> Self {
        let admin_port = free_port();
        fs::create_dir_all(dir.join("data")).expect("data directory");
        let config = dir.join("zoo.cfg");
        let text = format!(
            "tickTime=500\ndataDir={}\nclientPort={client_port}\nclientPortAddress=127.0.0.1\n\
             admin.serverPort={admin_port}\nadmin.serverAddress=127.0.0.1\n4lw.commands.whitelist=*\npreAllocSize=64\n{extra}\n",
            dir.join("data").display()
        );
        fs::write(&config, text).expect("configuration");
        Self {
            dir: dir.to_owned(),
            config,
            client_port,
            admin_port,
            cgroup: None,
            obeys_modes: false,
            child: None,
            log: Arc::default(),
            reader: None,
        }
    }

    pub fn data(&self) -> PathBuf {
        self.dir.join("data")
    }

    /// Starts a member without data that need not wait for absent voters.
    pub fn spawn_initialized(&mut self) {
        fs::write(self.data().join("initialize"), "").expect("marker");
        self.spawn(&[]);
    }

    /// Runs `zk-server trust`, and returns its answer.
    pub fn trust(&self) -> String {
        let trusted = server(&["trust", "--config"]).arg(&self.config).output().expect("trust");
        assert!(trusted.status.success(), "{trusted:?}");
        String::from_utf8_lossy(&trusted.stdout).into_owned()
    }

    /// Starts the process without waiting for it to serve.
    pub fn spawn(&mut self, arguments: &[&str]) {
        assert!(self.child.is_none(), "one process at a time");
        let mut command = server(&["start", "--config", self.config.to_str().expect("path")]);
        if self.obeys_modes {
            let mut limited = Command::new("setpriv");
            limited
                .args(["--bounding-set=-dac_override,-fowner", "--inh-caps=-all"])
                .arg(command.get_program());
            limited.args(command.get_args()).env_remove("RUST_LOG").env_remove("JVMFLAGS");
            command = limited;
        }
        if let Some(cgroup) = &self.cgroup {
            let mut shell = Command::new("sh");
            shell.args(["-c", r#"echo $$ > "$0" && exec "$@""#]).arg(cgroup.entrance());
            shell
                .arg(command.get_program())
                .args(command.get_args())
                .env_remove("RUST_LOG")
                .env_remove("JVMFLAGS");
            command = shell;
        }
        let mut child = command
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .expect("zk-server");
        let (stderr, log) = (child.stderr.take().expect("stderr"), self.log.clone());
        self.reader = Some(std::thread::spawn(move || {
            for line in BufReader::new(stderr).lines().map_while(Result::ok) {
                let mut log = log.lock().expect("log");
                log.push_str(&line);
                log.push('\n');
            }
        }));
        self.child = Some(child);
    }

    /// Starts the process and waits until it serves.
    pub fn start(&mut self) -> Client {
        self.spawn(&[]);
        self.client()
    }

    /// Opens a session when the member serves.
    pub fn client(&self) -> Client {
        Client::connect_within(self.client_port, LIMIT)
    }

    pub fn log(&self) -> String {
        self.log.lock().expect("log").clone()
    }

    pub fn forget_hard_state(&self) {
        forget_hard_state(&self.data());
    }

    /// Clears the log of earlier processes.
    pub fn forget_log(&self) {
        self.log.lock().expect("log").clear();
    }

    /// The quorum port and the election port.
    pub fn own_ports(&self) -> [u16; 2] {
        let id = fs::read_to_string(self.data().join("myid")).expect("myid");
        let config = fs::read_to_string(&self.config).expect("configuration");
        let line = config
            .lines()
            .find(|line| line.starts_with(&format!("server.{}=", id.trim())))
            .expect("its line");
        [1, 0].map(|back| line.rsplit(':').nth(back).and_then(|port| port.parse().ok()).expect("its port"))
    }

    pub fn pid(&self) -> i32 {
        i32::try_from(self.child.as_ref().expect("running").id()).expect("pid")
    }

    /// The most resident memory that the process has had.
    pub fn peak_bytes(&self) -> usize {
        let status = fs::read_to_string(format!("/proc/{}/status", self.pid())).expect("status");
        let kib = status
            .lines()
            .find_map(|line| line.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB")?.parse().ok());
        kib.map(|kib: usize| kib << 10).expect("VmHWM")
    }

    pub fn signal(&self, signal: rustix::process::Signal) {
        let pid = rustix::process::Pid::from_raw(self.pid()).expect("pid");
        rustix::process::kill_process(pid, signal).expect("signal");
    }

    /// Sends SIGTERM. Returns the exit code.
    pub fn terminate(&mut self) -> Option<i32> {
        self.signal(rustix::process::Signal::TERM);
        self.wait().code()
    }

    /// Sends SIGKILL.
    pub fn kill(&mut self) {
        self.signal(rustix::process::Signal::KILL);
        self.wait();
    }

    /// Waits for the process to end by itself.
    pub fn wait(&mut self) -> ExitStatus {
        let mut child = self.child.take().expect("running");
        let began = Instant::now();
        loop {
            if let Some(status) = child.try_wait().expect("wait") {
                // The last log lines may arrive after the end of the process.
                if let Some(reader) = self.reader.take() {
                    reader.join().expect("the log's reader");
                }
                return status;
            }
            if began.elapsed() > LIMIT {
                child.kill().expect("kill");
                panic!("the process did not end in {LIMIT:?}:\n{}", self.log());
            }
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    pub fn is_running(&mut self) -> bool {
        self.child.as_mut().is_some_and(|child| child.try_wait().expect("wait").is_none())
    }

    /// The answer to `/commands/member`, or `None` if there is none.
    pub fn server_status(&self) -> Option<serde_json::Value> {
        admin(self.admin_port, "/commands/member").ok()
    }

    /// The role, as the member reports it.
    pub fn role(&self) -> String {
        self.server_status()
            .and_then(|server_status| server_status["role"].as_str().map(str::to_owned))
            .unwrap_or_default()
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            // Both fail only if the process has ended already.
            let _ = child.kill();
            let _ = child.wait();
        }
        if std::thread::panicking() {
            eprintln!("--- log of {} ---\n{}", self.dir.display(), self.log());
        }
    }
}

/// The server's command line.
pub fn server(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_zk-server"));
    command.args(arguments).env_remove("RUST_LOG").env_remove("JVMFLAGS");
    command
}

/// Waits until `check` returns true.
pub fn eventually(what: &str, mut check: impl FnMut() -> bool) {
    let began = Instant::now();
    while !check() {
        assert!(began.elapsed() < LIMIT, "not within {LIMIT:?}: {what}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Makes a data directory that of a Java server.
pub fn forget_hard_state(data: &Path) {
    for record in ["promises", "promises-copy"] {
        fs::remove_file(data.join("version-2").join(record)).expect("the hard state");
    }
}
