//! The requests that change a member. They need the token of its ensemble.

use std::time::Duration;

use hyper::Method;
use serde_json::{Value, json};
use zk_member_api::{AdminAction, TextOrList, Version};
use zk_plan::{MemberId, MembershipChange, Step};

use super::http::{ProbeError, Question};
use super::tls::MemberTls;

/// The request for `step`, and the member that gets it. None for a step that the platform carries out.
#[must_use]
pub fn action_for(step: &Step) -> Option<(MemberId, AdminAction)> {
    Some(match step {
        Step::Resign { member, successor, .. } => {
            (*member, AdminAction::Resign { successor: Some((*successor).into()) })
        }
        Step::Reconfigure { leader, change, version, .. } => {
            let (joining, leaving) = match change {
                MembershipChange::Join { server, .. } => (Some(TextOrList::Text(server.clone())), None),
                MembershipChange::Leave { member } => (None, Some(TextOrList::Text(member.to_string()))),
            };
            let version = Some(Version::Text(version.to_string()));
            (*leader, AdminAction::Reconfig { joining, leaving, members: None, version })
        }
        Step::Fence { member, reason } => (*member, AdminAction::Fence { reason: reason.clone() }),
        Step::Unfence { member, reason } => (*member, AdminAction::Unfence { reason: reason.clone() }),
        Step::Trust { member, .. } => (*member, AdminAction::Trust {}),
        Step::Resync { member, reason } => (*member, AdminAction::Resync { reason: reason.clone() }),
        Step::Initialize { member, beside, without, .. } => {
            let without = without.iter().copied().map(Into::into).collect();
            (*member, AdminAction::Initialize { beside: beside.map(Into::into), without, assume_new: false })
        }
        Step::BoundVote { member, bound } => {
            (*member, AdminAction::BoundVote { epoch: bound.epoch.try_into().ok()?, zxid: bound.zxid })
        }
        Step::Promote { member, members, version } => {
            (*member, AdminAction::Promote { members: members.clone(), version: *version })
        }
        Step::AllowSelfRepair { member, alone } => (*member, AdminAction::Heal { alone: *alone }),
        Step::Zone { member, zone } => (*member, AdminAction::Zone { name: zone.clone() }),
        Step::Record { .. }
        | Step::Start { .. }
        | Step::Restart { .. }
        | Step::Remove { .. }
        | Step::Replace { .. }
        | Step::Move { .. }
        | Step::Reschedule { .. }
        | Step::Expand { .. } => return None,
    })
}

/// How long to wait for the result. The member continues its work even if the operator stops waiting.
fn limit(action: &AdminAction) -> Duration {
    match action {
        AdminAction::Initialize { beside: None, .. }
        | AdminAction::BoundVote { .. }
        | AdminAction::Fence { .. }
        | AdminAction::Unfence { .. }
        | AdminAction::Trust { .. }
        | AdminAction::Purge { .. }
        | AdminAction::Connect { .. }
        | AdminAction::Heal { .. }
        | AdminAction::Zone { .. } => Duration::from_secs(5),
        // These may take longer: a successor may have to catch up, a quorum has to log a change, a disk has to be
        // measured or cleared, or the member waits for others that are gone.
        AdminAction::Initialize { beside: Some(_), .. }
        | AdminAction::Promote { .. }
        | AdminAction::Resign { .. }
        | AdminAction::Reconfig { .. }
        | AdminAction::Resync { .. }
        | AdminAction::Discard { .. }
        | AdminAction::Drain {} => Duration::from_secs(15),
    }
}

/// Sends `action` to the member whose admin server listens on `host:port`, and waits for the result. With `tls`, the token
/// is sent only after the member has shown its certificate.
///
/// # Errors
/// The member refused, and the error has its message. Or it did not answer in time, and may or may not have done it.
pub async fn action(
    host: &str,
    port: u16,
    tls: Option<&MemberTls>,
    token: &str,
    action: &AdminAction,
) -> Result<Value, ProbeError> {
    let path = format!("/acts/{}", action.name());
    let body = json!(action).to_string().into();
    let question = Question { host, port, tls, method: Method::POST, path: &path, token: Some(token), body };
    question.json(limit(action)).await
}

#[cfg(test)]
mod tests {
    use zk_plan::Zxid;

    use super::*;

    #[test]
    fn a_change_of_the_members_is_asked_of_the_leader_for_the_version_it_was_decided_on() {
        let step = |change| Step::Reconfigure {
            leader: MemberId(2),
            change,
            version: Zxid(0x1_0000_0005),
            reason: String::new(),
        };
        let server = "server.4=zoo-3:2888:3888:observer;0.0.0.0:2181".to_owned();
        let asked = |change| {
            let (member, action) = action_for(&step(change)).expect("an admin action");
            (member, action.name(), json!(action))
        };
        let joins =
            asked(MembershipChange::Join { member: MemberId(4), voter: false, server: server.clone() });
        let body = json!({ "act": "reconfig", "joining": server, "version": "0x100000005" });
        assert_eq!(joins, (MemberId(2), "reconfig", body));
        let leaves = asked(MembershipChange::Leave { member: MemberId(3) });
        assert_eq!(
            leaves,
            (MemberId(2), "reconfig", json!({ "act": "reconfig", "leaving": "3", "version": "0x100000005" }))
        );
    }
}
