//! The clients of the partitions. They reach every replica that takes itself for the leader, also a deposed one.
//!
//! Every partition gets plain batches, and has one [`Client`] besides.

use std::collections::BTreeMap;

use mainstem_protocol::batch::{BatchBuilder, BatchOptions};
use mainstem_storage::{AppendError, Log, ValidBatch, validate_produced};

use crate::acknowledged::Acknowledged;
use crate::coordinator::{Coordinator, Workload};
use crate::limits::BATCHES_IN_FLIGHT_MAX;
use crate::partition::Partition;
use crate::schedule::Schedule;
use crate::stop::Stop;

/// A client's connection to one leader. It ends with the leader epoch.
#[derive(Debug)]
pub(crate) enum Client {
    /// It deletes records, also from the middle of a batch.
    Admin,
    Producer(Connection),
    /// It sends requests to the coordinator shard on the partition.
    Coordinated(Box<dyn Coordinator>),
}

impl Client {
    pub(crate) fn of(partition: i32, workload: Workload, log: &Log) -> Result<Self, Stop> {
        Ok(match partition {
            0 => Self::Admin,
            1 => Self::Producer(Connection::default()),
            _ => Self::Coordinated(workload.load(log)?),
        })
    }
}

/// The idempotent producer's batches that wait for their commit, as offsets by sequence. Each has one record.
#[derive(Debug, Default)]
pub(crate) struct Connection(BTreeMap<i32, i64>);

impl Connection {
    /// Sends the next batch. A new connection begins with those that got no response.
    pub(crate) fn send(
        &mut self,
        log: &mut Log,
        epoch: i32,
        acknowledged: &mut Acknowledged,
    ) -> Result<(), Stop> {
        let mut window = (acknowledged.sequence..).take(BATCHES_IN_FLIGHT_MAX);
        let Some(sequence) = window.find(|it| !self.0.contains_key(it)) else {
            return Ok(());
        };
        let options = BatchOptions {
            producer_id: 0,
            producer_epoch: 0,
            base_sequence: sequence,
            ..BatchOptions::default()
        };
        let mut builder = BatchBuilder::new(options);
        builder.append(0, None, None, &[]);
        match log.append_as_leader(&validate(builder, log)?, epoch, 0) {
            Ok(appended) => {
                acknowledged.duplicates += u64::from(appended.duplicate);
                self.0.insert(sequence, appended.first);
                Ok(())
            }
            // A deposed leader lacks earlier batches. If the real one refuses too, the run fails for lack of progress.
            Err(AppendError::Producer(_)) => Ok(()),
            Err(error) => Err(Stop::disk(error)),
        }
    }

    /// Responds to the batches that are committed. Sometimes the connection breaks instead.
    pub(crate) fn respond(
        &mut self,
        high_watermark: i64,
        (committed, acknowledged): (&Partition, &mut Acknowledged),
        schedule: &mut Schedule,
    ) -> Result<(), Stop> {
        while let Some(first) = self.0.first_entry().filter(|it| *it.get() < high_watermark) {
            let (sequence, offset) = first.remove_entry();
            committed.check_acknowledged(sequence, offset)?;
            match schedule.happens(10) {
                true => self.0.clear(),
                false => acknowledged.sequence = acknowledged.sequence.max(sequence + 1),
            }
        }
        Ok(())
    }
}

/// Appends a batch that no other equals.
pub(crate) fn append_plain(log: &mut Log, epoch: i32, schedule: &mut Schedule) -> Result<(), Stop> {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    for _ in 0..=schedule.below(3) {
        builder.append(0, None, Some(&schedule.number().to_be_bytes()), &[]);
    }
    let batch = validate(builder, log)?;
    if let Some(successor) = log.begin_roll_for(&batch, 0).map_err(Stop::disk)? {
        successor.prepare(0);
        // The client may leave meanwhile, so anything can happen before the roll ends. Later, that would count as a pause.
        if schedule.below(2) == 0 && schedule.now_ms < crate::limits::FAULTS_MS {
            return Ok(());
        }
    }
    let appended = log.append_as_leader(&batch, epoch, 0);
    appended.map(drop).map_err(Stop::disk)
}

fn validate(builder: BatchBuilder, log: &Log) -> Result<ValidBatch, Stop> {
    let batch = builder.build().map_err(Stop::violation)?;
    validate_produced(batch, log.config(), 0).map_err(Stop::violation)
}
