//! Three processes with all their products: what a user types, and what goes on when one of them dies.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use tokio::net::TcpSocket;

use crate::connect::until;
use crate::node::{BINARY, Node, reserve_port, run, signal};
use crate::sql::{check, sql};

pub(crate) struct Nodes {
    pub(crate) dir: tempfile::TempDir,
    /// The ports of each node: for clients, and for the cluster.
    ports: [[TcpSocket; 2]; 3],
}

fn address(socket: &TcpSocket) -> String {
    socket.local_addr().unwrap().to_string()
}

impl Nodes {
    pub(crate) fn new() -> Self {
        Self {
            dir: tempfile::tempdir().unwrap(),
            ports: std::array::from_fn(|_| [reserve_port(), reserve_port()]),
        }
    }

    pub(crate) fn command(&self, at: usize) -> Command {
        let [kafka, cluster] = &self.ports[at];
        let list = self.ports.each_ref().map(|[_, cluster]| address(cluster));
        let mut command = Node::server(&self.dir.path().join(at.to_string()), &address(kafka));
        command.args(["--cluster", &list.join(",")]);
        command.args(["--cluster-listen", &address(cluster)]);
        for option in [
            // A loaded machine must not look like a death.
            "broker.session.timeout.ms=8000",
            "offsets.topic.num.partitions=3",
            "transaction.state.log.num.partitions=3",
        ] {
            command.args(["-o", option]);
        }
        command
    }

    pub(crate) fn start(&self, at: usize) -> Node {
        let mut node = Node::spawn(self.command(at));
        node.listen();
        node
    }

    pub(crate) fn start_all(&self) -> Vec<Node> {
        together(|at| self.start(at))
    }
}

/// Starts three nodes at once, because each waits for the others.
pub(crate) fn together<T: Send>(start: impl Fn(usize) -> T + Sync) -> Vec<T> {
    let start = &start;
    std::thread::scope(|scope| {
        let starts = [0, 1, 2].map(|at| scope.spawn(move || start(at)));
        starts.map(|start| start.join().unwrap()).into()
    })
}

/// Starts a node that must wait, and stops it once it has said why.
pub(crate) fn await_words(mut command: Command, words: &str) {
    let mut child = command.stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().contains(words)));
    signal("TERM", child.id());
    assert!(lines.any(|line| line.unwrap().contains("stopped before it had joined")));
    assert_eq!(child.wait().unwrap().code(), Some(0));
}

fn produce(node: &Node, ids: std::ops::Range<u32>) {
    let lines: String = ids.map(|id| format!("{{\"id\":{id}}}\n")).collect();
    let done = node.run_with(&["produce", "e"], &lines);
    assert_eq!(done.code, Some(0), "{done:?}");
}

fn await_count(node: &Node, count: u32) {
    let row = format!(r#"{{"n":{count}}}"#);
    until(&row, || {
        sql(node, &["--json"], "SELECT n FROM v").lines() == [&row]
    });
}

#[test]
fn records_and_a_view_outlive_a_node_and_then_all() {
    let cluster = Nodes::new();
    let mut nodes = cluster.start_all();
    assert!(
        nodes[1].banner.contains("· node 2 ·"),
        "{}",
        nodes[1].banner
    );
    nodes[0].must("topic create e --partitions 3");
    produce(&nodes[1], 0..100);
    let view = "CREATE SOURCE e (id INT);
        CREATE MATERIALIZED VIEW v AS SELECT 'all' AS name, count(*) AS n FROM e;";
    check(&nodes[2], view, &[]);
    await_count(&nodes[0], 100);

    nodes.remove(0).kill();
    produce(&nodes[0], 100..200);
    await_count(&nodes[1], 200);
    let shown = nodes[0].run("cluster");
    assert!(shown.err.contains("voters 1,2,3"), "{shown:?}");
    assert!(shown.lines()[0].ends_with("fenced"), "{shown:?}");

    drop(nodes);
    let nodes = cluster.start_all();
    produce(&nodes[0], 200..300);
    await_count(&nodes[0], 300);
    let ids = sql(&nodes[2], &["--json"], "SELECT id FROM e");
    let distinct: BTreeSet<_> = ids.lines().into_iter().collect();
    assert_eq!((ids.lines().len(), distinct.len()), (300, 300), "{ids:?}");
}

#[test]
fn a_polite_stop_leaves_no_worker_behind_in_its_group() {
    let cluster = Nodes::new();
    let mut nodes = cluster.start_all();
    nodes[0].must("topic create e");
    let view = "CREATE SOURCE e (id INT); CREATE MATERIALIZED VIEW v AS SELECT id FROM e;";
    check(&nodes[0], view, &[]);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let workers = |node: &Node| {
        runtime.block_on(async {
            let options = mainstem_client::ClusterOptions {
                bootstrap: node.address.clone(),
                ..Default::default()
            };
            let client = mainstem_client::Cluster::connect(options).await.unwrap();
            client.describe_group("mainstem-jobs").await.unwrap()
        })
    };
    until("the team", || {
        workers(&nodes[0]).is_some_and(|it| it.state == "Stable" && it.members.len() == 3)
    });
    // The next coordinator knows only what this one has stored.
    let coordinator = workers(&nodes[0]).unwrap().coordinator;
    let at = nodes.iter().position(|node| node.address == coordinator);
    nodes.remove(at.unwrap()).terminate();
    assert_eq!(workers(&nodes[0]).unwrap().members.len(), 2);
}

#[test]
fn a_waiting_node_names_its_peers_and_stops_on_a_signal() {
    let cluster = Nodes::new();
    await_words(cluster.command(0), &address(&cluster.ports[2][1]));
}

#[test]
fn wrong_lists_are_refused_before_anything_starts() {
    let dir = tempfile::tempdir().unwrap();
    let cases = [
        ("127.0.0.1:1,127.0.0.2:1", "needs at least 3 nodes"),
        (
            "127.0.0.1:1,127.0.0.2:1,127.0.0.1:1",
            "has 127.0.0.1:1 twice",
        ),
        ("127.0.0.1:1,127.0.0.2:1,a b", "\"a b\" in --cluster isn't"),
        ("a.invalid,b.invalid,c.invalid", "add --insecure"),
    ];
    for (list, words) in cases {
        let mut command = Command::new(BINARY);
        command.args(["server", "--cluster", list, "--data-dir", "data"]);
        command.args(["--cluster-listen", "127.0.0.1:1", "--http", "off"]);
        command.args(["--listen", "127.0.0.1:0"]).current_dir(&dir);
        let done = run(command, "");
        assert!(done.code != Some(0) && done.err.contains(words), "{done:?}");
    }
    assert!(!dir.path().join("data").exists());
}

#[test]
fn a_replaced_or_restored_topic_keeps_its_number_of_replicas() {
    let cluster = Nodes::new();
    let bucket = format!(
        "backup.bucket=file://{}/bucket",
        cluster.dir.path().display()
    );
    let nodes = together(|at| {
        let mut command = cluster.command(at);
        command.args(["-o", &bucket]);
        let mut node = Node::spawn(command);
        node.listen();
        node
    });
    let node = &nodes[0];
    node.must("topic create e --replication-factor 2");
    produce(node, 0..1);
    let done = node.run_with(&["produce", "e", "--replace"], "new\n");
    assert!(
        done.code == Some(0) && done.err.contains("deleted"),
        "{done:?}"
    );
    node.must("backup --wait");
    node.must("topic restore e --as copy");
    until("two topics with two replicas", || {
        let listed = node.run("topic list --json").out;
        listed.matches(r#""replicas":2"#).count() == 2
    });
}
