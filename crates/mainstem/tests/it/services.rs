//! Functions that are services, in SQL and as a transform. `cargo xtask connect functions models` adds kills, limits and real models.

use std::path::Path;
use std::sync::{Arc, Mutex};

use axum::Json;
use axum::extract::State;
use axum::http::{StatusCode, Uri};
use serde_json::{Value, json};

use crate::connect::{JSON, request, until};
use crate::node::{Done, Node};

type Seen = Arc<Mutex<Vec<i64>>>;

/// `/3` multiplies by three. A negative number is refused, and 13 gets a text.
async fn multiply(
    State(seen): State<Seen>,
    uri: Uri,
    Json(body): Json<Value>,
) -> Result<Json<Value>, StatusCode> {
    let factor: i64 = uri.path()[1..].parse().unwrap();
    let rows = body["rows"].as_array().unwrap().iter();
    let numbers = Vec::from_iter(rows.map(|row| {
        row["n"]
            .to_string()
            .replace('"', "")
            .parse::<i64>()
            .unwrap()
    }));
    if numbers.iter().any(|n| *n < 0) {
        return Err(StatusCode::UNPROCESSABLE_ENTITY);
    }
    seen.lock().unwrap().extend(&numbers);
    let result = |n: &i64| {
        if *n == 13 {
            json!("bad luck")
        } else {
            json!(n * factor)
        }
    };
    Ok(Json(
        json!({"results": Value::from_iter(numbers.iter().map(result))}),
    ))
}

/// Returns the service's URL, and the numbers that it has answered.
fn start(dir: &Path) -> (Node, String, Seen) {
    let (listener, seen) = (
        std::net::TcpListener::bind("127.0.0.1:0").unwrap(),
        Seen::default(),
    );
    let url = format!("http://{}", listener.local_addr().unwrap());
    let app = axum::Router::new()
        .fallback(multiply)
        .with_state(seen.clone());
    listener.set_nonblocking(true).unwrap();
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        runtime.block_on(async {
            axum::serve(tokio::net::TcpListener::from_std(listener)?, app).await
        })
    });
    let mut command = Node::server(&dir.join("data"), "127.0.0.1:0");
    command
        .args(["--files", "."])
        .current_dir(dir)
        .env("MAINSTEM_HTTP_SINK_NETWORKS", "127.0.0.1");
    (Node::spawn(command), url, seen)
}

fn sql(node: &Node, text: &str) -> Done {
    node.run_with(&["sql", "--wait", "--quiet", "-e", text], "")
}

#[test]
fn an_insert_calls_once_for_each_row_that_needs_it() {
    let dir = tempfile::tempdir().unwrap();
    let (node, url, seen) = start(dir.path());
    let function = |factor| {
        format!("FUNCTION f(n BIGINT) RETURNS BIGINT LANGUAGE HTTP WITH (url = '{url}/{factor}')")
    };
    let done = sql(&node, &format!(
        "CREATE {}; CREATE SOURCE numbers (n BIGINT); CREATE SOURCE results (n BIGINT, r BIGINT);
        INSERT INTO numbers VALUES (1), (-1), (13), (500), (7), (3);
        INSERT INTO results SELECT n, CASE WHEN n = 7 THEN 0 ELSE f(f(n)) END AS r FROM numbers WHERE n < 100;
        SELECT * FROM results",
        function(2)
    ));
    assert_eq!(done.lines(), ["1\t4", "7\t0", "3\t12"], "{done:?}");
    seen.lock().unwrap().sort_unstable();
    assert_eq!(*seen.lock().unwrap(), [1, 2, 3, 6, 13]);
    assert_eq!(
        node.must("consume dlq.insert_into_results --until-end")
            .lines(),
        [r#"{"n":-1}"#, r#"{"n":13}"#]
    );

    assert_eq!(
        sql(&node, &format!("CREATE OR REPLACE {}", function(10))).code,
        Some(0)
    );
    let done = sql(
        &node,
        "INSERT INTO numbers VALUES (4); SELECT r FROM results",
    );
    assert_eq!(done.lines(), ["4", "0", "12", "400"], "{done:?}");

    for (statement, wanted) in [
        ("SELECT f(1)", "INSERT"),
        (
            "CREATE MATERIALIZED VIEW v AS SELECT f(n) AS r FROM numbers",
            "INSERT",
        ),
        (
            "INSERT INTO results SELECT DISTINCT ON (n) n, f(n) AS r FROM numbers",
            "VIEW",
        ),
        ("DROP FUNCTION f", "insert_into_results"),
    ] {
        let done = sql(&node, statement);
        assert!(
            done.code == Some(1) && done.err.contains(wanted),
            "{statement}: {done:?}"
        );
    }
}

#[test]
fn a_source_connector_adds_the_result_of_a_service() {
    let dir = tempfile::tempdir().unwrap();
    let (node, url, _) = start(dir.path());
    std::fs::write(dir.path().join("numbers"), "1\n-1\n13\n2\n").unwrap();
    let config = json!({
        "connector.class": "file-source", "file": "numbers", "topic": "tripled", "errors.tolerance": "all",
        "value.converter.schemas.enable": false,
        "transforms": "wrap,f",
        "transforms.wrap.type": "org.apache.kafka.connect.transforms.HoistField$Value", "transforms.wrap.field": "n",
        "transforms.f.type": "mainstem.transforms.CallFunction", "transforms.f.url": format!("{url}/3"),
        "transforms.f.result.field": "r", "transforms.f.result.type": "int64",
    });
    let created = request(
        node.url("connect").unwrap(),
        &format!("PUT /connectors/triple/config {config}"),
        JSON,
    );
    assert!(created.ends_with(" 201"), "{created}");
    let records = || node.run("consume tripled --until-end");
    until("the records", || records().lines().len() >= 2);
    assert_eq!(
        records().lines(),
        [r#"{"n":"1","r":3}"#, r#"{"n":"2","r":6}"#]
    );
}
