//! The SQL types of fields, and the values that need a form of their own: PostgreSQL's arrays.

use arrow_schema::{DataType, TimeUnit};
use mainstem_plugin::{BadRecord, Kind, Schema, Value};
use mainstem_sinks::limits::MYSQL_NUMERIC;
use mainstem_sinks::{DatabaseDialect, DatabaseValue, Either, SQLITE_EXACT_DECIMAL};

use crate::cdc::forms::POSTGRES_TYPE;
use crate::columns::{self, LogicalType, TimeWarning, Typed};

/// The type of a new column. `None` for a null without a schema.
pub(super) fn column_type(dialect: DatabaseDialect, typed: Typed<'_>) -> Option<String> {
    if let Some(item) = array_item(dialect, typed) {
        let item = Typed {
            schema: Some(item),
            ..Typed::NULL
        };
        return Some(column_type(dialect, item)? + "[]");
    }
    if let Some(own) = postgres_type(typed).filter(|_| dialect == DatabaseDialect::Postgres) {
        return Some(own.to_owned());
    }
    let usual = || dialect.column_type(&columns::data_type(typed)?);
    let has_precision = |schema: &Schema| schema.parameter(columns::PRECISION).is_some();
    let postgres = match (
        LogicalType::of(typed.schema),
        typed.schema.map(|schema| &schema.kind),
    ) {
        (LogicalType::Decimal { .. }, _)
            if typed.schema.is_some_and(has_precision)
                && columns::data_type(typed) != Some(DataType::Utf8) =>
        {
            return usual();
        }
        (
            LogicalType::Decimal {
                scale: scale @ ..=30,
            },
            _,
        ) if dialect == DatabaseDialect::Mysql => {
            return Some(format!("DECIMAL(65,{})", scale.max(0)));
        }
        (LogicalType::Decimal { .. }, _) if dialect == DatabaseDialect::Mysql => "TEXT",
        (
            LogicalType::Decimal { .. } | LogicalType::VariableDecimal | LogicalType::BigDecimal,
            _,
        ) => "NUMERIC",
        _ if typed.long_number().is_some() => "NUMERIC",
        (LogicalType::Duration(_), _) if dialect != DatabaseDialect::Postgres => return usual(),
        (LogicalType::Duration(_) | LogicalType::Period, _) => "INTERVAL",
        // Avro's own types show whether they have a zone.
        (meaning @ LogicalType::Timestamp(_), _) if !meaning.own_types(typed.schema).is_empty() => {
            return usual();
        }
        (LogicalType::Time(_), _) if postgres_type(typed).is_some() => {
            return dialect.column_type(&DataType::Time64(TimeUnit::Microsecond));
        }
        (LogicalType::Uuid, _) => "UUID",
        (LogicalType::ZonedTime, _) => "TIMETZ",
        (LogicalType::Timestamp(_), _) => {
            return dialect.column_type(&DataType::Timestamp(TimeUnit::Microsecond, None));
        }
        (LogicalType::Json, _) | (_, Some(Kind::Array(_) | Kind::Map(..) | Kind::Struct(_))) => {
            "JSONB"
        }
        (_, None) if matches!(typed.value, Value::Array(_) | Value::Map(_)) => "JSONB",
        (_, Some(Kind::Int8 | Kind::Int16)) => return dialect.column_type(&DataType::Int16),
        _ => return usual(),
    };
    Some(match dialect {
        DatabaseDialect::Postgres => postgres.to_owned(),
        // A long number without a schema is usually an id, which is easier to query as text.
        DatabaseDialect::Sqlite if postgres == "NUMERIC" && typed.schema.is_some() => {
            SQLITE_EXACT_DECIMAL.to_owned()
        }
        DatabaseDialect::Sqlite => "TEXT".to_owned(),
        DatabaseDialect::Mysql => match postgres {
            "NUMERIC" => MYSQL_NUMERIC,
            "UUID" => "CHAR(36)",
            // Also for JSON, because MySQL's own type rounds numbers.
            _ => "LONGTEXT",
        }
        .to_owned(),
    })
}

