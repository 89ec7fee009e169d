"""Writes the archives of a release: `write_data.py BINARY VERSION`. Needs the package confluent-kafka.

An archive has the working directory of a node that was killed, and `steps.json`: what a later binary must show. The expected rows follow
from the input, never from Mainstem's output.
"""

import json
import os
import sqlite3
import subprocess
import sys
import tempfile
import time
import zipfile
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

Row = dict[str, Any]

# Sinks store absolute paths. This one is valid wherever the test unpacks the archive.
HERE = "/proc/self/cwd"
# Nothing may expire, however old the archive gets.
OPTIONS = [
    "log.retention.ms=-1",
    "offsets.retention.minutes=2147483647",
    "producer.id.expiration.ms=2147483647",
    "offsets.topic.num.partitions=2",
    "group.initial.rebalance.delay.ms=0",
]
TRANSACTION_OPTIONS = [
    "transactional.id.expiration.ms=2147483647",
    "transaction.state.log.num.partitions=2",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms=200",
]
SECURITY_OPTIONS = [
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS",
]
# The orders that are processed before the kill, sent before it, and sent in all.
SETTLED, SENT, ALL = 100, 200, 300
CITIES = ["Turin", "Lyon", "Porto"]
JOBS = f"""
CREATE SOURCE orders (id BIGINT, customer BIGINT, amount BIGINT, at TIMESTAMP, WATERMARK FOR at AS at - INTERVAL '10' SECOND);
CREATE TABLE customers (id BIGINT PRIMARY KEY, city TEXT);
CREATE MATERIALIZED VIEW totals AS
  SELECT customer, count(*) AS n, sum(amount) AS total FROM (SELECT DISTINCT ON (id) * FROM orders) GROUP BY customer;
CREATE MATERIALIZED VIEW joined AS SELECT t.customer, c.city, t.total FROM totals t JOIN customers c ON c.id = t.customer;
CREATE MATERIALIZED VIEW minutes AS SELECT window_start, count(*) AS n FROM TUMBLE(orders, at, INTERVAL '1' MINUTE) GROUP BY window_start;
CREATE MATERIALIZED VIEW pairs AS SELECT a.id, b.id AS next FROM orders a JOIN orders b
  ON b.customer = a.customer AND b.at BETWEEN a.at + INTERVAL '1' SECOND AND a.at + INTERVAL '1' MINUTE;
CREATE MATERIALIZED VIEW copies AS SELECT id FROM orders;
CREATE MATERIALIZED VIEW resting AS SELECT 'all' AS name, count(*) AS n FROM orders;
CREATE SINK live FROM totals WITH (connector = 'sqlite', path = '{HERE}/live.db');
CREATE SINK archive FROM orders WITH (connector = 'sqlite', path = '{HERE}/archive.db');
CREATE SINK lake FROM orders WITH (connector = 'iceberg', warehouse = '{HERE}/lake', table = 'shop.orders', commit.interval.ms = 500);
"""
PIPELINE = """name: shop
owner: team-shop
topics:
  raw.shop.visits: {partitions: 1, retention: forever}
alerts:
  - {name: visit, topic: raw.shop.visits, summary: Somebody came.}
"""


