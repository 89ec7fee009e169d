//! Follows the schedule in rounds. Each round has its own `verify` and demo, and ends with their checks. The first problem ends the run.

use std::collections::{BTreeMap, HashSet};
use std::path::PathBuf;
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result, ensure};

use super::Options;
use super::client::Client;
use super::cluster::{Cluster, PATIENCE};
use super::outcome::Outcome;
use super::probe::{self, Pace, Probe};
use super::schedule::{Action, Schedule, Step};
use crate::interop::running::wait;

/// About as many as a history of `verify` holds. After that, it would pause to check.
const ROUND_RECORDS: u32 = 90_000;
const ROUND_MAX: Duration = Duration::from_secs(180);
/// The default of `verify`.
const RATE: u32 = 2000;
/// The loads send for this much longer, so that the last fault of a round also strikes under load.
const MARGIN: Duration = Duration::from_secs(5);

/// The output of `mainstem verify --json`.
#[derive(serde::Deserialize)]
struct Verdict {
    acknowledged: u64,
    committed: u64,
    anomalies: BTreeMap<String, u64>,
    examples: BTreeMap<String, Vec<String>>,
}

struct Trial<'a> {
    options: &'a Options,
    clock: Instant,
    cluster: Cluster<'a>,
    schedule: Schedule,
    probe: Probe,
    outcome: Outcome,
}

/// Returns an error only if the cluster doesn't start.
pub fn run(program: PathBuf, options: &Options) -> Result<Outcome> {
    let mut cluster = Cluster::start(program, options)?;
    cluster.await_health()?;
    let create = format!(
        "topic create {} --partitions {}",
        probe::TOPIC,
        probe::PARTITIONS
    );
    cluster.client(&create)?.finish()?;
    let (clock, now) = (Instant::now(), SystemTime::UNIX_EPOCH.elapsed()?);
    println!(
        "seed {}; times count from {:.1} in Unix time",
        options.seed,
        now.as_secs_f64()
    );
    let mut trial = Trial {
        options,
        clock,
        cluster,
        schedule: Schedule::new(options.seed, options.kinds()),
        probe: Probe::start(
            clock,
            options.power_cuts.map_or(Pace::LIGHT, |_| Pace::HEAVY),
        ),
        outcome: Outcome::default(),
    };
    while trial.outcome.problems.is_empty() && !trial.time_left().is_zero() {
        let result = trial.round();
        trial.outcome.note(result);
    }
    let read = trial.read_probe();
    trial.outcome.note(read);
    trial.outcome.problems.extend(trial.cluster.finish());
    Ok(Outcome {
        elapsed: clock.elapsed(),
        writes: trial.probe.writes(),
        ..trial.outcome
    })
}

