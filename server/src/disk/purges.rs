//! Gives the [`zk_executor::Purger`] its events, and a thread to read snapshots: a large one takes longer than a write may wait.

use std::thread;
use std::time::{Duration, Instant};

use tracing::{error, warn};
use zk_executor::{PurgeEvent, PurgeProgress};
use zk_store::{FileDisk, SnapshotCheck};

use super::Storage;
use super::handle::Message;

/// Reading so much takes about as long as an fsync.
const QUICK_BYTES: u64 = 1 << 20;
/// A reload may change the interval of purges.
const TIMER_PAUSE: Duration = Duration::from_secs(2);

impl Storage {
    pub(super) fn purge(&mut self, event: PurgeEvent) {
        let mut next = Some(event);
        while let Some(event) = next {
            let (space, data_bytes) = (|| self.monitor.measure(), self.shared.snapshot_bytes());
            let PurgeProgress { has_news, inputs, answer, check } =
                self.purger.advance(event, &mut self.store, &space, data_bytes);

            self.monitor.set_purging(self.purger.is_purging());
            if has_news {
                self.monitor.report();
            }
            inputs.into_iter().for_each(|input| self.driver.input(input));
            if let Some(answer) = answer {
                // The receiver is gone if the caller stopped waiting.
                self.purge_replies.drain(..).for_each(|reply| drop(reply.send(answer.clone())));
            }
            next = check.and_then(|check| self.run_check(check));
        }
    }

    /// Returns the result, unless another thread sends it.
    fn run_check(&self, check: SnapshotCheck<FileDisk>) -> Option<PurgeEvent> {
        if check.bytes() > QUICK_BYTES {
            let (own, check) = (self.own.clone(), check.clone());
            match thread::Builder::new()
                .name("purge-verify".to_owned())
                .spawn(move || own.send(Message::Checked(check.run())))
            {
                Ok(_) => return None,
                Err(failure) => warn!(error = %failure, "no thread for a purge, so writes wait for it"),
            }
        }
        Some(PurgeEvent::Checked(check.run()))
    }

    pub(super) fn start_purge_timer(&self) {
        let (own, live, mut last) = (self.own.clone(), self.live.clone(), None::<Instant>);
        let tick = move || loop {
            if live
                .get()
                .purge_interval
                .is_some_and(|interval| last.is_none_or(|at| at.elapsed() >= interval))
            {
                last = Some(Instant::now());
                own.send(Message::Purge(None));
            }
            thread::sleep(TIMER_PAUSE);
        };
        if let Err(failure) = thread::Builder::new().name("purge".to_owned()).spawn(tick) {
            error!(error = %failure, "no thread for autopurge");
        }
    }
}
