//! What the system reports about this process, under the names that Prometheus' client libraries use.

use rustix::process::{Resource, getrlimit};

use super::text::Text;

/// Linux fixes it for x86-64 and ARM. `rustix::param` could tell, but it crashes under Valgrind.
const TICKS_PER_SECOND: f64 = 100.0;

/// Writes what is available. Without `/proc`, that is little.
pub(crate) fn process(text: &mut Text) {
    if let Some((seconds, resident_bytes)) = used() {
        let name = "process_cpu_seconds_total";
        text.single((name, "counter", "CPU time used by the process."), seconds);
        let name = "process_resident_memory_bytes";
        text.single((name, "gauge", "Resident memory."), resident_bytes);
    }
    if let Ok(files) = std::fs::read_dir("/proc/self/fd") {
        let name = "process_open_fds";
        text.single((name, "gauge", "Open file descriptors."), files.count());
    }
    if let Some(limit) = getrlimit(Resource::Nofile).current {
        let name = "process_max_fds";
        text.single((name, "gauge", "Limit on open file descriptors."), limit);
    }
}

/// CPU seconds and resident bytes.
fn used() -> Option<(f64, u64)> {
    let usage = std::fs::read_to_string("/proc/self/stat").ok()?;
    // The process name is in parentheses and may contain anything. The fields after it start with number 3.
    let numbers: Vec<&str> = usage.rsplit_once(')')?.1.split_whitespace().collect();
    let field = |number: usize| numbers.get(number - 3)?.parse::<u32>().ok();
    let ticks = f64::from(field(14)?) + f64::from(field(15)?);
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let resident = status.lines().find_map(|it| it.strip_prefix("VmRSS:"))?;
    let kib: u64 = resident.split_whitespace().next()?.parse().ok()?;
    Some((ticks / TICKS_PER_SECOND, kib * 1024))
}
