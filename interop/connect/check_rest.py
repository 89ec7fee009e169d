"""Kafka Connect's REST API and topics, beside Apache Kafka Connect.

Each implementation gets a cluster of its own, and the requests of rest.txt. Then the two swap clusters and continue each other's connectors.
"""

import json
import re
import signal
import time
from pathlib import Path
from urllib.parse import unquote

import requests
from kafka_connect import KafkaConnect

from apache import ApacheConnect
from harness import DIR, Cluster, Worker, check, wait

FILE_CONNECTORS = "org.apache.kafka:connect-file:4.3.1"
LOG4J = "org.apache.logging.log4j:log4j-core:2.25.5"  # for /admin/loggers
SOURCE = "org.apache.kafka.connect.file.FileStreamSourceConnector"
SINK = "org.apache.kafka.connect.file.FileStreamSinkConnector"
# Only the types of these values are compared.
VARYING = {"commit", "kafka_cluster_id", "last_modified", "trace", "version", "worker_id"}


def start_apache(cluster):
    topics = {"config.storage.topic": "connect-configs", "offset.storage.topic": "connect-offsets", "status.storage.topic": "connect-status"}
    return ApacheConnect(cluster, FILE_CONNECTORS, properties=topics, libraries=[LOG4J])


class Site:
    """A cluster, a folder for its files, and the worker that runs its connectors."""

    def __init__(self, name, start):
        self.cluster, self.folder, self.lines = Cluster(), DIR / name, 0
        self.folder.mkdir()
        self.cluster.run("topic", "create", "lines", "--partitions", 1)
        # No source writes this topic: ours use transactions, and their markers would shift the sink's offsets.
        self.cluster.produce("lines", [(None, '{"schema":null,"payload":1}')] * 3)
        self.append()
        self.worker = start(self.cluster)

    def append(self):
        with (self.folder / "in").open("a") as file:
            file.writelines(f"{self.lines + line}\n" for line in range(3))
        self.lines += 3

    def send(self, method, path, body=""):
        """The status, the Location header and the JSON of the response."""
        body = body.replace("$DIR", str(self.folder)).replace("$SOURCE", SOURCE).replace("$SINK", SINK)

        def attempt():
            response = requests.request(method, self.worker.url + path, data=body.encode(), headers={"Content-Type": "application/json"}, timeout=120)
            return [] if response.status_code in (409, 500) and re.search("rebalance|momentarily", response.text) else [response]

        [response] = wait("the end of a rebalance", attempt)
        text = response.text.replace(str(self.folder), "$DIR")
        return response.status_code, unquote(response.headers.get("Location", "")).removeprefix(self.worker.url), json.loads(text or "null")


def comparable(value, ignored):
    if isinstance(value, (list, tuple)):
        return sorted((comparable(item, ignored) for item in value), key=repr)
    if isinstance(value, dict):
        if "error_count" in value:  # the option tables differ, so keep only the options with errors
            failed = [option["value"] for option in value["configs"] if option["value"] and option["value"]["errors"]]
            errors = [{"name": option["name"], "errors": option["errors"], "fields": list(option)} for option in failed]
            value = {**value, "groups": None, "configs": errors, "definition": list(value["configs"][0]["definition"])}
        return {key: type(item).__name__ if key in ignored else comparable(item, ignored) for key, item in sorted(value.items())}
    return value


def compare_responses(sites):
    lines = [line for line in Path(__file__).with_name("rest.txt").read_text().splitlines() if line and not line.startswith("#")]
    differences = 0
    for line in lines:
        if line.endswith(" INVALID"):
            assert [site.send(*line.removesuffix(" INVALID").split(" ", 2))[0] for site in sites] == [500, 400], line
            continue
        request, until, ignored = re.fullmatch(r"(.*?)(?: UNTIL (.*?))?(?: IGNORE (.*))?", line).groups("")
        request = request.split(" ", 2)
        for site in sites if until else []:
            wait(f"{line} at {site.folder.name}", lambda: re.search(until, json.dumps(site.send(*request), sort_keys=True)), seconds=60)
        # Both apply changes in the background, so a read may differ for a moment.
        for _ in range(20 if request[0] == "GET" else 1):
            apache, ours = (comparable(site.send(*request), VARYING.union(ignored.split())) for site in sites)
            if apache == ours:
                break
            time.sleep(0.2)
        else:
            differences += 1
            print(f"{line}\n  Apache:   {apache}\n  Mainstem: {ours}")
    check(f"{len(lines)} requests get the expected responses", differences, 0)


