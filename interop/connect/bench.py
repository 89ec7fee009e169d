"""`cargo xtask bench connect`: our worker beside Apache Kafka Connect with Debezium, on the same node and the same PostgreSQL.

They take turns with each load. A first round warms up the JVM and doesn't count. Only the worker's CPU time is measured, including the start
of the connector. Arguments: rows, rounds, and `file` to measure only the file sink.
"""

import shutil
import sys

from apache import DEBEZIUM, ApacheConnect
from capture import is_streaming, source
from confluent_kafka import Consumer, TopicPartition
from harness import DIR, Cluster, Postgres, Worker, wait
from measure import SERVER_JAVA, Observer, measure, peak_mib, report, results
from targets import Moto, OpenSearch, Redis

ROWS, ROUNDS = map(int, sys.argv[1:3])
ONLY_FILE = sys.argv[3:] == ["file"]
# The last loads need it. Failing there would lose all results.
if not ONLY_FILE and not shutil.which("redis-server"):
    sys.exit("error: redis-server is missing; install it: apt-get install redis-server")
TRANSACTIONS = 200
# Hibernate loads every Jackson module that it finds, and fails on the copy of the worker.
MODULES = [f"com.fasterxml.jackson.module:jackson-module-{name}:2.21.7" for name in ("blackbird", "jakarta-xmlbind-annotations")]
JDBC = " ".join(["io.debezium:debezium-connector-jdbc:3.5.0.Final", *MODULES])
PLAIN = {"key.converter.schemas.enable": False, "value.converter.schemas.enable": False}
ID_AS_KEY = {"transforms": "id", "transforms.id.type": "org.apache.kafka.connect.transforms.ExtractField$Key", "transforms.id.field": "id"}

cluster, postgres = Cluster(), Postgres()
ours = Worker(cluster, Moto.CREDENTIALS)
theirs = ApacheConnect(cluster, DEBEZIUM, JDBC, "org.apache.kafka:connect-file:4.3.1", java=SERVER_JAVA)
observer = Observer(cluster, ROWS)


def insert(table, first):
    step = ROWS // TRANSACTIONS
    row = "n, n % 1000, 'product-' || n % 97, n % 5, n % 10000 / 100.0, n % 2 = 0, now(), md5(n::text)"
    with postgres.connect() as connection:
        for start in range(first, first + ROWS, step):
            connection.execute(f"INSERT INTO {table} SELECT {row} FROM generate_series({start}, {start + step - 1}) n")


def prepare(name, options):
    """Fills a table. Returns its topic, and the configuration that captures it."""
    columns = "id bigint PRIMARY KEY, customer int, product text, quantity int, amount numeric(10,2), paid boolean, at timestamp, note text"
    postgres.sql(f"CREATE TABLE {name} ({columns}); CREATE PUBLICATION {name} FOR TABLE {name}")
    insert(name, 1)
    topic = f"{name}.public.{name}"
    cluster.run("topic", "create", topic, "--quiet")
    return topic, source(postgres, name, {"table.include.list": f"public.{name}", **options})


def remove(worker, name):
    worker.delete(name)
    wait("the slot", lambda: postgres.sql(f"SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = '{name}' AND NOT active"))
    postgres.sql(f"DROP TABLE {name}")


def capture(worker, name):
    topic, config = prepare(name, PLAIN)
    with measure("PostgreSQL snapshot", worker):
        worker.put(name, config)
        observer.finish(worker, name, lambda: observer.has_id(topic, ROWS))
    wait("the stream", lambda: is_streaming(postgres, name))
    with measure("PostgreSQL changes", worker):
        insert(name, ROWS + 1)
        observer.finish(worker, name, lambda: observer.has_id(topic, 2 * ROWS))
    remove(worker, name)


def flat_rows():
    """The topic for the sinks: JSON with schemas, Connect's default. Returns it and the offset of its last record."""
    topic, config = prepare("flat", {"transforms": "unwrap", "transforms.unwrap.type": "io.debezium.transforms.ExtractNewRecordState"})
    ours.put("flat", config)
    observer.finish(ours, "flat", lambda: observer.has_id(topic, ROWS))
    remove(ours, "flat")
    return topic, wait("the last record", lambda: observer.last_record(topic)).offset()


def sink(load, worker, name, config):
    group = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": f"connect-{name}", "log_level": 0})
    with measure(load, worker):
        worker.put(name, {"topics": TOPIC, **config})
        observer.finish(worker, name, lambda: group.committed([TopicPartition(TOPIC, 0)])[0].offset > LAST)
    worker.delete(name)
    group.close()


def jdbc(worker, table, url):
    both = {"connection.url": url, "connection.password": postgres.PASSWORD, "insert.mode": "upsert"}
    if worker is ours:
        return both | {"connector.class": "jdbc-sink", "connection.user": "postgres", "pk.mode": "record_key", "auto.create": True, "table.name.format": table}
    options = {"connection.username": "postgres", "primary.key.mode": "record_key", "schema.evolution": "basic", "collection.name.format": table}
    return both | {"connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", **options}


def shared_loads(worker, name):
    if not ONLY_FILE:
        capture(worker, name)
        sink("upsert into PostgreSQL", worker, f"{name}_db", jdbc(worker, f"{name}_copy", f"jdbc:postgresql://127.0.0.1:{postgres.port}/postgres"))
        assert postgres.sql(f"SELECT count(*) FROM {name}_copy; DROP TABLE {name}_copy") == [(ROWS,)]
    sink("into a file", worker, f"{name}_file", {"connector.class": "org.apache.kafka.connect.file.FileStreamSinkConnector", "file": str(DIR / name)})
    assert (DIR / name).read_text().count("\n") == ROWS


def own_loads():
    s3, redis, search = Moto(), Redis(), OpenSearch()
    parquet = {"store.url": s3.url, "s3.bucket.name": "lake", "flush.size": ROWS // 10, "format.class": "io.confluent.connect.s3.format.parquet.ParquetFormat"}
    for turn in range(ROUNDS):
        sink("upsert into SQLite", ours, f"sqlite{turn}", jdbc(ours, "copy", f"jdbc:sqlite:{DIR}/{turn}.db"))
        sink("into S3, as Parquet", ours, f"s3{turn}", {"connector.class": "s3-sink", "topics.dir": turn, **parquet})
        sink("into Redis", ours, f"redis{turn}", {"connector.class": "redis-sink", "redis.uri": redis.url, "redis.type": "STRING", **ID_AS_KEY})
    # Once only: the index would refuse the same versions again.
    sink("into OpenSearch", ours, "search", {"connector.class": "elasticsearch-sink", "connection.url": search.url, **ID_AS_KEY})


assert ROWS % TRANSACTIONS == 0, f"the number of rows must be a multiple of {TRANSACTIONS}"
TOPIC, LAST = flat_rows()
for turn in range(ROUNDS + 1):
    print(f"round {turn} of {ROUNDS}", file=sys.stderr)
    shared_loads(ours, f"ours{turn}")
    shared_loads(theirs, f"theirs{turn}")
    if turn == 0:
        results.clear()
memory = f"Peak memory: {peak_mib(ours):.0f} MiB, and Apache's {peak_mib(theirs):.0f} MiB."
theirs.kill()
if not ONLY_FILE:
    own_loads()
    memory += f" With the other sinks: {peak_mib(ours):.0f} MiB."
report(ROWS, ours, theirs)
print(f"\n{memory}")
