//! Counts the answered requests of a connection by their operation, for upstream's series `op_count_*`.
//!
//! All connections share the counters of the server, and an atomic update for each request would slow them.
//! So a connection counts here while it answers a batch of requests, and the server then adds these counts to
//! its own.

use zk_jute::OpCode;

/// The operations that have a counter. The variants of a request, such as `create2`, count as one operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CountedOperation {
    AddWatch,
    Check,
    CheckWatches,
    CloseSession,
    Create,
    CreateSession,
    Delete,
    Exists,
    GetAcl,
    GetAllChildrenNumber,
    GetChildren,
    GetData,
    GetEphemerals,
    Multi,
    MultiRead,
    Ping,
    Reconfig,
    RemoveWatches,
    SetAcl,
    SetData,
    SetWatches,
    Sync,
    WhoAmI,
}

impl CountedOperation {
    /// Each operation with the name of its series.
    pub const ALL: [(Self, &str); 23] = [
        (Self::AddWatch, "op_count_add_watch"),
        (Self::Check, "op_count_check"),
        (Self::CheckWatches, "op_count_check_watches"),
        (Self::CloseSession, "op_count_close_session"),
        (Self::Create, "op_count_create"),
        (Self::CreateSession, "op_count_create_session"),
        (Self::Delete, "op_count_delete"),
        (Self::Exists, "op_count_exists"),
        (Self::GetAcl, "op_count_get_acl"),
        (Self::GetAllChildrenNumber, "op_count_get_all_children_number"),
        (Self::GetChildren, "op_count_get_children"),
        (Self::GetData, "op_count_get_data"),
        (Self::GetEphemerals, "op_count_get_ephemerals"),
        (Self::Multi, "op_count_multi"),
        (Self::MultiRead, "op_count_multi_read"),
        (Self::Ping, "op_count_ping"),
        (Self::Reconfig, "op_count_reconfig"),
        (Self::RemoveWatches, "op_count_remove_watches"),
        (Self::SetAcl, "op_count_set_acl"),
        (Self::SetData, "op_count_set_data"),
        (Self::SetWatches, "op_count_set_watches"),
        (Self::Sync, "op_count_sync"),
        (Self::WhoAmI, "op_count_who_am_i"),
    ];

    /// The counter of `op`. Logins have none, as upstream. An extension of ClickHouse Keeper counts as the
    /// nearest operation.
    const fn of(op: OpCode) -> Option<Self> {
        Some(match op {
            OpCode::AddWatch => Self::AddWatch,
            OpCode::Check | OpCode::CheckNotExists | OpCode::CheckStat => Self::Check,
            OpCode::CheckWatches => Self::CheckWatches,
            OpCode::CloseSession => Self::CloseSession,
            OpCode::Create
            | OpCode::Create2
            | OpCode::CreateTtl
            | OpCode::CreateContainer
            | OpCode::CreateIfNotExists => Self::Create,
            OpCode::CreateSession => Self::CreateSession,
            OpCode::Delete | OpCode::DeleteContainer | OpCode::TryRemove | OpCode::RemoveRecursive => {
                Self::Delete
            }
            OpCode::Exists => Self::Exists,
            OpCode::GetAcl => Self::GetAcl,
            OpCode::GetAllChildrenNumber => Self::GetAllChildrenNumber,
            OpCode::GetChildren
            | OpCode::GetChildren2
            | OpCode::FilteredList
            | OpCode::ListWithData
            | OpCode::ListRecursive => Self::GetChildren,
            OpCode::GetData => Self::GetData,
            OpCode::GetEphemerals => Self::GetEphemerals,
            OpCode::Multi | OpCode::KeeperMulti => Self::Multi,
            OpCode::MultiRead | OpCode::KeeperMultiRead => Self::MultiRead,
            OpCode::Ping => Self::Ping,
            OpCode::Reconfig => Self::Reconfig,
            OpCode::RemoveWatches => Self::RemoveWatches,
            OpCode::SetAcl => Self::SetAcl,
            OpCode::SetData => Self::SetData,
            OpCode::SetWatches | OpCode::SetWatches2 => Self::SetWatches,
            OpCode::Sync => Self::Sync,
            OpCode::WhoAmI => Self::WhoAmI,
            OpCode::Auth | OpCode::Sasl | OpCode::Notification | OpCode::Error => return None,
        })
    }
}

/// The requests that a connection has answered since the server last took its counts.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct OperationCounts {
    counts: [u32; CountedOperation::ALL.len()],
    /// A bit for each count above 0. A batch usually has only one kind of operation, so the server can skip
    /// the other 22 counts.
    nonzero: u32,
}

impl OperationCounts {
    pub(super) const fn add(&mut self, op: i32) {
        let Some(op) = OpCode::from_i32(op) else { return };
        let Some(operation) = CountedOperation::of(op) else { return };

        let index = operation as usize;
        self.counts[index] = self.counts[index].saturating_add(1);
        self.nonzero |= 1 << index;
    }

    /// Each count above 0, with the index of its operation (`CountedOperation as usize`).
    pub fn nonzero(&self) -> impl Iterator<Item = (usize, u32)> {
        let mut remaining = self.nonzero;
        std::iter::from_fn(move || {
            let index = remaining.trailing_zeros() as usize;
            let count = *self.counts.get(index)?;
            remaining ^= 1 << index;
            Some((index, count))
        })
    }
}
