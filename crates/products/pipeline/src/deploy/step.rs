//! One change of a cluster. A step that is cut short leaves a state that the next plan completes.

use std::fmt;

use mainstem_client::{ConfigChange, NewTopic};
use mainstem_monitor::alerts::RuleDefinition;
use mainstem_sql::{Defined, ReplacedDefinition};
use serde::Serialize;

use super::manifest::{Properties, SchemaSpec};

#[derive(Clone, Debug, Serialize)]
pub struct Step {
    pub action: Action,
    /// Such as `topic` or `view`.
    pub kind: &'static str,
    pub name: String,
    /// What changes, and why. They contain no secrets.
    pub details: Vec<String>,
    /// The step undoes a change that was made outside the files.
    pub is_drift: bool,
    #[serde(skip)]
    pub(super) operation: Operation,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Action {
    Create,
    Change,
    Delete,
    /// The pipeline becomes the owner of something that exists.
    Adopt,
    /// It stays in the cluster, without an owner.
    Keep,
}

/// The request behind a step. The step's name says what it applies to.
#[derive(Clone, Debug)]
pub(super) enum Operation {
    /// Only the pipeline's record changes.
    Record,
    CreateTopic(NewTopic),
    AlterTopic(Vec<ConfigChange>),
    AddPartitions(i32),
    DeleteTopic,
    PutSchema(SchemaSpec),
    DeleteSubject,
    Define(Box<Defined>),
    /// Gives a definition a new version while the old one serves. The first step of a switch does that for all of them.
    Redefine(Box<Defined>, Option<Switch>),
    /// Gives a source more columns, and lets its readers go on. See `Observed::extended` for the flag.
    Extend(Box<Defined>, bool),
    /// Removes a definition if it exists, and then its job's state.
    Undefine,
    PutConnector(Properties),
    DeleteConnector,
    PutAlert(Box<RuleDefinition>),
    DeleteAlert,
}

/// A replacement of several definitions at once.
#[derive(Clone, Debug)]
pub(super) struct Switch {
    /// Those whose statements have changed.
    pub(super) changed: Vec<Defined>,
    pub(super) planned: Vec<ReplacedDefinition>,
}

impl Step {
    /// The topics that it deletes, also to create them again.
    pub(super) fn deleted_topics(&self) -> Vec<&str> {
        match &self.operation {
            Operation::DeleteTopic => vec![&self.name],
            Operation::Redefine(_, Some(switch)) => {
                Vec::from_iter(switch.planned.iter().filter_map(|it| it.renewed.as_deref()))
            }
            _ => Vec::new(),
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = match self.action {
            Action::Create => "create",
            Action::Change => "change",
            Action::Delete => "delete",
            Action::Adopt => "adopt",
            Action::Keep => "keep",
        };
        write!(out, "{verb} {} {}", self.kind, self.name)
    }
}
