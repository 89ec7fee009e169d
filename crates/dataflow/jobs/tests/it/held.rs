//! A sink that keeps no positions, and holds records back until they fill a file.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use futures::executor::block_on;
use mainstem_client::Record;
use mainstem_jobs::{
    Faults, InputPosition, Job, JobError, JobSink, JobStatus, LogTopic, MemoryLog, Refused,
    StoredWithRows, run_sink,
};
use mainstem_plugin::BadRecord;
use mainstem_protocol::Str;

const FILE_RECORDS: usize = 10;

/// The offsets in each file, by the first one.
type Files = RefCell<BTreeMap<i64, Vec<i64>>>;

struct Store<'a> {
    files: &'a Files,
    new: Vec<Record>,
    open: Vec<i64>,
    held: Vec<InputPosition>,
}

fn is_refused(offset: i64) -> bool {
    offset % 4 == 1
}

impl JobSink for Store<'_> {
    type Error = Infallible;

    fn keeps(&self) -> StoredWithRows {
        StoredWithRows::Nothing
    }

    async fn claim(
        &mut self,
        _: &BTreeMap<Str, LogTopic>,
    ) -> Result<Vec<InputPosition>, Infallible> {
        Ok(Vec::new())
    }

    fn add(&mut self, records: &[Record]) -> Result<Vec<(usize, BadRecord)>, Infallible> {
        self.new.extend_from_slice(records);
        Ok(Vec::new())
    }

    fn is_due(&self, _: Duration) -> bool {
        true
    }

    async fn commit(&mut self, positions: &[InputPosition]) -> Result<Vec<Refused>, Infallible> {
        let refused = self.new.extract_if(.., |record| is_refused(record.offset));
        let refused: Vec<_> = refused.map(|it| (it, BadRecord::new("refused"))).collect();
        if refused.is_empty() {
            self.open.extend(self.new.drain(..).map(|it| it.offset));
            while self.open.len() >= FILE_RECORDS {
                let file: Vec<i64> = self.open.drain(..FILE_RECORDS).collect();
                self.files.borrow_mut().insert(file[0], file);
            }
            let held = self.open.first().map(|&next| InputPosition {
                next,
                ..positions[0].clone()
            });
            self.held = held.into_iter().collect();
        }
        Ok(refused)
    }

    fn held(&self) -> &[InputPosition] {
        &self.held
    }

    fn is_retriable(_: &Infallible) -> bool {
        false
    }

    fn is_fenced(_: &Infallible) -> bool {
        false
    }
}

/// Adds records, and copies what exists.
fn copy(
    log: &MemoryLog,
    files: &Files,
    count: usize,
    faults: Faults,
) -> Result<JobStatus, JobError> {
    (0..count).for_each(|_| log.write("in", None, Some(b"x")));
    let (job, status) = (Job::new("copy", &["in"]), JobStatus::default());
    status.finish();
    let sink = || Store {
        files,
        new: Vec::new(),
        open: Vec::new(),
        held: Vec::new(),
    };
    block_on(run_sink(&mut log.client(faults), &job, sink, &status))?;
    Ok(status)
}

#[test]
fn held_records_survive_a_crash_at_any_call() {
    let once = |call, has_effect| Faults::Once {
        seed: call,
        call,
        has_effect,
    };
    let once = (0..60).flat_map(|call| [once(call, false), once(call, true)]);
    for faults in once.chain((0..50).map(|seed| Faults::Often { seed, every: 20 })) {
        let (log, files) = (MemoryLog::default(), Files::default());
        log.create("in", 1);
        copy(&log, &files, 23, faults).unwrap();
        copy(&log, &files, 17, faults).unwrap();
        let (refused, stored): (Vec<i64>, _) = (0..40).partition(|it| is_refused(*it));
        let found: Vec<i64> = files.take().into_values().flatten().collect();
        assert_eq!(found, stored, "{faults:?}");
        assert_eq!(log.records("dlq.copy").len(), refused.len(), "{faults:?}");
    }
}

#[test]
fn held_records_are_lag_and_only_they_are_read_again() {
    let (log, files) = (MemoryLog::default(), Files::default());
    log.create("in", 1);
    assert_eq!(copy(&log, &files, 23, Faults::None).unwrap().lag(), 9);
    assert_eq!(log.committed("mainstem.copy").values().sum::<i64>(), 14);
    assert_eq!(copy(&log, &files, 0, Faults::None).unwrap().read(), 9);
}

#[test]
fn a_replaced_topic_stops_the_sink() {
    let (log, files) = (MemoryLog::default(), Files::default());
    log.create("in", 1);
    copy(&log, &files, 20, Faults::None).unwrap();
    log.delete("in");
    log.create("in", 1);
    for _ in 0..2 {
        let copied = copy(&log, &files, 20, Faults::None);
        assert!(matches!(copied, Err(JobError::CopyOutdated { .. })));
    }
}
