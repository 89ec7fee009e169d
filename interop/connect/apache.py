"""Apache Kafka Connect in distributed mode, to compare with ours."""

import requests

from harness import DIR, JAVA, ConnectApi, Server, free_port, jars

CONNECT = ("org.apache.kafka:connect-runtime:4.4.0", "org.slf4j:slf4j-simple:1.7.36")
DEBEZIUM = "io.debezium:debezium-connector-postgres:3.7.1.Final"
JSON = "org.apache.kafka.connect.json.JsonConverter"


class ApacheConnect(Server, ConnectApi):
    """One worker with its own group and topics, and the REST API at `url`.

    `plugins` are Maven artifacts, such as `DEBEZIUM`; spaces separate several of one plugin. So are `libraries`, which join the class path.
    The default `java` starts fast but runs slowly: a benchmark passes its own.
    """

    def __init__(self, cluster, *plugins, properties=None, libraries=(), java=JAVA):
        port = free_port()
        self.url = f"http://127.0.0.1:{port}"
        settings = {
            "bootstrap.servers": cluster.bootstrap,
            "group.id": f"apache-{port}",
            "listeners": self.url,
            "key.converter": JSON,
            "value.converter": JSON,
            "plugin.discovery": "service_load",
            "offset.flush.interval.ms": 1000,
            "offset.storage.partitions": 1,
            "status.storage.partitions": 1,
        }
        for store in ("config", "offset", "status"):
            settings |= {f"{store}.storage.topic": f"apache-{port}-{store}", f"{store}.storage.replication.factor": 1}
        if plugins:
            settings["plugin.path"] = ",".join(str(jars(*plugin.split()).parent) for plugin in plugins)
        file = DIR / f"apache-{port}.properties"
        file.write_text("".join(f"{name}={value}\n" for name, value in (settings | (properties or {})).items()))
        options = ["-Duser.timezone=UTC", "-Dfile.encoding=UTF-8", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", f"{jars(*CONNECT, *libraries)}/*"]
        super().__init__("apache-connect", [*java, *options, "org.apache.kafka.connect.cli.ConnectDistributed", file], port)

    def is_ready(self):
        try:
            return requests.get(f"{self.url}/health", timeout=30).ok
        except requests.RequestException:
            return False
