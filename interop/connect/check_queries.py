"""Generated queries give what PostgreSQL gives, as a query and as a view, or they fail with a cause.

Each line in `queries/` runs once with plain columns, and then some run with nested expressions. The environment can set:

    RUN_SECONDS  go on with new rows and nested expressions for so long
    ONLY         use the lines that contain this text

`docs/sql/postgresql.md` lists the differences that are allowed here.
"""

import itertools
import json
import math
import os
import re
import time
from collections import Counter
from datetime import UTC, date, datetime
from decimal import ROUND_HALF_UP, Context, Decimal
from pathlib import Path

import psycopg
import requests
from harness import RANDOM, SEED, Cluster, Console, Postgres, Worker, check

SECONDS = int(os.environ.get("RUN_SECONDS", "0"))
ONLY = os.environ.get("ONLY", "")
ROWS, NESTED, COLUMNS_PER_VIEW = 32, 60, 20

INTS = [0, 1, -1, 2, 3, 7, -10, 15, 250, 2**31 - 1, -(2**31)]
DOUBLES = [0.0, -0.0, 0.2, -0.2, 0.5, 1.0, 1.5, 2.5, -2.5, 2.675, 19.99, 1e15 + 0.5, 1e300, -1e-300, math.inf, -math.inf, math.nan]
TEXTS = ["", "a", "b", "abc", "ABC", "a%c", "a_c", "a.c", "a\nc", " a b ", "a,b,,c", "né ü", "日本語", "o'neil x1y"]
# Around changes of the clocks, the ends of months, and 1970.
TIMES = ["2024-07-01T02:00:00", "2024-03-10T02:30:00", "2024-03-10T09:30:00", "2024-11-03T01:30:00", "2024-11-03T08:30:00", "2024-02-29T23:59:59.999999", "2026-01-31T12:00:00.5", "2021-01-03T00:00:00", "1969-12-31T23:59:59.25", "1950-06-15T06:07:08.123456"]
COLUMNS = {
    "j": ("INT", [-2, -1, 0, 1, 2, 3, 5]),
    "i": ("INT", INTS),
    "n": ("BIGINT", [*INTS, 2**53 + 1, -(2**53) - 1, 10**18 + 5, 2**63 - 1, -(2**63)]),
    "m": ("DECIMAL(10,2)", ["0.00", "0.01", "-0.50", "1.00", "2.00", "2.45", "2.50", "-2.50", "3.00", "19.99", "1000.00", "99999999.99"]),
    "r": ("DECIMAL(8,3)", ["0.000", "0.005", "0.125", "-1.005", "2.500", "3.000", "7.000", "-12345.678"]),
    "f": ("DOUBLE PRECISION", DOUBLES),
    "g": ("DOUBLE PRECISION", DOUBLES),
    "s": ("TEXT", TEXTS),
    "t": ("TEXT", TEXTS),
    "b": ("BOOLEAN", [True, False]),
    "d": ("DATE", [text[:10] for text in TIMES]),
    "ts": ("TIMESTAMPTZ", [f"{text}Z" for text in TIMES]),
    "us": ("TIMESTAMPTZ", [f"{text}Z" for text in TIMES]),
}
# For each type, its columns and some constants.
LEAVES = {
    "int": (["n", "i"], ["0", "1", "(-3)", "9007199254740993"]),
    "small": (["j"], ["0", "1", "2", "(-1)"]),
    "decimal": (["m", "r"], ["0.0", "1.0", "2.5", "(-0.07)"]),
    "double": (["f", "g"], [f"CAST('{text}' AS DOUBLE PRECISION)" for text in ["0", "-0", "1", "2.5", "NaN", "-Infinity"]]),
    "text": (["s", "t"], [f"CAST({text} AS TEXT)" for text in ["''", "'a'", "','", "NULL"]]),
    "bool": (["b"], ["true", "false", "CAST(NULL AS BOOLEAN)"]),
    "date": (["d"], ["DATE '2024-02-29'"]),
    "time": (["ts", "us"], ["TIMESTAMPTZ '2024-11-03 01:30:00-06:00'"]),
    # No column can be an interval. Some of these have the same length.
    "length": (
        ["(ts - us)", "(CASE j WHEN 0 THEN INTERVAL '1 month' WHEN 1 THEN INTERVAL '30 days' WHEN 2 THEN INTERVAL '720 hours' WHEN 3 THEN INTERVAL '1 day' WHEN 5 THEN INTERVAL '36 hours' WHEN -1 THEN INTERVAL '-1 year 400 days' END)"],
        [f"INTERVAL '{text}'" for text in ["1 day", "24 hours", "4 months", "-113 days", "0 seconds"]],
    ),
}


def quoted(words):
    return [f"'{word}'" for word in words.split()]


