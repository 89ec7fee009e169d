//! A valid rule: its condition, and the words of its alerts.

use schemars::JsonSchema;
use serde::Serialize;

use super::authors::Stop;
use super::limits::NAME_BYTES;
use super::pattern::matches;
use super::{Alert, AlertState, Observation, RuleDefinition, Severity, quantity};
use crate::{Metric, SubjectKind, Unit};

/// Every notification has these labels.
const RESERVED_LABELS: [&str; 4] = ["alertname", "severity", "kind", "subject"];

/// Where a rule was written. A later origin overrides an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum RuleOrigin {
    /// It is built in.
    Default,
    /// In the rules file.
    File,
    /// In the cluster, by the console or the command line.
    Stored,
}

/// Why a definition isn't a rule.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RuleError {
    /// The name isn't valid.
    Name,
    /// The name appears twice in a file.
    Duplicate,
    /// A new rule has no metric.
    NoMetric,
    /// A rule on records has the keys of a rule on a metric, or lacks its topic.
    Topic,
    /// The definition seems to change a rule, but its name has a typo.
    Misspelled(String),
    /// There is no threshold, or there are two.
    Threshold,
    /// A quantity can't be read.
    Quantity {
        /// The quantity.
        text: String,
        /// Valid quantities.
        examples: &'static str,
    },
    /// The name of a label isn't valid.
    Label(String),
    /// `regular_only` is set for other subjects than topics.
    NotTopics,
}

impl RuleError {
    /// What is wrong.
    pub fn cause(&self) -> String {
        match self {
            Self::Name => format!("a name starts with a letter or digit, and has at most {NAME_BYTES} letters, digits, \"-\", \"_\" and \".\""),
            Self::Duplicate => "the file has two rules with this name".to_owned(),
            Self::NoMetric => "a new rule needs the key \"metric\"".to_owned(),
            Self::Topic => "to raise an alert from records, name one \"topic\", without \"metric\" and \"subject\"".to_owned(),
            Self::Misspelled(_) => "there is no such rule to change".to_owned(),
            Self::Threshold => "a rule needs either \"above\" or \"below\"".to_owned(),
            Self::Quantity { text, .. } => format!("{text:?} isn't valid here"),
            Self::Label(name) => format!("{name:?} can't be a label"),
            Self::NotTopics => "\"regular_only\" needs a metric of topics".to_owned(),
        }
    }

    /// What to do, unless the cause says it.
    pub fn remedy(&self) -> Option<String> {
        Some(match self {
            Self::Duplicate => "rename one".to_owned(),
            Self::Misspelled(near) => format!("did you mean {near:?}?"),
            Self::Quantity { examples, .. } => format!("write {examples}"),
            Self::Label(_) => {
                format!("use letters, digits and \"_\", and none of {RESERVED_LABELS:?}")
            }
            _ => return None,
        })
    }
}

impl std::fmt::Display for RuleError {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.remedy() {
            Some(remedy) => write!(out, "{}; {remedy}", self.cause()),
            None => out.write_str(&self.cause()),
        }
    }
}

/// A rule with all overrides applied.
#[derive(Clone, Debug, Serialize, JsonSchema)]
#[schemars(rename = "AlertRule")]
pub struct Rule {
    /// Its name.
    pub name: String,
    /// The figure that it watches.
    pub metric: Metric,
    /// How urgent its alerts are.
    pub severity: Severity,
    /// Whether it is evaluated.
    pub enabled: bool,
    /// The condition in words, such as `above 5m for 2m`. If the rule has stopped, it also says why.
    pub condition: String,
    /// Where it was written, and then changed.
    pub origins: Vec<RuleOrigin>,
    /// Its keys.
    pub definition: RuleDefinition,
    #[serde(skip)]
    threshold: f64,
    #[serde(skip)]
    pub(super) for_ms: i64,
    #[serde(skip)]
    pub(super) regular_only: bool,
    #[serde(skip)]
    pub(super) stop: Option<Stop>,
}

