"""Random lives of a graph of views: create, replace, rename, drop, pause, writes of several clients, retention, compaction and kills.

After each step, every view must equal its query in PostgreSQL, or its reader must get a warning.
"""

import itertools
import json
import os
import subprocess
import time
from collections import Counter

from confluent_kafka import Producer
from harness import MAINSTEM, RANDOM, Cluster, Postgres, Worker, check

STEPS = int(os.environ.get("STEPS", "60"))
MONTH_MS = 30 * 86_400_000
# Each has the columns k and v. {any} can be a stream, and {x} and {y} can't.
SHAPES = [
    "SELECT k, CAST(sum(v) AS BIGINT) + {n} AS v FROM {any} GROUP BY k",
    "SELECT k, max(v) AS v, count(*) AS c{n} FROM {any} GROUP BY k",
    "SELECT k, count(DISTINCT v % {n}) + count(*) AS v FROM {x} GROUP BY k",
    "SELECT k, v FROM {x} WHERE v % {n} <> 0",
    "SELECT x.k, CAST(sum(coalesce(y.v, {n})) AS BIGINT) AS v FROM {x} x LEFT JOIN {y} y ON x.k = y.k GROUP BY x.k",
    "SELECT k, v FROM {x} x WHERE EXISTS (SELECT 1 FROM {y} y WHERE y.k = x.k AND y.v > {n})",
    "SELECT k, v FROM (SELECT k, v, row_number() OVER (PARTITION BY k ORDER BY v DESC) AS r FROM {x}) ranked WHERE r <= {n}",
]
STREAMS = ["SELECT k, v + {n} AS v FROM {stream} WHERE v % {n} <> 1", "SELECT s.k, s.v + f.v AS v FROM {stream} s JOIN {fixed} f ON s.k = f.k"]

postgres = Postgres()
cluster = Cluster({"log.retention.check.interval.ms": 500, "log.cleaner.backoff.ms": 500})
worker = Worker(cluster)
producer = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True, "log_level": 0})
# Each name has its query, its inputs and its class. Inputs come before their readers.
graph = {"t": (None, [], "table"), "s": (None, [], "stream"), "f": (None, [], "fixed")}
paused, numbers = set(), itertools.count()


def sql(statement, *flags):
    done = subprocess.run([MAINSTEM, "sql", "--bootstrap", cluster.bootstrap, *flags, "-e", statement], capture_output=True, text=True, timeout=300, check=False)
    assert done.returncode == 0, f"{statement}\n{done.stderr}"
    return done


def both(statement):
    sql(statement)
    postgres.sql(statement)


def views():
    return [name for name, (query, _, _) in graph.items() if query]


def origins(name):
    return {name}.union(*map(origins, graph[name][1]))


def draw(kind, before):
    """A query of this class over the names before a view. A look-up keeps old results, so it only reads what never changes."""
    of = lambda *kinds: RANDOM.choice([name for name in before if graph[name][2] in kinds])
    inputs = {"any": of("table", "stream"), "x": of("table"), "y": of("table", "fixed"), "stream": of("stream"), "fixed": of("fixed")}
    shape = RANDOM.choice({"table": SHAPES, "stream": STREAMS, "fixed": ["SELECT k, v * {n} AS v FROM {fixed}"]}[kind])
    return shape.format(n=RANDOM.randrange(2, 5), **inputs), [name for role, name in inputs.items() if f"{{{role}}}" in shape], kind


def create():
    name = next(name for name in (f"v{at}" for at in itertools.count()) if name not in graph)
    graph[name] = draw(RANDOM.choice(["table", "table", "stream", "fixed"]), list(graph))
    sql(f"CREATE MATERIALIZED VIEW {name} AS {graph[name][0]}")


def replace():
    name = RANDOM.choice(views())
    old = graph[name]
    if paused:
        return resume()
    graph[name] = draw(old[2], list(graph)[: list(graph).index(name)])
    # The replaced views get new places, after all others.
    for other in [other for other in graph if name in origins(other)]:
        graph[other] = graph.pop(other)
    return sql(f"CREATE OR REPLACE FORCE MATERIALIZED VIEW {name} AS {graph[name][0]}")


