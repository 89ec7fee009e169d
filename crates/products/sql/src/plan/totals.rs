//! Aggregates that need no rows: partial results, and the first row of each key.

use std::collections::BTreeSet;

use datafusion::arrow::compute::SortOptions;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::{
    Aggregate, Distinct, Expr, ExprSchemable, LogicalPlan, LogicalPlanBuilder, SortExpr,
};
use mainstem_dialect::meaning::{LONG_AVERAGE, LONG_SUM, is_rounded};
use mainstem_dialect::tree::PlanTree;
use mainstem_rows::codec::ColumnEncoding;
use mainstem_syntax::error::SqlError;
use mainstem_views::stage::{AggregateCall, DedupeTime, TotalFunction};

use super::fragment::{Column, Fragment, Growth};
use super::time::with_ticket;
use super::walk::{Spec, Walker, failed, index_of};

/// An average has four more digits after the point than its argument, and a decimal has at most 38.
const SCALE_MAX: i8 = 34;

/// A call of an aggregate function, with its argument and FILTER.
pub(super) struct Planned {
    pub(super) function: TotalFunction,
    pub(super) argument: Option<Expr>,
    pub(super) filter: Option<Expr>,
    pub(super) order: Vec<SortExpr>,
    /// The argument, if each of its values counts once.
    pub(super) distinct: Option<Expr>,
}

impl Planned {
    pub(super) fn needed(&self) -> impl Iterator<Item = &Expr> {
        let order = self.order.iter().map(|sort| &sort.expr);
        self.argument.iter().chain(&self.filter).chain(order)
    }

    /// The call, if the next `columns` have what it needs.
    pub(super) fn reading(&self, columns: &mut dyn Iterator<Item = usize>) -> AggregateCall {
        let options = self.order.iter();
        let options = options.map(|sort| SortOptions::new(!sort.asc, sort.nulls_first));
        AggregateCall {
            function: self.function,
            argument: self.argument.as_ref().and_then(|_| columns.next()),
            filter: self.filter.as_ref().and_then(|_| columns.next()),
            order: options
                .zip(columns)
                .map(|(options, at)| (at, options))
                .collect(),
        }
    }
}

pub(super) fn function(expr: &Expr) -> Option<&AggregateFunction> {
    match expr {
        Expr::Alias(alias) => function(&alias.expr),
        Expr::AggregateFunction(function) => Some(function),
        _ => None,
    }
}

/// The calls of an aggregate, if partial results are enough for all of them.
/// A sketch can't take a value back, so only the groups of a stream `may_sketch`.
pub(super) fn calls(
    aggregate: &Aggregate,
    schema: &DFSchema,
    may_sketch: bool,
) -> Option<Vec<Planned>> {
    let calls = aggregate.aggr_expr.iter().map(|expr| {
        call(expr, schema, may_sketch)
            .filter(|_| function(expr).is_some_and(|call| !call.params.distinct))
    });
    calls.collect()
}

/// `None` if a call needs the rows of its group.
pub(super) fn call(expr: &Expr, schema: &DFSchema, may_sketch: bool) -> Option<Planned> {
    let call = function(expr)?;
    let params = &call.params;
    if !params.order_by.is_empty() {
        return None;
    }
    let [argument] = &params.args[..] else {
        return None;
    };
    let data_type = argument.get_type(schema).ok()?;
    let is_number = match data_type {
        DataType::Decimal128(_, scale) => scale <= SCALE_MAX,
        DataType::Int64 | DataType::Float64 => true,
        _ => false,
    };
    let is_plain =
        ColumnEncoding::of(&data_type).is_some_and(|kind| kind != ColumnEncoding::Nested);
    let function = match call.func.name() {
        "approx_distinct" if may_sketch && is_plain && !data_type.is_null() => {
            TotalFunction::Sketch
        }
        "count" => TotalFunction::Count,
        "sum" if is_number => TotalFunction::Sum,
        "avg" if is_number => TotalFunction::Average {
            is_rounded: is_rounded(&call.func),
            digits: match (&data_type, expr.get_type(schema)) {
                (DataType::Decimal128(_, own), Ok(DataType::Decimal128(_, all))) => {
                    all.abs_diff(*own)
                }
                _ => 0,
            },
            adds_sums: false,
        },
        LONG_SUM => TotalFunction::Long { is_average: false },
        LONG_AVERAGE => TotalFunction::Long { is_average: true },
        "min" if is_plain => TotalFunction::Min,
        "max" if is_plain => TotalFunction::Max,
        _ => return None,
    };
    let is_constant = matches!(argument, Expr::Literal(value, _) if !value.is_null());
    let is_distinct = params.distinct
        && !matches!(
            function,
            TotalFunction::Min | TotalFunction::Max | TotalFunction::Sketch
        );
    Some(Planned {
        distinct: is_distinct.then(|| argument.clone()),
        function,
        argument: (function != TotalFunction::Count || !is_constant || is_distinct)
            .then(|| argument.clone()),
        filter: params.filter.as_deref().cloned(),
        order: Vec::new(),
    })
}

