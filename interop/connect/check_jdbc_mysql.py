"""The JDBC sink and SQL's sink with MariaDB and MySQL: keys, refusals, TLS, kills and faults. PyMySQL reads every row back.

Arguments choose parts, such as `mariadb` or `faults`.
"""

import itertools
import json
import os
import struct
import subprocess
from base64 import b64encode
from contextlib import suppress
from datetime import datetime
from decimal import Decimal
from typing import Any

import pymysql
from faults import FAULTS, Proxy
from harness import (
    DIR,
    KILLS,
    MAINSTEM,
    RANDOM,
    Cluster,
    Console,
    Worker,
    check,
    chosen,
    free_port,
    wait,
)
from mysql_servers import BinlogServer, MariaDb, MySql

JSON = "org.apache.kafka.connect.json.JsonConverter"
PLAIN = {"key.converter": JSON, "value.converter": JSON, "key.converter.schemas.enable": False, "value.converter.schemas.enable": False}
MIRROR = {"insert.mode": "upsert", "pk.mode": "record_key", "delete.enabled": True}
TOLERANT = {"errors.tolerance": "all"}
UNCHANGED = "__debezium_unavailable_value"
# The sink must not depend on any of these.
ODD_SETTINGS = ["sql-mode=NO_BACKSLASH_ESCAPES", "default-time-zone=-05:00", "default-storage-engine=MyISAM", "max-allowed-packet=256K"]
POINT = struct.pack("<bIdd", 1, 1, 1.5, 2.5)
# A type, the values that it keeps with the text that the server then prints, and the values that it must refuse.
COLUMNS: list[tuple[str, list[tuple[Any, str]], list[Any]]] = [
    ("BIGINT UNSIGNED", [(2**64 - 1, str(2**64 - 1)), ("9007199254740993e1", "90071992547409930")], [-1, 1.5, "7x", ""]),
    ("DECIMAL(5,1)", [(-0.5, "-0.5")], [1.25, 100000]),
    ("FLOAT", [(0.1, "0.1")], [16777217, "NaN"]),
    ("VARCHAR(3) CHARSET latin1", [("äöü", "äöü"), (12, "12")], ["abcd", "abc ", "🙂"]),
    ("BINARY(2)", [("ab", "ab")], ["a", "abc"]),
    ("ENUM('a','b')", [("b", "b")], ["c", 1]),
    ("SET('a','b')", [("a,b", "a,b"), ("", "")], ["a,c", "3"]),
    ("YEAR", [(2026, "2026")], [26]),
    ("DATE", [("0001-01-01", "0001-01-01")], ["2026-02-30", "01/02/03", "2026-01-31 10:00", 260131]),
    ("TIMESTAMP NULL", [("2026-01-31T12:00:00+02:00", "2026-01-31 05:00:00")], ["1960-01-01", "2026-01-31 12:00:00.5"]),
    ("TIME(1)", [("-838:00:00.5", "-838:00:00.5")], ["839:00:00", 1112]),
    ("JSON", [([2**64 - 1], f"[{2**64 - 1}]")], ["{"]),
    ("POINT", [({"wkb": b64encode(POINT).decode()}, "POINT(1.5 2.5)")], [{"wkb": "AQ=="}, "here"]),
    ("INT CHECK (c13 > 0)", [(1, "1")], [0]),
]

os.environ["MAINSTEM_DB_PASSWORD"] = BinlogServer.PASSWORD
server: BinlogServer


def url(port: int = 0) -> str:
    return f"jdbc:{server.NAME}://127.0.0.1:{port or server.port}/{server.DATABASE}"


def sink(name: str, options: dict[str, Any]) -> None:
    login = {"connection.url": url(), "connection.user": server.USER, "connection.password": server.PASSWORD}
    worker.put(name, {"connector.class": "jdbc-sink", "topics": name, "table.name.format": name, "auto.create": True} | PLAIN | login | options)


def send(topic: str, changes: list[tuple[Any, dict[str, Any] | None]]) -> None:
    cluster.produce(topic, [(json.dumps({"id": key}), None if row is None else json.dumps(row)) for key, row in changes])


