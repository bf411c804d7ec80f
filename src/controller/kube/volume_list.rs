//! Lists the cluster's PersistentVolumes. That is too costly for each reconcile, so all ensembles share one cached list.

use std::sync::Arc;
use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::{ObjectReference, PersistentVolume};
use kube::Client;
use kube::api::{Api, ListParams};
use parking_lot::Mutex;
use tracing::warn;

/// How long a result is cached.
pub(super) const VALID: Duration = Duration::from_secs(10);

/// What the list keeps of a PersistentVolume.
#[derive(Debug)]
pub(super) struct ListedVolume {
    pub(super) name: String,
    /// Empty for a volume without a class.
    pub(super) class: String,
    /// The PVC for which it is reserved.
    pub(super) claim: Option<ObjectReference>,
}

impl From<PersistentVolume> for ListedVolume {
    fn from(volume: PersistentVolume) -> Self {
        let (name, spec) = (volume.metadata.name.unwrap_or_default(), volume.spec.unwrap_or_default());
        Self { name, class: spec.storage_class_name.unwrap_or_default(), claim: spec.claim_ref }
    }
}

/// Why there is no list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unlisted {
    /// RBAC does not allow it, as with `watchNamespaces`.
    Forbidden,
    /// A later attempt may succeed.
    Failed,
}

type VolumeList = Result<Arc<[ListedVolume]>, Unlisted>;

/// The last list, and when it was read.
#[derive(Debug, Default)]
pub(super) struct VolumeCache(Mutex<Option<(VolumeList, Instant)>>);

impl VolumeCache {
    pub(super) async fn list(&self, client: &Client) -> VolumeList {
        let cached = self.0.lock().clone();
        if let Some((list, _)) = cached.filter(|(_, at)| at.elapsed() < VALID) {
            return list;
        }

        // With `match_any`, the list could have any age, and a new ensemble could begin without a volume that has data.
        let list = match Api::<PersistentVolume>::all(client.clone()).list(&ListParams::default()).await {
            Ok(volumes) => Ok(volumes.into_iter().map(ListedVolume::from).collect()),
            Err(kube::Error::Api(status)) if status.is_forbidden() => Err(Unlisted::Forbidden),
            Err(error) => {
                warn!(%error, "cannot list the PersistentVolumes");
                Err(Unlisted::Failed)
            }
        };
        *self.0.lock() = Some((list.clone(), Instant::now()));
        list
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use axum::http::StatusCode;
    use axum::{Json, Router};
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn one_request_serves_all_callers_and_a_failure_is_no_missing_permission() {
        for (code, reason, expected) in [
            (StatusCode::OK, "", Ok(1)),
            (StatusCode::FORBIDDEN, "Forbidden", Err(Unlisted::Forbidden)),
            (StatusCode::INTERNAL_SERVER_ERROR, "InternalError", Err(Unlisted::Failed)),
        ] {
            let requests = Arc::new(AtomicUsize::new(0));
            let counted = requests.clone();
            let answer = move || async move {
                counted.fetch_add(1, Ordering::Relaxed);
                let body = json!({ "metadata": {}, "items": [{}], "status": "Failure", "reason": reason, "code": code.as_u16() });
                (code, Json(body))
            };
            let (cache, client) = (VolumeCache::default(), Client::new(Router::new().fallback(answer), "n"));

            for _ in 0..2 {
                assert_eq!(cache.list(&client).await.map(|volumes| volumes.len()), expected);
            }
            assert_eq!(requests.load(Ordering::Relaxed), 1);
        }
    }
}
