"""A producer and a consumer of librdkafka on their default settings. Usage: steady.py run|pad|elect TOPIC

`run` prints a line for each record that it has written or read: `wrote|read PARTITION FROM TO LEADER_EPOCH`. The client has waited between
the two Unix times.
"""

import sys
import threading
import time
from collections import defaultdict
from functools import partial
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, ElectionType, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

INTERVAL = 0.1
TIMEOUT = 60
PADDING_BYTES = 4_000_000


def settings() -> dict[str, Any]:
    """The addresses and the login, which `cargo xtask fire` has written into the working directory."""
    return dict(line.split("=", 1) for line in Path("client.properties").read_text().splitlines())


def partitions(client: Any, topic: str) -> list[int]:
    while not (found := client.list_topics(topic, TIMEOUT).topics[topic].partitions):
        time.sleep(INTERVAL)
    return list(found)


def report(verb: str, partition: int, since: float, epoch: int) -> float:
    now = time.time()
    sys.stdout.write(f"{verb} {partition} {since:.3f} {now:.3f} {epoch}\n")
    return now


def consume(topic: str) -> None:
    consumer = Consumer({**settings(), "group.id": topic})
    consumer.subscribe([topic])
    last: dict[int, float] = defaultdict(time.time)
    while True:
        record: Any = consumer.poll(1)
        if record is not None and not record.error():
            last[record.partition()] = report("read", record.partition(), last[record.partition()], record.leader_epoch())


def run(topic: str) -> None:
    producer = Producer(settings())
    last = dict.fromkeys(partitions(producer, topic), time.time())
    threading.Thread(target=consume, args=[topic], daemon=True).start()

    def delivered(sent: float, error: Any, record: Any) -> None:
        if error:
            print(error, file=sys.stderr)
        else:
            # A slow record is a pause, and so is a time in which all records fail.
            last[record.partition()] = report("wrote", record.partition(), min(sent, last[record.partition()]), -1)

    while True:
        sent = time.time()
        for partition in last:
            producer.produce(topic, b"steady", partition=partition, on_delivery=partial(delivered, sent))
        while (left := sent + INTERVAL - time.time()) > 0:
            producer.poll(left)


def pad(topic: str) -> None:
    """Makes each partition slow to copy. Zeros take no memory on the drives."""
    producer = Producer(settings())
    errors: list[Any] = []
    for partition in partitions(producer, topic):
        for _ in range(40):
            producer.produce(topic, bytes(PADDING_BYTES // 40), partition=partition, on_delivery=lambda error, _: errors.append(error))
    if producer.flush(TIMEOUT) or any(errors):
        sys.exit(f"the padding wasn't written: {set(map(str, errors))}")


def elect(topic: str) -> None:
    """Asks for the preferred leaders, so that a fault strikes a node that leads. The cluster may refuse some."""
    admin = AdminClient(settings())
    admin.elect_leaders(ElectionType.PREFERRED, [TopicPartition(topic, it) for it in partitions(admin, topic)]).result(TIMEOUT)


if __name__ == "__main__":
    {"run": run, "pad": pad, "elect": elect}[sys.argv[1]](sys.argv[2])
