//! The accessors of the world that only scripts and the administrator use.

use zk_core::peer_status::{PeerStatus, Role};
use zk_jute::{Epoch, Zxid};

use crate::net::{Carried, Delivery};
use crate::oracle::epochs;
use crate::storage::{ACCEPTED_EPOCH, CURRENT_EPOCH, store_config};
use crate::wire;
use crate::world::World;

impl World {
    /// Removes the fingerprints of the snapshots from the file `lineage` of a stopped member.
    pub(super) fn forget_checksums(&self, id: i64) {
        let (disk, config) = (&self.node(id).disk, store_config(&self.options));
        let mut lineage = zk_store::read_lineage(disk, &config);
        lineage.snapshots.clear();
        zk_store::Store::open(disk.clone(), config).record_lineage(&lineage);
    }

    /// The last transaction of each epoch in the member's file `lineage`.
    pub(super) fn recorded_epoch_ends(&self, id: i64) -> Vec<Zxid> {
        let lineage = zk_store::read_lineage(&self.node(id).disk, &store_config(&self.options));
        lineage.epochs.rows().iter().map(|row| row.zxid).collect()
    }

    /// Delivers one held message from `from` to `to`, and returns its kind.
    pub(super) fn let_one_through(&mut self, from: i64, to: i64) -> Option<String> {
        let now = self.event_queue.now();
        let delivery = self.net.deliver_one(now, from, to)?;
        let kind = kind_of(&delivery);
        self.deliver(delivery);
        self.settle_network();
        Some(kind)
    }

    /// Stops or starts the disk of a running member.
    pub(super) fn hold_disk(&mut self, id: i64, held: bool) -> Result<(), String> {
        let process = self.node_mut(id).proc.as_mut().ok_or_else(|| format!("{id} is down"))?;
        process.storage.held = held;
        if !held {
            self.storage_begin(id);
        }
        Ok(())
    }

    /// acceptedEpoch and currentEpoch as a power cut would leave them.
    pub(super) fn durable_epochs(&self, id: i64) -> (Epoch, Epoch) {
        let disk = &self.node(id).disk;
        let read = |path| disk.durable_bytes(path).as_deref().and_then(epochs::parse).unwrap_or_default();
        (read(ACCEPTED_EPOCH), read(CURRENT_EPOCH))
    }

    /// Where the log of a member ends, as far as a power cut cannot take it.
    pub(super) fn durable_end(&self, id: i64) -> Zxid {
        self.oracles.ledgers.get(&id).map_or(Zxid::ZERO, |ledger| ledger.durable_last())
    }

    /// True if a file has `text`, and the member lists it as a possible only copy.
    pub(crate) fn has_kept(&self, id: i64, text: &str) -> bool {
        let disk = &self.node(id).disk;
        let retained = zk_store::list_retained(disk, &store_config(&self.options)).unwrap_or_default();
        let is_listed = |file: &String| {
            retained
                .iter()
                .filter(|one| one.only_copy)
                .flat_map(|one| &one.paths)
                .any(|path| std::path::Path::new(file).starts_with(path))
        };
        let mut copies = disk.paths().into_iter().filter(is_listed).filter_map(|file| disk.read(&file));
        copies.any(|copy| copy.windows(text.len()).any(|bytes| bytes == text.as_bytes()))
    }

    /// Members whose process exists.
    pub(crate) fn up(&self) -> Vec<i64> {
        self.options.machines().filter(|id| self.node(*id).is_up()).collect()
    }

    /// Members that serve as leader.
    pub(crate) fn leaders(&self) -> Vec<i64> {
        let leads = |peer_status: &PeerStatus| {
            peer_status.serving && matches!(peer_status.role, Role::Leading | Role::Standalone)
        };
        self.up()
            .into_iter()
            .filter(|id| self.peer_status(*id).is_some_and(|peer_status| leads(&peer_status)))
            .collect()
    }

    /// Digest of a running member's tree.
    pub(super) fn tree_digest(&self, id: i64) -> Option<i64> {
        Some(self.node(id).proc.as_ref()?.shared.tree.read().digest())
    }

    /// Checks that every running member serves the same state under one leader. The error says what is missing.
    pub(crate) fn settled(&self) -> Result<(), String> {
        let leaders = self.leaders();
        let [leader] = leaders[..] else { return Err(format!("leaders {leaders:?}")) };
        let led = self.peer_status(leader).unwrap_or_default();
        for id in self.up() {
            let peer_status = self.peer_status(id).unwrap_or_default();
            let same = peer_status.serving
                && peer_status.current_epoch == led.current_epoch
                && peer_status.zxid_applied == led.zxid_applied
                && peer_status.zxid_logged == led.zxid_logged
                && peer_status.config_version == led.config_version
                && led.zxid_applied == led.zxid_logged
                && self.tree_digest(id) == self.tree_digest(leader);
            if !same {
                return Err(format!("{id} is {peer_status:?}, the leader {led:?}"));
            }
        }
        Ok(())
    }
}

/// The kind of a packet, or Vote, Open, Opened, Part, Image, Closed.
fn kind_of(delivery: &Delivery) -> String {
    let Delivery::Link { carried, .. } = delivery else { return "Vote".to_owned() };
    match carried {
        Carried::Open(_) => "Open".to_owned(),
        Carried::Opened => "Opened".to_owned(),
        Carried::Part | Carried::Bytes => "Part".to_owned(),
        Carried::TreeSnapshot(_) => "Image".to_owned(),
        Carried::Closed(_) => "Closed".to_owned(),
        Carried::Packet(bytes) => {
            wire::decode_packet(bytes).map_or("?".to_owned(), |packet| format!("{:?}", packet.kind))
        }
    }
}
