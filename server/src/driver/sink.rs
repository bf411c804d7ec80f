//! Carries out the effects of the core, in the order that [the driver](super) guarantees.
//!
//! [`DriverSink::flush`] does what waits for the end of a batch. After a halt, all further effects are
//! dropped, until the driver takes its reason. No effect waits for a socket: a link whose queue outgrows its
//! memory holds new requests back, or is closed.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Instant;

use foldhash::fast::FixedState;
use tokio::sync::oneshot;
use tracing::{debug, error, info, warn};
use zk_core::admin_actions::{ActionId, ActionRefusal, ActionResult};
use zk_core::audit::AuditReport;
use zk_core::config::TreeAge;
use zk_core::effect::{ClientMessage, Effect, HaltReason, IoId, Observation, PersistOp, Sink, SyncMode};
use zk_core::input::{ConnId, LinkId};
use zk_core::peer_status::Role;
use zk_core::space::{DiskHeadroom, DiskReport, Volume};
use zk_core::watch::EventKind;
use zk_jute::quorum::{PacketType, QuorumPacket};
use zk_jute::request::WatcherEvent;

use super::audit_queue::AuditQueue;
use super::keep_alive::KeepAlive;
use super::laggards::Laggards;
use super::worker::Worker;
use crate::disk::handle::StorageHandle;
use crate::mailbox::Mailbox;
use crate::members::Members;
use crate::metrics::Metrics;
use crate::net::link::{Link, Pushed};
use crate::net::log_limit::LogLimit;
use crate::ports::election_port::ElectionPort;
use crate::ports::quorum_port::QuorumPort;
use crate::record::Record;
use crate::session_secret::KeyringWriter;
use crate::synchronization::Synchronization;

/// Bytes that may wait for the leader. The limits of this member's clients and observers keep the queue
/// far below that.
const FORWARDED_MAX: usize = 512 << 20;

/// Client connections by their number.
type Clients = HashMap<ConnId, Arc<Mailbox>, FixedState>;

/// The driver's side of the client connections, the links, the election port and the storage thread.
pub struct DriverSink {
    clients: Clients,
    links: HashMap<LinkId, Arc<Link>, FixedState>,
    storage: StorageHandle,
    worker: Worker,
    /// To the thread that stores the generated secret.
    keyrings: KeyringWriter,
    election: Option<Arc<ElectionPort>>,
    quorum: Option<Arc<QuorumPort>>,
    members: Arc<Members>,
    metrics: Arc<Metrics>,
    pub(super) record: Arc<Record>,
    /// Operations of this batch; they go to the storage thread together, so that it can group them.
    persist: Vec<(IoId, PersistOp)>,
    /// Reports of this batch. Their lines are written when the tree is not locked.
    audited: Vec<AuditReport>,
    pub(super) audit: AuditQueue,
    /// The audit queue was full at the last flush.
    is_audit_full: bool,
    /// The connections that the next flush wakes.
    wake_clients: Vec<Arc<Mailbox>>,
    /// The watch event that is being delivered, and the number of connections that have it.
    current_event: Option<(WatcherEvent, u64)>,
    /// The links that the next flush writes to.
    wake_links: Vec<LinkId>,
    /// See [`Self::set_lag_max`].
    lag_max: usize,
    laggards: Laggards,
    pub(super) keep_alive: KeepAlive,
    /// Snapshots that learners have not taken yet. At most one for each link.
    snapshots: Vec<(LinkId, TreeAge)>,
    failed_links: VecDeque<(LinkId, String)>,
    /// Receivers of the outcome of an admin action. At most one: [`crate::admin_actions::ActionHandler`]
    /// admits one action at a time.
    admin_actions: HashMap<ActionId, oneshot::Sender<Result<ActionResult, ActionRefusal>>>,
    last_action: u64,
    halt: Option<HaltReason>,
}

