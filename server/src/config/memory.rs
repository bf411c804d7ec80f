//! The memory that the process may use: a setting, or else the least of its cgroups' limits and the machine's memory.

use std::path::Path;

use zk_core::config::MemoryBudget;

use super::source::Settings;
use crate::cgroup;

/// `memory.limitBytes` and `memory.dataMaxBytes`.
#[derive(Clone, Copy, Debug)]
pub struct MemorySettings {
    limit: Option<usize>,
    data: Option<usize>,
}

impl MemorySettings {
    /// The budget under the limit that the system has now.
    pub fn budget(self) -> MemoryBudget {
        self.budget_within(of_system())
    }

    fn budget_within(self, found: Option<usize>) -> MemoryBudget {
        let budget =
            self.limit.into_iter().chain(found).min().map_or_else(MemoryBudget::default, MemoryBudget::of);
        MemoryBudget { data: self.data.unwrap_or(budget.data), ..budget }
    }
}

pub(super) fn read_memory(settings: &mut Settings) -> MemorySettings {
    let found = of_system();
    let bytes = |value: Option<i64>| usize::try_from(value?).ok();
    let limit = bytes(settings.number_if_set("memory.limitBytes"));
    if let Some((set, found)) = limit.zip(found).filter(|(set, found)| set > found) {
        let text = format!(
            "memory.limitBytes={set} is more than the {found} bytes that the system gives this process: that is used"
        );
        settings.warn(settings.place("memory.limitBytes"), text);
    }
    let safe = MemorySettings { limit, data: None }.budget_within(found);
    let data = bytes(settings.number_if_set("memory.dataMaxBytes"));
    if let Some(data) = data.filter(|data| *data > safe.data) {
        let text = format!(
            "memory.dataMaxBytes={data} is more than the {} bytes that are safe with a limit of {}: load can get this server killed",
            safe.data, safe.limit
        );
        settings.warn(settings.place("memory.dataMaxBytes"), text);
    }
    MemorySettings { limit, data }
}

fn of_system() -> Option<usize> {
    available(|path| std::fs::read_to_string(path).ok())
}

/// `read` gives the text of a file of the system.
fn available(read: impl Fn(&Path) -> Option<String>) -> Option<usize> {
    let text = |path: &str| read(Path::new(path)).unwrap_or_default();
    let machine = text("/proc/meminfo").lines().find_map(|line| {
        line.strip_prefix("MemTotal:")?.trim().strip_suffix(" kB")?.parse::<usize>().ok()?.checked_mul(1024)
    });

    // Above `memory.high`, the kernel all but stops the process. The last name is that of the first version of cgroups.
    let names = ["memory.max", "memory.high", "memory.limit_in_bytes"];
    let files =
        cgroup::directories("memory", &read).into_iter().flat_map(|dir| names.map(|name| dir.join(name)));
    // A cgroup without a limit has `max`, or a huge number.
    let limits = files.filter_map(|file| read(&file)?.trim().parse().ok());
    limits.chain(machine).filter(|bytes| *bytes > 0).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MACHINE: (&str, &str) = ("/proc/meminfo", "MemTotal:        8000 kB\nMemFree: 1 kB\n");
    const V2: (&str, &str) =
        ("/proc/self/mountinfo", "30 24 0:26 / /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw\n");

    fn found(files: &[(&str, &str)]) -> Option<usize> {
        available(|path| {
            files.iter().find(|(name, _)| path == Path::new(name)).map(|(_, text)| (*text).to_owned())
        })
    }

    #[test]
    fn the_least_limit_counts_in_both_versions_of_cgroups() {
        assert_eq!((found(&[]), found(&[MACHINE])), (None, Some(8_192_000)));
        let pod = [MACHINE, V2, ("/proc/self/cgroup", "0::/\n"), ("/sys/fs/cgroup/memory.max", "5000\n")];
        assert_eq!(found(&pod), Some(5000));
        let service = [
            MACHINE,
            V2,
            ("/proc/self/cgroup", "0::/a.slice/zk.service\n"),
            ("/sys/fs/cgroup/a.slice/zk.service/memory.max", "max\n"),
            ("/sys/fs/cgroup/a.slice/memory.high", "4000\n"),
        ];
        assert_eq!(found(&service), Some(4000));
        let docker = |limit| {
            found(&[
                MACHINE,
                (
                    "/proc/self/mountinfo",
                    "9 8 0:7 /docker/ab /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n",
                ),
                ("/proc/self/cgroup", "5:cpu:/x\n4:memory:/docker/ab\n0::/\n"),
                ("/sys/fs/cgroup/memory/memory.limit_in_bytes", limit),
            ])
        };
        assert_eq!((docker("3000\n"), docker("9223372036854771712\n")), (Some(3000), Some(8_192_000)));
    }
}
