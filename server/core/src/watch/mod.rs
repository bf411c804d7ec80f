//! Watches (upstream `WatchManager`): which connections watch which paths, and which of them get an event.
//!
//! Two tables as upstream: data watches (exists, getData) and child watches (getChildren). Persistent watches stand in
//! both, persistent recursive ones in the data table only, where they are found by walking up from the changed path.
//! Standard watches fire once. An event is delivered only to a connection that may read the node at that moment; for a
//! deleted node its last ACL decides, for a child event the parent's.
//!
//! The manager knows each connection's identities for that reason: [`WatchManager::set_auth`] after every successful
//! `addAuth`, and each read that sets a watch brings them along. Lock order: tree, then watches.
//!
//! It imports neither the protocol nor the client connections.

mod changes;
mod events;
mod groups;
mod moving;
mod recent;
mod report;
mod table;

use std::collections::HashMap;
use std::sync::Arc;

pub(crate) use changes::{Changes, Listener, Unheard};
pub use events::{Burst, Delivery, EventKind, Events};
use foldhash::fast::FixedState;
use groups::Groups;
pub(crate) use moving::Arriving;
use parking_lot::{Mutex, MutexGuard};
pub(crate) use recent::RecentChange;
use recent::RecentChanges;
pub use report::{WatchesSummary, by_path, by_session};
pub use table::WatchMode;
use table::{Modes, WatchTable};
use zk_jute::consts::perms;
use zk_jute::records::Id;
use zk_jute::{ErrorCode, SessionId, Zxid};

use crate::config::Rules;
use crate::ids::ConnId;
use crate::znode::path::parent;
use crate::znode::{AclVerdicts, SharedAcl, check_acl};

/// One of the two tables.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WatchSet {
    Data,
    Child,
}

/// What `checkWatches` and `removeWatches` can name (upstream `Watcher.WatcherType`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WatcherType {
    Children,
    Data,
    Any,
    Persistent,
    PersistentRecursive,
}

impl WatcherType {
    /// `None` for a number that upstream does not know.
    pub const fn from_i32(raw: i32) -> Option<Self> {
        Some(match raw {
            1 => Self::Children,
            2 => Self::Data,
            3 => Self::Any,
            4 => Self::Persistent,
            5 => Self::PersistentRecursive,
            _ => return None,
        })
    }
}

/// The session and the identities of a connection.
#[derive(Clone, Debug)]
struct Reader {
    session: SessionId,
    ids: Vec<Id>,
}

/// Watches of a connection that are removed before others get the lock: some hundred microseconds.
const REMOVED_AT_ONCE: usize = 1024;

/// Forgets a connection and everything it watched.
pub fn remove_conn(watches: &Mutex<WatchManager>, conn: ConnId) {
    let mut watches = watches.lock();
    while !watches.remove_some(conn) {
        MutexGuard::bump(&mut watches);
    }
}

/// All watches of one server. Bound: `Self::admit`. Every watch goes with its connection.
#[derive(Debug, Default)]
pub struct WatchManager {
    data: WatchTable,
    child: WatchTable,
    readers: HashMap<ConnId, Reader, FixedState>,
    /// What ACLs mean.
    rules: Rules,
    /// Counted bytes at which connections get no more watches.
    limit: Option<usize>,
    refused: u64,
    groups: Groups,
    pub(crate) recent: RecentChanges,
    /// Which connections may read the nodes of this transaction.
    verdicts: (Zxid, AclVerdicts<ConnId>),
}

impl Listener for WatchManager {
    fn changed(&mut self, change: RecentChange, path: &Arc<str>, events: &mut Events) {
        if !self.is_empty() {
            self.fire(&change, path, events);
        }
        self.recent.push(change, path);
    }
}

impl WatchManager {
    /// Events go to those whom `rules` let read the node.
    pub fn set_rules(&mut self, rules: Rules) {
        self.rules = rules;
    }

    /// Counted bytes of all watches.
    pub const fn footprint(&self) -> usize {
        self.data.footprint() + self.child.footprint()
    }

    pub(crate) const fn set_limit(&mut self, bytes: usize) {
        self.limit = Some(bytes);
    }