impl DriverSink {
    pub(crate) fn new(
        (storage, worker, audit, keyrings): (StorageHandle, Worker, AuditQueue, KeyringWriter),
        (election, quorum): (Option<Arc<ElectionPort>>, Option<Arc<QuorumPort>>),
        members: Arc<Members>,
        (metrics, record): (Arc<Metrics>, Arc<Record>),
        heartbeat_ms: u64,
    ) -> Self {
        Self {
            clients: Clients::default(),
            links: HashMap::default(),
            storage,
            worker,
            keyrings,
            election,
            quorum,
            members,
            metrics,
            record,
            persist: Vec::new(),
            audited: Vec::new(),
            audit,
            is_audit_full: false,
            wake_clients: Vec::new(),
            current_event: None,
            wake_links: Vec::new(),
            lag_max: 0,
            laggards: Laggards::default(),
            keep_alive: KeepAlive::new(heartbeat_ms),
            snapshots: Vec::new(),
            failed_links: VecDeque::new(),
            admin_actions: HashMap::new(),
            last_action: 0,
            halt: None,
        }
    }

    pub fn metrics(&self) -> Arc<Metrics> {
        self.metrics.clone()
    }

    pub fn add_client(&mut self, conn: ConnId, mailbox: Arc<Mailbox>) {
        self.clients.insert(conn, mailbox);
    }

    pub fn remove_client(&mut self, conn: ConnId) {
        self.clients.remove(&conn);
    }

    pub fn add_link(&mut self, id: LinkId, link: Arc<Link>) {
        self.links.insert(id, link);
    }

    /// Removes a link. Returns false if this side had closed it before.
    pub fn remove_link(&mut self, id: LinkId) -> bool {
        self.links.remove(&id).is_some()
    }

    /// The link, unless this side has closed it.
    pub fn link(&self, id: LinkId) -> Option<&Link> {
        self.links.get(&id).map(|link| &**link)
    }

    /// Sets how many bytes may wait for a learner. What the core appends until the next call comes on top.
    pub const fn set_lag_max(&mut self, bytes: usize) {
        self.lag_max = bytes;
    }

    /// Registers the receiver for the outcome of an admin action, and returns the number of the action.
    pub fn add_action(&mut self, reply: oneshot::Sender<Result<ActionResult, ActionRefusal>>) -> ActionId {
        self.last_action += 1;
        let id = ActionId(self.last_action);
        self.admin_actions.insert(id, reply);
        id
    }

    /// The next link that this side has aborted for lack of memory, with the reason.
    pub fn take_failed_link(&mut self) -> Option<(LinkId, String)> {
        self.failed_links.pop_front()
    }

    pub fn halted(&self) -> bool {
        self.halt.is_some()
    }

    /// True while new requests must wait for a follower or for the audit log.
    pub fn holds_requests(&self) -> bool {
        self.has_laggards() || self.is_audit_full
    }

    pub fn take_halt(&mut self) -> Option<HaltReason> {
        self.halt.take()
    }

    /// Sends to the other members, hands the collected operations to the storage thread, and wakes the
    /// connections that have something to send.
    pub fn flush(&mut self) {
        self.record_event_count();

        // Proposals go first, because a write has a longer way to the disk of a follower than to that of this
        // member.
        for id in self.wake_links.drain(..) {
            if let Some(link) = self.links.get(&id) {
                link.flush();
            }
        }

        if !self.persist.is_empty() {
            let next = Vec::with_capacity(self.persist.len());
            self.storage.ops(std::mem::replace(&mut self.persist, next));
        }

        if self.is_audit_full || !self.audited.is_empty() {
            self.audit.write(&mut self.audited);
            self.is_audit_full = self.audit.is_full();
        }

        for mailbox in self.wake_clients.drain(..) {
            mailbox.wake();
        }
    }

    /// Counts how many connections get an event. The core delivers one event to all its connections before
    /// the next event.
    fn count_event(&mut self, event: &WatcherEvent) {
        match &mut self.current_event {
            Some((current, count)) if current == event => *count += 1,
            _ => {
                self.record_event_count();
                self.current_event = Some((event.clone(), 1));
            }
        }
    }

