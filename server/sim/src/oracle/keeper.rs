//! The operations of ClickHouse Keeper. The model carries out each write by itself, from the request.

use std::collections::{BTreeMap, VecDeque};

use zk_jute::keeper::{Filter, KeeperRequest};
use zk_jute::request::{MultiResult, ReplyHeader, Request, Response};
use zk_jute::{ErrorCode, OpCode, Zxid};

use super::model::{Model, parent};
use super::replies::{Answer, is_connection_error, is_write};
use super::violation::Violation;

/// The version of each node, and whether it is ephemeral.
type Nodes<'a> = BTreeMap<&'a str, (i32, bool)>;

/// Errors that depend on more than the nodes.
const REFUSALS: [ErrorCode; 5] = [
    ErrorCode::SystemError,
    ErrorCode::MarshallingError,
    ErrorCode::SessionExpired,
    ErrorCode::SessionMoved,
    ErrorCode::EphemeralOnLocalSession,
];

/// Where all members have the extensions, each connection gets the flags.
pub fn check_flags(answer: &Answer<'_>) -> Result<(), Violation> {
    if answer.header.err != ErrorCode::NoNode as i32 {
        return Ok(());
    }
    Err(Violation::new(
        "FlagsStay",
        format!("client {} got no flags, although no member lacks the extensions", answer.client),
    ))
}

fn wrong(oracle: &'static str, answer: &Answer<'_>, truth: impl std::fmt::Debug) -> Violation {
    let Answer { client, request, header, response, .. } = answer;
    Violation::new(
        oracle,
        format!("client {client} {request:?}: got {header:?} {response:?}, the model says {truth:?}"),
    )
}

/// The parts of a `multiRead` as answers of their own. Any other answer is its only part.
pub fn reads<'a>(answer: &Answer<'a>) -> Result<Vec<Answer<'a>>, Violation> {
    let part = |(request, result): (&'a Request, &'a MultiResult)| {
        let (err, response) = match result {
            MultiResult::Ok(_, response) => (0, Some(response)),
            MultiResult::Error(err) => (*err, None),
        };
        Answer { request, response, header: ReplyHeader { err, ..answer.header }, ..*answer }
    };
    match (answer.request, answer.response) {
        _ if is_connection_error(answer.header.err) => Ok(Vec::new()),
        (Request::MultiRead(parts), Some(Response::Multi(results))) if parts.len() == results.len() => {
            Ok(parts.iter().zip(results).map(part).collect())
        }
        (Request::MultiRead(_), _) => Err(wrong("ReadsAreTrue", answer, "one result for each part")),
        _ => Ok(vec![*answer]),
    }
}

/// Checks the answer to a filtered or recursive list.
pub fn check_list(answer: &Answer<'_>, model: &Model) -> Result<(), Violation> {
    let zxid = Zxid(answer.header.zxid);
    let Request::Keeper(
        list @ (KeeperRequest::List { path, .. } | KeeperRequest::ListRecursive { path, .. }),
    ) = answer.request
    else {
        return Ok(());
    };
    let mut expected = Vec::new();
    if let KeeperRequest::List { filter, details, .. } = list {
        for name in model.children(path, zxid) {
            let child = model.at(&format!("{path}/{name}"), zxid).expect("a child exists");
            if *filter != if child.owner == 0 { Filter::Ephemeral } else { Filter::Persistent } {
                let mzxid = details.filter(|details| details.stat).map(|_| child.mzxid.0);
                let data = details.filter(|details| details.data).map(|_| child.data.clone());
                expected.push((name.to_owned(), mzxid, data));
            }
        }
    } else if let KeeperRequest::ListRecursive { limit, .. } = list {
        let mut parents = VecDeque::from([path.to_string()]);
        while let Some(parent) = parents.pop_front() {
            let children = model.children(&parent, zxid).into_iter().map(|name| format!("{parent}/{name}"));
            parents.extend(children.inspect(|child| expected.push((child.clone(), None, None))));
        }
        expected.truncate(*limit as usize);
    }
    let found: Option<Vec<_>> = match answer.response {
        Some(Response::Children(names) | Response::ChildrenStat(names, _)) => {
            Some(names.iter().map(|name| (name.to_string(), None, None)).collect())
        }
        Some(Response::DetailedList(list)) => {
            let row = |at: usize| {
                (
                    list.names[at].to_string(),
                    list.stats.get(at).map(|stat| stat.mzxid),
                    list.data.get(at).cloned(),
                )
            };
            Some((0..list.names.len()).map(row).collect())
        }
        _ => None,
    };
    let expected = model.at(path, zxid).map(|_| expected);
    if found == expected { Ok(()) } else { Err(wrong("ReadsAreTrue", answer, expected)) }
}

