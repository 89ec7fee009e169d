"""The plain loads from kafka-python, aiokafka and kcat. history.py describes what they print. Usage: plain.py CLIENT [PROPERTY...] BOOTSTRAP

The properties are for kcat's producers.
"""
import asyncio
import itertools
import re
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from subprocess import PIPE, STDOUT, Popen
from typing import Any

import aiokafka
import kafka
from history import PARTITIONS
from load import draining, note, run

CLIENT, *PROPERTIES, BOOTSTRAP = sys.argv[1:]
TOPIC, GROUP, PACE = f"{CLIENT}-plain", f"{CLIENT}-readers", 0.02
PRODUCER: dict[str, Any] = {"bootstrap_servers": BOOTSTRAP, "enable_idempotence": True, "acks": "all"}
MEMBER: dict[str, Any] = {"bootstrap_servers": BOOTSTRAP, "group_id": GROUP, "auto_offset_reset": "earliest", "session_timeout_ms": 10_000}


def numbers() -> Iterator[int]:
    return itertools.takewhile(lambda _: not draining.is_set(), itertools.count())


def acked(number: int, stored: Any) -> None:
    note("acked", stored.partition, stored.offset, number)


def read(record: Any) -> None:
    note("read", "a", TOPIC, record.partition, record.offset, record.value.decode())


class Listener(kafka.ConsumerRebalanceListener, aiokafka.ConsumerRebalanceListener):
    def on_partitions_assigned(self, assigned: object) -> None:
        note("assigned", "a")

    def on_partitions_revoked(self, revoked: object) -> None:
        pass


def produce_kafka_python() -> None:
    producer = kafka.KafkaProducer(**PRODUCER)
    for number in numbers():
        delivery = producer.send(TOPIC, b"%d" % number, partition=number % PARTITIONS)
        delivery.add_callback(acked, number).add_errback(note, "failed")
        time.sleep(PACE)
    producer.flush()
    note("sent", number + 1)


def read_kafka_python() -> None:
    member = kafka.KafkaConsumer(**MEMBER)
    member.subscribe([TOPIC], listener=Listener())
    while True:
        try:
            read(next(member))
        except kafka.errors.KafkaConnectionError as error:
            # The client doesn't retry a refused connection for metadata while it looks for its coordinator.
            note("error", "a", repr(error))


async def produce_aiokafka() -> None:
    async def settle(number: int, delivery: asyncio.Future) -> None:
        acked(number, await delivery)

    async with aiokafka.AIOKafkaProducer(**PRODUCER) as producer, asyncio.TaskGroup() as in_flight:
        for number in numbers():
            in_flight.create_task(settle(number, await producer.send(TOPIC, b"%d" % number, partition=number % PARTITIONS)))
            await asyncio.sleep(PACE)
    note("sent", number + 1)


async def read_aiokafka() -> None:
    async with aiokafka.AIOKafkaConsumer(**MEMBER) as member:
        member.subscribe([TOPIC], listener=Listener())
        async for record in member:
            read(record)


def kcat(*arguments: str) -> Any:
    """Starts a kcat that ends with this thread. Without -E, it would exit when all nodes are down."""
    command = ["setpriv", "--pdeathsig", "KILL", "kcat", "-E", "-b", BOOTSTRAP, "-X", "reconnect.backoff.max.ms=500", *arguments]
    return Popen(command, stdin=PIPE, stdout=PIPE, stderr=STDOUT, text=True)


def produce_kcat() -> None:
    def listen(partition: int) -> None:
        # A report doesn't name its record, but those of a partition come in order.
        pending = itertools.count(partition, PARTITIONS)
        for line in producers[partition].stdout:
            if found := re.search(r"delivered to partition \d+ \(offset (-?\d+)", line):
                note("acked", partition, found[1], next(pending))
            elif "Delivery failed" in line:
                note("failed", line.strip())
            else:
                # The load's log then says why a producer has ended.
                print(line, end="", file=sys.stderr, flush=True)

    properties = [f"-X{it}" for it in ["enable.idempotence=true", *PROPERTIES]]
    producers = [kcat("-P", "-vv", "-K:", "-t", TOPIC, "-p", str(it), *properties) for it in range(PARTITIONS)]
    listeners = ThreadPoolExecutor(PARTITIONS).map(listen, range(PARTITIONS))
    for number in numbers():
        # kcat reads its input in blocks of 1 KiB, so a long key makes it send at once.
        print("k" * 1024, number, sep=":", file=producers[number % PARTITIONS].stdin, flush=True)
        time.sleep(PACE)
    for producer in producers:
        producer.stdin.close()
    list(listeners)
    note("sent", number + 1)


def read_kcat() -> None:
    member = kcat("-G", GROUP, "-u", "-X", "auto.offset.reset=earliest", "-X", "session.timeout.ms=10000", "-X", "log_level=0", "-f", "read a %t %p %o %s\n", TOPIC)
    for line in member.stdout:
        if line.startswith("read "):
            note(line.strip())
        elif "assigned:" in line:
            note("assigned", "a")
    note("failed", "kcat ended with", member.wait())


match CLIENT:
    case "kafka-python":
        run(produce_kafka_python, read_kafka_python)
    case "aiokafka":
        run(partial(asyncio.run, produce_aiokafka()), partial(asyncio.run, read_aiokafka()))
    case "kcat":
        run(produce_kcat, read_kcat)