def compare_lists(sites):
    """The two have different plugins, options and loggers. Each entry must have the same fields."""
    for path in ("/connector-plugins", "/connector-plugins?connectorsOnly=false", f"/connector-plugins/{SINK}/config", "/connector-plugins/JsonConverter/config"):
        apache, ours = ({field for entry in site.worker.call("GET", path) for field in entry} for site in sites)
        check(f"fields of {path}", ours, apache)
    apache, ours = ({(plugin["class"], plugin["type"]) for plugin in site.worker.call("GET", "/connector-plugins?connectorsOnly=false")} for site in sites)
    check("every plugin of Apache's exists", apache - ours, set())
    apache, ours = (list(site.worker.call("GET", "/admin/loggers")["example"]) for site in sites)
    check("fields of /admin/loggers", ours, apache)


def use_client(site):
    client, worker = KafkaConnect(site.worker.url), site.worker
    config = {"name": "py", "connector.class": SINK, "topics": "lines", "file": str(site.folder / "py")}
    assert client.get_cluster_info()["kafka_cluster_id"]
    assert SINK in [plugin["class"] for plugin in client.list_connector_plugins()]
    assert client.validate_connector_config(SINK, config)["error_count"] == 0
    assert client.create_connector({"name": "py", "config": config})["type"] == "sink"
    config["errors.log.enable"] = "true"
    assert client.update_connector("py", config)["config"] == client.get_connector("py")["config"] == client.get_connector_config("py") == config
    wait("the topic in use", lambda: client.list_connector_topics("py") == {"py": {"topics": ["lines"]}})
    client.reset_connector_topics("py")
    for change, state in ((client.pause_connector, "PAUSED"), (client.stop_connector, "STOPPED"), (client.resume_connector, "RUNNING")):
        change("py")
        wait(state, lambda: "py" in client.list_connectors(expand="status", state=state))
    client.restart_connector("py", include_tasks=True)
    client.restart_connector_task("py", 0)
    wait("the restart", lambda: client.get_connector_task_status("py", 0)["state"] == "RUNNING")
    assert len(client.list_connector_tasks("py")) == len(client.get_connector_status("py")["tasks"]) == 1
    client.delete_all_connectors()
    check("kafka-connect-py manages a connector", worker.call("GET", "/connectors"), [])


def swap(sites):
    def copied(site):
        output = site.folder / "copy"
        lines = output.read_text().split() if output.exists() else []
        return str(site.lines - 1) in lines and lines

    def states(site):
        return {name: found["status"]["connector"]["state"] for name, found in site.worker.call("GET", "/connectors?expand=status").items()}

    expected = {"reader": "RUNNING", "writer": "RUNNING", "paused": "PAUSED", "stopped": "STOPPED"}
    for site in sites:
        site.cluster.run("topic", "create", "moved", "--partitions", 1)
        for name, state in expected.items():
            config = {"connector.class": SOURCE, "topic": "moved", "file": "$DIR/in"} if name == "reader" else {"connector.class": SINK, "topics": "moved", "file": "$DIR/copy"}
            assert site.send("POST", "/connectors", json.dumps({"name": name, "config": config, "initial_state": state}))[0] == 201
        wait("the first lines", lambda: copied(site))
    for _ in range(2):
        for site in sites:
            site.worker.kill(signal.SIGTERM)
            site.append()
            site.worker = (start_apache if isinstance(site.worker, Worker) else Worker)(site.cluster)
            if isinstance(site.worker, Worker):
                site.worker.call("PUT", "/connectors/reader/resume")  # the first write takes the topics over
            lines = wait("the next lines", lambda: copied(site))
            wait("the former states", lambda: states(site) == expected)
            check(f"{type(site.worker).__name__} continues the connectors that {site.folder.name} created", lines, list(map(str, range(site.lines))))


sites = [Site("apache", start_apache), Site("mainstem", Worker)]
compare_responses(sites)
compare_lists(sites)
use_client(sites[1])
swap(sites)
