//! All definitions at one moment, and the questions that need more than one of them. Pure, apart from the time in a new number.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::SystemTime;

use mainstem_client::{ClientError, Cluster, LogTable, SecretKeys};
use mainstem_syntax::error::SqlError;

use super::index::{Index, Sinks};
use super::{Change, Definition, Details, Heirs, format, secrets, unreadable};

/// All definitions by name. A clone shares them, and their index.
#[derive(Clone, Debug, Default)]
pub(crate) struct Catalog {
    pub(super) definitions: Arc<BTreeMap<String, Definition>>,
    /// See [`Definition::is_aside`].
    pub(crate) asides: Arc<BTreeMap<String, Definition>>,
    /// The version in which definitions are written. `None` until somebody has stored it.
    pub(super) format: Option<u64>,
    /// What the running statement has found out about its inputs. It isn't stored.
    pub(crate) heirs: Heirs,
    pub(super) index: Arc<OnceLock<Index>>,
    pub(super) sinks: OnceLock<Sinks>,
}

impl Catalog {
    /// True for a source that nobody has declared as a stream: an undeclared topic, such as a loaded file, or a table without a key.
    pub(crate) fn is_loaded(&self, name: &str) -> bool {
        self.get(name)
            .is_some_and(|it| it.is_inferred() || it.own_topic().is_some())
    }

    /// `keys` are those that the caller has got so far. It asks the cluster only if they don't open everything.
    pub(crate) async fn read(
        cluster: &Cluster,
        table: &LogTable,
        keys: &mut SecretKeys,
    ) -> Result<Self, ClientError> {
        let catalog = Self::decode(table, keys);
        if !catalog.all().any(|(_, it)| it.lacks_secrets()) {
            return Ok(catalog);
        }
        match cluster.secret_keys(SecretKeys::default()).await {
            // Such a reader may see everything but the passwords.
            Err(error) if error.is_denied() => Ok(catalog),
            found => Ok(if keys.merge(&found?) {
                Self::decode(table, keys)
            } else {
                catalog
            }),
        }
    }

    /// The definitions and the asides.
    pub(crate) fn all(&self) -> impl Iterator<Item = (&String, &Definition)> {
        self.definitions.iter().chain(&*self.asides)
    }

    fn decode(table: &LogTable, keys: &SecretKeys) -> Self {
        let read = |(name, value): (&bytes::Bytes, &bytes::Bytes)| {
            let name = std::str::from_utf8(name).ok()?.to_owned();
            Some((name, format::decode(value).unseal(keys)))
        };
        let ((asides, definitions), format) = table.read(|entries| {
            let all = entries.iter().filter_map(read);
            let format = entries.get(format::MARK).map(|it| format::marked(it));
            (all.partition(|(_, it)| it.is_aside()), format)
        });
        Self {
            definitions: Arc::new(definitions),
            asides: Arc::new(asides),
            format,
            ..Self::default()
        }
    }

    pub(super) fn with(&self, definitions: BTreeMap<String, Definition>) -> Self {
        Self {
            definitions: Arc::new(definitions),
            asides: self.asides.clone(),
            format: self.format,
            heirs: self.heirs.clone(),
            ..Self::default()
        }
    }

    /// True once the definitions have this release's format, which earlier workers can't read.
    pub(crate) fn is_migrated(&self) -> bool {
        self.format >= Some(format::VERSION.0)
    }

    /// True if nothing is defined.
    pub(super) fn is_unused(&self) -> bool {
        self.definitions.is_empty() && self.asides.is_empty()
    }

    pub(crate) fn asides_mut(&mut self) -> &mut BTreeMap<String, Definition> {
        Arc::make_mut(&mut self.asides)
    }

    /// The statements of all functions by name.
    pub(crate) fn functions(&self) -> BTreeMap<&str, &str> {
        let all = self
            .asides
            .iter()
            .filter(|(_, it)| it.details == Details::Function);
        all.filter_map(|(key, it)| Some((key.strip_suffix("()")?, &*it.statement)))
            .collect()
    }

    /// Adds a definition after all others, in memory only.
    pub(crate) fn push(&mut self, name: String, mut definition: Definition) {
        definition.number = self.definitions.len() as u64;
        self.add_to_indexes(&name, &definition);
        Arc::make_mut(&mut self.definitions).insert(name, definition);
    }

    /// The same for a catalog of stored definitions.
    pub(crate) fn append(&mut self, name: String, mut definition: Definition) {
        definition.number = self.next_number();
        self.add_to_indexes(&name, &definition);
        Arc::make_mut(&mut self.definitions).insert(name, definition);
    }

    pub(crate) fn without(&self, is_removed: impl Fn(&str) -> bool) -> Self {
        let mut definitions = BTreeMap::clone(&self.definitions);
        definitions.retain(|name, _| !is_removed(name));
        self.with(definitions)
    }

    /// The same with another version of one definition.
    pub(crate) fn replacing(&self, name: &str, new: Definition) -> Self {
        let mut definitions = BTreeMap::clone(&self.definitions);
        definitions.insert(name.to_owned(), new);
        self.with(definitions)
    }

