"""The types of a captured database in queries, views and sinks. The database itself judges each result, and a warning is a failure."""

import itertools
import re

import psycopg
import pytest
from psycopg.types.string import TextLoader
from test_sources import migrate, source

# Each type with its values. A row takes the next value of each, and one row has only NULLs.
POSTGRES = {
    "code char(5)": ["AT", "AT ", "b", "", "ABCDE"],
    'name text COLLATE "en-x-icu"': ["a", "B", "Ä", "b", "Z", "a b", "ab"],
    'swedish varchar(9) COLLATE "sv-x-icu"': ["z", "å", "a", "Ö"],
    "loose text COLLATE loose": ["Lyon", "LYON", "lyön", "x"],
    "mail citext": ["Ann@x.org", "ann@X.org", "bob@x.org"],
    "level level": ["high", "low", "a,b", "medium"],
    "u uuid": ["A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11", "00000000-0000-0000-0000-000000000000", "ffffffff-ffff-ffff-ffff-ffffffffffff"],
    "doc jsonb": ['{"n": 9, "tags": ["p", "q"]}', '{"n": 100, "a": null}', '{"n": 9.0, "tags": ["p", "q"]}', "[]", "[1, [2]]", '"p"', "null", "{}", "-1.5e30", "true"],
    "b bytea": [r"\x4142", r"\x", r"\x00ff", r"\x41"],
    "iv interval": ["1 mon", "30 days", "-1 day +02:00:00.5", "100:00:00", "1 year 2 mons"],
    "clock time": ["00:00", "23:59:59.999999", "09:30"],
    "ts timestamp": ["2024-01-31 23:30", "2026-07-01 12:00:00.25", "1970-01-01"],
    "far timestamp": ["infinity", "-infinity", "0044-03-15 12:00 BC", "20260-01-01", "2026-01-01"],
    "at timestamptz": ["infinity", "-infinity", "0044-03-15 12:00+00 BC", "20260-01-01 00:00+00", "2026-01-01 00:00+02"],
    "day date": ["infinity", "-infinity", "4713-01-01 BC", "20260-01-01", "2026-02-01"],
    "r real": ["0.1", "0.2", "3.4e38", "NaN", "-Infinity", "1e-30"],
    "wide numeric(50,10)": ["9.5", "100", "-0.0000000001", "1234567890123456789012345678901234567890.5", "0"],
    "ids int[]": ["{}", "{3,1,2}", "{NULL,1}"],
    "us uuid[]": ["{A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11}", "{}"],
    "bits bit(4)": ["0011", "1000", "0000"],
    "vb varbit": ["0011", "011", "", "1"],
    "spans int4multirange": ["{[1,3)}", "{}"],
    "pair pair": ['(1,"a b")', "(,)"],
}
POSTGRES_SETUP = [
    "CREATE EXTENSION citext",
    "CREATE COLLATION loose (provider = icu, locale = 'und-u-ks-level2', deterministic = false)",
    "CREATE TYPE level AS ENUM ('low', 'a,b', 'medium', 'high')",
    "CREATE TYPE pair AS (n int, t text)",
]
# Their order is that of their text here.
UNORDERED = {"spans", "pair", "us", "ids"}
WITHOUT_MAX = UNORDERED | {"u", "doc", "b", "bits", "vb", "loose", "mail", "iv"}
POSTGRES_FILTERS = """
    code = 'AT'; code = 'AT  '; code IN ('b', 'AT'); code LIKE 'A%T'; code LIKE 'AT%'; code <> ''; name < 'b'; name BETWEEN 'a' AND 'B'
    name COLLATE "C" < 'b'; name > 'b' COLLATE "C"; swedish > 'z'; loose = 'lyon'; loose IN ('lyon', 'X'); mail = 'ANN@X.ORG'; mail LIKE 'ANN%'
    mail ~ '^ANN'; mail = ANY ('{BOB@x.org}'); mail::text = 'ann@X.org'; mail IN (SELECT mail FROM t WHERE id = 1); level >= 'medium'; level = 'low'
    level > (SELECT min(level) FROM t); u = 'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11'; u = 'A0EEBC999C0B4EF8BB6D6BB9BD380A11'::uuid; u = ANY (us)
    doc @> '{"n": 9}'; doc @> '{}'; doc -> 'tags' @> '["p"]'; '{"n": 100, "a": null, "b": 1}' @> doc; doc ? 'p'; doc ?| ARRAY['a', 'tags']; doc ?& '{n,a}'
    doc -> 'n' = '9'; doc -> 'n' > '20'; b = 'AB'; b > '\\x41'; iv > INTERVAL '1 day'; iv = '720:00:00'; clock > '09:30'; clock < TIME '12:00'
    day > DATE '2026-01-01'; day = 'infinity'; day > ts; far < ts; far = 'infinity'; at > TIMESTAMPTZ '2030-01-01 00:00+00'; r > 0.1; r = '0.1'; r = 0.1
    wide > 20; wide = 9.5; ids = '{}'; 1 = ANY (ids); bits = B'0011'; vb < B'1'; r IN (0.1, 0.2)
"""
POSTGRES_VALUES = """
    length(code); code || '!'; concat(code, '!'); code::text; greatest(name, 'b'); nullif(mail, 'ANN@x.org'); CASE loose WHEN 'lyon' THEN 1 ELSE 0 END
    least(level, 'medium'); coalesce(u, 'A0EEBC999C0B4EF8BB6D6BB9BD380A11'); doc -> 'tags'; doc ->> 'n'; doc['tags'][1]; doc || '{"k": 1}'
    jsonb_build_object('d', doc, 'aa', id); to_jsonb(doc); jsonb_strip_nulls(doc); jsonb_typeof(doc); '{"b": 1,  "a": 2}'::jsonb - 'b'
    jsonb_set('{"a": [1]}', '{a,5}', doc); '{"a": [1, 2]}'::jsonb #- '{a,0}'; length(b); encode(b, 'hex'); encode(b, 'base64'); md5(b); b || 'A'
    substr(b, 2, 1); encode(sha256(name::bytea), 'hex'); ts + iv; iv * 2; extract(hour FROM clock); clock + INTERVAL '1 hour'; ts AT TIME ZONE 'America/New_York'
    ts AT TIME ZONE 'Asia/Tokyo' AT TIME ZONE 'Europe/Berlin'; date_trunc('month', ts); ts - TIMESTAMP '1999-01-01'; r::float8; r - r; wide + 1; wide * wide
    wide / 7; ids || 9; ids[1] + 1; bits & B'1010'; bits || vb; bits::int; rank() OVER (ORDER BY level); count(*) OVER (PARTITION BY mail)
    max(name) OVER (PARTITION BY level); coalesce(ts, '2020-01-01')
"""
POSTGRES_QUERIES = [
    "SELECT level, count(*) AS n, max(name) AS last FROM t GROUP BY level",
    "SELECT lower(mail) AS mail, count(*) AS n FROM t GROUP BY t.mail",
    "SELECT count(*) AS n FROM (SELECT loose FROM t UNION SELECT loose FROM t) s",
    "SELECT count(*) AS n FROM (SELECT mail FROM t WHERE id = 1 EXCEPT SELECT mail FROM t WHERE id = 2) s",
    "SELECT DISTINCT ON (mail) id FROM t ORDER BY mail, name DESC, id",
    "SELECT string_agg(id::text, ',' ORDER BY swedish, id) AS ids FROM t GROUP BY level",
    "SELECT string_agg(DISTINCT name, ',' ORDER BY name DESC) AS names, array_agg(DISTINCT level)::text AS levels FROM t GROUP BY id % 2",
    "SELECT lower(array_agg(DISTINCT mail)::text) AS mails FROM t GROUP BY id % 2",
    "SELECT jsonb_agg(doc ORDER BY id) AS docs FROM t GROUP BY level",
    "SELECT id, sum(n) AS n FROM t, unnest(ids) AS e (n) GROUP BY id",
    "SELECT sum(r) AS total FROM t WHERE id <= 2",
    "SELECT sum(iv) AS total, max(iv) AS longest FROM t GROUP BY id % 2",
]
# A view refuses these for other reasons than their types.
ONLY_ONCE = [
    "SELECT lower(mail) AS mail, count(*) AS n FROM t GROUP BY ROLLUP (t.mail)",
    "SELECT id FROM t WHERE mail = ANY (SELECT mail FROM t WHERE id = 1)",
    "SELECT id FROM t WHERE name > ALL (SELECT name FROM t WHERE id = 4)",
    "SELECT id FROM t WHERE level > ANY (SELECT level FROM t WHERE id = 4)",
    "WITH RECURSIVE q (s, n) AS (SELECT level, 1 FROM t WHERE id = 1 UNION ALL SELECT s, n + 1 FROM q WHERE n < 2 AND s > 'low') SELECT * FROM q",
]

