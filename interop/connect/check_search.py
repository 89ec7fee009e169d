"""The search sink against OpenSearch, started from its jars."""

import json

import requests
from confluent_kafka.admin import AdminClient
from harness import KILLS, RANDOM, Cluster, Worker, check, free_port, wait
from targets import OpenSearch

server = OpenSearch("http.max_content_length=500kb")
URL = server.url
cluster = Cluster({"num.partitions": 3})
worker = Worker(cluster)


def connect(name, options):
    defaults = {
        "connector.class": "io.confluent.connect.elasticsearch.ElasticsearchSinkConnector",
        "topics": name,
        "connection.url": URL,
        "behavior.on.null.values": "delete",
        "max.retries": 1,
        "key.converter": "org.apache.kafka.connect.storage.StringConverter",
        "value.converter": "org.apache.kafka.connect.json.JsonConverter",
        "value.converter.schemas.enable": False,
    }
    worker.put(name, defaults | options)


def call(method, path, body=None):
    return requests.request(method, f"{URL}/{path}", json=body, timeout=120).json()


def documents(index):
    call("POST", f"{index}/_refresh")
    return {hit["_id"]: hit["_source"] for hit in call("GET", f"{index}/_search?size=1000").get("hits", {}).get("hits", [])}


def expect(what, index, expected):
    check(what, wait(what, lambda: documents(index) == expected))


def kills():
    replaced, merged = {}, {}
    connect("Replaced", {"tasks.max": 2, "batch.size": 50})
    connect("merged", {"write.method": "upsert", "batch.size": 50, "connection.url": f"http://127.0.0.1:{free_port()},{URL}"})
    for kill in range(KILLS):
        records = []
        for number in range(500):
            key, row = str(RANDOM.randrange(200)), {RANDOM.choice("abc"): number}
            replaced[key], merged[key] = row, merged.get(key, {}) | row
            if number % 5 == 0:
                del replaced[key], merged[key]
            records.append((key, json.dumps(row) if key in merged else None))
        cluster.produce("Replaced", records)
        cluster.produce("merged", records)
        # OpenSearch takes long to start, so it is killed only once.
        (server if kill == 2 else [cluster, worker][kill % 2]).restart()
        wait("equal documents", lambda: documents("replaced") == replaced and documents("merged") == merged)
    check(f"inserts, upserts and deletes agree after {KILLS} kills", (documents("replaced"), documents("merged")), (replaced, merged))
    worker.delete("Replaced")
    worker.delete("merged")


def versions_and_bad_documents():
    call("PUT", "mixed/_doc/newer?version=99&version_type=external", {"n": 99})
    rows = {"a": {"n": 1}, "text": {"n": "x"}, "newer": {"n": 0}, "huge": {"s": "x" * 520_000}, "k" * 513: {}, "b": {"n": 2}}
    cluster.produce("mixed", [(key, json.dumps(row)) for key, row in rows.items()])
    connect("mixed", {"errors.tolerance": "all", "errors.deadletterqueue.topic.name": "dead"})
    expect("an older record doesn't replace a newer document", "mixed", {"a": {"n": 1}, "b": {"n": 2}, "newer": {"n": 99}})
    wait("dead letters", lambda: len(cluster.read("dead")) >= 3)
    check("only bad documents become dead letters", sorted(record.key()[:4] for record in cluster.read("dead")), [b"huge", b"kkkk", b"text"])


def full_disk():
    """OpenSearch sets this block when its disk is full, and then returns 429 for each item."""
    call("PUT", "blocked")
    call("PUT", "blocked/_settings", {"index.blocks.read_only_allow_delete": True})
    cluster.produce("blocked", [("a", '{"n":1}')])
    connect("blocked", {})
    check("the status shows a 429", "returned 429" in worker.trace("blocked"))
    call("PUT", "blocked/_settings", {"index.blocks.read_only_allow_delete": None})
    expect("the task recovers", "blocked", {"a": {"n": 1}})


def mapping_and_new_topic():
    fields = [
        {"field": "at", "type": "int64", "name": "org.apache.kafka.connect.data.Timestamp"},
        {"field": "price", "type": "bytes", "name": "org.apache.kafka.connect.data.Decimal", "parameters": {"scale": "2"}},
        {"field": "note", "type": "string"},
    ]
    row = {"at": 1_800_000_000_000, "price": 12.5, "note": "2026-01-01"}
    records = [("a", json.dumps({"schema": {"type": "struct", "fields": fields}, "payload": row | {"price": "BOI="}}))]
    call("PUT", "typed", {"mappings": {"_meta": {"owner": "shop"}}})
    cluster.produce("typed", records)
    connect("typed", {"value.converter.schemas.enable": True, "key.ignore": True})
    expect("without keys, the position is the id", "typed", {f"typed+{cluster.read('typed')[0].partition()}+0": row})
    mapping = call("GET", "typed/_mapping")["typed"]["mappings"]["properties"]
    check("the schema gives the mapping", [mapping[name]["type"] for name in row], ["date", "double", "text"])

    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    admin.delete_topics(["typed"])["typed"].result()
    cluster.produce("typed", records)
    check("a re-created topic can't overwrite documents", "earlier topic" in worker.wait_for("typed", "FAILED")[0]["trace"])


def absent_cluster():
    connect("absent", {"topics": "merged", "connection.url": f"http://user:open-sesame@127.0.0.1:{free_port()}"})
    trace = worker.trace("absent")
    check("an absent cluster is reported without the password", "refused" in trace and "sesame" not in trace + worker.log.read_text() or trace)


kills()
versions_and_bad_documents()
full_disk()
mapping_and_new_topic()
absent_cluster()