    fn record_event_count(&mut self) {
        let Some((event, count)) = self.current_event.take() else { return };
        let kind = usize::try_from(event.kind - EventKind::Created as i32).ok();
        if let Some(summary) = kind.and_then(|kind| self.metrics.watchers_notified.get(kind)) {
            summary.record(count);
        }
    }

    fn deliver(&mut self, conn: ConnId, message: ClientMessage) {
        if let ClientMessage::Event { event, .. } = &message {
            self.count_event(event);
        }

        // Messages to a connection that has ended are dropped.
        let Some(mailbox) = self.clients.get(&conn) else { return };
        if mailbox.push(message) {
            self.wake_clients.push(mailbox.clone());
        }
    }

    fn send(&mut self, id: LinkId, packet: QuorumPacket) {
        let Some(link) = self.links.get(&id) else { return };
        let kind = packet.kind;
        let Pushed { needs_flush, behind } = link.push(packet);
        if needs_flush {
            self.wake_links.push(id);
        }

        let to_learner = id.0 & LinkId::ACCEPTED != 0;
        let most = if to_learner { self.lag_max } else { FORWARDED_MAX };
        if behind <= most {
            return;
        }

        // Writes wait for a follower that is behind. An observer gets them as INFORM, and loses its link at the
        // first one instead. Ends of sessions wait for no member, so the queue can grow further during the wait.
        let writes_may_wait = to_learner && kind != PacketType::Inform;
        if !writes_may_wait || behind > 3 * most {
            self.drop_laggard(id);
        } else if kind != PacketType::Ping {
            self.laggards.add(id, most, Instant::now());
        }
    }

    fn drop_laggard(&mut self, id: LinkId) {
        let behind_mib = self.links.get(&id).map_or(0, |link| link.queued_bytes()) >> 20;
        self.abort_link(
            id,
            format!("the other member is {behind_mib} MiB behind, and there is no free memory for more"),
        );
    }

    fn abort_link(&mut self, id: LinkId, why: String) {
        let Some(link) = self.links.remove(&id) else { return };
        link.abort();
        self.failed_links.push_back((id, why));
    }

    /// Closes the links whose snapshots hold more old nodes than fit into memory.
    pub fn check_snapshots(&mut self, has_headroom_for: impl Fn(TreeAge) -> bool) {
        self.snapshots.retain(|(id, _)| self.links.get(id).is_some_and(|link| link.has_unsent_snapshot()));
        while let Some(at) = self.snapshots.iter().position(|(_, age)| !has_headroom_for(*age)) {
            let (id, _) = self.snapshots.swap_remove(at);
            let why = "the other member takes its snapshot too slowly, and there is not enough free memory for the old versions of znodes in it";
            self.abort_link(id, why.to_owned());
        }
    }

    /// True while requests wait for a follower that lags.
    pub fn has_laggards(&self) -> bool {
        !self.laggards.is_empty()
    }

    /// Ends the wait for followers that have caught up, and closes the links of those that are too slow.
    pub fn check_laggards(&mut self) {
        let queued = |id| self.links.get(&id).map_or(0, |link| link.queued_bytes());
        let overdue = self.laggards.overdue(Instant::now(), queued);
        for id in overdue {
            self.drop_laggard(id);
        }
    }

    fn observe(&mut self, observation: Observation) {
        self.metrics.observe(&observation);
        let after_epoch = self.record.observe(&observation);

        match &observation {
            Observation::RoleChanged { role, .. } => {
                if let Some(quorum) = &self.quorum {
                    quorum.follows.send_replace(*role == Role::Following);
                }
            }
            Observation::Receiving { link, mode, why } => {
                if let Some(link) = self.links.get(link) {
                    self.record.synchronization_began(Synchronization::begin(*mode, why, link, after_epoch));
                }
            }
            Observation::Diverged(_) => self.storage.record_divergence(),
            _ => {}
        }

        self.log(observation, after_epoch);
    }

