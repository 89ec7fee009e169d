//! The definitions of a cluster: sources, tables, views and sinks, in a compacted topic.
//!
//! Every session and worker reads the same ones. Each definition has a number, and uses only definitions with lower numbers.
//! A definition that this release can't read keeps its name, counts as a failed job, and is never changed.

pub(crate) mod connectors;
pub(crate) mod groups;
mod index;
pub(crate) mod level;
pub(crate) mod next;
mod store;
pub(crate) mod trial;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::SystemTime;

use mainstem_access::own_names;
use mainstem_client::LogTable;
use mainstem_client::stored::{FormatVersion, StoredValueError, field};
use mainstem_dialect::meaning::Edition;
use mainstem_rows::schema::{ColumnType, TopicSchema};
use mainstem_security::{Home, Site};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::ObjectKind;
use serde::{Deserialize, Serialize};

use next::{Next, Phase, Role};
pub(crate) use store::Definitions;
use trial::FlinkTrial;

/// The topic with all definitions. It is also the transactional id of those who change it.
pub const DEFINITIONS: &str = own_names::DEFINITIONS_TOPIC;

const VERSION: FormatVersion = FormatVersion(1);

/// What another statement than `RESTART` adds to `restarts`, so that the job starts again but keeps its warning about lost records.
pub(crate) const OWN_RESTART: u64 = 1 << 32;

/// A definition, as it is stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Definition {
    pub(crate) number: u64,
    pub(crate) kind: ObjectKind,
    /// The `CREATE` statement, as the user wrote it.
    pub(crate) statement: String,
    /// Where the statement was run. Paths in it are relative to this directory.
    pub(crate) directory: String,
    /// The rows of its topic. `None` for a sink.
    pub(crate) schema: Option<TopicSchema>,
    /// The names that it reads.
    pub(crate) reads: Vec<String>,
    /// The source or table that an `INSERT` writes to.
    pub(crate) writes: Option<String>,
    /// True if a view or an `INSERT` writes its rows in the order of their event time.
    #[serde(default)]
    pub(crate) is_sorted: bool,
    /// The file or directory that a sink uses. Only a worker that may use it runs the sink.
    #[serde(default)]
    pub(crate) file: Option<PathBuf>,
    /// In a cluster, the machine that has this file. The first node that gets the sink stores it before the sink starts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) home: Option<Home>,
    /// The id of the shared directory in which the sink's author saw the file. A node with that directory gets the sink first.
    /// It is empty if the author saw none, but worked on a cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) near: Option<String>,
    /// The topic for what a job can't process. Empty for sources and tables.
    pub(crate) dead_letters: String,
    pub(crate) is_paused: bool,
    /// True if a drill has paused it. It doesn't even start, because that would take its target from the original job.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_held: bool,
    /// Counts the restarts that users asked for. The upper half counts the others: see [`OWN_RESTART`].
    pub(crate) restarts: u64,
    /// The user who created it through the node, as `User:alice@10.0.0.5`. `None` if somebody wrote it to the topic directly.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) owner: Option<String>,
    /// True if the job may write to its topic for late records.
    #[serde(default)]
    pub(crate) has_late_topic: bool,
    /// The id of the only topic that a sink with `refill` may empty its table for: the one that it had when it was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) refills_from: Option<String>,
    /// The rules by which a view or an `INSERT` computes.
    #[serde(default)]
    pub(crate) edition: Edition,
    /// The plain views that its query contains, also through other plain views. `reads` has their inputs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) views: Vec<String>,
    /// True for a source that nobody has declared. It is removed with the last definition that uses it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_inferred: bool,
    /// For such a source: the warning for the fields of its records that have no column.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) left_out: Option<String>,
    /// The inferred TEXT columns that their records' schema calls decimals.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) text_numbers: Vec<String>,
    /// Those that are enums in a captured database.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) enums: Vec<String>,
    /// False for a job of release 0.4 or earlier. It keeps its spelling of a `_key` with NUL characters, or one key would become two.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_since_release_5: bool,
    /// The name whose replacement has begun. Its job must not run, because its state or its input may be gone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) waits_for: Option<String>,
    /// True if a user has agreed that this sink empties its table for the topic `refills_from`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_rebuilt: bool,
    /// True for a view that stores every row of its sources. See `View::plan_or_store`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) stores_sources: bool,
    /// True for a view that has got its rows from a switch, and not from a commit of its own.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_switched: bool,
    /// For a sink: the types that columns had before a replacement made them wider. Its table may still have them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) narrower: Vec<(String, ColumnType)>,
    /// For a sink: the columns that it got after it had copied rows. It compares its table at each start, until that has no difference.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) late_columns: Vec<String>,
    /// For a source that was created as a table without a key: the id of its topic, which `DROP TABLE` deletes.
    /// During a `DROP` with `DELETE TOPIC`, any source or table has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) own_topic: Option<String>,
    /// True for a view with `engine = 'flink'`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_on_flink: bool,
    /// The statements of the functions that its query calls, by name. A job keeps these versions.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) functions: BTreeMap<String, String>,
    /// True for an `INSERT` with a function that a service computes. It follows the newest options of that one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) calls_services: bool,
    /// True for a view with the option `retention`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_retention: bool,
    /// The option `commit.group` of a view.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) commit_group: Option<String>,
    /// The version that is about to replace it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) next: Option<Box<Next>>,
    /// Set for a job that only lets Flink try a view.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) trial: Option<Box<FlinkTrial>>,
    /// Set if it has no rows, and no name that a query could read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) aside: Option<Aside>,
    /// Set for a job that only exists during a replacement.
    #[serde(skip)]
    pub(crate) role: Option<Role>,
    /// Set if this only stands in for a stored definition that this release can't read.
    #[serde(skip)]
    pub(crate) unreadable: Option<StoredValueError>,
}

