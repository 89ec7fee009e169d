"""Runs a node of a released binary, and packs its working directory with the steps for a later binary."""

import json
import os
import sqlite3
import subprocess
import sys
import tempfile
import threading
import time
import zipfile
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

Row = dict[str, Any]

# Sinks store absolute paths. This one is valid wherever the test unpacks the archive.
HERE = "/proc/self/cwd"
# Nothing may expire, however old the archive gets.
OPTIONS = [
    "log.retention.ms=-1",
    "offsets.retention.minutes=2147483647",
    "producer.id.expiration.ms=2147483647",
    "offsets.topic.num.partitions=2",
    "group.initial.rebalance.delay.ms=0",
]
TRANSACTION_OPTIONS = [
    "transactional.id.expiration.ms=2147483647",
    "transaction.state.log.num.partitions=2",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms=200",
]
BUCKET = f"file://{HERE}/bucket"
# The bucket keeps its backups for ten years, which is the maximum.
BUCKET_OPTIONS = [f"backup.bucket={BUCKET}", "backup.retention.ms=315360000000", "log.retention.check.interval.ms=1000"]


def lines(rows: Iterable[Row]) -> str:
    return "".join(json.dumps(row) + "\n" for row in rows)


def until(is_true: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 60
    while not is_true():
        if time.monotonic() > deadline:
            raise TimeoutError


class Node:
    """A node of the released binary, and the steps for a later one."""

    def __init__(self, binary: Path, folder: Path, options: list[str], flags: Iterable[str] = ()) -> None:
        self.binary, self.folder, self.options, self.flags = binary, folder, options, list(flags)
        self.steps: list[Row] = []
        self.ports: list[dict[str, int]] = []
        self.env = os.environ | {f"MAINSTEM_{name}": "127.0.0.1:0" for name in ("REGISTRY", "CONNECT", "PSQL")}
        # A busy machine leaves no idle time.
        self.env["MAINSTEM_QUERY_PRIORITY"] = "normal"

    def start(self, addresses: str = "--listen 127.0.0.1:0") -> None:
        command = [str(self.binary), "server", "--data-dir", "data", "--http", "127.0.0.1:0", *addresses.split(), *self.flags]
        command += [word for option in self.options for word in ("-o", option)]
        self.process = subprocess.Popen(command, cwd=self.folder, env=self.env, stderr=subprocess.PIPE, text=True)

    def arguments(self, directory: str) -> str:
        """The arguments with which a later binary starts this node."""
        return " -o ".join([f"--data-dir {directory}", *self.options])

    def await_banner(self) -> None:
        variables = {"kafka": "MAINSTEM_BOOTSTRAP", "registry": "MAINSTEM_REGISTRY_URL", "connect": "MAINSTEM_CONNECT_URL"}
        for line in self.process.stderr or []:
            name, value, *_ = line.split()
            if name == "ready":
                break
            if name in variables:
                self.env[variables[name]] = value
        threading.Thread(target=sys.stderr.writelines, args=[self.process.stderr], daemon=True).start()
        self.client: Row = {"bootstrap.servers": self.env["MAINSTEM_BOOTSTRAP"]}

    def run(self, arguments: str, text: str = "") -> str:
        command = [str(self.binary), *arguments.split()]
        return subprocess.run(command, cwd=self.folder, env=self.env, input=text, text=True, check=True, stdout=subprocess.PIPE).stdout

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def later(self, line: str | list[int], rows: Iterable[Row] = (), text: str = "", kind: str = "run") -> None:
        """Adds a step: a shell line with its input, and the JSON rows that it must print. They may have more keys."""
        self.steps.append({kind: line, "input": text, "rows": list(rows)})

    def later_sql(self, query: str, rows: Iterable[Row]) -> None:
        self.later("mainstem sql --wait --json", rows, query)


def relocate_lake(folder: Path) -> None:
    """Iceberg stores the real path of the lake. HERE is as long, so the files stay valid, once SQLite has emptied its checksummed log."""
    for catalog in folder.glob("lake/catalog.db"):
        connection = sqlite3.connect(catalog)
        connection.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        connection.close()
    for file in filter(Path.is_file, folder.glob("lake/**/*")):
        file.write_bytes(file.read_bytes().replace(str(folder).encode(), HERE.encode()))


def pack(node: Node, archive: Path) -> None:
    relocate_lake(node.folder)
    real = str(node.folder).encode()
    with zipfile.ZipFile(archive, "w", zipfile.ZIP_DEFLATED, compresslevel=9) as packed:
        packed.writestr("steps.json", json.dumps({"options": node.options, "flags": node.flags, "ports": node.ports, "steps": node.steps}))
        for file in sorted(it for it in node.folder.rglob("*") if it.is_file()):
            name, content = file.relative_to(node.folder), file.read_bytes()
            # Definitions, pipelines and a cluster's SQL workers note the temporary folder that they came from. Their jobs don't use it.
            notes_folder = name.parent.name.startswith(("mainstem.definitions-", "mainstem.pipelines-", "__consumer_offsets-"))
            if real in content and not notes_folder and not name.is_relative_to("bucket/logs"):
                sys.exit(f"{name} has a path of this machine")
            # The ballast only reserves space, and its random bytes don't compress.
            packed.writestr(str(name), bytes(len(content)) if name.name == "mainstem-ballast" else content)


@contextmanager
def working_directory() -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="m", dir="/tmp") as folder:
        assert len(folder) == len(HERE)
        yield Path(folder)


@contextmanager
def recording(binary: Path, archive: Path, options: list[str], flags: Iterable[str] = ()) -> Iterator[Node]:
    with working_directory() as folder:
        node = Node(binary, folder, OPTIONS + options, flags)
        node.start()
        try:
            node.await_banner()
            yield node
        finally:
            node.kill()
        pack(node, archive)


@contextmanager
def source_of(node: Node) -> Iterator[Node]:
    """A node of another cluster, for a mirror. Its folder is part of the archive."""
    source = Node(node.binary, node.folder / "source", node.options)
    source.folder.mkdir()
    source.start()
    try:
        source.await_banner()
        yield source
    finally:
        source.kill()
