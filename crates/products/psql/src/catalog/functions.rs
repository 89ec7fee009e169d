//! The catalog's functions. Tools pass ids as numbers or as text, so each function takes and returns JSON values, row by row.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, new_empty_array};
use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::arrow::json::ReaderBuilder;
use datafusion::common::{Result, exec_datafusion_err, exec_err};
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, TypeSignature,
    Volatility,
};
use datafusion::prelude::SessionContext;
use mainstem_sql::{Cells, Relation, identifier};
use pgwire::api::Type;
use serde_json::{Value, json};

use super::Facts;
use crate::limits::FUNCTION_BYTES_MAX;
use crate::settings::SERVER_VERSION;
use crate::values;
use Returns::{Boolean, Int, Ints, Numbered, Text, Texts};

#[derive(Clone, Copy)]
enum Returns {
    Boolean,
    Int,
    Ints,
    /// Elements `x` with their numbers `n`.
    Numbered,
    Text,
    Texts,
}

/// It gets an array of arguments. `None` is NULL.
type Body = fn(&Facts, &Value) -> Option<Value>;

const SCHEMAS: [(i32, &str); 3] = [
    (11, "pg_catalog"),
    (2200, "public"),
    (13_000, "information_schema"),
];

/// Ordinary queries have functions of these names, too.
const GENERAL: [&str; 2] = ["array_to_string", "array_upper"];

/// Names, separated by spaces, and what they compute.
const FUNCTIONS: &[(&str, Returns, Body)] = &[
    ("version", Text, |_, _| {
        Some(format!("PostgreSQL {SERVER_VERSION}").into())
    }),
    ("current_database current_catalog", Text, |facts, _| {
        Some(json!(facts.settings.database))
    }),
    (
        "current_user current_role session_user user getpgusername pg_get_userbyid",
        Text,
        |facts, _| Some(json!(facts.settings.user)),
    ),
    ("current_schema", Text, |_, _| Some(json!("public"))),
    ("current_schemas", Texts, |_, it| {
        Some(if it[0] == true {
            json!(["pg_catalog", "public"])
        } else {
            json!(["public"])
        })
    }),
    ("current_setting", Text, |facts, it| {
        Some(json!(
            facts.settings.values.get(&it[0].as_str()?.to_lowercase())?
        ))
    }),
    ("pg_backend_pid", Int, |facts, _| {
        Some(json!(facts.process_id))
    }),
    ("pg_encoding_to_char", Text, |_, _| Some(json!("UTF8"))),
    (
        "pg_table_is_visible pg_type_is_visible pg_function_is_visible pg_collation_is_visible",
        Boolean,
        |_, _| Some(json!(true)),
    ),
    // The catalog hides what the user has no right to. Each statement checks the exact right.
    (
        "has_table_privilege has_any_column_privilege has_schema_privilege has_database_privilege",
        Boolean,
        |_, _| Some(json!(true)),
    ),
    (
        "pg_is_in_recovery pg_is_other_temp_schema",
        Boolean,
        |_, _| Some(json!(false)),
    ),
    ("pg_my_temp_schema", Int, |_, _| Some(json!(0))),
    (
        "obj_description col_description shobj_description pg_get_expr pg_get_partkeydef pg_get_serial_sequence",
        Text,
        |_, _| None,
    ),
    (
        "pg_advisory_unlock_all pg_get_function_result pg_get_function_arguments",
        Text,
        |_, _| None,
    ),
    (
        "pg_table_size pg_relation_size pg_total_relation_size pg_database_size",
        Int,
        |_, _| None,
    ),
    ("pg_size_pretty", Text, |_, it| {
        Some(format!("{} bytes", it[0].as_i64()?).into())
    }),
    ("format_type", Text, |_, it| {
        Some(values::name(&type_with(&it[0])?, number(&it[1]).unwrap_or(-1)).into())
    }),
    ("quote_ident", Text, |_, it| {
        Some(identifier(it[0].as_str()?).into())
    }),
    ("pg_get_viewdef", Text, |facts, it| {
        Some(json!(
            facts.relations.0.get(&table_id(facts, &it[0])?)?.query()?
        ))
    }),
    ("pg_get_constraintdef", Text, |facts, it| {
        Some(format!("PRIMARY KEY ({})", key(facts, &it[0])?.1.join(", ")).into())
    }),
    ("pg_get_indexdef", Text, index_definition),
    ("to_regclass", Int, |facts, it| {
        Some(table_id(facts, &it[0])?.into())
    }),
    ("to_regtype", Int, type_id),
    ("to_regnamespace", Int, |_, it| {
        Some(SCHEMAS.iter().find(|(_, name)| it[0] == *name)?.0.into())
    }),
    ("array_to_string", Text, joined),
    ("array_upper", Int, |_, it| {
        Some(it[0].as_array()?.len().into())
    }),
    // Only `rewrite.rs` and `tables.sql` call the others in this form.
    ("like_escape", Text, with_backslashes),
    ("pg_name_of", Text, name_of),
    ("pg_has_element", Boolean, |_, it| {
        Some(it[0].as_array()?.contains(&it[1]).into())
    }),
    ("pg_zeros", Ints, |_, it| {
        Some(vec![0; it[0].as_array()?.len()].into())
    }),
    ("generate_subscripts", Ints, |_, it| {
        Some((1..=it[0].as_array()?.len()).collect())
    }),
    ("_pg_expandarray", Numbered, |_, it| {
        Some(
            it[0]
                .as_array()?
                .iter()
                .zip(1..)
                .map(|(x, n)| json!({"x": x, "n": n}))
                .collect(),
        )
    }),
];

