"""Writes the archives of a release: `write_data.py BINARY VERSION`. Needs the package confluent-kafka, and PostgreSQL's programs.

An archive has the working directory of a node that was killed, and `steps.json`: what a later binary must show. The expected rows follow
from the input, never from Mainstem's output.
"""

import hashlib
import json
import re
import socket
import struct
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterable
from contextlib import ExitStack
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from archives import (
    BUCKET,
    BUCKET_OPTIONS,
    HERE,
    OPTIONS,
    TRANSACTION_OPTIONS,
    Node,
    Row,
    lines,
    pack,
    recording,
    relocate_lake,
    source_of,
    until,
    working_directory,
)
from confluent_kafka import (
    AcknowledgeType,
    Consumer,
    Producer,
    ShareConsumer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient
from version_5 import record_version_5

SECURITY_OPTIONS = [
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS",
]
# The members stay until a step lets them leave, however slow the machine is.
GROUP_OPTIONS = [
    *(f"group.{kind}.{bound}session.timeout.ms=3600000" for kind in ("consumer", "streams") for bound in ("", "max.")),
    "group.streams.initial.rebalance.delay.ms=0",
    "share.coordinator.state.topic.num.partitions=2",
]
# The orders that are processed before the kill, sent before it, and sent in all.
SETTLED, SENT, ALL = 100, 200, 300
# The orders from which a new rate holds. The last two rates come after the kill.
RATES = [0, 50, 150, 250, 280, 400]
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
ORDERS = """
CREATE SOURCE orders (id BIGINT, customer BIGINT, amount BIGINT, at TIMESTAMP, tags ARRAY<TEXT>, band AS amount / 50,
  WATERMARK FOR at AS at - INTERVAL '10' SECOND);
CREATE MATERIALIZED VIEW copies AS SELECT id FROM orders;
"""
# What the queries of `views` read, besides the orders. Nobody declares the topic `wide`.
VIEW_INPUTS = """
CREATE TABLE ledger (id BIGINT PRIMARY KEY, customer BIGINT, amount BIGINT) WITH (topic = 'orders');
CREATE TABLE rates (customer BIGINT PRIMARY KEY, rate BIGINT, since TIMESTAMP, WATERMARK FOR since AS since);
CREATE VIEW bursts AS SELECT id, amount, at FROM orders WHERE (id + 3) % 10 < 7;
"""
LAKE = f"""
CREATE TABLE stock (id BIGINT PRIMARY KEY, n BIGINT);
CREATE SOURCE moves (id BIGINT, n BIGINT) WITH (topic = 'stock');
CREATE SINK present FROM stock WITH (connector = 'iceberg', warehouse = '{HERE}/lake', mode = 'upsert', commit.interval.ms = 100);
CREATE SINK past FROM moves WITH (connector = 'iceberg', warehouse = '{HERE}/lake', commit.interval.ms = 100);
"""
# No job calls `score`.
DEFINITIONS = f"""
CREATE FUNCTION score(n BIGINT) RETURNS DOUBLE LANGUAGE HTTP WITH (url = 'http://127.0.0.1:21999/score');
CREATE FUNCTION scaled(n BIGINT) RETURNS BIGINT RETURN n * 2;
CREATE MATERIALIZED VIEW doubled AS SELECT 'all' AS name, sum(scaled(n)) AS n FROM readings;
CREATE OR REPLACE FUNCTION scaled(n BIGINT) RETURNS BIGINT RETURN n * 3;
CREATE MATERIALIZED VIEW draft AS SELECT 'all' AS name, count(*) AS n FROM readings;
CREATE OR REPLACE FORCE MATERIALIZED VIEW draft AS SELECT 'all' AS name, sum(scaled(n)) AS n FROM readings;
ALTER MATERIALIZED VIEW draft RENAME TO tripled;
CREATE MATERIALIZED VIEW middle AS SELECT CAST(approx_percentile_cont(0.5) WITHIN GROUP (ORDER BY n) AS BIGINT) AS n FROM readings;
CREATE SINK kept FROM readings WITH (connector = 'sqlite', path = '{HERE}/kept.db');
"""
PIPELINE = """name: shop
owner: team-shop
topics:
  raw.shop.visits: {partitions: 1, retention: forever}
alerts:
  - {name: visit, topic: raw.shop.visits, summary: Somebody came.}
"""


def numbers(start: int, end: int) -> str:
    return "".join(f"{number}\n" for number in range(start, end))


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


def kill_in_a_step(node: Node, make: Callable[[int], Row] = order) -> None:
    """Kills the node when a view has written results, but hasn't committed them."""
    [log] = (node.folder / "data/copies-0").glob("*.log")
    size = log.stat().st_size
    producer = Producer(node.client | {"linger.ms": 100})
    for number in range(SETTLED, SENT):
        producer.produce("orders", json.dumps(make(number)))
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


def write_journal(node: Node) -> None:
    """Acknowledged records that only the journal has. A busy partition keeps its latest ones in memory, and not yet in its log."""
    node.run("topic create busy --partitions 1")
    producer = Producer(node.client | {"enable.idempotence": True, "linger.ms": 0, "batch.size": 60_000})
    values: list[str] = []
    [log] = (node.folder / "data/busy-0").glob("*.log")

    def send(count: int, padding: int) -> None:
        for _ in range(count):
            values.append(f"record {len(values)}." + "x" * padding)
            producer.produce("busy", values[-1])
        assert producer.flush(60) == 0

    def last_is_missing() -> bool:
        send(30, 50_000)
        send(3, 0)
        return values[-1].encode() not in log.read_bytes()

    until(last_is_missing)
    node.kill()
    holders = {it.suffix for it in (node.folder / "data").rglob("*") if it.is_file() and values[-1].encode() in it.read_bytes()}
    if holders != {".wal"}:
        sys.exit(f"the last record is in {holders}; run this again, on ext4 or XFS with 2 GiB free")

    node.later("busy", text=str(len(values) - 1), kind="resend")
    node.later("mainstem produce busy", text="new\n")
    digest = hashlib.sha256("".join(f"{value}\n" for value in [*values, "new"]).encode()).hexdigest()
    node.later(f"mainstem consume busy --until-end | sha256sum | grep -q {digest}")


def string(value: str) -> bytes:
    """A compact string of Kafka's protocol."""
    return bytes([len(value) + 1]) + value.encode()


def array(*items: bytes) -> bytes:
    return bytes([len(items) + 1]) + b"".join(items)


# In Kafka's protocol, these are a null string or array, the end of a structure, and a structure that is null or present.
NULL, END, ABSENT, PRESENT = b"\0", b"\0", b"\xff", b"\1"


def heartbeat(api_key: int, group: str, member: str, epoch: int, rest: bytes) -> bytes:
    """The frame of a heartbeat in version 0."""
    body = struct.pack(">hhih", api_key, 0, 1, -1) + END + string(group) + string(member) + struct.pack(">i", epoch) + rest + END
    return struct.pack(">i", len(body)) + body


def streams_heartbeat(epoch: int) -> bytes:
    """An application that counts `work` in a store. It joins with epoch 0, and later has the topic's one task."""
    changelog = string("counts-changelog") + struct.pack(">ih", 0, 0) + array(string("cleanup.policy") + string("compact") + END) + END
    subtopology = string("0") + array(string("work")) + array() + array(changelog) + array() * 3 + END
    if epoch == 0:
        state = struct.pack(">i", 3_600_000) + PRESENT + struct.pack(">i", 0) + array(subtopology) + END + array() * 3
        process = string("process") + PRESENT + string("app.example") + struct.pack(">H", 7070) + END + array(string("zone") + string("a") + END)
    else:
        state = struct.pack(">i", -1) + ABSENT + array(string("0") + array(struct.pack(">i", 0)) + END) + array() * 2
        process = NULL + ABSENT + NULL
    return heartbeat(88, "counts", "instance", epoch, struct.pack(">i", 0) + NULL * 2 + state + process + NULL * 2 + b"\0")


def write_streams_group(node: Node) -> None:
    """The member speaks the protocol itself, because only Java has Kafka Streams."""
    node.run("group reset counts --topic work --to-offset 4 --yes")
    host, port = node.client["bootstrap.servers"].split(":")
    with socket.create_connection((host, int(port))) as connection, connection.makefile("rb") as responses:

        def send(epoch: int) -> int:
            connection.sendall(streams_heartbeat(epoch))
            response = responses.read(int.from_bytes(responses.read(4)))
            assert response[9:12] == b"\0\0" + NULL, response
            return int.from_bytes(response[12 + response[12] :][:4])

        def has_task() -> bool:
            send(0)
            return json.loads(node.run("group describe counts --json"))["member_id"] == "instance"

        until(has_task)
        epoch = send(send(0))
    node.later("mainstem group describe counts --json", [{"topic": "work", "committed": 4, "member_id": "instance"}])
    node.later(list(streams_heartbeat(epoch)), [{"error": 0}], kind="heartbeat")
    node.later("mainstem config get --topic counts-changelog cleanup.policy --json", [{"value": "compact"}])


def write_consumer_group(node: Node) -> Consumer:
    """A group with the consumer protocol. Its member is there while the returned consumer lives."""
    settings = {"group.id": "billing", "group.protocol": "consumer", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    consumer = Consumer(node.client | settings)
    consumer.subscribe(["^wo.k"])
    consumer.commit(consumer.consume(6, 60)[-1], asynchronous=False)
    member = consumer.memberid()
    node.later("mainstem group describe billing --json", [{"topic": "work", "committed": 6, "member_id": member}])
    leave = heartbeat(68, "billing", member, -1, NULL * 2 + struct.pack(">i", -1) + NULL * 3)
    node.later(list(leave), [{"error": 0}], kind="heartbeat")
    node.later("mainstem consume work --group billing --until-end --json", ({"value": str(it)} for it in range(6, 11)))
    return consumer


def write_queue(node: Node) -> ShareConsumer:
    """A share group with accepted, released and rejected records. The finished ones are no prefix of the partition."""
    node.run("topic create dlq.work --partitions 1 -o errors.deadletterqueue.group.enable=true")
    letters = "errors.deadletterqueue.topic.name=dlq.work errors.deadletterqueue.copy.record.enable=true"
    node.run(f"config set --group workers share.auto.offset.reset=earliest {letters}")
    consumer = ShareConsumer(node.client | {"group.id": "workers", "share.acknowledgement.mode": "explicit"})
    consumer.subscribe(["work"])
    records: list[Any] = []

    def has_records() -> bool:
        records.extend(consumer.poll(1))
        return bool(records)

    until(has_records)
    assert len(records) == 10
    kinds = {2: AcknowledgeType.RELEASE, 5: AcknowledgeType.REJECT, 7: AcknowledgeType.RELEASE}
    for record in records:
        consumer.acknowledge(record, kinds.get(record.offset(), AcknowledgeType.ACCEPT))
    assert not any(consumer.commit_sync().values())
    until(lambda: json.loads(node.run("group describe workers --json"))["lag"] == 2)
    node.later("mainstem group describe workers --json", [{"committed": 2, "lag": 3}])
    deliveries = [{"value": value, "delivery_count": count} for value, count in [("2", 2), ("7", 2), ("10", 1)]]
    node.later("mainstem consume work --share workers --until-end --json", deliveries)
    node.later("mainstem consume dlq.work --until-end --json", [{"value": "5"}])
    node.later("mainstem config get --group workers errors.deadletterqueue.topic.name --json", [{"value": "dlq.work"}])
    return consumer


def write_groups(node: Node) -> None:
    node.run("topic create work --partitions 1")
    node.run("produce work", numbers(0, 10))
    node.run("cluster telemetry on --interval 77s --clients nobody")
    kinds = {"billing": "consumer", "counts": "streams", "workers": "share"}
    node.later("mainstem group list --json", ({"group": group, "type": kind} for group, kind in kinds.items()), kind="until")
    node.later("mainstem cluster telemetry status --json | grep -q 77000")
    node.later("mainstem produce work", text="10\n")
    write_streams_group(node)
    _members = write_consumer_group(node), write_queue(node)
    node.kill()


def tagged_order(number: int) -> Row:
    return order(number) | {"tags": ["new", "gift", "rush"][: number % 4]}


def rate(number: int) -> Row:
    """The rate of customer 0 from the time of an order on."""
    return {"customer": 0, "rate": number, "since": order(number)["at"]}


@dataclass
class View:
    query: str
    # Its rows once it has read all orders, with their values in the order of the columns.
    rows: Iterable[tuple[Any, ...]]
    options: str = ""

    def create(self, node: Node, name: str) -> None:
        node.run("sql", f"CREATE MATERIALIZED VIEW {name} {self.options and f'WITH ({self.options})'} AS {self.query}")

    def expect(self, node: Node, name: str) -> None:
        rows = [dict(zip("abc", row, strict=False)) for row in sorted(self.rows)]
        node.later_sql(f"SELECT * FROM {name} ORDER BY {', '.join(rows[0])}", rows)


def views() -> dict[str, View]:
    """Their columns are called a, b and c. Each result depends on orders from before the kill and from after it."""
    amounts = [order(number)["amount"] for number in range(ALL)]
    ids, customers, ttl = range(ALL), range(5), "state.ttl = '1 day'"
    ranked = sorted(ids, key=lambda it: (-amounts[it], it))
    totals = sorted(((sum(amounts[it::5]), it) for it in customers), reverse=True)
    # The watermark is the time of this order.
    watermark = ALL - 2
    # A session has seven orders, and ends 15 seconds after its last. The kill is in the middle of one.
    sessions = [range(max(start, 0), start + 7) for start in range(-3, watermark - 8, 10)]
    session = "FROM SESSION(bursts, at, INTERVAL '15' SECOND) GROUP BY window_start, window_end"
    left, right = (Counter(amounts[it] % 20 for it in ids if (it % 5 < 3) == side) for side in (True, False))
    sides = "SELECT amount % 20 AS a FROM ledger WHERE customer < 3 {} ALL SELECT amount % 20 FROM ledger WHERE customer >= 3"
    tags = Counter((amounts[it] // 50, tag) for it in ids for tag in tagged_order(it)["tags"])
    return {
        "podium": View(
            "SELECT customer AS a, row_number() OVER (PARTITION BY customer ORDER BY amount DESC, id) AS b, id AS c FROM orders QUALIFY b <= 3",
            [(it, place + 1, id) for it in customers for place, id in enumerate([id for id in ranked if id % 5 == it][:3])],
        ),
        "earliest": View("SELECT DISTINCT ON (id / 70) id / 70 AS a, id AS b FROM orders ORDER BY id / 70, at", enumerate(ids[::70])),
        "leaders": View("SELECT sum(amount) AS a, customer AS b FROM orders GROUP BY customer ORDER BY a DESC, b DESC LIMIT 2", totals[:2]),
        "keyless": View("SELECT customer AS a FROM orders ORDER BY amount DESC, id LIMIT 12", [(it % 5,) for it in ranked[:12]]),
        "sessions": View(f"SELECT min(id) AS a, sum(amount) AS b {session}", [(it[0], sum(amounts[id] for id in it)) for it in sessions]),
        "events": View(f"SELECT array_agg(id ORDER BY id) AS a {session}", [(list(it),) for it in sessions], ttl),
        "growing": View(
            "SELECT count(*) AS a FROM CUMULATE(orders, at, INTERVAL '5' MINUTE, INTERVAL '1' HOUR) GROUP BY window_start, window_end",
            [(count,) for count in range(30, watermark, 30)],
        ),
        "running": View(
            "SELECT id AS a, sum(amount) OVER (PARTITION BY customer ORDER BY at) AS b FROM orders",
            [(it, sum(amounts[it % 5 : it + 1 : 5])) for it in range(watermark)],
        ),
        "partners": View(
            "SELECT x.id AS a, coalesce(y.id, -1) AS b FROM orders x LEFT JOIN orders y ON y.id = x.id + 150",
            [(it, it + 150 if it + 150 < ALL else -1) for it in ids],
            ttl,
        ),
        "distincts": View(
            "SELECT customer AS a, count(DISTINCT amount % 90) AS b FROM orders GROUP BY customer",
            [(it, len({amount % 90 for amount in amounts[it::5]})) for it in customers],
            ttl,
        ),
        "estimate": View("SELECT approx_distinct(id / 30) AS a FROM orders", [(ALL // 30,)]),
        "priced": View(
            "SELECT o.id AS a, r.rate AS b FROM orders o JOIN rates FOR SYSTEM_TIME AS OF o.at r ON r.customer = o.customer",
            [(it, max(since for since in RATES if since <= it)) for it in range(0, watermark, 5)],
            "idle.timeout = 'off'",
        ),
        "surplus": View(sides.format("EXCEPT"), [(it,) for it in (left - right).elements()]),
        "common": View(sides.format("INTERSECT"), [(it,) for it in (left & right).elements()]),
        "costly": View(
            "SELECT id AS a FROM ledger WHERE id > (SELECT avg(id) FROM ledger)", [(it,) for it in ids if it > sum(ids) / ALL]
        ),
        "unseen": View(
            "SELECT id AS a FROM ledger WHERE id NOT IN (SELECT id - 140 FROM ledger)", [(it,) for it in ids if it + 140 not in ids]
        ),
        "tagged": View(
            "SELECT band AS a, tag AS b, count(*) AS c FROM orders CROSS JOIN UNNEST(tags) AS t (tag) GROUP BY band, tag",
            [(*key, count) for key, count in tags.items()],
        ),
    }


def write_views(node: Node, chosen: dict[str, View]) -> None:
    node.run("topic create orders --partitions 1")
    node.run("topic create rates --partitions 1")
    node.run("produce orders", lines(map(tagged_order, range(SETTLED))))
    node.run("produce rates", lines(rate(it) for it in RATES[:-2]))
    node.run("sql --wait", ORDERS + VIEW_INPUTS)
    node.later("mainstem produce orders", text=lines(map(tagged_order, range(SENT, ALL))))
    node.later("mainstem produce rates", text=lines(rate(it) for it in RATES[-2:]))
    for name, view in chosen.items():
        view.create(node, name)
        view.expect(node, name)
    node.run("sql --wait", "".join(f"SELECT count(*) FROM {name};" for name in ["copies", *chosen]))
    node.later_sql("SELECT id FROM copies ORDER BY id", ({"id": it} for it in range(ALL)))


def write_progress(node: Node) -> None:
    """A job with more than 64 partitions has another format of its progress. A sink to a file has its position there."""
    node.run("topic create wide --partitions 65")
    node.run("produce wide --format json --key id", lines({"id": it} for it in range(20)))
    sink = f"CREATE SINK changes FROM wide WITH (connector = 'file', path = '{HERE}/changes.jsonl')"
    node.run("sql --wait", f"CREATE MATERIALIZED VIEW summed AS SELECT sum(id) AS total FROM wide; {sink}; SELECT * FROM summed")
    node.later("mainstem produce wide --format json --key id", text=lines({"id": it} for it in range(20, 30)))
    node.later_sql("SELECT total FROM summed", [{"total": sum(range(30))}])
    node.later("""grep -o '"id":[0-9]*' changes.jsonl | sort -t : -k 2n | sed 's/.*/{&}/'""", ({"id": it} for it in range(30)), kind="until")


def write_lake(node: Node) -> None:
    """Tables whose files the sinks have merged: one with upserts, a history, and a topic's own."""
    rounds = [[{"id": it, "n": number} for it in (number, number + 1, 100 + number % 3)] for number in range(25)]
    counts = "SELECT count(*) FROM present; SELECT count(*) FROM past"

    def commit(rows: list[Row]) -> None:
        node.run("produce stock --format json --key id", lines(rows))
        node.run("sql --wait", counts)

    node.run("topic create stock --partitions 1")
    node.run("sql --wait", LAKE)
    commit(rounds[0])
    node.run("topic create visits --partitions 1 -o mainstem.table=append -o mainstem.table.commit.ms=100")
    node.run("produce visits", lines({"id": it} for it in range(7)))
    until(lambda: any(node.folder.glob("lake/topics/visits/metadata/snap-*")))
    node.run("connector status table-visits --wait")
    # Delete files name data files in compressed pages. So the tables get their final path before the first upsert.
    node.kill()
    relocate_lake(node.folder)
    node.start()
    node.await_banner()
    for rows in rounds[1:13]:
        commit(rows)
    merges = "node GET /iceberg/v1/namespaces/default/tables/{} | grep -o '\"operation\":\"replace\"' | wc -l"

    node.later(" && ".join(f"{merges.format(table)} > {table}.merges && [ $(cat {table}.merges) -gt 0 ]" for table in ("present", "past")))
    for rows in rounds[13:]:
        node.later(f"mainstem produce stock --format json --key id && mainstem sql --wait -e '{counts}' >/dev/null", text=lines(rows))
    every = [row for rows in rounds for row in rows]
    latest = {row["id"]: row for row in every}
    node.later_sql("SELECT id, n FROM present ORDER BY id", (latest[it] for it in sorted(latest)))
    node.later_sql("SELECT id, n FROM past ORDER BY _offset", every)
    for table in ("present", "past"):
        node.later(f"[ $({merges.format(table)}) -gt $(cat {table}.merges) ] && echo {{}}", [{}], kind="until")
    node.later("mainstem produce visits", text=lines({"id": it} for it in range(7, 10)))
    total = "node GET /iceberg/v1/namespaces/topics/tables/visits | grep -o '\"total-records\":\"[0-9]*\"' | sort -t '\"' -k 4n | tail -n 1"
    node.later(f"{total} | grep -v '\"7\"' | sed 's/.*/{{&}}/'", [{"total-records": "10"}], kind="until")


def write_cluster(nodes: list[Node]) -> None:
    """The third node dies first, and misses records, a topic and changes of the ISR."""
    first = nodes[0]
    first.run("topic create records --partitions 3")
    first.run("produce records --format json --key id", lines({"id": it} for it in range(SETTLED)))
    first.run("consume records --group billing --from-beginning --until-end")
    first.run("sql --wait", "CREATE SOURCE records (id BIGINT); CREATE MATERIALIZED VIEW summed AS SELECT sum(id) AS total FROM records")
    write_security(first)
    first.run("sql --wait", "SELECT * FROM summed")
    nodes[2].kill()
    first.run("produce records --format json --key id", lines({"id": it} for it in range(SETTLED, SENT)))
    first.run("topic create missed --partitions 1 --replication-factor 2 -o min.insync.replicas=1")
    first.run("produce missed", "one\n")

    first.later("mainstem produce records --format json --key id", text=lines({"id": it} for it in range(SENT, ALL)))
    first.later_sql("SELECT id FROM records ORDER BY id", ({"id": it} for it in range(ALL)))
    first.later_sql("SELECT total FROM summed", [{"total": sum(range(ALL))}])
    first.later("mainstem consume records --group billing --until-end | sort", ({"id": it} for it in range(SETTLED, ALL)))
    first.later("mainstem consume missed --until-end --json", [{"value": "one"}])
    first.later("for node in 1 2 3; do mainstem cluster may-stop $node --wait=90s >/dev/null || exit; done")


def write_typed_topic(node: Node) -> None:
    """A topic with the types of a file. Only the stored order of day and month can decide the date of the later file."""
    (node.folder / "sales.csv").write_text("id,day,paid,n\n1,31/1/2026,TRUE,5\n2,1/2/2026,FALSE,NA\n")
    (node.folder / "more.csv").write_text("id,day,paid,n\n3,3/4/2026,TRUE,NA\n")
    node.run("produce sales sales.csv")
    node.run("sql --wait", "CREATE MATERIALIZED VIEW sold AS SELECT * FROM sales; SELECT * FROM sold")
    # The view has declared `sales`. The types of this topic are only in its property.
    node.run("produce undeclared sales.csv")
    cells = [("2026-01-31", True, 5), ("2026-02-01", False, None), ("2026-04-03", True, None)]
    rows = [{"day": day, "paid": paid, "n": n} for day, paid, n in cells]
    node.later("mainstem produce sales more.csv && mainstem produce undeclared more.csv")
    node.later_sql("SELECT * FROM sold ORDER BY id; SELECT * FROM undeclared ORDER BY id", rows * 2)


def write_definitions(node: Node) -> None:
    """Functions, a view with an older version of one, a replaced and renamed view, and a percentile. Their input spans a restart."""
    node.run("topic create readings --partitions 1")
    node.run("produce readings", lines({"n": it} for it in range(10)))
    node.run("sql --wait", DEFINITIONS)
    node.kill()
    node.start()
    node.await_banner()
    node.run("produce readings", lines({"n": it} for it in range(10, 20)))
    results = "SELECT * FROM doubled; SELECT * FROM tripled; SELECT * FROM middle"
    node.run("sql --wait", results)
    logs = b"".join(it.read_bytes() for it in node.folder.glob("data/*/*.log"))
    assert re.search(rb" readings 0 20 \d+\n", logs), "no position has a leader epoch"

    total = sum(range(31))
    node.later("mainstem produce readings", text=lines({"n": it} for it in range(20, 31)))
    node.later_sql(f"{results}; SELECT scaled(1) AS n", [{"n": 2 * total}, {"n": 3 * total}, {"n": 15}, {"n": 3}])
    node.later("sql 'SHOW FUNCTIONS' | sort", [{"name": "scaled"}, {"name": "score"}])
    node.later("mainstem reconcile kept >/dev/null")
    node.later("kept.db", ({"n": it} for it in range(31)), "SELECT json_object('n', n) FROM kept ORDER BY n", "sqlite")


def write_bucket(node: Node) -> None:
    """A backup with a view, a group and a deleted topic, and a tiered topic whose first segment is only in the bucket."""
    node.run("topic create history --partitions 1 -o segment.bytes=1048576 -o remote.storage.enable=true -o local.retention.bytes=1")
    history = "".join(f"{it} {'x' * 50_000}\n" for it in range(50))
    node.run("produce history --codec none", history)
    node.run("produce gone", "one\n")
    node.run("topic create records --partitions 1")
    node.run("produce records", lines({"id": it} for it in range(10)))
    node.run("group reset billing --topic records --to-offset 4 --yes")
    node.run("sql --wait", "CREATE MATERIALIZED VIEW summed AS SELECT sum(id) AS total FROM records; SELECT * FROM summed")
    node.run("backup --wait")
    node.run("topic delete gone --yes")
    node.run("backup --wait")
    until(lambda: not (node.folder / f"data/history-0/{0:020}.log").exists())

    def expect(added: int) -> None:
        node.later(f"mainstem consume history --until-end | sha256sum | grep -q {hashlib.sha256(history.encode()).hexdigest()}")
        node.later("mainstem group describe billing --json", [{"committed": 4}])
        node.later("mainstem produce records", text=lines([{"id": added}]))
        node.later_sql("SELECT total FROM summed", [{"total": sum(range(10)) + added}])
        node.later("mainstem backup --wait >/dev/null")

    # The time excludes the backups of the later binary.
    recorded = f"{datetime.fromtimestamp(time.time() + 1, UTC):%FT%TZ}"
    expect(100)
    node.later("mainstem topic restore gone >/dev/null && mainstem consume gone --until-end --json", [{"value": "one"}])
    node.later(f"mainstem storage restore {BUCKET} --at {recorded} --data-dir restored >/dev/null")
    node.later(node.arguments("restored"), kind="restart")
    expect(1000)


def write_mirror(node: Node, source: Node) -> None:
    """A mirrored topic with a group, and a promoted one. The mirror is paused, because its source gets another port in the test."""
    for topic in ("following", "promoted"):
        source.run(f"topic create {topic} --partitions 1")
        source.run(f"produce {topic}", numbers(0, 10))
    source.run("group reset billing --topic following --to-offset 4 --yes")
    node.run(f"mirror create old --from {source.env['MAINSTEM_BOOTSTRAP']}")
    until(lambda: "billing" in node.run("group list --json"))
    node.run("mirror promote old --topics promoted")
    node.run("mirror pause old")
    source.run("produce following", numbers(10, 20))

    records = [{"offset": it, "value": str(it)} for it in range(20)]
    node.later("mainstem consume following --until-end --json", records[:10])
    node.later("mainstem group describe billing --json", [{"committed": 4}])
    node.later("! mainstem produce following", text="refused\n")
    node.later("mainstem produce promoted", text="new\n")
    node.later("mainstem consume promoted --until-end --json", [*records[:10], {"value": "new"}])
    node.later(source.arguments("data"), kind="source")
    node.later('mainstem mirror alter old --from "$(cat source/address)" >/dev/null && mainstem mirror resume old >/dev/null')
    node.later("mainstem consume following --until-end --json", records, kind="until")
    node.later("mainstem mirror promote old >/dev/null && mainstem produce following", text="new\n")
    node.later("mainstem consume following --until-end --json", [*records, {"value": "new"}])


def record_cluster(binary: Path, archive: Path) -> None:
    """The test finds the second and the third node in the folders 2 and 3, and replaces the ports."""
    with working_directory() as folder:
        nodes = [Node(binary, folder / it, OPTIONS + TRANSACTION_OPTIONS + SECURITY_OPTIONS) for it in (".", "2", "3")]
        (folder / "key").write_text(nodes[0].run("cluster key"))
        with ExitStack() as sockets:
            free = (sockets.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(6))
            ports = nodes[0].ports = [{"kafka": next(free), "cluster": next(free)} for _ in nodes]
        assert all(port >= 10_000 for it in ports for port in it.values()), "a port needs five digits"
        cluster = f"--cluster {','.join('127.0.0.1:' + str(it['cluster']) for it in ports)} --cluster-key {folder}/key"
        with ExitStack() as running:
            for node, own in zip(nodes, ports, strict=True):
                node.folder.mkdir(exist_ok=True)
                node.start(f"{cluster} --listen 127.0.0.1:{own['kafka']} --cluster-listen 127.0.0.1:{own['cluster']}")
                running.callback(node.kill)
            for node in nodes:
                node.await_banner()
            write_cluster(nodes)
        pack(nodes[0], archive)


def record_version_3(binary: Path, folder: Path) -> None:
    record_cluster(binary, folder / "cluster.zip")
    with recording(binary, folder / "journal.zip", ["journal.bytes=16777216"]) as node:
        write_journal(node)
    with recording(binary, folder / "groups.zip", GROUP_OPTIONS) as node:
        write_groups(node)
    # The journal would have a second copy of most records.
    options = [*TRANSACTION_OPTIONS, "journal.bytes=0"]
    with recording(binary, folder / "views.zip", options) as node:
        write_progress(node)
        write_views(node, views())
        kill_in_a_step(node, tagged_order)
    with recording(binary, folder / "disk.zip", options, ["--state-memory", "0"]) as node:
        write_views(node, {name: views()[name] for name in ("podium", "partners")})
        kill_in_a_step(node, tagged_order)
        assert any(node.folder.glob("data/sql-state/*/*")), "no state is on disk"
    with recording(binary, folder / "lake.zip", options, ["--lake", f"{HERE}/lake"]) as node:
        write_lake(node)


def record_version_4(binary: Path, folder: Path) -> None:
    options = [*TRANSACTION_OPTIONS, "journal.bytes=0"]
    with recording(binary, folder / "types.zip", options) as node:
        write_typed_topic(node)
        write_definitions(node)
    with recording(binary, folder / "bucket.zip", options + BUCKET_OPTIONS) as node:
        write_bucket(node)
    with recording(binary, folder / "mirror.zip", options) as node, source_of(node) as source:
        write_mirror(node, source)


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
        with (node.folder / "in.txt").open("a") as file:
            file.write(numbers(SETTLED, SENT))
        kill_in_a_step(node)
        expect_results(node)
    if version >= 3:
        record_version_3(binary, folder)
    if version >= 4:
        record_version_4(binary, folder)
    if version >= 5:
        record_version_5(binary, folder)


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve(), int(sys.argv[2]))
