"""The Iceberg sink shares a catalogue with PyIceberg: existing tables, partitions, new columns, and routes."""

import json
from datetime import date
from decimal import Decimal
from uuid import UUID

import pyarrow as arrow

import lake
from harness import DIR, Cluster, Worker, check, wait

cluster = Cluster()
worker = Worker(cluster)
catalog = lake.catalog(DIR / "lake", "main")
CREATE = {"iceberg.tables.auto-create-enabled": True, "iceberg.tables.evolve-schema-enabled": True}


def sink(name, options):
    usual = {
        "connector.class": "org.apache.iceberg.connect.IcebergSinkConnector",
        "topics": name,
        "value.converter": "org.apache.kafka.connect.json.JsonConverter",
        "value.converter.schemas.enable": False,
        "iceberg.catalog": "main",
        "iceberg.catalog.catalog-impl": "org.apache.iceberg.jdbc.JdbcCatalog",
        "iceberg.catalog.warehouse": f"file://{DIR}/lake",
        "iceberg.control.commit.interval-ms": 100,
    }
    worker.put(name, usual | options)


def send(topic, *rows):
    cluster.produce(topic, [(None, json.dumps(row)) for row in rows])


def filled(name, rows):
    wait(f"{rows} rows in {name}", lambda: lake.count(catalog, name) == rows, seconds=60)
    return catalog.load_table(name)


catalog.create_namespace("shop")
columns = {"price": arrow.decimal128(5, 2), "day": arrow.date32(), "data": arrow.binary(), "tags": arrow.map_(arrow.string(), arrow.int32()), "key": arrow.uuid()}
catalog.create_table("shop.theirs", arrow.schema([arrow.field("id", arrow.int32(), nullable=False), *columns.items()]))
bad = [{"price": 1}, {"id": 2, "price": 0.125}]
send("theirs", *bad, {"id": 1, "price": 12.5, "day": "2026-01-31", "data": "AP8=", "tags": {"a": 1}, "key": str(UUID(int=7)), "more": 1})
sink("theirs", {"iceberg.tables": "shop.theirs", "errors.tolerance": "all", "errors.deadletterqueue.topic.name": "letters"})
table = filled("shop.theirs", 1)
check("values take the types of PyIceberg's table", list(table.scan().to_arrow().to_pylist()[0].values()), [1, Decimal("12.50"), date(2026, 1, 31), b"\0\xff", [("a", 1)], UUID(int=7), 1])
check("rows that don't fit are dead letters", [json.loads(letter.value()) for letter in cluster.read("letters")], bad)
table.append(table.scan().to_arrow())
send("theirs", {"id": 3})
check("both append to one table", sorted(filled("shop.theirs", 3).scan().to_arrow()["id"].to_pylist()), [1, 1, 3])

send("parts", *({"id": id, "at": f"2026-01-0{1 + id % 3}T12:00:00Z", "shop": "../a b"} for id in range(60)))
sink("parts", CREATE | {"iceberg.tables": "shop.parts", "iceberg.tables.default-partition-by": "shop, day(at), bucket(id, 2)"})
table = filled("shop.parts", 60)
check("there are six partitions", len(table.inspect.partitions()), 6)
check("PyIceberg finds a row by its partition", len(table.scan("id = 7 and at >= '2026-01-02T00:00:00+00:00' and shop = '../a b'").to_arrow()), 1)
check("DuckDB reads all partitions", lake.duck(table, "SELECT count(DISTINCT id) AS ids FROM changes"), [{"ids": 60}])
catalog.drop_table("shop.parts")
send("parts", {"id": 60})
check("a dropped table is named", "table shop.parts was dropped" in worker.wait_for("parts", "FAILED")[0]["trace"])

send("routed", {"to": "new.a", "user": {"id": 1}, "items": [{"id": 1}]}, {"to": "new.b"})
sink("routed", CREATE | {"iceberg.tables.dynamic-enabled": True, "iceberg.tables.route-field": "to"})
check("a field names the table", lake.duck(filled("new.b", 1)), [{"to": "new.b"}])
wider = {"to": "new.a", "user": {"id": 2, "name": "b"}, "items": [{"id": 2, "count": 3}], "more": [0.5]}
send("routed", wider)
check("columns are added at every level", wider in filled("new.a", 2).scan().to_arrow().to_pylist())
worker.call("PUT", "/connectors/routed/stop")
wait("the stop", lambda: not worker.tasks("routed"))
worker.call("DELETE", "/connectors/routed/offsets")
worker.call("PUT", "/connectors/routed/resume")
check("rows come again after a reset of the offsets", len(lake.duck(filled("new.a", 4))), 4)
