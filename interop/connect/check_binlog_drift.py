"""The MySQL source beside migrations, replicas, idle transactions and dead workers. It keeps its copies equal or says so, and stalls nobody.

Arguments choose servers and parts, as in `mariadb cascades`.
"""

import contextlib
import json
import signal
from collections.abc import Callable, Iterator
from typing import Any

import pymysql
from binlog_replay import Replay, numbers
from faults import Proxy
from harness import Cluster, Worker, check, chosen, wait
from mysql_servers import BinlogServer, MariaDb, MySql
from pymysql.constants import ER

LAX = "SET sql_mode = '';"
# The columns beside `id`, the rows, and statements that change them without events.
CHANGING = {
    "generated": ("n int, v int AS (n * 2) STORED", "(1, 10, DEFAULT)", "ALTER TABLE {} MODIFY v int AS (n * 3) STORED"),
    "nulls": ("v int", "(1, NULL)", LAX + "ALTER TABLE {} MODIFY v int NOT NULL"),
    "sign": ("v int", "(1, -5)", LAX + "ALTER TABLE {} MODIFY v int UNSIGNED"),
    "zero": ("v int", "(0, 0), (5, 5)", "ALTER TABLE {} MODIFY id int AUTO_INCREMENT"),
    "label": ("v enum('paid')", "(1, 'paid')", "ALTER TABLE {} MODIFY v enum('PAID'), ALGORITHM = COPY"),
    "garbled": ("v varchar(9) CHARSET latin1", "(1, 'Ã©')", "ALTER TABLE {0} MODIFY v varbinary(9); ALTER TABLE {0} MODIFY v varchar(9) CHARSET utf8mb4"),
    "padded": ("v binary(1)", "(1, 'a')", "ALTER TABLE {} MODIFY v binary(2)"),
    "cut": ("v text", "(1, REPEAT('x', 300))", LAX + "ALTER TABLE {} MODIFY v tinytext"),
    "anew": ("v int", "(1, 1)", "ALTER TABLE {} DROP v, ADD v int"),
    "engine": ("v int", "(1, 1)", "ALTER TABLE {} ENGINE = BLACKHOLE"),
}
CHANGING_ON_MARIADB = {
    "duplicates": ("v int", "(1, 7), (2, 7)", "ALTER IGNORE TABLE {} ADD UNIQUE (v)"),
    "now": ("v timestamp NULL", "(1, NULL)", "ALTER TABLE {} MODIFY v timestamp NOT NULL"),
}
KEEPING = {
    "wider": ("v int, w varchar(3), b bool", "(1, -5, 'é', 1)", "ALTER TABLE {} MODIFY v bigint NOT NULL, MODIFY w text, ADD INDEX (v)"),
    "labels": ("v enum('a', 'c')", "(1, 'c')", "ALTER TABLE {} MODIFY v enum('a', 'b', 'c')"),
    "unicode": ("v text CHARSET latin1, w nchar(2)", "(1, 'é', 'é')", "ALTER TABLE {} CONVERT TO CHARACTER SET utf8mb4"),
    "stored": ("v int", "(1, 1)", "ALTER TABLE {} ENGINE = InnoDB ROW_FORMAT = DYNAMIC COMMENT 'x', ALGORITHM = COPY"),
}


def empty(server: BinlogServer) -> None:
    server.sql("DROP DATABASE shop; CREATE DATABASE shop CHARACTER SET utf8mb4")


@contextlib.contextmanager
def capture(server: BinlogServer, name: str, options: dict[str, Any] | None = None) -> Iterator[Replay]:
    replay = Replay(cluster, worker, server, f"{name}{server.port}", options)
    try:
        yield replay
    finally:
        worker.delete(replay.name)


def keys(replay: Replay, table: str) -> list[list[str]]:
    return [list(json.loads(record.key())) for record in cluster.read(f"{replay.name}.shop.{table}")]


