//! Builds a server from its parts, runs it, and stops it in order. Imports every other folder except `offline`; only
//! `main` imports this one.

mod adoption;
mod counters;
mod descriptors;
mod directories;
mod identity;
mod listeners;
pub mod memory;
mod memory_scrub;
mod observer_master;
mod pauses;
mod port_kind;
mod port_security;
mod ports;
mod reload;
mod stop;
pub mod stopped;
mod super_password;
mod termination_message;
#[cfg(test)]
mod tests;
mod threads;
mod users;

use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use anyhow::Context;
use parking_lot::Mutex;
use tokio::runtime;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::{error, info, warn};
use zk_core::client::{
    Applications, ClientConfig, ClientLimits, LargeRequests, OUTSTANDING_BYTES_MAX, RequestThrottle,
};
use zk_core::effect::HaltReason;
use zk_core::session::secret::GeneratedSecret;
use zk_core::time::Instant;
use zk_core::tree::understand_old_ttls;
use zk_core::{Input, Shared};
use zk_jute::SessionId;

pub use self::identity::id_from_hostname;
use self::listeners::Servers;
use self::port_security::PortSecurity;
use self::ports::Ports;
use self::stop::{Parent, Stop, StopCause};
use self::threads::ClientThreads;
use crate::admin::context::{Admin, Transfers};
use crate::admin::disk_view::DiskView;
use crate::admin::http as admin_http;
use crate::admin::report_memory::ReportMemory;
use crate::admin::thread::AdminThread;
use crate::admin::{applications, insight, latency};
use crate::admin_actions::{ActionHandler, ElectionDialer, socket};
use crate::audit::{self, AuditOutcome};
use crate::cli::Exit;
use crate::clock::Clock;
use crate::config::{self, Config, Sources};
use crate::disk::Storage;
use crate::disk::status::StorageStatus;
use crate::driver::Driver;
use crate::driver::audit_queue::AuditQueue;
use crate::driver::sink::DriverSink;
use crate::driver::worker::Worker;
use crate::faults::record_memory_damage;
use crate::handle::Handle;
use crate::lifecycle::{self, Lifecycle};
use crate::load::Viewers;
use crate::log;
use crate::members::Members;
use crate::metrics::Metrics;
use crate::net::connections::{ConnView, Connections};
use crate::net::own_thread;
use crate::net::read_ahead::ReadAheadPool;
use crate::ports::client_port::ClientPort;
use crate::ports::election_port::ElectionPort;
use crate::ports::loop_permits::LoopPermits;
use crate::ports::quorum_port::QuorumPort;
use crate::record::Record;
use crate::session_secret;

/// How long the last answers to clients and to the control socket may take after the halt.
const LAST_ANSWERS_LIMIT: Duration = Duration::from_secs(2);
/// Bytes of answers that may wait for one client's socket.
const CLIENT_OUTPUT_MAX: usize = 256 << 10;
/// Bytes of requests that a connection may have without asking.
const REQUEST_ALLOWANCE: usize = 16 << 10;

/// Why a server could not start, with the exit code.
#[derive(Debug)]
pub struct StartError {
    pub exit: Exit,
    pub error: anyhow::Error,
}

impl From<anyhow::Error> for StartError {
    fn from(error: anyhow::Error) -> Self {
        let in_use = error.chain().filter_map(|cause| cause.downcast_ref::<io::Error>());
        let port = in_use.into_iter().any(|cause| cause.kind() == io::ErrorKind::AddrInUse);
        Self { exit: if port { Exit::PortInUse } else { Exit::Other }, error }
    }
}

/// Reads the configuration, and logs its warnings and errors.
pub fn load_config(sources: &Sources) -> Result<Config, Exit> {
    match config::load(sources) {
        Ok(loaded) => {
            for warning in &loaded.warnings {
                warn!("configuration: {warning}");
            }
            Ok(loaded.config)
        }
        Err(faults) => {
            for fault in &faults {
                error!("configuration: {fault}");
            }
            Err(Exit::Usage)
        }
    }
}

/// Runs the server until it halts.
pub fn start(sources: Sources, exit_with_parent: Option<Option<i32>>) -> Exit {
    let parent = exit_with_parent.map(Parent::of);
    let runtime = match runtime::Builder::new_current_thread().enable_all().thread_name("start").build() {
        Ok(runtime) => runtime,
        Err(failure) => {
            error!(error = %failure, "no runtime");
            return Exit::Other;
        }
    };
    let exit = runtime.block_on(async {
        match run(sources, parent).await {
            Ok(exit) => exit,
            Err(StartError { exit, error }) => {
                log::silence_other_threads();
                error!(error = format!("{error:#}"), "cannot start");
                exit
            }
        }
    });
    runtime.shutdown_background();
    exit
}

