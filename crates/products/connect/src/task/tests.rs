//! Tasks on the log in memory. Whichever call fails, each record ends up in its target or in a dead letter, once.

use std::cell::RefCell;

use futures::executor::block_on;
use futures::future::join;
use mainstem_jobs::{Faults, MemoryLog};
use mainstem_plugin::{
    BadRecord, Batch, Commit, Connector, Datum, Guarantee, Origin, Partition, Pending, Position,
    Record, Sink, Source, SourceOffset, Value,
};

use super::alter::Alteration;
use super::*;
use crate::plan::{Environment, check};

const COUNT: i64 = 30;
const TOLERANT: (&str, &str) = ("errors.tolerance", "all");

/// Emits the numbers below `COUNT`. Every seventh is text, which the converter rejects.
struct Counter(i64);

impl Source for Counter {
    fn poll(&mut self) -> Pending<'_, Batch> {
        let numbers = self.0..COUNT.min(self.0 + 3);
        self.0 = numbers.end;
        let record = |number| {
            let value = if number % 7 == 0 {
                "text".into()
            } else {
                Value::Int(number)
            };
            Record {
                topic: "out".into(),
                value: Datum::schemaless(value),
                ..Record::default()
            }
        };
        let offsets = vec![SourceOffset {
            partition: Default::default(),
            offset: [("next".to_owned(), self.0.into())].into_iter().collect(),
        }];
        Box::pin(async move {
            Ok(Batch {
                records: numbers.map(record).collect(),
                offsets,
                has_more: self.0 % 2 == 1,
            })
        })
    }
}

#[derive(Default)]
struct Database {
    rows: Vec<i64>,
    positions: BTreeMap<Arc<Partition>, i64>,
}

thread_local!(static DATABASE: RefCell<Database> = RefCell::default());

/// Rejects multiples of 7 at once, and multiples of 11 at the commit.
struct Table(Vec<(Origin, i64)>);

impl Sink for Table {
    fn claim<'a>(&'a mut self, _: &'a [Arc<Partition>]) -> Pending<'a, Vec<Position>> {
        let positions = DATABASE.with_borrow(|database| database.positions.clone());
        Box::pin(async {
            Ok(positions
                .into_iter()
                .map(|(partition, next)| Position { partition, next })
                .collect())
        })
    }

    fn put(&mut self, origin: Origin, record: Record) -> Result<(), BadRecord> {
        let number = record.value.value.as_int().filter(|number| number % 7 != 0);
        self.0
            .push((origin, number.ok_or(BadRecord::new("seven"))?));
        Ok(())
    }

    fn commit<'a>(&'a mut self, positions: &'a [Position]) -> Pending<'a, Commit> {
        Box::pin(async {
            if let Some(at) = self.0.iter().position(|(_, number)| number % 11 == 0) {
                return Ok(Commit::Refused(vec![(
                    self.0.remove(at).0,
                    BadRecord::new("eleven"),
                )]));
            }
            DATABASE.with_borrow_mut(|database| {
                database
                    .rows
                    .extend(self.0.drain(..).map(|(_, number)| number));
                database.positions.extend(
                    positions
                        .iter()
                        .map(|position| (position.partition.clone(), position.next)),
                );
            });
            Ok(Commit::Stored)
        })
    }
}

const fn connector(class: &'static str, direction: Direction) -> Connector {
    Connector {
        class,
        alias: class,
        readme: "",
        options: &[],
        check: |_| Ok(()),
        tasks_max: |_| 1,
        local_path: |_| None,
        guarantee: |_| Guarantee::ExactlyOnce,
        trial: None,
        direction,
    }
}

static CONNECTORS: &[&Connector] = &[
    &connector(
        "counter",
        Direction::Source(|_, offsets| {
            let next = offsets
                .first()
                .and_then(|stored| stored.offset["next"].as_i64());
            Box::pin(async move { Ok(Box::new(Counter(next.unwrap_or(0))) as _) })
        }),
    ),
    &connector(
        "table",
        Direction::Sink(|_| Box::pin(async { Ok(Box::new(Table(Vec::new())) as _) })),
    ),
    &connector(
        "down",
        Direction::Sink(|_| Box::pin(async { Err(Error::retry("no route")) })),
    ),
];

