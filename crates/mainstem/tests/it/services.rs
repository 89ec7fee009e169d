//! Functions that are services, in SQL and as a transform. `cargo xtask connect functions models` adds kills, limits and real models.

use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use axum::extract::State;
use axum::http::{StatusCode, Uri};
use axum::{Json, Router};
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
    let seen = Seen::default();
    let url = serve(Router::new().fallback(multiply).with_state(seen.clone()));
    (Node::spawn(server(dir)), url, seen)
}

/// Returns its URL.
fn serve(app: Router) -> String {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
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
    url
}

fn server(dir: &Path) -> Command {
    let mut command = Node::server(&dir.join("data"), "127.0.0.1:0");
    command
        .args(["--files", "."])
        .current_dir(dir)
        .env("MAINSTEM_HTTP_SINK_NETWORKS", "127.0.0.1");
    command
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

/// Defines the function `f`, and a job that calls it for these values.
fn call(node: &Node, options: &str, values: &str) -> Done {
    sql(node, &format!(
        "CREATE FUNCTION f(n TEXT) RETURNS TEXT LANGUAGE HTTP WITH (retry.backoff.ms = 1, {options});
        CREATE SOURCE texts (n TEXT); CREATE SOURCE results (r TEXT); INSERT INTO texts VALUES {values};
        INSERT INTO results SELECT f(n) AS r FROM texts"
    ))
}

fn results(node: &Node, count: usize) -> String {
    let read = || node.run("consume results --until-end");
    until("the results", || read().lines().len() >= count);
    read()
        .lines()
        .join(" ")
        .replace(['{', '}', '"'], "")
        .replace("r:", "")
}

#[test]
fn a_model_s_errors_cost_only_the_rows_that_cause_them() {
    // A text, and the first response to it. The second one is a success.
    #[rustfmt::skip]
    let cases = [
        ("credit", 402, json!({"error": {"code": 402}})),
        ("flagged", 403, json!({"error": {"code": 403, "metadata": {"flagged_input": "flagged"}}})),
        ("down", 200, json!({"error": {"code": 502}})),
        ("huge", 429, json!({"error": {"message": "Request too large for m on tokens per min (TPM)"}})),
        ("half", 200, json!({"choices": [{"finish_reason": "error", "message": {"content": "h"}}]})),
        ("empty", 200, json!({"choices": [{"finish_reason": "length", "message": {"content": ""}}]})),
        ("cut", 200, json!({"choices": [{"finish_reason": "length", "message": {"content": "c"}}]})),
        ("option", 400, json!({"error": {"code": "unsupported_parameter", "param": "max_tokens"}})),
    ];
    let values = Vec::from_iter(cases[..7].iter().map(|it| format!("('{}')", it.0))).join(", ");
    let left = Arc::new(Mutex::new(Vec::from(cases)));
    let url = serve(
        Router::new().fallback(move |Json(body): Json<Value>| async move {
            let (text, mut left) = (&body["messages"][0]["content"], left.lock().unwrap());
            let first = left.extract_if(.., |it| text == it.0).next();
            let success =
                json!({"choices": [{"finish_reason": "stop", "message": {"content": text}}]});
            let (_, status, body) = first.unwrap_or(("", 200, success));
            (StatusCode::from_u16(status).unwrap(), Json(body))
        }),
    );
    let dir = tempfile::tempdir().unwrap();
    let node = Node::spawn(server(dir.path()));
    let done = call(
        &node,
        &format!("url = '{url}', api = 'openai-chat', model = 'm', max.tokens = 5"),
        &values,
    );
    assert_eq!(done.code, Some(0), "{done:?}");
    assert_eq!(results(&node, 3), "credit down c");
    node.run_with(&["produce", "texts"], "{\"n\":\"option\"}\n");
    until("the failure", || {
        node.run_with(&["sql", "-e", "SHOW JOBS"], "")
            .out
            .contains("request.fields")
    });
    assert_eq!(
        node.must("consume dlq.insert_into_results --until-end")
            .lines()
            .len(),
        4
    );
}

#[test]
fn a_service_that_times_out_gets_fewer_rows() {
    // It never finishes a request of more than two rows. The number of requests has the same limit, and `load.rs` tests that.
    let url = serve(Router::new().fallback(async |Json(body): Json<Value>| {
        let rows = body["rows"].as_array().unwrap();
        if rows.len() > 2 {
            std::future::pending::<()>().await;
        }
        Json(json!({"results": Value::from_iter(rows.iter().map(|it| it["n"].clone()))}))
    }));
    let dir = tempfile::tempdir().unwrap();
    let node = Node::spawn(server(dir.path()));
    let options = format!(
        "url = '{url}', batch.max.size = 4, max.in.flight.requests = 1, http.request.timeout.ms = 300"
    );
    call(&node, &options, "('a'), ('b'), ('c'), ('d')");
    assert_eq!(results(&node, 4), "a b c d");
}

#[test]
fn a_sink_that_retries_calls_its_service_once() {
    let dir = tempfile::tempdir().unwrap();
    let (node, url, seen) = start(dir.path());
    let requests = Arc::new(AtomicUsize::new(0));
    let count = requests.clone();
    let target = serve(Router::new().fallback(move || async move {
        match count.fetch_add(1, Ordering::Relaxed) {
            ..3 => StatusCode::SERVICE_UNAVAILABLE,
            _ => StatusCode::OK,
        }
    }));
    node.run_with(&["produce", "numbers"], "{\"n\":1}\n");
    let config = json!({
        "connector.class": "http-sink", "topics": "numbers", "http.api.url": target, "max.retries": 0,
        "value.converter.schemas.enable": false,
        "transforms": "f", "transforms.f.type": "mainstem.transforms.CallFunction",
        "transforms.f.url": format!("{url}/3"), "transforms.f.result.field": "r",
    });
    let created = request(
        node.url("connect").unwrap(),
        &format!("PUT /connectors/out/config {config}"),
        JSON,
    );
    assert!(created.ends_with(" 201"), "{created}");
    until("the delivery", || {
        request(
            node.url("connect").unwrap(),
            "GET /connectors/out/status",
            JSON,
        );
        requests.load(Ordering::Relaxed) > 3
    });
    assert_eq!(*seen.lock().unwrap(), [1]);
}

#[test]
fn a_function_reaches_its_service_through_a_proxy_on_request() {
    // A proxy gets the whole URL.
    let proxy =
        serve(Router::new().fallback(async |uri: Uri| Json(json!({"results": [uri.host()]}))));
    let dir = tempfile::tempdir().unwrap();
    let mut command = server(dir.path());
    command
        .env("MAINSTEM_USE_PROXY", "true")
        .env("HTTP_PROXY", &proxy);
    command.env("NO_PROXY", "").env_remove("no_proxy");
    let node = Node::spawn(command);
    // This spelling of 127.0.0.1 doesn't bypass the proxy.
    let port = proxy.rsplit(':').next().unwrap();
    call(
        &node,
        &format!("url = 'http://[::ffff:7f00:1]:{port}'"),
        "('a')",
    );
    assert_eq!(results(&node, 1), "[::ffff:7f00:1]");
}
