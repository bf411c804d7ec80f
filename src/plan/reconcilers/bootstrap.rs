//! Decides how an ensemble begins, which happens once in its life: without data, on data that it finds, or on restored
//! data.
//!
//! A member without a history has no vote until `Step::Initialize` gives it one. If members without data got one while another
//! member has a history, they could elect each other and replace that history. So the planner first waits until each member that
//! `may_have_data` is known to have none. It then records the members, so that a later edit of the resource does not change them,
//! and only then lets them begin empty. It records that the ensemble has begun when a quorum has a history, or when a user has
//! chosen the member whose data to keep.
//!
//! The first record is `observed.first_members`, and the second `observed.membership`. In a *restore*, the first voter gets the
//! data of a backup or of old volumes. In a migration, the members get theirs from a running ensemble (`migration.rs`).

use std::collections::BTreeSet;

use k8s_openapi::jiff::Timestamp;
use zk_crd::{ASSUME_NEW_VOLUMES, ZkEnsemble};
use zk_member_api::{MemberData, Zxid};

use super::recovery::{advice_on_observer, observer_with_only_copy};
use super::requests::survivor;
use crate::layout::Layout;
use crate::membership::{MemberId, Membership};
use crate::observation::observed::{FreeVolume, Observed, Volume};
use crate::observation::view::{EnsembleView, MemberHealth, MemberView};
use crate::planner_memory::Ensemble;
use crate::step::Step;
use crate::template::objects::{DATA_CLAIM, LOG_CLAIM};

/// The steps, or what the ensemble waits for.
pub(crate) type BootstrapStep = Result<Vec<Step>, String>;

const EMPTY: &str = "the ensemble is new, and no member has data";

/// Seconds for which a new PVC may take to bind. An ensemble that began earlier would begin without members that are about to start.
const BINDING_SECONDS: i64 = 30;

/// An ensemble that has not begun.
pub(crate) struct Bootstrap<'a> {
    pub(crate) ensemble: &'a Ensemble,
    pub(crate) view: &'a EnsembleView<'a>,
    pub(crate) observed: &'a Observed,
    pub(crate) now: Timestamp,
}

/// Whether the member has more than an epoch, which it may have from an election that failed. Files that the member cannot use
/// count too.
fn has_something_to_keep(member: &MemberView<'_>) -> bool {
    member.unusable() || member.log_end().is_some()
}

/// Whether the PVC existed before the resource. It is then from an earlier ensemble or from a user, and may have data.
fn predates_resource(ensemble: &ZkEnsemble, claim: &Volume) -> bool {
    ensemble.metadata.creation_timestamp.as_ref().is_some_and(|created| claim.created_at < created.0)
}

/// Whether a PVC that has no volume yet may get one with data. Times are whole seconds, so a user's PVC from the same
/// `kubectl apply` as the resource may not be older than that.
fn may_bind_to_data(ensemble: &ZkEnsemble, claim: &Volume) -> bool {
    predates_resource(ensemble, claim) || claim.names_source
}

/// Whether a user has said that no existing PersistentVolume has data for this resource.
fn assumes_new_volumes(ensemble: &ZkEnsemble) -> bool {
    let time = ensemble.annotation(ASSUME_NEW_VOLUMES).and_then(|value| value.parse::<Timestamp>().ok());
    ensemble.metadata.creation_timestamp.as_ref().is_some_and(|created| Some(created.0) == time)
}

/// Whether the member provably has no data, although it does not answer: its PVCs have never had a volume, and can only get new ones.
/// `is_assumed` stands for [`assumes_new_volumes`].
fn is_unprovisioned(
    ensemble: &ZkEnsemble,
    member: &MemberView<'_>,
    observed: &Observed,
    now: Timestamp,
    is_assumed: bool,
) -> bool {
    // A user's word only takes the place of a list that the operator cannot get.
    let may_get_old_volume = match observed.volume_limits.free_volumes.get(&member.id) {
        None => false,
        Some(FreeVolume::Forbidden) => !is_assumed,
        Some(FreeVolume::Named(_) | FreeVolume::Unknown) => true,
    };

    // The capacity of a PVC is 0 until it has a volume.
    let is_unbound = |claim: &Volume| {
        let age = now.duration_since(claim.created_at).as_secs();
        claim.capacity == 0 && !may_bind_to_data(ensemble, claim) && age >= BINDING_SECONDS
    };

    member.server_status().is_none()
        && observed.volumes.contains_key(&member.id)
        && observed.volumes_of(member.id).all(is_unbound)
        && !may_get_old_volume
}

