"""Changes of schemas and views under a pipeline whose input has expired, and tables that are copied once."""

import json
import struct
import subprocess

import psycopg
import pytest
import requests
from harness import DIR, wait
from test_migrations import query
from test_sources import without_password

VIEWS = """
CREATE SOURCE sales WITH (format = 'avro');
CREATE MATERIALIZED VIEW totals AS SELECT city, sum(n) AS n FROM sales GROUP BY city;
CREATE MATERIALIZED VIEW large AS SELECT * FROM sales WHERE n > 1;
"""


def rows(node, text):
    return query(node, text, "--wait")


def record(*fields):
    return json.dumps({"type": "record", "name": "Sale", "fields": fields})


def register(node, topic, schema, kind="AVRO"):
    """Returns the start of a record with this schema."""
    answer = requests.post(f"{node.registry_url}/subjects/{topic}-value/versions", json={"schema": schema, "schemaType": kind}, timeout=60)
    return struct.pack(">bi", 0, answer.json()["id"])


def test_a_compatible_field_rebuilds_nothing(node, postgres, eventually):
    folder, city, n = DIR / "compatible", {"name": "city", "type": "string"}, {"name": "n", "type": "long"}
    folder.mkdir()
    (folder / "views.sql").write_text(VIEWS)
    sink = {"from": "totals", "connector": "postgres", "url": without_password(postgres)}
    (folder / "pipeline.yaml").write_text(json.dumps({"name": "shop", "topics": {"sales": {"partitions": 1, "schema": "sale.avsc"}}, "sinks": {"live": sink}}))

    def pipeline(run, command, *fields):
        (folder / "sale.avsc").write_text(record(*fields))
        return run("pipeline", command, str(folder), "--registry-url", node.registry_url)

    pipeline(node.run, "apply", city, n)
    node.sql("INSERT INTO sales VALUES ('Oslo', 10), ('Oslo', 1)")
    assert rows(node, "SELECT * FROM totals; SELECT * FROM large") == ([("Oslo", 11), ("Oslo", 10)], "")
    node.expire("sales")
    # With this default, the old rows of `large` would have to change.
    with pytest.raises(subprocess.CalledProcessError) as refused:
        pipeline(node.run, "plan", city, {"name": "note", "type": ["string", "null"], "default": "none"}, n)
    assert "view large can't be rebuilt in full" in refused.value.stdout
    note = {"name": "note", "type": ["null", "string"], "default": None}
    assert "delete" not in pipeline(node.run, "plan", city, note, n)
    pipeline(node.run, "apply", city, note, n)
    node.sql("INSERT INTO sales VALUES ('Oslo', 'new', 5)")
    assert rows(node, "SELECT * FROM totals; SELECT * FROM large ORDER BY n") == ([("Oslo", 16), ("Oslo", "new", 5), ("Oslo", None, 10)], "")
    eventually("the sink", lambda: postgres.sql("SELECT * FROM live"), [("Oslo", 16)])
    assert "source" not in pipeline(node.run, "plan", city, note, n)


def test_a_new_column_rebuilds_only_the_views_that_gain_it(node):
    node.run("produce", "o", input='{"k":"a","n":1,"note":"x"}')
    node.sql("CREATE SOURCE o (k TEXT, n BIGINT); CREATE MATERIALIZED VIEW every AS SELECT * FROM o")
    node.sql("CREATE MATERIALIZED VIEW totals AS SELECT k, sum(n) AS n FROM o GROUP BY k")
    replace = "CREATE OR REPLACE {} SOURCE o (note TEXT, k TEXT, n BIGINT)"
    asked = node.refusal("sql", "-e", replace.format(""))
    assert "rebuild the view every" in asked
    assert "totals" not in asked
    node.sql(replace.format("CONFIRMED") + "; INSERT INTO o VALUES ('y', 'a', 2)")
    assert rows(node, "SELECT * FROM every ORDER BY n; SELECT * FROM totals") == ([("x", "a", 1), ("y", "a", 2), ("a", 3)], "")


