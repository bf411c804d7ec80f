//! Reviews the records of an ensemble's chroots: it ends the passwords whose `ZkNode` a user has removed, and finds the orphaned
//! chroots for the status. [`zk_plan::orphans`] decides. It also renews the shares of the tenants, so that a tenant cannot keep an
//! earlier share by breaking its own `ZkNode`s.
//!
//! A review runs beside the reconciles, so that it delays no repair. It reads from the API server and never from a cache, and
//! it changes nothing after a read has failed.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::ensure;
use futures::FutureExt as _;
use hyper::StatusCode;
use k8s_openapi::api::authentication::v1::SelfSubjectReview;
use kube::api::{Api, ListParams, PostParams};
use kube::{Resource as _, ResourceExt as _};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};
use zk_crd::{OrphanedChroot, ZkEnsemble, ZkNode};
use zk_member_api::{ChrootRecord, ChrootRequest, HeldPath, PasswordState};
use zk_plan::orphans::{self, Evidence, Treatment};
use zk_plan::{Observed, Role};
use zk_probe::AdminPort;

use super::Cluster;
use super::chroot::REQUESTS_MAX;

/// The shortest time between the starts of two reviews of one ensemble.
const PAUSE: Duration = Duration::from_secs(5);
/// The pause grows to this much for each tenant, which bounds the rate of requests to the API server.
const PER_TENANT: Duration = Duration::from_millis(250);
const REVIEW_TIMEOUT: Duration = Duration::from_secs(120);
/// The API server shows the deletion of a CRD a moment after it has begun to delete its resources.
const DISCOVERY_DELAY: Duration = Duration::from_secs(2);

/// The reviews of one ensemble.
#[derive(Debug, Default)]
pub(super) struct Reviews {
    /// Its result is None if it failed.
    running: Option<JoinHandle<Option<Vec<OrphanedChroot>>>>,
    began: Option<Instant>,
}

impl Reviews {
    /// Returns `status.orphanedChroots`, and begins a review if one is due. Without a new result, the list stays as it is.
    pub(super) fn update(
        &mut self,
        cluster: &Cluster,
        ensemble: &ZkEnsemble,
        observed: &Observed,
    ) -> Vec<OrphanedChroot> {
        let ended = self.running.take_if(|task| task.is_finished());
        let result = ended.and_then(|task| task.now_or_never()?.ok()?);
        let before = ensemble.status.as_ref().map(|status| status.orphaned_chroots.clone());
        let latest = result.or(before).unwrap_or_default();

        let mut reports = observed.members.values().filter_map(|member| member.server_status.as_ref());
        let Some(leader) = reports.find(|report| report.role == Role::Leader) else { return latest };
        if !leader.has_chroots && !leader.has_shares {
            return Vec::new();
        }

        let tenants = u32::try_from(ensemble.spec.tenants.len()).unwrap_or(u32::MAX);
        let pause = PAUSE.max(PER_TENANT.saturating_mul(tenants));
        let is_due = self.running.is_none() && self.began.is_none_or(|began| began.elapsed() >= pause);
        let has_known_leader = ensemble.status.as_ref().is_some_and(|status| status.leader.is_some());
        if is_due && has_known_leader && !ensemble.reconciliation_paused() {
            self.began = Some(Instant::now());
            self.running = Some(tokio::spawn(review(cluster.clone(), ensemble.clone(), leader.has_shares)));
        }
        latest
    }
}

async fn review(cluster: Cluster, ensemble: ZkEnsemble, has_shares: bool) -> Option<Vec<OrphanedChroot>> {
    let result = timeout(REVIEW_TIMEOUT, cluster.review_chroots(&ensemble, has_shares)).await;
    match result.unwrap_or_else(|late| Err(late.into())) {
        Ok(orphans) => Some(orphans),
        Err(error) => {
            let error = format!("{error:#}");
            warn!(
                namespace = ensemble.namespace(),
                ensemble = ensemble.name(),
                error,
                "cannot review the chroots"
            );
            None
        }
    }
}

