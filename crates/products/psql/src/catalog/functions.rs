//! The functions that describe the node, the connection and the user's objects. Where we don't know the answer, it is NULL.

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use datafusion::arrow::array::timezone::Tz;
use datafusion::arrow::datatypes::TimestampSecondType;
use datafusion::arrow::temporal_conversions::{SECONDS_IN_DAY, as_datetime_with_timezone};
use datafusion::prelude::SessionContext;
use mainstem_sql::Relation;
use pgwire::api::Type;
use serde_json::{Value, json};

use super::builtin::Builtin;
use super::function::{self, Body, Definition, number};
use super::ids::{PROCEDURES, id_of, name_of, name_parts, quote, type_with};
use super::{Facts, general, settings};
use crate::settings::SERVER_VERSION;
use crate::values;

static STARTED: LazyLock<Duration> = LazyLock::new(now);

static FUNCTIONS: &[Definition] = &[
    ("version", Type::TEXT, |_, _| {
        Some(format!("PostgreSQL {SERVER_VERSION}").into())
    }),
    (
        "current_database current_catalog",
        Type::TEXT,
        |facts, _| Some(json!(facts.settings.database)),
    ),
    (
        "current_user current_role session_user user getpgusername pg_get_userbyid",
        Type::TEXT,
        |facts, _| Some(json!(facts.settings.user)),
    ),
    ("current_schema", Type::TEXT, |_, _| Some(json!("public"))),
    ("current_schemas", Type::TEXT_ARRAY, |_, it| {
        Some(match it[0] == true {
            true => json!(["pg_catalog", "public"]),
            false => json!(["public"]),
        })
    }),
    ("current_setting", Type::TEXT, |facts, it| {
        Some(settings::value(&facts.settings, it[0].as_str()?)?.into())
    }),
    // The connection applies it: see `set_calls`.
    ("set_config", Type::TEXT, |_, it| {
        Some(it[1].as_str()?.into())
    }),
    ("pg_backend_pid", Type::INT4, |facts, _| {
        Some(json!(facts.process_id))
    }),
    ("pg_postmaster_start_time", Type::TIMESTAMPTZ, |_, _| {
        Some(i64::try_from(STARTED.as_micros()).ok()?.into())
    }),
    (
        "pg_encoding_to_char pg_client_encoding getdatabaseencoding",
        Type::TEXT,
        |_, _| Some(json!("UTF8")),
    ),
    ("pg_char_to_encoding", Type::INT4, |_, it| {
        it[0]
            .as_str()?
            .eq_ignore_ascii_case("utf8")
            .then(|| json!(6))
    }),
    ("pg_table_is_visible", Type::BOOL, |facts, it| {
        let builtin = Builtin::with_id(id_of(facts, &it[0], "regclass")?);
        Some(builtin.is_none_or(|it| it.schema() == "pg_catalog").into())
    }),
    (
        "pg_is_in_recovery pg_is_other_temp_schema pg_jit_available row_security_active pg_relation_is_publishable",
        Type::BOOL,
        |_, _| Some(json!(false)),
    ),
    ("pg_my_temp_schema pg_trigger_depth", Type::INT4, |_, _| {
        Some(json!(0))
    }),
    ("pg_tablespace_location", Type::TEXT, |_, _| Some(json!(""))),
    ("pg_advisory_unlock_all", Type::TEXT, |_, _| None),
    ("_pg_char_max_length", Type::INT4, |_, _| None),
    ("pg_size_pretty", Type::TEXT, pretty_size),
    ("format_type", Type::TEXT, |_, it| {
        Some(values::name(&type_with(&it[0])?, number(&it[1]).unwrap_or(-1)).into())
    }),
    ("parse_ident", Type::TEXT_ARRAY, |_, it| {
        Some(name_parts(it[0].as_str()?)?.into())
    }),
    ("pg_get_viewdef", Type::TEXT, |facts, it| {
        let id = id_of(facts, &it[0], "regclass")?;
        Some(facts.relations.0.get(&id)?.query()?.into())
    }),
    ("pg_get_constraintdef", Type::TEXT, |facts, it| {
        Some(format!("PRIMARY KEY ({})", key(facts, &it[0])?.1.join(", ")).into())
    }),
    ("pg_get_indexdef", Type::TEXT, index_definition),
    ("to_regclass", Type::INT4, |facts, it| {
        Some(id_of(facts, &it[0], "regclass")?.into())
    }),
    ("to_regtype", Type::INT4, |facts, it| {
        Some(id_of(facts, &it[0], "regtype")?.into())
    }),
    ("to_regnamespace", Type::INT4, |facts, it| {
        Some(id_of(facts, &it[0], "regnamespace")?.into())
    }),
    ("to_regrole", Type::INT4, |facts, it| {
        Some(id_of(facts, &it[0], "regrole")?.into())
    }),
    ("to_regproc to_regprocedure", Type::INT4, |facts, it| {
        Some(id_of(facts, &it[0], "regproc")?.into())
    }),
    // Only `rewrite.rs` and `tables.sql` call the others.
    ("pg_name_of", Type::TEXT, |facts, it| {
        Some(name_of(facts, &it[0], it[1].as_str()?)?.into())
    }),
    ("pg_type_names", Type::TEXT_ARRAY, |facts, it| {
        let name = |id: &Value| name_of(facts, id, "regtype");
        Some(match &it[0] {
            Value::String(ids) => ids.split_whitespace().map(|id| name(&id.into())).collect(),
            ids => ids.as_array()?.iter().map(name).collect(),
        })
    }),
    ("pg_in_unit", Type::TEXT, |_, it| {
        Some(settings::in_unit(it[0].as_str()?, it[1].as_str()?)?.into())
    }),
    ("pg_zone_offset", Type::INT8, zone_offset),
];

