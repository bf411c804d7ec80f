//! The ZooKeeper server without I/O: election, ZAB, request pipeline, data tree, sessions, watches.
//!
//! Nothing here blocks, reads a clock, or uses a file or socket. [`Peer::handle`] takes one [`Input`] and emits
//! [`Effect`]s. The server process and the simulator run the same code.
//!
//! To read the crate, begin with [`input`] and [`effect`], then [`peer`], which starts and ends the roles of [`zab`]. No
//! source file imports one that leads back to it, so each can be read after those that it imports.
//!
//! # Words
//!
//! Each word is defined on the item that its entry names, and the comments of this crate use it without
//! explanation. Private items come with their file, below `src`.
//!
//! ## The core and its surroundings
//!
//! - The adapter is the real server or the simulator. It gives the core each [`Input`], and carries out each
//!   [`Effect`]. The store (`zk-store`) is the part of it that reads and writes the files.
//! - A step ([`Peer::handle`]) handles one input. A job ([`job::Job`]) is work on another thread.
//! - A load ([`effect::PersistOp::Load`]) reads the whole data directory. The store calls it a recovery.
//! - A marker ([`admin_actions::Marker`]) is a decision that the member records on disk.
//! - An action ([`admin_actions::AdminAction`]) is an order to a running member. A fenced member takes part
//!   in nothing, and a trusted one lets its data count as it is.
//! - A drain ([`Input::Drain`]) is an orderly stop.
//!
//! ## Roles and clients
//!
//! - A learner is a follower or an observer. The candidate of a voter is the member that it votes for.
//! - A role serves once its synchronization is complete (`Peer::serves` in `peer/roles.rs`). A leader is then
//!   established (`LeaderPhase::Broadcast` in `zab/leader/mod.rs`).
//! - The primary (`Primary` in `zab/primary.rs`) orders the writes. A job prepares a long request, and a very
//!   large session closes in chunks.
//! - In a handover (`zab/leader/handover.rs`), a leader resigns so that its successor wins the election.
//! - A round is one of an election ([`election::Round`]), or of a leader's PINGs (`zab/leader/rounds.rs`). A
//!   barrier there holds an answer back until a quorum has confirmed the leader.
//! - A lease ([`Shared::confirmed()`]) is the time in which a member may answer a session. PINGs renew it,
//!   also on the heartbeat link (`HeartbeatLink` in `zab/heartbeat_link.rs`).
//! - A touch ([`input::ClientCommand::Touch`]) says that a session was heard from. A session is resumed when
//!   its client connects again. A local session is known only to the member of its client.
//! - The keyring ([`session::secret::Keyring`]) has the generated secret for the passwords of sessions. It is
//!   in use in each odd phase, and a tag ([`session::secret::SessionTag`]) marks the sessions of that phase.
//! - Parked connections ([`shared::Service::Parking`]) stay open while the leader changes.
//! - A seen configuration ([`config::Configurations::seen`]) is proposed and not yet committed. A committed
//!   one is in force once its file is durable (`zab/member/configuration.rs`).
//!
//! ## The log
//!
//! - The journal (`Journal` in `zab/journal.rs`) is the log in memory. Its window has the transactions for a
//!   DIFF. A long DIFF (`LongDiff` in `zab/learner_handler.rs`) comes from the files.
//! - The weight of a transaction ([`zk_jute::txn::LoggedTxn::weight`]) is its size in memory. Headroom is
//!   capacity in memory (`zab/memory.rs`) or on disk ([`space::DiskHeadroom`]).
//! - A tentative tree (`TreePlace` in `zab/member/load_state.rs`) has transactions that are not known to be
//!   committed.
//! - A branch ([`zk_jute::history::Branch`]) is a part of the name of a history. Members with different histories are rivals.
//! - The lineage ([`zk_jute::epochs::Lineage`]) has the table of epochs, and the match zxids of the voters.
//!
//! ## Lost and wrong data
//!
//! - A position ([`input::LogPosition`]) is an epoch and a zxid. One [covers](zk_jute::damage::covers)
//!   another if it has all of that history.
//! - The hard state (`HardState` in the store) records up to which position the member has acknowledged.
//! - A history ([`zk_jute::damage::HistoryState`]) is intact, unverified, or missing. A blank member has no
//!   history and may not vote. An empty history has no transaction, and allows a vote.
//! - A recovering voter (`VotingRule` in `recovery/data_state.rs`) votes only for a candidate that covers its
//!   required position. It learns what others have from their reports (`recovery/history_report.rs`).
//! - Unusable data (`UnusableData` in `peer/mod.rs`) is damaged, or has diverged. Until a comparison has
//!   shown that, a member only suspects divergence ([`peer_status::SuspectedDivergence`]).
//! - A resync ([`peer_status::Resync`]) moves the files into a quarantine, and takes a leader's snapshot.
//! - A log repair ([`zk_jute::damage::RepairProgress`]) fills each [gap](zk_jute::damage::LogGap) in the logs
//!   with an [offer](zk_jute::damage::RepairOffer) of another member.
//! - Members compare their trees by fingerprints ([`tree::Fingerprint`]). A tree fits or contradicts its log,
//!   and is a copy or an independent replica (`TreeReport` in `recovery/tree_comparison.rs`). A leader's tree
//!   is proven if enough members have it (`is_proven` in `zab/leader/comparison.rs`).
//!
//! ## Notation
//!
//! - The zxid 1/5 is transaction 5 of epoch 1.
//! - `server/ARCHITECTURE.md` numbers the invariants.
//! - `mutate!` and `mutant!` inject bugs for the simulator to find, and do nothing in a release: see
//!   [`mutants`].

pub mod admin_actions;
pub mod audit;
pub mod backlog;
pub mod client;
pub mod config;
pub mod effect;
pub mod election;
mod ids;
pub mod input;
pub mod intake;
pub mod job;
pub mod mutants;
pub mod peer;
pub mod peer_status;
pub mod pipeline;
mod plausible;
pub mod pool;
pub mod proxy;
pub(crate) mod recovery;
pub mod replay;
mod role;
pub mod sasl;
pub mod session;
pub mod shared;
pub mod space;
pub mod time;
pub mod tree;
pub mod watch;
pub mod zab;
pub mod znode;

pub use effect::{Effect, Sink};
pub use input::Input;
pub use peer::Peer;
pub use shared::Shared;
