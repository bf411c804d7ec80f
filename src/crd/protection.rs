//! The parts of `ZkEnsemble.spec` about encryption and about who may connect.

// The schema derive repeats each struct inside a function body, where `pub` has no effect.
#![allow(unreachable_pub)]

use kube::KubeSchema;
use kube::core::Rule;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use super::own_secrets;

const NOWHERE_MESSAGE: &str =
    "has no effect by itself: add client for TLS with clients. Members use TLS between them by default";
const ONE_ISSUER_MESSAGE: &str =
    "client and quorum name one Secret and two issuers: use two Secrets, or one issuer";
/// The API server gives the two `issuerRef`s different types, so the rule compares their fields.
const ONE_ISSUER: &str = "!has(self.client) || !has(self.quorum) || !has(self.client.issuerRef) || !has(self.quorum.issuerRef) || \
    !has(self.client.secretName) || !has(self.quorum.secretName) || \
    self.client.secretName != self.quorum.secretName || self.client.issuerRef.name == self.quorum.issuerRef.name && \
    self.client.issuerRef.kind == self.quorum.issuerRef.kind && self.client.issuerRef.group == self.quorum.issuerRef.group";
const NAMES_MESSAGE: &str = "dnsNames and ipAddresses have no effect on a certificate that you provide: add issuerRef, or remove secretName";
const ISSUER_HAS_SECRET: &str = "!has(self.issuerRef) || has(self.secretName)";
const ISSUER_MESSAGE: &str =
    "issuerRef needs secretName, the Secret into which cert-manager writes the certificate";
const CLIENT_AUTH_MESSAGE: &str = "the operator's CA issues no client certificates: set clientAuth to None, or name a Secret with your own CA \
    in secretName";
const NO_USERS_MESSAGE: &str =
    "has no effect by itself: set required to true, or name the SASL users in secretName";
const KEEPS_CHROOTS: &str = "has(oldSelf.secretName) || !has(self.secretName) || !self.required || \
    has(self.alsoAccept) && 'ZkNode' in self.alsoAccept";
const KEEPS_CHROOTS_MESSAGE: &str = "with secretName, members accept the passwords of ZkNodes only if alsoAccept has ZkNode: add that, or their applications are locked out";
/// The pattern for the name of a Secret.
const SECRET_NAME: &str = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$";

/// Where members use TLS. In local mode, a Secret is a directory with its name beside the file.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[x_kube(
    validation = Rule::new("has(self.client) || has(self.quorum)").message(NOWHERE_MESSAGE),
    validation = Rule::new(ONE_ISSUER).message(ONE_ISSUER_MESSAGE)
)]
pub struct TlsSpec {
    /// TLS with clients, on port 2281.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<ClientTlsSpec>,
    /// TLS between members. It is on by default, with a certificate from the operator's CA.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quorum: Option<QuorumTlsSpec>,
}

/// TLS with clients.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("has(self.issuerRef) || !has(self.secretName) || (!has(self.dnsNames) || size(self.dnsNames) == 0) && \
        (!has(self.ipAddresses) || size(self.ipAddresses) == 0)").message(NAMES_MESSAGE),
    validation = Rule::new(ISSUER_HAS_SECRET).message(ISSUER_MESSAGE),
    validation = Rule::new("has(self.secretName) || !has(self.clientAuth) || self.clientAuth == 'None'").message(CLIENT_AUTH_MESSAGE)
)]
pub struct ClientTlsSpec {
    /// The Secret with the certificate that members show to clients. Members accept client certificates that the CA in its `ca.crt`
    /// signed. Without this field, the operator issues the certificate, and publishes its CA in the ConfigMap `NAME.ca`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "secret_name")]
    pub secret_name: Option<String>,
    /// An issuer of cert-manager. With it, the operator requests a certificate for the names of members and Services, and
    /// cert-manager writes it into the Secret `secretName`. `zk-operator local` ignores it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer_ref: Option<IssuerRef>,
    /// Additional host names for a certificate from the operator or from `issuerRef`, such as those of load balancers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub dns_names: Vec<String>,
    /// IP addresses for a certificate from the operator or from `issuerRef`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub ip_addresses: Vec<String>,
    /// Whether clients have to present a certificate. With `Need` they must, with `Want` they may, and with `None` the members ask for
    /// none. The default is `Need` with `secretName`. Without it, only `None` is possible.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_auth: Option<ClientAuth>,
    /// Whether port 2181 still accepts clients without TLS.
    #[serde(default = "yes")]
    pub plaintext: bool,
}

impl ClientTlsSpec {
    /// `clientAuth`, or its default.
    #[must_use]
    pub fn client_auth(&self) -> ClientAuth {
        let default = if self.secret_name.is_some() { ClientAuth::Need } else { ClientAuth::None };
        self.client_auth.unwrap_or(default)
    }
}

/// Whether clients have to present a certificate. The values are those of upstream.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientAuth {
    /// Clients must present one.
    Need,
    /// Clients may present one.
    Want,
    /// Members ask for none.
    None,
}

/// TLS between members.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new(ISSUER_HAS_SECRET).message(ISSUER_MESSAGE))]
pub struct QuorumTlsSpec {
    /// With `false`, members use no TLS between them, so any server that reaches them can join, as Java servers must in a rollback. A
    /// change takes three rolling restarts, without an interruption.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// The Secret with the certificate that all members show to each other. It must be valid for their host names, for example with
    /// `*.NAME-headless.NAMESPACE.svc.cluster.local`, and `ca.crt` must be the CA that signed it. Without this field, the operator
    /// issues the certificate. Adding or removing the field takes two rolling restarts, without an interruption.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "secret_name")]
    pub secret_name: Option<String>,
    /// An issuer of cert-manager. With it, the operator requests a certificate for the members' names, and cert-manager writes it
    /// into the Secret `secretName`. `zk-operator local` ignores it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer_ref: Option<IssuerRef>,
}

