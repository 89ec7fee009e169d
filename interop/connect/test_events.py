"""The form of a source's events, the keys that it finds, and what a lake makes of them."""

import json

import capture
import pytest
from harness import DIR, wait
from test_migrations import query
from test_sources import migrate, source

ORDERS = "CREATE TABLE orders (id int PRIMARY KEY, customer varchar(20), price decimal(10,2), placed timestamp(6) NULL, day date)"
ROW = {"id": 1, "customer": "Ada Lovelace", "price": 1234.5, "day": "2026-01-31"}


def first_event(node, server, kind, options=""):
    migrate(server, ORDERS)
    node.run("sql", "--wait", "-e", source(server, kind).replace(")", f"{options})"))
    server.sql("INSERT INTO orders VALUES (1, 'Ada Lovelace', 1234.50, '2026-01-31 12:00:00.25', '2026-01-31')")
    return json.loads(node.run("consume", "shop.orders", "--from-beginning", "--json", "--max", 1))


@pytest.mark.parametrize("kind", ["postgres", "mariadb"])
def test_an_insert_is_small_and_readable_without_a_schema(request, node, kind):
    record = first_event(node, request.getfixturevalue(kind), kind)
    event = json.loads(record["value"])
    assert len(record["key"]) + len(record["value"]) <= 400, record
    assert event["after"].pop("placed").startswith("2026-01-31T12:00:00.25")
    assert (event["op"], event["before"], event["after"]) == ("c", None, ROW)


def test_an_option_adds_the_envelope(postgres, node):
    event = json.loads(first_event(node, postgres, "postgres", ", envelope = 'true'")["value"])
    assert (event["schema"]["name"], event["payload"]["after"]["day"]) == ("shop.orders.Envelope", 20484)
    assert "envelope" in node.refusal("sql", "-e", source(postgres).replace("CREATE", "CREATE OR REPLACE"))


def test_a_unique_index_is_a_key(postgres, node, eventually):
    migrate(postgres, "CREATE TABLE t (loose int UNIQUE, mail text NOT NULL UNIQUE, n int); INSERT INTO t VALUES (NULL, 'a', 1), (NULL, 'b', 2), (1, 'c', 3)")
    node.run("sql", "--wait", "-e", source(postgres))
    migrate(postgres, "UPDATE t SET mail = 'd' WHERE n = 1; DELETE FROM t WHERE n = 2")
    eventually("the changes", lambda: query(node, "SELECT mail, n FROM shop.t ORDER BY 1"), ([("c", 3), ("d", 1)], ""))
    identity = "SELECT relreplident::text FROM pg_class WHERE relname = 't'"
    assert postgres.sql(identity) == [("i",)]
    node.sql("DROP SOURCE shop")
    assert postgres.sql(identity) == [("d",)]


@pytest.mark.parametrize("key", ["CONSTRAINT first UNIQUE", "CONSTRAINT first PRIMARY KEY"])
def test_a_table_that_comes_back_with_another_key_keeps_its_rows(postgres, node, eventually, key):
    migrate(postgres, f"CREATE TABLE t (a int NOT NULL, b int NOT NULL, {key} (a)); INSERT INTO t VALUES (1, 10), (2, 20)")
    node.run("sql", "--wait", "-e", source(postgres))
    postgres.sql("ALTER TABLE t DROP CONSTRAINT first")
    wait("the table to leave the capture", lambda: "not captured" in node.sql("SHOW JOBS"))
    postgres.sql("CREATE UNIQUE INDEX ON t (b)")
    wait("the warning", lambda: "another primary key" in query(node, "SELECT * FROM shop.t")[1])
    assert query(node, "SELECT a, b FROM shop.t ORDER BY a")[0] == [(1, 10), (2, 20)]


def test_a_lake_has_one_row_for_each_group(node, eventually):
    node.sql(f"""CREATE TABLE t (id INT PRIMARY KEY, city TEXT, n INT); CREATE MATERIALIZED VIEW cities AS SELECT city, sum(n) AS n FROM t GROUP BY city;
        CREATE SINK lake FROM cities WITH (connector = 'iceberg', warehouse = '{DIR / "groups"}', commit.interval.ms = 100)""")
    for statement, rows in [
        ("INSERT INTO t VALUES (1, 'Lyon', 5), (2, NULL, 1)", [("Lyon", 5), (None, 1)]),
        ("INSERT INTO t VALUES (3, 'Lyon', 5), (4, NULL, 2)", [("Lyon", 10), (None, 3)]),
        ("DELETE FROM t WHERE city IS NULL", [("Lyon", 10)]),
    ]:
        node.sql(statement)
        eventually(statement, lambda: query(node, "SELECT city, n FROM lake ORDER BY 1")[0], rows, seconds=30)
    node.run("reconcile", "lake")


def test_connectors_lose_nothing_by_default(postgres, node, eventually):
    migrate(postgres, "CREATE TYPE pair AS (a int, b int); CREATE TABLE t (id int PRIMARY KEY, n int DEFAULT 10, p pair); INSERT INTO t VALUES (1, NULL, '(1,2)'), (2, 2, NULL)")
    postgres.sql("CREATE DATABASE copy")
    defaults = ("drift.repair.enabled", "include.unknown.datatypes", "replace.null.with.default", "skipped.operations", "schemas.enable")
    node.put("cdc", {name: value for name, value in capture.source(postgres, "cdc", {}).items() if not name.endswith(defaults)})
    sink = {"connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "topics": "cdc.public.t", "collection.name.format": "t", "schema.evolution": "basic"}
    login = {"connection.url": f"jdbc:postgresql://127.0.0.1:{postgres.port}/copy", "connection.username": "postgres", "connection.password": postgres.PASSWORD}
    node.put("copy", sink | login | {"insert.mode": "upsert", "primary.key.mode": "record_key"})
    wait("the table", lambda: postgres.sql("SELECT to_regclass('t')", "copy")[0][0])
    for statement, rows in [
        ("SELECT 1", [(1, None, "(1,2)"), (2, 2, None)]),
        ("DELETE FROM t WHERE id = 2", [(1, None, "(1,2)")]),
        ("TRUNCATE t; INSERT INTO t VALUES (3, 3, NULL)", [(3, 3, None)]),
    ]:
        migrate(postgres, statement)
        eventually(statement, lambda: postgres.sql("SELECT id, n, convert_from(p, 'utf8') FROM t ORDER BY 1", "copy"), rows, seconds=60)
