"""The bank test with Kafka's transactions. Three librdkafka producers always overlap, and each transaction adds up to 0.

No query, view or sink may show another total. Meanwhile the seed draws kills, pauses, replacements that keep their state, and added partitions.
"""

import json
import random
import sqlite3
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from confluent_kafka import KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from harness import DIR, KILLS, MAINSTEM, RANDOM, SEED, Cluster, Worker, check, wait

COPY = DIR / "copy.db"
CREDITS = "MATERIALIZED VIEW credits AS SELECT account, sum(greatest(n, 0)) AS n{} FROM entries GROUP BY account"
PIPELINE = f"""CREATE SOURCE moves (account INT, n BIGINT); CREATE SOURCE entries (account INT, n BIGINT);
    CREATE TABLE accounts (account INT PRIMARY KEY, n BIGINT);
    CREATE {CREDITS.format("")};
    CREATE MATERIALIZED VIEW debits AS SELECT account, sum(least(n, 0)) AS n FROM entries GROUP BY account;
    CREATE MATERIALIZED VIEW net AS SELECT c.account, c.n + d.n AS n FROM credits c JOIN debits d ON c.account = d.account;
    CREATE MATERIALIZED VIEW moved AS SELECT count(*) AS moves, sum(n) AS n FROM moves;
    CREATE MATERIALIZED VIEW paid AS SELECT sum(greatest(n, 0)) AS n FROM moves;
    CREATE MATERIALIZED VIEW held AS SELECT count(*) AS accounts, sum(n) AS n FROM accounts;"""
COPIED = ["moves", "accounts", "net", "moved", "held"]
# Each returns only zeros.
QUERIES = [
    *(f"SELECT sum(n) FROM {name}" for name in COPIED),
    "SELECT (SELECT sum(n) FROM credits) + (SELECT sum(n) FROM debits)",
    "SELECT (SELECT count(*) FROM moves) - (SELECT moves FROM moved)",
    "SELECT (SELECT n FROM paid) + (SELECT sum(n) FROM debits)",
]


def send(producer: Producer, chance: random.Random, account: int, amount: int) -> None:
    """One side of a transfer. The table has the last amount of each account."""
    row = json.dumps({"account": account, "n": amount})
    for topic in ["moves", "entries"]:
        producer.produce(topic, row, str(chance.random()))
    producer.produce("accounts", row, json.dumps({"account": account}, separators=(",", ":")))
    producer.flush(60)


def flow(number: int) -> None:
    """Each producer has two accounts of its own."""
    chance, producer = random.Random(10 * SEED + number), None
    options = {"transactional.id": f"teller-{number}", "topic.metadata.refresh.interval.ms": 500, "linger.ms": 0, "log_level": 0}
    while not ended.is_set():
        try:
            if producer is None:
                producer = Producer({"bootstrap.servers": cluster.bootstrap, **options})
                producer.init_transactions(120)
            producer.begin_transaction()
            amount = chance.randrange(1, 1000)
            for side, signed in enumerate([amount, -amount]):
                send(producer, chance, 2 * number + side, signed)
                ended.wait(chance.random() / 10)
            (producer.commit_transaction if chance.random() < 0.9 else producer.abort_transaction)(120)
        except KafkaException as error:
            # The next claim ends the transaction.
            print(error)
            producer = None
    if producer is None:
        Producer({"bootstrap.servers": cluster.bootstrap, **options}).init_transactions(120)


def ask(query: str) -> list[int] | None:
    """None if the query has failed. A result with a warning must be right too."""
    done = subprocess.run([MAINSTEM, "sql", "--bootstrap", cluster.bootstrap, "--json", "-e", query], capture_output=True, text=True, check=False)
    if done.returncode:
        print(done.stderr)
        return None
    return [value or 0 for line in done.stdout.splitlines() for value in json.loads(line).values()]


def copied(query: str) -> int:
    with closing(sqlite3.connect(COPY, timeout=60)) as database:
        return database.execute(query).fetchone()[0] or 0


