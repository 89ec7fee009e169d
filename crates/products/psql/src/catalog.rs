//! `pg_catalog` and `information_schema`. Each query gets a planner of its own, with the tables that it names.
//!
//! Invariant: these tables show only what the user may see, and their queries have the limits of all others.

mod builtin;
mod empty;
mod functions;
mod relations;
mod rewrite;
mod tables;

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use datafusion::sql::sqlparser::ast::{self, Expr, Query};
use mainstem_sql::{Rows, Session};

use crate::error::Result;
use crate::settings::Settings;
use crate::syntax::{part, value_of};
use mainstem_sql::walk;
use relations::Relations;

/// What the catalog of one query shows.
struct Facts {
    relations: Relations,
    settings: Settings,
    process_id: i32,
}

/// True if a query reads the catalog, or reads no table and calls one of the catalog's functions.
pub(crate) fn is_asked(query: &Query) -> bool {
    let stop_if = |is_found| {
        if is_found {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    };
    let mut has_tables = false;
    let table = walk::relations(query, |name| {
        has_tables = true;
        stop_if(tables::is_named(name))
    });
    let is_ours = |expr: &Expr| match expr {
        Expr::Function(it) => {
            part(&it.name, 1) == "pg_catalog" || functions::is_about_catalog(&part(&it.name, 0))
        }
        Expr::Identifier(it) => rewrite::is_bare_function(it),
        Expr::Cast { data_type, .. } => rewrite::type_name(data_type).starts_with("reg"),
        _ => false,
    };
    table.is_break()
        || (!has_tables && walk::expressions(query, |it| stop_if(is_ours(it))).is_break())
}

pub(crate) async fn query(
    session: &mut Session,
    settings: &Settings,
    process_id: i32,
    mut query: Box<Query>,
) -> Result<Rows> {
    rewrite::for_planner(&mut query);
    let (mut named, mut constants) = (BTreeSet::new(), BTreeSet::new());
    let _ = walk::relations(&query, |name| {
        named.insert(part(name, 0));
        ControlFlow::<()>::Continue(())
    });
    let _ = walk::expressions(&query, |expr| {
        if let Some(ast::Value::Number(text, _) | ast::Value::SingleQuotedString(text)) =
            value_of(expr)
        {
            constants.insert(text.replace('\\', ""));
        }
        ControlFlow::<()>::Continue(())
    });
    let mut relations = Relations::list(session).await?;
    let warnings = match named.iter().any(|name| tables::has_columns(name)) {
        true => relations.add_columns(session, &constants).await,
        false => Vec::new(),
    };
    let facts = Arc::new(Facts {
        relations,
        settings: settings.clone(),
        process_id,
    });
    let planner = Session::planner()?;
    functions::install(&planner, &facts);
    tables::install(&planner, &facts, &named)
        .await
        .map_err(|error| session.explain(&error))?;
    let mut rows = session.query_in(&planner, query).await?;
    rows.warnings = warnings;
    Ok(rows)
}
