//! Why a reconcile fails.

use std::time::Duration;

use zk_probe::ProbeError;

use super::taken::NameConflict;

/// Why a reconcile ended early. The operator tries again.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The API server refused, or did not answer.
    #[error("{}", api_message(.0))]
    Kube(#[from] kube::Error),
    /// The reconcile took too long and was cancelled.
    #[error("the reconcile took more than {} s: the API server does not answer", .0.as_secs())]
    Overdue(Duration),
    /// This version cannot read the resource. The status says why.
    #[error("the resource cannot be read: its condition Ready says why")]
    Unreadable,
    /// The text of an object is not valid for its kind.
    #[error("an object is not what its kind should be: {0}")]
    Object(#[source] serde_json::Error),
    /// Another object has a name that the ensemble needs.
    #[error("{0}")]
    NameTaken(NameConflict),
    /// An object of a deleted resource with the same name still exists.
    #[error("the {kind} {name} of a deleted resource of this name is not gone yet")]
    StillLeaving { kind: &'static str, name: String },
    /// An object of an earlier resource with the same name cannot get this one as its owner.
    #[error(
        "the operator cannot adopt the {kind} {name}, so it does not manage the ensemble: {}",
        api_message(source)
    )]
    Adoption { kind: &'static str, name: String, source: kube::Error },
    /// A Service is to be created again as a load balancer, and still serves its clients as it is.
    #[error("the Service {name} waits to become a load balancer: {why}")]
    BalancerWaits { name: String, why: String },
    /// A member refused a request, or did not answer.
    #[error("{pod}: {source}")]
    Action { pod: String, source: ProbeError },
    /// There is no way to check who a member is, so no token is sent to it.
    #[error("{pod}: Secret {secret}, whose certificate it shows: {detail}")]
    Certificate { pod: String, secret: String, detail: String },
    /// A volume cannot be changed.
    #[error("volume {name}: {}", api_message(source))]
    Volume { name: String, source: kube::Error },
    /// The system has no random data for a token.
    #[error("no token for admin actions on the members: {0}")]
    Random(#[from] std::io::Error),
    /// The record of the members cannot be read, because it was edited.
    #[error("ConfigMap {name} holds a record that cannot be read: {source}")]
    Record { name: String, source: serde_json::Error },
}

/// The message of the API server, without the rest of its answer.
#[must_use]
pub fn api_message(error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) if !status.message.is_empty() => status.message.clone(),
        other => other.to_string(),
    }
}

impl Error {
    /// The error's name for events and metrics.
    #[must_use]
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Kube(_) => "RequestFailed",
            Self::Overdue(_) => "PassOverdue",
            Self::Unreadable => "Invalid",
            Self::Object(_) => "InvalidObject",
            Self::NameTaken(_) => "NameTaken",
            Self::StillLeaving { .. } => "StillLeaving",
            Self::Adoption { .. } => "AdoptionFailed",
            Self::BalancerWaits { .. } => "BalancerWaits",
            Self::Action { .. } | Self::Certificate { .. } => "ActFailed",
            Self::Volume { .. } => "VolumeNotChanged",
            Self::Random(_) => "NoToken",
            Self::Record { .. } => "InvalidRecord",
        }
    }
}
