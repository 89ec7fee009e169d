//! Drives a real shard of the transaction coordinator on a leader's log, with InitProducerId for one transactional id.

use bytes::Bytes;
use mainstem_coordinator::transaction::{
    InitRequest, Producer, TransactionInput, TransactionRecord, TransactionReply,
    TransactionSettings, Transactions,
};
use mainstem_coordinator::{
    AppendError, Context, FixedCluster, LostLeadership, Offset, RecordAppender, RequestId, Shard,
    Timestamp,
};
use mainstem_protocol::Str;
use mainstem_protocol::batch::{BatchBuilder, BatchOptions, records};
use mainstem_storage::{Log, validate_internal};

use crate::acknowledged::Acknowledged;
use crate::log_files;
use crate::stop::{Stop, ensure};

pub(crate) struct Coordinator(Shard<Transactions>);

impl std::fmt::Debug for Coordinator {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Coordinator").finish_non_exhaustive()
    }
}

impl Coordinator {
    /// Replays the whole log, also what isn't committed yet. Records without a key are those of the plain batches.
    pub(crate) fn load(log: &Log) -> Result<Self, Stop> {
        let mut shard = Shard::new(Transactions::new(TransactionSettings::default()));
        for (header, batch) in log_files::read(log, log.log_start()..log.log_end())? {
            let all = records(&header, &batch, batch.len()).map_err(Stop::violation)?;
            for record in all.iter() {
                let record = record.map_err(Stop::violation)?;
                let Some(key) = record.key.map(Bytes::copy_from_slice) else {
                    continue;
                };
                let value = record.value.map(Bytes::copy_from_slice);
                let decoded = TransactionRecord::decode(key, value).map_err(Stop::violation)?;
                if let Some(decoded) = decoded {
                    shard.replay(&decoded, Offset(record.offset + 1));
                }
            }
        }
        Ok(Self(shard))
    }

    /// `number` is unique. It becomes the producer id if the transactional id has none.
    pub(crate) fn init(&mut self, log: &mut Log, epoch: i32, number: u64) -> Result<(), Stop> {
        let input = TransactionInput::InitProducerId {
            id: RequestId(number),
            request: InitRequest {
                transactional_id: Str::from_static("payments"),
                timeout_ms: 60_000,
                producer: Producer { id: -1, epoch: -1 },
            },
        };
        let mut context = Context {
            cluster: &FixedCluster::default(),
            now: Timestamp(0),
            random: &mut || number,
            next_producer_id: &mut || Some(number.cast_signed()),
        };
        let handled = (self.0).handle(input, &mut context, &mut Appender { log, epoch });
        handled.map_err(Stop::disk)
    }

    pub(crate) fn respond(
        &mut self,
        high_watermark: i64,
        acknowledged: &mut Acknowledged,
    ) -> Result<(), Stop> {
        for (_, reply) in self.0.committed(Offset(high_watermark)).replies {
            let Ok(TransactionReply::Initialized(Ok(producer))) = reply else {
                return Err(Stop::Violation(format!("InitProducerId got {reply:?}")));
            };
            let (Producer { id, epoch }, given) = (producer, &mut acknowledged.producers);
            let is_same = given.first().is_none_or(|first| first.0 == id);
            ensure!(is_same, "a coordinator lost the transactional id");
            let is_new = given.insert((id, epoch));
            ensure!(is_new, "producer epoch {epoch} was given out twice");
        }
        Ok(())
    }
}

struct Appender<'a> {
    log: &'a mut Log,
    epoch: i32,
}

impl RecordAppender<TransactionRecord> for Appender<'_> {
    fn append(&mut self, records: &[TransactionRecord]) -> Result<Offset, AppendError> {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        for record in records {
            let (key, value) = record.encode().expect("the transactional id is short");
            builder.append(0, Some(&key), value.as_deref(), &[]);
        }
        let batch = builder.build().expect("the batch is small");
        let batch = validate_internal(batch, 0).expect("the batch was just built");
        let appended = self.log.append_as_leader(&batch, self.epoch, 0);
        Ok(Offset(appended.map_err(|_| LostLeadership)?.last + 1))
    }
}
