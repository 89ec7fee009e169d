"""One target of each kind for a SQL sink, read and damaged by its own client. Each has the table `copy`, and imports only what it needs."""

import contextlib
import json
import sqlite3
import tempfile
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from faults import Proxy
from harness import DIR, Postgres
from mysql_servers import MariaDb

Row = dict[str, Any]
PASSWORD = "narrow-sesame"


class Target:
    """`options` lead a sink there."""

    options: str

    def __init__(self, kind: str, stack: contextlib.ExitStack) -> None:
        self.kind, self.stack, self.folder = kind, stack, Path(tempfile.mkdtemp(dir=DIR))

    def start(self, server: Any) -> Any:
        self.stack.callback(server.kill)
        return server

    def read(self) -> list[Row]:
        raise NotImplementedError

    def rows(self) -> list[list[tuple[str, str]]]:
        return normalized(self.read())


def normalized(rows: list[Row]) -> list[list[tuple[str, str]]]:
    """Leaves out NULLs and the sink's own columns."""
    return sorted(sorted((name, str(value)) for name, value in row.items() if value is not None and not name.startswith("_")) for row in rows)


class Database(Target):
    """The servers get a login that has only the rights which the manual names."""

    def __init__(self, kind: str, stack: contextlib.ExitStack) -> None:
        super().__init__(kind, stack)
        if kind == "sqlite":
            self.options = f"connector = 'sqlite', path = '{self.folder}/live.db', table = 'copy'"
            return
        self.server = self.start(Postgres() if kind == "postgres" else MariaDb())
        self.proxy = Proxy(self.server.port)
        if kind == "postgres":
            self.sql(f"CREATE ROLE narrow LOGIN PASSWORD '{PASSWORD}'; GRANT CREATE ON SCHEMA public TO narrow")
        else:
            self.sql(f"CREATE USER narrow IDENTIFIED BY '{PASSWORD}'; GRANT SELECT, INSERT, UPDATE, DELETE, CREATE, ALTER, DROP ON shop.* TO narrow")
        url = f"{kind}://narrow:{PASSWORD}@127.0.0.1:{self.proxy.port}/{'postgres' if kind == 'postgres' else 'shop'}"
        self.options = f"connector = '{kind}', url = '{url}', table = 'copy'"

    def sql(self, text: str) -> list[Row]:
        connection = sqlite3.connect(self.folder / "live.db", timeout=60, isolation_level=None) if self.kind == "sqlite" else self.server.connect()
        with contextlib.closing(connection):
            cursor = connection.cursor()
            cursor.execute(text)
            names = [it[0] for it in cursor.description or []]
            return [dict(zip(names, row, strict=True)) for row in cursor.fetchall()] if names else []

    def read(self) -> list[Row]:
        return self.sql("SELECT * FROM copy")

    def delete(self, city: str) -> None:
        self.sql(f"DELETE FROM copy WHERE city = '{city}'")

    def insert(self, city: str, total: int) -> None:
        self.sql(f"INSERT INTO copy (city, total) VALUES ('{city}', {total})")


class Lake(Target):
    """`lake` and `history` are on disk, and `rest` and `rest_history` are in a bucket, with Apache's REST catalog."""

    def __init__(self, kind: str, stack: contextlib.ExitStack) -> None:
        from pyiceberg.catalog.rest import RestCatalog
        from pyiceberg.catalog.sql import SqlCatalog

        super().__init__(kind, stack)
        self.options = f"connector = 'iceberg', table = 'shop.copy', commit.interval.ms = 100, mode = '{'append' if 'history' in kind else 'upsert'}', "
        if kind.startswith("rest"):
            from targets import IcebergRest, Moto

            server = self.start(IcebergRest(self.start(Moto())))
            keys = server.s3 | server.KEYS
            self.catalog = lambda: RestCatalog("rest", uri=server.url, **keys)
            self.options += f"url = '{server.url}'" + "".join(f", 'iceberg.catalog.{key}' = '{value}'" for key, value in keys.items())
        else:
            self.catalog = lambda: SqlCatalog("iceberg", uri=f"sqlite:///{self.folder}/catalog.db?timeout=60")
            self.options += f"warehouse = '{self.folder}'"

    def table(self) -> Any:
        return self.catalog().load_table("shop.copy")

    def read(self) -> list[Row]:
        rows = self.table().scan().to_arrow().to_pylist() if self.catalog().table_exists("shop.copy") else []
        if "history" not in self.kind:
            return rows
        latest = {row["_key"] or row["_offset"]: row for row in sorted(rows, key=lambda row: row["_offset"])}
        return [row for row in latest.values() if not row["_deleted"]]

    def delete(self, city: str) -> None:
        self.table().delete(f"city = '{city}'")

    def insert(self, city: str, total: int) -> None:
        import pyarrow

        own = {"_key": city, "_partition": 0, "_offset": 10**6, "_deleted": False}
        self.table().append(pyarrow.Table.from_pylist([{"city": city, "total": total} | own], schema=self.table().schema().as_arrow()))


