//! Reads the partitions of a fetch within its byte limits.

use std::sync::Arc;

use mainstem_protocol::messages::fetch_response::{AbortedTransaction, PartitionData};
use mainstem_protocol::{ErrorCode, RecordBatches};

use super::delivery::Delivery;
use super::source::Reader;
use crate::handlers::context::RequestContext;
use crate::limits::{FETCH_BYTES_MAX, FETCH_BYTES_SHORT, TURN_ENTRIES};
use crate::replica::fetch_sessions::Wanted;
use crate::replica::partition::{FetchedBatches, ForDisk, Isolation, Partition, PartitionError};
use crate::replica::partitions::TopicKey;

/// What was read from one partition.
#[derive(Debug)]
pub(super) struct Found {
    pub(super) topic: TopicKey,
    pub(super) data: PartitionData,
    /// `None` if the read failed.
    pub(super) delivery: Option<Delivery>,
}

/// The result of reading all partitions of a fetch.
#[derive(Debug)]
pub(super) struct Read {
    pub(super) found: Vec<Found>,
    /// Bytes of records.
    pub(super) bytes: usize,
    /// Partitions that don't exist. The response reports them, but it still waits for data from the others. A client that keeps fetching a deleted
    /// partition would otherwise send requests without pause.
    pub(super) missing: usize,
    /// True if an existing partition can't be read here. The response must then be sent without waiting.
    pub(super) failed: bool,
    /// True if less was read than requested because memory is short.
    pub(super) short: bool,
    /// True if an offset is only in the bucket.
    pub(super) is_tiered: bool,
}

/// Reads the partitions in order, up to `max_bytes`. The first batch that is found is returned even if it's larger, so that consumers always make
/// progress (KIP-74).
pub(super) async fn read_all(
    cx: &RequestContext,
    wanted: &[Wanted],
    reader: &Reader,
    max_bytes: i32,
) -> Read {
    // Other fetches go on while this one waits for the disk, so they must know what it holds.
    let mut held = cx.node.memory.charge(0);
    let mut left = usize::try_from(max_bytes).unwrap_or(0).min(FETCH_BYTES_MAX);
    let mut read = Read {
        found: Vec::with_capacity(wanted.len()),
        bytes: 0,
        missing: 0,
        failed: false,
        short: false,
        is_tiered: false,
    };
    let mut missing = Vec::new();
    for (at, wanted) in wanted.iter().enumerate() {
        turn(at).await;
        // While memory is short, every consumer makes progress in small steps.
        if cx.node.memory.is_short() {
            (left, read.short) = (left.min(FETCH_BYTES_SHORT), true);
        }
        let budget = left.min(usize::try_from(wanted.max_bytes).unwrap_or(0));
        let found = match read_one(cx, wanted, reader, budget, read.bytes == 0).await {
            Ok((found, is_tiered)) => {
                read.is_tiered |= is_tiered;
                found
            }
            Err(code) if is_missing(code) => {
                missing.push(failed(wanted, code));
                continue;
            }
            Err(code) => {
                read.failed = true;
                failed(wanted, code)
            }
        };
        read.failed |= found.data.preferred_read_replica >= 0;
        let bytes = found.data.records.as_ref().map_or(0, RecordBatches::len);
        if let Some(copied) = found
            .data
            .records
            .as_ref()
            .and_then(RecordBatches::in_memory)
        {
            held.add(copied.len());
        }
        read.bytes += bytes;
        left = left.saturating_sub(bytes);
        read.found.push(found);
    }
    // Apache Kafka also reports them last.
    read.missing = missing.len();
    read.found.append(&mut missing);
    read
}

pub(super) fn failed(wanted: &Wanted, code: ErrorCode) -> Found {
    Found {
        topic: wanted.topic.clone(),
        data: failure(wanted.index, code),
        delivery: None,
    }
}

/// How much could be read.
#[derive(Debug, Default)]
pub(super) struct Available {
    /// Approximate number of bytes.
    pub(super) bytes: usize,
    /// Partitions that don't exist.
    pub(super) missing: usize,
}

