//! How long the writes at a member take, and which cause the figures of all members prove if they are slow.
//!
//! One cause shows in several figures. A member that gets no CPU answers PINGs late and measures long fsyncs, a member whose disk
//! is far behind stops reading its links, and a flood fills both disk and link. So a figure counts only for what the others leave
//! unexplained.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// The median latency from which writes count as slow.
pub const SLOW_MS: u64 = 250;
/// So much traffic can fill a sound disk or link.
pub(crate) const HEAVY_BYTES_PER_SECOND: u64 = 5 << 20;
/// This delay alone can make writes slow, so it is a cause however slow they are.
const DECISIVE_DELAY_MS: u64 = SLOW_MS / 2;
/// From here on, the CPU limit holds a member back for at least as long as it lets it run.
const THROTTLED_PERCENT: u64 = 50;

/// The figures of one member for the last 30 seconds. Times are medians.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Latency {
    /// From the arrival of a client's write to its answer. None without writes.
    pub write_ms: Option<u64>,
    /// Of the transaction log. None without an fsync.
    pub fsync_ms: Option<u64>,
    /// How long the process took to answer a question that needs neither disk nor network.
    pub reaction_ms: u64,
    /// The share of the time in which its CPU limit held it back.
    pub throttled_percent: u64,
    pub log_bytes_per_second: u64,
    /// How long each learner took to answer a PING. Only a leader or an observer master has these.
    pub round_trip_ms: BTreeMap<i64, u64>,
    /// The connections that have a session now.
    pub clients: u64,
    /// Whether its writes have been slow for a minute.
    pub is_slow: bool,
    /// Whether a client [floods](crate::insight::Load::flooding_client) it. It looks for one only while its writes are slow.
    pub is_flooded: bool,
}

impl Latency {
    const fn is_throttled(&self) -> bool {
        self.throttled_percent >= THROTTLED_PERCENT
    }
}

/// A time for people. Members measure whole milliseconds.
#[must_use]
pub fn shown_ms(ms: u64) -> String {
    match ms {
        0 => "<1ms".to_owned(),
        1..1000 => format!("{ms}ms"),
        _ => format!("{:.1}s", ms as f64 / 1000.0),
    }
}

/// What makes a member slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    Disk,
    Link,
    Cpu,
    Flood,
}

impl Cause {
    fn describe(self, member: &str) -> String {
        match self {
            Self::Disk => format!("the disk of {member} is slow"),
            Self::Link => format!("the link between {member} and the leader is slow"),
            Self::Cpu => format!("the CPU limit of {member} throttles it"),
            Self::Flood => format!("a client floods {member}"),
        }
    }
}

/// A member that serves, with its figures.
#[derive(Clone, Copy, Debug)]
pub struct Measured<'a> {
    pub id: i64,
    pub votes: bool,
    pub leads: bool,
    pub latency: &'a Latency,
}

/// The members whose writes have been slow for a minute, and why.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Slowness {
    pub members: Vec<i64>,
    /// Each with the member that has it. Empty if the figures prove none.
    pub causes: BTreeSet<(Cause, i64)>,
}

impl Slowness {
    /// `quorum` is the number of voters that commit a write. None if no member is slow.
    #[must_use]
    pub fn of(members: &[Measured<'_>], quorum: usize) -> Option<Self> {
        let slow: Vec<_> = members.iter().filter(|member| member.latency.is_slow).collect();
        let causes = slow.iter().flat_map(|member| causes(member, members, quorum)).collect();
        (!slow.is_empty()).then(|| Self { members: slow.iter().map(|member| member.id).collect(), causes })
    }

    /// The text has no figures, so it stays the same while the cause does.
    #[must_use]
    pub fn describe(&self, name: &dyn Fn(i64) -> String) -> String {
        let members: Vec<String> = self.members.iter().copied().map(name).collect();
        let causes: Vec<String> = self.causes.iter().map(|(cause, id)| cause.describe(&name(*id))).collect();
        let why =
            if causes.is_empty() { "the figures prove no cause".to_owned() } else { causes.join(", and ") };
        format!("writes at {} have been slow for more than a minute: {why}", members.join(", "))
    }
}

/// What delays the writes at `slow`.
fn causes(slow: &Measured<'_>, members: &[Measured<'_>], quorum: usize) -> Vec<(Cause, i64)> {
    // A write waits for up to two fsyncs or round trips, so a quarter of its time in each can explain half of it.
    let least_ms = (slow.latency.write_ms.unwrap_or(SLOW_MS).max(SLOW_MS) / 4).min(DECISIVE_DELAY_MS);
    let fault_of = |member: &Measured<'_>| fault(member, members, least_ms);
    let sound_voters = members.iter().filter(|member| member.votes && fault_of(member).is_none()).count();

    let mut found = Vec::new();
    for member in members {
        let Some(cause) = fault_of(member) else { continue };
        // Each write needs the leader's CPU. It needs another voter only if the sound ones are no quorum.
        let is_on_the_way = member.id == slow.id
            || member.leads && cause == Cause::Cpu
            || member.votes && sound_voters < quorum;
        if is_on_the_way {
            found.push((cause, member.id));
        }
    }

    // A busy client is no cause where a disk or a link is too slow for any load. But it can use up a CPU limit.
    if found.iter().all(|(cause, _)| *cause == Cause::Cpu) {
        let flooded = members.iter().filter(|member| member.latency.is_flooded);
        found.extend(flooded.map(|member| (Cause::Flood, member.id)));
    }
    found
}

