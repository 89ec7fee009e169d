//! A query reads only what it needs, and neither that nor a cache changes its answer.

mod growth;
mod lakes;
mod lookups;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use mainstem_client::when::now_ms;
use mainstem_client::{
    Cluster, ConfigChange, Consumer, ConsumerOptions, Isolation, NewRecord, NewTopic, OffsetSpec,
    Record, StartOffset, TransactionOutcome, TransactionalWriter, WriterOptions,
};
use mainstem_protocol::Str;
use mainstem_sql::Session;
use mainstem_stdx::SeededRng;

use crate::node::Node;
use crate::snapshots::{Answer, ask, block_on, indexed, options};

const COLUMNS: &str = "id, n, price, day, placed, name, _key, _partition, _offset, _time";
const SOURCE: &str = "CREATE SOURCE e (id BIGINT, n INT, price DECIMAL(9,2), day DATE, placed TIMESTAMP, name TEXT);
    CREATE SOURCE flat (id BIGINT, n INT, price DECIMAL(9,2), placed TIMESTAMP, name TEXT) WITH (topic = 'e')";

/// `#` is an offset or an id, `%` a digit, and `@` the time of a record.
const FILTERS: &[&str] = &[
    "true",
    "_offset >= #",
    "_offset < #",
    "# > _offset AND _offset > #",
    "_offset IN (#, #, #, #, -1)",
    "_offset = # OR _offset = #",
    "_offset = # OR n = %",
    "NOT _offset <= #",
    "_offset > 9223372036854775807",
    "_offset > #.5",
    "_partition = 1",
    "_partition IN (0, 2)",
    "_partition <> 1",
    "_time >= @",
    "_time > @",
    "_time > @ + INTERVAL '0.0005 seconds'",
    "_time < @",
    "_time BETWEEN @ AND @",
    "_time > TIMESTAMP '1900-01-01'",
    "id > #",
    "id BETWEEN # AND #",
    "n = %",
    "n IS NULL",
    "n < % OR n IS NULL",
    "price >= %%.5",
    "price < %.%%%",
    "placed > TIMESTAMP '2026-01-01 00:%%:00'",
    "name = 'name %'",
    "_key = 'k%'",
];

/// `$` is the source with its filters.
const QUERIES: &[&str] = &[
    "SELECT count(*) FROM $",
    "SELECT count(n), sum(id), min(price), max(placed) FROM $",
    "SELECT name, count(_key) FROM $ GROUP BY 1 ORDER BY 1",
    "SELECT id, _offset FROM $ ORDER BY _offset DESC, _partition LIMIT %",
    "SELECT _offset AS o, name FROM $ ORDER BY o, _partition DESC LIMIT %% OFFSET %",
    "SELECT id, _time FROM $ ORDER BY _time DESC, id LIMIT 1%",
    "SELECT id AS _offset FROM $ ORDER BY -_offset, _time LIMIT %",
    "SELECT sum(id) FROM (SELECT id FROM $ ORDER BY _offset DESC, _partition LIMIT 1%%) WHERE id > #",
    "SELECT (SELECT count(*) FROM $), (SELECT max(id) FROM $)",
];

struct Scene {
    cluster: Cluster,
    writer: TransactionalWriter,
    cached: Session,
    plain: Session,
    rng: SeededRng,
    topic: Str,
    partitions: u32,
    /// The records that were written, and the time of the first.
    written: u32,
    began: i64,
    node: Node,
    _dir: tempfile::TempDir,
}

