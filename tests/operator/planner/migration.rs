//! The promotion loses no write, and waits while the old ensemble may run.

use crate::planned::{Plan, plan};
use serde_json::json;
use zk_crd::ZkEnsemble;
use zk_member_api::{Source, SourceServer, SourceSummary};
use zk_plan::volumes::old_volumes;
use zk_plan::{
    Ensemble, Layout, MemberId, Observed, ObservedMember, Process, Revision, Role, ServerStatus, Step,
    Timestamp, Zxid,
};

struct World {
    ensemble: ZkEnsemble,
    observed: Observed,
}

/// Members with these last zxids. The old ensemble has stopped.
fn stopped(zxids: &[i64]) -> World {
    let bootstrap =
        json!({ "promote": true, "ensemble": { "servers": ["server.1=old-0.old:2888:3888;2181"] } });
    let resource =
        json!({ "metadata": { "name": "zoo" }, "spec": { "replicas": zxids.len(), "bootstrap": bootstrap } });
    let ensemble: ZkEnsemble = serde_json::from_value(resource).expect("an ensemble");
    let mut observed = Observed::new(Layout::Cluster { namespace: "n".to_owned(), domain: "d".to_owned() });
    for (my_id, zxid) in (81..).map(MemberId).zip(zxids) {
        let server_status = ServerStatus {
            my_id,
            role: Role::Looking,
            following: true,
            current_epoch: 1,
            zxid_logged: Zxid(*zxid),
            ..ServerStatus::default()
        };
        let (revision, created_at) = (Revision::of(&Ensemble::from(&ensemble)), Timestamp::UNIX_EPOCH);
        let member = ObservedMember {
            too_old: None,
            uid: String::new(),
            revision,
            process: Process::Running,
            created_at,
            restarts: 0,
            acked_before: None,
            oom_killed_at: None,
            last_end: None,
            unready: None,
            server_ready: true,
            server_status: Some(server_status),
            node: None,
        };
        observed.members.insert(my_id, member);
        let servers = vec![SourceServer { id: 1, voter: true, ..SourceServer::default() }];
        observed.old.reports.insert(my_id, Source { servers, announced_voters: vec![1] });
    }
    World { ensemble, observed }
}

impl World {
    fn plan(&mut self) -> Plan {
        let planned = plan(&self.ensemble, &self.observed, Timestamp::UNIX_EPOCH);
        self.ensemble.status = Some(planned.status.clone());
        planned
    }

    fn server_status(&mut self, id: u64) -> &mut ServerStatus {
        self.observed
            .members
            .get_mut(&MemberId(id))
            .and_then(|member| member.server_status.as_mut())
            .expect("facts")
    }

    /// The old server as one member sees it.
    fn old(&mut self) -> &mut SourceServer {
        &mut self.observed.old.reports.get_mut(&MemberId(82)).expect("a report").servers[0]
    }

    fn says(&mut self, version: &str, mode: &str, zxid: i64) {
        self.old().summary = Some(SourceSummary {
            version: version.to_owned(),
            mode: mode.to_owned(),
            zxid: Zxid(zxid),
            clients: 0,
        });
    }

    fn list(&mut self, line: &str) {
        self.ensemble
            .spec
            .bootstrap
            .as_mut()
            .and_then(|spec| spec.ensemble.as_mut())
            .expect("a source")
            .servers = vec![line.to_owned()];
    }

    fn take(&mut self, step: &Step) {
        let voters = self.observed.members.keys().copied().collect();
        let server_status = self.server_status(step.member().expect("a member").0);
        match step {
            Step::Fence { reason, .. } => {
                (server_status.fenced, server_status.role, server_status.fence_reason) =
                    (true, Role::Fenced, Some(reason.clone()))
            }
            Step::Unfence { .. } => {
                (server_status.fenced, server_status.role, server_status.fence_reason) =
                    (false, Role::Looking, None)
            }
            Step::Promote { version, .. } => {
                assert!(server_status.fenced && *version > server_status.zxid_logged);
                (server_status.following, server_status.config_version, server_status.voters) =
                    (false, *version, voters);
            }
            other => panic!("{other:?}"),
        }
    }

    /// The worst election: the quorum with the oldest data elects its newest member.
    fn elect(&mut self) -> Option<u64> {
        let all = self.observed.members.values().flat_map(|member| &member.server_status);
        let mut voting: Vec<_> =
            all.filter(|server_status| !server_status.fenced && !server_status.following).collect();
        voting.sort_by_key(|server_status| server_status.zxid_logged);
        let id = voting.get(self.observed.members.len() / 2)?.my_id.0;
        (self.server_status(id).role, self.server_status(id).synced) = (Role::Leader, true);
        Some(id)
    }
}

#[test]
fn the_newest_member_leads_whichever_steps_fail() {
    for seed in 0..300_usize {
        let size = [1, 3, 5][seed % 3];
        let newest = seed / 3 % size;
        let mut world =
            stopped(&(0..size).map(|place| if place == newest { 9 } else { 5 }).collect::<Vec<_>>());
        let mut works = (0..).map(|turn| turn > 31 || seed.wrapping_mul(0x9e37_79b9) >> turn & 1 == 1);
        let mut leader = None;
        let done = (0..60).any(|_| {
            // The operator may restart between any two reconciles.
            world.ensemble.status = None;
            let steps = world.plan().steps.clone();
            if matches!(steps[..], [Step::Record { begun: true, .. }]) {
                return true;
            }
            steps.iter().filter(|_| works.next() == Some(true)).for_each(|step| world.take(step));
            leader = leader.or_else(|| world.elect());
            false
        });
        assert_eq!((done, leader), (true, Some(81 + newest as u64)), "seed {seed}");
    }
}

