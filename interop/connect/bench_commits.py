"""What the commits of views cost, and how fresh their results are. Each case has a new node with its defaults.

MAINSTEM=target/release/mainstem python interop/connect/bench_commits.py [CASE...]
"""

import json
import os
import re
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from statistics import median
from typing import cast

import requests
from capture import is_streaming, source
from confluent_kafka import Consumer, Producer, TopicPartition
from harness import RANDOM, Cluster, Postgres, Worker, run_chosen, wait
from measure import children, family_cpu_seconds
from servers import Node

SECONDS = 10
COMMITS = int(os.environ.get("COMMITS", "20000"))
SOURCE = "CREATE SOURCE e (k INT, v BIGINT)"
ONE = {"last": "SELECT k, max(v + 1) AS v FROM e WHERE v >= 0 GROUP BY k"}
THREE = {"kept": "SELECT * FROM e WHERE v >= 0", "added": "SELECT k, v + 1 AS v FROM kept", "last": "SELECT k, max(v) AS v FROM added GROUP BY k"}
MANY = {f"v{at}": f"SELECT k, count(*) AS n, sum(v + {at}) AS s FROM e GROUP BY k" for at in range(200)}


def paced(rate: int, seconds: int = SECONDS) -> Iterator[int]:
    began = time.monotonic()
    for at in range(rate * seconds):
        yield at
        time.sleep(max(0, began + (at + 1) / rate - time.monotonic()))


class Pipeline:
    """A node with views over the topic `e`."""

    def __init__(self, node: Node) -> None:
        self.node, self.sent = node, 0
        self.producer = Producer({"bootstrap.servers": node.bootstrap, "linger.ms": 0, "enable.idempotence": True, "log_level": 0})
        node.run("topic", "create", "e", "--partitions", "1")

    def create(self, views: dict[str, str], inputs: str = SOURCE) -> None:
        statements = [inputs, *(f"CREATE MATERIALIZED VIEW {name} AS {query}" for name, query in views.items())]
        self.node.run("sql", "--wait", input=";".join([*statements, f"SELECT * FROM {list(views)[-1]} LIMIT 0"]))

    def send(self, count: int = 1) -> None:
        for self.sent in range(self.sent + 1, self.sent + count + 1):  # noqa: B020
            self.producer.produce("e", b'{"k":%d,"v":%d}' % (self.sent % 10, self.sent))
            if self.sent % 50_000 == 0:
                self.producer.flush()
        self.producer.poll(0)

    def follow(self, view: str = "last") -> Callable[[], None]:
        """Returns a function that waits until a consumer of the view has the last event."""
        consumer = Consumer({"bootstrap.servers": self.node.bootstrap, "group.id": "bench", "enable.auto.commit": False, "log_level": 0})
        consumer.assign([TopicPartition(view, at, 0) for at in consumer.list_topics(view).topics[view].partitions])

        def receive() -> None:
            while json.loads(consumer.poll(300).value())["v"] <= self.sent:
                pass

        return receive

    def metrics(self) -> Counter[str]:
        lines = re.findall(r"^(mainstem\S+) (\S+)$", requests.get(f"{self.node.console_url}/metrics", timeout=60).text, re.MULTILINE)
        return Counter({name: int(float(value)) for name, value in lines if "seconds_sum" not in name})

    def cpu(self) -> float:
        return family_cpu_seconds(self.node.process.pid)

    def memory(self) -> str:
        """The node and its child processes run the same binary. The sum of their RSS counts its pages once for each, and PSS once for all."""
        texts = [Path(f"/proc/{process}/smaps_rollup").read_text() for process in (self.node.process.pid, *children(self.node.process.pid))]
        rss, pss = (sum(int(text.split(f"\n{name}:")[1].split()[0]) for text in texts) >> 10 for name in ("Rss", "Pss"))
        return f"{rss} MiB (PSS {pss})"


@contextmanager
def pipeline(*options: str) -> Iterator[Pipeline]:
    node = Node(*options)
    yield Pipeline(node)
    node.kill()


