//! One input into one peer, and everything that follows from it at the same moment.

use bytes::Bytes;
use zk_core::admin_actions::AdminAction;
use zk_core::effect::{Effect, PersistOp, Port, Sink};
use zk_core::input::{Input, LinkEvent, LinkId};
use zk_core::intake::InputPriority;
use zk_core::peer_status::PeerStatus;
use zk_core::shared::Service;
use zk_jute::ServerId;
use zk_jute::quorum::PacketType;

use super::World;
use crate::event::Event;
use crate::net::{Carried, Delivery, NetEvent};
use crate::oracle::{Process, Violation};
use crate::trace::FnvWriter;
use crate::wire;

/// The effects of one input, and the nodes that the core has prepared, logged and applied for it.
#[derive(Default)]
struct Step {
    effects: Vec<Effect>,
    nodes: u64,
}

impl Sink for Step {
    fn emit(&mut self, effect: Effect) {
        self.nodes += u64::from(matches!(effect, Effect::Persist { op: PersistOp::Append { .. }, .. }));
        self.effects.push(effect);
    }

    /// Unlike the server, the simulator repeats no PING here. So the chunks alone must be short enough.
    fn working(&mut self) {
        self.nodes += 1;
    }
}

impl World {
    /// Hands `input` to the peer of `id` and carries out what it causes.
    pub(crate) fn input(&mut self, id: i64, input: Input) {
        self.input_only(id, input);
        self.settle(id);
    }

    /// [`World::input`] without waking client connections.
    pub(super) fn input_only(&mut self, id: i64, input: Input) {
        let Some(process) = &mut self.node_mut(id).proc else { return };
        process.input_queues.push(InputPriority::of(&input), 1, input);
        self.take_waiting(id);
    }

    /// Hands the core the inputs that it accepts, until it is busy.
    pub(super) fn take_waiting(&mut self, id: i64) {
        let now = self.event_queue.now();
        loop {
            let Some(process) = self.node_mut(id).proc.as_mut().filter(|process| process.busy_until <= now)
            else {
                return;
            };
            let accepted = process.peer.accepted_inputs();
            if accepted.requests {
                process.input_queues.let_light_sessions_pass(zk_core::intake::InputWeight::of);
            }
            let Some(next) = process.input_queues.pop(accepted) else { return };
            self.take_in(id, next);
        }
    }

    fn take_in(&mut self, id: i64, input: Input) {
        let now = self.event_queue.now();
        let slowness = self.options.slowness;
        // A request that waits for a busy member can come after the answer to an earlier fence.
        if matches!(input, Input::Action { action: AdminAction::Unfence, .. }) {
            self.oracles.fences.lifted(id);
        }
        self.finish_keyring_write(id);
        let text = if self.trace.keeps_lines() { describe(&input) } else { String::new() };
        let node = self.node_mut(id);
        let local = node.clock.at(now);
        let Some(process) = &mut node.proc else { return };
        let mut step = Step::default();
        process.peer.handle(local, input, &mut step);
        let Step { effects, nodes } = step;
        if let Some(slowness) = slowness.filter(|_| nodes > 0) {
            process.busy_until = now + nodes * slowness.node_time;
            let free = Event::Free { node: id, boot: node.boot };
            self.event_queue.after(nodes * slowness.node_time, free);
        }
        let mut digest = FnvWriter::default();
        if self.trace.keeps_lines() {
            use std::fmt::Write as _;
            for effect in &effects {
                let _infallible = write!(digest, "{effect:?};");
            }
        }
        self.trace.step(now, id, &text, digest.0);
        self.check_memory(id);
        self.carry_out(id, effects);
    }

    fn check_memory(&mut self, id: i64) {
        let node = self.nodes.iter_mut().find(|node| node.id == id).filter(|_| self.options.little_memory);
        let Some(process) = node.and_then(|node| node.proc.as_mut()) else { return };
        let (peer_status, tree) = (process.peer.peer_status(), process.shared.tree.read());
        self.oracles.check(process.guarded.check(id, &peer_status, &tree, &self.options));
    }

    /// After an input: tells the oracles where the tree is, wakes connections, sets the next tick.
    pub(super) fn settle(&mut self, id: i64) {
        self.check_applied(id);
        self.drive_conns(id);
        self.schedule_tick(id);
        self.storage_begin(id);
    }

    pub(crate) fn peer_status(&self, id: i64) -> Option<PeerStatus> {
        self.node(id).proc.as_ref().map(|process| process.peer.peer_status())
    }

    /// Something arrives over the network.
    pub(super) fn arrive(&mut self, event: NetEvent) {
        let now = self.event_queue.now();
        if let Some(delivery) = self.net.arrive(now, event) {
            self.deliver(delivery);
        }
    }

    pub(crate) fn deliver(&mut self, delivery: Delivery) {
        match delivery {
            Delivery::Gone { from, to } => self.input(to, Input::Unreachable(ServerId(from))),
            Delivery::Vote { from, to, bytes } => self.deliver_vote(from, to, bytes),
            Delivery::Link { node, boot, id, link, carried, .. } => {
                let both = carried == Carried::Part;
                let ends = if both { self.net.ends(link) } else { vec![(node, boot, id)] };
                for (node, boot, id) in ends {
                    if self.runs(node, boot) {
                        self.deliver_link(node, boot, id, carried.clone());
                    }
                }
            }
        }
    }

