//! Replaces an ensemble by one of the same name that restores a backup. It deletes no data.
//!
//! The old resource goes, and leaves its PVCs, Secrets and Services behind. So clients keep their addresses and their CA. The new
//! resource has `spec.bootstrap.backup.replaces`, with which each member retains the old data and begins empty.
//!
//! The new resource is first saved in the ConfigMap `NAME.restore`. Each later step can be repeated, so the command goes on from
//! there after an interruption.

use std::fmt::Debug;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::apps::v1::{Deployment, StatefulSet};
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams, Preconditions};
use kube::{Resource, ResourceExt as _};
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::time::{sleep, timeout};
use zk_crd::{ConditionExt as _, ConditionType, KUBECTL_RESTARTED_AT, RecoverySpec, ZkEnsemble};
use zk_plan::Timestamp;
use zk_plan::agent::backup_deployment;
use zk_plan::status::text::out_of_date;
use zk_plan::template::objects::{INSTANCE, ObjectKind, client_ca_name, has_labels_of, was_made_for};
use zk_text::Plain;

use crate::cli::RestoreArgs;
use crate::cluster::{Cluster, MANAGER, explained, saved_restore};
use crate::edits::hint;
use crate::recover::ask;
use crate::status::read_pods;

const KEY: &str = "ensemble.json";
const POLL: Duration = Duration::from_secs(1);
const REPEAT: &str = "repeat the command to go on";

/// Refuses a restore that would stop the ensemble, and then wait: the operator restores only when each voter has shown that it is empty.
pub(super) async fn check(cluster: &Cluster, ensemble: &ZkEnsemble) -> anyhow::Result<()> {
    let (name, status) = (ensemble.name(), ensemble.status.clone().unwrap_or_default());
    ensure!(!ensemble.spec.hibernate, "{name} hibernates: set spec.hibernate to false first");
    ensure!(status.migration.is_none(), "{name} is in a migration: finish that first");
    ensure!(ensemble.has_begun(), "{name} has no data to replace yet: see {}", hint(ensemble, "status"));
    if let Some(why) = out_of_date(ensemble, &read_pods(cluster, Some(name), false).await, Timestamp::now()) {
        bail!("the status of {name} is out of date. {why}");
    }

    for member in status.members.iter().filter(|member| member.voter) {
        let pod = &member.name;
        ensure!(
            !member.role.is_empty(),
            "{pod} does not answer, and a restore needs each voter: make it start, or give it a new volume. {} says how",
            hint(ensemble, "status")
        );
    }
    Ok(())
}

/// The new resource of a restore that was interrupted after the deletion of the old one.
pub(super) async fn unfinished(cluster: &Cluster, name: &str) -> anyhow::Result<Option<ZkEnsemble>> {
    let saved = cluster.api::<ConfigMap>().get_opt(&saved_restore(name)).await.map_err(explained)?;
    let Some(text) = saved.and_then(|saved| saved.data?.remove(KEY)) else { return Ok(None) };
    let restored: ZkEnsemble = serde_json::from_str(&text)
        .with_context(|| format!("the ConfigMap {} cannot be read", saved_restore(name)))?;

    let present = cluster.api::<ZkEnsemble>().get_opt(name).await.map_err(explained)?;
    let has_begun = present.is_none_or(|present| {
        let is_going = present.metadata.deletion_timestamp.is_some()
            && present.uid().as_deref() == restored.replaced_uid();
        is_going || present.replaced_uid() == restored.replaced_uid()
    });
    Ok(has_begun.then_some(restored))
}

pub(super) async fn resume(
    cluster: &Cluster,
    args: &RestoreArgs,
    restored: ZkEnsemble,
) -> anyhow::Result<()> {
    let name = restored.name();
    let RecoverySpec { time, zxid, source, .. } =
        restored.spec.recovery().context("the saved restore names no backups")?;
    let point = time.as_ref().or(zxid.as_ref()).map_or("the last write", String::as_str);
    let earlier = format!(
        "an earlier restore of {name} has not ended. It goes to {point} in the backups with the uid {}",
        source.uid.as_deref().unwrap_or_default()
    );
    let give_up =
        format!("To give it up, apply your manifest, and delete the ConfigMap {}", saved_restore(name));

    let differs = |asked: Option<String>, saved: &Option<String>| asked.is_some() && asked != *saved;
    let asks_for_another = differs(args.time.clone(), time)
        || differs(args.zxid.map(|zxid| zxid.to_string()), zxid)
        || differs(args.backups.uid.clone(), &source.uid);
    ensure!(
        !asks_for_another,
        "{earlier}. To finish it, repeat the command without --time, --zxid and --uid. {give_up}"
    );

    ask(&restored, &format!("{}.\n{give_up}.\n", Plain(&earlier)), args.confirm.as_deref())?;
    carry_out(cluster, &restored, Duration::from_secs(args.timeout.into())).await
}

