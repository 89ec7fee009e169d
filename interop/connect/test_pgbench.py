"""`pgbench` runs beside a source, `pg_dump`, new partitions and migrations. None of its statements fails, or waits 250 ms for a lock.

Only the table that loses its key may refuse updates for a moment. `INITDB_13`, `INITDB_15` and `INITDB_18` name installed versions.
"""

import os
import subprocess
import time

import psycopg
import pytest
from harness import DIR, Postgres, wait
from servers import conda
from test_sources import read, source

WINDOW_SECONDS_MAX = 5
TOTAL = "SELECT count(*), sum(abalance) FROM {}pgbench_accounts"


@pytest.fixture(params=[13, 15, 18])
def server(request):
    version = request.param
    initdb = os.environ.get(f"INITDB_{version}") or str(conda(DIR / str(version), f"postgresql={version}") / "initdb")
    # The log then has each wait of 250 ms, with the sessions that are involved. Without fsync, no commit keeps its locks for a slow disk.
    postgres = Postgres("log_lock_waits=on", "deadlock_timeout=250ms", "fsync=off", "log_line_prefix=%a:", initdb=initdb)
    postgres.version = version
    yield postgres
    postgres.kill()


def seconds_until_updates_work(server, table):
    def works():
        try:
            server.sql(f"UPDATE {table} SET n = n + 1")
        except psycopg.errors.ObjectNotInPrerequisiteState:
            return False
        return True

    began = time.monotonic()
    wait("an update", works, seconds=60, pause=0.02)
    return time.monotonic() - began


def test_the_application_never_waits_for_the_source(server, node, eventually):
    pgbench = [server.programs / "pgbench", server.url()]
    subprocess.run([pgbench[0], "-iq", "--partitions=2", "-I", "dtp", pgbench[1]], check=True)
    server.sql("INSERT INTO pgbench_branches VALUES (1, 0); INSERT INTO pgbench_tellers SELECT i, 1, 0 FROM generate_series(1, 10) i")
    server.sql("INSERT INTO pgbench_accounts SELECT i, 1, 0 FROM generate_series(1, 100000, 50) i")
    server.sql("CREATE TABLE days (id int PRIMARY KEY, n int) PARTITION BY LIST (id); CREATE TABLE wide (id int PRIMARY KEY, n int); INSERT INTO wide VALUES (1, 0)")
    load = subprocess.Popen([pgbench[0], "-n", "-c4", "-R100", "-T900", pgbench[1]], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
    try:
        # The dump fills its pipe, and keeps its locks until that is read.
        with subprocess.Popen([server.programs / "pg_dump", "--inserts", server.url()], stdout=subprocess.PIPE) as dump:
            dump.stdout.read(1)
            node.sql(source(server))
            assert dump.poll() is None
            dump.communicate()
        eventually("the tables", lambda: read(node, "SELECT id FROM shop.wide"), ([(1,)], ""))
        wait("the stream", lambda: server.sql("SELECT 1 FROM pg_stat_replication WHERE state = 'streaming'"))
        for day in range(3):
            server.sql(f"CREATE TABLE day{day} PARTITION OF days FOR VALUES IN ({day}); INSERT INTO days VALUES ({day}, 0)")
        server.sql("ALTER TABLE wide ADD stored int GENERATED ALWAYS AS (n * 2) STORED")
        server.sql("UPDATE wide SET n = n + 1")
        if server.version >= 18:
            server.sql("ALTER TABLE wide ADD virtual int GENERATED ALWAYS AS (n * 3) VIRTUAL")
        server.sql("UPDATE wide SET n = n + 1")
        server.sql("ALTER TABLE wide DROP CONSTRAINT wide_pkey")
        window = seconds_until_updates_work(server, "wide")
        print(f"updates failed for {window:.2f} s")
        assert window < WINDOW_SECONDS_MAX
        server.sql("ALTER TABLE wide ADD PRIMARY KEY (id)")
        for text in ("SELECT sum(n) FROM {}wide", "SELECT count(*) FROM {}days"):
            eventually(text, lambda text=text: read(node, text.format("shop.")), (server.sql(text.format("")), ""))
        assert load.poll() is None
    finally:
        load.terminate()
    assert "error" not in load.communicate()[1].lower()
    eventually("the balances", lambda: read(node, TOTAL.format("shop.")) == (server.sql(TOTAL.format("")), ""), True)
    assert server.sql("SELECT relname FROM pg_class WHERE relreplident = 'f'") == []
    node.sql("DROP SOURCE shop")
    log = server.log.read_text().splitlines()
    assert [line for line in log if line.startswith("pgbench:") and ("ERROR" in line or ("still waiting" in line and " on relation" in line))] == []