/// An entry among the definitions that is kept apart from them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Aside {
    /// Its key is its name and `()`.
    Function,
    /// The topic of a dropped view, with the sum of its next offsets then. Its key is `topic ` and the name.
    Leftover { id: String, end: i64 },
    /// A definition whose state or topic the `DROP` of the name `root` still has to delete. It keeps its key, so nothing else can take its name.
    Dropped { root: String },
    /// The source of a whole database, or a sink of one. Connect runs it. Once it `is_dropped`, its task only cleans up.
    Connector { is_dropped: bool },
}

impl Definition {
    /// Takes from another version of a source what its statement doesn't say.
    pub(crate) fn follow(&mut self, other: &Self) {
        (self.owner, self.is_inferred) = (other.owner.clone(), other.is_inferred);
        self.own_topic.clone_from(&other.own_topic);
        self.left_out.clone_from(&other.left_out);
        self.text_numbers.clone_from(&other.text_numbers);
        self.enums.clone_from(&other.enums);
    }

    /// Its stored home. A sink that a standalone node has left to its cluster has that node's.
    pub(crate) fn home_in(&self, site: &Site) -> Option<Home> {
        let is_inherited = self.file.is_some() && self.near.is_none();
        self.home
            .clone()
            .or(site.inherited_home().filter(|_| is_inherited))
    }

    /// A definition without a statement, rows and inputs. Its number is set when it is stored.
    pub(crate) fn new(kind: ObjectKind) -> Self {
        Self {
            number: 0,
            kind,
            statement: String::new(),
            directory: String::new(),
            schema: None,
            reads: Vec::new(),
            writes: None,
            is_sorted: false,
            file: None,
            home: None,
            near: None,
            dead_letters: String::new(),
            is_paused: false,
            is_held: false,
            restarts: 0,
            owner: None,
            has_late_topic: false,
            refills_from: None,
            edition: Edition::PostgreSql,
            views: Vec::new(),
            is_inferred: false,
            left_out: None,
            text_numbers: Vec::new(),
            enums: Vec::new(),
            is_since_release_5: false,
            waits_for: None,
            is_rebuilt: false,
            is_switched: false,
            stores_sources: false,
            narrower: Vec::new(),
            late_columns: Vec::new(),
            own_topic: None,
            is_on_flink: false,
            functions: BTreeMap::new(),
            calls_services: false,
            has_retention: false,
            commit_group: None,
            next: None,
            trial: None,
            aside: None,
            role: None,
            unreadable: None,
        }
    }