def migrations(server: BinlogServer) -> None:
    cases = CHANGING | KEEPING | (CHANGING_ON_MARIADB if isinstance(server, MariaDb) else {})
    if isinstance(server, MariaDb):
        server.sql("INSTALL SONAME 'ha_blackhole'")
    for name, (columns, rows, _) in cases.items():
        server.sql(f"CREATE TABLE t_{name} (id int PRIMARY KEY, {columns}); INSERT INTO t_{name} VALUES {rows}")
    wrong = []
    # The status lists ten tables.
    for names in (list(cases)[:7], list(cases)[7:]):
        with capture(server, names[0], {"table.include.list": ",".join(["shop.marks", *(f"shop.t_{name}" for name in names)])}) as replay:
            replay.catch_up()
            for name in names:
                before = server.sql(f"SELECT * FROM t_{name}")
                server.sql(cases[name][2].format(f"t_{name}"))
                assert (server.sql(f"SELECT * FROM t_{name}") == before) == (name in KEEPING), f"the server disagrees about {name}"
            replay.catch_up()
            wrong += [name for name in names if (f"shop.t_{name} (" in replay.status()) == (name in KEEPING)]
    check(f"{server.NAME}: exactly the migrations that change rows warn", wrong, [])


def cascades(server: BinlogServer) -> None:
    link = "CONSTRAINT {} FOREIGN KEY (id) REFERENCES orders (id) ON DELETE CASCADE"
    server.sql("CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES (1); CREATE TABLE brief AS SELECT * FROM orders")
    server.sql(f"CREATE TABLE items (id int, {link.format('old')}); CREATE TABLE unseen (id int)")
    with capture(server, "cascades") as replay:
        replay.catch_up()
        replay.reports("a cascade is found with the documented rights", "shop.items (the binlog may lack")
        replay.stop()
        server.sql(f"ALTER TABLE brief ADD {link.format('new')}; DELETE FROM orders; ALTER TABLE brief DROP FOREIGN KEY new; ALTER TABLE items DROP FOREIGN KEY old")
        server.sql(f"SET sql_log_bin = 0; ALTER TABLE unseen ADD {link.format('hidden')}")
        replay.resume()
        replay.reports("a cascade that a migration adds and drops is reported", "shop.brief (the binlog may lack")
        replay.reports("so is one that the binlog lacks", "shop.unseen (the binlog may lack")
        replay.reports("the warning outlasts the foreign key", "shop.items (the binlog may lack")


def definitions(server: BinlogServer) -> None:
    server.sql("CREATE TABLE parted (id int PRIMARY KEY); CREATE TABLE z_hidden (id int PRIMARY KEY, b int NOT NULL)")
    with capture(server, "definitions") as replay:
        replay.catch_up()
        replay.stop()
        server.sql("ALTER TABLE parted ADD b int PARTITION BY KEY (id) PARTITIONS 3; INSERT INTO parted VALUES (1, 1)")
        server.sql("CREATE TABLE prefixed (a varchar(20) NOT NULL, b int NOT NULL, UNIQUE (a(5)), UNIQUE (b)); INSERT INTO prefixed VALUES ('a', 1)")
        server.sql("CREATE TABLE spelled (a serial, b bool, c nchar(2), d json, e enum('it''s ', 'a\\\\b', '😀'), f year, g text(9), h int1 zerofill, i long)")
        server.sql("SET sql_log_bin = 0; ALTER TABLE z_hidden DROP PRIMARY KEY, ADD PRIMARY KEY (b)")
        replay.resume()
        replay.catch_up()
        check(f"{server.NAME}: the stream has the server's keys", [keys(replay, "parted"), keys(replay, "prefixed")], [[["id"]], [["b"]]])
        replay.reports("a key that changed outside of the binlog is reported", "shop.z_hidden (the server has another key")
        server.sql("CREATE TABLE z_later (id int); SET sql_log_bin = 0; ALTER TABLE z_later RENAME COLUMN id TO other")
        replay.reports("so is a column of a new table", "shop.z_later (the server has another column other")
        check(f"{server.NAME}: equal definitions cause no warning", replay.status().count("the server has"), 2)
        server.sql(f"REVOKE SELECT ON *.* FROM {server.CAPTURE_USER}; ALTER TABLE parted COMMENT 'unreadable'")
        replay.reports("a check that can't run says so", "can't check the definitions and foreign keys of shop.parted")
        server.sql(f"GRANT SELECT ON *.* TO {server.CAPTURE_USER}")
        wait("the check to run again", lambda: "can't check" not in replay.status())