    fn deliver_vote(&mut self, from: i64, to: i64, bytes: Bytes) {
        let boot = self.node(from).boot;
        self.node_mut(to).proc.iter_mut().for_each(|process| process.callers.extend([(from, boot)]));
        match wire::decode_vote(bytes) {
            Ok(notification) => self.input(to, Input::Vote { from: ServerId(from), notification }),
            Err(text) => self.oracles.check(Err(Violation::new("Codec", text))),
        }
    }

    fn deliver_link(&mut self, node: i64, boot: u64, link: LinkId, carried: Carried) {
        let event = match carried {
            Carried::Open(Port::Quorum) => LinkEvent::Accepted,
            Carried::Open(Port::ObserverMaster) => LinkEvent::AcceptedObserver,
            Carried::Opened => LinkEvent::Connected,
            Carried::Part | Carried::Bytes => LinkEvent::Progress,
            Carried::Closed(reason) => LinkEvent::Closed { reason },
            Carried::Packet(bytes) => match wire::decode_packet(&bytes) {
                Ok(packet) => {
                    self.oracles.received(Process { node, boot }, link, &packet);
                    if packet.kind == PacketType::Snap
                        && let Some(process) = &mut self.node_mut(node).proc
                    {
                        process.snap_zxid.insert(link, packet.zxid);
                    }
                    LinkEvent::Packet(packet)
                }
                Err(text) => return self.oracles.check(Err(Violation::new("Codec", text))),
            },
            Carried::TreeSnapshot(bytes) => {
                let zxid = self.node(node).proc.as_ref().and_then(|process| process.snap_zxid.get(&link));
                match wire::decode_snapshot(&bytes, zxid.copied().unwrap_or_default()) {
                    Ok(tree) => {
                        self.node(node)
                            .proc
                            .iter()
                            .filter(|_| self.options.streams_snapshots)
                            .for_each(|process| process.storage.receive(link, &bytes, &tree));
                        LinkEvent::Snapshot(Box::new(tree))
                    }
                    Err(text) => return self.oracles.check(Err(Violation::new("Codec", text))),
                }
            }
        };
        self.say_event(node, link, &event);
        self.input(node, Input::Link { link, event });
    }

    /// The tree may have moved: every transaction it took in must be the one history's.
    pub(super) fn check_applied(&mut self, id: i64) {
        let may_be_wrong = self.node(id).damage.has_wrong_snapshot;
        let Some(process) = &mut self.node_mut(id).proc else { return };
        let serves = process.shared.is_serving() || process.shared.service() == Service::ReadOnly;
        let (zxid, digest) = {
            let tree = process.shared.tree.read();
            (tree.last_processed(), tree.digest())
        };
        let before = process.applied.replace(zxid);
        if before == Some(zxid) && !may_be_wrong {
            return;
        }
        let from = before.unwrap_or(zxid).min(zxid);
        self.oracles.applied(id, from, zxid, (serves || !may_be_wrong).then_some(digest));
    }

    fn schedule_tick(&mut self, id: i64) {
        let node = self.node_mut(id);
        let (boot, clock) = (node.boot, node.clock);
        let Some(process) = &mut node.proc else { return };
        let conns = process.conns.values().filter_map(|server| server.conn.next_deadline()).min();
        let core = process.peer.next_deadline().map(|deadline| clock.when(deadline).max(process.busy_until));
        let Some(at) = core.into_iter().chain(conns.map(|deadline| clock.when(deadline))).min() else {
            return;
        };
        if process.tick_at.is_none_or(|scheduled| at < scheduled) {
            process.tick_at = Some(at);
            self.event_queue.at(at, Event::Tick { node: id, boot });
        }
    }
}

/// One line for an input; large values by their size or end only.
fn describe(input: &Input) -> String {
    match input {
        Input::Link { link, event: LinkEvent::Snapshot(tree) } => {
            format!("Link {link:?} Snapshot zxid {} digest {:x}", tree.last_processed(), tree.digest())
        }
        Input::Link { link, event: LinkEvent::Packet(packet) } => {
            let hash = crate::trace::fnv(packet.data.as_deref().unwrap_or_default());
            format!("Link {link:?} {:?} {} data {hash:016x}", packet.kind, packet.zxid)
        }
        Input::Persisted { io, result } => match result {
            Ok(zk_core::input::Persisted::Loaded(found)) => format!(
                "Persisted {io:?} Loaded image {} last {} epochs {}/{} {:?}",
                found.tree.last_processed(),
                found.last_logged,
                found.accepted,
                found.current,
                found.history
            ),
            Ok(zk_core::input::Persisted::Done) => format!("Persisted {io:?}"),
            Ok(zk_core::input::Persisted::RepairLog(log_repair)) => {
                format!("Persisted {io:?} {log_repair:?}")
            }
            Ok(zk_core::input::Persisted::Trusted(trusted)) => format!("Persisted {io:?} {trusted:?}"),
            Err(error) => format!("Persisted {io:?} {error}"),
        },
        other => format!("{other:?}"),
    }
}
