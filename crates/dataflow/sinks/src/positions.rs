//! The positions of one topic, as a SQL sink stores them: by the number of the partition.

use std::collections::BTreeMap;
use std::sync::Arc;

use mainstem_plugin::{Partition, Position};

/// The positions of those partitions that have one.
pub(crate) fn of(partitions: &[Arc<Partition>], stored: &BTreeMap<i32, i64>) -> Vec<Position> {
    let positions = partitions.iter().cloned().filter_map(|partition| {
        let next = *stored.get(&partition.index)?;
        Some(Position { partition, next })
    });
    positions.collect()
}