class ClickHouse(Target):
    def __init__(self, kind: str, stack: contextlib.ExitStack) -> None:
        import targets

        super().__init__(kind, stack)
        self.server = self.start(targets.ClickHouse())
        self.options = f"connector = 'clickhouse', url = '{self.server.url}/default', table = 'copy', commit.interval.ms = 100"

    def read(self) -> list[Row]:
        engine = self.server.sql("SELECT engine FROM system.tables WHERE name = 'copy'")
        lines = self.server.sql(f"SELECT * FROM copy {'FINAL' if b'Replacing' in engine else ''} FORMAT JSONEachRow") if engine else b""
        return [json.loads(line) for line in lines.splitlines()]

    def delete(self, city: str) -> None:
        self.server.sql(f"ALTER TABLE copy DELETE WHERE city = '{city}' SETTINGS mutations_sync = 1")

    def insert(self, city: str, total: int) -> None:
        self.server.sql(f"INSERT INTO copy (city, total) VALUES ('{city}', {total})")


class Redis(Target):
    def __init__(self, kind: str, stack: contextlib.ExitStack) -> None:
        import redis
        import targets

        super().__init__(kind, stack)
        server = self.start(targets.Redis())
        self.client = redis.Redis.from_url(server.url, decode_responses=True)
        self.client.flushall()
        self.options = f"connector = 'redis', url = '{server.url}', table = 'copy'"

    def read(self) -> list[Row]:
        return [self.client.hgetall(key) for key in self.client.keys("copy:*")]

    def delete(self, city: str) -> None:
        self.client.delete(f"copy:{city}")

    def insert(self, city: str, total: int) -> None:
        self.client.hset(f"copy:{city}", mapping={"city": city, "total": total})


class Changes(Target):
    """`http` and `file`. `sent` has every change, and a row stays until a change deletes it or has its `_key`."""

    def __init__(self, kind: str, stack: contextlib.ExitStack) -> None:
        super().__init__(kind, stack)
        self.file = file = self.folder / "changes.jsonl"
        file.touch()
        self.options = f"connector = 'file', path = '{file}'"

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                with file.open("ab") as lines:
                    lines.write(self.rfile.read(int(self.headers["Content-Length"])) + b"\n")
                self.send_response(204)
                self.end_headers()

        if kind == "http":
            server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
            threading.Thread(target=server.serve_forever, daemon=True).start()
            stack.callback(server.shutdown)
            self.options = f"connector = 'http', url = 'http://127.0.0.1:{server.server_port}/'"

    def sent(self) -> list[Row]:
        return [json.loads(line) for line in self.file.read_text().splitlines(keepends=True) if line.endswith("\n")]

    def read(self) -> list[Row]:
        latest = {row["_key"] or str(normalized([row])): row for row in self.sent()}
        return [row for row in latest.values() if not row["_deleted"]]


KINDS = {"sqlite": Database, "postgres": Database, "mariadb": Database, "clickhouse": ClickHouse, "redis": Redis, "http": Changes, "file": Changes}
KINDS |= dict.fromkeys(["lake", "history", "rest", "rest_history"], Lake)


def open_target(kind: str) -> Iterator[Target]:
    with contextlib.ExitStack() as stack:
        yield KINDS[kind](kind, stack)
