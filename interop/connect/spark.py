"""Apache Spark with Iceberg's Java library, as a reader and as another writer."""

import json
import socket
from pathlib import Path
from typing import Any

from harness import JAVA, Server, free_port, jars

ARTIFACTS = (
    "org.apache.spark:spark-sql_2.12:3.5.6",
    "org.apache.iceberg:iceberg-spark-runtime-3.5_2.12:1.9.2",
    "org.apache.iceberg:iceberg-aws-bundle:1.9.2",
    "org.xerial:sqlite-jdbc:3.49.1.0",
)
SETTINGS = {
    "master": "local[1]",
    "ui.enabled": "false",
    "driver.host": "127.0.0.1",
    "sql.shuffle.partitions": "1",
    "sql.session.timeZone": "UTC",
    "sql.jsonGenerator.ignoreNullFields": "false",
    "sql.extensions": "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions",
}
OPENED = ("java.lang", "java.lang.invoke", "java.net", "java.nio", "java.util", "sun.nio.ch", "sun.util.calendar")


class SparkError(Exception):
    """A statement failed. The text is Java's stack trace."""


def sqlite(warehouse: Path) -> dict[str, str]:
    """The options of a local lake. Its catalogue must be named `iceberg`."""
    uri = f"jdbc:sqlite:{warehouse}/catalog.db?busy_timeout=60000"
    # Otherwise Java keeps a read lock from its search for the catalogue's tables, and nobody else can commit.
    return {"type": "jdbc", "uri": uri, "warehouse": f"file://{warehouse}", "clients": "1", "jdbc.init-catalog-tables": "false"}


class Spark(Server):
    """Each argument is a catalogue: `Spark(iceberg=sqlite(folder)).sql("SELECT * FROM iceberg.shop.orders")`."""

    def __init__(self, **catalogs: dict[str, str]) -> None:
        settings = dict(SETTINGS)
        for name, options in catalogs.items():
            settings[f"sql.catalog.{name}"] = "org.apache.iceberg.spark.SparkCatalog"
            settings |= {f"sql.catalog.{name}.{option}": value for option, value in ({"cache-enabled": "false"} | options).items()}
        flags = [f"-Dspark.{name}={value}" for name, value in settings.items()]
        flags += [f"--add-opens=java.base/{package}=ALL-UNNAMED" for package in OPENED]
        port = free_port()
        command = [*JAVA, "-Xmx1g", *flags, "-cp", f"{jars(*ARTIFACTS)}/*", Path(__file__).with_name("SparkSql.java"), port]
        super().__init__("spark", command, port, {"SPARK_LOCAL_IP": "127.0.0.1", "AWS_EC2_METADATA_DISABLED": "true"})

    def sql(self, statement: str) -> list[dict[str, Any]]:
        """The rows, as Spark prints them in JSON."""
        with socket.create_connection(("127.0.0.1", self.port), timeout=600) as connection:
            connection.sendall(statement.replace("\n", " ").encode() + b"\n")
            response = connection.makefile(encoding="utf-8").read()
        if not response.startswith("["):
            raise SparkError(response)
        return json.loads(response)
