//! Carries out the writes of one page of `undelete`.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::spawn_blocking;
use tokio::time::error::Elapsed;
use tokio::time::timeout;
use zk_core::peer_status::Role;
use zk_insight::{Existing, PrunePlan};
use zk_jute::ErrorCode;
use zk_jute::request::Request;
use zk_member_api::insight::{PruneAsked, Pruned, PutBack, PutBackAsked, Reply, Unanswered};

use crate::admin::context::Admin;
use crate::admin::operator::chroot_record::{records, replace_expired};
use crate::admin::operator::refusal::{OperatorRefusal, require_serving};
use crate::admin::operator::session::InternalSession;
use crate::audit::{self, AuditOutcome};

/// The session of the server is not renewed.
const LIMIT: Duration = Duration::from_secs(20);
const BATCH_BYTES_MAX: usize = 512 << 10;
/// Plans for one page, if clients change its nodes meanwhile.
const ATTEMPTS: usize = 10;

/// Who asks, for the audit log.
pub(super) struct Asker {
    pub(super) user: &'static str,
    pub(super) ip: Option<String>,
}

/// Only a leader takes these questions. Its tree has all writes, and it knows how to raise a counter.
async fn require_leader(admin: &Admin) -> Reply<()> {
    require_serving(admin).await.map_err(interrupted)?;
    if !matches!(admin.status_sample().await.peer_status.role, Role::Leading | Role::Standalone) {
        return Err(Unanswered::NotHere("it does not lead".to_owned()));
    }
    Ok(())
}

fn interrupted(refusal: OperatorRefusal) -> Unanswered {
    Unanswered::NotHere(refusal.1)
}

/// Sends writes in a session that it opens for the first one.
struct Writer<'a> {
    admin: &'a Admin,
    session: Option<InternalSession>,
}

impl Writer<'_> {
    /// False if a client has changed one of the nodes since the plan.
    async fn write(&mut self, requests: Vec<Request>) -> Reply<bool> {
        let session = match &mut self.session {
            Some(open) => open,
            None => self.session.insert(InternalSession::open(self.admin).await.map_err(interrupted)?),
        };
        let writes: Vec<_> = requests.into_iter().map(|request| (request.op(), request)).collect();
        let failures = session.write(&writes).await.map_err(interrupted)?;
        failures.first().map_or(Ok(true), |code| refuse_unless_race(*code).map(|()| false))
    }

    /// Logs the result of the work, if that has written.
    fn finish<T>(self, asker: &Asker, root: &str, done: Result<Reply<T>, Elapsed>) -> Reply<T> {
        let done = done
            .unwrap_or_else(|_| Err(Unanswered::NotHere("the ensemble did not answer in time".to_owned())));
        if self.session.is_some() {
            let outcome = if done.is_ok() { AuditOutcome::Success } else { AuditOutcome::Failure };
            audit::undelete(asker.user, asker.ip.as_deref(), root, outcome);
        }
        done
    }
}

fn batch_bytes(admin: &Admin) -> usize {
    BATCH_BYTES_MAX.min(admin.config.peer.rules.max_buffer / 2)
}

fn too_many_races() -> Unanswered {
    Unanswered::Refused("clients change these nodes all the time: stop them".to_owned())
}

pub(super) async fn run(
    admin: &Arc<Admin>,
    asker: &Asker,
    mut asked: PutBackAsked,
    existing: Existing,
) -> Reply<PutBack> {
    require_leader(admin).await?;
    replace_expired(&admin.tree(), &mut asked.nodes);

    let mut writer = Writer { admin, session: None };
    let done = timeout(LIMIT, put_back(&mut writer, &asked, existing)).await;
    writer.finish(asker, &asked.root, done)
}

async fn put_back(writer: &mut Writer<'_>, asked: &PutBackAsked, existing: Existing) -> Reply<PutBack> {
    let (admin, mut done) = (writer.admin, PutBack::default());
    'plan: for _ in 0..ATTEMPTS {
        let mut plan = zk_insight::plan(&admin.tree(), asked, existing, batch_bytes(admin))
            .map_err(Unanswered::Refused)?;
        // A later plan finds the nodes that an earlier one has put back.
        plan.untouched.existing = plan.untouched.existing.saturating_sub(done.created + done.overwritten);
        for (requests, counts) in plan.batches {
            if asked.apply && !writer.write(requests).await? {
                continue 'plan;
            }
            done.add(counts);
        }
        done.add(plan.untouched);
        return Ok(done);
    }
    Err(too_many_races())
}

pub(super) async fn prune(admin: &Arc<Admin>, asker: &Asker, asked: PruneAsked) -> Reply<Pruned> {
    require_leader(admin).await?;
    let chroots: Vec<String> = records(&admin.tree()).map(|(path, _)| path).collect();
    zk_insight::check_chroots(&asked, &chroots).map_err(Unanswered::Refused)?;

    let (asked, mut writer) = (Arc::new(asked), Writer { admin, session: None });
    let done = timeout(LIMIT, delete(&mut writer, &asked)).await;
    writer.finish(asker, &asked.root, done)
}

async fn delete(writer: &mut Writer<'_>, asked: &Arc<PruneAsked>) -> Reply<Pruned> {
    let mut deleted_before = 0;
    'plan: for _ in 0..ATTEMPTS {
        let (tree, asked, batch_bytes) = (writer.admin.tree(), asked.clone(), batch_bytes(writer.admin));
        // A count walks over any number of nodes, which must not hold up the probes on this thread.
        let plan = spawn_blocking(move || zk_insight::prune(&tree, &asked, batch_bytes)).await;
        let PrunePlan { multis, counts } =
            plan.map_err(|error| Unanswered::NotHere(error.to_string()))?.map_err(Unanswered::Refused)?;

        let deleted = deleted_before + counts.deleted;
        for deletes in multis {
            let count = deletes.len() as u64;
            if !writer.write(vec![Request::Multi(deletes)]).await? {
                continue 'plan;
            }
            deleted_before += count;
        }
        return Ok(Pruned { deleted, ..counts });
    }
    Err(too_many_races())
}

fn refuse_unless_race(code: i32) -> Reply<()> {
    let is = |known: ErrorCode| code == known as i32;
    let why = match code {
        _ if [
            ErrorCode::NodeExists,
            ErrorCode::NoNode,
            ErrorCode::NoChildrenForEphemerals,
            ErrorCode::NotEmpty,
            ErrorCode::BadVersion,
        ]
        .into_iter()
        .any(is) =>
        {
            return Ok(());
        }
        _ if is(ErrorCode::QuotaExceeded) => {
            "the nodes would exceed a hard quota: raise that of the chroot or of its tenant".to_owned()
        }
        _ if is(ErrorCode::SystemError) => {
            "the memory or the disk of a member is full: free some memory or disk space".to_owned()
        }
        _ if is(ErrorCode::InvalidAcl) => {
            "an ACL has a scheme that the ensemble no longer has: enable it".to_owned()
        }
        _ if is(ErrorCode::Unimplemented) => {
            "the subtree has TTL nodes: set extendedTypesEnabled=true".to_owned()
        }
        _ => format!("a write failed with the error code {code}"),
    };
    Err(Unanswered::Refused(why))
}