def savepoints(server: BinlogServer) -> None:
    server.sql("CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE plain (id int) ENGINE=MyISAM")
    script = "BEGIN; INSERT INTO t VALUES ({0}1); SAVEPOINT `é`; INSERT INTO t VALUES ({0}2); INSERT INTO plain VALUES (1); ROLLBACK TO `{1}`; COMMIT"
    with capture(server, "savepoints", {"table.exclude.list": "shop.plain"}) as replay:
        replay.catch_up()
        server.sql(script.format(1, "É"))
        replay.check("a savepoint is found in another case", "t")
        check("without a warning", replay.status(), "")
        server.sql(script.format(2, "E"))
        replay.check("and without its accent", "t")
        replay.reports("which is a guess", "a rollback named a savepoint")


def invisible_keys(server: BinlogServer) -> None:
    shown = "SET GLOBAL show_gipk_in_create_table_and_information_schema = "
    server.sql(f"{shown} OFF; SET sql_generate_invisible_primary_key = ON; CREATE TABLE t (v int); INSERT INTO t VALUES (1)")
    with capture(server, "invisible") as replay:
        replay.catch_up()
        server.sql("UPDATE t SET v = 2")
        replay.catch_up()
        check("a generated key that the server hides is the key of snapshot and stream", keys(replay, "t"), [["my_row_id"]] * 2)
    server.sql(f"{shown} ON")


def idle_transaction(server: BinlogServer) -> None:
    server.sql("CREATE TABLE a (id int); CREATE TABLE z (id int); CREATE TABLE marks (id char(32) PRIMARY KEY)")
    with server.connect() as idle, server.connect() as writer:
        idle.query("BEGIN")
        idle.query("INSERT INTO z VALUES (1)")
        writer.query("SET lock_wait_timeout = 3")
        with capture(server, "idle") as replay:

            def write() -> str:
                writer.query("INSERT INTO a VALUES (1)")
                return replay.status()

            check("writers go on while an idle transaction prevents the lock", "an open transaction" in wait("the cause", write))
            idle.query("COMMIT")
            replay.check("the snapshot starts once it has ended", "a", "z")


def read_only(server: BinlogServer) -> None:
    server.sql("CREATE TABLE signals (id varchar(42) PRIMARY KEY, type varchar(32) NOT NULL, data varchar(2048)); CREATE TABLE heap (id int)")
    server.sql(f"GRANT INSERT ON shop.signals TO {server.CAPTURE_USER}; CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t SELECT n FROM {numbers(300)}")
    options = {"snapshot.mode": "no_data", "signal.data.collection": "shop.signals", "incremental.snapshot.chunk.size": 3}
    with capture(server, "read_only", options) as replay:
        wait("the first position", lambda: replay.offset("server", replay.name))
        server.sql("""INSERT INTO signals VALUES ('1', 'execute-snapshot', '{"data-collections": ["shop.t"]}')""")
        wait("the copy to begin", lambda: len(server.sql("SELECT id FROM signals")) > 4, pause=0.01)
        server.sql("SET GLOBAL read_only = ON")
        try:
            replay.reports("a read-only server is named", "the incremental snapshot waits: the server is read-only")
        finally:
            server.sql("SET GLOBAL read_only = OFF")
        wait("the copy to end", lambda: replay.offset("snapshots_of", replay.name)["state"] == "idle")
        replay.check("the copy continues with each row once", "t")
        check("and the warning ends", replay.status(), "")
        server.sql("""INSERT INTO signals VALUES ('2', 'execute-snapshot', '{"data-collections": ["shop.heap"]}')""")
        replay.reports("a copy that is given up asks for a new signal", "send execute-snapshot again")


@contextlib.contextmanager
def replica_of(server: BinlogServer, setting: str) -> Iterator[BinlogServer]:
    replica = type(server)(setting)
    try:
        replica.follow(server)
        server.sql("CREATE TABLE marks (id char(32) PRIMARY KEY); CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)")
        wait("the replica", lambda: replica.sql("SHOW TABLES LIKE 't'") and replica.sql("SELECT * FROM t"))
        yield replica
    finally:
        replica.kill()


