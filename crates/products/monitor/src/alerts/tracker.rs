//! The life of alerts: pending, firing, resolved. It does no I/O and reads no clock.
//!
//! A missing value is neither good nor bad news: the alert keeps its state. It ends only if the value stays missing while its source responds,
//! as after a group was deleted.
//!
//! There is no queue of notifications. [`Tracker::due`] derives them from the receipts, so they are bounded and survive a restart.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

use super::limits::{ALERTS, ALERTS_PER_RULE, CLEAR_MS, HISTORY, MISSING_MS, REPEAT_MS};
use super::observation::Observation;
use super::rhythm::Rhythms;
use super::{Alert, AlertReceipt, AlertState, Role, Rule, RuleSet, Silence, silence};

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Tracker {
    /// By rule and subject.
    active: BTreeMap<String, BTreeMap<String, Tracked>>,
    /// Newest first.
    pub(super) history: VecDeque<Alert>,
    #[serde(skip)]
    rhythms: Rhythms,
    #[serde(skip)]
    pub(super) role: Role,
    /// Whether an alert has fired, resolved or been delivered since the last save.
    #[serde(skip)]
    pub(super) is_unsaved: bool,
}

#[derive(Debug, Serialize, Deserialize)]
struct Tracked {
    alert: Alert,
    #[serde(skip)]
    clear_since_ms: Option<i64>,
    #[serde(skip)]
    missing_since_ms: Option<i64>,
}

impl Tracker {
    pub(super) fn step(&mut self, rules: &RuleSet, silences: &[Silence], seen: &Observation) {
        self.rhythms.observe(seen);
        let mut room = ALERTS.saturating_sub(self.alerts().count());
        let mut before = std::mem::take(&mut self.active);
        for rule in rules.enabled() {
            let mut kept = BTreeMap::new();
            let mut subjects = before.remove(&rule.name).unwrap_or_default();
            if let Some(stop) = &rule.stop {
                // The last summary may quote a record that no receiver has got yet.
                for Tracked { mut alert, .. } in subjects.into_values() {
                    alert.summary = format!("The rule has stopped: {stop}.");
                    self.end(alert, seen.at_ms);
                }
                continue;
            }
            for (subject, value) in seen.breaches(rule) {
                let is_admitted = room > 0
                    && subjects.len() < ALERTS_PER_RULE
                    && (!rule.regular_only || self.rhythms.was_regular(subject));
                if is_admitted && !subjects.contains_key(subject) {
                    subjects.insert(
                        subject.to_owned(),
                        Tracked::new(rule.alert(subject, value, seen)),
                    );
                    room -= 1;
                }
            }
            for (subject, mut tracked) in subjects {
                let state = tracked.alert.state;
                if tracked.advance(rule, seen) {
                    self.is_unsaved |= tracked.alert.state != state;
                    kept.insert(subject, tracked);
                } else {
                    self.end(tracked.alert, seen.at_ms);
                }
            }
            self.active.insert(rule.name.clone(), kept);
        }
        // The rules of these alerts were disabled or deleted.
        for tracked in before.into_values().flat_map(BTreeMap::into_values) {
            self.end(tracked.alert, seen.at_ms);
        }
        for Tracked { alert, .. } in self.active.values_mut().flat_map(BTreeMap::values_mut) {
            alert.silenced_until_ms = silence::until(silences, alert, seen.at_ms);
        }
    }

    fn end(&mut self, alert: Alert, now_ms: i64) {
        if alert.state == AlertState::Firing {
            self.history.push_front(Alert {
                state: AlertState::Resolved,
                resolved_ms: Some(now_ms),
                deadline_ms: None,
                ..alert
            });
            self.history.truncate(HISTORY);
            self.is_unsaved = true;
        }
    }

    /// The pending and firing alerts.
    pub(super) fn alerts(&self) -> impl Iterator<Item = &Alert> {
        self.active
            .values()
            .flat_map(BTreeMap::values)
            .map(|tracked| &tracked.alert)
    }

    /// The next notification for a receiver, or nothing.
    ///
    /// As in Alertmanager, it has all firing alerts of one rule, and those that have just resolved. So a receiver that keeps one incident per
    /// rule closes it only with the last alert. The rule that has waited longest goes first: a rejected request can't block the others.
    pub(super) fn due(&self, receiver: &str, now_ms: i64) -> Vec<Alert> {
        let all = || self.history.iter().rev().chain(self.alerts());
        let is_due =
            |alert: &Alert| self.role.sends(alert, receiver) && is_due(alert, receiver, now_ms);
        let due = all().filter(|alert| is_due(alert));
        let Some(first) = due.min_by_key(|alert| alert.receipt(receiver).map(|it| it.at_ms)) else {
            return Vec::new();
        };
        let group = all().filter(|alert| {
            alert.rule == first.rule
                && self.role.scope(alert) == self.role.scope(first)
                && (is_audible(alert) || is_due(alert))
        });
        group.cloned().collect()
    }

