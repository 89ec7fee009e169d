//! A slow sink whose target drops only a commit that it has seen in exactly this form.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use futures::executor::block_on;
use mainstem_client::Record;
use mainstem_jobs::{
    Faults, InputPosition, Job, JobSink, JobStatus, LogTopic, MemoryLog, Refused, StoredWithRows,
    run_sink,
};
use mainstem_plugin::BadRecord;
use mainstem_protocol::Str;
use mainstem_stdx::SeededRng;

struct Service<'a> {
    /// The numbers in each request.
    requests: &'a RefCell<BTreeSet<Vec<u32>>>,
    pending: BTreeMap<i32, Vec<u32>>,
    /// Differs between starts, so that they would cut their commits differently.
    room: usize,
    loses_response: bool,
}

impl JobSink for Service<'_> {
    type Error = io::Error;

    fn keeps(&self) -> StoredWithRows {
        StoredWithRows::Nothing
    }

    fn repeats_commits(&self) -> bool {
        true
    }

    fn is_congested(&self) -> bool {
        self.pending.values().map(Vec::len).sum::<usize>() >= self.room
    }

    fn is_due(&self, _: Duration) -> bool {
        self.is_congested()
    }

    async fn claim(&mut self, _: &BTreeMap<Str, LogTopic>) -> io::Result<Vec<InputPosition>> {
        Ok(Vec::new())
    }

    fn add(&mut self, records: &[Record]) -> io::Result<Vec<(usize, BadRecord)>> {
        let mut rejected = Vec::new();
        for (at, record) in records.iter().enumerate() {
            match u32::from_be_bytes(record.value.as_deref().unwrap().try_into().unwrap()) {
                number if number % 50 == 0 => rejected.push((at, BadRecord::new("bad"))),
                number => self
                    .pending
                    .entry(record.partition)
                    .or_default()
                    .push(number),
            }
        }
        Ok(rejected)
    }

    async fn commit(&mut self, _: &[InputPosition]) -> io::Result<Vec<Refused>> {
        self.requests
            .borrow_mut()
            .extend(std::mem::take(&mut self.pending).into_values());
        (!self.loses_response)
            .then(Vec::new)
            .ok_or(io::ErrorKind::TimedOut.into())
    }

    fn is_retriable(_: &io::Error) -> bool {
        true
    }

    fn is_fenced(_: &io::Error) -> bool {
        false
    }
}

#[test]
fn an_unfinished_commit_is_repeated_exactly() {
    for seed in 0..60 {
        let (log, requests, mut rng) = (
            MemoryLog::default(),
            RefCell::default(),
            SeededRng::new(seed),
        );
        log.create("in", 3);
        for number in (0..1000).map(u32::to_be_bytes) {
            log.write("in", Some(&number), Some(&number));
        }
        let (job, status) = (Job::new("copy", &["in"]), JobStatus::default());
        status.finish();
        let sink = || Service {
            requests: &requests,
            pending: BTreeMap::new(),
            room: rng.below(400) as usize,
            loses_response: rng.is_one_in(2),
        };
        let faults = if seed % 2 == 0 {
            Faults::None
        } else {
            Faults::Often { seed, every: 100 }
        };
        block_on(run_sink(&mut log.client(faults), &job, sink, &status)).unwrap();
        let mut found = Vec::from_iter(requests.take().into_iter().flatten());
        found.sort_unstable();
        assert_eq!(
            found,
            Vec::from_iter((0..1000).filter(|number| number % 50 != 0)),
            "seed {seed}"
        );
        assert_eq!(log.records("dlq.copy").len(), 20, "seed {seed}");
    }
}
