"""pandas reads and writes through SQLAlchemy."""

from datetime import UTC, date, datetime
from typing import Any

import pandas as pd
import sqlalchemy
from steps import URL, step

ENGINE = sqlalchemy.create_engine(URL.replace("postgresql", "postgresql+psycopg"))
FRAME = pd.DataFrame(
    {
        "id": [1, 2, 2],
        "Full Name": ["Ada", "it's \\ é", None],
        "x": [0.1, None, -2.5],
        "ok": [True, False, True],
        "day": [date(2024, 2, 29), None, date(1969, 12, 31)],
        "at": pd.to_datetime(["2024-02-29T12:00:00.5Z", None, "1969-12-31T23:59:59.0Z"], utc=True),
    }
)


def shown(frame: pd.DataFrame) -> Any:
    return {"types": {name: str(it) for name, it in frame.dtypes.items()}, "rows": sorted([str(value) for value in row] for row in frame.itertuples(index=False))}


def read(query: str, parameters: Any = None) -> Any:
    return shown(pd.read_sql(query, ENGINE, params=parameters))


def chunks() -> Any:
    with ENGINE.connect().execution_options(stream_results=True) as connection:
        return [shown(it) for it in pd.read_sql("SELECT id, city FROM events WHERE id >= %(low)s ORDER BY id", connection, params={"low": 5}, chunksize=25)]


def write(name: str, frame: pd.DataFrame, options: dict[str, Any]) -> Any:
    count = frame.to_sql(name, ENGINE, **{"index": False, **options})
    return {"count": count, **shown(pd.read_sql_table(name, ENGINE))}


def write_local_times() -> Any:
    """A node has only timestamps with a zone, so this compares their digits."""
    pd.DataFrame({"at": pd.to_datetime(["2024-02-29 12:00:00"])}).to_sql("local_times", ENGINE, index=False)
    return [f"{it:%F %T}" for it in pd.read_sql_table("local_times", ENGINE)["at"]]


step("read_sql", read, "SELECT * FROM events")
step("read_sql of arrays", read, "SELECT * FROM readings")
step("read_sql with parameters", read, "SELECT id FROM events WHERE city = %(city)s AND at > %(at)s", {"city": "Lyon", "at": datetime(2024, 3, 1, tzinfo=UTC)})
step("read_sql with lists", read, "SELECT id FROM events WHERE id = ANY(%(ids)s) AND city = ANY(%(cities)s)", {"ids": [1, 2, 3], "cities": ["Lyon", "L'Aquila"]})
for table in ["events", "clicks", "paid", "sales", "visits"]:
    step(f"read_sql_table of {table}", lambda name: shown(pd.read_sql_table(name, ENGINE)), table)
step("chunks with stream_results", chunks)
step("to_sql to a new table", write, "people", FRAME, {})
step("to_sql appends", write, "people", FRAME, {"if_exists": "append"})
step("to_sql appends with one statement", write, "people", FRAME, {"if_exists": "append", "method": "multi"})
step("to_sql replaces", write, "people", FRAME[["id", "x"]].head(2), {"if_exists": "replace"})
step("to_sql with the index, which is the default", write, "indexed", FRAME, {"index": True})
step("to_sql of times without a zone", write_local_times)
step("to_sql appends to a table with a key", write, "events", FRAME[["id", "x", "ok", "day", "at"]].assign(id=[101, 102, 103]), {"if_exists": "append"})