def rows(query: str) -> list[tuple]:
    """Empty until the sink has created the table and its columns."""
    try:
        return sorted(server.sql(query))
    except pymysql.MySQLError as error:
        assert error.args[0] in (1054, 1146), error
        return []


def becomes(what: str, query: str, expected: Any) -> None:
    expected = sorted(expected)
    with suppress(TimeoutError):
        wait(what, lambda: rows(query) == expected, pause=0.3)
    check(f"{server.NAME}: {what}", rows(query), expected)


def refusals(name: str, count: int) -> dict[Any, str]:
    wait(f"the dead letters of {name}", lambda: worker.wait_for(name) and len(cluster.read(f"connect-dlq.{name}")) >= count, pause=0.5)
    letters = cluster.read(f"connect-dlq.{name}")
    return {json.loads(letter.key())["id"]: dict(letter.headers())["__connect.errors.exception.message"].decode() for letter in letters}


def tells(what: str, name: str, words: str, state: str = "RUNNING") -> None:
    worker.wait_for(name, state)
    trace = worker.trace(name)
    check(f"{server.NAME}: {what}", (words in trace and server.PASSWORD not in trace) or trace)


def text() -> str:
    return "".join(RANDOM.choices("aAä '\"`\\\0\n\x1a%?:;$1#🙂", k=RANDOM.randrange(4)))


def keys() -> None:
    """A random history of keys that a careless collation or quoting would mix up."""
    model: dict[str, tuple[str, float]] = {}
    sink("history", MIRROR | {"table.name.format": "a`$1 ?"})
    for _ in range(4):
        changes: list[tuple[Any, dict[str, Any] | None]] = []
        for _ in range(1500):
            key, note, ratio, choice = text(), text() * 100, RANDOM.random() * 10.0 ** RANDOM.randrange(-300, 300), RANDOM.random()
            if choice < 0.3:
                model.pop(key, None)
                changes.append((key, None))
                continue
            is_patch = choice < 0.6 and key in model
            model[key] = (model[key][0] if is_patch else note, ratio)
            changes.append((key, {"select`": UNCHANGED if is_patch else note, "ratio": ratio}))
        send("history", changes)
        becomes("upserts, patches and deletes leave the right rows", "SELECT * FROM `a``$1 ?`", [(key, *row) for key, row in model.items()])
    server.sql("CREATE TABLE codes (id VARCHAR(9) PRIMARY KEY) ENGINE=InnoDB; INSERT INTO codes VALUES ('0'), ('abc'), ('00')")
    send("codes", [(0, None), ("new", {"id": "new"})])
    sink("codes", MIRROR)
    becomes("the key 0 deletes no other text", "SELECT * FROM codes", [("abc",), ("00",), ("new",)])
    tells("a collation that ignores case gives a warning", "codes", "may share a row")


def events() -> None:
    def event(op: str, before: Any = None, after: Any = None) -> tuple[int, dict[str, Any]]:
        return 0, {"source": {"connector": "x"}, "op": op, "before": before, "after": after}

    created = [event("c", after={"id": id, "note": f"of {id}"}) for id in range(4)]
    moved = [event("u", {"id": 1}, {"id": 9, "note": UNCHANGED}), event("u", {"id": 2}, {"id": 3, "note": "taken", "more": "x"})]
    send("moves", [created[0], event("t"), *created[1:], *moved])
    sink("moves", {"insert.mode": "upsert", "pk.mode": "record_value", "pk.fields": "id", "truncate.enabled": True, "auto.evolve": True})
    becomes("truncates, changed keys and new columns arrive", "SELECT * FROM moves", [(3, "taken", "x"), (9, "of 1", None)])


