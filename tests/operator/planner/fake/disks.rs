//! The volumes of the fake ensemble: how they fill and grow, and what members read of them.

use std::collections::BTreeMap;

use zk_crd::Quantity;
use zk_plan::{DiskState, MemberId, ServerStatus, Volume};

use super::{Fake, State};

#[derive(Clone, Debug, Default)]
pub(crate) struct Disks {
    /// The bytes that each member stores. With 0, only the flags of a store say how full its disk is.
    pub(crate) stored: u64,
    /// Whether a file system grows only in a new pod.
    pub(crate) grow_offline: bool,
    /// The controller resizes such volumes only every so many ticks. A pod from before that does not help.
    pub(crate) resized_every: u64,
    /// Whether each volume is on a disk of its node.
    pub(crate) are_local: bool,
    /// The lost nodes that are declared to be off.
    pub(crate) nodes_off: std::collections::BTreeSet<String>,
    /// The members whose PVCs get no volume, as in a zone that takes no pods.
    pub(crate) unbound: std::collections::BTreeSet<MemberId>,
    /// The existing volumes that such PVCs would get.
    pub(crate) free_volumes: BTreeMap<MemberId, zk_plan::FreeVolume>,
    /// The members whose new PVCs wait for a volume on a failed node.
    pub(super) selected_nodes: BTreeMap<MemberId, zk_plan::SelectedNode>,
    /// A storage class that does not exist.
    pub(crate) missing_class: Option<String>,
    /// Whether the operator may read classes, and so knows of the missing one.
    pub(crate) classes_are_readable: bool,
    /// Members measure their disks only every so many ticks.
    pub(crate) measured_every: u64,
    /// The size that each member last measured.
    pub(super) measured: BTreeMap<MemberId, u64>,
    ticks: u64,
}

impl Fake {
    pub(super) fn tick_disks(&mut self) {
        // The adapter withdraws a PVC that never got a volume, if the resource has left its class.
        let is_ineffective = |id: &MemberId| {
            self.has_missing_class(*id)
                && self.ensemble.spec.storage.storage_class_name != self.disks.missing_class
        };
        for id in Vec::from_iter(self.volumes.keys().copied().filter(is_ineffective)) {
            self.renew_volume(id);
            self.delete(id);
        }
        let disks = &mut self.disks;
        disks.ticks += 1;
        for (id, volume) in &mut self.volumes {
            if disks.unbound.contains(id) {
                continue;
            }
            let member = self.members.get_mut(id);
            let is_resized = disks.ticks.is_multiple_of(disks.resized_every.max(1));
            let needs_pod = disks.grow_offline && volume.grows();
            if needs_pod && is_resized {
                volume.awaits_pod.get_or_insert(self.now);
            }
            let is_mounted_anew = |since| member.as_ref().is_none_or(|member| member.created_at >= since);
            if !needs_pod || volume.awaits_pod.is_some_and(is_mounted_anew) {
                volume.capacity = volume.requested.min(self.volume_limit);
                volume.awaits_pod.take_if(|_| disks.grow_offline);
            }
            let Some(member) = member.filter(|_| disks.stored > 0) else { continue };
            if disks.ticks.is_multiple_of(disks.measured_every.max(1))
                || matches!(member.state, State::Booting(_))
            {
                disks.measured.insert(*id, volume.capacity);
            }
            let size = *disks.measured.entry(*id).or_insert(volume.capacity);
            member.store.disk_low = disks.stored >= size / 10 * 9;
        }
    }

    /// Puts the member's last measurement into its server status, and what a leader has heard of its followers' disks.
    pub(super) fn tell_disk(&self, id: MemberId, server_status: &mut ServerStatus) {
        let followers = server_status.synced_voters.iter().filter(|voter| **voter != id);
        let full = followers.filter(|voter| self.members[*voter].store.disk_critical).count();
        let is_quorum = |count: usize| 2 * count > server_status.voters.len();
        let synced = server_status.synced_voters.len();
        server_status.quorum_disk_full = is_quorum(synced) && !is_quorum(synced - full);

        let Some(size) = self.disks.measured.get(&id).filter(|_| self.disks.stored > 0) else { return };
        (server_status.disk_total_bytes, server_status.disk_free_bytes) =
            (*size, size.saturating_sub(self.disks.stored));
        if server_status.disk_state == DiskState::Unknown && self.members[&id].store.disk_low {
            server_status.disk_state = DiskState::Low;
        }
    }

