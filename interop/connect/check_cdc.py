"""The PostgreSQL source under kills, and with everything that goes wrong around a slot. Arguments name the scenarios to run."""

import contextlib
import itertools
import random
import shutil
import socket
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg

from capture import is_streaming, parse, source
from harness import DIR, KILLS, RANDOM, Cluster, Postgres, Worker, check, chosen, wait

ROWS = 6000
KILLS_PER_ROUND = 6


class Capture:
    """A connector for the schema of the same name. By default, that has a table `t` with one row."""

    def __init__(self, name, options=None, setup="CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t VALUES (1, 'a')"):
        self.name = name
        self.sql(f"CREATE SCHEMA {name}; {setup}")
        self.configure(options or {})

    def configure(self, options):
        plain = {"key.converter.schemas.enable": False, "value.converter.schemas.enable": False, "schema.include.list": self.name}
        worker.put(self.name, source(postgres, self.name, plain | options))

    def sql(self, text):
        postgres.sql(f"SET search_path = {self.name}; {text}")

    def events(self, table="t"):
        """The envelopes, each with its `key`. Tombstones are left out."""
        records = cluster.read(f"{self.name}.{self.name}.{table}")
        return [{"key": parse(record.key()), **parse(record.value())} for record in records if record.value()]

    def wait(self, what, probe):
        return wait(f"{what} of {self.name}", lambda: worker.wait_for(self.name) and probe())

    def expect(self, what, operations, table="t"):
        events = wait(what, lambda: len(found := self.events(table)) >= len(operations) and found)
        check(what, "".join(event["op"] for event in events), operations)
        return events

    def reports(self, what, words, state="FAILED"):
        task = wait(what, lambda: [task for task in worker.tasks(self.name) if words in task.get("trace", "")])[0]
        check(what, (task["state"], postgres.PASSWORD in task["trace"]), (state, False))

    def offset(self):
        return next((found["offset"] for found in worker.call("GET", f"/connectors/{self.name}/offsets")["offsets"]), {})

    def slot(self, expression):
        return postgres.sql(f"SELECT {expression} FROM pg_replication_slots WHERE slot_name = '{self.name}'")[0][0]

    def streaming(self):
        self.wait("the stream", lambda: is_streaming(postgres, self.name) and (offset := self.offset()) and "snapshot" not in offset)
        return self

    @contextlib.contextmanager
    def stopped(self):
        worker.call("PUT", f"/connectors/{self.name}/stop")
        wait("the task to stop", lambda: not worker.tasks(self.name) and not is_streaming(postgres, self.name))
        yield
        worker.call("PUT", f"/connectors/{self.name}/resume")


def slow_link():
    """A port that leads to PostgreSQL at 800 kB/s, so that a snapshot lasts on any machine."""
    listener = socket.create_server(("127.0.0.1", 0))

    def pump(reader, writer):
        with contextlib.suppress(OSError):
            while data := reader.recv(16384):
                writer.sendall(data)
                time.sleep(len(data) / 800_000)
        with writer, contextlib.suppress(OSError):
            writer.shutdown(socket.SHUT_RDWR)

    def accept():
        while client := listener.accept()[0]:
            try:
                server = socket.create_connection(("127.0.0.1", postgres.port))
            except OSError:
                client.close()
                continue
            for pair in ((client, server), (server, client)):
                threading.Thread(target=pump, args=pair, daemon=True).start()

    threading.Thread(target=accept, daemon=True).start()
    return listener.getsockname()[1]


def write(schema, dice, stop):
    """Every update adds 1 to the version of its row, so a lost or repeated event shows."""
    while not stop.wait(0.1):
        with contextlib.suppress(psycopg.OperationalError), postgres.connect() as connection:
            while not stop.wait(0.02):
                with contextlib.suppress(psycopg.errors.UniqueViolation), connection.transaction(force_rollback=dice.random() < 0.1):
                    for table in (f"{schema}.{name}" for name in "abc"):
                        key, other, tag = dice.randrange(ROWS), dice.randrange(2 * ROWS), dice.choice("aBcD")
                        statements = [
                            f"INSERT INTO {table} VALUES ('{tag}''', {other}, 0) ON CONFLICT DO NOTHING",
                            f"UPDATE {table} SET version = version + 1, pad = NULL WHERE id BETWEEN {key} AND {key + 3}",
                            f"UPDATE {table} SET version = version + 1, tag = '{tag}''', id = {other} WHERE id = {key}",
                            f"DELETE FROM {table} WHERE id = {key}",
                        ]
                        connection.execute(dice.choice(statements))