def constraints() -> None:
    server.sql("""CREATE TABLE users (id INT AUTO_INCREMENT PRIMARY KEY, email VARCHAR(9) UNIQUE, name LONGTEXT NOT NULL) ENGINE=InnoDB;
        INSERT INTO users VALUES (1, 'a', 'Ada'), (6, 'f', 'Fay'), (7, 'g', 'Gus')""")
    users = [(2, "a", "Bob"), (3, "c", None), (4, "d", "x" * 300_000), (0, "z", "Zed"), (6, "h", UNCHANGED), (7, "a", UNCHANGED), (5, "e", UNCHANGED)]
    send("users", [(id, {"email": email, "name": name}) for id, email, name in users])
    sink("users", MIRROR | TOLERANT)
    causes = {2: "unique index", 3: "cannot be null", 4: "max_allowed_packet", 5: "no row with its key", 7: "Duplicate entry"}
    found = refusals("users", len(causes))
    check("each refusal names its cause", {id: causes[id] in cause or cause for id, cause in found.items()}, dict.fromkeys(causes, True))
    becomes("no row overwrites another, and the id 0 stays", "SELECT * FROM users", [(0, "z", "Zed"), (1, "a", "Ada"), (6, "h", "Fay"), (7, "g", "Gus")])


def values() -> None:
    columns = ", ".join(f"c{at} {column[0]}" for at, column in enumerate(COLUMNS))
    server.sql(f"CREATE TABLE narrow (id INT PRIMARY KEY, {columns}) ENGINE=InnoDB")
    cases = [(at, *case) for at, (_, kept, refused) in enumerate(COLUMNS) for case in [*kept, *((value, None) for value in refused)]]
    send("narrow", [(id, {f"c{at}": value}) for id, (at, value, _) in enumerate(cases)])
    sink("narrow", MIRROR | TOLERANT)
    texts = ", ".join(f"CAST({'ST_AsText' * (column[0] == 'POINT')}(c{at}) AS CHAR)" for at, column in enumerate(COLUMNS))
    becomes("a column keeps its value", f"SELECT id, coalesce({texts}) FROM narrow", [(id, case[2]) for id, case in enumerate(cases) if case[2] is not None])
    refused = [id for id, case in enumerate(cases) if case[2] is None]
    check("or the record is refused", sorted(refusals("narrow", len(refused))), refused)


def documents() -> None:
    """MySQL parses the numbers in a JSON column."""
    server.sql("CREATE TABLE documents (id INT PRIMARY KEY, body JSON) ENGINE=InnoDB")
    numbers = [float(f"{RANDOM.randrange(10 ** RANDOM.randrange(1, 18))}e{RANDOM.randrange(-30, 25)}") for _ in range(600)] + [0.1]
    send("documents", [(id, {"body": [number]}) for id, number in enumerate(numbers)])
    sink("documents", MIRROR | TOLERANT)
    stored = dict(wait("the documents", lambda: rows(f"SELECT id FROM documents WHERE id = {len(numbers) - 1}") and rows("SELECT * FROM documents")))
    check("no number in JSON changes", [(numbers[id], body) for id, body in stored.items() if json.loads(body) != [numbers[id]]], [])
    check("the others are refused", sorted([*stored, *refusals("documents", len(numbers) - len(stored))]), list(range(len(numbers))))


def mistakes() -> None:
    server.sql("""CREATE TABLE old (id INT) ENGINE=MyISAM; CREATE TABLE heap (id INT) ENGINE=InnoDB;
        CREATE USER reader IDENTIFIED BY 'r'; GRANT SELECT ON shop.* TO reader""")
    send("one", [(1, {"id": 1})])
    cases: dict[str, tuple[dict[str, Any], str]] = {
        "old": ({}, "ENGINE=InnoDB"),
        "heap": (MIRROR, "unique index on (id)"),
        "absent": ({"auto.create": False}, "auto.create=true"),
        "stranger": ({"connection.password": server.PASSWORD + "?"}, "connection.password"),
        "reader": ({"connection.user": "reader", "connection.password": "r"}, "grant this right"),
        "nowhere": ({"connection.url": url() + "s"}, "correct connection.url"),
    }
    for name, (options, remedy) in cases.items():
        sink(name, {"topics": "one"} | options)
        tells(f"the task fails with the remedy {remedy!r}", name, remedy, "FAILED")


