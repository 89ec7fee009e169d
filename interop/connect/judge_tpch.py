"""The 22 queries of TPC-H as views over a captured database, before and after changes. PostgreSQL judges them, and a warning is a failure.

Their licence keeps the queries out of this repository, so no suite collects this file. `TPCH` names a folder with `schema.sql` and
`q01.sql` to `q22.sql`, in PostgreSQL's syntax. The rows come from `tpcgen-cli`, which must be on the path:

    TPCH=FOLDER pytest judge_tpch.py
"""

import os
import re
import subprocess
from collections.abc import Callable
from decimal import Decimal
from pathlib import Path
from typing import Any

from harness import DIR, Postgres
from servers import Node
from test_sources import migrate, source
from test_types import Client, create_views, differences

# A query that fails gives its message.
type Rows = list[tuple[Any, ...]] | str

CHANGES = """UPDATE lineitem SET l_shipmode = 'MAIL', l_discount = 0.06 WHERE l_orderkey % 41 = 0; DELETE FROM lineitem WHERE l_orderkey % 53 = 0; \
UPDATE part SET p_brand = 'Brand#23', p_container = 'MED BOX' WHERE p_partkey % 97 = 0; UPDATE customer SET c_mktsegment = 'BUILDING' WHERE c_custkey % 31 = 0; \
UPDATE orders SET o_orderpriority = '1-URGENT' WHERE o_orderkey % 37 = 0"""


def comparable(rows: Rows) -> Rows:
    """A CHAR has no padding here, and both may round the last of 16 digits in another direction."""

    def value(text: str | None) -> float | str | None:
        return float(f"{Decimal(text):.13e}") if text and re.fullmatch(r"-?\d+\.\d+", text) else text and text.rstrip()

    return rows if isinstance(rows, str) else sorted((tuple(map(value, row)) for row in rows), key=repr)


def test_all_views_equal_the_queries_of_postgres(postgres: Postgres, node: Node, eventually: Callable[..., Any]) -> None:
    folder, judge = Path(os.environ["TPCH"]), Client(postgres.url())
    subprocess.run(["tpcgen-cli", "tpch", "csv", "-s", "0.01"], cwd=DIR, check=True)
    schema = (folder / "schema.sql").read_text()
    tables = re.findall(r"create table (\w+)", schema)
    postgres.sql(schema)
    for table in tables:
        with judge.connection.cursor().copy(f"COPY {table} FROM STDIN (FORMAT csv, HEADER)") as copy:
            copy.write((DIR / f"{table}.csv").read_bytes())
    postgres.sql("CREATE INDEX ON lineitem (l_partkey); ANALYZE")
    node.run("sql", "--wait", "-e", source(postgres) + "".join(f"; CREATE VIEW {it} AS SELECT * FROM shop.{it}" for it in tables))
    client, queries = Client(f"postgresql://{node.psql_address}"), []
    for statement in (it.strip() for file in sorted(folder.glob("q*.sql")) for it in file.read_text().split(";")):
        if statement.startswith("create"):
            judge.connection.execute(statement)
            client.connection.execute(statement)
        elif statement.startswith("select"):
            queries.append(statement)
    assert len(queries) == 22
    rows = create_views(client, queries)

    def found(query: str) -> Rows:
        return comparable(rows(query))

    for change in ("SELECT 1", CHANGES):
        migrate(postgres, change)
        expected = {it: comparable(judge.rows(it)) for it in queries}
        eventually("the views", lambda expected=expected: differences(queries, expected.get, found), [], seconds=600)
    client.warnings.clear()
    assert not differences(queries, expected.get, found) + client.warnings
