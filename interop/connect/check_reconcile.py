"""`mainstem reconcile` finds planted differences and raises no false alarm, and no status is green over a wrong copy. Arguments choose cases."""

import json
import random
import shutil
import signal
import sqlite3
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress

import lake
import psycopg
import requests
from harness import (
    DIR,
    KILLS,
    MAINSTEM,
    RANDOM,
    SEED,
    Clients,
    ConnectApi,
    Postgres,
    Server,
    check,
    free_port,
    run_chosen,
    wait,
)
from mysql_servers import MariaDb, MySql

ROWS = 3000
NULLS = {"value.converter.replace.null.with.default": "false"}
UPSERTS = {"insert.mode": "upsert", "pk.mode": "record_key", "delete.enabled": "true", "auto.create": "true", "auto.evolve": "true"}
PASSWORD = "narrow-sesame"


class Node(Server, Clients, ConnectApi):
    def __init__(self):
        port = free_port()
        self.bootstrap, registry, connect, http = (f"127.0.0.1:{it}" for it in (free_port(), free_port(), port, free_port()))
        self.url, self.console, self.registry = (f"http://{it}" for it in (connect, http, registry))
        self.data = DIR / "data"
        services = ["--listen", self.bootstrap, "--registry", registry, "--connect", connect, "--http", http, "--psql", "off"]
        super().__init__("node", [MAINSTEM, "server", "--data-dir", self.data, "--lake", DIR / "tables", "--files", DIR, *services], port)

    def is_ready(self):
        with suppress(requests.ConnectionError):
            return requests.get(f"{self.url}/connectors", timeout=60).ok

    def cli(self, *words):
        """Returns the exit code, and the lines of JSON."""
        line = [MAINSTEM, *words, "--bootstrap", self.bootstrap, "--connect-url", self.url, "--json"]
        done = subprocess.run(line, capture_output=True, text=True, cwd=DIR, check=False)
        assert done.returncode == 0 or done.stdout, done.stderr
        return done.returncode, [json.loads(line) for line in done.stdout.splitlines()]

    def sql(self, text):
        return self.run("sql", "--wait", "--yes", "-e", text)

    def findings(self):
        """The checks that keep `mainstem status` from being green, with their subjects."""
        code, [report] = self.cli("status", "--console-url", self.console, "--registry-url", self.registry)
        found = {(it["check"], it["subject"]) for it in report["findings"] if it["severity"] != "info"}
        assert bool(found) == bool(code), report
        return found

    def snapshot(self):
        self.kill(signal.SIGTERM)
        shutil.rmtree(DIR / "snapshot", ignore_errors=True)
        shutil.copytree(self.data, DIR / "snapshot")
        self.start()

    def restore(self):
        self.kill()
        shutil.rmtree(self.data)
        shutil.copytree(DIR / "snapshot", self.data)
        self.start()


node, postgres = Node(), Postgres()
postgres.sql(f"CREATE ROLE narrow LOGIN REPLICATION PASSWORD '{PASSWORD}'")
(DIR / "narrow").write_text(PASSWORD)
SECRET = f"${{file:{DIR}/narrow}}"


def database(name):
    """Its connectors log in as a user who owns only their tables."""
    postgres.sql(f"CREATE DATABASE {name} OWNER narrow")
    return lambda text: postgres.sql(text if text.startswith("SELECT") else f"SET ROLE narrow; {text}", name)


def capture(name):
    login = {"database.hostname": "127.0.0.1", "database.port": postgres.port, "database.user": "narrow", "database.password": PASSWORD}
    own = {"database.dbname": name, "topic.prefix": name, "slot.name": name, "publication.autocreate.mode": "filtered"}
    return NULLS | login | own | {"connector.class": "postgres-source", "table.include.list": "public.orders"}


def jdbc(topic, url, user="narrow"):
    login = {"connection.url": url, "connection.user": user, "connection.password": PASSWORD}
    return NULLS | UPSERTS | login | {"connector.class": "jdbc-sink", "topics": topic, "table.name.format": "copy"}


def to_postgres(topic, name):
    return jdbc(topic, f"jdbc:postgresql://127.0.0.1:{postgres.port}/{name}")


