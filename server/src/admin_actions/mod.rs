//! The admin actions that an operator may ask of this member. They arrive on the Unix socket in the data directory
//! ([`socket`]), or on the admin port with a token (`admin::admin_actions`).
//!
//! Both accept the same JSON, give the same answers, and log the same two lines. One action runs at a time; only a drain
//! does not wait for others.

pub mod client;
mod promote;
pub mod socket;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::sync::{Semaphore, oneshot};
use tokio::task::{JoinError, spawn_blocking};
use tokio::time::timeout;
use tracing::{info, warn};
use zk_core::admin_actions::{ActionRefusal, ActionResult, AdminAction as CoreAction, MembersChange};
use zk_core::effect::HaltReason;
use zk_core::{Input, Shared};
use zk_jute::damage::TrustedHistory;
use zk_jute::{ErrorCode, ServerId};
pub use zk_member_api::{AdminAction, DrainReport, TextOrList, Version};
use zk_store::{Disk, FileDisk, StoreConfig, StoreError, discard, headroom_for_resync, spare_bytes};

use crate::config::{Config, Following};
use crate::disk::handle::StorageHandle;
use crate::disk::status::StorageStatus;
use crate::disk::store_config::store_config;
use crate::disk::store_config::volume_of;
use crate::handle::{Handle, Message};
use crate::lifecycle::{ExitGuard, Lifecycle};

/// Longest request in bytes: much longer than any list of members.
pub(crate) const REQUEST_MAX: usize = 16 << 10;
/// How long the answer to an admin action may take. After that the caller gets an error, but the member continues with the
/// action.
const ACTION_TIMEOUT: Duration = Duration::from_secs(60);
/// The file in `dataDir` that keeps the permission of [`AdminAction::Heal`]. Most damage shows at a start, when the operator
/// may be away.
const HEALS_ALONE: &str = "heals-alone";

/// Why an admin action was not done, grouped by what the caller can do about it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum FailureKind {
    /// The request itself is wrong.
    Request,
    /// The state of the member does not allow the action.
    State,
    /// Another action is under way.
    Busy,
    /// The disk failed or is full.
    Disk,
    /// The server is stopping, or did not answer in time.
    Unavailable,
}

/// An admin action that was not done.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct ActionFailure {
    pub(crate) fault: FailureKind,
    pub(crate) error: String,
    /// The error code that a client would get, by its name in upstream's `KeeperException.Code`.
    pub(crate) code: Option<String>,
}

impl ActionFailure {
    pub(crate) fn new(fault: FailureKind, error: impl Into<String>) -> Self {
        Self { fault, error: error.into(), code: None }
    }

    pub(crate) fn json(&self) -> Value {
        match &self.code {
            Some(code) => json!({ "error": self.error, "code": code }),
            None => json!({ "error": self.error }),
        }
    }
}

impl From<ActionRefusal> for ActionFailure {
    fn from(refusal: ActionRefusal) -> Self {
        let (fault, code) = match &refusal {
            ActionRefusal::Stopping => (FailureKind::Unavailable, None),
            ActionRefusal::Busy => (FailureKind::Busy, None),
            ActionRefusal::State(_) => (FailureKind::State, None),
            ActionRefusal::Members(refusal) if refusal.code == ErrorCode::BadArguments => {
                (FailureKind::Request, Some(refusal.code))
            }
            ActionRefusal::Members(refusal) => (FailureKind::State, Some(refusal.code)),
            ActionRefusal::Disk(_) => (FailureKind::Disk, None),
        };
        let code = code.map(|code| format!("{code:?}").to_ascii_uppercase());
        Self { fault, error: refusal.to_string(), code }
    }
}

