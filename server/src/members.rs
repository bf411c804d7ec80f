//! The members and their addresses, as the core last reported them. The ports connect to these addresses, and the
//! admin commands show them.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use zk_core::config::{Configurations, HostPort, Membership, ServerLine};
use zk_jute::ServerId;

use crate::config::{Config, Home};
use crate::ensemble_id::EnsembleIds;

const RESOLVE_EVERY: Duration = Duration::from_secs(10);

/// The members. One for the process.
#[derive(Debug)]
pub struct Members {
    pub my_id: ServerId,
    /// The line of this member in `zoo.cfg`, used while no configuration contains the member.
    initial_line: Option<ServerLine>,
    home: Option<Home>,
    /// Those of `ensemble.id`.
    given_ids: Vec<String>,
    /// True while the core has the host names of another ensemble, which `known` replaces.
    is_copy: AtomicBool,
    /// `None` for a standalone server.
    known: watch::Sender<Option<Configurations>>,
    /// The address of the client port.
    client: Mutex<Option<HostPort>>,
    secure_client: Mutex<Option<HostPort>>,
    /// The configuration in the last notification of a voter.
    announced: Mutex<Option<Bytes>>,
    /// The other end of each open connection between election ports.
    election_ips: Mutex<BTreeMap<ServerId, IpAddr>>,
    election_errors: Mutex<BTreeMap<ServerId, ElectionErrors>>,
}

/// Why no votes come from another member. Each of the two dials the other, and either side can fail.
#[derive(Debug, Default)]
struct ElectionErrors {
    /// That of the last dial, if it has failed.
    dial: Option<String>,
    /// Why this member has last refused the other one.
    refusal: Option<String>,
}

impl Members {
    /// The members at the start.
    pub fn new(config: &Config) -> Arc<Self> {
        let members = Self {
            initial_line: config.own_line.clone(),
            home: config.home.clone(),
            given_ids: config.peer.ensemble_ids.clone(),
            client: Mutex::new(config.client.address.clone()),
            secure_client: Mutex::new(config.protection.secure_client_port.clone()),
            ..Self::bare(config.my_id)
        };
        config.peer.membership.clone().into_iter().for_each(|known| members.set(known));
        Arc::new(members)
    }

    /// A member without a configuration.
    pub fn bare(my_id: ServerId) -> Self {
        let (initial_line, home, given_ids, is_copy, known, client, secure_client, announced, election_ips) =
            Default::default();
        Self {
            my_id,
            initial_line,
            home,
            given_ids,
            is_copy,
            known,
            client,
            secure_client,
            announced,
            election_ips,
            election_errors: Mutex::default(),
        }
    }

    /// Replaces the known configurations. No host of a copied configuration gets past this point.
    pub fn set(&self, mut known: Configurations) {
        let adopt = |members: &Membership| self.home.as_ref()?.adopt(members, self.my_id).map(Arc::new);
        let committed = adopt(&known.committed);
        self.is_copy.store(committed.is_some(), Ordering::Relaxed);
        known.committed = committed.unwrap_or(known.committed);
        known.seen = known.seen.map(|seen| adopt(&seen).unwrap_or(seen));
        self.known.send_replace(Some(known));
    }

    /// The configuration in force, if no reconfiguration has stored its host names yet.
    pub fn adopted(&self) -> Option<Arc<Membership>> {
        self.committed().filter(|_| self.is_copy.load(Ordering::Relaxed))
    }

    /// Those of `ensemble.id`, and those of the pods that are members.
    pub(crate) fn ensemble_ids(&self) -> EnsembleIds {
        let of_pods = self.committed().and_then(|members| Home::ids_of(&members));
        EnsembleIds::of(self.given_ids.iter().cloned().chain(of_pods.unwrap_or_default()))
    }

    /// A receiver that is notified when the configurations change.
    pub fn subscribe(&self) -> watch::Receiver<Option<Configurations>> {
        self.known.subscribe()
    }

    /// The configuration in force; `None` for a standalone server.
    pub fn committed(&self) -> Option<Arc<Membership>> {
        self.known.borrow().as_ref().map(|known| known.committed.clone())
    }

    /// The line of a member, also of one that a proposed configuration adds.
    pub fn line(&self, id: ServerId) -> Option<ServerLine> {
        self.known.borrow().as_ref().and_then(|known| known.line(id).cloned())
    }

    /// The line of this member.
    pub fn own_line(&self) -> Option<ServerLine> {
        let committed = self.committed().and_then(|members| members.line(self.my_id).cloned());
        committed.or_else(|| self.initial_line.clone())
    }

