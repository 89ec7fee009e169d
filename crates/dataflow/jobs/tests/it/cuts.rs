//! A database sink commits only whole transactions. Each one moves money between the topics `a` and `b`, so the balances add up to 0.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use futures::executor::block_on;
use futures::future::join;
use mainstem_client::{NewRecord, Record};
use mainstem_jobs::limits::HELD_BYTES;
use mainstem_jobs::points::{Accuracy, CommitPointEntry, PointWriter, TopicVersion};
use mainstem_jobs::{
    Faults, InputPosition, Job, JobLog, JobSink, JobStatus, LogTopic, MemoryClient, MemoryLog,
    Refused, run_sink,
};
use mainstem_plugin::BadRecord;
use mainstem_problem::describe;
use mainstem_protocol::Str;

use crate::time::pass;

const TOPICS: [Str; 2] = [Str::from_static("a"), Str::from_static("b")];
const MIB: usize = 1 << 20;
/// Polls return a few records of any partition, and calls seldom fail.
const IN_PIECES: Faults = Faults::Often {
    seed: 1,
    every: 1000,
};

#[derive(Default)]
struct Database {
    balances: BTreeMap<Str, i64>,
    positions: Vec<InputPosition>,
    /// The sum of the balances at each commit.
    sums: Vec<i64>,
    /// The most bytes that the sink has had in memory.
    peak: usize,
}

struct Copier<'a> {
    database: &'a RefCell<Database>,
    open: BTreeMap<Str, i64>,
    bytes: usize,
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
        for record in records {
            let value = record.value.as_deref().unwrap();
            let balance = i64::from_be_bytes(*value.first_chunk().unwrap());
            self.open.insert(record.topic.clone(), balance);
            self.bytes += value.len();
        }
        let mut database = self.database.borrow_mut();
        database.peak = database.peak.max(self.bytes);
        Ok(Vec::new())
    }

    fn is_due(&self, _: Duration) -> bool {
        true
    }

    fn takes_parts(&self) -> bool {
        true
    }

    async fn write_part(&mut self) -> Result<Vec<Refused>, Self::Error> {
        self.bytes = 0;
        Ok(Vec::new())
    }

    async fn commit(&mut self, positions: &[InputPosition]) -> Result<Vec<Refused>, Self::Error> {
        self.bytes = 0;
        let mut database = self.database.borrow_mut();
        database.balances.append(&mut self.open);
        database.positions = positions.to_vec();
        let sum = database.balances.values().sum();
        database.sums.push(sum);
        Ok(Vec::new())
    }

    fn is_fenced(_: &Self::Error) -> bool {
        false
    }

    fn is_retriable(_: &Self::Error) -> bool {
        true
    }
}

/// A source, and what a test sees of its copy.
struct Bank<'a> {
    log: MemoryLog,
    client: MemoryClient,
    writer: PointWriter,
    entries: BTreeMap<Str, CommitPointEntry>,
    epoch: i64,
    status: &'a JobStatus,
}

impl Bank<'_> {
    async fn publish(&mut self, is_partial: bool) {
        for topic in self.client.find_all(&TOPICS).await.unwrap().into_values() {
            let entry = self.entries.entry(topic.name).or_insert(CommitPointEntry {
                run: self.writer.run(),
                topic_id: topic.id,
                ..CommitPointEntry::default()
            });
            entry.is_partial = is_partial;
            if !is_partial {
                entry.version = Some(TopicVersion {
                    since: self.epoch.unsigned_abs(),
                    until: None,
                    ends: topic.partitions.values().map(|it| it.end).collect(),
                    beyond: BTreeMap::new(),
                    accuracy: Accuracy::Exact,
                });
            }
        }
        let entries = self.entries.clone();
        self.writer
            .publish(&mut self.client, entries)
            .await
            .unwrap();
    }

    /// Commits the balance of one side.
    async fn write(&mut self, side: usize, padding: usize) {
        let balance = if side == 0 { self.epoch } else { -self.epoch };
        let mut value = vec![0; 8 + padding];
        value[..8].copy_from_slice(&balance.to_be_bytes());
        let topic = TOPICS[side].clone();
        let record = NewRecord::new(&topic, Some(b"key"), Some(&value));
        self.client.commit([record].into_iter()).await.unwrap();
        self.client.sleep(Duration::ZERO).await;
    }

    /// Writes the first side of a transaction, with records of `padding` bytes.
    async fn begin(&mut self, records: usize, padding: usize) {
        self.epoch += 1;
        self.publish(true).await;
        for _ in 0..records {
            self.write(0, padding).await;
        }
    }

    async fn transfer(&mut self, records: usize, padding: usize) {
        self.begin(records, padding).await;
        self.write(1, 0).await;
        self.publish(false).await;
    }
}

