//! What a leader and a standalone server have in common: they order writes and own the sessions (upstream
//! `PrepRequestProcessor`, `SessionTracker`, `ContainerManager` together).
//!
//! [`Primary`] gives each write the next zxid, turns it into a transaction, and appends that to the own log. A leader then
//! proposes the transactions that it gets back. The server also makes requests of its own: it closes expired sessions, and
//! deletes containers and TTL nodes.
//!
//! Two kinds of request take more than one step:
//!
//! - A [`LongRequest`] is prepared by a job on another thread, from copies of the tree and of the outstanding
//!   changes. The job uses the next zxid, so other requests wait. One that cannot wait makes the primary
//!   prepare the long request at once, and the result of the job is dropped.
//! - The close of a very large session is split into chunks, which each delete some of its ephemeral nodes:
//!   see [`OpenCloses`].
//!
//! `Prep` checks a request and makes its transaction. It keeps the *outstanding changes*, which are proposed and not yet in the
//! tree.

use std::sync::Arc;

use bytes::Bytes;
use smallvec::SmallVec;
use zk_jute::txn::{LoggedTxn, Txn, TxnHeader};
use zk_jute::{Epoch, ErrorCode, OpCode, ServerId, SessionId, Zxid};

use super::clients::{Clients, PendingSession, RESUMED_CXID};
use super::member::{Ctx, Epochs, MemberState, RoleEnd};
use super::open_closes::OpenCloses;
use crate::config::{EpochSpan, Membership};
use crate::effect::{ClientMessage, Effect, Observation, PersistOp};
use crate::input::{ClientCommand, ClientRequest, ConnId, LinkId};
use crate::job::{Job, JobId, JobTask, Preparation, PreparedTxn};
use crate::mutants::mutant;
use crate::pipeline::containers::{ContainerManager, delete_request};
use crate::pipeline::{Prep, ProposedRequest, WriteHeadroom};
use crate::session::{Expiries, SessionTracker, SessionUpgrade};
use crate::time::{Instant, Now};
use crate::tree::{CLOSING_TIMEOUT, DataTree, first_of_chunk};

/// The least time between two warnings that the same resource is full. At its limit, deletes and creates can change that state many
/// times a second, and would flood the log.
const WARNING_PAUSE_MS: u64 = 60_000;

/// Decides when the log says that memory or disks are full, and when it takes that back.
#[derive(Debug)]
struct FullWarning {
    /// True if the last log line has said that the resource is full.
    stands: bool,
    /// When a log line may say so again.
    next: Instant,
}

impl FullWarning {
    const fn new(now: Instant) -> Self {
        Self { stands: false, next: now }
    }

    /// Takes in whether the resource is full, and returns true if a log line is due.
    fn update(&mut self, is_full: bool, now: Instant) -> bool {
        if is_full == self.stands || (is_full && now < self.next) {
            return false;
        }

        if is_full {
            self.next = now.plus_ms(WARNING_PAUSE_MS);
        }
        self.stands = is_full;
        true
    }
}

/// The transactions of one request.
pub(crate) type ProposedTxns = SmallVec<[Arc<LoggedTxn>; 1]>;

/// A request that is too long for one step. No other request gets a zxid until it is proposed or dropped.
#[derive(Debug)]
struct LongRequest {
    request: ProposedRequest,
    /// The link of the learner that has forwarded it.
    link: Option<LinkId>,
    /// `None` until the job has started.
    job: Option<JobId>,
}

/// The part of an established leader or a standalone server that orders writes and owns the sessions.
#[derive(Debug)]
pub(crate) struct Primary {
    prep: Prep,
    sessions: SessionTracker,
    containers: ContainerManager,
    closes: OpenCloses,
    long: Option<LongRequest>,
    /// Owners of ephemeral nodes that are no open session. Faults of Java servers leave them.
    orphans: Vec<SessionId>,
    /// When this primary began, and found the orphans.
    started: Instant,
    /// The last zxid that was given out.
    last_zxid: Zxid,
    /// The counters of a zxid after which a leader resigns (`resign_after`), and after which the epoch takes no more (`last`).
    span: EpochSpan,
    memory_warning: FullWarning,
    /// About the disks of followers. The adapter warns of this member's own.
    disks_warning: FullWarning,
}

