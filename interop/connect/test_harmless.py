"""Capture never harms the application's database, and one table never stops the others. The database's own queries are the judge."""

import pytest
from harness import wait
from test_sources import migrate, read, source

ACCOUNTS = "CREATE TABLE accounts (id int PRIMARY KEY, n int); INSERT INTO accounts VALUES (1, 0), (2, 0)"


def sink(kind, url):
    return f"CREATE SINK copy FROM shop WITH (connector = '{kind}', url = '{url}')"


@pytest.mark.parametrize("kind", ["postgres", "mariadb"])
def test_a_sink_refuses_the_tables_of_its_source(request, node, eventually, kind):
    server = request.getfixturevalue(kind)
    migrate(server, f"{ACCOUNTS}; CREATE DATABASE copy")
    node.sql(f"{source(server, kind)}; PAUSE shop")
    server.sql("UPDATE accounts SET n = 1")
    assert "would overwrite" in node.refusal("sql", "-e", sink(kind, server.url().replace("127.0.0.1", "localhost")))
    assert list(server.sql("SELECT sum(n) FROM accounts")) == [(2,)]
    node.sql(f"RESUME shop; {sink(kind, server.url('copy'))}")
    eventually("the copy", lambda: node.refusal("reconcile", "copy"), "")
    assert "positions" not in node.run("topic", "list")


def test_a_source_leaves_out_its_own_copies(postgres, node, eventually):
    migrate(postgres, f"{ACCOUNTS}; CREATE SCHEMA copy")
    node.sql(f"{source(postgres)}; {sink('postgres', postgres.url() + '?currentSchema=copy')}")
    one = f"CREATE SINK one FROM shop.accounts WITH (connector = 'postgres', url = '{postgres.url()}', table = '{{}}')"
    assert "would overwrite" in node.refusal("sql", "--wait", "-e", one.format("accounts"))
    node.sql(f"DROP SINK IF EXISTS one; {one.format('twin')}")
    wait("the copies", lambda: all(postgres.sql("SELECT to_regclass('copy.accounts'), to_regclass('twin')")[0]))
    migrate(postgres, "CREATE TABLE later (id int PRIMARY KEY); INSERT INTO later VALUES (1)")
    eventually("a later table", lambda: read(node, "SELECT * FROM shop.later"), ([(1,)], ""))
    assert postgres.sql("SELECT tablename FROM pg_publication_tables ORDER BY 1") == [("accounts",), ("later",)]
