//! The commands for incidents, which `kubectl zk` and `zk-server` share. Each program says how to reach the members. The
//! members do the work, and the commands select and print.

mod args;
mod diff;
mod difference;
mod du;
mod election;
mod ensemble;
mod history;
mod lacking;
mod latency;
mod limits;
mod locks;
mod moment;
mod past;
mod post;
mod query;
mod rebalance;
mod session;
mod show;
mod timeline;
mod top;
mod undelete;

pub use args::{AlsoAccept, Incident};
pub use ensemble::{Ensemble, KeptElection, Member};
pub use post::post;

use self::args::Subject;
use self::query::MemberQuery;

impl<T: clap::Args> Incident<T> {
    /// Runs the command, and prints its result. Returns false if `diff` or `top --lacking` has found something, or could not
    /// read a member.
    ///
    /// # Errors
    /// Why there is no result, for the user at the terminal.
    pub async fn run(&self, ensemble: Ensemble, as_json: bool) -> anyhow::Result<bool> {
        let query = MemberQuery::of(&ensemble).await;
        let report = match self {
            Self::Why { subject: Subject::Election, id: Some(id), .. } => {
                anyhow::bail!("`why election` takes no id, and shows the last elections: leave out {id}")
            }
            Self::Why { subject: Subject::Election, limit, .. } => election::run(&query, *limit),
            Self::Why { subject: Subject::Session, id, limit, .. } => {
                session::run(&query, id.as_deref(), *limit).await
            }
            Self::Diff { args, .. } => diff::run(&query, args).await,
            Self::Du { args, .. } => du::run(&query, args).await,
            Self::Top { args, .. } if !args.lacking.is_empty() => lacking::run(&query, args).await,
            Self::Top { args, .. } => return top::run(query, args, as_json).await.map(|()| true),
            Self::Limits { .. } => limits::run(&query).await,
            Self::Locks { path, .. } => locks::run(&query, path).await,
            Self::History { args, .. } => history::run(&query, args).await,
            Self::Get { args, stat, .. } => past::get(&query, args, *stat).await,
            Self::Undelete { args, how, .. } => undelete::run(&query, args, how).await,
            Self::Rebalance { args, .. } => rebalance::run(&query, args).await,
        };
        show::progress("");
        if report.is_err() {
            query.warnings().iter().for_each(|warning| show::note(&format!("warning: {warning}")));
        }
        let report = report?;
        let is_success = report.is_success;
        report.print(&query.warnings(), as_json);
        Ok(is_success)
    }
}
