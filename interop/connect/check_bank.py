"""The bank test on workers beside a cluster: every total that a view publishes is 0, and every query without a warning reads one snapshot.

Transfers flow while workers and nodes are killed, and while a view is replaced.
"""

import json
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import Producer
from harness import KILLS, MAINSTEM, RANDOM, Cluster, Worker, check, wait

VIEWS = """CREATE SOURCE transfers (sender INT, receiver INT, amount BIGINT);
    CREATE MATERIALIZED VIEW credits AS SELECT receiver AS account, sum(amount) AS n FROM transfers GROUP BY receiver;
    CREATE MATERIALIZED VIEW debits AS SELECT sender AS account, sum(amount) AS n FROM transfers GROUP BY sender;
    CREATE MATERIALIZED VIEW balances AS SELECT c.account, c.n - d.n AS n FROM credits c JOIN debits d ON c.account = d.account;
    CREATE MATERIALIZED VIEW total AS SELECT sum(n) AS n, sum(abs(n)) AS spread FROM balances;
    SELECT n FROM total"""
REPLACE = "CREATE OR REPLACE FORCE MATERIALIZED VIEW credits AS SELECT receiver AS account, sum(amount) AS n, count(*) AS m FROM transfers GROUP BY receiver"
QUERY = "SELECT (SELECT sum(amount) FROM transfers) AS sent, (SELECT sum(n) FROM credits) AS credits, (SELECT sum(n) FROM debits) AS debits"
NO_SNAPSHOT = "may be from different moments"


def transfer(partition, sender, receiver, amount):
    producer.produce("transfers", json.dumps({"sender": sender, "receiver": receiver, "amount": amount}), partition=partition)


def flow():
    while not ended.wait(0.02):
        transfer(RANDOM.randrange(3), RANDOM.randrange(10), RANDOM.randrange(10), 1)


def snapshot():
    """The number of transfers. None if the query has warned or failed."""
    done = subprocess.run([MAINSTEM, "sql", "--bootstrap", cluster.bootstrap, "--json", "-e", QUERY], capture_output=True, text=True, check=False)
    if done.returncode or NO_SNAPSHOT in done.stderr:
        print(done.stderr)
        return None
    sums = set(json.loads(done.stdout).values())
    assert len(sums) == 1, done.stdout
    return sums.pop()


def follow(when):
    first = wait("a snapshot", snapshot, seconds=300)
    wait("more transfers", lambda: (snapshot() or 0) > first + 20, seconds=300)
    check(f"every total is 0 {when}", {json.loads(it.value())["n"] for it in cluster.read("total")}, {0})


cluster, ended = Cluster(), threading.Event()
workers = [Worker(cluster) for _ in range(2)]
producer = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True, "log_level": 0})
cluster.run("topic", "create", "transfers", "--partitions", 3)
# Each partition opens all accounts, so that the join has them in every prefix.
for at in range(30):
    transfer(at // 10, at % 10, at % 10, 0)
assert producer.flush(120) == 0
cluster.run("sql", "--wait", "-e", VIEWS)
with ThreadPoolExecutor() as pool:
    flowing = pool.submit(flow)
    try:
        follow("at the start")
        check("a healthy pipeline has snapshots", all(snapshot() for _ in range(10)))
        for kill in range(KILLS):
            [*workers, cluster][kill % 3].restart()
            follow(f"after kill {kill + 1}")
        cluster.run("sql", "-e", REPLACE)
        follow("after a replacement")
    finally:
        ended.set()
    flowing.result()
print(len(cluster.read("total")), "totals")
