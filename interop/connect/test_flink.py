"""Views over captured tables and Avro must have the same rows on Flink. The cluster is that of the manual's recipe, `cargo xtask flink`."""

import io
import json
import os
import subprocess
from datetime import UTC, date, datetime
from decimal import Decimal

import fastavro
import pytest
from harness import DIR, RANDOM, free_port
from servers import Node
from test_changes import register
from test_migrations import query
from test_sources import migrate, source

ENGINE = "WITH (engine = 'flink', flink.checkpoint.interval = '1 second', flink.parallelism = 1)"
TABLES = """CREATE TABLE customers (id int PRIMARY KEY, "Name" text, vip boolean);
CREATE TABLE orders (id bigint PRIMARY KEY, customer int, price numeric(38,2), plain numeric, x float8, day date, at timestamp, zoned timestamptz, doc jsonb, tags text[]);
INSERT INTO customers VALUES (1, 'Ann-Lee', true), (2, 'it''s', NULL);
INSERT INTO orders VALUES (1, 1, 9.5, 9.5, 1e300, '1969-12-31', '1969-12-31 23:59:59.999999', '2026-02-01 01:30:00-02:30', '{"a": {"b": [1, "x"]}}', '{a}'),
    (2, 2, -0.01, -100, -0.1, '0001-01-01', '9998-12-31 23:59:59.5', NULL, '{}', NULL), (3, 1, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL)""".replace(";\n", "; ")
REPORTS = [
    "SELECT id, price, plain, x, day, at, zoned, doc -> 'a' -> 'b' ->> 1 AS b, to_char(at, 'YYYY-MM-DD HH24:MI') AS shown FROM shop.orders",
    """SELECT split_part(c."Name", '-', 2) AS name, c.vip, date_trunc('week', o.zoned) AS week, sum(o.plain) AS total, approx_distinct(o.day) AS days,
        string_agg(c."Name", ',' ORDER BY c."Name") AS names FROM shop.orders o JOIN shop.customers c ON c.id = o.customer GROUP BY 1, 2, 3""",
    "SELECT id, sum(plain) OVER (PARTITION BY customer) AS total FROM shop.orders",
]


@pytest.fixture(scope="module")
def flink():
    with subprocess.Popen([os.environ["XTASK"], "flink"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as cluster:
        gateway, manager = (cluster.stdout.readline().strip().split("=")[1] for _ in range(2))
        yield ["--flink", gateway, "--flink-manager", manager]


@pytest.fixture
def node(flink):
    client = DIR / f"flink-{free_port()}.properties"
    client.touch()
    server = Node(*flink, "--flink-client", client)
    client.write_text(f"schema.registry.url={server.registry_url}")
    server.restart()
    yield server
    server.kill()


def compare(node, eventually, view, text):
    def rows(of):
        return sorted(query(node, of)[0], key=repr)

    expected = rows(text)
    assert expected
    eventually(f"the rows of {text}", lambda: rows(f"SELECT * FROM {view}"), expected, seconds=90)


def test_views_over_a_database_move_to_flink(node, postgres, eventually):
    migrate(postgres, TABLES)
    for at in range(10, 80):
        price = Decimal(f"{RANDOM.choice('+-')}{RANDOM.randrange(10 ** (at // 2 - 1))}e-2")
        postgres.sql(f"INSERT INTO orders (id, customer, price, plain, zoned) VALUES ({at}, 2, {price}, {at}.125, date '2026-01-01' + {at})")
    node.run("sql", "--wait", "-e", source(postgres))
    for at, text in enumerate(REPORTS):
        node.run("sql", "-e", f"CREATE MATERIALIZED VIEW v{at} AS {text}; CREATE OR REPLACE CONFIRMED MATERIALIZED VIEW v{at} {ENGINE} AS {text}")
        compare(node, eventually, f"v{at}", text)
    migrate(postgres, "DELETE FROM orders WHERE id > 70; UPDATE orders SET id = 4, plain = 1 WHERE id = 1; ALTER TABLE orders ALTER day TYPE date; DELETE FROM orders WHERE id = 2")
    eventually("the changes", lambda: query(node, "SELECT count(*) FROM shop.orders")[0], [(63,)])
    for at, text in enumerate(REPORTS):
        compare(node, eventually, f"v{at}", text)
        node.sql(f"DROP MATERIALIZED VIEW v{at}")
        assert not node.read(f"dlq.v{at}")


def test_a_view_over_avro_reads_each_version_of_the_schema(node, eventually):
    def logical(kind, name, **more):
        return {"type": kind, "logicalType": name, **more}

    state = {"type": "enum", "name": "State", "symbols": ["OPEN", "PAID"]}
    types = {"Id": "int", "state": state, "was": ["null", "State"], "ok": "boolean", "x": "double", "day": logical("int", "date"), "unused": {"type": "map", "values": "int"}}
    types |= {"price": logical("bytes", "decimal", precision=12, scale=2), "at": logical("long", "timestamp-micros"), "sent": logical("long", "timestamp-millis")}
    fields = [{"name": name, "type": kind} for name, kind in types.items()]
    at = datetime(1969, 12, 31, 23, 59, 59, 999999, UTC)
    row = {"state": "PAID", "was": None, "ok": True, "x": 0.1, "day": date(2026, 1, 31), "unused": {}, "price": Decimal("-9.50"), "at": at, "sent": at, "note": "new"}
    node.run("topic", "create", "sales")
    for number, more in enumerate([[], [{"name": "note", "type": "string", "default": "none"}]]):
        schema, payload = {"type": "record", "name": "shop.Sale", "fields": fields + more}, io.BytesIO()
        fastavro.schemaless_writer(payload, schema, {**row, "Id": number})
        node.produce("sales", [(None, register(node, "sales", json.dumps(schema)) + payload.getvalue())])
    text = "SELECT id, state, was, ok, x, day, price, at, sent, note FROM sales"
    node.sql(f"CREATE MATERIALIZED VIEW v {ENGINE} AS {text}")
    compare(node, eventually, "v", text)
    node.sql(f"CREATE MATERIALIZED VIEW middle {ENGINE} AS SELECT state, approx_percentile_cont(0.5) WITHIN GROUP (ORDER BY x + id) AS x FROM sales GROUP BY state")
    compare(node, eventually, "middle", "SELECT state, median(x + id) AS x FROM sales GROUP BY state")
    node.sql("DROP MATERIALIZED VIEW v; DROP MATERIALIZED VIEW middle")
