//! The names of types. Those of PostgreSQL stand for our type that holds all their values.

use std::ops::ControlFlow;

use mainstem_rows::limits::NESTING_MAX;
use mainstem_rows::schema::{Collation, ColumnType, Domain, TypeError};
use sqlparser::ast::{
    ArrayElemTypeDef, CharacterLength, DataType, EnumMember, ExactNumberInfo, Expr, Query,
    TimezoneInfo,
};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};

use super::input::{Input, normal};
use crate::dialect::Mainstem;
use crate::error::SqlError;
use crate::limits::CHAR_LENGTH_MAX;
use crate::walk;

/// The type of a declared column.
pub(super) fn column_type(input: &mut Input<'_>) -> Result<ColumnType, SqlError> {
    let (place, mut is_closed) = (input.place(), false);
    let parsed = nested(input, 0, &mut is_closed)?;
    if is_closed {
        return Err(SqlError::new("the type has one \">\" too many").at(place));
    }
    parsed
        .check()
        .map_err(|error| SqlError::new(error.to_string()).at(place))?;
    Ok(parsed)
}

/// Sets `is_closed` after `>>`, which is one token, and also ends the type around this one.
fn nested(
    input: &mut Input<'_>,
    depth: usize,
    is_closed: &mut bool,
) -> Result<ColumnType, SqlError> {
    if depth > NESTING_MAX {
        return Err(SqlError::new(TypeError::Depth.to_string()).at(input.place()));
    }
    let Some(word) = ["ARRAY", "MAP", "ROW", "STRUCT"]
        .into_iter()
        .find(|word| input.take(word))
    else {
        return plain(input);
    };
    let is_round = input.take("(");
    if !is_round {
        input.expect("<").map_err(|error| {
            error.hint("for example: ARRAY<ROW<sku TEXT, qty INT>> or MAP<TEXT, INT>")
        })?;
    }
    let mut parsed = match word {
        "ARRAY" => ColumnType::Array(nested(input, depth + 1, is_closed)?.into()),
        "MAP" => {
            let key = plain(input)?;
            input.expect(",")?;
            ColumnType::Map(key.into(), nested(input, depth + 1, is_closed)?.into())
        }
        _ => {
            let mut fields = Vec::new();
            while fields.is_empty() || (!*is_closed && input.take(",")) {
                fields.push((input.name()?.text, nested(input, depth + 1, is_closed)?));
            }
            ColumnType::Row(fields)
        }
    };
    match (is_round, std::mem::take(is_closed)) {
        (true, true) => return Err(SqlError::new("a \">\" can't close a \"(\"").at(input.place())),
        (true, false) => input.expect(")")?,
        (false, true) => {}
        (false, false) if input.take(">>") => *is_closed = true,
        (false, false) => input.expect(">")?,
    }
    if !*is_closed && input.take("[") {
        input.expect("]")?;
        parsed = ColumnType::Array(parsed.into());
    }
    Ok(parsed)
}

fn plain(input: &mut Input<'_>) -> Result<ColumnType, SqlError> {
    let place = input.place();
    if input.parser.try_parse(local_timestamp).is_ok() {
        return Ok(ColumnType::Timestamp);
    }
    let parsed = input.parser.parse_data_type();
    let parsed = parsed.map_err(|_| input.unexpected("a type such as BIGINT"))?;
    let mut dimensions = 0;
    while input.take("[") {
        input.expect("]")?;
        dimensions += 1;
    }
    let element = meaning(&parsed).ok_or_else(|| {
        let hint = match parsed {
            DataType::Decimal(_) | DataType::Numeric(_) | DataType::Dec(_) => {
                "use DECIMAL(p,s) with 0 <= s <= p, or BIGNUMERIC"
            }
            _ => "types: BOOLEAN, INT, BIGINT, REAL, DOUBLE, DECIMAL(p,s), TEXT, UUID, BYTEA, JSONB, TIMESTAMP, DATE, TIME, INTERVAL, ARRAY<type>, ROW<name type, ...>, MAP<TEXT, type>",
        };
        let error = SqlError::new(format!("type {parsed} isn't supported"));
        error.of(crate::error::ErrorClass::NoType).hint(hint).at(place)
    })?;
    let element = match input.take("COLLATE") {
        true => collated(element, &input.name()?.text).map_err(|error| error.at(place))?,
        false => element,
    };
    // One level too many is enough for the error.
    let levels = 0..usize::min(dimensions, NESTING_MAX + 1);
    Ok(levels.fold(element, |inner, _| ColumnType::Array(inner.into())))
}

