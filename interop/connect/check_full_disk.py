"""The disk of SQLite and Iceberg fills up at each step of a commit. Each row must arrive once."""

import json
import os
import shutil
import sqlite3
import subprocess
import sys
from pathlib import Path

import lake
from harness import DIR, Cluster, Worker, check, wait

DISK = DIR / "disk"
DISK.mkdir()
# Only the worker sees this file system, and it ends with the worker.
ON_SMALL_DISK = ["unshare", "--map-root-user", "--mount", "sh", "-c", f'mount -t tmpfs -o size=4m disk {DISK} && exec "$@"', "sh"]
if not shutil.which("unshare") or subprocess.run([*ON_SMALL_DISK, "true"]).returncode:
    sys.exit("this check needs a private mount, and this machine doesn't allow one")

SINKS = {
    "jdbc-sink": {"connection.url": f"jdbc:sqlite:{DISK}/copy.db", "auto.create": True},
    "iceberg-sink": {"iceberg.catalog.warehouse": str(DISK), "iceberg.tables": "shop.ids", "iceberg.tables.auto-create-enabled": True, "iceberg.control.commit.interval-ms": 0},
}
cluster = Cluster()
worker = Worker(cluster)
worker.command = ON_SMALL_DISK + worker.command
worker.restart()
inside = Path(f"/proc/{worker.process.pid}/root{DISK}")
ids = []


def send():
    ids.append(len(ids))
    cluster.produce("ids", [(None, json.dumps({"id": ids[-1]}))])


def has_all(name):
    assert all(task["state"] != "FAILED" for task in worker.tasks(name)), worker.tasks(name)
    return [found["offset"]["kafka_offset"] for found in worker.call("GET", f"/connectors/{name}/offsets")["offsets"]] == [len(ids)]


def problem(name):
    return "".join(task.get("trace", "") for task in worker.tasks(name))


send()
for name, options in SINKS.items():
    plain = {"value.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable": False}
    worker.put(name, {"connector.class": name, "topics": "ids", "errors.tolerance": "all"} | plain | options)
# With each page more, a later write of the commit fails.
for pages in range(16):
    wait("the sinks to recover", lambda: all(has_all(name) and not problem(name) for name in SINKS))
    (inside / "filler").write_bytes(bytes(shutil.disk_usage(inside).free - pages * 4096))
    send()
    wait("the commits", lambda: all(has_all(name) or problem(name) for name in SINKS))
    if pages == 0:
        check("SQLite's status names the full disk", "disk" in worker.trace("jdbc-sink"))
        check("Iceberg's status names the full disk", any(words in worker.trace("iceberg-sink") for words in ("No space", "disk is full")))
    os.remove(inside / "filler")
wait("the last row", lambda: all(map(has_all, SINKS)))

shutil.copytree(inside, DISK, dirs_exist_ok=True)
check("SQLite has each row once", [id for (id,) in sqlite3.connect(DISK / "copy.db").execute("SELECT id FROM ids")], ids)
check("Iceberg has each row once", sorted(lake.catalog(DISK).load_table("shop.ids").scan().to_arrow()["id"].to_pylist()), ids)
