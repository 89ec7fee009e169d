"""The archives of what release 0.5 added: changed tables, saved repairs, captured databases, a standby, packs in a bucket, and what a migration must keep."""

import json
import os
import shutil
import socket
import sqlite3
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path

from archives import (
    BUCKET,
    BUCKET_OPTIONS,
    HERE,
    TRANSACTION_OPTIONS,
    Node,
    Row,
    lines,
    recording,
    source_of,
    until,
)

TABLES = f"""
CREATE TABLE stock (id BIGINT PRIMARY KEY, n BIGINT);
INSERT INTO stock VALUES (1, 10), (2, 20), (3, 30);
CREATE MATERIALIZED VIEW counted WITH (commit.group = 'own') AS SELECT count_if(n > 20) AS large, sum(n) AS total FROM stock;
CREATE SINK copy FROM stock WITH (connector = 'sqlite', path = '{HERE}/copy.db');
UPDATE stock SET n = n + 1 WHERE id = 2;
ALTER TABLE stock ADD COLUMN note TEXT;
CREATE TABLE emptied (id BIGINT PRIMARY KEY);
INSERT INTO emptied VALUES (1), (2);
CREATE MATERIALIZED VIEW remaining AS SELECT sum(id) AS total FROM emptied;
TRUNCATE emptied;
INSERT INTO emptied VALUES (4);
CREATE SOURCE picks (id BIGINT);
CREATE MATERIALIZED VIEW picked AS SELECT p.id, s.n FROM picks p JOIN stock s ON s.id = p.id;
INSERT INTO picks VALUES (9);
CREATE MATERIALIZED VIEW cities AS SELECT city, sum(n) AS n FROM sales JOIN homes USING (home) GROUP BY city;
SELECT * FROM counted; SELECT * FROM remaining; SELECT * FROM picked; SELECT * FROM cities;
"""
SHOP = """
CREATE TYPE tier AS ENUM ('basic', 'gold');
CREATE TABLE customers (id INT PRIMARY KEY, name TEXT, tier tier);
CREATE TABLE orders (id INT PRIMARY KEY, customer INT, price NUMERIC(5, 2));
CREATE TABLE empty (id INT PRIMARY KEY, day DATE);
INSERT INTO customers VALUES (1, 'ann', 'gold'), (2, 'bob', 'basic');
INSERT INTO orders VALUES (1, 1, 1.50), (2, 2, 2.25), (3, 2, 4.00);
"""
MIGRATION = """
ALTER TABLE orders ALTER price TYPE NUMERIC(9, 2);
INSERT INTO orders VALUES (4, 1, 12345.67);
UPDATE orders SET price = 3.25 WHERE id = 2;
DELETE FROM orders WHERE id = 3;
"""
REVENUE = "SELECT c.name, sum(o.price) AS total FROM shop.orders o JOIN shop.customers c ON c.id = o.customer GROUP BY c.name"
SHOP_JOBS = f"""
CREATE MATERIALIZED VIEW revenue AS {REVENUE};
CREATE MATERIALIZED VIEW best AS SELECT name FROM revenue ORDER BY total DESC LIMIT 1;
CREATE MATERIALIZED VIEW placed AS SELECT customer, count(*) AS n FROM shop.orders GROUP BY customer;
CREATE SINK copy FROM shop WITH (connector = 'sqlite', path = '{HERE}/copy.db');
CREATE SINK house FROM shop WITH (connector = 'iceberg', warehouse = '{HERE}/lake', commit.interval.ms = 100);
CREATE SINK present FROM shop.orders WITH (connector = 'iceberg', warehouse = '{HERE}/lake', mode = 'upsert', commit.interval.ms = 100);
SELECT * FROM best; SELECT * FROM placed; SELECT * FROM present;
"""
LETTERS = f"""
CREATE SOURCE counts (n BIGINT) WITH (format = 'avro');
CREATE MATERIALIZED VIEW summed AS SELECT sum(n) AS total FROM counts;
CREATE TABLE items (id BIGINT PRIMARY KEY);
CREATE SINK kept FROM items WITH (connector = 'sqlite', path = '{HERE}/kept.db');
CREATE TABLE changes (id BIGINT PRIMARY KEY) WITH (format = 'debezium');
CREATE MATERIALIZED VIEW changed AS SELECT sum(id) AS total FROM changes;
"""
EXPIRING = """
CREATE SOURCE sales (id BIGINT, shop BIGINT, WATERMARK FOR _time AS _time);
CREATE MATERIALIZED VIEW totals AS SELECT shop, sum(id) AS total FROM sales GROUP BY shop;
CREATE MATERIALIZED VIEW unique_ids AS SELECT count(*) AS n FROM (SELECT DISTINCT ON (id) * FROM sales);
CREATE MATERIALIZED VIEW pairs WITH (state.ttl = '3650 days') AS SELECT a.id FROM sales a JOIN sales b ON b.id = a.id + 20;
CREATE MATERIALIZED VIEW by_key AS SELECT _key AS k, count(*) AS n FROM sales GROUP BY _key;
"""
NESTED = """
CREATE SOURCE taps (n BIGINT);
CREATE MATERIALIZED VIEW by_key AS SELECT _key AS k, sum(n) AS n FROM taps GROUP BY _key;
CREATE SOURCE declared (buyer ROW<name TEXT>, tags ARRAY<TEXT>) WITH (topic = 'carts');
CREATE SOURCE texts WITH (topic = 'carts', format = 'json-schema');
CREATE SOURCE typed WITH (topic = 'carts', format = 'json-schema', nested = 'typed');
"""


