//! Finds definitions by what they use, so that checking a new one takes no time for each of the others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mainstem_jobs::{Job, Relay};
use mainstem_rows::schema::TopicSchema;

use super::{Catalog, Definition};

/// Names of definitions in the order of their creation.
type Names = BTreeMap<String, Vec<String>>;

#[derive(Clone, Debug, Default)]
pub(super) struct Index {
    topics: Arc<BTreeMap<String, TopicSchema>>,
    /// Sources, tables and views by topic.
    over: Names,
    /// `INSERT`s by their target.
    inserts: Names,
}

/// Sinks by the name of their table. It is apart from [`Index`], because it has to parse their statements.
#[derive(Clone, Debug)]
pub(super) struct Sinks {
    names: Names,
    table_of: TableOf,
}

/// Returns the name of a stored sink's table. Sinks depend on the catalog, so the caller supplies it.
type TableOf = fn(&Definition, &Catalog) -> Option<String>;

impl Index {
    fn add(&mut self, name: &str, definition: &Definition) {
        if let Some(rows) = &definition.schema {
            Arc::make_mut(&mut self.topics).insert(name.to_owned(), rows.clone());
            add(&mut self.over, &rows.topic, name);
        }
        if let Some(target) = definition.writes() {
            add(&mut self.inserts, target, name);
        }
    }
}

impl Sinks {
    fn add(&mut self, name: &str, definition: &Definition, catalog: &Catalog) {
        if definition.sink().is_some()
            && let Some(table) = (self.table_of)(definition, catalog)
        {
            add(&mut self.names, &table, name);
        }
    }
}

impl Catalog {
    /// Everything that a query can read. While a caller holds this, [`Self::push`] has to copy it.
    pub(crate) fn topics(&self) -> Arc<BTreeMap<String, TopicSchema>> {
        self.index().topics.clone()
    }

    /// The sources, tables and views over a topic.
    pub(crate) fn over(&self, topic: &str) -> impl Iterator<Item = (&str, &Definition)> + use<'_> {
        self.named(self.index().over.get(topic))
    }

    /// The `INSERT`s that write to a source or table.
    pub(crate) fn inserts_into(
        &self,
        name: &str,
    ) -> impl Iterator<Item = (&str, &Definition)> + use<'_> {
        self.named(self.index().inserts.get(name))
    }

    /// The views and `INSERT`s that write to a topic.
    pub(crate) fn writers(
        &self,
        topic: &str,
    ) -> impl Iterator<Item = (&str, &Definition)> + use<'_> {
        self.over(topic).flat_map(|(name, definition)| {
            let view = definition.is_job().then_some((name, definition));
            view.into_iter().chain(self.inserts_into(name))
        })
    }

    /// The sinks whose table has this name, in any database.
    pub(crate) fn sinks_to(
        &self,
        table: &str,
        table_of: TableOf,
    ) -> impl Iterator<Item = (&str, &Definition)> + use<'_> {
        let sinks = self.sinks.get_or_init(|| {
            let mut sinks = Sinks {
                names: Names::new(),
                table_of,
            };
            for (name, definition) in self.in_order() {
                sinks.add(name, definition, self);
            }
            sinks
        });
        self.named(sinks.names.get(table))
    }

    /// These names, everything that they are computed from, and the jobs that compute it.
    pub(crate) fn origins(&self, names: impl IntoIterator<Item = String>) -> BTreeSet<String> {
        let (mut found, mut left) = (BTreeSet::new(), Vec::from_iter(names));
        while let Some(name) = left.pop() {
            if !found.insert(name.clone()) {
                continue;
            }
            let own = self.get(&name).filter(|own| own.writes().is_none());
            left.extend(own.iter().flat_map(|own| &own.reads).cloned());
            for (insert, definition) in self.inserts_into(&name) {
                left.push(insert.to_owned());
                left.extend(definition.reads.iter().cloned());
            }
        }
        found
    }

    /// The rows of [`Self::origins`].
    pub(crate) fn origin_rows(&self, name: &str) -> Vec<&TopicSchema> {
        let origins = self.origins([name.to_owned()]);
        let rows = origins
            .iter()
            .filter_map(|it| self.get(it)?.schema.as_ref());
        rows.collect()
    }

    /// The jobs that compute a topic, with each of their inputs. Those come first that write what others read.
    pub(crate) fn upstream(&self, topic: &str) -> Vec<Relay> {
        let (mut names, mut left) = (BTreeSet::new(), vec![topic]);
        while let Some(topic) = left.pop() {
            for (name, job) in self.writers(topic) {
                if names.insert(name.to_owned()) {
                    left.extend(job.reads.iter().filter_map(|it| self.topic_of(it)));
                }
            }
        }
        if names.is_empty() {
            return Vec::new();
        }
        let jobs = self.writers_first(&names).into_iter();
        let relays = jobs.flat_map(|(name, job)| {
            let inputs = job.reads.iter().filter_map(|it| self.topic_of(it));
            inputs.map(move |input| Relay {
                id: Job::new(name, &[]).id(),
                input: input.into(),
            })
        });
        relays.collect()
    }

    /// Adds a new definition to the indexes that exist.
    pub(super) fn add_to_indexes(&mut self, name: &str, definition: &Definition) {
        if let Some(index) = Arc::make_mut(&mut self.index).get_mut() {
            index.add(name, definition);
        }
        if let Some(mut sinks) = self.sinks.take() {
            sinks.add(name, definition, self);
            self.sinks = sinks.into();
        }
    }

    fn index(&self) -> &Index {
        self.index.get_or_init(|| {
            let mut index = Index::default();
            for (name, definition) in self.in_order() {
                index.add(name, definition);
            }
            index
        })
    }

    fn named<'a>(
        &'a self,
        names: Option<&'a Vec<String>>,
    ) -> impl Iterator<Item = (&'a str, &'a Definition)> {
        let names = names.into_iter().flatten();
        names.filter_map(|name| Some((name.as_str(), self.get(name)?)))
    }
}

fn add(names: &mut Names, key: &str, name: &str) {
    names
        .entry(key.to_owned())
        .or_default()
        .push(name.to_owned());
}
