"""Follows docs/how-to/upgrade.md under load: upgrades a node, goes back, and upgrades again. Nothing may be lost or doubled.

PREVIOUS names the binary of an earlier version. Without it, the node only restarts.
"""

import json
import os
import sqlite3
import threading
from collections import Counter

from capture import source
from confluent_kafka import Consumer, Producer
from harness import DIR, MAINSTEM, Cluster, ConnectApi, Postgres, check, free_port, wait

PREVIOUS = os.path.abspath(os.environ.get("PREVIOUS", MAINSTEM))
PARTITIONS, CUSTOMERS, START = 3, 10, 1_700_000_000_000
SCRIPT = f"""
    CREATE SOURCE orders (id BIGINT, customer BIGINT, ts TIMESTAMP, WATERMARK FOR ts AS ts - INTERVAL '5' SECOND);
    CREATE TABLE latest (id BIGINT PRIMARY KEY, customer BIGINT, note TEXT) WITH (topic = 'orders');
    CREATE TABLE customers (id BIGINT PRIMARY KEY, name TEXT, pad TEXT);
    CREATE MATERIALIZED VIEW totals AS SELECT customer, count(*) AS n, sum(id) AS total FROM orders GROUP BY customer;
    CREATE MATERIALIZED VIEW joined AS SELECT o.id, o.note, c.name
        FROM (SELECT l.id, l.customer, trim(l.note, p.pad) AS note FROM latest l JOIN customers p ON l.customer = p.id) o JOIN customers c ON o.customer = c.id;
    CREATE MATERIALIZED VIEW windows AS SELECT window_start, min(id) AS first, count(*) AS n FROM TUMBLE(orders, ts, INTERVAL '1' SECOND) GROUP BY window_start;
    CREATE SINK copied FROM orders WITH (connector = 'sqlite', path = '{DIR}/sink.db');
"""


def replace(binary):
    """Stops the node cleanly, and starts another binary in its place."""
    cluster.order("STOP", 1)
    cluster.order("USE", binary)
    cluster.start()


def send(producer, number, millis):
    order = json.dumps({"id": number, "customer": number % CUSTOMERS, "note": "--hello-", "ts": START + millis})
    producer.produce("orders", order, str(number), partition=number % PARTITIONS, on_delivery=lambda error, _: results.append(error))
    sent.append(number)


def produce():
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True, "log_level": 0})
    with postgres.connect() as database:
        while not stopping.wait(0.05):
            database.execute("INSERT INTO t SELECT generate_series(%s::int, %s::int)", (len(sent), len(sent) + 19))
            for _ in range(20):
                send(producer, len(sent), len(sent) * 10)
            producer.poll(0)
        # These close all windows.
        for _ in range(PARTITIONS):
            database.execute("INSERT INTO t VALUES (%s)", (len(sent),))
            send(producer, len(sent), len(sent) * 10 + 60_000)
    producer.flush(300)


def consume():
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "billing", "auto.offset.reset": "earliest", "log_level": 0})
    consumer.subscribe(["orders"])
    while not finished.is_set():
        consumed.extend(json.loads(record.value())["id"] for record in consumer.consume(500, 0.2) if not record.error())
    consumer.close()


def rows(topic):
    return [json.loads(record.value()) for record in cluster.read(topic) if record.value()]


def stored(file, table):
    try:
        return sorted(number for (number,) in sqlite3.connect(DIR / file, timeout=60).execute(f"SELECT id FROM {table}"))
    except sqlite3.OperationalError:
        return []


def results_so_far():
    totals = {row["customer"]: (row["n"], row["total"]) for row in rows("totals")}
    return {
        "the topic": sorted(row["id"] for row in rows("orders")),
        "the group": sorted(set(consumed)),  # a rebalance may repeat records
        "the aggregate": sorted(totals.items()),
        "the join": sorted((row["id"], row["note"], row["name"]) for row in rows("joined")),
        "the windows": sorted((row["first"], row["n"]) for row in rows("windows")),
        "the SQL sink": stored("sink.db", "copied"),
        "the sink connector": stored("connector.db", "orders"),
        "the source connector": sorted(row["payload"]["after"]["id"] for row in rows("shop.public.t")),
    }


def expected_results():
    by_customer = {customer: sent[customer::CUSTOMERS] for customer in range(CUSTOMERS)}
    return dict.fromkeys(["the topic", "the group", "the SQL sink", "the sink connector", "the source connector"], sent) | {
        "the aggregate": [(customer, (len(ids), sum(ids))) for customer, ids in by_customer.items()],
        "the join": [(number, "hello", f"c{number % CUSTOMERS}") for number in sent],
        "the windows": sorted(Counter(number // 100 * 100 for number in sent[:-PARTITIONS]).items()),
    }


def wait_for_progress():
    """Waits until everything has handled an order that is sent from now on, so that each binary reads and writes each state."""
    goal = len(sent) + 500

    def has_progressed():
        jobs = cluster.run("sql", "--json", "-e", "SHOW JOBS")
        states = f"{jobs} {connect.tasks('shop')} {connect.tasks('copy')}"
        assert "failed" not in states.lower(), states
        found = results_so_far()
        counts = [sum(n for _, (n, _) in found.pop("the aggregate")), sum(n for _, n in found.pop("the windows")), *map(len, found.values())]
        return min(counts) >= goal

    wait("all results to grow", has_progressed, seconds=300, pause=2)


sent, results, consumed = [], [], []
stopping, finished = threading.Event(), threading.Event()
address = f"127.0.0.1:{free_port()}"
postgres, cluster, connect = Postgres(), Cluster(binary=PREVIOUS, options=("--connect", address), nodes=1), ConnectApi()
postgres.sql("CREATE TABLE t (id int PRIMARY KEY)")
connect.url = f"http://{address}"
cluster.run("topic", "create", "orders", "--partitions", PARTITIONS)
cluster.produce("customers", [(str(number), json.dumps({"id": number, "name": f"c{number}", "pad": "-"})) for number in range(CUSTOMERS)])
cluster.run("sql", "-e", SCRIPT)
connect.put("shop", source(postgres, "shop", {}))
sink = {"connector.class": "jdbc-sink", "topics": "orders", "connection.url": f"jdbc:sqlite:{DIR}/connector.db"}
connect.put("copy", sink | {"auto.create": True, "key.converter": "org.apache.kafka.connect.storage.StringConverter", "value.converter.schemas.enable": False})
threads = [threading.Thread(target=work, daemon=True) for work in (produce, consume, consume)]
for thread in threads:
    thread.start()
wait_for_progress()
for binary in (MAINSTEM, PREVIOUS, MAINSTEM):
    replace(binary)
    wait_for_progress()
stopping.set()
threads[0].join()
check(f"all {len(sent)} orders are acknowledged", results, [None] * len(sent))
expected = expected_results()
try:
    wait("the last results", lambda: results_so_far() == expected)
finally:
    finished.set()
    for name, found in results_so_far().items():
        check(f"{name} matches the orders", found, expected[name])
for thread in threads:
    thread.join()
