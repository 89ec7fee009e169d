//! The functions whose results depend on the domains of their arguments.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::functions::string::expr_fn::concat;
use datafusion::functions::unicode::expr_fn::{character_length, substr, substring};
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{Expr, cast, lit, when};
use mainstem_rows::schema::{ColumnType, Domain};

use super::comparisons::{Known, Operand, chosen, compare, inherited, search};
use super::expressions::purpose_of;
use super::keys::Purpose;
use super::numbers::Real;
use super::texts::{BytesAs, TextMap};
use super::{Typer, long_numbers};
use crate::builtin::{gives_jsonb, named};
use crate::meaning::kernel::Kernel;
use crate::meaning::quoted::text_of;
use crate::meaning::rewrite::type_of;
use crate::meaning::times::TIMESTAMP;
use crate::meaning::zoned::local_type;
use crate::nested::{is_subscript, quantified_operator};
use crate::zone::Conversion;

pub(super) fn call(
    typer: &Typer<'_>,
    expr: &mut Expr,
    parts: &[Known],
    schema: &DFSchema,
) -> Result<Known> {
    let Expr::ScalarFunction(call) = expr else {
        return Ok(Known::default());
    };
    if gives_jsonb(call.name()) {
        return Ok(Known::of(Some(Domain::Jsonb)));
    }
    if parts.iter().all(|it| it.column_type.is_none()) {
        return Ok(Known::default());
    }
    let special = match parts[0].domain() {
        Some(json @ (Domain::Json | Domain::Jsonb)) => of_json(call, json),
        Some(Domain::Bytea) => of_bytes(call)?,
        Some(Domain::Numeric) if call.name() == "to_json" => {
            Some((long_numbers::to_json(&call.args[0])?, Known::default()))
        }
        _ => None,
    };
    if let Some((replacement, known)) = special.or_else(|| at_time_zone(typer, call, &parts[0])) {
        *expr = replacement;
        return Ok(known);
    }
    match comparing(expr, parts, schema)? {
        Some(known) => Ok(known),
        None => any_other(expr, parts, schema),
    }
}

/// The functions that compare their arguments, or return one. `None` for the others.
fn comparing(expr: &mut Expr, parts: &[Known], schema: &DFSchema) -> Result<Option<Known>> {
    let Expr::ScalarFunction(call) = expr else {
        return Ok(None);
    };
    let (name, operator) = (call.name().to_owned(), quantified_operator(call));
    if let Some(json) = contained_json(call, parts) {
        *expr = json;
        return Ok(Some(Known::default()));
    }
    let first = call.args[0].clone();
    let is_citext = matches!(parts[0].domain(), Some(Domain::Citext { .. }));
    let mut all = Operand::all(&mut call.args, parts);
    Ok(Some(match &*name {
        "coalesce" | "nvl" => chosen(&mut all, schema)?,
        "ARRAY" => {
            let element = chosen(&mut all, schema)?.column_type;
            Known::of(element.map(|it| ColumnType::Array(it.into())))
        }
        "greatest" | "least" => {
            let known = chosen(&mut all, schema)?;
            if !known.is(&Domain::Real) && compare(&mut all, Purpose::Extreme, schema)? {
                TextMap::Value.wrap(expr)?;
            }
            known
        }
        "nullif" if !parts[0].is(&Domain::LocalTimestamp) => {
            let null = ScalarValue::try_from(&type_of(&first, schema))?;
            compare(&mut all, Purpose::Equality, schema)?;
            let is_same = call.args[0].clone().eq(call.args[1].clone());
            *expr = when(is_same, lit(null)).otherwise(first)?;
            Known::of(parts[0].column_type.clone())
        }
        "ANY" | "ALL" | "array_contains" | "array_overlaps" | "array_position" => {
            let purpose = operator.and_then(purpose_of).unwrap_or(Purpose::Equality);
            if !parts.iter().any(|it| it.is(&Domain::Real)) {
                compare(&mut all, purpose, schema)?;
            }
            Known::default()
        }
        // PostgreSQL has these for a CITEXT too, and they ignore case.
        "replace" | "split_part" | "translate" | "regexp_replace" | "regexp_match" if is_citext => {
            return datafusion::common::plan_err!(
                "{name} can't ignore the case of a CITEXT; cast it to TEXT"
            );
        }
        "starts_with" if is_citext => Known::default(),
        "strpos" | "starts_with" | "ends_with" | "contains" => {
            search(&mut all)?;
            Known::default()
        }
        _ => return Ok(None),
    }))
}

