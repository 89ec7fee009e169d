//! Keeps the optimized plans of recent queries, because a dashboard repeats the same few.
//!
//! Invariant: a plan depends only on its [`Subject`]. It has no rights, no offsets and no time of day, so any session may run it.

use std::sync::{Arc, Mutex};

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::Result;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::{Expr, LogicalPlan, Volatility};
use datafusion::sql::sqlparser::ast;
use mainstem_dialect::tree::{PlanTree, Tree};
use mainstem_rows::schema::TopicSchema;
use mainstem_stdx::lock;

use super::table::{Origin, Table};
use crate::limits::{KEPT_PLAN_PARTS_MAX, KEPT_PLANS, KEPT_QUERY_BYTES_MAX};

/// The newest is last.
static PLANS: Mutex<Vec<(Subject, Arc<Plan>)>> = Mutex::new(Vec::new());

/// All that a plan is made from.
#[derive(PartialEq)]
pub(super) struct Subject {
    /// It tells most queries apart quickly. But the texts `'a''b'` and `'a''''b'` are printed alike.
    pub(super) text: String,
    /// With plain views, functions and parameters replaced.
    pub(super) query: Box<ast::Query>,
    pub(super) zone: Option<String>,
    /// Those that the query names, and that its user may read.
    pub(super) topics: Vec<(String, Arc<TopicSchema>)>,
}

pub(super) struct Plan {
    pub(super) outline: Outline,
    pub(super) optimized: LogicalPlan,
    /// The warning, if the optimizer has lost digits of a constant.
    pub(super) lost_digits: Option<&'static str>,
}

/// What is known before a query is optimized.
#[derive(Clone)]
pub(super) struct Outline {
    pub(super) schema: SchemaRef,
    pub(super) warnings: Vec<String>,
}

impl Subject {
    pub(super) fn find(&self) -> Option<Arc<Plan>> {
        let mut plans = lock(&PLANS);
        let at = plans.iter().rposition(|it| it.0 == *self)?;
        plans[at..].rotate_left(1);
        plans.last().map(|it| it.1.clone())
    }

    /// The plan must have been [lasting](is_lasting) before it was optimized.
    pub(super) fn keep(self, plan: &Arc<Plan>) {
        if self.text.len() <= KEPT_QUERY_BYTES_MAX && is_lasting(&plan.optimized) {
            let mut plans = lock(&PLANS);
            plans.retain(|it| it.0 != self);
            if plans.len() == KEPT_PLANS {
                plans.remove(0);
            }
            plans.push((self, plan.clone()));
        }
    }
}

/// True if a plan is small, and stays right. The optimizer replaces `now()` by its value, and a series or a lake is fixed while it is planned.
pub(super) fn is_lasting(plan: &LogicalPlan) -> bool {
    let mut parts = 0;
    let go_on = |is_fine: bool| -> Result<TreeNodeRecursion> {
        Ok(match is_fine {
            true => TreeNodeRecursion::Continue,
            false => TreeNodeRecursion::Stop,
        })
    };
    let walked = plan.walk_with_subqueries(|node| match node {
        LogicalPlan::TableScan(scan) => {
            let provider = source_as_provider(&scan.source)?;
            let table = provider.downcast_ref::<Table>();
            go_on(table.is_some_and(|it| matches!(it.origin, Origin::Topic(_))))
        }
        _ => node.walk_expressions(|expr| {
            expr.walk(|part| {
                parts += 1;
                let varies = matches!(part, Expr::ScalarFunction(it) if it.func.signature().volatility != Volatility::Immutable);
                go_on(!varies && parts <= KEPT_PLAN_PARTS_MAX)
            })
        }),
    });
    walked.is_ok_and(|it| it != TreeNodeRecursion::Stop)
}