impl Primary {
    /// Takes over the sessions of the tree, each with its full timeout from now, because it is not known when their
    /// clients were last heard from. `last_zxid` is the zxid before the first that will be given out.
    pub(crate) fn new(ctx: &mut Ctx<'_>, last_zxid: Zxid) -> Self {
        // The connections learn whether all voters have the extensions of ClickHouse Keeper, and so whether to announce them.
        ctx.member.publish_extensions();
        let config = &ctx.member.config;
        let tree = ctx.member.shared.tree.read();

        let mut sessions = SessionTracker::new(config.my_id, config.tick_ms, ctx.now);
        // A request of an unknown session may then be one of a learner's local session. A standalone server has no learners.
        if config.rules.local_sessions && config.membership.is_some() {
            sessions = sessions.beside_local_sessions();
        }

        let mut closes = OpenCloses::default();
        for (session, timeout_ms) in tree.sessions() {
            // The tree marks a session with this timeout from the first chunk of its close on.
            let is_closing = timeout_ms == CLOSING_TIMEOUT;
            if mutant!("closing_session_forgotten") && is_closing {
                sessions.add(session, 1_500, ctx.now);
                continue;
            }

            sessions.add(session, timeout_ms, ctx.now);

            // An earlier leader has begun to close this session in chunks. If a client waits for that close, its member repeats
            // the request. Only then does the last transaction answer it, so the next chunk leaves time for that: `silence_ms`,
            // after which a silent member counts as failed. The close has no link, and no chunk of this leader to wait for.
            if is_closing {
                sessions.set_closing(session);
                let not_before = ctx.now.mono.plus_ms(config.timing.silence_ms);
                closes.add(own_close(session, config.my_id), None, Zxid::ZERO, not_before);
            }
        }

        let mut prep = Prep::new(config.rules.clone());
        prep.reset(&tree);

        Self {
            prep,
            sessions,
            containers: ContainerManager::new(&config.rules, ctx.now),
            closes,
            long: None,
            orphans: orphans_in(&tree),
            started: ctx.now.mono,
            last_zxid,
            span: config.epoch_span,
            memory_warning: FullWarning::new(ctx.now.mono),
            disks_warning: FullWarning::new(ctx.now.mono),
        }
    }

    /// Turns one request into a transaction and appends it. Failed writes become error transactions: they take a
    /// zxid too. A long request that waits is appended first, and is in the result too. The close of a large session goes on in
    /// [`Self::submit_due`], and a long request in [`Self::prepared`].
    pub(crate) fn submit(
        &mut self,
        ctx: &mut Ctx<'_>,
        request: &ProposedRequest,
    ) -> Result<ProposedTxns, RoleEnd> {
        self.submit_from(ctx, request, None)
    }

    /// As [`Self::submit`], for a request that a learner may have forwarded on `link`.
    pub(crate) fn submit_from(
        &mut self,
        ctx: &mut Ctx<'_>,
        request: &ProposedRequest,
        link: Option<LinkId>,
    ) -> Result<ProposedTxns, RoleEnd> {
        let mut proposed = self.submit_long_now(ctx)?;

        // If the close of this session is already under way in chunks, its last transaction answers this request too.
        let joins_open_close = request.op == OpCode::CloseSession as i32 && self.closes.join(request, link);
        if joins_open_close {
            return Ok(proposed);
        }

        let zxid = self.begin_transaction(ctx)?;
        // Session 0 is the server itself. A client's request is recorded for the audit log by the member that has received it.
        if request.session == SessionId(0) {
            ctx.member.audit_request(request.session, request.cxid, request.op, &request.body, &request.auth);
        }

        // `prepare_short` returns `None` for a long request. `working` lets the PINGs go on during a step that takes long.
        let at = (ctx.now, zxid);
        let tree = ctx.member.shared.tree.read();
        let txn = self.prep.prepare_short(&tree, &mut self.sessions, at, request, &mut || ctx.out.working());
        drop(tree);

        if let Some(txn) = txn {
            proposed.push(self.append(ctx, request, link, txn));
        } else {
            self.long = Some(LongRequest { request: request.clone(), link, job: None });
            self.start_job(ctx)?;
        }
        Ok(proposed)
    }

