//! Runs the views of a script on the log in memory, one after the other. Sinks don't run.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use mainstem_client::{NewRecord, Record, RecordList};
use mainstem_dialect::now::run_now;
use mainstem_jobs::{
    Body, Clock, Faults, Job, JobError, JobLog, JobState, JobStatus, LogTopic, MemoryLog, Output,
    SamePartitions, Timing,
};
use mainstem_protocol::Str;
use mainstem_stdx::{SeededRng, lock};
use mainstem_syntax::error::SqlError;
use mainstem_views::body::{BodyError, ViewBody};
use mainstem_views::calls::StandIn;

use super::Script;

/// How far the watermark jumps past the newest record when the input ends: ten years, in milliseconds.
const CLOSING_JUMP: i64 = 3653 * 24 * 60 * 60 * 1000;
/// A job with crashes gets this many starts. Then the faults stop, so that it can finish.
const FAULTY_STARTS: u32 = 4;
/// One in this many calls to the log fails. A start takes about ten.
const CALLS_PER_FAULT: u64 = 30;
/// The most steps that one read is cut into.
const PIECES_MAX: u32 = 8;

/// What goes wrong while jobs run. None of it may change their results.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InjectedFault {
    None,
    SmallSteps,
    /// In addition, partitions interleave at random.
    Interleaved,
    /// In addition, calls to the log fail, and each job loses a step that it has computed.
    Crashes,
}

/// The jobs of a script. Each is planned once, and can run on many logs.
pub struct ScriptSimulation {
    /// Writers come before readers.
    jobs: Vec<Prepared>,
}

struct Prepared {
    job: Job,
    output: Str,
    body: Mutex<ViewBody>,
}

/// The log and the conditions of one run.
#[derive(Debug)]
pub struct SimulationSetup {
    pub log: MemoryLog,
    pub trouble: InjectedFault,
    pub rng: SeededRng,
    /// Counts the failures after which a job started again.
    pub crashes: u32,
}

impl SimulationSetup {
    /// Writes records to topics that exist. The clock moves on to the newest one, because a record from the future expires nothing.
    pub fn produce<'a>(
        &self,
        records: impl Iterator<Item = NewRecord<'a>> + Clone,
    ) -> Result<(), SqlError> {
        let mut client = self.log.client(Faults::None);
        let ahead = records
            .clone()
            .map(|record| record.timestamp.saturating_sub(client.now()));
        self.log.advance(Duration::from_millis(
            ahead.fold(0, i64::max).unsigned_abs(),
        ));
        let written = run_now(async {
            client.claim(&Str::from("producer")).await?;
            client.commit(records).await
        });
        written.map_err(|error| SqlError::new(error.to_string()))
    }
}

impl ScriptSimulation {
    pub fn new(script: &Script) -> Result<Self, SqlError> {
        let mut left = Vec::new();
        for view in script.views() {
            let (body, result) = view.plan()?;
            left.push(Prepared {
                job: view.job(&body),
                output: Str::from(&view.topic),
                body: Mutex::new(body.with_registry(script.registry.clone(), result.format)),
            });
        }
        let mut jobs = Vec::new();
        while !left.is_empty() {
            let is_ready = |reader: &Prepared| !left.iter().any(|writer| writer.feeds(reader));
            jobs.push(left.remove(left.iter().position(is_ready).unwrap_or(0)));
        }
        Ok(Self { jobs })
    }

    pub fn jobs(&self) -> impl Iterator<Item = &Job> {
        self.jobs.iter().map(|prepared| &prepared.job)
    }

    /// Lets something else answer for the services.
    pub fn set_stand_in(&self, stand_in: &StandIn) {
        for job in &self.jobs {
            job.body().answers.set_stand_in(stand_in.clone());
        }
    }

    /// Lets every job process all records. The topics must exist.
    pub fn catch_up(&self, scene: &mut SimulationSetup) -> Result<(), SqlError> {
        self.jobs.iter().try_for_each(|job| job.run(scene, &[]))
    }

    /// Ends the input: all windows close, and joins stop waiting for partners.
    pub fn close(&self, scene: &mut SimulationSetup) -> Result<(), SqlError> {
        for job in &self.jobs {
            job.run(scene, &[])?;
            let events = job.closing_events(&scene.log);
            let follows_wall_clock = job.body().follows_wall_clock();
            if follows_wall_clock {
                scene
                    .log
                    .advance(Duration::from_millis(CLOSING_JUMP.unsigned_abs()));
            }
            if follows_wall_clock || !events.is_empty() {
                job.run(scene, &events)?;
            }
        }
        Ok(())
    }
}

