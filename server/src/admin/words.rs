//! The four-letter words (upstream package `org.apache.zookeeper.server.command`), text for text.

use std::fmt::Write;
use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use zk_core::client::is_four_letter_word;
use zk_core::peer_status::{PeerStatus, Role};
use zk_core::watch::{by_path, by_session};

use super::environment::environment;
use super::guarded::guarded;
use super::viewer::Viewer;
use super::{
    Admin, FULL_VERSION, NOT_SERVING, disk_view, expiry, java_double, keeper_words, monitor, trace_mask,
};
use crate::net::connections::ConnView;
use crate::net::stream::is_tls;
use zk_text::Plain;

/// What telnet sends when it closes; answered by closing, not by a log line about a malformed frame.
const TELNET_CLOSE: [u8; 4] = [0xff, 0xf4, 0xff, 0xfd];

/// What the first four bytes of a connection are.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FirstBytes {
    /// A word; `stmk` is followed by eight bytes.
    Word(&'static str),
    TelnetClose,
    /// Another protocol, with the cause and the remedy for the log.
    Foreign(&'static str),
    /// The length of a frame.
    Frame,
}

/// Tells words from lengths.
pub fn classify(bytes: [u8; 4]) -> FirstBytes {
    if bytes == TELNET_CLOSE {
        return FirstBytes::TelnetClose;
    }
    let word = is_four_letter_word(&bytes).map(FirstBytes::Word);
    word.or_else(|| foreign(bytes).map(FirstBytes::Foreign)).unwrap_or(FirstBytes::Frame)
}

/// As a length, each of these beginnings would exceed 150 MB. The first frame of a client has about 45 bytes.
fn foreign(bytes: [u8; 4]) -> Option<&'static str> {
    Some(match &bytes {
        _ if is_tls(&bytes) => {
            "it uses TLS, which this port does not: connect to secureClientPort, or set client.portUnification=true"
        }
        b"GET " | b"HEAD" | b"POST" | b"PUT " | b"DELE" | b"OPTI" | b"PATC" | b"CONN" | b"TRAC" | b"PRI " => {
            "it sent an HTTP request to a port for ZooKeeper clients: send HTTP to admin.serverPort or metricsProvider.httpPort"
        }
        b"PROX" | b"\r\n\r\n" => "it uses the PROXY protocol: turn that off in the load balancer",
        _ if bytes.iter().all(|byte| byte.is_ascii_graphic() || byte.is_ascii_whitespace()) => {
            "it sent text that is no four-letter word: send a word such as ruok in lower case, or use a ZooKeeper client"
        }
        _ => return None,
    })
}

/// Threads that make answers at a time. Each keeps a heap of some megabytes, and thousands may ask at once.
static REPORTS: Semaphore = Semaphore::const_new(8);

/// The answer to `word`. `mask` is what followed `stmk`.
pub(crate) async fn answer(admin: &Arc<Admin>, word: &'static str, mask: i64, caller: IpAddr) -> Bytes {
    let is_allowed = admin.config.live.get().words.allows(word);
    match is_allowed.then(|| admin.reserve_for_report(word)).transpose() {
        Ok(reservation) => guarded(text(admin, word, mask, caller).await, reservation),
        Err(refusal) => format!("{word} is not executed because {refusal}.\n").into(),
    }
}

async fn text(admin: &Arc<Admin>, word: &'static str, mask: i64, caller: IpAddr) -> String {
    if !admin.config.live.get().words.allows(word) {
        return format!("{word} is not executed because it is not in the whitelist.\n");
    }
    match word {
        "ruok" => return "imok".to_owned(),
        "gtmk" => return trace_mask::get().to_string(),
        "stmk" => {
            trace_mask::set(mask);
            return mask.to_string();
        }
        "envi" => return envi(),
        _ => {}
    }
    if let Some(answer) = keeper_words::answer(admin, word).await {
        return answer;
    }
    let peer_status = match word {
        "conf" | "dirs" => admin.status_with_disk().await.peer_status,
        _ => admin.status_sample().await.peer_status,
    };
    if !peer_status.serving && !peer_status.read_only {
        return match word {
            "isro" => "null".to_owned(),
            "hash" => NOT_SERVING.to_owned(),
            _ => format!("{NOT_SERVING}\n"),
        };
    }
    let admin = admin.clone();
    let report = move || {
        let viewer = Viewer::new(&admin, caller, None);
        let mut out = String::new();
        run(&admin, word, &peer_status, &viewer, &mut out).map_or_else(|_| String::new(), |()| out)
    };
    let _thread = REPORTS.acquire().await;
    // A defect there is in the log; the connection is closed without an answer.
    spawn_blocking(report).await.unwrap_or_default()
}

