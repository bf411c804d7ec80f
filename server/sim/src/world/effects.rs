//! Carries out the effects of a peer, and writes them to the transcript of a scenario.

use zk_core::admin_actions::Marker;
use zk_core::effect::{ClientMessage, Effect, Observation, SyncMode};
use zk_core::input::{LinkEvent, LinkId};
use zk_core::job::Job;
use zk_core::peer_status::Role;
use zk_jute::quorum::{PacketType, QuorumPacket};
use zk_jute::{Epoch, Zxid};

use super::World;
use super::faults::Step;
use crate::clock::MS;
use crate::event::{Event, LogsRead};
use crate::net::Carried;
use crate::oracle::ledger::Entry;
use crate::oracle::{Process, Violation};
use crate::storage::Storage;
use crate::wire;

impl World {
    /// Carries effects out in their order.
    pub(super) fn carry_out(&mut self, id: i64, effects: Vec<Effect>) {
        for effect in effects {
            if !self.node(id).is_up() {
                return;
            }
            self.effect(id, effect);
        }
    }

    fn effect(&mut self, id: i64, effect: Effect) {
        let now = self.event_queue.now();
        let boot = self.node(id).boot;
        match effect {
            Effect::Persist { io, op } => self.persist(id, io, op),
            Effect::Snapshot { tree_snapshot } => {
                if let Some(process) = &mut self.node_mut(id).proc {
                    process.storage.push_snapshot(tree_snapshot);
                }
            }
            Effect::Work(job) => self.work(id, job),
            Effect::Client { conn, message } => {
                if let Some(process) = &mut self.node_mut(id).proc
                    && let Some(server) = process.conns.get(&conn)
                {
                    server.inbox.push(message);
                    process.waken.insert(conn);
                }
            }
            Effect::CloseAllClients => self.close_clients(id),
            Effect::SendVote { to, mut notification } => {
                // A Java server neither reads nor sends our comments.
                for (java, comment) in
                    [(to.0, &b"#proposed "[..]), (id, b"#empty"), (id, b"#history"), (to.0, b"#history")]
                {
                    if self.options.java_like == Some(java) {
                        notification.config =
                            notification.config.map(|text| wire::without_comment(&text, comment));
                    }
                }
                let vouched_for = self.node(id).vouched_for;
                self.oracles.voted(id, &notification, vouched_for);
                self.net.send_vote(now, id, to.0, wire::encode_vote(&notification));
            }
            Effect::Connect { link, to, port } => {
                let (lookup, target) = (self.look_up(id, to.0), self.node(to.0));
                let (refused, target) = (!target.is_up() || lookup.is_none(), (to.0, target.boot));
                self.net.connect(now + lookup.unwrap_or(0), (id, boot, link), target, port, refused);
            }
            Effect::Send { link, packet } => self.send(id, link, &packet),
            Effect::ReadHistory { link, from, until, most, part } => {
                self.read_logs(id, link, |storage| {
                    LogsRead::History(storage.read_history(from, until, most, part))
                });
            }
            Effect::ReadOffer { link, gap, .. } => {
                self.read_logs(id, link, |storage| LogsRead::Offer(storage.read_offer(gap)))
            }
            Effect::SendSnapshot { link, tree_snapshot } => {
                let tree_snapshot = Carried::TreeSnapshot(wire::encode_snapshot(&tree_snapshot));
                self.net.send_in_parts(now, (id, boot), link, tree_snapshot, self.options.snapshot_parts);
            }
            Effect::Close { link, reason } => self.net.close(now, (id, boot), link, &reason),
            Effect::Members(_) => {}
            Effect::StoreKeyring(keyring) => self.store_keyring(id, keyring),
            Effect::StoreFirstKeyring(keyring) => self.store_first_keyring(id, keyring),
            Effect::ActionDone { result, .. } => self.acted(id, result),
            Effect::Observe(observation) => self.observed(id, &observation),
            Effect::Halt(reason) => self.halted(id, reason),
        }
    }

