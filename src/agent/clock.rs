//! The clocks of this machine.

use std::sync::Arc;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use zk_backup::Time;
use zk_backup::ports::Clock;

pub(super) struct SystemClock(Instant);

impl SystemClock {
    pub(super) fn start() -> Arc<Self> {
        Arc::new(Self(Instant::now()))
    }
}

impl Clock for SystemClock {
    fn now(&self) -> Time {
        Timestamp::now().into()
    }

    fn elapsed(&self) -> Duration {
        self.0.elapsed()
    }

    async fn sleep(&self, span: Duration) {
        tokio::time::sleep(span).await;
    }
}
