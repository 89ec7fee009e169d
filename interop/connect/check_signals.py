"""Incremental snapshots on PostgreSQL, MariaDB and MySQL, and a failover of PostgreSQL. librdkafka's replay of a topic must equal its table.

`ONLY=mariadb` runs one part.
"""

import json
import os
import random
import shutil
import signal
import subprocess
import threading
import uuid
from collections import Counter
from typing import Any

import psycopg
import pymysql
from apache import JSON
from capture import is_streaming, parse, source
from faults import Proxy
from harness import (
    DIR,
    KILLS,
    SEED,
    Cluster,
    Postgres,
    Server,
    Worker,
    check,
    free_port,
    wait,
)
from mysql_servers import BinlogServer, MariaDb, MySql
from servers import initdb_18

ROWS, CHUNK = 1000 * (KILLS + 3), 10
OPTIONS = {
    "snapshot.mode": "no_data",
    "signal.data.collection": "shop.signals",
    "incremental.snapshot.chunk.size": CHUNK,
    "table.include.list": "shop.t_.*",
    "key.converter": JSON,
    "value.converter": JSON,
    "key.converter.schemas.enable": False,
    "value.converter.schemas.enable": False,
    "value.converter.replace.null.with.default": False,
}
# The types of keys, with literals whose order isn't that of their bytes or of floats.
KEYS = {
    "varchar(20)": ["''", "'a'", "'B'", "'é'", "'it''s'", "'a,b'", "'\\\\'", "'😀'"],
    "decimal(40,10)": ["-1", "0", *(f"{10**28}.000000000{digit}" for digit in range(3))],
    "bigint": [str(number) for number in (-(2**63), -1, 2**63 - 2, 2**63 - 1)],
    "timestamp(6)": [f"'2024-03-31 02:30:00.00000{digit}'" for digit in range(4)],
    "date": ["'1000-01-01'", "'1969-12-31'", "'9999-12-31'"],
}
UUIDS = {"uuid": [f"'{uuid.uuid5(uuid.NAMESPACE_OID, str(number))}'" for number in range(8)]}
BINLOG_KEYS = {
    "enum('z','a','m')": ["'a'", "'m'", "'z'"],
    "varbinary(4)": ["x''", "x'00'", "x'0000'", "x'ff'"],
    "bigint unsigned": ["0", str(2**63 - 2), str(2**63 - 1)],
    "time(3)": ["'-100:00:00.5'", "'00:00:00'", "'838:00:00'"],
    "bit(9)": ["0", "49", "511"],
    "year": ["1901", "2000", "2155"],
}

cluster = Cluster()
worker = Worker(cluster)


