"""Kills the nodes of a cluster under a consumer group and a share group. `cargo xtask interop groups` runs it: see ../README.md.

Usage: check.py CLASS_PATH DIR ADDRESS...  It prints KILL, STOP or START with node ids, and reads a line when that is done.
"""
import json
import subprocess
import sys
import threading
import time
from collections import Counter
from contextlib import ExitStack
from pathlib import Path

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    KafkaException,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewTopic,
)

CLASS_PATH, DIR, ADDRESSES = sys.argv[1], Path(sys.argv[2]), sys.argv[3:]
BOOTSTRAP, NODES, PARTITIONS = ",".join(ADDRESSES), (1, 2, 3), range(6)
CLIENT = {"bootstrap.servers": BOOTSTRAP, "log_level": 0, "reconnect.backoff.max.ms": 500}
JAVA = ["java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", CLASS_PATH]
# Seconds for anything that must happen. It isn't a measure of speed.
PATIENCE = 120
# What the share consumers do with a record, by its offset.
ACKNOWLEDGEMENTS = ["accept"] * 9 + ["reject"]


def ask(verb, *nodes):
    print(verb, *nodes, flush=True)
    if not sys.stdin.readline():
        sys.exit("the launcher has gone")


def wait(what, missing):
    """Waits until `missing` returns nothing."""
    end = time.monotonic() + PATIENCE
    while found := missing():
        assert time.monotonic() < end, f"waited {PATIENCE} s for {what}: {str(found)[:1000]}"
        time.sleep(0.5)


def out_of_sync():
    try:
        for address in ADDRESSES:
            metadata = AdminClient({**CLIENT, "bootstrap.servers": address}).list_topics(timeout=5)
            sizes = {len(partition.isrs) for topic in metadata.topics.values() for partition in topic.partitions.values()}
            if sizes | {len(metadata.brokers)} != {len(NODES)}:
                return address
    except KafkaException as error:
        return error
    return None


def tool(name, *arguments):
    return [*JAVA, f"org.apache.kafka.tools.{name}", "--bootstrap-server", BOOTSTRAP, *arguments]


class Load:
    """A producer, and two members of a group. The topic has the group's name. A place is a partition and an offset."""

    def __init__(self, name, stack):
        self.name, self.stack, self.admin = name, stack, AdminClient(CLIENT)
        self.sent, self.errors, self.events, self.members = {}, [], [], []
        self.ending, self.producer = threading.Event(), threading.Thread(target=self.produce, daemon=True)
        self.create(name, {})

    def create(self, topic, config):
        self.admin.create_topics([NewTopic(topic, len(PARTITIONS), config=config)])[topic].result()

    def produce(self):
        def note(error, record):
            if error:
                self.errors.append(error)
            else:
                self.sent[record.partition(), record.offset()] = record.value().decode()

        producer, number = Producer({**CLIENT, "enable.idempotence": True, "linger.ms": 100}), 0
        while not self.ending.wait(0.01):
            producer.produce(self.name, str(number), partition=number % len(PARTITIONS), on_delivery=note)
            producer.poll(0)
            number += 1
        producer.flush()

    def join(self, program, *options):
        number = len(self.members)
        command = tool(program, "--topic", self.name, "--group-id", self.name, "--verbose", *options)
        with open(DIR / f"{self.name}-{number}.stderr", "w") as log:
            member = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=log, text=True)
        self.stack.callback(member.kill)
        self.members.append(member)
        threading.Thread(target=self.listen, args=[number], daemon=True).start()

    def listen(self, number):
        with open(DIR / f"{self.name}-{number}.history", "w", buffering=1) as file:
            for line in self.members[number].stdout:
                file.write(line)
                self.events.append({**json.loads(line), "member": number})

    def named(self, *names):
        """The events with these names, in the order of time. Failed commits and acknowledgements are left out."""
        found = [event for event in self.events.copy() if event["name"] in names and event.get("success", True)]
        return sorted(found, key=lambda event: event["timestamp"])

    def progress(self, when):
        """Waits until the group has confirmed a new record of every partition, and each member has confirmed one."""
        began, ends = time.monotonic(), dict(sorted(self.sent.copy()))

        def missing():
            assert all(member.poll() is None for member in self.members), "a member has exited"
            new = [(event["member"], partition) for event, partition, offset in self.confirmed() if offset > ends.get(partition, 0) + 10]
            members, partitions = ({pair[index] for pair in new} for index in (0, 1))
            return (len(members), len(partitions)) != (len(self.members), len(PARTITIONS)) and f"only {members=} and {partitions=}"

        wait(f"progress of {self.name} {when}", missing)
        print(f"{self.name}: progress {when} took {time.monotonic() - began:.1f} s", flush=True)

    def run(self):
        self.producer.start()
        self.progress("at the start")
        # Each node dies once, so every leader and every coordinator does.
        for verb, node in [*(("KILL", node) for node in NODES), ("STOP", 1)]:
            ask(verb, node)
            self.progress(f"after {verb} {node}")
            ask("START", node)
            wait("all replicas to be in sync", out_of_sync)
        ask("KILL", *NODES)
        ask("START", *NODES)
        self.progress("after all nodes were killed")
        # The other member must take over.
        self.leave()
        self.progress("after a member has left")
        self.ending.set()
        self.producer.join()
        assert not self.errors, self.errors[0]
        wait("a lag of 0", self.lag)
        self.leave()
        deliveries = self.named("record_data")
        read = {((event["partition"], event["offset"]), event["value"]) for event in deliveries}
        assert read == self.sent.items(), f"lost or invented: {sorted(read ^ self.sent.items())[:20]}"
        print(f"{self.name}: all {len(read)} records arrived, in {len(deliveries)} deliveries", flush=True)
        self.judge(deliveries)

    def leave(self):
        member = self.members.pop()
        member.terminate()
        member.wait(PATIENCE)

    def lag(self):
        command = tool(f"consumer.group.{self.command}", "--describe", "--group", self.name)
        output = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False).stdout
        header, *rows = [line.split() for line in output.splitlines() if line.startswith(("GROUP", self.name))] or [[]]
        return [row[header.index("LAG")] for row in rows] != ["0"] * len(PARTITIONS) and (output or "no output")