fn run(
    admin: &Admin,
    word: &str,
    peer_status: &PeerStatus,
    viewer: &Viewer,
    out: &mut String,
) -> std::fmt::Result {
    match word {
        "conf" => conf(admin, out),
        "cons" => {
            for conn in admin.connections.all() {
                connection(&conn, Some(viewer), out)?;
                out.push('\n');
            }
            out.push('\n');
            Ok(())
        }
        "crst" => {
            admin.connections.all().iter().for_each(|conn| conn.reset());
            writeln!(out, "Connection stats reset.")
        }
        "dirs" => {
            let disk = admin.disk.last();
            writeln!(out, "datadir_size: {}", disk.snap_dir_size)?;
            writeln!(out, "logdir_size: {}", disk.log_dir_size)?;
            if disk.stale { writeln!(out, "{}", disk_view::STALE) } else { Ok(()) }
        }
        "dump" => expiry::text(admin, peer_status, viewer, out),
        "hash" => {
            for (zxid, digest) in admin.shared.tree.read().digest_log().iter() {
                writeln!(out, "{:x}: {digest}", zxid.0)?;
            }
            Ok(())
        }
        "isro" => write!(out, "{}", if peer_status.read_only { "ro" } else { "rw" }),
        "mntr" => mntr(admin, peer_status, viewer, out),
        "srst" => {
            admin.reset_server_stats();
            writeln!(out, "Server stats reset.")
        }
        "stat" | "srvr" => stat(admin, peer_status, word == "stat", out),
        "wchs" => {
            let summary = admin.shared.watches.lock().summary();
            writeln!(out, "{} connections watching {} paths", summary.connections, summary.paths)?;
            writeln!(out, "Total watches:{}", summary.total)
        }
        "wchc" => watches_by_session(admin, viewer, out),
        "wchp" => watches_by_path(admin, viewer, out),
        other => unreachable!("{other} is in the list of words"),
    }
}

fn envi() -> String {
    let mut out = "Environment:\n".to_owned();
    for (key, value) in environment() {
        let _ = writeln!(out, "{key}={value}");
    }
    out
}

fn conf(admin: &Admin, out: &mut String) -> std::fmt::Result {
    let (config, live, disk) = (&admin.config, admin.config.live.get(), admin.disk.last());
    writeln!(
        out,
        "clientPort={}",
        admin.members.client_address().map_or(-1, |address| i32::from(address.port))
    )?;
    let secure = admin.members.secure_client_address();
    writeln!(out, "secureClientPort={}", secure.map_or(-1, |address| i32::from(address.port)))?;
    writeln!(out, "dataDir={}", admin.snap_dir().display())?;
    writeln!(out, "dataDirSize={}", disk.snap_dir_size)?;
    writeln!(out, "dataLogDir={}", admin.log_dir().display())?;
    writeln!(out, "dataLogSize={}", disk.log_dir_size)?;
    if disk.stale {
        writeln!(out, "# {}", disk_view::STALE)?;
    }
    writeln!(out, "tickTime={}", config.peer.tick_ms)?;
    writeln!(out, "maxClientCnxns={}", live.max_per_ip)?;
    writeln!(out, "minSessionTimeout={}", live.min_session_timeout)?;
    writeln!(out, "maxSessionTimeout={}", live.max_session_timeout)?;
    writeln!(out, "clientPortListenBacklog={}", config.client.backlog.map_or(-1, i64::from))?;
    let Some(members) = admin.members.committed() else { return writeln!(out, "serverId=0") };
    writeln!(out, "serverId={}", config.my_id)?;
    writeln!(out, "initLimit={}", config.peer.init_limit)?;
    writeln!(out, "syncLimit={}", config.peer.sync_limit)?;
    writeln!(out, "electionAlg=3")?;
    if let Some(mine) = admin.members.own_line() {
        let ports = |addresses: &[crate::config::HostPort]| {
            addresses.iter().map(|address| address.port.to_string()).collect::<Vec<_>>().join("|")
        };
        writeln!(out, "electionPort={}", ports(&mine.election))?;
        writeln!(out, "quorumPort={}", ports(&mine.quorum))?;
        writeln!(out, "peerType={}", i32::from(!mine.voter))?;
    }
    writeln!(out, "membership: ")?;
    write!(out, "{}", members.to_text())
}

