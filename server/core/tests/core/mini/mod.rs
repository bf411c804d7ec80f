//! The shortest world in which peers can live: links deliver at once and in order, time moves in milliseconds, a disk
//! is a list of transactions.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use allocation_counter::measure;
use bytes::Bytes;
use zk_core::config::{Configurations, EpochSpan, Membership, MemoryBudget, PeerConfig, Rules, Timing};
use zk_core::effect::{ClientMessage, Effect, HaltReason, IoId, PersistOp, Port};
use zk_core::input::{
    ClientCommand, ClientRequest, ConnId, DiskError, Input, LinkEvent, LinkId, LoadedData, Persisted,
};
use zk_core::intake::IntakeLimits;
use zk_core::peer_status::PeerStatus;
use zk_core::time::{Instant, Now};
use zk_core::tree::DataTree;
use zk_core::{Peer, Shared};
use zk_jute::quorum::QuorumPacket;
use zk_jute::records::Acl;
use zk_jute::request::{CreateRequest, Request};
use zk_jute::txn::{LoggedTxn, Txn, TxnHeader};
use zk_jute::{Epoch, OpCode, ServerId, SessionId, Writer, Zxid};

/// Far more than any exchange takes.
const MESSAGES_AT_ONCE: usize = 50_000;

type Failure = (fn(&PersistOp) -> bool, DiskError);

/// Changes what a member (its id) sends.
type Tamper = Box<dyn FnMut(i64, &mut Effect)>;

#[derive(Default)]
struct Disk {
    tree_snapshot: DataTree,
    log: Vec<LoggedTxn>,
    accepted: Epoch,
    current: Epoch,
    queue: VecDeque<(IoId, PersistOp)>,
    held: bool,
    failure: Option<Failure>,
}

struct Node {
    peer: Peer,
    shared: Arc<Shared>,
    disk: Disk,
    inputs: VecDeque<Input>,
    messages: Vec<ClientMessage>,
    halted: Option<HaltReason>,
    /// Of the peer.
    allocations: u64,
}

pub(crate) struct World {
    /// A snapshot ends only when the test says so.
    pub(crate) snapshots_hang: bool,
    now_ms: u64,
    nodes: BTreeMap<i64, Node>,
    /// Our end of a link -> the other member and its end.
    links: BTreeMap<(i64, u64), (i64, u64)>,
    next_accepted: u64,
    conns: BTreeMap<(i64, i64), ConnId>,
    next_conn: u64,
    pub(crate) tamper: Option<Tamper>,
}

fn config(id: i64, membership: Option<Configurations>, rules: Rules) -> PeerConfig {
    PeerConfig {
        ensemble_ids: Vec::new(),
        my_id: ServerId(id),
        membership,
        tick_ms: 200,
        init_limit: 10,
        sync_limit: 5,
        timing: Timing::of(200, 5),
        commit_log_count: 500,
        log_sync_factor: 0.33,
        sync_limits: zk_core::config::SyncLimits::default(),
        snap_count: 100_000,
        snap_size_limit: 1 << 32,
        snapshots_by_cost: false,
        election_min_ms: 200,
        election_max_ms: 60_000,
        election_finalize_ms: 200,
        epoch_wait_ms: None,
        leader_serves: true,
        hold_connections: true,
        observer_master: true,
        on_unusable: zk_core::config::OnUnusable::Wait,
        epoch_span: EpochSpan::default(),
        memory: MemoryBudget::default(),
        intake: IntakeLimits::default(),
        seed: id.unsigned_abs(),
        rules,
    }
}

/// A create with some data and an ACL that permits everything.
pub(crate) fn create_request(path: &str, flags: i32) -> Request {
    Request::Create(CreateRequest {
        op: OpCode::Create,
        path: path.into(),
        data: Some(Bytes::from_static(b"x")),
        acl: Some(vec![Acl::open()]),
        flags,
        ttl: 0,
    })
}

impl World {
    pub(crate) fn new(voters: i64, observers: i64) -> Self {
        Self::with_rules(voters, observers, &Rules::default())
    }

