"""MariaDB and MySQL judge what the source makes of generated values, of every character, and of generated DDL. Arguments choose servers."""

import json
import re
from contextlib import suppress
from typing import Any

import pymysql
from apache import JSON
from harness import RANDOM, Cluster, Worker, check, chosen, wait
from mysql_samples import OWN_TYPES, TYPES, Type, expand, temporal
from mysql_servers import BinlogServer, MariaDb, MySql

ROWS, STATEMENTS = 150, 300
EXACT = {
    "key.converter": JSON,
    "value.converter": JSON,
    "value.converter.schemas.enable": False,
    "value.converter.decimal.format": "NUMERIC",
    "value.converter.replace.null.with.default": False,
    "decimal.handling.mode": "string",
    "binary.handling.mode": "hex",
    "bigint.unsigned.handling.mode": "precise",
    "enable.time.adjuster": False,
}
# Stored forms that the source can't read. See docs/connectors/mysql-types.md.
UNREADABLE = dict.fromkeys(["armscii8", "cp850", "cp852", "dec8", "geostd8", "hp8", "keybcs2", "macce"], "[89a-f]") | {"big5": "c6[a-f]|c7", "eucjpms": "8ff[34]"}


def events(name: str, topic: str) -> list[dict[str, Any]]:
    worker.wait_for(name)
    return [json.loads(record.value()) for record in cluster.read(topic) if record.value()]


def rows(name: str, table: str, count: int) -> list[dict[str, Any]]:
    wait(f"{count} rows of {table}", lambda: len(events(name, f"{name}.shop.{table}")) >= count, pause=1)
    return [event["after"] for event in events(name, f"{name}.shop.{table}")]


def fill(server: BinlogServer, table: str, types: list[Type]) -> None:
    server.sql(f"CREATE TABLE {table} (id INT PRIMARY KEY, {', '.join(f'c{at} {type.sql} NULL' for at, type in enumerate(types))})")
    with server.connect(autocommit=False) as connection:
        for id in range(ROWS):
            values = [type.generate() if RANDOM.randint(0, 9) else None for type in types]
            connection.cursor().execute(f"INSERT INTO {table} VALUES ({id}, {', '.join(type.insert for type in types)})", values)
        connection.commit()


def compare(server: BinlogServer, name: str, table: str, types: list[Type]) -> None:
    printed = server.sql(f"SELECT {', '.join(type.select.format(f'c{at}') for at, type in enumerate(types))} FROM {table} ORDER BY id")
    wrong = {}
    for row, expected in zip(rows(name, table, ROWS), printed, strict=True):
        for at, type in enumerate(types):
            ours, theirs = (None if value is None else type.read(value) for value in (row[f"c{at}"], expected[at]))
            if ours != theirs:
                wrong[type.sql[:30]] = f"{ours!r:.100} for {theirs!r:.100}"
    check(f"{name}: {ROWS * len(types)} values of {table} equal the server's", wrong, {})


def check_values(server: BinlogServer) -> None:
    tables = {"samples": TYPES, "own": OWN_TYPES[server.NAME]}
    for table, types in tables.items():
        fill(server, table, types)
    if isinstance(server, MariaDb):
        server.sql("SET GLOBAL mysql56_temporal_format = OFF")
        fill(server, "old", tables.setdefault("old", temporal(0)))
    copy = f"{server.NAME}_snapshot"
    worker.put(copy, server.source(copy, EXACT))
    for table, types in tables.items():
        compare(server, server.NAME, table, types)
        compare(server, copy, table, types)
    worker.delete(copy)