/// Checks the results and the effect of a write whose parts are all Keeper's.
pub fn check_write(answer: &Answer<'_>, model: &Model) -> Result<(), Violation> {
    let parts =
        if let Request::Multi(parts) = answer.request { parts } else { std::slice::from_ref(answer.request) };
    let found: Vec<Result<OpCode, i32>> = match (answer.header.err, answer.response) {
        (0, Some(Response::Multi(results))) => {
            let outcome = |result: &MultiResult| match result {
                MultiResult::Ok(op, _) => Ok(*op),
                MultiResult::Error(err) => Err(*err),
            };
            results.iter().map(outcome).collect()
        }
        (0, _) => vec![Ok(answer.request.op())],
        (err, _) => vec![Err(err)],
    };
    let is_refused = REFUSALS.iter().any(|code| found.contains(&Err(*code as i32)));
    if is_refused || !parts.iter().all(|part| is_write(part) && part.op().is_keepers()) {
        return Ok(());
    }
    let state = |zxid| -> Nodes<'_> {
        model.all_at(Zxid(zxid)).map(|(path, node)| (path, (node.version, node.owner != 0))).collect()
    };
    let mut nodes = state(answer.header.zxid - 1);
    let failure =
        parts.iter().enumerate().find_map(|(at, part)| Some((at, carry_out(part, &mut nodes).err()?)));
    let expected = |(at, part): (usize, &Request)| match failure {
        None => Ok(part.op()),
        Some((culprit, _)) if at < culprit => Err(0),
        Some((culprit, code)) if at == culprit => Err(code as i32),
        Some(_) => Err(ErrorCode::RuntimeInconsistency as i32),
    };
    let expected: Vec<_> = parts.iter().enumerate().map(expected).collect();
    if found != expected || failure.is_none() && nodes != state(answer.header.zxid) {
        return Err(wrong("WritesAreTrue", answer, (expected, nodes)));
    }
    Ok(())
}

fn carry_out<'a>(part: &'a Request, nodes: &mut Nodes<'a>) -> Result<(), ErrorCode> {
    let is_at = |path: &str, wanted: i32| {
        nodes.get(path).is_some_and(|(version, _)| [-1, *version].contains(&wanted))
    };
    let children = |path: &str| nodes.keys().filter(|child| parent(child) == path).count() as i32;
    match part {
        Request::Create(create) if !nodes.contains_key(&*create.path) => {
            match nodes.get(parent(&create.path)) {
                None if parent(&create.path) != "/" => return Err(ErrorCode::NoNode),
                Some((_, true)) => return Err(ErrorCode::NoChildrenForEphemerals),
                _ => nodes.insert(&create.path, (0, create.flags == 1)),
            };
        }
        Request::Keeper(KeeperRequest::CheckNotExists { path, version }) if is_at(path, *version) => {
            return Err(ErrorCode::NodeExists);
        }
        Request::Keeper(KeeperRequest::CheckStat { path, version, stat }) => {
            nodes.get(&**path).ok_or(ErrorCode::NoNode)?;
            if !is_at(path, *version) || ![-1, children(path)].contains(&stat.num_children) {
                return Err(ErrorCode::BadVersion);
            }
        }
        Request::Keeper(KeeperRequest::TryRemove { path, version })
            if is_at(path, *version) && children(path) == 0 =>
        {
            nodes.remove(&**path);
        }
        Request::Keeper(KeeperRequest::RemoveRecursive { path, limit }) => {
            let before = nodes.len();
            nodes.retain(|other, _| !format!("{other}/").starts_with(&format!("{path}/")));
            if before - nodes.len() > *limit as usize {
                return Err(ErrorCode::NotEmpty);
            }
        }
        _ => {}
    }
    Ok(())
}
