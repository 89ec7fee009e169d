//! The entries of a table, and the task that keeps them up to date.
//!
//! Invariant: the changes of a transaction appear together.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use bytes::Bytes;
use mainstem_protocol::Str;
use tokio::sync::watch;

use super::TableError;
use crate::limits::TABLE_UNFINISHED_BYTES;
use crate::{Consumer, Record};

/// How often the task of a table looks whether it is still needed.
const WAIT: Duration = Duration::from_secs(60);
/// The pause after an error that may pass.
const PAUSE: Duration = Duration::from_millis(200);

/// The entries of a table.
pub(super) type Entries = BTreeMap<Bytes, Bytes>;
/// New values by key. `None` removes an entry.
type Changes = BTreeMap<Bytes, Option<Bytes>>;

/// Changes that wait until no transaction is open.
#[derive(Debug, Default)]
struct Unfinished {
    changes: Changes,
    /// Bytes of their keys and values, including replaced ones.
    bytes: usize,
}

/// What the table and its task share.
#[derive(Debug)]
pub(super) struct Contents {
    pub(super) topic: Str,
    pub(super) entries: RwLock<Entries>,
    /// The offset up to which the entries are complete, or why they can't be.
    pub(super) position: watch::Sender<Result<i64, TableError>>,
}

/// Keeps the entries up to date.
pub(super) async fn read(mut consumer: Consumer, contents: Arc<Contents>) {
    let place = (contents.topic.clone(), 0);
    let mut unfinished = Unfinished::default();
    let error = loop {
        let records = match consumer.poll(WAIT).await {
            Ok(records) => records,
            Err(error) if error.is_retriable() => {
                tracing::warn!(%error, topic = %contents.topic, "a table is behind");
                tokio::time::sleep(PAUSE).await;
                continue;
            }
            Err(cause) => {
                let topic = contents.topic.clone();
                break TableError::Unreadable { topic, cause };
            }
        };
        let end = consumer.boundary(&place).unwrap_or(-1);
        if let Err(error) = contents.take(records, end, &mut unfinished) {
            break error;
        }
    };
    let _ = contents.position.send_replace(Err(error)); // the old position
}

impl Contents {
    /// Waits until the entries are complete up to `offset`. The timeout restarts whenever the position advances.
    pub(super) async fn reach(&self, offset: i64, timeout: Duration) -> Result<(), TableError> {
        let mut position = self.position.borrow().clone()?;
        while position < offset {
            let Ok(next) = tokio::time::timeout(timeout, self.changed(position)).await else {
                let topic = self.topic.clone();
                return Err(TableError::Behind { topic });
            };
            position = next?;
        }
        Ok(())
    }

    /// Waits for a position after `old`.
    pub(super) async fn changed(&self, old: i64) -> Result<i64, TableError> {
        let mut position = self.position.subscribe();
        let changed = position.wait_for(|new| !matches!(new, Ok(new) if *new <= old));
        changed.await.expect("the sender is in `self`").clone()
    }

    /// Applies the changes before `end`. Later ones belong to a transaction that isn't read completely, so they wait in `unfinished`.
    fn take(
        &self,
        records: Vec<Record>,
        end: i64,
        unfinished: &mut Unfinished,
    ) -> Result<(), TableError> {
        let is_finished = !matches!(&*self.position.borrow(), Ok(position) if *position == end);
        let mut finished = match is_finished {
            true => std::mem::take(unfinished).changes,
            false => Changes::new(),
        };
        for record in records {
            // Compaction removes records without a key.
            let Some(key) = record.key else { continue };
            let changes = if record.offset < end {
                &mut finished
            } else {
                unfinished.bytes += change_bytes(&key, record.value.as_deref());
                &mut unfinished.changes
            };
            // Small copies, so that an entry doesn't keep the whole response in memory.
            let value = record.value.map(|value| Bytes::copy_from_slice(&value));
            changes.insert(Bytes::copy_from_slice(&key), value);
        }
        if unfinished.bytes > TABLE_UNFINISHED_BYTES {
            let topic = self.topic.clone();
            return Err(TableError::Unfinished { topic });
        }
        if !is_finished {
            return Ok(());
        }
        let mut entries = self.entries.write().unwrap_or_else(PoisonError::into_inner);
        for (key, value) in finished {
            match value {
                Some(value) => entries.insert(key, value),
                None => entries.remove(&key),
            };
        }
        drop(entries);
        let _ = self.position.send_replace(Ok(end)); // the old position
        Ok(())
    }
}

pub(super) fn change_bytes(key: &[u8], value: Option<&[u8]>) -> usize {
    key.len() + value.map_or(0, <[u8]>::len)
}

#[cfg(test)]
mod tests;
