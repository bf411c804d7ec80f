//! What client connections use without the core: the tree and the watches.
//!
//! The core's thread is the only writer of the tree. Lock order is tree, then watches, everywhere. A connection reads
//! and registers its watch under one read lock, so that no change can fall between the two.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};

use parking_lot::{Mutex, RwLock};

use crate::backlog::Backlog;
use crate::config::MemoryBudget;
use crate::pool::Pool;
use crate::session::secret::{GeneratedSecret, SessionTag};
use crate::time::Instant;
use crate::tree::DataTree;
use crate::watch::WatchManager;

/// What clients may do at this member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum Service {
    Nothing = 0,
    /// Only clients that accept read-only mode, and only reads.
    ReadOnly = 1,
    Everything = 2,
    /// The member has lost its leader a moment ago. Its connections are *parked*: they stay open, and their
    /// requests wait.
    Parking = 3,
}

/// How far the ensemble supports the extensions of ClickHouse Keeper.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[repr(u8)]
pub enum Extensions {
    /// This member or its leader lacks them.
    Absent = 0,
    /// Connections may go on using them. Another voter may lack them, so new connections do not learn of them.
    Served = 1,
    Announced = 2,
}

impl Extensions {
    pub(crate) const fn from_number(number: usize) -> Self {
        match number {
            0 => Self::Absent,
            1 => Self::Served,
            _ => Self::Announced,
        }
    }
}

/// Shared between the core and every client connection.
#[derive(Debug, Default)]
pub struct Shared {
    pub tree: RwLock<DataTree>,
    pub watches: Mutex<WatchManager>,
    pub backlog: Arc<Backlog>,
    /// For the requests of all connections that are not answered.
    pub requests: Arc<Pool>,
    /// The availability zone of this member. Empty if it is unknown.
    pub zone: RwLock<Arc<str>>,
    /// With `data.unusable=wait`: the operator lets this member replace damaged data if no request comes.
    pub heals_alone: AtomicBool,
    /// It follows a resize of the container.
    pub memory: RwLock<MemoryBudget>,
    /// The adapter sets it before it starts the core. Its lock comes last, and is never held while another is taken.
    pub session_secret: RwLock<GeneratedSecret>,
    /// An [`Extensions`].
    extensions: AtomicU8,
    /// A [`Service`].
    service: AtomicU8,
    /// See [`Self::confirmed`].
    confirmed: AtomicU64,
    /// See [`Self::is_parking_long`].
    parking_is_long: AtomicBool,
    /// See [`Self::interruptions`].
    interruptions: AtomicU64,
    /// See [`Self::snapshot_bytes`]. 0 while it is unknown.
    snapshot_bytes: AtomicU64,
    /// The disk takes no write that adds data: here, or at a follower that this leader needs for a quorum.
    pub(crate) disk_full: AtomicBool,
}

impl Shared {
    /// A handle to an empty database that does not serve yet.
    pub fn new() -> Arc<Self> {
        Arc::default()
    }

    /// What the role allows clients.
    pub fn service(&self) -> Service {
        match self.service.load(Ordering::Acquire) {
            0 => Service::Nothing,
            1 => Service::ReadOnly,
            2 => Service::Everything,
            _ => Service::Parking,
        }
    }

    pub fn extensions(&self) -> Extensions {
        Extensions::from_number(self.extensions.load(Ordering::Acquire).into())
    }

    pub(crate) fn set_extensions(&self, extensions: Extensions) {
        self.extensions.store(extensions as u8, Ordering::Release);
    }

    /// An estimate of a snapshot of the tree, at the last measurement of the disk. `None` before the member has served.
    pub fn snapshot_bytes(&self) -> Option<u64> {
        Some(self.snapshot_bytes.load(Ordering::Relaxed)).filter(|bytes| *bytes > 0)
    }

    pub(crate) fn set_snapshot_bytes(&self, bytes: u64) {
        self.snapshot_bytes.store(bytes, Ordering::Relaxed);
    }

    /// The tag for the id of a new session.
    pub(crate) fn session_tag(&self) -> Option<SessionTag> {
        self.session_secret.read().keyring().tag_in_use()
    }

    /// True while the role allows clients everything.
    pub fn is_serving(&self) -> bool {
        self.service() == Service::Everything
    }

    /// Until this time a quorum followed the leader of this member, and that leader knew which sessions are
    /// alive here. The *lease* of each connection begins then: the time in which its session cannot have
    /// expired. The member answers a session only during its lease (invariant 22).
    pub fn confirmed(&self) -> Instant {
        Instant(self.confirmed.load(Ordering::Acquire))
    }

    pub(crate) fn confirm(&self, until: Instant) {
        self.confirmed.fetch_max(until.0, Ordering::Release);
    }

    /// While connections are parked: true if handshakes wait no longer.
    pub(crate) fn is_parking_long(&self) -> bool {
        self.parking_is_long.load(Ordering::Acquire)
    }

    pub(crate) fn set_parking_long(&self, is_long: bool) {
        self.parking_is_long.store(is_long, Ordering::Release);
    }

    /// While this number stays, each change of the tree fires its watches.
    pub(crate) fn interruptions(&self) -> u64 {
        self.interruptions.load(Ordering::Acquire)
    }

    /// Call it before the tree changes without events.
    pub(crate) fn interrupt_events(&self) {
        self.interruptions.fetch_add(1, Ordering::Release);
    }

    /// Only the core calls this.
    pub(crate) fn set_service(&self, service: Service) {
        self.service.store(service as u8, Ordering::Release);
    }

    /// Everything or nothing.
    pub(crate) fn set_serving(&self, serving: bool) {
        self.set_service(if serving { Service::Everything } else { Service::Nothing });
    }
}
