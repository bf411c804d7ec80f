//! Damaged logs get their transactions back from other members.

pub(crate) mod damaged;
pub(crate) mod offer;
pub(crate) mod refiller;
pub(crate) mod salvage;
pub(crate) mod steps;
