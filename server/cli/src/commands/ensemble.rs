//! Commands about the session and the ensemble.

use zk_core::config::{Membership, properties};
use zk_jute::request::{Request, Response};
use zk_text::file::{GARBLED, is_garbled};

use super::call::{Call, CommandResult, unexpected};
use crate::failure::Failure;

/// The node of the configuration, which no chroot applies to.
const CONFIG_NODE: &str = "/zookeeper/config";

pub(super) const RECONFIG_SYNTAX: &str = "[-s] [-v version] [[-file path] | [-members serverID=host:port1:port2;port3[,...]*]] | \
                                          [-add serverId=host:port1:port2;port3[,...]]* [-remove serverId[,...]*]";

pub(super) fn close(call: &mut Call<'_>) -> CommandResult {
    call.client.close();
    Ok(())
}

pub(super) fn version(call: &mut Call<'_>) -> CommandResult {
    let version = env!("CARGO_PKG_VERSION");
    Ok(call.out.say("version", &format!("ZooKeeper CLI version: {version}"), version)?)
}

pub(super) fn sync(call: &mut Call<'_>) -> CommandResult {
    call.client.ask(call.word(0), |path| Request::Sync { path })?;
    Ok(call.out.say("synced", "Sync is OK", true)?)
}

pub(super) fn config(call: &mut Call<'_>) -> CommandResult {
    let request = Request::GetData { path: CONFIG_NODE.into(), watch: call.has("w") };
    let found = call.client.ask_server(&request)?;
    let Response::Data(data, stat) = found else { return Err(unexpected(&found)) };
    let text = data.as_deref().map(String::from_utf8_lossy);
    match text.as_deref() {
        Some(text) if call.has("c") => {
            let addresses = client_addresses(text)?;
            call.out.say("clients", &addresses, addresses.as_str())?;
        }
        text => call.out.say("config", text.unwrap_or("null"), text)?,
    }
    if call.has("s") {
        call.out.stat(&stat)?;
    }
    Ok(())
}

/// The version and the client addresses of the members (upstream `ConfigUtils.getClientConfigStr`).
fn client_addresses(text: &str) -> Result<String, Failure> {
    let members = Membership::parse(text).map_err(|e| Failure::Other(format!("{CONFIG_NODE}: {e}")))?;
    let clients = members.members.values().filter_map(|member| member.line.client.as_ref());
    let clients: Vec<String> = clients.map(ToString::to_string).collect();
    Ok(format!("{:x} {}", members.version, clients.join(",")))
}

pub(super) fn reconfig(call: &mut Call<'_>) -> CommandResult {
    let usage = |text: &str| Err(Failure::Usage(text.to_owned()));
    let option = |name: &str| call.arguments.get(name).map(str::to_lowercase);
    let (joining, leaving, members) = (option("add"), option("remove"), option("members"));
    let file = call.arguments.get("file");
    let whole = file.is_some() || members.is_some();
    let part = joining.is_some() || leaving.is_some();
    if !whole && !part {
        return usage(&format!("reconfig {RECONFIG_SYNTAX}"));
    }
    if whole && part {
        return usage(
            "Can't use -file or -members together with -add or -remove (mixing incremental and \
                      non-incremental modes is not allowed)",
        );
    }
    if file.is_some() && members.is_some() {
        return usage("Can't use -file and -members together (conflicting non-incremental modes)");
    }
    let version = call.arguments.get("v").map_or(Ok(-1), |text| i64::from_str_radix(text, 16));
    let config_id = version
        .map_err(|_| Failure::Usage("-v must be followed by a long (configuration version)".to_owned()))?;
    let members = file.map_or(Ok(members), |file| read_members(file).map(Some))?;
    let text = |text: Option<String>| text.map(Into::into);
    let request = Request::Reconfig {
        joining: text(joining),
        leaving: text(leaving),
        new_members: text(members),
        config_id,
    };
    let done = call.client.ask_server(&request)?;
    let Response::Data(data, stat) = done else { return Err(unexpected(&done)) };
    let config = String::from_utf8_lossy(data.as_deref().unwrap_or_default()).into_owned();
    call.out.say("config", &format!("Committed new configuration:\n{config}"), config.as_str())?;
    if call.has("s") {
        call.out.stat(&stat)?;
    }
    Ok(())
}

/// The members in a dynamic configuration file.
fn read_members(file: &str) -> Result<String, Failure> {
    let wrong = |why: String| Failure::Usage(format!("Error processing {file}: {why}"));
    let text = zk_text::file::read(file).map_err(|e| wrong(e.to_string()))?;

    for property in properties::parse(file, &text) {
        if is_garbled(&property.key) || is_garbled(&property.value) {
            return Err(wrong(format!("line {} {GARBLED}", property.origin.line)));
        }
    }
    Ok(Membership::parse(&text).map_err(wrong)?.to_file(false))
}
