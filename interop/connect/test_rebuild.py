"""Every way to change or repair a sink's target, against every kind of target. SQLite computes the expected rows, and each target's own client reads it."""

import json
import sqlite3
import subprocess
import threading

import pytest
from harness import MAINSTEM, wait
from sink_targets import KINDS, normalized, open_target
from test_sources import migrate, source

SERVERS = ["postgres", "mariadb"]
DATABASES = ["sqlite", *SERVERS]
TABLES = [*DATABASES, "lake", "history", "rest", "rest_history", "clickhouse"]
FIRST = "SELECT city, sum(amount) AS total, count(*) AS orders FROM orders GROUP BY city"
REKEYED = "SELECT kind, sum(amount) AS total FROM orders GROUP BY kind"
# Each follows the one before it.
CHANGES = {
    "a dropped column and fewer rows": "SELECT city, sum(amount) AS total FROM orders WHERE city <> 'Oslo' GROUP BY city",
    "another type": "SELECT city, 'EUR ' || sum(amount) AS total FROM orders GROUP BY city",
    "a longer key": "SELECT city, kind, sum(amount) AS total FROM orders GROUP BY city, kind",
    "a shorter key": REKEYED,
    "no rows": "SELECT city, max(amount) AS most FROM orders WHERE amount < 0 GROUP BY city",
    "no key": "SELECT id, city FROM orders",
    "no key again": "SELECT id, city FROM orders WHERE amount > 2",
    "a key again": FIRST,
}


def against(kinds):
    return pytest.mark.parametrize("target", kinds, indirect=True)


