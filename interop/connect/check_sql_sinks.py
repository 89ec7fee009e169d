"""CREATE SINK to Redis, OpenSearch, S3 and a REST catalogue, with updates, deletions and kills. Their own clients read the rows."""

import io
import json
import os
from datetime import date, datetime, timedelta
from decimal import Decimal, getcontext

import fastavro
import pyarrow.parquet
import redis
import requests
from harness import KILLS, RANDOM, Cluster, Worker, check, wait
from pyiceberg.catalog.rest import RestCatalog
from targets import PASSWORD, IcebergRest, Moto, OpenSearch, Redis

getcontext().prec = 50
os.environ["MAINSTEM_SECRET"] = PASSWORD
SECRET = "${env:MAINSTEM_SECRET}"
ROUND, FLUSH_SIZE = 200, 50
TYPES = {"id": int, "shop": str, "n": int, "x": float, "price": Decimal, "at": datetime, "day": date, "ok": bool}

moto, cache_server, search = Moto(), Redis(), OpenSearch()
rest = IcebergRest(moto)
catalog = RestCatalog("rest", uri=rest.url, **rest.s3, **rest.KEYS)
cache = redis.Redis("127.0.0.1", cache_server.port, password=PASSWORD, decode_responses=True)
cluster = Cluster()
worker = Worker(cluster)
table, history = {}, []


def sink(name, source, options, run=cluster.run):
    written = ", ".join(f"'{option}' = '{value}'" for option, value in options.items())
    return run("sql", "-e", f"CREATE SINK {name} FROM {source} WITH ({written})")


def change():
    key = RANDOM.randrange(60)
    if RANDOM.randrange(5) == 0:
        table.pop(key, None)
        history.append(dict.fromkeys(TYPES) | {"id": key, "_deleted": True})
        return str(key), None
    row = {
        "shop": RANDOM.choice(["north", "Zoë & \"Co\" 😀", "", f"shop {key}"]),
        "n": RANDOM.choice([-(2**63), 2**63 - 1, 2**53 + 1]),
        "x": RANDOM.choice([0.1, 5e-324, 1.7976931348623157e308]),
        "price": Decimal(RANDOM.choice([1, 1 - 10**38, RANDOM.randrange(10**38)])).scaleb(-9),
        "at": datetime(1969, 12, 31) + timedelta(microseconds=RANDOM.randrange(10**16)),
        "day": date(1900, 1, 1) + timedelta(days=RANDOM.randrange(10**5)),
        "ok": RANDOM.random() < 0.5,
    }
    table[key] = row = {"id": key} | {name: None if name != "shop" and RANDOM.randrange(4) == 0 else value for name, value in row.items()}
    history.append(row | {"_deleted": False})
    return str(key), json.dumps(row, default=lambda value: f"{value:f}" if isinstance(value, Decimal) else value.isoformat())


def typed(row):
    """Parses the columns that a target has as text."""
    parse = {datetime: lambda text: datetime.fromisoformat(text.removesuffix("Z")), date: date.fromisoformat, bool: json.loads}
    row = {name: row.get(name) for name in TYPES}
    is_text = lambda name: isinstance(row[name], str | Decimal)
    return {name: parse.get(kind, kind)(row[name]) if is_text(name) else row[name] for name, kind in TYPES.items()}


def documents(index):
    requests.post(f"{search.url}/{index}/_refresh", timeout=120)
    found = requests.get(f"{search.url}/{index}/_search?size=1000", timeout=120).json(parse_float=Decimal)
    return {hit["_id"]: hit["_source"] for hit in found.get("hits", {}).get("hits", [])}


def files(directory, read):
    found = moto.client.list_objects_v2(Bucket="lake", Prefix=f"{directory}/").get("Contents", [])
    return [row for file in found for row in read(io.BytesIO(moto.client.get_object(Bucket="lake", Key=file["Key"])["Body"].read()))]


def check_history(what, read, may_repeat=False):
    def complete():
        rows = read()
        return len({row["_offset"] for row in rows}) == len(history) and rows

    rows = sorted(wait(what, complete, pause=1), key=lambda row: row["_offset"])
    if may_repeat:
        rows = {row["_offset"]: row for row in rows}.values()
    check(f"{what} has every change", [typed(row) | {"_deleted": row["_deleted"]} for row in rows], history)


