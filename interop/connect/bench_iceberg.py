"""`cargo xtask bench connect --only iceberg`: our Iceberg sink beside Apache's, with the same options, topics and kind of catalogue.

A load lasts from the creation of the connector until the table has every row. A first round warms up the JVM and doesn't count.
Apache's sink has no upserts. Arguments: rows and rounds.
"""

import hashlib
import json
import sys

import lake
from apache import JSON, ApacheConnect
from harness import DIR, Cluster, Worker, wait
from measure import SERVER_JAVA, measure, peak_mib, report, results

ROWS, ROUNDS = map(int, sys.argv[1:3])
PLUGIN = [
    *(f"org.apache.iceberg:iceberg-{name}:1.10.1" for name in ("kafka-connect", "parquet", "orc")),
    "org.apache.hadoop:hadoop-client-runtime:3.4.1",
    "org.xerial:sqlite-jdbc:3.49.1.0",
]
COLUMNS = {"id": "int64", "customer": "int32", "product": "string", "quantity": "int32", "amount": "double", "paid": "boolean", "at": "int64", "note": "string"}
SCHEMA = {"type": "struct", "fields": [{"field": name, "type": kind, "optional": True} for name, kind in COLUMNS.items()]}
UPSERT = {"iceberg.tables.upsert-mode-enabled": "true", "iceberg.tables.default-id-columns": "id"}

cluster = Cluster()
ours = Worker(cluster)
theirs = ApacheConnect(cluster, " ".join(PLUGIN), java=SERVER_JAVA)
catalog = lake.catalog(DIR / "lake")
catalog.create_namespace("bench")


def row(n: int) -> dict[str, object]:
    """Each id comes twice, so half of the upserts replace a row."""
    values = [n % (ROWS // 2), n % 1000, f"product-{n % 97}", n % 5, n % 10000 / 100, n % 2 == 0, n, hashlib.sha256(b"%d" % n).hexdigest()[:32]]
    return dict(zip(COLUMNS, values, strict=True))


def has_last_row(table: str) -> bool:
    return catalog.table_exists(table) and any(catalog.load_table(table).scan(f"at = {ROWS - 1}").plan_files())


def sink(load: str, worker: Worker | ApacheConnect, topic: str, options: dict[str, str]) -> None:
    name = f"t{len(catalog.list_tables('bench'))}"
    config = {
        "connector.class": "org.apache.iceberg.connect.IcebergSinkConnector",
        "topics": topic,
        "key.converter": "org.apache.kafka.connect.storage.StringConverter",
        "value.converter": JSON,
        "value.converter.schemas.enable": topic == "typed",
        "iceberg.tables": f"bench.{name}",
        "iceberg.tables.auto-create-enabled": True,
        "iceberg.control.commit.interval-ms": 1000,
        "iceberg.control.commit.timeout-ms": 2000,
        "iceberg.catalog.catalog-impl": "org.apache.iceberg.jdbc.JdbcCatalog",
        "iceberg.catalog.uri": f"jdbc:sqlite:{DIR}/lake/catalog.db",
        "iceberg.catalog.warehouse": f"file://{DIR}/lake",
        # With a pool, Java's connections to SQLite lock each other out.
        **({"iceberg.catalog.clients": 1, "iceberg.kafka.bootstrap.servers": cluster.bootstrap} if worker is theirs else {}),
    }
    with measure(load, worker):
        worker.put(name, config | options)
        wait(load, lambda: has_last_row(f"bench.{name}"), seconds=120 + ROWS / 1000)
    worker.delete(name)
    stored = catalog.load_table(f"bench.{name}").scan(selected_fields=("at",)).to_arrow()["at"]
    assert sorted(stored.to_pylist()) == list(range(ROWS // 2 if options == UPSERT else 0, ROWS)), load


cluster.run("topic", "create", "control-iceberg", "--quiet")
cluster.produce("plain", ((None, json.dumps(row(n), separators=(",", ":"))) for n in range(ROWS)))
cluster.produce("typed", ((None, json.dumps({"schema": SCHEMA, "payload": row(n)}, separators=(",", ":"))) for n in range(ROWS)))
for turn in range(ROUNDS + 1):
    print(f"round {turn} of {ROUNDS}", file=sys.stderr)
    for each in (ours, theirs):
        sink("into Iceberg, JSON with schemas", each, "typed", {})
        sink("into Iceberg, plain JSON", each, "plain", {})
    if turn == 0:
        results.clear()
memory = f"Peak memory: {peak_mib(ours):.0f} MiB, and Apache's {peak_mib(theirs):.0f} MiB."
theirs.kill()
for _ in range(ROUNDS):
    sink("upsert into Iceberg, JSON with schemas", ours, "typed", UPSERT)
report(ROWS, ours, theirs)
print(f"\n{memory} With upserts: {peak_mib(ours):.0f} MiB.")
