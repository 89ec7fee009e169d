"""A pytest plugin for kafka-python's tests. They ask for a broker with a protocol, and get that listener of a running node.

Tests that name no protocol get SASL_SSL.
"""

import os
import shutil
import tempfile
from pathlib import Path

from kafka import KafkaAdminClient
from test.integration.fixtures import KafkaFixture

CA = os.environ["NODE_CA"]


class Listener(KafkaFixture):
    broker_password = "secret"

    def __init__(self, transport, sasl_mechanism):
        host, port = os.environ[f"NODE_{transport}"].rsplit(":", 1)
        super().__init__(host, int(port), 0, partitions=4, transport=transport, sasl_mechanism=sasl_mechanism, external=True)
        self.files = tempfile.TemporaryDirectory()
        self.ssl_dir = self.files.name
        shutil.copy(CA, Path(self.ssl_dir) / "ca-cert")
        self.child.dump_logs = lambda: None

    def _enrich_client_params(self, params, **defaults):
        return {"ssl_cafile": CA, **super()._enrich_client_params(params, **defaults)}

    def get_topic_names(self):
        with KafkaAdminClient(**self._enrich_client_params({})) as admin:
            return admin.list_topics()


def instance(_node_id, transport=None, sasl_mechanism=None, **_others):
    return Listener(transport, sasl_mechanism) if transport else Listener("SASL_SSL", "SCRAM-SHA-256")


KafkaFixture.instance = instance
