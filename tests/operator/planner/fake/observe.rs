//! What an adapter would see of the fake ensemble.

use std::collections::{BTreeMap, BTreeSet};

use zk_member_api::{DataProblem, DataState, EpochEnd};
use zk_plan::{
    Digest, DiskState, Ensemble, Layout, MemberId, MemoryStatus, Node, Observed, ObservedMember, OwnCaState,
    Process, ResyncReport, Role, SecretContents, SelfCheck, ServerStatus, Zxid, secrets_of,
};

use super::{Fake, FakeMember, State};

pub(super) fn layout() -> Layout {
    Layout::Machine { base_port: 2181, root: "/zoo".to_owned(), secrets: "/secrets".to_owned() }
}

impl Fake {
    /// What an adapter would see now.
    pub(crate) fn observe(&mut self) -> Observed {
        self.record_absences();
        self.read_clock();
        self.history.set_new_resource(self.is_recreated || self.ensemble.status.is_none());
        let members =
            self.members.iter().map(|(id, member)| (*id, self.observe_member(*id, member))).collect();
        // As adapters do: they look up only Secrets that members need.
        let ensemble = Ensemble::from(&self.ensemble);
        let asked = secrets_of(&ensemble).into_iter();
        let missing_secrets = asked.filter(|secret| self.missing_secrets.contains(secret)).collect();
        let layout = layout();
        let stored = self.stores().filter(|(_, store)| store.has_data());
        let stored = (self.local && self.recorded.is_none())
            .then(|| stored.map(|(id, _)| layout.address("zoo", id).name).collect());
        let mut observed = Observed {
            layout,
            membership: self.recorded.clone(),
            first_members: self.origin.first_members.clone(),
            stored,
            members,
            history: self.history.clone(),
            volumes: self.volumes.clone(),
            log_volumes: self.log_volumes.clone(),
            volume_limits: self.volume_limits(),
            nodes_off: self.disks.nodes_off.clone(),
            network: Default::default(),
            agent_runs: self.last_copy > 0,
            missing_secrets,
            secrets: SecretContents {
                users_fault: self.users_fault.clone(),
                tls_faults: self.tls_faults.clone(),
                certificates: self.certificates.clone(),
                own_ca: OwnCaState { published: None, untrusted_secret: self.untrusted_secret.clone() },
            },
            release: self.release.clone(),
            upgrade_delay: self.upgrade_delay.clone(),
            old: self.old_ensemble(),
            refusals: BTreeMap::new(),
            capacity: self.capacity,
        };
        self.tell_refusals(&mut observed);
        if let Some(misread) = self.misreading {
            misread(&mut observed);
        }
        observed.update_history(&Ensemble::from(&self.ensemble), self.now);
        self.history = observed.history.clone();
        observed
    }

    fn volume_limits(&self) -> zk_plan::VolumeLimits {
        let is_known_to_be_missing = |class: &&String| {
            self.disks.classes_are_readable && self.disks.missing_class.as_ref() == Some(class)
        };
        let class = self.ensemble.spec.storage.storage_class_name.iter();

        zk_plan::VolumeLimits {
            cut_off: self.cut_off(),
            unmounted: self
                .members
                .iter()
                .filter(|(_, it)| it.store.unmountable)
                .map(|(id, _)| *id)
                .collect(),
            tied: self.members.keys().copied().filter(|id| self.is_tied(*id)).collect(),
            missing_classes: class.filter(is_known_to_be_missing).cloned().collect(),
            free_volumes: self.disks.free_volumes.clone(),
            selected_nodes: self.disks.selected_nodes.clone(),
        }
    }

    /// A member begins on the node with its own number, and a move takes it to another.
    pub(super) fn node_name(&self, id: MemberId) -> String {
        let moved_to = self.members.get(&id).and_then(|member| member.store.node);
        format!("node-{}", moved_to.unwrap_or(id.0))
    }