class Capture:
    """A connector that has copied nothing, so only signals bring the existing rows."""

    def __init__(self, name: str, database: Postgres | BinlogServer, keys: dict[str, list[str]]) -> None:
        self.name, self.database, self.sql, self.keys = name, database, database.sql, keys
        self.is_postgres = isinstance(database, Postgres)
        self.create_tables()
        self.proxy = Proxy(database.port)
        options = {**OPTIONS, "database.port": self.proxy.port}
        self.config = source(database, name, options) if isinstance(database, Postgres) else database.source(name, options)
        worker.put(name, self.config)
        wait("the first position", self.offsets)

    def create_tables(self) -> None:
        self.sql("""CREATE SCHEMA IF NOT EXISTS shop;
            CREATE TABLE shop.signals (id varchar(42) PRIMARY KEY, type varchar(32) NOT NULL, data varchar(2048));
            CREATE TABLE shop.t_busy (id int PRIMARY KEY, n int, large text);
            CREATE TABLE shop.t_small (id int PRIMARY KEY, n int);
            CREATE TABLE shop.t_empty (id int PRIMARY KEY);
            CREATE TABLE shop.t_heap (id int)""")
        if self.is_postgres:
            self.sql("ALTER TABLE shop.t_busy ALTER large SET STORAGE EXTERNAL; ALTER TABLE shop.t_heap REPLICA IDENTITY FULL")
        else:
            self.sql(f"GRANT INSERT, DELETE ON shop.signals TO {BinlogServer.CAPTURE_USER}")
        self.sql("INSERT INTO shop.t_busy VALUES " + ",".join(f"({row}, 0, repeat('{row:05}', {1 + row % 2 * 500}))" for row in range(ROWS)))
        self.sql("INSERT INTO shop.t_small SELECT id, 0 FROM shop.t_busy WHERE id < 35")
        for index, (declared, values) in enumerate(self.keys.items()):
            rows = ",".join(f"({value}, {part}, {7 * rank + part})" for rank, value in enumerate(values) for part in range(7))
            self.sql(f"CREATE TABLE shop.t_key{index} (a {declared}, b int, id int, PRIMARY KEY (a, b)); INSERT INTO shop.t_key{index} VALUES {rows}")

    def offsets(self) -> list[dict]:
        return worker.call("GET", f"/connectors/{self.name}/offsets")["offsets"]

    def progress(self) -> dict:
        return next((one["offset"] for one in self.offsets() if "snapshots_of" in one["partition"]), {})

    def warnings(self) -> str:
        return "".join(task.get("trace", "") for task in worker.wait_for(self.name))

    def send(self, verb: str, *tables: str, where: str | None = None) -> None:
        data: dict[str, Any] = {"data-collections": [f"shop.t_{table}" for table in tables]}
        if where:
            data["additional-conditions"] = [{"data-collection": "shop.t_.*", "filter": where}]
        with self.database.connect() as connection:
            connection.cursor().execute("INSERT INTO shop.signals VALUES (%s, %s, %s)", (str(uuid.uuid4()), f"{verb}-snapshot", json.dumps(data)))

    def events(self, table: str) -> list[dict]:
        return [parse(record.value()) for record in cluster.read(f"{self.name}.shop.t_{table}") if record.value()]

    def catch_up(self) -> None:
        self.sql("INSERT INTO shop.t_heap VALUES (1)")
        count = len(self.sql("SELECT id FROM shop.t_heap"))
        wait("the stream", lambda: worker.wait_for(self.name) and len(self.events("heap")) == count, pause=0.3)

    def finish(self, state: str = "idle") -> None:
        self.catch_up()
        wait(f"the snapshot to be {state}", lambda: self.progress().get("state") == state, seconds=600, pause=0.3)

    def copied(self, table: str) -> list[int]:
        return sorted(event["after"]["id"] for event in self.events(table) if event["source"]["snapshot"] == "incremental" and event["op"] == "r")

    def compare(self, what: str, table: str) -> None:
        rows: dict[int, dict] = {}
        for event in self.events(table):
            if after := event["after"]:
                row = rows.setdefault(after["id"], {})
                assert row.get("n", 0) <= after["n"], f"row {after['id']} went back in time"
                row.update({name: value for name, value in after.items() if value != "__debezium_unavailable_value"})
            else:
                rows.pop(event["before"]["id"], None)
        differences = {tuple(row.values()) for row in rows.values()} ^ set(self.sql(f"SELECT * FROM shop.t_{table}"))
        check(f"{self.name}: {what}", differences, set())


def keys_of_every_kind(capture: Capture) -> None:
    capture.send("execute", "key.*", "empty")
    capture.finish()
    check(f"{capture.name}: no table is skipped", "snapshot failed" in capture.warnings() and capture.warnings(), False)
    for index, (declared, values) in enumerate(capture.keys.items()):
        check(f"{capture.name}: each row comes once with a key of {declared}", capture.copied(f"key{index}"), list(range(7 * len(values))))
    check(f"{capture.name}: the signal table has no topic", cluster.read(f"{capture.name}.shop.signals"), [])


def commands_and_mistakes(capture: Capture) -> None:
    capture.send("pause")
    capture.send("execute", "small", "busy", where="id % 3 = 0 OR id = 1 -- a comment")
    capture.send("stop", "busy")
    capture.finish("paused")
    check(f"{capture.name}: a pause holds a snapshot", capture.copied("small"), [])
    capture.send("resume")
    capture.finish()
    check(f"{capture.name}: a filter and a stop choose the rows", [capture.copied("small"), capture.copied("busy")], [sorted([1, *range(0, 35, 3)]), []])
    capture.send("execute", "heap", "typo")
    capture.send("execute", "small", where="no_column = 1")
    capture.send("execute", "small", where="true); DELETE FROM shop.t_small; SELECT (1")
    capture.finish()
    worker.restart()
    causes = ["primary key", "matches no captured table", "no_column", "one SQL expression"]
    capture.catch_up()
    wait("the causes in the status, after a restart", lambda: all(cause in capture.warnings() for cause in causes))
    capture.send("resume")
    wait("the warnings to end", lambda: "resume-snapshot" not in capture.warnings())


