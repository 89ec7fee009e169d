//! Who may call what, and how pages are served.

use reqwest::Method;
use serde_json::{Value, json};

use crate::site::Site;

#[tokio::test]
async fn other_sites_are_refused() {
    let site = Site::start().await;
    let cases = [
        (
            Method::GET,
            "/api/me",
            ("sec-fetch-site", "same-origin"),
            200,
        ),
        (
            Method::GET,
            "/api/me",
            ("sec-fetch-site", "cross-site"),
            403,
        ),
        (Method::GET, "/api/me", ("sec-fetch-site", "same-site"), 403),
        (Method::GET, "/api/me", ("host", "evil.example"), 403),
        (
            Method::GET,
            "/api/me",
            ("origin", "http://evil.example"),
            403,
        ),
        (
            Method::GET,
            "/topics",
            ("sec-fetch-site", "cross-site"),
            200,
        ),
        (Method::GET, "/healthz", ("host", "node.example"), 200),
        (Method::POST, "/api/sql", ("x-mainstem", "1"), 200),
        (Method::POST, "/api/sql", ("x-other", "1"), 403),
        (Method::POST, "//api/sql", ("x-other", "1"), 403),
        (Method::POST, "/api/me", ("x-mainstem", "1"), 405),
        (Method::GET, "/api/nothing", ("x-mainstem", "1"), 404),
        (Method::GET, "/assets/nothing.js", ("x-mainstem", "1"), 404),
    ];
    for (method, path, (name, value), status) in cases {
        let request = site
            .http
            .request(method, format!("{}{path}", site.url))
            .header(name, value);
        let response = request
            .json(&json!({ "sql": "SELECT 1" }))
            .send()
            .await
            .unwrap();
        assert_eq!(response.status(), status, "{path} with {name}: {value}");
        if status != 200 {
            assert!(response.json::<Value>().await.unwrap()["error"]["what"].is_string());
        }
    }
}

#[tokio::test]
async fn every_address_of_a_page_survives_a_reload() {
    let site = Site::start().await;
    for path in ["/", "/sql?q=1", "/topics/a.js/messages", "/groups/a%2Fb"] {
        let response = site.request(Method::GET, path).send().await.unwrap();
        let policy = response.headers()["content-security-policy"]
            .to_str()
            .unwrap();
        assert!(policy.starts_with("default-src 'none'"), "{path}");
        assert!(
            response
                .text()
                .await
                .unwrap()
                .starts_with("<!doctype html>"),
            "{path}"
        );
    }
}

#[tokio::test]
async fn looking_around_creates_nothing() {
    let site = Site::start().await;
    let api = site.get("/api/openapi.json").await;
    for (path, methods) in api["paths"].as_object().unwrap() {
        if methods.get("get").is_some() {
            let response = site
                .request(Method::GET, &path.replace(['{', '}'], ""))
                .send()
                .await
                .unwrap();
            assert!(!response.status().is_server_error(), "{path}");
            assert!(
                site.cluster.topics().await.unwrap().is_empty(),
                "{path} created a topic"
            );
        }
    }
}

#[tokio::test]
async fn a_page_with_a_rebound_name_gets_no_metrics() {
    let site = Site::start().await;
    for (host, status) in [("localhost", 200), ("evil.example", 403)] {
        let request = site.http.get(format!("{}/metrics", site.url));
        let response = request.header("host", host).send().await.unwrap();
        assert_eq!(response.status(), status, "{host}");
    }
}
