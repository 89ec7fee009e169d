"""The Iceberg, S3 and ClickHouse sinks delete and overwrite no good data if their input has expired, or a step is refused, shared or killed."""

import contextlib
import functools
import json
import os
import shutil
from pathlib import Path

import lake
import pyarrow
import pytest
from faults import Proxy
from harness import DIR, wait
from servers import Node
from targets import PASSWORD, ClickHouse, Moto
from test_sources import TABLES, migrate, source

narrow_node = pytest.mark.parametrize("node", [functools.partial(Node, obeys_modes=True)], ids=["narrow"], indirect=True)


@pytest.fixture
def moto():
    server = Moto()
    yield server
    server.kill()


@pytest.fixture
def house():
    server = ClickHouse()
    yield server
    server.kill()


@contextlib.contextmanager
def restricted(path, mode=0):
    before = path.stat().st_mode
    path.chmod(mode)
    try:
        yield
    finally:
        path.chmod(before)


class Table:
    """An appended table with its sink. The catalog is a SQLite file. The warehouse is its folder, unless `options` name a bucket."""

    def __init__(self, node, name, options=None):
        self.node, self.name, self.sent = node, name, 0
        self.home = DIR / f"house-{node.port}"
        self.home.mkdir(exist_ok=True)
        self.folder, self.backups = self.home / "shop" / name, self.home / "_catalog.backups/catalog.db"
        own = {"iceberg.tables.upsert-mode-enabled": False, "iceberg.tables.auto-create-props.mainstem.snapshots-kept": 2}
        catalog = {"type": "jdbc", "uri": f"jdbc:sqlite:{self.home}/catalog.db", "warehouse": str(self.home)} | (options or {})
        self.properties = {key: value for key, value in catalog.items() if key.startswith(("s3.", "client."))}
        node.run("topic", "create", name, "--partitions=1")
        node.put(name, lake.upserts(name) | own | {f"iceberg.catalog.{key}": value for key, value in catalog.items()})
        self.commit()

    def send(self):
        self.node.produce(self.name, [(str(self.sent), json.dumps({"id": self.sent}))])
        self.sent += 1

    def commit(self, count=1):
        for _ in range(count):
            self.send()
            wait(f"a commit of {self.name}", lambda: self.node.offsets(self.name) == [self.sent])

    def commit_until(self, what, probe):
        """Upkeep follows commits, and skips some after a failure."""
        wait(what, lambda: self.commit() or probe())

    def load(self):
        return lake.catalog(self.home, **self.properties).load_table(f"shop.{self.name}")

    def ids(self, **scan):
        return sorted(self.load().scan(**scan).to_arrow()["id"].to_pylist())

    def check(self, others=()):
        """Stops the sink meanwhile, because it could expire the snapshot of the scan."""
        self.node.stop(self.name)
        assert self.ids() == sorted([*range(self.sent), *others])
        self.node.resume(self.name)

    def lose_catalog(self):
        for file in self.home.glob("catalog.db*"):
            file.unlink()

    def problem(self):
        return "".join(task.get("trace", "") for task in self.node.tasks(self.name))


def local(location):
    return Path(location.removeprefix("file://"))


@narrow_node
def test_upkeep_deletes_nothing_that_a_hidden_file_may_need(node):
    table = Table(node, "t")
    table.commit(2)
    node.stop("t")
    tagged = table.load().current_snapshot()
    table.load().manage_snapshots().create_tag(tagged.snapshot_id, "audit").commit()
    files = [local(task.file.file_path) for task in table.load().scan().plan_files()]
    node.resume("t")

    with restricted(files[0]):
        table.commit_until("a compaction to fail", lambda: "maintenance of table" in table.problem())
    table.check()
    with restricted(local(tagged.manifest_list)):
        table.commit_until("an expiry to fail", lambda: local(tagged.manifest_list).name in table.problem())
        table.commit_until("the compaction", lambda: int(table.load().current_snapshot().summary["total-data-files"]) < 5)
        table.commit(12)
    table.check()
    assert table.ids(snapshot_id=tagged.snapshot_id) == [0, 1, 2]

    # Orphans are at least three days old, by their names and by their times.
    node.stop("t")
    orphan, copied = table.folder / f"data/{table.load().metadata.table_uuid}-1-0-00000.parquet", table.folder / "metadata/00000-copied.metadata.json"
    orphan.touch()
    shutil.copy(local(table.load().metadata_location), copied)
    for file in (orphan, copied):
        os.utime(file, (0, 0))
    (table.folder / "data/theirs").mkdir()
    for hidden in (table.folder / "data/theirs", local(tagged.manifest_list)):
        with restricted(hidden):
            node.resume("t")
            table.commit_until("the orphan removal to fail", lambda: "maintenance of table" in table.problem())
            node.stop("t")
        assert orphan.exists(), hidden
    with restricted(copied):
        node.resume("t")
        table.commit_until("the orphan removal", lambda: not orphan.exists())
    assert copied.exists(), "a metadata file that can't be read may be another table's"
    table.check()
    assert table.ids(snapshot_id=tagged.snapshot_id) == [0, 1, 2]


