//! On a node with logins, whoever may not read a topic finds it nowhere.

use std::collections::BTreeMap;

use mainstem_access::Operation::{All, Read};
use mainstem_access::ResourceType::{Group, Topic};
use mainstem_access::{Acl, Pattern, Principal, Role};
use mainstem_client::{NewRecord, Producer, ProducerOptions};
use mainstem_protocol::Str;
use reqwest::Method;
use serde_json::{Value, json};

use crate::site::{Feed, Site};
use crate::user::User;

/// Every hidden name has this in it.
const SECRET: &str = "zebra";
/// A record of the hidden topic, and its schema and columns, have this in them.
const CONTENT: &str = "salary";

fn on_topic(user: &str, operation: mainstem_access::Operation, topic: &str) -> Acl {
    Acl::allow(
        &Principal::user(user),
        operation,
        Pattern::literal(Topic, topic),
    )
}

async fn produce(site: &Site, topic: &str, value: &str) {
    let path = format!("/api/topics/{topic}/messages");
    site.post(&path, json!({ "value": { "text": value } }))
        .await;
}

/// Topic `zebra` has one of everything around it. `orders` shares a group with it.
async fn zoo() -> Site {
    let site = Site::with_logins().await;
    for topic in ["orders", SECRET] {
        site.create_topic(topic, 1).await;
    }
    produce(&site, "orders", r#"{"n":1}"#).await;
    produce(&site, SECRET, r#"{"salary":1}"#).await;
    produce(&site, SECRET, r#"{"salary":"broken salary"}"#).await;
    let schema = json!({ "format": "JSON", "text": r#"{"properties":{"salary":{}}}"# });
    site.post("/api/schemas/zebra-value/versions", schema).await;
    site.sql(
        "CREATE SOURCE orders (n BIGINT); CREATE SOURCE zebra (salary BIGINT);
         CREATE MATERIALIZED VIEW masked AS SELECT salary % 2 AS n FROM zebra; SELECT * FROM masked",
    )
    .await;
    let start = BTreeMap::from([(("orders".into(), 0), 0), ((SECRET.into(), 0), 0)]);
    for group in ["billing", "zebra-readers"] {
        site.cluster.set_committed(group, &start).await.unwrap();
    }
    let config = json!({"name": "zebra-copy", "connector.class": "file-sink", "topics": SECRET, "file": site.dir.path().join("out")});
    site.post("/api/connectors", json!({ "config": config }))
        .await;
    let rule = json!({"name": "big", "metric": "topic_bytes", "subject": SECRET, "above": "1"});
    site.post("/api/alerts/rules", rule).await;
    let silence = json!({"rule": "big", "subject": SECRET, "seconds": 600});
    site.post("/api/alerts/silences", silence).await;
    site.until("/api/alerts", |alerts| {
        alerts["alerts"].to_string().contains(SECRET)
    })
    .await;
    site.until("/api/connectors", |list| {
        list["connectors"][0]["topics"][0] == SECRET
    })
    .await;
    site
}

/// The URLs of a route, with a name for its parameters.
fn urls(path: &str, name: &str) -> Vec<String> {
    let fill = |kind: &str| {
        let parts = path.split('/').map(|part| match part {
            "{partition}" | "{offset}" => "0".to_owned(),
            "{format}" => "csv".to_owned(),
            "{node}" => "1".to_owned(),
            "{part}" => "value".to_owned(),
            "{kind}" => kind.to_owned(),
            "{subject}" => format!("{name}-value"),
            _ if part.starts_with('{') => name.to_owned(),
            _ => part.to_owned(),
        });
        let query = match path {
            "/api/search" => "?q=zebr",
            "/api/topics" => "?internal=true",
            "/api/series" => "?m=topic_bytes&subject=orders",
            _ if path.ends_with("/diff") => "?from=1&to=1",
            _ => "",
        };
        parts.collect::<Vec<_>>().join("/") + query
    };
    let mut urls = ["job", "connector", "topic"].map(fill).to_vec();
    urls.dedup();
    urls
}

/// Calls every route with every name. A stream counts with its first part.
async fn walk(site: &Site, user: &User<'_>, names: &[&str]) -> Vec<(String, u16, String)> {
    let (api, mut responses) = (site.get("/api/openapi.json").await, Vec::new());
    for (path, methods) in api["paths"].as_object().unwrap() {
        for method in methods.as_object().unwrap().keys() {
            let method: Method = method.to_uppercase().parse().unwrap();
            let mut urls: Vec<_> = names.iter().flat_map(|name| urls(path, name)).collect();
            urls.dedup();
            for url in urls {
                let request = user.request(method.clone(), &url);
                let request = match method.is_safe() {
                    true => request,
                    false => request.json(&body_for(path)),
                };
                let mut response = request.send().await.unwrap();
                let status = response.status().as_u16();
                let bytes = match path.ends_with("/tail") || path == "/api/live" {
                    true => response.chunk().await.unwrap().unwrap_or_default(),
                    false => response.bytes().await.unwrap(),
                };
                let text = String::from_utf8_lossy(&bytes).into_owned();
                responses.push((format!("{method} {url}"), status, text));
            }
        }
    }
    responses
}

/// A body that gets past the parser, and changes nothing.
fn body_for(path: &str) -> Value {
    match path.rsplit('/').next().unwrap() {
        "sql" => json!({ "sql": "SHOW TABLES; SHOW JOBS; DESCRIBE zebr" }),
        "preview" if path.contains("actions") => {
            json!({ "action": "delete_topic", "topic": "orders" })
        }
        "try" => {
            json!({ "config": { "name": "t", "connector.class": "jdbc-sink", "topics": SECRET, "connection.url": "jdbc:sqlite:never-created.db" } })
        }
        "preview" => json!({ "to": "earliest" }),
        "redrive" => json!({ "dry_run": true }),
        "check" => json!({ "format": "JSON", "text": r#"{"type":"string"}"# }),
        "validate" => json!({ "config": { "connector.class": "file-sink" } }),
        _ => json!({}),
    }
}

#[tokio::test]
async fn no_route_shows_a_hidden_topic_or_group() {
    let site = zoo().await;
    let mut viewer = Role::Viewer.acls(&Principal::user("viewer"));
    for (kind, prefix) in [(Topic, SECRET), (Group, SECRET), (Group, "connect-zebra")] {
        viewer.push(Acl::deny(
            &Principal::user("viewer"),
            All,
            Pattern::prefixed(kind, prefix),
        ));
    }
    let narrow = [
        on_topic("ann", Read, "orders"),
        on_topic("ann", Read, "masked"),
    ];
    let users = [("nobody", &[][..]), ("ann", &narrow), ("viewer", &viewer)];
    let mut leaks = Vec::new();
    for (name, acls) in users {
        let user = site.user(name, acls).await;
        for (call, status, text) in walk(&site, &user, &["orders", "billing", "masked"]).await {
            if status >= 500 || text.contains(SECRET) || text.contains(CONTENT) {
                leaks.push(format!("{name}: {call}: {status} {text}"));
            }
        }
        // A refusal may repeat the name that the caller has sent.
        for (call, status, text) in
            walk(&site, &user, &[SECRET, "zebra-readers", "zebra-copy"]).await
        {
            if (status == 200 && call.contains(SECRET)) || text.contains(CONTENT) {
                leaks.push(format!("{name}: {call}: {status} {text}"));
            }
        }
    }
    assert!(leaks.is_empty(), "{}", leaks.join("\n"));
    // The same walk finds both for an admin, so it can fail.
    let seen = walk(&site, &site.admin(), &["orders", "billing", "masked"]).await;
    for word in [SECRET, CONTENT] {
        assert!(
            seen.iter().any(|(_, _, text)| text.contains(word)),
            "{word}"
        );
    }
}

#[tokio::test]
async fn only_the_pages_and_the_login_are_public() {
    let site = Site::with_logins().await;
    let stranger = site.stranger();
    for (call, status, text) in walk(&site, &stranger, &["orders"]).await {
        let expected = match call.as_str() {
            "GET /api/login" => 200,
            "POST /api/login" | "POST /api/login/callback" => 400,
            "POST /api/login/sso" => 404,
            _ => 401,
        };
        assert_eq!(status, expected, "{call}: {text}");
    }
    let query = stranger
        .request(Method::POST, "/sql")
        .json(&json!({ "sql": "SELECT 1" }));
    assert_eq!(query.send().await.unwrap().status(), 401);
    let page = stranger
        .request(Method::GET, "/topics")
        .send()
        .await
        .unwrap();
    assert_eq!(page.status(), 200);
}

#[tokio::test]
async fn a_job_stops_and_continues_with_the_rights_of_its_owner() {
    let site = Site::with_logins().await;
    site.create_topic("orders", 1).await;
    produce(&site, "orders", r#"{"n":1}"#).await;
    let read = [on_topic("ann", Read, "orders")];
    let writes = [
        on_topic("ann", All, "copy"),
        on_topic("ann", All, "dlq.copy"),
    ];
    let ann = site.user("ann", &read).await;
    let bob = site
        .user("bob", &Role::Operator.acls(&Principal::user("bob")))
        .await;
    let create = "CREATE MATERIALIZED VIEW copy AS SELECT n FROM orders";
    assert_eq!(ann.sql("CREATE SOURCE orders (n BIGINT)").await.0, 200);
    let (status, refusal) = ann.sql(create).await;
    assert!(
        status == 403 && refusal.contains("WRITE on topic copy"),
        "{refusal}"
    );
    site.cluster.create_acls(&writes).await.unwrap();
    assert_eq!(ann.sql(create).await.0, 200);
    let count = "SELECT count(*) AS n FROM copy";
    assert_eq!(ann.sql(count).await, (200, "{\"n\":1}".to_owned()));

    site.cluster.delete_acls(&read).await.unwrap();
    let has_state = |state: &'static str| {
        move |flow: &Value| {
            flow["stages"]
                .as_array()
                .unwrap()
                .iter()
                .any(|stage| stage["job"]["state"] == state)
        }
    };
    site.until("/api/pipelines/copy", has_state("failed")).await;
    let jobs = ann.sql("SHOW JOBS").await.1;
    assert!(
        jobs.contains("lacks the permission READ on topic orders"),
        "{jobs}"
    );
    assert_eq!(ann.sql("SELECT * FROM orders").await.0, 403);
    produce(&site, "orders", r#"{"n":2}"#).await;
    site.cluster.create_acls(&read).await.unwrap();
    site.until("/api/pipelines/copy", has_state("running"))
        .await;
    assert_eq!(ann.sql(count).await, (200, "{\"n\":2}".to_owned()));

    assert_eq!(bob.sql("PAUSE copy").await.0, 200);
    assert_eq!(bob.sql("DROP MATERIALIZED VIEW copy").await.0, 403);
    assert_eq!(ann.sql("DROP MATERIALIZED VIEW copy").await.0, 200);
    // Nobody inherits the state that an interrupted DROP has left.
    site.create_topic("mainstem.heir.state", 1).await;
    let heir = bob
        .sql("CREATE MATERIALIZED VIEW heir AS SELECT n FROM orders")
        .await;
    assert_eq!(heir.0, 403, "{}", heir.1);
}

#[tokio::test]
async fn an_operator_changes_alert_rules_only_through_the_check_of_the_console() {
    let site = Site::with_logins().await;
    let principal = Principal::user("olga");
    let mut acls = Role::Operator.acls(&principal);
    acls.push(Acl::deny(&principal, Read, Pattern::literal(Topic, SECRET)));
    let olga = site.user("olga", &acls).await;
    let vic = site
        .user("vic", &Role::Viewer.acls(&Principal::user("vic")))
        .await;
    let ids = Pattern::literal(mainstem_access::ResourceType::TransactionalId, "*");
    let transactions = Acl::allow(
        &Principal::user("app"),
        mainstem_access::Operation::Write,
        ids,
    );
    let app = site
        .user("app", &[transactions, on_topic("app", Read, "orders")])
        .await;
    let rule = |topic| json!({"name": "leak", "topic": topic, "summary": "{salary}"});
    let record = json!({"key": {"text": "rule/leak"}, "value": {"text": rule(SECRET).to_string()}});
    for (user, path, body, expected) in [
        (&vic, "/api/alerts/rules", rule("orders"), 403),
        (&app, "/api/alerts/rules", rule("orders"), 403),
        (&olga, "/api/alerts/rules", rule("orders"), 200),
        (&olga, "/api/alerts/rules", rule(SECRET), 403),
        (&olga, "/api/topics/__mainstem_alerts/messages", record, 403),
    ] {
        let response = user
            .request(Method::POST, path)
            .json(&body)
            .send()
            .await
            .unwrap();
        assert_eq!(response.status(), expected, "{body}");
    }
}

#[tokio::test]
async fn a_tail_ends_with_its_right_and_with_its_session() {
    let site = Site::with_logins().await;
    site.create_topic("orders", 1).await;
    let read = [on_topic("ann", Read, "orders")];
    let describe = on_topic("ann", mainstem_access::Operation::Describe, "orders");
    let ann = site.user("ann", &[read[0].clone(), describe]).await;
    let tail = || ann.request(Method::GET, "/api/topics/orders/tail");
    let feed = Feed::open(tail()).await;
    site.cluster.delete_acls(&read).await.unwrap();
    assert_eq!(
        feed.rest().await.last().unwrap()["error"]["code"],
        "FORBIDDEN"
    );

    site.cluster.create_acls(&read).await.unwrap();
    let ann = ann.log_in().await;
    let tail = || ann.request(Method::GET, "/api/topics/orders/tail").send();
    let response = tail().await.unwrap();
    assert_eq!(response.status(), 200);
    ann.request(Method::POST, "/api/logout")
        .send()
        .await
        .unwrap();
    assert!(!response.bytes().await.unwrap_err().is_timeout());
    assert_eq!(tail().await.unwrap().status(), 401);
}

#[tokio::test]
async fn a_token_has_the_rights_of_its_user() {
    let site = Site::with_logins().await;
    let ann = site
        .user("ann", &Role::Viewer.acls(&Principal::user("ann")))
        .await;
    let issued = ann
        .request(Method::POST, "/api/tokens")
        .json(&json!({}))
        .send()
        .await
        .unwrap();
    let issued: Value = issued.json().await.unwrap();
    let with_token = |method, path| {
        let request = site.stranger().request(method, path);
        request.bearer_auth(issued["token"].as_str().unwrap())
    };
    let me: Value = with_token(Method::GET, "/api/me")
        .send()
        .await
        .unwrap()
        .json()
        .await
        .unwrap();
    assert_eq!([&me["user"], &me["role"]], ["ann", "viewer"]);
    let create = with_token(Method::POST, "/api/topics").json(&json!({ "name": "orders" }));
    assert_eq!(create.send().await.unwrap().status(), 403);
}

#[tokio::test]
async fn a_user_without_rights_leaves_slots_for_the_others() {
    let site = Site::with_logins().await;
    let (greedy, other) = (site.user("eve", &[]).await, site.user("ann", &[]).await);
    let open = async |user: &User<'_>| user.request(Method::GET, "/api/live").send().await.unwrap();
    let mut tabs = Vec::new();
    for _ in 0..mainstem_console::limits::TABS_MAX / 2 {
        tabs.push(open(&greedy).await.error_for_status().unwrap());
    }
    let refused = open(&greedy).await;
    assert!(!refused.status().is_success());
    assert!(
        refused
            .text()
            .await
            .unwrap()
            .contains("You already run 32 live tabs.")
    );
    assert_eq!(open(&other).await.status(), 200);
}

#[tokio::test]
async fn a_forged_schema_id_reveals_no_field() {
    let site = Site::with_logins().await;
    site.create_topic("forged", 1).await;
    let text = r#"{"type":"record","name":"R","fields":[{"name":"salary","type":"string"}]}"#;
    let schema = json!({ "format": "AVRO", "text": text });
    site.post("/api/schemas/zebra-value/versions", schema).await;
    // Schema 1, and a text that ends too early.
    let (producer, topic) = (
        Producer::new(&site.cluster, ProducerOptions::default()),
        Str::from("forged"),
    );
    let record = NewRecord::new(&topic, None, Some(b"\0\0\0\0\x01\x04a".as_slice()));
    producer.send(record).await.unwrap().await.unwrap();
    let acls = ["forged", "copy", "dlq.copy"].map(|topic| on_topic("eve", All, topic));
    let eve = site.user("eve", &acls).await;
    let create = "CREATE SOURCE forged (n TEXT) WITH (format = 'avro');
         CREATE MATERIALIZED VIEW copy AS SELECT n FROM forged; SELECT * FROM copy";
    assert_eq!(eve.sql(create).await.0, 200);
    let query = "SELECT * FROM forged";
    assert!(site.admin().sql(query).await.1.contains(CONTENT));
    let mut seen = vec![eve.sql(query).await.1];
    for topic in ["forged", "dlq.copy"] {
        let path = format!("/api/topics/{topic}/messages/0/0");
        let response = eve.request(Method::GET, &path).send().await.unwrap();
        seen.push(response.error_for_status().unwrap().text().await.unwrap());
    }
    for text in seen {
        assert!(
            text.contains("registry") && !text.contains(CONTENT),
            "{text}"
        );
    }
}
