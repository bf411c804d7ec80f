//! `diff`. Memory holds the sums of the buckets, the nodes of one round of questions, and the differences that are shown.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;

use anyhow::{anyhow, ensure};
use futures::future::{join_all, try_join_all};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use zk_member_api::Zxid;
use zk_member_api::insight::{InsightJob, NODES_MAX, NodeSums, Reply, Scan, ScanAsked, Unanswered};

use crate::args::DiffArgs;
use crate::difference::{Difference, NodeCopy, has_stayed, is_behind};
use crate::ensemble::Member;
use crate::ensemble::why;
use crate::query::{MemberQuery, failure};
use crate::show::{self, CommandReport};

/// How long one command waits in all for members that are behind, and the pause between two polls of them.
const MAX_WAIT: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(50);

/// The tree of a member, or one of its directories.
struct DiffSource<'a> {
    member: &'a Member,
    name: String,
    kept: Option<String>,
}

impl DiffSource<'_> {
    async fn scan(&self, path: &str, buckets: &[u16]) -> Reply<Scan> {
        let asked = ScanAsked { path: path.to_owned(), kept: self.kept.clone(), buckets: buckets.to_vec() };
        self.member.job(RandomState::new().hash_one(0), &InsightJob::Scan(asked)).await
    }
}

/// The copies are in the order of the sources.
type Differences = BTreeMap<String, (Difference, Vec<NodeCopy>)>;

#[derive(Default)]
struct FoundDifferences {
    differences: Differences,
    /// Nodes that differ only by writes which some source does not have yet.
    later: usize,
    /// Some buckets that differ were not read.
    has_more: bool,
    /// Some source could not be read, or not to its end.
    has_gaps: bool,
    /// Nodes that a source may have deleted later. `differences` has only the first of them.
    uncertain: usize,
}

impl FoundDifferences {
    fn take(&mut self, differences: Differences, limit: usize) {
        for (path, (difference, copies)) in differences {
            if difference.fields.is_empty() {
                self.later += 1;
                continue;
            }
            self.uncertain += usize::from(!difference.is_certain);
            if difference.is_certain || self.uncertain <= limit {
                self.differences.insert(path, (difference, copies));
            }
        }
    }

    fn certain(&self) -> usize {
        self.differences.values().filter(|(difference, _)| difference.is_certain).count()
    }

    /// The last lines of the report.
    fn summary(&self, limit: usize) -> Vec<String> {
        const UNSEEN: &str = "This command does not compare sessions. A member that does not serve answers from its files, so a \
                              fault in its memory does not show.";
        let znodes = |count: usize| show::counted(count as u64, "znode");
        let (certain, least) = (self.certain(), if self.has_more { "at least " } else { "" });
        let has_all = self.later == 0 && !self.has_gaps;
        let lines = [
            (self.differences.is_empty() && has_all, format!("No znode differs. {UNSEEN}")),
            (
                self.differences.is_empty() && !has_all,
                format!("None of the compared znodes differs. {UNSEEN}"),
            ),
            (certain > 0, format!("Different: {least}{}.", znodes(certain))),
            (self.uncertain > 0, format!("Missing, or deleted later: {least}{}.", znodes(self.uncertain))),
            (
                self.later > 0,
                format!("Not compared: {} with writes that a source does not have yet.", znodes(self.later)),
            ),
            (
                self.has_gaps,
                "Not compared: the data that the warnings name. It may have other writes.".to_owned(),
            ),
            (!self.is_complete(limit), "To see more, raise --limit, or name a deeper path.".to_owned()),
        ];
        lines.into_iter().filter(|(applies, _)| *applies).map(|(_, line)| line).collect()
    }

    fn is_complete(&self, limit: usize) -> bool {
        !self.has_more && self.certain() + self.uncertain <= limit
    }
}

pub(crate) async fn run(query: &MemberQuery<'_>, args: &DiffArgs) -> anyhow::Result<CommandReport> {
    let mut opened = OpenedSources::default();
    opened.add(query, &args.path, None).await?;
    opened.has_gaps |= opened.sources.len() < query.ensemble.members.len();
    if let Some(name) = &args.kept {
        opened.add(query, &args.path, Some(name)).await?;
    }
    let OpenedSources { sources, sums, has_gaps } = opened;
    ensure!(sources.len() > 1, "only {} answers, so there is nothing to compare", sources[0].name);
    ensure!(sums.iter().any(|scan| !scan.buckets.is_empty()), "{} does not exist", args.path);
    let (mut found, mut max_wait) = (FoundDifferences { has_gaps, ..FoundDifferences::default() }, MAX_WAIT);
    for buckets in rounds(&sums) {
        found.has_more = found.certain() >= args.limit;
        if found.has_more {
            break;
        }
        let poll = async || compare(&sources, &args.path, &buckets).await;
        let differences = settled(poll, &mut max_wait).await?;
        found.take(differences, args.limit);
    }
    let mut report = report(&sources, &sums, &found, args.limit);
    report.is_success = found.differences.is_empty() && !has_gaps;
    Ok(report)
}

