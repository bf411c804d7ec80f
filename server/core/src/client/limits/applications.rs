//! The limits of single applications at one member. A connection belongs to an application by its `digest`
//! identity. It may also be a [guest](crate::client::guest::ApplicationMembership) of one.
//!
//! A connection pays for a request after it has taken it, and then waits until the application's rate has
//! covered all that was used up to that moment. So the connections of one application take turns.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Mutex, RwLock};
use zk_jute::records::Id;

use crate::time::Instant;
use crate::tree::AccountLimits;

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

/// What has been used of an account. All but `sessions` only grow.
#[derive(Clone, Copy, Default, Debug)]
pub struct AccountCounts {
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
struct AccountState {
    limits: AccountLimits,
    counts: AccountCounts,
    requests: TokenBucket,
    bytes: TokenBucket,
}

/// Limits, and what connections have used of them. An application has an account of its own, and uses that of its
/// [tenant](crate::tree::TenantShare) together with the tenant's other applications.
#[derive(Debug)]
pub struct Account {
    pub name: Arc<str>,
    state: Mutex<AccountState>,
}

impl Account {
    pub fn limits(&self) -> AccountLimits {
        self.state.lock().limits
    }

    pub fn counts(&self) -> AccountCounts {
        self.state.lock().counts
    }

    /// New limits begin without a debt.
    fn set_limits(&self, limits: AccountLimits) {
        let mut state = self.state.lock();
        if state.limits != limits {
            *state = AccountState { limits, counts: state.counts, ..AccountState::default() };
        }
    }

    fn enter(&self, arrival: Arrival) -> bool {
        let mut state = self.state.lock();
        let most = state.limits.sessions.and_then(|most| match arrival {
            Arrival::New => Some(most),
            Arrival::Resumed => Some(most.saturating_mul(MEMBERS_MAX)),
            Arrival::Present => None,
        });
        let enters = most.is_none_or(|most| state.counts.sessions < most);
        state.counts.sessions += u64::from(enters);
        enters
    }

    fn leave(&self) {
        self.state.lock().counts.sessions -= 1;
    }

    fn pay(&self, requests: u64, bytes: u64, now: Instant) -> Instant {
        let state = &mut *self.state.lock();
        let AccountState { limits, counts, .. } = state;
        let next = state.requests.pay(requests, limits.requests_per_second, now);
        let next = next.max(state.bytes.pay(bytes, limits.bytes_per_second, now));

        counts.requests += requests;
        counts.bytes += bytes;
        counts.delayed += if next > now { requests } else { 0 };
        next
    }
}

/// One application. Its connections keep within the limits of each of its accounts.
#[derive(Debug)]
pub(in crate::client) struct Application {
    /// Its chroot.
    pub path: Arc<str>,
    pub accounts: Vec<Arc<Account>>,
}

impl Application {
    /// Counts one more connection. False if a limit is reached.
    pub(in crate::client) fn enter(&self, arrival: Arrival) -> bool {
        let Some(full) = self.accounts.iter().position(|account| !account.enter(arrival)) else {
            return true;
        };
        self.accounts[..full].iter().for_each(|account| account.leave());
        false
    }

    pub(in crate::client) fn leave(&self) {
        self.accounts.iter().for_each(|account| account.leave());
    }

    /// Returns when the connection may take its next request.
    pub(in crate::client) fn pay(&self, requests: u64, bytes: u64, now: Instant) -> Instant {
        self.accounts.iter().map(|account| account.pay(requests, bytes, now)).max().unwrap_or(now)
    }

    /// The sessions that share an account with it.
    pub(in crate::client) fn sessions(&self) -> u64 {
        self.accounts.iter().map(|account| account.counts().sessions).max().unwrap_or(0)
    }
}

/// One application, as its record has it.
#[derive(Debug, Default)]
pub struct ApplicationSpec {
    pub path: String,
    /// The `digest` identities of its passwords.
    pub logins: Vec<String>,
    pub guests: Vec<Id>,
    /// The name and the limits of each account. Applications that give the same name share that account.
    pub accounts: Vec<(String, AccountLimits)>,
}

#[derive(Default, Debug)]
struct ApplicationTable {
    accounts: BTreeMap<Arc<str>, Arc<Account>>,
    by_identity: BTreeMap<String, Arc<Application>>,
    /// For each guest, the applications that list it.
    hosts: BTreeMap<Id, Vec<Arc<Application>>>,
}

/// All applications with limits.
#[derive(Default, Debug)]
pub struct Applications {
    table: RwLock<ApplicationTable>,
    /// Changes with the table, so that a connection need not look into it.
    version: AtomicU64,
}

impl Applications {
    /// Replaces the table. An account keeps its counts. If two applications have the same password, the first gets it.
    pub fn set(&self, wanted: impl IntoIterator<Item = ApplicationSpec>) {
        let (known, mut table) = (self.accounts(), ApplicationTable::default());
        for ApplicationSpec { path, logins, guests, accounts } in wanted {
            let open = |(name, limits): (String, AccountLimits)| {
                let account = table.accounts.entry(name.into()).or_insert_with_key(|name| {
                    let new = || Arc::new(Account { name: name.clone(), state: Mutex::default() });
                    known.get(name).cloned().unwrap_or_else(new)
                });
                account.set_limits(limits);
                account.clone()
            };
            let accounts = accounts.into_iter().map(open).collect();
            let application = Arc::new(Application { path: path.into(), accounts });

            for identity in logins {
                table.by_identity.entry(identity).or_insert_with(|| application.clone());
            }
            for guest in guests {
                table.hosts.entry(guest).or_default().push(application.clone());
            }
        }

        *self.table.write() = table;
        self.version.fetch_add(1, Ordering::Release);
    }

    /// By name.
    pub fn accounts(&self) -> BTreeMap<Arc<str>, Arc<Account>> {
        self.table.read().accounts.clone()
    }

    pub(in crate::client) fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    /// The application of the first identity that has one.
    pub(in crate::client) fn of(&self, ids: &[Id]) -> Option<Arc<Application>> {
        let table = self.table.read();
        ids.iter().filter(|id| &*id.scheme == "digest").find_map(|id| table.by_identity.get(&*id.id)).cloned()
    }

    /// The first application that lists one of `ids` as a guest, and whose chroot passes `test`. A super user
    /// is no guest.
    pub(in crate::client) fn host(
        &self,
        ids: &[Id],
        test: impl Fn(&str) -> bool,
    ) -> Option<Arc<Application>> {
        let table = self.table.read();
        let mut hosts = ids.iter().filter_map(|id| table.hosts.get(id)).flatten();
        let host = hosts.find(|host| test(&host.path))?;
        if ids.iter().any(|id| &*id.scheme == "super") {
            return None;
        }
        Some(host.clone())
    }
}
