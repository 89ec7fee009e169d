"""The ClickHouse sink, judged by ClickHouse's own engine: appends and upserts through kills, values, TTLs, partitions, views, SQL and `reconcile`."""

import json
import subprocess
import sys
import uuid

from faults import Proxy
from harness import KILLS, RANDOM, Cluster, Worker, check, wait
from targets import ClickHouse

cluster, house = Cluster(), ClickHouse()
worker, proxy = Worker(cluster), Proxy(house.port)
PLAIN = {"value.converter.schemas.enable": False, "key.converter.schemas.enable": False, "bufferFlushTime": 100}


def sink(name, **options):
    worker.put(name, house.options | PLAIN | {"topics": name} | {key.replace("_", "."): value for key, value in options.items()})


def rows(query):
    return [json.loads(line) for line in house.sql(f"{query} FORMAT JSONCompactEachRow").splitlines()]


def is_done(name):
    offsets = worker.wait_for(name) and worker.call("GET", f"/connectors/{name}/offsets")["offsets"]
    return sum(it["offset"]["kafka_offset"] for it in offsets) == len(cluster.read(name))


def differs(name):
    try:
        cluster.run("reconcile", name, "--connect-url", worker.url)
    except subprocess.CalledProcessError as error:
        print(error.stdout)
        assert error.returncode == 1 and error.stdout, "reconcile failed, or can't tell"
        return True
    return False


def check_kills():
    for name in ["events", "latest"]:
        cluster.run("topic", "create", name, "--partitions", 3)
    sink("events", exactlyOnce=True, auto_create=True, port=proxy.port, **{"tasks.max": 2})
    sink("latest", insert_mode="upsert", auto_create=True, port=proxy.port, pk_fields="id")
    sent, latest = [], {}

    def send():
        batch = [[len(sent) + at, f"é{RANDOM.random()}"] for at in range(2000)]
        sent.extend(batch)
        cluster.produce("events", [(str(id), json.dumps({"id": id, "text": text})) for id, text in batch])
        changes = [(RANDOM.randrange(500), None if RANDOM.random() < 0.2 else id) for id, _ in batch]
        latest.update(changes)
        cluster.produce("latest", [(json.dumps({"id": key}), None if n is None else json.dumps({"id": key, "n": n})) for key, n in changes])

    send()
    for name in ["events", "latest"]:
        wait(f"the first rows of {name}", lambda name=name: is_done(name))
    # The insert arrives and its response doesn't, so the sink has to send it again.
    for victim in [worker, None]:
        with proxy.fault("cut"):
            send()
        if victim:
            victim.restart()
    for kill in range(KILLS):
        send()
        [worker, house, cluster][kill % 3].restart()
    for name in ["events", "latest"]:
        wait(f"the end of {name}", lambda name=name: is_done(name), seconds=300, pause=1)
    check("each record is one row", rows("SELECT id, text FROM events ORDER BY id"), sent)
    check("upserts and deletes leave the latest rows", rows("SELECT id, n FROM latest FINAL ORDER BY id"), sorted([id, n] for id, n in latest.items() if n is not None))
    check("reconcile agrees", [differs("events"), differs("latest")], [False, False])
    house.sql("ALTER TABLE events UPDATE text = 'other' WHERE id = 7 SETTINGS mutations_sync = 1")
    house.sql("INSERT INTO latest (id, n, _version, _deleted) VALUES (9999, 1, 1, 0)")
    check("reconcile finds a changed row, and one too many", [differs("events"), differs("latest")], [True, True])


