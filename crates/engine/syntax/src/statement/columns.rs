//! Finds the columns that a query names, renames those of a view, and keeps system columns out of `*`.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use mainstem_rows::schema::{SYSTEM_COLUMNS, quoted};
use sqlparser::ast;

use super::{Emit, Name, generated};
use crate::error::SqlError;
use crate::walk;

/// The alias of the subquery that [`with_names`] makes.
const RENAMED: &str = "$renamed";

/// Gives a query the columns of `CREATE VIEW v (a, b)`.
pub fn with_names(query: Box<ast::Query>, names: &[Name]) -> Result<Box<ast::Query>, SqlError> {
    // EMIT is refused later, and must stay visible until then.
    if names.is_empty() || Emit::of(&query).is_some() {
        return Ok(query);
    }
    let mut outer = around(names)?;
    *renamed(&mut outer).expect("the text has this subquery") = *query;
    Ok(outer)
}

/// Moves a part of a UNION into a subquery, which gives it the names, if there are any.
pub fn enclose(part: &mut Box<ast::SetExpr>, names: &[Name]) -> Result<(), SqlError> {
    let mut outer = around(names)?;
    let inner = renamed(&mut outer).expect("the text has this subquery");
    std::mem::swap(&mut inner.body, part);
    *part = outer.body;
    Ok(())
}

fn around(names: &[Name]) -> Result<Box<ast::Query>, SqlError> {
    let list = match Vec::from_iter(names.iter().map(|name| quoted(&name.text))).join(", ") {
        list if names.is_empty() => list,
        list => format!("({list})"),
    };
    generated(&format!(
        "SELECT * FROM (SELECT 1) AS {} {list}",
        quoted(RENAMED)
    ))
}

fn renamed(outer: &mut ast::Query) -> Option<&mut ast::Query> {
    let ast::SetExpr::Select(select) = outer.body.as_mut() else {
        return None;
    };
    match &mut select.from.first_mut()?.relation {
        ast::TableFactor::Derived {
            subquery,
            alias: Some(alias),
            ..
        } if alias.name.value == RENAMED => Some(subquery),
        _ => None,
    }
}

/// True if a query may turn a value into text, or change the case of one.
pub fn makes_text(query: &ast::Query) -> bool {
    const FUNCTIONS: [&str; 7] = [
        "concat",
        "concat_ws",
        "format",
        "quote_literal",
        "quote_nullable",
        "upper",
        "lower",
    ];
    let found = walk::expressions(query, |expr| {
        let is_found = match expr {
            ast::Expr::Cast { data_type, .. } => {
                let name = data_type.to_string();
                ["TEXT", "CHAR", "STRING"]
                    .iter()
                    .any(|it| name.contains(it))
            }
            ast::Expr::BinaryOp { op, .. } => *op == ast::BinaryOperator::StringConcat,
            ast::Expr::Function(call) => {
                FUNCTIONS.contains(&&*call.name.to_string().to_lowercase())
            }
            _ => false,
        };
        if is_found {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    });
    found.is_break()
}

/// The last part of each name in the expressions of a query.
pub fn named_columns(query: &ast::Query) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let _ = walk::expressions(query, |expr| {
        names.extend(column_name(expr).cloned().map(super::normal));
        ControlFlow::<()>::Continue(())
    });
    names
}

fn column_name(expr: &ast::Expr) -> Option<&ast::Ident> {
    match expr {
        ast::Expr::Identifier(name) => Some(name),
        ast::Expr::CompoundIdentifier(parts) => parts.last(),
        _ => None,
    }
}

pub fn names_column(query: &ast::Query, is_wanted: fn(&ast::Ident) -> bool) -> bool {
    let found = walk::expressions(query, |expr| {
        match column_name(expr).is_some_and(is_wanted) {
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
pub fn names_system_column(query: &ast::Query) -> bool {
    names_column(query, is_system_column)
}

/// Leaves system columns out of `*`. Example: `SELECT *, _offset FROM o` returns the declared columns and `_offset`.
pub fn hide_system_columns(query: &mut ast::Query) {
    if let Some(inner) = renamed(query) {
        return hide_system_columns(inner);
    }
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
