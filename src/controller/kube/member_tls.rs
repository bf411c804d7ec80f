//! How the operator recognises a member before it sends its token.

use k8s_openapi::api::core::v1::Secret;
use kube::api::Api;
use zk_crd::ZkEnsemble;
use zk_plan::template::objects::admin_secret;
use zk_plan::{AUTHORITY, Address, CERTIFICATE, Layout, MemberId};
use zk_probe::MemberTls;

use super::context::StepContext;
use super::observation::ClusterObservation;
use super::{Cluster, Error};

impl StepContext<'_> {
    /// TLS to the admin port of `member`. None if its pod was made from a template without TLS for this port.
    ///
    /// # Errors
    /// The Secret with the member's certificate cannot be read.
    pub(super) async fn member_tls(
        &self,
        observation: &ClusterObservation,
        member: MemberId,
    ) -> Result<Option<MemberTls>, Error> {
        // While it observes the old ensemble, it shows the certificate for that one.
        let follows = observation
            .observed
            .members
            .get(&member)
            .and_then(|member| Some(member.server_status.as_ref()?.following))
            == Some(true);
        let old = self.ensemble.spec.old_ensemble().and_then(|old| old.tls.as_ref()).filter(|_| follows);
        let secret = observation
            .pods
            .get(&member)
            .and_then(admin_secret)
            .map(|own| old.map_or(own, |old| &old.secret_name));
        self.cluster.member_tls(self.ensemble, &observation.observed.layout, member, secret).await
    }
}

impl Cluster {
    /// TLS to the admin port of a member that shows the certificate of `secret`.
    pub(super) async fn member_tls(
        &self,
        ensemble: &ZkEnsemble,
        layout: &Layout,
        member: MemberId,
        secret: Option<&str>,
    ) -> Result<Option<MemberTls>, Error> {
        let Some(secret) = secret else { return Ok(None) };
        let Address { name, host, .. } = layout.address(ensemble.name(), member);
        let wrong =
            |detail: String| Error::Certificate { pod: name.clone(), secret: secret.to_owned(), detail };
        let secrets: Api<Secret> =
            Api::namespaced(self.client.clone(), ensemble.metadata.namespace.as_deref().unwrap_or_default());
        let found = secrets.get_opt(secret).await?.ok_or_else(|| wrong("it does not exist".to_owned()))?;
        let files = found.data.unwrap_or_default();
        let file = |name| files.get(name).map(|content| content.0.as_slice()).unwrap_or_default();
        MemberTls::new(file(CERTIFICATE), file(AUTHORITY), &host).map(Some).map_err(wrong)
    }
}
