//! The voters of an ensemble, through their admin ports.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use hyper::StatusCode;
use parking_lot::Mutex;
use zk_backup::ports::{Members, ServingVoter, SnapshotStream};
use zk_backup::{BackupError, Time, Zxid};
use zk_plan::agent::{AgentTask, SECRETS};
use zk_plan::template::objects::TOKEN_KEY;
use zk_plan::{AUTHORITY, CERTIFICATE, ServerStatus};
use zk_probe::{AdminPort, MemberTls, ProbeError};

const NO_MEMBER: BackupError = BackupError::Unreachable("the agent reaches no member that serves");

pub(super) struct Voters {
    task: AgentTask,
    /// As of the last poll of the members.
    ports: Mutex<Vec<Arc<AdminPort>>>,
}

fn failed(why: impl ToString) -> BackupError {
    BackupError::Failed(why.to_string())
}

impl Voters {
    pub(super) fn new(task: AgentTask) -> Self {
        Self { task, ports: Mutex::default() }
    }

    /// The voters that answer, by their places. Reads the token and the certificates anew.
    pub(super) async fn answering(&self) -> Result<Vec<(usize, ServerStatus)>, BackupError> {
        let task = &self.task;
        let secrets = task.root.join(SECRETS);
        let pem = |name: &str| zk_text::file::read(secrets.join(name)).unwrap_or_default();
        let (certificate, authority) = (pem(CERTIFICATE), pem(AUTHORITY));
        let token = zk_text::file::read_token(secrets.join(TOKEN_KEY)).unwrap_or_default();
        let ports = task.members.iter().cloned().map(|(host, port)| {
            let tls = task.tls.then(|| MemberTls::new(certificate.as_bytes(), authority.as_bytes(), &host));
            let tls = tls
                .transpose()
                .map_err(|why| failed(format!("the Secret for TLS between members: {why}")))?;
            Ok(Arc::new(AdminPort { host, port, tls, token: token.clone() }))
        });
        *self.ports.lock() = ports.collect::<Result<_, BackupError>>()?;
        let answers = join_all(task.members.iter().map(|(host, port)| zk_probe::member(host, *port))).await;
        let answers = answers
            .into_iter()
            .enumerate()
            .filter_map(|(index, server_status)| Some((index, server_status.ok()?)));
        Ok(answers.filter(|(_, server_status)| server_status.error.is_none()).collect())
    }

    pub(super) fn port(&self, member: usize) -> Result<Arc<AdminPort>, BackupError> {
        self.ports.lock().get(member).cloned().ok_or(NO_MEMBER)
    }
}

impl Members for Voters {
    fn voters(&self) -> usize {
        self.task.members.len()
    }

    /// Followers, the leader, then those that have seen a wrong digest.
    async fn serving(&self) -> Result<Vec<ServingVoter>, BackupError> {
        let mut all = self.answering().await?;
        all.retain(|(_, server_status)| server_status.synced && server_status.leader_id.is_some());
        // The count stays after a resync, so it only lowers the rank.
        all.sort_by_key(|(_, server_status)| (server_status.digest_mismatches > 0, server_status.leads()));
        let member = |(index, server_status): (usize, ServerStatus)| {
            let last = server_status.digests.last()?;
            let digest = u64::from_str_radix(last.digest.strip_prefix("0x")?, 16).ok()?.cast_signed();
            Some(ServingVoter {
                index,
                leads: server_status.leads(),
                epoch: server_status.current_epoch,
                zxid: last.zxid,
                digest,
            })
        };
        let serving: Vec<_> = all.into_iter().filter_map(member).collect();
        if serving.is_empty() { Err(NO_MEMBER) } else { Ok(serving) }
    }

    async fn clock(&self, member: usize) -> Result<Time, BackupError> {
        let clock = self.port(member)?.position(Zxid(0), Duration::ZERO).await.map_err(failed)?.0;
        Ok(Time(clock.as_millisecond()))
    }

    async fn wait(&self, member: usize, zxid: Zxid, limit: Duration) -> Result<Zxid, BackupError> {
        let (_, reached) = self.port(member)?.position(zxid, limit).await.map_err(failed)?;
        Ok(reached)
    }

    async fn log(&self, member: usize, zxid: Zxid) -> Result<Option<Bytes>, BackupError> {
        match self.port(member)?.log(zxid).await {
            Err(ProbeError::Status { status: StatusCode::GONE, .. }) => Ok(None),
            segment => segment.map(Some).map_err(failed),
        }
    }

    async fn snapshot(&self, member: usize) -> Result<(Zxid, SnapshotStream), BackupError> {
        self.port(member)?.snapshot().await.map_err(failed)
    }
}
