"""The upkeep of Iceberg tables, while Spark writes to them and processes are killed. Spark and PyIceberg compare every row."""

import json
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import lake
from faults import FAULTS, Proxy
from harness import DIR, KILLS, RANDOM, Cluster, Server, Worker, check, wait
from pyiceberg.catalog import Catalog
from pyiceberg.catalog.rest import RestCatalog
from spark import Spark, SparkError, sqlite
from targets import IcebergRest, Moto

# Spark loses a race with a merge, an expiry or a commit.
CONFLICTS = ("ValidationException", "CommitFailedException", "NotFoundException")

cluster = Cluster({"num.partitions": 2})
worker = Worker(cluster)
moto = Moto()
server = IcebergRest(moto)
proxy = Proxy(server.port)
REST = {"type": "rest", "uri": server.url} | server.s3 | server.KEYS
CATALOGS: dict[str, Catalog] = {"iceberg": lake.catalog(DIR / "lake"), "rest": RestCatalog("rest", **REST)}
OPTIONS = {"iceberg": {"warehouse": f"{DIR}/lake"}, "rest": REST | {"uri": f"http://127.0.0.1:{proxy.port}"}}
spark = Spark(iceberg=sqlite(DIR / "lake"), rest=REST)


class Copy:
    """A table that Spark creates and a sink fills, and the rows that it must have."""

    def __init__(self, catalog: str, version: int) -> None:
        self.topic, self.is_upsert, self.catalog = f"{catalog}{version}", version == 2, catalog
        self.name = f"{catalog}.shop.{self.topic}"
        self.rows = {-1: 0, -3: 0, -5: 0, -7: 0}
        CATALOGS[catalog].create_namespace_if_not_exists("shop")
        properties = f"'format-version' = '{version}', 'mainstem.snapshots-kept' = '8', 'write.delete.mode' = 'merge-on-read'"
        spark.sql(f"CREATE TABLE {self.name} (id BIGINT, shop INT, item STRUCT<version: BIGINT>) PARTITIONED BY (shop) TBLPROPERTIES ({properties})")
        spark.sql(f"INSERT INTO {self.name} VALUES " + ", ".join(f"({key}, 1, named_struct('version', 0))" for key in self.rows))
        self.table = CATALOGS[catalog].load_table(f"shop.{self.topic}")
        self.send()
        options = lake.upserts(self.topic) | {"tasks.max": 2, "iceberg.tables.upsert-mode-enabled": self.is_upsert}
        worker.put(self.topic, options | {f"iceberg.catalog.{name}": value for name, value in OPTIONS[catalog].items()})

    def send(self) -> None:
        keys = RANDOM.sample(range(100), 8) if self.is_upsert else range(len(self.rows), len(self.rows) + 8)
        self.rows |= {key: self.rows.get(key, 0) + 1 for key in keys}
        cluster.produce(self.topic, [(str(key), json.dumps({"id": key, "shop": key % 2, "item": {"version": self.rows[key]}})) for key in keys])

    def commit(self, count: int) -> None:
        for _ in range(count):
            before = self.table.refresh().metadata_location
            self.send()
            wait("a commit", lambda before=before: worker.wait_for(self.topic) and self.table.refresh().metadata_location != before)

    def compare(self, what: str) -> None:
        def has_arrived() -> bool:
            # The table keeps so few snapshots that one can expire during a scan.
            with suppress(FileNotFoundError):
                return pairs(self.table.refresh().scan().to_arrow().to_pylist()) == sorted(self.rows.items())
            return False

        wait(f"PyIceberg to read the rows {what}", has_arrived, pause=1)
        check(f"{self.topic}: PyIceberg and Spark read each row once {what}", pairs(spark.sql(f"SELECT * FROM {self.name}")), sorted(self.rows.items()))

    def race(self, statement: str) -> None:
        """Runs a statement while rows arrive. If it loses, it runs again alone."""
        with ThreadPoolExecutor() as pool:
            outcome = pool.submit(spark.sql, statement)
            self.commit(4)
        try:
            outcome.result()
        except SparkError as error:
            assert any(name in str(error) for name in CONFLICTS), error
            self.compare("after Spark has lost a race")
            spark.sql(statement)

    def check_tidy(self) -> None:
        sizes = {part: spark.sql(f"SELECT count(*) AS n FROM {self.name}.{part}")[0]["n"] for part in ("snapshots", "manifests")}
        check("there are few snapshots and manifests", {part: count for part, count in sizes.items() if count > 25}, {})
        check("upkeep reports no failure", [task["trace"] for task in worker.tasks(self.topic) if "trace" in task], [])


