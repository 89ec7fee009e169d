//! Applies the rules of [domains](mainstem_rows::schema::Domain), which DataFusion takes for their base types.
//!
//! This pass follows each domain from its table or cast to the result. Where such values are compared, it compares their keys instead.
//! Example: for a `CITEXT`, `GROUP BY mail` becomes `GROUP BY key(mail)`, and `min(mail)` stands for each group.
//!
//! Invariant: a plan without a domain stays as it is, so the states of stored views keep their meaning.

mod calls;
mod comparisons;
mod distinct_lists;
mod expressions;
mod groups;
mod keys;
mod long_numbers;
mod long_sum;
mod markers;
mod numbers;
mod texts;

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{Column, DFSchema, Result};
use datafusion::execution::SessionState;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{
    Distinct, DistinctOn, Expr, Join, JoinConstraint, LogicalPlan, LogicalPlanBuilder, SortExpr,
};
use datafusion::prelude::SessionContext;
use datafusion::sql::sqlparser::ast;
use mainstem_rows::schema::{self, ColumnType, Domain};
use mainstem_rows::shape::element_type;

use self::comparisons::{Known, Operand, compare, shared_type};
pub use self::groups::representatives;
use self::keys::Purpose;
pub use self::long_numbers::{LONG_AVERAGE, LONG_SUM};
pub use self::long_sum::LongSum;
pub(crate) use self::markers::TextOperators;
pub use self::markers::mark_domains;
pub(super) use self::markers::{install, respell};
use self::numbers::Retyped;
use super::kernel::Kernel;
use super::times::TIMESTAMP;
use super::zoned::local_type;
use crate::tree::{PlanTree, Tree};

/// For each column of a plan, its type. `None` if Arrow's says all.
pub type ResultTypes = Vec<Option<ColumnType>>;

/// By table and column.
#[derive(Debug, Default)]
struct DeclaredDomains(BTreeMap<String, BTreeMap<String, ColumnType>>);

#[derive(Clone)]
struct Typer<'a> {
    declared: &'a DeclaredDomains,
    /// The columns so far. A later one replaces an earlier one with the same name.
    seen: BTreeMap<Column, ColumnType>,
    /// The columns of each recursive query so far, by its name.
    recursive: BTreeMap<String, ResultTypes>,
    /// True if the session has a time zone. See [`super::zoned`].
    marks_local_times: bool,
}

/// Tells a planner the columns of its tables.
pub fn declare_domains<'a>(
    context: &SessionContext,
    tables: impl IntoIterator<Item = (&'a str, &'a [schema::Column])>,
) {
    let mut declared = DeclaredDomains::default();
    for (table, columns) in tables {
        for column in columns {
            if column.column_type != column.column_type.base() {
                let own = declared.0.entry(table.to_owned()).or_default();
                own.insert(column.name.clone(), column.column_type.clone());
            }
        }
    }
    let state = context.state_ref();
    state.write().config_mut().set_extension(Arc::new(declared));
}

/// A planner that takes `sum` and its like of a BIGNUMERIC. `None` if the query can't have one.
pub(super) fn for_long_numbers(state: &SessionState, query: &ast::Query) -> Option<SessionState> {
    let long = ColumnType::from(Domain::Numeric);
    let declared = state.config().get_extension::<DeclaredDomains>();
    let mut types = declared
        .iter()
        .flat_map(|it| it.0.values())
        .flat_map(BTreeMap::values);
    let is_declared =
        types.any(|it| *it == long || matches!(it, ColumnType::Array(items) if **items == long));
    (is_declared || markers::has_cast(query, &Domain::Numeric))
        .then(|| long_numbers::lenient(state).ok())?
}

pub(super) fn correct(
    state: &SessionState,
    plan: LogicalPlan,
    marks_local_times: bool,
) -> Result<(LogicalPlan, ResultTypes)> {
    let declared = state.config().get_extension::<DeclaredDomains>();
    let declared = declared.unwrap_or_default();
    if declared.0.is_empty() && !has_marker(&plan)? {
        let types = vec![None; plan.schema().fields().len()];
        return Ok((plan, types));
    }
    let typer = Typer {
        declared: &declared,
        seen: BTreeMap::new(),
        recursive: BTreeMap::new(),
        marks_local_times,
    };
    let (plan, types) = typer.clone().plan(plan)?;
    // Otherwise the session's zone would turn them into instants.
    let plan = typer.with_local_times_as(plan, &types, &TIMESTAMP)?;
    let is_shown = |it: &ColumnType| *it != it.base() && *it != Domain::Collated("C".into()).into();
    let types = types.into_iter().map(|it| it.filter(is_shown));
    Ok((plan, types.collect()))
}

fn has_marker(plan: &LogicalPlan) -> Result<bool> {
    let until = |is_found: bool| match is_found {
        true => TreeNodeRecursion::Stop,
        false => TreeNodeRecursion::Continue,
    };
    let walked = plan.walk_with_subqueries(|node| {
        node.walk_expressions(|expr| expr.any_node(|it| Ok(markers::is_marker(it))).map(until))
    })?;
    Ok(walked == TreeNodeRecursion::Stop)
}