def sqlite(file):
    def execute(text):
        with closing(sqlite3.connect(DIR / file, timeout=60)) as connection, connection:
            return connection.execute(text).fetchall() if text.startswith("SELECT") else connection.executescript(text)

    return execute


def mysql_target(server):
    server.sql(f"CREATE DATABASE copies; CREATE USER narrow IDENTIFIED BY '{PASSWORD}'")
    server.sql("GRANT SELECT, INSERT, UPDATE, DELETE, CREATE, ALTER ON copies.* TO narrow")
    return lambda text: server.sql(text, "copies")


def outcome(name, *options):
    code, lines = node.cli("reconcile", name, *options)
    assert code == {"equal": 0, "different": 1, "unknown": 3}[lines[-1]["verdict"]], (code, lines)
    return lines[-1]


def equal(name, rows=None):
    """Waits until nothing is in flight. No comparison on the way may find a difference."""

    def is_settled():
        found = outcome(name)
        assert found["differences"] == 0, (name, found)
        return found["verdict"] == "equal" and not found["in_flight"] and rows in (None, found["equal"])

    wait(f"{name} to be equal", is_settled, seconds=90)
    print(f"CHECK {name} is equal", flush=True)


def differences(name):
    return sorted((it["kind"], it["key"].split("=")[-1], *it["columns"]) for it in outcome(name)["listed"])


def plant_and_repair(name, execute, table="copy"):
    execute(f"DELETE FROM {table} WHERE id = 1; UPDATE {table} SET note = 'planted' WHERE id = 2")
    execute(f"INSERT INTO {table} (id, total, note) VALUES (-3, 1, 'planted')")
    check(f"{name}: planted rows are found", differences(name), [("changed", "2", "note"), ("extra", "-3"), ("missing", "1")])
    repaired = outcome(name, "--repair", "--yes")
    check(f"{name}: they are repaired", (repaired["verdict"], repaired["repaired"]), ("equal", 3))
    check(f"{name}: the table agrees", [tuple(row) for row in execute(f"SELECT id FROM {table} WHERE id < 3 AND note <> 'planted' ORDER BY id")], [(1,), (2,)])


@contextmanager
def changing(execute):
    """Changes rows above id 10 meanwhile."""
    done, choices = threading.Event(), random.Random(SEED)
    changes = ["UPDATE orders SET total = total + 0.01 WHERE id BETWEEN {0} AND {0} + 5", "DELETE FROM orders WHERE id = {0}"]
    changes += ["DELETE FROM orders WHERE id = {0}; INSERT INTO orders (id, total, note) VALUES ({0}, 1, 'again')"]

    def run():
        while not done.wait(0.01):
            execute(choices.choice(changes).format(choices.randrange(11, ROWS)))

    with ThreadPoolExecutor() as pool:
        work = pool.submit(run)
        try:
            yield
        finally:
            done.set()
        work.result()


def no_false_alarm(names, execute):
    with changing(execute):
        for name in names * 2:
            found = outcome(name)
            check(f"{name}: rows on their way are no difference", (found["verdict"], found["listed"]), ("equal", []))
    for name in names:
        equal(name, execute("SELECT count(*) FROM orders")[0][0])


