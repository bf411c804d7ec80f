//! Tests the planner against a fake ensemble.

mod admission;
mod beginnings;
mod bootstrap;
mod causes;
mod chroot;
mod disk;
mod facts;
mod fake;
mod gate;
mod held_template;
mod lost_nodes;
mod memory;
mod migration;
mod placement;
mod random;
mod replace;
mod requests;
mod resync;
mod rollout;
mod scaling;
mod status;
mod tls;
mod unproven_templates;
mod upgrade;
mod view;
mod walk;