WORDS = ["Lyon", "LYON", "lyön", "lyon ", "Zoë", "ß", "ss", "s", "Å", "a", "ü", "y", "й", "и", "😀", "😁", ""]
MARIADB = {
    "general varchar(9) COLLATE utf8mb4_general_ci": WORDS,
    "unicode_ci varchar(9) COLLATE utf8mb4_uca1400_ai_ci": WORDS,
    "accents varchar(9) COLLATE utf8mb4_uca1400_as_ci": WORDS,
    "bin varchar(9) COLLATE utf8mb4_bin": WORDS,
    "swedish char(9) CHARACTER SET latin1": WORDS[:12],
    "level enum('low', 'medium', 'high')": ["high", "low", "medium"],
    "span time(1)": ["100:00:00", "-838:59:59", "09:00:00.5"],
    "big bigint unsigned": ["18446744073709551615", "9", "100"],
    "wide decimal(65,2)": ["9.5", "100", "-" + "9" * 63],
    "b varbinary(4)": ["AB", "", "ab"],
    "day date": ["0001-01-01", "0069-01-01", "9999-12-31"],
}
MARIADB_FILTERS = """
    general = 'lyon'; general LIKE 'ly_n'; general > 'M'; unicode_ci = 'ss'; accents = 'LYON'; bin = 'lyon'; swedish = 'y'; swedish > 'z'; level > 'low'
    level = 'HIGH'; span > '24:00:00'; big > 20; wide > 20; b = 'ab'; day < '1000-01-01'
"""
ROWS = 20


