//! Watermarks, idle partitions and late records, on the virtual clock.

use std::convert::Infallible;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::executor::block_on;
use futures::future::join;
use mainstem_client::{NewRecord, Record, RecordList};
use mainstem_jobs::limits::{AHEAD_BYTES, STEP_BYTES};
use mainstem_jobs::{
    Body, Clock, EventTime, Faults, Job, JobLog, JobState, JobStatus, MemoryLog, Output, Timing,
    run,
};
use mainstem_problem::{Problem, ProblemKind};
use mainstem_protocol::Str;

use crate::totals::number;

const IDLE: Duration = Duration::from_secs(5);
/// Events that one step writes.
const CLOSED_MAX: usize = 3;

/// A job that holds each event until the watermark reaches it. The key of a record is its time.
struct Sorter {
    log: MemoryLog,
    idle: Option<Duration>,
    awaits_first_events: bool,
    /// The most events that it held at once.
    held: AtomicUsize,
}

impl Body for &Sorter {
    type Error = Infallible;

    fn timing(&self) -> Timing {
        Timing {
            topics: vec!["a".into(), "b".into()],
            idle: self.idle,
            awaits_first_events: self.awaits_first_events,
            ..Timing::default()
        }
    }

    fn step(
        &mut self,
        records: &RecordList,
        clock: &mut Clock,
        state: &mut JobState,
        output: &mut Output,
    ) -> Result<(), Infallible> {
        for record in records.iter() {
            let time = number(record.key).unwrap();
            match time <= clock.observe(&record, time) {
                true => output.set_aside(&record),
                false => state.put(format!("{time:09}").into(), Bytes::new()),
            }
        }
        self.held
            .fetch_max(state.scan(b"").count(), Ordering::Relaxed);
        let watermark = clock.advance();
        let keys = state.scan(b"").map(|(key, _)| Bytes::copy_from_slice(key));
        let due: Vec<Bytes> = keys
            .filter(|key| number(Some(key)) <= Some(watermark))
            .collect();
        if due.len() > CLOSED_MAX {
            output.ask_for_step();
        }
        for key in due.into_iter().take(CLOSED_MAX) {
            state.remove(key.clone());
            output.write(&NewRecord {
                topic: &"sorted".into(),
                partition: None,
                timestamp: 0,
                key: Some(&key),
                value: None,
                headers: &[],
            });
        }
        Ok(())
    }
}

/// Lets the jobs of a log run for a while.
pub(crate) async fn pass(log: &MemoryLog, seconds: i64) {
    let mut client = log.client(Faults::None);
    let end = client.now() + seconds * 1000;
    while client.now() < end {
        client.sleep(Duration::ZERO).await;
    }
}

impl Sorter {
    /// Topic `a` has `partitions`, and `b` has one.
    fn new(partitions: usize) -> Self {
        let log = MemoryLog::default();
        for (topic, partitions) in [("a", partitions), ("b", 1), ("sorted", 1)] {
            log.create(topic, partitions);
        }
        Self {
            log,
            idle: Some(IDLE),
            awaits_first_events: false,
            held: AtomicUsize::new(0),
        }
    }

    fn write(&self, place: (&str, i32), times: impl IntoIterator<Item = i64>) {
        self.write_with(place, times, b"value");
    }

    fn write_with(
        &self,
        (topic, partition): (&str, i32),
        times: impl IntoIterator<Item = i64>,
        value: &[u8],
    ) {
        let (topic, mut client) = (Str::from(topic), self.log.client(Faults::None));
        let keys: Vec<String> = times.into_iter().map(|time| time.to_string()).collect();
        let records = keys.iter().map(|key| NewRecord {
            partition: Some(partition),
            timestamp: 7,
            headers: &[(b"trace", Some(b"1"))],
            ..NewRecord::new(&topic, Some(key.as_bytes()), Some(value))
        });
        client.claim(&topic).now_or_never().unwrap().unwrap();
        // A commit yields, but no job may run before these records are there.
        let mut commit = std::pin::pin!(client.commit(records));
        let polls = std::iter::repeat_with(|| commit.as_mut().now_or_never());
        polls.flatten().next().unwrap().unwrap();
    }

    /// Runs the job as long as `script` does.
    fn run(&self, faults: Faults, script: impl AsyncFnOnce(&JobStatus)) -> EventTime {
        let (status, job) = (JobStatus::default(), Job::new("sorter", &["a", "b"]));
        let mut client = self.log.client(faults);
        let running = async { run(&mut client, &job, || self, &status).await.unwrap() };
        block_on(join(running, async {
            script(&status).await;
            status.stop();
        }));
        status.event_time().unwrap()
    }

