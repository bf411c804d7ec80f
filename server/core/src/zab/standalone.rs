//! A standalone server: what is durable here is committed (upstream `ZooKeeperServer` without a quorum).
//!
//! [`Primary`] orders the writes, as it does for a leader. This role only commits them when the disk has them.
//!
//! It drops the transactions that `Primary` returns for a leader to propose, because they are in the log
//! already.

use super::member::{Ctx, RoleResult};
use super::primary::Primary;
use crate::input::{ClientCommand, ConnId};
use crate::job::{JobId, PreparedTxn};
use crate::time::Instant;

/// The standalone role. Zxids go on where the log ends, into the next epoch when the counter runs out.
#[derive(Debug)]
pub(crate) struct Standalone {
    pub primary: Primary,
}

impl Standalone {
    /// Begins to serve. Everything in the log is committed, because there are no other members.
    pub(crate) fn start(ctx: &mut Ctx<'_>) -> Self {
        ctx.member.journal.commit_to(ctx.member.journal.durable());
        ctx.apply_all();

        // A commit needs the fsync (`durable`). New zxids follow all that was handed to the disk (`appended`).
        let last = ctx.member.journal.appended();
        // The tree fits its files, or a person has accepted it. Only a later digest raises a suspicion.
        let compared_at = ctx.member.compares_trees().then_some(last);
        ctx.member.data_state.clear_suspicion(compared_at);

        let primary = Primary::new(ctx, last);
        ctx.serve_history_alone();
        ctx.lead_secret([]);
        let takes_clients = true;
        ctx.start_serving(last.epoch(), takes_clients);
        Self { primary }
    }

    pub(crate) fn client(&mut self, ctx: &mut Ctx<'_>, conn: ConnId, command: ClientCommand) -> RoleResult {
        // There is no heartbeat, and a busy server gets no tick.
        if matches!(command, ClientCommand::CreateSession { .. } | ClientCommand::Reattach { .. }) {
            ctx.lead_secret([]);
        }

        // A request or the resumption of a session must follow all earlier writes, so it cannot overtake the job. The long
        // request is then prepared here, at once.
        if command.is_ordered() {
            self.primary.submit_long_now(ctx)?;
        }
        self.primary.client(ctx, conn, command)?;
        Ok(())
    }

    /// Commits and applies what has become durable.
    pub(crate) fn durable(&mut self, ctx: &mut Ctx<'_>) -> RoleResult {
        ctx.member.journal.commit_to(ctx.member.journal.durable());
        let applied = ctx.apply_committed();
        self.primary.applied(ctx, &applied)
    }

    /// Appends the long request that a job has prepared. The server's own requests have waited for the job, and come before the
    /// next long request.
    pub(crate) fn prepared(&mut self, ctx: &mut Ctx<'_>, job: JobId, made: PreparedTxn) -> RoleResult {
        self.primary.prepared(ctx, job, made);
        self.tick(ctx)
    }

    pub(crate) fn tick(&mut self, ctx: &mut Ctx<'_>) -> RoleResult {
        self.primary.submit_due(ctx, ctx.now.mono)?;
        Ok(())
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.primary.next_expiry().into_iter().chain(self.primary.next_cleanup()).min()
    }

    pub(crate) fn session_count(&self) -> u64 {
        self.primary.session_count()
    }
}
