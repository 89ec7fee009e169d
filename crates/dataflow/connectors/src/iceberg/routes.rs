//! Decides which tables get a record.

use std::collections::BTreeMap;

use mainstem_convert::java;
use mainstem_plugin::{BadRecord, Config, Datum, InvalidOption, Record};
use regex::Regex;

use super::change::Change;
use super::limits::NAME_BYTES_MAX;
use crate::columns::Typed;

pub(super) const TABLES: &str = "iceberg.tables";
pub(super) const FIELD: &str = "iceberg.tables.route-field";
/// A dynamic route field with this name has the record's topic.
const TOPIC_FIELD: &str = "_topic";

pub(super) enum Routes {
    /// Each table gets every record.
    All(Vec<String>),
    /// Each table gets the records whose field matches its pattern.
    Matching {
        field: String,
        tables: Vec<(String, Regex)>,
    },
    /// The field has the name of the table.
    Dynamic { field: String },
}

impl Routes {
    pub(super) fn read(config: &Config) -> Result<Self, InvalidOption> {
        let (tables, field) = (config.list(TABLES), config.text(FIELD).to_owned());
        for table in &tables {
            check_name(table)
                .map_err(|BadRecord { cause, .. }| InvalidOption::new(TABLES, cause))?;
        }
        let is_dynamic = config.boolean("iceberg.tables.dynamic-enabled");
        if is_dynamic != tables.is_empty() {
            return Err(InvalidOption::new(
                TABLES,
                "set either this or iceberg.tables.dynamic-enabled=true",
            ));
        }
        let tables = tables.into_iter().map(str::to_owned);
        let with_pattern = |table: String| {
            let option = format!("iceberg.table.{table}.route-regex");
            let missing =
                || InvalidOption::new(&option, format!("with {FIELD}, each table needs a pattern"));
            Ok((
                table,
                java::whole_match(&option, config.get(&option).ok_or_else(missing)?)?,
            ))
        };
        match (is_dynamic, field.is_empty()) {
            (true, true) => Err(InvalidOption::new(
                FIELD,
                "set it to the field that names the table",
            )),
            (true, false) => Ok(Self::Dynamic { field }),
            (false, true) => Ok(Self::All(tables.collect())),
            (false, false) => {
                let tables = tables
                    .map(with_pattern)
                    .collect::<Result<_, InvalidOption>>()?;
                Ok(Self::Matching { field, tables })
            }
        }
    }

    /// The tables that get every record.
    pub(super) fn of_all(&self) -> &[String] {
        match self {
            Self::All(tables) => tables,
            Self::Matching { .. } | Self::Dynamic { .. } => &[],
        }
    }

    /// The tables that the options name.
    pub(super) fn named(&self) -> Vec<&str> {
        match self {
            Self::Matching { tables, .. } => tables.iter().map(|(it, _)| it.as_str()).collect(),
            _ => self.of_all().iter().map(String::as_str).collect(),
        }
    }

    pub(super) fn is_dynamic(&self) -> bool {
        matches!(self, Self::Dynamic { .. })
    }

    /// True if each topic has its own table, as in the copy of a whole database.
    pub(super) fn is_by_topic(&self) -> bool {
        matches!(self, Self::Dynamic { field } if field == TOPIC_FIELD)
    }

    /// The route of a tombstone. After compaction, it is all that is left of a delete event.
    pub(super) fn of_tombstone(&self, record: &Record) -> Option<Box<str>> {
        let is_table = self.is_by_topic() && check_name(&record.topic).is_ok();
        (self.value(&record.key)).or_else(|| is_table.then(|| Box::from(&*record.topic)))
    }

    /// The text of the route field, which is a path such as `source.table`.
    pub(super) fn value(&self, datum: &Datum) -> Option<Box<str>> {
        let (Self::Matching { field, .. } | Self::Dynamic { field }) = self else {
            return None;
        };
        let Typed { schema, value } = field.split('.').try_fold(Typed::of(datum), Typed::field)?;
        (!value.is_null()).then(|| java::to_string(schema, value).into())
    }

    /// The indexes of the rows of each table that gets any. A row without a route is skipped, as in Apache's connector.
    pub(super) fn split(
        &self,
        rows: &[Change],
        refused: &mut Vec<(usize, BadRecord)>,
    ) -> BTreeMap<String, Vec<usize>> {
        let mut routed: BTreeMap<String, Vec<usize>> = BTreeMap::new();
        match self {
            Self::All(tables) => {
                for table in tables {
                    routed.insert(table.clone(), (0..rows.len()).collect());
                }
            }
            Self::Matching { tables, .. } => {
                for (table, pattern) in tables {
                    let matching = routes(rows).filter(|(_, route)| pattern.is_match(route));
                    routed.insert(table.clone(), matching.map(|(at, _)| at).collect());
                }
            }
            Self::Dynamic { .. } => {
                for (at, table) in routes(rows) {
                    match check_name(table) {
                        Ok(()) => routed.entry(table.to_lowercase()).or_default().push(at),
                        Err(cause) => refused.push((at, cause)),
                    }
                }
            }
        }
        routed.retain(|_, rows| !rows.is_empty());
        routed
    }
}

fn routes(rows: &[Change]) -> impl Iterator<Item = (usize, &str)> {
    rows.iter()
        .enumerate()
        .filter_map(|(at, row)| Some((at, row.route.as_deref()?)))
}

/// A name becomes a path in the warehouse, and must not lead out of it.
pub(super) fn check_name(name: &str) -> Result<(), BadRecord> {
    let is_letter = |letter: char| letter.is_alphanumeric() || "_-".contains(letter);
    let is_word = |word: &str| !word.is_empty() && word.chars().all(is_letter);
    if name.len() <= NAME_BYTES_MAX && name.contains('.') && name.split('.').all(is_word) {
        return Ok(());
    }
    Err(BadRecord::new(format!(
        "\"{name:.80}\" isn't a table; expected NAMESPACE.TABLE with letters, digits, _ and -"
    )))
}
