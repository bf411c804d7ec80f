//! One member: a machine with a disk and a clock, and the process that runs on it, if any.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use bytes::BytesMut;
use zk_core::client::{ClientConfig, ClientConn, Inbox};
use zk_core::config::Rules;
use zk_core::config::{Configurations, Membership, PeerConfig, SyncLimits};
use zk_core::effect::HaltReason;
use zk_core::input::{ConnId, LinkId};
use zk_core::intake::InputQueues;
use zk_core::{Input, Peer, Shared};
use zk_jute::{Epoch, ServerId, Zxid};

use crate::clock::{Nanos, NodeClock};
use crate::disk::{DiskDamage, SimDisk};
use crate::options::Options;
use crate::oracle::memory::Guarded;
use crate::storage::{Storage, member_files};

/// A client connection as its server sees it.
pub struct ServerConn {
    pub conn: ClientConn,
    pub inbox: Arc<Inbox>,
    pub input: BytesMut,
    pub client: usize,
    /// The client's number for it.
    pub connection: u64,
    /// It has sent the core a command, so [`zk_core::Effect::CloseAllClients`] reaches it.
    pub registered: bool,
}

/// A running process.
pub struct Proc {
    pub peer: Peer,
    /// Inputs that the peer does not accept yet.
    pub input_queues: InputQueues<Input>,
    pub shared: Arc<Shared>,
    pub storage: Storage,
    pub conns: BTreeMap<ConnId, ServerConn>,
    pub client_config: Arc<ClientConfig>,
    pub guarded: Guarded,
    /// Where the snapshot that follows on a link ends, from the SNAP packet before it.
    pub snap_zxid: BTreeMap<LinkId, Zxid>,
    /// Last processed zxid that the oracles were told of; none before the first load.
    pub applied: Option<Zxid>,
    /// The epoch that this process leads. Its appends in that epoch are its proposals.
    pub leading: Option<Epoch>,
    /// The epoch that it led, until it has its next role. Appends that waited for space reach the disk in that time.
    pub led: Option<Epoch>,
    /// When the tick in the event queue is due.
    pub tick_at: Option<Nanos>,
    /// Connections whose inbox was filled.
    pub waken: BTreeSet<ConnId>,
    /// The core works until then, and takes no input.
    pub busy_until: Nanos,
    /// Its resolver has had an answer for the other members.
    pub has_addresses: bool,
    /// The start of each member from which a vote last came.
    pub callers: BTreeMap<i64, u64>,
}

/// What a person has written into the `zoo.cfg` of one machine.
#[derive(Clone, Debug)]
pub struct WrittenSettings {
    /// `None` for a standalone server.
    pub members: Option<Membership>,
    pub ensemble_id: &'static str,
}

/// One member.
pub struct Node {
    pub id: i64,
    pub disk: SimDisk,
    pub clock: NodeClock,
    pub proc: Option<Proc>,
    /// Takes the place of the members that [`Options`] give all machines.
    pub written: Option<WrittenSettings>,
    /// Which start of the process this is; numbers never repeat.
    pub boot: u64,
    /// The start whose address DNS gives while its answers are old.
    pub cached_boot: u64,
    /// The process stands still until then.
    pub paused_until: Option<Nanos>,
    /// An operator emptied the directory: no `initialize`, no autocreate.
    pub wiped: bool,
    /// It took part at least once, and so has the data of an ensemble.
    pub has_served: bool,
    /// It was asked to quarantine its data, and has not answered yet.
    pub may_resync: bool,
    /// An operator named the copy that counts. This member may begin empty beside it.
    pub vouched_for: bool,
    /// How the last process ended, if it ended itself.
    pub halted: Option<HaltReason>,
    /// The line in which it has asked for a new election, until the administrator has read it.
    pub advice: Option<String>,
    /// Disk batches take this many times as long.
    pub disk_slowness: u64,
    /// An operator has stopped it, so it is not restarted.
    pub stopped: bool,
    pub damage: DiskDamage,
    /// Its process does not start before this time.
    pub late: Nanos,
    next_conn: u64,
}

impl Node {
    /// A machine with an empty disk.
    pub fn new(id: i64, disk: SimDisk, clock: NodeClock) -> Self {
        Self {
            id,
            disk,
            clock,
            proc: None,
            written: None,
            boot: 0,
            cached_boot: 0,
            paused_until: None,
            wiped: false,
            has_served: false,
            may_resync: false,
            vouched_for: false,
            halted: None,
            advice: None,
            disk_slowness: 1,
            stopped: false,
            damage: DiskDamage::default(),
            late: 0,
            next_conn: 0,
        }
    }

    /// A number for a client connection, never used before on this member.
    pub const fn next_conn(&mut self) -> ConnId {
        self.next_conn += 1;
        ConnId(self.next_conn)
    }

