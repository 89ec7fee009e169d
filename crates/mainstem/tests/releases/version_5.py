"""The archives of what release 0.5 added: changed tables, saved repairs, a captured database, a standby and packs in a bucket."""

import json
import os
import shutil
import socket
import sqlite3
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from archives import (
    BUCKET,
    BUCKET_OPTIONS,
    HERE,
    TRANSACTION_OPTIONS,
    Node,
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


def write_tables(node: Node) -> None:
    """Updated, extended and truncated tables, a join of two loaded files, an unmatched lookup, and a repair that can be undone."""
    node.run("produce sales", lines([{"home": 1, "n": 1}, {"home": 2, "n": 2}, {"home": 3, "n": 5}]))
    node.run("produce homes", lines([{"home": 1, "city": "Lyon"}, {"home": 2, "city": "Turin"}]))
    node.run("sql --wait", TABLES)
    node.run("reconcile copy")
    with closing(sqlite3.connect(node.folder / "copy.db", timeout=60, isolation_level=None)) as database:
        database.execute("UPDATE copy SET n = 0 WHERE id = 1")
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
