"""Opens Iceberg tables with PyIceberg and DuckDB."""

import duckdb
from pyiceberg.catalog.sql import SqlCatalog


def catalog(warehouse, name="iceberg", **properties):
    warehouse.mkdir(exist_ok=True)
    return SqlCatalog(name, **{"uri": f"sqlite:///{warehouse}/catalog.db?timeout=60", "warehouse": f"file://{warehouse}"} | properties)


def count(lake, name):
    """The rows of a table, from its metadata."""
    snapshot = lake.table_exists(name) and lake.load_table(name).current_snapshot()
    return int(snapshot.summary["total-records"]) if snapshot else 0


def duck(table, query="FROM changes"):
    """Runs a query in which the table is called `changes`. PyIceberg lists the files, because DuckDB would download an extension for that."""
    files = [task.file.file_path.removeprefix("file://") for task in table.scan().plan_files()]
    with duckdb.connect() as connection:
        connection.read_parquet(files, union_by_name=True, hive_partitioning=False).create_view("changes")
        return connection.sql(query).to_arrow_table().to_pylist()


def add_refs(table):
    """Gives a table a tag, a branch, and retention on `main`. Returns `refs`."""
    first = table.current_snapshot().snapshot_id
    table.manage_snapshots().create_tag(first, "audit").commit()
    table.manage_snapshots().create_branch(first, "work", min_snapshots_to_keep=7).commit()
    table.manage_snapshots().create_branch(first, "main", max_snapshot_age_ms=10**10, min_snapshots_to_keep=500).commit()
    return refs(table)


def refs(table):
    """The refs of a table, without the snapshot that `main` points to."""
    return {name: ref.model_dump(exclude={"snapshot_id"} if name == "main" else None) for name, ref in table.refresh().refs().items()}


def upserts(topic: str) -> dict[str, object]:
    """A sink that upserts JSON by `id` into `shop.TOPIC`. It needs a catalogue."""
    return {
        "connector.class": "org.apache.iceberg.connect.IcebergSinkConnector",
        "topics": topic,
        "key.converter": "org.apache.kafka.connect.storage.StringConverter",
        "value.converter": "org.apache.kafka.connect.json.JsonConverter",
        "value.converter.schemas.enable": False,
        "iceberg.tables": f"shop.{topic}",
        "iceberg.tables.auto-create-enabled": True,
        "iceberg.tables.upsert-mode-enabled": True,
        "iceberg.tables.default-id-columns": "id",
        "iceberg.control.commit.interval-ms": 100,
    }
