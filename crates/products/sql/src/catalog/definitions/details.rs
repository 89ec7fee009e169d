//! The kinds of definitions, each with the fields that only it has.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use mainstem_client::stored::StoredValueError;
use mainstem_dialect::meaning::{Conventions, Edition};
use mainstem_exec::sink::EarlierRows;
use mainstem_rows::schema::ColumnType;
use mainstem_security::Home;
use mainstem_syntax::statement::ObjectKind;
use serde::{Deserialize, Serialize};

use super::Definition;
use super::next::Role;
use super::trial::FlinkTrial;

/// The stored form has these fields beside those of the [`Definition`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "lowercase")]
pub(crate) enum Details {
    Source(TopicDetails),
    Table(TopicDetails),
    View(ViewDetails),
    PlainView(Expansion),
    Insert(InsertDetails),
    Sink(SinkDetails),
    /// Its key is its name and `()`.
    Function,
    /// Its key is `topic ` and the topic's name.
    Leftover(Leftover),
    /// The source of a whole database, or a sink of one. Connect runs it. Once it `is_dropped`, its task only cleans up.
    Connector {
        is_source: bool,
        is_dropped: bool,
        /// During a `REBUILD`: the table that its task repairs, or `*` for all.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        rebuilds: Option<String>,
        /// False for a source of release 0.5, whose consumers and sinks have Debezium's forms of its values.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        has_exact_types: bool,
    },
    /// A job that only lets Flink try a view.
    Trial {
        trial: Box<FlinkTrial>,
    },
    /// A job that only exists during a replacement.
    #[serde(skip)]
    Replacement {
        role: Role,
        is_on_flink: bool,
    },
    /// It stands in for a stored definition that this release can't read, and protects the names that that one uses.
    #[serde(skip)]
    Unreadable {
        cause: StoredValueError,
        writes: Option<String>,
        views: Vec<String>,
    },
}

/// A source or a table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct TopicDetails {
    /// True if nobody has declared it. It is removed with the last definition that uses it.
    pub(crate) is_inferred: bool,
    /// For such a source: the warning for the fields of its records that have no column.
    pub(crate) left_out: Option<String>,
    /// For a source that was created as a table without a key: the id of its topic, which `DROP TABLE` deletes.
    /// During a `DROP` with `DELETE TOPIC`, any source or table has it.
    pub(crate) own_topic: Option<String>,
}

/// What is put into a query before it is planned.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Expansion {
    /// The plain views that it contains, also through other plain views. The definition's `reads` has their inputs.
    pub(crate) views: Vec<String>,
    /// The statements of the functions that it calls, by name. A job keeps these versions.
    pub(crate) functions: BTreeMap<String, String>,
    /// A job keeps these too, because its plan depends on them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) heirs: Heirs,
}

/// For a captured table, the tables that inherit from it. A query of it reads their rows too.
pub(crate) type Heirs = BTreeMap<String, Vec<String>>;

/// The query of a materialized view or an `INSERT`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct QueryDetails {
    #[serde(flatten)]
    pub(crate) expansion: Expansion,
    /// The rules by which it computes.
    pub(crate) edition: Edition,
    #[serde(flatten)]
    pub(crate) conventions: Conventions,
    /// True if it writes its rows in the order of their event time.
    pub(crate) is_sorted: bool,
    /// True if the job may write to its topic for late records.
    pub(crate) has_late_topic: bool,
    /// True for a job of release 0.4 or earlier that reads `_key`. It keeps its spelling of NUL characters, or one key would become two.
    pub(crate) has_raw_keys: bool,
}

