"""An application commits an order in its database, and then sends a payment to Kafka. An outer join must never miss that order."""

import json
from concurrent.futures import ThreadPoolExecutor
from concurrent.futures import wait as wait_for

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


def open_shop(kind, server, node):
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
    return Shop(server, node)


@pytest.mark.parametrize("kind", ["postgres", "mariadb"])
def test_an_outer_join_waits_for_the_source_of_its_table(kind, node, request):
    shop = open_shop(kind, request.getfixturevalue(kind), node)
    for _ in range(2):
        shop.sell(100)
        shop.compare()

    node.stop("cdc")
    shop.sell(10)
    wait("the views to name the source", lambda: node.sql("SHOW JOBS").count("waits for the source that writes topic") == len(VIEWS))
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


def test_no_order_is_missed_at_the_switch_of_the_view_before_the_join(postgres, node):
    shop = open_shop("postgres", postgres, node)
    shop.sell(10)
    shop.compare()
    with ThreadPoolExecutor() as pool:
        for city in "ab":
            replaced = pool.submit(node.sql, f"CREATE OR REPLACE FORCE MATERIALIZED VIEW named AS SELECT id, city FROM orders WHERE city <> '{city}'")
            while not wait_for([replaced], timeout=0.02).done:
                shop.sell(1)
            replaced.result()
            shop.compare()


def test_a_commit_that_is_not_flushed_counts(postgres, node):
    """The first one is also the first row of its table."""
    shop = open_shop("postgres", postgres, node)
    for statement in ["ALTER SYSTEM SET synchronous_commit = off", "ALTER SYSTEM SET wal_writer_delay = '2s'", "SELECT pg_reload_conf()"]:
        postgres.sql(statement)
    for _ in range(3):
        shop.sell(5)
        shop.compare()
