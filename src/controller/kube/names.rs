//! Finds names that an ensemble needs and that another object already has.
//!
//! The names of objects contain that of their ensemble. The observers of `one` run in the StatefulSet `one-observer`,
//! and an ensemble called `one-observer` needs the same name. The ensemble that has a name keeps it, and the status of
//! the other one reports the conflict.

use k8s_openapi::Resource as _;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{Api, ListParams};
use zk_plan::template::objects::{INSTANCE, MANAGED_BY, MANAGER, ObjectKind};

use super::Error;
use super::apply::{Applier, controller};
use super::pvcs::member_of_pvc;
use super::taken::NameConflict;

impl Applier {
    /// Checks that no other owner has the object.
    ///
    /// # Errors
    /// Another owner has it, or the API server refused.
    pub(super) async fn check_free(&self, kind: ObjectKind, name: &str) -> Result<(), Error> {
        if let Some(found) = self.api(kind).get_metadata_opt(name).await? {
            // The apply that follows makes the resource its owner.
            if self.is_orphan(&found.metadata) && self.live_owner().await?.is_some() {
                return Ok(());
            }
            return self.check_owner(kind.kind, &found.metadata);
        }
        if kind == ObjectKind::of::<StatefulSet>() { self.check_pvcs(name).await } else { Ok(()) }
    }

    /// Checks that no object has the name, unless it belongs to this ensemble. An object without an owner is not free here.
    pub(super) async fn check_unused(&self, kind: ObjectKind, name: &str) -> Result<(), Error> {
        match self.api(kind).get_metadata_opt(name).await? {
            Some(found) => self.check_owner(kind.kind, &found.metadata),
            None => Ok(()),
        }
    }

    fn check_owner(&self, kind: &'static str, found: &ObjectMeta) -> Result<(), Error> {
        let name = found.name.clone().unwrap_or_default();
        match controller(found) {
            Some(owner) if owner.uid == self.owner => Ok(()),
            // A resource of the same name was deleted a moment ago, and its objects are still being deleted.
            Some(owner) if owner.kind == "ZkEnsemble" && owner.name == self.ensemble => {
                Err(Error::StillLeaving { kind, name })
            }
            owner => {
                let owner = owner.map(|owner| (owner.kind.clone(), owner.name.clone()));
                let for_observers = kind == StatefulSet::KIND && name != self.ensemble;
                Err(self.taken(kind, name, owner, for_observers))
            }
        }
    }

    fn taken(
        &self,
        kind: &'static str,
        name: String,
        owner: Option<(String, String)>,
        for_observers: bool,
    ) -> Error {
        let (ensemble, begun) = (self.ensemble.clone(), self.begun);
        Error::NameTaken(NameConflict { kind, name, owner, ensemble, for_observers, begun })
    }

    /// Checks that no PVCs of another ensemble have the names that this StatefulSet uses. It would take them over by
    /// name, with the data of the other ensemble, even after that was deleted.
    async fn check_pvcs(&self, set: &str) -> Result<(), Error> {
        let rival = match set.strip_suffix("-observer") {
            Some(rival) if set == self.ensemble => rival,
            Some(_) => set,
            None => return Ok(()),
        };
        let pvcs: Api<PersistentVolumeClaim> = Api::namespaced(self.client.clone(), &self.namespace);
        let of_rival = ListParams::default().labels(&format!("{INSTANCE}={rival},{MANAGED_BY}={MANAGER}"));
        let both = |pvc: &str| {
            member_of_pvc((rival, 0), pvc).is_some() && member_of_pvc((&self.ensemble, 0), pvc).is_some()
        };
        let mut found = pvcs.list(&of_rival).await?.items.into_iter().filter_map(|pvc| pvc.metadata.name);
        match found.find(|pvc| both(pvc)) {
            Some(pvc) => {
                let owner = ("ZkEnsemble".to_owned(), rival.to_owned());
                Err(self.taken(PersistentVolumeClaim::KIND, pvc, Some(owner), set != self.ensemble))
            }
            None => Ok(()),
        }
    }
}

impl Error {
    /// Whether the ensemble can continue with its present members.
    pub(super) fn spares_members(&self) -> bool {
        match self {
            Self::NameTaken(taken) => taken.begun && taken.for_observers,
            Self::BalancerWaits { .. } => true,
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::fake::FakeApi;
    use super::*;

    /// Fault: ensemble `one-observer` needed names of ensemble `one`, and no message named the cause.
    #[tokio::test]
    async fn an_ensemble_is_told_at_once_which_other_one_has_its_name() {
        let api = FakeApi::start();
        let (one, second) = (api.ensemble("one", "observers: 1"), api.ensemble("one-observer", ""));
        api.reconcile(&one).await.expect("it begins");
        let before = api.owned("one");
        let error = api.reconcile(&second).await.expect_err("refused");
        assert_eq!(error.reason(), "NameTaken");
        let text = "StatefulSet one-observer belongs to ensemble one: delete ensemble one-observer and create it with another name";
        for kind in ["Ready", "Progressing"] {
            assert_eq!(api.condition("one-observer", kind), ["False", "NameTaken", text], "{kind}");
        }
        assert_eq!(api.owned("one"), before);
        assert_eq!(api.owned("one-observer"), [""; 0], "nothing is left half done");
    }

    /// Fault: two ensembles that were created at the same time took a StatefulSet from each other without end.
    #[tokio::test]
    async fn of_two_ensembles_that_are_created_at_once_one_gets_the_name() {
        let api = FakeApi::start();
        let (first, second) = (api.ensemble("one", ""), api.ensemble("one-headless", ""));
        let reconciles = futures::join!(api.reconcile(&first), api.reconcile(&second));
        assert!(reconciles.0.is_ok() != reconciles.1.is_ok(), "{reconciles:?}");
    }

    #[tokio::test]
    async fn an_ensemble_that_serves_goes_on_without_the_observers_that_have_no_name() {
        let api = FakeApi::start();
        let first = api.ensemble("one-observer", "");
        api.reconcile(&first).await.expect("it begins");
        let mut one = api.ensemble("one", "");
        one.status.get_or_insert_default().configuration = Some(zk_crd::ConfigurationStatus::default());
        let applier = api.cluster.applier(&one);
        let error =
            applier.check_free(ObjectKind::of::<StatefulSet>(), "one-observer").await.expect_err("taken");
        assert!(error.spares_members());
        let text = "StatefulSet one-observer belongs to ensemble one-observer, and the observers of ensemble one need this name: set \
                    spec.observers to 0, or create one of the two with another name";
        assert_eq!(error.to_string(), text);
    }

    /// Fault: a new ensemble took over the data of the observers of a deleted ensemble.
    #[tokio::test]
    async fn volumes_of_another_ensemble_are_not_taken_over() {
        let api = FakeApi::start();
        let pvc = |name: &str, ensemble: &str| {
            let labels = serde_json::json!({ INSTANCE: ensemble, MANAGED_BY: MANAGER });
            let object = serde_json::json!({ "metadata": { "name": name, "labels": labels }, "spec": {} });
            api.put(&format!("/api/v1/namespaces/n/persistentvolumeclaims/{name}"), object);
        };
        pvc("data-one-observer-0", "one");
        let second = api.ensemble("one-observer", "");
        let error = api.reconcile(&second).await.expect_err("refused").to_string();
        assert!(
            error.starts_with("PersistentVolumeClaim data-one-observer-0 belongs to ensemble one: "),
            "{error}"
        );
        pvc("data-two-0", "two");
        let again = api.ensemble("two", "");
        api.reconcile(&again).await.expect("its own volumes");
    }
}
