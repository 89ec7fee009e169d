"""The Iceberg sink with Apache Iceberg's REST server and S3: logins, lost responses, a frozen worker, and kills. PyIceberg reads the rows."""

import json
import signal
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs

import pyarrow as arrow
import requests
from pyiceberg.catalog.rest import RestCatalog

import lake
from harness import KILLS, RANDOM, Cluster, Worker, check, free_port, wait
from targets import PASSWORD, IcebergRest, Moto

moto = Moto()
server = IcebergRest(moto)
URL, S3, KEYS = server.url, server.s3, server.KEYS
catalog = RestCatalog("rest", uri=URL, **S3, **KEYS)


class Gateway(BaseHTTPRequestHandler):
    """Adds what Apache's server lacks: tokens that expire, a prefix, access to S3 for the table `vended`, and faults."""

    token = "first"
    stale = False  # Vends access that the store, played by the gateway, calls expired.
    faults = []  # Each gets one commit of rows, as a function that forwards it. It returns the status.

    def answer(self, body):
        if self.path.startswith("/lake"):
            Gateway.stale = False
            return 400, "<Code>ExpiredToken</Code>"
        if self.path == "/v1/oauth/tokens":
            is_known = parse_qs(body.decode())["client_secret"] == [PASSWORD]
            return (200, {"access_token": self.token}) if is_known else (401, {})
        if self.headers["Authorization"] not in (f"Bearer {self.token}", "Bearer lasting"):
            return 401, {}

        def forward():
            return requests.request(self.command, URL + self.path.replace("/v1/house/", "/v1/"), data=body, timeout=60)

        if self.path.startswith("/v1/config"):
            return 200, forward().json() | {"overrides": {"prefix": "house"}}
        assert self.path.startswith("/v1/house/")
        if b"added-records" in body and self.faults:
            return self.faults.pop()(forward), {}
        response = forward()
        stale = {"s3.endpoint": f"http://127.0.0.1:{gateway.server_port}"} if self.stale else {}
        vended = {"config": S3 | stale, "storage-credentials": [{"prefix": "s3://lake", "config": KEYS}]}
        return response.status_code, response.json() | (vended if "/vended" in response.text else {})

    def do_POST(self):
        try:
            status, answer = self.answer(self.rfile.read(int(self.headers.get("Content-Length", 0))))
            self.send_response(status)
            self.end_headers()
            self.wfile.write(json.dumps(answer).encode())
        except OSError:
            pass  # One side was killed.

    do_GET = do_PUT = do_POST

    def log_message(self, *_):
        pass


gateway = ThreadingHTTPServer(("127.0.0.1", 0), Gateway)
threading.Thread(target=gateway.serve_forever, daemon=True).start()
cluster = Cluster({"num.partitions": 4})
worker = Worker(cluster)
sent = {}


def sink(name, options):
    options = {"type": "rest", "uri": f"http://127.0.0.1:{gateway.server_port}"} | options
    usual = {
        "connector.class": "org.apache.iceberg.connect.IcebergSinkConnector",
        "topics": name,
        "tasks.max": 2,
        "key.converter": "org.apache.kafka.connect.storage.StringConverter",
        "value.converter": "org.apache.kafka.connect.json.JsonConverter",
        "value.converter.schemas.enable": False,
        "iceberg.tables": f"shop.{name}",
        "iceberg.tables.auto-create-enabled": True,
        "iceberg.tables.evolve-schema-enabled": True,
        "iceberg.tables.default-partition-by": "shop",
        "iceberg.control.commit.interval-ms": 100,
    }
    worker.put(name, usual | {f"iceberg.catalog.{option}": value for option, value in options.items()})


def send(name, count=20, **more):
    ids = sent.setdefault(name, [])
    new = range(len(ids), len(ids) + count)
    cluster.produce(name, [(str(id), json.dumps({"user": {"id": id}, "id": id, "shop": "../a b%", **more})) for id in new])
    ids.extend(new)


def exact(what, name):
    wait(what, lambda: worker.wait_for(name) and lake.count(catalog, f"shop.{name}") >= len(sent[name]))
    rows = catalog.load_table(f"shop.{name}").scan().to_arrow()
    check(what, sorted(rows["id"].to_pylist()), sorted(sent[name]))
    return rows


send("orders")
FILES = {"warehouse": "s3://lake/house", "io-impl": "org.apache.iceberg.aws.s3.S3FileIO"}
sink("orders", S3 | KEYS | FILES | {"credential": f"me:{PASSWORD}"})
exact("two tasks create a partitioned table in S3", "orders")
Gateway.token = "second"
send("orders", note="new")
check("a column is added", exact("an expired token is replaced", "orders")["note"].to_pylist().count("new"), 20)