    /// Notes what another node must have sent by now, so that this one doesn't repeat it as its successor.
    pub(super) fn assume(&mut self, receiver: &str, now_ms: i64) {
        let active = self.active.values_mut().flat_map(BTreeMap::values_mut);
        for alert in active.map(|it| &mut it.alert).chain(&mut self.history) {
            if let Some(receipt) = self.role.assume(alert, receiver, now_ms) {
                alert.set_receipt(receipt);
                self.is_unsaved = true;
            }
        }
    }

    /// Stores the result of a delivery. The alerts may have resolved while it was in flight.
    pub(super) fn record(
        &mut self,
        sent: &[Alert],
        receiver: &str,
        at_ms: i64,
        error: Option<&str>,
    ) {
        for sent in sent {
            let active = self
                .active
                .get_mut(&sent.rule)
                .and_then(|subjects| subjects.get_mut(&sent.subject));
            let mut candidates = active
                .map(|tracked| &mut tracked.alert)
                .into_iter()
                .chain(&mut self.history);
            let found = candidates.find(|alert| {
                (alert.since_ms, &alert.rule, &alert.subject)
                    == (sent.since_ms, &sent.rule, &sent.subject)
            });
            if let Some(alert) = found {
                alert.set_receipt(AlertReceipt {
                    receiver: receiver.to_owned(),
                    at_ms,
                    state: sent.state,
                    error: error.map(str::to_owned),
                    is_assumed: false,
                });
                self.is_unsaved = true;
            }
        }
    }
}

impl Tracked {
    fn new(alert: Alert) -> Self {
        Self {
            alert,
            clear_since_ms: None,
            missing_since_ms: None,
        }
    }

    /// Returns false if the alert ends.
    fn advance(&mut self, rule: &Rule, seen: &Observation) -> bool {
        let now_ms = seen.at_ms;
        let elapsed =
            |since_ms: &mut Option<i64>| now_ms.saturating_sub(*since_ms.get_or_insert(now_ms));
        if !rule.covers(&self.alert) {
            return false;
        }
        match seen.value(rule.metric, &self.alert.subject) {
            Some(value) if rule.is_breached_by(value) => {
                let Alert {
                    since_ms, fired_ms, ..
                } = self.alert;
                let fired_ms =
                    fired_ms.or((now_ms.saturating_sub(since_ms) >= rule.for_ms).then_some(now_ms));
                let state = fired_ms.map_or(AlertState::Pending, |_| AlertState::Firing);
                let notified = std::mem::take(&mut self.alert.notified);
                *self = Self::new(Alert {
                    state,
                    since_ms,
                    fired_ms,
                    notified,
                    ..rule.alert(&self.alert.subject, value, seen)
                });
                true
            }
            None if !seen.is_complete(rule.metric) => {
                self.missing_since_ms = None;
                true
            }
            None if !seen.rules_out(rule.metric, &self.alert.subject) => {
                elapsed(&mut self.missing_since_ms) < MISSING_MS
            }
            _ => {
                self.missing_since_ms = None;
                self.alert.state == AlertState::Firing
                    && elapsed(&mut self.clear_since_ms) < CLEAR_MS
            }
        }
    }
}

fn is_audible(alert: &Alert) -> bool {
    alert.state == AlertState::Firing && alert.silenced_until_ms.is_none()
}

/// Whether the receiver lacks news of this alert.
pub(super) fn is_due(alert: &Alert, receiver: &str, now_ms: i64) -> bool {
    let receipt = alert.receipt(receiver);
    let is_stale = |receipt: &AlertReceipt| receipt.error.is_some() || receipt.state != alert.state;
    let is_old = |at_ms: i64| now_ms.saturating_sub(at_ms) >= REPEAT_MS;
    match alert.state {
        AlertState::Pending => false,
        AlertState::Firing => {
            is_audible(alert)
                && receipt.is_none_or(|receipt| is_stale(receipt) || is_old(receipt.at_ms))
        }
        // Even under a silence: the receiver may have opened an incident before it.
        AlertState::Resolved => {
            receipt.is_some_and(is_stale) && !alert.resolved_ms.is_some_and(is_old)
        }
    }
}
