"""Schema changes under live views and a sink. After each, a view equals the database's own query, or each query of it says why not."""

import json
import os
import subprocess
from decimal import Decimal

import capture
import psycopg
import pytest
from apache import JSON
from harness import DIR, MAINSTEM, wait

LONG_TEXT = "(SELECT string_agg(md5(i::text), '') FROM generate_series(1, 200) i)"
DRIFT = "may differ from its table in the database"
TOTALS = "SELECT count(*) AS c, sum(n) AS n, sum(price) AS price FROM {}"

# The statements, and a part of the warning. Without one, the view must follow by itself.
POSTGRES = [
    (f"UPDATE a SET body = {LONG_TEXT} WHERE id = 1; UPDATE a SET n = 7 WHERE id = 1", None),
    ("ALTER TABLE a ADD COLUMN note text; INSERT INTO a (id, n, price, note) VALUES (3, 3, 3, 'x')", None),
    ("ALTER TABLE a ALTER price TYPE numeric(12,2); INSERT INTO a (id, n, price) VALUES (4, 4, 25000)", None),
    ("TRUNCATE a; INSERT INTO a (id, n, price) VALUES (5, 5, 5)", "truncated"),
    ("TRUNCATE a; INSERT INTO a (id, n, price) VALUES (6, 6, 6)", "truncated"),
    ("ALTER TABLE a ALTER n TYPE bigint USING n * 2; INSERT INTO a (id, n, price) VALUES (7, 5000000000, 7)", "converted"),
]
MARIADB = [
    ("ALTER TABLE a MODIFY price DECIMAL(12,2); INSERT INTO a (id, n, price) VALUES (4, 4, 25000)", None),
    ("TRUNCATE a; INSERT INTO a (id, n, price) VALUES (5, 5, 5)", "truncated"),
    ("TRUNCATE a; INSERT INTO a (id, n, price) VALUES (6, 6, 6)", "truncated"),
]


def query(node, text, *options):
    """The rows and the warnings."""
    env = {**os.environ, "MAINSTEM_BOOTSTRAP": node.bootstrap}
    done = subprocess.run([MAINSTEM, "sql", "--json", *options, "-e", text], env=env, capture_output=True, text=True, check=False)
    rows = [json.loads(line, parse_float=Decimal) for line in done.stdout.splitlines()]
    return [tuple(row.values()) for row in rows], done.stderr


def numbers(rows):
    return [tuple(None if value is None else Decimal(value) for value in row) for row in rows]


@pytest.mark.parametrize("kind", ["postgres", "mariadb"])
def test_a_view_is_right_or_warns(request, node, eventually, kind):
    server = request.getfixturevalue(kind)
    # The sink's own tables are in the same database.
    options = {"table.include.list": r".*\.[ab]", "key.converter": JSON, "value.converter": JSON}
    if kind == "postgres":
        source, topic, migrations = capture.source(server, "cdc", options), "cdc.public.a", POSTGRES
    else:
        source, topic, migrations = server.source("cdc", options), f"cdc.{server.DATABASE}.a", MARIADB

    def migrate(statements):
        for statement in statements.split("; "):
            server.sql(statement)

    def warnings(name):
        return query(node, f"SELECT * FROM {name}")[1]

    def compare(when):
        def read():
            rows, warned = query(node, "SELECT * FROM report")
            return numbers(rows), warned

        eventually(f"the view after {when}", read, (numbers(server.sql(TOTALS.format("a"))), ""), seconds=90)

    migrate("CREATE TABLE a (id int PRIMARY KEY, n int, price numeric(5,2), body text); INSERT INTO a VALUES (1, 10, 10.5, 'x'), (2, 20, 20, 'y')")
    node.put("cdc", source)
    wait("the snapshot", lambda: topic in node.run("topic", "list") and len(node.read(topic)) == 2)
    totals = TOTALS.format(f'"{topic}"')
    node.sql(f"CREATE MATERIALIZED VIEW totals AS {totals}; CREATE MATERIALIZED VIEW report AS SELECT * FROM totals")
    node.sql(f"CREATE TABLE ids (id INT PRIMARY KEY) WITH (topic = '{topic}', format = 'debezium')")
    node.sql(f"CREATE SINK copy FROM ids WITH (connector = '{kind}', url = '{server.url()}')")
    compare("the snapshot")

    for statements, cause in migrations:
        migrate(statements)
        if cause:
            wait("the warning", lambda cause=cause: cause in warnings("report"))
            assert "mainstem reconcile cdc --repair" in warnings("ids")
            eventually("the warnings of all jobs", lambda: node.run("sql", "--json", "-e", "SHOW JOBS").count(DRIFT), 3)
            node.run("reconcile", "cdc", "--repair", "--yes")
        compare(statements)
    eventually("the end of all warnings", lambda: DRIFT in node.run("sql", "--json", "-e", "SHOW JOBS") or "may differ" in str(node.tasks("cdc")), False)

    # A repair makes the topic right, but the view still names the old column. Both warnings outlast a crash.
    migrate("ALTER TABLE a RENAME COLUMN price TO cost; UPDATE a SET cost = 11")
    wait("both warnings", lambda: all(part in warnings("report") for part in (DRIFT, 'lacks "price"')))
    node.restart()
    assert DRIFT in warnings("report")
    migrate("CREATE TABLE b (id int PRIMARY KEY); INSERT INTO b VALUES (1)")
    other = topic.removesuffix("a") + "b"
    wait("the connector", lambda: other in node.run("topic", "list") and node.read(other))
    node.run("reconcile", "cdc", "--repair", "--yes")
    wait("the repair", lambda: DRIFT not in warnings("report"), seconds=30)
    assert 'lacks "price"' in warnings("report")


