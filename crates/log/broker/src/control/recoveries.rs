//! Applies to the logs what a restore, a failover or a resync has stored in the metadata.

use std::collections::BTreeSet;
use std::sync::Arc;

use mainstem_link::{RecoveryPoint, Truncation};
use mainstem_metadata::{ConfigResource, MetadataImage, TopicImage, recovery};
use mainstem_protocol::Uuid;

use super::follow::Applier;
use crate::replica::partition::Partition;

/// Those of the topics that have been mirrored or restored.
fn recovered<'a>(
    image: &'a MetadataImage,
    topics: &'a BTreeSet<Uuid>,
) -> impl Iterator<Item = &'a Arc<TopicImage>> {
    let known = topics
        .iter()
        .filter(|id| image.config(&ConfigResource::mirrored(**id)).is_some());
    known.filter_map(|id| image.topic_by_id(*id))
}

impl Applier {
    /// This must precede the assignment of roles.
    pub(crate) fn truncate_mirrors(&self, image: &MetadataImage, topics: &BTreeSet<Uuid>) {
        let checkpoint = || self.log_dirs.checkpoint(&self.partitions, &self.metadata);
        for topic in recovered(image, topics) {
            for partition in self.partitions.of_topic(topic.id).iter() {
                let Some(truncation) = Truncation::of(image, topic.id, partition.index) else {
                    continue;
                };
                // The old epoch ends first, so that nothing more is appended in it.
                if partition.leader_epoch() < truncation.epoch {
                    partition.assign(self.node_id, None, image);
                }
                if partition.note_truncation(truncation) {
                    partition.truncate(truncation.offset, &checkpoint);
                }
            }
        }
    }

    /// This must follow it.
    pub(crate) fn skip_used_offsets(&self, image: &MetadataImage, topics: &BTreeSet<Uuid>) {
        for topic in recovered(image, topics) {
            let (first, partitions) = (
                recovery::first_offset(image, topic.id),
                self.partitions.of_topic(topic.id),
            );
            for led in partitions
                .iter()
                .filter_map(Partition::leadership)
                .filter(|_| first > 0)
            {
                if let Err(error) = led.skip_used_offsets(first) {
                    tracing::warn!(topic = %topic.name, %error, "a new partition can't skip the offsets of the lost cluster");
                }
            }
        }
    }
}

/// Gives the partitions of a topic its phase as a mirror, and its recovery point.
pub(super) fn configure_mirror(image: &MetadataImage, id: Uuid, partitions: &[Arc<Partition>]) {
    let (phase, ends) = (
        mainstem_link::MirrorPhase::of(image, id),
        RecoveryPoint::ends(image, id),
    );
    for partition in partitions {
        partition.set_phase(phase);
        partition.limit_compaction(RecoveryPoint::end_of(&ends, partition.index));
    }
}