/// One connection as `cons` shows it, or, without a `viewer`, `stat`; without the end of the line.
fn connection(conn: &ConnView, viewer: Option<&Viewer>, out: &mut String) -> std::fmt::Result {
    let Some(info) = conn.info() else {
        return write!(out, " /{}[0](queued=0,recved=1,sent=0)", conn.remote);
    };
    // 1 is what upstream shows for a connection that is being read.
    write!(out, " /{}[1](queued={},recved={}", conn.remote, info.queued, info.packets_received)?;
    write!(out, ",sent={}", info.packets_sent)?;
    if let Some(viewer) = viewer.filter(|_| info.session.0 != 0) {
        write!(out, ",sid=0x{:x},lop={}", viewer.session(info.session), info.last_op)?;
        write!(out, ",est={},to={}", info.established_ms, info.timeout_ms)?;
        if info.last_cxid >= 0 {
            write!(out, ",lcxid=0x{:x}", info.last_cxid)?;
        }
        write!(out, ",lzxid=0x{:x},lresp={}", info.last_zxid, info.last_response_ms)?;
        write!(out, ",llat={},minlat={}", info.last_latency_ms, info.min_latency_ms)?;
        write!(out, ",avglat={},maxlat={}", info.avg_latency_ms, info.max_latency_ms)?;
    }
    write!(out, ")")
}

fn mntr(admin: &Admin, peer_status: &PeerStatus, viewer: &Viewer, out: &mut String) -> std::fmt::Result {
    for (name, value) in monitor::texts(admin, peer_status) {
        writeln!(out, "zk_{name}\t{}", value.as_str().map_or_else(|| value.to_string(), str::to_owned))?;
    }
    for (name, value) in
        monitor::all(admin, peer_status).into_iter().filter(|(name, _)| viewer.sees_metric(name))
    {
        writeln!(out, "zk_{name}\t{}", value.text())?;
    }
    Ok(())
}

fn stat(admin: &Admin, peer_status: &PeerStatus, with_clients: bool, out: &mut String) -> std::fmt::Result {
    writeln!(out, "Zookeeper version: {FULL_VERSION}")?;
    if with_clients {
        writeln!(out, "Clients:")?;
        for conn in admin.connections.all() {
            connection(&conn, None, out)?;
            out.push('\n');
        }
        out.push('\n');
    }
    let latency = &admin.metrics.latency;
    writeln!(out, "Latency min/avg/max: {}/{}/{}", latency.min(), java_double(latency.avg()), latency.max())?;
    writeln!(out, "Received: {}", admin.metrics.packets_received.get())?;
    writeln!(out, "Sent: {}", admin.metrics.packets_sent.get())?;
    writeln!(out, "Connections: {}", admin.connections.count())?;
    writeln!(out, "Outstanding: {}", peer_status.outstanding)?;
    let tree = admin.shared.tree.read();
    writeln!(out, "Zxid: 0x{:x}", tree.last_processed().0)?;
    writeln!(out, "Mode: {}", admin.server_state(peer_status))?;
    writeln!(out, "Node count: {}", tree.node_count())?;
    if peer_status.role == Role::Leading {
        let (last, min, max) = admin.metrics.proposal_size.get();
        writeln!(out, "Proposal sizes last/min/max: {last}/{min}/{max}")?;
    }
    Ok(())
}

fn watches_by_session(admin: &Admin, viewer: &Viewer, out: &mut String) -> std::fmt::Result {
    let report = by_session(&admin.shared.watches);
    for (session, paths) in report {
        writeln!(out, "0x{:x}", viewer.session(session))?;
        for path in paths.iter().filter(|path| viewer.sees(path)) {
            writeln!(out, "\t{}", Plain(path))?;
        }
    }
    out.push('\n');
    Ok(())
}

fn watches_by_path(admin: &Admin, viewer: &Viewer, out: &mut String) -> std::fmt::Result {
    let report = by_path(&admin.shared.watches);
    for (path, sessions) in report.into_iter().filter(|(path, _)| viewer.sees(path)) {
        writeln!(out, "{}", Plain(&path))?;
        for session in sessions {
            writeln!(out, "\t0x{:x}", viewer.session(session))?;
        }
    }
    out.push('\n');
    Ok(())
}
