//! Tells the arrays and rows that a query builds from those of topics. Release 6ac3f61d had only the first kind, and programs rely on its text and names.

use datafusion::common::Result;
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::logical_expr::{Expr, LogicalPlan, TableType};

use super::operation::Operation;

/// True if the plan reads a topic that has a nested column.
pub(crate) fn reads_nested(plan: &LogicalPlan) -> Result<bool> {
    let end = plan.apply_with_subqueries(|node| {
        // A temporary table holds the rows of a recursion.
        if let LogicalPlan::TableScan(scan) = node
            && scan.source.table_type() != TableType::Temporary
            && (scan.source.schema().fields().iter()).any(|it| it.data_type().is_nested())
        {
            return Ok(TreeNodeRecursion::Stop);
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(end == TreeNodeRecursion::Stop)
}

/// True if the release accepted this nested value as the argument of an UNNEST in FROM.
pub(super) fn is_released(argument: &Expr) -> Result<bool> {
    let is_newer = argument.exists(|part| match part {
        Expr::Column(_) | Expr::Placeholder(_) => Ok(true),
        Expr::ScalarSubquery(inner) => reads_nested(&inner.subquery),
        Expr::ScalarFunction(call) => Ok(!matches!(
            Operation::of(&call.func),
            None | Some(Operation::Field(_))
        )),
        _ => Ok(false),
    })?;
    Ok(!is_newer)
}