fn task(class: &str, options: &[(&str, &str)]) -> Task {
    let usual = [
        ("name", "c"),
        ("connector.class", class),
        ("topics.regex", "in.*"),
        ("key.converter", "ByteArrayConverter"),
        ("value.converter", "LongConverter"),
    ];
    let properties = usual
        .iter()
        .chain(options)
        .map(|&(name, value)| (name.to_owned(), value.to_owned()));
    let environment = Environment {
        connectors: CONNECTORS,
        files: Files::Anywhere,
        variables: crate::Variables::All,
        registry_url: None,
    };
    let plan = check(&environment, &properties.collect()).plan.unwrap();
    Task {
        is_drill: false,
        states: None,
        release: None,
        delete: None,
        run: 0,
        id: TaskId::new("c", 0),
        tasks: 1,
        plan,
        rights: Permissions::UNRESTRICTED,
        cluster: Default::default(),
        names: Names::new("connect"),
        files: Files::Anywhere,
        status: Arc::default(),
        notes: Arc::default(),
        answers: Mutex::default(),
    }
}

#[test]
fn the_text_of_a_topics_property_is_never_resolved() {
    let secret = (crate::KEPT_PARTITION_BY, "${env:CARGO_PKG_NAME}");
    let is_read = |options: &[(&str, &str)]| {
        let secrets = task("down", options).plan.secrets;
        secrets.hide("mainstem-connect") != "mainstem-connect"
    };
    assert!(is_read(&[secret]));
    assert!(!is_read(&[secret, ("mainstem.kept.at", "1")]));
}

#[test]
fn reconcile_knows_each_way_to_drop_deletes() {
    for (options, expected) in [
        ("", None),
        (
            "delete.tombstone.handling.mode=DROP",
            Some("delete.tombstone.handling.mode"),
        ),
        (
            "delete.tombstone.handling.mode=rewrite delete.handling.mode=drop",
            None,
        ),
        ("delete.handling.mode=drop", Some("delete.handling.mode")),
        ("delete.handling.mode=drop drop.tombstones=false", None),
        ("delete.handling.mode=rewrite drop.tombstones=true", None),
        ("drop.tombstones=true", Some("drop.tombstones")),
    ] {
        let full = |text: &str| format!("transforms.u.{text}");
        let own = Vec::from_iter(options.split_whitespace().map(full));
        let mut all = vec![
            ("transforms", "u"),
            (
                "transforms.u.type",
                "io.debezium.transforms.ExtractNewRecordState",
            ),
        ];
        all.extend(own.iter().map(|pair| pair.split_once('=').unwrap()));
        let found = task("counter", &all).plan.omitting_option();
        assert_eq!(found, expected.map(full), "{options}");
    }
}

fn fresh_log(partitions: usize) -> MemoryLog {
    DATABASE.take();
    let log = MemoryLog::default();
    log.create("connect-offsets", 3);
    write(&log, "in", partitions, 1..COUNT);
    log
}

fn write(log: &MemoryLog, topic: &str, partitions: usize, numbers: std::ops::Range<i64>) {
    log.create(topic, partitions);
    numbers
        .map(i64::to_be_bytes)
        .for_each(|bytes| log.write(topic, Some(&bytes), Some(&bytes)));
}

/// Lets a task take enough turns to finish.
async fn turns(log: &MemoryLog) {
    for _ in 0..150 {
        log.client(Faults::None)
            .sleep(Duration::from_millis(20))
            .await;
    }
}

fn run_during(
    log: &MemoryLog,
    task: &Task,
    faults: Faults,
    others: impl Future<Output = ()>,
) -> Result<(), TaskError> {
    let stop = async {
        others.await;
        task.status.stop();
    };
    block_on(join(
        task.run(&mut log.client(faults), async || Ok(true)),
        stop,
    ))
    .0
}

fn run(log: &MemoryLog, task: &Task, faults: Faults) -> Result<(), TaskError> {
    run_during(log, task, faults, turns(log))
}

fn all_faults() -> impl Iterator<Item = Faults> {
    let once = (0..80).flat_map(|call| {
        [false, true].map(|has_effect| Faults::Once {
            seed: call,
            call,
            has_effect,
        })
    });
    once.chain((0..100).map(|seed| Faults::Often { seed, every: 25 }))
}

fn numbers(log: &MemoryLog, topic: &str) -> Vec<i64> {
    log.records(topic)
        .into_iter()
        .map(|record| i64::from_be_bytes(record.value.unwrap()[..].try_into().unwrap()))
        .collect()
}

/// Checks that each number is either a row or a dead letter.
fn check_sink(log: &MemoryLog, sent: impl Iterator<Item = i64>, context: &str) {
    let mut found = (
        DATABASE.with_borrow(|database| database.rows.clone()),
        numbers(log, "connect-dlq.c"),
    );
    found.0.sort_unstable();
    found.1.sort_unstable();
    assert_eq!(
        found,
        sent.partition(|number| number % 7 != 0 && number % 11 != 0),
        "{context}"
    );
}

