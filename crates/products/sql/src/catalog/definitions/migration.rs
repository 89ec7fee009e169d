//! Rewrites the definitions of earlier releases, once. Pure.
//!
//! [The store](super::Definitions::migrate) writes all of them in one transaction, after every node and worker runs this release. No job
//! changes its results or starts again. Example: `CREATE SOURCE s WITH (format = 'avro')` has meant `nested = 'text'`, so it now says that.

use mainstem_dialect::computed::parse;
use mainstem_syntax::statement::{Statement, with_default_option};

use super::{Catalog, Change, Definition};

/// Every definition that this release can read, in its new form.
pub(super) fn migrated(catalog: &Catalog) -> Vec<Change> {
    let readable = catalog.all().filter(|(_, it)| it.unreadable().is_none());
    let changes = readable.map(|(name, old)| {
        let mut new = old.clone();
        migrate(&mut new, catalog);
        if let Some(next) = &mut new.next {
            migrate(&mut next.definition, catalog);
        }
        (name.clone(), Some(new))
    });
    changes.collect()
}

fn migrate(definition: &mut Definition, catalog: &Catalog) {
    let keeps_keys = definition.unfinished.is_some() || may_read_key(definition, catalog);
    if let Some(query) = definition.query_mut() {
        query.has_raw_keys &= keeps_keys;
    }
    let mut columns = definition.schema.iter().flat_map(|it| &it.columns);
    if definition.topic().is_some()
        && !columns.any(|it| it.column_type.is_nested())
        && let Some(statement) = with_nested_text(&definition.statement)
    {
        definition.statement = statement;
    }
}

/// False only if no text that its query is made of has the word.
fn may_read_key(job: &Definition, catalog: &Catalog) -> bool {
    let used = job.uses().filter_map(|name| catalog.get(name));
    let mut texts = used
        .chain([job])
        .map(|it| &it.statement)
        .chain(job.functions().values());
    texts.any(|it| it.to_ascii_lowercase().contains("_key"))
}

/// A source or table with columns from the registry, with `nested = 'text'` unless it has that option. `None` for other statements.
pub(crate) fn with_nested_text(statement: &str) -> Option<String> {
    let parsed = parse(statement).ok()?.pop()?.statement;
    matches!(parsed, Statement::CreateFromRegistry { .. })
        .then(|| with_default_option(statement, "nested", "text").ok())?
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::definitions::{Details, TopicDetails, ViewDetails};

    #[test]
    fn an_old_source_from_the_registry_says_that_it_has_text() {
        for (options, expected) in [
            (
                "WITH (format = 'avro')",
                "WITH (nested = 'text', format = 'avro')",
            ),
            (
                "WITH (format = 'avro', nested = 'typed')",
                "WITH (format = 'avro', nested = 'typed')",
            ),
            (
                "(n INT) WITH (format = 'avro')",
                "(n INT) WITH (format = 'avro')",
            ),
        ] {
            let mut source = Definition::new(Details::Source(TopicDetails::default()));
            source.statement = format!("CREATE SOURCE s {options}");
            migrate(&mut source, &Catalog::default());
            assert_eq!(source.statement, format!("CREATE SOURCE s {expected}"));
        }
    }

    #[test]
    fn only_a_view_that_may_read_keys_keeps_their_spelling() {
        for (input, query, expected) in [
            ("n INT", "SELECT n", false),
            ("n INT", "SELECT _KEY", true),
            ("n AS length(_key)", "SELECT n", true),
        ] {
            let (mut catalog, mut details) = (Catalog::default(), ViewDetails::default());
            let mut source = Definition::new(Details::Source(TopicDetails::default()));
            source.statement = input.to_owned();
            catalog.push("s".to_owned(), source);
            details.query.has_raw_keys = true;
            let mut view = Definition::new(Details::View(details));
            (view.statement, view.reads) = (query.to_owned(), vec!["s".to_owned()]);
            migrate(&mut view, &catalog);
            assert_eq!(
                view.query().unwrap().has_raw_keys,
                expected,
                "{input}: {query}"
            );
        }
    }
}
