//! `/commands/<name>` (upstream `Commands`, `CommandBase`, `JettyAdminServer`): names, aliases and fields are upstream's.
//!
//! Every answer has the fields `command` and `error`. As in upstream, a command that fails answers with status 200.
//! Some commands of upstream fail while the server has no role, for example `monitor` during an election. Here they
//! answer.
//!
//! Only `admin` imports this folder.

mod clients;
mod quorum;
mod stats;

use axum::http::StatusCode;
use serde_json::{Map, Value, json};
use zk_core::peer_status::PeerStatus;

use super::context::{Admin, StatusSample};
use super::environment::environment;
use super::java_text::NOT_SERVING;
use super::json::{Arguments, merge};
use super::report_memory::ReportReservation;
use super::transfer::Transfer;
use super::viewer::Viewer;
use super::{disk_view, expiry, member, monitor, shed, trace_mask};
use crate::config::{text_without_secrets, without_secrets};

type Run = fn(&Admin, &PeerStatus, &Arguments, &Viewer) -> Value;

/// A command. The first name is the primary one. `needs_server` if it needs a role that serves, `tells_of_disk` if
/// its answer contains the state of the disk.
struct Command {
    names: &'static [&'static str],
    needs_server: bool,
    tells_of_disk: bool,
    run: Run,
}

impl Command {
    const fn with_disk(self) -> Self {
        Self { tells_of_disk: true, ..self }
    }
}

const fn needs_server(names: &'static [&'static str], run: Run) -> Command {
    Command { names, needs_server: true, tells_of_disk: false, run }
}

const fn always(names: &'static [&'static str], run: Run) -> Command {
    Command { names, needs_server: false, tells_of_disk: false, run }
}

/// The command that the operator of Kubernetes uses.
const MEMBER: &str = "member";
/// Its error when the core does not answer.
const STALE: &str = "the core did not answer in time: this status is old";

const COMMANDS: &[Command] = &[
    needs_server(&["configuration", "conf", "config"], |admin, _, _, _| stats::configuration(admin)),
    needs_server(&["connection_stat_reset", "crst"], |admin, _, _, _| {
        admin.connections.all().iter().for_each(|conn| conn.reset());
        json!({})
    }),
    needs_server(&["connections", "cons"], |admin, _, _, viewer| clients::connections(admin, Some(viewer))),
    needs_server(&["dirs"], |admin, _, _, _| stats::dirs(admin)).with_disk(),
    needs_server(&["dump"], |admin, _, _, viewer| expiry::json(admin, viewer)),
    always(&["environment", "env", "envi"], |_, _, _, _| {
        environment()
            .into_iter()
            .map(|(key, value)| (key.to_owned(), value.into()))
            .collect::<Map<_, _>>()
            .into()
    }),
    always(&["get_trace_mask", "gtmk"], |_, _, _, _| json!({ "tracemask": trace_mask::get() })),
    needs_server(&["hash"], |admin, _, _, _| stats::digests(admin)),
    needs_server(
        &["initial_configuration", "icfg"],
        |admin, _, _, _| json!({ "initial_configuration": text_without_secrets(&admin.config.initial_text) }),
    ),
    needs_server(
        &["is_read_only", "isro"],
        |_, peer_status, _, _| json!({ "read_only": peer_status.read_only }),
    ),
    needs_server(&["last_snapshot", "lsnp"], |admin, _, _, _| stats::last_snapshot(admin)),
    needs_server(&["leader", "lead"], |admin, peer_status, _, _| quorum::leader(admin, peer_status)),
    always(&[MEMBER], |admin, peer_status, _, _| member::member(admin, peer_status)).with_disk(),
    always(&["monitor", "mntr"], |admin, peer_status, _, viewer| monitor_values(admin, peer_status, viewer)),
    needs_server(&["observer_connection_stat_reset", "orst"], |_, _, _, _| json!({})),
    needs_server(&["observers", "obsr"], |admin, peer_status, _, _| quorum::observers(admin, peer_status)),
    needs_server(&["ruok"], |_, _, _, _| json!({})),
    needs_server(&["server_stats", "srvr"], |admin, peer_status, _, _| {
        stats::server_stats(admin, peer_status)
    })
    .with_disk(),
    always(&["set_trace_mask", "stmk"], |_, _, arguments, _| set_trace_mask(arguments)),
    needs_server(&["stat_reset", "srst"], |admin, _, _, _| {
        admin.reset_server_stats();
        json!({})
    }),
    needs_server(&["stats", "stat"], |admin, peer_status, _, _| {
        merge(stats::server_stats(admin, peer_status), clients::connections(admin, None))
    })
    .with_disk(),
    always(&["system_properties", "sysp"], |admin, _, _, _| {
        json!(without_secrets(&admin.config.live.get().properties))
    }),
    needs_server(&["voting_view"], |admin, _, _, _| quorum::voting_view(admin)),
    needs_server(&["watch_summary", "wchs"], |admin, _, _, _| clients::watch_summary(admin)),
    needs_server(&["watches", "wchc"], |admin, _, _, viewer| clients::watches(admin, viewer)),
    needs_server(&["watches_by_path", "wchp"], |admin, _, _, viewer| clients::watches_by_path(admin, viewer)),
    always(&["zabstate"], |admin, peer_status, _, _| quorum::zabstate(admin, peer_status)),
];

