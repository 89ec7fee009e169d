"""PostgreSQL's clients get the same from a node as from PostgreSQL. On a secure node, they get only what their user may see."""

import asyncio
import difflib
import itertools
import json
import math
import os
import shutil
import struct
import subprocess
import threading
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal

import asyncpg
import psycopg
import requests
import sqlalchemy
from harness import (
    DIR,
    MAINSTEM,
    RANDOM,
    ROOT,
    Postgres,
    Server,
    check,
    free_port,
    jars,
    wait,
)

TABLES = """
    CREATE TABLE t (id BIGINT PRIMARY KEY, n INT, x DOUBLE PRECISION, price DECIMAL(38,10), name TEXT, ok BOOLEAN, day DATE, at TIMESTAMPTZ);
    CREATE TABLE "Pairs" (a INT, "b c" TEXT, note TEXT NOT NULL, PRIMARY KEY ("b c", a));
    CREATE MATERIALIZED VIEW totals AS SELECT ok, count(*) AS n FROM t GROUP BY ok;
    CREATE VIEW names AS SELECT name FROM t"""
ROWS = [
    (0, None, None, None, None, None, None, None),
    (1, 0, 0.1, Decimal(0), "", True, date(2024, 2, 29), datetime(2024, 2, 29, 12, 34, 56, 500000, UTC)),
    (2, -1, 1e15, Decimal("1e-10"), "' OR ''='", False, date(1969, 12, 31), datetime(1969, 12, 31, 23, 59, 59, 999999, UTC)),
    (3, 7, 1e-5, Decimal(10000), 'a"b\\c,{é😀}\n', True, date(2000, 1, 1), datetime(2000, 1, 1, tzinfo=UTC)),
    (2**63 - 1, 2**31 - 1, 1.7976931348623157e308, Decimal("9" * 28 + "." + "9" * 10), "NULL", True, date.max, datetime(9999, 12, 29, tzinfo=UTC)),
    (-(2**63), -(2**31), 5e-324, Decimal("-" + "9" * 28 + "." + "9" * 10), "$1; --", False, date.min, datetime(1, 1, 3, tzinfo=UTC)),
]
VALUES = [
    *(value for row in ROWS for value in row if not isinstance(value, str | None)),
    *(math.inf, -math.inf, math.nan, b"\0\xff'", time(23, 59, 59, 1), timedelta(-1, 7200, 1), timedelta(0), [1, None], [date.min]),
    *(Decimal(f"{RANDOM.randint(-(10**digits), 10**digits)}e{RANDOM.randint(-38, 37 - digits)}") for digits in range(37)),
    *struct.unpack("40d", RANDOM.randbytes(320)),
]
QUERIES = [
    "SELECT * FROM t ORDER BY id",
    "SELECT * FROM public.t WHERE id = 3",
    "SELECT count(*), count(*), max(n), min(day) FROM t",
    "SELECT id, *, id + 0, n::text FROM t ORDER BY id",
    "SELECT ok, count(*) FROM t GROUP BY ok ORDER BY count(*) DESC",
    "SELECT ok, count(*) FROM t GROUP BY 1 ORDER BY count",
    "SELECT DISTINCT id / 2 FROM t ORDER BY id / 2",
    "SELECT row_number() OVER (ORDER BY id), NULL, 'a;' FROM t ORDER BY 1",
    "SELECT " + ", ".join(f"array_agg({column} ORDER BY id)" for column in ["id", "x", "price", "name", "ok", "day", "at"]) + " FROM t",
    "SELECT INTERVAL '14 months -1 day 2 hours' AS a, INTERVAL '-0.5 seconds' AS b, 1234567::real AS c, DATE '0001-01-01' - 1 AS d",
]
BROWSING = [
    *(rf"\{command}" for command in ["d", "dt", "dm", "dv", "di t_*", "df", "d t", 'd "Pairs"', "d names", "dt public.t*"]),
    "SELECT current_user, current_schema, current_database(), 't'::regclass::text AS t",
    "SELECT column_name, data_type, is_nullable, numeric_precision, numeric_scale FROM information_schema.columns WHERE table_name = 't' ORDER BY ordinal_position",
    "SELECT table_name, column_name FROM information_schema.key_column_usage WHERE table_name IN ('t', 'Pairs') ORDER BY 1, ordinal_position",
    "SELECT count(*) FROM pg_policy",
    "SELECT indkey[0] FROM pg_index WHERE indrelid = 't'::regclass",
    "SELECT word FROM pg_catalog.pg_get_keywords() WHERE word = 'select'",
]
MISTAKES = ["SELEC 1", "SELECT 1/0", "SELECT nope FROM t", "SELECT * FROM nope", "SELECT 'a'::int", "SELECT nope(1)", "SHOW nope"]
ENDLESS = "SELECT max(random()) FROM generate_series(1, 9999) a, generate_series(1, 9999) b, generate_series(1, 9999) c"


