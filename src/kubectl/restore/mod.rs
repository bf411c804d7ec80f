//! `kubectl zk restore`: finds the backups, proves that they give the point that the user names, and then prints a manifest or
//! restores in place.

mod in_place;
mod manifest;

use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use k8s_openapi::api::apps::v1::Deployment;
use tokio::time::sleep;
use zk_agent::destination::{self, Verified};
use zk_crd::{RecoverySource, RecoverySpec, ZkEnsemble};
use zk_member_api::insight::{At, InsightJob};
use zk_plan::Timestamp;
use zk_plan::agent::backup_deployment;
use zk_plan::restore::Origin;
use zk_text::Plain;

use super::cli::{RestoreArgs, Scope};
use super::cluster::{Cluster, explained};
use super::forward::token;
use super::{incident, transfer};

const FROM_ADVICE: &str = "to read the backup destination directly, add --from DESTINATION";

impl RestoreArgs {
    fn name(&self) -> &str {
        self.backups.name.as_deref().unwrap_or_default()
    }

    pub(super) const fn only_prints(&self) -> bool {
        self.manifest || self.clone.is_some()
    }

    /// Restores the point on this machine.
    async fn verify_here(&self) -> anyhow::Result<Verified> {
        let zxid = self.zxid.map(|zxid| zxid.to_string());
        destination::verify(&self.backups, self.name(), self.time.as_deref(), zxid.as_deref()).await
    }

    /// Lets the backup agent of `ensemble` restore the point.
    async fn verify_in_agent(
        &self,
        cluster: &Cluster,
        scope: &Scope,
        ensemble: &ZkEnsemble,
    ) -> anyhow::Result<Verified> {
        let name = ensemble.name();
        ensure!(ensemble.spec.backup.is_some(), "{name} has no spec.backup: {FROM_ADVICE}");
        ensure!(!ensemble.spec.hibernate, "{name} hibernates, so no backup agent runs: {FROM_ADVICE}");

        let time = self.time.as_deref().map(str::parse::<Timestamp>).transpose()?;
        let at = time.map(|time| At::Time(time.as_millisecond())).or(self.zxid.map(At::Zxid));
        wait_for_agent(cluster, name).await?;

        let agent = incident::backup_agent(cluster, scope, name, Some(token(cluster, name).await?));
        let verified = agent.result_of(&InsightJob::Restore { uid: self.backups.uid.clone(), at }).await;
        verified.with_context(|| format!("the backup agent of {name} cannot restore that"))
    }

    /// Where the new ensemble finds the `verified` data. `origin` has the destination and the names of its credentials.
    fn recovery(&self, origin: &Origin, verified: &Verified) -> anyhow::Result<RecoverySpec> {
        let backup = origin
            .spec
            .backup
            .as_ref()
            .context("the ensemble has no spec.backup, which names the credentials of the bucket")?;
        let mut store = backup.store.clone();
        // The user may have copied the backups to another bucket. A directory of this machine means nothing to a pod.
        if let Some(url) = self.backups.from.as_deref().filter(|from| from.contains("://")) {
            url.trim().clone_into(&mut store.destination_path);
        }

        let source =
            RecoverySource { store, server_name: None, uid: Some(verified.uid.clone()), read_only: false };
        Ok(RecoverySpec {
            source,
            time: self.time.clone(),
            zxid: self.zxid.map(|zxid| zxid.to_string()),
            replaces: None,
        })
    }
}

/// A new agent starts after each restore and each `kubectl zk backup`.
async fn wait_for_agent(cluster: &Cluster, name: &str) -> anyhow::Result<()> {
    const PATIENCE_SECONDS: u32 = 60;

    for _ in 0..PATIENCE_SECONDS {
        let agent = cluster.api::<Deployment>().get_opt(&backup_deployment(name)).await.map_err(explained)?;
        if agent.and_then(|agent| agent.status?.ready_replicas).is_some_and(|ready| ready > 0) {
            return Ok(());
        }
        sleep(Duration::from_secs(1)).await;
    }
    bail!("the backup agent of {name} does not run, and `kubectl zk status` says why: {FROM_ADVICE}")
}

fn tell(verified: &Verified) {
    let whose = verified
        .origin
        .as_ref()
        .map(|origin| format!(" of {}/{}", origin.namespace, origin.name))
        .unwrap_or_default();
    eprintln!(
        "{}",
        Plain(&format!(
            "from the backups{whose} with the uid {}, {}",
            verified.uid,
            destination::result(&verified.tree)
        ))
    );
}

/// `--manifest` or `--clone` with `--from`. That needs no cluster.
pub(super) async fn print_from_record(scope: &Scope, args: &RestoreArgs) -> anyhow::Result<()> {
    let verified = args.verify_here().await?;
    tell(&verified);
    let mut origin = verified.origin.clone().with_context(|| {
        format!(
            "these backups do not record the ensemble's spec: add spec.bootstrap.backup to your own manifest, with source.uid {}, as in \
             examples/restore.yaml",
            verified.uid
        )
    })?;

    let source_namespace = origin.namespace.clone();
    if let Some(namespace) = &scope.namespace {
        origin.namespace.clone_from(namespace);
    }
    manifest::print(scope, args, &origin, &source_namespace, args.recovery(&origin, &verified)?)
}

pub(super) async fn run(cluster: &Cluster, scope: &Scope, args: &RestoreArgs) -> anyhow::Result<()> {
    if let Some(file) = &args.file {
        return transfer::restore(cluster, scope, args.name(), file).await;
    }
    if !args.only_prints()
        && let Some(restored) = in_place::unfinished(cluster, args.name()).await?
    {
        return in_place::resume(cluster, args, restored).await;
    }

    let advice = "if the ensemble is lost, print its manifest with --from DESTINATION --manifest";
    let ensemble = cluster.get(args.name()).await.context(advice)?;
    if !args.only_prints() {
        in_place::check(cluster, &ensemble).await?;
    }
    let verified = match args.backups.from {
        Some(_) => args.verify_here().await?,
        None => args.verify_in_agent(cluster, scope, &ensemble).await?,
    };
    tell(&verified);

    let origin = Origin::of(&ensemble, ensemble.status.as_ref().and_then(|status| status.network_policy));
    let with_store = verified.origin.as_ref().filter(|_| origin.spec.backup.is_none()).unwrap_or(&origin);
    let recovery = args.recovery(with_store, &verified)?;
    if args.only_prints() {
        return manifest::print(scope, args, &origin, &origin.namespace, recovery);
    }
    in_place::begin(cluster, args, &ensemble, origin.restored(recovery)).await
}
