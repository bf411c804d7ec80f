//! Log repair: damaged logs get their transactions back from other members.
//!
//! A member needs it if no intact member has all that it has acknowledged, so that it would lose writes by taking a leader's
//! snapshot. Say that A has lost 1/3 (transaction 3 of epoch 1), and B 1/2 and 1/4: each has what the other lacks. A member regains
//! exactly its own history and never drops a transaction, so the election needs no rule for repaired logs.
//!
//! `steps` begins a repair, and `log_rewriter` copies the member's intact records up to each
//! [gap](zk_jute::damage::LogGap). The caller asks the other members for that gap, and each answers with an
//! [offer](zk_jute::damage::RepairOffer) (`offer`). Both sides read their logs with `salvage`.

pub(crate) mod damaged;
pub(crate) mod log_rewriter;
pub(crate) mod offer;
pub(crate) mod salvage;
pub(crate) mod steps;
