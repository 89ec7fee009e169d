"""Our PostgreSQL clients leave nothing on a connection of PgBouncer. The pool has one, so another client sees whatever they leave."""

import json

import psycopg
from capture import source
from harness import Cluster, Postgres, Worker, check, wait
from servers import pooler

STATE = """SELECT pg_backend_pid(), ARRAY(SELECT name || '=' || setting FROM pg_settings ORDER BY name), ARRAY(SELECT name FROM pg_prepared_statements),
    ARRAY(SELECT objid FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()), pg_my_temp_schema(),
    ARRAY(SELECT pg_listening_channels()), ARRAY(SELECT name FROM pg_cursors WHERE is_holdable)"""
# The default of `seen` records the settings of the transaction that adds a row.
SEEN = "concat_ws(' ', current_setting('transaction_isolation'), current_setting('statement_timeout'), current_setting('idle_in_transaction_session_timeout'))"
JSON = "org.apache.kafka.connect.json.JsonConverter"
# These let the source log in. It can't stream through the pooler.
IGNORED = """replication, IntervalStyle, extra_float_digits, bytea_output, statement_timeout, idle_in_transaction_session_timeout, \
wal_sender_timeout, client_min_messages, jit, row_security, tcp_keepalives_idle, tcp_keepalives_interval, tcp_keepalives_count"""

postgres, cluster = Postgres(), Cluster()
worker = Worker(cluster)
postgres.sql("ALTER DATABASE postgres SET default_transaction_isolation = serializable")
postgres.sql(f"CREATE TABLE jdbc (id bigint, seen text DEFAULT {SEEN}); CREATE TABLE copy (LIKE jdbc INCLUDING DEFAULTS)")
port = pooler(postgres, f"default_pool_size = 1\nignore_startup_parameters = {IGNORED}")
URL = f"postgres://postgres:{postgres.PASSWORD}@127.0.0.1:{port}/postgres"
neighbour = psycopg.connect(URL, autocommit=True, prepare_threshold=None, application_name="neighbour")


def state():
    process, settings, *rest = neighbour.execute(STATE).fetchone()
    return {*settings, f"process {process}", f"statements, locks, temporary schema, channels, cursors: {rest}"}


def arrives(table):
    rows = wait(f"the rows of {table}", lambda: postgres.sql(f"SELECT id, seen FROM {table}"))
    check(f"{table}: the sink has its own settings", rows, [(1, "read committed 1min 1min")])
    check("the other client has its own", state() - before, set())


before = state()
cluster.produce("rows", [(None, json.dumps({"id": 1}))])
JDBC = {
    "connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector",
    "connection.url": f"jdbc:postgresql://127.0.0.1:{port}/postgres",
    "connection.user": "postgres",
    "connection.password": postgres.PASSWORD,
    "topics": "rows",
    "table.name.format": "jdbc",
    "value.converter": JSON,
    "value.converter.schemas.enable": False,
}
worker.put("jdbc", JDBC)
arrives("jdbc")

cluster.run("sql", "-e", f"CREATE SOURCE rows (id BIGINT); CREATE SINK copy FROM rows WITH (connector = 'postgres', url = '{URL}')")
arrives("copy")

worker.put("capture", source(postgres, "capture", {"database.port": port}))
check("the source refuses the pooler", "ignores the settings" in worker.wait_for("capture", "FAILED")[0]["trace"])
worker.delete("capture")
check("the source leaves nothing either", state() - before, set())

postgres.sql("ALTER TABLE mainstem_connector_positions ADD version int DEFAULT 2")
worker.put("jdbc", JDBC | {"batch.size": 10})
check("positions of a newer release are refused", "have format version 2" in worker.wait_for("jdbc", "FAILED")[0]["trace"])
