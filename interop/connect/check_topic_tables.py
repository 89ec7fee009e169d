"""`mainstem.table` keeps a topic as an Iceberg table. Confluent's serialisers write, and PyIceberg reads."""

import json
import subprocess
from datetime import UTC, datetime
from decimal import Decimal
from typing import Any

import lake
from confluent_kafka import Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf.source_context_pb2 import SourceContext
from harness import (
    DIR,
    KILLS,
    MAINSTEM,
    RANDOM,
    Clients,
    ConnectApi,
    Server,
    check,
    free_port,
    wait,
)


class Node(Server, Clients, ConnectApi):
    def __init__(self) -> None:
        port = free_port()
        self.bootstrap, registry, connect = (f"127.0.0.1:{it}" for it in (free_port(), free_port(), port))
        self.url, self.registry_url = f"http://{connect}", f"http://{registry}"
        services = ["--listen", self.bootstrap, "--registry", registry, "--connect", connect, "--http", "off", "--psql", "off"]
        super().__init__("node", [MAINSTEM, "server", "--data-dir", DIR / "data", "--lake", DIR / "lake", *services], port)


node = Node()
catalog = lake.catalog(DIR / "lake")


def keep(topic: str, mode: str, *more: str) -> None:
    node.run("config", "set", "--topic", topic, f"mainstem.table={mode}", "mainstem.table.commit.ms=100", *more)


def rows(table: str) -> list[dict[str, Any]]:
    name = f"topics.{table}"
    found = catalog.load_table(name).scan().to_arrow().to_pylist() if catalog.table_exists(name) else []
    return sorted(found, key=lambda row: row["_offset"])


def first(table: str, count: int) -> list[dict[str, Any]]:
    wait(f"{count} rows of {table}", lambda: len(rows(table)) >= count, pause=0.5)
    return rows(table)


def every_format_gives_columns() -> None:
    registry = SchemaRegistryClient({"url": node.registry_url})
    price = {"name": "price", "type": {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}}
    note = {"name": "note", "type": ["string", "null"], "default": "none"}
    avro = AvroSerializer(registry, json.dumps({"type": "record", "name": "Item", "fields": [price, note]}))
    typed = JSONSerializer(json.dumps({"title": "T", "type": "object", "properties": {"share": {"type": "number"}}}), registry)
    envelope = {"schema": {"type": "struct", "fields": [{"field": "small", "type": "int16"}]}, "payload": {"small": 7}}
    a, b, c = (SerializationContext(subject, MessageField.VALUE) for subject in "abc")
    cases: list[tuple[Any, dict[str, Any]]] = [
        (b'{"id": 1, "to": {"city": "Graz"}}', {"id": 1, "to": {"city": "Graz"}}),
        (b'{"schema": "public"}', {"schema": "public"}),
        (json.dumps(envelope), {"small": 7}),
        (avro({"price": Decimal("12.50"), "note": None}, a), {"price": Decimal("12.50")}),
        (typed({"share": 0.5}, b), {"share": 0.5}),
        (ProtobufSerializer(SourceContext, registry)(SourceContext(file_name="f"), c), {"file_name": "f"}),
        *((value, {"_value": value}) for value in (b"a line", b"", b"\xff\x00", b"1.0", bytes(8))),
    ]
    refused = [b'{"id": ', b'{"_offset": 1}', b"\x00\x00\x01\x00\x00x"]
    node.run("topic", "create", "all.kinds", "--partitions", "1")
    now = datetime.now(UTC).replace(microsecond=123000)
    producer = Producer({"bootstrap.servers": node.bootstrap})
    for value in [*(value for value, _ in cases), None, *refused]:
        producer.produce("all.kinds", value, b"\xfe", timestamp=round(now.timestamp() * 1000), headers=[("h", b"1"), ("h", None)])
    producer.flush()
    keep("all.kinds", "append")
    headers = [{"name": "h", "value": b"1"}, {"name": "h", "value": None}]
    record = {"_key": b"\xfe", "_partition": 0, "_timestamp": now, "_headers": headers}
    found = [{name: value for name, value in row.items() if value is not None} for row in first("all_kinds", len(cases))]
    check("earlier records of every format become rows", found, [{**row, **record, "_offset": at} for at, (_, row) in enumerate(cases)])
    letters = "connect-dlq.table-all.kinds"
    wait("the dead letters", lambda: len(node.read(letters)) >= len(refused))
    check("the others are dead letters", [it.value() for it in node.read(letters)], refused)


