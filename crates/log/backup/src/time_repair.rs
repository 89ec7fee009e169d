//! Repairs the highest timestamps in the list of a tiered partition, which are its time index.
//!
//! Releases before 0.6 took them from the headers of the batches, and some headers [lack](mainstem_storage::lacks_max_timestamp) them. Only the
//! batches show which, so each remote segment of those releases is read once. The head stores how far that has come. The batches never change.

use mainstem_protocol::batch::batches;
use mainstem_storage::{batch_max_timestamp, lacks_max_timestamp};

use crate::error::BucketError;
use crate::head::PartitionHead;
use crate::key_prefix::{BackupEpoch, KeyPrefix, Writer};
use crate::manifest::{Manifest, put_page};
use crate::remote_segment::RemoteSegment;

struct TimeRepair<'a> {
    key_prefix: &'a KeyPrefix,
    goes_on: &'a (dyn Fn() -> bool + Sync),
    /// The remote segments up to this offset are done.
    end: i64,
}

/// Reads remote segments while `goes_on` agrees, and returns the next head.
pub async fn repair_times(
    (key_prefix, stamp): (KeyPrefix, BackupEpoch),
    head: &PartitionHead,
    goes_on: &(dyn Fn() -> bool + Sync),
) -> Result<PartitionHead, BucketError> {
    let writer = Writer::after_upload(key_prefix, stamp);
    let mut repair = TimeRepair {
        key_prefix: &writer.key_prefix,
        goes_on,
        end: head.timed_end.max(head.start),
    };
    let (mut list, mut is_changed) = (Manifest::of(repair.key_prefix, head).await?, false);
    for page in &mut list.pages {
        if page.0.end > repair.end && goes_on() {
            let mut remote_segments = Manifest::load(repair.key_prefix, &page.1)
                .await?
                .remote_segments;
            if repair.correct(&mut remote_segments).await? {
                (*page, is_changed) = (put_page(&writer, remote_segments).await?, true);
            }
        }
    }
    if list.pages.last().is_none_or(|it| it.0.end <= repair.end) {
        is_changed |= repair.correct(&mut list.remote_segments).await?;
    }
    let mut next = head.clone();
    next.timed_end = match repair.end >= list.extent().end {
        true => head.end,
        false => repair.end,
    };
    if is_changed {
        next.list = list.store(&writer).await?;
    }
    Ok(next)
}

impl TimeRepair<'_> {
    /// Returns true if a remote segment has changed.
    async fn correct(&mut self, all: &mut [RemoteSegment]) -> Result<bool, BucketError> {
        let mut is_changed = false;
        for remote_segment in all {
            let end = remote_segment.extent().end;
            if end <= self.end {
                continue;
            } else if !(self.goes_on)() {
                break;
            }
            let body = self.key_prefix.get(&remote_segment.object).await?;
            let lacking = batches(&body).flatten();
            for (header, batch) in lacking.filter(|it| lacks_max_timestamp(&it.0)) {
                let mut chunks = remote_segment.chunks.iter_mut();
                if let Some((chunk, _)) = chunks.find(|it| header.base_offset < it.0.end) {
                    let highest = batch_max_timestamp(&header, &batch);
                    chunk.max_timestamp = chunk.max_timestamp.max(highest);
                    (remote_segment.lacks_times, is_changed) = (true, true);
                }
            }
            self.end = end;
        }
        Ok(is_changed)
    }
}

#[cfg(test)]
mod tests;