    /// Tells [`Prep`] how much memory and disk space the next transaction may use, and returns its zxid.
    fn begin_transaction(&mut self, ctx: &Ctx<'_>) -> Result<Zxid, RoleEnd> {
        let space = ctx.member.write_space();
        self.prep.guard.headroom = WriteHeadroom {
            // The data must fit into the memory of the smallest voter.
            data_max: ctx.member.memory.headroom_of_all(),
            disk_full: space.is_full,
            carried_max: space.for_data,
            snapshot_max: space.data_max,
        };

        self.next_zxid(ctx)
    }

    /// Appends `txn`, the transaction of `request`, to the own log. That uses up its zxid.
    fn append(
        &mut self,
        ctx: &mut Ctx<'_>,
        request: &ProposedRequest,
        link: Option<LinkId>,
        txn: LoggedTxn,
    ) -> Arc<LoggedTxn> {
        let zxid = txn.zxid();
        let txn = Arc::new(txn);
        self.enter_epoch(ctx, zxid.epoch());

        let shared = Arc::clone(&ctx.member.shared);
        self.report_memory(ctx, &shared.tree.read());
        self.report_disks(ctx);
        if let Some(namespace) = self.prep.take_exceeded_quota() {
            ctx.observe(Observation::QuotaExceeded { namespace });
        }

        if request.op == OpCode::CloseSession as i32 {
            // A job has changed only its copy of the session.
            self.sessions.set_closing(request.session);

            let is_chunk = first_of_chunk(&txn).is_some();
            if is_chunk {
                self.closes.add(request.clone(), link, zxid, ctx.now.mono);
            }
        }

        self.last_zxid = zxid;
        ctx.append(Arc::clone(&txn));
        txn
    }

    /// True while other requests wait for a long one, also those of the server itself.
    pub(crate) const fn has_long_request(&self) -> bool {
        self.long.is_some()
    }

    /// Hands the long request to a job, as soon as the outstanding changes are few enough to copy.
    fn start_job(&mut self, ctx: &mut Ctx<'_>) -> Result<(), RoleEnd> {
        if self.prep.outstanding_changes() > 2 * ctx.member.config.rules.atomic_nodes() {
            return Ok(());
        }
        let Some(mut long) = self.long.take_if(|long| long.job.is_none()) else { return Ok(()) };

        let zxid = self.begin_transaction(ctx)?;
        let now = ctx.now;
        let request = long.request.clone();
        let sessions = self.sessions.excerpt(request.session, request.owner, now);
        let prep = self.prep.clone();
        let tree = ctx.member.shared.tree.read().clone();
        let preparation = Box::new(Preparation { prep, tree, sessions, now, zxid, request });

        long.job = Some(ctx.start_job(|id| JobTask::Prepare(id, preparation)));
        self.long = Some(long);
        Ok(())
    }

    /// Appends the transaction that a job has prepared. It has the next zxid, because `submit_long_now` precedes each other
    /// transaction. After that call or `link_ended`, the job's result is dropped.
    pub(crate) fn prepared(&mut self, ctx: &mut Ctx<'_>, job: JobId, made: PreparedTxn) -> ProposedTxns {
        let Some(long) = self.long.take_if(|long| long.job == Some(job)) else { return ProposedTxns::new() };

        // The job's copy does not know what was applied meanwhile.
        self.prep = made.prep;
        self.prep.committed(ctx.member.journal.applied());

        [self.append(ctx, &long.request, long.link, made.txn)].into()
    }

    /// Prepares the long request in this step, because something that must follow it cannot wait.
    pub(crate) fn submit_long_now(&mut self, ctx: &mut Ctx<'_>) -> Result<ProposedTxns, RoleEnd> {
        let Some(LongRequest { request, link, .. }) = self.long.take() else {
            return Ok(ProposedTxns::new());
        };

        let at = (ctx.now, self.begin_transaction(ctx)?);
        let tree = ctx.member.shared.tree.read();
        let txn = self.prep.prepare_with(&tree, &mut self.sessions, at, &request, &mut || ctx.out.working());
        drop(tree);

        Ok([self.append(ctx, &request, link, txn)].into())
    }

