"""Produces with OAUTHBEARER for some seconds, and prints how often connections logged in again.

Arguments: BOOTSTRAP TOKEN_URL CLIENT SECONDS
"""

import logging
import sys
import time

from confluent_kafka import KafkaError, Producer


class Renewals(logging.Handler):
    count = 0

    def emit(self, record: logging.LogRecord) -> None:
        self.count += "UP -> REAUTH" in record.getMessage()


def note(error: KafkaError | None, _message: object = None) -> None:
    if error:
        errors.append(error.str())


bootstrap, url, client, seconds = sys.argv[1:]
errors: list[str] = []
renewals, logger = Renewals(), logging.getLogger("librdkafka")
logger.setLevel(logging.DEBUG)
logger.addHandler(renewals)
producer = Producer(
    {
        "bootstrap.servers": bootstrap,
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": "n0/ca.pem",
        "https.ca.location": "idp.pem",
        "sasl.mechanism": "OAUTHBEARER",
        "sasl.oauthbearer.method": "oidc",
        "sasl.oauthbearer.token.endpoint.url": url,
        "sasl.oauthbearer.client.id": client,
        "sasl.oauthbearer.client.secret": "s3cret",
        "sasl.oauthbearer.extensions": "traceId=1",
        "debug": "broker",
        "logger": logger,
        "error_cb": note,
    }
)
for _ in range(1 + 10 * int(seconds)):
    producer.produce("orders", "librdkafka", on_delivery=note)
    while producer.flush(0.1) and not errors:
        pass
    time.sleep(0.1)
print(errors or f"renewals {renewals.count}")
