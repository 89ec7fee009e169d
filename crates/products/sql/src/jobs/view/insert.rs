//! How the columns of a query meet those of the source or table that it inserts into.

use std::collections::{BTreeMap, BTreeSet};

use datafusion::sql::sqlparser::ast::{Query, SelectItem};
use mainstem_rows::schema::{Column, Format, TopicSchema};
use mainstem_syntax::error::{ErrorClass, SqlError};
use mainstem_syntax::statement::{FunctionService, Name, with_names};

use crate::plan::result_columns::columns_over;

/// Gives a query the target's names by position, if its own don't match, and none of them points elsewhere.
pub(super) fn aligned(
    mut query: Box<Query>,
    target: &TopicSchema,
    topics: &BTreeMap<String, TopicSchema>,
    services: &[FunctionService],
) -> Result<Box<Query>, SqlError> {
    // The settings hold EMIT, which belongs to the outermost query.
    let settings = query.settings.take();
    if is_by_position(&query, target, topics, services) {
        let names = target.columns.iter().map(|it| Name {
            text: it.name.clone(),
            place: None,
        });
        query = with_names(query, &Vec::from_iter(names))?;
    }
    query.settings = settings;
    Ok(query)
}

fn is_by_position(
    query: &Query,
    target: &TopicSchema,
    topics: &BTreeMap<String, TopicSchema>,
    services: &[FunctionService],
) -> bool {
    // The view's own planning reports the error.
    let Ok(columns) = columns_over(query, topics, services) else {
        return false;
    };
    let names = Vec::from_iter(columns.fields().iter().map(|it| it.name()));
    let wanted: BTreeMap<&String, usize> =
        target.columns.iter().map(|it| &it.name).zip(0..).collect();
    let items = query
        .body
        .as_select()
        .into_iter()
        .flat_map(|it| &it.projection);
    let aliases: BTreeSet<_> = items
        .filter_map(|item| match item {
            SelectItem::ExprWithAlias { alias, .. } => Some(alias.value.to_lowercase()),
            _ => None,
        })
        .collect();
    names.len() == wanted.len()
        && wanted.iter().any(|(name, at)| names[*at] != *name)
        && names.iter().all(|name| match wanted.get(name) {
            Some(at) => names[*at] == *name,
            None => !aliases.contains(&name.to_lowercase()),
        })
}

/// Checks whether the rows of a query fit into a source or table. Returns the columns of the result that become the record key.
pub(super) fn fit(result: &TopicSchema, target: &TopicSchema) -> Result<Vec<usize>, SqlError> {
    if !matches!(target.format, Format::Json | Format::AVRO) {
        return Err(SqlError::new(
            "INSERT writes JSON or Avro, and this topic has another format",
        ));
    }
    for column in &result.columns {
        let name = &column.name;
        let found = target.columns.iter().find(|found| found.name == *name);
        match found {
            None => {
                let names = target.columns.iter().map(|column| column.name.as_str());
                let names: Vec<&str> = names.collect();
                return Err(
                    SqlError::new(format!("there is no column \"{name}\" to insert into"))
                        .of(ErrorClass::NoColumn)
                        .hint(format!("name each column with AS: {}", names.join(", "))),
                );
            }
            Some(found) if found.column_type.base() != column.column_type.base() => {
                let (from, to) = (&column.column_type, &found.column_type);
                return Err(SqlError::new(format!(
                    "\"{name}\" is {from} in the query, but {to} in the table"
                ))
                .hint(format!("CAST({name} AS {to}) AS {name}, or the same around the expression of that column")));
            }
            Some(_) => {}
        }
    }
    let place = |column: &Column| {
        result
            .columns
            .iter()
            .position(|found| found.name == column.name)
    };
    for column in &target.columns {
        if !column.nullable && place(column).is_none() {
            return Err(SqlError::new(format!(
                "column \"{}\" must be filled",
                column.name
            )));
        }
    }
    let key = target
        .primary_key
        .iter()
        .filter_map(|at| target.columns.get(*at));
    let key: Vec<usize> = key.filter_map(place).collect();
    let mut own = result.primary_key.clone();
    own.sort_unstable();
    let mut wanted = key.clone();
    wanted.sort_unstable();
    match (result.is_table(), target.is_table()) {
        (true, false) => Err(SqlError::new(
            "this query updates and deletes its rows, but a SOURCE is append-only",
        )
        .hint("insert into a TABLE with a PRIMARY KEY")),
        (true, true) if own != wanted => {
            let names = own.iter().filter_map(|at| result.columns.get(*at));
            let names: Vec<&str> = names.map(|column| column.name.as_str()).collect();
            Err(
                SqlError::new("the table has another primary key than the rows of this query")
                    .hint(format!(
                        "declare the table with PRIMARY KEY ({})",
                        names.join(", ")
                    )),
            )
        }
        _ => Ok(key),
    }
}
