//! The marker that ends a transaction in a partition.

use crate::transaction::{Outcome, Producer};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Marker {
    pub producer: Producer,
    pub outcome: Outcome,
    /// Epoch of the transaction coordinator that writes the marker. A partition rejects markers of earlier coordinators.
    pub coordinator_epoch: i32,
}
