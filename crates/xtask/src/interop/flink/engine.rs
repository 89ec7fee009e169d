//! Views with `engine = 'flink'` must have the rows of the same views without it, and must write each row once, whatever is killed.

use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

use super::cluster::folder;
use super::{CHECKPOINTS, DRAIN, Flink, Mainstem, Run, same, wait};
use crate::interop::running::Process;

const ENGINE: &str =
    "WITH (engine = 'flink', flink.checkpoint.interval = '1 second', idle.timeout = 'off')";

/// The variables that connect a process to Flink.
pub(super) type Variables = [(&'static str, String); 2];

fn sql(mainstem: &Mainstem, text: &str) -> Result<String> {
    mainstem.run(&["sql", "-e", text])
}

fn file(name: &str) -> Result<String> {
    Ok(std::fs::read_to_string(folder().join("engine").join(name))?)
}

/// Needs the topics of [`super::time::compare`].
pub(super) fn compare(mainstem: &Mainstem, flink: &Flink, variables: &Variables) -> Result<()> {
    let mut worker = mainstem.command(&["worker"]);
    let _worker = Process(
        worker
            .envs(variables.clone())
            .stdin(Stdio::null())
            .spawn()?,
    );
    mainstem.run(&[
        "topic",
        "create",
        "mixed",
        "--partitions",
        "3",
        "--retention",
        "forever",
    ])?;
    let send = || mainstem.produce("mixed", file("mixed.txt")?.lines().map(str::to_owned));
    send()?;
    sql(
        mainstem,
        &(file("inputs.sql")? + "DELETE FROM latest WHERE id IN (8, 11)"),
    )?;
    for line in file("queries.txt")?.lines() {
        let (ours, query) = line
            .split_once(": ")
            .context("a line has a name and a query")?;
        let theirs = format!("{ours}_on_flink");
        sql(
            mainstem,
            &format!(
                "CREATE MATERIALIZED VIEW {ours} AS {query}; CREATE MATERIALIZED VIEW {theirs} {ENGINE} AS {query}"
            ),
        )?;
        let check = |when| {
            same(
                &format!("the rows of {theirs}{when}"),
                &mainstem.sorted_rows(ours)?,
                &mainstem.sorted_rows(&theirs)?,
            )
        };
        check("")?;
        // Its rows show a lost state, and each record that is read twice.
        if ours == "firsts" {
            sql(mainstem, &format!("PAUSE {theirs}"))?;
            ensure!(
                flink.active_jobs()?.is_empty(),
                "PAUSE has left a job running"
            );
            send()?;
            sql(
                mainstem,
                &format!("INSERT INTO mixed (id) VALUES (12); RESUME {theirs}"),
            )?;
            check(" after a pause")?;
        }
        sql(mainstem, &format!("DROP MATERIALIZED VIEW {theirs}"))?;
        ensure!(
            flink.active_jobs()?.is_empty(),
            "DROP has left a job running"
        );
    }
    blocked(mainstem, flink)
}

/// A row that can't be computed must not be skipped silently.
fn blocked(mainstem: &Mainstem, flink: &Flink) -> Result<()> {
    sql(
        mainstem,
        &format!(
            "CREATE MATERIALIZED VIEW blocked {ENGINE} AS SELECT 1 / (id - 5) AS x FROM mixed"
        ),
    )?;
    wait("SHOW JOBS names the division", DRAIN, || {
        Ok(sql(mainstem, "SHOW JOBS")?.contains("/ by zero"))
    })?;
    sql(mainstem, "DROP MATERIALIZED VIEW blocked")?;
    ensure!(
        flink.active_jobs()?.is_empty(),
        "DROP has left a failing job"
    );
    Ok(())
}

/// Runs the demo on Flink. It kills its own worker and nodes again and again, and fails unless its results are right.
pub(super) fn demo(mainstem: &Mainstem, flink: &mut Flink, variables: &Variables) -> Result<()> {
    let mut demo = Command::new(&mainstem.binary);
    demo.args([
        "demo",
        "--on-flink",
        "--chaos",
        "--headless",
        "--nodes=3",
        "--duration=90s",
        "--rate=200",
    ]);
    let mut demo = Run::start(demo.envs(variables.clone()))?;
    let mut jobs = Vec::new();
    wait("both views complete checkpoints", DRAIN, || {
        jobs = flink.active_jobs()?;
        let counts = jobs
            .iter()
            .map(|job| flink.checkpoints_of(job))
            .collect::<Result<Vec<_>>>()?;
        Ok(counts.len() == 2 && counts.iter().all(|count| *count >= CHECKPOINTS))
    })?;
    ensure!(!demo.is_over()?, "the demo ended before the kill");
    drop(flink.workers.pop()); // SIGKILL
    let printed = demo.finish()?;
    let restarts = jobs
        .iter()
        .map(|job| flink.was_restarted(job))
        .collect::<Result<Vec<_>>>()?;
    ensure!(restarts.contains(&true), "no job was restarted");
    let kills: Vec<_> = printed
        .iter()
        .filter(|line| line.contains("was killed"))
        .collect();
    ensure!(
        kills.len() == 2,
        "the demo didn't kill both a node and the worker"
    );
    ensure!(
        flink.active_jobs()?.is_empty(),
        "the demo has left a job running"
    );
    println!("  the demo on Flink reconciles without one task manager: {kills:?}");
    Ok(())
}
