//! Nodes and their disks.

use schemars::JsonSchema;
use serde::Serialize;

use super::{Sample, known};
use crate::Metric;

#[derive(Clone, Debug, Default, PartialEq, Serialize, JsonSchema)]
pub struct Node {
    pub id: i32,
    /// The id as text: the subject of its metrics.
    pub name: String,
    pub address: String,
    pub rack: Option<String>,
    pub is_controller: bool,
    /// Its fullest disk.
    pub disk: Option<Disk>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, JsonSchema)]
pub struct Disk {
    pub total_bytes: u64,
    pub free_bytes: u64,
    /// Between 0 and 1. Space that the node can't use counts as used.
    pub used: f64,
    /// Null if the free space doesn't shrink.
    pub full_in_seconds: Option<f64>,
}

impl Node {
    pub(super) fn samples(&self) -> impl Iterator<Item = Sample<'_>> {
        known(
            &self.name,
            [
                (Metric::DiskUsed, self.disk.map(|disk| disk.used)),
                (
                    Metric::DiskFreeBytes,
                    self.disk.map(|disk| disk.free_bytes as f64),
                ),
                (
                    Metric::DiskFullInSeconds,
                    self.disk.and_then(|disk| disk.full_in_seconds),
                ),
            ],
        )
    }
}
