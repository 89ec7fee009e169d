//! Surveys the records of an input, words what it has found, and stores that with the topic. See `docs/adr/0055-types-from-files.md`.

use mainstem_access::own_names::COLUMNS_PROPERTY;
use mainstem_client::{ClientError, Cluster, ConfigChange};
use mainstem_rows::guess::{
    DateWarning, InferredColumn, InferredType, Strings, TypeInference, column_name, retain_columns,
};
use mainstem_rows::schema::ColumnType;
use mainstem_rows::spelling::DateOrder;
use serde::{Deserialize, Serialize};

use super::topic;
use crate::error::TerminalError;
use crate::input::Output;
use crate::limits::SAMPLED_RECORDS;
use crate::options::{InputFormat, ProduceOptions};

pub struct Columns {
    survey: TypeInference,
    /// The topic's property.
    stored: Option<String>,
    records: u64,
}

/// A column, as people see it.
#[derive(Serialize, Deserialize)]
pub struct Shown {
    /// As in the file.
    pub field: String,
    /// As in SQL.
    pub name: String,
    pub column_type: String,
    pub note: Option<String>,
}

impl Columns {
    /// Continues the survey that a topic has.
    pub fn new(stored: Option<String>) -> Self {
        Self {
            survey: TypeInference::parse(stored.as_deref().unwrap_or_default()),
            stored,
            records: 0,
        }
    }

    pub async fn stored(cluster: &Cluster, topic: &str) -> Option<String> {
        topic::property(cluster, topic, COLUMNS_PROPERTY).await
    }

    pub(super) fn add(&mut self, out: &mut Output, format: InputFormat, options: &ProduceOptions) {
        let strings = match format {
            _ if options.has_value_schema() => return,
            InputFormat::Lines | InputFormat::Lossless => return,
            _ if format.has_cells() && options.surveys_cells() => Strings::Cells,
            InputFormat::Csv | InputFormat::Tsv | InputFormat::Xlsx | InputFormat::Json => {
                Strings::Dates
            }
            InputFormat::Parquet | InputFormat::Avro => Strings::Plain,
        };
        if let Some(outline) = out.outline.take() {
            self.survey.add(outline.as_bytes(), strings, None);
        }
        for (field, guess) in out.types.drain(..) {
            self.survey.declare(&field, guess);
        }
        let order = options.dates.as_deref().and_then(DateOrder::named);
        for value in out.records.iter().filter_map(|it| it.value.as_deref()) {
            self.survey.add(value, strings, order);
            self.records += 1;
            // After the first row, so that the columns keep their order.
            for field in options.text.iter().filter(|_| self.records == 1) {
                self.survey
                    .declare(field.trim(), InferredType::Plain(ColumnType::Text));
            }
        }
    }

    /// True if the topic needs the survey, because a sample of its records may give other columns.
    pub(super) fn is_needed(&self) -> bool {
        self.stored.is_some() || self.survey.is_telling() || self.records > SAMPLED_RECORDS
    }

    /// The fields that get a column, and the warning for the others.
    fn kept(&self) -> (Vec<InferredColumn>, Option<String>) {
        let mut all = self.survey.fields();
        all.retain(|_| self.records > 0);
        let left_out = retain_columns(&mut all);
        (all, left_out)
    }

    pub(super) fn left_out(&self) -> Option<String> {
        self.kept().1
    }

    pub fn shown(&self) -> Vec<Shown> {
        let (all, _) = self.kept();
        let shown = all.iter().map(|it| Shown {
            field: it.field.clone(),
            name: column_name(&it.field, &all),
            column_type: it.column_type.to_string(),
            note: note(it),
        });
        shown.collect()
    }

    /// One line with all columns.
    pub(super) fn line(&self) -> Option<String> {
        let all = self.shown().into_iter().map(|it| match it.note {
            Some(note) => format!("{} {} ({note})", it.name, it.column_type),
            None => format!("{} {}", it.name, it.column_type),
        });
        let list = all.reduce(|all, next| format!("{all}, {next}"))?;
        Some(format!("columns in SQL: {list}"))
    }

