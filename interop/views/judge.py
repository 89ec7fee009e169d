"""Compares queries and views with DuckDB, while their inputs change and the node is killed. See README.md."""

import argparse
import json
import math
import re
import signal
import sys
import tempfile
import tomllib
from dataclasses import dataclass
from datetime import UTC, date, datetime
from decimal import Decimal
from pathlib import Path
from random import Random
from typing import Any

import duckdb
from mix import Mix
from node import Node, Row, SqlError
from tables import Record, Table

CASES = Path(__file__).with_name("cases")
# A round is sent in so many parts, so that views take it in several steps.
PARTS = 4


@dataclass
class Case:
    name: str
    query: str
    duckdb: str = ""
    options: str = ""
    emit: str = ""
    where: str = ""
    final: bool = False
    only: str = ""
    digits: int = 9
    warning: str = ""
    dead_letters: bool = False
    refused: str = ""
    mix: Mix | None = None
    compared_rows: int = 0
    failure: str = ""

    def definition(self) -> str:
        options, emit = self.options and f"WITH ({self.options})", self.emit and f"EMIT {self.emit}"
        return f"CREATE MATERIALIZED VIEW {self.name} {options} AS {self.query} {emit}"

    def filtered(self, query: str) -> str:
        return f"SELECT * FROM ({query}) AS result WHERE {self.where}" if self.where else query


def is_same(ours: Any, theirs: Any, digits: int) -> bool:
    if ours is None or theirs is None:
        return ours is theirs
    if isinstance(theirs, (tuple, list, dict)):
        ours = json.loads(ours, parse_float=Decimal) if isinstance(ours, str) else ours
        if isinstance(theirs, dict):
            ours, theirs = sorted(ours.items()), sorted(theirs.items())
        return len(ours) == len(theirs) and all(is_same(our, their, digits) for our, their in zip(ours, theirs, strict=True))
    if isinstance(theirs, float):
        return math.isclose(float(ours), theirs, rel_tol=1e-12, abs_tol=10**-digits) or (math.isnan(theirs) and math.isnan(float(ours)))
    if isinstance(theirs, Decimal):
        return abs(Decimal(ours) - theirs) < Decimal(10) ** -digits
    if isinstance(theirs, datetime):
        return datetime.fromisoformat(ours).replace(tzinfo=UTC) == theirs.replace(tzinfo=UTC)
    return ours == (theirs.isoformat() if isinstance(theirs, date) else theirs)


def difference(ours: list[Row], theirs: list[Row], digits: int) -> str:
    """The rows that only one side has, with their copies. Empty if there are none."""
    # Sorting only makes the search short.
    extra, missing = sorted(ours, key=str), []
    for row in sorted(theirs, key=str):
        place = next((place for place, our in enumerate(extra) if is_same(our, row, digits)), None)
        if place is None:
            missing.append(row)
        else:
            del extra[place]
    return f"of {len(theirs)} rows, {len(missing)} are missing: {missing[:4]}; {len(extra)} are extra: {extra[:4]}" if extra or missing else ""