def write_tables(node: Node) -> None:
    """Updated, extended and truncated tables, a join of two loaded files, an unmatched lookup, and a repair that can be undone."""
    node.run("produce sales", lines([{"home": 1, "n": 1}, {"home": 2, "n": 2}, {"home": 3, "n": 5}]))
    node.run("produce homes", lines([{"home": 1, "city": "Lyon"}, {"home": 2, "city": "Turin"}]))
    node.run("sql --wait", TABLES)
    node.run("reconcile copy")
    execute(node, "copy.db", "UPDATE copy SET n = 0 WHERE id = 1")
    node.run("reconcile copy --repair --yes")

    node.later("mainstem reconcile copy --undo --yes --json", [{"restored": 1, "kept": 0}])
    node.later("mainstem produce homes", text=lines([{"home": 3, "city": "Lyon"}]))
    changes = "UPDATE stock SET n = 40, note = 'new' WHERE id = 3; INSERT INTO emptied VALUES (8); INSERT INTO picks VALUES (2)"
    node.later_sql(f"{changes}; SELECT * FROM counted", [{"large": 2, "total": 71}])
    node.later_sql("SELECT n, note FROM stock WHERE id > 1 ORDER BY id", [{"n": 21, "note": None}, {"n": 40, "note": "new"}])
    node.later_sql("SELECT * FROM remaining; SELECT * FROM picked", [{"total": 12}, {"id": 2, "n": 21}])
    node.later_sql("SELECT * FROM cities ORDER BY city", [{"city": "Lyon", "n": 6}, {"city": "Turin", "n": 2}])
    node.later("""sql 'SHOW JOBS' | grep '"name":"picked"'""", [{"unmatched_lookups": 1}], kind="until")
    node.later("copy.db", [{"n": 0}, {"n": 21}, {"n": 40}], "SELECT json_object('n', n) FROM copy ORDER BY id", "sqlite")


@contextmanager
def postgres() -> Iterator[str]:
    """Runs a new PostgreSQL server, and yields the URL of its database."""
    programs = Path(shutil.which("initdb") or max(Path("/usr/lib/postgresql").glob("*/bin/initdb"))).parent
    # PostgreSQL refuses to run as root.
    user = "nobody" if os.getuid() == 0 else None
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    with tempfile.TemporaryDirectory() as folder:
        if user:
            shutil.chown(folder, user)

        def run(program: str, *arguments: str) -> None:
            subprocess.run([programs / program, "-D", "data", *arguments], cwd=folder, user=user, check=True, stdout=subprocess.DEVNULL)

        run("initdb", "--username=app", "--auth=trust")
        run("pg_ctl", "start", "-o", f"-h 127.0.0.1 -p {port} -k {folder} -c wal_level=logical")
        try:
            yield f"postgres://app@127.0.0.1:{port}/postgres"
        finally:
            run("pg_ctl", "stop", "-m", "immediate")


