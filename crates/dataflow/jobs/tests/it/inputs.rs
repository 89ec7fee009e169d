//! What happens to the topics of a job while it rests and while it runs.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use futures::executor::block_on;
use futures::future::join;
use mainstem_client::{NewRecord, RecordList};
use mainstem_jobs::{
    Body, Clock, Faults, Job, JobError, JobLog, JobState, JobStatus, MemoryLog, Output, Relay, run,
};
use mainstem_protocol::Str;

use crate::totals::{self, Totals};

fn finish(log: &MemoryLog) -> JobStatus {
    let status = JobStatus::default();
    status.finish();
    let job = Job::new("totals", &["numbers"]);
    let mut client = log.client(Faults::None);
    block_on(run(&mut client, &job, || Totals, &status)).unwrap();
    status
}

/// Agrees that the job continues at this offset of partition 0.
fn confirm(log: &MemoryLog, start: i64) {
    let (group, offsets) = (
        Job::new("totals", &[]).id(),
        [(("numbers".into(), 0), start)].into(),
    );
    block_on(mainstem_jobs::JobLog::publish(
        &mut log.client(Faults::None),
        &group,
        &offsets,
    ))
    .unwrap();
}

#[test]
fn deleted_records_stop_the_job_and_are_counted_after_a_confirmation() {
    let log = totals::log(10);
    finish(&log);
    totals::write(&log, 10..40);
    let records = log.records("numbers").into_iter();
    let end = records.filter(|record| record.partition == 0);
    let end = i64::try_from(end.count()).unwrap();
    log.delete_before("numbers", 0, end);
    for run_number in 0..2 {
        let (job, status) = (Job::new("totals", &["numbers"]), JobStatus::default());
        status.set_run(run_number);
        status.finish();
        let error =
            block_on(run(&mut log.client(Faults::None), &job, || Totals, &status)).unwrap_err();
        assert!(
            matches!(error, mainstem_jobs::JobError::Overtaken { .. }),
            "{error}"
        );
        assert_eq!(status.read(), 0);
    }
    confirm(&log, end);
    let status = finish(&log);
    let problem = status.problem().unwrap();
    assert!(problem.contains("records are lost"), "{problem}");
    assert!(status.skipped() > 0);
    assert_eq!(status.skipped() + status.read(), 30);
    // Only the user's restart ends the warning, and the count stays.
    assert_eq!(finish(&log).problem(), Some(problem));
    let (job, later) = (Job::new("totals", &["numbers"]), JobStatus::default());
    later.set_run(1);
    later.finish();
    block_on(run(&mut log.client(Faults::None), &job, || Totals, &later)).unwrap();
    assert_eq!(later.problem(), None);
    assert_eq!(later.skipped(), status.skipped());
}

#[test]
fn a_recovery_doesnt_hide_that_records_are_lost() {
    let job = Job::new("totals", &["numbers"]);
    for call in 0.. {
        let log = totals::log(10);
        finish(&log);
        totals::write(&log, 10..40);
        let records = log.records("numbers").into_iter();
        let end = records.filter(|record| record.partition == 0).count();
        log.delete_before("numbers", 0, i64::try_from(end).unwrap());
        confirm(&log, i64::try_from(end).unwrap());
        let status = JobStatus::default();
        status.finish();
        let mut client = log.client(Faults::Once {
            seed: call,
            call,
            has_effect: false,
        });
        block_on(run(&mut client, &job, || Totals, &status)).unwrap();
        let problem = status.open_problem().unwrap_or_default();
        assert!(
            problem.contains("records are lost"),
            "call {call}: {problem}"
        );
        if client.calls() <= call {
            break;
        }
    }
}

#[test]
fn a_topic_that_was_created_again_is_read_from_its_start() {
    let log = totals::log(10);
    finish(&log);
    log.delete("numbers");
    log.create("numbers", 3);
    totals::write(&log, 0..5);
    let status = finish(&log);
    let problem = status.problem().unwrap();
    assert!(problem.contains("created again"), "{problem}");
    assert_eq!((status.read(), status.skipped()), (5, 0));
}

#[test]
fn a_missing_topic_does_not_hang_a_test() {
    let job = Job::new("totals", &["numbers"]);
    let start = |log: &MemoryLog| {
        let mut client = log.client(Faults::None);
        block_on(run(&mut client, &job, || Totals, &JobStatus::default())).unwrap_err()
    };
    let log = MemoryLog::default();
    let error = start(&log).to_string();
    assert!(error.contains("without success"), "{error}");
    log.create("numbers", 1);
    totals::write(&log, 0..1);
    let error = start(&log).to_string();
    assert!(error.contains("topic totals doesn't exist"), "{error}");
}

#[test]
fn topics_change_while_a_job_runs() {
    let (log, status) = (totals::log(10), JobStatus::default());
    let job = Job::new("totals", &["numbers"]);
    let script = async {
        status.catch_up().await;
        log.create("numbers", 7);
        totals::write(&log, 10..40);
        status.catch_up().await;
        assert_eq!(status.read(), 40);
        log.delete("numbers");
        log.create("numbers", 1);
        totals::write(&log, 0..30);
        status.catch_up().await;
        status.finish();
    };
    let mut client = log.client(Faults::None);
    let (done, ()) = block_on(join(run(&mut client, &job, || Totals, &status), script));
    done.unwrap();
    assert_eq!(status.read(), 70);
}