def connectors():
    shop, copies, server = database("shop"), database("copies"), MariaDb()
    shop(f"""CREATE TABLE orders (
        id bigint PRIMARY KEY, total numeric(10, 2), note text, share float8 DEFAULT random(), small real DEFAULT random(), paid bool DEFAULT true,
        day date DEFAULT '2026-01-31', placed timestamptz DEFAULT clock_timestamp(), seen timestamp DEFAULT clock_timestamp(), at time DEFAULT '12:00:01.5',
        code uuid DEFAULT gen_random_uuid(), tags jsonb DEFAULT '{{"a": [1, 2.50]}}', raw bytea DEFAULT '\\x00ff', nothing int);
        INSERT INTO orders (id, total, note) SELECT n, n / 7.0, CASE WHEN n % 100 = 0
        THEN (SELECT string_agg(md5(n || '-' || m), '') FROM generate_series(1, 320) m) ELSE 'Grüße ' || n END FROM generate_series(1, {ROWS}) n""")
    topic = "shop.public.orders"
    targets = {"to-postgres": copies, "to-sqlite": sqlite("copies.db"), "to-mariadb": mysql_target(server)}
    node.put("capture", capture("shop"))
    wait("the snapshot", lambda: len(node.read(topic)) == ROWS)
    node.put("to-postgres", to_postgres(topic, "copies"))
    node.put("to-sqlite", jdbc(topic, f"jdbc:sqlite:{DIR}/copies.db"))
    node.put("to-mariadb", jdbc(topic, f"jdbc:mariadb://127.0.0.1:{server.port}/copies"))
    catalogue = {"iceberg.catalog.type": "jdbc", "iceberg.catalog.uri": f"jdbc:sqlite:{DIR}/lake/catalog.db", "iceberg.catalog.warehouse": f"{DIR}/lake"}
    table = {"iceberg.tables": "shop.orders", "iceberg.tables.auto-create-enabled": "true", "iceberg.tables.upsert-mode-enabled": "true"}
    upserts = {"iceberg.tables.default-id-columns": "id", "iceberg.control.commit.interval-ms": "300"}
    node.put("to-lake", NULLS | catalogue | table | upserts | {"connector.class": "iceberg-sink", "topics": topic})
    for name in ["capture", *targets, "to-lake"]:
        equal(name, ROWS)
    no_false_alarm(["capture", *targets, "to-lake"], shop)
    for name, execute in targets.items():
        plant_and_repair(name, execute)

    node.call("PUT", "/connectors/capture/stop")
    wait("the slot", lambda: postgres.sql("SELECT 1 FROM pg_replication_slots WHERE slot_name = 'shop' AND NOT active"))
    shop("DELETE FROM orders WHERE id = 4; UPDATE orders SET note = 'missed' WHERE id = 5; INSERT INTO orders (id) VALUES (-6)")
    node.call("PUT", "/connectors/capture/resume")
    equal("capture")
    # A rewrite of the table makes no events.
    shop("ALTER TABLE orders ALTER note TYPE text USING CASE id WHEN 7 THEN 'rewritten' ELSE note END")
    node.produce(topic, [(next(it.key() for it in node.read(topic) if json.loads(it.key())["payload"]["id"] == 8), None)])
    check("capture: drifts at both ends are found", differences("capture"), [("changed", "7", "note"), ("missing", "8")])
    check("capture: they are repaired", outcome("capture", "--repair", "--yes")["verdict"], "equal")
    wait("the repair in the copy", lambda: copies("SELECT count(*) FROM copy WHERE id = 8 OR note = 'rewritten'") == [(2,)])

    rows = lake.catalog(DIR / "lake").load_table("shop.orders")
    equal("to-lake")
    rows.append(rows.scan(row_filter="id = 9").to_arrow())
    check("to-lake: a row from another writer is found", differences("to-lake"), [("repeated", "9")])

    node.put("to-file", {"connector.class": "file-sink", "topics": topic, "file": f"{DIR}/out.txt"})
    check("for a file, it can't tell", outcome("to-file")["verdict"], "unknown")
    for name in ["capture", *targets, "to-lake", "to-file"]:
        node.delete(name)
    server.kill()


def binlogs():
    for server in (kind() for kind in (MariaDb, MySql)):
        name, copies = server.NAME, mysql_target(server)
        server.sql("""CREATE TABLE orders (
            id bigint PRIMARY KEY, total decimal(10, 2), note varchar(50), share double DEFAULT 0.1, small float DEFAULT 0.1, paid bool DEFAULT true,
            day date DEFAULT '2026-01-31', placed timestamp(6) DEFAULT now(6), seen datetime(3) DEFAULT now(3), size enum('s', 'm') DEFAULT 'm', raw blob)""")
        server.sql("INSERT INTO orders (id, total, note, raw) VALUES " + ", ".join(f"({n}, {n / 7:.2f}, 'Grüße {n}', x'00ff')" for n in range(1, ROWS + 1)))
        server.sql(f"CREATE USER reader IDENTIFIED BY '{PASSWORD}'; GRANT SELECT, LOCK TABLES ON shop.* TO reader; GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO reader")
        node.put(name, server.source(name, NULLS | {"database.user": "reader", "database.password": PASSWORD}))
        wait("the snapshot", lambda: len(node.read(f"{name}.shop.orders")) == ROWS)  # noqa: B023
        node.put(f"to-{name}", jdbc(f"{name}.shop.orders", f"jdbc:{name}://127.0.0.1:{server.port}/copies"))
        equal(f"to-{name}", ROWS)
        no_false_alarm([name, f"to-{name}"], server.sql)
        plant_and_repair(f"to-{name}", copies)
        server.sql("SET sql_log_bin = 0; DELETE FROM orders WHERE id = 4; UPDATE orders SET note = 'x' WHERE id = 5; INSERT INTO orders (id) VALUES (-6)")
        check(f"{name}: changes without a binlog are found", differences(name), [("changed", "5", "note"), ("extra", "4"), ("missing", "-6")])
        check(f"{name}: they are repaired", outcome(name, "--repair", "--yes")["verdict"], "equal")
        wait("the repair in the copy", lambda: copies("SELECT id FROM copy WHERE id IN (4, -6) OR note = 'x' ORDER BY id") == [(-6,), (5,)])  # noqa: B023
        node.delete(name)
        node.delete(f"to-{name}")
        server.kill()


