"""Debezium's JDBC sink and ours get the same configurations and change events. They must leave the same tables and rows in MariaDB."""

from contextlib import suppress
from typing import Any

from apache import ApacheConnect
from capture import source
from harness import Cluster, Postgres, Worker, check, wait
from mysql_servers import MariaDb

MIRROR = {"insert.mode": "upsert", "primary.key.mode": "record_key", "delete.enabled": "true"}
CASES = {
    "mirror": MIRROR | {"truncate.enabled": "true"},
    "routed": MIRROR | {"collection.name.format": "${source.schema}_${source.table}", "field.exclude.list": "shop.public.orders:note,other:price"},
    "history": {"primary.key.mode": "kafka", "collection.name.format": "history", "field.include.list": "id,price"},
    "kept": {"insert.mode": "upsert", "primary.key.mode": "record_value", "primary.key.fields": "id", "collection.name.format": "kept_${topic}"},
}
INSERT = """INSERT INTO orders SELECT n, n * -1.25, nullif(repeat('ü''\\', n % 3), ''), n % 2 = 0, n / 7.0, int4send(n), date '1969-12-01' + n,
    timestamp '2026-01-31' + n * interval '1.000001 s', md5(n::text)::uuid FROM generate_series({}, {}) n"""

postgres, mariadb, cluster = Postgres(), MariaDb(), Cluster()
# As a plugin, it would mix its own Jackson with the modules of the worker's.
libraries = ["io.debezium:debezium-connector-jdbc:3.3.1.Final", "org.mariadb.jdbc:mariadb-java-client:3.5.3"]
workers = {"ours": Worker(cluster), "theirs": ApacheConnect(cluster, libraries=libraries)}


def tables(database: str) -> dict[str, list[list[tuple[str, Any]]]]:
    """The order of columns doesn't count."""
    found = {}
    with mariadb.connect(database) as connection, connection.cursor() as cursor:
        for (table,) in mariadb.sql("SHOW TABLES", database):
            if not table.startswith("mainstem_"):
                cursor.execute(f"SELECT * FROM {table} ORDER BY id, price")
                found[table] = [sorted(zip((column[0] for column in cursor.description), row, strict=True)) for row in cursor]
    return found


def has_last_row(database: str) -> bool:
    for name in CASES:
        workers[database].wait_for(f"{database}-{name}")
    return sum(("id", 9999) in row for rows in tables(database).values() for row in rows) == len(CASES)


postgres.sql("CREATE TABLE orders (id int PRIMARY KEY, price numeric(12,2), note text, paid bool, ratio float8, data bytea, day date, at timestamp, tag uuid)")
postgres.sql(INSERT.format(1, 20))
workers["ours"].put("shop", source(postgres, "shop", {"skipped.operations": "none"}))
wait("the snapshot", lambda: len(cluster.read("shop.public.orders")) == 20)
changes = ["UPDATE orders SET price = 0, note = NULL WHERE id % 5 = 0", "DELETE FROM orders WHERE id % 7 = 0", "UPDATE orders SET id = -id WHERE id % 11 = 0"]
for change in ["TRUNCATE orders", INSERT.format(21, 200), *changes, "ALTER TABLE orders ADD more bigint", INSERT.format(9999, 9999)]:
    postgres.sql(change)
for side, worker in workers.items():
    mariadb.sql(f"CREATE DATABASE {side} CHARACTER SET utf8mb4")
    # Without the parameter, Debezium takes a table of the other database for its own.
    url = f"jdbc:mariadb://127.0.0.1:{mariadb.port}/{side}?nullDatabaseMeansCurrent=true"
    login = {"connection.url": url, "connection.username": mariadb.USER, "connection.password": mariadb.PASSWORD}
    usual = {"connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "topics": "shop.public.orders", "schema.evolution": "basic"}
    for case, options in CASES.items():
        worker.put(f"{side}-{case}", usual | login | options)
wait("the last row", lambda: all(map(has_last_row, workers)), seconds=300, pause=1)
# Debezium's sink commits the deletes of a batch after its other rows.
with suppress(TimeoutError):
    wait("equal tables", lambda: tables("ours") == tables("theirs"), seconds=20, pause=1)
ours, theirs = tables("ours"), tables("theirs")
check("the tables have the same names", sorted(ours), sorted(theirs))
for name, rows in theirs.items():
    check(f"{name} has the same {len(rows)} rows", ours[name], rows)
check("the status tells of skipped deletes", "delete.enabled" in workers["ours"].trace("ours-kept"))
