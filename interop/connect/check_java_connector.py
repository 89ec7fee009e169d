"""Follows docs/how-to/java-connectors.md: MongoDB's connectors in Apache's worker, while it and the node are killed. The console shows them."""

import itertools
import re
import shlex
import subprocess
import threading
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any

import requests
from apache import CONNECT, ApacheConnect
from backups import Node
from bson import Decimal128, Int64, ObjectId, json_util
from harness import (
    CACHE,
    DIR,
    JAVA,
    KILLS,
    MAINSTEM,
    RANDOM,
    ROOT,
    ConnectApi,
    Console,
    Server,
    check,
    free_port,
    jars,
    wait,
)
from pymongo import MongoClient
from servers import conda

TOPIC = "mongo.shop.orders"
SOURCE, SINK = "from-mongo", "to-mongo"


class Mongo(Server):
    """A replica set with one member."""

    def __init__(self) -> None:
        data, port = DIR / "mongodb", free_port()
        data.mkdir()
        self.address = f"127.0.0.1:{port}"
        options = ["--replSet=one", "--bind_ip=127.0.0.1", f"--port={port}", "--nounixsocket", f"--dbpath={data}", "--wiredTigerCacheSizeGB=0.25"]
        super().__init__("mongodb", [conda(CACHE / "mongodb", "mongodb=8.3") / "mongod", *options], port)
        self.client: MongoClient = MongoClient(self.address, directConnection=True)
        self.client.admin.command("replSetInitiate", {"_id": "one", "members": [{"_id": 0, "host": self.address}]})
        wait("a primary", lambda: self.client.admin.command("hello")["isWritablePrimary"])

    def documents(self, database: str) -> list[str]:
        """In a form that shows each value's type."""
        found = self.client[database].orders.find().sort("_id")
        return [json_util.dumps(it, json_options=json_util.CANONICAL_JSON_OPTIONS, sort_keys=True) for it in found]


class JavaWorker(Server, ConnectApi):
    """Runs the class that `connect-distributed.sh` runs. Maven has the jars, but not the script."""

    is_ready = ApacheConnect.is_ready

    def __init__(self, port: int, command: str) -> None:
        script, file = command.split()
        assert script == "connect-distributed.sh", command
        self.url = f"http://127.0.0.1:{port}"
        options = ["-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", f"{jars(*CONNECT)}/*"]
        super().__init__("apache-connect", [*JAVA, *options, "org.apache.kafka.connect.cli.ConnectDistributed", file], port)


class Shop:
    """Changes `shop.orders`, and keeps the history that the topic must have for each document."""

    def __init__(self) -> None:
        self.orders, self.ids = mongo.client.shop.orders, itertools.count()
        self.history: dict[int, list[tuple[str, int | None]]] = defaultdict(list)
        self.live: list[int] = []

    def insert(self, **fields: object) -> None:
        key = next(self.ids)
        self.orders.insert_one({"_id": key, "version": 0, **fields})
        self.history[key].append(("insert", 0))
        self.live.append(key)

    def update(self, key: int) -> None:
        version = len(self.history[key])
        self.orders.update_one({"_id": key}, {"$set": {"version": version}})
        self.history[key].append(("update", version))

    def delete(self, key: int) -> None:
        self.orders.delete_one({"_id": key})
        self.history[key].append(("delete", None))
        self.live.remove(key)

    def work(self, done: threading.Event) -> None:
        while not done.wait(0.02):
            self.insert()
            self.update(RANDOM.choice(self.live))
            if RANDOM.random() < 0.5:
                self.delete(RANDOM.choice(self.live))


def shell(block: str) -> None:
    subprocess.run(["bash", "-ec", f'mainstem() {{ {shlex.quote(MAINSTEM)} "$@"; }}\n{block}'], cwd=DIR, check=True)


def captured() -> dict[int, list[tuple[str, int | None]]]:
    """The committed events of each document. They are in order only if they share a partition."""
    history = defaultdict(list)
    partitions: dict[int, int] = {}
    for record in node.read(TOPIC):
        event = json_util.loads(record.value())
        key = event["documentKey"]["_id"]
        assert partitions.setdefault(key, record.partition()) == record.partition(), f"document {key} is in two partitions: {record.key()}"
        fields = event.get("fullDocument") or event.get("updateDescription", {}).get("updatedFields", {})
        history[key].append((event["operationType"], fields.get("version")))
    return history


def settle(when: str) -> None:
    def arrived() -> bool:
        found = captured()
        return all(events[-1] in found[key] for key, events in shop.history.items())

    # After a timeout, the next check fails and shows what is missing.
    with suppress(TimeoutError):
        wait("the last change of each document", arrived, pause=1)
    found = captured()
    wrong = {key: (found[key], shop.history.get(key)) for key in {*found, *shop.history} if found[key] != shop.history.get(key)}
    check(f"{when}, the topic has each of {sum(map(len, shop.history.values()))} changes once and in order", wrong, {})
    wait("the copy to equal the collection", lambda: mongo.documents("copy") == mongo.documents("shop"), pause=1)
    print(f"CHECK {when}, the copy has the same {len(shop.live)} documents", flush=True)