/// What is wrong with `member` itself. A delay counts from `least_ms` on.
fn fault(member: &Measured<'_>, members: &[Measured<'_>], least_ms: u64) -> Option<Cause> {
    let own = member.latency;
    if own.is_throttled() {
        return Some(Cause::Cpu);
    }
    if own.log_bytes_per_second >= HEAVY_BYTES_PER_SECOND {
        return None;
    }

    let disk_ms = |latency: &Latency| {
        latency.fsync_ms.unwrap_or(0).saturating_sub(latency.reaction_ms.saturating_mul(2))
    };
    if disk_ms(own) >= least_ms {
        return Some(Cause::Disk);
    }

    let (upstream, round_trip_ms) = members
        .iter()
        .find_map(|other| Some((other.latency, *other.latency.round_trip_ms.get(&member.id)?)))?;
    let reactions_ms = own.reaction_ms.saturating_add(upstream.reaction_ms).saturating_mul(2);
    let is_upstream_sound = !upstream.is_throttled() && disk_ms(upstream) < least_ms;
    (is_upstream_sound && round_trip_ms.saturating_sub(reactions_ms) >= least_ms).then_some(Cause::Link)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The causes in an ensemble of three that 1 leads, after `change` of sound figures. Writes at 2 are slow.
    fn blamed(change: impl Fn(&mut [Latency; 3])) -> Vec<(Cause, i64)> {
        let mut all =
            [(); 3].map(|()| Latency { write_ms: Some(3), fsync_ms: Some(1), ..Latency::default() });
        all[0].round_trip_ms = BTreeMap::from([(2, 1), (3, 1)]);
        (all[1].write_ms, all[1].is_slow) = (Some(600), true);
        change(&mut all);

        let members: Vec<_> = (1..)
            .zip(&all)
            .map(|(id, latency)| Measured { id, votes: true, leads: id == 1, latency })
            .collect();
        Slowness::of(&members, 2).expect("2 is slow").causes.into_iter().collect()
    }

    #[test]
    fn each_figure_proves_its_cause() {
        assert_eq!(blamed(|all| all[1].fsync_ms = Some(300)), [(Cause::Disk, 2)]);
        assert_eq!(blamed(|all| _ = all[0].round_trip_ms.insert(2, 500)), [(Cause::Link, 2)]);
        assert_eq!(blamed(|all| all[1].throttled_percent = 90), [(Cause::Cpu, 2)]);
        assert_eq!(blamed(|all| all[2].is_flooded = true), [(Cause::Flood, 3)]);
        assert_eq!(blamed(|_| {}), []);
    }

    #[test]
    fn another_member_counts_only_if_the_write_needs_it() {
        assert_eq!(blamed(|all| all[2].fsync_ms = Some(300)), []);
        assert_eq!(blamed(|all| all[2].throttled_percent = 90), []);
        assert_eq!(blamed(|all| all[0].throttled_percent = 90), [(Cause::Cpu, 1)]);

        let two_disks = blamed(|all| (all[0].fsync_ms, all[2].fsync_ms) = (Some(300), Some(300)));
        assert_eq!(two_disks, [(Cause::Disk, 1), (Cause::Disk, 3)]);
    }

    #[test]
    fn a_figure_that_another_one_explains_proves_nothing() {
        let slow_disk_and_link = |all: &mut [Latency; 3]| {
            all[1].fsync_ms = Some(300);
            all[0].round_trip_ms.insert(2, 400);
        };
        let beside = |change: fn(&mut Latency)| {
            blamed(|all| {
                slow_disk_and_link(all);
                change(&mut all[1]);
            })
        };

        assert_eq!(beside(|_| {}), [(Cause::Disk, 2)]);
        assert_eq!(beside(|own| own.throttled_percent = 90), [(Cause::Cpu, 2)]);
        assert_eq!(beside(|own| own.reaction_ms = 200), [], "other processes take the CPU");
        assert_eq!(beside(|own| own.is_flooded = true), [(Cause::Disk, 2)]);
        assert_eq!(
            beside(|own| (own.is_flooded, own.log_bytes_per_second) = (true, 50 << 20)),
            [(Cause::Flood, 2)]
        );
    }
}
