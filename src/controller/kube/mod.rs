//! The Kubernetes adapter: observes ensembles through the API server and the members, and carries out plans.
//!
//! [`Cluster::reconcile`] does the work for one ensemble: it observes, plans, applies objects, carries out steps and
//! publishes the status. [`ReconcileMemory`] is kept between reconciles. If it is lost, that costs only one settle time, because
//! every reconcile decides from what it observes.
//!
//! `manager` and `admin` import this folder.

mod action;
mod admission;
mod adoption;
mod agents;
mod apply;
mod backup;
mod cache;
mod certificate_names;
mod certificates;
mod chroot;
mod cluster;
mod context;
mod culprits;
#[cfg(test)]
mod deletion_tests;
mod error;
mod events;
mod evict;
#[cfg(test)]
mod fake;
mod free_volumes;
mod invalid;
pub mod lease;
mod load_balancers;
mod lost_pods;
mod member_tls;
mod name_locks;
mod names;
mod namespace;
mod nodes;
mod object_store;
mod objects;
mod observation;
mod observe;
mod old_ensemble;
mod orphans;
mod own_ca;
#[cfg(test)]
mod own_ca_tests;
mod ownership;
mod peer_addresses;
mod platform;
mod pods;
#[cfg(test)]
mod policy_tests;
mod publish;
mod pvcs;
mod reconcile;
mod requeue;
mod restore;
mod selected_node;
mod stopped_pods;
mod storage;
mod storage_classes;
mod taken;
mod templates;
mod unstarted;
mod unwatched;
mod upgrade_slots;
mod volume_list;
mod volume_nodes;

pub use self::cache::{Cache, PAGE_SIZE};
pub use self::chroot::has_finalizer;
pub use self::cluster::{Cluster, DeletedNamespaces};
pub use self::error::{Error, api_message};
pub use self::nodes::watch_nodes;
pub use self::object_store::ensemble_of;
pub use self::pods::drain_overran;
pub use self::reconcile::{ReconcileMemory, ReconcileResult};
pub use self::stopped_pods::StoppedPods;
pub use self::taken::NameConflict;
pub use self::upgrade_slots::UpgradeSlots;
