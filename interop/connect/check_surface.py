"""A node has PostgreSQL's catalog and settings, and behaves like it in short sessions. `check_surface.py catalog cursors` runs only these parts.

The sessions are in `surface/`. Each paragraph gets a new connection, and each line is a statement. These must be PostgreSQL's: the command tag or
the SQLSTATE, the status of the transaction, the reported time zone, the names and kinds of type of the columns, the values, and the bytes of a `COPY`.
A line may end with one rule:

    --! options TEXT    (alone on the first line) the connection's options
    --! extended        use the extended protocol
    --! input BYTES     the data of `COPY FROM STDIN`, as a literal of Python
    --! pipe STATEMENT  the same, but PostgreSQL's output for this `COPY`
    --! unordered       the order of the rows doesn't count
    --! refused CODE    a node refuses the statement with this SQLSTATE, on purpose
    --! accepted        a node gives no error, and differs on purpose
    --! gives A|B       the same, and these are its values, row by row
    --! zone NAME       a node has this name for the time zone, and all else is PostgreSQL's

A rule excuses its whole line, so such a line holds only the one thing that differs.
"""

import ast
import json
import select
import time
from collections.abc import Iterator
from contextlib import closing, suppress
from typing import Any

import psycopg
from harness import ROOT, chosen
from psycopg import pq
from twins import (
    DATABASE,
    KINDS,
    Candidate,
    Reference,
    Report,
    difference,
    loaded,
    url,
)

SESSIONS = {file.stem: file for file in sorted((ROOT / "interop/connect/surface").glob("*.sql"))}
Results = Iterator[tuple[str, str | None]]
Twin = Reference | Candidate


def kind(oid: int) -> str:
    known = psycopg.postgres.types.get(oid)
    name = known.name.strip('"') if known else str(oid)
    return KINDS.get(name, name) + ("[]" if known and oid == known.array_oid else "")


class Session:
    """Uses libpq directly, because a driver would hide the status and send statements of its own."""

    def __init__(self, server: Twin, options: str = "") -> None:
        self.connection = pq.PGconn.connect(psycopg.conninfo.make_conninfo(url(server.port), options=options, connect_timeout=30).encode())
        self.connection.notice_handler = lambda _: None

    def close(self) -> None:
        self.connection.finish()

    def send(self, statement: str, data: bytes = b"", is_extended: bool = False) -> dict[str, Any]:
        connection, results = self.connection, []
        try:
            if is_extended:
                connection.send_query_params(statement.encode(), None)
            else:
                connection.send_query(statement.encode())
            while result := self.next_result():
                results.append(self.read(result, data))
            zone = connection.parameter_status(b"TimeZone")
        except (psycopg.OperationalError, TimeoutError) as error:
            message = f"{error} {connection.error_message.decode()}"
            self.close()
            return {"results": [{"error": "no connection", "message": message}], "status": None, "zone": None}
        return {"results": results, "status": pq.TransactionStatus(connection.transaction_status).name, "zone": zone}

    def receive(self) -> None:
        if not select.select([self.connection.socket], [], [], 60)[0]:
            raise TimeoutError("no response for a minute")
        self.connection.consume_input()

    def next_result(self) -> Any:
        while self.connection.is_busy():
            self.receive()
        return self.connection.get_result()

    def read(self, result: Any, data: bytes) -> dict[str, Any]:
        if result.status == pq.ExecStatus.FATAL_ERROR:
            return {"error": (result.error_field(pq.DiagnosticField.SQLSTATE) or b"").decode(), "message": result.error_message.decode()}
        if result.status == pq.ExecStatus.COPY_IN:
            # Small messages end in the middle of values and of characters.
            for at in range(0, len(data), 7):
                self.connection.put_copy_data(data[at : at + 7])
            self.connection.put_copy_end()
            return {"copy": "in", "binary": result.binary_tuples, "columns": result.nfields}
        if result.status == pq.ExecStatus.COPY_OUT:
            messages = []
            while (message := self.connection.get_copy_data(1))[0] >= 0:
                if message[0]:
                    messages.append(bytes(message[1]))
                else:
                    self.receive()
            # DuckDB and ADBC rely on a message for each row, and on a binary header that shares the first one.
            return {"copy": messages, "binary": result.binary_tuples, "columns": result.nfields}
        columns = range(result.nfields)
        return {
            "names": [result.fname(at).decode() for at in columns],
            "types": [kind(result.ftype(at)) for at in columns],
            "rows": [[result.get_value(row, at) for at in columns] for row in range(result.ntuples)],
            "tag": result.command_status,
        }

    def result(self, statement: str) -> dict[str, Any]:
        return self.send(statement)["results"][-1]


def by_meaning(result: dict[str, Any], kinds: list[str]) -> dict[str, Any]:
    """Removes documented differences: the digits of numbers, and that JSON is text with another spelling."""

    def value(text: bytes | None, kind: str) -> Any:
        with suppress(ValueError):
            if text and kind == "number" and not text.lstrip(b"-").isdigit():
                return f"{float(text):.13g}"
            if text and kind.startswith("json"):
                return json.dumps(json.loads(text), sort_keys=True)
        return text if text is None else text.decode(errors="backslashreplace")

    if len(result.get("types", [])) != len(kinds) or not kinds:
        return {key: it for key, it in result.items() if key != "message"}
    types = [wanted if wanted.startswith("json") and it in ["text", "json"] else it for it, wanted in zip(result["types"], kinds)]
    return result | {"types": types, "rows": [list(map(value, row, kinds)) for row in result["rows"]]}


