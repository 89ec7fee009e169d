"""Functions that are services, in `INSERT INTO` and as a transform: kills, order, keys, refusals, limits, and a service that hangs."""

import contextlib
import itertools
import json
import random
import sqlite3
import threading
import time

from harness import DIR, KILLS, Cluster, Worker, check, wait
from peers import LOOPBACK, Service

cluster = Cluster(options=("--no-sql-jobs",))
worker = Worker(cluster, LOOPBACK | {"MAINSTEM_TOKEN": "open-sesame"})
# Each answer differs from all others, so a second output of one input would show.
serial, seen, keys = itertools.count(), {}, {}
is_flaky, released, only_one = threading.Event(), threading.Event(), threading.Lock()


def respond(request):
    body = json.loads(request.body)
    if request.path == "/hang":
        released.wait()
    if request.path == "/serial":
        with only_one:
            time.sleep(0.1)
    if request.path.startswith("/busy"):
        return 429, {"Retry-After": "86400"}, f"slow down, {request.path}".encode()
    if request.headers["Authorization"] != "Bearer open-sesame":
        return 401, {}, b"who?"
    if any(row["n"] < 0 for row in body["rows"]):
        return 422, {}, b"a negative number"
    for key, row in zip(body["keys"], body["rows"], strict=True):
        keys.setdefault((request.path, row["n"]), set()).add(key)
        seen.setdefault(request.path, []).append(time.monotonic())
    if is_flaky.is_set():
        time.sleep(random.random() / 10)
        if random.random() < 0.05:
            return 503, {}, b"later"
    return 200, {}, json.dumps({"results": [f"{row['n']}:{next(serial)}" for row in body["rows"]]}).encode()


service = Service(respond)


def sql(text):
    return [json.loads(line) for line in cluster.run("sql", "--json", "--quiet", "-e", text).splitlines()]


def send(topic, numbers):
    cluster.produce(topic, [(None, json.dumps({"n": n})) for n in numbers])


def values(topic):
    return [json.loads(it.value()) for it in cluster.read(topic)]


def shown(name):
    return next(it for it in sql("SHOW JOBS") if it["name"] == f"insert_into_{name}")


def job(name, options="", query=""):
    sql(f"""CREATE FUNCTION {name}_f(n BIGINT) RETURNS TEXT LANGUAGE HTTP WITH (url = '{service.url}/{name}{query}', api.key = '${{env:MAINSTEM_TOKEN}}' {options});
        CREATE SOURCE {name}_in (n BIGINT); CREATE SOURCE {name} (n BIGINT, r TEXT);
        INSERT INTO {name} SELECT n, {name}_f(n) AS r FROM {name}_in""")


def call(name, **options):
    own = {"type": "mainstem.transforms.CallFunction", "url": f"{service.url}/{name}", "api.key": "${env:MAINSTEM_TOKEN}", "result.field": "r"}
    return {"transforms": "f", "errors.tolerance": "all"} | {f"transforms.f.{key}": value for key, value in (own | options).items()}


def to_sqlite(name, **options):
    plain = {"value.converter.schemas.enable": False, "key.converter.schemas.enable": False}
    database = {"connector.class": "jdbc-sink", "connection.url": f"jdbc:sqlite:{DIR}/{name}.db", "auto.create": True}
    worker.put(name, database | plain | {"topics": name} | call(name, **options))


def stored(name):
    with contextlib.closing(sqlite3.connect(DIR / f"{name}.db", timeout=60)) as file:
        exists = file.execute("SELECT 1 FROM sqlite_master WHERE name = ?", [name]).fetchall()
        return [{"n": n, "r": r} for n, r in file.execute(f"SELECT n, r FROM {name} ORDER BY rowid")] if exists else []


def check_kills():
    is_flaky.set()
    job("killed", ", retry.backoff.ms = 20")
    to_sqlite("sunk", **{"retry.backoff.ms": 20})
    total = 5000 * (KILLS + 1)
    for kill in range(KILLS + 1):
        calls = len(seen.get("/killed", []))
        for topic in ["killed_in", "sunk"]:
            send(topic, [*range(5000 * kill, 5000 * kill + 5000), -1 - kill])
        wait("calls", lambda calls=calls: len(seen.get("/killed", [])) > calls + 500)
        if kill < KILLS:
            [worker, cluster][kill % 2].restart()
    for name, read, letters in [("killed", values, "dlq.insert_into_killed"), ("sunk", stored, "connect-dlq.sunk")]:
        wait(f"the end of {name}", lambda name=name, read=read, letters=letters: len(read(name)) >= total and len(cluster.read(letters)) > KILLS, seconds=300, pause=1)
        check(f"{name}: each input gives one output, in order", [it["n"] for it in read(name)], list(range(total)))
        check(f"{name}: each output has the answer to its own row", all(it["r"].startswith(f"{it['n']}:") for it in read(name)))
        check(f"{name}: each refused row is one dead letter", [it["n"] for it in values(letters)], [-1 - kill for kill in range(KILLS + 1)])
        own = [found for (path, _), found in keys.items() if path == f"/{name}"]
        check(f"{name}: calls were repeated, and each row kept a key of its own", [len(seen[f"/{name}"]) > total, sum(map(len, own)), len(set().union(*own))], [True, total, total])
    is_flaky.clear()