async fn run(sources: Sources, parent: Option<Parent>) -> Result<Exit, StartError> {
    // Before anything that can take long: a server that is still starting must stop at once when it is asked to.
    let mut stop = Stop::install(parent)?;
    let Running { driver, lifecycle, connections, audited, socket_file: _socket_file, threads: _threads } = tokio::select! {
        running = launch(sources) => running?,
        cause = stop.asked() => {
            info!(%cause, "startup cancelled");
            return Ok(Exit::Clean);
        }
    };
    if audited {
        audit::server("serverStart", AuditOutcome::Success);
    }
    let end = halted(&mut stop, &driver, &lifecycle).await;
    if audited {
        audit::server("serverStop", AuditOutcome::Invoked);
    }
    match end {
        ServingEnd::Halted(reason) => {
            if let HaltReason::Drained { last_acked, .. } = reason {
                termination_message::write(last_acked);
            }
            wait_for_last_answers(&lifecycle, &connections).await;
            log::silence_other_threads();
            Ok(exit_of(&reason))
        }
        ServingEnd::Restart => {
            wait_for_last_answers(&lifecycle, &connections).await;
            info!("starting again");
            Err(anyhow::Error::new(lifecycle::restart(&[])).into())
        }
        ServingEnd::SecondSignal => {
            log::silence_other_threads();
            warn!("second signal: stopping at once");
            Ok(Exit::Other)
        }
        ServingEnd::CoreGone => {
            log::silence_other_threads();
            error!("a bug: the thread of the core ended without a reason");
            Ok(Exit::Panic)
        }
    }
}

/// A server that serves its ports.
pub struct Running {
    pub driver: Handle,
    pub lifecycle: Lifecycle,
    connections: Arc<Connections>,
    audited: bool,
    socket_file: Option<socket::SocketFile>,
    threads: ClientThreads,
}

/// Starts a server in this process. The caller may drop the future: it waits only before it changes data.
pub async fn launch(sources: Sources) -> Result<Running, StartError> {
    let (config, security) = prepare(sources.clone()).await?;
    let secret = load_session_secret(config.clone()).await.context("the secret for session passwords")?;
    let threads = ClientThreads::start(config.peer.memory.limit).context("threads for clients")?;
    let (sockets, long_work) = (threads.sockets.clone(), threads.long_work.clone());
    // A socket or a task belongs to the runtime that is entered at its creation.
    let mut open = Box::pin(Ports::open(&config));
    let ports = std::future::poll_fn(|context| {
        let _entered = sockets.enter();
        open.as_mut().poll(context)
    })
    .await?;
    drop(open);
    let _entered = sockets.enter();
    record_memory_damage(config.storage.data_dir.clone());
    let (lifecycle, announce) = Lifecycle::new();
    let audited = config.peer.rules.audit;
    let server = Server::build(config, security, secret, &lifecycle, announce, long_work)?;
    let (driver, connections) = (server.admin.driver.clone(), server.admin.connections.clone());
    let questions = insight::on_socket(server.admin.clone(), server.admin_thread.clone());
    let socket_file =
        socket::start(&server.admin.config.storage.data_dir, server.admin.admin_actions.clone(), questions);
    super_password::start(&server.admin.config).context("reading the administrator's password")?;
    users::start(sources.clone(), &server.servers.client).context("reloading the users")?;
    reload::start(sources, server.servers.client.clone()).context("reloading the configuration")?;
    server.serve(ports).context("admin and metrics ports")?;
    Ok(Running { driver, lifecycle, connections, audited, socket_file, threads })
}