type Change = fn(&mut World);

#[test]
fn each_risk_stops_the_promotion_with_its_cause() {
    let cases: [(Change, &str); 15] = [
        (|world| world.old().answers = true, "the old voters [1] still run"),
        (|world| world.observed.old.to_stop.push("scale".to_owned()), "Kubernetes still runs old voters"),
        (|world| drop(world.observed.old.reports.pop_last()), "not every member has confirmed"),
        (|world| drop(world.observed.members.pop_last()), "zoo-2 does not answer"),
        (|world| world.server_status(83).draining = true, "zoo-2 does not answer"),
        (|world| world.server_status(83).no_history = true, "do not follow the old ensemble"),
        (|world| world.server_status(83).role = Role::Observer, "do not follow the old ensemble"),
        (|world| world.server_status(83).digest_mismatches = 1, "the data of zoo-2 is corrupt"),
        (
            |world| world.ensemble.spec.bootstrap.iter_mut().for_each(|spec| spec.promote = false),
            "run `kubectl zk promote zoo`",
        ),
        (
            |world| world.says("Zookeeper version: 3.4.14", "leader", 1),
            "server.1 (Zookeeper version: 3.4.14) is older than 3.5",
        ),
        (|world| world.says("Zookeeper version: 3.10.0", "standalone", 1), "runs standalone"),
        (|world| world.says("ClickHouse Keeper version: v24.3", "leader", 1), "is no ZooKeeper server"),
        (|world| world.list("server.82=old:2888:3888"), "a new member needs the id 82"),
        (|world| world.list("server.1=0.0.0.0:2888:3888"), "write its host name"),
        (|world| world.list("server.1=old:2181"), "spec.bootstrap.ensemble.servers: server.1: "),
    ];
    for (change, cause) in cases {
        let mut world = stopped(&[5, 5, 5]);
        change(&mut world);
        let planned = world.plan();
        assert!(planned.steps.is_empty() && planned.summary.contains(cause), "{cause}: {}", planned.summary);
    }
}

/// Fault: each migration began with the advice to delete the PVCs of a pod that was starting.
#[test]
fn only_a_member_that_is_overdue_gets_the_advice_to_delete_its_pvcs() {
    for (age, advised) in [(5, false), (100_000, true)] {
        let mut world = stopped(&[5, 5, 5]);
        let member = world.observed.members.get_mut(&MemberId(83)).expect("a member");
        (member.server_status, member.created_at) = (None, Timestamp::from_second(-age).expect("a time"));
        let summary = world.plan().summary.clone();
        assert!(summary.contains("zoo-2 does not answer"), "{summary}");
        assert_eq!(summary.contains("delete its PVCs"), advised, "{summary}");
    }
}

#[test]
fn writes_that_only_the_old_ensemble_has_are_given_up_only_on_request() {
    let mut world = stopped(&[5, 6, 5]);
    world.says("Zookeeper version: 3.9.3", "leader", 7);
    assert_eq!(world.plan().status.migration.and_then(|status| status.lag), Some(2));
    world.old().summary = None;
    assert!(world.plan().summary.contains("reached 0x7, and the members have only 0x6"));
    world.ensemble.metadata.annotations =
        Some([("zkensemble.dev/recover".to_owned(), "82@1970-01-01T00:30:00Z".to_owned())].into());
    assert_eq!(world.plan().steps.len(), 3);
}

#[test]
fn fenced_members_follow_again_if_an_old_voter_returns() {
    let mut world = stopped(&[5, 6, 4]);
    world.plan().steps.iter().for_each(|step| world.take(step));
    world.old().answers = true;
    for id in [82, 81, 83] {
        let steps = world.plan().steps.clone();
        assert!(matches!(steps[..], [Step::Unfence { member, .. }] if member.0 == id), "{steps:?}");
        world.take(&steps[0]);
    }
}

#[test]
fn presets_find_the_pvcs_and_the_logs() {
    let claims = [
        "data-old-0",
        "data-old-1",
        "data-old-other-0",
        "data-log-old-0",
        "datadir-old-0",
        "datalogdir-old-0",
    ]
    .map(str::to_owned)
    .into();
    for (preset, expected) in [
        ("Bitnami", ("data-old-0", "volume/data", Some("data-log-old-0"), "log-volume/.")),
        ("Strimzi", ("data-old-0", "volume/data", None, "volume/data")),
        ("Official", ("data-old-0", "volume/.", None, "volume/.")),
        ("Confluent", ("datadir-old-0", "volume/.", Some("datalogdir-old-0"), "log-volume/.")),
    ] {
        let spec =
            serde_json::from_value(json!({ "preset": preset, "name": "old", "skip": [1] })).expect("a spec");
        let found = old_volumes::find(&spec, &claims).expect(preset);
        let found: Vec<_> = found
            .iter()
            .map(|one| (&*one.claim, &*one.data_dir, one.log_claim.as_deref(), &*one.log_dir))
            .collect();
        assert_eq!(found, [expected]);
    }
}