/// The voters that a new ensemble begins without, as when one zone takes no pods. The list is empty unless the other voters are a
/// quorum.
pub(crate) fn unprovisioned_voters(
    ensemble: &ZkEnsemble,
    view: &EnsembleView<'_>,
    observed: &Observed,
    now: Timestamp,
) -> Vec<MemberId> {
    voters_left_out(ensemble, view, observed, now, assumes_new_volumes(ensemble))
}

/// [`unprovisioned_voters`], where `is_assumed` stands for [`assumes_new_volumes`].
fn voters_left_out(
    ensemble: &ZkEnsemble,
    view: &EnsembleView<'_>,
    observed: &Observed,
    now: Timestamp,
    is_assumed: bool,
) -> Vec<MemberId> {
    // The rule is only for a new ensemble, and a migration continues an old one. Without the age of the resource, the planner
    // cannot tell whether a PVC is older.
    let is_age_known = ensemble.metadata.creation_timestamp.is_some();
    if !is_age_known || observed.membership.is_some() || observed.migrates(ensemble) {
        return Vec::new();
    }

    let unprovisioned =
        view.ids(|member| member.voter && is_unprovisioned(ensemble, member, observed, now, is_assumed));
    let leaves_quorum = view.membership.voters.len() - unprovisioned.len() >= view.membership.quorum();
    if leaves_quorum { unprovisioned } else { Vec::new() }
}

