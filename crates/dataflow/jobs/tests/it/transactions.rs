//! Views and sinks apply the transactions of producers whole. Each one adds up to 0, so every total must be 0.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use futures::executor::block_on;
use futures::future::{join, join_all, select};
use mainstem_client::{NewRecord, Record, RecordList};
use mainstem_jobs::limits::COMMIT_PAUSE;
use mainstem_jobs::points::Accuracy;
use mainstem_jobs::{
    BadRecord, Body, Clock, ExpectedState, Faults, InputPosition, Job, JobGroup, JobLog, JobSink,
    JobState, JobStatus, LogTopic, MemoryLog, Output, Refused, run_in, run_sink,
};
use mainstem_protocol::Str;
use mainstem_stdx::SeededRng;

use crate::time::pass;
use crate::totals::number;

const TOPICS: [&str; 2] = ["a", "b"];
const PRODUCERS: i64 = 3;
/// All producers write this key. It isn't part of any total.
const SHARED: &str = "shared";
/// Each view with its inputs.
const VIEWS: [(&str, &[&str]); 3] = [("both", &TOPICS), ("of_a", &["a"]), ("of_b", &["b"])];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Input {
    Stream,
    /// A record replaces the one with its key.
    Table,
    /// A stream whose records must arrive in order.
    Ordered,
}

/// The value of each record of a stream, or of each key of a table.
type Rows = BTreeMap<String, i64>;

fn row_of(input: Input, record: &Record) -> (String, i64) {
    let key = String::from_utf8_lossy(record.key.as_deref().unwrap());
    let name = match input {
        Input::Table => format!("{key} {}", record.topic),
        _ => format!(
            "{key} {} {} {}",
            record.topic, record.partition, record.offset
        ),
    };
    (name, number(record.value.as_deref()).unwrap())
}

fn total(rows: &Rows) -> i64 {
    rows.iter()
        .filter(|it| !it.0.starts_with(SHARED))
        .map(|it| it.1)
        .sum()
}

/// It copies its rows to its topic, and fails if a record of a stream comes twice.
struct View(&'static str, Input);

impl Body for View {
    type Error = Infallible;

    fn output(&self) -> Option<Str> {
        Some(self.0.into())
    }

    fn needs_order(&self) -> bool {
        self.1 == Input::Ordered
    }

    fn step(
        &mut self,
        records: &RecordList,
        _: &mut Clock,
        state: &mut JobState,
        output: &mut Output,
    ) -> Result<(), Infallible> {
        for record in records.to_vec() {
            let (name, value) = row_of(self.1, &record);
            let place = format!("{} {}", record.topic, record.partition);
            let is_late = number(state.get(place.as_bytes())) > Some(record.offset);
            assert!(
                !is_late || self.1 != Input::Ordered,
                "{name} is out of order"
            );
            assert!(
                state.get(name.as_bytes()).is_none() || self.1 == Input::Table,
                "{name} came twice"
            );
            state.put(place.into(), record.offset.to_string().into());
            state.put(name.clone().into(), "".into());
            output.write(&NewRecord::new(
                &self.0.into(),
                Some(name.as_bytes()),
                Some(value.to_string().as_bytes()),
            ));
        }
        Ok(())
    }
}

#[derive(Default)]
struct Database {
    rows: Rows,
    positions: Vec<InputPosition>,
    commits: usize,
}

struct Copier<'a> {
    database: &'a RefCell<Database>,
    input: Input,
    open: Vec<(String, i64)>,
    /// Some commits fail, before or after they take effect.
    rng: &'a RefCell<SeededRng>,
}

