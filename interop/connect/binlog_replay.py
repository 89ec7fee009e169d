"""Replays the topics of a MySQL source, and compares the result with what the server selects."""

import json
import uuid
from collections import Counter
from typing import Any

from harness import Cluster, Worker, check, wait
from mysql_servers import BinlogServer

OPTIONS = {
    "key.converter.schemas.enable": False,
    "value.converter.schemas.enable": False,
    "value.converter.replace.null.with.default": False,
    "skipped.operations": "none",
}


class Replay:
    """A connector, and its topics. A row in the table `marks` shows how far it has read."""

    def __init__(self, cluster: Cluster, worker: Worker, server: BinlogServer, name: str, options: dict[str, Any] | None = None) -> None:
        self.cluster, self.worker, self.server, self.name = cluster, worker, server, name
        server.sql("CREATE TABLE IF NOT EXISTS marks (id char(32) PRIMARY KEY)")
        self.config = server.source(name, OPTIONS)
        self.configure(options or {})

    def configure(self, options: dict[str, Any]) -> None:
        self.config |= options
        self.worker.put(self.name, self.config)

    def stop(self) -> None:
        self.worker.call("PUT", f"/connectors/{self.name}/stop")
        wait("the task to end", lambda: not self.worker.tasks(self.name))

    def resume(self, options: dict[str, Any] | None = None) -> None:
        self.configure(options or {})
        self.worker.call("PUT", f"/connectors/{self.name}/resume")

    def events(self, table: str) -> list[dict[str, Any]]:
        return [json.loads(record.value()) for record in self.cluster.read(f"{self.name}.{self.server.DATABASE}.{table}") if record.value()]

    def offset(self, key: str, value: str) -> dict[str, Any]:
        """The offset whose partition has this entry."""
        stored = self.worker.call("GET", f"/connectors/{self.name}/offsets")["offsets"]
        return next((one["offset"] for one in stored if one["partition"].get(key) == value), {})

    def status(self) -> str:
        return "\n".join(task.get("trace", "") for task in self.worker.tasks(self.name))

    def catch_up(self) -> None:
        """The first mark may arrive before a snapshot has ended. The second can't."""
        self._pass_mark()
        self._pass_mark()

    def _pass_mark(self) -> None:
        mark = uuid.uuid4().hex
        self.server.sql(f"INSERT INTO marks VALUES ('{mark}')")
        wait(f"{self.name} to catch up", lambda: self.worker.wait_for(self.name) and mark in str(self.events("marks")), pause=0.3)

    def check(self, what: str, *tables: str) -> None:
        """Counts whole rows and ignores keys, so a repeated, lost or reordered event shows."""
        self.catch_up()
        wrong = []
        for table in tables:
            rows: Counter[tuple] = Counter()
            for event in self.events(table):
                if event["op"] == "t":
                    rows.clear()
                if old := tuple((event["before"] or {}).values()):
                    rows[old] -= 1
                    assert rows[old] >= 0, f"{what}: the topic doesn't have the row of {event}"
                if event["after"]:
                    rows[tuple(event["after"].values())] += 1
            rows.subtract(self.server.sql(f"SELECT * FROM {table}"))
            wrong += [(table, row, surplus) for row, surplus in rows.items() if surplus]
        check(f"{self.server.NAME}: {what}", wrong, [])

    def reports(self, what: str, words: str, state: str = "RUNNING") -> None:
        self.worker.wait_for(self.name, state)
        wait(f"the status to say {words!r}", lambda: words in self.status(), seconds=60)
        check(f"{self.server.NAME}: {what}", self.server.PASSWORD not in self.status())


def numbers(count: int) -> str:
    """A table with the column `n`, from 0 to `count - 1`."""
    digits = " UNION ALL ".join(f"SELECT {digit} d" for digit in range(10))
    places = range(len(str(count - 1)))
    total, tables = " + ".join(f"p{at}.d * {10**at}" for at in places), ", ".join(f"({digits}) p{at}" for at in places)
    return f"(SELECT {total} n FROM {tables} WHERE {total} < {count}) numbers"
