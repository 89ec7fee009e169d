//! Names as PostgreSQL's clients expect them: `count(*)` gives the column `count`, two columns may share a name, and tables are in `public`.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    AccessExpr, Distinct, Expr, Ident, ObjectName, OrderByKind, Query, Select, SelectItem, SetExpr,
    VisitorMut,
};
use mainstem_sql::walk;

use crate::limits::COLUMNS_MAX;
use crate::syntax::{normal, part, take};

/// The planner needs unique names. What follows this character makes a name unique, and isn't sent.
const MARK: char = '\u{1f}';

pub(crate) fn shown(name: &str) -> &str {
    match name.rsplit_once(MARK) {
        Some((name, number)) if number.parse::<usize>().is_ok() => name,
        _ => name,
    }
}

pub(crate) fn name_result(query: &mut Query) {
    name_body(&mut query.body);
    if let SetExpr::Select(select) = &*query.body
        && let Some(OrderByKind::Expressions(keys)) = query.order_by.as_mut().map(|it| &mut it.kind)
    {
        for key in keys {
            if let Some(alias) = alias_for(&key.expr, select) {
                key.expr = Expr::Identifier(alias.clone());
            }
        }
    }
}

/// The column that `ORDER BY count` means. After `DISTINCT`, the planner finds a column only by its alias.
fn alias_for<'a>(key: &Expr, select: &'a Select) -> Option<&'a Ident> {
    select.projection.iter().take(COLUMNS_MAX).find_map(|item| {
        let SelectItem::ExprWithAlias { expr, alias } = item else {
            return None;
        };
        let is_meant = match (key, expr) {
            (Expr::Identifier(name), Expr::Function(_)) => normal(name) == shown(&alias.value),
            (Expr::Value(_), _) => false,
            _ => select.distinct == Some(Distinct::Distinct) && key == expr,
        };
        is_meant.then_some(alias)
    })
}

fn name_body(body: &mut SetExpr) {
    match body {
        SetExpr::Select(select) => name_columns(select, false),
        SetExpr::Query(query) => name_result(query),
        SetExpr::SetOperation { left, right, .. } => {
            name_body(left);
            name_body(right);
        }
        _ => {}
    }
}

/// Unless `are_visible`, the rest of the query can't see the new names. So they can't hide a column in `GROUP BY` or `HAVING`.
pub(crate) fn name_columns(select: &mut Select, are_visible: bool) {
    let mut used = BTreeSet::new();
    let is_wildcard = |it: &SelectItem| {
        matches!(
            it,
            SelectItem::Wildcard(_) | SelectItem::QualifiedWildcard(..)
        )
    };
    let has_wildcard = select.projection.iter().any(is_wildcard);
    for (at, item) in select.projection.iter_mut().enumerate() {
        let (mut name, is_named, may_clash, expr) = match item {
            SelectItem::ExprWithAlias { expr, alias } => (normal(alias), true, false, expr),
            SelectItem::UnnamedExpr(expr) => {
                let is_column = matches!(expr, Expr::Identifier(_) | Expr::CompoundIdentifier(_));
                let is_cast = matches!(expr, Expr::Cast { .. });
                (name_of(expr), is_column, has_wildcard || is_cast, expr)
            }
            _ => continue,
        };
        if may_clash || !(is_named || are_visible) || !used.insert(name.clone()) {
            name = format!("{name}{MARK}{at}");
        } else if is_named {
            continue;
        }
        *item = SelectItem::ExprWithAlias {
            expr: take(expr),
            alias: Ident::with_quote('"', name),
        };
    }
}

pub(crate) fn name_of(expr: &Expr) -> String {
    match expr {
        Expr::Identifier(ident) => normal(ident),
        Expr::CompoundIdentifier(parts) => parts.last().map(normal).unwrap_or_default(),
        Expr::CompoundFieldAccess { root, access_chain } => match access_chain.last() {
            Some(AccessExpr::Dot(field)) => name_of(field),
            _ => name_of(root),
        },
        Expr::Function(function) => part(&function.name, 0),
        Expr::Nested(expr) | Expr::Cast { expr, .. } => name_of(expr),
        Expr::Array(_) => "array".to_owned(),
        Expr::Case { .. } => "case".to_owned(),
        Expr::Exists { .. } => "exists".to_owned(),
        Expr::Extract { .. } => "extract".to_owned(),
        _ => "?column?".to_owned(),
    }
}

/// Turns `public.orders` into `orders`, unless a CTE has that name.
pub(crate) fn drop_schemas(query: &mut Query) {
    let _ = walk::visit_mut(query, &mut Schemas { ctes: Vec::new() });
}

struct Schemas {
    ctes: Vec<String>,
}

impl VisitorMut for Schemas {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        let ctes = query.with.iter().flat_map(|with| &with.cte_tables);
        self.ctes.extend(ctes.map(|cte| normal(&cte.alias.name)));
        ControlFlow::Continue(())
    }

    fn pre_visit_relation(&mut self, name: &mut ObjectName) -> ControlFlow<()> {
        if part(name, 1) == "public" && !self.ctes.contains(&part(name, 0)) {
            name.0.drain(..name.0.len() - 1);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let Expr::CompoundIdentifier(parts) = expr
            && parts.len() > 2
            && normal(&parts[0]) == "public"
        {
            parts.remove(0);
        }
        ControlFlow::Continue(())
    }
}