def write_database(node: Node, url: str) -> None:
    """A captured database with a widened column, a view and a sink of all tables. The source is paused, because the test has no database."""
    psql = ["psql", url, "--quiet", "--set=ON_ERROR_STOP=1"]
    subprocess.run(psql, input=SHOP, text=True, check=True)
    node.run("sql --wait", f"CREATE SOURCE shop WITH (connector = 'postgres-cdc', url = '{url}')")
    sink = f"CREATE SINK copy FROM shop WITH (connector = 'sqlite', path = '{HERE}/copy.db')"
    # The sink has the first rows, and gets the changes from the later binary.
    node.run("sql --wait", f"CREATE MATERIALIZED VIEW revenue AS {REVENUE}; {sink}")
    node.run("reconcile copy")
    node.run("sql --wait", "PAUSE copy")
    subprocess.run(psql, input=MIGRATION, text=True, check=True)
    totals = [{"name": "ann", "total": 12347.17}, {"name": "bob", "total": 3.25}]
    until(lambda: [json.loads(it) for it in node.run("sql --json", "SELECT * FROM revenue ORDER BY name").splitlines()] == totals)
    node.run("sql --wait", "PAUSE shop")

    node.later("mainstem sql --json", totals, "SELECT * FROM revenue ORDER BY name")
    node.later("mainstem sql --json", [{"tier": "gold"}, {"n": 0}], "SELECT tier FROM shop.customers WHERE id = 1; SELECT count(day) AS n FROM shop.empty")
    node.later("mainstem sql", text=f"CREATE MATERIALIZED VIEW again AS {REVENUE}; RESUME copy")
    node.later("mainstem sql --json", totals, "SELECT * FROM again ORDER BY name", "until")
    node.later("mainstem reconcile copy >/dev/null && echo {}", [{}], kind="until")
    node.later("copy.db", [{"id": 1}, {"id": 2}, {"id": 4}], "SELECT json_object('id', id) FROM orders ORDER BY id", "sqlite")


def write_standby(node: Node, source: Node) -> None:
    """A standby with a view and a group. Its source is lost, and the view's first input with it, so only the copied state has the sum."""
    source.run("topic create records --partitions 1")
    source.run("produce records", lines({"id": it} for it in range(10)))
    source.run("group reset billing --topic records --to-offset 8 --yes")
    source.run("sql --wait", "CREATE MATERIALIZED VIEW summed AS SELECT sum(id) AS total FROM records; SELECT * FROM summed")
    source.run("topic trim records --to-offset 5 --yes")
    node.run(f"mirror create site --from {source.env['MAINSTEM_BOOTSTRAP']} --standby")
    until(lambda: '"current"' in node.run("mirror status --json") and "billing" in node.run("group list --json"))
    until(lambda: json.loads(node.run("group describe billing --json"))["committed"] == 8)
    node.run("mirror pause site")
    source.kill()
    shutil.rmtree(source.folder)

    node.later("! mainstem produce records", text="{}\n")
    node.later("mainstem mirror failover site --discard --yes >/dev/null")
    node.later("mainstem group describe billing --json", [{"committed": 8}])
    node.later("mainstem produce records", text=lines([{"id": 100}]))
    node.later_sql("SELECT total FROM summed", [{"total": sum(range(10)) + 100}])


def write_packs(node: Node) -> None:
    """A backup in which many partitions share objects. The node's directory is lost."""
    node.run("topic create wide --partitions 100")
    node.run("produce wide --format json --key id", lines({"id": it} for it in range(500)))
    node.run("backup --wait")
    assert any(node.folder.glob("bucket/packs/*/*")), "the backup has no pack"
    node.kill()
    shutil.rmtree(node.folder / "data")
    node.options = [it for it in node.options if it not in BUCKET_OPTIONS]

    node.later(f"mainstem storage restore {BUCKET} --data-dir restored >/dev/null")
    node.later(" -o ".join([node.arguments("restored"), *BUCKET_OPTIONS]), kind="restart")
    node.later_sql("SELECT id FROM wide ORDER BY id", ({"id": it} for it in range(500)))
    node.later("mainstem backup verify >/dev/null")


