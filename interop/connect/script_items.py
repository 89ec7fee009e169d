"""Presents each script `check_*.py` to pytest as one test for each system.

A script starts its servers when it is imported. So it runs in a process of its own, and its exit code is the result.
"""

import contextlib
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

SYSTEMS = ("mainstem", "kafka")
# These check something that Apache Kafka doesn't have, or that doesn't depend on the log.
MAINSTEM_ONLY = {
    "attach", "avro", "backup", "binlog", "binlog_drift", "clickhouse", "contracts", "dead_link", "endurance", "full_disk", "functions", "glue", "http",
    "http_sink", "identities", "java_connector", "jdbc_debezium", "jdbc_mysql", "lake_faults", "leftovers", "lives", "mcp", "merges", "mirror",
    "mirror_rights", "mirror_traps", "models", "mqtt", "mysql_debezium", "mysql_values", "openapi", "openlineage", "pooler", "psql", "published",
    "queries", "reconcile", "replace", "schedules", "shared_lake", "shippers", "signals", "stores", "surface", "tier", "tools", "topic_tables",
    "transforms", "types", "upgrade", "upkeep", "upserts", "warehouse",
}
# The exit code after Apache Kafka has logged that it skipped transaction markers. See `crates/xtask/src/interop/lost_markers.rs`.
LOST_MARKERS = 75
LOST_MARKERS_RETRIES = 4


class ScriptFile(pytest.File):
    def collect(self) -> Iterator[pytest.Item]:
        for system in SYSTEMS:
            if system == "mainstem" or self.path.stem.removeprefix("check_") not in MAINSTEM_ONLY:
                yield ScriptItem.from_parent(self, name=system)


class ScriptItem(pytest.Item):
    """One run of a script. The item's name is the system."""

    def runtest(self) -> None:
        code = run_script(self.path, self.name)
        for _ in range(LOST_MARKERS_RETRIES):
            if code != LOST_MARKERS:
                break
            self.warn(UserWarning("Apache Kafka lost transaction markers (KAFKA-20734), so the script ran again"))
            code = run_script(self.path, self.name)
        if code != 0:
            pytest.fail(f"{self.path.name} exited with code {code}", pytrace=False)

    def reportinfo(self) -> tuple[Path, int, str]:
        return self.path, 0, f"{self.path.name} on {self.name}"


def run_script(path: Path, system: str) -> int:
    """Prints the script's output as it arrives, and returns its exit code."""
    env = {**os.environ, "AGAINST": system, "PYTHONUNBUFFERED": "1"}
    # A pipe would stay open if a child outlived the script.
    with tempfile.NamedTemporaryFile() as output, open(output.name, errors="replace") as reader:
        # In its own session, the script gets only our signal. A second one would interrupt its cleanup.
        script = subprocess.Popen([sys.executable, path], env=env, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True)
        try:
            while script.returncode is None:
                with contextlib.suppress(subprocess.TimeoutExpired):
                    script.wait(timeout=1)
                print(reader.read(), end="", flush=True)
        finally:
            script.terminate()
            script.wait()
    return script.returncode
