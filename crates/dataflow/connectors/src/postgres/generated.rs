//! Computes the generated columns that the stream lacks: all of them before PostgreSQL 18, and the virtual ones since.
//!
//! The server evaluates their expressions over the values of the changes, for many changes in one query:
//! `SELECT (price * n)::numeric FROM (VALUES ('9.5'::numeric, '2'::int), ...) AS input (price, n)`. Such an expression is immutable, so
//! the result is what the row had, however far the stream lags.

use bytes::Bytes;
use serde::Deserialize;

use super::catalog::{self, ColumnEntry};
use super::error::{CaptureError, Result};
use super::limits::{LOCK_WAIT, VISIBILITY_TRIES};
use super::pgoutput::{Cell, Change, Relation, RelationColumn, Row, data_row};
use super::session::{Session, commas, identifier, literal};
use super::settings::Settings;

pub struct GeneratedColumns {
    /// The table in a statement.
    table: String,
    /// Their places in a whole row, in ascending order.
    places: Vec<usize>,
    expressions: String,
    /// The columns that those read, and those of the identity. Each has its place in a row of the stream.
    inputs: Vec<(usize, ColumnEntry)>,
    identity: Vec<(usize, ColumnEntry)>,
    has_old_rows: bool,
}

/// The results for one change. A row that couldn't be computed has none.
#[derive(Default)]
pub struct GeneratedValues {
    old: Option<Bytes>,
    new: Option<Bytes>,
}

#[derive(Deserialize)]
struct Definition {
    name: String,
    table: String,
    expression: String,
    inputs: Vec<String>,
}

/// The expression runs with the rights of the source. So it may call only the functions of roles that have these rights anyway.
async fn definitions(session: &mut Session, table: u32) -> Result<Vec<Definition>> {
    let sql = format!(
        r#"SELECT attname AS name, concat(CASE WHEN relkind <> 'p' THEN 'ONLY ' END, attrelid::regclass) AS "table", pg_get_expr(adbin, adrelid) AS expression,
             ARRAY(SELECT i.attname FROM pg_attribute i WHERE i.attrelid = adrelid AND strpos(adbin::text, ':varattno ' || i.attnum || ' ') > 0) AS inputs
         FROM pg_attribute JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum JOIN pg_class c ON c.oid = attrelid
         WHERE attrelid = {table} AND attgenerated <> '' AND NOT attisdropped AND NOT EXISTS (
             SELECT FROM regexp_matches(adbin::text, 'funcid (\d+)', 'g') AS called JOIN pg_proc p ON p.oid = called[1]::oid
             WHERE NOT pg_has_role(proowner, current_user, 'USAGE'))"#
    );
    session.select(&sql).await
}

fn is_unchanged(row: &Row, input: &(usize, ColumnEntry)) -> bool {
    row.get(input.0) == Some(&Cell::Unchanged)
}

/// The stream can have a commit before other sessions see it, as with a synchronous standby. Returns false if that lasts.
async fn await_visible(session: &mut Session, transactions: &[u32]) -> Result<bool> {
    for _ in 0..VISIBILITY_TRIES {
        let open = catalog::writers(session).await?;
        if transactions
            .iter()
            .all(|it| !open.contains(&it.to_string()))
        {
            return Ok(true);
        }
        tokio::time::sleep(LOCK_WAIT).await;
    }
    Ok(false)
}

impl GeneratedColumns {
    /// Adds the missing columns to a relation of the stream, and to its entries. `None` if there are none.
    pub async fn add(
        session: &mut Session,
        settings: &Settings,
        relation: &mut Relation,
        entries: &mut Vec<ColumnEntry>,
    ) -> Result<Option<Self>> {
        if !settings.computes_columns() {
            return Ok(None);
        }
        let sent = Vec::from_iter(relation.columns.iter().map(|it| it.name.clone()));
        let mut missing = definitions(session, relation.oid).await?;
        // After a migration, the stream can still have the columns from before it. The repair for that migration adds the values.
        missing
            .retain(|it| !sent.contains(&it.name) && it.inputs.iter().all(|it| sent.contains(it)));
        let Some(table) = missing.first().map(|it| it.table.clone()) else {
            return Ok(None);
        };
        let names = Vec::from_iter(missing.iter().map(|it| it.name.clone()));
        let all = catalog::columns(session, relation.oid, &names).await?;
        let those = |is_wanted: &dyn Fn(&RelationColumn) -> bool| {
            let columns = relation
                .columns
                .iter()
                .enumerate()
                .filter(|it| is_wanted(it.1));
            let entry = |name: &str| entries.iter().find(|it| it.name == name).cloned();
            Vec::from_iter(columns.filter_map(|(at, it)| Some((at, entry(&it.name)?))))
        };
        let inputs = those(&|column| missing.iter().any(|it| it.inputs.contains(&column.name)));
        let identity = those(&|column| column.is_identity);
        let (mut places, mut expressions) = (Vec::new(), Vec::new());
        for column in all {
            let Some(definition) = missing.iter().find(|it| it.name == column.name) else {
                continue;
            };
            let place = entries.partition_point(|it| it.number < column.number);
            entries.retain(|it| it.name != column.name);
            let next = places.last().map_or(0, |last: &usize| last + 1);
            let at = place.max(next).min(relation.columns.len());
            places.push(at);
            expressions.push(format!("({})::{}", definition.expression, column.cast));
            let added = RelationColumn {
                is_identity: false,
                name: column.name.clone(),
                type_oid: column.type_oid,
                modifier: column.modifier,
            };
            relation.columns.insert(at, added);
            let key_rank = None;
            entries.insert(place, ColumnEntry { key_rank, ..column });
        }
        Ok((!places.is_empty()).then(|| Self {
            table,
            places,
            expressions: commas(expressions),
            inputs,
            identity,
            has_old_rows: relation.has_full_identity,
        }))
    }

