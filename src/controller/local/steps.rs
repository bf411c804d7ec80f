//! Carries out the steps of a plan. It starts and stops processes, and asks the members for everything else.

use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use zk_plan::{Ensemble, MemberId, Membership, Objects, Plan, Step, StepKey, Timestamp};

use super::machine::Machine;
use super::supervisor::{Launch, Supervisor};

/// The key for the restart of a member that was stopped.
const START_AGAIN: &str = "start again";

impl Machine {
    /// Carries out the plan. If a step fails for one member, the others continue. The same failure is reported only
    /// once.
    pub(super) async fn action(&mut self, plan: &Plan, now: Timestamp) {
        self.retries
            .retain(|key| key.0 == START_AGAIN || plan.steps.iter().map(Step::key).any(|asked| asked == key));
        self.bring_back(plan, now);
        for step in &plan.steps {
            // The planner itself counts how often it asks a leader to resign.
            let backs_off = !matches!(step, Step::Resign { .. });
            if backs_off && self.retries.waits(step.key(), Instant::now()).is_some() {
                continue;
            }
            if self.retries.refusals(step.key()) == 0 {
                self.printer.step(&in_words(step, plan));
            }
            let result = self.carry_out(step, plan, now).await;
            self.ended(step.key(), result);
        }
    }

    /// Starts the members that were stopped for a restart, with the present template and not that of the time when the
    /// step was decided. Members that were removed do not start again.
    fn bring_back(&mut self, plan: &Plan, now: Timestamp) {
        let gone: Vec<MemberId> = self
            .supervisors
            .iter()
            .filter(|(_, supervisor)| supervisor.stopped())
            .map(|(id, _)| *id)
            .collect();
        for id in gone {
            let key = (START_AGAIN, Some(id));
            if plan.objects.member(id).is_none() {
                self.supervisors.remove(&id);
            } else if self.retries.waits(key, Instant::now()).is_none() {
                let result = self.launch(id, &plan.objects, now);
                self.ended(key, result);
            }
        }
    }

    fn ended(&mut self, key: StepKey, result: anyhow::Result<()>) {
        let Err(error) = result else { return self.retries.retain(|other| other != key) };
        let about = key.1.map(|id| format!("member {id}: ")).unwrap_or_default();
        let why = format!("{error:#}");
        if self.retries.record(key, &why, true, Instant::now()) {
            self.printer.say(&format!("error: {about}{why}; it is tried again"));
        }
    }

    async fn carry_out(&mut self, step: &Step, plan: &Plan, now: Timestamp) -> anyhow::Result<()> {
        match step {
            Step::Record { members, begun, .. } => {
                self.root.bootstrap(self.source.ensemble(), &plan.objects, *begun)?;
                self.membership = Some(members.clone());
                Ok(())
            }
            Step::Start { member, .. } => self.launch(*member, &plan.objects, now),
            Step::Restart { member, uid, .. } | Step::Remove { member, uid, .. } => {
                self.stop(*member, uid);
                Ok(())
            }
            step => {
                let (member, action) =
                    zk_probe::action_for(step).context("members of one machine have no volumes")?;
                let at = self.layout.address(self.source.ensemble().name(), member);
                zk_probe::action(&at.host, at.admin_port, None, &self.token, &action).await?;
                Ok(())
            }
        }
    }

    /// Starts a member with its part of `objects`.
    ///
    /// This writes the member's configuration again. The new one must not be older than the one that the member has.
    /// With an older one, it could win an election among members that were removed long ago.
    fn launch(&mut self, id: MemberId, objects: &Objects, now: Timestamp) -> anyhow::Result<()> {
        let Some(desired) = objects.member(id) else { return Ok(()) };
        let newest = self.root.membership(self.source.ensemble().name())?;
        let version = |known: &Option<Membership>| known.as_ref().map(|known| known.version);
        if version(&newest) > version(&self.membership) {
            self.membership = newest;
            bail!("the members changed a moment ago");
        }
        self.root.prepare(desired, &objects.zoo_cfg(&Ensemble::from(self.source.ensemble()), id))?;
        self.root.trim_log(&desired.address.name)?;
        self.incarnations += 1;
        let launch = Launch {
            id,
            uid: format!("{id}-{}", self.incarnations),
            revision: objects.revision.clone(),
            binary: self.binary.of(self.source.ensemble())?,
            zoo_cfg: self.root.zoo_cfg(desired),
            log: self.root.log(&desired.address.name)?,
        };
        let (supervisor, event) = Supervisor::start(launch, now);
        self.printer.event(id, &event);
        self.supervisors.insert(id, supervisor);
        Ok(())
    }

    /// Asks one instance to drain. It closes its sessions, resigns if it leads, and flushes its data. A later reconcile
    /// finds that it has ended.
    fn stop(&mut self, id: MemberId, uid: &str) {
        let grace_period =
            Duration::from_secs(self.source.ensemble().spec.rollout.drain_seconds.unsigned_abs().into());
        if let Some(supervisor) = self.supervisors.get_mut(&id).filter(|supervisor| supervisor.uid() == uid) {
            supervisor.stop(grace_period);
        }
    }
}

/// The text for a step. In local mode, a drain cannot name the successor, so the text does not promise one.
fn in_words(step: &Step, plan: &Plan) -> String {
    let text = step.describe(&plan.names);
    match step {
        Step::Restart { successor: Some(_), .. } => format!("{text}; the vote decides who leads next"),
        _ => text,
    }
}
