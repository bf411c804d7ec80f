//! What a program tells the commands about an ensemble, and how they ask one member.

use std::hash::{BuildHasher as _, RandomState};
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use serde::de::DeserializeOwned;
use zk_member_api::insight::{InsightJob, Question, Reply, Unanswered};

use crate::args::AlsoAccept;
use crate::show;

/// For a question that needs no waiting. A member that hangs delays a command by this.
const QUICK: Duration = Duration::from_secs(4);
/// A member that is busy must not lose a long job.
const PATIENT: Duration = Duration::from_secs(25);

type Line = dyn Fn(Bytes) -> LocalBoxFuture<'static, anyhow::Result<Bytes>>;

/// A member, or the backups.
pub struct Member {
    pub(crate) name: String,
    pub(crate) id: Option<i64>,
    line: Box<Line>,
}

impl Member {
    /// `ask` sends one question, and returns the answer.
    pub fn new(
        name: String,
        id: Option<i64>,
        ask: impl AsyncFn(Bytes) -> anyhow::Result<Bytes> + 'static,
    ) -> Self {
        let ask = Rc::new(ask);
        let line = move |question| -> LocalBoxFuture<'static, _> {
            let ask = ask.clone();
            Box::pin(async move { ask(question).await })
        };
        Self { name, id, line: Box::new(line) }
    }

    pub(crate) async fn ask<T: DeserializeOwned>(&self, question: &Question) -> Reply<T> {
        let limit = match question {
            Question::State | Question::Sessions(_) | Question::Shed { .. } => QUICK,
            Question::Load { millis } => QUICK + Duration::from_millis(*millis),
            Question::PutBack(_)
            | Question::Overwrite(_)
            | Question::Prune(_)
            | Question::LargestSubtree
            | Question::Job { .. }
            | Question::Page { .. } => PATIENT,
        };
        let exchange = async {
            let answer = (self.line)(serde_json::to_vec(question)?.into()).await?;
            serde_json::from_slice(&answer)
                .map_err(|_| anyhow::anyhow!("its answer is not that of a zk-server of this release"))
        };
        match tokio::time::timeout(limit, exchange).await {
            Ok(answer) => {
                answer.unwrap_or_else(|error: anyhow::Error| Err(Unanswered::NotHere(format!("{error:#}"))))
            }
            Err(_) => Err(Unanswered::NotHere(format!("no answer within {} s", limit.as_secs()))),
        }
    }

    /// The result of a job that has no pages.
    ///
    /// # Errors
    /// Why it has none.
    pub async fn result_of<T: DeserializeOwned>(&self, job: &InsightJob) -> anyhow::Result<T> {
        let result = self.job(new_ticket(), job).await;
        show::progress("");
        result.map_err(|unanswered| anyhow::anyhow!(why(unanswered)))
    }

    /// Waits for the end of a job, with a line of progress.
    pub(crate) async fn job<T: DeserializeOwned>(&self, ticket: u64, job: &InsightJob) -> Reply<T> {
        let question = Question::Job { ticket, job: job.clone() };
        loop {
            match self.ask(&question).await {
                Err(Unanswered::Working(line)) => show::progress(&format!("{}: {line}", self.name)),
                other => return other,
            }
        }
    }
}

/// An election that the operator remembers.
#[derive(Clone, Debug)]
pub struct KeptElection {
    pub epoch: i64,
    pub time_ms: i64,
    pub previous_leader: Option<String>,
    pub leader: Option<String>,
    pub cause: String,
    pub first_hand: bool,
}

/// The members of one ensemble, and what else the program knows of it.
pub struct Ensemble {
    pub members: Vec<Member>,
    pub backups: Option<Member>,
    pub elections: Vec<KeptElection>,
    /// How the platform saw the process of a member end, by the name of the member.
    pub last_ends: Vec<(String, String)>,
    /// The default of `--also-accept`.
    pub also_accept: Vec<AlsoAccept>,
    /// The program, and the arguments that name this ensemble, for the commands that the output proposes.
    pub program: &'static str,
    pub arguments: Vec<String>,
}

impl Ensemble {
    /// Without members yet.
    #[must_use]
    pub const fn new(program: &'static str, arguments: Vec<String>) -> Self {
        Self {
            members: Vec::new(),
            backups: None,
            elections: Vec::new(),
            last_ends: Vec::new(),
            also_accept: Vec::new(),
            program,
            arguments,
        }
    }

    /// A command line for this ensemble that a shell takes as it is.
    pub(crate) fn command(&self, name: &str, rest: &[&str]) -> String {
        let quoted =
            |word: &str| match word.chars().all(|c| c.is_ascii_alphanumeric() || "/_-.,:=@+%".contains(c)) {
                true => word.to_owned(),
                false => format!("'{}'", word.replace('\'', r"'\''")),
            };
        let words: Vec<String> =
            self.arguments.iter().map(String::as_str).chain(rest.iter().copied()).map(quoted).collect();
        format!("{} {name} {}", self.program, words.join(" "))
    }
}

pub(crate) fn new_ticket() -> u64 {
    RandomState::new().hash_one(0)
}

pub(crate) fn why(unanswered: Unanswered) -> String {
    let (Unanswered::Working(why)
    | Unanswered::NotHere(why)
    | Unanswered::NotKept(why)
    | Unanswered::Refused(why)) = unanswered;
    why
}