def check_characters(server: BinlogServer) -> None:
    """Stores each public character of Unicode's first plane, and a few more, in each character set that has it."""
    charsets = sorted({row[0] for row in server.sql("SHOW CHARACTER SET")} - {"binary", "swe7"})
    everything, wrong = "\n".join(map(chr, [*range(0xD800), *range(0xF900, 0xFFFD), 0x1F600, 0x20087])).encode().hex(), {}
    for charset in charsets:
        [(stored,)] = server.sql(f"SELECT BINARY CONVERT(_utf8mb4 x'{everything}' USING {charset})")
        sent = "0a".join(form.hex() for form in stored.split(b"\n") if not re.match(UNREADABLE.get(charset, "none"), form.hex()))
        server.sql(f"CREATE TABLE in_{charset} (c LONGTEXT) CHARSET {charset}; INSERT in_{charset} VALUES (x'{sent}')")
    for charset in charsets:
        [row], [(printed,)] = rows(server.NAME, f"in_{charset}", 1), server.sql(f"SELECT c FROM in_{charset}")
        if row["c"] != printed:
            wrong[charset] = [ascii(pair) for pair in zip(row["c"], printed, strict=True) if pair[0] != pair[1]][:9]
    check(f"{server.NAME}: the characters of {len(charsets)} character sets equal the server's", wrong, {})


def described(cursor: pymysql.cursors.Cursor) -> tuple[list, list]:
    """The columns of `drifts`, and the keys that it may have."""
    where = "WHERE table_schema = 'shop' AND table_name = 'drifts'"
    cursor.execute(f"SELECT column_name, is_nullable = 'YES', character_set_name, column_type LIKE '%unsigned%' FROM information_schema.columns {where} ORDER BY ordinal_position")
    columns = list(cursor.fetchall())
    names = "GROUP_CONCAT(column_name ORDER BY seq_in_index)"
    cursor.execute(f"SELECT index_name, {names} FROM information_schema.statistics {where} AND NOT non_unique GROUP BY 1 HAVING MAX(nullable) = ''")
    keys = dict(cursor.fetchall())
    return columns, [keys["PRIMARY"]] if "PRIMARY" in keys else [*keys.values()] or [""]


def check_statements(server: BinlogServer) -> None:
    """After each statement, the schema change event must describe the table as the server does, and a row must arrive."""
    server.sql("CREATE DATABASE other; CREATE TABLE drifts (a INT)")
    steps: list[tuple[str, list, list]] = []
    inserted = 0
    with server.connect() as connection, connection.cursor() as cursor:
        while len(steps) < STATEMENTS:
            statement = expand("statement")
            try:
                for part in statement.split(";"):
                    cursor.execute(part)
            except pymysql.DatabaseError:
                connection.ping(reconnect=False)
                continue
            steps.append((statement, *described(cursor)))
            cursor.execute("ALTER TABLE drifts COMMENT 'step'")
            with suppress(pymysql.OperationalError):  # the defaults may violate a check
                cursor.execute("INSERT IGNORE drifts VALUES ()")
            inserted += cursor.execute("DELETE FROM drifts")
    server.sql("INSERT marks VALUES (2)")
    rows(server.NAME, "marks", 2)
    tables = [event["tableChanges"][0]["table"] for event in events(server.NAME, server.NAME) if "'step'" in event["ddl"]]
    for at, (table, (_, columns, keys)) in enumerate(zip(tables, steps, strict=True)):
        ours = [(c["name"], c["optional"], "utf8mb3" if c["charsetName"] == "utf8" else c["charsetName"], "UNSIGNED" in c["typeName"]) for c in table["columns"]]
        key = ",".join(table["primaryKeyColumnNames"])
        assert ours == columns and key in keys, f"before: {steps[at - 1]}\nserver: {steps[at]}\nours: {ours}, {key}"
    check(f"{server.NAME}: the table equals the server's after each of {STATEMENTS} statements", len(tables), STATEMENTS)
    check(f"{server.NAME}: {inserted} rows between them arrive", sum(row is not None for row in rows(server.NAME, "drifts", 1)), inserted)


cluster = Cluster()
worker = Worker(cluster)
for kind in (MariaDb, MySql):
    if kind.NAME in chosen([MariaDb.NAME, MySql.NAME]):
        database = kind("sync-binlog=0", "innodb-flush-log-at-trx-commit=0")
        database.sql("CREATE TABLE marks (id INT PRIMARY KEY); INSERT marks VALUES (1)")
        worker.put(kind.NAME, database.source(kind.NAME, EXACT))
        rows(kind.NAME, "marks", 1)
        for run in (check_values, check_characters, check_statements):
            run(database)
        worker.delete(kind.NAME)
        database.kill()
