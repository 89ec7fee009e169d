"""Java's clients and librdkafka's report their metrics, and the console must tell the slow ones from the quick ones.

Arguments: the binary, the node's Kafka address, its HTTP address, and Apache Kafka's class path.
"""

import json
import subprocess
import sys
import threading
import time
import urllib.request
from pathlib import Path

from confluent_kafka import Consumer, Producer

BINARY, BOOTSTRAP, HTTP, CLASS_PATH = sys.argv[1:]
PACES = ("quick", "slow")
FIGURES = {"producer": "queue_seconds", "consumer": "poll_idle"}
stop = threading.Event()


def mainstem(*words):
    subprocess.run([BINARY, "--bootstrap", BOOTSTRAP, *words], check=True)


def produce(pace):
    producer = Producer({"bootstrap.servers": BOOTSTRAP, "client.id": f"c-producer-{pace}"})
    while not stop.wait(0.2):
        producer.produce("orders", "order" * 100)
        producer.poll(0)
    producer.purge()
    producer.flush(5)


def consume(pace):
    name = f"c-consumer-{pace}"
    consumer = Consumer({"bootstrap.servers": BOOTSTRAP, "client.id": name, "group.id": name})
    consumer.subscribe(["orders"])
    work, patience = (0.5, 0.001) if pace == "slow" else (0, 0.2)
    while not stop.wait(work):
        consumer.poll(patience)
    consumer.close()


def verdict(report):
    if report[FIGURES[report["client_id"].split("-")[1]]] is None:
        return None
    return "slow" if report["is_slow"] else "quick"


def wait_for(*libraries):
    """Waits until the console has exactly the clients of these libraries, each with the right verdict."""
    expected = {f"{library}-{role}-{pace}": pace for library in libraries for role in FIGURES for pace in PACES}
    deadline = time.monotonic() + 120
    while True:
        with urllib.request.urlopen(f"http://{HTTP}/api/cluster", timeout=30) as response:
            reports = (json.load(response)["health"] or {}).get("reports", [])
        if {report["client_id"]: verdict(report) for report in reports} == expected:
            print(f"  the console shows {len(reports)} clients: {sorted({report['software'] for report in reports})}")
            return
        assert time.monotonic() < deadline, "\n".join(map(json.dumps, reports))
        time.sleep(0.5)


mainstem("topic", "create", "orders", "--partitions", "1")
mainstem("cluster", "telemetry", "on", "--interval", "4s")
mainstem("quota", "set", "client-id:c-producer-slow", "producer_byte_rate=1500")
java = ["java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", CLASS_PATH]
with subprocess.Popen([*java, Path(__file__).with_name("Clients.java"), BOOTSTRAP], stdin=subprocess.PIPE):
    try:
        for pace in PACES:
            for role in (produce, consume):
                threading.Thread(target=role, args=(pace,)).start()
        wait_for("java", "c")
        mainstem("cluster", "telemetry", "on", "--interval", "1s", "--clients", "java-.*")
        wait_for("java")
        mainstem("cluster", "telemetry", "off")
        wait_for()
    finally:
        stop.set()
