//! Drops the rows of a TABLE whose keys have a newer version in another partition. [`RecordVersion`] has the order.
//!
//! A topic that never got more partitions stores nothing here.

use datafusion::arrow::array::{AsArray, BooleanArray, RecordBatch};
use datafusion::arrow::compute::{filter, filter_record_batch};
use datafusion::arrow::error::ArrowError;
use mainstem_jobs::{JobState, RecordVersion};
use mainstem_rows::codec::RowWriter;
use mainstem_rows::schema::TopicSchema;
use mainstem_sinks::Changes;

/// The versions of a reader that has no state topic.
#[derive(Debug)]
pub struct NewestVersions {
    primary_key: Vec<usize>,
    state: JobState,
}

/// For each row, whether it is the newest version so far.
pub struct NewestRows(Option<BooleanArray>);

impl NewestVersions {
    pub fn new(table: &TopicSchema) -> Self {
        Self {
            primary_key: table.primary_key.clone(),
            state: JobState::default(),
        }
    }

    pub fn memory(&self) -> usize {
        self.state.memory()
    }

    /// `versions` has that of each row.
    pub fn choose(
        &mut self,
        rows: &RecordBatch,
        versions: impl Iterator<Item = RecordVersion> + Clone,
    ) -> Result<NewestRows, ArrowError> {
        let has_grown = versions.clone().any(|it| it.growths > 0);
        let (rows, stored) = ((rows, &self.primary_key[..]), (&[][..], &mut self.state));
        let chosen = NewestRows::choose(rows, (versions, has_grown), stored)?;
        if has_grown {
            self.state.commit();
        }
        Ok(chosen)
    }
}

impl NewestRows {
    /// The versions are stored in `state`, under `prefix`. `has_grown` may be false only if none of them is from after an addition.
    pub(crate) fn choose(
        (rows, primary_key): (&RecordBatch, &[usize]),
        (versions, has_grown): (impl Iterator<Item = RecordVersion>, bool),
        (prefix, state): (&[u8], &mut JobState),
    ) -> Result<Self, ArrowError> {
        if rows.num_rows() == 0 || (!has_grown && state.scan(prefix).next().is_none()) {
            return Ok(Self(None));
        }
        let keys = RowWriter::new(primary_key.iter().map(|at| rows.column(*at)))?;
        let mut key = prefix.to_vec();
        let chosen = Vec::from_iter(versions.enumerate().map(|(row, version)| {
            key.truncate(prefix.len());
            keys.write(row, &mut key);
            version.claim(&key, state)
        }));
        assert_eq!(chosen.len(), rows.num_rows(), "each row has a version");
        Ok(Self(chosen.contains(&false).then(|| chosen.into())))
    }

    pub fn has(&self, row: usize) -> bool {
        self.0.as_ref().is_none_or(|it| it.value(row))
    }

    /// Drops the other rows.
    pub fn of(&self, changes: Changes) -> Result<Changes, ArrowError> {
        let Some(chosen) = &self.0 else {
            return Ok(changes);
        };
        Ok(Changes {
            rows: filter_record_batch(&changes.rows, chosen)?,
            deleted: filter(&changes.deleted, chosen)?.as_boolean().clone(),
        })
    }

    /// The same for a list with an item for each row.
    pub fn retain<T>(&self, items: &mut Vec<T>) {
        if let Some(chosen) = &self.0 {
            let mut chosen = chosen.values().iter();
            items.retain(|_| chosen.next() == Some(true));
        }
    }
}
