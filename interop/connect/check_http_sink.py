"""The HTTP sink against Python's HTTP server, which drops a request if it has its idempotency key."""

import base64
import json
import os
import threading
import time
from email.utils import formatdate
from urllib.parse import unquote, unquote_plus

from faults import FAULTS, Proxy
from harness import KILLS, RANDOM, Cluster, Worker, check, wait
from peers import (
    AS_BYTES,
    LOOPBACK,
    OK,
    SECRET,
    Request,
    Response,
    Service,
    certificate,
)

os.environ |= LOOPBACK
cluster = Cluster({"num.partitions": 3})
worker = Worker(cluster, dict.fromkeys(LOOPBACK, ""))
cluster.produce("one", [("a", "1")])


def connect(name: str, url: str, options: dict) -> None:
    own = {"connector.class": "io.confluent.connect.http.HttpSinkConnector", "topics": "one", "http.api.url": url, "errors.retry.delay.max.ms": 500}
    worker.put(name, AS_BYTES | own | options)


def failure(name: str) -> str:
    trace = worker.wait_for(name, "FAILED")[0]["trace"]
    assert SECRET not in trace + worker.log.read_text(), trace
    worker.delete(name)
    return trace


def guard() -> None:
    service = Service()
    for at, host in enumerate(["127.0.0.1", "localhost", "2130706433", "[::ffff:127.0.0.1]"]):
        connect(f"guarded{at}", f"http://{host}:{service.server_port}/{SECRET}", {})
        check(f"{host} needs the operator's consent", "MAINSTEM_HTTP_SINK_NETWORKS" in failure(f"guarded{at}"))
    worker.env |= LOOPBACK
    worker.restart()
    connect("moved", Service(lambda _: (307, {"Location": service.url}, b"")).url, {})
    check("a redirect fails the task", "no redirect" in failure("moved"))
    connect("quoted", Service(lambda request: (404, {}, f"Cannot POST {request.path}".encode())).url + "/zq7", {})
    check("an error hides the path that the response quotes", "Cannot POST /[hidden]" in failure("quoted"))
    check("none of them has sent a request", service.stored(), [])
    connect("allowed", f"http://localhost:{service.server_port}", {})
    check("an allowed name works", wait("the request", service.stored)[0].body, b"1")


def faults(name: str, size: int, is_sql: bool = False) -> None:
    is_open, is_waiting, rows = threading.Event(), threading.Event(), []

    def respond(_: Request) -> Response:
        is_waiting.set()
        is_open.wait()
        return OK

    def write(count: int) -> None:
        rows.extend([{"n": len(rows) + at, "text": chr(RANDOM.randrange(1, 0xD000)) * 9} for at in range(count)])
        cluster.produce(name, [(str(row["n"] % 7), json.dumps(row)) for row in rows[-count:]])

    def found() -> list[dict]:
        return [{"n": row["n"], "text": row["text"]} for request in service.stored() for row in json.loads(request.body)]

    def compare(when: str) -> None:
        wait(f"all rows {when}", lambda: len(found()) >= len(rows), pause=0.3)
        check(f"{name}: each row is there once and in order {when}", *(sorted(it, key=lambda row: row["n"] % 7) for it in [found(), rows]))

    service = Service(respond)
    proxy = Proxy(service.server_port)
    url, options = f"http://127.0.0.1:{proxy.port}", {"batch.max.size": size, "max.retries": 1, "http.request.timeout.ms": 2000}
    is_open.set()
    write(1500)
    if is_sql:
        written = ", ".join(f"{option} = {value}" for option, value in options.items())
        cluster.run("sql", "-e", f"CREATE SOURCE {name} (n INT, text TEXT); CREATE SINK s FROM {name} WITH (connector = 'http', url = '{url}', {written})")
    else:
        plain = {"value.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable": False}
        connect(name, url, options | plain | {"topics": name, "request.body.format": "json", "tasks.max": 2})
    compare("at first")
    for kill in range(KILLS):
        # The service stores a batch that isn't full. Before the sink learns that, more records arrive.
        is_open.clear()
        is_waiting.clear()
        write(20)
        wait("a request", is_waiting.is_set)
        write(200)
        for victim in [[worker], [cluster], [worker, cluster]][kill % 3]:
            victim.restart()
        is_open.set()
        compare(f"after kill {kill + 1}")
    for fault in FAULTS:
        with proxy.fault(fault):
            write(20)
            if fault != "throttle" and not is_sql:
                wait(f"the status to show the {fault}", lambda: "no response from" in worker.trace(name))
            write(20)
        compare(f"after the fault {fault}")
    check(f"{name}: the keys have revealed {service.repeats} repeated requests", service.repeats > 0)


