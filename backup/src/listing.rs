//! What a destination holds, for users.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use zk_member_api::Zxid;

use crate::archive::{Archive, ScanDepth};
use crate::catalog::{Backup, Catalog};
use crate::check::check;
use crate::format::{BackupFile, FolderName};
use crate::ports::{BackupError, Clock, Store, lasting};
use crate::time::Time;

/// One backup.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BackupRow {
    pub name: String,
    pub first_time: Time,
    /// None if no file tells it.
    pub last_time: Option<Time>,
    pub first_zxid: Zxid,
    pub last_zxid: Zxid,
    /// In the snapshot.
    pub nodes: Option<u64>,
    pub bytes: u64,
    /// The last replay without a fault.
    pub verified: Option<Time>,
    pub damage: Option<String>,
    /// Why it does not continue the backup before it.
    pub gap: Option<String>,
}

/// The backups of one ensemble, the oldest first.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BackupListing {
    pub ensemble: String,
    pub uid: String,
    /// See [`Archive::origin`].
    #[serde(default)]
    pub origin: Option<Value>,
    pub backups: Vec<BackupRow>,
    /// Why other folders are left out.
    pub foreign: Vec<String>,
}

fn row(before: Option<&Backup>, backup: &Backup) -> BackupRow {
    let check = backup.check.as_ref();
    let changed = check.is_some_and(|check| check.damage.is_none() && !backup.still_has(check.extent));
    let changed =
        changed.then(|| format!("objects of backup {} were lost after its verification", backup.name));
    let gap = before.and_then(|before| match before.rank.history == backup.rank.history {
        false => Some(backup.gap().unwrap_or("it does not continue the backup before it").to_owned()),
        true => (before.end() < backup.name.zxid && backup.name.zxid.counter() != 0 && !backup.is_deleted())
            .then(|| format!("backup {} ends at {}", before.name, before.end())),
    });
    BackupRow {
        name: backup.name.to_string(),
        first_time: backup.from().max(backup.taken().min(backup.name.time)),
        last_time: backup.completeness_markers().map(|marker| marker.until).max(),
        first_zxid: backup.name.zxid,
        last_zxid: backup.end(),
        nodes: backup.manifest().map(|manifest| manifest.nodes).or_else(|| Some(check?.start?.0.nodes)),
        bytes: backup.extent().bytes,
        verified: check.filter(|_| backup.is_verified()).map(|check| check.time),
        damage: backup.damage().or(changed),
        gap,
    }
}

impl<S: Store, C: Clock> Archive<S, C> {
    pub(crate) fn listing(&self, catalog: &Catalog) -> BackupListing {
        let before = std::iter::once(None).chain(catalog.backups.iter().map(Some));
        let backups = before.zip(&catalog.backups).map(|(before, backup)| row(before, backup)).collect();
        BackupListing {
            ensemble: self.ensemble.clone(),
            uid: self.uid.clone(),
            origin: None,
            backups,
            foreign: catalog.foreign.values().cloned().collect(),
        }
    }

    /// A damaged record of the origin does not hide the backups.
    async fn listing_with_origin(&self, catalog: &Catalog) -> Result<BackupListing, BackupError> {
        let mut listing = self.listing(catalog);
        match lasting(self.origin().await)? {
            Ok(origin) => listing.origin = origin,
            Err(damage) => listing.foreign.push(damage.to_string()),
        }
        Ok(listing)
    }
}

/// The names and uids of the ensembles that have backups in `store`.
///
/// # Errors
/// The store cannot be listed.
pub async fn ensembles(store: &impl Store, name: Option<&str>) -> Result<Vec<(String, String)>, BackupError> {
    let names = match name {
        Some(name) => vec![name.to_owned()],
        None => store.list("").await?.folders,
    };
    let mut all = Vec::new();
    for name in names {
        for uid in store.list(&name).await?.folders {
            let below = store.list(&format!("{name}/{uid}")).await?;
            let indexed = below
                .objects
                .iter()
                .any(|object| matches!(BackupFile::read(&object.name), Some(BackupFile::Index(..))));
            if indexed || below.folders.iter().any(|folder| FolderName::read(folder).is_some()) {
                all.push((name.clone(), uid));
            }
        }
    }
    all.sort_unstable();
    Ok(all)
}

/// Lists the backups with the results of their last checks.
///
/// # Errors
/// The store cannot be read.
pub async fn list<S: Store, C: Clock>(archive: &Archive<S, C>) -> Result<BackupListing, BackupError> {
    archive.listing_with_origin(&archive.scan(ScanDepth::All).await?).await
}

/// Replays each backup, and lists them with these results. Writes nothing.
///
/// # Errors
/// The store cannot be read.
pub async fn drill<S: Store, C: Clock>(archive: &Archive<S, C>) -> Result<BackupListing, BackupError> {
    let names: Vec<_> =
        archive.scan(ScanDepth::All).await?.backups.iter().map(|backup| backup.name).collect();
    for name in names.into_iter().rev() {
        let catalog = archive.refresh(name).await?;
        if let Some(place) = catalog.locate(name) {
            archive.remember(name, check(archive, place, &[], archive.clock.now()).await?, None);
        }
    }
    archive.listing_with_origin(&archive.catalog()).await
}
