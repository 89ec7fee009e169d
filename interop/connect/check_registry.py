"""Confluent's registry clients for Python, JavaScript and Go, with their serializers for Avro, JSON Schema and Protobuf.

Each client writes an order in each format. After a kill, each reads all orders through another registry.

A client gets a job as JSON: `url`, its `name`, the `order` to write, its Protobuf `descriptors`, and the `records` to read.
It returns the bytes `written` in each format, the orders `read`, and the error code of the `refusal` of an incompatible schema. Bytes are Base64.
"""

import json
import shutil
import subprocess
import threading
from base64 import b64decode, b64encode
from collections import deque
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import requests
from confluent_kafka import schema_registry as registry
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient, SchemaRegistryError
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, json_format, message_factory, text_format
from harness import CACHE, KILLS, RANDOM, Cluster, Worker, check, wait

HERE = Path(__file__).resolve().parent
FORMATS = ["avro", "json", "protobuf"]
MONEY = {"type": "record", "name": "Money", "fields": [{"name": "cents", "type": "int"}]}
JSON_SCHEMA = {"title": "Order", "type": "object", "properties": {"customer": {"type": "string"}, "price": {"type": "object"}}}
# The import makes serializers register a reference, under a subject with a slash. Order comes second, so records need a message index.
DESCRIPTORS = text_format.Parse(
    """
    file { name: "shop/money.proto" package: "shop" syntax: "proto3"
      message_type { name: "Money" field { name: "cents" json_name: "cents" number: 1 label: LABEL_OPTIONAL type: TYPE_INT32 } } }
    file { name: "shop/order.proto" package: "shop" syntax: "proto3" dependency: "shop/money.proto"
      message_type { name: "Unused" }
      message_type { name: "Order"
        field { name: "customer" json_name: "customer" number: 1 label: LABEL_OPTIONAL type: TYPE_STRING }
        field { name: "price" json_name: "price" number: 2 label: LABEL_OPTIONAL type: TYPE_MESSAGE type_name: ".shop.Money" } } }
    """,
    descriptor_pb2.FileDescriptorSet(),
)
Order = message_factory.GetMessages(DESCRIPTORS.file)["shop.Order"]


def avro_schema(money):
    return json.dumps({"type": "record", "name": "Order", "fields": [{"name": "customer", "type": "string"}, {"name": "price", "type": money}]})


def order_of(name):
    return {"customer": f"{name} ü", "price": {"cents": 1250}}


def error_code(call, *arguments):
    try:
        call(*arguments)
    except SchemaRegistryError as error:
        return error.error_code


def python(job):
    writer, reader = (SchemaRegistryClient({"url": job["url"]}) for _ in range(2))
    writer.register_schema("money", Schema(json.dumps(MONEY), "AVRO"))
    avro = Schema(avro_schema("Money"), "AVRO", [registry.SchemaReference("Money", "money", 1)])
    serializers = {
        "avro": AvroSerializer(writer, avro),
        "json": JSONSerializer(json.dumps(JSON_SCHEMA), writer),
        "protobuf": lambda order, context: ProtobufSerializer(Order, writer)(Order(**order), context),
    }
    deserializers = {
        "avro": AvroDeserializer(reader),
        "json": JSONDeserializer(None, schema_registry_client=reader),
        "protobuf": lambda *record: json_format.MessageToDict(ProtobufDeserializer(Order, schema_registry_client=reader)(*record)),
    }

    def write(format):
        return b64encode(serializers[format](job["order"], SerializationContext(f"python-{format}", MessageField.VALUE))).decode()

    def read(format, topic, value):
        return deserializers[format](b64decode(value), SerializationContext(topic, MessageField.VALUE))

    return {
        "written": {format: write(format) for format in FORMATS},
        "read": [read(**record) for record in job["records"]],
        "refusal": error_code(writer.register_schema, "python-avro-value", Schema('"int"', "AVRO")),
    }


def program(*command):
    return lambda job: json.loads(subprocess.check_output(command, input=json.dumps(job), text=True, timeout=300))


def javascript():
    folder = shutil.copytree(HERE / "registry-js", CACHE / "registry-js", dirs_exist_ok=True)
    wanted, installed = folder / "package-lock.json", folder / "node_modules/installed.json"
    if not installed.exists() or installed.read_bytes() != wanted.read_bytes():
        subprocess.run(["npm", "ci", "--silent", "--no-audit", "--no-fund", "--ignore-scripts"], cwd=folder, check=True)
        shutil.copy(wanted, installed)
    return program("node", folder / "client.mjs")


def go():
    subprocess.run(["go", "build", "-buildvcs=false", "-o", CACHE / "registry-go", "."], cwd=HERE / "registry-go", check=True)
    return program(CACHE / "registry-go")