def locks_and_new_columns(capture: Capture) -> None:
    with capture.database.connect() as holder:
        cursor = holder.cursor()
        cursor.execute("BEGIN; LOCK shop.t_small" if capture.is_postgres else "LOCK TABLES shop.t_small WRITE")
        capture.send("execute", "small")
        capture.finish("running")
        capture.catch_up()
        cursor.execute("ALTER TABLE shop.t_small ADD added int DEFAULT 7")
        cursor.execute("COMMIT" if capture.is_postgres else "UNLOCK TABLES")
    capture.finish()
    capture.compare("the stream passes a locked table, and the copy has its new column", "small")
    if capture.is_postgres:
        capture.sql("ALTER TABLE shop.t_small ADD more int DEFAULT 8")
        wait("the drift", lambda: "send an execute-snapshot" in capture.warnings())
        capture.send("execute", "small")
        capture.finish()
        wait("the repair to end the warning", lambda: "copies may differ" not in capture.warnings())


def churn(capture: Capture, done: threading.Event) -> None:
    """Changes the rows that are being copied. Each chunk leaves two watermarks, so their number shows roughly where that is."""
    dice = random.Random(SEED)
    while not done.wait(0.1):
        try:
            with capture.database.connect() as connection, connection.cursor() as cursor:
                while not done.wait(0.002):
                    cursor.execute("SELECT count(*) FROM shop.signals")
                    row = cursor.fetchone()[0] // 2 * CHUNK + dice.randrange(-4 * CHUNK, CHUNK)
                    change = "DELETE FROM shop.t_busy" if dice.random() < 0.1 else "UPDATE shop.t_busy SET n = n + 1"
                    cursor.execute(f"{change} WHERE id IN ({row}, {row + 3})")
        except (psycopg.OperationalError, pymysql.OperationalError):
            pass  # the database was killed


def kills_and_faults(capture: Capture) -> None:
    def advance() -> None:
        before = capture.progress()
        assert before["state"] == "running", "the snapshot ended before the faults"
        wait("another chunk", lambda: capture.progress() != before, pause=0.02)

    capture.sql("DELETE FROM shop.signals")
    done = threading.Event()
    writer = threading.Thread(target=churn, args=(capture, done), daemon=True)
    writer.start()
    capture.send("execute", "busy")
    wait("the snapshot to begin", lambda: capture.progress()["table"], pause=0.02)
    for kill in range(KILLS):
        [worker, capture.database, cluster][kill % 3].restart()
        advance()
    for fault in ["cut", "refuse", "throttle"]:
        with capture.proxy.fault(fault):
            pass
        advance()
    capture.finish()
    done.set()
    writer.join()
    capture.catch_up()
    capture.compare("after kills, faults and concurrent changes, the replay equals the table", "busy")
    copied = Counter(capture.copied("busy"))
    check(f"{capture.name}: no row was copied twice", max(copied.values()), 1)
    check(f"{capture.name}: some changes replaced rows of a chunk", any(row not in copied for (row,) in capture.sql("SELECT id FROM shop.t_busy")))


def wide_rows_and_deleted_watermarks(capture: Capture) -> None:
    capture.sql(f"CREATE TABLE shop.t_wide (id int PRIMARY KEY, large {'text' if capture.is_postgres else 'longtext'}); DELETE FROM shop.signals")
    capture.sql("INSERT INTO shop.t_wide SELECT id, repeat('x', 900000) FROM shop.t_small; INSERT INTO shop.t_wide VALUES (35, ''), (36, '')")
    worker.call("PUT", f"/connectors/{capture.name}/stop")
    wait("the task to stop", lambda: not worker.tasks(capture.name))
    worker.put(capture.name, {**capture.config, "incremental.snapshot.chunk.size": 10**6, "incremental.snapshot.watermarking.strategy": "insert_delete"})
    worker.call("PUT", f"/connectors/{capture.name}/resume")
    capture.send("execute", "wide")
    capture.finish()
    check(f"{capture.name}: a chunk that reaches its size limit loses no row", capture.copied("wide"), list(range(37)))
    check(f"{capture.name}: insert_delete leaves no watermarks", capture.sql("SELECT type FROM shop.signals"), [("execute-snapshot",)])


