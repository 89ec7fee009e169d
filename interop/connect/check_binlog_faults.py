"""The MySQL source under load, while the worker, the node and the database are killed and the network fails. Each change must arrive once."""

import contextlib
import json
import random
import threading
from collections.abc import Iterator

import pymysql
from binlog_replay import Replay, numbers
from faults import FAULTS, Proxy
from harness import KILLS, RANDOM, SEED, Cluster, Worker, check, wait
from mysql_servers import BinlogServer, MariaDb, MySql

ROWS = 12_000
# In its collation, `b` is between `A` and `Ç`. In bytes, it isn't.
WORD = "CONCAT(ELT(n % 4 + 1, 'A', 'b', 'Ç', 'D'), n % 50)"
KEYS = {"by_number": "PRIMARY KEY (id)", "by_text": "PRIMARY KEY (word, id), KEY (id)", "keyless": "KEY (id)"}


@contextlib.contextmanager
def load(server: BinlogServer) -> Iterator[None]:
    """Inserts, updates, moves and deletes rows all over the tables."""
    is_over, dice = threading.Event(), random.Random(SEED)

    def change() -> str:
        table, key, other = dice.choice(list(KEYS)), dice.randrange(2 * ROWS), dice.randrange(2 * ROWS)
        insert = f"INSERT IGNORE INTO {table} SELECT n, {WORD}, 0, '' FROM (SELECT {key} n) one"
        update = f"UPDATE {table} SET version = version + 1 WHERE id BETWEEN {key} AND {key + 9}"
        return dice.choice([insert, update, f"UPDATE IGNORE {table} SET id = {other} WHERE id = {key}", f"DELETE FROM {table} WHERE id = {key}"])

    def write() -> None:
        while not is_over.wait(0.1):
            with contextlib.suppress(pymysql.OperationalError), server.connect() as connection:
                while not is_over.wait(0.05):
                    for statement in ("BEGIN", change(), change(), dice.choice(["COMMIT", "COMMIT", "ROLLBACK"])):
                        connection.query(statement)

    writer = threading.Thread(target=write, daemon=True)
    writer.start()
    yield
    assert writer.is_alive(), "the load failed"
    is_over.set()
    writer.join()


def during_snapshot(replay: Replay, proxy: Proxy) -> None:
    def reach(table: str) -> None:
        """Waits for a commit in the middle of the table. The throttle leaves time for the blow."""

        def progress() -> dict:
            return json.loads(replay.offset("part", "snapshot").get("text", "null")) or {}

        before = progress()
        wait(f"the copy of {table}", lambda: (now := progress()) != before and table in str(now))

    for table, victim in (("by_number", worker), ("by_number", replay.server), ("by_text", cluster), ("by_text", worker), ("keyless", worker)):
        reach(table)
        victim.kill()
        proxy.disconnect()
        victim.start()


def during_stream(replay: Replay, proxy: Proxy) -> None:
    def advance() -> None:
        before = replay.offset("server", replay.name)
        wait("the stream to move", lambda: worker.wait_for(replay.name) and replay.offset("server", replay.name) != before)

    victims = RANDOM.sample([worker, cluster, replay.server], 3)
    for turn in range(KILLS):
        advance()
        victims[turn % 3].restart()
    for name in FAULTS:
        advance()
        with proxy.fault(name):
            pass


def run(server: BinlogServer) -> None:
    for table, key in KEYS.items():
        server.sql(f"CREATE TABLE {table} (id int, word varchar(9), version int, filler text, {key})")
        server.sql(f"INSERT INTO {table} SELECT 2 * n, {WORD}, 0, REPEAT('x', 300) FROM {numbers(ROWS)}")
    # Without TLS, the garbage reaches our code.
    proxy = Proxy(server.port, rate=500_000)
    with load(server):
        with proxy.fault("throttle"):
            replay = Replay(cluster, worker, server, server.NAME, {"database.port": proxy.port, "database.ssl.mode": "disabled"})
            during_snapshot(replay, proxy)
        with proxy.fault("garbage"):
            pass
        replay.catch_up()
        during_stream(replay, proxy)
    replay.check("each change arrives once, through kills and faults in snapshot and stream", *KEYS)
    restarted = [table for table in KEYS if any(event["op"] == "t" for event in replay.events(table))]
    check("only the copy without a key started again", restarted, ["keyless"])
    with proxy.fault("throttle"):
        server.sql("UPDATE by_number SET version = version + 1")
        wait("a commit inside the transaction", lambda: "partial_bytes" in replay.offset("server", replay.name))
        worker.restart()
    replay.check("a kill inside a large transaction repeats nothing", "by_number")
    check("the status has no warning", replay.status(), "")
    worker.delete(replay.name)
    server.kill()


cluster = Cluster()
worker = Worker(cluster)
for kind in (MariaDb, MySql):
    run(kind())