def total(samples: Counter[str], prefix: str) -> int:
    return sum(value for name, value in samples.items() if name.startswith(f"mainstem_{prefix}"))


def requests_of(samples: Counter[str], events: int) -> str:
    found = {name.split('"')[1]: count / events for name, count in samples.most_common() if name.startswith("mainstem_request_seconds_count")}
    return f"{sum(found.values()):.1f} requests ({', '.join(f'{api} {count:.1f}' for api, count in found.items() if count >= 0.5)})"


def lone() -> None:
    """Ten events a second, each read by a consumer of the last view."""
    for views in (ONE, THREE):
        with pipeline() as it:
            it.create(views)
            receive, ages = it.follow(), []
            # The journal prepares its first file only when it is needed.
            for _ in paced(10, SECONDS):
                it.send()
                receive()
            before = it.metrics()
            for _ in paced(10):
                began = time.monotonic()
                it.send()
                receive()
                ages.append(time.monotonic() - began)
            cost = it.metrics() - before
            syncs = total(cost, "sync_seconds_count") / len(ages)
            print(f"{len(views)} views, a lone event: {median(ages) * 1000:.1f} ms, {syncs:.1f} syncs, {requests_of(cost, len(ages))}")


def transactions() -> None:
    """Like `lone` and `backlog`, but each event or each thousand is a transaction. An age counts from the start of its commit."""
    with pipeline() as it:
        it.producer = Producer({"bootstrap.servers": it.node.bootstrap, "transactional.id": "bench", "linger.ms": 0, "log_level": 0})
        it.producer.init_transactions()

        def commit(count: int) -> float:
            it.producer.begin_transaction()
            it.send(count)
            it.producer.flush()
            began = time.monotonic()
            it.producer.commit_transaction()
            return began

        for _ in range(2000):
            commit(1000)
        began = time.monotonic()
        it.create(THREE)
        receive, ages = it.follow(), []
        receive()
        print(f"3 views, a backlog of transactions: {it.sent / (time.monotonic() - began):,.0f} events a second")
        for _ in paced(10):
            began = commit(1)
            receive()
            ages.append(time.monotonic() - began)
        print(f"3 views, a lone transaction: {median(ages) * 1000:.1f} ms")


def cores(*options: str) -> None:
    with pipeline(*options) as it:
        it.create(THREE)
        used = it.cpu()
        for _ in paced(200):
            it.send()
        print(f"3 views, 200 events a second {' '.join(options)}: {(it.cpu() - used) / SECONDS:.2f} cores")


def steady() -> None:
    cores()


def interval() -> None:
    cores("--commit-interval=100ms")


def backlog() -> None:
    with pipeline() as it:
        it.send(2_000_000)
        it.producer.flush()
        began, used = time.monotonic(), it.cpu()
        it.create(THREE)
        it.follow()()
        print(f"3 views, a backlog: {it.sent / (time.monotonic() - began):,.0f} events a second, {it.sent / (it.cpu() - used):,.0f} for a CPU-second")


def replicated() -> None:
    """The same on three nodes, with a worker beside them. It needs `XTASK`, the path of that binary."""
    cluster = Cluster(nodes=3)
    worker, it = Worker(cluster), Pipeline(cast("Node", cluster))
    it.send(2_000_000)
    it.producer.flush()
    began = time.monotonic()
    it.create(THREE)
    it.follow()()
    print(f"3 views, a backlog on three nodes: {it.sent / (time.monotonic() - began):,.0f} events a second")
    worker.kill()
    cluster.close()


def bare() -> None:
    """The least that a commit of 200 views can cost: each has a topic for its rows, and one for its state."""
    with pipeline() as it:
        it.node.run("topic", "create", "wide", "--partitions", "400")
        producer = Producer({"bootstrap.servers": it.node.bootstrap, "transactional.id": "bare", "linger.ms": 100, "log_level": 0})
        producer.init_transactions()
        used = []
        for _ in paced(2):
            used.append(it.cpu())
            producer.begin_transaction()
            for partition in range(400):
                producer.produce("wide", b"x" * 40, partition=partition)
            producer.commit_transaction()
        print(f"a transaction of 400 partitions from librdkafka: {(used[-1] - used[1]) / (len(used) - 2) * 1000:.0f} ms of CPU")


