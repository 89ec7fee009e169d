//! Writes the checkpoints: the offsets of all partitions that survive a restart.

use arc_swap::ArcSwap;
use mainstem_metadata::{METADATA_TOPIC, MetadataImage};
use mainstem_stdx::lock;
use mainstem_storage::log_dir::file;
use mainstem_storage::write_offsets;

use super::LogDirs;
use crate::replica::partitions::Partitions;

/// Topics, partitions and offsets.
pub(super) type Lines = Vec<(String, i32, i64)>;

impl LogDirs {
    /// Writes the checkpoints of all partitions and of the metadata log. The published image can be included, because it was synced before it was
    /// published.
    pub(crate) fn checkpoint(
        &self,
        partitions: &Partitions,
        metadata: &ArcSwap<MetadataImage>,
    ) -> std::io::Result<()> {
        let mut stored = lock(&self.checkpoints);
        // Read both only now. An older list could bring back an entry that another checkpoint has removed: the log start offset of a deleted topic.
        // After a crash, a new topic with the same name would use that offset.
        let metadata_end = metadata.load().at.offset + 1;
        let partitions = partitions.all();
        let (mut starts, mut compacted) = (Vec::new(), Vec::new());
        let mut recovery_points = vec![(METADATA_TOPIC.to_owned(), 0, metadata_end)];
        let mut high_watermarks = Vec::new();
        for partition in &partitions {
            let Some(checkpoint) = partition.checkpoint() else {
                continue;
            };
            let entry = |offset| (partition.topic.to_string(), partition.index, offset);
            recovery_points.push(entry(checkpoint.recovery_point));
            high_watermarks.push(entry(checkpoint.high_watermark));
            if checkpoint.log_start > 0 {
                starts.push(entry(checkpoint.log_start));
            }
            if checkpoint.compacted_to > 0 {
                compacted.push(entry(checkpoint.compacted_to));
            }
        }
        for (key, _) in lock(&self.unopened).iter().filter(|(_, it)| it.is_stored) {
            for (lines, found) in [
                (&mut starts, &self.log_starts),
                (&mut compacted, &self.compacted),
                (&mut recovery_points, &self.recovery_points),
                (&mut high_watermarks, &self.high_watermarks),
            ] {
                lines.extend(found.get(key).map(|offset| (key.0.clone(), key.1, *offset)));
            }
        }
        for (name, lines) in [
            (file::LOG_STARTS, starts),
            (file::COMPACTED, compacted),
            (file::RECOVERY_POINTS, recovery_points),
            (file::HIGH_WATERMARKS, high_watermarks),
        ] {
            // A file costs two syncs, which compete with those of appends. After a failure, its content is unknown.
            if stored.remove(name).as_ref() != Some(&lines) {
                write_offsets(&*self.disk, &self.dir.join(name), &lines)?;
            }
            stored.insert(name, lines);
        }
        Ok(())
    }
}
