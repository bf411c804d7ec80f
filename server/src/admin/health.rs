//! `/live` and `/ready`: for probes that read only the HTTP status. Upstream has neither.
//!
//! A member without a quorum is alive but not ready. A restart would not help it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::routing::get;
use serde::Deserialize;
use zk_core::facts::Role;

use super::context::{Admin, Picture};
use super::java_text::NOT_SERVING;

/// The two paths.
pub(super) fn router() -> Router<Arc<Admin>> {
    Router::new().route("/live", get(live)).route("/ready", get(ready))
}

/// 200 while the core answers, whatever its role; 503 when it has not within a second.
async fn live(State(admin): State<Arc<Admin>>) -> (StatusCode, &'static str) {
    if admin.picture().await.stale {
        return (StatusCode::SERVICE_UNAVAILABLE, "the core does not answer\n");
    }
    (StatusCode::OK, "ok\n")
}

#[derive(Deserialize)]
struct Arguments {
    #[serde(default, rename = "graceSeconds")]
    grace_seconds: u64,
}

/// 200 while clients are served. With `graceSeconds`, an election or a busy core counts only that long after the last such
/// answer. So a probe can act on its first failure, and a member with wrong data loses its clients at once.
async fn ready(State(admin): State<Arc<Admin>>, Query(arguments): Query<Arguments>) -> (StatusCode, String) {
    let picture = admin.picture().await;
    if admin.last_ready.lock().probe(&picture, Instant::now(), Duration::from_secs(arguments.grace_seconds)) {
        return (StatusCode::OK, "ok\n".to_owned());
    }
    (StatusCode::SERVICE_UNAVAILABLE, format!("{NOT_SERVING}\n"))
}

/// When a probe last found the member serving, unless it has had a fault of its own since.
#[derive(Debug, Default)]
pub struct LastReady(Option<Instant>);

impl LastReady {
    fn probe(&mut self, Picture { facts, stale }: &Picture, now: Instant, grace: Duration) -> bool {
        if facts.serving && !facts.draining && !stale {
            self.0 = Some(now);
            return true;
        }
        let takes_part = matches!(
            facts.role,
            Role::Looking | Role::Following | Role::Observing | Role::Leading | Role::Standalone
        );
        if !takes_part || facts.draining || facts.doubt.is_some() || facts.no_history {
            self.0 = None;
        }
        self.0.is_some_and(|at| now.duration_since(at) < grace)
    }
}

#[cfg(test)]
mod tests {
    use zk_core::facts::{Doubt, Facts};
    use zk_jute::Zxid;

    use super::*;

    /// Whether a member that served at second 0 is ready in the next seconds, with each of `later`.
    fn ready_with(later: &[&Facts], grace_seconds: u64) -> Vec<bool> {
        let (mut last, start) = (LastReady::default(), Instant::now());
        let serving = Facts { role: Role::Following, serving: true, ..Facts::default() };
        let probe = |(second, facts): (u64, &Facts)| {
            let picture = Picture { facts: facts.clone(), stale: false };
            last.probe(&picture, start + Duration::from_secs(second), Duration::from_secs(grace_seconds))
        };
        (0..).zip([&serving].into_iter().chain(later.iter().copied())).map(probe).skip(1).collect()
    }

    #[test]
    fn an_election_has_a_grace_and_wrong_data_has_none() {
        let looking = Facts { role: Role::Looking, ..Facts::default() };
        assert_eq!(ready_with(&[&looking; 3], 3), [true, true, false]);
        assert_eq!(ready_with(&[&looking], 0), [false]);
        for fault in [
            Facts { doubt: Some(Doubt::Disputed(Zxid(1))), ..looking.clone() },
            Facts { role: Role::Unusable, ..looking.clone() },
            Facts { role: Role::Fenced, ..looking.clone() },
            Facts { draining: true, ..looking.clone() },
        ] {
            assert_eq!(ready_with(&[&fault, &looking], 3), [false, false], "{fault:?}");
        }
    }
}