impl Cluster {
    async fn review_chroots(
        &self,
        known: &ZkEnsemble,
        has_shares: bool,
    ) -> anyhow::Result<Vec<OrphanedChroot>> {
        // The records come first. A tenant or a `ZkNode` exists before its record does, so the later reads cannot miss a new one.
        let leader = self.leader(known).await?;
        let records = leader.chroots().await?;

        let ensembles: Api<ZkEnsemble> =
            Api::namespaced(self.client.clone(), &known.namespace().unwrap_or_default());
        let ensemble = ensembles.get(known.name()).await?;
        let is_same =
            ensemble.metadata.uid == known.metadata.uid && ensemble.metadata.deletion_timestamp.is_none();
        ensure!(is_same, "the ensemble is deleted");

        // A failure here must not keep a password from ending. The `ZkNode`s of the tenant report it.
        let shares = zk_plan::chroot::shares(&ensemble);
        if (has_shares || !shares.is_empty())
            && let Err(error) = leader.set_shares(&shares).await
        {
            warn!(namespace = ensemble.namespace(), ensemble = ensemble.name(), %error, "cannot renew the shares of the tenants");
        }

        let evidence = self.evidence(&ensemble, &records).await?;

        let mut found = Vec::new();
        for mut record in records {
            let held = HeldPath { path: record.path.clone(), holder: record.holder.clone() };
            match evidence.treatment(&record) {
                Treatment::Managed => continue,
                Treatment::Report => {}
                Treatment::Release => {
                    carry_out(&leader, &ChrootRequest::Release(held), &record.path).await;
                }
                Treatment::Revoke => {
                    if carry_out(&leader, &ChrootRequest::Revoke(held), &record.path).await {
                        record.passwords = PasswordState::Revoked;
                        info!(
                            namespace = ensemble.namespace(),
                            ensemble = ensemble.name(),
                            path = record.path,
                            zknode = record.claimant,
                            "passwords revoked"
                        );
                    }
                }
            }
            found.push(record);
        }
        Ok(orphans::listed(found))
    }

    async fn evidence<'a>(
        &'a self,
        ensemble: &'a ZkEnsemble,
        records: &[ChrootRecord],
    ) -> anyhow::Result<Evidence<'a>> {
        let installation = self.installation().await?;
        let mut evidence = Evidence { ensemble, installation, nodes: BTreeMap::new(), is_crd_deleted: false };
        for namespace in orphans::namespaces(ensemble, records) {
            let api: Api<ZkNode> = Api::namespaced(self.client.clone(), namespace);
            match api.list(&ListParams::default()).await {
                Ok(list) => {
                    evidence.nodes.insert(namespace.to_owned(), list.items);
                }
                Err(kube::Error::Api(status)) if status.is_forbidden() => {
                    if self.deleted_namespaces.lock().contains(namespace) {
                        evidence.nodes.insert(namespace.to_owned(), Vec::new());
                    }
                }
                Err(kube::Error::Api(status)) if status.code == StatusCode::NOT_FOUND => {
                    evidence.is_crd_deleted = true
                }
                Err(error) => return Err(error.into()),
            }
        }

        if records.iter().any(|record| evidence.treatment(record) == Treatment::Revoke) {
            evidence.is_crd_deleted |= self.is_node_crd_deleted().await?;
        }
        Ok(evidence)
    }

    /// Whether the CRD of `ZkNode` is gone or is being deleted. Discovery shows that to every account: the verb `create` goes
    /// first. Call it after a `ZkNode` was seen to be deleted.
    pub(super) async fn is_node_crd_deleted(&self) -> Result<bool, kube::Error> {
        sleep(DISCOVERY_DELAY).await;
        let resources = match self.client.list_api_group_resources(&ZkNode::api_version(&())).await {
            Err(kube::Error::Api(status)) if status.code == StatusCode::NOT_FOUND => return Ok(true),
            other => other?.resources,
        };

        let nodes = resources.iter().find(|resource| resource.name == ZkNode::plural(&()));
        Ok(nodes.is_none_or(|nodes| !nodes.verbs.iter().any(|verb| verb == "create")))
    }

    /// The uid of the operator's ServiceAccount, which an upgrade keeps and an uninstallation deletes. It is empty for an account
    /// that has none, or that may not ask for it.
    pub(super) async fn installation(&self) -> Result<&str, kube::Error> {
        let ask = async {
            let api: Api<SelfSubjectReview> = Api::all(self.client.clone());
            match api.create(&PostParams::default(), &SelfSubjectReview::default()).await {
                Ok(review) => Ok(review.status.and_then(|status| status.user_info?.uid).unwrap_or_default()),
                Err(kube::Error::Api(status)) if status.is_forbidden() => Ok(String::new()),
                Err(error) => Err(error),
            }
        };
        Ok(self.installation.get_or_try_init(|| ask).await?.as_str())
    }
}

/// Repeats `request` until it has nothing more to do. False if the next review has to go on, so that one chroot holds up no other.
async fn carry_out(leader: &AdminPort, request: &ChrootRequest, path: &str) -> bool {
    for _ in 0..REQUESTS_MAX {
        match leader.chroot(request).await {
            Ok(answer) if answer.state.unfinished => {}
            Ok(_) => return true,
            Err(error) => {
                warn!(path, %error, "cannot change the record of a chroot");
                return false;
            }
        }
    }
    false
}
