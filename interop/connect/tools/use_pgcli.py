"""pgcli: the refresher that fills its completions, and its backslash commands."""

from typing import Any

from pgcli.completion_refresher import CompletionRefresher
from pgcli.pgcompleter import PGCompleter
from pgcli.pgexecute import PGExecute
from pgspecial.main import PGSpecial
from prompt_toolkit.document import Document
from steps import URL, step

EXECUTOR, SPECIAL, COMPLETER = PGExecute(dsn=URL), PGSpecial(), PGCompleter(smart_completion=True)
COMMANDS = [r"\d", r"\dt", r"\dv", r"\dm", r"\di events*", r"\df", r"\dT", r"\d events", r"\d readings", r"\d paid", "SELECT * FROM events ORDER BY id"]


def complete(before: str, after: str, kinds: list[str]) -> Any:
    found = COMPLETER.get_completions(Document(before + after, len(before)), None)
    names = sorted(it.text for it in found if it.display_meta_text in kinds)
    assert names, "there are no completions"
    return names


def run(command: str) -> Any:
    [(_, rows, headers, status, _, succeeded, _)] = EXECUTOR.run(command, SPECIAL)
    assert succeeded, status
    return {"headers": headers, "rows": list(rows or []), "status": status}


for name, refresher in CompletionRefresher.refreshers.items():
    step(f"refresh {name}", refresher, COMPLETER, EXECUTOR)
step("complete tables", complete, "SELECT * FROM public.", "", ["table", "view"])
step("complete columns", complete, "SELECT r.", " FROM readings r", ["column"])
step("complete the columns of a materialized view", complete, "SELECT s.", " FROM sales s", ["column"])
for each in COMMANDS:
    step(each, run, each)
# Their rows describe the server.
for each in [r"\l", r"\dn", r"\du", r"\dx", r"\dt+", r"\d+ events", r"\d sales"]:
    step(each, lambda command: run(command)["headers"], each)
