//! Builds an image from a snapshot and the batches after it. Apache Kafka may have written both.
//!
//! Invariant: after [`Fold::roll_back`], the image has no changes from an unfinished transaction.

use bytes::Bytes;
use mainstem_protocol::batch::{BatchHeader, ControlKind, batches, control_kind, records};
use mainstem_protocol::codec::{Decoder, Message};
use mainstem_protocol::messages::{KRaftVersionRecord, MetadataRecord, VotersRecord};

use super::{SnapshotId, StreamError, Voters};
use crate::{ApplyError, Changed, MetadataImage, OffsetAndEpoch};

/// The maximum decompressed size of a metadata batch.
pub const BATCH_BYTES_MAX: usize = 64 << 20;

/// The result of the batches so far.
#[derive(Clone, Debug, Default)]
pub struct Fold {
    pub image: MetadataImage,
    pub changed: Changed,
    pub quorum: Voters,
    /// The image before the unfinished transaction.
    begun: Option<(MetadataImage, Changed)>,
}

impl Fold {
    /// True while the image has changes from an unfinished transaction.
    pub fn is_in_transaction(&self) -> bool {
        self.begun.is_some()
    }

    /// Applies the next batch of the log, and moves the image's position to its end.
    pub fn follow(&mut self, header: &BatchHeader, batch: &Bytes) -> Result<(), StreamError> {
        let offset = self.image.at.offset + 1;
        // The checksum of a batch doesn't cover its offset, and no batch of this log may be skipped.
        if header.base_offset > offset || header.next_offset() <= offset {
            return Err(StreamError::Missing { offset });
        }
        self.batch(header, batch, offset)?;
        self.image.at = OffsetAndEpoch {
            offset: header.last_offset(),
            epoch: header.leader_epoch,
        };
        Ok(())
    }

    /// Undoes an unfinished transaction. Returns true if there was one.
    pub fn roll_back(&mut self) -> bool {
        let at = self.image.at;
        let Some((image, changed)) = self.begun.take() else {
            return false;
        };
        (self.image, self.changed) = (image, changed);
        self.image.at = at;
        true
    }

    /// Applies one batch of the log or of a snapshot. Skips metadata records before offset `from`.
    pub fn batch(
        &mut self,
        header: &BatchHeader,
        batch: &Bytes,
        from: i64,
    ) -> Result<(), StreamError> {
        header.check_crc(batch)?;
        for record in records(header, batch, BATCH_BYTES_MAX)?.iter() {
            let record = record?;
            let offset = record.offset;
            let value = Bytes::copy_from_slice(record.value.unwrap_or_default());
            let bad = |cause| StreamError::Record { offset, cause };
            if header.attributes.is_control() {
                match control_kind(&record) {
                    Some(ControlKind::KraftVersion) => {
                        let read = KRaftVersionRecord::decode(&mut Decoder::new(value), 0);
                        self.quorum.kraft_version = read.map_err(bad)?.k_raft_version;
                    }
                    Some(ControlKind::KraftVoters) => {
                        let read = VotersRecord::decode(&mut Decoder::new(value), 0);
                        self.quorum.voters = read.map_err(bad)?.voters;
                    }
                    _ => {}
                }
            } else if offset >= from {
                let decoded = MetadataRecord::decode_value(value).map_err(bad)?;
                self.record(&decoded)
                    .map_err(|cause| StreamError::Apply { offset, cause })?;
            }
        }
        Ok(())
    }

    fn record(&mut self, record: &MetadataRecord) -> Result<(), ApplyError> {
        match record {
            MetadataRecord::BeginTransaction(_) => {
                self.begun = Some((self.image.clone(), self.changed.clone()));
            }
            MetadataRecord::EndTransaction(_) => self.begun = None,
            MetadataRecord::AbortTransaction(_) => {
                self.roll_back();
            }
            other => self.image.apply(other, &mut self.changed)?,
        }
        Ok(())
    }

    /// Applies a whole snapshot to an empty fold.
    pub fn snapshot(&mut self, id: SnapshotId, bytes: &Bytes) -> Result<(), StreamError> {
        let mut whole = false;
        for one in batches(bytes) {
            let (header, batch) = one?;
            self.batch(&header, &batch, 0)?;
            whole = ends(&header, &batch)?;
        }
        if !whole {
            return Err(StreamError::Unfinished);
        }
        self.image.at = OffsetAndEpoch {
            offset: id.end - 1,
            epoch: id.epoch,
        };
        Ok(())
    }
}

/// Whether a batch is the footer of a snapshot.
fn ends(header: &BatchHeader, batch: &Bytes) -> Result<bool, StreamError> {
    if !header.attributes.is_control() {
        return Ok(false);
    }
    let mut last = None;
    for record in records(header, batch, BATCH_BYTES_MAX)?.iter() {
        last = control_kind(&record?);
    }
    Ok(last == Some(ControlKind::SnapshotFooter))
}
