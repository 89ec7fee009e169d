//! Spells PostgreSQL's JSON constructors, and the JSON aggregates of PostgreSQL and Flink, with the functions that exist.

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, DataType, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments,
    Ident, SelectItem, SetExpr, Value,
};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{call, cast, constant, take};

use super::syntax::{name_of, text};

/// Returns what replaces a call whose arguments are rewritten already.
pub(super) fn respell(function: &Function) -> Result<Option<Expr>, SqlError> {
    let written = name_of(function);
    let FunctionArguments::List(list) = &function.args else {
        return Ok(None);
    };
    let name = written.strip_prefix("jsonb_");
    let Some(name) = name.or(written.strip_prefix("json_")) else {
        return Ok(None);
    };
    let values = list.args.iter().flat_map(|argument| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => vec![value],
        FunctionArg::ExprNamed {
            name,
            arg: FunctionArgExpr::Expr(value),
            ..
        } => vec![name, value],
        _ => Vec::new(),
    });
    let values = Vec::from_iter(values);
    let key = |key: &Expr| cast(key.clone(), DataType::Text);
    let or_null = |value: &Expr| call("coalesce", vec![json(value), text("null")]);
    let member = |name: &Expr, value: &Expr| {
        let parts = [text(":"), or_null(value)].into_iter();
        parts.fold(call("json_key_of", vec![key(name)]), |left, right| {
            Expr::BinaryOp {
                left: left.into(),
                op: BinaryOperator::StringConcat,
                right: right.into(),
            }
        })
    };
    let (element, open, close) = match (name, &values[..]) {
        ("build_array", _) => {
            let values = values.iter().map(|it| json(it));
            let arguments = [text("null")].into_iter().chain(values);
            return Ok(Some(call("json_array_of", arguments.collect())));
        }
        ("build_object", _) if values.len() % 2 == 0 => {
            let pairs = values.chunks(2).flat_map(|it| [key(it[0]), json(it[1])]);
            let arguments = [text("null")].into_iter().chain(pairs);
            return Ok(Some(call("json_object_of", arguments.collect())));
        }
        ("agg", [value]) => (or_null(value), "[", "]"),
        ("arrayagg", [value]) => (json(value), "[", "]"),
        ("object_agg" | "objectagg", [name, value]) => (member(name, value), "{", "}"),
        ("agg" | "arrayagg", _) => return Err(SqlError::new(format!("{written} takes one value"))),
        ("build_object" | "object_agg" | "objectagg", _) => {
            return Err(SqlError::new(format!(
                "{written} needs a value for each key"
            )));
        }
        _ => return Ok(None),
    };
    let mut joined = function.clone();
    joined.name = vec![Ident::new("string_agg")].into();
    if let FunctionArguments::List(list) = &mut joined.args {
        let arguments = [element, text(",")].map(FunctionArgExpr::Expr);
        list.args = arguments.map(FunctionArg::Unnamed).into();
    }
    let arguments = vec![text(open), Expr::Function(joined), text(close)];
    Ok(Some(call("json_around", arguments)))
}

fn json(value: &Expr) -> Expr {
    let mut value = value.clone();
    match complete_json(&mut value) {
        true => value,
        false => call("to_json", vec![value]),
    }
}

/// True if the value can be JSON. Its other branches, such as the default of a `coalesce`, then become JSON too.
///
/// JSON is TEXT here, so only its expression shows that a value needs no quotes.
fn complete_json(value: &mut Expr) -> bool {
    let branches: Vec<&mut Expr> = match value {
        Expr::Function(inner) => match (&*name_of(inner), &mut inner.args) {
            ("json_object_of" | "json_array_of" | "json_around" | "json_query" | "to_json", _) => {
                return true;
            }
            ("coalesce", FunctionArguments::List(list)) => (list.args.iter_mut())
                .filter_map(|it| match it {
                    FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => Some(value),
                    _ => None,
                })
                .collect(),
            _ => return false,
        },
        Expr::Case {
            conditions,
            else_result,
            ..
        } => (conditions.iter_mut().map(|it| &mut it.result))
            .chain(else_result.as_deref_mut())
            .collect(),
        Expr::Subquery(query) => {
            let SetExpr::Select(select) = &mut *query.body else {
                return false;
            };
            match &mut select.projection[..] {
                [SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. }] => {
                    vec![expr]
                }
                _ => return false,
            }
        }
        Expr::BinaryOp { op, .. } => {
            return matches!(op, BinaryOperator::Arrow | BinaryOperator::HashArrow);
        }
        // Stored views spell `::json` so.
        Expr::Nested(inner)
        | Expr::Cast {
            expr: inner,
            data_type: DataType::Text,
            ..
        } => vec![&mut **inner],
        _ => return false,
    };
    let (mut has_json, mut others) = (false, Vec::new());
    for branch in branches {
        if complete_json(branch) {
            has_json = true;
        } else if !is_json_constant(branch) {
            others.push(branch);
        }
    }
    if has_json {
        for other in others {
            *other = call("to_json", vec![take(other)]);
        }
    }
    has_json
}

/// As in PostgreSQL, the `'[]'` in `coalesce(json_agg(n), '[]')` is an array.
fn is_json_constant(value: &Expr) -> bool {
    match value {
        Expr::Nested(inner)
        | Expr::Cast {
            expr: inner,
            data_type: DataType::Text,
            ..
        } => is_json_constant(inner),
        Expr::Value(it) if it.value == Value::Null => true,
        _ => {
            constant(value).is_some_and(|it| serde_json::from_str::<serde_json::Value>(it).is_ok())
        }
    }
}
