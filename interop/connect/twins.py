"""PostgreSQL and a node with the same data, and a report of how their results differ.

With `TWIN=postgres`, a second PostgreSQL takes the node's place. That tests the check itself.
"""

import os
import re
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from functools import cache
from typing import Any

import psycopg
from check_psql import Node
from harness import ROOT, Clients, Postgres, wait

FOLDER = ROOT / "interop/connect/tools"
DATABASE = "mainstem"
EVENTS = 60
# `docs/sql/postgresql.md` lists where a number has another type than in PostgreSQL.
KINDS = dict.fromkeys(["int2", "int4", "int8", "oid", "numeric", "float4", "float8"], "number") | dict.fromkeys(["name", "char", "bpchar", "varchar"], "text")
TABLES = """
    CREATE TABLE events (id BIGINT PRIMARY KEY, at TIMESTAMPTZ, city TEXT, amount DECIMAL(10,2), x DOUBLE PRECISION, n INT, ok BOOLEAN, day DATE);
    CREATE TABLE readings (id BIGINT PRIMARY KEY, scores DOUBLE PRECISION[], counts BIGINT[], tags TEXT[]);
    INSERT INTO readings VALUES (1, ARRAY[0.5, 2.25], ARRAY[1, 2], ARRAY['a b', 'c,"d"']), (2, NULL, NULL, NULL)"""
VIEWS = """
    CREATE VIEW paid AS SELECT id, at, city, amount, x FROM events WHERE ok;
    CREATE MATERIALIZED VIEW sales AS SELECT at, city, sum(amount) AS amount, count(*) AS orders FROM events GROUP BY at, city"""


def event(number: int) -> str:
    """Groups of six events are 100 s apart. The groups are 5 days apart, and cross the start of daylight saving time."""
    at = datetime(2024, 2, 20, 23, 56, tzinfo=UTC) + timedelta(days=number // 6 * 5, seconds=number % 6 * 100)
    city = ["'Turin'", "'Lyon'", "'Zürich'", "'L''Aquila'"][number % 4]
    numbers = "NULL, NULL, NULL" if number == 7 else f"{number * 3}.{number * 7 % 100:02}, {number / 4}, {number % 5 - 1}"
    return f"({number}, '{at.isoformat()}', {city}, {numbers}, {number % 3 != 0}, '{at.date()}')"


def url(port: int) -> str:
    return f"postgresql://postgres:{Postgres.PASSWORD}@127.0.0.1:{port}/{DATABASE}"


class Reference(Postgres):
    def __init__(self) -> None:
        super().__init__("timezone=UTC", "fsync=off")

    def empty(self) -> None:
        self.sql(f"DROP DATABASE IF EXISTS {DATABASE} WITH (FORCE)")
        self.sql(f"CREATE DATABASE {DATABASE}")


class Candidate(Node, Clients):
    pass


@cache
def reference(_role: str) -> Reference:
    return Reference()


def load(server: Reference | Candidate) -> None:
    source = "SOURCE" if isinstance(server, Candidate) else "TABLE"
    with psycopg.connect(url(server.port), autocommit=True) as connection:
        # In a declaration, `BIGINT[]` is another name for TEXT.
        connection.execute(re.sub(r"([A-Z][A-Z ]+)\[\]", r"ARRAY<\1>", TABLES) if isinstance(server, Candidate) else TABLES)
        connection.execute(f"INSERT INTO events VALUES {', '.join(map(event, range(EVENTS)))}")
        connection.execute(f"CREATE {source} clicks (page TEXT, ms BIGINT)")
        connection.execute("INSERT INTO clicks VALUES ('home', 12), ('home', 30), ('cart', 7)")
        connection.execute(VIEWS)
        wait("the view to catch up", lambda: connection.execute("SELECT sum(orders) FROM sales").fetchall() == [(EVENTS,)])


@contextmanager
def loaded(role: str) -> Iterator[Reference | Candidate]:
    """A server that has only the sample data. The role is `expected` or `found`."""
    if role == "expected" or os.environ.get("TWIN") == "postgres":
        postgres = reference(role)
        postgres.empty()
        load(postgres)
        yield postgres
    else:
        node = Candidate()
        try:
            load(node)
            yield node
        finally:
            node.kill()


def difference(expected: Any, found: Any) -> str:
    """Narrows two unequal values down to the first part that differs."""
    if isinstance(expected, dict) and isinstance(found, dict) and expected.keys() == found.keys():
        key = next(key for key in expected if expected[key] != found[key])
        return f"{key}: {difference(expected[key], found[key])}"
    if isinstance(expected, list) and isinstance(found, list):
        if len(expected) != len(found):
            missing, extra = [it for it in expected if it not in found], [it for it in found if it not in expected]
            return f"{len(found)} items instead of {len(expected)}; missing {missing!r:.200}, extra {extra!r:.200}"
        if len(repr(expected)) > 200:
            at = next(at for at, it in enumerate(expected) if it != found[at])
            return f"[{at}] {difference(expected[at], found[at])}"
    return f"found {found!r:.400}, expected {expected!r:.200}"


class Report:
    """Prints a line for each failure, and goes on."""

    def __init__(self) -> None:
        self.failed: list[str] = []

    def part(self, name: str, results: list[tuple[str, str | None]], seconds: float) -> None:
        """Each result is the name of a step, and its problem if it has one."""
        assert results, f"{name} has no steps"
        problems = [(step, problem) for step, problem in results if problem]
        for step, problem in problems:
            print(f"FAIL {name}: {' '.join(step.split()):.160}: {' '.join(problem.split()):.700}")
        print(f"{'FAILED' if problems else 'CHECK'} {name}: {len(results) - len(problems)} of {len(results)} are PostgreSQL's ({seconds:.0f} s)", flush=True)
        if problems:
            self.failed.append(name)

    def end(self) -> None:
        sys.exit(f"failed: {', '.join(self.failed)}" if self.failed else 0)
