"""What five clients see of a contract. Apache Kafka has no contracts, so this runs only against Mainstem.

Each program in contracts/ gets an address, a topic and batches of values. It sends the batches and prints each error. Then it fetches one batch
at a time, so that it also meets a batch without records, and prints the offsets up to the last value.
"""

import json
import shutil
import subprocess
import sys
from pathlib import Path

from confluent_kafka import Producer
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.serialization import SerializationContext
from harness import AGAINST, DIR, JAVA, KAFKA_CLASS_PATH, ROOT, Cluster, Worker, check

PROGRAMS = Path(__file__).resolve().parent / "contracts"
SCHEMA = Schema(json.dumps({"type": "object", "properties": {"amount": {"type": "number", "minimum": 0}}}), "JSON")
GOOD, BAD, LAST = '{"amount":1}', '{"amount":-1}', '{"amount":2}'
BATCHES = [GOOD, f"{BAD} {GOOD} {BAD}", f"{BAD} {BAD}", LAST]


def clients():
    """The name and command of each client, and what its error must contain."""
    for name in ["package.json", "package-lock.json"]:
        shutil.copy(ROOT / "interop/kafkajs" / name, DIR)
    subprocess.run(["npm", "ci", "--silent", "--ignore-scripts"], cwd=DIR, check=True)
    subprocess.run(["go", "build", "-o", DIR / "franz-go", PROGRAMS / "client.go"], cwd=ROOT / "interop/franz-go", check=True)
    python = [sys.executable, PROGRAMS / "client.py"]
    return [
        ("java", [*JAVA, "-cp", KAFKA_CLASS_PATH, PROGRAMS / "Client.java"], "field amount"),
        ("librdkafka", [*python, "librdkafka"], "INVALID_RECORD"),
        ("kafka-python", [*python, "kafka-python"], "field amount"),
        ("franz-go", [DIR / "franz-go"], "INVALID_RECORD"),
        ("kafkajs", ["node", shutil.copy(PROGRAMS / "client.mjs", DIR)], "INVALID_RECORD"),
    ]


def create(topic, violation):
    cluster.run("topic", "create", topic, "--set", "mainstem.contract=payload", "--set", f"mainstem.contract.violation={violation}")


def run(command, topic, violation):
    """Returns the client's errors, and the offsets that it has read."""
    create(topic, violation)
    registry.register_schema(f"{topic}-value", SCHEMA)
    lines = subprocess.check_output([*command, cluster.bootstrap, topic, *BATCHES], text=True, timeout=120).splitlines()
    return [line for line in lines if line.startswith("error ")], [int(line[5:]) for line in lines if line.startswith("read ")]


def values(topic):
    return [record.value() for record in cluster.read(topic)]


def check_client(name, command, reason):
    errors, offsets = run(command, f"{name}-strict", "reject")
    check(f"{name} reports: {errors[0]}", reason in errors[0])
    check(f"{name} goes on after a rejected batch", offsets, [0, 1])
    check(f"{name} reads past diverted records", run(command, name, "divert"), ([], [0, 2, 6]))
    check(f"the dead letters of {name} have the original bytes", values(f"dlq.contract.{name}"), [BAD.encode()] * 4)


def check_transactions():
    """The serializer registers its schema in another process, just before the first record."""
    create("payments", "divert")
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "transactional.id": "payments", "compression.type": "zstd", "log_level": 0})
    producer.init_transactions()
    schema = {"type": "record", "name": "Payment", "fields": [{"name": "payer", "type": "string"}]}
    good = AvroSerializer(registry, json.dumps(schema))({"payer": "Ada"}, SerializationContext("payments", "value"))
    torn = good[:-1]
    commit, abort = producer.commit_transaction, producer.abort_transaction
    for batch, end in [([good, torn], commit), ([torn, good], abort), ([torn], abort), ([torn], commit), ([good], commit)]:
        producer.begin_transaction()
        for value in batch:
            producer.produce("payments", value)
        producer.flush()
        end()
        if batch == [torn] and end == commit:
            cluster.restart()
    check("transactions commit and abort around diverted records and a crash", values("payments"), [good] * 2)
    check("dead letters outlive their transaction", values("dlq.contract.payments"), [torn] * 4)


if AGAINST == "mainstem":
    cluster = Cluster()
    registry = SchemaRegistryClient({"url": Worker(cluster).registry_url})
    for client in clients():
        check_client(*client)
    check("the node logs a reason", "field amount" in cluster.logs())
    check_transactions()
