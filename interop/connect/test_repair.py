"""A repair destroys no good row in PostgreSQL or MariaDB, and an undo gives back the others. The sinks log in with few privileges."""

import json
import subprocess

import capture
import pytest
from apache import JSON
from harness import DIR, MAINSTEM, wait

PASSWORD = "narrow-sesame"


def reconcile(node, *words):
    """The exit code, and the last outcome."""
    done = subprocess.run([MAINSTEM, "reconcile", *words, "--bootstrap", node.bootstrap, "--yes", "--json"], capture_output=True, text=True, check=False)
    print(words, done.stdout, done.stderr)
    return done.returncode, json.loads((done.stdout.splitlines() or ["{}"])[-1])


class Target:
    """A database in which the user `narrow` may create tables, and read and write the rows of the others."""

    def __init__(self, server, node, kind):
        self.node, self.kind, self.sql = node, kind, server.sql
        self.is_postgres = kind == "postgres"
        if self.is_postgres:
            self.schema, self.address = "public", f"127.0.0.1:{server.port}/postgres"
            self.sql(f"CREATE ROLE narrow LOGIN PASSWORD '{PASSWORD}'; GRANT CREATE ON SCHEMA public TO narrow")
            self.sql("ALTER DEFAULT PRIVILEGES GRANT SELECT, INSERT, UPDATE, DELETE ON TABLES TO narrow")
        else:
            self.schema, self.address = "shop", f"127.0.0.1:{server.port}/shop"
            self.sql(f"CREATE USER narrow IDENTIFIED BY '{PASSWORD}'; GRANT SELECT, INSERT, UPDATE, DELETE, CREATE ON shop.* TO narrow")
        (DIR / "narrow").write_text(f"{kind}://narrow:{PASSWORD}@{self.address}")
        self.options = f"connector = '{kind}', url = '${{file:{DIR}/narrow}}'"

    def sink(self, name, topic, table):
        url = f"jdbc:{'postgresql' if self.is_postgres else 'mariadb'}://{self.address}"
        login = {"connection.url": url, "connection.user": "narrow", "connection.password": PASSWORD}
        keys = {"insert.mode": "upsert", "pk.mode": "record_key", "pk.fields": "id", "delete.enabled": "true"}
        formats = {"key.converter": JSON, "value.converter": JSON, "key.converter.schemas.enable": "false", "value.converter.schemas.enable": "false"}
        self.node.put(name, login | keys | formats | {"connector.class": "jdbc-sink", "topics": topic, "table.name.format": table})

    def send(self, topic, *pairs):
        self.node.produce(topic, [(json.dumps(key), None if a is None else json.dumps({"id": key, "a": a})) for key, a in pairs])

    def rows(self, table="t"):
        return self.sql(f"SELECT * FROM {table} ORDER BY id")

    def wait_for(self, rows, table="t"):
        wait(f"{rows} in {table}", lambda: self.sql(f"SELECT id, a FROM {table} ORDER BY id") == rows)


@pytest.fixture(params=["postgres", "mariadb"])
def target(request, node):
    return Target(request.getfixturevalue(request.param), node, request.param)


def test_sinks(target, node):
    """The cases share their servers, because those take longer to start than the cases take to run."""
    for case in (a_second_writer, earlier_rows, loose_keys, an_undo):
        case(target, node)


def a_second_writer(target, node):
    target.sql("CREATE TABLE shared (id bigint PRIMARY KEY, a bigint)")
    target.send("eu", (1, 1))
    target.send("us", (2, 2))
    target.sink("eu", "eu", f"{target.schema}.shared")
    node.sql(f"CREATE TABLE us (id BIGINT PRIMARY KEY, a BIGINT); CREATE SINK by_sql FROM us WITH ({target.options}, table = 'shared')")
    target.wait_for([(1, 1), (2, 2)], "shared")
    for name, other in [("eu", "sink by_sql"), ("by_sql", "connector eu")]:
        code, outcome = reconcile(node, name, "--repair")
        assert (code, target.rows("shared")) == (3, [(1, 1), (2, 2)])
        assert other in outcome["unchecked"][0]


def earlier_rows(target, node):
    target.send("late", (2, 2))
    for table in ("by_connector", "by_sink"):
        target.sql(f"CREATE TABLE {table} (id bigint PRIMARY KEY, a bigint); INSERT INTO {table} VALUES (1, 1)")
    target.sink("by_connector", "late", "by_connector")
    node.sql(f"CREATE TABLE late (id BIGINT PRIMARY KEY, a BIGINT); CREATE SINK by_sink FROM late WITH ({target.options})")
    for name in ("by_connector", "by_sink"):
        target.wait_for([(1, 1), (2, 2)], name)
        code, outcome = reconcile(node, name, "--repair")
        assert (code, target.rows(name)) == (3, [(1, 1), (2, 2)])
        assert "had rows before" in outcome["unchecked"][0]


