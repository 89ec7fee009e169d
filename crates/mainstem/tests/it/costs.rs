//! What one event costs a node: requests, syncs and bytes.
//!
//! The test waits through `/metrics`, which sends no request. It takes the cheapest of several events, because timers add requests to some,
//! and a busy machine can split their commits.

use std::collections::BTreeMap;

use mainstem_client::{Cluster, ClusterOptions, NewRecord, Producer, ProducerOptions};
use mainstem_protocol::Str;

use crate::connect::{JSON, request, until};
use crate::node::Node;
use crate::sql::check;

const EVENTS: usize = 20;
const SOURCE: &str = "CREATE SOURCE e (k INT, v BIGINT);";

/// The samples of `/metrics`, or their growth.
struct Samples(BTreeMap<String, f64>);

impl Samples {
    fn read(node: &Node) -> Self {
        let page = request(node.url("metrics").unwrap(), "GET ?", JSON);
        let sample = |line: &str| {
            let (name, value) = line.rsplit_once(' ')?;
            Some((name.to_owned(), value.parse().ok()?))
        };
        Self(page.lines().filter_map(sample).collect())
    }

    fn sum(&self, prefix: &str) -> f64 {
        let found = self.0.iter().filter(|(name, _)| name.starts_with(prefix));
        found.map(|(_, value)| value).sum()
    }

    fn since(&self, before: &Self) -> Self {
        let growth =
            |(name, now): (&String, &f64)| (name.clone(), now - before.0.get(name).unwrap_or(&0.0));
        Self(self.0.iter().map(growth).collect())
    }

    fn requests(&self, api: &str) -> f64 {
        self.sum(&format!("mainstem_request_seconds_count{{api=\"{api}"))
    }

    fn bytes(&self, topic: &str) -> f64 {
        self.sum(&format!("mainstem_log_bytes{{topic=\"{topic}"))
    }
}

/// What each of several events has cost.
struct Costs(Vec<Samples>);

impl Costs {
    /// Sends one event after the other. Each changes one row of every view.
    fn measure(node: &Node, views: &str) -> Self {
        node.run_with(&["produce", "e"], "{\"k\":1,\"v\":1}\n");
        check(node, &format!("{SOURCE}{views}"), &[]);
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let producer = runtime.block_on(async {
            let options = ClusterOptions {
                bootstrap: node.address.clone(),
                ..ClusterOptions::default()
            };
            Producer::new(
                &Cluster::connect(options).await.unwrap(),
                ProducerOptions::default(),
            )
        });
        let (topic, count) = (Str::from("e"), views.matches("CREATE").count());
        let mut before = Samples::read(node);
        let mut send = |event: usize| {
            let record = NewRecord::new(&topic, None, Some(br#"{"k":1,"v":1}"#));
            runtime.block_on(async { producer.send(record).await.unwrap().await.unwrap() });
            let mut now = Samples::read(node);
            until("the results", || {
                now = Samples::read(node);
                now.sum("mainstem_job_written_records_total") >= (count * (event + 2)) as f64
            });
            let cost = now.since(&before);
            before = now;
            cost
        };
        Self((0..EVENTS).map(&mut send).collect())
    }

    fn least(&self, of: impl Fn(&Samples) -> f64) -> f64 {
        self.0.iter().map(of).fold(f64::INFINITY, f64::min)
    }

    /// Without the offsets of consumer groups, and the workers' heartbeats.
    fn requests(&self) -> f64 {
        self.least(|it| it.requests("") - it.requests("OffsetCommit") - it.requests("Heartbeat"))
    }
}

fn sums(count: usize) -> String {
    let view = |at| {
        format!(
            "CREATE MATERIALIZED VIEW v{at} AS SELECT k, count(*) AS n, sum(v + {at}) AS s FROM e GROUP BY k;"
        )
    };
    (0..count).map(view).collect()
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn views_share_the_commits_and_requests_of_an_event() {
    let chain = "CREATE MATERIALIZED VIEW v0 AS SELECT k, sum(v) AS s FROM e GROUP BY k;
        CREATE MATERIALIZED VIEW v1 AS SELECT k, s + 1 AS s FROM v0;
        CREATE MATERIALIZED VIEW v2 AS SELECT k, s * 2 AS s FROM v1;";
    for (name, views) in [
        ("chain", chain.to_owned()),
        ("3", sums(3)),
        ("30", sums(30)),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let costs = Costs::measure(&Node::start(dir.path()), &views);
        let (requests, commits) = (costs.requests(), costs.least(|it| it.requests("EndTxn")));
        let syncs = costs.least(|it| it.sum("mainstem_sync_seconds_count"));
        let bookkeeping =
            costs.least(|it| (it.bytes("") - it.bytes("v") - it.bytes("e")) / it.bytes("v"));
        let found = format!(
            "{name}: {requests} requests, {commits} commits, {syncs} syncs, {bookkeeping:.1} bytes for one of results"
        );
        eprintln!("{found}");
        // On a quiet machine it is one commit. A busy one can make views miss it.
        let count = views.matches("CREATE").count() as f64;
        assert!(
            commits <= count / 3.0 && requests <= 30.0 + count,
            "{found}"
        );
    }
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn an_older_transaction_registers_its_partitions_in_one_request() {
    let dir = tempfile::tempdir().unwrap();
    let mut format = std::process::Command::new(crate::node::BINARY);
    format
        .args([
            "storage",
            "format",
            "-f",
            "transaction.version=0",
            "--data-dir",
        ])
        .arg(dir.path());
    assert_eq!(crate::node::run(format, "").code, Some(0));
    let costs = Costs::measure(&Node::start(dir.path()), &sums(3));
    let registrations = costs.least(|it| it.requests("AddPartitionsToTxn"));
    assert!(
        registrations > 0.0 && registrations <= 1.0,
        "{registrations} for an event"
    );
}

#[test]
fn the_offsets_of_many_groups_take_a_few_requests() {
    const GROUPS: usize = 150;
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.run_with(&["produce", "e"], "a\nb\n");
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let options = ClusterOptions {
            bootstrap: node.address.clone(),
            ..ClusterOptions::default()
        };
        let cluster = Cluster::connect(options).await.unwrap();
        let offsets =
            |at: usize| BTreeMap::from([((Str::from("e"), 0), i64::from(at.is_multiple_of(3)))]);
        let commits = (0..GROUPS).map(async |at| {
            let group = format!("readers{at}");
            cluster.set_committed(&group, &offsets(at)).await.unwrap();
        });
        futures::future::join_all(commits).await;
        let groups = cluster.groups().await.unwrap();
        assert_eq!(groups.len(), GROUPS);
        let before = Samples::read(&node);
        for (group, found) in groups.iter().zip(cluster.committed_of_all(&groups).await) {
            let at = group.group["readers".len()..].parse().unwrap();
            assert_eq!(found, Some(offsets(at)), "{}", group.group);
        }
        assert_eq!(
            Samples::read(&node).since(&before).requests("OffsetFetch"),
            2.0
        );
    });
}
