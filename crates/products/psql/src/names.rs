//! Names as PostgreSQL's clients expect them: `count(*)` gives the column `count`, two columns may share a name, and tables are in `public`.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    AccessExpr, ArrayElemTypeDef, DataType, Distinct, Expr, Ident, ObjectName, OrderByKind, Query,
    Select, SelectItem, SetExpr, TableFactor, TrimWhereField, VisitorMut,
};
use mainstem_sql::walk;
use pgwire::api::Type;

use crate::limits::COLUMNS_MAX;
use crate::parameters::type_of;
use crate::syntax::{column_name, expr_of, normal, part, take};

/// The planner needs unique names. What follows this character makes a name unique, and isn't sent.
const MARK: char = '\u{1f}';

pub(crate) fn shown(name: &str) -> &str {
    match name.rsplit_once(MARK) {
        Some((name, number)) if number.parse::<usize>().is_ok() => name,
        _ => name,
    }
}

pub(crate) fn name_result(query: &mut Query) {
    // A query may use the planner's name for a subquery's column, such as `"count(*)"`.
    let is_planners = |name: &String| name.contains(['(', '.', ':']);
    if !columns_in(&*query).iter().any(is_planners) {
        name_subqueries(query);
    }
    name_query(query, &mut |select| name_columns(select, false));
}

/// Lets a query read `count` from `(SELECT count(*) ...)`.
pub(crate) fn name_subqueries(query: &mut Query) {
    let _ = walk::visit_mut(query, &mut Subqueries);
}

struct Subqueries;

impl VisitorMut for Subqueries {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        for cte in query.with.iter_mut().flat_map(|with| &mut with.cte_tables) {
            name_subquery(&mut cte.query);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
        if let TableFactor::Derived { subquery, .. } = table {
            name_subquery(subquery);
        }
        ControlFlow::Continue(())
    }
}

fn name_subquery(query: &mut Query) {
    let sorted = columns_in(&query.order_by);
    name_query(query, &mut |select| name_computed(select, &sorted));
}

fn name_query(query: &mut Query, name: &mut dyn FnMut(&mut Select)) {
    name_body(&mut query.body, name);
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

fn name_body(body: &mut SetExpr, name: &mut dyn FnMut(&mut Select)) {
    match body {
        SetExpr::Select(select) => name(select),
        SetExpr::Query(query) => name_query(query, name),
        SetExpr::SetOperation { left, right, .. } => {
            name_body(left, name);
            name_body(right, name);
        }
        _ => {}
    }
}

fn columns_in(clause: &impl walk::Node) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let _ = walk::expressions(clause, |expr| {
        names.extend(column_name(expr));
        ControlFlow::<()>::Continue(())
    });
    names
}

/// Names a subquery's computed columns. A name stays invisible if it could hide another column.
fn name_computed(select: &mut Select, sorted: &BTreeSet<String>) {
    let given = |item: &SelectItem| match item {
        SelectItem::ExprWithAlias { alias, .. } => Some(normal(alias)),
        other => column_name(expr_of(other)?),
    };
    let has_wildcard = select.projection.iter().any(|it| expr_of(it).is_none());
    let mut taken = BTreeSet::from_iter(select.projection.iter().filter_map(given));
    taken.extend(columns_in(&select.group_by));
    taken.extend(columns_in(&select.having));
    taken.extend(columns_in(&select.distinct));
    let mut seen = BTreeSet::new();
    for (at, item) in select.projection.iter_mut().enumerate() {
        let (name, is_visible, expr) = match (given(item), &mut *item) {
            (Some(name), _) if seen.insert(name.clone()) => continue,
            (
                Some(name),
                SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. },
            ) => (name, false, expr),
            // The dialect names the fields of rows.
            (None, SelectItem::UnnamedExpr(Expr::CompoundFieldAccess { .. })) => continue,
            (None, SelectItem::UnnamedExpr(expr)) => {
                let name = name_of(expr);
                let hides_key = sorted.contains(&name) && !matches!(expr, Expr::Function(_));
                let is_visible = !has_wildcard && !hides_key && taken.insert(name.clone());
                (name, is_visible, expr)
            }
            _ => continue,
        };
        let name = match is_visible {
            true => name,
            false => format!("{name}{MARK}{at}"),
        };
        *item = SelectItem::ExprWithAlias {
            expr: take(expr),
            alias: Ident::with_quote('"', name),
        };
    }
}

