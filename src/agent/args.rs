//! The arguments of the agent, and of the commands that read backups.

use std::path::PathBuf;

use clap::Args;
use jiff::{Timestamp, ZonedDateTime};
use zk_plan::agent::{NAMESPACE_VARIABLE, PORT, TASK_VARIABLE};

/// Arguments of `zk-operator agent`.
#[derive(Clone, Debug, Args)]
pub struct AgentArgs {
    /// The task, as the operator writes it.
    #[arg(long, value_name = "JSON", env = TASK_VARIABLE)]
    pub task: String,
    /// The namespace of this pod.
    #[arg(long, env = NAMESPACE_VARIABLE)]
    pub namespace: Option<String>,
    /// Address of /report.
    #[arg(long, value_name = "ADDRESS:PORT", default_value_t = format!("[::]:{PORT}"))]
    pub address: String,
}

/// Which backups to read.
#[derive(Clone, Debug, Args)]
pub struct BackupsArgs {
    /// The ensemble [default: all].
    pub name: Option<String>,
    /// Read this destinationPath or directory directly. That needs no cluster.
    ///
    /// The credentials come from AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN and AWS_REGION; from
    /// GOOGLE_APPLICATION_CREDENTIALS; or from AZURE_STORAGE_KEY or AZURE_STORAGE_SAS_TOKEN.
    #[arg(long, value_name = "DESTINATION")]
    pub from: Option<String>,
    /// The UID of the ensemble, if several ensembles of that name wrote backups there.
    #[arg(long)]
    pub uid: Option<String>,
    /// The address of the object store, if it is not the provider's own [default for S3: $AWS_ENDPOINT_URL].
    #[arg(long, value_name = "URL", requires = "from")]
    pub endpoint_url: Option<String>,
    /// The CA that signed the certificate of the object store, in PEM.
    #[arg(long, value_name = "FILE", requires = "from")]
    pub endpoint_ca: Option<PathBuf>,
    /// Authenticate with the cloud identity of this machine. Without this option, the command never asks a metadata service for credentials.
    #[arg(long, requires = "from")]
    pub inherit_from_iam_role: bool,
}

/// A time as people type it, in the form of `spec.bootstrap.backup.time`.
///
/// # Errors
/// The forms that it takes.
pub fn time(text: &str) -> Result<String, String> {
    text.parse::<Timestamp>()
        .or_else(|_| zk_settings::time(text, &ZonedDateTime::now()))
        .map(|time| time.to_string())
}

/// What a drill restores.
#[derive(Clone, Debug, Args)]
pub struct DrillArgs {
    #[command(flatten)]
    pub backups: BackupsArgs,
    /// Restore only this time, such as 2027-01-31T12:00:00Z.
    #[arg(long, requires = "from", requires = "name", conflicts_with = "zxid", value_parser = time)]
    pub time: Option<String>,
    /// Restore only this zxid.
    #[arg(long, requires = "from", requires = "name")]
    pub zxid: Option<String>,
}
