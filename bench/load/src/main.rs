//! `zk-load`: drives a ZooKeeper server of this machine, and says how it did as one line of JSON.
//!
//! `run` keeps requests in flight on many sessions and measures throughput, latency and the server's CPU and memory. `fill`
//! creates a tree like that of ClickHouse. `probe` does one operation at a time on each session, moves on when a server goes
//! away, and measures the gap that a client sees in a failover. `floor` is a server that does only the unavoidable work.
//! The tool speaks the wire protocol itself, with no client library, so that its own cost stays far below that of what it
//! measures. One invariant: it uses loopback addresses only.

mod clickhouse;
mod drive;
mod fill;
mod floor;
mod histogram;
mod link;
mod probe;
mod process;
mod rng;
mod run;
mod sasl;
mod session;
mod shape;
mod tally;
mod tls;
mod wire;

use anyhow::{Result, ensure};
use clap::{Parser, Subcommand};
use std::net::SocketAddr;
use std::path::PathBuf;

#[derive(Parser)]
#[command(version, about = "Load generator and failover probe for ZooKeeper servers on this machine")]
struct Cli {
    #[command(subcommand)]
    mode: Mode,
    /// Connect with TLS, and trust the certificate in this PEM file.
    #[arg(long, global = true, value_name = "FILE")]
    tls_ca: Option<PathBuf>,
    /// Each session logs in with SASL's DIGEST-MD5.
    #[arg(long, global = true, value_name = "USER:PASSWORD")]
    sasl: Option<String>,
}

#[derive(Subcommand)]
enum Mode {
    /// Many requests in flight: throughput, latency, CPU and memory of the server.
    Run(run::Options),
    /// One request at a time with reconnects: failed operations and gaps.
    Probe(probe::Options),
    /// Create a tree like that of ClickHouse.
    Fill(fill::Options),
    /// Serve requests with the least possible work, until a signal ends the process.
    Floor(floor::Options),
}

fn main() -> Result<()> {
    let Cli { mode, tls_ca, sasl } = Cli::parse();
    tls_ca.as_deref().map_or(Ok(()), tls::trust)?;
    sasl.as_deref().map_or(Ok(()), sasl::use_login)?;
    let line = match mode {
        Mode::Run(options) => {
            only_loopback(&options.servers)?;
            serde_json::to_string(&run::run(&options)?)?
        }
        Mode::Probe(options) => {
            only_loopback(&options.servers)?;
            serde_json::to_string(&probe::probe(&options)?)?
        }
        Mode::Fill(options) => {
            only_loopback(&options.servers)?;
            serde_json::to_string(&fill::fill(&options)?)?
        }
        Mode::Floor(options) => return floor::serve(&options),
    };
    println!("{line}");
    Ok(())
}

fn only_loopback(servers: &[SocketAddr]) -> Result<()> {
    for server in servers {
        ensure!(server.ip().is_loopback(), "{server} is not a loopback address");
    }
    Ok(())
}
