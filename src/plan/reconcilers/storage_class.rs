//! Moves the members to volumes of a new storage class, one at a time and usually the leader last: see `relocation.rs`.
//!
//! Only a change of the spec starts that. Users may have given members PVCs of another class on purpose.

use zk_crd::StorageClassesStatus;

use super::context::ReconcileContext;
use super::outcome::ReconcileOutcome;
use super::relocation::{self, RelocationPurpose};
use crate::observation::observed::Volume;
use crate::observation::view::MemberView;

pub(crate) fn decide(context: &ReconcileContext<'_>) -> ReconcileOutcome {
    relocation::move_next(context, outdated(context), RelocationPurpose::Class)
}

/// The storage classes that the spec names.
struct Classes {
    data: Option<String>,
    log: Option<String>,
}

fn wanted(context: &ReconcileContext<'_>) -> Classes {
    let storage = &context.ensemble.spec.storage;
    let log = storage.log.as_ref().and_then(|log| log.storage_class_name.clone());
    Classes { data: storage.storage_class_name.clone(), log }
}

/// Whether the spec names other classes than the last status, or an earlier change is not finished.
fn is_changing(context: &ReconcileContext<'_>) -> bool {
    let wanted = wanted(context);
    let before = context.ensemble.memory.storage_classes.as_ref();
    before.is_some_and(|before| before.changing || before.data != wanted.data || before.log != wanted.log)
}

/// The members that have yet to move.
pub(crate) fn outdated<'a>(context: &ReconcileContext<'a>) -> Vec<&'a MemberView<'a>> {
    if !is_changing(context) {
        return Vec::new();
    }

    let wanted = wanted(context);
    let members = context.view.members.iter();
    members
        .filter(|member| {
            has_other_class(context.observed.volumes.get(&member.id), wanted.data.as_deref())
                || has_other_class(context.observed.log_volumes.get(&member.id), wanted.log.as_deref())
        })
        .collect()
}

/// The operator cannot read which class is the default, so only a named one counts.
fn has_other_class(volume: Option<&Volume>, wanted: Option<&str>) -> bool {
    wanted.is_some() && volume.is_some_and(|volume| volume.class.as_deref() != wanted)
}

/// What the status records for the next reconcile. None until the first volume exists, and so always on a platform without
/// volumes.
pub(crate) fn remember(context: &ReconcileContext<'_>) -> Option<StorageClassesStatus> {
    let observed = context.observed;
    let was_recorded = context.ensemble.memory.storage_classes.is_some();
    if !was_recorded && observed.volumes.is_empty() {
        return None;
    }

    // A PVC of a class that gives no volume has no capacity. It has to go, also if the spec no longer names a class, and the
    // controller deletes such a PVC for its class only while `changing` is set.
    let has_unbound_pvc =
        observed.volumes.values().chain(observed.log_volumes.values()).any(|volume| volume.capacity == 0);
    let changing = !outdated(context).is_empty() || (has_unbound_pvc && is_changing(context));
    let Classes { data, log } = wanted(context);
    Some(StorageClassesStatus { data, log, changing })
}
