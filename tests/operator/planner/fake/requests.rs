//! The oracle for requests, and a restore of the resource as Velero does it.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use zk_crd::{RequestKind, RequestState, ZkEnsembleStatus};
use zk_plan::History;

use super::Fake;

impl Fake {
    /// A request that was done is never open again. A fence lasts for as long as its annotation, so it does not count.
    pub(super) fn check_requests(&mut self, status: &ZkEnsembleStatus) {
        for row in status.requests.iter().filter(|row| row.name != RequestKind::Fence) {
            let request = format!("{}={}", row.name, row.value);
            let is_open = matches!(row.state, RequestState::Waiting | RequestState::UnderWay);
            assert!(
                !is_open || !self.finished.contains(&request),
                "a finished request runs again: {request}\n{}",
                self.picture()
            );
            if row.state == RequestState::Done {
                self.finished.insert(request);
            }
        }
    }

    /// Creates the resource again with its annotations and without its status. The adapter adopts the record of the members, and
    /// the hints beside it.
    pub(crate) fn recreate(&mut self) {
        let saved = self.ensemble.status.take().filter(|status| status.configuration.is_some());
        (self.ensemble.status, self.history) =
            (saved.as_ref().map(|status| zk_plan::PlannerMemory::read(status).hints()), History::default());
        self.ensemble.metadata.creation_timestamp = Some(Time(self.now));
        self.is_recreated = true;
    }
}
