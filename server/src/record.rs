//! Remembers a member's recent events, so that `zk-server why` can explain an election or an expired session
//! afterwards.
//!
//! - An *absence* is a time in which this member did not serve. It begins when a member of an ensemble starts,
//!   or when a server leaves its role, and ends when it serves again.
//! - A *slow period* is a time in which the process stood still or its disk was slow. It can explain an
//!   expiry. A standstill and a slow fsync can also explain an absence.
//! - The record also has the closed connections and the expired sessions.
//!
//! Each list keeps only its newest entries, to bound its memory. Nothing is written to disk, so a restart
//! clears the record.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use zk_core::client::CloseReason;
use zk_core::effect::{EndCause, Observation};
use zk_member_api::elections::{Absence, ElectionCause, FailedHandshake, Return};
use zk_member_api::insight::{
    Connection, ConnectionEnd, EndKind, Expiry, HexSessionId, Sessions, SlowPeriod, SlowPeriodKind,
};

use crate::clock::{Clock, millis};
use crate::net::connections::ConnView;
use crate::synchronization::Synchronization;

const ABSENCES_MAX: usize = 32;
const SESSIONS_MAX: usize = 4096;
const SLOW_PERIODS_MAX: usize = 256;
/// The most bytes that are kept of a reason's text.
const REASON_MAX: usize = 256;
/// Bytes of the error of a handshake. It has a host name twice, and the cause at its end.
const HANDSHAKE_MAX: usize = 1024;
/// A slow period that ends at most this long before an absence begins counts as a possible cause of it.
const NEAR_MS: u64 = 2000;

/// The entries have the types of the answers, whose fields `ms_ago` are ages. An age would change all the
/// time, so here these fields hold the uptime at the event. [`Record::absences`] and [`Record::sessions`]
/// convert them when they answer.
#[derive(Debug, Default)]
struct Lists {
    absences: VecDeque<Absence>,
    connections: VecDeque<Connection>,
    expiries: VecDeque<Expiry>,
    slow_periods: VecDeque<SlowPeriod>,
    /// The epoch and the leader of the present role. None before the first role.
    role: Option<(i64, Option<i64>)>,
    /// The last epoch whose leader is known to have handed over.
    handed_over_epoch: Option<i64>,
    synchronization: Option<Arc<Synchronization>>,
    /// See [`Record::newer_than_leader`].
    newer_than_leader: Option<String>,
}

/// Appends `entry`, and drops the oldest one if the list is full.
fn push_bounded<T>(list: &mut VecDeque<T>, most: usize, entry: T) {
    if list.len() >= most {
        list.pop_front();
    }
    list.push_back(entry);
}

fn truncated(text: &str, most: usize) -> String {
    text[..text.floor_char_boundary(most)].to_owned()
}

impl Lists {
    /// The absence that has not ended yet, if there is one.
    fn open_absence(&mut self) -> Option<&mut Absence> {
        self.absences.back_mut().filter(|last| last.end.is_none())
    }

    /// Begins an absence, unless one is open. A failed attempt to join a leader also ends a role, and must
    /// not replace the cause with which the absence began.
    fn begin_absence(
        &mut self,
        (epoch, leader): (i64, Option<i64>),
        cause: ElectionCause,
        reason: &str,
        uptime_ms: u64,
    ) {
        if self.open_absence().is_some() {
            return;
        }

        let absence = Absence {
            epoch,
            leader,
            cause,
            reason: truncated(reason, REASON_MAX),
            ms_ago: uptime_ms,
            handed_over: self.handed_over_epoch == Some(epoch),
            stood_still_ms: 0,
            busy_with: None,
            unresolved: None,
            handshake: None,
            fsync_ms: 0,
            end: None,
        };
        push_bounded(&mut self.absences, ABSENCES_MAX, absence);
    }

