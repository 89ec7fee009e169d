//! The changes of a table's columns that leave its files valid: new columns, and the promotions of Iceberg's specification.

use std::sync::Arc;

use arrow_schema::{DataType, Field};
use iceberg::Result;
use iceberg::arrow::{arrow_schema_to_schema_auto_assign_ids, type_to_arrow_type};
use iceberg::spec::{
    ListType, Literal, MapType, NestedField, NestedFieldRef, PrimitiveLiteral, PrimitiveType,
    Schema, StructType, Type,
};
use iceberg::table::Table;

use super::AppendTarget;

/// Marks a wanted column, in its Arrow metadata, whose type was inferred from values. Every JSON number would promote a column otherwise.
pub const INFERRED: &str = "mainstem.inferred";

struct Widener {
    last_id: i32,
}

/// True if a column of one type can get the other, which holds more values.
pub fn is_promotion(from: &DataType, to: &DataType) -> bool {
    use DataType::{Decimal128, Float32, Float64, Int32, Int64};
    match (from, to) {
        (Decimal128(digits, scale), Decimal128(more, same)) => digits < more && scale == same,
        other => matches!(other, (Int32, Int64) | (Float32, Float64)),
    }
}

/// The table's schema with the new columns and wider types of `wanted`, at all levels. `None` if there are none.
pub(super) fn widened(table: &Table, wanted: &arrow_schema::Schema) -> Result<Option<Schema>> {
    let found = table.metadata().current_schema();
    let mut widener = Widener {
        last_id: table.metadata().last_column_id(),
    };
    let is_declared = |field: &Field| !field.metadata().contains_key(INFERRED);
    let ours = arrow_schema_to_schema_auto_assign_ids(wanted)?;
    let fields = widener.fields(found.as_struct(), ours.as_struct(), &|at| {
        is_declared(wanted.field(at))
    })?;
    if fields == found.as_struct().fields() {
        return Ok(None);
    }
    let schema = Schema::builder().with_identifier_field_ids(found.identifier_field_ids());
    schema.with_fields(fields).build().map(Some)
}

/// The table's schema for rows that replace all of its own. A column whose type can't be promoted gives way to a new one of the same name.
pub(super) fn reshaped(table: &Table, wanted: &arrow_schema::Schema) -> Result<Schema> {
    let (found, ours) = (
        table.metadata().current_schema(),
        arrow_schema_to_schema_auto_assign_ids(wanted)?,
    );
    let mut kept = Vec::new();
    for theirs in found.as_struct().fields() {
        if let Some(new) = ours.as_struct().field_by_name(&theirs.name) {
            let [old, new] = [theirs, new].map(|it| type_to_arrow_type(&it.field_type));
            let (old, new) = (old?, new?);
            if old != new && !is_promotion(&old, &new) {
                continue;
            }
        }
        let was_id = found.identifier_field_ids().any(|it| it == theirs.id);
        kept.push(Arc::new(NestedField {
            required: theirs.required && !was_id,
            ..(**theirs).clone()
        }));
    }
    let mut widener = Widener {
        last_id: table.metadata().last_column_id(),
    };
    let fields = widener.fields(&StructType::new(kept), ours.as_struct(), &|_| true)?;
    Schema::builder().with_fields(fields).build()
}

impl AppendTarget {
    /// True if it needs no widening for these columns.
    pub fn holds(&self, wanted: &arrow_schema::Schema) -> Result<bool> {
        Ok(widened(&self.0, wanted)?.is_none())
    }

    /// True if rows and files that were made for one version of a table are valid in the other.
    pub fn has_same_form(&self, other: &Self) -> bool {
        let form = |Self(table, _): &Self| {
            let it = table.metadata();
            (
                it.uuid(),
                it.format_version(),
                it.current_schema_id(),
                it.default_partition_spec_id(),
            )
        };
        form(self) == form(other)
    }
}

impl Widener {
    /// `may_promote` gets the index of a wanted field.
    fn fields(
        &mut self,
        found: &StructType,
        wanted: &StructType,
        may_promote: &dyn Fn(usize) -> bool,
    ) -> Result<Vec<NestedFieldRef>> {
        let mut fields = found.fields().to_vec();
        for (at, ours) in wanted.fields().iter().enumerate() {
            match fields.iter_mut().find(|theirs| theirs.name == ours.name) {
                Some(theirs) => *theirs = self.field(theirs, ours, may_promote(at))?,
                // Earlier rows have no value for it.
                None => fields.push(self.added(&NestedField {
                    required: false,
                    ..(**ours).clone()
                })),
            }
        }
        Ok(fields)
    }

    fn field(
        &mut self,
        theirs: &NestedFieldRef,
        ours: &NestedField,
        may_promote: bool,
    ) -> Result<NestedFieldRef> {
        let wider = match (&*theirs.field_type, &*ours.field_type) {
            (Type::Struct(old), Type::Struct(new)) => {
                Type::Struct(StructType::new(self.fields(old, new, &|_| may_promote)?))
            }
            (Type::List(old), Type::List(new)) => {
                let item = self.field(&old.element_field, &new.element_field, may_promote)?;
                Type::List(ListType::new(item))
            }
            (Type::Map(old), Type::Map(new)) => {
                let value = self.field(&old.value_field, &new.value_field, may_promote)?;
                Type::Map(MapType::new(old.key_field.clone(), value))
            }
            (old, new)
                if may_promote
                    && is_promotion(&type_to_arrow_type(old)?, &type_to_arrow_type(new)?) =>
            {
                new.clone()
            }
            _ => return Ok(theirs.clone()),
        };
        let mut field = (**theirs).clone();
        for default in field
            .initial_default
            .iter_mut()
            .chain(&mut field.write_default)
        {
            *default = promoted(default, &wider);
        }
        *field.field_type = wider;
        Ok(Arc::new(field))
    }

    /// A field with ids that the table has never used.
    fn added(&mut self, field: &NestedField) -> NestedFieldRef {
        self.last_id += 1;
        let id = self.last_id;
        let field_type = match &*field.field_type {
            Type::Struct(parent) => {
                let fields = parent.fields().iter().map(|field| self.added(field));
                Type::Struct(StructType::new(fields.collect()))
            }
            Type::List(list) => Type::List(ListType::new(self.added(&list.element_field))),
            Type::Map(map) => Type::Map(MapType::new(
                self.added(&map.key_field),
                self.added(&map.value_field),
            )),
            other => other.clone(),
        };
        Arc::new(NestedField::new(
            id,
            &field.name,
            field_type,
            field.required,
        ))
    }
}

/// A value from before a promotion, in the type of today.
pub(super) fn promoted(value: &Literal, to: &Type) -> Literal {
    match (value, to.as_primitive_type()) {
        (Literal::Primitive(PrimitiveLiteral::Int(number)), Some(PrimitiveType::Long)) => {
            Literal::long(*number)
        }
        (Literal::Primitive(PrimitiveLiteral::Float(number)), Some(PrimitiveType::Double)) => {
            Literal::double(number.0)
        }
        _ => value.clone(),
    }
}
