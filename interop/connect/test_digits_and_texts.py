"""The digits of quotients, the text of values, and the time zone of views. PostgreSQL judges each result, and a warning is a failure."""

import json
import re
import sqlite3
from contextlib import closing
from decimal import Decimal

import pytest
from confluent_kafka import Producer
from harness import DIR, wait
from test_migrations import query
from test_sources import migrate
from test_types import Client, capture, create_views, differences, expressions

TABLE = """CREATE TABLE t (id int PRIMARY KEY, n bigint, price numeric(12,2), x float8, r real, at timestamptz, ts timestamp, day date, iv interval, ids int[], tags text[]);
INSERT INTO t VALUES (1, 7, 0.01, 1, 0.1, '2026-02-01 03:00+00', '2026-01-31 12:00:00.5', '2026-01-31', '1 day 02:00', '{1,NULL}', '{"a b","",NULL,x}'),
    (2, 6, 9999999999.99, 1e15, 1e6, '2026-03-08 07:30+00', '0044-03-15 12:00 BC', 'infinity', '-1 mon', '{}', '{"\\""}'),
    (3, 9000000000000000, 2.50, 1234.56, 'NaN', '2026-01-31 23:00+00', 'infinity', '20260-01-01', '0', NULL, NULL), (4, 1, 3, -1e-5, 3, NULL, NULL, NULL, NULL, NULL, NULL)"""
QUOTIENTS = """
    12 / 1000000.0 + 0 * id; 2 / 3.0 + 0 * id; price / 7; n / 7.0; price / n * 1e3 + 1; (price + 2) / 3 * ((price + 2) / 7) / 1e3::numeric; x::numeric; n::numeric / 3; price::numeric
    '0.123456789012345678901234'::numeric + 0 * id; round(price / 3, 2); (price / 3)::numeric(14,1)
"""
AGGREGATES = [
    "SELECT id % 2 AS id, avg(price) AS v FROM t GROUP BY 1",
    "SELECT 1 AS id, avg(DISTINCT price) AS v FROM t",
    "SELECT 1 AS id, avg(price / 3) AS v FROM t",
    "SELECT id, a * a AS v FROM (SELECT id, price / 7 AS a FROM t WHERE id <> 2) s",
    "SELECT id, avg(price) OVER (PARTITION BY id % 2 ORDER BY id ROWS 1 PRECEDING) AS v FROM t",
]
TEXTS = """
    x::text; r::text; at::text; ts::text; day::text; iv::text; ids::text; tags::text; concat(x, '|', at, '|', ts, '|', ids); 'k' || x || at; md5(at::text || ts::text)
    (at - TIMESTAMPTZ '2026-01-01 00:00+00')::text; (at AT TIME ZONE 'Asia/Tokyo')::text; ts::timestamp(0)::text; date_trunc('day', at)::text; TIMESTAMP '2026-01-31 12:00' || id::text
"""
IN_A_ZONE = [
    "SELECT at::date AS day, count(*) AS n FROM t GROUP BY 1",
    "SELECT id, date_trunc('month', at) AS v, at + INTERVAL '1 day' AS next, extract(hour FROM at)::int AS hour, at::text AS text FROM t",
    "SELECT id, (at AT TIME ZONE 'Asia/Tokyo')::text AS v FROM t",
    "SELECT id FROM t WHERE at >= '2026-02-01'",
    "SELECT id FROM t WHERE at > now() - INTERVAL '36500 days'",
]