    /// The longest slow period of this kind that includes the uptime `at`, or has ended at most [`NEAR_MS`]
    /// before it.
    fn longest_slow_period(&self, kind: SlowPeriodKind, at: u64) -> Option<&SlowPeriod> {
        let touches = |period: &&SlowPeriod| {
            period.kind == kind
                && period.ms_ago + NEAR_MS >= at
                && period.ms_ago.saturating_sub(period.lasted_ms) <= at
        };
        self.slow_periods.iter().filter(touches).max_by_key(|period| period.lasted_ms)
    }
}

/// The recent events of this member. A process has one record, which its threads share.
#[derive(Debug)]
pub struct Record {
    clock: Clock,
    lists: Mutex<Lists>,
}

impl Record {
    pub(crate) fn new(clock: Clock) -> Self {
        Self { clock, lists: Mutex::default() }
    }

    /// Records an observation of the core. Returns the [id of the election](Self::election_id) that it
    /// belongs to.
    pub(crate) fn observe(&self, observation: &Observation) -> Option<i64> {
        // These come with each write, so they must not take the lock.
        if matches!(
            observation,
            Observation::Committed { .. } | Observation::Acknowledged { .. } | Observation::Audited(_)
        ) {
            return None;
        }

        let (now, mut lists) = (self.clock.uptime_ms(), self.lists.lock());
        match observation {
            Observation::RoleChanged { epoch, leader, .. } => {
                let epoch = epoch.get().into();
                let is_first_role = lists.role.replace((epoch, leader.map(|id| id.0))).is_none();
                if is_first_role {
                    lists.begin_absence((epoch, None), ElectionCause::Started, "the process has started", 0);
                }
            }
            Observation::Received => {
                lists.synchronization = None;
                lists.newer_than_leader = None;
            }
            Observation::LeftRole { why, cause } => {
                lists.synchronization = None;
                if *cause == EndCause::NewerThanLeader {
                    lists.newer_than_leader = Some(why.clone());
                }
                if let Some(role) = lists.role {
                    lists.begin_absence(role, cause_of(*cause), why, now);
                }
            }
            Observation::Serving { epoch, .. } => {
                let (epoch, leader) = (epoch.get().into(), lists.role.and_then(|(_, leader)| leader));
                // A standalone server serves before it reports its role.
                lists.role = Some((epoch, leader));
                lists.newer_than_leader = None;

                let open = lists.open_absence()?;
                open.end = Some(Return { epoch, leader, ms_ago: now });
                return Some(open.epoch);
            }
            Observation::HandOverLogged(epoch) => {
                let epoch = epoch.get().into();
                lists.handed_over_epoch = Some(epoch);
                if let Some(open) = lists.open_absence() {
                    open.handed_over |= open.epoch == epoch;
                }
            }
            Observation::SessionExpired { session, ephemerals } => {
                let expiry =
                    Expiry { session: HexSessionId(session.0), ms_ago: now, ephemerals: *ephemerals as u64 };
                push_bounded(&mut lists.expiries, SESSIONS_MAX, expiry);
            }
            Observation::SlowDisk { lag_ms } => {
                let period = SlowPeriod {
                    kind: SlowPeriodKind::SlowDisk,
                    ms_ago: now,
                    lasted_ms: *lag_ms,
                    busy_with: None,
                };
                push_bounded(&mut lists.slow_periods, SLOW_PERIODS_MAX, period);
            }
            _ => {}
        }
        lists.open_absence().map(|open| open.epoch)
    }

    /// The id of the election that is under way here: the epoch in which the open absence began. Log lines
    /// have it as `after_epoch`.
    pub(crate) fn election_id(&self) -> Option<i64> {
        self.lists.lock().open_absence().map(|open| open.epoch)
    }

    pub(crate) fn synchronization_began(&self, synchronization: Arc<Synchronization>) {
        self.lists.lock().synchronization = Some(synchronization);
    }

    /// What this member gets from a leader now.
    pub(crate) fn synchronization(&self) -> Option<String> {
        self.lists.lock().synchronization.as_ref().map(ToString::to_string)
    }

