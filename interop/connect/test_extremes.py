"""The extreme values of every type, from `type_rows.py`, through `CREATE SOURCE` to a query, a view, each database and the lake.

The lists below name the types that SQL doesn't show as the database does. Any other difference, or a warning, is a failure.
"""

import sqlite3
from contextlib import closing

import lake
import pytest
import type_rows
from harness import DIR
from test_sources import source
from test_types import Client

# SQL's type lacks a value of these, and warns of its stand-in. Each sink of the whole source has the value.
WARNED = {"date", "timestamp: after 294246", "integer[][]"}
# SQL has the same value in another spelling.
RESPELLED = {"money", "bit(1)", "interval", "hstore into text"}


@pytest.mark.parametrize("kind", ["postgres", "mariadb"])
def test_no_value_costs_its_row(request, node, postgres, mariadb, eventually, kind):
    server, rows = request.getfixturevalue(kind), {"postgres": type_rows.POSTGRES, "mariadb": type_rows.MARIADB}[kind]
    tables = {f"t{number}": row for number, row in enumerate(rows)}
    postgres.sql(type_rows.DEFINITIONS)
    for name, row in tables.items():
        values = row.sent or ["'" + it.replace("'", "''") + "'" for it in row.values]
        server.sql(f"CREATE TABLE {name} (id int PRIMARY KEY, v {row.declared or row.column})")
        server.sql(f"INSERT {'IGNORE' * (kind == 'mariadb')} INTO {name} VALUES " + ", ".join(f"({at}, {it})" for at, it in enumerate(values)))
    node.run("sql", "--wait", "-e", source(server, kind))
    postgres.sql("CREATE DATABASE copy")
    mariadb.sql("CREATE DATABASE copy")
    file, warehouse = DIR / f"{kind}.db", DIR / kind

    def in_sqlite(name):
        with closing(sqlite3.connect(file)) as copy:
            return copy.execute(f"SELECT count(*) FROM {name}").fetchall()[0][0] if copy.execute("SELECT 1 FROM sqlite_master WHERE name = ?", [name]).fetchall() else 0

    def in_server(target, name):
        is_there = target.sql(f"SELECT 1 FROM information_schema.tables WHERE table_name = '{name}' AND table_schema IN ('copy', 'public')", "copy")
        return target.sql(f"SELECT count(*) FROM {name}", "copy")[0][0] if is_there else 0

    targets = {
        "postgres": (f"url = '{postgres.url('copy')}'", lambda name: in_server(postgres, name)),
        "mariadb": (f"url = '{mariadb.url('copy')}'", lambda name: in_server(mariadb, name)),
        "sqlite": (f"path = '{file}'", in_sqlite),
        "iceberg": (f"warehouse = '{warehouse}', commit.interval.ms = 500", lambda name: lake.count(lake.catalog(warehouse), f"shop.{name}")),
    }
    for target, (options, count) in targets.items():
        node.sql(f"CREATE SINK to_{target} FROM shop WITH (connector = '{target}', {options})")
        expected = {row.name: len(row.values) for row in rows}
        eventually(target, lambda count=count: {row.name: count(name) for name, row in tables.items()}, expected, seconds=90)
        node.run("reconcile", f"to_{target}")
    if kind == "postgres":
        for name, row in tables.items():
            text = f"SELECT id, v::text FROM {name} ORDER BY id"
            assert row.name in RESPELLED or postgres.sql(text, "copy") == postgres.sql(text), row.name
        clock = next(name for name, row in tables.items() if row.name == "time")
        stored = lake.duck(lake.catalog(warehouse).load_table(f"shop.{clock}"), "SELECT v, mainstem_text_v FROM changes WHERE id = 2")
        assert stored == [{"v": None, "mainstem_text_v": "24:00:00"}]

    client, judge = Client(f"postgresql://{node.psql_address}"), Client(postgres.url())
    whole = {name: row for name, row in tables.items() if row.name not in WARNED or kind == "mariadb"}
    for name, row in whole.items():
        found = client.rows(f"SELECT id, v FROM shop.{name}")
        assert len(found) == len(row.values), row.name
        if kind == "postgres" and row.name not in RESPELLED:
            assert found == judge.rows(f"SELECT id, v FROM {name}"), row.name
    assert not client.warnings
    for name, row in whole.items():
        expected = client.rows(f"SELECT id, v FROM shop.{name}")
        client.connection.execute(f"CREATE MATERIALIZED VIEW {name} AS SELECT id, v FROM shop.{name}")
        eventually(row.name, lambda name=name: client.rows(f"SELECT * FROM {name}"), expected, seconds=30)
