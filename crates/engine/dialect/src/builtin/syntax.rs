//! Turns Flink's special syntax into plain calls, and checks constant patterns. A view with a wrong one would reject every record.

use datafusion::arrow::array::timezone::Tz;
use datafusion::sql::sqlparser::ast::helpers::attached_token::AttachedToken;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, CaseWhen, CeilFloorKind, DataType, DateTimeField, Expr, Function, FunctionArg,
    FunctionArgExpr, FunctionArgumentClause, FunctionArgumentList, FunctionArguments, Ident,
    JsonNullClause, OrderByExpr, OrderByOptions, Spanned, Value,
};
use mainstem_rows::limits::DAY;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{JSONB_BUILDERS, arguments_of, call, cast, constant, place, take};

use super::json::Path;
use super::pattern::Pattern;
use super::regexes::Search;
use super::times::{Unit, zone};
use super::{Parameter, all};

/// Rewrites an expression whose parts are rewritten already.
pub(crate) fn respell(expr: &mut Expr) -> Result<(), SqlError> {
    let rounding = if matches!(expr, Expr::Floor { .. }) {
        "floor_time"
    } else {
        "ceil_time"
    };
    match expr {
        Expr::Floor {
            expr: time,
            field: CeilFloorKind::DateTimeField(unit),
        }
        | Expr::Ceil {
            expr: time,
            field: CeilFloorKind::DateTimeField(unit),
        } if *unit != DateTimeField::NoDateTime => {
            let unit = unit.to_string();
            Unit::new(&unit)?;
            *expr = call(rounding, vec![text(&unit), take(time)]);
        }
        // Flink demands `DAY(3)` for a number of three digits. After SECOND, PostgreSQL would round.
        Expr::Interval(interval)
            if interval.leading_field != Some(DateTimeField::Second)
                || constant(&interval.value).is_some_and(|it| !it.contains('.')) =>
        {
            interval.leading_precision = None;
        }
        Expr::Function(function) => {
            let place = place(function.name.span());
            let builds_jsonb = JSONB_BUILDERS.contains(&&*name_of(function));
            rename(function);
            let other = check_constants(function).and_then(|()| special(function));
            if let Some(other) = other.map_err(|error| error.at(place))? {
                *expr = other;
            }
            if builds_jsonb {
                *expr = mainstem_syntax::statement::cast(take(expr), DataType::JSONB);
            }
        }
        _ => {}
    }
    Ok(())
}

pub(super) fn name_of(function: &Function) -> String {
    function.name.to_string().to_lowercase()
}

pub(crate) fn text(text: &str) -> Expr {
    Expr::value(Value::SingleQuotedString(text.to_owned()))
}

fn rename(function: &mut Function) {
    let arguments = arguments_of(function);
    // A pattern with a `%` belongs to strftime.
    let pattern = match arguments[..] {
        [_, second] => constant(second).filter(|it| !it.contains('%')),
        _ => None,
    };
    let new = match (name_of(function).as_str(), pattern) {
        ("date_format", Some(_)) => "java_date_format",
        // A pattern without a letter is for numbers, so the error must name the types.
        ("to_char", Some(pattern)) if pattern.contains(char::is_alphabetic) => "postgresql_to_char",
        ("to_timestamp", Some(_)) => "text_to_timestamp",
        ("to_date", Some(_)) => "text_to_date",
        ("from_unixtime", Some(second)) if second.parse::<Tz>().is_err() => "java_from_unixtime",
        ("regexp", _) => "regexp_finds",
        ("truncate", _) => "trunc",
        ("ceiling", _) => "ceil",
        ("variance", _) => "var_samp",
        ("every", _) => "bool_and",
        ("startswith", _) => "starts_with",
        ("endswith", _) => "ends_with",
        ("json_string" | "to_jsonb" | "row_to_json", _) => "to_json",
        ("listagg", _) => {
            if let FunctionArguments::List(list) = &mut function.args
                && list.args.len() == 1
            {
                list.args
                    .push(FunctionArg::Unnamed(FunctionArgExpr::Expr(text(","))));
            }
            "string_agg"
        }
        _ => return,
    };
    function.name = vec![Ident::with_span(function.name.span(), new)].into();
}

fn check_constants(function: &Function) -> Result<(), SqlError> {
    let (name, arguments) = (name_of(function), arguments_of(function));
    let forms = all().filter(|it| it.name == name);
    forms
        .flat_map(|it| it.parameters.iter().zip(&arguments))
        .try_for_each(
            |(parameter, argument)| match (parameter, constant(argument)) {
                (Parameter::Regex | Parameter::Delimiter, Some(text)) => {
                    Search::new(text).map(drop)
                }
                (Parameter::Delimiter, None) => Err(SqlError::new(format!(
                    "the delimiters of {name} must be constants"
                ))),
                (Parameter::JsonPath, Some(text)) => Path::new(text).map(drop),
                (Parameter::Zone, Some(text)) => zone(text).map(drop),
                (Parameter::Pattern(usage), Some(text)) => Pattern::new(text, *usage).map(drop),
                _ => Ok(()),
            },
        )
}