/// Reads the configuration and the keys. It changes no data on disk, except that it creates directories and `myid`, records
/// a written list of members, and makes room for a restore.
async fn prepare(sources: Sources) -> Result<(Arc<Config>, PortSecurity), StartError> {
    // On a thread of its own: a file system that hangs must not delay signals.
    let read = tokio::task::spawn_blocking(move || -> Result<(Config, PortSecurity), StartError> {
        let load = || {
            load_config(&sources)
                .map_err(|exit| StartError { exit, error: anyhow::anyhow!("the configuration is refused") })
        };
        let mut config = load()?;
        if config.peer.rules.old_ttls {
            understand_old_ttls();
        }
        crate::huge_pages::report_limit(config.peer.memory.limit);
        let security =
            PortSecurity::load(&config).map_err(|error| StartError { exit: Exit::Usage, error })?;
        directories::prepare(&mut config.storage)?;
        directories::check_writable(&config)
            .map_err(|error| StartError { exit: Exit::CorruptData, error })?;
        if directories::make_room_for_restore(&config.storage, sources.my_id.is_none())? {
            // The first reading may have taken its members from the old data.
            let data_log_dir = config.storage.data_log_dir;
            config = load()?;
            config.storage.data_log_dir = data_log_dir;
        }
        directories::close_to_others(&config.storage);
        if sources.my_id.is_some() {
            identity::write(&config.storage.data_dir, config.my_id)?;
        }
        if let Some(written) = &config.storage.written_list {
            written.take_effect().context("cannot record the members of the configuration file")?;
        }
        Ok((config, security))
    });
    let (config, security) = read.await.context("reading the configuration")??;
    Ok((Arc::new(config), security))
}

/// On a thread of its own, as [`prepare`]. A standalone server may create the file.
async fn load_session_secret(config: Arc<Config>) -> io::Result<GeneratedSecret> {
    tokio::task::spawn_blocking(move || session_secret::load(&config)).await?
}

/// How serving ended.
#[derive(Debug)]
enum ServingEnd {
    Halted(HaltReason),
    /// The member has drained in order to read its configuration again.
    Restart,
    /// The second request to stop ends the process at once.
    SecondSignal,
    CoreGone,
}

/// Waits for the halt. Passes requests to stop to the driver.
async fn halted(stop: &mut Stop, driver: &Handle, lifecycle: &Lifecycle) -> ServingEnd {
    let mut signalled = false;
    loop {
        let cause = tokio::select! {
            biased;
            reason = lifecycle.halted() => return match reason {
                Some(HaltReason::Drained { .. }) if lifecycle.restarts() && !signalled => ServingEnd::Restart,
                reason => reason.map_or(ServingEnd::CoreGone, ServingEnd::Halted),
            },
            cause = stop.asked() => cause,
        };
        if cause != StopCause::ParentGone && std::mem::replace(&mut signalled, true) {
            return ServingEnd::SecondSignal;
        }
        info!(%cause, "draining");
        driver.input(Input::Drain);
    }
}

/// Waits until the last answers are sent and the connections with a session are closed. Connections without a session
/// need no answer, and close with the process.
async fn wait_for_last_answers(lifecycle: &Lifecycle, connections: &Connections) {
    let has_session =
        |view: &Arc<ConnView>| view.info().is_some_and(|info| info.session != SessionId::default());
    let last_answers = async {
        lifecycle.idle().await;
        while connections.all().iter().any(has_session) {
            sleep(Duration::from_millis(5)).await;
        }
    };
    if timeout(LAST_ANSWERS_LIMIT, last_answers).await.is_err() {
        info!("some connections did not close in time");
    }
}

/// The exit code for a halt. Logs the reason.
fn exit_of(reason: &HaltReason) -> Exit {
    match reason {
        HaltReason::Drained { zxid, resigned, .. } => {
            info!(%zxid, resigned, "stopped cleanly");
            Exit::Clean
        }
        HaltReason::DiskFailed(why) => {
            error!(error = %why, "the disk failed");
            Exit::DiskFailed
        }
        HaltReason::DiskFull(why) => {
            error!(error = %why, "the disk is full");
            Exit::DiskFull
        }
        HaltReason::CorruptData(why) => {
            error!(error = %why, "the data cannot be used");
            Exit::CorruptData
        }
        HaltReason::Misconfigured(why) => {
            error!(error = %why, "the settings do not fit the data");
            Exit::Usage
        }
    }
}

/// The parts that serve the ports.
struct Server {
    admin: Arc<Admin>,
    admin_thread: AdminThread,
    servers: Servers,
}

