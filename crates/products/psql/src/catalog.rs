//! `pg_catalog` and `information_schema`. Each query gets a planner of its own, with the tables that it names.
//!
//! Invariant: these tables show only what the user may see, and their queries have the limits of all others.

mod builtin;
mod empty;
mod function;
mod functions;
mod general;
mod ids;
mod mentions;
mod relations;
mod rewrite;
mod settings;
mod shapes;
mod tables;

use std::sync::Arc;

use datafusion::sql::sqlparser::ast::Query;
use mainstem_sql::{Rows, Session};

use crate::error::{PsqlError, Result};
use crate::settings::Settings;
use mentions::Mentions;
use relations::Relations;

pub(crate) use functions::note_start;
pub(crate) use mentions::is_asked;
pub(crate) use settings::{default_setting, set_calls, value as setting};

/// A row of `pg_cursors`.
pub(crate) struct OpenCursor {
    pub(crate) name: String,
    pub(crate) is_holdable: bool,
    pub(crate) is_binary: bool,
}

/// What the catalog of one query shows.
struct Facts {
    relations: Relations,
    settings: Settings,
    process_id: i32,
    cursors: Vec<OpenCursor>,
}

pub(crate) async fn query(
    session: &mut Session,
    settings: &Settings,
    process_id: i32,
    cursors: Vec<OpenCursor>,
    mut query: Box<Query>,
) -> Result<Rows> {
    let mut warnings = Vec::from_iter(settings::check(&query, settings)?);
    let mut relations = Relations::list(session).await?;
    let mut required = mentions::required_tables(&query).into_iter();
    if let Some(name) = required.find(|name| ids::table_named(&relations, name).is_none()) {
        return Err(PsqlError::NoTable(name));
    }
    shapes::order_columns(&mut query);
    rewrite::for_planner(&mut query);
    let mentions = Mentions::of(&query);
    if mentions.tables.iter().any(|name| tables::has_columns(name)) {
        warnings.extend(relations.add_columns(session, &mentions.constants).await);
    }
    let facts = Arc::new(Facts {
        relations,
        settings: settings.clone(),
        process_id,
        cursors,
    });
    let planner = Session::planner()?;
    functions::install(&planner, &facts, &mentions.functions);
    tables::install(&planner, &facts, &mentions)
        .await
        .map_err(|error| session.explain(&error))?;
    let mut rows = session.query_in(&planner, &query).await?;
    rows.warnings.extend(warnings);
    Ok(rows)
}
