//! Joins: which side keeps the other's key, and which one needs a stage of its own.

use std::sync::Arc;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Column as Name, JoinType};
use datafusion::logical_expr::{Expr, Join, LogicalPlan, LogicalPlanBuilder};
use mainstem_dialect::meaning::Edition;
use mainstem_dialect::tree::Tree;
use mainstem_syntax::error::SqlError;

use super::fragment::Fragment;
use super::joined::{Pairs, joined, linear};
use super::stream_joins::StreamJoin;
use super::ttl::suggest_ttl;
use super::unsupported;
use super::walk::{Relation, Walker, failed, index_of};

/// The start of the names of columns that [`with_plain_keys`] adds.
const JOINED_BY: &str = "joined by";

impl Walker {
    pub(super) fn join(&mut self, plan: &LogicalPlan, join: &Join) -> Result<Fragment, SqlError> {
        if join.null_aware {
            let hint = "use NOT EXISTS, or LEFT ANTI JOIN";
            return Err(unsupported("this NOT IN").hint(hint));
        }
        if let Some(rewritten) = with_plain_keys(join)? {
            return self.walk(&rewritten);
        }
        let (mut left, mut right) = (self.walk(&join.left)?, self.walk(&join.right)?);
        if !left.growth.is_bounded && !right.growth.is_bounded {
            // It refuses before it adds a stage.
            return match self.interval_join(join, left.clone(), right.clone()) {
                Err(_) if self.ttl.is_some() => self.retained_join(join, left, right),
                planned => planned,
            };
        }
        let stream = [&mut left, &mut right]
            .into_iter()
            .find(|it| !it.growth.is_bounded);
        // Under state.ttl, a stream whose rows change has its own join.
        if let Some(stream) = stream.filter(|it| it.growth.is_append_only || self.ttl.is_none()) {
            match self.stream_join {
                StreamJoin::Once | StreamJoin::Found => {}
                StreamJoin::Searching => self.stream_join = StreamJoin::Found,
                StreamJoin::Stored => *stream = self.stored(stream.clone())?,
                StreamJoin::Retained => return self.retained_join(join, left, right),
            }
        }
        match check_streams(join.join_type, &left, &right)
            .and_then(|()| self.check_lookup(join, &left, &right))
        {
            Err(_) if self.ttl.is_some() => return self.retained_join(join, left, right),
            checked => checked.map_err(suggest_ttl)?,
        }
        let sides = [&mut left, &mut right].into_iter();
        sides
            .filter(|side| side.growth.is_bounded)
            .for_each(Fragment::drop_time);
        let (schemas, mut pairs) = (
            (left.plan.schema().clone(), right.plan.schema().clone()),
            Pairs::new(),
        );
        for (one, other) in &join.on {
            let pair = (index_of(&schemas.0, one), index_of(&schemas.1, other));
            if let (Some(left), Some(right)) = pair {
                pairs.push((left, right));
            }
        }
        match pairs.is_empty() {
            true => self.join_single(join, left, right),
            false if self.waits_for_rows(join, [&left, &right]) => {
                self.waiting_join(plan, join, (left, right), pairs)
            }
            false => {
                self.note_final_join(join, [&left, &right]);
                self.join_by(plan, join.join_type, (left, right), pairs)
            }
        }
    }

