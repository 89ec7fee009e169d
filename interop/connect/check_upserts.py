"""Upserted Iceberg tables equal their sources: from Connect and SQL, in both catalogues, through kills, faults and other writers."""

import json
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any

import duck
import lake
import pyarrow as arrow
import spark
from capture import source
from faults import FAULTS, Proxy
from harness import DIR, KILLS, RANDOM, Cluster, Postgres, Worker, check, wait
from pyarrow import parquet
from pyiceberg.catalog import Catalog
from pyiceberg.catalog.rest import RestCatalog
from pyiceberg.exceptions import CommitFailedException
from targets import IcebergRest, Moto

Rows = list[tuple[Any, ...]]
LOCAL = {"iceberg.catalog.warehouse": str(DIR / "lake"), "iceberg.tables.evolve-schema-enabled": True}
# Two values for each type of a primary key.
KEYS = {
    "bigint": ("-9223372036854775808", "9223372036854775807"),
    "boolean": ("true", "false"),
    "text": ("", "ü 😀"),
    "bytea": ("\\x", "\\x00"),
    "uuid": ("0" * 32, "f" * 32),
    "numeric(38,2)": ("-0.01", "9" * 36),
    "date": ("0001-01-01", "9999-12-31"),
    "time": ("00:00", "23:59:59.999999"),
    "timestamptz": ("1969-12-31 23:59:59.999999Z", "2026-01-31Z"),
}

cluster = Cluster()
worker = Worker(cluster)
local = lake.catalog(DIR / "lake")
# The columns and rows of the local tables, for the other readers.
final: dict[str, tuple[str, Rows]] = {}


def equal(what: str, name: str, columns: str, expected: Rows, catalog: Catalog = local) -> None:
    def found() -> Rows | None:
        if not catalog.table_exists(f"shop.{name}"):
            return None
        assert all(task["state"] != "FAILED" for task in worker.tasks(name)), worker.tasks(name)
        rows = catalog.load_table(f"shop.{name}").scan().to_arrow().to_pylist()
        return sorted(tuple(row.get(column) for column in columns.split(", ")) for row in rows)

    with suppress(TimeoutError):
        wait(what, lambda: found() == sorted(expected), pause=1)
    check(f"{name}: {what}", found(), sorted(expected))
    if catalog is local:
        final[name] = columns, sorted(expected)


@contextmanager
def repeating(action: Callable[[], object]) -> Iterator[None]:
    done = threading.Event()

    def repeat() -> None:
        while not done.wait(0.2):
            action()

    thread = threading.Thread(target=repeat, daemon=True)
    thread.start()
    yield
    assert thread.is_alive(), "the load has failed"
    done.set()
    thread.join()


def progress(name: str, catalog: Catalog = local) -> None:
    """Waits for two more snapshots."""

    def sequence() -> int:
        return catalog.table_exists(f"shop.{name}") and catalog.load_table(f"shop.{name}").metadata.last_sequence_number

    before = sequence()
    wait(f"commits to {name}", lambda: sequence() >= before + 2, pause=0.3)


