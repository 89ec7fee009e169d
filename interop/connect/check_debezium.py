"""Debezium's own connector on Apache Kafka Connect and ours capture the same tables. Keys, values, schemas and headers must be equal."""

from apache import DEBEZIUM, ApacheConnect
from capture import differences, is_streaming, parse, source
from debezium_tables import CHANGES, MODES, SETUP, TOPICS
from harness import Cluster, Postgres, Worker, check, wait

TIMES = ["ts_ms", "ts_us", "ts_ns"]


def events(prefix, table):
    """The events of a table, without what depends on the connector's name, version and clock."""
    found = []
    for record in cluster.read(f"{prefix}.public.{table}"):
        key, value = (parse(data and data.replace(prefix.encode(), b"PREFIX")) for data in (record.key(), record.value()))
        if value:
            payload = value["payload"]
            is_read = payload["op"] == "r"
            for name in TIMES:
                del payload[name]
            for name in ["version", "sequence", *([*TIMES, "lsn", "txId", "snapshot"] if is_read else [])]:
                del payload["source"][name]
        headers = {name: text for name, text in record.headers() or [] if ".context." not in name}
        found.append({"key": key, "value": value, "headers": headers})
    return found


def is_intended(path, ours, theirs):
    """Three places where Debezium loses data."""
    return (
        # Its arrays of enums can't hold null.
        (path.endswith("(mood[])/items/optional") and ours)
        # It doesn't stream values of the type `name`.
        or (path.endswith("/after/name") and ours == "n" and not theirs)
        # With base64, it reports an unchanged `bytea` as null.
        or (path.endswith("/after/b") and ours == "same" and theirs is None)
    )


def move_from_debezium():
    name = "theirs_plain"
    offsets = lambda: apache.call("GET", f"/connectors/{name}/offsets")
    apache.call("PUT", f"/connectors/{name}/stop")
    wait("Debezium to stop", lambda: not is_streaming(postgres, name) and not apache.tasks(name))
    postgres.sql("INSERT INTO grows VALUES (3)")
    worker.call("POST", "/connectors", {"name": name, "config": source(postgres, name, {}), "initial_state": "STOPPED"})
    worker.call("PATCH", f"/connectors/{name}/offsets", offsets())
    worker.call("PUT", f"/connectors/{name}/resume")
    seen = lambda: {(event["value"]["payload"]["op"], event["key"]["payload"]["id"]) for event in events(name, "grows")}
    wait("the new row", lambda: len(seen()) > 2)
    check("ours continues with Debezium's slot and offset", seen(), {("c", 1), ("c", 2), ("c", 3)})


cluster, postgres = Cluster(), Postgres("max_replication_slots=20", "max_wal_senders=20")
for statement in SETUP:
    postgres.sql(statement)
worker, apache = Worker(cluster), ApacheConnect(cluster, DEBEZIUM)
connectors = [(api, f"{side}_{mode}", options) for mode, options in MODES.items() for side, api in (("ours", worker), ("theirs", apache))]
for api, name, options in connectors:
    api.put(name, source(postgres, name, options))
for api, name, _ in connectors:
    wait(f"the snapshot of {name}", lambda: api.wait_for(name) and is_streaming(postgres, name))
for statement in CHANGES:
    postgres.sql(statement)
for api, name, _ in connectors:
    wait(f"the changes of {name}", lambda: api.wait_for(name) and len(events(name, "grows")) == 2)

for mode in MODES:
    ours, theirs = ({table: events(f"{side}_{mode}", table) for table in TOPICS} for side in ("ours", "theirs"))
    check(f"{mode}: {sum(map(len, theirs.values()))} events equal Debezium's", sorted(differences(ours, theirs, is_intended)), [])

ours, theirs = (wait("a heartbeat", lambda: cluster.read(f"__debezium-heartbeat.{side}_texts"))[0] for side in ("ours", "theirs"))
check("heartbeats have Debezium's schemas", *([parse(beat.key())["schema"], parse(beat.value())["schema"]] for beat in (ours, theirs)))
move_from_debezium()