def many() -> None:
    with pipeline() as it:
        began = time.monotonic()
        it.create(MANY)
        print(f"200 views: created in {time.monotonic() - began:.0f} s, {it.memory()} when idle")

        def catch_up() -> None:
            wait("the views", lambda: total(it.metrics(), "job_read_records") >= len(MANY) * it.sent, seconds=600, pause=1)

        # After a rest, each view commits its group's offsets for a few events in a row.
        for _ in paced(1):
            it.send()
        catch_up()
        before, used = it.metrics(), it.cpu()
        for _ in paced(1, 2 * SECONDS):
            it.send()
        used, cost, events = it.cpu() - used, it.metrics() - before, 2 * SECONDS
        results = total(cost, 'log_bytes{topic="v')
        share = (total(cost, "log_bytes") - total(cost, 'log_bytes{topic="e"') - results) / results
        print(f"200 views, one event: {used / events * 1000:.0f} ms of CPU, {share:.1f} bytes of bookkeeping for one of results, {requests_of(cost, events)}")
        used = it.cpu()
        it.send(75_000)
        catch_up()
        used = it.cpu() - used
        time.sleep(SECONDS)
        print(f"200 views, a burst of 1.5 MB: {used:.1f} CPU-seconds, and {SECONDS} s later {it.memory()}")


def heavy() -> None:
    with pipeline() as it:
        it.create(ONE)
        texts = ({name: f"{RANDOM.getrandbits(480):0120x}" for name in "ab"} for _ in range(200_000))
        it.node.run("produce", "h", input="\n".join(map(json.dumps, texts)))
        views = (f"CREATE MATERIALIZED VIEW h{at} AS SELECT sum(levenshtein(a, b) + {at}) AS s FROM h" for at in range(6))
        it.node.run("sql", input=";".join(["CREATE SOURCE h (a TEXT, b TEXT)", *views]))
        receive, ages = it.follow(), []
        for _ in paced(1):
            began = time.monotonic()
            it.send()
            receive()
            ages.append(time.monotonic() - began)
        assert total(it.metrics(), 'job_read_records_total{job="h') < 6 * 200_000, "the heavy views are still busy"
        print(f"a light view beside six heavy ones: {median(ages):.2f} s, at most {max(ages):.2f}")


def restart() -> None:
    """`COMMITS` is the larger number of commits."""
    with pipeline() as it:
        it.create(ONE)
        receive = it.follow()
        for commits in (1000, COMMITS):
            while it.sent < commits:
                it.send()
                receive()
            it.node.restart()
            it.send()
            receive()
            print(f"a restart after {commits:,} commits: {it.cpu():.2f} CPU-seconds")


def time_replacement(cluster: Cluster, name: str, inputs: list[str]) -> float:
    """Replaces a view of one row, while five events a second arrive. `inputs` has the view that each dependent reads."""
    views = {name: f"SELECT k, count(*) AS n FROM {name}_in GROUP BY k"} | {f"{name}{at}": f"SELECT k, n + 1 AS n FROM {read}" for at, read in enumerate(inputs)}
    cluster.produce(f"{name}_in", [(None, '{"k":1}')])
    statements = [f"CREATE SOURCE {name}_in (k INT)", *(f"CREATE MATERIALIZED VIEW {view} AS {query}" for view, query in views.items())]
    cluster.run("sql", "--wait", input=";".join([*statements, f"SELECT * FROM {list(views)[-1]} LIMIT 0"]))
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "linger.ms": 0, "log_level": 0})

    def replace() -> float:
        began = time.monotonic()
        cluster.run("sql", "-e", f"CREATE OR REPLACE FORCE MATERIALIZED VIEW {name} AS SELECT k, count(*) AS n, max(k) AS m FROM {name}_in GROUP BY k")
        return time.monotonic() - began

    with ThreadPoolExecutor() as pool:
        replaced = None
        for at in paced(5, 300):
            producer.produce(f"{name}_in", b'{"k":1}')
            # After a few seconds of load, views commit their offsets at their slowest.
            replaced = pool.submit(replace) if at == 25 else replaced
            if replaced and replaced.done():
                break
    assert replaced
    return replaced.result()