fn drain_report(reason: Option<&HaltReason>) -> DrainReport {
    let failed = |what: &str| DrainReport {
        drained: false,
        zxid: "0x0".into(),
        resigned: false,
        error: Some(what.into()),
    };
    match reason {
        None => failed("a bug: the server ended without a reason"),
        Some(HaltReason::Drained { zxid, resigned, .. }) => {
            DrainReport { drained: true, zxid: zxid.to_string(), resigned: *resigned, error: None }
        }
        Some(
            HaltReason::DiskFailed(why)
            | HaltReason::DiskFull(why)
            | HaltReason::CorruptData(why)
            | HaltReason::Misconfigured(why),
        ) => failed(why),
    }
}

/// The election port, as [`AdminAction::Connect`] needs it.
pub trait ElectionDialer: std::fmt::Debug + Send + Sync {
    /// Opens a connection to member `to` if there is none, and tries `address` in addition to those of its name.
    fn connect(self: Arc<Self>, to: ServerId, address: IpAddr);
}

/// Carries out admin actions, whichever way they arrive.
#[derive(Debug)]
pub struct ActionHandler {
    driver: Handle,
    /// `None` for a standalone server.
    election: Option<Arc<dyn ElectionDialer>>,
    storage: StorageHandle,
    disk: Arc<StorageStatus>,
    shared: Arc<Shared>,
    store: StoreConfig,
    following: Option<Following>,
    lifecycle: Lifecycle,
    exclusive: Semaphore,
}

impl ActionHandler {
    pub fn new(
        (driver, election): (Handle, Option<Arc<dyn ElectionDialer>>),
        (storage, disk): (StorageHandle, Arc<StorageStatus>),
        shared: Arc<Shared>,
        config: &Config,
        lifecycle: Lifecycle,
    ) -> Self {
        *shared.zone.write() = config.client.zone.as_str().into();
        let (store, following) = (store_config(&config.storage), config.following.clone());
        shared.heals_alone.store(store.data_dir.join(HEALS_ALONE).exists(), Ordering::Relaxed);
        Self {
            driver,
            election,
            storage,
            disk,
            shared,
            store,
            following,
            lifecycle,
            exclusive: Semaphore::new(1),
        }
    }

    /// Delays the exit of the process, so that the answer being written can be sent.
    pub(crate) fn delay_exit(&self) -> ExitGuard {
        self.lifecycle.delay_exit()
    }

    /// Carries out an admin action and returns its answer.
    pub(crate) async fn carry_out(&self, caller: &str, action: AdminAction) -> Result<Value, ActionFailure> {
        let text = serde_json::to_string(&action).unwrap_or_default();
        info!(caller, action = text, "admin action requested");
        let result = match action {
            AdminAction::Drain {} => Ok(self.drain().await),
            other => self.carry_out_exclusively(other).await,
        };
        match &result {
            Ok(answer) => info!(caller, action = text, %answer, "admin action done"),
            Err(failure) => warn!(caller, action = text, error = failure.error, "admin action failed"),
        }
        result
    }

    async fn drain(&self) -> Value {
        self.driver.input(Input::Drain);
        let reason = self.lifecycle.halted().await;
        serde_json::to_value(drain_report(reason.as_ref())).unwrap_or_default()
    }

    async fn carry_out_exclusively(&self, action: AdminAction) -> Result<Value, ActionFailure> {
        let Ok(_permit) = self.exclusive.try_acquire() else { return Err(ActionRefusal::Busy.into()) };
        match timeout(ACTION_TIMEOUT, self.one(action)).await {
            Ok(result) => result,
            Err(_) => {
                let text =
                    format!("no answer within {} s; the member goes on with it", ACTION_TIMEOUT.as_secs());
                Err(ActionFailure::new(FailureKind::Unavailable, text))
            }
        }
    }