fn any_other(expr: &mut Expr, parts: &[Known], schema: &DFSchema) -> Result<Known> {
    let result = type_of(expr, schema);
    let Expr::ScalarFunction(call) = expr else {
        return Ok(Known::default());
    };
    let name = call.name().to_owned();
    let types = || parts.iter().filter_map(|it| it.column_type.as_ref());
    let mut all = Operand::all(&mut call.args, parts);
    match (&*name, &parts[0].column_type) {
        ("element", Some(ColumnType::Array(part) | ColumnType::Map(_, part))) => {
            return Ok(Known::of(Some((**part).clone())));
        }
        ("field", Some(ColumnType::Row(fields))) => {
            let wanted = text_of(all[1].value).unwrap_or_default();
            let field = mainstem_rows::schema::named(fields, wanted, |it| &it.0);
            return Ok(Known::of(field.map(|it| it.1.clone())));
        }
        ("hidden" | "filled" | "array_remove", own) | ("abs", own @ Some(_)) => {
            return Ok(Known::of(own.clone()));
        }
        ("pg_typeof", Some(ColumnType::Domain(domain))) => {
            *expr = lit(domain.postgres_name());
            return Ok(Known::default());
        }
        ("concat" | "concat_ws" | "format" | "octet_length" | "to_json", _) => {
            all.iter_mut().try_for_each(Operand::pad)?;
        }
        _ if result.is_numeric() => {
            let reals = all.iter_mut().filter(|it| it.known.is(&Domain::Real));
            reals.for_each(|it| Real::Exact.wrap(it.value));
        }
        _ => {}
    }
    let is_local = parts.iter().any(|it| it.is(&Domain::LocalTimestamp));
    Ok(match result {
        DataType::Timestamp(..) if is_local && !name.starts_with("to_timestamp") => {
            Known::of(Some(Domain::LocalTimestamp))
        }
        text if text.is_string() => Known::of(inherited(types())),
        _ => Known::default(),
    })
}

/// `doc @> '{}'` is planned for arrays, because that constant is one too.
fn contained_json(call: &ScalarFunction, parts: &[Known]) -> Option<Expr> {
    let is_json = parts.iter().any(|it| it.is(&Domain::Jsonb));
    let inner = |side: &Expr| match side {
        Expr::ScalarFunction(it) if it.name() == "as_array" => it.args.first().cloned(),
        _ => None,
    };
    let sides =
        (is_json && call.name() == "array_contains").then(|| call.args.iter().map(inner))?;
    Some(named("jsonb_contains").call(sides.collect::<Option<_>>()?))
}

fn of_json(call: &ScalarFunction, json: &Domain) -> Option<(Expr, Known)> {
    let (same, known) = (
        Expr::ScalarFunction(call.clone()),
        Known::of(Some(json.clone())),
    );
    Some(match call.name() {
        "to_json" => (call.args[0].clone(), known),
        "json_part" | "json_path" | "as_array" => (same, known),
        "json_array_elements" => {
            let elements = ColumnType::Array(Box::new(json.clone().into()));
            (same, Known::of(Some(elements)))
        }
        // `doc.a` stays a text, as in any other column with JSON.
        _ if *json == Domain::Jsonb && is_subscript(call) => {
            let part = crate::json::part(call.args[0].clone(), call.args[1].clone());
            (part, known)
        }
        _ => return None,
    })
}

/// The text of a BYTEA has `\x` and two digits for each byte.
fn of_bytes(call: &ScalarFunction) -> Result<Option<(Expr, Known)>> {
    let form = |form: BytesAs| TextMap::Bytes(form).call(call.args[0].clone(), DataType::Utf8);
    let (plain, bytes) = (Known::default(), Known::of(Some(Domain::Bytea)));
    let twice = |count: &Expr| cast(count.clone(), DataType::Int64) * lit(2_i64);
    let length = || character_length(form(BytesAs::Hex));
    Ok(Some(match (call.name(), &call.args[1..]) {
        ("character_length" | "octet_length", []) => (length() / lit(2), plain),
        ("bit_length", []) => (length() * lit(4), plain),
        ("md5", []) => (form(BytesAs::Md5), plain),
        ("sha256", []) => (form(BytesAs::Sha256), bytes),
        ("encode", [name]) => match text_of(name).map(str::to_lowercase).as_deref() {
            Some("hex") => (form(BytesAs::Hex), plain),
            Some("base64") => (form(BytesAs::Base64), plain),
            Some("escape") => (form(BytesAs::Escape), plain),
            _ => return datafusion::common::plan_err!("encode takes 'hex', 'base64' or 'escape'"),
        },
        ("substr", [start, count @ ..]) => {
            let (digits, start) = (form(BytesAs::Hex), twice(start) - lit(1_i64));
            let part = match count {
                [count] => substring(digits, start, twice(count)),
                _ => substr(digits, start),
            };
            let is_null = part.clone().is_null();
            let whole = cast(concat(vec![lit("\\x"), part]), DataType::Utf8);
            let null = lit(ScalarValue::Utf8(None));
            (when(is_null, null).otherwise(whole)?, bytes)
        }
        (
            name @ ("strpos" | "starts_with" | "ends_with" | "contains" | "btrim" | "ltrim"
            | "rtrim" | "overlay" | "replace" | "reverse" | "left" | "right"),
            _,
        ) => {
            return datafusion::common::plan_err!(
                "{name} can't take a BYTEA; use encode(..., 'hex')"
            );
        }
        _ => return Ok(None),
    }))
}

/// The syntax takes every column for an instant. Here, the type of the value decides the direction.
fn at_time_zone(typer: &Typer<'_>, call: &ScalarFunction, time: &Known) -> Option<(Expr, Known)> {
    let all = [Conversion::ToLocal, Conversion::ToInstant];
    all.iter().find(|it| it.name() == call.name())?;
    let local = match typer.marks_local_times {
        true => local_type(),
        false => TIMESTAMP,
    };
    let (conversion, result, known) = match time.column_type.as_ref()? {
        ColumnType::Timestamp => (Conversion::ToLocal, local, Domain::LocalTimestamp.into()),
        ColumnType::Domain(Domain::LocalTimestamp) => {
            (Conversion::ToInstant, TIMESTAMP, ColumnType::Timestamp)
        }
        _ => return None,
    };
    let converted = conversion.call(call.args.clone(), result);
    Some((converted, Known::of(Some(known))))
}
