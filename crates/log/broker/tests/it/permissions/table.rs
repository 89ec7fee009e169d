//! Runs `testdata/permissions.txt`: every API in every version, with none, some and all of the permissions that it needs.
//!
//! With `PERMISSIONS_OF=host:port`, the test runs against that cluster. `cargo xtask interop permissions` uses this for Apache Kafka.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use mainstem_access::{Acl, Operation, Pattern, Permission, ResourceType};
use mainstem_broker::api_ranges;
use mainstem_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use mainstem_protocol::messages::{AddPartitionsToTxnRequest, InitProducerIdRequest};
use mainstem_protocol::{ErrorCode, Str, Uuid};
use mainstem_stdx::transcript;
use regex::Regex;

use super::callers::{Callers, allow, node};
use super::requests::{Exchange, Names, send, with};
use crate::housekeeping::wait_until;
use crate::power_failure::listed;
use crate::wire::{Wire, topic};

const DENIALS: [ErrorCode; 4] = [
    ErrorCode::TopicAuthorizationFailed,
    ErrorCode::GroupAuthorizationFailed,
    ErrorCode::ClusterAuthorizationFailed,
    ErrorCode::TransactionalIdAuthorizationFailed,
];

struct Case {
    name: String,
    needs: Vec<Acl>,
    /// The lines of the result so far.
    lines: Vec<String>,
}

impl Case {
    /// Reads a name, and lines such as `needs READ topic orders`.
    fn parse(command: &str) -> Self {
        let mut lines = command.lines();
        let name = lines.next().unwrap().to_owned();
        let needs = lines.map(|line| {
            let (operation, resource) = line
                .strip_prefix("needs ")
                .unwrap()
                .split_once(' ')
                .unwrap();
            let operation = Operation::VARIANTS
                .iter()
                .find(|known| known.name() == operation);
            let pattern = resource
                .rsplit_once(' ')
                .map_or(Pattern::cluster(), |(noun, name)| {
                    let kind = ResourceType::VARIANTS
                        .iter()
                        .find(|kind| kind.noun() == noun);
                    Pattern::literal(*kind.unwrap(), name)
                });
            allow(*operation.unwrap(), pattern)
        });
        Self {
            name,
            needs: needs.collect(),
            lines: Vec::new(),
        }
    }

    fn api(&self) -> &str {
        self.name.split(' ').next().unwrap()
    }

    fn exchanges(&self, wire: &mut Wire, names: &Names) -> Vec<(i16, Exchange)> {
        let range = api_ranges().find(|range| range.api.to_string() == self.api());
        let versions = range.into_iter().flat_map(|range| range.min..=range.max);
        versions
            .filter_map(|version| Some((version, send(wire, &self.name, version, names)?)))
            .collect()
    }

    /// Adds a line for each run of versions with the same outcome.
    fn record(
        &mut self,
        label: &str,
        wire: &mut Wire,
        names: &Names,
        shows: fn(&ErrorCode) -> bool,
    ) {
        let exchanges = self.exchanges(wire, names).into_iter();
        let outcomes: Vec<_> = exchanges
            .map(|(version, it)| (version, outcome(&it, names, shows)))
            .collect();
        for run in outcomes.chunk_by(|a, b| a.1 == b.1) {
            let ((first, outcome), (last, _)) = (&run[0], &run[run.len() - 1]);
            self.lines
                .push(format!("{label}, v{first}-{last}: {outcome}"));
        }
    }
}

/// The error codes and operation bits of a response, and the names that it has although the request doesn't.
fn outcome(exchange: &Exchange, names: &Names, shows: fn(&ErrorCode) -> bool) -> String {
    static FIELDS: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(
            r"([A-Za-z]+) \{|(\}|[a-z_]*error_code|[a-z_]*authorized_operations)(?:: (-?[0-9]+))?",
        )
        .unwrap()
    });
    let (mut parts, mut depth) = (Vec::new(), 0);
    for found in FIELDS.captures_iter(&exchange.response) {
        match (found.get(2).map(|field| field.as_str()), found.get(3)) {
            (None, _) => depth += 1,
            (_, None) => depth -= 1,
            (Some(field), Some(value)) if field.ends_with("error_code") => {
                let code = Some(ErrorCode::from_code(value.as_str().parse().unwrap()));
                parts.extend(
                    code.filter(shows)
                        .map(|code| format!("{} at depth {depth}", code.name())),
                );
            }
            (Some(field), Some(value)) => {
                let bits =
                    Some(value.as_str().parse::<i32>().unwrap()).filter(|bits| *bits != i32::MIN);
                parts.extend(bits.map(|bits| format!("{field} {bits:#x}")));
            }
        }
    }
    let id = names.topic_id.to_string();
    let secrets = [&*names.topic, &*names.group, &*names.transaction].map(|name| (name, name));
    for (secret, label) in secrets.into_iter().chain([(&*id, "the topic id")]) {
        if exchange.response.contains(secret) && !exchange.request.contains(secret) {
            parts.push(format!("shows {label}"));
        }
    }
    if parts.is_empty() {
        "-".to_owned()
    } else {
        parts.join(", ")
    }
}

