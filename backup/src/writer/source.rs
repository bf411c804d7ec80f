//! Reads from the members: who leads, the leader's clock, and transactions with proof that they continue what a backup has.
//!
//! A zxid is no such proof. After a user has dropped writes with `kubectl zk recover`, the members may reuse a zxid for another
//! transaction than the backup has. So the writer asks for its last transaction again, and compares the
//! stamps: zxid, time and checksum. If a member no longer has that transaction, the digests of the trees must
//! give the proof.

use std::time::Duration;

use zk_jute::txn::LoggedTxn;
use zk_member_api::Zxid;
use zk_mutants::mutate;
use zk_store::log_segment;

use super::state::Writer;
use super::tail::LastKnownTxn;
use crate::format::{FolderName, TxnStamp};
use crate::mutants::Mutant;
use crate::ports::{BackupError, Clock, Members, ServingVoter, Store};
use crate::replay::BackupReplay;
use crate::time::Time;

/// A larger difference between the clocks of agent and leader is reported.
const CLOCKS_DIFFER_MAX: Duration = Duration::from_secs(5);
/// How often one call of `view` polls the members while the leader keeps changing. The first poll may only show who leads.
const POLLS_MAX: usize = 3;

/// The members at one moment.
#[derive(Clone, Debug)]
pub(super) struct EnsembleView {
    /// The voters that serve. Never empty.
    pub(super) members: Vec<ServingVoter>,
    /// The leader's clock, before the members were asked. None if no member leads, the leader does not give its clock, or it
    /// changed in the last poll.
    pub(super) clock: Option<Time>,
    /// Whether a majority follows that leader. Then `highest_zxid` includes every write that was acknowledged by `clock`.
    pub(super) has_quorum: bool,
    /// The highest zxid of the members.
    pub(super) highest_zxid: Zxid,
}

/// What a member has after the last transaction of the writer.
pub(super) enum NextTransactions {
    /// It has that very transaction, and then these.
    Proven(Vec<LoggedTxn>),
    /// It has the zxid, and then these. It is not shown that its transaction with that zxid is the writer's, so the caller must
    /// prove that by digests.
    Unproven(Vec<LoggedTxn>),
    /// It has another transaction with that zxid.
    Diverged,
    /// It cannot give the log from there on.
    Unavailable,
}

/// The wall clock of a member at one moment.
struct ClockReading {
    time: Time,
    /// When it was read, by the agent's monotonic clock.
    at: Duration,
    /// Tells the user if it differs too much from the agent's wall clock.
    error: Option<String>,
}

impl<S: Store, M: Members, C: Clock> Writer<S, M, C> {
    /// Polls the members, and reads the leader's clock.
    pub(super) async fn view(&self) -> Result<EnsembleView, BackupError> {
        let mut leader = self.known.lock().leader;
        let mut members = Vec::new();
        let mut clock = None;

        // The clock comes first. If leader A shows 12:00, and a majority follows A afterwards, then the highest zxid of that
        // majority includes every write up to 12:00. So a reading counts only if the poll after it finds the same leader.
        for _ in 0..POLLS_MAX {
            let presumed_leader = leader;
            let reading = match presumed_leader {
                Some(member) => self.read_clock(member).await,
                None => None,
            };

            // A deposed leader may still say that it leads, so the one with the highest epoch counts.
            members = self.members.serving().await?;
            leader = members
                .iter()
                .filter(|member| member.leads)
                .max_by_key(|member| member.epoch)
                .map(|member| member.index);
            if leader.is_none() {
                break;
            }
            if leader == presumed_leader {
                clock = reading;
                break;
            }
        }

        // A member reports the epoch of its leader, and an epoch has one leader. So the members in that epoch follow it.
        let epoch = members.iter().find(|member| Some(member.index) == leader).map(|member| member.epoch);
        let in_epoch = members.iter().filter(|member| Some(member.epoch) == epoch).count();
        let has_quorum = in_epoch * 2 > self.members.voters();

        // `known` outlasts this call, so the next one can begin with this leader's clock.
        let mut known = self.known.lock();
        known.leader = leader;
        if let Some(reading) = &clock {
            known.clock = Some((reading.time, reading.at));
            known.clock_error.clone_from(&reading.error);
        }

        let Some(highest_zxid) = members.iter().map(|member| member.zxid).max() else {
            return Err(BackupError::Failed("no member serves".to_owned()));
        };
        Ok(EnsembleView { members, clock: clock.map(|reading| reading.time), has_quorum, highest_zxid })
    }

    /// Reads the clock of a member. None if the member does not answer.
    async fn read_clock(&self, member: usize) -> Option<ClockReading> {
        // The agent reads its own clock before and after the request, so that a slow answer does not look like a difference.
        let before = self.archive.clock.now();
        let time = self.members.clock(member).await.ok()?;
        let side = if time + CLOCKS_DIFFER_MAX < before {
            Some("ahead of")
        } else if time > self.archive.clock.now() + CLOCKS_DIFFER_MAX {
            Some("behind")
        } else {
            None
        };

        let error = side.map(|side| {
            let limit = CLOCKS_DIFFER_MAX.as_secs();
            format!("the clock of the agent is more than {limit} s {side} the leader's: correct the clocks of their nodes")
        });
        Some(ClockReading { time, at: self.elapsed(), error })
    }