class Consumers(Load):
    command = "ConsumerGroupCommand"

    def __init__(self, stack):
        super().__init__("consumers", stack)
        for _ in range(2):
            self.join("VerifiableConsumer", "--group-protocol", "consumer")

    def confirmed(self):
        return [(event, one["partition"], one["offset"] - 1) for event in self.named("offsets_committed") for one in event["offsets"]]

    def judge(self, deliveries):
        for partition in PARTITIONS:
            # No member crashes, so even a repetition is wrong: it means that a coordinator has lost a member or a commit.
            offsets = [event["offset"] for event in deliveries if event["partition"] == partition]
            assert offsets == list(range(len(offsets))), f"partition {partition} wasn't read once and in order"
        owners = {}
        for event in self.named("partitions_assigned", "partitions_revoked"):
            for one in event["partitions"]:
                assert owners.setdefault(one["partition"], event["member"]) == event["member"], f"a partition has two owners: {event}"
                if event["name"] == "partitions_revoked":
                    del owners[one["partition"]]


class Queue(Load):
    command = "ShareGroupCommand"

    def __init__(self, stack):
        super().__init__("queue", stack)
        self.create("dlq.queue", {"errors.deadletterqueue.group.enable": "true"})
        config = {"share.auto.offset.reset": "earliest", "share.record.lock.duration.ms": "15000", "share.delivery.count.limit": "10",
                  "errors.deadletterqueue.topic.name": "dlq.queue", "errors.deadletterqueue.copy.record.enable": "true"}
        entries = [ConfigEntry(*pair, incremental_operation=AlterConfigOpType.SET) for pair in config.items()]
        group = ConfigResource("group", self.name, incremental_configs=entries)
        self.admin.incremental_alter_configs([group])[group].result()
        for mode in ("sync", "async"):
            self.join("VerifiableShareConsumer", "--acknowledgement-mode", mode, "--ack-pattern", ",".join(ACKNOWLEDGEMENTS))

    def confirmed(self):
        events = self.named("offsets_acknowledged")
        return [(event, one["partition"], offset) for event in events for one in event["partitions"] for offset in one["offsets"]]

    def judge(self, deliveries):
        acknowledged = {}
        for event, partition, offset in self.confirmed():
            assert (partition, offset) not in acknowledged, f"acknowledged twice: {event}"
            acknowledged[partition, offset] = event["timestamp"]
        for event in deliveries:
            at = acknowledged.get((event["partition"], event["offset"]), event["timestamp"])
            assert event["timestamp"] <= at, f"delivered after its acknowledgement: {event}"
        rejected = {value for (_, offset), value in self.sent.items() if ACKNOWLEDGEMENTS[offset % len(ACKNOWLEDGEMENTS)] == "reject"}
        reader, letters = Consumer({**CLIENT, "group.id": "judge", "enable.auto.commit": False}), Counter()
        reader.assign([TopicPartition("dlq.queue", partition, OFFSET_BEGINNING) for partition in PARTITIONS])

        def difference():
            letters.update(record.value().decode() for record in reader.consume(100_000, 1) if not record.error())
            return rejected ^ letters.keys()

        wait("a dead letter for each rejected record, and for no other", difference)
        print(f"{self.name}: {letters.total()} dead letters for {len(rejected)} rejected records", flush=True)


for kind in (Queue, Consumers):
    wait("three nodes", out_of_sync)
    with ExitStack() as processes:
        kind(processes).run()