impl Bootstrap<'_> {
    /// The next steps towards an ensemble that has begun.
    pub(crate) fn next(&self) -> BootstrapStep {
        // For local processes, the operator can read the data directories before any member starts.
        if let Some(directories) = &self.observed.stored {
            return self.before_any_start(directories);
        }
        if let Some(step) = self.record_begun().or_else(|| self.restart_left_behind()) {
            return Ok(vec![step]);
        }

        // Each member that may have data must have answered.
        let unprovisioned = unprovisioned_voters(self.ensemble, self.view, self.observed, self.now);
        let silent = self
            .possible_holders()
            .find(|member| member.data == MemberData::Unknown && !unprovisioned.contains(&member.id));
        if let Some(member) = silent {
            return Err(self.waits_for(member));
        }

        // An earlier reconcile has found them all empty, and has recorded them.
        if self.observed.first_members.is_some() {
            return self.initialize(unprovisioned);
        }

        if self.possible_holders().any(|member| member.data == MemberData::Loading) {
            return Err("members read their data".to_owned());
        }
        // The members of a migration have the old ensemble's history, or must wait for it.
        if self.observed.migrates(self.ensemble) || self.view.all().any(|member| member.data.has_history()) {
            return Err(self.minority());
        }
        Ok(vec![Step::Record {
            members: self.view.membership.clone(),
            begun: false,
            reason: EMPTY.to_owned(),
        }])
    }

    /// Why the ensemble waits for a member, and what ends the wait if its pod cannot start.
    fn waits_for(&self, member: &MemberView<'_>) -> String {
        let has_volume = self.observed.volumes_of(member.id).any(|volume| volume.capacity > 0);
        // `Dead` says that the pod exists and its process does not run. That is normal while a new pod waits for its PVC to bind.
        let is_stuck = member.health == MemberHealth::Dead
            && member
                .observed
                .is_some_and(|pod| self.now.duration_since(pod.created_at).as_secs() >= BINDING_SECONDS);
        if has_volume && is_stuck {
            return format!("{member} has yet to answer, and its volume may have data: make its pod start");
        }

        let awaits_data =
            self.observed.volumes_of(member.id).any(|claim| may_bind_to_data(self.ensemble, claim));
        if awaits_data && is_stuck {
            return format!(
                "{member} has yet to answer, and its PVC is older than this resource or names its source, so it may get a volume with \
                 data: let the PVC bind, or delete the PVC and the pod"
            );
        }

        match self.observed.volume_limits.free_volumes.get(&member.id).filter(|_| is_stuck) {
            None => format!("{member} has yet to answer"),
            Some(FreeVolume::Named(volume)) => format!(
                "{member} has yet to answer, and its PVC may bind to the PersistentVolume {volume}, which may have data: make its pod \
                 start, or, if you do not need that volume, run `kubectl delete pv {volume}`"
            ),
            Some(FreeVolume::Forbidden) => {
                let way_out = self
                    .command_to_begin_without(member)
                    .map(|command| format!(", or, if none has data that you need, run `{command}`"));
                format!(
                    "{member} has yet to answer, and the operator may not list the PersistentVolumes, so its PVC may bind to one with \
                     data: make its pod start{}",
                    way_out.unwrap_or_default()
                )
            }
            Some(FreeVolume::Unknown) => format!(
                "{member} has yet to answer, and its PVC may bind to a PersistentVolume with data. The operator has failed to list \
                 them, and tries again: its log has the error"
            ),
        }
    }

    /// The command that ends the wait for `member`, if only the missing right to list PersistentVolumes causes that wait.
    pub(crate) fn command_to_begin_without(&self, member: &MemberView<'_>) -> Option<String> {
        let Self { ensemble, view, observed, now } = *self;
        let is_forbidden =
            observed.volume_limits.free_volumes.get(&member.id) == Some(&FreeVolume::Forbidden);
        if !is_forbidden || assumes_new_volumes(ensemble) || !self.may_have_data(member) {
            return None;
        }

        // The command is of no use if the other voters are no quorum, or if the PVC itself may bring data.
        let is_assumed = true;
        let would_help = if member.voter {
            voters_left_out(ensemble, view, observed, now, is_assumed).contains(&member.id)
        } else {
            is_unprovisioned(ensemble, member, observed, now, is_assumed)
        };
        let created = ensemble.metadata.creation_timestamp.as_ref().filter(|_| would_help)?.0;
        let (kubectl, name) = (ensemble.in_namespace("kubectl"), ensemble.name());
        Some(format!("{kubectl} annotate zke {name} --overwrite {ASSUME_NEW_VOLUMES}={created}"))
    }

    /// The decision from the names of the directories with a history, those of former members included.
    fn before_any_start(&self, directories: &BTreeSet<String>) -> BootstrapStep {
        let (members, layout) = (self.view.membership.clone(), &self.observed.layout);
        if directories.is_empty() {
            return Ok(vec![Step::Record { members, begun: false, reason: EMPTY.to_owned() }]);
        }
        let found = directories.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
        let holds = |id: &&MemberId| directories.contains(&layout.address(self.ensemble.name(), **id).name);
        if members.voters.iter().filter(holds).count() >= members.quorum() {
            let reason = format!("found data in {found}, so members that have none copy it");
            return Ok(vec![Step::Record { members, begun: true, reason }]);
        }
        let below =
            if let Layout::Machine { root, .. } = layout { format!(" below {root}") } else { String::new() };
        Err(format!(
            "there is data in {found}, and {} of {} voters must have it before one can lead: copy data/version-2 as a whole to the \
             directories of others{below}, or move it away to start from nothing",
            members.quorum(),
            members.voters.len(),
        ))
    }

    fn possible_holders(&self) -> impl Iterator<Item = &MemberView<'_>> {
        self.view.members.iter().filter(|member| self.may_have_data(member))
    }

    /// Whether the ensemble waits for the member's answer. An observer counts only before the first record: its volume may have the
    /// data of an earlier ensemble.
    fn may_have_data(&self, member: &MemberView<'_>) -> bool {
        if member.voter {
            return true;
        }
        self.observed.first_members.is_none()
            && self.observed.volumes.contains_key(&member.id)
            && !is_unprovisioned(
                self.ensemble,
                member,
                self.observed,
                self.now,
                assumes_new_volumes(self.ensemble),
            )
    }

    /// Records that the ensemble has begun, if a quorum has a history or a user chose the member whose data to keep.
    fn record_begun(&self) -> Option<Step> {
        let holders: Vec<&MemberView<'_>> =
            self.view.voters().filter(|member| member.data.has_history()).collect();
        // `survivor` is the member that a `recover` request names. After the first record, which found all members empty, an
        // epoch alone is nothing to keep. Files that the member cannot use would leave the ensemble without any way to begin.
        let chosen = survivor(self.ensemble, self.observed, self.now);
        let has_chosen_data = holders.iter().any(|member| {
            Some(member.id) == chosen
                && !member.unusable()
                && (self.observed.first_members.is_none() || has_something_to_keep(member))
        });
        if holders.len() < self.view.membership.quorum() && !has_chosen_data {
            return None;
        }

        // The configuration on disk may have more voters than the resource asks for now. Then only a quorum of those has all
        // acknowledged writes, so that configuration is recorded. `told` is the configuration that a member reports. With the
        // version 0, it is only the list that the member was started with. One that is not `plausible` has ids which this
        // operator never assigns, so it is from another ensemble.
        let told = holders.iter().filter_map(|member| Membership::told(member.server_status()?));
        let on_disk = told.filter(|told| told.version > Zxid(0) && told.plausible(&self.ensemble.spec));
        let members = on_disk.max_by_key(|told| told.version).unwrap_or_else(|| self.view.membership.clone());
        let reason = "members have a history: from now on no member may begin without data".to_owned();
        Some(Step::Record { members, begun: true, reason })
    }

    /// Restarts a member with an earlier template or list of voters, which may be what keeps it from beginning. This needs no
    /// gate, because it spares each member that serves: one that is synced, or that does not answer while the platform reports
    /// its server as ready. It also spares the observers for which the ensemble does not wait.
    fn restart_left_behind(&self) -> Option<Step> {
        for member in &self.view.members {
            let serves = member.server_status().map_or(member.server_ready(), |status| status.synced);
            // A member that `stops` was already asked to. An `outdated` one runs an earlier template.
            if member.stops() || serves || !self.may_have_data(member) {
                continue;
            }

            let reason = if member.outdated {
                "the ensemble has not begun, and the template is another one now"
            } else if self.has_earlier_voters(member) {
                "the ensemble has not begun, and has other voters now"
            } else {
                continue;
            };
            let uid = member.observed?.uid.clone();
            return Some(Step::Restart {
                member: member.id,
                uid,
                successor: None,
                reason: reason.to_owned(),
            });
        }

        None
    }

    /// Whether the member started before a user changed `replicas`. It reads the list of voters only at its start, and
    /// without a leader no reconfiguration can change that list.
    fn has_earlier_voters(&self, member: &MemberView<'_>) -> bool {
        // A restart would not change a list that comes from the member's data, from another member, or from a migration.
        if member.data.has_history() || self.observed.migrates(self.ensemble) {
            return false;
        }

        // Only the list that the member was started with has the version 0.
        let Some(told) = member.server_status().and_then(Membership::told) else { return false };
        told.version == Zxid(0) && told.voters != self.view.membership.voters
    }

    /// Lets the recorded members vote with an empty history. Without a restore, all voters get a vote.
    ///
    /// In a restore of three voters, A gets the data and only B gets such a vote. A and B then elect A. If C could vote too, B
    /// and C could elect an empty leader. So just enough members get a vote to be a quorum with the restored voter.
    ///
    /// Before a member takes its vote, it asks the other voters for their data, so that it does not outvote one that has some. It
    /// need not hear those in `without`, which have never had a volume, and it accepts the data of the member `beside`.
    fn initialize(&self, without: Vec<MemberId>) -> BootstrapStep {
        let (restores, members) = (self.ensemble.spec.restores(), &self.view.membership);
        let holders: Vec<MemberId> =
            self.view.all().filter(|member| has_something_to_keep(member)).map(|member| member.id).collect();
        // A voter that is still loading may turn out to have a vote, so it counts as one.
        let voting = self
            .view
            .voters()
            .filter(|member| member.data == MemberData::Loading || member.data.has_history())
            .count();

        let (beside, count, without, reason) = match holders[..] {
            [] if restores => return Err("the first voter waits for the data of spec.bootstrap".to_owned()),
            [] => (None, members.voters.len(), without, EMPTY),
            // Beside a member with data, a server does not need to hear every voter, so `without` can be empty.
            [restored] if restores && members.voters.contains(&restored) => {
                let missing_votes = members.quorum().saturating_sub(voting);
                (Some(restored), missing_votes, Vec::new(), "that member has the restored data")
            }
            _ => return Err(self.minority()),
        };

        let empty = self.view.voters().filter(|member| member.data == MemberData::Blank).take(count);
        let steps: Vec<Step> = empty
            .map(|member| Step::Initialize {
                member: member.id,
                beside,
                without: without.clone(),
                reason: reason.to_owned(),
            })
            .collect();
        if steps.is_empty() { Err("the voters elect their first leader".to_owned()) } else { Ok(steps) }
    }

    /// What the user can do if too few members have data.
    fn minority(&self) -> String {
        if self.view.leader().is_some() {
            return "the voters copy the data of their first leader".to_owned();
        }
        if let Some(observer) = observer_with_only_copy(self.view) {
            return advice_on_observer(observer);
        }

        let having: Vec<&MemberView<'_>> =
            self.view.all().filter(|member| member.data.has_history()).collect();
        let pods = self.view.names.list(having.iter().map(|member| member.id));
        let recover = having.iter().find(|member| member.voter && !member.unusable()).map(|member| {
            format!(
                "go on with the data of one member (`{} recover {} {member}`), ",
                self.ensemble.plugin(),
                self.ensemble.name()
            )
        });
        format!(
            "only the volumes of {pods} have data: a quorum must have it before one can lead. Restore the other \
             volumes, {}or delete the volumes of {pods} to start without that data",
            recover.unwrap_or_default()
        )
    }
}

