//! The option `engine` of a view, and the options that come with it.

use std::collections::BTreeMap;

use datafusion::sql::sqlparser::ast::Query;
use mainstem_rows::schema::{ColumnType, Domain, TopicSchema};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::WithOptions;
use mainstem_syntax::statement::{named_columns, relations};

use crate::limits::{FLINK_CHECKPOINT, FLINK_CHECKPOINTS, FLINK_PARALLELISM_MAX};

/// The options of a view on Flink.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OnFlink {
    /// `None`: the gateway's default.
    pub(crate) parallelism: Option<u64>,
    /// The time between checkpoints, in microseconds.
    pub(crate) interval: i64,
}

impl OnFlink {
    /// `None` unless `engine = 'flink'`.
    pub(crate) fn take(options: &mut WithOptions) -> Result<Option<Self>, SqlError> {
        if options.choose("engine", &[("mainstem", false), ("flink", true)])? != Some(true) {
            return Ok(None);
        }
        let parallelism = options.number("flink.parallelism")?;
        if parallelism.is_some_and(|it| !(1..=FLINK_PARALLELISM_MAX).contains(&it)) {
            return Err(SqlError::new(format!(
                "flink.parallelism must be from 1 to {FLINK_PARALLELISM_MAX}"
            )));
        }
        let interval = options
            .span("flink.checkpoint.interval")?
            .unwrap_or(FLINK_CHECKPOINT);
        if !FLINK_CHECKPOINTS.contains(&interval) {
            let [least, most] = [*FLINK_CHECKPOINTS.start(), *FLINK_CHECKPOINTS.end()]
                .map(mainstem_syntax::span::show);
            return Err(SqlError::new(format!(
                "flink.checkpoint.interval must be from {least} to {most}"
            )));
        }
        Ok(Some(Self {
            parallelism,
            interval,
        }))
    }
}

/// The inputs with the types that Flink has. Fails if the query names a column whose values would mean something else there.
pub(super) fn portable(
    query: &Query,
    topics: &BTreeMap<String, TopicSchema>,
) -> Result<BTreeMap<String, TopicSchema>, SqlError> {
    let (mut topics, named) = (topics.clone(), named_columns(query));
    for input in relations(query) {
        let columns = topics.get_mut(&input.text).into_iter();
        for column in columns.flat_map(|it| &mut it.columns) {
            let (name, own) = (&column.name, &column.column_type);
            let differs = match own.domain() {
                Some(Domain::Bytea | Domain::Bits | Domain::Char { .. }) => true,
                Some(domain) => domain.has_loose_equality() && *domain != Domain::Jsonb,
                None => *own == ColumnType::Interval,
            };
            if differs && named.contains(name) {
                let message = format!("a view on Flink can't use {name:?}, which is {own}");
                return Err(SqlError::new(message).hint(
                    "declare the topic with TEXT for that column, or leave out engine = 'flink'",
                ));
            }
            column.column_type = own.portable();
        }
    }
    Ok(topics)
}
