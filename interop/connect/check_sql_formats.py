"""SQL reads what Confluent's serializers and the PostgreSQL connector write, and Confluent's deserializer reads what a view writes."""

import json
import sqlite3
from datetime import date, datetime, timezone
from decimal import Decimal

from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import SerializationContext
from harness import DIR, Cluster, Postgres, Worker, check, wait

cluster = Cluster()
worker = Worker(cluster)
registry = SchemaRegistryClient({"url": worker.registry_url})

TYPES = {
    "id": "int",
    "big": "long",
    "flag": "boolean",
    "ratio": "double",
    "note": "string",
    "price": {"type": "bytes", "logicalType": "decimal", "precision": 38, "scale": 2},
    "day": {"type": "int", "logicalType": "date"},
    "at": {"type": "long", "logicalType": "timestamp-micros"},
}
ROWS = [
    (1, 2**63 - 1, True, 0.1, 'é"\n', Decimal("9" * 36 + ".99"), date.max, datetime.max.replace(tzinfo=timezone.utc)),
    (2, -(2**63), False, float("-inf"), "", Decimal("-1.28"), date.min, datetime(1969, 12, 31, 23, 59, 59, 1, timezone.utc)),
    (3, None, None, None, None, Decimal("1.28"), None, None),
    (4, None, None, None, None, Decimal("0.00"), None, None),
]


def sql(text):
    return cluster.run("sql", "--wait", input=text)


def select(query):
    return [json.loads(line, parse_float=str) for line in cluster.run("sql", "--json", input=query).splitlines()]


def encode(part, types, row):
    fields = [{"name": name, "type": ["null", avro], "default": None} for name, avro in types.items()]
    serializer = AvroSerializer(registry, json.dumps({"type": "record", "name": part, "fields": fields}))
    return serializer(dict(zip(types, row)), SerializationContext("items", part))


def key(number):
    return encode("key", {"id": "int"}, [number])


def rows_of(topic):
    decode, rows = AvroDeserializer(registry), {}
    for record in cluster.read(topic):
        rows[decode(record.key(), SerializationContext(topic, "key"))["id"]] = decode(record.value(), SerializationContext(topic, "value"))
    return sorted(tuple(row.values()) for row in rows.values() if row)


def check_avro():
    cluster.produce("items", [(key(row[0]), encode("value", TYPES, row)) for row in ROWS])
    script = f"""
        CREATE TABLE items WITH (format = 'avro');
        CREATE MATERIALIZED VIEW copied WITH (format = 'avro') AS SELECT * FROM items;
        CREATE SINK stored FROM copied WITH (connector = 'sqlite', path = '{DIR}/items.db', table = 'items');
    """
    sql(script)
    check("extreme values of each type pass through a view", rows_of("copied"), ROWS)
    cluster.restart()
    cluster.produce("items", [(key(1), None), (key(5), encode("value", {"extra": "string", "id": "int"}, ["x", 5])), (key(6), b"\0\0\0\1\0")])
    sql(script)
    check("the view follows a deletion and a new schema after a crash", rows_of("copied"), [*ROWS[1:], (5, *[None] * 7)])
    check("only an unknown schema id is a dead letter", [record.key() for record in cluster.read("dlq.copied")], [key(6)])
    check("a sink reads the view", sqlite3.connect(DIR / "items.db").execute("SELECT id FROM items ORDER BY id").fetchall(), [(2,), (3,), (4,), (5,)])


def check_changes(postgres, name, converters, columns, format):
    postgres.sql(f"""
        CREATE TABLE {name} (id numeric(5,1) PRIMARY KEY, free numeric, day date, clock time, fine timestamp, coarse timestamp(3), zoned timestamptz);
        INSERT INTO {name} VALUES (1.5, -0.001, '2026-01-31', '12:00:00.5', '2026-01-31 12:00:00.000001', '1960-01-01', '2026-01-31 13:00+01');
        INSERT INTO {name} VALUES (2.5);
    """)
    database = {"hostname": "127.0.0.1", "port": postgres.port, "user": "postgres", "password": postgres.PASSWORD, "dbname": "postgres"}
    config = {"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "table.include.list": f"public.{name}"}
    config |= {f"database.{option}": value for option, value in database.items()}
    config |= {f"{part}.converter{option}": value for part in ["key", "value"] for option, value in converters.items()}
    worker.put(name, config | dict.fromkeys(["topic.prefix", "slot.name", "publication.name"], name))
    worker.wait_for(name)
    topic = f"{name}.public.{name}"
    wait("the snapshot", lambda: len(cluster.read(topic)) == 2)
    postgres.sql(f"DELETE FROM {name} WHERE id = 2.5")
    wait("the deletion and its tombstone", lambda: len(cluster.read(topic)) == 4)
    sql(f"CREATE TABLE {name} {columns} WITH (topic = '{topic}', format = '{format}'); CREATE MATERIALIZED VIEW {name}_view AS SELECT * FROM {name};")
    expected = ["1.5", "-0.001", "2026-01-31", "12:00:00.5", "2026-01-31T12:00:00.000001Z", "1960-01-01T00:00:00Z", "2026-01-31T12:00:00Z"]
    check(f"format {format} reads the connector's default types", [list(row.values()) for row in select(f"SELECT * FROM {name}_view;")], [expected])
    check(f"format {format} leaves no dead letters", cluster.read(f"dlq.{name}_view"), [])


check_avro()
postgres = Postgres()
declared = "(id DECIMAL(5,1) PRIMARY KEY, free DECIMAL(9,3), day DATE, clock TEXT, fine TIMESTAMP, coarse TIMESTAMP, zoned TIMESTAMP)"
check_changes(postgres, "as_json", {}, declared, "debezium")
check_changes(postgres, "as_avro", {"": "io.confluent.connect.avro.AvroConverter", ".schema.registry.url": worker.registry_url}, "", "debezium-avro")
