//! Runs each query as a view and in Flink SQL, in turns, on the same node.
//!
//! A view runs in the node, so its CPU time is that of the node. Flink needs the node and its own processes. The last column leaves out the
//! node, so it's what Flink would need with a log that costs nothing. Flink's time counts from when all tasks of its job run until the job ends,
//! so without planning and deploying it.

use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::queries::{Query, TABLES, Table};
use super::{Bench, FLINK, FLINK_ALONE, MAINSTEM, auctions, cpu};
use crate::interop::flink::events::{CLOSING_TIME, HOUR, time_text};
use crate::interop::flink::{BoundedJobs, Flink};
use crate::interop::running::wait;

/// The pause between two questions to Flink, which cost it CPU time.
const GLANCE: Duration = Duration::from_millis(500);
/// The heap of each task manager, in MiB, and the time between commits. With shorter ones, Flink would need more CPU time.
const HEAP: u32 = 3072;
const INTERVAL: Duration = Duration::from_secs(10);
const JOB_TIME_MAX: Duration = Duration::from_secs(600);
const UNIT: &str = "events per CPU-s";

pub(super) fn measure(bench: &mut Bench, queries: &[&Query], rounds: usize) -> Result<()> {
    let flink = Flink::start(bench.dir.path().join("flink"), HEAP, INTERVAL)?;
    let mut jobs = BoundedJobs::new(&flink)?;
    let mut different = Vec::new();
    for round in 1..=rounds {
        for (at, query) in queries.iter().enumerate() {
            let results = ["view", "flink"].map(|system| format!("{system}_{at}_{round}"));
            let (view, _) = bench.time_view(query, &results[0])?;
            bench.drop_view(&results[0])?;
            let timed = time_job(bench, &mut jobs, query, &results[1]);
            let (node, alone) =
                timed.with_context(|| format!("{}: {}", query.name, flink.logs()))?;
            eprintln!(
                "{}, round {round}: {view:.2} and {:.2} CPU-s",
                query.name,
                node + alone
            );
            let events = bench.orders() as f64 * query.events;
            for (contender, cpu) in [
                (MAINSTEM, view),
                (FLINK, node + alone),
                (FLINK_ALONE, alone),
            ] {
                bench
                    .report
                    .note_rate((query.name, UNIT), contender, events / cpu);
            }
            if round == rounds {
                different.extend(
                    compare(bench, query, &results)
                        .err()
                        .map(|cause| format!("{}: {cause:#}", query.name)),
                );
            }
            for topic in results {
                bench.mainstem.run(&["topic", "delete", &topic, "--yes"])?;
            }
        }
    }
    for peer in [FLINK, FLINK_ALONE] {
        println!("{}", bench.report.table(&[MAINSTEM, peer]));
        let mean =
            bench.report.geometric_mean(UNIT, MAINSTEM) / bench.report.geometric_mean(UNIT, peer);
        println!("geometric mean of the ratios: {mean:.1}\n");
    }
    ensure!(
        different.is_empty(),
        "the results differ:\n{}",
        different.join("\n")
    );
    Ok(())
}

/// The CPU seconds of the node and of Flink.
fn time_job(
    bench: &Bench,
    jobs: &mut BoundedJobs<'_>,
    query: &Query,
    result: &str,
) -> Result<(f64, f64)> {
    bench
        .mainstem
        .run(&["topic", "create", result, "--partitions", "4"])?;
    let job = jobs.submit(&script(query, result, &bench.mainstem.bootstrap))?;
    // Events that it reads before this count too, in its favour.
    wait("all tasks of Flink run", JOB_TIME_MAX, || {
        jobs.has_started(&job)
    })?;
    let flink_cpu = || jobs.flink.processes().map(cpu).sum::<Result<f64>>();
    let (node, alone) = (bench.node_cpu()?, flink_cpu()?);
    wait("Flink has processed every event", JOB_TIME_MAX, || {
        std::thread::sleep(GLANCE);
        jobs.has_finished(&job)
    })?;
    Ok((bench.node_cpu()? - node, flink_cpu()? - alone))
}

/// Blank lines separate the statements.
fn script(query: &Query, result: &str, bootstrap: &str) -> String {
    let common = format!(
        "'properties.bootstrap.servers' = '{bootstrap}', 'properties.group.id' = '{result}'"
    );
    let input = format!("{common}, 'scan.bounded.mode' = 'latest-offset'");
    let output = format!(
        "{common}, 'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = '{result}', \
         'properties.transaction.timeout.ms' = '600000'"
    );
    let inputs = TABLES.iter().chain(&auctions::TABLES);
    let mut statements: Vec<String> = inputs.map(|table| declare(table, &input)).collect();
    statements.push(declare(&query.result(result), &output));
    statements.push(format!("INSERT INTO {result} {}", query.sql));
    statements.join("\n\n")
}

fn declare(table: &Table<'_>, options: &str) -> String {
    let Table {
        name,
        topic,
        columns,
        key,
    } = table;
    let (key, connector) = match key {
        Some(key) => (
            format!(", PRIMARY KEY ({key}) NOT ENFORCED"),
            "'upsert-kafka', 'key.format' = 'json'",
        ),
        None => (
            String::new(),
            "'kafka', 'scan.startup.mode' = 'earliest-offset'",
        ),
    };
    format!(
        "CREATE TABLE {name} ({columns}{key}) WITH ('connector' = {connector}, 'value.format' = 'json', 'topic' = '{topic}', {options})"
    )
}

/// Fails unless both systems wrote the same rows. Otherwise their speeds couldn't be compared.
fn compare(bench: &Bench, query: &Query, [ours, theirs]: &[String; 2]) -> Result<()> {
    let end = time_text(CLOSING_TIME - HOUR);
    let filter = query
        .closes_by
        .map(|time| format!(" WHERE {time} < TIMESTAMP '{end}'"))
        .unwrap_or_default();
    let rows = |topic: &str| {
        query.result(topic).declare(&bench.mainstem)?;
        bench.mainstem.sorted_rows(&format!("{topic}{filter}"))
    };
    let (ours, theirs) = (rows(ours)?, rows(theirs)?);
    ensure!(
        !ours.is_empty() && ours == theirs,
        "{} rows and {} of Flink; the first that differ: {:?}",
        ours.lines().count(),
        theirs.lines().count(),
        ours.lines()
            .zip(theirs.lines())
            .find(|(ours, theirs)| ours != theirs)
    );
    Ok(())
}
