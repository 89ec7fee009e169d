"""`mainstem console` is only a client, so it serves Apache Kafka too. librdkafka confirms what it shows and what it changes."""

import json
import subprocess
import time

from confluent_kafka import Consumer, Producer, TopicPartition
from harness import MAINSTEM, Cluster, Console, check, wait

MESSAGES = "/topics/orders/messages"
HOUR = 3600

cluster = Cluster(nodes=1)
console = Console("console", "--bootstrap", cluster.bootstrap)
producer = Producer({"bootstrap.servers": cluster.bootstrap, "compression.type": "zstd", "log_level": 0})
began = time.time()


def keys(query):
    return [record["key"]["text"] for line in console.stream(f"{MESSAGES}?{query}") for record in line["records"]]


def alerts(path, state):
    return [alert["subject"] for alert in console.call(path)["alerts"] if (alert["rule"], alert["state"]) == ("group-behind", state)]


def looking():
    for path in ["/overview", "/topics", "/groups", "/pipelines", "/alerts", "/alerts/rules", "/search?q=a", "/counts"]:
        console.call(path)
    for path in ["/topics/orders", MESSAGES, "/groups/billing"]:
        check(f"{path} is unknown", console.request(path).status_code, 404)
    check("looking creates no topic", producer.list_topics(timeout=60).topics, {})
    report = console.call("/cluster")
    check("the disk is known", report["nodes"][0]["disk"]["total_bytes"] > 0)
    check("latencies are not known here", report["health"], None)
    check("connectors are not known here", console.call("/counts")["connectors"], None)
    for path, option in [("/schemas", "--registry-url"), ("/connectors", "--connect-url")]:
        check(f"{path} asks for {option}", option in console.request(path).text)


def records():
    console.call("/topics", {"name": "orders", "partitions": 2, "config": {"retention.ms": str(2 * HOUR * 1000)}})
    # One record a minute, for the last hour.
    for n in range(60):
        producer.produce("orders", json.dumps({"n": n}), str(n), partition=0, timestamp=int(began - HOUR + 60 * n) * 1000)
    assert producer.flush(60) == 0
    wait("the count", lambda: console.request("/topics/orders").json().get("topic", {}).get("records") == 60)
    found = wait("the size", lambda: console.call("/topics?q=size>0 parts=2 keeps=2h")["rows"])
    check("the topic is found by size and config", [row["name"] for row in found], ["orders"])
    for query, expected in [("limit=2", ["59", "58"]), ("key=7", ["7"]), ("where=n<2", ["1", "0"]), (f"from={int(began - 90) * 1000}", ["59"])]:
        check(f"records with {query}", keys(query), expected)
    check("the volume adds up", sum(console.call("/topics/orders/volume")["counts"]), 60)

    tail = console.stream("/topics/orders/tail")
    console.call(MESSAGES, {"partition": 0, "value": {"text": '{"n":60}', "encoding": "text"}, "headers": [{"name": "by", "value": "console"}]})
    last = cluster.read("orders")[-1]
    check("librdkafka reads what the console produces", (last.value(), last.headers()), (b'{"n":60}', [("by", b"console")]))
    check("the tail shows it", wait("the tail", lambda: next(tail)["records"])[0]["offset"], "60")


def sql():
    script = "CREATE SOURCE orders (n BIGINT) WITH (topic = 'orders'); SELECT count(*), sum(n) FROM orders"
    lines = list(console.stream("/sql", {"sql": script}))
    check("SQL reads the topic", [row for line in lines for row in line.get("rows", [])] or lines, [["61", "1830"]])


def group():
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "billing", "enable.auto.commit": False, "log_level": 0})

    def committed():
        return consumer.committed([TopicPartition("orders", 0)], timeout=60)[0].offset

    committed()  # Waits for the coordinator.
    consumer.commit(offsets=[TopicPartition("orders", 0, 30)], asynchronous=False)
    wait("the lag", lambda: console.request("/groups/billing").json().get("group", {}).get("lag", {}).get("behind_seconds"))
    lag, age = console.call("/groups/billing")["group"]["lag"], time.time() - began + HOUR / 2
    check("lag in records", lag["records"], 31)
    check("lag in time is the age of the next record", round((lag["behind_seconds"] - age) / 60), 0)

    doctor = subprocess.run([MAINSTEM, "doctor", "--json", "--bootstrap", cluster.bootstrap], capture_output=True, text=True)
    findings = {finding["check"]: finding["subject"] for finding in map(json.loads, doctor.stdout.splitlines())}
    check("doctor runs every check, and names the group", (doctor.returncode, findings.get("unchecked"), findings.get("group-behind")), (1, None, "billing"))
    status = subprocess.run([MAINSTEM, "status", "--json", "--bootstrap", cluster.bootstrap], capture_output=True, text=True)
    seen = json.loads(status.stdout)
    lags, checks = {part["name"]: part["lag"] for part in seen["parts"]}, [finding["check"] for finding in seen["findings"]]
    check("status shows the group and its problem", (status.returncode, lags["billing"], "group-behind" in checks), (1, 31, True))
    console.call("/alerts/rules", {"name": "group-behind", "for": "0s"})
    check("the alert fires", wait("the alert", lambda: alerts("/alerts", "firing")), ["billing"])

    plan = console.call("/groups/billing/reset/preview", {"to": "latest"})
    check("a preview changes nothing", (plan["partitions"][0]["change"], committed()), ("31", 30))
    console.call("/groups/billing/reset", {"token": plan["token"]})
    check("librdkafka sees the reset", committed(), 61)
    check("the alert resolves", wait("the alert's end", lambda: alerts("/alerts/history", "resolved")), ["billing"])
    consumer.close()


def outage():
    cluster.kill()
    wait("an error", lambda: console.request("/topics").status_code == 503)
    check("an unreachable cluster is an alert", "cluster_up" in [alert["metric"] for alert in console.call("/alerts")["alerts"]])
    cluster.start()
    wait("the cluster", lambda: console.request("/topics").ok)
    check("the console reconnects", keys("key=7"), ["7"])


looking()
records()
sql()
group()
outage()
