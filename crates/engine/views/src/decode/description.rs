//! The columns of a captured table, from its description in the `tables.topic` of its source.

use mainstem_rows::description::{DescribedColumn, HEIR, HIDDEN_KEY};
use mainstem_rows::guess::InferredColumn;
use mainstem_rows::schema::ColumnType;
use mainstem_rows::spelling::ValueFormat;
use serde_json::Value;

use super::guess::connect_type;
use super::logical_type::LogicalType;
use super::mapping::connect_fields;

#[derive(Default)]
pub struct DescribedTable {
    pub fields: Vec<InferredColumn>,
    pub key: Vec<String>,
    /// True if the source has added that key, as the last field.
    pub has_hidden_key: bool,
    /// The topics of the tables that inherit from it.
    pub heirs: Vec<String>,
}

pub fn described(description: &[u8]) -> DescribedTable {
    let description: Value = serde_json::from_slice(description).unwrap_or_default();
    let fields = |part: &str| {
        let mut parts = connect_fields(&description["schema"], false).iter();
        let found = parts.find(|it| it["field"] == part);
        found.map_or(&[][..], |it| connect_fields(it, false)).iter()
    };
    let remarks = description["schema"]["parameters"].as_object();
    let remarks = remarks.into_iter().flat_map(|it| it.keys());
    let has_hidden_key = remarks.clone().any(|it| it == HIDDEN_KEY);
    let heirs = remarks
        .clone()
        .filter_map(|it| Some(it.strip_prefix(HEIR)?.to_owned()))
        .collect();
    let columns = Vec::from_iter(remarks.filter_map(|it| DescribedColumn::from_remark(it)));
    let name = |field: &Value| field["field"].as_str().unwrap_or_default().to_owned();
    let key = Vec::from_iter(fields("key").map(name));
    let column = |field: &Value| {
        let own = columns.iter().find(|it| field["field"] == *it.name);
        let own = own.and_then(|it| it.column_type.clone());
        InferredColumn {
            column_type: match own.unwrap_or_else(|| of_field(field)) {
                // The key of a stored source can't widen, and tables often outgrow theirs.
                ColumnType::Int if key.contains(&name(field)) => ColumnType::BigInt,
                own => own,
            },
            field: name(field),
            spelling: ValueFormat::default(),
            needs_order: false,
        }
    };
    let fields = fields("row").map(column).collect();
    DescribedTable {
        fields,
        key,
        has_hidden_key,
        heirs,
    }
}

fn of_field(field: &Value) -> ColumnType {
    let items = &field["items"];
    let element = match LogicalType::of_connect(items) {
        _ if items.is_null() => return connect_type(field).unwrap_or(ColumnType::Text),
        // It starts with the digits of a quotient.
        Some(LogicalType::VariableDecimal) => ColumnType::Decimal(38, 20),
        _ => connect_type(items).unwrap_or(ColumnType::Text),
    };
    ColumnType::Array(element.into())
}