class Node(Server):
    def __init__(self, *options):
        port, self.bootstrap, self.http = free_port(), f"127.0.0.1:{free_port()}", f"127.0.0.1:{free_port()}"
        self.data = DIR / f"data-{port}"
        ports = ["--listen", self.bootstrap, "--http", self.http, "--psql", f"127.0.0.1:{port}", "--registry=off", "--connect=off"]
        super().__init__("node", [MAINSTEM, "server", "--data-dir", self.data, *ports, *options], port)

    def is_ready(self):
        return "postgresql://" in self.log.read_text()


def url(port):
    return f"postgresql://postgres:{Postgres.PASSWORD}@127.0.0.1:{port}/postgres"


def run(*command, input=None):
    """The time zone isn't the server's, so that a shifted instant shows."""
    env = {**os.environ, "TZ": "Asia/Tokyo"}
    return subprocess.run(command, input=input, env=env, stdout=subprocess.PIPE, text=True, check=True, timeout=300).stdout.splitlines()


def failure(call, *arguments):
    try:
        call(*arguments)
    except psycopg.Error as error:
        return error.sqlstate or str(error)
    return "no failure"


def load(port):
    with psycopg.connect(url(port)) as connection:
        connection.execute(TABLES)
        for row in ROWS:
            yield connection.execute("INSERT INTO t VALUES (%s, %s, %s, %s, %s, %s, %s, %s)", row).statusmessage


def bytes_of_results(port):
    with psycopg.connect(url(port)) as connection:
        for query, is_binary in itertools.product(QUERIES, [False, True]):
            result = connection.execute(query, binary=is_binary).pgresult
            for at in range(result.nfields):
                yield query, result.fname(at), result.ftype(at), [result.get_value(row, at) for row in range(result.ntuples)]


def parameters(port):
    with psycopg.connect(url(port)) as connection:
        for mark, is_binary in [("%t", True), ("%b", False)]:
            yield from connection.execute("SELECT " + ", ".join([mark] * len(VALUES)), VALUES, binary=is_binary).fetchone()
            for row in ROWS:
                where = " AND ".join(f"{name} = {mark}" for name in ["id", "n", "x", "price", "name", "ok", "day", "at"])
                yield connection.execute(f"SELECT id FROM t WHERE {where}", row, prepare=True).fetchall()
            yield connection.execute(f"SELECT id FROM t WHERE id = ANY({mark}) ORDER BY 1 LIMIT {mark}", [[1, 2, 3], 2]).fetchall()
            yield connection.execute(f"SELECT round(price, {mark})::int, date_trunc({mark}, at) FROM t WHERE id = 3", [2, "day"]).fetchall()


def errors(port):
    with psycopg.connect(url(port), autocommit=True) as connection:
        for query in [*MISTAKES, "SET statement_timeout = '300ms'", ENDLESS, "RESET ALL", "BEGIN READ ONLY", "DELETE FROM t WHERE id = 1", "ROLLBACK"]:
            yield query, failure(connection.execute, query)
        ended = threading.Event()

        def cancel():
            while not ended.wait(0.2):
                connection.cancel_safe()

        canceller = threading.Thread(target=cancel)
        canceller.start()
        yield failure(connection.execute, ENDLESS)
        ended.set()
        canceller.join()
        yield connection.execute("SELECT count(*) FROM t").fetchall()


