"""The Iceberg sinks keep what the owner of a table has stored in a SQLite catalogue. PyIceberg is the owner."""

import json
from pathlib import Path

import lake
import pyarrow as arrow
from harness import DIR, Cluster, Worker, check, wait
from pyiceberg.table.statistics import StatisticsFile

cluster = Cluster()
worker = Worker(cluster)
catalog = lake.catalog(DIR / "lake")
catalog.create_namespace("shop")
COLUMNS = arrow.schema([arrow.field("id", arrow.int64()), arrow.field("_deleted", arrow.bool_(), nullable=False)])


def connector(name):
    options = {
        "connector.class": "org.apache.iceberg.connect.IcebergSinkConnector",
        "topics": name,
        "value.converter": "org.apache.kafka.connect.json.JsonConverter",
        "value.converter.schemas.enable": False,
        "iceberg.catalog.warehouse": f"{DIR}/lake",
        "iceberg.tables": f"shop.{name}",
        "iceberg.control.commit.interval-ms": 100,
    }
    worker.put(name, options)


def sql(name):
    options = f"connector = 'iceberg', warehouse = '{DIR}/lake', table = 'shop.{name}', commit.interval.ms = 100"
    cluster.run("sql", "-e", f"CREATE SOURCE {name} (id BIGINT); CREATE SINK to_{name} FROM {name} WITH ({options})")


def shares(start, version, codec):
    name = f"{start.__name__}{version}"
    properties = {"format-version": str(version), "write.metadata.previous-versions-max": "1"}
    table = catalog.create_table(f"shop.{name}", COLUMNS, properties=properties)
    table.append(arrow.table({"id": [0], "_deleted": [False]}, COLUMNS))
    first, refs = table.current_snapshot().snapshot_id, lake.add_refs(table)
    statistics = StatisticsFile(snapshot_id=first, statistics_path="s.puffin", file_size_in_bytes=1, file_footer_size_in_bytes=1, blob_metadata=[])
    table.update_statistics().set_statistics(statistics).commit()
    table.transaction().set_properties({"write.metadata.compression-codec": codec}).commit_transaction()
    folder = Path(table.location().removeprefix("file://"))
    files = set(folder.rglob("*"))
    for number in (1, 2, 3):
        cluster.produce(name, [(None, json.dumps({"id": number, "_deleted": False}))])
        if number == 1:
            start(name)
        wait(f"a commit to {name}", lambda rows=number + 1: lake.count(catalog, f"shop.{name}") == rows)
    check(f"{name}: the tag, the branch and the retention remain", lake.refs(table), refs)
    check("so do the statistics", table.metadata.statistics, [statistics])
    check("no file is deleted", files - set(folder.rglob("*")), set())
    check("the tag has its row", table.scan(snapshot_id=first).to_arrow()["id"].to_pylist(), [0])
    check("the table has all rows", sorted(table.scan().to_arrow()["id"].to_pylist()), [0, 1, 2, 3])


for sink in (connector, sql):
    shares(sink, 1, "none")
    shares(sink, 2, "gzip")
