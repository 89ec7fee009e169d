//! Writes PostgreSQL's syntax and names with what the planner has. It refuses all of them as they are written.

use datafusion::sql::sqlparser::ast::{
    AccessExpr, ArrayElemTypeDef, BinaryOperator, DataType, Expr, Function, FunctionArg,
    FunctionArgExpr, FunctionArguments, Ident, ObjectName, Subscript, TimezoneInfo, Value,
};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{arguments_of, call, cast, constant, normal, take};

use super::kernel::Kernel;
use super::zones;
use crate::builtin::syntax::text;
use crate::zone::Conversion;

/// Rewrites an expression whose parts are rewritten already.
pub(super) fn respell(expr: &mut Expr) -> Result<(), SqlError> {
    match expr {
        Expr::Substring {
            expr: whole,
            substring_from: Some(pattern),
            substring_for: None,
            shorthand: false,
            ..
        } if constant(pattern).is_some_and(|it| it.trim().parse::<i64>().is_err()) => {
            let index = Expr::value(Value::Number("1".to_owned(), false));
            *expr = Expr::CompoundFieldAccess {
                root: call("regexp_match", vec![take(whole), take(pattern)]).into(),
                access_chain: vec![AccessExpr::Subscript(Subscript::Index { index })],
            };
        }
        Expr::BinaryOp { op, .. } => {
            if let BinaryOperator::PGCustomBinaryOperator(parts) = op
                && let Some(plain) = operator(&parts.join("."))
            {
                *op = plain;
            }
        }
        Expr::Value(constant) => {
            if let Value::UnicodeStringLiteral(text) = &mut constant.value {
                constant.value = Value::SingleQuotedString(std::mem::take(text));
            }
        }
        Expr::Function(function) => {
            drop_schema(&mut function.name);
            if let Some(other) = replacement(function)? {
                *expr = other;
            }
        }
        _ => {}
    }
    Ok(())
}

/// The comparison that a tool writes as `OPERATOR(pg_catalog.=)`.
fn operator(name: &str) -> Option<BinaryOperator> {
    use BinaryOperator as Binary;
    let name = name.strip_prefix("pg_catalog.").unwrap_or(name);
    let all = [
        Binary::Eq,
        Binary::NotEq,
        Binary::Lt,
        Binary::LtEq,
        Binary::Gt,
        Binary::GtEq,
        Binary::PGRegexMatch,
        Binary::PGRegexNotMatch,
    ];
    all.into_iter().find(|it| it.to_string() == name)
}

/// Turns `pg_catalog.f` into `f`.
pub(super) fn drop_schema(name: &mut ObjectName) {
    if let [schema, _] = &name.0[..]
        && (schema.as_ident()).is_some_and(|it| normal(it.clone()) == "pg_catalog")
    {
        name.0.remove(0);
    }
}

fn last_name(name: &ObjectName) -> String {
    let last = name.0.last().and_then(|it| it.as_ident());
    last.cloned().map(normal).unwrap_or_default()
}