/// Fails unless the name is that of a collation.
pub fn collation(name: &str) -> Result<Collation, SqlError> {
    Collation::named(name).ok_or_else(|| {
        SqlError::new(format!("there is no collation \"{name:.40}\""))
            .hint(r#"for example: "C", "de-DE", "und-u-ks-level2" or "utf8mb4_0900_ai_ci""#)
    })
}

fn collated(mut text: ColumnType, name: &str) -> Result<ColumnType, SqlError> {
    let own = (!collation(name)?.is_bytes()).then(|| name.to_owned());
    match &mut text {
        ColumnType::Text => return Ok(own.map_or(text, |it| Domain::Collated(it).into())),
        ColumnType::Domain(
            Domain::Char { collation, .. }
            | Domain::Citext { collation }
            | Domain::Enum { collation, .. },
        ) => *collation = own,
        other => return Err(SqlError::new(format!("{other} can't have a collation"))),
    }
    Ok(text)
}

/// The long name of Flink's `TIMESTAMP_LTZ`.
fn local_timestamp(parser: &mut Parser<'_>) -> Result<(), ParserError> {
    parser.expect_keyword_is(Keyword::TIMESTAMP)?;
    parser.parse_optional_precision()?;
    parser.expect_keywords(&[Keyword::WITH, Keyword::LOCAL, Keyword::TIME, Keyword::ZONE])
}

pub fn meaning(written: &DataType) -> Option<ColumnType> {
    use DataType as Sql;
    Some(match written {
        Sql::Boolean | Sql::Bool => ColumnType::Boolean,
        Sql::TinyInt(_) | Sql::SmallInt(_) | Sql::Int2(_) => ColumnType::Int,
        Sql::Int(_) | Sql::Integer(_) | Sql::Int4(_) => ColumnType::Int,
        Sql::BigInt(_) | Sql::Int8(_) => ColumnType::BigInt,
        Sql::Real | Sql::Float4 => Domain::Real.into(),
        Sql::Float(_) | Sql::Float8 => ColumnType::Double,
        Sql::Double(ExactNumberInfo::None) | Sql::DoublePrecision => ColumnType::Double,
        Sql::Decimal(digits) | Sql::Numeric(digits) | Sql::Dec(digits) => match *digits {
            // As in a CAST. PostgreSQL has no limit here, so a record with more digits is reported as broken.
            ExactNumberInfo::None => ColumnType::Decimal(38, 10),
            ExactNumberInfo::Precision(39..) | ExactNumberInfo::PrecisionAndScale(39.., _) => {
                Domain::Numeric.into()
            }
            ExactNumberInfo::Precision(precision) => ColumnType::decimal(precision, 0)?,
            ExactNumberInfo::PrecisionAndScale(precision, scale) => {
                ColumnType::decimal(precision, scale)?
            }
        },
        Sql::BigNumeric(_) => Domain::Numeric.into(),
        Sql::Char(Some(CharacterLength::IntegerLength { length, .. }))
        | Sql::Character(Some(CharacterLength::IntegerLength { length, .. })) => {
            let length = u32::try_from(*length)
                .ok()
                .filter(|it| *it <= CHAR_LENGTH_MAX)?;
            Domain::Char {
                length,
                collation: None,
            }
            .into()
        }
        Sql::Text | Sql::String(_) | Sql::Char(_) | Sql::Character(_) => ColumnType::Text,
        Sql::Varchar(_) | Sql::CharVarying(_) | Sql::CharacterVarying(_) => ColumnType::Text,
        Sql::Uuid => Domain::Uuid.into(),
        Sql::JSON => Domain::Json.into(),
        Sql::JSONB => Domain::Jsonb.into(),
        Sql::Bytea => Domain::Bytea.into(),
        Sql::Bit(_) | Sql::VarBit(_) | Sql::BitVarying(_) => Domain::Bits.into(),
        Sql::Enum(members, _) => {
            let labels = members.iter().map(|it| match it {
                EnumMember::Name(name) => Some(name.clone()),
                EnumMember::NamedValue(..) => None,
            });
            Domain::Enum {
                labels: labels.collect::<Option<_>>()?,
                collation: None,
            }
            .into()
        }
        // A record has these as text, in an encoding that their type doesn't say.
        Sql::Bytes(_) | Sql::Binary(_) | Sql::Varbinary(_) => ColumnType::Text,
        Sql::Time(_, TimezoneInfo::Tz | TimezoneInfo::WithTimeZone) => ColumnType::Text,
        Sql::Time(..) => ColumnType::Time,
        Sql::Interval { .. } => ColumnType::Interval,
        Sql::Timestamp(_, TimezoneInfo::WithoutTimeZone) => Domain::LocalTimestamp.into(),
        Sql::Timestamp(..) | Sql::Datetime(_) => ColumnType::Timestamp,
        Sql::Date => ColumnType::Date,
        Sql::Custom(name, _) => match name.to_string().to_lowercase().as_str() {
            "smallserial" | "serial2" | "serial" | "serial4" => ColumnType::Int,
            "bigserial" | "serial8" => ColumnType::BigInt,
            "timestamp_ltz" => ColumnType::Timestamp,
            "citext" => Domain::Citext { collation: None }.into(),
            "bpchar" | "inet" | "cidr" | "macaddr" | "xml" => ColumnType::Text,
            _ => return None,
        },
        _ => return None,
    })
}

/// Renames the types in casts that the planner doesn't know. The others keep their meaning, because the states of views depend on it.
pub(super) fn rename_in_casts(query: &mut Query) {
    let _ = walk::expressions_mut(query, |expr| {
        match expr {
            Expr::Cast { data_type, .. } => rename(data_type),
            Expr::TypedString(constant) => rename(&mut constant.data_type),
            _ => {}
        }
        ControlFlow::<()>::Continue(())
    });
}

/// The domain that a cast to this type gives. The planner knows all other types itself.
pub fn cast_domain(written: &DataType) -> Option<Domain> {
    match meaning(written)? {
        ColumnType::Domain(Domain::Real | Domain::LocalTimestamp | Domain::Char { .. }) => None,
        ColumnType::Domain(Domain::Numeric) if !matches!(written, DataType::BigNumeric(_)) => None,
        ColumnType::Domain(domain) => Some(domain),
        _ => None,
    }
}

fn rename(written: &mut DataType) {
    use DataType as Sql;
    if let Some(plain) = without_schema(written) {
        *written = plain;
    }
    if let Sql::Array(ArrayElemTypeDef::SquareBracket(element, _)) = written {
        if let Sql::Float(ExactNumberInfo::None) = **element {
            **element = Sql::DoublePrecision;
        }
        rename(element);
        if cast_domain(element).is_some() {
            **element = Sql::Text;
        }
        return;
    }
    *written = match &*written {
        Sql::Character(length) => Sql::Char(*length),
        Sql::CharVarying(length) | Sql::CharacterVarying(length) => Sql::Varchar(*length),
        Sql::Dec(digits) => Sql::Decimal(*digits),
        Sql::Datetime(_) | Sql::Timestamp(Some(1 | 2 | 4 | 5), _) => {
            Sql::Timestamp(Some(6), TimezoneInfo::None)
        }
        Sql::Custom(..) => match meaning(written) {
            Some(ColumnType::Int) => Sql::Int(None),
            Some(ColumnType::BigInt) => Sql::BigInt(None),
            Some(ColumnType::Text) => Sql::Text,
            Some(ColumnType::Timestamp) => Sql::Timestamp(Some(6), TimezoneInfo::None),
            _ => return,
        },
        _ => return,
    };
}

/// The type that drivers write as `pg_catalog.int8` or `"int8"`.
fn without_schema(written: &DataType) -> Option<DataType> {
    let DataType::Custom(name, digits) = written else {
        return None;
    };
    let parts = name.0.iter().filter_map(|it| it.as_ident());
    let name = Vec::from_iter(parts.cloned().map(normal)).join(".");
    let name = name.strip_prefix("pg_catalog.").unwrap_or(&name);
    // Quotes could hide a type of any depth.
    let is_plain = |it: &str| it.bytes().all(|it| it.is_ascii_alphanumeric());
    if !is_plain(name) || digits.len() > 2 || !digits.iter().all(|it| is_plain(it)) {
        return None;
    }
    let text = match digits.is_empty() {
        true => name.to_owned(),
        false => format!("{name}({})", digits.join(",")),
    };
    let mut parser = Parser::new(&Mainstem::Lenient).try_with_sql(&text).ok()?;
    parser
        .parse_data_type()
        .ok()
        .filter(|it| meaning(it).is_some())
}