    fn observe_member(&self, id: MemberId, member: &FakeMember) -> ObservedMember {
        let process = match member.state {
            State::Dead(_) if member.store.stranded => {
                Process::Stranded { needs: format!("host={}", self.node_name(id)) }
            }
            State::Dead(_) => Process::Failed { detail: "exited with 1".to_owned() },
            State::Terminating(0) if member.node_lost => Process::Lost { node: self.node_name(id) },
            State::Terminating(_) if !member.is_tolerated() => Process::Terminating,
            State::Booting(_) | State::Looking | State::Synced | State::Terminating(_) => Process::Running,
        };
        let answers = matches!(member.state, State::Looking | State::Synced | State::Terminating(_))
            && !member.node_lost;
        let server_status = (answers && member.unreachable == 0).then(|| self.server_status(id, member));
        let looks_ready = answers || member.is_on_silent_node;
        let server_ready = if self.local { server_status.is_some() } else { looks_ready };
        let node = member.store.node.unwrap_or(id.0);
        ObservedMember {
            uid: member.uid.to_string(),
            revision: member.revision.clone(),
            process,
            created_at: member.created_at,
            restarts: member.restarts,
            acked_before: member.acked_before,
            oom_killed_at: member.oom_killed_at,
            last_end: (member.restarts > 0)
                .then(|| format!("ended with exit code 1 at 2027-01-15T08:00:{:02}Z", member.restarts % 60)),
            unready: match self.sidecar_fault(member) {
                None if server_ready => None,
                None => Some("it does not answer".to_owned()),
                fault => fault,
            },
            server_ready,
            server_status,
            too_old: None,
            // Nodes 11 and 12 are in zone 1.
            node: (!self.local).then(|| Node {
                name: self.node_name(id),
                zone: Some(format!("zone-{}", if node > 10 { node / 10 } else { node })),
                fault: member.node_problem,
                is_down: member.node_lost,
            }),
        }
    }

    fn role(&self, id: MemberId, member: &FakeMember) -> Role {
        let synced = member.state == State::Synced;
        match (&member.store.fenced, synced) {
            (Some(_), _) => Role::Fenced,
            (None, false) if member.store.unusable => Role::Unusable,
            (None, false) => Role::Looking,
            (None, true) if self.leader == Some(id) => Role::Leader,
            (None, true) if self.wanted().observers.contains(&id) => Role::Observer,
            // A server outside of the configuration follows without a vote.
            (None, true) => Role::Follower,
        }
    }

    fn digests(&self, member: &FakeMember, logged: i64) -> Vec<Digest> {
        let digest = |zxid: i64| Digest {
            zxid: Zxid(zxid),
            digest: format!("{:#x}", zxid.cast_unsigned() ^ (member.store.data << 48)),
            version: 2,
        };
        let nothing = member.store.no_history || member.store.unusable;
        if nothing { Vec::new() } else { [logged & !127, logged].map(digest).into() }
    }

    /// An epoch without a transaction has no row.
    fn epochs(&self, logged: i64) -> Vec<EpochEnd> {
        let ends = self.epoch_ends.iter().copied().chain([logged.max(self.epoch << 32)]).map(Zxid);
        let row = |zxid: Zxid| EpochEnd { zxid, began_ms: Some(zxid.epoch()) };
        ends.filter(|zxid| zxid.counter() != 0).map(row).collect()
    }

    /// The data may take half of the limit. A leader decides by the smallest voter.
    fn memory(&self, member: &FakeMember, leads: bool) -> MemoryStatus {
        const NODE_BYTES: u64 = 25_273_532_416;

        let limit_bytes = member.memory_limit.unwrap_or(NODE_BYTES);
        let voters = if leads { self.wanted().voters } else { BTreeSet::new() };
        let limits = voters.iter().filter_map(|id| self.members.get(id)?.memory_limit);
        let data_max_bytes = limits.fold(limit_bytes, u64::min) / 2;
        let full = leads && self.data_bytes >= data_max_bytes;
        MemoryStatus { limit_bytes, data_bytes: self.data_bytes, data_max_bytes, full }
    }

