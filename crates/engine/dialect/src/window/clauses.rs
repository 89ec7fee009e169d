//! Clauses about time that DataFusion can't plan: windows in `GROUP BY`, and `FOR SYSTEM_TIME AS OF`.
//!
//! [`mark`] turns them into markers, so that the planner resolves their names. [`lower`] then replaces the markers in the plan.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::execution::SessionState;
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::prelude::SessionContext;
use datafusion::sql::sqlparser::ast::{self, TableFactor, VisitorMut};
use mainstem_rows::schema::TopicSchema;
use mainstem_syntax::error::{SqlError, refusal};
use mainstem_syntax::statement::relations;
use mainstem_syntax::walk;

use super::marker::Marker;
use super::{as_of, grouped, processing};
use crate::tree::{PlanTree, Tree};

/// What the planner's tables don't say about time.
#[derive(Default)]
pub struct Declared {
    pub(super) topics: BTreeMap<String, TopicSchema>,
    /// Readers for the versions of TABLEs. Only a finite query has them.
    pub versions: BTreeMap<String, Arc<dyn TableProvider>>,
    /// True for a view. It replaces the readers of its tables, so [`super::is_looked_up`] can use them as marks.
    pub is_view: bool,
}

impl Declared {
    pub fn new(query: &ast::Query, topics: &BTreeMap<String, TopicSchema>) -> Self {
        let read = relations(query)
            .into_iter()
            .filter_map(|name| topics.get_key_value(&name.text));
        Self {
            topics: read
                .map(|(name, rows)| (name.clone(), rows.clone()))
                .collect(),
            versions: BTreeMap::new(),
            is_view: false,
        }
    }

    /// Call it before the state of the context is copied.
    pub fn install(self, context: &SessionContext) {
        context
            .state_ref()
            .write()
            .config_mut()
            .set_extension(Arc::new(self));
    }
}

pub fn mark(query: &mut ast::Query) -> Result<(), SqlError> {
    walk::visit_mut(query, &mut Marks)
        .break_value()
        .map_or(Ok(()), Err)
}

pub(crate) fn lower(state: &SessionState, plan: LogicalPlan) -> Result<LogicalPlan> {
    let declared = state
        .config()
        .get_extension::<Declared>()
        .unwrap_or_default();
    let mut aggregates = 0;
    let lowered = plan.rewrite_up_with_subqueries(|node| {
        let lowered = match &node {
            LogicalPlan::TableScan(scan) => processing::lower(scan, &declared, state)?,
            LogicalPlan::Join(join) => as_of::lower(join, &declared)?,
            LogicalPlan::Aggregate(aggregate) => {
                aggregates += 1;
                grouped::lower(aggregate, aggregates)?
            }
            _ => None,
        };
        Ok(lowered.map_or(Transformed::no(node), Transformed::yes))
    })?;
    lowered
        .data
        .walk_with_subqueries(|node| node.walk_expressions(|expr| expr.walk(refuse_marker)))?;
    Ok(lowered.data)
}

fn refuse_marker(expr: &Expr) -> Result<TreeNodeRecursion> {
    match Marker::of(expr) {
        Some((as_of::MARKER, _)) => Err(refusal(as_of::misplaced())),
        Some((name, _)) => Err(refusal(grouped::misplaced(name))),
        None => Ok(TreeNodeRecursion::Continue),
    }
}

struct Marks;

impl VisitorMut for Marks {
    type Break = SqlError;

    fn pre_visit_select(&mut self, select: &mut ast::Select) -> ControlFlow<SqlError> {
        grouped::mark(select);
        select.from.iter_mut().for_each(as_of::mark);
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<SqlError> {
        match factor {
            TableFactor::NestedJoin {
                table_with_joins, ..
            } => as_of::mark(table_with_joins),
            TableFactor::Table {
                version: Some(_), ..
            } => return ControlFlow::Break(as_of::misplaced()),
            _ => {}
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut ast::Expr) -> ControlFlow<SqlError> {
        grouped::refuse_call(expr).map_or(ControlFlow::Continue(()), ControlFlow::Break)
    }
}