    async fn one(&self, action: AdminAction) -> Result<Value, ActionFailure> {
        let action = match action {
            AdminAction::Drain {} => return Ok(self.drain().await),
            AdminAction::Zone { name } => {
                *self.shared.zone.write() = name.as_str().into();
                return Ok(json!({ "zone": name }));
            }
            AdminAction::Connect { addresses } => {
                let no_port =
                    || ActionFailure::new(FailureKind::State, "a standalone server calls no member");
                let port = self.election.as_ref().ok_or_else(no_port)?;
                BTreeMap::from_iter(addresses)
                    .into_iter()
                    .for_each(|(id, at)| port.clone().connect(ServerId(id), at));
                return Ok(json!({ "connecting": true }));
            }
            AdminAction::Heal { alone } => return self.set_heals_alone(alone).await,
            AdminAction::Purge {} => return self.purge().await,
            AdminAction::Discard { name } => return self.discard(name).await,
            AdminAction::Promote { members, version } => return self.promote(&members, version.0).await,
            AdminAction::Resync { reason } => {
                self.require_headroom().await?;
                CoreAction::Resync { reason: reason.into() }
            }
            AdminAction::Reconfig { joining, leaving, members, version } => {
                let text = |listed: Option<TextOrList>| listed.map(|listed| listed.joined().into());
                let version = version.map_or(Ok(-1), |version| version.number());
                CoreAction::Reconfig(MembersChange {
                    joining: text(joining),
                    leaving: text(leaving),
                    new_members: text(members),
                    version: version.map_err(|error| ActionFailure::new(FailureKind::Request, error))?,
                })
            }
            AdminAction::Resign { successor } => CoreAction::Resign { successor: successor.map(ServerId) },
            AdminAction::Fence { reason } => CoreAction::Fence { reason: reason.into() },
            AdminAction::Unfence { .. } => CoreAction::Unfence,
            AdminAction::Trust {} => CoreAction::Trust,
            AdminAction::Initialize { beside: Some(beside), .. } => {
                CoreAction::InitializeBeside(ServerId(beside))
            }
            AdminAction::Initialize { beside: None, without, assume_new } => {
                CoreAction::Initialize { without: without.into_iter().map(ServerId).collect(), assume_new }
            }
            AdminAction::BoundVote { epoch, zxid } => {
                CoreAction::BoundVote((zk_jute::Epoch::new(epoch), zk_jute::Zxid(zxid.0)))
            }
        };
        Ok(answer(self.tell_core(action).await?))
    }

    async fn tell_core(&self, action: CoreAction) -> Result<ActionResult, ActionRefusal> {
        let (sender, receiver) = oneshot::channel();
        self.driver.send(Message::Action(action, sender));
        receiver.await.unwrap_or(Err(ActionRefusal::Stopping))
    }

    /// Carries out an action of the core that has no name in [`AdminAction`]. Takes as long as the disk does.
    pub(crate) async fn ask_core(&self, action: CoreAction) -> Result<ActionResult, ActionFailure> {
        let Ok(_permit) = self.exclusive.try_acquire() else { return Err(ActionRefusal::Busy.into()) };
        Ok(self.tell_core(action).await?)
    }

    /// Checks the free space for a resync, which keeps the last state of the old data beside the new.
    /// A member that cannot use its data has nothing to lose by the attempt.
    async fn require_headroom(&self) -> Result<(), ActionFailure> {
        if self.disk.is_damaged() {
            return Ok(());
        }
        let store = self.store.clone();
        let looked = spawn_blocking(move || {
            let needed = headroom_for_resync(&FileDisk, &store)?;
            let free = FileDisk.usage(&volume_of(&store.data_dir)).map_or(u64::MAX, |usage| usage.free);
            let spare = if free < needed { spare_bytes(&FileDisk, &store) } else { 0 };
            Ok::<_, StoreError>((needed, free + spare))
        });
        let (needed, free) = looked.await.map_err(unavailable)?.map_err(disk)?;
        if free >= needed {
            return Ok(());
        }
        let text = format!(
            "a resync needs about {needed} bytes beside the last state of the data that it quarantines, and only {free} can be free: grow the volume"
        );
        Err(ActionFailure::new(FailureKind::Disk, text))
    }

