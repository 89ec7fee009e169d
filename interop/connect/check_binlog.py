"""The MySQL source on both servers: unusual transactions, schema changes, failover, and each way to lose the binlog or a change."""

import contextlib
from collections.abc import Iterator
from typing import Any

from binlog_replay import Replay, numbers
from harness import Cluster, Worker, check, wait
from mysql_servers import BinlogServer, MariaDb, MySql


@contextlib.contextmanager
def capture(server: BinlogServer, name: str, options: dict[str, Any] | None = None) -> Iterator[Replay]:
    """A connector that has copied a new table `t`."""
    server.sql("DROP DATABASE shop; CREATE DATABASE shop CHARACTER SET utf8mb4; USE shop; CREATE TABLE t (id int PRIMARY KEY, note longtext)")
    server.sql("INSERT INTO t VALUES (1, 'a'), (2, 'b')")
    replay = Replay(cluster, worker, server, f"{name}{server.port}", options)
    # Without a snapshot, a row from before the first position has no event.
    wait("the first position", lambda: worker.call("GET", f"/connectors/{replay.name}/offsets")["offsets"])
    replay.catch_up()
    yield replay
    worker.delete(replay.name)


def transactions(server: BinlogServer) -> None:
    with capture(server, "transactions") as replay:
        for xid in (10, 11):
            server.sql(f"XA START '{xid}'; INSERT INTO t VALUES ({xid}, 'xa'); XA END '{xid}'; XA PREPARE '{xid}'")
        server.sql("XA START 'one'; INSERT INTO t VALUES (12, 'xa'); XA END 'one'; XA COMMIT 'one' ONE PHASE; FLUSH BINARY LOGS")
        replay.check("prepared rows wait", "t")
        replay.stop()
        server.sql("XA COMMIT '11'; XA ROLLBACK '10'")
        replay.resume()
        replay.check("XA transactions are decided after a restart", "t")
        server.sql("CREATE TABLE plain (id int) ENGINE=MyISAM; CREATE TABLE made AS SELECT * FROM t")
        server.sql("BEGIN; INSERT INTO plain VALUES (1); DELETE FROM t WHERE id = 1; SAVEPOINT s; DELETE FROM t; ROLLBACK TO s; COMMIT")
        server.sql("BEGIN; CREATE TEMPORARY TABLE scratch (id int); INSERT INTO plain VALUES (2); DELETE FROM t; ROLLBACK")
        if isinstance(server, MariaDb):
            server.sql("BEGIN; INSERT INTO t VALUES (3, ''); SAVEPOINT s; DELETE FROM t; INSERT INTO plain VALUES (3); ROLLBACK TO s; COMMIT")
        replay.check("rolled-back rows stay out, and CREATE TABLE ... SELECT has its rows", "t", "plain", "made")
        if isinstance(server, MariaDb):
            server.sql("SET GLOBAL log_bin_compress = ON, GLOBAL log_bin_compress_min_len = 10")
            server.sql("SET gtid_domain_id = 7; CREATE SEQUENCE ids START WITH 20; INSERT INTO t VALUES (NEXTVAL(ids), 'domain')")
        else:
            server.sql("SET GLOBAL binlog_transaction_compression = ON")
            tag = "SET gtid_next = 'AUTOMATIC:tag';" if server.sql("SELECT @@gtid_mode") == [("ON",)] else ""
            server.sql(f"{tag} INSERT INTO t VALUES (20, 'tag')")
        server.sql(f"CREATE TABLE packed LIKE t; INSERT INTO packed SELECT n, REPEAT('é', n) FROM {numbers(500)}; UPDATE packed SET note = id")
        replay.catch_up()
        check("none of this causes a warning", replay.status(), "")
        replay.stop()
        server.sql("DELETE FROM packed WHERE id % 2; SET GLOBAL binlog_checksum = NONE; DELETE FROM t WHERE id = 2; SET GLOBAL binlog_checksum = CRC32")
        replay.resume()
        replay.check("compressed events, tags and domains, and files without checksums", "t", "packed")


def schemas(server: BinlogServer) -> None:
    with capture(server, "schemas", {"table.exclude.list": "shop.later,shop._.*"}) as replay:
        server.sql("CREATE TABLE _new (id int PRIMARY KEY, swapped int); CREATE TABLE later AS SELECT * FROM t")
        replay.catch_up()
        replay.stop()
        two_phases = "SET binlog_alter_two_phase = ON;" if isinstance(server, MariaDb) else ""
        server.sql(f"{two_phases} INSERT INTO t VALUES (3, 'c'); ALTER TABLE t ADD x int FIRST; INSERT INTO t VALUES (9, 4, 'd')")
        with server.connect(charset="latin1") as connection:
            connection.query("ALTER TABLE t DROP note, CHANGE x größe int")
        server.sql("INSERT INTO t VALUES (8, 5); RENAME TABLE t TO _old, _new TO t; INSERT INTO t VALUES (6, 7); DELETE FROM later WHERE id = 1")
        server.sql("FLUSH BINARY LOGS")
        replay.resume({"table.exclude.list": "shop._.*"})
        wait("the copy, although the newest file has no transaction", lambda: replay.events("later"))
        replay.check("a table that joins the list is copied", "later")
        expected = [{"id": 3, "note": "c"}, {"x": 9, "id": 4, "note": "d"}, {"größe": 8, "id": 5}, {"id": 6, "swapped": 7}]
        check("old changes have the columns of their time", [event["after"] for event in replay.events("t")[2:]], expected)
        server.sql("SET binlog_format = STATEMENT; UPDATE later SET note = 'unseen'")
        replay.reports("a logged statement is reported", "shop.later (a session used it without binlog_format=ROW)")
        server.sql("CREATE TABLE child (id int, FOREIGN KEY (id) REFERENCES t (id) ON DELETE CASCADE)")
        replay.reports("a cascade is reported", "shop.child (the binlog may lack")
        replay.stop()
        replay.resume()
        replay.reports("a swap is still reported after a restart", "shop.t (another table replaced it)")
        server.sql("SET binlog_row_image = MINIMAL; UPDATE t SET swapped = 1")
        replay.reports("a partial row fails the task", "binlog_row_image=FULL", "FAILED")
        for excluded in ("shop.t,shop.later,shop.child,shop._.*", "shop.child,shop._.*"):
            replay.stop()
            replay.resume({"table.exclude.list": excluded})
            replay.catch_up()
        replay.check("excluding and including repairs the tables", "t", "later")
        check("and ends the warnings", replay.status(), "")


