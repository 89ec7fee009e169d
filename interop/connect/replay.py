"""Sends the statements of tools that we can't install. They are in `tools/replays/`, with an empty line between two.

Java's tools use the real pgjdbc, where `@name` calls a method of `DatabaseMetaData`. The others use libpq.
The names of the columns, their kinds of type and all values must be PostgreSQL's. Lines before a statement change that:

    --! names           only the names of the columns count, because the values describe the server
    --! columns a b     only these columns count
    --! rows a x y      only the rows count whose column `a` is `x` or `y`
    --! without a x     the rows don't count whose column `a` is `x`
    --! with QUERY      the value of the query is the next parameter
"""

import json
import re
import subprocess
from dataclasses import dataclass
from typing import Any

import psycopg
from harness import JAVA, Postgres, jars
from twins import DATABASE, FOLDER, KINDS, url

TOOLS = ["grafana", "metabase", "dbeaver", "npgsql"]
IN_JAVA = ["metabase", "dbeaver"]


@dataclass
class Statement:
    text: str
    rules: list[tuple[str, str]]

    def rule(self, name: str) -> list[str]:
        return [rest for word, rest in self.rules if word == name]


def statements(tool: str) -> list[Statement]:
    # The first paragraph names the tool.
    _, *paragraphs = (FOLDER / f"replays/{tool}.sql").read_text().strip().split("\n\n")
    return [Statement(re.sub(r"(?m)^--!.*\n", "", it), re.findall(r"(?m)^--! (\w+) ?(.*)", it)) for it in paragraphs]


def with_jdbc(script: list[Statement], port: int) -> list[dict[str, Any]]:
    address = f"jdbc:postgresql://127.0.0.1:{port}/{DATABASE}?user=postgres&password={Postgres.PASSWORD}"
    command = [*JAVA, "-Duser.timezone=UTC", "-cp", f"{jars('org.postgresql:postgresql:42.7.7')}/*", str(FOLDER / "Replay.java"), address]
    text = "\0".join("\1".join([it.text, *it.rule("with")]) for it in script)
    return [json.loads(line) for line in subprocess.check_output(command, input=text, text=True, timeout=600).splitlines()]


def with_libpq(script: list[Statement], port: int) -> list[dict[str, Any]]:
    def send(statement: Statement) -> dict[str, Any]:
        try:
            cursor = connection.execute(statement.text)
        except psycopg.Error as error:
            return {"error": f"{error.sqlstate} {error}"}
        result, columns = cursor.pgresult, cursor.description or []
        assert result
        values = [[result.get_value(row, at) for at in range(result.nfields)] for row in range(result.ntuples)]
        rows = [[None if value is None else value.decode() for value in row] for row in values]
        return {"names": [it.name for it in columns], "types": [it.type_display.split("(")[0].strip('"') for it in columns], "rows": rows}

    with psycopg.connect(url(port), autocommit=True, prepare_threshold=None) as connection:
        return [send(it) for it in script]


def comparable(statement: Statement, result: dict[str, Any]) -> dict[str, Any]:
    if "error" in result:
        return result
    names, kinds = result["names"], [KINDS.get(it, it) for it in result["types"]]
    if statement.rule("names"):
        return {"result": {"names": names}}
    wanted = " ".join(statement.rule("columns")).split()
    filtered = [it.split()[0] for it in statement.rule("rows") + statement.rule("without")]
    if missing := sorted({*wanted, *filtered} - set(names)):
        return {"error": f"the result lacks these columns of its rules: {missing}"}
    rows = [[f"{float(value):.13g}" if value and kind == "number" else value for value, kind in zip(row, kinds)] for row in result["rows"]]
    for column, *values in map(str.split, statement.rule("rows")):
        rows = [row for row in rows if row[names.index(column)] in values]
    for column, value in map(str.split, statement.rule("without")):
        rows = [row for row in rows if row[names.index(column)] != value]
    kept = [at for at, name in enumerate(names) if not wanted or name in wanted]
    rows = [[row[at] for at in kept] for row in rows]
    if wanted or statement.rule("rows") or "order by" not in statement.text.lower():
        rows.sort(key=repr)
    return {"result": {"names": names, "types": [kinds[at] for at in kept], "rows": rows}}


def steps(tool: str, port: int) -> dict[str, Any]:
    script = statements(tool)
    results = (with_jdbc if tool in IN_JAVA else with_libpq)(script, port)
    return {f"{at}. {it.text:.100}": comparable(it, result) for at, (it, result) in enumerate(zip(script, results, strict=True), 1)}
