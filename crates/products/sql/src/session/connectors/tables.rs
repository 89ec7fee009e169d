//! The tables of a database's source. Their columns and keys come from the descriptions that its connector writes.

use std::collections::BTreeSet;

use bytes::Bytes;
use mainstem_access::Operation;
use mainstem_client::{LogTable, TableError};
use mainstem_dialect::computed::parse;
use mainstem_rows::guess::can_be_column;
use mainstem_rows::limits::GUESSED_COLUMNS_MAX;
use mainstem_rows::schema::{Column, ColumnType, Domain};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::Statement;
use mainstem_views::decode::{DescribedTable, described, widen};

use crate::catalog::definitions::connectors::tables_topic;
use crate::catalog::definitions::{Catalog, Definition, Heirs, TopicDetails};
use crate::catalog::permission::allows_topic;
use crate::define::proposal::{for_description, for_rows};
use crate::jobs::report::JobState;
use crate::session::Session;
use crate::session::column_warnings::{Cause, Difference};

/// The tables that `CREATE SOURCE` names.
const LISTED_TABLES: usize = 5;

impl Session {
    /// The topic and the description of each table, also of one that is dropped by now.
    pub(in crate::session) async fn tables_of(
        &mut self,
        source: &str,
    ) -> Result<Vec<(String, Bytes)>, SqlError> {
        let mut tables = self.descriptions(source).await?;
        tables.retain(|(key, _)| !key.contains(' '));
        Ok(tables)
    }

    /// For each captured table among these names, the captured tables that inherit from it.
    pub(in crate::session) async fn heirs_of(
        &mut self,
        names: &BTreeSet<String>,
        catalog: &Catalog,
    ) -> Result<Heirs, SqlError> {
        let mut found = Heirs::new();
        for source in BTreeSet::from_iter(names.iter().filter_map(|it| catalog.database_of(it))) {
            let tables = self.tables_of(source).await?;
            let is_described = |heir: &String| {
                tables.iter().any(|it| it.0 == *heir)
                    && allows_topic(&self.rights, Operation::Read, heir)
            };
            for (topic, description) in tables.iter().filter(|it| names.contains(&it.0)) {
                let heirs = described(description).heirs.into_iter();
                found.insert(topic.clone(), heirs.filter(is_described).collect());
            }
        }
        Ok(found)
    }

    /// The same with the lost values, whose keys also name a column.
    async fn descriptions(&mut self, source: &str) -> Result<Vec<(String, Bytes)>, SqlError> {
        let table =
            match LogTable::open(&self.connected().await?.cluster, &tables_topic(source)).await {
                Err(TableError::Missing { .. }) => return Ok(Vec::new()),
                opened => opened.map_err(|error| SqlError::new(error.to_string()))?,
            };
        let entry = |(key, value): (&Bytes, &Bytes)| {
            let key: serde_json::Value = serde_json::from_slice(key).ok()?;
            let topic = key["payload"].as_str()?;
            let is_own = topic.split_once('.')?.0 == source;
            is_own.then(|| (topic.to_owned(), value.clone()))
        };
        Ok(table.read(|entries| entries.iter().filter_map(entry).collect()))
    }

