//! A query reads one snapshot. The tests here write the commit points themselves, and those in [`bank`] leave that to views.

mod bank;
mod blockers;
mod transactions;

use std::time::{Duration, Instant};

use futures::TryStreamExt;
use mainstem_access::Permissions;
use mainstem_access::own_names::POINTS_TOPIC;
use mainstem_client::when::now_ms;
use mainstem_client::{Cluster, ClusterOptions, NewRecord, NewTopic, Producer, ProducerOptions};
use mainstem_protocol::Str;
use mainstem_sql::{Cells, Files, Session, StatementResult, background, parse};

use crate::node::Node;

const NO_SNAPSHOT: &str = "may be from different moments";
const OLD_SNAPSHOT: &str = "are from an earlier moment";
const MAX_WAIT: Duration = Duration::from_secs(120);

/// What a statement has returned.
#[derive(Debug, Default)]
pub(crate) struct Answer {
    /// With spaces between them.
    pub(crate) values: String,
    pub(crate) warnings: String,
    pub(crate) scanned: u64,
    pub(crate) broken: u64,
}

/// The planner needs the stack of a background thread.
pub(crate) fn block_on(test: impl AsyncFnOnce() + Send + 'static) {
    let thread = background::spawn("test", || {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        runtime.enable_all().build().unwrap().block_on(test());
    });
    thread.unwrap().join().unwrap();
}

pub(crate) fn options(bootstrap: &str) -> ClusterOptions {
    ClusterOptions {
        bootstrap: bootstrap.to_owned(),
        ..ClusterOptions::default()
    }
}

/// A session as a node has them. It builds indexes.
pub(crate) fn indexed(bootstrap: &str) -> Session {
    let options = options(bootstrap);
    Session::for_user(
        options,
        ".".into(),
        Files::Anywhere,
        Permissions::UNRESTRICTED,
    )
}

pub(crate) async fn ask(session: &mut Session, sql: &str) -> Result<Answer, String> {
    let outcome = session.run(parse(sql).unwrap().remove(0)).await;
    let StatementResult::Rows(mut rows) = outcome.map_err(|it| it.message)? else {
        return Ok(Answer::default());
    };
    let mut values = Vec::new();
    while let Some(batch) = rows.batches.try_next().await.map_err(|it| it.to_string())? {
        let cells = Cells::new(&batch).unwrap();
        values.extend((0..batch.num_rows()).flat_map(|row| cells.row(row).unwrap()));
    }
    Ok(Answer {
        values: values.join(" "),
        warnings: rows.all_warnings().join("\n"),
        scanned: rows.scanned.records_and_bytes().0,
        broken: rows.broken.report().iter().map(|it| it.count).sum(),
    })
}

/// The tables `x` and `y`, and the views `v` and `w` of `x`. No worker runs those.
struct Scene {
    cluster: Cluster,
    producer: Producer,
    indexed: Session,
    scanning: Session,
    node: Node,
    _dir: tempfile::TempDir,
}

