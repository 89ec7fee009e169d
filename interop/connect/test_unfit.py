"""Values that an event's field, or a target's type, can't hold. Each keeps its row, and every target has its exact text."""

import sqlite3
from contextlib import closing

import pytest
from harness import DIR
from test_sources import migrate
from test_types import Client, capture, create_views, differences

ORDINARY = "9.5, 1.5, 2.5, '2026-01-31', '2026-01-31 12:00', '{1,2}', '{1.5}'"
ODD = "'NaN', 1e-40, '-Infinity', 'infinity', '294276-12-31 00:00', '{{1,2},{3,4}}', '{NaN,1e-30}'"


def read(server, text):
    """The rows of a copy, or the error while its table or a column is missing."""
    try:
        return server.sql(text, "copy")
    except Exception as error:  # noqa: BLE001 - each client has its own error
        return repr(error)


def test_numbers_of_any_length_compute_as_in_postgres(node, postgres, eventually):
    values = ["1.005", "-2.5", "1" + "0" * 45 + ".25", "1e-45", "0", "Infinity", "-Infinity", "NaN", "Infinity", "7"]
    migrate(postgres, "CREATE TABLE t (id int PRIMARY KEY, n numeric, small numeric(5,2), name text); INSERT INTO t (id) VALUES (-1)")
    migrate(postgres, "INSERT INTO t VALUES " + ", ".join(f"({at}, '{it}', {at}.25)" for at, it in enumerate(values)))
    client, judge = capture(node, postgres, "postgres"), Client(postgres.url())
    queries = [
        "SELECT id / 2 AS pair, sum(n) AS total, round(avg(n), 3) AS mean, sum(small) AS other, round(sum(small), 1) AS rounded FROM t GROUP BY 1",
        "SELECT coalesce(sum(n), 0) AS total, avg(n) AS mean FROM t WHERE id < 0",
        "SELECT id, -n AS a, abs(n) AS b, round(n) AS c, round(n, -1) AS d, trunc(n, 2) AS e, ceil(n) AS f, floor(n) AS g FROM t",
        "SELECT id, n + 1 AS a, n - n AS b, n * 0 AS c, n * -2 AS d, 3 % nullif(n, 0) AS e FROM t",
        "SELECT id, sum(n) OVER (PARTITION BY id % 2 ORDER BY id ROWS 1 PRECEDING) AS total FROM t",
        "SELECT sum(coalesce(n, 0)) AS a, round(coalesce(sum(n), 0) * 2) AS b, sum(CASE WHEN id > 0 THEN n ELSE 0 END) AS c FROM t WHERE id < 4",
        "SELECT sum(n * small) AS a, round(sum(m), 1) AS b FROM (SELECT *, coalesce(n, 1.5) AS m FROM t) s WHERE id < 4",
        "SELECT max(x) AS most, sum(x) AS total FROM (SELECT small AS x FROM t UNION ALL SELECT n FROM t WHERE id IN (0, 9) UNION ALL SELECT id FROM t) u",
        "SELECT count(*) AS n FROM (SELECT n * 1.0 FROM t UNION SELECT id FROM t) u",
        "SELECT id, to_jsonb(n) AS doc FROM t",
        "SELECT id / 2 AS pair FROM t GROUP BY 1 HAVING sum(n) > 5",
    ]
    wrong = differences(queries, judge.rows, client.rows)
    assert not wrong, "\n".join(wrong)
    assert "sum" in client.rows("SELECT sum(n), sum(name) FROM t")
    views = create_views(client, queries)
    migrate(postgres, "DELETE FROM t WHERE n = 'NaN'; UPDATE t SET n = 12.5 WHERE id = 8")
    eventually("the views", lambda: differences(queries, judge.rows, views), [], seconds=60)
    assert not client.warnings