impl Rule {
    pub(super) fn new(
        definition: RuleDefinition,
        origins: Vec<RuleOrigin>,
    ) -> Result<Self, RuleError> {
        check_names(&definition)?;
        let metric = match (definition.metric, &definition.topic, &definition.subject) {
            (None | Some(Metric::NewRecords), Some(topic), None)
                if !topic.is_empty() && !topic.contains('*') =>
            {
                Metric::NewRecords
            }
            (_, Some(_), _) | (Some(Metric::NewRecords), ..) => return Err(RuleError::Topic),
            (metric, None, _) => metric.ok_or(RuleError::NoMetric)?,
        };
        let (side, threshold) = match (definition.above.as_deref(), definition.below.as_deref()) {
            (Some(above), None) => ("above", above),
            (None, Some(below)) => ("below", below),
            (None, None) if metric == Metric::NewRecords => ("above", "0"),
            _ => return Err(RuleError::Threshold),
        };
        let hold = definition.hold.as_deref().unwrap_or("0s");
        let for_ms = (quantity::parse(hold, Unit::Seconds)? * 1e3) as i64;
        let regular_only = definition.regular_only.unwrap_or(false);
        if regular_only && metric.kind() != SubjectKind::Topic {
            return Err(RuleError::NotTopics);
        }
        Ok(Self {
            name: definition.name.clone(),
            metric,
            severity: definition.severity.unwrap_or_default(),
            enabled: definition.enabled.unwrap_or(true),
            condition: match for_ms {
                0 => format!("{side} {threshold}"),
                _ => format!("{side} {threshold} for {hold}"),
            },
            origins,
            threshold: quantity::parse(threshold, metric.unit())?,
            for_ms,
            regular_only,
            stop: None,
            definition,
        })
    }

    /// How far the value is past the threshold.
    pub(super) fn excess(&self, value: f64) -> f64 {
        match self.definition.below {
            Some(_) => self.threshold - value,
            None => value - self.threshold,
        }
    }

    pub(super) fn is_breached_by(&self, value: f64) -> bool {
        self.excess(value) > 0.0
    }

    pub(super) fn watches(&self, subject: &str) -> bool {
        let fits = |pattern: &String| matches(pattern, subject);
        let only = self.definition.topic.as_ref();
        only.or(self.definition.subject.as_ref()).is_none_or(fits)
            && !self.definition.except.iter().flatten().any(fits)
    }

    /// Whether an alert still belongs to the rule, which may have been edited.
    pub(super) fn covers(&self, alert: &Alert) -> bool {
        alert.metric == self.metric && self.watches(&alert.subject)
    }

    /// A new pending alert.
    pub(super) fn alert(&self, subject: &str, value: f64, seen: &Observation) -> Alert {
        let now_ms = seen.at_ms;
        let shown = quantity::show(value, self.metric.unit());
        let summary = match self.definition.summary.as_deref() {
            None | Some("") if subject.is_empty() => format!("{} is {shown}.", self.metric.name()),
            None | Some("") => format!("{} of {subject} is {shown}.", self.metric.name()),
            Some(summary) => summary
                .replace("{value}", &shown)
                .replace("{subject}", subject),
        };
        let summary = match seen.newest(self) {
            Some(fields) => fields.fill(&summary),
            None => summary,
        };
        let remedy = self.definition.remedy.as_deref().unwrap_or_default();
        Alert {
            rule: self.name.clone(),
            metric: self.metric,
            severity: self.severity,
            state: AlertState::Pending,
            kind: self.metric.kind(),
            subject: subject.to_owned(),
            summary,
            remedy: remedy.replace("{subject}", &shell_word(subject)),
            value,
            labels: self.definition.labels.clone().unwrap_or_default(),
            since_ms: now_ms,
            fired_ms: None,
            resolved_ms: None,
            deadline_ms: (self.metric == Metric::LostInSeconds)
                .then(|| now_ms.saturating_add((value * 1e3) as i64)),
            silenced_until_ms: None,
            notified: Vec::new(),
        }
    }
}

fn check_names(definition: &RuleDefinition) -> Result<(), RuleError> {
    let is_name = |name: &str, marks: &str| {
        name.len() <= NAME_BYTES
            && name.starts_with(|c: char| c.is_ascii_alphanumeric())
            && name
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || marks.contains(c))
    };
    if !is_name(&definition.name, "-_.") {
        return Err(RuleError::Name);
    }
    let mut labels = definition.labels.iter().flatten().map(|(name, _)| name);
    match labels.find(|name| !is_name(name, "_") || RESERVED_LABELS.contains(&name.as_str())) {
        Some(name) => Err(RuleError::Label(name.clone())),
        None => Ok(()),
    }
}

/// People paste the commands in remedies, and any client can name a group `$(reboot)`. A backtick would end the command early.
fn shell_word(name: &str) -> String {
    match name
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
    {
        true => name.to_owned(),
        false => format!(
            "'{}'",
            name.replace('\'', r"'\''").replace('`', r"'$'\x60''")
        ),
    }
}