def replacement() -> None:
    shapes = {"alone": [], "star": ["star"] * 15, "chain": ["chain", *(f"chain{at}" for at in range(14))]}
    for nodes in (1, 3):
        for name, inputs in shapes.items():
            cluster = Cluster(nodes=nodes)
            print(f"a replacement with {len(inputs)} dependents ({name}), nodes: {nodes}: {time_replacement(cluster, name, inputs):.1f} s")
            cluster.close()


def age_in(postgres: Postgres, database: str, table: str, first: int) -> float:
    """The median time from a commit to the notification of its copy, which PostgreSQL sends when that is committed."""
    notify = "CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_notify(''ids'', NEW.id::text); RETURN NULL; END'"
    postgres.sql(f"{notify}; CREATE TRIGGER note AFTER INSERT ON {table} FOR EACH ROW EXECUTE FUNCTION note(); ALTER TABLE {table} ENABLE ALWAYS TRIGGER note", database)
    with postgres.connect() as writer, postgres.connect(database) as reader, ThreadPoolExecutor() as pool:
        reader.execute("LISTEN ids")
        arrivals = pool.submit(lambda: {int(it.payload): time.monotonic() for it in reader.notifies(timeout=120, stop_after=200 * SECONDS)})
        commits = {}
        for at in paced(200):
            writer.execute(f"INSERT INTO e VALUES ({first + at}, {at})")
            commits[first + at] = time.monotonic()
        return median(arrivals.result()[key] - at for key, at in commits.items())


def database() -> None:
    postgres = Postgres()
    table = "CREATE TABLE e (id BIGINT PRIMARY KEY, v BIGINT)"
    for statement in [table, "CREATE DATABASE replica", "CREATE DATABASE copy", "CREATE PUBLICATION shop FOR TABLE e"]:
        postgres.sql(statement)
    postgres.sql("SELECT pg_create_logical_replication_slot('replica', 'pgoutput')")
    postgres.sql(table, "replica")
    postgres.sql(f"CREATE SUBSCRIPTION replica CONNECTION '{postgres.url()}' PUBLICATION shop WITH (create_slot = false, copy_data = false)", "replica")
    wait("the subscription", lambda: is_streaming(postgres, "replica"))
    theirs = age_in(postgres, "replica", "e", 0)
    postgres.sql("DROP SUBSCRIPTION replica", "replica")
    with pipeline() as it:
        it.node.put("shop", source(postgres, "shop", {"table.include.list": "public.e"}))
        wait("the stream", lambda: is_streaming(postgres, "shop"))
        views = {"kept": "SELECT * FROM t WHERE v >= 0", "added": "SELECT id, v + 1 AS v FROM kept", "last": "SELECT id, max(v) AS v FROM added GROUP BY id"}
        it.create(views, "CREATE TABLE t (id BIGINT PRIMARY KEY, v BIGINT) WITH (topic = 'shop.public.e', format = 'debezium')")
        it.node.run("sql", "--wait", "-e", f"CREATE SINK copy FROM last WITH (connector = 'postgres', url = '{postgres.url('copy')}', table = 'last')")
        ours = age_in(postgres, "copy", "last", 200 * SECONDS)
    print(f"from a commit through 3 views to a sink's row: {ours * 1000:.1f} ms; logical replication: {theirs * 1000:.2f} ms; ratio {ours / theirs:.0f}")


run_chosen(lone, transactions, steady, interval, backlog, replicated, bare, many, heavy, restart, replacement, database)
