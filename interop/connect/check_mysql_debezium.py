"""Debezium's connectors and ours capture the same tables of MariaDB and MySQL. Keys, values, schemas and headers must be equal.

Arguments choose servers.
"""

import re
from typing import Any

from apache import DEBEZIUM, JSON, ApacheConnect
from capture import differences, parse
from harness import Cluster, Worker, check, chosen, wait
from mysql_servers import BinlogServer, MariaDb, MySql

# A type, a value, and a default.
COLUMNS = r"""BOOLEAN | 1 | 0
TINYINT | -128 | -1
TINYINT UNSIGNED | 255 | 200
SMALLINT | -32768 | '7'
SMALLINT UNSIGNED | 65535 | 7
MEDIUMINT | -8388608 | 7
MEDIUMINT UNSIGNED | 16777215 | 7
INT | -2147483648 | 7
INT(5) UNSIGNED ZEROFILL | 4294967295 | 7
BIGINT | -9223372036854775808 | 7
BIGINT UNSIGNED | 9223372036854775807 | 7
FLOAT | 0.1 | 1.5
FLOAT(7,3) | 12.125 | 1.5
DOUBLE | -1.7e308 | 1.5
DECIMAL | 1234567890 | 7
DECIMAL(10,2) | -12.5 | 1.5
NUMERIC(65,30) | -12345678901234567890123456789012345.000000000000000000000000000001 | 0
BIT | 1 | b'0'
BIT(10) | b'1000000011' | b'1000000001'
BIT(64) | 18446744073709551614 |
YEAR | 2155 | 1999
DATE | '1000-01-01' | '2024-02-29'
DATE | '0000-00-00' | '0000-00-00'
DATE | '0070-03-01' |
TIME | '23:59:59' | '01:02:03'
TIME(6) | '12:34:56.789010' | '01:02:03.500000'
DATETIME | '1969-12-31 23:59:59' | CURRENT_TIMESTAMP
DATETIME | '0000-00-00' | '2020-01-02 03:04:05'
DATETIME(3) | '2024-02-29 12:34:56.780' |
DATETIME(6) | '2261-12-31 23:59:59.999999' | '2020-01-02 03:04:05.500000'
TIMESTAMP | '2038-01-19 03:14:07' | CURRENT_TIMESTAMP
TIMESTAMP(3) | '2024-02-29 12:34:56' | CURRENT_TIMESTAMP(3)
TIMESTAMP(6) | '2024-02-29 12:34:56.7' | '2020-01-02 03:04:05'
CHAR(5) | 'ü ' | 'x'
VARCHAR(300) | 'a\n"😀 ' | ''
VARCHAR(9) CHARACTER SET latin1 | 'ü€' | 'x y'
TEXT | 'text' |
BINARY(4) | x'ff00' |
VARBINARY(9) | x'00fffe' | 'ab'
BLOB | x'00fffe' |
ENUM('a','b,c','it''s') | 'it''s' | 'a'
SET('a','b','c') | 'c,a' | 'a,b'
POINT | POINT(1.5, -2) |
GEOMETRY | ST_GeomFromText('LINESTRING(1 2, 3 4)', 3857) |"""
OWN_COLUMNS = {
    "mariadb": ["UUID | '3f2c1b9e-7d44-4c0a-9a51-0e6f8d2b7c13' |"],
    "mysql": [r"""JSON | '{"bb": [1, -70000, 1.5, 2.0, 1e30, null, true], "c": "ü\\n"}' |""", "VECTOR(2) | TO_VECTOR('[0.1,-2]') |"],
}
SETUP = """CREATE TABLE pairs (a INT, b INT, `the note` TEXT, secret TEXT, PRIMARY KEY (b, a)); INSERT pairs VALUES (1, 2, 'x', 's'), (3, 4, 'y', 's'), (5, 6, 'z', 's');
CREATE TABLE keyless (a INT); INSERT keyless VALUES (1); CREATE TABLE uniques (a INT NOT NULL, UNIQUE KEY (a)); INSERT uniques VALUES (1)"""
CHANGES = """UPDATE pairs SET `the note` = 'new'; UPDATE pairs SET a = 9 WHERE a = 1; DELETE FROM pairs WHERE a = 3; UPDATE keyless SET a = 2; DELETE FROM keyless;
ALTER TABLE pairs ADD c INT NOT NULL DEFAULT 5 AFTER a, CHANGE b d BIGINT NOT NULL; INSERT pairs (a, d) VALUES (7, 8); TRUNCATE TABLE pairs;
RENAME TABLE uniques TO renamed; INSERT renamed VALUES (2); DROP TABLE keyless; CREATE TABLE done (id INT AUTO_INCREMENT PRIMARY KEY); INSERT done VALUES (1)"""
TABLES = ["early", "early_required", "late", "late_required", "pairs", "keyless", "uniques", "renamed", "done"]
MODES: dict[str, dict[str, Any]] = {
    "plain": {},
    "texts": {"decimal.handling.mode": "string", "binary.handling.mode": "hex", "time.precision.mode": "isostring", "skipped.operations": "none"},
    "connect": {"decimal.handling.mode": "double", "time.precision.mode": "connect", "bigint.unsigned.handling.mode": "precise", "enable.time.adjuster": False},
    "micros": {"time.precision.mode": "microseconds", "message.key.columns": "shop.keyless:a", "column.exclude.list": ".*secret", "tombstones.on.delete": False},
    "nanos": {"time.precision.mode": "nanoseconds", "binary.handling.mode": "base64", "field.name.adjustment.mode": "avro"},
}
USUAL = {
    "key.converter": JSON,
    "value.converter": JSON,
    "value.converter.replace.null.with.default": False,
    "schema.history.internal": "io.debezium.relational.history.MemorySchemaHistory",
}
TIMES = ["ts_ms", "ts_us", "ts_ns"]


