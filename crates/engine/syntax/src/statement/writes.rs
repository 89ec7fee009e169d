//! `INSERT`, `UPDATE`, `DELETE` and `TRUNCATE`.

use mainstem_rows::schema::quoted;
use sqlparser::ast::{Ident, Query, SelectItem, SetExpr};

use super::input::{Input, prepare};
use super::{Name, Statement, WithOptions};
use crate::dialect::Mainstem;
use crate::error::SqlError;

/// Continues after `INSERT`.
pub(super) fn insert(input: &mut Input<'_>) -> Result<Statement, SqlError> {
    input.expect("INTO")?;
    let into = input.table_name()?;
    let (place, mut columns) = (input.place(), Vec::new());
    let third = input.parser.peek_nth_token_ref(2).to_string();
    if matches!(third.as_str(), "," | ")") && input.take("(") {
        columns = input.names()?;
    }
    if input.is_next("VALUES") {
        let rows = input.query()?;
        if input.is_next("ON") {
            return Err(on_conflict(input));
        }
        return Ok(Statement::InsertValues {
            into,
            columns,
            rows,
        });
    }
    if !columns.is_empty() {
        let error = SqlError::new("only INSERT with VALUES takes a list of columns").at(place);
        return Err(error.hint("name each column of the query with AS"));
    }
    let options = WithOptions::parse(input, into.place)?;
    Ok(Statement::Insert {
        into,
        query: input.query()?,
        options,
    })
}

/// Refuses the clause. Without it, the statement does the opposite of `DO NOTHING`.
fn on_conflict(input: &mut Input<'_>) -> SqlError {
    let error = SqlError::new("ON CONFLICT isn't supported").at(input.place());
    while !input.is_at_end() && !input.is_next(";") && !input.take("DO") {
        input.parser.next_token();
    }
    error.hint(match input.is_next("NOTHING") {
        true => "a new row of a TABLE always replaces the one with its key; to keep that one, SELECT the keys first, and insert only the missing rows",
        false => "leave it out: a new row of a TABLE replaces the one with its key",
    })
}

/// Continues after `DELETE`.
pub(super) fn delete(input: &mut Input<'_>) -> Result<Statement, SqlError> {
    input.expect("FROM")?;
    let from = input.table_name()?;
    let mut rows = all_rows(&from)?;
    let has_alias =
        input.take("AS") || !(input.is_next("WHERE") || input.is_next(";") || input.is_at_end());
    if has_alias {
        // Otherwise a misspelled WHERE would be an alias, and the statement would delete all rows.
        let alias = input.name()?;
        if !input.is_next("WHERE") {
            return Err(input.unexpected("WHERE after the alias").at(alias.place));
        }
        rows = generated(&format!(
            "SELECT *, _key, _partition, _offset FROM {} AS {}",
            quoted(&from.text),
            quoted(&alias.text)
        ))?;
    }
    choose_rows(input, &mut rows, &from)?;
    Ok(Statement::Delete { from, rows })
}

/// Continues after `UPDATE`.
pub(super) fn update(input: &mut Input<'_>) -> Result<Statement, SqlError> {
    let table = input.table_name()?;
    let mut rows = generated(&format!(
        "SELECT *, _key, _partition, _offset FROM {}",
        quoted(&table.text)
    ))?;
    input.expect("SET")?;
    let mut columns = Vec::new();
    while columns.is_empty() || input.take(",") {
        columns.push(input.name()?);
        input.expect("=")?;
        let expr = input
            .parser
            .parse_expr()
            .map_err(|error| input.syntax(error))?;
        if let SetExpr::Select(select) = rows.body.as_mut() {
            let alias = Ident::with_quote('"', format!("new value {}", columns.len()));
            select
                .projection
                .push(SelectItem::ExprWithAlias { expr, alias });
        }
    }
    choose_rows(input, &mut rows, &table)?;
    Ok(Statement::Update {
        table,
        columns,
        rows,
    })
}

/// Takes the optional `WHERE`.
fn choose_rows(input: &mut Input<'_>, rows: &mut Box<Query>, table: &Name) -> Result<(), SqlError> {
    if input.take("WHERE")
        && let SetExpr::Select(select) = rows.body.as_mut()
    {
        let condition = input.parser.parse_expr();
        select.selection = Some(condition.map_err(|error| input.syntax(error))?);
    }
    prepare(rows, table.place)
}

/// Continues after `TRUNCATE`.
pub(super) fn truncate(input: &mut Input<'_>) -> Result<Statement, SqlError> {
    input.take("TABLE");
    let from = input.table_name()?;
    if input.is_next(",") {
        let error =
            SqlError::new("TRUNCATE takes one table, because several wouldn't change together");
        return Err(error.hint("write one statement for each").at(input.place()));
    }
    // There are no sequences.
    if input.take("RESTART") || input.take("CONTINUE") {
        input.expect("IDENTITY")?;
    }
    // There are no foreign keys, so both mean the same.
    if !input.take("RESTRICT") {
        input.take("CASCADE");
    }
    let rows = all_rows(&from)?;
    Ok(Statement::Truncate { from, rows })
}

fn all_rows(from: &Name) -> Result<Box<Query>, SqlError> {
    generated(&format!(
        "SELECT *, _key, _partition, _offset FROM {}",
        quoted(&from.text)
    ))
}

/// Parses a query that isn't part of the user's text.
pub fn generated(text: &str) -> Result<Box<Query>, SqlError> {
    Input::elsewhere(text, &Mainstem::Lenient, 0)?.query()
}