/// The primary names in order, for the page of links.
pub(super) fn names() -> Vec<&'static str> {
    let all = COMMANDS.iter().map(|command| command.names[0]).chain(Transfer::NAMES).chain([shed::NAMES[0]]);
    let mut all: Vec<&str> = all.collect();
    all.sort_unstable();
    all
}

fn find(name: &str) -> Option<&'static Command> {
    COMMANDS.iter().find(|command| command.names.contains(&name))
}

/// Reserves the memory for the answer to the command.
///
/// # Errors
/// The answer, if the memory is not free.
pub(super) fn reserve(admin: &Admin, name: &str) -> Result<Option<ReportReservation>, Value> {
    let Some(Command { names, .. }) = find(name) else { return Ok(None) };
    let word = names[names.len() - 1];
    admin
        .reserve_for_report(word)
        .map(Some)
        .map_err(|refusal| json!({ "command": names[0], "error": refusal }))
}

/// Reads the data that [`run`] needs for the command. Takes a second at most.
pub(super) async fn prepare(admin: &Admin, name: &str) -> StatusSample {
    if find(name).is_some_and(|command| command.tells_of_disk) {
        super::problems::examine(admin).await
    } else {
        admin.status_sample().await
    }
}

/// Runs one command. Does not wait for the disk.
pub(super) fn run(
    admin: &Admin,
    status_sample: &StatusSample,
    name: &str,
    arguments: &Arguments,
    viewer: &Viewer,
) -> (StatusCode, Value) {
    let peer_status = &status_sample.peer_status;
    let failed = |name: &str, error: String| json!({ "command": name, "error": error });
    let Some(command) = find(name) else {
        return (StatusCode::OK, failed(name, format!("Unknown command: {name}")));
    };
    if command.needs_server && !peer_status.serving && !peer_status.read_only {
        return (StatusCode::OK, failed(name, NOT_SERVING.to_owned()));
    }
    let data = (command.run)(admin, peer_status, arguments, viewer);
    let error = if command.names[0] == MEMBER {
        // The operator must notice a stale status: a leader that hangs would otherwise seem to lead for ever. An old state
        // of the disk has a field of its own.
        status_sample.stale.then_some(STALE)
    } else {
        (command.tells_of_disk && admin.disk.last().stale).then_some(disk_view::STALE)
    };
    (StatusCode::OK, merge(json!({ "command": command.names[0], "error": error }), data))
}

fn monitor_values(admin: &Admin, peer_status: &PeerStatus, viewer: &Viewer) -> Value {
    let mut values = Map::new();
    values
        .extend(monitor::texts(admin, peer_status).into_iter().map(|(name, value)| (name.to_owned(), value)));
    values.extend(monitor::all(admin, peer_status).into_iter().map(|(name, value)| (name, value.json())));
    values.retain(|name, _| viewer.sees_metric(name));
    values.into()
}

fn set_trace_mask(arguments: &Arguments) -> Value {
    const WANTED: &str = "setTraceMask requires long traceMask argument";
    match arguments.get("traceMask").map(|text| (text, text.parse::<i64>())) {
        None => json!({ "error": WANTED }),
        Some((_, Ok(mask))) => {
            trace_mask::set(mask);
            json!({ "tracemask": mask })
        }
        Some((text, Err(_))) => json!({ "error": format!("{WANTED}, got {text}") }),
    }
}
