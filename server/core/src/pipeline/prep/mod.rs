//! Turns requests into transactions (upstream `PrepRequestProcessor`).
//!
//! Every check happens here, once, on the leader, against the tree as it will be when everything outstanding is applied:
//! [`overlay::Overlay`] over the committed tree. The resulting transactions have no conditions, so all members apply
//! them alike. A request that fails a check becomes an error transaction, because failed writes take a zxid too. No
//! transaction is proposed that a member could not read back from its log or its leader (invariant 11), and each
//! transaction carries the digest that the tree must have after it (invariant 13).
//!
//! [`Prep`] is the only entry. The files of this folder hold its operations.
//!
//! The roles in `zab` import this folder. It imports none of them.

mod allowance;
mod close_session;
mod growth;
mod guard;
mod keeper;
mod multi;
mod overlay;
mod write;

use std::cell::RefCell;
use std::sync::Arc;

use bytes::Bytes;
use zk_jute::records::Id;
use zk_jute::request::Request;
use zk_jute::txn::{LoggedTxn, Txn, TxnDigest, TxnHeader};
use zk_jute::{ErrorCode, OpCode, Reader, ServerId, SessionId, Zxid};

use self::allowance::Allowance;
pub use self::guard::{MemoryGuard, WriteHeadroom};
pub use self::keeper::keeper_answer;
use self::overlay::Overlay;
use crate::config::{Membership, Rules};
use crate::mutants::mutant;
use crate::session::SessionTracker;
use crate::time::Now;
use crate::tree::{DIGEST_VERSION, DataTree};
use crate::znode::AclVerdicts;

/// Longest transaction that is proposed, in bytes: what every member reads back from its log and from its leader with
/// upstream's defaults (`jute.maxbuffer` + `zookeeper.jute.maxbuffer.extrasize`, which is as much again and never below
/// 1024). A request of `max_buffer` bytes needs about 60 more as a transaction; sequence numbers (10 bytes a create)
/// and `auth` ACLs (one entry an identity) may add to that.
pub const fn txn_limit(max_buffer: usize) -> usize {
    let extra = if max_buffer < 1024 { 1024 } else { max_buffer };
    max_buffer + extra
}

/// A request as the leader received it, from its own client or through a learner.
#[derive(Clone, Debug)]
pub struct ProposedRequest {
    /// 0 for the server's own requests.
    pub session: SessionId,
    /// The client's xid.
    pub cxid: i32,
    /// Raw operation code.
    pub op: i32,
    /// The request record as the client sent it.
    pub body: Bytes,
    /// Identities of the client's connection.
    pub auth: Arc<[Id]>,
    /// The member that the client is connected to.
    pub owner: ServerId,
}

/// A usual part of a `multi` has about so many bytes.
const USUAL_PART: usize = 64;

impl ProposedRequest {
    /// The length of the request, without data that is only copied.
    fn parsed_bytes(&self) -> usize {
        match OpCode::from_i32(self.op) {
            Some(OpCode::Create | OpCode::Create2 | OpCode::CreateContainer | OpCode::CreateTtl) => {
                let mut reader = Reader::new(self.body.clone());
                let _path_and_data = (reader.buffer(), reader.buffer());
                reader.remaining()
            }
            Some(op) if matches!(op, OpCode::Multi | OpCode::SetAcl) || op.is_keepers() => self.body.len(),
            _ => 0,
        }
    }
}

/// Prepares requests in the order in which they will be committed.
///
/// Its only state is the overlay: one record a node changed by an outstanding transaction. Bound: the leader's limit of
/// outstanding proposals times the nodes one of them changes.
#[derive(Clone, Debug)]
pub struct Prep {
    rules: Rules,
    overlay: Overlay,
    /// See [`Prep::set_next_members`].
    next_members: Option<Result<Membership, ErrorCode>>,
    pub guard: MemoryGuard,
    over_quota: Option<Arc<str>>,
}

/// What the checks of one transaction look at.
struct PrepStep<'a> {
    rules: &'a Rules,
    guard: &'a mut MemoryGuard,
    overlay: &'a mut Overlay,
    tree: &'a DataTree,
    sessions: &'a mut SessionTracker,
    next_members: &'a mut Option<Result<Membership, ErrorCode>>,
    over_quota: &'a mut Option<Arc<str>>,
    request: &'a ProposedRequest,
    /// Bytes of data in the operations so far.
    carried: usize,
    /// By permission.
    permitted: RefCell<AclVerdicts<i32>>,
    working: &'a mut dyn FnMut(),
    zxid: Zxid,
    now: Now,
}

impl Prep {
    /// Nothing outstanding.
    pub fn new(rules: Rules) -> Self {
        let overlay = Overlay::new(&rules);
        Self { overlay, rules, next_members: None, guard: MemoryGuard::default(), over_quota: None }
    }

