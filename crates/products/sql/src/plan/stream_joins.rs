//! How a plain join of a stream with a table runs. That depends on what reads its result.
//!
//! An aggregate without a window can take rows back, so the join stores the stream, and corrects its result when the table changes. Anything
//! else needs rows that never change, so each event is joined once. In an inner join, it waits for its row. `FOR SYSTEM_TIME AS OF PROCTIME()` asks
//! for a lookup, which neither corrects nor waits.
//!
//! Only the input of an aggregate shows whether a group is a window. So the walker plans that input with lookups first. If it has found a plain join,
//! it drops those stages, and plans the input again. See `docs/adr/0087-joins-of-a-source-and-a-table.md`.

use datafusion::common::JoinType;
use datafusion::logical_expr::{Aggregate, Join, LogicalPlan};
use mainstem_dialect::meaning::Edition;
use mainstem_dialect::tree::Tree;
use mainstem_dialect::window::{self, Bound, ProcessingTime};
use mainstem_syntax::error::SqlError;

use super::fragment::{Fragment, Growth};
use super::group::indexes;
use super::joined::Pairs;
use super::walk::Walker;
use super::{clocked, totals};

const LOOKUP_HINT: &str =
    "to use each row as it is when the event arrives: JOIN t FOR SYSTEM_TIME AS OF PROCTIME()";

/// What a plain join does with its stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StreamJoin {
    /// It joins each event once.
    Once,
    /// The same, but an aggregate reads the result. The first join turns this into [`Self::Found`].
    Searching,
    Found,
    /// It stores the rows forever.
    Stored,
    /// It stores them for `state.ttl`.
    Retained,
}

/// How far the walker was before the input of an aggregate.
#[derive(Clone, Copy)]
pub(super) struct Savepoint {
    relations: usize,
    stages: usize,
}

impl Walker {
    /// Walks the input of an aggregate. If it has a plain join of a stream, this also returns where its stages begin.
    pub(super) fn search_joins(
        &mut self,
        input: &LogicalPlan,
    ) -> Result<(Fragment, Option<Savepoint>), SqlError> {
        let savepoint = Savepoint {
            relations: self.relations.len(),
            stages: self.stages.len(),
        };
        if self.edition >= Edition::Complete {
            self.stream_join = StreamJoin::Searching;
        }
        let input = self.walk(input)?;
        let is_found = self.stream_join == StreamJoin::Found;
        Ok((input, is_found.then_some(savepoint)))
    }

    /// Plans an aggregate again, so that it follows the tables of its joins.
    pub(super) fn following_tables(
        &mut self,
        aggregate: &Aggregate,
        savepoint: Savepoint,
    ) -> Result<Fragment, SqlError> {
        self.relations.truncate(savepoint.relations);
        self.stages.truncate(savepoint.stages);
        self.needed = Edition::Complete;
        // Such a query runs only under state.ttl, which must bound its values in the join too.
        let mut calls = aggregate.aggr_expr.iter().filter_map(totals::function);
        self.stream_join = match self.ttl.is_some() && calls.any(|it| it.params.distinct) {
            true => StreamJoin::Retained,
            false => StreamJoin::Stored,
        };
        let planned = self.by_join_key(aggregate).unwrap_or_else(|| {
            let input = self.walk(&aggregate.input)?;
            let groups = indexes(input.plan.schema(), &aggregate.group_expr);
            self.unwindowed(aggregate, input, &groups)
        });
        planned.map_err(|error| error.hint(LOOKUP_HINT))
    }

