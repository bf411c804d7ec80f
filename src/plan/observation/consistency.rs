//! Checks whether members that applied the same transaction have the same data. They compare *digests*: hashes of the whole tree
//! at a zxid.
//!
//! The planner has two separate findings. A member that *saw a mismatch* computed another digest than its leader sent. One of the
//! two is wrong, and the member's count of mismatches does not show which. A member that *differs* has another digest at the same
//! zxid than a majority of the voters. Of these two findings, only the second causes a resync.
//!
//! For example, A and B report the digest x at 1/5 (transaction 5 of epoch 1), and C reports y: C is *divergent*. If B is synced
//! and has reported no digest for 1/5 yet, the difference is *unconfirmed*. If B reports z, it is *undecided*, and a person has
//! to choose.
//!
//! The servers also compare their data among themselves, and report the result. One that is [suspected](MemberData::Suspected)
//! waits for such a comparison.

use std::collections::{BTreeMap, BTreeSet};

use zk_crd::RESYNC;
use zk_member_api::{MemberData, ResyncPhase, Zxid};

use super::history::History;
use super::server_status::ServerStatus;
use super::view::EnsembleView;
use crate::layout::Names;
use crate::membership::MemberId;

/// The result of comparing the members' digests.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Consistency {
    /// Members whose data differs from that of a majority of the voters at the same zxid. Empty while `undecided` or
    /// `unconfirmed` is set.
    pub divergent: BTreeSet<MemberId>,
    /// Members that received other digests from a leader than their own, and have not agreed with a majority since.
    pub reporters: BTreeSet<MemberId>,
    /// The highest zxid at which members differ and no majority can show which of them are right.
    pub undecided: Option<Zxid>,
    /// The highest zxid at which members differ and the digests of others are still missing. While clients write,
    /// members report digests of different zxids. They share one again a moment later.
    pub unconfirmed: Option<Zxid>,
    /// Members that the other members have outvoted. They take no part until their resync, like any member with unusable data.
    pub outvoted: BTreeSet<MemberId>,
    /// Members that are suspected of divergence. They take no clients until they have compared their data with others.
    pub in_doubt: BTreeSet<MemberId>,
    /// For each member, the highest zxid at which it has the digest of a majority of the voters.
    agreed: BTreeMap<MemberId, Zxid>,
}

/// For each digest of one zxid, the members that have it.
type ByDigest<'a> = BTreeMap<&'a str, BTreeSet<MemberId>>;

/// The digests that members report for one zxid, in one version of the digest.
struct Comparison<'a> {
    zxid: Zxid,
    by_digest: ByDigest<'a>,
}

impl<'a> Comparison<'a> {
    /// All comparisons that the members' answers allow, in the order of their zxids.
    fn all(view: &EnsembleView<'a>) -> Vec<Self> {
        let mut groups: BTreeMap<_, ByDigest<'_>> = BTreeMap::new();
        for member in &view.members {
            let Some(status) = member.server_status() else { continue };
            // A tree that is suspected of divergence is no evidence, and the members decide about it among themselves. That
            // holds after they have decided against it too, so the flag counts and not `MemberData::Suspected`.
            if status.doubt.is_some() {
                continue;
            }
            // Files that wait may be of another history, in which the same zxid is another transaction. A difference would
            // show no fault, and a resync would replace good files.
            if member.data == MemberData::Unverified {
                continue;
            }
            for digest in &status.digests {
                let by_digest = groups.entry((digest.zxid, digest.version)).or_default();
                by_digest.entry(&digest.digest).or_default().insert(member.id);
            }
        }
        groups.into_iter().map(|((zxid, _), by_digest)| Self { zxid, by_digest }).collect()
    }

    fn shows_difference(&self) -> bool {
        self.by_digest.len() > 1
    }

    /// The members that have the digest of a majority of the voters. None without such a majority.
    fn majority(&self, view: &EnsembleView<'_>) -> Option<&BTreeSet<MemberId>> {
        self.by_digest.values().find(|ids| votes(view, ids) >= view.membership.quorum())
    }

    /// Whether members differ, and nothing shows which are right. A difference that is explained by members already found
    /// `divergent` needs no majority of its own.
    fn is_open(&self, view: &EnsembleView<'_>, divergent: &BTreeSet<MemberId>) -> bool {
        let unexplained = self.by_digest.values().filter(|ids| !ids.is_subset(divergent)).count();
        unexplained > 1 && self.majority(view).is_none()
    }

    /// Whether the synced voters that have yet to report a digest could still make a majority.
    fn may_be_decided(&self, view: &EnsembleView<'_>) -> bool {
        let reported: BTreeSet<MemberId> = self.by_digest.values().flatten().copied().collect();
        let missing = view.synced_voters().difference(&reported).count();
        let most_votes = self.by_digest.values().map(|ids| votes(view, ids)).max().unwrap_or_default();
        missing > 0 && most_votes + missing >= view.membership.quorum()
    }
}

fn votes(view: &EnsembleView<'_>, ids: &BTreeSet<MemberId>) -> usize {
    ids.intersection(&view.membership.voters).count()
}