    /// Why this member left its role, if that was for a leader with older data. It is cleared when the member
    /// has synchronized, or serves.
    pub(crate) fn newer_than_leader(&self) -> Option<String> {
        self.lists.lock().newer_than_leader.clone()
    }

    /// Records a slow period that has just ended.
    pub(crate) fn slow_period_ended(&self, kind: SlowPeriodKind, lasted: Duration) {
        self.add_slow_period(kind, lasted, None);
    }

    /// Records a long step of the core as a time in which the process stood still. `work` says what the step
    /// did.
    pub(crate) fn long_step_ended(&self, work: String, lasted: Duration) {
        self.add_slow_period(SlowPeriodKind::StoodStill, lasted, Some(work));
    }

    fn add_slow_period(&self, kind: SlowPeriodKind, lasted: Duration, busy_with: Option<String>) {
        let period =
            SlowPeriod { kind, ms_ago: self.clock.uptime_ms(), lasted_ms: millis(lasted), busy_with };
        push_bounded(&mut self.lists.lock().slow_periods, SLOW_PERIODS_MAX, period);
    }

    /// Records that `host` has no address, as a possible cause of the open absence.
    pub(crate) fn host_unresolved(&self, host: &str) {
        let mut lists = self.lists.lock();
        if let Some(open) = lists.open_absence() {
            open.unresolved = Some(truncated(host, REASON_MAX));
        }
    }

    /// Records in the open absence whether a dial of `peer` has failed in its handshake. `None` clears that
    /// failure, also if the dial has failed in another way.
    pub(crate) fn dial_ended(&self, peer: i64, handshake_error: Option<&str>) {
        let mut lists = self.lists.lock();
        let Some(open) = lists.open_absence() else { return };

        // The first peer stays until its handshake no longer fails, so that the status of the operator does
        // not change with each attempt.
        if open.handshake.as_ref().is_some_and(|failed| failed.peer != peer) {
            return;
        }
        open.handshake =
            handshake_error.map(|error| FailedHandshake { peer, error: truncated(error, HANDSHAKE_MAX) });
    }

    /// A connection that had or wanted `session` has ended.
    pub(crate) fn connection_ended(&self, view: &ConnView, session: HexSessionId, reason: &CloseReason) {
        let end = ConnectionEnd {
            ms_ago: self.clock.uptime_ms(),
            kind: kind_of(reason),
            reason: truncated(&reason.to_string(), REASON_MAX),
        };
        if let Some(connection) = connection(view, session, Some(end)) {
            push_bounded(&mut self.lists.lock().connections, SESSIONS_MAX, connection);
        }
    }

    /// Returns the `last` newest absences, oldest first, each with the slow periods that may have caused it.
    pub(crate) fn absences(&self, last: usize) -> Vec<Absence> {
        let lists = self.lists.lock();
        let now = self.clock.uptime_ms();
        let with_ages = |absence: &Absence| {
            let [still, fsync] = [SlowPeriodKind::StoodStill, SlowPeriodKind::SlowFsync]
                .map(|kind| lists.longest_slow_period(kind, absence.ms_ago));
            Absence {
                ms_ago: now - absence.ms_ago,
                stood_still_ms: still.map_or(0, |still| still.lasted_ms),
                busy_with: still.and_then(|still| still.busy_with.clone()),
                fsync_ms: fsync.map_or(0, |fsync| fsync.lasted_ms),
                end: absence.end.map(|end| Return { ms_ago: now - end.ms_ago, ..end }),
                ..absence.clone()
            }
        };
        lists.absences.iter().skip(lists.absences.len().saturating_sub(last)).map(with_ages).collect()
    }

