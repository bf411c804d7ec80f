//! The leader's view of every session (upstream `SessionTrackerImpl`, `ExpiryQueue`, `LeaderSessionTracker`).
//!
//! Deadlines are rounded up to the next multiple of a tick and sessions expire a bucket at a time, so a session gets up
//! to one tick of grace and a touch seldom moves it. Time is the monotonic clock: no session expires because the wall
//! clock jumps.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};

use foldhash::fast::FixedState;
use zk_jute::{ErrorCode, ServerId, SessionId};

use super::SessionIds;
use super::secret::SessionTag;
use crate::time::{Instant, Now};

/// Sessions that one call of [`SessionTracker::expired`] may return. Bounds the burst of `closeSession` transactions after
/// a partition heals: 1024 x about 60 bytes.
const MAX_EXPIRED_PER_CALL: usize = 1024;

/// Ended sessions that are remembered where members have local sessions: 65,536 x about 50 bytes.
const ENDED_MAX: usize = 65_536;

/// Sessions by when they expire unless they are heard from; those that are being closed are not among them.
pub type Expiries = BTreeMap<Instant, Vec<SessionId>>;

#[derive(Debug)]
struct TrackedSession {
    timeout_ms: i32,
    /// Key into `buckets`, or `None` while closing: a closing session cannot expire again.
    bucket_ms: Option<u64>,
    owner: Option<ServerId>,
    closing: bool,
    /// The end of the timeout that the first resumption since the last touch has given.
    login_due: Option<Instant>,
}

/// Sessions that ended lately, the oldest first.
#[derive(Debug, Default)]
struct EndedSessions {
    known: HashSet<SessionId, FixedState>,
    order: VecDeque<SessionId>,
}

impl EndedSessions {
    fn add(&mut self, session: SessionId) {
        if self.known.insert(session) {
            self.order.push_back(session);
        }
        while self.order.len() > ENDED_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.known.remove(&oldest);
        }
    }
}

/// Every open session with its deadline, its owner and whether it is being closed.
///
/// Bound: one entry an open session, as many as `createSession` transactions were committed and not closed.
#[derive(Debug)]
pub struct SessionTracker {
    tick_ms: u64,
    ids: SessionIds,
    sessions: HashMap<SessionId, TrackedSession, FixedState>,
    /// Deadline in milliseconds of the monotonic clock -> who expires then. Ordered, so that expiry is deterministic.
    buckets: BTreeMap<u64, BTreeSet<SessionId>>,
    /// Present where a session that is not known may be a local one of some member.
    ended: Option<EndedSessions>,
}

impl SessionTracker {
    /// No sessions yet. `tick_ms` is at least 1.
    pub fn new(server: ServerId, tick_ms: u64, now: Now) -> Self {
        assert!(tick_ms > 0, "tickTime must be positive");
        Self {
            tick_ms,
            ids: SessionIds::new(server, now.wall_ms),
            sessions: HashMap::default(),
            buckets: BTreeMap::new(),
            ended: None,
        }
    }

    /// For members with local sessions: a request of a session that is not known here counts as one of a local session.
    /// It does not if the session ended lately, because its member may not know that yet. Upstream lets such a request
    /// pass.
    #[must_use]
    pub fn beside_local_sessions(self) -> Self {
        Self { ended: Some(EndedSessions::default()), ..self }
    }

    /// Takes in a new session of a client of this member and returns its id, which is none of the `taken` ones.
    pub fn create(
        &mut self,
        timeout_ms: i32,
        now: Now,
        tag: Option<SessionTag>,
        taken: impl Fn(SessionId) -> bool,
    ) -> SessionId {
        let sessions = &self.sessions;
        let session = self.ids.next(tag, |id| sessions.contains_key(&id) || taken(id));
        self.add(session, timeout_ms, now);
        session
    }

    /// Takes in a session that the tree holds or that a learner's client creates; one that is known is touched.
    pub fn add(&mut self, session: SessionId, timeout_ms: i32, now: Now) {
        self.sessions.entry(session).or_insert(TrackedSession {
            timeout_ms,
            bucket_ms: None,
            owner: None,
            closing: false,
            login_due: None,
        });
        self.touch(session, timeout_ms, now);
    }

    /// The session was heard from and may live `timeout_ms` more. False if it is unknown or being closed.
    pub fn touch(&mut self, session: SessionId, timeout_ms: i32, now: Now) -> bool {
        let bucket_ms = self.bucket(timeout_ms, now);
        let Some(entry) = self.sessions.get_mut(&session).filter(|entry| !entry.closing) else {
            return false;
        };
        entry.login_due = None;
        if entry.bucket_ms == Some(bucket_ms) {
            return true;
        }
        let previous = entry.bucket_ms.replace(bucket_ms);
        if let Some(previous) = previous {
            self.leave_bucket(session, previous);
        }
        self.buckets.entry(bucket_ms).or_default().insert(session);
        true
    }

    /// As [`Self::touch`], for a client that has yet to give a required login. Such resumptions renew a session for only one timeout,
    /// or a refused client would keep its locks by trying again. A touch shows that a member has admitted the client.
    pub fn resume_before_login(&mut self, session: SessionId, timeout_ms: i32, now: Now) -> bool {
        let earlier = self.sessions.get(&session).and_then(|entry| entry.login_due);
        let due = earlier.unwrap_or_else(|| now.mono.plus_ms(timeout_ms.max(0).unsigned_abs().into()));
        let is_renewed = now.mono <= due && self.touch(session, timeout_ms, now);
        self.sessions.entry(session).and_modify(|entry| entry.login_due = Some(due));
        is_renewed
    }