    /// Reads the next transactions after the zxid `after`. None if the member cannot give them.
    async fn read_member_log(
        &self,
        member: usize,
        after: Zxid,
    ) -> Result<Option<Vec<LoggedTxn>>, BackupError> {
        let Some(segment) = self.members.log(member, after).await? else { return Ok(None) };
        log_segment::decode(&segment)
            .map(Some)
            .map_err(|why| BackupError::Failed(format!("a member sent a corrupt log: {why}")))
    }

    /// Reads the stamp of the transaction `zxid`, if the member still has it.
    pub(super) async fn read_stamp(
        &self,
        member: usize,
        zxid: Zxid,
    ) -> Result<Option<TxnStamp>, BackupError> {
        // The start of an epoch is no transaction.
        if zxid.counter() == 0 {
            return Ok(None);
        }

        let txns = self.read_member_log(member, Zxid(zxid.0 - 1)).await?.unwrap_or_default();
        Ok(txns.first().map(TxnStamp::of).filter(|stamp| stamp.zxid == zxid))
    }

    /// Reads the transactions after `end`. `is_ahead` says whether the member is known to have some.
    pub(super) async fn read_next(
        &self,
        member: usize,
        end: LastKnownTxn,
        is_ahead: bool,
    ) -> Result<NextTransactions, BackupError> {
        // The request begins one transaction early, so that a single answer has both the proof and what follows. There is no
        // stamp if the backup ends with a snapshot at the start of an epoch, or with one whose last transaction its member no
        // longer had.
        if end.stamp.is_some()
            && let Some(mut txns) = self.read_member_log(member, Zxid(end.zxid.0 - 1)).await?
        {
            let Some(first) = txns.first() else { return Ok(NextTransactions::Unavailable) };
            let is_same = Some(TxnStamp::of(first)) == end.stamp;
            mutate!(Mutant::OtherHistoryIsAppended.is_on() => is_same = true);
            if !is_same {
                return Ok(NextTransactions::Diverged);
            }

            // An answer has a size limit, which the repeated transaction alone may have reached.
            if txns.len() == 1 && is_ahead {
                return self.read_then_compare(member, end).await;
            }
            return Ok(NextTransactions::Proven(txns.split_off(1)));
        }

        match self.read_member_log(member, end.zxid).await? {
            Some(txns) => Ok(NextTransactions::Unproven(txns)),
            None => Ok(NextTransactions::Unavailable),
        }
    }

    /// Reads the transactions after `end` with a request of their own. The member's history may change between two requests, so
    /// the transactions are proven only if it still has `end` afterwards.
    async fn read_then_compare(
        &self,
        member: usize,
        end: LastKnownTxn,
    ) -> Result<NextTransactions, BackupError> {
        let Some(txns) = self.read_member_log(member, end.zxid).await? else {
            return Ok(NextTransactions::Unavailable);
        };

        // An empty answer adds nothing to the backup, and the caller has just compared `end`.
        let is_proven = txns.is_empty() || self.read_stamp(member, end.zxid).await? == end.stamp;
        Ok(if is_proven { NextTransactions::Proven(txns) } else { NextTransactions::Unproven(txns) })
    }

    /// Proves that the members have the history of the tree in `replay`: their transactions must lead from it to their digests.
    /// One member may have diverged, so a majority of those whose zxids the replay can compare is enough. Returns the first of
    /// these transactions, if there is any. `replay` has a tree from the backup `name`, and applies the transactions to it.
    pub(super) async fn confirm(
        &self,
        name: FolderName,
        mut replay: BackupReplay,
        view: &EnsembleView,
    ) -> Result<Option<TxnStamp>, BackupError> {
        // The members are at different zxids, so the replay keeps its digest at each of them.
        replay.ask(view.members.iter().map(|member| member.zxid));

        let mut first = None;
        let mut failure = None;
        for member in &view.members {
            while replay.zxid() < member.zxid {
                let txns = match self.read_member_log(member.index, replay.zxid()).await {
                    Ok(Some(txns)) if !txns.is_empty() => txns,
                    Ok(_) => break,
                    Err(fault) => {
                        failure = Some(fault);
                        break;
                    }
                };

                first = first.or(txns.first().map(TxnStamp::of));
                for txn in &txns {
                    replay.step(txn).map_err(|why| not_continued(name, &why))?;
                }
            }
        }

        match replay.compare(name, &view.members) {
            Ok(()) => Ok(first),
            // After a failed request, the replay may only have ended too early. That is no proof against the tree.
            Err(mismatch) => Err(failure.unwrap_or(mismatch)),
        }
    }
}

pub(super) fn not_continued(name: FolderName, why: &str) -> BackupError {
    BackupError::Broken(format!("the members do not continue backup {name}: {why}"))
}
