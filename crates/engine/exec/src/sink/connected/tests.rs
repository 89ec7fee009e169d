//! What passes between a job and its connector: rows, changed keys, dropped records and warnings.

use std::cell::RefCell;

use futures::executor::block_on;
use mainstem_jobs::{Faults, Job, JobStatus, MemoryLog, run_sink};
use mainstem_plugin::{BadRecord, Commit, Guarantee, Origin, Pending, Value};
use mainstem_rows::schema::{Format, TopicSchema};

use super::*;
use crate::sink::tests::{REDIS, plan, rows, sink};

thread_local!(static STORED: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) });

/// Drops keys in the 10s and warns of them. Refuses those in the 20s at once, and those in the 30s at the commit.
#[derive(Default)]
struct Cache {
    pending: Vec<(Origin, i64, char)>,
    dropped: usize,
    warning: Option<String>,
}

impl plugin::Sink for Cache {
    fn put(&mut self, origin: Origin, record: plugin::Record) -> Result<(), BadRecord> {
        let Value::Struct(key) = &record.key.value else {
            panic!("a row of a table has a key");
        };
        let id = key[0].as_int().unwrap();
        match id / 10 {
            1 => {
                self.dropped += 1;
                self.warning = Some(format!("dropped {id} with {PASSWORD}"));
            }
            2 => return Err(BadRecord::new("twenties")),
            _ if record.value.value.is_null() => self.pending.push((origin, id, '-')),
            _ => self.pending.push((origin, id, '+')),
        }
        Ok(())
    }

    fn commit<'a>(&'a mut self, _: &'a [plugin::Position]) -> Pending<'a, Commit> {
        Box::pin(async {
            let refused = self.pending.extract_if(.., |(_, id, _)| *id / 10 == 3);
            let refused = refused.map(|(origin, ..)| (origin, BadRecord::new("thirties")));
            let refused: Vec<_> = refused.collect();
            if !refused.is_empty() {
                return Ok(Commit::Refused(refused));
            }
            let changes = self.pending.drain(..);
            let changes = changes.map(|(_, id, sign)| format!("{sign}{id}"));
            STORED.with_borrow_mut(|stored| stored.extend(changes));
            Ok(Commit::Stored)
        })
    }

    fn take_dropped(&mut self) -> usize {
        std::mem::take(&mut self.dropped)
    }

    fn warning(&self) -> Option<String> {
        self.warning.clone()
    }

    fn existing_rows<'a>(&'a mut self, table: &'a str) -> Pending<'a, Option<String>> {
        let has_rows = STORED.with_borrow(|stored| !stored.is_empty());
        Box::pin(async move { Ok(has_rows.then(|| format!("the cache {table}"))) })
    }
}

const PASSWORD: &str = "open-sesame";
static CACHE: Connector = Connector {
    class: "cache",
    alias: "cache",
    readme: "",
    options: &[],
    check: |_| Ok(()),
    tasks_max: |_| 1,
    local_path: |_| None,
    guarantee: |_| Guarantee::EffectivelyOnce,
    trial: None,
    direction: Direction::Sink(|_| Box::pin(async { Ok(Box::<Cache>::default() as _) })),
};

/// A topic of change events. `1` inserts that key, and `1>2` changes it.
fn log_of(events: &str) -> MemoryLog {
    let log = MemoryLog::default();
    log.create("t", 1);
    for event in events.split(' ') {
        let value = match event.split_once('>') {
            Some((old, new)) => {
                format!(r#"{{"op":"u","before":{{"id":{old}}},"after":{{"id":{new}}}}}"#)
            }
            None => format!(r#"{{"op":"c","after":{{"id":{event}}}}}"#),
        };
        log.write("t", None, Some(value.as_bytes()));
    }
    log
}

fn copy(log: &MemoryLog, name: &str, options: &str) -> Result<JobStatus, JobError> {
    let from = TopicSchema {
        format: Format::Debezium,
        ..rows("id", &[0])
    };
    let options = format!("{REDIS}, redis.password = '{PASSWORD}', {options}");
    let plan = plan(&options);
    let (job, status) = (Job::new(name, &["t"]), JobStatus::default());
    let to = Connection {
        id: job.id(),
        plan: &plan,
        connector: &CACHE,
        records: Records::new(&plan.table, &from, plan.form, false),
        interval: Duration::ZERO,
        keeps_rows: sink(&options).keeps_rows,
        registry: &Registry::in_memory(),
        files: &Files::Anywhere,
        sink: None,
    };
    let sink = || Connected::new(&to, RowDecoder::new(from.clone()), None);
    status.finish();
    block_on(run_sink(&mut log.client(Faults::None), &job, sink, &status))?;
    Ok(status)
}

#[test]
fn the_status_tells_what_the_connector_did() {
    // The events, what the target stores, how many records count as written, the dead letters, and the start of the warning.
    for (events, stored, written, letters, warning) in [
        ("1 1>1 1>2 3", "+1 +1 -1 +2 +3", 4, 0, None),
        ("1 11 12", "+1", 1, 0, Some("s: dropped 12 with ")),
        ("21>22 1>2 23 3", "-1 +2 +3", 2, 2, None),
        ("1>2 31>32 3", "-1 +2 +3", 2, 1, None),
    ] {
        let log = log_of(events);
        let status = copy(&log, "s", "").unwrap();
        assert_eq!(STORED.take().join(" "), stored, "{events}");
        assert_eq!(status.written(), written, "{events}");
        assert_eq!(log.records("dlq.s").len(), letters, "{events}");
        let problem = status.open_problem().unwrap_or_default();
        assert_eq!(problem.is_empty(), warning.is_none(), "{problem}");
        assert!(problem.starts_with(warning.unwrap_or("")), "{problem}");
        assert!(!problem.contains(PASSWORD), "{problem}");
    }
}

#[test]
fn only_a_new_sink_is_refused_for_the_rows_of_its_target() {
    let log = log_of("1");
    copy(&log, "first", "").unwrap();
    copy(&log, "first", "").unwrap();
    // A restart doesn't turn the refusal into consent.
    for _ in 0..2 {
        let error = copy(&log, "second", "").unwrap_err().to_string();
        assert!(error.starts_with("the cache s has rows already"), "{error}");
    }
    assert_eq!(STORED.with_borrow(Vec::len), 1);
    copy(&log, "second", "existing.rows = 'keep'").unwrap();
    assert_eq!(STORED.take(), ["+1", "+1"]);
}
