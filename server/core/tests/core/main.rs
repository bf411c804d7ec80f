//! The core by its public interface: elections, whole ensembles of peers, the request pipeline, the tree.

mod audit;
mod costs;
mod dice;
mod extreme_numbers;
mod fast_leader_election;
mod mini;
mod peer_ensemble;
mod prep_auth;
mod prep_checks;
mod prep_close_session;
mod prep_counter;
mod prep_digest;
mod prep_keeper;
mod prep_limits;
mod prep_multi;
mod prep_shares;
mod prep_support;
mod session_tracker;
mod space;
mod tree_fuzzy;
mod tree_golden;
mod tree_lineage;
mod tree_paths_and_acls;
mod tree_reads;
mod tree_snapshots;
