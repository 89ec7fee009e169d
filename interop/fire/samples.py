"""Topics of one partition whose content is known, and a check that every replica serves it.

    samples.py KIND TOPIC ADDRESS...  writes one with replicas at these addresses. The first is the victim. It prints `ready` when the fault may strike
    samples.py flip TOPIC DIR BYTE    damages this byte of the third batch in a data directory
    samples.py check TOPIC            reads it from each replica, and deletes it
"""

import hashlib
import json
import os
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    KafkaError,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewTopic,
    ResourceType,
)
from steady import TIMEOUT, partitions, settings

# Several times what compaction and retention need to drop a record, with the properties below.
ABSENCE = 15
QUICK = {"internal.segment.bytes": "1024", "segment.ms": "500"}
COMPACTED = {**QUICK, "cleanup.policy": "compact", "delete.retention.ms": "1000", "min.cleanable.dirty.ratio": "0.01"}
# A roll ends a tail, and also a response to a Fetch.
ONE_SEGMENT = {"segment.bytes": str(1 << 30)}


def digest(value: bytes) -> str:
    return hashlib.sha256(value).hexdigest()[:8]


def wait(find_problem: Callable[[], str | None]) -> None:
    deadline = time.monotonic() + TIMEOUT
    while problem := find_problem():
        if time.monotonic() > deadline:
            sys.exit(problem)
        time.sleep(0.5)


def partition_of(admin: AdminClient, topic: str) -> Any:
    return admin.list_topics(topic, TIMEOUT).topics[topic].partitions[partitions(admin, topic)[0]]


class Sample:
    def __init__(self, topic: str, addresses: list[str]) -> None:
        self.topic, self.addresses = topic, addresses
        self.admin = AdminClient(settings())
        self.expected: dict[str, str] = {}
        self.errors: list[Any] = []

    def ids(self) -> dict[str | None, int]:
        return {it.host: it.id for it in self.admin.list_topics(timeout=TIMEOUT).brokers.values()}

    def create(self, properties: dict[str, str], client: dict[str, Any] | None = None) -> None:
        wait(lambda: None if set(self.addresses) <= set(self.ids()) else "a node hasn't returned")
        ids = self.ids()
        self.replicas = [ids[it] for it in self.addresses]
        new = NewTopic(self.topic, 1, replica_assignment=[self.replicas], config=properties)
        self.admin.create_topics([new])[self.topic].result(TIMEOUT)
        self.producer = Producer({**settings(), "enable.idempotence": True, "topic.metadata.refresh.interval.ms": 1000, **(client or {})})

    def send(self, key: str, value: bytes | None) -> None:
        self.producer.produce(self.topic, value, key, partition=0, on_delivery=lambda error, _: self.errors.append(error))
        if value is None:
            del self.expected[key]
        else:
            self.expected[key] = digest(value)

    def write(self, key: str, value: bytes | None) -> None:
        """Sends a batch of one record, and waits for it."""
        self.send(key, value)
        self.producer.flush()

    def commit(self, key: str, value: bytes | None) -> None:
        self.producer.begin_transaction()
        self.write(key, value)
        self.producer.commit_transaction(TIMEOUT)

    def await_absence(self) -> None:
        print("ready", flush=True)
        wait(lambda: "the victim is still in sync" if self.replicas[0] in partition_of(self.admin, self.topic).isrs else None)

    def pass_time(self, write: Callable[[str, bytes], None]) -> None:
        """Keeps segments rolling."""
        end = time.monotonic() + ABSENCE
        while time.monotonic() < end:
            write("filler", os.urandom(100))
            time.sleep(0.2)


def large(sample: Sample) -> None:
    """Batches that bypass the journal, so a replica has no second copy of them."""
    sample.create({"min.insync.replicas": str(len(sample.addresses) - 1), **ONE_SEGMENT})
    for number in range(20):
        sample.write(str(number), os.urandom(70_000))


def busy(sample: Sample) -> None:
    """2 MB a second, which gives the log a tail. The fault strikes meanwhile."""
    sample.create(ONE_SEGMENT)
    sample.write("first", b"")
    for number in range(200):
        sample.send(str(number), os.urandom(40_000))
        time.sleep(0.02)
        if number == 100:
            print("ready", flush=True)


def backlog(sample: Sample) -> None:
    """More than a narrow link carries in ten seconds."""
    sample.create(ONE_SEGMENT)
    sample.write("first", b"")
    sample.await_absence()
    for number in range(120):
        sample.send(str(number), bytes(100_000))


