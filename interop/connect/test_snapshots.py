"""Random graphs of views over random transactions. Each result of a query, and each state of a sink's table, is PostgreSQL's after some commit."""

import json
import os
import random
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import capture
import psycopg
import pytest
from harness import MAINSTEM, SEED, wait

TABLES = ["t0", "t1", "t2"]
KEYS = 6
VIEWS = 6
QUERIES = 40
NO_SNAPSHOT = "no moment in common"

# Each view has the columns of the tables, so any view can read any other. None depends on time.
SHAPES = [
    "SELECT id, k, 2 * n + 1 AS n FROM {a} WHERE n % 4 <> 0",
    "SELECT k AS id, count(*) AS k, CAST(sum(n) AS BIGINT) AS n FROM {a} GROUP BY k",
    "SELECT a.id, b.k, a.n + b.n AS n FROM {a} a JOIN {b} b ON a.k = b.id",
    "SELECT a.id, a.k, a.n - coalesce(b.n, 0) AS n FROM {a} a LEFT JOIN {b} b ON a.id = b.id",
    "SELECT id, max(k) AS k, CAST(sum(n) AS BIGINT) AS n FROM (SELECT id, k, n FROM {a} UNION ALL SELECT id, k, n FROM {b}) u GROUP BY id",
]

# Records the rows of a sink's table at each of its commits.
WITNESS = """CREATE TABLE {0}_states (commit xid8 PRIMARY KEY, state json);
    CREATE FUNCTION {0}_note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        INSERT INTO {0}_states SELECT pg_current_xact_id(), coalesce(json_agg(json_build_array(id, k, n)), '[]') FROM {0} ON CONFLICT DO NOTHING;
        RETURN NULL;
    END $$;
    CREATE CONSTRAINT TRIGGER note AFTER INSERT OR UPDATE OR DELETE ON {0} INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION {0}_note()"""


def graph(dice):
    views = {}
    for at in range(VIEWS):
        a, b = dice.sample([*TABLES, *views], 2)
        views[f"v{at}"] = dice.choice(SHAPES).format(a=a, b=b)
    return views


def select(parts):
    """One query for some relations, each with a key or without."""
    return " UNION ALL ".join(f"SELECT '{name}' AS name, id, k, n FROM {name}" + ("" if key is None else f" WHERE id = {key}") for name, key in parts)


def part_of(state, parts):
    return {row for row in state for name, key in parts if row[0] == name and key in (None, row[1])}


class History:
    """The only writer of the database. It keeps the rows of all relations after each commit."""

    def __init__(self, connection, names, dice):
        self.connection, self.dice, self.everything = connection, dice, select((name, None) for name in names)
        self.states, self.ended = [], threading.Event()
        self.commit()

    def commit(self):
        dice = self.dice
        with self.connection.transaction():
            for _ in range(dice.randint(2, 8)):
                table, key, k, n = dice.choice(TABLES), dice.randrange(KEYS), dice.randrange(KEYS), dice.randrange(10**6)
                upsert = f"INSERT INTO {table} VALUES ({key}, {k}, {n}) ON CONFLICT (id) DO UPDATE SET k = {k}, n = {n}"
                others = [f"DELETE FROM {table} WHERE id = {key}", f"UPDATE {table} SET n = n + 1 WHERE k <= {k}"]
                self.connection.execute(dice.choice([upsert, upsert, upsert, *others]))
        self.states.append(set(self.connection.execute(self.everything)))

    def run(self):
        while not self.ended.wait(self.dice.uniform(0, 0.02)):
            self.commit()

    def check(self, parts, rows):
        assert len(set(rows)) == len(rows)
        assert any(part_of(state, parts) == set(rows) for state in self.states), f"no commit has {sorted(rows)} for {parts}"