    fn work(&mut self, id: i64, job: Job) {
        let mut nodes = 0;
        let Some(result) = job.run(&mut || nodes += 1) else { return };
        let delay = match self.options.slowness {
            Some(slowness) => nodes * slowness.node_time,
            None => self.disk_prng.between(MS / 10, 60 * MS),
        };
        self.event_queue.after(delay, Event::Worked { node: id, boot: self.node(id).boot, result });
    }

    /// Reads the logs while the storage continues. The result has their content at the end of the read.
    fn read_logs(&mut self, id: i64, link: LinkId, read: impl FnOnce(&Storage) -> LogsRead) {
        let (boot, delay) = (self.node(id).boot, self.disk_prng.between(MS / 10, 30 * MS));
        let Some(process) = &self.node(id).proc else { return };
        let read = read(&process.storage);
        self.event_queue.after(delay, Event::History { node: id, boot, link, read });
    }

    fn send(&mut self, id: i64, link: LinkId, packet: &QuorumPacket) {
        let now = self.event_queue.now();
        let boot = self.node(id).boot;
        // A leader's last proposal goes to its successor alone, and not to its own log.
        if packet.kind == PacketType::Proposal
            && self.node(id).proc.as_ref().is_some_and(|process| process.leading == Some(packet.zxid.epoch()))
            && let Some(bytes) = &packet.data
        {
            self.oracles.proposed(id, &Entry::new(packet.zxid, bytes), false, now);
        }
        if let Some(peer_status) = self.peer_status(id) {
            self.oracles.sent(Process { node: id, boot }, link, packet, &peer_status);
        }
        if packet.kind == PacketType::Ack && self.oracle_prng.chance(10) {
            self.check_durable(id, packet.zxid);
        }
        let is_plain = self
            .options
            .java_like
            .is_some_and(|java| id == java || self.net.peer_of(id, boot, link) == Some(java));
        let bytes = match packet.kind {
            _ if is_plain => wire::encode_packet(&wire::as_java(packet)),
            PacketType::UpToDate if !self.options.heartbeat_links => {
                wire::encode_packet(&wire::without(packet, |name| name == "heartbeats"))
            }
            _ => wire::encode_packet(packet),
        };
        self.net.send(now, (id, boot), link, Carried::Packet(bytes));
    }

    fn persist(&mut self, id: i64, io: zk_core::effect::IoId, op: zk_core::effect::PersistOp) {
        // A standalone server goes on in later epochs by itself.
        let alone = self.options.standalone;
        let leads = |process: &crate::node::Proc, epoch| {
            process.leading.or(process.led) == Some(epoch) || alone && process.leading.is_some()
        };
        if let zk_core::effect::PersistOp::Append { zxid, bytes, .. } = &op
            && self.node(id).proc.as_ref().is_some_and(|process| leads(process, zxid.epoch()))
        {
            self.oracles.proposed(
                id,
                &Entry::new(*zxid, bytes),
                self.options.standalone,
                self.event_queue.now(),
            );
        }
        if matches!(&op, zk_core::effect::PersistOp::Marker(Marker::Resync { .. } | Marker::GiveUp { .. })) {
            self.node_mut(id).wiped = true;
        }
        let holds_tree = |process: &crate::node::Proc| {
            process.storage.snapshot.is_some() || process.shared.tree.read().last_processed() != Zxid::ZERO
        };
        if matches!(op, zk_core::effect::PersistOp::Load { .. })
            && self.node(id).proc.as_ref().is_some_and(holds_tree)
        {
            self.oracles
                .check(Err(Violation::new("OneTree", format!("{id} reads its disk beside the old tree"))));
        }
        if let Some(process) = &mut self.node_mut(id).proc {
            process.storage.push(io, op);
        }
    }

    fn close_clients(&mut self, id: i64) {
        let Some(process) = &mut self.node_mut(id).proc else { return };
        for (conn, server) in process.conns.iter().filter(|(_, server)| server.registered) {
            server.inbox.push(ClientMessage::Close);
            process.waken.insert(*conn);
        }
    }

