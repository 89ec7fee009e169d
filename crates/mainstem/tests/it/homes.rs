//! In a cluster, sinks and connectors with local files wait for their machine.
//!
//! The workers run in this process, beside a standalone node. The machines take turns: the disk of the current one is at the shared path.

use std::path::{Path, PathBuf};
use std::thread::JoinHandle;

use mainstem_client::ClusterOptions;
use mainstem_connect::{Connect, ConnectOptions, Variables};
use mainstem_sql::{Files, Site, SqlWorker, WorkerOptions};
use serde_json::json;
use tokio::sync::oneshot;

use crate::connect::{JSON, request, until};
use crate::node::Node;
use crate::sql::check;
use crate::sql_jobs::await_jobs;

/// The products of one node of a cluster. They stop on drop, and their disk goes with them.
struct Machine {
    disk: PathBuf,
    shared: PathBuf,
    worker: Option<SqlWorker>,
    connect: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
    url: String,
}

impl Machine {
    fn start(log: &Node, dir: &Path, name: &str) -> Self {
        let (disk, shared) = (dir.join(name), dir.join("shared"));
        std::fs::create_dir_all(&disk).unwrap();
        std::fs::rename(&disk, &shared).unwrap();
        let files = Files::Below(vec![shared.clone()]);
        let site = Site::of_node(name, &files);
        let cluster = ClusterOptions {
            bootstrap: log.address.clone(),
            ..ClusterOptions::default()
        };
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0"));
        let listener = listener.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let options = ConnectOptions {
            cluster: cluster.clone(),
            // The standalone node has the usual prefix.
            topic_prefix: "homes".to_owned(),
            id: name.to_owned(),
            keeps_membership: false,
            address: address.clone(),
            connectors: mainstem_connectors::CONNECTORS,
            extras: mainstem_connectors::extras,
            files: files.clone(),
            variables: Variables::Only(Vec::new()),
            gate: mainstem_web::HttpAuthenticator::default(),
            is_drill: false,
            states: None,
            is_on_node: true,
            registry: None,
            topics: mainstem_sql::TopicWatch::default(),
            set_log_filter: |_| {},
        };
        let connect = Connect::at(site.clone(), options);
        let (stop, stopped) = oneshot::channel();
        let thread = std::thread::spawn(move || {
            let stopped = async { stopped.await.unwrap_or(()) };
            runtime
                .block_on(connect.serve(listener, Box::pin(stopped)))
                .unwrap();
        });
        let worker = SqlWorker::start(WorkerOptions {
            site: Some(site),
            name: name.to_owned(),
            ..WorkerOptions::of_process(cluster, files)
        });
        Self {
            disk,
            shared,
            worker: Some(worker.unwrap()),
            connect: Some((stop, thread)),
            url: format!("http://{address}"),
        }
    }

    fn files(&self) -> Vec<String> {
        let entries = self.shared.read_dir().unwrap();
        let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
        names.collect()
    }

    fn await_lines(&self, file: &str, last: &str) {
        let text = || std::fs::read_to_string(self.shared.join(file)).unwrap_or_default();
        until(last, || text().contains(last));
    }

    fn put_connector(&self, file: &Path) -> String {
        let config = json!({
            "connector.class": "file-sink",
            "topics": "t",
            "file": file,
            "value.converter": "org.apache.kafka.connect.storage.StringConverter",
        });
        let line = format!("PUT /connectors/archive/config {config}");
        request(&self.url, &line, JSON)
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        self.worker = None;
        if let Some((stop, thread)) = self.connect.take() {
            drop(stop);
            let _ = thread.join();
        }
        let _ = std::fs::rename(&self.shared, &self.disk);
    }
}

/// A standalone node that shares a directory.
fn lone(data: &Path, shared: &Path) -> Node {
    std::fs::create_dir_all(shared).unwrap();
    let mut server = Node::server(data, "127.0.0.1:0");
    server.arg("--files").arg(shared);
    let mut node = Node::spawn(server);
    drop(node.listen());
    node
}

#[test]
fn no_other_machine_starts_a_second_file() {
    let dir = tempfile::tempdir().unwrap();
    let log = lone(&dir.path().join("data"), &dir.path().join("unused"));
    log.run_with(&["produce", "t"], r#"{"word":"first"}"#);

    let first = Machine::start(&log, dir.path(), "node 2");
    let (lines, archive) = (first.shared.join("lines"), first.shared.join("archive"));
    let create = format!(
        "CREATE SOURCE t (word TEXT); CREATE SINK lines FROM t WITH (connector = 'file', path = '{}')",
        lines.display()
    );
    check(&log, &create, &[]);
    await_jobs(&log, "node 2");
    let refused = first.put_connector(&dir.path().join("elsewhere"));
    assert!(
        refused.contains("--files") && refused.ends_with(" 400"),
        "{refused}"
    );
    let created = first.put_connector(&archive);
    assert!(created.ends_with(" 201"), "{created}");
    first.await_lines("lines", "first");
    first.await_lines("archive", "first");
    drop(first);

    let second = Machine::start(&log, dir.path(), "node 3");
    log.run_with(&["produce", "t"], r#"{"word":"second"}"#);
    let updated = second.put_connector(&archive);
    assert!(updated.ends_with(" 200"), "{updated}");
    let absence = format!("{} on the machine of node 2", second.shared.display());
    await_jobs(&log, &absence);
    until(&absence, || {
        let status = request(&second.url, "GET /connectors/archive/status", JSON);
        status.contains("UNASSIGNED") && status.contains(&absence)
    });
    assert_eq!(second.files(), [".mainstem-directory"]);
    drop(second);

    let first = Machine::start(&log, dir.path(), "node 2");
    first.await_lines("lines", "second");
    first.await_lines("archive", "second");
}

#[test]
fn the_sink_of_a_lone_node_is_tied_to_no_directory() {
    let dir = tempfile::tempdir().unwrap();
    let (data, shared) = (dir.path().join("data"), dir.path().join("shared"));
    let node = lone(&data, &shared);
    node.run_with(&["produce", "t"], r#"{"word":"first"}"#);
    let path = shared.join("lines");
    let create = format!(
        "CREATE SOURCE t (word TEXT); CREATE SINK lines FROM t WITH (connector = 'file', path = '{}')",
        path.display()
    );
    check(&node, &create, &[]);
    let has = |word| std::fs::read_to_string(&path).is_ok_and(|text| text.contains(word));
    until("the first line", || has("first"));
    node.kill();
    assert_eq!(shared.read_dir().unwrap().count(), 1, "no marker");

    let moved = dir.path().join("moved");
    std::fs::rename(data, &moved).unwrap();
    std::fs::remove_dir_all(&shared).unwrap();
    let node = lone(&moved, &shared);
    node.run_with(&["produce", "t"], r#"{"word":"second"}"#);
    until("the second line", || has("second"));
}
