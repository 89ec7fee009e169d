"""A copy equals its table, or the status says why not. Seeded schedules of DDL and writes run on PostgreSQL 18 and the installed version.

The JDBC sink writes the copies, half of them through PgBouncer. A warning excuses a difference only if it names the table and the cause. A table
that met only harmless actions must be equal, without a warning. In the end each schedule follows the status's advice, and then nothing is excused.

ROUNDS repeats all this with further schedules, and PATIENCE limits each wait, in seconds. Arguments name the scenarios to run.
"""

import contextlib
import itertools
import os
import random
import re
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import psycopg
from capture import JSON, source
from harness import RANDOM, Cluster, Postgres, Worker, check, run_chosen, wait
from servers import initdb_18, pooler

PATIENCE = int(os.environ.get("PATIENCE", "180"))
COLUMNS = "id int, v text, n int"
# In all statements, `@` is a table's name. Names that start with `x_` aren't captured. Random writes spare the rows of `FILL`.
FILL = "INSERT INTO @ (id, v, n) SELECT id, 'first', id FROM unnest('{1,2,3,101,102}'::int[]) id;"
PLAIN = f"CREATE TABLE @ ({COLUMNS}, PRIMARY KEY (id));"
LEAVES = "CREATE TABLE x_@_a PARTITION OF @ FOR VALUES FROM (0) TO (100); CREATE TABLE x_@_b PARTITION OF @ FOR VALUES FROM (100) TO (200);"
PARTED = f"CREATE TABLE @ ({COLUMNS}, PRIMARY KEY (id)) PARTITION BY RANGE (id); {LEAVES}"
KEYED_LEAVES = f"CREATE TABLE @ ({COLUMNS}) PARTITION BY RANGE (id); {LEAVES} ALTER TABLE x_@_a ADD PRIMARY KEY (id); ALTER TABLE x_@_b ADD PRIMARY KEY (id);"
FULL = "ALTER TABLE @ REPLICA IDENTITY FULL;"
THIRD = "FOR VALUES FROM (200) TO (300);"
LOOSE = "CREATE TABLE x_@_c (LIKE @ INCLUDING ALL);"
SHADOW = f"CREATE TABLE x_@_new ({COLUMNS}, PRIMARY KEY (id)); INSERT INTO x_@_new VALUES (2, 'new'), (4, 'new');"
GENERATED = "ALTER TABLE @ ADD g int GENERATED ALWAYS AS (id * 2) STORED;"
NOISE = ["ANALYZE @", "CREATE INDEX ON @ (id)", "GRANT SELECT ON @ TO PUBLIC", "COMMENT ON TABLE @ IS 'noise'", "REINDEX TABLE @"]
AGAIN = "without a truncate event|was replaced|out of the capture"


@dataclass(frozen=True)
class Action:
    """`|` separates transactions. `cause` is a pattern for the only warning that excuses a difference."""

    setup: str
    sql: str
    cause: str = ""
    # The kinds of schedule in which the copy must end equal all the same.
    heals: tuple = ()
    needs: tuple = ("default", "strict", "all_tables", "schema")


