"""A repair destroys no good row in PostgreSQL or MariaDB, and an undo gives back the others. The sinks log in with few privileges."""

import json
import subprocess

import capture
import pytest
from apache import JSON
from faults import Proxy
from harness import DIR, MAINSTEM, wait
from servers import Node

PASSWORD = "narrow-sesame"


def command(node, *words):
    return [MAINSTEM, "reconcile", *words, "--bootstrap", node.bootstrap, "--yes", "--json"]


def reconcile(node, *words):
    """The exit code, and the last outcome."""
    done = subprocess.run(command(node, *words), capture_output=True, text=True, check=False)
    print(words, done.stdout, done.stderr)
    return done.returncode, json.loads((done.stdout.splitlines() or ["{}"])[-1])


def crash(node, hold, *words, kills_node=True):
    """Kills the command when the proxy holds its request. A connector is repaired by the node, so that is killed too."""
    with hold as reached, subprocess.Popen(command(node, *words)) as process:
        try:
            reached()
        finally:
            process.kill()
        if kills_node:
            node.kill()
    if kills_node:
        node.start()


class Target:
    """A database in which the user `narrow` may create tables, and read and write the rows of the others."""

    def __init__(self, server, node, kind):
        self.node, self.kind, self.sql = node, kind, server.sql
        self.server, self.proxy = server, Proxy(server.port)
        self.is_postgres = kind == "postgres"
        if self.is_postgres:
            self.schema, self.address = "public", f"127.0.0.1:{self.proxy.port}/postgres"
            self.sql(f"CREATE ROLE narrow LOGIN PASSWORD '{PASSWORD}'; GRANT CREATE ON SCHEMA public TO narrow")
            self.sql("ALTER DEFAULT PRIVILEGES GRANT SELECT, INSERT, UPDATE, DELETE ON TABLES TO narrow")
        else:
            self.schema, self.address = "shop", f"127.0.0.1:{self.proxy.port}/shop"
            self.sql(f"CREATE USER narrow IDENTIFIED BY '{PASSWORD}'; GRANT SELECT, INSERT, UPDATE, DELETE, CREATE ON shop.* TO narrow")
        (DIR / "narrow").write_text(f"{kind}://narrow:{PASSWORD}@{self.address}")
        self.options = f"connector = '{kind}', url = '${{file:{DIR}/narrow}}'"

    def sink(self, name, topic, table, options=None):
        url = f"jdbc:{'postgresql' if self.is_postgres else 'mariadb'}://{self.address}"
        login = {"connection.url": url, "connection.user": "narrow", "connection.password": PASSWORD}
        keys = {"insert.mode": "upsert", "pk.mode": "record_key", "pk.fields": "id", "delete.enabled": "true"}
        formats = {"key.converter": JSON, "value.converter": JSON, "key.converter.schemas.enable": "false", "value.converter.schemas.enable": "false"}
        self.node.put(name, login | keys | formats | {"connector.class": "jdbc-sink", "topics": topic, "table.name.format": table} | (options or {}))

    def permit(self, privilege, is_granted):
        tables = "ALL TABLES IN SCHEMA public" if self.is_postgres else "shop.*"
        self.sql(f"GRANT {privilege} ON {tables} TO narrow" if is_granted else f"REVOKE {privilege} ON {tables} FROM narrow")

    def send(self, topic, *pairs):
        self.node.produce(topic, [(json.dumps(key), None if a is None else json.dumps({"id": key, "a": a})) for key, a in pairs])

    def rows(self, table="t"):
        return self.sql(f"SELECT * FROM {table} ORDER BY id")

    def wait_for(self, rows, table="t"):
        wait(f"{rows} in {table}", lambda: self.sql(f"SELECT id, a FROM {table} ORDER BY id") == rows)


@pytest.fixture(params=["postgres", "mariadb"])
def target(request, node):
    return Target(request.getfixturevalue(request.param), node, request.param)


def test_sinks(target, node):
    """The cases share their servers, because those take longer to start than the cases take to run."""
    for case in (a_second_writer, earlier_rows, loose_keys, an_undo):
        case(target, node)