    pub(crate) fn with_rules(voters: i64, observers: i64, rules: &Rules) -> Self {
        let server = |id| {
            let role = if id <= voters { "participant" } else { "observer" };
            format!("server.{id}=h{id}:2888:3888:{role};2181\n")
        };
        let text: String = (1..=voters + observers).map(server).collect();
        let members = Membership::parse(&text).expect("valid");
        Self::build(voters + observers, Some(Configurations::only(members)), rules)
    }

    pub(crate) fn standalone() -> Self {
        Self::build(1, None, &Rules::default())
    }

    fn build(count: i64, membership: Option<Configurations>, rules: &Rules) -> Self {
        let mut world = Self {
            now_ms: 0,
            snapshots_hang: false,
            nodes: BTreeMap::new(),
            links: BTreeMap::new(),
            next_accepted: LinkId::ACCEPTED,
            conns: BTreeMap::new(),
            next_conn: 0,
            tamper: None,
        };
        for id in 1..=count {
            let shared = Shared::new();
            let mut out = Vec::new();
            let config = config(id, membership.clone(), rules.clone());
            let peer = Peer::new(config, Arc::clone(&shared), world.now(), &mut out);
            let node = Node {
                peer,
                shared,
                disk: Disk::default(),
                inputs: VecDeque::new(),
                messages: Vec::new(),
                halted: None,
                allocations: 0,
            };
            world.nodes.insert(id, node);
            world.effects(id, out);
        }
        world
    }

    fn now(&self) -> Now {
        Now { mono: Instant(self.now_ms * 1_000_000), wall_ms: 1_000_000 + self.now_ms as i64 }
    }

    pub(crate) fn run_ms(&mut self, ms: u64) {
        for _ in 0..ms {
            self.now_ms += 1;
            for id in self.ids() {
                self.node(id).inputs.push_back(Input::Tick);
            }
            self.settle();
        }
    }

    fn ids(&self) -> Vec<i64> {
        self.nodes.keys().copied().collect()
    }

    fn node(&mut self, id: i64) -> &mut Node {
        self.nodes.get_mut(&id).expect("a member")
    }

    /// Time stands still while members answer each other, and so it may only be for a while.
    fn settle(&mut self) {
        let mut inputs = 0;
        loop {
            let mut idle = true;
            for id in self.ids() {
                self.work_disk(id);
                while let Some(input) = self.node(id).inputs.pop_front() {
                    idle = false;
                    inputs += 1;
                    assert!(inputs < MESSAGES_AT_ONCE, "members answer each other without an end: {input:?}");
                    let now = self.now();
                    let node = self.node(id);
                    let mut out = Vec::with_capacity(128);
                    if node.halted.is_none() {
                        node.allocations += measure(|| node.peer.handle(now, input, &mut out)).count_total;
                    }
                    self.effects(id, out);
                    self.work_disk(id);
                }
            }
            if idle {
                return;
            }
        }
    }

    fn work_disk(&mut self, id: i64) {
        let node = self.node(id);
        if node.disk.held {
            return;
        }
        while let Some((io, op)) = node.disk.queue.pop_front() {
            if node.disk.failure.as_ref().is_some_and(|(matches, _)| matches(&op)) {
                let (_, error) = node.disk.failure.take().expect("just seen");
                node.disk.queue.clear();
                node.inputs.push_back(Input::Persisted { io, result: Err(error) });
                return;
            }
            let result = Ok(node.disk.carry_out(op));
            node.inputs.push_back(Input::Persisted { io, result });
        }
    }

