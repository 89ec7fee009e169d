"""Capture never harms the application's database, and one table never stops the others. The database's own queries are the judge."""

import contextlib
import json
import re
import sqlite3
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import Producer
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


@pytest.mark.parametrize("kind", ["postgres", "mariadb"])
def test_a_sink_of_one_table_or_view_refuses_the_table_that_its_rows_come_from(request, node, eventually, kind):
    server = request.getfixturevalue(kind)
    migrate(server, f"{ACCOUNTS}; CREATE TABLE doubled (id int PRIMARY KEY, n int)")
    node.sql(f"{source(server, kind)}; CREATE MATERIALIZED VIEW twice AS SELECT id, 2 * n + 1 AS n FROM shop.accounts")
    one = f"CREATE SINK one FROM {{}} WITH (connector = '{kind}', url = '{server.url()}', table = '{{}}', existing.rows = 'keep')"
    for rows in ("shop.accounts", "twice"):
        assert "would overwrite" in node.refusal("sql", "--wait", "-e", one.format(rows, "accounts"))
        node.sql("DROP SINK IF EXISTS one")
    node.sql(one.format("twice", "doubled"))
    eventually("another table", lambda: list(server.sql("SELECT sum(n) FROM doubled")), [(2,)])
    assert list(server.sql("SELECT sum(n) FROM accounts")) == [(0,)]


def test_a_sink_refuses_a_partition_or_a_view_of_its_source(postgres, node):
    migrate(postgres, "CREATE TABLE a (id int PRIMARY KEY, n int) PARTITION BY RANGE (id); CREATE TABLE part PARTITION OF a DEFAULT")
    migrate(postgres, "CREATE VIEW near AS TABLE part; CREATE VIEW far AS TABLE near; INSERT INTO a VALUES (1, 0)")
    node.sql(source(postgres))
    one = f"CREATE SINK one FROM shop.a WITH (connector = 'postgres', url = '{postgres.url()}', table = '{{}}', existing.rows = 'keep')"
    for table in ("part", "public.far"):
        assert "would overwrite" in node.refusal("sql", "--wait", "-e", one.format(table))
        node.sql("DROP SINK IF EXISTS one")


def test_a_sink_gets_a_new_password(postgres, node, eventually):
    migrate(postgres, f"{ACCOUNTS}; CREATE DATABASE copy; CREATE USER etl SUPERUSER PASSWORD 'old'")

    def sinks(password):
        url = f"postgres://etl:{password}@127.0.0.1:{postgres.port}/copy"
        return f"{sink('postgres', url)}; CREATE SINK one FROM shop.accounts WITH (connector = 'postgres', url = '{url}')"

    node.sql(f"{source(postgres)}; {sinks('old')}")
    migrate(postgres, "ALTER USER etl PASSWORD 'n@w'; SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'etl'; UPDATE accounts SET n = 1")
    replace = sinks("n@w").replace("CREATE", "CREATE OR REPLACE")
    assert "only the passwords" in node.refusal("sql", "-e", replace.replace("/copy", "/postgres"))
    node.sql(replace)
    for name in ("copy", "one"):
        eventually(name, lambda name=name: node.refusal("reconcile", name), "")


def test_columns_that_swap_their_names_are_repaired(postgres, node, eventually):
    migrate(postgres, f"CREATE TABLE a (id int PRIMARY KEY, n int, x text, y text); INSERT INTO a VALUES (1, 0, {LONG_TEXT}, 'y' || {LONG_TEXT})")
    node.sql(source(postgres))
    text = "SELECT n, length(x) FROM {}a"
    postgres.sql("ALTER TABLE a RENAME x TO t; ALTER TABLE a RENAME y TO x; ALTER TABLE a RENAME t TO y; UPDATE a SET n = 1")
    eventually("the repair", lambda: read(node, text.format("shop.")), (postgres.sql(text.format("")), ""), seconds=90)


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
    migrate(postgres, f"{ACCOUNTS}; CREATE TABLE busy (id int PRIMARY KEY); INSERT INTO busy VALUES (1); ALTER TABLE busy REPLICA IDENTITY NOTHING")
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


