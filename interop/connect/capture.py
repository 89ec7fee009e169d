"""What the checks of change data capture share."""

import json

from apache import JSON


def source(postgres, name, options):
    """The config of a connector whose topic prefix, slot and publication are all called `name`."""
    return {
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
        "plugin.name": "pgoutput",
        # Debezium's behavior, so that both can be compared, and a test can repair by hand.
        "drift.repair.enabled": False,
        "include.unknown.datatypes": False,
        "database.hostname": "127.0.0.1",
        "database.port": postgres.port,
        "database.user": "postgres",
        "database.password": postgres.PASSWORD,
        "database.dbname": "postgres",
        "topic.prefix": name,
        "slot.name": name,
        "publication.name": name,
        "key.converter": JSON,
        "value.converter": JSON,
        "value.converter.replace.null.with.default": False,
        **options,
    }


def is_streaming(postgres, slot):
    return postgres.sql(f"SELECT 1 FROM pg_replication_slots JOIN pg_stat_replication ON pid = active_pid WHERE slot_name = '{slot}' AND state = 'streaming'")


def parse(data):
    return data and json.loads(data)


def differences(ours, theirs, is_intended, path=""):
    if isinstance(ours, dict) and isinstance(theirs, dict) and list(ours) == list(theirs):
        path += f"({ours['field']})" if "field" in ours else ""
        return {found for name in ours for found in differences(ours[name], theirs[name], is_intended, f"{path}/{name}")}
    if isinstance(ours, list) and isinstance(theirs, list) and len(ours) == len(theirs):
        return {found for pair in zip(ours, theirs) for found in differences(*pair, is_intended, path)}
    return set() if repr(ours) == repr(theirs) or is_intended(path, ours, theirs) else {f"{path}: ours {ours!r:.200}, Debezium's {theirs!r:.200}"}