class Topic:
    """Random changes, and the rows that they leave."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.rows: dict[int, tuple[int, str, int]] = {}
        cluster.run("topic", "create", name, "--partitions", 2)
        self.change()

    def change(self) -> None:
        records = []
        for key in RANDOM.choices(range(300), k=40):
            self.rows[key] = key, RANDOM.choice(["a", "b/ü"]), RANDOM.randrange(10**9)
            value = json.dumps(dict(zip(("id", "shop", "n"), self.rows[key], strict=True))) if RANDOM.randrange(4) else None
            if value is None:
                del self.rows[key]
            records.append((str(key), value))
        cluster.produce(self.name, records)

    def equal(self, what: str, name: str = "", catalog: Catalog = local) -> None:
        equal(what, name or self.name, "id, shop, n", list(self.rows.values()), catalog)

    def copy_with_sql(self, number: str, options: dict[str, object]) -> None:
        options = {"connector": "iceberg", "mode": "upsert", "partition.by": "bucket(id, 2)", "table": f"shop.{self.name}_sql", "commit.interval.ms": 300} | options
        written = ", ".join(f"'{option}' = '{value}'" for option, value in options.items())
        table = f"CREATE TABLE {self.name} (id {number} PRIMARY KEY, shop TEXT, n {number})"
        cluster.run("sql", "-e", f"{table}; CREATE SINK {self.name}_sql FROM {self.name} WITH ({written})")


def captured() -> None:
    postgres = Postgres()
    postgres.sql("CREATE TABLE notes (id int PRIMARY KEY, n int, body text); ALTER TABLE notes ALTER body SET STORAGE EXTERNAL")
    postgres.sql("INSERT INTO notes SELECT id, 0, repeat(md5(id::text), 100) FROM generate_series(1, 2000) id")
    for at, (kind, (one, other)) in enumerate(KEYS.items()):
        postgres.sql(f"CREATE TABLE k{at} (id {kind} PRIMARY KEY, n int); INSERT INTO k{at} VALUES ('{one}', 1), ('{other}', 2)")
    worker.put("pg", source(postgres, "pg", {"skipped.operations": "none"}))
    tables = ["notes", *(f"k{at}" for at in range(len(KEYS)))]
    options = lake.upserts("notes") | LOCAL | {f"iceberg.table.shop.{table}.route-regex": table for table in tables}
    options |= {
        "topics": ",".join(f"pg.public.{table}" for table in tables),
        "iceberg.tables": ",".join(f"shop.{table}" for table in tables),
        "iceberg.tables.route-field": "source.table",
        "iceberg.tables.default-id-columns": "",
        "iceberg.table.shop.notes.partition-by": "truncate(id, 1500)",
        "key.converter": options["value.converter"],
        "value.converter.schemas.enable": True,
    }
    worker.put("notes", options)

    def change() -> None:
        postgres.sql(f"UPDATE notes SET n = n + 1 WHERE id % 97 = {RANDOM.randrange(97)}; DELETE FROM notes WHERE id = {RANDOM.randrange(2000)}")

    def same(what: str) -> None:
        equal(what, "notes", "id, n, body", postgres.sql("SELECT * FROM notes"))

    with repeating(change):
        for turn in range(KILLS):
            (worker, cluster)[turn % 2].restart()
            progress("notes")
    same("large values survive updates and kills")
    check("the source has left them out", any(b"__debezium_unavailable_value" in (record.value() or b"") for record in cluster.read("pg.public.notes")))
    for table, kind in zip(tables[1:], KEYS, strict=True):
        postgres.sql(f"DELETE FROM {table} WHERE n = 1; UPDATE {table} SET n = 3")
        equal(f"a key of type {kind} finds its row", table, "n", [(3,)])
    postgres.sql("TRUNCATE k0; INSERT INTO k0 VALUES (7, 7)")
    equal("a truncate deletes the earlier rows", "k0", "id, n", [(7, 7)])
    postgres.sql("ALTER TABLE notes ALTER id TYPE bigint, ALTER n TYPE bigint")
    postgres.sql("UPDATE notes SET n = 2 ^ 40 WHERE id % 50 = 0; INSERT INTO notes VALUES (2 ^ 40, 0, '')")
    same("key, partition and value are widened")
    worker.delete("pg")
    worker.delete("notes")
    postgres.kill()


def from_sql() -> None:
    topic = Topic("stock")
    topic.copy_with_sql("INT", {"warehouse": DIR / "lake"})
    with repeating(topic.change):
        progress("stock_sql")
        worker.restart()
        progress("stock_sql")
    topic.equal("SQL upserts", "stock_sql")
    cluster.run("sql", "-e", "DROP SINK stock_sql; DROP TABLE stock")
    topic.copy_with_sql("BIGINT", {"warehouse": DIR / "lake"})
    topic.change()
    topic.equal("SQL continues with wider columns", "stock_sql")
    table = local.load_table("shop.stock_sql")
    check("the table has the type and the partitions", [str(table.schema().find_type("n")), str(table.spec().fields[0].transform)], ["long", "bucket[2]"])
    rows = cluster.run("sql", "--json", "-e", "SELECT * FROM stock_sql ORDER BY id").splitlines()
    check("a query of the sink applies the deletes", [tuple(json.loads(row).values()) for row in rows], sorted(topic.rows.values()))


def shared() -> None:
    topic = Topic("shared")
    worker.put("shared", lake.upserts("shared") | LOCAL)
    topic.equal("tombstones delete")

    def foreign(action: Callable[[Any], object]) -> None:
        """Our upkeep may commit at the same time."""

        def is_committed() -> bool:
            with suppress(CommitFailedException):
                action(local.load_table("shop.shared"))
                return True
            return False

        wait("a commit of PyIceberg", is_committed)

    def survives(what: str) -> None:
        topic.change()
        topic.equal(f"rows are found after {what}")

    table = local.load_table("shop.shared")
    first, rows = table.current_snapshot().snapshot_id, dict(topic.rows)
    survives("our own commit")
    foreign(lambda table: table.manage_snapshots().rollback_to_snapshot(first).commit())
    topic.rows = rows
    survives("a rollback")
    foreign(lambda table: table.overwrite(table.scan().to_arrow().sort_by("n")))
    survives("a rewrite")
    new = sorted(set(range(300)) - set(topic.rows))
    parquet.write_table(arrow.table([new, new], schema=arrow.schema([("n", arrow.int64()), arrow.field("id", arrow.int64(), False)])), DIR / "lake/imported.parquet")
    foreign(lambda table: table.add_files([f"file://{DIR}/lake/imported.parquet"]))
    cluster.produce("shared", [(str(key), None) for key in new])
    survives("the import of a file without field ids")
    foreign(lambda table: table.update_spec().add_identity("shop").commit())
    survives("a new partitioning")
    # Two connectors race with the same keys, and end with the same values.
    worker.put("rival", lake.upserts("shared") | LOCAL)
    with repeating(topic.change):
        for _ in range(10):
            progress("shared")
            ids = local.load_table("shop.shared").scan().to_arrow()["id"]
            assert len(ids.unique()) == len(ids), "a snapshot has a key twice"
    cluster.produce("shared", [(str(key), None) for key in set(range(300)) - set(topic.rows)])
    cluster.produce("shared", [(str(key), json.dumps({"id": key, "shop": shop, "n": n})) for key, shop, n in topic.rows.values()])
    for name in ("shared", "rival"):
        end = len(cluster.read("shared"))
        wait(name, lambda name=name, end=end: sum(it["offset"]["kafka_offset"] for it in worker.call("GET", f"/connectors/{name}/offsets")["offsets"]) == end)
    topic.equal("two writers leave one row for each key")


def remote() -> None:
    moto = Moto()
    server = IcebergRest(moto)
    catalog = RestCatalog("rest", uri=server.url, **server.s3, **server.KEYS)
    proxies = {"the catalogue": Proxy(server.port), "the store": Proxy(moto.port)}
    url, endpoint = (f"http://127.0.0.1:{proxy.port}" for proxy in proxies.values())
    access = {f"iceberg.catalog.{name}": value for name, value in (server.s3 | server.KEYS).items()}
    topic = Topic("remote")
    topic.copy_with_sql("INT", access | {"url": server.url})
    for what in ("SQL creates the table", "SQL upserts"):
        topic.change()
        topic.equal(what, "remote_sql", catalog)
    cluster.run("sql", "-e", "DROP SINK remote_sql")
    through_proxies = {"iceberg.catalog.type": "rest", "iceberg.catalog.uri": url, "iceberg.catalog.s3.endpoint": endpoint}
    worker.put("remote", lake.upserts("remote") | access | through_proxies)
    for name, proxy in proxies.items():
        for fault in FAULTS:
            with repeating(topic.change):
                progress("remote", catalog)
                with proxy.fault(fault):
                    time.sleep(1)  # The length of the fault.
            topic.equal(f"{fault} of {name}", catalog=catalog)
    with repeating(topic.change):
        for victim in (worker, server, cluster):
            progress("remote", catalog)
            victim.restart()
    topic.equal("kills of worker, catalogue and node", catalog=catalog)
    server.kill()


def other_readers() -> None:
    java = spark.Spark(iceberg=spark.sqlite(DIR / "lake"))
    for name, (columns, rows) in final.items():
        metadata = local.load_table(f"shop.{name}").metadata_location
        check(f"{name}: DuckDB agrees", sorted(map(tuple, duck.sql(f"SELECT {columns} FROM iceberg_scan('{metadata}')"))), rows)
        if str(local.load_table(f"shop.{name}").schema().find_type("id")) == "time":
            continue  # Spark has no such type.
        check(f"{name}: Spark agrees", sorted(tuple(row.values()) for row in java.sql(f"SELECT {columns} FROM iceberg.shop.{name}")), rows)


captured()
from_sql()
shared()
remote()
other_readers()
