//! Carries out the [`BalancerStep`] for a Service of the type `LoadBalancer`.

use k8s_openapi::api::core::v1::Service;
use kube::api::{Api, DeleteParams, Patch, PatchParams, PostParams, Preconditions};
use tracing::info;
use zk_plan::template::objects::{BalancerStep, MANAGER, Manifest};

use super::apply::Applier;
use super::{Error, api_message};

impl Applier {
    /// Clears the way for the load balancer `wanted`, and returns the manifest to apply at once.
    ///
    /// # Errors
    /// The previous load balancer is not gone yet, or the API server refused.
    pub(super) async fn prepare_balancer(&self, wanted: &Manifest) -> Result<Manifest, Error> {
        let name = &wanted.name;
        let services: Api<Service> = Api::namespaced(self.client.clone(), &self.namespace);
        // The cache may still show a type that the Service no longer has.
        let live = services.get_opt(name).await?;
        let waits = |why: String| Error::BalancerWaits { name: name.clone(), why };

        match BalancerStep::towards(wanted, live.as_ref()) {
            BalancerStep::Apply(manifest) => Ok(manifest),
            BalancerStep::Withdraw(patch) => {
                let params =
                    PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
                services.patch(name, &params, &Patch::Merge(patch)).await?;
                Err(waits("the cloud first has to remove the public one".to_owned()))
            }
            BalancerStep::Wait(finalizers) => {
                Err(waits(format!("it has the finalizer {}", finalizers.join(" and "))))
            }
            BalancerStep::Replace { trial, successor } => {
                let trial: Service = serde_json::from_value(trial.body).map_err(Error::Object)?;
                try_creation(&services, &trial).await.map_err(|error| waits(api_message(&error)))?;

                // Only the version that was read is known to have no finalizer.
                let read = live.unwrap_or_default().metadata;
                let unchanged = Preconditions { uid: read.uid, resource_version: read.resource_version };
                services.delete(name, &DeleteParams::default().preconditions(unchanged)).await?;
                info!(
                    namespace = self.namespace,
                    ensemble = self.ensemble,
                    name,
                    "Service deleted, to create it as a load balancer"
                );
                Ok(successor)
            }
        }
    }
}

/// Checks by a dry run that no quota or admission policy refuses the Service. Its clients would otherwise be left without one.
async fn try_creation(services: &Api<Service>, service: &Service) -> Result<(), kube::Error> {
    let dry_run = PostParams { dry_run: true, ..PostParams::default() };
    match services.create(&dry_run, service).await {
        Ok(_) => Ok(()),
        // The API server looks at the name last, so all other checks have passed.
        Err(kube::Error::Api(status)) if status.is_already_exists() => Ok(()),
        Err(error) => Err(error),
    }
}
