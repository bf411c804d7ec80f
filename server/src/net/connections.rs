//! The open client connections: counts for `maxClientCnxns` and `maxCnxns`, and the data of `cons`, `stat` and the
//! admin commands.

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher as _, RandomState};
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use tracing::warn;
use zk_core::client::ConnInfo;
use zk_core::input::ConnId;
use zk_jute::records::Id;

use super::known_client::KnownClient;
use super::log_limit::LogLimit;
use crate::mailbox::Mailbox;

/// One connection as reports see it. The task of the connection publishes its state here after each round of work.
#[derive(Debug)]
pub struct ConnView {
    pub remote: SocketAddr,
    /// The client connected to the secure port.
    pub secure: bool,
    state: Mutex<PublishedState>,
    /// The task must reset its counters. Changes only under the lock of `state`.
    reset: AtomicBool,
    client: Mutex<Arc<KnownClient>>,
    /// Set when the connection gets its session.
    mailbox: OnceLock<Arc<Mailbox>>,
    /// The task must send the client away.
    shed: AtomicBool,
}

/// The newest published state; `None` until the connection has done anything.
type PublishedState = Option<ConnInfo>;

impl ConnView {
    /// The newest published state; `None` until the connection has done anything.
    pub fn info(&self) -> Option<ConnInfo> {
        self.state.lock().clone()
    }

    /// Publishes the state.
    pub fn publish(&self, info: ConnInfo) {
        let mut state = self.state.lock();
        // A reset came during the round, and the task has not reset its counters yet.
        *state = Some(if self.reset.load(Ordering::Relaxed) { info.reset() } else { info });
    }

    pub(crate) fn client(&self) -> Arc<KnownClient> {
        self.client.lock().clone()
    }

    /// Publishes the logins. `tls` can differ from `secure`, because a port may take clients both with and without TLS.
    pub(crate) fn set_ids(&self, ids: &[Id], tls: bool) {
        *self.client.lock() = Arc::new(KnownClient::new(self.remote.ip(), tls, ids));
    }

    /// The connection has its session.
    pub(crate) fn accept(&self, mailbox: &Arc<Mailbox>) {
        self.mailbox.get_or_init(|| mailbox.clone());
    }

    pub(crate) fn was_accepted(&self) -> bool {
        self.mailbox.get().is_some()
    }

    /// Makes the task send the client away. False if it has no session, or was told before.
    pub(crate) fn shed(&self) -> bool {
        self.mailbox
            .get()
            .filter(|_| !self.shed.swap(true, Ordering::Relaxed))
            .map(|mailbox| mailbox.wake())
            .is_some()
    }

    pub(crate) fn is_shed(&self) -> bool {
        self.shed.load(Ordering::Relaxed)
    }

    /// Resets the published counters at once (`crst`), and makes the task reset its own.
    pub fn reset(&self) {
        let mut state = self.state.lock();
        self.reset.store(true, Ordering::Relaxed);
        *state = state.take().map(ConnInfo::reset);
    }

    /// Returns true once after each [`Self::reset`].
    pub fn take_reset(&self) -> bool {
        self.reset.load(Ordering::Relaxed) && {
            let _state = self.state.lock();
            self.reset.swap(false, Ordering::Relaxed)
        }
    }
}

/// All client connections.
#[derive(Debug)]
pub struct Connections {
    state: Mutex<RegistryState>,
    /// Requests of all connections that are in flight.
    requests: AtomicUsize,
    refusals: LogLimit,
}

#[derive(Debug, Default)]
struct RegistryState {
    max_per_ip: usize,
    max_total: usize,
    next: u64,
    open: BTreeMap<ConnId, Arc<ConnView>>,
    per_ip: HashMap<IpAddr, usize>,
}

/// The admission of one connection. Its place is free again when this is dropped.
#[derive(Debug)]
pub struct Admission {
    connections: Arc<Connections>,
    pub conn: ConnId,
    pub view: Arc<ConnView>,
    /// The part of this connection in [`Connections::outstanding`].
    outstanding: usize,
}

impl Admission {
    /// Sets how many requests of this connection are in flight.
    pub fn set_outstanding(&mut self, requests: usize) {
        let before = std::mem::replace(&mut self.outstanding, requests);
        if requests != before {
            // The counter wraps, so a difference below 0 subtracts.
            self.connections.requests.fetch_add(requests.wrapping_sub(before), Ordering::Relaxed);
        }
    }
}

impl Drop for Admission {
    fn drop(&mut self) {
        self.set_outstanding(0);
        let mut state = self.connections.state.lock();
        state.open.remove(&self.conn);
        let ip = self.view.remote.ip();
        if let Some(count) = state.per_ip.get_mut(&ip) {
            *count -= 1;
            if *count == 0 {
                state.per_ip.remove(&ip);
            }
        }
    }
}

