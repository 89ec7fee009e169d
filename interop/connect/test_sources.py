"""A database as one object: `CREATE SOURCE`, views over its tables, and a sink of all of them. The database's own queries are the judge."""

import contextlib
import functools
import re
import sqlite3

import psycopg
import pytest
import requests
from harness import DIR, wait
from servers import Node
from test_migrations import LONG_TEXT, numbers, query

TABLES = [
    "CREATE TABLE customers (id int PRIMARY KEY, name varchar(40) NOT NULL)",
    "CREATE TABLE orders (id bigint PRIMARY KEY, customer int, n int, price numeric(5,2), body text)",
    "CREATE TABLE refunds (id int PRIMARY KEY, amount numeric(8,2))",
    "CREATE TABLE audit (line text)",
    "INSERT INTO customers VALUES (1, 'Ann'), (2, 'Bob')",
    "INSERT INTO orders VALUES (1, 1, 10, 10.5, 'x'), (2, 2, 20, 9.5, 'y')",
    "INSERT INTO audit VALUES ('no key')",
]
REPORT = "SELECT count(*) AS c, sum(o.n) AS n, max(o.price) AS price, sum(length(o.body)) AS body FROM {0}orders o JOIN {0}customers c ON c.id = o.customer"
ROWS = "SELECT id, n, price FROM {0}orders ORDER BY id"

# None of these needs a person.
BOTH = [
    "ALTER TABLE orders ADD COLUMN tier int DEFAULT 3",
    "TRUNCATE orders; INSERT INTO orders (id, customer, n, price, body) VALUES (5, 1, 5, 5, 'z')",
    "INSERT INTO audit VALUES ('x'); UPDATE orders SET id = 6",
]
MIGRATIONS = {
    "postgres": [
        f"UPDATE orders SET body = {LONG_TEXT} WHERE id = 1; UPDATE orders SET n = 7 WHERE id = 1",
        *BOTH,
        "ALTER TABLE orders ALTER n TYPE bigint USING n * 2; INSERT INTO orders VALUES (7, 2, 5000000000, 7, '')",
    ],
    "mariadb": [*BOTH, "ALTER TABLE orders MODIFY price DECIMAL(12,2); INSERT INTO orders (id, customer, n, price, body) VALUES (8, 2, 8, 25000, '')"],
}


def source(server, kind="postgres", url=None):
    return f"CREATE SOURCE shop WITH (connector = '{kind}-cdc', url = '{url or server.url()}')"


def without_password(server):
    """A URL that a pipeline accepts."""
    (DIR / "secrets").write_text(f"password={server.PASSWORD}")
    return server.url().replace(f":{server.PASSWORD}@", f":${{file:{DIR}/secrets:password}}@")


def migrate(server, statements):
    for statement in statements.split("; "):
        server.sql(statement)


def read(node, text):
    rows, warnings = query(node, text)
    return numbers(rows), warnings


