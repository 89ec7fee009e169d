//! Rewrites the subqueries that don't use the outer row as joins with a single row.
//!
//! It runs after the optimizer, and each node keeps its columns. So other queries keep their plans, and stored views their state.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{Column, DFSchema, JoinConstraint, JoinType, NullEquality, Result};
use datafusion::functions_aggregate::expr_fn::{count, min};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::{conjunction, split_conjunction_owned};
use datafusion::logical_expr::{
    Aggregate, Expr, Filter, Join, LogicalPlan, Operator, Projection, ident, lit, when,
};
use mainstem_dialect::limits::COPIED_NODES_MAX;
use mainstem_dialect::meaning::Kernel;
use mainstem_dialect::tree::{PlanTree, Tree};
use mainstem_rows::schema::TopicSchema;
use mainstem_syntax::error::{SqlError, refusal};

use super::checks::OnlyValue;
use super::threshold::{Compared, reads_only};
use crate::plan::unsupported;

struct Lowering<'a> {
    topics: &'a BTreeMap<String, TopicSchema>,
    /// The columns that it has named so far.
    names: usize,
}

/// The different subqueries of some expressions, each with the column that replaces it.
type Found = Vec<(Arc<LogicalPlan>, String)>;

pub(in crate::plan) fn lower(
    plan: LogicalPlan,
    topics: &BTreeMap<String, TopicSchema>,
) -> Result<LogicalPlan> {
    let mut lowering = Lowering { topics, names: 0 };
    let lowered = plan.rewrite_up_with_subqueries(|node| {
        let columns = node.schema().clone();
        Ok(match lowering.node(&node)? {
            Some(lowered) => Transformed::yes(with_columns(lowered, &columns)?),
            None => Transformed::no(node),
        })
    });
    Ok(lowered?.data)
}