/// Changes some columns of a plan. All keep their names.
fn with_columns(
    plan: LogicalPlan,
    mut each: impl FnMut(usize, Expr) -> Option<Expr>,
) -> Result<LogicalPlan> {
    let (mut columns, mut is_changed) = (Vec::new(), false);
    for (at, (table, field)) in plan.schema().iter().enumerate() {
        let column = Expr::from((table, field));
        let changed = each(at, column.clone());
        is_changed |= changed.is_some();
        columns.push(changed.map_or(column, |it| {
            it.alias_qualified(table.cloned(), field.name())
        }));
    }
    match is_changed {
        true => LogicalPlanBuilder::from(plan).project(columns)?.build(),
        false => Ok(plan),
    }
}

impl Typer<'_> {
    fn plan(mut self, plan: LogicalPlan) -> Result<(LogicalPlan, ResultTypes)> {
        let mut stack: Vec<ResultTypes> = Vec::new();
        // A recursive term reads the columns of the first term, which comes before it. That is known by its schema.
        let mut first_terms = Vec::new();
        plan.walk_with_subqueries(|node| {
            if let LogicalPlan::RecursiveQuery(query) = node {
                first_terms.push((query.static_term.schema().clone(), query.name.clone()));
            }
            Ok(TreeNodeRecursion::Continue)
        })?;
        let plan = plan.rewrite_up(|node| {
            let term = first_terms
                .iter()
                .find(|it| Arc::ptr_eq(&it.0, node.schema()));
            let inputs = stack.split_off(stack.len() - node.inputs().len());
            for (input, types) in node.inputs().into_iter().zip(&inputs) {
                self.note(input.schema(), types);
            }
            let (mut node, types) = self.node(node, inputs)?;
            // DataFusion has taken a column such as `coalesce(price, 0)` for a number.
            if types.contains(&Some(Domain::Numeric.into())) {
                node = node.recompute_schema()?;
            }
            // The right side of a LATERAL join names these.
            self.note(node.schema(), &types);
            if let LogicalPlan::RecursiveQuery(query) = &node {
                self.recursive.remove(&query.name);
            }
            self.recursive
                .extend(term.map(|it| (it.1.clone(), types.clone())));
            stack.push(types);
            Ok(Transformed::yes(node))
        })?;
        Ok((plan.data, stack.pop().unwrap_or_default()))
    }

    fn note(&mut self, schema: &DFSchema, types: &ResultTypes) {
        for (column, found) in schema.columns().into_iter().zip(types) {
            match found {
                Some(found) => self.seen.insert(column, found.clone()),
                None => self.seen.remove(&column),
            };
        }
    }

    /// The types of the columns that a node passes on from its inputs.
    fn passed(&self, schema: &DFSchema) -> ResultTypes {
        let columns = schema.columns().into_iter();
        columns.map(|it| self.seen.get(&it).cloned()).collect()
    }

    fn node(
        &self,
        mut node: LogicalPlan,
        mut inputs: Vec<ResultTypes>,
    ) -> Result<(LogicalPlan, ResultTypes)> {
        let (names, schema) = (NamePreserver::new(&node), merge_schema(&node.inputs()));
        let mut types = self.passed(node.schema());
        match &mut node {
            LogicalPlan::TableScan(scan)
                if let Some(own) = self
                    .recursive
                    .get(scan.table_name.table())
                    .filter(|it| it.len() == types.len()) =>
            {
                types.clone_from(own);
            }
            LogicalPlan::TableScan(scan) => {
                let own = self.declared.0.get(scan.table_name.table());
                let fields = scan.projected_schema.fields().iter();
                types = fields.map(|it| own?.get(it.name()).cloned()).collect();
                node = self.with_local_times_as(node, &types, &local_type())?;
            }
            LogicalPlan::Projection(projection) => {
                for (expr, own) in projection.expr.iter_mut().zip(&mut types) {
                    *own = self.named(expr, &names, &schema)?.column_type;
                }
            }
            LogicalPlan::Aggregate(aggregate) => return self.aggregate(aggregate.clone(), &names),
            LogicalPlan::Window(window) => return self.window(window.clone(), &names),
            LogicalPlan::Distinct(Distinct::All(input)) => {
                if let Some(grouped) = groups::distinct(input, &types)? {
                    node = grouped;
                }
            }
            LogicalPlan::Distinct(Distinct::On(on)) => types = self.distinct_on(on, &names)?,
            LogicalPlan::Sort(sort) => self.sort(&mut sort.expr, &schema)?,
            LogicalPlan::Join(join) => self.join(join, &schema)?,
            LogicalPlan::Union(union) => {
                long_numbers::unite(union, &mut inputs)?;
                types = united(&union.inputs, &inputs);
            }
            LogicalPlan::SubqueryAlias(_) | LogicalPlan::RecursiveQuery(_) => {
                types = inputs.swap_remove(0);
            }
            LogicalPlan::Unnest(unnest) => {
                let fields = unnest.schema.fields().iter();
                types = (fields.zip(&unnest.dependency_indices))
                    .map(|(field, at)| unnested(inputs[0].get(*at)?.as_ref()?, field.data_type()))
                    .collect();
            }
            _ => {
                let each = |mut expr: Expr| {
                    self.named(&mut expr, &names, &schema)?;
                    Ok(Transformed::yes(expr))
                };
                node = node.rewrite_expressions(each)?.data;
            }
        }
        Ok((node, types))
    }

    /// Rewrites an expression that keeps its name.
    fn named(&self, expr: &mut Expr, names: &NamePreserver, schema: &DFSchema) -> Result<Known> {
        let name = names.save(expr);
        let known = self.expression(expr, schema)?;
        *expr = name.restore(std::mem::take(expr));
        Ok(known)
    }

    fn keyed(&self, value: &mut Expr, purpose: Purpose, schema: &DFSchema) -> Result<()> {
        let known = &self.expression(value, schema)?;
        if let (Some(ColumnType::Array(element)), Purpose::Sort) = (&known.column_type, purpose)
            && let Some(key) = element.domain().and_then(|it| keys::Key::of(it, purpose))
        {
            let texts = DataType::new_list(DataType::Utf8, true);
            *value = texts::TextMap::Key(key).call(std::mem::take(value), texts);
        }
        keys::apply(value, known.domain(), purpose).map(drop)
    }

    fn sort(&self, sorts: &mut [SortExpr], schema: &DFSchema) -> Result<()> {
        let mut sorts = sorts.iter_mut();
        sorts.try_for_each(|it| self.keyed(&mut it.expr, Purpose::Sort, schema))
    }

    fn distinct_on(&self, distinct: &mut DistinctOn, names: &NamePreserver) -> Result<ResultTypes> {
        let schema = distinct.input.schema();
        for key in &mut distinct.on_expr {
            self.keyed(key, Purpose::Equality, schema)?;
        }
        if let Some(sorts) = &mut distinct.sort_expr {
            // The order of the groups doesn't decide which row each keeps, but a view must see that they come first.
            let count = distinct.on_expr.len().min(sorts.len());
            let (groups, rest) = sorts.split_at_mut(count);
            for group in groups {
                let mut key = group.expr.clone();
                let known = self.expression(&mut key, schema)?;
                let purpose = match known.domain().is_some_and(Domain::has_loose_equality) {
                    true => Purpose::Equality,
                    false => Purpose::Sort,
                };
                self.keyed(&mut group.expr, purpose, schema)?;
            }
            self.sort(rest, schema)?;
        }
        let columns = distinct.select_expr.iter_mut();
        columns
            .map(|it| Ok(self.named(it, names, schema)?.column_type))
            .collect()
    }

    fn join(&self, join: &mut Join, schema: &DFSchema) -> Result<()> {
        let (one, other) = (join.left.schema(), join.right.schema());
        for (left, right) in &mut join.on {
            let before = (left.clone(), right.clone());
            let known = [self.expression(left, one)?, self.expression(right, other)?];
            let mut sides = Operand::all([&mut *left, &mut *right], &known);
            compare(&mut sides, Purpose::Equality, schema)?;
            // DataFusion demands plain columns for USING.
            if (&*left, &*right) != (&before.0, &before.1) {
                join.join_constraint = JoinConstraint::On;
            }
        }
        if let Some(filter) = &mut join.filter {
            self.expression(filter, schema)?;
        }
        Ok(())
    }

    fn with_local_times_as(
        &self,
        plan: LogicalPlan,
        types: &ResultTypes,
        wanted: &DataType,
    ) -> Result<LogicalPlan> {
        match self.marks_local_times {
            true => with_local_times_as(plan, types, wanted),
            false => Ok(plan),
        }
    }
}