/// Whoever writes the record chooses the name, so only known ones may get into a statement.
fn postgres_type(typed: Typed<'_>) -> Option<&str> {
    let name = typed.schema?.parameter(POSTGRES_TYPE)?;
    let length = name
        .strip_prefix("CHARACTER(")
        .and_then(|it| it.strip_suffix(')'));
    let is_char = length.is_some_and(|it| it.parse::<u32>().is_ok());
    (is_char || matches!(name, "BPCHAR" | "BIT VARYING" | "TIMETZ" | "INTERVAL")).then_some(name)
}

/// The type of a new column outside the key. JSON has one type of number, so the price `10` may be followed by `10.5`. SQLite's INTEGER holds both.
pub(super) fn value_type(dialect: DatabaseDialect, typed: Typed<'_>) -> Option<String> {
    match (dialect, typed.schema, typed.value) {
        (DatabaseDialect::Postgres, None, Value::Int(_)) => Some("NUMERIC".to_owned()),
        (DatabaseDialect::Mysql, None, Value::Int(_)) => Some(MYSQL_NUMERIC.to_owned()),
        _ => column_type(dialect, typed),
    }
}

/// The schema of the items, if the field becomes an array of PostgreSQL. Other arrays become JSON.
fn array_item(dialect: DatabaseDialect, typed: Typed<'_>) -> Option<&Schema> {
    let (DatabaseDialect::Postgres, Kind::Array(item)) = (dialect, &typed.schema?.kind) else {
        return None;
    };
    let is_nested = matches!(item.kind, Kind::Array(_) | Kind::Map(..) | Kind::Struct(_));
    (!is_nested || LogicalType::of(Some(item)) == LogicalType::VariableDecimal).then_some(item)
}

/// How the values of a field become cells.
pub(super) struct Reading {
    /// For an array, that of its items.
    meaning: LogicalType,
    own_types: &'static [&'static str],
    is_array: bool,
}

impl Reading {
    pub(super) fn new(dialect: DatabaseDialect, typed: Typed<'_>) -> Self {
        let item = array_item(dialect, typed);
        let meaning = LogicalType::of(item.or(typed.schema));
        Self {
            meaning,
            own_types: meaning.own_types(item.or(typed.schema)),
            is_array: item.is_some(),
        }
    }

    /// True if the value, or an item of it, could be a time with digits below a microsecond.
    pub(super) fn is_finer(&self, typed: Typed<'_>) -> bool {
        TimeWarning::of_digits(self.meaning, typed.value).is_some()
            || typed.items().any(|item| self.is_finer(item))
    }

    pub(super) fn cell<'a>(&self, typed: Typed<'a>) -> Result<DatabaseValue<'a>, BadRecord> {
        // An array that a list can't hold is PostgreSQL's text already.
        let read = |meaning: LogicalType| match self.is_array && typed.value.as_str().is_none() {
            true => array(meaning, typed),
            false => meaning.cell(typed),
        };
        if self.own_types.is_empty() {
            return read(self.meaning);
        }
        Ok(DatabaseValue::Either(Box::new(Either {
            plain: read(LogicalType::Plain)?.into_owned(),
            own: read(self.meaning)?.into_owned(),
            types: self.own_types,
        })))
    }
}

/// Example: `{"a",NULL,"say \"b\""}`.
fn array(meaning: LogicalType, typed: Typed<'_>) -> Result<DatabaseValue<'_>, BadRecord> {
    let items = typed.items().map(|item| {
        Ok(match meaning.cell(item)? {
            DatabaseValue::Null => "NULL".to_owned(),
            cell => format!(
                "\"{}\"",
                cell.to_string().replace('\\', "\\\\").replace('"', "\\\"")
            ),
        })
    });
    let items = items.collect::<Result<Vec<_>, BadRecord>>()?;
    Ok(DatabaseValue::Text(
        format!("{{{}}}", items.join(",")).into(),
    ))
}
