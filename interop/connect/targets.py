"""The servers that sinks write to."""

import sys
from pathlib import Path

import boto3
import requests
from harness import DIR, JAVA, Server, free_port, jars

PASSWORD = "open-sesame"


class Moto(Server):
    """S3 with the bucket `lake`. Workers need `CREDENTIALS` in their environment."""

    CREDENTIALS = {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": PASSWORD}

    def __init__(self):
        port = free_port()
        super().__init__("moto", [sys.executable, "-m", "moto.server", "-p", port], port)
        self.url = f"http://127.0.0.1:{port}"
        self.client = boto3.client("s3", "us-east-1", endpoint_url=self.url, aws_access_key_id="id", aws_secret_access_key=PASSWORD)
        self.client.create_bucket(Bucket="lake")


class IcebergRest(Server):
    """Apache Iceberg's REST catalogue, with its warehouse in moto."""

    KEYS = {"s3.access-key-id": "id", "s3.secret-access-key": PASSWORD}

    def __init__(self, moto: Moto) -> None:
        own = ["open-api:{}:test-fixtures", "core:{}", "core:{}:tests", "aws:{}", "aws-bundle:{}"]
        libs = jars(
            *(f"org.apache.iceberg:iceberg-{name.format('1.9.2')}" for name in own),
            "org.apache.hadoop:hadoop-client-runtime:3.4.1",
            "org.eclipse.jetty:jetty-servlet:11.0.25",
            "org.xerial:sqlite-jdbc:3.49.1.0",
        )
        port = free_port()
        self.url = f"http://127.0.0.1:{port}"
        self.s3 = {"s3.endpoint": moto.url, "s3.path-style-access": "true", "client.region": "us-east-1"}
        files = {"warehouse": "s3://lake/house", "io-impl": "org.apache.iceberg.aws.s3.S3FileIO"}
        settings = self.s3 | self.KEYS | files | {"rest.port": str(port), "uri": f"jdbc:sqlite:{DIR}/rest-{port}.db", "clients": "1"}
        env = {"CATALOG_" + name.upper().replace("-", "__").replace(".", "_"): value for name, value in settings.items()}
        super().__init__("catalogue", [*JAVA, "-cp", f"{libs}/*", "org.apache.iceberg.rest.RESTCatalogServer"], port, env)


class ClickHouse(Server):
    """ClickHouse's engine behind `clickhouse_front.py`."""

    def __init__(self) -> None:
        port = free_port()
        super().__init__("clickhouse", [sys.executable, Path(__file__).resolve().with_name("clickhouse_front.py"), port, DIR / f"clickhouse-{port}"], port)
        self.url = f"http://127.0.0.1:{port}"
        self.options = {"connector.class": "com.clickhouse.kafka.connect.ClickHouseSinkConnector", "hostname": "127.0.0.1", "port": port, "ssl": False}

    def sql(self, text: str) -> bytes:
        response = requests.post(self.url, data=text.encode(), timeout=120)
        assert response.ok, f"{text}: {response.text}"
        return response.content


class Redis(Server):
    """Redis that syncs every write."""

    def __init__(self):
        port = free_port()
        options = ["--bind", "127.0.0.1", "--requirepass", PASSWORD, "--appendonly", "yes", "--appendfsync", "always"]
        super().__init__("redis", ["redis-server", "--port", port, *options], port)
        self.url = f"redis://:{PASSWORD}@127.0.0.1:{port}"


class OpenSearch(Server):
    """One node, started from its jars."""

    VERSION = "2.19.6"

    def __init__(self, *settings):
        port = free_port()
        own = [f"org.opensearch:opensearch:{self.VERSION}", f"org.opensearch.plugin:transport-netty4-client:{self.VERSION}"]
        libs = jars(*own, "org.apache.logging.log4j:log4j-core:2.25.4")
        settings = [
            "node.name=search",
            f"path.home={DIR / 'search'}",
            f"http.port={port}",
            f"transport.port={free_port()}",
            "discovery.type=single-node",
            "cluster.routing.allocation.disk.threshold_enabled=false",
            *settings,
        ]
        super().__init__("opensearch", [*JAVA, "-Xmx512m", "-cp", f"{libs}/*", Path(__file__).resolve().with_name("SearchNode.java"), *settings], port)
        self.url = f"http://127.0.0.1:{port}"
