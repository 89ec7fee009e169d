"""The parts of librdkafka and kafka-python in check_contracts.py."""

import sys

import confluent_kafka
import kafka


def librdkafka(bootstrap, topic, *batches):
    producer = confluent_kafka.Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True, "linger.ms": 10_000})
    for batch in batches:
        for value in batch.split():
            producer.produce(topic, value, on_delivery=lambda error, _: error and print("error", error))
        producer.flush()
    consumer = confluent_kafka.Consumer({"bootstrap.servers": bootstrap, "group.id": topic, "max.partition.fetch.bytes": 1})
    consumer.assign([confluent_kafka.TopicPartition(topic, 0, 0)])
    while True:
        record = consumer.poll()
        yield record.offset(), record.value()


def kafka_python(bootstrap, topic, *batches):
    # Its idempotent producer fails for good after a rejected batch.
    producer = kafka.KafkaProducer(bootstrap_servers=bootstrap, enable_idempotence="strict" not in topic, linger_ms=10_000)
    for batch in batches:
        results = [producer.send(topic, value.encode()) for value in batch.split()]
        producer.flush()
        for result in results:
            if result.failed():
                print("error", result.exception)
    for record in kafka.KafkaConsumer(topic, bootstrap_servers=bootstrap, auto_offset_reset="earliest", max_partition_fetch_bytes=1):
        yield record.offset, record.value


for offset, value in {"librdkafka": librdkafka, "kafka-python": kafka_python}[sys.argv[1]](*sys.argv[2:]):
    print("read", offset)
    if value.decode() == sys.argv[-1]:
        break