impl Connections {
    /// A limit of 0 means no limit.
    pub fn new(max_per_ip: usize, max_total: usize) -> Arc<Self> {
        Arc::new(Self {
            state: Mutex::new(RegistryState { max_per_ip, max_total, ..RegistryState::default() }),
            requests: AtomicUsize::new(0),
            refusals: LogLimit::for_refusals(),
        })
    }

    /// Changes the limits. Connections beyond them stay open.
    pub fn set_limits(&self, max_per_ip: usize, max_total: usize) {
        let mut state = self.state.lock();
        (state.max_per_ip, state.max_total) = (max_per_ip, max_total);
    }

    /// Admits a connection. Its address may have `least` connections in any case. The error names the limit that is reached.
    pub fn admit(
        self: &Arc<Self>,
        remote: SocketAddr,
        secure: bool,
        least: usize,
    ) -> Result<Admission, String> {
        let mut state = self.state.lock();
        let RegistryState { max_per_ip, max_total, .. } = *state;
        if max_total > 0 && state.open.len() >= max_total {
            return Err(format!(
                "too many connections, the limit is maxCnxns={}: raise it, and the limit of open files (ulimit -n)",
                max_total
            ));
        }
        let count = state.per_ip.entry(remote.ip()).or_default();
        if max_per_ip > 0 && *count >= max_per_ip.max(least) {
            return Err(format!(
                "too many connections from this address, the limit is maxClientCnxns={}",
                max_per_ip
            ));
        }
        *count += 1;
        state.next += 1;
        let conn = ConnId(state.next);
        let view = Arc::new(ConnView {
            remote,
            secure,
            state: Mutex::default(),
            reset: AtomicBool::new(false),
            client: Mutex::default(),
            mailbox: OnceLock::new(),
            shed: AtomicBool::new(false),
        });
        state.open.insert(conn, view.clone());
        drop(state);
        Ok(Admission { connections: self.clone(), conn, view, outstanding: 0 })
    }

    /// An id for a session of the server itself, which has no socket and counts for no limit.
    pub fn internal_id(&self) -> ConnId {
        let mut state = self.state.lock();
        state.next += 1;
        ConnId(state.next)
    }

    pub fn count(&self) -> usize {
        self.state.lock().open.len()
    }

    /// The connections that have a session, and keep it here.
    pub(crate) fn with_session(&self) -> u64 {
        self.state.lock().open.values().filter(|view| view.was_accepted() && !view.is_shed()).count() as u64
    }

    /// All connections, oldest first.
    pub fn all(&self) -> Vec<Arc<ConnView>> {
        self.state.lock().open.values().cloned().collect()
    }

    /// Closes connections with a session, chosen at random. `count` gives how many, of so many. Returns their number.
    pub(crate) fn shed(&self, count: impl FnOnce(usize) -> usize) -> usize {
        let (mut all, random) = (self.all(), RandomState::new());
        all.retain(|view| view.was_accepted() && !view.is_shed());
        all.sort_by_cached_key(|view| random.hash_one(view.remote));
        all.iter().take(count(all.len())).filter(|view| view.shed()).count()
    }

    /// The requests of all connections that are in flight.
    pub fn outstanding(&self) -> usize {
        self.requests.load(Ordering::Relaxed)
    }

    /// Logs a refused connection, at a limited rate.
    pub fn log_refusal(&self, remote: SocketAddr, why: &str) {
        if let Some(since_last_line) = self.refusals.admit(remote.ip(), why) {
            warn!(%remote, error = %why, since_last_line, "client refused");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_per_address_and_in_all_are_kept_and_places_are_given_back() {
        let connections = Connections::new(2, 3);
        let at = |text: &str| text.parse::<SocketAddr>().expect("address");
        let mut first = connections.admit(at("1.1.1.1:1"), false, 0).expect("first");
        let _second = connections.admit(at("1.1.1.1:2"), false, 0).expect("second");
        assert!(
            connections
                .admit(at("1.1.1.1:3"), false, 0)
                .expect_err("third of one address")
                .contains("maxClientCnxns=2")
        );
        let _other = connections.admit(at("2.2.2.2:1"), false, 0).expect("another address");
        assert!(
            connections.admit(at("3.3.3.3:1"), false, 0).expect_err("fourth in all").contains("maxCnxns=3")
        );
        first.set_outstanding(5);
        first.set_outstanding(3);
        assert_eq!(connections.outstanding(), 3);
        drop(first);
        let again = connections.admit(at("1.1.1.1:4"), false, 0).expect("a place is free again");
        assert_eq!((connections.count(), connections.outstanding(), again.conn), (3, 0, ConnId(4)));
    }
}