def progress() -> None:
    """Waits until a new document has passed both connectors."""
    newest = mongo.client.shop.orders.find_one(sort=[("_id", -1)])

    def copied() -> Any:
        for name in (SOURCE, SINK):
            assert "FAILED" not in [task["state"] for task in worker.tasks(name)], worker.tasks(name)
        return mongo.client.copy.orders.find_one({"_id": {"$gt": newest["_id"]}})

    wait("a new document in the copy", copied, seconds=180, pause=0.5)


def kills() -> None:
    done = threading.Event()
    with ThreadPoolExecutor() as pool:
        work = pool.submit(shop.work, done)
        try:
            progress()
            for name, victim in itertools.islice(itertools.cycle([("worker", worker), ("node", node)]), max(KILLS, 2)):
                time.sleep(RANDOM.random())
                began = time.monotonic()
                victim.restart()
                progress()
                print(f"changes flow {time.monotonic() - began:.0f} s after kill -9 of the {name}", flush=True)
        finally:
            done.set()
        work.result()
    settle("after the kills")


def shown(name: str, state: str) -> dict[str, Any]:
    def reached() -> Any:
        found = console.request(f"/connectors/{name}").json()
        return found.get("state") == state and found

    return wait(f"the console to show {name} as {state}", reached, pause=0.5)


def page(path: str) -> str:
    """The text that Chromium shows. Without virtual time, it would print the page before the data arrives."""
    options = ["--headless", "--no-sandbox", "--disable-background-networking", f"--user-data-dir={DIR}/chromium", "--virtual-time-budget=60000", "--timeout=10000"]
    html = subprocess.run(["chromium", *options, "--dump-dom", console.url + path], capture_output=True, text=True, check=True, timeout=180).stdout
    return " ".join(re.sub(r"<[^>]*>", " ", html).split())


def watching() -> None:
    for name, kind in [(SOURCE, "source"), (SINK, "sink")]:
        found = shown(name, "running")
        facts = [found["kind"], found["class"], found["topics"], [(task["state"], task["worker"]) for task in found["tasks"]]]
        expected = [kind, f"com.mongodb.kafka.connect.Mongo{kind.title()}Connector", [TOPIC], [("running", addresses["8084"])]]
        check(f"the console shows the class, topic and task of {name}", facts, expected)
    check("the console hides the database's URL", console.call(f"/connectors/{SINK}/config")["config"]["connection.uri"], "[hidden]")
    check("the node's own console has no connectors", requests.get(f"http://{node.http}/api/connectors", timeout=60).json(), {"connectors": []})

    console.call(f"/connectors/{SINK}/pause", {})
    worker.wait_for(SINK, "PAUSED")
    shown(SINK, "paused")
    shop.insert()
    console.call(f"/connectors/{SINK}/resume", {})
    settle("after a pause by the console")

    node.produce(TOPIC, [("bad", "not JSON")])
    check("the console shows why the sink has failed", "Could not convert value 'not JSON'" in shown(SINK, "failed")["error"])
    wait("the sink's lag", lambda: console.call(f"/connectors/{SINK}")["lag"])
    rows = re.findall(r"(\S+) (\w+) Mongo(?:Source|Sink)Connector (\S+)", page("/connectors"))
    check("Chromium shows both connectors and their states", sorted(rows), [(SOURCE, "running", TOPIC), (SINK, "failed", TOPIC)])
    check("Chromium shows the failed task", f"0 failed {addresses['8084']}" in page(f"/connectors/{SINK}"))

    worker.kill()
    wait("the console to miss the worker", lambda: console.request("/connectors").status_code == 503)
    check("the console names a worker that is down", worker.url in console.request("/connectors").json()["error"]["why"])


mongo, node, worker_port = Mongo(), Node(DIR / "node"), free_port()
text = (ROOT / "docs/how-to/java-connectors.md").read_text()
addresses = {"9092": node.bootstrap, "27017": mongo.address, "8084": f"127.0.0.1:{worker_port}"}
text = re.sub(r"127\.0\.0\.1:(9092|27017|8084)\b", lambda found: addresses[found[1]], text)
fetch, properties, start, create, watch = re.findall(r"^```\w.*?\n(.*?)^```", text, re.DOTALL | re.MULTILINE)

shop = Shop()
shop.insert(price=Decimal128("19.90"), big=Int64(2**53 + 1), small=Int64(1), at=datetime(2026, 1, 2, tzinfo=UTC), ref=ObjectId(), raw=b"\0\xff", lines=[{"name": "Käse"}])
shop.insert()
shell(fetch)
(DIR / "worker.properties").write_text(properties)
worker = JavaWorker(worker_port, start)
shell(create)
check("`connector create` waits for the tasks", [len(worker.tasks(name)) for name in (SOURCE, SINK)], [1, 1])
settle("after the first copy")
shop.insert()
shop.update(0)
shop.delete(1)
settle("after an insert, an update and a delete")
*command, option, _ = shlex.split(watch)[1:]
assert option == "--http", watch
console = Console(*command)
kills()
watching()
