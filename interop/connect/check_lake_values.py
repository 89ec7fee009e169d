"""Every type and every partition transform of Iceberg, through Connect and SQL. PyIceberg creates the tables, and computes what they must hold."""

import base64
import io
import json
import struct
from datetime import UTC, date, datetime, time
from decimal import Decimal
from pathlib import Path
from uuid import UUID

import fastavro
import lake
import pyarrow as arrow
import pyarrow.parquet
from harness import DIR, Cluster, Worker, check, wait
from pyiceberg import transforms, types
from pyiceberg.expressions import LessThan
from pyiceberg.expressions.literals import literal
from pyiceberg.partitioning import PartitionField, PartitionSpec
from pyiceberg.schema import Schema

cluster = Cluster()
worker = Worker(cluster)
catalog = lake.catalog(DIR / "lake")
catalog.create_namespace("shop")

TIMES = [datetime(1968, 12, 31, 23, 59, 59, 500_000), datetime(1969, 12, 31), datetime(1969, 12, 31, 23, 59, 59, 999_999), datetime(2026, 1, 31, 12)]
# Each type, the name of SQL's type if it has one, and values.
TYPES = [
    (types.BooleanType(), "BOOLEAN", [False, True]),
    (types.IntegerType(), "INT", [-(2**31), -1, 0, 2**31 - 1]),
    (types.LongType(), "BIGINT", [-(2**63), -1, 0, 2**63 - 1]),
    (types.FloatType(), None, [-0.0, 0.0, 1.5]),
    (types.DoubleType(), "DOUBLE", [-1e300, 0.0, 0.1]),
    (types.DecimalType(4, 2), "DECIMAL(4, 2)", [Decimal("-99.99"), Decimal("-0.01"), Decimal("1.28")]),
    (types.DecimalType(38, 0), None, [Decimal(-(10**37)), Decimal(10**38 - 1)]),
    (types.DateType(), "DATE", [date(1, 1, 1), date(1969, 12, 31), date(9999, 12, 31)]),
    (types.TimeType(), None, [time(0), time(23, 59, 59, 999_999)]),
    (types.TimestampType(), "TIMESTAMP", TIMES),
    (types.TimestamptzType(), None, [at.replace(tzinfo=UTC) for at in TIMES]),
    (types.StringType(), "TEXT", ["", "01067", "../a b%=", "é😀" * 100]),
    (types.UUIDType(), None, [UUID(int=1), UUID(int=2**128 - 1)]),
    (types.FixedType(2), None, [b"\0\0", b"\xff\x01"]),
    (types.BinaryType(), None, [b"", b"\xff" * 300]),
]
TRANSFORMS = [transforms.parse_transform(name) for name in ("identity", "bucket[7]", "truncate[10]", "year", "month", "day", "hour", "void")]
DELETED = types.NestedField(9, "_deleted", types.BooleanType())


def as_json(value):
    return base64.b64encode(value).decode() if isinstance(value, bytes) else str(value)


def is_refused(kind, transform, value):
    """The limits that the connector's page states."""
    if str(transform) == "truncate[10]":
        return value in (-(2**31), -(2**63), Decimal("-99.99"))
    return (str(kind), str(transform)) == ("timestamptz", "identity") and value is not None and value.year < 1970 and value.microsecond > 0


def create(name, kind, transform=None, version=2):
    schema = Schema(types.NestedField(1, "id", types.LongType()), types.NestedField(2, "x", kind), DELETED)
    spec = PartitionSpec(*([PartitionField(2, 1000, transform, "x" if str(transform) == "identity" else "p")] if transform else []))
    return catalog.create_table(f"shop.{name}", schema, partition_spec=spec, properties={"format-version": str(version)})


def connector(name, options):
    usual = {
        "connector.class": "iceberg-sink",
        "topics": name,
        "value.converter": "org.apache.kafka.connect.json.JsonConverter",
        "value.converter.schemas.enable": False,
        "iceberg.catalog.warehouse": f"{DIR}/lake",
        "iceberg.control.commit.interval-ms": 100,
    }
    worker.put(name, usual | options)


