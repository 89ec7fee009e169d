//! The sink's tables for `reconcile`. It converts records to their table's columns as a task does.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arrow_array::RecordBatch;
use arrow_schema::SchemaRef;
use futures::TryStreamExt;
use futures::stream::BoxStream;
use mainstem_plugin::{
    Context, Copied, Datum, Error, Keys, Origin, Pending, Record, RowFingerprint, RowFingerprints,
    SavedRows, Unchecked, UndoCounts,
};
use mainstem_sinks::{
    Defaults, FingerprintBuilder, Lake, LakeRepair, PrintedRows, SinkError, history_key,
};

use super::change::{Action, Change};
use super::config::Settings;
use super::record_columns::RecordColumns;
use crate::columns::{self, Patch, Placeholder, Typed, Types};
use crate::failure::failure;

struct Tables {
    context: Context,
    /// By their table. See [`Settings::shared_lake`].
    lakes: BTreeMap<String, Lake>,
    settings: Settings,
    record_columns: RecordColumns,
    /// `None` for a table that doesn't exist.
    tables: BTreeMap<String, Option<Table>>,
    scanned: BTreeSet<String>,
    repairs: BTreeMap<String, LakeRepair>,
    scan: Option<(String, BoxStream<'static, Result<RecordBatch, SinkError>>)>,
}

/// A table, as it was when its first record was read.
struct Table {
    schema: SchemaRef,
    defaults: Defaults,
    /// Empty unless the sink upserts.
    ids: Vec<String>,
    /// The columns that identify a row, also in a history.
    key: Vec<String>,
    printer: FingerprintBuilder,
}

/// A row to convert, with its change and the index of its record.
type Row<'a> = (usize, &'a Change, &'a Datum);

pub(super) async fn open(context: Context) -> Result<Box<dyn Copied>, Error> {
    let settings = Settings::read(&context.config)?;
    let mut lakes = BTreeMap::new();
    if let Some(table) = settings.shared_lake() {
        lakes.insert(
            table.to_owned(),
            settings.catalog.open(&context, table).await?,
        );
    }
    Ok(Box::new(Tables {
        context,
        lakes,
        settings,
        record_columns: RecordColumns::default(),
        tables: BTreeMap::new(),
        scanned: BTreeSet::new(),
        repairs: BTreeMap::new(),
        scan: None,
    }))
}

impl Tables {
    async fn open_lake(&mut self, table: &str) -> Result<(), Error> {
        if self.settings.shared_lake().is_none() {
            let lake = self.settings.catalog.open(&self.context, table).await?;
            self.lakes.insert(table.to_owned(), lake);
        }
        Ok(())
    }

    fn lake(&self, table: &str) -> &Lake {
        &self.lakes[self.settings.shared_lake().unwrap_or(table)]
    }

    async fn load(
        &self,
        name: &str,
        changes: &[(usize, &Change)],
    ) -> Result<Option<Table>, SinkError> {
        let Some(target) = self.lake(name).load(name).await? else {
            return Ok(None);
        };
        let implied = changes.iter().find_map(|(_, change)| change.key_columns());
        let choices = [
            self.settings.id_columns(name).to_vec(),
            target.id_columns(),
            implied.unwrap_or_default(),
        ];
        let ids = choices
            .into_iter()
            .find(|ids| self.settings.is_upsert && !ids.is_empty());
        let (schema, ids) = (target.schema()?, ids.unwrap_or_default());
        let columns = schema.fields().iter().map(|it| it.name().clone());
        let key = history_key(&schema).filter(|_| !self.settings.is_upsert);
        let key = key.unwrap_or_else(|| ids.clone());
        Ok(Some(Table {
            printer: FingerprintBuilder::new(name, columns.collect(), &key),
            key,
            defaults: target.defaults()?,
            schema,
            ids,
        }))
    }