@pytest.mark.parametrize("kind", ["postgres", "mariadb"])
def test_views_and_a_sink_follow_a_database(request, node, postgres, eventually, kind):
    server = request.getfixturevalue(kind)
    migrate(server, "; ".join(TABLES))
    postgres.sql("CREATE DATABASE copy")
    assert "not captured" not in query(node, source(server, kind))[1]
    assert query(node, "SELECT * FROM shop.audit") == ([("no key",)], "")
    assert read(node, ROWS.format("shop.")) == (numbers(server.sql(ROWS.format(""))), "")
    assert read(node, "SELECT count(*), sum(amount) FROM shop.refunds") == ([(0, None)], "")
    node.sql(f"CREATE MATERIALIZED VIEW report AS {REPORT.format('shop.')}")
    node.sql(f"CREATE SINK copy FROM shop WITH (connector = 'postgres', url = '{postgres.url('copy')}')")

    def compare(when, report=REPORT, view="report"):
        eventually(f"the view after {when}", lambda: read(node, f"SELECT * FROM {view}"), (numbers(server.sql(report.format(""))), ""), seconds=90)
        wait("the sink's table", lambda: postgres.sql("SELECT to_regclass('orders')", "copy")[0][0])
        eventually(f"the copy after {when}", lambda: numbers(postgres.sql(ROWS.format(""), "copy")), numbers(server.sql(ROWS.format(""))), seconds=90)

    compare("the snapshot")
    for statements in MIGRATIONS[kind]:
        migrate(server, statements)
        compare(statements)

    node.restart()
    migrate(server, "CREATE TABLE tiers (tier int PRIMARY KEY, rate int); INSERT INTO tiers VALUES (3, 11)")
    eventually("the new table", lambda: read(node, "SELECT * FROM shop.tiers"), ([(3, 11)], ""))
    rated = "SELECT sum(t.rate * o.n) AS n FROM {0}orders o JOIN {0}tiers t ON t.tier = o.tier"
    node.sql(f"CREATE MATERIALIZED VIEW rated AS {rated.format('shop.')}")
    compare("a view of a new column", rated, "rated")
    server.sql("DROP TABLE tiers")
    wait("the warning", lambda: "the table was dropped" in query(node, "SELECT * FROM rated")[1])
    compare("the end of another table")

    assert "uses shop" in node.refusal("sql", "-e", "DROP SOURCE shop")
    node.sql("DROP SOURCE shop CASCADE")
    assert "shop." not in node.run("topic", "list")
    assert postgres.sql("SELECT (SELECT count(*) FROM pg_replication_slots), (SELECT count(*) FROM pg_publication)") == [(0, 0)]
    server.sql("DELETE FROM orders WHERE id = 6")
    node.sql(source(server, kind))
    assert read(node, ROWS.format("shop.")) == (numbers(server.sql(ROWS.format(""))), "")


def test_a_changed_view_gets_a_renamed_column(postgres, node, eventually):
    migrate(postgres, "; ".join(TABLES))
    view = "MATERIALIZED VIEW top AS SELECT 'all' AS k, max({}) AS name FROM shop.customers"
    node.sql(f"{source(postgres)}; CREATE {view.format('name')}")
    migrate(postgres, "ALTER TABLE customers RENAME name TO label; UPDATE customers SET label = label || '!'")
    wait("the new name", lambda: not node.refusal("sql", "-e", "SELECT label FROM shop.customers"))
    node.sql(f"CREATE OR REPLACE CONFIRMED {view.format('label')}")
    eventually("the view", lambda: query(node, "SELECT name FROM top"), ([("Bob!",)], ""), seconds=60)


@pytest.mark.parametrize("kind", ["postgres", "mariadb"])
def test_a_view_that_loses_a_column_keeps_its_last_right_rows(request, node, eventually, kind):
    server = request.getfixturevalue(kind)
    migrate(server, "CREATE TABLE a (id int PRIMARY KEY, price int); INSERT INTO a VALUES (1, 10), (2, 20)")
    view = "MATERIALIZED VIEW total AS SELECT sum({}) AS n FROM shop.a"
    node.sql(f"{source(server, kind)}; CREATE {view.format('price')}; CREATE MATERIALIZED VIEW other AS SELECT count(*) FROM shop.a")
    eventually("the view", lambda: read(node, "SELECT * FROM total"), ([(30,)], ""))
    node.restart()
    migrate(server, "ALTER TABLE a RENAME COLUMN price TO cost; UPDATE a SET cost = cost + 1; INSERT INTO a VALUES (3, 5)")
    eventually("the other view", lambda: read(node, "SELECT * FROM other")[0], [(3,)])
    for _ in range(2):
        wait("the stop", lambda: 'shop.a lacks "price"' in node.sql("SHOW JOBS"))
        assert read(node, "SELECT * FROM total")[0] == [(30,)]
        node.restart()
    wait("the new name", lambda: not node.refusal("sql", "-e", "SELECT cost FROM shop.a"))
    node.sql(f"CREATE OR REPLACE CONFIRMED {view.format('cost')}")
    eventually("the new query", lambda: read(node, "SELECT * FROM total"), ([(37,)], ""))


