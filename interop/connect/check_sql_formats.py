"""SQL reads what Confluent's serializers and the PostgreSQL connector write, and Confluent's deserializer reads what a view writes."""

import json
import sqlite3
from datetime import date, datetime, timezone
from decimal import Decimal

from confluent_kafka import Producer
from confluent_kafka.schema_registry import SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from harness import DIR, Cluster, Console, Postgres, Worker, check, wait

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


def second_message():
    """The second message of a file, so that its index follows the GUID in the header."""
    file = descriptor_pb2.FileDescriptorProto(name="row.proto", syntax="proto3")
    file.message_type.add(name="Other").field.add(name="text", number=1, type="TYPE_STRING", label="LABEL_OPTIONAL")
    file.message_type.add(name="Row").field.add(name="id", number=1, type="TYPE_INT32", label="LABEL_OPTIONAL")
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("Row"))


def check_ids_in_headers():
    conf = {"schema.id.serializer": header_schema_id_serializer}
    avro = json.dumps({"type": "record", "name": "Row", "fields": [{"name": "id", "type": "int"}]})
    json_schema = json.dumps({"title": "Row", "type": "object", "properties": {"id": {"type": "integer"}}})
    message = second_message()
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "log_level": 0})
    console = Console("console", "--bootstrap", cluster.bootstrap, "--registry-url", worker.registry_url)
    for format, converter, serializer, row in [
        ("avro", "avro.AvroConverter", AvroSerializer(registry, avro, conf=conf), dict),
        ("json-schema", "json.JsonSchemaConverter", JSONSerializer(json_schema, registry, conf=conf), dict),
        ("protobuf", "protobuf.ProtobufConverter", ProtobufSerializer(message, registry, conf=conf), message),
    ]:
        topic = "headers_" + format.replace("-", "_")
        for number, is_deletion in [(7, False), (8, False), (8, True)]:
            headers = []
            key = serializer(row(id=number), SerializationContext(topic, "key", headers))
            value = None if is_deletion else serializer(row(id=number), SerializationContext(topic, "value", headers))
            producer.produce(topic, value, key, headers=headers)
        assert producer.flush(60) == 0
        sql(f"CREATE TABLE {topic} (id INT PRIMARY KEY) WITH (format = '{format}'); CREATE MATERIALIZED VIEW {topic}_view AS SELECT * FROM {topic};")
        check(f"{format} with ids in headers: a query and a view", select(f"SELECT * FROM {topic}; SELECT * FROM {topic}_view;"), [{"id": 7}] * 2)
        printed = cluster.run("consume", topic, "--from-beginning", "--max", 1, "--layout", "%k\\n%s\\n", "--registry-url", worker.registry_url)
        check(f"{format} with ids in headers: consume", [json.loads(line) for line in printed.splitlines()], [{"id": 7}] * 2)
        found = [record for line in console.stream(f"/topics/{topic}/messages?where=id<8") for record in line["records"]]
        check(f"{format} with ids in headers: the console", [json.loads(record["key"]["text"]) for record in found], [{"id": 7}])
        config = {"connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector", "topics": topic, "connection.url": f"jdbc:sqlite:{DIR}/{topic}.db"}
        config |= {"auto.create": "true", "insert.mode": "upsert", "pk.mode": "record_key", "delete.enabled": "true"}
        for part in ["key", "value"]:
            config |= {f"{part}.converter": f"io.confluent.connect.{converter}", f"{part}.converter.schema.registry.url": worker.registry_url}
        worker.put(topic, config)
        wait(f"the row that {converter} has read", lambda topic=topic: stored_ids(topic) == [(7,)])


def stored_ids(table):
    try:
        return sqlite3.connect(DIR / f"{table}.db").execute(f"SELECT id FROM {table}").fetchall()
    except sqlite3.OperationalError:
        return None


