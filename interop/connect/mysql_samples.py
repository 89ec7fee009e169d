"""Generates values and statements for `check_mysql_values.py`."""

import json
import re
import struct
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import partial
from ipaddress import ip_address
from typing import Any

from harness import RANDOM
from type_values import parse_json

choice, randint = RANDOM.choice, RANDOM.randint


@dataclass
class Type:
    sql: str
    generate: Callable[[], Any]
    select: str = "CAST({} AS CHAR)"  # makes the server print what the field should hold
    insert: str = "%s"
    read: Callable[[Any], Any] = field(default=str)  # for both sides


def between(low: int, high: int) -> int:
    """Prefers the ends, and small numbers."""
    return max(low, choice([low, high, 0, -1, randint(low, high), randint(low, high) >> randint(0, high.bit_length())]))


def decimal(precision: int, scale: int) -> str:
    return f"{between(1 - 10**precision, 10**precision - 1)}e-{scale}"


def real(exponent: int) -> float:
    return RANDOM.uniform(-1, 1) * 10.0 ** between(-exponent, exponent)


def text(length: int) -> str:
    return "".join(RANDOM.choices("a \0\n\"'\\ü€😀", k=between(0, length)))


def data(length: int) -> bytes:
    return bytes(RANDOM.choices(b"\0\0 a\xff", k=between(0, length)))


def time() -> str:
    return f"{choice(['', '-'])}{between(0, 837)}:{between(0, 59)}:{between(0, 59)}.{between(0, 999_999):06}"