def expressions(text):
    return [it.strip() for it in re.split(r"[;\n]", text) if it.strip()]


def fill(server, columns, ids):
    values = zip(*(itertools.cycle(it) for it in columns.values()), strict=False)
    rows = (f"({number}, '{"', '".join(row)}')" for number, row in zip(ids, values, strict=False))
    server.sql(f"INSERT INTO t VALUES {', '.join(rows)}")


def comparisons(columns, filters):
    """Queries that depend on equality and order. Their results have only ids and counts, so any spelling may stand for a group."""
    for name in (it.split()[0] for it in columns):
        yield f"SELECT min(id) AS id, count(*) AS n FROM t GROUP BY {name}"
        yield f"SELECT count(DISTINCT {name}) AS n FROM t"
        yield f"SELECT a.id, b.id AS other FROM t a JOIN t b USING ({name})"
        if name not in UNORDERED:
            yield f"SELECT id FROM t WHERE {name} IS NOT NULL ORDER BY {name} DESC, id LIMIT 7"
    for condition in expressions(filters):
        yield f"SELECT id FROM t WHERE {condition}"


class Client:
    """Reads each value as the text that the server sends. It keeps the warnings."""

    def __init__(self, url, zone="UTC"):
        self.connection, self.warnings = psycopg.connect(url, autocommit=True, options=f"-c TimeZone={zone}"), []
        self.connection.add_notice_handler(lambda it: it.severity == "WARNING" and self.warnings.append(it.message_primary))
        for known in self.connection.adapters.types:
            for oid in known.oid, known.array_oid:
                self.connection.adapters.register_loader(oid, TextLoader)

    def rows(self, text):
        try:
            return sorted(self.connection.execute(text).fetchall(), key=repr)
        except psycopg.Error as error:
            return str(error)


def differences(queries, expected, found):
    results = ((text, expected(text), found(text)) for text in queries)
    return [f"{text}\n  database: {wanted}\n  mainstem: {got}" for text, wanted, got in results if wanted != got or isinstance(wanted, str)]


def capture(node, server, kind):
    node.run("sql", "--wait", "-e", f"{source(server, kind)}; CREATE VIEW t AS SELECT * FROM shop.t")
    return Client(f"postgresql://{node.psql_address}")


def create_views(client, queries):
    views = {text: f"v{number}" for number, text in enumerate(queries)}
    for text, name in views.items():
        try:
            client.connection.execute(f"CREATE MATERIALIZED VIEW {name} AS {text}")
        except psycopg.Error as error:
            pytest.fail(f"{text}: {error}")
    return lambda text: client.rows(f"SELECT * FROM {views[text]}")


def change(server, columns):
    fill(server, columns, range(ROWS + 1, ROWS + 4))
    migrate(server, "DELETE FROM t WHERE id IN (3, 8); UPDATE t SET id = 99 WHERE id = 5")