def check_values():
    columns = "id Int32, small Nullable(UInt8), price Nullable(Decimal(5,2)), at Nullable(DateTime('UTC')), mood Nullable(Enum('a' = 1)), code Nullable(FixedString(2))"
    house.sql(f"CREATE TABLE narrow ({columns}) ENGINE = MergeTree ORDER BY id")
    good = {"small": 255, "price": 1.23, "at": "2026-01-02T03:04:05Z", "mood": "a", "code": "it"}
    bad = [{"small": 300}, {"small": -1}, {"price": 1.239}, {"price": 1000}, {"at": "2200-01-01T00:00:00Z"}, {"mood": "b"}, {"code": "ita"}, {"unknown": 1}]
    cluster.produce("narrow", [(None, json.dumps({"id": id} | row)) for id, row in enumerate([good, *bad])])
    sink("narrow", errors_tolerance="all")
    wait("the end of narrow", lambda: is_done("narrow"))
    check("values that fit arrive", rows("SELECT * FROM narrow"), [[0, 255, 1.23, "2026-01-02 03:04:05", "a", "it"]])
    causes = [dict(it.headers())["__connect.errors.exception.message"].decode() for it in cluster.read("connect-dlq.narrow")]
    check("the others are dead letters that name their column", [next(iter(row)) in cause for row, cause in zip(bad, causes, strict=True)], [True] * len(bad))
    check("a table that keeps repeats gets a warning", "non_replicated_deduplication_window" in worker.trace("narrow"))
    sink("strict", topics="narrow", exactlyOnce=True, errors_tolerance="all")
    check("and fails a sink that promised exactly once", "non_replicated_deduplication_window" in worker.wait_for("strict", "FAILED")[0]["trace"])


def check_replay():
    cluster.produce("replayed", [(None, json.dumps({"id": id})) for id in range(3)])
    sink("replayed", exactlyOnce=True, auto_create=True)
    wait("the rows", lambda: is_done("replayed"))
    cluster.run("connector", "stop", "replayed", "--connect-url", worker.url)
    house.sql("DELETE FROM replayed WHERE 1")
    worker.call("DELETE", "/connectors/replayed/offsets")
    worker.call("PUT", "/connectors/replayed/resume")
    wait("the replay", lambda: is_done("replayed"))
    check("a replay fills a table whose rows were deleted", rows("SELECT count() FROM replayed"), [[3]])


def check_sql():
    url = f"{house.url}/default"
    cluster.run("sql", "--wait", "-e", f"""
        CREATE SOURCE orders (id BIGINT, city TEXT, amount DECIMAL(10,2), at TIMESTAMP);
        CREATE MATERIALIZED VIEW totals AS SELECT city, sum(amount) AS total FROM orders GROUP BY city;
        CREATE SINK all_orders FROM orders WITH (connector = 'clickhouse', url = '{url}');
        CREATE SINK city_totals FROM totals WITH (connector = 'clickhouse', url = '{url}');
        INSERT INTO orders VALUES (1, 'Turin', 1.5, '2026-01-01T00:00:00Z'), (2, 'Turin', 2, NULL), (3, 'Lyon', 4, NULL);
        SELECT * FROM totals""")
    wait("both tables", lambda: len(rows("SELECT name FROM system.tables WHERE name IN ('all_orders', 'city_totals')")) == 2)
    wait("the totals", lambda: rows("SELECT city, total FROM city_totals FINAL ORDER BY city") == [["Lyon", 4], ["Turin", 3.5]])
    wait("the orders", lambda: rows("SELECT count() FROM all_orders") == [[3]])
    check("reconcile agrees with SQL's sinks", [differs("all_orders"), differs("city_totals")], [False, False])


def check_refusal():
    house.sql("CREATE TABLE days (day Date) ENGINE = MergeTree PARTITION BY day ORDER BY day")
    cluster.produce("days", [(None, json.dumps({"day": day})) for day in range(20_000, 20_120)])
    sink("capped", topics="days", clickhouseSettings="max_partitions_per_insert_block=100")
    check("an insert with too many partitions fails its task", "larger partitions" in worker.wait_for("capped", "FAILED")[0]["trace"])
    sink("days")
    wait("the backfill", lambda: is_done("days"), seconds=20)
    check("unless the sink may raise the limit", rows("SELECT count() FROM days"), [[120]])


def check_optional_fields():
    columns = "id Int32, status String, note String, mood Enum('a' = 1, 'b' = 2), base Int32 DEFAULT 5, n Nullable(Int32) DEFAULT base + id"
    house.sql(f"CREATE TABLE states ({columns}) ENGINE = ReplacingMergeTree ORDER BY id")
    sent = [{"id": 1, "status": "new", "note": "x", "mood": "b", "n": 0}, {"id": 1, "status": "paid"}, {"id": 2, "n": None}]
    cluster.produce("states", [(None, json.dumps(it)) for it in sent])
    sink("states")
    wait("the states", lambda: is_done("states"))
    check("rows keep their order and get their defaults", rows("SELECT * FROM states FINAL ORDER BY id"), [[1, "paid", "", "a", 5, 6], [2, "", "", "a", 5, None]])
    house.sql("CREATE TABLE derived (id Int32, next Int32 ALIAS id + 1, n Int32 DEFAULT next) ENGINE = MergeTree ORDER BY id")
    cluster.produce("derived", [(None, json.dumps(it)) for it in [{"id": 1, "n": 0}, {"id": 2}]])
    sink("derived")
    wait("the derived rows", lambda: is_done("derived"))
    check("a default may use an alias", rows("SELECT id, n FROM derived ORDER BY id"), [[1, 0], [2, 3]])