/// Whether the member's count of mismatches says nothing about its present data. The count is not reset by a resync, nor by a
/// comparison among the servers. A member passes a comparison when it joins a leader. From then on, `doubt` says whether a
/// mismatch is open.
fn is_count_outdated(view: &EnsembleView<'_>, status: &ServerStatus) -> bool {
    // A resync that has not failed replaces the data in which the member saw the mismatch.
    let has_copied = status.resync.as_ref().is_some_and(|resync| resync.phase != ResyncPhase::Failed);
    // It has had a leader if one of its absences began with the loss of one, or has ended.
    let has_joined = status.absences.iter().any(|absence| absence.leader.is_some() || absence.end.is_some());
    // A single voter leads without another voter's tree to compare with.
    let has_passed_comparison = has_joined && view.membership.voters.len() > 1;
    has_copied || has_passed_comparison
}

impl Consistency {
    /// Compares digests of the same version at the same zxid, and includes the mismatches that members saw.
    #[must_use]
    pub fn of(view: &EnsembleView<'_>, history: &History) -> Self {
        let mut consistency = Self::compare(view);

        // A digest covers the whole tree, so a mismatch is over when the member has agreed with a majority after it.
        // `mismatch_at` is the zxid that the member had applied when it saw its last mismatch.
        consistency.reporters.retain(|id| match (consistency.agreed.get(id), history.mismatch_at(*id)) {
            (Some(agreed_at), Some(mismatch_at)) => *agreed_at <= mismatch_at,
            _ => true,
        });
        consistency
    }

    /// Like [`Self::of`] without a history: a member stays among the `reporters` even if it has agreed with a majority since its
    /// mismatch.
    pub(crate) fn compare(view: &EnsembleView<'_>) -> Self {
        let mut consistency = Self::reported_by_members(view);
        let comparisons = Comparison::all(view);

        // Each majority shows who is right at its zxid. The zxids ascend, so `agreed` keeps the highest.
        for comparison in &comparisons {
            let Some(majority) = comparison.majority(view) else { continue };
            consistency.agreed.extend(majority.iter().map(|id| (*id, comparison.zxid)));
            consistency
                .divergent
                .extend(comparison.by_digest.values().flatten().filter(|id| !majority.contains(id)));
        }

        for comparison in
            comparisons.iter().filter(|comparison| comparison.is_open(view, &consistency.divergent))
        {
            if comparison.may_be_decided(view) {
                consistency.unconfirmed = Some(comparison.zxid);
            } else {
                consistency.undecided = Some(comparison.zxid);
            }
        }

        // If majorities at different zxids contradict each other, no majority is right at all of them.
        let right_voters = view.membership.voters.difference(&consistency.divergent).count();
        if right_voters < view.membership.quorum() && consistency.undecided.is_none() {
            let last_difference = comparisons.iter().rfind(|comparison| comparison.shows_difference());
            consistency.undecided = last_difference.map(|comparison| comparison.zxid);
        }

        // `divergent` causes a resync, which replaces data. While a difference is open, that data may be the right one.
        if consistency.undecided.is_some() || consistency.unconfirmed.is_some() {
            consistency.divergent.clear();
        }
        consistency
    }

    /// What the members have found out themselves.
    fn reported_by_members(view: &EnsembleView<'_>) -> Self {
        let mut consistency = Self::default();
        for member in &view.members {
            let Some(status) = member.server_status() else { continue };
            let has_open_mismatch = status.digest_mismatches > 0 && !is_count_outdated(view, status);
            let finding = match member.data {
                MemberData::Diverged => &mut consistency.outvoted,
                MemberData::Suspected => &mut consistency.in_doubt,
                // No data is left to which a count of mismatches could apply.
                MemberData::Unknown | MemberData::Blank => continue,
                MemberData::Loading
                | MemberData::Empty
                | MemberData::Intact
                | MemberData::Unverified
                | MemberData::Damaged => {
                    if !has_open_mismatch {
                        continue;
                    }
                    &mut consistency.reporters
                }
            };
            finding.insert(member.id);
        }
        consistency
    }

    /// Whether `id` has the digest of a majority of the voters at some reported zxid. It may still be `divergent` at another.
    pub(crate) fn agrees(&self, id: MemberId) -> bool {
        self.agreed.contains_key(&id)
    }

    /// The members that are known to have wrong data.
    pub(crate) fn wrong(&self) -> BTreeSet<MemberId> {
        &self.divergent | &self.outvoted
    }

    /// A message about what was found and how it ends. None if nothing was found.
    #[must_use]
    pub fn describe(&self, names: &Names) -> Option<String> {
        let mut parts = Vec::new();
        if let Some(zxid) = self.undecided {
            parts.push(format!(
                "members differ at {zxid} and no majority agrees: a person must decide whose data is right with `kubectl zk diff`, run `kubectl zk lead` for that member, and `kubectl zk resync` for each of the others (annotation {RESYNC}: ID@TIME)"
            ));
        }
        if let Some(zxid) = self.unconfirmed {
            parts.push(format!("members differ at {zxid}, and the others have yet to say who is right"));
        }

        let mismatch =
            "computed other digests than the leader sent. That ends when the data agrees with a majority's";
        for (members, singular, plural, rest) in [
            (&self.wrong(), "has", "have", "wrong data"),
            (&self.in_doubt, "takes", "take", "no clients until other members confirm their data"),
            (&self.reporters, "has", "have", mismatch),
        ] {
            if !members.is_empty() {
                parts.push(format!("{} {rest}", names.with(members, singular, plural)));
            }
        }

        if parts.is_empty() { None } else { Some(parts.join("; ")) }
    }
}
