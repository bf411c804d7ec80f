//! Old data that a member has set aside.

pub(crate) mod keep;
pub(crate) mod list;
pub(crate) mod quarantine;
pub(crate) mod room;
