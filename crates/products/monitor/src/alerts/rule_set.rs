//! All rules: the defaults, then the rules file, then the stored rules.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use mainstem_sql::Owners;
use mainstem_stdx::nearest;
use serde::Deserialize;
use serde_saphyr::Spanned;

use super::authors::{Authors, admit};
use super::observation::Observation;
use super::{Alert, Rule, RuleDefinition, RuleError, RuleOrigin, Silence, silence};
use crate::yaml::{self, YamlError};

/// Why a rules file can't be used.
#[derive(Debug, thiserror::Error)]
pub enum RulesFileError {
    /// The file can't be read.
    #[error("can't read {}: {}", .0.display(), .1)]
    Read(PathBuf, std::io::Error),
    /// The file has a mistake.
    #[error("{}, {}", .0.display(), .1)]
    Invalid(PathBuf, YamlError),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RulesFile {
    /// False disables the default rules.
    defaults: Option<bool>,
    #[serde(default)]
    rules: Vec<Spanned<RuleDefinition>>,
}

/// Rules with distinct names. The default has the built-in rules.
#[derive(Clone, Debug)]
pub struct RuleSet(Vec<Rule>);

impl Default for RuleSet {
    fn default() -> Self {
        Self(Vec::new())
            .with_yaml(include_str!("defaults.yaml"), RuleOrigin::Default)
            .expect("the default rules are valid")
    }
}

impl RuleSet {
    /// The default rules, and those of a file.
    pub fn load(file: Option<&Path>) -> Result<Self, RulesFileError> {
        let Some(path) = file else {
            return Ok(Self::default());
        };
        let text = std::fs::File::open(path)
            .and_then(mainstem_stdx::text::read)
            .map_err(|cause| RulesFileError::Read(path.to_owned(), cause))?;
        Self::default()
            .with_yaml(&text, RuleOrigin::File)
            .map_err(|cause| RulesFileError::Invalid(path.to_owned(), cause))
    }

    pub(super) fn with_yaml(mut self, text: &str, origin: RuleOrigin) -> Result<Self, YamlError> {
        let file: RulesFile = yaml::parse(text)?;
        if file.defaults == Some(false) {
            for rule in &mut self.0 {
                rule.enabled = false;
                rule.definition.enabled = Some(false);
            }
        }
        let mut names = BTreeSet::new();
        for rule in file.rules {
            let (line, name) = (rule.referenced.line(), rule.value.name.clone());
            let added = match names.insert(name.clone()) {
                true => self.add(rule.value, origin),
                false => Err(RuleError::Duplicate),
            };
            added.map_err(|error| YamlError {
                line,
                message: format!("rule {name:?}: {error}"),
            })?;
        }
        Ok(self)
    }

    /// Adds stored rules. It skips invalid ones, such as a change to a rule of another process's file.
    pub fn with_stored(mut self, stored: Vec<RuleDefinition>) -> Self {
        for definition in stored {
            let rule = definition.name.clone();
            if let Err(error) = self.add(definition, RuleOrigin::Stored) {
                tracing::warn!(rule, %error, "skipped a stored alert rule");
            }
        }
        self
    }

    /// Adds a rule, or changes the one with the same name.
    pub fn add(&mut self, definition: RuleDefinition, origin: RuleOrigin) -> Result<(), RuleError> {
        if let Some(base) = self.0.iter_mut().find(|rule| rule.name == definition.name) {
            let origins = [base.origins.as_slice(), &[origin]].concat();
            *base = Rule::new(definition.over(base.definition.clone()), origins)?;
            return Ok(());
        }
        if definition.metric.is_none()
            && definition.topic.is_none()
            && let Some(near) = nearest(
                &definition.name,
                self.0.iter().map(|rule| rule.name.as_str()),
            )
        {
            return Err(RuleError::Misspelled(near.to_owned()));
        }
        self.0.push(Rule::new(definition, vec![origin])?);
        Ok(())
    }

    /// The rules, including disabled ones.
    pub fn all(&self) -> &[Rule] {
        &self.0
    }

    pub(super) fn enabled(&self) -> impl Iterator<Item = &Rule> {
        self.0.iter().filter(|rule| rule.enabled)
    }

    /// Stops the rules on records whose authors may not read them, and lets the others continue.
    pub(super) fn check_authors(&mut self, owners: &Owners, authors: &Authors) {
        for rule in self.0.iter_mut().filter(|rule| rule.enabled) {
            let reading = authors.get(&rule.name).zip(rule.definition.topic.as_ref());
            let stop = reading.and_then(|(author, topic)| admit(owners, author, topic).err());
            match &stop {
                _ if stop == rule.stop => {}
                Some(stop) => {
                    let cause = stop.to_string();
                    tracing::warn!(rule = rule.name, cause, "an alert rule has stopped");
                }
                None => tracing::info!(rule = rule.name, "an alert rule continues"),
            }
            rule.stop = stop;
        }
    }

    /// For people: the condition of a stopped rule says why it doesn't fire.
    pub(super) fn explained(mut self) -> Self {
        for rule in &mut self.0 {
            if let Some(stop) = &rule.stop {
                rule.condition = format!("{} (stopped: {stop})", rule.condition);
            }
        }
        self
    }

    /// The conditions that hold at one moment, worst first. Without a past, it ignores `for` and skips rules with `regular_only`.
    pub fn check(&self, seen: &Observation, silences: &[Silence]) -> Vec<Alert> {
        let mut alerts = Vec::new();
        for rule in self.enabled().filter(|rule| !rule.regular_only) {
            for (subject, value) in seen.breaches(rule) {
                let alert = rule.alert(subject, value, seen);
                alerts.push(Alert {
                    silenced_until_ms: silence::until(silences, &alert, seen.at_ms),
                    ..alert
                });
            }
        }
        alerts.sort_by_key(Alert::rank);
        alerts
    }
}
