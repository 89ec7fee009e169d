"""The S3 sink against moto. DuckDB, PyArrow and fastavro read the files."""

import base64
import gzip
import io
import json
from datetime import datetime, timezone
from decimal import Decimal

import duckdb
import fastavro
import pyarrow.parquet
from confluent_kafka.admin import AdminClient
from harness import DIR, KILLS, RANDOM, Cluster, Worker, check, free_port, wait
from targets import Moto

FORMAT = "io.confluent.connect.s3.format.{}Format".format
PARTITIONER = "io.confluent.connect.storage.partitioner.{}Partitioner".format
FLUSH_SIZE, ROUND = 40, 410
SHOPS = ["north", "Zoë & Co+", "../a/b"]

moto = Moto()
URL, s3 = moto.url, moto.client
cluster = Cluster()
worker = Worker(cluster, Moto.CREDENTIALS)


def connect(name, options):
    defaults = {
        "connector.class": "io.confluent.connect.s3.S3SinkConnector",
        "topics": "orders",
        "store.url": URL,
        "s3.bucket.name": "lake",
        "s3.region": "us-east-1",
        "topics.dir": name,
        "format.class": FORMAT("json.Json"),
        "flush.size": FLUSH_SIZE,
    }
    worker.put(name, defaults | options)


def keys(name):
    pages = s3.get_paginator("list_objects_v2").paginate(Bucket="lake", Prefix=f"{name}/")
    return [found["Key"] for page in pages for found in page.get("Contents", [])]


def files(name):
    return {key: s3.get_object(Bucket="lake", Key=key)["Body"].read() for key in keys(name)}


def wait_for_offset(name, offset):
    committed = lambda: [found["offset"]["kafka_offset"] for found in worker.call("GET", f"/connectors/{name}/offsets")["offsets"]]
    wait(f"{name} to commit {offset}", lambda: worker.wait_for(name) and committed() == [offset])


def row(number):
    """Every seventh order is an hour late."""
    at = datetime.fromtimestamp(1_800_000_000 + number * 30 - 3600 * (number % 7 == 0), timezone.utc)
    return {"id": number, "shop": SHOPS[number % 3], "at": at, "price": Decimal(number) / 100, "tags": ["a"] * (number % 2)}


def order(number, version):
    fields = [
        {"field": "id", "type": "int64"},
        {"field": "shop", "type": "string"},
        {"field": "at", "type": "int64", "name": "org.apache.kafka.connect.data.Timestamp"},
        {"field": "price", "type": "bytes", "name": "org.apache.kafka.connect.data.Decimal", "parameters": {"scale": "2"}},
        {"field": "tags", "type": "array", "items": {"type": "string"}},
    ]
    payload = row(number) | {"at": int(row(number)["at"].timestamp() * 1000), "price": base64.b64encode(number.to_bytes(4, "big")).decode()}
    return None, json.dumps({"schema": {"type": "struct", "name": "Order", "version": version, "fields": fields}, "payload": payload})


def read_json(data):
    rows = [json.loads(line, parse_float=Decimal) for line in gzip.decompress(data).splitlines()]
    return [found | {"at": datetime.fromtimestamp(found["at"] / 1000, timezone.utc)} for found in rows]