    /// Where the tables of a database's source differ from the database, as far as they are among these names.
    pub(in crate::session) async fn differences(
        &mut self,
        names: &BTreeSet<String>,
        catalog: &Catalog,
    ) -> Result<Vec<Difference>, SqlError> {
        let (mut sources, mut found) = (Vec::new(), Vec::new());
        let topics = Vec::from_iter(
            names
                .iter()
                .filter_map(|it| Some((it, catalog.topic_of(it)?))),
        );
        for source in topics.iter().filter_map(|it| catalog.database_of(it.1)) {
            if sources.contains(&source) {
                continue;
            }
            sources.push(source);
            let stopped = self.standstill(source, catalog).await?;
            for (key, value) in self.descriptions(source).await? {
                let (table, column) = key.split_once(' ').unwrap_or((&key, ""));
                // A pipeline declares its tables under names of its own.
                let readers = topics.iter().filter(|it| it.1 == table);
                if readers.clone().next().is_none() {
                    continue;
                }
                if column.is_empty() {
                    let now = described(&value);
                    for (name, _) in readers.clone() {
                        let causes = stopped.iter().map(|it| ("", Cause::Stopped(it.clone())));
                        let had_heirs = || {
                            catalog
                                .all()
                                .any(|(_, job)| job.heirs().contains_key(*name))
                        };
                        let heirs = (!now.heirs.is_empty() || had_heirs())
                            .then(|| ("", Cause::Inherited(now.heirs.clone())));
                        let causes = causes.chain(heirs).chain(outdated(catalog.get(name), &now));
                        found.extend(
                            causes.map(|(column, cause)| Difference::new(name, column, cause)),
                        );
                    }
                }
                let mut add = |column: &str, cause: Cause| {
                    // `*` means the declared columns there.
                    let own = readers
                        .clone()
                        .filter(|it| cause != Cause::Generated || it.0 == table);
                    found.extend(own.map(|it| Difference::new(it.0, column, cause.clone())));
                };
                let value: serde_json::Value = serde_json::from_slice(&value).unwrap_or_default();
                if let Some(loss) = value["payload"].as_str() {
                    add(column, Cause::Lost(loss.to_owned()));
                }
                let Some(remarks) = value["schema"]["parameters"].as_object() else {
                    continue;
                };
                for remark in remarks.keys() {
                    if let Some(column) = remark.strip_prefix("generated ") {
                        add(column, Cause::Generated);
                    }
                }
            }
        }
        Ok(found)
    }

    /// Says why a source captures nothing now.
    async fn standstill(
        &mut self,
        source: &str,
        catalog: &Catalog,
    ) -> Result<Option<String>, SqlError> {
        let (found, report) = (
            catalog.connector(source),
            self.reports().await?.remove(source),
        );
        let report = report.filter(|it| found.is_some_and(|found| found.run() == it.run));
        let state = match report.map(|it| it.state) {
            _ if found.is_some_and(|it| it.is_paused) => "is paused",
            Some(JobState::Failed) => "has failed",
            Some(JobState::Retrying) => "is retrying",
            _ => return Ok(None),
        };
        Ok(Some(format!("the source {source} {state}")))
    }

    /// The end of the line that confirms a source.
    pub(super) async fn summary(
        &mut self,
        source: &str,
        snapshot: Option<String>,
    ) -> Result<String, SqlError> {
        let tables = self.tables_of(source).await?;
        let names = Vec::from_iter(tables.iter().take(LISTED_TABLES).map(|it| &*it.0));
        let mut text = match (names.join(", "), tables.len() - names.len()) {
            (names, _) if names.is_empty() => ", and has no table yet".to_owned(),
            (names, 0) => format!(", and captures {names}"),
            (names, more) => format!(", and captures {names} and {more} more"),
        };
        text.extend(
            snapshot.map(|it| format!("\nits snapshot continues, and SHOW JOBS follows it: {it}")),
        );
        Ok(text)
    }

    /// The inferred source of a captured table. `None` for any other topic.
    pub(in crate::session) async fn captured(
        &mut self,
        topic: &str,
        catalog: &Catalog,
    ) -> Result<Option<Definition>, SqlError> {
        let Some(source) = catalog.database_of(topic) else {
            return Ok(None);
        };
        let tables = self.tables_of(source).await?;
        let Some((_, description)) = tables.iter().find(|it| it.0 == topic) else {
            return Ok(None);
        };
        let mut table = described(description);
        let proposed = for_description(topic, &mut table).ok_or_else(|| {
            SqlError::new(format!(
                "{topic} isn't captured, because its table needs a primary key"
            ))
        })?;
        let Some(Statement::CreateTopic { mut schema, .. }) =
            parse(&proposed.statement)?.pop().map(|it| it.statement)
        else {
            return Ok(None);
        };
        schema.has_hidden_key = table.has_hidden_key;
        // A `numeric` may have no precision, or less than older records have.
        let is_decimal = |it: &Column| matches!(items_of(&it.column_type), ColumnType::Decimal(..));
        if schema.columns.iter().any(is_decimal) {
            let mut wide = schema.clone();
            for record in self.sample(topic).await?.records() {
                widen(&mut wide, &record.borrowed());
            }
            for (column, wider) in schema.columns.iter_mut().zip(wide.columns) {
                if is_decimal(column) {
                    *column = wider;
                }
            }
        }
        Ok(Some(Definition {
            statement: for_rows(&schema).trim_end_matches(';').to_owned(),
            ..Definition::of_topic(
                schema,
                TopicDetails {
                    is_inferred: true,
                    left_out: proposed.left_out,
                    own_topic: None,
                },
            )
        }))
    }