class Trial:
    """One file of cases on one node."""

    def __init__(self, file: dict[str, Any], cases: list[Case], node: Node, dice: Random) -> None:
        self.file, self.cases, self.node, self.dice = file, cases, node, dice
        self.tables = [Table(name, **fields) for name, fields in file["tables"].items()]
        self.database = duckdb.connect(config={"threads": 1, "autoinstall_known_extensions": False})
        self.database.execute("SET default_null_order = 'nulls_last_on_asc_first_on_desc'")

    def run(self) -> None:
        self.create_inputs()
        for case in self.cases:
            self.create_view(case)
        views = [case for case in self.cases if case.only != "query" and not case.refused]
        for number in range(self.file.get("rounds", 4)):
            self.send([table.round(number, self.dice) for table in self.tables if not table.fixed], kills=number % 2 == 1)
            for case in views:
                if not case.final:
                    self.compare(case, f"SELECT * FROM {case.name}", f"the view after round {number + 1}")
        self.send([table.end(self.dice) for table in self.tables], kills=False)
        for case in self.cases:
            if case in views:
                self.compare(case, f"SELECT * FROM {case.name}", "the view in the end")
                if not case.dead_letters and f"dlq.{case.name}" in self.node.topics():
                    case.failure += " the view has dead letters"
            if case.only != "view" and not case.refused:
                self.compare(case, case.query, "the query")

    def create_inputs(self) -> None:
        for table in self.tables:
            self.node.create_topic(table.name, table.partitions)
            self.node.sql(table.definition())
            table.create_in(self.database)
            if table.fixed:
                self.node.send(table.round(0, self.dice))
        if setup := self.file.get("setup"):
            self.node.sql(setup)
        if setup := self.file.get("setup_duckdb", setup):
            self.database.execute(setup)

    def create_view(self, case: Case) -> None:
        try:
            if not case.refused:
                self.database.execute(f"CREATE VIEW {case.name} AS {case.duckdb or case.query}")
            if case.only != "query":
                self.node.sql(case.definition())
            case.failure = case.refused and "the view wasn't refused"
        except (SqlError, duckdb.Error) as error:
            if case.mix:
                case.refused = next((text for text in case.mix.refusals if text in str(error)), "")
            if not case.refused or json.dumps(case.refused)[1:-1] not in str(error):
                case.failure = f"CREATE: {error}"

    def send(self, topics: list[list[Record]], kills: bool) -> None:
        """Interleaves the topics at random, and keeps the order of each."""
        turns = [rest for records in topics for rest in [iter(records)] * len(records)]
        self.dice.shuffle(turns)
        records, fatal = [next(rest) for rest in turns], self.dice.randrange(PARTS)
        for part in range(PARTS):
            self.node.send(records[len(records) * part // PARTS : len(records) * (part + 1) // PARTS])
            if kills and part == fatal:
                self.node.kill()
                self.node.start()

    def compare(self, case: Case, query: str, what: str) -> None:
        if case.failure:
            return
        try:
            result = self.database.execute(case.filtered(f"SELECT * FROM {case.name}"))
            theirs = result.fetchall()
            ours, warnings = self.node.sql(case.filtered(query), wait=True)
            case.compared_rows += len(theirs)
            problems = [difference(ours, theirs, case.digits), *(text for text in warnings if not case.warning or case.warning not in text)]
        except (SqlError, duckdb.Error) as error:
            problems = [str(error)]
        if any(problems):
            case.failure = f"{what}: {'; '.join(filter(None, problems))}"


def judge(name: str, options: argparse.Namespace) -> list[Case]:
    file = tomllib.loads((Path(name) if name.endswith(".toml") else CASES / f"{name}.toml").read_text())
    cases = [Case(case, fields) if isinstance(fields, str) else Case(case, **fields) for case, fields in file.get("cases", {}).items()]
    if "mix" in file:
        mix = Mix(**file["mix"])
        cases += [Case(f"mix_{number}", query, options=mix.options, mix=mix) for number, query in enumerate(mix.queries(Random(options.seed)))]
    cases = [case for case in cases if re.search(options.only, case.name)]
    if not cases:
        return []
    with tempfile.TemporaryDirectory(prefix="mainstem-views-") as folder:
        node = Node(options.mainstem, Path(folder), options.node)
        try:
            node.start()
            Trial(file, cases, node, Random(options.seed)).run()
        except Exception:
            print(node.log(), file=sys.stderr)
            raise
        finally:
            node.kill()
    report(name, cases)
    return cases


def report(name: str, cases: list[Case]) -> None:
    is_mostly_empty = 2 * sum(not case.compared_rows for case in cases) > len(cases)
    for case in cases:
        needs_rows = is_mostly_empty if case.mix else not case.refused
        if needs_rows and not (case.failure or case.compared_rows):
            case.failure = "no row was ever compared"
        outcome = case.failure or ("refused" if case.refused else f"{case.compared_rows} rows")
        print(f"{'FAILED' if case.failure else 'ok'} {name} {case.name}: {outcome}", flush=True)
        if case.failure and case.mix:
            print(f"  {case.query}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("mainstem", type=Path)
    parser.add_argument("files", nargs="*", default=sorted(path.stem for path in CASES.glob("*.toml")), help="names in cases/, or paths")
    parser.add_argument("--only", default="", help="a regular expression for the names of cases")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--node", action="append", default=[], help="an option of the node")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    cases = [case for name in options.files for case in judge(name, options)]
    failed = sum(bool(case.failure) for case in cases)
    print(f"{len(cases) - failed} of {len(cases)} cases passed with seed {options.seed}")
    sys.exit(bool(failed) or not cases)


if __name__ == "__main__":
    main()
