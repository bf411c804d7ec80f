//! `start`: the ensemble of a script.
//!
//! `start VOTERS [only ID...] [observers N] [spares N] [reconfig] [observer-master] [snap-count N] [commit-log N]
//! [max-buffer BYTES] [replay-bytes BYTES] [unapplied-bytes BYTES] [usual-ticks] [no-hold] [purge] [volume BYTES] [slow-images] [keeper] [wait-unusable] [bare] [autocreate]
//! [standalone] [close-piece NODES] [init-limit TICKS] [sync-limit TICKS] [java-like ID] [no-heartbeat-links] [leader-serves-not] [slow BYTES-A-SECOND MS-A-NODE]`:
//! boots all machines, or only those named; spares are no members yet. Every delay is
//! one millisecond and every clock exact: order is the script's.

use super::player::Player;
use zk_core::config::{EpochSpan, OnUnusable, Rules, Timing};
use zk_core::intake::IntakeLimits;

use crate::clock::MS;
use crate::disk::Volumes;
use crate::net::Delays;
use crate::options::{Options, Slowness};
use crate::storage::INITIALIZE;
use crate::world::World;

fn as_id(word: &str) -> Result<i64, &str> {
    word.parse().map_err(|_| word)
}

impl Player {
    /// Plays the first line of a script.
    pub(super) fn start(line: &str) -> Result<Self, String> {
        let mut words = line.split_whitespace().peekable();
        if words.next() != Some("start") {
            return Err("a script begins with start".to_owned());
        }
        let mut options = plain(number(words.next())?);
        let (mut only, mut bare) = (Vec::new(), false);
        while let Some(word) = words.next() {
            match word {
                "only" => only.extend(std::iter::from_fn(|| words.next_if_map(as_id))),
                "observers" => options.observers = number(words.next())?,
                "spares" => options.spares = number(words.next())?,
                "reconfig" => {
                    options.rules.reconfig_enabled = true;
                    options.rules.standalone_enabled = false;
                    options.rules.skip_acl = true;
                }
                "observer-master" => options.observer_master = true,
                "snap-count" => options.snap_count = number(words.next())?,
                "commit-log" => options.commit_log_count = number(words.next())? as usize,
                "diff-from-logs" => options.log_sync_factor = 100.0,
                "max-buffer" => options.rules.max_buffer = number(words.next())? as usize,
                "close-piece" => options.rules.step_nodes = number(words.next())? as usize,
                "init-limit" => options.init_limit = number(words.next())?,
                "sync-limit" => options.sync_limit = number(words.next())?,
                "java-like" => options.java_like = Some(number(words.next())? as i64),
                "unapplied-bytes" => options.intake.unapplied_bytes = number(words.next())? as usize,
                "replay-bytes" => options.replay_bytes = number(words.next())? as usize,
                "streams-images" => options.streams_snapshots = true,
                "slow-images" => options.snapshot_parts = (6, 500 * MS),
                "concurrent-syncs" => options.concurrent_syncs = number(words.next())? as usize,
                "usual-ticks" => {
                    (options.tick_ms, options.timing) = (2_000, Timing::of(2_000, 5));
                    options.session_timeout_ms = 30_000;
                }
                "no-heartbeat-links" => options.heartbeat_links = false,
                "leader-serves-not" => options.leader_serves = false,
                "slow" => {
                    let (bytes_a_second, node_time) = (number(words.next())?, number(words.next())? * MS);
                    options.slowness = Some(Slowness { bytes_a_second, node_time });
                }
                "standalone" => options.standalone = true,
                "no-hold" => options.hold_connections = false,
                "autocreate" => options.autocreate = true,
                "purge" => options.purge = true,
                "volume" => {
                    (options.volumes, options.prealloc) = (Some(Volumes::nominal(number(words.next())?)), 0)
                }
                "keeper" => options.keeper = true,
                "wait-unusable" => options.on_unusable = OnUnusable::Wait,
                // Empty directories without the marker that allows an empty database.
                "bare" => bare = true,
                other => return Err(format!("what is {other}?")),
            }
        }
        let mut world = World::new(options, false);
        world.supervised = false;
        world.transcript = Some(Vec::new());
        world.show_packets = true;
        for node in world.nodes.iter().filter(|_| bare) {
            node.disk.wipe(INITIALIZE);
        }
        for id in world.options.machines().filter(|id| only.is_empty() || only.contains(id)) {
            world.boot(id);
        }
        let mut player = Self::new(world);
        player.say(&format!("> {line}"));
        Ok(player)
    }
}

/// A number that must be there.
pub(super) fn number(word: Option<&str>) -> Result<u64, String> {
    word.and_then(|word| word.parse().ok()).ok_or_else(|| format!("a number is expected, not {word:?}"))
}

/// Options without any chance in them. The tick allows sessions of 4 s, which outlive a failover.
pub(crate) fn plain(voters: u64) -> Options {
    Options {
        voters,
        observers: 0,
        spares: 0,
        standalone: false,
        observer_master: false,
        rules: Rules::default(),
        tick_ms: 200,
        init_limit: 10,
        sync_limit: 5,
        timing: Timing::of(200, 5),
        hold_connections: true,
        snap_count: 100_000,
        commit_log_count: 500,
        log_sync_factor: -1.0,
        streams_snapshots: false,
        concurrent_syncs: 10,
        purge: false,
        volumes: None,
        prealloc: 4096,
        delays: Delays { least: MS, most: MS },
        disk_least: MS,
        disk_most: MS,
        batch_max: 16,
        clients: 0,
        session_timeout_ms: 4_000,
        faults: Vec::new(),
        admin_actions: Vec::new(),
        sector: 512,
        drift_ppm: 0,
        steps_max: 1_000_000,
        more: false,
        snapshot_parts: (0, 0),
        epoch_span: EpochSpan::default(),
        intake: IntakeLimits::default(),
        replay_bytes: usize::MAX,
        little_memory: false,
        proxied: false,
        keeper: false,
        plain_member: None,
        damage: false,
        heartbeat_links: true,
        ..Options::swarm(0)
    }
}
