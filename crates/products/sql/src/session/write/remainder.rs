//! Keeps the part of a record that an `UPDATE` doesn't assign. A table may declare only some of its records' fields.
//!
//! An `UPDATE` or `DELETE` also keeps the partition and the [rank](RecordVersion::HEADER) of the old record. So a producer that writes the row to another
//! partition afterwards wins, whatever its clock shows.

use std::collections::BTreeMap;

use mainstem_client::{Cluster, Isolation, Record};
use mainstem_exec::scan::UncommittedWrites;
use mainstem_jobs::RecordVersion;
use mainstem_rows::schema::{Column, identifier, named};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::Name;
use mainstem_views::registry::row_fields;
use serde_json::Value;

use super::Outgoing;
use super::change::check_update_size;
use super::conflict::RangeReader;
use super::target::Target;
use super::transaction::FIRST_OFFSET;
use crate::session::values::fields;

/// Fails if the topic's schema has a field that the new records would lack. Only JSON can be copied without its type.
pub(super) fn check_declared(table: &Name, target: &Target) -> Result<(), SqlError> {
    for (field, own) in target
        .foreign
        .iter()
        .flat_map(|it| row_fields(&it.schema, false))
    {
        let column = named(&target.rows.columns, &field, |it| &it.name);
        if column.is_none_or(|it| it.column_type.is_nested() && !own.widens_to(&it.column_type)) {
            let message = format!(
                "UPDATE would lose values of {}, because {} doesn't declare that field as its schema does",
                identifier(&field),
                table.text
            );
            let hint = "declare it with CREATE OR REPLACE, or INSERT the whole row";
            return Err(SqlError::new(message).hint(hint).at(table.place));
        }
    }
    Ok(())
}

/// Completes the records from those that they replace. `places` has the partition and the offset of each. A `DELETE` assigns nothing.
pub(super) async fn copy_from_old(
    (target, assigned): (&Target, &[Name]),
    (user, uncommitted): (&Cluster, Option<UncommittedWrites>),
    places: &[(i32, i64)],
    records: &mut [Outgoing],
) -> Result<(), SqlError> {
    let (needs_fields, has_grown) = (
        !assigned.is_empty() && !target.has_schema(),
        target.growths > 0,
    );
    if !needs_fields && !has_grown {
        return Ok(());
    }
    let mut order = Vec::from_iter(0..places.len());
    order.sort_by_key(|at| places[*at]);
    let (mut next, mut ends, mut bytes) = (BTreeMap::new(), BTreeMap::new(), 0);
    let sorted = order.iter().map(|at| places[*at]);
    for (partition, offset) in sorted.filter(|it| it.1 < FIRST_OFFSET) {
        let place = (target.rows.topic.as_str().into(), partition);
        next.entry(place.clone()).or_insert(offset);
        ends.insert(place, offset + 1);
    }
    let mut visit = |old: &Record| {
        let found = order.binary_search_by_key(&(old.partition, old.offset), |at| places[*at]);
        let Ok(record) = found.map(|at| &mut records[order[at]]) else {
            return Ok(());
        };
        record.replaces = has_grown.then(|| RecordVersion::of(&old.borrowed()));
        if needs_fields
            && let (Some(old), Some(new)) = (&old.value, &mut record.value)
            && let Some(both) = merged(old, new, &target.rows.columns, assigned)?
        {
            bytes += both.len();
            *new = both.into_bytes();
        }
        check_update_size(0, bytes)
    };
    let mut reader = RangeReader::new(user, Isolation::ReadCommitted, &next, &ends);
    while let Some(records) = reader.next().await? {
        records.iter().try_for_each(&mut visit)?;
    }
    let statements = uncommitted.unwrap_or_default().statements;
    statements
        .iter()
        .flat_map(|it| it.iter())
        .try_for_each(visit)
}

/// `None` unless both are JSON objects.
fn merged(
    old: &[u8],
    new: &[u8],
    columns: &[Column],
    assigned: &[Name],
) -> Result<Option<String>, SqlError> {
    let column_of = |field: &str| Some(&*named(columns, field, |it| &it.name)?.name);
    let (mut all, new) = (fields(old), fields(new));
    if new.is_empty() || all.is_empty() {
        return Ok(None);
    }
    let is_other = |name: &str| column_of(name).is_none() && all.iter().any(|it| it.0 == name);
    if is_other("schema") && is_other("payload") {
        let error = SqlError::new("UPDATE can't change a record in Connect's envelope");
        return Err(error.hint("nothing is updated; INSERT the whole row"));
    }
    // A column without a value in the old record may have had one from a header.
    let mut kept = Vec::new();
    all.retain(|(field, value)| {
        let Some(column) = column_of(field) else {
            return true;
        };
        let stays = *value != "null" && assigned.iter().all(|it| it.text != column);
        kept.extend(stays.then_some(column));
        stays
    });
    all.extend(
        new.into_iter()
            .filter(|(field, _)| column_of(field).is_none_or(|it| !kept.contains(&it))),
    );
    let all = all
        .iter()
        .map(|(field, value)| format!("{}:{value}", Value::from(&**field)));
    Ok(Some(format!("{{{}}}", Vec::from_iter(all).join(","))))
}
