//! Warns of directories whose sequential names will run out.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tracing::warn;
use zk_core::Shared;

const PAUSE: Duration = Duration::from_secs(1);

/// Warns once for each percent of the range. Does not return.
pub(super) async fn watch(shared: Arc<Shared>) {
    let mut told = BTreeMap::new();
    loop {
        let percent = |counter| i64::from(counter) * 100 / i64::from(i32::MAX);
        let found: BTreeMap<_, _> = shared
            .tree
            .read()
            .high_counters()
            .map(|(path, counter)| (path.clone(), percent(counter)))
            .collect();
        for (path, used_percent) in found.iter().filter(|(path, used)| told.get(*path) != Some(*used)) {
            warn!(
                path = &**path,
                used_percent,
                remedy = "stop the application, then delete the directory and create it again",
                "the sequential names of a directory are running out. At the end, creates fail, and a lock can have several holders"
            );
        }
        told = found;
        tokio::time::sleep(PAUSE).await;
    }
}
