//! A sink gets each record once, whatever fails, and so does the topic for dead letters.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::Duration;

use futures::executor::block_on;
use futures::future::join;
use mainstem_client::Record;
use mainstem_jobs::{Faults, InputPosition, Job, JobSink, JobStatus, LogTopic, Refused, run_sink};
use mainstem_plugin::BadRecord;
use mainstem_problem::{Problem, ProblemKind};
use mainstem_protocol::Str;

use crate::time::pass;
use crate::totals;

/// A database.
#[derive(Default)]
struct Table {
    rows: Vec<(Record, i64)>,
    positions: Vec<InputPosition>,
    calls: u64,
}

#[derive(Debug, thiserror::Error)]
#[error("the connection to the table was lost")]
struct Lost;

/// The table has a constraint, so it refuses these numbers when it stores them.
fn is_refused(number: i64) -> bool {
    number % 10 == 3
}

struct TableSink {
    table: Arc<Mutex<Table>>,
    added: Vec<(Record, i64)>,
    /// The call that fails, and whether it has an effect.
    fails: (u64, bool),
    interval: Duration,
}

impl TableSink {
    fn call(&self, call: impl FnOnce(&mut Table)) -> Result<(), Lost> {
        let mut table = self.table.lock().unwrap();
        table.calls += 1;
        let fails = table.calls == self.fails.0;
        if !fails || self.fails.1 {
            call(&mut table);
        }
        if fails { Err(Lost) } else { Ok(()) }
    }
}

impl JobSink for TableSink {
    type Error = Lost;

    async fn claim(&mut self, _: &BTreeMap<Str, LogTopic>) -> Result<Vec<InputPosition>, Lost> {
        let mut positions = Vec::new();
        self.call(|table| positions.clone_from(&table.positions))?;
        Ok(positions)
    }

    fn add(&mut self, records: &[Record]) -> Result<Vec<(usize, BadRecord)>, Lost> {
        let mut rejected = Vec::new();
        for (index, record) in records.iter().enumerate() {
            match totals::number(record.value.as_deref()) {
                Some(number) => self.added.push((record.clone(), number)),
                None => rejected.push((index, BadRecord::new("not a number"))),
            }
        }
        Ok(rejected)
    }

    fn is_due(&self, since: Duration) -> bool {
        self.added.len() >= 20 || since > self.interval
    }

    async fn commit(&mut self, positions: &[InputPosition]) -> Result<Vec<Refused>, Lost> {
        let is_refused = |(_, number): &mut (Record, i64)| is_refused(*number);
        let refused = self.added.extract_if(.., is_refused);
        let refused = refused.map(|(record, _)| (record, BadRecord::new("refused by the table")));
        let refused: Vec<Refused> = refused.collect();
        if !refused.is_empty() {
            self.call(|_| ())?;
            return Ok(refused);
        }
        let added = std::mem::take(&mut self.added);
        self.call(|table| {
            table.rows.extend(added);
            table.positions = positions.to_vec();
        })?;
        Ok(refused)
    }

    fn is_fenced(_: &Lost) -> bool {
        false
    }

    fn is_retriable(_: &Lost) -> bool {
        true
    }
}

/// Copies everything that exists. Returns how many calls to the log and to the table this took.
fn check(faults: Faults, fails: (u64, bool)) -> (u64, u64) {
    let context = format!("{faults:?} {fails:?}");
    let log = totals::log(60);
    let table = Arc::new(Mutex::new(Table::default()));
    let job = Job::new("copy", &["numbers"]);
    let mut calls = 0;
    for _ in 0..2 {
        let status = JobStatus::default();
        status.finish();
        let mut client = log.client(faults);
        let sink = || TableSink {
            table: table.clone(),
            added: Vec::new(),
            fails,
            interval: Duration::from_millis(200),
        };
        block_on(run_sink(&mut client, &job, sink, &status)).unwrap();
        calls = calls.max(client.calls());
        totals::write(&log, 60..70);
    }
    let table = table.lock().unwrap();
    let mut copied: Vec<_> = table.rows.iter().map(|(row, _)| row.clone()).collect();
    copied.sort_by_key(|record| (record.partition, record.offset));
    // The second start has seen the first 70 records.
    let seen = |record: &Record| {
        let mut positions = table.positions.iter();
        positions.any(|old| old.partition == record.partition && record.offset < old.next)
    };
    let records = log.records("numbers").into_iter().filter(seen);
    let is_stored =
        |record: &Record| totals::number(record.value.as_deref()).is_some_and(|n| !is_refused(n));
    let (wanted, rejected): (Vec<_>, Vec<_>) = records.partition(is_stored);
    assert_eq!(wanted.len() + rejected.len(), 70, "{context}");
    assert_eq!(copied, wanted, "{context}");
    assert_eq!(log.records("dlq.copy").len(), rejected.len(), "{context}");
    (calls, table.calls)
}