    fn catch_up(&self, faults: Faults) -> EventTime {
        self.run(faults, async |status| status.catch_up().await)
    }

    async fn pass(&self, seconds: i64) {
        pass(&self.log, seconds).await;
    }

    fn times(&self, topic: &str) -> Vec<i64> {
        let records = self.log.records(topic).into_iter();
        records
            .filter_map(|record| number(record.key.as_deref()))
            .collect()
    }
}

#[test]
fn empty_partitions_hold_the_watermark_until_they_are_idle() {
    let job = Sorter::new(12);
    for partition in 0..3 {
        job.write(("a", partition), [i64::from(partition) + 1]);
    }
    let time = job.run(Faults::None, async |_| job.pass(4).await);
    assert_eq!(
        (time.watermark, time.waits_for),
        (None, Some(("a".into(), 3)))
    );
    let time = job.catch_up(Faults::None);
    assert_eq!((time.watermark, time.waits_for), (Some(3), None));
    assert_eq!(job.times("sorted"), [1, 2, 3]);
    let topics = block_on(job.log.client(Faults::None).topics()).unwrap();
    assert!(!topics.contains(&"late.sorter".into()));
}

#[test]
fn silence_ends_at_the_newest_event_whichever_partition_is_idle_first() {
    for (first, second) in [(10, 20), (20, 10)] {
        let job = Sorter::new(1);
        job.write(("a", 0), [first]);
        let time = job.run(Faults::None, async |_| {
            job.pass(3).await;
            job.write(("b", 0), [second]);
            job.pass(600).await;
        });
        assert_eq!(
            (time.watermark, job.times("sorted")),
            (Some(20), vec![10, 20])
        );
    }
}

#[test]
fn a_burst_after_a_silence_waits_for_all_partitions() {
    let job = Sorter::new(1);
    job.run(Faults::None, async |status| {
        job.pass(60).await;
        job.write(("a", 0), [1, 100]);
        job.pass(2).await;
        job.write(("b", 0), [2]);
        status.catch_up().await;
    });
    assert_eq!(job.times("sorted"), [1, 2, 100]);
}

#[test]
fn the_first_burst_waits_for_all_partitions_whenever_it_comes() {
    for seconds in 0..8 {
        let job = Sorter::new(1);
        job.run(Faults::None, async |status| {
            job.pass(seconds).await;
            job.write(("a", 0), [1, 100]);
            job.pass(3).await;
            job.write(("b", 0), [2]);
            status.catch_up().await;
        });
        assert_eq!(job.times("sorted"), [1, 2, 100], "{seconds}");
    }
}

#[test]
fn a_job_awaits_the_first_event_of_a_topic_until_the_others_are_far_ahead() {
    for (bytes, late) in [(1, 0), (AHEAD_BYTES / 20, 2)] {
        let job = Sorter {
            awaits_first_events: true,
            ..Sorter::new(2)
        };
        job.write_with(("b", 0), 10..30, &vec![0; bytes]);
        job.catch_up(Faults::None);
        let time = job.run(Faults::None, async |status| {
            job.pass(60).await;
            job.write(("a", 0), [2]);
            job.pass(2).await;
            job.write(("a", 1), [1]);
            status.catch_up().await;
        });
        assert_eq!((time.late, time.watermark), (late, Some(29)));
    }
}

#[test]
fn a_topic_that_runs_ahead_after_a_restart_makes_nothing_late() {
    for seed in 0..50 {
        let job = Sorter::new(1);
        job.write(("a", 0), [0]);
        job.catch_up(Faults::None);
        job.log.advance(Duration::from_secs(3600));
        job.write(("a", 0), 20..40);
        job.write(("b", 0), 1..20);
        job.catch_up(Faults::Often { seed, every: 40 });
        assert_eq!(job.times("sorted"), Vec::from_iter(0..40), "{seed}");
    }
}

#[test]
fn a_silent_topic_stays_idle_after_a_restart() {
    let job = Sorter::new(1);
    job.run(Faults::None, async |_| {
        for time in 0..8 {
            job.write(("a", 0), [time]);
            job.pass(1).await;
        }
    });
    job.write(("a", 0), [50]);
    let time = job.run(Faults::None, async |_| job.pass(1).await);
    assert_eq!(time.watermark, Some(50));
}

#[test]
fn without_an_idle_time_a_silent_topic_holds_everything() {
    let job = Sorter {
        idle: None,
        ..Sorter::new(1)
    };
    job.write(("a", 0), [1]);
    let time = job.run(Faults::None, async |status| {
        status.catch_up().await;
        job.pass(600).await;
    });
    assert_eq!(
        (time.watermark, time.waits_for),
        (None, Some(("b".into(), 0)))
    );
}

