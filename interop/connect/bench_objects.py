"""What commands cost a node with many topics, groups and schemas.

MAINSTEM=target/release/mainstem python interop/connect/bench_objects.py [COUNT]
"""

import json
import subprocess
import sys
import time
from collections.abc import Callable
from functools import partial

import requests
from confluent_kafka import ConsumerGroupTopicPartitions, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic
from measure import exact_cpu_seconds
from servers import Node

COUNT = int(sys.argv[1]) if sys.argv[1:] else 2000
NAMES = [f"topic{at}" for at in range(COUNT)]
IDLE_SECONDS = 60


def fill(node: Node) -> None:
    options = {"bootstrap.servers": node.bootstrap, "log_level": 0}
    admin, producer, registry = AdminClient(options), Producer(options), requests.Session()
    for created in admin.create_topics([NewTopic(name, 1) for name in NAMES], request_timeout=300, operation_timeout=300).values():
        created.result()
    for name in NAMES:
        for number in range(3):
            producer.produce(name, json.dumps({"id": number}))
    assert producer.flush(300) == 0
    for name in NAMES:
        for altered in admin.alter_consumer_group_offsets([ConsumerGroupTopicPartitions(f"readers-{name}", [TopicPartition(name, 0, 1)])]).values():
            altered.result()
        schema = {"type": "record", "name": name, "fields": [{"name": "id", "type": "long"}]}
        registry.post(f"{node.registry_url}/subjects/other-{name}-value/versions", json={"schema": json.dumps(schema)}, timeout=60).raise_for_status()


def cpu_seconds(node: Node, work: Callable[[], object]) -> float:
    began = exact_cpu_seconds(node.process.pid)
    work()
    return exact_cpu_seconds(node.process.pid) - began


def main() -> None:
    node = Node()
    fill(node)

    def psql(command: str) -> None:
        subprocess.run(["psql", "-X", f"postgresql://bench@{node.psql_address}/mainstem", "-c", command], check=True, stdout=subprocess.DEVNULL)

    def get(path: str) -> requests.Response:
        response = requests.get(node.console_url + path, timeout=60, stream=True)
        response.raise_for_status()
        return response

    idle = cpu_seconds(node, partial(time.sleep, IDLE_SECONDS))
    print(f"| what | result |\n|---|--:|\n| idle just after their creation | {100 * idle / IDLE_SECONDS:.1f} % of a core |")
    cases: dict[str, Callable[[], object]] = {
        "the console's first overview": lambda: get("/api/overview").content,
        "`status`": partial(node.refusal, "status", "--console-url", node.console_url),
        "`schema list`": partial(node.run, "schema", "list", "--registry-url", node.registry_url),
        "the first `SELECT` of a topic": partial(psql, f"SELECT * FROM {NAMES[0]}"),
        "`\\d`": partial(psql, "\\d"),
        "`\\d NAME`": partial(psql, f"\\d {NAMES[1]}"),
    }
    for name, work in cases.items():
        print(f"| {name} | {cpu_seconds(node, work):.2f} CPU-seconds |", flush=True)
    sent, text = len(get("/metrics").raw.read()), len(get("/metrics").content)
    print(f"| `/metrics` | {sent / 1e6:.2f} MB with gzip, {text / 1e6:.1f} MB without |")


main()
