//! Ports that follow the line of this member when a reconfiguration changes it (upstream
//! `QuorumPeer.processReconfig`, `NIOServerCnxnFactory.reconfigure`).
//!
//! The server opens the new port before it closes the old one, and keeps the connections. If a new quorum or election
//! port cannot be opened, the old one stays open, so that other members can still reach this one. The client port
//! closes nevertheless, because clients read the new address in the configuration; upstream does the same. The server
//! then opens the new client port as soon as it is free, while upstream waits for a restart. If no host name of the
//! new address resolves, every old port stays open: a typing error in a configuration must not cut off a member.
//!
//! A line can also add or remove one of the two client ports. For example, a change from `;2181;2281` to `;;2281` closes the port
//! without TLS.
//!
//! Each port moves independently. It gives up a move when the configuration names yet another address.

use std::future::pending;
use std::sync::Arc;

use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tracing::{error, info};
use zk_core::config::{ClientPorts, Configurations, HostPort};

use super::port_kind::PortKind;
use super::port_security::PortSecurity;
use super::ports::{PendingListener, await_client, open, resolved};
use crate::config::Config;
use crate::members::Members;
use crate::ports::client_port::ClientPort;
use crate::ports::election_port::ElectionPort;
use crate::ports::quorum_port::QuorumPort;

/// What serves the connections of the ports.
pub(super) struct Servers {
    pub(super) security: PortSecurity,
    pub(super) client: Arc<ClientPort>,
    pub(super) election: Option<Arc<ElectionPort>>,
    pub(super) quorum: Option<Arc<QuorumPort>>,
    pub(super) member_thread: Handle,
}

impl Servers {
    fn serve(self: &Arc<Self>, kind: PortKind, listener: PendingListener) -> JoinHandle<()> {
        let servers = self.clone();
        let threads = match kind {
            PortKind::Client | PortKind::SecureClient => Handle::current(),
            PortKind::Election | PortKind::Quorum => self.member_thread.clone(),
        };
        threads.spawn(async move {
            match listener.await.and_then(|listener| Ok(listener.moved_here()?)) {
                Ok(listener) => listener.serve(|socket| servers.accept(kind, socket)).await,
                Err(failure) => error!(
                    error = format!("{failure:#}"),
                    "cannot listen on one address of a port; the others are open"
                ),
            }
        })
    }

    /// Accepts connections. Does not return, except for a quorum or election port of a standalone server, which has
    /// none.
    async fn accept(&self, kind: PortKind, listener: TcpListener) {
        let (client, election, quorum) = (self.client.clone(), self.election.clone(), self.quorum.clone());
        match (kind, election, quorum) {
            (PortKind::Client, ..) => client.serve(listener, self.security.client.clone()).await,
            (PortKind::SecureClient, ..) => {
                if let Some(acceptor) = &self.security.secure_client {
                    client.serve(listener, acceptor.clone()).await;
                }
            }
            (PortKind::Election, Some(port), _) => port.serve(listener).await,
            (PortKind::Quorum, _, Some(port)) => port.serve(listener, false).await,
            (PortKind::Election | PortKind::Quorum, ..) => {}
        }
    }
}

/// The open ports of one kind.
struct Port {
    kind: PortKind,
    config: Arc<Config>,
    members: Arc<Members>,
    servers: Arc<Servers>,
    /// The present address, or the last one while the port is closed for a move.
    address: Vec<HostPort>,
    /// The tasks that accept connections. Empty while the port is closed.
    accepting: Vec<JoinHandle<()>>,
    /// Aborted tasks. The port is free only when they have ended.
    closing: Vec<JoinHandle<()>>,
}

/// Accepts connections on the listeners that the start opened. From now on each port follows the line of this member.
pub(super) fn serve(
    config: &Arc<Config>,
    members: &Arc<Members>,
    servers: Servers,
    opened: Vec<(PortKind, Vec<HostPort>, Vec<PendingListener>)>,
) {
    let servers = Arc::new(servers);
    for (kind, at, listeners) in opened {
        let (config, members, servers) = (config.clone(), members.clone(), servers.clone());
        let mut port =
            Port { kind, config, members, servers, address: at, accepting: Vec::new(), closing: Vec::new() };
        port.accept(listeners);
        let changes = port.members.subscribe();
        tokio::spawn(port.follow(changes));
    }
}

