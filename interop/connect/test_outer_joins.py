"""An application commits an order in its database, and then sends a payment to Kafka. An outer join must never miss that order."""

import json

import capture
import pytest
from apache import JSON
from confluent_kafka import Producer
from harness import wait

VIEWS = {
    "direct": "SELECT p.id, o.city FROM payments p LEFT JOIN orders o ON o.id = p.id",
    "indirect": "SELECT p.id, o.city FROM payments p LEFT JOIN named o ON o.id = p.id",
    "orphans": "SELECT p.id, CAST(NULL AS TEXT) AS city FROM payments p WHERE NOT EXISTS (SELECT 1 FROM orders o WHERE o.id = p.id)",
}


class Shop:
    def __init__(self, server, node):
        self.server, self.node, self.paid = server, node, 0
        self.producer = Producer({"bootstrap.servers": node.bootstrap, "linger.ms": 0, "enable.idempotence": True, "log_level": 0})

    def sell(self, count):
        """Every seventh payment has no order."""
        with self.server.connect() as connection, connection.cursor() as cursor:
            for number in range(self.paid + 1, self.paid + count + 1):
                if number % 7:
                    cursor.execute(f"INSERT INTO orders VALUES ({number}, 'city {number}')")
                self.producer.produce("payments", json.dumps({"id": number}), str(number))
                assert self.producer.flush(60) == 0
        self.paid += count

    def rows(self, view):
        return sorted((row["id"], row["city"]) for row in (json.loads(record.value()) for record in self.node.read(view)))

    def compare(self):
        cities = dict(self.server.sql("SELECT id, city FROM orders"))
        joined = [(number, cities.get(number)) for number in range(1, self.paid + 1)]
        for view in VIEWS:
            expected = [row for row in joined if view != "orphans" or row[1] is None]
            wait(f"the rows of {view}", lambda view=view, expected=expected: len(self.node.read(view)) >= len(expected))
            assert self.rows(view) == expected, view


@pytest.mark.parametrize("kind", ["postgres", "mariadb"])
def test_an_outer_join_waits_for_the_source_of_its_table(kind, node, request):
    server = request.getfixturevalue(kind)
    schema = "public" if kind == "postgres" else server.DATABASE
    source = capture.source(server, "cdc", {}) if kind == "postgres" else server.source("cdc", {"key.converter": JSON, "value.converter": JSON})
    server.sql("CREATE TABLE orders (id INT PRIMARY KEY, city VARCHAR(20))")
    for topic in ["payments", f"cdc.{schema}.orders"]:
        node.run("topic", "create", topic, "--partitions=2", "--timeout=120s")
    node.put("cdc", source | {"table.include.list": f"{schema}.orders"})
    node.sql(f"""CREATE SOURCE payments (id INT);
        CREATE TABLE orders (id INT PRIMARY KEY, city TEXT) WITH (topic = 'cdc.{schema}.orders', format = 'debezium');
        CREATE MATERIALIZED VIEW named AS SELECT id, city FROM orders WHERE city <> '';
        {"".join(f"CREATE MATERIALIZED VIEW {view} AS {query};" for view, query in VIEWS.items())}""")
    shop = Shop(server, node)
    for _ in range(2):
        shop.sell(100)
        shop.compare()

    node.stop("cdc")
    shop.sell(10)
    wait("the views to name the source", lambda: node.sql("SHOW JOBS").count("cdc-0 has caught up") == len(VIEWS))
    node.restart()
    shop.sell(10)
    assert len(shop.rows("direct")) == 200
    node.resume("cdc")
    shop.compare()

    # No order can arrive anymore.
    node.stop("cdc")
    shop.producer.produce("payments", json.dumps({"id": shop.paid + 1}))
    shop.producer.flush(60)
    shop.paid += 1
    node.call("DELETE", "/connectors/cdc")
    shop.compare()