    async fn next_rows(&mut self) -> Result<Option<Vec<RowFingerprint>>, SinkError> {
        loop {
            if let Some((name, batches)) = &mut self.scan
                && let Some(Some(table)) = self.tables.get(name)
                && let Some(rows) = batches.try_next().await?
            {
                return Ok(Some(table.printer.prints(&rows, &|_| false)?));
            }
            let mut left = self
                .tables
                .iter()
                .filter(|(name, table)| table.is_some() && !self.scanned.contains(*name));
            let Some(table) = left.next().map(|(name, _)| name.clone()) else {
                return Ok(None);
            };
            self.scanned.insert(table.clone());
            // The snapshot must be newer than the sink's positions.
            match self.lake(&table).load(&table).await? {
                Some(target) => self.scan = Some((table, target.batches().await?)),
                None => return Err(SinkError::Dropped { table }),
            }
        }
    }
}

impl Table {
    fn expect(
        &self,
        changes: &[(usize, &Change)],
        settings: &Settings,
        prints: &mut RowFingerprints,
    ) -> Result<[Option<PrintedRows>; 2], SinkError> {
        let (mut deletes, mut puts): (Vec<Row>, Vec<Row>) = Default::default();
        for &(at, change) in changes {
            let ids = settings.is_upsert.then(|| change.check_ids(&self.ids));
            match (change.action, ids) {
                (_, Some(Err(cause))) => prints.push((at, Err(cause))),
                (Action::Put, ids) => {
                    deletes.extend(
                        ids.and(change.moved_from(&self.ids))
                            .map(|old| (at, change, old)),
                    );
                    puts.push((at, change, &change.row));
                }
                (_, None) => {}
                (Action::Truncate, _) => prints.push((at, Ok(self.printer.truncate()))),
                (Action::Delete | Action::Tombstone, _) => deletes.push((at, change, &change.row)),
            }
        }
        let ids = self.ids.iter().map(|name| self.schema.index_of(name));
        let keys = Arc::new(self.schema.project(&ids.collect::<Result<Vec<_>, _>>()?)?);
        let placeholder = settings.placeholder.as_ref().filter(|_| settings.is_upsert);
        Ok([
            self.print(deletes, (&keys, true), None, prints)?,
            self.print(puts, (&self.schema, false), placeholder, prints)?,
        ])
    }

    /// Adds the refusals to `prints`, and returns the other rows.
    fn print(
        &self,
        mut rows: Vec<Row>,
        (schema, is_deleted): (&SchemaRef, bool),
        placeholder: Option<&Placeholder>,
        prints: &mut RowFingerprints,
    ) -> Result<Option<PrintedRows>, SinkError> {
        let is_unchanged = |field: Typed<'_>| placeholder.is_some_and(|it| it.matches(field.value));
        while !rows.is_empty() {
            let data = Vec::from_iter(rows.iter().map(|row| row.2));
            let filled = columns::patched_batch(
                schema,
                Types::Table(&self.defaults),
                &data,
                |row, column, found| {
                    let name = schema.field(column).name();
                    match found {
                        Some(field) if is_unchanged(field) => Patch::Gap,
                        Some(field) if !field.value.is_null() => Patch::Value(found),
                        _ if self.ids.contains(name) => {
                            Patch::Value(rows[row].1.id(name, &self.ids))
                        }
                        _ => Patch::Value(found),
                    }
                },
            );
            let converted = match filled {
                Ok(filled) => filled.rows,
                Err(misfits) => {
                    let (misfits, mut index) = (BTreeMap::from_iter(misfits), 0..);
                    prints.extend(
                        misfits
                            .iter()
                            .map(|(row, cause)| (rows[*row].0, Err(cause.clone()))),
                    );
                    rows.retain(|_| index.next().is_some_and(|row| !misfits.contains_key(&row)));
                    continue;
                }
            };
            let (all, mut printed) = (
                self.printer.prints(&converted, &|_| is_deleted)?,
                Vec::new(),
            );
            for (mut print, (at, _, row)) in all.into_iter().zip(rows) {
                for (name, _) in Typed::of(row)
                    .fields()
                    .filter(|(_, field)| is_unchanged(*field))
                {
                    if let Some(column) = print.heading.columns.iter().position(|it| it == name) {
                        print.cells[column] = RowFingerprint::UNCHANGED;
                    }
                }
                printed.push((at, print));
            }
            return Ok(Some(PrintedRows {
                rows: converted,
                prints: printed,
            }));
        }
        Ok(None)
    }
}

impl Tables {
    /// Returns the rows of each table, and the prints of truncates and refusals.
    async fn convert(
        &mut self,
        records: Vec<(Origin, Record)>,
    ) -> Result<(BTreeMap<String, Vec<PrintedRows>>, RowFingerprints), Error> {
        let mut converted = BTreeMap::new();
        let (mut prints, mut changes, mut owners, mut unrouted) =
            (RowFingerprints::new(), Vec::new(), Vec::new(), Vec::new());
        for (at, (_, record)) in records.into_iter().enumerate() {
            match Change::of(record, &self.settings, &mut self.record_columns) {
                Ok(change) => changes.push(change),
                Err(cause) => prints.push((at, Err(cause))),
            }
            owners.resize(changes.len(), at);
        }
        for (name, indexes) in self.settings.routes.split(&changes, &mut unrouted) {
            let routed = Vec::from_iter(indexes.into_iter().map(|at| (owners[at], &changes[at])));
            if !self.tables.contains_key(&name) {
                self.open_lake(&name).await?;
                let table = self.load(&name, &routed).await.map_err(failure)?;
                self.tables.insert(name.clone(), table);
            }
            if let Some(table) = &self.tables[&name] {
                let rows = table
                    .expect(&routed, &self.settings, &mut prints)
                    .map_err(failure)?;
                converted.insert(name, rows.into_iter().flatten().collect());
            }
        }
        prints.extend(
            unrouted
                .into_iter()
                .map(|(at, cause)| (owners[at], Err(cause))),
        );
        Ok((converted, prints))
    }