    /// Whether the member has no space for the leader's transactions.
    pub(super) fn is_full(&self, id: MemberId) -> bool {
        self.disks.stored > 0
            && self.volumes.get(&id).is_some_and(|volume| volume.capacity <= self.disks.stored)
    }

    pub(crate) fn size_in_spec(&self) -> u64 {
        let size: Quantity = self.ensemble.spec.storage.size.parse().expect("a size");
        size.bytes().try_into().expect("a small size")
    }

    pub(super) fn expand(&mut self, id: MemberId, bytes: u64) {
        let is_automatic = bytes > self.size_in_spec();
        let threshold =
            self.ensemble.spec.storage.auto_expand.as_ref().map_or(0, |auto| auto.threshold.unsigned_abs());
        let volume = self.volumes.get_mut(&id).expect("only a volume that exists grows");
        assert!(bytes > volume.capacity, "Kubernetes refuses anything less");
        assert!(bytes < volume.requested || volume.expandable != Some(false), "it grows where it can");
        // The planner rounds a share up to whole percent.
        let has_capacity = self.disks.stored > 0
            && self.disks.stored * 100 < volume.capacity * u64::from(threshold).saturating_sub(1);
        assert!(
            !is_automatic || bytes < volume.requested || !has_capacity,
            "a volume with room grows by an old reading: {volume:?}"
        );
        volume.requested = bytes;
    }

    /// The member gets a PVC from the present resource. It keeps its size, as if the user had raised that first.
    pub(super) fn renew_volume(&mut self, id: MemberId) {
        let (size, class) = (self.size_in_spec(), self.ensemble.spec.storage.storage_class_name.clone());
        let volume = self.volumes.get_mut(&id).expect("only a volume that exists is replaced");
        let size = size.max(volume.requested);
        *volume = Volume {
            requested: size,
            capacity: size,
            created_at: self.now,
            class,
            awaits_pod: None,
            is_deleted: false,
            ..volume.clone()
        };
    }

    /// Whether the member's volume has another class than the resource names.
    pub(super) fn has_other_class(&self, id: MemberId) -> bool {
        let class = &self.ensemble.spec.storage.storage_class_name;
        class.is_some() && self.volumes.get(&id).is_some_and(|volume| volume.class != *class)
    }

    pub(super) fn has_missing_class(&self, id: MemberId) -> bool {
        self.volumes
            .get(&id)
            .is_some_and(|volume| volume.class.is_some() && volume.class == self.disks.missing_class)
    }

    pub(super) fn has_deleted_claim(&self, id: MemberId) -> bool {
        self.volumes.get(&id).is_some_and(|volume| volume.is_deleted)
    }

    /// The operator ends the pod of a deleted PVC only while a quorum of the other voters takes part.
    pub(super) fn check_keeps_data(&self, id: MemberId) {
        let members = self.wanted();
        let takes_part = |other: &&MemberId| {
            **other != id && self.members.get(*other).is_some_and(|it| it.state == State::Synced)
        };
        assert!(
            !self.has_deleted_claim(id)
                || members.voters.iter().filter(takes_part).count() >= members.quorum(),
            "the operator ends the pod that keeps the data of member {id}:\n{}",
            self.picture()
        );
    }

    /// Whether only the member's node can use its volume, and that node takes no new pod.
    pub(super) fn is_tied(&self, id: MemberId) -> bool {
        self.disks.are_local && self.members[&id].node_problem.is_some()
    }

    /// The members whose volumes are on a node that does not answer.
    pub(super) fn cut_off(&self) -> BTreeMap<MemberId, String> {
        let lost = self.members.iter().filter(|(_, member)| member.node_lost);
        lost.filter(|_| self.disks.are_local).map(|(id, _)| (*id, self.node_name(*id))).collect()
    }
}