def capture(postgres, name, options):
    """Starts a connector for a table, and returns its topic."""
    database = {"hostname": "127.0.0.1", "port": postgres.port, "user": "postgres", "password": postgres.PASSWORD, "dbname": "postgres"}
    config = {"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "table.include.list": f"public.{name}"}
    config |= {f"database.{option}": value for option, value in database.items()}
    worker.put(name, config | options | dict.fromkeys(["topic.prefix", "slot.name", "publication.name"], name))
    worker.wait_for(name)
    return f"{name}.public.{name}"


def check_declared_key(postgres, name, identity):
    postgres.sql(f"""
        CREATE TABLE {name} (id int PRIMARY KEY, mail text NOT NULL UNIQUE, n int NOT NULL, day date NOT NULL, m numeric NOT NULL, at timestamptz NOT NULL);
        ALTER TABLE {name} REPLICA IDENTITY {identity};
        INSERT INTO {name} SELECT n, 'm' || n, n, now(), n, now() FROM generate_series(1, 3) n;
    """)
    topic = capture(postgres, name, {})
    wait("the snapshot", lambda: len(cluster.read(topic)) == 3)
    postgres.sql(f"UPDATE {name} SET mail = 'new' WHERE id = 1; UPDATE {name} SET mail = 'm1' WHERE id = 2; DELETE FROM {name} WHERE id = 3")
    wait("the changes", lambda: len(cluster.read(topic)) == 7)
    sql(f"CREATE TABLE {name} (id INT, mail TEXT PRIMARY KEY) WITH (topic = '{topic}', format = 'debezium');")
    sql(f"CREATE MATERIALIZED VIEW {name}_view AS SELECT * FROM {name};")
    if identity == "FULL":
        for source in [name, f"{name}_view"]:
            check(f"{source} follows its key", select(f"SELECT * FROM {source} ORDER BY id;"), [{"id": 1, "mail": "new"}, {"id": 2, "mail": "m1"}])
    check(f"identity {identity}: the job's warning", "REPLICA IDENTITY FULL" in str(select("SHOW JOBS;")), identity != "FULL")
    # The event has a blank mail, which could be a real key. So only its tombstone is known to be broken.
    check(f"identity {identity}: the deletion is a dead letter", len(cluster.read(f"dlq.{name}_view")), 0 if identity == "FULL" else 1)


def check_changes(postgres, name, converters, columns, format, is_flattened=False):
    postgres.sql(f"""
        CREATE TABLE {name} (id numeric(5,1) PRIMARY KEY, free numeric, day date, clock time, fine timestamp, coarse timestamp(3), zoned timestamptz);
        INSERT INTO {name} VALUES (1.5, -0.001, '2026-01-31', '12:00:00.5', '2026-01-31 12:00:00.000001', '1960-01-01', '2026-01-31 13:00+01');
        INSERT INTO {name} VALUES (2.5);
    """)
    options = {f"{part}.converter{option}": value for part in ["key", "value"] for option, value in converters.items()}
    if is_flattened:
        options |= {"transforms": "row", "transforms.row.type": "io.debezium.transforms.ExtractNewRecordState"}
    topic = capture(postgres, name, options)
    wait("the snapshot", lambda: len(cluster.read(topic)) == 2)
    postgres.sql(f"DELETE FROM {name} WHERE id = 2.5")
    wait("the deletion and its tombstone", lambda: len(cluster.read(topic)) == (3 if is_flattened else 4))
    sql(f"CREATE TABLE {name} {columns} WITH (topic = '{topic}', format = '{format}'); CREATE MATERIALIZED VIEW {name}_view AS SELECT * FROM {name};")
    expected = ["1.5", "-0.001", "2026-01-31", "12:00:00.5", "2026-01-31T12:00:00.000001Z", "1960-01-01T00:00:00Z", "2026-01-31T12:00:00Z"]
    check(f"format {format} reads the connector's default types", [list(row.values()) for row in select(f"SELECT * FROM {name}_view;")], [expected])
    check(f"format {format} leaves no dead letters", cluster.read(f"dlq.{name}_view"), [])


def check_alternatives() -> None:
    kinds = [{"id": "integer", "amount": "number"}, {"id": "integer", "amount": "string", "is_final": "boolean"}]
    branches = [{"type": "object", "properties": {name: {"type": of} for name, of in kind.items()}} for kind in kinds]
    serializer = JSONSerializer(json.dumps({"title": "Event", "oneOf": branches}), registry)
    events = [{"id": 1, "amount": 1.5}, {"id": 2, "amount": "all", "is_final": True}]
    cluster.produce("choices", [(None, serializer(event, SerializationContext("choices", "value"))) for event in events])
    sql("CREATE SOURCE choices WITH (format = 'json-schema');")
    check("a root oneOf has the columns of all branches", select("SELECT * FROM choices ORDER BY id;"), [{"id": 1, "amount": "1.5", "is_final": None}, events[1]])


check_alternatives()
check_avro()
check_ids_in_headers()
postgres = Postgres()
declared = "(id DECIMAL(5,1) PRIMARY KEY, free DECIMAL(9,3), day DATE, clock TEXT, fine TIMESTAMP, coarse TIMESTAMP, zoned TIMESTAMP)"
check_changes(postgres, "as_json", {}, declared, "debezium")
check_changes(postgres, "flat_json", {}, declared, "json", is_flattened=True)
check_changes(postgres, "flat_changes", {}, declared, "debezium", is_flattened=True)
check_declared_key(postgres, "whole", "FULL")
check_declared_key(postgres, "partial", "DEFAULT")
check_changes(postgres, "as_avro", {"": "io.confluent.connect.avro.AvroConverter", ".schema.registry.url": worker.registry_url}, "", "debezium-avro")
