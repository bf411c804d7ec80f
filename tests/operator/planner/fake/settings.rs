//! The settings that the members of the fake ensemble reload. `maxCnxns` stands for all of them.

use zk_crd::ConditionType;
use zk_plan::{MemberId, ReloadStatus};

use super::{Fake, FakeMember, State, TICK};
use crate::planned::Plan;

/// A value that the resource accepts and servers do not.
pub(crate) const REFUSED: &str = "666";
const KEY: &str = "maxCnxns";

impl Fake {
    pub(crate) fn limit_connections(&mut self, value: &str) {
        self.spec().config.insert(KEY.to_owned(), value.to_owned());
        self.record_memory_limit();
    }

    /// A member reads its file when it starts, and now and then. Returns whether it refuses the file.
    pub(super) fn read_settings(&mut self, id: MemberId) -> bool {
        let due = (self.now.as_second() / TICK).unsigned_abs() % 5 == id.0 % 5;
        let Some(member) = self.members.get_mut(&id) else { return false };
        if let Some(file) = self.files.get(&member.revision)
            && (due || matches!(member.state, State::Booting(_)))
        {
            member.refuses = file.0[KEY] == REFUSED;
            if !member.refuses {
                member.settings = file.clone();
            }
        }
        member.refuses
    }

    /// Writes the file of the target revision. An ensemble is ready only if each member has the value of the resource.
    pub(super) fn write_settings(&mut self, planned: &Plan) {
        self.files.insert(planned.objects.revision.clone(), planned.settings.clone());
        let wanted = self.ensemble.spec.config.get(KEY).map_or("", String::as_str);
        let has = |id| {
            self.members
                .get(&id)
                .and_then(|member| member.settings.0.get(KEY))
                .is_none_or(|has| has == wanted)
        };
        let ready = planned.status.is_true(ConditionType::Ready) && !self.ensemble.spec.hibernate;
        assert!(
            !ready || planned.membership.ids().all(has),
            "ready without the settings:\n{}",
            self.picture()
        );
    }
}

impl FakeMember {
    pub(super) fn reload_status(&self) -> ReloadStatus {
        let refused_at = self.refuses.then(|| "zoo.cfg:7".to_owned());
        ReloadStatus { settings: self.settings.0.clone(), refused_at, needs_restart: Vec::new() }
    }
}
