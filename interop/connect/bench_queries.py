"""`cargo xtask bench queries`: the CPU time of queries at the PostgreSQL port, beside DuckDB on one thread. Both must give the same rows."""

import json
import os
import sys
import time
from collections import defaultdict
from collections.abc import Callable
from functools import partial
from statistics import median

import duckdb
import psycopg
from harness import DIR, MAINSTEM, Clients, Server, check, free_port, wait
from measure import exact_cpu_seconds

ROWS, ROUNDS = map(int, sys.argv[1:])
COLUMNS = {"id": "BIGINT", "customer": "BIGINT", "city": "TEXT", "status": "TEXT", "amount": "DECIMAL(10,2)", "placed": "TIMESTAMP"}
DECLARED = ", ".join(f"{name} {kind}" for name, kind in COLUMNS.items())
GENERATED = """SELECT id, id * 7919 % 100000 AS customer, 'city ' || id * 31 % 100 AS city, 'status ' || id % 5 AS status,
    (id % 100000 / 100)::DECIMAL(10,2) AS amount, TIMESTAMP '2026-01-01' + to_seconds(id) AS placed FROM range(?, ?) AS ids(id)"""
RECENT = ROWS - ROWS // 100
TOTAL = "SELECT count(*), sum(amount) FROM {}"
SINCE = f"placed >= TIMESTAMP '2026-01-01' + INTERVAL '{RECENT} seconds'"
SMALL = {
    "`SELECT 1 + 1`": "SELECT 1 + 1",
    "a computed column of one row": "SELECT n + 1 FROM cities WHERE city = 'city 7'",
    "the top 5 of 100 rows": "SELECT city, total FROM cities ORDER BY total DESC, city LIMIT 5",
    "a join with `GROUP BY`": "SELECT a.n, count(*) FROM cities a JOIN cities b ON a.city = b.city GROUP BY 1 ORDER BY 1",
}
REPEATS = 50
# The CPU-seconds of Mainstem and of DuckDB in each round, by case.
results: dict[str, list[tuple[float, float]]] = defaultdict(list)


class Bench(Clients):
    def __init__(self) -> None:
        self.bootstrap, port = f"127.0.0.1:{free_port()}", free_port()
        flags = ["--listen", self.bootstrap, f"--psql=127.0.0.1:{port}", "--http=off", "--registry=off", "--connect=off"]
        self.node = Server("node", [MAINSTEM, "server", "--data-dir", DIR / "data", *flags], port)
        self.url = f"postgresql://bench@127.0.0.1:{port}/mainstem"
        self.ours = psycopg.connect(self.url, autocommit=True, prepare_threshold=None)
        self.theirs, self.rows = duckdb.connect(config={"threads": 1}), 0

    def restart(self) -> None:
        """Empties the node's caches. The files stay in the page cache, like DuckDB's."""
        self.node.kill(15)
        self.node.start()
        self.ours = psycopg.connect(self.url, autocommit=True, prepare_threshold=None)
        self.ours.execute("SELECT 1")

    def append(self, count: int) -> None:
        file = DIR / f"orders-{self.rows:010}.json"
        self.theirs.execute(f"COPY ({GENERATED}) TO '{file}'", [self.rows, self.rows + count])
        self.run("produce", "orders", file)
        self.rows += count

    def compare(self, case: str, ours: str, theirs: str | None = None, repeats: int = 1) -> None:
        mine = timed(partial(exact_cpu_seconds, self.node.process.pid), lambda: self.ours.execute(ours).fetchall(), repeats)
        other = timed(time.process_time, lambda: self.theirs.execute(theirs or ours).fetchall(), repeats)
        assert mine[0] == other[0], (case, mine[0], other[0])
        results[case].append((mine[1], other[1]))


def timed(clock: Callable[[], float], query: Callable[[], object], repeats: int) -> tuple[object, float]:
    began = clock()
    answers = [query() for _ in range(repeats)]
    return answers[-1], (clock() - began) / repeats