pub(super) fn is_about_catalog(name: &str) -> bool {
    !GENERAL.contains(&name)
        && FUNCTIONS
            .iter()
            .any(|it| it.0.split(' ').any(|it| it == name))
}

pub(super) fn install(planner: &SessionContext, facts: &Arc<Facts>) {
    let any = vec![TypeSignature::Nullary, TypeSignature::VariadicAny];
    let signature = Signature::one_of(any, Volatility::Stable);
    for &(names, returns, body) in FUNCTIONS {
        for name in names.split(' ') {
            let function = Function {
                name,
                returns,
                body,
                signature: signature.clone(),
                facts: facts.clone(),
            };
            planner.register_udf(ScalarUDF::new_from_impl(function));
        }
    }
}

fn number(value: &Value) -> Option<i32> {
    value
        .as_i64()
        .or_else(|| value.as_str()?.parse().ok())?
        .try_into()
        .ok()
}

fn type_with(id: &Value) -> Option<Type> {
    Type::from_oid(number(id)?.cast_unsigned())
}

fn type_id(_: &Facts, arguments: &Value) -> Option<Value> {
    let is_meant = |it: &Type| arguments[0] == it.name() || arguments[0] == values::name(it, -1);
    let found =
        type_with(&arguments[0]).or_else(|| (0..10_000).filter_map(Type::from_oid).find(is_meant));
    Some(found?.oid().into())
}

/// From an id, or from a name as SQL spells it.
fn table_id(facts: &Facts, written: &Value) -> Option<i32> {
    number(written).or_else(|| {
        let name = written
            .as_str()?
            .trim_start_matches("public.")
            .trim_start_matches("\"public\".");
        let name = match name.strip_prefix('"') {
            Some(rest) => rest.strip_suffix('"')?.replace("\"\"", "\""),
            None => name.to_lowercase(),
        };
        Some(*facts.relations.0.iter().find(|(_, it)| it.name == name)?.0)
    })
}

fn name_of(facts: &Facts, arguments: &Value) -> Option<Value> {
    let id = number(&arguments[0])?;
    let name = facts
        .relations
        .0
        .get(&id)
        .map(|it| identifier(&it.name))
        .or_else(|| Some(SCHEMAS.iter().find(|it| it.0 == id)?.1.to_owned()))
        .or_else(|| Some(values::name(&type_with(&arguments[0])?, -1)));
    Some(name.unwrap_or_else(|| id.to_string()).into())
}

/// The table and the columns of a primary key.
fn key<'a>(facts: &'a Facts, id: &Value) -> Option<(&'a Relation, Vec<String>)> {
    let table = facts.relations.0.get(&number(id)?.checked_sub(1)?)?;
    let columns = table.key.iter().filter_map(|at| table.columns.get(*at));
    Some((table, columns.map(|it| identifier(it.name())).collect()))
}