/// Counts the bytes that could be read without reading them, and stops at `enough`. Returns `None` if an existing partition can't be read.
pub(super) async fn available(
    cx: &RequestContext,
    wanted: &[Wanted],
    reader: &Reader,
    enough: usize,
) -> Option<Available> {
    let mut counted = Available::default();
    for (at, wanted) in wanted.iter().enumerate() {
        turn(at).await;
        let partition = match reader.find(cx, wanted) {
            Err(code) if is_missing(code) => {
                counted.missing += 1;
                continue;
            }
            found => found.ok()?,
        };
        if reader.redirect(cx, &partition, wanted) != Ok(None) {
            return None;
        }
        let there = partition.available(reader.isolation, wanted.offset).ok()?;
        let most = usize::try_from(wanted.max_bytes).unwrap_or(0);
        counted.bytes += usize::try_from(there).unwrap_or(usize::MAX).min(most);
        if counted.bytes >= enough {
            break;
        }
    }
    Some(counted)
}

/// Yields to the other tasks of this core once in a while, because a fetch may have very many partitions.
pub(crate) async fn turn(at: usize) {
    if at % TURN_ENTRIES == TURN_ENTRIES - 1 {
        tokio::task::yield_now().await;
    }
}

/// Also returns whether the offset is only in the bucket.
async fn read_one(
    cx: &RequestContext,
    wanted: &Wanted,
    reader: &Reader,
    budget: usize,
    min_one_batch: bool,
) -> Result<(Found, bool), ErrorCode> {
    let partition = reader.find(cx, wanted)?;
    let (isolation, nearer) = (reader.isolation, reader.redirect(cx, &partition, wanted)?);
    let what = match nearer {
        Some(_) => (isolation, wanted.offset, 0, false),
        None => (isolation, wanted.offset, budget, min_one_batch),
    };
    let fetched = read_batches(cx, &partition, what).await;
    let fetched = fetched.map_err(|code| partition.explain(code))?;
    let delivery = Delivery::new(partition.clone(), wanted.offset, isolation, &fetched);
    let aborted = fetched.aborted.map(|aborted| {
        let entries = aborted.into_iter().map(|aborted| AbortedTransaction {
            producer_id: aborted.producer_id,
            first_offset: aborted.first_offset,
        });
        entries.collect()
    });
    let data = PartitionData {
        partition_index: wanted.index,
        high_watermark: fetched.offsets.high_watermark,
        last_stable_offset: fetched.offsets.last_stable,
        log_start_offset: fetched.offsets.log_start,
        records: Some(fetched.records),
        aborted_transactions: aborted,
        preferred_read_replica: nearer.unwrap_or(-1),
        ..PartitionData::default()
    };
    let found = Found {
        topic: wanted.topic.clone(),
        data,
        delivery: Some(delivery),
    };
    Ok((found, wanted.offset < fetched.offsets.local_start))
}

/// Data that is no longer in the page cache is read on a blocking thread. A download isn't awaited: its end wakes the parked fetch.
pub(crate) async fn read_batches(
    cx: &RequestContext,
    partition: &Arc<Partition>,
    mut what: (Isolation, i64, usize, bool),
) -> Result<FetchedBatches, ErrorCode> {
    loop {
        let mut read = partition.batches(what, ForDisk::Never);
        if matches!(read, Ok(None)) {
            let partition = partition.clone();
            let cold = move || partition.batches(what, ForDisk::Waits);
            read = cx.node.offloads.cold_reads.run(cold).await?;
        }
        let Err(PartitionError::Tiered(local_start)) = read else {
            return read
                .map_err(|error| error.code())?
                .ok_or(ErrorCode::KafkaStorageError);
        };
        match partition
            .tiered_batches(what)
            .map_err(|error| error.code())?
        {
            Some(fetched) => return Ok(fetched),
            None => what.1 = local_start,
        }
    }
}

/// A forbidden partition counts as missing, so the timing of the response reveals nothing about it.
pub(crate) fn is_missing(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::UnknownTopicOrPartition
            | ErrorCode::UnknownTopicId
            | ErrorCode::TopicAuthorizationFailed
    )
}

fn failure(index: i32, code: ErrorCode) -> PartitionData {
    PartitionData {
        partition_index: index,
        error_code: code.code(),
        high_watermark: -1,
        last_stable_offset: -1,
        log_start_offset: -1,
        records: Some(RecordBatches::default()),
        aborted_transactions: is_missing(code).then(Vec::new),
        ..PartitionData::default()
    }
}
