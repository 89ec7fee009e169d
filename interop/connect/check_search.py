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


def summary(name, records):
    """The summary once the sink has handled so many records."""

    def counted():
        found = worker.call("GET", f"/connectors/{name}/summary")
        return found.get("written", 0) + found.get("dropped", 0) + found.get("bad_records", 0) == records and found

    found = wait(f"{records} records in the summary", counted)
    return {count: found[count] for count in ["written", "dropped", "bad_records"]}


def warns(name, text):
    return wait(f"the warning of {name}", lambda: text in worker.tasks(name)[0].get("trace", "")) and worker.tasks(name)[0]["state"] == "RUNNING"


def other_writers():
    for _ in range(5):
        call("PUT", "seeded/_doc/a?refresh", {"n": -1})
    cluster.produce("seeded", [("a", json.dumps({"n": n})) for n in range(3)])
    connect("seeded", {})
    check("records that meet a higher version aren't written", summary("seeded", 3), {"written": 0, "dropped": 3, "bad_records": 0})
    check("the status names the document", warns("seeded", '"a", with a higher version'))
    cluster.produce("seeded", [("a", json.dumps({"n": n})) for n in range(3, 6)])
    expect("a record replaces a document of the same version", "seeded", {"a": {"n": 5}})
    check("the status says that the index had documents", warns("seeded", "had documents before"))
    worker.delete("seeded")


def rollover():
    call("PUT", "rolled-000001", {"aliases": {"rolled": {"is_write_index": True}}})
    cluster.produce("rolled", [("a", '{"n":1}'), ("b", '{"n":1}')])
    connect("rolled", {})
    summary("rolled", 2)
    check("an alias of one index gives no warning", worker.wait_for("rolled")[0].get("trace"), None)
    call("POST", "rolled/_rollover")
    cluster.produce("rolled", [("a", None), ("b", '{"n":2}')])
    check("the status warns after a rollover", warns("rolled", "several indexes"))
    worker.delete("rolled")


def broken_indexes():
    def point_alias(is_write_index):
        call("POST", "_aliases", {"actions": [{"add": {"index": "real", "alias": "unwritable", "is_write_index": is_write_index}}]})

    call("PUT", "real")
    point_alias(False)
    call("PUT", "piped", {"settings": {"index.default_pipeline": "missing"}})
    cases = [
        ("unwritable", "write index", lambda: point_alias(True)),
        ("piped", "index.default_pipeline", lambda: call("PUT", "piped/_settings", {"index.default_pipeline": None})),
    ]
    for name, hint, repair in cases:
        cluster.produce(name, [("a", '{"n":1}'), ("a", '{"n":"x"}'), ("a", "[]")])
        connect(name, {"behavior.on.malformed.documents": "ignore", "drop.invalid.message": True})
        check(f"the status shows why {name} is broken", hint in worker.trace(name))
        repair()
        expect("no record is lost to the index", name, {"a": {"n": 1}})
        check("dropped documents aren't written", summary(name, 3), {"written": 1, "dropped": 2, "bad_records": 0})
        worker.delete(name)

    call("PUT", "routed", {"mappings": {"_routing": {"required": True}}})
    call("PUT", "_index_template/streamed", {"index_patterns": ["streamed"], "data_stream": {}})
    call("PUT", "_data_stream/streamed")
    call("PUT", "sourceless", {"mappings": {"_source": {"enabled": False}}})
    for name, hint, method in [("routed", "require routing", "insert"), ("streamed", "data streams aren't", "insert"), ("sourceless", "stores _source", "upsert")]:
        cluster.produce(name, [("a", '{"n":1}'), ("a", '{"n":2}')])
        connect(name, {"behavior.on.malformed.documents": "ignore", "write.method": method})
        trace = worker.wait_for(name, "FAILED")[0]["trace"]
        check(f"the index {name} fails the task", hint in trace or trace)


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
other_writers()
rollover()
broken_indexes()
full_disk()
mapping_and_new_topic()
absent_cluster()