    /// Whether `conn` may add watches. At the limit, connections with fewer watches than the average go on, up to an
    /// eighth more. So one client cannot take the watches of all others.
    fn admit(&mut self, conn: ConnId) -> Result<(), ErrorCode> {
        let Some(limit) = self.limit.filter(|limit| self.footprint() >= *limit) else { return Ok(()) };
        let (own, all) = (self.count_of(conn), self.count());
        if own * self.readers.len() < all && self.footprint() < limit + limit / 8 {
            return Ok(());
        }
        self.refused += 1;
        Err(ErrorCode::SystemError)
    }

    /// As [`Self::admit`], for the watches that a session had at another connection. The limit of its application does
    /// not apply, because a client ignores their refusal.
    pub(crate) fn admit_again(&mut self, conn: ConnId) -> Result<(), ErrorCode> {
        self.forget_count(conn);
        self.admit(conn)
    }

    /// `conn` adds watches that the limit of its application does not count one by one.
    pub(crate) fn forget_count(&mut self, conn: ConnId) {
        self.groups.forget_count(conn);
    }

    /// As [`Self::admit`], for one watch. `has` tells whether the connection has that watch already.
    pub(crate) fn admit_one(
        &mut self,
        conn: ConnId,
        has: impl FnOnce(&Self) -> bool,
    ) -> Result<(), ErrorCode> {
        let Self { groups, data, child, .. } = self;
        if !groups.admits(conn, |conn| data.len_of(conn) + child.len_of(conn)) && !has(self) {
            return Err(ErrorCode::QuotaExceeded);
        }
        self.admit(conn)
    }

    /// Counts the watches of `conn` towards these [accounts](crate::client::Account), each with its name and its limit.
    pub(crate) fn set_accounts<'a>(
        &mut self,
        conn: ConnId,
        accounts: impl Iterator<Item = (&'a Arc<str>, Option<usize>)>,
    ) {
        self.groups.leave(conn);
        accounts.for_each(|(name, limit)| self.groups.join(conn, name, limit));
    }

    /// The watches of one connection in both tables.
    pub fn count_of(&self, conn: ConnId) -> usize {
        self.data.len_of(conn) + self.child.len_of(conn)
    }

    /// The same for all connections of an account.
    pub fn count_of_account(&self, name: &str) -> usize {
        self.groups.conns(name).map(|conn| self.count_of(conn)).sum()
    }

    /// The connection with the most watches, its session, and their number.
    pub(crate) fn heaviest(&self) -> Option<(ConnId, SessionId, usize)> {
        let conns = self.data.by_conn().keys().chain(self.child.by_conn().keys());
        let (count, conn) = conns.map(|conn| (self.count_of(*conn), *conn)).max()?;
        // A connection without a reader is closed, and gives its watches up.
        Some((conn, self.readers.get(&conn)?.session, count))
    }

    /// How many requests got no watch because of the limit.
    pub const fn refused(&self) -> u64 {
        self.refused
    }

    /// Sets the session and identities of `conn`. Call it after a successful `auth` packet, with all identities.
    pub fn set_auth(&mut self, conn: ConnId, session: SessionId, ids: &[Id]) {
        self.readers.insert(conn, Reader { session, ids: ids.to_vec() });
    }

    /// A connection is about to watch. `ids` are those it had when it asked, and count only if it is not known yet: it may have proved
    /// more since.
    pub(crate) fn record_reader(&mut self, conn: ConnId, session: SessionId, ids: &[Id]) {
        if self.readers.get(&conn).is_none_or(|reader| reader.session != session) {
            self.set_auth(conn, session, ids);
        }
    }

    /// Adds one watch to one table.
    pub fn add(&mut self, set: WatchSet, path: &Arc<str>, conn: ConnId, mode: WatchMode) {
        match set {
            WatchSet::Data => self.data.add(path, conn, mode),
            WatchSet::Child => self.child.add(path, conn, mode),
        }
    }

