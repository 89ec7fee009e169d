//! Respells the PostgreSQL of catalog queries for DataFusion.
//!
//! A `regclass` and its relatives are ids that print as names. Here, they are ids, and become names where a result or a text needs them.
//! A column of the type `regproc` has names, and they become ids where they are compared.
//!
//! Invariant: no expression is copied, so the parser's limits still hold afterwards.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    AccessExpr, ArrayElemTypeDef, BinaryOperator, DataType, Expr, Function, FunctionArg,
    FunctionArgExpr, FunctionArguments, Ident, ObjectName, Query, Select, SelectItem, Subscript,
    TableFactor, Value, VisitorMut,
};
use datafusion::sql::sqlparser::dialect::PostgreSqlDialect;
use datafusion::sql::sqlparser::parser::Parser;
use mainstem_sql::walk;
use pgwire::api::Type;

use super::builtin::special_type;
use super::{empty, shapes, tables};
use crate::names::{name_columns, name_of, name_subqueries};
use crate::syntax::{
    arguments, binary, call, column_name, constant, expr_of_mut, in_list, membership, negated_if,
    normal, null, number, part, quoted, take, truth, value_of,
};
use crate::values::read::{self, elements};

pub(super) fn for_planner(query: &mut Query) {
    name_subqueries(query);
    let _ = walk::visit_mut(query, &mut Rewriter::default());
}

#[derive(Default)]
struct Rewriter {
    /// 1 in the outermost query.
    depth: usize,
    ctes: Vec<String>,
}