def pairs(rows: list[dict]) -> list[tuple[int, int]]:
    assert all(row["shop"] == row["id"] % 2 for row in rows), rows
    return sorted((row["id"], row["item"]["version"]) for row in rows)


def stored_data(copy: Copy) -> set[str]:
    if copy.catalog == "rest":
        keys = [it["Key"] for it in moto.client.list_objects_v2(Bucket="lake", Prefix=f"house/shop/{copy.topic}/data/")["Contents"]]
        return {key.rpartition("/")[2] for key in keys}
    return {file.name for file in (DIR / "lake/shop" / copy.topic).rglob("*.parquet")}


def shares(catalog: str, victims: list[Server | Cluster]) -> None:
    copy = Copy(catalog, 2)
    copy.commit(2)
    copy.compare("at first")
    spark.sql(f"ALTER TABLE {copy.name} CREATE TAG audit")
    tagged, first = sorted(copy.rows.items()), stored_data(copy)
    copy.commit(2)
    early = stored_data(copy) - first
    spark.sql(f"ALTER TABLE {copy.name} ALTER COLUMN shop TYPE BIGINT")
    spark.sql(f"ALTER TABLE {copy.name} ADD COLUMN item.note STRING FIRST")
    copy.commit(20)
    copy.compare("after merges across a wider partition and a new nested field")
    copy.check_tidy()
    check("merged files are deleted", len(early - stored_data(copy)) > len(early) / 2)

    copy.race(f"DELETE FROM {copy.name} WHERE id = -3")
    del copy.rows[-3]
    copy.race(f"CALL {catalog}.system.rewrite_data_files(table => 'shop.{copy.topic}', options => map('rewrite-all', 'true'))")
    copy.race(f"CALL {catalog}.system.rewrite_manifests('shop.{copy.topic}')")
    copy.compare("after Spark has deleted and rewritten")
    for kill in range(KILLS):
        copy.commit(RANDOM.randint(1, 4))
        copy.send()
        time.sleep(RANDOM.uniform(0, 0.3))
        victims[kill % len(victims)].restart()
    for fault in FAULTS if catalog == "rest" else ():
        copy.commit(1)
        with proxy.fault(fault):
            copy.send()
    copy.commit(4)
    copy.compare("after kills and faults")
    # Spark can't read an identity partition in a snapshot from before its column was widened.
    check("the tag has its rows", pairs(spark.sql(f"SELECT id, abs(id % 2) AS shop, item FROM {copy.name} VERSION AS OF 'audit'")), tagged)
    worker.delete(copy.topic)
    named = {row["file_path"].rpartition("/")[2] for row in spark.sql(f"SELECT file_path FROM {copy.name}.all_files")}
    check("every snapshot has its files", named - stored_data(copy), set())


def appends(version: int) -> None:
    copy = Copy("iceberg", version)
    copy.commit(25)
    copy.compare(f"in format version {version}")
    copy.check_tidy()
    check("files are merged unless they have row ids", len(list(copy.table.scan().plan_files())) < 40, version < 3)
    worker.delete(copy.topic)


shares("rest", [worker, server])
appends(1)
appends(3)
shares("iceberg", [worker, worker, cluster])
