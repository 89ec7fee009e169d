//! In a backlog, a view computes a step during the commit of the last one. No failure or pause may let that show in its output.

use std::convert::Infallible;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use futures::executor::block_on;
use futures::future::join;
use mainstem_client::{NewRecord, RecordList};
use mainstem_jobs::limits::{COMPUTE_TIME, STEP_BYTES};
use mainstem_jobs::{
    Body, Clock, Faults, Job, JobLog, JobState, JobStatus, MemoryLog, Output, Timing, run,
};
use mainstem_protocol::Str;

use crate::totals::number;

/// What happens in the first step that is computed ahead.
#[derive(Clone, Copy, PartialEq)]
enum Event {
    Nothing,
    Pause,
    LongComputation,
}

/// The steps that began before the output of the last one was in the log, and the records of all steps.
#[derive(Default)]
struct Counts {
    overlaps: AtomicUsize,
    computed: AtomicUsize,
}

/// Writes the offset of each record with the number of those before it.
struct Counting<'a> {
    log: &'a MemoryLog,
    status: &'a JobStatus,
    counts: &'a Counts,
    event: Event,
}

impl Body for Counting<'_> {
    type Error = Infallible;

    fn output(&self) -> Option<Str> {
        Some("counts".into())
    }

    fn timing(&self) -> Timing {
        Timing {
            topics: vec!["large".into()],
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
        let before = number(state.get(b"count")).unwrap_or(0);
        assert_eq!(clock.watermark().max(0), before, "the clock fits the state");
        self.counts.computed.fetch_add(records.len(), Relaxed);
        if i64::try_from(self.log.records("counts").len()).unwrap() < before {
            match (self.counts.overlaps.fetch_add(1, Relaxed), self.event) {
                (0, Event::Pause) => self.status.pause(),
                (0, Event::LongComputation) => exceed_compute_time(),
                _ => {}
            }
        }
        for (record, count) in records.iter().zip(before..) {
            clock.observe(&record, count + 1);
            state.set(b"count", Some((count + 1).to_string().as_bytes()));
            output.write(&NewRecord {
                topic: &"counts".into(),
                partition: None,
                timestamp: 0,
                key: Some(record.offset.to_string().as_bytes()),
                value: Some(count.to_string().as_bytes()),
                headers: &[],
            });
        }
        clock.advance();
        Ok(())
    }
}

/// A job times its steps with the real clock, and not with that of the log in memory.
fn exceed_compute_time() {
    let began = Instant::now();
    while began.elapsed() <= COMPUTE_TIME {
        std::hint::spin_loop();
    }
}

/// Runs the view to the end, and checks its output. The input fills five steps.
fn check(faults: Faults, event: Event, records: usize) -> Counts {
    let (value, pauses) = (vec![0; 5 * STEP_BYTES / records], event == Event::Pause);
    let (log, topic) = (MemoryLog::default(), "large".into());
    log.create("large", 1);
    log.create("counts", 1);
    (0..records).for_each(|_| log.append(&NewRecord::new(&topic, None, Some(&value))));
    let (status, counts) = (JobStatus::default(), Counts::default());
    let body = || Counting {
        log: &log,
        status: &status,
        counts: &counts,
        event,
    };
    let (mut client, job) = (log.client(faults), Job::new("counts", &["large"]));
    let resume = async {
        let mut timer = log.client(Faults::None);
        while pauses && !status.is_paused() {
            timer.sleep(Duration::from_millis(1)).await;
        }
        if pauses {
            timer.sleep(Duration::from_secs(5)).await;
            let written = log.records("counts").len();
            timer.sleep(Duration::from_secs(5)).await;
            assert_eq!(log.records("counts").len(), written, "it is paused");
            assert!(written < records);
            status.resume();
        }
        status.finish();
    };
    let (done, ()) = block_on(join(run(&mut client, &job, body, &status), resume));
    done.unwrap();
    let written = log.records("counts").into_iter();
    let written = written.map(|it| (number(it.key.as_deref()), number(it.value.as_deref())));
    let wanted = (0..).take(records).map(|at| (Some(at), Some(at)));
    assert_eq!(
        Vec::from_iter(written),
        Vec::from_iter(wanted),
        "{faults:?}"
    );
    counts
}

/// Records arrive a few at a time, and no call fails.
fn in_pieces(seed: u64) -> Faults {
    Faults::Once {
        seed,
        call: u64::MAX,
        has_effect: false,
    }
}

#[test]
fn a_backlog_is_computed_during_commits() {
    for seed in 0..4 {
        let counts = check(in_pieces(seed), Event::Nothing, 40);
        assert!(counts.overlaps.into_inner() > 0, "{seed}");
    }
}

#[test]
fn a_long_step_that_was_computed_ahead_is_not_repeated() {
    // Each poll then fills a step, with more records than a timed step has at least.
    let records = 50_000;
    let counts = check(Faults::None, Event::LongComputation, records);
    assert!(counts.overlaps.into_inner() > 0);
    assert_eq!(counts.computed.into_inner(), records);
}

#[test]
fn a_pause_drops_the_step_that_was_computed_ahead() {
    for seed in 0..4 {
        check(in_pieces(seed), Event::Pause, 40);
    }
}

#[test]
fn a_failure_at_any_call_drops_it_too() {
    let mut overlaps = 0;
    for call in 0..50 {
        let faults = Faults::Once {
            seed: call,
            call,
            has_effect: call % 2 == 0,
        };
        overlaps += check(faults, Event::Nothing, 40).overlaps.into_inner();
    }
    assert!(overlaps >= 25, "{overlaps}");
}
