//! Counts requests by client and by path, only while a user watches.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use zk_core::client::Metered;
use zk_jute::OpCode;
use zk_member_api::insight::{PathLoad, RequestCounts, ZkNodeLogin};

use crate::net::known_client::KnownClient;

const VIEWERS_MAX: usize = 4;
/// Further clients are counted together.
const CLIENTS_MAX: usize = 16_384;
/// At twice this number, the rarer half of the paths is forgotten.
const PATHS_KEPT: usize = 1024;

type RequestKind = (Arc<KnownClient>, i32, String);

/// What was counted for one viewer.
#[derive(Debug, Default)]
pub(crate) struct Window {
    pub(crate) clients: HashMap<Arc<KnownClient>, RequestCounts>,
    /// The connections with a session that have ended.
    pub(crate) closed: HashMap<Arc<KnownClient>, u64>,
    /// `closed` had no place for a client.
    pub(crate) is_cut: bool,
    paths: HashMap<RequestKind, u64>,
}

impl Window {
    fn add_closed(&mut self, client: &Arc<KnownClient>) {
        if self.closed.len() < CLIENTS_MAX || self.closed.contains_key(client) {
            *self.closed.entry(client.clone()).or_default() += 1;
        } else {
            self.is_cut = true;
        }
    }

    fn add(&mut self, client: &Arc<KnownClient>, usage: RequestCounts, kind: Option<&RequestKind>) {
        let has_place = self.clients.len() < CLIENTS_MAX || self.clients.contains_key(client);
        let others = || Arc::new(KnownClient::others());
        *self.clients.entry(if has_place { client.clone() } else { others() }).or_default() += usage;
        let Some(kind) = kind else { return };
        // The sample stands for all requests of its round.
        match self.paths.get_mut(kind) {
            Some(count) => *count += usage.reads + usage.writes,
            None => _ = self.paths.insert(kind.clone(), usage.reads + usage.writes),
        }
        if self.paths.len() >= 2 * PATHS_KEPT {
            let mut all: Vec<_> = self.paths.drain().collect();
            all.select_nth_unstable_by_key(PATHS_KEPT, |(_, count)| std::cmp::Reverse(*count));
            self.paths.extend(all.into_iter().take(PATHS_KEPT));
        }
    }

    pub(crate) fn paths(&self, chroot_logins: &HashMap<String, ZkNodeLogin>) -> Vec<PathLoad> {
        let load = |((known, op, path), requests): (&RequestKind, &u64)| {
            let mut operation = OpCode::from_i32(*op).map(|op| format!("{op:?}")).unwrap_or_default();
            operation.get_mut(..1).into_iter().for_each(str::make_ascii_lowercase);
            PathLoad {
                client: known.client.clone(),
                protection: known.protection(chroot_logins),
                operation,
                path: path.clone(),
                requests: *requests,
            }
        };
        self.paths.iter().map(load).collect()
    }
}

/// `path` with `*` for each run of words that are numbers or ids, so that the nodes of one kind count together.
fn pattern(path: &str) -> String {
    let mut found = String::with_capacity(path.len());
    for chunk in path.split_inclusive(|c: char| !c.is_ascii_alphanumeric()) {
        let word = chunk.trim_end_matches(|c: char| !c.is_ascii_alphanumeric());
        let is_hex = !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_hexdigit());
        let goes_on = found.ends_with("*-") || found.ends_with("*_") || found.ends_with("*.");
        let is_id = is_hex && (word.bytes().any(|byte| byte.is_ascii_digit()) || goes_on && word.len() >= 4);
        let name = if is_id { "" } else { word.trim_end_matches(|c: char| c.is_ascii_digit()) };
        if is_id && goes_on {
            found.pop();
        } else {
            found.extend([name, if name.len() < word.len() { "*" } else { "" }]);
        }
        found.push_str(&chunk[word.len()..]);
    }
    found
}

/// The users who watch. One for the process.
#[derive(Debug, Default)]
pub(crate) struct Viewers {
    windows: Mutex<BTreeMap<usize, Window>>,
    /// There is a window. Each round of each connection reads this.
    any: AtomicBool,
}

/// Ends a window, also if its request is dropped.
struct Viewer<'a>(&'a Viewers, usize);

impl Drop for Viewer<'_> {
    fn drop(&mut self) {
        let mut windows = self.0.windows.lock();
        windows.remove(&self.1);
        self.0.any.store(!windows.is_empty(), Ordering::Relaxed);
    }
}

impl Viewers {
    pub(crate) fn any(&self) -> bool {
        self.any.load(Ordering::Relaxed)
    }

    pub(crate) fn add_closed(&self, client: &Arc<KnownClient>) {
        self.windows.lock().values_mut().for_each(|window| window.add_closed(client));
    }

    pub(crate) fn add(&self, client: &Arc<KnownClient>, round: Metered) {
        let Metered { reads, writes, bytes_in, bytes_out, sample } = round;
        let kind = sample.map(|(op, path)| (client.clone(), op as i32, pattern(&path)));
        let usage = RequestCounts { reads, writes, bytes_in, bytes_out };
        self.windows.lock().values_mut().for_each(|window| window.add(client, usage, kind.as_ref()));
    }

    /// Counts for this long. None if too many users watch.
    pub(crate) async fn watch(&self, span: Duration) -> Option<Window> {
        let viewer = {
            let mut windows = self.windows.lock();
            let place = (0..VIEWERS_MAX).find(|place| !windows.contains_key(place))?;
            windows.insert(place, Window::default());
            self.any.store(true, Ordering::Relaxed);
            Viewer(self, place)
        };
        tokio::time::sleep(span).await;
        self.windows.lock().get_mut(&viewer.1).map(std::mem::take)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_ids_become_stars() {
        for (path, expected) in [
            ("/clickhouse/tables/01/hits/log/log-0000000042", "/clickhouse/tables/*/hits/log/log-*"),
            ("/locks/_c_5f0e8a9c-abcd-4c1e-9d2a-0b1c2d3e4f50-lock-0000000007", "/locks/_c_*-lock-*"),
            ("/brokers/ids/web17/feed/\u{e4}", "/brokers/ids/web*/feed/\u{e4}"),
        ] {
            assert_eq!(pattern(path), expected);
        }
    }

    #[test]
    fn a_window_tells_that_it_has_left_out_a_client() {
        let client = |number: u32| Arc::new(KnownClient::new(number.to_be_bytes().into(), false, &[]));
        let mut window = Window::default();
        (0..).take(CLIENTS_MAX).chain([0]).for_each(|number| window.add_closed(&client(number)));
        assert!(!window.is_cut);

        window.add_closed(&client(u32::MAX));
        assert_eq!((window.is_cut, window.closed.len()), (true, CLIENTS_MAX));
    }

    #[test]
    fn a_frequent_path_outlasts_any_number_of_rare_ones() {
        let (mut window, client) = (Window::default(), Arc::<KnownClient>::default());
        for number in 0..50_000 {
            let path = if number % 100 < 2 { "/hot".to_owned() } else { format!("/{number}") };
            window.add(
                &client,
                RequestCounts { reads: 1, ..RequestCounts::default() },
                Some(&(client.clone(), 4, path)),
            );
        }
        let paths = window.paths(&HashMap::new());
        assert!(paths.len() < 2 * PATHS_KEPT);
        let hot = paths.iter().find(|load| load.path == "/hot").expect("kept");
        assert_eq!((hot.operation.as_str(), hot.requests), ("getData", 1000));
    }
}