    /// The columns of the topic that these records would change to TEXT.
    fn lost(&self) -> Vec<InferredColumn> {
        let (before, now) = (
            TypeInference::parse(self.stored.as_deref().unwrap_or_default()),
            self.survey.fields(),
        );
        let mut lost = before.fields();
        lost.retain(|old| {
            let is_text = |it: &InferredColumn| it.column_type == ColumnType::Text;
            !is_text(old) && now.iter().any(|it| it.field == old.field && is_text(it))
        });
        lost
    }

    /// Fails if the records would change what a column's earlier rows mean, unless `--text` asks for that.
    pub(super) fn check(&self, options: &ProduceOptions) -> Result<(), TerminalError> {
        let is_asked =
            |it: &InferredColumn| options.text.iter().any(|name| name.trim() == it.field);
        match self.lost().iter().find(|it| !is_asked(it)) {
            Some(column) => Err(TerminalError::with_hint(
                misfit(column),
                "correct such cells, add --null for them, or choose another topic   ·   to make all its rows TEXT, add --text for it, or --no-check",
            )),
            None => Ok(()),
        }
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let lost = self.lost();
        let doubts = self
            .survey
            .doubts()
            .filter(|(field, _)| self.records > 0 && lost.iter().all(|it| it.field != *field));
        let warnings = doubts.map(|(field, doubt)| match doubt {
            DateWarning::Ambiguous(date, orders) => {
                let options = orders.iter().map(|it| format!("--dates {} for {}", it.name().to_lowercase(), first(*it)));
                format!(
                    "column {field:?} has dates such as {date:?} that can be read in several ways, so it is TEXT: add {}",
                    Vec::from_iter(options).join(", or ")
                )
            }
            DateWarning::Misfit(cell) => format!(
                "column {field:?} has dates, but {:?} doesn't fit their form or order, so it is TEXT: correct such cells, or add --null for them",
                String::from_iter(cell.chars().take(40))
            ),
        });
        let losses = lost.iter().map(|it| {
            format!(
                "{}. So queries now get TEXT for all its rows, and views get dead letters",
                misfit(it)
            )
        });
        warnings.chain(losses).chain(self.left_out()).collect()
    }

    /// The topic's new property. Fails with the cause if the survey doesn't fit into one.
    pub(super) fn property(&self) -> Result<Option<String>, &'static str> {
        let property = self.survey.property().ok_or("there are too many")?;
        let is_new = self.stored.as_ref() != Some(&property) && property != "[]";
        Ok((is_new && self.records > 0).then_some(property))
    }
}

pub async fn store(cluster: &Cluster, topic: &str, property: String) -> Result<(), ClientError> {
    let change = ConfigChange::Set(COLUMNS_PROPERTY.to_owned(), property);
    cluster.alter_topic(topic, &[change]).await
}

/// The warning if that has failed.
pub fn not_stored(topic: &str, cause: &dyn std::fmt::Display) -> String {
    format!(
        "topic {topic} can't keep the columns, so SQL guesses them from a sample, unless you declare them: {cause}"
    )
}

fn misfit(column: &InferredColumn) -> String {
    let note = note(column)
        .map(|it| format!(" ({it})"))
        .unwrap_or_default();
    format!(
        "column {:?} is {}{note} in the topic, but some of these cells aren't",
        column.field, column.column_type
    )
}

fn first(order: DateOrder) -> &'static str {
    match order {
        DateOrder::Mdy => "month first",
        DateOrder::Dmy => "day first",
        DateOrder::Ymd => "year first",
    }
}

fn note(column: &InferredColumn) -> Option<String> {
    let nulls = column
        .spelling
        .nulls
        .iter()
        .map(|it| format!("{it:?} is NULL"));
    let order = column.spelling.order.filter(|_| column.needs_order);
    let notes = order
        .map(|it| first(it).to_owned())
        .into_iter()
        .chain(nulls);
    notes.reduce(|all, next| format!("{all}, {next}"))
}