class Node:
    """A node of the released binary, and the steps for a later one."""

    def __init__(self, binary: Path, folder: Path, options: list[str]) -> None:
        self.binary, self.folder, self.options = binary, folder, options
        self.steps: list[Row] = []
        self.env = dict(os.environ, MAINSTEM_REGISTRY="127.0.0.1:0", MAINSTEM_CONNECT="127.0.0.1:0")
        command = [str(binary), "server", "--data-dir", "data", "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"]
        command += [word for option in options for word in ("-o", option)]
        self.process = subprocess.Popen(command, cwd=folder, env=self.env, stderr=subprocess.PIPE, text=True)
        variables = {"kafka": "MAINSTEM_BOOTSTRAP", "registry": "MAINSTEM_REGISTRY_URL", "connect": "MAINSTEM_CONNECT_URL"}
        for line in self.process.stderr or []:
            name, value, *_ = line.split()
            if name == "ready":
                break
            if name in variables:
                self.env[variables[name]] = value
        self.client: Row = {"bootstrap.servers": self.env["MAINSTEM_BOOTSTRAP"]}

    def run(self, arguments: str, text: str = "") -> str:
        command = [str(self.binary), *arguments.split()]
        return subprocess.run(command, cwd=self.folder, env=self.env, input=text, text=True, check=True, stdout=subprocess.PIPE).stdout

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def later(self, line: str, rows: Iterable[Row] = (), text: str = "", kind: str = "run") -> None:
        """Adds a step: a shell line with its input, and the JSON rows that it must print. They may have more keys."""
        self.steps.append({kind: line, "input": text, "rows": list(rows)})

    def later_sql(self, query: str, rows: Iterable[Row]) -> None:
        self.later("mainstem sql --wait --json", rows, query)


def lines(rows: Iterable[Row]) -> str:
    return "".join(json.dumps(row) + "\n" for row in rows)


def numbers(start: int, end: int) -> str:
    return "".join(f"{number}\n" for number in range(start, end))