/// Renames a call in place, or returns what replaces it.
fn replacement(function: &mut Function) -> Result<Option<Expr>, SqlError> {
    if function.name.0.len() > 1 || function.over.is_some() || function.filter.is_some() {
        return Ok(None);
    }
    let (name, arguments) = (last_name(&function.name), arguments_of(function));
    let other = match (&*name, &arguments[..]) {
        ("timezone", &[zone, time]) => zones::converted(time.clone(), zone.clone())?,
        // The zone appears twice, so nested calls would double anything but a constant.
        ("date_trunc", &[unit, time, zone]) if constant(zone).is_some() => {
            let local = call(Conversion::ToLocal.name(), vec![time.clone(), zone.clone()]);
            let start = call("date_trunc", vec![unit.clone(), local]);
            call(Conversion::ToInstant.name(), vec![start, zone.clone()])
        }
        ("date", &[time]) => cast(time.clone(), DataType::Date),
        ("localtimestamp", []) => {
            let local = DataType::Timestamp(None, TimezoneInfo::None);
            cast(call("now", Vec::new()), local)
        }
        ("make_interval", _) => interval(function).ok_or_else(|| {
            SqlError::new("make_interval takes years, months, weeks, days, hours, mins and secs")
        })?,
        ("quote_nullable", &[value]) => {
            let literal = call("quote_literal", vec![value.clone()]);
            call("coalesce", vec![literal, text("NULL")])
        }
        ("array_to_string", &[array, ref rest @ ..]) => {
            let texts = ArrayElemTypeDef::SquareBracket(DataType::Text.into(), None);
            let array = cast(array.clone(), DataType::Array(texts));
            let rest = rest.iter().copied().cloned();
            call("array_join", [array].into_iter().chain(rest).collect())
        }
        (name, &[json, ref steps @ ..])
            if name.starts_with("json") && name.contains("_extract_path") =>
        {
            json_path(json, steps, name.ends_with("_text"))?
        }
        (name, arguments) => {
            let new = match (name, arguments.len()) {
                ("array_length", 2) => "array_upper",
                ("array_to_json", 1) => "to_json",
                ("gen_random_uuid", 0) => "uuid",
                ("clock_timestamp" | "statement_timestamp" | "transaction_timestamp", 0) => "now",
                _ => return Ok(None),
            };
            function.name = vec![Ident::new(new)].into();
            return Ok(None);
        }
    };
    Ok(Some(other))
}

/// `json_extract_path` as `#>`, or as `#>>`.
fn json_path(json: &Expr, steps: &[&Expr], as_text: bool) -> Result<Expr, SqlError> {
    let is_plain = |step: &&str| !step.is_empty() && step.trim() == *step && !step.contains(',');
    let steps = steps.iter().map(|it| constant(it).filter(is_plain));
    let Some(steps) = steps.collect::<Option<Vec<_>>>() else {
        let error =
            SqlError::new("the steps of json_extract_path must be constants without commas");
        return Err(error.hint("use -> for each step"));
    };
    Ok(Expr::Nested(Box::new(Expr::BinaryOp {
        left: json.clone().into(),
        op: if as_text {
            BinaryOperator::HashLongArrow
        } else {
            BinaryOperator::HashArrow
        },
        right: text(&format!("{{{}}}", steps.join(","))).into(),
    })))
}

/// The sum of the arguments of `make_interval`, each times its unit.
fn interval(function: &Function) -> Option<Expr> {
    const NAMES: [&str; 7] = ["years", "months", "weeks", "days", "hours", "mins", "secs"];
    const UNITS: [&str; 7] = ["year", "month", "week", "day", "hour", "minute", "second"];
    let FunctionArguments::List(list) = &function.args else {
        return None;
    };
    let length = |written: &str| {
        let (fields, precision) = (None, None);
        cast(text(written), DataType::Interval { fields, precision })
    };
    let binary = |left: Expr, op, right: Expr| Expr::BinaryOp {
        left: left.into(),
        op,
        right: right.into(),
    };
    let mut sum = (list.args.len() <= NAMES.len()).then(|| length("0 seconds"))?;
    for (at, argument) in list.args.iter().enumerate() {
        let (at, count) = match argument {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(count)) => (at, count),
            FunctionArg::Named {
                name,
                arg: FunctionArgExpr::Expr(count),
                ..
            } => (
                NAMES.iter().position(|it| *it == normal(name.clone()))?,
                count,
            ),
            _ => return None,
        };
        let count = cast(count.clone(), DataType::DoublePrecision);
        let part = binary(
            length(&format!("1 {}", UNITS[at])),
            BinaryOperator::Multiply,
            count,
        );
        sum = binary(sum, BinaryOperator::Plus, part);
    }
    Some(Expr::Nested(sum.into()))
}