LISTED, TRUNCATING = ("default", "strict"), ("strict", "all_tables", "schema")
ACTIONS = {
    "writes": Action(PLAIN, "UPDATE @ SET id = id + 3 WHERE id < 4"),
    "full identity": Action(PLAIN, FULL + "| DELETE FROM @ WHERE id = 1"),
    "vacuum full": Action(PLAIN, "VACUUM FULL @"),
    "new column": Action(PLAIN, "ALTER TABLE @ ADD w int | UPDATE @ SET w = 1 WHERE id = 1"),
    "new default": Action(PLAIN, "ALTER TABLE @ ALTER n SET DEFAULT 7"),
    "dropped column": Action(PLAIN + "ALTER TABLE @ ADD w int;", "ALTER TABLE @ DROP w"),
    "new partition": Action(PARTED, f"CREATE TABLE x_@_c PARTITION OF @ {THIRD} INSERT INTO @ VALUES (201)"),
    "empty partition attached": Action(PARTED, f"{LOOSE} ALTER TABLE @ ATTACH PARTITION x_@_c {THIRD}"),
    "row moves between partitions": Action(PARTED, "UPDATE @ SET id = 104 WHERE id = 1"),
    "truncate": Action(PLAIN, "TRUNCATE @", "truncated without an event", TRUNCATING),
    "truncate root": Action(PARTED, "TRUNCATE @", "truncated without an event", TRUNCATING),
    "truncate partition": Action(PARTED, "TRUNCATE x_@_b", "truncated or rewritten"),
    "attach": Action(PARTED, f"{LOOSE} INSERT INTO x_@_c VALUES (201) | ALTER TABLE @ ATTACH PARTITION x_@_c {THIRD}", "was attached"),
    "fill and attach": Action(PARTED, f"{LOOSE} INSERT INTO x_@_c VALUES (201); ALTER TABLE @ ATTACH PARTITION x_@_c {THIRD}", "was attached"),
    "detach": Action(PARTED, "ALTER TABLE @ DETACH PARTITION x_@_b", "detached or dropped"),
    "drop partition": Action(PARTED, "DROP TABLE x_@_b", "detached or dropped"),
    "brief partition": Action(PARTED, f"CREATE TABLE x_@_c PARTITION OF @ {THIRD} INSERT INTO @ VALUES (201); DROP TABLE x_@_c", "detached or dropped"),
    "detach and attach": Action(
        PARTED,
        "ALTER TABLE @ DETACH PARTITION x_@_b; DELETE FROM x_@_b; ALTER TABLE @ ATTACH PARTITION x_@_b FOR VALUES FROM (100) TO (200)",
        "detached or dropped",
    ),
    "unlogged partition": Action(PARTED, f"CREATE UNLOGGED TABLE x_@_c PARTITION OF @ {THIRD} INSERT INTO @ VALUES (201)", "unlogged or foreign"),
    "keys only in partitions": Action(KEYED_LEAVES, "DELETE FROM @ WHERE id = 1", "lack the key"),
    "other identity in a partition": Action(
        PARTED + "ALTER TABLE x_@_b ADD UNIQUE (n), ALTER n SET NOT NULL;",
        "ALTER TABLE x_@_b REPLICA IDENTITY USING INDEX x_@_b_n_key | DELETE FROM @ WHERE id = 101",
        "lack the key",
    ),
    "swap": Action(PLAIN, f"{SHADOW} DROP TABLE @; ALTER TABLE x_@_new RENAME TO @", AGAIN, ("strict",)),
    "swap and keep": Action(PLAIN, f"{SHADOW} | ALTER TABLE @ RENAME TO x_@_old; ALTER TABLE x_@_new RENAME TO @", AGAIN, ("strict",)),
    "create again": Action(PLAIN, f"DROP TABLE @; {PLAIN}", AGAIN, ("strict",)),
    "rename and back": Action(PLAIN, "ALTER TABLE @ RENAME TO x_@; DELETE FROM x_@ WHERE id = 1; ALTER TABLE x_@ RENAME TO @", "another name"),
    "unpublish": Action(PLAIN, "ALTER PUBLICATION ? DROP TABLE @ | DELETE FROM @ WHERE id = 1", AGAIN, ("strict",), LISTED),
    "unpublish and back": Action(PLAIN, "ALTER PUBLICATION ? DROP TABLE @; DELETE FROM @ WHERE id = 1; ALTER PUBLICATION ? ADD TABLE @", AGAIN, (), LISTED),
    "other schema and back": Action(
        PLAIN, "ALTER TABLE @ SET SCHEMA away; DELETE FROM away.@ WHERE id = 1; ALTER TABLE away.@ SET SCHEMA public", AGAIN + "|another name"
    ),
    "unlogged": Action(PLAIN.replace("TABLE", "UNLOGGED TABLE"), "DELETE FROM @ WHERE id = 1", "is unlogged"),
    "set logged": Action(PLAIN.replace("TABLE", "UNLOGGED TABLE"), "ALTER TABLE @ SET LOGGED", "rows before its capture", LISTED),
    "briefly unlogged": Action(
        PLAIN,
        "ALTER TABLE @ SET UNLOGGED; DELETE FROM @ WHERE id = 1; ALTER TABLE @ SET LOGGED",
        "truncated or rewritten",
        needs=("all_tables", "schema"),
    ),
    "deferrable key": Action(PLAIN.replace("(id)", "(id) DEFERRABLE") + FULL, "UPDATE @ SET id = id + 1 WHERE id < 4", "is deferrable"),
    "briefly deferrable": Action(
        PLAIN + FULL,
        "ALTER TABLE @ DROP CONSTRAINT @_pkey; UPDATE @ SET id = id + 1 WHERE id < 4; ALTER TABLE @ ADD PRIMARY KEY (id)",
        "key was changed",
    ),
    "other key": Action(PLAIN, "ALTER TABLE @ DROP CONSTRAINT @_pkey, ADD PRIMARY KEY (id, n) | INSERT INTO @ VALUES (1, 'twin', 0)", "key was changed"),
    "filled column": Action(PLAIN, "ALTER TABLE @ ADD w int DEFAULT 7", "a column was"),
    "filled column in partitions": Action(PARTED, "ALTER TABLE @ ADD w int DEFAULT 7", "a column was"),
    "serial column": Action(PLAIN, "ALTER TABLE @ ADD w serial", "a column was"),
    "converted column": Action(PLAIN, "ALTER TABLE @ ALTER n TYPE int USING -n", "a column was"),
    "renamed column": Action(PLAIN + "ALTER TABLE @ ADD w int DEFAULT 7;", "ALTER TABLE @ RENAME w TO u", "a column was"),
    "column again": Action(PLAIN, "ALTER TABLE @ DROP v; ALTER TABLE @ ADD v text", "a column was"),
    "renamed label": Action(
        PLAIN + "CREATE TYPE e_@ AS ENUM ('a'); ALTER TABLE @ ADD w e_@ DEFAULT 'a';", "ALTER TYPE e_@ RENAME VALUE 'a' TO 'b'", "label of an enum"
    ),
    # Only the schedules of the kind `schema` on version 18 publish it.
    "generated column": Action(PLAIN + GENERATED, "UPDATE @ SET id = 4 WHERE id = 1", needs=("schema",)),
}
OMIT, RESTORE = "ALTER PUBLICATION ? SET (publish = 'insert, update');", "ALTER PUBLICATION ? SET (publish = 'insert, update, delete, truncate');"
# These may fail the task, or affect all its tables. So each gets a schedule of its own.
SWEEPING = {
    "deletes left out": Action(PLAIN, OMIT + "| DELETE FROM @ WHERE id = 1", "has left out"),
    "deletes briefly left out": Action(PLAIN, f"{OMIT} DELETE FROM @ WHERE id = 1; {RESTORE}", "publication was altered"),
    "publication created again": Action(
        PLAIN, "DROP PUBLICATION ?; DELETE FROM @ WHERE id = 1; CREATE PUBLICATION ? FOR TABLE @, done", "was dropped|does not exist", needs=LISTED
    ),
    "generated key": Action(
        PLAIN.replace("n int", "n int, g int GENERATED ALWAYS AS (id) STORED").replace("(id));", "(n, g));"),
        "INSERT INTO @ (id, n) VALUES (4, 1)",
        "generated column",
        needs=("default", "strict", "all_tables"),
    ),
    "one topic": Action(PLAIN, 'CREATE TABLE "@ 0" (LIKE @ INCLUDING ALL); INSERT INTO "@ 0" VALUES (1); ALTER TABLE "@ 0" RENAME TO "#"', "share the topic"),
}
OPTIONS = {
    "default": {},
    "strict": {"skipped.operations": "none"},
    "all_tables": {"skipped.operations": "none", "publication.autocreate.mode": "all_tables"},
    "schema": {"skipped.operations": "none", "publication.autocreate.mode": "disabled"},
}
# Removes every lasting cause, as the warnings advise.
CURE = """DO $$ DECLARE t regclass; k name; BEGIN
    FOR t IN SELECT oid FROM pg_class WHERE relname ~ '^t ' AND relkind = 'r' LOOP EXECUTE format('DROP TABLE %s', t); END LOOP;
    FOR t IN SELECT oid FROM pg_class WHERE relkind = 'r' AND relpersistence = 'u' LOOP EXECUTE format('ALTER TABLE %s SET LOGGED', t); END LOOP;
    FOR t, k IN SELECT conrelid, conname FROM pg_constraint WHERE contype = 'p' AND conparentid = 0 AND connamespace = 'public'::regnamespace
        LOOP EXECUTE format('ALTER TABLE %s DROP CONSTRAINT %I', t, k); END LOOP;
    FOR t IN SELECT oid FROM pg_class WHERE relnamespace = 'public'::regnamespace AND relkind IN ('r', 'p') ORDER BY relispartition LOOP
        EXECUTE format('ALTER TABLE %s REPLICA IDENTITY DEFAULT', t); END LOOP;
    FOR t IN SELECT oid FROM pg_class WHERE relnamespace = 'public'::regnamespace AND relkind IN ('r', 'p') AND NOT relispartition LOOP
        EXECUTE format('CREATE TEMP TABLE kept AS SELECT DISTINCT ON (id) * FROM %s; TRUNCATE %1$s; ALTER TABLE %1$s ADD PRIMARY KEY (id)', t);
        EXECUTE format('INSERT INTO %s (%s) SELECT %2$s FROM kept; DROP TABLE kept', t,
            (SELECT string_agg(attname, ',') FROM pg_attribute WHERE attrelid = t AND attnum > 0 AND NOT attisdropped AND attgenerated = ''));
    END LOOP;
END $$"""
NUMBERS = itertools.count()


