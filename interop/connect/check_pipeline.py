"""A live PostgreSQL table flows into Iceberg, a second database and SQLite, while processes are killed.

The connectors are those of examples/postgres-to-lake. Other people's readers compare the results row by row.
"""

import json
import random
import sqlite3
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, nullcontext, suppress
from datetime import datetime
from decimal import Decimal

import psycopg
from confluent_kafka import Consumer, KafkaException, TopicPartition

import lake
from harness import DIR, KILLS, RANDOM, ROOT, SEED, Cluster, Postgres, Worker, check, wait

EXAMPLE = ROOT / "examples/postgres-to-lake"
CONNECTORS = ["capture", "to-postgres", "to-sqlite", "to-lake"]
TOPIC, PARTITIONS, ROWS = "shop.public.orders", 3, 20_000
UNCHANGED = "__debezium_unavailable_value"
COLUMNS = ["id", "total", "placed", "status", "note", "coupon"]
SELECT = f"SELECT {', '.join(COLUMNS)} FROM orders"

# PostgreSQL stores 10 kB of random text outside its row (TOAST), and omits it from updates of other columns.
LARGE = "(SELECT string_agg(md5(random()::text), '') FROM generate_series(1, 320))"
TABLE = f"""
CREATE TABLE orders (
    id bigserial PRIMARY KEY, total numeric(10, 2) NOT NULL DEFAULT random() * 1000,
    placed timestamptz NOT NULL DEFAULT clock_timestamp(), status text DEFAULT 'new', note text NOT NULL
);
INSERT INTO orders (note) SELECT CASE WHEN n % 200 = 0 THEN n || {LARGE} ELSE 'order ' || n END FROM generate_series(1, {ROWS}) n"""
CHANGES = [
    "INSERT INTO orders (note) VALUES ('Grüße'), ('order {id}')",
    f"UPDATE orders SET note = {LARGE} WHERE id = {{large}}",
    "UPDATE orders SET total = total + 0.01 WHERE id = {large}",
    "UPDATE orders SET status = 'paid {large}' WHERE id BETWEEN {id} AND {id} + 2",
    "UPDATE orders SET id = DEFAULT, note = 'moved ' || note WHERE id = {id}",
    "UPDATE orders SET status = NULL WHERE id = {id}",
    "DELETE FROM orders WHERE id = {id}",
    "BEGIN; DELETE FROM orders WHERE id = {large}; ROLLBACK",
]


def keep_changing(done):
    choices = random.Random(SEED)
    while not done.is_set():
        with suppress(psycopg.OperationalError), postgres.connect("shop") as shop:
            while not done.wait(0.02):
                shop.execute(choices.choice(CHANGES).format(id=choices.randrange(ROWS), large=choices.randrange(0, ROWS, 200)))
        done.wait(0.1)


def until(what, probe):
    """Waits, and fails early if a task has failed."""

    def reached():
        failed = [task for name in CONNECTORS for task in worker.tasks(name) if task["state"] == "FAILED"]
        assert not failed, failed
        return probe()

    wait(what, reached, seconds=300)


def spin(what, probe):
    """Waits for a moment that lasts only milliseconds."""
    deadline = time.monotonic() + 300
    while not probe():
        assert time.monotonic() < deadline, f"waited for {what}: {[worker.tasks(name) for name in CONNECTORS]}"
        time.sleep(0.001)


def log_end(consumer):
    with suppress(KafkaException):
        return sum(consumer.get_watermark_offsets(TopicPartition(TOPIC, index), timeout=5)[1] for index in range(PARTITIONS))


def capturing():
    """Waits until the topic grows, and names the phase."""
    with closing(Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "checks", "log_level": 0})) as consumer:
        before = log_end(consumer) or 0
        spin("new events", lambda: (log_end(consumer) or 0) > before + 20)
        return nullcontext("the snapshot" if (log_end(consumer) or 0) < ROWS else "the stream")


def streaming():
    until("the end of the snapshot", lambda: postgres.sql("SELECT 1 FROM pg_stat_replication WHERE state = 'streaming'"))
    time.sleep(RANDOM.random())
    return nullcontext("the stream")


@contextmanager
def committing_rows():
    """Holds a commit between its rows and its positions."""
    until("the copy", lambda: postgres.sql("SELECT to_regclass('orders')", "reports")[0][0])
    waiting = "SELECT 1 FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query LIKE 'UPDATE%positions%'"
    with closing(postgres.connect("reports")) as reports:

        def is_held():
            # A task that still claims its partitions needs the lock, too.
            reports.execute("ROLLBACK; BEGIN; LOCK mainstem_connector_positions IN SHARE MODE; SELECT pg_sleep(0.3)")
            return postgres.sql(waiting)

        until("a commit", is_held)
        yield "a commit in PostgreSQL"