def postgres_table(postgres):
    migrate(postgres, "; ".join([*POSTGRES_SETUP, f"CREATE TABLE t (id int PRIMARY KEY, {', '.join(POSTGRES)})", "INSERT INTO t VALUES (0)"]))
    fill(postgres, POSTGRES, range(1, ROWS + 1))
    names = [it.split()[0] for it in POSTGRES]
    # A CHAR is stored without its padding.
    values = [it if it != "code" else "code::text" for it in names] + expressions(POSTGRES_VALUES)
    queries = [*comparisons(POSTGRES, POSTGRES_FILTERS), *(f"SELECT id, {it} AS v FROM t" for it in values), *POSTGRES_QUERIES]
    return queries + [f"SELECT min({it})::text AS least, max({it})::text AS most FROM t" for it in ("code", "name", "swedish", "level", "wide")] + [
        f"SELECT min({it}) AS least, max({it}) AS most FROM t" for it in names if it not in WITHOUT_MAX | {"code"}
    ]


def test_queries_equal_those_of_postgres(postgres, node):
    queries = postgres_table(postgres)
    judge, client = Client(postgres.url()), capture(node, postgres, "postgres")
    wrong = differences(queries + ONLY_ONCE, judge.rows, client.rows)
    judge, zoned = Client(postgres.url(), "Asia/Tokyo"), Client(f"postgresql://{node.psql_address}", "Asia/Tokyo")
    wrong += differences([it for it in queries if re.search(r"\bts\b", it) and "day" not in it], judge.rows, zoned.rows)
    assert not wrong, "\n".join(wrong)
    assert not client.warnings + zoned.warnings


def check_views(client, expected, queries, then, eventually):
    found = create_views(client, queries)
    then()
    eventually("the views", lambda: "\n".join(differences(queries, expected, found)), "", seconds=60)
    client.warnings.clear()
    assert not differences(queries, expected, found) + client.warnings


@pytest.mark.parametrize("share", [pytest.param(9, id="some"), pytest.param(1, id="all")])
def test_views_equal_the_queries_of_postgres(postgres, node, eventually, share):
    queries = [it for it in postgres_table(postgres) if "OVER (ORDER" not in it][::share]
    client = capture(node, postgres, "postgres")
    check_views(client, Client(postgres.url()).rows, queries, lambda: change(postgres, POSTGRES), eventually)


def test_a_copy_in_postgres_has_the_same_values(postgres, node, eventually):
    postgres_table(postgres)
    postgres.sql("CREATE DATABASE copy")
    capture(node, postgres, "postgres")
    node.sql(f"CREATE SINK whole FROM shop WITH (connector = 'postgres', url = '{postgres.url('copy')}')")
    node.sql(f"CREATE SINK one FROM shop.t WITH (connector = 'postgres', url = '{postgres.url('copy')}', table = 'one')")
    change(postgres, POSTGRES)
    judge, copy = Client(postgres.url()), Client(postgres.url("copy"))
    names = [it.split()[0] for it in POSTGRES if not it.endswith("[]")]
    queries = [f"SELECT id, {it}::text FROM t" for it in names]
    ordered = ("code", "u", "doc", "b", "iv", "clock", "far", "at", "day", "r", "wide", "vb")
    queries += [f"SELECT array_agg(id ORDER BY {it}, id) FROM t" for it in ordered]

    def wrong(table):
        return "\n".join(differences(queries, judge.rows, lambda text: copy.rows(text.replace("FROM t", f"FROM {table}"))))

    eventually("the copy of the database", lambda: wrong("t"), "", seconds=30)
    eventually("the copy of the table", lambda: wrong("one"), "", seconds=30)
    node.run("reconcile", "one")


def test_json_beyond_the_limit_of_levels_keeps_its_text(postgres, node):
    deep = "[" * 300 + "1" + "]" * 300
    migrate(postgres, f"CREATE TABLE t (id int PRIMARY KEY, doc jsonb); INSERT INTO t VALUES (1, '{deep}')")
    assert capture(node, postgres, "postgres").rows("SELECT doc FROM t") == [(deep,)]


