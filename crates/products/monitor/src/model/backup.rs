//! How far a cluster's backup reaches.

use mainstem_metadata::backup::BackupStatus;
use schemars::JsonSchema;
use serde::Serialize;

use super::{Sample, known};
use crate::Metric;

/// The backup of a cluster that has a bucket.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct Backup {
    pub bucket: String,
    /// One of `complete`, `starting`, `failing`, `late`, `damaged` and `drill`.
    pub state: &'static str,
    /// It has everything that was acknowledged before this time, in milliseconds since 1970. Null before the first complete backup.
    pub complete_ms: Option<i64>,
    /// What the bucket has lost, or why the last attempt has failed.
    pub problem: Option<String>,
    #[serde(skip)]
    status: BackupStatus,
}

impl Backup {
    pub(crate) fn new(status: BackupStatus) -> Self {
        Self {
            bucket: status.bucket.clone(),
            state: status.state(),
            complete_ms: status.complete_ms,
            problem: status.trouble(),
            status,
        }
    }

    pub(super) fn samples(&self) -> impl Iterator<Item = Sample<'_>> {
        let status = &self.status;
        let figures = [
            (Metric::BackupAge, status.age_ms as f64 / 1_000.0),
            (Metric::BackupLate, status.is_late.into()),
            (Metric::BackupFailing, status.problem.is_some().into()),
            (Metric::BackupDamaged, status.loss.is_some().into()),
        ];
        known(
            "",
            figures.map(|(metric, value)| (metric, (!status.is_drill).then_some(value))),
        )
    }
}