/// Runs the sink beside a script, and lets it catch up.
fn copy(faults: Faults, script: impl AsyncFnOnce(&mut Bank<'_>)) -> Database {
    let (log, status, database) = (
        MemoryLog::default(),
        JobStatus::default(),
        RefCell::default(),
    );
    TOPICS.iter().for_each(|topic| log.create(topic, 1));
    let (mut client, id) = (log.client(Faults::None), Str::from("source"));
    block_on(client.claim(&id)).unwrap();
    let mut bank = Bank {
        log: log.clone(),
        writer: block_on(PointWriter::start(&mut client, id)).unwrap(),
        client,
        entries: BTreeMap::new(),
        epoch: 0,
        status: &status,
    };
    block_on(bank.publish(false));
    let sink = || Copier {
        database: &database,
        open: BTreeMap::new(),
        bytes: 0,
    };
    let script = async {
        script(&mut bank).await;
        status.finish();
    };
    let (mut client, job) = (log.client(faults), Job::new("copy", &["a", "b"]));
    let (done, ()) = block_on(join(run_sink(&mut client, &job, sink, &status), script));
    done.unwrap();
    let database: Database = database.into_inner();
    assert_eq!(database.balances["a"], bank.epoch, "{faults:?}");
    database
}

fn check_whole(faults: Faults, script: impl AsyncFnOnce(&mut Bank<'_>)) -> Database {
    let database = copy(faults, script);
    let sums = &database.sums;
    assert!(sums.iter().all(|sum| *sum == 0), "{faults:?}: {sums:?}");
    database
}

#[test]
fn each_commit_is_whole_whichever_call_fails() {
    for seed in 0..50 {
        let database = check_whole(Faults::Often { seed, every: 40 }, async |bank| {
            for records in 1..30 {
                bank.transfer(records, 0).await;
            }
        });
        assert!(database.sums.len() > 1, "{seed}");
    }
}

#[test]
fn large_transactions_need_bounded_memory() {
    let database = check_whole(IN_PIECES, async |bank| {
        bank.transfer(5 * HELD_BYTES / MIB, MIB).await;
        bank.transfer(1, 0).await;
    });
    assert!(database.peak < 4 * HELD_BYTES, "{}", database.peak / MIB);
}

#[test]
fn compaction_leaves_only_the_later_points() {
    check_whole(IN_PIECES, async |bank| {
        bank.status.catch_up().await;
        bank.status.pause();
        bank.client.sleep(Duration::ZERO).await;
        bank.transfer(1, 0).await;
        bank.begin(1, 0).await;
        // The first point now has a balance only in `b`.
        bank.log.compact("a");
        bank.status.resume();
        pass(&bank.log, 5).await;
        bank.write(1, 0).await;
        bank.publish(false).await;
    });
}

#[test]
fn a_sink_waits_inside_a_transaction_also_after_its_source_is_deleted() {
    let database = check_whole(Faults::None, async |bank| {
        bank.begin(1, 0).await;
        pass(&bank.log, 60).await;
        assert!(
            describe(&bank.status.doubts())
                .unwrap()
                .contains("waits for source")
        );
        pass(&bank.log, 1000).await;
        assert_eq!(bank.status.written(), 0);
        bank.entries.values_mut().for_each(|it| it.is_gone = true);
        bank.publish(true).await;
        pass(&bank.log, 5).await;
        assert!(
            describe(&bank.status.doubts())
                .unwrap()
                .contains("source, which was deleted")
        );
        assert_eq!(bank.status.written(), 0);
        bank.entries.values_mut().for_each(|it| it.is_gone = false);
        bank.write(1, 0).await;
        bank.publish(false).await;
    });
    assert_eq!(database.sums, [0]);
}

#[test]
fn the_records_of_another_producer_arrive_without_a_warning() {
    let database = copy(Faults::None, async |bank| {
        bank.transfer(1, 0).await;
        bank.log
            .write("b", Some(b"key"), Some(&7_i64.to_be_bytes()));
        bank.status.catch_up().await;
        assert_eq!(describe(&bank.status.doubts()), None);
    });
    assert_eq!(database.sums.last(), Some(&8));
}

/// The sink is behind, so the last whole transaction is all that it may commit.
#[test]
fn the_last_whole_version_outlasts_restarts_and_compaction() {
    check_whole(IN_PIECES, async |bank| {
        bank.status.catch_up().await;
        bank.status.pause();
        bank.client.sleep(Duration::ZERO).await;
        bank.transfer(1, 0).await;
        bank.begin(1, 0).await;
        for _ in 0..2 {
            bank.writer = PointWriter::start(&mut bank.client, "source".into())
                .await
                .unwrap();
            bank.entries.clear();
            bank.publish(true).await;
            bank.log.compact_points();
        }
        bank.status.resume();
        pass(&bank.log, 5).await;
        assert_eq!(bank.status.written(), 2);
        bank.write(1, 0).await;
        bank.publish(false).await;
    });
}

#[test]
fn a_sink_of_several_views_commits_no_stale_point() {
    check_whole(IN_PIECES, async |bank| {
        bank.transfer(1, 0).await;
        bank.status.catch_up().await;
        bank.begin(1, 0).await;
        let ends = bank.client.find_all(&TOPICS).await.unwrap();
        for (topic, accuracy) in TOPICS.iter().zip([Accuracy::Exact, Accuracy::Stale]) {
            bank.entries.get_mut(topic).unwrap().version = Some(TopicVersion {
                since: 2,
                until: None,
                ends: vec![ends[topic].partitions[&0].end],
                beyond: BTreeMap::new(),
                accuracy,
            });
        }
        bank.entries
            .values_mut()
            .for_each(|it| it.is_partial = false);
        let entries = bank.entries.clone();
        bank.writer
            .publish(&mut bank.client, entries)
            .await
            .unwrap();
        pass(&bank.log, 100).await;
        let doubts = describe(&bank.status.doubts()).unwrap();
        assert!(
            doubts.contains("waits for the view that writes topic b"),
            "{doubts}"
        );
        bank.transfer(1, 0).await;
    });
}
