"""`cargo xtask bench connect --only mysql`: our worker beside Apache Kafka Connect with Debezium, on the same node and the same MySQL.

They take turns. A first round warms up the JVM and doesn't count. Only the worker's CPU time is measured, including the start of the connector.
"""

import sys

from apache import JSON, ApacheConnect
from harness import Cluster, Worker, wait
from measure import SERVER_JAVA, Observer, measure, peak_mib, report, results
from mysql_servers import MySql

ROWS, ROUNDS = map(int, sys.argv[1:3])
TRANSACTION_ROWS = 1000
COLUMNS = "id bigint PRIMARY KEY, customer int, product varchar(40), quantity int, amount decimal(10,2), paid boolean, at datetime(6), note text"
ROW = "n, n % 1000, CONCAT('product-', n % 97), n % 5, n % 10000 / 100, n % 2 = 0, NOW(6), LEFT(SHA2(n, 256), 32)"
# Apache's worker ignores the options of a converter unless the connector names its class.
OPTIONS = {
    "key.converter": JSON,
    "value.converter": JSON,
    "key.converter.schemas.enable": False,
    "value.converter.schemas.enable": False,
    "database.ssl.mode": "disabled",
}


def insert(table: str, first: int) -> None:
    numbers = "WITH RECURSIVE numbers (n) AS (SELECT {} UNION ALL SELECT n + 1 FROM numbers WHERE n < {})"
    ranges = ((start, min(start + TRANSACTION_ROWS, first + ROWS) - 1) for start in range(first, first + ROWS, TRANSACTION_ROWS))
    mysql.sql(";".join(f"INSERT INTO {table} {numbers.format(*ends)} SELECT {ROW} FROM numbers" for ends in ranges))


def capture(worker: Worker | ApacheConnect, name: str) -> None:
    topic = f"{name}.{mysql.DATABASE}.{name}"
    history = {"schema.history.internal.kafka.bootstrap.servers": cluster.bootstrap, "schema.history.internal.kafka.topic": f"{name}-history"}
    mysql.sql(f"CREATE TABLE {name} ({COLUMNS})")
    insert(name, 1)
    cluster.run("topic", "create", topic, "--quiet")
    with measure("MySQL snapshot", worker):
        worker.put(name, mysql.source(name, OPTIONS | history | ({"database.user": mysql.USER} if worker is theirs else {})))
        observer.finish(worker, name, lambda: observer.has_id(topic, ROWS))
    with measure("MySQL changes", worker):
        insert(name, ROWS + 1)
        observer.finish(worker, name, lambda: observer.has_id(topic, 2 * ROWS))
    worker.delete(name)
    wait("the task to end", lambda: not worker.tasks(name))
    mysql.sql(f"DROP TABLE {name}")


cluster, mysql = Cluster(), MySql("sync-binlog=0", "innodb-flush-log-at-trx-commit=0")
ours, theirs = Worker(cluster), ApacheConnect(cluster, "io.debezium:debezium-connector-mysql:3.7.1.Final", java=SERVER_JAVA)
observer = Observer(cluster, ROWS)
for turn in range(ROUNDS + 1):
    capture(ours, f"ours{turn}")
    capture(theirs, f"theirs{turn}")
    if turn == 0:
        results.clear()
report(ROWS, ours, theirs)
print(f"\nPeak memory: {peak_mib(ours):.0f} MiB, and Apache's {peak_mib(theirs):.0f} MiB.")