def execute(node: Node, file: str, statement: str) -> None:
    with closing(sqlite3.connect(node.folder / file, timeout=60, isolation_level=None)) as database:
        database.execute(statement)


def later_restart(node: Node) -> None:
    """A migration runs at the first start. The steps after this one check what it has stored."""
    node.later(node.arguments("data"), kind="restart")


def write_late_columns(node: Node) -> None:
    """A sink that got a column after it had copied a row. It is paused, so only `late_columns` can make the later binary compare its table."""
    node.run("produce items --format json --key id", lines([{"id": 1, "a": 2, "b": 3}]))
    sink = f"CREATE SINK copy FROM items WITH (connector = 'sqlite', path = '{HERE}/copy.db')"
    node.run("sql --wait", f"CREATE TABLE items (id BIGINT PRIMARY KEY, a BIGINT); {sink}")
    node.run("sql --wait", "PAUSE copy; ALTER TABLE items ADD COLUMN b BIGINT")
    definitions = node.run("consume mainstem.definitions --until-end --committed").splitlines()
    assert '"late_columns":["b"]' in [it for it in definitions if "CREATE SINK" in it][-1]

    query = "SELECT json_object('a', a, 'b', b) FROM copy ORDER BY id"
    node.later("mainstem produce items --format json --key id", text=lines([{"id": 4, "a": 5, "b": 6}]))
    later_restart(node)
    node.later("mainstem sql --wait", text="RESUME copy")
    node.later("mainstem status | grep -q '1 difference' && echo {}", [{}], kind="until")
    node.later("copy.db", [{"a": 2, "b": None}, {"a": 5, "b": 6}], query, "sqlite")
    node.later("mainstem reconcile copy --repair --yes >/dev/null")
    node.later("copy.db", [{"a": 2, "b": 3}, {"a": 5, "b": 6}], query, "sqlite")


def write_captured(node: Node, url: str) -> None:
    """A captured database with views, and copies in SQLite and in a lake. One view and all sinks get the last changes from the later binary."""
    psql = ["psql", url, "--quiet", "--set=ON_ERROR_STOP=1"]
    subprocess.run(psql, input=SHOP, text=True, check=True)
    node.run("sql --wait", f"CREATE SOURCE shop WITH (connector = 'postgres-cdc', url = '{url}')")
    node.run("sql --wait", SHOP_JOBS)
    for sink in ("copy", "house"):
        node.run(f"connector status {sink} --wait")
    paused = ["placed", "copy", "house", "present"]
    node.run("sql --wait", "".join(f"PAUSE {it};" for it in paused))
    subprocess.run(psql, input=MIGRATION + "INSERT INTO orders VALUES (5, 2, 20000)", text=True, check=True)
    until(lambda: "bob" in node.run("sql --json", "SELECT * FROM best") and "20003.25" in node.run("sql --json", "SELECT * FROM revenue"))
    node.run("sql --wait", "PAUSE shop")

    orders = [{"id": 1, "price": 1.5}, {"id": 2, "price": 3.25}, {"id": 4, "price": 12345.67}, {"id": 5, "price": 20000.0}]
    totals = [{"name": "ann", "total": 12347.17}, {"name": "bob", "total": 20003.25}]
    node.later("mainstem sql", text="".join(f"RESUME {it};" for it in paused))
    for sink in ("copy", "house", "present"):
        node.later(f"mainstem reconcile {sink} >/dev/null && echo {{}}", [{}], kind="until")
    later_restart(node)
    node.later("mainstem sql --json", [*totals, {"name": "bob"}], "SELECT * FROM revenue ORDER BY name; SELECT * FROM best")
    node.later("mainstem sql --json", [{"customer": 1}, {"customer": 2}], "SELECT customer FROM placed WHERE n = 2 ORDER BY customer", "until")
    node.later("mainstem sql --json", orders * 2, "SELECT * FROM shop.orders ORDER BY id; SELECT * FROM present ORDER BY id")
    node.later("copy.db", orders, "SELECT json_object('id', id, 'price', CAST(price AS REAL)) FROM orders ORDER BY id", "sqlite")


