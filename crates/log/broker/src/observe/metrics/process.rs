//! What the system reports about this process, under the names that Prometheus' client libraries use.

use mainstem_os::system;
use rustix::process::{Resource, getrlimit};

use super::text::Text;

/// Writes what the system reports.
pub(crate) fn process(text: &mut Text) {
    if let Some(usage) = system().usage() {
        let name = "process_cpu_seconds_total";
        text.single(
            (name, "counter", "CPU time used by the process."),
            usage.cpu_seconds,
        );
        let name = "process_resident_memory_bytes";
        text.single((name, "gauge", "Resident memory."), usage.resident_bytes);
    }
    if let Ok(files) = system().open_descriptors() {
        let name = "process_open_fds";
        text.single((name, "gauge", "Open file descriptors."), files);
    }
    if let Some(limit) = getrlimit(Resource::Nofile).current {
        let name = "process_max_fds";
        text.single((name, "gauge", "Limit on open file descriptors."), limit);
    }
}
