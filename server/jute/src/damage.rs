//! What the store tells the core about damaged files, and what members ask each other to refill their logs.

use std::sync::Arc;

use crate::txn::LoggedTxn;
use crate::{Epoch, Zxid};

/// The current epoch and the last zxid that a member may have acknowledged, in the order in which elections compare them.
pub type Promised = (Epoch, Zxid);

/// True if a candidate that `has` this epoch and zxid has all that another member `owes`. The same zxid ends the same history,
/// so a later epoch without a transaction makes no difference.
pub fn covers<E: Ord>(has: (E, Zxid), owes: (E, Zxid)) -> bool {
    has.1 == owes.1 || has >= owes
}

/// What a member with damaged files knows about its acknowledgements.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Claim {
    Unknown,
    /// The end of the log is lost, and a power cut may have set the record of promises back.
    AtLeast(Promised),
    Exactly(Promised),
}

impl Claim {
    pub const fn exact(self) -> Option<Promised> {
        match self {
            Self::Exactly(promised) => Some(promised),
            Self::AtLeast(_) | Self::Unknown => None,
        }
    }

    /// No intact record of the member is beyond this.
    pub const fn known(self) -> Option<Promised> {
        match self {
            Self::Exactly(promised) | Self::AtLeast(promised) => Some(promised),
            Self::Unknown => None,
        }
    }
}

/// Damage to a directory that was in order when this server last used it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Damage {
    pub claim: Claim,
    /// The member knew that all up to here is committed.
    pub committed: Zxid,
    /// Why an operator wants this member to take part in nothing, if so.
    pub fence: Option<Arc<str>>,
    /// The files are intact, and other members have shown their tree to be wrong.
    pub diverged: bool,
    /// The files are a copy whose logs end before its record. A copy of a running server looks like that too, so the claim has
    /// only what the logs show. This is the current epoch in that record.
    pub short_copy: Option<Epoch>,
}

/// Two zxids of a member's history. Its logs lack what comes right after the first.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Gap {
    pub after: Zxid,
    pub until: Zxid,
}

/// Consecutive transactions that another member has of a [`Gap`].
#[derive(Clone, Debug)]
pub struct Offer {
    pub gap: Gap,
    pub txns: Vec<LoggedTxn>,
    /// The files of that member prove that no transaction of the gap comes before them.
    pub is_next: bool,
}

impl Offer {
    pub const fn empty(gap: Gap) -> Self {
        Self { gap, txns: Vec::new(), is_next: false }
    }
}

/// How far the store has come with a refill of its logs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Refill {
    Lacks(Gap),
    /// The logs are complete, so a load may succeed now.
    Done,
    /// The refill has ended for this reason. The next one begins anew.
    Failed(String),
}
