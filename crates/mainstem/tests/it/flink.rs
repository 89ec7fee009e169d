//! The life of a view on Flink, against a mock of its gateway and job manager. `cargo xtask interop flink` uses a real one.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use axum::http::{StatusCode, Uri};
use serde_json::{Value, json};

use crate::node::Node;
use crate::sql::{check_error, sql};
use crate::sql_jobs::await_jobs;

#[derive(Default)]
struct Flink {
    /// Those of the last session.
    settings: Value,
    /// The state of each job.
    jobs: BTreeMap<String, &'static str>,
    /// The savepoint that each job started from.
    starts: Vec<Value>,
    refuses: bool,
}

impl Flink {
    fn respond(&mut self, path: &str, body: &Value) -> (u16, Value) {
        let found = match Vec::from_iter(path.split('/').skip(2))[..] {
            ["sessions"] => {
                self.settings = body["properties"].clone();
                json!({"sessionHandle": "s"})
            }
            ["sessions", _] => json!({"properties": {"execution.checkpointing.dir": "dir"}}),
            [.., "statements"] => {
                if body["statement"].as_str().unwrap().starts_with("EXECUTE") {
                    self.jobs.insert(
                        self.settings["$internal.pipeline.job-id"]
                            .as_str()
                            .unwrap()
                            .to_owned(),
                        "RUNNING",
                    );
                    self.starts
                        .push(self.settings["execution.state-recovery.path"].clone());
                }
                json!({"operationHandle": "o"})
            }
            [.., "status"] => json!({"status": if self.refuses { "ERROR" } else { "FINISHED" }}),
            [.., "result", _] => {
                return (
                    500,
                    json!({"errors": ["Outer\nCaused by: a.b.Invalid: hunter2 is wrong\n\tat c"]}),
                );
            }
            ["jobs", id] => match self.jobs.get(id) {
                Some(state) => json!({"state": state, "vertices": [], "now": 1}),
                None => return (404, json!({"errors": ["a.FlinkJobNotFoundException"]})),
            },
            ["jobs", id, "checkpoints"] if self.jobs.get(id) == Some(&"FINISHED") => {
                json!({"latest": {"savepoint": {"id": 1, "checkpoint_type": "SYNC_SAVEPOINT", "external_path": "saved"}}})
            }
            ["jobs", id, "stop"] => {
                self.jobs.insert(id.to_owned(), "FINISHED");
                json!({"request-id": "r"})
            }
            [.., "savepoints", _] => json!({"operation": {"location": "saved"}}),
            _ => json!({}),
        };
        (200, found)
    }
}

/// Returns its URL.
fn serve(flink: Arc<Mutex<Flink>>, runtime: &tokio::runtime::Runtime) -> String {
    let listener = runtime
        .block_on(tokio::net::TcpListener::bind("127.0.0.1:0"))
        .unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let respond = move |uri: Uri, body: String| {
        let (status, body) = flink
            .lock()
            .unwrap()
            .respond(uri.path(), &serde_json::from_str(&body).unwrap_or_default());
        std::future::ready((StatusCode::from_u16(status).unwrap(), body.to_string()))
    };
    runtime.spawn(axum::serve(listener, axum::Router::new().fallback(respond)).into_future());
    url
}

#[test]
fn a_view_has_one_job_at_a_time_and_never_starts_over() {
    let (dir, shared) = (tempfile::tempdir().unwrap(), Arc::<Mutex<Flink>>::default());
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let (url, client) = (serve(shared.clone(), &runtime), dir.path().join("client"));
    let flink = || shared.lock().unwrap();
    std::fs::write(&client, "ssl.key.password=hunter2").unwrap();
    let mut server = Node::server(&dir.path().join("data"), "127.0.0.1:0");
    server
        .args(["--flink", &url, "--flink-manager", &url, "--flink-client"])
        .arg(client);
    let mut node = Node::spawn(server);
    drop(node.listen());
    let must = |script: &str| {
        let done = sql(&node, &[], script);
        assert_eq!(done.code, Some(0), "{done:?}");
    };
    let create = |name| {
        format!("CREATE MATERIALIZED VIEW {name} WITH (engine = 'flink') AS SELECT n FROM s;")
    };
    must("CREATE SOURCE s (n INT); INSERT INTO s VALUES (1)");

    flink().refuses = true;
    check_error(
        &node,
        &create("v"),
        "Flink refuses the script: Invalid: *** is wrong",
    );
    flink().refuses = false;

    must(&(create("v") + "RESTART v; PAUSE v"));
    assert_eq!(Vec::from_iter(flink().jobs.values()), [&"FINISHED"]);
    must("RESUME v");
    crate::connect::until("a second job", || flink().starts.len() == 2);
    must("DROP MATERIALIZED VIEW v");
    assert_eq!(Vec::from_iter(flink().jobs.values()), [&"FINISHED"; 2]);

    must(&create("w"));
    flink().jobs.clear();
    await_jobs(&node, "Flink has lost job");
    check_error(&node, "RESTART w", "Flink has lost job");
    must("DROP MATERIALIZED VIEW w");
    assert_eq!(flink().starts, [Value::Null, "saved".into(), Value::Null]);
}
