//! The names under which the metadata has the state of the backup, and what DescribeConfigs tells of it.

use crate::{ConfigResource, MetadataImage};

/// A resource of [`crate::PrivateResource::ClusterState`], with the properties below.
pub const STATE: &str = "backup";

/// The round that was claimed last.
pub const STAMP: &str = "stamp";
/// The key of the last point.
pub const POINT: &str = "point";
pub const BUCKET: &str = "bucket";
/// The time of the last complete point.
pub const COMPLETE: &str = "complete.ms";
/// The time of the first attempt.
pub const SINCE: &str = "since.ms";
/// The value of [`crate::config::cluster::BACKUP_REQUEST`] before the last complete point.
pub const SERVED: &str = "served";
/// Why the last round has left no complete point.
pub const PROBLEM: &str = "problem";
/// Why the last sweep has failed.
pub const SWEEP: &str = "sweep";
/// Why it couldn't delete some garbage. The backup is complete all the same.
pub const KEPT: &str = "kept";
/// The objects that the last sweep has missed.
pub const LOSS: &str = "loss";
/// The value of [`crate::config::cluster::BACKUP_VERIFY`] before the last complete read of the backup, and the objects that it has missed.
pub const VERIFIED: &str = "verified";
pub const FOUND: &str = "found";
/// How that text starts if the store has failed. Nodes of other releases read it, so it must not change.
pub const UNREAD: &str = "the backup can't be read: ";
/// The cluster that this one is a drill of.
pub const DRILL: &str = "drill";
/// Only DescribeConfigs has these: the request, the age of the backup by the node's clock, and the age that is too much.
pub const REQUESTED: &str = "requested";
pub const AGE: &str = "age.ms";
pub const AGE_MAX: &str = "age.max.ms";

pub fn value<'a>(image: &'a MetadataImage, name: &str) -> Option<&'a str> {
    Some(
        image
            .config(&ConfigResource::health(STATE))?
            .get(name)?
            .as_str(),
    )
}

pub fn number(image: &MetadataImage, name: &str) -> Option<i64> {
    value(image, name)?.parse().ok()
}

/// What a node tells of its cluster's backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupStatus {
    pub bucket: String,
    pub complete_ms: Option<i64>,
    /// The time since then, or since the first attempt.
    pub age_ms: i64,
    pub is_late: bool,
    pub is_drill: bool,
    pub problem: Option<String>,
    pub loss: Option<String>,
    pub kept: Option<String>,
    pub requested: i64,
    pub served: i64,
    pub verified: i64,
    pub found: Option<String>,
    /// True if the last verification has found nothing but a failure of the store.
    pub is_unread: bool,
}

impl BackupStatus {
    pub fn state(&self) -> &'static str {
        let states = [
            (self.is_drill, "drill"),
            (self.loss.is_some(), "damaged"),
            (self.is_late, "late"),
            (self.problem.is_some(), "failing"),
            (self.complete_ms.is_none(), "starting"),
        ];
        states.iter().find(|it| it.0).map_or("complete", |it| it.1)
    }

    /// The loss and the problem together.
    pub fn trouble(&self) -> Option<String> {
        self.loss
            .iter()
            .chain(&self.problem)
            .cloned()
            .reduce(|loss, problem| format!("{loss}; {problem}")).or_else(|| self.is_late.then(|| "no attempt has ended in time: the store may hang or be too slow, or the cluster lacks a quorum".to_owned()))
    }

    /// `None` if the node has no bucket.
    pub fn read(value: &dyn Fn(&str) -> Option<String>) -> Option<Self> {
        let number = |name| value(name)?.parse::<i64>().ok();
        let is_drill = value(DRILL).is_some();
        Some(Self {
            bucket: value(BUCKET)?,
            complete_ms: number(COMPLETE),
            age_ms: number(AGE)?,
            is_late: number(AGE) > number(AGE_MAX) && !is_drill,
            is_drill,
            problem: value(PROBLEM).or_else(|| value(SWEEP)),
            loss: value(LOSS),
            kept: value(KEPT),
            requested: number(REQUESTED).unwrap_or(0),
            served: number(SERVED).unwrap_or(0),
            verified: number(VERIFIED).unwrap_or(0),
            found: value(FOUND),
            // Stored text: the prefix is part of the format.
            is_unread: value(FOUND).is_some_and(|found| found.starts_with(UNREAD)),
        })
    }
}