def sink(name, port, topic, options=None):
    config = {
        "connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector",
        "connection.url": f"jdbc:postgresql://127.0.0.1:{port}/postgres",
        "connection.user": "postgres",
        "connection.password": Postgres.PASSWORD,
        "topics": topic,
        "table.name.format": name,
        "insert.mode": "upsert",
        "auto.create": True,
        "auto.evolve": True,
        "key.converter": JSON,
        "value.converter": JSON,
        "value.converter.replace.null.with.default": False,
    }
    worker.put(name, config | (options or {"pk.mode": "record_key", "delete.enabled": True, "truncate.enabled": True}))


class Schedule:
    """A database with a connector. `plans` has the names of each table's actions."""

    def __init__(self, postgres, kind, plans):
        self.postgres, self.kind, self.name = postgres, kind, f"s{next(NUMBERS)}"
        self.dice = random.Random(RANDOM.random())
        self.plans = {f"t_{number}": plan for number, plan in enumerate(plans)}
        self.sends_generated = kind == "schema" and postgres is newest
        self.copies, self.problems, self.excused = {}, [], 0

    def sql(self, text, table=""):
        text = text.replace("@", table).replace("#", table.replace("_", " ")).replace("?", self.name)
        while True:
            # The connector locks tables while it publishes them. PostgreSQL may end either side.
            with contextlib.suppress(psycopg.errors.DeadlockDetected):
                cursor = self.connection.execute(text)
                return cursor.fetchall() if cursor.description else None

    def status(self):
        tasks = worker.tasks(self.name)
        return any(task["state"] == "FAILED" for task in tasks), "\n".join(task.get("trace", "") for task in tasks)

    def stop(self):
        worker.call("PUT", f"/connectors/{self.name}/stop")
        is_active = f"SELECT 1 FROM pg_replication_slots WHERE slot_name = '{self.name}' AND active"

        def has_stopped():
            return worker.call("GET", f"/connectors/{self.name}/status")["connector"]["state"] == "STOPPED" and not self.postgres.sql(is_active)

        wait(f"{self.name} to stop", has_stopped, PATIENCE, 0.5)

    def start(self, generation):
        """Each generation has new topics and new copies."""
        self.prefix = f"{self.name}{generation}"
        options = {"database.dbname": self.name, "topic.prefix": self.prefix, "publish.via.partition.root": True, "table.exclude.list": r"public\.x_.*,away\..*"}
        worker.put(self.name, source(self.postgres, self.name, options | OPTIONS[self.kind]))
        worker.call("PUT", f"/connectors/{self.name}/resume")
        for table in self.plans:
            self.copies[table] = f"{self.prefix}_{table}"
            sink(self.copies[table], self.dice.choice([self.postgres.port, poolers[self.postgres]]), f"{self.prefix}.public.{table}")
        self.drain()

    def drain(self):
        """Waits until the connector has read all changes so far, or has failed."""
        mark = next(NUMBERS)
        self.sql(f"INSERT INTO done VALUES ({mark})")

        def has_arrived():
            return any(f'"payload":{{"id":{mark}}}'.encode() in (record.key() or b"") for record in cluster.read(f"{self.prefix}.public.done"))

        wait(f"the changes of {self.name}", lambda: self.status()[0] or has_arrived(), PATIENCE, 1)

    def settle(self):
        """Also waits for a look at the catalog. That look finds a table without a key."""
        for table in self.plans:
            self.write(table, f"INSERT INTO @ (id, v, n) VALUES (99, 'last', 99) ON CONFLICT DO NOTHING; UPDATE @ SET v = '{self.prefix}' WHERE id = 99")
        self.drain()
        marker = f"marker_{next(NUMBERS)}"
        self.sql(f"CREATE TABLE {marker} (id int)")
        wait(f"a look of {self.name}", lambda: (status := self.status())[0] or marker in status[1], PATIENCE, 1)
        self.sql(f"DROP TABLE {marker}")

    def write(self, table, statement=None):
        one, other = (self.dice.choice([10, 110]) + self.dice.randrange(6) for _ in range(2))
        statements = [
            f"INSERT INTO @ (id, v, n) VALUES ({one}, 'added', {one})",
            f"INSERT INTO @ (id, v, n) VALUES ({other}, NULL, {other})",
            f"UPDATE @ SET v = 'v{other}' WHERE id = {one}",
            f"UPDATE @ SET id = {other} WHERE id = {one}",
            f"DELETE FROM @ WHERE id = {one}",
        ]
        # A key may be taken, a partition gone, or a replica identity unfit for the publication.
        with contextlib.suppress(psycopg.IntegrityError, psycopg.errors.InvalidColumnReference, psycopg.errors.ObjectNotInPrerequisiteState):
            self.sql(statement or self.dice.choice(statements), table)

    def play(self):
        queues = {table: [part for name in plan for part in ALL[name].sql.split("|")] for table, plan in self.plans.items()}
        turns = [table for table, queue in queues.items() for _ in queue] + ["noise", "restart", "stop"] * 2
        self.dice.shuffle(turns)
        is_stopped = False
        for turn in turns:
            for _ in range(4):
                self.write(self.dice.choice(list(self.plans)))
            if turn in queues:
                # One of several actions may not fit what the others have left.
                with contextlib.suppress(*[psycopg.DatabaseError] * (len(self.plans[turn]) > 1)):
                    self.sql(queues[turn].pop(0), turn)
            elif turn == "noise":
                self.sql(self.dice.choice(NOISE), self.dice.choice(list(self.plans)))
            elif turn == "restart" or is_stopped:
                if not is_stopped:
                    self.drain()
                    self.stop()
                worker.call("PUT", f"/connectors/{self.name}/resume")
                is_stopped = False
                self.drain()
            else:
                self.stop()
                is_stopped = True
        worker.call("PUT", f"/connectors/{self.name}/resume")

    def difference(self, table):
        """The rows that only the table has, and those that only its copy has."""
        test = "true" if self.sends_generated else "attgenerated = ''"
        names = [name for (name,) in self.sql(f"SELECT attname FROM pg_attribute WHERE attrelid = '@'::regclass AND attnum > 0 AND NOT attisdropped AND {test}", table)]
        copied = []
        with contextlib.suppress(psycopg.errors.UndefinedTable):
            copied = self.connection_to_copies.execute(f"SELECT to_jsonb(t) FROM {self.copies[table]} t").fetchall()
        ours, theirs = ({tuple(row.get(name) for name in names) for (row,) in rows} for rows in (self.sql("SELECT to_jsonb(t) FROM @ t", table), copied))
        return ours != theirs and (ours - theirs, theirs - ours)

    def verdict(self, table, status, is_cured):
        """`equal`, `excused`, or what is wrong."""
        (has_failed, trace), plan = status, self.plans[table]
        causes = [ALL[name].cause for name in plan if ALL[name].cause and self.kind not in ALL[name].heals]
        # Harmless actions can together look like a harmful one. Several harmful ones can hide each other.
        cause = "" if is_cured else "copies may differ|not captured" if len(plan) > 1 else "|".join(causes)
        lines = [line for line in trace.splitlines() if re.search(rf"public\.{table}\b", line) or has_failed]
        if has_failed and plan[0] not in SWEEPING:
            return f"the task failed: {trace}"
        if cause and any(re.search(cause, line) for line in lines):
            return "excused"
        if difference := self.difference(table):
            return f"{difference} differ. The status has {lines}, and the sink's has {worker.tasks(self.copies[table])}"
        return f"a needless warning: {lines}" if lines else "equal"

    def judge(self, is_cured):
        self.settle()
        verdicts = {}

        def is_right():
            status = self.status()
            verdicts.update({table: self.verdict(table, status, is_cured) for table in self.plans})
            return set(verdicts.values()) <= {"equal", "excused"}

        with contextlib.suppress(TimeoutError):
            wait("the copies", is_right, PATIENCE, 1)
        for table, verdict in verdicts.items():
            if verdict not in ("equal", "excused"):
                when = "after the repair" if is_cured else "at the end"
                self.problems.append(f"{self.name} ({self.kind}, {'18' if self.postgres is newest else 'installed'}) {table} {self.plans[table]} {when}: {verdict}")
                print(self.problems[-1], flush=True)
        self.excused += list(verdicts.values()).count("excused")
        for copy in self.copies.values():
            worker.delete(copy)
        self.stop()

    def run(self):
        self.postgres.sql(f"CREATE DATABASE {self.name}")
        with self.postgres.connect(self.name) as self.connection, self.postgres.connect() as self.connection_to_copies:
            self.connection.prepare_threshold = self.connection_to_copies.prepare_threshold = None
            self.sql("CREATE SCHEMA away; CREATE TABLE done (id int PRIMARY KEY)")
            for table, plan in self.plans.items():
                self.sql(ALL[plan[0]].setup + FILL, table)
            if self.kind == "schema":
                generated = ", publish_generated_columns = stored" * self.sends_generated
                self.sql(f"CREATE PUBLICATION ? FOR TABLES IN SCHEMA public WITH (publish_via_partition_root{generated})")
            self.start("a")
            self.play()
            self.judge(is_cured=False)
            self.sql(CURE)
            if self.sql("SELECT 1 FROM pg_publication"):
                self.sql(RESTORE)
            worker.call("DELETE", f"/connectors/{self.name}/offsets")
            self.start("b")
            self.judge(is_cured=True)
        worker.delete(self.name)
        drop = f"SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = '{self.name}' AND NOT active"
        wait("a free slot", lambda: self.postgres.sql(drop), PATIENCE, 0.5)
        return self


