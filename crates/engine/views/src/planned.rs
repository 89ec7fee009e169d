//! What planning knows about a view: its stages, its result, and what `EXPLAIN` and lineage show.

use std::collections::BTreeSet;

use mainstem_dialect::meaning::Edition;
use mainstem_rows::schema::{ClosedWindows, Column, Watermark};
use mainstem_syntax::casts::Casts;
use mainstem_syntax::error::SqlError;

use crate::calls::SharedCallResults;
use crate::pipeline::StagePipeline;

/// A planned view.
pub struct ViewPlan {
    pub pipeline: StagePipeline,
    /// The columns of the result.
    pub columns: Vec<Column>,
    /// See `TopicSchema::numerics`.
    pub numerics: Vec<String>,
    /// The columns that identify a row. Empty if rows are only added.
    pub primary_key: Vec<usize>,
    /// Set if the last column is a hidden key: why the others are none.
    pub missing_key: Option<SqlError>,
    /// True if rows are only added, without a bound. Readers must not store them all, even if they have a key.
    pub is_source: bool,
    /// Set if the rows are written in the order of their event time, or in that of their records.
    pub watermark: Option<Watermark>,
    /// The source whose partitions the result keeps. If set, the pipeline's rows end with their ticket.
    pub follows: Option<usize>,
    pub closed: Option<ClosedWindows>,
    pub explained: Vec<Explained>,
    pub lineage: Vec<ColumnLineage>,
    /// See `Meant::is_corrected`.
    pub is_corrected: bool,
    /// The earliest edition that gives this plan.
    pub edition: Edition,
    /// Why its result can differ from that of the query, whatever the records are.
    pub doubt: Option<String>,
    pub casts: Casts,
    /// Where its stages find the results of services.
    pub answers: SharedCallResults,
}

/// A stage of a view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explained {
    /// The topic that it reads, or `stage 1`.
    pub name: String,
    /// What it computes, as an indented plan.
    pub plan: String,
    /// The columns whose equal values are computed together. Empty if each row is computed alone.
    pub key: Vec<String>,
    /// What bounds its state.
    pub state: String,
    /// What its result promises, and why.
    pub guarantee: String,
}

/// A column of a source, table or view.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ColumnOrigin {
    pub relation: String,
    /// `*` if only the number of rows matters, as in `count(*)`.
    pub column: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ColumnLineage {
    pub column: String,
    /// Empty for a constant.
    pub origins: BTreeSet<ColumnOrigin>,
}
