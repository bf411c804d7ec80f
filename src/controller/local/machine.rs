//! One reconcile of local mode: observes the members, plans, carries out the steps, and reports. `steps` contains the code
//! for the steps.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use zk_crd::{ConditionType, Phase, ZkEnsemble, ZkEnsembleStatus};
use zk_plan::status::AdapterFindings;
use zk_plan::{
    Ensemble, History, Layout, MemberId, Membership, Observed, ObservedMember, Plan, Process, Revision,
    ServerStatus, Step, Timestamp, plan, secrets_of,
};
use zk_probe::ProbeError;

use super::banner;
use super::binary::Binary;
use super::directory::Root;
use super::own_ca::LocalCa;
use super::printer::Printer;
use super::source::{ManifestEdit, ManifestFile};
use super::supervisor::{ProcessEvent, Supervisor};
use crate::metrics::{Metrics, ReconcileSummary};
use crate::retries::Retries;

/// Time between two reconciles.
pub(super) const RECONCILE_INTERVAL: Duration = Duration::from_millis(250);
/// Longest wait for the members to drain when local mode ends.
pub(super) const LAST_TIMEOUT: Duration = Duration::from_secs(20);

/// The ensemble on this machine.
pub(super) struct Machine {
    pub(super) source: ManifestFile,
    pub(super) layout: Layout,
    pub(super) binary: Binary,
    pub(super) membership: Option<Membership>,
    pub(super) supervisors: BTreeMap<MemberId, Supervisor>,
    pub(super) retries: Retries,
    history: History,
    own_ca: LocalCa,
    pub(super) printer: Printer,
    metrics: Arc<Metrics>,
    pub(super) incarnations: u64,
    published: String,
    /// The number of members in the last banner with addresses.
    welcomed: usize,
    /// The token for requests that change a member. It proves that this process sent them.
    pub(super) token: String,
    // This field is the last one, so that members end before their directory is removed.
    pub(super) root: Root,
}

impl Machine {
    /// The ensemble of `source`. No member runs yet.
    pub(super) fn new(
        source: ManifestFile,
        root: Root,
        layout: Layout,
        binary: Binary,
        metrics: Arc<Metrics>,
    ) -> anyhow::Result<Self> {
        let membership = root.membership(source.ensemble().name())?;
        let token = match layout.token_file() {
            Some(file) => root.hand_out_token(file.as_ref())?,
            None => String::new(),
        };
        let mut printer = Printer::new();
        printer.say(&format!("{}: data in {}", source.ensemble().name(), root.path().display()));
        Ok(Self {
            source,
            layout,
            binary,
            membership,
            supervisors: BTreeMap::new(),
            retries: Retries::default(),
            history: History::default(),
            own_ca: LocalCa::default(),
            printer,
            metrics,
            incarnations: 0,
            published: String::new(),
            welcomed: 0,
            token,
            root,
        })
    }

    /// Runs one reconcile.
    pub(super) async fn reconcile(&mut self) {
        self.poll_file();
        self.poll_children();
        let secrets = self.own_ca.keep(&Ensemble::from(self.source.ensemble()), &self.layout);
        let mut observed = Observed { secrets, ..self.observe().await };
        if self.membership.is_none() {
            match self.root.histories(self.source.ensemble().name()) {
                Ok(found) => observed.stored = Some(found),
                Err(error) => return self.printer.once("error", &format!("{error:#}")),
            }
        }
        let now = Timestamp::now();
        let mut resource = self.source.ensemble().clone();
        // Ctrl-C stops a local ensemble, and keeps its data.
        resource.spec.hibernate = false;
        let ensemble = Ensemble::from(&resource);
        observed.update_history(&ensemble, now);
        self.history = observed.history.clone();

        let plan = plan(&ensemble, &observed, now);
        self.remember(&plan.membership);
        self.hand_out_settings(&plan, &observed);
        self.action(&plan, now).await;

        let status = plan.status(&AdapterFindings::default(), resource.status.as_ref());
        self.show(&plan, &status, observed);
        self.tell(&plan, status);
    }

