//! Tells an unreadable sector from a passing failure of the storage.

use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::error::StoreError;

/// A file counts as damaged when so many operations could not read it. The member rests between them.
const ATTEMPTS: u32 = 3;
const FILES_MAX: usize = 256;

/// How often each file could not be read.
#[derive(Debug, Default)]
pub(crate) struct ReadErrors(BTreeMap<PathBuf, u32>);

impl ReadErrors {
    /// True if `error` is the last attempt to read its file.
    pub(crate) fn is_lasting(&self, error: &StoreError) -> bool {
        matches!(error, StoreError::Io { file, action: "read", .. }
            if self.0.get(file).is_some_and(|count| count + 1 >= ATTEMPTS))
    }

    /// Counts a failed read, and calls the file corrupt if it lasts.
    pub(crate) fn count(&mut self, error: StoreError) -> StoreError {
        let StoreError::Io { file, action: "read", source } = &error else { return error };
        if self.is_lasting(&error) {
            return StoreError::corrupt(file, 0, format!("{ATTEMPTS} attempts to read it failed: {source}"));
        }
        if self.0.len() == FILES_MAX {
            self.0.clear();
        }
        *self.0.entry(file.clone()).or_default() += 1;
        error
    }
}
