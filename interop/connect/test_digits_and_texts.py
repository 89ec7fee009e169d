"""The digits of quotients, the text of values, and the time zone of views. PostgreSQL judges each result, and a warning is a failure."""

import sqlite3
from contextlib import closing
from decimal import Decimal

import pytest
from harness import DIR, wait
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