theirs = catalog.create_table("shop.vended", arrow.schema({"id": arrow.int64()}))
theirs.append(arrow.table({"id": [0]}))
sent["vended"] = [0]
send("vended")
sink("vended", {"token": "lasting"})
exact("the catalogue grants access to PyIceberg's table", "vended")
Gateway.stale = True
send("vended")
exact("access that expires during a commit is renewed", "vended")
check("the store had refused it", Gateway.stale, False)
catalog.drop_table("shop.vended")
send("vended")
check("a dropped table is named", "table shop.vended was dropped" in worker.wait_for("vended", "FAILED")[0]["trace"])
worker.delete("vended")
for version in (1, 2):
    name = f"retained{version}"
    theirs = catalog.create_table(f"shop.{name}", arrow.schema({"id": arrow.int64()}), properties={"format-version": str(version)})
    theirs.append(arrow.table({"id": [0]}))
    refs = lake.add_refs(theirs)
    sent[name] = [0]
    send(name)
    sink(name, S3 | KEYS | {"token": "lasting"})
    exact(f"rows arrive in a table of version {version}", name)
    check("it keeps its tag, its branch and its retention", lake.refs(theirs), refs)
    worker.delete(name)
send("denied")
sink("denied", {"credential": "me:guessed"})
trace = worker.wait_for("denied", "FAILED")[0]["trace"]
check("a wrong secret is reported but not shown", "iceberg.catalog.credential" in trace and "guessed" not in trace)
worker.delete("denied")
send("outage")
sink("outage", S3 | KEYS | {"token": "lasting", "s3.endpoint": f"http://127.0.0.1:{free_port()}"})
wait("a failed upload", lambda: "no response from" in worker.trace("outage"))
check("tasks wait for a store that is down", bool(worker.wait_for("outage")))
sink("outage", S3 | KEYS | {"token": "lasting"})
exact("they continue with one that is up", "outage")
worker.delete("outage")

for status in (504, 409):
    outcomes = []
    Gateway.faults.append(lambda forward: outcomes.append(forward().status_code) or status)
    send("orders", 1)
    check("the catalogue takes the commit", wait("the commit", lambda: outcomes), [200])
    send("orders")
    exact(f"it isn't repeated after the response {status}", "orders")



def race(what, name, interfere):
    """Another writer commits after the sink has loaded the table."""
    outcomes = []

    def fault(forward):
        interfere(catalog.load_table(f"shop.{name}"))
        outcomes.append(forward().status_code)
        return outcomes[0]

    Gateway.faults.append(fault)
    send(name, 1)
    check(f"the catalogue refuses a commit after {what}", wait("the commit", lambda: outcomes)[0] in (400, 409))
    exact("the sink commits again", name)


def repartition(table):
    table.update_spec().add_identity("id").commit()
    table.append(arrow.table({"id": [-1]}))
    sent["raced"].append(-1)


theirs = catalog.create_table("shop.raced", arrow.schema({"id": arrow.int64()}))
theirs.append(arrow.table({"id": [0]}))
lake.add_refs(theirs)
sent["raced"] = [0]
send("raced")
sink("raced", S3 | KEYS | {"token": "lasting"})
exact("rows arrive in a table with a branch", "raced")
race("one to another branch", "raced", lambda table: table.append(arrow.table({"id": [-2]}), branch="work"))
race("a new partition field", "raced", repartition)
worker.delete("raced")

held = []
Gateway.faults.append(lambda forward: worker.process.send_signal(signal.SIGSTOP) or held.append(forward) or 504)
send("orders")
wait("a worker that freezes in its commit", lambda: held)
frozen, worker = worker, Worker(cluster, Moto.CREDENTIALS)
exact("another worker takes over from a frozen one", "orders")
check("the commit that was under way is refused", held[0]().status_code, 409)
frozen.process.send_signal(signal.SIGCONT)
send("orders")
exact("the frozen worker wakes up and repeats nothing", "orders")
frozen.kill(signal.SIGTERM)

# From here on there is no gateway, and the keys come from the environment.
sink("orders", S3 | {"uri": URL})
for kill in range(KILLS):
    before = lake.count(catalog, "shop.orders")
    wait("progress", lambda: send("orders") or lake.count(catalog, "shop.orders") > before)
    send("orders")
    time.sleep(RANDOM.uniform(0, 0.4))
    [worker, server, cluster][kill % 3].restart()
send("orders")
exact(f"each row is there once after {KILLS} kills", "orders")

worker.call("PUT", "/connectors/orders/stop")
wait("the stop", lambda: not worker.tasks("orders"))
worker.call("DELETE", "/connectors/orders/offsets")
worker.call("PUT", "/connectors/orders/resume")
sent["orders"] *= 2
exact("rows come again after a reset of the offsets", "orders")