    /// Gives both sides the same key, and joins them.
    pub(super) fn join_by(
        &mut self,
        plan: &LogicalPlan,
        join_type: JoinType,
        (mut left, mut right): (Fragment, Fragment),
        pairs: Pairs,
    ) -> Result<Fragment, SqlError> {
        let sides: (Vec<usize>, Vec<usize>) = pairs.iter().copied().unzip();
        if must_cut(&left, &sides.0) {
            left = self.cut(left)?;
        }
        if must_cut(&right, &sides.1) {
            right = self.cut(right)?;
        }
        let mut used = keyed_pairs(&left, &right, &pairs);
        if used.is_none() {
            right = self.cut(right)?;
            used = keyed_pairs(&left, &right, &pairs);
        }
        let used = used.unwrap_or(pairs.clone());
        // A stage that stores the rows itself shouldn't store those that a filter removes.
        let sides: (Vec<usize>, Vec<usize>) = used.iter().copied().unzip();
        let (is_linear, are_stored) = (
            linear(join_type),
            left.growth.is_bounded && right.growth.is_bounded,
        );
        // One stored row can stand for the others only if no filter follows.
        let hides_witness = |side: &Fragment, columns: &[usize], is_linear: bool| {
            are_stored
                && !is_linear
                && !side.is_scan
                && side.key.is_none()
                && !side.is_unique_by(columns)
        };
        if !self.is_stored_by(&left, &sides.0)
            || (hides_witness(&left, &sides.0, is_linear.0) && self.takes_new_stage())
        {
            left = self.cut(left)?;
        }
        if !self.is_stored_by(&right, &sides.1)
            || (hides_witness(&right, &sides.1, is_linear.1) && self.takes_new_stage())
        {
            right = self.cut(right)?;
        }
        joined(plan, join_type, (left, right), &pairs, &used)
    }

    /// Refuses to look up rows that are computed from a SOURCE. Nothing makes its records come before those that look them up.
    fn check_lookup(&self, join: &Join, left: &Fragment, right: &Fragment) -> Result<(), SqlError> {
        let side = match (left.growth.is_bounded, right.growth.is_bounded) {
            _ if self.edition == Edition::DataFusion => return Ok(()),
            (true, false) => &join.left,
            (false, true) => &join.right,
            _ => return Ok(()),
        };
        self.source_in(side).map_or(Ok(()), |source| {
            let message = format!(
                "this join of a SOURCE would miss the records of SOURCE {} that come later",
                source.name
            );
            let hint = "declare the joining source as a TABLE with a PRIMARY KEY; or, to look up the totals so far, make them a view of their own";
            Err(SqlError::new(message).hint(hint))
        })
    }

    /// A SOURCE that a plan reads.
    pub(super) fn source_in(&self, plan: &LogicalPlan) -> Option<&Relation> {
        let mut source = None;
        // The closure never fails, so the walk can't either.
        let _ = plan.walk(|node| {
            if let LogicalPlan::TableScan(scan) = node {
                let mut sources = self.relations.iter().filter(|it| !it.growth.is_bounded);
                source = source.or(sources.find(|it| it.name == scan.table_name.table()));
            }
            Ok(TreeNodeRecursion::Continue)
        });
        source
    }

    /// True if a fragment has a key already, or if it reads a TABLE that can be stored by these columns.
    pub(super) fn is_stored_by(&self, side: &Fragment, columns: &[usize]) -> bool {
        let [input] = &side.inputs[..] else {
            return side.key.is_some();
        };
        let relation = &self.relations[input.relation];
        let is_in_primary_key = |at: &usize| {
            let column = side.columns[*at].source().and_then(|origin| origin.first());
            let column = column.and_then(|column| input.columns.get(*column));
            let identity = relation.identity.iter().flatten();
            column.is_some_and(|column| identity.clone().any(|at| at == column))
        };
        side.key.is_some()
            || side.is_scan
            || !relation.growth.is_bounded
            || (!relation.topic_columns.is_empty() && columns.iter().all(is_in_primary_key))
    }
}

/// Joins expressions by adding them as columns to both sides.
fn with_plain_keys(join: &Join) -> Result<Option<LogicalPlan>, SqlError> {
    let is_plain = |expr: &Expr| matches!(expr, Expr::Column(_));
    if join
        .on
        .iter()
        .all(|(left, right)| is_plain(left) && is_plain(right))
    {
        return Ok(None);
    }
    let mut on = Vec::new();
    let (mut left, mut right) = (Vec::new(), Vec::new());
    for (at, (one, other)) in join.on.iter().enumerate() {
        let plain = |expr: &Expr, side: &str, added: &mut Vec<Expr>| {
            if is_plain(expr) {
                return expr.clone();
            }
            let name = format!("{JOINED_BY} {side} {at}");
            added.push(expr.clone().alias(&name));
            Expr::Column(Name::new_unqualified(name))
        };
        on.push((
            plain(one, "left", &mut left),
            plain(other, "right", &mut right),
        ));
    }
    let extended = |side: &LogicalPlan, added: Vec<Expr>| {
        let all = side.schema().iter().map(Expr::from).chain(added);
        LogicalPlanBuilder::from(side.clone()).project(all)?.build()
    };
    let build = || {
        let joined = Join::try_new(
            Arc::new(extended(&join.left, left)?),
            Arc::new(extended(&join.right, right)?),
            on,
            join.filter.clone(),
            join.join_type,
            join.join_constraint,
            join.null_equality,
            false,
        )?;
        let all = join.schema.iter().map(Expr::from);
        LogicalPlanBuilder::from(LogicalPlan::Join(joined))
            .project(all)?
            .build()
    };
    build().map(Some).map_err(failed)
}

