#!/usr/bin/env python3
"""Writes builtin.tsv from the catalog of a new PostgreSQL 17. Usage: export.py postgresql://HOST:PORT/postgres

Each table has a line with its name, a line with its columns, and its rows. An empty line follows. \\N is NULL.
The data is PostgreSQL's, under the PostgreSQL Licence.
"""

import json
import subprocess
import sys
from pathlib import Path

# These have the same rows in every database. Other tables keep only their columns.
WITH_ROWS = {
    "pg_am": "pg_am",
    "pg_cast": "pg_cast",
    "pg_get_keywords": "pg_get_keywords()",
    "pg_language": "pg_language",
    "pg_opclass": "pg_opclass",
    "pg_proc": "pg_proc",
    "pg_range": "pg_range",
    "pg_tablespace": "pg_tablespace",
    "pg_type": "pg_type WHERE oid < 10000",
}
VIEWS = ["pg_replication_slots", "pg_stat_gssapi", "pg_stat_user_tables"]
# Columns of PostgreSQL 18 that tools ask for.
NEWER = {"pg_stat_user_tables": [f"total_{work}_time Float64" for work in ("vacuum", "autovacuum", "analyze", "autoanalyze")]}
ARROW = {
    "bool": "Boolean",
    "bytea": "Binary",
    "float4": "Float32",
    "float8": "Float64",
    "int2": "Int16",
    "int4": "Int32",
    "int8": "Int64",
    "oid": "Int32",
    "timestamptz": 'Timestamp(µs, "UTC")',
    "xid": "Int32",
}


def ask(query: str) -> list[list[str]]:
    command = ["psql", sys.argv[1], "--no-psqlrc", "-At", "-F", "\t", "-P", "null=\\N", "-c", query]
    return [line.split("\t") for line in subprocess.check_output(command, text=True).splitlines()]


def section(table: str) -> str:
    if table == "pg_get_keywords":
        columns = [["word", "text"], ["catcode", "char"], ["barelabel", "bool"], ["catdesc", "text"], ["baredesc", "text"]]
    else:
        columns = ask(
            "SELECT attname, typname FROM pg_attribute JOIN pg_type ON pg_type.oid = atttypid "
            f"WHERE attrelid = '{table}'::regclass AND attnum > 0 ORDER BY attnum"
        )
    header = [f"{name} {ARROW.get(kind, 'Utf8')}" for name, kind in columns] + NEWER.get(table, [])
    rows = ask(f"SELECT * FROM {WITH_ROWS[table]} ORDER BY 1") if table in WITH_ROWS else []
    for row in rows:
        assert len(row) == len(header), f"a value of {table} has a tab or a line break: {json.dumps(row)}"
    return "".join("\t".join(line) + "\n" for line in [[table], header, *rows])


def main() -> None:
    tables = ask("SELECT relname FROM pg_class WHERE relnamespace = 'pg_catalog'::regnamespace AND relkind = 'r'")
    names = sorted({*(name for [name] in tables), *VIEWS, *WITH_ROWS})
    Path(__file__).with_name("builtin.tsv").write_text("\n".join(map(section, names)), encoding="utf-8")


if __name__ == "__main__":
    main()
