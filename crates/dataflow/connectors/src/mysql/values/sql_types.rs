//! The type that each of MySQL's types has in SQL.

use mainstem_plugin::{Kind, Schema};
use mainstem_rows::description::DescribedColumn;
use mainstem_rows::schema::{Collation, ColumnType, Domain};

use crate::mysql::ddl::{ColumnDef, Family};

/// `field` is the form of the column in the events, which options can change.
pub fn described(column: &ColumnDef, collation: Option<&str>, field: &Schema) -> DescribedColumn {
    let is_own = |name: &&str| Collation::named(name).is_some_and(|it| !it.is_bytes());
    let collation = collation.filter(is_own).map(str::to_owned);
    let column_type = match (column.family, &field.kind) {
        (Family::Char | Family::Varchar | Family::Text, Kind::Bytes) => Some(Domain::Bytea.into()),
        (Family::Char | Family::Varchar | Family::Text | Family::Set, _) => {
            collation.map(|name| Domain::Collated(name).into())
        }
        (Family::Enum, _) => {
            let labels = column.labels.clone();
            // Without a collation, it would also compare by the places of its labels.
            let collation = collation.or(Some("utf8mb4_bin".to_owned()));
            Some(Domain::Enum { labels, collation }.into())
        }
        (Family::Json, _) => Some(Domain::Jsonb.into()),
        (Family::Uuid, _) => Some(Domain::Uuid.into()),
        (Family::Bit, Kind::Bytes) => Some(Domain::Bits.into()),
        (Family::Float, Kind::Float32) => Some(Domain::Real.into()),
        (Family::Datetime, Kind::Int64) => Some(Domain::LocalTimestamp.into()),
        // It ranges from -838 to 838 hours.
        (Family::Time, Kind::Int32 | Kind::Int64) => Some(ColumnType::Interval),
        _ => None,
    };
    DescribedColumn {
        name: column.name.clone(),
        id: None,
        database_type: column.type_name.clone(),
        column_type,
    }
}