impl Lowering<'_> {
    fn node(&mut self, node: &LogicalPlan) -> Result<Option<LogicalPlan>> {
        let has_values = node.expressions().iter().any(has_value);
        match node {
            LogicalPlan::Filter(filter) if has_values => self.filter(filter).map(Some),
            LogicalPlan::Join(join) if has_values => self.join_conditions(join.clone()).map(Some),
            LogicalPlan::Join(join) if join.null_aware => self.not_in(join),
            LogicalPlan::Join(join) => self.exists(join),
            LogicalPlan::Projection(_)
            | LogicalPlan::Aggregate(_)
            | LogicalPlan::Window(_)
            | LogicalPlan::Sort(_)
                if has_values =>
            {
                self.expressions(node).map(Some)
            }
            LogicalPlan::Projection(projection) => as_semi_join(projection),
            _ => Ok(None),
        }
    }

    fn name(&mut self) -> String {
        self.names += 1;
        format!("$subquery {}", self.names)
    }

    /// Replaces subqueries by columns.
    fn extract(&mut self, expr: Expr, found: &mut Found) -> Result<Expr> {
        let replaced = expr.rewrite_down(|expr| {
            let Some(query) = value_query(&expr) else {
                return Ok(Transformed::no(expr));
            };
            if let Some((_, name)) = found.iter().find(|(known, _)| known == query) {
                return Ok(Transformed::yes(ident(name)));
            }
            let name = self.name();
            found.push((query.clone(), name.clone()));
            Ok(Transformed::yes(ident(name)))
        });
        Ok(replaced?.data)
    }

    /// Each condition with subqueries becomes a semi join. The others come first, so that fewer rows are stored.
    fn filter(&mut self, filter: &Filter) -> Result<LogicalPlan> {
        let conditions = split_conjunction_owned(filter.predicate.clone()).into_iter();
        let (with_values, plain): (Vec<_>, Vec<_>) = conditions.partition(has_value);
        let mut rows = filtered((*filter.input).clone(), conjunction(plain))?;
        for condition in with_values {
            let mut found = Found::new();
            let condition = self.extract(condition, &mut found)?;
            let Some(values) = values(found)? else {
                continue;
            };
            // A join under `state.ttl` can find its rows only by a key.
            let key = Compared::of(&condition, rows.schema(), values.schema());
            let (on, condition) = match key.filter(|key| key.operator == Operator::Eq) {
                Some(key) if self.reads_source(&values)? => (vec![(key.left, key.right)], None),
                _ => (Vec::new(), Some(condition)),
            };
            rows = join(JoinType::LeftSemi, [rows, values], on, condition)?;
        }
        Ok(rows)
    }

    fn reads_source(&self, plan: &LogicalPlan) -> Result<bool> {
        let is_source = |name: &str| self.topics.get(name).is_some_and(|topic| !topic.is_table());
        plan.any_node(|node| {
            Ok(matches!(node, LogicalPlan::TableScan(scan) if is_source(scan.table_name.table())))
        })
    }

    /// For a node with one input.
    fn expressions(&mut self, node: &LogicalPlan) -> Result<LogicalPlan> {
        let (names, mut found) = (NamePreserver::new(node), Found::new());
        let mut replaced = Vec::new();
        for expr in node.expressions() {
            let name = names.save(&expr);
            let expr = self.extract(expr, &mut found)?;
            replaced.push(if matches!(node, LogicalPlan::Sort(_)) {
                expr
            } else {
                name.restore(expr)
            });
        }
        node.with_new_exprs(replaced, vec![beside(node.inputs()[0], found)?])
    }

    fn join_conditions(&mut self, join: Join) -> Result<LogicalPlan> {
        let (mut lefts, mut rights, mut on) = (Found::new(), Found::new(), Vec::new());
        for (left, right) in join.on {
            on.push((
                self.extract(left, &mut lefts)?,
                self.extract(right, &mut rights)?,
            ));
        }
        let conditions = join.filter.into_iter().flat_map(split_conjunction_owned);
        let (after, inside): (Vec<_>, Vec<_>) = conditions
            .partition(|condition| join.join_type == JoinType::Inner && has_value(condition));
        let inside = conjunction(inside)
            .map(|condition| self.extract(condition, &mut lefts))
            .transpose()?;
        let (left, right) = (
            beside(&join.left, lefts)?.into(),
            beside(&join.right, rights)?.into(),
        );
        let joined = Join::try_new(
            left,
            right,
            on,
            inside,
            join.join_type,
            join.join_constraint,
            join.null_equality,
            join.null_aware,
        )?;
        let plan = filtered(LogicalPlan::Join(joined), conjunction(after))?;
        Ok(self.node(&plan)?.unwrap_or(plan))
    }

    /// `x NOT IN (values)` is an anti join with one more condition, `(x IS NOT NULL) >= least`:
    ///
    /// | values | `least` | passes |
    /// |---|---|---|
    /// | none | false | every row |
    /// | some, without NULL | true | rows with an `x` |
    /// | with a NULL | NULL | no row |
    fn not_in(&mut self, search: &Join) -> Result<Option<LogicalPlan>> {
        let ([(sought, value)], None, JoinType::LeftAnti) =
            (&search.on[..], &search.filter, search.join_type)
        else {
            return Ok(None);
        };
        let mut nodes = 0;
        search.right.walk(|_| {
            nodes += 1;
            Ok(TreeNodeRecursion::Continue)
        })?;
        // The subquery is planned twice, so each level of nesting doubles the plan.
        if nodes > COPIED_NODES_MAX {
            return Err(refusal(
                SqlError::new("this NOT IN has too many subqueries inside it")
                    .hint("use NOT EXISTS"),
            ));
        }
        let name = self.name();
        let counts = counted(&search.right, Some(count(value.clone()).alias("values")))?;
        let least = when(
            ident("rows").eq(ident("values")),
            ident("rows").gt(lit(0_i64)),
        )
        .end()?;
        let least = projected(counts, vec![least.alias(&name)])?;
        let unmatched = LogicalPlan::Join(Join {
            null_aware: false,
            ..search.clone()
        });
        let condition = sought.clone().is_not_null().gt_eq(ident(name));
        join(
            JoinType::LeftSemi,
            [unmatched, least],
            Vec::new(),
            Some(condition),
        )
        .map(Some)
    }

    /// If an `EXISTS` compares nothing, one row can stand for all that it finds.
    fn exists(&mut self, search: &Join) -> Result<Option<LogicalPlan>> {
        let mark = search
            .schema
            .columns()
            .pop()
            .filter(|_| search.join_type == JoinType::LeftMark);
        let marked = |rows: LogicalPlan, mark: Column, is_found: Expr| {
            let columns = search.left.schema().iter().map(Expr::from);
            let columns = columns.chain([is_found.alias_qualified(mark.relation, mark.name)]);
            projected(rows, columns.collect())
        };
        let rows = (*search.left).clone();
        // A NOT IN has asked for the NULLs of a column that has none.
        if let (Some(mark), LogicalPlan::EmptyRelation(found)) = (&mark, &*search.right)
            && !found.produce_one_row
        {
            return marked(rows, mark.clone(), lit(false)).map(Some);
        }
        let conditions = search
            .filter
            .iter()
            .cloned()
            .flat_map(split_conjunction_owned);
        let (inner, outer): (Vec<_>, Vec<_>) =
            conditions.partition(|condition| reads_only(condition, search.right.schema()));
        if !matches!(
            search.join_type,
            JoinType::LeftSemi | JoinType::LeftAnti | JoinType::LeftMark
        ) || !search.on.is_empty()
            || !outer
                .iter()
                .all(|condition| reads_only(condition, search.left.schema()))
        {
            return Ok(None);
        }
        let name = self.name();
        let found = filtered((*search.right).clone(), conjunction(inner))?;
        let any = projected(
            counted(&found.into(), None)?,
            vec![ident("rows").gt(lit(0_i64)).alias(&name)],
        )?;
        let is_found = outer
            .into_iter()
            .fold(ident(name), |any, more| any.and(more.is_true()));
        let sides = [rows, any];
        Ok(Some(match (mark, search.join_type) {
            (Some(mark), _) => marked(
                join(JoinType::Inner, sides, Vec::new(), None)?,
                mark,
                is_found,
            )?,
            (_, JoinType::LeftAnti) => {
                join(JoinType::LeftSemi, sides, Vec::new(), Some(!is_found))?
            }
            _ => join(JoinType::LeftSemi, sides, Vec::new(), Some(is_found))?,
        }))
    }
}

