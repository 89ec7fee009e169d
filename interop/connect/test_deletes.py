"""Truncate events, offset resets and dropped replication slots destroy no good data if a step is refused, fails or is killed."""

import json
from concurrent.futures import ThreadPoolExecutor

import capture
import pytest
import requests
from harness import wait
from test_repair import PASSWORD, Target, captured


@pytest.fixture(params=["postgres", "mariadb"])
def target(request, node):
    return Target(request.getfixturevalue(request.param), node, request.param)


def restart(node, connector):
    node.call("POST", f"/connectors/{connector}/restart?includeTasks=true")


def capture_into_copy(target, node):
    """Copies the table `t` to `copy`. The sink `copy` applies truncate events."""
    target.sql("CREATE TABLE t (id bigint PRIMARY KEY, a bigint); CREATE TABLE copy (id bigint PRIMARY KEY, a bigint); INSERT INTO t VALUES (1, 1), (2, 2)")
    options = {"table.include.list": f"{target.schema}.t", "skipped.operations": "none"}
    node.put("cdc", capture.source(target.server, "cdc", options) if target.is_postgres else target.server.source("cdc", options))
    schemas = {"key.converter.schemas.enable": "true", "value.converter.schemas.enable": "true"}
    target.sink("copy", f"cdc.{target.schema}.t", "copy", schemas | {"truncate.enabled": "true"})
    target.wait_for([(1, 1), (2, 2)], "copy")


def reload(target, node, row):
    """Gives the stopped sink a truncate and an insert, which it then gets in one batch."""
    node.stop("copy")
    topic = f"cdc.{target.schema}.t"
    count = len(node.read(topic))
    target.sql(f"TRUNCATE t; INSERT INTO t VALUES {row}")
    wait("the events", lambda: len(node.read(topic)) == count + 2)


def test_a_truncate_is_applied_wholly_or_not_at_all(target, node):
    capture_into_copy(target, node)
    before = [(1, 1), (2, 2)]
    # The delete is refused, then the insert after it, then the update of the positions.
    for at, privilege in enumerate(["DELETE", "INSERT", "UPDATE"], start=3):
        reload(target, node, (at, at))
        offsets = node.offsets("copy")
        table = "copy" if privilege != "UPDATE" else "mainstem_connector_positions"
        if target.is_postgres:
            target.sql(f"REVOKE {privilege} ON {table} FROM narrow")
        else:
            target.permit(privilege, False)
        node.resume("copy")
        assert "grant this right" in node.wait_for("copy", "FAILED")[0]["trace"]
        assert (target.rows("copy"), node.offsets("copy")) == (before, offsets), privilege
        target.permit(privilege, True)
        restart(node, "copy")
        target.wait_for(before := [(at, at)], "copy")

    reload(target, node, (7, 7))
    with target.proxy.hold(rb"INSERT INTO .copy\b") as reached:
        node.resume("copy")
        reached()
        node.kill()
    assert target.sql("SELECT * FROM copy FOR UPDATE") == before
    node.start()
    target.wait_for([(7, 7)], "copy")


def test_a_truncate_keeps_the_rows_of_a_sink_whose_positions_are_hidden(postgres, node):
    target = Target(postgres, node, "postgres")
    capture_into_copy(target, node)
    target.sql(f"CREATE ROLE other LOGIN PASSWORD '{PASSWORD}'; CREATE SCHEMA other AUTHORIZATION other; CREATE TABLE other.own (LIKE copy INCLUDING ALL)")
    target.sql("GRANT ALL ON other.own TO other; ALTER ROLE other SET search_path = other")
    target.send("theirs", (9, 9))
    target.sink("tenant", "theirs", "other.own", {"connection.user": "other"})
    target.wait_for([(9, 9)], "other.own")
    reload(target, node, (3, 3))
    node.resume("copy")
    target.wait_for([(3, 3)], "copy")

    target.sql("GRANT ALL ON copy TO other")
    target.sink("rival", "theirs", "public.copy", {"connection.user": "other"})
    target.wait_for([(3, 3), (9, 9)], "copy")
    reload(target, node, (4, 4))
    node.resume("copy")
    wait("the sink", lambda: "FAILED" in str(node.tasks("copy")) or (4, 4) in target.rows("copy"))
    assert (9, 9) in target.rows("copy")
    assert "can't read in other.mainstem_connector_positions" in node.trace("copy")