impl Port {
    async fn follow(mut self, mut changes: watch::Receiver<Option<Configurations>>) {
        let (kind, members) = (self.kind, self.members.clone());
        let mut earlier_ports = self.config.storage.ports_from_line();
        let port_at_start = self.address.first().map(|address| address.port);
        let mut named = || {
            let line = members.own_line()?;
            let decided = ClientPorts::decided_by(&line, earlier_ports);
            earlier_ports = earlier_ports.with_those_in(&line);

            let follows_line = match kind {
                PortKind::Client => decided.plain,
                PortKind::SecureClient => decided.secure,
                PortKind::Election | PortKind::Quorum => true,
            };
            // A port of `zoo.cfg` stays, unless the line needs its number.
            let is_number_taken = line.client_addresses().any(|other| Some(other.port) == port_at_start);
            (follows_line || is_number_taken).then(|| kind.addresses(&line))
        };
        let mut wanted = self.address.clone();
        loop {
            let next = async {
                while changes.changed().await.is_ok() {
                    if let Some(next) = named().filter(|next| *next != wanted) {
                        return Some(next);
                    }
                }
                None
            };
            let moving = async {
                self.move_to(&wanted).await;
                pending().await
            };
            wanted = tokio::select! {
                Some(next) = next => next,
                () = moving => return,
            };
        }
    }

    /// This future may be dropped at any await. The next call finds out what is open.
    async fn move_to(&mut self, wanted: &[HostPort]) {
        let kind = self.kind;
        let is_open = !self.accepting.is_empty();
        if wanted == self.address && (is_open || wanted.is_empty()) {
            return;
        }
        if wanted.is_empty() {
            info!(port = kind.name(), address = %list(&self.address), "port closes: the line of this member no longer has it");
            return self.replace(wanted, Vec::new()).await;
        }
        if kind == PortKind::SecureClient && self.servers.security.secure_client.is_none() {
            return error!(
                address = %list(wanted),
                remedy = "correct ssl.keyStore.* and ssl.trustStore.* now, because a mistake in them stops the next start. Then restart this member",
                "the secure client port stays closed, because this server has started without usable stores for clients"
            );
        }

        resolved(&self.config, kind, wanted).await;
        // A second address with the same port cannot be opened while the old one is open.
        if wanted.iter().any(|new| self.address.iter().any(|old| old.port == new.port)) {
            self.close().await;
        }
        let old = list(&self.address);
        match open(&self.config, kind, wanted).await {
            Ok(listeners) => {
                info!(port = kind.name(), from = %old, to = %list(wanted), "port moves");
                self.replace(wanted, listeners).await;
            }
            Err(failure) if kind.is_for_clients() => {
                error!(
                    error = format!("{failure:#}"),
                    closed = %old,
                    "clients cannot connect until the new address is free"
                );
                let await_one = |address| await_client(&self.config, kind, address);
                let listeners = wanted.iter().map(await_one).collect();
                self.replace(wanted, listeners).await;
            }
            Err(failure) => {
                error!(
                    port = kind.name(),
                    address = %old,
                    error = format!("{failure:#}"),
                    "the port stays at its old address"
                );
                if self.accepting.is_empty() {
                    let again = open(&self.config, kind, &self.address).await;
                    self.accept(
                        again
                            .inspect_err(|failure| {
                                error!(error = format!("{failure:#}"), "cannot open a port")
                            })
                            .unwrap_or_default(),
                    );
                }
            }
        }
    }

    async fn replace(&mut self, at: &[HostPort], listeners: Vec<PendingListener>) {
        self.close().await;
        self.accept(listeners);
        self.address = at.to_vec();
        match self.kind {
            PortKind::Client => self.members.set_client_address(at.first().cloned()),
            PortKind::SecureClient => self.members.set_secure_client_address(at.first().cloned()),
            PortKind::Election | PortKind::Quorum => {}
        }
    }

    fn accept(&mut self, listeners: Vec<PendingListener>) {
        self.accepting =
            listeners.into_iter().map(|listener| self.servers.serve(self.kind, listener)).collect();
    }

    /// Stops accepting. Accepted connections stay open.
    async fn close(&mut self) {
        self.closing.append(&mut self.accepting);
        self.closing.iter().for_each(JoinHandle::abort);
        while let Some(task) = self.closing.last_mut() {
            // The error says that the task was aborted, which is what this function wants.
            let _ = task.await;
            self.closing.pop();
        }
    }
}

fn list(addresses: &[HostPort]) -> String {
    addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