    /// Gives the stored sources of captured tables the columns that those have gained, and the domains of the others, so that a new
    /// definition can use them.
    pub(in crate::session) async fn add_new_columns(
        &mut self,
        names: &[String],
        catalog: &Catalog,
    ) -> Result<(), SqlError> {
        for name in names {
            let stored = catalog.get(name).filter(|it| it.is_inferred());
            let Some(narrow) = stored.and_then(|it| it.schema.clone()) else {
                continue;
            };
            let now = self.captured(name, catalog).await?.and_then(|it| it.schema);
            let (mut wide, mut first) = (narrow.clone(), None);
            for new in now.map(|it| it.columns).unwrap_or_default() {
                let is_new = wide.columns.iter().all(|old| old.name != new.name);
                let what = if is_new { "column" } else { "type of column" };
                let column = format!("the new {what} {:?}", new.name);
                match wide.columns.iter_mut().find(|old| old.name == new.name) {
                    None if wide.has_hidden_key => {
                        wide.primary_key = vec![wide.columns.len()];
                        wide.columns.insert(wide.columns.len() - 1, new);
                    }
                    None => wide.columns.push(new),
                    Some(old) if is_refined(&old.column_type, &new.column_type) => {
                        old.column_type = new.column_type;
                    }
                    Some(_) => continue,
                }
                first.get_or_insert(column);
            }
            if let Some(first) = first
                && let Err(error) = Box::pin(self.widen(&(narrow, wide))).await
            {
                self.warnings.push(format!(
                    "views and sinks don't get {first} of {name}, because {}",
                    error.message
                ));
            }
        }
        Ok(())
    }
}

/// True if a column keeps its values, and only their rules change. Example: an enum has a new label.
pub(super) fn is_refined(old: &ColumnType, new: &ColumnType) -> bool {
    old != new && !has_grown(old, new) && old.portable() == new.flat().portable()
}

/// The type of an array's items, or any other type itself.
fn items_of(column_type: &ColumnType) -> &ColumnType {
    match column_type {
        ColumnType::Array(items) => items,
        other => other,
    }
}

/// True for decimals with other digits than the description gives them. They compute alike, and widen when a value needs it.
fn has_grown(stored: &ColumnType, described: &ColumnType) -> bool {
    use ColumnType::Decimal;
    stored.is_nested() == described.is_nested()
        && matches!(
            (items_of(stored), items_of(described)),
            (
                Decimal(..) | ColumnType::Domain(Domain::Numeric),
                Decimal(..)
            )
        )
}

fn keeps_equality(domain: &Domain) -> bool {
    use Domain::{Collated, Json, LocalTimestamp, Real, Uuid};
    matches!(domain, Collated(_) | Json | LocalTimestamp | Real | Uuid)
        && !domain.has_loose_equality()
}

/// The columns in which the source that was stored for a table's views differs from the table.
pub(super) fn outdated<'a>(
    stored: Option<&Definition>,
    now: &'a DescribedTable,
) -> Vec<(&'a str, Cause)> {
    use ColumnType::{BigInt, Int};
    let Some(stored) = stored
        .filter(|it| it.is_inferred())
        .and_then(|it| it.schema.as_ref())
    else {
        return Vec::new();
    };
    let fields = now.fields.iter().take(GUESSED_COLUMNS_MAX);
    Vec::from_iter(
        fields
            .filter(|it| can_be_column(&it.field))
            .filter_map(|new| {
                let old = stored.columns.iter().find(|it| it.name == new.field);
                let cause = match (old.map(|it| &it.column_type), &new.column_type) {
                    (None, _) => Cause::Added,
                    (Some(Int | BigInt), Int | BigInt) => return None,
                    (Some(old), new) if old == new || has_grown(old, new) => return None,
                    // Most tables of release 0.5 have such a column, and its values are as equal as before.
                    (Some(old), ColumnType::Domain(new))
                        if old == new.base() && keeps_equality(new) =>
                    {
                        return None;
                    }
                    (_, new) => Cause::Retyped(new.clone()),
                };
                Some((&*new.field, cause))
            }),
    )
}