/// `restored` has the spec and the labels of the new resource.
pub(super) async fn begin(
    cluster: &Cluster,
    args: &RestoreArgs,
    old: &ZkEnsemble,
    mut restored: ZkEnsemble,
) -> anyhow::Result<()> {
    let name = old.name();
    if let Some(recovery) = restored.spec.bootstrap.as_mut().and_then(|bootstrap| bootstrap.backup.as_mut()) {
        recovery.replaces = old.uid();
    }
    // Helm and Argo CD know the resource by its other annotations. These are requests to the old ensemble.
    let mut annotations = old.annotations().clone();
    annotations.retain(|key, _| !key.starts_with("zkensemble.dev/") && key != KUBECTL_RESTARTED_AT);
    restored.metadata.annotations = Some(annotations);
    restored.metadata.owner_references.clone_from(&old.metadata.owner_references);
    try_out(cluster, &restored).await?;
    restored.metadata.managed_fields.clone_from(&old.metadata.managed_fields);

    let warning = format!(
        "\nAll members of {}/{name} stop, and start again with that data. Each client loses its session.\n\
         The members retain the present data until you discard it.\n\
         Stop the applications first, and suspend Argo CD or Flux if one applies the ensemble.\n",
        cluster.namespace()
    );
    ask(old, &warning, args.confirm.as_deref())?;

    let saved = json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": saved_restore(name) }, "data": { KEY: json!(restored).to_string() },
    });
    let params = PatchParams::apply(MANAGER).force();
    cluster
        .api::<ConfigMap>()
        .patch(&saved_restore(name), &params, &Patch::Apply(saved))
        .await
        .map_err(explained)?;
    carry_out(cluster, &restored, Duration::from_secs(args.timeout.into())).await
}

/// Checks that the API server would take `restored`. It looks for the name only after its validation and admission.
async fn try_out(cluster: &Cluster, restored: &ZkEnsemble) -> anyhow::Result<()> {
    let params = PostParams { dry_run: true, field_manager: Some(MANAGER.to_owned()) };
    match cluster.api::<ZkEnsemble>().create(&params, restored).await {
        Err(kube::Error::Api(status)) if status.is_already_exists() => Ok(()),
        other => other
            .map(drop)
            .map_err(explained)
            .context("the cluster would refuse the restored ensemble, so nothing was changed"),
    }
}

async fn carry_out(cluster: &Cluster, restored: &ZkEnsemble, limit: Duration) -> anyhow::Result<()> {
    let name = restored.name();
    let present = cluster.api::<ZkEnsemble>().get_opt(name).await.map_err(explained)?;
    if present.is_none_or(|present| present.replaced_uid() != restored.replaced_uid()) {
        eprintln!("stopping the members. If this is interrupted, {REPEAT}");
        let stopped = timeout(limit, stop(cluster, restored)).await;
        let late = || {
            format!(
                "the old ensemble has not stopped: see `kubectl get zke,pods -l {INSTANCE}={name}`, and {REPEAT}"
            )
        };
        stopped.with_context(late)?.context(REPEAT)?;

        let params = PostParams { dry_run: false, field_manager: Some(MANAGER.to_owned()) };
        let mut new = restored.clone();
        new.metadata.managed_fields = None;
        let created = cluster.api::<ZkEnsemble>().create(&params, &new).await.map_err(explained);
        created.context(
            "the ensemble was not created again: suspend each tool that applies it, and repeat the command",
        )?;
    }
    return_fields(cluster, restored).await.context(REPEAT)?;
    delete::<ConfigMap>(cluster, &saved_restore(name), &DeleteParams::default()).await?;
    eprintln!("from here on, the operator goes on even if you end this command");

    let ready = timeout(limit, wait_until_ready(cluster, name)).await;
    let ready = ready.with_context(|| format!("the restore goes on: see {}", hint(restored, "status")))??;
    let tree = ready.status.as_ref().and_then(|status| status.restore.as_ref()?.tree.as_ref());
    let data = tree.map(|tree| format!(", with {} znodes at {}", tree.nodes, tree.zxid)).unwrap_or_default();
    println!("{}", Plain(&format!("{name} is restored{data}")));
    println!(
        "the members retain the data from before as replaced-{}: see {}",
        Plain(restored.replaced_uid().unwrap_or_default()),
        hint(restored, "aside")
    );
    Ok(())
}