#[test]
fn a_crash_at_any_call_changes_nothing() {
    for has_effect in [false, true] {
        let mut call = 0;
        loop {
            let faults = Faults::Once {
                seed: call,
                call,
                has_effect,
            };
            let (calls, _) = check(faults, (0, false));
            if calls <= call {
                break;
            }
            call += 1;
        }
        assert!(call > 10, "{call}");
        let mut call = 1;
        while check(Faults::None, (call, has_effect)).1 >= call {
            call += 1;
        }
        assert!(call > 3, "{call}");
    }
}

#[test]
fn many_crashes_change_nothing() {
    for seed in 0..100 {
        check(
            Faults::Often { seed, every: 20 },
            (seed % 10, seed % 2 == 0),
        );
    }
}

#[test]
fn a_sink_with_a_long_interval_recovers_at_once() {
    let (log, job) = (totals::log(5), Job::new("copy", &["numbers"]));
    let (status, table) = (JobStatus::default(), Arc::<Mutex<Table>>::default());
    let sink = || TableSink {
        table: table.clone(),
        added: Vec::new(),
        fails: (0, false),
        interval: Duration::MAX,
    };
    let mut client = log.client(Faults::None);
    let script = async {
        status.catch_up().await;
        status.report(Problem::new(
            ProblemKind::ClusterUnavailable,
            "the cluster was down",
        ));
        totals::write(&log, 5..10);
        pass(&log, 10).await;
        status.stop();
    };
    let (done, ()) = block_on(join(run_sink(&mut client, &job, sink, &status), script));
    done.unwrap();
    assert!(!status.is_retrying());
}

/// Responds only after a while.
struct SlowSink(u64);

impl JobSink for SlowSink {
    type Error = Lost;

    async fn claim(&mut self, _: &BTreeMap<Str, LogTopic>) -> Result<Vec<InputPosition>, Lost> {
        Ok(Vec::new())
    }

    fn add(&mut self, _: &[Record]) -> Result<Vec<(usize, BadRecord)>, Lost> {
        Ok(Vec::new())
    }

    fn is_due(&self, _: Duration) -> bool {
        true
    }

    async fn commit(&mut self, _: &[InputPosition]) -> Result<Vec<Refused>, Lost> {
        std::future::poll_fn(|context| {
            context.waker().wake_by_ref();
            self.0 = self.0.saturating_sub(1);
            match self.0 {
                0 => Poll::Ready(()),
                _ => Poll::Pending,
            }
        })
        .await;
        Ok(Vec::new())
    }

    fn is_fenced(_: &Lost) -> bool {
        false
    }

    fn is_retriable(_: &Lost) -> bool {
        true
    }
}

#[test]
fn the_status_names_a_sink_that_hangs() {
    let (log, job) = (totals::log(5), Job::new("copy", &["numbers"]));
    let status = JobStatus::default();
    status.finish();
    let mut client = log.client(Faults::None);
    block_on(run_sink(&mut client, &job, || SlowSink(20), &status)).unwrap();
    let problem = status.problem().unwrap();
    assert!(
        problem.starts_with("copy: the sink hasn't responded for "),
        "{problem}"
    );
    // It responded in the end.
    assert_eq!(status.open_problem(), None);
}
