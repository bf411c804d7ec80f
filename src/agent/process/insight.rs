//! `POST /insight`: the questions about the past, answered from the backups. The answers have data, so each question needs
//! the token of the ensemble.

use std::ops::ControlFlow::{Break, Continue};
use std::path::PathBuf;
use std::sync::Arc;

use axum::body::{Body, to_bytes};
use axum::extract::State;
use axum::http::header::AUTHORIZATION;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Json, Router};
use serde_json::json;
use subtle::ConstantTimeEq as _;
use tokio::runtime::Handle;
use tokio::task::spawn_blocking;
use tracing::info;
use zk_backup::ports::Clock as _;
use zk_backup::{LogEntry, ReplayTarget, RestoreError, Time, Zxid};
use zk_core::znode::path::validate_path;
use zk_insight::{Answer, ChangeList, JobOutput, JobProgress, JobSlot, PastSubtree, Subtree};
use zk_member_api::insight::{At, ChangesAsked, InsightJob, PATH, PastAsked, Question, Reply, Unanswered};

use super::backup::Backups;
use crate::clock::SystemClock;
use crate::destination::{Verified, find, other_ensembles};
use crate::messages::shortened;
use crate::status::describe;

/// A question has at most one path.
const QUESTION_MAX: usize = 2 << 20;
/// Counted bytes of a subtree. It stays in memory beside a whole tree until the caller has its last page.
const SUBTREE_MAX: usize = 256 << 20;
const ONLY_THE_PAST: &str = "the backups answer only questions about the past";

struct Insight {
    backups: Arc<Backups>,
    token_file: PathBuf,
    job_slot: Arc<JobSlot>,
}

pub(super) fn router(backups: Arc<Backups>, token_file: PathBuf) -> Router {
    let insight = Insight { backups, token_file, job_slot: Arc::default() };
    Router::new().route(PATH, post(over_http)).with_state(Arc::new(insight))
}

fn not_here(why: impl ToString) -> Unanswered {
    Unanswered::NotHere(shortened(&why.to_string()))
}

/// The comparison takes the same time however much of the token is right. An empty token allows nothing.
fn shows(headers: &HeaderMap, token: &str) -> bool {
    let shown = headers.get(AUTHORIZATION).and_then(|value| value.as_bytes().strip_prefix(b"Bearer "));
    !token.is_empty() && shown.is_some_and(|shown| shown.ct_eq(token.as_bytes()).into())
}

async fn over_http(State(insight): State<Arc<Insight>>, headers: HeaderMap, body: Body) -> Response {
    let refuse = |status: StatusCode, why: &str| (status, Json(json!({ "error": why }))).into_response();
    // The Secret may get a new token at any time.
    if !shows(&headers, &zk_text::file::read_token(&insight.token_file).unwrap_or_default()) {
        return refuse(StatusCode::UNAUTHORIZED, "the token is missing or wrong");
    }
    let Ok(body) = to_bytes(body, QUESTION_MAX).await else {
        return refuse(StatusCode::PAYLOAD_TOO_LARGE, "the question is too long");
    };
    Json(spawn_blocking(move || insight.answer(&body)).await.unwrap_or_else(|error| Err(not_here(error))))
        .into_response()
}

impl Insight {
    /// Blocks for a moment.
    fn answer(&self, body: &[u8]) -> Reply<Answer> {
        let unknown =
            |error| not_here(format!("it does not understand the question, so it may be too old: {error}"));
        let (ticket, job) = match serde_json::from_slice(body).map_err(unknown)? {
            Question::Job { ticket, job } => (ticket, job),
            Question::Page { ticket, after } => return self.job_slot.page(ticket, after.as_deref()),
            _ => return Err(not_here(ONLY_THE_PAST)),
        };
        validate_path(job.path()).map_err(|error| Unanswered::Refused(error.to_string()))?;
        let (backups, runtime) = (self.backups.clone(), Handle::current());
        self.job_slot.ask(ticket, move |mut report| {
            report("reading the backups".to_owned()).map_err(not_here)?;
            let progress = &mut JobProgress::new(&mut report);
            match &job {
                InsightJob::Changes(asked) => runtime.block_on(changes(&backups, asked, progress)),
                InsightJob::Past(asked) => runtime.block_on(past(&backups, asked, progress)),
                InsightJob::Restore { uid, at } => runtime.block_on(restore(&backups, uid.as_deref(), *at)),
                _ => Err(not_here(ONLY_THE_PAST)),
            }
        })
    }
}

