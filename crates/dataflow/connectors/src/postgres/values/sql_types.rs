//! The type that each of PostgreSQL's types has in SQL.

use mainstem_plugin::{Kind, Schema};
use mainstem_rows::description::DescribedColumn;
use mainstem_rows::schema::{Collation, ColumnType, Domain};

use crate::postgres::catalog::{CollationEntry, ColumnEntry, TypeEntry};
use crate::postgres::limits::TYPE_DEPTH_MAX;

/// `field` is the form of the column in the events, which options can change.
pub fn described(column: &ColumnEntry, types: &[TypeEntry], field: &Schema) -> DescribedColumn {
    DescribedColumn {
        name: column.name.clone(),
        id: Some(column.number),
        database_type: column.type_name.clone(),
        column_type: column_type(column, types, field),
    }
}

fn column_type(column: &ColumnEntry, types: &[TypeEntry], field: &Schema) -> Option<ColumnType> {
    let (mut oid, mut modifier, mut form, mut levels) =
        (column.type_oid, column.modifier, field, 0);
    for _ in 0..TYPE_DEPTH_MAX {
        let entry = types.iter().find(|it| it.oid == oid)?;
        match (entry.base, entry.element, &form.kind) {
            (Some(base), ..) => (oid, modifier) = (base, entry.modifier),
            (_, Some(element), Kind::Array(items)) => {
                (oid, form, levels) = (element, &**items, levels + 1);
            }
            _ => {
                let collation = column.collation.as_ref().and_then(collation);
                let inner = scalar(entry, modifier, collation, form)?;
                return Some((0..levels).fold(inner, |it, _| ColumnType::Array(it.into())));
            }
        }
    }
    None
}

fn scalar(
    entry: &TypeEntry,
    modifier: i32,
    collation: Option<String>,
    form: &Schema,
) -> Option<ColumnType> {
    if let Some(labels) = entry.labels.clone() {
        let collation = None;
        return Some(Domain::Enum { labels, collation }.into());
    }
    let name = entry.is_scalar.then_some(&*entry.name)?;
    Some(match (name, &form.kind) {
        ("text" | "varchar", _) => Domain::Collated(collation?).into(),
        ("bpchar", _) => Domain::Char {
            // The modifier has an offset of 4, and is -1 without a length.
            length: u32::try_from(modifier - 4).unwrap_or(0),
            collation,
        }
        .into(),
        ("citext", _) => Domain::Citext { collation }.into(),
        ("json", _) => Domain::Json.into(),
        ("jsonb", _) => Domain::Jsonb.into(),
        ("uuid", _) => Domain::Uuid.into(),
        ("bytea", Kind::Bytes) => Domain::Bytea.into(),
        ("bit" | "varbit", Kind::Bytes | Kind::String) => Domain::Bits.into(),
        ("float4", _) => Domain::Real.into(),
        ("timestamp", _) => Domain::LocalTimestamp.into(),
        ("time", _) => ColumnType::Time,
        ("interval", _) => ColumnType::Interval,
        _ => return None,
    })
}

/// `None` if texts compare by their bytes.
fn collation(entry: &CollationEntry) -> Option<String> {
    // ICU's older spelling. Example: `@colStrength=secondary`.
    let locale = entry.locale.to_ascii_lowercase();
    let has = |new: &str, old: &str| locale.contains(new) || locale.contains(old);
    let level = match () {
        () if has("ks-level1", "strength=primary") => 1,
        () if has("ks-level2", "strength=secondary") => 2,
        () => 3,
    };
    let name = entry.locale.replace(&format!("-ks-level{level}"), "");
    let name = name.split(['.', '@']).next()?.trim_end_matches("-u");
    // Windows has names such as `English_United States`.
    let name = match Collation::named(name) {
        Some(known) if known.is_bytes() => return None,
        Some(_) => name,
        None => "und",
    };
    Some(match (entry.is_deterministic, name.contains("-u-")) {
        (true, _) => name.to_owned(),
        (false, true) => format!("{name}-ks-level{level}"),
        (false, false) => format!("{name}-u-ks-level{level}"),
    })
}