/// The column of `DISTINCT ON` that a call returns.
pub(super) fn first_value(expr: &Expr) -> Option<&Expr> {
    match function(expr) {
        Some(call) if call.func.name() == "first_value" => call.params.args.first(),
        _ => None,
    }
}

/// The columns of a `DISTINCT ON` with this order. The planner converts it to `first_value`.
pub(super) fn first_values(aggregate: &Aggregate, order: &[SortExpr]) -> Option<Vec<Expr>> {
    let column = |expr: &Expr| {
        let call = function(expr)?;
        let is_first = call.func.name() == "first_value"
            && call.params.order_by == order
            && call.params.filter.is_none()
            && call.params.null_treatment.is_none();
        match &call.params.args[..] {
            [argument] if is_first => Some(argument.clone()),
            _ => None,
        }
    };
    aggregate.aggr_expr.iter().map(column).collect()
}

/// The keys of all `DISTINCT ON` clauses in a plan that isn't optimized yet.
pub(super) fn distinct_on(plan: &LogicalPlan) -> Vec<BTreeSet<String>> {
    let mut keys = Vec::new();
    // The closure never fails, so the walk can't either.
    let _ = plan.walk_with_subqueries(|node| {
        if let LogicalPlan::Distinct(Distinct::On(distinct)) = node {
            keys.push(names(&distinct.on_expr));
        }
        Ok(TreeNodeRecursion::Continue)
    });
    keys
}

fn names(key: &[Expr]) -> BTreeSet<String> {
    let names = key.iter().map(|part| part.schema_name().to_string());
    names.collect()
}

/// Where the rows of a `DISTINCT ON` have their event time. After a union, some rows can lack a ticket.
fn dedupe_time(columns: &[Column]) -> Option<DedupeTime> {
    let ticket = columns
        .iter()
        .position(|column| column.is_ticket && column.is_null_free);
    let mut times = columns.iter().enumerate().filter_map(|(column, known)| {
        Some(DedupeTime::Column {
            column,
            trail: known.time?.trail,
        })
    });
    ticket.map(DedupeTime::Ticket).or_else(|| times.next())
}

impl Walker {
    /// False for `DISTINCT` and `GROUP BY` without aggregates, which must never forget a key. If a query uses no column of a `DISTINCT ON`,
    /// the optimizer turns it into the same plan.
    pub(super) fn may_forget(&self, aggregate: &Aggregate) -> bool {
        !aggregate.aggr_expr.is_empty() || self.is_distinct_on(aggregate)
    }

    /// True if the optimizer has made this aggregate from a `DISTINCT ON`.
    pub(super) fn is_distinct_on(&self, aggregate: &Aggregate) -> bool {
        self.distinct_on.contains(&names(&aggregate.group_expr))
    }

    pub(super) fn totals(
        &mut self,
        aggregate: &Aggregate,
        input: Fragment,
        groups: &[usize],
        planned: Vec<Planned>,
    ) -> Result<Fragment, SqlError> {
        let null_free = groups.iter().map(|at| input.columns[*at].is_null_free);
        let null_free: Vec<bool> = null_free.collect();
        let stores_values = !input.growth.is_append_only
            && planned
                .iter()
                .any(|call| matches!(call.function, TotalFunction::Min | TotalFunction::Max));
        let ticket = input.expiry_ticket().zip(input.expiry_trail());
        let (ticket, trail) = ticket
            .filter(|_| stores_values && self.ttl.is_some())
            .unzip();
        let (relation, mut columns, calls) =
            match planned.iter().any(|call| call.distinct.is_some()) {
                true => self.distinct_arguments(input, groups, planned)?,
                false => self.arguments(input, &[groups, ticket.as_slice()].concat(), planned)?,
            };
        let stage = Spec::Aggregate {
            settling: columns.split_off(groups.len()).pop().zip(trail),
            relation,
            groups: columns,
            calls,
        };
        let growth = Growth {
            is_bounded: true,
            is_append_only: false,
        };
        let identity = Some((0..groups.len()).collect());
        let result = self.add(stage, &aggregate.schema, identity, growth)?;
        let mut totals = self.read_again(result, &aggregate.schema)?;
        for (column, is_null_free) in totals.columns.iter_mut().zip(null_free) {
            column.is_null_free = is_null_free;
        }
        Ok(totals)
    }