def moment(first: str, last: str) -> datetime:
    start, tick = datetime.fromisoformat(first), timedelta(microseconds=1)
    return start + between(0, (datetime.fromisoformat(last) - start) // tick) * tick


def document(depth: int) -> Any:
    if depth and randint(0, 3):
        members = {text(3): document(depth - 1) for _ in range(randint(0, 5))}
        return choice([members, list(members.values())])
    # Containers above 64 KiB have wider offsets.
    return choice([None, True, False, between(-(2**63), 2**64 - 1), between(-(2**31), 2**32), real(300), text(200), "x" * (70_000 * (randint(0, 5) == 0))])


def temporal(digits: int) -> list[Type]:
    return [
        Type(f"TIME({digits})", time, "TIMESTAMPDIFF(MICROSECOND, '2000-01-01', ADDTIME(TIMESTAMP '2000-01-01 00:00:00', {}))"),
        Type(f"DATETIME({digits})", partial(moment, "0001-01-01", "9999-12-31 23:59:59"), f"TIMESTAMPDIFF(MICROSECOND, '1970-01-01', {{}}) DIV {1000 if digits < 4 else 1}"),
        Type(f"TIMESTAMP({digits})", partial(moment, "1970-01-01 00:00:01", "2038-01-19 03:14:07"), "CONCAT(REPLACE({}, ' ', 'T'), 'Z')"),
    ]


def labels(count: int) -> str:
    return ", ".join(f"'ü''{at}'" for at in range(count))


HEX = "LOWER(HEX({}))"
INTEGERS = {"TINYINT": 8, "SMALLINT": 16, "MEDIUMINT": 24, "INT": 32, "BIGINT": 64}
DECIMALS = [(65, 30), (30, 30), (38, 0), (39, 9), *((precision, randint(0, min(precision, 30))) for precision in range(1, 66))]
TYPES = [
    *(Type(name, partial(between, -(2 ** (bits - 1)), 2 ** (bits - 1) - 1)) for name, bits in INTEGERS.items()),
    *(Type(f"{name} ZEROFILL", partial(between, 0, 2**bits - 1), read=int) for name, bits in INTEGERS.items()),
    *(Type(f"DECIMAL{digits}", partial(decimal, *digits)) for digits in DECIMALS),
    Type("FLOAT", partial(real, 38), "CAST({} AS DOUBLE)", read=lambda number: struct.pack("f", number + 0.0)),
    *(Type(name, partial(real, exponent), "CAST({} AS DOUBLE)", read=float) for name, exponent in [("REAL", 308), ("FLOAT(25)", 308), ("FLOAT(9,3)", 5)]),
    *(Type(f"BIT({bits})", partial(between, 0, 2**bits - 1), "TO_BASE64(REVERSE(BINARY {}))") for bits in (2, 8, 9, 63, 64)),
    Type("YEAR", lambda: choice([0, between(1901, 2155)]), read=int),
    Type("DATE", lambda: moment("0001-01-01", "9999-12-31").date(), "DATEDIFF({}, '1970-01-01')"),
    *(found for digits in range(7) for found in temporal(digits)),
    *(Type(f"{name}({length})", partial(text, length)) for name in ("CHAR", "VARCHAR", "TEXT") for length in (1, 63, 64, 255)),
    *(Type(f"CHAR(9) CHARSET {charset}", partial(text, 9)) for charset in ("utf16", "utf16le", "utf32")),
    *(Type(name, partial(data, 9), HEX) for name in ("BINARY(9)", "CHAR(9) BYTE", "VARBINARY(255)", "VARBINARY(256)", "MEDIUMBLOB", "LONGTEXT CHARSET binary")),
    *(Type(f"ENUM({labels(count)})", partial(between, 1, count)) for count in (255, 256)),
    *(Type(f"SET({labels(count)})", partial(between, 0, 2**count - 1)) for count in (8, 17, 33, 64)),
    Type("JSON", lambda: json.dumps(document(3)), read=json.loads),
]
SCALARS: dict[str, Callable[[], Any]] = {"DECIMAL(40,10)": partial(decimal, 40, 10), "TIME(6)": time, "BINARY": partial(data, 9), "DATETIME(6)": partial(moment, "0001-01-01", "9999-12-31")}
OWN_TYPES = {
    "mysql": [
        *(Type("JSON", generate, insert=f"JSON_ARRAY(CAST(%s AS {name}))", read=parse_json) for name, generate in SCALARS.items()),
        Type("JSON", lambda: "[" * 100 + "]" * 100),
    ],
    "mariadb": [
        *(Type(f"{name} COMPRESSED", partial(text, length)) for name, length in [("VARCHAR(63)", 63), ("VARCHAR(64)", 64), ("TEXT", 2000)]),
        Type("VARBINARY(255) COMPRESSED", partial(data, 255), HEX),
        Type("UUID", lambda: f"{RANDOM.getrandbits(48):012x}{choice('147')}abc8def{between(0, 2**48 - 1):012x}"),
        Type("INET4", lambda: ".".join(str(between(0, 255)) for _ in range(4))),
        Type("INET6", lambda: data(16).ljust(16, b"\0"), insert="BINARY %s", read=ip_address),
    ],
}

NAMES = ["a", "B", "b", "`c``d`", "`key`", "first", "after", "charset", "é", "1x", "comment"]
DECLARATIONS = ["INT", "INTEGER(3) UNSIGNED", "MIDDLEINT ZEROFILL", "SERIAL", "DEC", "NUMERIC(5)", "FIXED(7,2)", "DOUBLE PRECISION", "FLOAT(30)", "BIT(3)", "CHAR", "NATIONAL CHAR VARYING(5)\n", "CHAR(3) ASCII", "CHAR(3) UNICODE", "VARCHAR(9)", "VARCHAR(9) BINARY", "VARCHAR(9) COLLATE latin2_bin", "TEXT", "TEXT CHAR SET cp1251", "LONG VARBINARY", "LONG", "ENUM('1', \"x,)\")", "JSON"]
ATTRIBUTES = ["NOT NULL", "NOT NULL", "NULL", "DEFAULT 1", "DEFAULT NULL", "DEFAULT (1 + 1)", "UNIQUE", "KEY", "COMMENT 'NOT NULL, \\' FIRST'", "/* NOT NULL */", "/*!50100 NOT NULL*/", "/*!99999 NOT NULL */\n", "/*M!100100 NOT NULL */", "-- FIRST\n", "INVISIBLE", "CHECK (1 IS NOT NULL)"]
CLAUSES = ["ADD {column} {place}", "ADD COLUMN {column} {place}", "ADD ({column}, {column})", "ADD IF NOT EXISTS {column}", "DROP {name}", "DROP {name}", "DROP COLUMN IF EXISTS {name}\n", "MODIFY {column} {place}", "MODIFY IF EXISTS {column}", "CHANGE {name} {column} {place}", "RENAME COLUMN {name} TO {name}", "ALTER {name} SET DEFAULT 1", "ALTER {name} DROP DEFAULT\n", "ADD PRIMARY KEY ({name})", "ADD CONSTRAINT {name} PRIMARY KEY USING BTREE ({name} DESC, {name})", "DROP PRIMARY KEY", "ADD UNIQUE ({name})", "ADD CONSTRAINT {name} UNIQUE ({name})\n", "ADD INDEX ({name})", "ADD INDEX (({name} + 1))", "DROP KEY {name}", "RENAME INDEX {name} TO {name}", "CONVERT TO CHARACTER SET {charset}", "COMMENT 'x' DEFAULT CHARSET = {charset}", "COLLATE {charset}_bin\n", "ORDER BY {name}, {name}", "ALGORITHM = COPY"]
STATEMENTS = [
    *["ALTER TABLE drifts {clause}", "ALTER TABLE shop.`drifts` {clause}, {clause}", "alter table drifts {clause}, {clause}, {clause}"] * 30,
    "CREATE UNIQUE INDEX {name} ON drifts ({name})",
    "DROP INDEX {name} ON drifts",
    "DROP TABLE IF EXISTS other.ghost; CREATE TABLE other.ghost LIKE drifts; ALTER TABLE other.ghost {clause}; {swap}",
    "DROP TABLE IF EXISTS other.ghost; ALTER DATABASE other CHARSET {charset}; CREATE TABLE other.ghost ({column}, {column}); {swap}",
]
PARTS = {
    "statement": STATEMENTS,
    "clause": CLAUSES,
    "name": NAMES,
    "column": ["{name} {declaration}", "{name} {declaration} {attribute}", "{name} {declaration} {attribute} {attribute}"],
    "declaration": DECLARATIONS,
    "attribute": ATTRIBUTES,
    "place": ["", "FIRST", "AFTER {name}"],
    "charset": ["latin1", "utf8mb4", "greek"],
    "swap": ["RENAME TABLE drifts TO other.old, other.ghost TO drifts, other.old TO other.ghost"],
}


def expand(part: str) -> str:
    """A random sentence of the grammar in `PARTS`. The server refuses most statements."""
    return re.sub(r"\{(\w+)\}", lambda found: expand(found[1]), choice(PARTS[part]))
