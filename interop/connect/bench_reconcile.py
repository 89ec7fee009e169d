"""`cargo xtask bench connect --only reconcile`: the time and memory of `mainstem reconcile`, for a capture and for a sink on a local PostgreSQL."""

import json
import sys
import time
from statistics import median

import psycopg
from harness import Cluster, Postgres, Worker, wait
from measure import peak_mib

ROWS, ROUNDS = map(int, sys.argv[1:3])
TABLE = f"""CREATE TABLE orders AS SELECT n::bigint AS id, n % 1000 AS customer, 'product-' || n % 97 AS product, (n % 10000 / 100.0)::numeric(10, 2) AS amount,
    now() AS placed FROM generate_series(1, {ROWS}) n; ALTER TABLE orders ADD PRIMARY KEY (id)"""
LOGIN = {"user": "postgres", "password": Postgres.PASSWORD}


def has_all_rows() -> bool:
    try:
        return postgres.sql("SELECT max(id) FROM copy") == [(ROWS,)]
    except psycopg.errors.UndefinedTable:
        return False


def seconds(name: str) -> float:
    began = time.monotonic()
    outcome = json.loads(cluster.run("reconcile", name, "--connect-url", worker.url, "--json"))
    assert outcome["equal"] == ROWS, outcome
    return time.monotonic() - began


cluster, postgres = Cluster(), Postgres("fsync=off")
worker = Worker(cluster)
avro = {f"{part}.converter": "io.confluent.connect.avro.AvroConverter" for part in ("key", "value")}
avro |= {f"{part}.converter.schema.registry.url": worker.registry_url for part in ("key", "value")}
postgres.sql(TABLE)
source = {"hostname": "127.0.0.1", "port": postgres.port, "dbname": "postgres", **LOGIN}
tables = {"connector.class": "postgres-source", "topic.prefix": "shop", "table.include.list": "public.orders"}
worker.put("capture", avro | tables | {f"database.{name}": value for name, value in source.items()})
target = {"url": f"jdbc:postgresql://127.0.0.1:{postgres.port}/postgres", **LOGIN}
upserts = {"topics": "shop.public.orders", "table.name.format": "copy", "insert.mode": "upsert", "pk.mode": "record_key", "auto.create": "true"}
worker.put("sink", avro | upserts | {"connector.class": "jdbc-sink"} | {f"connection.{name}": value for name, value in target.items()})
wait("the copy", has_all_rows, seconds=3600, pause=1)
for name in ["capture", "sink"]:
    # The peak of the copying doesn't count.
    worker.restart()
    worker.wait_for(name)
    time_taken = median(seconds(name) for _ in range(ROUNDS))
    print(f"{name}: {ROWS:,} rows in {time_taken:.0f} s. The worker's peak memory is {peak_mib(worker):.0f} MiB.", flush=True)