def test_the_statements_in_the_error_prepare_the_database(postgres, node):
    postgres.sql("CREATE ROLE app; CREATE USER reader PASSWORD 'secret'")
    postgres.sql('CREATE TABLE "Vote" ("Id" int PRIMARY KEY, "userId" numeric); ALTER TABLE "Vote" OWNER TO app')
    postgres.sql('INSERT INTO "Vote" VALUES (1, 9.5), (2, 100), (3, 1.0 / 3)')
    create = source(postgres, url=f"postgres://reader:secret@127.0.0.1:{postgres.port}/postgres")
    assert "password authentication failed" in node.refusal("sql", "-e", create.replace("secret", "wrong"))
    fixes = re.findall(r"^\W*((?:ALTER|GRANT) .*?;)", node.refusal("sql", "-e", create), re.MULTILINE)
    assert len(fixes) == 3
    for fix in fixes:
        postgres.sql(fix)
    node.sql(create)
    text = 'SELECT max("userId"), min("userId"), sum("userId") FROM {}"Vote"'
    assert read(node, text.format("shop.")) == (postgres.sql(text.format("")), "")


def test_the_statements_cover_every_table_of_a_superuser(postgres, node):
    postgres.sql("CREATE USER reader REPLICATION PASSWORD 'secret'")
    postgres.sql("; ".join(f"CREATE TABLE t{at} (id int PRIMARY KEY)" for at in range(12)))
    postgres.sql("CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY RANGE (id); CREATE TABLE part PARTITION OF parted DEFAULT; INSERT INTO parted VALUES (7)")
    create = source(postgres, url=f"postgres://reader:secret@127.0.0.1:{postgres.port}/postgres")
    for fix in re.findall(r"^\W*((?:ALTER|GRANT) .*?;)", node.refusal("sql", "-e", create), re.MULTILINE):
        postgres.sql(fix)
    assert "not captured" not in query(node, create)[1]
    assert read(node, "SELECT id FROM shop.parted") == ([(7,)], "")


def test_a_sink_names_the_schema_that_its_positions_need(postgres, node, eventually):
    postgres.sql("REVOKE CREATE ON SCHEMA public FROM PUBLIC; CREATE USER etl PASSWORD 'secret'; CREATE SCHEMA reports AUTHORIZATION etl")
    node.sql("CREATE TABLE t (id BIGINT PRIMARY KEY); INSERT INTO t VALUES (1)")
    url = f"postgres://etl:secret@127.0.0.1:{postgres.port}/postgres"
    create = f"CREATE SINK s FROM t WITH (connector = 'postgres', url = '{url}', table = 'reports.t')"
    assert "ALTER ROLE name SET search_path" in node.refusal("sql", "--wait", "-e", create)
    postgres.sql("ALTER ROLE etl SET search_path = reports")
    node.sql(create)
    wait("the sink's table", lambda: postgres.sql("SELECT to_regclass('reports.t')")[0][0])
    eventually("the row", lambda: postgres.sql("SELECT id FROM reports.t"), [(1,)])


def test_a_row_takes_at_most_200_bytes_of_log(postgres, node):
    rows = 5000
    columns = "i AS id, i % 977 AS customer, (i * 7 % 10000 / 100.0)::numeric(8,2) AS price, left(md5(i::text), 12) AS code, now() + i * interval '1 s' AS at"
    postgres.sql(f"CREATE TABLE orders AS SELECT {columns} FROM generate_series(1, {rows}) i; ALTER TABLE orders ADD PRIMARY KEY (id)")
    node.run("sql", "--wait", "-e", source(postgres))
    metrics = requests.get(f"{node.console_url}/metrics", timeout=60).text
    assert 0 < sum(map(float, re.findall(r'^mainstem_log_bytes\{topic="shop.orders".* (\S+)$', metrics, re.MULTILINE))) <= 200 * rows


def test_the_api_refuses_what_a_statement_would_undo(postgres, node):
    migrate(postgres, "; ".join(TABLES))
    node.sql(f"{source(postgres)}; CREATE SINK copy FROM shop WITH (connector = 'sqlite', path = '{DIR / 'owned.db'}')")
    for name, change, drop in [("shop", "CREATE OR REPLACE SOURCE shop", "DROP SOURCE shop"), ("copy", "CREATE SINK copy", "DROP SINK copy")]:
        config, option = node.call("GET", f"/connectors/{name}/config"), {"errors.log.enable": "true"}
        changes = [("PUT", "/config", config | option, change), ("PATCH", "/config", option, change)]
        for method, path, body, statement in [*changes, ("DELETE", "", None, drop), ("DELETE", "/offsets", None, drop), ("PUT", "/stop", None, f"PAUSE {name}")]:
            response = requests.request(method, f"{node.url}/connectors/{name}{path}", json=body, timeout=120)
            assert (response.status_code, statement in response.json()["message"]) == (400, True), response.text
        assert node.call("GET", f"/connectors/{name}/config") == config