    /// Adds the removal of the inferred sources that nothing uses after these changes.
    pub(crate) fn with_unused_sources(&self, mut changes: Vec<Change>) -> Vec<Change> {
        let mut kept = self.in_order();
        kept.retain(|(name, _)| changes.iter().all(|(changed, _)| changed != name));
        let new = changes.iter().filter_map(|(_, new)| new.as_ref());
        let all = kept.iter().map(|(_, found)| *found).chain(new);
        let used: BTreeSet<&str> = all.flat_map(Definition::needs).collect();
        let unused = kept
            .iter()
            .filter(|(name, found)| found.is_inferred() && !used.contains(name));
        let unused: Vec<Change> = unused.map(|(name, _)| ((*name).to_owned(), None)).collect();
        changes.extend(unused);
        changes
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Definition> {
        self.definitions.get(name)
    }

    pub(crate) fn entry(&self, name: &str) -> Option<(&str, &Definition)> {
        let found = self.definitions.get_key_value(name);
        found.map(|(name, definition)| (name.as_str(), definition))
    }

    /// Fails if the name has a definition that this release can't read.
    pub(crate) fn check_readable(&self, name: &str) -> Result<(), SqlError> {
        match self.get(name).and_then(Definition::unreadable) {
            Some(cause) => Err(unreadable(name, cause)),
            None => Ok(()),
        }
    }

    /// The same for a job and for the names that it uses.
    pub(crate) fn check_runnable(&self, name: &str) -> Result<(), SqlError> {
        self.check_readable(name)?;
        if self.get(name).is_some_and(|it| !it.sealed.is_empty()) {
            return Err(secrets::missing_key(name));
        }
        let mut used = self.get(name).into_iter().flat_map(Definition::uses);
        used.try_for_each(|used| self.check_readable(used))
    }

    /// The topics that a job reads as tables, with their primary keys.
    pub(crate) fn tables_of(&self, job: &Definition) -> BTreeMap<String, Vec<String>> {
        let inputs = job
            .reads
            .iter()
            .filter_map(|name| self.get(name)?.schema.as_ref());
        inputs
            .filter(|it| it.is_table())
            .map(|it| {
                let key = it.primary_key.iter().map(|at| it.columns[*at].name.clone());
                (it.topic.clone(), key.collect())
            })
            .collect()
    }

    /// The topic of a source, table or view.
    pub(crate) fn topic_of(&self, name: &str) -> Option<&str> {
        Some(&self.get(name)?.schema.as_ref()?.topic)
    }

    pub(crate) fn filter_map(&self, map: impl Fn(&Definition) -> Option<Definition>) -> Self {
        let all = self.definitions.iter();
        let kept = all.filter_map(|(name, found)| Some((name.clone(), map(found)?)));
        self.with(kept.collect())
    }

    /// The definitions in the order of their creation.
    pub(crate) fn in_order(&self) -> Vec<(&str, &Definition)> {
        let definitions = self.definitions.iter();
        let mut definitions: Vec<_> = definitions
            .map(|(name, definition)| (name.as_str(), definition))
            .collect();
        definitions.sort_unstable_by_key(|(_, definition)| definition.number);
        definitions
    }

    /// Views and sinks, in the order of their creation.
    pub(crate) fn jobs(&self) -> Vec<(&str, &Definition)> {
        let mut jobs = self.in_order();
        jobs.retain(|(_, definition)| definition.is_job());
        jobs
    }

    /// The names of definitions that read `name`.
    pub(crate) fn readers(&self, name: &str) -> Vec<&str> {
        let mut readers = self.in_order();
        readers.retain(|(_, definition)| definition.needs().any(|used| used == name));
        readers.into_iter().map(|(name, _)| name).collect()
    }

    /// The number of the next definition. It contains the time, because the number of a removed definition must not come back.
    pub(crate) fn next_number(&self) -> u64 {
        let all = self.definitions.values();
        let numbers = all.map(|it| {
            it.next
                .as_ref()
                .map_or(it.number, |next| next.definition.number)
        });
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let now = u64::try_from(now.as_micros()).unwrap_or(0);
        numbers.max().map_or(1, |last| last + 1).max(now)
    }

    /// Some jobs, those first that write what others read.
    pub(crate) fn writers_first(&self, names: &BTreeSet<String>) -> Vec<(&str, &Definition)> {
        let mut left = self.jobs();
        left.retain(|(name, _)| names.contains(*name));
        let mut ordered = Vec::new();
        while !left.is_empty() {
            let waits = |(name, job): &(&str, &Definition)| {
                left.iter().any(|(other, writer)| {
                    let result = writer.writes().unwrap_or(other);
                    other != name && job.reads.iter().any(|read| read == result)
                })
            };
            let next = left.iter().position(|job| !waits(job)).unwrap_or(0);
            ordered.push(left.remove(next));
        }
        ordered
    }
}