impl Server {
    /// Builds everything and starts the storage and core threads.
    fn build(
        config: Arc<Config>,
        security: PortSecurity,
        secret: GeneratedSecret,
        lifecycle: &Lifecycle,
        announce: watch::Sender<Option<HaltReason>>,
        long_work: runtime::Handle,
    ) -> anyhow::Result<Self> {
        let (clock, metrics, shared) = (Clock::start(), Arc::new(Metrics::default()), Shared::new());
        let (published, record) = (Arc::new(Mutex::default()), Arc::new(Record::new(clock)));
        let storage_status = Arc::new(StorageStatus::default());
        let connections = connections(&config);
        let (distributed, runtime) = (config.ensemble.is_some(), member_thread(&config)?);
        let ((driver, receiver), the_loop) = (Handle::new(), own_thread::start("core", "links")?);
        let (disk, status) = (config.storage.clone(), storage_status.clone());
        let (storage, storage_handle) = Storage::new(
            disk,
            config.live.clone(),
            shared.clone(),
            driver.clone(),
            metrics.clone(),
            record.clone(),
            status,
        );
        let members = Members::new(&config);
        let transport = || security.members.clone();
        let quorum = distributed.then(|| {
            let runtimes = (runtime.clone(), the_loop.clone());
            QuorumPort::new(config.clone(), transport(), members.clone(), driver.clone(), runtimes)
        });
        let election = distributed.then(|| {
            let (driver, record) = (driver.clone(), record.clone());
            ElectionPort::new(members.clone(), &config.net, transport(), driver, record, runtime.clone())
        });
        let disk = (storage_handle.clone(), storage_status.clone());
        let dialer = election.clone().map(|port| port as Arc<dyn ElectionDialer>);
        let admin_actions =
            ActionHandler::new((driver.clone(), dialer), disk, shared.clone(), &config, lifecycle.clone());
        let (ports, reports) = ((election.clone(), quorum.clone()), (metrics.clone(), record.clone()));
        *shared.session_secret.write() = secret;
        let keyrings = session_secret::KeyringWriter::start(&config.storage.data_dir, shared.clone())?;
        let threads = (storage_handle, Worker::start(driver.clone())?, AuditQueue::start()?, keyrings);
        let sink = DriverSink::new(threads, ports, members.clone(), reports, config.peer.timing.heartbeat_ms);
        thread::Builder::new().name("storage".to_owned()).spawn(move || storage.run())?;
        let core = Driver::new(config.peer.clone(), shared.clone(), sink, receiver, clock, published.clone());
        the_loop.spawn(async move { drop(announce.send_replace(Some(core.run().await))) });
        let limits = Arc::new(client_limits(&config, clock.now().mono));
        let admin = Arc::new(Admin {
            config: config.clone(),
            driver,
            published,
            shared,
            metrics,
            connections,
            limits,
            storage: storage_status,
            disk: Arc::new(DiskView::default()),
            members,
            admin_actions: Arc::new(admin_actions),
            clock,
            boot_id: boot_id(),
            names_secret: std::hash::RandomState::new(),
            transfers: Transfers::default(),
            last_ready: Mutex::default(),
            record,
            viewers: Viewers::default(),
            report_memory: ReportMemory::default(),
            recent_latency: Mutex::default(),
            shares_turn: tokio::sync::Mutex::default(),
            job_slot: Arc::default(),
            tls: security.tls.clone(),
        });
        let admin_thread = AdminThread::start().context("admin thread")?;
        let client = Arc::new(client_port(&admin, &security, &admin_thread, the_loop, long_work));
        let servers = Servers { security, client, election, quorum, member_thread: runtime };
        Ok(Self { admin, admin_thread, servers })
    }

    /// # Errors
    /// The admin thread cannot take over a listener.
    fn serve(self, ports: Ports) -> io::Result<()> {
        let (config, members) = (self.admin.config.clone(), self.admin.members.clone());
        let security = self.servers.security.clone();
        security.follow_files();
        if let Some(pauses) = config.pauses {
            let metrics = self.admin.metrics.clone();
            thread::Builder::new()
                .name("pauses".to_owned())
                .spawn(move || pauses::monitor(pauses, &metrics))?;
        }
        if let Some(quorum) = &self.servers.quorum {
            self.servers.member_thread.spawn(observer_master::serve(
                config.clone(),
                members.clone(),
                quorum.clone(),
            ));
        }
        memory::follow(config.memory, config.peer.memory.limit, self.admin.driver.clone())?;
        if let Some(interval) = config.storage.self_check_interval {
            memory_scrub::start(interval, self.admin.shared.clone(), self.admin.metrics.clone())?;
        }
        let record = self.admin.record.clone();
        self.admin_thread.spawn(members.clone().keep_resolved(move |host| record.host_unresolved(host)));
        self.admin_thread.spawn(adoption::run(self.admin.clone()));
        self.admin_thread.spawn(applications::follow(self.admin.clone()));
        self.admin_thread.spawn(latency::measure(self.admin.clone()));
        self.admin_thread.spawn(counters::watch(self.admin.shared.clone()));
        self.admin_thread.spawn(self.admin.metrics.clone().forget_deleted_names(self.admin.shared.clone()));
        listeners::serve(&config, &members, self.servers, ports.open);
        for (listener, protocol) in ports.metrics {
            let listener = self.admin_thread.take_listener(listener)?;
            self.admin_thread.spawn(admin_http::serve_metrics(
                listener,
                security.metrics(protocol),
                self.admin.clone(),
            ));
        }
        if let Some(listener) = ports.admin {
            let listener = self.admin_thread.take_listener(listener)?;
            self.admin_thread.spawn(admin_http::serve_admin(listener, security.admin, self.admin));
        }
        Ok(())
    }
}