def upserts_outlive_kills() -> None:
    latest: dict[bytes, int | None] = {}

    def change() -> None:
        changes = [(b"%d" % RANDOM.randrange(200), RANDOM.choice([None, *RANDOM.sample(range(10**9), 4)])) for _ in range(500)]
        node.produce("users", [(key, None if n is None else json.dumps({"n": n})) for key, n in changes])
        latest.update(changes)

    def agrees() -> bool:
        return sorted((row["_key"], row["n"]) for row in rows("users")) == sorted(it for it in latest.items() if it[1] is not None)

    node.run("topic", "create", "users", "--partitions", "3")
    change()
    keep("users", "upsert")
    for _ in range(KILLS):
        node.wait_for("table-users")
        change()
        node.restart()
    check("each key has its last row", wait("the last rows", agrees, pause=0.5))
    keep("users", "none")
    wait("the connector to go", lambda: "table-users" not in node.call("GET", "/connectors"))
    check("the table stays without the property", agrees())
    change()
    keep("users", "upsert")
    check("and continues with it", wait("the last rows", agrees, pause=0.5))


def a_mistake_is_reported_and_repaired() -> None:
    node.run("topic", "create", "late", "--partitions", "1")
    node.produce("late", [("a", '{"n": 1}'), ("a", '{"n": 2}'), (None, '{"n": 3}')])
    check("a wrong mode is refused", "none, append, upsert" in node.refusal("config", "set", "--topic", "late", "mainstem.table=yes"))
    check("wrong partitions are refused", "bucket(c, N)" in node.refusal("config", "set", "--topic", "late", "mainstem.table.partition.by=week("))
    keep("late", "append", "mainstem.table.partition.by=missing")
    check("the connector names a missing column", "missing" in node.trace("table-late"))
    keep("late", "append", "mainstem.table.partition.by=_partition")
    first("late", 3)
    keep("late", "upsert")
    wait("the new mode", lambda: node.call("GET", "/connectors/table-late/config")["iceberg.tables.upsert-mode-enabled"] == "true")
    node.delete("table-late")
    node.wait_for("table-late")
    node.produce("late", [("a", '{"n": 4}')])
    wait("the upsert", lambda: rows("late")[-1]["n"] == 4, pause=0.5)
    check("an upsert replaces all appended rows of its key", [row["n"] for row in rows("late")], [3, 4])


def a_table_is_built_again() -> None:
    def key(column: str) -> str:
        return json.dumps({"schema": {"type": "struct", "fields": [{"field": column, "type": "int32"}]}, "payload": {column: 7}})

    def connector(verb: str, *more: str) -> str:
        return subprocess.check_output([MAINSTEM, "connector", verb, "table-prices", *more, "--connect-url", node.url], stderr=subprocess.STDOUT, text=True)

    node.run("topic", "create", "prices", "--partitions", "1")
    node.produce("prices", [(key("id"), '{"p": 9}'), (key("renamed"), '{"p": 10}')])
    keep("prices", "upsert")
    first("prices", 1)
    node.produce("prices", [(key("renamed"), '{"p": 10.5}')])
    wait("the status to count the misfit", lambda: "bad records 1" in connector("status"), pause=0.5)
    check("a renamed key column keeps its row", [(row["_key"], row["p"]) for row in rows("prices")], [(b"[7]", 10)])
    connector("stop")
    connector("offsets", "--reset", "--yes")
    cast = {"transforms": "c", "transforms.c.type": "org.apache.kafka.connect.transforms.Cast$Value", "transforms.c.spec": "p:float64"}
    node.call("PATCH", "/connectors/table-prices/config", {"iceberg.tables": "topics.prices2", **cast})
    connector("resume")
    check("a new table has the misfit", wait("the new table", lambda: [row["p"] for row in rows("prices2")] == [10.5], pause=0.5))


every_format_gives_columns()
upserts_outlive_kills()
a_mistake_is_reported_and_repaired()
a_table_is_built_again()
