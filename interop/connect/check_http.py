"""Records over HTTP: OpenTelemetry's SDK, Confluent's deserializers and Chromium, and idempotency keys while nodes are killed."""

import json
import re
import subprocess
import sys
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal

import requests
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf.duration_pb2 import Duration
from harness import DIR, KILLS, MAINSTEM, Clients, Server, check, free_port, wait
from opentelemetry.exporter.otlp.proto.http import Compression
from opentelemetry.exporter.otlp.proto.http.log_exporter import OTLPLogExporter
from opentelemetry.logs import SeverityNumber
from opentelemetry.sdk.logs import LoggerProvider
from opentelemetry.sdk.logs.export import BatchLogRecordProcessor
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import TracerProvider


class Node(Server, Clients):
    def __init__(self, *options):
        port = free_port()
        self.bootstrap, self.registry, self.url = f"127.0.0.1:{free_port()}", f"127.0.0.1:{free_port()}", f"http://127.0.0.1:{port}"
        addresses = ["--listen", self.bootstrap, "--http", f"127.0.0.1:{port}", "--registry", self.registry, "--connect", "off", "--psql", "off"]
        super().__init__("node", [MAINSTEM, "server", "--data-dir", port, *addresses, *options], port)

    def is_ready(self):
        return super().is_ready() and requests.get(f"{self.url}/readyz", timeout=120).ok

    def values(self, topic):
        return [json.loads(record.value()) for record in self.read(topic)]


def logs(node, path, topic, compression):
    provider = LoggerProvider(resource=Resource({"service.name": "shop"}))
    provider.add_log_record_processor(BatchLogRecordProcessor(OTLPLogExporter(node.url + path, compression=compression, timeout=60)))
    logger = provider.get_logger("cart", "1.2")
    body = {"text": 'é\0"\n😀', "least": -(2**63), "list": [0.1, True, {"deep": []}]}
    with TracerProvider().get_tracer("cart").start_as_current_span("pay") as span:
        attributes = {"bytes": b"\xff", "far": float("-inf")}
        logger.emit(timestamp=1769860800_000000001, severity_number=SeverityNumber.WARN, severity_text="WARN", body=body, attributes=attributes)
    for number in range(1500):
        logger.emit(body=number)
    provider.shutdown()
    first, *rest = node.values(topic)
    expected = {
        "time": "2026-01-31T12:00:00.000000001Z",
        "severity": "WARN",
        "severity_number": 13,
        "body": body,
        "attributes": {"bytes": "/w==", "far": "-Infinity"},
        "trace_id": f"{span.context.trace_id:032x}",
        "span_id": f"{span.context.span_id:016x}",
        "service": "shop",
        "scope": "cart",
        "scope_version": "1.2",
    }
    check(f"{path}: a log of the SDK keeps its values", {name: first[name] for name in expected}, expected)
    check(f"{path}: all logs arrive in order", [log["body"] for log in rest], list(range(1500)))


def proxy(node):
    registry = SchemaRegistryClient({"url": f"http://{node.registry}"})
    types = {"raw": "bytes", "either": [{"type": "map", "values": "int"}, "int"], "price": {"type": "bytes", "logicalType": "decimal", "precision": 4, "scale": 2}}
    avro = json.dumps({"type": "record", "name": "R", "fields": [{"name": name, "type": kind} for name, kind in types.items()]})
    in_avro = {"raw": "abc\xff", "either": {"int": 1}, "price": "\x04\xe2"}
    proto = 'syntax = "proto3"; message D { int64 seconds = 1; }'
    for name, schema, value, deserializer, expected in [
        ("avro", avro, in_avro, AvroDeserializer(registry), {"raw": b"abc\xff", "either": 1, "price": Decimal("12.50")}),
        ("jsonschema", '{"type": "object"}', {"n": 2**60}, JSONDeserializer(None, schema_registry_client=registry), {"n": 2**60}),
        ("protobuf", proto, {"seconds": str(2**60)}, ProtobufDeserializer(Duration), Duration(seconds=2**60)),
    ]:
        headers = {"Content-Type": f"application/vnd.kafka.{name}.v2+json"}
        response = requests.post(f"{node.url}/topics/{name}", json={"value_schema": schema, "records": [{"value": value}]}, headers=headers, timeout=60)
        assert response.ok, response.text
        found = [deserializer(record.value(), SerializationContext(name, MessageField.VALUE)) for record in node.read(name)]
        check(f"Confluent's deserializer reads {name}", found, [expected])


