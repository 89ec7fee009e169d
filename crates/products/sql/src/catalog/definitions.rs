//! The definitions of a cluster: sources, tables, views and sinks, in a compacted topic.
//!
//! Every session and worker reads the same ones. Each definition has a number, and uses only definitions with lower numbers.
//! A definition that this release can't read keeps its name, counts as a failed job, and is never changed.

mod catalog;
pub(crate) mod connectors;
mod details;
pub(crate) mod format;
pub(crate) mod groups;
mod index;
pub(crate) mod migration;
pub(crate) mod next;
pub(crate) mod secrets;
mod store;
pub(crate) mod trial;
mod untyped;

use mainstem_access::own_names;
use mainstem_client::stored::StoredValueError;
use mainstem_rows::schema::TopicSchema;
use mainstem_security::{Home, Site};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::ObjectKind;
use serde::{Deserialize, Serialize};

pub(crate) use catalog::Catalog;
pub(crate) use details::{
    Details, Expansion, Heirs, InsertDetails, Leftover, QueryDetails, SinkDetails, TopicDetails,
    ViewDetails,
};
use next::{Next, Phase};
pub(crate) use store::Definitions;

/// The topic with all definitions. It is also the transactional id of those who change it.
pub const DEFINITIONS: &str = own_names::DEFINITIONS_TOPIC;

/// What another statement than `RESTART` adds to `restarts`, so that the job starts again but keeps its warning about lost records.
pub(crate) const OWN_RESTART: u64 = 1 << 32;

/// A definition, as it is stored. The fields are those that code needs without a look at the kind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Definition {
    pub(crate) number: u64,
    #[serde(flatten)]
    pub(crate) details: Details,
    /// The `CREATE` statement, as the user wrote it.
    pub(crate) statement: String,
    /// The encrypted statements that haven't been opened. See [`secrets`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) sealed: Vec<String>,
    /// Where the statement was run. Paths in it are relative to this directory.
    pub(crate) directory: String,
    /// The user who created it through the node, as `User:alice@10.0.0.5`. `None` if somebody wrote it to the topic directly.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) owner: Option<String>,
    /// The rows of its topic. `None` for a sink.
    pub(crate) schema: Option<TopicSchema>,
    /// The names that it reads.
    pub(crate) reads: Vec<String>,
    /// The topic for what a job can't process. Empty for sources and tables.
    pub(crate) dead_letters: String,
    pub(crate) is_paused: bool,
    /// True if a drill has paused it. It doesn't even start, because that would take its target from the original job.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_held: bool,
    /// Counts the restarts that users asked for. The upper half counts the others: see [`OWN_RESTART`].
    pub(crate) restarts: u64,
    /// Its job must not run before this statement is complete.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) unfinished: Option<Unfinished>,
    /// The version that is about to replace it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) next: Option<Box<Next>>,
    /// The name whose `DROP` still has to delete this one's state or topic. It keeps its key, so nothing else can take its name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) dropped_by: Option<String>,
}

/// A statement that has stored a definition, and has more to do. Each has the name in that statement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Unfinished {
    /// A `CREATE` that still has to empty the topic of a dropped view.
    Create(String),
    /// A `CREATE OR REPLACE` of release 0.4 or earlier. It has worked in place, so the job's state or its input may be gone.
    Replace(String),
}

impl Definition {
    /// A definition without a statement, rows and inputs. Its number is set when it is stored.
    pub(crate) fn new(details: Details) -> Self {
        Self {
            number: 0,
            details,
            statement: String::new(),
            sealed: Vec::new(),
            directory: String::new(),
            owner: None,
            schema: None,
            reads: Vec::new(),
            dead_letters: String::new(),
            is_paused: false,
            is_held: false,
            restarts: 0,
            unfinished: None,
            next: None,
            dropped_by: None,
        }
    }

    /// A source or a table, as the rows say.
    pub(crate) fn of_topic(rows: TopicSchema, topic: TopicDetails) -> Self {
        let details = match rows.is_table() {
            true => Details::Table(topic),
            false => Details::Source(topic),
        };
        Self {
            schema: Some(rows),
            ..Self::new(details)
        }
    }

    pub(crate) fn function(statement: String) -> Self {
        Self {
            statement,
            ..Self::new(Details::Function)
        }
    }

