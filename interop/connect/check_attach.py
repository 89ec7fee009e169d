"""Engines attach a node's Iceberg REST catalogue: PyIceberg, DuckDB and Spark, with logins and rights."""

import json
import os
from collections.abc import Callable
from typing import Any

import duck
import lake
import requests
from harness import DIR, MAINSTEM, Clients, ConnectApi, Server, check, free_port, wait
from pyiceberg.catalog.rest import RestCatalog
from pyiceberg.exceptions import NoSuchTableError, RESTError
from spark import Spark, SparkError
from targets import PASSWORD, IcebergRest, Moto

LOGIN = "a long password 1"
ROWS = [{"id": 1, "name": "Zoë"}, {"id": 2, "name": "new"}]
TABLES = ["local.people", "cloud.people", "copied.people"]


class Node(Server, Clients, ConnectApi):
    """With `--secure`, its commands and Connect's API act as an administrator."""

    def __init__(self, *options: str) -> None:
        port, connect, self.bootstrap = free_port(), free_port(), f"127.0.0.1:{free_port()}"
        self.http = f"http://127.0.0.1:{port}"
        ports = [f"--listen={self.bootstrap}", f"--http=127.0.0.1:{port}", f"--connect=127.0.0.1:{connect}", "--registry=off", "--psql=off"]
        super().__init__("node", [MAINSTEM, "server", f"--data-dir={port}", "--files", FILES, *ports, *options], port)
        wait("the node", lambda: "try:" in self.log.read_text())
        if "--secure" not in options:
            return
        os.environ["MAINSTEM_COMMAND_CONFIG"] = f"{DIR}/{port}/admin.properties"
        password = (DIR / f"{port}/admin.librdkafka.properties").read_text().split("sasl.password=")[1].split()[0]
        self.url = f"http://admin:{password}@127.0.0.1:{connect}"


def sink(name: str, table: str, store: dict[str, str], topic: str = "people") -> None:
    options = {
        "connector.class": "iceberg-sink",
        "topics": topic,
        "key.converter": "org.apache.kafka.connect.storage.StringConverter",
        "value.converter": "org.apache.kafka.connect.json.JsonConverter",
        "value.converter.schemas.enable": False,
        "iceberg.tables": table,
        "iceberg.tables.auto-create-enabled": True,
        "iceberg.tables.upsert-mode-enabled": True,
        "iceberg.tables.default-id-columns": "id",
        "iceberg.control.commit.interval-ms": 100,
    }
    node.put(name, options | {f"iceberg.catalog.{option}": value for option, value in store.items()})
    node.wait_for(name)


def attach(user: str, **more: str) -> RestCatalog:
    return RestCatalog("lake", uri=URI, auth={"type": "basic", "basic": {"username": user, "password": LOGIN}}, **S3, **more)


def rows(catalog: RestCatalog, table: str) -> list[dict[str, Any]]:
    return catalog.load_table(table).scan().to_arrow().sort_by("id").to_pylist() if catalog.table_exists(table) else []


def failure(action: Callable[..., object], *arguments: Any, **options: Any) -> str:
    try:
        action(*arguments, **options)
    except (NoSuchTableError, RESTError, SparkError) as error:
        return f"{type(error).__name__}: {error}"
    return "no failure"


FILES = DIR / "files"
FILES.mkdir()
node = Node()
node.produce("orders", [("a", "first"), ("a", "second")])
node.run("config", "set", "--topic", "orders", "mainstem.table=upsert", "mainstem.table.commit.ms=100")
wait("the topic's table", lambda: lake.count(RestCatalog("lake", uri=f"{node.http}/iceberg"), "topics.orders"))
setup = f"ATTACH 'mainstem' AS lake (TYPE iceberg, ENDPOINT '{node.http}/iceberg', AUTHORIZATION_TYPE 'none', ACCESS_DELEGATION_MODE 'none');"
check("without logins, DuckDB reads a topic's table", duck.sql(f"{setup} SELECT _offset FROM lake.topics.orders"), [[1]])
node.kill()

moto, node = Moto(), Node("--secure")
URI, LOCAL = f"{node.http}/iceberg", {"warehouse": f"{FILES}/lake"}
S3 = {"s3.endpoint": moto.url, "s3.path-style-access": "true", "client.region": "us-east-1"} | IcebergRest.KEYS
for user, topic in [("ann", "people"), ("bob", "wages")]:
    node.run("user", "create", user, "--password-stdin", input=LOGIN)
    node.run("acl", "allow", user, "read", topic)
ann = attach("ann")
check("a new node has no tables", ann.list_namespaces(), [])

