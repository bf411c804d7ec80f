//! How the operator recognises a member before it sends its token.

use k8s_openapi::api::core::v1::Secret;
use kube::api::Api;

use super::Error;
use super::context::PassContext;
use super::seen::Seen;
use crate::plan::objects::admin_secret;
use crate::plan::{AUTHORITY, CERTIFICATE, MemberId};
use crate::probe::MemberTls;

impl PassContext<'_> {
    /// TLS to the admin port of `member`. None if its pod was made from a template without TLS for this port.
    ///
    /// # Errors
    /// The Secret with the member's certificate cannot be read.
    pub(super) async fn member_tls(&self, seen: &Seen, member: MemberId) -> Result<Option<MemberTls>, Error> {
        let Some(secret) = seen.pods.get(&member).and_then(admin_secret) else { return Ok(None) };
        let wrong =
            |detail: String| Error::Certificate { member: member.0, secret: secret.to_owned(), detail };
        let secrets: Api<Secret> = Api::namespaced(self.cluster.client.clone(), self.namespace());
        let found = secrets.get_opt(secret).await?.ok_or_else(|| wrong("it does not exist".to_owned()))?;
        let files = found.data.unwrap_or_default();
        let file = |name| files.get(name).map(|content| content.0.as_slice()).unwrap_or_default();
        let host = seen.observed.layout.address(self.ensemble.name(), member).host;
        MemberTls::new(file(CERTIFICATE), file(AUTHORITY), &host).map(Some).map_err(wrong)
    }
}
