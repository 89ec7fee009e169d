//! Fills a column from its field, or explains why the field doesn't fit.

use base64::prelude::{BASE64_STANDARD, Engine};
use mainstem_dialect::limits::EXAMPLE_CHARS_MAX;
use mainstem_rows::scalar::domain::bytea;
use mainstem_rows::schema::{Column, ColumnType, Domain, TopicSchema};

use super::loss::Loss;
use super::mapping::Origin;
use super::value::{self, Scalar, ScalarValue, convert};
use super::warnings::unit_and_remedy;
use super::{DecodeErrorCause, debezium};

pub(super) fn value<'a>(
    topic: &TopicSchema,
    column: &Column,
    origin: &Origin,
    scalar: Scalar<'a>,
    mut note: impl FnMut(Loss),
) -> Result<ScalarValue<'a>, DecodeErrorCause> {
    let (is_debezium, time_unit) = (topic.format.is_debezium(), topic.time_unit);
    if (is_debezium || origin.is_from_connect) && debezium::is_unsent(&scalar) {
        let column = column.name.clone();
        return Err(DecodeErrorCause::Unsent { column });
    }
    let scalar = match (&scalar, &topic.null) {
        (Scalar::Text(text) | Scalar::Number(text), Some(null)) if text == null => Scalar::Null,
        _ => scalar,
    };
    let scalar = match topic.spellings.get(&column.name) {
        Some(spelling) => spelling.read(scalar),
        None => scalar,
    };
    // Text fits TEXT, and only text is costly to copy.
    let is_converted =
        *column.column_type.as_read() != ColumnType::Text || origin.meaning.is_some();
    if !is_converted && matches!(scalar, Scalar::Number(_)) {
        note(Loss::Order);
    }
    let kept = is_converted.then(|| scalar.clone());
    let value = match (&origin.parts, origin.meaning, &column.column_type, scalar) {
        (Some(parts), .., scalar) => parts.value(topic, column, scalar, &mut note)?,
        (_, Some(meaning), column_type, scalar) => meaning.convert(scalar, column_type, time_unit),
        // Connect and the registry give bytes in Base64, which has no backslash.
        (.., ColumnType::Domain(Domain::Bytea), Scalar::Text(text))
            if (is_debezium || origin.is_from_connect || topic.format.schema_type().is_some())
                && !text.starts_with('\\') =>
        {
            let bytes = BASE64_STANDARD.decode(&*text).ok();
            bytes.map(|it| ScalarValue::Text(bytea(&it).into()))
        }
        // The database has spelled it already, and allows more levels than the parser.
        (.., ColumnType::Domain(Domain::Json | Domain::Jsonb), Scalar::Text(text))
            if is_debezium && origin.is_from_connect =>
        {
            Some(ScalarValue::Text(text))
        }
        (.., ColumnType::Date, Scalar::Number(days)) if is_debezium => value::day(&days),
        (.., column_type, scalar) => convert(scalar, column_type, time_unit),
    };
    match value {
        Some(ScalarValue::Null) if !column.nullable => Err(DecodeErrorCause::Missing {
            column: column.name.clone(),
        }),
        Some(value) => {
            if let Some(loss) = kept.and_then(|field| Loss::of(&field, origin.meaning, &value)) {
                note(loss);
            }
            Ok(value)
        }
        None => Err(unfit(topic, column, origin, kept)),
    }
}

pub(super) fn unfit(
    topic: &TopicSchema,
    column: &Column,
    origin: &Origin,
    field: Option<Scalar<'_>>,
) -> DecodeErrorCause {
    DecodeErrorCause::Type {
        column: column.name.clone(),
        column_type: with_article(&column.column_type),
        example: field.map(|scalar| example(topic, column, origin, scalar)),
    }
}

/// True for a time that is a number in the unit of its topic.
pub(super) fn is_count(column: &Column, origin: &Origin, scalar: &Scalar<'_>) -> bool {
    *column.column_type.as_read() == ColumnType::Timestamp
        && origin.meaning.is_none()
        && value::count(scalar).is_some()
}

fn with_article(column_type: &ColumnType) -> String {
    match column_type {
        ColumnType::Int | ColumnType::Interval => format!("an {column_type}"),
        ColumnType::Array(_) => "an ARRAY".to_owned(),
        ColumnType::Row(_) => "a ROW".to_owned(),
        ColumnType::Map(key, _) => format!("a MAP with keys of type {key}"),
        _ => format!("a {column_type}"),
    }
}

/// The field as a warning shows it, with the option that would make it fit.
fn example(topic: &TopicSchema, column: &Column, origin: &Origin, scalar: Scalar<'_>) -> String {
    let is_count = is_count(column, origin, &scalar);
    let is_text = matches!(scalar, Scalar::Text(_) | Scalar::Nested(_));
    let text = match origin.meaning {
        Some(meaning) => meaning.convert(scalar, &ColumnType::Text, topic.time_unit),
        None => convert(scalar, &ColumnType::Text, topic.time_unit),
    };
    let Some(ScalarValue::Text(text)) = text else {
        return "a value that its schema doesn't allow".to_owned();
    };
    let mut shown: String = text.chars().take(EXAMPLE_CHARS_MAX).collect();
    if shown.len() < text.len() {
        shown.push_str("...");
    }
    if is_text {
        shown = format!("{shown:?}");
    }
    if is_count {
        let (unit, remedy) = unit_and_remedy(topic);
        format!("{shown} as {unit} since 1970; {remedy}")
    } else if text.is_empty() || mainstem_stdx::cell::is_marker(&text) {
        format!("{shown}; if that means no value, declare the topic WITH (null = '{text}')")
    } else if let ColumnType::Decimal(precision, scale) = column.column_type
        && text.parse().is_ok_and(f64::is_finite)
    {
        let whole = precision.saturating_sub(scale.unsigned_abs());
        format!(
            "{shown}; the type holds {whole} digits before the point and {scale} after it, so declare another DECIMAL(p,s), or DOUBLE"
        )
    } else {
        shown
    }
}