def test_a_lake_gets_every_table(postgres, node, eventually):
    migrate(postgres, "; ".join(TABLES))
    node.sql(f"{source(postgres)}; CREATE SINK lake FROM shop WITH (connector = 'iceberg', warehouse = '{DIR / 'shop-lake'}', commit.interval.ms = 100)")
    migrate(postgres, "DELETE FROM orders WHERE id = 1; UPDATE customers SET name = 'Eve'")
    node.sql("PAUSE shop; RESUME shop")
    eventually("the lake", lambda: node.refusal("reconcile", "lake"), "")
    assert sorted(path.name for path in (DIR / "shop-lake" / "shop").iterdir()) == ["audit", "customers", "orders"]


@pytest.mark.parametrize("node", [functools.partial(Node, "-o", "log.cleaner.backoff.ms=100")], ids=["compacts"], indirect=True)
def test_a_lake_applies_compacted_deletes_and_reports_a_dropped_table(postgres, node, eventually):
    migrate(postgres, "; ".join(TABLES))
    folder = DIR / "compacted-lake"
    create = f"CREATE SINK lake FROM shop WITH (connector = 'iceberg', warehouse = '{folder}', commit.interval.ms = 100)"
    node.sql(f"{source(postgres)}; {create}")
    eventually("the lake", lambda: node.refusal("reconcile", "lake"), "")

    node.sql("PAUSE lake")
    node.run("topic", "alter", "shop.orders", "-o", "min.compaction.lag.ms=0", "-o", "segment.ms=1", "-o", "min.cleanable.dirty.ratio=0")
    postgres.sql("DELETE FROM orders WHERE id = 1")
    wait("the tombstone", lambda: any(record.value() is None for record in node.read("shop.orders")))

    def has_only_the_tombstone():
        # The active segment isn't compacted.
        postgres.sql("UPDATE orders SET n = n + 1")
        records = node.read("shop.orders")
        [key] = [record.key() for record in records if record.value() is None]
        return sum(record.key() == key for record in records) == 1

    wait("compaction", has_only_the_tombstone, pause=0.5)
    node.run("topic", "alter", "shop.orders", "--unset", "segment.ms")
    node.sql("RESUME lake")
    eventually("the delete", lambda: node.refusal("reconcile", "lake"), "", seconds=60)
    assert "tombstone" not in node.sql("SHOW JOBS")

    with contextlib.closing(sqlite3.connect(folder / "catalog.db", timeout=60)) as catalog, catalog:
        catalog.execute("DELETE FROM iceberg_tables WHERE table_name = 'customers'")
    node.sql("RESTART lake")
    wait("the warning", lambda: "shop.customers: dropped from the lake" in node.sql("SHOW JOBS"), 60)
    node.sql(f"DROP SINK lake; {create}")
    eventually("the new copy", lambda: node.refusal("reconcile", "lake"), "")
    assert "dropped" not in node.sql("SHOW JOBS")


