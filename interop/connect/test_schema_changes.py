"""Alembic's migrations and random DDL, under a live view and a sink of a database's source. Each result equals the database's, or warns."""

import os
import random

import pytest
import sqlalchemy as sa
from alembic.migration import MigrationContext
from alembic.operations import Operations
from harness import wait
from test_migrations import query
from test_sources import REPORT, TABLES, migrate, read, source

DRIVERS = {"postgres": "postgresql+psycopg", "mariadb": "mysql+pymysql"}


def add_table(op):
    tags = op.create_table("tags", sa.Column("id", sa.Integer, primary_key=True), sa.Column("customer", sa.Integer, sa.ForeignKey("customers.id")))
    op.bulk_insert(tags, [{"id": 1, "customer": 1}])


EVERYDAY = {
    "add a column": lambda op: op.add_column("orders", sa.Column("note", sa.String(10))),
    "add a column with a default": lambda op: op.add_column("orders", sa.Column("tier", sa.Integer, nullable=False, server_default="3")),
    "fill a column": lambda op: op.execute("UPDATE orders SET note = 'filled'"),
    "add an index": lambda op: op.create_index("by_customer", "orders", ["customer"]),
    "add a unique constraint": lambda op: op.create_unique_constraint("one_name", "customers", ["name"]),
    "add a foreign key": lambda op: op.create_foreign_key("buyer", "orders", "customers", ["customer"], ["id"]),
    "widen an integer": lambda op: op.alter_column("orders", "n", type_=sa.BigInteger),
    "widen a decimal": lambda op: op.alter_column("orders", "price", type_=sa.Numeric(12, 3)),
    "make a varchar text": lambda op: op.alter_column("orders", "note", type_=sa.Text),
    "forbid nulls": lambda op: op.alter_column("orders", "n", nullable=False, existing_type=sa.BigInteger),
    "change a default": lambda op: op.alter_column("orders", "tier", server_default="4"),
    "rename a column": lambda op: op.alter_column("orders", "note", new_column_name="remark", existing_type=sa.Text),
    "drop a column": lambda op: op.drop_column("orders", "remark"),
    "add a table": add_table,
    "rename a table": lambda op: op.rename_table("tags", "labels"),
    "drop a table": lambda op: op.drop_table("labels"),
    "rename a column of the view": lambda op: op.alter_column("orders", "body", new_column_name="details", existing_type=sa.Text),
}


def random_ddl(seed, count):
    """Changes of the columns that the view doesn't use. Names come back with other types."""
    rng, present, changes = random.Random(seed), set(), {}
    while len(changes) < count:
        name, other = rng.sample(["a", "b", "c"], 2)
        kind, default = rng.choice([(sa.SmallInteger, "7"), (sa.BigInteger, "5000000000"), (sa.Numeric(9, 2), "1.25"), (sa.Integer, None)])
        action = rng.choice(["drop", "widen", "rename", "fill"]) if name in present else "add"
        if action == "rename" and other in present:
            continue
        present ^= {"add": {name}, "drop": {name}, "rename": {name, other}}.get(action, set())
        changes[f"{len(changes)}: {action} {name} {other} {default}"] = {
            "add": lambda op, n=name, k=kind, d=default: op.add_column("orders", sa.Column(n, k, server_default=d)),
            "drop": lambda op, n=name: op.drop_column("orders", n),
            "widen": lambda op, n=name: op.alter_column("orders", n, type_=sa.Numeric(24, 4)),
            "rename": lambda op, n=name, o=other: op.execute(f"ALTER TABLE orders RENAME COLUMN {n} TO {o}"),
            "fill": lambda op, n=name: op.execute(f"UPDATE orders SET {n} = id % 100"),
        }[action]
    return changes


def outcomes(server, postgres, node, kind, changes):
    """The changes that need a person, with their warnings. Fails if a result differs without one."""
    migrate(server, "; ".join(it for it in TABLES if "audit" not in it))
    postgres.sql("CREATE DATABASE copy")
    sink = f"CREATE SINK copy FROM shop WITH (connector = 'postgres', url = '{postgres.url('copy')}')"
    node.sql(f"{source(server, kind)}; CREATE MATERIALIZED VIEW report AS {REPORT.format('shop.')}; {sink}")
    engine = sa.create_engine(sa.make_url(server.url()).set(drivername=DRIVERS[kind]), poolclass=sa.NullPool)
    warned = {}
    for number, (name, change) in enumerate(changes.items(), 100):
        with engine.begin() as connection:
            change(Operations(MigrationContext.configure(connection)))
        server.sql(f"INSERT INTO orders (id, customer, n, price) VALUES ({number}, 1, {number}, 1.5)")
        columns = [column["name"] for column in sa.inspect(engine).get_columns("orders")]
        if "body" not in columns:
            warned[name] = wait(f"a warning after {name}", lambda: "body" in (text := query(node, "SELECT * FROM report")[1]) and text)
            continue
        report, rows = [tuple(row) for row in server.sql(REPORT.format(""))], f"SELECT {', '.join(columns)} FROM orders ORDER BY id"
        wait(f"the view after {name}", lambda wanted=report: read(node, "SELECT * FROM report") == (wanted, ""), 60)
        copied = "SELECT column_name FROM information_schema.columns WHERE table_name = 'orders'"
        wait(f"the columns after {name}", lambda wanted=columns, text=copied: {it[0] for it in postgres.sql(text, "copy")} >= set(wanted), 60)
        wait(f"the copy after {name}", lambda text=rows: postgres.sql(text, "copy") == [tuple(row) for row in server.sql(text)], 60)
    print(f"{kind}: {len(changes) - len(warned)} of {len(changes)} changes need no person; warned: {warned}")
    return warned


@pytest.mark.parametrize("kind", DRIVERS)
def test_nine_of_ten_everyday_migrations_need_no_person(request, node, postgres, kind):
    assert list(outcomes(request.getfixturevalue(kind), postgres, node, kind, EVERYDAY)) == ["rename a column of the view"]


@pytest.mark.parametrize("kind", DRIVERS)
def test_random_ddl_needs_no_person(request, node, postgres, kind):
    changes = random_ddl(int(os.environ.get("SEED", "1")), 25)
    assert outcomes(request.getfixturevalue(kind), postgres, node, kind, changes) == {}
