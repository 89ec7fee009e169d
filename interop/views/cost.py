"""Measures how the cost of views grows: each case at a usual size and at ten times that, in CPU time of the node and its children.

python interop/views/cost.py target/release/mainstem [CASE...]
"""

import json
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from node import Node

ROWS, REPEATS = 5000, 20
TABLES = "CREATE TABLE c (id BIGINT PRIMARY KEY, name TEXT); CREATE TABLE o (id BIGINT PRIMARY KEY, k BIGINT, v BIGINT)"
EVENTS = "CREATE SOURCE o (id BIGINT, k BIGINT, v BIGINT, at TIMESTAMP, WATERMARK FOR at AS at)"
RANKED = "SELECT * FROM (SELECT k, id, row_number() OVER (PARTITION BY k ORDER BY s DESC) AS n FROM (SELECT k, id, sum(v) AS s FROM o GROUP BY k, id)) WHERE n <= 3"
PER_KEY = {
    "top-n": RANKED,
    "distinct": "SELECT k, count(DISTINCT v) AS kinds, count(*) AS n FROM o GROUP BY k",
    "stddev": "SELECT k, stddev(v) AS s FROM o GROUP BY k",
    "outer-join": "SELECT c.id, count(o.id) AS n FROM c LEFT JOIN o ON o.k = c.id GROUP BY c.id",
    "exists": "SELECT id FROM c WHERE EXISTS (SELECT 1 FROM o WHERE o.k = c.id)",
    "frame": "SELECT id, count(*) OVER (PARTITION BY k ORDER BY at RANGE INTERVAL '1' HOUR PRECEDING) AS n FROM o",
}


def processes(node: Node) -> list[Path]:
    assert node.process
    own = Path(f"/proc/{node.process.pid}")
    return [own, *(Path(f"/proc/{child}") for path in own.glob("task/*/children") for child in path.read_text().split())]


def seconds(node: Node) -> float:
    """The kernel's clock for a process also counts its threads that have ended."""
    return sum(time.clock_gettime(~int(process.name) << 3 | 2) for process in processes(node))


def spent(node: Node, work: Callable[[], object]) -> float:
    before = seconds(node)
    work()
    return seconds(node) - before


def send(node: Node, topic: str, rows: list[dict[str, Any]]) -> None:
    for start in range(0, len(rows), 50_000):
        node.send([{"topic": topic, "key": str(row["id"]), "value": json.dumps(row)} for row in rows[start : start + 50_000]])


def orders(ids: range) -> list[dict[str, Any]]:
    return [{"id": at, "k": 1, "v": at * 7919 % 100_003, "at": 1_700_000_000_000 + at} for at in ids]


def per_key(query: str, node: Node, factor: int) -> float:
    """One new row for a key with 5,000 or 50,000."""
    count = ROWS * factor
    node.sql(EVENTS if "RANGE" in query else TABLES)
    send(node, "c", [{"id": 1, "name": "a"}])
    send(node, "o", orders(range(count)))
    node.sql(f"CREATE MATERIALIZED VIEW v AS {query}; SELECT count(*) FROM v", wait=True)

    def step(at: int) -> None:
        send(node, "o", orders(range(at, at + 1)))
        while node.sql("SHOW JOBS")[0][0][3] < at + 1 + ("c" in query.split()):
            time.sleep(0.25)

    return statistics.median(spent(node, partial(step, count + at)) for at in range(REPEATS))


def reading(node: Node, factor: int) -> float:
    """A query of 1,000 rows that were each written 20 or 200 times."""
    node.sql(TABLES)
    send(node, "o", [{"id": at % 1000, "k": 1, "v": at} for at in range(20_000 * factor)])
    query = partial(node.sql, "SELECT * FROM o ORDER BY v DESC LIMIT 5")
    return statistics.median(spent(node, query) for _ in range(REPEATS))


def columns(node: Node, factor: int) -> float:
    """A view that sums 50 or 500 columns, from its statement to its result over 200,000 cells."""
    names = [f"c{at}" for at in range(50 * factor)]
    node.sql(f"CREATE SOURCE o (id BIGINT, {', '.join(f'{name} BIGINT' for name in names)})")
    send(node, "o", [{"id": at % 10} | dict.fromkeys(names, at) for at in range(200_000 // len(names))])
    sums = ", ".join(f"sum({name}) AS {name}" for name in names)
    views = (f"CREATE MATERIALIZED VIEW v{at} AS SELECT id, {sums} FROM o GROUP BY id; SELECT count(*) FROM v{at}" for at in range(3))
    return statistics.median(spent(node, partial(node.sql, view, wait=True)) for view in views)


def joined(node: Node, factor: int) -> float:
    """One update of a row that 100,000 or 1,000,000 rows of 400 bytes are joined with."""
    node.sql("CREATE TABLE c (id BIGINT PRIMARY KEY, name TEXT); CREATE TABLE o (id BIGINT PRIMARY KEY, k BIGINT, note TEXT)")
    send(node, "c", [{"id": 1, "name": "old"}])
    send(node, "o", [{"id": at, "k": 1, "note": "x" * 400} for at in range(100_000 * factor)])
    node.sql("CREATE MATERIALIZED VIEW v AS SELECT o.id, note, name FROM o JOIN c ON o.k = c.id")
    node.sql("CREATE MATERIALIZED VIEW names AS SELECT name, count(*) AS n FROM v GROUP BY name; SELECT * FROM names", wait=True)

    def memory(field: str) -> int:
        lines = (line.split() for process in processes(node)[1:] for line in (process / "status").read_text().splitlines())
        return sum(int(line[1]) for line in lines if line[0] == field) >> 10

    def update() -> None:
        send(node, "c", [{"id": 1, "name": "new"}])
        assert node.sql("SELECT * FROM names", wait=True)[0] == [("new", 100_000 * factor)]

    for process in processes(node)[1:]:
        (process / "clear_refs").write_text("5")
    before, cost = memory("VmRSS:"), spent(node, update)
    print(f"  the memory of SQL went from {before} MiB to a peak of {memory('VmHWM:')}")
    return cost


CASES: dict[str, Callable[[Node, int], float]] = {
    "reading": reading,
    **{name: partial(per_key, query) for name, query in PER_KEY.items()},
    "columns": columns,
    "joined": joined,
}


def measure(case: Callable[[Node, int], float], factor: int) -> float:
    with tempfile.TemporaryDirectory() as folder:
        node = Node(Path(sys.argv[1]), Path(folder), [])
        node.start()
        try:
            for topic in "co":
                node.create_topic(topic, 1)
            return case(node, factor)
        finally:
            node.kill()


if __name__ == "__main__":
    if b"debug build" in subprocess.run([sys.argv[1], "--version"], capture_output=True, check=True).stderr:
        sys.exit("benchmarks refuse a debug build; run `cargo build --release`, and measure target/release/mainstem")
    for chosen in sys.argv[2:] or CASES:
        usual, large = (measure(CASES[chosen], factor) for factor in (1, 10))
        print(f"{chosen}: {usual * 1000:.1f} ms, and {large * 1000:.1f} at ten times: {large / usual:.1f}", flush=True)