    fn server_status(&self, id: MemberId, member: &FakeMember) -> ServerStatus {
        let mut membership = self.wanted();
        if let Some(voters) = &member.first_voters
            && self.recorded.is_none()
            && !member.store.has_data()
        {
            membership.voters = voters.clone();
        }

        let synced = member.state == State::Synced;
        let leads = synced && self.leader == Some(id);
        let all_synced = |ids: &BTreeSet<MemberId>| -> Vec<MemberId> {
            let is = |id: &&MemberId| self.members.get(*id).is_some_and(|m| m.state == State::Synced);
            if leads { ids.iter().filter(is).copied().collect() } else { Vec::new() }
        };
        let store = &member.store;
        let logged = match (store.no_history, store.empty || store.unusable) {
            (true, _) => -1,
            (_, true) => 0,
            _ => store.until.unwrap_or(self.zxid - member.lag),
        };
        let epoch = if store.empty { 0 } else { self.epoch };
        let mut server_status = ServerStatus {
            version: "0.5.0".to_owned(),
            boot_id: member.boot.to_string(),
            my_id: id,
            role: self.role(id, member),
            leader_id: if synced { self.leader } else { None },
            accepted_epoch: epoch,
            current_epoch: epoch,
            accepted_epoch_disk: Some(epoch),
            current_epoch_disk: Some(epoch),
            epoch_files_error: member.epoch_files_error.clone(),
            zxid_logged: Zxid(logged),
            zxid_committed: Zxid(self.zxid),
            zxid_applied: Zxid(logged),
            synced,
            voters: membership.voters.iter().copied().collect(),
            observers: membership.observers.iter().copied().collect(),
            synced_voters: all_synced(&membership.voters),
            synced_observers: all_synced(&membership.observers),
            config_version: Zxid(membership.version.0 + member.config_version),
            digests: self.digests(member, logged),
            digest_mismatches: member.mismatches,
            disk_free_bytes: if store.disk_low { 1 << 20 } else { 500 << 30 },
            disk_total_bytes: 1000 << 30,
            disk_state: if store.disk_critical { DiskState::Critical } else { DiskState::Unknown },
            memory: self.memory(member, leads),
            fenced: store.fenced.is_some(),
            fence_reason: store.fenced.clone(),
            doubt: store.in_doubt.then(|| "another member has another tree".to_owned()),
            promised: store.promised.or(member.vote_bound),
            no_history: store.no_history,
            zone: member.zone.clone(),
            reload: member.reload_status(),
            zxid_appended: Zxid(if leads { self.zxid } else { logged }),
            epochs: self.epochs(logged),
            absences: self.reported_absences(member),
            set_aside: store.set_aside.clone(),
            diverged: store.diverged,
            trusted: store.trusted,
            heals_alone: store.heals_alone,
            secret_session_passwords: true,
            ..ServerStatus::default()
        };
        server_status.resync = store.resync.map(|(phase, since)| ResyncReport {
            phase,
            decided_ms_ago: u64::try_from(self.now.duration_since(since).as_millis()).expect("the past"),
            ..ResyncReport::default()
        });
        if store.unusable {
            let state = if store.diverged { DataState::Diverged } else { DataState::Damaged };
            report_problem(&mut server_status, state, "history has a gap after 0x100000007");
        }
        self.tell_wait(member, &mut server_status);
        self.tell_disk(id, &mut server_status);
        server_status.self_check = self_check(member, server_status.resync.as_ref());
        if self.ensemble.spec.old_ensemble().is_some() {
            self.migrating(member, &mut server_status);
        }
        if let Some(lie) = member.lie {
            lie(&mut server_status);
        }
        server_status
    }
}

/// Sets the fields as a server does.
pub(crate) fn report_problem(server_status: &mut ServerStatus, state: DataState, cause: &str) {
    let advice = (state != DataState::Unverified).then(|| "change no file".to_owned());
    let prefix = advice.as_ref().map(|advice| format!("{advice}. Cause: ")).unwrap_or_default();
    server_status.data_error = Some(prefix + cause);
    server_status.data_problem = Some(DataProblem { state, cause: cause.to_owned(), advice });
}

/// For a minute after a resync, the last check may be one of the old files.
fn self_check(member: &FakeMember, resync: Option<&ResyncReport>) -> SelfCheck {
    let unchecked_ms = resync.map(|resync| resync.decided_ms_ago + 1_000).filter(|ms| *ms < 60_000);
    match unchecked_ms.filter(|_| !member.old_faults.is_empty()) {
        Some(ms) => SelfCheck { checked_ms_ago: Some(ms), faults: member.old_faults.clone() },
        None => SelfCheck { checked_ms_ago: Some(0), faults: member.faults.clone() },
    }
}