    pub(crate) fn function(statement: String) -> Self {
        Self {
            statement,
            aside: Some(Aside::Function),
            ..Self::new(ObjectKind::PlainView)
        }
    }

    /// Reads a stored definition. An unreadable one becomes a job without rows, which still protects the names that it uses.
    pub(crate) fn decode(stored: &[u8]) -> Self {
        VERSION.decode(stored).unwrap_or_else(|cause| Self {
            number: field(stored, "number"),
            reads: field(stored, "reads"),
            writes: field(stored, "writes"),
            views: field(stored, "views"),
            unreadable: Some(cause),
            ..Self::new(ObjectKind::View)
        })
    }

    /// The names that it reads or writes.
    pub(crate) fn uses(&self) -> impl Iterator<Item = &str> + Clone {
        let reads = self.reads.iter().chain(&self.writes).chain(&self.views);
        reads.map(String::as_str)
    }

    /// The same for both versions.
    fn needs(&self) -> impl Iterator<Item = &str> {
        let next = self.next.iter().flat_map(|it| it.definition.uses());
        self.uses().chain(next)
    }

    /// True while a replacement waits for the end of its job on Flink. Only a paused supervisor can stop that job.
    pub(crate) fn is_leaving_flink(&self) -> bool {
        self.is_on_flink && (self.next.as_ref()).is_some_and(|it| it.phase == Phase::Draining)
    }

    /// Why its job must not run, if a replacement holds it.
    pub(crate) fn hold(&self) -> Option<String> {
        let name = self.waits_for.as_ref()?;
        Some(match self.next {
            Some(_) => format!("{name} is switching to its new version"),
            None => format!(
                "{name} is being replaced; if that was interrupted, run its CREATE OR REPLACE again"
            ),
        })
    }

    /// True for a new view that is held until the topic of a dropped one is empty.
    pub(crate) fn awaits_leftover(&self) -> bool {
        self.waits_for.is_some() && self.next.is_none() && self.is_since_release_5
    }

    /// The warning for an inferred source that lacks fields of its records.
    pub(crate) fn missing_columns(&self, name: &str) -> Option<String> {
        let left_out = self.left_out.as_ref().filter(|_| self.is_inferred)?;
        Some(format!("in topic {name}, {left_out}"))
    }

    /// False for a job that keeps an earlier version of a function.
    pub(crate) fn has_functions_of(&self, catalog: &Catalog) -> bool {
        let now = catalog.functions();
        !self.is_job()
            || (self.functions.iter())
                .all(|(name, own)| now.get(&**name).is_none_or(|it| it == own))
    }

    /// Changes only with `RESTART`.
    pub(crate) fn asked_restarts(&self) -> u64 {
        self.restarts % OWN_RESTART
    }

    /// Changes whenever its job must start again.
    pub(crate) fn run(&self) -> (u64, u64) {
        (self.number, self.restarts)
    }

    /// True if a worker has to run it.
    pub(crate) fn is_job(&self) -> bool {
        matches!(
            self.kind,
            ObjectKind::View | ObjectKind::Insert | ObjectKind::Sink
        )
    }

    /// True if its job connects to another system.
    pub(crate) fn reaches_outside(&self) -> bool {
        let moves = (self.next.as_ref()).is_some_and(|it| it.definition.is_on_flink);
        self.kind == ObjectKind::Sink || self.is_on_flink || self.calls_services || moves
    }

    /// True if a query for `name` gets other rows than those of the topic with that name.
    pub(crate) fn hides(&self, name: &str) -> bool {
        (self.kind == ObjectKind::PlainView && self.aside.is_none())
            || self.schema.as_ref().is_some_and(|it| it.topic != name)
    }
}

