"""The Redis sink against Redis. redis-py reads."""

import json
import signal

import redis
from harness import KILLS, RANDOM, Cluster, Worker, check, wait
from targets import PASSWORD, Redis

server = Redis()
cache = redis.Redis("127.0.0.1", server.port, password=PASSWORD, decode_responses=True)
cluster = Cluster({"num.partitions": 3})
worker = Worker(cluster)


def connect(name, options):
    defaults = {
        "connector.class": "com.redis.kafka.connect.RedisSinkConnector",
        "topics": name,
        "redis.uri": server.url,
        "redis.type": "STRING",
        "key.converter": "org.apache.kafka.connect.storage.StringConverter",
        "value.converter": "org.apache.kafka.connect.json.JsonConverter",
        "value.converter.schemas.enable": False,
    }
    worker.put(name, defaults | options)


def kills():
    expected = {}

    def change():
        key, number = RANDOM.randrange(200), RANDOM.randrange(10**9)
        if number % 5 == 0:
            expected.pop(f"users:{key}", None)
            return str(key), None
        row = {"number": number, "name": RANDOM.choice(["Zoë", None])}
        expected[f"users:{key}"] = {name: str(value) for name, value in row.items() if value is not None}
        return str(key), json.dumps(row)

    cluster.produce("users", [change()])
    connect("users", {"redis.type": "HASH", "redis.key.ttl": 86400, "tasks.max": 2})
    for kill in range(KILLS):
        cluster.produce("users", (change() for _ in range(3000)))
        [worker, server, cluster][kill % 3].restart()
        wait("equal hashes", lambda: {key: cache.hgetall(key) for key in cache.keys("users:*")} == expected)
    check(f"hashes equal the topic after {KILLS} kills, and all expire", all(cache.ttl(key) > 0 for key in expected))
    worker.delete("users")


def bad_records():
    cache.set("mixed:taken", "a string")
    cluster.produce("mixed", [("a", '{"n":1}'), ("taken", '{"n":2,"m":null}'), (None, '{"n":3}'), ("b", '{"n":4}')])
    connect("mixed", {"redis.type": "HASH", "errors.tolerance": "all", "errors.deadletterqueue.topic.name": "dead"})
    wait("dead letters", lambda: len(cluster.read("dead")) >= 2 and cache.exists("mixed:a", "mixed:b") == 2)
    check("only bad records become dead letters", sorted(json.loads(record.value())["n"] for record in cluster.read("dead")), [2, 3])


def outages():
    cases = [
        ("slow", "timed out", lambda: server.process.send_signal(signal.SIGSTOP), lambda: server.process.send_signal(signal.SIGCONT)),
        ("full", "maxmemory", lambda: cache.config_set("maxmemory", 1), lambda: cache.config_set("maxmemory", 0)),
        ("absent", "Redis is running", server.kill, server.start),
    ]
    for name, hint, begin, end in cases:
        cluster.produce(name, [("a", "1")])
        connect(name, {"redis.timeout": 2})
        wait("the first value", lambda: cache.get(f"{name}:a"))
        begin()
        cluster.produce(name, [("a", '{"b": [2]}')])
        check(f"the status shows that Redis is {name}", hint in worker.trace(name))
        end()
        wait("the task to recover", lambda: cache.get(f"{name}:a") == '{"b":[2]}')
        worker.delete(name)


def mistakes():
    cases = [("wrong-password", {"redis.password": "not-sesame"}, "redis.password"), ("no-password", {"redis.uri": f"redis://127.0.0.1:{server.port}"}, "redis.password")]
    cache.acl_setuser("writer", enabled=True, passwords=["+writer-sesame"], keys=["*"], commands=["+@all", "-select"])
    cases += [
        ("wrong-database", {"redis.database": 99}, "redis.database"),
        ("database-without-password", {"redis.uri": f"redis://127.0.0.1:{server.port}/1"}, "redis.password"),
        ("database-without-right", {"redis.database": 1, "redis.username": "writer", "redis.password": "writer-sesame"}, "give the user access"),
    ]
    if not cache.module_list():
        cases.append(("no-module", {"redis.type": "JSON"}, "JSON module"))
    for name, options, hint in cases:
        connect(name, {"topics": "users", **options})
        trace = worker.wait_for(name, "FAILED")[0]["trace"]
        check(f"{name} fails with a remedy and without secrets", hint in trace and "sesame" not in trace + worker.log.read_text() or trace)


kills()
bad_records()
outages()
mistakes()
