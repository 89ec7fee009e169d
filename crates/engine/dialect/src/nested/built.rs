//! Tells the arrays and rows that a query builds from those of topics. Release 6ac3f61d had only the first kind, and stored views rely on the columns that its UNNEST gave.

use datafusion::common::Result;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::{Expr, LogicalPlan, TableType};

use super::operation::Operation;
use crate::builtin::gives_nested;
use crate::tree::{PlanTree, Tree};

/// True if the plan reads a topic that has a nested column, or gets a nested value from a function that the release lacked.
fn reads_nested(plan: &LogicalPlan) -> Result<bool> {
    let end = plan.walk_with_subqueries(|node| {
        // A temporary table holds the rows of a recursion.
        if let LogicalPlan::TableScan(scan) = node
            && scan.source.table_type() != TableType::Temporary
            && (scan.source.schema().fields().iter()).any(|it| it.data_type().is_nested())
        {
            return Ok(TreeNodeRecursion::Stop);
        }
        node.walk_expressions(|expr| match expr.any_node(|part| Ok(gives_nested(part)))? {
            true => Ok(TreeNodeRecursion::Stop),
            false => Ok(TreeNodeRecursion::Continue),
        })
    })?;
    Ok(end == TreeNodeRecursion::Stop)
}

/// True if the release accepted this nested value as the argument of an UNNEST in FROM.
pub(super) fn is_released(argument: &Expr) -> Result<bool> {
    let is_newer = argument.any_node(|part| match part {
        Expr::Column(_) | Expr::Placeholder(_) => Ok(true),
        _ if gives_nested(part) => Ok(true),
        Expr::ScalarSubquery(inner) => reads_nested(&inner.subquery),
        Expr::ScalarFunction(call) => Ok(!matches!(
            Operation::of(&call.func),
            None | Some(Operation::Field(..))
        )),
        _ => Ok(false),
    })?;
    Ok(!is_newer)
}
