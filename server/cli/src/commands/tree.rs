//! Commands about subtrees.

use zk_jute::request::{MultiResult, Request, Response};

use super::call::{Call, Done, number, unexpected};
use super::nodes::watches;
use super::walk;
use crate::failure::Failure;
use crate::output::complain;

/// Bytes of paths in one transaction. `jute.maxbuffer` is 1 MiB, and each deletion needs 21 bytes more.
const BATCH_BYTES_MAX: usize = 512 << 10;

pub(super) fn list(call: &mut Call<'_>) -> Done {
    let (watch, path) = (watches(call, "ls"), call.word(0).to_owned());
    if call.has("R") {
        return walk::depth_first(call.client, &path, watch, |path| {
            Ok(call.out.push("paths", path, path)?)
        });
    }
    let found = call.client.ask(&path, |path| Request::GetChildren2 { path, watch })?;
    let Response::ChildrenStat(names, stat) = found else { return Err(unexpected(&found)) };
    let mut names: Vec<&str> = names.iter().map(|name| &**name).collect();
    names.sort_unstable();
    call.out.say("children", &format!("[{}]", names.join(", ")), names)?;
    if call.has("s") {
        call.out.stat(&stat)?;
    }
    Ok(())
}

pub(super) fn count(call: &mut Call<'_>) -> Done {
    let found = call.client.ask(call.word(0), |path| Request::GetAllChildrenNumber { path })?;
    let Response::Number(count) = found else { return Err(unexpected(&found)) };
    Ok(call.out.say("allChildrenNumber", &count.to_string(), count)?)
}

pub(super) fn ephemerals(call: &mut Call<'_>) -> Done {
    let prefix = call.arguments.words.first().map_or("/", String::as_str);
    let found = call.client.ask(prefix, |prefix| Request::GetEphemerals { prefix })?;
    let Response::Ephemerals(paths) = found else { return Err(unexpected(&found)) };
    let mut paths: Vec<&str> = paths.iter().map(|path| call.client.relative(path)).collect();
    paths.sort_unstable();
    Ok(call.out.say("ephemerals", &format!("[{}]", paths.join(", ")), paths)?)
}

/// Deletes a subtree from the leaves up, with many nodes in one transaction.
pub(super) fn delete_all(call: &mut Call<'_>) -> Done {
    let batch: i32 = number(call.arguments.get("b"), 1000, "-b argument must be an int value")?;
    let root = call.word(0).to_owned();
    let mut paths = vec![root];
    let mut next = 0;
    while next < paths.len() {
        let names = walk::children(call.client, &paths[next], false)?;
        let below: Vec<String> = names.iter().map(|name| walk::join(&paths[next], name)).collect();
        paths.extend(below);
        next += 1;
    }
    paths.reverse();
    let Some(batch) = usize::try_from(batch).ok().filter(|batch| *batch > 0) else {
        return paths.iter().try_for_each(|path| {
            call.client.ask(path, |path| Request::Delete { path, version: -1 })?;
            Ok(())
        });
    };
    let mut rest = paths.as_slice();
    while !rest.is_empty() {
        let (now, later) = rest.split_at(batch_len(rest, batch));
        if !delete_together(call, now)? {
            complain("Failed to delete some node(s) in the subtree!");
            call.out.note("deleted", "", false);
            return Ok(());
        }
        rest = later;
    }
    Ok(())
}

/// How many of `paths` fit into one transaction, at least one.
fn batch_len(paths: &[String], limit: usize) -> usize {
    let mut bytes = 0;
    let fits = paths.iter().take(limit).take_while(|path| {
        bytes += path.len();
        bytes <= BATCH_BYTES_MAX
    });
    fits.count().max(1)
}

fn delete_together(call: &Call<'_>, paths: &[String]) -> Result<bool, Failure> {
    let deletes = paths.iter().map(|path| {
        let path = call.client.absolute(path)?.into();
        Ok(Request::Delete { path, version: -1 })
    });
    let request = Request::Multi(deletes.collect::<Result<_, Failure>>()?);
    match call.client.ask_server(&request)? {
        Response::Multi(results) => Ok(!results.iter().any(|r| matches!(r, MultiResult::Error(_)))),
        other => Err(unexpected(&other)),
    }
}
