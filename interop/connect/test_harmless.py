"""Capture never harms the application's database, and one table never stops the others. The database's own queries are the judge."""

import contextlib
import re
import sqlite3
import time

import pytest
from harness import DIR, Postgres, wait
from mysql_servers import MariaDb
from test_migrations import LONG_TEXT, query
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


def identities(postgres):
    return dict(postgres.sql("SELECT relname, relreplident FROM pg_class WHERE relkind IN ('r', 'p') AND relnamespace = 'public'::regnamespace"))


def test_a_table_in_use_holds_back_neither_the_application_nor_other_tables(postgres, node, eventually):
    migrate(postgres, f"{ACCOUNTS}; CREATE TABLE busy (id int PRIMARY KEY); INSERT INTO busy VALUES (1)")
    with postgres.connect() as reader, reader.transaction():
        reader.execute("SELECT * FROM busy")
        assert "busy: captured as soon as" in query(node, source(postgres))[1]
        # This covers two of the source's attempts. The limit leaves room for a slow machine.
        until = time.monotonic() + 5
        with postgres.connect() as application:
            application.execute("SET lock_timeout = '2s'")
            while time.monotonic() < until:
                application.execute("UPDATE busy SET id = id")
        postgres.sql("UPDATE accounts SET n = 3")
        eventually("the other table", lambda: read(node, "SELECT sum(n) FROM shop.accounts"), ([(6,)], ""))
    eventually("the table that was in use", lambda: read(node, "SELECT * FROM shop.busy"), ([(1,)], ""))


def test_drop_restores_only_the_identities_that_the_source_has_set(postgres, node):
    migrate(postgres, "; ".join(f"CREATE TABLE {it} (id int PRIMARY KEY, code int NOT NULL UNIQUE)" for it in ("plain", "whole", "indexed", "keyless")))
    migrate(postgres, "ALTER TABLE whole REPLICA IDENTITY FULL; ALTER TABLE indexed REPLICA IDENTITY USING INDEX indexed_code_key")
    before = identities(postgres)
    node.sql(source(postgres))
    assert set(identities(postgres).values()) == {"f"}
    postgres.sql("ALTER TABLE keyless DROP CONSTRAINT keyless_pkey")
    node.restart()
    node.sql("DROP SOURCE shop")
    assert identities(postgres) == before
    assert postgres.sql("SELECT (SELECT count(*) FROM pg_replication_slots), (SELECT count(*) FROM pg_publication)") == [(0, 0)]


def test_a_new_partition_loses_no_update(postgres, node, eventually):
    postgres.sql("CREATE TABLE a (id int PRIMARY KEY, n int, note text) PARTITION BY RANGE (id)")
    text = "SELECT sum(n) AS n, sum(length(note)) AS size FROM {}a"
    node.sql(f"{source(postgres)}; CREATE MATERIALIZED VIEW total AS {text.format('shop.')}")
    # This is one transaction, so the update comes before the partition has its identity.
    postgres.sql(f"CREATE TABLE a1 PARTITION OF a DEFAULT; INSERT INTO a VALUES (1, 1, {LONG_TEXT}); UPDATE a SET n = 5")
    expected = postgres.sql(text.format(""))
    eventually("the query", lambda: read(node, text.format("shop.")), (expected, ""), seconds=90)
    # The view also warns, because the incomplete update stays in its DLQ.
    eventually("the view", lambda: read(node, "SELECT * FROM total")[0], expected, seconds=90)
    assert identities(postgres) == {"a": "f", "a1": "f"}


def test_a_table_without_an_identity_leaves_the_publication_and_is_repaired(postgres, node, eventually):
    migrate(postgres, ACCOUNTS)
    node.sql(source(postgres))
    postgres.sql("ALTER TABLE accounts DROP CONSTRAINT accounts_pkey, REPLICA IDENTITY DEFAULT")
    wait("the removal", lambda: not postgres.sql("SELECT 1 FROM pg_publication_tables"), seconds=30)
    migrate(postgres, "UPDATE accounts SET n = 4; DELETE FROM accounts WHERE id = 1; ALTER TABLE accounts ADD PRIMARY KEY (id)")
    eventually("the repair", lambda: read(node, "SELECT * FROM shop.accounts"), ([(2, 4)], ""), seconds=90)


@pytest.mark.parametrize("kind", ["postgres", "mariadb"])
def test_a_url_can_be_one_secret_with_the_parameters_of_other_drivers(request, node, eventually, kind):
    server = request.getfixturevalue(kind)
    migrate(server, f"{ACCOUNTS}; CREATE DATABASE copy")
    parameters = "?connect_timeout=10&application_name=app" + ("&schema=public&channel_binding=prefer" if kind == "postgres" else "")
    (DIR / "urls").write_text(f"source={server.url()}{parameters}\nsink={server.url('copy')}{parameters}\nwrong=nonsense")
    assert "needs a user" in node.refusal("sql", "-e", source(server, kind, f"${{file:{DIR}/urls:wrong}}"))
    node.sql(f"{source(server, kind, f'${{file:{DIR}/urls:source}}')}; {sink(kind, f'${{file:{DIR}/urls:sink}}')}")
    eventually("the copy", lambda: node.refusal("reconcile", "copy"), "")
    assert list(server.sql("SELECT count(*) FROM accounts", "copy")) == [(2,)]
    assert server.PASSWORD not in str(node.call("GET", "/connectors?expand=info"))


