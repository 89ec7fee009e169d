"""The converters that use the schema registry, with Confluent's Python client in the middle.

    PostgreSQL -> our converter -> Confluent's deserializer -> Confluent's serializer -> our converter -> PostgreSQL

The client must see the right values, and both tables must be equal.
"""

import base64
import json
from datetime import datetime, timedelta
from decimal import Decimal

from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from opentelemetry.proto.logs.v1.logs_pb2 import LogRecord

from harness import Cluster, Postgres, Worker, check, wait

cluster, postgres = Cluster(), Postgres()
worker = Worker(cluster)
registry = SchemaRegistryClient({"url": worker.registry_url})


def decimal(unscaled, scale):
    return Decimal(int.from_bytes(unscaled, "big", signed=True)).scaleb(-scale)


def timestamp(micros):
    return datetime(1970, 1, 1) + timedelta(microseconds=micros)


class Avro:
    converter = {"": "io.confluent.connect.avro.AvroConverter"}

    def __init__(self, subject):
        schema = registry.get_latest_version(subject).schema.schema_str
        self.read, self.write = AvroDeserializer(registry), AvroSerializer(registry, schema)

    @staticmethod
    def sample(event):
        row = event["after"]
        return row["price"], timestamp(row["placed"]), row["note"], row["tags"]


class Protobuf:
    converter = {"": "io.confluent.connect.protobuf.ProtobufConverter", ".optional.for.nullables": "true"}

    def __init__(self, subject):
        schema = registry.get_latest_version(subject, fmt="serialized").schema
        file = descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(schema.schema_str))
        file.name = subject
        [message] = descriptor_pool.Default().AddSerializedFile(file.SerializeToString()).message_types_by_name.values()
        message = message_factory.GetMessageClass(message)
        self.read, self.write = ProtobufDeserializer(message, {}, registry), ProtobufSerializer(message, registry, {})

    @staticmethod
    def sample(event):
        row = event.after
        return decimal(row.price.value, row.price.scale), timestamp(row.placed), row.note, list(row.tags)


class Json:
    converter = {"": "io.confluent.connect.json.JsonSchemaConverter"}

    def __init__(self, subject):
        schema = registry.get_latest_version(subject).schema.schema_str
        self.read, self.write = JSONDeserializer(None, schema_registry_client=registry), JSONSerializer(schema, registry)

    @staticmethod
    def sample(event):
        row = event["after"]
        return decimal(base64.b64decode(row["price"]), 2), timestamp(row["placed"]), row["note"], row["tags"]


def capture(name, converters):
    """Returns the records of a snapshot of three rows, an update, a delete and its tombstone."""
    postgres.sql(f"""
        CREATE TABLE {name} (id int PRIMARY KEY, price numeric(12, 2), rate numeric, placed timestamp, sent timestamptz, day date,
            note text, tags text[], quantity smallint, paid bool, weight float8, photo bytea, token uuid);
        INSERT INTO {name} VALUES (1, -12.50, 0.123456789012345678901, '1969-12-31 23:59:59.000001', '2024-02-29 12:00+02', '2024-02-29',
            'Zoë 🦀', '{{a,b}}', 0, false, 0.1, '\\x00ff', gen_random_uuid());
        INSERT INTO {name} (id, tags) VALUES (2, '{{}}'), (3, '{{}}')""")
    database = {"hostname": "127.0.0.1", "port": postgres.port, "user": "postgres", "password": postgres.PASSWORD, "dbname": "postgres"}
    source = {
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
        "table.include.list": f"public.{name}",
        **dict.fromkeys(("topic.prefix", "slot.name", "publication.name"), name),
        **{f"database.{option}": value for option, value in database.items()},
    }
    worker.put(name, source | converters)
    topic = f"{name}.public.{name}"
    wait("the snapshot", lambda: worker.wait_for(name) and len(cluster.read(topic)) == 3)
    postgres.sql(f"UPDATE {name} SET note = '' WHERE id = 2; DELETE FROM {name} WHERE id = 3")
    wait("the changes", lambda: worker.wait_for(name) and len(cluster.read(topic)) == 6)
    return cluster.read(topic)


def store(topic, converters):
    sink = {
        "connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector",
        "topics": topic,
        "connection.url": f"jdbc:postgresql://127.0.0.1:{postgres.port}/postgres?user=postgres&password={postgres.PASSWORD}",
        "insert.mode": "upsert",
        "pk.mode": "record_key",
        "delete.enabled": "true",
        "auto.create": "true",
        "transforms": "unwrap",
        "transforms.unwrap.type": "io.debezium.transforms.ExtractNewRecordState",
    }
    worker.put(topic, sink | converters)
    wait("the sink", lambda: worker.wait_for(topic) and worker.call("GET", f"/connectors/{topic}/summary")["lag"] == 0)


def check_recursion() -> None:
    """OpenTelemetry's `AnyValue` contains itself."""
    log = LogRecord(body={"array_value": {"values": [{"kvlist_value": {"values": [{"key": "é", "value": {"int_value": -(2**63)}}]}}]}})
    cluster.produce("logs", [(None, ProtobufSerializer(LogRecord, registry, {})(log, SerializationContext("logs", "value")))])
    store("logs", {"value.converter": Protobuf.converter[""], "insert.mode": "insert", "pk.mode": "none", "delete.enabled": "false"})
    [(inner,)] = postgres.sql("SELECT body #>> '{value_0,array_value,values,0}' FROM logs")
    [pair] = json.loads(inner)["kvlist_value"]["values"]
    check("a recursive message arrives as JSON", (pair["key"], pair["value"]["int_value"]), ("é", -(2**63)))


check_recursion()
for Format in (Avro, Json, Protobuf):
    name = Format.__name__.lower()
    converters = {f"{part}.converter{option}": value for part in ("key", "value") for option, value in Format.converter.items()}
    records = capture(name, converters)
    topic, copy, parts = records[0].topic(), f"{name}_copy", []
    for part in ("key", "value"):
        client = Format(f"{topic}-{part}")
        events = [client.read(getattr(record, part)(), SerializationContext(topic, part)) for record in records]
        parts.append([client.write(event, SerializationContext(copy, part)) for event in events])
    check(f"{name}: Confluent's client reads our records", [Format.sample(events[0])], postgres.sql(f"SELECT price, placed, note, tags FROM {name} WHERE id = 1"))
    cluster.produce(copy, zip(*parts))
    store(copy, converters)
    check(f"{name}: the table survives both directions", *(postgres.sql(f"SELECT * FROM {table} ORDER BY id") for table in (copy, name)))
