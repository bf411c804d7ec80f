//! The members that answer, and the questions to all of them or to the first that can answer.

use std::cell::RefCell;

use anyhow::{anyhow, bail};
use futures::future::join_all;
use serde::de::DeserializeOwned;
use zk_member_api::Role;
use zk_member_api::elections::{Election, elections};
use zk_member_api::insight::{InsightJob, PublicState, Question, Unanswered};

use crate::ensemble::{Ensemble, Member, new_ticket, why};
use crate::show::{self, now_ms};

/// A clock that differs from that of this machine by more is worth a warning.
const SKEW_MAX_MS: u64 = 5000;

/// An answer, with its time by the clock of this machine.
pub(crate) struct TimedAnswer<'a, T> {
    pub(crate) member: &'a Member,
    pub(crate) id: i64,
    pub(crate) at_ms: i64,
    pub(crate) value: T,
}

impl<T> TimedAnswer<'_, T> {
    /// The time of an age in the answer.
    pub(crate) const fn time(&self, ms_ago: u64) -> i64 {
        self.at_ms.saturating_sub_unsigned(ms_ago)
    }
}

/// The result of a job, and where its pages are.
pub(crate) struct FinishedJob<'a, T> {
    pub(crate) source: &'a Member,
    pub(crate) name: String,
    pub(crate) ticket: u64,
    pub(crate) value: T,
}

pub(crate) struct MemberQuery<'a> {
    pub(crate) ensemble: &'a Ensemble,
    /// In the order of their ids.
    pub(crate) states: Vec<TimedAnswer<'a, PublicState>>,
    warnings: RefCell<Vec<String>>,
}

/// The error after all members have failed. `reasons` has the name of each. Neighbours with one reason share it.
pub(crate) fn failure(reasons: &[(String, String)]) -> anyhow::Error {
    let told = |group: &[(String, String)]| {
        let names: Vec<&str> = group.iter().map(|(name, _)| name.as_str()).collect();
        format!("{}: {}", names.join(", "), group[0].1)
    };
    let groups: Vec<String> = reasons.chunk_by(|one, next| one.1 == next.1).map(told).collect();
    if groups.is_empty() { anyhow!("no member answers") } else { anyhow!(groups.join("; ")) }
}

impl<'a> MemberQuery<'a> {
    pub(crate) async fn of(ensemble: &'a Ensemble) -> Self {
        let ask =
            async |member: &'a Member| (member, member.ask::<PublicState>(&Question::State).await, now_ms());
        let mut query = Self { ensemble, states: Vec::new(), warnings: RefCell::default() };
        for (member, reply, at_ms) in join_all(ensemble.members.iter().map(ask)).await {
            match reply {
                Ok(state) if member.id.is_some_and(|id| id != state.id) => {
                    query.warn(format!(
                        "member {} answers at the address of {}: name the admin ports with --members",
                        state.id, member.name
                    ));
                }
                Ok(state) if query.states.iter().any(|known| known.id == state.id) => {}
                Ok(value) => query.states.push(TimedAnswer { member, id: value.id, at_ms, value }),
                Err(unanswered) => query.warn(format!("{} is left out: {}", member.name, why(unanswered))),
            }
        }
        query.states.sort_by_key(|state| state.id);
        let all = query.states.iter().map(|state| state.value.members.len()).max().unwrap_or(0);
        if all > ensemble.members.len() {
            query.warn(format!(
                "the ensemble has {all} members, and the command knows only {}",
                ensemble.members.len()
            ));
        }
        query
    }

    pub(crate) fn warn(&self, warning: String) {
        let mut warnings = self.warnings.borrow_mut();
        if !warnings.contains(&warning) {
            warnings.push(warning);
        }
    }

    pub(crate) fn warnings(&self) -> Vec<String> {
        self.warnings.borrow().clone()
    }

    pub(crate) fn name(&self, id: i64) -> String {
        let known = self.ensemble.members.iter().find(|member| member.id == Some(id));
        known.map_or_else(|| format!("server.{id}"), |member| member.name.clone())
    }

