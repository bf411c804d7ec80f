//! `undelete`: passes the pages of an earlier subtree from a member or the backups to the leader.
//!
//! With `--replace`, it goes through the pages twice. The first pass deletes what is too much, so that the second finds room within
//! the quota.

use anyhow::{Context as _, anyhow, ensure};
use serde::de::DeserializeOwned;
use serde_json::json;
use zk_member_api::Zxid;
use zk_member_api::insight::{
    At, Page, PastAnswer, PruneAsked, Pruned, PutBack, PutBackAsked, Question, Unanswered,
};

use crate::args::{PastArgs, UndeleteArgs};
use crate::ensemble::why;
use crate::moment::Moment;
use crate::past::recall;
use crate::query::{FinishedJob, MemberQuery};
use crate::show::{self, CommandReport};

/// Further rounds of deletes for one page, for the nodes that clients create meanwhile.
const SPARE_ROUNDS: u64 = 3;
const NO_LEADER: &str = "undelete needs the leader, and no member that answers leads";

/// What one pass through the pages does.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    Prune,
    PutBack,
    /// Only a plan can do both at once.
    Both,
}

struct Undelete<'a> {
    query: &'a MemberQuery<'a>,
    root: &'a str,
    how: &'a UndeleteArgs,
    nodes: PutBack,
    pruned: Pruned,
    ephemerals: u64,
}

impl Undelete<'_> {
    async fn ask_leader<T: DeserializeOwned>(&self, question: &Question) -> anyhow::Result<T> {
        let leader = self.query.leader().context(NO_LEADER)?;
        leader.member.ask(question).await.map_err(|unanswered| match unanswered {
            Unanswered::Refused(why) => anyhow!(why),
            other => anyhow!("the leader {}: {}", self.query.name(leader.id), why(other)),
        })
    }

    fn prune_asked(&self, after: Option<String>, until: Option<String>, kept: Vec<String>) -> PruneAsked {
        PruneAsked {
            root: self.root.to_owned(),
            after,
            until,
            kept,
            outside_chroots: self.how.outside_chroots,
            apply: false,
        }
    }

    /// Lets the leader refuse the subtree before the long reading of the past. Returns its last zxid.
    async fn check_subtree(&self) -> anyhow::Result<Zxid> {
        ensure!(self.root != "/", "--replace takes one subtree: to put all data back, restore a backup");
        let no_nodes = self.prune_asked(None, Some(self.root.to_owned()), Vec::new());
        Ok(self.ask_leader::<Pruned>(&Question::Prune(no_nodes)).await?.zxid)
    }

    async fn pass(&mut self, past: &FinishedJob<'_, PastAnswer>, pass: Pass) -> anyhow::Result<()> {
        let outcome = self.pages(past, pass).await;
        if outcome.is_err() {
            // No node follows this path. The empty last page ends the job, so that the next command need not wait.
            let _ = page(past, Some(String::new())).await;
        }
        outcome
    }

    async fn pages(&mut self, past: &FinishedJob<'_, PastAnswer>, pass: Pass) -> anyhow::Result<()> {
        let (mut after, mut seen) = (None, 0);
        loop {
            let page = page(past, after.clone()).await?;
            seen += page.nodes.len() as u64 + page.ephemerals;
            if pass != Pass::PutBack {
                self.prune(past, after, &page).await?;
            }
            if pass != Pass::Prune {
                let (root, parent_counter) = (self.root.to_owned(), past.value.parent_counter);
                let asked = PutBackAsked { root, parent_counter, nodes: page.nodes, apply: self.how.apply };
                let question =
                    if self.how.replace { Question::Overwrite(asked) } else { Question::PutBack(asked) };
                let counts = self.ask_leader(&question).await?;
                self.nodes.add(counts);
                self.ephemerals += page.ephemerals;
            }

            after = page.more_after;
            if after.is_none() {
                return Ok(());
            }
            let done = if self.how.apply && pass == Pass::PutBack { "restored" } else { "compared" };
            show::progress(&format!(
                "{done} {} of {} nodes",
                show::count(seen),
                show::count(past.value.nodes)
            ));
        }
    }

    /// Counts the nodes that `page` lacks, and deletes them if the user wants that.
    async fn prune(
        &mut self,
        past: &FinishedJob<'_, PastAnswer>,
        after: Option<String>,
        page: &Page,
    ) -> anyhow::Result<()> {
        let kept = page.nodes.iter().map(|node| node.path.clone()).collect();
        let asked = self.prune_asked(after, page.more_after.clone(), kept);
        let counted: Pruned = self.ask_leader(&Question::Prune(asked.clone())).await?;
        self.pruned.held += counted.held;
        self.pruned.first_deleted.extend(counted.first_deleted);
        self.pruned.first_deleted.truncate(PutBack::PATHS);
        if !self.how.apply || counted.deleted == 0 {
            self.pruned.deleted += counted.deleted;
            return Ok(());
        }

        let question = Question::Prune(PruneAsked { apply: true, ..asked.clone() });
        for _ in 0..counted.deleted / PruneAsked::NODES_MAX + SPARE_ROUNDS {
            let Pruned { deleted, .. } = self.ask_leader(&question).await?;
            self.pruned.deleted += deleted;
            if deleted < PruneAsked::NODES_MAX {
                return Ok(());
            }

            show::progress(&format!("deleted {}", show::counted(self.pruned.deleted, "node")));
            // The source forgets a job whose caller is silent.
            if asked.until.is_some() {
                self::page(past, asked.after.clone()).await?;
            }
        }
        Err(anyhow!("clients create nodes in the subtree all the time: stop them"))
    }

    /// The command that goes to `zxid`. An age would name another point by the time that the user runs it.
    fn command(&self, zxid: Zxid) -> String {
        let zxid = zxid.to_string();
        let flags = [
            ("--replace", self.how.replace),
            ("--outside-chroots", self.how.outside_chroots),
            ("--apply", true),
        ];
        let flags = flags.into_iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| flag);
        self.query
            .ensemble
            .command("undelete", &[self.root, "--at", &zxid].into_iter().chain(flags).collect::<Vec<_>>())
    }

    fn describe(&self, report: &mut CommandReport) {
        let Self { nodes, pruned, how, .. } = self;
        let verb =
            |done: &str, planned: &str| if how.apply { done.to_owned() } else { format!("would {planned}") };
        let mut list = |what: &str, number: u64, paths: &[String]| {
            report.line(&format!("{what}: {}", show::counted(number, "node")));
            paths.iter().for_each(|path| report.line(&format!("  {path}")));
            if !paths.is_empty() && number > paths.len() as u64 {
                report.line(&format!("  and {} more", show::count(number - paths.len() as u64)));
            }
        };

        list(
            &format!("{}, with data and ACL", verb("created", "create")),
            nodes.created,
            &nodes.first_created,
        );
        if how.replace {
            list(&verb("overwrote", "overwrite"), nodes.overwritten, &nodes.first_overwritten);
            list(&verb("deleted", "delete"), pruned.deleted, &pruned.first_deleted);
        }

        let different = if how.replace {
            "kept, with another type than then"
        } else {
            "kept, with other data or another ACL than then"
        };
        for (what, number, paths) in [
            (different, nodes.different, &nodes.first_different[..]),
            ("kept, as they were then", nodes.existing.saturating_sub(nodes.different), &[]),
            ("kept, because they are ephemeral or above such a node", pruned.held, &[]),
            (&format!("{} the counter of sequential names", verb("raised", "raise")), nodes.counters, &[]),
            ("left out, because they were ephemeral", self.ephemerals, &[]),
            ("left out, because a node above is ephemeral now", nodes.blocked, &[]),
        ] {
            if number > 0 {
                list(what, number, paths);
            }
        }
    }

    /// `before` is the leader's last zxid before a replacement.
    fn report(&self, past: &FinishedJob<'_, PastAnswer>, before: Option<Zxid>) -> CommandReport {
        let Self { nodes, pruned, how, ephemerals, .. } = self;
        let zxid = past.value.zxid;
        let mut json = json!({ "source": past.name, "zxid": zxid, "applied": how.apply, "ephemerals": ephemerals, "nodes": nodes });
        if let Some(before) = before {
            json["surplus"] = json!({ "deleted": pruned.deleted, "held": pruned.held, "first_deleted": pruned.first_deleted });
            json["zxid_before"] = json!(before);
        }

        let mut report = CommandReport::new(json);
        report.line(&format!("source: {} at {zxid}", past.name));
        self.describe(&mut report);
        if pruned.held > 0 {
            self.query.warn(
                "sessions have ephemeral nodes in the subtree, so its application still runs: stop it first"
                    .to_owned(),
            );
        }
        if nodes.created + nodes.counters + nodes.overwritten + pruned.deleted == 0 {
            return report;
        }

        if how.replace {
            report.line("versions, zxids, times and ephemeral nodes do not go back: restart the application afterwards");
        }
        if !how.apply {
            report.line("nothing was changed. To do it:");
            report.line(&format!("  {}", self.command(zxid)));
        } else if let Some(before) = before {
            report.line("to undo it:");
            report.line(&format!("  {}", self.command(before)));
        }
        report
    }
}