def test_a_sink_is_repaired_and_undone_wholly_or_not_at_all(target, node):
    target.send("items", (1, 1), (2, 2))
    target.sql("CREATE TABLE by_connector (id bigint PRIMARY KEY, a bigint); CREATE TABLE by_sink (id bigint PRIMARY KEY, a bigint)")
    target.sink("by_connector", "items", "by_connector")
    node.sql(f"CREATE TABLE items (id BIGINT PRIMARY KEY, a BIGINT); CREATE SINK by_sink FROM items WITH ({target.options})")
    right, planted = [(1, 1), (2, 2)], [(2, 0), (3, 0)]
    for name in ("by_sink", "by_connector"):
        target.wait_for(right, name)
        wait(f"the offsets of {name}", lambda name=name: reconcile(node, name)[1]["equal"] == 2)
    # Otherwise the proxy could hold one of their statements.
    node.stop("by_connector")
    node.sql("PAUSE by_sink")
    for name in ("by_sink", "by_connector"):
        target.sql(f"DELETE FROM {name}; INSERT INTO {name} VALUES (2, 0), (3, 0)")
        for action, before, after in [("--repair", planted, right), ("--undo", right, planted)]:
            target.permit("INSERT", False)
            assert (reconcile(node, name, action)[0], target.rows(name)) == (1, before), f"{name} {action} without INSERT"
            target.permit("INSERT", True)
            # In the last case, the database commits for a client that is gone.
            for step, delivers in [(f"INSERT INTO .{name}", False), ("COMMIT", False), ("COMMIT", True)]:
                crash(node, target.proxy.hold(step.encode() + rb"\b", delivers), name, action, kills_node=name == "by_connector")
                # This read waits until the database has ended the transaction.
                rows = target.sql(f"SELECT * FROM {name} ORDER BY id FOR UPDATE") and target.rows(name)
                assert rows == (after if delivers else before), (name, action, step)
        assert reconcile(node, name, "--undo")[1]["restored"] == 0
        # A paused sink claims its positions when the node starts.
        node.sql("DROP SINK IF EXISTS by_sink")


def test_a_repair_keeps_the_rows_of_an_application_with_its_own_login(postgres, node):
    target = Target(postgres, node, "postgres")
    target.sql("CREATE TABLE t (id bigint PRIMARY KEY, a bigint); CREATE ROLE app LOGIN; GRANT INSERT (id, a) ON t TO app")
    target.send("t", (1, 1), (2, 2), (2, None))
    target.sink("t", "t", "t")
    target.wait_for([(1, 1)])
    assert reconcile(node, "t")[0] == 0
    target.sql("SET ROLE app; INSERT INTO t VALUES (2, 0), (3, 0)")
    code, outcome = reconcile(node, "t", "--repair")
    assert (code, target.rows()) == (3, [(1, 1), (3, 0)]), "only the row with a tombstone goes"
    assert "user app" in outcome["unchecked"][0]
    target.sql("REVOKE INSERT ON t FROM app")
    assert (reconcile(node, "t", "--repair")[0], target.rows()) == (0, [(1, 1)])


def a_second_writer(target, node):
    target.sql("CREATE TABLE shared (id bigint PRIMARY KEY, a bigint)")
    target.send("eu", (1, 1))
    target.send("us", (2, 2))
    target.sink("eu", "eu", f"{target.schema}.shared")
    node.sql(f"CREATE TABLE us (id BIGINT PRIMARY KEY, a BIGINT); CREATE SINK by_sql FROM us WITH ({target.options}, table = 'shared')")
    target.wait_for([(1, 1), (2, 2)], "shared")
    for name, other in [("eu", "sink by_sql"), ("by_sql", "connector eu")]:
        code, outcome = reconcile(node, name, "--repair")
        assert (code, target.rows("shared")) == (3, [(1, 1), (2, 2)])
        assert other in outcome["unchecked"][0]


