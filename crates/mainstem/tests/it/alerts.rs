//! Alerts in the real binary: from a rules file or the API to a webhook and to `mainstem alert`.

use std::time::Duration;

use axum::{Json, Router};
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::sync::mpsc;

use crate::connect::{JSON, request};
use crate::node::Node;

const RULES: &str = "defaults: false
rules: [{name: filled, metric: topic_bytes, subject: orders, above: 0, labels: {team: shop}}]";
const TOKEN: &str = "open-sesame";

struct Webhook {
    url: String,
    bodies: mpsc::Receiver<Value>,
}

impl Webhook {
    async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/{TOKEN}", listener.local_addr().unwrap());
        let (sender, bodies) = mpsc::channel(16);
        let router = Router::new()
            .fallback(async move |Json(body): Json<Value>| sender.send(body).await.unwrap());
        tokio::spawn(async { axum::serve(listener, router).await });
        Self { url, bodies }
    }

    /// Returns the labels of the next notification.
    async fn expect(&mut self, rule: &str, status: &str) -> Value {
        let next = tokio::time::timeout(Duration::from_secs(60), self.bodies.recv());
        let mut body = next.await.unwrap().unwrap();
        assert_eq!(
            [&body["groupLabels"]["alertname"], &body["status"]],
            [rule, status]
        );
        body["commonLabels"].take()
    }
}

#[tokio::test]
async fn rules_from_a_file_and_from_the_api_reach_the_webhook() {
    let (dir, mut webhook) = (tempfile::tempdir().unwrap(), Webhook::start().await);
    let file = dir.path().join("alerts.yaml");
    std::fs::write(&file, RULES).unwrap();
    let mut server = Node::server(&dir.path().join("data"), "127.0.0.1:0");
    server
        .args(["--webhook", &webhook.url, "--alerts"])
        .arg(file)
        .env("NO_PROXY", "127.0.0.1");
    let mut node = Node::spawn(server);
    let log = node.listen();
    let url = node.url("metrics").unwrap().trim_end_matches("/metrics");
    let show = |what| node.must(&format!("alert {what} --console-url {url}")).out;
    let put_rule = |rule| {
        let response = request(
            url,
            &format!("POST /api/alerts/rules {rule}"),
            &format!("{JSON}\r\nx-mainstem: 1"),
        );
        assert!(response.ends_with(" 200"), "{response}");
    };
    assert_eq!(show("list"), "");

    node.run_with(&["produce", "orders"], "first\n");
    assert_eq!(webhook.expect("filled", "firing").await["team"], "shop");
    assert!(show("list").starts_with("firing\twarning\tfilled\t"));
    assert!(!request(url, "GET /api/alerts", JSON).contains(TOKEN));

    // This resolves it at once. A recovery takes 30 seconds, so the browser tests cover that.
    put_rule(r#"{"name": "filled", "except": ["orders"]}"#);
    webhook.expect("filled", "resolved").await;
    assert!(show("history").contains("\tfilled\ttopic_bytes of orders is"));

    put_rule(r#"{"name": "alive", "metric": "cluster_up", "above": "0"}"#);
    webhook.expect("alive", "firing").await;
    assert!(show("rules").contains("alive\twarning\tcluster_up\tabove 0"));

    drop(node);
    let log = log.join().unwrap();
    assert!(
        log.contains("alert resolved") && !log.contains(TOKEN),
        "{log}"
    );
}