def replay(events):
    rows = {}
    for event in events:
        key = event["key"]["tag"], event["key"]["id"]
        version = rows.pop(key, None)
        assert (version is None) == (event["op"] in "rc"), (version, event)
        if event["after"]:
            rows[key] = event["after"]["version"]
            assert version is None or rows[key] == version + 1, (version, event)
    return {(*key, version) for key, version in rows.items()}


def kill_round(name, victims, is_widened):
    """If `is_widened`, the connector already streams `b` when it gets the tables `a` and `c`."""
    # The collation sorts a, B, c, D, unlike the bytes.
    table = """CREATE TABLE {0} (tag text COLLATE "en-x-icu", id int, version int, pad text, PRIMARY KEY (tag, id)); CREATE INDEX ON {0} (id);
        INSERT INTO {0} SELECT substr('aBcD', n % 4 + 1, 1) || '''', n, 0, repeat('x', 300) FROM generate_series(1, {1}) n;"""
    setup = "".join(table.format(each, ROWS) for each in "abc") + "CREATE TABLE done (id int PRIMARY KEY)"
    slow, stop, in_snapshot = {"database.port": slow_link()}, threading.Event(), 0
    capture = Capture(name, {"table.exclude.list": f"{name}.[ac]"} if is_widened else slow, setup)
    with ThreadPoolExecutor() as pool, contextlib.ExitStack() as cleanup:
        cleanup.callback(stop.set)
        writers = [pool.submit(write, name, random.Random(RANDOM.random()), stop) for _ in range(2)]
        if is_widened:
            capture.streaming().configure(slow)
            capture.wait("the second snapshot", lambda: "snapshot_only" in capture.offset())
        for number, victim in enumerate(victims, 1):
            if 3 * number > 2 * len(victims):
                capture.streaming().sql("LOCK b; UPDATE b SET version = version + 1")
            before = capture.offset()
            capture.wait("progress", lambda: capture.offset() != before)
            time.sleep(RANDOM.choice([0, RANDOM.random()]))
            in_snapshot += "snapshot" in capture.offset()
            victim.restart()
        capture.streaming()
    for writer in writers:
        writer.result()
    capture.sql("INSERT INTO done VALUES (1)")
    capture.wait("the last event", lambda: capture.events("done"))
    wrong = [replay(capture.events(each)) ^ set(postgres.sql(f"SELECT tag, id, version FROM {name}.{each}")) for each in "abc"]
    check(f"events replay exactly after {len(victims)} kills, {in_snapshot} of them in the snapshot", wrong, [set()] * 3)


def kills():
    victims = itertools.chain.from_iterable(RANDOM.sample([worker, cluster, postgres], 3) for _ in itertools.count())
    for number, done in enumerate(range(0, KILLS, KILLS_PER_ROUND)):
        kill_round(f"kills{done}", list(itertools.islice(victims, min(KILLS_PER_ROUND, KILLS - done))), is_widened=number % 2 == 1)
        clean_up()


def keyless_snapshot():
    setup = "CREATE TABLE t AS SELECT n, repeat('x', 3000) pad FROM generate_series(1, 1200) n"
    capture = Capture("keyless", {"database.port": slow_link(), "skipped.operations": "none", "replica.identity.autoset.values": ".*:FULL"}, setup)
    capture.wait("the first rows", capture.events)
    with capture.stopped():
        copied = len(capture.events())
        check("a snapshot commits as it goes", 0 < copied < 1200)
        capture.sql("DELETE FROM t WHERE n = 1")
        capture.configure({"skipped.operations": "none"})
    capture.expect("a table without a key is truncated and copied again", "r" * copied + "dt" + "r" * 1199)
    capture.reports("and the status says so", "came twice", "RUNNING")


