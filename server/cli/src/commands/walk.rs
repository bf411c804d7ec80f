//! Walks subtrees (upstream `ZKUtil`).

use zk_jute::ErrorCode;
use zk_jute::request::{Request, Response};

use super::call::unexpected;
use crate::client::Client;
use crate::failure::Failure;

/// The children's names, sorted.
pub(super) fn children(client: &Client, path: &str, watch: bool) -> Result<Vec<String>, Failure> {
    let found = client.ask(path, |path| Request::GetChildren { path, watch })?;
    let Response::Children(names) = found else { return Err(unexpected(&found)) };
    let mut names: Vec<String> = names.iter().map(|name| name.to_string()).collect();
    names.sort_unstable();
    Ok(names)
}

pub(super) fn join(parent: &str, name: &str) -> String {
    format!("{}/{name}", if parent == "/" { "" } else { parent })
}

/// Calls `visit` for `root` and everything below it: first all children of a node, then what is below each. Skips
/// nodes that are deleted meanwhile.
pub(super) fn depth_first(
    client: &Client,
    root: &str,
    watch: bool,
    mut visit: impl FnMut(&str) -> Result<(), Failure>,
) -> Result<(), Failure> {
    client.ask(root, |path| Request::GetData { path, watch })?;
    visit(root)?;
    let mut ahead = vec![root.to_owned()];
    while let Some(path) = ahead.pop() {
        let names = match children(client, &path, watch) {
            Err(Failure::Call(error)) if error.is(ErrorCode::NoNode) => continue,
            names => names?,
        };
        let below: Vec<String> = names.iter().map(|name| join(&path, name)).collect();
        below.iter().try_for_each(|path| visit(path))?;
        ahead.extend(below.into_iter().rev());
    }
    Ok(())
}
