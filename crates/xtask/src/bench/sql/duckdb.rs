//! The filter as a view from topic to topic, beside DuckDB on one thread from a file of the same JSON to another.

use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

use super::queries::QUERIES;
use super::{Bench, Case, MAINSTEM};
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
        for (contender, cpu) in [(MAINSTEM, ours), (DUCKDB, theirs)] {
            report.note_rate(
                (query.name, "events per CPU-s"),
                contender,
                bench.orders() as f64 / cpu,
            );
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
