//! Refuses writes that add data while memory or disk have no room for them.

use zk_jute::ErrorCode;

/// After a refusal, the data grows again only when this part of its room is free. So the state does not change with
/// each write.
const RESUME_SHARE: usize = 32;

/// Decides by counted bytes. The refusal is SYSTEMERROR, which clients of every release know.
#[derive(Clone, Copy, Debug)]
pub struct Guard {
    data_max: usize,
    disk_full: bool,
    log_room: u64,
    /// What the last write that grows wanted, if memory had no room for it.
    refused: Option<usize>,
}

impl Default for Guard {
    /// Refuses nothing.
    fn default() -> Self {
        Self { data_max: usize::MAX, disk_full: false, log_room: u64::MAX, refused: None }
    }
}

impl Guard {
    /// Sets the most counted bytes of the data, and whether the disk is nearly full.
    pub const fn set_room(&mut self, data_max: usize, disk_full: bool) {
        (self.data_max, self.disk_full) = (data_max, disk_full);
    }

    /// Sets the most bytes of data that a write may carry, even if it replaces as many.
    pub const fn set_log_room(&mut self, bytes: u64) {
        self.log_room = bytes;
    }

    /// True if data of `size` bytes has no room for the write that was refused last, or none at all.
    pub fn is_memory_full(&self, size: usize) -> bool {
        !self.fits(size, self.refused.unwrap_or(1))
    }

    /// Judges a write that carries `carried` bytes of data, and adds `grown` bytes to data of `size` bytes.
    pub(super) fn admit(&mut self, size: usize, grown: usize, carried: usize) -> Result<(), ErrorCode> {
        if carried as u64 > self.log_room {
            return Err(ErrorCode::SystemError);
        }
        if grown == 0 {
            return Ok(());
        }
        let fits = self.fits(size, grown);
        self.refused = (!fits).then_some(grown);
        if fits && !self.disk_full { Ok(()) } else { Err(ErrorCode::SystemError) }
    }

    fn fits(&self, size: usize, grown: usize) -> bool {
        let least = if self.refused.is_some() { self.data_max / RESUME_SHARE } else { 0 };
        grown.max(least) <= self.data_max.saturating_sub(size)
    }
}