/// All definitions by name. A clone shares them, and their index.
#[derive(Clone, Debug, Default)]
pub(crate) struct Catalog {
    definitions: Arc<BTreeMap<String, Definition>>,
    /// See [`Aside`].
    pub(crate) asides: Arc<BTreeMap<String, Definition>>,
    has_groups: bool,
    index: Arc<OnceLock<index::Index>>,
    sinks: OnceLock<index::Sinks>,
}

impl Catalog {
    /// True for a source that nobody has declared as a stream: an undeclared topic, such as a loaded file, or a table without a key.
    pub(crate) fn is_loaded(&self, name: &str) -> bool {
        self.get(name)
            .is_some_and(|it| it.is_inferred || it.own_topic.is_some())
    }

    pub(crate) fn read(table: &LogTable) -> Self {
        let read = |(name, value): (&bytes::Bytes, &bytes::Bytes)| {
            let name = std::str::from_utf8(name).ok()?.to_owned();
            Some((name, Definition::decode(value)))
        };
        let ((asides, definitions), has_groups) = table.read(|entries| {
            let all = entries.iter().filter_map(read);
            let has_groups = entries.contains_key(level::KEY);
            (all.partition(|(_, it)| it.aside.is_some()), has_groups)
        });
        Self {
            definitions: Arc::new(definitions),
            asides: Arc::new(asides),
            has_groups,
            ..Self::default()
        }
    }

    fn with(&self, definitions: BTreeMap<String, Definition>) -> Self {
        Self {
            definitions: Arc::new(definitions),
            asides: self.asides.clone(),
            has_groups: self.has_groups,
            ..Self::default()
        }
    }

    /// True if views may run in groups, whose formats release 0.4 refuses. It never becomes false again. See [`level`].
    pub(crate) fn has_groups(&self) -> bool {
        self.has_groups
    }

    pub(crate) fn asides_mut(&mut self) -> &mut BTreeMap<String, Definition> {
        Arc::make_mut(&mut self.asides)
    }

    /// The statements of all functions by name.
    pub(crate) fn functions(&self) -> BTreeMap<&str, &str> {
        let all = self
            .asides
            .iter()
            .filter(|(_, it)| it.aside == Some(Aside::Function));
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

    /// Adds the removal of the inferred sources that nothing uses after these changes.
    pub(crate) fn with_unused_sources(&self, mut changes: Vec<Change>) -> Vec<Change> {
        let mut kept = self.in_order();
        kept.retain(|(name, _)| changes.iter().all(|(changed, _)| changed != name));
        let new = changes.iter().filter_map(|(_, new)| new.as_ref());
        let all = kept.iter().map(|(_, found)| *found).chain(new);
        let used: BTreeSet<&str> = all.flat_map(Definition::needs).collect();
        let unused = kept
            .iter()
            .filter(|(name, found)| found.is_inferred && !used.contains(name));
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
        match self.get(name).and_then(|found| found.unreadable.as_ref()) {
            Some(cause) => Err(unreadable(name, cause)),
            None => Ok(()),
        }
    }

    /// The same for a job and for the names that it uses.
    pub(crate) fn check_runnable(&self, name: &str) -> Result<(), SqlError> {
        self.check_readable(name)?;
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
                    let result = writer.writes.as_deref().unwrap_or(other);
                    other != name && job.reads.iter().any(|read| read == result)
                })
            };
            let next = left.iter().position(|job| !waits(job)).unwrap_or(0);
            ordered.push(left.remove(next));
        }
        ordered
    }
}

/// A change of one definition. `None` removes it.
pub(crate) type Change = (String, Option<Definition>);

pub(crate) fn unreadable(name: &str, cause: &StoredValueError) -> SqlError {
    SqlError::new(format!("the definition of {name} can't be read: {cause}"))
        .hint("use the release that wrote it")
}