def watch_sinks() -> int:
    reads = 0
    while not ended.wait(0.02):
        for name in COPIED:
            total = copied(f"SELECT sum(n) FROM {name}")
            assert total == 0, f"the copy of {name} has the total {total}"
            reads += 1
    return reads


def watch_queries() -> int:
    answers = 0
    while not ended.is_set():
        for query in QUERIES:
            values = ask(query)
            assert not any(values or []), f"{query}: {values}"
            answers += values is not None
    return answers


def advance(counts: list[str]) -> None:
    """Waits until these values of the copy have changed a few times."""
    for query in 3 * counts:
        before = copied(query)
        wait(f"a change of {query}", lambda query=query, before=before: any(it.done() for it in watchers) or copied(query) != before, seconds=300)
    for watcher in watchers:
        assert not watcher.done(), watcher.result()


def pause() -> None:
    cluster.run("sql", "-e", "PAUSE credits")
    advance(["SELECT moves FROM moved"])
    cluster.run("sql", "-e", "RESUME credits")


def replace() -> None:
    """The input has lost a record, so only the state has the old sums."""
    extras.append(f", count(*) AS count_{len(extras)}")
    cluster.run("sql", "-e", f"CREATE OR REPLACE FORCE {CREDITS.format(''.join(extras))}")


def grow() -> None:
    for topic in partitions:
        partitions[topic] += 1
        cluster.run("topic", "alter", topic, "--partitions", partitions[topic], "--yes")


cluster, ended, extras = Cluster(), threading.Event(), []
workers = [Worker(cluster) for _ in range(2)]
partitions = dict.fromkeys(["moves", "entries", "accounts"], 2)
for name, count in partitions.items():
    cluster.run("topic", "create", name, "--partitions", count)
cluster.produce("entries", [(str(account), json.dumps({"account": account, "n": 0})) for account in range(12)])
cluster.produce("accounts", [(f'{{"account":{account}}}', json.dumps({"account": account, "n": 0})) for account in range(6)])
cluster.produce("moves", [("0", json.dumps({"account": 0, "n": 0}))])
sinks = "".join(f"CREATE SINK to_{name} FROM {name} WITH (connector = 'sqlite', path = '{COPY}', table = '{name}');" for name in COPIED)
cluster.run("sql", "--wait", "-e", PIPELINE + sinks)
wait("the tables", lambda: copied("SELECT count(*) FROM sqlite_master WHERE name IN ('" + "', '".join(COPIED) + "')") == len(COPIED))
admin = AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0})
for trimmed in admin.delete_records([TopicPartition("entries", 0, 1)]).values():
    trimmed.result()
cluster.run("sql", "--wait", "-e", "SELECT count(*) FROM net")
PROGRESS = ["SELECT moves FROM moved", "SELECT count(*) FROM moves", "SELECT sum(abs(n)) FROM net", "SELECT sum(abs(n)) FROM accounts"]
faults = [pause, replace, grow, grow, *([cluster, *workers][kill % 3].restart for kill in range(KILLS))]
RANDOM.shuffle(faults)
with ThreadPoolExecutor(5) as pool:
    watchers = [pool.submit(watch_sinks), pool.submit(watch_queries), *(pool.submit(flow, number) for number in range(3))]
    try:
        advance(PROGRESS)
        for fault in faults:
            fault()
            advance(PROGRESS)
            print("every total is 0 after", fault.__qualname__)
    finally:
        ended.set()
    print(*(watcher.result() for watcher in watchers[:2]), "reads of sinks and queries")

moves = [json.loads(it.value()) for it in cluster.read("moves")]
nets = [sum(it["n"] for it in moves if it["account"] == account) for account in range(6)]
wait("the view of all moves", lambda: copied("SELECT moves FROM moved") == len(moves))
wait("the copy of all moves", lambda: copied("SELECT count(*) FROM moves") == len(moves))
wait("the copy of the balances", lambda: [copied(f"SELECT n FROM net WHERE account = {it}") for it in range(6)] == nets)
check("the table has one row for each account", ask("SELECT count(*), sum(n) FROM accounts"), [6, 0])
print(len(moves), "moves")
