//! Finds the columns that a query names.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast;

pub(crate) fn names_column(query: &ast::Query, is_wanted: fn(&ast::Ident) -> bool) -> bool {
    let found = ast::visit_expressions(query, |expr| {
        let name = match expr {
            ast::Expr::Identifier(name) => Some(name),
            ast::Expr::CompoundIdentifier(parts) => parts.last(),
            _ => None,
        };
        match name.is_some_and(is_wanted) {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        }
    });
    found.is_break()
}
