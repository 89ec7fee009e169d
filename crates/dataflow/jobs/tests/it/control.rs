//! Jobs are paused, resumed, stopped and taken over while they run.

use std::task::Poll;

use futures::FutureExt;
use futures::executor::block_on;
use futures::future::{join, poll_fn};
use mainstem_client::{NewRecord, RecordList};
use mainstem_jobs::{
    Body, Clock, Faults, Job, JobError, JobLog, JobState, JobStatus, MemoryLog, Output, StepMemory,
    run,
};
use mainstem_plugin::BadRecord;

use crate::totals::{self, Totals};

/// Lets the job of the same thread run for a while.
async fn pass() {
    for _ in 0..100 {
        let mut has_passed = false;
        poll_fn(|context| {
            context.waker().wake_by_ref();
            match std::mem::replace(&mut has_passed, true) {
                true => Poll::Ready(()),
                false => Poll::Pending,
            }
        })
        .await;
    }
}

async fn start(log: &MemoryLog, status: &JobStatus) -> Result<(), JobError> {
    let job = Job::new("totals", &["numbers"]);
    run(&mut log.client(Faults::None), &job, || Totals, status).await
}

#[test]
fn a_job_rests_until_it_is_resumed_and_stops_at_once() {
    let (log, status) = (totals::log(10), JobStatus::default());
    let script = async {
        status.catch_up().await;
        assert_eq!((status.read(), status.written(), status.lag()), (10, 9, 0));
        assert!(status.committed_at().is_some());
        assert_eq!(status.dead_letters()["not a number"], 1);
        status.pause();
        pass().await;
        totals::write(&log, 10..20);
        pass().await;
        assert!(status.is_paused());
        assert_eq!(status.read(), 10);
        status.resume();
        status.catch_up().await;
        assert_eq!(status.read(), 20);
        let group = log.committed("mainstem.totals");
        assert_eq!(group.values().sum::<i64>(), 20);
        status.stop();
    };
    let (done, ()) = block_on(join(start(&log, &status), script));
    done.unwrap();
    totals::check(&log, "stopped");
}

#[test]
fn a_job_ends_when_another_worker_takes_over() {
    let (log, status) = (totals::log(10), JobStatus::default());
    let script = async {
        status.catch_up().await;
        let successor = JobStatus::default();
        successor.finish();
        start(&log, &successor).await.unwrap();
        totals::write(&log, 10..20);
    };
    let (done, ()) = block_on(join(start(&log, &status), script));
    assert!(matches!(done, Err(JobError::TakenOver { .. })), "{done:?}");
    let successor = JobStatus::default();
    successor.finish();
    block_on(start(&log, &successor)).unwrap();
    totals::check(&log, "taken over");
}

#[test]
fn a_job_claims_its_id_again_after_it_expired() {
    let (log, status) = (totals::log(10), JobStatus::default());
    let script = async {
        status.catch_up().await;
        log.fence("mainstem.totals");
        totals::write(&log, 10..20);
        status.catch_up().await;
        status.finish();
    };
    block_on(join(start(&log, &status), script)).0.unwrap();
    assert!(status.problem().unwrap().contains("claimed"));
    totals::check(&log, "expired");
}

const STEP: usize = 1 << 20;

#[test]
fn a_job_waits_for_memory_and_can_be_stopped_meanwhile() {
    let (log, memory) = (totals::log(10), StepMemory::new(0, STEP));
    let share = memory.share(None);
    let others = [(); 3].map(|()| block_on(share.reserve()));
    let [first, second] = [(); 2].map(|()| JobStatus::default());
    first.limit_steps(share.clone());
    second.limit_steps(share.clone());
    let script = async {
        pass().await;
        assert!(first.record_bytes() > 0);
        assert_eq!(first.committed_at(), None);
        first.stop();
    };
    block_on(join(start(&log, &first), script)).0.unwrap();
    assert_eq!(log.committed("mainstem.totals").values().sum::<i64>(), 0);
    let script = async {
        pass().await;
        assert_eq!(second.written(), 0);
        drop(others);
        second.catch_up().await;
        assert_eq!((second.written(), second.record_bytes()), (9, 0));
        second.stop();
    };
    block_on(join(start(&log, &second), script)).0.unwrap();
    totals::check(&log, "waited");
    let again = [(); 3].map(|()| share.reserve().now_or_never());
    assert!(again.iter().all(Option::is_some));
}

/// Needs so many bytes for each step, and rejects its records if it doesn't get them.
struct Needs(usize);