/// A node that only members which are behind have may be deleted later. So this compares again until they have come as far as
/// the others were, or until `max_wait` is used up.
async fn settled(
    mut poll: impl AsyncFnMut() -> anyhow::Result<Differences>,
    max_wait: &mut Duration,
) -> anyhow::Result<Differences> {
    let first = poll().await?;
    if !first.values().any(|(difference, _)| difference.may_be_deletion()) {
        return Ok(first);
    }
    loop {
        let began = Instant::now();
        let mut again = poll().await?;
        again.retain(|path, (difference, copies)| {
            !difference.may_be_deletion()
                || first.get(path).is_some_and(|(_, earlier)| has_stayed(earlier, copies))
        });
        let is_awaited = |(path, (difference, copies)): (&String, &(Difference, Vec<NodeCopy>))| {
            difference.may_be_deletion()
                && first.get(path).is_some_and(|(_, earlier)| is_behind(earlier, copies))
        };
        if max_wait.is_zero() || !again.iter().any(is_awaited) {
            return Ok(again);
        }
        sleep(PAUSE).await;
        *max_wait = max_wait.saturating_sub(began.elapsed());
    }
}

/// The sources that answer, and their sums.
#[derive(Default)]
struct OpenedSources<'a> {
    sources: Vec<DiffSource<'a>>,
    sums: Vec<Scan>,
    /// Some source could not be read, or not to its end.
    has_gaps: bool,
}

