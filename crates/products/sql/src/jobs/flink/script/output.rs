//! The topics that Flink writes for a view, each in transactions.
//!
//! The record key is a column of its own, because Flink's primary keys can't be NULL, and a group's key can.

use datafusion::sql::sqlparser::ast::{Query, SelectItem, SetExpr};
use mainstem_rows::schema::{Column, ColumnType, Format, TopicSchema};

use super::{
    Difference, INSTANT, LOCAL, Printer, Sql, Table, commas, name, options, refusal, text,
    type_name,
};
use crate::limits::FLINK_TRANSACTION_MS;

/// The statement that writes the result. `key` has the columns of the record key.
pub(super) fn rows(
    printer: &mut Printer,
    query: &Query,
    (result, key): (&TopicSchema, &[usize]),
) -> Sql {
    if result.format != Format::Json {
        return Err(refusal("format = 'avro'"));
    }
    printer.note_if(result.is_table(), Difference::Changes);
    let shown = result.shown();
    let names = commas(shown.iter().map(|it| name(&it.name)));
    let typed = commas(shown.iter().map(|it| {
        let [local, stored] = [LOCAL, INSTANT].map(|time| type_name(&it.column_type, time));
        let value = format!("CAST({} AS {local})", name(&it.name));
        format!(
            "{} AS {}",
            if local == stored {
                value
            } else {
                format!("CAST({value} AS {stored})")
            },
            name(&it.name)
        )
    }));
    // Flink's `*` can have more columns than ours, and its expressions have other names.
    let alias = if has_wildcard(&query.body) {
        String::new()
    } else {
        format!(" AS `$query` ({names})")
    };
    let mut rows = format!(
        "SELECT {typed} FROM (\n  {}\n){alias}",
        printer.query(query)?
    );
    if let Some(hidden) = result.columns.get(shown.len()) {
        rows = format!(
            "SELECT {names}, SHA256({}) || '-' || CAST(`$copy` AS STRING) AS {}\nFROM (SELECT {names}, COUNT(*) AS `$copies` FROM ({rows}) GROUP BY {names})\n\
             CROSS JOIN UNNEST(SPLIT(REPEAT('x', CAST(`$copies` AS INT)), '')) WITH ORDINALITY AS `$each` (`$x`, `$copy`)",
            object(shown.iter(), ColumnType::clone),
            name(&hidden.name)
        );
    }
    let key = match key {
        [] => "CAST(NULL AS STRING)".to_owned(),
        key => object(key.iter().map(|at| &result.columns[*at]), ColumnType::clone),
    };
    Ok(format!(
        "INSERT INTO `$result` SELECT {key}, * FROM ({rows})"
    ))
}

fn has_wildcard(body: &SetExpr) -> bool {
    match body {
        SetExpr::Select(select) => select.projection.iter().any(|it| {
            matches!(
                it,
                SelectItem::Wildcard(_) | SelectItem::QualifiedWildcard(..)
            )
        }),
        SetExpr::Query(query) => has_wildcard(&query.body),
        SetExpr::SetOperation { left, .. } => has_wildcard(left),
        _ => false,
    }
}

/// Some columns as a JSON object. `held` gives the type that Flink has for a column.
pub(super) fn object<'a>(
    columns: impl Iterator<Item = &'a Column>,
    held: fn(&ColumnType) -> ColumnType,
) -> String {
    let members = columns.map(|it| {
        let (held, column) = (held(&it.column_type), name(&it.name));
        let value = match for_json(&held) {
            same if same == held => column,
            other => format!("CAST({column} AS {})", type_name(&other, INSTANT)),
        };
        format!("{} VALUE {value}", text(&it.name))
    });
    format!("JSON_OBJECT({})", commas(members))
}

/// `JSON_OBJECT` takes no DATE at any depth, and only text as the key of a MAP.
fn for_json(of: &ColumnType) -> ColumnType {
    match of {
        ColumnType::Date => ColumnType::Text,
        ColumnType::Array(element) => ColumnType::Array(for_json(element).into()),
        ColumnType::Map(_, value) => {
            ColumnType::Map(ColumnType::Text.into(), for_json(value).into())
        }
        ColumnType::Row(fields) => {
            let fields = fields.iter().map(|(name, of)| (name.clone(), for_json(of)));
            ColumnType::Row(fields.collect())
        }
        same => same.clone(),
    }
}

pub(super) fn result(rows: &TopicSchema, prefix: &str) -> Table {
    let mut table = sink("result", &rows.topic, prefix);
    table.columns.push("`$key` STRING".to_owned());
    table.columns.extend(
        rows.columns
            .iter()
            .map(|it| format!("{} {}", name(&it.name), type_name(&it.column_type, INSTANT))),
    );
    table.options.extend(options(&[
        ("value.format", "json"),
        ("value.json.timestamp-format.standard", "ISO-8601"),
        ("value.json.encode.decimal-as-plain-number", "true"),
    ]));
    if rows.is_table() {
        table
            .columns
            .push("PRIMARY KEY (`$key`) NOT ENFORCED".to_owned());
        table.options.remove("key.fields");
        // No `sink.buffer-flush`: with it, Flink spreads the changes of a single task over all writers, and those of one key lose their order.
        table
            .options
            .extend(options(&[("connector", "upsert-kafka")]));
    }
    table
}

pub(super) fn letters(topic: &str, prefix: &str) -> Table {
    let mut table = sink("letters", topic, prefix);
    table.columns = [
        "`$key` BYTES",
        "`$value` BYTES",
        "`headers` MAP<STRING, BYTES> METADATA",
    ]
    .map(str::to_owned)
    .into();
    table.options.extend(options(&[("value.format", "raw")]));
    table
}

fn sink(role: &str, topic: &str, prefix: &str) -> Table {
    let options = options(&[
        ("connector", "kafka"),
        ("topic", topic),
        ("key.format", "raw"),
        ("key.fields", "$key"),
        ("value.fields-include", "EXCEPT_KEY"),
        ("sink.delivery-guarantee", "exactly-once"),
        ("sink.transactional-id-prefix", &format!("{prefix}{role}")),
        // By default, each checkpoint has a new transactional id, which the cluster stores for a week.
        ("sink.transaction-naming-strategy", "POOLING"),
        (
            "properties.transaction.timeout.ms",
            &FLINK_TRANSACTION_MS.to_string(),
        ),
    ]);
    Table {
        name: format!("`${role}`"),
        columns: Vec::new(),
        options,
    }
}