@pytest.mark.parametrize("kind", ["postgres", "mariadb"])
def test_a_table_with_another_key_warns_and_stops_no_other(request, node, postgres, eventually, kind):
    server = request.getfixturevalue(kind)
    migrate(server, "CREATE TABLE k (id int PRIMARY KEY, code int NOT NULL); CREATE TABLE w (id int PRIMARY KEY); INSERT INTO k VALUES (1, 10); INSERT INTO w VALUES (1)")
    postgres.sql("CREATE DATABASE copy")
    node.sql(f"{source(server, kind)}; CREATE MATERIALIZED VIEW wide AS SELECT sum(id) AS s FROM shop.w")
    node.sql(f"CREATE SINK copy FROM shop WITH (connector = 'postgres', url = '{postgres.url('copy')}')")
    wait("the sink's table", lambda: postgres.sql("SELECT to_regclass('k')", "copy")[0][0])
    drop, widen = {"postgres": ("CONSTRAINT k_pkey", "ALTER id TYPE bigint"), "mariadb": ("PRIMARY KEY", "MODIFY id bigint")}[kind]
    server.sql(f"ALTER TABLE k DROP {drop}, ADD PRIMARY KEY (code)")
    wait("the warning without an event", lambda: "another primary key" in query(node, "SELECT * FROM shop.k")[1])
    migrate(server, f"INSERT INTO k VALUES (2, 20); ALTER TABLE w {widen}; INSERT INTO w VALUES (5000000000)")
    eventually("the wider key", lambda: read(node, "SELECT * FROM wide"), ([(5000000001,)], ""))
    eventually("the other table", lambda: postgres.sql("SELECT sum(id) FROM w", "copy"), [(5000000001,)])
    wait("the sink's warning", lambda: "connect-dlq.copy" in node.sql("SHOW JOBS"), 30)
    node.restart()
    wait("the warning", lambda: "another primary key" in query(node, "SELECT * FROM shop.k")[1])
    assert read(node, "SELECT count(*) FROM shop.k")[0] == [(2,)]


def test_odd_names_and_types_arrive(postgres, node, eventually):
    postgres.sql("CREATE DATABASE copy")
    postgres.sql("CREATE SCHEMA sales; CREATE TYPE mood AS ENUM ('sad', 'happy')")
    for number, name in enumerate(['"a b"', "a_b", 'sales."x.y"']):
        postgres.sql(f"CREATE TABLE {name} (id int PRIMARY KEY, m mood, wide numeric(50,10), v numeric(5,2)); INSERT INTO {name} VALUES ({number}, 'sad', 9.5, 1.26)")
    assert "table.include.list" in node.refusal("sql", "-e", source(postgres).replace(")", ", table.include.lst = 'public.a_b')"))
    node.sql(f"{source(postgres)}; CREATE SINK copy FROM shop WITH (connector = 'postgres', url = '{postgres.url('copy')}')")
    for number, name in enumerate(["a_u0020b", "a_b", "sales.x_u002ey"]):
        assert read(node, f'SELECT id FROM "shop.{name}"') == ([(number,)], "")
    wait("the table of another schema", lambda: postgres.sql("SELECT to_regclass('sales__x_u002ey')", "copy")[0][0])
    assert query(node, "SELECT count(*) FROM shop.a_b WHERE m < 'happy' AND wide < 10") == ([(1,)], "")
    postgres.sql("ALTER TABLE a_b ALTER v TYPE numeric(5,1); UPDATE a_b SET m = 'happy'")
    eventually("the narrower type", lambda: read(node, "SELECT v FROM shop.a_b"), (postgres.sql("SELECT v FROM a_b"), ""))


def test_mariadb_gets_its_grant_from_the_error(mariadb, node):
    migrate(mariadb, f"CREATE TABLE t (id int PRIMARY KEY); CREATE USER weak@'127.0.0.1'; GRANT SELECT ON {mariadb.DATABASE}.* TO weak@'127.0.0.1'")
    create = source(mariadb, "mariadb", f"mysql://weak@127.0.0.1:{mariadb.port}/{mariadb.DATABASE}")
    mariadb.sql(re.search(r"GRANT .*;", node.refusal("sql", "-e", create))[0])
    assert "captures shop.t" in query(node, create)[1]