fn client_port(
    admin: &Arc<Admin>,
    security: &PortSecurity,
    admin_thread: &AdminThread,
    the_loop: runtime::Handle,
    long_work: runtime::Handle,
) -> ClientPort {
    let config = &admin.config;
    admin.shared.requests.set_limit(config.peer.memory.requests);
    ClientPort {
        config: Arc::new(client_config(config, admin.limits.clone())).into(),
        request_slot_freed: tokio::sync::Notify::new(),
        long_work,
        permits: LoopPermits::new(the_loop, runtime::Handle::current()),
        read_ahead: ReadAheadPool::of(config.peer.memory.read_ahead),
        shared: admin.shared.clone(),
        driver: admin.driver.clone(),
        connections: admin.connections.clone(),
        metrics: admin.metrics.clone(),
        admin: admin.clone(),
        login: security.login.clone(),
        admin_thread: admin_thread.clone(),
        clock: admin.clock,
        outstanding_limit: outstanding_limit(config),
    }
}

/// Starts the thread for votes and for the handshakes of links, so that clients cannot delay them.
fn member_thread(config: &Config) -> io::Result<runtime::Handle> {
    if config.ensemble.is_none() {
        Ok(runtime::Handle::current())
    } else {
        own_thread::start("members", "members")
    }
}

fn connections(config: &Config) -> Arc<Connections> {
    let live = config.live.get();
    Connections::new(live.max_per_ip, descriptors::client_limit(live.max_total, config.peer.memory.limit))
}

fn client_limits(config: &Config, now: Instant) -> ClientLimits {
    let throttle = config.client.throttle;
    ClientLimits {
        connections: reload::throttle(config, &config.live.get(), now).into(),
        requests: throttle.requests.map(RequestThrottle::new),
        large: throttle.large_requests.map(|(threshold, max)| LargeRequests::new(threshold, max)),
        applications: Applications::default(),
    }
}

fn client_config(config: &Config, limits: Arc<ClientLimits>) -> ClientConfig {
    let live = config.live.get();
    ClientConfig {
        min_session_timeout_ms: live.min_session_timeout,
        max_session_timeout_ms: live.max_session_timeout,
        sessionless_timeout_ms: config.client.sessionless_timeout,
        limits,
        passwords: live.session_passwords.clone(),
        chroots_of: crate::admin::chroots_of,
        outstanding_max: config.client.outstanding_limit,
        outstanding_bytes_max: OUTSTANDING_BYTES_MAX,
        request_allowance: REQUEST_ALLOWANCE,
        keeper_read_max: config.peer.memory.requests,
        output_max: CLIENT_OUTPUT_MAX,
        timing: config.ensemble.as_ref().map(|_| config.peer.timing),
        rules: config.peer.rules.clone(),
    }
}

/// Upstream divides `globalOutstandingLimit` among the members that forward requests.
fn outstanding_limit(config: &Config) -> usize {
    let voters = config.ensemble.as_ref().map_or(0, |ensemble| ensemble.voters().count());
    let divisor = if voters > 2 { voters - 1 } else { 1 };
    (config.client.outstanding_limit / divisor).max(1)
}

/// 32 random hexadecimal digits.
fn boot_id() -> String {
    use std::hash::{BuildHasher, RandomState};
    let random = || RandomState::new().hash_one(std::process::id());
    format!("{:016x}{:016x}", random(), random())
}