def compacted(sample: Sample) -> None:
    """The victim has a key and an open transaction. It misses the tombstone and the abort, and then a commit of the same producer."""
    sample.create(COMPACTED, {"transactional.id": sample.topic})
    sample.producer.init_transactions(TIMEOUT)
    sample.commit("kept", b"kept")
    sample.commit("deleted", b"deleted")
    sample.producer.begin_transaction()
    sample.write("aborted", b"aborted")
    sample.await_absence()
    sample.producer.abort_transaction(TIMEOUT)
    del sample.expected["aborted"]
    sample.commit("deleted", None)
    sample.pass_time(sample.commit)


def expiring(sample: Sample) -> None:
    """All that the victim has expires while it is away."""
    sample.create({**QUICK, "retention.ms": "2000"})
    sample.write("expired", b"expired")
    del sample.expected["expired"]
    sample.await_absence()
    sample.pass_time(sample.write)
    forever = ConfigEntry("retention.ms", "-1", incremental_operation=AlterConfigOpType.SET)
    resource = ConfigResource(ResourceType.TOPIC, sample.topic, incremental_configs=[forever])
    sample.admin.incremental_alter_configs([resource])[resource].result(TIMEOUT)
    sample.write("filler", b"last")


def young(sample: Sample) -> None:
    """Records that look expired by a clock that is two hours ahead."""
    sample.create({"retention.ms": "3600000"})
    for number in range(20):
        sample.write(str(number), os.urandom(20_000))


def flip(topic: str, data: str, byte: str) -> None:
    with min(Path(data, f"{topic}-0").glob("*.log")).open("r+b", buffering=0) as segment:
        content, at = segment.read(), 0
        for _ in range(2):
            at += 12 + int.from_bytes(content[at + 8 : at + 12], "big")
        at += int(byte)
        os.pwrite(segment.fileno(), bytes([content[at] ^ 0x10]), at)
        os.fsync(segment.fileno())


def difference(topic: str, node: Any, expected: dict[str, str]) -> str | None:
    """Reads the last value of each key from one replica. Each node is a rack, and the statistics show which one has served."""
    statistics: list[str] = []
    own = {"group.id": topic, "client.rack": node.rack, "enable.auto.commit": False, "enable.partition.eof": True, "check.crcs": True}
    consumer = Consumer({**settings(), **own, "statistics.interval.ms": 100, "stats_cb": statistics.append})
    try:
        consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
        found, sizes = {}, {}
        while (record := consumer.poll(20)) is not None and not record.error():
            key, value = (record.key() or b"").decode(errors="replace"), record.value()
            found[key], sizes[key] = None if value is None else digest(value), len(value or b"")
        error = record.error() if record is not None else None
        if error is None or error.code() != KafkaError._PARTITION_EOF:
            return f"the read ends after {len(found)} of {len(expected)} keys: {error or 'no response'}"
        wrong = sorted(key for key in found.keys() | expected.keys() if found.get(key) != expected.get(key))
        if back := [key for key in wrong if key not in expected]:
            # No reader may ever see these, so a later repair is no excuse.
            sys.exit(f"node {node.id} serves records that were gone: {back}")
        if wrong:
            return f"{len(wrong)} of {len(expected)} keys are lost or changed"
        statistics.clear()
        while not statistics:
            consumer.poll(0.1)
        last = json.loads(statistics[-1])
        if (source := last["topics"][topic]["partitions"]["0"]["broker"]) != node.id:
            return f"node {source} has served the read instead"
        # The leader serves what lies before a follower's log start, and only then sends the consumer there.
        received, needed = sum(it["rxbytes"] for it in last["brokers"].values() if it["nodeid"] == node.id), sum(sizes.values())
        return None if received >= needed else f"it has served only {received} of {needed} bytes"
    finally:
        consumer.close()


def check(topic: str) -> None:
    """Waits for each replica, because the scrub needs time to find damage."""
    admin = AdminClient(settings())
    expected = json.loads(Path(f"{topic}.json").read_text())

    def find_problem() -> str | None:
        nodes = {it.id: it for it in admin.describe_cluster().result(TIMEOUT).nodes}
        replicas = partition_of(admin, topic).replicas
        found = {it: difference(topic, nodes[it], expected) if it in nodes else "it is fenced" for it in replicas}
        return "; ".join(f"node {node}: {problem}" for node, problem in found.items() if problem)

    wait(find_problem)
    admin.delete_topics([topic])[topic].result(TIMEOUT)


def main() -> None:
    command, topic, *rest = sys.argv[1:]
    if command == "flip":
        flip(topic, *rest)
    elif command == "check":
        check(topic)
    else:
        sample = Sample(topic, rest)
        {it.__name__: it for it in (large, busy, backlog, compacted, expiring, young)}[command](sample)
        sample.producer.flush()
        if any(sample.errors):
            sys.exit(f"records weren't written: {set(map(str, sample.errors))}")
        Path(f"{topic}.json").write_text(json.dumps(sample.expected))


if __name__ == "__main__":
    main()
