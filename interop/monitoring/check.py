"""Prometheus scrapes a busy node. Every query of the dashboards must return a number, and every rule must evaluate."""

import json
import math
import re
import subprocess

import requests
from confluent_kafka import Consumer, Producer
from harness import DIR, MAINSTEM, ROOT, Clients, ConnectApi, Server, check, free_port, wait

MONITORING = ROOT / "monitoring"
HOSTILE = 'a"} 1\n\\ü'


class Node(Server, Clients, ConnectApi):
    """A node with /metrics and Connect."""

    def __init__(self):
        port = free_port()
        self.bootstrap, self.http, connect = (f"127.0.0.1:{each}" for each in (free_port(), free_port(), port))
        self.url = f"http://{connect}"
        addresses = ["--listen", self.bootstrap, "--http", self.http, "--connect", connect, "--registry", "off"]
        Server.__init__(self, "node", [MAINSTEM, "server", "--data-dir", DIR / "data", *addresses], port)


class Prometheus(Server):
    """Prometheus with our configuration, at a faster pace."""

    def __init__(self, target):
        config = (MONITORING / "prometheus/prometheus.yml").read_text().replace("127.0.0.1:8080", target).replace("15s", "1s")
        (DIR / "prometheus.yml").write_text(config.replace("rules.yml", str(MONITORING / "prometheus/rules.yml")))
        port = free_port()
        options = ["--config.file=prometheus.yml", "--storage.tsdb.path=series", f"--web.listen-address=127.0.0.1:{port}"]
        super().__init__("prometheus", ["prometheus", *options], port)

    def is_ready(self):
        return super().is_ready() and requests.get(f"http://127.0.0.1:{self.port}/-/ready", timeout=60).ok

    def call(self, path, **parameters):
        response = requests.get(f"http://127.0.0.1:{self.port}/api/v1/{path}", parameters, timeout=60)
        assert response.ok, f"{parameters}: {response.text}"
        return response.json()["data"]

    def series(self, query):
        """The labels of the results that are numbers. Grafana's variables match everything."""
        query = re.sub(r'"\$\w+"', '".*"', query.replace("$__rate_interval", "1m"))
        return [found["metric"] for found in self.call("query", query=query)["result"] if math.isfinite(float(found["value"][1]))]

    def rules(self):
        return [rule for group in self.call("rules")["groups"] for rule in group["rules"]]


node = Node()
node.run("topic", "create", "orders")
node.run("topic", "create", "strict", "--set", "mainstem.contract.event=event_id")
node.run("sql", input="CREATE TABLE orders (id BIGINT PRIMARY KEY); CREATE MATERIALIZED VIEW ids AS SELECT id FROM orders;")
node.put("make", {"connector.class": "datagen", "kafka.topic": "made", "quickstart": "orders", "rate": "2"})
prometheus = Prometheus(node.http)
options = {"bootstrap.servers": node.bootstrap, "client.id": HOSTILE, "log_level": 0}
producer = Producer(options)
consumer = Consumer({**options, "group.id": HOSTILE, "auto.offset.reset": "earliest", "auto.commit.interval.ms": 500})
consumer.subscribe(["orders"])


def under_load(query):
    """Keeps the clients busy until a query has results."""

    def probe():
        for topic in ["orders", "strict"]:
            producer.produce(topic, '{"id": 1}')
        producer.flush(60)
        consumer.consume(100, 0)
        return prometheus.series(query)

    return wait(query, probe, seconds=60)


for file in sorted(MONITORING.glob("grafana/*.json")):
    dashboard = json.loads(file.read_text())
    for panel in dashboard["panels"]:
        labels = [(set(re.findall(r"{{(\w+)}}", target["legendFormat"])), under_load(target["expr"])[0]) for target in panel["targets"]]
        check(f"{file.stem}: {panel['title']}", all(legend <= found.keys() for legend, found in labels))
    for metric, label in re.findall(r"label_values\((\w+), (\w+)\)", file.read_text()):
        check(f"{file.stem}: ${label} has values", label in under_load(metric)[0])

check("a hostile client id arrives intact", HOSTILE in {found["client_id"] for found in under_load("mainstem_client_fetched_bytes_total")})
check("a hostile group name arrives intact", HOSTILE in {found["consumergroup"] for found in under_load("kafka_consumergroup_lag")})
for name in re.findall(r"^\w+", (MONITORING / "expected-names.txt").read_text(), re.MULTILINE):
    under_load(name)
check("every rule evaluates", {rule["health"] for rule in prometheus.rules()}, {"ok"})

page = requests.get(f"http://{node.http}/metrics", timeout=60).text
findings = subprocess.run(["promtool", "check", "metrics"], input=page, capture_output=True, text=True).stderr.splitlines()
# Other exporters chose names that end in _sum and _count.
check("promtool accepts the page", [line for line in findings if line and not re.match(r"kafka_\w+_(sum|count) ", line)], [])

consumer.close()
node.kill()
wait("NodeDown", lambda: prometheus.series('ALERTS{alertname="NodeDown"}'))
