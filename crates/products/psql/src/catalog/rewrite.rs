//! Respells the PostgreSQL of catalog queries for DataFusion.
//!
//! Invariant: no expression is copied, so the parser's limits still hold afterwards.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    AccessExpr, BinaryOperator, DataType, Expr, Function, FunctionArg, FunctionArgExpr,
    FunctionArguments, Ident, ObjectName, Query, Select, SelectItem, SetExpr, Subscript,
    UnaryOperator, Value, VisitorMut,
};
use mainstem_sql::walk;

use super::{empty, tables};
use crate::names::{name_columns, name_of};
use crate::syntax::{
    call, cast, in_list, membership, normal, null, part, quoted, take, truth, value_of,
};
use crate::values::read::{self, elements};

pub(super) fn for_planner(query: &mut Query) {
    let _ = walk::visit_mut(query, &mut Rewriter);
}

struct Rewriter;

impl VisitorMut for Rewriter {
    type Break = ();

    fn pre_visit_relation(&mut self, name: &mut ObjectName) -> ControlFlow<()> {
        if tables::is_named(name) {
            name.0.drain(..name.0.len() - 1);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        name_columns(select, true);
        // The expression is about to change, and its name must not.
        for item in &mut select.projection {
            if let SelectItem::UnnamedExpr(Expr::Identifier(name)) = item
                && is_bare_function(name)
            {
                *item = SelectItem::ExprWithAlias {
                    expr: Expr::Identifier(name.clone()),
                    alias: name.clone(),
                };
            }
        }
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        empty::prune(select);
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        if empty::is_pruned(query) {
            query.order_by = None;
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let Some(new) = member(expr).or_else(|| respelled(expr)) {
            *expr = new;
        }
        ControlFlow::Continue(())
    }
}

pub(super) fn is_bare_function(name: &Ident) -> bool {
    name.quote_style.is_none() && matches!(normal(name).as_str(), "current_schema" | "current_role")
}

/// Without its schema.
pub(super) fn type_name(written: &DataType) -> String {
    match written {
        DataType::Custom(name, _) => part(name, 0),
        other => other.to_string().to_lowercase(),
    }
}

/// `None` if the expression stays, or has changed in place.
fn respelled(expr: &mut Expr) -> Option<Expr> {
    let is_null = |it: &Expr| value_of(it) == Some(&Value::Null);
    match expr {
        Expr::Identifier(name) if is_bare_function(name) => {
            return Some(call(&normal(name), Vec::new()));
        }
        Expr::CompoundIdentifier(parts) if parts.len() == 3 => drop(parts.remove(0)),
        Expr::Like {
            pattern,
            escape_char,
            ..
        }
        | Expr::ILike {
            pattern,
            escape_char,
            ..
        } => {
            let escape = Expr::Value(escape_char.take()?);
            **pattern = call("like_escape", vec![take(pattern), escape]);
        }
        Expr::Collate { expr, .. } => return Some(take(expr)),
        Expr::BinaryOp { op, .. } => *op = operator(op)?,
        Expr::Cast {
            expr, data_type, ..
        } => return converted(expr, data_type),
        Expr::Function(it) => return function(it),
        Expr::CompoundFieldAccess { root, access_chain } => match &mut access_chain[..] {
            [
                ..,
                AccessExpr::Dot(array),
                AccessExpr::Subscript(Subscript::Index { index }),
            ] => count_from_one(array, index),
            [AccessExpr::Subscript(Subscript::Index { index })] => count_from_one(root, index),
            [AccessExpr::Dot(field)] => {
                return Some(call("get_field", vec![take(root), quoted(&name_of(field))]));
            }
            _ => return None,
        },
        Expr::Case {
            conditions,
            else_result,
            ..
        } => {
            let mut results = conditions
                .iter()
                .map(|it| &it.result)
                .chain(else_result.as_deref());
            return results.all(is_null).then(null);
        }
        Expr::Exists { subquery, negated }
        | Expr::InSubquery {
            subquery, negated, ..
        } => {
            return empty::is_pruned(subquery).then(|| truth(*negated));
        }
        Expr::Subquery(query) if empty::is_pruned(query) => return Some(null()),
        // DataFusion plans a correlated subquery only if it aggregates.
        Expr::Subquery(query) => aggregate(query, "max")?,
        _ => {}
    }
    None
}

/// In PostgreSQL, the arrays of `pg_index` start at 0.
fn count_from_one(array: &Expr, index: &mut Expr) {
    if ["indkey", "indoption", "indclass"]
        .iter()
        .any(|it| name_of(array).ends_with(it))
    {
        let one = Expr::value(Value::Number("1".to_owned(), false));
        *index = Expr::BinaryOp {
            left: Box::new(take(index)),
            op: BinaryOperator::Plus,
            right: Box::new(one),
        };
    }
}

/// `a = ANY(b)` and `a <> ALL(b)`.
fn member(expr: &mut Expr) -> Option<Expr> {
    let (left, right, negated) = membership(expr)?;
    let constant = |value: read::Value| match value {
        read::Value::Text(text) => quoted(&text),
        _ => null(),
    };
    let list = match right {
        Expr::Array(array) => std::mem::take(&mut array.elem),
        Expr::Value(it) => elements(&it.value.clone().into_string()?)?
            .into_iter()
            .map(constant)
            .collect(),
        _ => {
            let has = call("pg_has_element", vec![take(right), take(left)]);
            return Some(if negated {
                Expr::UnaryOp {
                    op: UnaryOperator::Not,
                    expr: Box::new(has),
                }
            } else {
                has
            });
        }
    };
    Some(in_list(take(left), list, negated))
}

fn operator(written: &BinaryOperator) -> Option<BinaryOperator> {
    let BinaryOperator::PGCustomBinaryOperator(parts) = written else {
        return None;
    };
    Some(match parts.last()?.as_str() {
        "~" => BinaryOperator::PGRegexMatch,
        "!~" => BinaryOperator::PGRegexNotMatch,
        "=" => BinaryOperator::Eq,
        _ => return None,
    })
}

/// A `regclass` is an id that prints as a name. Here, a constant becomes the id, and a column the name.
fn converted(expr: &mut Expr, target: &DataType) -> Option<Expr> {
    let name = type_name(target);
    Some(match name.as_str() {
        "regclass" | "regtype" | "regnamespace" if is_constant(expr) => {
            call(&format!("to_{name}"), vec![take(expr)])
        }
        "regclass" | "regtype" | "regnamespace" => call("pg_name_of", vec![take(expr)]),
        "regproc" => call(
            "replace",
            vec![take(expr), quoted("pg_catalog."), quoted("")],
        ),
        "text" if name_of(expr).starts_with("to_reg") => call("pg_name_of", vec![take(expr)]),
        "text" | "name" | "char" | "bpchar" | "varchar" => cast(take(expr), DataType::Text),
        "oid" | "int8" => cast(take(expr), DataType::BigInt(None)),
        "int2" | "int4" => cast(take(expr), DataType::Int(None)),
        _ if matches!(target, DataType::Array(_)) => take(expr),
        _ => return None,
    })
}

fn is_constant(expr: &Expr) -> bool {
    match expr {
        Expr::Cast { expr, .. } => is_constant(expr),
        other => value_of(other).is_some(),
    }
}

fn function(function: &mut Function) -> Option<Expr> {
    let name = part(&function.name, 0);
    function.name = vec![Ident::new(&name)].into();
    match (name.as_str(), &mut function.args) {
        ("array", FunctionArguments::Subquery(query)) if empty::is_pruned(query) => {
            Some(quoted("{}"))
        }
        ("array", FunctionArguments::Subquery(query)) => {
            aggregate(query, "array_agg").map(|()| Expr::Subquery(query.clone()))
        }
        // These return a row for each element.
        ("generate_subscripts" | "_pg_expandarray", FunctionArguments::List(list)) => {
            match list.args.first_mut()? {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(array)) => {
                    Some(call("unnest", vec![call(&name, vec![take(array)])]))
                }
                _ => None,
            }
        }
        _ => None,
    }
}

/// Wraps the only column of a plain query.
fn aggregate(query: &mut Query, function: &str) -> Option<()> {
    let SetExpr::Select(select) = &mut *query.body else {
        return None;
    };
    if query.limit_clause.is_some()
        || query.order_by.is_some()
        || select.distinct.is_some()
        || empty::aggregates(select)
    {
        return None;
    }
    let [SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. }] =
        &mut select.projection[..]
    else {
        return None;
    };
    *expr = call(function, vec![take(expr)]);
    Some(())
}