    fn effects(&mut self, id: i64, effects: Vec<Effect>) {
        for mut effect in effects {
            if let Some(tamper) = &mut self.tamper {
                tamper(id, &mut effect);
            }
            match effect {
                Effect::Persist { io, op } => self.node(id).disk.queue.push_back((io, op)),
                Effect::Work(job) => self.node(id).inputs.extend(job.run(&mut || {}).map(Input::Worked)),
                Effect::Client { message, .. } => self.node(id).messages.push(message),
                Effect::SendVote { to, notification } => {
                    let input = Input::Vote { from: ServerId(id), notification };
                    self.node(to.0).inputs.push_back(input);
                }
                Effect::Connect { link, to, port } => self.connect(id, link, to.0, port),
                Effect::Send { link, packet } => self.deliver(id, link, LinkEvent::Packet(packet)),
                Effect::SendSnapshot { link, tree_snapshot } => {
                    self.deliver(id, link, LinkEvent::Snapshot(tree_snapshot))
                }
                Effect::ReadOffer { .. } => unreachable!("no disk is damaged here"),
                Effect::ReadHistory { link, from, until, .. } => {
                    let log = &self.nodes[&id].disk.log;
                    let known = log.iter().any(|txn| txn.header.zxid == from);
                    let range = log.iter().filter(|txn| txn.header.zxid > from && txn.header.zxid <= until);
                    let event = LinkEvent::History(known.then(|| range.cloned().collect()));
                    self.node(id).inputs.push_back(Input::Link { link, event });
                }
                Effect::Close { link, reason } => {
                    self.deliver(id, link, LinkEvent::Closed { reason });
                    if let Some(other) = self.links.remove(&(id, link.0)) {
                        self.links.remove(&other);
                    }
                }
                Effect::Halt(reason) => self.node(id).halted = Some(reason),
                Effect::Members(_)
                | Effect::StoreKeyring(_)
                | Effect::StoreFirstKeyring(_)
                | Effect::Observe(_)
                | Effect::ActionDone { .. }
                | Effect::CloseAllClients => {}
                Effect::Snapshot { .. } if self.snapshots_hang => {}
                Effect::Snapshot { tree_snapshot } => {
                    let zxid = tree_snapshot.last_processed();
                    self.node(id).inputs.push_back(Input::SnapshotDone { zxid, result: Ok(()) });
                }
            }
        }
    }

    /// No follower takes observers here.
    fn connect(&mut self, id: i64, link: LinkId, to: i64, port: Port) {
        let event = if self.node(to).halted.is_some() || port == Port::ObserverMaster {
            LinkEvent::Closed { reason: "refused".into() }
        } else {
            self.next_accepted += 1;
            let theirs = LinkId(self.next_accepted);
            self.links.insert((id, link.0), (to, theirs.0));
            self.links.insert((to, theirs.0), (id, link.0));
            self.node(to).inputs.push_back(Input::Link { link: theirs, event: LinkEvent::Accepted });
            LinkEvent::Connected
        };
        self.node(id).inputs.push_back(Input::Link { link, event });
    }

    fn deliver(&mut self, id: i64, link: LinkId, event: LinkEvent) {
        if let Some((to, theirs)) = self.links.get(&(id, link.0)).copied() {
            let inputs = &mut self.node(to).inputs;
            if let (Some(Input::Link { link, event: last }), LinkEvent::Packet(packet)) =
                (inputs.back_mut(), &event)
                && link.0 == theirs
                && last.absorb(packet)
            {
                return;
            }
            inputs.push_back(Input::Link { link: LinkId(theirs), event });
        }
    }

    /// Something that is no member connects to the quorum port of `to` and sends this.
    pub(crate) fn stranger(&mut self, to: i64, packets: Vec<QuorumPacket>) {
        self.next_accepted += 1;
        let link = LinkId(self.next_accepted);
        let said = packets.into_iter().map(LinkEvent::Packet);
        let events = [LinkEvent::Accepted].into_iter().chain(said);
        self.node(to).inputs.extend(events.map(|event| Input::Link { link, event }));
        self.settle();
    }

    fn conn(&mut self, id: i64, session: SessionId) -> ConnId {
        self.conns[&(id, session.0)]
    }

    fn command(&mut self, id: i64, conn: ConnId, command: ClientCommand) {
        self.node(id).inputs.push_back(Input::Client { conn, command });
        self.settle();
    }

    fn attached(&mut self, id: i64, conn: ConnId) -> SessionId {
        self.run_ms(50);
        let session = self.nodes[&id].messages.iter().rev().find_map(|message| match message {
            ClientMessage::Established { session, .. } => Some(*session),
            _ => None,
        });
        let session = session.expect("a session");
        self.conns.insert((id, session.0), conn);
        session
    }

    pub(crate) fn create_session(&mut self, id: i64) -> SessionId {
        self.next_conn += 1;
        let conn = ConnId(self.next_conn);
        self.command(id, conn, ClientCommand::CreateSession { timeout_ms: 10_000 });
        self.attached(id, conn)
    }

