//! The transaction of a repair. It reads its rows before and after it writes them, so that the caller can save them before the commit.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::BoxFuture;
use mainstem_plugin::{Keys, SavedRows};

use super::Audit;
use crate::SinkError;
use crate::database::action::Action;
use crate::database::cell::DatabaseValue;
use crate::database::commit::{Commit, Seal};
use crate::database::dialect::DatabaseDialect;
use crate::database::end;
use crate::database::null_keys::{allow_alone, has_null_key};
use crate::database::plan::RowChange;
use crate::database::saved::{Rows, condition};
use crate::database::scan::literal;
use crate::database::table::Table;

type Part<'a> = (&'a [Table], &'a [RowChange<'a>]);

/// The conditions for the rows of one table that a repair writes, and for those among them that it deletes.
#[derive(Default)]
struct Touched {
    all: Vec<String>,
    deleted: Vec<String>,
}

impl Audit {
    /// Begins a transaction that makes the changes of these keys again, and deletes the keys without a change. Returns the rows that it has changed.
    pub fn rewrite<'a>(
        &'a mut self,
        tables: &'a mut [Table],
        changes: &'a [RowChange<'a>],
        keys: &'a Keys,
    ) -> BoxFuture<'a, Result<SavedRows, SinkError>> {
        Box::pin(async move {
            for name in keys.iter().map(|(table, _)| table).collect::<BTreeSet<_>>() {
                let (audited, table) = (&self.tables[name], name.clone());
                match (&audited.found[..], &audited.key[..]) {
                    ([], _) => return Err(SinkError::NoTable { table }),
                    (_, []) => return Err(SinkError::Keyless { table }),
                    _ => {}
                }
            }
            let (mut others, mut repeated) = (keys.clone(), Vec::new());
            for (print, change) in self.expect(tables, changes).await?.into_iter().zip(changes) {
                if let Some(place) = print.map(|it| it.place()).filter(|it| keys.contains(it)) {
                    others.remove(&place);
                    let action = if change.action == Action::Insert {
                        Action::Upsert
                    } else {
                        change.action
                    };
                    repeated.push(RowChange {
                        action,
                        ..change.clone()
                    });
                }
            }
            let mut rows = repeated.iter();
            if let Some(first) = rows.find(|it| has_null_key(&tables[it.table], it)) {
                let table = &mut tables[first.table];
                allow_alone(&mut *self.driver, table).await?;
                table.found = self.driver.columns(table).await?.into();
                if let Some(audited) = self.tables.get_mut(&table.name) {
                    audited.found = table.found.clone();
                }
            }
            let (key_tables, deletes) = self.deletes(&others).await?;
            let parts = [(&key_tables[..], &deletes[..]), (&*tables, &repeated[..])];
            let mut touched = BTreeMap::new();
            for part in parts {
                self.touch(part, &mut touched).await?;
            }
            self.driver.begin().await?;
            match self.write(parts, &touched).await {
                failed @ Err(_) => end(&mut *self.driver, failed).await,
                saved => saved,
            }
        })
    }

    async fn write(
        &mut self,
        parts: [Part<'_>; 2],
        touched: &BTreeMap<String, Touched>,
    ) -> Result<SavedRows, SinkError> {
        let (driver, mut earlier) = (&mut *self.driver, Vec::new());
        for (name, touched) in touched {
            let rows = Rows::open(driver, name, &self.tables[name].key).await?;
            let before = rows.read(driver, &touched.all).await?;
            rows.check_deletes(driver, &touched.deleted).await?;
            earlier.push((rows, before, &touched.all));
        }
        for (tables, changes) in parts {
            let commit = Commit {
                tables,
                changes,
                seal: Seal::NONE,
                awaits_references: false,
                is_part: false,
                skips_tables: false,
            };
            commit.write_what_fits(driver).await?;
        }
        let mut saved = SavedRows::new();
        for (rows, before, conditions) in earlier {
            let after = rows.read(driver, conditions).await?;
            saved.extend(rows.changes(before, after));
        }
        Ok(saved)
    }

    async fn touch(
        &mut self,
        (tables, changes): Part<'_>,
        touched: &mut BTreeMap<String, Touched>,
    ) -> Result<(), SinkError> {
        let mut by_table = BTreeMap::<usize, Vec<&RowChange>>::new();
        for change in changes {
            by_table.entry(change.table).or_default().push(change);
        }
        for (table, changes) in by_table {
            let (table, mut keys) = (&tables[table], vec![Vec::new(); changes.len()]);
            for at in &table.key {
                let column =
                    table
                        .find(&table.columns[*at])
                        .ok_or_else(|| SinkError::NoColumn {
                            table: table.name.clone(),
                            column: table.columns[*at].name.clone(),
                        })?;
                let mut cells = Vec::new();
                for change in &changes {
                    cells.push(change.cells[*at].in_column(&column.data_type));
                }
                let spelled = self.spell(Some(column), &cells).await?;
                for ((key, cell), spelled) in keys.iter_mut().zip(cells).zip(spelled) {
                    let spelled = spelled
                        .map_or(DatabaseValue::Null, |text| DatabaseValue::Text(text.into()));
                    let value = match table.dialect {
                        DatabaseDialect::Postgres => literal(table.dialect, column, &spelled),
                        DatabaseDialect::Sqlite | DatabaseDialect::Mysql => {
                            literal(table.dialect, column, cell)
                        }
                    };
                    key.push((table.dialect.quote(&column.name), value));
                }
            }
            let touched = touched.entry(table.name.clone()).or_default();
            for (key, change) in keys.iter().zip(changes) {
                touched.all.push(condition(key));
                touched
                    .deleted
                    .extend((change.action == Action::Delete).then(|| condition(key)));
            }
        }
        Ok(())
    }

    /// A print has only the text of a key, so another scan finds its cells.
    async fn deletes(
        &mut self,
        keys: &Keys,
    ) -> Result<(Vec<Table>, Vec<RowChange<'static>>), SinkError> {
        let names = Vec::from_iter(
            keys.iter()
                .map(|(table, _)| table.clone())
                .collect::<BTreeSet<_>>(),
        );
        let tables = names
            .iter()
            .map(|name| self.tables[name].key_table(self.driver.dialect(), name));
        let (tables, mut deletes) = (tables.collect::<Result<_, _>>()?, Vec::new());
        self.scanning = Some((names.clone().into(), None));
        while let Some(rows) = self.next_rows().await? {
            let rows = rows
                .into_iter()
                .filter(|(print, _)| keys.contains(&print.place()));
            deletes.extend(rows.map(|(print, cells)| RowChange {
                table: names.partition_point(|name| *name < print.heading.table),
                action: Action::Delete,
                cells,
            }));
        }
        Ok((tables, deletes))
    }

    /// Ends the transaction of [`Self::rewrite`].
    pub fn conclude(&mut self, commits: bool) -> BoxFuture<'_, Result<(), SinkError>> {
        self.driver
            .end_with(if commits { "COMMIT" } else { "ROLLBACK" })
    }
}
