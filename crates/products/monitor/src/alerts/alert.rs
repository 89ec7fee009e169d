//! An alert: one rule that holds for one subject.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Metric, SubjectKind};

/// How urgent an alert is.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// Nobody has to act.
    Info,
    /// Somebody should look today.
    #[default]
    Warning,
    /// Data is at risk, or has stopped flowing.
    Critical,
}

/// The stage of an alert.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum AlertState {
    /// The condition has held for as long as the rule requires.
    Firing,
    /// The condition holds, but not yet for long enough. Nobody is notified.
    Pending,
    /// The alert fired and has ended.
    Resolved,
}

/// One rule that holds for one subject.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Alert {
    /// The name of the rule.
    pub rule: String,
    /// The figure that the rule watches.
    pub metric: Metric,
    /// How urgent it is.
    pub severity: Severity,
    /// Its stage.
    pub state: AlertState,
    /// The kind of the subject.
    pub kind: SubjectKind,
    /// The name of the topic, group, job, connector or node. Empty for the cluster.
    pub subject: String,
    /// The problem, in one sentence.
    pub summary: String,
    /// The next step. Commands are in backticks.
    pub remedy: String,
    /// The latest value that met the condition.
    pub value: f64,
    /// The labels of the rule.
    pub labels: BTreeMap<String, String>,
    /// When the condition began to hold.
    pub since_ms: i64,
    /// When the alert began to fire.
    pub fired_ms: Option<i64>,
    /// When it ended.
    pub resolved_ms: Option<i64>,
    /// When the damage happens, if the metric counts down to it.
    pub deadline_ms: Option<i64>,
    /// The end of the silence that covers it.
    pub silenced_until_ms: Option<i64>,
    /// The latest delivery to each receiver.
    pub notified: Vec<AlertReceipt>,
}

/// The result of a delivery.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AlertReceipt {
    /// `log`, or the number and host of a webhook.
    pub receiver: String,
    /// When the attempt ended.
    pub at_ms: i64,
    /// The state that was sent.
    pub state: AlertState,
    /// Why the attempt failed.
    pub error: Option<String>,
    /// True if another node had to send it. Only the saved state has such receipts.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schemars(skip)]
    pub is_assumed: bool,
}

impl Severity {
    /// The name in rules and labels.
    pub fn name(self) -> &'static str {
        match self {
            Self::Info => "info",
            Self::Warning => "warning",
            Self::Critical => "critical",
        }
    }
}

impl Alert {
    /// False if it is silenced or only informs.
    pub fn needs_attention(&self) -> bool {
        self.severity > Severity::Info && self.silenced_until_ms.is_none()
    }

    pub(super) fn receipt(&self, receiver: &str) -> Option<&AlertReceipt> {
        self.notified.iter().find(|it| it.receiver == receiver)
    }

    /// Replaces the receipt of the same receiver.
    pub(super) fn set_receipt(&mut self, receipt: AlertReceipt) {
        self.notified.retain(|it| it.receiver != receipt.receiver);
        self.notified.push(receipt);
    }

    /// A copy with only the deliveries that this process made.
    pub(super) fn shown(&self) -> Self {
        let mut shown = self.clone();
        shown.notified.retain(|receipt| !receipt.is_assumed);
        shown
    }

    /// Sorts the worst alert first.
    pub(super) fn rank(&self) -> impl Ord + use<> {
        let deadline_ms = self.deadline_ms.unwrap_or(i64::MAX);
        (
            self.silenced_until_ms.is_some(),
            self.state,
            Reverse(self.severity),
            deadline_ms,
            self.since_ms,
        )
    }
}
