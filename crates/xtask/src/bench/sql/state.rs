//! A view with ten million keys: its memory, its state in the log, and how long it needs after `kill -9`.

use std::path::Path;
use std::time::Instant;

use anyhow::Result;

use super::super::process;
use super::{Bench, MAINSTEM};

const KEYS: i64 = 10_000_000;
const WHAT: &str = "a view with ten million keys";

pub(super) fn measure(bench: &mut Bench) -> Result<()> {
    let keys = (0..bench.count(KEYS)).map(|key| format!("{key}\t{{\"id\":{key}}}"));
    bench.send("keys", keys)?;
    let began = Instant::now();
    let create = "CREATE SOURCE keys (id BIGINT);
        CREATE MATERIALIZED VIEW counts AS SELECT id, count(*) AS n FROM keys GROUP BY id";
    bench.mainstem.run(&["sql", "--wait", "-e", create])?;
    let report = &mut bench.report;
    let mut note = |unit, value| report.note((WHAT, unit), MAINSTEM, value);
    note("seconds to build", began.elapsed().as_secs_f64());
    note(
        "MiB resident, with the node",
        process::resident_mib(bench.node.process())?,
    );
    let data = bench.dir.path().join("data");
    note(
        "MiB of state in the log",
        mib(&data, "mainstem.counts.state")?,
    );
    let began = Instant::now();
    bench.node.restart()?;
    // Waits until the view runs again, but reads no rows.
    let ask = ["sql", "--wait", "-e", "SELECT id FROM counts LIMIT 0"];
    bench.mainstem.run(&ask)?;
    note("seconds to restart", began.elapsed().as_secs_f64());
    bench.drop_view("counts")
}

/// The size of a topic's files.
fn mib(data: &Path, topic: &str) -> Result<f64> {
    let mut bytes = 0;
    for partition in std::fs::read_dir(data)? {
        let partition = partition?;
        if partition.file_name().to_string_lossy().starts_with(topic) {
            for file in std::fs::read_dir(partition.path())? {
                bytes += file?.metadata()?.len();
            }
        }
    }
    Ok(bytes as f64 / f64::from(1 << 20))
}