def send(topic, rows):
    cluster.produce(topic, [(None, json.dumps(row, default=as_json)) for row in rows])


def through_connect(name, rows, _):
    send(name, rows)
    connector(name, {"iceberg.tables": f"shop.{name}"})


def sql_sink(name, columns):
    options = f"connector = 'iceberg', warehouse = '{DIR}/lake', table = 'shop.{name}', commit.interval.ms = 100"
    return f"CREATE SOURCE {name} (id BIGINT, {columns}); CREATE SINK to_{name} FROM {name} WITH ({options});"


def through_sql(name, rows, columns):
    send(name, rows)
    cluster.run("sql", "-e", sql_sink(name, columns))


def loaded(name, count):
    wait(f"{count} rows in {name}", lambda: lake.count(catalog, f"shop.{name}") >= count)
    return catalog.load_table(f"shop.{name}")


def exactly(value):
    """Tells -0.0 from 0.0."""
    return struct.pack("d", value) if isinstance(value, float) else value.bytes if isinstance(value, UUID) else value


def stored(kind, value):
    """A value as manifests have it."""
    return value if value is None or isinstance(value, float) else literal(value).to(kind).value


def files(table, kind):
    """The path and the partition of each file."""
    if kind != types.DoubleType():
        return [(task.file.file_path, task.file.partition[0]) for task in table.scan().plan_files()]
    # PyIceberg's reader of manifests rounds doubles to floats.
    manifests = [Path(manifest.manifest_path.removeprefix("file://")) for manifest in table.current_snapshot().manifests(table.io)]
    entries = [entry["data_file"] for manifest in manifests for entry in fastavro.reader(io.BytesIO(manifest.read_bytes()))]
    return [(entry["file_path"], *entry["partition"].values()) for entry in entries]


def judge(name, kind, transform, values):
    kept = {id: value for id, value in enumerate(values) if not is_refused(kind, transform, value)}
    table = loaded(name, len(kept))
    found = {}
    for path, partition in files(table, kind):
        for row in pyarrow.parquet.ParquetFile(path.removeprefix("file://")).read(["id", "x"]).to_pylist():
            found[row["id"]] = (exactly(row["x"]), exactly(partition))
    expected = {id: (exactly(value), exactly(transform.transform(kind)(stored(kind, value)))) for id, value in kept.items()}
    check(f"{name}: {transform} of {kind}", found, expected)
    if name.startswith("s") and len(kept) < len(values):
        check("SQL's refused row is a dead letter", len(wait("the dead letter", lambda: cluster.read(f"dlq.to_{name}"))), 1)


def partitions():
    cases = [(kind, sql, transform, [*values, None]) for kind, sql, values in TYPES for transform in TRANSFORMS if transform.can_transform(kind)]
    cases = [case for case in cases if (str(case[0]), str(case[2])) != ("uuid", "identity")]
    rows, statements, tables = [], "", []
    for number, (kind, sql, transform, values) in enumerate(cases):
        create(f"c{number}", kind, transform)
        rows += [{"to": f"shop.c{number}", "id": id, "x": value} for id, value in enumerate(values)]
        tables.append((f"c{number}", kind, transform, values))
        if sql and str(transform) in ("identity", "truncate[10]", "day"):
            create(f"s{number}", kind, transform)
            send(f"s{number}", [{"id": id, "x": value} for id, value in enumerate(values)])
            statements += sql_sink(f"s{number}", f"x {sql}")
            tables.append((f"s{number}", kind, transform, values))
    send("all", rows)
    routes = {"iceberg.tables.dynamic-enabled": True, "iceberg.tables.route-field": "to"}
    connector("all", routes | {"errors.tolerance": "all", "errors.deadletterqueue.topic.name": "refused", "errors.deadletterqueue.topic.replication.factor": 1})
    cluster.run("sql", "-e", statements)
    for table in tables:
        worker.wait_for("all")
        judge(*table)
    refused = sum(is_refused(kind, transform, value) for kind, _, transform, values in cases for value in values)
    wait("the dead letters", lambda: len(cluster.read("refused")) >= refused)
    check("each refused record is a dead letter", len(cluster.read("refused")), refused)
    create("uuids", types.UUIDType(), transforms.IdentityTransform())
    through_connect("uuids", [{"id": 0, "x": UUID(int=1)}], None)
    check("an identity partition of a uuid is refused by name", "identity partition of a uuid" in worker.wait_for("uuids", "FAILED")[0]["trace"])