/// Creates a topic, a group with an offset on it, and a transaction that includes it.
fn prepare(admin: &mut Wire) -> Names {
    wait_until("the topic exists", || {
        topic(admin, "orders").topics[0].error_code == 0
    });
    let names = Names {
        topic: Str::from("orders"),
        topic_id: listed(admin)
            .into_iter()
            .find(|(name, _)| name == "orders")
            .map_or(Uuid::ZERO, |(_, id)| id),
        group: Str::from("billing"),
        transaction: Str::from("payments"),
    };
    for case in [
        "Produce",
        "FindCoordinator of a group",
        "FindCoordinator of a transaction",
        "OffsetCommit",
    ] {
        wait_until(case, || {
            send(admin, case, 3, &names)
                .unwrap()
                .response
                .contains("error_code: 0")
        });
    }
    let init = with!(InitProducerIdRequest {
        transactional_id: Some(names.transaction.clone()),
        transaction_timeout_ms: 600_000
    });
    wait_until("the producer has an id", || {
        admin.ask(4, &init).error_code == 0
    });
    let producer = admin.ask(4, &init);
    let add = with!(AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: names.transaction.clone(),
        v3_and_below_producer_id: producer.producer_id,
        v3_and_below_producer_epoch: producer.producer_epoch,
        v3_and_below_topics: vec![AddPartitionsToTxnTopic {
            name: names.topic.clone(),
            partitions: vec![0]
        }]
    });
    let added = admin.ask(3, &add).results_by_topic_v3_and_below;
    assert_eq!(added[0].results_by_partition[0].partition_error_code, 0);
    names
}

/// The size of every segment, including those of the metadata log.
fn segments(dir: &Path) -> BTreeMap<PathBuf, u64> {
    let partitions = std::fs::read_dir(dir)
        .unwrap()
        .filter_map(|entry| entry.unwrap().path().read_dir().ok());
    let files = partitions.flatten().map(|entry| entry.unwrap().path());
    let segments =
        files.filter(|path| path.extension().is_some_and(|extension| extension == "log"));
    segments
        .map(|path| (path.clone(), path.metadata().unwrap().len()))
        .collect()
}

/// Responses about resources that don't exist must be the same as those about forbidden ones.
fn check_missing_looks_forbidden(case: &Case, guest: &mut Wire, names: &Names) {
    // Some messages of Apache Kafka dump the request with its memory addresses.
    static DUMP: LazyLock<Regex> = LazyLock::new(|| Regex::new(r#"Request\([^"]*"#).unwrap());
    let (topic, group, transaction) = (
        Str::from("no-topic"),
        Str::from("no-group"),
        Str::from("no-transaction"),
    );
    let missing = case.exchanges(
        guest,
        &Names {
            topic,
            group,
            transaction,
            ..names.clone()
        },
    );
    for ((version, missing), (_, forbidden)) in missing.iter().zip(case.exchanges(guest, names)) {
        if missing.request == forbidden.request {
            continue;
        }
        let renamed = missing
            .response
            .replace("no-topic", &names.topic)
            .replace("no-group", &names.group);
        let renamed = renamed.replace("no-transaction", &names.transaction);
        assert_eq!(
            DUMP.replace_all(&renamed, ""),
            DUMP.replace_all(&forbidden.response, ""),
            "{} {version}",
            case.name
        );
    }
}

#[test]
fn every_api_needs_the_permissions_in_the_table() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/permissions.txt");
    let table = std::fs::read_to_string(&path).unwrap();
    let mut cases: Vec<_> = transcript::parse(&table)
        .iter()
        .map(|block| Case::parse(&block.command))
        .collect();
    let tested: BTreeSet<_> = cases.iter().map(|case| case.api().to_owned()).collect();
    assert_eq!(
        tested,
        api_ranges().map(|range| range.api.to_string()).collect()
    );

    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path(), &["audit.enable=false"]);
    let address =
        std::env::var("PERMISSIONS_OF").map_or(node.kafka_address, |other| other.parse().unwrap());
    let mut callers = Callers::at(address);
    let names = prepare(&mut callers.admin);
    let before = segments(dir.path());
    assert!(!before.is_empty());
    for case in &mut cases {
        case.record("nothing", &mut callers.guest, &names, |code| {
            code.is_error()
        });
        check_missing_looks_forbidden(case, &mut callers.guest, &names);
    }
    assert_eq!(
        segments(dir.path()),
        before,
        "a caller without rights changed something"
    );

    for case in &mut cases {
        for need in case.needs.clone() {
            let denied = Acl {
                permission: Permission::Deny,
                ..need.clone()
            };
            callers.grant(
                &[
                    case.needs.clone(),
                    vec![allow(Operation::All, need.pattern.clone()), denied],
                ]
                .concat(),
            );
            let label = format!("without {} {}", need.operation, need.pattern.kind.noun());
            case.record(&label, &mut callers.guest, &names, |code| code.is_error());
        }
    }
    for case in cases.iter_mut().filter(|case| !case.needs.is_empty()) {
        callers.grant(&case.needs);
        case.record("allowed", &mut callers.guest, &names, |code| {
            DENIALS.contains(code)
        });
    }
    node.stop().unwrap();

    let mut results = cases.iter().map(|case| case.lines.join("\n"));
    let actual = transcript::run(&table, |_| results.next().unwrap());
    if std::env::var_os("UPDATE").is_some() {
        return std::fs::write(path, actual).unwrap();
    }
    for (actual, expected) in actual.split("\n\n").zip(table.split("\n\n")) {
        assert!(
            actual == expected,
            "expected:\n{expected}\n\nactual:\n{actual}"
        );
    }
}