    /// All about the `wanted` sessions, or all expiries if none is wanted. `open` are the present
    /// connections.
    pub(crate) fn sessions(&self, wanted: &BTreeSet<HexSessionId>, open: &[Arc<ConnView>]) -> Sessions {
        // A connection that waits for its session has no timeline yet.
        let present = open.iter().filter(|view| view.was_accepted()).filter_map(|view| {
            let session = view
                .info()
                .map(|info| HexSessionId(info.session.0))
                .filter(|session| wanted.contains(session))?;
            connection(view, session, None)
        });
        let present: Vec<_> = present.collect();

        let lists = self.lists.lock();
        let now = self.clock.uptime_ms();
        let ended =
            lists.connections.iter().filter(|connection| wanted.contains(&connection.session)).cloned();
        let with_ages = |connection: Connection| Connection {
            opened_ms_ago: now.saturating_sub(connection.opened_ms_ago),
            heard_ms_ago: now.saturating_sub(connection.heard_ms_ago),
            end: connection.end.map(|end| ConnectionEnd { ms_ago: now - end.ms_ago, ..end }),
            ..connection
        };
        let expiries =
            lists.expiries.iter().filter(|expiry| wanted.is_empty() || wanted.contains(&expiry.session));

        // A full list of connections may have dropped some, so the answer reaches back only to its oldest one.
        // Otherwise it reaches to the start.
        let oldest = if lists.connections.len() >= SESSIONS_MAX { lists.connections.front() } else { None };
        let complete_since = oldest.and_then(|oldest| oldest.end.as_ref()).map_or(0, |end| end.ms_ago);

        Sessions {
            alive: Vec::new(),
            connections: ended.chain(present).map(with_ages).collect(),
            expiries: expiries.map(|expiry| Expiry { ms_ago: now - expiry.ms_ago, ..*expiry }).collect(),
            troubles: lists
                .slow_periods
                .iter()
                .map(|period| SlowPeriod { ms_ago: now - period.ms_ago, ..period.clone() })
                .collect(),
            reach_ms: now - complete_since,
        }
    }
}

fn connection(view: &ConnView, session: HexSessionId, end: Option<ConnectionEnd>) -> Option<Connection> {
    let info = view.info()?;
    let uptime_ms = |at: zk_core::time::Instant| at.0 / 1_000_000;
    Some(Connection {
        session,
        client: view.client().client.clone(),
        port: view.remote.port(),
        timeout_ms: info.timeout_ms.max(0).unsigned_abs().into(),
        accepted: view.was_accepted(),
        opened_ms_ago: uptime_ms(info.opened),
        heard_ms_ago: uptime_ms(info.heard),
        end,
    })
}

const fn kind_of(reason: &CloseReason) -> EndKind {
    match reason {
        CloseReason::SessionClosed => EndKind::SessionClosed,
        CloseReason::PeerClosed(_) => EndKind::ClientGone,
        CloseReason::Idle(_) => EndKind::Silent,
        CloseReason::ByServer => EndKind::ByServer,
        CloseReason::NotServing | CloseReason::NoLease(_) => EndKind::NoLeader,
        CloseReason::AuthFailed(_)
        | CloseReason::AuthRequired
        | CloseReason::PasswordRefused(_)
        | CloseReason::UserRevoked(_) => EndKind::LoginRefused,
        _ => EndKind::Other,
    }
}

const fn cause_of(cause: EndCause) -> ElectionCause {
    match cause {
        EndCause::Stopping => ElectionCause::Stopping,
        EndCause::HandOver => ElectionCause::HandOver,
        EndCause::SlowDisk => ElectionCause::SlowDisk,
        EndCause::FullDisk => ElectionCause::FullDisk,
        EndCause::DiskFault => ElectionCause::DiskFault,
        EndCause::Fenced => ElectionCause::Fenced,
        EndCause::WrongData => ElectionCause::WrongData,
        EndCause::NoQuorum => ElectionCause::NoQuorum,
        EndCause::LeaderSilent => ElectionCause::LeaderSilent,
        EndCause::LeaderClosed => ElectionCause::LeaderClosed,
        EndCause::Reconfiguration => ElectionCause::Reconfiguration,
        EndCause::NewerThanLeader | EndCause::Other => ElectionCause::Other,
    }
}
