//! What a [`crate::Store`] keeps in memory, in parts that each answer one question.

mod beginning;
mod end;
mod epochs;
mod health;
mod history_markers;
mod inherited;
mod snapshots;

pub(crate) use beginning::HistoryBeginning;
pub(crate) use end::HistoryEnd;
pub(crate) use epochs::Epochs;
pub(crate) use health::Health;
pub(crate) use history_markers::HistoryMarkers;
pub(crate) use inherited::{Inherited, Synced};
pub(crate) use snapshots::KnownSnapshots;
