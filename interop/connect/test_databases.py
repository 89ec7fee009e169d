"""The gate's pipelines: CDC from a real database, through views and sinks, back into that database. The node is killed on the way.

The database runs the query of each view on its own tables, and the sink's table must have the same rows. Upserts would hide a duplicate
change event, so the events must also match the row counts that the database reported.
"""

import json
from collections import Counter

import capture
from apache import JSON
from harness import DIR

ROWS = 100
TABLES = {
    "customers": "id INT PRIMARY KEY, city VARCHAR(20)",
    "orders": "id INT PRIMARY KEY, customer INT, amount DECIMAL(10, 2), note TEXT",
}
VIEWS = {
    "large_orders": "SELECT id, amount, note FROM orders WHERE amount > 20",
    "revenue": "SELECT c.city, count(*) AS sales, sum(o.amount) AS total FROM orders o JOIN customers c ON c.id = o.customer GROUP BY c.city",
}


def test_postgres(postgres, node, eventually):
    source = capture.source(postgres, "cdc", {})
    run_pipeline(Shop(postgres, "postgres", "public"), source, node, eventually)


def test_mariadb(mariadb, node, eventually):
    source = mariadb.source("cdc", {"key.converter": JSON, "value.converter": JSON})
    run_pipeline(Shop(mariadb, "mariadb", mariadb.DATABASE), source, node, eventually)


def run_pipeline(shop, source, node, eventually):
    def compare(when):
        node.wait_for("cdc")
        for view, query in VIEWS.items():
            expected = sorted(shop.server.sql(query))
            assert expected
            eventually(f"{view} {when}", lambda view=view: shop.rows(f"{view}_copy"), expected)

    create_pipeline(shop, source, node)
    compare("after the snapshot")
    shop.change(1)
    compare("after the first changes")

    shop.change(2)  # These may be anywhere in the pipeline at the kill.
    node.kill()
    shop.change(3)  # These are only in the database's log at the restart.
    node.start()
    compare("after the kill")
    shop.change(4)
    compare("after the last changes")

    def events():
        records = node.read(f"cdc.{shop.schema}.orders")
        return Counter(json.loads(record.value())["payload"]["op"] for record in records if record.value())

    eventually("one event for each change", events, shop.order_events)


def create_pipeline(shop, source, node):
    url = DIR / f"url-{shop.server.port}"
    url.write_text(shop.server.url())
    statements = []
    for table, columns in TABLES.items():
        topic = f"cdc.{shop.schema}.{table}"
        node.run("topic", "create", topic, "--partitions=2", "--timeout=120s")
        statements.append(f"CREATE TABLE {table} ({columns}) WITH (topic = '{topic}', format = 'debezium')")
    for view, query in VIEWS.items():
        statements.append(f"CREATE MATERIALIZED VIEW {view} AS {query}")
        statements.append(f"CREATE SINK {view}_copy FROM {view} WITH (connector = '{shop.sink_connector}', url = '${{file:{url}}}')")
    node.put("cdc", source | {"table.include.list": ",".join(f"{shop.schema}.{table}" for table in TABLES)})
    node.sql("; ".join(statements))


class Shop:
    """The application's tables. `order_events` counts the changes of `orders` by Debezium's operation code."""

    def __init__(self, server, sink_connector, schema):
        self.server, self.sink_connector, self.schema = server, sink_connector, schema
        for table, columns in TABLES.items():
            server.sql(f"CREATE TABLE {table} ({columns})")
        server.sql("INSERT INTO customers VALUES (0, 'Turin'), (1, 'Lyon'), (2, 'Malmö'), (3, 'Porto'), (4, 'Graz'), (5, 'Lyon')")
        server.sql(insert_orders(0))
        self.order_events = Counter(r=ROWS)

    def change(self, step):
        """Moves orders across the filter and between groups, and replaces a group. One transaction is rolled back."""
        changes = [
            ("c", insert_orders(step)),
            ("u", f"UPDATE orders SET amount = 100.01 - amount, note = NULL WHERE id % 7 = {step}"),
            ("u", f"UPDATE orders SET customer = (customer + 1) % 6 WHERE id % 5 = {step}"),
            ("d", f"DELETE FROM orders WHERE id % 11 = {step}"),
        ]
        with self.server.connect() as connection, connection.cursor() as cursor:
            for statement in ("BEGIN", "DELETE FROM orders", "ROLLBACK", f"UPDATE customers SET city = 'City {step}' WHERE id = {step}"):
                cursor.execute(statement)
            for operation, statement in changes:
                cursor.execute(statement)
                assert cursor.rowcount > 0
                self.order_events[operation] += cursor.rowcount

    def rows(self, table):
        """`None` until the sink has created the table."""
        exists = self.server.sql(f"SELECT 1 FROM information_schema.tables WHERE table_schema = '{self.schema}' AND table_name = '{table}'")
        return sorted(self.server.sql(f"SELECT * FROM {table}")) if exists else None


def insert_orders(step):
    ids = range(step * ROWS, (step + 1) * ROWS)
    return "INSERT INTO orders VALUES " + ", ".join(f"({n}, {n % 6}, {n * 37 % 100}.{n % 97:02}, 'Zoë''s 😀 {n}')" for n in ids)