def test_the_setup_steps_fit_the_hosting_service(postgres, node):
    postgres.sql("CREATE ROLE rds_replication; CREATE USER app PASSWORD 'secret'")
    create = source(postgres, url=f"postgres://app:secret@127.0.0.1:{postgres.port}/postgres")
    assert "GRANT rds_replication TO app;" in node.refusal("sql", "-e", create)


@pytest.mark.parametrize("kind", ["postgres", "mariadb"])
def test_tables_with_alike_names_stay_apart(request, node, eventually, kind):
    server, copy = request.getfixturevalue(kind), DIR / f"alike-{kind}.db"
    names = {"postgres": ['"User"', "sales.orders", '"user"', "sales_orders", "sales__orders"], "mariadb": ["`User`", "`user`", "`USER`"]}[kind]

    def create(at):
        migrate(server, f"CREATE TABLE {names[at]} (id int PRIMARY KEY, n int); INSERT INTO {names[at]} VALUES (1, {at})")

    def copied():
        with contextlib.closing(sqlite3.connect(copy, timeout=60)) as file:
            tables = file.execute("SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT LIKE 'mainstem%'").fetchall()
            return sorted(n for (table,) in tables for (n,) in file.execute(f'SELECT n FROM "{table}"'))

    server.sql("CREATE SCHEMA sales")
    for at in range(len(names) - 1):
        create(at)
    node.sql(f"{source(server, kind)}; CREATE SINK copy FROM shop WITH (connector = 'sqlite', path = '{copy}')")
    create(len(names) - 1)
    eventually("a table for each", copied, list(range(len(names))))
    node.restart()
    # Only a repair finds the first statement.
    migrate(server, "; ".join(f"TRUNCATE {name}; INSERT INTO {name} VALUES (2, {10 + at})" for at, name in enumerate(names)))
    eventually("the same tables after a restart", copied, [10 + at for at in range(len(names))])


def test_a_session_with_partial_rows_stops_no_table(mariadb, node, eventually):
    migrate(mariadb, ACCOUNTS)
    node.sql(source(mariadb, "mariadb"))
    mariadb.sql("SET binlog_row_image = MINIMAL; UPDATE accounts SET n = 7; DELETE FROM accounts WHERE id = 1")
    eventually("the repair", lambda: read(node, "SELECT * FROM shop.accounts"), ([(2, 7)], ""), seconds=90)


TOTAL = "CREATE MATERIALIZED VIEW total AS SELECT count(*) AS c, sum(n) AS n FROM shop.accounts"


def lose_log(server, kind):
    if kind == "postgres":
        wait("the end of the stream", lambda: not server.sql("SELECT 1 FROM pg_replication_slots WHERE active"))
        server.sql("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots")
        return
    needed = server.sql("SHOW BINARY LOGS")[-1][0]

    def purge():
        newest = server.sql("FLUSH BINARY LOGS; SHOW BINARY LOGS")[-1][0]
        return server.sql(f"PURGE BINARY LOGS TO '{newest}'; SHOW BINARY LOGS")[0][0] > needed

    wait("the purge", purge, pause=0.5)


@pytest.mark.parametrize("kind", ["postgres", "mariadb"])
def test_a_lost_log_heals_with_its_deletes(request, node, eventually, kind):
    server = request.getfixturevalue(kind)
    migrate(server, ACCOUNTS)
    node.sql(f"{source(server, kind)}; {TOTAL}; PAUSE shop")
    migrate(server, "DELETE FROM accounts WHERE id = 1; UPDATE accounts SET n = 9")
    lose_log(server, kind)
    node.sql("RESUME shop")
    eventually("the view", lambda: read(node, "SELECT * FROM total"), ([(1, 9)], ""), seconds=90)


@pytest.mark.parametrize("kind", ["postgres", "mariadb"])
def test_a_source_changes_under_its_views_and_asks_before_it_takes_other_rows(request, node, eventually, kind):
    def replace(url, option=""):
        return source(server, kind, url).replace("CREATE", "CREATE OR REPLACE").removesuffix(")") + f"{option})"

    # In MariaDB, only the same id shows at once that the other server will never have the transactions.
    server = request.getfixturevalue(kind)
    other = Postgres() if kind == "postgres" else MariaDb(f"server-id={server.port}")
    request.addfinalizer(other.kill)
    migrate(server, ACCOUNTS)
    node.sql(f"{source(server, kind)}; {TOTAL}")
    node.sql(replace(server.url().replace("127.0.0.1", "localhost"), ", heartbeat.interval.ms = 0"))
    assert "keeps its old definition" in node.refusal("sql", "-e", replace(server.url().replace(server.PASSWORD, "wrong")))
    migrate(server, "UPDATE accounts SET n = 1; UPDATE accounts SET n = 2")
    eventually("the view", lambda: read(node, "SELECT * FROM total"), ([(2, 4)], ""), seconds=90)

    migrate(other, "CREATE TABLE accounts (id int PRIMARY KEY, n int); INSERT INTO accounts VALUES (3, 30)")
    server.kill()
    option = re.search(r"snapshot.abandon.position = '.*?'", node.refusal("sql", "-e", replace(other.url())))[0]
    assert read(node, "SELECT * FROM total")[0] == [(2, 4)]
    node.sql(replace(other.url(), f", {option}"))
    eventually("the other rows", lambda: read(node, "SELECT * FROM total"), ([(1, 30)], ""), seconds=90)
