//! Sorts statements so that each comes after those that it uses.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{Parsed, Statement, relations};

use super::ScriptError;
use crate::jobs::view::View;

/// For each statement, the indexes of those that it uses.
pub(super) fn needs(statements: &[Parsed]) -> Vec<Vec<usize>> {
    let (mut creators, mut writers) = (BTreeMap::new(), BTreeMap::new());
    // In reverse, so that the first of several wins.
    for (at, parsed) in statements.iter().enumerate().rev() {
        creators.extend(parsed.statement.created().map(|name| (&name.text, at)));
        writers.extend(written(&parsed.statement).map(|topic| (topic, at)));
    }
    let creator = |name: &String| creators.get(name).copied();
    let is_function =
        |at: &usize| matches!(statements[*at].statement, Statement::CreateFunction(_));
    let functions = Vec::from_iter((0..statements.len()).filter(is_function));
    let needs = |parsed: &Parsed| match &parsed.statement {
        insert @ Statement::Insert { .. } => {
            let relations = uses(insert);
            relations
                .iter()
                .filter_map(creator)
                .chain(functions.clone())
                .collect()
        }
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
    let names = names.filter_map(|at| statements[*at].statement.created());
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
    let mut found = BTreeSet::new();
    if let Statement::CreateView { query, .. } | Statement::Insert { query, .. } = statement {
        found.extend(relations(query).into_iter().map(|name| name.text));
    }
    if let Statement::Insert { into: name, .. } | Statement::CreateSink { from: name, .. } =
        statement
    {
        found.insert(name.text.clone());
    }
    found
}