def psql(port):
    for command in BROWSING:
        yield from run("psql", "--no-psqlrc", url(port), "-c", command)


def pgbench(port):
    script = "\\set id random(0, 3)\nSELECT id AS found FROM t WHERE id = :id \\gset\n"
    for mode in ["simple", "extended", "prepared"]:
        yield from (line for line in run("pgbench", "-n", "-f-", "-c2", "-t50", "-M", mode, url(port), input=script) if "processed" in line)


def described_statements(port):
    async def fetch():
        async with asyncpg.create_pool(url(port), min_size=1) as pool:
            return [
                await pool.execute("INSERT INTO t (at, id, price) VALUES ($1, $2, $3)", ROWS[1][7], 77, Decimal("1.5")),
                await pool.fetch("SELECT *, $2::text AS s FROM t WHERE id > $1 AND at >= $3 ORDER BY id LIMIT $4", 0, "é", ROWS[1][7], 2),
                await pool.fetch("SELECT max(price), count(*) FROM t WHERE price < $1 AND name = ANY($2)", Decimal("0.5"), ["", "x"]),
                await pool.execute("DELETE FROM t WHERE id = $1", 77),
            ]

    return asyncio.run(fetch())


def reflection(port):
    engine = sqlalchemy.create_engine(url(port).replace("postgresql", "postgresql+psycopg"))
    found, tables = sqlalchemy.inspect(engine), sqlalchemy.MetaData()
    yield found.get_schema_names(), sorted(found.get_table_names()), found.get_view_names(), found.get_materialized_view_names()
    yield found.has_table("t"), found.has_table("nope"), found.get_enums(), found.get_sequence_names(), found.get_pk_constraint("Pairs")
    tables.reflect(engine, views=True)
    yield from (tables.tables[name] for name in ["t", "Pairs", "names"])
    yield [(column.name, column.type) for column in tables.tables["totals"].columns]
    with engine.connect() as connection:
        table = tables.tables["t"]
        yield connection.execute(table.select().where(table.c.id.in_([1, 2, 3]), table.c.at < ROWS[1][7]).order_by(table.c.id).limit(1)).all()


def jdbc(port):
    address = f"jdbc:postgresql://127.0.0.1:{port}/postgres?user=postgres&password={Postgres.PASSWORD}"
    return run("java", "-cp", f"{jars('org.postgresql:postgresql:42.7.7')}/*", ROOT / "interop/connect/psql/Client.java", address, ENDLESS)


def node_postgres(port):
    if not (DIR / "psql").exists():
        subprocess.run(["npm", "ci", "--silent", "--no-audit", "--ignore-scripts"], cwd=shutil.copytree(ROOT / "interop/connect/psql", DIR / "psql"), check=True)
    return run("node", "--no-deprecation", DIR / "psql/client.mjs", url(port), ENDLESS)


def compare(client, postgres, node):
    expected, found = ([repr(it) for it in client(server.port)] for server in [postgres, node])
    assert expected, client.__name__
    check(f"{client.__name__}: {len(expected)} results are PostgreSQL's", list(difflib.unified_diff(expected, found, n=0)), [])