    fn observed(&mut self, id: i64, observation: &Observation) {
        match observation {
            Observation::Serving { epoch, .. } => {
                self.begins_to_serve(id, *epoch);
                self.step_taken(Step::Serving, id, None);
            }
            // If the damaged member leads, its digests fit no intact member.
            Observation::DigestMismatch { .. } if !self.oracles.damaged.is_empty() => {}
            Observation::DigestMismatch { .. } if self.node(id).damage.has_wrong_snapshot => {}
            Observation::DigestMismatch { zxid, expected, actual } => {
                let text = format!("{id} at {zxid}: its leader predicted {expected:x}, it has {actual:x}");
                self.oracles.check(Err(Violation::new("DigestPredicted", text)));
            }
            Observation::Synchronizing { peer, mode, .. } => {
                match *mode {
                    SyncMode::Diff => self.counters.diffs += 1,
                    SyncMode::DiffFromLogs => self.counters.logged_diffs += 1,
                    SyncMode::Trunc => self.counters.truncs += 1,
                    SyncMode::Snap => self.counters.snaps += 1,
                }
                self.step_taken(Step::Synchronizing, id, Some(peer.0));
            }
            Observation::RoleChanged { .. } => {
                self.node_mut(id).proc.iter_mut().for_each(|process| process.led = None);
                self.step_taken(Step::RoleChanged, id, None);
            }
            Observation::LogLine(text) if text.contains("`zk-server resign`") => {
                self.node_mut(id).advice = Some(text.to_string());
            }
            Observation::LeftRole { why, .. } => {
                self.oracles.check(self.oracles.busy.left_role(id, why));
                if let Some(process) = &mut self.node_mut(id).proc {
                    process.led = process.leading.take();
                }
            }
            Observation::SnapshotStarted { .. } => {
                self.counters.snapshots += 1;
                self.step_taken(Step::SnapshotStarted, id, None);
            }
            Observation::SessionExpired { .. } => self.counters.expired += 1,
            Observation::EpochAccepted(_) => self.step_taken(Step::EpochAccepted, id, None),
            Observation::EpochCurrent(_) => self.step_taken(Step::EpochCurrent, id, None),
            Observation::Configured { members } => {
                self.counters.reconfigs += 1;
                self.oracles.configured(id, members);
                self.step_taken(Step::Configured, id, None);
            }
            // The transcript has the leader's line about the synchronization.
            Observation::Receiving { .. } | Observation::Received => return,
            Observation::ElectionFinished { .. }
            | Observation::HandOverLogged(_)
            | Observation::LinkFault { .. }
            | Observation::DiskFault(_)
            | Observation::Diverged(_)
            | Observation::SlowDisk { .. }
            | Observation::DiskRecovered
            | Observation::Committed { .. }
            | Observation::Acknowledged { .. }
            | Observation::Audited(_)
            | Observation::QuotaExceeded { .. }
            | Observation::MemoryGuard { .. }
            | Observation::QuorumDiskGuard { .. }
            | Observation::DiskHeadroom(_)
            | Observation::LogLine(_) => {}
        }
        self.transcribe(id, observation);
    }

    fn transcribe(&mut self, id: i64, observation: &Observation) {
        if self.transcript.is_some() {
            self.say(&format!("{id} {}", observation_line(observation)));
        }
        if self.trace.keeps_lines() {
            let now = self.event_queue.now();
            self.trace.note(now, &format!("{id} {}", observation_line(observation)));
        }
    }

    fn begins_to_serve(&mut self, id: i64, epoch: Epoch) {
        self.oracles.serves(id);
        self.oracles.busy.is_watched |= self.options.only_busy
            && self
                .options
                .machines()
                .all(|id| self.peer_status(id).is_some_and(|peer_status| peer_status.serving));
        let role = self.peer_status(id).map(|peer_status| peer_status.role);
        // The tree has just taken the history in; the oracles must have it before they judge the leader.
        self.check_applied(id);
        let node = self.node_mut(id);
        node.wiped = false;
        node.damage.is_open &= !node.damage.is_loaded;
        node.has_served = true;
        let process = Process { node: id, boot: node.boot };
        let leads = matches!(role, Some(Role::Leading | Role::Standalone));
        if let Some(running) = &mut node.proc {
            running.leading = leads.then_some(epoch);
        }
        if role == Some(Role::Leading) {
            self.oracles.established(process, epoch);
        }
    }