def unlogged_replica(server: BinlogServer) -> None:
    with replica_of(server, "log-slave-updates=OFF") as replica, capture(replica, "unlogged") as replay:
        replay.reports("a replica that doesn't log is reported", "the server is a replica")
        wait("the copy", lambda: replay.events("t"))
        # MySQL refuses a new stream after such changes, so only MariaDB's connector can miss them while it is stopped.
        if isinstance(server, MariaDb):
            replay.stop()
        server.sql("INSERT INTO t VALUES (2)")
        wait("the replica", lambda: replica.sql("SELECT * FROM t WHERE id = 2"))
        replica.sql("STOP REPLICA")
        if isinstance(server, MariaDb):
            replay.resume()
        replay.reports("its lost changes are reported after its promotion", "shop.t (the server applied replicated changes")


def lagging_replica(server: BinlogServer) -> None:
    with replica_of(server, "log-slave-updates") as replica, capture(server, "lagging", {"snapshot.mode": "when_needed"}) as replay:

        def move_ahead_of_replica(row: int) -> None:
            replica.sql("STOP REPLICA")
            server.sql(f"INSERT INTO t VALUES ({row})")
            replay.catch_up()
            replay.stop()
            replay.resume({"database.port": replica.port})
            replay.reports("the connector waits for a replica that lags", "waits for it to catch up")

        replay.catch_up()
        move_ahead_of_replica(2)
        replica.sql("START REPLICA")
        replay.check("and continues once it has caught up", "t")
        check("without a second copy or a warning", [[event["op"] for event in replay.events("t")], replay.status()], [["r", "c"], ""])
        replay.stop()
        replay.resume({"database.port": server.port, "snapshot.mode": "initial"})
        move_ahead_of_replica(3)
        replay.reports("a replica that never catches up fails the task", "doesn't apply them", "FAILED")


def runs_within(server: BinlogServer, seconds: int, statement: str) -> bool:
    """False if the statement waits longer for a lock."""
    try:
        server.sql(f"SET lock_wait_timeout = {seconds}; {statement}")
    except pymysql.OperationalError as error:
        if error.args[0] != ER.LOCK_WAIT_TIMEOUT:
            raise
        return False
    return True


def dead_worker(server: BinlogServer) -> None:
    """A stopped process closes no connection, like a dead machine. One snapshot holds a lock and is in the middle of its rows."""
    server.sql(f"GRANT LOCK TABLES ON shop.* TO {server.CAPTURE_USER}; CREATE TABLE t (id int PRIMARY KEY, filler text)")
    server.sql(f"INSERT INTO t SELECT n, REPEAT('x', 10000) FROM {numbers(3000)}")
    transactions, delete = "SELECT 1 FROM information_schema.innodb_trx", "DELETE FROM t WHERE id = 0"
    proxy = Proxy(server.port, rate=1_000_000)
    with capture(server, "dead", {"database.port": proxy.port, "snapshot.locking.mode": "extended"}) as replay:
        with proxy.fault("throttle"):
            wait("the copy to begin", lambda: "last" in replay.offset("part", "snapshot").get("text", ""))
            worker.process.send_signal(signal.SIGSTOP)
        try:
            check(f"{server.NAME}: the snapshot has a transaction", bool(server.sql(transactions)))
            check(f"{server.NAME}: and a lock", not runs_within(server, 1, delete))
            check(f"{server.NAME}: the server ends the lock of a dead worker", runs_within(server, 100, delete))
            check(f"{server.NAME}: and lets a migration run", runs_within(server, 100, "ALTER TABLE t COMMENT 'free'"))
            wait("the end of the transaction", lambda: not server.sql(transactions), seconds=30, pause=0.5)
        finally:
            worker.process.send_signal(signal.SIGCONT)
        replay.check("a worker that was only stalled completes the copy", "t")
    server.sql(f"REVOKE LOCK TABLES ON shop.* FROM {server.CAPTURE_USER}")


BOTH = [migrations, cascades, definitions, read_only, unlogged_replica, lagging_replica, dead_worker]
PARTS: dict[type[BinlogServer], list[Callable[[BinlogServer], None]]] = {MariaDb: [savepoints, *BOTH], MySql: [invisible_keys, idle_transaction, *BOTH]}
SERVERS, NAMES = [kind.NAME for kind in PARTS], sorted({part.__name__ for parts in PARTS.values() for part in parts})

cluster = Cluster()
worker = Worker(cluster)
for kind, parts in PARTS.items():
    if kind.NAME in chosen(SERVERS, NAMES):
        database = kind()
        for part in parts:
            if part.__name__ in chosen(NAMES, SERVERS):
                empty(database)
                part(database)
        database.kill()