def test_the_odd_values_of_postgres_reach_views_and_copies(node, postgres, mariadb, eventually):
    migrate(postgres, "CREATE TABLE t (id int PRIMARY KEY, price numeric(5,2), rate numeric, x float8, until date, at timestamp, grid int[], prices numeric[], n int)")
    migrate(postgres, f"INSERT INTO t VALUES (1, {ORDINARY}, 0), (2, {ORDINARY}, 0)")
    client, judge = capture(node, postgres, "postgres"), Client(postgres.url())
    queries = ["SELECT sum(price) AS total, count(price) AS n, max(price) AS most FROM t", "SELECT id, prices[1] > 1 AS is_dear FROM t WHERE price > 9"]
    views = create_views(client, queries)
    for server, kind in (postgres, "postgres"), (mariadb, "mariadb"):
        server.sql("CREATE DATABASE copy")
        node.sql(f"CREATE SINK to_{kind} FROM shop WITH (connector = '{kind}', url = '{server.url('copy')}')")
    node.sql(f"CREATE MATERIALIZED VIEW ends AS SELECT id, x, until FROM t; CREATE SINK of_view FROM ends WITH (connector = 'mariadb', url = '{mariadb.url('copy')}')")
    texts = "mainstem_text_x, mainstem_text_until"

    def compare(row):
        whole = "SELECT t::text FROM t ORDER BY id"
        eventually("the copy", lambda: read(postgres, whole), postgres.sql(whole), seconds=60)
        eventually("the views", lambda: differences(queries, judge.rows, views), [], seconds=60)
        assert not differences(queries, judge.rows, client.rows)
        for table in "t", "of_view":
            eventually(table, lambda table=table: read(mariadb, f"SELECT x, concat(until), {texts} FROM {table} WHERE id = 2"), [row], seconds=60)
        for job in "shop", "to_postgres", "to_mariadb", "of_view":
            node.run("reconcile", job)

    # The second update needs the row's last version for its `before`.
    migrate(postgres, f"UPDATE t SET (price, rate, x, until, at, grid, prices) = ({ODD}) WHERE id = 2; UPDATE t SET n = 1")
    compare((None, "9999-12-31", "-Infinity", "infinity"))
    others = "SELECT price, mainstem_text_price, mainstem_text_rate, mainstem_text_at, grid FROM t WHERE id = 2"
    assert read(mariadb, others) == [(None, "NaN", "0." + "0" * 39 + "1", "294276-12-31 00:00:00", "{{1,2},{3,4}}")]
    migrate(postgres, f"UPDATE t SET (price, rate, x, until, at, grid, prices) = ({ORDINARY})")
    compare((2.5, "2026-01-31", None, None))


def test_the_sinks_of_a_view_still_sort_numbers_after_nan(node, postgres, mariadb, eventually):
    migrate(postgres, "CREATE TABLE t (id int PRIMARY KEY, price numeric(10,2)); INSERT INTO t VALUES (1, 9), (2, 100)")
    capture(node, postgres, "postgres")
    mariadb.sql("CREATE DATABASE copy")
    file = DIR / "prices.db"
    node.sql("CREATE MATERIALIZED VIEW v AS SELECT id % 10 AS k, sum(price) AS total FROM t GROUP BY 1; CREATE MATERIALIZED VIEW u AS SELECT price FROM t UNION ALL SELECT id FROM t")
    node.sql(f"CREATE SINK m FROM v WITH (connector = 'mariadb', url = '{mariadb.url('copy')}'); CREATE SINK s FROM v WITH (connector = 'sqlite', path = '{file}')")

    def in_sqlite(text):
        with closing(sqlite3.connect(file)) as copy:
            return copy.execute(text).fetchall()

    migrate(postgres, "INSERT INTO t VALUES (3, 'NaN')")
    eventually("MariaDB", lambda: read(mariadb, "SELECT total, mainstem_text_total FROM m WHERE k = 3"), [(None, "NaN")], seconds=60)
    eventually("SQLite", lambda: in_sqlite("SELECT total FROM s WHERE k = 3"), [("NaN",)], seconds=60)
    migrate(postgres, "DELETE FROM t WHERE id = 3")
    eventually("the greatest", lambda: read(mariadb, "SELECT max(total), count(*) FROM m") + in_sqlite("SELECT max(total), count(*) FROM s"), [(100, 2)] * 2, seconds=60)
    for sink in "m", "s":
        node.run("reconcile", sink)