def locked_table():
    setup = """CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t SELECT generate_series(1, 3600), repeat('x', 3000);
        CREATE PUBLICATION locked FOR TABLE t WHERE (id > 0)"""
    capture = Capture("locked", {"database.port": slow_link()}, setup)
    capture.wait("the first rows", capture.offset)
    capture.sql("SET lock_timeout = '2min'; ALTER TABLE t ALTER v TYPE varchar(4000); DELETE FROM t WHERE id = 1")
    events = wait("the rest of the copy", lambda: len(found := capture.events()) > 3600 and found)
    copied = [event["after"]["id"] for event in events if event["op"] == "r"]
    check("the snapshot gives way to ALTER TABLE, and copies each row once", copied, list(range(1, 3601)))
    check("the delete arrives too", [event["before"]["id"] for event in events if event["op"] != "r"], [1])


def new_timeline():
    capture = Capture("promoted").streaming()
    with capture.stopped():
        capture.sql("DELETE FROM t")
        (postgres.data / "standby.signal").touch(0o666)
        postgres.restart()
        postgres.sql("SELECT pg_promote()")
    capture.expect("a promoted server with the same history continues", "rd")
    check("on its new timeline", capture.offset()["timeline"], 2)


def publications():
    setup = "CREATE TABLE t AS SELECT 1 n; CREATE TABLE other AS SELECT 1 n"
    for name, options in {"listed": {"table.include.list": "listed.t"}, "everything": {"publication.autocreate.mode": "all_tables"}}.items():
        capture = Capture(name, options, setup)
        capture.reports(f"{name}: a table without a replica identity isn't published", "REPLICA IDENTITY FULL")
        capture.sql("UPDATE t SET n = 2; ALTER TABLE t REPLICA IDENTITY FULL")
    capture.configure({"table.include.list": "everything.t"})
    wait("the snapshot", capture.events)
    capture.sql("UPDATE other SET n = 3; UPDATE t SET n = 3")
    capture.expect("an uncaptured table without a key can still be updated", "ru")
    Capture("typo", {"table.include.list": "t"}).reports("a list that matches nothing", "no table matches")
    Capture("badkey", {"message.key.columns": "badkey.t:v"}).reports("a key that deletes would lack", "key column v")

    setup = "CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t VALUES (1), (2); CREATE PUBLICATION part FOR TABLE t (id) WHERE (id > 1)"
    events = Capture("part", {"publication.autocreate.mode": "disabled"}, setup).expect("the snapshot follows a row filter", "r")
    check("and a column list", events[0]["after"], {"id": 2})
    setup = "CREATE TABLE t (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE rest PARTITION OF t DEFAULT; INSERT INTO t VALUES (1)"
    for name, table in (("root", "t"), ("leaves", "rest")):
        capture = Capture(name, {"publish.via.partition.root": name == "root"}, setup).streaming()
        capture.sql("UPDATE t SET id = 9")
        capture.expect(f"a partitioned table by its {name}", "rdc", table)


def schema_changes():
    capture = Capture("altered").streaming()
    with capture.stopped():
        capture.sql("""INSERT INTO t VALUES (2, NULL); UPDATE t SET v = '5' WHERE id = 2; DELETE FROM t WHERE id = 1;
            ALTER TABLE t ALTER v SET NOT NULL, ALTER v TYPE int USING v::int, ADD w int, ADD g int GENERATED ALWAYS AS (id) STORED;
            ALTER TABLE t RENAME id TO n; INSERT INTO t VALUES (3, 6, 7)""")
    events = capture.expect("changes from before and after ALTER TABLE", "rcudc")
    expected = [({"id": 2}, {"id": 2, "v": None}), ({"n": 3}, {"n": 3, "v": 6, "w": 7})]
    check("have the columns of their time", [(event["key"], event["after"]) for event in events[1::3]], expected)
    capture.sql("ALTER TABLE t DROP w; DELETE FROM t WHERE n = 3; DROP TABLE t")
    check("with its key", capture.expect("the last change of a dropped table arrives", "rcudcd")[-1]["key"], {"n": 3})
    capture.reports("the status names the dropped table", "altered.t: dropped", "RUNNING")