    /// Of two leaders, the one with the later epoch counts.
    pub(crate) fn leader(&self) -> Option<&TimedAnswer<'a, PublicState>> {
        let leaders = self.states.iter().filter(|state| {
            state.value.synced && matches!(state.value.role, Role::Leader | Role::Standalone)
        });
        leaders.max_by_key(|state| state.value.absences.last().and_then(|last| last.end).map(|end| end.epoch))
    }

    /// Those that the members remember, oldest first.
    pub(crate) fn elections(&self) -> Vec<Election<'_>> {
        let members: Vec<_> = self.states.iter().map(|state| (state.id, &state.value.absences[..])).collect();
        elections(&members, &|id| self.name(id))
    }

    /// The time by the clock of the leader, which the times of transactions have.
    pub(crate) fn leader_now_ms(&self) -> i64 {
        let Some(leader) = self.leader().or(self.states.first()) else { return now_ms() };
        let skew = leader.value.clock_ms.saturating_sub(leader.at_ms);
        if skew.unsigned_abs() > SKEW_MAX_MS {
            let (name, by) = (self.name(leader.id), show::span(skew.unsigned_abs()));
            let side = if skew > 0 { "ahead of" } else { "behind" };
            self.warn(format!(
                "the clock of {name} is {by} {side} that of this machine, and changes have the leader's time"
            ));
        }
        now_ms().saturating_add(skew)
    }

    /// The answers of all members that give one.
    pub(crate) async fn ask_all<T: DeserializeOwned>(
        &self,
        question: &Question,
    ) -> anyhow::Result<Vec<TimedAnswer<'a, T>>> {
        let ask = async |state: &TimedAnswer<'a, PublicState>| (state.member.ask(question).await, now_ms());
        let (mut answers, mut reasons) = (Vec::new(), Vec::new());
        for (state, (reply, at_ms)) in self.states.iter().zip(join_all(self.states.iter().map(ask)).await) {
            match reply {
                Ok(value) => answers.push(TimedAnswer { member: state.member, id: state.id, at_ms, value }),
                Err(unanswered) => reasons.push((self.name(state.id), why(unanswered))),
            }
        }
        if answers.is_empty() {
            return Err(failure(&reasons));
        }
        reasons.iter().for_each(|(name, why)| self.warn(format!("{name} is left out: {why}")));
        Ok(answers)
    }

    /// Those that may do a job: followers, then the leader, then members without a leader.
    pub(crate) fn workers(&self) -> Vec<(&'a Member, String)> {
        let mut states: Vec<_> = self.states.iter().collect();
        states.sort_by_key(|state| (!state.value.synced, state.value.role == Role::Leader));
        states.into_iter().map(|state| (state.member, self.name(state.id))).collect()
    }

    pub(crate) fn backups(&self) -> Option<(&'a Member, String)> {
        self.ensemble.backups.as_ref().map(|backups| (backups, backups.name.clone()))
    }

    /// The result of the first of `sources` that can do the job.
    pub(crate) async fn job<T: DeserializeOwned>(
        &self,
        sources: impl IntoIterator<Item = (&'a Member, String)>,
        job: &InsightJob,
    ) -> anyhow::Result<FinishedJob<'a, T>> {
        let (ticket, mut reasons) = (new_ticket(), Vec::new());
        for (source, name) in sources {
            match source.job(ticket, job).await {
                Ok(value) => {
                    if self
                        .states
                        .iter()
                        .any(|state| std::ptr::eq(state.member, source) && !state.value.synced)
                    {
                        self.warn(format!("{name} has no leader, so its data may be old"));
                    }
                    return Ok(FinishedJob { source, name, ticket, value });
                }
                Err(Unanswered::Refused(why)) => bail!("{why}"),
                Err(unanswered) => reasons.push((name, why(unanswered))),
            }
        }
        Err(failure(&reasons))
    }
}
