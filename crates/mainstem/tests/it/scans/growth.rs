//! The newest version of a key wins after partitions were added: in queries, lookups, statements, views and sinks.

use std::collections::BTreeMap;
use std::path::PathBuf;

use mainstem_client::{Producer, ProducerOptions};
use mainstem_protocol::hash::partition_of_key;

use super::*;
use crate::connect::until;

const KEYS: i64 = 24;

struct Table {
    scene: Scene,
    producer: Producer,
    /// What the producer and the statements have written.
    rows: BTreeMap<i64, i64>,
    /// The producer's clock. It is behind that of the node.
    clock: i64,
    views: Vec<String>,
    /// The databases that copy the table and the views.
    sinks: Vec<PathBuf>,
}

impl Table {
    async fn run(&mut self, sql: &str) {
        ask(&mut self.scene.plain, sql).await.expect(sql);
    }

    /// Writes every `step`th row, as a producer that knows so many partitions. `None` deletes it.
    async fn produce(&mut self, step: usize, value: Option<i64>, partitions: u32) {
        let (topic, mut deliveries) = (Str::from("t"), Vec::new());
        self.clock += 1;
        for id in (0..KEYS).step_by(step) {
            let (key, row) = (
                id.to_string(),
                value.map(|n| format!(r#"{{"id":{id},"n":{n}}}"#)),
            );
            let record = NewRecord {
                partition: Some(partition_of_key(key.as_bytes(), partitions).cast_signed()),
                timestamp: self.clock,
                ..NewRecord::new(
                    &topic,
                    Some(key.as_bytes()),
                    row.as_deref().map(str::as_bytes),
                )
            };
            deliveries.push(self.producer.send(record).await.unwrap());
            match value {
                Some(n) => self.rows.insert(id, n),
                None => self.rows.remove(&id),
            };
        }
        self.producer.flush();
        for delivery in deliveries {
            delivery.await.unwrap();
        }
    }

    /// Writes an `UPDATE` of a first version, which the producer has replaced meanwhile. The sinks start again to read its new partition.
    async fn lose_race(&mut self, partition: i32) {
        let (topic, headers) = (
            Str::from("t"),
            [(&b"mainstem.replaces"[..], Some(&b"2 0 0"[..]))],
        );
        let record = NewRecord {
            partition: Some(partition),
            headers: &headers,
            ..NewRecord::new(&topic, Some(b"3"), Some(br#"{"id":3,"n":99}"#))
        };
        let delivery = self.producer.send(record).await.unwrap();
        self.producer.flush();
        delivery.await.unwrap();
    }

    /// The producer's clock goes back, so timestamps can't order the records before and after this.
    async fn grow(&mut self, partitions: i32) {
        for topic in self.views.iter().map(String::as_str).chain(["t"]) {
            let cluster = &self.scene.cluster;
            cluster.add_partitions(topic, partitions).await.unwrap();
            cluster.find_topic(topic).await.unwrap();
        }
        self.clock -= 5000;
    }

    async fn add_readers(&mut self, name: &str) {
        self.run(&format!(
            "CREATE MATERIALIZED VIEW {name} AS SELECT id, n FROM t"
        ))
        .await;
        for from in ["t", name] {
            let path = self.scene._dir.path().join(format!("{name}_{from}.db"));
            let options = format!(
                "connector = 'sqlite', path = '{}', table = 'copy'",
                path.display()
            );
            self.run(&format!(
                "CREATE SINK {name}_{from} FROM {from} WITH ({options})"
            ))
            .await;
            self.sinks.push(path);
        }
        self.views.push(name.to_owned());
    }

    async fn check(&mut self, stage: &str) {
        let rows = Vec::from_iter(self.rows.iter().map(|(id, n)| format!("{id} {n}"))).join(" ");
        let keys = Vec::from_iter((0..KEYS).map(|it| it.to_string())).join(", ");
        for name in self.views.clone().iter().map(String::as_str).chain(["t"]) {
            for filter in ["true".to_owned(), format!("id IN ({keys})")] {
                let sql = format!("SELECT id, n FROM {name} WHERE {filter} ORDER BY id");
                let [plain, _] = self.scene.both(&sql).await;
                assert_eq!(
                    (&plain.values, &*plain.warnings),
                    (&rows, ""),
                    "{stage}: {sql}"
                );
            }
        }
        for path in &self.sinks {
            let sql =
                "SELECT group_concat(id || ' ' || n, ' ') FROM (SELECT * FROM copy ORDER BY id)";
            let read = || rusqlite::Connection::open(path)?.query_one(sql, [], |it| it.get(0));
            let what = format!("{stage}: the rows in {}", path.display());
            until(&what, || read().is_ok_and(|it: String| it == rows));
        }
    }
}

#[test]
fn the_newest_version_wins_after_partitions_were_added() {
    block_on(async || {
        let mut scene = Scene::new(1).await;
        scene.plain.waits = true;
        let topic = NewTopic {
            partitions: Some(2),
            ..NewTopic::with_one_partition("t", [("cleanup.policy", "compact")])
        };
        scene.cluster.create_topic_if_missing(&topic).await.unwrap();
        let mut table = Table {
            producer: Producer::new(&scene.cluster, ProducerOptions::default()),
            scene,
            rows: BTreeMap::new(),
            clock: now_ms() - 60_000,
            views: Vec::new(),
            sinks: Vec::new(),
        };
        table
            .run("CREATE TABLE t (id BIGINT PRIMARY KEY, n BIGINT)")
            .await;
        table.produce(1, Some(1), 2).await;
        table.add_readers("early").await;
        table.check("before").await;

        table.grow(3).await;
        table.produce(2, Some(2), 2).await;
        table.produce(4, Some(3), 3).await;
        table.produce(5, None, 3).await;
        table.check("a producer with old metadata").await;

        table.run("UPDATE t SET n = n + 10").await;
        table.run("DELETE FROM t WHERE id > 14").await;
        table.rows.values_mut().for_each(|n| *n += 10);
        table.rows.retain(|id, _| *id <= 14);
        table.produce(3, Some(4), 3).await;
        table.check("a slow clock after statements").await;

        table.grow(4).await;
        table.lose_race(3).await;
        table.produce(2, Some(5), 4).await;
        table.check("keys that move back").await;
        table.grow(5).await;
        table
            .run("INSERT INTO t VALUES (7, 6), (8, 6), (9, 6)")
            .await;
        table.rows.extend([7, 8, 9].map(|id| (id, 6)));
        for n in ["n + 1", "n"] {
            let view = format!("MATERIALIZED VIEW early AS SELECT id, {n} AS n FROM t");
            table
                .run(&format!("CREATE OR REPLACE CONFIRMED {view}"))
                .await;
        }
        table.produce(7, Some(7), 5).await;
        table.add_readers("late").await;
        table.check("new readers").await;
        let [last, _] = table.scene.both("SELECT max(_partition) FROM early").await;
        assert_eq!(last.values, "0");
    });
}