impl Scene {
    async fn new(partitions: u32) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut server = Node::server(dir.path(), "127.0.0.1:0");
        server.args(["-o", "log.cleaner.backoff.ms=20"]);
        let node = Node::spawn(server);
        let cluster = Cluster::connect(options(&node.address)).await.unwrap();
        let writer = TransactionalWriter::claim(&cluster, "scans", WriterOptions::default());
        let mut scene = Self {
            writer: writer.await.unwrap(),
            cluster,
            cached: indexed(&node.address),
            plain: Session::new(options(&node.address), ".".into()),
            rng: SeededRng::new(87),
            topic: Str::from("e"),
            partitions,
            written: 0,
            began: now_ms() - 3_600_000,
            node,
            _dir: dir,
        };
        scene.create().await;
        for statement in SOURCE.split(';') {
            ask(&mut scene.plain, statement).await.unwrap();
        }
        scene
    }

    async fn create(&self) {
        let topic = NewTopic {
            partitions: Some(self.partitions.cast_signed()),
            ..NewTopic::with_one_partition("e", [])
        };
        self.cluster.create_topic_if_missing(&topic).await.unwrap();
    }

    async fn send(&mut self, partition: u32, (key, value): (&str, &str), timestamp: i64) {
        let mut record = NewRecord::new(&self.topic, Some(key.as_bytes()), Some(value.as_bytes()));
        (record.partition, record.timestamp) = (Some(partition.cast_signed()), timestamp);
        drop(self.writer.append(record).await.unwrap());
    }

    /// Some records are broken in a column that few queries read. Their times are out of order.
    async fn write(&mut self, count: u32, is_committed: bool) {
        for id in self.written..self.written + count {
            let [n, kind, key, partition, early] =
                [12, 40, 50, self.partitions, 300].map(|it| self.rng.below(it));
            let (n, day) = (
                if n > 9 {
                    "null".to_owned()
                } else {
                    n.to_string()
                },
                1 + key % 9,
            );
            let name = if kind == 0 {
                "{".to_owned()
            } else {
                format!(r#""name {}""#, kind % 10)
            };
            let (cents, minute) = (if kind == 1 { "5e99" } else { "25" }, id / 100 % 60);
            let value = format!(
                r#"{{"id":{id},"n":{n},"price":{key}.{cents},"day":"2026-01-0{day}","placed":"2026-01-01 00:{minute:02}:00","name":{name}}}"#
            );
            let timestamp = self.began + i64::from(id) - i64::from(early);
            self.send(partition, (&format!("k{key}"), &value), timestamp)
                .await;
        }
        self.written += count;
        self.end(is_committed).await;
    }

    async fn end(&mut self, is_committed: bool) {
        if is_committed {
            assert!(matches!(
                self.writer.commit().await,
                TransactionOutcome::Committed
            ));
        } else {
            self.writer.flush().await.unwrap();
            self.writer.abort().await.unwrap();
        }
        let (places, began) = (self.places(), Instant::now());
        let offsets = async |spec| self.cluster.offsets(&places, spec).await.unwrap();
        while offsets(OffsetSpec::LastStable).await != offsets(OffsetSpec::Latest).await {
            assert!(began.elapsed() < Duration::from_secs(60));
        }
    }

    fn places(&self) -> Vec<(Str, i32)> {
        Vec::from_iter((0..self.partitions.cast_signed()).map(|it| (self.topic.clone(), it)))
    }

    /// What a plain consumer gets.
    async fn records(&self) -> Vec<Record> {
        let options = ConsumerOptions {
            isolation: Isolation::ReadCommitted,
            ..ConsumerOptions::default()
        };
        let (mut consumer, places) = (Consumer::new(&self.cluster, options), self.places());
        let ends = self
            .cluster
            .offsets(&places, OffsetSpec::LastStable)
            .await
            .unwrap();
        consumer
            .assign_all(&places, StartOffset::Earliest)
            .await
            .unwrap();
        let mut records = Vec::new();
        while *consumer.positions() != ends {
            records.extend(consumer.poll(Duration::from_secs(1)).await.unwrap());
        }
        records
    }

    /// Afterwards, the topic's settings show no trace of it.
    async fn compact(&mut self) {
        let eager = [
            ("cleanup.policy", "compact"),
            ("segment.ms", "1"),
            ("min.cleanable.dirty.ratio", "0"),
        ];
        let set = eager.map(|(name, value)| ConfigChange::Set(name.into(), value.into()));
        self.cluster.alter_topic("e", &set).await.unwrap();
        let began = Instant::now();
        for round in 0.. {
            for partition in 0..self.partitions {
                let key = format!("end {} {round}", self.written);
                self.send(partition, (&key, r#"{"id":-1}"#), now_ms()).await;
            }
            self.end(true).await;
            let records = self.records().await;
            if BTreeSet::from_iter(records.iter().map(|it| (it.partition, &it.key))).len()
                == records.len()
            {
                break;
            }
            assert!(began.elapsed() < Duration::from_secs(120));
        }
        let unset = eager.map(|(name, _)| ConfigChange::Delete(name.into()));
        self.cluster.alter_topic("e", &unset).await.unwrap();
    }

    fn filled(&mut self, text: &str) -> String {
        let fill = |letter| match letter {
            '#' => self.rng.below(self.written / 2).to_string(),
            '%' => self.rng.below(6).to_string(),
            '@' => {
                let millis = self.began + i64::from(self.rng.below(self.written));
                format!("(TIMESTAMP '1970-01-01' + INTERVAL '{millis} milliseconds')")
            }
            other => other.to_string(),
        };
        text.chars().map(fill).collect()
    }

    async fn both(&mut self, sql: &str) -> [Answer; 2] {
        let plain = ask(&mut self.plain, sql).await.expect(sql);
        let cached = ask(&mut self.cached, sql).await.expect(sql);
        assert_eq!(
            (&cached.values, cached.broken),
            (&plain.values, plain.broken),
            "{sql}"
        );
        [plain, cached]
    }

    /// No filter and no sort passes a `LIMIT`, so the reference reads everything.
    async fn compare(&mut self, queries: usize) {
        let records = self.records().await;
        let texts = records
            .iter()
            .map(|it| std::str::from_utf8(it.value.as_ref().unwrap()).unwrap());
        let good = texts
            .filter(|it| !it.contains("5e99") && !it.ends_with("{}"))
            .count();
        for name in ["e", "flat"] {
            let [all, _] = self.both(&format!("SELECT count(*) FROM {name}")).await;
            assert_eq!(
                (all.values, all.broken),
                (good.to_string(), (records.len() - good) as u64)
            );
        }
        for _ in 0..queries {
            let mut pick = |all: &[&'static str]| all[self.rng.below(all.len() as u32) as usize];
            let (name, query) = (pick(&["e", "flat"]), pick(QUERIES));
            let filters = format!(
                "({}) AND ({})",
                pick(FILTERS),
                pick(&[FILTERS[0], FILTERS[0], FILTERS[1], FILTERS[10], FILTERS[13]])
            );
            let (query, filters) = (self.filled(query), self.filled(&filters));
            let columns = if name == "e" {
                COLUMNS.to_owned()
            } else {
                COLUMNS.replace("day, ", "")
            };
            let whole = format!("(SELECT {columns} FROM {name} LIMIT 1000000000) WHERE {filters}");
            let wanted = ask(&mut self.plain, &query.replace('$', &whole))
                .await
                .expect(&whole);
            let sql = query.replace('$', &format!("{name} WHERE {filters}"));
            assert_eq!(self.both(&sql).await[0].values, wanted.values, "{sql}");
        }
    }
}

fn check_generated(queries: usize) {
    block_on(async move || {
        let mut scene = Scene::new(3).await;
        for event in "write abort write expire write compact write grow recreate".split(' ') {
            match event {
                "write" => scene.write(1500, true).await,
                "abort" => scene.write(200, false).await,
                "expire" => scene.cluster.delete_records("e", 1, 333).await.unwrap(),
                "compact" => scene.compact().await,
                "grow" => {
                    scene.partitions += 1;
                    scene.cluster.add_partitions("e", 4).await.unwrap();
                    scene.cluster.find_topic("e").await.unwrap();
                    let writer = TransactionalWriter::claim(
                        &scene.cluster,
                        "scans",
                        WriterOptions::default(),
                    );
                    scene.writer = writer.await.unwrap();
                    scene.write(100, true).await;
                }
                _ => {
                    scene.cluster.delete_topic("e").await.unwrap();
                    scene.create().await;
                    let writer = TransactionalWriter::claim(
                        &scene.cluster,
                        "scans",
                        WriterOptions::default(),
                    );
                    scene.writer = writer.await.unwrap();
                    scene.write(8000, true).await;
                }
            }
            scene.compare(queries).await;
        }
    });
}

#[test]
fn generated_queries_have_the_same_answers_without_pushdown_and_cache() {
    check_generated(5);
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn many_generated_queries_have_the_same_answers() {
    check_generated(20);
}

#[test]
fn a_query_reads_only_the_records_that_it_needs() {
    block_on(async || {
        let mut scene = Scene::new(1).await;
        scene.write(30_000, true).await;
        // The tests of this process share the cache, which has one version for each declaration.
        let own = "CREATE SOURCE own (id BIGINT, n INT, name TEXT) WITH (topic = 'e')";
        ask(&mut scene.plain, own).await.unwrap();
        let recent = format!(
            "TIMESTAMP '1970-01-01' + INTERVAL '{} milliseconds'",
            scene.began + 29_500
        );
        for (sql, most) in [
            ("SELECT id FROM own ORDER BY _offset DESC LIMIT 10", 30),
            (
                "SELECT id FROM own WHERE n = 1 ORDER BY _offset LIMIT 10",
                600,
            ),
            ("SELECT id FROM own ORDER BY _time DESC, id LIMIT 10", 400),
            ("SELECT id FROM own WHERE _offset BETWEEN 700 AND 709", 10),
            ("SELECT id FROM own WHERE _partition = 1", 0),
            (
                &format!("SELECT count(*) FROM own WHERE _time >= {recent}"),
                500,
            ),
        ] {
            let [plain, _] = scene.both(sql).await;
            assert!(plain.scanned <= most, "{sql}: {plain:?}");
        }
        assert!(scene.both("SELECT max(n) FROM own").await[1].scanned > 25_000);
        for sql in [
            "SELECT count(*) FROM own",
            "SELECT count(DISTINCT name) FROM own WHERE _offset > 5",
        ] {
            assert_eq!(scene.both(sql).await[1].scanned, 0, "{sql}");
        }
        scene.write(10, true).await;
        let [_, cached] = scene.both("SELECT sum(id) FROM own").await;
        assert!((10..1100).contains(&cached.scanned), "{cached:?}");
    });
}

#[test]
fn a_cache_follows_the_schema_registry() {
    block_on(async || {
        let mut scene = Scene::new(1).await;
        let schema = r#"{"type":"record","name":"A","fields":[{"name":"id","type":"int"}]}"#;
        scene
            .node
            .run_with(&["schema", "register", "a-value", "-"], schema);
        scene
            .node
            .run_with(&["produce", "a", "--schema"], r#"{"id":7}"#);
        ask(
            &mut scene.plain,
            "CREATE SOURCE a (id INT) WITH (format = 'avro')",
        )
        .await
        .unwrap();
        for scanned in [1, 0] {
            let [_, cached] = scene.both("SELECT id FROM a").await;
            assert_eq!((&*cached.values, cached.scanned), ("7", scanned));
        }
        scene.node.must("schema delete a-value --permanent --yes");
        assert_eq!(scene.both("SELECT id FROM a").await[1].broken, 1);
    });
}

#[test]
fn a_kept_plan_serves_only_its_own_query() {
    block_on(async || {
        let mut scene = Scene::new(1).await;
        scene.write(3, true).await;
        for sql in [
            "SELECT 'a''b'",
            "SELECT 'a''''b'",
            "SELECT * FROM flat",
            "DROP SOURCE flat",
            "CREATE SOURCE flat (id TEXT) WITH (topic = 'e')",
            "SELECT * FROM flat",
            "SELECT 12 / 1000000.0",
            "SELECT 12 / 1000000.0",
        ] {
            match sql.starts_with("SELECT") {
                true => {
                    let [plain, cached] = scene.both(sql).await;
                    assert_eq!(cached.warnings, plain.warnings, "{sql}");
                }
                false => drop(ask(&mut scene.plain, sql).await.unwrap()),
            }
        }
        for zone in [None, Some("Asia/Tokyo".to_owned())] {
            (scene.plain.time_zone, scene.cached.time_zone) = (zone.clone(), zone);
            scene
                .both("SELECT extract(hour FROM placed::timestamptz) FROM e")
                .await;
        }
        for sql in [
            "SELECT now()",
            "SELECT (SELECT current_timestamp)",
            "SELECT * FROM generate_series(now(), now(), INTERVAL '1 day')",
            "SELECT random()",
        ] {
            let first = ask(&mut scene.cached, sql).await.unwrap().values;
            assert_ne!(
                ask(&mut scene.cached, sql).await.unwrap().values,
                first,
                "{sql}"
            );
        }
        let before = format!(
            "TIMESTAMP '1970-01-01' + INTERVAL '{} milliseconds'",
            now_ms()
        );
        let stale = format!("SELECT 1 WHERE proctime() < {before}");
        let found = ask(&mut scene.cached, &stale).await.unwrap().values;
        assert!(found.is_empty(), "processing time begins with each query");
    });
}

#[test]
fn a_bound_for_time_skips_records_after_compaction() {
    block_on(async || {
        let mut scene = Scene::new(1).await;
        scene.write(500, true).await;
        scene.compact().await;
        let sql = "SELECT count(*) FROM e WHERE _time > now() + INTERVAL '1 day'";
        assert_eq!(ask(&mut scene.plain, sql).await.unwrap().scanned, 0);
    });
}
