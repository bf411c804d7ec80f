//! The errors of the store, as the core knows them.

use zk_core::input::{Diagnosis, DiskError};
use zk_store::{Disk, Store, StoreError};

/// Takes the place of [`StoreError::remedy`], which is for a server that ends.
const REPAIR_ADVICE: &str = "if a volume is not mounted, mount it and restart this member. Otherwise the other voters can repair this \
    member in a resync or a log repair, so start them all, and change no file. With \
    data.unusable=wait, then run `zk-server resync`. If none of them has the lost writes and you cannot restore the files, run \
    `zk-server trust` on each member that says this, beginning with the longest history";

/// The error of an operation as the core knows it. `can_be_repaired`: the member stays up with damaged files, and has other voters.
pub fn failure<D: Disk>(store: &Store<D>, error: &StoreError, can_be_repaired: bool) -> DiskError {
    match (disk_error(error), store.damage()) {
        (DiskError::Corrupt(Diagnosis { cause, .. }), Some(damage)) if can_be_repaired => {
            let advice = Some(REPAIR_ADVICE.to_owned());
            DiskError::Damaged(Diagnosis { cause, advice, leads_with_advice: true }, damage)
        }
        (DiskError::Corrupt(diagnosis), Some(damage)) => DiskError::Damaged(diagnosis, damage),
        (other, _) => other,
    }
}

pub fn disk_error(error: &StoreError) -> DiskError {
    let diagnosis = Diagnosis { cause: error.to_string(), advice: error.remedy(), leads_with_advice: false };
    let text = diagnosis.to_string();
    match error {
        StoreError::NoSpace { .. } => DiskError::NoSpace(text),
        StoreError::SyncFailed { .. } | StoreError::Dead { .. } => DiskError::SyncFailed(text),
        StoreError::Io { .. } | StoreError::OutOfUse { .. } => DiskError::Io(text),
        StoreError::Access { .. }
        | StoreError::Corrupt { .. }
        | StoreError::Unreadable { .. }
        | StoreError::Refused { .. }
        | StoreError::Incomplete { .. }
        | StoreError::Gap { .. }
        | StoreError::TruncateImpossible { .. }
        | StoreError::Config { .. } => DiskError::Corrupt(diagnosis),
    }
}
