//! Converts between the names and the ids of objects, as `regclass` and its relatives do.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use mainstem_sql::identifier;
use pgwire::api::Type;
use serde_json::Value;

use super::Facts;
use super::builtin::{Builtin, KEYWORDS};
use super::function::number;
use super::relations::Relations;
use crate::values;

/// `tables.sql` has the same ids.
const SCHEMAS: [(i32, &str); 3] = [
    (11, "pg_catalog"),
    (2200, "public"),
    (13_000, "information_schema"),
];
const USER_ID: i32 = 10;

/// A row of `pg_proc`.
pub(super) struct Procedure {
    id: i32,
    /// `None` if it returns rows.
    pub(super) returns: Option<Type>,
}

/// Of the functions with the same name, this has the last.
pub(super) static PROCEDURES: LazyLock<BTreeMap<&str, Procedure>> = LazyLock::new(|| {
    let rows = Builtin::exported("pg_proc").select(["proname", "oid", "prorettype", "proretset"]);
    let procedures = rows.filter_map(|[name, id, returns, has_rows]| {
        let returns = Type::from_oid(returns.parse().ok()?).filter(|_| has_rows == "f");
        let id = id.parse().ok()?;
        Some((name, Procedure { id, returns }))
    });
    procedures.collect()
});

pub(super) fn schema_id(name: &str) -> Option<i32> {
    Some(SCHEMAS.iter().find(|it| it.1 == name)?.0)
}

pub(super) fn type_with(id: &Value) -> Option<Type> {
    Type::from_oid(number(id)?.cast_unsigned())
}

/// From an id, or from a name as SQL spells it. `kind` is a type such as `regclass`.
pub(super) fn id_of(facts: &Facts, written: &Value, kind: &str) -> Option<i32> {
    number(written).or_else(|| {
        let text = written.as_str()?;
        let last = || name_parts(text.split('(').next()?)?.pop();
        match kind {
            _ if text == "-" => Some(0),
            "regclass" => table_named(&facts.relations, text),
            "regtype" => type_named(text),
            "regnamespace" => schema_id(&last()?),
            "regrole" => (last()? == facts.settings.user).then_some(USER_ID),
            _ => Some(PROCEDURES.get(last()?.as_str())?.id),
        }
    })
}

/// An unknown id prints as a number.
pub(super) fn name_of(facts: &Facts, id: &Value, kind: &str) -> Option<String> {
    static FUNCTIONS: LazyLock<BTreeMap<i32, &str>> = LazyLock::new(|| {
        let rows = Builtin::exported("pg_proc").select(["oid", "proname"]);
        rows.filter_map(|[id, name]| Some((id.parse().ok()?, name)))
            .collect()
    });
    let (declared, id) = (type_with(id), number(id)?);
    let name = match kind {
        _ if id == 0 => Some("-".to_owned()),
        "regclass" => table_name(&facts.relations, id),
        "regtype" => declared.map(|it| values::name(&it, -1)),
        "regnamespace" => SCHEMAS.iter().find(|it| it.0 == id).map(|it| it.1.into()),
        "regrole" => (id == USER_ID).then(|| quote(&facts.settings.user)),
        _ => FUNCTIONS.get(&id).map(|name| quote(name)),
    };
    Some(name.unwrap_or_else(|| id.to_string()))
}

pub(super) fn table_named(relations: &Relations, written: &str) -> Option<i32> {
    let builtin = |schema: &str, name: &str| {
        Some(Builtin::named(name).filter(|it| it.schema() == schema)?.id)
    };
    let own = |name: &str| {
        relations.id_of(name).or_else(|| {
            let table = relations.id_of(name.strip_suffix("_pkey")?)?;
            (!relations.0[&table].key.is_empty()).then_some(table + 1)
        })
    };
    match &name_parts(written)?[..] {
        [name] => builtin("pg_catalog", name).or_else(|| own(name)),
        [.., schema, name] if schema == "public" => own(name),
        // The name of a topic can have points.
        all @ [.., schema, name] => {
            builtin(schema, name).or_else(|| own(all.join(".").trim_start_matches("public.")))
        }
        [] => None,
    }
}

fn table_name(relations: &Relations, id: i32) -> Option<String> {
    if let Some(builtin) = Builtin::with_id(id) {
        return Some(match builtin.schema() {
            "pg_catalog" => builtin.name.to_owned(),
            schema => format!("{schema}.{}", builtin.name),
        });
    }
    let name = &relations.0.get(&(id & !1))?.name;
    let suffix = if id % 2 == 0 { "" } else { "_pkey" };
    Some(quote(&format!("{name}{suffix}")))
}

fn type_named(written: &str) -> Option<i32> {
    static NAMES: LazyLock<BTreeMap<String, i32>> = LazyLock::new(|| {
        let aliases = [
            ("int", Type::INT4),
            ("int[]", Type::INT4_ARRAY),
            ("decimal", Type::NUMERIC),
            ("float", Type::FLOAT8),
        ];
        let mut names = BTreeMap::from(aliases.map(|(name, it)| (name.to_owned(), it.oid())));
        for each in (0..10_000).filter_map(Type::from_oid) {
            let with_brackets = each.name().strip_prefix('_').map(|it| format!("{it}[]"));
            let spellings = [each.name().to_owned(), values::name(&each, -1)];
            for name in spellings.into_iter().chain(with_brackets) {
                names.insert(name, each.oid());
            }
        }
        let signed = names.into_iter().map(|(name, id)| (name, id.cast_signed()));
        signed.collect()
    });
    // Such as `numeric(10,2)[]`.
    let plain = match written.split_once('(') {
        Some((name, rest)) => format!("{}{}", name.trim_end(), rest.split_once(')')?.1),
        None => written.to_owned(),
    };
    NAMES.get(&name_parts(&plain)?.pop()?).copied()
}

/// Splits a name such as `public."My Table"`.
pub(super) fn name_parts(written: &str) -> Option<Vec<String>> {
    let (mut parts, mut is_quoted) = (vec![String::new()], false);
    let mut rest = written.trim().chars().peekable();
    while let Some(next) = rest.next() {
        let part = parts.last_mut()?;
        match next {
            '"' if is_quoted && rest.next_if_eq(&'"').is_some() => part.push(next),
            '"' => is_quoted = !is_quoted,
            _ if is_quoted => part.push(next),
            ' ' if part.is_empty() || matches!(rest.peek(), Some(' ' | '.')) => {}
            '.' if part.is_empty() => return None,
            '.' => parts.push(String::new()),
            _ => part.push(next.to_ascii_lowercase()),
        }
    }
    (!is_quoted).then_some(parts)
}

/// As PostgreSQL's `quote_ident`.
pub(super) fn quote(name: &str) -> String {
    static RESERVED: LazyLock<BTreeSet<&str>> = LazyLock::new(|| {
        let words = Builtin::exported(KEYWORDS).select(["word", "catcode"]);
        words.filter(|it| it[1] != "U").map(|it| it[0]).collect()
    });
    match RESERVED.contains(name) {
        true => format!("\"{name}\""),
        false => identifier(name),
    }
}
