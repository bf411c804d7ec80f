//! The port where a follower takes observers (upstream `ObserverMaster`).
//!
//! The port is open only while this member follows: members on one machine may be configured with the same port.
//! Observers have the setting too, but only to know where to connect.

use std::future::pending;
use std::sync::Arc;

use futures::future::join_all;
use tracing::{error, info};
use zk_core::config::HostPort;

use super::ports::open_between_members;
use crate::config::Config;
use crate::members::Members;
use crate::ports::quorum_port::QuorumPort;

const NAME: &str = "observer master port";

/// Serves observers while this member follows. Does not return.
pub(super) async fn serve(config: Arc<Config>, members: Arc<Members>, quorum: Arc<QuorumPort>) {
    let Some(port) = config.net.observer_master_port else { return };
    let (mut follows, mut changes) = (quorum.follows.subscribe(), members.subscribe());
    loop {
        let wanted = || {
            let line = members.own_line().filter(|_| *quorum.follows.borrow());
            let at = line.map_or_else(Vec::new, |line| line.quorum);
            at.into_iter().map(|address| HostPort { port, ..address }).collect::<Vec<_>>()
        };
        let addresses = wanted();
        let moved = async {
            while wanted() == addresses {
                let changed = tokio::select! {
                    changed = follows.changed() => changed,
                    changed = changes.changed() => changed,
                };
                if changed.is_err() {
                    return pending().await;
                }
            }
        };
        tokio::select! {
            () = accept(&config, &addresses, &quorum) => {}
            () = moved => {}
        }
    }
}

/// Accepts observers. Does not return. Retries a port that is in use until it is free; meanwhile observers use other
/// members.
async fn accept(config: &Config, addresses: &[HostPort], quorum: &Arc<QuorumPort>) {
    if addresses.is_empty() {
        return pending().await;
    }
    match open_between_members(config, addresses, NAME, None).await {
        Ok(listeners) => {
            info!(port = NAME, "port open, because this member follows");
            let serving = listeners.into_iter().map(|listener| async {
                match listener.await {
                    Ok(listener) => listener.serve(|socket| quorum.clone().serve(socket, true)).await,
                    Err(failure) => error!(
                        error = format!("{failure:#}"),
                        "cannot listen on one address of a port; the others are open"
                    ),
                }
            });
            join_all(serving).await;
        }
        Err(failure) => error!(error = format!("{failure:#}"), "observers must find another member"),
    }
    pending().await
}