def test_a_rebuild_corrects_lookups_and_says_what_it_loses(node):
    def unmatched():
        return json.loads(node.run("sql", "--json", "-e", "SHOW JOBS")).get("unmatched_lookups")

    node.sql("CREATE SOURCE s (id INT); CREATE TABLE p (id INT PRIMARY KEY, name TEXT); INSERT INTO p VALUES (1, 'tea'); INSERT INTO s VALUES (1), (2), (2)")
    node.sql("CREATE MATERIALIZED VIEW v AS SELECT p.name, count(*) AS n FROM s LEFT JOIN p FOR SYSTEM_TIME AS OF PROCTIME() ON p.id = s.id GROUP BY p.name")
    result = "SELECT * FROM v ORDER BY name"
    assert rows(node, result) == ([("tea", 1), (None, 2)], "")
    node.restart()
    wait("the count", lambda: unmatched() == 2)
    node.sql("INSERT INTO p VALUES (2, 'jam')")
    assert "rebuild the view v" in node.refusal("sql", "-e", "REBUILD v")
    assert "p is a TABLE" in node.refusal("sql", "-e", "REBUILD p")
    node.run("sql", "--yes", "-e", "REBUILD MATERIALIZED VIEW v")
    assert rows(node, result) == ([("jam", 2), ("tea", 1)], "")
    wait("the count of the new version", lambda: not unmatched())
    node.expire("s", 2)
    assert "the first 2 of its 3 offsets" in query(node, "REBUILD v FORCE")[1]
    assert rows(node, result)[0] == [("jam", 1)]


# The old query, the new one, and whether the stored groups have all that it needs.
SUMS = "SELECT k, sum(n) AS total FROM o GROUP BY k"
CHANGES = [
    (SUMS, "SELECT k, count(*) AS c, count(n) AS known, avg(n) AS mean, sum(n) * 2 AS total FROM o GROUP BY k HAVING sum(n) > 3", True),
    ("SELECT max(n) AS top FROM o WHERE k <> 'c'", "SELECT max(n) AS top, count(*) AS c FROM o WHERE k <> 'c'", True),
    (SUMS, "SELECT k, sum(n) AS total, max(n) AS top FROM o GROUP BY k", False),
    (SUMS, "SELECT k, sum(n) AS total FROM o WHERE n > 1 GROUP BY k", False),
    ("SELECT k, sum(n + 1) AS total FROM o GROUP BY k", "SELECT k, sum(n + 2) AS total FROM o GROUP BY k", False),
    ("SELECT count(*) AS c FROM o WHERE n < ANY(ARRAY[n + 1, 2])", "SELECT count(*) AS c FROM o WHERE n > ANY(ARRAY[n + 1, 2])", False),
    ("SELECT sum(s) AS s FROM (SELECT stddev(n) AS s FROM o GROUP BY k)", "SELECT sum(s) AS s FROM (SELECT stddev_pop(n) AS s FROM o GROUP BY k)", False),
]


