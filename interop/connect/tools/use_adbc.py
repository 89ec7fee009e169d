"""Arrow's ADBC driver, which reads with a binary `COPY`."""

from datetime import UTC, date, datetime
from typing import Any

import pyarrow as pa
from adbc_driver_postgresql import dbapi
from steps import URL, step


def read(query: str, *parameters: Any) -> Any:
    with dbapi.connect(URL) as connection, connection.cursor() as cursor:
        cursor.execute(query, parameters or None)
        table = cursor.fetch_arrow_table()
        return {"types": [str(it) for it in table.schema], "rows": table.to_pylist()}


def objects() -> Any:
    with dbapi.connect(URL) as connection:
        [catalog] = connection.adbc_get_objects(catalog_filter="mainstem", db_schema_filter="public").read_all().to_pylist()
    return {
        # A node also shows the key of a materialized view.
        it["table_name"]: [it["table_type"], [column["column_name"] for column in it["table_columns"]], it["table_type"] == "table" and it["table_constraints"]]
        for it in catalog["catalog_db_schemas"][0]["db_schema_tables"]
    }


def schema(table: str) -> Any:
    with dbapi.connect(URL) as connection:
        return [str(it) for it in connection.adbc_get_table_schema(table)]


def vendor() -> Any:
    with dbapi.connect(URL) as connection:
        return connection.adbc_get_info()["vendor_name"], connection.adbc_current_db_schema, sorted(connection.adbc_get_table_types())


def ingest() -> Any:
    with dbapi.connect(URL) as connection, connection.cursor() as cursor:
        count = cursor.adbc_ingest("clicks", pa.table({"page": ["é", None], "ms": [1, 2]}), mode="append")
        connection.commit()
    return count, read("SELECT * FROM clicks ORDER BY ms")


step("connect", vendor)
step("read a table", read, "SELECT * FROM events ORDER BY id")
step("read a materialized view", read, "SELECT * FROM sales ORDER BY at")
step("read arrays", read, "SELECT * FROM readings ORDER BY id")
step("read no rows", read, "SELECT id, city FROM events WHERE id < 0")
step("parameters", read, "SELECT id, x FROM events WHERE id > $1 AND city = $2 AND x < $3 AND ok = $4 ORDER BY id", 3, "Lyon", 9.5, True)
step("times as parameters", read, "SELECT id FROM events WHERE at > $1 AND day < $2 ORDER BY id", datetime(2024, 3, 1, tzinfo=UTC), date(2024, 3, 9))
step("an array as a parameter", read, "SELECT id FROM events WHERE id = ANY($1) ORDER BY id", [1, 2, 99])
step("get_objects", objects)
step("get_table_schema", schema, "events")
step("ingest", ingest)