def write_letters(node: Node) -> None:
    """Waiting dead letters of two views, a sink and a connector. Their causes are fixed, except for a truncate event, which a redrive must skip."""
    def avro(schema: int, n: int) -> str:
        return f"\0\0\0\0{chr(schema)}{chr(2 * n)}\n"

    def register(subject: str) -> None:
        node.run(f"schema register {subject} -", json.dumps({"type": "record", "name": subject, "fields": [{"name": "n", "type": "long"}]}))

    def change(after: Row | None) -> None:
        event = {"before": None, "after": after, "source": {"table": "changes"}, "op": "c" if after else "t"}
        row = {"type": "struct", "optional": True, "name": "changes.Value", "fields": [{"field": "id", "type": "int64"}]}
        source = {"field": "source", "type": "struct", "fields": [{"field": "table", "type": "string"}]}
        fields = [row | {"field": "before"}, row | {"field": "after"}, source, {"field": "op", "type": "string"}]
        schema = {"type": "struct", "name": "changes.Envelope", "fields": fields}
        node.run("produce changes --partition 0", lines([{"schema": schema, "payload": event}]))

    def has_letters(topic: str, count: int) -> bool:
        return topic in node.run("topic list") and len(node.run(f"consume {topic} --until-end --committed --json").splitlines()) == count

    # A truncate event has no order among the records of another partition, so readers can't apply it.
    for topic, partitions in {"counts": 1, "items": 1, "changes": 2}.items():
        node.run(f"topic create {topic} --partitions {partitions}")
    register("first")
    node.run("sql --wait", LETTERS)
    execute(node, "copy.db", "CREATE TABLE changes (id INTEGER PRIMARY KEY)")
    for file, table in {"kept.db": "kept", "copy.db": "changes"}.items():
        execute(node, file, f"CREATE TRIGGER refuse BEFORE INSERT ON {table} WHEN new.id = 2 BEGIN SELECT RAISE(ABORT, 'refused'); END")
    options = "insert.mode=upsert pk.mode=record_value pk.fields=id errors.tolerance=all"
    node.run(f"connector create copy connector.class=jdbc-sink topics=changes connection.url=jdbc:sqlite:{HERE}/copy.db {options}")
    # The registry doesn't have the second schema yet.
    node.run("produce counts --raw", avro(1, 1) + avro(2, 20))
    node.run("produce items --format json --key id", lines({"id": it} for it in (1, 2, 3)))
    for after in ({"id": 1}, None, {"id": 2}, {"id": 4}):
        change(after)
    for topic, count in {"dlq.summed": 1, "dlq.kept": 1, "dlq.changed": 1, "connect-dlq.copy": 2}.items():
        until(partial(has_letters, topic, count))
    register("second")
    for file in ("kept.db", "copy.db"):
        execute(node, file, "DROP TRIGGER refuse")

    totals = "SELECT * FROM summed; SELECT * FROM changed"
    node.later_sql(totals, [{"total": 1}, {"total": 7}])
    node.later("mainstem connector status copy --wait >/dev/null && echo {}", [{}], kind="until")
    for name, (records, skipped) in {"summed": (1, 0), "kept": (1, 0), "changed": (0, 1), "copy": (1, 1)}.items():
        node.later(f"mainstem redrive {name} --yes --json", [{"records": records, "skipped": skipped}])
    later_restart(node)
    node.later_sql(totals, [{"total": 21}, {"total": 7}])
    node.later("mainstem reconcile kept >/dev/null && mainstem connector status copy --wait >/dev/null && echo {}", [{}], kind="until")
    node.later("kept.db", ({"id": it} for it in (1, 2, 3)), "SELECT json_object('id', id) FROM kept ORDER BY id", "sqlite")
    node.later("copy.db", ({"id": it} for it in (1, 2, 4)), "SELECT json_object('id', id) FROM changes ORDER BY id", "sqlite")
    node.later("""[ "$(mainstem consume changes --until-end --committed | grep -c '"op": *"t"')" = 1 ] && echo {}""", [{}])