/// `SELECT a.x FROM a, totals WHERE a.x > totals.average` only chooses rows of `a`, as a subquery would.
fn as_semi_join(projection: &Projection) -> Result<Option<LogicalPlan>> {
    let LogicalPlan::Join(inner) = &*projection.input else {
        return Ok(None);
    };
    let only_chooses = inner.join_type == JoinType::Inner
        && inner.on.is_empty()
        && has_one_row(&inner.right)
        && projection
            .expr
            .iter()
            .all(|expr| reads_only(expr, inner.left.schema()));
    let rewrite = || {
        let sides = [(*inner.left).clone(), (*inner.right).clone()];
        projected(
            join(JoinType::LeftSemi, sides, Vec::new(), inner.filter.clone())?,
            projection.expr.clone(),
        )
    };
    only_chooses.then(rewrite).transpose()
}

fn value_query(expr: &Expr) -> Option<&Arc<LogicalPlan>> {
    match expr {
        Expr::ScalarSubquery(query) if query.outer_ref_columns.is_empty() => Some(&query.subquery),
        _ => None,
    }
}

fn has_value(expr: &Expr) -> bool {
    expr.any_node(|part| Ok(value_query(part).is_some()))
        .unwrap_or(false)
}

/// True if a plan has exactly one row, unless it can't be computed.
pub(super) fn has_one_row(plan: &LogicalPlan) -> bool {
    let keeps_rows = match plan {
        LogicalPlan::Aggregate(totals) => return totals.group_expr.is_empty(),
        LogicalPlan::Join(join) => {
            join.join_type == JoinType::Inner && join.on.is_empty() && join.filter.is_none()
        }
        _ => matches!(
            plan,
            LogicalPlan::Projection(_) | LogicalPlan::SubqueryAlias(_)
        ),
    };
    keeps_rows && plan.inputs().into_iter().all(has_one_row)
}