    /// The old and the new row, as far as the stream has their inputs.
    fn rows<'a>(&self, change: &'a Change<'a>) -> [Option<&'a Row<'a>>; 2] {
        let (old, new) = match change {
            Change::Insert(new) => (None, Some(new)),
            Change::Update { old, new } => (old.as_ref(), Some(new)),
            Change::Delete(old) => (Some(old), None),
        };
        [old.filter(|_| self.has_old_rows), new]
    }

    /// One result for each change. They are empty if the server refuses the query, as for a row from before a migration.
    pub async fn compute(
        &self,
        session: &mut Session,
        changes: &[Change<'_>],
        transactions: &[u32],
    ) -> Result<Vec<GeneratedValues>> {
        let mut rows = changes.iter().filter_map(|it| self.rows(it)[1]);
        let reads_table = rows.any(|row| self.inputs.iter().any(|it| is_unchanged(row, it)));
        if reads_table && !await_visible(session, transactions).await? {
            return Ok(changes.iter().map(|_| GeneratedValues::default()).collect());
        }
        let rows = changes.iter().flat_map(|it| self.rows(it)).flatten();
        let values = commas(rows.enumerate().map(|(at, row)| self.values(at, row)));
        let names = self
            .inputs
            .iter()
            .map(|(_, it)| format!(", {}", identifier(&it.name)));
        let sql = format!(
            r#"SET LOCAL lock_timeout = {}; SELECT "is whole", {} FROM (VALUES {values}) AS input ("row number", "is whole"{}) ORDER BY "row number""#,
            LOCK_WAIT.as_millis(),
            self.expressions,
            String::from_iter(names)
        );
        let results = match values.is_empty() {
            true => Vec::new(),
            false => match session.rows(&sql, usize::MAX).await {
                Err(error @ CaptureError::Server { .. }) => {
                    tracing::warn!(%error, table = self.table, "can't compute generated columns");
                    session.roll_back().await.map(|()| Vec::new())?
                }
                found => found?.0,
            },
        };
        let mut results = results.into_iter();
        let computed = changes.iter().map(|change| {
            let [old, new] = self
                .rows(change)
                .map(|row| row.and_then(|_| results.next()));
            GeneratedValues { old, new }
        });
        Ok(computed.collect())
    }

    /// An update lacks the large values that it didn't change, so these come from the table. If a later change has replaced one, that
    /// change also corrects the result.
    fn values(&self, number: usize, row: &Row) -> String {
        let constant = |(at, entry): &(usize, ColumnEntry)| {
            let text = row.get(*at).and_then(|it| it.text());
            format!(
                "{}::{}",
                text.map_or("NULL".to_owned(), literal),
                entry.cast
            )
        };
        let is_unchanged = |input: &(usize, ColumnEntry)| is_unchanged(row, input);
        let found = || {
            let key = commas(self.identity.iter().map(|(_, it)| identifier(&it.name)));
            let values = commas(self.identity.iter().map(constant));
            format!("FROM {} WHERE ({key}) = ({values})", self.table)
        };
        let is_whole = match self.inputs.iter().any(is_unchanged) {
            true => format!("EXISTS (SELECT {})", found()),
            false => "true".to_owned(),
        };
        let inputs = self.inputs.iter().map(|input| match is_unchanged(input) {
            true => format!(", (SELECT {} {})", identifier(&input.1.name), found()),
            false => format!(", {}", constant(input)),
        });
        format!("({number}, {is_whole}{})", String::from_iter(inputs))
    }

    /// Puts the results into the rows of their change. Returns false if one of them is missing, and NULL stands for it.
    pub fn complete<'a>(
        &self,
        change: &mut Change<'a>,
        computed: &'a GeneratedValues,
    ) -> Result<bool> {
        let (old, new) = match change {
            Change::Insert(new) => (None, Some(new)),
            Change::Update { old, new } => (old.as_mut(), Some(new)),
            Change::Delete(old) => (Some(old), None),
        };
        let is_whole = new.is_none() || computed.new.is_some();
        for (row, result, absent) in [
            (old, &computed.old, Cell::NotSent),
            (new, &computed.new, Cell::Null),
        ] {
            let Some(row) = row else { continue };
            let cells = result
                .as_deref()
                .map(data_row)
                .transpose()?
                .unwrap_or_default();
            for (number, place) in self.places.iter().enumerate() {
                let cell = match cells.first() {
                    // A later change has deleted the row, or has given it another key.
                    Some(Cell::Text("f")) => Cell::Unchanged,
                    _ => cells.get(number + 1).copied().unwrap_or(absent),
                };
                row.insert(row.len().min(*place), cell);
            }
        }
        Ok(is_whole)
    }
}
