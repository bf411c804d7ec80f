//! The limits of single applications at one member. A connection belongs to an application by its `digest`
//! identity. It may also be a [guest](crate::client::guest::TenantMembership) of one.
//!
//! A connection pays for a request after it has taken it, and then waits until the application's rate has
//! covered all that was used up to that moment. So the connections of one application take turns.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Mutex, RwLock};
use zk_jute::records::Id;

use crate::time::Instant;

const SECOND_NS: u64 = 1_000_000_000;
/// An application that was idle may use the rate of this time at once.
const BURST_NS: u64 = SECOND_NS;
/// An application is slowed for at most this long after its flood.
const THROTTLE_MAX_MS: u64 = 10_000;

/// The sessions that so many members have admitted may all move to one.
const MEMBERS_MAX: u64 = 9;

/// Why a connection counts for an application.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::client) enum Arrival {
    /// It has logged in, and has opened its session.
    New,
    /// It has logged in, and has resumed its session.
    Resumed,
    /// It counted before, or the limits have changed.
    Present,
}

/// `None` means no limit.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct TenantLimits {
    pub requests_per_second: Option<u64>,
    pub bytes_per_second: Option<u64>,
    pub watches: Option<u64>,
    pub sessions: Option<u64>,
}

/// What an application has used. All but `sessions` only grow.
#[derive(Clone, Copy, Default, Debug)]
pub struct TenantCounts {
    pub requests: u64,
    pub bytes: u64,
    /// Requests after which their connection had to wait.
    pub delayed: u64,
    pub sessions: u64,
}

/// A token bucket, as the time at which all that was used is paid for.
#[derive(Clone, Copy, Default, Debug)]
struct TokenBucket(Instant);

impl TokenBucket {
    fn pay(&mut self, amount: u64, rate: Option<u64>, now: Instant) -> Instant {
        let Some(rate) = rate else { return now };
        let cost = u64::try_from(u128::from(amount) * u128::from(SECOND_NS) / u128::from(rate.max(1)));
        let from = self.0.0.max(now.0.saturating_sub(BURST_NS));
        self.0 = Instant(from.saturating_add(cost.unwrap_or(u64::MAX))).min(now.plus_ms(THROTTLE_MAX_MS));
        self.0
    }
}

#[derive(Default, Debug)]
struct TenantAccount {
    limits: TenantLimits,
    counts: TenantCounts,
    requests: TokenBucket,
    bytes: TokenBucket,
}

/// One application.
#[derive(Debug)]
pub struct Tenant {
    pub name: Arc<str>,
    account: Mutex<TenantAccount>,
}

impl Tenant {
    pub fn limits(&self) -> TenantLimits {
        self.account.lock().limits
    }

    pub fn counts(&self) -> TenantCounts {
        self.account.lock().counts
    }

    /// Counts one more connection. False if the limit is reached.
    pub(in crate::client) fn enter(&self, arrival: Arrival) -> bool {
        let mut account = self.account.lock();
        let most = account.limits.sessions.and_then(|most| match arrival {
            Arrival::New => Some(most),
            Arrival::Resumed => Some(most.saturating_mul(MEMBERS_MAX)),
            Arrival::Present => None,
        });
        let enters = most.is_none_or(|most| account.counts.sessions < most);
        account.counts.sessions += u64::from(enters);
        enters
    }

    pub(in crate::client) fn leave(&self) {
        self.account.lock().counts.sessions -= 1;
    }

    /// Returns when the connection may take its next request.
    pub(in crate::client) fn pay(&self, requests: u64, bytes: u64, now: Instant) -> Instant {
        let account = &mut *self.account.lock();
        let TenantAccount { limits, counts, .. } = account;
        let next = account.requests.pay(requests, limits.requests_per_second, now);
        let next = next.max(account.bytes.pay(bytes, limits.bytes_per_second, now));

        counts.requests += requests;
        counts.bytes += bytes;
        counts.delayed += if next > now { requests } else { 0 };
        next
    }
}

/// One application, as its record has it.
#[derive(Debug, Default)]
pub struct TenantSpec {
    pub path: String,
    /// The `digest` identities of its passwords.
    pub logins: Vec<String>,
    pub guests: Vec<Id>,
    pub limits: TenantLimits,
}

#[derive(Default, Debug)]
struct TenantTable {
    by_identity: BTreeMap<String, Arc<Tenant>>,
    /// For each guest, the applications that list it.
    hosts: BTreeMap<Id, Vec<Arc<Tenant>>>,
}

/// All applications with limits.
#[derive(Default, Debug)]
pub struct Tenants {
    table: RwLock<TenantTable>,
    /// Changes with the table, so that a connection need not look into it.
    version: AtomicU64,
}

impl Tenants {
    /// Replaces the table. An application keeps its counts. If two have the same password, the first gets it.
    pub fn set(&self, wanted: impl IntoIterator<Item = TenantSpec>) {
        let (known, mut table) = (self.all(), TenantTable::default());
        for TenantSpec { path, logins, guests, limits } in wanted {
            let new = || Arc::new(Tenant { name: path.as_str().into(), account: Mutex::default() });
            let tenant = known.get(path.as_str()).cloned().unwrap_or_else(new);
            let mut account = tenant.account.lock();
            if account.limits != limits {
                *account = TenantAccount { limits, counts: account.counts, ..TenantAccount::default() };
            }

            for identity in logins {
                table.by_identity.entry(identity).or_insert_with(|| tenant.clone());
            }
            for guest in guests {
                table.hosts.entry(guest).or_default().push(tenant.clone());
            }
        }

        *self.table.write() = table;
        self.version.fetch_add(1, Ordering::Release);
    }

    /// By name.
    pub fn all(&self) -> BTreeMap<Arc<str>, Arc<Tenant>> {
        let table = self.table.read();
        let all = table.by_identity.values().chain(table.hosts.values().flatten());
        all.map(|tenant| (tenant.name.clone(), tenant.clone())).collect()
    }

    pub(in crate::client) fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    /// The application of the first identity that has one.
    pub(in crate::client) fn of(&self, ids: &[Id]) -> Option<Arc<Tenant>> {
        let table = self.table.read();
        ids.iter().filter(|id| &*id.scheme == "digest").find_map(|id| table.by_identity.get(&*id.id)).cloned()
    }

    /// The first application that lists one of `ids` as a guest, and whose chroot passes `test`. A super user
    /// is no guest.
    pub(in crate::client) fn host(&self, ids: &[Id], test: impl Fn(&str) -> bool) -> Option<Arc<Tenant>> {
        let table = self.table.read();
        let mut hosts = ids.iter().filter_map(|id| table.hosts.get(id)).flatten();
        let host = hosts.find(|host| test(&host.name))?;
        if ids.iter().any(|id| &*id.scheme == "super") {
            return None;
        }
        Some(host.clone())
    }
}
