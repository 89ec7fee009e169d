"""The JDBC sink with real PostgreSQL and SQLite: types, keys, takeovers, and what can go wrong."""

import json
import os
import shutil
import signal
import sqlite3
import subprocess
from contextlib import closing, suppress

import psycopg
from confluent_kafka.admin import AdminClient

from harness import DIR, Cluster, Postgres, Worker, check, wait

postgres, cluster = Postgres(), Cluster()
worker = Worker(cluster)
URL = f"jdbc:postgresql://127.0.0.1:{postgres.port}/postgres"
SQLITE = {"connection.url": f"jdbc:sqlite:{DIR}/copy.db"}
MIRROR = {"insert.mode": "upsert", "pk.mode": "record_key", "delete.enabled": True}
JSON = "org.apache.kafka.connect.json.JsonConverter"
PLAIN = {"key.converter": JSON, "value.converter": JSON, "key.converter.schemas.enable": False, "value.converter.schemas.enable": False}

EDGES = {
    "smallint": ["-32768", "32767"],
    "bigint": ["-9223372036854775808", "9007199254740993"],
    "real": ["0.1", "3.4028235e38"],
    "double precision": ["5e-324", "1.7976931348623157e308"],
    "boolean": ["true", "false"],
    "text": ["", 'a "b" \\ ü 🙂'],
    "bytea": ["", "\\x00ff"],
    "numeric(10,2)": ["12.50", "-0.01"],
    "numeric(38,10)": ["9" * 28 + "." + "9" * 10, "-0.0000000001"],
    "numeric": ["1" * 60 + ".5", "-1e-50", "1000"],
    "date": ["0044-03-15 BC", "20000-02-29", "infinity", "-infinity"],
    "time without time zone": ["00:00:00.000001", "24:00:00"],
    "time with time zone": ["12:00:00.5+00"],
    "timestamp without time zone": ["0044-03-15 12:00 BC", "1969-12-31 23:59:59.999999", "infinity", "-infinity"],
    "timestamp with time zone": ["0044-03-15 12:00+00 BC", "20000-01-01 00:00+02", "infinity", "2026-01-31 12:00:00.25+01"],
    "uuid": ["a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"],
    "jsonb": ['{"a": [1, 9007199254740993]}', "null"],
    "integer[]": ["{}", "{1,NULL}"],
    "text[]": ['{"NULL",NULL,"a,\\"b\\\\"}'],
    "date[]": ["{2026-01-31}"],
}


def sink(name, options):
    login = {"connection.url": URL, "connection.user": "postgres", "connection.password": postgres.PASSWORD}
    usual = {"connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector", "topics": name, "table.name.format": name, "auto.create": True}
    worker.put(name, usual | login | options)


