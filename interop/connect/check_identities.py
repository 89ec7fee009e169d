"""The PostgreSQL source never makes the application's UPDATE or DELETE fail, and warns if a publication does. PostgreSQL judges each table."""

import re

import psycopg
from capture import source
from harness import Cluster, Postgres, Worker, check, wait
from servers import initdb_18

KEY = "CREATE TABLE t (a int PRIMARY KEY, b int NOT NULL);"
BARE = "CREATE TABLE t (a int, b int NOT NULL);"
FULL = "ALTER TABLE t REPLICA IDENTITY FULL;"
INDEX = "CREATE UNIQUE INDEX i ON t (b); ALTER TABLE t REPLICA IDENTITY USING INDEX i;"
STORED = "ALTER TABLE t ADD g int GENERATED ALWAYS AS (a * 2) STORED;"
VIRTUAL = "ALTER TABLE t ADD g int GENERATED ALWAYS AS (a * 2) VIRTUAL;"
PARTED = "CREATE TABLE t (a int, b int) PARTITION BY LIST (a); CREATE TABLE leaf PARTITION OF t DEFAULT;"
FULL_LEAF = "ALTER TABLE leaf REPLICA IDENTITY FULL;"
TABLES = {
    "key": KEY + STORED,
    "bare": BARE,
    "full": BARE + FULL,
    "nothing": KEY + "ALTER TABLE t REPLICA IDENTITY NOTHING",
    "deferrable": BARE + "ALTER TABLE t ADD PRIMARY KEY (a) DEFERRABLE",
    "index": BARE + STORED + INDEX,
    "dropped_index": KEY + INDEX + "DROP INDEX i",
    "full_stored": KEY + STORED + FULL,
    "full_virtual": KEY + VIRTUAL + FULL,
    "key_virtual": KEY + VIRTUAL,
    "bare_stored": BARE + STORED,
    "dropped_column": KEY + STORED + FULL + "ALTER TABLE t DROP g",
    "generated_key": BARE + STORED + "ALTER TABLE t ADD PRIMARY KEY (a, g)",
    "included": BARE + STORED + "ALTER TABLE t ADD PRIMARY KEY (a) INCLUDE (g)",
    "full_root": PARTED + FULL,
    "full_leaf": PARTED + FULL_LEAF,
    "generated_leaf": PARTED + STORED + FULL_LEAF,
}
# `?` is the name of a publication. The second part is the identity that the connector is to set.
LISTED = {
    "list": (KEY + "CREATE PUBLICATION ? FOR TABLE t (a, b)", "FULL"),
    "list_without_key": (KEY + INDEX + "CREATE PUBLICATION ? FOR TABLE t (b)", "DEFAULT"),
    "filter": (KEY + FULL + "CREATE PUBLICATION ? FOR TABLE t WHERE (b > 0)", "DEFAULT"),
    "filter_on_key": (KEY + FULL + "CREATE PUBLICATION ? FOR TABLE t WHERE (a > 0)", "DEFAULT"),
    "keyless": (BARE + FULL + "CREATE PUBLICATION ? FOR TABLE t", "DEFAULT"),
    "inserts": (BARE + FULL + "CREATE PUBLICATION ? FOR TABLE t WITH (publish = insert)", "DEFAULT"),
    "whole_schema": (BARE + FULL + "CREATE PUBLICATION ? FOR TABLES IN SCHEMA CURRENT_SCHEMA", "DEFAULT"),
    "root": (PARTED + FULL_LEAF + "CREATE PUBLICATION ? FOR TABLE t", "DEFAULT"),
}
HARMLESS = {"filter_on_key", "inserts"}