CONSTANTS = {
    "digits": ["0", "1", "3"],
    "places": ["-1", "0", "1", "2", "5"],
    "compare": ["=", "<>", "<", "<=", ">", ">="],
    "join": ["JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN"],
    "set": ["UNION", "UNION ALL", "EXCEPT", "EXCEPT ALL", "INTERSECT", "INTERSECT ALL"],
    "like": quoted(r"% a% %c a_c a\%c _ %b% abc %%"),
    "similar": quoted(r"a% b a_c a.c %(b|c) [a-c]+ a|abc (a|b)*c? a\%c _{3} [^a]% [%_a]%"),
    "regex": quoted(r"b ^a c$ ^abc$ a.c .* ^$ ^(a|b)$ [A-C]+ a_c \d"),
    "group": quoted(r"(b) (a)(.) (.)$ ([a-c]+) (x)?c"),
    "replacement": quoted(r"$ US$x $$ <\&> \1x $\1 \\ \\\1 \0 \q a\ \2"),
    "flags": quoted("g i gi m"),
    "number": quoted("2.504 2.5 0.005 -0.5 19.985 3 1e3 1000000000000"),
    "instant": ["'2024-07-01 02:00'", "'2024-03-10T02:30'", "'2024-11-03 01:30-06'", "'2026-01-31'", "'9999-12-31 23:59:59'"],
    "evening": ["'2024-06-30 23:30:00-05'", "'2024-07-01T00:30:00+01:00'", "'2024-02-29 12:00'"],
    "zone": quoted("UTC America/Denver Asia/Kolkata Europe/London Australia/Lord_Howe"),
    "unit": quoted("second minute hour day week month quarter year"),
    "field": ["year", "quarter", "month", "week", "day", "hour", "minute", "dow", "doy", "microsecond"],
    "interval": [f"INTERVAL '{text}'" for text in ["1 month", "1 year", "36 hours", "1 day", "0.5 seconds"]],
}
# PostgreSQL fails with these messages where Mainstem has a result, because its types are wider.
WIDER = ("integer out of range", "value out of range: underflow")
LOST_DIGITS = "a quotient or an average was rounded"
HOLE = re.compile(r"\{([a-z]+)\}")


def lines_of(name):
    lines = (Path(__file__).parent / "queries" / name).read_text().splitlines()
    return [tuple(line.split(" ", 1)) for line in lines if line and not line.startswith("#")]


EXPRESSIONS, STATEMENTS = lines_of("expressions.txt"), lines_of("statements.txt")


def fill(line, depth):
    """Fills the holes of a line. Returns the text for Mainstem and for PostgreSQL. With a depth of 0, they get only columns."""
    ours, _, theirs = line.partition(" == ")
    turn = itertools.count(RANDOM.randrange(2))

    def part(kind):
        if kind in CONSTANTS:
            return [RANDOM.choice(CONSTANTS[kind])] * 2
        columns, constants = LEAVES[kind]
        nested = [text for result, text in EXPRESSIONS if result == kind]
        if depth > 1 and nested and RANDOM.random() < 0.6:
            return [f"({text})" for text in fill(RANDOM.choice(nested), depth - 1)]
        return [RANDOM.choice(constants) if depth and RANDOM.random() < 0.3 else columns[next(turn) % len(columns)]] * 2

    def spell(text, side):
        rest = iter(parts)
        return HOLE.sub(lambda _: next(rest)[side], text)

    parts = [part(kind) for kind in HOLE.findall(ours)]
    return spell(ours, 0), spell(theirs or ours, 1)


def is_same(kind, ours, theirs, is_warned):
    if ours is None or theirs is None:
        return ours is theirs
    if kind in ("double", "rough"):
        ours, theirs = float(ours), float(theirs)
        tolerance = 1e-9 if kind == "rough" else 0
        return math.isclose(ours, theirs, rel_tol=tolerance, abs_tol=tolerance / 1000) or (math.isnan(ours) and math.isnan(theirs))
    if kind == "ratio":
        # PostgreSQL may stop after 16 digits.
        ours, digits = Decimal(ours), Context(prec=99, rounding=ROUND_HALF_UP)
        is_rounded = ours.as_tuple().exponent <= -4 and ours == theirs.quantize(ours, context=digits)
        is_near = abs(ours - theirs) <= abs(theirs) * Decimal("0.00503")
        return (is_rounded and (is_near or is_warned)) or abs(ours - theirs) <= abs(theirs) * Decimal("1e-15")
    if isinstance(theirs, datetime):
        return datetime.fromisoformat(ours).replace(tzinfo=UTC) == theirs.replace(tzinfo=UTC)
    return ours == (theirs.isoformat() if isinstance(theirs, date) else theirs)