@pytest.mark.parametrize("kind", ["postgres", "mariadb"])
def test_a_snapshot_gives_way_to_migrations(request, node, eventually, kind):
    server, rows = request.getfixturevalue(kind), 40_000
    numbers, copying, impatient = {
        "postgres": (
            f"generate_series(1, {rows}) seq",
            "SELECT 1 FROM pg_stat_activity WHERE state = 'active' AND query LIKE 'SELECT \"id%big%'",
            "SET lock_timeout = '2s'",
        ),
        "mariadb": (
            f"(WITH RECURSIVE s (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM s WHERE n < 199) SELECT 200 * a.n + b.n AS seq FROM s a, s b) x WHERE seq < {rows}",
            "SELECT 1 FROM information_schema.processlist WHERE info LIKE '/* mainstem%big%'",
            "SET lock_wait_timeout = 2",
        ),
    }[kind]
    migrate(server, "; ".join(f"CREATE TABLE {it} (id int PRIMARY KEY, x int, y int, note text)" for it in ("big", "later")))
    migrate(server, f"INSERT INTO big SELECT seq, 1, 2, repeat('x', 1500) FROM {numbers}; INSERT INTO later VALUES (1, 3, 4, '')")
    with ThreadPoolExecutor() as threads:
        created = threads.submit(node.sql, source(server, kind))
        wait("the copy", lambda: server.sql(copying), pause=0.02)
        server.sql(f"{impatient}; ALTER TABLE big ADD COLUMN z int; UPDATE big SET x = 5 WHERE id % 1000 = 1")
        wait("the next copy", lambda: server.sql(copying), pause=0.02)
        swap = "; ".join(f"ALTER TABLE later RENAME COLUMN {old} TO {new}" for old, new in ("xt", "yx", "ty"))
        server.sql(f"{impatient}; {swap}")
        created.result()
    text = "SELECT count(*), sum(b.x), sum(l.x), sum(l.y) FROM {0}big b LEFT JOIN {0}later l ON l.id = b.id"
    eventually("the rows", lambda: read(node, text.format("shop.")), (server.sql(text.format("")), ""))


def test_a_long_migration_during_the_snapshot_leaves_the_new_source(postgres, node, eventually):
    migrate(postgres, "CREATE TABLE big (id int PRIMARY KEY, note text); INSERT INTO big SELECT n, repeat('x', 1500) FROM generate_series(1, 40000) n")
    with ThreadPoolExecutor() as threads, postgres.connect() as migration, migration.transaction():
        created = threads.submit(node.run, "sql", "-e", source(postgres))
        wait("the copy", lambda: postgres.sql("SELECT 1 FROM pg_stat_activity WHERE state = 'active' AND query LIKE 'SELECT \"id%big%'"), pause=0.02)
        migration.execute("ALTER TABLE big ADD COLUMN z int")
        created.result()
    eventually("the rows", lambda: read(node, "SELECT count(*) FROM shop.big"), ([(40_000,)], ""))


def test_drop_restores_only_the_identities_that_the_source_has_set(postgres, node):
    migrate(postgres, "; ".join(f"CREATE TABLE {it} (id int PRIMARY KEY, code int NOT NULL UNIQUE)" for it in ("plain", "whole", "indexed", "keyless")))
    migrate(postgres, "ALTER TABLE whole REPLICA IDENTITY FULL; ALTER TABLE indexed REPLICA IDENTITY USING INDEX indexed_code_key")
    migrate(postgres, "ALTER TABLE keyless REPLICA IDENTITY NOTHING")
    before = identities(postgres)
    node.sql(source(postgres))
    assert identities(postgres) == {"plain": "d", "whole": "f", "indexed": "f", "keyless": "f"}
    postgres.sql("ALTER TABLE keyless DROP CONSTRAINT keyless_pkey")
    node.restart()
    node.sql("DROP SOURCE shop")
    assert identities(postgres) == before
    assert postgres.sql("SELECT (SELECT count(*) FROM pg_replication_slots), (SELECT count(*) FROM pg_publication)") == [(0, 0)]


@pytest.mark.parametrize("identity", ["DEFAULT", "FULL"])
def test_a_new_partition_loses_no_update(postgres, node, eventually, identity):
    postgres.sql(f"CREATE TABLE a (id int PRIMARY KEY, n int, note text) PARTITION BY RANGE (id); ALTER TABLE a REPLICA IDENTITY {identity}")
    text = "SELECT sum(n) AS n, sum(length(note)) AS size FROM {}a"
    node.sql(f"{source(postgres)}; CREATE MATERIALIZED VIEW total AS {text.format('shop.')}")
    postgres.sql(f"CREATE TABLE a1 PARTITION OF a DEFAULT; INSERT INTO a VALUES (1, 1, {LONG_TEXT}), (2, 2, 'x'); UPDATE a SET n = 5; DELETE FROM a WHERE id = 2")
    eventually("the view", lambda: read(node, "SELECT * FROM total"), (postgres.sql(text.format("")), ""), seconds=90)
    assert [it["before"] for it in events(node, "a") if it["op"] == "d"] == [{"id": 2, "n": 5, "note": "x"}]
    assert identities(postgres)["a1"] == "d"