# The columns must have the same order, too.
SYNTAX = [
    "SELECT * FROM (SELECT price, id FROM t) b JOIN (SELECT n, id FROM t) a USING (id)",
    "WITH b AS (SELECT price, id + 1 AS id FROM t) SELECT * FROM b FULL JOIN (SELECT n, id FROM t) a USING (id) LEFT JOIN (SELECT id AS k, n FROM t) c USING (n)",
    "SELECT * FROM (SELECT price, n, id FROM t) b NATURAL JOIN (SELECT id, day, n FROM t) a",
    "SELECT -n AS n, id FROM t ORDER BY n + 0 LIMIT 2",
    "SELECT -n AS n, id FROM t ORDER BY t.n LIMIT 2",
    "SELECT -n AS n, id FROM t ORDER BY n, n + 0 LIMIT 2",
    "WITH top AS (SELECT id % 2 AS k, sum(price) AS price FROM t GROUP BY 1 ORDER BY sum(t.price) DESC LIMIT 1) SELECT k, price FROM top",
    "SELECT s.n FROM (SELECT -n AS n FROM t ORDER BY n * 2 LIMIT 1) s",
    "SELECT -m AS m FROM t, unnest(ARRAY[id, id + 10]) AS e (m) ORDER BY m + 0 LIMIT 2",
    "SELECT DISTINCT ON (n) n % 2 AS n, id FROM t ORDER BY n, id",
    "SELECT id % 1 AS k, string_agg(DISTINCT n::text, ',') AS texts, array_agg(DISTINCT 9 - id)::text AS ids FROM t GROUP BY 1",
    "SELECT id, count(*) OVER (PARTITION BY id % 1 ORDER BY price RANGE 0.495 PRECEDING) AS v FROM t",
    "SELECT id % 1 AS k, percentile_cont(0.123456789) WITHIN GROUP (ORDER BY n DESC) AS v, regr_r2(1, id) AS fit FROM t GROUP BY 1",
    "SELECT id, upper('straße' COLLATE \"C.utf8\") AS big, lower('İ ΟΔΟΣ' COLLATE \"C.utf8\") AS small FROM t",
]


@pytest.fixture
def client(postgres, node):
    migrate(postgres, TABLE.replace(";\n", "; "))
    return capture(node, postgres, "postgres")


def both_ways(client, queries, expected, eventually, seen=lambda rows: rows):
    assert not differences(queries, lambda it: seen(expected(it)), lambda it: seen(client.rows(it)))
    assert not client.warnings
    views = create_views(client, queries)
    eventually("the views", lambda: differences(queries, lambda it: seen(expected(it)), lambda it: seen(views(it))), [], seconds=60)


def digits(rows):
    """Both may round the last of 16 digits in another direction."""
    return rows if isinstance(rows, str) else [(key, f"{Decimal(value):.14e}") for key, value in rows]


def test_quotients_keep_their_digits(client, postgres, eventually):
    queries = [f"SELECT id, {it} AS v FROM t" for it in expressions(QUOTIENTS)] + AGGREGATES
    both_ways(client, queries, Client(postgres.url()).rows, eventually, digits)


def test_a_sum_in_a_view_divides_as_in_a_query(client, postgres, eventually):
    judge, totals = Client(postgres.url()), "VIEW totals AS SELECT sum(n) AS total, count(*) AS k, sum(id::int) AS ids FROM t WHERE id <> 3"
    judge.connection.execute(f"CREATE {totals}")
    client.connection.execute(f"CREATE MATERIALIZED {totals}")
    query = "SELECT ids / k AS id, total / k AS v FROM totals"
    eventually("the view", lambda: client.rows("SELECT k FROM totals"), [("3",)])
    client.warnings.clear()
    both_ways(client, [query], judge.rows, eventually, digits)


def test_a_value_has_the_text_of_postgres(client, postgres, eventually):
    both_ways(client, [f"SELECT id, {it} AS v FROM t" for it in expressions(TEXTS)], Client(postgres.url()).rows, eventually)


def test_names_orders_and_statistics_are_those_of_postgres(client, postgres, eventually):
    judge = Client(postgres.url())
    both_ways(client, SYNTAX, judge.rows, eventually)
    for text in [*SYNTAX, "SELECT * FROM generate_series(1, 2), generate_series(1, 2) g"]:
        ours, theirs = ([it.name for it in side.connection.execute(text).description] for side in (client, judge))
        assert ours == theirs, text
    assert "only once" in client.rows("WITH r AS (SELECT random() AS x) SELECT a.x = b.x FROM r a, r b")