def put_rows(topic, rows):
    node.produce(topic, [(json.dumps(row["id"]), json.dumps(row)) for row in rows])


def sinks_and_views():
    copies = database("reports")
    put_rows("sales", ({"id": n, "total": n / 4, "note": f"note {n % 7}"} for n in range(1, ROWS + 1)))
    node.run("config", "set", "--topic", "sales", "mainstem.table=upsert", "mainstem.table.commit.ms=200")
    url = f"postgres://narrow:{SECRET}@127.0.0.1:{postgres.port}/reports"
    node.sql(f"""CREATE TABLE sales (id BIGINT PRIMARY KEY, total DECIMAL(10,2), note TEXT);
        CREATE MATERIALIZED VIEW by_note AS SELECT note, count(*) AS sales, sum(total) AS total, avg(total::double) AS mean FROM sales GROUP BY note;
        CREATE SINK in_postgres FROM sales WITH (connector = 'postgres', url = '{url}', table = 'copy');
        CREATE SINK in_sqlite FROM sales WITH (connector = 'sqlite', path = '{DIR}/reports.db', table = 'copy', reconcile.interval = '1 second');
        CREATE SINK in_lake FROM sales WITH (connector = 'iceberg', warehouse = '{DIR}/house', mode = 'upsert', commit.interval.ms = 200);
        CREATE SINK history FROM sales WITH (connector = 'iceberg', warehouse = '{DIR}/house', mode = 'append', commit.interval.ms = 200)""")
    names = ["by_note", "in_postgres", "in_sqlite", "in_lake", "history", "sales"]
    for name in names:
        equal(name)
    with changing(lambda text: put_rows("sales", [{"id": RANDOM.randrange(11, ROWS), "total": len(text), "note": "note 0"}])):
        for name in names:
            check(f"{name}: rows on their way are no difference", outcome(name)["listed"], [])
    plant_and_repair("in_postgres", copies)

    def gauge():
        lines = requests.get(f"{node.console}/metrics", timeout=60).text.splitlines()
        return [line.split()[-1] for line in lines if line.startswith('mainstem_job_differences{job="in_sqlite"}')]

    wait("the scheduled comparison", lambda: gauge() == ["0"])
    sqlite("reports.db")("DELETE FROM copy WHERE id = 1")
    wait("the metric", lambda: gauge() == ["1"])
    check("a difference is a finding", ("job-differs", "in_sqlite") in node.findings())
    plant_and_repair("in_sqlite", sqlite("reports.db"))
    wait("the end of the difference", lambda: gauge() == ["0"])

    record = next(it for it in node.read("by_note") if b"note 3" in it.key())
    node.produce("by_note", [(record.key(), json.dumps(json.loads(record.value()) | {"sales": -1}))])
    check("a view's foreign row is found", [(kind, key) for kind, key, *_ in differences("by_note")], [("changed", "note 3")])
    node.sql("DROP SINK in_postgres; DROP SINK in_sqlite; DROP SINK in_lake; DROP SINK history; DROP MATERIALIZED VIEW by_note")


