"""`cargo xtask bench connect --only pipeline`: capture from PostgreSQL, a view, and a sink into PostgreSQL, on one node with its defaults.

Each round inserts the rows and then updates them. It ends when the copy has the last change, and fails unless the copy equals the view's query.
"""

import sys
import time
from statistics import median

from capture import is_streaming, source
from harness import (
    DIR,
    MAINSTEM,
    Clients,
    ConnectApi,
    Postgres,
    Server,
    free_port,
    wait,
)
from measure import family_cpu_seconds

ROWS, ROUNDS = map(int, sys.argv[1:3])
STEP = 1000
COLUMNS = "id BIGINT PRIMARY KEY, customer INT, product TEXT, quantity INT, amount DECIMAL(10,2), paid BOOLEAN, at TIMESTAMP, note TEXT"
ROW = "n, n % 1000, 'product-' || n % 97, 1 + n % 5, n % 10000 / 100.0, false, now(), md5(n::text)"
QUERY = "SELECT id, customer, product, quantity * amount AS total, paid FROM orders"


class Node(Server, Clients, ConnectApi):
    def __init__(self) -> None:
        port, self.bootstrap = free_port(), f"127.0.0.1:{free_port()}"
        self.url = f"http://127.0.0.1:{port}"
        services = [f"--listen={self.bootstrap}", f"--connect=127.0.0.1:{port}", "--registry=off", "--http=off", "--psql=off"]
        super().__init__("node", [MAINSTEM, "server", "--data-dir", DIR / "data", *services], port)


def change(first: int) -> tuple[float, float]:
    """Changes per second, and per CPU-second of the node."""
    began, used, last = time.monotonic(), family_cpu_seconds(node.process.pid), first + ROWS - 1
    ranges = [(start, min(last, start + STEP - 1)) for start in range(first, last + 1, STEP)]
    with postgres.connect() as connection:
        for start, end in ranges:
            connection.execute(f"INSERT INTO orders SELECT {ROW} FROM generate_series({start}, {end}) n")
        for start, end in ranges:
            connection.execute(f"UPDATE orders SET paid = true WHERE id BETWEEN {start} AND {end}")
        wait("the copy", lambda: connection.execute(f"SELECT 1 FROM copy WHERE id = {last} AND paid").fetchall(), seconds=600)
    return 2 * ROWS / (time.monotonic() - began), 2 * ROWS / (family_cpu_seconds(node.process.pid) - used)


node, postgres = Node(), Postgres()
postgres.sql(f"CREATE TABLE orders ({COLUMNS}); CREATE PUBLICATION shop FOR TABLE orders; INSERT INTO orders (id) VALUES (0)")
node.run("topic", "create", "shop.public.orders", "--retention", "forever")
node.put("shop", source(postgres, "shop", {"table.include.list": "public.orders"}))
wait("the stream", lambda: is_streaming(postgres, "shop"))
for statement in [
    f"CREATE TABLE orders ({COLUMNS}) WITH (topic = 'shop.public.orders', format = 'debezium')",
    f"CREATE MATERIALIZED VIEW totals AS {QUERY}",
    f"CREATE SINK copy FROM totals WITH (connector = 'postgres', url = '{postgres.url()}', table = 'copy')",
]:
    node.run("sql", "--wait", "-e", statement)
# The first round warms up.
rounds = [change(1 + turn * ROWS) for turn in range(ROUNDS + 1)][1:]
assert postgres.sql(f"({QUERY} EXCEPT TABLE copy) UNION ALL (TABLE copy EXCEPT {QUERY}) LIMIT 1") == []
for unit, rates in zip(["second", "CPU-second of the node"], zip(*rounds, strict=True), strict=True):
    print(f"changes per {unit}: {median(rates):,.0f} ({min(rates):,.0f} to {max(rates):,.0f})")