    /// Writes the settings that members reload. A server edits the same file until it has the committed configuration.
    fn hand_out_settings(&mut self, plan: &Plan, observed: &Observed) {
        for desired in plan.objects.members.iter().filter(|_| !self.source.ensemble().reconciliation_paused())
        {
            let Some(member) = observed.members.get(&desired.id) else { continue };
            let idle = matches!(member.process, Process::Failed { .. })
                || member
                    .server_status
                    .as_ref()
                    .is_some_and(|server_status| server_status.config_version == plan.membership.version);
            if idle
                && member.revision == plan.objects.revision
                && let Err(error) = self.root.put_settings(desired, &plan.settings)
            {
                self.printer.once("error", &format!("{error:#}"));
            }
        }
    }

    /// Updates the data for the status page and `/metrics`.
    fn show(&self, plan: &Plan, status: &ZkEnsembleStatus, observed: Observed) {
        let ensemble = ZkEnsemble { status: Some(status.clone()), ..self.source.ensemble().clone() };
        let server_status =
            observed.members.into_iter().map(|(id, member)| (id, member.server_status)).collect();
        let steps = plan.steps.iter().map(Step::kind).collect();
        self.metrics.found(ReconcileSummary { ensemble, server_status, steps, again: RECONCILE_INTERVAL });
    }

    fn poll_file(&mut self) {
        match self.source.poll() {
            None => {}
            Some(ManifestEdit::Refused(why)) => {
                self.printer.lines(&format!("edit refused, the ensemble stays as it is:\n  {why}"));
            }
            Some(ManifestEdit::Accepted) => {
                let revision = Revision::of(&Ensemble::from(self.source.ensemble()));
                // The edit may have removed the cause of earlier refusals.
                self.retries = Retries::default();
                self.printer.say(&format!("edit accepted: the template is revision {revision}"));
            }
        }
    }

    fn poll_children(&mut self) {
        let name = self.source.ensemble().name();
        for (id, supervisor) in &mut self.supervisors {
            if let Some(event) = supervisor.tick() {
                self.printer.event(*id, &event);
            }
            if let Err(error) = self.root.trim_log(&self.layout.address(name, *id).name) {
                self.printer.once("error", &format!("member {id}'s log cannot be trimmed: {error}"));
            }
        }
    }

    async fn observe(&self) -> Observed {
        let name = self.source.ensemble().name();
        let asked =
            self.supervisors.iter().filter(|(_, supervisor)| supervisor.running()).map(|(id, _)| async {
                let at = self.layout.address(name, *id);
                (*id, zk_probe::member(&at.host, at.admin_port).await)
            });
        let mut answers: BTreeMap<MemberId, _> = join_all(asked).await.into_iter().collect();
        let members = self
            .supervisors
            .iter()
            .map(|(id, supervisor)| (*id, observed(supervisor, answers.remove(id))))
            .collect();

        let mut history = self.history.clone();
        history.set_new_resource(self.source.ensemble().status.is_none());
        Observed {
            membership: self.membership.clone(),
            members,
            history,
            missing_secrets: self.missing_secrets(),
            ..Observed::new(self.layout.clone())
        }
    }

    /// In local mode, a Secret is a directory.
    fn missing_secrets(&self) -> Vec<String> {
        let exists =
            |name: &str| self.layout.secret_directory(name).is_some_and(|path| Path::new(&path).is_dir());
        secrets_of(&Ensemble::from(self.source.ensemble())).into_iter().filter(|name| !exists(name)).collect()
    }

    /// Records the membership when it has changed, because no member may answer at the next start.
    fn remember(&mut self, members: &Membership) {
        if self.membership.as_ref().is_none_or(|known| known == members) {
            return;
        }
        match self.root.record(self.source.ensemble().name(), members) {
            Ok(()) => self.membership = Some(members.clone()),
            Err(error) => self.printer.once("error", &format!("{error:#}")),
        }
    }