def letters():
    copies = database("picky")
    copies("CREATE TABLE copy (id bigint PRIMARY KEY, total bigint CONSTRAINT small CHECK (total < 100))")
    put_rows("stock", [{"id": 1, "total": 500}, {"id": 2, "total": 600}, {"id": 3, "total": "many"}])
    url = f"postgres://narrow:{SECRET}@127.0.0.1:{postgres.port}/picky"
    node.sql(f"""CREATE TABLE stock (id BIGINT PRIMARY KEY, total BIGINT);
        CREATE MATERIALIZED VIEW all_stock AS SELECT count(*) AS items FROM stock;
        CREATE SINK picky FROM stock WITH (connector = 'postgres', url = '{url}', table = 'copy')""")
    waiting = {("job-letters-waiting", "picky"), ("job-letters-waiting", "all_stock")}
    wait("the findings", lambda: waiting <= node.findings())
    check("the missing rows are differences", differences("picky"), [("missing", "1"), ("missing", "2")])

    def warning():
        return subprocess.run([MAINSTEM, "sql", "--bootstrap", node.bootstrap, "-e", "SELECT * FROM all_stock"], capture_output=True, text=True, check=True).stderr

    wait("the query's warning", lambda: "may be missing rows" in warning())
    check("a view's letter is dismissed", node.cli("redrive", "all_stock", "--dismiss", "--yes")[1][0]["dismissed"], 1)
    check("then the query doesn't warn", "lacks" in warning(), False)

    put_rows("stock", [{"id": 1, "total": 5}, {"id": 3, "total": 7}])
    copies("ALTER TABLE copy DROP CONSTRAINT small")
    [done] = node.cli("redrive", "picky", "--yes")[1]
    check("a redrive leaves out letters with newer records", (done["records"], done["outdated"]), (1, 2))
    equal("picky", 3)
    check("no newer row is overwritten", copies("SELECT * FROM copy ORDER BY id"), [(1, 5), (2, 600), (3, 7)])
    wait("the end of the findings", lambda: not waiting & node.findings())
    equal("all_stock", 1)
    node.sql("DROP SINK picky; DROP MATERIALIZED VIEW all_stock")


def rows_without_record_keys():
    copies = database("keyless")
    copies("CREATE TABLE copy (id bigint PRIMARY KEY, total bigint CONSTRAINT small CHECK (total < 100)); CREATE TABLE by_sql (LIKE copy INCLUDING ALL)")
    schema = {"type": "struct", "fields": [{"field": name, "type": "int64"} for name in ("id", "total")]}
    rows = [{"id": 1, "total": 500}, {"id": 2, "total": 600}, {"id": 1, "total": 5}]
    by_value = {"pk.mode": "record_value", "pk.fields": "id", "delete.enabled": "false", "errors.tolerance": "all"}
    url = f"postgres://narrow:{SECRET}@127.0.0.1:{postgres.port}/keyless"
    for at, row in enumerate(rows):
        node.produce("bare", [(None, json.dumps(row))])
        node.produce("wrapped", [(None, json.dumps({"schema": schema, "payload": row}))])
        if at == 1:
            node.put("by-value", to_postgres("wrapped", "keyless") | by_value)
            node.sql(f"CREATE TABLE bare (id BIGINT PRIMARY KEY, total BIGINT); CREATE SINK by_sql FROM bare WITH (connector = 'postgres', url = '{url}')")
            wait("the letters", lambda: len(node.read("connect-dlq.by-value")) == 2)
    for name, table in [("by-value", "copy"), ("by_sql", "by_sql")]:
        copies(f"ALTER TABLE {table} DROP CONSTRAINT small")
        check(f"{name}: the fields name the row", node.cli("redrive", name, "--yes")[1][0]["outdated"], 1)
        equal(name, 2)
        check(f"{name}: its newer value stays", copies(f"SELECT * FROM {table} ORDER BY id"), [(1, 5), (2, 600)])

    copies("INSERT INTO copy VALUES (3, 3)")
    preview = outcome("by-value")
    copies("INSERT INTO copy VALUES (4, 4)")
    path = "/connectors/by-value/reconciliations"
    started = node.call("POST", path, {"repair": True, "preview": preview})
    wait("the repair", lambda: node.call("GET", f"{path}/{started['id']}")["outcome"])
    check("a repair keeps to its preview", copies("SELECT id FROM copy WHERE id > 2"), [(4,)])
    node.put("neighbour", to_postgres("other", "keyless"))
    check("the rows of a shared table may be another sink's", outcome("by-value", "--repair", "--yes")["verdict"], "unknown")

    node.run("sql", "-e", "PAUSE by_sql")
    node.produce("bare", [(None, json.dumps({"id": 2, "total": 7}))])
    check("a paused sink that lacks a change isn't equal", outcome("by_sql")["verdict"], "unknown")
    node.delete("by-value")
    node.delete("neighbour")
    node.run("sql", "-e", "DROP SINK by_sql")


