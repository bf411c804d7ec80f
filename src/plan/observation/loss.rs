//! Why a member stays away until a user acts or a node returns.
//!
//! The status and the requests of users act on a loss at once. Only a pod that cannot stop is [`Process::Lost`], and only then does a
//! rollout go on without it.

use zk_crd::ZkEnsemble;

use super::observed::{Observed, Process};
use crate::membership::MemberId;

/// What a member has lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss<'a> {
    /// This node does not answer, and another one could use the volume.
    Node(&'a str),
    /// This node does not answer, and no other one can use the volume. The pod may still run there.
    CutOff(&'a str),
    /// No node has this, which the volume needs.
    Stranded(&'a str),
    /// Its node cannot mount the volume, for this cause.
    Unmounted(&'a str),
}

/// The command that declares `nodes` to be off. Kubernetes then deletes their pods, and detaches their volumes at once. After
/// `kubectl delete node`, it would keep the volumes attached for six more minutes.
#[must_use]
pub fn out_of_service_command(nodes: &str) -> String {
    format!("kubectl taint node {nodes} node.kubernetes.io/out-of-service=nodeshutdown:NoExecute")
}

impl<'a> Loss<'a> {
    /// `is_heard`: the member answers the operator, or the leader counts it as synced.
    pub(super) fn of(id: MemberId, observed: &'a Observed, is_heard: bool) -> Option<Self> {
        let member = observed.members.get(&id)?;
        let down = member.node.as_ref().filter(|node| node.is_down && !is_heard);
        match (&member.process, observed.volume_limits.cut_off.get(&id), down) {
            (_, Some(node), _) if !is_heard => Some(Self::CutOff(node)),
            (Process::Lost { node }, ..) => Some(Self::Node(node)),
            (.., Some(node)) => Some(Self::Node(&node.name)),
            (Process::Stranded { needs }, ..) => Some(Self::Stranded(needs)),
            (Process::Failed { detail }, ..) if observed.volume_limits.unmounted.contains(&id) => {
                Some(Self::Unmounted(detail))
            }
            (Process::Running | Process::Terminating | Process::Failed { .. }, ..) => None,
        }
    }

    /// A message about `pod`, with what the user can do.
    pub(super) fn describe(self, ensemble: &ZkEnsemble, pod: &str) -> String {
        let replace = format!("run `{} replace {} {pod}`", ensemble.plugin(), ensemble.name());
        match self {
            Self::Node(node) => format!(
                "{pod} was on node {node}, which does not answer: bring the node back, or turn it off and run `{}`",
                out_of_service_command(node)
            ),
            Self::CutOff(node) => format!(
                "{pod} and its volume are on node {node}, which does not answer: bring the node back, or {replace} if it is gone for good"
            ),
            Self::Stranded(needs) => format!(
                "the volume of {pod} needs a node with {needs}, and the cluster has none: {replace} to give the member a new volume"
            ),
            Self::Unmounted(cause) => {
                format!("the volume of {pod} cannot be mounted ({cause}): {replace} if it is gone for good")
            }
        }
    }
}