impl JobSink for Copier<'_> {
    type Error = std::fmt::Error;

    async fn claim(
        &mut self,
        _: &BTreeMap<Str, LogTopic>,
    ) -> Result<Vec<InputPosition>, Self::Error> {
        Ok(self.database.borrow().positions.clone())
    }

    fn add(&mut self, records: &[Record]) -> Result<Vec<(usize, BadRecord)>, Self::Error> {
        self.open
            .extend(records.iter().map(|it| row_of(self.input, it)));
        Ok(Vec::new())
    }

    fn is_due(&self, _: Duration) -> bool {
        true
    }

    fn takes_parts(&self) -> bool {
        true
    }

    fn upserts(&self) -> bool {
        self.input == Input::Table
    }

    async fn commit(&mut self, positions: &[InputPosition]) -> Result<Vec<Refused>, Self::Error> {
        let (mut database, fate) = (
            self.database.borrow_mut(),
            self.rng.borrow_mut().bits() % 12,
        );
        if fate > 0 {
            for (name, value) in self.open.drain(..) {
                let is_new = database.rows.insert(name.clone(), value).is_none();
                assert!(is_new || self.input == Input::Table, "{name} came twice");
            }
            assert_eq!(
                total(&database.rows),
                0,
                "the sink has a part of a transaction"
            );
            (database.positions, database.commits) = (positions.to_vec(), database.commits + 1);
        }
        (fate > 1).then(Vec::new).ok_or(std::fmt::Error)
    }

    fn is_fenced(_: &Self::Error) -> bool {
        false
    }

    fn is_retriable(_: &Self::Error) -> bool {
        true
    }
}

struct Bank {
    log: MemoryLog,
    input: Input,
    rng: RefCell<SeededRng>,
    /// The rows of the view `both` at its newest exact commit point.
    seen: Cell<usize>,
}

impl Bank {
    fn new(input: Input, seed: u64) -> Self {
        let log = MemoryLog::default();
        for topic in TOPICS {
            log.create(topic, 2);
        }
        for (name, _) in VIEWS {
            log.create(name, 1);
        }
        let (rng, seen) = (RefCell::new(SeededRng::new(seed)), Cell::new(0));
        Self {
            log,
            input,
            rng,
            seen,
        }
    }

    fn roll(&self, end: u64) -> u64 {
        self.rng.borrow_mut().bits() % end
    }

    fn send(&self, producer: i64, topic: &str, key: &str, value: i64) {
        let (topic, value) = (Str::from(topic), value.to_string());
        self.log.send(
            producer,
            &NewRecord::new(&topic, Some(key.as_bytes()), Some(value.as_bytes())),
        );
    }

    fn end(&self, producer: i64, commits: bool) {
        self.log.end_transaction(producer, commits, || {
            Duration::from_millis(self.roll(3) * self.roll(8))
        });
    }

    /// A producer begins its next transaction at once, so no moment has no open one. All end together.
    async fn produce(&self, steps: i64) {
        let mut client = self.log.client(Faults::None);
        let mut open = BTreeMap::new();
        for step in 1..=steps {
            let producer = self.roll(PRODUCERS.unsigned_abs()).cast_signed();
            if let Some(amount) = open.insert(producer, step) {
                self.send(producer, "b", &format!("debit {producer}"), -amount);
                self.send(producer, "b", SHARED, amount);
                self.send(producer, "a", &format!("fee {producer}"), -amount);
                self.end(producer, self.roll(5) > 0);
                client.sleep(Duration::from_millis(1)).await;
            }
            self.send(producer, "a", &format!("credit {producer}"), 2 * step);
            self.send(producer, "a", SHARED, step);
            if step == steps / 2 && self.input != Input::Table {
                self.log.create("a", 3);
            }
            client.sleep(Duration::from_millis(self.roll(30))).await;
            self.check_point().await;
        }
        (0..PRODUCERS).for_each(|it| self.end(it, false));
        client.sleep(Duration::from_millis(20)).await;
    }

    fn rows_of_view(&self, name: &str, end: i64) -> Rows {
        let records = self
            .log
            .records(name)
            .into_iter()
            .filter(|it| it.offset < end);
        let row = |it: Record| {
            (
                String::from_utf8(it.key.unwrap().into()).unwrap(),
                number(it.value.as_deref()).unwrap(),
            )
        };
        records.map(row).collect()
    }

    /// The newest commit point of a view: its rows, and how well they match its epoch.
    async fn point(&self, name: &str) -> Option<(Rows, Accuracy)> {
        let mut client = self.log.client(Faults::None);
        let (topic, points) = (client.find(&name.into()).await.unwrap()?, client.points());
        let version = points.borrow().writer_of(&topic)?.1.newest()?.clone();
        Some((self.rows_of_view(name, version.ends[0]), version.accuracy))
    }

    async fn check_point(&self) {
        match self.point("both").await {
            Some((rows, Accuracy::Exact)) => {
                assert_eq!(total(&rows), 0, "the view has a part of a transaction");
                self.seen.set(rows.len());
            }
            Some(_) => assert_eq!(self.input, Input::Ordered),
            None => {}
        }
    }

