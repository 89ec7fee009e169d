//! Sorts statements so that each comes after those that it uses.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{self, Visit, Visitor};

use super::ScriptError;
use crate::error::SqlError;
use crate::statement::{Name, Parsed, Statement, normal};
use crate::view::View;

/// The name that a statement creates.
pub(super) fn created(statement: &Statement) -> Option<&Name> {
    match statement {
        Statement::CreateTopic { name, .. }
        | Statement::CreateFromRegistry { name, .. }
        | Statement::CreateWithoutColumns { name, .. }
        | Statement::CreateView { name, .. }
        | Statement::CreateSink { name, .. } => Some(name),
        _ => None,
    }
}

/// For each statement, the indexes of those that it uses.
pub(super) fn needs(statements: &[Parsed]) -> Vec<Vec<usize>> {
    let (mut creators, mut writers) = (BTreeMap::new(), BTreeMap::new());
    // In reverse, so that the first of several wins.
    for (at, parsed) in statements.iter().enumerate().rev() {
        creators.extend(created(&parsed.statement).map(|name| (&name.text, at)));
        writers.extend(written(&parsed.statement).map(|topic| (topic, at)));
    }
    let creator = |name: &String| creators.get(name).copied();
    let needs = |parsed: &Parsed| match &parsed.statement {
        // A view must exist before a source over its topic.
        Statement::CreateTopic { schema, .. } | Statement::CreateFromRegistry { schema, .. } => {
            writers.get(&schema.topic).copied().into_iter().collect()
        }
        other => uses(other).iter().filter_map(creator).collect(),
    };
    statements.iter().map(needs).collect()
}

/// Returns indexes: sources and tables first, the others as written where that is possible.
pub(super) fn sort(statements: &[Parsed], needs: &[Vec<usize>]) -> Result<Vec<usize>, ScriptError> {
    let mut left: BTreeSet<usize> = (0..statements.len()).collect();
    let is_input =
        |at: &usize| needs[*at].is_empty() && uses(&statements[*at].statement).is_empty();
    let mut sorted: Vec<usize> = left.extract_if(.., is_input).collect();
    // Each statement on the path waits for the next one.
    let (mut path, mut on_path) = (Vec::new(), BTreeMap::new());
    while let Some(&last) = path.last().or(left.first()) {
        if path.is_empty() {
            on_path.insert(last, 0);
            path.push(last);
        }
        if let Some(&next) = needs[last].iter().find(|need| left.contains(*need)) {
            if let Some(start) = on_path.insert(next, path.len()) {
                return Err(cycle(statements, &path[start..]));
            }
            path.push(next);
        } else {
            path.pop();
            left.remove(&last);
            sorted.push(last);
        }
    }
    Ok(sorted)
}

fn cycle(statements: &[Parsed], members: &[usize]) -> ScriptError {
    let index = members[0];
    let names = members.iter().chain([&index]);
    let names = names.filter_map(|at| created(&statements[*at].statement));
    let names: Vec<&str> = names.map(|name| name.text.as_str()).collect();
    let error = SqlError::new(format!("there is a cycle: {}", names.join(" reads ")))
        .hint("a view can't depend on its own result; read something else, or write to another topic: WITH (topic = '...')")
        .at(statements[index].place);
    ScriptError { index, error }
}

/// The topic of a view.
fn written(statement: &Statement) -> Option<String> {
    match statement {
        Statement::CreateView { name, options, .. } => {
            Some(View::topic(name, &mut options.clone()))
        }
        _ => None,
    }
}

fn uses(statement: &Statement) -> BTreeSet<String> {
    let mut found = Relations::default();
    if let Statement::CreateView { query, .. } | Statement::Insert { query, .. } = statement {
        let _ = query.visit(&mut found);
    }
    if let Statement::Insert { into: name, .. } | Statement::CreateSink { from: name, .. } =
        statement
    {
        found.names.insert(name.text.clone());
    }
    found.names
}

/// Collects the names that a query reads, without those of its `WITH` clauses.
#[derive(Default)]
struct Relations {
    names: BTreeSet<String>,
    /// For each open query: the names of its `WITH` clause, and how many of its subqueries have ended. The parts of the clause are the
    /// first subqueries, and a name counts only after its part.
    scopes: Vec<(Vec<String>, usize)>,
}

impl Visitor for Relations {
    type Break = ();

    fn pre_visit_query(&mut self, query: &ast::Query) -> ControlFlow<()> {
        let parts = query.with.iter().flat_map(|with| &with.cte_tables);
        let names = parts.map(|part| normal(part.alias.name.clone()));
        self.scopes.push((names.collect(), 0));
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &ast::Query) -> ControlFlow<()> {
        self.scopes.pop();
        if let Some((_, ended)) = self.scopes.last_mut() {
            *ended += 1;
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_relation(&mut self, relation: &ast::ObjectName) -> ControlFlow<()> {
        let last = relation.0.last().and_then(|part| part.as_ident());
        if let Some(name) = last.cloned().map(normal) {
            let mut local = self
                .scopes
                .iter()
                .flat_map(|(names, ended)| names.iter().take(*ended));
            if !local.any(|local| *local == name) {
                self.names.insert(name);
            }
        }
        ControlFlow::Continue(())
    }
}