#[test]
fn new_partitions_and_topics_start_at_the_watermark_of_the_job() {
    let job = Sorter::new(1);
    job.write(("a", 0), [10]);
    job.write(("b", 0), [30]);
    job.run(Faults::None, async |status| {
        job.pass(1).await;
        job.log.create("a", 2);
        job.write(("a", 1), [5, 15]);
        job.log.delete("b");
        job.log.create("b", 1);
        job.write(("b", 0), [20, 40]);
        status.catch_up().await;
    });
    assert_eq!(job.times("sorted"), [10, 15, 20, 30, 40]);
    assert_eq!(job.times("late.sorter"), [5]);
}

#[test]
fn a_wall_clock_that_goes_back_delays_only_by_the_idle_time() {
    let job = Sorter::new(1);
    job.write(("a", 0), [1]);
    job.run(Faults::None, async |_| {
        job.pass(2).await;
        job.log.rewind(Duration::from_secs(3600));
        job.write(("a", 0), [2]);
        job.pass(8).await;
    });
    assert_eq!(job.times("sorted"), [1, 2]);
}

#[test]
fn late_records_are_kept_unchanged_and_counted_once_whatever_fails() {
    for (call, has_effect) in (0..70).flat_map(|call| [(call, false), (call, true)]) {
        let job = Sorter::new(2);
        job.write(("a", 0), [1, 9, 0]);
        job.write(("b", 0), 2..9);
        let time = job.catch_up(Faults::Once {
            seed: call,
            call,
            has_effect,
        });
        assert_eq!(
            (time.late, job.times("sorted")),
            (1, Vec::from_iter(1..10)),
            "{call}"
        );
        let content = |record: Record| (record.timestamp, record.key, record.value, record.headers);
        let late = job.log.records("late.sorter").into_iter().map(content);
        assert!(late.eq(job.log.records("a").pop().map(content)), "{call}");
    }
}

#[test]
fn a_partition_that_is_far_ahead_waits() {
    let (job, value) = (Sorter::new(2), vec![0; 1 << 19]);
    job.write_with(("a", 0), 10..200, &value);
    job.write(("b", 0), 0..10);
    job.catch_up(Faults::Often {
        seed: 1,
        every: 100,
    });
    assert_eq!(job.times("sorted"), Vec::from_iter(0..200));
    assert!(job.held.into_inner() * value.len() < AHEAD_BYTES + STEP_BYTES);
}

#[test]
fn a_job_recovers_while_a_partition_waits() {
    let job = Sorter {
        idle: None,
        ..Sorter::new(1)
    };
    job.write_with(("a", 0), 10..200, &vec![0; 1 << 19]);
    job.write(("b", 0), 0..10);
    let small_pieces = Faults::Once {
        seed: 1,
        call: u64::MAX,
        has_effect: false,
    };
    job.run(small_pieces, async |status| {
        job.pass(10).await;
        status.report(Problem::new(
            ProblemKind::ClusterUnavailable,
            "the cluster was down",
        ));
        job.pass(10).await;
        assert_ne!(status.lag(), 0);
        assert!(!status.is_retrying());
    });
}

#[test]
fn a_step_writes_as_much_with_a_thousand_partitions_as_with_a_hundred() {
    let written = [100, 1000].map(|partitions| {
        let sorter = Sorter {
            idle: None,
            ..Sorter::new(partitions)
        };
        let job = Job::new("sorter", &["a", "b"]);
        let step = |time| {
            sorter.write(("a", 42), [time]);
            let status = JobStatus::default();
            status.finish();
            let mut client = sorter.log.client(Faults::None);
            block_on(run(&mut client, &job, || &sorter, &status)).unwrap();
            assert_eq!(status.read(), 1);
            sorter.log.records(&job.state_topic())
        };
        let before = step(20).len();
        let new = step(10).split_off(before);
        // The stored clock of the partition makes the second event late.
        assert_eq!(sorter.log.records("late.sorter").len(), 1);
        // Readers of version 1 must refuse this state.
        let progress = new
            .iter()
            .find(|it| it.key.as_deref() == Some(b"\0progress"));
        assert_eq!(progress.unwrap().value.as_deref(), Some(&b"3 2 0 -\n"[..]));
        let parts = new.iter().flat_map(|it| [&it.key, &it.value]);
        parts.flatten().map(Bytes::len).sum::<usize>()
    });
    assert_eq!(written[0], written[1]);
    assert!(written[0] < 500, "{written:?}");
}