def pages(node, port):
    """Chromium opens one page under two origins."""
    (DIR / "site").mkdir()
    (DIR / "site/index.html").write_text(f"""<body><script type="module">
        const url = "{node.url}/topics/web", body = how => JSON.stringify({{by: how + " " + location.hostname}});
        navigator.sendBeacon(url, new Blob([body("beacon")], {{type: "application/json"}}));
        await fetch(url, {{method: "POST", mode: "no-cors", body: body("blind")}});
        const sent = fetch(url, {{method: "POST", headers: {{"Idempotency-Key": location.host}}, body: body("fetch")}});
        document.body.textContent = "status=" + await sent.then(it => it.status, () => "refused");
    </script>""")
    Server("site", [sys.executable, "-m", "http.server", "--bind", "127.0.0.1", "--directory", "site", port], port)
    options = ["--headless", "--no-sandbox", "--disable-background-networking", f"--user-data-dir={DIR}/chromium", "--virtual-time-budget=60000", "--dump-dom"]
    for host, expected in [("127.0.0.1", "refused"), ("localhost", "200")]:
        page = subprocess.run(["chromium", *options, f"http://{host}:{port}/"], capture_output=True, text=True, check=True, timeout=180).stdout
        check(f"a page from {host}: {expected}", re.findall(r"status=(\w+)", page), [expected])
    check("only the allowed page has sent records", sorted(it["by"] for it in node.values("web")), ["beacon localhost", "blind localhost", "fetch localhost"])


def cluster():
    """Sends each request to all three nodes at once, and repeats it until each has confirmed it."""
    addresses = [f"127.0.0.1:{free_port()}" for _ in range(3)]
    pool, done, confirmed = ThreadPoolExecutor(16), threading.Event(), {}
    options = ["--cluster", ",".join(addresses), "-o", "transaction.state.log.num.partitions=3", "-o", "num.partitions=3"]
    nodes = list(pool.map(lambda address: Node(*options, "--cluster-listen", address), addresses))
    targets = [0, 1, 2]

    def send(at, key):
        def attempt():
            body = [{"id": f"{key}/{part}"} for part in range(4)]
            try:
                response = requests.post(f"{nodes[targets[at]].url}/topics/once?key=id", json=body, headers={"Idempotency-Key": key}, timeout=120)
            except (requests.ConnectionError, requests.exceptions.ChunkedEncodingError):
                return None
            assert response.status_code in (200, 503), response.text
            return response.ok and response.json()

        return wait(key, attempt)

    def client(name):
        while not done.is_set():
            key = f"{name}-{len(confirmed)}"
            confirmed[key] = sum(not it["duplicate"] for it in pool.map(send, range(3), [key] * 3))

    def progress():
        goal = len(confirmed) + 40
        wait("more requests", lambda: len(confirmed) >= goal or any(it.done() for it in clients))

    clients = [pool.submit(client, name) for name in "abcd"]
    try:
        progress()
        uncommitted = Counter(nodes[0].run("consume", "once", "--until-end", "--uncommitted").splitlines())
        check("a race leaves no aborted copies", set(uncommitted.values()), {1})
        for kill in range(KILLS):
            nodes[kill % 3].restart()
            progress()
        # This node stays down, so only the timeout ends its transactions.
        nodes[0].run("cluster", "may-stop", "3", "--wait=90s")
        nodes[2].kill()
        targets[2] = 0
        progress()
    finally:
        done.set()
    for it in clients:
        it.result()
    check("at most one node calls a key new", max(confirmed.values()), 1)
    expected = sorted(f"{key}/{part}" for key in confirmed for part in range(4))
    wait("the last commits", lambda: len(nodes[0].read("once")) >= len(expected), pause=1)
    check("every record is stored once", sorted(it["id"] for it in nodes[0].values("once")), expected)


site = free_port()
lone = Node("--allow-origin", f"http://localhost:{site}")
logs(lone, "/v1/logs", "otel_logs", Compression.NoCompression)
logs(lone, "/topics/packed/v1/logs", "packed", Compression.Gzip)
proxy(lone)
pages(lone, site)
lone.kill()
cluster()