def test_a_view_keeps_its_groups_if_only_what_follows_them_changes(node, postgres):
    def insert(values):
        node.sql(f"INSERT INTO o VALUES {values}")
        postgres.sql(f"INSERT INTO o VALUES {values}")

    node.run("topic", "create", "o", "--partitions", "1")
    node.sql("CREATE SOURCE o (k TEXT, n DECIMAL(8,2))")
    postgres.sql("CREATE TABLE o (k text, n numeric(8,2))")
    insert("('a', 10), ('a', NULL), ('b', 5), ('c', 1), ('a', 1)")
    node.run("produce", "o", input="broken")
    node.run("sql", "--wait", "-e", ";".join(f"CREATE MATERIALIZED VIEW v{at} AS {old}" for at, (old, _, _) in enumerate(CHANGES)))
    node.sql("CREATE MATERIALIZED VIEW overall AS SELECT sum(total) AS total FROM v0")
    node.expire("o")
    for at, (_, new, keeps) in enumerate(CHANGES):
        asked = node.refusal("sql", "-e", f"CREATE OR REPLACE MATERIALIZED VIEW v{at} AS {new}")
        assert ("with its state" in asked, "lose what" in asked) == (keeps, not keeps), new
        if keeps:
            node.sql(f"CREATE OR REPLACE CONFIRMED MATERIALIZED VIEW v{at} AS {new}")
    for _ in range(2):
        for at, (_, new, keeps) in enumerate(CHANGES):
            assert not keeps or sorted(rows(node, f"SELECT * FROM v{at}")[0]) == sorted(postgres.sql(new))
        assert rows(node, "SELECT * FROM overall")[0] == postgres.sql(f"SELECT sum(total) FROM ({CHANGES[0][1]}) v")
        node.restart()
        insert("('c', 7), ('d', 20)")
    assert len(node.read("dlq.v0")) == 1
    assert "dlq.v0" in rows(node, "SELECT * FROM v0")[1]


def test_apply_keeps_more_groups_than_one_step_writes(node):
    folder, groups = DIR / "kept", 60_000
    folder.mkdir()
    (folder / "pipeline.yaml").write_text(json.dumps({"name": "shop", "topics": {"o": {"partitions": 1}}}))

    def apply(run, columns):
        (folder / "views.sql").write_text(f"CREATE SOURCE o (k BIGINT); CREATE MATERIALIZED VIEW v AS SELECT k, {columns} FROM o GROUP BY k;")
        return run("pipeline", "apply", str(folder))

    apply(node.run, "sum(k) AS total")
    node.run("produce", "o", input="\n".join(f'{{"k":{at}}}' for at in range(groups)))
    assert rows(node, "SELECT count(*) FROM v") == ([(groups,)], "")
    node.expire("o")
    assert f"up to {groups} records" in apply(node.refusal, "min(k) AS total")
    apply(node.run, "sum(k) AS total, count(*) AS n")
    assert query(node, "SELECT sum(n) AS n, sum(total) AS total FROM v") == ([(groups, sum(range(groups)))], "")
    # The state topic still has the values of the first version. A shortfall must end the pause.
    assert "rejects 1 of" in apply(node.refusal, "1 / sum(k) AS total, count(*) AS n")
    apply(node.run, "count(*) AS n")
    node.run("produce", "o", input='{"k":0}')
    assert rows(node, "SELECT sum(n) AS n FROM v") == ([(groups + 1,)], "")


def test_a_column_reads_a_header_of_any_record(node):
    node.run("produce", "pay-dlt", "--header", "kafka_dlt-exception-fqcn=Timeout", input="broken")
    node.run("produce", "pay-dlt", input="{}")
    node.sql("""CREATE SOURCE dlt (body TEXT, cause TEXT HEADER 'kafka_dlt-exception-fqcn') WITH (topic = 'pay-dlt', format = 'text')""")
    assert query(node, "SELECT * FROM dlt ORDER BY body") == ([("broken", "Timeout"), ("{}", None)], "")


def test_a_view_follows_the_widening_of_an_avro_field(node, eventually):
    node.run("topic", "create", "e")
    node.produce("e", [(None, register(node, "e", record({"name": "n", "type": "int"})) + b"\x02")])
    node.sql("CREATE MATERIALIZED VIEW top AS SELECT max(n) AS n FROM e")
    node.produce("e", [(None, register(node, "e", record({"name": "n", "type": "long"})) + b"\x80\x80\x80\x80\x80\x01")])
    eventually("the wider value", lambda: query(node, "SELECT * FROM top"), ([(2**34,)], ""))


