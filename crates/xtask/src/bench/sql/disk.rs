//! Views whose state is on disk: their speed as a share of that in memory, and how long they need after `kill -9`.

use std::time::Instant;

use anyhow::{Context, Result, ensure};

use super::super::process;
use super::topics::send;
use super::{Bench, MAINSTEM, cpu};
use crate::interop::{Mainstem, Profile, Settings, System, TempDir, Which};

const SPILL: &str = "a count per key, with ten times more state than memory";
const SPILLED_KEYS: i64 = 5_000_000;
/// After the first event of a key, each must find its count.
const EVENTS_PER_KEY: i64 = 3;
const RESTART: &str = "a count per key, after kill -9";

/// A node of its own, because its memory is an option.
struct Counts {
    mainstem: Mainstem,
    node: System,
    _dir: TempDir,
}

pub(super) fn spill(bench: &mut Bench) -> Result<()> {
    let keys = bench.count(SPILLED_KEYS);
    let run = |memory_mib| {
        let counts = Counts::start(bench, memory_mib, keys, EVENTS_PER_KEY)?;
        let times = counts.build()?;
        counts.check(keys, keys * EVENTS_PER_KEY)?;
        anyhow::Ok((times, counts.mib("memory_mib")?, counts.mib("disk_mib")?))
    };
    let ((memory_cpu, memory_time), state, copied) = run(8192)?;
    let ((disk_cpu, disk_time), _, files) = run((state / 10).max(1))?;
    ensure!(
        copied == 0 && files > 0,
        "only the second view should use the disk"
    );
    let mut note = |unit, value| bench.report.note((SPILL, unit), MAINSTEM, value);
    note("MiB of state in memory", state as f64);
    note("MiB of state on disk", files as f64);
    note("events/s", (keys * EVENTS_PER_KEY) as f64 / disk_time);
    note(
        "% of the events/s in memory",
        100.0 * memory_time / disk_time,
    );
    note(
        "% of the events per CPU-second in memory",
        100.0 * memory_cpu / disk_cpu,
    );
    Ok(())
}

pub(super) fn restart(bench: &mut Bench, keys: i64) -> Result<()> {
    let keys = bench.count(keys);
    let mut counts = Counts::start(bench, bench.count(1024).unsigned_abs(), keys, 1)?;
    let mut note = |unit, value| bench.report.note((RESTART, unit), MAINSTEM, value);
    note("million keys", keys as f64 / 1e6);
    note("seconds to build", counts.build()?.1);
    note("MiB of state on disk", counts.mib("disk_mib")? as f64);
    let began = Instant::now();
    counts.node.restart()?;
    note(
        "seconds until the node listens",
        began.elapsed().as_secs_f64(),
    );
    // Only a view that has restored its state can process another record.
    counts.mainstem.produce("keys", [line(0)])?;
    counts.sql("SELECT id FROM counts LIMIT 0")?;
    note(
        "seconds until the view has caught up",
        began.elapsed().as_secs_f64(),
    );
    note(
        "MiB resident after that, with the node",
        process::resident_mib(counts.node.process())?,
    );
    let began = Instant::now();
    counts.check(keys, keys + 1)?;
    note(
        "seconds for a query of all rows",
        began.elapsed().as_secs_f64(),
    );
    Ok(())
}

impl Counts {
    fn start(bench: &Bench, memory_mib: u64, keys: i64, events_per_key: i64) -> Result<Self> {
        let (dir, binary) = (
            TempDir::new("bench-sql-disk")?,
            bench.mainstem.binary.clone(),
        );
        let settings = Settings {
            binary: Some(binary.clone()),
            options: vec![format!("--state-memory={memory_mib}MiB")],
            ..Settings::of(Profile::Dist)
        };
        let node = System::start(Which::Mainstem, dir.path().to_owned(), settings)?;
        let mainstem = Mainstem {
            binary,
            bootstrap: node.bootstrap(),
        };
        // A key returns only after all others, so no cache has it.
        send(
            &mainstem,
            "keys",
            (0..keys * events_per_key).map(|at| line(at % keys)),
        )?;
        Ok(Self {
            mainstem,
            node,
            _dir: dir,
        })
    }

    /// The CPU seconds and the seconds until the new view has caught up.
    fn build(&self) -> Result<(f64, f64)> {
        self.sql("CREATE SOURCE keys (id BIGINT)")?;
        let (before, began) = (cpu(self.node.process())?, Instant::now());
        self.sql(
            "CREATE MATERIALIZED VIEW counts AS SELECT id, count(*) AS n FROM keys GROUP BY id",
        )?;
        Ok((
            cpu(self.node.process())? - before,
            began.elapsed().as_secs_f64(),
        ))
    }

    fn check(&self, keys: i64, events: i64) -> Result<()> {
        let row = self.row("SELECT count(*) AS ids, sum(n) AS events FROM counts")?;
        ensure!(
            row["ids"] == keys && row["events"] == events,
            "expected {keys} ids and {events} events: {row}"
        );
        Ok(())
    }

    fn mib(&self, column: &str) -> Result<u64> {
        Ok(self.row("SHOW JOBS")?[column].as_u64().unwrap_or(0))
    }

    fn row(&self, query: &str) -> Result<serde_json::Value> {
        serde_json::from_str(&self.sql(query)?).with_context(|| format!("the row of {query}"))
    }

    fn sql(&self, statement: &str) -> Result<String> {
        self.mainstem
            .run(&["sql", "--wait", "--json", "-e", statement])
    }
}

/// Ids are scattered over 40 bits. Both steps are reversible, so they stay distinct.
fn line(number: i64) -> String {
    let mixed = number.wrapping_mul(0x9E_3779_B97F) & ((1 << 40) - 1);
    let id = mixed ^ (mixed >> 20);
    format!("{}\t{{\"id\":{id}}}", id % 100)
}