def doubts():
    put_rows("shares", ({"id": n, "part": n % 3, "name": f"n{n}"} for n in range(30, 0, -1)))
    node.sql("""CREATE TABLE shares (id BIGINT PRIMARY KEY, part BIGINT, name TEXT);
        CREATE MATERIALIZED VIEW ties AS SELECT id, part FROM shares ORDER BY part LIMIT 4;
        CREATE MATERIALIZED VIEW names AS SELECT part, string_agg(name, ',') AS names FROM shares GROUP BY part;
        CREATE MATERIALIZED VIEW quotients WITH (reconcile.interval = '1 second') AS SELECT id, 10 / (id - 1) AS share FROM shares""")
    for name in ["ties", "names"]:
        check(f"{name}: another order is no difference", outcome(name)["differences"], 0)
    waiting = ("job-letters-waiting", "quotients")
    wait("the findings", lambda: {waiting, ("job-unchecked", "quotients")} <= node.findings())
    check("a computed row can't go back", node.cli("redrive", "quotients", "--yes")[1][0]["skipped"], 1)
    check("so its letter still waits", node.cli("redrive", "quotients", "--dismiss", "--yes")[1][0]["dismissed"], 1)
    check("until it is dismissed", node.cli("redrive", "quotients", "--yes")[1], [])
    node.sql("; ".join(f"DROP MATERIALIZED VIEW {name}" for name in ["ties", "names", "quotients"]))


def refill():
    copies = database("refilled")
    put_rows("prices", [{"id": 1, "price": 10}])
    url = f"postgres://narrow:{SECRET}@127.0.0.1:{postgres.port}/refilled"
    sink = f"CREATE SINK priced FROM price_list WITH (connector = 'postgres', url = '{url}', refill = true)"
    view = "CREATE MATERIALIZED VIEW price_list AS SELECT id, price::{} AS price FROM prices"
    node.sql(f"CREATE TABLE prices (id BIGINT PRIMARY KEY, price BIGINT); {view.format('bigint')}; {sink}")
    node.sql("DROP SINK priced; DROP MATERIALIZED VIEW price_list")
    node.refusal("topic", "delete", "price_list", "--yes")
    refusal = node.refusal("sql", "--wait", "--yes", "-e", f"{view.format('decimal(10,2)')}; {sink}")
    check("a refill names the column that wouldn't take its rows", "so the refill has deleted nothing" in refusal or refusal)
    check("and the rows stay", copies("SELECT * FROM priced"), [(1, 10)])
    node.refusal("sql", "-e", "DROP SINK priced")


