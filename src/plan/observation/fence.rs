//! What a member is fenced for.
//!
//! A member stores only the reason of its fence, a text. That text is the stored form of a [`Fence`], and only this file writes
//! and reads it. The texts must not change: fences outlast an upgrade and a rollback of the operator.

use k8s_openapi::jiff::Timestamp;

use super::server_status::ServerStatus;

const REQUESTED: &str = "asked for by the annotation zkensemble.dev/fence";
/// The time follows.
const RESYNC: &str = "it takes over the leader's data, since ";
const MIGRATION: &str = "the members take over from the old ensemble";

/// A *fenced* member runs and keeps its data, but neither votes nor serves, also after a restart. Each sub-reconciler ends only
/// its own kind of fence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fence {
    /// The annotation `zkensemble.dev/fence` has listed the member.
    Requested,
    /// The member is about to give up its data in a resync.
    Resync { since: Timestamp },
    /// The members of a migration take over from the old ensemble.
    Migration,
    /// Someone has fenced the member without the planner, for example with `zk-server fence`.
    Foreign,
}

impl Fence {
    /// None if the member is not fenced.
    pub(crate) fn of(status: &ServerStatus) -> Option<Self> {
        if !status.fenced {
            return None;
        }

        let reason = status.fence_reason.as_deref().unwrap_or_default();
        if let Some(since) = reason.strip_prefix(RESYNC).and_then(|time| time.parse().ok()) {
            return Some(Self::Resync { since });
        }
        Some(match reason {
            REQUESTED => Self::Requested,
            MIGRATION => Self::Migration,
            _ => Self::Foreign,
        })
    }

    /// The reason to send to the member.
    pub(crate) fn reason(self) -> String {
        match self {
            Self::Requested => REQUESTED.to_owned(),
            Self::Resync { since } => format!("{RESYNC}{since}"),
            Self::Migration => MIGRATION.to_owned(),
            Self::Foreign => String::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fences_of_0_4_0_are_read_and_written_alike() {
        let since = "2027-01-15T08:00:00Z".parse().expect("a time");
        for (reason, fence) in [
            ("asked for by the annotation zkensemble.dev/fence", Fence::Requested),
            ("it takes over the leader's data, since 2027-01-15T08:00:00Z", Fence::Resync { since }),
            ("the members take over from the old ensemble", Fence::Migration),
            ("", Fence::Foreign),
        ] {
            let status = ServerStatus {
                fenced: true,
                fence_reason: Some(reason.to_owned()),
                ..ServerStatus::default()
            };
            assert_eq!((Fence::of(&status), fence.reason().as_str()), (Some(fence), reason));
        }
        assert_eq!(Fence::of(&ServerStatus::default()), None);
    }
}
