//! Rules, silences, and their effect on the overview.

use mainstem_access::{Acl, Operation, Pattern, Principal, ResourceType, Role};
use mainstem_monitor::alerts::RuleStore;
use reqwest::Method;
use serde_json::{Value, json};

use crate::pipelines::order;
use crate::site::Site;

const RULES: &str = "/api/alerts/rules";

/// A site whose alerts depend neither on this machine's disk nor on its speed. At the start, one lookup of a missing topic is a high rate of errors.
async fn start() -> Site {
    let site = Site::start().await;
    for name in ["disk-filling", "disk-full", "request-errors"] {
        site.post(RULES, json!({"name": name, "enabled": false}))
            .await;
    }
    site
}

#[tokio::test]
async fn a_stored_rule_is_pending_then_fires_and_resolves() {
    let site = start().await;
    site.create_topic("orders", 1).await;
    let rule = json!({"name": "small", "metric": "topic_bytes", "subject": "ord*", "below": "1MiB", "for": "1h"});
    for (change, path, state, receiver) in [
        (rule, "/api/alerts", "pending", Value::Null),
        (
            json!({"name": "small", "for": "0s"}),
            "/api/alerts",
            "firing",
            json!("log"),
        ),
        (
            json!({"name": "small", "enabled": false}),
            "/api/alerts/history",
            "resolved",
            json!("log"),
        ),
    ] {
        site.post(RULES, change).await;
        let alert = &site.get(path).await["alerts"][0];
        assert_eq!([&alert["subject"], &alert["state"]], ["orders", state]);
        assert_eq!(alert["notified"][0]["receiver"], receiver);
    }
    for (name, status) in [
        ("small", 200),
        ("small", 404),
        ("disk-full", 200),
        ("disk-full", 409),
    ] {
        let (found, body) = site
            .call(Method::DELETE, &format!("{RULES}/{name}"), Value::Null)
            .await;
        assert_eq!(found, status, "{name}: {body}");
    }
}

#[tokio::test]
async fn the_rows_of_a_view_raise_an_alert() {
    let site = start().await;
    site.create_topic("orders", 1).await;
    site.sql("CREATE SOURCE orders (amount BIGINT) WITH (topic = 'orders'); CREATE MATERIALIZED VIEW large AS SELECT amount FROM orders WHERE amount > 99").await;
    for (name, topic) in [("large", "large"), ("secret", mainstem_sql::DEFINITIONS)] {
        site.post(
            RULES,
            json!({"name": name, "topic": topic, "summary": "{value}: {amount}"}),
        )
        .await;
    }
    assert_eq!(site.get("/api/alerts").await["alerts"], json!([]));
    for amount in [100, 5, 700] {
        order(&site, &json!({"amount": amount}).to_string()).await;
    }
    let found = site
        .until("/api/alerts", |found| {
            found["alerts"][0]["summary"] == "2: 700"
        })
        .await;
    assert_eq!(found["alerts"][0]["state"], "firing");
}

/// The summary of a rule's first alert in a list.
fn summary<'a>(list: &'a Value, rule: &str) -> Option<&'a str> {
    let mut alerts = list["alerts"].as_array()?.iter();
    alerts.find(|alert| alert["rule"] == rule)?["summary"].as_str()
}

#[tokio::test]
async fn a_rule_on_records_runs_only_while_its_author_may_read_them() {
    let site = Site::with_logins().await;
    site.create_topic("orders", 1).await;
    let principal = Principal::user("olga");
    let olga = site.user("olga", &Role::Operator.acls(&principal)).await;
    let rule = |name| json!({"name": name, "topic": "orders", "summary": "{amount}"});
    let put = |body| olga.request(Method::POST, RULES).json(&body).send();
    assert_eq!(put(rule("hers")).await.unwrap().status(), 200);
    let forged = json!({"name": "hers", "author": "User:root@127.0.0.1"});
    assert!(put(forged).await.unwrap().status().is_client_error());
    let store = RuleStore::create(&site.cluster).await.unwrap();
    let authorless = serde_json::from_value(rule("old")).unwrap();
    store.put_rule(&authorless, None).await.unwrap();
    // Returns what her rule says once the rule without an author has quoted a new record.
    let hers_after = async |amount: &str| {
        order(&site, &json!({ "amount": amount }).to_string()).await;
        let has_arrived = |list: &Value| summary(list, "old") == Some(amount);
        let list = site.until("/api/alerts", has_arrived).await;
        summary(&list, "hers").map(str::to_owned)
    };
    assert_eq!(hers_after("one").await.as_deref(), Some("one"));

    let orders = Pattern::literal(ResourceType::Topic, "orders");
    let denial = [Acl::deny(&principal, Operation::Read, orders)];
    site.cluster.create_acls(&denial).await.unwrap();
    assert_eq!(hers_after("two").await, None);
    let cause = "User:olga lacks the permission READ on topic orders";
    let history = site.get("/api/alerts/history").await;
    assert!(summary(&history, "hers").unwrap().contains(cause));
    assert!(site.get(RULES).await.to_string().contains(cause));

    site.cluster.delete_acls(&denial).await.unwrap();
    assert_eq!(hers_after("three").await.as_deref(), Some("three"));
    assert!(!site.get(RULES).await.to_string().contains(cause));

    // Whoever saves the rule becomes its author.
    site.cluster.create_acls(&denial).await.unwrap();
    site.post(RULES, json!({"name": "hers"})).await;
    assert_eq!(hers_after("four").await.as_deref(), Some("four"));
}

#[tokio::test]
async fn an_invalid_rule_is_refused_with_its_cause() {
    let site = Site::start().await;
    for (rule, cause) in [
        (json!({"name": "disk-ful", "above": "1%"}), "did you mean"),
        (json!({"name": "disk-full", "above": "85"}), "85% or 0.85"),
        (json!({"name": "new", "metric": "job_up"}), "either"),
        (
            json!({"name": "new", "metric": "job_up", "topic": "t"}),
            "without",
        ),
        (
            json!({"name": "job-down", "summary": "x".repeat(5_000)}),
            "can't be stored",
        ),
    ] {
        let (status, body) = site.call(Method::POST, RULES, rule).await;
        assert!(status == 400 && body.to_string().contains(cause), "{body}");
    }
}

#[tokio::test]
async fn the_overview_lists_the_worst_problems_that_are_not_silenced() {
    let site = start().await;
    for number in 0..8 {
        site.create_topic(&format!("t{number}"), 1).await;
    }
    for (severity, subject) in [("warning", "t*"), ("critical", "t7"), ("info", "t1")] {
        let rule = json!({"name": severity, "severity": severity, "subject": subject, "metric": "topic_bytes", "below": "1MiB"});
        site.post(RULES, rule).await;
    }
    for (seconds, first, counts) in [(600, "t0", [7, 3]), (0, "t7", [9, 1])] {
        site.post(
            "/api/alerts/silences",
            json!({"rule": "*", "subject": "t7", "seconds": seconds}),
        )
        .await;
        let overview = site.get("/api/overview").await;
        assert_eq!(
            [&overview["problem_count"], &overview["quiet_count"]],
            counts
        );
        assert_eq!(overview["problems"][0]["subject"], first);
        assert_eq!(overview["problems"].as_array().unwrap().len(), 6);
        assert_eq!(
            overview["cluster"]["tallies"][0],
            json!({"kind": "topic", "total": 8, "fine": 0})
        );
    }
}
