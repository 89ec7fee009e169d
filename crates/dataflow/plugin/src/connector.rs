//! The description of a connector. Validation, the REST API and the docs are generated from it.

use crate::Pending;
use crate::context::Context;
use crate::error::InvalidOption;
use crate::far_end::FarEnd;
use crate::options::{Config, OptionDef};
use crate::sink::Sink;
use crate::source::{Source, SourceOffset};
use crate::trial::{Sample, Tried};

/// A class of connector. It gets no further field, because users' code names them all: see [`Extras`].
pub struct Connector {
    /// The name of the Java class that users know.
    pub class: &'static str,
    /// A short name, such as `file-sink`. It works as `connector.class`, and names the page in the docs.
    pub alias: &'static str,
    /// The page in the docs, as Markdown that starts with a `# Title`. The table of options follows it.
    pub readme: &'static str,
    pub options: &'static [OptionDef],
    /// Checks what the table can't express, without I/O. It is called only if each option is valid by itself.
    pub check: fn(&Config) -> Result<(), InvalidOption>,
    /// How many tasks are of use. `tasks.max` may lower this.
    pub tasks_max: fn(&Config) -> usize,
    /// The file or directory that it reads or writes on its worker's machine. In a cluster, its tasks stay on that machine.
    pub local_path: fn(&Config) -> Option<String>,
    pub guarantee: fn(&Config) -> Guarantee,
    /// Without it, a trial covers only the converters and transforms of a sink.
    pub trial: Option<Trial>,
    pub direction: Direction,
}

/// What only some connectors can do. End a value with `..Extras::NONE`, so that it survives a new field.
#[derive(Clone, Copy)]
pub struct Extras {
    /// Ends what a source holds in the other system, such as a session. The runtime calls it when no task runs: before it deletes the connector,
    /// and before it removes offsets.
    pub release: Option<Release>,
    /// Removes what a source has created in the other system, such as a replication slot. Only `DROP SOURCE` calls it.
    pub discard: Option<Release>,
    /// The same for a connector that a user deletes. Its offsets stay, so that a new one with its name notices the gap.
    pub delete: Option<Release>,
    /// Without it, `reconcile` can't tell whether a copy is right.
    pub far_end: Option<FarEnd>,
    /// A redrive leaves out the dead letters whose row has a newer record.
    pub row_key: RowKey,
    /// True for a sink that [takes parts](crate::Sink::takes_parts). With several tasks, its status says that it splits transactions.
    pub applies_transactions: bool,
    /// True if its database is on another machine, and has a certificate that passes verification.
    pub has_trusted_certificate: fn(Context) -> futures::future::BoxFuture<'static, bool>,
}

impl Extras {
    pub const NONE: Self = Self {
        release: None,
        discard: None,
        delete: None,
        far_end: None,
        row_key: |_, _| None,
        applies_transactions: false,
        has_trusted_certificate: |_| Box::pin(std::future::ready(false)),
    };
}

/// How a class of connector is tried.
#[derive(Clone, Copy)]
pub struct Trial {
    /// Tells the user what the trial covers, and what it doesn't.
    pub scope: &'static str,
    pub run: fn(Context, Sample) -> Pending<'static, Tried>,
}

/// Gets the offsets that are about to be removed. An error becomes a warning, so it should say what is left.
pub type Release = fn(Context, Vec<SourceOffset>) -> Pending<'static, ()>;

/// If a record of a topic replaces earlier ones: the fields of its value that name its row, or none for the record key. The topic is `None` if a
/// transform may rename it. Then the result must hold for every topic.
pub type RowKey = fn(&Config, Option<&str>) -> Option<Vec<String>>;

/// How to start a task.
pub enum Direction {
    /// Gets all committed offsets of the connector.
    Source(fn(Context, Vec<SourceOffset>) -> Pending<'static, Box<dyn Source>>),
    Sink(fn(Context) -> Pending<'static, Box<dyn Sink>>),
}

/// What a crash can do to the records of a connector. None of them loses records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Guarantee {
    ExactlyOnce,
    /// Writes may be repeated, but the result is the same.
    EffectivelyOnce,
    AtLeastOnce,
}

impl Guarantee {
    pub fn name(self) -> &'static str {
        match self {
            Self::ExactlyOnce => "exactly once",
            Self::EffectivelyOnce => "effectively once",
            Self::AtLeastOnce => "at least once",
        }
    }
}
