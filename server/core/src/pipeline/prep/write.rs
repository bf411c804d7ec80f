//! One write operation: upstream's checks in upstream's order, because the first that fails decides the error code.

use std::sync::Arc;

use bytes::Bytes;
use zk_jute::consts::perms;
use zk_jute::records::{Acl, StatPersisted};
use zk_jute::request::CreateRequest;
use zk_jute::txn::Txn;
use zk_jute::{ErrorCode, OpCode, SessionId};

use super::PrepStep;
use super::overlay::NodeRecord;
use crate::pipeline::auth::fixup_acl;
use crate::pipeline::counter;
use crate::pipeline::path::{parent_for_create, parent_for_delete, validate};
use crate::tree::{
    CHROOTS_NODE, CONFIG_NODE, CONTAINER_OWNER, EphemeralType, Usage, check_quota_node, chroot_record,
};
use crate::znode::{SharedAcl, check_acl, path};

/// Data version of the configuration's node, which has its own version in its text.
const UNCOUNTED: i32 = -1;

/// Upstream's `CreateMode` as far as the checks look at it.
#[derive(Clone, Copy)]
struct CreateMode {
    ephemeral: bool,
    sequential: bool,
    ttl: bool,
}

impl CreateMode {
    fn from_flags(flags: i32) -> Result<Self, ErrorCode> {
        if !(0..=6).contains(&flags) {
            return Err(ErrorCode::BadArguments);
        }
        Ok(Self {
            ephemeral: matches!(flags, 1 | 3),
            sequential: matches!(flags, 2 | 3 | 6),
            ttl: matches!(flags, 5 | 6),
        })
    }
}