def reset(node, connector):
    return requests.delete(f"{node.url}/connectors/{connector}/offsets", timeout=120)


def test_an_offset_reset_of_a_sink(target, node):
    """Without a key, the table would show each record that is copied twice, or skipped."""
    target.sql("CREATE TABLE t (id bigint, a bigint)")
    target.send("t", (1, 1), (2, 2))
    target.sink("t", "t", "t", {"insert.mode": "insert", "pk.mode": "none", "pk.fields": "", "delete.enabled": "false"})
    rows = [(1, 1), (2, 2)]

    def continues_with(key, replayed=()):
        target.send("t", (key, key))
        node.resume("t")
        rows.extend([*replayed, (key, key)])
        wait("the offset", lambda: node.offsets("t") == [key])
        assert target.rows() == sorted(rows)
        node.stop("t")

    continues_with(3)
    target.permit("UPDATE", False)
    assert (reset(node, "t").ok, node.offsets("t")) == (False, [3]), "the user may not change the positions"
    target.permit("UPDATE", True)
    continues_with(4)

    # The reset claims the positions in one transaction, and stores -1 in the next.
    store = rb"UPDATE .?mainstem_connector_positions"
    target.sql("ALTER TABLE mainstem_connector_positions ADD CONSTRAINT forward CHECK (next_offset >= 0)")
    assert (reset(node, "t").ok, node.offsets("t")) == (False, [4]), "the database refuses the new positions"
    target.sql("ALTER TABLE mainstem_connector_positions DROP CONSTRAINT forward")
    continues_with(5)

    with ThreadPoolExecutor() as pool, target.proxy.hold(store) as reached:
        pool.submit(reset, node, "t")
        reached()
        node.kill()
    node.start()
    continues_with(6)

    node.expire("t", 5)
    assert (reset(node, "t").ok, target.rows()) == (True, sorted(rows))
    continues_with(7, replayed=[(6, 6)])


def test_a_reset_that_is_killed_between_the_target_and_the_group_can_be_repeated(postgres, node):
    target = Target(postgres, node, "postgres")
    target.sql("CREATE TABLE t (id bigint PRIMARY KEY, a bigint)")
    target.send("t", (1, 1), (2, 2))
    target.sink("t", "t", "t")
    wait("the offset", lambda: node.offsets("t") == [2])
    node.stop("t")
    target.sql("""DELETE FROM t;
        CREATE FUNCTION pause() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_advisory_xact_lock(1); RETURN NULL; END';
        CREATE CONSTRAINT TRIGGER at_commit AFTER UPDATE ON mainstem_connector_positions INITIALLY DEFERRED
        FOR EACH ROW WHEN (NEW.next_offset < 0) EXECUTE FUNCTION pause()""")
    with ThreadPoolExecutor() as pool, postgres.connect() as holder:
        holder.execute("SELECT pg_advisory_lock(1)")
        pool.submit(reset, node, "t")
        wait("the commit", lambda: postgres.sql("SELECT 1 FROM pg_locks WHERE locktype = 'advisory' AND NOT granted"))
        node.kill()
    node.start()
    wait("the end of the commit", lambda: target.sql("SELECT 1 FROM mainstem_connector_positions WHERE next_offset = -1"))
    assert node.offsets("t") == [2]
    assert reset(node, "t").ok
    node.resume("t")
    target.wait_for([(1, 1), (2, 2)])


def slots(postgres):
    return postgres.sql("SELECT slot_name, wal_status = 'lost' FROM pg_replication_slots WHERE NOT temporary")