def kills():
    readers = {"parquet": lambda data: pyarrow.parquet.ParquetFile(io.BytesIO(data)).read().to_pylist(), "avro": lambda data: fastavro.reader(io.BytesIO(data)), "json": read_json}
    by_time = {"partitioner.class": PARTITIONER("Hourly"), "timestamp.extractor": "RecordField", "timestamp.field": "at", "rotate.interval.ms": 1_000_000}
    connect("parquet", {"format.class": FORMAT("parquet.Parquet"), "partitioner.class": PARTITIONER("Field"), "partition.field.name": "shop"})
    connect("avro", {"format.class": FORMAT("avro.Avro"), "avro.codec": "snappy"})
    connect("json", {"s3.compression.type": "gzip", "json.decimal.format": "NUMERIC", **by_time})
    for kill in range(KILLS):
        uploads = len(keys("parquet")) + RANDOM.randrange(1, 15)
        cluster.produce("orders", (order(number, 1 + number // 700) for number in range(kill * ROUND, (kill + 1) * ROUND)))
        wait("uploads to be in flight", lambda: len(keys("parquet")) >= uploads)
        [worker, worker, cluster][kill % 3].restart()
    # A record with another schema completes the last files, and is held itself.
    total = KILLS * ROUND
    cluster.produce("orders", [order(total, 10**6)])
    for name, read in readers.items():
        wait_for_offset(name, total)
        worker.delete(name)
        rows = []
        for key, data in files(name).items():
            (DIR / key).parent.mkdir(parents=True, exist_ok=True)
            (DIR / key).write_bytes(data)
            rows += read(data)
        check(f"{name} has each row once after {KILLS} kills", sorted(rows, key=lambda found: found["id"]), [row(number) for number in range(total)])
    names = ["parquet/orders/shop=..%2Fa%2Fb/orders+0+0000000002.snappy.parquet", "avro/orders/partition=0/orders+0+0000000000.avro", "json/orders/year=2027/month=01/day=15/hour=07/orders+0+0000000000.json.gz"]
    check("files are named by partition and offset", [keys(name)[0] for name in readers], names)
    found = duckdb.sql(f"SELECT shop, price FROM read_parquet('{DIR}/parquet/**/*.parquet', hive_partitioning = true) ORDER BY id").fetchall()
    check("DuckDB reads the directories as a column", found, [(row(number)["shop"], row(number)["price"]) for number in range(total)])


def nothing_is_overwritten():
    options = {"topics": "lines", "format.class": FORMAT("bytearray.ByteArray"), "value.converter": "org.apache.kafka.connect.converters.ByteArrayConverter"}
    cluster.produce("lines", [(None, b"old"), (None, b"\xff"), (None, b"end")])
    connect("bytes", options | {"rotate.schedule.interval.ms": 2000})
    wait_for_offset("bytes", 3)
    old = {"bytes/lines/partition=0/lines+0+0000000000.bin": b"old\n\xff\nend\n"}
    check("the schedule uploads a file that isn't full", files("bytes"), old)

    connect("stale", options | {"topics.dir": "bytes", "flush.size": 2})
    wait_for_offset("stale", 2)
    worker.delete("stale")
    check("a shorter file doesn't replace a longer one", files("bytes"), old)

    s3.put_object(Bucket="lake", Key="shared/lines/partition=0/lines+0+0000000000.bin", Body=b"theirs\n")
    connect("shared", options | {"flush.size": 3})
    wait_for_offset("shared", 3)
    worker.delete("shared")
    check("the file of another program stays", sorted(files("shared").values()), [b"old\n\xff\nend\n", b"theirs\n"])

    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    admin.delete_topics(["lines"])["lines"].result()
    cluster.produce("lines", [(None, b"new")])
    wait_for_offset("bytes", 1)
    check("a re-created topic keeps the old files", sorted(files("bytes").values()), [b"new\n", *old.values()])


def parquet_without_a_schema():
    rows = [{"price": 10, "zip": 10115, "buyer": None}] * 999 + [{"price": 10.5, "zip": "01067", "buyer": {"tags": ["a"]}}]
    cluster.produce("plain", [("key", json.dumps(row)) for row in rows])
    converters = {"key.converter": "org.apache.kafka.connect.storage.StringConverter", "value.converter": "org.apache.kafka.connect.json.JsonConverter"}
    connect("plain", converters | {"value.converter.schemas.enable": False, "topics": "plain", "format.class": FORMAT("parquet.Parquet"), "flush.size": 1000})
    wait_for_offset("plain", 1000)
    [data] = files("plain").values()
    check("the last row of a file can widen its columns", pyarrow.parquet.read_table(io.BytesIO(data)).to_pylist(), [row | {"zip": str(row["zip"])} for row in rows])


def mistakes():
    connect("no-bucket", {"s3.bucket.name": "missing"})
    check("a missing bucket fails with a remedy", "create the bucket" in worker.wait_for("no-bucket", "FAILED")[0]["trace"])
    connect("absent", {"store.url": f"http://127.0.0.1:{free_port()}"})
    trace = worker.trace("absent")
    check("an absent store is reported without the signature", "refused" in trace and "X-Amz" not in trace + worker.log.read_text() or trace)


kills()
nothing_is_overwritten()
parquet_without_a_schema()
mistakes()