def problem(expected: dict[str, Any], found: dict[str, Any]) -> str | None:
    wanted, last = expected["results"][-1], found["results"][-1]
    if wanted.get("error") == "no connection":
        return f"it fails on PostgreSQL: {wanted['message']}"
    if wanted.get("error") != last.get("error"):
        return f"found {last.get('error', 'no error')}, expected {wanted.get('error', 'no error')}: {last.get('message', '').partition('LINE')[0]:.200}"
    if len(expected["results"]) != len(found["results"]):
        return difference(expected["results"], found["results"])
    for one, other in zip(expected["results"], found["results"]):
        one, other = (by_meaning(it, one.get("types", [])) for it in [one, other])
        if one != other:
            return difference(one, other)
    return next((f"{key}: {difference(expected[key], found[key])}" for key in ["status", "zone"] if expected[key] != found[key]), None)


def compare(statement: str, rule: str, argument: str, sessions: list[Session], postgres: Twin, node: Twin) -> str | None:
    assert rule in ["", "extended", "input", "pipe", "unordered", "refused", "accepted", "gives", "zone"], rule
    data = ast.literal_eval(argument) if rule == "input" else b""
    if rule == "pipe":
        with closing(Session(postgres)) as source:
            data = b"".join(source.send(argument)["results"][0]["copy"])
    expected, found = (it.send(statement, data if isinstance(data, bytes) else data.encode(), rule == "extended") for it in sessions)
    if rule in ["refused", "accepted"] and isinstance(node, Candidate):
        code = found["results"][-1].get("error", "no error")
        return None if code == (argument or "no error") else f"found {code}, expected {rule} {argument}"
    if rule == "gives" and isinstance(node, Candidate):
        last = found["results"][-1]
        values = last.get("message") or "|".join("NULL" if it is None else it.decode() for row in last["rows"] for it in row)
        return None if values == argument else difference(argument, values)
    if rule == "zone" and isinstance(node, Candidate):
        expected["zone"] = argument.encode()
    if rule == "unordered":
        for result in expected["results"] + found["results"]:
            result.get("rows", result.get("copy", [])).sort(key=repr)
    return problem(expected, found)


def sessions(name: str, postgres: Twin, node: Twin) -> Results:
    pair: list[Session] = []
    for number, line in enumerate([*SESSIONS[name].read_text().splitlines(), ""], 1):
        statement, _, rest = line.partition("--! ")
        rule, _, argument = rest.partition(" ")
        if not line:
            while pair:
                pair.pop().close()
        elif not line.startswith("-- "):
            pair = pair or [Session(it, argument if rule == "options" else "") for it in [postgres, node]]
            if rule != "options":
                yield f"{number}: {statement}", compare(statement, rule, argument, pair, postgres, node)


def catalog(postgres: Twin, node: Twin) -> Results:
    """Each relation can be read, has PostgreSQL's columns, and is itself in the catalog."""
    relations = """
        SELECT nspname || '.' || relname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
        WHERE nspname IN ('pg_catalog', 'information_schema') AND relkind IN ('r', 'v') ORDER BY 1"""
    with closing(Session(postgres)) as reference, closing(Session(node)) as session:
        for name in (row[0].decode() for row in reference.result(relations)["rows"]):
            expected, found = reference.result(f"SELECT * FROM {name} LIMIT 0"), session.result(f"SELECT * FROM {name}")
            if "error" in found:
                yield name, found["message"].partition("\n")[0]
            elif found["names"] != expected["names"]:
                yield name, f"columns: {difference(expected['names'], found['names'])}"
            else:
                # A node lacks types such as `aclitem` and `pg_lsn`, so any type may stand for them.
                columns = zip(expected["names"], expected["types"], found["types"])
                wrong = [f"{column} is {it}, not {wanted}" for column, wanted, it in columns if wanted != it and wanted in ["bool", "number", "text", "timestamptz"]]
                yield name, ", ".join(wrong)
        columns = "SELECT table_schema, table_name, column_name FROM information_schema.columns WHERE table_schema <> 'public' ORDER BY 1, 2, ordinal_position"
        for query in [relations, columns]:
            yield query, problem(reference.send(query), session.send(query))


def settings(postgres: Twin, node: Twin) -> Results:
    """Each setting is in `pg_settings`, and `SHOW` and `current_setting` agree on it. `surface/session.sql` compares the values that clients use."""
    assert isinstance(postgres, Reference)
    with closing(Session(node)) as session:
        listed = session.result("SELECT name FROM pg_settings").get("rows", [])
        for [name] in postgres.sql("SELECT name FROM pg_settings", DATABASE):
            shown, current = session.result(f"SHOW {name}"), session.result(f"SELECT current_setting('{name}')")
            if "error" in shown or "error" in current:
                yield name, (shown.get("message") or current["message"]).partition("\n")[0]
            elif shown["names"] != [name] or shown["rows"] != current["rows"]:
                yield name, f"SHOW gives {shown['names']} {shown['rows']}, and current_setting {current['rows']}"
            else:
                yield name, None if [name.encode()] in listed else "it isn't in pg_settings"


if __name__ == "__main__":
    report, whole = Report(), {"catalog": catalog, "settings": settings}
    for part in chosen([*whole, *SESSIONS]):
        began = time.monotonic()
        with loaded("expected") as one, loaded("found") as other:
            found = list(whole[part](one, other) if part in whole else sessions(part, one, other))
        report.part(part, found, time.monotonic() - began)
    report.end()
