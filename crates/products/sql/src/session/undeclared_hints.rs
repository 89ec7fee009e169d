//! The warnings and hints for [topics whose columns nobody has chosen](super::undeclared).

use std::ops::ControlFlow;

use datafusion::arrow::array::AsArray;
use datafusion::sql::sqlparser::ast;
use mainstem_access::own_names::COLUMNS_PROPERTY;
use mainstem_rows::scalar::Number;
use mainstem_rows::schema::{Column, ColumnType, TopicSchema, identifier};
use mainstem_syntax::error::{ErrorClass, SqlError};
use mainstem_syntax::statement::{Name, normal, relations};
use mainstem_syntax::walk;
use mainstem_views::decode::RowDecoder;

use super::sample::Sample;
use crate::catalog::definitions::Catalog;
use crate::jobs::report::JobReport;

/// The endings of names that people take for files.
const FILES: [&str; 9] = [
    "parquet", "csv", "tsv", "json", "jsonl", "ndjson", "avro", "gz", "zst",
];

/// The warning for a job with dead letters, if nobody has chosen the columns of its input.
pub(super) fn left_out(name: &str, catalog: &Catalog, report: &JobReport) -> Option<String> {
    let job = catalog.get(name)?;
    let is_inferred = |input: &&String| catalog.get(input).is_some_and(|it| it.is_inferred());
    let causes = Vec::from_iter(report.dead_letters.keys().map(String::as_str));
    let has_column = |input: &&String| {
        let schema = catalog.get(input).and_then(|it| it.schema.as_ref());
        schema.iter().flat_map(|it| &it.columns).any(|column| {
            let quoted = format!("\"{}\"", column.name);
            // Stored text: a job's state counts its dead letters by their causes, which begin with the column.
            causes.iter().any(|cause| cause.starts_with(&quoted))
        })
    };
    // A cause names only the column, and several inputs may have it.
    let mut inputs = Vec::from_iter(job.reads.iter().filter(is_inferred));
    match inputs.iter().any(has_column) {
        true => inputs.retain(has_column),
        false => inputs.truncate(1),
    }
    inputs.sort();
    inputs.dedup();
    let is_captured = catalog.database_of(inputs.first()?).is_some();
    let input = Vec::from_iter(inputs.iter().map(|it| identifier(it))).join(" or ");
    // Only a cause that begins with a column is about a value that doesn't fit it.
    let advice = match causes.iter().any(|it| it.starts_with('"')) {
        true if is_captured => format!("; to take the database's present types: REBUILD {input}"),
        true => format!(
            "; the columns of {input} were guessed, so check SHOW CREATE {input}, and correct them with CREATE OR REPLACE"
        ),
        false => String::new(),
    };
    Some(format!(
        "{name} has left out records, see topic {}: {}{advice}",
        job.dead_letters,
        causes.join("; ")
    ))
}

/// Explains that a view can miss a column which a query finds.
pub(super) fn with_later_columns(
    error: SqlError,
    query: &ast::Query,
    catalog: &Catalog,
) -> SqlError {
    let is_stored = |it: &Name| {
        let mut all = catalog.in_order().into_iter();
        catalog.get(&it.text).is_some_and(|it| it.is_inferred())
            && all.any(|(_, user)| user.uses().any(|used| *used == it.text))
    };
    let input = relations(query).into_iter().find(is_stored);
    let Some(input) = input.filter(|_| error.fault == ErrorClass::NoColumn) else {
        return error;
    };
    let (input, first) = (
        identifier(&input.text),
        error.hint.as_ref().map(|it| format!("{it}; ")),
    );
    error.hint(format!(
        "{}{input} keeps the columns that it had for its first view or sink; to add one, see SHOW CREATE {input}, and use CREATE OR REPLACE SOURCE",
        first.unwrap_or_default()
    ))
}

