//! Event time in a plan: which columns have it, and the hidden column that leads from a row back to its record.
//!
//! A fragment over a source with a watermark has one more column than the query: see [`mainstem_views::stage::Tickets`].

use std::collections::BTreeMap;

use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::logical_expr::{Expr, LogicalPlan, Projection, lit};
use mainstem_rows::schema::{ClosedWindows, TopicSchema, Watermark};
use mainstem_syntax::error::SqlError;

use super::fragment::Fragment;
use super::known::project;
use super::walk::{Relation, failed};

/// The name of the hidden column.
pub(super) const TICKET: &str = "$ticket";

/// How the values of a column follow the watermark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct EventTime {
    /// In microseconds. After a step with the watermark `w`, only late rows have a value below `w - trail`.
    pub(super) trail: i64,
    /// The rows come in the order of this column.
    pub(super) is_sorted: bool,
    /// The values are those of the column that a `WATERMARK` names.
    pub(super) is_original: bool,
}

impl EventTime {
    /// A column of a union has event time if it does in all parts.
    pub(super) fn of_union(parts: &[Fragment], column: usize) -> Option<Self> {
        let none = Self {
            trail: i64::MIN,
            is_sorted: false,
            is_original: true,
        };
        parts.iter().try_fold(none, |all, part| {
            let time = part.columns[column].time?;
            Some(Self {
                trail: all.trail.max(time.trail),
                is_original: all.is_original && time.is_original,
                ..all
            })
        })
    }
}

impl Fragment {
    /// The hidden column. `None` if the rows can't be late.
    pub(super) fn ticket(&self) -> Option<usize> {
        self.columns.iter().position(|column| column.is_ticket)
    }

    /// Says that old rows can change again, such as after a join with a TABLE.
    pub(super) fn drop_time(&mut self) {
        for column in &mut self.columns {
            (column.time, column.padded_time, column.windows) = (None, None, None);
        }
    }

    /// A column as an expression.
    pub(super) fn column(&self, at: usize) -> Expr {
        Expr::from(self.plan.schema().qualified_field(at))
    }

    /// Computes exactly these columns.
    pub(super) fn select(self, columns: Vec<Expr>) -> Result<Self, SqlError> {
        let projection = Projection::try_new(columns, self.plan.clone().into()).map_err(failed)?;
        project(
            &LogicalPlan::Projection(projection.clone()),
            &projection,
            self,
        )
    }

    /// Computes these columns, and keeps the ticket as the last one.
    pub(super) fn select_with_ticket(self, mut columns: Vec<Expr>) -> Result<Self, SqlError> {
        columns.extend(self.ticket().map(|at| self.column(at)));
        self.select(columns)
    }

    /// The columns that the query has.
    pub(super) fn visible(&self) -> Vec<Expr> {
        let visible = (0..self.columns.len()).filter(|at| !self.columns[*at].is_ticket);
        visible.map(|at| self.column(at)).collect()
    }

    pub(super) fn without_ticket(self) -> Result<Self, SqlError> {
        if self.ticket().is_none() {
            return Ok(self);
        }
        let columns = self.visible();
        self.select(columns)
    }
}

/// Gives the parts of a union the same columns: if one has a ticket, all end with one.
pub(super) fn align_tickets(parts: Vec<Fragment>, width: usize) -> Result<Vec<Fragment>, SqlError> {
    if parts.iter().all(|part| part.ticket().is_none()) {
        return Ok(parts);
    }
    let aligned = parts.into_iter().map(|part| {
        let ticket = part.ticket().map(|at| part.column(at));
        let mut columns = part.visible();
        // For count(*), a scan has a column that the union lacks.
        columns.truncate(width);
        columns.push(
            ticket
                .unwrap_or_else(|| lit(ScalarValue::Int64(None)))
                .alias(TICKET),
        );
        part.select(columns)
    });
    aligned.collect()
}

/// The remedy for a column without event time.
pub(super) fn watermark_hint(column: &str) -> String {
    format!(
        "declare it in the source: WATERMARK FOR {column} AS {column} - INTERVAL '5' SECOND; a view passes it on unless it changes the column or combines sources; then repeat that view's query here, in WITH"
    )
}

pub(super) fn ticket_field() -> Field {
    Field::new(TICKET, DataType::Int64, true)
}

/// The columns of a node of the query, and the ticket if its rows have one.
pub(super) fn with_ticket(schema: &DFSchema, has_ticket: bool) -> Result<DFSchema, SqlError> {
    let ticket = Schema::new(Vec::from_iter(has_ticket.then(ticket_field)));
    DFSchema::try_from(ticket)
        .and_then(|ticket| schema.join(&ticket))
        .map_err(failed)
}

/// What the next view can rely on. `None` unless the result is written in the order of its event time.
pub(super) fn of_result(result: &Fragment, key: &[usize]) -> Option<(Watermark, ClosedWindows)> {
    let columns = result.columns.iter().enumerate();
    let sorted = columns.filter_map(|(at, column)| {
        Some((
            at,
            column.time.filter(|time| time.is_sorted)?.trail,
            column.windows,
        ))
    });
    let (column, least, windows) = sorted.clone().min_by_key(|(_, trail, _)| *trail)?;
    // The bounds of a window are as far apart as their trails.
    let bounds = sorted.filter(|(.., other)| windows.is_some() && *other == windows);
    let bounds = bounds.map(|(at, trail, _)| (at, trail - least)).collect();
    Some((
        Watermark { column, delay: 0 },
        ClosedWindows {
            key: key.to_vec(),
            bounds,
        },
    ))
}

/// The source whose partitions and order the result can keep, and the watermark that the result then has.
///
/// Each row must come from one record of that source, and have its event time.
pub(super) fn inherited(
    result: &Fragment,
    relations: &[Relation],
    topics: &BTreeMap<String, TopicSchema>,
) -> Option<(usize, Watermark)> {
    let mut timed = (0..relations.len()).filter(|at| relations[*at].ticket().is_some());
    let (Some(source), None) = (timed.next(), timed.next()) else {
        return None;
    };
    if !result.growth.is_append_only || !result.columns[result.ticket()?].is_null_free {
        return None;
    }
    let mut visible = result.columns.iter().filter(|column| !column.is_ticket);
    let column = visible.position(|column| column.time.is_some_and(|time| time.is_original))?;
    let delay = topics.get(&relations[source].name)?.watermark?.delay;
    Some((source, Watermark { column, delay }))
}