    /// Forgets the unfinished requests of `link`. Its learner repeats them on its next link, so none of this link may be proposed
    /// later (invariant 23).
    pub(crate) fn link_ended(&mut self, ctx: &Ctx<'_>, link: LinkId) {
        if mutant!("long_request_outlives_its_link") {
            return;
        }

        // A close in chunks pauses, so that the learner has time to repeat the request and gets its answer.
        self.closes.link_ended(link, ctx.now.mono.plus_ms(ctx.member.config.timing.silence_ms));
        let Some(LongRequest { request, .. }) = self.long.take_if(|long| long.link == Some(link)) else {
            return;
        };

        // The session may have lost nodes already, so the server completes the close itself.
        if request.op == OpCode::CloseSession as i32 {
            self.closes.add(own_close(request.session, request.owner), None, Zxid::ZERO, ctx.now.mono);
        }
    }

    /// True if writes that add data are refused because memory is full.
    pub(crate) fn is_memory_full(&self, member: &MemberState) -> bool {
        self.prep.is_memory_full(&member.shared.tree.read(), member.memory.headroom_of_all())
    }

    /// Logs that the leader begins or ceases to refuse writes that add data because the disks of followers are full.
    fn report_disks(&mut self, ctx: &mut Ctx<'_>) {
        let full = ctx.member.follower_space.of_quorum().is_full;
        if self.disks_warning.update(full, ctx.now.mono) {
            ctx.observe(Observation::QuorumDiskGuard { full });
        }
    }

    /// Logs that the primary begins or ceases to refuse writes that add data because memory is full.
    fn report_memory(&mut self, ctx: &mut Ctx<'_>, tree: &DataTree) {
        let data_max = ctx.member.memory.headroom_of_all();
        let full = self.prep.is_memory_full(tree, data_max);
        if !self.memory_warning.update(full, ctx.now.mono) {
            return;
        }

        let (voter, watches) = ctx.member.memory.tightest();
        let tightest = voter.unwrap_or(ctx.member.my_id());
        ctx.observe(Observation::MemoryGuard { full, data: tree.footprint(), data_max, tightest, watches });
    }

    /// The zxid of the next transaction. A standalone server goes on in the next epoch when the counter is used up, as
    /// upstream's counter does when it overflows. A leader has to end its epoch.
    fn next_zxid(&self, ctx: &Ctx<'_>) -> Result<Zxid, RoleEnd> {
        let is_standalone = ctx.member.config.membership.is_none();
        let next = if self.last_zxid.counter() <= self.span.last {
            self.last_zxid.next_in_epoch()
        } else if is_standalone {
            self.last_zxid.epoch().next().map(|epoch| Zxid::new(epoch, 1))
        } else {
            None
        };

        next.ok_or_else(|| RoleEnd::because("the epoch's zxids are nearly used up: a new epoch is needed"))
    }

    /// Writes the epoch files before a standalone server logs the first transaction of a new epoch: at the next start,
    /// neither epoch may be behind the log.
    fn enter_epoch(&self, ctx: &mut Ctx<'_>, epoch: Epoch) {
        let is_standalone = ctx.member.config.membership.is_none();
        if !is_standalone || epoch == self.last_zxid.epoch() {
            return;
        }
        if mutant!("epoch_not_entered") {
            return;
        }

        let Epochs { accepted, current } = ctx.member.epochs();
        if epoch > accepted {
            ctx.member.io.submit(PersistOp::WriteAcceptedEpoch(epoch), ctx.out);
        }
        if epoch > current {
            ctx.member.io.submit(PersistOp::WriteCurrentEpoch(epoch), ctx.out);
        }
    }

    /// A transaction with the next zxid that changes nothing. A leader sends it to its successor in a handover. It is not logged
    /// here and `last_zxid` stays, so the caller must submit nothing afterwards: that would use the zxid twice.
    pub(crate) fn no_op(&self, ctx: &Ctx<'_>) -> Result<LoggedTxn, RoleEnd> {
        self.without_effect(ctx, SessionId(0), 0)
    }

    /// Appends the record that a client has resumed `session`. Each member that applies it closes older connections. The caller
    /// must first call `submit_long_now`, because a job may be using the next zxid.
    pub(crate) fn log_resumption(
        &mut self,
        ctx: &mut Ctx<'_>,
        session: SessionId,
    ) -> Result<Arc<LoggedTxn>, RoleEnd> {
        assert!(self.long.is_none(), "a resumption must follow all earlier requests");
        let txn = Arc::new(self.without_effect(ctx, session, RESUMED_CXID)?);
        self.last_zxid = txn.header.zxid;
        ctx.append(Arc::clone(&txn));
        Ok(txn)
    }