/// Explains how to get a file's text back, if the query may have failed because it expects text.
pub(super) fn with_way_to_text(error: SqlError, typed_topics: &[String]) -> SqlError {
    // Foreign text: DataFusion names the types of arguments only in its messages.
    let involves_text = error.fault == ErrorClass::Text || error.message.contains("TEXT");
    let Some(topic) = typed_topics.first().filter(|_| involves_text) else {
        return error;
    };
    let first = error.hint.as_ref().map(|it| format!("{it}; "));
    error.hint(format!(
        "{}{topic} has the column types of a loaded file, so if the query expects the file's text, remove them: mainstem config unset --topic {topic} {COLUMNS_PROPERTY}",
        first.unwrap_or_default()
    ))
}

/// Fails if an unknown name looks like a file or like a topic.
pub(super) fn check_spelling(
    name: &Name,
    topics: &[String],
    catalog: &Catalog,
) -> Result<(), SqlError> {
    let text = &name.text;
    let ending = text
        .rsplit_once('.')
        .map(|(_, ending)| ending.to_lowercase());
    if ending.is_some_and(|ending| FILES.contains(&ending.as_str())) {
        let error = SqlError::new(format!(
            "there is no topic \"{text}\", and SQL doesn't read files"
        ))
        .of(ErrorClass::NoTable);
        return Err(error
            .hint("load the file into a topic first: mainstem produce TOPIC FILE")
            .at(name.place));
    }
    let topics = topics.iter().map(String::as_str);
    let declared = catalog.in_order().into_iter().map(|(name, _)| name);
    let meant = topics
        .clone()
        .find(|topic| topic.eq_ignore_ascii_case(text));
    match meant.or_else(|| mainstem_stdx::nearest(text, declared.chain(topics))) {
        Some(meant) if catalog.get(meant).is_none() => {
            let error = SqlError::new(format!("there is no source or table \"{text}\""))
                .of(ErrorClass::NoTable);
            Err(error
                .hint(format!("did you mean \"{meant}\"?"))
                .at(name.place))
        }
        _ => Ok(()),
    }
}

/// Warns of the columns of a query that may be numbers, but compare as text.
pub(super) fn doubts(query: &ast::Query, rows: &TopicSchema, sample: &Sample) -> Vec<String> {
    let mut named = Vec::new();
    let _ = walk::expressions(query, |expr| {
        match expr {
            ast::Expr::Identifier(name) => named.push(normal(name.clone())),
            ast::Expr::CompoundIdentifier(parts) => named.extend(parts.iter().cloned().map(normal)),
            _ => {}
        }
        ControlFlow::<()>::Continue(())
    });
    let is_used =
        |it: &Column| it.column_type.flat() == ColumnType::Text && named.contains(&it.name);
    if !rows.columns.iter().any(is_used) {
        return Vec::new();
    }
    let mut decoder = RowDecoder::declared(rows.clone());
    // The query itself reports records that don't fit.
    sample
        .records()
        .for_each(|record| drop(decoder.push(record)));
    let Ok(decoded) = decoder.finish() else {
        return Vec::new();
    };
    let columns = rows.columns.iter().zip(decoded.rows.columns()).enumerate();
    let (topic, mut doubts) = (identifier(&rows.topic), Vec::new());
    for (at, (Column { name, .. }, values)) in columns.filter(|(_, (column, _))| is_used(column)) {
        let Some(texts) = values.as_string_opt::<i32>() else {
            doubts.extend(decoder.has_number_as_text(at).then(|| {
                format!("column {name:?} of {topic} has numbers that compare as TEXT; use TRY_CAST, or declare the topic: SHOW CREATE {topic}")
            }));
            continue;
        };
        let texts = texts.iter().flatten();
        let (numbers, others): (Vec<_>, Vec<_>) = texts.partition(|it| Number::parse(it).is_some());
        let cause = match (numbers.len(), others.len()) {
            (0, 0) if !sample.is_whole => "the sampled records have no value for it",
            (numbers, others @ 1..) if numbers >= others => "some of its values aren't numbers",
            (1.., 0) if decoder.has_number_as_text(at) => {
                "its numbers are too large for BIGINT, or some are in quotes"
            }
            _ => continue,
        };
        doubts.push(format!(
                "column {name:?} of {topic} compares as TEXT, because {cause}; use TRY_CAST, or declare the topic: SHOW CREATE {topic}"
));
    }
    doubts
}