def scans(bench: Bench, since: object) -> None:
    bench.restart()
    total = TOTAL.format("orders")
    bench.compare("the last 1 %, by `_time`", f"{total} WHERE _time >= TIMESTAMP '{since}'", f"{total} WHERE {SINCE}")
    bench.restart()
    last = "SELECT id, city FROM orders ORDER BY {} DESC LIMIT 10"
    bench.compare("the last ten records", last.format("_offset"), last.format("id"))
    bench.compare("the first `GROUP BY`", "SELECT city, count(*), sum(amount) FROM orders GROUP BY 1 ORDER BY 1")
    bench.append(1000)
    bench.compare("another, after 1,000 new records", "SELECT status, max(customer) FROM orders GROUP BY 1 ORDER BY 1")
    bench.compare("then `count(*)`", "SELECT count(*) FROM orders")
    bench.compare("then the last 1 %, by a TIMESTAMP column", f"{total} WHERE {SINCE}")


def lake(bench: Bench) -> None:
    bench.ours.execute(f"CREATE SINK lake FROM orders WITH (connector = 'iceberg', warehouse = '{DIR}/data/files/lake', table = 'bench.orders')")
    bench.run("sql", "--wait", "-e", "SELECT 1")
    wait("the lake", lambda: is_full(bench), seconds=600)
    bench.ours.execute("PAUSE lake")
    bench.theirs.execute(f"COPY orders TO '{DIR}/orders.parquet'; CREATE VIEW lake AS FROM '{DIR}/orders.parquet'")
    for _ in range(ROUNDS):
        bench.compare("lake: the sum of one column", "SELECT sum(amount) FROM lake")
        bench.compare("lake: the last 1 %", f"{TOTAL.format('lake')} WHERE {SINCE}")


def is_full(bench: Bench) -> bool:
    time.sleep(2)
    try:
        return bench.ours.execute("SELECT count(*) FROM lake").fetchall() == [(bench.rows,)]
    except psycopg.Error:
        return False


def small(bench: Bench) -> None:
    cities = "SELECT city, count(*) AS n, sum(amount) AS total FROM orders GROUP BY city"
    bench.theirs.execute(f"CREATE TABLE cities AS {cities}")
    bench.run("sql", "--wait", "-e", f"CREATE MATERIALIZED VIEW cities AS {cities}; SELECT count(*) FROM cities")
    for others in [0, 200]:
        for at in range(others):
            bench.ours.execute(f"CREATE SOURCE other{at} ({DECLARED})")
        for case, query in SMALL.items():
            bench.ours.execute(query)
            for _ in range(ROUNDS):
                bench.compare(f"{case}, beside {others} other sources", query, repeats=REPEATS)


def main() -> None:
    bench = Bench()
    bench.run("topic", "create", "orders", "--partitions", "1", "--retention", "forever")
    bench.append(RECENT)
    bench.append(ROWS - RECENT)
    os.sync()
    bench.ours.execute(f"CREATE SOURCE orders ({DECLARED})")
    bench.theirs.execute(f"CREATE VIEW orders AS FROM read_json('{DIR}/orders-*.json', columns = {json.dumps(COLUMNS).replace(chr(34), chr(39))})")
    [(since,)] = bench.ours.execute(f"SELECT _time FROM orders WHERE id = {RECENT}").fetchall()
    check("both have all rows", *(side.execute("SELECT count(*) FROM orders").fetchall() for side in (bench.ours, bench.theirs)))
    for _ in range(ROUNDS):
        scans(bench, since)
    lake(bench)
    small(bench)
    print("| query | CPU, ms | DuckDB's | times DuckDB's |\n|---|--:|--:|--:|")
    for case, rounds in results.items():
        ratios = sorted(ours / theirs for ours, theirs in rounds)
        ours, theirs = (1000 * median(side) for side in zip(*rounds))
        print(f"| {case} | {ours:,.1f} | {theirs:,.1f} | {median(ratios):.3g} [{ratios[0]:.3g}–{ratios[-1]:.3g}] |")


main()
