//! What the planner reads (a member's server status) and what it writes for members (`zoo.cfg`).

use zk_crd::{ZkEnsemble, strict};
use zk_plan::{
    DiskState, Ensemble, Layout, MemberData, MemberId, Membership, Objects, ResyncPhase, Revision, Role,
    SelfCheck, ServerStatus, Zxid,
};

const ANSWER: &str = r#"{"command":"member","error":null,"version":"0.5.0","boot_id":"a1","my_id":1,"role":"leader",
"leader_id":1,"accepted_epoch":3,"current_epoch":3,"accepted_epoch_disk":3,"current_epoch_disk":3,
"epoch_files_error":null,"zxid_logged":"0x300000004","zxid_committed":"0x300000004","zxid_applied":"0x300000004",
"synced":true,"voters":[1,2,3],"observers":[],"synced_voters":[1,2,3],"synced_observers":[],"sync_queue_depth":0,
"config_version":"0x0","digests":[{"zxid":"0x300000004","digest":"0x1234","version":2}],"digest_mismatches":0,
"config":"server.1=127.0.0.1:2888:3888:participant;0.0.0.0:2181\n","disk_free_bytes":500,"disk_total_bytes":1000,
"inodes_free":1,"disk_full":false,"disk_stale":false,"disk_state":"ok","disk_reserve":true,
"self_check":{"checked_ms_ago":null,"faults":[]},"draining":false,"fenced":false,"fence_reason":null,"no_history":false,
"resync":{"phase":"Done","decided_ms_ago":7,"quarantine":"quarantine-1","error":null},"clean_marker":null,
"zxid_appended":"0x300000004","disk_slow":false,"diverged":false,"trusted":false,"set_aside":[],"epochs":[],"following":false,
"memory":{"limit_bytes":9,"data_bytes":1,"data_max_bytes":5,"full":false},"heals_alone":false,"absences":[],
"read_only":false,"secret_session_passwords":true,"latency":{},
"reload":{"settings":{},"needs_restart":[],"refused_at":null},"uptime_ms":1,"client_port":2181,"sessions":3,"connections":3,"outstanding":0,"a_field_of_tomorrow":{"x":[1]}}"#;

/// Fault: `checked_ms_ago` is null until a member first checked its files, and the whole answer counted for nothing.
#[test]
fn a_members_answer_is_read_field_by_field_and_unknown_fields_are_ignored() {
    let server_status: ServerStatus = serde_json::from_str(ANSWER).expect("the agreed answer");
    assert_eq!(
        (server_status.my_id, server_status.role, server_status.leader_id),
        (MemberId(1), Role::Leader, Some(MemberId(1)))
    );
    assert_eq!(server_status.zxid_committed, Zxid(0x3_0000_0004));
    assert_eq!((server_status.zxid_committed.epoch(), server_status.zxid_committed.counter()), (3, 4));
    assert_eq!(server_status.synced_voters, [MemberId(1), MemberId(2), MemberId(3)]);
    assert_eq!(server_status.digests[0].digest, "0x1234");
    assert_eq!(server_status.disk_used_percent(), Some(50));
    assert_eq!(server_status.epoch_fault(), None);
    assert_eq!((server_status.disk(), server_status.self_check), (DiskState::Ok, SelfCheck::default()));
    assert_eq!(server_status.resync.map(|resync| resync.phase), Some(ResyncPhase::Done));
}

#[test]
fn epoch_files_that_disagree_with_memory_are_a_fault() {
    let server_status: ServerStatus = serde_json::from_str(ANSWER).expect("the agreed answer");
    let current = ServerStatus { current_epoch_disk: Some(2), ..server_status.clone() };
    assert!(current.epoch_fault().is_some_and(|text| text.contains("3 and 2 on disk")));
    let missing = ServerStatus { accepted_epoch_disk: None, ..server_status.clone() };
    assert!(missing.epoch_fault().is_some_and(|text| text.contains("missing")));
    let unreadable =
        ServerStatus { epoch_files_error: Some("currentEpoch: empty".to_owned()), ..server_status };
    assert_eq!(unreadable.epoch_fault().as_deref(), Some("currentEpoch: empty"));
}