    /// What a query finds.
    fn rows(&self) -> Rows {
        let records = TOPICS.iter().flat_map(|it| self.log.records(it));
        records.map(|it| row_of(self.input, &it)).collect()
    }

    /// Runs the views as long as `script` does, and lets them catch up.
    fn run_views(&self, faults: impl Fn(u64) -> Faults, script: impl Future<Output = ()>) {
        let group = JobGroup::new("group".into(), Some(COMMIT_PAUSE));
        group.set_roster(
            &VIEWS
                .map(|(name, _)| (name.into(), ExpectedState::Runs))
                .into(),
        );
        let statuses = VIEWS.map(|_| JobStatus::default());
        let views =
            (VIEWS.iter().zip(&statuses).zip(1..)).map(async |(((name, inputs), status), at)| {
                let (mut client, mut job) = (self.log.client(faults(at)), Job::new(name, inputs));
                if self.input == Input::Table {
                    std::mem::swap(&mut job.tables, &mut job.streams);
                }
                run_in(&group, &mut client, &job, || View(name, self.input), status)
                    .await
                    .unwrap();
            });
        let script = async {
            script.await;
            for status in &statuses {
                status.catch_up().await;
            }
            statuses.iter().for_each(JobStatus::stop);
        };
        let mut client = self.log.client(faults(0));
        block_on(select(
            Box::pin(join(join_all(views), script)),
            Box::pin(group.drive(&mut client)),
        ));
        assert_eq!(self.rows_of_view("both", i64::MAX), self.rows());
    }
}

#[test]
fn a_view_has_whole_transactions_while_producers_always_overlap() {
    for (input, seed) in [Input::Stream, Input::Table, Input::Ordered]
        .into_iter()
        .flat_map(|it| (0..12).map(move |seed| (it, seed)))
    {
        println!("{input:?} {seed}");
        let bank = Bank::new(input, seed);
        let every = if seed % 2 == 0 { 100_000 } else { 400 };
        let faults = |at| Faults::Often {
            seed: 10 * seed + at,
            every,
        };
        bank.run_views(faults, bank.produce(200));
        let has_kept_up = 2 * bank.seen.get() > bank.rows().len();
        assert!(
            has_kept_up || seed % 2 == 1 || input == Input::Ordered,
            "{}",
            bank.seen.get()
        );
    }
}

#[test]
fn a_sink_commits_whole_transactions_while_producers_always_overlap() {
    for (input, seed) in [Input::Stream, Input::Table]
        .into_iter()
        .flat_map(|it| (0..20).map(move |seed| (it, seed)))
    {
        println!("{input:?} {seed}");
        let (bank, status, database) = (
            Bank::new(input, seed),
            JobStatus::default(),
            RefCell::default(),
        );
        let sink = || Copier {
            database: &database,
            input,
            open: Vec::new(),
            rng: &bank.rng,
        };
        let script = async {
            bank.produce(200).await;
            assert!(database.borrow().commits > 0);
            status.finish();
        };
        let (mut client, job) = (
            bank.log.client(Faults::Often { seed, every: 1000 }),
            Job::new("copy", &TOPICS),
        );
        block_on(join(run_sink(&mut client, &job, sink, &status), script))
            .0
            .unwrap();
        assert_eq!(database.borrow().rows, bank.rows());
    }
}

#[test]
fn a_long_transaction_delays_only_the_readers_of_its_topic() {
    let bank = Bank::new(Input::Stream, 0);
    let count = async |name| {
        bank.point(name)
            .await
            .map(|(rows, accuracy)| (rows.len(), accuracy))
    };
    bank.run_views(|_| Faults::None, async {
        pass(&bank.log, 3).await;
        bank.send(0, "a", SHARED, 7);
        bank.send(1, "a", SHARED, 1);
        bank.send(1, "b", "credit", 1);
        bank.send(1, "a", "debit", -1);
        bank.end(1, true);
        pass(&bank.log, 5).await;
        assert_eq!(count("of_b").await, Some((1, Accuracy::Exact)));
        assert_eq!(count("of_a").await, Some((0, Accuracy::Stale)));
        assert_eq!(count("both").await, Some((0, Accuracy::Exact)));
        bank.end(0, true);
        pass(&bank.log, 5).await;
        assert_eq!(count("of_a").await, Some((3, Accuracy::Exact)));
        assert_eq!(count("both").await, Some((4, Accuracy::Exact)));
    });
}