#[test]
fn a_source_writes_each_record_once_whichever_call_fails() {
    for faults in all_faults() {
        let log = fresh_log(1);
        for faults in [faults, Faults::None] {
            run(&log, &task("counter", &[TOLERANT]), faults).unwrap();
            log.compact("connect-offsets");
        }
        assert_eq!(
            numbers(&log, "out"),
            Vec::from_iter((0..COUNT).filter(|number| number % 7 != 0)),
            "{faults:?}"
        );
        assert_eq!(log.records("connect-dlq.c").len(), 5, "{faults:?}");
    }
}

#[test]
fn a_sink_stores_each_record_once_whichever_call_fails() {
    for faults in all_faults() {
        let log = fresh_log(3);
        run(&log, &task("table", &[TOLERANT]), faults).unwrap();
        // Two tasks take over the partitions of one.
        write(&log, "in", 3, COUNT..50);
        for index in 0..2 {
            run(
                &log,
                &Task {
                    id: TaskId::new("c", index),
                    tasks: 2,
                    ..task("table", &[TOLERANT])
                },
                Faults::None,
            )
            .unwrap();
        }
        check_sink(&log, 1..50, &format!("{faults:?}"));
        assert_eq!(log.committed("connect-c").values().sum::<i64>(), 49);
    }
}

#[test]
fn a_sink_finds_new_and_replaced_topics() {
    let log = fresh_log(1);
    let others = async {
        turns(&log).await;
        write(&log, "in-2", 2, COUNT..40);
        turns(&log).await;
        log.delete("in");
        write(&log, "in", 1, 40..100);
        turns(&log).await;
    };
    run_during(&log, &task("table", &[TOLERANT]), Faults::None, others).unwrap();
    check_sink(&log, 1..100, "");
}

#[test]
fn without_tolerance_a_sink_stops_at_the_bad_record() {
    let log = fresh_log(1);
    let error = run(&log, &task("table", &[]), Faults::None)
        .unwrap_err()
        .to_string();
    assert!(
        error.starts_with(
            "the record at offset 6 of in-0 can't be processed: seven (TASK_PUT, table)"
        ),
        "{error}"
    );
    check_sink(&log, 1..7, "");
}

#[test]
fn altered_offsets_reach_the_sink() {
    let place = || ("in".into(), 0);
    for (alteration, first) in [
        (Alteration::Reset, 1),
        (Alteration::Sink([(place(), None)].into()), 1),
        (Alteration::Sink([(place(), Some(20))].into()), 21),
    ] {
        let log = fresh_log(1);
        run(&log, &task("table", &[TOLERANT]), Faults::None).unwrap();
        DATABASE.with_borrow_mut(|database| database.rows.clear());
        log.delete("connect-dlq.c");
        block_on(alter::run(
            &task("table", &[]),
            &mut log.client(Faults::None),
            alteration,
        ))
        .unwrap();
        run(&log, &task("table", &[TOLERANT]), Faults::None).unwrap();
        check_sink(&log, first..COUNT, "");
    }
}

#[test]
fn a_task_retries_until_its_timeout() {
    let (log, patient) = (fresh_log(1), task("down", &[]));
    run(&log, &patient, Faults::None).unwrap();
    assert_eq!(
        patient.status.open_problem().unwrap(),
        "c-0: no route; retrying"
    );
    let impatient = task("down", &[("errors.retry.timeout", "9000")]);
    let wait = async |seconds| {
        let time = Duration::from_secs(seconds);
        log.client(Faults::None).sleep(time).await;
    };
    let error = run_during(&log, &impatient, Faults::None, wait(60)).unwrap_err();
    assert_eq!(
        error.to_string(),
        "no route; gave up after errors.retry.timeout"
    );
}

#[test]
fn a_task_with_a_stale_configuration_writes_nothing() {
    let log = fresh_log(1);
    block_on(task("counter", &[]).run(&mut log.client(Faults::None), async || Ok(false))).unwrap();
    assert!(log.records("out").is_empty());
}

#[test]
fn failures_of_the_cluster_dont_count_towards_the_timeout() {
    let (log, task) = (
        fresh_log(1),
        task("table", &[TOLERANT, ("errors.retry.timeout", "1")]),
    );
    log.delete("connect-offsets");
    run(&log, &task, Faults::None).unwrap();
    assert!(task.status.open_problem().unwrap().contains("is gone"));
}

#[test]
fn a_pattern_matches_dead_letters_only_if_it_names_them() {
    for (pattern, topic, is_read) in [
        (".*orders", "shop.orders", true),
        (".*orders", "connect-dlq.orders", false),
        (".*", "mainstem.connector.c.repairs", false),
        ("connect-dlq.*", "connect-dlq.orders", true),
        ("connect-dlq.*", "connect-dlq.c", false),
    ] {
        let plan = task("table", &[TOLERANT, ("topics.regex", pattern)]).plan;
        assert_eq!(plan.reads(topic), is_read, "{pattern} {topic}");
    }
}