def check_limits():
    # A job that starts before its topic exists counts as retrying until its first commit.
    send("hang_in", [1])
    job("hang")
    job("busy", query="?token=in-the-query")
    send("busy_in", [1])
    job("daily", ", calls.per.day = 150")
    job("paced", ", calls.per.second = 100")
    to_sqlite("capped", **{"calls.per.day": 150})
    for topic in ["daily_in", "paced_in", "capped"]:
        send(topic, range(400))
    wait("the paced job", lambda: len(values("paced")) == 400)
    wait("the lag of the job that waits", lambda: shown("hang")["lag"] == 1)
    check("a service that hangs holds up only its own job", values("hang"), [])
    wait("the cause of a long pause", lambda: "429" in json.dumps(shown("busy")), seconds=30)
    check("a token that the service quotes is hidden", "in-the-query" not in json.dumps(shown("busy")))
    check("400 calls at 100 a second take three pauses", seen["/paced"][-1] - seen["/paced"][0] > 2.5)
    for _ in range(2):
        wait("the job's limit", lambda: "calls.per.day" in json.dumps(sql("SHOW JOBS")))
        check("the task's status names the limit", "calls.per.day" in worker.trace("capped"))
        check("the day's limit holds, also after a kill", [len(seen["/daily"]), len(seen["/capped"])], [150, 150])
        worker.restart()
    released.set()
    wait("the answer of the service that hung", lambda: values("hang"))
    # The statuses above may be older than the kill. Now the worker has run its jobs.
    check("and once the jobs run again", [len(seen["/daily"]), len(seen["/capped"])], [150, 150])


def check_slow_service():
    """It handles one request at a time, also after the client has left. The last of 16 waits longer than the timeout."""
    send("serial_in", range(8000))
    job("serial", ", http.request.timeout.ms = 1000, retry.backoff.ms = 10")
    wait("the answers of the slow service", lambda: len(values("serial")) == 8000, seconds=60, pause=1)
    check("a slow service computes few rows twice", len(seen["/serial"]) < 16_000)


def check_types():
    echo = Service(lambda request: (200, {}, json.dumps({"results": [row["v"] for row in json.loads(request.body)["rows"]]}).encode()))
    cases = {"TIMESTAMP": "9999-12-31T00:00:00Z", "TIMESTAMPTZ": "0001-01-01T00:00:00.000001Z", "DATE": "2026-01-31", "BYTEA": "aGk=", "VARCHAR(3)": "abcdef"}
    cases |= {"BIGINT": 2**63 - 1, "REAL": 1e300, "DECIMAL(10,2)": 12.25, "BOOLEAN": True, "ARRAY<INT>": [1, None]}
    for at, (kind, value) in enumerate(cases.items()):
        cluster.produce(f"typed{at}", [(None, json.dumps({"v": it})) for it in (value, None)])
        cluster.run("sql", "--quiet", "--wait", "-e", f"""CREATE FUNCTION echo{at}(v {kind}) RETURNS {kind} LANGUAGE HTTP WITH (url = '{echo.url}');
            CREATE SOURCE typed{at} (v {kind}); CREATE SOURCE echoed{at} (v {kind}); INSERT INTO echoed{at} SELECT echo{at}(v) AS v FROM typed{at}""")
        wait(f"the echoes of {kind}", lambda at=at: len(values(f"echoed{at}")) == 2, seconds=30)
        check(f"{kind} comes back unchanged", sql(f"SELECT v FROM echoed{at}"), sql(f"SELECT v FROM typed{at}"))


def check_refusals():
    only_insert = "paced_f calls a service, so only an INSERT INTO from a SOURCE can use it"
    for statement, wanted in [
        ("CREATE MATERIALIZED VIEW v AS SELECT paced_f(n) AS r FROM paced_in", only_insert),
        ("SELECT paced_f(1)", only_insert),
        ("INSERT INTO paced SELECT n, max(paced_f(n)) AS r FROM paced_in GROUP BY n", "paced_f calls a service, so its query can only filter"),
        # A call needs the place of its record, and a group has none.
        ("INSERT INTO paced SELECT n, paced_f(count(*)) AS r FROM paced_in GROUP BY n", "is neither in GROUP BY nor in an aggregate function"),
    ]:
        error = cluster.refusal("sql", "-e", statement)
        check(f"refused: {statement}", wanted in error or error)
    sql(f"CREATE FUNCTION plain(n BIGINT) RETURNS TEXT LANGUAGE HTTP WITH (url = '{service.url}', api.key = 'hunter2')")
    check("a key isn't shown", "hunter2" not in json.dumps(sql("SHOW FUNCTIONS")))
    worker.env.pop(*LOOPBACK)
    worker.restart()
    send("paced_in", [1])
    wait("the guard", lambda: "private address" in json.dumps(sql("SHOW JOBS")))
    check("a private address gets no call unless it is allowed", len(seen["/paced"]), 400)


check_types()
check_limits()
check_slow_service()
check_kills()
check_refusals()