# For each database: its tables, and queries that either equal its own result or warn with these words.
DIFFERENCES = {
    "postgres": (
        [
            'CREATE TABLE t (id int PRIMARY KEY, code char(4), name text COLLATE "en-x-icu", plain text COLLATE "C", odd numeric(5,2), twice int GENERATED ALWAYS AS (id * 2) STORED)',
            "INSERT INTO t VALUES (1, 'a', 'a', 'a', 'NaN'), (2, 'b', 'B', 'B', 1)",
        ],
        [
            ("SELECT count(*) FROM {}t WHERE code = 'a'", None),
            ("SELECT id FROM {}t ORDER BY name LIMIT 1", None),
            ("SELECT id FROM {}t ORDER BY lower(name) LIMIT 1", None),
            ("SELECT id FROM {}t ORDER BY coalesce(name, '') || '!' LIMIT 1", None),
            ("SELECT string_agg(plain, ',' ORDER BY substring(name, 1, 1)) FROM {}t", None),
            ("SELECT min(x) FROM (SELECT CASE WHEN id > 0 THEN name END AS x FROM {}t) s", None),
            ("SELECT max(length(name)) FROM {}t", None),
            ("SELECT count(DISTINCT name) FROM {}t", None),
            ("SELECT id FROM {}t ORDER BY plain LIMIT 1", None),
            ("SELECT count(odd) FROM {}t", None),
            ("SELECT sum(twice) FROM {}t", None),
        ],
    ),
    "mariadb": (
        [
            "CREATE TABLE t (id int PRIMARY KEY, code varchar(4), plain varchar(4) COLLATE utf8mb4_bin, odd date)",
            "INSERT IGNORE INTO t VALUES (1, 'a', 'a', '0000-00-00'), (2, 'A', 'A', '2026-01-31')",
        ],
        [
            ("SELECT count(*) FROM {}t WHERE code = 'a'", None),
            ("SELECT count(DISTINCT code) FROM {}t", None),
            ("SELECT count(*) FROM (SELECT code FROM {0}t UNION SELECT code FROM {0}t) u", None),
            ("SELECT count(*) FROM {0}t a JOIN {0}t b USING (code)", None),
            ("SELECT count(DISTINCT concat(code, '!')) FROM {}t", None),
            ("SELECT count(nullif(code, 'a')) FROM {}t", None),
            ("SELECT count(DISTINCT lower(rtrim(code))) FROM {}t", None),
            ("SELECT count(DISTINCT plain) FROM {}t", None),
            ("SELECT count(odd) FROM {}t", None),
        ],
    ),
}


@pytest.mark.parametrize("kind", ["postgres", "mariadb"])
def test_a_query_equals_the_database_or_says_why_not(request, node, kind):
    server, (tables, queries) = request.getfixturevalue(kind), DIFFERENCES[kind]
    migrate(server, "; ".join(tables))
    node.run("sql", "--wait", "-e", source(server, kind))
    node.sql("CREATE VIEW named AS SELECT code AS label FROM shop.t; CREATE MATERIALIZED VIEW labels AS SELECT label, count(*) AS n FROM named GROUP BY 1")
    node.restart()
    for text, cause in queries:
        rows, warnings = query(node, text.format("shop."))
        assert (rows == [tuple(row) for row in server.sql(text.format(""))]) == (cause is None), text
        assert cause in warnings if cause else not warnings, text
    assert query(node, "SELECT count(*) FROM labels") == ([tuple(server.sql("SELECT count(DISTINCT code) FROM t")[0])], "")


def test_the_template_keeps_its_report(node, postgres, eventually):
    folder = DIR / "report"
    migrate(postgres, "; ".join(TABLES))
    node.run("pipeline", "init", folder, "--template", "database-report")
    assert "connector shop" in node.run("pipeline", "lineage", folder)
    apply = ["pipeline", "apply", str(folder), f"--var=data={folder}", f"--var=url={without_password(postgres)}"]
    node.run(*apply)
    postgres.sql("TRUNCATE orders")
    postgres.sql("INSERT INTO orders VALUES (3, 1, 1, 7.5), (4, 1, 1, 1)")
    eventually("the report", lambda: query(node, "SELECT * FROM revenue"), ([("Ann", 2, 8.5)], ""))
    wait("its health", lambda: not node.refusal("pipeline", "status", "database-report"))
    assert "source shop" not in node.run(*apply)
    assert "DROP SOURCE shop CASCADE" in node.refusal(*apply[:-1], f"{apply[-1]}?sslmode=disable")
    node.run("pipeline", "delete", "database-report", "--with-data", "--yes")
    assert postgres.sql("SELECT * FROM pg_replication_slots") == []
    assert "shop." not in node.run("topic", "list")


