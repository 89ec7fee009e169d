"""Unmodified tools get the same from a node as from PostgreSQL. `check_tools.py superset dbt` runs only these.

A program in `tools/` drives each tool, and prints a line for each step. Tools that no package registry has are replayed: see `replay.py`.
"""

import fcntl
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import replay
from harness import CACHE, DIR, chosen
from servers import conda
from twins import (
    DATABASE,
    FOLDER,
    Candidate,
    Reference,
    Report,
    difference,
    loaded,
    url,
)

# The file in `tools/requirements/` of each tool in Python.
REQUIREMENTS = {"superset": "superset", "dbt": "dbt", "duckdb": "duckdb", "pandas": "python", "asyncpg": "python", "adbc": "python", "pgcli": "python"}
TOOLS = [*REQUIREMENTS, "typeorm", *replay.TOOLS]


def installed(name: str, pins: Path, install: Callable[[Path], None]) -> Path:
    """A folder in the cache. It is installed again when its pinned versions change."""
    folder = CACHE / f"tools-{name}"
    CACHE.mkdir(parents=True, exist_ok=True)
    with (CACHE / f"tools-{name}.lock").open("w") as turn:
        fcntl.flock(turn, fcntl.LOCK_EX)
        mark = folder / "pinned"
        if not mark.exists() or mark.read_text() != pins.read_text():
            shutil.rmtree(folder, ignore_errors=True)
            install(folder)
            shutil.copy(pins, mark)
    return folder


def python(name: str) -> Path:
    pins = FOLDER / f"requirements/{name}.txt"

    def install(folder: Path) -> None:
        # Superset pins a NumPy that has no build for a newer Python.
        program = conda(CACHE / "python-3.12", "python=3.12") / "python" if name == "superset" else sys.executable
        subprocess.run([program, "-m", "venv", folder], check=True)
        subprocess.run([folder / "bin/python", "-m", "pip", "install", "--quiet", "--no-cache-dir", "--no-compile", "--no-deps", "-r", pins], check=True)

    return installed(name, pins, install) / "bin/python"


def node_modules() -> Path:
    def install(folder: Path) -> None:
        folder.mkdir()
        for file in ["package.json", "package-lock.json"]:
            shutil.copy(FOLDER / file, folder)
        subprocess.run(["npm", "ci", "--silent", "--no-audit", "--ignore-scripts"], cwd=folder, check=True)

    return installed("node", FOLDER / "package-lock.json", install) / "node_modules"


def add_undeclared_topic(server: Reference | Candidate) -> None:
    if isinstance(server, Candidate):
        server.run("produce", "visits", input='{"id":1,"page":"home"}\n{"id":2,"page":"cart"}\n')
    else:
        server.sql("CREATE TABLE visits (id BIGINT, page TEXT); INSERT INTO visits VALUES (1, 'home'), (2, 'cart')", DATABASE)


def steps(tool: str, server: Reference | Candidate) -> dict[str, Any]:
    """Each step has a `result` or an `error`."""
    if tool in replay.TOOLS:
        return replay.steps(tool, server.port)
    if tool == "pandas":
        add_undeclared_topic(server)
    home = Path(tempfile.mkdtemp(dir=DIR))
    if tool == "typeorm":
        (home / "node_modules").symlink_to(node_modules())
        command = ["node", "--no-deprecation", shutil.copy(FOLDER / "use_typeorm.mjs", home)]
    else:
        command = [python(REQUIREMENTS[tool]), FOLDER / f"use_{tool}.py"]
    # The tools keep their files in the home folder, and must not read the user's settings.
    env = {"PATH": os.environ["PATH"], "HOME": str(home), "LANG": "C.UTF-8", "TZ": "UTC"}
    done = subprocess.run(["timeout", "600", *command, url(server.port)], cwd=home, env=env, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    lines = [json.loads(line.removeprefix("STEP ")) for line in done.stdout.splitlines() if line.startswith("STEP ")]
    found = {line.pop("step"): line for line in lines}
    assert len(found) == len(lines), f"two steps of {tool} have the same name"
    return found | ({"the program": {"error": f"exit code {done.returncode}: {done.stderr[-600:]}"}} if done.returncode else {})


def problem(expected: dict[str, Any] | None, found: dict[str, Any] | None) -> str | None:
    if expected and "error" in expected:
        return f"it fails on PostgreSQL: {expected['error']}"
    if found and "error" in found:
        return found["error"] or "an error without a text"
    if not expected or not found:
        return "only one side reached this step"
    return None if found == expected else difference(expected["result"], found["result"])


def compare(tool: str) -> list[tuple[str, str | None]]:
    with loaded("expected") as postgres:
        expected = steps(tool, postgres)
    with loaded("found") as node:
        found = steps(tool, node)
    return [(step, problem(expected.get(step), found.get(step))) for step in expected | found]


if __name__ == "__main__":
    report = Report()
    for each in chosen(TOOLS):
        began = time.monotonic()
        report.part(each, compare(each), time.monotonic() - began)
    report.end()