async fn page(past: &FinishedJob<'_, PastAnswer>, after: Option<String>) -> anyhow::Result<Page> {
    let page = past.source.ask(&Question::Page { ticket: past.ticket, after }).await;
    page.map_err(|unanswered| anyhow!("{}: {}", past.name, why(unanswered)))
}

pub(crate) async fn run<'a>(
    query: &'a MemberQuery<'a>,
    args: &'a PastArgs,
    how: &'a UndeleteArgs,
) -> anyhow::Result<CommandReport> {
    let root = args.path.as_str();
    ensure!(!format!("{root}/").starts_with("/zookeeper/"), "{root} belongs to the server");
    query.leader().context(NO_LEADER)?;
    let mut undelete =
        Undelete { query, root, how, nodes: PutBack::default(), pruned: Pruned::default(), ephemerals: 0 };
    let before = if how.replace { Some(undelete.check_subtree().await?) } else { None };

    let (past, _) = recall(query, args, true).await?;
    let repetition = undelete.command(past.value.zxid);
    let passes = async {
        if !how.replace || !how.apply {
            return undelete.pass(&past, if how.replace { Pass::Both } else { Pass::PutBack }).await;
        }

        show::note(&format!("if this is interrupted, go on with: {repetition}"));
        undelete.pass(&past, Pass::Prune).await?;
        // The last page has ended the source's job, so the second pass needs a new one.
        let same_point = PastArgs { path: args.path.clone(), at: Moment::At(At::Zxid(past.value.zxid)) };
        undelete.pass(&recall(query, &same_point, true).await?.0, Pass::PutBack).await
    };

    match passes.await {
        Ok(()) => Ok(undelete.report(&past, before)),
        Err(error) if how.apply => {
            let created = show::counted(undelete.nodes.created, "node");
            Err(anyhow!(
                "{error:#}. At least {created} came back, and it is safe to repeat the command: {repetition}"
            ))
        }
        Err(error) => Err(error),
    }
}