    /// A session, if this member can give one at once.
    pub(crate) fn try_session(&mut self, id: i64, timeout_ms: i32) -> Option<SessionId> {
        self.next_conn += 1;
        let conn = ConnId(self.next_conn);
        let before = self.nodes[&id].messages.len();
        self.command(id, conn, ClientCommand::CreateSession { timeout_ms });
        let session = self.nodes[&id].messages[before..].iter().find_map(|message| match message {
            ClientMessage::Established { session, .. } => Some(*session),
            _ => None,
        })?;
        self.conns.insert((id, session.0), conn);
        Some(session)
    }

    pub(crate) fn reattach(&mut self, id: i64, session: SessionId) {
        self.reattach_for(id, session, 10_000);
    }

    pub(crate) fn reattach_for(&mut self, id: i64, session: SessionId, timeout_ms: i32) {
        let conn = self.ask_for(id, session, timeout_ms);
        assert_eq!(self.attached(id, conn), session);
    }

    fn ask_for(&mut self, id: i64, session: SessionId, timeout_ms: i32) -> ConnId {
        self.next_conn += 1;
        let conn = ConnId(self.next_conn);
        self.command(id, conn, ClientCommand::Reattach { session, timeout_ms });
        conn
    }

    /// True if `id` tells a client that its session is over.
    pub(crate) fn refuses(&mut self, id: i64, session: SessionId) -> bool {
        self.ask_for(id, session, 10_000);
        matches!(self.messages(id).last(), Some(ClientMessage::SessionInvalid))
    }

    pub(crate) fn touch(&mut self, id: i64, session: SessionId, timeout_ms: i32) {
        let conn = self.conn(id, session);
        self.command(id, conn, ClientCommand::Touch { session, timeout_ms });
    }

    pub(crate) fn try_create(&mut self, id: i64, session: SessionId, xid: i32, path: &str) -> Option<i32> {
        self.ask(id, session, xid, &create_request(path, 0))
    }

    /// Sends a request of `session`; the error of its answer, if there is one at once.
    pub(crate) fn ask(&mut self, id: i64, session: SessionId, xid: i32, request: &Request) -> Option<i32> {
        let body = Writer::build(|writer| request.encode(writer));
        let request =
            ClientRequest { session, xid, op: request.op() as i32, body, auth: [].into(), reads: Vec::new() };
        let conn = self.conn(id, session);
        self.command(id, conn, ClientCommand::Request(request));
        self.reply(id, xid)
    }

    pub(crate) fn create(&mut self, id: i64, session: SessionId, xid: i32, path: &str) -> i32 {
        self.try_create(id, session, xid, path).expect("an answer")
    }

    /// Sends the requests without waiting, and returns how many have succeeded.
    pub(crate) fn pipeline(&mut self, id: i64, session: SessionId, requests: &[Request]) -> usize {
        let (conn, node) = (self.conns[&(id, session.0)], self.node(id));
        node.messages.clear();
        for (xid, request) in (1..).zip(requests) {
            let (op, body) = (request.op() as i32, Writer::build(|w| request.encode(w)).to_vec().into());
            let request = ClientRequest { session, xid, op, body, auth: [].into(), reads: Vec::new() };
            node.inputs.push_back(Input::Client { conn, command: ClientCommand::Request(request) });
        }
        self.settle();
        self.messages(id)
            .iter()
            .filter(|message| matches!(message, ClientMessage::Reply { err: 0, .. }))
            .count()
    }

    pub(crate) fn shared(&self, id: i64) -> Arc<Shared> {
        self.nodes[&id].shared.clone()
    }

    pub(crate) fn allocations(&self, id: i64) -> u64 {
        self.nodes[&id].allocations
    }

    pub(crate) fn reply(&self, id: i64, wanted: i32) -> Option<i32> {
        self.nodes[&id].messages.iter().find_map(|message| match message {
            ClientMessage::Reply { xid, err, .. } if *xid == wanted => Some(*err),
            _ => None,
        })
    }

    pub(crate) fn messages(&self, id: i64) -> &[ClientMessage] {
        &self.nodes[&id].messages
    }

    pub(crate) fn peer_status(&self, id: i64) -> PeerStatus {
        self.nodes[&id].peer.peer_status()
    }

    pub(crate) fn tree_has(&self, id: i64, path: &str) -> bool {
        self.nodes[&id].shared.tree.read().node(path).is_some()
    }

