//! Views with `engine = 'flink'` must have the rows of the same views without it, and must write each row once, whatever is killed.

use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

use super::cluster::folder;
use super::{CHECKPOINTS, DRAIN, Flink, Mainstem, Run, SECONDS, same, wait};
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
    moved(mainstem, flink, &send)?;
    overtaken(mainstem, flink)?;
    blocked(mainstem, flink)
}

/// A view stops at deleted input, also the second time, and skips it only after a confirmation.
fn overtaken(mainstem: &Mainstem, flink: &Flink) -> Result<()> {
    mainstem.run(&["topic", "create", "expiring", "--partitions", "2"])?;
    sql(
        mainstem,
        &format!(
            "CREATE SOURCE expiring (n BIGINT); INSERT INTO expiring VALUES (1);
             CREATE MATERIALIZED VIEW total {ENGINE} AS SELECT sum(n) AS n FROM expiring"
        ),
    )?;
    let total = || mainstem.sorted_rows("total");
    for (before, after) in [("1", "11"), ("11", "21")] {
        same("the rows before a gap", before, &total()?)?;
        sql(mainstem, "PAUSE total; INSERT INTO expiring VALUES (1000)")?;
        mainstem.run(&["topic", "trim", "expiring", "--all", "--yes"])?;
        sql(mainstem, "INSERT INTO expiring VALUES (10)")?;
        // The statement fails too if the worker is quick.
        let _ = sql(mainstem, "RESUME total");
        wait("the view stops", DRAIN, || {
            Ok(sql(mainstem, "SHOW JOBS")?.contains("RESTART total CONFIRMED"))
        })?;
        ensure!(flink.active_jobs()?.is_empty(), "a job runs over the gap");
        sql(mainstem, "RESTART total CONFIRMED")?;
        same("the rows after a gap", after, &total()?)?;
    }
    sql(mainstem, "DROP MATERIALIZED VIEW total").map(drop)
}

/// A view moves to Flink and back. It has the rows of a twin after each step, also after a refusal.
fn moved(mainstem: &Mainstem, flink: &Flink, send: &dyn Fn() -> Result<()>) -> Result<()> {
    const QUERY: &str =
        "SELECT day, ok, count(*) FILTER (WHERE n > 1) AS c FROM mixed GROUP BY day, ok";
    const REFUSED: &str = "SELECT id, sum(n) OVER (PARTITION BY price) AS s, sum(n) OVER (PARTITION BY place) AS t FROM latest";
    let replace = |engine: &str, query: &str| {
        let statement =
            format!("CREATE OR REPLACE FORCE MATERIALIZED VIEW moved {engine} AS {query}");
        sql(mainstem, &statement)
    };
    let check = |when: &str| {
        send()?;
        let [twin, own] = ["unmoved", "moved"].map(|view| mainstem.sorted_rows(view));
        same(&format!("the rows of a view {when}"), &twin?, &own?)
    };
    sql(
        mainstem,
        &format!("CREATE MATERIALIZED VIEW unmoved AS {QUERY}"),
    )?;
    replace("", QUERY)?;
    ensure!(
        replace(ENGINE, REFUSED).is_err(),
        "Flink has accepted {REFUSED}"
    );
    check("that Flink has refused")?;
    replace(ENGINE, QUERY)?;
    ensure!(flink.active_jobs()?.len() == 1, "the view needs one job");
    check("that has moved to Flink")?;
    replace("", QUERY)?;
    ensure!(
        flink.active_jobs()?.is_empty(),
        "a job has outlived its view"
    );
    check("that has moved back")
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

/// That the demo still runs proves nothing: it also waits for its views after the last event.
fn await_more_payments(shop: &Mainstem) -> Result<()> {
    let mut first = None;
    wait("the demo sends payments after the kill", DRAIN, || {
        // The demo kills its nodes too.
        let Ok(count) = sql(shop, "SELECT count(*) FROM payment_events") else {
            return Ok(false);
        };
        let count: u64 = count.trim().parse()?;
        Ok(count > *first.get_or_insert(count))
    })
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
        "--duration",
        SECONDS,
        "--rate=200",
    ]);
    let mut demo = Run::start(demo.envs(variables.clone()))?;
    let introduction = demo.wait_for(1, ", processes ")?;
    let nodes = introduction
        .split(' ')
        .nth(1)
        .context("it names the nodes")?;
    let shop = Mainstem {
        binary: mainstem.binary.clone(),
        bootstrap: nodes.trim_end_matches(',').to_owned(),
    };
    let mut jobs = Vec::new();
    wait("both views complete checkpoints", DRAIN, || {
        jobs = flink.active_jobs()?;
        let counts = jobs
            .iter()
            .map(|job| flink.checkpoints_of(job))
            .collect::<Result<Vec<_>>>()?;
        Ok(counts.len() == 2 && counts.iter().all(|count| *count >= CHECKPOINTS))
    })?;
    drop(flink.workers.pop()); // SIGKILL
    await_more_payments(&shop)?;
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