def earlier_rows(target, node):
    target.send("late", (2, 2))
    for table in ("by_connector", "by_sink"):
        target.sql(f"CREATE TABLE {table} (id bigint PRIMARY KEY, a bigint); INSERT INTO {table} VALUES (1, 1)")
    target.sink("by_connector", "late", "by_connector")
    node.sql(f"CREATE TABLE late (id BIGINT PRIMARY KEY, a BIGINT); CREATE SINK by_sink FROM late WITH ({target.options})")
    for name in ("by_connector", "by_sink"):
        target.wait_for([(1, 1), (2, 2)], name)
        code, outcome = reconcile(node, name, "--repair")
        assert (code, target.rows(name)) == (3, [(1, 1), (2, 2)])
        assert "had rows before" in outcome["unchecked"][0]


def loose_keys(target, node):
    types = ["varchar(20) COLLATE utf8mb4_general_ci", "varchar(20) CHARACTER SET latin1"]
    if target.is_postgres:
        target.sql("CREATE EXTENSION citext; CREATE SCHEMA apart; CREATE COLLATION apart.loose (provider = icu, locale = 'und-u-ks-level1', deterministic = false)")
        types = ["citext", "text COLLATE apart.loose"]
    for at, kind in enumerate(types):
        name = f"loose{at}"
        target.sql(f"CREATE TABLE {name} (id {kind} PRIMARY KEY, a bigint)")
        target.send(name, ("bob", 1), ("eve", 2), ("o'b\\", 4), ("Bob", 3), ("Eve", None))
        target.sink(name, name, name)
        right = [("bob", 3), ("o'b\\", 4)]
        target.wait_for(right, name)
        assert (reconcile(node, name, "--repair")[0], target.rows(name)) == (0, right)
        target.sql(f"UPDATE {name} SET a = 0; INSERT INTO {name} VALUES ('EVE', 0)")
        planted = target.rows(name)
        assert (reconcile(node, name, "--repair")[0], target.rows(name)) == (0, right)
        assert (reconcile(node, name, "--undo")[0], target.rows(name)) == (0, planted)


# Columns that no record sets, with values that are easily lost.
OWN = {
    "postgres": {
        "int GENERATED ALWAYS AS IDENTITY": "DEFAULT",
        "bigint GENERATED ALWAYS AS (id * 2) STORED": "DEFAULT",
        "float8": "0.1::float8 + 0.2",
        "real": "'NaN'",
        "bytea": "'\\x00ff'",
        "text": "'it''s \\ $1 😀'",
        "timestamptz": "'0044-03-15 12:00:00.000001+02 BC'",
        "json": "'{\"a\":  1.50}'",
        "int[]": "'[0:1]={1,NULL}'",
        "money": "12.34",
        "bool": "true",
    },
    "mariadb": {
        "bigint AS (id * 2) STORED": "DEFAULT",
        "double": "0.1e0 + 0.2e0",
        "float": "1.2345678",
        "bigint unsigned": "18446744073709551615",
        "decimal(40, 20)": "12345678901234567890.12345678901234567891",
        "blob": "x'00ff'",
        "text": "'it''s \\\\ $1 😀'",
        "date": "'0000-00-00'",
        "timestamp(6) NULL": "'2026-01-31 12:00:00.000001'",
        "bit(9)": "b'100000001'",
        "set('x', 'y')": "'x,y'",
        "point": "point(1, 2)",
    },
}


def an_undo(target, node):
    own = OWN[target.kind]
    target.sql(f"CREATE TABLE t (id bigint PRIMARY KEY, a bigint, {', '.join(f'c{at} {kind}' for at, kind in enumerate(own))})")
    target.send("t", (1, 1), (2, 2))
    target.sink("t", "t", "t")
    target.wait_for([(1, 1), (2, 2)])
    values = ", ".join(own.values())
    target.sql(f"DELETE FROM t; INSERT INTO t VALUES (2, 0, {values}), (3, 0, {values}), (4, 0, {values})")

    def rows():
        return target.sql("SELECT t::text FROM t ORDER BY id" if target.is_postgres else "SELECT *, c2 + 0e0 FROM t ORDER BY id")

    planted = rows()
    target.sql("CREATE TABLE child (id bigint, FOREIGN KEY (id) REFERENCES t (id) ON DELETE CASCADE); INSERT INTO child VALUES (3)")
    assert (reconcile(node, "t", "--repair")[0], rows(), target.rows("child")) == (1, planted, [(3,)])
    target.sql("DELETE FROM child")
    if target.is_postgres:
        target.sql("REVOKE SELECT ON t FROM narrow; GRANT SELECT (id, a) ON t TO narrow")
        assert (reconcile(node, "t", "--repair")[0], rows()) == (1, planted), "a row that can't be read whole can't be saved"
        target.sql("GRANT SELECT ON t TO narrow")

    assert reconcile(node, "t", "--repair")[0] == 0
    target.wait_for([(1, 1), (2, 2)])
    node.restart()
    node.wait_for("t")
    target.sql("INSERT INTO t (id, a) VALUES (4, 7)")
    newer = rows()[-1]
    code, undone = reconcile(node, "t", "--undo")
    assert (code, undone["restored"], undone["kept"], rows()) == (1, 3, 1, [*planted[:2], newer])