    /// An error transaction with the code 0 and the next zxid. Applying it changes nothing.
    fn without_effect(&self, ctx: &Ctx<'_>, session: SessionId, cxid: i32) -> Result<LoggedTxn, RoleEnd> {
        let zxid = self.next_zxid(ctx)?;
        let op = OpCode::Error as i32;
        let header = TxnHeader { client_id: session.0, cxid, zxid, time: ctx.now.wall_ms, op };
        Ok(LoggedTxn::new(header, Txn::Error { err: 0 }, None))
    }

    /// True if it is time for another leader, and another epoch.
    pub(crate) const fn is_nearly_used_up(&self) -> bool {
        self.last_zxid.counter() > self.span.resign_after
    }

    #[cfg(test)]
    pub(super) const fn skip_to(&mut self, zxid: Zxid) {
        self.last_zxid = zxid;
    }

    /// Sets the configuration after the next `reconfig`, or the error code that it gets.
    pub(crate) fn set_next_members(&mut self, next: Result<Membership, ErrorCode>) {
        self.prep.set_next_members(next);
    }

    /// Forgets the outstanding changes and the closed sessions of `txns`, which are in the tree.
    pub(crate) fn applied(&mut self, ctx: &mut Ctx<'_>, txns: &[Arc<LoggedTxn>]) -> Result<(), RoleEnd> {
        let Some(last) = txns.last() else { return Ok(()) };
        // After a long transaction, freeing its outstanding changes takes long too, so another thread does it.
        if let Some(records) = self.prep.shed(last.header.zxid) {
            ctx.out.emit(Effect::Work(Job::freeing(records)));
        }

        self.closes.applied(last.header.zxid);
        for txn in txns {
            if txn.header.op == OpCode::CloseSession as i32 {
                self.sessions.remove(SessionId(txn.header.client_id));
            }
        }

        // A long request may have waited for fewer outstanding changes.
        self.start_job(ctx)
    }

    /// Submits the requests of the server itself: it ends sessions, and deletes containers and TTL nodes that are due. Until
    /// `heard_until` it is known which clients were heard from. A deadline stays in the past if a step cannot do all.
    pub(crate) fn submit_due(
        &mut self,
        ctx: &mut Ctx<'_>,
        heard_until: Instant,
    ) -> Result<ProposedTxns, RoleEnd> {
        let mut proposed = ProposedTxns::new();

        // A step begins no further close once those so far have `step_nodes` nodes. A session counts as one more.
        let mut nodes = 0;
        while nodes < ctx.member.config.rules.step_nodes
            && !self.has_long_request()
            && let Some((close, link)) = self.next_close(ctx, heard_until)
        {
            nodes += 1 + ctx.member.shared.tree.read().ephemerals_count_of(close.session);
            proposed.extend(self.submit_from(ctx, &close, link)?);
        }

        if self.has_long_request() {
            return Ok(proposed);
        }

        for request in self.due_deletes(ctx) {
            proposed.extend(self.submit(ctx, &request)?);
        }
        Ok(proposed)
    }

    /// The next `closeSession` that is due, and the link of the learner that has forwarded it.
    fn next_close(
        &mut self,
        ctx: &mut Ctx<'_>,
        heard_until: Instant,
    ) -> Option<(ProposedRequest, Option<LinkId>)> {
        // Expiries come first, because other clients may wait for their locks.
        if let Some(session) = self.sessions.next_expired(Now { mono: heard_until, ..ctx.now }) {
            let ephemerals = ctx.member.shared.tree.read().ephemerals_count_of(session);
            ctx.observe(Observation::SessionExpired { session, ephemerals });
            return Some((own_close(session, ctx.member.my_id()), None));
        }

        if let Some(session) = self.orphans.pop() {
            let path =
                ctx.member.shared.tree.read().ephemerals_of(session).next().cloned().unwrap_or_default();
            let text =
                format!("session {session} is not open, so its ephemeral nodes are deleted, first {path:?}");
            ctx.observe(Observation::LogLine(text.into()));
            return Some((own_close(session, ctx.member.my_id()), None));
        }

        self.closes.take_due(ctx.now.mono)
    }

