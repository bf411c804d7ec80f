//! The objects of each ensemble in the API server, kept up to date by watches.
//!
//! Reconciles read from this cache, so an ensemble in its wanted state causes no requests. The cache may be slightly out of
//! date. So the operator reads the objects again before it carries out a step.

use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures::StreamExt as _;
use futures::stream::{BoxStream, SelectAll, iter};
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Service, ServiceAccount};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::runtime::{WatchStreamExt as _, watcher};
use kube::{Api, Client, Resource};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tracing::warn;
use zk_plan::template::objects::{MANAGED_BY, MANAGER};

use super::object_store::ObjectStore;
use crate::metrics::Name;
use crate::watches::Watches;

/// The objects of all ensembles in one scope. Its size is limited by the number of objects with the operator's label.
#[derive(Debug, Default)]
pub struct Cache {
    pods: ObjectStore<Pod>,
    sets: ObjectStore<StatefulSet>,
    configs: ObjectStore<ConfigMap>,
    pvcs: ObjectStore<PersistentVolumeClaim>,
    services: ObjectStore<Service>,
    accounts: ObjectStore<ServiceAccount>,
    budgets: ObjectStore<PodDisruptionBudget>,
    policies: ObjectStore<NetworkPolicy>,
    /// The number of kinds that were listed completely.
    listed: AtomicUsize,
}

/// Objects in one answer to a list. At the start, a page of each kind is in memory at the same time.
pub const PAGE_SIZE: u32 = 100;

/// Selects the objects with the operator's label.
pub(super) fn own_objects() -> watcher::Config {
    watcher::Config::default().page_size(PAGE_SIZE).labels(&format!("{MANAGED_BY}={MANAGER}"))
}

/// Number of kinds in [`Cache`].
const KINDS: usize = 8;

/// The objects of one ensemble.
#[derive(Debug, Default)]
pub(super) struct Objects {
    pub(super) pods: Vec<Pod>,
    pub(super) sets: Vec<StatefulSet>,
    pub(super) configs: Vec<ConfigMap>,
    pub(super) pvcs: Vec<PersistentVolumeClaim>,
    pub(super) services: Vec<Service>,
    pub(super) accounts: Vec<ServiceAccount>,
    pub(super) budgets: Vec<PodDisruptionBudget>,
    pub(super) policies: Vec<NetworkPolicy>,
}

impl Cache {
    /// Whether every object is known. False for a moment after the start.
    pub fn is_complete(&self) -> bool {
        self.listed.load(Ordering::Acquire) == KINDS
    }

    /// The objects of one ensemble. None until every object is known.
    pub(super) fn objects(&self, ensemble: &Name) -> Option<Objects> {
        if !self.is_complete() {
            return None;
        }
        Some(Objects {
            pods: self.pods.of(ensemble)?,
            sets: self.sets.of(ensemble)?,
            configs: self.configs.of(ensemble)?,
            pvcs: self.pvcs.of(ensemble)?,
            services: self.services.of(ensemble)?,
            accounts: self.accounts.of(ensemble)?,
            budgets: self.budgets.of(ensemble)?,
            policies: self.policies.of(ensemble)?,
        })
    }

    /// The known pods of one ensemble, those of its agents included.
    pub(super) fn pods(&self, ensemble: &Name) -> Vec<Pod> {
        self.pods.of(ensemble).unwrap_or_default()
    }

    /// The known StatefulSets of one ensemble.
    pub(super) fn sets(&self, ensemble: &Name) -> Vec<StatefulSet> {
        self.sets.of(ensemble).unwrap_or_default()
    }

    /// Watches the objects of `namespace`, or of all namespaces. The stream has the ensemble of each changed object.
    /// `pod_changed` is called for each pod.
    pub fn watch(
        self: &Arc<Self>,
        client: &Client,
        namespace: Option<&str>,
        watches: &Watches,
        pod_changed: impl Fn(&Pod) + Send + 'static,
    ) -> SelectAll<BoxStream<'static, Name>> {
        let mut changes = SelectAll::new();
        let scope = (client, namespace, watches);
        changes.push(self.follow(scope, |cache| &cache.pods, pod_changed));
        changes.push(self.follow(scope, |cache| &cache.sets, |_| {}));
        changes.push(self.follow(scope, |cache| &cache.configs, |_| {}));
        changes.push(self.follow(scope, |cache| &cache.pvcs, |_| {}));
        changes.push(self.follow(scope, |cache| &cache.services, |_| {}));
        changes.push(self.follow(scope, |cache| &cache.accounts, |_| {}));
        changes.push(self.follow(scope, |cache| &cache.budgets, |_| {}));
        changes.push(self.follow(scope, |cache| &cache.policies, |_| {}));
        changes
    }

    fn follow<K>(
        self: &Arc<Self>,
        (client, namespace, watches): (&Client, Option<&str>, &Watches),
        kept: fn(&Self) -> &ObjectStore<K>,
        changed: impl Fn(&K) + Send + 'static,
    ) -> BoxStream<'static, Name>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
            + Clone
            + std::fmt::Debug
            + Default
            + Serialize
            + DeserializeOwned
            + Send
            + 'static,
    {
        watches.expect::<K>(namespace);
        let api: Api<K> = namespace
            .map_or_else(|| Api::all(client.clone()), |namespace| Api::namespaced(client.clone(), namespace));
        let cache = Arc::clone(self);
        let (mut listing, mut complete) = (ObjectStore::default(), false);
        let names = watcher(api, own_objects()).default_backoff().map(move |event| {
            let event = match event {
                Ok(event) => event.modify(|object| object.meta_mut().managed_fields = None),
                Err(error) => {
                    warn!(resource = %K::plural(&()), %error, "a watch failed and is restarted");
                    return Vec::new();
                }
            };
            let kept = kept(&cache);
            match event {
                watcher::Event::Init => listing = ObjectStore::default(),
                watcher::Event::InitApply(object) => {
                    changed(&object);
                    listing.put(&object);
                }
                watcher::Event::InitDone => {
                    let names = kept.replace(std::mem::take(&mut listing));
                    if !std::mem::replace(&mut complete, true) {
                        cache.listed.fetch_add(1, Ordering::Release);
                    }
                    return names;
                }
                watcher::Event::Apply(object) => {
                    changed(&object);
                    return kept.put(&object).into_iter().collect();
                }
                watcher::Event::Delete(object) => {
                    changed(&object);
                    return kept.remove(&object).into_iter().collect();
                }
            }
            Vec::new()
        });
        names.filter(|names| ready(!names.is_empty())).flat_map(iter).boxed()
    }
}