fn with_observer() -> ZkEnsemble {
    strict::read(
        "apiVersion: zkensemble.dev/v1alpha1\nkind: ZkEnsemble\nmetadata: { name: zoo }\nspec: { replicas: 1, observers: 1, config: { tickTime: '500' } }",
    )
    .expect("valid")
}

fn objects(layout: &Layout) -> Objects {
    let ensemble = with_observer();
    Objects::of(
        &ensemble,
        Revision::of(&Ensemble::from(&ensemble)),
        &Membership::wanted(&ensemble.spec),
        layout,
    )
}

#[test]
fn a_local_members_zoo_cfg_is_complete() {
    let objects =
        objects(&Layout::Machine { base_port: 2181, root: "/data".to_owned(), secrets: String::new() });
    let expected = "\
# Member 101 of zoo, written by zk-operator; edits are lost.
4lw.commands.whitelist=conf,crst,dirs,envi,gtmk,isro,mntr,ruok,srst,srvr,stat,wchs
admin.enableServer=true
autopurge.purgeInterval=1
autopurge.snapRetainCount=3
data.unusable=wait
db.autocreate=false
initLimit=10
maxClientCnxns=60
reconfigEnabled=true
standaloneEnabled=false
syncLimit=5
tickTime=500
sslQuorum=true
portUnification=false
sslQuorumReloadCertFiles=true
ssl.quorum.hostnameVerification=true
ssl.quorum.keyStore.location=/data/zoo.tls-acts/tls.crt
ssl.quorum.keyStore.keyLocation=/data/zoo.tls-acts/tls.key
ssl.quorum.trustStore.location=/data/zoo.tls-acts/ca.crt
ssl.quorum.keyStore.type=PEM
ssl.quorum.trustStore.type=PEM
dataDir=/data/zoo-101/data
admin.serverAddress=127.0.0.1
admin.serverPort=2291
admin.actsTokenFile=/data/.acts-token
DigestAuthenticationProvider.superPasswordFile=/data/.acts-token
peerType=observer
server.1=127.0.0.1:2381:2481:participant;127.0.0.1:2181
server.101=127.0.0.1:2391:2491:observer;127.0.0.1:2191
";
    assert_eq!(objects.zoo_cfg(&Ensemble::from(&with_observer()), MemberId(101)), expected);
}

#[test]
fn on_a_cluster_members_are_known_by_host_name() {
    let layout = Layout::Cluster { namespace: "prod".to_owned(), domain: "cluster.local".to_owned() };
    let objects = objects(&layout);
    let cfg = &objects.zoo_cfg(&Ensemble::from(&with_observer()), MemberId(1));
    for line in [
        "server.1=zoo-0.zoo-headless.prod.svc.cluster.local:2888:3888:participant;0.0.0.0:2181",
        "server.101=zoo-observer-0.zoo-headless.prod.svc.cluster.local:2888:3888:observer;0.0.0.0:2181",
        "dataDir=/var/lib/zookeeper/data",
    ] {
        assert!(cfg.lines().any(|found| found == line), "{line} is missing in {cfg}");
    }
    assert!(!cfg.contains("peerType"));
}

/// Answers one connection with `response` and closes it.
async fn serve(response: String) -> u16 {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let port = listener.local_addr().expect("an address").port();
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.expect("a connection");
        let mut request = [0; 4096];
        let length = stream.read(&mut request).await.expect("a request");
        assert!(request[..length].starts_with(b"GET /commands/member HTTP/1.1\r\n"));
        stream.write_all(response.as_bytes()).await.expect("the answer is taken");
    });
    port
}

#[tokio::test]
async fn a_probe_brings_the_server_status_over_http() {
    let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n", ANSWER.len());
    let port = serve(format!("{head}{ANSWER}")).await;
    let server_status = zk_probe::member("127.0.0.1", port).await.expect("an answer");
    assert_eq!(server_status.role, Role::Leader);
}

