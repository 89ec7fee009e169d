//! The producer ids that this node may hand out. The controller allocates them in blocks.

use std::ops::Range;
use std::sync::Mutex;

use mainstem_stdx::lock;
use tokio::sync::Notify;

/// The rest of the current block.
///
/// After a crash, the rest is lost. So no id is used twice.
#[derive(Debug, Default)]
pub(crate) struct ProducerIds {
    spare: Mutex<Range<i64>>,
    used_up: Notify,
    /// Held while a new block is requested, so that one request serves all waiting tasks.
    refill: tokio::sync::Mutex<()>,
}

impl ProducerIds {
    /// Returns an id that was never used. `None` if the block is used up.
    pub(crate) fn take(&self) -> Option<i64> {
        let id = self.spare().next();
        if id.is_none() {
            self.used_up.notify_one();
        }
        id
    }

    /// Waits until [`Self::take`] has found nothing.
    pub(crate) async fn used_up(&self) {
        self.used_up.notified().await;
    }

    /// Makes sure that there are spare ids. `allocate` requests a new block: its first id, and the first id after it.
    pub(crate) async fn prepare<E>(
        &self,
        allocate: impl AsyncFnOnce() -> Result<(i64, i64), E>,
    ) -> Result<(), E> {
        if !self.spare().is_empty() {
            return Ok(());
        }
        let _refill = self.refill.lock().await;
        if self.spare().is_empty() {
            let (first, end) = allocate().await?;
            *self.spare() = first..end;
        }
        Ok(())
    }

    fn spare(&self) -> std::sync::MutexGuard<'_, Range<i64>> {
        lock(&self.spare)
    }
}

#[cfg(test)]
mod tests {
    use super::ProducerIds;

    #[tokio::test]
    async fn ids_come_from_one_block_after_the_other() {
        let ids = ProducerIds::default();
        assert_eq!(ids.take(), None);
        ids.used_up().await;
        let prepared = ids.prepare(async || Ok::<_, ()>((10, 12))).await;
        assert_eq!(prepared, Ok(()));
        let unneeded = ids.prepare(async || Err("asked for a block")).await;
        assert_eq!(unneeded, Ok(()));
        assert_eq!(
            [ids.take(), ids.take(), ids.take()],
            [Some(10), Some(11), None]
        );
        assert_eq!(ids.prepare(async || Err("refused")).await, Err("refused"));
    }
}