def a_filter_finds_the_last_second_of_a_day(start):
    name = f"{start.__name__}_day"
    create(name, types.TimestampType(), transforms.DayTransform())
    start(name, [{"id": 1, "x": "1969-12-30T23:59:59.5"}], "x TIMESTAMP")
    check(f"{name}: a filter finds the row", loaded(name, 1).scan(LessThan("x", "1969-12-31T00:00:00")).to_arrow()["id"].to_pylist(), [1])


def the_partitioning_was_removed(start, version):
    name = f"{start.__name__}_flat{version}"
    table = create(name, types.StringType(), transforms.IdentityTransform(), version)
    table.append(arrow.table({"id": [0], "x": ["a"]}))
    table.update_spec().remove_field("x").commit()
    table.transaction().set_properties({"gc.enabled": "false", "mainstem.snapshots-kept": "1"}).commit_transaction()
    specs = table.specs()
    start(name, [{"id": 1, "x": "b"}], "x TEXT")
    for id in (2, 3):
        loaded(name, id)
        send(name, [{"id": id, "x": "b"}])
    table = loaded(name, 4)
    check(f"{name}: rows arrive", sorted(table.scan("x = 'b'").to_arrow()["id"].to_pylist()), [1, 2, 3])
    check("the specs stay", table.specs(), specs)
    check("gc.enabled=false keeps every snapshot", table.snapshots()[0].summary["total-records"], "1")


def version_3(name, columns):
    """PyIceberg reads this version, but can't write its metadata."""
    file = Path(create(name, types.StringType()).metadata_location.removeprefix("file://"))
    metadata = json.loads(file.read_text()) | {"format-version": 3, "next-row-id": 0, "last-column-id": 9 + len(columns)}
    metadata["schemas"][0]["fields"] += [{"id": 10 + at, "required": False} | column for at, column in enumerate(columns)]
    file.write_text(json.dumps(metadata))


def defaults(start):
    name = f"{start.__name__}_defaults"
    values = {f"d{at}": (kind, values[-1]) for at, (kind, _, values) in enumerate(TYPES)}

    def text(value):
        return value.hex() if isinstance(value, bytes) else value.isoformat() if hasattr(value, "isoformat") else json.loads(json.dumps(value, default=str))

    version_3(name, [{"name": column, "type": kind.model_dump(), "required": True, "write-default": text(value)} for column, (kind, value) in values.items()])
    start(name, [{"id": 1}], "x TEXT")
    [row] = loaded(name, 1).scan().to_arrow().to_pylist()
    check(f"{name}: missing fields get their defaults", [exactly(row[column]) for column in values], [exactly(value) for _, value in values.values()])


def nanoseconds():
    version_3("nanos", [{"name": "local", "type": "timestamp_ns"}, {"name": "zoned", "type": "timestamptz_ns"}])
    through_connect("nanos", [{"local": "1969-12-31T23:59:59.999999999", "zoned": "1970-01-01T01:00:00.000000001+01:00"}], None)
    rows = loaded("nanos", 1).scan().to_arrow()
    check("nanoseconds are kept", [rows[column].cast("int64").to_pylist() for column in ("local", "zoned")], [[-1], [1]])


def a_postcode_keeps_its_zero():
    send("zips", [{"zip": 10115}, {"zip": "01067"}])
    connector("zips", {"iceberg.tables": "shop.zips", "iceberg.tables.auto-create-enabled": True})
    check("a column of numbers refuses 01067", 'field "zip"' in worker.wait_for("zips", "FAILED")[0]["trace"])


for sink in (through_connect, through_sql):
    a_filter_finds_the_last_second_of_a_day(sink)
    the_partitioning_was_removed(sink, 1)
    the_partitioning_was_removed(sink, 2)
    defaults(sink)
nanoseconds()
a_postcode_keeps_its_zero()
partitions()
