//! Counts the replicas of partitions, by the image.

use mainstem_metadata::control::min_isr;
use mainstem_metadata::{MetadataImage, PartitionState};

use crate::replica::partition::Partition;

/// The replicas of one partition.
#[derive(Clone, Copy, Debug)]
pub(super) struct Replicas {
    pub(super) all: usize,
    pub(super) in_sync: usize,
    /// `min.insync.replicas`, but not more than there are replicas.
    pub(super) min_isr: usize,
    /// The first replica leads.
    pub(super) is_preferred: bool,
    has_leader: bool,
    /// A replica that a reassignment adds isn't missing, as in Apache Kafka.
    is_under_replicated: bool,
    is_moving: bool,
}

impl Replicas {
    fn of(state: &PartitionState, min_isr: usize) -> Self {
        Self {
            all: state.replicas.len(),
            in_sync: state.isr.len(),
            min_isr: min_isr.min(state.settled()),
            is_preferred: state.replicas.first() == Some(&state.leader),
            has_leader: state.leader >= 0,
            is_under_replicated: state.isr.len() < state.settled(),
            is_moving: state.is_moving(),
        }
    }

    /// `None` unless the node leads the partition.
    pub(super) fn of_led(image: &MetadataImage, replica: &Partition, node_id: i32) -> Option<Self> {
        let state = image
            .topic_by_id(replica.topic_id)?
            .partition(replica.index)?;
        (state.leader == node_id).then(|| Self::of(state, min_isr(image, &replica.topic)))
    }
}

/// Numbers of partitions. One partition can count in several.
#[derive(Debug, Default)]
pub(super) struct Totals {
    pub(super) partitions: usize,
    pub(super) under_replicated: usize,
    pub(super) under_min_isr: usize,
    pub(super) at_min_isr: usize,
    /// Without a leader.
    pub(super) offline: usize,
    pub(super) moving: usize,
}

impl Totals {
    pub(super) fn of_cluster(image: &MetadataImage) -> Self {
        let mut totals = Self::default();
        for topic in image.topics() {
            let min_isr = min_isr(image, &topic.name);
            for state in &topic.partitions {
                totals.add(&Replicas::of(state, min_isr));
            }
        }
        totals
    }

    pub(super) fn add(&mut self, replicas: &Replicas) {
        self.partitions += 1;
        self.under_replicated += usize::from(replicas.is_under_replicated);
        self.moving += usize::from(replicas.is_moving);
        self.under_min_isr += usize::from(replicas.in_sync < replicas.min_isr);
        self.at_min_isr += usize::from(replicas.in_sync == replicas.min_isr);
        self.offline += usize::from(!replicas.has_leader);
    }
}

/// The replicas of a node that have yet to catch up with a leader, apart from those that are moving there.
pub(super) fn lagging(image: &MetadataImage, id: i32) -> usize {
    let all = image.topics().flat_map(|topic| &topic.partitions);
    let own =
        all.filter(|it| it.leader >= 0 && it.replicas.contains(&id) && !it.adding.contains(&id));
    own.filter(|it| !it.isr.contains(&id)).count()
}