    /// The relation that has the groups and the arguments of the calls, the groups' columns there, and the calls.
    pub(super) fn arguments(
        &mut self,
        input: Fragment,
        groups: &[usize],
        planned: Vec<Planned>,
    ) -> Result<(usize, Vec<usize>, Vec<AggregateCall>), SqlError> {
        let needed = Vec::from_iter(planned.iter().flat_map(Planned::needed).cloned());
        let (relation, columns) = self.columns(input, groups, &needed)?;
        let (groups, arguments) = columns.split_at(groups.len());
        let mut arguments = arguments.iter().copied();
        let calls = planned.iter().map(|call| call.reading(&mut arguments));
        Ok((relation, groups.to_vec(), calls.collect()))
    }

    pub(super) fn first_rows(
        &mut self,
        aggregate: &Aggregate,
        input: Fragment,
        groups: &[usize],
        mut values: Vec<Expr>,
    ) -> Result<Fragment, SqlError> {
        let names = with_ticket(&aggregate.schema, input.ticket().is_some())?;
        values.extend(input.ticket().map(|at| input.column(at)));
        let growth = input.growth;
        let schema = input.plan.schema().clone();
        let read = values.iter().map(|value| index_of(&schema, value));
        let read = groups.iter().copied().map(Some).chain(read);
        let known: Vec<Column> = read
            .map(|at| at.map_or_else(Column::default, |at| input.columns[at].clone()))
            .collect();
        let copies = values.iter().map(|value| {
            let copied = index_of(&schema, value);
            groups.iter().position(|group| Some(*group) == copied)
        });
        let copies: Vec<Option<usize>> = copies.collect();
        let (relation, columns) = self.columns(input, groups, &values)?;
        let key = groups.len();
        let stage = Spec::Dedupe {
            relation,
            columns,
            key,
            time: dedupe_time(&known),
        };
        let identity = Some((0..key).collect());
        let result = self.add(stage, &names, identity, growth)?;
        let mut first = self.read_again(result, &names)?;
        for (column, known) in first.columns.iter_mut().zip(known) {
            column.time = known.time;
            column.windows = known.windows;
            column.is_ticket = known.is_ticket;
            column.stamp_trail = known.stamp_trail;
            column.is_null_free = known.is_ticket && known.is_null_free;
        }
        for (at, copied) in copies.into_iter().enumerate() {
            if let Some(group) = copied {
                first.columns[key + at] = first.columns[group].clone();
            }
        }
        Ok(first)
    }

    /// Finds the relation that has these columns and expressions, and where. If there is none, a new stage computes them.
    pub(super) fn columns(
        &mut self,
        input: Fragment,
        groups: &[usize],
        needed: &[Expr],
    ) -> Result<(usize, Vec<usize>), SqlError> {
        let schema = input.plan.schema().clone();
        let plain = needed.iter().map(|expr| index_of(&schema, expr));
        let plain = groups.iter().copied().map(Some).chain(plain);
        if let Some(columns) = plain.collect::<Option<Vec<usize>>>()
            && let Some(read) = input.read_columns(&columns)
        {
            return Ok(read);
        }
        let input = self.isolate(input, needed)?;
        let groups = groups
            .iter()
            .map(|at| Expr::from(schema.qualified_field(*at)));
        let all = groups.chain(needed.iter().cloned()).enumerate();
        let all: Vec<Expr> = all
            .map(|(at, expr)| expr.unalias().alias(format!("c{at}")))
            .collect();
        let count = all.len();
        // For count(*) over everything, a row still needs a column.
        let all = if all.is_empty() {
            vec![datafusion::logical_expr::lit(true).alias("c0")]
        } else {
            all
        };
        let plan = LogicalPlanBuilder::from(input.plan).project(all);
        let plan = plan.and_then(LogicalPlanBuilder::build).map_err(failed)?;
        let relation = self.finish(Fragment {
            columns: vec![Column::default(); plan.schema().fields().len()],
            plan,
            unique: Vec::new(),
            is_scan: false,
            ..input
        })?;
        Ok((relation, (0..count).collect()))
    }
}
