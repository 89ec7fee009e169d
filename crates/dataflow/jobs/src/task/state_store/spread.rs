//! The number of partitions over which a view spreads its keys. It is that of its first step, so no key ever moves.

use super::StateStore;
use crate::log::LogTopic;
use crate::state::JobState;

/// The value is the id of the view's topic, and the number.
pub(super) const SPREAD: &[u8] = b"spread";

/// `None` unless the entry is that of this topic.
pub(super) fn stored(runtime: &JobState, topic_id: &str) -> Option<u32> {
    let (id, count) = str::from_utf8(runtime.get(SPREAD)?).ok()?.split_once(' ')?;
    count.parse().ok().filter(|_| id == topic_id)
}

impl StateStore {
    /// Returns the stored number. Without one, the next commit stores the partitions that the topic has now.
    pub(crate) fn keep_spread(&mut self, topic: &LogTopic) -> u32 {
        stored(&self.runtime, &topic.id).unwrap_or_else(|| {
            let count = u32::try_from(topic.partitions.len()).unwrap_or(u32::MAX);
            let entry = format!("{} {count}", topic.id);
            self.runtime.set(SPREAD, Some(entry.as_bytes()));
            count
        })
    }
}
