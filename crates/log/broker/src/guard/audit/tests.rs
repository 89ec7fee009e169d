//! Sums, limits and the format of events.

use mainstem_access::{Operation, Principal, ResourceType};
use serde_json::json;

use super::backlog::{Entry, Lane};
use super::changes::changed;
use super::cloud_event::cloud_event;
use super::*;
use crate::limits::{
    AUDIT_BACKLOG_BYTES_MAX, AUDIT_KINDS_MAX, AUDIT_KINDS_PER_ADDRESS_MAX, AUDIT_NAME_BYTES_MAX,
    AUDIT_VALUE_BYTES_MAX,
};

const FAILED: AuditAction = AuditAction::LoginFailed { mechanism: "PLAIN" };
const LOGGED_IN: AuditAction = AuditAction::LoggedIn { mechanism: "PLAIN" };

fn denied() -> AuditAction {
    AuditAction::Denied {
        operation: Operation::Read,
        kind: ResourceType::Topic,
        name: "orders".to_owned(),
    }
}

fn event(user: &str, host: u8, action: AuditAction) -> AuditEvent {
    AuditEvent {
        caller: Caller::new(Principal::user(user), [10, 0, 0, host].into()),
        surface: Surface::Kafka,
        action,
    }
}

/// Takes the entries of a lane: whether each has an event, its count and its time.
fn take(backlog: &mut Backlog, lane: Lane) -> Vec<(bool, u64, i64)> {
    let entries = backlog.take(lane).into_iter();
    entries
        .map(|entry| (entry.event.is_some(), entry.count, entry.at_ms))
        .collect()
}

#[test]
fn the_first_of_a_kind_appears_at_once_and_its_repeats_after_the_minute() {
    let mut backlog = Backlog::default();
    let is_new = [1, 2, 3].map(|now_ms| backlog.add(event("eve", 1, FAILED), now_ms));
    assert_eq!(is_new, [true, false, false]);
    backlog.add(event("eve", 2, FAILED), 4);
    assert_eq!(
        take(&mut backlog, Lane::Refusals),
        [(true, 1, 1), (true, 1, 4)]
    );
    backlog.end_minute(9);
    assert_eq!(take(&mut backlog, Lane::Refusals), [(true, 2, 3)]);
    assert!(backlog.add(event("eve", 1, FAILED), 10));
}

#[test]
fn invented_names_are_counted_and_hide_nothing_else() {
    let mut backlog = Backlog::default();
    let flood = |backlog: &mut Backlog, host| {
        let names = (0..300).map(|at| format!("{at}{}", "ö".repeat(1_000)));
        names
            .filter(|name| backlog.add(event(name, host, FAILED), 0))
            .count()
    };
    assert_eq!(flood(&mut backlog, 0), AUDIT_KINDS_PER_ADDRESS_MAX);
    let others: usize = (1..20).map(|host| flood(&mut backlog, host)).sum();
    assert_eq!(others + AUDIT_KINDS_PER_ADDRESS_MAX, AUDIT_KINDS_MAX);
    assert!(backlog.add(event("ada", 0, LOGGED_IN), 0));
    assert!(backlog.add(event("ada", 0, denied()), 0));
    assert!(backlog.add(event("ada", 0, changed("topic.delete", "t", None, None)), 0));
    for entry in backlog.take(Lane::Refusals) {
        assert!(
            entry.event.unwrap().caller.principal.as_str().len()
                <= AUDIT_NAME_BYTES_MAX + "…".len()
        );
    }
    backlog.end_minute(9);
    let lost = (20 * 300 - AUDIT_KINDS_MAX) as u64;
    assert_eq!(take(&mut backlog, Lane::Refusals), [(false, lost, 9)]);
}

#[test]
fn the_addresses_of_one_ipv6_network_count_as_one() {
    let mut backlog = Backlog::default();
    let is_kept = |host: &u16| {
        let mut event = event("eve", 0, FAILED);
        event.caller.address = [0xfd00, 0, 0, 0, 0, 0, 0, *host].into();
        backlog.add(event, 0)
    };
    assert_eq!(
        (0..300).filter(is_kept).count(),
        AUDIT_KINDS_PER_ADDRESS_MAX
    );
}

#[test]
fn a_full_backlog_reports_what_it_lost() {
    let mut backlog = Backlog::default();
    let large = event(
        "ada",
        1,
        changed(
            "topic.config",
            "t",
            None,
            Some("x".repeat(AUDIT_VALUE_BYTES_MAX)),
        ),
    );
    let offered = AUDIT_BACKLOG_BYTES_MAX / AUDIT_VALUE_BYTES_MAX;
    let kept = (0..offered)
        .filter(|_| backlog.add(large.clone(), 0))
        .count();
    backlog.end_minute(9);
    assert_eq!(
        take(&mut backlog, Lane::Changes).last(),
        Some(&(false, (offered - kept) as u64, 9))
    );
    assert!(backlog.add(large, 10));
}

#[test]
fn the_logins_of_the_node_are_left_out() {
    let audit = Audit::new(true);
    let mut own = event("", 1, LOGGED_IN);
    own.caller.principal = Principal::node();
    audit.record(own);
    assert_eq!(take(&mut audit.backlog(), Lane::Access), []);
}

#[test]
fn an_abandoned_attempt_is_recorded_and_a_failed_one_is_not() {
    let audit = Arc::new(Audit::new(true));
    let attempt = || {
        audit
            .of(&event("ada", 1, FAILED).caller)
            .unwrap()
            .attempt("group.delete", "g")
    };
    attempt().settle(false, None);
    assert_eq!(audit.backlog().take(Lane::Changes).len(), 0);
    drop(attempt());
    assert_eq!(audit.backlog().take(Lane::Changes).len(), 1);
}

#[test]
fn an_entry_is_a_cloud_event() {
    let entry = Entry {
        event: Some(event("eve", 5, denied())),
        count: 3,
        at_ms: 1_500,
    };
    let expected = json!({
        "specversion": "1.0", "id": "i", "source": "/s", "type": "mainstem.denied", "subject": "orders",
        "time": "1970-01-01T00:00:01.500Z", "datacontenttype": "application/json",
        "data": { "principal": "User:eve", "address": "10.0.0.5", "surface": "kafka", "count": 3, "operation": "READ", "resource_type": "TOPIC" },
    });
    assert_eq!(cloud_event("/s", "i", &entry), expected);
}
