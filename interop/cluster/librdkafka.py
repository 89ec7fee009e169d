"""The load from librdkafka (confluent-kafka). history.py describes what it prints. Usage: librdkafka.py BOOTSTRAP"""
import sys
import time
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    KafkaError,
    KafkaException,
    Message,
    Producer,
    TopicPartition,
)
from load import draining, note, run

PLAIN, COPY, PARTITIONS = "librdkafka-plain", "librdkafka-copy", 3
# Short backoffs, so that a gap shows the cluster more than the client.
CLIENT = {"bootstrap.servers": sys.argv[1], "reconnect.backoff.max.ms": 500, "retry.backoff.max.ms": 200, "log_level": 2}


def consumer(group: str) -> Consumer:
    return Consumer({**CLIENT, "group.id": group, "auto.offset.reset": "earliest", "enable.auto.commit": False,
                     "isolation.level": "read_committed", "session.timeout.ms": 10_000, "heartbeat.interval.ms": 1000})


def produce() -> None:
    def delivered(error: object, record: Message) -> None:
        if error:
            note("failed", error)
        else:
            note("acked", record.partition(), record.offset(), record.value().decode())

    producer = Producer({**CLIENT, "enable.idempotence": True, "message.timeout.ms": 0, "compression.type": "lz4"})
    number = 0
    while not draining.is_set():
        producer.produce(PLAIN, str(number), partition=number % PARTITIONS, on_delivery=delivered)
        number += 1
        pause = time.monotonic() + 0.01
        while (left := pause - time.monotonic()) > 0.001:
            producer.poll(left)
    producer.flush()
    note("sent", number)


def patiently(call: Callable[[], object]) -> object:
    """Retries once. The error after that replaces the producer."""
    try:
        return call()
    except KafkaException as error:
        if not error.args[0].retriable():
            raise
        note("error", "retrying", error)
    return call()


def send_offsets(producer: Producer, member: Consumer, offsets: list[TopicPartition]) -> None:
    """Enforces the call's timeout. librdkafka can wait forever if the group's coordinator leaves the metadata (its issues 5456 and 5511)."""
    call = ThreadPoolExecutor(1).submit(producer.send_offsets_to_transaction, offsets, member.consumer_group_metadata(), 15)
    try:
        call.result(20)
    except TimeoutError as error:
        raise KafkaException(KafkaError(KafkaError._TIMED_OUT, "librdkafka ignored the timeout of send_offsets_to_transaction")) from error


def transact(producer: Producer, member: Consumer, records: list[Message], number: int) -> None:
    producer.begin_transaction()
    for record in records:
        producer.produce(COPY, f"{record.value().decode()}@{number}", partition=record.partition())
    following = {record.partition(): record.offset() + 1 for record in records}
    offsets = [TopicPartition(PLAIN, partition, offset) for partition, offset in following.items()]
    patiently(partial(send_offsets, producer, member, offsets))
    if number % 4:
        note("committing", number, len(records))
        patiently(lambda: producer.commit_transaction(15))
        note("committed", number)
        return
    # An abort drops what hasn't been sent, and the log must have aborted records.
    producer.flush(15)
    patiently(lambda: producer.abort_transaction(15))
    note("aborted", number)
    # The copy now depends on the offsets of the transactions: a lost one doubles records, and an aborted one skips them.
    for found in member.committed(member.assignment(), 30):
        if found.error:
            raise KafkaException(found.error)
        member.seek(TopicPartition(PLAIN, found.partition, found.offset if found.offset >= 0 else OFFSET_BEGINNING))


def copy() -> None:
    """Starts anew after any error, as an application would."""
    number = 0
    records: list[Message] = []
    while True:
        member = consumer("librdkafka-copier")
        try:
            producer = Producer({**CLIENT, "transactional.id": "librdkafka-copier"})
            patiently(partial(producer.init_transactions, 15))
            member.subscribe([PLAIN], on_assign=lambda *_: records.clear(), on_revoke=lambda *_: records.clear())
            while True:
                records.clear()
                end = time.monotonic() + 0.1
                while time.monotonic() < end:
                    if (record := member.poll(0.02)) is not None and not record.error():
                        records.append(record)
                if records:
                    number += 1
                    transact(producer, member, records, number)
        except KafkaException as error:
            note("error", "copier", error)
            traceback.print_exc()
            time.sleep(0.1)
        member.close()


def read(name: str) -> None:
    member = consumer("librdkafka-readers")
    member.subscribe([PLAIN, COPY], on_assign=lambda *_: note("assigned", name))
    due = 0.0
    while True:
        if (record := member.poll(0.1)) is None:
            continue
        if record.error():
            note("error", name, record.error())
            continue
        note("read", name, record.topic(), record.partition(), record.offset(), record.value().decode())
        if time.monotonic() > due:
            member.commit(asynchronous=True)
            due = time.monotonic() + 0.5


def mark() -> None:
    member, offset = consumer("librdkafka-marks"), 0
    while True:
        try:
            if offset:
                found, = member.committed([TopicPartition(PLAIN, 0)], 30)
                if found.error:
                    raise KafkaException(found.error)
                note("fetched", found.offset)
            stored, = member.commit(offsets=[TopicPartition(PLAIN, 0, offset + 1)], asynchronous=False)
            if stored.error:
                raise KafkaException(stored.error)
            offset += 1
            note("marked", offset)
        except KafkaException as error:
            note("error", "marks", error)
        time.sleep(0.05)


run(produce, copy, partial(read, "a"), partial(read, "b"), mark)
