//! What `status` and `doctor` share: a problem with its remedy, the alert rules, and the exit code.

use mainstem_client::Cluster;
use mainstem_monitor::Snapshot;
use mainstem_monitor::alerts::{
    Alert, AlertGroup, Observation, RuleSet, RuleStore, Severity, StoreError, group_by_cause,
};
use mainstem_terminal::streams::{printable, stdout_is_terminal};
use serde::Serialize;

use crate::cli::Global;
use crate::failure::Failure;
use crate::limits::EFFECTS_SHOWN;
use crate::output::{counted, say};

#[derive(Serialize)]
pub(super) struct Finding {
    pub(super) severity: Severity,
    /// The name of the check or alert rule.
    pub(super) check: String,
    pub(super) subject: String,
    pub(super) summary: String,
    /// Commands are in backticks.
    pub(super) remedy: String,
    /// The findings that this one has caused. They don't count as problems of their own.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) effects: Vec<Self>,
}

impl Finding {
    /// A check that fails must not hide the findings of the others.
    pub(super) fn unchecked(what: &str, failure: Failure) -> Self {
        let (message, hint, _) = failure.parts();
        let cause = message.unwrap_or_default();
        Self {
            severity: Severity::Warning,
            check: "unchecked".to_owned(),
            subject: what.to_owned(),
            summary: format!("The {what} can't be checked: {cause}."),
            remedy: hint.unwrap_or_default(),
            effects: Vec::new(),
        }
    }

    /// A check that wasn't expected to work. It is no problem, but the verdict names it.
    pub(super) fn skipped(what: &str, failure: Failure) -> Self {
        Self {
            severity: Severity::Info,
            ..Self::unchecked(what, failure)
        }
    }

    pub(super) fn is_skipped(&self) -> bool {
        self.check == "unchecked" && !self.is_problem()
    }

    pub(super) fn is_problem(&self) -> bool {
        self.severity > Severity::Info
    }

    /// Adds the user's cluster to the commands in the remedy.
    pub(super) fn for_user(self, global: &Global) -> Self {
        let parts = self.remedy.split('`');
        let parts: Vec<_> = parts
            .map(|part| crate::paste::for_user(global, part))
            .collect();
        Self {
            remedy: parts.join("`"),
            effects: self
                .effects
                .into_iter()
                .map(|it| it.for_user(global))
                .collect(),
            ..self
        }
    }

    /// The summary, and below it the remedy and the effects. A terminal gets only the first effects.
    pub(super) fn text(&self) -> String {
        let (severity, check) = (self.severity.name(), printable(&self.check));
        let (summary, remedy) = (printable(&self.summary), printable(&self.remedy));
        let lines = format!("{severity:<9} {summary} [{check}]\n{:<9} {remedy}", "");
        let shown = if stdout_is_terminal() {
            EFFECTS_SHOWN
        } else {
            usize::MAX
        };
        let effects = self.effects.iter().take(shown);
        let effects =
            effects.map(|it| format!("{} [{}]", printable(&it.summary), printable(&it.check)));
        let omitted = self.effects.len().saturating_sub(shown);
        let effects = effects.chain((omitted > 0).then(|| format!("and {omitted} more")));
        effects.fold(format!("{}\n", lines.trim_end()), |text, effect| {
            format!("{text}{:<9} effect: {effect}\n", "")
        })
    }
}

impl From<Alert> for Finding {
    fn from(alert: Alert) -> Self {
        Self {
            severity: if alert.needs_attention() {
                alert.severity
            } else {
                Severity::Info
            },
            check: alert.rule,
            subject: alert.subject,
            summary: alert.summary,
            remedy: alert.remedy,
            effects: Vec::new(),
        }
    }
}

/// One finding for each cause.
pub(super) fn of_alerts(
    alerts: &[Alert],
    snapshot: &Snapshot,
) -> impl Iterator<Item = Finding> + use<> {
    let groups = group_by_cause(alerts, snapshot).into_iter();
    groups.map(|AlertGroup { cause, effects }| Finding {
        effects: effects.into_iter().map(Finding::from).collect(),
        ..Finding::from(cause)
    })
}

/// Applies `rules` to a snapshot, together with the rules and silences that the cluster stores.
pub(super) async fn alerts(
    cluster: &Cluster,
    rules: RuleSet,
    snapshot: &Snapshot,
) -> Result<Vec<Alert>, StoreError> {
    // The leader of the stored rules may be gone, and waiting for it would hide the outage.
    let store = match snapshot.is_stalled() {
        true => None,
        false => RuleStore::open(cluster).await?,
    };
    let (stored, silences, unreadable) = store
        .map(|store| (store.rules(), store.silences(), store.unreadable()))
        .unwrap_or_default();
    let seen = Observation::new(snapshot.at_ms, snapshot.samples()).with_unreadable(&unreadable);
    Ok(rules.with_stored(stored).check(&seen, &silences))
}

/// Fails if any finding is a problem.
pub(super) fn verdict(global: &Global, findings: &[Finding]) -> Result<(), Failure> {
    match findings.iter().filter(|one| one.is_problem()).count() {
        0 => {
            let unchecked = findings.iter().filter(|one| one.check == "unchecked");
            let unchecked = Vec::from_iter(unchecked.map(|one| one.subject.as_str())).join("; ");
            match unchecked.is_empty() {
                true => say(global, "found no problems"),
                false => say(
                    global,
                    &format!("not checked: {unchecked}   ·   the rest is fine"),
                ),
            }
            Ok(())
        }
        count => Err(Failure::no(format!(
            "found {}",
            counted(i64::try_from(count).unwrap_or(i64::MAX), "problem")
        ))),
    }
}