/// A materialized view.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each of them is independent of the others"
)]
pub(crate) struct ViewDetails {
    #[serde(flatten)]
    pub(crate) query: QueryDetails,
    /// True with `engine = 'flink'`.
    pub(crate) is_on_flink: bool,
    /// True if it stores every row of its sources. See `View::plan_or_store`.
    pub(crate) stores_sources: bool,
    /// True if it has got its rows from a switch, and not from a commit of its own.
    pub(crate) is_switched: bool,
    /// When that switch ended, if it gave the view all its rows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) completed_at_ms: Option<i64>,
    /// True with the option `retention`.
    pub(crate) has_retention: bool,
    /// The option `commit.group`.
    pub(crate) commit_group: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct InsertDetails {
    #[serde(flatten)]
    pub(crate) query: QueryDetails,
    /// The source or table that it writes to.
    pub(crate) writes: String,
    /// True with a function that a service computes. It follows the newest options of that one.
    #[serde(default)]
    pub(crate) calls_services: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each of them is independent of the others"
)]
pub(crate) struct SinkDetails {
    /// The file or directory that it uses. Only a worker that may use it runs the sink.
    pub(crate) file: Option<PathBuf>,
    /// In a cluster, the machine that has this file. The first node that gets the sink stores it before the sink starts.
    pub(crate) home: Option<Home>,
    /// The id of the shared directory in which the sink's author saw the file. A node with that directory gets the sink first.
    /// It is empty if the author saw none, but worked on a cluster.
    pub(crate) near: Option<String>,
    /// The id of the only topic for which it may remove the rows of another: the one that it had when it was created, or that a replacement made.
    pub(crate) refills_from: Option<String>,
    /// True if a user has agreed that it empties its table for the topic `refills_from`.
    pub(crate) is_rebuilt: bool,
    /// The inputs before that replacement, until its target has the new rows.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) earlier: Vec<EarlierRows>,
    /// See [`mainstem_exec::sink::SinkRequest::switched_at`].
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) switched_at: Vec<i64>,
    /// See [`mainstem_exec::sink::SinkRequest::replacements`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) replacements: Option<u32>,
    /// True from a `REBUILD` until its repair has ended.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_repair_due: bool,
    /// True if an admin has given it to its owner, who then needn't be one.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_delegated: bool,
    /// The types that columns had before a replacement made them wider. Its table may still have them.
    pub(crate) narrower: Vec<(String, ColumnType)>,
    /// The columns that it got after it had copied rows. It repairs its table at each start, until that has no difference.
    pub(crate) late_columns: Vec<String>,
    /// False if release 0.5 has created it, and the certificate of its database has never passed a check.
    pub(crate) verifies_tls: bool,
    /// False if release 0.5 has created it. Its lake is then a history by default, also of rows with a key.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) upserts_keys: bool,
}

impl SinkDetails {
    pub(crate) fn needs_repair(&self) -> bool {
        self.is_repair_due || !self.late_columns.is_empty()
    }

    /// Ends its requests, once the target is right.
    pub(crate) fn settle(&mut self) {
        (self.earlier, self.switched_at, self.late_columns) = Default::default();
        self.is_repair_due = false;
    }
}

/// The topic of a dropped view.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Leftover {
    pub(crate) id: String,
    /// The sum of its next offsets when the view was dropped.
    pub(crate) end: i64,
}

/// Defines a method that returns a part of some kinds, and one that lets the caller change it.
macro_rules! part {
    ($get:ident, $change:ident: $part:ty = $kinds:pat => $found:ident) => {
        pub(crate) fn $get(&self) -> Option<&$part> {
            match &self.details {
                $kinds => Some($found),
                _ => None,
            }
        }

        pub(crate) fn $change(&mut self) -> Option<&mut $part> {
            match &mut self.details {
                $kinds => Some($found),
                _ => None,
            }
        }
    };
}

impl Definition {
    part!(topic, topic_mut: TopicDetails = Details::Source(it) | Details::Table(it) => it);
    part!(view, view_mut: ViewDetails = Details::View(it) => it);
    part!(sink, sink_mut: SinkDetails = Details::Sink(it) => it);
    part!(query, query_mut: QueryDetails = Details::View(ViewDetails { query, .. }) | Details::Insert(InsertDetails { query, .. }) => query);
    part!(expansion, expansion_mut: Expansion = Details::PlainView(expansion)
        | Details::View(ViewDetails { query: QueryDetails { expansion, .. }, .. })
        | Details::Insert(InsertDetails { query: QueryDetails { expansion, .. }, .. }) => expansion);

