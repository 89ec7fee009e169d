//! The prints of a database's rows, and of the changes that a sink makes to them.
//!
//! The driver spells each change as its column would store it. So `12.5` equals the `12.50` of a `numeric(10,2)`.

mod rewrite;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use futures::future::BoxFuture;
use mainstem_plugin::{
    Effect, Heading, RowFingerprint, SavedRows, TargetWriter, Unchecked, UndoCounts,
};

use super::action::Action;
use super::cell::DatabaseValue;
use super::commit::is_about_row;
use super::dialect::DatabaseDialect;
use super::identity::identities;
use super::plan::RowChange;
use super::scan::Scan;
use super::survey::ReadOnlyConnection;
use super::table::{Column, RowColumn, Table};
use super::{Driver, claims, saved, writers};
use crate::SinkError;

/// A connection that compares tables with changes. Only [`Self::rewrite`] and [`Self::restore`] write.
pub struct Audit {
    driver: Box<dyn Driver>,
    tables: BTreeMap<String, Audited>,
    /// The tables that are left to scan, and the scan of the first. `None` before the first scan.
    scanning: Option<(VecDeque<String>, Option<Scan>)>,
    unchecked: Unchecked,
}

/// What the changes so far have shown of a table.
struct Audited {
    /// Its columns when it was first seen. Empty if it didn't exist.
    found: Arc<[Column]>,
    /// Sorted.
    key: Vec<String>,
    written: BTreeSet<String>,
}

/// Some columns of one table in the order of their names, each with its index in a row.
struct Form {
    heading: Arc<Heading>,
    key: Vec<(String, usize)>,
    cells: Vec<usize>,
}

/// The cells of one column.
struct Texts {
    spelled: Vec<Option<String>>,
    /// For a column of the key in which different spellings can be equal.
    identities: Option<Vec<Option<String>>>,
}

impl Form {
    /// Without a key, the whole row is one.
    fn new(table: &str, names: &[&str], key: &[String]) -> Self {
        let mut all = Vec::from_iter(names.iter().map(|it| (*it).to_owned()).zip(0..));
        all.sort();
        let (key, others): (Vec<_>, Vec<_>) = all
            .into_iter()
            .partition(|(name, _)| key.is_empty() || key.contains(name));
        let (columns, cells) = others.into_iter().unzip();
        let table = table.to_owned();
        Self {
            heading: Arc::new(Heading { table, columns }),
            key,
            cells,
        }
    }

    fn print(&self, effect: Effect, texts: &[Texts], row: usize) -> RowFingerprint {
        let mut print = RowFingerprint::new(&self.heading, effect);
        for (name, at) in &self.key {
            print.add_key(name, texts[*at].spelled[row].as_deref());
        }
        if self
            .key
            .iter()
            .any(|(_, at)| texts[*at].identities.is_some())
        {
            print.label = std::mem::take(&mut print.key);
            for (name, at) in &self.key {
                let identities = texts[*at]
                    .identities
                    .as_ref()
                    .unwrap_or(&texts[*at].spelled);
                print.add_key(name, identities[row].as_deref());
            }
        }
        for at in self.cells.iter().filter(|_| effect != Effect::Delete) {
            print.add_cell(texts[*at].spelled[row].as_deref());
        }
        print
    }
}

impl Audit {
    /// `None` if the database doesn't exist.
    pub fn of(survey: ReadOnlyConnection) -> Option<Self> {
        Some(Self {
            driver: survey.0?,
            tables: BTreeMap::new(),
            scanning: None,
            unchecked: Unchecked::new(),
        })
    }

    pub fn unchecked(&self) -> Unchecked {
        self.unchecked.clone()
    }

