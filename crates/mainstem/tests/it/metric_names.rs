//! Compares the metrics of a node with those that the docs, the dashboards and the rules name.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::connect::{JSON, request, until};
use crate::node::Node;

/// Only members of a cluster have these. The broker's tests check them.
const OF_MEMBERS: [&str; 13] = [
    "mainstem_cluster_ailing_nodes",
    "mainstem_cluster_moves",
    "mainstem_cluster_nodes",
    "mainstem_cluster_partitions",
    "mainstem_follower_lag_records",
    "mainstem_mends_total",
    "mainstem_metadata_age_seconds",
    "mainstem_metadata_offset",
    "mainstem_node_fenced",
    "mainstem_node_health",
    "mainstem_quorum_epoch",
    "mainstem_quorum_leader",
    "mainstem_quorum_voters",
];

fn path(relative: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../..")
        .join(relative)
}

/// The metric families of a node that runs a view, a connector and a mirror, and those of members.
fn families() -> BTreeSet<String> {
    let dir = tempfile::tempdir().unwrap();
    let bucket = format!("backup.bucket=file://{}/bucket", dir.path().display());
    let node = Node::start_with(&dir.path().join("data"), "127.0.0.1:0", &[&bucket]);
    node.must("backup --wait");
    node.must("topic create o");
    let source = Node::start(&dir.path().join("source"));
    node.must(&format!("mirror create old --from {}", source.address));
    node.must(
        "connector create make connector.class=datagen kafka.topic=o quickstart=orders rate=1",
    );
    let view =
        "CREATE TABLE o (id BIGINT PRIMARY KEY); CREATE MATERIALIZED VIEW v AS SELECT id FROM o;";
    let done = node.run_with(&["sql"], view);
    assert_eq!(done.code, Some(0), "{done:?}");
    let mut page = String::new();
    until("the view and the connector", || {
        page = request(node.url("metrics").unwrap(), "GET ?", JSON);
        page.contains("mainstem_job_up") && page.contains("mainstem_connector_up")
    });
    let names = page
        .lines()
        .filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next());
    let of_linux = ["process_cpu_seconds_total", "process_resident_memory_bytes"];
    let absent = of_linux
        .into_iter()
        .filter(|_| !mainstem_os::system().is_linux());
    names
        .chain(OF_MEMBERS)
        .chain(absent)
        .map(str::to_owned)
        .collect()
}

/// The metric families that a file names.
fn named_in(file: &Path) -> BTreeSet<String> {
    let text = std::fs::read_to_string(file).unwrap();
    let text = text
        .replace("_seconds_bucket", "_seconds")
        .replace("_seconds_count", "_seconds");
    text.split(|character: char| !character.is_alphanumeric() && character != '_')
        .filter(|word| {
            matches!(
                word.split_once('_'),
                Some(("mainstem" | "kafka" | "process", _))
            )
        })
        .filter(|word| *word != "kafka_exporter" && !word.ends_with('_'))
        .map(str::to_owned)
        .collect()
}

#[test]
fn every_metric_is_documented_and_every_named_one_exists() {
    let (families, none) = (families(), BTreeSet::new());
    let documented = named_in(&path("docs/metrics.md"));
    assert_eq!(&families - &documented, none, "not in docs/metrics.md");
    for folder in ["docs", "monitoring/grafana", "monitoring/prometheus"] {
        let files = path(folder)
            .read_dir()
            .unwrap()
            .map(|entry| entry.unwrap().path());
        for file in files.filter(|file| {
            folder != "docs" || file.ends_with("metrics.md") || file.ends_with("monitoring.md")
        }) {
            assert_eq!(&named_in(&file) - &families, none, "unknown in {file:?}");
        }
    }
    let expected = std::fs::read_to_string(path("monitoring/expected-names.txt")).unwrap();
    for line in expected
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
    {
        let exists = families.contains(line.trim_start_matches('-'));
        assert_eq!(exists, !line.starts_with('-'), "{line}");
    }
}
