//! Finds the changes of a definition that also change the table's rows. The binlog has no events for those rows.

use super::tokens::Cursor;
use super::{ColumnDef, Family, TableDef};

/// Why earlier events no longer describe the rows, after an `ALTER TABLE` with these clauses.
pub(super) fn cause(old: &TableDef, new: &TableDef, clauses: &[Cursor]) -> Option<String> {
    for before in &old.columns {
        let name = &before.name;
        match new.columns.iter().find(|it| it.name == *name) {
            None => return Some(format!("its column {name} was renamed or dropped")),
            Some(after) if !keeps_values(before, after) => {
                return Some(format!("its column {name} has another type"));
            }
            Some(_) => {}
        }
    }
    let is_computed = clauses.iter().copied().any(adds_expression);
    let mut added = new
        .columns
        .iter()
        .filter(|it| old.columns.iter().all(|known| known.name != it.name));
    if let Some(column) = added.find(|it| it.is_required || it.default.is_some() || is_computed) {
        return Some(format!(
            "its new column {} has values in older rows",
            column.name
        ));
    }
    (key_names(old) != key_names(new)).then(|| "it has another key".to_owned())
}

fn key_names(table: &TableDef) -> Vec<&str> {
    let key = table.key().into_iter();
    key.map(|at| table.columns[at].name.as_str()).collect()
}

fn keeps_values(old: &ColumnDef, new: &ColumnDef) -> bool {
    match (old.family, new.family) {
        (Family::Integer(old), Family::Integer(new)) => old <= new,
        (Family::Char | Family::Varchar, Family::Text) => true,
        (Family::Char, Family::Varchar) => old.length <= new.length,
        _ => old.family == new.family && old.length <= new.length && old.scale == new.scale,
    }
}

/// A definition has no trace of generated columns, or of defaults that are expressions.
fn adds_expression(mut clause: Cursor) -> bool {
    let mut rest = clause;
    clause.eat("ADD") && (clause.seek("AS") || (rest.seek("DEFAULT") && !rest.eat("NULL")))
}
