//! Which of the marker files `clean`, `committed` and `origin` should be on disk.
//! `recovery/history_markers.rs` explains them.

use std::collections::BTreeMap;

use crate::disk::Disk;
use crate::error::StoreError;
use crate::files::{self, MarkerContent};
use crate::names::{CLEAN, COMMITTED, Layout, ORIGIN};

#[derive(Debug, Default)]
pub(crate) struct HistoryMarkers {
    /// The marker file `clean` may be on disk, and must go before anything changes.
    is_clean: bool,
    /// The content of the other two, as this process has read or written them.
    texts: BTreeMap<&'static str, String>,
}

impl HistoryMarkers {
    pub(crate) fn read_clean(
        &mut self,
        disk: &impl Disk,
        layout: &Layout,
    ) -> Result<MarkerContent, StoreError> {
        let marker = files::read_marker(disk, layout.in_snap_dir(CLEAN))?;
        self.is_clean = !matches!(marker, MarkerContent::Absent);
        Ok(marker)
    }

    /// Call it before `clean` is written: a write that fails may leave the file too.
    pub(crate) const fn stop_begins(&mut self) {
        self.is_clean = true;
    }

    /// Removes the marker of an orderly stop, durably, because it is about to become untrue.
    pub(crate) fn drop_clean(&mut self, disk: &impl Disk, layout: &Layout) -> Result<(), StoreError> {
        if self.is_clean {
            files::remove_durably(disk, &layout.in_snap_dir(CLEAN))?;
            self.is_clean = false;
        }
        Ok(())
    }

    /// Reads `committed` and `origin`, so that a self-check can write them again. It leaves out a file that it cannot read.
    pub(crate) fn read_texts(&mut self, disk: &impl Disk, layout: &Layout) {
        self.texts.clear();
        for name in [COMMITTED, ORIGIN] {
            if let Ok(Some(text)) = files::read_small(disk, &layout.in_snap_dir(name)) {
                self.texts.insert(name, text);
            }
        }
    }

    pub(crate) fn written(&mut self, name: &'static str, text: String) {
        self.texts.insert(name, text);
    }

    pub(crate) fn removed(&mut self, name: &str) {
        self.texts.remove(name);
    }

    /// What `committed` and `origin` had when the store last read or wrote them.
    pub(crate) fn expected(&self) -> BTreeMap<&'static str, String> {
        self.texts.clone()
    }
}