def write_expired(node: Node) -> None:
    """Views whose whole input has expired. Only their state has it, so a migration can't compute them again."""
    first, second = ([{"id": it, "shop": it % 2} for it in ids] for ids in (range(20), range(15, 30)))
    node.run("topic create sales --partitions 1")
    node.run("produce sales --format json --key shop", lines(first))
    node.run("sql --wait", EXPIRING)
    node.run("sql --wait", "".join(f"SELECT * FROM {it};" for it in ("totals", "unique_ids", "pairs", "by_key")))
    node.run("config set --topic sales retention.ms=1")
    until(lambda: not node.run("consume sales --until-end"))
    node.run("config unset --topic sales retention.ms")

    ids = [[it["id"] for it in first + second if it["shop"] == shop] for shop in (0, 1)]
    node.later_sql("SELECT count(*) AS n FROM sales; SELECT * FROM unique_ids", [{"n": 0}, {"n": 20}])
    later_restart(node)
    node.later("mainstem produce sales --format json --key shop", text=lines(second))
    node.later_sql("SELECT total FROM totals ORDER BY shop", ({"total": sum(it)} for it in ids))
    node.later_sql("SELECT * FROM by_key ORDER BY k", ({"k": str(shop), "n": len(it)} for shop, it in enumerate(ids)))
    node.later_sql("SELECT * FROM unique_ids", [{"n": 30}])
    node.later_sql("SELECT id FROM pairs ORDER BY id", ({"id": it} for it in range(10)))


def write_columns(node: Node) -> None:
    """A view of `_key` with a binary key, and views of nested JSON. Its types are declared, inferred, or from the registry as text and typed."""
    taps = 'a\0={"n":1}\nb={"n":2}\n'
    carts: list[Row] = [{"buyer": {"name": "ann"}, "tags": ["a", "b"]}, {"buyer": {"name": "bob"}, "tags": ["b"]}]
    text = {"type": "string"}
    properties = {"buyer": {"type": "object", "properties": {"name": text}}, "tags": {"type": "array", "items": text}}
    sources = ["declared", "typed", "inferred", "texts"]
    node.run("produce taps --format lines --key-separator =", taps)
    for topic in ("carts", "inferred"):
        node.run(f"produce {topic}", json.dumps(carts[0], separators=(",", ":")))
    node.run("schema register carts-value - --type json", json.dumps({"type": "object", "properties": properties}))
    views = (f"CREATE MATERIALIZED VIEW of_{it} AS SELECT buyer, tags FROM {it}; SELECT * FROM of_{it};" for it in sources)
    node.run("sql --wait", f"{NESTED} SELECT * FROM by_key; {''.join(views)}")

    node.later("mainstem produce taps --format lines --key-separator =", text=taps)
    for topic in ("carts", "inferred"):
        node.later(f"mainstem produce {topic}", text=json.dumps(carts[1], separators=(",", ":")))
    later_restart(node)
    node.later_sql("SELECT * FROM by_key ORDER BY n", [{"k": "\\x6100", "n": 2}, {"k": "b", "n": 4}])
    as_text = [{key: json.dumps(value, separators=(",", ":")) for key, value in cart.items()} for cart in carts]
    for source in sources:
        for name in (source, f"of_{source}"):
            node.later_sql(f"SELECT buyer, tags FROM {name} ORDER BY buyer.name", as_text if source == "texts" else carts)


def record_for_migrations(binary: Path, folder: Path, options: list[str]) -> None:
    with recording(binary, folder / "late.zip", options) as node:
        write_late_columns(node)
    with postgres() as url, recording(binary, folder / "captured.zip", options) as node:
        write_captured(node, url)
    with recording(binary, folder / "letters.zip", options) as node:
        write_letters(node)
    with recording(binary, folder / "expired.zip", [*options, "log.retention.check.interval.ms=1000", "log.initial.task.delay.ms=0"]) as node:
        write_expired(node)
    with recording(binary, folder / "columns.zip", options) as node:
        write_columns(node)


def record_version_5(binary: Path, folder: Path) -> None:
    options = [*TRANSACTION_OPTIONS, "journal.bytes=0"]
    with recording(binary, folder / "tables.zip", options) as node:
        write_tables(node)
    with postgres() as url, recording(binary, folder / "database.zip", options) as node:
        write_database(node, url)
    with recording(binary, folder / "standby.zip", options) as node, source_of(node) as source:
        write_standby(node, source)
    with recording(binary, folder / "packs.zip", options + BUCKET_OPTIONS) as node:
        write_packs(node)
    record_for_migrations(binary, folder, options)
