//! Refuses writes that add data while memory or disk have no space for them.

use zk_jute::ErrorCode;

/// After a refusal, the data grows again only when this part of its capacity is free. So the state does not change with
/// each write.
const RESUME_SHARE: usize = 32;

/// How far memory and disk let the data grow.
#[derive(Clone, Copy, Debug)]
pub struct WriteHeadroom {
    /// The most counted bytes of the data.
    pub data_max: usize,
    pub disk_full: bool,
    /// The most bytes of data that a write may carry, even if it replaces as many.
    pub carried_max: u64,
    /// Data whose snapshot exceeds this grows no further.
    pub snapshot_max: u64,
}

impl Default for WriteHeadroom {
    /// No limit.
    fn default() -> Self {
        Self { data_max: usize::MAX, disk_full: false, carried_max: u64::MAX, snapshot_max: u64::MAX }
    }
}

/// Decides by counted bytes. The refusal is SYSTEMERROR, which clients of every release know.
#[derive(Clone, Debug, Default)]
pub struct MemoryGuard {
    pub headroom: WriteHeadroom,
    /// What the last write that grows wanted, if memory had no space for it.
    refused: Option<usize>,
}

impl MemoryGuard {
    /// True if data of `size` out of `data_max` bytes has no space for the write that was refused last, or none at all.
    pub(super) fn is_memory_full(&self, size: usize, data_max: usize) -> bool {
        !self.fits(size, self.refused.unwrap_or(1), data_max)
    }

    /// Judges a write that carries `carried` bytes of data, and adds `grown` bytes to data of `size` bytes. A snapshot
    /// of that data would have `snapshot` bytes.
    pub(super) fn admit(
        &mut self,
        size: usize,
        grown: usize,
        carried: usize,
        snapshot: impl FnOnce() -> u64,
    ) -> Result<(), ErrorCode> {
        if carried as u64 > self.headroom.carried_max {
            return Err(ErrorCode::SystemError);
        }
        if grown == 0 {
            return Ok(());
        }
        let fits = self.fits(size, grown, self.headroom.data_max);
        self.refused = (!fits).then_some(grown);
        let has_disk_space = !self.headroom.disk_full && snapshot() <= self.headroom.snapshot_max;
        if fits && has_disk_space { Ok(()) } else { Err(ErrorCode::SystemError) }
    }

    fn fits(&self, size: usize, grown: usize, data_max: usize) -> bool {
        let least = if self.refused.is_some() { data_max / RESUME_SHARE } else { 0 };
        grown.max(least) <= data_max.saturating_sub(size)
    }
}
