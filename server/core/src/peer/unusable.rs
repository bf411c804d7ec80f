//! A member whose data cannot be used, and that waits for an operator (`data.unusable=wait`).
//!
//! An operator cannot send requests to a process that has ended. So this one stays: it takes part in nothing, reports
//! what is wrong, and accepts the same requests as any other. [`Act::Resync`](crate::acts::Act::Resync) replaces the
//! data, under the same rules as always.

use std::sync::Arc;

use super::{CtxParts, Peer, RoleState};
use crate::effect::HaltReason;
use crate::role::Role;

impl Peer {
    /// What was read from disk cannot be used because of `why`.
    pub(super) fn found_unusable(&mut self, parts: &mut CtxParts<'_>, why: String) {
        let leaderless = self.base.config.membership.is_none();
        if !self.base.config.wait_unusable || leaderless || self.drain.is_some() {
            return self.halt(parts, HaltReason::CorruptData(why));
        }
        if !matches!(self.role, RoleState::Loading) {
            // The member reads its disk again, as after a start. If only writes fail, that finds no fault, and the member would
            // vote and fail again at once. That can keep the others from electing a leader, so it rests first.
            return self.give_up(parts, &why);
        }
        self.waiting.refuse_all(parts.out);
        self.kept_votes.clear();
        self.base.journal.mark_dirty();
        self.role = RoleState::Unusable(why.into());
        self.role_changed(parts.out, Role::Unusable, self.base.epochs().current);
        self.begin_act(parts);
    }

    /// What is wrong with the data, while this member takes part in nothing because of it.
    pub(super) fn unusable(&self) -> Option<Arc<str>> {
        match &self.role {
            RoleState::Unusable(why) => Some(Arc::clone(why)),
            _ => None,
        }
    }
}