impl Trial<'_> {
    fn time_left(&self) -> Duration {
        match self.options.power_cuts {
            // An estimate. If it is too short, another round follows.
            Some(cuts) => {
                Duration::from_secs(8) * (u32::from(cuts) - self.outcome.faults.len() as u32)
            }
            None => self
                .options
                .duration
                .saturating_sub(self.outcome.under_fire),
        }
    }

    fn round(&mut self) -> Result<()> {
        let fits = Duration::from_secs(ROUND_RECORDS.into()) / self.options.rate.unwrap_or(RATE);
        let length = self.time_left().min(fits).min(ROUND_MAX);
        let demo = self.start_demo(length + MARGIN)?;
        let verify = self.start_verify(length + MARGIN)?;
        let (began, before) = (Instant::now(), self.outcome.under_fire);
        while began.elapsed() < length && !self.time_left().is_zero() {
            let step = self.schedule.step();
            self.step(&step)?;
            self.outcome.under_fire = before + began.elapsed().min(length + MARGIN);
        }
        let verified = self.judge(verify);
        self.outcome.note(verified);
        if let Some(mut demo) = demo {
            let reconciled = demo.finish().map(|_| self.outcome.demos += 1);
            self.outcome.note(reconciled);
        }
        self.cluster.await_health()?;
        self.say(&format!(
            "checked {} records so far",
            self.outcome.acknowledged
        ));
        Ok(())
    }

    /// Returns once it sends. Neither load promises to set itself up during a fault.
    fn start_demo(&self, length: Duration) -> Result<Option<Client>> {
        let (seconds, rate) = (length.as_secs(), self.options.demo_rate);
        if rate == 0 {
            return Ok(None);
        }
        let mut demo = self.cluster.client(&format!(
            "demo --headless --template orders-payments --duration {seconds}s --rate {rate}"
        ))?;
        wait("the demo sends", PATIENCE, || {
            Ok(demo.has_ended()? || demo.output()?.contains("\norders "))
        })?;
        Ok(Some(demo))
    }

    fn start_verify(&self, length: Duration) -> Result<Client> {
        let rate = self.options.rate.map(|it| format!("--rate {it}"));
        let (seconds, rate) = (length.as_secs(), rate.unwrap_or_default());
        let mut verify = self
            .cluster
            .client(&format!("verify --json --duration {seconds}s {rate}"))?;
        wait("verify sends", PATIENCE, || {
            let groups = self.cluster.client("group list")?.finish()?;
            Ok(verify.has_ended()? || groups.contains("verify-"))
        })?;
        Ok(verify)
    }

    fn step(&mut self, step: &Step) -> Result<()> {
        let has = |action| step.faults.iter().any(|(it, _)| it.action == action);
        // An operator replaces or removes one node at a time.
        if has(Action::Wipe) || has(Action::Leave) {
            self.cluster.await_health()?;
        }
        let first = self.outcome.faults.len();
        for (fault, lasts) in &step.faults {
            self.say(&fault.to_string());
            let now = self.clock.elapsed();
            self.outcome.faults.push((fault.clone(), now..now + *lasts));
            self.cluster.strike(fault)?;
            sleep(*lasts);
        }
        // In reverse, because a removal may wait for the node that the second fault has struck.
        for (fault, span) in self.outcome.faults[first..].iter_mut().rev() {
            self.cluster.repair(fault)?;
            span.end = self.clock.elapsed();
        }
        let repaired = self.clock.elapsed();
        wait("every partition accepts records again", PATIENCE, || {
            self.cluster.must_run()?;
            Ok(self.probe.works_since(repaired))
        })?;
        if has(Action::Wipe) {
            self.cluster.await_health()?;
        }
        sleep(step.calm);
        self.cluster.must_run()
    }

    fn judge(&mut self, mut verify: Client) -> Result<()> {
        let ended = verify.finish();
        let verdict: Verdict = match serde_json::from_str(&verify.output()?) {
            Ok(verdict) => verdict,
            Err(error) => return ended.and(Err(error).context("verify printed no verdict")),
        };
        self.outcome.acknowledged += verdict.acknowledged;
        self.outcome.committed += verdict.committed;
        if verdict.examples.is_empty() {
            ended?;
        }
        for (name, lines) in verdict.examples {
            let (count, history) = (verdict.anomalies[&name], lines.join("\n"));
            self.outcome
                .problems
                .push(format!("verify: {name}, {count} times\n{history}"));
        }
        Ok(())
    }

    fn read_probe(&mut self) -> Result<()> {
        let mut lost = self.probe.values();
        self.outcome.probed = lost.len() as u64;
        let line = format!("consume {} --from-beginning --until-end", probe::TOPIC);
        let output = self.cluster.client(&line)?.finish()?;
        let stored: HashSet<_> = output.lines().collect();
        lost.retain(|it| !stored.contains(it.as_str()));
        ensure!(
            lost.is_empty(),
            "probe: lost, {} times, first {}",
            lost.len(),
            lost[0]
        );
        Ok(())
    }

    fn say(&self, text: &str) {
        println!("{:8.1} s  {text}", self.clock.elapsed().as_secs_f64());
    }
}
