//! `POST /insight`, and the same on the control socket: the questions of the commands for incidents.
//!
//! The answers have data, session ids and addresses. So all but the state need the token, or the control socket.

pub(super) mod clients;
mod jobs;
mod largest;
mod put_back;

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::extract::{Extension, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Json, Router};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tracing::{info, warn};
use zk_insight::{Answer, Existing};
use zk_member_api::insight::{PATH, Question, Reply, Unanswered};

use self::put_back::Asker;
use super::admin_actions::{Caller, check_token};
use super::context::Admin;
use super::thread::AdminThread;
use crate::admin_actions::socket::Questions;

/// Bytes of a question without the token.
const OPEN_MAX: usize = 64;
const SOCKET_LIMIT: Duration = Duration::from_secs(60);

pub(super) fn router() -> Router<Arc<Admin>> {
    Router::new().route(PATH, post(over_http))
}

/// The longest question is a page that ends with the largest node, in JSON.
fn question_max(admin: &Admin) -> usize {
    (8 << 20) + 2 * admin.config.peer.rules.max_buffer
}

async fn over_http(
    State(admin): State<Arc<Admin>>,
    Extension(caller): Extension<Caller>,
    headers: HeaderMap,
    body: Body,
) -> Response {
    let token = check_token(&admin, &headers).await;
    let most = if token.is_ok() { question_max(&admin) } else { OPEN_MAX };
    // Without the token, a caller must not keep the handler waiting.
    let body = timeout(Duration::from_secs(if token.is_ok() { 60 } else { 2 }), to_bytes(body, most)).await;
    let body = body.ok().and_then(Result::ok).unwrap_or_default();
    if let Err(why) = token
        && !matches!(serde_json::from_slice(&body), Ok(Question::State))
    {
        caller.log_refusal(PATH, &why);
        let told = match admin.config.admin.acts_token_file {
            Some(_) => "the token is missing or wrong",
            None => "it has no admin.actsTokenFile, so it answers only on its control socket",
        };
        return (StatusCode::UNAUTHORIZED, Json(json!({ "error": told }))).into_response();
    }
    let asker = Asker { user: "admin.actsTokenFile", ip: Some(caller.address().ip().to_string()) };
    Json(answer(&admin, &asker, &body).await).into_response()
}

/// Answers the questions of the control socket on the admin thread.
pub(crate) fn on_socket(admin: Arc<Admin>, thread: AdminThread) -> Questions {
    Arc::new(move |mut stream| {
        let admin = admin.clone();
        thread.spawn(async move {
            let exchange = async {
                let mut body = Vec::new();
                (&mut stream).take(question_max(&admin) as u64).read_to_end(&mut body).await?;
                let reply = answer(&admin, &Asker { user: "the control socket", ip: None }, &body).await;
                stream.write_all(&serde_json::to_vec(&reply)?).await
            };
            if let Err(error) = timeout(SOCKET_LIMIT, exchange).await.unwrap_or_else(|late| Err(late.into()))
            {
                warn!(%error, "a question on the control socket failed");
            }
        });
    })
}

async fn answer(admin: &Arc<Admin>, asker: &Asker, body: &[u8]) -> Reply<Answer> {
    let unknown = |error| {
        Unanswered::NotHere(format!("it does not understand the question, so it may be too old: {error}"))
    };
    let blocking = async |work: Box<dyn FnOnce(Arc<Admin>) -> Reply<Answer> + Send>| {
        let admin = admin.clone();
        spawn_blocking(move || work(admin)).await.map_err(|error| Unanswered::NotHere(error.to_string()))?
    };
    match serde_json::from_slice(body).map_err(unknown)? {
        Question::State => Ok(Answer::of(&clients::state(admin).await)),
        Question::Sessions(ids) => {
            blocking(Box::new(move |admin| Ok(Answer::of(&clients::sessions(&admin, ids))))).await
        }
        Question::Load { millis } => {
            let counted = clients::count(admin, Duration::from_millis(millis)).await?;
            blocking(Box::new(move |admin| Ok(Answer::of(&counted.load(&admin))))).await
        }
        Question::Shed { count } => {
            let shed = admin.connections.shed(|_| usize::try_from(count).unwrap_or(usize::MAX));
            info!(caller = asker.ip.as_deref().unwrap_or(asker.user), connections = shed, "connections shed");
            Ok(Answer::of(&shed))
        }
        Question::PutBack(asked) => {
            put_back::run(admin, asker, asked, Existing::Keep).await.map(|counts| Answer::of(&counts))
        }
        Question::Overwrite(asked) => {
            put_back::run(admin, asker, asked, Existing::Overwrite).await.map(|counts| Answer::of(&counts))
        }
        Question::Prune(asked) => {
            put_back::prune(admin, asker, asked).await.map(|counts| Answer::of(&counts))
        }
        Question::LargestSubtree => {
            blocking(Box::new(|admin| Ok(Answer::of(&largest::largest_subtree(&admin.tree()))))).await
        }
        Question::Job { ticket, job } => blocking(Box::new(move |admin| jobs::ask(admin, ticket, job))).await,
        Question::Page { ticket, after } => {
            blocking(Box::new(move |admin| admin.job_slot.page(ticket, after.as_deref()))).await
        }
    }
}
