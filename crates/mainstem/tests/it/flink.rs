//! The life of a view on Flink, against a mock of its gateway and job manager. `cargo xtask interop flink` uses a real one.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};

use axum::http::{StatusCode, Uri};
use serde_json::{Value, json};

use crate::connect::until;
use crate::halfway::expire;
use crate::node::{Node, run};
use crate::secured::{fails, succeeded};
use crate::sql::{check, check_error, sql};
use crate::sql_jobs::await_jobs;

#[derive(Default)]
struct Flink {
    /// Those of the last session.
    settings: Value,
    /// The state of each job.
    jobs: BTreeMap<String, &'static str>,
    /// The savepoint that each job started from.
    starts: Vec<Value>,
    /// Those of the last session.
    statements: String,
    checkpoints: u64,
    refuses: bool,
    is_down: bool,
    /// True while no job can be stopped.
    hangs: bool,
}

impl Flink {
    fn respond(&mut self, path: &str, body: &Value) -> (u16, Value) {
        let found = match Vec::from_iter(path.split('/').skip(2))[..] {
            _ if self.is_down => return (503, json!({"errors": ["down"]})),
            ["sessions"] => {
                self.statements.clear();
                self.settings = body["properties"].clone();
                json!({"sessionHandle": "s"})
            }
            ["sessions", _] => json!({"properties": {"execution.checkpointing.dir": "dir"}}),
            [.., "statements"] => {
                self.statements += body["statement"].as_str().unwrap();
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
            ["jobs", _, "checkpoints"] => {
                self.checkpoints += 1;
                json!({"latest": {"completed": {"id": 0, "external_path": self.checkpoints.to_string()}}})
            }
            ["jobs", _, "stop"] if self.hangs => return (503, json!({"errors": ["busy"]})),
            ["jobs", id, "stop"] => {
                self.jobs.insert(id.to_owned(), "FINISHED");
                json!({"request-id": "r"})
            }
            [.., "savepoints", _] => json!({"operation": {"location": "saved"}}),
            _ => json!({}),
        };
        (200, found)
    }

    /// The values of an option in the last script.
    fn options(&self, name: &str) -> Vec<String> {
        let start = format!("'{name}' = '");
        let rests = self.statements.split(&start).skip(1);
        Vec::from_iter(rests.map(|it| it.split('\'').next().unwrap().to_owned()))
    }

    fn running(&self) -> usize {
        self.jobs.values().filter(|it| **it == "RUNNING").count()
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
    until("a second job", || flink().starts.len() == 2);
    must("DROP MATERIALIZED VIEW v");
    assert_eq!(Vec::from_iter(flink().jobs.values()), [&"FINISHED"; 2]);

    must(&create("w"));
    flink().jobs.clear();
    await_jobs(&node, "Flink has lost job");
    check_error(&node, "RESTART w", "Flink has lost job");
    must("DROP MATERIALIZED VIEW w");
    assert_eq!(flink().starts, [Value::Null, "saved".into(), Value::Null]);
}

const TOTALS: &str = "CREATE SOURCE s (k TEXT, n BIGINT); INSERT INTO s VALUES ('a', 1);
    CREATE MATERIALIZED VIEW v AS SELECT k, sum(n) AS n FROM s GROUP BY k;
    CREATE MATERIALIZED VIEW w AS SELECT sum(n) AS n FROM v;";
const TO_FLINK: &str = "CREATE OR REPLACE FORCE MATERIALIZED VIEW v WITH (engine = 'flink') AS SELECT k, sum(n) AS n FROM s GROUP BY k";

fn start(dir: &Path, url: &str) -> Node {
    let mut server = Node::server(dir, "127.0.0.1:0");
    server.args(["--flink", url, "--flink-manager", url]);
    let mut node = Node::spawn(server);
    drop(node.listen());
    node
}

/// Adds 1 to the input, and checks the total at the end of both views.
fn check_grows(node: &Node, total: i64) {
    let script = "INSERT INTO s VALUES ('a', 1); SELECT n FROM w";
    check(node, script, &[&format!(r#"{{"n":{total}}}"#)]);
}

fn begin(node: &Node, statement: &str) -> Child {
    let mut command = node.command(&["sql", "-e", statement]);
    command.stderr(Stdio::null()).spawn().unwrap()
}

/// Does the work of Flink's last job: it writes a row, and commits the end of its input.
fn catch_up(node: &Node, flink: &Mutex<Flink>, row: &str) {
    let [topics, groups] =
        ["topic", "properties.group.id"].map(|it| flink.lock().unwrap().options(it));
    let done = node.run_with(&["produce", &topics[1], "--key-separator", "|"], row);
    assert_eq!(done.code, Some(0), "{done:?}");
    node.must(&format!(
        "group reset {} --topic {} --to-latest --yes",
        groups[0], topics[0]
    ));
}

#[test]
fn an_overtaken_view_stops_until_the_loss_is_confirmed() {
    let (dir, shared) = (tempfile::tempdir().unwrap(), Arc::<Mutex<Flink>>::default());
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let (url, flink) = (serve(shared.clone(), &runtime), || shared.lock().unwrap());
    let node = start(dir.path(), &url);
    node.must("topic create s");
    let script = "CREATE SOURCE s (n INT); CREATE MATERIALIZED VIEW v WITH (engine = 'flink') AS SELECT n FROM s;
        PAUSE v; INSERT INTO s VALUES (1); INSERT INTO s VALUES (2)";
    assert_eq!(sql(&node, &[], script).code, Some(0));
    let is_strict = || flink().options("properties.auto.offset.reset") == ["none"];
    assert!(is_strict());
    expire(&node, "s", 1);
    sql(&node, &[], "RESUME v");
    await_jobs(&node, "offsets 0 to 0 of s-0 were deleted");
    check_error(&node, "RESTART v", "RESTART v CONFIRMED");
    assert_eq!(flink().starts.len(), 1);

    assert_eq!(sql(&node, &[], "RESTART v CONFIRMED").code, Some(0));
    until("a job that may skip", || flink().starts.len() == 2);
    assert!(!is_strict());
    catch_up(&node, &shared, "|{\"n\":2}");
    until("the next job", || flink().starts.len() == 3);
    assert!(is_strict());
    assert_eq!(flink().starts[2], "saved");
}

#[test]
fn a_node_without_flink_keeps_the_old_view() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    check(&node, TOTALS, &[]);
    check_error(&node, TO_FLINK, "no worker is connected to Flink");
    check_grows(&node, 2);
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn the_old_view_serves_until_flink_has_caught_up() {
    let (dir, shared) = (tempfile::tempdir().unwrap(), Arc::<Mutex<Flink>>::default());
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let (url, flink) = (serve(shared.clone(), &runtime), || shared.lock().unwrap());
    let node = start(dir.path(), &url);
    check(&node, TOTALS, &[]);

    flink().refuses = true;
    check_error(&node, TO_FLINK, "Flink refuses the script");
    check_grows(&node, 2);
    *flink() = Flink {
        is_down: true,
        ..Flink::default()
    };
    check_error(&node, TO_FLINK, "returned status 503");
    check_grows(&node, 3);
    flink().is_down = false;

    let mut cancelled = begin(&node, TO_FLINK);
    until("the first job", || flink().running() == 1);
    check(&node, "CANCEL v", &[]);
    assert!(!cancelled.wait().unwrap().success());
    assert_eq!(flink().running(), 0);

    let mut interrupted = begin(&node, TO_FLINK);
    until("the second job", || flink().running() == 1);
    check_grows(&node, 4);
    node.kill();
    interrupted.kill().unwrap();
    interrupted.wait().unwrap();
    let node = start(dir.path(), &url);
    check_grows(&node, 5);
    catch_up(&node, &shared, r#"{"k":"a"}|{"k":"a","n":50}"#);
    check(
        &node,
        &format!("{TO_FLINK}; SELECT n FROM w"),
        &[r#"{"n":50}"#],
    );
    assert_eq!(flink().starts, [Value::Null, Value::Null, "saved".into()]);
    assert_eq!(flink().options("topic"), ["s", "v", "dlq.v"]);

    check(&node, &TO_FLINK.replace("WITH (engine = 'flink')", ""), &[]);
    assert_eq!(flink().running(), 0);
    check_grows(&node, 6);
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_move_to_or_from_flink_asks_if_its_input_has_expired() {
    let (dir, shared) = (tempfile::tempdir().unwrap(), Arc::<Mutex<Flink>>::default());
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let (url, flink) = (serve(shared.clone(), &runtime), || shared.lock().unwrap());
    let node = start(dir.path(), &url);
    let select = "AS SELECT k, sum(n) AS n FROM s GROUP BY k";
    let create = format!("{TOTALS} CREATE MATERIALIZED VIEW f {ON_FLINK} {select}");
    succeeded(sql(&node, &[], &create));
    catch_up(&node, &shared, r#"{"k":"a"}|{"k":"a","n":1}"#);
    check(&node, "SELECT n FROM w", &[r#"{"n":1}"#]);
    expire(&node, "s", 1);
    for (view, options) in [("v", ON_FLINK), ("f", "")] {
        let replace = format!("CREATE OR REPLACE MATERIALIZED VIEW {view} {options} {select}");
        let loss = format!("lose what {view} got from records that topic s no longer has");
        fails(node.command(&["sql", "-e", &replace]), 2, &[&loss]);
        assert_eq!(sql(&node, &[], &format!("SELECT n FROM {view}")).out, "1\n");
    }
    let jobs = Vec::from_iter(flink().jobs.values().copied());
    assert_eq!(jobs, ["RUNNING"]);
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_reader_on_flink_is_proven_before_it_starts_anew() {
    let (dir, shared) = (tempfile::tempdir().unwrap(), Arc::<Mutex<Flink>>::default());
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let (url, flink) = (serve(shared.clone(), &runtime), || shared.lock().unwrap());
    let node = start(dir.path(), &url);
    let create = "CREATE MATERIALIZED VIEW f WITH (engine = 'flink') AS SELECT k, n FROM v";
    assert_eq!(sql(&node, &[], &format!("{TOTALS} {create}")).code, Some(0));
    catch_up(&node, &shared, r#"{"k":"a"}|{"k":"a","n":1}"#);
    let rows = || sql(&node, &[], "SELECT n FROM v; SELECT n FROM f").out;

    let replace = "CREATE OR REPLACE FORCE MATERIALIZED VIEW v AS SELECT k, sum(n) * 2 AS n FROM s GROUP BY k";
    flink().refuses = true;
    check_error(&node, replace, "Flink refuses the script");
    assert_eq!((rows(), flink().running()), ("1\n1\n".to_owned(), 1));
    flink().refuses = false;

    let mut replacing = begin(&node, replace);
    until("both jobs", || flink().running() == 2);
    let built = "consume mainstem.v.next.rows --from-beginning --until-end";
    until("the new input", || node.run(built).lines().len() == 1);
    catch_up(&node, &shared, r#"{"k":"a"}|{"k":"a","n":2}"#);
    assert!(replacing.wait().unwrap().success());
    assert_eq!(flink().starts, [const { Value::Null }; 3]);
    assert_eq!(flink().options("topic"), ["v", "f", "dlq.f"]);
    assert_eq!((rows(), flink().running()), ("2\n".to_owned(), 1));
}

/// Applies a pipeline with a source `s` of these columns, a view `v` with these options, and its reader `w`.
fn apply(node: &Node, dir: &Path, columns: &str, options: &str) -> Command {
    let folder = dir.join("shop");
    let statements = format!(
        "CREATE SOURCE s (k TEXT, {columns} BIGINT);
        CREATE MATERIALIZED VIEW v {options} AS SELECT k, sum({columns}) AS n FROM s GROUP BY k;
        CREATE MATERIALIZED VIEW w AS SELECT sum(n) AS n FROM v;"
    );
    std::fs::create_dir_all(&folder).unwrap();
    std::fs::write(folder.join("shop.sql"), statements).unwrap();
    std::fs::write(folder.join("pipeline.yaml"), "name: shop\ntopics: {s: {}}").unwrap();
    node.command(&["pipeline", "apply", folder.to_str().unwrap()])
}

const ON_FLINK: &str = "WITH (engine = 'flink')";

fn has_trial(node: &Node) -> bool {
    node.must("topic list --internal").out.contains(".trial.")
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_refused_apply_keeps_the_old_view() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(&dir.path().join("data"));
    let apply = |options| apply(&node, dir.path(), "n", options);
    succeeded(run(apply(""), ""));
    check_grows(&node, 1);
    let unchanged = "nothing was changed";
    fails(apply(ON_FLINK), 1, &[unchanged, "no worker is connected"]);
    check_grows(&node, 2);
    assert!(!has_trial(&node));

    check(&node, "CREATE SOURCE other (n INT) WITH (topic = 't')", &[]);
    let mut taken = apply("WITH (topic = 't')");
    taken.arg("--allow-data-loss");
    fails(taken, 1, &[unchanged, "topic t is used by a source"]);
    check_grows(&node, 3);
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn an_apply_lets_flink_try_before_it_deletes() {
    let (dir, shared) = (tempfile::tempdir().unwrap(), Arc::<Mutex<Flink>>::default());
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let (url, flink) = (serve(shared.clone(), &runtime), || shared.lock().unwrap());
    let node = start(&dir.path().join("data"), &url);
    let apply = |columns, options| apply(&node, dir.path(), columns, options);
    succeeded(run(apply("n", ""), ""));
    check_grows(&node, 1);

    // The stored source lacks the column of the new query.
    flink().refuses = true;
    let words = ["nothing was changed", "Flink refuses the script"];
    fails(apply("amount", ON_FLINK), 1, &words);
    check_grows(&node, 2);

    // Without its job's end, the apply can't get past the trial.
    (flink().refuses, flink().hangs) = (false, true);
    let mut interrupted = apply("amount", ON_FLINK).spawn().unwrap();
    until("the trial", || flink().running() == 1);
    interrupted.kill().unwrap();
    interrupted.wait().unwrap();
    let topics = flink().options("topic");
    assert!(topics.iter().all(|it| it.contains(".trial.")), "{topics:?}");
    check_grows(&node, 3);
    flink().hangs = false;

    succeeded(run(apply("amount", ON_FLINK), ""));
    assert_eq!(flink().options("topic"), ["s", "v", "dlq.v"]);
    assert_eq!(flink().starts, [const { Value::Null }; 3]);
    assert_eq!((flink().running(), has_trial(&node)), (1, false));
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn the_rows_of_a_dropped_view_stay_until_flink_accepts() {
    let (dir, shared) = (tempfile::tempdir().unwrap(), Arc::<Mutex<Flink>>::default());
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let (url, flink) = (serve(shared.clone(), &runtime), || shared.lock().unwrap());
    let node = start(dir.path(), &url);
    check(&node, &format!("{TOTALS} SELECT n FROM w"), &[r#"{"n":1}"#]);
    check(&node, "DROP MATERIALIZED VIEW v CASCADE", &[]);
    let create = TO_FLINK.replace("OR REPLACE FORCE ", "");
    let rows = || node.run("consume v --from-beginning --until-end").out;

    flink().refuses = true;
    check_error(&node, &create, "Flink refuses the script");
    assert_eq!((rows().lines().count(), has_trial(&node)), (1, false));
    flink().refuses = false;
    let done = succeeded(sql(&node, &[], &create));
    assert!(done.err.contains("topic v are deleted"), "{done:?}");
    assert_eq!((rows(), flink().running()), (String::new(), 1));
}
