//! `jvm.pause.*`: the settings of the monitor that measures how long the process did not run.

use std::time::Duration;

use super::source::Settings;

/// The settings of the pause monitor.
#[derive(Clone, Copy, Debug)]
pub struct PauseConfig {
    /// Time between two samples.
    pub sleep: Duration,
    /// Longer pauses are logged.
    pub info: Duration,
    /// Longer pauses are logged as warnings.
    pub warn: Duration,
}

/// `None` if the monitor is off. Unlike upstream's, it is on by default, because there is no GC log to show pauses.
pub(super) fn read_pauses(settings: &mut Settings) -> Option<PauseConfig> {
    let mut time = |key| Duration::from_millis(settings.number(key).unsigned_abs());
    let config = PauseConfig {
        sleep: time("jvm.pause.sleep.time.ms"),
        info: time("jvm.pause.info-threshold.ms"),
        warn: time("jvm.pause.warn-threshold.ms"),
    };
    settings.flag("jvm.pause.monitor").then_some(config)
}
