//! The SQL types of fields, and the values that need a form of their own: PostgreSQL's arrays.

use arrow_schema::{DataType, TimeUnit};
use mainstem_plugin::{BadRecord, Kind, Schema, Value};
use mainstem_sinks::{Cell, Dialect, Either};

use crate::columns::{self, Doubt, Meaning, Typed};

/// The widest exact number of MySQL.
const MYSQL_NUMERIC: &str = "DECIMAL(65,30)";

/// The type of a new column. `None` for a null without a schema.
pub(super) fn column_type(dialect: Dialect, typed: Typed<'_>) -> Option<String> {
    if let Some(item) = array_item(dialect, typed) {
        let item = Typed {
            schema: Some(item),
            ..Typed::NULL
        };
        return Some(column_type(dialect, item)? + "[]");
    }
    let usual = || dialect.column_type(&columns::data_type(typed)?);
    let has_precision = |schema: &Schema| schema.parameter(columns::PRECISION).is_some();
    let postgres = match (
        Meaning::of(typed.schema),
        typed.schema.map(|schema| &schema.kind),
    ) {
        (Meaning::Decimal { .. }, _)
            if typed.schema.is_some_and(has_precision)
                && columns::data_type(typed) != Some(DataType::Utf8) =>
        {
            return usual();
        }
        (
            Meaning::Decimal {
                scale: scale @ ..=30,
            },
            _,
        ) if dialect == Dialect::Mysql => {
            return Some(format!("DECIMAL(65,{})", scale.max(0)));
        }
        (Meaning::Decimal { .. }, _) if dialect == Dialect::Mysql => "TEXT",
        (Meaning::Decimal { .. } | Meaning::VariableDecimal | Meaning::BigDecimal, _) => "NUMERIC",
        _ if typed.long_number().is_some() => "NUMERIC",
        (Meaning::Duration(_), _) if dialect != Dialect::Postgres => return usual(),
        (Meaning::Duration(_) | Meaning::Period, _) => "INTERVAL",
        // Avro's own types show whether they have a zone.
        (meaning @ Meaning::Timestamp(_), _) if !meaning.own_types(typed.schema).is_empty() => {
            return usual();
        }
        (Meaning::Uuid, _) => "UUID",
        (Meaning::ZonedTime, _) => "TIMETZ",
        (Meaning::Timestamp(_), _) => {
            return dialect.column_type(&DataType::Timestamp(TimeUnit::Microsecond, None));
        }
        (Meaning::Json, _) | (_, Some(Kind::Array(_) | Kind::Map(..) | Kind::Struct(_))) => "JSONB",
        (_, None) if matches!(typed.value, Value::Array(_) | Value::Map(_)) => "JSONB",
        (_, Some(Kind::Int8 | Kind::Int16)) => return dialect.column_type(&DataType::Int16),
        _ => return usual(),
    };
    Some(match dialect {
        Dialect::Postgres => postgres.to_owned(),
        Dialect::Sqlite => "TEXT".to_owned(),
        Dialect::Mysql => match postgres {
            "NUMERIC" => MYSQL_NUMERIC,
            "UUID" => "CHAR(36)",
            // Also for JSON, because MySQL's own type rounds numbers.
            _ => "LONGTEXT",
        }
        .to_owned(),
    })
}

/// The type of a new column outside the key. JSON has one type of number, so the price `10` may be followed by `10.5`. SQLite's INTEGER holds both.
pub(super) fn value_type(dialect: Dialect, typed: Typed<'_>) -> Option<String> {
    match (dialect, typed.schema, typed.value) {
        (Dialect::Postgres, None, Value::Int(_)) => Some("NUMERIC".to_owned()),
        (Dialect::Mysql, None, Value::Int(_)) => Some(MYSQL_NUMERIC.to_owned()),
        _ => column_type(dialect, typed),
    }
}

/// The schema of the items, if the field becomes an array of PostgreSQL. Other arrays become JSON.
fn array_item(dialect: Dialect, typed: Typed<'_>) -> Option<&Schema> {
    let (Dialect::Postgres, Kind::Array(item)) = (dialect, &typed.schema?.kind) else {
        return None;
    };
    let is_nested = matches!(item.kind, Kind::Array(_) | Kind::Map(..) | Kind::Struct(_));
    (!is_nested || Meaning::of(Some(item)) == Meaning::VariableDecimal).then_some(item)
}

/// How the values of a field become cells.
pub(super) struct Reading {
    /// For an array, that of its items.
    meaning: Meaning,
    own_types: &'static [&'static str],
    is_array: bool,
}

impl Reading {
    pub(super) fn new(dialect: Dialect, typed: Typed<'_>) -> Self {
        let item = array_item(dialect, typed);
        let meaning = Meaning::of(item.or(typed.schema));
        Self {
            meaning,
            own_types: meaning.own_types(item.or(typed.schema)),
            is_array: item.is_some(),
        }
    }

    /// True if the value, or an item of it, could be a time with digits below a microsecond.
    pub(super) fn is_finer(&self, typed: Typed<'_>) -> bool {
        Doubt::of_digits(self.meaning, typed.value).is_some()
            || typed.items().any(|item| self.is_finer(item))
    }

    pub(super) fn cell<'a>(&self, typed: Typed<'a>) -> Result<Cell<'a>, BadRecord> {
        let read = |meaning: Meaning| match self.is_array {
            true => array(meaning, typed),
            false => meaning.cell(typed),
        };
        if self.own_types.is_empty() {
            return read(self.meaning);
        }
        Ok(Cell::Either(Box::new(Either {
            plain: read(Meaning::Plain)?.into_owned(),
            own: read(self.meaning)?.into_owned(),
            types: self.own_types,
        })))
    }
}

/// Example: `{"a",NULL,"say \"b\""}`.
fn array(meaning: Meaning, typed: Typed<'_>) -> Result<Cell<'_>, BadRecord> {
    let items = typed.items().map(|item| {
        Ok(match meaning.cell(item)? {
            Cell::Null => "NULL".to_owned(),
            cell => format!(
                "\"{}\"",
                cell.to_string().replace('\\', "\\\\").replace('"', "\\\"")
            ),
        })
    });
    let items = items.collect::<Result<Vec<_>, BadRecord>>()?;
    Ok(Cell::Text(format!("{{{}}}", items.join(",")).into()))
}
