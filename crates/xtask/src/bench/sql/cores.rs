//! Views on all cores, beside the same on one. The whole node is confined, including its log.

use std::process::{Command, Stdio};

use anyhow::{Context, Result};

use super::Bench;
use super::queries::QUERIES;
use crate::bench::process::of_family;
use crate::bench::report::Report;
use crate::interop::must;

const ALL: &str = "all cores";
const ONE: &str = "one core";

pub(super) fn measure(bench: &Bench, rounds: usize) -> Result<()> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let all = status
        .lines()
        .find_map(|it| it.strip_prefix("Cpus_allowed_list:"));
    let all = all.context("the system doesn't list the cores")?.trim();
    let one = all.split([',', '-']).next().unwrap_or(all);
    let mut report = Report::new(rounds);
    // The report drops the first round, which warms up.
    for round in 0..=rounds {
        for (at, query) in QUERIES.iter().enumerate() {
            for (turn, (contender, cores)) in [(ONE, one), (ALL, all)].into_iter().enumerate() {
                confine(bench.node.process(), cores)?;
                let result = format!("cores_{round}_{at}_{turn}");
                let (cpu, seconds) = bench.time_view(query, &result)?;
                bench.drop_view(&result)?;
                bench.mainstem.run(&["topic", "delete", &result, "--yes"])?;
                let events = bench.orders() as f64 * query.events;
                report.note_rate((query.name, "events per s"), contender, events / seconds);
                report.note_rate((query.name, "events per CPU-s"), contender, events / cpu);
            }
        }
    }
    println!("{}", report.table(&[ALL, ONE]));
    Ok(())
}

fn confine(node: u32, cores: &str) -> Result<()> {
    of_family(node, Ok)?.try_for_each(|process| {
        let mut command = Command::new("taskset");
        command.args([
            "--all-tasks",
            "--cpu-list",
            "--pid",
            cores,
            &process.to_string(),
        ]);
        must(command.stdout(Stdio::null()))
    })
}
