//! The filter as a view from topic to topic, beside DuckDB on one thread from a file of the same JSON to another. `produce` of that file is
//! compared with the same run of DuckDB.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

use super::queries::QUERIES;
use super::{Bench, Case, MAINSTEM};
use crate::bench::process::commands_cpu_time;
use crate::bench::report::Report;
use crate::interop::python_with;

const DUCKDB: &str = "duckdb, file to file";

pub(super) fn measure(bench: &Bench, rounds: usize) -> Result<()> {
    let query = QUERIES
        .iter()
        .find(|query| query.case == Case::Filter)
        .context("there is a filter")?;
    let values = |topic: &str| {
        bench
            .mainstem
            .run(&["consume", topic, "--from-beginning", "--until-end"])
    };
    let [input, output] = ["orders.json", "filtered.json"].map(|name| bench.dir.path().join(name));
    std::fs::write(&input, values("orders")?)?;
    let mut duckdb = Command::new(python_with("interop")?);
    duckdb.arg(crate::root().join("interop/duckdb/bench.py"));
    duckdb
        .args([&input, &output])
        .arg(query.sql)
        .stderr(Stdio::inherit());
    let mut report = Report::new(rounds);
    for round in 1..=rounds {
        let result = format!("beside_duckdb_{round}");
        let (ours, _) = bench.time_view(query, &result)?;
        bench.drop_view(&result)?;
        let done = duckdb.output()?;
        ensure!(done.status.success(), "DuckDB failed");
        let theirs: f64 = String::from_utf8(done.stdout)?.trim().parse()?;
        let loading = time_produce(bench, &input)?;
        for (what, ours) in [(query.name, ours), ("produce, without the node", loading)] {
            for (contender, cpu) in [(MAINSTEM, ours), (DUCKDB, theirs)] {
                report.note_rate(
                    (what, "events per CPU-s"),
                    contender,
                    bench.orders() as f64 / cpu,
                );
            }
        }
        if round == rounds {
            let [ours, theirs] = [values(&result)?, std::fs::read_to_string(&output)?]
                .map(|rows| rows.lines().count());
            ensure!(
                ours == theirs && ours > 0,
                "the view has {ours} rows, and DuckDB {theirs}"
            );
        }
        bench.mainstem.run(&["topic", "delete", &result, "--yes"])?;
    }
    println!("{}", report.table(&[MAINSTEM, DUCKDB]));
    Ok(())
}

/// The CPU seconds of the command, which checks the file, surveys its columns and sends it.
fn time_produce(bench: &Bench, file: &Path) -> Result<f64> {
    let before = commands_cpu_time()?;
    bench
        .mainstem
        .run(&["produce", "loaded", &file.to_string_lossy()])?;
    let after = commands_cpu_time()?;
    bench
        .mainstem
        .run(&["topic", "delete", "loaded", "--yes"])?;
    Ok((after.user - before.user) + (after.system - before.system))
}
