"""Upserts into one Iceberg table, for `COMMITS` commits. Its files and metadata must stay within bounds that don't depend on that number."""

import json
import os
import statistics
import time
from pathlib import Path

import lake
from confluent_kafka import Producer
from harness import DIR, RANDOM, Cluster, Worker, check, wait

COMMITS = int(os.environ.get("COMMITS", "1000"))
KEYS = 10_000
# A table keeps up to 200 snapshots. Each has a list, two manifests, a data file and a delete file. There are also 100 metadata files.
FILES_MAX, LIVE_FILES_MAX, METADATA_KIB_MAX = 1400, 90, 256

cluster = Cluster({"num.partitions": 1})
worker = Worker(cluster)
catalog = lake.catalog(DIR / "lake")
folder = DIR / "lake/shop/orders"
producer = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True, "linger.ms": 0})
versions = dict.fromkeys(range(KEYS), 0)
cluster.produce("orders", [(None, json.dumps({"id": key, "version": 0})) for key in versions])
worker.put("orders", lake.upserts("orders") | {"iceberg.catalog.warehouse": f"{DIR}/lake", "iceberg.control.commit.interval-ms": 0})
wait("the first commit", lambda: lake.count(catalog, "shop.orders"))


def change() -> None:
    """Makes fewer commits than the table keeps snapshots, so that all can be counted."""
    for _ in range(60):
        key = RANDOM.randrange(KEYS)
        versions[key] += 1
        producer.produce("orders", json.dumps({"id": key, "version": versions[key]}))
        producer.poll(0)
        time.sleep(0.01)


def usage() -> tuple[float, int]:
    """The worker's CPU time in ms, and its memory in MiB."""
    fields = Path(f"/proc/{worker.process.pid}/stat").read_text().rpartition(")")[2].split()
    return 1000 * (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK"), int(fields[21]) * os.sysconf("SC_PAGE_SIZE") >> 20


def is_equal() -> bool:
    rows = catalog.load_table("shop.orders").scan().to_arrow().to_pylist()
    return sorted((row["id"], row["version"]) for row in rows) == sorted(versions.items())


print("| commits | median ms between commits | CPU ms per commit | memory, MiB | files on disk | live files | metadata, KiB |")
commits, sequence, peaks = 0, 0, []
for tenth in range(1, 11):
    times: list[int] = []
    samples, cpu = [], usage()[0]
    while commits + len(times) < COMMITS * tenth // 10 or len(times) < 2:
        change()
        assert not any("trace" in task for task in worker.tasks("orders")), worker.tasks("orders")
        # The newest file may be incomplete. Asking the catalogue would make commits wait.
        text = sorted(folder.glob("metadata/*.json"), key=lambda file: int(file.name.partition("-")[0]))[-2].read_bytes()
        if new := [it for it in json.loads(text).get("snapshots", []) if it["sequence-number"] > sequence]:
            sequence, summary = new[-1]["sequence-number"], new[-1]["summary"]
            times += [it["timestamp-ms"] for it in new if it["summary"]["operation"] != "replace"]
            stored = sum(len(files) for _, _, files in os.walk(folder))
            samples.append((stored, int(summary["total-data-files"]) + int(summary["total-delete-files"]), len(text) >> 10))
    commits += len(times)
    peaks.append([max(column) for column in zip(*samples, strict=True)])
    pause = statistics.median(times[at] - times[at - 1] for at in range(1, len(times)))
    print("|", " | ".join(map(str, [commits, round(pause), round((usage()[0] - cpu) / len(times), 1), usage()[1], *peaks[-1]])), "|", flush=True)

assert producer.flush(120) == 0
for at, (what, limit) in enumerate([("files on disk", FILES_MAX), ("live files", LIVE_FILES_MAX), ("KiB of metadata", METADATA_KIB_MAX)]):
    check(f"there are never more than {limit} {what}", [peak[at] for peak in peaks if peak[at] > limit], [])
check(f"PyIceberg reads the last row of each key after {commits} commits", wait("the last rows", is_equal, pause=1))