def over_psql(node, query):
    """The node uses its indexes."""
    warnings = []
    with psycopg.connect(f"postgresql://mainstem@{node.psql_address}/mainstem", autocommit=True) as connection:
        connection.add_notice_handler(lambda notice: warnings.append(notice.message_primary))
        try:
            return connection.execute(query).fetchall(), "\n".join(warnings)
        except psycopg.Error as error:
            assert NO_SNAPSHOT in str(error)
            return [], str(error)


def in_command(node, query):
    env = {**os.environ, "MAINSTEM_BOOTSTRAP": node.bootstrap}
    done = subprocess.run([MAINSTEM, "sql", "--json", "-e", query], env=env, capture_output=True, text=True, check=False)
    assert done.returncode == 0 or NO_SNAPSHOT in done.stderr, done.stderr
    return [tuple(json.loads(line).values()) for line in done.stdout.splitlines()], done.stderr


def start(node, postgres, views, sinks):
    node.put("cdc", capture.source(postgres, "cdc", {"table.include.list": r"public\.t\d"}))
    wait("the snapshot", lambda: capture.is_streaming(postgres, "cdc") and all(node.read(f"cdc.public.{table}") for table in TABLES))
    tables = [f"CREATE TABLE {it} (id BIGINT PRIMARY KEY, k BIGINT, n BIGINT) WITH (topic = 'cdc.public.{it}', format = 'debezium')" for it in TABLES]
    created = [f"CREATE MATERIALIZED VIEW {name} AS {query}" for name, query in views.items()]
    copies = [f"CREATE SINK {it}_copy FROM {it} WITH (connector = 'postgres', url = '{postgres.url('copies')}', table = '{it}')" for it in sinks]
    postgres.sql("CREATE DATABASE copies")
    node.sql(";".join([*tables, *created, *copies]))
    node.run("sql", "--wait", "-e", select((name, None) for name in views))
    for name in sinks:
        wait("the sink's table", lambda name=name: postgres.sql(f"SELECT to_regclass('{name}')", "copies") != [(None,)])
        postgres.sql(WITNESS.format(name), "copies")


@pytest.mark.parametrize("seed", range(3 * SEED, 3 * SEED + 3))
def test_each_visible_state_is_that_of_a_commit(node, postgres, eventually, seed):
    dice = random.Random(seed)
    views = graph(dice)
    print(*(f"{name}: {query}" for name, query in views.items()), sep="\n")
    names, sinks, results = [*TABLES, *views], list(views)[-2:], []
    for table in TABLES:
        postgres.sql(f"CREATE TABLE {table} (id bigint PRIMARY KEY, k bigint, n bigint); INSERT INTO {table} SELECT i, i, i FROM generate_series(0, 3) i")
    postgres.sql(";".join(f"CREATE VIEW {name} AS {query}" for name, query in views.items()))

    def query():
        parts = [(name, dice.choice([None, None, dice.randrange(KEYS)])) for name in dice.sample(names, dice.randint(1, 3))]
        rows, warnings = dice.choice([over_psql, in_command])(node, select(parts))
        if NO_SNAPSHOT not in warnings:
            results.append((parts, rows))
        return NO_SNAPSHOT in warnings and f"{parts}: {warnings}"

    with postgres.connect() as connection, ThreadPoolExecutor() as pool:
        history = History(connection, names, random.Random(seed))
        start(node, postgres, views, sinks)
        writing = pool.submit(history.run)
        try:
            for _ in range(QUERIES):
                assert not query(), "a healthy pipeline has snapshots"
            node.restart()
            wait("more results", lambda: not query() and len(results) >= 2 * QUERIES, seconds=300)
        finally:
            history.ended.set()
        writing.result()

    for parts, rows in results:
        history.check(parts, rows)
    for name in sinks:
        last = part_of(history.states[-1], [(name, None)])
        eventually(f"the copy of {name}", lambda name=name: set(postgres.sql(select([(name, None)]), "copies")), last)
        states = postgres.sql(f"SELECT state FROM {name}_states", "copies")
        assert len(states) > 1
        for (state,) in states:
            history.check([(name, None)], [(name, *row) for row in state])