def test_a_table_that_the_target_refuses_stops_no_other(node, postgres, eventually):
    def state():
        return str(query(node, "SHOW JOBS")[0])

    migrate(postgres, "; ".join([*TABLES, "INSERT INTO refunds VALUES (1, 1)", "CREATE DATABASE copy"]))
    postgres.sql("CREATE TYPE refunds AS ENUM ('a'); CREATE VIEW customers AS SELECT 1 AS id, 'a' AS name", "copy")
    node.run("sql", "--wait", "-e", source(postgres))
    node.sql(f"CREATE SINK copy FROM shop WITH (connector = 'postgres', url = '{postgres.url('copy')}')")
    eventually("the letters", lambda: "connect-dlq.copy: 3" in state(), True)
    assert len(postgres.sql("SELECT * FROM orders", "copy")) == 2
    node.restart()
    postgres.sql("DELETE FROM orders WHERE id = 1")
    eventually("the other table", lambda: len(postgres.sql("SELECT * FROM orders", "copy")), 1)
    eventually("the letters after a restart", lambda: "connect-dlq.copy: 3" in state(), True)
    postgres.sql("DROP TYPE refunds; DROP VIEW customers", "copy")
    node.sql("RESTART copy")
    node.run("redrive", "copy", "--yes")
    eventually("the end of the warning", lambda: "connect-dlq" in state(), False)
    eventually("the rows", lambda: postgres.sql("SELECT count(*) FROM pg_tables WHERE tablename IN ('refunds', 'customers')", "copy"), [(2,)])
    with psycopg.connect(f"postgresql://me@{node.psql_address}/mainstem") as client:
        assert ("shop.refunds", True) in client.execute("SELECT tablename, hasindexes FROM pg_tables").fetchall()


def test_a_view_follows_another_type_or_names_the_remedy(postgres, node, eventually):
    migrate(postgres, "CREATE TABLE t (id int PRIMARY KEY, k int, s text, p numeric, r real, ps numeric[], days date[]); INSERT INTO t VALUES (1, 10, '10', 9.5, 1.1, '{9.5,100}', '{2026-01-31}'), (2, 9, '9', 25, 2, NULL, NULL)")
    node.run("sql", "--wait", "-e", source(postgres))
    views = {"quarters": "SELECT sum(k / 4) AS x FROM {}t", "largest": "SELECT max(s) AS x FROM {}t", "prices": "SELECT sum(p) AS x FROM {}t"}
    starred = {"whole": "SELECT * FROM {}t", "listed": "WITH ids AS (SELECT * FROM (SELECT id FROM {}t) s) SELECT * FROM ids"}
    node.sql("; ".join(f"CREATE MATERIALIZED VIEW {name} AS {text.format('shop.')}" for name, text in {**views, **starred}.items()))
    node.sql(f"CREATE SINK copy FROM prices WITH (connector = 'sqlite', path = '{DIR / 'prices.db'}')")

    def compare(name):
        eventually(name, lambda: read(node, f"SELECT * FROM {name}"), (numbers(postgres.sql(views[name].format(""))), ""), seconds=90)

    assert query(node, "SELECT ps[2], days[1] FROM shop.t WHERE id = 1") == ([(100, "2026-01-31")], "")
    assert query(node, "SELECT id FROM shop.t WHERE r = 1.1") == (postgres.sql("SELECT id FROM t WHERE r = 1.1"), "")
    assert query(node, "SELECT id FROM shop.t WHERE r::REAL::DOUBLE = 1.1") == (postgres.sql("SELECT id FROM t WHERE r = 1.1"), "")
    postgres.sql("INSERT INTO t (id, p) VALUES (3, 1.0 / 3)")
    compare("prices")

    node.sql("PAUSE shop")
    assert "the source shop is paused" in query(node, "SELECT * FROM prices")[1]
    node.sql("RESUME shop; DROP SINK copy")
    postgres.sql("ALTER TABLE t ALTER k TYPE numeric(10,2), ALTER s TYPE int USING s::int, ADD COLUMN more int")
    for name, cause in [("quarters", 'an old type of column "k"'), ("largest", 'an old type of column "s"'), ("whole", 'lacks the new column "more"')]:
        wait(cause, lambda name=name, cause=cause: cause in query(node, f"SELECT * FROM {name}")[1])
    assert "warning: listed" not in query(node, "SELECT * FROM listed")[1]
    node.sql("REBUILD shop.t CONFIRMED")
    for name in views:
        compare(name)
    postgres.sql("ALTER TABLE t ALTER s TYPE bigint; UPDATE t SET s = 5000000000 WHERE id = 2")
    compare("largest")