impl PrepStep<'_> {
    pub(super) fn create(&mut self, create: &CreateRequest) -> Result<Txn, ErrorCode> {
        let mode = CreateMode::from_flags(create.flags)?;
        self.check_ttl(create, mode)?;
        if mode.ephemeral {
            self.sessions.check_global(self.request.session, self.request.owner)?;
        } else {
            self.check_session()?;
        }
        let parent_path = parent_for_create(&create.path)?;
        let acl = fixup_acl(&self.request.auth, create.acl.as_deref(), self.rules)?;
        let parent = self.node(parent_path)?;
        self.check_acl(&parent, perms::CREATE)?;
        let cversion = parent.stat.cversion;
        let path =
            if mode.sequential { path::sequential(&create.path, cversion) } else { create.path.clone() };
        validate(&path)?;
        self.check_record(&path)?;
        if self.overlay.get(self.tree, &path).is_some() {
            return Err(ErrorCode::NodeExists);
        }
        if matches!(parent.ephemeral_type(), EphemeralType::Session(_)) {
            return Err(ErrorCode::NoChildrenForEphemerals);
        }
        check_quota_node(&path, create.data.as_deref()).map_err(|_| ErrorCode::BadArguments)?;
        // The node that raises a counter goes again in the same multi.
        let wanted = counter::wanted(&self.request.auth, &path);
        if wanted.is_none() {
            self.check_quota(&path, create.data.as_ref(), 0, 1)?;
        }
        let owner = self.owner_of(create, mode);
        let next = wanted.filter(|wanted| *wanted > cversion).unwrap_or(cversion.wrapping_add(1));
        self.put_child(parent_path, &parent, next);
        let zxid = self.zxid.0;
        let stat = StatPersisted {
            czxid: zxid,
            mzxid: zxid,
            pzxid: zxid,
            ctime: self.now.wall_ms,
            mtime: self.now.wall_ms,
            ephemeral_owner: owner,
            ..StatPersisted::default()
        };
        self.carried += create.data.as_ref().map_or(0, Bytes::len);
        let record = NodeRecord::new(&path, stat, &acl, create.data.as_deref());
        self.overlay.put(path.clone(), self.zxid, None, record);
        self.overlay.add_footprint(self.tree.footprint_of_new(&acl));
        Ok(create_txn(create, mode, path, acl, next))
    }

    /// A time to live is required with TTL modes, and refused with others. Upstream lets `createTTL` with another mode
    /// and a negative time pass, and then fails to apply the transaction on every member.
    fn check_ttl(&self, create: &CreateRequest, mode: CreateMode) -> Result<(), ErrorCode> {
        if mode.ttl && !self.rules.extended_types {
            return Err(ErrorCode::Unimplemented);
        }
        let is_ttl_request = create.op == OpCode::CreateTtl;
        let in_range = EphemeralType::ttl_owner(create.ttl).is_some();
        if is_ttl_request == mode.ttl && (in_range || !mode.ttl) {
            Ok(())
        } else {
            Err(ErrorCode::BadArguments)
        }
    }

    /// What applying the transaction will store as `ephemeralOwner`: the kind of request decides, as there.
    fn owner_of(&self, create: &CreateRequest, mode: CreateMode) -> i64 {
        match create.op {
            OpCode::CreateContainer => CONTAINER_OWNER,
            OpCode::CreateTtl => EphemeralType::ttl_owner(create.ttl).expect("check_ttl has seen the range"),
            _ if mode.ephemeral => self.request.session.0,
            _ => 0,
        }
    }

    /// The parent gains a child. Its counters move as applying moves them: never back, even when the 32-bit count of
    /// children ever created has run over.
    fn put_child(&mut self, parent_path: &str, parent: &NodeRecord, cversion: i32) {
        let mut after = parent.clone();
        after.children += 1;
        if cversion > parent.stat.cversion {
            after.stat.cversion = cversion;
            after.stat.pzxid = self.zxid.0;
        }
        self.overlay.put_parent(parent_path, self.zxid, parent, after);
    }

    pub(super) fn delete(&mut self, path: &Arc<str>, version: i32) -> Result<Txn, ErrorCode> {
        self.check_session()?;
        let parent_path = parent_for_delete(path)?;
        let parent = self.node(parent_path)?;
        self.check_acl(&parent, perms::DELETE)?;
        let node = self.node(path)?;
        self.check_chroot(path, &node)?;
        next_version(node.stat.version, version)?;
        if node.children > 0 {
            return Err(ErrorCode::NotEmpty);
        }
        self.remove(path, &node);
        Ok(Txn::Delete { path: path.clone() })
    }

    /// The server's own request, or a client's, for upstream takes it from clients too. Of the server it deletes what is
    /// due; of a client any empty node that no session owns, and, unlike upstream's, only where the client may delete.
    pub(super) fn delete_container(&mut self, path: &Arc<str>) -> Result<Txn, ErrorCode> {
        let own = self.request.session == SessionId(0);
        if !own {
            self.check_session()?;
        }
        let parent = self.node(parent_for_delete(path)?)?;
        if !own {
            self.check_acl(&parent, perms::DELETE)?;
        }
        let node = self.node(path)?;
        if !own {
            self.check_chroot(path, &node)?;
        }
        if node.children > 0 {
            return Err(ErrorCode::NotEmpty);
        }
        let may_go = match node.ephemeral_type() {
            EphemeralType::Container => true,
            EphemeralType::Ttl(ttl_ms) => !own || self.now.wall_ms.saturating_sub(node.stat.mtime) > ttl_ms,
            EphemeralType::Void => !own,
            EphemeralType::Session(_) => false,
        };
        if !may_go {
            return Err(ErrorCode::BadVersion);
        }
        self.remove(path, &node);
        Ok(Txn::Delete { path: path.clone() })
    }

    /// Takes a node without children out, as applying a delete does. Its parent exists, because it does.
    pub(super) fn remove(&mut self, path: &Arc<str>, node: &NodeRecord) {
        let parent_path = path::parent(path).expect("the root must not be deleted");
        let parent = self.overlay.get(self.tree, parent_path).expect("the parent of a node must exist");
        let mut after = parent.clone();
        after.children = after.children.checked_sub(1).expect("a parent must count its children");
        after.stat.pzxid = after.stat.pzxid.max(self.zxid.0);
        self.overlay.put_parent(parent_path, self.zxid, &parent, after);
        self.overlay.delete(path.clone(), self.zxid, node);
    }

    pub(super) fn set_data(
        &mut self,
        path: &Arc<str>,
        data: Option<&Bytes>,
        version: i32,
    ) -> Result<Txn, ErrorCode> {
        self.check_session()?;
        validate(path)?;
        let node = self.node(path)?;
        self.check_acl(&node, perms::WRITE)?;
        self.check_record(path)?;
        check_quota_node(path, data.map(|data| &**data)).map_err(|_| ErrorCode::BadArguments)?;
        self.check_quota(path, data, node.data_len, 0)?;
        let version = next_version(node.stat.version, version)?;
        let mut after = node.clone().with_data(path, data.map(|data| &**data));
        after.stat.version = version;
        after.stat.mtime = self.now.wall_ms;
        after.stat.mzxid = self.zxid.0;
        self.carried += data.map_or(0, Bytes::len);
        self.overlay.put(path.clone(), self.zxid, Some(&node), after);
        Ok(Txn::SetData { path: path.clone(), data: data.cloned(), version })
    }

    pub(super) fn set_acl(
        &mut self,
        path: &Arc<str>,
        acl: Option<&[Acl]>,
        version: i32,
    ) -> Result<Txn, ErrorCode> {
        self.check_session()?;
        validate(path)?;
        let acl = fixup_acl(&self.request.auth, acl, self.rules)?;
        let node = self.node(path)?;
        self.check_acl(&node, perms::ADMIN)?;
        self.check_record(path)?;
        // The records count only while their directory has its first ACL.
        if **path == *CHROOTS_NODE {
            return Err(ErrorCode::NoAuth);
        }
        let version = next_version(node.stat.aversion, version)?;
        let mut after = node.clone();
        after.stat.aversion = version;
        after.acl = SharedAcl::copy(&acl);
        self.overlay.put(path.clone(), self.zxid, Some(&node), after);
        self.overlay.add_footprint(self.tree.footprint_of_new(&acl));
        Ok(Txn::SetAcl { path: path.clone(), acl, version })
    }

    pub(super) fn check(&mut self, path: &Arc<str>, version: i32) -> Result<Txn, ErrorCode> {
        self.check_session()?;
        validate(path)?;
        let node = self.node(path)?;
        self.check_acl(&node, perms::READ)?;
        let version = next_version(node.stat.version, version)?;
        Ok(Txn::Check { path: path.clone(), version })
    }

    /// The session exists from now on, although the tree learns of it later: its own requests follow this one.
    pub(super) fn create_session(&mut self, timeout_ms: i32) -> Txn {
        self.sessions.add(self.request.session, timeout_ms, self.now);
        // A session that is already closing keeps its old owner; its requests are refused anyway.
        let _ = self.sessions.set_owner(self.request.session, self.request.owner);
        Txn::CreateSession { timeout_ms }
    }

    /// Dynamic reconfiguration: the new members go into their node, and into force when that is committed. The right to
    /// write the node comes last, as upstream. A standalone server has no members to change. A change that the operator
    /// asked for has no session, and needs no permission.
    pub(super) fn reconfig(&mut self) -> Result<Txn, ErrorCode> {
        if !self.rules.reconfig_enabled {
            return Err(ErrorCode::ReconfigDisabled);
        }
        let own = self.request.session == SessionId(0);
        if !own {
            self.check_session()?;
        }
        let next = self.next_members.take().ok_or(ErrorCode::Unimplemented)??.with_version(self.zxid.0);
        let node = self.node(CONFIG_NODE)?;
        if !own {
            self.check_acl(&node, perms::WRITE)?;
        }
        let (path, data, version) =
            (Arc::<str>::from(CONFIG_NODE), Some(Bytes::from(next.to_text())), UNCOUNTED);
        let mut after = node.clone().with_data(&path, data.as_deref());
        after.stat.version = version;
        after.stat.mtime = self.now.wall_ms;
        after.stat.mzxid = self.zxid.0;
        self.overlay.put(path.clone(), self.zxid, Some(&node), after);
        Ok(Txn::SetData { path, data, version })
    }

    pub(super) fn node(&self, path: &str) -> Result<NodeRecord, ErrorCode> {
        self.overlay.get(self.tree, path).ok_or(ErrorCode::NoNode)
    }

    /// Counts outstanding changes too. Upstream looks at the committed tree only, so they can pass its quotas.
    fn check_quota(
        &mut self,
        path: &str,
        data: Option<&Bytes>,
        before: usize,
        nodes: i64,
    ) -> Result<(), ErrorCode> {
        let bytes = data.map_or(0, Bytes::len) as i64 - before as i64;
        let mut verdict = self.tree.check_shares(path, Usage { nodes, bytes }, self.overlay.in_shares());
        if verdict.is_ok() && self.rules.enforce_quota {
            verdict = self.tree.check_quota(path, (nodes, bytes), self.overlay.in_quota_of(path));
        }
        verdict.inspect_err(|_| *self.over_quota = path::top(path).map(Arc::from))
    }

    /// Only the server and super users write the records of chroots, whatever the ACL of `/zookeeper` is.
    fn check_record(&self, path: &str) -> Result<(), ErrorCode> {
        let is_record = path == CHROOTS_NODE || path::is_under(path, CHROOTS_NODE);
        let is_super = || self.rules.skip_acl || self.request.auth.iter().any(|id| &*id.scheme == "super");
        if is_record && !is_super() { Err(ErrorCode::NoAuth) } else { Ok(()) }
    }

    /// The parent of a chroot is shared, and may be `/`. So its own ACL must allow the deletion too.
    fn check_chroot(&self, path: &str, node: &NodeRecord) -> Result<(), ErrorCode> {
        if self.check_acl(node, perms::DELETE).is_ok() || self.node(CHROOTS_NODE).is_err() {
            return Ok(());
        }
        self.node(&chroot_record(path)).map_or(Ok(()), |_| Err(ErrorCode::NoAuth))
    }

    pub(super) fn check_acl(&self, node: &NodeRecord, perm: i32) -> Result<(), ErrorCode> {
        let permits = || check_acl(&node.acl, perm, &self.request.auth, self.rules).is_ok();
        self.permitted.borrow_mut().of(&node.acl, perm, permits).then_some(()).ok_or(ErrorCode::NoAuth)
    }
}

fn create_txn(
    create: &CreateRequest,
    mode: CreateMode,
    path: Arc<str>,
    acl: Vec<Acl>,
    parent_cversion: i32,
) -> Txn {
    let data = create.data.clone();
    match create.op {
        OpCode::CreateContainer => Txn::CreateContainer { path, data, acl, parent_cversion },
        OpCode::CreateTtl => Txn::CreateTtl { path, data, acl, parent_cversion, ttl: create.ttl },
        _ => Txn::Create { path, data, acl, ephemeral: mode.ephemeral, parent_cversion },
    }
}

/// The version after a change, if the one that the client expects (-1: any) is the current one.
const fn next_version(current: i32, expected: i32) -> Result<i32, ErrorCode> {
    const ANY: i32 = -1;
    if expected != ANY && expected != current {
        return Err(ErrorCode::BadVersion);
    }

    // No node gets the version -1, because a client could not ask for exactly that version (ZOOKEEPER-4743).
    match current.wrapping_add(1) {
        ANY => Ok(0),
        next => Ok(next),
    }
}