    /// Sets what the next `reconfig` makes of the members, or its error. The leader calls this, because only it knows
    /// which members are connected. A standalone server never does.
    pub fn set_next_members(&mut self, next: Result<Membership, ErrorCode>) {
        self.next_members = Some(next);
    }

    /// True if the guard refuses writes that add data, where the tree may have `data_max` counted bytes.
    pub fn is_memory_full(&self, tree: &DataTree, data_max: usize) -> bool {
        self.guard.is_memory_full(self.overlay.footprint(tree), data_max)
    }

    /// The first element of the path that the last request was refused for, if a quota was the reason.
    pub const fn take_exceeded_quota(&mut self) -> Option<Arc<str>> {
        self.over_quota.take()
    }

    /// Forgets everything outstanding, at the start of leadership.
    pub fn reset(&mut self, tree: &DataTree) {
        self.overlay = Overlay::new(&self.rules);
        self.overlay.begin(tree);
    }

    /// Everything up to `zxid` is applied to the tree: the overlay holds nothing of it any more.
    pub fn committed(&mut self, zxid: Zxid) {
        self.overlay.committed(zxid);
    }

    /// As [`Self::committed`]. After a long transaction, returns the records that take long to free.
    pub(crate) fn shed(&mut self, zxid: Zxid) -> Option<impl Send + use<>> {
        let old = self.overlay.shed(zxid, self.rules.atomic_nodes());
        self.committed(zxid);
        old
    }

    /// Changes of nodes that are outstanding.
    pub fn outstanding_changes(&self) -> usize {
        self.overlay.len()
    }

    /// The transaction of one request. For a `closeSession` it may be only a [chunk](crate::tree::first_of_chunk). The
    /// caller then prepares the request again.
    ///
    /// `tree` must hold exactly the committed transactions. `now.wall_ms` becomes the transaction's time.
    pub fn prepare(
        &mut self,
        tree: &DataTree,
        sessions: &mut SessionTracker,
        now: Now,
        next_zxid: Zxid,
        request: &ProposedRequest,
    ) -> LoggedTxn {
        self.prepare_with(tree, sessions, (now, next_zxid), request, &mut || {})
    }

    /// As [`Self::prepare`]. It calls `working` for each node of a request with several.
    pub(crate) fn prepare_with(
        &mut self,
        tree: &DataTree,
        sessions: &mut SessionTracker,
        at: (Now, Zxid),
        request: &ProposedRequest,
        working: &mut dyn FnMut(),
    ) -> LoggedTxn {
        let mut allowance = Allowance::OF_REQUEST;
        self.prepare_within(tree, sessions, at, (request, &mut allowance), working)
    }

    /// As [`Self::prepare_with`], or `None` if the request is too long for one step of the core. Nothing has changed then.
    pub(crate) fn prepare_short(
        &mut self,
        tree: &DataTree,
        sessions: &mut SessionTracker,
        at: (Now, Zxid),
        request: &ProposedRequest,
        working: &mut dyn FnMut(),
    ) -> Option<LoggedTxn> {
        let (nodes, bytes) = (self.rules.atomic_nodes(), self.rules.atomic_nodes() * USUAL_PART);
        // A client that pipelines may close its session before the tree has any of its nodes.
        let is_long_close = request.op == OpCode::CloseSession as i32
            && self.overlay.ephemerals(tree, request.session, nodes + 1).len() > nodes
            && tree.closes_at_once(request.session, &self.rules);
        if is_long_close || request.body.len() > bytes && request.parsed_bytes() > bytes {
            return None;
        }
        let mut allowance = Allowance::of_step(nodes);
        let txn = self.prepare_within(tree, sessions, at, (request, &mut allowance), working);
        if allowance.is_used_up() {
            self.overlay.rollback();
            return None;
        }
        Some(txn)
    }

    fn prepare_within(
        &mut self,
        tree: &DataTree,
        sessions: &mut SessionTracker,
        (now, next_zxid): (Now, Zxid),
        (request, allowance): (&ProposedRequest, &mut Allowance),
        working: &mut dyn FnMut(),
    ) -> LoggedTxn {
        self.overlay.begin(tree);
        let mut step = PrepStep {
            rules: &self.rules,
            guard: &mut self.guard,
            overlay: &mut self.overlay,
            tree,
            sessions,
            next_members: &mut self.next_members,
            over_quota: &mut self.over_quota,
            request,
            carried: 0,
            permitted: RefCell::default(),
            working,
            zxid: next_zxid,
            now,
        };
        if request.op == OpCode::CloseSession as i32 { step.close_session() } else { step.single(allowance) }
    }
}

