"""Logs in over SASL_SSL: see ../README.md. Usage: interop.py CLIENT BOOTSTRAP CA [MECHANISM USER PASSWORD]..."""

import asyncio
import json
import ssl
import subprocess
import sys
import time

CLIENT, BOOTSTRAP, CA, *LOGINS = sys.argv[1:]
TOPIC = "logins"
# Longer than a session of SCRAM-SHA-512.
RENEWAL_SECONDS = 9


def settings(mechanism, user, password):
    return {
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": CA,
        "sasl.mechanism": mechanism,
        "sasl.username": user,
        "sasl.password": password,
    }


def keywords(mechanism, user, password):
    return {
        "bootstrap_servers": BOOTSTRAP,
        "security_protocol": "SASL_SSL",
        "ssl_context": ssl.create_default_context(cafile=CA),
        "sasl_mechanism": mechanism,
        "sasl_plain_username": user,
        "sasl_plain_password": password,
    }


def librdkafka(*login, seconds=0):
    from confluent_kafka import KafkaError, Producer

    errors, results, connects = [], [], []

    def count(statistics):
        connects.extend(broker["connects"] for broker in json.loads(statistics)["brokers"].values())

    own = {"error_cb": errors.append, "stats_cb": count, "statistics.interval.ms": 200, "log_level": 0}
    producer = Producer({"bootstrap.servers": BOOTSTRAP, **own, **settings(*login)})
    end = time.monotonic() + seconds
    while not results or time.monotonic() < end:
        producer.produce(TOPIC, b"hello", on_delivery=lambda error, _: results.append(error))
        while producer.flush(0.1):
            if any(error.code() == KafkaError._AUTHENTICATION for error in errors):
                return False
        producer.poll(0.2)
    assert not any(results), results
    assert not seconds or max(connects) == 1, "it reconnected instead of renewing its session"
    return True


def renewing(*login):
    return librdkafka(*login, seconds=RENEWAL_SECONDS)


def kcat(*login):
    options = [f"-X{name}={value}" for name, value in settings(*login).items()]
    done = subprocess.run(["kcat", "-P", "-b", BOOTSTRAP, "-t", TOPIC, *options], input="hello", text=True, capture_output=True)
    assert done.returncode == 0 or "Authentication failed" in done.stderr, done.stderr
    return done.returncode == 0


def kafka_python(*login):
    import kafka

    # Version 2.0.2 finds the broker's version with requests that Apache Kafka 4 has removed. It sends SaslHandshake v0.
    version = {"api_version": (2, 5, 0)} if kafka.__version__ == "2.0.2" else {}
    producer = kafka.KafkaProducer(**version, **keywords(*login))
    producer.send(TOPIC, b"hello").get(timeout=60)
    producer.close()
    return True


def aiokafka(*login):
    from aiokafka import AIOKafkaProducer

    async def produce():
        async with AIOKafkaProducer(**keywords(*login)) as producer:
            await producer.send_and_wait(TOPIC, b"hello")

    asyncio.run(produce())
    return True


log_in = {client.__name__: client for client in (librdkafka, renewing, kcat, kafka_python, aiokafka)}[CLIENT]
for at in range(0, len(LOGINS), 3):
    print("in" if log_in(*LOGINS[at : at + 3]) else "refused")
