//! What a query names. That decides whether it reads the catalog, and how much of the catalog is built for it.

use std::collections::BTreeSet;
use std::ops::ControlFlow::{self, Break, Continue};

use datafusion::sql::sqlparser::ast::{DataType, Expr, Query, TableFactor, Visitor};
use mainstem_sql::walk;

use super::builtin::{Builtin, KEYWORDS};
use super::{functions, rewrite, tables};
use crate::syntax::{column_name, constant, part};

#[derive(Default)]
pub(super) struct Mentions {
    pub(super) tables: BTreeSet<String>,
    pub(super) functions: BTreeSet<String>,
    pub(super) columns: BTreeSet<String>,
    pub(super) constants: BTreeSet<String>,
}

impl Mentions {
    pub(super) fn of(query: &Query) -> Self {
        let mut found = Self::default();
        let _ = walk::relations(query, |name| {
            found.tables.insert(part(name, 0));
            Continue::<()>(())
        });
        let _ = walk::expressions(query, |expr| {
            if let Expr::Function(function) = expr {
                found.functions.insert(part(&function.name, 0));
            }
            found.columns.extend(column_name(expr));
            let text = constant(expr).map(|it| it.replace('\\', ""));
            found.constants.extend(text);
            Continue::<()>(())
        });
        found
    }

    /// True if the catalog's own relations are listed. A query that looks at no schema couldn't tell them from the user's.
    pub(super) fn includes_catalog(&self) -> bool {
        let is_schema = |it: &String| {
            let words = ["schema", "namespace", "nspname"];
            words.iter().any(|word| it.contains(word))
        };
        let is_builtin = |it: &String| {
            it.contains("pg_")
                || it.contains("information_schema")
                || Builtin::named(it).is_some()
                || it.parse().ok().and_then(Builtin::with_id).is_some()
        };
        self.columns.iter().any(is_schema) || self.constants.iter().any(is_builtin)
    }

    /// True for a list of plain and partitioned tables that has no place for foreign ones. pandas reads only what this list has.
    pub(super) fn takes_topics_for_tables(&self) -> bool {
        let has = |kind| self.constants.contains(kind);
        has("r") && has("p") && !has("f")
    }

    /// True if the query looks for materialized views by their kind. Metabase would find their columns again in `information_schema`.
    pub(super) fn finds_materialized_views(&self) -> bool {
        self.constants.contains("m") && self.columns.contains("relkind")
    }
}

/// True if a query reads the catalog, or reads no table and calls one of the catalog's functions.
pub(crate) fn is_asked(query: &Query) -> bool {
    let mut tables = Tables::default();
    if walk::visit(query, &mut tables).is_break() {
        return true;
    }
    let is_ours = |expr: &Expr| match expr {
        Expr::Function(it) => {
            part(&it.name, 1) == "pg_catalog" || functions::is_about_catalog(&part(&it.name, 0))
        }
        // In our dialect, it can name the column of a subquery.
        Expr::Identifier(it) if it.value.eq_ignore_ascii_case("user") && tables.has_from => false,
        Expr::Identifier(it) => rewrite::is_bare_function(it),
        Expr::Cast {
            data_type: DataType::Custom(name, _),
            ..
        } if part(name, 1) == "pg_catalog" => true,
        Expr::Cast { data_type, .. } => rewrite::type_name(data_type).starts_with("reg"),
        _ => false,
    };
    !tables.has_others && walk::expressions(query, |it| stop_if(is_ours(it))).is_break()
}

/// The names in constants such as `'orders'::regclass`. PostgreSQL refuses a query if one is unknown.
pub(super) fn required_tables(query: &Query) -> Vec<String> {
    let mut names = Vec::new();
    let _ = walk::expressions(query, |expr| {
        if let Expr::Cast {
            expr, data_type, ..
        } = expr
            && rewrite::type_name(data_type) == "regclass"
        {
            let name = constant(expr).filter(|it| it.parse::<u32>().is_err());
            names.extend(name.map(str::to_owned));
        }
        Continue::<()>(())
    });
    names
}

/// Stops at a table or a function of the catalog.
#[derive(Default)]
struct Tables {
    has_from: bool,
    has_others: bool,
}

impl Visitor for Tables {
    type Break = ();

    fn pre_visit_table_factor(&mut self, table: &TableFactor) -> ControlFlow<()> {
        self.has_from = true;
        let TableFactor::Table { name, args, .. } = table else {
            return Continue(());
        };
        let is_function = |name: String| name == KEYWORDS || functions::is_about_catalog(&name);
        self.has_others = true;
        stop_if(tables::is_named(name) || (args.is_some() && is_function(part(name, 0))))
    }
}

fn stop_if(is_found: bool) -> ControlFlow<()> {
    if is_found { Break(()) } else { Continue(()) }
}