    /// Sessions whose time is over, now closing: the caller proposes a `closeSession` for each. At most 1024 a call; the
    /// rest keeps [`Self::next_deadline`] in the past.
    pub fn expired(&mut self, now: Now) -> Vec<SessionId> {
        std::iter::from_fn(|| self.next_expired(now)).take(MAX_EXPIRED_PER_CALL).collect()
    }

    /// One of [`Self::expired`].
    pub fn next_expired(&mut self, now: Now) -> Option<SessionId> {
        let (_, due) =
            self.buckets.first_key_value().filter(|(bucket_ms, _)| from_ms(**bucket_ms) <= now.mono)?;
        let session = *due.first()?;
        self.set_closing(session);
        Some(session)
    }

    /// When the next session expires unless it is touched before.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.buckets.first_key_value().map(|(bucket_ms, _)| from_ms(*bucket_ms))
    }

    /// Forgets a session; its `closeSession` is committed.
    pub fn remove(&mut self, session: SessionId) {
        let Some(entry) = self.sessions.remove(&session) else { return };
        if let Some(bucket_ms) = entry.bucket_ms {
            self.leave_bucket(session, bucket_ms);
        }
        if let Some(ended) = &mut self.ended {
            ended.add(session);
        }
    }

    /// The timeout that an open session was created with, milliseconds.
    pub fn timeout_ms(&self, session: SessionId) -> Option<i32> {
        self.sessions.get(&session).filter(|entry| !entry.closing).map(|entry| entry.timeout_ms)
    }

    /// A `closeSession` is proposed: from now on the session can neither write nor be touched.
    pub fn set_closing(&mut self, session: SessionId) {
        let Some(entry) = self.sessions.get_mut(&session) else { return };
        entry.closing = true;
        if let Some(bucket_ms) = entry.bucket_ms.take() {
            self.leave_bucket(session, bucket_ms);
        }
    }

    /// The session's client is connected to `owner` from now on.
    ///
    /// # Errors
    /// [`ErrorCode::SessionExpired`] if the session is unknown or being closed.
    pub fn set_owner(&mut self, session: SessionId, owner: ServerId) -> Result<(), ErrorCode> {
        self.open(session)?.owner = Some(owner);
        Ok(())
    }

    /// May a request of `session` that came through `owner` go on?
    ///
    /// # Errors
    /// As [`Self::check_global`], but a session that may be another member's own is let pass.
    pub fn check(&mut self, session: SessionId, owner: ServerId) -> Result<(), ErrorCode> {
        let ended = |ended: &EndedSessions| ended.known.contains(&session);
        if !self.sessions.contains_key(&session) && self.ended.as_ref().is_some_and(|all| !ended(all)) {
            return Ok(());
        }
        self.check_global(session, owner)
    }

    /// May a request of `session` go on that only a session of the whole ensemble may make? After a change of leader the
    /// first member to ask becomes the owner.
    ///
    /// # Errors
    /// [`ErrorCode::SessionExpired`] if the session is unknown or being closed, [`ErrorCode::SessionMoved`] if its
    /// client has since connected to another member.
    pub fn check_global(&mut self, session: SessionId, owner: ServerId) -> Result<(), ErrorCode> {
        let entry = self.open(session)?;
        if *entry.owner.get_or_insert(owner) == owner { Ok(()) } else { Err(ErrorCode::SessionMoved) }
    }

    /// A tracker that judges the requests of `session` as this one does now. As with a request, `owner` becomes the owner if there is none.
    pub(crate) fn excerpt(&mut self, session: SessionId, owner: ServerId, now: Now) -> Self {
        let mut excerpt = Self::new(owner, self.tick_ms, now);
        if let Some(entry) = self.sessions.get_mut(&session) {
            entry.owner.get_or_insert(owner);
            excerpt.sessions.insert(session, TrackedSession { bucket_ms: None, ..*entry });
        } else if self.check(session, owner).is_ok() {
            excerpt = excerpt.beside_local_sessions();
        }
        excerpt
    }

    /// True if the session is known, closing or not.
    pub fn contains(&self, session: SessionId) -> bool {
        self.sessions.contains_key(&session)
    }

    /// Number of sessions, closing ones included.
    pub fn len(&self) -> usize {
        self.sessions.len()
    }

    /// True if there is no session.
    pub fn is_empty(&self) -> bool {
        self.sessions.is_empty()
    }

    /// When which sessions expire.
    pub fn expiries(&self) -> Expiries {
        let buckets = self.buckets.iter();
        buckets.map(|(ms, sessions)| (from_ms(*ms), sessions.iter().copied().collect())).collect()
    }

    fn open(&mut self, session: SessionId) -> Result<&mut TrackedSession, ErrorCode> {
        self.sessions.get_mut(&session).filter(|entry| !entry.closing).ok_or(ErrorCode::SessionExpired)
    }

    /// The end of the tick in which `timeout_ms` from now lies.
    fn bucket(&self, timeout_ms: i32, now: Now) -> u64 {
        let deadline = now.mono.plus_ms(u64::from(timeout_ms.max(0).unsigned_abs())).0 / 1_000_000;
        (deadline / self.tick_ms + 1) * self.tick_ms
    }

    fn leave_bucket(&mut self, session: SessionId, bucket_ms: u64) {
        let bucket = self.buckets.get_mut(&bucket_ms).expect("a session's bucket must exist");
        bucket.remove(&session);
        if bucket.is_empty() {
            self.buckets.remove(&bucket_ms);
        }
    }
}

const fn from_ms(ms: u64) -> Instant {
    Instant(0).plus_ms(ms)
}
