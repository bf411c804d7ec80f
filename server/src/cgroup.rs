//! Finds the cgroups that limit this process. See cgroups(7).

use std::path::{Path, PathBuf};

/// The directories of this process's cgroup for `controller`, and of the visible cgroups above it, in both versions of cgroups.
/// `read` gives the text of a file of the system.
pub(crate) fn directories(controller: &str, read: impl Fn(&Path) -> Option<String>) -> Vec<PathBuf> {
    let [cgroups, mounts] =
        ["/proc/self/cgroup", "/proc/self/mountinfo"].map(|path| read(Path::new(path)).unwrap_or_default());
    let has_controller = |list: &str| list.split(',').any(|name| name == controller);

    let mut found = Vec::new();
    for (mount, system) in mounts.lines().filter_map(|line| line.split_once(" - ")) {
        let (mount, system): (Vec<&str>, Vec<&str>) =
            (mount.split(' ').collect(), system.split(' ').collect());
        let ([_, _, _, root, point, ..], [kind, _, options, ..]) = (&mount[..], &system[..]) else {
            continue;
        };
        let is_unified = match *kind {
            "cgroup2" => true,
            "cgroup" if has_controller(options) => false,
            _ => continue,
        };

        let own = cgroups.lines().find_map(|line| {
            let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
            if is_unified { controllers.is_empty() } else { has_controller(controllers) }.then_some(path)
        });
        // In a container, the mount may show only the container's own cgroup.
        let below = own.and_then(|own| Path::new(own).strip_prefix(root).ok()).unwrap_or(Path::new(""));
        found.extend(below.ancestors().map(|dir| Path::new(point).join(dir)));
    }
    found
}