/// Adds to each event the name that its key has in a table. These jobs fill the table.
#[derive(Default)]
struct Names(Vec<Relay>);

impl Body for Names {
    type Error = Infallible;

    fn fillers(&self) -> Vec<Relay> {
        self.0.clone()
    }

    fn step(
        &mut self,
        records: &RecordList,
        _: &mut Clock,
        state: &mut JobState,
        output: &mut Output,
    ) -> Result<(), Infallible> {
        for record in records.to_vec() {
            let key = record.key.clone().unwrap();
            if record.topic == "names" {
                state.put(key, record.value.clone().unwrap());
                continue;
            }
            output.write(&NewRecord {
                topic: &Str::from_static("named"),
                partition: None,
                timestamp: record.timestamp,
                value: Some(state.get(&key).unwrap_or(b"unknown")),
                key: Some(&key),
                headers: &[],
            });
        }
        Ok(())
    }
}

/// A log with the topics of [`Names`], and its job.
fn names() -> (MemoryLog, Job) {
    let log = MemoryLog::default();
    for topic in ["names", "events", "named"] {
        log.create(topic, 3);
    }
    let job = Job {
        tables: vec![Str::from_static("names")],
        ..Job::new("names", &["events"])
    };
    (log, job)
}

fn run_names(log: &MemoryLog, job: &Job) -> Result<(), JobError> {
    let status = JobStatus::default();
    status.finish();
    block_on(run(
        &mut log.client(Faults::None),
        job,
        Names::default,
        &status,
    ))
}

/// Otherwise the state would keep rows that nobody can delete any more.
#[test]
fn a_table_that_was_created_again_ends_the_job() {
    let wanted = "topic names was deleted and created again, and names still has the rows of the old one; \
        drop names, delete the topic that it writes, and create it again";
    let replace = |log: &MemoryLog| {
        log.delete("names");
        log.create("names", 3);
    };
    let (log, job) = names();
    // Nothing was read from the first one.
    run_names(&log, &job).unwrap();
    replace(&log);
    log.write("names", Some(b"1"), Some(b"ada"));
    run_names(&log, &job).unwrap();
    replace(&log);
    for _ in 0..2 {
        let error = run_names(&log, &job).unwrap_err();
        assert!(!error.is_retriable());
        assert_eq!(error.to_string(), wanted);
    }
    // The same while the job runs
    let (log, job) = names();
    log.write("names", Some(b"1"), Some(b"ada"));
    let status = JobStatus::default();
    let script = async {
        status.catch_up().await;
        replace(&log);
    };
    let mut client = log.client(Faults::None);
    let (done, ()) = block_on(join(
        run(&mut client, &job, Names::default, &status),
        script,
    ));
    assert_eq!(done.unwrap_err().to_string(), wanted);
}

#[test]
fn a_job_does_not_start_over_when_its_state_is_deleted() {
    let log = totals::log(10);
    finish(&log);
    let written = log.records("totals").len();
    log.delete("mainstem.totals.state");
    let job = Job::new("totals", &["numbers"]);
    for _ in 0..2 {
        let mut client = log.client(Faults::None);
        let error = block_on(run(&mut client, &job, || Totals, &JobStatus::default())).unwrap_err();
        assert_eq!(
            error.to_string(),
            "the state of totals is gone, because topic mainstem.totals.state was deleted; \
            drop totals, delete the topic that it writes, and create it again"
        );
    }
    assert_eq!(log.records("totals").len(), written);
}

#[test]
fn tables_are_read_before_streams() {
    for seed in 0..50 {
        let (log, job) = names();
        // The second start has positions, and new names.
        for start in 0..2 {
            for number in 0..20 {
                let key = format!("{start} {number}");
                log.write("events", Some(key.as_bytes()), Some(b""));
                log.write("names", Some(key.as_bytes()), Some(key.as_bytes()));
            }
            let status = JobStatus::default();
            status.finish();
            let mut client = log.client(Faults::Often { seed, every: 50 });
            block_on(run(&mut client, &job, Names::default, &status)).unwrap();
        }
        let named = log.records("named");
        assert_eq!(named.len(), 40, "{seed}");
        assert!(named.iter().all(|event| event.key == event.value), "{seed}");
    }
}

/// A view commits its rows first and the offsets of its consumer group later, so no record need follow the end of the wait.
#[test]
fn streams_are_read_once_the_job_that_fills_their_table_has_caught_up() {
    let ((log, job), status) = (names(), JobStatus::default());
    let (id, input) = (Str::from("filler"), Str::from("raw"));
    log.create(&input, 1);
    log.write(&input, None, None);
    log.write("events", Some(b"1"), Some(b""));
    let script = async {
        let (mut filler, pause) = (log.client(Faults::None), Duration::from_secs(5));
        log.write("names", Some(b"1"), Some(b"ada"));
        filler.sleep(pause).await;
        assert_eq!(log.records("named").len(), 0);
        let offsets = [((input.clone(), 0), 1)].into();
        filler.publish(&id, &offsets).await.unwrap();
        filler.sleep(pause).await;
        status.stop();
    };
    let (id, input) = (id.clone(), input.clone());
    let (relay, mut client) = (Relay { id, input }, log.client(Faults::None));
    let running = run(&mut client, &job, || Names(vec![relay.clone()]), &status);
    block_on(join(running, script)).0.unwrap();
    let values = Vec::from_iter(log.records("named").into_iter().map(|it| it.value));
    assert_eq!(values, [Some(Bytes::from("ada"))]);
}
