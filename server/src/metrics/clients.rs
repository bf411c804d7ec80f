//! The metrics of client connections, under the names that upstream counts them under (`NIOServerCnxn`,
//! `NIOServerCnxnFactory`, `ServerStats.updateLatency`).

use zk_core::client::{CloseReason, ConnectionCounts, Latencies};

use super::{Metrics, Summary};

impl Metrics {
    /// Adds the counts of a connection since its last call.
    pub fn add_tally(&self, tally: &ConnectionCounts) {
        self.connection_requests.add(tally.connects);
        self.revalidations.add(tally.revalidations);
        self.packets_received.add(tally.packets_received);
        self.packets_sent.add(tally.packets_sent);
        self.response_bytes.add(tally.response_bytes);
        self.watch_bytes.add(tally.watch_bytes);
        self.ensemble_auth_success.add(tally.ensembles.right);
        self.ensemble_auth_fail.add(tally.ensembles.wrong);
        self.ensemble_auth_skip.add(tally.ensembles.skipped);
        record(&[&self.throttle_queue_time], tally.queued);
        record(&[&self.token_deficit], tally.token_deficit);
        for (operation, count) in tally.operations.nonzero() {
            self.operations[operation].add(count.into());
        }
        self.throttled_ops.add(tally.throttled);
        self.throttle_waits.add(tally.waits);
        if let Some(sizes) = tally.sizes {
            [sizes.min, sizes.max, sizes.last].into_iter().for_each(|bytes| self.client_response.set(bytes));
        }
        record(&[&self.latency, &self.read_latency], tally.reads);
        record(&[&self.latency, &self.update_latency], tally.updates);
    }

    /// Counts the reason for the end of a connection, if upstream has a name for it. The expirer of upstream closes
    /// all silent connections, with a session or without, and counts all of them as sessionless. A client that resets
    /// its connection counts as a drop too, although only one of the two connection factories of upstream counts
    /// that.
    pub fn connection_ended(&self, reason: &CloseReason) {
        match reason {
            CloseReason::PeerClosed(_) => self.connection_drops.add(1),
            CloseReason::HandshakeTimeout(_) | CloseReason::Idle(_) => self.connections_expired.add(1),
            CloseReason::NotServing => self.connections_not_served.add(1),
            CloseReason::Throttled | CloseReason::NoHeadroomForSessions(_) => self.connection_rejected.add(1),
            CloseReason::LargeRequest(_) => self.large_requests_rejected.add(1),
            CloseReason::Late => self.stale_requests_dropped.add(1),
            _ => {}
        }
    }
}

impl Summary {
    /// Adds the latencies of one round of a connection.
    pub fn record_round(&self, round: Latencies) {
        record(&[self], round);
    }
}

/// Adds the latencies of many requests that one round answered. Count, sum, minimum and maximum are exact. The values
/// between are recorded as their mean.
fn record(summaries: &[&Summary], took: Latencies) {
    let between = took.count.saturating_sub(2);
    for summary in summaries {
        if took.min == took.max {
            summary.record_many(took.min, took.count);
            continue;
        }
        summary.record(took.min);
        summary.record(took.max);
        if let Some(mean) = took.total.saturating_sub(took.min + took.max).checked_div(between) {
            let over = took.total.saturating_sub(took.min + took.max) % between;
            summary.record_many(mean, between - over);
            summary.record_many(mean + 1, over);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latencies_of_a_round_keep_their_number_sum_and_extremes() {
        for all in [&[][..], &[7], &[3, 9], &[0, 5, 5, 6, 40], &[1, 1, 1, 1]] {
            let mut took = Latencies::default();
            if let (Some(min), Some(max)) = (all.iter().min(), all.iter().max()) {
                took = Latencies { count: all.len() as u64, total: all.iter().sum(), min: *min, max: *max };
            }
            let summary = Summary::default();
            record(&[&summary], took);
            let found = (summary.count(), summary.sum(), summary.min().unsigned_abs(), summary.max());
            assert_eq!(found, (took.count, took.total, took.min, took.max), "{all:?}");
        }
    }
}
