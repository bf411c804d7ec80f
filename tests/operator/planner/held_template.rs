//! Tests which template a StatefulSet holds: it must create lost members from the template that the planner wants.

use zk_plan::template::objects::Component;
use zk_plan::{Ensemble, HeldTemplate, MemberId, PendingRestarts, Revision, Step};

use crate::fake::{Fake, Quality, State, ensemble};
use crate::planned::Plan;

/// The set of the voters.
struct Set {
    pending: PendingRestarts,
    held: Revision,
}

impl Set {
    fn of(fake: &Fake) -> Self {
        Self { pending: PendingRestarts::default(), held: Revision::of(&Ensemble::from(&fake.ensemble)) }
    }

    /// Runs a reconcile and sets the held template. Checks that members are created from the template that the set holds.
    fn pass(&mut self, fake: &mut Fake) -> Plan {
        let observed = fake.observe();
        let planned = fake.pass();
        // The set keeps the pending restarts as text.
        let before = PendingRestarts::parse(&self.pending.to_string());
        let HeldTemplate { revision, pending } =
            HeldTemplate::of(Component::Voter, &planned, &observed, &before);
        (self.held, self.pending) = (revision, pending);
        for step in &planned.steps {
            match step {
                Step::Start { member, revision, .. } => assert_eq!(self.held, *revision, "zoo-{member}"),
                Step::Restart { member, .. } => {
                    assert_eq!(self.held, planned.objects.revision, "zoo-{member}")
                }
                _ => {}
            }
        }
        planned
    }
}

#[test]
fn the_new_template_is_held_for_one_member_until_it_exists_and_for_all_once_it_joined() {
    let mut fake = Fake::settled(ensemble(3, 0));
    let mut set = Set::of(&fake);
    let old = set.held.clone();
    set.pass(&mut fake);
    assert_eq!((&set.held, &set.pending), (&old, &PendingRestarts::default()));

    let new = fake.edit(2001, Quality::Good);
    let mut story: Vec<(&str, bool)> = Vec::new();
    while !fake.done() {
        set.pass(&mut fake);
        let state = match fake.members[&MemberId(2)].state {
            State::Terminating(_) => "stops",
            State::Synced if fake.members[&MemberId(2)].revision == new => "joined",
            _ => "starts",
        };
        if story.last() != Some(&(state, set.held == new)) {
            story.push((state, set.held == new));
        }
        fake.tick();
    }
    assert_eq!(story, [("stops", true), ("starts", false), ("joined", true)]);
}

/// Fault: a pod that was lost during the rollout was created from a template that does not work.
#[test]
fn a_pod_that_is_lost_while_a_template_is_tried_is_made_from_the_last_completed_one() {
    let mut fake = Fake::settled(ensemble(3, 0));
    let mut set = Set::of(&fake);
    let old = set.held.clone();
    fake.edit(2001, Quality::Loner);
    for _ in 0..10 {
        set.pass(&mut fake);
        fake.tick();
    }
    assert_eq!((fake.restarted(), &set.held), (vec![2], &old));
    fake.delete(MemberId(3));
    let planned = set.pass(&mut fake);
    assert!(matches!(&planned.steps[..], [Step::Start { member: MemberId(3), .. }]), "{:?}", planned.steps);
}

#[test]
fn a_paused_rollout_changes_no_template() {
    let mut fake = Fake::settled(ensemble(3, 0));
    let mut set = Set::of(&fake);
    let old = set.held.clone();
    fake.spec().rollout.paused = true;
    fake.edit(2001, Quality::Good);
    for _ in 0..5 {
        set.pass(&mut fake);
        fake.tick();
    }
    assert_eq!(set.held, old);
}

/// The operator ended after it had set the template and before it stopped the member. Now the member must not be stopped.
#[test]
fn a_pending_restart_that_never_happened_is_forgotten() {
    let mut fake = Fake::settled(ensemble(3, 0));
    let mut set = Set::of(&fake);
    let old = set.held.clone();
    set.pending.0.insert(MemberId(2), fake.members[&MemberId(2)].uid.to_string());
    fake.edit(2001, Quality::Good);
    fake.spec().rollout.paused = true;
    set.pass(&mut fake);
    assert_eq!((set.held, set.pending), (old, PendingRestarts::default()));
}
