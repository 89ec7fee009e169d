//! A part of a query that one stage can run, and what is known about its result.

use std::sync::Arc;

use datafusion::common::{NullEquality, ScalarValue};
use datafusion::logical_expr::LogicalPlan;
use mainstem_dialect::window::Windows;
use mainstem_views::stage::{Leaf, RepresentativeRow};

use super::missing_key::KeyPart;
use super::time::EventTime;

/// For each input of a fragment, the column that a value is copied from.
pub(super) type Origin = Vec<usize>;

/// A relation that a fragment reads.
#[derive(Clone)]
pub(super) struct Input {
    pub(super) relation: usize,
    /// The columns that it reads.
    pub(super) columns: Vec<usize>,
    pub(super) leaf: Arc<Leaf>,
    /// Each row of the result comes from one row of this input. (Joins can repeat it.)
    pub(super) is_linear: bool,
    pub(super) witness: RepresentativeRow,
    /// Set if the events of a stream wait for its rows: whether their join matches nulls.
    pub(super) awaited: Option<NullEquality>,
}

impl Input {
    /// Says that a row of the result can come from several of its rows.
    pub(super) fn combine_rows(&mut self) {
        self.is_linear = false;
        if self.witness == RepresentativeRow::IfAlone {
            self.witness = RepresentativeRow::Never;
        }
    }
}

/// How much of a value a column has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Share {
    Whole,
    /// The value, or null if the left side of a join has no row.
    Left,
    /// The value, or null if the right side has none.
    Right,
}

/// A column of a fragment's result.
#[derive(Clone, Debug, Default)]
pub(super) struct Column {
    /// `None` for computed values.
    pub(super) origin: Option<(Origin, Share)>,
    pub(super) constant: Option<ScalarValue>,
    pub(super) is_null_free: bool,
    /// The value of `row_number()`.
    pub(super) is_row_number: bool,
    /// The rank of a [`mainstem_views::stage::Top`]. It stays part of a key as a BIGINT; other ranks mustn't, or stored views would get other keys.
    pub(super) is_top_rank: bool,
    /// `None` if the watermark says nothing about its values.
    pub(super) time: Option<EventTime>,
    /// The same, if an outer join has added nulls. Only another join can use it.
    pub(super) padded_time: Option<EventTime>,
    /// The windows whose start or end it is.
    pub(super) windows: Option<Windows>,
    /// The hidden column of [`super::time`].
    pub(super) is_ticket: bool,
    /// Set for a ticket that gives a time to all rows without a bound: see [`super::ttl`].
    pub(super) stamp_trail: Option<i64>,
}

impl Column {
    /// How far the values that aren't null trail the watermark.
    pub(super) fn trail(&self) -> Option<i64> {
        self.time.or(self.padded_time).map(|time| time.trail)
    }

    /// Where the whole value comes from.
    pub(super) fn source(&self) -> Option<&Origin> {
        match &self.origin {
            Some((origin, Share::Whole)) => Some(origin),
            _ => None,
        }
    }
}

/// How the rows of a result can change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Growth {
    /// Its size depends on TABLEs and groups, not on the number of records.
    pub(super) is_bounded: bool,
    /// Rows are never removed or changed.
    pub(super) is_append_only: bool,
}

#[derive(Clone)]
pub(super) struct Fragment {
    pub(super) plan: LogicalPlan,
    pub(super) inputs: Vec<Input>,
    /// All rows with equal values here are computed together. `None`: each row is computed alone.
    pub(super) key: Option<Vec<Origin>>,
    pub(super) columns: Vec<Column>,
    /// Sets of columns that identify a row, the best one first.
    pub(super) unique: Vec<Vec<usize>>,
    /// Columns that would identify a row, if the query hadn't left some out. Only a hint uses them.
    pub(super) missing: Vec<KeyPart>,
    /// Columns of a FULL JOIN that would identify a row if one of them had no nulls.
    pub(super) ambiguous: Vec<String>,
    pub(super) growth: Growth,
    /// It only reads columns of one relation.
    pub(super) is_scan: bool,
    /// Its result depends on the order of equal rows.
    pub(super) is_tie_sensitive: bool,
}

impl Fragment {
    /// The name of a column, as the user can write it.
    pub(super) fn name(&self, column: usize) -> String {
        let (qualifier, field) = self.plan.schema().qualified_field(column);
        match qualifier {
            Some(qualifier) => format!("{}.{}", qualifier.table(), field.name()),
            None => field.name().clone(),
        }
    }

    /// Copies the known facts of `before`. This fragment reads some or all of its rows from a stage.
    pub(super) fn with_facts_of(self, before: Self) -> Self {
        let known = before.columns.into_iter().zip(self.columns);
        let known = known.map(|(before, read)| Column {
            origin: read.origin,
            ..before
        });
        Self {
            columns: known.collect(),
            unique: before.unique,
            missing: before.missing,
            ambiguous: before.ambiguous,
            ..self
        }
    }

    /// Whether the columns have the whole key.
    pub(super) fn key_is_in(&self, columns: &[usize]) -> bool {
        let has = |part: &Origin| {
            columns
                .iter()
                .any(|at| self.columns[*at].source() == Some(part))
        };
        self.key.as_ref().is_some_and(|key| key.iter().all(has))
    }

    /// True if several rows of the result can be computed together from stored rows.
    pub(super) fn has_shared_keys(&self) -> bool {
        let Some(key) = self.key.as_ref().filter(|_| self.growth.is_bounded) else {
            return false;
        };
        let is_in_key = |at: &usize| {
            let origin = self.columns[*at].origin.as_ref();
            origin.is_some_and(|(origin, _)| key.contains(origin))
        };
        !self
            .unique
            .iter()
            .any(|unique| unique.iter().all(is_in_key))
    }

    /// Remembers that a set of columns identifies a row. Constants add nothing.
    pub(super) fn add_unique(&mut self, mut columns: Vec<usize>) {
        columns.retain(|at| self.columns[*at].constant.is_none());
        columns.sort_unstable();
        columns.dedup();
        if !self.unique.contains(&columns) {
            self.unique.push(columns);
        }
    }

    /// The fewest columns that identify a row.
    pub(super) fn identity(&self) -> Option<&Vec<usize>> {
        self.unique.iter().min_by_key(|columns| columns.len())
    }

    /// The relation that has these columns already, and where.
    pub(super) fn read_columns(&self, columns: &[usize]) -> Option<(usize, Vec<usize>)> {
        let [input] = &self.inputs[..] else {
            return None;
        };
        let column = |at: &usize| {
            let source = self.columns[*at].source().and_then(|origin| origin.first());
            input.columns.get(*source?).copied()
        };
        let columns = columns.iter().map(column).collect::<Option<_>>()?;
        self.is_scan.then_some((input.relation, columns))
    }

    /// True if these columns have at most one row.
    pub(super) fn is_unique_by(&self, columns: &[usize]) -> bool {
        self.unique
            .iter()
            .any(|unique| unique.iter().all(|at| columns.contains(at)))
    }

    /// Forgets where the values come from, except for the key.
    pub(super) fn keep_key_only(&mut self) {
        let Some(key) = &self.key else {
            return;
        };
        for column in &mut self.columns {
            if column
                .origin
                .as_ref()
                .is_some_and(|(origin, _)| !key.contains(origin))
            {
                column.origin = None;
            }
        }
    }

    /// Says that the result has rows that combine several input rows.
    pub(super) fn combines_rows(&mut self) {
        for input in &mut self.inputs {
            input.combine_rows();
        }
        self.is_scan = false;
    }
}
