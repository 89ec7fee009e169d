//! Corrects some keys of a table in one commit, while its sink runs.
//!
//! Invariant: the commit deletes exactly the rows that were read and saved. If the sink changes one of them first, it fails.

use std::collections::{BTreeMap, HashMap, HashSet};

use arrow_array::{BooleanArray, RecordBatch};
use arrow_schema::SchemaRef;
use arrow_select::concat::concat_batches;
use arrow_select::filter::filter_record_batch;
use base64::prelude::{BASE64_STANDARD, Engine};
use futures::TryStreamExt;
use mainstem_plugin::{Effect, Keys, RowFingerprint, UndoCounts};
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_reader::ParquetRecordBatchReader;
use serde::{Deserialize, Serialize};

use super::{RowKey, Stale, UpsertTable, Upserts};
use crate::iceberg::{Append, Lake, maintenance, scan};
use crate::limits::{COMMIT_ATTEMPTS, SAVED_BYTES_MAX};
use crate::{FingerprintBuilder, SinkError};

const SAVED_BATCH_ROWS: usize = 8192;

/// Changes with the columns of their table. A deletion needs only the key.
pub struct PrintedRows {
    pub rows: RecordBatch,
    /// One for each row, with the index of its record.
    pub prints: Vec<(usize, RowFingerprint)>,
}

/// The repair of one table.
pub struct LakeRepair {
    upserts: Upserts,
    staged: Option<Staged>,
}

struct Staged {
    keyed: UpsertTable,
    keys: Vec<RowKey>,
    /// The files and positions of their rows.
    places: Vec<(String, u32)>,
    append: Append,
}

/// The rows before and after a repair, each as a Parquet file in base64.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SavedTable {
    table: String,
    key: Vec<String>,
    before: String,
    after: String,
}

impl LakeRepair {
    /// `keys_max` limits the rows of the table, because all keys are in memory.
    pub fn new(keys_max: u64) -> Self {
        Self {
            upserts: Upserts::new(keys_max),
            staged: None,
        }
    }

    /// Prepares the commit that gives these keys their last change. Returns what to save.
    pub async fn rewrite(
        &mut self,
        lake: &Lake,
        (name, key): (&str, &[String]),
        changes: &[PrintedRows],
        wanted: &Keys,
    ) -> Result<Vec<u8>, SinkError> {
        let keyed = open(lake, name, key).await?;
        let mut last = BTreeMap::new();
        for (at, print) in changes.iter().flat_map(|it| &it.prints) {
            let known = last.entry(&print.key).or_insert(*at);
            *known = (*known).max(*at);
        }
        // Without its unsent values, a change isn't a whole row.
        let decides = |(at, print): &(usize, RowFingerprint)| {
            last[&print.key] == *at
                && wanted.contains(&print.place())
                && !print.cells.contains(&RowFingerprint::UNCHANGED)
        };
        let (schema, mut keys, mut puts) = (keyed.target.schema()?, HashSet::new(), Vec::new());
        for PrintedRows { rows, prints } in changes {
            keys.extend(keyed.keys_of(&select(rows, prints.iter().map(decides))?)?);
            let is_put = prints
                .iter()
                .map(|it| decides(it) && it.1.effect != Effect::Delete);
            puts.extend(Some(select(rows, is_put)?).filter(|it| it.num_rows() > 0));
        }
        let after = concat_batches(&schema, &puts)?;
        let before = self
            .stage(keyed, Vec::from_iter(keys), after.clone())
            .await?;
        let saved = SavedTable {
            table: name.to_owned(),
            key: key.to_vec(),
            before: encode(&before)?,
            after: encode(&after)?,
        };
        Ok(serde_json::to_vec(&saved).expect("it has only texts"))
    }

    /// Returns the rows that the keys have now.
    async fn stage(
        &mut self,
        keyed: UpsertTable,
        keys: Vec<RowKey>,
        rows: RecordBatch,
    ) -> Result<RecordBatch, SinkError> {
        self.staged = Some(Staged {
            places: self.places(&keyed, &keys).await?,
            append: keyed.target.clone().write(rows).await?,
            keyed: keyed.clone(),
            keys: keys.clone(),
        });
        self.rows(&keyed, &keys).await
    }

    /// Commits what [`Self::rewrite`] has prepared, or drops it. After [`SinkError::Conflict`], nothing has changed.
    pub async fn conclude(&mut self, lake: &mut Lake, commits: bool) -> Result<(), SinkError> {
        let Some(mut staged) = self.staged.take().filter(|_| commits) else {
            return Ok(());
        };
        let stale = Stale::Keys(staged.keys.clone());
        for _ in 0..COMMIT_ATTEMPTS {
            let append = Append {
                table: staged.keyed.table().clone(),
                deletes: self.upserts.write_deletes(&staged.keyed, &stale).await?,
                exact: true,
                ..staged.append.clone()
            };
            let unused =
                Vec::from_iter(append.deletes.iter().map(|it| it.1.file_path().to_owned()));
            match lake.correct(append).await {
                Err(SinkError::Conflict { .. }) => {}
                done => return done,
            }
            maintenance::discard(staged.keyed.table().file_io(), unused).await;
            staged.keyed.reload(lake).await?;
            if self.places(&staged.keyed, &staged.keys).await? != staged.places {
                break;
            }
        }
        let table = staged.keyed.table().identifier().to_string();
        Err(SinkError::Conflict { table })
    }

    /// The table that a saved repair has changed.
    pub fn table_of(saved: &[u8]) -> Result<String, SinkError> {
        Ok(SavedTable::read(saved)?.table)
    }

