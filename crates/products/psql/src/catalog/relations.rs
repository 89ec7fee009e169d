//! The user's sources, tables, views and topics under PostgreSQL's object ids, as the tables that `tables.sql` reads.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, BooleanArray, Int32Array, ListArray, RecordBatch, StringArray,
};
use datafusion::arrow::datatypes::Int16Type;
use datafusion::arrow::error::ArrowError;
use mainstem_sql::{ObjectKind, Relation, Session, SqlError};
use pgwire::api::Type;

use super::builtin::Builtin;
use super::ids::schema_id;
use super::mentions::Mentions;
use crate::values;

/// Lower ids are PostgreSQL's own.
const FIRST_ID: i32 = 16_384;

/// An id comes from the name, so all connections and nodes agree on it. It is even. The next one is that of the primary key.
pub(super) struct Relations(pub(super) BTreeMap<i32, Relation>);

/// A relation of the user or of the catalog.
struct Table<'a> {
    id: i32,
    schema: &'static str,
    name: &'a str,
    kind: &'static str,
    columns: Vec<Column<'a>>,
    key: &'a [usize],
}

struct Column<'a> {
    name: &'a str,
    declared: Type,
    modifier: i32,
    may_be_null: bool,
}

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

    /// Finds the columns that nobody has declared, and returns warnings. That reads records, so the query must name a topic that isn't a loaded file.
    pub(super) async fn add_columns(
        &mut self,
        session: &mut Session,
        constants: &BTreeSet<String>,
    ) -> Vec<String> {
        let mut warnings = Vec::new();
        for (id, relation) in &mut self.0 {
            let is_named =
                constants.contains(&relation.name) || constants.contains(&id.to_string());
            let is_lacking = relation.columns.is_empty() && (relation.kind.is_some() || is_named);
            // DuckDB reads the bytes of a result by the types in the catalog, so stale ones give it wrong values.
            if is_lacking || relation.is_guessed {
                match session.columns(&relation.name).await {
                    Ok(schema) => {
                        let place = |at: &usize| schema.index_of(relation.columns[*at].name()).ok();
                        relation.key = relation.key.iter().filter_map(place).collect();
                        relation.columns = schema.fields().clone();
                    }
                    Err(error) => warnings.push(format!(
                        "the columns of {} are unknown: {error}",
                        relation.name
                    )),
                }
            }
        }
        warnings
    }

    pub(super) fn id_of(&self, name: &str) -> Option<i32> {
        Some(*self.0.iter().find(|(_, it)| it.name == name)?.0)
    }

    pub(super) fn tables(&self, mentions: &Mentions) -> Result<RecordBatch, ArrowError> {
        let listed = self.listed(mentions);
        let all = || listed.iter();
        let keys = all().map(|it| Some(it.key.iter().map(|at| i16::try_from(at + 1).ok())));
        let keys: ArrayRef = Arc::new(ListArray::from_iter_primitive::<Int16Type, _, _>(keys));
        let schema_ids = all().map(|it| schema_id(it.schema).expect("it is one of ours"));
        RecordBatch::try_from_iter([
            ("id", numbers(all().map(|it| it.id))),
            ("nsp", texts(all().map(|it| it.schema))),
            ("nsp_id", numbers(schema_ids)),
            ("name", texts(all().map(|it| it.name))),
            ("kind", texts(all().map(|it| it.kind))),
            ("width", numbers(all().map(|it| it.columns.len() as i32))),
            ("key_width", numbers(all().map(|it| it.key.len() as i32))),
            ("key_columns", keys),
        ])
    }

    pub(super) fn columns(&self, mentions: &Mentions) -> Result<RecordBatch, ArrowError> {
        let listed = self.listed(mentions);
        let places = || {
            let tables = listed.iter();
            tables.flat_map(|table| (0..table.columns.len()).map(move |at| (table, at)))
        };
        let tables = || places().map(|(table, _)| table);
        let all = || listed.iter().flat_map(|table| &table.columns);
        let types = || all().map(|it| &it.declared);
        let key_places = places().map(|(table, at)| {
            let found = table.key.iter().position(|it| *it == at);
            found.map_or(0, |it| it as i32 + 1)
        });
        let are_found = mentions.finds_materialized_views();
        let repeated = tables().map(|it| are_found && it.kind == "m");
        let sizes = types().map(|it| values::size(it).into());
        RecordBatch::try_from_iter([
            ("table_id", numbers(tables().map(|it| it.id))),
            ("nsp", texts(tables().map(|it| it.schema))),
            ("table_name", texts(tables().map(|it| it.name))),
            ("place", numbers(places().map(|(_, at)| at as i32 + 1))),
            ("key_place", numbers(key_places)),
            ("name", texts(all().map(|it| it.name))),
            ("type_id", numbers(types().map(|it| it.oid().cast_signed()))),
            ("type_name", texts(types().map(Type::name))),
            ("sql_type", texts(types().map(|it| values::name(it, -1)))),
            ("type_size", numbers(sizes)),
            ("modifier", numbers(all().map(|it| it.modifier))),
            ("is_repeated", flags(repeated)),
            ("may_be_null", flags(all().map(|it| it.may_be_null))),
        ])
    }

    /// Pairs each view with itself, and with each input that the user may see.
    pub(super) fn inputs(&self) -> Result<RecordBatch, ArrowError> {
        let mut pairs = Vec::new();
        for (id, view) in &self.0 {
            if let Some(names) = view.inputs() {
                let inputs = names.iter().filter_map(|name| self.id_of(name));
                pairs.extend(inputs.chain([*id]).map(|input| (*id, input)));
            }
        }
        let name = |id: i32| &self.0[&id].name;
        RecordBatch::try_from_iter([
            ("id", numbers(pairs.iter().map(|it| it.0))),
            ("name", texts(pairs.iter().map(|it| name(it.0)))),
            ("input_id", numbers(pairs.iter().map(|it| it.1))),
            ("input_name", texts(pairs.iter().map(|it| name(it.1)))),
        ])
    }

    fn listed(&self, mentions: &Mentions) -> Vec<Table<'_>> {
        let topics_are_tables = mentions.takes_topics_for_tables();
        let own = self.0.iter().map(|(id, relation)| {
            let columns = relation.columns.iter().map(|field| Column {
                name: field.name(),
                declared: values::type_of_field(field),
                modifier: values::modifier(field.data_type()),
                may_be_null: field.is_nullable(),
            });
            Table {
                id: *id,
                schema: "public",
                name: &relation.name,
                kind: match relation.kind {
                    None if !topics_are_tables && !relation.is_guessed => "f",
                    Some(ObjectKind::View) => "m",
                    Some(ObjectKind::PlainView) => "v",
                    _ => "r",
                },
                columns: columns.collect(),
                key: &relation.key,
            }
        });
        let mut all = Vec::from_iter(own);
        if mentions.includes_catalog() {
            for builtin in Builtin::all() {
                all.push(Table::of(builtin));
            }
        }
        all
    }
}

impl Table<'_> {
    fn of(builtin: &Builtin) -> Self {
        let columns = builtin.columns.iter().filter(|it| !it.is_extra);
        let columns = columns.map(|it| Column {
            name: it.name,
            declared: it.declared.clone(),
            modifier: -1,
            may_be_null: true,
        });
        Self {
            id: builtin.id,
            schema: builtin.schema(),
            name: builtin.name,
            kind: builtin.kind,
            columns: columns.collect(),
            key: &[],
        }
    }
}

pub(super) fn flags(values: impl Iterator<Item = bool>) -> ArrayRef {
    Arc::new(values.map(Some).collect::<BooleanArray>())
}

fn numbers(values: impl Iterator<Item = i32>) -> ArrayRef {
    Arc::new(Int32Array::from(Vec::from_iter(values)))
}

pub(super) fn texts(values: impl Iterator<Item = impl AsRef<str>>) -> ArrayRef {
    // Arrow needs the number of values in advance.
    Arc::new(StringArray::from_iter_values(Vec::from_iter(values)))
}