def events(node, table):
    lines = node.run("consume", f"shop.{table}", "--until-end").splitlines()
    return [json.loads(line) for line in lines if line.startswith("{")]


def test_events_are_those_of_a_full_identity(postgres, node, eventually):
    """PostgreSQL sends the old rows and large values of `whole`. Those of `plain` come from the topic."""
    columns = "id int PRIMARY KEY, n int NOT NULL, price numeric(9, 2), ratio float8, at timestamptz, note text, blob bytea, flags bool[], doc jsonb"
    flags = "ARRAY(SELECT md5(g::text) < '8' FROM generate_series(1, 30000) g)"
    row = f"1, 0.25, 'NaN', '2026-01-01', {LONG_TEXT}, ({LONG_TEXT})::bytea, {flags}, to_jsonb({LONG_TEXT})"

    def both(*statements):
        postgres.sql("; ".join(it.replace("$t", table) for table in ("plain", "whole") for it in statements))

    def check():
        total = "SELECT sum(n) FROM {}whole"
        eventually("the changes", lambda: read(node, total.format("shop.")), (postgres.sql(total.format("")), ""))
        plain, whole = ([(it["op"], it["before"], it["after"]) for it in events(node, table)] for table in ("plain", "whole"))
        assert plain == whole

    both(f"CREATE TABLE $t ({columns})", f"INSERT INTO $t SELECT generate_series(1, 3), {row}")
    postgres.sql("ALTER TABLE whole REPLICA IDENTITY FULL")
    node.sql(source(postgres))
    both("UPDATE $t SET n = 2")
    both(f"INSERT INTO $t VALUES (4, {row})", "UPDATE $t SET n = n + 1, price = NULL", "UPDATE $t SET id = id + 10 WHERE id > 2", "UPDATE $t SET id = 3 WHERE id = 14")
    check()
    node.restart()
    both("ALTER TABLE $t ADD COLUMN added int", "UPDATE $t SET added = 1, n = 7", "DELETE FROM $t WHERE id = 1", "UPDATE $t SET note = 'short' WHERE id = 2")
    check()
    assert identities(postgres)["plain"] == "d"


@pytest.mark.parametrize("cause", ["attached", "expired"])
def test_a_large_value_without_a_last_version_is_repaired(postgres, node, eventually, cause):
    migrate(postgres, "CREATE TABLE a (id int PRIMARY KEY, n int, note text) PARTITION BY LIST (id); CREATE TABLE part (LIKE a INCLUDING ALL)")
    postgres.sql(f"INSERT INTO part VALUES (1, 1, {LONG_TEXT})")
    attach = "ALTER TABLE a ATTACH PARTITION part DEFAULT"
    if cause == "attached":
        node.sql(source(postgres))
        postgres.sql(f"{attach}; UPDATE a SET n = 2")
    else:
        postgres.sql(attach)
        node.sql(source(postgres))
        eventually("the snapshot", lambda: read(node, "SELECT n FROM shop.a"), ([(1,)], ""))
        node.run("topic", "alter", "shop.a", "--set", "cleanup.policy=delete")
        node.run("topic", "trim", "shop.a", "--all", "--yes")
        postgres.sql("UPDATE a SET n = 2")
    text = "SELECT n, length(note) FROM {}a"

    def await_row():
        eventually("the row", lambda: read(node, text.format("shop.")), (postgres.sql(text.format("")), ""), seconds=90)

    await_row()
    postgres.sql("UPDATE a SET n = 3")
    await_row()
    # The second update continues the row that the repair has written. Only a shortened topic needs the first one for its repair.
    first = [("u", False)] * (cause == "expired")
    assert [(it["op"], it["before"] is not None) for it in events(node, "a")] == [*first, ("r", False), ("u", True)]


def create_connector(node, postgres, name, more=None):
    options = {"hostname": "127.0.0.1", "port": postgres.port, "user": "postgres", "password": postgres.PASSWORD, "dbname": "postgres"}
    options = {f"database.{key}": value for key, value in options.items()} | {"topic.prefix": name, "slot.name": name} | (more or {})
    node.put(name, {"connector.class": "postgres-source", **options})