    /// The server's own deletes that are due.
    fn due_deletes(&mut self, ctx: &mut Ctx<'_>) -> Vec<ProposedRequest> {
        let owner = ctx.member.my_id();
        let mut requests = Vec::new();

        // A purge keeps three snapshots, and each needs a zxid of its own. The root cannot be deleted, so this takes a zxid and
        // changes nothing.
        if ctx.member.needs_transaction_for_space() {
            requests.push(delete_request(&Arc::from("/"), owner));
        }

        // Watches come and go without a transaction, so their memory is counted again from time to time.
        ctx.member.count_memory();
        let tree = ctx.member.shared.tree.read();
        requests.extend(self.containers.due(&tree, ctx.now).iter().map(|path| delete_request(path, owner)));
        requests
    }

    /// When the next session expires, unless it is heard from. `None` during a long request, for which the close has to wait.
    pub(crate) fn next_expiry(&self) -> Option<Instant> {
        if self.has_long_request() { None } else { self.sessions.next_deadline() }
    }

    /// When [`Self::submit_due`] has nodes to delete next.
    pub(crate) fn next_cleanup(&self) -> Option<Instant> {
        if self.has_long_request() {
            return None;
        }
        if !self.orphans.is_empty() {
            return Some(self.started);
        }

        Some(self.closes.deadline().unwrap_or_else(|| self.containers.next_deadline()))
    }

    /// True from the first chunk or the job of the end of `session` until its `closeSession` is proposed.
    pub(crate) fn is_closing(&self, session: SessionId) -> bool {
        let is_long_close = self.long.as_ref().is_some_and(|long| {
            long.request.session == session && long.request.op == OpCode::CloseSession as i32
        });
        is_long_close || self.closes.contains(session)
    }

    /// Renews a session that a learner has heard from. Returns false if it is unknown or being closed.
    pub(crate) fn touch(&mut self, session: SessionId, timeout_ms: i32, ctx: &Ctx<'_>) -> bool {
        self.sessions.touch(session, timeout_ms, ctx.now)
    }

    /// Moves a session to `owner`, where its client wants to resume it. Returns false if the session is not known any more.
    pub(crate) fn revalidate(
        &mut self,
        session: SessionId,
        timeout_ms: i32,
        owner: ServerId,
        ctx: &mut Ctx<'_>,
    ) -> bool {
        // A client whose login is refused must not keep its locks for as long as it tries again.
        let needs_login = !ctx.member.config.rules.required_schemes.is_empty();
        let is_open = if needs_login {
            self.sessions.resume_before_login(session, timeout_ms, ctx.now)
        } else {
            self.sessions.touch(session, timeout_ms, ctx.now)
        };
        if !is_open || self.sessions.set_owner(session, owner).is_err() {
            return false;
        }

        // An older connection of the session to this member is closed, so that it reads and watches nothing more. Upstream does
        // so at its next request.
        if owner != ctx.member.my_id() {
            ctx.member.clients.moved_away(session, ctx.out);
        }
        true
    }

    pub(crate) fn session_expiries(&self) -> Expiries {
        self.sessions.expiries()
    }

    /// Number of sessions.
    pub(crate) fn session_count(&self) -> u64 {
        self.sessions.len() as u64
    }

    /// Handles one command of a client connected to this member; returns what was proposed for it. This function answers a `sync`
    /// and a resumption without asking other members, which is right only for a standalone server. So a leader answers those
    /// itself.
    pub(crate) fn client(
        &mut self,
        ctx: &mut Ctx<'_>,
        conn: ConnId,
        command: ClientCommand,
    ) -> Result<ProposedTxns, RoleEnd> {
        match command {
            ClientCommand::CreateSession { timeout_ms } => {
                // The closure names further ids to avoid. There are none, because this tracker has all sessions of the tree.
                let session =
                    self.sessions.create(timeout_ms, ctx.now, ctx.member.shared.session_tag(), |_| false);
                let pending = PendingSession { conn, timeout_ms, since: ctx.now.mono };
                ctx.member.clients.creating(session, pending);
                self.open_session(ctx, session, timeout_ms)
            }
            ClientCommand::Reattach { session, timeout_ms } => {
                self.reattach(ctx, session, PendingSession { conn, timeout_ms, since: ctx.now.mono });
                Ok(ProposedTxns::new())
            }
            ClientCommand::Request(request) => self.client_request(ctx, conn, request),
            ClientCommand::Touch { session, timeout_ms } => {
                self.sessions.touch(session, timeout_ms, ctx.now);
                Ok(ProposedTxns::new())
            }
            // `Peer::client` has recorded this already.
            ClientCommand::Movable => Ok(ProposedTxns::new()),
            ClientCommand::Disconnected => {
                ctx.member.clients.disconnected(conn);
                Ok(ProposedTxns::new())
            }
        }
    }