def test_a_numeric_without_a_precision_is_a_number(postgres, node):
    postgres.sql("CREATE TABLE a (id int PRIMARY KEY, price numeric); INSERT INTO a VALUES (1, 9.5), (2, 100), (3, 25)")
    node.put("cdc", capture.source(postgres, "cdc", {}))
    wait("the snapshot", lambda: capture.is_streaming(postgres, "cdc"))
    views = {
        "renamed": 'SELECT id, price AS p FROM "cdc.public.a"',
        "dear": "SELECT id FROM renamed WHERE p > '20'",
        "typed": 'SELECT id, CAST(price AS NUMERIC) AS price FROM "cdc.public.a"',
    }
    node.sql("; ".join(f"CREATE MATERIALIZED VIEW {name} AS {text}" for name, text in views.items()))
    for text, wanted in [
        ("SELECT max(price) FROM TOPIC", [100]),
        ("SELECT price FROM TOPIC ORDER BY 1 DESC LIMIT 1", [100]),
        ("SELECT rank() OVER (ORDER BY a.price) FROM TOPIC a ORDER BY id", [1, 3, 2]),
        ("SELECT min(p) FROM renamed", [Decimal("9.5")]),
        ("SELECT * FROM dear ORDER BY id", [2, 3]),
        ("SELECT max(price::NUMERIC) FROM TOPIC", [100]),
        ("SELECT max(price) FROM typed", [100]),
        ("SELECT sum(price) FROM TOPIC", [Decimal("134.5")]),
    ]:
        rows, warnings = query(node, text.replace("TOPIC", '"cdc.public.a"'), "--wait")
        assert (numbers(rows), warnings) == ([(it,) for it in wanted], ""), text


def test_a_lookup_waits_for_the_first_snapshot(postgres, node, eventually):
    """The connector can't log in until the test lets it, so the view would otherwise find an empty table."""
    products = 3000
    postgres.sql(f"CREATE TABLE products (id int PRIMARY KEY, name text); INSERT INTO products SELECT i, 'p' || i FROM generate_series(1, {products}) i")
    node.run("topic", "create", "sales")
    node.produce("sales", [(None, json.dumps({"product": product})) for product in range(1, products + 1, 30)])
    folder = DIR / "first-snapshot"
    folder.mkdir()
    source = capture.source(postgres, "cdc", {"database.user": "late", "database.password": f"${{file:{DIR / 'password'}}}"})
    (DIR / "password").write_text(postgres.PASSWORD)
    pipeline = {"name": "shop", "topics": {"sales": {"external": True}, "cdc.public.products": {}}, "sources": {"cdc": source}}
    (folder / "pipeline.yaml").write_text(json.dumps(pipeline))
    (folder / "shop.sql").write_text(
        """CREATE SOURCE sales (product INT);
        CREATE TABLE products (id INT PRIMARY KEY, name TEXT) WITH (topic = 'cdc.public.products', format = 'debezium');
        CREATE MATERIALIZED VIEW named AS SELECT s.product, p.name FROM sales s LEFT JOIN products p ON p.id = s.product;
        CREATE MATERIALIZED VIEW counted AS SELECT count(*) AS n FROM products;"""
    )
    node.run("pipeline", "apply", folder)
    wait("the view's status", lambda: "waiting for connector cdc" in node.run("sql", "--json", "-e", "SHOW JOBS"), seconds=30)
    assert "hasn't completed its first snapshot" in query(node, "SELECT * FROM counted")[1]

    postgres.sql(f"CREATE USER late SUPERUSER PASSWORD '{postgres.PASSWORD}'")
    node.call("POST", "/connectors/cdc/restart?includeTasks=true")
    eventually("each sale", lambda: query(node, "SELECT count(*), count(name) FROM named"), ([(100, 100)], ""))


def test_deleting_a_connector_ends_its_notes(postgres, node):
    node.run("topic", "create", "cdc.public.a")
    node.sql("CREATE TABLE a (id INT PRIMARY KEY) WITH (topic = 'cdc.public.a', format = 'debezium')")
    node.put("cdc", capture.source(postgres, "cdc", {"database.user": "nobody"}))
    assert "first snapshot" in query(node, "SELECT * FROM a")[1]
    node.delete("cdc")
    assert "first snapshot" not in query(node, "SELECT * FROM a")[1]


