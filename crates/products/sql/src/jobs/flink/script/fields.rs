//! Converts the fields of a record from text, in Flink's SQL.
//!
//! Flink's own JSON format would round `1.5` to a BIGINT, and read a time in one spelling only. These expressions give NULL if a value doesn't fit.

use mainstem_rows::schema::{ColumnType, TimestampUnit, TopicSchema};

use super::{LOCAL, commas, name, text, type_name};

/// Its groups are the time of day and the offset's sign, hours and minutes.
const TIME: &str = r"'^\d{4}-\d\d-\d\d[T ]((?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d{1,6})?)\d*(?:Z|([+-])(\d\d):?(\d\d))?$'";

/// The type in which a field is read. No function maps over an ARRAY or MAP, so Flink's format converts those.
pub(super) fn unconverted(of: &ColumnType) -> ColumnType {
    match of {
        ColumnType::Array(_) | ColumnType::Map(..) => of.clone(),
        ColumnType::Row(fields) => ColumnType::Row(
            fields
                .iter()
                .map(|(field, of)| (field.clone(), unconverted(of)))
                .collect(),
        ),
        _ => ColumnType::Text,
    }
}

pub(super) fn has_collection(of: &ColumnType) -> bool {
    match of {
        ColumnType::Row(fields) => fields.iter().any(|(_, of)| has_collection(of)),
        _ => of.is_nested(),
    }
}

/// The value of a field.
pub(super) fn value(field: &str, of: &ColumnType, topic: &TopicSchema) -> String {
    let (field, wanted) = (&nullable(field, of, topic), type_name(of, LOCAL));
    let exact = |digits: u8| {
        // A second cast with more digits shows whether the first one has rounded.
        let wide = format!("TRY_CAST({field} AS DECIMAL(38,{}))", 38 - digits);
        format!(
            "CASE WHEN CAST(CAST({wide} AS {wanted}) AS DECIMAL(38,{})) = {wide} THEN CAST({wide} AS {wanted}) END",
            38 - digits
        )
    };
    match of {
        ColumnType::Text | ColumnType::Time | ColumnType::Interval | ColumnType::Domain(_) => {
            field.clone()
        }
        ColumnType::Int | ColumnType::BigInt => format!(
            "CASE WHEN {field} NOT LIKE '%.%' OR REGEXP({field}, '\\.0*$') THEN TRY_CAST({field} AS {wanted}) END"
        ),
        ColumnType::Decimal(precision, scale) => exact(precision - scale.unsigned_abs()),
        ColumnType::Boolean | ColumnType::Double => format!("TRY_CAST({field} AS {wanted})"),
        ColumnType::Date => format!(
            r"CASE WHEN REGEXP({field}, '^\d{{4}}-\d\d-\d\d$') THEN TRY_CAST({field} AS DATE) END"
        ),
        ColumnType::Timestamp => timestamp(field, topic.time_unit),
        ColumnType::Array(_) | ColumnType::Map(..) => format!("CAST({field} AS {wanted})"),
        ColumnType::Row(fields) => {
            let parts = fields
                .iter()
                .map(|(part, of)| value(&format!("{field}.{}", name(part)), of, topic));
            format!(
                "CASE WHEN {field} IS NOT NULL THEN CAST(ROW({}) AS {wanted}) END",
                commas(parts)
            )
        }
    }
}

/// Conditions that each show that a field doesn't fit.
pub(super) fn misfits(field: &str, of: &ColumnType, topic: &TopicSchema) -> Vec<String> {
    match of {
        ColumnType::Text | ColumnType::Array(_) | ColumnType::Map(..) => Vec::new(),
        ColumnType::Row(fields) => fields
            .iter()
            .flat_map(|(part, of)| misfits(&format!("{field}.{}", name(part)), of, topic))
            .collect(),
        _ => vec![format!(
            "{} IS NOT NULL AND ({}) IS NULL",
            nullable(field, of, topic),
            value(field, of, topic)
        )],
    }
}

pub(super) fn nullable(field: &str, of: &ColumnType, topic: &TopicSchema) -> String {
    match &topic.null {
        Some(null) if !of.is_nested() => format!("NULLIF({field}, {})", text(null)),
        _ => field.to_owned(),
    }
}

/// A cast would move February 30 to the 28th, so the date is checked first. No function takes microseconds, so a number becomes text.
fn timestamp(field: &str, unit: TimestampUnit) -> String {
    let digits = (6 - unit.scale()).unsigned_abs();
    let (part, count) = (
        |group| format!("REGEXP_EXTRACT({field}, {TIME}, {group})"),
        format!("TRY_CAST({field} AS BIGINT)"),
    );
    let (day, per_second) = (format!("SUBSTR({field}, 1, 10)"), 10_i64.pow(digits));
    let number = format!(
        "FROM_UNIXTIME({count} / {per_second}) || '.' || LPAD(CAST(MOD({count}, {per_second}) AS STRING), {}, '0')",
        digits.max(1)
    );
    let minutes = format!(
        "TRY_CAST({} || '1' AS INT) * (TRY_CAST({} AS INT) * 60 + TRY_CAST({} AS INT))",
        part(2),
        part(3),
        part(4)
    );
    format!(
        "CASE WHEN IS_DIGIT({field}) THEN TRY_CAST({number} AS {LOCAL}) WHEN TRY_CAST({day} AS DATE) IS NOT NULL \
         THEN TIMESTAMPADD(MINUTE, CASE WHEN {field} LIKE '%Z' THEN 0 ELSE -COALESCE({minutes}, 0) END, TRY_CAST({day} || ' ' || {} AS {LOCAL})) END",
        part(1)
    )
}

/// Microseconds since 1970 as ISO 8601, for a column of this type. A text that doesn't fit stands for a time beyond the year 9999.
pub(super) fn instant(micros: &str, of: &ColumnType) -> String {
    let fraction = format!("MOD(MOD({micros}, 1000000) + 1000000, 1000000)");
    let seconds = format!("CAST(TO_TIMESTAMP_LTZ(({micros} - {fraction}) / 1000000, 0) AS STRING)");
    match of {
        ColumnType::Date => format!("COALESCE(SUBSTR({seconds}, 1, 10), '?')"),
        _ => format!(
            "COALESCE(SUBSTR({seconds}, 1, 19) || '.' || LPAD(CAST({fraction} AS STRING), 6, '0'), '?')"
        ),
    }
}

/// The name must pass [`has_path`].
pub(super) fn json_path(field: &str) -> String {
    text(&format!("lax $[\"{field}\"]"))
}

pub(super) fn has_path(field: &str) -> bool {
    !field.contains(['"', '\\', ',', '\n', '\r'])
}

/// A field of a JSON object as text.
pub(super) fn json_field(object: &str, field: &str) -> String {
    json_text(object, &json_path(field))
}

/// The part of a JSON text at a path. A string loses its quotes.
pub(super) fn json_text(json: &str, path: &str) -> String {
    let scalar = format!("JSON_VALUE({json}, {path})");
    format!("CASE WHEN {scalar} IS NULL THEN JSON_QUERY({json}, {path}) ELSE {scalar} END")
}