/// Changes a call in place, or returns what replaces it.
fn special(function: &mut Function) -> Result<Option<Expr>, SqlError> {
    if let Some(other) = super::json_syntax::respell(function)? {
        return Ok(Some(other));
    }
    let name = name_of(function);
    if name == "count_if" {
        return count_if(function).map(|()| None);
    }
    if let "arg_max" | "max_by" | "arg_min" | "min_by" = name.as_str() {
        return value_at_extreme(function, &name).map(|()| None);
    }
    let (FunctionArguments::List(list), None, None) =
        (&mut function.args, &function.over, &function.filter)
    else {
        return Ok(None);
    };
    if let "json_object" | "json_array" = name.as_str() {
        return constructor(&name, list).map(Some);
    }
    let plain = list.args.iter_mut().map(|argument| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr),
        _ => None,
    });
    let Some(mut arguments) = plain.collect::<Option<Vec<_>>>() else {
        return Ok(None);
    };
    Ok(
        match (name.as_str(), &mut arguments[..], &list.clauses[..]) {
            ("if", [condition, then, other], []) => Some(Expr::Case {
                case_token: AttachedToken::empty(),
                end_token: AttachedToken::empty(),
                operand: None,
                conditions: vec![CaseWhen {
                    condition: take(condition),
                    result: take(then),
                }],
                else_result: Some(Box::new(take(other))),
            }),
            ("if", ..) => return Err(SqlError::new("IF takes a condition and two values")),
            ("unix_timestamp", [], []) => Some(call("to_unixtime", vec![call("now", Vec::new())])),
            ("timestampadd" | "timestampdiff", [unit, count, time], []) => {
                let word = constant(unit)
                    .map_or_else(|| unit.to_string(), str::to_owned)
                    .to_uppercase();
                **unit = text(&word);
                // A date plus hours is no date.
                let is_short = matches!(Unit::new(&word)?, Unit::Microseconds(..DAY));
                (is_short && name == "timestampadd").then(|| {
                    call(
                        "timestampadd_time",
                        vec![take(unit), take(count), take(time)],
                    )
                })
            }
            (
                "json_value",
                [json, path],
                [FunctionArgumentClause::JsonReturningClause(returning)],
            ) => Some(cast(
                call(&name, vec![take(json), take(path)]),
                returning.data_type.clone(),
            )),
            _ => None,
        },
    )
}

/// Turns `arg_max(v, k)` into `first_value(v ORDER BY k DESC)`. As in DuckDB, rows with a NULL in either don't count.
fn value_at_extreme(function: &mut Function, name: &str) -> Result<(), SqlError> {
    // Both arguments are copied, so nested calls would double the statement with each level.
    const ARGUMENT_CHARS_MAX: usize = 10_000;
    let wrong = || {
        SqlError::new(format!(
            "{name} takes a value and a key of at most {ARGUMENT_CHARS_MAX} characters, and no OVER"
        ))
    };
    let (FunctionArguments::List(list), None) = (&mut function.args, &function.over) else {
        return Err(wrong());
    };
    let is_plain = list.clauses.is_empty() && list.to_string().len() <= ARGUMENT_CHARS_MAX;
    let (
        Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(key))),
        [FunctionArg::Unnamed(FunctionArgExpr::Expr(value))],
        true,
    ) = (list.args.pop(), &list.args[..], is_plain)
    else {
        return Err(wrong());
    };
    let nested = |expr: Expr| Box::new(Expr::Nested(expr.into()));
    let and = |one, other| Expr::BinaryOp {
        left: nested(one),
        op: BinaryOperator::And,
        right: nested(other),
    };
    let known = and(
        Expr::IsNotNull(nested(value.clone())),
        Expr::IsNotNull(nested(key.clone())),
    );
    function.filter = Some(Box::new(match function.filter.take() {
        Some(own) => and(*own, known),
        None => known,
    }));
    let options = OrderByOptions {
        asc: Some(name.contains("min")),
        nulls_first: Some(false),
    };
    list.clauses
        .push(FunctionArgumentClause::OrderBy(vec![OrderByExpr {
            expr: key,
            options,
            with_fill: None,
        }]));
    function.name = vec![Ident::with_span(function.name.span(), "first_value")].into();
    Ok(())
}

/// Turns `count_if(c)` into `count(nullif(c, false))`, which keeps its `FILTER` and `OVER`.
fn count_if(function: &mut Function) -> Result<(), SqlError> {
    if let FunctionArguments::List(list) = &mut function.args
        && let [FunctionArg::Unnamed(FunctionArgExpr::Expr(condition))] = &mut list.args[..]
    {
        let no = Expr::value(Value::Boolean(false));
        *condition = call("nullif", vec![take(condition), no]);
        function.name = vec![Ident::with_span(function.name.span(), "count")].into();
        return Ok(());
    }
    Err(SqlError::new("count_if takes one condition"))
}

/// `JSON_OBJECT('key' VALUE value, ...)` or `JSON_ARRAY(value, ...)`, perhaps with `NULL ON NULL` or `ABSENT ON NULL`.
fn constructor(name: &str, list: &mut FunctionArgumentList) -> Result<Expr, SqlError> {
    let is_object = name == "json_object";
    let wrong =
        || SqlError::new("write JSON_OBJECT('key' VALUE value, ...) or JSON_ARRAY(value, ...)");
    let keeps_null = match &list.clauses[..] {
        [] => is_object,
        [FunctionArgumentClause::JsonNullClause(clause)] => *clause == JsonNullClause::NullOnNull,
        _ => return Err(wrong()),
    };
    let json = |value: Expr| match &value {
        Expr::Function(inner)
            if matches!(name_of(inner).as_str(), "json_object_of" | "json_array_of") =>
        {
            value
        }
        _ => call("to_json", vec![value]),
    };
    let mut arguments = vec![if keeps_null {
        text("null")
    } else {
        Expr::value(Value::Null)
    }];
    for argument in list.args.drain(..) {
        match argument {
            FunctionArg::ExprNamed {
                name,
                arg: FunctionArgExpr::Expr(value),
                ..
            } if is_object => arguments.extend([name, json(value)]),
            FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) if !is_object => {
                arguments.push(json(value));
            }
            _ => return Err(wrong()),
        }
    }
    Ok(call(&format!("{name}_of"), arguments))
}