/// Gives each field back to the manager that had it in the old resource. The creator of a resource gets all its fields, and
/// Helm or a server-side apply could then neither change nor remove them.
async fn return_fields(cluster: &Cluster, restored: &ZkEnsemble) -> anyhow::Result<()> {
    const ATTEMPTS: usize = 10;

    let is_of_status = |entry: &ManagedFieldsEntry| entry.subresource.as_deref() == Some("status");
    let earlier: Vec<_> = restored.managed_fields().iter().filter(|entry| !is_of_status(entry)).collect();
    for _ in 0..ATTEMPTS {
        // The operator may have written the new status already.
        let present = cluster.get(restored.name()).await?.metadata;
        let of_status = present.managed_fields.iter().flatten().filter(|entry| is_of_status(entry));
        let entries: Vec<_> = earlier.iter().copied().chain(of_status).collect();
        let patch =
            json!({ "metadata": { "resourceVersion": present.resource_version, "managedFields": entries } });
        match cluster.patch(restored.name(), &patch).await {
            Err(kube::Error::Api(status)) if status.is_conflict() => {}
            other => return other.map(drop).map_err(explained),
        }
    }
    bail!("{} is being changed by others all the time", restored.name())
}

/// Deletes the old resource and its processes, and what the operator remembers of its data.
async fn stop(cluster: &Cluster, restored: &ZkEnsemble) -> anyhow::Result<()> {
    let name = restored.name();
    let preconditions =
        Preconditions { uid: restored.replaced_uid().map(str::to_owned), resource_version: None };
    delete::<ZkEnsemble>(cluster, name, &DeleteParams::orphan().preconditions(preconditions)).await?;

    // The agent goes first, because it copies the last writes from the members when it stops.
    let agent = cluster.api::<Deployment>().get_opt(&backup_deployment(name)).await.map_err(explained)?;
    if let Some(agent) = agent.filter(|agent| has_labels_of(name, agent.meta())) {
        delete::<Deployment>(cluster, &agent.name_any(), &DeleteParams::foreground()).await?;
    }
    delete_orphans::<StatefulSet>(cluster, restored).await?;
    delete_orphans::<ConfigMap>(cluster, restored).await
}

/// Deletes the objects of this kind that the old resource has left. The CA stays, because the clients' pods mount it.
async fn delete_orphans<K>(cluster: &Cluster, restored: &ZkEnsemble) -> anyhow::Result<()>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + k8s_openapi::Resource
        + Clone
        + Debug
        + DeserializeOwned,
{
    let labelled = ListParams::default().labels(&format!("{INSTANCE}={}", restored.name()));
    for object in cluster.api::<K>().list(&labelled).await.map_err(explained)? {
        // An object with an owner belongs to a resource that another tool has created meanwhile.
        let is_left = object.owner_references().is_empty()
            && was_made_for(restored, ObjectKind::of::<K>(), object.meta());
        if is_left && object.name_any() != client_ca_name(restored.name()) {
            delete::<K>(cluster, &object.name_any(), &DeleteParams::foreground()).await?;
        }
    }
    Ok(())
}

/// Returns when the object is gone.
async fn delete<K>(cluster: &Cluster, name: &str, params: &DeleteParams) -> anyhow::Result<()>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + DeserializeOwned,
{
    let api = cluster.api::<K>();
    let Some(object) = api.get_opt(name).await.map_err(explained)? else { return Ok(()) };
    match api.delete(name, params).await {
        Err(kube::Error::Api(status)) if status.is_not_found() => return Ok(()),
        other => other.map_err(explained)?,
    };
    while api.get_opt(name).await.map_err(explained)?.is_some_and(|present| present.uid() == object.uid()) {
        sleep(POLL).await;
    }
    Ok(())
}

/// Prints each new message of the restore.
async fn wait_until_ready(cluster: &Cluster, name: &str) -> anyhow::Result<ZkEnsemble> {
    let mut told = String::new();
    loop {
        let ensemble = cluster.get(name).await?;
        let status = ensemble.status.clone().unwrap_or_default();
        if let Some(skipped) =
            status.condition(ConditionType::Restored).filter(|condition| condition.holds() == Some(false))
        {
            bail!("{name} has not restored anything: {}", skipped.message);
        }
        if status.is_true(ConditionType::Ready) {
            return Ok(ensemble);
        }

        if let Some(progress) =
            status.condition(ConditionType::Progressing).filter(|progress| progress.message != told)
        {
            told.clone_from(&progress.message);
            eprintln!("{}", Plain(&told));
        }
        sleep(POLL).await;
    }
}