def pauses() -> None:
    times, earliest = [], []

    def respond(_: Request) -> Response:
        times.append(now := time.time())
        earliest.append(int(now) + 3)
        busy = [(429, {"Retry-After": "3"}, b""), (507, {"Retry-After": formatdate(earliest[-1], usegmt=True)}, b"full")]
        return [*busy, OK][len(times) - 1]

    connect("paused", (service := Service(respond)).url, {"max.retries": 1})
    wait("the third request", service.stored)
    check("Retry-After holds in a retry, and across a new start", [times[1] >= earliest[0], times[2] >= earliest[1]], [True, True])


def refusals() -> None:
    def respond(request: Request) -> Response:
        return (422, {}, f"no good: {request.headers['X-Key']}".encode()) if b"bad" in request.body else OK

    def values(service: Service) -> list[str]:
        return [value for request in service.stored() for value in request.body.decode().split(",")]

    sent = [f"bad{at}" if at in (7, 30) else str(at) for at in range(40)]
    cluster.produce("mixed", [("a", value) for value in sent])
    options = {"topics": "mixed", "batch.max.size": 25, "sensitive.headers": f"X-Key: {SECRET}"}
    connect("strict", (strict := Service(respond)).url, options)
    check("a refused record stops its partition", ("422" in failure("strict"), values(strict)), (True, sent[:7]))
    for name, more in [("letters", {"errors.tolerance": "all", "errors.deadletterqueue.topic.name": "dead"}), ("lax", {"behavior.on.error": "log"})]:
        connect(name, (service := Service(respond)).url, options | more)
        wait("the last record", lambda service=service: "39" in values(service))
        check(f"{name}: the good records of a batch arrive", values(service), [value for value in sent if value.isdigit()])
    check("the others are dead letters", [letter.value() for letter in cluster.read("dead")], [b"bad7", b"bad30"])
    check("or a warning", "dropped offset 30" in worker.trace("lax"))


def keys_and_logins() -> None:
    tokens = []

    def respond(request: Request) -> Response:
        login = request.headers["Authorization"]
        if request.path == "/token" and login == "Basic " + base64.b64encode(f"app:{SECRET}".encode()).decode():
            tokens.append(f"token{len(tokens)}")
            return 200, {}, json.dumps({"access_token": tokens[-1]}).encode()
        return OK if login == "Bearer token1" else (401, {}, SECRET.encode())

    authority, identity = certificate()
    service, key = Service(respond, identity), "../a b?c#d%2F\r\né"
    options = {"https.ssl.truststore.location": str(authority), "https.ssl.keystore.location": str(identity)}
    connect("basic", service.url + "/token", options | {"auth.type": "BASIC", "connection.user": "other", "connection.password": SECRET})
    check("a refused login fails the task", "401" in failure("basic"))
    cluster.produce("users", [(key, "1"), (key, None)])
    options |= {"auth.type": "OAUTH2", "oauth2.token.url": service.url + "/token", "oauth2.client.id": "app", "oauth2.client.secret": SECRET}
    connect("users", service.url + "/${topic}/${key}", options | {"topics": "users", "request.method": "PUT", "behavior.on.null.values": "delete"})
    wait("two requests", lambda: service.stored()[1:])
    found = [(request.method, *map(unquote, request.path.split("/")[1:])) for request in service.stored()]
    check("a key is one segment, over mutual TLS with a renewed token", found, [("PUT", "users", key), ("DELETE", "users", key)])


def oauth(name: str, decodes: bool, life: int | str | None, status: int) -> None:
    """A token works for two seconds. After that, the service responds with `status`."""
    secret, issued = "a+b/c= %:é", list[float]()

    def respond(request: Request) -> Response:
        kind, login = request.headers["Authorization"].split()
        if kind == "Bearer":
            return OK if time.monotonic() < issued[int(login)] + 2 else (status, {}, b"")
        parts = base64.b64decode(login).decode().split(":", 1)
        if [unquote_plus(part) if decodes else part for part in parts] != ["my app", secret]:
            return 401, {}, b"{}"
        issued.append(time.monotonic())
        return 200, {}, json.dumps({"access_token": str(len(issued) - 1), "expires_in": life}).encode()

    service = Service(respond)
    login = {"auth.type": "OAUTH2", "oauth2.token.url": service.url + "/token", "oauth2.client.id": "my app", "oauth2.client.secret": secret}
    cluster.produce(name, [("a", "1")])
    worker.put(name, AS_BYTES | login | {"connector.class": "http-sink", "topics": name, "http.api.url": service.url})
    wait("the first request", service.stored, seconds=30)
    wait("the token's end", lambda: time.monotonic() > issued[-1] + 2)
    cluster.produce(name, [("a", "2")])
    wait("the second request", lambda: service.stored()[1:], seconds=30)
    check(f"OAuth, {name}: records arrive before and after the token's end", [it.body for it in service.stored()], [b"1", b"2"])
    worker.delete(name)


guard()
pauses()
refusals()
keys_and_logins()
oauth("standard", decodes=True, life=2, status=400)
oauth("quoted", decodes=False, life="2", status=400)
oauth("silent", decodes=False, life=None, status=403)
faults("single", 1)
faults("batches", 50)
faults("from_sql", 50, is_sql=True)