def restored_snapshot():
    copies = database("restored")
    schema = {"type": "struct", "fields": [{"field": "id", "type": "int64"}]}

    def send(ids):
        put_rows("plain", ({"id": it} for it in ids))
        node.produce("typed", [(None, json.dumps({"schema": schema, "payload": {"id": it}})) for it in ids])

    def copied():
        with suppress(psycopg.errors.UndefinedTable):
            return [[row[0] for row in copies(f"SELECT id FROM {table} ORDER BY id")] for table in ("copy", "plain_copy")]

    send(range(5))
    url = f"postgres://narrow:{SECRET}@127.0.0.1:{postgres.port}/restored"
    node.sql(f"CREATE SOURCE plain (id BIGINT); CREATE SINK plain_copy FROM plain WITH (connector = 'postgres', url = '{url}')")
    node.put("typed-copy", to_postgres("typed", "restored") | {"insert.mode": "insert", "pk.mode": "none", "delete.enabled": "false"})
    wait("5 rows", lambda: copied() == [[*range(5)]] * 2)

    def switch(sql, verb):
        node.run("sql", "-e", f"{sql} plain_copy")
        node.call("PUT", f"/connectors/typed-copy/{verb}")

    switch("PAUSE", "stop")
    node.snapshot()
    switch("RESUME", "resume")
    send(range(5, 15))
    wait("15 rows", lambda: copied() == [[*range(15)]] * 2)
    node.restore()
    send(range(100, 115))
    switch("RESUME", "resume")
    wait("the 15 records after the restore", lambda: copied() == [[*range(15), *range(100, 115)]] * 2, seconds=60)
    wait("the warnings", lambda: {("job-problem", "plain_copy"), ("connector-problem", "typed-copy")} <= node.findings(), seconds=30)
    for name in ["plain_copy", "typed-copy"]:
        check(f"{name}: reconcile lists what the log has lost", [kind for kind, *_ in differences(name)], ["extra"] * 10)

    node.call("PUT", "/connectors/typed-copy/stop")
    copies("DROP TABLE copy")
    node.call("PUT", "/connectors/typed-copy/resume")
    send([200])
    wait("the warning about a new table", lambda: "table copy was created after" in node.trace("typed-copy"), seconds=30)
    postgres.sql("DROP DATABASE restored WITH (FORCE)")
    copies = database("restored")
    node.call("POST", "/connectors/typed-copy/restart?includeTasks=true")
    node.run("sql", "-e", "RESTART plain_copy")
    wait("all rows in a new database", lambda: copied() == [[*range(5), *range(100, 115), 200]] * 2, seconds=60)
    node.delete("typed-copy")
    node.sql("DROP SINK plain_copy")


def schedules():
    """Random changes of rows and tables, kills and restores end with equal copies, or with a status that isn't green."""
    for life in range(KILLS):
        name = f"life{life}"
        source, copies, serial = database(name), database(f"{name}_copy"), iter(range(100, 10**6))
        source("CREATE TABLE orders (id bigint PRIMARY KEY, total int, note text); INSERT INTO orders SELECT n, n, 'a' FROM generate_series(1, 50) n")
        scheduled = {"reconcile.interval.ms": 1000}
        node.put(name, capture(name) | scheduled)
        node.put(f"{name}-copy", to_postgres(f"{name}.public.orders", f"{name}_copy") | scheduled)
        wait("the first copy", lambda: rows_of(copies, "copy") == rows_of(source, "orders"))  # noqa: B023
        node.snapshot()
        writes = ["INSERT INTO orders (id, total) VALUES ({0}, 1)", "UPDATE orders SET total = {0} WHERE id % 7 = {0} % 7", "DELETE FROM orders WHERE id = {0} % 50"]
        definitions = ["ALTER TABLE orders ADD c{0} int", "ALTER TABLE orders ADD c{0} int DEFAULT {0}", "ALTER TABLE orders ALTER total TYPE bigint USING total + {0}", "TRUNCATE orders"]
        steps = [*writes * 5, *definitions, node.restart, node.restore, postgres.restart, lambda: copies("DELETE FROM copy WHERE id = 3")]  # noqa: B023
        for step in (chosen := RANDOM.choices(steps, k=8)):
            step() if callable(step) else source(step.format(next(serial)))

        def is_truthful():
            if rows_of(copies, "copy") == rows_of(source, "orders"):  # noqa: B023
                return "equal"
            # A connector is down for a moment after each kill. That says nothing about its copy.
            found = {it for it in node.findings() if it[1].startswith(name)}  # noqa: B023
            return {it for it in found if it[0] != "connector-down" or any(task["state"] == "FAILED" for task in node.tasks(it[1]))}

        print(f"CHECK {name} ends with {wait(f'equal copies or a finding after {chosen}', is_truthful, seconds=90, pause=1)}", flush=True)
        node.delete(name)
        node.delete(f"{name}-copy")
        # Deleting a connector drops its slot, unless the node has forgotten it. PostgreSQL has only ten.
        drop = f"SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = '{name}' AND NOT active"
        wait("an unused slot", lambda: source(drop) or not source(f"SELECT 1 FROM pg_replication_slots WHERE slot_name = '{name}'"))  # noqa: B023


def rows_of(execute, table):
    """A column without values may be missing."""
    with suppress(psycopg.errors.UndefinedTable):
        return execute(f"SELECT jsonb_strip_nulls(to_jsonb(it)) FROM {table} it ORDER BY id")


run_chosen(connectors, binlogs, sinks_and_views, letters, rows_without_record_keys, doubts, refill, restored_snapshot, schedules)