def rebuild(node, name):
    done = subprocess.run([MAINSTEM, "sql", "--bootstrap", node.bootstrap, "-e", f"REBUILD {name}"], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stderr


@pytest.fixture(autouse=True)
def _own_http_server(monkeypatch):
    monkeypatch.setenv("MAINSTEM_HTTP_SINK_NETWORKS", "127.0.0.1")


@pytest.fixture
def target(request):
    yield from open_target(request.param)


class Shop:
    """The view `sales` of some orders, and its sink `s`."""

    def __init__(self, node, target, eventually, query=FIRST):
        self.node, self.target, self.eventually, self.query = node, target, eventually, query
        self.judge = sqlite3.connect(":memory:", check_same_thread=False)
        self.judge.row_factory = sqlite3.Row
        self.judge.execute("CREATE TABLE orders (id, city, kind, amount)")
        self.count, self.strangers = 0, []
        self.order(12)
        node.sql(f"CREATE SOURCE orders (id BIGINT, city TEXT, kind TEXT, amount BIGINT); CREATE MATERIALIZED VIEW sales AS {query}")
        node.sql(f"CREATE SINK s FROM sales WITH ({target.options})")
        self.settle("the first rows")

    def order(self, count=1):
        rows = [{"id": it, "city": ["Lyon", "Oslo", "Turin", "Graz"][it % 4], "kind": "abc"[it % 3], "amount": it} for it in range(self.count, self.count + count)]
        self.count += count
        self.judge.executemany("INSERT INTO orders VALUES (:id, :city, :kind, :amount)", rows)
        self.node.produce("orders", [(None, json.dumps(row)) for row in rows])

    def expected(self):
        return normalized([*map(dict, self.judge.execute(self.query)), *self.strangers])

    def replace(self, query):
        self.query = query
        return self.node.refusal("sql", "--timeout=120s", "-e", f"CREATE OR REPLACE CONFIRMED MATERIALIZED VIEW sales AS {query}")

    def settle(self, what):
        self.node.run("sql", "--wait", "-e", "SELECT 1 FROM sales LIMIT 1")
        self.eventually(what, self.read, self.expected(), seconds=30)

    def read(self):
        try:
            return self.target.rows()
        except Exception as error:  # noqa: BLE001 - the table may not exist yet, and each client has its own error for that
            return repr(error)

    def add_stranger(self):
        self.target.insert("Bern", 7)
        self.strangers.append({"city": "Bern", "total": 7})


@against(KINDS)
def test_a_sink_follows_each_change_of_its_view(node, target, eventually):
    shop = Shop(node, target, eventually)
    for change, query in CHANGES.items():
        # These store rows by their key, and refuse a view without one.
        if target.kind in ("redis", "lake", "rest") and "no key" in change:
            continue
        assert shop.replace(query) == "", change
        shop.settle(change)
        shop.order(2)
        shop.settle(f"new rows after {change}")
    node.restart()
    shop.order()
    shop.settle("a restart")
    if target.kind in ("http", "file"):
        changes = {json.dumps(row) for row in target.sent()}
        assert len({(row["_partition"], row["_offset"]) for row in target.sent()}) == len(changes)


@against(TABLES)
def test_a_reader_sees_the_old_rows_or_the_new_ones(node, target, eventually):
    shop, seen, done = Shop(node, target, eventually), [], threading.Event()

    def look():
        while not done.is_set():
            seen.append(shop.read())

    allowed, reader = [shop.expected()], threading.Thread(target=look)
    reader.start()
    try:
        for query in [CHANGES["a dropped column and fewer rows"], REKEYED]:
            assert shop.replace(query) == ""
            shop.settle(query)
            allowed.append(shop.expected())
    finally:
        done.set()
        reader.join()
    assert [it for it in seen if it not in allowed] == []


@against(["http", "file"])
@pytest.mark.parametrize(
    ("first", "second", "changed"),
    [
        ("SELECT city, sum(amount) AS total, nullif(1, 1) AS none FROM orders GROUP BY city", CHANGES["a dropped column and fewer rows"], [{"city": "Oslo"}]),
        (CHANGES["no key"], "SELECT id, city FROM orders WHERE amount > 0", [{"id": 0, "city": "Lyon"}]),
    ],
)
def test_unchanged_rows_are_not_sent_again(node, target, eventually, first, second, changed):
    shop = Shop(node, target, eventually, first)
    node.run("sql", "--wait", "-e", f"CREATE SINK s FROM sales WITH ({target.options})")
    before = len(target.sent())
    assert shop.replace(second) == ""
    shop.settle("the change")
    assert normalized(target.sent()[before:]) == normalized(changed)
    assert all(row["_deleted"] for row in target.sent()[before:])


@against([*TABLES, "redis"])
def test_a_rebuild_repairs_the_rows_of_its_sink_and_no_others(node, target, eventually):
    shop = Shop(node, target, eventually)
    target.delete("Lyon")
    target.delete("Oslo")
    shop.add_stranger()
    if "history" not in target.kind:
        target.insert("Oslo", -1)
    damaged = target.rows()
    assert "rebuilt s" in rebuild(node, "s")
    assert target.rows() == shop.expected()
    if target.kind not in ("clickhouse", "redis"):
        node.run("reconcile", "s", "--undo", "--yes")
        assert target.rows() == damaged
        node.sql("REBUILD s")
    shop.order(4)
    shop.settle("new rows")


@against([it for it in TABLES if "history" not in it])
def test_a_rebuild_ends_under_constant_writes(node, target, eventually):
    shop, done = Shop(node, target, eventually, "SELECT CAST(id AS TEXT) AS city, sum(amount) AS total FROM orders GROUP BY 1"), threading.Event()

    def write():
        while not done.is_set():
            shop.order()

    target.delete("3")
    writer = threading.Thread(target=write)
    writer.start()
    try:
        assert "repaired keys: 1," in rebuild(node, "s")
    finally:
        done.set()
        writer.join()
    shop.settle("the repair")


@against(TABLES)
def test_a_change_keeps_the_rows_of_another_writer(node, target, eventually):
    shop = Shop(node, target, eventually)
    shop.add_stranger()
    if "history" not in target.kind:
        assert shop.replace(CHANGES["a dropped column and fewer rows"]) == ""
        shop.settle("the same key")
    kept, same_key = target.rows(), shop.query
    assert "keeps its old rows" in shop.replace(REKEYED)
    assert target.rows() == kept
    if target.kind in DATABASES:
        assert shop.replace(same_key) == ""
        shop.order(4)
        shop.settle("the way back")


@against([*DATABASES, "lake", "rest", "clickhouse"])
def test_the_row_of_another_writer_does_not_pass_for_a_missing_one(node, target, eventually):
    is_keyed = target.kind in ("lake", "rest")
    shop = Shop(node, target, eventually, FIRST if is_keyed else "SELECT city, amount AS total FROM orders")
    target.delete("Lyon")
    shop.add_stranger()
    kept = target.rows()
    assert "keeps its old rows" in shop.replace(REKEYED)
    assert target.rows() == kept


@against(DATABASES)
def test_a_change_keeps_the_columns_and_the_child_rows_of_the_user(node, target, eventually):
    shop = Shop(node, target, eventually, "SELECT amount % 3 AS id, sum(amount) AS total FROM orders GROUP BY 1")
    target.sql("ALTER TABLE copy ADD note TEXT")
    target.sql("UPDATE copy SET note = 'mine' WHERE id = 1")
    target.sql("CREATE TABLE child (id BIGINT, FOREIGN KEY (id) REFERENCES copy (id) ON DELETE CASCADE)")
    target.sql("INSERT INTO child VALUES (1)")
    kept = target.rows()
    assert "child" in shop.replace("SELECT amount % 3 AS id, 'EUR ' || sum(amount) AS total FROM orders GROUP BY 1")
    assert target.sql("SELECT * FROM child") == [{"id": 1}]
    target.sql("DROP TABLE child")
    node.refusal("sql", "-e", "RESTART s")
    wait("the refusal", lambda: "column note has values" in node.sql("SHOW JOBS"))
    assert target.rows() == kept
    target.sql("UPDATE copy SET note = NULL")
    node.sql("RESTART s")
    shop.settle("the restart")


@against(["history", "rest_history"])
def test_a_replaced_history_stays_under_a_tag(node, target, eventually):
    shop = Shop(node, target, eventually)
    shop.order(4)
    shop.settle("more history")
    history = target.table().scan().to_arrow().to_pylist()
    assert shop.replace(REKEYED) == ""
    shop.settle("the new history")
    [tag] = [ref for name, ref in target.table().refs().items() if name.startswith("mainstem_replaced_")]
    assert sorted(target.table().scan(snapshot_id=tag.snapshot_id).to_arrow().to_pylist(), key=str) == sorted(history, key=str)


@against([*DATABASES, "history", "clickhouse"])
def test_rows_of_expired_records_are_not_replaced(node, target, eventually):
    shop = Shop(node, target, eventually, CHANGES["no key"])
    kept = target.rows()
    node.expire("sales", 5)
    assert "expired" in shop.replace(CHANGES["no key again"])
    node.sql("REBUILD s")
    assert target.rows() == kept


@against(["sqlite"])
def test_the_status_reports_a_new_column_that_cannot_be_filled(node, target, eventually):
    node.produce("items", [(None, json.dumps({"city": "Lyon", "total": 3}))])
    node.run("sql", "--wait", "-e", f"CREATE SOURCE items (city TEXT); CREATE SINK s FROM items WITH ({target.options})")
    node.sql("ALTER SOURCE items ADD COLUMN total BIGINT")
    status = [MAINSTEM, "status", "--bootstrap", node.bootstrap, "--console-url", node.console_url, "--registry-url", node.registry_url, "--connect-url", node.url]
    wait("the finding", lambda: "Job s differs from its source" in subprocess.run(status, capture_output=True, text=True, check=False).stdout, 40)
    assert target.rows() == normalized([{"city": "Lyon"}])
    target.sql("DELETE FROM copy")
    node.sql("REBUILD s")
    eventually("the filled column", target.rows, normalized([{"city": "Lyon", "total": 3}]))


@against(DATABASES)
def test_indexes_grants_and_views_survive_another_key(node, target, eventually):
    shop = Shop(node, target, eventually)
    target.sql("CREATE INDEX by_total ON copy (total)")
    target.sql("CREATE VIEW best AS SELECT max(total) AS total FROM copy")
    indexes, grants = {
        "sqlite": ("SELECT 1 FROM sqlite_master WHERE name = 'by_total'", None),
        "postgres": ("SELECT 1 FROM pg_indexes WHERE indexname = 'by_total'", "SELECT 1 WHERE has_table_privilege('reader', 'copy', 'SELECT')"),
        "mariadb": ("SHOW INDEX FROM copy WHERE Key_name = 'by_total'", "SELECT 1 FROM mysql.tables_priv WHERE user = 'reader' AND table_name = 'copy'"),
    }[target.kind]
    if grants:
        target.sql("CREATE USER reader")
        target.sql("GRANT SELECT ON copy TO reader")
    assert shop.replace(REKEYED) == ""
    shop.settle("the new key")
    assert target.sql(indexes) and (not grants or target.sql(grants))
    assert target.sql("SELECT * FROM best") == [{"total": 26}]


@against(["postgres"])
def test_a_table_that_cannot_be_altered_keeps_its_rows(node, target, eventually):
    shop = Shop(node, target, eventually)
    target.sql("CREATE VIEW best AS SELECT max(total) FROM copy")
    kept = target.rows()
    assert "used by a view" in shop.replace(CHANGES["another type"])
    assert target.rows() == kept
    target.sql("DROP VIEW best")
    node.sql("RESTART s")
    shop.settle("the restart")


@pytest.mark.parametrize(
    ("target", "step", "delivers"),
    [("postgres", rb"ADD PRIMARY KEY", True), ("mariadb", rb"ADD PRIMARY KEY", True), ("mariadb", rb"RENAME TABLE", False), ("mariadb", rb"RENAME TABLE", True)],
    indirect=["target"],
)
def test_a_crash_halfway_loses_nothing(node, target, eventually, step, delivers):
    shop = Shop(node, target, eventually)
    old, shop.query = target.rows(), REKEYED
    statement = [MAINSTEM, "sql", "-e", f"CREATE OR REPLACE CONFIRMED MATERIALIZED VIEW sales AS {REKEYED}"]
    with target.proxy.hold(step, delivers) as reached, subprocess.Popen(statement) as process:
        reached()
        node.kill()
        process.kill()
    assert target.rows() in (old, shop.expected())
    node.start()
    shop.order(3)
    shop.settle("the restart")


@against(SERVERS)
def test_positions_of_release_5_move_once(node, target, eventually):
    shop = Shop(node, target, eventually, CHANGES["no key"])
    node.kill()
    partition = "`partition`" if target.kind == "mariadb" else "partition"
    for statement in [
        "CREATE TABLE mainstem_jobs (job VARCHAR(512) PRIMARY KEY, topic TEXT, topic_id TEXT, epoch BIGINT)",
        f"CREATE TABLE mainstem_positions (job VARCHAR(512), {partition} INTEGER, next_offset BIGINT)",
        f"INSERT INTO mainstem_jobs SELECT 'copy/s', topic, topic_id, epoch FROM mainstem_connector_positions WHERE {partition} = 0",
        f"INSERT INTO mainstem_positions SELECT 'copy/s', {partition}, coalesce(next_offset, 0) FROM mainstem_connector_positions",
        "DROP TABLE mainstem_connector_positions",
        *(["GRANT SELECT, UPDATE ON mainstem_jobs, mainstem_positions TO narrow"] if target.kind == "postgres" else []),
    ]:
        target.sql(statement)
    place = "SCHEMA public" if target.kind == "postgres" else "shop.*"
    target.sql(f"REVOKE CREATE ON {place} FROM narrow")
    node.start()
    wait("the refusal", lambda: "mainstem_connector_positions" in node.sql("SHOW JOBS"))
    assert target.rows() == shop.expected()

    target.sql(f"GRANT CREATE ON {place} TO narrow")
    node.kill()
    with target.proxy.hold(rb"SET topic_id = 'moved'", True) as reached:
        node.start()
        reached()
        node.kill()
    node.start()
    shop.order(3)
    shop.settle("the move")
    assert target.sql("SELECT topic_id FROM mainstem_jobs") == [{"topic_id": "moved"}]


@against(["sqlite", "lake"])
def test_a_rebuild_repairs_a_captured_table_and_the_copy_of_a_database(node, postgres, target, eventually):
    migrate(postgres, "CREATE TABLE copy (city text PRIMARY KEY, total bigint); INSERT INTO copy VALUES ('Lyon', 1), ('Oslo', 2)")
    options = target.options.replace(", table = 'copy'", "").replace(", table = 'shop.copy'", "").replace(", mode = 'upsert'", "")
    node.run("sql", "--wait", "-e", f"{source(postgres)}; CREATE SINK s FROM shop WITH ({options})")
    expected = normalized([{"city": "Lyon", "total": 1}, {"city": "Oslo", "total": 2}])
    wait("the table", lambda: node.refusal("reconcile", "s") == "")
    target.delete("Lyon")
    assert "repaired keys: 1," in rebuild(node, "s")
    assert target.rows() == expected

    [record] = [it for it in node.read("shop.copy") if b"Oslo" in it.key()]
    node.produce("shop.copy", [(record.key(), None)])
    eventually("the damage", target.rows, expected[:1])
    assert "repaired keys: 1," in rebuild(node, "shop.copy")
    eventually("the repair", target.rows, expected)
    assert "repaired keys: 0," in rebuild(node, "shop")


@against([*DATABASES, "lake", "rest", "redis"])
def test_the_null_group_is_in_the_table(node, target, eventually):
    cities = "SELECT nullif(city, 'Oslo') AS city, sum(amount) AS total FROM orders GROUP BY 1"
    shop = Shop(node, target, eventually, cities)
    for query in [
        "SELECT nullif(id % 3, 0) AS third, count(*) AS n FROM orders GROUP BY 1",
        "SELECT city, nullif(kind, 'a') AS kind, sum(amount) AS total FROM orders GROUP BY 1, 2 HAVING sum(amount) % 2 = 0",
        cities,
    ]:
        shop.order(5)
        shop.settle(f"new rows before {query}")
        if target.kind != "redis":
            node.run("reconcile", "s")
        assert shop.replace(query) == ""
        shop.settle(query)
    if target.kind in DATABASES:
        target.sql("UPDATE copy SET total = -1")
        rebuild(node, "s")
        shop.settle("the repair")