    /// `addWatch`: a persistent watch is for data and children, a recursive one is found through the data table.
    pub fn add_persistent(&mut self, path: &Arc<str>, conn: ConnId, mode: WatchMode) {
        self.data.add(path, conn, mode);
        if mode != WatchMode::PersistentRecursive {
            self.child.add(path, conn, mode);
        }
    }

    /// True if `conn` has a watch of that type on exactly `path`.
    pub fn contains(&self, path: &str, conn: ConnId, kind: WatcherType) -> bool {
        let (data, child) = (self.data.modes(path, conn), self.child.modes(path, conn));
        match kind {
            WatcherType::Children => child.has(WatchMode::Standard),
            WatcherType::Data => data.has(WatchMode::Standard),
            WatcherType::Any => data != Modes::NONE || child != Modes::NONE,
            WatcherType::Persistent => data.has(WatchMode::Persistent),
            WatcherType::PersistentRecursive => data.has(WatchMode::PersistentRecursive),
        }
    }

    /// Removes the watches of that type that `conn` has on exactly `path`; false if there were none.
    pub fn remove(&mut self, path: &str, conn: ConnId, kind: WatcherType) -> bool {
        let one = |mode| Modes::NONE.with(mode);
        match kind {
            WatcherType::Children => self.child.remove(path, conn, one(WatchMode::Standard)),
            WatcherType::Data => self.data.remove(path, conn, one(WatchMode::Standard)),
            WatcherType::Any => {
                self.child.remove(path, conn, Modes::ALL) | self.data.remove(path, conn, Modes::ALL)
            }
            WatcherType::Persistent => {
                let persistent = one(WatchMode::Persistent);
                self.child.remove(path, conn, persistent) | self.data.remove(path, conn, persistent)
            }
            WatcherType::PersistentRecursive => {
                self.data.remove(path, conn, one(WatchMode::PersistentRecursive))
            }
        }
    }

    /// Forgets a connection and some of what it watched; true once that is all. A million watches take a second, and
    /// other connections must not wait that long.
    pub(crate) fn remove_some(&mut self, conn: ConnId) -> bool {
        self.readers.remove(&conn);
        self.groups.leave(conn);
        self.data.remove_some(conn, REMOVED_AT_ONCE) && self.child.remove_some(conn, REMOVED_AT_ONCE)
    }

    /// True if nothing is watched.
    pub fn is_empty(&self) -> bool {
        self.data.is_empty() && self.child.is_empty()
    }

    fn fire(
        &mut self,
        RecentChange { zxid, kind, acl, parent_acl, .. }: &RecentChange,
        path: &Arc<str>,
        events: &mut Events,
    ) {
        if self.verdicts.0 != *zxid {
            self.verdicts = (*zxid, AclVerdicts::default());
        }
        let heard = self.data.trigger(path);
        self.deliver(*kind, path, acl, &heard, &[], events);
        if *kind == EventKind::Deleted {
            // A connection that watched the data and the children hears it once.
            let children = self.child.trigger(path);
            self.deliver(*kind, path, acl, &children, &heard, events);
        }
        if let Some(parent_acl) = parent_acl {
            self.children_changed(parent(path).unwrap_or("/"), parent_acl, events);
        }
    }

    fn children_changed(&mut self, parent: &str, acl: &SharedAcl, events: &mut Events) {
        let heard = self.child.trigger(parent);
        if !heard.is_empty() {
            self.deliver(EventKind::ChildrenChanged, &parent.into(), acl, &heard, &[], events);
        }
    }

    /// `heard` and `told` are in order of connections.
    fn deliver(
        &mut self,
        kind: EventKind,
        path: &Arc<str>,
        acl: &SharedAcl,
        heard: &[ConnId],
        told: &[ConnId],
        events: &mut Events,
    ) {
        let may_read = |conn: &ConnId| {
            let ids = self.readers.get(conn).map_or(&[][..], |reader| &reader.ids);
            check_acl(acl, perms::READ, ids, &self.rules).is_ok()
        };
        let verdicts = &mut self.verdicts.1;
        let wanted = heard
            .iter()
            .filter(|conn| told.binary_search(conn).is_err() && verdicts.of(acl, **conn, || may_read(conn)));
        events.fire(|| kind.event(path), wanted.copied());
    }
}
