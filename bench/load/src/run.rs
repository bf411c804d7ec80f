//! `run`: prepares nodes, sessions and watches, and chooses the requests of a load.

use crate::clickhouse::{self, Kind, Mix, Workload};
use crate::drive::{Plan, drive};
use crate::rng::Rng;
use crate::session::Session;
use crate::shape;
use crate::tally::Figures;
use crate::wire::{self, Expect};
use anyhow::{Context, Result, ensure};
use clap::{Args, ValueEnum};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde::Serialize;
use std::fmt::Write;
use std::net::SocketAddr;
use std::time::Instant;

/// Sessions send no pings until all are open, so they ask for a long timeout. The server may give less.
const SESSION_MS: i32 = 600_000;
const WATCHES_OF_A_SESSION: u64 = 10_000;
/// Requests of the preparation that are in flight together.
const BATCH: u64 = 1000;
const ROOT: &str = "/zkload";

/// The operation that a run measures.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Operation {
    Get,
    Set,
    Create,
    /// Reads and writes by `--read-percent`.
    Mixed,
    /// The requests of ClickHouse's inserts, on `--tree`. With `--rate`, a mix in which a third of the reads are lists.
    Clickhouse,
    /// The requests of `--kinds` in turn, on `--tree`.
    Turns,
    /// Opens a session and closes it, one at a time.
    Sessions,
}

#[derive(Args)]
pub(crate) struct Options {
    /// Servers, as ip:port, by comma; sessions are spread over them.
    #[arg(long, value_delimiter = ',', required = true)]
    pub(crate) servers: Vec<SocketAddr>,
    #[arg(long, value_enum, default_value = "set")]
    op: Operation,
    #[arg(long, default_value_t = 16)]
    sessions: usize,
    /// Sessions that send requests; all by default. The others send only pings.
    #[arg(long)]
    active: Option<usize>,
    /// Bytes of data of a node.
    #[arg(long, default_value_t = 100)]
    size: usize,
    /// Nodes that reads and writes are spread over. They are the children of one node.
    #[arg(long, default_value_t = 1000)]
    keys: u64,
    /// Use so many nodes of the tree that `fill` has made, with their own sizes, instead of `--keys` and `--size`.
    #[arg(long, required_if_eq_any([("op", "clickhouse"), ("op", "turns")]), value_parser = clap::value_parser!(u64).range(shape::NODES_MIN..))]
    tree: Option<u64>,
    #[arg(long, value_enum, value_delimiter = ',', required_if_eq("op", "turns"))]
    kinds: Vec<Kind>,
    /// Watches that further sessions set beforehand, each on a path of its own. The load triggers none.
    #[arg(long, default_value_t = 0)]
    watches: u64,
    /// Ephemeral sequential nodes that the first session creates beforehand, as the queue of a lock.
    #[arg(long, default_value_t = 0)]
    locks: u64,
    /// Each session logs in with the scheme digest.
    #[arg(long, value_name = "USER:PASSWORD")]
    auth: Option<String>,
    #[arg(long, default_value_t = 90)]
    read_percent: u64,
    #[command(flatten)]
    plan: Plan,
}

/// The result, printed as JSON.
#[derive(Serialize)]
pub(crate) struct Report {
    op: Operation,
    size: usize,
    sessions: usize,
    depth: usize,
    #[serde(flatten)]
    figures: Figures,
}

/// Runs the load.
///
/// # Errors
/// When a server cannot be reached at the start, or all sessions are lost.
pub(crate) fn run(options: &Options) -> Result<Report> {
    let Options { op, size, sessions, .. } = *options;
    let active = options.active.unwrap_or(sessions);
    ensure!(sessions > 0 && options.keys > 0, "--sessions and --keys are at least 1");
    ensure!((1..=sessions).contains(&active), "--active is between 1 and --sessions");
    let figures = if op == Operation::Sessions {
        open_and_close(options)?
    } else if let Some(nodes) = options.tree {
        let (mut workload, mix) = (Workload::new(nodes, active), mix(options)?);
        drive(&options.plan, open(options)?, active, |session, out, xid| {
            let kind = match mix {
                Some(mix) => workload.draw(mix),
                None => options.kinds[(xid - 1) as usize % options.kinds.len()],
            };
            workload.queue(kind, session, out, xid)
        })?
    } else {
        let data = Rng::new(2).letters(size);
        prepare(options, active, &data)?;
        drive(&options.plan, open(options)?, active, on_keys(options, active, data))?
    };
    Ok(Report { op, size, sessions, depth: options.plan.depth, figures })
}

/// None if the kinds take turns.
fn mix(options: &Options) -> Result<Option<Mix>> {
    Ok(Some(match options.op {
        Operation::Get => &[(Kind::Get, 1)],
        Operation::Set => &[(Kind::Set, 1)],
        Operation::Create => &[(Kind::Keep, 1)],
        Operation::Clickhouse if options.plan.rate > 0 => clickhouse::PACED,
        Operation::Clickhouse => clickhouse::INSERTS,
        Operation::Turns => return Ok(None),
        Operation::Mixed | Operation::Sessions => {
            anyhow::bail!("this --op does not work with --tree; use --op clickhouse")
        }
    }))
}

