//! The last result of each step that the planner asks for again and again: when a refused step is retried, and whether a
//! result is new and has to be reported. Both adapters keep one such record.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use zk_plan::Step;
use zk_plan::StepKey;
use zk_probe::backoff::Backoff;

/// Pauses before a refused step is retried.
const RETRY: Backoff = Backoff { first: Duration::from_secs(1), longest: Duration::from_secs(30) };

/// The last result of each step. It has at most one entry for each kind and member.
#[derive(Debug, Default)]
pub(crate) struct Retries(BTreeMap<StepKey, LastResult>);

#[derive(Debug)]
struct LastResult {
    note: String,
    /// Consecutive refusals.
    refusals: u32,
    /// When a refused step may be retried.
    retry_at: Instant,
}

impl Retries {
    /// Forgets the steps that are no longer `planned`. If such a step is planned again, its result is new.
    pub(crate) fn retain(&mut self, planned: impl Fn(StepKey) -> bool) {
        self.0.retain(|step, _| planned(*step));
    }

    /// Why `step` was refused, while it has to wait for its next attempt.
    pub(crate) fn waits(&self, step: StepKey, now: Instant) -> Option<&str> {
        let last = self.0.get(&step)?;
        (last.refusals > 0 && now < last.retry_at).then_some(&last.note)
    }

    /// Whether one of `steps` may be tried now.
    pub(crate) fn may_act(&self, steps: &[Step], now: Instant) -> bool {
        steps.iter().any(|step| self.waits(step.key(), now).is_none())
    }

    /// How many of the last attempts at `step` were refused.
    pub(crate) fn refusals(&self, step: StepKey) -> u32 {
        self.0.get(&step).map_or(0, |last| last.refusals)
    }

    /// Records the result of `step`. Returns whether the result differs from the last one and has to be reported.
    pub(crate) fn record(&mut self, step: StepKey, note: &str, refused: bool, now: Instant) -> bool {
        let before = self.0.remove(&step);
        let earlier = before.as_ref().map_or(0, |last| last.refusals);
        let pause = RETRY.pause(earlier);
        let refusals = if refused { earlier.saturating_add(1) } else { 0 };
        self.0.insert(step, LastResult { note: note.to_owned(), refusals, retry_at: now + pause });
        before.is_none_or(|before| before.note != note)
    }
}

#[cfg(test)]
mod tests {
    use zk_plan::MemberId;

    use super::*;

    fn resync(id: u64) -> StepKey {
        Step::Resync { member: MemberId(id), reason: String::new() }.key()
    }

    #[test]
    fn an_unchanged_result_is_reported_once_and_again_when_the_step_comes_back() {
        let (mut retries, now) = (Retries::default(), Instant::now());
        let new = |retries: &mut Retries, id, note| retries.record(resync(id), note, false, now);
        assert!(new(&mut retries, 1, "done") && !new(&mut retries, 1, "done"));
        assert!(new(&mut retries, 2, "done") && new(&mut retries, 1, "done otherwise"));
        retries.retain(|step| step == resync(2));
        assert!(new(&mut retries, 1, "done otherwise") && !new(&mut retries, 2, "done"));
    }

    /// Fault: the operator asked a member that refused a step again every second.
    #[test]
    fn a_refused_step_is_retried_after_pauses_that_grow() {
        let (mut retries, mut now) = (Retries::default(), Instant::now());
        let mut pauses = Vec::new();
        for _ in 0..7 {
            retries.record(resync(1), "refused", true, now);
            let before = now;
            while retries.waits(resync(1), now).is_some() {
                now += Duration::from_secs(1);
            }
            pauses.push(now.duration_since(before).as_secs());
        }
        assert_eq!(pauses, [1, 2, 4, 8, 16, 30, 30]);
        assert_eq!(retries.refusals(resync(1)), 7);
        retries.record(resync(1), "done", false, now);
        assert_eq!((retries.waits(resync(1), now), retries.refusals(resync(1))), (None, 0));
    }
}