def rename():
    name = RANDOM.choice([name for name in views() if all(name not in inputs for _, inputs, _ in graph.values())])
    new = f"renamed{next(numbers)}"
    sql(f"ALTER MATERIALIZED VIEW {name} RENAME TO {new}")
    graph[new] = graph.pop(name)
    if name in paused:
        paused.symmetric_difference_update({name, new})


def drop():
    name = RANDOM.choice(views())
    sql(f"DROP MATERIALIZED VIEW {name} CASCADE")
    for other in [other for other in graph if name in origins(other)]:
        del graph[other]
        paused.discard(other)


def pause():
    paused.add(name := RANDOM.choice(views()))
    sql(f"PAUSE {name}")


def resume():
    while paused:
        sql(f"RESUME {paused.pop()}")


def rows():
    return {RANDOM.randrange(40): (RANDOM.randrange(6), RANDOM.randrange(100)) for _ in range(15)}


def upsert(new):
    values = ", ".join(f"({key}, {k}, {v})" for key, (k, v) in new.items())
    postgres.sql(f"INSERT INTO t VALUES {values} ON CONFLICT (id) DO UPDATE SET k = excluded.k, v = excluded.v")
    return values


def insert():
    sql(f"INSERT INTO t VALUES {upsert(rows())}")
    both(f"DELETE FROM t WHERE v % 7 = {RANDOM.randrange(7)}")


def produce():
    """librdkafka partitions in another way than Java. The events are older than the default retention."""
    upsert(new := rows())
    for key, (k, v) in new.items():
        producer.produce("t", key=str(key), value=json.dumps({"id": key, "k": k, "v": v}))
        producer.produce("s", value=json.dumps({"k": k, "v": v}), timestamp=int(time.time() * 1000) - MONTH_MS)
        postgres.sql(f"INSERT INTO s VALUES ({k}, {v})")
    assert producer.flush(120) == 0


def compact():
    name = RANDOM.choice([name for name in graph if graph[name][2] != "stream"])
    cluster.run("topic", "alter", name, "--set", "segment.ms=100", "--set", "min.compaction.lag.ms=0", "--set", "min.cleanable.dirty.ratio=0.01")


def kill():
    RANDOM.choice([cluster, worker]).restart()


def compare(step):
    parts = ", ".join(f"{name} AS ({graph[name][0]})" for name in views())
    for name in [*views(), "t"]:
        if origins(name) & paused:
            said = sql(f"SELECT count(*) FROM {name}").stderr
            assert "is paused" in said, f"{step}: {name} gives no warning: {said}"
    running = [name for name in graph if not origins(name) & paused]
    done = sql(";".join(f"SELECT '{name}' AS name, k, v FROM {name}" for name in running), "--wait", "--format", "json")
    found = Counter(tuple(json.loads(line).values()) for line in done.stdout.splitlines())
    wanted = " UNION ALL ".join(f"SELECT '{name}', k, v FROM {name}" for name in running)
    wanted = Counter(map(tuple, postgres.sql(f"WITH {parts} {wanted}" if parts else wanted)))
    check(f"{step}: {len(running) - 3} views equal PostgreSQL", (found - wanted, wanted - found, done.stderr), (Counter(), Counter(), ""))


cluster.run("topic", "create", "t", "--partitions", 3, "--set", "cleanup.policy=compact")
cluster.run("topic", "create", "f", "--set", "cleanup.policy=compact")
cluster.run("topic", "create", "s", "--partitions", 2, "--retention", "forever")
both("CREATE TABLE t (id BIGINT PRIMARY KEY, k BIGINT, v BIGINT); CREATE TABLE f (k BIGINT PRIMARY KEY, v BIGINT)")
both("INSERT INTO f VALUES (0, 1), (1, 2), (2, 3), (4, 5)")
sql("CREATE SOURCE s (k BIGINT, v BIGINT)")
postgres.sql("CREATE TABLE s (k BIGINT, v BIGINT)")
produce()
for number in range(STEPS):
    step = RANDOM.choice([create, create, replace, replace, replace, rename, drop, pause, resume, resume, insert, produce, produce, compact, kill])
    step = create if len(views()) < 3 else drop if step is create and len(views()) > 7 else step
    step()
    compare(f"step {number}, {step.__name__}")