def trial() -> None:
    address = f"127.0.0.1:{free_port()}"
    others = [f"--{name}=127.0.0.1:{free_port()}" for name in ["registry", "connect", "psql"]]
    console = Console("server", f"--listen={address}", *others)
    subprocess.run([MAINSTEM, "produce", "tried", "--bootstrap", address], input=b'{"id":1}', check=True)
    login = {"connection.url": url(), "connection.username": server.USER, "connection.password": server.PASSWORD}
    config = {"name": "tried", "topics": "tried", "connector.class": "debezium-jdbc-sink"} | login | {name: str(value) for name, value in PLAIN.items()}
    problems = console.call("/connector-plugins/try", {"config": config})["problems"]
    check("a trial proposes the option of its class", [problem["fix"] for problem in problems], [{"schema.evolution": "basic"}])
    console.kill()


def waits() -> None:
    """A trigger reports the server's error for a full table."""
    server.sql("""CREATE TABLE filled (id INT) ENGINE=InnoDB; CREATE TRIGGER fail BEFORE INSERT ON filled FOR EACH ROW
        IF new.id = 2 THEN SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1114, MESSAGE_TEXT = 'The table is full'; END IF""")
    send("filled", [(id, {"id": id}) for id in (1, 2)])
    sink("filled", TOLERANT)
    tells("the task waits for a full table", "filled", "is full")
    server.sql("DROP TRIGGER fail")
    becomes("then each row arrives once", "SELECT * FROM filled", [(1,), (2,)])
    # Another worker claims the partition, and stores the next record.
    server.sql("UPDATE mainstem_connector_positions SET epoch = epoch + 1, next_offset = 3 WHERE connector = 'filled'; INSERT INTO filled VALUES (3)")
    send("filled", [(id, {"id": id}) for id in (3, 4)])
    wait("the task to notice", lambda: (4,) in rows("SELECT * FROM filled") or "taken over" in worker.log.read_text())
    worker.restart()
    becomes("a replaced task stores nothing", "SELECT * FROM filled", [(1,), (2,), (3,), (4,)])


def sql() -> None:
    row = {"price": 12.55, "at": "2026-01-31T12:00:00.000001Z"}
    send("prices", [("a", {"id": "a", **row}), ("A", {"id": "A", **row}), ("b", {"id": "b"}), ("b", None)])
    to = f"connector = '{server.NAME}', url = '{server.url()}'"
    cluster.run("sql", input=f"""CREATE TABLE prices (id TEXT PRIMARY KEY, price DECIMAL(10,2), at TIMESTAMP); CREATE SINK live FROM prices WITH ({to});
        CREATE SOURCE lines (id TEXT) WITH (topic = 'prices'); CREATE SINK first FROM lines WITH ({to}, table = 'copied');""")
    becomes("SQL keeps a table", "SELECT * FROM live", [(id, Decimal("12.55"), datetime(2026, 1, 31, 12, 0, 0, 1)) for id in "aA"])
    becomes("SQL copies a source", "SELECT * FROM copied", [("a",), ("A",), ("b",)])
    server.sql("CREATE TABLE rounds (id VARCHAR(9) PRIMARY KEY, price DECIMAL(10,1)) ENGINE=InnoDB")
    check("SQL refuses a column that rounds", "decimal(10,1)" in cluster.refusal("sql", "-e", f"CREATE SINK rounds FROM prices WITH ({to})"))
    second = f"DROP SINK first; CREATE SINK second FROM lines WITH ({to}, table = 'shop.copied')"
    check("SQL refuses a second copy", "another sink has copied" in cluster.refusal("sql", "-e", second))


def pipeline() -> None:
    folder = DIR / f"pipeline-{server.NAME}"
    (folder / "sql").mkdir(parents=True)
    (folder / "sql/visits.sql").write_text("CREATE SOURCE visits (id INT);")
    to = server.url().replace(server.PASSWORD, "${env:MAINSTEM_DB_PASSWORD}")
    lines = ["name: piped", "owner: team", "topics: {visits: {partitions: 1}}", f"sinks: {{piped: {{from: visits, connector: {server.NAME}, url: '{to}'}}}}"]
    (folder / "pipeline.yaml").write_text("\n".join(lines))
    check("the plan promises exactly once", "exactly once" in cluster.run("pipeline", "plan", folder))
    cluster.run("pipeline", "apply", folder)
    send("visits", [(1, {"id": 1})])
    becomes("a pipeline fills a table", "SELECT * FROM piped", [(1,)])