def beyond_postgres(node):
    check("the Kafka port doesn't keep a client waiting", "closed the connection" in failure(psycopg.connect, f"postgresql://{node.bootstrap}?connect_timeout=9"))
    with psycopg.connect(url(node.port), autocommit=True) as watcher, psycopg.connect(url(node.port)) as writer:
        changes = watcher.cursor().stream("SELECT id FROM t WHERE n = %s EMIT CHANGES", [7])
        check("a watched query starts with its rows", next(changes), ("+", 3))
        writer.execute("INSERT INTO t (id, n) VALUES (8, 7)")
        writer.commit()
        check("and sends a change at its commit", next(changes), ("+", 8))
        changes.close()
        writer.execute("CREATE VIEW stays AS SELECT 1")
        check("ROLLBACK doesn't pretend to undo a definition", failure(writer.rollback), "0A000")
        run(MAINSTEM, "produce", "raw", "--bootstrap", node.bootstrap, input='{"tags":["a b"],"items":[{"qty":2}]}\n')
        for is_binary in [False, True]:
            check("nested values", watcher.execute("SELECT tags, items FROM raw", binary=is_binary).fetchall(), [(["a b"], [{"qty": 2}])])
        check("an undeclared topic has columns", "tags|text[]||||" in run("psql", "-XAt", url(node.port), "-c", r"\d raw"))
        for command in ["d+", "d+ t", "d+ totals", "dn", "l", "du"]:
            check(rf"\{command} has rows", bool(run("psql", "-XAt", url(node.port), "-c", "\\" + command)))


def secure():
    node = Node("--secure")
    authority = str(node.data / "ca.pem")

    def admin(words, *more, input=None):
        return run(MAINSTEM, *words.split(), *more, "--bootstrap", node.bootstrap, "--command-config", node.data / "admin.properties", input=input)

    def connect(user, password):
        return psycopg.connect(url(node.port), user=user, password=password, sslmode="verify-full", sslrootcert=authority, autocommit=True)

    password = "a long pass:wörd 1"
    admin("sql -e", "CREATE TABLE shown (id INT PRIMARY KEY); CREATE TABLE hidden (secret INT PRIMARY KEY); INSERT INTO shown VALUES (1)")
    admin("sql -e", "INSERT INTO hidden VALUES (1)")
    admin("user create alice --password-stdin", input=password)
    admin("acl allow alice read shown")
    check("a wrong password is refused", "the password is wrong" in failure(connect, "alice", "wrong"))
    alice = connect("alice", password)
    check("a user reads with TLS", alice.execute("SELECT * FROM shown").fetchall(), [(1,)])
    check("the catalog hides other tables", alice.execute("SELECT table_name FROM information_schema.columns").fetchall(), [("shown",)])
    check("so does a query", failure(alice.execute, "SELECT * FROM hidden WHERE secret = %s", [1]), "42P01")
    check("a reader can't write", failure(alice.execute, "INSERT INTO shown VALUES (2)"), "42501")
    admin("acl allow alice read hidden")
    check("a new right counts at once", alice.execute("SELECT * FROM hidden WHERE secret = 1").fetchall(), [(1,)])
    admin("acl deny alice read hidden")
    check("so does a lost one", failure(alice.execute, "SELECT * FROM hidden WHERE secret = 1"), "42501")
    token = requests.post(f"https://{node.http}/api/tokens", json={"seconds": 600}, auth=(b"alice", password.encode()), headers={"x-mainstem": "1"}, verify=authority)
    others = [connect("@token", token.json()["token"]) for _ in range(49)]
    check("a token names its user", others[0].execute("SELECT current_user").fetchall(), [("alice",)])
    check("a user gets half of the connections", "the limit is 50" in failure(connect, "alice", password))
    admin("user password alice --password-stdin", input="another long password")
    check("a new password ends the connection", failure(alice.execute, "SELECT 1") != "no failure" and alice.closed)

    def audited():
        events = map(json.loads, admin("consume __mainstem_audit --until-end"))
        return {event["type"].removeprefix("mainstem.") for event in events if event["data"]["surface"] == "psql"}

    wait("the audit log", lambda: audited() >= {"login", "login.failed", "records.view", "denied"}, seconds=20, pause=1)


CLIENTS = [load, bytes_of_results, parameters, errors, psql, pgbench, described_statements, reflection, jdbc, node_postgres]

if __name__ == "__main__":
    servers = Postgres("timezone=UTC"), Node()
    for each in CLIENTS:
        compare(each, *servers)
    beyond_postgres(servers[1])
    secure()
