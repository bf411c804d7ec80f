//! Carries out the [`BalancerStep`] for a Service of the type `LoadBalancer`.

use k8s_openapi::api::core::v1::Service;
use kube::api::{Api, DeleteParams, DynamicObject, Patch, PatchParams, PostParams, Preconditions};
use tracing::info;
use zk_plan::template::objects::{BalancerStep, MANAGER, Manifest};

use super::Error;
use super::apply::Applier;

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

        match BalancerStep::towards(wanted, live.as_ref()) {
            BalancerStep::Apply(manifest) => Ok(manifest),
            BalancerStep::Withdraw(patch) => {
                let params =
                    PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
                let withdrawn = services.patch(name, &params, &Patch::Merge(patch)).await?;
                let finalizers = withdrawn.metadata.finalizers.unwrap_or_default();
                Err(Error::BalancerWaits { name: name.clone(), finalizers })
            }
            BalancerStep::Wait(finalizers) => Err(Error::BalancerWaits { name: name.clone(), finalizers }),
            BalancerStep::Replace { trial, successor } => {
                self.try_creation(&trial).await?;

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

    /// Checks by a dry run that no quota or admission policy refuses the Service. Its clients would otherwise be left without one.
    async fn try_creation(&self, manifest: &Manifest) -> Result<(), Error> {
        let object: DynamicObject = serde_json::from_value(manifest.body.clone()).map_err(Error::Object)?;
        let dry_run = PostParams { dry_run: true, ..PostParams::default() };
        match self.api(manifest.kind).create(&dry_run, &object).await {
            Ok(_) => Ok(()),
            // The API server looks at the name last, so all other checks have passed.
            Err(kube::Error::Api(status)) if status.is_already_exists() => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}