def captured(node, topic):
    """The rows that a reader of the committed events ends with."""
    last = {json.loads(it.key())["payload"]["id"]: it.value() and json.loads(it.value())["payload"]["after"] for it in node.read(topic)}
    return {key: row["a"] for key, row in last.items() if row}


def capture_table(mariadb, node, table, options=None):
    """Starts a source of a new table with three rows, and returns its topic."""
    mariadb.sql(f"CREATE TABLE {table} (id int PRIMARY KEY, a int); INSERT INTO {table} VALUES (1, 1), (2, 2), (3, 3)")
    node.put(table, mariadb.source(table, {"table.include.list": f"shop.{table}"} | (options or {})))
    topic = f"{table}.shop.{table}"
    wait("the snapshot", lambda: len(captured(node, topic)) == 3)
    return topic


def test_a_repair_of_a_source_keeps_the_rows_of_another_source(mariadb, node):
    topic = capture_table(mariadb, node, "eu")
    mariadb.sql("CREATE TABLE us LIKE eu; INSERT INTO us VALUES (3, 7), (8, 8)")
    route = {"transforms": "r", "transforms.r.type": "org.apache.kafka.connect.transforms.RegexRouter", "transforms.r.regex": "us.shop.us"}
    node.put("us", mariadb.source("us", route | {"transforms.r.replacement": topic, "table.include.list": "shop.us"}))
    wait("the other source", lambda: 8 in captured(node, topic) and node.call("GET", "/connectors/us/topics")["us"]["topics"])
    mariadb.sql("SET sql_log_bin = 0; INSERT INTO eu VALUES (4, 4)")
    code, outcome = reconcile(node, "eu", "--repair")
    assert (code, captured(node, topic)) == (1, {1: 1, 2: 2, 3: 7, 4: 4, 8: 8})
    assert "connector us" in outcome["unchecked"][0]


def test_a_repair_of_a_source_whose_records_have_expired(mariadb, node):
    topic = capture_table(mariadb, node, "t")
    node.run("topic", "alter", topic, "-o", "cleanup.policy=delete")
    node.expire(topic, 1)
    mariadb.sql("SET sql_log_bin = 0; UPDATE t SET a = 0 WHERE id = 2")
    assert (reconcile(node, "t", "--repair")[0], captured(node, topic)) == (3, {2: 0, 3: 3})
    # Without the repair's own records, an undo can't tell whether their keys have changed since.
    mariadb.sql("UPDATE t SET a = 7 WHERE id = 2")
    wait("the update", lambda: captured(node, topic)[2] == 7)
    node.expire(topic)
    code, undone = reconcile(node, "t", "--undo")
    assert (code, undone["kept"], captured(node, topic)) == (1, 1, {})
    node.run("topic", "alter", topic, "-o", "cleanup.policy=compact")
    assert (reconcile(node, "t", "--repair")[0], captured(node, topic)) == (0, {1: 1, 2: 7, 3: 3})


def node_behind_a_proxy():
    proxy = Proxy(0)
    node = Node("-o", f"advertised.listeners=PLAINTEXT://127.0.0.1:{proxy.port}")
    node.proxy, proxy.target = proxy, node.port
    return node