def test_deleting_a_connector_resets_only_the_identities_that_it_has_set(postgres, node, eventually):
    migrate(postgres, "; ".join(f"CREATE TABLE {it} (id int PRIMARY KEY)" for it in ("plain", "whole", "busy")))
    migrate(postgres, "ALTER TABLE whole REPLICA IDENTITY FULL; CREATE TABLE keyless (n int); INSERT INTO keyless VALUES (1)")
    before = identities(postgres) | {"later": "d"}
    with postgres.connect() as reader, reader.transaction():
        reader.execute("TABLE busy")
        create_connector(node, postgres, "own", {"replica.identity.autoset.values": ".*:FULL"})
        wait("a start that fails halfway", lambda: "a table is in use" in str(node.tasks("own")))
    wait("the snapshot", lambda: node.read("own.public.keyless"))
    node.restart()
    postgres.sql("CREATE TABLE later (id int PRIMARY KEY); INSERT INTO later VALUES (1)")
    wait("the later table", lambda: node.read("own.public.later"))
    assert set(identities(postgres).values()) == {"f"}
    node.run("connector", "delete", "own", "--yes")
    assert identities(postgres) == before
    postgres.sql("UPDATE keyless SET n = 2")


def test_deleting_a_connector_frees_only_what_it_has_created(postgres, node):
    def state():
        return [sorted(it for (it,) in postgres.sql(sql)) for sql in ("SELECT slot_name FROM pg_replication_slots", "SELECT pubname FROM pg_publication")]

    def run_and_delete(name):
        create_connector(node, postgres, name)
        wait("its offsets", lambda: node.call("GET", f"/connectors/{name}/offsets")["offsets"])
        node.run("connector", "delete", name, "--yes")

    migrate(postgres, ACCOUNTS)
    node.sql(source(postgres))
    run_and_delete("own")
    node.sql("DROP SOURCE shop")
    assert state() == [[], []]
    postgres.sql("CREATE PUBLICATION dbz_publication FOR TABLE accounts")
    postgres.sql("SELECT pg_create_logical_replication_slot('given', 'pgoutput')")
    run_and_delete("given")
    run_and_delete("other")
    assert state() == [["given"], ["dbz_publication"]]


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


@pytest.mark.parametrize("kind", ["postgres", "mariadb"])
def test_another_machine_needs_a_trusted_certificate_unless_the_url_says_otherwise(request, node, eventually, kind):
    server = request.getfixturevalue(kind)
    migrate(server, f"{ACCOUNTS}; CREATE DATABASE copy")
    # This is the loopback address too, but only for the resolver.
    url, copy = (it.replace("127.0.0.1", "127.1") for it in (server.url(), server.url("copy")))
    plain = "?sslmode=" + {"postgres": "disable", "mariadb": "disabled"}[kind]
    assert re.search(r"ssl\.?mode", node.refusal("sql", "-e", source(server, kind, url)))
    node.sql(f"DROP SOURCE IF EXISTS shop; {source(server, kind, url + plain)}")
    one = f"CREATE SINK one FROM shop.accounts WITH (connector = '{kind}', url = '{{}}')"
    node.sql(one.format(copy))
    wait("the refusal", lambda: "sslmode" in node.run("sql", "-e", "SHOW JOBS"))
    node.sql(f"DROP SINK one; {one.format(copy + plain)}")
    eventually("the copy", lambda: node.refusal("reconcile", "one"), "")


def test_a_stored_connection_verifies_once_its_server_has_a_trusted_certificate(postgres, node):
    def stored():
        return [it for it in node.read("connect-configs") if it.key() == b"connector-old"][-1]

    def set_tls(value):
        migrate(postgres, f"ALTER SYSTEM SET ssl = {value}; SELECT pg_reload_conf()")
        node.restart()

    # This leads to the loopback address too.
    host, mark = "0.0.0.0", b'"verifies_tls":true'
    request = f"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=db -addext subjectAltName=IP:{host} -addext basicConstraints=CA:FALSE"
    subprocess.run([*request.split(), "-keyout", "server.key", "-out", "server.crt"], cwd=postgres.data, user=postgres.user, check=True, capture_output=True)
    migrate(postgres, ACCOUNTS)
    create_connector(node, postgres, "old", {"database.hostname": host, "database.sslrootcert": str(postgres.data / "server.crt")})
    # Release 0.5 stored no such mark.
    producer, record = Producer({"bootstrap.servers": node.bootstrap, "log_level": 0}), stored()
    producer.produce(record.topic(), record.value().replace(mark, b'"verifies_tls":false'), record.key(), headers=record.headers())
    assert producer.flush(60) == 0
    node.restart()
    wait("the snapshot without TLS", lambda: node.read("old.public.accounts"))
    set_tls("on")
    wait("the mark", lambda: mark in stored().value())
    set_tls("off")
    wait("the refusal", lambda: "sslmode" in str(node.tasks("old")))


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
