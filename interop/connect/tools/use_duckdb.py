"""DuckDB attaches the server, lists its tables and reads them."""

import sysconfig
from pathlib import Path
from typing import Any

import duckdb
from steps import URL, step

STATEMENTS = [
    f"ATTACH '{URL}' AS pg (TYPE postgres)",
    "SELECT schema, name, column_names, column_types FROM (SHOW ALL TABLES) WHERE schema = 'public' AND name <> 'sales' ORDER BY name",
    "SELECT column_name FROM (DESCRIBE pg.sales)",
    "DESCRIBE pg.events",
    "SELECT * FROM pg.events ORDER BY id",
    "SELECT * FROM pg.readings ORDER BY id",
    "SELECT * FROM pg.clicks ORDER BY ms",
    "SELECT * FROM pg.public.paid ORDER BY id",
    "SELECT city, sum(amount)::DECIMAL(12,2) AS amount, sum(orders) AS orders FROM pg.sales GROUP BY city ORDER BY city",
    "SELECT count(*) FROM pg.events",
    "SELECT id FROM pg.events WHERE city = 'L''Aquila' AND amount > 20.5 AND ok ORDER BY id",
    "SELECT id FROM pg.events WHERE \"at\" >= '2024-03-01 00:00:00+01' AND day < DATE '2024-03-20' AND x <= 7.5 ORDER BY id",
    "SELECT id FROM pg.events WHERE id IN (1, 7, 30) AND n IS NOT NULL ORDER BY id",
    "SELECT id FROM pg.events ORDER BY id DESC LIMIT 3",
    "SELECT e.id, r.tags FROM pg.events e JOIN pg.readings r USING (id) ORDER BY 1",
    "SELECT * FROM postgres_query('pg', 'SELECT city, count(*), max(x) FROM events GROUP BY city') ORDER BY city",
    "DETACH pg",
    f"ATTACH '{URL}' AS reader (TYPE postgres, READ_ONLY, SCHEMA 'public')",
    "SELECT max(id) FROM reader.events",
]


def execute(statement: str) -> Any:
    result = CONNECTION.execute(statement)
    return {"columns": [[it[0], str(it[1])] for it in result.description], "rows": result.fetchall()}


CONNECTION = duckdb.connect(config={"autoinstall_known_extensions": False})
CONNECTION.load_extension(str(next(Path(sysconfig.get_path("purelib")).rglob("postgres_scanner.duckdb_extension"))))
for each in STATEMENTS:
    step(each.replace(URL, "URL"), execute, each)
