"""Tables without a key, generated columns and inherited rows, in queries, views and sinks. The database judges, and a warning is a failure."""

import random
import re
import threading

import pytest
from test_migrations import LONG_TEXT, query
from test_sources import migrate, read, source

ROWS = "SELECT n, word, count(*) AS copies FROM {}log GROUP BY n, word"
TOTAL = "SELECT count(*) AS k, sum(n) AS total FROM {}log"
# One of several equal rows.
ONE = {"postgres": "WHERE ctid = (SELECT min(ctid) FROM log WHERE n = {})", "mariadb": "WHERE n = {} LIMIT 1"}


def unordered(rows):
    return sorted((tuple(it if it is None or isinstance(it, str) else float(it) for it in row) for row in rows), key=repr)


class Shop:
    def __init__(self, node, server, eventually):
        self.node, self.server, self.eventually = node, server, eventually

    def equals(self, text, ours=None):
        def found():
            rows, warnings = query(self.node, ours or text.format("shop."))
            return unordered(rows), warnings

        self.eventually(ours or text, found, (unordered(self.server.sql(text.format(""))), ""), seconds=90)


def copied(postgres, text):
    is_there = postgres.sql("SELECT count(*) FROM pg_tables WHERE schemaname = 'public'", "copy")[0][0]
    return is_there and unordered(postgres.sql(text.format(""), "copy"))


@pytest.mark.parametrize("kind", ["postgres", "mariadb"])
def test_a_table_without_a_key_has_each_copy_of_a_row(request, node, postgres, eventually, kind):
    server = request.getfixturevalue(kind)
    shop, one = Shop(node, server, eventually), ONE[kind]
    migrate(server, "CREATE TABLE log (n int, word varchar(9)); INSERT INTO log VALUES (1, 'a'), (1, 'a'), (1, 'a'), (2, NULL), (NULL, NULL), (NULL, NULL)")
    postgres.sql("CREATE DATABASE copy")
    assert "not captured" not in query(node, source(server, kind))[1]
    node.sql(f"CREATE MATERIALIZED VIEW total AS {TOTAL.format('shop.')}; CREATE SINK copy FROM shop WITH (connector = 'postgres', url = '{postgres.url('copy')}')")
    shop.equals("SELECT * FROM {}log")
    for statements in [
        f"INSERT INTO log VALUES (1, 'a'), (3, 'c'), (3, 'c'); DELETE FROM log {one.format(1)}; UPDATE log SET n = 2, word = NULL {one.format(1)}; UPDATE log SET n = n",
        "restart",
        f"DELETE FROM log WHERE n IS NULL; ALTER TABLE log ADD extra int; DELETE FROM log {one.format(3)}; UPDATE log SET extra = 1 WHERE n = 1",
        f"ALTER TABLE log DROP extra; DELETE FROM log {one.format(1)}",
        "TRUNCATE log; INSERT INTO log VALUES (5, 'e'), (6, 'e'); ALTER TABLE log ADD PRIMARY KEY (n); UPDATE log SET word = 'f' WHERE n = 5",
    ]:
        node.restart() if statements == "restart" else migrate(server, statements)
        shop.equals(ROWS)
        shop.equals(TOTAL, "SELECT * FROM total")
        eventually("the copy", lambda: copied(postgres, ROWS), unordered(server.sql(ROWS.format(""))), seconds=60)
    migrate(server, "ALTER TABLE log ADD later int; UPDATE log SET later = n")
    shop.equals("SELECT * FROM {}log")
    node.sql("CREATE MATERIALIZED VIEW whole AS SELECT * FROM shop.log")
    node.sql("REBUILD shop.log CONFIRMED")
    shop.equals("SELECT * FROM {}log", "SELECT * FROM whole")
    node.run("reconcile", "shop")


@pytest.mark.parametrize("kind", ["postgres", "mariadb"])
def test_equal_rows_survive_writes_during_the_snapshot_and_restarts(request, node, eventually, kind):
    server, dice, done = request.getfixturevalue(kind), random.Random(1), threading.Event()
    series = {"postgres": "generate_series(1, 20000) seq", "mariadb": "seq_1_to_20000"}[kind]
    migrate(server, f"CREATE TABLE log (n int, word varchar(9)); INSERT INTO log SELECT seq % 20, 'a' FROM {series}")

    def write():
        while not done.wait(0.02):
            n, one = dice.randrange(20), ONE[kind].format(dice.randrange(20))
            server.sql(dice.choice([f"INSERT INTO log VALUES ({n}, 'a'), ({n}, 'b')", f"DELETE FROM log {one}", f"UPDATE log SET n = {n} {one}"]))

    writer = threading.Thread(target=write)
    writer.start()
    try:
        node.sql(source(server, kind))
        node.restart()
        eventually("the snapshot", lambda: read(node, "SELECT count(*) > 19000 FROM shop.log")[0], [(True,)])
        node.restart()
        server.sql("INSERT INTO log VALUES (-1, 'z')")
        eventually("the stream", lambda: read(node, "SELECT n FROM shop.log WHERE n < 0"), ([(-1,)], ""))
        node.run("reconcile", "shop")
    finally:
        done.set()
        writer.join()
    Shop(node, server, eventually).equals(ROWS)
    node.run("reconcile", "shop")


