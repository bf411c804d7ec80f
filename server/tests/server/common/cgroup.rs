//! A real limit of memory for one process.

use std::fs;
use std::path::{Path, PathBuf};

/// A cgroup without swap. It is removed when this is dropped.
pub struct Cgroup {
    dir: PathBuf,
}

impl Cgroup {
    /// # Panics
    /// This process may not create cgroups. The test must not pass then.
    pub fn with_memory(name: &str, bytes: usize) -> Self {
        let own = fs::read_to_string("/proc/self/cgroup").expect("the cgroups of this process");
        let first_version = own.lines().find_map(|line| line.split_once(":memory:/")).map(|(_, path)| path);
        let name = format!("zk-test-{}-{name}", std::process::id());
        // In the second version, a cgroup with processes cannot have children with limits.
        let (parent, limit, swap) = match first_version {
            Some(path) => {
                (Path::new("/sys/fs/cgroup/memory").join(path), "memory.limit_in_bytes", "memory.swappiness")
            }
            None => (PathBuf::from("/sys/fs/cgroup"), "memory.max", "memory.swap.max"),
        };
        let cgroup = Self { dir: parent.join(name) };
        fs::create_dir(&cgroup.dir)
            .and_then(|()| fs::write(cgroup.dir.join(limit), bytes.to_string()))
            .expect("creating a cgroup failed: this test needs root");
        // A kernel without swap lacks the file.
        drop(fs::write(cgroup.dir.join(swap), "0"));
        cgroup
    }

    /// The file to which a process writes its id to enter the cgroup.
    pub fn entrance(&self) -> PathBuf {
        self.dir.join("cgroup.procs")
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        drop(fs::remove_dir(&self.dir));
    }
}