@narrow_node
def test_a_rebuilt_catalog_keeps_a_table_that_the_sink_may_not_read(node):
    hidden, own = Table(node, "hidden"), Table(node, "own")
    for table in (hidden, own):
        node.stop(table.name)
    own.lose_catalog()
    with restricted(hidden.folder):
        node.resume("own")
        own.commit(3)
    own.check()
    assert hidden.ids() == [0]


@narrow_node
@pytest.mark.parametrize("hides_file", [False, True], ids=["listing", "file"])
def test_a_rebuilt_catalog_keeps_a_commit_that_the_sink_may_not_read(node, hides_file):
    table = Table(node, "t")
    node.stop("t")
    theirs = table.load()
    theirs.append(pyarrow.Table.from_pylist([{"id": -1}], theirs.schema().as_arrow()))
    table.lose_catalog()
    with restricted(local(theirs.metadata_location)) if hides_file else restricted(table.folder / "metadata", 0o300):
        node.resume("t")
        table.send()
        wait("the rebuild", lambda: "denied" in table.problem() or node.offsets("t") == [table.sent])
        node.stop("t")
    node.resume("t")
    table.commit()
    table.check(others=[-1])


@narrow_node
def test_old_backups_go_only_after_a_new_one_is_written(node):
    first, second = Table(node, "first"), Table(node, "second")

    def backups():
        return {file.name: file.read_bytes() for file in first.backups.iterdir()}

    def rebuild():
        """The remaining backups must have all commits of both sinks."""
        node.kill()
        first.lose_catalog()
        node.start()
        for table in (first, second):
            table.commit()
            table.check()

    for _ in range(10):
        first.send()
        second.commit()
    first.commit()
    rebuild()
    node.stop("second")
    # The sink may not list the backups. Then it may not write a new one.
    for mode in (0o300, 0o500):
        node.stop("first")
        before = backups()
        assert 2 <= len(before) <= 3
        with restricted(first.backups, mode):
            node.resume("first")
            first.send()
            assert "denied" in node.wait_for("first", "FAILED")[0]["trace"]
        assert backups() == before
    node.resume("second")
    rebuild()


def test_a_backup_remains_after_a_kill_at_each_step(node, moto):
    proxy = Proxy(moto.port)
    keys = {"s3.access-key-id": "id", "s3.secret-access-key": PASSWORD, "s3.path-style-access": "true", "client.region": "us-east-1"}
    table = Table(node, "t", keys | {"warehouse": "s3://lake/house", "s3.endpoint": f"http://127.0.0.1:{proxy.port}"})
    table.commit(2)
    for method, delivers in [(b"PUT", False), (b"DELETE", False), (b"DELETE", True)]:
        with proxy.hold(method + rb" \S*_catalog\.backups", delivers) as reached:
            table.send()
            reached()
            node.kill()
        table.lose_catalog()
        node.start()
        table.commit()
        table.check()
        table.commit()
    assert moto.client.list_objects_v2(Bucket="lake", Prefix="house/_catalog.backups/")["KeyCount"] <= 3


@pytest.mark.parametrize("node", [functools.partial(Node, "-o", "log.cleaner.backoff.ms=100")], ids=["cleaning"], indirect=True)
def test_a_replay_replaces_no_object_that_has_expired_records(node, moto):
    def values(topic):
        found = moto.client.list_objects_v2(Bucket="lake", Prefix=f"topics/{topic}/")["Contents"]
        return sorted(moto.client.get_object(Bucket="lake", Key=it["Key"])["Body"].read().split() for it in found)

    def replay(topic, end):
        node.stop(topic)
        node.call("DELETE", f"/connectors/{topic}/offsets")
        node.resume(topic)
        wait("the replay", lambda: node.offsets(topic) == [end])

    store = {"store.url": moto.url, "s3.bucket.name": "lake", "s3.region": "us-east-1", "aws.access.key.id": "id", "aws.secret.access.key": PASSWORD}
    formats = {"format.class": "io.confluent.connect.s3.format.bytearray.ByteArrayFormat", "value.converter": "org.apache.kafka.connect.converters.ByteArrayConverter"}
    first = [[b"0", b"1", b"2"], [b"3", b"4", b"5"]]
    for topic in ("compacted", "expired"):
        node.run("topic", "create", topic, "--partitions=1")
        node.produce(topic, [(key, str(at)) for at, key in enumerate("abcbde")])
        node.put(topic, store | formats | {"connector.class": "s3-sink", "topics": topic, "flush.size": 3, "key.converter": formats["value.converter"]})
        wait("the files", lambda topic=topic: node.offsets(topic) == [6])
        replay(topic, 6)
        assert values(topic) == first

    node.expire("expired", 1)
    replay("expired", 4)
    assert values("expired") == sorted([*first, [b"1", b"2", b"3"]])

    node.run("topic", "alter", "compacted", "-o", "cleanup.policy=compact", "-o", "segment.ms=1", "-o", "min.cleanable.dirty.ratio=0")
    node.produce("compacted", [("f", "6")])  # This ends the active segment.
    wait("the compaction", lambda: len(node.read("compacted")) == 6)
    for _ in range(2):
        replay("compacted", 7)
        assert values("compacted") == sorted([*first, [b"0", b"2", b"3"], [b"4", b"5", b"6"]])


