//! Puts plain views into the query that reads them, as the first parts of its `WITH` clause. There, the query's own names can't hide their inputs.

use std::ops::ControlFlow;

use mainstem_rows::schema::quoted;
use sqlparser::ast::{
    Ident, ObjectName, Query, Spanned, TableAlias, TableFactor, Visitor, VisitorMut,
};
use sqlparser::tokenizer::Span;

use super::input::{Input, check_size};
use super::relations::uses;
use super::{
    Statement, generated, hide_system_columns, names_system_column, normal, relations, statement,
};
use crate::dialect::Mainstem;
use crate::error::SqlError;
use crate::walk;

/// `views` are names and `CREATE VIEW` statements, each after those that it reads.
pub fn inline(query: &mut Query, views: &[(&str, &str)]) -> Result<(), SqlError> {
    // Operators of different views can become one chain, so they share a limit.
    let texts: Vec<&str> = views.iter().map(|(_, text)| *text).collect();
    Input::new(
        &format!("{}\n{query}", texts.join("\n")),
        &Mainstem::Lenient,
    )
    .map_err(|error| SqlError {
        place: None,
        ..error
    })?;
    let is_view = |name: &str| views.iter().any(|(view, _)| *view == name);
    let parts = views
        .iter()
        .zip(1..)
        .map(|((_, text), number)| query_of(text, number));
    let mut parts = parts.collect::<Result<Vec<_>, _>>()?;
    if parts.iter().chain([&*query]).any(names_system_column) {
        for part in parts.iter_mut().chain([&mut *query]) {
            if !relations(part).iter().any(|name| is_view(&name.text)) {
                hide_system_columns(part);
            }
        }
    }
    let mut names = Vec::from_iter(views.iter().map(|(name, _)| (*name).to_owned()));
    for name in &mut names {
        // The planner refuses two parts with one name.
        if parts.iter().chain([&*query]).any(|it| has_part(it, name)) {
            let other = format!("view {name}");
            for part in parts.iter_mut().chain([&mut *query]) {
                redirect(part, name, &other);
            }
            *name = other;
        }
    }
    let heads = names
        .iter()
        .map(|name| format!("{} AS (SELECT 1)", quoted(name)));
    let heads: Vec<String> = heads.collect();
    let with = generated(&format!("WITH {} SELECT 1", heads.join(", ")))?.with;
    let mut with = with.expect("the text starts with WITH");
    for (head, part) in with.cte_tables.iter_mut().zip(parts) {
        *head.query = part;
    }
    if let Some(own) = query.with.take() {
        with.recursive = own.recursive;
        with.cte_tables.extend(own.cte_tables);
    }
    query.with = Some(with);
    let _ = walk::relations_mut(query, |ObjectName(parts)| {
        let word = |at: usize| parts.get(at)?.as_ident().cloned().map(normal);
        if word(0).as_deref() == Some("public") && word(1).is_some_and(|name| is_view(&name)) {
            parts.remove(0);
        }
        ControlFlow::<()>::Continue(())
    });
    check_size(query, None)
}

/// True if a `WITH` clause anywhere in the query has this name.
fn has_part(query: &Query, name: &str) -> bool {
    struct Parts<'a>(&'a str);
    impl Visitor for Parts<'_> {
        type Break = ();

        fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
            let mut parts = query.with.iter().flat_map(|with| &with.cte_tables);
            match parts.any(|part| normal(part.alias.name.clone()) == self.0) {
                true => ControlFlow::Break(()),
                false => ControlFlow::Continue(()),
            }
        }
    }
    walk::visit(query, &mut Parts(name)).is_break()
}

/// Makes a query read `other` where it reads the view `view`.
fn redirect(query: &mut Query, view: &str, other: &str) {
    struct Redirect<'a>(Vec<Span>, &'a str, &'a str);
    impl VisitorMut for Redirect<'_> {
        type Break = ();

        fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
            if let TableFactor::Table { name, alias, .. } = factor
                && self.0.contains(&name.span())
            {
                alias.get_or_insert_with(|| TableAlias {
                    explicit: true,
                    name: Ident::with_quote('"', self.1),
                    columns: Vec::new(),
                    at: None,
                });
                *name = vec![Ident::with_quote('"', self.2)].into();
            }
            ControlFlow::Continue(())
        }
    }
    let places = uses(query).into_iter().filter(|it| it.name == view);
    let places = places.map(|it| it.span).collect();
    let _ = walk::visit_mut(query, &mut Redirect(places, view, other));
}

/// Makes a query read subqueries in place of these names. The subqueries themselves stay as they are.
pub fn substitute(query: &mut Query, subqueries: &[(&str, Box<Query>)]) {
    struct Substitute<'a>(Vec<(Span, &'a str, &'a Query)>);
    impl VisitorMut for Substitute<'_> {
        type Break = ();

        fn post_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
            if let TableFactor::Table { name, alias, .. } = factor
                && let Some(last) = name.0.last().and_then(|it| it.as_ident())
                && let Some((.., subquery)) =
                    (self.0.iter()).find(|it| it.0 == name.span() && it.1 == normal(last.clone()))
            {
                let alias = alias.take().unwrap_or_else(|| TableAlias {
                    explicit: true,
                    name: last.clone(),
                    columns: Vec::new(),
                    at: None,
                });
                *factor = TableFactor::Derived {
                    lateral: false,
                    subquery: Box::new(Query::clone(subquery)),
                    alias: Some(alias),
                    sample: None,
                };
            }
            ControlFlow::Continue(())
        }
    }
    if subqueries.is_empty() {
        return;
    }
    let places = uses(query).into_iter().filter_map(|used| {
        let (name, subquery) = subqueries.iter().find(|it| it.0 == used.name)?;
        Some((used.span, *name, &**subquery))
    });
    let _ = walk::visit_mut(query, &mut Substitute(places.collect()));
}

fn query_of(text: &str, number: u64) -> Result<Query, SqlError> {
    let parse = |dialect| {
        let mut input = Input::elsewhere(text, dialect, number)?;
        match statement(&mut input, |_, _| Ok(()))? {
            Statement::CreatePlainView { query, .. } if input.is_at_end() => Ok(*query),
            _ => Err(SqlError::new("this isn't a VIEW")),
        }
    };
    parse(&Mainstem::Strict).or_else(|_| parse(&Mainstem::Lenient))
}
