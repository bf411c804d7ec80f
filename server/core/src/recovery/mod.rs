//! Decides whether a member may vote, lead or serve, after its data was lost, restored, damaged or found to differ.
//!
//! Nothing here sends or writes anything, or knows of roles. [`crate::peer`] gathers the inputs, and carries the decisions out.
//!
//! | file | question |
//! |---|---|
//! | [`data_state`] | How far does this member trust its own data? |
//! | [`history_report`], [`vote_flag`] | What does a member tell the others about its data, inside a vote? |
//! | [`history_summary`], [`history_choice`] | Do two members have the same history, and if not, which one counts? |
//! | [`voter_replies`] | What have the other voters said? This is the only table of their replies. |
//! | [`voting`] | May this member vote, and for whom? |
//! | [`vote_wait`] | How do the log and the status explain a wait for other voters? |
//! | [`action_checks`] | Is it safe to let this member begin empty, or to replace its data by a leader's? |
//! | [`divergence`], [`tree_comparison`] | Why may the tree of this member be wrong, and whose tree is right? |
//! | [`resync`] | How far has a resync come? |
//!
//! # From the files to the vote
//!
//! The answer passes through these types, in this order.
//!
//! | type | says | adds |
//! |---|---|---|
//! | `DataVerdict` (store) | whether the files may be loaded | the fault, for the error message |
//! | `HistoryState` | what loaded files are worth | that there may be no files: the member is blank, or in a resync |
//! | `UnverifiedCause` | why the member must ask the other voters | an empty history, and a commit that a voter has seen it log |
//! | `VoteStep` | whether it votes, waits, or trusts its files again | the replies of the voters, and an `AdminOverride` |
//! | `VotingRule` | for whom it may vote | nothing: it is the result, which the member keeps |
//! | `Candidacy` (election) | whether it offers itself | the committed and the proposed configuration |
//!
//! Files that the store refuses have no `HistoryState`. The core then gets a `LastAcked`, which says what the member may have
//! acknowledged. Other members see none of these types, only the `HistoryKind` in a report.

pub(crate) mod action_checks;
pub(crate) mod data_state;
pub(crate) mod divergence;
pub(crate) mod history_choice;
pub(crate) mod history_report;
pub(crate) mod history_summary;
pub(crate) mod resync;
#[cfg(test)]
mod tests;
pub(crate) mod tree_comparison;
pub(crate) mod vote_flag;
pub(crate) mod vote_wait;
pub(crate) mod voter_replies;
pub(crate) mod voting;