#[tokio::test]
async fn an_old_server_is_known_by_its_version_whatever_its_answer_lacks() {
    let answer = r#"{"version":"0.4.0"}"#;
    let port = serve(format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{answer}", answer.len())).await;
    let error = zk_probe::member("127.0.0.1", port).await;
    assert!(
        matches!(&error, Err(zk_probe::ProbeError::TooOld { version, .. }) if version == "0.4.0"),
        "{error:?}"
    );
}

#[tokio::test]
async fn a_chunked_answer_that_ends_with_the_connection_is_read_too() {
    let text = format!(
        "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n{:x}\r\n{ANSWER}\r\n0\r\n\r\n",
        ANSWER.len()
    );
    let server_status = zk_probe::member("127.0.0.1", serve(text).await).await.expect("an answer");
    assert_eq!(server_status.my_id, MemberId(1));
}

#[tokio::test]
async fn what_is_no_answer_is_an_error_and_never_a_server_status() {
    let endless = format!("HTTP/1.1 200 OK\r\ncontent-length: 9999999\r\n\r\n{}", " ".repeat(300_000));
    for response in [
        "HTTP/1.1 503 Service Unavailable\r\ncontent-length: 0\r\n\r\n".to_owned(),
        "HTTP/1.1 200 OK\r\ncontent-length: 4\r\n\r\nnope".to_owned(),
        "HTTP/1.1 200 OK\r\ncontent-length: 100\r\n\r\n{".to_owned(),
        "imok".to_owned(),
        endless,
    ] {
        let error = zk_probe::member("127.0.0.1", serve(response.clone()).await).await;
        assert!(error.is_err(), "{:?}", &response[..response.len().min(60)]);
    }
}

#[tokio::test]
async fn a_member_that_accepts_and_says_nothing_costs_a_bounded_time() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let started = std::time::Instant::now();
    let error = zk_probe::member("127.0.0.1", listener.local_addr().expect("an address").port()).await;
    assert!(matches!(error, Err(zk_probe::ProbeError::Timeout { .. })), "{error:?}");
    assert!(started.elapsed() < 2 * zk_probe::TIMEOUT);
}

/// Fault: a member that still read its disk said `no_history: false`, which was taken for a history, and the ensemble for
/// one that had begun: no member was ever told to begin.
#[test]
fn a_member_that_has_just_started_has_neither_a_history_nor_none() {
    let mut server_status = ServerStatus::default();
    assert_eq!(server_status.data(), MemberData::Loading);
    server_status.no_history = true;
    assert_eq!(server_status.data(), MemberData::Blank);
    let voted =
        ServerStatus { accepted_epoch_disk: Some(1), current_epoch_disk: Some(0), ..ServerStatus::default() };
    assert_eq!(voted.data(), MemberData::Empty);
    let logged = ServerStatus { zxid_logged: Zxid(1), ..ServerStatus::default() };
    assert_eq!(logged.data(), MemberData::Intact, "a standalone server's data has no epoch files");
}

#[test]
fn of_overlapping_flags_the_one_wins_that_keeps_the_member_out() {
    type Flag = fn(&mut ServerStatus);
    let each_over_the_earlier_ones: [(Flag, MemberData); 6] = [
        (|status| status.zxid_logged = Zxid(1), MemberData::Intact),
        (|status| status.doubt = Some(String::new()), MemberData::Suspected),
        (|status| status.no_history = true, MemberData::Blank),
        (|status| status.data_error = Some(String::new()), MemberData::Damaged),
        (|status| status.awaited_members = vec![2], MemberData::Unverified),
        (|status| status.diverged = true, MemberData::Diverged),
    ];
    let mut status = ServerStatus::default();
    for (set, expected) in each_over_the_earlier_ones {
        set(&mut status);
        assert_eq!(status.data(), expected);
    }
}
