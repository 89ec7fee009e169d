//! A view copies a table whose topic gets more partitions. The copy must end with the newest version of each row.

use std::collections::BTreeMap;
use std::convert::Infallible;

use futures::executor::block_on;
use mainstem_client::{NewRecord, RecordList};
use mainstem_jobs::{
    Body, Clock, Faults, Job, JobState, JobStatus, MemoryLog, Output, RecordVersion, run,
};
use mainstem_protocol::Str;
use mainstem_protocol::hash::partition_of_key;
use mainstem_stdx::SeededRng;

struct TableCopy;

impl Body for TableCopy {
    type Error = Infallible;

    fn output(&self) -> Option<Str> {
        Some("copy".into())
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
        for record in records.iter() {
            if RecordVersion::of(&record).claim(record.key.unwrap(), state) {
                output.write(&NewRecord::new(&"copy".into(), record.key, record.value));
            }
        }
        Ok(())
    }
}

fn catch_up(log: &MemoryLog, faults: Faults) {
    let (job, status) = (Job::new("copy", &["rows"]), JobStatus::default());
    status.finish();
    block_on(run(&mut log.client(faults), &job, || TableCopy, &status)).unwrap();
}

/// The producer's clock goes back with each addition, and its metadata stays old for a while.
#[test]
fn the_newest_version_wins_whenever_partitions_are_added() {
    for seed in 0..40 {
        let (log, mut rng, topic) = (MemoryLog::default(), SeededRng::new(seed), "rows".into());
        let (mut partitions, mut known, mut timestamp) = (2, 2, 1_000_000);
        let mut wanted = BTreeMap::new();
        log.create("rows", 2);
        log.create("copy", 1);
        for turn in 0..300 {
            match rng.below(60) {
                0 => {
                    log.add_partition("rows");
                    (partitions, timestamp) = (partitions + 1, timestamp - 5000);
                }
                1 => log.add_partition("copy"),
                2 => log.compact("rows"),
                3..6 => known = partitions,
                6 | 7 => catch_up(
                    &log,
                    Faults::Often {
                        seed: seed + turn,
                        every: 80,
                    },
                ),
                _ => {
                    let key = rng.below(20).to_string().into_bytes();
                    let value = (rng.below(4) > 0).then(|| turn.to_string().into_bytes());
                    timestamp += 1;
                    log.append(&NewRecord {
                        partition: Some(partition_of_key(&key, known).cast_signed()),
                        timestamp,
                        ..NewRecord::new(&topic, Some(&key), value.as_deref())
                    });
                    wanted.insert(key, value);
                }
            }
        }
        catch_up(&log, Faults::None);
        let (mut found, mut places) = (BTreeMap::new(), BTreeMap::new());
        for record in log.records("copy") {
            let key = record.key.unwrap().to_vec();
            let place = *places.entry(key.clone()).or_insert(record.partition);
            assert_eq!(place, record.partition, "seed {seed}");
            found.insert(key, record.value.map(|it| it.to_vec()));
        }
        assert_eq!(found, wanted, "seed {seed}");
    }
}
