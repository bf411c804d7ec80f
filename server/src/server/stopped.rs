//! The commands that work on the directory of a server that does not run.

use std::io::Write;
use std::os::unix::fs::MetadataExt;

use anyhow::{Context, anyhow, ensure};
use serde_json::{Value, json};
use zk_core::acts::Done;
use zk_store::{FileDisk, Store, discard, list_aside};

use super::directories;
use crate::acts::{self, Act};
use crate::clock::wall_ms;
use crate::config::StorageConfig;
use crate::disk::loader;
use crate::disk::store_config::store_config;

/// Carries out `trust` or `discard`, and returns the answer that a server would give.
///
/// # Errors
/// Why nothing was done.
pub fn act(config: &StorageConfig, act: &Act) -> anyhow::Result<Value> {
    let mut config = StorageConfig { create_dirs: false, ..config.clone() };
    directories::prepare(&mut config)?;
    if let Act::Discard { name } = act {
        discard(&FileDisk, &store_config(&config), name)?;
        return Ok(json!({ "removed": [name] }));
    }
    let dir = config.data_dir.join("version-2");
    let owner = dir
        .metadata()
        .with_context(|| {
            format!(
                "cannot open {}. If the member is empty, start it and run this command again",
                dir.display()
            )
        })?
        .uid();
    ensure!(
        owner == 0 || !rustix::process::geteuid().is_root(),
        "the server could not write files that root has created in {}: run this command with `sudo -u '#{owner}'`",
        dir.display()
    );
    let mut store = Store::open(FileDisk, store_config(&config));
    let loaded = loader::recover(&mut store, config.digest_enabled, None, false);
    let trusted = zk_executor::trust_stopped(&mut store, loaded, wall_ms())?;
    Ok(acts::answer(Done::TrustedFiles(trusted.map_err(|why| anyhow!("refused: {why}"))?)))
}

/// Prints the old data of a member, whether it runs or not.
///
/// # Errors
/// A directory cannot be listed, or a write to `out` fails.
pub fn print_aside(config: &StorageConfig, as_json: bool, out: &mut dyn Write) -> anyhow::Result<()> {
    let all = list_aside(&FileDisk, &store_config(config))?;
    if as_json {
        let row = |one: &zk_store::Aside| json!({ "name": one.name, "only_copy": one.only_copy, "reason": one.reason, "paths": one.paths });
        return Ok(writeln!(out, "{:#}", all.iter().map(row).collect::<Value>())?);
    }
    let width = all.iter().map(|one| one.name.len()).fold(4, Ord::max);
    writeln!(out, "{:width$}   ONLY COPY   REASON", "NAME")?;
    for one in all {
        let name = one.name.escape_debug().to_string();
        writeln!(out, "{name:width$}   {:9}   {}", if one.only_copy { "maybe" } else { "no" }, one.reason)?;
    }
    Ok(())
}
