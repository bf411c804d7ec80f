//! Keeps what a leader never had, and tells the administrator where it is.

use std::path::PathBuf;
use std::time::UNIX_EPOCH;

use tracing::{error, warn};
use zk_core::effect::Keep;
use zk_store::{FileDisk, StoreError, cuts, kept_histories};

use super::Storage;
use super::store_config::store_config;

const REMEDY: &str = "The copy may be the wrong data, so first compare it with `zk-server diff`. \
    To serve it, follow \"Data that the leader never had\" in docs/server.md: stop all members, \
    and give each a copy of these directories as version-2. If you do not need it, delete the directories";

impl Storage {
    pub(super) fn keep(&mut self, keep: &Keep) -> Result<(), StoreError> {
        match keep {
            Keep::Tail(txns) => {
                let file = self.store.keep_tail(txns)?.unwrap_or_default();
                let (file, transactions) = (file.display(), txns.len());
                self.note_last_cut();
                warn!(
                    %file,
                    transactions,
                    "the leader lacks the end of the log, which stays in a file until you delete it. \
                     If a majority lost data or went back to older files, the file may be the only copy of acknowledged writes"
                );
            }
            Keep::Quarantine(commit) => {
                let directories = self.store.keep_quarantine()?;
                error!(
                    ?directories,
                    %commit,
                    remedy = REMEDY,
                    "acknowledged writes are lost: the leader lacks a commit that the damaged files of this member have"
                );
            }
            Keep::History { name, differs_at } => {
                let directories = self.store.keep_history(name).inspect_err(|_| {
                    error!(
                        "the leader never had the data of this member, and the member joins only when it has a copy: \
                         make room on the disk, or run `zk-server resync`"
                    );
                })?;
                warn!(
                    ?directories,
                    differs_at = differs_at.as_deref(),
                    remedy = REMEDY,
                    "the leader never had the data of this member: the member keeps a copy before it takes the leader's data"
                );
            }
        }
        Ok(())
    }

    /// The files have the time, so the alert outlasts a restart.
    fn note_last_cut(&self) {
        let written = |cut: &PathBuf| cut.metadata().ok()?.modified().ok()?.duration_since(UNIX_EPOCH).ok();
        let cuts = cuts(&FileDisk, &store_config(&self.config)).unwrap_or_default();
        self.status.set_last_cut(cuts.iter().filter_map(written).max().unwrap_or_default().as_secs());
    }

    /// The first warning may be in a log that is gone.
    pub(super) fn remind_of_kept(&self) {
        self.note_last_cut();
        let directories = kept_histories(&FileDisk, &store_config(&self.config)).unwrap_or_default();
        if !directories.is_empty() {
            warn!(?directories, remedy = REMEDY, "this member keeps data that its leader never had");
        }
    }
}