def lose_slot(postgres):
    wait("the end of the stream", lambda: not postgres.sql("SELECT 1 FROM pg_replication_slots WHERE active"))
    postgres.sql("ALTER SYSTEM SET max_slot_wal_keep_size = 0")
    postgres.sql("SELECT pg_reload_conf()")
    wait("the loss", lambda: postgres.sql("SELECT pg_logical_emit_message(false, '', ''), pg_switch_wal(); CHECKPOINT") and slots(postgres) == [("cdc", True)])
    postgres.sql("ALTER SYSTEM RESET max_slot_wal_keep_size")
    postgres.sql("SELECT pg_reload_conf()")


@pytest.mark.parametrize("mode", ["when_needed", "initial"])
def test_a_lost_slot_is_replaced_with_a_snapshot_although_that_fails_at_first(postgres, node, mode):
    """With `initial`, only an offset reset allows that snapshot."""
    postgres.sql("CREATE TABLE t (id int PRIMARY KEY, a int); INSERT INTO t VALUES (1, 1); CREATE PUBLICATION cdc FOR TABLE t")
    postgres.sql(f"CREATE ROLE narrow LOGIN REPLICATION PASSWORD '{PASSWORD}'; GRANT SELECT ON t TO narrow")
    node.put("cdc", capture.source(postgres, "cdc", {"database.user": "narrow", "database.password": PASSWORD, "snapshot.mode": mode}))
    wait("the stream", lambda: captured(node, "cdc.public.t") and capture.is_streaming(postgres, "cdc"))
    node.stop("cdc")
    postgres.sql("INSERT INTO t VALUES (2, 2); REVOKE SELECT ON t FROM narrow")
    lose_slot(postgres)
    if mode == "initial":
        node.resume("cdc")
        node.wait_for("cdc", "FAILED")
        assert slots(postgres) == [("cdc", True)]
        node.stop("cdc")
        assert reset(node, "cdc").ok
    node.resume("cdc")
    assert "permission denied" in node.wait_for("cdc", "FAILED")[0]["trace"]
    assert (slots(postgres), captured(node, "cdc.public.t")) == ([("cdc", False)], {1: 1})
    postgres.sql("GRANT SELECT ON t TO narrow; INSERT INTO t VALUES (3, 3)")
    restart(node, "cdc")
    wait("the later row", lambda: 3 in captured(node, "cdc.public.t"))
    assert captured(node, "cdc.public.t") == {1: 1, 2: 2, 3: 3}


def test_a_single_snapshot_drops_its_slot_only_after_its_rows_are_stored(postgres, node):
    postgres.sql("CREATE TABLE t (id int PRIMARY KEY, a int); INSERT INTO t VALUES (1, 1), (2, 2); CREATE PUBLICATION cdc FOR TABLE t")
    postgres.sql(f"CREATE ROLE narrow LOGIN REPLICATION PASSWORD '{PASSWORD}'; GRANT SELECT ON t TO narrow")
    node.run("topic", "create", "cdc.public.t", "-o", "max.message.bytes=100")
    node.put("cdc", capture.source(postgres, "cdc", {"database.user": "narrow", "database.password": PASSWORD, "snapshot.mode": "initial_only"}))
    node.wait_for("cdc", "FAILED")
    assert slots(postgres) == [("snapshot_cdc", False)]

    node.run("topic", "alter", "cdc.public.t", "-o", "max.message.bytes=1000000")
    postgres.sql("REVOKE EXECUTE ON FUNCTION pg_drop_replication_slot FROM PUBLIC")
    node.stop("cdc")
    node.resume("cdc")
    assert "pg_drop_replication_slot" in node.trace("cdc")
    postgres.sql("GRANT EXECUTE ON FUNCTION pg_drop_replication_slot TO PUBLIC")
    restart(node, "cdc")
    wait("the drop", lambda: not slots(postgres))
    assert [json.loads(it.key())["payload"]["id"] for it in node.read("cdc.public.t")] == [1, 2]