def test_a_new_label_of_an_enum_costs_no_row(postgres, node, eventually):
    migrate(postgres, "CREATE TYPE level AS ENUM ('low', 'high'); CREATE TABLE t (id int PRIMARY KEY, level level); INSERT INTO t VALUES (1, 'high')")
    queries = ["SELECT max(level) AS most, count(*) AS n FROM t", "SELECT id FROM t WHERE level > 'low'"]
    found = create_views(capture(node, postgres, "postgres"), queries)
    migrate(postgres, "ALTER TYPE level ADD VALUE 'extreme'; INSERT INTO t VALUES (2, 'extreme')")
    eventually("the views", lambda: "\n".join(differences(queries, Client(postgres.url()).rows, found)), "", seconds=30)


def test_a_view_gets_the_equality_and_the_order_that_its_columns_have_now(postgres, node, eventually):
    migrate(postgres, "CREATE EXTENSION citext; CREATE TYPE level AS ENUM ('low', 'high'); CREATE TABLE t (id int PRIMARY KEY, level level, code text, mail text)")
    migrate(postgres, "INSERT INTO t VALUES (1, 'high', 'AT ', 'a@x'), (2, 'low', 'AT', 'A@x')")
    queries = ["SELECT max(level) AS most, count(DISTINCT mail) AS n FROM t", "SELECT id FROM t WHERE code = 'AT'"]
    client = capture(node, postgres, "postgres")
    found = create_views(client, queries)
    migrate(postgres, "ALTER TYPE level ADD VALUE 'medium' BEFORE 'high'; ALTER TABLE t ALTER code TYPE char(5), ALTER mail TYPE citext; INSERT INTO t VALUES (3, 'medium')")

    def wrong():
        client.warnings.clear()
        return "\n".join(differences(queries, Client(postgres.url()).rows, found) + client.warnings)

    eventually("the views", wrong, "", seconds=90)


def test_queries_and_views_equal_those_of_mariadb(mariadb, node, eventually):
    migrate(mariadb, f"CREATE TABLE t (id int PRIMARY KEY, {', '.join(MARIADB)}); INSERT INTO t (id) VALUES (0)")
    fill(mariadb, MARIADB, range(1, ROWS + 1))
    queries, client = list(comparisons(MARIADB, MARIADB_FILTERS)), capture(node, mariadb, "mariadb")

    def expected(text):
        return sorted((tuple(str(it) for it in row) for row in mariadb.sql(text)), key=repr)

    wrong = differences(queries, expected, client.rows)
    assert not wrong + client.warnings, "\n".join(wrong)
    check_views(client, expected, queries[::5], lambda: change(mariadb, MARIADB), eventually)


def test_a_group_of_a_collation_keeps_its_column_as_the_key(mariadb, node, eventually):
    migrate(mariadb, "CREATE TABLE t (id int PRIMARY KEY, city varchar(9)); INSERT INTO t VALUES (1, 'lyon'), (2, 'Nice')")
    mariadb.sql("CREATE DATABASE copy")
    capture(node, mariadb, "mariadb")
    node.sql("CREATE MATERIALIZED VIEW cities AS SELECT city, count(*) AS n FROM t GROUP BY city")
    node.sql(f"CREATE SINK copy FROM cities WITH (connector = 'mariadb', url = '{mariadb.url('copy')}', table = 'cities')")
    for statement, rows in [("INSERT INTO t VALUES (3, 'LYON')", [("LYON", 2), ("Nice", 1)]), ("DELETE FROM t WHERE id = 3", [("Nice", 1), ("lyon", 1)])]:
        mariadb.sql(statement)
        eventually(statement, lambda: sorted(map(tuple, mariadb.sql("SELECT * FROM copy.cities"))), rows, seconds=30)


def test_a_filter_gets_its_earlier_rows_when_a_column_compares_otherwise(postgres, node, eventually):
    migrate(postgres, "CREATE EXTENSION citext; CREATE TABLE t (id int PRIMARY KEY, mail text); INSERT INTO t VALUES (1, 'Ann'), (2, 'ann')")
    text, client = "SELECT id FROM shop.t WHERE mail = 'ann'", capture(node, postgres, "postgres")
    found = create_views(client, [text])
    eventually("the view", lambda: found(text), [("2",)], seconds=30)
    postgres.sql("ALTER TABLE t ALTER mail TYPE citext")
    eventually("the new type", lambda: client.rows(text), [("1",), ("2",)], seconds=30)
    client.connection.execute("CREATE MATERIALIZED VIEW other AS SELECT id FROM shop.t")
    eventually("the view", lambda: found(text), [("1",), ("2",)], seconds=30)
