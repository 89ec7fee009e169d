//! A list as release 0.5 wrote it, over batches of release 0.4.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use futures::FutureExt;
use mainstem_protocol::Uuid;
use mainstem_protocol::batch::{BatchBuilder, BatchOptions, patch_base_offset};
use mainstem_protocol::compress::Codec;

use super::*;
use crate::head::Oldest;
use crate::limits::PAGE_REMOTE_SEGMENTS;
use crate::remote_segment::Scan;
use crate::{BackupStore, MemStore};

const UPLOADED_MS: i64 = 50_000;
const END: i64 = PAGE_REMOTE_SEGMENTS as i64 + 4;

fn time_of(offset: i64) -> i64 {
    1_000 + offset
}

fn lacks_time(offset: i64) -> bool {
    offset % 2 == 0
}

fn batch(offset: i64) -> Bytes {
    let mut builder = BatchBuilder::new(BatchOptions {
        codec: Codec::Lz4,
        ..BatchOptions::default()
    });
    builder.append(time_of(offset), None, Some(b"value"), &[]);
    let mut bytes = builder.build().unwrap().to_vec();
    patch_base_offset(&mut bytes, offset);
    if lacks_time(offset) {
        bytes[35..43].copy_from_slice(&(-1_i64).to_be_bytes());
        let crc = crc32c::crc32c(&bytes[21..]);
        bytes[17..21].copy_from_slice(&crc.to_be_bytes());
    }
    bytes.into()
}

fn round(round: u64) -> BackupEpoch {
    BackupEpoch {
        generation: 0,
        round,
    }
}

async fn old_head(key_prefix: &KeyPrefix) -> PartitionHead {
    let (writer, mut list) = (
        Writer::new(key_prefix.clone(), round(0)),
        Manifest::default(),
    );
    for offset in 0..END {
        let mut scan = Scan::of(&batch(offset), offset).unwrap();
        assert_eq!(scan.chunks[0].0.max_timestamp, time_of(offset));
        if std::mem::take(&mut scan.lacks_times) {
            scan.chunks[0].0.max_timestamp = -1;
        }
        let object = writer.put("log", batch(offset)).await.unwrap();
        list.add(object, scan, false, UPLOADED_MS);
    }
    PartitionHead {
        list: list.store(&writer).await.unwrap(),
        end: END,
        is_tiered: true,
        ..PartitionHead::default()
    }
}

async fn check(reads_per_round: usize) {
    let store: Arc<dyn BackupStore> = Arc::new(MemStore::default());
    let key_prefix = KeyPrefix::new(&store, "cluster", (Uuid([7; 16]), 0));
    let mut head = old_head(&key_prefix).await;
    for number in 0..END.unsigned_abs() {
        let reads = AtomicUsize::new(0);
        let goes_on = || reads.fetch_add(1, Ordering::Relaxed) < reads_per_round;
        if head.needs_time_repair() {
            let next = repair_times((key_prefix.clone(), round(number)), &head, &goes_on);
            head = next.await.unwrap();
        }
    }
    assert!(!head.needs_time_repair());
    let list = Manifest::of(&key_prefix, &head).await.unwrap();
    let (summary, object) = &list.pages[0];
    assert_eq!(summary.max_timestamp, time_of(summary.end - 1));
    let page = Manifest::load(&key_prefix, object).await.unwrap();
    let all = page.remote_segments.iter().chain(&list.remote_segments);
    assert_eq!(all.clone().count() as i64, END);
    for (offset, remote_segment) in (0..).zip(all) {
        let (chunk, time) = (remote_segment.chunks().next().unwrap(), time_of(offset));
        assert_eq!(chunk.extent.max_timestamp, time);
        let batches = chunk.download(&key_prefix).await.unwrap();
        assert_eq!(batches.max_timestamp(0..END), time);
        let found = batches.find_time(0..END, time, &|| true).unwrap();
        assert_eq!(found.map(|it| it.offset), Some(offset));
        let expires_from = if lacks_time(offset) {
            UPLOADED_MS
        } else {
            time
        };
        assert_eq!(Oldest::of(remote_segment).newest_ms, expires_from);
    }
}

#[test]
fn every_batch_is_found_by_time_and_none_expires_earlier() {
    for reads_per_round in [7, usize::MAX] {
        check(reads_per_round).now_or_never().unwrap();
    }
}