    /// See [`super::tables::Database::has_gap`].
    pub fn forget_gaps<'a>(
        &'a mut self,
        connector: &'a str,
    ) -> BoxFuture<'a, Result<(), SinkError>> {
        Box::pin(claims::forget_gaps(&mut *self.driver, connector))
    }

    /// Makes a table part of the scan, even if it gets no change.
    pub(crate) async fn include(&mut self, table: &mut Table) -> Result<(), SinkError> {
        self.form(table).await.map(drop)
    }

    /// One print for each change, except for a move: a delete follows that.
    pub fn expect<'a>(
        &'a mut self,
        tables: &'a mut [Table],
        changes: &'a [RowChange<'a>],
    ) -> BoxFuture<'a, Result<Vec<Option<RowFingerprint>>, SinkError>> {
        Box::pin(async move {
            let mut by_table: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
            for (at, change) in changes
                .iter()
                .enumerate()
                .filter(|(_, it)| it.action != Action::Move)
            {
                by_table.entry(change.table).or_default().push(at);
            }
            let mut prints = vec![None; changes.len()];
            for (table, indexes) in by_table {
                let (form, mut texts) = (self.form(&mut tables[table]).await?, Vec::new());
                let table = &tables[table];
                for (at, column) in table.columns.iter().enumerate() {
                    let data_type = table.found_type(at);
                    let own = indexes
                        .iter()
                        .map(|row| changes[*row].cells[at].in_column(data_type));
                    let may_stand_in = table.has_text_column(at) || table.key.contains(&at);
                    let stand_ins = Vec::from_iter(
                        own.clone()
                            .map(|it| may_stand_in.then(|| table.stand_in(at, it))?),
                    );
                    let cells = Vec::from_iter(
                        own.zip(&stand_ins)
                            .map(|(own, it)| it.as_ref().unwrap_or(own)),
                    );
                    let found = table.find(column);
                    let spelled = self.spell(found, &cells).await?;
                    let identities = match found.filter(|_| table.key.contains(&at)) {
                        Some(found) => {
                            identities(&mut *self.driver, (table, found), &cells, &spelled).await?
                        }
                        None => None,
                    };
                    texts.push(Texts {
                        spelled,
                        identities,
                    });
                }
                for (row, at) in indexes.into_iter().enumerate() {
                    let mut print = form.print(self.effect(table, changes[at].action), &texts, row);
                    for (cell, column) in print.cells.iter_mut().zip(&form.cells) {
                        if changes[at].cells[*column] == DatabaseValue::Unchanged {
                            *cell = RowFingerprint::UNCHANGED;
                        }
                    }
                    prints[at] = Some(print);
                }
            }
            Ok(prints)
        })
    }

    fn effect(&mut self, table: &Table, action: Action) -> Effect {
        match action {
            Action::Delete => Effect::Delete,
            Action::Truncate => Effect::Truncate,
            _ if table.key.is_empty() => Effect::Add,
            Action::Insert => Effect::Insert,
            Action::Update => {
                self.give_up(
                    &table.name,
                    "the sink only updates rows, so the topics don't show which ones exist",
                );
                Effect::Merge
            }
            _ => Effect::Merge,
        }
    }

    fn give_up(&mut self, table: &str, why: &str) {
        self.unchecked
            .entry(table.to_owned())
            .or_insert_with(|| why.to_owned());
    }

    async fn form(&mut self, table: &mut Table) -> Result<Form, SinkError> {
        if !self.tables.contains_key(&table.name) {
            let audited = Audited {
                found: self.driver.columns(table).await?.into(),
                key: Vec::new(),
                written: BTreeSet::new(),
            };
            self.tables.insert(table.name.clone(), audited);
        }
        let audited = self
            .tables
            .get_mut(&table.name)
            .expect("it was just inserted");
        table.found = audited.found.clone();
        let names = table.columns.iter().map(|it| {
            table
                .find(it)
                .map_or(&it.name, |found| &found.name)
                .as_str()
        });
        let names = Vec::from_iter(names);
        let mut key = Vec::from_iter(table.key.iter().map(|at| names[*at].to_owned()));
        key.sort();
        if audited.written.is_empty() {
            audited.key.clone_from(&key);
        }
        let is_other_key = !names.is_empty() && audited.key != key;
        let before = audited.written.len();
        audited
            .written
            .extend(names.iter().map(|it| (*it).to_owned()));
        let is_widened = (self.scanning.is_some() && audited.written.len() > before)
            || table.check_columns().is_err();
        if is_other_key {
            self.give_up(&table.name, "its records have different keys");
        } else if is_widened && key.is_empty() && !table.found.is_empty() {
            self.give_up(
                &table.name,
                "it has no key, and its records have new columns",
            );
        }
        Ok(Form::new(&table.name, &names, &key))
    }

    /// One value that the column refuses fails a whole call, so a failed part is halved. That value keeps its own text.
    async fn spell(
        &mut self,
        column: Option<&Column>,
        cells: &[&DatabaseValue<'_>],
    ) -> Result<Vec<Option<String>>, SinkError> {
        let Some(column) = column else {
            return Ok(cells.iter().map(|cell| cell.text()).collect());
        };
        let (mut parts, mut texts) = (vec![cells], Vec::with_capacity(cells.len()));
        while let Some(part) = parts.pop() {
            match (self.driver.spell(column, part).await, part) {
                (Err(error), [cell]) if is_about_row(&error) => texts.push(cell.text()),
                (Err(error), _) if is_about_row(&error) => {
                    let (first, second) = part.split_at(part.len() / 2);
                    parts.extend([second, first]);
                }
                (spelled, _) => texts.extend(spelled?),
            }
        }
        Ok(texts)
    }

    /// The next rows of the tables that have had changes.
    pub fn scan(&mut self) -> BoxFuture<'_, Result<Option<Vec<RowFingerprint>>, SinkError>> {
        Box::pin(async move {
            Ok(self
                .next_rows()
                .await?
                .map(|rows| rows.into_iter().map(|row| row.0).collect()))
        })
    }

    /// Each print comes with the cells of its key.
    async fn next_rows(
        &mut self,
    ) -> Result<Option<Vec<(RowFingerprint, Vec<DatabaseValue<'static>>)>>, SinkError> {
        loop {
            let (names, scan) = self
                .scanning
                .get_or_insert_with(|| (self.tables.keys().cloned().collect(), None));
            let Some(name) = names.front().cloned() else {
                return Ok(None);
            };
            let audited = &self.tables[&name];
            let columns = audited
                .found
                .iter()
                .filter(|it| audited.written.contains(&it.name));
            let columns = Vec::from_iter(columns.cloned());
            let table = audited.key_table(self.driver.dialect(), &name)?;
            if scan.is_none() && !columns.is_empty() {
                *scan = Some(Scan::new(&mut *self.driver, &table, columns.clone()).await?);
            }
            let rows = match scan {
                Some(scan) => scan.next(&mut *self.driver).await?,
                None => None,
            };
            let Some(mut rows) = rows else {
                (*scan, _) = (None, names.pop_front());
                continue;
            };
            let form = Form::new(
                &name,
                &Vec::from_iter(columns.iter().map(|it| &*it.name)),
                &audited.key,
            );
            let effect = if audited.key.is_empty() {
                Effect::Add
            } else {
                Effect::Put
            };
            let mut texts = Vec::new();
            for (at, column) in columns.iter().enumerate() {
                let cells = Vec::from_iter(rows.iter().map(|row| &row[at]));
                let spelled: Vec<_> = match self.driver.dialect() {
                    DatabaseDialect::Mysql => self.driver.spell(column, &cells).await?,
                    DatabaseDialect::Postgres | DatabaseDialect::Sqlite => {
                        cells.iter().map(|cell| cell.text()).collect()
                    }
                };
                let identities = match audited.key.contains(&column.name) {
                    true => {
                        identities(&mut *self.driver, (&table, column), &cells, &spelled).await?
                    }
                    false => None,
                };
                texts.push(Texts {
                    spelled,
                    identities,
                });
            }
            let rows = rows.iter_mut().enumerate().map(|(at, row)| {
                let key = form
                    .key
                    .iter()
                    .map(|(_, column)| std::mem::replace(&mut row[*column], DatabaseValue::Null));
                (form.print(effect, &texts, at), key.collect())
            });
            return Ok(Some(rows.collect()));
        }
    }

    /// The sinks that have written to the tables that have had changes.
    pub fn writers(&mut self) -> BoxFuture<'_, Result<Option<Vec<TargetWriter>>, SinkError>> {
        Box::pin(async move {
            let names = Vec::from_iter(self.tables.keys().map(String::as_str));
            writers::writers(&mut *self.driver, &names).await.map(Some)
        })
    }

    /// Undoes what [`Self::rewrite`] has returned, in one transaction.
    pub fn restore(&mut self, rows: SavedRows) -> BoxFuture<'_, Result<UndoCounts, SinkError>> {
        Box::pin(saved::restore(&mut *self.driver, rows))
    }
}

impl Audited {
    /// The table, for rows that have only its key.
    fn key_table(&self, dialect: DatabaseDialect, name: &str) -> Result<Table, SinkError> {
        let columns = self.key.iter().map(|name| RowColumn {
            name: name.clone(),
            data_type: None,
        });
        let mut table = Table::new(
            dialect,
            name,
            columns.collect(),
            (0..self.key.len()).collect(),
        )?;
        table.found = self.found.clone();
        Ok(table)
    }
}
