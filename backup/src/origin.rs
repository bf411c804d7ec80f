//! The record of whose backups a folder has. To this crate it is a JSON object with a field `namespace`.
//!
//! It is no part of a backup, so a restore works without it. A change of the spec adds an object with the next number.

use serde_json::Value;

use crate::archive::Archive;
use crate::format::{BackupFile, seal, unseal};
use crate::ports::{BackupError, Clock, Store};

impl<S: Store, C: Clock> Archive<S, C> {
    /// Oldest first.
    async fn origin_numbers(&self) -> Result<Vec<u64>, BackupError> {
        let objects = self.store.list(&self.root()).await?.objects;
        let number = |name: &str| {
            if let BackupFile::Origin(number) = BackupFile::read(name)? { Some(number) } else { None }
        };
        let mut numbers: Vec<u64> = objects.iter().filter_map(|object| number(&object.name)).collect();
        numbers.sort_unstable();
        Ok(numbers)
    }

    /// The newest record. None if the backups have none. An older one never stands in, because it may have less protection.
    ///
    /// # Errors
    /// The record is damaged, or the store cannot be read.
    pub async fn origin(&self) -> Result<Option<Value>, BackupError> {
        let Some(number) = self.origin_numbers().await?.pop() else { return Ok(None) };
        let path = self.top(BackupFile::Origin(number));
        let bytes = self
            .store
            .read(&path)
            .await?
            .ok_or_else(|| BackupError::Failed(format!("{path} was just replaced")))?;

        let Some(Value::Object(mut fields)) = unseal(&bytes) else {
            return Err(BackupError::Broken(format!("{path}: its checksum is wrong")));
        };
        fields.remove("crc32");
        Ok(Some(fields.into()))
    }

    /// Makes `origin` the newest record, unless it is.
    ///
    /// # Errors
    /// The store has not taken it.
    pub async fn record_origin(&self, origin: &Value) -> Result<(), BackupError> {
        match self.origin().await {
            Ok(Some(stored)) if stored == *origin => return Ok(()),
            Err(fault) if fault.is_transient() => return Err(fault),
            _ => {}
        }

        let earlier = self.origin_numbers().await?;
        let path = self.top(BackupFile::Origin(earlier.last().map_or(1, |last| last.saturating_add(1))));
        if !self.store.create(&path, seal(origin)).await? {
            return Err(BackupError::Failed(format!("another agent has written {path}")));
        }

        // The credentials may allow no deletion. An earlier record does no harm.
        for number in earlier {
            if self.store.delete(&self.top(BackupFile::Origin(number))).await.is_err() {
                break;
            }
        }
        Ok(())
    }

    /// Whether `other` may be an earlier ensemble of the same namespace. One of the same name elsewhere, such as production for
    /// staging, may only be hibernating.
    pub(crate) async fn may_succeed(&self, other: &Self) -> Result<bool, BackupError> {
        let Some(theirs) = other.origin().await? else { return Ok(true) };
        Ok(self.origin().await?.is_some_and(|own| own["namespace"] == theirs["namespace"]))
    }
}