/// One row with the value of a subquery. It is NULL if the subquery has no row.
fn value(query: Arc<LogicalPlan>, name: &str) -> Result<LogicalPlan> {
    let column = Expr::from(query.schema().qualified_field(0));
    if has_one_row(&query) {
        return projected(Arc::unwrap_or_clone(query), vec![column.alias(name)]);
    }
    let data_type = query.schema().field(0).data_type().clone();
    if data_type.is_nested() {
        let error = unsupported("a subquery whose value is an ARRAY, ROW or MAP");
        return Err(refusal(
            error.hint("select one of its parts, or use a JOIN"),
        ));
    }
    let only = OnlyValue.call(vec![ident("value"), ident("rows")], data_type);
    projected(
        counted(&query, Some(min(column).alias("value")))?,
        vec![only.alias(name)],
    )
}

/// One row with all values, so that the rows that use them are stored only once.
fn values(found: Found) -> Result<Option<LogicalPlan>> {
    let rows = found.into_iter().map(|(query, name)| value(query, &name));
    rows.reduce(|all, next| join(JoinType::Inner, [all?, next?], Vec::new(), None))
        .transpose()
}

/// Appends the values to each row.
fn beside(rows: &LogicalPlan, found: Found) -> Result<LogicalPlan> {
    match values(found)? {
        // A SELECT without FROM.
        Some(values) if matches!(rows, LogicalPlan::EmptyRelation(rows) if rows.produce_one_row) => {
            Ok(values)
        }
        Some(values) => join(JoinType::Inner, [rows.clone(), values], Vec::new(), None),
        None => Ok(rows.clone()),
    }
}

/// An aggregate whose first column is `rows`.
fn counted(input: &Arc<LogicalPlan>, more: Option<Expr>) -> Result<LogicalPlan> {
    let calls = [count(lit(1_i64)).alias("rows")].into_iter().chain(more);
    Aggregate::try_new(input.clone(), Vec::new(), calls.collect()).map(LogicalPlan::Aggregate)
}

pub(super) fn join(
    kind: JoinType,
    [left, right]: [LogicalPlan; 2],
    on: Vec<(Expr, Expr)>,
    condition: Option<Expr>,
) -> Result<LogicalPlan> {
    let nulls = NullEquality::NullEqualsNothing;
    Join::try_new(
        left.into(),
        right.into(),
        on,
        condition,
        kind,
        JoinConstraint::On,
        nulls,
        false,
    )
    .map(LogicalPlan::Join)
}

fn filtered(input: LogicalPlan, condition: Option<Expr>) -> Result<LogicalPlan> {
    match condition {
        Some(condition) => Filter::try_new(condition, input.into()).map(LogicalPlan::Filter),
        None => Ok(input),
    }
}

fn projected(input: LogicalPlan, columns: Vec<Expr>) -> Result<LogicalPlan> {
    Projection::try_new(columns, input.into()).map(LogicalPlan::Projection)
}

fn with_columns(plan: LogicalPlan, wanted: &DFSchema) -> Result<LogicalPlan> {
    match plan.schema().columns() == wanted.columns() {
        true => Ok(plan),
        false => projected(plan, wanted.iter().map(Expr::from).collect()),
    }
}