class Database:
    """One schema for each case. Its table `t` has a row."""

    def __init__(self, postgres, name, cases):
        self.postgres, self.name = postgres, f"{name}{postgres.port}"
        self.cases = {case: setup for case, setup in cases.items() if postgres is newest or "VIRTUAL" not in setup}
        postgres.sql(f"CREATE DATABASE {self.name}")
        self.sql("CREATE TABLE public.plain (a int PRIMARY KEY)")

    def sql(self, text):
        return self.postgres.sql(text, self.name)

    def create(self):
        schemas = (f'CREATE SCHEMA "{case}"; SET search_path = "{case}"; {setup}; INSERT INTO t VALUES (1, 1)' for case, setup in self.cases.items())
        self.sql(";".join(schemas))

    def start(self, options):
        worker.put(self.name, source(self.postgres, self.name, {"database.dbname": self.name, "snapshot.mode": "no_data"} | options))

    def streaming(self):
        wait("an offset", lambda: worker.wait_for(self.name) and worker.call("GET", f"/connectors/{self.name}/offsets")["offsets"])

    def refused(self, before="SELECT"):
        """The cases in which PostgreSQL refuses UPDATE or DELETE."""
        found = set()
        with self.postgres.connect(self.name) as connection:
            for case in self.cases:
                try:
                    with connection.transaction(force_rollback=True):
                        connection.execute(f'SET LOCAL search_path = "{case}"; {before}; UPDATE t SET b = 2; DELETE FROM t')
                except (psycopg.errors.ObjectNotInPrerequisiteState, psycopg.errors.InvalidColumnReference):
                    found.add(case)
        return found

    def named(self, finding):
        """The cases that the status names for a finding, as soon as there are any."""
        def lines():
            return [line for task in worker.tasks(self.name) for line in task.get("trace", "").splitlines() if finding in line]

        return {case for line in wait(finding, lines, seconds=60) for case in self.cases if re.search(rf"\b{case}\.\w", line)}

    def published(self):
        return {schema for (schema,) in self.sql(f"SELECT schemaname FROM pg_publication_tables WHERE pubname = '{self.name}'")}


def first_start(postgres):
    harmful = "full_stored" if postgres is newest else "deferrable"
    for mode in ("filtered", "all_tables"):
        database = Database(postgres, mode, {harmful: TABLES[harmful]})
        database.create()
        database.start({"publication.autocreate.mode": mode})
        task = wait("a verdict", lambda d=database: [task for task in worker.tasks(d.name) if task["state"] == "FAILED"] or d.published())
        check(f"{mode}: the application can still update", database.refused(), set())
        check("the task names the table", f"publishing {harmful}.t would make" in task[0]["trace"])


def new_tables(postgres):
    variants = {"leaves": {}, "roots": {"publish.via.partition.root": True}, "autoset": {"replica.identity.autoset.values": ".*:FULL"}}
    databases = {name: Database(postgres, name, TABLES) for name in variants}
    for name, database in databases.items():
        database.start(variants[name])
        database.streaming()
        database.create()
    for name, database in databases.items():
        unsafe = database.refused("CREATE PUBLICATION trial FOR TABLE t")
        wait("the new tables", lambda d=database: "key" in d.published())
        check(f"{name}: the application can still update", database.refused(), set())
        left_out = database.cases.keys() - database.published()
        if left_out:
            check("the status names those that are left out", database.named("not captured"), left_out)
        else:
            traces = [task.get("trace", "") for task in worker.tasks(database.name)]
            check("the status calls no table left out", [trace for trace in traces if "not captured" in trace], [])
        # Before version 18, updates of that table work, but its events would lack a part of the key.
        check("no safe table is left out", left_out - unsafe - {"generated_key"}, set())


def published_already(postgres):
    variants = {"everything": ""} | ({"stored": "WITH (publish_generated_columns = stored)"} if postgres is newest else {})
    for name, clause in variants.items():
        database = Database(postgres, name, TABLES)
        database.sql(f"CREATE PUBLICATION {database.name} FOR ALL TABLES {clause}")
        database.start({"table.include.list": "public.plain"})
        database.streaming()
        database.create()
        check(f"{name}: the status names exactly the tables that PostgreSQL refuses", database.named("UPDATE and DELETE fail"), database.refused())


def other_publications(postgres):
    database = Database(postgres, "others", {case: setup.replace("?", f"of_{case}") for case, (setup, _) in LISTED.items()})
    database.create()
    identities = ",".join(rf"{case}\..*:{identity}" for case, (_, identity) in LISTED.items())
    database.start({"publication.autocreate.mode": "no_tables", "replica.identity.autoset.values": identities})
    database.streaming()
    check("no identity is set that another publication forbids", database.refused(), set())
    check("the status names those that aren't set", database.named("autoset.values isn't applied"), LISTED.keys() - HARMLESS)


worker = Worker(Cluster())
newest = Postgres(initdb=initdb_18())
for server in (newest, Postgres()):
    print(server.sql("SHOW server_version"))
    for scenario in (first_start, other_publications, new_tables, published_already):
        scenario(server)
        for connector in worker.call("GET", "/connectors"):
            worker.delete(connector)
