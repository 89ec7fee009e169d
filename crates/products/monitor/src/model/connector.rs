//! A connector and its tasks. No text here contains a secret of its configuration.

use mainstem_problem::Problem;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Flaws, Reconciled};
use crate::Metric;

/// Figures are null where Connect doesn't report them. Apache Kafka Connect reports none.
#[derive(Clone, Debug, Default, PartialEq, Serialize, JsonSchema)]
pub struct Connector {
    pub name: String,
    pub class: String,
    pub kind: ConnectorKind,
    /// Failed or retrying as soon as one task is.
    pub state: ConnectorState,
    /// The connector's own error, or else the first error of a task.
    pub error: Option<String>,
    /// The problems of its running tasks. Apache Kafka Connect doesn't report them.
    #[serde(skip)]
    pub problems: Vec<Problem>,
    pub tasks: Vec<ConnectorTask>,
    /// The topics that a sink reads or a source writes.
    pub topics: Vec<String>,
    /// The external system, such as a file or the URL of a database.
    pub target: Option<String>,
    /// The consumer group of a sink.
    pub group: Option<String>,
    /// Records read per second.
    pub in_rate: Option<f64>,
    /// Records written per second.
    pub out_rate: Option<f64>,
    /// Records that a sink hasn't stored yet.
    pub lag: Option<u64>,
    pub guarantee: Option<String>,
    /// The time of the last commit of any task.
    pub committed_at_ms: Option<i64>,
    /// Bad records since the tasks started.
    pub dead_letters: Option<u64>,
    /// Bad records per second.
    pub dead_letter_rate: Option<f64>,
    pub dead_letter_topic: Option<String>,
    /// Dead letters that are neither redriven nor dismissed.
    pub letters_waiting: Option<u64>,
    /// Null unless `reconcile.interval.ms` has led to a comparison.
    pub reconciled: Option<Reconciled>,
    pub warnings: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, JsonSchema)]
pub struct ConnectorTask {
    pub id: u64,
    pub state: ConnectorState,
    pub worker: Option<String>,
    pub error: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ConnectorKind {
    Source,
    Sink,
    #[default]
    Unknown,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ConnectorState {
    Running,
    /// It runs, but its last attempt failed.
    Retrying,
    Restarting,
    Paused,
    Stopped,
    Failed,
    /// No worker runs it.
    #[default]
    Unassigned,
}

impl ConnectorState {
    /// `None` if it rests on purpose.
    pub fn is_up(self) -> Option<bool> {
        (!matches!(self, Self::Paused | Self::Stopped)).then_some(self == Self::Running)
    }
}

impl Connector {
    pub fn flaws(&self) -> Flaws {
        Flaws {
            differences: self.reconciled.as_ref().map(|it| it.differences),
            has_warning: self.state == ConnectorState::Running && self.error.is_some(),
            letters_waiting: self.letters_waiting,
        }
    }

    /// The figures for time series and alerts. A paused connector counts as up.
    pub fn samples(&self) -> impl Iterator<Item = (Metric, &str, f64)> {
        let up = f64::from(self.state.is_up().unwrap_or(true));
        let [differences, unchecked, problem, letters] = self.flaws().figures();
        [
            (Metric::ConnectorUp, Some(up)),
            (Metric::ConnectorDifferences, differences),
            (Metric::ConnectorUnchecked, unchecked),
            (Metric::ConnectorProblem, problem),
            (Metric::ConnectorLettersWaiting, letters),
            (Metric::ConnectorIn, self.in_rate),
            (Metric::ConnectorOut, self.out_rate),
            (Metric::ConnectorDeadLetters, self.dead_letter_rate),
        ]
        .into_iter()
        .filter_map(|(metric, value)| Some((metric, self.name.as_str(), value?)))
    }
}