@pytest.mark.parametrize("node", [node_behind_a_proxy], indirect=True)
def test_a_source_is_repaired_and_undone_wholly_or_not_at_all(mariadb, node):
    topic, journal = capture_table(mariadb, node, "t"), "mainstem.connector.t.repairs"
    mariadb.sql("SET sql_log_bin = 0; DELETE FROM t WHERE id = 1; UPDATE t SET a = 0; INSERT INTO t VALUES (4, 0)")
    stale, right = {1: 1, 2: 2, 3: 3}, {2: 0, 3: 0, 4: 0}
    # EndTxn has the API key 26.
    commit = rb"\A.{4}\x00\x1a.*-t-repair"
    node.run("topic", "create", journal, "-o", "retention.ms=-1")
    for action, before, after, refusers, steps in [("--repair", stale, right, [topic, journal], [rb"saved\.summary", commit]), ("--undo", right, stale, [topic], [commit])]:
        for refuser in refusers:
            node.run("topic", "alter", refuser, "-o", "max.message.bytes=100")
            assert (reconcile(node, "t", action)[0], captured(node, topic)) == (1, before), f"{action}, refused by {refuser}"
            node.run("topic", "alter", refuser, "-o", "max.message.bytes=1000000")
        for step in steps:
            crash(node, node.proxy.hold(step), "t", action)
            # The coordinator would abort it after a minute.
            [left] = map(json.loads, node.run("txn", "list", "--pattern", ".*-t-repair", "--state", "ongoing", "--json").splitlines())
            node.run("txn", "abort", left["id"], "--yes")
            assert captured(node, topic) == before, (action, step)
        assert (reconcile(node, "t", action)[0], captured(node, topic)) == (0, after)


def test_a_repair_of_a_pipeline_whose_records_have_expired(mariadb, node):
    mariadb.sql("CREATE TABLE t (id int PRIMARY KEY, a int); INSERT INTO t VALUES (1, 1), (2, 2), (3, 3)")
    folder = DIR / f"pipeline-{node.port}"
    folder.mkdir()
    (folder / "url").write_text(mariadb.url())
    source = mariadb.source("raw", {"table.include.list": "shop.t", "database.password": f"${{file:{folder}/password}}"})
    (folder / "password").write_text(mariadb.PASSWORD)
    sink = {"from": "doubled", "connector": "mariadb", "url": f"${{file:{folder}/url}}", "table": "copy"}
    topics = {"raw.shop.t": {"key": "id", "partitions": 1, "cleanup": "delete"}}
    (folder / "pipeline.yaml").write_text(json.dumps({"name": "shop", "owner": "us", "topics": topics, "sources": {"cdc": source}, "sinks": {"copy": sink}}))
    (folder / "views.sql").write_text("""CREATE TABLE t (id INT PRIMARY KEY, a INT) WITH (topic = 'raw.shop.t', format = 'debezium');
        CREATE MATERIALIZED VIEW doubled AS SELECT id, sum(a) * 2 AS a FROM t GROUP BY id""")
    node.run("pipeline", "apply", folder, "--yes")

    def rows():
        return mariadb.sql("SHOW TABLES LIKE 'copy'") and mariadb.sql("SELECT id, a FROM copy ORDER BY id")

    wait("the copy", lambda: rows() == [(1, 2), (2, 4), (3, 6)])
    node.expire("raw.shop.t")
    node.run("topic", "alter", "doubled", "-o", "cleanup.policy=compact,delete")
    node.expire("doubled")
    mariadb.sql("INSERT INTO t VALUES (4, 4)")
    right = [(1, 2), (2, 4), (3, 6), (4, 8)]
    wait("the new row", lambda: rows() == right)
    mariadb.sql("UPDATE copy SET a = 0 WHERE id = 4")
    assert (reconcile(node, "shop", "--repair")[0], rows(), captured(node, "raw.shop.t")) == (3, right, {4: 4})

    # Now the repair sends the expired rows again. The view must not add them to its sums.
    node.run("topic", "alter", "raw.shop.t", "-o", "cleanup.policy=compact")
    assert (reconcile(node, "shop", "--repair")[0], captured(node, "raw.shop.t")) == (3, {1: 1, 2: 2, 3: 3, 4: 4})
    mariadb.sql("INSERT INTO t VALUES (5, 5)")
    wait("a later row", lambda: len(rows()) == 5)
    assert rows() == [*right, (5, 10)]