def fill(server: BinlogServer, table: str, id: int) -> None:
    """Adds rows with every type to two tables. Row 1 creates them."""
    columns = [[part.strip() for part in line.split("|")] for line in COLUMNS.splitlines() + OWN_COLUMNS[server.NAME]]
    statements = ["SET sql_mode = ''"]
    for name, null in [(table, "NULL"), (f"{table}_required", "NOT NULL")]:
        declared = (f"c{at}_{type.split('(')[0].split()[0]} {type} {null} {default and 'DEFAULT ' + default}" for at, (type, _, default) in enumerate(columns))
        statements += [f"CREATE TABLE {name} (id INT PRIMARY KEY, {', '.join(declared)})"] * (id == 1)
        statements.append(f"INSERT {name} VALUES ({id}, {', '.join(value for _, value, _ in columns)})")
    server.sql(";".join([*statements, f"INSERT {table} VALUES ({-id}{', NULL' * len(columns)})"]))


def events(prefix: str, suffix: str) -> list[dict[str, Any]]:
    """The records of a topic, without what depends on the connector's name, version and clock."""
    found = []
    for record in cluster.read(prefix + suffix):
        key, value = (parse(data and data.replace(prefix.encode(), b"PREFIX")) for data in (record.key(), record.value()))
        if value:
            source = value["payload"]["source"]
            value["payload"] |= dict.fromkeys(TIMES)
            source |= dict.fromkeys(["version", *(TIMES if source["snapshot"] not in (None, "false") else [])])
        found.append({"key": key, "value": value, "headers": {name: text for name, text in record.headers() or [] if ".context." not in name}})
    return found


def captured(prefix: str) -> dict[str, Any]:
    """Debezium starts a snapshot by dropping each table. That is left out."""
    changes = [(event["value"]["payload"]["tableChanges"], event) for event in events(prefix, "") if "DROP TABLE IF EXISTS" not in event["value"]["payload"]["ddl"]]
    by_table = {f"{change['type']} {change['id']}": event for listed, event in changes for change in listed}
    return {table: events(prefix, f".shop.{table}") for table in TABLES} | {"ddl": dict(sorted(by_table.items()))}


def is_intended(path: str, ours: Any, theirs: Any) -> bool:
    """See docs/connectors/mysql-types.md."""
    if "_TIMESTAMP" in path and isinstance(ours, str):
        return re.sub(r"\.0+Z|(\.\d+?)0*Z", r"\1Z", ours) == theirs
    if path.endswith("_JSON") and ours:
        return ours.replace("1.0E30", f"{1e30:.0f}") == theirs
    if path.startswith(("/ddl/", "/pairs/")) and path.endswith(("ts_us", "ts_ns")):  # `pairs` is truncated
        return ours - ours % (1000 if path.endswith("us") else 1_000_000) == theirs
    return path.endswith("/ddl") and ours == "DROP TABLE `keyless` /* generated by server */"


def compare(server: BinlogServer) -> None:
    apache = ApacheConnect(cluster, DEBEZIUM.replace("postgres", server.NAME))
    fill(server, "early", 1)
    server.sql(SETUP)
    connectors = {f"{side}_{server.NAME}_{mode}": (api, options) for mode, options in MODES.items() for side, api in (("ours", worker), ("theirs", apache))}
    for name, (api, options) in connectors.items():
        api.put(name, server.source(name, USUAL | options | ({"database.user": server.USER} if api is apache else {})))

    def reach(table: str) -> None:
        wait(table, lambda: all(api.wait_for(name) and cluster.read(f"{name}.shop.{table}") for name, (api, _) in connectors.items()), seconds=600, pause=2)

    reach("uniques")
    fill(server, "early", 2)
    fill(server, "late", 1)
    server.sql(CHANGES)
    reach("done")
    apache.kill()
    for mode in MODES:
        worker.delete(f"ours_{server.NAME}_{mode}")
        ours, theirs = (captured(f"{side}_{server.NAME}_{mode}") for side in ("ours", "theirs"))
        check(f"{server.NAME}, {mode}: {sum(map(len, theirs.values()))} events equal Debezium's", sorted(differences(ours, theirs, is_intended)), [])
    server.kill()


cluster = Cluster()
worker = Worker(cluster)
for kind in (MariaDb, MySql):
    if kind.NAME in chosen([MariaDb.NAME, MySql.NAME]):
        compare(kind())
