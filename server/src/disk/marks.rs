//! The marks that an operator or the member sets on the data directory, and the removal of old quarantines after a resync.

use std::thread;

use tracing::{info, warn};
use zk_core::acts::Mark;
use zk_store::{FileDisk, StoreConfig, StoreError, quarantines, remove_quarantine};

use super::Storage;
use super::store_config::store_config;

impl Storage {
    /// Writes or removes a mark.
    pub(super) fn mark(&mut self, mark: &Mark) -> Result<(), StoreError> {
        match mark {
            Mark::Fence { reason } => self.store.fence(reason),
            Mark::Unfence => self.store.unfence(),
            Mark::Initialize => self.store.initialize(),
            Mark::Resync { since_ms, reason, owed } => {
                if self.store.damage().is_some() {
                    warn!("the data is damaged: the member moves it into a quarantine and takes a leader's");
                }
                self.store.begin_resync(*since_ms, reason, *owed)
            }
            Mark::GiveUp { since_ms } => {
                warn!(
                    "a user chose the data of another member: this member moves its files to kept-TIME, and begins empty"
                );
                self.store.give_up(*since_ms)
            }
            Mark::Diverged => self.store.mark_diverged(),
            Mark::Copy(is_copy) => self.store.mark_copy(*is_copy),
            Mark::Committed(zxid) => {
                self.store.record_committed(*zxid).map(|()| self.promise_syncer.changed())
            }
            Mark::Resynced => {
                self.store.end_resync()?;
                self.keep_one_quarantine();
                Ok(())
            }
        }
    }

    /// Removes all quarantines except the newest, on a thread of its own: removing large files takes longer than a
    /// write may wait.
    fn keep_one_quarantine(&self) {
        let config = store_config(&self.config);
        let remove = move || match remove_older(&config) {
            Ok(removed) if removed.is_empty() => {}
            Ok(removed) => info!(?removed, "removed the data of earlier resyncs"),
            Err(failure) => warn!(error = %failure, "data of an earlier resync stays"),
        };
        if let Err(failure) = thread::Builder::new().name("purge-quarantine".to_owned()).spawn(remove) {
            warn!(error = %failure, "no thread to remove the data of earlier resyncs");
        }
    }
}

fn remove_older(config: &StoreConfig) -> Result<Vec<String>, StoreError> {
    let mut names = quarantines(&FileDisk, config)?;
    names.pop();
    for name in &names {
        remove_quarantine(&FileDisk, config, name)?;
    }
    Ok(names)
}