def check_deletes():
    keys = {
        "Int32": lambda n: -n,
        "String": lambda n: f"é'\"\\\n{n}",
        "UUID": lambda n: str(uuid.UUID(int=n)),
        "DateTime": lambda n: f"2026-01-01T00:00:0{n}Z",
    }
    clauses = ["TTL at + INTERVAL 1 YEAR", "PARTITION BY toYYYYMM(at)", "PARTITION BY toYYYYMM(day) TTL day + INTERVAL 1 YEAR", "PARTITION BY toYYYYMM(at)"]
    for at, ((kind, key), clause) in enumerate(zip(keys.items(), clauses, strict=True)):
        name, columns = f"aging{at}", f"id {kind}, part UInt8, n Int32, at DateTime, day Date MATERIALIZED toDate(at), _version UInt64, _deleted UInt8"
        fields = ["id", "part"][: 1 + at % 2]
        house.sql(f"CREATE TABLE {name} ({columns}) ENGINE = ReplacingMergeTree(_version, _deleted) ORDER BY ({', '.join(fields)}) {clause}")
        ids = [{field: {"id": key(n), "part": 1}[field] for field in fields} for n in range(4)]
        sink(name, insert_mode="upsert")
        # The deleted keys have rows in two partitions.
        for month, changed in [(1, range(4)), (2, [1, 2]), (None, [1, 2])]:
            cluster.produce(name, [(json.dumps(ids[n]), month and json.dumps(ids[n] | {"n": n, "at": f"2100-0{month}-01T00:00:00Z"})) for n in changed])
            wait(f"the changes of {name}", lambda name=name: is_done(name))
        check(f"reconcile agrees with {clause}", differs(name), False)
        house.sql(f"ALTER TABLE {name} MATERIALIZE TTL SETTINGS mutations_sync = 1" if "TTL" in clause else "SELECT 1")
        found = rows(f"SELECT n FROM {name} FINAL ORDER BY n SETTINGS do_not_merge_across_partitions_select_final = 1")
        check(f"rows with a key of {kind} stay deleted with {clause}", found, [[0], [3]])


def check_expired():
    house.sql("CREATE TABLE brief (at DateTime) ENGINE = MergeTree ORDER BY at TTL at + INTERVAL 1 DAY")
    cluster.produce("brief", [(None, json.dumps({"at": f"{year}-01-01T00:00:00Z"})) for year in [2001, 2100]])
    sink("brief")
    wait("the rows", lambda: is_done("brief"))
    house.sql("OPTIMIZE TABLE brief FINAL")
    check("reconcile can't tell after a TTL has removed a row", "can't tell" in cluster.refusal("reconcile", "brief", "--connect-url", worker.url))


def check_views():
    window = "SETTINGS non_replicated_deduplication_window = 100"
    house.sql(f"CREATE TABLE clicks (id Int32) ENGINE = MergeTree ORDER BY id {window}")
    house.sql("CREATE MATERIALIZED VIEW counts ENGINE = SummingMergeTree ORDER BY id AS SELECT id, count() AS n FROM clicks GROUP BY id")
    cluster.produce("clicks", [(None, json.dumps({"id": 1}))])
    sink("clicks", exactlyOnce=True)
    trace = worker.wait_for("clicks", "FAILED")[0]["trace"]
    house.sql(trace.split("or run: ")[1].split(";")[0])
    worker.call("POST", "/connectors/clicks/tasks/0/restart")
    wait("the click", lambda: rows("SELECT sum(n) FROM counts") == [[1]])
    check("a view without a window fails the sink, and the remedy works", rows("SELECT count() FROM clicks"), [[1]])


for scenario in [check_values, check_refusal, check_optional_fields, check_deletes, check_expired, check_views, check_replay, check_sql, check_kills]:
    if scenario.__name__.removeprefix("check_") in sys.argv[1:] or not sys.argv[1:]:
        scenario()