    /// What statements call it.
    pub(crate) fn kind(&self) -> ObjectKind {
        match self.details {
            Details::Source(_)
            | Details::Connector {
                is_source: true, ..
            } => ObjectKind::Source,
            Details::Table(_) => ObjectKind::Table,
            Details::View(_)
            | Details::Trial { .. }
            | Details::Replacement { .. }
            | Details::Unreadable { .. } => ObjectKind::View,
            Details::PlainView(_) | Details::Function | Details::Leftover(_) => {
                ObjectKind::PlainView
            }
            Details::Insert(_) => ObjectKind::Insert,
            Details::Sink(_) | Details::Connector { .. } => ObjectKind::Sink,
        }
    }

    pub(crate) fn is_inferred(&self) -> bool {
        self.topic().is_some_and(|it| it.is_inferred)
    }

    /// This source or table, with the columns that a user has declared.
    pub(crate) fn declared(mut self) -> Self {
        if let Some(topic) = self.topic_mut() {
            topic.is_inferred = false;
        }
        self
    }

    pub(crate) fn own_topic(&self) -> Option<&str> {
        self.topic()?.own_topic.as_deref()
    }

    /// This source or table, with the id of the topic that its `DROP` deletes.
    pub(crate) fn with_own_topic(mut self, id: Option<String>) -> Self {
        if let Some(topic) = self.topic_mut() {
            topic.own_topic = id;
        }
        self
    }

    /// The source or table that an `INSERT` writes to.
    pub(crate) fn writes(&self) -> Option<&str> {
        match &self.details {
            Details::Insert(insert) => Some(&insert.writes),
            Details::Unreadable { writes, .. } => writes.as_deref(),
            _ => None,
        }
    }

    /// See [`Expansion::views`].
    pub(crate) fn views(&self) -> &[String] {
        match &self.details {
            Details::Unreadable { views, .. } => views,
            _ => self.expansion().map_or(&[], |it| &it.views),
        }
    }

    /// See [`Expansion::functions`].
    pub(crate) fn functions(&self) -> &BTreeMap<String, String> {
        const NONE: &BTreeMap<String, String> = &BTreeMap::new();
        self.expansion().map_or(NONE, |it| &it.functions)
    }

    /// See [`Expansion::heirs`].
    pub(crate) fn heirs(&self) -> &Heirs {
        const NONE: &Heirs = &Heirs::new();
        self.expansion().map_or(NONE, |it| &it.heirs)
    }

    pub(crate) fn is_on_flink(&self) -> bool {
        match self.details {
            Details::View(ViewDetails { is_on_flink, .. })
            | Details::Replacement { is_on_flink, .. } => is_on_flink,
            Details::Trial { .. } => true,
            _ => false,
        }
    }

    pub(crate) fn stores_sources(&self) -> bool {
        self.view().is_some_and(|it| it.stores_sources)
    }

    pub(crate) fn has_retention(&self) -> bool {
        self.view().is_some_and(|it| it.has_retention)
    }

    pub(crate) fn has_late_topic(&self) -> bool {
        self.query().is_some_and(|it| it.has_late_topic)
    }

    pub(crate) fn calls_services(&self) -> bool {
        matches!(&self.details, Details::Insert(it) if it.calls_services)
    }

    pub(crate) fn file(&self) -> Option<&Path> {
        self.sink()?.file.as_deref()
    }

    pub(crate) fn home(&self) -> Option<&Home> {
        self.sink()?.home.as_ref()
    }

    pub(crate) fn trial(&self) -> Option<&FlinkTrial> {
        match &self.details {
            Details::Trial { trial } => Some(trial),
            _ => None,
        }
    }

    pub(crate) fn role(&self) -> Option<&Role> {
        match &self.details {
            Details::Replacement { role, .. } => Some(role),
            _ => None,
        }
    }

    pub(crate) fn unreadable(&self) -> Option<&StoredValueError> {
        match &self.details {
            Details::Unreadable { cause, .. } => Some(cause),
            _ => None,
        }
    }
}