def loose_keys(target, node):
    types = ["varchar(20) COLLATE utf8mb4_general_ci", "varchar(20) CHARACTER SET latin1"]
    if target.is_postgres:
        target.sql("CREATE EXTENSION citext; CREATE SCHEMA apart; CREATE COLLATION apart.loose (provider = icu, locale = 'und-u-ks-level1', deterministic = false)")
        types = ["citext", "text COLLATE apart.loose"]
    for at, kind in enumerate(types):
        name = f"loose{at}"
        target.sql(f"CREATE TABLE {name} (id {kind} PRIMARY KEY, a bigint)")
        target.send(name, ("bob", 1), ("eve", 2), ("o'b\\", 4), ("Bob", 3), ("Eve", None))
        target.sink(name, name, name)
        right = [("bob", 3), ("o'b\\", 4)]
        target.wait_for(right, name)
        assert (reconcile(node, name, "--repair")[0], target.rows(name)) == (0, right)
        target.sql(f"UPDATE {name} SET a = 0; INSERT INTO {name} VALUES ('EVE', 0)")
        planted = target.rows(name)
        assert (reconcile(node, name, "--repair")[0], target.rows(name)) == (0, right)
        assert (reconcile(node, name, "--undo")[0], target.rows(name)) == (0, planted)


# Columns that no record sets, with values that are easily lost.
OWN = {
    "postgres": {
        "int GENERATED ALWAYS AS IDENTITY": "DEFAULT",
        "bigint GENERATED ALWAYS AS (id * 2) STORED": "DEFAULT",
        "float8": "0.1::float8 + 0.2",
        "real": "'NaN'",
        "bytea": "'\\x00ff'",
        "text": "'it''s \\ $1 😀'",
        "timestamptz": "'0044-03-15 12:00:00.000001+02 BC'",
        "json": "'{\"a\":  1.50}'",
        "int[]": "'[0:1]={1,NULL}'",
        "money": "12.34",
        "bool": "true",
    },
    "mariadb": {
        "bigint AS (id * 2) STORED": "DEFAULT",
        "double": "0.1e0 + 0.2e0",
        "float": "1.2345678",
        "bigint unsigned": "18446744073709551615",
        "decimal(40, 20)": "12345678901234567890.12345678901234567891",
        "blob": "x'00ff'",
        "text": "'it''s \\\\ $1 😀'",
        "date": "'0000-00-00'",
        "timestamp(6) NULL": "'2026-01-31 12:00:00.000001'",
        "bit(9)": "b'100000001'",
        "set('x', 'y')": "'x,y'",
        "point": "point(1, 2)",
    },
}


def an_undo(target, node):
    own = OWN[target.kind]
    target.sql(f"CREATE TABLE t (id bigint PRIMARY KEY, a bigint, {', '.join(f'c{at} {kind}' for at, kind in enumerate(own))})")
    target.send("t", (1, 1), (2, 2))
    target.sink("t", "t", "t")
    target.wait_for([(1, 1), (2, 2)])
    values = ", ".join(own.values())
    target.sql(f"DELETE FROM t; INSERT INTO t VALUES (2, 0, {values}), (3, 0, {values}), (4, 0, {values})")

    def rows():
        return target.sql("SELECT t::text FROM t ORDER BY id" if target.is_postgres else "SELECT *, c2 + 0e0 FROM t ORDER BY id")

    planted = rows()
    target.sql("CREATE TABLE child (id bigint, FOREIGN KEY (id) REFERENCES t (id) ON DELETE CASCADE); INSERT INTO child VALUES (3)")
    assert (reconcile(node, "t", "--repair")[0], rows(), target.rows("child")) == (1, planted, [(3,)])
    target.sql("DELETE FROM child")
    if target.is_postgres:
        target.sql("REVOKE SELECT ON t FROM narrow; GRANT SELECT (id, a) ON t TO narrow")
        assert (reconcile(node, "t", "--repair")[0], rows()) == (1, planted), "a row that can't be read whole can't be saved"
        target.sql("GRANT SELECT ON t TO narrow")

    assert reconcile(node, "t", "--repair")[0] == 0
    target.wait_for([(1, 1), (2, 2)])
    node.restart()
    node.wait_for("t")
    target.sql("INSERT INTO t (id, a) VALUES (4, 7)")
    newer = rows()[-1]
    code, undone = reconcile(node, "t", "--undo")
    assert (code, undone["restored"], undone["kept"], rows()) == (1, 3, 1, [*planted[:2], newer])