def until(is_true: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 60
    while not is_true():
        if time.monotonic() > deadline:
            raise TimeoutError


def write_log(node: Node) -> None:
    """Records of idempotent producers in every codec, deleted records, a group's offset, and properties."""
    node.run("topic create records --partitions 1 -o segment.bytes=1048576 -o max.message.bytes=2000000")
    rows: list[Row] = []
    for codec in ["none", "gzip", "snappy", "lz4", "zstd"]:
        producer = Producer(node.client | {"compression.type": codec, "enable.idempotence": True, "linger.ms": 100})
        for number in range(20):
            key, value = f"{codec}-{number}", None if number == 7 else f"{codec} {number} " * 8
            producer.produce("records", value, key, headers=[("codec", codec.encode())])
            rows.append({"offset": len(rows), "key": key, "value": value, "headers": [{"key": "codec", "value": codec}]})
        producer.flush()
    admin = AdminClient(node.client)
    for deleted in admin.delete_records([TopicPartition("records", 0, 5)]).values():
        deleted.result()
    consumer = Consumer(node.client | {"group.id": "billing"})
    consumer.commit(offsets=[TopicPartition("records", 0, 90)], asynchronous=False)
    consumer.close()
    node.run("config set --brokers log.cleaner.backoff.ms=12345")
    node.run("topic create gone")
    node.run("topic delete gone --yes")

    node.later("records", text=str(len(rows) - 1), kind="resend")
    node.later("mainstem consume records --until-end --json", rows[5:])
    node.later("mainstem group describe billing --json", [{"committed": 90, "end": 100}])
    node.later("mainstem produce records", text="new\n")
    node.later("mainstem consume records --group billing --until-end --json", [*rows[90:], {"offset": 100, "value": "new"}])
    node.later("mainstem config get --topic records max.message.bytes --json", [{"value": "2000000"}])
    node.later("mainstem config get --brokers log.cleaner.backoff.ms --json", [{"value": "12345"}])
    node.later("mainstem topic create gone")


def write_invalid_properties(node: Node) -> None:
    """Only version 1 accepts these values. They must not block other changes."""
    node.run("config set --broker 1 log.cleaner.dedupe.buffer.size=1000 plugin.key=${file:key}")
    node.later("mainstem config set --broker 1 log.cleaner.backoff.ms=20000")
    node.later("mainstem config set --brokers log.cleaner.backoff.ms=20000")
    node.later("mainstem config get --broker 1 log.cleaner.dedupe.buffer.size --json", [{"value": "1000"}])


def write_security(node: Node) -> None:
    node.run("user create alice --password-stdin", "not-a-secret-at-all")
    node.run("acl allow alice read records")
    node.run("quota set user:alice producer_byte_rate=1000000")
    node.later("mainstem user list --json", [{"user": "alice"}])
    node.later("mainstem acl check alice read records >/dev/null && ! mainstem acl check alice write records >/dev/null")
    node.later("mainstem quota list --json", [{"value": 1000000}])


def write_schemas_and_pipeline(node: Node) -> None:
    fields: list[Row] = [{"name": "id", "type": "long"}]
    for added in ["a", "b", "c"]:
        fields.append({"name": added, "type": "string", "default": added})
        schema = json.dumps({"type": "record", "name": "Event", "fields": fields})
        if added == "c":
            node.later("mainstem schema register events-value - --json", [{"id": 3, "version": 3}], schema)
        else:
            node.run("schema register events-value -", schema)
            node.run("produce events --schema", lines([{"id": len(fields), "a": "x"}]))
    node.later("mainstem consume events --until-end", [{"id": 2, "a": "x"}, {"id": 3, "a": "x", "b": "b"}])

    (node.folder / "shop").mkdir()
    (node.folder / "shop/pipeline.yaml").write_text(PIPELINE)
    node.run("pipeline apply shop")
    node.later("mainstem pipeline plan shop --check >/dev/null")
    node.later("mainstem alert rules --json | grep -F 'Somebody came.'", [{"name": "visit"}], kind="until")


def write_transactions(node: Node) -> Producer:
    """A committed transaction, an aborted one, and one that is open while the returned producer lives."""
    node.run("topic create transfers --partitions 1")
    producer = Producer(node.client | {"transactional.id": "transfers", "transaction.timeout.ms": 20000})
    producer.init_transactions()
    for value, end in [("committed", producer.commit_transaction), ("aborted", producer.abort_transaction), ("open", None)]:
        producer.begin_transaction()
        producer.produce("transfers", value)
        producer.flush()
        if end:
            end()
    node.later("mainstem txn list --pattern transfers --state complete-abort --json", [{"id": "transfers"}], kind="until")
    node.later("mainstem produce transfers", text="new\n")
    node.later("mainstem consume transfers --until-end --committed --json", [{"value": "committed"}, {"value": "new"}])
    return producer


def order(number: int) -> Row:
    """One order every ten seconds."""
    return {"id": number, "customer": number % 5, "amount": number * 37 % 101, "at": 1_740_823_200_000 + number * 10_000}


def start_jobs(node: Node) -> None:
    node.run("topic create orders --partitions 1")
    node.run("topic create customers --partitions 3")
    node.run("produce customers --format json --key id", lines({"id": it, "city": CITIES[it % 3]} for it in range(5)))
    node.run("produce orders", lines(map(order, range(SETTLED))))
    node.run("sql --wait", JOBS)
    node.run("sql", "PAUSE resting")
    (node.folder / "in.txt").write_text(numbers(0, SETTLED))
    text = "value.converter=org.apache.kafka.connect.storage.StringConverter"
    node.run(f"connector create tail connector.class=file-source file={HERE}/in.txt topic=lines {text}")
    until(lambda: "position" in node.run("connector offsets tail --json"))


def kill_in_a_step(node: Node) -> None:
    """Kills the node when a view has written results, but hasn't committed them."""
    [log] = (node.folder / "data/copies-0").glob("*.log")
    size = log.stat().st_size
    with (node.folder / "in.txt").open("a") as file:
        file.write(numbers(SETTLED, SENT))
    producer = Producer(node.client | {"linger.ms": 100})
    for number in range(SETTLED, SENT):
        producer.produce("orders", json.dumps(order(number)))
    producer.flush()
    until(lambda: log.stat().st_size > size)
    node.kill()
    last = json.loads(node.run(f"log dump {log} --json").splitlines()[-1])
    if last["control"] or not last["transactional"]:
        sys.exit("the view committed before the kill; run this again")


def expect_results(node: Node) -> None:
    orders = [order(number) for number in range(ALL)]
    # Only the stored state can tell that this order is a copy. It has no customer, so that it joins nothing.
    copy = orders[-1] | {"id": 0, "customer": None}
    ids = [{"id": number} for number in [0, *range(ALL)]]
    totals = [
        {"customer": customer, "n": ALL // 5, "total": sum(it["amount"] for it in orders if it["customer"] == customer)}
        for customer in range(5)
    ]
    joined = [{"city": CITIES[it["customer"] % 3] if it["customer"] else "Oslo", "total": it["total"]} for it in totals]
    watermark = orders[-1]["at"] - 10_000
    minutes = Counter(it["at"] // 60_000 * 60 for it in orders if (it["at"] // 60_000 + 1) * 60_000 <= watermark)

    node.later("mainstem produce orders", text=lines([*orders[SENT:], copy]))
    node.later("mainstem produce customers --format json --key id", text=lines([{"id": 0, "city": "Oslo"}]))
    node.later("cat >> in.txt", text=numbers(SENT, ALL))
    node.later_sql("SELECT * FROM totals ORDER BY customer", totals)
    node.later_sql("SELECT * FROM joined ORDER BY customer", joined)
    windows = ({"window_start": f"{datetime.fromtimestamp(start, UTC):%FT%TZ}", "n": n} for start, n in minutes.items())
    node.later_sql("SELECT * FROM minutes ORDER BY window_start", windows)
    node.later_sql("SELECT * FROM pairs ORDER BY id", ({"id": it, "next": it + 5} for it in range(ALL - 5)))
    node.later_sql("SELECT id FROM copies ORDER BY id", ids)
    node.later_sql("SELECT id FROM lake ORDER BY id", ids)
    node.later("mainstem sql --json", [{"n": SETTLED}], "SELECT n FROM resting")
    node.later_sql("RESUME resting; SELECT n FROM resting", [{"n": ALL + 1}])
    node.later("live.db", totals, "SELECT json_object('customer', customer, 'n', n, 'total', total) FROM live ORDER BY customer", "sqlite")
    node.later("archive.db", ids, "SELECT json_object('id', id) FROM archive ORDER BY id", "sqlite")
    node.later("mainstem consume lines --until-end --committed --json", ({"value": str(it)} for it in range(ALL)), kind="until")


def pack(node: Node, archive: Path) -> None:
    # Iceberg stores the real path of the lake. HERE is as long, so the files stay valid, once SQLite has emptied its checksummed log.
    for catalog in node.folder.glob("lake/catalog.db"):
        connection = sqlite3.connect(catalog)
        connection.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        connection.close()
    real = str(node.folder).encode()
    with zipfile.ZipFile(archive, "w", zipfile.ZIP_DEFLATED, compresslevel=9) as packed:
        packed.writestr("steps.json", json.dumps({"options": node.options, "steps": node.steps}))
        for file in sorted(it for it in node.folder.rglob("*") if it.is_file()):
            name, content = file.relative_to(node.folder), file.read_bytes()
            if name.parts[0] == "lake":
                content = content.replace(real, HERE.encode())
            # Definitions and pipelines note the temporary folder that they came from. Their jobs don't use it.
            if real in content and name.parent.name not in ("mainstem.definitions-0", "mainstem.pipelines-0"):
                sys.exit(f"{name} has a path of this machine")
            packed.writestr(str(name), content)


@contextmanager
def recording(binary: Path, archive: Path, options: list[str]) -> Iterator[Node]:
    with tempfile.TemporaryDirectory(prefix="m", dir="/tmp") as folder:
        assert len(folder) == len(HERE)
        node = Node(binary, Path(folder), OPTIONS + options)
        try:
            yield node
        finally:
            node.kill()
        pack(node, archive)


def main(binary: Path, version: int) -> None:
    folder = Path(__file__).parent / str(version)
    with recording(binary, folder / "log.zip", []) as node:
        write_log(node)
        if version == 1:
            write_invalid_properties(node)
            return
    with recording(binary, folder / "security.zip", SECURITY_OPTIONS) as node:
        write_security(node)
    with recording(binary, folder / "jobs.zip", TRANSACTION_OPTIONS) as node:
        write_schemas_and_pipeline(node)
        start_jobs(node)
        _open_transaction = write_transactions(node)
        kill_in_a_step(node)
        expect_results(node)


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve(), int(sys.argv[2]))