    /// A packet reaches a member: a line of the transcript, unless it is the small talk of a healthy link.
    pub(super) fn say_event(&mut self, id: i64, link: LinkId, event: &LinkEvent) {
        if self.transcript.is_none() || !self.show_packets {
            return;
        }
        let from =
            self.net.peer_of(id, self.node(id).boot, link).map_or("?".to_owned(), |peer| peer.to_string());
        let line = match event {
            LinkEvent::Packet(packet) if packet.kind == PacketType::Ping => return,
            LinkEvent::Proposal { txn, .. } => format!("{from}->{id} Proposal {}", txn.zxid()),
            LinkEvent::Packet(packet) => format!("{from}->{id} {:?} {}", packet.kind, packet.zxid),
            LinkEvent::Commits { first, last } => format!("{from}->{id} Commit {first} to {last}"),
            LinkEvent::History(_) | LinkEvent::Offer(_) => return,
            LinkEvent::Snapshot(tree) => format!("{from}->{id} image {}", tree.last_processed()),
            LinkEvent::Closed { reason } => format!("{id} link closed: {reason}"),
            LinkEvent::Accepted
            | LinkEvent::AcceptedObserver
            | LinkEvent::Connected
            | LinkEvent::Progress => return,
        };
        self.say(&line);
    }

    pub(super) fn schedule_storage(&mut self, id: i64, delay: crate::clock::Nanos) {
        let boot = self.node(id).boot;
        self.event_queue.after(delay, Event::Storage { node: id, boot });
    }
}

fn observation_line(observation: &Observation) -> String {
    match observation {
        Observation::RoleChanged { role, epoch, .. } => format!("role {role}, currentEpoch {epoch}"),
        Observation::ElectionFinished { leader, zxid } => format!("elected {leader} at {zxid}"),
        Observation::EpochAccepted(epoch) => format!("acceptedEpoch {epoch}"),
        Observation::EpochCurrent(epoch) => format!("currentEpoch {epoch}"),
        Observation::Synchronizing { peer, mode, from, to } => {
            format!("synchronizes {peer} by {mode} from {from} to {to}")
        }
        Observation::Serving { epoch, zxid } => format!("serving epoch {epoch} at {zxid}"),
        Observation::HandOverLogged(epoch) => format!("logged the hand-over of epoch {epoch}"),
        Observation::LeftRole { why, .. } => format!("left its role: {why}"),
        Observation::LinkFault { peer, why } => format!("link fault with {peer}: {why}"),
        Observation::DigestMismatch { zxid, .. } => format!("digest mismatch at {zxid}"),
        Observation::DiskFault(text) => format!("disk fault: {text}"),
        Observation::SlowDisk { .. } => "has a slow disk".to_owned(),
        Observation::DiskRecovered => "takes clients again".to_owned(),
        Observation::SnapshotStarted { zxid } => format!("snapshot at {zxid}"),
        Observation::SessionExpired { session, .. } => format!("session {session} expired"),
        Observation::Audited(audited) => format!("{audited:?}"),
        Observation::Configured { members } => {
            let role = |id| if members.is_voter(id) { "" } else { ":observer" };
            let list: Vec<String> = members.members.keys().map(|id| format!("{id}{}", role(*id))).collect();
            format!("members are {} since {}", list.join(" "), Zxid(members.version))
        }
        Observation::QuotaExceeded { namespace } => format!("a quota refuses a write below /{namespace}"),
        Observation::Committed { zxid } => format!("committed {zxid}"),
        Observation::Acknowledged { by, zxid } => format!("{by} has {zxid}"),
        Observation::MemoryGuard { full, .. } => format!("memory is full: {full}"),
        Observation::QuorumDiskGuard { full } => format!("the disks of a quorum are full: {full}"),
        Observation::DiskHeadroom(report) => format!("disk headroom: {:?}", report.headroom()),
        Observation::Diverged(why) => format!("has diverged: {why}"),
        Observation::Receiving { .. } | Observation::Received => format!("{observation:?}"),
        Observation::LogLine(text) => text.to_string(),
    }
}
