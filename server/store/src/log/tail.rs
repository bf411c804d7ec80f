//! The end of the log, which the writer records and the self-check reads back.

use std::path::Path;
use std::sync::Arc;

use zk_jute::Zxid;

/// Where one durable transaction is.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct LogTail {
    pub(crate) file: Arc<Path>,
    pub(crate) offset: u64,
    pub(crate) zxid: Zxid,
}