/// The expression that [`with_plain_keys`] has replaced by this column, or else the column.
pub(super) fn key_expression(side: &LogicalPlan, column: &Expr) -> Expr {
    let added = column
        .try_as_col()
        .filter(|column| column.name.starts_with(JOINED_BY));
    let at = added.and_then(|column| side.schema().maybe_index_of_column(column));
    match (side, at) {
        (LogicalPlan::Projection(projection), Some(at)) => projection.expr[at].clone().unalias(),
        _ => column.clone(),
    }
}

/// The name of a side in the query.
pub(super) fn table_name(side: &Fragment) -> String {
    let table = side.plan.schema().iter().find_map(|(table, _)| table);
    table.map_or("it", |table| table.table()).to_owned()
}

/// A SOURCE that joins a TABLE isn't stored, so it can only look up rows.
fn check_streams(join_type: JoinType, left: &Fragment, right: &Fragment) -> Result<(), SqlError> {
    let remedy =
        |side: &Fragment| format!("declare {} as a TABLE with a PRIMARY KEY", table_name(side));
    let (source, keeps) = match (left.growth.is_bounded, right.growth.is_bounded) {
        (true, true) => return Ok(()),
        (false, _) => {
            let others = [JoinType::Right, JoinType::RightSemi, JoinType::RightAnti];
            (left, !others.contains(&join_type))
        }
        (true, false) => (
            right,
            matches!(
                join_type,
                JoinType::Inner | JoinType::Right | JoinType::RightSemi | JoinType::RightAnti
            ),
        ),
    };
    if !keeps || matches!(join_type, JoinType::Full | JoinType::RightMark) {
        let message = format!(
            "this join would store all rows of SOURCE {}",
            table_name(source)
        );
        return Err(SqlError::new(message).hint(remedy(source)));
    }
    if !source.growth.is_append_only {
        let message =
            "joining a UNION of sources and tables isn't supported in a materialized view";
        return Err(SqlError::new(message).hint("join each of them, and then combine the results"));
    }
    Ok(())
}

/// Whether a side needs a stage of its own, because the join doesn't compare its whole key, or compares computed columns.
fn must_cut(side: &Fragment, compared: &[usize]) -> bool {
    match side.key {
        Some(_) => !side.key_is_in(compared),
        None => compared
            .iter()
            .any(|at| side.columns[*at].source().is_none()),
    }
}

/// The pairs that form the key of the join. `None` if the sides have different keys.
fn keyed_pairs(left: &Fragment, right: &Fragment, pairs: &Pairs) -> Option<Pairs> {
    let is_key = |side: &Fragment, at: usize| {
        let origin = side.columns[at].source();
        let key = side.key.as_ref();
        origin.is_some_and(|origin| key.is_none_or(|key| key.contains(origin)))
    };
    let used = pairs.iter().copied();
    let used: Pairs = used
        .filter(|(one, other)| is_key(left, *one) && is_key(right, *other))
        .collect();
    let (lefts, rights): (Vec<usize>, Vec<usize>) = used.iter().copied().unzip();
    let is_whole =
        |side: &Fragment, columns: &[usize]| side.key.is_none() || side.key_is_in(columns);
    (!used.is_empty() && is_whole(left, &lefts) && is_whole(right, &rights)).then_some(used)
}
