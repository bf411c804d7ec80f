//! Finds and repairs damage to the file of the members and to the record of promises.

use tracing::{error, warn};

use super::Storage;

impl Storage {
    /// See [`zk_store::MemberFiles::protect`]. The member goes on if that fails.
    pub(super) fn protect_members(&self) {
        let Some(files) = &self.config.member_files else { return };
        match files.protect(self.config.members_version) {
            Ok(false) => {}
            Ok(true) => {
                let file = files.path_of(self.config.members_version);
                error!(file = %file.display(), "scrub: the file of the members was damaged, and is written again from its copy");
                self.status.count_scrub_fault();
            }
            Err(error) => warn!(%error, "the file of the members has no protection against damage"),
        }
    }

    pub(super) fn protect_record(&mut self) {
        match self.store.renew_damaged_record() {
            Ok(false) => {}
            Ok(true) => {
                error!("scrub: a copy of the record of promises was damaged, and is written again");
                self.status.count_scrub_fault();
            }
            // The store refuses further operations now, and the next one reports that.
            Err(error) => warn!(%error, "the record of promises could not be written again"),
        }
    }
}