def invisible_commit(capture: Capture) -> None:
    """A commit that waits for a standby is in the stream, but no query sees it."""
    for setting in ["synchronous_commit = local", "synchronous_standby_names = absent"]:
        capture.sql(f"ALTER SYSTEM SET {setting}")
    capture.database.restart()
    update = "SET synchronous_commit = on; UPDATE shop.t_small SET n = 1 WHERE id = 0"
    threading.Thread(target=capture.sql, args=(update,), daemon=True).start()
    wait("the update in the topic", lambda: any(event["op"] == "u" for event in capture.events("small")))
    capture.sql("DELETE FROM shop.signals")
    capture.send("execute", "small")
    wait("two watermarks", lambda: len(capture.sql("SELECT id FROM shop.signals")) > 2)
    check("the commit still waits", capture.sql("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"), [(True,)])
    capture.finish()
    capture.compare("a chunk doesn't undo a commit that is still invisible", "small")


class Standby(Postgres):
    def __init__(self, primary: Postgres) -> None:
        port, self.programs, self.data = free_port(), primary.programs, DIR / "standby"
        self.data.mkdir(mode=0o700)
        if primary.user:
            shutil.chown(self.data, primary.user)
        backup = ["-d", primary.url(), "-D", self.data, "--write-recovery-conf", "--create-slot", "--slot=standby", "--checkpoint=fast", "--no-sync"]
        subprocess.run([self.programs / "pg_basebackup", *backup], user=primary.user, cwd=DIR, check=True)
        settings = ["--hot_standby_feedback=on", "--sync_replication_slots=on"]
        Server.__init__(self, "standby", [*primary.command, "-D", self.data, "-p", port, *settings], port, user=primary.user)


def failover() -> None:
    primary = Postgres(initdb=initdb_18())
    standby = Standby(primary)
    primary.sql("ALTER SYSTEM SET synchronized_standby_slots = standby")
    primary.sql("SELECT pg_reload_conf()")
    capture = Capture("failover", primary, {})
    config = {**capture.config, "slot.failover": True}
    worker.put("failover", config)

    def is_synchronized() -> bool:
        primary.sql("UPDATE shop.t_small SET n = n + 1; SELECT pg_log_standby_snapshot()")
        return bool(standby.sql("SELECT 1 FROM pg_replication_slots WHERE synced AND NOT temporary") and is_streaming(primary, "failover"))

    wait("the standby's copy of the slot", is_synchronized, pause=1)
    capture.send("execute", "busy")
    wait("the snapshot to begin", lambda: capture.progress().get("table"))
    primary.kill(signal.SIGQUIT)
    worker.put("failover", {**config, "database.port": standby.port})
    wait("the connector to wait for the promotion", lambda: "is a standby" in capture.warnings())
    standby.sql("SELECT pg_promote()")
    standby.sql("UPDATE shop.t_small SET n = n + 1")
    capture.database, capture.sql = standby, standby.sql
    capture.finish()
    check("after a failover, each change came once", [(len(capture.events("small")),)], standby.sql("SELECT sum(n) FROM shop.t_small"))
    check("and the snapshot continued", capture.copied("busy"), list(range(ROWS)))


ONLY = os.environ.get("ONLY")
for name, server, more_keys in [("postgres", Postgres, UUIDS), ("mariadb", MariaDb, BINLOG_KEYS | UUIDS), ("mysql", MySql, BINLOG_KEYS)]:
    if ONLY in (None, name):
        subject = Capture(name, server(), KEYS | more_keys)
        keys_of_every_kind(subject)
        commands_and_mistakes(subject)
        locks_and_new_columns(subject)
        kills_and_faults(subject)
        if subject.is_postgres:
            invisible_commit(subject)
        wide_rows_and_deleted_watermarks(subject)
        worker.delete(name)
        subject.database.kill()
if ONLY in (None, "failover"):
    failover()