def deal(postgres):
    """Gives each action to one table. Further tables get several."""
    plans = {kind: [] for kind in OPTIONS}
    for name, action in ACTIONS.items():
        plans[RANDOM.choice(action.needs)].append([name])
    for kind, tables in plans.items():
        for setup in (PLAIN, PARTED):
            names = [name for name, action in ACTIONS.items() if action.setup.startswith(setup) and kind in action.needs]
            tables.append(RANDOM.sample(names, 3))
        RANDOM.shuffle(tables)
        # A warning names at most ten tables.
        for start in range(0, len(tables), 10):
            yield Schedule(postgres, kind, tables[start : start + 10])
    for name, action in SWEEPING.items():
        yield Schedule(postgres, RANDOM.choice(action.needs), [[name]])


def schedules():
    dealt = [schedule for _ in range(int(os.environ.get("ROUNDS", "1"))) for postgres in (newest, installed) for schedule in deal(postgres)]
    with ThreadPoolExecutor(12) as pool:
        done = list(pool.map(Schedule.run, dealt))
    tables, excused = sum(len(schedule.plans) for schedule in done), sum(schedule.excused for schedule in done)
    problems = [problem for schedule in done for problem in schedule.problems]
    check(f"{len(done)} schedules: of {tables} copies, {excused} have their warning and the others are equal. All are equal after the repair", problems, [])