    /// Takes from another version of a source what its statement doesn't say.
    pub(crate) fn follow(&mut self, other: &Self) {
        self.owner.clone_from(&other.owner);
        if let Some((own, other)) = self.topic_mut().zip(other.topic()) {
            own.clone_from(other);
        }
    }

    /// Its stored home. A sink that a standalone node has left to its cluster has that node's.
    pub(crate) fn home_in(&self, site: &Site) -> Option<Home> {
        let sink = self.sink()?;
        let is_inherited = sink.file.is_some() && sink.near.is_none();
        (sink.home.clone()).or(site.inherited_home().filter(|_| is_inherited))
    }

    /// True if it has no rows, and no name that a query could read.
    fn is_aside(&self) -> bool {
        use Details::{Connector, Function, Leftover};
        self.dropped_by.is_some()
            || matches!(self.details, Function | Leftover(_) | Connector { .. })
    }

    /// The names that it reads or writes.
    pub(crate) fn uses(&self) -> impl Iterator<Item = &str> + Clone {
        let reads = self.reads.iter().map(String::as_str);
        reads
            .chain(self.writes())
            .chain(self.views().iter().map(String::as_str))
    }

    /// The same for both versions.
    fn needs(&self) -> impl Iterator<Item = &str> {
        let next = self.next.iter().flat_map(|it| it.definition.uses());
        self.uses().chain(next)
    }

    /// True while a replacement waits for the end of its job on Flink. Only a paused supervisor can stop that job.
    pub(crate) fn is_leaving_flink(&self) -> bool {
        self.is_on_flink() && (self.next.as_ref()).is_some_and(|it| it.phase == Phase::Draining)
    }

    /// The name in the statement that its job must wait for.
    pub(crate) fn waits_for(&self) -> Option<&str> {
        match (&self.next, &self.unfinished) {
            (Some(next), _) if next.holds_old_job() => Some(&next.root.0),
            (_, Some(Unfinished::Create(name) | Unfinished::Replace(name))) => Some(name),
            (_, None) => None,
        }
    }

    /// Why its job must not run, if a replacement holds it.
    pub(crate) fn hold(&self) -> Option<String> {
        let name = self.waits_for()?;
        Some(match self.next {
            Some(_) => format!("{name} is switching to its new version"),
            None => format!(
                "{name} is being replaced; if that was interrupted, run its CREATE OR REPLACE again"
            ),
        })
    }

    /// True for a new view that is held until the topic of a dropped one is empty.
    pub(crate) fn awaits_leftover(&self) -> bool {
        matches!(self.unfinished, Some(Unfinished::Create(_))) && self.next.is_none()
    }

    /// The warning for an inferred source that lacks fields of its records.
    pub(crate) fn missing_columns(&self, name: &str) -> Option<String> {
        let left_out = self
            .topic()
            .filter(|it| it.is_inferred)?
            .left_out
            .as_ref()?;
        Some(format!("in topic {name}, {left_out}"))
    }

    /// False for a job that keeps an earlier version of a function.
    pub(crate) fn has_functions_of(&self, catalog: &Catalog) -> bool {
        let now = catalog.functions();
        !self.is_job()
            || (self.functions().iter())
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
            self.kind(),
            ObjectKind::View | ObjectKind::Insert | ObjectKind::Sink
        )
    }

    /// True if its job connects to another system.
    pub(crate) fn reaches_outside(&self) -> bool {
        let moves = (self.next.as_ref()).is_some_and(|it| it.definition.is_on_flink());
        self.kind() == ObjectKind::Sink || self.is_on_flink() || self.calls_services() || moves
    }

    /// True if a query for `name` gets other rows than those of the topic with that name.
    pub(crate) fn hides(&self, name: &str) -> bool {
        matches!(self.details, Details::PlainView(_))
            || self.schema.as_ref().is_some_and(|it| it.topic != name)
    }
}

/// A change of one definition. `None` removes it.
pub(crate) type Change = (String, Option<Definition>);

pub(crate) fn unreadable(name: &str, cause: &StoredValueError) -> SqlError {
    SqlError::new(format!("the definition of {name} can't be read: {cause}"))
        .hint("use the release that wrote it")
}