/// The message for a restore that found old data. `status.restore` appears only when all members were empty.
///
/// A restored ensemble whose resource lost its status looks the same. So the message never advises a deletion.
pub(crate) fn nothing_restored(
    ensemble: &Ensemble,
    view: &EnsembleView<'_>,
    observed: &Observed,
) -> Option<String> {
    let ran = observed.first_members.is_some() || ensemble.memory.restore.is_some();
    // Once the ensemble has begun, each member counts, whether it answers or not.
    let has_old_data = |member: &&MemberView<'_>| observed.membership.is_some() || member.data.has_history();
    let holders: Vec<MemberId> = view.all().filter(has_old_data).map(|member| member.id).collect();
    if ran || !ensemble.spec.restores() || holders.is_empty() {
        return None;
    }
    let templates = [DATA_CLAIM].into_iter().chain(ensemble.spec.storage.log.as_ref().map(|_| LOG_CLAIM));
    let pod = |id: &MemberId| observed.layout.address(ensemble.name(), *id).name;
    let claims: Vec<String> = templates
        .flat_map(|template| holders.iter().map(move |id| format!("{template}-{}", pod(id))))
        .collect();
    Some(format!(
        "the PVCs {} have data, and the status shows no restore. Either they already had data and nothing was restored, or the \
         resource lost its status after the restore. Clients may depend on this data. To keep it, remove spec.bootstrap. To \
         restore, create an ensemble with another name",
        claims.join(", ")
    ))
}

/// Whether the old data that a restore has found keeps the ensemble from being ready. None if it has found none.
///
/// The answer is given once, and then remembered.
pub(crate) fn restore_skipped(
    ensemble: &Ensemble,
    view: &EnsembleView<'_>,
    observed: &Observed,
) -> Option<bool> {
    nothing_restored(ensemble, view, observed)?;

    Some(ensemble.memory.restore_skipped.unwrap_or(true))
}
