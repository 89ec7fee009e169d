//! What keeps records beyond a retention that nobody has chosen. See `docs/adr/0081-retention-holds.md`.
//!
//! The broker stores no holds. It asks the products just before the default retention would delete something, and deletes nothing by
//! that retention until they have responded. Example: a paused view has read `orders-0` up to offset 90, and the segments below 200 have
//! expired. Only those that end at or below 90 are deleted. If the disk fills, the view loses its hold, and stops at the gap.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::Range;

use mainstem_protocol::Str;

/// Records of one topic that are still needed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RetentionHold {
    pub topic: Str,
    /// The job that needs them. It loses them before the disk is full. `None` for rows that must always stay, such as those of a table.
    pub job: Option<Str>,
    /// The first needed offset of each partition. Other partitions are needed whole.
    pub offsets: BTreeMap<i32, i64>,
}

/// Takes all holds of the cluster. It is dropped without a call if they can't be found.
pub type HoldsReply = Box<dyn FnOnce(Vec<RetentionHold>) + Send>;

/// Finds the holds. The products implement it.
pub trait HoldSource: Debug + Send + Sync {
    /// Doesn't block. The holds must be read after this call.
    fn request(&self, reply: HoldsReply);
}

/// The holds of a cluster, by topic.
#[derive(Debug, Default)]
pub(crate) struct Holds(BTreeMap<Str, Vec<RetentionHold>>);

/// The records of a partition that only a hold keeps.
#[derive(Debug)]
pub(crate) struct ExpiredRecords {
    pub(crate) topic: Str,
    pub(crate) index: i32,
    pub(crate) offsets: Range<i64>,
    pub(crate) bytes_per_offset: f64,
}

impl RetentionHold {
    fn first(&self, index: i32) -> i64 {
        self.offsets.get(&index).copied().unwrap_or(0)
    }
}

impl Holds {
    pub(crate) fn new(all: Vec<RetentionHold>) -> Self {
        let mut holds = Self::default();
        for hold in all {
            holds.0.entry(hold.topic.clone()).or_default().push(hold);
        }
        holds
    }

    fn on(&self, topic: &str) -> impl Iterator<Item = &RetentionHold> {
        self.0.get(topic).into_iter().flatten()
    }

    /// The first offset of a partition that must stay.
    pub(crate) fn first_held(&self, topic: &str, index: i32) -> i64 {
        let firsts = self.on(topic).map(|it| it.first(index));
        firsts.min().unwrap_or(i64::MAX)
    }

    /// Removes the holds of the job that keeps the most bytes, if those are at least `bytes_min`. Returns the job.
    #[allow(clippy::cast_precision_loss, reason = "the sizes are estimates")]
    pub(crate) fn release_largest(
        &mut self,
        expired: &[ExpiredRecords],
        bytes_min: u64,
    ) -> Option<Str> {
        let mut sizes = BTreeMap::<&Str, f64>::new();
        for it in expired
            .iter()
            .filter(|it| self.on(&it.topic).all(|hold| hold.job.is_some()))
        {
            for hold in self.on(&it.topic) {
                let held =
                    it.offsets.end - hold.first(it.index).clamp(it.offsets.start, it.offsets.end);
                if let Some(job) = &hold.job {
                    *sizes.entry(job).or_default() += held as f64 * it.bytes_per_offset;
                }
            }
        }
        let (job, bytes) = sizes
            .into_iter()
            .max_by(|one, other| one.1.total_cmp(&other.1))?;
        let job = (bytes >= bytes_min.max(1) as f64).then(|| job.clone())?;
        for holds in self.0.values_mut() {
            holds.retain(|it| it.job.as_ref() != Some(&job));
        }
        Some(job)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jobs_are_released_by_size_and_never_for_a_table_or_a_trifle() {
        let hold = |topic: &str, job: Option<&str>, offset| RetentionHold {
            topic: topic.into(),
            job: job.map(Str::from),
            offsets: [(0, offset)].into(),
        };
        let mut holds = Holds::new(vec![
            hold("clicks", Some("small"), 60),
            hold("clicks", Some("large"), 10),
            hold("clicks", Some("trifle"), 99),
            hold("clicks", Some("current"), 500),
            hold("users", None, 0),
            hold("users", Some("lookup"), 0),
        ]);
        let expired = ["clicks", "users"].map(|topic| ExpiredRecords {
            topic: topic.into(),
            index: 0,
            offsets: 0..100,
            bytes_per_offset: 10.0,
        });
        assert_eq!(holds.first_held("clicks", 0), 10);
        assert_eq!(holds.first_held("clicks", 1), 0);
        assert_eq!(holds.first_held("other", 0), i64::MAX);
        for (job, first) in [(Some("large"), 60), (Some("small"), 99), (None, 99)] {
            assert_eq!(holds.release_largest(&expired, 100).as_deref(), job);
            assert_eq!(holds.first_held("clicks", 0), first);
        }
        assert_eq!(holds.first_held("users", 0), 0);
    }
}
