//! `get --at`, and the reading of an earlier state that `undelete` shares with it.

use anyhow::{Context as _, bail, ensure};
use serde_json::json;
use zk_member_api::insight::{At, InsightJob, NodeAt, PastAnswer, PastAsked, Point};

use crate::args::PastArgs;
use crate::query::{FinishedJob, MemberQuery};
use crate::show::{self, CommandReport};

/// Asks the members, and then the backups.
pub(crate) async fn recall<'a>(
    query: &MemberQuery<'a>,
    args: &PastArgs,
    deep: bool,
) -> anyhow::Result<(FinishedJob<'a, PastAnswer>, NodeAt)> {
    let now_ms = query.leader_now_ms();
    let (path, at) = (&args.path, args.at.at(now_ms));
    let when = match at {
        At::Zxid(zxid) => zxid.to_string(),
        At::Time(ms) => format!("{} {}", show::time(ms), show::zone(ms)),
    };
    let is_future = matches!(at, At::Time(ms) if ms > now_ms);
    ensure!(!(is_future && deep), "{when} is in the future: check the time zone");

    let job = InsightJob::Past(PastAsked { path: path.clone(), at, deep });
    let found = query.job::<PastAnswer>(query.workers().into_iter().chain(query.backups()), &job).await;
    let mut done = found.with_context(|| format!("cannot read {path} at {when}"))?;
    if is_future {
        query.warn(format!("{when} is in the future, so that is the present state: check the time zone"));
    } else if done.value.is_present && deep {
        query.warn(format!("nothing was written after {when}, so that is the present state"));
    }
    let Some(node) = done.value.node.take() else {
        bail!("{path} did not exist at {when}: see `{}`", query.ensemble.command("history", &[path]));
    };
    Ok((done, node))
}

pub(crate) async fn get(
    query: &MemberQuery<'_>,
    args: &PastArgs,
    with_stat: bool,
) -> anyhow::Result<CommandReport> {
    let (done, node) = recall(query, args, false).await?;
    let bytes = node.data.as_ref().map_or(&[][..], |data| &data.0);
    let point = |point: Point| json!({ "time": show::stamp(point.time_ms), "zxid": point.zxid });
    let mut report = CommandReport::new(json!({
        "source": done.name,
        "zxid": done.value.zxid,
        "data": node.data.as_ref().and_then(|data| str::from_utf8(&data.0).ok()),
        "data_base64": node.data,
        "version": node.version,
        "children": node.children,
        "created": point(node.created),
        "modified": point(node.modified),
        "session": node.session,
        "acl": node.acl,
    }));
    if with_stat {
        report.line(&format!("source: {} at {}", done.name, done.value.zxid));
        report.line(&format!("created: {} ({})", show::time(node.created.time_ms), node.created.zxid));
        report.line(&format!(
            "modified: {} ({}), version {}",
            show::time(node.modified.time_ms),
            node.modified.zxid,
            node.version
        ));
        report.line(&format!("children: {}", node.children));
        report.line(&format!("ACL: {}", node.acl.join(",")));
        node.session.iter().for_each(|session| report.line(&format!("ephemeral, of session {session}")));
    }
    report.data(bytes);
    Ok(report)
}