impl VisitorMut for Rewriter {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        self.depth += 1;
        let ctes = query.with.iter().flat_map(|with| &with.cte_tables);
        self.ctes.extend(ctes.map(|cte| normal(&cte.alias.name)));
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
        if let Some(new) = shapes::function_in_from(table) {
            *table = new;
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_relation(&mut self, name: &mut ObjectName) -> ControlFlow<()> {
        if tables::is_named(name) {
            name.0.drain(..name.0.len() - 1);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        if self.depth == 1 {
            name_columns(select, true);
        }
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
        empty::prune_cases(select);
        shapes::join_subqueries(select);
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        empty::prune(select, &self.ctes);
        for expr in select.projection.iter_mut().filter_map(expr_of_mut) {
            // A subquery's constant is most likely compared with an id.
            let is_constant = matches!(expr, Expr::Function(it) if arguments(it).into_iter().all(|it| constant(it).is_some()));
            if self.depth == 1 || !is_constant {
                print(expr);
            }
        }
        shapes::tests_as_values(&mut select.projection);
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        self.depth -= 1;
        if empty::is_pruned(query) {
            query.order_by = None;
        }
        shapes::tests_as_values(&mut query.order_by);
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
    let names = ["current_schema", "current_role", "user"];
    name.quote_style.is_none() && names.iter().any(|it| name.value.eq_ignore_ascii_case(it))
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
        Expr::BinaryOp { left, op, right } => return operation(left, op, right),
        Expr::InList { expr, list, .. } => align(expr, list.first()?),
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
        Expr::Subquery(query) => shapes::one_value(query),
        _ => {}
    }
    None
}

/// In PostgreSQL, the arrays of `pg_index` start at 0.
fn count_from_one(array: &Expr, index: &mut Expr) {
    if ["indkey", "indoption", "indclass", "indcollation"]
        .iter()
        .any(|it| name_of(array).ends_with(it))
    {
        *index = binary(take(index), BinaryOperator::Plus, number(1));
    }
}

/// `a = ANY(b)` and `a <> ALL(b)`.
fn member(expr: &mut Expr) -> Option<Expr> {
    let (left, right, negated) = membership(expr)?;
    let element = |value: read::Value| match value {
        read::Value::Text(text) => quoted(&text),
        _ => null(),
    };
    let list = match (constant(right).and_then(elements), right) {
        (Some(all), _) => all.into_iter().map(element).collect(),
        (_, Expr::Array(array)) => std::mem::take(&mut array.elem),
        (_, Expr::Value(_)) => return None,
        (_, array) => {
            let has = call("pg_has_element", vec![take(array), take(left)]);
            return Some(negated_if(negated, has));
        }
    };
    Some(in_list(take(left), list, negated))
}

fn operation(left: &mut Expr, op: &mut BinaryOperator, right: &mut Expr) -> Option<Expr> {
    use BinaryOperator::{Eq, Gt, Lt, NotEq, StringConcat};
    if let BinaryOperator::PGCustomBinaryOperator(parts) = op {
        *op = match parts.last()?.as_str() {
            "~" => BinaryOperator::PGRegexMatch,
            "!~" => BinaryOperator::PGRegexNotMatch,
            "=" => Eq,
            "<>" => NotEq,
            "||" => StringConcat,
            _ => return None,
        };
    }
    match op {
        Eq | NotEq | Gt | Lt => {
            align(left, right);
            align(right, left);
        }
        StringConcat if declared(left).is_some_and(|it| *it != Type::REGPROC) => {
            return Some(call("pg_concat", vec![take(left), take(right)]));
        }
        StringConcat => {
            print(left);
            print(right);
        }
        _ => {}
    }
    None
}

/// Makes a value a name if it is compared with a quoted name, and an id otherwise.
fn align(value: &mut Expr, other: &Expr) {
    match constant(other).is_some_and(|it| it.parse::<u32>().is_err()) {
        true => print(value),
        false => identify(value),
    }
}

fn identify(expr: &mut Expr) {
    if declared(expr) == Some(&Type::REGPROC) {
        *expr = call("to_regproc", vec![take(expr)]);
    }
}

/// Turns the id that a call such as `to_regclass` returns into its name.
fn print(expr: &mut Expr) {
    match expr {
        Expr::Nested(inner) => print(inner),
        Expr::Case {
            conditions,
            else_result,
            ..
        } => {
            let results = conditions.iter_mut().map(|it| &mut it.result);
            results.chain(else_result.as_deref_mut()).for_each(print);
        }
        Expr::Function(function) => {
            let name = part(&function.name, 0);
            if let Some(kind) = name.strip_prefix("to_").filter(|it| it.starts_with("reg")) {
                *expr = call("pg_name_of", vec![take(expr), quoted(kind)]);
            }
        }
        _ => {}
    }
}

fn declared(expr: &Expr) -> Option<&'static Type> {
    special_type(&column_name(expr)?)
}

fn converted(expr: &mut Expr, target: &mut DataType) -> Option<Expr> {
    if let DataType::Array(ArrayElemTypeDef::SquareBracket(element, _)) = target {
        if constant(expr).is_some() {
            **element = plain_type(element)?;
            return None;
        }
        return Some(match type_name(element).as_str() {
            "regtype" if !matches!(expr, Expr::Array(_)) => call("pg_type_names", vec![take(expr)]),
            _ => take(expr),
        });
    }
    let name = type_name(target);
    if name.starts_with("reg") {
        return Some(call(&format!("to_{name}"), vec![take(expr)]));
    }
    if let Some(plain) = plain_type(target) {
        *target = plain;
    }
    match (target, declared(expr)) {
        (DataType::Text, Some(&Type::INT2_VECTOR | &Type::OID_VECTOR)) => {
            return Some(call("array_to_string", vec![take(expr), quoted(" ")]));
        }
        (DataType::Text | DataType::Varchar(_), _) => print(expr),
        _ => identify(expr),
    }
    None
}

/// Our type for one that only PostgreSQL has, or that is written with its schema.
fn plain_type(written: &DataType) -> Option<DataType> {
    Some(match type_name(written).as_str() {
        "text" | "name" | "char" | "bpchar" | "varchar" | "character varying" | "aclitem"
        | "sql_identifier" | "character_data" | "yes_or_no" => DataType::Text,
        "oid" | "xid" | "int8" => DataType::BigInt(None),
        "int2" | "int4" | "cardinal_number" => DataType::Int(None),
        name if matches!(written, DataType::Custom(_, modifiers) if modifiers.is_empty())
            && name.bytes().all(|it| it.is_ascii_alphanumeric()) =>
        {
            let parser = Parser::new(&PostgreSqlDialect {}).try_with_sql(name);
            parser.ok()?.parse_data_type().ok()?
        }
        _ => return None,
    })
}

fn function(function: &mut Function) -> Option<Expr> {
    let name = part(&function.name, 0);
    function.name = vec![Ident::new(&name)].into();
    let list = match &mut function.args {
        FunctionArguments::Subquery(query) if name == "array" => {
            return Some(match empty::is_pruned(query) {
                true => quoted("{}"),
                false => shapes::as_array(query),
            });
        }
        FunctionArguments::List(list) => list,
        _ => return None,
    };
    let mut arguments = list.args.iter_mut().filter_map(|argument| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr),
        _ => None,
    });
    let elements = match name.as_str() {
        "generate_subscripts" => "pg_subscripts",
        "_pg_expandarray" => "pg_numbered",
        "format" | "concat" | "concat_ws" | "array_agg" | "string_agg" => {
            arguments.for_each(print);
            return None;
        }
        _ => return None,
    };
    let array = take(arguments.next()?);
    Some(call("unnest", vec![call(elements, vec![array])]))
}