def new_tables():
    postgres.sql(f"CREATE USER app REPLICATION PASSWORD '{postgres.PASSWORD}'")
    postgres.sql(f"GRANT CREATE ON DATABASE {postgres.sql('SELECT current_database()')[0][0]} TO app")
    create = "CREATE TABLE {0} (id int PRIMARY KEY); INSERT INTO {0} VALUES (1);".format
    capture = Capture("grown", {"database.user": "app"}, f"GRANT ALL ON SCHEMA grown TO app; SET LOCAL ROLE app; {create('t')}")
    bare = Capture("bare", {"snapshot.mode": "no_data"})
    bare.streaming().sql(create("new"))
    capture.streaming().sql(f"{create('alien')} SET LOCAL ROLE app; {create('new')} CREATE TABLE keyless AS SELECT 1 id; UPDATE t SET id = 1")
    capture.expect("a new table is copied", "r", "new")
    capture.reports("the status names one without a key", "grown.keyless: not captured, because a replica identity", "RUNNING")
    capture.reports("and one of another user", "grown.alien: not captured, because database.user", "RUNNING")
    with capture.stopped():
        capture.sql("UPDATE keyless SET id = 2; DELETE FROM new; DELETE FROM t")
    capture.expect("they don't stop a restart", "rd", "new")
    capture.sql("ALTER TABLE keyless ADD PRIMARY KEY (id); ALTER TABLE alien OWNER TO app")
    for table in ("keyless", "alien"):
        capture.expect(f"{table}: the remedy works", "r", table)
    capture.expect("the first table isn't copied again", "rud")
    bare.reports("no_data copies no new table", "bare.new: captured without earlier rows", "RUNNING")
    check("the summary calls that a warning", worker.call("GET", f"/connectors/{bare.name}/summary")["tasks"][0].get("is_warning"))
    bare.streaming().sql("DELETE FROM new")
    bare.expect("but streams it", "d", "new")
    with postgres.connect() as connection, connection.transaction():
        connection.execute("INSERT INTO grown.t VALUES (2)")
        capture.sql(create("late"))
        capture.wait("a look at the tables", lambda: "grown.late" in worker.tasks("grown")[0].get("trace", ""))
        capture.sql("ALTER TABLE late OWNER TO app")
        capture.reports("a long transaction postpones a new table", "grown.late: not captured until", "RUNNING")
        capture.sql("INSERT INTO t VALUES (3)")
        capture.expect("while the others flow", "rudc")
    capture.expect("until it ends", "r", "late")


def quiet_database():
    capture = Capture("quiet").streaming()
    postgres.sql("CREATE TABLE noise AS SELECT generate_series(1, 50000)")
    [(end,)] = postgres.sql("SELECT pg_current_wal_lsn()::text")
    check("the slot advances while only other tables change", capture.wait("the slot", lambda: capture.slot(f"confirmed_flush_lsn >= '{end}'")))
    capture.configure({"slot.warning.bytes": 1, "heartbeat.interval.ms": 500, "heartbeat.action.query": "DELETE FROM quiet.t"})
    capture.reports("a warning about the size of the slot", "MiB of WAL", "RUNNING")
    capture.expect("a heartbeat runs its query", "rd")
    subprocess.run([postgres.programs / "pg_ctl", "stop", "-sW", "-m", "fast", "-D", postgres.data], user=postgres.user, cwd=DIR, check=True)
    check("the connector lets PostgreSQL shut down", postgres.process.wait(30), 0)
    capture.reports("and retries", "PostgreSQL", "RUNNING")
    postgres.start()


def gaps():
    drop = "SELECT pg_drop_replication_slot('{0}')"
    cases = {
        "invalid": ("removed its WAL", [
            "ALTER SYSTEM SET max_slot_wal_keep_size = 0", "SELECT pg_reload_conf()", *["SELECT pg_switch_wal()", "CHECKPOINT"] * 3,
            "ALTER SYSTEM RESET max_slot_wal_keep_size", "SELECT pg_reload_conf()",
        ]),
        "dropped": ("slot dropped: it doesn't exist", [drop]),
        "recreated": ("created again", [drop, "SELECT pg_create_logical_replication_slot('{0}', 'pgoutput')"]),
        "unpublished": ("publication unpublished was dropped", ["DROP PUBLICATION {0}", "UPDATE {0}.t SET v = 'b'"]),
    }  # fmt: skip
    for name, (words, statements) in cases.items():
        capture = Capture(name).streaming()
        with capture.stopped():
            for statement in statements:
                postgres.sql(statement.format(name))
        capture.reports(f"{name}: the task fails", words)
        with capture.stopped():
            worker.call("DELETE", f"/connectors/{name}/offsets")
        capture.streaming().sql("DELETE FROM t")
        capture.expect(f"{name}: the remedy works", "rrd")
    other = Postgres()
    other.sql(f"CREATE SCHEMA {name}; CREATE TABLE {name}.t (id int PRIMARY KEY); INSERT INTO {name}.t VALUES (1)")
    capture.configure({"database.port": other.port})
    capture.reports("another server is refused", "another server")
    capture.configure({"database.port": other.port, "snapshot.mode": "when_needed"})
    capture.expect("when_needed copies again", "rrdr")
    other.kill()


