"""Requests in the forms and sizes of log shippers, with bad records among the sound ones. Arguments choose cases."""

import gzip
import json
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import requests
from harness import MAINSTEM, Clients, Server, check, free_port, run_chosen, wait
from opentelemetry.proto.collector.logs.v1.logs_service_pb2 import (
    ExportLogsServiceRequest,
    ExportLogsServiceResponse,
)

LARGE = "x" * 1_100_000
PROXY = {"Content-Type": "application/vnd.kafka.json.v2+json"}


class Node(Server, Clients):
    def __init__(self) -> None:
        port = free_port()
        self.bootstrap, self.url = f"127.0.0.1:{free_port()}", f"http://127.0.0.1:{port}"
        addresses = ["--listen", self.bootstrap, "--http", f"127.0.0.1:{port}", "--registry", "off", "--connect", "off", "--psql", "off"]
        super().__init__("node", [MAINSTEM, "server", "--data-dir", port, *addresses], port)
        wait("the node", lambda: requests.get(f"{self.url}/readyz", timeout=120).ok)

    def post(self, path: str, body: Any, headers: dict[str, str] | None = None) -> requests.Response:
        return requests.post(f"{self.url}/topics/{path}", data=body, headers=headers, timeout=120)

    def field(self, topic: str, name: str) -> list[Any]:
        return [json.loads(record.value())[name] for record in self.read(topic)]


def export(topic: str, bodies: list[str], resource: str = "r") -> tuple[int, str]:
    """Returns the partial success. A `~` becomes a byte of Latin-1."""
    request = ExportLogsServiceRequest()
    logs = request.resource_logs.add()
    logs.resource.attributes.add(key="host").value.string_value = resource
    scope = logs.scope_logs.add()
    for body in bodies:
        scope.log_records.add().body.string_value = body
    packed = gzip.compress(request.SerializeToString().replace(b"caf~", b"caf\xe9"))
    response = node.post(f"{topic}/v1/logs", packed, {"Content-Type": "application/x-protobuf", "Content-Encoding": "gzip"})
    assert response.status_code == 200, (response.status_code, response.content)
    partial = ExportLogsServiceResponse.FromString(response.content).partial_success
    return partial.rejected_log_records, partial.error_message


def otlp() -> None:
    rejected, message = export("latin", ["a", "caf~", "c"], "caf~")
    check("OTLP: Latin-1 is repaired, with a warning", (rejected, "U+FFFD" in message, node.field("latin", "body")), (0, True, ["a", "caf\ufffd", "c"]))
    rejected, message = export("large", ["a", LARGE, "c"])
    check("OTLP: a large log is counted", (rejected, "Record 1 takes" in message, node.field("large", "body")), (1, True, ["a", "c"]))
    logs = [{"body": {"stringValue": text}} for text in ["half \ud83d", "whole 😀", "\\ud83d"]]
    logs.insert(1, {"traceId": "not hexadecimal"})
    response = node.post("halves/v1/logs", json.dumps({"resourceLogs": [{"scopeLogs": [{"logRecords": logs}]}]}))
    found = response.json()["partialSuccess"]["rejectedLogRecords"], node.field("halves", "body")
    check("OTLP in JSON: text is repaired, and a broken log is counted", found, ("1", ["half \ufffd", "whole 😀", "\\ud83d"]))


def mixed() -> None:
    bad = [json.dumps({"source": LARGE}).encode(), b'{"source":"caf\xe9"}', b'{"against":"the contract"}']
    records = [b'{"source":0}', *bad, b'{"source":4}']
    for topic in ["plain", "proxy"]:
        node.run("topic", "create", topic, "--set", "mainstem.contract.event=source")
    for record in bad:
        response = node.post("plain", records[0] + record, {"Idempotency-Key": "1"})
        check(f"an idempotency key stores all or nothing: {response.status_code}", (response.ok, node.read("plain")), (False, []))
    response = node.post("plain", b"\n".join(records))
    found = response.status_code, response.json()["stored"], [it["record"] for it in response.json().get("rejected", [])]
    check("JSON: the response tells both kinds apart", found, (422, [0, 4], [1, 2, 3]))
    response = node.post("proxy", b'{"records":[%s]}' % b",".join(b'{"value":%s}' % it for it in records), PROXY)
    found = response.status_code, [(it["offset"], it["error_code"]) for it in response.json()["offsets"]]
    check("REST Proxy: each record has its result", found, (200, [(0, None), *[(None, 50002)] * 3, (1, None)]))
    check("only the sound records are stored", [node.field(topic, "source") for topic in ["plain", "proxy"]], [[0, 4]] * 2)


def collector() -> None:
    bodies = [str(number) for number in range(8192)]
    check("the Collector's batch is taken", export("collector", bodies, "r" * 4096), (0, ""))
    check("each log has its resource", (node.field("collector", "body"), node.field("collector", "resource")[-1]) == (bodies, {"host": "r" * 4096}))


def vector() -> None:
    batch = json.dumps([{"n": number, "message": "m" * 50} for number in range(128_000)]).encode()
    assert len(batch) > 10_000_000
    check("Vector's batch is taken", (node.post("vector", batch).status_code, node.field("vector", "n") == list(range(128_000))), (200, True))
    # More than the node reads at a time, and without a length.
    with ThreadPoolExecutor(12) as pool:
        statuses = pool.map(lambda _: node.post("many", iter([b"{}", b" " * 5_000_000, b"{}"])).status_code, range(12))
    check("large bodies take turns", list(statuses), [200] * 12)


def fluent_bit() -> None:
    response = node.post("fluent", b"[%s]" % b",".join([b'{"log":"caf\xe9"}', *[b'{"log":"a"}'] * 5000]), {"User-Agent": "Fluent-Bit"})
    check("Fluent Bit can read its response", (response.status_code, len(response.content), len(node.read("fluent"))), (422, 2048, 5000))


node = Node()
run_chosen(otlp, mixed, collector, vector, fluent_bit)
