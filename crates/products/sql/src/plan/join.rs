//! Joins: which side keeps the other's key, and which one needs a stage of its own.

use std::sync::Arc;

use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::common::{Column as Name, JoinType, Result as PlanResult};
use datafusion::logical_expr::{Expr, Join, LogicalPlan, LogicalPlanBuilder};

use super::fragment::{Column, Fragment, Growth, Input, Origin, Share};
use super::missing_key::KeyPart;
use super::ttl::suggest_ttl;
use super::unsupported;
use super::walk::{Walker, failed, index_of};
use crate::error::SqlError;
use crate::meaning::Edition;

/// Columns of the left and right side that a join compares.
type Pairs = Vec<(usize, usize)>;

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
            false => self.join_by(plan, join.join_type, (left, right), pairs),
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
        if !self.is_stored_by(&left, &sides.0) {
            left = self.cut(left)?;
        }
        if !self.is_stored_by(&right, &sides.1) {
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
        let mut source = None;
        let found = side.apply(|node| {
            if let LogicalPlan::TableScan(scan) = node {
                let mut sources = self.relations.iter().filter(|it| !it.growth.is_bounded);
                source = source.or(sources.find(|it| it.name == scan.table_name.table()));
            }
            Ok(TreeNodeRecursion::Continue)
        });
        found.map_err(failed)?;
        source.map_or(Ok(()), |source| {
            let message = format!(
                "this join of a SOURCE would miss the records of SOURCE {} that come later",
                source.name
            );
            let hint = "declare the joining source as a TABLE with a PRIMARY KEY; or, to look up the totals so far, make them a view of their own";
            Err(SqlError::new(message).hint(hint))
        })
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

/// The columns that both sides are keyed by. If a column is compared twice, the plan still checks the second condition.
fn shared_key(left: &Fragment, right: &Fragment, used: &Pairs) -> Vec<(Origin, Origin)> {
    let mut key: Vec<(Origin, Origin)> = Vec::new();
    for (one, other) in used {
        let both = (
            left.columns[*one].source().cloned(),
            right.columns[*other].source().cloned(),
        );
        let is_new = |one: &Origin, other: &Origin| {
            key.iter()
                .all(|(left, right)| left != one && right != other)
        };
        if let (Some(one), Some(other)) = both
            && is_new(&one, &other)
        {
            key.push((one, other));
        }
    }
    key
}

fn joined(
    plan: &LogicalPlan,
    join_type: JoinType,
    (left, right): (Fragment, Fragment),
    pairs: &Pairs,
    used: &Pairs,
) -> Result<Fragment, SqlError> {
    let key = shared_key(&left, &right, used);
    let whole = |(one, other): &(Origin, Origin)| [&one[..], other].concat();
    let inputs = vec![left.plan.clone(), right.plan.clone()];
    let joined = plan.with_new_exprs(plan.expressions(), inputs);
    let joined = joined.map_err(failed)?;
    let joined = match &joined {
        LogicalPlan::Join(join) if !left.growth.is_bounded => in_order(join).map_err(failed)?,
        _ => joined,
    };
    let unique = unique(join_type, &left, &right, pairs);
    let missing = key_parts(join_type, &left, &right, pairs);
    let nullable = nullable_identity(join_type, &left, &right).unwrap_or_default();
    let (left_share, right_share) = shares(join_type);
    // With other conditions, some rows of a key can have a partner, and some not. Then a column that can be null isn't the key any more.
    let is_partial = matches!(plan, LogicalPlan::Join(join) if join.filter.is_some())
        || key.len() < pairs.len()
        || (join_type == JoinType::Full && pairs.len() > 1);
    let has_key = |share: Share| share == Share::Whole || !is_partial;
    let lefts = left.columns.iter().map(|column| {
        let same = |(one, _): &&(Origin, Origin)| column.source() == Some(one);
        let key = key.iter().find(same).map(whole);
        side_column(column, key.filter(|_| has_key(left_share)), left_share)
    });
    let rights = right.columns.iter().map(|column| {
        let same = |(_, other): &&(Origin, Origin)| column.source() == Some(other);
        let key = key.iter().find(same).map(whole);
        side_column(column, key.filter(|_| has_key(right_share)), right_share)
    });
    let mark = || std::iter::once(Column::default());
    let columns: Vec<Column> = match join_type {
        JoinType::LeftSemi | JoinType::LeftAnti => lefts.collect(),
        JoinType::RightSemi | JoinType::RightAnti => rights.collect(),
        JoinType::LeftMark => lefts.chain(mark()).collect(),
        JoinType::RightMark => rights.chain(mark()).collect(),
        _ => lefts.chain(rights).collect(),
    };
    let is_linear = linear(join_type);
    let inputs = |inputs: Vec<Input>, is_linear: bool| {
        inputs.into_iter().map(move |input| Input {
            is_linear: input.is_linear && is_linear,
            ..input
        })
    };
    let (lefts, rights) = (
        inputs(left.inputs, is_linear.0),
        inputs(right.inputs, is_linear.1),
    );
    let mut joined = Fragment {
        plan: joined,
        inputs: lefts.chain(rights).collect(),
        key: Some(key.iter().map(whole).collect()),
        columns,
        unique: Vec::new(),
        missing,
        ambiguous: [nullable, left.ambiguous, right.ambiguous].concat(),
        growth: Growth {
            is_bounded: left.growth.is_bounded && right.growth.is_bounded,
            is_append_only: !(left.growth.is_bounded && right.growth.is_bounded),
        },
        is_scan: false,
        is_tie_sensitive: left.is_tie_sensitive || right.is_tie_sensitive,
    };
    for unique in unique {
        joined.add_unique(unique);
    }
    Ok(joined)
}

/// Keeps the rows of the left side in their order. DataFusion does so only for the right side.
fn in_order(join: &Join) -> PlanResult<LogicalPlan> {
    if join.join_type == JoinType::LeftMark {
        return Ok(LogicalPlan::Join(join.clone()));
    }
    let on = join.on.iter();
    let swapped = Join::try_new(
        join.right.clone(),
        join.left.clone(),
        on.map(|(one, other)| (other.clone(), one.clone()))
            .collect(),
        join.filter.clone(),
        join.join_type.swap(),
        join.join_constraint,
        join.null_equality,
        false,
    )?;
    let columns = join.schema.iter().map(Expr::from);
    LogicalPlanBuilder::from(LogicalPlan::Join(swapped))
        .project(columns)?
        .build()
}

/// How much of the key the columns of each side have.
fn shares(join_type: JoinType) -> (Share, Share) {
    match join_type {
        JoinType::Left => (Share::Whole, Share::Right),
        JoinType::Right => (Share::Left, Share::Whole),
        JoinType::Full => (Share::Left, Share::Right),
        _ => (Share::Whole, Share::Whole),
    }
}

/// Whether a row of the result comes from one row of each side.
fn linear(join_type: JoinType) -> (bool, bool) {
    match join_type {
        JoinType::Inner => (true, true),
        JoinType::Left | JoinType::LeftSemi | JoinType::LeftAnti | JoinType::LeftMark => {
            (true, false)
        }
        JoinType::Right | JoinType::RightSemi | JoinType::RightAnti | JoinType::RightMark => {
            (false, true)
        }
        JoinType::Full => (false, false),
    }
}

fn side_column(column: &Column, key: Option<Origin>, share: Share) -> Column {
    let is_whole = share == Share::Whole;
    Column {
        origin: key.map(|origin| (origin, share)),
        constant: column.constant.clone().filter(|_| is_whole),
        is_null_free: column.is_null_free && is_whole,
        is_top_rank: column.is_top_rank,
        is_row_number: column.is_row_number && is_whole,
        time: column.time.filter(|_| is_whole),
        padded_time: column.padded_time,
        is_ticket: column.is_ticket,
        stamp_trail: column.stamp_trail,
        windows: column.windows.filter(|_| is_whole),
    }
}

/// The columns that identify the rows of both sides, if they can be null on both sides of a FULL JOIN.
///
/// Then a row of the left side without a partner and one of the right side can have the same key, in which everything is null. Example: the groups
/// without a status of two tables.
fn nullable_identity(
    join_type: JoinType,
    left: &Fragment,
    right: &Fragment,
) -> Option<Vec<String>> {
    let (lefts, rights) = (left.identity()?, right.identity()?);
    let has_value = |side: &Fragment, columns: &[usize]| {
        columns.iter().any(|at| side.columns[*at].is_null_free)
    };
    if join_type != JoinType::Full || has_value(left, lefts) || has_value(right, rights) {
        return None;
    }
    let names = lefts.iter().map(|at| left.name(*at));
    let names = names.chain(rights.iter().map(|at| right.name(*at)));
    Some(names.collect())
}

/// The sets of columns that identify a row of the result.
fn unique(
    join_type: JoinType,
    left: &Fragment,
    right: &Fragment,
    pairs: &Pairs,
) -> Vec<Vec<usize>> {
    let (lefts, rights): (Vec<usize>, Vec<usize>) = pairs.iter().copied().unzip();
    let shifted = |unique: &Vec<usize>| unique.iter().map(|at| at + left.columns.len()).collect();
    let has_one_left = left.is_unique_by(&lefts);
    let has_one_right = right.is_unique_by(&rights);
    let mut found: Vec<Vec<usize>> = Vec::new();
    match join_type {
        JoinType::LeftSemi | JoinType::LeftAnti | JoinType::LeftMark => return left.unique.clone(),
        JoinType::RightSemi | JoinType::RightAnti | JoinType::RightMark => {
            return right.unique.clone();
        }
        JoinType::Full if nullable_identity(join_type, left, right).is_some() => return found,
        _ => {}
    }
    if matches!(join_type, JoinType::Inner | JoinType::Left) && has_one_right {
        found.extend(left.unique.iter().cloned());
    }
    if matches!(join_type, JoinType::Inner | JoinType::Right) && has_one_left {
        found.extend(right.unique.iter().map(shifted));
    }
    if let (Some(one), Some(other)) = (left.identity(), right.identity()) {
        let other: Vec<usize> = shifted(other);
        found.push(one.iter().copied().chain(other).collect());
    }
    found
}

/// What would identify a row of the result. It follows the rules of [`unique`].
fn key_parts(
    join_type: JoinType,
    left: &Fragment,
    right: &Fragment,
    pairs: &Pairs,
) -> Vec<KeyPart> {
    let (lefts, rights): (Vec<usize>, Vec<usize>) = pairs.iter().copied().unzip();
    let (one, other) = (left.key_parts(), right.key_parts());
    let is_known = !one.is_empty() && !other.is_empty();
    let shifted = other
        .iter()
        .map(|part| part.clone().shifted(left.columns.len()));
    match join_type {
        JoinType::LeftSemi | JoinType::LeftAnti | JoinType::LeftMark => one,
        JoinType::RightSemi | JoinType::RightAnti | JoinType::RightMark => other,
        JoinType::Inner | JoinType::Left if right.is_unique_by(&rights) => one,
        JoinType::Inner | JoinType::Right if left.is_unique_by(&lefts) => shifted.collect(),
        _ if is_known => one.into_iter().chain(shifted).collect(),
        _ => Vec::new(),
    }
}