def test_a_view_computes_in_the_zone_of_its_session(client, postgres, node, eventually):
    judge, zoned = (Client(it, "America/New_York") for it in (postgres.url(), f"postgresql://{node.psql_address}"))
    both_ways(zoned, IN_A_ZONE, judge.rows, eventually)
    local = "SELECT id, at AT TIME ZONE 'Asia/Tokyo' AS v FROM t"
    zoned.connection.execute(f"CREATE MATERIALIZED VIEW local_times AS {local}")
    eventually("the local times", lambda: zoned.rows("SELECT * FROM local_times"), judge.rows(local))
    assert "America/New_York" in node.sql("SHOW CREATE MATERIALIZED VIEW local_times")
    node.restart()
    postgres.sql("INSERT INTO t (id, at) VALUES (5, '2026-02-01 04:00+00')")
    eventually("another zone's reader", lambda: Client(f"postgresql://{node.psql_address}").rows("SELECT * FROM v0"), judge.rows(IN_A_ZONE[0]), seconds=30)


def test_sums_and_quotients_sort_as_numbers_in_sqlite(node, eventually):
    file = DIR / "sums.db"
    node.sql(f"""CREATE TABLE t (id INT PRIMARY KEY, city TEXT, amount DECIMAL(20,2));
        CREATE MATERIALIZED VIEW cities AS SELECT city, sum(amount) AS total, sum(amount) / 3 AS third FROM t GROUP BY city;
        CREATE SINK live FROM cities WITH (connector = 'sqlite', path = '{file}');
        INSERT INTO t VALUES (1, 'Lyon', 100), (2, 'Turin', 9.50), (3, 'Oslo', -20), (4, 'Rome', 9007199254740993.01)""")
    rows = [("Oslo", -20), ("Turin", 9.5), ("Lyon", 100), ("Rome", b"9007199254740993.01")]
    with closing(sqlite3.connect(file)) as live:
        wait("the table", lambda: live.execute("SELECT 1 FROM sqlite_master WHERE name = 'live'").fetchall())
        for column in ("total", "third"):
            eventually(column, lambda column=column: live.execute(f"SELECT city, total FROM live ORDER BY {column}").fetchall(), rows)
    node.run("reconcile", "live")


def as_in_release_5(node, name):
    """Stores a view without the conventions of this release. It must be paused, and have only zeros so far."""
    lines = node.run("consume", "mainstem.definitions", "--until-end", "--committed", "--json").splitlines()
    stored = [it["value"] for it in map(json.loads, lines) if it["key"] == name][-1]
    old = re.sub(r'"is_exact":true,|,"is_exact":true', "", stored).replace("[30,20]", "[16,6]")
    assert "is_exact" not in old
    producer = Producer({"bootstrap.servers": node.bootstrap})
    producer.produce("mainstem.definitions", old, name)
    assert producer.flush(30) == 0


def test_an_older_view_gets_its_digits_if_nothing_is_lost(node, eventually):
    views = {"plain": "price / 1000000 AS v FROM t", "printed": "price / 1000000 AS v, id::text AS k FROM t", "expired": "price / 1000000 AS v FROM old"}
    for table in ("t", "old"):
        node.sql(f"CREATE TABLE {table} (id INT PRIMARY KEY, price DECIMAL(12,2)); INSERT INTO {table} VALUES (0, 0)")
    for name, text in views.items():
        node.sql(f"CREATE MATERIALIZED VIEW {name} AS SELECT id, {text}")
        eventually(name, lambda name=name: query(node, f"SELECT id FROM {name}")[0], [(0,)])
        node.sql(f"PAUSE {name}")
        as_in_release_5(node, name)
    node.run("topic", "alter", "old", "--set", "cleanup.policy=delete")
    node.expire("old")
    node.restart()
    node.sql("INSERT INTO t VALUES (1, 0.12); INSERT INTO old VALUES (1, 0.12); " + "; ".join(f"RESUME {name}" for name in views))
    node.restart()
    expected = [[(Decimal("0.00000012"),)], [(0,)], [(0,)]]
    eventually("the values", lambda: [query(node, f"SELECT v FROM {name} WHERE id = 1")[0] for name in views], expected, seconds=60)
    eventually("the problems", lambda: sorted(re.findall(r"(\w+) keeps the rules", node.sql("SHOW JOBS"))), ["expired", "printed"], seconds=30)
