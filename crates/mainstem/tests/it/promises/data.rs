//! Promise 2: the data of a release opens, whole. `tests/releases/write_data.py` writes the archives, and the steps in them.

use std::fs::File;

use bytes::BytesMut;
use mainstem_protocol::ErrorCode;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::cluster::{self, Ports};
use super::{Shell, releases};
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

fn check(archive: &str, grows: bool) {
    let mut shell = unpack(archive);
    let steps = std::fs::read(shell.dir.path().join("steps.json")).unwrap();
    let Steps {
        options,
        flags,
        ports,
        steps,
    } = serde_json::from_slice(&steps).unwrap();
    let (options, flags) = (options.join(" -o "), flags.join(" "));
    let options = format!("--data-dir data -o {options} {flags}");
    if grows || !ports.is_empty() {
        cluster::start(&mut shell, &options, &ports);
    } else {
        shell.start(&options);
    }
    for step in &steps {
        let what = format!("{archive}: {:?} {:.200}", step.action, step.input);
        let lines = perform(&mut shell, step);
        for (line, expected) in lines.iter().zip(&step.rows) {
            let mut found: Map<String, Value> = serde_json::from_str(line).unwrap();
            found.retain(|key, _| expected.contains_key(key));
            assert_eq!(&found, expected, "{what}\n{line}");
        }
        assert_eq!(lines.len(), step.rows.len(), "{what}\n{lines:?}");
    }
    if grows {
        let copied = shell.run("mainstem cluster may-stop 1 --wait=90s", "");
        assert_eq!(copied.code, Some(0), "{archive}: {copied:?}");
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

fn archives() -> impl Iterator<Item = &'static str> {
    let files = super::FROZEN.iter().map(|(name, _)| *name);
    files.filter(|name| name.contains(".zip") && !name.ends_with(super::transcripts::ARCHIVE))
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn the_data_of_every_release_opens_whole() {
    archives().for_each(|archive| check(archive, false));
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn the_data_of_every_release_grows_into_a_cluster() {
    // Growth copies topics and metadata. These archives are a cluster already, start other nodes, or add only what is inside topics and files.
    let left_out = [
        "bucket.zip",
        "cluster.zip",
        "disk.zip",
        "lake.zip",
        "mirror.zip",
        "types.zip",
        "views.zip",
    ];
    archives()
        .filter(|archive| !left_out.iter().any(|name| archive.ends_with(name)))
        .for_each(|archive| check(archive, true));
}