def snapshot_modes():
    no_data, always, only = (Capture(mode, {"snapshot.mode": mode}) for mode in ("no_data", "always", "initial_only"))
    for capture, operations in ((no_data, "u"), (always, "rur")):
        with capture.streaming().stopped():
            capture.sql("UPDATE t SET v = 'b'")
        capture.expect(f"snapshot.mode={capture.name}", operations)
    only.expect("snapshot.mode=initial_only", "r")
    check("leaves no slot", only.wait("the end", lambda: not postgres.sql("SELECT 1 FROM pg_replication_slots WHERE slot_name LIKE '%snapshot%'")))


def logins():
    Capture("password", {"database.password": postgres.PASSWORD + "!"}).reports("a wrong password", "database.password")
    Capture("nodb", {"database.dbname": "nodb"}).reports("a wrong database", "database.dbname")
    Capture("notls", {"database.sslmode": "require"}).reports("require refuses a server without TLS", "TLS", "RUNNING")
    certificate, key, rules = (postgres.data / name for name in ("server.crt", "server.key", "pg_hba.conf"))
    request = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=db -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE"
    subprocess.run([*request.split(), "-keyout", key, "-out", certificate], user=postgres.user, check=True, capture_output=True)
    rules.write_text("hostssl all legacy all md5\n" + rules.read_text())
    postgres.sql(f"SET password_encryption = md5; CREATE USER legacy REPLICATION IN ROLE pg_read_all_data PASSWORD '{postgres.PASSWORD}'")
    postgres.sql("ALTER SYSTEM SET ssl = on")
    postgres.sql("SELECT pg_reload_conf()")
    verify = {"database.sslmode": "verify-full", "database.sslrootcert": shutil.copy(certificate, DIR)}
    capture = Capture("tls", {**verify, "database.user": "legacy"})
    capture.reports("a user who may not publish", "must own them")
    with capture.stopped():
        capture.sql("CREATE PUBLICATION tls FOR TABLE t")
    wait("the stream", lambda: is_streaming(postgres, "tls"))
    capture.expect("verify-full, with an MD5 password and few privileges", "r")
    Capture("host", {**verify, "database.hostname": "localhost"}).reports("a certificate of another host", "not valid for name", "RUNNING")
    Capture("issuer", {"database.sslmode": "verify-ca"}).reports("an unknown issuer", "UnknownIssuer", "RUNNING")
    # With the same spelling of the host, the API would refuse it.
    Capture("second", {"slot.name": "tls", "database.hostname": "localhost"}).reports("a slot in use", "own slot.name", "RUNNING")


def huge_transaction():
    capture = Capture("huge", {"column.exclude.list": "huge.t.v"}).streaming()
    peak = lambda: int(Path(f"/proc/{worker.process.pid}/status").read_text().split("VmHWM:")[1].split()[0]) >> 10
    before = peak()
    capture.sql("INSERT INTO t SELECT generate_series(2, 301), repeat('x', 1 << 20)")
    capture.expect("a transaction of 300 MiB", "r" + "c" * 300)
    check(f"takes {peak() - before} MiB of memory", peak() - before < 60)


def clean_up():
    for name in worker.call("GET", "/connectors"):
        worker.delete(name)
    wait("all sessions to end", lambda: not postgres.sql("SELECT 1 FROM pg_stat_activity WHERE application_name = 'mainstem'"))
    postgres.sql("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots")


cluster, postgres = Cluster(), Postgres()
worker = Worker(cluster)
SCENARIOS = [
    huge_transaction, publications, schema_changes, new_tables, quiet_database, gaps, new_timeline, snapshot_modes, keyless_snapshot, locked_table,
    kills, logins,
]  # fmt: skip
BY_NAME = {scenario.__name__: scenario for scenario in SCENARIOS}
for part in chosen(list(BY_NAME)):
    BY_NAME[part]()
    clean_up()