def check_copies(when):
    def in_redis():
        return {int(key.removeprefix("cached:")): typed(cache.hgetall(key)) for key in cache.keys("cached:*")}

    check(f"Redis equals the table {when}", wait("Redis", lambda: in_redis() == table, pause=1))
    check(f"the index equals the table {when}", wait("the index", lambda: {int(key): typed(row) for key, row in documents("found").items()} == table, pause=1))
    shops = [row["shop"] for row in table.values()]
    counts = {f"shops:{shop}": {"shop": shop, "orders": str(shops.count(shop))} for shop in shops}
    check(f"Redis equals the view {when}", wait("the view", lambda: {key: cache.hgetall(key) for key in cache.keys("shops:*")} == counts, pause=1))


cluster.run("topic", "create", "orders", "--partitions", 1)
columns = "id INT PRIMARY KEY, shop TEXT, n BIGINT, x DOUBLE, price DECIMAL(38, 9), at TIMESTAMP, day DATE, ok BOOLEAN"
cluster.run("sql", "-e", f"CREATE TABLE orders ({columns}); CREATE MATERIALIZED VIEW per_shop AS SELECT shop, count(*) AS orders FROM orders GROUP BY shop")
to_redis = {"connector": "redis", "url": f"redis://:{SECRET}@127.0.0.1:{cache_server.port}"}
to_s3 = {"connector": "s3", "url": moto.url, "bucket": "lake", "s3.region": "us-east-1", "aws.access.key.id": "id", "aws.secret.access.key": SECRET}
access = {f"iceberg.catalog.{name}": value for name, value in (rest.s3 | rest.KEYS | {"s3.secret-access-key": SECRET}).items()}
to_rest = {"connector": "iceberg", "url": rest.url, "table": "shop.orders", "mode": "append", "commit.interval.ms": 300} | access
sink("cached", "orders", to_redis)
sink("shops", "per_shop", to_redis)
sink("found", "orders", {"connector": "elasticsearch", "url": search.url})
sink("counted", "orders", to_s3 | {"flush.size": FLUSH_SIZE})
sink("lines", "orders", to_s3 | {"format": "json", "commit.interval.ms": 300})
sink("blocks", "orders", to_s3 | {"format": "avro", "flush.size": FLUSH_SIZE})
sink("house", "orders", to_rest)

for kill in range(KILLS):
    # Each kill finds files that aren't full.
    cluster.produce("orders", [change() for _ in range(ROUND + 7)])
    wait("uploads", lambda: len(moto.client.list_objects_v2(Bucket="lake", Prefix="counted/").get("Contents", [])) >= len(history) // FLUSH_SIZE - 1)
    [cluster, worker, cache_server][kill % 3].restart()
cluster.produce("orders", [change() for _ in range(FLUSH_SIZE - len(history) % FLUSH_SIZE)])
check_copies(f"after {KILLS} kills")
check_history("Parquet", lambda: files("counted", lambda file: pyarrow.parquet.ParquetFile(file).read().to_pylist()))
check_history("Avro", lambda: files("blocks", fastavro.reader))
check_history("JSON", lambda: files("lines", lambda file: [json.loads(line, parse_float=Decimal) for line in file]), may_repeat=True)
check_history("Iceberg", lambda: catalog.load_table("shop.orders").scan().to_arrow().to_pylist() if catalog.table_exists("shop.orders") else [])
fields = requests.get(f"{search.url}/found/_mapping", timeout=120).json()["found"]["mappings"]["properties"]
check("the index knows times", [fields["at"]["type"], fields["day"]["type"]], ["date", "date"])

# A sink that was dropped has left its rows. With the same name, the lake has its position.
for name, new_name, options, place in [
    ("cached", "cached", to_redis, "cached:*"),
    ("found", "found", {"connector": "elasticsearch", "url": search.url}, "the index found"),
    ("lines", "lines", to_s3 | {"format": "json"}, "s3://lake/lines/"),
    ("house", "home", to_rest, "the table shop.orders"),
]:
    cluster.run("sql", "-e", f"DROP SINK {name}")
    said = sink(new_name, "orders", options, cluster.refusal)
    check(f"a new sink names the rows in {place}", (place in said and "has rows already" in said) or said)
    sink(name, "orders", options if name == "house" else options | {"existing.rows": "keep"})

# Keys move to partitions with lower offsets.
cluster.run("topic", "alter", "orders", "--partitions", 3)
cluster.produce("orders", [change() for _ in range(ROUND)])
check_copies("with more partitions")

cache.set("cached:1000", "a string")
cluster.produce("orders", [("1000", '{"id": 1000, "shop": "north"}')])
letters = wait("a dead letter", lambda: cluster.read("dlq.cached"), pause=1)
check("a row that Redis refuses is a dead letter", [letter.key() for letter in letters], [b"1000"])
