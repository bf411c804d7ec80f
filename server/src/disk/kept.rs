//! Keeps what a leader never had, and tells the administrator where it is.

use tracing::{error, warn};
use zk_core::effect::Keep;
use zk_store::{FileDisk, StoreError, kept_histories};

use super::Storage;
use super::store_config::store_config;

const REMEDY: &str = "To serve this data, follow \"Data that the leader never had\" in docs/server.md: stop all members, \
    and give each a copy of these directories as version-2. If you do not need it, delete the directories";

impl Storage {
    pub(super) fn keep(&mut self, keep: &Keep) -> Result<(), StoreError> {
        match keep {
            Keep::Tail(txns) => {
                let file = self.store.keep_tail(txns)?.unwrap_or_default();
                let (file, transactions) = (file.display(), txns.len());
                self.status.count_cut(transactions);
                warn!(
                    %file,
                    transactions,
                    "the leader lacks the end of the log, which stays in a file until you delete it. \
                     If a majority lost data or went back to older files, the file may be the only copy of acknowledged writes"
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
                    "the leader never had the data of this member: the member keeps a copy and takes the leader's data"
                );
            }
        }
        Ok(())
    }

    /// The first warning may be in a log that is gone.
    pub(super) fn remind_of_kept(&self) {
        let directories = kept_histories(&FileDisk, &store_config(&self.config)).unwrap_or_default();
        if !directories.is_empty() {
            warn!(?directories, remedy = REMEDY, "this member keeps data that its leader never had");
        }
    }
}
