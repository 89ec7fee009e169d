"""asyncpg, which uses binary formats and looks up array types in the catalog."""

import asyncio
import io
from collections.abc import Awaitable, Callable
from datetime import UTC, date, datetime
from decimal import Decimal
from typing import Any

import asyncpg
from steps import URL, step

RECORDS = [
    (101, datetime(2024, 2, 29, 12, 0, 0, 5, UTC), 'a\t"b"\\,\né', Decimal("-0.05"), 0.1, -7, True, date(1969, 12, 31)),
    (102, None, None, None, None, None, None, None),
]


def connected(action: Callable[..., Awaitable[Any]], *arguments: Any) -> Any:
    async def run() -> Any:
        async with asyncpg.create_pool(URL, min_size=1, max_size=1) as pool, pool.acquire() as connection:
            return await action(connection, *arguments)

    return asyncio.run(run())


async def fetch(connection: Any, query: str, *parameters: Any) -> Any:
    return [dict(row) for row in await connection.fetch(query, *parameters)]


async def iterate(connection: Any) -> Any:
    async with connection.transaction(readonly=True, isolation="repeatable_read"):
        return [row["id"] async for row in connection.cursor("SELECT id FROM events WHERE id > $1 ORDER BY id", 40, prefetch=7)]


async def skip(connection: Any) -> Any:
    async with connection.transaction():
        cursor = await connection.cursor("SELECT id FROM events ORDER BY id")
        return [await cursor.forward(10), await cursor.fetchrow(), await cursor.fetch(3)]


async def copy_out(connection: Any, options: dict[str, Any]) -> Any:
    output = io.BytesIO()
    return await connection.copy_from_query("SELECT * FROM events WHERE id < $1 ORDER BY id", 9, output=output, **options), output.getvalue()


async def copy_table_out(connection: Any) -> Any:
    output = io.BytesIO()
    return await connection.copy_from_table("events", columns=["id", "city"], output=output), sorted(output.getvalue().splitlines())


async def copy_in(connection: Any) -> Any:
    return await connection.copy_records_to_table("events", records=RECORDS), await fetch(connection, "SELECT * FROM events WHERE id > 100 ORDER BY id")


async def copy_file_in(connection: Any) -> Any:
    status = await connection.copy_to_table("clicks", source=io.BytesIO(b'ms,page\n1,"a,b"\n2,\n'), columns=["ms", "page"], format="csv", header=True)
    return status, await fetch(connection, "SELECT * FROM clicks ORDER BY ms")


async def insert_arrays(connection: Any) -> Any:
    await connection.executemany("INSERT INTO readings VALUES ($1, $2, $3, $4)", [(3, [0.1, None], [2**40], ["", "NULL"]), (4, [], [], [])])
    return await fetch(connection, "SELECT * FROM readings WHERE id > 2 ORDER BY id")


step("all types", connected, fetch, "SELECT * FROM events ORDER BY id")
step("ANY with whole numbers", connected, fetch, "SELECT id FROM events WHERE id = ANY($1) ORDER BY id", [1, 2, 99])
step("ANY with a cast", connected, fetch, "SELECT id FROM events WHERE n = ANY($1::int[]) AND id < 9 ORDER BY id", [0, 1])
step("ANY with texts", connected, fetch, "SELECT count(*) FROM events WHERE city = ANY($1)", ["Lyon", "L'Aquila"])
step("ANY with dates", connected, fetch, "SELECT count(*) FROM events WHERE day = ANY($1)", [date(2024, 2, 21)])
step("ANY with an empty list", connected, fetch, "SELECT count(*) FROM events WHERE id = ANY($1)", [])
step("columns of arrays", connected, fetch, "SELECT * FROM readings ORDER BY id")
step("an aggregated array", connected, fetch, "SELECT array_agg(x ORDER BY id) AS xs, array_agg(amount ORDER BY id) AS amounts FROM events WHERE id < 9")
step("iterate over a cursor", connected, iterate)
step("move a cursor", connected, skip)
for each in [{}, {"format": "csv", "header": True}, {"format": "binary"}]:
    step(f"copy_from_query with {each}", connected, copy_out, each)
step("copy_from_table", connected, copy_table_out)
step("copy_records_to_table", connected, copy_in)
step("copy_to_table", connected, copy_file_in)
step("insert arrays", connected, insert_arrays)