impl Body for Needs {
    type Error = std::convert::Infallible;

    fn step(
        &mut self,
        records: &RecordList,
        _: &mut Clock,
        _: &mut JobState,
        output: &mut Output,
    ) -> Result<(), Self::Error> {
        if !mainstem_jobs::step::take_room(self.0) {
            for record in records.iter() {
                output.reject(&record, BadRecord::new("no memory"));
            }
        }
        Ok(())
    }
}

#[test]
fn only_a_step_that_outgrows_the_small_limit_waits_for_large_ones() {
    for (bytes, waits) in [(16 << 20, false), ((16 << 20) + 1, true)] {
        let (log, status) = (totals::log(10), JobStatus::default());
        let share = StepMemory::new(0, 1 << 30).share(None);
        let others = [(); 3].map(|()| block_on(share.reserve()));
        status.limit_steps(share);
        let (job, mut client) = (Job::new("totals", &["numbers"]), log.client(Faults::None));
        let script = async {
            pass().await;
            assert_eq!(status.committed_at().is_none(), waits, "{bytes}");
            drop(others);
            status.finish();
        };
        let work = run(&mut client, &job, || Needs(bytes), &status);
        block_on(join(work, script)).0.unwrap();
        assert_eq!(status.processed(), 10);
        assert!(status.dead_letters().is_empty(), "{bytes}");
    }
}

#[test]
fn a_throttled_job_holds_no_shared_memory() {
    let (log, status) = (totals::log(10), JobStatus::default());
    let share = StepMemory::new(0, STEP).share(None);
    status.limit_steps(share.clone());
    log.throttle(true);
    let script = async {
        pass().await;
        assert_eq!((status.read(), status.written()), (10, 0));
        let all = [(); 3].map(|()| share.reserve().now_or_never());
        assert!(all.iter().all(Option::is_some));
        drop(all);
        log.throttle(false);
        status.catch_up().await;
        status.stop();
    };
    block_on(join(start(&log, &status), script)).0.unwrap();
    totals::check(&log, "throttled");
}

#[test]
fn headers_count_as_memory_of_records() {
    let (log, status) = (totals::log(0), JobStatus::default());
    let (mut writer, large) = (log.client(Faults::None), vec![0; STEP]);
    let topic = "numbers".into();
    let record = NewRecord {
        partition: Some(0),
        headers: &[(b"large", Some(&large))],
        ..NewRecord::new(&topic, None, None)
    };
    block_on(writer.claim(&"writer".into())).unwrap();
    block_on(writer.commit([record].into_iter())).unwrap();
    log.throttle(true);
    let script = async {
        pass().await;
        assert!(status.record_bytes() > STEP as u64);
        status.stop();
    };
    block_on(join(start(&log, &status), script)).0.unwrap();
}

#[test]
fn the_steps_of_one_owner_leave_memory_for_others() {
    let memory = StepMemory::new(0, STEP);
    let [eve, again, ann] = ["eve", "eve", "ann"].map(|owner| memory.share(Some(owner)));
    let mut computing = block_on(eve.reserve());
    let mut waiting = Box::pin(again.reserve());
    assert!(waiting.as_mut().now_or_never().is_none());
    assert!(ann.reserve().now_or_never().is_some());
    computing.shrink_to(STEP * 3 / 4);
    assert!(waiting.as_mut().now_or_never().is_none());
    computing.shrink_to(STEP / 4);
    assert!(waiting.now_or_never().is_some());
}

/// Is stopped in its step, and then gives up on its records, as a cancelled view does.
struct CutShort<'a>(&'a JobStatus);

impl Body for CutShort<'_> {
    type Error = std::convert::Infallible;

    fn step(
        &mut self,
        records: &RecordList,
        _: &mut Clock,
        _: &mut JobState,
        output: &mut Output,
    ) -> Result<(), Self::Error> {
        self.0.stop();
        records
            .iter()
            .for_each(|record| output.reject(&record, BadRecord::new("cancelled")));
        Ok(())
    }
}

#[test]
fn a_step_that_is_stopped_is_not_committed() {
    let (log, status) = (totals::log(10), JobStatus::default());
    let (job, mut client) = (Job::new("totals", &["numbers"]), log.client(Faults::None));
    block_on(run(&mut client, &job, || CutShort(&status), &status)).unwrap();
    let successor = JobStatus::default();
    successor.finish();
    block_on(start(&log, &successor)).unwrap();
    assert_eq!(successor.written(), 9);
}
