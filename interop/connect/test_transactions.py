"""A database sink applies each transaction of a captured database whole, across tables. Its cost doesn't grow with tables or sinks.

Each transaction adds an amount to `credits`, and takes it from `debits`. A trigger in the copy notes the sum at each commit of the sink.
`TRANSACTION_MB` is the size of the large transaction.
"""

import contextlib
import json
import os
import re
import sqlite3
from collections import Counter

import capture
import pytest
import requests
from apache import JSON
from confluent_kafka import Consumer, TopicPartition
from faults import Proxy
from harness import DIR, wait
from servers import Node

PAD = 10_000
LARGE_ROWS = int(os.environ.get("TRANSACTION_MB", "45")) * 1_000_000 // PAD
TABLES = ["credits", "debits", "late"]
SUM = "SELECT sum(amount) FROM (" + " UNION ALL ".join(f"SELECT amount FROM {table}" for table in TABLES) + ") amounts"
FORMATS = {"key.converter": JSON, "value.converter": JSON, "value.converter.replace.null.with.default": False}


def node_that_compacts():
    return Node("-o", "log.cleaner.backoff.ms=100")


class Bank:
    """A database with a source, and a sink that copies its tables to the database `copy`."""

    def __init__(self, server, node, kind):
        self.server, self.node, self.is_postgres = server, node, kind == "postgres"
        self.proxy, self.last_id = Proxy(server.port, rate=2_000_000), 0
        self.prefix = "cdc.public" if self.is_postgres else "cdc.shop"
        server.sql("CREATE DATABASE copy")
        for table in TABLES:
            create = f"CREATE TABLE {table} (id INT PRIMARY KEY, amount INT, pad TEXT)"
            server.sql(create)
            self.copy(create)
        server.sql("CREATE TABLE notes (id INT PRIMARY KEY); INSERT INTO notes VALUES (1); INSERT INTO debits VALUES (0, 0, '')")

    def copy(self, text):
        return self.server.sql(text, database="copy")

    def start_sink(self, options=None):
        url = f"jdbc:{'postgresql' if self.is_postgres else 'mariadb'}://127.0.0.1:{self.server.port}/copy"
        login = {"connection.url": url, "connection.username": "postgres" if self.is_postgres else self.server.USER, "connection.password": self.server.PASSWORD}
        rows = {"insert.mode": "upsert", "primary.key.mode": "record_key", "delete.enabled": "true", "schema.evolution": "basic"}
        route = {"transforms": "r", "transforms.r.type": "RegexRouter", "transforms.r.regex": r".*\.(.*)", "transforms.r.replacement": "$1"}
        topics = {"connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "topics.regex": re.escape(self.prefix) + r"\..*"}
        self.node.put("copy", login | rows | route | topics | FORMATS | (options or {}))
        self.node.wait_for("copy")

    def start_source(self, options=None):
        options = FORMATS | {"database.port": self.proxy.port} | (options or {})
        self.node.put("cdc", capture.source(self.server, "cdc", options) if self.is_postgres else self.server.source("cdc", options))

    def watch(self):
        """The sink writes its positions last. MariaDB has no deferred triggers."""
        self.copy("CREATE TABLE sums (total BIGINT)")
        note, rows = f"INSERT INTO sums {SUM}", "AFTER UPDATE ON mainstem_connector_positions"
        if self.is_postgres:
            self.copy(f"CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN {note}; RETURN NULL; END'")
            self.copy(f"CREATE CONSTRAINT TRIGGER note {rows} INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION note()")
        else:
            self.copy(f"CREATE TRIGGER note {rows} FOR EACH ROW {note}")

    def transfer(self, count, rows=1, pad=0, to="credits"):
        with self.server.connect() as connection, connection.cursor() as cursor:
            for _ in range(count):
                first, self.last_id = self.last_id + 1, self.last_id + rows
                ids = f"generate_series({first}, {self.last_id}) seq" if self.is_postgres else f"seq_{first}_to_{self.last_id}"
                cursor.execute("BEGIN")
                cursor.execute(f"INSERT INTO {to} (id, amount, pad) SELECT seq, 1, repeat('x', {pad}) FROM {ids}")
                cursor.execute(f"UPDATE debits SET amount = amount - {rows}")
                cursor.execute("COMMIT")

    def check(self, when):
        wait(f"the copy {when}", lambda: self.copy("SELECT amount FROM debits") == [(-self.last_id,)], seconds=800)
        assert self.copy("SELECT DISTINCT total FROM sums WHERE total IS NOT NULL") == [(0,)], when

    def end(self, table):
        """The last stable offset of a table's topic."""
        consumer = Consumer({"bootstrap.servers": self.node.bootstrap, "group.id": "ends", "log_level": 0})
        end = consumer.get_watermark_offsets(TopicPartition(f"{self.prefix}.{table}", 0), timeout=60)[1]
        consumer.close()
        return end


@pytest.mark.parametrize("node", [node_that_compacts], indirect=True)
@pytest.mark.parametrize("kind", ["postgres", "mariadb"])
def test_each_commit_is_whole(kind, node, request, eventually):
    """The cases share their servers, because those take longer to start than most cases take to run."""
    bank = Bank(request.getfixturevalue(kind), node, kind)
    bank.start_sink()
    bank.watch()
    bank.transfer(1, rows=3000)
    bank.start_source()
    bank.check("after the snapshot")
    for case in (a_repair_of_an_idle_source, live, a_first_row, a_pause_with_compaction, kills_in_a_large_transaction, a_deleted_source):
        case(bank, node)
        bank.check(f"after {case.__name__}")
        # A slow or repeated write is reported until its commit, and the status follows the rows. A warning would stay.
        eventually(f"no problem after {case.__name__}", lambda: [task.get("trace") for task in node.tasks("copy")], [None], seconds=30)


def lose_the_note(bank, node):
    """The source publishes no point for the records of others."""
    topic = f"{bank.prefix}.notes"
    node.produce(topic, [(node.read(topic)[0].key(), None)])
    wait("the tombstone", lambda: not bank.copy("SELECT id FROM notes"))


def a_repair_of_an_idle_source(bank, node):
    lose_the_note(bank, node)
    node.run("reconcile", "cdc", "--repair", "--yes")
    wait("the repair", lambda: bank.copy("SELECT id FROM notes"))


def live(bank, _):
    bank.transfer(200)
    bank.transfer(3, rows=1500)


def a_first_row(bank, _):
    """The topic is new, so the sink doesn't read it when the other half arrives."""
    bank.transfer(1, to="late")


def a_pause_with_compaction(bank, node):
    topic = f"{bank.prefix}.debits"
    node.stop("copy")
    before = bank.end("credits")
    bank.transfer(30, rows=100, pad=PAD)
    wait("the backlog", lambda: bank.end("credits") > before + 3000)
    node.run("topic", "alter", topic, "-o", "cleanup.policy=compact", "-o", "segment.ms=1", "-o", "min.cleanable.dirty.ratio=0")
    bank.transfer(1)
    wait("compaction", lambda: len(node.read(topic)) <= 2)
    node.run("topic", "alter", topic, "--unset", "segment.ms")
    node.resume("copy")


def kills_in_a_large_transaction(bank, node):
    before, debits = bank.end("credits"), bank.end("debits")
    with bank.server.connect("copy") as blocker, blocker.cursor() as cursor:
        # The sink has written all other parts when it waits for this row.
        cursor.execute("BEGIN")
        cursor.execute(f"INSERT INTO credits (id) VALUES ({bank.last_id + LARGE_ROWS})")
        with bank.proxy.fault("throttle"):
            bank.transfer(1, rows=LARGE_ROWS, pad=PAD)
            wait("a part in the log", lambda: bank.end("credits") > before)
            assert bank.end("debits") == debits
            node.kill()
        bank.proxy.disconnect()
        node.start()
        waiting = "pg_locks WHERE NOT granted" if bank.is_postgres else "information_schema.innodb_lock_waits"
        wait("the last part", lambda: bank.copy(f"SELECT 1 FROM {waiting}"), seconds=800, pause=0.2)
        # After the restart, a new column is in the same range.
        bank.server.sql("ALTER TABLE credits ADD extra INT")
        before = bank.end("credits")
        bank.transfer(1)
        wait("the wider row", lambda: bank.end("credits") > before)
        node.kill()
        cursor.execute("ROLLBACK")
    node.start()


def a_deleted_source(bank, node):
    node.delete("cdc")
    lose_the_note(bank, node)


@pytest.mark.parametrize("kind", ["postgres", "mariadb"])
def test_a_large_transaction_with_a_bad_row_and_a_new_table(kind, node, request):
    bank = Bank(request.getfixturevalue(kind), node, kind)
    bank.copy("DROP TABLE late; ALTER TABLE credits ADD CHECK (id <> 4000)")
    bank.transfer(1, rows=5000, pad=PAD)
    bank.server.sql("INSERT INTO late VALUES (1, 0, '')")
    # In one topic, the row of the new table follows the first parts.
    bank.start_source({"transforms": "r", "transforms.r.type": "RegexRouter", "transforms.r.regex": r"(.*)\.(credits|late)", "transforms.r.replacement": "$1.both"})
    wait("the snapshot", lambda: node.read(f"{bank.prefix}.notes"))
    bank.start_sink({"errors.tolerance": "all", "collection.name.format": "${source.table}"})
    wait("the warning", lambda: "without its bad records" in node.trace("copy"), seconds=600)
    assert bank.copy("SELECT count(*) FROM credits UNION ALL SELECT count(*) FROM late") == [(4999,), (1,)]
    assert len(node.read("connect-dlq.copy")) == 1


@pytest.mark.parametrize("target", ["postgres", "sqlite"])
def test_a_sql_sink_commits_a_large_transaction_and_a_refill_once(target, postgres, node):
    bank, file = Bank(postgres, node, "postgres"), DIR / f"copy-{node.port}.db"
    (DIR / "url").write_text(postgres.url("copy"))
    place = f"url = '${{file:{DIR}/url}}'" if target == "postgres" else f"path = '{file}'"

    def count():
        if target == "postgres":
            return bank.copy("SELECT count(*) FROM credits")[0][0]
        with contextlib.closing(sqlite3.connect(file)) as database:
            return database.execute("SELECT count(*) FROM credits").fetchone()[0]

    def create_sink(name):
        node.put(name, capture.source(postgres, name, FORMATS))
        wait("the snapshot", lambda: node.read(f"{name}.public.credits"))
        node.sql(f"""CREATE TABLE {name} (id INT PRIMARY KEY, amount INT, pad TEXT) WITH (topic = '{name}.public.credits', format = 'debezium');
            DROP SINK IF EXISTS s; CREATE SINK s FROM {name} WITH (connector = '{target}', {place}, table = 'credits', refill = true)""")

    def next_count(old):
        return wait("a commit", lambda: {count()} - {old}, seconds=600).pop()

    bank.transfer(1)
    create_sink("one")
    wait("the first row", lambda: count() == 1)
    bank.transfer(1, rows=4000, pad=PAD)
    assert next_count(1) == 4001
    node.delete("one")
    postgres.sql("DELETE FROM credits WHERE id = 1")
    create_sink("two")
    assert next_count(4001) == 4000


def test_the_status_of_several_tasks_says_that_they_split_transactions(postgres, node):
    bank = Bank(postgres, node, "postgres")
    for tasks in (1, 2):
        bank.start_sink({"tasks.max": tasks})
        wait("the tasks", lambda tasks=tasks: len(node.tasks("copy")) == tasks)
        assert ("consistency" in node.run("connector", "status", "copy", "--json")) == (tasks > 1)


def requests_by_api(node):
    found = re.findall(r'mainstem_request_seconds_count\{api="(\w+)"} (\d+)', requests.get(f"{node.console_url}/metrics?summary=true", timeout=60).text)
    return Counter({api: int(count) for api, count in found})


def test_the_requests_of_a_commit_do_not_grow_with_the_tables(postgres, node):
    bank, commits, costs = Bank(postgres, node, "postgres"), 100, []
    bank.start_sink()
    bank.transfer(1)
    for first, last in [(3, 30), (30, 300)]:
        postgres.sql(";".join(f"CREATE TABLE t{at} (id INT PRIMARY KEY); INSERT INTO t{at} VALUES (1)" for at in range(first, last)))
        bank.start_source()
        wait("the tables", lambda last=last: len(bank.copy("SELECT 1 FROM mainstem_connector_positions WHERE next_offset > 0")) == last, seconds=600)
        before = requests_by_api(node)
        with postgres.connect("copy") as copy:
            for _ in range(commits):
                bank.transfer(1)
                wait("the commit", lambda copy=copy: copy.execute("SELECT amount FROM debits").fetchone() == (-bank.last_id,), pause=0.005)
        cost = requests_by_api(node) - before
        print(last, "tables:", {api: count / commits for api, count in cost.items()})
        costs.append(cost.total() / commits)
    # These include the source's requests, and the looks of each second. One request for each table would add 270.
    assert 0 < costs[1] < costs[0] + 27, costs


def test_sinks_share_connections(postgres, node):
    postgres.sql("CREATE ROLE copier LOGIN PASSWORD 'sesame' CONNECTION LIMIT 16; GRANT CREATE ON SCHEMA public TO copier")
    (DIR / "url").write_text(f"postgres://copier:sesame@127.0.0.1:{postgres.port}/postgres")
    node.run("topic", "create", "e")
    sinks = [f"s{at}" for at in range(100)]
    node.sql("CREATE SOURCE e (id INT);" + ";".join(f"CREATE SINK {name} FROM e WITH (connector = 'postgres', url = '${{file:{DIR}/url}}')" for name in sinks))
    node.produce("e", [(None, json.dumps({"id": 1}))])
    wait("the rows", lambda: len(postgres.sql(" UNION ALL ".join(f"SELECT id FROM {name}" for name in sinks))) == len(sinks))
    print("connections:", postgres.sql("SELECT count(*) FROM pg_stat_activity WHERE usename = 'copier'"))
    assert "too many connections" not in postgres.log.read_text()