    /// True if the rows of a stream join may change below this node.
    pub(super) fn passes_changes(&self, node: &LogicalPlan) -> bool {
        match node {
            LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) | LogicalPlan::Unnest(_) => true,
            LogicalPlan::Filter(filter) if clocked::is_in(&filter.predicate) => false,
            LogicalPlan::Filter(_) | LogicalPlan::Projection(_) => {
                !ProcessingTime::is_called_by(node) && Bound::starts(node).is_empty()
            }
            LogicalPlan::Join(join) => self.stream_side(join).is_some(),
            _ => false,
        }
    }

    /// For a plain join with tables: the side that reads sources, unless the join pads it with nulls or only filters by it.
    pub(super) fn stream_side(&self, join: &Join) -> Option<usize> {
        use JoinType::{Inner, Left, LeftAnti, LeftMark, LeftSemi, Right, RightAnti, RightSemi};
        let reads_source = |side: &LogicalPlan| self.source_in(side).is_some();
        let (side, table) = match (
            reads_source(&join.left),
            reads_source(&join.right),
            join.join_type,
        ) {
            (true, false, Inner | Left | LeftSemi | LeftAnti | LeftMark) => (0, &join.right),
            (false, true, Inner | Right | RightSemi | RightAnti) => (1, &join.left),
            _ => return None,
        };
        let is_lookup = table.any_node(|node| Ok(window::is_looked_up(node)));
        (!is_lookup.unwrap_or(true)).then_some(side)
    }

    /// True for a plain join that would drop the events of a stream whose key the table lacks.
    ///
    /// A released event is judged by its ticket. Rows that have event time without one, such as closed windows, must stay in order, so they can't wait.
    pub(super) fn waits_for_rows(&self, join: &Join, sides: [&Fragment; 2]) -> bool {
        use JoinType::{Inner, LeftSemi, RightSemi};
        let drops = matches!(join.join_type, Inner | LeftSemi | RightSemi);
        let side = self
            .stream_side(join)
            .filter(|_| drops && self.edition >= Edition::Complete);
        let stream = side.map(|at| sides[at]).filter(|it| !it.growth.is_bounded);
        stream.is_some_and(
            |stream| match stream.ticket().map(|at| &stream.columns[at]) {
                Some(ticket) => ticket.is_null_free && ticket.stamp_trail.is_none(),
                None => stream.columns.iter().all(|it| it.trail().is_none()),
            },
        )
    }

    /// Notes a plain join that decides an event without a row for good, as an outer join does.
    pub(super) fn note_final_join(&mut self, join: &Join, sides: [&Fragment; 2]) {
        let stream = self.stream_side(join).map(|at| sides[at]);
        // With an aggregate above, the join is planned again, and follows its table.
        if self.edition >= Edition::Complete
            && self.stream_join != StreamJoin::Found
            && stream.is_some_and(|it| !it.growth.is_bounded)
        {
            (self.awaits_tables, self.needed) = (true, Edition::Complete);
        }
    }

    /// Plans a join that waits for its rows. Earlier joins get their own stages, so that events wait for one table, and by the whole key.
    pub(super) fn waiting_join(
        &mut self,
        plan: &LogicalPlan,
        join: &Join,
        (mut left, mut right): (Fragment, Fragment),
        pairs: Pairs,
    ) -> Result<Fragment, SqlError> {
        self.needed = Edition::Complete;
        if left.key.is_some() {
            left = self.cut(left)?;
        }
        if right.key.is_some() {
            right = self.cut(right)?;
        }
        let mut joined = self.join_by(plan, join.join_type, (left, right), pairs)?;
        for input in &mut joined.inputs {
            let is_table = self.relations[input.relation].growth.is_bounded;
            input.awaited = is_table.then_some(join.null_equality);
        }
        Ok(joined)
    }

    /// Stores the rows of a stream, so that it joins like a table. Equal rows share an entry.
    pub(super) fn stored(&mut self, stream: Fragment) -> Result<Fragment, SqlError> {
        let mut rows = stream.without_ticket()?;
        // The key of a stream can come again.
        rows.unique.clear();
        let names = rows.plan.schema().clone();
        let relation = self.finish(rows)?;
        self.relations[relation].growth = Growth {
            is_bounded: true,
            is_append_only: false,
        };
        self.read_again(relation, &names)
    }
}