for topic, table in [("people", "copied.people"), ("wages", "secret.copied")]:
    node.run("sql", "-e", f"CREATE TABLE {topic} (id INT PRIMARY KEY, name TEXT); INSERT INTO {topic} VALUES (1, 'Zoë'), (2, 'old')")
    options = f"connector = 'iceberg', warehouse = '{FILES}/lake', table = '{table}', mode = 'upsert', commit.interval.ms = 100"
    node.run("sql", "-e", f"CREATE SINK {topic}_copy FROM {topic} WITH ({options})")
sink("local", "local.people,local.deep.é", LOCAL)
sink("cloud", "cloud.people", S3 | {"warehouse": "s3://lake/house", "uri": f"jdbc:sqlite:{FILES}/cloud.db"})
sink("wages", "secret.wages", LOCAL, topic="wages")
node.run("sql", "-e", "INSERT INTO people VALUES (2, 'new')")
wait("PyIceberg to read the update", lambda: all(rows(ann, table) == ROWS for table in [*TABLES, "local.deep.é"]))
check("PyIceberg lists the namespaces of the user's topics", ann.list_namespaces(), [("cloud",), ("copied",), ("local",)])
check("and their levels", (ann.list_namespaces("local"), ann.list_tables("local.deep")), ([("local", "deep")], [("local", "deep", "é")]))

wait("the other tables", lambda: all(rows(attach("bob"), f"secret.{table}") for table in ("copied", "wages")))
check("another user sees other tables", attach("bob").list_tables("secret"), [("secret", "copied"), ("secret", "wages")])
for table in ("secret.wages", "secret.copied"):
    check(f"{table} doesn't exist without the right", failure(ann.load_table, table).split(":")[0], "NoSuchTableError")
check("nor does its warehouse", "no warehouse" in failure(attach, "ann", warehouse="connector:wages"))
check("a stranger is refused", failure(RestCatalog, "lake", uri=URI).split(":")[0], "UnauthorizedError")
path, auth = f"{URI}/v1/namespaces/cloud/tables/people", ("ann", LOGIN)
check("a write is refused", "read-only" in requests.delete(path, auth=auth, timeout=60).text)
loaded = requests.get(path, auth=auth, headers={"X-Iceberg-Access-Delegation": "vended-credentials"}, timeout=60)
check("the connector's keys stay secret", (loaded.status_code, PASSWORD in loaded.text), (200, False))

token = requests.post(f"{node.http}/api/tokens", json={"seconds": 3600}, auth=auth, headers={"x-mainstem": "1"}, timeout=60).json()["token"]
setup = f"""CREATE SECRET (TYPE s3, KEY_ID 'id', SECRET '{PASSWORD}', REGION 'us-east-1', ENDPOINT '127.0.0.1:{moto.port}', URL_STYLE path, USE_SSL false);
    ATTACH 'mainstem' AS lake (TYPE iceberg, ENDPOINT '{URI}', TOKEN '{token}', ACCESS_DELEGATION_MODE 'none');"""
check("DuckDB lists the tables", sorted(f"{row[1]}.{row[2]}" for row in duck.sql(f"{setup} SHOW ALL TABLES")), sorted(TABLES))
for table in TABLES:
    check(f"DuckDB reads {table}", duck.sql(f"{setup} SELECT id, name FROM lake.{table} ORDER BY id"), [[1, "Zoë"], [2, "new"]])
spark = Spark(lake={"type": "rest", "uri": URI, "token": token, "token-refresh-enabled": "false"} | S3)
check("Spark lists the tables", [row["tableName"] for row in spark.sql("SHOW TABLES IN lake.local")], ["people"])
for table in [*TABLES, "local.deep.`é`"]:
    check(f"Spark reads {table}", spark.sql(f"SELECT * FROM lake.{table} ORDER BY id"), ROWS)
check("Spark can't commit", "does not support endpoint" in failure(spark.sql, "ALTER TABLE lake.local.people ADD COLUMN more INT"))
spark.kill()

sink("the twin", "local.people", {"warehouse": f"{FILES}/twin"})
twin = attach("ann", warehouse="connector:the twin")
wait("the twin's rows", lambda: rows(twin, "local.people") == ROWS)
refusal = failure(ann.load_table, "local.people")
check("two tables with one name are reported", "connector:local, connector:the twin" in refusal or refusal)
check("a warehouse selects one of them", twin.load_table("local.people").location(), f"file://{FILES}/twin/local/people")
node.call("PUT", "/connectors/the twin/stop")
wait("the stop", lambda: not node.tasks("the twin"))
(FILES / "twin/catalog.db").write_text(json.dumps(ROWS * 100))
check("a damaged lake is reported", "can't be read" in failure(twin.load_table, "local.people"))
check("and hides no other table", (len(ann.list_namespaces()), rows(ann, "cloud.people")), (3, ROWS))
node.run("acl", "deny", "ann", "read", "people")
check("a lost right counts at once", ann.list_namespaces(), [])
