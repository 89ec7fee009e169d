//! The four basic queries as views, beside Pathway on the same node. Pathway keeps no state on disk and uses no transactions, which favours it.

use std::process::{Command, Stdio};

use anyhow::{Result, ensure};

use super::queries::QUERIES;
use super::{Bench, MAINSTEM};
use crate::bench::report::Report;
use crate::interop::python_with;

const PATHWAY: &str = "pathway and its node";
const UNIT: &str = "events per CPU-s";
/// Only Pathway writes the rows of the events that close the last windows, because its input ends.
const CLOSING_ROWS_MAX: usize = 1000;

pub(super) fn measure(bench: &Bench, rounds: usize) -> Result<()> {
    let (python, mut report) = (python_with("interop/pathway")?, Report::new(rounds));
    for (round, query) in (1..=rounds).flat_map(|round| QUERIES.iter().map(move |it| (round, it))) {
        let [view, result] =
            ["view", "pathway"].map(|it| format!("{it}_{:?}_{round}", query.case).to_lowercase());
        let (ours, _) = bench.time_view(query, &view)?;
        let count = format!("SELECT count(*) FROM {view}");
        let count = bench
            .mainstem
            .run(&["sql", "--format", "csv", "-e", &count])?;
        bench.drop_view(&view)?;
        bench.mainstem.run(&["topic", "create", &result])?;
        let mut pathway = Command::new(&python);
        pathway.arg(crate::root().join("interop/pathway/bench.py"));
        pathway.args([
            &bench.mainstem.bootstrap,
            &format!("{:?}", query.case),
            &result,
        ]);
        let node = bench.node_cpu()?;
        let done = pathway.stderr(Stdio::inherit()).output()?;
        ensure!(done.status.success(), "Pathway failed");
        let theirs =
            String::from_utf8(done.stdout)?.trim().parse::<f64>()? + bench.node_cpu()? - node;
        for (contender, cpu) in [(MAINSTEM, ours), (PATHWAY, theirs)] {
            let events = bench.orders() as f64 * query.events;
            report.note_rate((query.name, UNIT), contender, events / cpu);
        }
        let changes = bench.mainstem.run(&[
            "consume",
            &result,
            "--from-beginning",
            "--until-end",
            "--raw",
        ])?;
        let rows = changes.lines().count() - 2 * changes.matches(r#""diff":-1"#).count();
        let wanted: usize = count.lines().last().unwrap_or_default().parse()?;
        let spare = query.closes_by.map_or(0, |_| CLOSING_ROWS_MAX);
        ensure!(
            (wanted..=wanted + spare).contains(&rows),
            "{}: the view has {wanted} rows, and Pathway {rows}",
            query.name
        );
        for topic in [view, result] {
            bench.mainstem.run(&["topic", "delete", &topic, "--yes"])?;
        }
    }
    println!("{}", report.table(&[MAINSTEM, PATHWAY]));
    let mean = report.geometric_mean(UNIT, MAINSTEM) / report.geometric_mean(UNIT, PATHWAY);
    println!("geometric mean of the ratios: {mean:.1}\n");
    Ok(())
}
