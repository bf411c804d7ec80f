//! What the status says if writes stay slow. [`Slowness`] finds the cause.

use zk_crd::Reason;
use zk_member_api::latency::{Measured, Slowness};

use super::finding::Fault;
use crate::membership::MemberId;
use crate::observation::view::MemberHealth;
use crate::reconcilers::context::ReconcileContext;

pub(super) fn fault(context: &ReconcileContext<'_>) -> Option<Fault> {
    let view = context.view;
    let joined = view.members.iter().filter(|member| member.health == MemberHealth::Joined);
    let measured = joined.filter_map(|member| {
        let status = member.server_status()?;
        let id = member.id.0.cast_signed();
        Some(Measured { id, votes: member.voter, leads: status.leads(), latency: &status.latency })
    });

    let slowness = Slowness::of(&measured.collect::<Vec<_>>(), view.membership.quorum())?;
    Some(Fault::new(Reason::WritesSlow, slowness.describe(&|id| context.pod(MemberId(id.cast_unsigned())))))
}