def committing_files():
    before = lake.count(catalog, "shop.orders")
    until("the lake to grow", lambda: lake.count(catalog, "shop.orders") > before)
    spin("a commit", (DIR / "lake/catalog.db-journal").exists)
    time.sleep(RANDOM.random() / 100)
    return nullcontext("a commit in Iceberg")


def shuffled(items):
    """Repeats the items forever, each time in a new order."""
    while True:
        yield from RANDOM.sample(items, len(items))


def kill_and_restart():
    victims = shuffled([("the worker", worker), ("the node", cluster), ("PostgreSQL", postgres)])
    moments = shuffled([streaming, committing_rows, committing_files])
    for kill in range(KILLS):
        name, victim = next(victims)
        with (capturing if kill < min(3, KILLS / 3) else next(moments))() as moment:
            victim.kill()
        print(f"  Killed {name} during {moment}.", flush=True)
        victim.start()
        if kill == KILLS // 2:
            add_column()


def add_column():
    postgres.sql("ALTER TABLE orders ADD COLUMN IF NOT EXISTS coupon text; UPDATE orders SET coupon = 'SAVE' || id WHERE id % 100 = 0", "shop")


def sqlite(query):
    with closing(sqlite3.connect(DIR / "shop.db", timeout=60)) as connection:
        return connection.execute(query).fetchall()


def current_rows(changes):
    """Applies the changes in the lake, as current.sql does."""
    rows = {}
    for change in sorted(changes, key=lambda change: change["__offset"]):
        old = rows.pop(change["id"], None)
        if change["__op"] != "d":
            rows[change["id"]] = change | ({"note": old["note"]} if change["note"] == UNCHANGED else {})
    return rows.values()


def tuples(rows):
    return [tuple(row[column] for column in COLUMNS) for row in rows]


def agree(what, found, expected):
    check(what, (len(found), set(found) ^ set(expected)), (len(expected), set()))


def drain():
    """Waits until all sinks have the last change. Returns the partition and offset of each change in the topic."""
    postgres.sql("INSERT INTO orders (id, note) VALUES (-1, 'the last order')", "shop")
    until("the copy", lambda: postgres.sql("SELECT to_regclass('orders')", "reports")[0][0])
    until("the last order", lambda: postgres.sql("SELECT 1 FROM orders WHERE id = -1", "reports"))
    records = cluster.read(TOPIC)
    last = {record.partition(): record.offset() for record in records}

    def has_all(name):
        offsets = worker.call("GET", f"/connectors/{name}/offsets")["offsets"]
        return sum(found["offset"]["kafka_offset"] > last[found["partition"]["kafka_partition"]] for found in offsets) == PARTITIONS

    until("the sinks", lambda: all(map(has_all, CONNECTORS[1:])))
    return [(record.partition(), record.offset()) for record in records if record.value()]


postgres, cluster = Postgres(), Cluster({"num.partitions": PARTITIONS})
worker = Worker(cluster, {"PGHOST": "127.0.0.1", "PGPORT": str(postgres.port), "PGUSER": "postgres", "PGPASSWORD": postgres.PASSWORD, "DATA": str(DIR)})
catalog = lake.catalog(DIR / "lake")
for database in ("shop", "reports"):
    postgres.sql(f"CREATE DATABASE {database}")
postgres.sql(TABLE, "shop")
cluster.run("topic", "create", TOPIC, "--partitions", PARTITIONS)
print(f"PostgreSQL has {ROWS:,} orders. An application keeps inserting, updating and deleting, and adds a column.")
print(f"The connectors in {EXAMPLE.relative_to(ROOT)} copy them to Iceberg, a second database and SQLite.", flush=True)

with ThreadPoolExecutor() as threads:
    done = threading.Event()
    application = threads.submit(keep_changing, done)
    try:
        for name in reversed(CONNECTORS):
            worker.call("POST", "/connectors", json.loads((EXAMPLE / f"{name}.json").read_text()))
        kill_and_restart()
        streaming()
        add_column()
    finally:
        done.set()
    application.result()

offsets, orders = drain(), postgres.sql(SELECT, "shop")
table = catalog.load_table("shop.orders")
changes = table.scan().to_arrow().to_pylist()
print(f"After {KILLS} kills (seed {SEED}) and {len(offsets):,} events, there are {len(orders):,} orders.")

agree("psql prints the same rows for both databases", postgres.psql(SELECT, "reports"), postgres.psql(SELECT, "shop"))
agree("SQLite has the same rows", [(id, Decimal(str(total)), datetime.fromisoformat(placed), *rest) for id, total, placed, *rest in sqlite(SELECT)], orders)
agree("DuckDB derives the same rows from the lake", tuples(lake.duck(table, (EXAMPLE / "current.sql").read_text())), orders)
agree("PyIceberg derives the same rows from the lake", tuples(current_rows(changes)), orders)
agree("the lake has each event of the topic once", [(change["__partition"], change["__offset"]) for change in changes], offsets)
check("some updates omitted a large value", any(change["note"] == UNCHANGED for change in changes))
