//! Each order is in a database before its payment is sent, and a slow source copies it. The join of the two must find every order.

use std::cell::Cell;
use std::convert::Infallible;
use std::time::Duration;

use futures::executor::block_on;
use futures::future::{Either, join, join_all, select};
use mainstem_client::{NewRecord, RecordList};
use mainstem_jobs::limits::COMMIT_PAUSE;
use mainstem_jobs::points::{Accuracy, CommitPointEntry, PointWriter, TopicVersion, catch_up};
use mainstem_jobs::{
    Body, Clock, ExpectedState, Faults, Job, JobGroup, JobLog, JobState, JobStatus, MemoryLog,
    Output, Relay, run_in,
};
use mainstem_protocol::Str;
use mainstem_stdx::SeededRng;

use crate::totals::by_key;

const PAYMENTS: u32 = 60;

/// Without a table, it copies its input. With one, it writes for each payment how often it has seen its order.
struct View {
    name: &'static str,
    table: Option<&'static str>,
}

impl Body for View {
    type Error = Infallible;

    fn output(&self) -> Option<Str> {
        Some(self.name.into())
    }

    fn awaits_tables(&self) -> bool {
        self.table.is_some()
    }

    fn fillers(&self) -> Vec<Relay> {
        let (id, input) = (Job::new("copied", &["orders"]).id(), "orders".into());
        Vec::from_iter((self.table == Some("copied")).then_some(Relay { id, input }))
    }

    fn step(
        &mut self,
        records: &RecordList,
        _: &mut Clock,
        state: &mut JobState,
        output: &mut Output,
    ) -> Result<(), Infallible> {
        for record in records.to_vec() {
            let key = record.key.unwrap();
            let seen = crate::totals::number(state.get(&key)).unwrap_or(0);
            if self.table == Some(&record.topic) {
                state.put(key, (seen + 1).to_string().into());
            } else {
                output.unmatched += usize::from(self.table.is_some() && seen == 0);
                let (topic, value) = (self.name.into(), seen.to_string());
                output.write(&NewRecord::new(&topic, Some(&key), Some(value.as_bytes())));
            }
        }
        Ok(())
    }
}

fn has_order(payment: u32) -> bool {
    !payment.is_multiple_of(7)
}

/// Sends the payments. The source copies the orders now and then, and answers a request once it has those from before it.
async fn shop(log: &MemoryLog, mut rng: SeededRng, is_done: impl Fn() -> bool) {
    let mut client = log.client(Faults::None);
    let mut writer = PointWriter::start(&mut client, "cdc".into()).await.unwrap();
    let (mut paid, mut copied, mut answered, mut mark) = (0, 0, 0, None);
    for epoch in 0.. {
        assert!(epoch < 100_000, "the views stand still");
        let topic = client.find(&"orders".into()).await.unwrap().unwrap();
        let version = TopicVersion {
            since: epoch,
            until: None,
            ends: topic.partitions.values().map(|it| it.end).collect(),
            beyond: std::collections::BTreeMap::new(),
            accuracy: Accuracy::Exact,
        };
        let entry = CommitPointEntry {
            run: writer.run(),
            topic_id: topic.id,
            version: Some(version),
            ..CommitPointEntry::default()
        };
        writer
            .publish(&mut client, [(topic.name, entry)].into())
            .await
            .unwrap();
        let asked = client.points().borrow().asked("cdc");
        mark = mark.or((asked > answered).then_some((asked, paid)));
        answered = mark
            .take_if(|it| it.1 <= copied)
            .map_or(answered, |it| it.0);
        let (name, entries) = catch_up::answer("cdc", writer.run(), Some(answered), None);
        client.publish_point(&name, &entries).await.unwrap();
        if is_done() {
            return;
        }
        if rng.below(20) == 0 {
            log.compact_points();
        }
        if paid < PAYMENTS && rng.below(2) == 0 {
            paid += 1;
            log.write("payments", Some(paid.to_string().as_bytes()), Some(b""));
        }
        client
            .sleep(Duration::from_millis(rng.below(30).into()))
            .await;
        for order in (copied + 1..=paid).take(rng.below(3) as usize) {
            copied = order;
            if has_order(order) {
                log.write("orders", Some(order.to_string().as_bytes()), Some(b""));
            }
        }
    }
}

#[test]
fn every_payment_finds_its_order_once_whatever_fails() {
    const VIEWS: [(&str, Option<&str>); 3] = [
        ("copied", None),
        ("direct", Some("orders")),
        ("indirect", Some("copied")),
    ];
    for seed in 0..24 {
        let (log, statuses) = (MemoryLog::default(), <[JobStatus; 3]>::default());
        for name in ["orders", "payments", "copied", "direct", "indirect"] {
            log.create(name, 2);
        }
        let group = JobGroup::new("group".into(), Some(COMMIT_PAUSE));
        group.set_roster(
            &VIEWS
                .map(|(name, _)| (name.into(), ExpectedState::Runs))
                .into(),
        );
        let calls = Cell::new(seed * 10);
        let client = || {
            let seed = calls.replace(calls.get() + 1);
            log.client(Faults::Often {
                seed,
                every: 60 + 5 * seed,
            })
        };
        let views = VIEWS
            .iter()
            .zip(&statuses)
            .map(async |(&(name, table), status)| {
                let mut job = Job::new(
                    name,
                    &table.map_or(vec!["orders"], |it| vec![it, "payments"]),
                );
                job.tables = vec![table.unwrap_or("orders").into()];
                run_in(&group, &mut client(), &job, || View { name, table }, status)
                    .await
                    .unwrap();
            });
        let script = async {
            let is_done = || {
                ["direct", "indirect"]
                    .iter()
                    .all(|it| log.records(it).len() >= PAYMENTS as usize)
            };
            shop(&log, SeededRng::new(seed), is_done).await;
            statuses.iter().for_each(JobStatus::stop);
        };
        let mut driver = client();
        let all = Box::pin(join(script, join_all(views)));
        let Either::Left(_) = block_on(select(all, Box::pin(group.drive(&mut driver))));
        let wanted = (1..=PAYMENTS).map(|it| (it.to_string().into(), vec![has_order(it).into()]));
        for view in ["direct", "indirect"] {
            assert_eq!(
                by_key(&log, view),
                wanted.clone().collect(),
                "{view}, seed {seed}"
            );
        }
    }
}
