//! `envi`: the list of upstream about its environment, with `<NA>` for what concerns Java.

use super::java_text::FULL_VERSION;
use crate::user::user_name;

/// Key and value, in upstream's order.
pub(super) fn environment() -> Vec<(&'static str, String)> {
    let na = || "<NA>".to_owned();
    let uname = rustix::system::uname();
    let text = |value: &std::ffi::CStr| value.to_string_lossy().into_owned();
    let variable = |name: &str| std::env::var(name).unwrap_or_else(|_| na());
    let (free, total) = memory_mb();
    vec![
        ("zookeeper.version", FULL_VERSION.to_owned()),
        ("host.name", text(uname.nodename())),
        ("java.version", na()),
        ("java.vendor", na()),
        ("java.home", na()),
        ("java.class.path", na()),
        ("java.library.path", na()),
        ("java.io.tmpdir", std::env::temp_dir().display().to_string()),
        ("java.compiler", na()),
        ("os.name", text(uname.sysname())),
        ("os.arch", text(uname.machine())),
        ("os.version", text(uname.release())),
        ("user.name", user_name()),
        ("user.home", variable("HOME")),
        ("user.dir", std::env::current_dir().map_or_else(|_| na(), |dir| dir.display().to_string())),
        ("jvm.memory.free", free.clone()),
        ("jvm.memory.max", total.clone()),
        ("jvm.memory.total", total.clone()),
        // The names of upstream before 3.10.
        ("os.memory.free", free),
        ("os.memory.max", total.clone()),
        ("os.memory.total", total),
    ]
}

/// Available and total memory of the machine.
fn memory_mb() -> (String, String) {
    let info = std::fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let read = |key: &str| {
        let line = info.lines().find(|line| line.starts_with(key))?;
        line.split_whitespace().nth(1)?.parse::<u64>().ok()
    };
    let show = |key| read(key).map_or_else(|| "<NA>".to_owned(), |kib| format!("{}MB", kib / 1024));
    (show("MemAvailable:"), show("MemTotal:"))
}
