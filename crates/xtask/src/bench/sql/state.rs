//! A view with ten million keys: its memory, its state in the log, and how long it needs after `kill -9`.

use std::path::Path;
use std::time::Instant;

use anyhow::Result;

use super::super::process;
use super::topics::{send, spread};
use super::{Bench, MAINSTEM};

const KEYS: i64 = 10_000_000;
const WHAT: &str = "a view with ten million keys";

pub(super) fn measure(bench: &mut Bench) -> Result<()> {
    let line = |key: i64| format!("{key}\t{{\"id\":{key}}}");
    // Keys arrive out of order, which is the expensive case.
    let keys = (0..bench.count(KEYS)).map(|at| line(spread(at)));
    send(&bench.mainstem, "keys", keys)?;
    let began = Instant::now();
    let create = "CREATE SOURCE keys (id BIGINT);
        CREATE MATERIALIZED VIEW counts AS SELECT id, count(*) AS n FROM keys GROUP BY id";
    bench.mainstem.run(&["sql", "--wait", "-e", create])?;
    let report = &mut bench.report;
    let mut note = |unit, value| report.note((WHAT, unit), MAINSTEM, value);
    note("seconds to build", began.elapsed().as_secs_f64());
    let data = bench.dir.path().join("data");
    note(
        "MiB of state in the log",
        mib(&data, "mainstem.counts.state")?,
    );
    let began = Instant::now();
    bench.node.restart()?;
    // Only a view that has restored its state can process another record.
    bench.mainstem.produce("keys", [line(0)])?;
    let ask = ["sql", "--wait", "-e", "SELECT id FROM counts LIMIT 0"];
    bench.mainstem.run(&ask)?;
    note("seconds to restart", began.elapsed().as_secs_f64());
    let resident = process::resident_mib(bench.node.process())?;
    note("MiB resident after that, with the node", resident);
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
