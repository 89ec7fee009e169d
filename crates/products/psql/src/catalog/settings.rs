//! PostgreSQL's settings with their defaults, and the calls in a query that read or change one.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::LazyLock;

use datafusion::sql::sqlparser::ast::{Expr, Query, SetExpr, Value};
use mainstem_sql::walk;

use super::builtin::Builtin;
use crate::error::{PsqlError, Result};
use crate::settings::{Settings, boolean};
use crate::syntax::{arguments, constant, expr_of, part, value_of};

/// PostgreSQL has these, but `pg_settings` doesn't list them.
const UNLISTED: [[&str; 2]; 2] = [["is_superuser", "off"], ["role", "none"]];

/// In microseconds or in bytes.
const UNITS: [(&str, f64); 12] = [
    ("us", 1.0),
    ("ms", 1e3),
    ("s", 1e6),
    ("min", 60e6),
    ("h", 3600e6),
    ("d", 86_400e6),
    ("B", 1.0),
    ("kB", 1024.0),
    ("8kB", 8192.0),
    ("MB", 1_048_576.0),
    ("GB", 1_073_741_824.0),
    ("TB", 1_099_511_627_776.0),
];

/// For a name in lower case, returns PostgreSQL's spelling of it, and the default as `SHOW` prints it.
pub(crate) fn default_setting(name: &str) -> Option<(&'static str, &'static str)> {
    static ALL: LazyLock<BTreeMap<String, (&str, &str)>> = LazyLock::new(|| {
        let listed = Builtin::exported("pg_settings").select(["name", "shown"]);
        let all = listed.chain(UNLISTED);
        all.map(|[name, value]| (name.to_lowercase(), (name, value)))
            .collect()
    });
    ALL.get(name).copied()
}

/// The name, the value and `is_local` of each `set_config` that the connection must apply.
///
/// A query with `LIMIT` has none, because a statement is described by running it with `LIMIT 0`.
pub(crate) fn set_calls(query: &Query) -> Vec<(String, String, bool)> {
    let call = |arguments: Vec<&Expr>| {
        let [name, value, is_local] = arguments[..] else {
            return None;
        };
        let is_local = match value_of(is_local) {
            Some(Value::Boolean(is_local)) => *is_local,
            _ => boolean(constant(is_local)?)?,
        };
        let (name, value) = (constant(name)?, constant(value)?);
        Some((name.to_lowercase(), value.to_owned(), is_local))
    };
    let calls = sure_calls(query, "set_config").into_iter();
    calls.filter_map(call).collect()
}

/// Refuses to read an unknown setting. Returns a warning if a `set_config` will have no effect.
pub(super) fn check(query: &Query, settings: &Settings) -> Result<Option<String>> {
    let changed = set_calls(query);
    for arguments in sure_calls(query, "current_setting") {
        if let [name] = arguments[..]
            && let Some(name) = constant(name)
            && value(settings, name).is_none()
            && changed.is_empty()
        {
            return Err(PsqlError::NoSetting(name.to_owned()));
        }
    }
    let mut calls = 0;
    let _ = walk::expressions(query, |expr| {
        calls +=
            usize::from(matches!(expr, Expr::Function(it) if part(&it.name, 0) == "set_config"));
        ControlFlow::<()>::Continue(())
    });
    let warning =
        "set_config has changed nothing: it needs constants, and a SELECT without other clauses";
    Ok((calls > changed.len()).then(|| warning.to_owned()))
}

pub(crate) fn value<'a>(settings: &'a Settings, name: &str) -> Option<&'a str> {
    let name = name.to_lowercase();
    match settings.values.get(&name) {
        Some(value) => Some(value),
        None if name == "session_authorization" => Some(&settings.user),
        None => Some(default_setting(&name)?.1),
    }
}

/// Example: `1min` is `60000` in `ms`. `None` if the value has no unit.
pub(super) fn in_unit(value: &str, unit: &str) -> Option<String> {
    let size = |name: &str| Some(UNITS.iter().find(|it| it.0 == name)?.1);
    let number = value.trim_end_matches(char::is_alphabetic);
    let amount = number.trim().parse::<f64>().ok()? * size(&value[number.len()..])?;
    Some((amount / size(unit)?).round().to_string())
}

/// The arguments of the calls that run exactly once: the columns of a `SELECT` without other clauses.
fn sure_calls<'a>(query: &'a Query, function: &str) -> Vec<Vec<&'a Expr>> {
    let SetExpr::Select(select) = &*query.body else {
        return Vec::new();
    };
    if !select.from.is_empty() || select.selection.is_some() || query.limit_clause.is_some() {
        return Vec::new();
    }
    let columns = select.projection.iter().filter_map(expr_of);
    let calls = columns.filter_map(|expr| match expr {
        Expr::Function(it) if part(&it.name, 0) == function => Some(arguments(it)),
        _ => None,
    });
    calls.collect()
}
