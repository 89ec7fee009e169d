"""A merge of Iceberg files changes no value. One sink fills two tables, and PyIceberg compares the merged one with the other."""

import json

import lake
import pyarrow as arrow
from harness import DIR, RANDOM, Cluster, Worker, check, wait

POINT = arrow.struct({"x": arrow.float64(), "tags": arrow.list_(arrow.string())})
COLUMNS = {
    "flag": (arrow.bool_(), [True, False]),
    "small": (arrow.int32(), [-(2**31), 2**31 - 1]),
    "large": (arrow.int64(), [-(2**63), 2**63 - 1]),
    "single": (arrow.float32(), [-0.0, 1.5]),
    "double": (arrow.float64(), [-0.0, 5e-324, 1.7976931348623157e308]),
    "cents": (arrow.decimal128(9, 2), ["-9999999.99", "0.01"]),
    "exact": (arrow.decimal128(38, 10), ["9" * 28 + "." + "9" * 10]),
    "day": (arrow.date32(), ["0001-01-01", "9999-12-31"]),
    "clock": (arrow.time64("us"), ["00:00:00", "23:59:59.999999"]),
    "local": (arrow.timestamp("us"), ["1969-12-31T23:59:59.999999"]),
    "at": (arrow.timestamp("us", "UTC"), ["1969-12-31T23:59:59.999999Z", "2026-01-31T12:00:00Z"]),
    "uuid": (arrow.uuid(), ["f79c3e09-677c-4bbd-a479-3f349cb785e7"]),
    "text": (arrow.string(), ["", "\0", "🦀" * 500]),
    "point": (POINT, [{"x": None, "tags": None}, {"x": 1.0, "tags": [None, "a"]}]),
    "path": (arrow.list_(POINT), [[], [None, {"x": 2.0, "tags": []}]]),
    "places": (arrow.map_(arrow.string(), POINT), [{}, {"a": None, "": {"x": 3.0, "tags": ["b"]}}]),
}
ROWS, COMMITS = 90, 12

cluster = Cluster({"num.partitions": 1})
worker = Worker(cluster)
catalog = lake.catalog(DIR / "lake")
catalog.create_namespace("shop")
schema = arrow.schema({"id": arrow.int64()} | {name: kind for name, (kind, _) in COLUMNS.items()})
merged = catalog.create_table("shop.merged", schema)
plain = catalog.create_table("shop.plain", schema, properties={"mainstem.upkeep": "false"})
merged.update_spec().add_field("at", "day").commit()

for commit in range(COMMITS):
    ids = range(commit * ROWS, (commit + 1) * ROWS)
    rows = [{"id": key} | {name: RANDOM.choice([None, *values]) for name, (_, values) in COLUMNS.items()} for key in ids]
    cluster.produce("rows", [(None, json.dumps(row)) for row in rows])
    if commit == 0:
        tables = {"iceberg.tables": "shop.merged,shop.plain", "iceberg.tables.upsert-mode-enabled": False, "iceberg.catalog.warehouse": f"{DIR}/lake"}
        worker.put("rows", lake.upserts("rows") | tables)
    wait("a commit", lambda total=ids.stop: worker.wait_for("rows") and lake.count(catalog, "shop.plain") == total)
    if commit == 4:
        # The merge then reads its manifests, instead of finding them in its cache.
        worker.restart()
        for table in (merged, plain):
            table.refresh().update_schema().update_column("small", table.schema().find_type("large")).move_first("point.tags").commit()

operations = [{it.summary.operation.value for it in table.refresh().snapshots() if it.summary["deleted-data-files"]} for table in (merged, plain)]
check("only one table is merged", operations, [{"replace"}, set()])
for condition in ("id >= 0", "at IS NULL", "small < 0", "text > 'a'", "cents < 0.00"):
    found, expected = ([repr(row) for row in table.scan(condition).to_arrow().sort_by("id").to_pylist()] for table in (merged, plain))
    check(f"both have the same {len(expected)} rows where {condition}", found, expected or None)