def test_two_joined_tables_widen_together(postgres, node, eventually):
    migrate(postgres, "; ".join(f"CREATE TABLE {it} (id int PRIMARY KEY, p numeric(10,2)); INSERT INTO {it} VALUES (1, 1)" for it in "ab"))
    text = "SELECT a.id, a.p AS pa, b.p AS pb FROM {0}a a JOIN {0}b b ON a.id = b.id"
    node.run("sql", "--wait", "-e", f"{source(postgres)}; CREATE MATERIALIZED VIEW v AS {text.format('shop.')}")

    def widen(scale):
        value = "0." + "1" * scale
        postgres.sql("; ".join(f"ALTER TABLE {it} ALTER p TYPE numeric(20,{scale}); UPDATE {it} SET p = {value}" for it in "ab"))

    def compare(when):
        eventually(when, lambda: read(node, "SELECT * FROM v"), (numbers(postgres.sql(text.format(""))), ""), seconds=90)

    widen(4)
    compare("the automatic widening")
    # Iceberg can't change a scale, so this sink prevents the next one.
    node.sql(f"CREATE SINK lake FROM v WITH (connector = 'iceberg', warehouse = '{DIR / 'joined'}', table = 'm.v', mode = 'upsert')")
    widen(6)
    wait("the warning", lambda: "v has left out records" in query(node, "SELECT * FROM v")[1])
    node.sql("DROP SINK lake")
    assert "widen the columns of shop.b too" in node.refusal("sql", "-e", "REBUILD shop.a")
    node.sql("REBUILD shop.a CONFIRMED")
    compare("REBUILD")


NAMESAKES = {
    "added": "ALTER TABLE t ADD COLUMN fax text",
    # As the tools for online schema changes do it.
    "swapped": "CREATE TABLE u (id int PRIMARY KEY, n int, fax text); INSERT INTO u (id, n) SELECT id, n FROM t; DROP TABLE t; ALTER TABLE u RENAME TO t",
}


@pytest.mark.parametrize("how", NAMESAKES)
@pytest.mark.parametrize("kind", ["postgres", "mariadb"])
def test_a_new_column_lacks_the_values_of_a_dropped_namesake(request, node, postgres, eventually, kind, how):
    server = request.getfixturevalue(kind)
    migrate(server, "CREATE TABLE t (id int PRIMARY KEY, n int, fax text); INSERT INTO t VALUES (1, 0, 'old'), (2, 0, 'old')")
    postgres.sql("CREATE DATABASE copy")
    node.sql(f"{source(server, kind)}; CREATE SINK copy FROM shop WITH (connector = 'postgres', url = '{postgres.url('copy')}')")
    wait("the sink's table", lambda: postgres.sql("SELECT to_regclass('t')", "copy")[0][0])

    def compare(columns):
        text = f"SELECT {columns} FROM t ORDER BY id"
        eventually(text, lambda: postgres.sql(text, "copy"), list(server.sql(text)), seconds=90)
        eventually("the end of the repair", lambda: query(node, "SELECT id FROM shop.t")[1], "", seconds=90)

    migrate(server, "ALTER TABLE t DROP COLUMN fax; UPDATE t SET n = 1 WHERE id = 1")
    compare("id, n")
    migrate(server, f"{NAMESAKES[how]}; INSERT INTO t VALUES (3, 0, 'new')")
    compare("id, n, fax")


def test_a_comparison_says_where_it_needs_the_secret_of_a_sink(postgres, node):
    node.run("produce", "orders", input='{"id": 1}')
    node.sql(f"CREATE SINK copy FROM orders WITH (connector = 'postgres', url = '{without_password(postgres)}')")
    wait("the sink's table", lambda: postgres.sql("SELECT to_regclass('copy')")[0][0])
    (DIR / "secrets").unlink()
    assert "this comparison runs on your machine" in node.refusal("reconcile", "copy")