async fn changes(
    backups: &Backups,
    asked: &ChangesAsked,
    progress: &mut JobProgress<'_>,
) -> Reply<JobOutput> {
    info!(path = shortened(&asked.path), "reading the changes of a node");
    let mut list = ChangeList::new(asked);
    let read = backups.writer.read_log(asked.bytes, Zxid(0), |entry| {
        match entry {
            LogEntry::Txn(txn) => list.take(txn),
            LogEntry::Gap(why) => list.gap(shortened(&why)),
        }
        if progress.step("the backups") { Continue(()) } else { Break(()) }
    });
    let has_older = read.await.map_err(not_here)?;
    progress.check()?;
    Ok(JobOutput::Answer(Answer::of(&list.finish(has_older))))
}

const fn target(at: At) -> ReplayTarget {
    match at {
        At::Zxid(zxid) => ReplayTarget::Zxid(zxid),
        At::Time(ms) => ReplayTarget::Time(Time(ms)),
    }
}

async fn restore(backups: &Backups, uid: Option<&str>, at: Option<At>) -> Reply<JobOutput> {
    let Backups { bucket, task, writer, .. } = backups;
    let archive = find(bucket, &task.ensemble, Some(uid.unwrap_or(&task.uid))).await;
    // The field is the plugin's option here.
    let archive =
        archive.map_err(|error| not_here(error.to_string().replace("spec.backup.uid", "--uid")))?.impatient();

    match writer
        .read_restored(&archive, at.map_or(ReplayTarget::End, target), |restored| restored.summary)
        .await
    {
        Ok(summary) => {
            let origin =
                archive.origin().await.ok().flatten().and_then(|record| serde_json::from_value(record).ok());
            let tree = describe(SystemClock::start().now(), summary);
            Ok(JobOutput::Answer(Answer::of(&Verified { uid: archive.uid().to_owned(), origin, tree })))
        }
        Err(refusal) if archive.uid() != task.uid => {
            Err(not_here(refusal.to_string().replace("wait for the next copy, or ", "")))
        }
        Err(refusal) => Err(not_here(format!("{refusal}{}", other_ensembles(bucket, &task.ensemble).await))),
    }
}

async fn past(backups: &Backups, asked: &PastAsked, progress: &mut JobProgress<'_>) -> Reply<JobOutput> {
    info!(path = shortened(&asked.path), deep = asked.deep, "reading an earlier state of a node");
    let read =
        backups.writer.read_tree(target(asked.at), |tree| Subtree::of(tree, asked, SUBTREE_MAX, progress));
    let mut past_subtree = match read.await {
        Ok(past_subtree) => past_subtree?,
        Err(RestoreError::Empty) => return Err(not_here("no backup is complete yet")),
        Err(refusal) => return Err(not_here(refusal)),
    };
    if asked.deep {
        record_later_counters(backups, &mut past_subtree, progress).await?;
    }
    Ok(JobOutput::of(past_subtree, asked))
}

/// Clients may have got sequential names after that past state. Those must not come again.
async fn record_later_counters(
    backups: &Backups,
    past_subtree: &mut PastSubtree,
    progress: &mut JobProgress<'_>,
) -> Reply<()> {
    let (from, mut counted) = (past_subtree.past().zxid, Ok(()));
    let read = backups.writer.read_log(u64::MAX, from, |entry| {
        if let LogEntry::Txn(txn) = entry
            && txn.zxid().0 > from.0
        {
            counted = past_subtree.record_counters(txn, SUBTREE_MAX);
        }
        if counted.is_ok() && progress.step("the later transactions") { Continue(()) } else { Break(()) }
    });
    read.await.map_err(not_here)?;
    progress.check()?;
    counted.map_err(not_here)
}