def capture(postgres, name, setup, options=None):
    postgres.sql(f"CREATE DATABASE {name}")
    postgres.sql(f"{(PLAIN + FILL).replace('@', 't')} {setup}", name)
    worker.put(name, source(postgres, name, {"database.dbname": name} | (options or {})))


def sink_key():
    capture(installed, "rekeyed", FULL.replace("@", "t"))
    sink("by_n", poolers[installed], "rekeyed.public.t", {"pk.mode": "record_value", "pk.fields": "n"})
    wait("the snapshot", lambda: cluster.read("rekeyed.public.t"))
    installed.sql("UPDATE t SET n = -n WHERE id < 3; UPDATE t SET n = 1 WHERE id = 3; INSERT INTO t VALUES (99, 'last', 99)", "rekeyed")
    wait("the last row", lambda: installed.sql("SELECT to_regclass('by_n')")[0][0] and installed.sql("SELECT 1 FROM by_n WHERE id = 99"))
    check("the sink follows a change of its own key", installed.sql("TABLE by_n ORDER BY id"), installed.sql("TABLE t ORDER BY id", "rekeyed"))


def pooled_source():
    worker.put("pooled", source(installed, "pooled", {"database.port": poolers[installed]}))
    check("a source behind a pooler fails, and names the option", "database.port" in worker.wait_for("pooled", "FAILED")[0]["trace"])