    /// Gives the keys of a saved repair their earlier rows, unless they have changed since.
    pub async fn restore(
        &mut self,
        lake: &mut Lake,
        saved: &[u8],
    ) -> Result<UndoCounts, SinkError> {
        let saved = SavedTable::read(saved)?;
        let keyed = open(lake, &saved.table, &saved.key).await?;
        let schema = keyed.target.schema()?;
        let before = decode(&saved.before, &schema, &saved.table)?;
        let after = decode(&saved.after, &schema, &saved.table)?;
        let names = schema.fields().iter().map(|it| it.name().clone());
        let printer = FingerprintBuilder::new(&saved.table, names.collect(), &saved.key);
        let images = |rows: &RecordBatch| {
            let mut all = HashMap::<RowKey, Vec<Vec<u32>>>::new();
            for (key, print) in keyed
                .keys_of(rows)?
                .into_iter()
                .zip(printer.prints(rows, &|_| false)?)
            {
                all.entry(key).or_default().push(print.cells);
            }
            Ok::<_, SinkError>(all)
        };
        let (old, new) = (images(&before)?, images(&after)?);
        let mut keys = HashSet::<RowKey>::from_iter(old.keys().chain(new.keys()).copied());
        let now = images(&self.rows(&keyed, &Vec::from_iter(keys.clone())).await?)?;
        keys.retain(|it| now.get(it) != old.get(it));
        let kept = keys.extract_if(|it| now.get(it) != new.get(it)).count() as u64;
        let rows = select(
            &before,
            keyed.keys_of(&before)?.iter().map(|it| keys.contains(it)),
        )?;
        let restored = keys.len() as u64;
        self.stage(keyed, Vec::from_iter(keys), rows).await?;
        self.conclude(lake, restored > 0).await?;
        Ok(UndoCounts { restored, kept })
    }

    async fn places(
        &mut self,
        keyed: &UpsertTable,
        keys: &[RowKey],
    ) -> Result<Vec<(String, u32)>, SinkError> {
        let follower = self.upserts.follow(keyed).await?;
        let places = keys.iter().flat_map(|key| follower.index.places(*key));
        let mut places =
            Vec::from_iter(places.map(|it| (follower.file(it.file).path().to_owned(), it.row)));
        places.sort_unstable();
        Ok(places)
    }

    async fn rows(
        &mut self,
        keyed: &UpsertTable,
        keys: &[RowKey],
    ) -> Result<RecordBatch, SinkError> {
        let (follower, schema) = (self.upserts.follow(keyed).await?, keyed.target.schema()?);
        let ids = Vec::from_iter(schema.fields().iter().filter_map(|it| scan::field_id(it)));
        let mut places = Vec::from_iter(keys.iter().flat_map(|key| follower.index.places(*key)));
        places.sort_unstable();
        let (mut all, mut bytes) = (Vec::new(), 0);
        for in_file in places.chunk_by(|one, next| one.file == next.file) {
            let (live, rows) = (
                follower.file(in_file[0].file),
                in_file.iter().map(|it| it.row),
            );
            let mut batches =
                scan::rows_at(keyed.table(), (&live.file, live.spec_id), &ids, rows).await?;
            while let Some(rows) = batches.try_next().await? {
                bytes += rows.get_array_memory_size();
                if bytes > SAVED_BYTES_MAX {
                    let table = keyed.table().identifier().to_string();
                    return Err(SinkError::TooMuchToSave { table });
                }
                all.push(rows);
            }
        }
        Ok(concat_batches(&schema, &all)?)
    }
}

impl SavedTable {
    fn read(saved: &[u8]) -> Result<Self, SinkError> {
        serde_json::from_slice(saved).or(Err(SinkError::UnreadableSavedRow))
    }
}

async fn open(lake: &Lake, name: &str, key: &[String]) -> Result<UpsertTable, SinkError> {
    let table = name.to_owned();
    match lake.load(name).await? {
        None => Err(SinkError::NoTable { table }),
        Some(_) if key.is_empty() => Err(SinkError::Keyless { table }),
        Some(target) => UpsertTable::new(target, key),
    }
}

fn select(
    rows: &RecordBatch,
    is_kept: impl Iterator<Item = bool>,
) -> Result<RecordBatch, SinkError> {
    Ok(filter_record_batch(
        rows,
        &BooleanArray::from(Vec::from_iter(is_kept)),
    )?)
}

fn encode(rows: &RecordBatch) -> Result<String, SinkError> {
    let write = || {
        let mut writer = ArrowWriter::try_new(Vec::new(), rows.schema(), None)?;
        writer.write(rows)?;
        writer.into_inner()
    };
    Ok(BASE64_STANDARD.encode(write().map_err(arrow_schema::ArrowError::from)?))
}

/// Fails if the table has other columns by now.
fn decode(saved: &str, schema: &SchemaRef, table: &str) -> Result<RecordBatch, SinkError> {
    let file = BASE64_STANDARD
        .decode(saved)
        .or(Err(SinkError::UnreadableSavedRow))?;
    let reader = ParquetRecordBatchReader::try_new(bytes::Bytes::from(file), SAVED_BATCH_ROWS);
    let batches = reader
        .or(Err(SinkError::UnreadableSavedRow))?
        .collect::<Result<Vec<_>, _>>()?;
    if batches
        .iter()
        .any(|it| it.schema().fields() != schema.fields())
    {
        let table = table.to_owned();
        return Err(SinkError::Altered { table });
    }
    Ok(concat_batches(schema, &batches)?)
}