def test_only_a_table_without_a_key_gets_a_full_identity(postgres, node, eventually):
    migrate(postgres, "CREATE TABLE keyed (id int PRIMARY KEY); CREATE TABLE bare (n int); CREATE TABLE parts (n int) PARTITION BY LIST (n)")
    migrate(postgres, "CREATE TABLE part PARTITION OF parts DEFAULT; CREATE TABLE late (id int PRIMARY KEY DEFERRABLE); INSERT INTO late VALUES (1), (2)")
    identities = "SELECT relname::text FROM pg_class WHERE relreplident = 'f' ORDER BY 1"
    assert "parts: not captured" in query(node, source(postgres))[1]
    assert postgres.sql(identities) == [("bare",), ("late",)]
    migrate(postgres, "UPDATE late SET id = 3 - id; UPDATE late SET id = id + 1; UPDATE parts SET n = 1; CREATE TABLE new AS SELECT 7 AS n; UPDATE new SET n = 8")
    shop = Shop(node, postgres, eventually)
    shop.equals("SELECT * FROM {}late")
    shop.equals("SELECT * FROM {}new")
    node.sql("DROP SOURCE shop")
    assert postgres.sql(identities) == []


def test_generated_columns_have_the_values_of_postgres(postgres, node, eventually):
    columns = """total numeric(9,1) GENERATED ALWAYS AS (price * n) STORED, id int {}, price numeric(7,2), n int, title text, body text,
        size int GENERATED ALWAYS AS (length(title || body)) STORED, words tsvector GENERATED ALWAYS AS (to_tsvector('english', title)) STORED"""
    tables, shop = {"keyed": "PRIMARY KEY", "bare": ""}, Shop(node, postgres, eventually)

    def both(statements):
        for table in tables:
            migrate(postgres, statements.replace("$t", table))

    def check():
        for table in tables:
            shop.equals(f"SELECT id, total, size, words::text FROM {{}}{table}")
        shop.equals("SELECT sum(total) FROM {}keyed", "SELECT * FROM total")
        text = "SELECT id, total, size FROM keyed"
        eventually("the copy", lambda: copied(postgres, text), unordered(postgres.sql(text)), seconds=60)

    for table, key in tables.items():
        postgres.sql(f"CREATE TABLE {table} ({columns.format(key)})")
    # A copy of the schema computes these columns itself.
    postgres.sql("CREATE DATABASE copy")
    postgres.sql(f"CREATE TABLE keyed ({columns.format('PRIMARY KEY')})", "copy")
    both(f"INSERT INTO $t (id, price, n, title, body) VALUES (1, 9.55, 3, 'it''s raining', {LONG_TEXT}), (2, NULL, 1, NULL, 'x')")
    node.sql(f"{source(postgres)}; CREATE MATERIALIZED VIEW total AS SELECT sum(total) AS n FROM shop.keyed")
    node.sql(f"CREATE SINK copy FROM shop WITH (connector = 'postgres', url = '{postgres.url('copy')}')")
    check()
    both("INSERT INTO $t (id, price, n, title, body) SELECT g, g / 7.0, g % 5, 'cats ' || g, '' FROM generate_series(3, 1500) g; UPDATE $t SET title = 'dogs' WHERE id < 9")
    both("UPDATE $t SET id = -id, n = n + 1 WHERE id % 100 = 1; DELETE FROM $t WHERE id > 50")
    check()
    assert "copies may differ" not in node.log.read_text()
    both("ALTER TABLE $t ADD twice int GENERATED ALWAYS AS (n * 2) STORED; UPDATE $t SET n = 9 WHERE id = 2")
    for table in tables:
        shop.equals(f"SELECT id, twice FROM {{}}{table}")
    assert query(node, "SELECT * FROM shop.keyed WHERE id = 2")[0][0][:4] == (None, 2, None, 9)
    node.run("reconcile", "shop")


def test_a_table_has_the_rows_that_others_inherit(postgres, node, eventually):
    migrate(postgres, "CREATE TABLE city (id int PRIMARY KEY, people int); CREATE TABLE capital (country text) INHERITS (city); CREATE TABLE old () INHERITS (capital)")
    migrate(postgres, "INSERT INTO city VALUES (1, 10); INSERT INTO capital VALUES (1, 200, 'AT'); INSERT INTO old VALUES (3, 3000, 'IT')")
    shop, total = Shop(node, postgres, eventually), "SELECT id, sum(people) AS n FROM {}city GROUP BY id"
    node.sql(f"{source(postgres)}; CREATE VIEW cities AS SELECT * FROM shop.city; CREATE MATERIALIZED VIEW total AS {total.format('shop.')}")
    node.sql("CREATE MATERIALIZED VIEW everything AS SELECT * FROM cities; CREATE MATERIALIZED VIEW counted AS SELECT count(*) FROM shop.city")
    node.restart()
    migrate(postgres, "UPDATE city SET people = people + 1; DELETE FROM city WHERE id = 3; INSERT INTO old VALUES (4, 4, 'GR')")
    for text in ("SELECT * FROM {}city", "SELECT c.id, country FROM {0}city c JOIN {0}capital USING (people)"):
        shop.equals(text)
    shop.equals("SELECT * FROM city", "SELECT * FROM everything")
    shop.equals("SELECT count(*) FROM city", "SELECT * FROM counted")
    shop.equals(total, "SELECT * FROM total")
    for change in ("CREATE TABLE port () INHERITS (city); INSERT INTO port VALUES (5, 50)", "ALTER TABLE port NO INHERIT city; ALTER TABLE capital NO INHERIT city"):
        migrate(postgres, change)
        shop.equals("SELECT * FROM city", "SELECT * FROM cities")
        node.sql(re.search("REBUILD total.*", query(node, "SELECT * FROM total")[1])[0])
        shop.equals(total, "SELECT * FROM total")
