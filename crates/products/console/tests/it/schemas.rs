//! `/api/schemas`.

use reqwest::Method;
use serde_json::{Value, json};

use crate::site::Site;

fn record(name: &str, id_type: &str) -> Value {
    let schema =
        json!({"type": "record", "name": name, "fields": [{"name": "id", "type": id_type}]});
    json!({"format": "AVRO", "text": schema.to_string()})
}

#[tokio::test]
async fn a_verdict_names_the_rule_and_the_field() {
    let site = Site::start().await;
    site.create_topic("orders", 1).await;
    let url = |rest| format!("/api/schemas/orders-value{rest}");
    for (id_type, version) in [("int", 1), ("long", 2)] {
        let schema = record("Order", id_type);
        assert_eq!(
            site.post(&url("/check"), schema.clone()).await["is_accepted"],
            true
        );
        assert_eq!(
            site.post(&url("/versions"), schema.clone()).await["version"],
            version
        );
        assert_eq!(site.post(&url("/check"), schema).await["same_as"], version);
    }
    let breaking = record("Order", "string");
    let verdict = site.post(&url("/check"), breaking.clone()).await;
    assert_eq!(verdict["compared_with"], 2);
    assert_eq!(
        ["rule", "field", "reader"].map(|part| &verdict["reasons"][0][part]),
        ["TYPE_MISMATCH", "id", "new schema"]
    );
    let diff = site.get(&url("/diff?from=1&to=2")).await;
    assert!(
        diff["diff"]
            .as_str()
            .unwrap()
            .contains("+      \"type\": \"long\"")
    );
    assert_eq!(site.get(&url("")).await["topic"], "orders");

    for (method, rest, body, status) in [
        (Method::GET, "?version=9", Value::Null, 404),
        (Method::POST, "/versions", record("Order", "unknown"), 422),
        (Method::POST, "/versions", breaking.clone(), 409),
        (
            Method::PUT,
            "/compatibility",
            json!({"compatibility": "SIDEWAYS"}),
            422,
        ),
        (
            Method::PUT,
            "/compatibility",
            json!({"compatibility": "NONE"}),
            200,
        ),
        (Method::POST, "/versions", breaking, 200),
    ] {
        assert_eq!(
            site.call(method, &url(rest), body).await.0,
            status,
            "{rest}"
        );
    }
    let (_, missing) = site
        .call(Method::GET, "/api/schemas/orders", Value::Null)
        .await;
    assert_eq!(missing["error"]["remedy"], "Did you mean orders-value?");
}

#[tokio::test]
async fn references_lead_both_ways_under_any_name() {
    let site = Site::start().await;
    let (name, url) = ("../<b>?#%", "/api/schemas/..%2F%3Cb%3E%3F%23%25");
    site.post(&format!("{url}/versions"), record("Money", "int"))
        .await;
    let mut order = record("Order", "Money");
    order["references"] = json!([{"name": "Money", "subject": name, "version": 1}]);
    site.post("/api/schemas/order/versions", order.clone())
        .await;
    assert_eq!(site.get(url).await["referenced_by"], json!(["order"]));
    assert_eq!(
        site.get("/api/schemas/order").await["references"],
        order["references"]
    );
    for (query, first) in [("", name), ("q=ORD", "order"), ("skip=1", "order")] {
        let page = site.get(&format!("/api/schemas?{query}")).await;
        assert_eq!(page["subjects"][0]["subject"], first);
    }
}