def faults() -> None:
    """The tables have no key, so a repeated record would show."""
    proxy, ids, sent = Proxy(server.port), itertools.count(), list[tuple[int, str]]()

    def more() -> None:
        sent.extend((next(ids), text()) for _ in range(1000))
        send("stream", [(id, {"id": id, "note": note}) for id, note in sent[-1000:]])

    def settle(after: str) -> None:
        for table in ("stream", "by_sql"):
            becomes(f"{table} has each row once after {after}", f"SELECT * FROM {table}", sent)

    cluster.run("topic", "create", "stream", "--partitions", 3)
    sink("stream", {"connection.url": f"{url(proxy.port)}?useSSL=false", "tasks.max": 2})
    to = f"connector = '{server.NAME}', url = '{server.url().replace(str(server.port), str(proxy.port))}'"
    cluster.run("sql", input=f"CREATE SOURCE stream (id INT, note TEXT); CREATE SINK by_sql FROM stream WITH ({to});")
    for fault in FAULTS:
        with proxy.fault(fault):
            more()
        settle(f"the fault {fault}")
    for victim in itertools.islice(itertools.cycle([worker, server, cluster]), KILLS):
        # The lock holds the sinks between their rows and their positions.
        with server.connect() as connection, connection.cursor() as cursor:
            for statement in ["BEGIN", "SELECT * FROM mainstem_connector_positions FOR UPDATE"]:
                cursor.execute(statement)
            more()
            wait("open commits", lambda: len(rows("SELECT id FROM information_schema.processlist WHERE info LIKE 'UPDATE `mainstem%'")) == 3)
            victim.kill()
        victim.start()
        more()
        settle(f"a kill of {type(victim).__name__} during a commit")


def tls() -> None:
    send("secure", [(1, {"id": 1})])
    if isinstance(server, MariaDb):
        sink("plain", {"topics": "secure", "connection.url": f"{url()}?sslMode=trust"})
        tells("a mode that demands TLS refuses a server without it", "plain", "demands TLS", "FAILED")
    subject = ["-subj", "/CN=test", "-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"]
    request = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", "key.pem", "-out", "cert.pem", *subject]
    subprocess.run(request, cwd=DIR, check=True, capture_output=True)
    server.command += ["--ssl"] * isinstance(server, MariaDb) + [f"--ssl-cert={DIR}/cert.pem", f"--ssl-key={DIR}/key.pem", f"--ssl-ca={DIR}/cert.pem"]
    server.restart()
    server.sql(f"CREATE USER known IDENTIFIED BY '{server.PASSWORD}' REQUIRE X509; GRANT SELECT, INSERT, UPDATE, CREATE ON shop.* TO known")
    sink("unknown", {"topics": "secure", "connection.url": f"{url()}?sslMode=VERIFY_IDENTITY"})
    tells("an unknown certificate is refused", "unknown", "certificate")
    sink("secure", {"connection.user": "known", "connection.url": f"{url()}?sslrootcert={DIR}/cert.pem&sslcert={DIR}/cert.pem&sslkey={DIR}/key.pem"})
    becomes("both sides accept a known one", "SELECT * FROM secure", [(1,)])


SERVERS = {kind.NAME: kind for kind in [MariaDb, MySql]}
PARTS = {part.__name__: part for part in [keys, events, constraints, values, documents, mistakes, trial, waits, sql, pipeline, faults, tls]}
for kind in map(SERVERS.get, chosen(list(SERVERS), list(PARTS))):
    server, cluster = kind(*ODD_SETTINGS, *["skip-ssl"] * (kind is MariaDb)), Cluster()
    worker = Worker(cluster)
    for part in chosen(list(PARTS), list(SERVERS)):
        PARTS[part]()
        for connector in worker.call("GET", "/connectors"):
            worker.delete(connector)
    worker.kill()
    server.kill()
    cluster.close()
