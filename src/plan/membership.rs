//! The membership: the ids that form the ensemble, and the size of its majority.
//!
//! Voters have the ids 1, 2, 3, ... and observers 101, 102, .... So the ids of one kind do not change when the number
//! of the other kind does, and a member keeps its identity for life. A member is identified by its id, host and ports,
//! never by a resolved address.
//!
//! In a migration, the members first join an old ensemble as observers, so their ids must differ from its ids. The user can
//! therefore raise all ids by a multiple of 20 (`id_offset`), which stays for the life of the ensemble.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use zk_crd::{MAX_OBSERVERS, MAX_VOTERS, ZkEnsembleSpec};
use zk_member_api::Zxid;

/// The id of a member: the content of its `myid` file and the `N` of `server.N`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct MemberId(pub u64);

/// The id before that of the first observer.
pub(crate) const OBSERVER_BASE: u64 = 100;
/// The ids of one kind of member lie in one block of this size. The offset is a whole number of blocks, 80 at most, so an id
/// shows its ordinal and its kind without the spec.
pub(crate) const ID_BLOCK: u64 = 20;

/// A configuration: the voters and the observers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    /// Members whose acknowledgements count for a quorum.
    pub voters: BTreeSet<MemberId>,
    /// Members that follow the leader without a vote.
    pub observers: BTreeSet<MemberId>,
    /// The version of the committed configuration. A later one has a higher version. Zero before the first
    /// reconfiguration.
    #[serde(default)]
    pub version: Zxid,
}

impl std::fmt::Display for MemberId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

impl From<MemberId> for i64 {
    fn from(id: MemberId) -> Self {
        id.0.cast_signed()
    }
}

impl MemberId {
    /// The member's position among the members of its kind, from zero, and whether it is an observer.
    #[must_use]
    pub fn ordinal(self) -> (u64, bool) {
        (self.0.saturating_sub(1) % ID_BLOCK, self.0 > OBSERVER_BASE)
    }
}

impl Membership {
    /// The membership that `spec` asks for.
    #[must_use]
    pub fn wanted(spec: &ZkEnsembleSpec) -> Self {
        let ids = |base: u64, count: i32| {
            (1..=u64::try_from(count).unwrap_or(0)).map(|n| MemberId(spec.id_offset() + base + n)).collect()
        };
        Self {
            voters: ids(0, spec.replicas),
            observers: ids(OBSERVER_BASE, spec.observers),
            version: Zxid::default(),
        }
    }

    /// Reads the `server.N=...` lines of a configuration, in the form in which members write them to disk.
    #[must_use]
    pub fn read(lines: &str, version: Zxid) -> Self {
        let mut read = Self { version, ..Self::default() };
        for line in lines.lines() {
            let Some((id, server)) =
                line.trim().strip_prefix("server.").and_then(|rest| rest.split_once('='))
            else {
                continue;
            };
            let Ok(id) = id.parse().map(MemberId) else { continue };
            // The client address follows the semicolon.
            let observes = server.split(';').next().is_some_and(|peer| peer.ends_with(":observer"));
            let kind = if observes { &mut read.observers } else { &mut read.voters };
            kind.insert(id);
        }
        read
    }

    /// Whether this operator could have assigned all of these ids. The ids of another ensemble's servers rarely pass, so the
    /// planner checks this before it adopts a configuration that a member reports.
    #[must_use]
    pub fn plausible(&self, spec: &ZkEnsembleSpec) -> bool {
        let ranges = [(0, MAX_VOTERS), (OBSERVER_BASE, MAX_OBSERVERS)].map(|(base, most)| {
            let before = spec.id_offset() + base;
            before + 1..=before + u64::from(most.unsigned_abs())
        });
        self.ids().all(|id| ranges.iter().any(|range| range.contains(&id.0)))
    }

    /// Whether `id` is a member.
    #[must_use]
    pub fn contains(&self, id: MemberId) -> bool {
        self.voters.contains(&id) || self.observers.contains(&id)
    }

    /// Whether both have the same voters and observers. The versions do not matter.
    #[must_use]
    pub fn agrees_with(&self, other: &Self) -> bool {
        self.voters == other.voters && self.observers == other.observers
    }

    /// The configuration without `id`.
    #[must_use]
    pub fn without(&self, id: MemberId) -> Self {
        let mut rest = self.clone();
        rest.voters.remove(&id);
        rest.observers.remove(&id);
        rest
    }

    /// The smallest number of voters that is a majority (`QuorumMaj`).
    #[must_use]
    pub fn quorum(&self) -> usize {
        self.voters.len() / 2 + 1
    }

    /// All members, voters first.
    pub fn ids(&self) -> impl Iterator<Item = MemberId> + '_ {
        self.voters.iter().chain(&self.observers).copied()
    }
}
