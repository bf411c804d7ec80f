//! Tells Kubernetes what a member had acknowledged when it stopped. The kubelet copies the message into the status of the pod.

use std::fs::OpenOptions;
use std::io;

use tracing::warn;
use zk_core::input::LogPosition;
use zk_member_api::TerminationMessage;

use crate::admin::api_position;

/// The default `terminationMessagePath` of a container. The file exists only in a pod.
const PATH: &str = "/dev/termination-log";

/// Call it only when the member can acknowledge nothing more.
pub(super) fn write(last_acked: Option<LogPosition>) {
    let message = TerminationMessage { last_acked: last_acked.map(api_position) };
    let file = OpenOptions::new().write(true).truncate(true).open(PATH);
    let written = file.and_then(|file| Ok(serde_json::to_writer(file, &message)?));
    if let Err(error) = written
        && error.kind() != io::ErrorKind::NotFound
    {
        warn!(%error, path = PATH, "cannot write the termination message");
    }
}
