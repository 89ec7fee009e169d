//! Views that are paused, held by a replacement, or can't write. Only their dependents wait, and no total is ever wrong.

use std::time::Duration;

use futures::executor::block_on;
use futures::future::select;
use mainstem_jobs::{Faults, Job, JobLog, JobStatus, run_in};
use mainstem_problem::describe;

use super::{Bank, VIEWS, View, WHOLE, Worker};
use crate::time::pass;

/// Places in [`VIEWS`].
const CREDITS: usize = 0;
const DEBITS: usize = 1;
const TOTAL: usize = 3;
const PAID: usize = 4;

impl Bank {
    /// Writes a transfer in each of so many seconds.
    async fn flow(&self, seconds: usize) {
        for _ in 0..seconds {
            self.transfer(1).await;
            pass(&self.log, 1).await;
        }
    }

    fn credits(&self) -> i64 {
        self.sum("credits", &WHOLE)
    }
}

#[track_caller]
fn check_waits(status: &JobStatus, topic: &str) {
    let doubts = describe(&status.doubts()).unwrap_or_default();
    let wanted = format!("waits for the view that writes topic {topic}");
    assert!(doubts.contains(&wanted), "{doubts}");
}

#[test]
fn a_join_waits_for_a_paused_view_however_far_it_is() {
    for at in [CREDITS, DEBITS, PAID] {
        let (bank, worker) = (Bank::new(3), Worker::new("group"));
        let script = async {
            bank.transfer(10).await;
            worker.catch_up().await;
            worker.statuses[at].pause();
            bank.flow(15).await;
            check_waits(&worker.statuses[TOTAL], VIEWS[at].0);
            assert_eq!(bank.credits(), if at == CREDITS { 10 } else { 25 });
            worker.statuses[at].resume();
            worker.catch_up().await;
            assert_eq!(describe(&worker.statuses[TOTAL].doubts()), None);
        };
        block_on(worker.run(&bank.log, |_| Faults::None, script));
        bank.check(VIEWS[at].0);
    }
}

#[test]
fn a_paused_view_without_new_input_holds_back_nobody() {
    let (bank, worker) = (Bank::new(3), Worker::new("group"));
    let script = async {
        bank.transfer(10).await;
        worker.catch_up().await;
        worker.statuses[PAID].pause();
        pass(&bank.log, 2).await;
        bank.log.write("credits", Some(b"gift"), Some(b"100"));
        pass(&bank.log, 5).await;
        assert_eq!(bank.totals().last(), Some(&100));
    };
    block_on(worker.run(&bank.log, |_| Faults::None, script));
}

#[test]
fn a_topic_that_refuses_records_stops_only_its_dependents() {
    for topic in ["debits", "mainstem.debits.state"] {
        let (bank, worker) = (Bank::new(5), Worker::new("group"));
        let script = async {
            bank.transfer(10).await;
            worker.catch_up().await;
            bank.log.refuse(topic, true);
            bank.flow(20).await;
            assert_eq!(bank.credits(), 30, "{topic}");
            let debits = &worker.statuses[DEBITS];
            assert!(debits.is_retrying() && debits.lag() >= 15, "{debits:?}");
            check_waits(&worker.statuses[TOTAL], "debits");
            bank.log.refuse(topic, false);
            worker.catch_up().await;
        };
        block_on(worker.run(&bank.log, |_| Faults::None, script));
        bank.check(topic);
    }
}

#[test]
fn the_lag_grows_while_the_driver_is_stuck() {
    let (bank, worker) = (Bank::new(6), Worker::new("group"));
    let script = async {
        bank.transfer(10).await;
        worker.catch_up().await;
        VIEWS.iter().for_each(|it| bank.log.refuse(it.0, true));
        bank.flow(20).await;
        let credits = &worker.statuses[CREDITS];
        assert!(credits.lag() >= 15, "{credits:?}");
        VIEWS.iter().for_each(|it| bank.log.refuse(it.0, false));
        worker.catch_up().await;
    };
    block_on(worker.run(&bank.log, |_| Faults::None, script));
    bank.check("stuck");
}

/// Stops a view for a while, as a replacement that keeps its state does. Its next start lasts as long as `rest`.
async fn hold(bank: &Bank, worker: &Worker, at: usize, rest: impl Future<Output = ()>) {
    worker.statuses[at].stop();
    bank.flow(bank.roll(20) as usize).await;
    let ((name, inputs), status) = (VIEWS[at], JobStatus::default());
    let (mut client, job) = (bank.log.client(Faults::None), Job::new(name, inputs));
    let again = run_in(&worker.group, &mut client, &job, || View(name), &status);
    select(Box::pin(again), Box::pin(rest)).await;
}

/// Draws so many faults, with transfers between them. Pauses and refusals overlap.
async fn draw(bank: &Bank, worker: &Worker, count: usize) {
    for left in (0..count).rev() {
        let at = bank.roll(VIEWS.len() as u64) as usize;
        match bank.roll(10) {
            0 => worker.statuses[at].pause(),
            1 | 2 => worker.statuses.iter().for_each(JobStatus::resume),
            3 => bank.log.refuse(VIEWS[at].0, true),
            4 | 5 => VIEWS.iter().for_each(|it| bank.log.refuse(it.0, false)),
            6 => bank.log.compact_points(),
            7 => bank.log.fence("group"),
            8 => {
                let topic = [VIEWS[at].0, "transfers"][bank.roll(2) as usize];
                bank.log.add_partition(topic);
            }
            _ if worker.statuses[at].is_stopped() => {}
            _ => return Box::pin(hold(bank, worker, at, draw(bank, worker, left))).await,
        }
        bank.transfer(bank.roll(6) as usize).await;
        let time = Duration::from_millis(bank.roll(4000));
        bank.log.client(Faults::None).sleep(time).await;
    }
    VIEWS.iter().for_each(|it| bank.log.refuse(it.0, false));
}

#[test]
fn every_total_is_zero_whatever_stands_still() {
    for seed in 0..40 {
        let bank = Bank::new(seed);
        let faults = |own| Faults::Often {
            seed: seed * 10 + own,
            every: 400,
        };
        for _ in 0..2 {
            let worker = Worker::new("group");
            block_on(worker.run(&bank.log, faults, draw(&bank, &worker, 15)));
        }
        bank.finish("group");
        bank.check(&format!("seed {seed}"));
    }
}
