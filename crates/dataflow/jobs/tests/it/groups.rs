//! Groups of views, on the bank test: transfers move 1 between accounts, so every version of the total balance must be 0.

mod standstills;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::executor::block_on;
use futures::future::{Either, join, join_all, select};
use mainstem_client::{NewRecord, RecordList};
use mainstem_jobs::limits::{COMMIT_PAUSE, SKIPPED_OFFSETS_MIN, SNAPSHOT_OFFSETS};
use mainstem_jobs::points::PointIndex;
use mainstem_jobs::{
    Body, Clock, ExpectedState, Faults, Job, JobError, JobGroup, JobLog, JobState, JobStatus,
    MemoryLog, Output, StepMemory, run_in,
};
use mainstem_protocol::Str;
use mainstem_stdx::SeededRng;

use crate::totals::number;

/// Each view with its inputs.
const VIEWS: [(&str, &[&str]); 5] = [
    ("credits", &["transfers"]),
    ("debits", &["transfers"]),
    ("balances", &["credits", "paid"]),
    ("total", &["balances"]),
    ("paid", &["debits"]),
];
const ACCOUNTS: u64 = 10;
/// Ends after all records, also of added partitions.
const WHOLE: [i64; 32] = [i64::MAX; 32];

/// A transfer has the payer as its key, and the payee as its value. The views are tables of numbers.
struct View(&'static str);

impl Body for View {
    type Error = Infallible;

    fn output(&self) -> Option<Str> {
        Some(self.0.into())
    }

    fn keeps_keys_in_place(&self) -> bool {
        true
    }

    fn step(
        &mut self,
        records: &RecordList,
        _: &mut Clock,
        state: &mut JobState,
        output: &mut Output,
    ) -> Result<(), Infallible> {
        let mut changed = BTreeMap::new();
        for record in records.to_vec() {
            let (key, value) = (record.key.clone().unwrap(), record.value.clone().unwrap());
            let (account, added) = match self.0 {
                "credits" => (value, 1),
                "debits" => (key, -1),
                _ => {
                    let row = [record.topic.as_bytes(), b"/", &key].concat();
                    let added =
                        number(Some(&value)).unwrap() - number(state.get(&row)).unwrap_or(0);
                    state.put(row.into(), value);
                    (
                        if self.0 == "total" {
                            Bytes::from("all")
                        } else {
                            key
                        },
                        added,
                    )
                }
            };
            let sum = Bytes::from((number(state.get(&account)).unwrap_or(0) + added).to_string());
            state.put(account.clone(), sum.clone());
            changed.insert(account, sum);
        }
        for (key, value) in changed {
            output.write(&NewRecord {
                topic: &self.0.into(),
                partition: None,
                timestamp: 0,
                key: Some(&key),
                value: Some(&value),
                headers: &[],
            });
        }
        Ok(())
    }
}

struct Bank {
    log: MemoryLog,
    rng: RefCell<SeededRng>,
    transfers: Cell<i64>,
    /// False once the topics have records that no snapshot accounts for.
    checks_snapshots: Cell<bool>,
}

/// One worker's group, with the status of each view.
struct Worker {
    group: JobGroup,
    statuses: [JobStatus; 5],
}

impl Worker {
    fn new(id: &str) -> Self {
        let group = JobGroup::new(id.into(), Some(COMMIT_PAUSE));
        group.set_roster(
            &VIEWS
                .map(|(name, _)| (name.into(), ExpectedState::Runs))
                .into(),
        );
        let statuses = Default::default();
        Self { group, statuses }
    }

    /// Runs the views as long as `script` does. Returns false if another worker has taken over.
    async fn run(
        &self,
        log: &MemoryLog,
        faults: impl Fn(u64) -> Faults,
        script: impl Future<Output = ()>,
    ) -> bool {
        let views = VIEWS.iter().zip(&self.statuses).zip(1..).map(
            async |(((name, inputs), status), seed)| {
                let (mut client, job) = (log.client(faults(seed)), Job::new(name, inputs));
                match run_in(&self.group, &mut client, &job, || View(name), status).await {
                    Err(JobError::TakenOver { .. }) => false,
                    done => done.map(|()| true).unwrap(),
                }
            },
        );
        let script = async {
            script.await;
            self.statuses.iter().for_each(JobStatus::stop);
        };
        let mut client = log.client(faults(0));
        let (all, driver) = (
            Box::pin(join(join_all(views), script)),
            Box::pin(self.group.drive(&mut client)),
        );
        let Either::Left(((kept, ()), _)) = select(all, driver).await;
        kept.into_iter().all(|it| it)
    }

    async fn catch_up(&self) {
        for at in [0, 1, 4, 2, 3] {
            self.statuses[at].catch_up().await;
        }
    }
}

impl Bank {
    fn new(seed: u64) -> Self {
        let log = MemoryLog::default();
        log.create("transfers", 3);
        for (name, _) in VIEWS {
            log.create(name, if name == "total" { 1 } else { 2 });
        }
        let (rng, transfers) = (RefCell::new(SeededRng::new(seed)), Cell::new(0));
        Self {
            log,
            rng,
            transfers,
            checks_snapshots: Cell::new(true),
        }
    }

    fn roll(&self, end: u64) -> u64 {
        self.rng.borrow_mut().bits() % end
    }

    /// Writes transfers at random intervals, and checks a snapshot after each.
    async fn transfer(&self, count: usize) {
        for _ in 0..count {
            let [from, to] = [(); 2].map(|()| self.roll(ACCOUNTS).to_string());
            self.log
                .write("transfers", Some(from.as_bytes()), Some(to.as_bytes()));
            self.transfers.set(self.transfers.get() + 1);
            for _ in 0..self.roll(12) {
                self.log.client(Faults::None).sleep(Duration::ZERO).await;
            }
            if self.checks_snapshots.get() {
                self.check_snapshot().await;
            }
        }
    }

    /// The sum of a table's rows before these ends.
    fn sum(&self, topic: &str, ends: &[i64]) -> i64 {
        let records = self.log.records(topic).into_iter();
        let records = records.filter(|it| it.offset < ends[usize::try_from(it.partition).unwrap()]);
        let rows =
            BTreeMap::from_iter(records.map(|it| (it.key, number(it.value.as_deref()).unwrap())));
        rows.values().sum()
    }

    /// Where the commit points say that the topics have an epoch in common, they must agree. Returns the transfers of the newest one.
    async fn check_snapshot(&self) -> Option<i64> {
        let mut client = self.log.client(Faults::None);
        let names = ["transfers", "credits", "debits"].map(Str::from);
        let topics = client.find_all(&names).await.unwrap();
        let index = client.points().borrow().clone();
        let (writer, _) = index.writer_of(&topics["credits"])?;
        let tracks = names.iter().map(|it| index.track(writer, &topics[it]));
        let tracks = tracks.collect::<Option<Vec<_>>>()?;
        let versions =
            PointIndex::common(&tracks).find(|all| all.iter().all(|it| it.is_exact()))?;
        let count: i64 = versions[0].ends.iter().sum();
        let sums = [
            self.sum("credits", &versions[1].ends),
            self.sum("debits", &versions[2].ends),
        ];
        assert_eq!(sums, [count, -count]);
        Some(count)
    }

    fn totals(&self) -> Vec<i64> {
        let records = self.log.records("total").into_iter();
        records
            .map(|it| number(it.value.as_deref()).unwrap())
            .collect()
    }

    /// Every transfer counts once, and every total was 0.
    fn check(&self, context: &str) {
        let all = self.transfers.get();
        let sums = ["credits", "debits", "balances"].map(|it| self.sum(it, &WHOLE));
        assert_eq!(sums, [all, -all, 0], "{context}");
        let totals = self.totals();
        assert!(
            !totals.is_empty() && totals.iter().all(|it| *it == 0),
            "{context}: {totals:?}"
        );
        assert_eq!(block_on(self.check_snapshot()), Some(all), "{context}");
    }

    fn finish(&self, id: &str) {
        let worker = Worker::new(id);
        block_on(worker.run(&self.log, |_| Faults::None, worker.catch_up()));
    }
}

#[test]
fn every_total_is_zero_whatever_fails() {
    for seed in 0..12 {
        let (bank, worker) = (Bank::new(seed), Worker::new("group"));
        let faults = |own| Faults::Often {
            seed: seed * 10 + own,
            every: 30 + 30 * seed,
        };
        block_on(worker.run(&bank.log, faults, bank.transfer(150)));
        bank.finish("group");
        bank.check(&format!("seed {seed}"));
    }
}

#[test]
fn one_event_through_all_views_is_one_transaction() {
    let (bank, worker) = (Bank::new(1), Worker::new("group"));
    let script = async {
        bank.transfer(1).await;
        worker.catch_up().await;
        let before = bank.log.transactions();
        bank.transfer(1).await;
        worker.catch_up().await;
        assert_eq!(bank.log.transactions() - before, 1);
    };
    block_on(worker.run(&bank.log, |_| Faults::None, script));
    bank.check("one event");
}

/// `debits` gets no memory for a while. Then compaction removes the versions of `credits` that the waiting join has aimed at.
#[test]
fn a_slow_view_delays_only_its_dependents() {
    for compacts in [false, true] {
        let (bank, worker) = (Bank::new(2), Worker::new("group"));
        let share = StepMemory::new(0, 1024).share(None);
        worker.statuses[1].limit_steps(share.clone());
        let script = async {
            bank.transfer(20).await;
            worker.catch_up().await;
            let others = Vec::from_iter(std::iter::from_fn(|| share.reserve().now_or_never()));
            let totals = bank.totals().len();
            for _ in 0..30 {
                bank.transfer(5).await;
                worker.statuses[0].catch_up().await;
                bank.log.advance(Duration::from_millis(500));
            }
            assert_eq!(bank.sum("credits", &WHOLE), 170);
            assert_eq!(bank.totals().len(), totals);
            assert!(worker.statuses[1].lag() > 100, "the lag comes from the log");
            if compacts {
                evict(&bank, &worker).await;
                bank.log.compact("credits");
            }
            drop(others);
            worker.catch_up().await;
        };
        block_on(worker.run(&bank.log, |_| Faults::None, script));
        bank.check(&format!("compacts: {compacts}"));
    }
}

/// Writes more than the group's cache holds. Lagging views must then read the log.
async fn evict(bank: &Bank, worker: &Worker) {
    let (topic, padding) = ("transfers".into(), vec![0; 1 << 20]);
    let headers = [(&b"padding"[..], Some(&padding[..]))];
    let record = NewRecord {
        headers: &headers,
        ..NewRecord::new(&topic, Some(b"1"), Some(b"2"))
    };
    for _ in 0..70 {
        bank.log.append(&record);
        bank.transfers.set(bank.transfers.get() + 1);
        worker.statuses[0].catch_up().await;
    }
}

/// The dependents of `credits` count on the offsets of its next records, and another producer takes those.
#[test]
fn records_of_another_producer_in_the_topic_of_a_view_are_not_lost() {
    for seed in 0..8 {
        let (bank, worker) = (Bank::new(seed), Worker::new("group"));
        let script = async {
            for gift in 0..10 {
                bank.transfer(3).await;
                bank.log.write(
                    "credits",
                    Some(format!("gift {gift}").as_bytes()),
                    Some(b"100"),
                );
            }
            worker.catch_up().await;
        };
        bank.checks_snapshots.set(false);
        block_on(worker.run(&bank.log, |_| Faults::None, script));
        assert_eq!(bank.totals().last(), Some(&1000), "seed {seed}");
    }
}

/// The driver seeks past the records of large steps. Those of another producer come before and after them.
#[test]
fn large_steps_lose_no_record_of_another_producer() {
    let (bank, worker) = (Bank::new(2), Worker::new("group"));
    let script = async {
        for round in 0..3 {
            for at in 0..3 * SKIPPED_OFFSETS_MIN {
                let account = format!("{round}/{at}").into_bytes();
                bank.log.write("transfers", Some(b"0"), Some(&account));
            }
            worker.catch_up().await;
            let gift = format!("gift {round}").into_bytes();
            bank.log.write("credits", Some(&gift), Some(b"100"));
        }
        worker.catch_up().await;
    };
    block_on(worker.run(&bank.log, |_| Faults::None, script));
    assert_eq!(bank.totals().last(), Some(&300));
}

/// A second worker starts the views while the first one still runs them, in the same group or in another.
#[test]
fn a_view_never_has_two_writers() {
    for (seed, id) in (0..8).flat_map(|seed| [(seed, "group"), (seed, "other")]) {
        let (bank, first, second) = (Bank::new(seed), Worker::new("group"), Worker::new(id));
        let script = async {
            bank.transfer(20).await;
            second
                .run(&bank.log, |_| Faults::None, bank.transfer(60))
                .await;
        };
        block_on(first.run(&bank.log, |_| Faults::None, script));
        bank.finish(id);
        bank.check(&format!("seed {seed}, {id}"));
    }
}

/// The start would fail at the first record after its own, if it replayed the whole topic.
#[test]
fn a_start_replays_a_small_state_from_its_last_snapshot() {
    let (bank, worker) = (Bank::new(4), Worker::new("group"));
    bank.checks_snapshots.set(false);
    let script = async {
        worker.catch_up().await;
        bank.log
            .write("mainstem.credits.state", Some(b"unreadable"), None);
        while bank.log.transactions() < SNAPSHOT_OFFSETS / 3 {
            bank.transfer(2).await;
            worker.statuses[0].catch_up().await;
        }
    };
    block_on(worker.run(&bank.log, |_| Faults::None, script));
    block_on(bank.transfer(10));
    bank.finish("group");
    bank.check("restarted");
}

/// `debits` goes on, as a view that isn't replaced does. The others stay where they are, also on the next worker.
#[test]
fn views_that_end_together_stop_after_one_epoch() {
    let expected = |name| match name {
        "debits" => ExpectedState::Runs,
        _ => ExpectedState::Ends(1),
    };
    let roster = VIEWS.map(|(name, _)| (name.into(), expected(name))).into();
    for seed in 0..8 {
        let (bank, first, second) = (Bank::new(seed), Worker::new("group"), Worker::new("group"));
        let have_ended = || {
            let index = bank.log.client(Faults::None).points().borrow().clone();
            let finals = index.topics_of("group").filter(|(_, it)| it.entry.is_final);
            finals.count() == 4
        };
        let goes_on = async |worker: &Worker| {
            let count = || ["credits", "balances", "total"].map(|it| bank.log.records(it).len());
            let before = count();
            bank.transfer(20).await;
            worker.statuses[1].catch_up().await;
            let sums = ["balances", "debits"].map(|it| bank.sum(it, &WHOLE));
            assert_eq!(
                (count(), sums),
                (before, [0, -bank.transfers.get()]),
                "seed {seed}"
            );
            assert!(have_ended(), "seed {seed}");
        };
        let script = async {
            bank.transfer(20).await;
            first.group.set_roster(&roster);
            while !have_ended() {
                assert!(bank.transfers.get() < 1000, "seed {seed}");
                bank.transfer(1).await;
            }
            goes_on(&first).await;
        };
        let pieces = |own| Faults::Often {
            seed: seed * 10 + own,
            every: u64::MAX,
        };
        block_on(first.run(&bank.log, pieces, script));
        second.group.set_roster(&roster);
        block_on(second.run(&bank.log, pieces, goes_on(&second)));
        bank.finish("group");
        bank.check(&format!("seed {seed}"));
    }
}