def difference(kind, ours, theirs, is_warned):
    """The rows that only one side has, as text. Empty if there are none."""
    extra, missing = list(ours), []
    for row in theirs:
        others = {**row, "x": None}
        partners = (at for at, found in enumerate(extra) if {**found, "x": None} == others and is_same(kind, found["x"], row["x"], is_warned))
        at = next(partners, None)
        missing.append(row) if at is None else extra.pop(at)
    extra.sort(key=lambda row: row.get("id") or 0)
    return f"only here: {extra[:3]}; only in PostgreSQL: {missing[:3]}" if extra or missing else ""


class Refused(Exception):
    """Mainstem has told the user why there is no result."""


class Comparison:
    def __init__(self):
        cluster = Cluster()
        Worker(cluster)
        self.cluster, self.url = cluster, Console("console", "--bootstrap", cluster.bootstrap).url
        postgres = Postgres("timezone=UTC", "fsync=off")
        postgres.sql("CREATE DATABASE judge TEMPLATE template0 LC_COLLATE 'C' LC_CTYPE 'C.UTF-8'")
        self.postgres = postgres.connect("judge")
        self.postgres.row_factory = psycopg.rows.dict_row
        self.http, self.names = requests.Session(), itertools.count()
        self.is_warned = False
        self.counts, self.wrong, self.refusals, self.rows = Counter(), 0, [], {}
        columns = ", ".join(f"{name} {kind}" for name, (kind, _) in COLUMNS.items())
        for table in "ab":
            cluster.run("topic", "create", table, "--set", "cleanup.policy=compact")
            self.postgres.execute(f"CREATE TABLE {table} (id INT PRIMARY KEY, {columns})")
            self.sql(f"CREATE TABLE {table} (id INT PRIMARY KEY, {columns})")

    def sql(self, text):
        response = self.http.post(f"{self.url}/sql", json={"sql": text, "wait": True}, timeout=600)
        lines = [json.loads(line, parse_float=Decimal) for line in response.content.splitlines() if line]
        for line in lines:
            if LOST_DIGITS in str(line.get("warning")):
                self.is_warned = True
            elif "error" in line or "warning" in line:
                raise Refused(json.dumps(line))
        assert response.ok, f"{text}: {response.status_code} {response.text}"
        return [line for line in lines if "warning" not in line]

    def change_rows(self):
        """Replaces all rows. Each column gets each of its values, and NULL."""
        for table, first in ("a", 1), ("b", 9):
            ids = range(first, first + ROWS)
            columns = {name: RANDOM.sample(([None, *values] * ROWS)[:ROWS], ROWS) for name, (_, values) in COLUMNS.items()}
            rows = [{"id": id, **{name: values[at] for name, values in columns.items()}} for at, id in enumerate(ids)]
            texts = [re.sub(r"(-?Infinity|NaN)", r'"\1"', json.dumps(row)) for row in rows]
            self.cluster.produce(table, [(json.dumps({"id": id}), text) for id, text in zip(ids, texts)])
            self.postgres.execute(f"TRUNCATE {table}")
            self.postgres.execute(f"INSERT INTO {table} SELECT * FROM json_populate_recordset(NULL::{table}, %s)", [f"[{','.join(texts)}]"])
            self.rows[table] = dict(zip(ids, rows))

    def judge(self, query):
        """PostgreSQL's rows, or its message."""
        try:
            return self.postgres.execute(query).fetchall()
        except (psycopg.DataError, psycopg.NotSupportedError) as error:
            return str(error)

    def view(self, query):
        name = f"v{next(self.names)}"
        self.sql(f"CREATE MATERIALIZED VIEW {name} AS {query}")
        try:
            rows = self.sql(f"SELECT * FROM {name}")
            if letters := self.cluster.read(f"dlq.{name}"):
                raise Refused(letters[0].headers())
            return rows
        finally:
            self.sql(f"DROP MATERIALIZED VIEW {name}")

    def differs(self, text):
        """Prints at once, because a long run takes an hour."""
        self.wrong += 1
        print(text, flush=True)

    def refused(self, how, query, cause):
        self.counts[f"{how} refused"] += 1
        self.refusals.append((how, query, str(cause)))
        if re.search("panic|Internal error|non-nullable", str(cause)):
            self.differs(f"{how} {query}\n    {cause}")

    def compare(self, how, query, kind, ours, theirs):
        self.counts[f"{how} compared"] += 1
        if found := difference(kind, ours, theirs, self.is_warned):
            row = self.rows["a"].get(int(id[1]), {}) if (id := re.search(r"'id': (\d+)", found)) else {}
            used = {name: value for name, value in row.items() if re.search(rf"\b{name}\b", query)}
            self.differs(f"{how} {query}\n    {found}\n    in a: {used}")
        return not found

    def statement(self, kind, line, depth):
        query, spelled = fill(line, depth)
        theirs = self.judge(spelled)
        if isinstance(theirs, str):
            return
        for how, run in ("query", self.sql), ("view", self.view):
            self.is_warned = False
            try:
                self.compare(how, query, kind, run(query), theirs)
            except Refused as cause:
                self.refused(how, query, cause)

    def expression(self, kind, line, depth):
        """Compares a query. Returns the expression with the rows that both sides could compute, for a view."""
        text, spelled = fill(line, depth)
        whole = self.judge(f"SELECT id, {spelled} AS x FROM a")
        judged = {row["id"]: [row] for row in whole} if isinstance(whole, list) else {}
        judged = judged or {id: self.judge(f"SELECT id, {spelled} AS x FROM a WHERE id = {id}") for id in self.rows["a"]}
        failed = {rows: id for id, rows in judged.items() if isinstance(rows, str) and not rows.startswith(WIDER)}
        # An outer expression could hide an infinite DOUBLE.
        for message, id in failed.items() if depth == 0 else []:
            rows = self.computed(text, [id], [])
            if any(row["x"] not in ("NaN", "inf", "-inf") for row in rows):
                self.differs(f"query {text}\n    {rows} for {self.rows['a'][id]}, but PostgreSQL fails: {message}")
        causes, self.is_warned = [], False
        ours = self.computed(text, [id for id, rows in judged.items() if isinstance(rows, list)], causes)
        if causes and not ours:
            self.refused("query", text, causes[0])
        theirs = [judged[row["id"]][0] for row in ours]
        self.counts["rows refused"] += len(causes) if ours else 0
        return (kind, text, theirs) if ours and self.compare("query", text, kind, ours, theirs) else None

    def computed(self, text, ids, causes):
        """The rows that Mainstem can compute. One row that overflows must not hide the others."""
        try:
            rows = self.sql(f"SELECT id, {text} AS x FROM a WHERE id IN ({', '.join(map(str, [0, *ids]))})")
        except Refused as cause:
            if len(ids) > 1 and len(causes) < 6 and "panic" not in str(cause):
                return self.computed(text, ids[::2], causes) + self.computed(text, ids[1::2], causes)
            if "panic" in str(cause):
                self.refused("query", text, cause)
            causes.append(cause)
            return []
        assert sorted(row["id"] for row in rows) == sorted(ids), f"{text}: {rows}"
        return rows

    def expressions_in_view(self, cases):
        def column(at, text, theirs):
            return f"CASE WHEN id IN ({', '.join(str(row['id']) for row in theirs)}) THEN {text} END AS x{at}"

        self.is_warned = False
        try:
            rows = self.view(f"SELECT id, {', '.join(column(at, *case[1:]) for at, case in enumerate(cases))} FROM a")
        except Refused as cause:
            if len(cases) == 1:
                return self.refused("view", cases[0][1], cause)
            self.expressions_in_view(cases[::2])
            return self.expressions_in_view(cases[1::2])
        for at, (kind, text, theirs) in enumerate(cases):
            ids = {row["id"] for row in theirs}
            self.compare("view", text, kind, [{"id": row["id"], "x": row[f"x{at}"]} for row in rows if row["id"] in ids], theirs)

    def round(self, expressions, statements, depth):
        self.change_rows()
        cases = [case for kind, line in expressions if kind != "length" and (case := self.expression(kind, line, depth))]
        for at in range(0, len(cases), COLUMNS_PER_VIEW):
            self.expressions_in_view(cases[at : at + COLUMNS_PER_VIEW])
        for kind, line in statements:
            self.statement(kind, line, depth)


def main():
    comparison, end = Comparison(), time.monotonic() + SECONDS
    expressions, statements = ([line for line in lines if ONLY in line[1]] for lines in (EXPRESSIONS, STATEMENTS))
    comparison.round(expressions, statements, depth=0)
    refused = [f"{query}: {cause}" for how, query, cause in comparison.refusals if how == "query" and "sum is out of range" not in cause]
    for line in refused:
        print(line, flush=True)
    for turn in itertools.count():
        some = [RANDOM.sample(lines, min(len(lines), count)) for lines, count in [(expressions, NESTED), (statements, NESTED // 6)]]
        comparison.round(*some, depth=1 + (turn + 1) % 3)
        if time.monotonic() > end:
            break
    print(f"seed {SEED}: {dict(comparison.counts)}")
    check("every line with plain columns runs as a query", len(refused), 0)
    check("most views run", comparison.counts["view compared"] > 4 * comparison.counts["view refused"])
    check("no result differs from PostgreSQL's", comparison.wrong, 0)


main()
