//! The user's sources, tables, views and topics under PostgreSQL's object ids, as the two tables that `tables.sql` reads.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, BooleanArray, Int32Array, ListArray, RecordBatch, StringArray,
};
use datafusion::arrow::datatypes::Int16Type;
use datafusion::arrow::error::ArrowError;
use mainstem_sql::{Kind, Relation, Session, SqlError};

use crate::values;

/// Lower ids are PostgreSQL's own.
const FIRST_ID: i32 = 16_384;

/// An id comes from the name, so all connections and nodes agree on it. It is even. The next one is that of the primary key.
pub(super) struct Relations(pub(super) BTreeMap<i32, Relation>);

impl Relations {
    pub(super) async fn list(session: &mut Session) -> Result<Self, SqlError> {
        let mut all = BTreeMap::new();
        for relation in session.browse().await? {
            let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(&relation.name);
            let mut id = FIRST_ID + 2 * (hash >> 35) as i32;
            while all.contains_key(&id) {
                id += 2;
            }
            all.insert(id, relation);
        }
        Ok(Self(all))
    }

    /// Finds the columns that no definition stores, and returns warnings. That reads records of an undeclared topic, so the query must name it.
    pub(super) async fn add_columns(
        &mut self,
        session: &mut Session,
        constants: &BTreeSet<String>,
    ) -> Vec<String> {
        let mut warnings = Vec::new();
        for (id, relation) in &mut self.0 {
            let is_named =
                constants.contains(&relation.name) || constants.contains(&id.to_string());
            if relation.columns.is_empty() && (relation.kind.is_some() || is_named) {
                match session.columns(&relation.name).await {
                    Ok(schema) => relation.columns = schema.fields().clone(),
                    Err(error) => warnings.push(format!(
                        "the columns of {} are unknown: {error}",
                        relation.name
                    )),
                }
            }
        }
        warnings
    }

    pub(super) fn tables(&self) -> Result<RecordBatch, ArrowError> {
        let all = || self.0.values();
        let kind = |relation: &Relation| match relation.kind {
            None => "f",
            Some(Kind::View) => "m",
            Some(Kind::PlainView) => "v",
            Some(_) => "r",
        };
        let keys = all().map(|it| Some(it.key.iter().map(|at| i16::try_from(at + 1).ok())));
        RecordBatch::try_from_iter([
            ("id", numbers(self.0.keys().copied())),
            ("name", texts(all().map(|it| &it.name))),
            ("kind", texts(all().map(kind))),
            ("width", numbers(all().map(|it| it.columns.len() as i32))),
            ("key_width", numbers(all().map(|it| it.key.len() as i32))),
            (
                "key_columns",
                Arc::new(ListArray::from_iter_primitive::<Int16Type, _, _>(keys)) as ArrayRef,
            ),
        ])
    }

    pub(super) fn columns(&self) -> Result<RecordBatch, ArrowError> {
        let mut columns = Vec::new();
        for (id, relation) in &self.0 {
            for (at, field) in relation.columns.iter().enumerate() {
                let in_key = relation
                    .key
                    .iter()
                    .position(|it| *it == at)
                    .map_or(0, |it| it as i32 + 1);
                columns.push((*id, &relation.name, at as i32 + 1, in_key, field));
            }
        }
        let fields = || columns.iter().map(|it| it.4);
        let types = || fields().map(|it| values::type_of(it.data_type()));
        let nullable: BooleanArray = fields().map(|it| Some(it.is_nullable())).collect();
        RecordBatch::try_from_iter([
            ("table_id", numbers(columns.iter().map(|it| it.0))),
            ("table_name", texts(columns.iter().map(|it| it.1))),
            ("place", numbers(columns.iter().map(|it| it.2))),
            ("key_place", numbers(columns.iter().map(|it| it.3))),
            ("name", texts(fields().map(|it| it.name()))),
            ("type_id", numbers(types().map(|it| it.oid().cast_signed()))),
            ("type_name", texts(types().map(|it| it.name().to_owned()))),
            (
                "type_size",
                numbers(types().map(|it| values::size(&it).into())),
            ),
            (
                "modifier",
                numbers(fields().map(|it| values::modifier(it.data_type()))),
            ),
            ("may_be_null", Arc::new(nullable) as ArrayRef),
        ])
    }
}

fn numbers(values: impl Iterator<Item = i32>) -> ArrayRef {
    Arc::new(Int32Array::from_iter_values(values))
}

pub(super) fn texts(values: impl Iterator<Item = impl AsRef<str>>) -> ArrayRef {
    Arc::new(StringArray::from_iter_values(values))
}