impl Scene {
    async fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut server = Node::server(dir.path(), "127.0.0.1:0");
        server.args(["--no-sql-jobs", "-o", "log.cleaner.backoff.ms=20"]);
        let node = Node::spawn(server);
        let cluster = Cluster::connect(options(&node.address)).await.unwrap();
        let mut scanning = Session::new(options(&node.address), ".".into());
        scanning.awaits_start = false;
        let eager = [
            ("cleanup.policy", "compact"),
            ("segment.ms", "1"),
            ("min.cleanable.dirty.ratio", "0"),
        ];
        let topic = NewTopic::with_one_partition("compacted", eager);
        cluster.create_topic_if_missing(&topic).await.unwrap();
        for sql in [
            "CREATE TABLE x (id INT PRIMARY KEY, n INT)",
            "CREATE TABLE y (id INT PRIMARY KEY, n INT)",
            "CREATE TABLE compacted (id INT PRIMARY KEY, n INT)",
            "CREATE MATERIALIZED VIEW v AS SELECT id, n FROM x",
            "CREATE MATERIALIZED VIEW w AS SELECT id, n FROM x",
        ] {
            ask(&mut scanning, sql).await.unwrap();
        }
        for name in ["x", "y", "v", "w", POINTS_TOPIC] {
            let topic = NewTopic::with_one_partition(name, [("cleanup.policy", "compact")]);
            cluster.create_topic_if_missing(&topic).await.unwrap();
        }
        Self {
            producer: Producer::new(&cluster, ProducerOptions::default()),
            cluster,
            indexed: indexed(&node.address),
            scanning,
            node,
            _dir: dir,
        }
    }

    /// Returns the offset after the record.
    async fn send(&self, topic: &str, key: &str, value: &str) -> i64 {
        let topic = Str::from(topic);
        let mut record = NewRecord::new(&topic, Some(key.as_bytes()), Some(value.as_bytes()));
        record.timestamp = now_ms();
        let delivery = self.producer.send(record).await.unwrap();
        delivery.await.unwrap().offset.unwrap() + 1
    }

    async fn set(&self, topic: &str, id: i32, n: i32) -> i64 {
        let (key, value) = (
            format!(r#"{{"id":{id}}}"#),
            format!(r#"{{"id":{id},"n":{n}}}"#),
        );
        self.send(topic, &key, &value).await
    }

    /// Writes two versions of the first row, and closes segments until only the second is left. Returns the end of the topic.
    async fn compact(&self, n: i32) -> i64 {
        self.set("compacted", 1, -1).await;
        self.set("compacted", 1, n).await;
        let began = Instant::now();
        loop {
            let end = self.set("compacted", 2, 0).await;
            let records = self
                .node
                .must("consume compacted --from-beginning --until-end")
                .out;
            if records.matches(r#""id":1"#).count() == 1 {
                return end;
            }
            assert!(began.elapsed() < MAX_WAIT, "{records}");
        }
    }

    /// Each entry has a writer, a topic, the flags, the first and the last epoch, and the end.
    async fn publish(&self, entries: &str) {
        for entry in entries.split_terminator(", ") {
            let [writer, topic, rest] = Vec::from_iter(entry.splitn(3, ' '))[..] else {
                panic!("{entry}");
            };
            let id = self.cluster.find_lineage(topic).await.unwrap().unwrap().id;
            let (key, value) = (format!("{writer} {topic}"), format!("1 1 {id} {rest}"));
            self.send(POINTS_TOPIC, &key, &value).await;
        }
    }

    /// The answers with and without indexes. Only the first table is read by its key.
    async fn read(&mut self, tables: &str) -> [Answer; 2] {
        let filters = ["WHERE id = 1", "WHERE id + 0 = 1"];
        let parts = tables.split(' ').enumerate();
        let parts =
            parts.map(|(at, it)| format!("(SELECT max(n) FROM {it} {}) AS n{at}", filters[at]));
        let sql = format!("SELECT {}", Vec::from_iter(parts).join(", "));
        let both = futures::join!(ask(&mut self.indexed, &sql), ask(&mut self.scanning, &sql));
        [both.0.unwrap(), both.1.unwrap()]
    }
}

/// A name, new entries, the tables, their values, and whether they are old. Each topic has four versions of one row, so its value is the
/// end at which the query has read it.
#[rustfmt::skip]
const CASES: [(&str, &str, &str, &str, bool); 12] = [
    ("no points", "", "v x", "4 4", false),
    ("a first backfill", "a v p, a w p", "v w", "4 4", false),
    ("a large transaction", "b x p 1 - 2, b y p 1 - 1", "x y", "2 1", false),
    ("its writer has restarted", "r x p@0,0,7,-,3, r y p@0,0,7,-,2", "x y", "3 2", false),
    ("a join with itself", "", "x x", "3 3", false),
    ("other producers", "c x - 1 - 2, c y - 1 - 3", "x y", "4 4", false),
    ("one topic of theirs", "", "x", "4", false),
    ("a slow view", "d v p 1 - 1, d w p 1 1 1, d v p 2 - 3, d w p 2 2 2", "v w", "3 2", false),
    ("a view and its input", "e v p 1 - 3, e x i 1 - 4", "v x", "3 4", false),
    ("a view over a source", "f x p 1 - 2, f y p 1 - 1, g x i 1 - 2, g v p 1 - 3", "v y", "3 1", false),
    ("the source moves on", "f x p 2 - 3, f y p 2 - 2", "v y", "3 1", true),
    ("the view follows", "g x i 2 - 3, g v - 2 - 4", "v y", "4 2", false),
];

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_query_stops_where_the_points_agree() {
    block_on(async || {
        let mut scene = Scene::new().await;
        for n in 1..=4 {
            for topic in ["x", "y", "v", "w"] {
                scene.set(topic, 1, n).await;
                scene.read(topic).await;
            }
        }
        for (what, entries, tables, wanted, warns) in CASES {
            scene.publish(entries).await;
            for answer in scene.read(tables).await {
                let found = (&*answer.values, answer.warnings.contains(OLD_SNAPSHOT));
                assert_eq!(found, (wanted, warns), "{what}: {answer:?}");
                assert!(!answer.warnings.contains(NO_SNAPSHOT), "{what}: {answer:?}");
            }
        }
    });
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_query_without_a_common_moment_fails_and_names_the_stale_view() {
    block_on(async || {
        let mut scene = Scene::new().await;
        for topic in ["v", "w"] {
            scene.set(topic, 1, 1).await;
        }
        scene.publish("g v - 1 - 1, g w xs 1 - 1").await;
        let refusal = ask(&mut scene.scanning, "SELECT v.n FROM v, w").await;
        let wanted = "no moment in common, because topic w is behind";
        assert!(
            refusal.as_ref().is_err_and(|it| it.contains(wanted)),
            "{refusal:?}"
        );
    });
}

/// The point is ahead of the metadata that the query has found, as after a wait during which the topic has grown.
#[test]
fn a_query_reads_the_added_partition_that_a_view_has_processed() {
    block_on(async || {
        let mut scene = Scene::new().await;
        scene.set("x", 1, 1).await;
        scene.set("v", 1, 1).await;
        scene.publish("e v - 1 - 1, e x i 1 - 1 1").await;
        let (cluster, address) = (&scene.cluster, &scene.node.address);
        let grow = async {
            let mut earlier = Session::new(options(address), ".".into());
            ask(&mut earlier, "SELECT count(*) FROM y").await.unwrap();
            scene.node.must("topic alter x --partitions 2 --yes");
            let topic = Str::from("x");
            let mut record = NewRecord::new(&topic, Some(br#"{"id":2}"#), Some(br#"{"id":2}"#));
            record.partition = Some(1);
            let producer = Producer::new(cluster, ProducerOptions::default());
            producer.send(record).await.unwrap().await.unwrap();
        };
        let query = ask(&mut scene.scanning, "SELECT count(*) FROM x, v");
        assert_eq!(futures::join!(query, grow).0.unwrap().values, "2");
    });
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_query_fails_if_it_never_finds_a_partition_that_a_view_has_processed() {
    block_on(async || {
        let mut scene = Scene::new().await;
        scene.set("x", 1, 1).await;
        scene.set("v", 1, 1).await;
        scene.publish("e v - 1 - 1, e x i 1 - 1 1").await;
        let refusal = ask(&mut scene.scanning, "SELECT count(*) FROM x, v").await;
        assert!(
            refusal
                .as_ref()
                .is_err_and(|it| it.contains("metadata lacks")),
            "{refusal:?}"
        );
    });
}

#[test]
fn an_index_hides_an_epoch_until_it_is_whole() {
    block_on(async || {
        let mut scene = Scene::new().await;
        let queries = ["SELECT n FROM x WHERE id = 1", "SELECT sum(n) FROM x"];
        let (mut end, mut n) = (scene.set("x", 1, 1).await, 1);
        for epoch in 1..=3 {
            scene.publish(&format!("s x p {epoch} - {end}")).await;
            let wanted = n.to_string();
            // The index exists before the parts arrive, and then gets them.
            for _ in 0..3 {
                for sql in queries {
                    let answer = ask(&mut scene.indexed, sql).await.unwrap();
                    assert_eq!((&answer.values, answer.scanned), (&wanted, 0), "{sql}");
                }
                n += 1;
                end = scene.set("x", 1, n).await;
            }
        }
    });
}

#[test]
fn a_query_warns_if_compaction_has_removed_its_version() {
    block_on(async || {
        let mut scene = Scene::new().await;
        let end = scene.compact(1).await;
        scene.publish(&format!("s compacted p 1 - {end}")).await;
        for answer in scene.read("compacted").await {
            assert_eq!((&*answer.values, &*answer.warnings), ("1", ""));
        }
        // The first index still has the old version, so the second query needs a new one.
        scene.compact(2).await;
        let late = "CREATE TABLE late (id INT PRIMARY KEY, n BIGINT) WITH (topic = 'compacted')";
        ask(&mut scene.scanning, late).await.unwrap();
        for answer in scene.read("late").await {
            assert!(
                answer.warnings.contains("compaction has overtaken"),
                "{answer:?}"
            );
        }
    });
}
