//! Finds the columns that a query names, and keeps system columns out of `*`.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast;

use crate::schema::SYSTEM_COLUMNS;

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

fn is_system_column(name: &ast::Ident) -> bool {
    SYSTEM_COLUMNS
        .iter()
        .any(|(system, _)| name.value.eq_ignore_ascii_case(system))
}

/// Whether a query names a system column. Other queries don't have these columns, so that `SELECT *` leaves them out.
pub(crate) fn names_system_column(query: &ast::Query) -> bool {
    names_column(query, is_system_column)
}

/// Leaves system columns out of `*`. Example: `SELECT *, _offset FROM o` returns the declared columns and `_offset`.
pub(crate) fn hide_system_columns(query: &mut ast::Query) {
    let ast::SetExpr::Select(select) = query.body.as_mut() else {
        return;
    };
    let is_one_table = matches!(&select.from[..], [from] if from.joins.is_empty() && matches!(from.relation, ast::TableFactor::Table { .. }));
    if !is_one_table || query.with.is_some() {
        return;
    }
    for item in &mut select.projection {
        if let ast::SelectItem::Wildcard(options) = item
            && options.opt_exclude.is_none()
            && options.opt_except.is_none()
        {
            let names = SYSTEM_COLUMNS
                .iter()
                .map(|(name, _)| ast::ObjectName::from(vec![ast::Ident::new(*name)]));
            options.opt_exclude = Some(ast::ExcludeSelectItem::Multiple(names.collect()));
        }
    }
}