    /// Proposes a session of the ensemble.
    fn open_session(
        &mut self,
        ctx: &mut Ctx<'_>,
        session: SessionId,
        timeout_ms: i32,
    ) -> Result<ProposedTxns, RoleEnd> {
        let body = Bytes::copy_from_slice(&timeout_ms.to_be_bytes());
        let owner = ctx.member.my_id();
        let op = OpCode::CreateSession as i32;
        self.submit(ctx, &ProposedRequest { session, cxid: 0, op, body, auth: Arc::default(), owner })
    }

    fn reattach(&mut self, ctx: &mut Ctx<'_>, session: SessionId, pending: PendingSession) {
        let owner = ctx.member.my_id();
        if self.revalidate(session, pending.timeout_ms, owner, ctx) {
            ctx.member.clients.attach(session, pending, ctx.out);
        } else if ctx.member.shared.tree.read().session_timeout(session).is_some() {
            // Its end is not on disk yet, so a crash would bring it back. The client asks again.
            Clients::tell(pending.conn, ClientMessage::Close, ctx.out);
        } else {
            Clients::tell(pending.conn, ClientMessage::SessionInvalid, ctx.out);
        }
    }

    fn client_request(
        &mut self,
        ctx: &mut Ctx<'_>,
        conn: ConnId,
        request: ClientRequest,
    ) -> Result<ProposedTxns, RoleEnd> {
        let mut proposed = ProposedTxns::new();
        if !ctx.member.clients.owns(conn, request.session) {
            Clients::tell(conn, ClientMessage::Close, ctx.out);
            return Ok(proposed);
        }

        // A `sync` takes no zxid. It is answered when all earlier proposals are applied.
        if request.op == OpCode::Sync as i32 {
            let after = self.last_proposed(ctx);
            ctx.member.clients.syncing(conn, request, Some(after));
            ctx.member.clients.answer_in_turn(ctx.member.journal.applied(), ctx.out);
            return Ok(proposed);
        }

        let write = ProposedRequest {
            session: request.session,
            cxid: request.xid,
            op: request.op,
            body: request.body.clone(),
            auth: request.auth.clone(),
            owner: ctx.member.my_id(),
        };

        // A local session may first have to become one of the ensemble, to own an ephemeral node. If the configuration forbids
        // that, the request is still submitted, and its error transaction answers it in its turn.
        match ctx.upgrade_for(&request) {
            SessionUpgrade::Forbidden => ctx.member.clients.waiting_for_refusal(conn, request),
            SessionUpgrade::NotNeeded => ctx.member.clients.waiting(conn, request),
            SessionUpgrade::Needed(timeout_ms) => {
                proposed = self.open_session(ctx, write.session, timeout_ms)?;
                ctx.member.clients.waiting(conn, request);
            }
        }

        proposed.extend(self.submit(ctx, &write)?);
        Ok(proposed)
    }

    /// The last transaction of this leadership, or what was applied before it if there is none yet.
    pub(crate) fn last_proposed(&self, ctx: &Ctx<'_>) -> Zxid {
        if self.last_zxid.counter() == 0 { ctx.member.journal.applied() } else { self.last_zxid }
    }
}

/// The owners of ephemeral nodes that are no open session.
fn orphans_in(tree: &DataTree) -> Vec<SessionId> {
    let mut orphans = Vec::new();
    for (owner, _) in tree.ephemerals() {
        // An owner that begins with 0xff encodes a time to live, and so does one with 0x80 from ZooKeeper 3.5.3. If the node was
        // created with other settings, the tree takes that owner for a session, but the node must not be deleted.
        let is_session = !matches!(owner.0.to_be_bytes()[0], 0x80 | 0xff);
        if is_session && tree.session_timeout(owner).is_none() {
            orphans.push(owner);
        }
    }
    orphans
}

/// The request with which the server itself ends a session.
fn own_close(session: SessionId, owner: ServerId) -> ProposedRequest {
    let op = OpCode::CloseSession as i32;
    ProposedRequest { session, cxid: 0, op, body: Bytes::new(), auth: Arc::default(), owner }
}