pub(super) fn with_local_times_as(
    plan: LogicalPlan,
    types: &ResultTypes,
    wanted: &DataType,
) -> Result<LogicalPlan> {
    with_columns(plan, |at, column| {
        let is_local = types[at] == Some(Domain::LocalTimestamp.into());
        is_local.then(|| Retyped.call(vec![column], wanted.clone()))
    })
}

/// The types of a union's columns.
fn united(parts: &[Arc<LogicalPlan>], types: &[ResultTypes]) -> ResultTypes {
    let column = |at: usize| {
        let values = parts.iter().zip(types).map(|(part, types)| {
            let is_constant = matches!(&**part, LogicalPlan::Projection(it)
                if it.expr.get(at).is_some_and(comparisons::is_constant));
            (types[at].as_ref(), is_constant)
        });
        shared_type(&Vec::from_iter(values))
    };
    (0..types[0].len()).map(column).collect()
}

/// The type of a column after an UNNEST, which has taken it apart or not.
fn unnested(before: &ColumnType, after: &DataType) -> Option<ColumnType> {
    match before {
        ColumnType::Array(element) if element_type(after).is_none() => Some((**element).clone()),
        ColumnType::Domain(_) => Some(before.clone()),
        _ => (before.arrow() == *after).then(|| before.clone()),
    }
}