def capture(prefix, tables, options={}):
    login = {"hostname": "127.0.0.1", "port": postgres.port, "user": "postgres", "password": postgres.PASSWORD, "dbname": "shop"}
    names = {"topic.prefix": prefix, "slot.name": prefix, "publication.name": prefix, "table.include.list": tables}
    source = {"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "plugin.name": "pgoutput"}
    worker.put(f"capture-{prefix}", source | names | options | {f"database.{name}": value for name, value in login.items()})


def send(topic, *rows):
    cluster.produce(topic, [(json.dumps({"id": row["id"]}), json.dumps(row)) for row in rows])


def sqlite(query):
    with closing(sqlite3.connect(DIR / "copy.db", timeout=60)) as connection:
        return connection.execute(query).fetchall()


def becomes(what, query, expected, run=postgres.sql):
    def has_arrived():
        with suppress(psycopg.errors.UndefinedTable, sqlite3.OperationalError):
            return run(query) == expected

    with suppress(TimeoutError):
        wait(what, has_arrived, seconds=60)
    check(what, run(query), expected)


def fails(what, name, *words):
    trace = worker.wait_for(name, "FAILED")[0]["trace"]
    check(what, all(word in trace for word in words) or trace)
    return trace


def edge_values():
    columns = ", ".join(f'"{name}" {name}' for name in EDGES)
    with postgres.connect("shop") as shop:
        shop.execute(f"CREATE TABLE edges (id int PRIMARY KEY, {columns})")
        for row in range(5):
            shop.execute(f"INSERT INTO edges VALUES ({row}{', %s' * len(EDGES)})", [dict(enumerate(values)).get(row) for values in EDGES.values()])
    capture("edges", "public.edges")
    sink("edges", MIRROR | {"topics": "edges.public.edges"})
    sink("edges-sqlite", MIRROR | SQLITE | {"topics": "edges.public.edges", "table.name.format": "${topic}"})
    rows = "SELECT edges::text FROM edges ORDER BY id"
    becomes("the edge values of each type arrive", rows, postgres.sql(rows, "shop"))
    types = "SELECT format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = 'edges'::regclass AND attnum > 1 ORDER BY attnum"
    check("the new table has the types of the source", postgres.psql(types), list(EDGES))
    numbers = 'SELECT bigint, "numeric(38,10)", numeric FROM "edges.public.edges" WHERE id = 0'
    becomes("SQLite keeps every digit", numbers, [(-(2**63), EDGES["numeric(38,10)"][0].encode(), EDGES["numeric"][0].encode())], sqlite)


def decimals():
    postgres.sql("CREATE TABLE prices (id int PRIMARY KEY, price numeric(10, 2)); INSERT INTO prices VALUES (1, 12.50)", "shop")
    numeric = {"value.converter": JSON, "value.converter.decimal.format": "numeric"}
    avro = {"value.converter": "io.confluent.connect.avro.AvroConverter", "value.converter.schema.registry.url": worker.registry_url}
    # Without a schema, nothing shows that the text is a decimal.
    cases = [("schemas", {}, 12.5), ("numeric", numeric, 12.5), ("avro", avro, 12.5), ("plain_numeric", PLAIN | numeric, 12.5), ("plain", PLAIN, "BOI=")]
    for name, converter, _ in cases:
        capture(name, "public.prices", converter)
        sink(name, SQLITE | converter | {"topics": f"{name}.public.prices"})
    for name, _, expected in cases:
        becomes(f"12.50 arrives as {expected} with the converter setting {name}", f"SELECT price FROM {name}", [(expected,)], sqlite)
    send("fractions", {"id": 1, "price": 10}, {"id": 2, "price": 10.5})
    sink("fractions", PLAIN | MIRROR)
    becomes("without a schema, a fraction may follow an integer", "SELECT pg_typeof(id)::text, price FROM fractions ORDER BY id", [("bigint", 10), ("bigint", 10.5)])


def lists_without_a_schema():
    postgres.sql("CREATE TABLE lists (id int PRIMARY KEY, tags text[], grid numeric[], items jsonb[])")
    row = {"id": 1, "tags": ["a,b", 'say "c"', "NULL", None], "grid": [[1, 2**53 + 1]], "items": ["a", {"b": [1]}]}
    send("lists", row)
    sink("lists", PLAIN | MIRROR)
    becomes("a JSON array fills an array", "TABLE lists", [tuple(row.values())])


def money_in_other_locales():
    # German has a point between thousands, and yen have no decimals.
    (DIR / "locales").mkdir()
    for locale in "de_DE", "ja_JP":
        subprocess.run(["localedef", "-i", locale, "-f", "UTF-8", DIR / "locales" / f"{locale}.UTF-8"], check=True)
    os.environ["LOCPATH"] = str(DIR / "locales")
    server = Postgres()
    del os.environ["LOCPATH"]
    send("amounts", {"id": 1, "amount": 1255}, {"id": 2, "amount": 12.55})
    for name, locale in ("euros", "de_DE"), ("yen", "ja_JP"):
        server.sql(f"CREATE DATABASE {name}")
        server.sql(f"ALTER DATABASE {name} SET lc_monetary = '{locale}.UTF-8'")
        server.sql("CREATE TABLE amounts (id int PRIMARY KEY, amount money)", name)
        url = {"connection.url": f"jdbc:postgresql://127.0.0.1:{server.port}/{name}"}
        sink(name, PLAIN | MIRROR | url | {"topics": "amounts", "table.name.format": "amounts"})
    amounts = "SELECT amount::numeric::text FROM amounts ORDER BY id"
    becomes("euros keep their cents", amounts, [("1255.00",), ("12.55",)], lambda query: server.sql(query, "euros"))
    fails("yen refuse a fraction", "yen", "it would be rounded")


def large_values_and_moved_keys():
    table = "CREATE TABLE large (id int PRIMARY KEY, n int, a text NOT NULL, b bytea NOT NULL, c int[] NOT NULL, d uuid[] NOT NULL, e jsonb NOT NULL)"
    insert = """INSERT INTO large SELECT {}, 0, string_agg(x, ''), string_agg(x, '')::bytea, array_agg(hashtext(x)), array_agg(x::uuid), jsonb_agg(x)
        FROM (SELECT md5(random()::text) x FROM generate_series(1, 1000)) texts""".format
    postgres.sql(table)
    postgres.sql(table, "shop")
    capture("large", "public.large")
    sink("large", MIRROR | {"topics": "large.public.large", "transforms": "a", "transforms.a.type": "io.debezium.transforms.ExtractNewRecordState"})
    rows = "SELECT id, n, md5(large::text) FROM large ORDER BY id"
    for what, change in [
        ("large values arrive", insert(1)),
        ("an update keeps unchanged large values", "UPDATE large SET n = 1"),
        ("it also keeps those of an insert in the same commit", f"{insert(2)}; UPDATE large SET n = 2"),
        ("a row with a new key keeps them, and its old key is gone", "UPDATE large SET id = 9 WHERE id = 1"),
    ]:
        postgres.sql(change, "shop")
        becomes(what, rows, postgres.sql(rows, "shop"))
    postgres.sql("DELETE FROM large")
    postgres.sql("UPDATE large SET n = 3", "shop")
    fails("such an update of a missing row is an error", "large", "has no row", "REPLICA IDENTITY FULL")


def two_topics_into_one_table():
    send("up", *({"id": id, "n": n} for n in range(5) for id in range(1000)))
    send("down", *({"id": id, "n": n} for n in range(5) for id in reversed(range(1000))))
    sink("merged", PLAIN | MIRROR | {"topics": "up,down", "tasks.max": 2})
    sink("each", PLAIN | {"topics": "up,down", "table.name.format": "all_${topic}"})
    stored = "(SELECT sum(next_offset) FROM mainstem_connector_positions WHERE connector = 'merged')"
    becomes("two tasks write the same keys in opposite orders", f"SELECT count(*), min(n), {stored} FROM merged", [(1000, 4, 10_000)])
    becomes("one task writes two tables", "SELECT count(*), (SELECT count(*) FROM all_down) FROM all_up", [(5000, 5000)])


def poison_rows():
    postgres.sql("CREATE TYPE mood AS ENUM ('ok'); CREATE TABLE picky (id smallint PRIMARY KEY CHECK (id <> 2), at date, mood mood, code varchar(2), up smallint REFERENCES picky)")
    bad = [{"id": 2}, {"id": 70_000}, {"id": 3, "at": "soon"}, {"id": 4, "code": "long"}, {"id": 5, "code": "\0"}, {"id": 6, "up": 99}, {"id": 7, "new": 1}]
    send("picky", {"id": "1", "at": "2026-01-31", "mood": "ok", "code": 12}, *bad, {"id": 8})
    sink("strict", PLAIN | MIRROR | {"topics": "picky", "table.name.format": "picky", "fields.whitelist": "id"})
    fails("a refused row stops the task", "strict", "picky_id_check")
    sink("picky", PLAIN | MIRROR | {"errors.tolerance": "all", "errors.deadletterqueue.topic.name": "letters"})
    becomes("good rows take the types of an existing table", "SELECT picky::text FROM picky ORDER BY id", [("(1,2026-01-31,ok,12,)",), ("(8,,,,)",)])
    check("each bad row is one dead letter", sorted(letter.value().decode() for letter in cluster.read("letters")), sorted(map(json.dumps, bad)))


def offsets():
    ids = "SELECT array_agg(id ORDER BY id) FROM again"
    send("again", {"id": 1}, {"id": 2})
    sink("again", PLAIN)
    becomes("rows without a key are added", ids, [([1, 2],)])
    second = {"offsets": [{"partition": {"kafka_topic": "again", "kafka_partition": 0}, "offset": {"kafka_offset": 1}}]}
    for method, body, expected in [("DELETE", None, [1, 1, 2, 2]), ("PATCH", second, [1, 1, 2, 2, 2])]:
        worker.call("PUT", "/connectors/again/stop")
        wait("the stop", lambda: not worker.tasks("again"))
        worker.call(method, "/connectors/again/offsets", body)
        worker.call("PUT", "/connectors/again/resume")
        becomes(f"rows come again after a {method} of the offsets", ids, [(expected,)])
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    admin.delete_topics(["again"])["again"].result()
    send("again", {"id": 3}, {"id": 4}, {"id": 5})
    becomes("a re-created topic is read from its start", ids, [([1, 1, 2, 2, 2, 3, 4, 5],)])
    postgres.sql("DROP TABLE again")
    send("again", {"id": 6})
    fails("a dropped table is named", "again", "table again was dropped", "reset")


def wrong_settings():
    send("one", {"id": 1})
    postgres.sql("CREATE TABLE unindexed (id int)")
    for name, options, words in [
        ("password", {"connection.password": "not-sesame"}, "connection.password"),
        ("missing", {"auto.create": False}, "auto.create=true"),
        ("dots", {"table.name.format": "shop.public.orders"}, "table.name.format"),
        ("unindexed", MIRROR, "unique index"),
        ("outside", {"connection.url": "jdbc:sqlite:/etc/copy.db"}, "--files"),
    ]:
        sink(name, PLAIN | options | {"topics": "one"})
        assert "sesame" not in fails(f"the remedy of a failure mentions {words}", name, words)


def tls():
    send("secure", {"id": 1})
    sink("secure", PLAIN | {"connection.url": f"{URL}?sslmode=require"})
    check("sslmode=require refuses a server without TLS", "sslmode" in worker.trace("secure"))
    subject = ["-subj", "/CN=test", "-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"]
    request = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", "server.key", "-out", "server.crt", *subject]
    subprocess.run(request, cwd=postgres.data, user=postgres.user, check=True, capture_output=True)
    postgres.sql("ALTER SYSTEM SET ssl = on")
    postgres.restart()
    becomes("it connects once the server has TLS", "TABLE secure", [(1,)])
    sink("unverified", PLAIN | {"topics": "secure", "connection.url": f"{URL}?sslmode=verify-full"})
    check("sslmode=verify-full refuses an unknown certificate", "certificate" in worker.trace("unverified"))
    root = shutil.copy(postgres.data / "server.crt", DIR)
    sink("verified", PLAIN | {"topics": "secure", "connection.url": f"{URL}?sslmode=verify-full&sslrootcert={root}"})
    becomes("it accepts the one in sslrootcert", "TABLE verified", [(1,)])


def full_disk():
    """A trigger reports PostgreSQL's error for a full disk."""
    postgres.sql("""CREATE TABLE filled (id int);
        CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE disk_full; END $$;
        CREATE TRIGGER fail BEFORE INSERT ON filled FOR EACH ROW WHEN (new.id = 2) EXECUTE FUNCTION fail()""")
    send("filled", {"id": 1}, {"id": 2})
    sink("filled", PLAIN | {"errors.tolerance": "all"})
    check("the status shows a full disk", "disk_full" in worker.trace("filled"))
    postgres.sql("DROP TRIGGER fail ON filled")
    becomes("each row arrives once when there is room", "TABLE filled ORDER BY id", [(1,), (2,)])


def keys_that_a_table_takes_for_equal():
    postgres.sql("CREATE EXTENSION citext; CREATE COLLATION blind (provider = icu, locale = 'und-u-ks-level2', deterministic = false)")
    cases = [("char(3)", "a", "a "), ("numeric", "1.1", "1.10"), ("citext", "a", "A"), ("text COLLATE blind", "a", "A"), ("text COLLATE nocase", "a", "A")]
    for number, (kind, *keys) in enumerate(cases):
        name, (run, target) = f"loose{number}", (sqlite, SQLITE) if "nocase" in kind else (postgres.sql, {})
        run(f"CREATE TABLE {name} (id {kind} PRIMARY KEY, n int)")
        send(name, {"id": keys[0], "n": 0})
        sink(name, PLAIN | MIRROR | target)
        check(f"a key of {kind} gets a warning", "may share a row" in worker.trace(name))
        send(name, {"id": keys[1], "n": 1})
        becomes("the warning is true", f"SELECT n FROM {name}", [(1,)], run)


def takeover():
    postgres.sql("CREATE TABLE zombie (id int)")
    with postgres.connect() as other:
        other.execute("BEGIN; LOCK zombie")
        send("zombie", *({"id": id} for id in range(100)))
        sink("zombie", PLAIN)
        [(old,)] = wait("an open transaction", lambda: postgres.sql("SELECT pid FROM pg_stat_activity WHERE wait_event_type = 'Lock'"))
        worker.process.send_signal(signal.SIGSTOP)
    Worker(cluster)
    becomes("a second worker takes over from a frozen one", "SELECT count(*) FROM zombie", [(100,)])
    worker.process.send_signal(signal.SIGCONT)
    wait("the old transaction to end", lambda: not postgres.sql(f"SELECT 1 FROM pg_stat_activity WHERE pid = {old} AND state <> 'idle'"))
    check("the open transaction of the first one adds nothing", postgres.sql("SELECT count(*) FROM zombie"), [(100,)])


postgres.sql("CREATE DATABASE shop")
for scenario in (edge_values, decimals, lists_without_a_schema, money_in_other_locales, large_values_and_moved_keys, two_topics_into_one_table, keys_that_a_table_takes_for_equal, poison_rows, offsets, wrong_settings, tls, full_disk, takeover):
    for connector in worker.call("GET", "/connectors"):
        worker.delete(connector)
    scenario()
