"""DuckDB with its own Iceberg reader. It runs in another process, because only an older release has that extension in a package."""

import json
import os
import subprocess
import sys
from typing import Any

from harness import CACHE

VERSION = "1.5.5"
EXTENSIONS = ("httpfs", "avro", "iceberg")
# DuckDB loads only extensions that its makers have signed.
PROGRAM = """
import duckdb, json, sys
connection = duckdb.connect(config={"autoinstall_known_extensions": False})
for file in sys.argv[1:]:
    connection.load_extension(file)
json.dump(connection.execute(sys.stdin.read()).fetchall(), sys.stdout, default=str)
"""


def sql(statements: str) -> list[list[Any]]:
    """The rows of the last statement. A value that JSON lacks is text."""
    folder = CACHE / f"duckdb-{VERSION}"
    if not (folder / "complete").exists():
        packages = [f"duckdb=={VERSION}", "pytz", *(f"duckdb-extension-{name}=={VERSION}" for name in EXTENSIONS)]
        subprocess.run([sys.executable, "-m", "pip", "install", "--quiet", "--no-deps", "--upgrade", "--target", folder, *packages], check=True)
        (folder / "complete").touch()
    files = [next(folder.rglob(f"{name}.duckdb_extension")) for name in EXTENSIONS]
    command = [sys.executable, "-S", "-c", PROGRAM, *map(str, files)]
    return json.loads(subprocess.check_output(command, input=statements, text=True, env=os.environ | {"PYTHONPATH": str(folder)}))