/// Unless `are_visible`, the rest of the query can't see the new names. So they can't hide a column in `GROUP BY` or `HAVING`.
pub(crate) fn name_columns(select: &mut Select, are_visible: bool) {
    let mut used = BTreeSet::new();
    let has_wildcard = select.projection.iter().any(|it| expr_of(it).is_none());
    for (at, item) in select.projection.iter_mut().enumerate() {
        let (mut name, is_named, may_clash, expr) = match item {
            SelectItem::ExprWithAlias { expr, alias } => (normal(alias), true, false, expr),
            SelectItem::UnnamedExpr(expr) => {
                let is_column = matches!(expr, Expr::Identifier(_) | Expr::CompoundIdentifier(_));
                // These take the name of a column.
                let borrows = matches!(
                    expr,
                    Expr::Cast { .. } | Expr::Case { .. } | Expr::Subquery(_)
                );
                (name_of(expr), is_column, has_wildcard || borrows, expr)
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
    strong_name(expr).unwrap_or_else(|| match expr {
        Expr::Nested(expr) | Expr::Collate { expr, .. } => name_of(expr),
        Expr::Cast { data_type, .. } => type_name(data_type),
        Expr::TypedString(constant) => type_name(&constant.data_type),
        Expr::Interval(_) => "interval".to_owned(),
        Expr::Case { .. } => "case".to_owned(),
        _ => "?column?".to_owned(),
    })
}

/// A name that a cast or a `CASE` around the expression keeps.
fn strong_name(expr: &Expr) -> Option<String> {
    let name = match expr {
        Expr::CompoundFieldAccess { root, access_chain } => {
            let field = access_chain.iter().rev().find_map(|access| match access {
                AccessExpr::Dot(field) => Some(field),
                AccessExpr::Subscript(_) => None,
            });
            return strong_name(field.unwrap_or(root));
        }
        Expr::Function(function) => return Some(part(&function.name, 0)),
        Expr::Nested(expr) | Expr::Cast { expr, .. } | Expr::Collate { expr, .. } => {
            return strong_name(expr);
        }
        Expr::Case { else_result, .. } => return strong_name(else_result.as_deref()?),
        Expr::Subquery(query) => return first_name(&query.body),
        Expr::Array(_) => "array",
        Expr::AtTimeZone { .. } => "timezone",
        Expr::Ceil { .. } => "ceil",
        Expr::Exists { negated: false, .. } => "exists",
        Expr::Extract { .. } => "extract",
        Expr::Floor { .. } => "floor",
        Expr::Overlay { .. } => "overlay",
        Expr::Position { .. } => "position",
        Expr::Substring {
            shorthand: true, ..
        } => "substr",
        Expr::Substring { .. } => "substring",
        Expr::Trim { trim_where, .. } => match trim_where {
            Some(TrimWhereField::Leading) => "ltrim",
            Some(TrimWhereField::Trailing) => "rtrim",
            _ => "btrim",
        },
        Expr::Tuple(_) => "row",
        other => return column_name(other),
    };
    Some(name.to_owned())
}

fn first_name(body: &SetExpr) -> Option<String> {
    match body {
        SetExpr::Select(select) => match select.projection.first()? {
            SelectItem::ExprWithAlias { alias, .. } => Some(normal(alias)),
            other => Some(name_of(expr_of(other)?)),
        },
        SetExpr::Query(query) => first_name(&query.body),
        SetExpr::SetOperation { left, .. } => first_name(left),
        _ => None,
    }
}

/// As in `pg_type`. An array has the name of its elements.
fn type_name(written: &DataType) -> String {
    match written {
        DataType::Array(ArrayElemTypeDef::SquareBracket(element, _)) => type_name(element),
        DataType::Custom(name, _) => part(name, 0),
        DataType::Varchar(_) | DataType::CharacterVarying(_) => "varchar".to_owned(),
        DataType::Char(_) | DataType::Character(_) => "bpchar".to_owned(),
        other => match type_of(other) {
            Type::TEXT => other.to_string().to_lowercase(),
            known => known.name().to_owned(),
        },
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