impl<'a> OpenedSources<'a> {
    /// Adds the tree of each member, or its directory `kept`. Fails if there is none.
    async fn add(
        &mut self,
        query: &MemberQuery<'a>,
        path: &str,
        kept: Option<&String>,
    ) -> anyhow::Result<()> {
        let source = |id, member| DiffSource { member, name: query.name(id), kept: kept.cloned() };
        let all: Vec<DiffSource<'a>> =
            query.states.iter().map(|state| source(state.id, state.member)).collect();
        let scans = join_all(all.iter().map(|source| source.scan(path, &[]))).await;
        if scans.iter().all(Result::is_err) {
            let reason =
                |(source, scan): (DiffSource<'_>, Reply<Scan>)| Some((source.name, why(scan.err()?)));
            return Err(failure(&all.into_iter().zip(scans).filter_map(reason).collect::<Vec<_>>()));
        }
        for (mut source, scan) in all.into_iter().zip(scans) {
            match scan {
                Ok(scan) => {
                    for older in &scan.older {
                        self.has_gaps = true;
                        let name = &source.name;
                        query.warn(format!("{name}/{older} is left out: to compare it, use --kept={older}"));
                    }
                    source.kept = source.kept.and(scan.directory.clone());
                    source.name.extend(source.kept.iter().flat_map(|directory| ["/", directory]));
                    if let Some(fault) = &scan.incomplete {
                        self.has_gaps = true;
                        query.warn(format!("{} counts only up to {}: {fault}", source.name, scan.zxid));
                    }
                    self.sources.push(source);
                    self.sums.push(scan);
                }
                // Most members have no kept directory.
                Err(Unanswered::NotKept(_)) => {}
                Err(unanswered) => {
                    self.has_gaps = true;
                    query.warn(format!("{} is left out: {}", source.name, why(unanswered)));
                }
            }
        }
        Ok(())
    }
}

/// The buckets that differ, in groups that one question can ask for.
fn rounds(sums: &[Scan]) -> Vec<Vec<u16>> {
    let mut all = BTreeMap::<u16, Vec<(u64, u32)>>::new();
    for (bucket, count, sum) in sums.iter().flat_map(|scan| &scan.buckets) {
        all.entry(*bucket).or_default().push((*count, *sum));
    }
    let (mut rounds, mut nodes) = (Vec::<Vec<u16>>::new(), u64::MAX);
    for (bucket, seen) in all {
        if seen.len() == sums.len() && seen.iter().all(|other| *other == seen[0]) {
            continue;
        }
        let count = seen.iter().map(|(count, _)| *count).max().unwrap_or(0);
        nodes = nodes.saturating_add(count);
        match rounds.last_mut().filter(|_| nodes <= NODES_MAX) {
            Some(round) => round.push(bucket),
            None => {
                rounds.push(vec![bucket]);
                nodes = count;
            }
        }
    }
    rounds
}

async fn compare(sources: &[DiffSource<'_>], path: &str, buckets: &[u16]) -> anyhow::Result<Differences> {
    let scan = async |source: &DiffSource<'_>| {
        source.scan(path, buckets).await.map_err(|unanswered| anyhow!("{}: {}", source.name, why(unanswered)))
    };
    let scans = try_join_all(sources.iter().map(scan)).await?;
    let absent = |(source, scan): (&DiffSource<'_>, &Scan)| NodeCopy {
        zxid: scan.zxid,
        is_kept: source.kept.is_some(),
        node: None,
    };
    let absent: Vec<NodeCopy> = sources.iter().zip(&scans).map(absent).collect();
    let mut nodes = BTreeMap::<String, Vec<NodeCopy>>::new();
    for (at, scan) in scans.into_iter().enumerate() {
        for (path, node) in scan.nodes {
            nodes.entry(path).or_insert_with(|| absent.clone())[at].node = Some(node);
        }
    }
    Ok(nodes
        .into_iter()
        .filter_map(|(path, copies)| Some((path, (Difference::of(&copies)?, copies))))
        .collect())
}

/// The sources that have equal copies, in the order of their first one.
fn groups<'a>(sources: &'a [DiffSource<'_>], copies: &[NodeCopy]) -> Vec<(Option<NodeSums>, Vec<&'a str>)> {
    let mut groups: Vec<(_, Vec<&str>)> = Vec::new();
    for (source, copy) in sources.iter().zip(copies) {
        match groups.iter_mut().find(|(node, _)| *node == copy.node) {
            Some((_, names)) => names.push(&source.name),
            None => groups.push((copy.node, vec![&source.name])),
        }
    }
    groups
}

fn node_text(node: Option<NodeSums>, is_certain: bool) -> String {
    match node {
        Some(node) => {
            format!(
                "version {}, {}, written at {}",
                node.version,
                show::bytes(node.bytes.cast_unsigned()),
                Zxid(node.mzxid)
            )
        }
        None if is_certain => "missing".to_owned(),
        None => "missing, or deleted later".to_owned(),
    }
}

fn node_json(node: NodeSums) -> Value {
    json!({
        "bytes": node.bytes,
        "version": node.version,
        "created": Zxid(node.czxid),
        "modified": Zxid(node.mzxid),
        "data_checksum": node.data,
        "acl_checksum": node.acl,
    })
}

fn report(
    sources: &[DiffSource<'_>],
    sums: &[Scan],
    found: &FoundDifferences,
    limit: usize,
) -> CommandReport {
    let mut differences: Vec<_> = found.differences.iter().collect();
    differences.sort_by_key(|(_, (difference, _))| !difference.is_certain);
    let nodes = |scan: &Scan| scan.buckets.iter().map(|(_, count, _)| count).sum::<u64>();
    let read = || sources.iter().zip(sums);
    let listed = differences
        .iter()
        .copied()
        .take(limit)
        .map(|(path, (difference, copies))| (path, difference, groups(sources, copies)));
    let mut report = CommandReport::new(json!({
        "sources": read().map(|(source, scan)| json!({ "name": source.name, "zxid": scan.zxid, "nodes": nodes(scan) })).collect::<Value>(),
        "differences": listed.clone().map(|(path, difference, groups)| {
            let copies = groups.into_iter().map(|(node, names)| json!({ "sources": names, "node": node.map(node_json) }));
            json!({ "path": path, "fields": difference.fields, "certain": difference.is_certain, "copies": copies.collect::<Value>() })
        }).collect::<Value>(),
        "complete": found.is_complete(limit),
        "changed_later": found.later,
    }));
    report.table(
        ["SOURCE", "ZXID", "ZNODES"],
        read().map(|(source, scan)| [source.name.clone(), scan.zxid.to_string(), show::count(nodes(scan))]),
    );
    report.line("");
    let rows = listed.flat_map(|(path, difference, groups)| {
        let mut head = Some([path.clone(), difference.fields.join(", ")]);
        groups.into_iter().map(move |(node, names)| {
            let [path, fields] = head.take().unwrap_or_default();
            [path, names.join(", "), node_text(node, difference.is_certain), fields]
        })
    });
    if !differences.is_empty() {
        report.table(["PATH", "SOURCES", "STATE", "DIFFERS IN"], rows);
    }
    found.summary(limit).iter().for_each(|line| report.line(line));
    report
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each comparison has the zxid of a member with the node, that of its creation, and the zxid of a member without it. The
    /// last comparison repeats. Returns true if the node counts as different.
    async fn differs(polls: &[(i64, Option<i64>, i64)]) -> bool {
        let mut polls =
            polls.iter().chain(polls.last().into_iter().cycle()).map(|(behind, created, ahead)| {
                let node = created.map(|czxid| NodeSums { czxid, ..NodeSums::default() });
                let copies = [(behind, node), (ahead, None)].map(|(zxid, node)| NodeCopy {
                    zxid: Zxid(*zxid),
                    is_kept: false,
                    node,
                });
                Difference::of(&copies)
                    .map(|found| ("/a".to_owned(), (found, copies.to_vec())))
                    .into_iter()
                    .collect()
            });
        let poll = async || Ok(polls.next().expect("an endless list"));
        !settled(poll, &mut (PAUSE * 8)).await.expect("no poll fails").is_empty()
    }

    /// Fault: the command looked only twice, so equal members differed if one was slow.
    #[tokio::test]
    async fn a_node_differs_only_if_it_stays_while_its_member_catches_up() {
        assert!(!differs(&[(5, Some(3), 7), (6, Some(3), 8), (7, None, 9)]).await, "deleted at 7");
        assert!(!differs(&[(5, Some(3), 7), (9, Some(8), 11)]).await, "deleted, and created again");
        assert!(differs(&[(5, Some(3), 7), (7, Some(3), 9), (9, None, 9)]).await, "only one had it at 7");
        assert!(differs(&[(5, Some(3), 7)]).await, "the member does not move");
    }
}