def transaction_timeout():
    heartbeat = {"heartbeat.interval.ms": 100, "heartbeat.action.query": "UPDATE t SET v = current_setting('transaction_timeout') WHERE id = 1"}
    capture(newest, "hasty", "ALTER DATABASE hasty SET transaction_timeout = '1h'", heartbeat)
    found = wait("a heartbeat", lambda: newest.sql("SELECT v FROM t WHERE v <> 'first'", "hasty"))
    check("the connector's sessions have no transaction_timeout, which would end a snapshot", found, [("0",)])
    worker.delete("hasty")


def idle_slot():
    capture(newest, "idle", "")
    wait("the snapshot", lambda: cluster.read("idle.public.t"))
    worker.call("PUT", "/connectors/idle/stop")
    newest.sql("ALTER SYSTEM SET idle_replication_slot_timeout = '1s'")
    newest.sql("SELECT pg_reload_conf()")
    is_invalid = "SELECT 1 FROM pg_replication_slots WHERE slot_name = 'idle' AND invalidation_reason IS NOT NULL"
    wait("the invalidation", lambda: newest.sql("CHECKPOINT") or newest.sql(is_invalid), pause=1)
    worker.call("PUT", "/connectors/idle/resume")
    check("the status names the setting that ended a slot", "idle_replication_slot_timeout" in worker.wait_for("idle", "FAILED")[0]["trace"])


ALL = ACTIONS | SWEEPING
SETTINGS = ("max_replication_slots=40", "max_wal_senders=40", "max_connections=200", "fsync=off")
cluster, newest, installed = Cluster(), Postgres(*SETTINGS, initdb=initdb_18()), Postgres(*SETTINGS)
worker = Worker(cluster)
poolers = {postgres: pooler(postgres, "default_pool_size = 3") for postgres in (newest, installed)}
run_chosen(schedules, sink_key, pooled_source, transaction_timeout, idle_slot)
