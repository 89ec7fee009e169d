"""Generated records, and the same changes in DuckDB. README.md explains the fields."""

import json
import zlib
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from random import Random
from typing import Any

from duckdb import DuckDBPyConnection

START = datetime(2025, 3, 1, tzinfo=UTC)
Record = dict[str, Any]


def evaluate(expression: str, number: int, dice: Random) -> tuple[Any, ...]:
    names = {
        "n": number,
        "pick": lambda *values: dice.choice(values),
        "below": dice.randrange,
        "maybe": lambda value: value if dice.random() < 0.85 else None,
        "time": lambda seconds: (START + timedelta(seconds=seconds)).isoformat(),
        "day": lambda days: (START + timedelta(days=days)).date().isoformat(),
    }
    return eval(f"({expression},)", names)


@dataclass
class Table:
    name: str
    columns: str
    row: str
    key: list[str] = field(default_factory=list)
    declare: str = ""
    last: list[str] = field(default_factory=list)
    rows: int = 40
    disorder: int = 10**9
    copies: float = 0.1
    deletes: float = 0.2
    partitions: int = 1
    fixed: bool = False

    def definition(self) -> str:
        key = f"PRIMARY KEY ({', '.join(self.key)})" if self.key else ""
        return f"CREATE {'TABLE' if key else 'SOURCE'} {self.name} ({', '.join(filter(None, [self.columns, key, self.declare]))})"

    def create_in(self, database: DuckDBPyConnection) -> None:
        self.database, self.sent = database, 0
        database.execute(f"CREATE TABLE {self.name} ({self.columns})")
        database.execute(f"CREATE TABLE {self.name}_log ({self.columns}, _arrival BIGINT, _deleted BOOLEAN)")
        self.types = {name: kind for name, kind, *_ in database.execute(f"DESCRIBE {self.name}_log").fetchall()}
        self.names = list(self.types)[:-2]

    def round(self, number: int, dice: Random) -> list[Record]:
        placed = []
        for place in range(number * self.rows, (number + 1) * self.rows):
            change = evaluate(self.row, place, dice), bool(self.key) and dice.random() < self.deletes, dice.randrange(self.partitions)
            placed += [(place + dice.uniform(0, self.disorder), change) for _ in range(1 + (dice.random() < self.copies))]
        return self.apply([change for _, change in sorted(placed, key=lambda pair: pair[0])])

    def end(self, dice: Random) -> list[Record]:
        return self.apply([(evaluate(row, partition, dice), False, partition) for row in self.last for partition in range(self.partitions)])

    def apply(self, changes: list[tuple[tuple[Any, ...], bool, int]]) -> list[Record]:
        """Changes DuckDB's table, and returns the records that do the same."""
        records, log = [], []
        for values, is_deleted, partition in changes:
            row = dict(zip(self.names, values, strict=True))
            key = json.dumps({name: row[name] for name in self.key}) if self.key else None
            home = zlib.crc32(key.encode()) % self.partitions if key else partition
            records.append({"topic": self.name, "partition": home, "key": key, "value": None if is_deleted else json.dumps(row)})
            log.append({**row, "_arrival": self.sent, "_deleted": is_deleted})
            self.sent += 1
        parsed = "SELECT unnest(from_json_strict(?, ?)) AS r"
        self.database.execute(f"INSERT INTO {self.name}_log SELECT r.* FROM ({parsed})", [json.dumps(log), json.dumps([self.types])])
        latest = f"QUALIFY _arrival = max(_arrival) OVER (PARTITION BY {', '.join(self.key)}) AND NOT _deleted" if self.key else ""
        self.database.execute(f"CREATE OR REPLACE TABLE {self.name} AS SELECT * EXCLUDE (_arrival, _deleted) FROM {self.name}_log {latest}")
        return records