def test_a_second_protobuf_message_warns_until_it_has_columns(node):
    node.run("topic", "create", "e")
    start = register(node, "e", 'syntax = "proto3"; message Placed { int32 amount = 1; } message Shipped { int32 boxes = 1; }', "PROTOBUF")
    node.produce("e", [(None, start + b"\x00\x08\x05"), (None, start + b"\x02\x02\x08\x07")])
    assert 'the Protobuf message "Shipped"' in query(node, "SELECT * FROM e")[1]
    node.sql("CREATE SOURCE e (amount INT, boxes INT) WITH (format = 'protobuf')")
    assert query(node, "SELECT sum(amount) AS a, sum(boxes) AS b FROM e") == ([(5, 7)], "")


def test_create_table_as_copies_what_postgresql_does(node, postgres):
    table = "CREATE TABLE t (id int, price numeric(8,2), x float8, day date, name text)"
    values = "INSERT INTO t VALUES (1, 9.5, 'NaN', '2026-01-31', 'it''s'), (2, NULL, 1e300, NULL, '')"
    create = 'CREATE TABLE public.new AS (SELECT *, row_number() OVER (ORDER BY id) AS "Rank", lower(name) FROM public.t WHERE id >= {})'
    found = []
    for url in (postgres.url(), f"postgresql://me@{node.psql_address}/mainstem"):
        with psycopg.connect(url, autocommit=True) as client:
            # As dbt does it: the name `new` is used again after a rename.
            steps = [table, values, create.format(2), "ALTER TABLE new RENAME TO old", create.format(1), "SELECT * FROM old", "SELECT * FROM new ORDER BY id"]
            cursors = [client.execute(step) for step in steps]
            found.append([(it.statusmessage, it.description and [column.name for column in it.description], repr(it.description and it.fetchall())) for it in cursors])
            for failing, error in [(create.format(1), psycopg.errors.DuplicateTable), ("CREATE TABLE bad AS SELECT 1 / (id - 2) AS n FROM t", psycopg.errors.DivisionByZero)]:
                with pytest.raises(error):
                    client.execute(failing)
            with pytest.raises(psycopg.errors.UndefinedTable):
                client.execute("SELECT * FROM bad")
            client.execute("DROP TABLE old")
            assert len(client.execute("SELECT * FROM new").fetchall()) == 2
    assert found[1] == found[0]


def test_a_sink_can_create_timestamptz_columns(node, postgres, eventually):
    postgres.sql("ALTER DATABASE postgres SET timezone = 'Asia/Tokyo'")
    node.sql("CREATE TABLE t (id INT PRIMARY KEY, at TIMESTAMP); INSERT INTO t VALUES (1, '1970-01-01 00:00:01.5')")
    node.run("sql", "--wait", "-e", f"CREATE SINK zoned FROM t WITH (connector = 'postgres', url = '{postgres.url()}', timestamp.type = 'timestamptz')")
    eventually("the row", lambda: postgres.sql("SELECT pg_typeof(at)::text, extract(epoch FROM at)::float8 FROM zoned"), [("timestamp with time zone", 1.5)])


@pytest.mark.parametrize("kind", ["postgres", "mariadb"])
def test_a_rebuild_widens_the_key_of_a_report(request, node, eventually, kind):
    server = request.getfixturevalue(kind)
    node.run("sql", "--wait", "-e", f"""CREATE SOURCE pay (id INT, n INT); INSERT INTO pay VALUES (1, 10);
        CREATE MATERIALIZED VIEW paid AS SELECT id, max(n) AS n FROM pay GROUP BY id;
        CREATE SINK report FROM paid WITH (connector = '{kind}', url = '{server.url()}')""")
    node.produce("pay", [(None, b'{"id": 6000000000, "n": 5}')])
    assert "refill the sink report" in node.refusal("sql", "-e", "CREATE OR REPLACE SOURCE pay (id BIGINT, n INT)")
    node.sql("CREATE OR REPLACE FORCE SOURCE pay (id BIGINT, n INT)")
    eventually("the wide key", lambda: list(server.sql("SELECT id, n FROM report ORDER BY id")), [(1, 10), (6_000_000_000, 5)])
