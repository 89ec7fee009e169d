"""`cargo xtask bench lookups`: pgbench looks up rows by key, in a view and in the same table of PostgreSQL. Then it inserts single rows."""

import os
import statistics
import subprocess
import sys
import time
from itertools import product
from pathlib import Path

import psycopg
from harness import DIR, MAINSTEM, RANDOM, Postgres, Server, check, free_port
from measure import children, family_cpu_seconds

ROWS, ROUNDS, SECONDS = map(int, sys.argv[1:])
CLIENTS = 4
QUERY = "SELECT id, customer, status, amount FROM big_orders WHERE id = "
TABLE = f"""CREATE TABLE big_orders AS SELECT id, id * 7919 % 100000 AS customer, 'status ' || id % 5 AS status,
    (id % 100000 / 100.0)::DECIMAL(10,2) AS amount FROM generate_series(1::BIGINT, {ROWS}) AS id"""
VIEW = """CREATE TABLE orders (id BIGINT PRIMARY KEY, customer BIGINT, status TEXT, amount DECIMAL(10,2));
    CREATE MATERIALIZED VIEW big_orders AS SELECT * FROM orders WHERE amount >= 0;
    SELECT id FROM big_orders WHERE false"""


def resident_mib(server: Server) -> float:
    family = [server.process.pid, *children(server.process.pid)]
    return sum(int(Path(f"/proc/{process}/status").read_text().split("RssAnon:")[1].split()[0]) for process in family) / 1024


def measure(server: Server, url: str, script: str, mode: str) -> tuple[float, float, float, float]:
    """Statements per second, the server's CPU for each in µs, and the median and p99 in ms."""
    used = family_cpu_seconds(server.process.pid)
    options = ["-n", "-f", f"{script}.sql", "-M", mode, "-c", str(CLIENTS), "-T", str(SECONDS), "--log"]
    subprocess.run(["pgbench", *options, url], cwd=DIR, check=True, stdout=subprocess.DEVNULL)
    used = family_cpu_seconds(server.process.pid) - used
    [log] = DIR.glob("pgbench_log.*")
    times = sorted(int(line.split()[2]) / 1000 for line in log.read_text().splitlines())
    log.unlink()
    return len(times) / SECONDS, used / len(times) * 1e6, times[len(times) // 2], times[len(times) * 99 // 100]


def load(table: psycopg.Connection, bootstrap: str) -> None:
    for statement in [TABLE, "ALTER TABLE big_orders ADD PRIMARY KEY (id)", "VACUUM ANALYZE big_orders", "CHECKPOINT"]:
        table.execute(statement)
    file = DIR / "orders.jsonl"
    with file.open("wb") as out, table.cursor().copy("COPY (SELECT row_to_json(o) FROM big_orders o) TO STDOUT") as rows:
        out.writelines(rows)
    for command in [["topic", "create", "orders", "--retention", "forever"], ["produce", "orders", str(file)], ["sql", "--wait", "-e", VIEW]]:
        subprocess.run([MAINSTEM, *command, "--bootstrap", bootstrap], check=True)
    file.unlink()
    os.sync()


def main() -> None:
    # Both sides have all rows in their own memory.
    postgres, port, bootstrap = Postgres("shared_buffers=2GB"), free_port(), f"127.0.0.1:{free_port()}"
    off = ["--http=off", "--registry=off", "--connect=off"]
    node = Server("node", [MAINSTEM, "server", "--data-dir", DIR / "data", "--listen", bootstrap, f"--psql=127.0.0.1:{port}", *off], port)
    url = f"postgresql://bench@127.0.0.1:{port}/mainstem"
    with postgres.connect() as table, psycopg.connect(url, autocommit=True) as view:
        load(table, bootstrap)
        table.execute("CREATE EXTENSION pg_prewarm; SELECT pg_prewarm('big_orders'), pg_prewarm('big_orders_pkey')")
        began, memory = time.monotonic(), resident_mib(node)
        view.execute(QUERY + "1")
        print(f"the first look-up built the index in {time.monotonic() - began:.1f} s; the node grew by {resident_mib(node) - memory:.0f} MiB")
        keys = [0, 1, ROWS, *RANDOM.choices(range(ROWS), k=1000)]
        check("both give the same rows", *([side.execute(QUERY + "%s", [key]).fetchall() for key in keys] for side in (view, table)))
        for side in (view, table):
            side.execute("CREATE TABLE added (id BIGINT PRIMARY KEY, n INT, note TEXT)")
    (DIR / "insert.sql").write_text(f"\\set id random(1, {2**62})\nINSERT INTO added VALUES (:id, :client_id, 'new');\n")
    (DIR / "lookup.sql").write_text(f"\\set id random(1, {ROWS})\n{QUERY}:id;\n")
    print("| server | mode | per second | CPU, µs | median, ms | p99, ms |\n|---|---|--:|--:|--:|--:|")
    for script, mode in product(["lookup", "insert"], ["simple", "prepared"]):
        # The first round warms up.
        rounds = [(measure(node, url, script, mode), measure(postgres, postgres.url(), script, mode)) for _ in range(ROUNDS + 1)][1:]
        for name, figures in zip(["Mainstem", "PostgreSQL"], zip(*rounds)):
            rate, cpu, median, p99 = map(statistics.median, zip(*figures))
            print(f"| {name} | {script}, {mode} | {rate:,.0f} | {cpu:.0f} | {median:.2f} | {p99:.2f} |", flush=True)


main()