    async fn set_heals_alone(&self, alone: bool) -> Result<Value, ActionFailure> {
        let directory = self.store.data_dir.clone();
        let written = spawn_blocking(move || {
            let marker = directory.join(HEALS_ALONE);
            match if alone { FileDisk.create(&marker).map(drop) } else { fs::remove_file(&marker) } {
                Err(error) if alone || error.kind() != ErrorKind::NotFound => Err(error),
                _ => File::open(directory).and_then(|directory| directory.sync_all()),
            }
            .map_err(|error| ActionFailure::new(FailureKind::Disk, format!("{}: {error}", marker.display())))
        });
        written.await.map_err(unavailable)??;
        self.shared.heals_alone.store(alone, Ordering::Relaxed);
        Ok(json!({ "heals_alone": alone }))
    }

    async fn discard(&self, name: String) -> Result<Value, ActionFailure> {
        let (store, status) = (self.store.clone(), self.disk.clone());
        let removed = spawn_blocking(move || {
            discard(&FileDisk, &store, &name).map(|()| status.record_last_cut(&store)).map(|()| name)
        });
        match removed.await.map_err(unavailable)? {
            Ok(name) => Ok(json!({ "removed": [name] })),
            Err(StoreError::Config { what }) => Err(ActionFailure::new(FailureKind::State, what)),
            Err(error) => Err(disk(error)),
        }
    }

    async fn purge(&self) -> Result<Value, ActionFailure> {
        let (sender, receiver) = oneshot::channel();
        self.storage.purge(sender);
        match receiver.await {
            Ok(Ok(removed)) => Ok(json!({ "removed": removed })),
            Ok(Err(error)) => Err(ActionFailure::new(FailureKind::Disk, error)),
            Err(_) => Err(ActionRefusal::Stopping.into()),
        }
    }
}

fn disk(error: StoreError) -> ActionFailure {
    ActionFailure::new(FailureKind::Disk, error.to_string())
}

fn unavailable(error: JoinError) -> ActionFailure {
    ActionFailure::new(FailureKind::Unavailable, error.to_string())
}

pub(crate) fn answer(done: ActionResult) -> Value {
    match done {
        ActionResult::Fenced => json!({ "fenced": true }),
        ActionResult::Unfenced => json!({ "fenced": false }),
        ActionResult::Trusted => json!({ "trusted": true }),
        ActionResult::WentOn { gives_up } => json!({ "trusted": true, "gives_up": gives_up }),
        ActionResult::TrustedFiles(TrustedHistory { last, logged, kept }) => {
            let known = if logged > last {
                format!("the transactions after {last} up to {logged}")
            } else if last.0 == 0 {
                "any writes that this member had before it lost its data".to_owned()
            } else {
                format!("any writes after {last}")
            };
            let gives_up = format!("{known}, unless another voter has them at the next election");
            json!({ "trusted": true, "last_zxid": last.to_string(), "gives_up": gives_up, "kept": kept })
        }
        ActionResult::Initialized => json!({ "initialized": true }),
        ActionResult::VoteBounded => json!({ "bounded": true }),
        ActionResult::GaveUp => json!({ "initialized": false, "set_aside": true }),
        ActionResult::Resyncing => json!({ "resyncing": true }),
        ActionResult::Resigned { successor } => json!({ "resigned": true, "successor": successor.0 }),
        ActionResult::Reconfigured(members) => {
            json!({ "config": members.to_text(), "config_version": format!("{:#x}", members.version) })
        }
        ActionResult::AskedToLead => json!({ "asked": true }),
        ActionResult::Restored(zxid) | ActionResult::Snapshot(zxid) | ActionResult::SnapshotBegun(zxid) => {
            json!({ "zxid": zxid.to_string() })
        }
        ActionResult::LedBy(leader) => json!({ "initialized": false, "leader": leader.0 }),
    }
}