def test_a_truncate_event_empties_the_table_for_every_reader(postgres, node, eventually):
    # More rows than one step removes.
    postgres.sql("CREATE TABLE a AS SELECT i AS id, i % 7 AS n, 1.5::numeric(5,2) AS price FROM generate_series(1, 9000) i; ALTER TABLE a ADD PRIMARY KEY (id)")
    node.put("cdc", capture.source(postgres, "cdc", {"skipped.operations": "none", "table.include.list": "public.a"}))
    wait("the snapshot", lambda: capture.is_streaming(postgres, "cdc"))
    pairs = "SELECT count(*) AS c FROM {0} x JOIN {0} y ON y.id = x.n"
    node.sql(f"""CREATE TABLE a (id INT PRIMARY KEY, n INT, price DECIMAL(5,2)) WITH (topic = 'cdc.public.a', format = 'debezium');
        CREATE MATERIALIZED VIEW totals AS {TOTALS.format("a")}; CREATE MATERIALIZED VIEW pairs AS {pairs.format("a")};
        CREATE SINK copy FROM a WITH (connector = 'postgres', url = '{postgres.url()}');
        CREATE SINK shared FROM a WITH (connector = 'postgres', url = '{postgres.url()}', existing.rows = 'keep')""")

    def compare(when):
        lookup = "SELECT n FROM a WHERE id IN (1, 2, 3) ORDER BY id"
        for ours, theirs in [("SELECT * FROM totals", TOTALS.format("a")), ("SELECT * FROM pairs", pairs.format("a")), (TOTALS.format("a"),) * 2, (lookup,) * 2]:
            eventually(f"{ours} after {when}", lambda ours=ours: query(node, ours), (postgres.sql(theirs), ""), seconds=60)
        with psycopg.connect(f"postgresql://me@{node.psql_address}/mainstem") as client:
            assert client.execute(lookup).fetchall() == postgres.sql(lookup)
        eventually(f"the copy after {when}", lambda: postgres.sql(TOTALS.format("copy")), postgres.sql(TOTALS.format("a")), seconds=60)

    wait("the sink's table", lambda: postgres.sql("SELECT to_regclass('copy')")[0][0])
    compare("the snapshot")
    postgres.sql("UPDATE a SET n = 100 WHERE id = 1; TRUNCATE a; INSERT INTO a VALUES (2, 2, 5), (9500, 2, 1)")
    compare("a reload")
    assert node.refusal("reconcile", "copy") == ""
    postgres.sql("INSERT INTO a SELECT i, 2, 1 FROM generate_series(10, 9000) i; TRUNCATE a; INSERT INTO a VALUES (3, 3, 3)")
    node.restart()
    compare("a crash")

    # The sink that keeps other rows has the events as dead letters. Back in the topic, they would delete the newer rows.
    wait("the last row", lambda: postgres.sql("SELECT * FROM shared WHERE id = 3 AND price = 3"))
    node.refusal("redrive", "shared", "--yes")
    assert [json.loads(it.value())["payload"]["op"] for it in node.read("cdc.public.a")].count("t") == 2


def test_a_sink_that_creates_its_table_again_warns_until_the_repair(postgres, node):
    def is_warning():
        return any("was created after earlier records" in task.get("trace", "") for task in node.tasks("copy"))

    def insert(number, rows):
        postgres.sql(f"INSERT INTO a VALUES ({number})")
        wait("the copy", lambda: postgres.sql("SELECT to_regclass('copy')")[0][0] and len(postgres.sql("SELECT * FROM copy")) == rows)

    postgres.sql("CREATE TABLE a (id int PRIMARY KEY)")
    node.put("cdc", capture.source(postgres, "cdc", {"table.include.list": "public.a"}))
    wait("the snapshot", lambda: capture.is_streaming(postgres, "cdc"))
    target = {"connection.url": f"jdbc:postgresql://127.0.0.1:{postgres.port}/postgres", "connection.user": "postgres", "connection.password": postgres.PASSWORD}
    target |= {"table.name.format": "copy", "auto.create": "true"}
    node.put("copy", {"connector.class": "jdbc-sink", "topics": "cdc.public.a", "insert.mode": "upsert", "pk.mode": "record_key", **target})
    insert(1, rows=1)
    node.stop("copy")
    postgres.sql("DROP TABLE copy")
    node.resume("copy")
    insert(2, rows=1)
    wait("the warning", is_warning)
    node.restart()
    insert(3, rows=2)
    wait("the warning after a restart", lambda: "a table was created after" in node.trace("copy"))
    node.run("reconcile", "copy", "--repair", "--yes")
    insert(4, rows=4)
    wait("its end", lambda: not is_warning())