def test_a_source_is_repaired_and_undone(mariadb, node):
    mariadb.sql("CREATE TABLE t (id int PRIMARY KEY, a int); INSERT INTO t VALUES (1, 1), (2, 2), (3, 3)")
    node.put("cdc", mariadb.source("cdc", {"key.converter": JSON, "value.converter": JSON}))

    def rows():
        last = {json.loads(it.key())["payload"]["id"]: it.value() and json.loads(it.value())["payload"]["after"] for it in node.read("cdc.shop.t")}
        return {key: row["a"] for key, row in last.items() if row}

    wait("the snapshot", lambda: len(rows()) == 3)
    mariadb.sql("SET sql_log_bin = 0; DELETE FROM t WHERE id = 1; UPDATE t SET a = 0; INSERT INTO t VALUES (4, 0)")
    assert (reconcile(node, "cdc", "--repair")[0], rows()) == (0, {2: 0, 3: 0, 4: 0})
    mariadb.sql("UPDATE t SET a = 7 WHERE id = 3")
    wait("the update", lambda: rows()[3] == 7)
    code, undone = reconcile(node, "cdc", "--undo")
    assert (code, undone.get("restored"), undone.get("kept"), rows()) == (1, 3, 1, {1: 1, 2: 2, 3: 7})


def test_a_table_that_mariadb_hides_is_not_equal(mariadb, node):
    mariadb.sql("CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b LIKE a; INSERT INTO a VALUES (1); INSERT INTO b VALUES (1)")
    mariadb.sql(f"CREATE USER narrow IDENTIFIED BY '{PASSWORD}'; GRANT SELECT ON shop.a TO narrow; GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO narrow")
    for at, (tables, expected) in enumerate([("shop.a", 0), ("shop.a,shop.b", 3), ("shop\\..*", 3), ("", 3)]):
        node.put(f"c{at}", mariadb.source(f"c{at}", {"database.user": "narrow", "database.password": PASSWORD, "table.include.list": tables}))
        wait("the snapshot", lambda at=at: node.read(f"c{at}.shop.a"))
        code, outcome = reconcile(node, f"c{at}")
        assert (code, outcome["equal"]) == (expected, 1), tables


def test_a_table_that_postgres_cannot_publish_is_not_equal(postgres, node):
    postgres.sql("CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (id int PRIMARY KEY); INSERT INTO a VALUES (1)")
    node.put("cdc", capture.source(postgres, "cdc", {"table.include.list": "public.a,public.b,public.later_.*", "publication.autocreate.mode": "filtered"}))
    wait("the snapshot", lambda: node.read("cdc.public.a"))
    partitioned = "CREATE TABLE b (id int PRIMARY KEY) PARTITION BY RANGE (id); CREATE TABLE part PARTITION OF b DEFAULT"
    changes = ["SELECT 1", "ALTER TABLE b RENAME TO c", "CREATE UNLOGGED TABLE b (id int PRIMARY KEY)", f"DROP TABLE b; {partitioned}"]
    for change, expected in zip(changes, [0, 3, 3, 3], strict=True):
        postgres.sql(change)
        code, outcome = reconcile(node, "cdc")
        assert (code, outcome["equal"]) == (expected, 1), change


def test_a_finished_snapshot_drops_no_slot_of_another_database(postgres, node):
    postgres.sql("CREATE TABLE a (id int PRIMARY KEY); INSERT INTO a VALUES (1)")
    postgres.sql("CREATE DATABASE other")
    slots = "SELECT database FROM pg_replication_slots"
    node.put("cdc", capture.source(postgres, "cdc", {"snapshot.mode": "initial_only"}))
    wait("the end of the snapshot", lambda: node.read("cdc.public.a") and not postgres.sql(slots))
    node.kill()
    postgres.sql("SELECT pg_create_logical_replication_slot('snapshot_cdc', 'pgoutput')", "other")
    [[now]] = postgres.sql("SELECT now()")
    node.start()
    dropped = f"SELECT 1 FROM pg_stat_activity WHERE backend_start > '{now}' AND state = 'idle' AND query LIKE 'SELECT pg_drop_replication_slot%'"
    wait("the connector's clean-up", lambda: postgres.sql(dropped))
    assert postgres.sql(slots) == [("other",)]