def test_clickhouse_deletes(node, house):
    """The table's partitions depend on `at`, so each delete is an insert, and then a statement that copies `at` from the stored row."""
    proxy = Proxy(house.port)
    columns = "id Int32, n Int32, at DateTime, _version UInt64, _deleted UInt8"
    house.sql(f"CREATE TABLE t ({columns}) ENGINE = ReplacingMergeTree(_version, _deleted) PARTITION BY toYYYYMM(at) ORDER BY id")
    house.sql("CREATE USER narrow")
    house.sql("GRANT INSERT, SELECT ON default.t TO narrow")
    plain = {"value.converter.schemas.enable": False, "key.converter.schemas.enable": False, "bufferFlushTime": 100}
    node.produce("t", [(json.dumps({"id": key}), json.dumps({"id": key, "n": 0, "at": "2100-01-01T00:00:00Z"})) for key in range(4)])
    node.put("t", house.options | plain | {"topics": "t", "insert.mode": "upsert", "port": proxy.port, "username": "narrow"})
    wait("the rows", lambda: node.offsets("t") == [4])

    def delete(*keys):
        node.produce("t", [(json.dumps({"id": key}), None) for key in keys])

    def rows():
        found = house.sql("SELECT id, n FROM t FINAL ORDER BY id SETTINGS do_not_merge_across_partitions_select_final = 1")
        return [tuple(map(int, line.split())) for line in found.splitlines()]

    # Another writer adds a row, and a newer version of the deleted one, between the two steps.
    with proxy.hold(rb"LIMIT 1 BY", delivers=True) as reached:
        delete(0)
        reached()
        house.sql("INSERT INTO t SELECT arrayJoin([0, 9]), 7, '2100-01-02 00:00:00', max(_version) + 2, 0 FROM t")
    wait("the delete", lambda: node.offsets("t") == [5])
    before = [(0, 7), (1, 0), (2, 0), (3, 0), (9, 7)]
    assert rows() == before

    for key, privilege in [(1, "INSERT"), (2, "SELECT(at)")]:
        offsets = node.offsets("t")
        house.sql(f"REVOKE {privilege} ON default.t FROM narrow")
        delete(key)
        assert "Not enough privileges" in node.wait_for("t", "FAILED")[0]["trace"]
        assert (node.offsets("t"), rows()) == (offsets, before), privilege
        house.sql(f"GRANT {privilege} ON default.t TO narrow")
        node.stop("t")
        node.resume("t")
        wait("the delete", lambda offsets=offsets: node.offsets("t") != offsets)
        before.remove((key, 0))
        assert rows() == before


def test_a_lake_is_filled_again_after_a_scale_has_grown(postgres, node, eventually):
    migrate(postgres, "; ".join(TABLES))
    folder = DIR / "rescaled-lake"
    create = f"CREATE SINK lake FROM shop WITH (connector = 'iceberg', warehouse = '{folder}', commit.interval.ms = 100)"
    node.sql(f"{source(postgres)}; {create}")
    eventually("the lake", lambda: node.refusal("reconcile", "lake"), "")
    migrate(postgres, "ALTER TABLE orders ALTER price TYPE numeric(12,4); UPDATE orders SET price = 0.1234 WHERE id = 1")
    wait("the dead letter", lambda: "connect-dlq.lake" in node.sql("SHOW JOBS"), 60)
    node.sql("REBUILD shop.orders")
    assert node.refusal("reconcile", "lake"), "the topic is right, and the lake still lacks the row"

    node.sql("DROP SINK lake")
    catalog = lake.catalog(folder)
    catalog.drop_table("shop.orders")
    catalog.create_table("shop.orders", pyarrow.schema([("price", pyarrow.decimal128(12, 4))]))
    node.sql(create)

    def prices():
        return sorted((row.get("id"), row["price"]) for row in catalog.load_table("shop.orders").scan().to_arrow().to_pylist())

    eventually("the new table", prices, postgres.sql("SELECT id, price FROM orders ORDER BY id"), seconds=60)
    eventually("the comparison", lambda: node.refusal("reconcile", "lake"), "")
    node.run("redrive", "lake", "--dismiss", "--yes")
    eventually("the end of the warning", lambda: "connect-dlq" in node.sql("SHOW JOBS"), False)