impl PrepStep<'_> {
    /// Turns a request into one transaction, even if it fails.
    fn single(&mut self, allowance: &mut Allowance) -> LoggedTxn {
        self.overlay.checkpoint();
        let made = self.decode().and_then(|request| self.dispatch(&request, allowance)).and_then(|txn| {
            let op = if matches!(txn, Txn::Multi(_)) { OpCode::Multi as i32 } else { self.request.op };
            let logged = self.log(op, self.request.cxid, txn);
            // This check is exact. `multi` stops earlier, before it builds a much larger transaction.
            let fits = logged.bytes.len() <= txn_limit(self.rules.max_buffer);
            if fits { Ok(logged) } else { Err(ErrorCode::MarshallingError) }
        });
        made.unwrap_or_else(|code| {
            self.overlay.rollback();
            self.error(code)
        })
    }

    fn decode(&self) -> Result<Request, ErrorCode> {
        let op =
            OpCode::from_i32(self.request.op).filter(|op| self.rules.keeper_extensions || !op.is_keepers());
        let op = op.ok_or(ErrorCode::Unimplemented)?;
        // See `zab::without_payload`.
        if op == OpCode::Error {
            return Err(ErrorCode::SystemError);
        }
        let mut reader = Reader::new(self.request.body.clone());
        Request::decode(op, &mut reader).map_err(|_| ErrorCode::MarshallingError)
    }

    fn dispatch(&mut self, request: &Request, allowance: &mut Allowance) -> Result<Txn, ErrorCode> {
        match request {
            Request::Multi(ops) => self.multi(ops, allowance),
            one if one.op().is_keepers() => self.multi(std::slice::from_ref(one), allowance),
            // Upstream logs a check only inside a multi.
            Request::Check { .. } => Err(ErrorCode::Unimplemented),
            Request::SetAcl { path, acl, version } => self
                .set_acl(path, acl.as_deref(), *version)
                .and_then(|txn| self.check_headroom().map(|()| txn)),
            Request::DeleteContainer { path } => self.delete_container(path),
            Request::CreateSession { timeout_ms } => Ok(self.create_session(*timeout_ms)),
            Request::Reconfig { .. } => self.reconfig(),
            other => self.change(other).and_then(|txn| self.check_headroom().map(|()| txn)),
        }
    }

    /// The operations that may stand alone or in a multi.
    fn change(&mut self, request: &Request) -> Result<Txn, ErrorCode> {
        match request {
            Request::Create(create) => self.create(create),
            Request::Delete { path, version } => self.delete(path, *version),
            Request::SetData { path, data, version } => self.set_data(path, data.as_ref(), *version),
            Request::Check { path, version } => self.check(path, *version),
            Request::Exists { .. }
            | Request::GetData { .. }
            | Request::GetAcl { .. }
            | Request::SetAcl { .. }
            | Request::GetChildren { .. }
            | Request::GetChildren2 { .. }
            | Request::Sync { .. }
            | Request::Ping
            | Request::Multi(_)
            | Request::MultiRead(_)
            | Request::Reconfig { .. }
            | Request::CheckWatches { .. }
            | Request::RemoveWatches { .. }
            | Request::DeleteContainer { .. }
            | Request::Auth { .. }
            | Request::SetWatches { .. }
            | Request::SetWatches2 { .. }
            | Request::Sasl { .. }
            | Request::GetEphemerals { .. }
            | Request::GetAllChildrenNumber { .. }
            | Request::AddWatch { .. }
            | Request::WhoAmI
            | Request::CreateSession { .. }
            | Request::CloseSession
            | Request::Keeper(_) => Err(ErrorCode::Unimplemented),
        }
    }

    /// A transaction with the digest that the tree will have after it.
    fn log(&self, op: i32, cxid: i32, txn: Txn) -> LoggedTxn {
        let digest = self
            .rules
            .digest_enabled
            .then(|| TxnDigest { version: DIGEST_VERSION, tree_digest: self.overlay.digest() });
        LoggedTxn::new(self.header(op, cxid), txn, digest)
    }

    /// A failed write. Upstream logs it without a digest.
    fn error(&self, code: ErrorCode) -> LoggedTxn {
        let header = self.header(OpCode::Error as i32, self.request.cxid);
        LoggedTxn::new(header, Txn::Error { err: code as i32 }, None)
    }

    const fn header(&self, op: i32, cxid: i32) -> TxnHeader {
        TxnHeader { client_id: self.request.session.0, cxid, zxid: self.zxid, time: self.now.wall_ms, op }
    }

    /// Judges what the present transaction adds in all. Its own checks come first, so a `create` of a node that exists
    /// gets its usual error.
    fn check_headroom(&mut self) -> Result<(), ErrorCode> {
        let grown = self.overlay.grown();
        let size = self.overlay.footprint(self.tree).saturating_sub(grown);
        let size = if mutant!("guard_ignores_outstanding") { self.tree.footprint() } else { size };
        // The writes under way take about as much in a snapshot as in memory.
        let snapshot = || self.tree.snapshot_bytes() + size.saturating_sub(self.tree.footprint()) as u64;
        self.guard.admit(size, grown, self.carried, snapshot)
    }

    fn check_session(&mut self) -> Result<(), ErrorCode> {
        self.sessions.check(self.request.session, self.request.owner)
    }
}