    /// The hosts of all members, with those that a proposed configuration adds.
    pub fn hosts(&self) -> Vec<String> {
        let known = self.known.borrow();
        let known = known.iter().flat_map(|known| [Some(&known.committed), known.seen.as_ref()]).flatten();
        let lines = known.flat_map(|members| members.members.values()).map(|member| &member.line);
        let mut hosts: Vec<String> = lines
            .flat_map(|line| line.quorum.iter().chain(&line.election))
            .map(|at| at.host.clone())
            .collect();
        hosts.sort_unstable();
        hosts.dedup();
        hosts
    }

    /// Looks up all hosts again and again, so that the resolver has their addresses when DNS fails. A member does not dial one
    /// that has connected to it, until that one leads. Calls `unresolved` for a host without an address. Does not return.
    pub async fn keep_resolved(self: Arc<Self>, unresolved: impl Fn(&str)) {
        loop {
            for host in self.hosts() {
                // The resolver reports a failure, and keeps a late answer.
                if !matches!(timeout(Duration::from_secs(1), zk_http::resolve(&host, 0)).await, Ok(Ok(_))) {
                    unresolved(&host);
                }
            }
            sleep(RESOLVE_EVERY).await;
        }
    }

    /// The address of a member, for as long as its election port is connected. Later it may belong to another host.
    pub fn election_ip(&self, id: ServerId) -> Option<IpAddr> {
        self.election_ips.lock().get(&id).copied()
    }

    pub fn set_election_ip(&self, id: ServerId, address: Option<IpAddr>) {
        let mut election_ips = self.election_ips.lock();
        election_ips.remove(&id);
        election_ips.extend(address.map(|address| (id, address)));
    }

    /// Records how a dial of the election port of `id` has ended.
    pub(crate) fn record_dial(&self, id: ServerId, error: Option<String>) {
        self.change_election_errors(id, |errors| errors.dial = error);
    }

    /// Records that this member has refused a connection that named `id` as its sender.
    pub(crate) fn record_refusal(&self, id: ServerId, error: String) {
        self.change_election_errors(id, |errors| errors.refusal = Some(error));
    }

    /// Call it when a vote of `id` has arrived.
    pub(crate) fn forget_election_errors(&self, id: ServerId) {
        self.election_errors.lock().remove(&id);
    }

    /// A caller can name any id, so only members get an entry.
    fn change_election_errors(&self, id: ServerId, change: impl FnOnce(&mut ElectionErrors)) {
        if self.line(id).is_some() {
            change(self.election_errors.lock().entry(id).or_default());
        }
    }

    /// A sentence with the election address of `id`, and with the last errors of the connections to and from it.
    pub(crate) fn describe_contact(&self, id: ServerId) -> Option<String> {
        let addresses: Vec<String> = self.line(id)?.election.iter().map(ToString::to_string).collect();
        let addresses = addresses.join("|");
        let mut text = format!("Server {id} is at {addresses}");

        let all_errors = self.election_errors.lock();
        let Some(ElectionErrors { dial, refusal }) = all_errors.get(&id) else { return Some(text) };
        if let Some(error) = dial {
            let error = error.strip_prefix(&format!("{addresses}: ")).unwrap_or(error);
            text = format!("{text}, and the last connection to it has failed: {error}");
        }
        if let Some(error) = refusal {
            text = format!("{text}. This member has refused its last connection: {error}");
        }
        Some(text)
    }

    /// Keeps the configuration that came with a notification.
    pub fn record_announced(&self, from: ServerId, text: Option<Bytes>) {
        if self.committed().is_some_and(|members| members.is_voter(from)) {
            *self.announced.lock() = text;
        }
    }

    /// The configuration that a voter announced last.
    pub fn announced(&self) -> Option<Membership> {
        let text = self.announced.lock().clone()?;
        Membership::parse(&String::from_utf8_lossy(&text)).ok()
    }

    /// The address of the client port; `None` without one.
    pub fn client_address(&self) -> Option<HostPort> {
        self.client.lock().clone()
    }

    /// Sets the address of the client port.
    pub fn set_client_address(&self, address: Option<HostPort>) {
        *self.client.lock() = address;
    }

    /// The address of the secure client port; `None` without one.
    pub fn secure_client_address(&self) -> Option<HostPort> {
        self.secure_client.lock().clone()
    }

    pub fn set_secure_client_address(&self, address: Option<HostPort>) {
        *self.secure_client.lock() = address;
    }
}