def test_a_source_is_repaired_and_undone(mariadb, node):
    mariadb.sql("CREATE TABLE t (id int PRIMARY KEY, a int); INSERT INTO t VALUES (1, 1), (2, 2), (3, 3)")
    node.put("cdc", mariadb.source("cdc", {"key.converter": JSON, "value.converter": JSON}))

    def rows():
        return captured(node, "cdc.shop.t")

    wait("the snapshot", lambda: len(rows()) == 3)
    mariadb.sql("SET sql_log_bin = 0; DELETE FROM t WHERE id = 1; UPDATE t SET a = 0; INSERT INTO t VALUES (4, 0)")
    assert (reconcile(node, "cdc", "--repair")[0], rows()) == (0, {2: 0, 3: 0, 4: 0})
    mariadb.sql("UPDATE t SET a = 7 WHERE id = 3")
    wait("the update", lambda: rows()[3] == 7)
    code, undone = reconcile(node, "cdc", "--undo")
    assert (code, undone.get("restored"), undone.get("kept"), rows()) == (1, 3, 1, {1: 1, 2: 2, 3: 7})


def test_a_table_that_mariadb_hides_is_not_equal(mariadb, node):
    mariadb.sql("CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b LIKE a; INSERT INTO a VALUES (1); INSERT INTO b VALUES (1)")
    mariadb.sql(f"CREATE USER narrow IDENTIFIED BY '{PASSWORD}'; GRANT SELECT ON shop.a TO narrow; GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO narrow")
    for at, (tables, expected) in enumerate([("shop.a", 0), ("shop.a,shop.b", 3), ("shop\\..*", 3), ("", 3)]):
        node.put(f"c{at}", mariadb.source(f"c{at}", {"database.user": "narrow", "database.password": PASSWORD, "table.include.list": tables}))
        wait("the snapshot", lambda at=at: node.read(f"c{at}.shop.a"))
        code, outcome = reconcile(node, f"c{at}")
        assert (code, outcome["equal"]) == (expected, 1), tables


def test_a_table_that_postgres_cannot_publish_is_not_equal(postgres, node):
    postgres.sql("CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (id int PRIMARY KEY); INSERT INTO a VALUES (1)")
    node.put("cdc", capture.source(postgres, "cdc", {"table.include.list": "public.a,public.b,public.later_.*", "publication.autocreate.mode": "filtered"}))
    wait("the snapshot", lambda: node.read("cdc.public.a"))
    partitioned = "CREATE TABLE b (id int PRIMARY KEY) PARTITION BY RANGE (id); CREATE TABLE part PARTITION OF b DEFAULT"
    changes = ["SELECT 1", "ALTER TABLE b RENAME TO c", "CREATE UNLOGGED TABLE b (id int PRIMARY KEY)", f"DROP TABLE b; {partitioned}"]
    for change, expected in zip(changes, [0, 3, 3, 3], strict=True):
        postgres.sql(change)
        code, outcome = reconcile(node, "cdc")
        assert (code, outcome["equal"]) == (expected, 1), change


def test_a_finished_snapshot_drops_no_slot_of_another_database(postgres, node):
    postgres.sql("CREATE TABLE a (id int PRIMARY KEY); INSERT INTO a VALUES (1)")
    postgres.sql("CREATE DATABASE other")
    slots = "SELECT database FROM pg_replication_slots"
    node.put("cdc", capture.source(postgres, "cdc", {"snapshot.mode": "initial_only"}))
    wait("the end of the snapshot", lambda: node.read("cdc.public.a") and not postgres.sql(slots))
    node.kill()
    postgres.sql("SELECT pg_create_logical_replication_slot('snapshot_cdc', 'pgoutput')", "other")
    [[now]] = postgres.sql("SELECT now()")
    node.start()
    dropped = f"SELECT 1 FROM pg_stat_activity WHERE backend_start > '{now}' AND state = 'idle' AND query LIKE 'SELECT pg_drop_replication_slot%'"
    wait("the connector's clean-up", lambda: postgres.sql(dropped))
    assert postgres.sql(slots) == [("other",)]