/// The other functions of `pg_proc` that only report, by parts of their names.
const FAMILIES: [(&str, Body); 2] = [
    // The catalog hides what the user has no right to. Each statement checks the exact right.
    ("_privilege pg_has_role _is_visible", |_, _| {
        Some(json!(true))
    }),
    (
        "pg_get_ pg_stat_get_ _size description pg_describe_object inet_client_ inet_server_ pg_last_ pg_current_ txid_current \
         current_query _has_property pg_relation_file pg_filenode_ _is_updatable pg_partition_root pg_conf_load_time \
         pg_sequence_last_value _blocking_pids pg_collation_for pg_collation_actual_version pg_column_compression",
        |_, _| None,
    ),
];

/// Starts the clock of `pg_postmaster_start_time`.
pub(crate) fn note_start() {
    LazyLock::force(&STARTED);
}

pub(super) fn is_about_catalog(name: &str) -> bool {
    matches!(name, "generate_subscripts" | "_pg_expandarray")
        || defined(FUNCTIONS, name).is_some()
        || in_family(name).is_some()
}

/// True for one of PostgreSQL's functions that return one value.
pub(super) fn is_scalar(name: &str) -> bool {
    PROCEDURES.get(name).is_some_and(|it| it.returns.is_some())
}

pub(super) fn install(planner: &SessionContext, facts: &Arc<Facts>, called: &BTreeSet<String>) {
    let mut names = BTreeSet::from_iter(called.iter().map(String::as_str));
    // `tables.sql` calls some of these.
    for (all, ..) in FUNCTIONS.iter().chain(general::FUNCTIONS) {
        names.extend(all.split(' '));
    }
    for name in names {
        if let Some((returns, body)) = find(name) {
            planner.register_udf(function::new(name, returns, body, facts));
        }
    }
}

fn find(name: &str) -> Option<(&'static Type, Body)> {
    defined(FUNCTIONS, name)
        .or_else(|| defined(general::FUNCTIONS, name))
        .or_else(|| in_family(name))
}

fn defined(all: &'static [Definition], name: &str) -> Option<(&'static Type, Body)> {
    let (_, returns, body) = all.iter().find(|it| it.0.split(' ').any(|it| it == name))?;
    Some((returns, *body))
}

fn in_family(name: &str) -> Option<(&'static Type, Body)> {
    let is_member = |parts: &str| parts.split(' ').any(|part| name.contains(part));
    let (_, body) = FAMILIES.into_iter().find(|it| is_member(it.0))?;
    Some((PROCEDURES.get(name)?.returns.as_ref()?, body))
}

fn now() -> Duration {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.unwrap_or_default()
}

/// How many seconds a zone's clocks are ahead of UTC, some days from now.
fn zone_offset(_: &Facts, arguments: &Value) -> Option<Value> {
    let zone: Tz = arguments[0].as_str()?.parse().ok()?;
    let at = now().as_secs().cast_signed() + i64::from(number(&arguments[1])?) * SECONDS_IN_DAY;
    let time = as_datetime_with_timezone::<TimestampSecondType>(at, zone)?;
    Some((time.naive_local().and_utc().timestamp() - at).into())
}

fn pretty_size(_: &Facts, arguments: &Value) -> Option<Value> {
    let mut size = arguments[0].as_f64()?;
    let mut units = ["bytes", "kB", "MB", "GB", "TB", "PB"].as_slice();
    while size.abs().round() >= 10_240.0 && units.len() > 1 {
        (size, units) = (size / 1024.0, &units[1..]);
    }
    Some(format!("{} {}", size.round(), units[0]).into())
}

/// The table and the columns of a primary key.
fn key<'a>(facts: &'a Facts, id: &Value) -> Option<(&'a Relation, Vec<String>)> {
    let table = facts.relations.0.get(&number(id)?.checked_sub(1)?)?;
    let columns = table.key.iter().filter_map(|at| table.columns.get(*at));
    Some((table, columns.map(|it| quote(it.name())).collect()))
}

fn index_definition(facts: &Facts, arguments: &Value) -> Option<Value> {
    let (table, columns) = key(facts, &arguments[0])?;
    if let Some(place @ 1..) = number(&arguments[1]) {
        return Some(json!(columns.get(place as usize - 1)?));
    }
    let is_pretty = arguments[2] == true;
    let schema = if is_pretty { "" } else { "public." };
    let (index, table) = (quote(&format!("{}_pkey", table.name)), quote(&table.name));
    let columns = columns.join(", ");
    Some(format!("CREATE UNIQUE INDEX {index} ON {schema}{table} USING btree ({columns})").into())
}