fn open_and_close(options: &Options) -> Result<Figures> {
    let (mut tally, end) = (options.plan.tally()?, Instant::now() + options.plan.secs);
    while Instant::now() < end {
        let began = Instant::now();
        let error = Session::open(options.servers[0])?.call(wire::close_session)?;
        tally.add(began, Instant::now(), error == 0);
    }
    tally.figures(&options.plan.pids, 0)
}

/// The requests of a load without a tree.
fn on_keys(
    options: &Options,
    active: usize,
    data: Vec<u8>,
) -> impl FnMut(usize, &mut Vec<u8>, i32) -> Expect {
    let (mut rng, mut path) = (Rng::new(3), String::new());
    let mut parents: Vec<_> = (0..active).map(|session| (create_parent(session), 0_u64)).collect();
    move |session, out, xid| {
        if options.op == Operation::Create {
            let (parent, created) = &mut parents[session];
            *created += 1;
            path.clear();
            let _infallible = write!(path, "{parent}/n{created}");
            wire::create(out, xid, &path, &data);
            return Expect::Header;
        }
        let path = key_path(&mut path, rng.below(options.keys));
        if options.op == Operation::Get
            || options.op == Operation::Mixed && rng.below(100) < options.read_percent
        {
            wire::get_data(out, xid, path);
            return Expect::Data(data.len());
        }
        wire::set_data(out, xid, path, &data);
        Expect::Header
    }
}

fn key_path(path: &mut String, key: u64) -> &str {
    path.clear();
    let _infallible = write!(path, "/zkload/k{key}");
    path
}

/// Each run creates below its own parents, so runs do not collide.
fn create_parent(session: usize) -> String {
    format!("{ROOT}/c/{}-{session}", std::process::id())
}

/// Makes the nodes that the load reads and writes.
fn prepare(options: &Options, active: usize, data: &[u8]) -> Result<()> {
    let mut session = Session::open(options.servers[0])?;
    for parent in [ROOT, "/zkload/c"] {
        session.call(|out, xid| wire::create(out, xid, parent, b""))?;
    }
    // The data of the root say which keys the last complete preparation has left.
    let note = format!("{} keys of {} bytes", options.keys, options.size);
    if options.op == Operation::Create {
        for i in 0..active {
            session.call(|out, xid| wire::create(out, xid, &create_parent(i), b""))?;
        }
    } else if !session.has(ROOT, note.as_bytes())? {
        session.call(|out, xid| wire::set_data(out, xid, ROOT, b""))?;
        let batch = if data.len() > 1000 { BATCH / 10 } else { BATCH };
        let (mut path, mut complete) = (String::new(), true);
        for first in (0..options.keys).step_by(batch as usize) {
            let count = batch.min(options.keys - first) as usize;
            let mut send = |write: fn(&mut Vec<u8>, i32, &str, &[u8])| {
                session.call_many(count, |out, xid, i| {
                    write(out, xid, key_path(&mut path, first + i as u64), data)
                })
            };
            let created = send(wire::create)?;
            let errors = if created.contains(&wire::NODE_EXISTS) { send(wire::set_data)? } else { created };
            complete &= errors.iter().all(|error| *error == 0);
        }
        if complete {
            session.call(|out, xid| wire::set_data(out, xid, ROOT, note.as_bytes()))?;
        }
    }
    session.close();
    Ok(())
}

/// The sessions of the load, and behind them those that hold the watches.
fn open(options: &Options) -> Result<Vec<Session>> {
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;
    let watchers = options.watches.div_ceil(WATCHES_OF_A_SESSION) as usize;
    let one = |(i, server): (usize, &SocketAddr)| {
        Session::open_for(*server, SESSION_MS).with_context(|| format!("cannot open session {}", i + 1))
    };
    let servers = options.servers.iter().cycle().take(options.sessions + watchers);
    let mut sessions: Vec<_> = servers.enumerate().map(one).collect::<Result<_>>()?;
    for (session, auth) in sessions.iter_mut().zip(options.auth.iter().cycle()) {
        ensure!(session.call(|out, xid| wire::log_in(out, xid, auth))? == 0, "the server refused --auth");
    }
    for first in (0..options.locks).step_by(BATCH as usize) {
        let count = BATCH.min(options.locks - first) as usize;
        let errors = sessions[0].call_many(count, |out, xid, _| {
            wire::create_ephemeral(out, xid, "/zkload-lock-", wire::EPHEMERAL_SEQUENTIAL)
        })?;
        ensure!(errors.iter().all(|error| *error == 0), "the server refused a lock after {first}");
    }
    for first in (0..options.watches).step_by(BATCH as usize) {
        let session = &mut sessions[options.sessions + (first / WATCHES_OF_A_SESSION) as usize];
        let errors = session.call_many(BATCH.min(options.watches - first) as usize, |out, xid, i| {
            wire::read(out, xid, wire::op::EXISTS, &format!("{ROOT}/w{}", first + i as u64), true);
        })?;
        ensure!(
            errors.iter().all(|error| *error == wire::NO_NODE),
            "the server refused a watch after {first}; give it more memory"
        );
    }
    Ok(sessions)
}