fn index_definition(facts: &Facts, arguments: &Value) -> Option<Value> {
    let (table, columns) = key(facts, &arguments[0])?;
    if let Some(place @ 1..) = number(&arguments[1]) {
        return Some(json!(columns.get(place as usize - 1)?));
    }
    let (index, table) = (
        identifier(&format!("{}_pkey", table.name)),
        identifier(&table.name),
    );
    Some(
        format!(
            "CREATE UNIQUE INDEX {index} ON {table} USING btree ({})",
            columns.join(", ")
        )
        .into(),
    )
}

/// Respells a pattern of `LIKE` that has another escape character.
fn with_backslashes(_: &Facts, arguments: &Value) -> Option<Value> {
    let (mut rest, escape) = (arguments[0].as_str()?.chars(), arguments[1].as_str()?);
    let mut pattern = String::new();
    while let Some(next) = rest.next() {
        match next {
            _ if escape.starts_with(next) => pattern.extend(['\\', rest.next()?]),
            '\\' => pattern.extend([next, next]),
            _ => pattern.push(next),
        }
    }
    Some(pattern.into())
}

/// It stops above the limit, which the caller then reports.
fn joined(_: &Facts, arguments: &Value) -> Option<Value> {
    let mut text = String::new();
    for (at, element) in arguments[0]
        .as_array()?
        .iter()
        .filter(|it| !it.is_null())
        .enumerate()
    {
        if text.len() <= FUNCTION_BYTES_MAX {
            text += if at > 0 { arguments[1].as_str()? } else { "" };
            text += &element
                .as_str()
                .map_or_else(|| element.to_string(), str::to_owned);
        }
    }
    Some(text.into())
}

struct Function {
    name: &'static str,
    returns: Returns,
    body: Body,
    signature: Signature,
    facts: Arc<Facts>,
}

impl ScalarUDFImpl for Function {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        let int = |name| Field::new(name, DataType::Int32, true);
        Ok(match self.returns {
            Boolean => DataType::Boolean,
            Int => DataType::Int32,
            Ints => DataType::new_list(DataType::Int32, true),
            Numbered => DataType::new_list(DataType::Struct(vec![int("x"), int("n")].into()), true),
            Text => DataType::Utf8,
            Texts => DataType::new_list(DataType::Utf8, true),
        })
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let (mut results, mut bytes) = (Vec::new(), 0);
        for row in 0..call.number_rows {
            let arguments = call.args.iter().map(|it| cell(it, row, &mut bytes));
            let result = (self.body)(&self.facts, &arguments.collect::<Result<Value>>()?);
            let result = result.unwrap_or_default();
            count(&mut bytes, result.to_string().len())?;
            results.push(result);
        }
        let returns = self.return_type(&[])?;
        let mut decoder =
            ReaderBuilder::new_with_field(Field::new("", returns.clone(), true)).build_decoder()?;
        decoder.serialize(&results)?;
        let column = decoder.flush()?.map(|batch| batch.column(0).clone());
        Ok(column.unwrap_or_else(|| new_empty_array(&returns)).into())
    }
}

fn cell(column: &ColumnarValue, row: usize, bytes: &mut usize) -> Result<Value> {
    let cell = match column {
        ColumnarValue::Array(values) => values.slice(row, 1),
        ColumnarValue::Scalar(value) => value.to_array()?,
    };
    let batch = RecordBatch::try_from_iter_with_nullable([("cell", cell, true)])?;
    count(bytes, mainstem_sql::batch_bytes(&batch))?;
    let object = serde_json::from_str::<Value>(&Cells::new(&batch)?.json(0)?);
    Ok(object.map_err(|error| exec_datafusion_err!("{error}"))?["cell"].take())
}

fn count(bytes: &mut usize, more: usize) -> Result<()> {
    *bytes += more;
    match *bytes <= FUNCTION_BYTES_MAX {
        true => Ok(()),
        false => exec_err!(
            "a function of the catalog takes and returns at most {FUNCTION_BYTES_MAX} bytes at once"
        ),
    }
}

impl fmt::Debug for Function {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.name)
    }
}

impl PartialEq for Function {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for Function {}

impl Hash for Function {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}