@pytest.mark.parametrize("column", ["date", "datetime(3) NOT NULL", "timestamp NULL"])
def test_a_zero_date_is_before_all_others(node, postgres, mariadb, eventually, column):
    migrate(mariadb, f"CREATE TABLE t (id int PRIMARY KEY, day {column}, born date); INSERT IGNORE INTO t VALUES (1, '0000-00-00', '1980-00-00'), (2, '2026-01-31', NULL)")
    client = capture(node, mariadb, "mariadb")
    queries = ["SELECT count(day) AS n FROM t", "SELECT id FROM t WHERE day < '1971-01-01'"]
    views = create_views(client, queries)
    for server, kind in (postgres, "postgres"), (mariadb, "mariadb"):
        server.sql("CREATE DATABASE copy")
        node.sql(f"CREATE SINK to_{kind} FROM shop WITH (connector = '{kind}', url = '{server.url('copy')}')")
    migrate(mariadb, "INSERT IGNORE INTO t VALUES (3, '0000-00-00', NULL)")

    def expected(text):
        return sorted(tuple(map(str, row)) for row in mariadb.sql(text))

    eventually("the views", lambda: differences(queries, expected, views), [], seconds=60)
    assert not differences(queries, expected, client.rows) + client.warnings
    dates = "SELECT id, left(day, 10), concat(born) FROM t ORDER BY id"
    eventually("MariaDB", lambda: read(mariadb, dates), mariadb.sql(dates), seconds=60)
    dates = "SELECT day::text, left(mainstem_text_day, 10), born, mainstem_text_born FROM t WHERE id <> 2 ORDER BY id"
    eventually("PostgreSQL", lambda: read(postgres, dates), [("-infinity", "0000-00-00", None, "1980-00-00"), ("-infinity", "0000-00-00", None, None)], seconds=60)
    for job in "shop", "to_postgres", "to_mariadb":
        node.run("reconcile", job)


KEYS = {"postgres": ("numeric", ["NaN", "Infinity", "1"]), "mariadb": ("date", ["0000-00-00", "1970-01-01", "2026-01-31"])}


@pytest.mark.parametrize("kind", KEYS)
def test_an_odd_key_keeps_its_own_row(request, node, postgres, eventually, kind):
    server, (column, keys) = request.getfixturevalue(kind), KEYS[kind]
    insert = f"INSERT {'IGNORE' * (kind == 'mariadb')} INTO t VALUES "
    migrate(server, f"CREATE TABLE t (k {column} PRIMARY KEY, n int); {insert}" + ", ".join(f"('{key}', {at})" for at, key in enumerate(keys)))
    client = capture(node, server, kind)
    views = create_views(client, ["SELECT n FROM t"])
    postgres.sql("CREATE DATABASE copy")
    node.sql(f"CREATE SINK copy FROM shop WITH (connector = 'postgres', url = '{postgres.url('copy')}')")
    for change in "UPDATE t SET n = n + 10", "DELETE FROM t WHERE n = 10", f"{insert} ('{keys[0]}', 20)":
        migrate(server, change)
        numbers = [tuple(row) for row in server.sql("SELECT n FROM t ORDER BY n")]
        eventually(change, lambda: read(postgres, "SELECT n FROM t ORDER BY n"), numbers, seconds=60)
        texts = [(str(n),) for (n,) in numbers]
        eventually(change, lambda: (client.rows("SELECT n FROM t"), views("SELECT n FROM t")), (texts, texts), seconds=60)
    assert not client.warnings
    for job in "shop", "copy":
        node.run("reconcile", job)