    fn log(&mut self, observation: Observation, after_epoch: Option<i64>) {
        match observation {
            Observation::RoleChanged { role, epoch, .. } => {
                info!(%role, epoch = epoch.get(), after_epoch, "role changed");
            }
            Observation::Receiving { .. } | Observation::Received => {}
            Observation::Diverged(why) => error!(reason = why, "the data of this member is wrong"),
            Observation::ElectionFinished { leader, zxid } => {
                info!(leader = leader.0, %zxid, after_epoch, "election finished")
            }
            Observation::EpochAccepted(new) => info!(epoch = new.get(), after_epoch, "acceptedEpoch written"),
            Observation::EpochCurrent(new) => info!(epoch = new.get(), after_epoch, "currentEpoch written"),
            Observation::Synchronizing { peer, mode, from, to } => {
                let from = (mode != SyncMode::Snap).then(|| tracing::field::display(from));
                info!(peer = peer.0, %mode, from, %to, after_epoch, "synchronizing a learner");
            }
            Observation::Serving { epoch, zxid } => info!(epoch = epoch.get(), %zxid, after_epoch, "serving"),
            Observation::LeftRole { why, .. } => warn!(reason = why, after_epoch, "left role"),
            Observation::HandOverLogged(epoch) => {
                info!(after_epoch = epoch.get(), "the leader has handed over")
            }
            Observation::LinkFault { peer, why } => {
                static LINES: LogLimit = LogLimit::new(std::time::Duration::from_secs(1));
                if let Some(since_last_line) = LINES.admit([0; 4].into(), &format!("{peer}: {why}")) {
                    warn!(peer = peer.0, error = why, after_epoch, since_last_line, "link failed");
                }
            }
            Observation::DigestMismatch { zxid, expected, actual } => {
                let [expected, actual] = [expected, actual].map(|digest| format!("{digest:#x}"));
                error!(%zxid, expected, actual, "digest mismatch: this member may have diverged");
            }
            Observation::DiskFault(why) => error!(error = why, "disk fault"),
            Observation::SlowDisk { lag_ms } => {
                warn!(lag_ms, "the disk is far behind those of the other members: sending clients to them");
            }
            Observation::DiskRecovered => info!("the disk keeps up again: taking clients"),
            Observation::SnapshotStarted { zxid } => info!(%zxid, "snapshot started"),
            Observation::SessionExpired { session, ephemerals } => {
                info!(%session, ephemerals, "session expired")
            }
            Observation::Audited(audited) => self.audited.push(*audited),
            Observation::Configured { members } => {
                info!(
                    version = format!("{:#x}", members.version),
                    members = members.to_file(false).replace('\n', ", "),
                    "members changed"
                );
            }
            Observation::DiskHeadroom(report) => log_headroom(&report),
            Observation::QuorumDiskGuard { full: true } => error!(
                "too few followers have free disk space: refusing writes that add data. Delete znodes, grow their volumes, or start missing voters"
            ),
            Observation::QuorumDiskGuard { full: false } => info!("a quorum has free disk space again"),
            Observation::MemoryGuard { full: true, data, data_max, tightest, watches } => error!(
                data_bytes = data,
                data_max_bytes = data_max,
                least_headroom_at = tightest.0,
                taken_by_watches_bytes = watches,
                "memory is full: refusing writes that add data. Delete znodes, or give each voter more memory"
            ),
            Observation::MemoryGuard { full: false, data, data_max, .. } => {
                info!(
                    data_bytes = data,
                    data_max_bytes = data_max,
                    "there is free memory for more data again"
                );
            }
            Observation::QuotaExceeded { namespace } => debug!(%namespace, "a quota refused a write"),
            Observation::Committed { zxid } => debug!(%zxid, "committed"),
            Observation::Acknowledged { by, zxid } => debug!(peer = by.0, %zxid, "acknowledged"),
            Observation::LogLine(text) => warn!(after_epoch, "{text}"),
        }
    }
}

impl Sink for DriverSink {
    fn working(&mut self) {
        if self.keep_alive.working(Instant::now) {
            self.links.values().for_each(|link| link.repeat_ping());
        }
    }