def lost(server: BinlogServer) -> None:
    def purge() -> bool:
        """The server keeps a file until the stream that read it has ended."""
        newest = server.sql("FLUSH BINARY LOGS; SHOW BINARY LOGS")[-1][0]
        server.sql("INSERT INTO marks VALUES (UUID_SHORT())")
        return server.sql(f"PURGE BINARY LOGS TO '{newest}'; SHOW BINARY LOGS")[0][0] > last_needed

    with capture(server, "lost") as replay:
        for key, how in enumerate(("purged", "reset"), 1):
            replay.stop()
            last_needed = server.sql(f"DELETE FROM t WHERE id = {key}; INSERT INTO t VALUES (-{key}, ''); SHOW BINARY LOGS")[-1][0]
            wait("the purge", purge, pause=0.5)
            if how == "reset":
                server.sql("RESET MASTER" if isinstance(server, MariaDb) else "RESET BINARY LOGS AND GTIDS")
            replay.resume({"snapshot.mode": "initial"})
            replay.reports(f"a {how} binlog fails the task", "the binlog no longer has", "FAILED")
            replay.stop()
            replay.resume({"snapshot.mode": "when_needed"})
            replay.check("when_needed copies again", "t")


def damaged(server: BinlogServer) -> None:
    with capture(server, "damaged") as replay:
        replay.stop()
        file = server.data / server.sql("INSERT INTO t VALUES (3, 'pristine'); FLUSH BINARY LOGS; SHOW BINARY LOGS")[-2][0]
        good = file.read_bytes()
        file.write_bytes(good.replace(b"pristine", b"pristinf"))
        replay.resume()
        replay.reports("a changed byte in the binlog is noticed", "wrong checksum")
        file.write_bytes(good)
        replay.check("the stream continues once the file is restored", "t")


def trial(server: BinlogServer) -> None:
    def findings(options: dict[str, Any]) -> str:
        return str(worker.call("POST", "/connector-trials", server.source("trial", {"name": "trial", **options}))["problems"])

    server.sql("CREATE USER weak IDENTIFIED BY 'pass-word'; GRANT SELECT, REPLICATION CLIENT ON *.* TO weak")
    check("the trial passes", findings({}), "[]")
    check("the trial finds a taken id", "database.server.id" in findings({"database.server.id": server.port}))
    check("the trial finds a missing right", "REPLICATION SLAVE" in findings({"database.user": "weak", "database.password": "pass-word"}))


def modes(server: BinlogServer) -> None:
    server.sql("CREATE USER reader IDENTIFIED BY 'pass-word'; GRANT SELECT, RELOAD, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO reader")
    reader = {"database.user": "reader", "database.password": "pass-word"}
    for name, options, operations in (
        ("few_rights", reader, "rrd"),
        ("no_data", {"snapshot.mode": "no_data"}, "d"),
        ("always", {"snapshot.mode": "always", "snapshot.locking.mode": "extended", **reader}, "rrdtr"),
        ("recovery", {"snapshot.mode": "recovery", "snapshot.locking.mode": "none"}, "rrd"),
    ):
        with capture(server, name, options) as replay:
            replay.stop()
            server.sql("DELETE FROM t WHERE id = 1")
            replay.resume()
            replay.catch_up()
            check(f"{server.NAME}: the events of {name}", "".join(event["op"] for event in replay.events("t")), operations)
    once = Replay(cluster, worker, server, f"once{server.port}", {"snapshot.mode": "initial_only"})
    check("initial_only copies", [event["source"]["snapshot"] for event in wait("the copy", lambda: once.events("t"))], ["last"])
    once.stop()
    server.sql("SET GLOBAL binlog_format = MIXED")
    once.resume()
    once.reports("a wrong setting is named", "Set binlog_format=ROW", "FAILED")
    server.sql("SET GLOBAL binlog_format = ROW")
    worker.delete(once.name)


def failover(server: BinlogServer) -> None:
    """Ends the server."""
    replica = type(server)("log-slave-updates")
    replica.follow(server)
    with capture(server, "failover") as replay:
        replay.stop()
        server.sql("UPDATE t SET note = 'old server'; CREATE TABLE replicated (id int)")
        wait("the replica", lambda: replica.sql("SELECT 1 FROM information_schema.tables WHERE table_name = 'replicated'", database=None))
        server.kill()
        replica.sql("STOP REPLICA; UPDATE t SET note = 'new server'")
        replay.server = replica
        replay.resume({"database.port": replica.port})
        replay.check("the stream continues on a promoted replica", "t")
    replica.kill()


cluster = Cluster()
worker = Worker(cluster)
for kind in (MariaDb, MySql):
    database = kind()
    for part in (trial, damaged, transactions, schemas, modes, lost, failover):
        part(database)
without_gtids = MySql("gtid-mode=OFF")
for part in (transactions, schemas, lost):
    part(without_gtids)
