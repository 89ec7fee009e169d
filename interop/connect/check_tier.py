"""Apache's tools on a tiered topic, beside Apache Kafka with its `LocalTieredStorage`. Then Kafka serves a restored and recalled directory."""

import signal
import subprocess
import time

import kafka
from backups import Node, local_bytes
from confluent_kafka import Producer
from harness import (
    DIR,
    JAVA,
    KAFKA_CLASS_PATH,
    Clients,
    Server,
    check,
    free_port,
    jars,
    wait,
)

FIRST_MS = int(time.time() - 3600) * 1000
TIERING = {
    "remote.log.storage.system.enable": "true",
    "remote.log.storage.manager.class.name": "org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
    "remote.log.storage.manager.class.path": jars("org.apache.kafka:kafka-storage:4.4.0:test-fixtures") / "kafka-storage-4.4.0-test-fixtures.jar",
    "remote.log.metadata.manager.listener.name": "PLAINTEXT",
    "remote.log.manager.task.interval.ms": 300,
    "rlmm.config.remote.log.metadata.topic.replication.factor": 1,
    "rlmm.config.remote.log.metadata.topic.min.isr": 1,
    "rlmm.config.remote.log.metadata.topic.num.partitions": 1,
    "rsm.config.dir": DIR / "remote",
    "log.initial.task.delay.ms": 100,
    "log.retention.check.interval.ms": 200,
    "transaction.state.log.num.partitions": 1,
}
# Each change, with the words of Apache Kafka's refusal and of ours.
REFUSALS = {
    "remote.storage.enable=false": ("invalid to disable remote storage without deleting remote data", "deletes the records that are only in the bucket"),
    "cleanup.policy=compact": ("cleanup.policy=delete", "A compacted or internal topic can't be tiered"),
    "retention.ms=500": ("Value must not be more than retention.ms", "local.retention.ms=1000 keeps more than retention.ms=500"),
    "remote.log.copy.disable=true": ("must be set to the identical value", "local.retention.ms must be -2, or equal to retention.ms"),
}
APACHE = [*JAVA, "-cp", KAFKA_CLASS_PATH]


class Kafka(Server, Clients):
    def __init__(self, data, more):
        port, controller, file = free_port(), f"127.0.0.1:{free_port()}", data.with_suffix(".properties")
        self.data, self.bootstrap = data, f"127.0.0.1:{port}"
        properties = {"node.id": 1, "process.roles": "broker,controller", "log.dirs": data, "controller.quorum.voters": f"1@{controller}"}
        properties |= {"listeners": f"PLAINTEXT://{self.bootstrap},CONTROLLER://{controller}", "controller.listener.names": "CONTROLLER"}
        properties |= dict.fromkeys(["offsets.topic.replication.factor", "transaction.state.log.replication.factor", "transaction.state.log.min.isr"], 1)
        file.write_text("".join(f"{name}={value}\n" for name, value in (properties | more).items()))
        if not data.exists():
            subprocess.run([*APACHE, "kafka.tools.StorageTool", "format", "-t", "tiered", "-c", file], check=True, capture_output=True)
        super().__init__("kafka", [*APACHE, "kafka.Kafka", file], port)


def tool(system, line):
    name, *arguments = line.split()
    command = [*APACHE, f"org.apache.kafka.tools.{name}", "--bootstrap-server", system.bootstrap, *arguments]
    return subprocess.run(command, capture_output=True, text=True, check=True, timeout=120).stdout


def keys(system, count):
    """What Java's consumer reads."""
    options = "--partition 0 --offset earliest --isolation-level read_committed --formatter-property print.key=true --formatter-property print.value=false"
    return tool(system, f"consumer.ConsoleConsumer --topic history {options} --max-messages {count}").split()


def transcript(system):
    tool(system, "TopicCommand --create --topic history --config remote.storage.enable=true --config local.retention.ms=1000 --config segment.bytes=1048576")
    producer = Producer({"bootstrap.servers": system.bootstrap, "transactional.id": "history", "log_level": 0})
    producer.init_transactions()
    for transaction in range(5):
        producer.begin_transaction()
        for number in range(transaction * 20, transaction * 20 + 20):
            producer.produce("history", bytes(100_000), str(number), timestamp=FIRST_MS + number)
        producer.flush()
        (producer.abort_transaction if transaction % 2 else producer.commit_transaction)()
    wait("local retention", lambda: len(system.read("history")) == 60 and local_bytes(system.data, "history") == 0, pause=1)
    # With Apache Kafka, the tool prints nothing for `max-timestamp` and `earliest-pending-upload` here.
    times = ["earliest", "latest", "earliest-local", "latest-tiered", FIRST_MS + 15]
    seen = {f"the offset for {it}": tool(system, f"GetOffsetShell --topic history --time {it}") for it in times}
    seen["what librdkafka reads"] = [(it.offset(), it.key()) for it in system.read("history")]
    (DIR / "delete.json").write_text('{"partitions": [{"topic": "history", "partition": 0, "offset": 25}], "version": 1}')
    seen["a deletion"] = tool(system, f"DeleteRecordsCommand --offset-json-file {DIR}/delete.json")
    seen["what Java reads then"] = keys(system, 40)
    for change, (apache, own) in REFUSALS.items():
        error = system.refusal("topic", "alter", "history", "-o", change)
        check(f"{type(system).__name__} refuses {change}", (apache if isinstance(system, Kafka) else own) in error or error)
    return seen


url = f"file://{DIR}/bucket"
theirs, ours = Kafka(DIR / "kafka", TIERING), Node(DIR / "old", "--bucket", url, "-oremote.log.manager.task.interval.ms=300")
expected, found = transcript(theirs), transcript(ours)
for what in expected:
    check(f"{what} is as in Apache Kafka", found[what], expected[what])
ours.run("backup", "--wait")
theirs.kill()
ours.kill()

ours.run("storage", "restore", url, "--data-dir", DIR / "new")
ours, wanted = Node(DIR / "new", "--bucket", url), [*expected["what Java reads then"], "new"]
ours.produce("history", [("new", "after the seal")])
check("Java reads across the seal", keys(ours, 41), wanted)
plain = kafka.KafkaConsumer("history", bootstrap_servers=ours.bootstrap, auto_offset_reset="earliest", consumer_timeout_ms=60_000)
check("and so does kafka-python", next(it.key for it in plain if it.offset > 105), b"new")
plain.close()
ours.kill(signal.SIGTERM)
ours.run("storage", "recall", "--data-dir", ours.data)
check("Apache Kafka serves the recalled directory", keys(Kafka(ours.data, {}), 41), wanted)