/// An issuer, as in a Certificate of cert-manager.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct IssuerRef {
    /// The name of the cert-manager issuer.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// `Issuer` for one in the ensemble's namespace, `ClusterIssuer`, or the kind of an external issuer.
    #[serde(default = "issuer")]
    #[schemars(length(max = 63))]
    pub kind: String,
    /// API group of the issuer. Only external issuers have another one.
    #[serde(default = "cert_manager")]
    #[schemars(length(max = 253))]
    pub group: String,
}

/// How clients authenticate.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("has(self.secretName) || self.required").message(NO_USERS_MESSAGE),
    validation = Rule::new(KEEPS_CHROOTS).message(KEEPS_CHROOTS_MESSAGE)
)]
pub struct AuthSpec {
    /// The Secret whose key `jaas.conf` is a JAAS file, as for `java.security.auth.login.config`. The section `Server` of the file
    /// lists the SASL users. Members apply a change of the users without a restart. Without this field, there is no SASL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "secret_name")]
    pub secret_name: Option<String>,
    /// Whether members refuse anonymous clients. They accept the administrator, and the ways that `alsoAccept` lists. With `secretName`
    /// they also accept SASL, and without it the passwords of ZkNodes.
    #[serde(default)]
    pub required: bool,
    /// Ways to authenticate that satisfy `required` beside SASL. `ZkNode` is the password of a ZkNode of the ensemble, with the
    /// scheme `digest`. `Certificate` is a client certificate that the CA of `spec.tls.client` signed. ClickHouse and `zk-server
    /// proxy` need one of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 2))]
    pub also_accept: Vec<Login>,
}

impl AuthSpec {
    /// Whether `login` satisfies `required`.
    #[must_use]
    pub fn accepts(&self, login: Login) -> bool {
        // Without SASL users, applications have no other password.
        let is_implied = login == Login::ZkNode && self.secret_name.is_none();
        is_implied || self.also_accept.contains(&login)
    }
}

/// A login other than SASL. `ZkNode` is the password of a `ZkNode` of the ensemble, with the scheme `digest`. `Certificate` is a client
/// certificate that `ca.crt` of `spec.tls.client` signed.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum Login {
    ZkNode,
    Certificate,
}

/// The rules for `alsoAccept`, for the whole resource, each with its message.
const ALSO_ACCEPT: [(&str, &str); 4] = [
    (
        "size(self.spec.auth.alsoAccept) == 0 || self.spec.auth.required",
        "has no effect without required: true",
    ),
    (
        "!('Certificate' in self.spec.auth.alsoAccept) || has(self.spec.tls) && has(self.spec.tls.client) && \
         has(self.spec.tls.client.secretName) && (!has(self.spec.tls.client.clientAuth) || self.spec.tls.client.clientAuth != 'None')",
        "Certificate needs spec.tls.client with a secretName, and with the clientAuth Want or Need",
    ),
    (
        "!('ZkNode' in self.spec.auth.alsoAccept) || !has(self.spec.config) || !('DigestAuthenticationProvider.enabled' in self.spec.config) || \
         self.spec.config['DigestAuthenticationProvider.enabled'] == 'true'",
        "ZkNode needs the scheme digest: remove DigestAuthenticationProvider.enabled from spec.config",
    ),
    (
        "size(self.spec.auth.alsoAccept) == 0 || !has(self.spec.config) || !('enforce.auth.enabled' in self.spec.config || 'enforce.auth.schemes' in self.spec.config)",
        "replaces enforce.auth.enabled and enforce.auth.schemes: remove them from spec.config",
    ),
];

pub(super) fn also_accept_rule(number: usize) -> Rule {
    let (rule, message) = ALSO_ACCEPT[number];
    Rule::new(format!("!has(self.spec.auth) || !has(self.spec.auth.alsoAccept) || {rule}"))
        .message(message)
        .field_path(".spec.auth.alsoAccept")
}

/// Without `secretName`, `required` implies `alsoAccept: [ZkNode]`, and so has the conflicts of that value.
pub(super) fn implied_login_rule() -> Rule {
    let rule = "!has(self.spec.auth) || has(self.spec.auth.secretName) || !has(self.spec.config) || \
        !('enforce.auth.enabled' in self.spec.config || 'enforce.auth.schemes' in self.spec.config || \
        'DigestAuthenticationProvider.enabled' in self.spec.config && self.spec.config['DigestAuthenticationProvider.enabled'] != 'true')";
    let message = "without secretName, members demand the passwords of ZkNodes: remove enforce.auth.enabled, enforce.auth.schemes and \
        DigestAuthenticationProvider.enabled from spec.config";
    Rule::new(rule).message(message).field_path(".spec.auth")
}

fn yes() -> bool {
    true
}
fn issuer() -> String {
    "Issuer".to_owned()
}
fn cert_manager() -> String {
    "cert-manager.io".to_owned()
}

pub(super) fn secret_name(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "string",
        "minLength": 1,
        "maxLength": 253,
        "pattern": SECRET_NAME,
        "x-kubernetes-validations": [own_secrets::rule()],
    })
}