    fn emit(&mut self, effect: Effect) {
        if self.halt.is_some() {
            return;
        }

        match effect {
            Effect::Persist { io, op } => {
                if let PersistOp::Append { bytes, .. } = &op {
                    self.metrics.appended(bytes);
                    self.lag_max += bytes.len();
                }
                self.persist.push((io, op));
            }
            Effect::Snapshot { tree_snapshot } => self.storage.snapshot(tree_snapshot),
            Effect::Work(job) => self.worker.run(job),
            Effect::Client { conn, message } => self.deliver(conn, message),
            Effect::CloseAllClients => {
                for mailbox in self.clients.values() {
                    if mailbox.push(ClientMessage::Close) {
                        self.wake_clients.push(mailbox.clone());
                    }
                }
            }
            Effect::SendVote { to, notification } => {
                if let Some(election) = &self.election {
                    election.send(to, &notification);
                }
            }
            Effect::Connect { link: id, to, port } => {
                if let Some(quorum) = &self.quorum {
                    self.links.insert(id, quorum.connect(id, to, port));
                }
            }
            Effect::Send { link, mut packet } => {
                if let Some(quorum) = &self.quorum {
                    quorum.add_ensemble_ids(link, &mut packet);
                }
                self.send(link, packet);
            }
            Effect::SendSnapshot { link: id, tree_snapshot } => {
                if let Some(link) = self.links.get(&id) {
                    self.snapshots.push((id, tree_snapshot.age()));
                    link.push_snapshot(tree_snapshot);
                    self.wake_links.push(id);
                }
            }
            Effect::ReadHistory { link, from, until, most, part } => {
                if let (Some(quorum), Some(queue)) = (&self.quorum, self.links.get(&link)) {
                    quorum.read_history((link, queue.clone()), from, until, most, part);
                }
            }
            Effect::ReadOffer { link, gap, most } => {
                if let Some(quorum) = &self.quorum {
                    quorum.read_offer(link, gap, most);
                }
            }
            Effect::Close { link: id, reason } => {
                if let Some(link) = self.links.remove(&id) {
                    info!(link = id.0 & !LinkId::ACCEPTED, %reason, after_epoch = self.record.election_id(), "closing link");
                    link.close();
                }
            }
            Effect::Members(members) => self.members.set(members),
            Effect::StoreKeyring(keyring) => self.keyrings.store(keyring),
            Effect::StoreFirstKeyring(keyring) => self.keyrings.store_first(keyring),
            Effect::ActionDone { id, result } => {
                // The receiver is gone if the caller stopped waiting.
                if let Some(reply) = self.admin_actions.remove(&id) {
                    drop(reply.send(result));
                }
            }
            Effect::Observe(observation) => self.observe(observation),
            Effect::Halt(reason) => self.halt = Some(reason),
        }
    }
}

fn log_headroom(report: &DiskReport) {
    let volume_of = if report.is_about_logs() { "dataLogDir" } else { "dataDir" };
    let Volume { free: free_bytes, total: total_bytes } = report.volume();
    let (data_bytes, data_max_bytes) = (report.data_bytes, report.space.data_max());

    match (report.headroom(), report.by_free_space()) {
        (DiskHeadroom::Enough, _) => info!(free_bytes, total_bytes, "the disk has enough space again"),
        (DiskHeadroom::Low, DiskHeadroom::Low) => {
            warn!(volume_of, free_bytes, total_bytes, "disk space is below disk.lowBytes")
        }
        (DiskHeadroom::Low, _) => {
            warn!(
                volume_of,
                data_bytes, data_max_bytes, "the disk has room for the snapshots of little more data"
            );
        }
        (DiskHeadroom::Critical, DiskHeadroom::Critical) => {
            error!(
                volume_of,
                free_bytes,
                total_bytes,
                "disk space is below disk.criticalBytes: writes that add data fail if they need this member"
            );
        }
        (DiskHeadroom::Critical, _) => error!(
            volume_of,
            data_bytes,
            data_max_bytes,
            "the disk has no room for the snapshots of more data: writes that add data fail if they need this member"
        ),
    }
}
