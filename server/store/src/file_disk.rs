//! [`Disk`] over the real file system.
//!
//! A directory is fsynced through a handle of its own, because a name is durable only then; creating a directory
//! fsyncs each parent for the same reason. What it creates is closed to other users; see [`crate::permissions`].

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::time::{Duration, SystemTime};

use rustix::fs::{Access, FallocateFlags};
use rustix::io::Errno;

use crate::disk::{Disk, DiskFile, DiskUsage};
use crate::permissions;

/// A change that follows a marker within this time belongs to the same preparation of a member.
const ONE_PREPARATION: Duration = Duration::from_secs(60);

/// The file system of this machine.
#[derive(Clone, Copy, Default, Debug)]
pub struct FileDisk;

/// A file of [`FileDisk`].
#[derive(Debug)]
pub struct RealFile(File);

impl Disk for FileDisk {
    type File = RealFile;

    fn create(&self, path: &Path) -> io::Result<RealFile> {
        let create = || permissions::create_file(path);
        let file = match create() {
            // A run as root may have left a file of this name. Its content is not wanted, so a new file does as well.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                fs::remove_file(path).map_err(|_| error).and_then(|()| create())
            }
            created => created,
        };
        file.map(RealFile)
    }

    fn open(&self, path: &Path, write: bool) -> io::Result<RealFile> {
        Ok(RealFile(OpenOptions::new().read(true).write(write).open(path)?))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        if dir.is_symlink() { fs::remove_file(dir) } else { fs::remove_dir(dir) }
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(dir)? {
            // Everything this crate names is ASCII; a name that is not even UTF-8 is none of its business.
            if let Ok(name) = entry?.file_name().into_string() {
                names.push(name);
            }
        }
        names.sort_unstable();
        Ok(names)
    }

    fn share_like(&self, path: &Path, model: &Path) {
        // Some file systems have no modes. The server can use the file all the same.
        let _ = permissions::share_like(path, model);
    }

    fn is_anchored(&self, dir: &Path) -> bool {
        if dir.is_symlink() {
            return true;
        }
        // A bind mount can have the device of its parent. The kernel never renames `.`, but it first compares the two mounts.
        let crosses_mounts = rustix::fs::rename(dir.join("."), dir.join("../.")) == Err(Errno::XDEV);
        let device = |path: &Path| fs::metadata(path).map(|found| found.dev()).ok();
        crosses_mounts || device(dir) != device(&dir.join(".."))
    }

    fn changed_since(&self, marker: &Path, dir: &Path) -> bool {
        let modified = |path| fs::metadata(path).and_then(|file| file.modified());
        let changed = modified(dir).unwrap_or_else(|_| SystemTime::now());
        modified(marker).is_ok_and(|marker_time| {
            changed.duration_since(marker_time).is_ok_and(|age| age > ONE_PREPARATION)
        })
    }

    fn boot(&self) -> Option<i64> {
        let id = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?.replace('-', "");
        u64::from_str_radix(id.get(..16)?, 16).ok().map(u64::cast_signed)
    }

    fn identity(&self, path: &Path) -> Option<i64> {
        let file = fs::metadata(path).ok()?;
        // A copy often gets the inode of the file that it replaces, and some file systems number inodes anew at each mount.
        let born = file.created().ok().and_then(|time| time.duration_since(SystemTime::UNIX_EPOCH).ok());
        Some(born.map_or(file.ino(), |born| born.as_nanos() as u64).cast_signed())
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        // The log asks after each sync. After a `stat`, Linux would have to update the time of the file at the next write.
        match rustix::fs::access(path, Access::EXISTS) {
            Err(Errno::NOENT) => Ok(false),
            other => Ok(other.map(|()| true)?),
        }
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        if dir.as_os_str().is_empty() || fs::exists(dir)? {
            return Ok(());
        }
        let parent = dir.parent().unwrap_or(Path::new(""));
        self.create_dir_all(parent)?;
        match permissions::create_directory(dir) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
            _ => {}
        }
        self.sync_dir(if parent.as_os_str().is_empty() { Path::new(".") } else { parent })
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        File::open(dir)?.sync_all()
    }

    fn usage(&self, dir: &Path) -> io::Result<DiskUsage> {
        let stat = rustix::fs::statvfs(dir)?;
        let inodes_free = if stat.f_files == 0 { u64::MAX } else { stat.f_favail };
        Ok(DiskUsage {
            total: stat.f_blocks.saturating_mul(stat.f_frsize),
            free: stat.f_bavail.saturating_mul(stat.f_frsize),
            inodes_free,
            device: dir.metadata()?.dev(),
        })
    }
}

impl DiskFile for RealFile {
    fn write_at(&mut self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.0.write_all_at(data, offset)
    }

    fn read_at(&mut self, offset: u64, buf: &mut [u8]) -> io::Result<usize> {
        let mut done = 0;
        while done < buf.len() {
            match self.0.read_at(&mut buf[done..], offset + done as u64) {
                Ok(0) => break,
                Ok(n) => done += n,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(done)
    }

    fn size(&mut self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn set_len(&mut self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    fn allocate(&mut self, offset: u64, len: u64) -> io::Result<()> {
        loop {
            match rustix::fs::fallocate(&self.0, FallocateFlags::empty(), offset, len) {
                Err(Errno::INTR) => {}
                // Not every file system can reserve space; the zeros are what the format needs.
                Err(Errno::OPNOTSUPP) => {
                    let end = (offset + len).max(self.size()?);
                    return self.0.set_len(end);
                }
                other => return Ok(other?),
            }
        }
    }

    fn prepare(&mut self, offset: u64, len: u64) -> io::Result<()> {
        static ZEROS: [u8; 64 << 10] = [0; 64 << 10];
        let mut starts = (0..len).step_by(ZEROS.len());
        starts.try_for_each(|at| self.write_at(offset + at, &ZEROS[..ZEROS.len().min((len - at) as usize)]))
    }

    fn sync(&mut self) -> io::Result<()> {
        self.0.sync_data()
    }
}
