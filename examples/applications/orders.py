"""Run `python orders.py produce`, then `python orders.py consume`."""

import json
import os
import sys

from confluent_kafka import Consumer, KafkaException, Producer

SERVERS = {"bootstrap.servers": os.environ.get("MAINSTEM_BOOTSTRAP", "127.0.0.1:9092")}


def produce():
    producer = Producer({**SERVERS, "enable.idempotence": True, "partitioner": "murmur2_random"})
    errors = []
    for customer in ["ada", "bo", "chen"]:
        order = json.dumps({"customer": customer, "app": "python"})
        producer.produce("orders", order, key=customer, on_delivery=lambda error, _: errors.append(error))
    producer.flush()
    if any(errors):
        sys.exit(f"not all orders were stored: {errors}")


def consume():
    consumer = Consumer({**SERVERS, "group.id": "python", "auto.offset.reset": "earliest", "enable.auto.offset.store": False})
    consumer.subscribe(["orders"])
    try:
        while True:
            record = consumer.poll(1.0)
            if record is None:
                continue
            if record.error():
                raise KafkaException(record.error())
            print(record.partition(), record.value().decode(), flush=True)  # your work
            consumer.store_offsets(record)
    except KeyboardInterrupt:
        pass
    finally:
        consumer.close()


produce() if sys.argv[1] == "produce" else consume()