    fn lake_mut<'a>(
        lakes: &'a mut BTreeMap<String, Lake>,
        settings: &Settings,
        table: &str,
    ) -> &'a mut Lake {
        let found = lakes.get_mut(settings.shared_lake().unwrap_or(table));
        found.expect("the lake of a table is opened first")
    }
}

impl Copied for Tables {
    fn expect(&mut self, records: Vec<(Origin, Record)>) -> Pending<'_, RowFingerprints> {
        Box::pin(async move {
            let (tables, mut prints) = self.convert(records).await?;
            let rows = tables.into_values().flatten().flat_map(|it| it.prints);
            prints.extend(rows.map(|(at, print)| (at, Ok(print))));
            // The sort is stable, so a moved row is deleted first.
            prints.sort_by_key(|(at, _)| *at);
            Ok(prints)
        })
    }

    fn scan(&mut self) -> Pending<'_, Option<Vec<RowFingerprint>>> {
        Box::pin(async { self.next_rows().await.map_err(failure) })
    }

    fn rewrite<'a>(
        &'a mut self,
        records: Vec<(Origin, Record)>,
        keys: &'a Keys,
    ) -> Pending<'a, SavedRows> {
        Box::pin(async move {
            let mut saved = SavedRows::new();
            for (name, rows) in self.convert(records).await?.0 {
                let mut repair = self
                    .repairs
                    .remove(&name)
                    .unwrap_or(LakeRepair::new(self.settings.keys_max));
                let key = self.tables[&name].as_ref().map_or(&[][..], |it| &it.key);
                let written = repair
                    .rewrite(self.lake(&name), (&name, key), &rows, keys)
                    .await;
                saved.push(written.map_err(failure)?);
                self.repairs.insert(name, repair);
            }
            Ok(saved)
        })
    }

    fn conclude(&mut self, commits: bool) -> Pending<'_, ()> {
        Box::pin(async move {
            for (name, repair) in &mut self.repairs {
                let lake = Self::lake_mut(&mut self.lakes, &self.settings, name);
                repair.conclude(lake, commits).await.map_err(failure)?;
            }
            Ok(())
        })
    }

    fn restore(&mut self, tables: SavedRows) -> Pending<'_, UndoCounts> {
        Box::pin(async move {
            let mut all = UndoCounts::default();
            for saved in tables {
                let name = LakeRepair::table_of(&saved).map_err(failure)?;
                self.open_lake(&name).await?;
                let lake = Self::lake_mut(&mut self.lakes, &self.settings, &name);
                let mut repair = LakeRepair::new(self.settings.keys_max);
                let undone = repair.restore(lake, &saved).await.map_err(failure)?;
                (all.restored, all.kept) = (all.restored + undone.restored, all.kept + undone.kept);
            }
            Ok(all)
        })
    }

    fn unchecked(&self) -> Unchecked {
        let missing = self.tables.iter().filter(|(_, table)| table.is_none());
        missing
            .map(|(name, _)| (name.clone(), "the table doesn't exist".to_owned()))
            .collect()
    }
}
