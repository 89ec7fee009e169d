//! A rule as people write it, in a file or in the console.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Severity;
use crate::Metric;

/// A rule. If an earlier rule has the same name, this one changes only the keys that it has.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RuleDefinition {
    /// Letters, digits, `-`, `_` and `.`.
    pub name: String,
    /// The figure to watch.
    pub metric: Option<Metric>,
    /// In place of a metric: a topic whose records raise the alert. The summary may contain the newest record's fields, such as `{page}`.
    pub topic: Option<String>,
    /// The subjects to watch; all by default. `*` stands for any text.
    pub subject: Option<String>,
    /// Patterns of subjects to skip.
    pub except: Option<Vec<String>>,
    /// The upper threshold, such as `5m`, `85%`, `10GiB` or `100/s`.
    pub above: Option<String>,
    /// The lower threshold.
    pub below: Option<String>,
    /// How long the condition must hold, such as `2m`. By default the alert fires at once.
    #[serde(rename = "for")]
    pub hold: Option<String>,
    /// Watch only topics that got a record every minute for a quarter of an hour.
    pub regular_only: Option<bool>,
    /// `warning` by default.
    pub severity: Option<Severity>,
    /// Labels for the receivers.
    pub labels: Option<BTreeMap<String, String>>,
    /// The problem, in one sentence. It may contain `{subject}` and `{value}`.
    pub summary: Option<String>,
    /// The next step. It may contain `{subject}`, which is quoted for a shell.
    pub remedy: Option<String>,
    /// True by default.
    pub enabled: Option<bool>,
}

impl RuleDefinition {
    /// Takes the missing keys from `base`.
    pub fn over(self, base: Self) -> Self {
        let (above, below) = match (self.above, self.below) {
            (None, None) => (base.above, base.below),
            own => own,
        };
        Self {
            name: self.name,
            metric: self.metric.or(base.metric),
            topic: self.topic.or(base.topic),
            subject: self.subject.or(base.subject),
            except: self.except.or(base.except),
            above,
            below,
            hold: self.hold.or(base.hold),
            regular_only: self.regular_only.or(base.regular_only),
            severity: self.severity.or(base.severity),
            labels: self.labels.or(base.labels),
            summary: self.summary.or(base.summary),
            remedy: self.remedy.or(base.remedy),
            enabled: self.enabled.or(base.enabled),
        }
    }
}
