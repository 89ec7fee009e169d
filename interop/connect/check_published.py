"""What published configurations use: the generator with an Avro schema, and CloudEvents in each format. Confluent's client and fastavro read."""

import base64
import json
import re
from decimal import Decimal

import requests
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer
from harness import DIR, Cluster, Postgres, Worker, check, wait
from peers import LOOPBACK, Service

cluster, postgres = Cluster(), Postgres()
worker = Worker(cluster, LOOPBACK)
from_avro = AvroDeserializer(SchemaRegistryClient({"url": worker.registry_url}))


def own_schema() -> None:
    pattern = r"(Zoë|[A-F]{2,4})-\d+\.[^a-z]?"
    types = {
        "id": {"type": "long", "arg.properties": {"iteration": {"start": 5, "step": 2}}},
        "code": {"type": "string", "arg.properties": {"regex": pattern}},
        "price": {"type": "bytes", "logicalType": "decimal", "precision": 3, "scale": 1, "arg.properties": {"range": {"min": -0.2, "max": 0.2}}},
        "times": ["null", {"type": "map", "values": {"type": "long", "logicalType": "timestamp-millis"}, "arg.properties": {"length": 2}}],
    }
    (file := DIR / "item.avsc").write_text(json.dumps({"type": "record", "name": "Item", "fields": [{"name": name, "type": types[name]} for name in types]}))
    options = {"connector.class": "datagen", "kafka.topic": "items", "schema.filename": str(file), "schema.keyfield": "id", "iterations": 600, "rate": 150}
    worker.put("items", options | {"key.converter": "StringConverter", "value.converter": "io.confluent.connect.avro.AvroConverter"})
    wait("the first events", lambda: cluster.read("items"))
    worker.restart()
    wait("all events", lambda: len(cluster.read("items")) >= 600, pause=0.5)
    rows = [from_avro(record.value()) | {"key": int(record.key())} for record in cluster.read("items")]
    check("a counter survives a kill", [(row["key"], row["id"]) for row in rows], [(number, number) for number in range(5, 1205, 2)])
    check("strings match their pattern", [row for row in rows if not re.fullmatch(pattern, row["code"], re.ASCII)], [])
    check("decimals fill their range", {row["price"] for row in rows}, {Decimal(tenths) / 10 for tenths in range(-2, 2)})
    check("both branches of a union occur", {len(row["times"] or {}) for row in rows}, {0, 2})


def cloud_events(outer: str, inner: str) -> None:
    name, expected = f"{outer}_{inner}", {"before": None, "after": {"id": 1, "name": "Zoë"}}
    own = {"": "io.debezium.converters.CloudEventsConverter", ".serializer.type": outer, ".data.serializer.type": inner}
    converter = {f"value.converter{option}": value for option, value in (own | {".avro.schema.registry.url": worker.registry_url}).items()}
    login = {"hostname": "127.0.0.1", "port": postgres.port, "user": "postgres", "password": postgres.PASSWORD, "dbname": "postgres"}
    source = {"connector.class": "postgres-source", "topic.prefix": name, "slot.name": name} | {f"database.{option}": login[option] for option in login}
    worker.put(name, source | converter)
    [record] = wait("the event", lambda: worker.wait_for(name) and cluster.read(f"{name}.public.users"))
    event = from_avro(record.value()) if outer == "avro" else json.loads(record.value())
    data = event["data"]["payload"] if inner == "json" else from_avro(event["data"] if outer == "avro" else base64.b64decode(event["data"]))
    check(f"a CloudEvent in {outer} has its row in {inner}", (event["specversion"], event["iodebeziumtable"], data), ("1.0", "users", expected))
    if inner == "avro":
        check("dataschema leads to the schema", json.loads(requests.get(event["dataschema"], timeout=60).json()["schema"])["name"], "Data")
    service = Service()
    worker.put(f"{name}_out", {"connector.class": "http-sink", "topics": record.topic(), "http.api.url": service.url} | converter)
    check("a sink reads it", json.loads(wait("the request", service.stored)[0].body), event | {"data": expected})


own_schema()
postgres.sql("CREATE TABLE users (id int PRIMARY KEY, name text); INSERT INTO users VALUES (1, 'Zoë')")
for formats in [("json", "json"), ("json", "avro"), ("avro", "avro")]:
    cloud_events(*formats)