    fn tell(&mut self, plan: &Plan, status: ZkEnsembleStatus) {
        self.printer.table(&status);
        if plan.steps.is_empty() {
            self.printer.once(&status.rollout.phase.to_string().to_lowercase(), &plan.summary);
        }
        self.publish(&status);
        let ready = status.is_true(ConditionType::Ready) && status.rollout.phase == Phase::Complete;
        self.source.ensemble_mut().status = Some(status);
        let members = plan.objects.members.len();
        if ready && self.welcomed != members {
            self.welcomed = members;
            let text = banner::text(self.source.ensemble(), self.source.path(), &self.layout, &plan.objects);
            self.printer.lines(&text);
        }
    }

    fn publish(&mut self, status: &ZkEnsembleStatus) {
        let result = serde_yaml::to_string(status).map_err(Into::into).and_then(|text| {
            if text == self.published {
                return Ok(());
            }
            self.root.publish(self.source.ensemble().name(), &text)?;
            self.published = text;
            Ok(())
        });
        if let Err(error) = result {
            let error: anyhow::Error = error;
            self.printer.once("error", &format!("{error:#}"));
        }
    }

    /// Asks every member to drain and end.
    pub(super) fn drain(&mut self) {
        let drain =
            Duration::from_secs(self.source.ensemble().spec.rollout.drain_seconds.unsigned_abs().into());
        for supervisor in self.supervisors.values_mut() {
            supervisor.stop(drain.min(LAST_TIMEOUT));
        }
        // The message comes last, because printing may block if the terminal is not read.
        self.printer.say(&format!("stopping: {} members drain", self.supervisors.len()));
    }

    /// Kills all members at once.
    pub(super) fn kill(&mut self) {
        for supervisor in self.supervisors.values_mut() {
            supervisor.stop(Duration::ZERO);
        }
        self.printer.say("asked again: what still drains is killed");
    }

    /// Whether all members have ended. The caller repeats the call until they have.
    pub(super) fn stopped(&mut self) -> bool {
        self.poll_children();
        let stopped = self.supervisors.values().all(Supervisor::stopped);
        if stopped {
            self.printer.say("stopped: no member is left running");
        }
        stopped
    }
}

fn observed(supervisor: &Supervisor, answer: Option<Result<ServerStatus, ProbeError>>) -> ObservedMember {
    let (server_status, too_old) = match answer {
        Some(Ok(server_status)) => (Some(server_status), None),
        Some(Err(ProbeError::TooOld { version, .. })) => (None, Some(version)),
        // The planner needs only the fact that a member does not answer. The reason is in the member's log.
        Some(Err(_)) | None => (None, None),
    };

    ObservedMember {
        uid: supervisor.uid().to_owned(),
        revision: supervisor.revision().clone(),
        process: supervisor.process(),
        created_at: supervisor.created_at(),
        restarts: supervisor.restarts(),
        acked_before: None,
        oom_killed_at: None,
        last_end: None,
        // On one machine, no network can fail between this process and the member. So if there is no answer, the member
        // does not serve clients either.
        unready: server_status.is_none().then(|| "it does not answer".to_owned()),
        server_ready: server_status.is_some(),
        server_status,
        too_old,
        node: None,
    }
}

impl Printer {
    /// Prints a change of a member's process.
    pub(super) fn event(&mut self, id: MemberId, event: &ProcessEvent) {
        match event {
            ProcessEvent::Started { pid } => self.say(&format!("member {id} started, pid {pid}")),
            ProcessEvent::Ended { detail } => self.say(&format!("member {id} {detail}")),
            ProcessEvent::Stopped { fault: None } => self.say(&format!("member {id} stopped")),
            ProcessEvent::Stopped { fault: Some(fault) } => {
                self.say(&format!("member {id} stopped, not in good order: {fault}"));
            }
            ProcessEvent::Overrun => self.say(&format!("member {id} did not drain in time and was killed")),
        }
    }
}
