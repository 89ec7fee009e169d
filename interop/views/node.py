"""A node on free ports, with its SQL and a producer."""

import json
import random
import socket
import subprocess
import time
from decimal import Decimal
from pathlib import Path
from typing import Any

import requests
from confluent_kafka import Producer

PATIENCE_SECONDS = 180
Row = tuple[Any, ...]


class SqlError(Exception):
    """The node has refused a statement, or couldn't finish it."""


def free_address() -> str:
    """Below the ports of outgoing connections, so that none of them takes the port of a killed node."""
    while True:
        port = random.randrange(10_000, 32_000)
        with socket.socket() as probe:
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
        return f"127.0.0.1:{port}"


class Node:
    def __init__(self, binary: Path, folder: Path, options: list[str]) -> None:
        self.binary, self.folder, self.options = str(binary.resolve()), folder, options
        self.bootstrap, self.http = free_address(), free_address()
        self.process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        command = [self.binary, "server", "--listen", self.bootstrap, "--http", self.http, "--registry=off", "--connect=off", "--psql=off"]
        with (self.folder / "log").open("a") as log:
            self.process = subprocess.Popen([*command, *self.options], cwd=self.folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        deadline = time.monotonic() + PATIENCE_SECONDS
        while not self.is_ready():
            assert self.process.poll() is None and time.monotonic() < deadline, f"the node didn't start:\n{self.log()}"
            time.sleep(0.1)
        self.producer = Producer({"bootstrap.servers": self.bootstrap, "enable.idempotence": True, "log_level": 0})

    def is_ready(self) -> bool:
        try:
            return requests.get(f"http://{self.http}/readyz", timeout=PATIENCE_SECONDS).ok
        except requests.ConnectionError:
            return False

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def log(self) -> str:
        return (self.folder / "log").read_text(errors="replace")[-2000:]

    def create_topic(self, name: str, partitions: int) -> None:
        options = ["--bootstrap", self.bootstrap, "--quiet", "--retention=forever", f"--partitions={partitions}"]
        subprocess.run([self.binary, "topic", "create", name, *options], check=True, stdout=subprocess.DEVNULL)

    def topics(self) -> set[str]:
        return set(self.producer.list_topics(timeout=PATIENCE_SECONDS).topics)

    def send(self, records: list[dict[str, Any]]) -> None:
        errors = []
        for record in records:
            self.producer.produce(**record, on_delivery=lambda error, _: errors.append(error))
        assert self.producer.flush(PATIENCE_SECONDS) == 0 and not any(errors), errors

    def sql(self, text: str, wait: bool = False) -> tuple[list[Row], list[str]]:
        """Returns rows and warnings."""
        response = requests.post(f"http://{self.http}/sql", json={"sql": text, "wait": wait}, timeout=PATIENCE_SECONDS)
        rows, warnings = [], []
        for line in filter(None, response.content.splitlines()):
            fields = json.loads(line, parse_float=Decimal)
            if list(fields) == ["error"]:
                raise SqlError(line.decode())
            if list(fields) == ["warning"]:
                warnings.append(fields["warning"])
            else:
                rows.append(tuple(fields.values()))
        response.raise_for_status()
        return rows, warnings