impl Prepared {
    fn body(&self) -> MutexGuard<'_, ViewBody> {
        lock(&self.body)
    }

    fn feeds(&self, reader: &Self) -> bool {
        let written = [&self.output, &self.job.dead_letters, &self.job.late_topic()];
        let mut read = reader.job.tables.iter().chain(&reader.job.streams);
        read.any(|topic| written.contains(&topic))
    }

    /// An event of the far future for each partition with a watermark.
    fn closing_events(&self, log: &MemoryLog) -> Vec<Record> {
        let topics = self.body().timing().topics;
        let records = topics.iter().flat_map(|topic| log.records(topic));
        let Some(newest) = records.max_by_key(|record| record.timestamp) else {
            return Vec::new();
        };
        let timestamp = newest.timestamp.saturating_add(CLOSING_JUMP);
        let mut client = log.client(Faults::None);
        let found = topics
            .iter()
            .filter_map(|topic| run_now(client.find(topic)).ok()?);
        let places =
            found.flat_map(|topic| std::iter::repeat(topic.name).zip(topic.partitions.into_keys()));
        places
            .map(|(topic, partition)| Record {
                topic,
                partition,
                timestamp,
                ..newest.clone()
            })
            .collect()
    }

    fn run(&self, scene: &mut SimulationSetup, closing: &[Record]) -> Result<(), SqlError> {
        let seed = scene.rng.bits();
        if scene.trouble == InjectedFault::Crashes {
            self.run_with(
                scene,
                Faults::Often {
                    seed,
                    every: CALLS_PER_FAULT,
                },
                closing,
            )?;
        }
        let faults = match scene.trouble {
            InjectedFault::None | InjectedFault::SmallSteps => Faults::None,
            // No run makes that many calls.
            InjectedFault::Interleaved | InjectedFault::Crashes => Faults::Once {
                seed,
                call: u64::MAX,
                has_effect: false,
            },
        };
        self.run_with(scene, faults, closing)
    }

    fn run_with(
        &self,
        scene: &mut SimulationSetup,
        faults: Faults,
        closing: &[Record],
    ) -> Result<(), SqlError> {
        let status = JobStatus::default();
        status.finish();
        let is_faulty = matches!(faults, Faults::Often { .. });
        let mut starts = 0;
        let start = || {
            starts += 1;
            if is_faulty && starts > FAULTY_STARTS {
                status.stop();
            }
            Staged {
                prepared: self,
                closing,
                rng: (scene.trouble != InjectedFault::None)
                    .then(|| SeededRng::new(scene.rng.bits())),
                step_records: usize::MAX,
                unread: 0,
                to_fence: (is_faulty && starts == 1).then_some(&scene.log),
            }
        };
        let ended = run_now(mainstem_jobs::run(
            &mut scene.log.client(faults),
            &self.job,
            start,
            &status,
        ));
        scene.crashes += starts - 1;
        ended.map_err(|error| SqlError::new(format!("{} has failed: {error}", self.job.name)))
    }
}

/// One start of a view. Starts can share a body, because all that it remembers is in the state.
struct Staged<'a> {
    prepared: &'a Prepared,
    /// Only the clock gets these events.
    closing: &'a [Record],
    /// `None` if nothing goes wrong.
    rng: Option<SeededRng>,
    /// The most records of one step.
    step_records: usize,
    /// The records of the last read that no step has had yet.
    unread: usize,
    /// If set, the commit of one step fails.
    to_fence: Option<&'a MemoryLog>,
}

impl Body for Staged<'_> {
    type Error = BodyError;

    fn timing(&self) -> Timing {
        // A test's events can have any time, whatever the simulated wall clock shows.
        Timing {
            doubts_future: false,
            ..self.prepared.body().timing()
        }
    }

    fn is_unfinished(&self, state: &JobState) -> bool {
        self.prepared.body().is_unfinished(state)
    }

    fn step_size(&mut self, records: &RecordList, inputs: &BTreeMap<Str, LogTopic>) -> usize {
        self.prepared.body().step_size(records, inputs)
    }

    fn follows_wall_clock(&self) -> bool {
        self.prepared.body().follows_wall_clock()
    }

    fn same_partitions(&self) -> Option<SamePartitions> {
        self.prepared.body().same_partitions()
    }

    fn prepare(&mut self, records: &RecordList) -> impl Future<Output = Result<(), JobError>> {
        self.unread = records.len();
        if let Some(rng) = &mut self.rng {
            self.step_records = records.len().div_ceil(1 + rng.below(PIECES_MAX) as usize);
        }
        std::future::ready(run_now(self.prepared.body().prepare(records)))
    }

    fn step(
        &mut self,
        records: &RecordList,
        clock: &mut Clock,
        state: &mut JobState,
        output: &mut Output,
    ) -> Result<(), BodyError> {
        if records.len() > self.step_records {
            // The runtime tries again with half of the records.
            return Err(BodyError::TooLarge { room: 0 });
        }
        self.unread = self.unread.saturating_sub(records.len());
        let is_due = self.unread == 0 || self.rng.as_mut().is_some_and(|rng| rng.is_one_in(3));
        if let Some(log) = self.to_fence.take_if(|_| is_due) {
            log.fence(&self.prepared.job.id());
        }
        for event in self.closing {
            let end = event.timestamp.saturating_mul(1000);
            if clock.watermark() < end {
                clock.observe(&event.borrowed(), end);
            }
        }
        self.prepared.body().step(records, clock, state, output)
    }

    fn is_too_large(error: &BodyError) -> bool {
        ViewBody::is_too_large(error)
    }
}
