"""A whole database goes to a lake in a bucket, with each kind of catalog. PyIceberg reads the tables, and PostgreSQL is the judge."""

import contextlib

import pytest
from faults import Proxy
from harness import DIR, wait
from pyiceberg.catalog.glue import GlueCatalog
from pyiceberg.catalog.rest import RestCatalog
from pyiceberg.catalog.sql import SqlCatalog
from targets import PASSWORD, IcebergRest, Moto
from test_sources import migrate, source

TABLES = {"shop.customers": "customers", "shop.orders": "orders", "shop.sales.leads": "sales.leads"}


class Lake:
    """`options` lead a sink there. Its commits pass `proxy`, and `commit` matches that of the table `orders`."""

    def __init__(self, kind, stack):
        self.kind, moto = kind, Moto()
        stack.callback(moto.kill)
        keys = {"s3.endpoint": moto.url, "s3.access-key-id": "id", "s3.secret-access-key": PASSWORD, "client.region": "us-east-1"}
        if kind == "rest":
            server = IcebergRest(moto)
            stack.callback(server.kill)
            self.proxy, self.commit = Proxy(server.port), rb"POST \S*/tables/orders"
            self.catalog = lambda: RestCatalog("rest", uri=server.url, **keys)
            own = f"url = 'http://127.0.0.1:{self.proxy.port}'"
        elif kind == "glue":
            self.proxy, self.commit = Proxy(moto.port), rb'"previous_metadata_location":"[^"]*/orders/'
            login = {"glue.access-key-id": "id", "glue.secret-access-key": PASSWORD, "glue.region": "us-east-1"}
            self.catalog = lambda: GlueCatalog("glue", **keys, **login, **{"glue.endpoint": moto.url})
            own = f"catalog = 'glue', url = 'http://127.0.0.1:{self.proxy.port}', warehouse = 's3://lake/shop'"
            own += "".join(f", 'iceberg.catalog.{key}' = '{value}'" for key, value in login.items())
        else:
            self.proxy, self.commit = Proxy(moto.port), rb"PUT \S*/orders/metadata/"
            self.catalog = lambda: SqlCatalog("iceberg", uri=f"sqlite:///{DIR}/s3/lake/shop/catalog.db?timeout=60", **keys)
            own = "warehouse = 's3://lake/shop'"
        store = keys | {"s3.path-style-access": "true"} | ({"s3.endpoint": f"http://127.0.0.1:{self.proxy.port}"} if kind == "file" else {})
        self.options = f"connector = 'iceberg', commit.interval.ms = 100, {own}" + "".join(f", 'iceberg.catalog.{key}' = '{value}'" for key, value in store.items())

    def table(self, name):
        catalog, name = self.catalog(), name.replace("sales.", "sales__") if self.kind == "glue" else name
        return catalog.load_table(name) if catalog.table_exists(name) else None

    def rows(self, name):
        table = self.table(name)
        return table and sorted((row["id"], row["n"]) for row in table.scan().to_arrow().to_pylist())


@pytest.fixture(params=["file", "rest", "glue"])
def lake(request, monkeypatch):
    # The default catalog of a bucket is below the statement's directory.
    monkeypatch.chdir(DIR)
    with contextlib.ExitStack() as stack:
        yield Lake(request.param, stack)


def test_each_table_arrives_once(lake, postgres, node, eventually):
    def change(step):
        for table in TABLES.values():
            rows = f"SELECT {step} * 10 + i, 0 FROM generate_series(0, 9) i"
            migrate(postgres, f"INSERT INTO {table} {rows}; UPDATE {table} SET n = n + 1 WHERE id % 3 = 0; DELETE FROM {table} WHERE id = {step} * 7")

    def compare(when, tables=TABLES):
        for name, table in tables.items():
            eventually(f"{name} {when}", lambda name=name: lake.rows(name), sorted(postgres.sql(f"SELECT id, n FROM {table}")))

    postgres.sql("CREATE SCHEMA sales")
    for table in [*TABLES.values(), "quiet"]:
        postgres.sql(f"CREATE TABLE {table} (id int PRIMARY KEY, n int)")
    postgres.sql("INSERT INTO quiet VALUES (1, 1)")
    change(0)
    node.sql(f"{source(postgres)}; CREATE SINK lake FROM shop WITH ({lake.options})")
    node.sql(f"CREATE SINK history FROM shop.customers WITH ({lake.options}, table = 'own.customers', mode = 'upsert')")
    compare("after the snapshot", TABLES | {"shop.quiet": "quiet"})

    # A remote catalog has the commit of `customers` by then.
    for step, delivers in [(1, False), (2, True)]:
        with lake.proxy.hold(lake.commit, delivers) as reached:
            change(step)
            reached()
            node.kill()
        node.start()
        compare(f"after kill {step}")

    postgres.sql("CREATE TABLE later (id int PRIMARY KEY, n int)")
    postgres.sql("INSERT INTO later VALUES (1, 2)")
    compare("once it exists", {"shop.later": "later"})
    wait("the comparison", lambda: not node.refusal("reconcile", "lake"), pause=1)
    before = lake.table("shop.quiet").current_snapshot()
    change(3)
    compare("at the end", TABLES | {"own.customers": "customers"})
    assert lake.table("shop.quiet").current_snapshot() == before
    node.sql("DROP SINK lake")
    compare("after the drop")