    pub(crate) fn has_session(&self, id: i64, session: SessionId) -> bool {
        self.nodes[&id].shared.tree.read().session_timeout(session).is_some()
    }

    pub(crate) fn digest(&self, id: i64) -> i64 {
        self.nodes[&id].shared.tree.read().digest()
    }

    pub(crate) fn halted(&self, id: i64) -> Option<HaltReason> {
        self.nodes[&id].halted.clone()
    }

    pub(crate) fn hold_disk(&mut self, id: i64) {
        self.node(id).disk.held = true;
    }

    /// Puts a member's snapshot at `zxid`; to be called before its disk is first read.
    pub(crate) fn start_at(&mut self, id: i64, zxid: Zxid) {
        let header = TxnHeader { client_id: 0, cxid: 0, zxid, time: 0, op: OpCode::Error as i32 };
        let node = self.node(id);
        let txn = LoggedTxn::new(header, Txn::Error { err: 0 }, None);
        node.disk.tree_snapshot.apply(&txn, &mut node.shared.watches.lock());
    }

    pub(crate) fn release_disk(&mut self, id: i64) {
        self.node(id).disk.held = false;
        self.settle();
    }

    pub(crate) fn fail_next(&mut self, id: i64, matches: fn(&PersistOp) -> bool, error: DiskError) {
        self.node(id).disk.failure = Some((matches, error));
    }

    pub(crate) fn drain(&mut self, id: i64) {
        self.input(id, Input::Drain);
    }

    pub(crate) fn input(&mut self, id: i64, input: Input) {
        self.node(id).inputs.push_back(input);
        self.settle();
    }
}

impl Disk {
    /// Refuses what the store refuses.
    fn carry_out(&mut self, op: PersistOp) -> Persisted {
        match op {
            PersistOp::RepairLog(_) => unreachable!("no disk is damaged here"),
            PersistOp::Load { .. } => return Persisted::Loaded(Box::new(self.recovery())),
            PersistOp::Append { bytes, .. } => {
                let txn = LoggedTxn::decode(bytes).expect("a transaction");
                assert!(txn.header.zxid > self.last() && txn.header.zxid.epoch() <= self.accepted);
                self.log.push(txn);
            }
            PersistOp::WriteAcceptedEpoch(epoch) => {
                assert!(epoch >= self.accepted && epoch >= self.current);
                self.accepted = epoch;
            }
            PersistOp::WriteCurrentEpoch(epoch) => {
                assert!(epoch >= self.current && epoch <= self.accepted);
                self.current = epoch;
            }
            PersistOp::Truncate { zxid } => self.log.retain(|txn| txn.header.zxid <= zxid),
            PersistOp::InstallSnapshot { tree_snapshot, current, tail, .. } => {
                assert!(tree_snapshot.last_processed().epoch() <= self.accepted);
                assert!(current >= self.current && current <= self.accepted);
                self.current = current;
                self.tree_snapshot = *tree_snapshot;
                self.log =
                    tail.into_iter().map(|(_, txn)| LoggedTxn::decode(txn).expect("a transaction")).collect();
            }
            PersistOp::Marker(_)
            | PersistOp::Keep(_)
            | PersistOp::RollLog
            | PersistOp::WriteMembers(_)
            | PersistOp::WriteSeenMembers(_)
            | PersistOp::WriteCleanMarker { .. } => {}
        }
        Persisted::Done
    }

    fn last(&self) -> Zxid {
        self.log.last().map_or(self.tree_snapshot.last_processed(), |txn| txn.header.zxid)
    }

    fn recovery(&self) -> LoadedData {
        let at: Zxid = self.tree_snapshot.last_processed();
        LoadedData {
            consent: Some(zk_jute::damage::Consent::Initialize),
            tree: self.tree_snapshot.clone(),
            replayed: zk_core::replay::Replayed::default(),
            tail: self.log.iter().filter(|txn| txn.header.zxid > at).cloned().collect(),
            last_logged: self.last(),
            committed: Zxid::ZERO,
            accepted: self.accepted,
            current: self.current,
            history: Default::default(),
            quarantined: Default::default(),
            lineage: Default::default(),
            is_repaired: false,
            is_copy: false,
            fence: None,
            resync: None,
        }
    }
}