def check_serializers(cluster, workers):
    clients = {"python": python, "javascript": javascript(), "go": go()}
    descriptors = b64encode(DESCRIPTORS.SerializeToString()).decode()

    def run(name, worker, records):
        return clients[name]({"url": worker.registry_url, "name": name, "order": order_of(name), "records": records, "descriptors": descriptors})

    written = {name: run(name, workers[0], [])["written"] for name in clients}
    for server in [cluster, *workers]:
        server.restart()
    records = [{"format": format, "topic": f"{name}-{format}", "value": written[name][format]} for format in FORMATS for name in clients]
    for name in clients:
        result = run(name, workers[1], records)
        check(f"{name} reads the orders of all clients in all formats", result["read"], [order_of(writer) for writer in clients] * len(FORMATS))
        ids = [[b64decode(values[format])[:5] for format in FORMATS] for values in (result["written"], written[name])]
        check(f"{name} gets the same ids after a kill", *ids)
        check(f"{name} reports an incompatible schema", result["refusal"], 40901)


def check_administration(url):
    def client():
        """A client with an empty cache."""
        return SchemaRegistryClient({"url": url})

    context = SerializationContext("headers", MessageField.VALUE, [])
    in_header = {"schema.id.serializer": registry.header_schema_id_serializer}
    value = AvroSerializer(client(), avro_schema(MONEY), conf=in_header)(order_of("guid"), context)
    check("a guid in a header finds its schema", AvroDeserializer(client())(value, context), order_of("guid"))

    old = Schema('"int"', "AVRO")
    rule = registry.Rule("small", None, registry.RuleKind.CONDITION, registry.RuleMode.WRITE, "CEL", None, None, "message < 9", None, None, False)
    metadata = registry.Metadata(None, registry.MetadataProperties({"owner": "ann"}), None)
    new = Schema('"long"', "AVRO", [], metadata, registry.RuleSet(None, [rule]))
    old_id, new_id = (client().register_schema("s", schema) for schema in (old, new))
    check("rules are stored", client().get_schema(new_id).rule_set.domain_rules[0].expr, rule.expr)
    check("metadata finds a version", client().get_latest_with_metadata("s", {"owner": "ann"}).version, 2)
    check("a lookup finds an old version", client().lookup_schema("s", old).schema_id, old_id)
    check("the default level is backward", client().test_compatibility("s", old), False)
    client().set_compatibility("s", "FORWARD")
    check("a subject has its own level", (client().get_compatibility("s"), client().test_compatibility("s", old)), ("FORWARD", True))
    client().update_mode("s", "READONLY")
    check("a read-only subject can't be deleted", error_code(client().delete_subject, "s"), 42205)
    client().delete_mode("s")
    check("a referenced subject can't be deleted", error_code(client().delete_subject, "money"), 42206)
    check("a soft delete keeps the id", (client().delete_subject("s"), client().get_schema(old_id).schema_str), ([1, 2], '"int"'))
    client().delete_subject("s", permanent=True)
    check("a hard delete removes the id", error_code(client().get_schema, old_id), 40403)


def check_kills(cluster, workers):
    """Both registries add versions to one subject while they and the node are killed."""
    acknowledged, stop, failures = {}, threading.Event(), deque(maxlen=20)

    def attempt(worker, text):
        try:
            response = requests.post(f"{worker.registry_url}/subjects/busy/versions", json={"schema": text}, timeout=120)
        except requests.RequestException as error:
            failures.append(f"{worker.port}: {error}")
            return None
        assert response.status_code in (200, 500), response.text
        if not response.ok:
            failures.append(f"{worker.port}: {response.text}")
        return response.ok and response.json()

    def register(worker):
        while not stop.is_set():
            text = f'{{"type":"int","by":{worker.port},"after":{len(acknowledged)}}}'
            try:
                stored = wait("a registration", lambda: attempt(worker, text))
            except TimeoutError as error:
                raise TimeoutError("\n".join([f"{worker.port}: {error}. The last failures were:", *failures])) from None
            acknowledged[text] = (stored["version"], stored["id"])

    with ThreadPoolExecutor() as pool:
        writers = [pool.submit(register, worker) for worker in workers]
        try:
            for _ in range(KILLS):
                goal = len(acknowledged) + 5
                wait("more versions", lambda: len(acknowledged) >= goal or any(writer.done() for writer in writers))
                RANDOM.choice([cluster, *workers]).restart()
        finally:
            stop.set()
        for writer in writers:
            writer.result()
    for worker in workers:
        listed = []
        while page := requests.get(f"{worker.registry_url}/schemas?subjectPrefix=busy&offset={len(listed)}", timeout=120).json():
            listed += [(found["schema"], (found["version"], found["id"])) for found in page]
        check(f"a registry has exactly the {len(acknowledged)} acknowledged versions after {KILLS} kills", sorted(listed), sorted(acknowledged.items()))
    check("no id is used twice", len({id for _, id in acknowledged.values()}), len(acknowledged))


def main():
    cluster = Cluster()
    workers = [Worker(cluster), Worker(cluster)]
    check_serializers(cluster, workers)
    check_administration(workers[0].registry_url)
    check_kills(cluster, workers)


if __name__ == "__main__":
    main()
