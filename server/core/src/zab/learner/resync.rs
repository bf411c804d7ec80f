//! Proves the data that a member got from a leader in a [resync](crate::recovery::resync).
//!
//! Until the leader's snapshot is durable, that member has no history and no vote of its own, like one that lost its disk
//! (invariant 9). Then it takes part again, but serves no clients until its tree has the digest that the leader sent with a
//! transaction after the snapshot. That transaction is the creation of a probe session, which the member asks
//! for itself, so that the resync also ends in an ensemble without writes. If the leader sends no comparable
//! digest, the member accepts the data. A member that becomes leader meanwhile counts as proven, because the
//! others compare themselves with it.

use std::sync::Arc;

use bytes::Bytes;
use zk_jute::{OpCode, SessionId};

use super::Learner;
use crate::recovery::resync::{ResyncPhase, ResyncVerdict};
use crate::zab::member::Ctx;
use crate::zab::packets::ForwardedRequest;

/// The timeout of the probe session in ticks. The leader closes that session if this member is gone.
const PROBE_TICKS: u64 = 10;

impl Learner {
    /// Serves, or opens the probe session if the data must be proven first.
    pub(super) fn serve_if_proven(&mut self, ctx: &mut Ctx<'_>) {
        if !ctx.member.is_proving_resync() {
            return self.start_serving(ctx);
        }

        let session = {
            let tree = ctx.member.shared.tree.read();
            self.sessions.next_id(ctx.member.shared.session_tag(), |id| tree.session_timeout(id).is_some())
        };
        let timeout_ms = i32::try_from(ctx.member.ticks_ms(PROBE_TICKS)).unwrap_or(i32::MAX);
        self.request(ctx, session, OpCode::CreateSession, Bytes::copy_from_slice(&timeout_ms.to_be_bytes()));

        if let Some(resync) = &mut ctx.member.resync {
            resync.phase = ResyncPhase::Comparing;
            resync.probe = Some(session);
        }
    }

    /// Acts on the `verdict`, which `Resync::applied` sets when it applies the creation of the probe session, and closes that
    /// session.
    pub(super) fn conclude_resync(&mut self, ctx: &mut Ctx<'_>) {
        let Some(resync) = &mut ctx.member.resync else { return };
        let Some(verdict) = resync.verdict.take() else { return };
        let Some(session) = resync.probe.take() else { return };

        match verdict {
            ResyncVerdict::Proven => self.start_serving(ctx),
            ResyncVerdict::Differs(why) => {
                // The member goes on following, and serves no clients. It compares again when it next joins a leader.
                resync.phase = ResyncPhase::Failed;
                resync.error = Some(why);
            }
        }

        self.request(ctx, session, OpCode::CloseSession, Bytes::new());
    }

    /// Sends the leader a request that no client made.
    fn request(&self, ctx: &mut Ctx<'_>, session: SessionId, op: OpCode, body: Bytes) {
        // The creation has the xid 0, like that of a client's session. The close is the session's first request.
        let cxid = i32::from(op != OpCode::CreateSession);
        let request = ForwardedRequest { session, cxid, op: op as i32, body, auth: Arc::default() };
        self.send(ctx, request.encode());
    }
}
