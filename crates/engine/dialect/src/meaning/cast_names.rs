//! DataFusion leaves casts out of the name of an expression, and refuses two expressions with one name: `sum(a), sum(a::DOUBLE)`.
//!
//! Only a query that failed for this reason is rewritten, so the others keep their plans and the names of their columns. The syntax
//! can't tell which queries those are: `sum(t.a)` and `sum(a::DOUBLE)` clash only if `a` turns out to be a column of `t`.

use std::ops::ControlFlow;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{DataFusionError, Result};
use datafusion::logical_expr::builder::validate_unique_names;
use datafusion::logical_expr::{self, LogicalPlan};
use datafusion::sql::sqlparser::ast::{
    CaseWhen, Expr, Ident, Query, Select, SelectItem, Value, VisitorMut,
};
use mainstem_syntax::error_text::ErrorText;
use mainstem_syntax::statement::take;
use mainstem_syntax::walk;

use super::rows::case;
use crate::tree::PlanTree;

/// `GROUP BY a, a::TEXT` would fail only in the optimizer, when it is too late for the rewrite.
pub(super) fn check_groups(plan: &LogicalPlan) -> Result<()> {
    plan.walk_with_subqueries(|node| {
        if let LogicalPlan::Aggregate(aggregate) = node {
            let keys = &aggregate.group_expr;
            for cast in keys.iter().filter(|it| {
                matches!(
                    it,
                    logical_expr::Expr::Cast(_) | logical_expr::Expr::TryCast(_)
                )
            }) {
                for column in keys.iter().filter(|it| it.try_as_col().is_some()) {
                    validate_unique_names("Groups", [column, cast])?;
                }
            }
        }
        Ok(TreeNodeRecursion::Continue)
    })
    .map(drop)
}

/// The query with each cast's type in its name. `None` after any other error.
pub(super) fn with_distinct_names(query: &Query, error: &DataFusionError) -> Option<Box<Query>> {
    let text = error.to_string();
    let causes = [ErrorText::DuplicateExpression, ErrorText::DuplicateField];
    causes.iter().any(|it| it.is_in(&text)).then(|| {
        let mut renamed = Box::new(query.clone());
        let _ = walk::visit_mut(&mut renamed, &mut Namer);
        renamed
    })
}

struct Namer;

impl VisitorMut for Namer {
    type Break = ();

    /// A column's name shouldn't show the rewrite.
    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        for item in &mut select.projection {
            if let SelectItem::UnnamedExpr(expr) = item
                && has_cast(expr)
            {
                *item = SelectItem::ExprWithAlias {
                    alias: Ident::with_quote('"', expr.to_string()),
                    expr: take(expr),
                };
            }
        }
        ControlFlow::Continue(())
    }

    /// The optimizer removes the `CASE` again.
    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let Some(name) = cast_type(expr) {
            let name = Expr::value(Value::SingleQuotedString(name));
            let always = CaseWhen {
                condition: Expr::IsNotNull(Box::new(name)),
                result: take(expr),
            };
            *expr = case(vec![always], None);
        }
        ControlFlow::Continue(())
    }
}

fn has_cast(whole: &Expr) -> bool {
    let found = walk::expressions(whole, |it| match cast_type(it) {
        Some(_) => ControlFlow::Break(()),
        None => ControlFlow::Continue(()),
    });
    found.is_break()
}

/// A constant stays as it is, because some functions accept nothing else.
fn cast_type(expr: &Expr) -> Option<String> {
    match expr {
        Expr::Cast {
            expr, data_type, ..
        } if !matches!(**expr, Expr::Value(_)) => Some(data_type.to_string()),
        _ => None,
    }
}