    /// True if its copy of the history is lost, or may be.
    pub const fn lacks_data(&self) -> bool {
        self.wiped || self.damage.is_open
    }

    /// True if the process exists, paused or not.
    pub const fn is_up(&self) -> bool {
        self.proc.is_some()
    }
}

impl Proc {
    /// A process around a peer that was just made.
    pub fn new(peer: Peer, shared: Arc<Shared>, storage: Storage, options: &Options) -> Self {
        let mut client_config = ClientConfig::new(options.tick_ms, options.rules.clone());
        client_config.timing = (!options.standalone).then_some(options.timing);
        if options.little_memory {
            client_config.output_max = 24;
        }
        Self {
            peer,
            input_queues: InputQueues::default(),
            shared,
            storage,
            conns: BTreeMap::new(),
            client_config: Arc::new(client_config),
            guarded: Guarded::default(),
            snap_zxid: BTreeMap::new(),
            applied: None,
            leading: None,
            led: None,
            tick_at: None,
            waken: BTreeSet::new(),
            busy_until: 0,
            has_addresses: false,
            callers: BTreeMap::new(),
        }
    }

    /// Takes a new client connection in.
    pub fn accept(&mut self, id: ConnId, client: usize, connection: u64, now: zk_core::time::Now) {
        let ip = IpAddr::V4(Ipv4Addr::LOCALHOST);
        let conn = ClientConn::new(id, ip, self.client_config.clone(), self.shared.clone(), now);
        let inbox = conn.inbox();
        self.conns.insert(
            id,
            ServerConn { conn, inbox, input: BytesMut::new(), client, connection, registered: false },
        );
    }

    /// The connection that `client` knows by this number.
    pub fn conn_of(&self, client: usize, connection: u64) -> Option<ConnId> {
        self.conns
            .iter()
            .find(|(_, conn)| conn.client == client && conn.connection == connection)
            .map(|(id, _)| *id)
    }
}

/// The line of a machine as a member.
pub fn server_line(id: i64, voter: bool) -> String {
    let kind = if voter { "participant" } else { "observer" };
    format!("server.{id}=node{id}:2888:3888:{kind};2181")
}

/// The first configuration of a machine: the members, and the machine itself as an observer if it joins later.
fn first_members(options: &Options, id: i64) -> Membership {
    let listed = options.machines().filter(|member| options.is_member(*member) || *member == id);
    let lines: Vec<String> = listed.map(|member| server_line(member, options.is_voter(member))).collect();
    Membership::parse(&lines.join("\n")).expect("lines of our own")
}

/// The configurations that a start finds.
pub fn configurations(options: &Options, id: i64, disk: &SimDisk) -> Configurations {
    let files = member_files(disk);
    let parse = |text: &str| Membership::parse(text).expect("a file is whole or not there");
    let newest = files.newest().expect("readable");
    let committed = newest.map(|(version, text)| parse(&text).with_version(version));
    let committed = committed.unwrap_or_else(|| first_members(options, id));
    let seen = files.seen().expect("readable").map(|text| parse(&text));
    let seen = seen.filter(|seen| seen.version > committed.version);
    Configurations { committed: committed.into(), seen: seen.map(Into::into) }
}

/// The settings of one member.
pub fn peer_config(options: &Options, node: &Node) -> PeerConfig {
    let Node { id, boot, .. } = *node;
    let membership = match &node.written {
        Some(written) => written.members.clone().map(Configurations::only),
        None => (!options.standalone).then(|| configurations(options, id, &node.disk)),
    };

    PeerConfig {
        my_id: ServerId(id),
        membership,
        ensemble_ids: node.written.iter().map(|written| written.ensemble_id.to_owned()).collect(),
        tick_ms: options.tick_ms,
        init_limit: options.init_limit,
        sync_limit: options.sync_limit,
        timing: options.timing,
        commit_log_count: options.commit_log_count,
        log_sync_factor: options.log_sync_factor,
        sync_limits: SyncLimits { snapshots: options.concurrent_syncs, diffs: options.concurrent_syncs },
        snap_count: options.snap_count,
        snap_size_limit: 4 << 30,
        snapshots_by_cost: false,
        election_min_ms: 50,
        election_max_ms: 500,
        election_finalize_ms: options.finalize_ms,
        epoch_wait_ms: None,
        leader_serves: options.leader_serves,
        hold_connections: options.hold_connections,
        observer_master: options.observer_master,
        on_unusable: options.on_unusable,
        epoch_span: options.epoch_span,
        memory: options.memory(id),
        intake: options.intake,
        seed: options.seed ^ ((id as u64) << 32) ^ boot,
        rules: Rules {
            keeper_extensions: options.plain_member != Some(id),
            // A Java leader would not go on with the chunks.
            close_nodes: options.java_like.is_none().then_some(options.rules.step_nodes),
            ..options.rules.clone()
        },
    }
}
