//! Promise 2: the data of a release opens, whole. `tests/releases/write_data.py` writes the archives, and the steps in them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;

use bytes::BytesMut;
use mainstem_client::{Cluster, ClusterOptions};
use mainstem_jobs::team::{TeamMember, WORKERS, WorkerMembership};
use mainstem_jobs::upgrade;
use mainstem_protocol::ErrorCode;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::cluster::{self, Ports};
use super::{Shell, archives, releases};
use crate::connect::until;
use crate::wire::{Wire, produce_request};

#[derive(Deserialize)]
struct Steps {
    /// The node's properties.
    options: Vec<String>,
    /// Its other arguments.
    #[serde(default)]
    flags: Vec<String>,
    /// Only a cluster has them.
    #[serde(default)]
    ports: Vec<Ports>,
    steps: Vec<Step>,
}

#[derive(Deserialize)]
struct Step {
    #[serde(flatten)]
    action: Action,
    input: String,
    /// What the action must return, in order. It may return more keys.
    rows: Vec<Map<String, Value>>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Action {
    /// A shell line that succeeds.
    Run(String),
    /// The same, repeated until it prints enough rows.
    Until(String),
    /// A database file. The input is the query.
    Sqlite(String),
    /// A topic whose last batch is sent again, as by a producer that missed the response. The input is the last offset.
    Resend(String),
    /// A frame with the heartbeat of a group's member, which goes to its coordinator. The row has its `error`.
    Heartbeat(Vec<u8>),
    /// Options with which the node starts again, after a kill.
    Restart(String),
    /// Options with which the source of a mirror starts.
    Source(String),
}

pub(super) fn unpack(archive: &str) -> Shell {
    let shell = Shell::new();
    let mut packed = zip::ZipArchive::new(File::open(releases().join(archive)).unwrap()).unwrap();
    packed.extract(shell.dir.path()).unwrap();
    shell
}

/// The options of an archive's nodes, their recorded ports, and its steps.
fn read_steps(shell: &Shell) -> (String, Vec<Ports>, Vec<Step>) {
    let steps = std::fs::read(shell.dir.path().join("steps.json")).unwrap();
    let Steps {
        options,
        flags,
        ports,
        steps,
    } = serde_json::from_slice(&steps).unwrap();
    let (options, flags) = (options.join(" -o "), flags.join(" "));
    let options = format!("--data-dir data -o {options} {flags}");
    (options, ports, steps)
}

fn check(archive: &str, grows: bool) {
    let mut shell = unpack(archive);
    let (options, ports, mut steps) = read_steps(&shell);
    if archive == "5/late.zip" {
        // Its steps wait for a difference, and repair it. The sink does that by itself, so only the last check of the rows applies.
        let equal = Step {
            action: Action::Until("mainstem reconcile copy >/dev/null && echo {}".to_owned()),
            input: String::new(),
            rows: vec![Map::new()],
        };
        steps.splice(steps.len() - 4..steps.len() - 1, [equal]);
    }
    if grows || !ports.is_empty() {
        cluster::start(&mut shell, &options, &ports);
    } else {
        shell.start(&options);
    }
    perform_all(&mut shell, archive, &steps);
    if grows {
        let copied = shell.run("mainstem cluster may-stop 1 --wait=90s", "");
        assert_eq!(copied.code, Some(0), "{archive}: {copied:?}");
    }
}

fn perform_all(shell: &mut Shell, archive: &str, steps: &[Step]) {
    for step in steps {
        let what = format!("{archive}: {:?} {:.200}", step.action, step.input);
        let lines = perform(shell, step);
        for (line, expected) in lines.iter().zip(&step.rows) {
            let mut found: Map<String, Value> = serde_json::from_str(line).unwrap();
            found.retain(|key, _| expected.contains_key(key));
            assert_eq!(&found, expected, "{what}\n{line}");
        }
        assert_eq!(lines.len(), step.rows.len(), "{what}\n{lines:?}");
    }
}

fn perform(shell: &mut Shell, step: &Step) -> Vec<String> {
    match &step.action {
        Action::Run(line) => {
            let done = shell.run(line, &step.input);
            assert_eq!(done.code, Some(0), "{line}: {done:?}");
            done.out.lines().map(str::to_owned).collect()
        }
        Action::Until(line) => {
            let mut out = String::new();
            until(line, || {
                out = shell.run(line, &step.input).out;
                out.lines().count() >= step.rows.len()
            });
            out.lines().map(str::to_owned).collect()
        }
        Action::Sqlite(file) => {
            let database = rusqlite::Connection::open(shell.dir.path().join(file)).unwrap();
            let mut query = database.prepare(&step.input).unwrap();
            let rows = query.query_map([], |row| row.get(0)).unwrap();
            rows.map(Result::unwrap).collect()
        }
        Action::Resend(topic) => {
            let mut wire = Wire::to(shell.node.as_ref().unwrap());
            resend(&mut wire, topic, step.input.parse().unwrap());
            Vec::new()
        }
        Action::Restart(options) => {
            shell.start(options);
            Vec::new()
        }
        Action::Source(options) => {
            shell.start_source(options);
            Vec::new()
        }
        Action::Heartbeat(frame) => {
            vec![json!({"error": heartbeat(shell, frame).code()}).to_string()]
        }
    }
}

/// The node must recognise the batch by the stored state of its producer, and return its first offset.
fn resend(wire: &mut Wire, topic: &str, offset: i64) {
    let mut batch = BytesMut::from(wire.fetch(topic, offset).0);
    let base_offset = i64::from_be_bytes(batch[..8].try_into().unwrap());
    batch[..8].fill(0);
    let response = wire.ask(9, &produce_request(topic, batch.freeze()));
    let result = &response.responses[0].partition_responses[0];
    assert_eq!((result.error_code, result.base_offset), (0, base_offset));
}

/// Tries all nodes, until the coordinator has loaded its groups.
fn heartbeat(shell: &Shell, frame: &[u8]) -> ErrorCode {
    let mut nodes = shell.node.iter().chain(&shell.others.nodes).cycle();
    let mut error = ErrorCode::None;
    until("the coordinator", || {
        let mut wire = Wire::to(nodes.next().unwrap());
        assert!(wire.send(frame));
        // The error follows the header and the throttle time.
        let response = wire.frame().unwrap();
        error = ErrorCode::from_code(i16::from_be_bytes([response[9], response[10]]));
        !matches!(
            error,
            ErrorCode::NotCoordinator
                | ErrorCode::CoordinatorLoadInProgress
                | ErrorCode::CoordinatorNotAvailable
        )
    });
    error
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn the_data_of_every_release_up_to_4_opens_whole() {
    archives()
        .filter(|it| *it < "5")
        .for_each(|archive| check(archive, false));
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn the_data_of_every_release_from_5_opens_whole() {
    archives()
        .filter(|it| *it >= "5")
        .for_each(|archive| check(archive, false));
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn the_data_of_every_release_grows_into_a_cluster() {
    // Growth copies topics and metadata. These archives are a cluster already, start other nodes, or add only what is inside topics and files.
    let left_out = [
        "bucket.zip",
        "captured.zip",
        "cluster.zip",
        "columns.zip",
        "database.zip",
        "disk.zip",
        "expired.zip",
        "lake.zip",
        "late.zip",
        "letters.zip",
        "mirror.zip",
        "packs.zip",
        "standby.zip",
        "tables.zip",
        "types.zip",
        "views.zip",
    ];
    archives()
        .filter(|archive| !left_out.iter().any(|name| archive.ends_with(name)))
        .for_each(|archive| check(archive, true));
}

/// The versions of the newest definitions.
fn versions(shell: &Shell) -> BTreeSet<u64> {
    let read = "mainstem consume mainstem.definitions --until-end --committed --json";
    let records = shell.run(read, "");
    let mut newest = BTreeMap::new();
    for record in records.lines() {
        let record: Value = record.parse().unwrap();
        let value = record["value"]
            .as_str()
            .map(|it| it.parse::<Value>().unwrap());
        newest.insert(record["key"].to_string(), value);
    }
    let definitions = newest
        .into_values()
        .flatten()
        .filter(|it| it.get("number").is_some());
    definitions
        .map(|it| it["version"].as_u64().unwrap_or(1))
        .collect()
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn the_definitions_of_every_release_are_migrated_without_a_command() {
    for archive in ["2/jobs.zip", "3/views.zip", "4/views.zip", "5/columns.zip"] {
        let mut shell = unpack(archive);
        let (options, _, _) = read_steps(&shell);
        shell.start(&options);
        until(archive, || versions(&shell) == [2].into());
        if archive == "5/columns.zip" {
            let shown = shell.run("mainstem sql", "SHOW CREATE SOURCE texts");
            assert!(shown.out.contains("nested = 'text'"), "{shown:?}");
            let again = "CREATE SOURCE texts WITH (topic = 'carts', format = 'json-schema');
                CREATE SOURCE recent WITH (topic = 'carts', format = 'json-schema');
                SELECT tags FROM texts; SELECT tags FROM recent";
            let done = shell.run("mainstem sql --json", again);
            let rows = Vec::from_iter(done.lines().into_iter().filter(|it| it.contains("tags")));
            assert_eq!(
                rows,
                [r#"{"tags":"[\"a\",\"b\"]"}"#, r#"{"tags":["a","b"]}"#],
                "{done:?}"
            );
        }
    }
}

/// Checks that the gate is closed for this reason, and that a new definition has the previous release's format.
fn check_closed(shell: &Shell, name: &str, reason: &str) {
    let options = ClusterOptions {
        bootstrap: shell.node.as_ref().unwrap().address.clone(),
        ..ClusterOptions::default()
    };
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let cluster = runtime.block_on(Cluster::connect(options)).unwrap();
    until(reason, || {
        let checked = runtime.block_on(upgrade::check(&cluster));
        checked.is_err_and(|it| it.to_string().contains(reason))
    });
    let done = shell.run("mainstem sql", &format!("CREATE SOURCE {name} (n INT)"));
    assert_eq!(done.code, Some(0), "{done:?}");
    assert_eq!(versions(shell), [1].into());
}

fn stored_definitions(shell: &Shell) -> String {
    shell
        .run("mainstem consume mainstem.definitions --until-end", "")
        .out
}

fn check_password_is_gone(shell: &Shell) {
    let topic = shell.run("mainstem topic describe mainstem.definitions", "");
    assert!(
        topic.err.contains("max.compaction.lag.ms=60000"),
        "{topic:?}"
    );
    shell.run(
        "mainstem topic alter mainstem.definitions --set max.compaction.lag.ms=100",
        "",
    );
    until("the end of the password's records", || {
        let now = stored_definitions(shell);
        now.contains("CREATE SINK copy") && !now.contains("s3cret")
    });
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn the_migration_waits_for_every_node_and_worker() {
    let mut shell = unpack("5/cluster.zip");
    let (options, ports, _) = read_steps(&shell);
    let start = cluster::start_first(&mut shell, &options, &ports, 2);
    until("the definitions", || {
        shell.run("mainstem sql", "SHOW TABLES").code == Some(0)
    });
    check_closed(
        &shell,
        "one",
        "a node was last started with an earlier release",
    );

    let runtime = tokio::runtime::Runtime::new().unwrap();
    let mut quorum_member = runtime.block_on(async {
        let options = ClusterOptions {
            bootstrap: shell.node.as_ref().unwrap().address.clone(),
            ..ClusterOptions::default()
        };
        let old = TeamMember {
            id: "old".to_owned(),
            name: "veteran".to_owned(),
            abilities: r#"{"files":"Anywhere","helps_out":true}"#.to_owned(),
            release: None,
        };
        let mut quorum_member = WorkerMembership::take(
            &Cluster::connect(options).await.unwrap(),
            WORKERS,
            &old,
            false,
        );
        quorum_member.next().await.unwrap();
        quorum_member
    });
    std::thread::scope(|scope| {
        let (done, is_done) = tokio::sync::oneshot::channel::<()>();
        scope.spawn(|| {
            runtime.block_on(async {
                tokio::select! {
                    () = async { while quorum_member.next().await.is_ok() {} } => {}
                    _ = is_done => {}
                }
                quorum_member.leave().await;
            });
        });
        let third = start(&shell, 2);
        check_closed(&shell, "two", "an earlier release: veteran");
        let sink = "CREATE SINK copy FROM two WITH (connector = 'postgres', url = 'postgres://app:s3cret@127.0.0.1:1/shop')";
        let created = shell.run("mainstem sql", sink);
        assert!(
            stored_definitions(&shell).contains("s3cret"),
            "release 0.5 must be able to read it: {created:?}"
        );
        drop(done);
        until("the migration", || versions(&shell) == [2].into());
        check_password_is_gone(&shell);
        drop(third);
    });
}
