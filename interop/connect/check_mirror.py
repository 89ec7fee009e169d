"""Moves a transactional application and a Streams application from three Apache brokers to three nodes, while both sides are killed.

It follows docs/how-to/move-from-kafka.md. The source is Kafka 4.4, and then 2.8 with ZooKeeper. Every client family then resumes its group.
"""

import asyncio
import atexit
import shutil
import subprocess
import sys
import threading
from collections import Counter

import aiokafka
import kafka
from confluent_kafka import Consumer, Producer
from harness import CACHE, DIR, JAVA, KILLS, RANDOM, ROOT, check, jars, wait
from mirrors import Apache, Site

CLASSES = f"{jars('org.apache.kafka:kafka-streams:4.4.0', 'org.slf4j:slf4j-simple:1.7.36')}/*:{DIR}"
APPS = [*JAVA, "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", CLASSES, "MirrorApps"]
REPARTITION = "counter-KSTREAM-AGGREGATE-STATE-STORE-0000000002-repartition"


class Applications:
    """A producer of orders, and both Java programs. One that fails is started again."""

    def __init__(self, cluster, acknowledged, prefix):
        self.cluster, self.acknowledged, self.prefix, self.is_stopping = cluster, acknowledged, prefix, threading.Event()
        self.commands = [["copy"], ["count", str(DIR / f"state-{cluster.dirs[0].name}")]]
        self.running = [self.start(it) for it in self.commands]
        atexit.register(lambda: [it.kill() for it in self.running])
        self.producing, self.errors = True, []
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def start(self, command):
        with (DIR / f"{command[0]}.log").open("a") as log:
            return subprocess.Popen([*APPS, self.cluster.bootstrap, *command], stdout=log, stderr=log)

    def run(self):
        producer = Producer(self.cluster.client(enable_idempotence=True, message_timeout_ms=0))
        for number in range(10**9):
            if self.producing:
                value = f"{self.prefix}{number}"
                producer.produce("orders", value, value, on_delivery=lambda error, it: self.errors.append(error) if error else self.acknowledged.append(it.value().decode()))
            producer.poll(0)
            self.running = [it if it.poll() is None else self.start(command) for it, command in zip(self.running, self.commands)]
            if self.is_stopping.wait(0.02):
                break
        self.errors += ["unsent"] * producer.flush(120)

    def stop(self):
        self.is_stopping.set()
        self.thread.join()
        for it in self.running:
            it.terminate()
            it.wait()
        # The copier has no clean stop. A new producer with its id aborts its transaction, which would otherwise take a minute.
        self.cluster.transactional("copier")
        assert not self.errors, self.errors


def kill_one(cluster):
    cluster.restart(RANDOM.choice(cluster.servers))


def counts(cluster):
    return {it[3].decode(): int(it[4]) for it in cluster.records("counts")}


def promote(site, source):
    """Streams deletes from its repartition topic what it has read. If the mirror was down just then, that topic is copied anew."""
    while True:
        code, rows, err = site.attempt("mirror", "promote", "old", "--within", "2m")
        stopped = {name: it["detail"] for name, it in site.topics("old").items() if it["state"] == "stopped"}
        if code == 0:
            return rows
        assert list(stopped) == [REPARTITION] and "has deleted offsets" in stopped[REPARTITION], err
        print("the repartition topic is copied anew", flush=True)
        wait("resync", lambda: site.attempt("mirror", "resync", "old", "--discard")[0] == 0, pause=1)
        site.catches_up("old", source, REPARTITION)


def move(source, site):
    source.create("orders", "copies", "counts", partitions=3)
    acknowledged = []
    old = Applications(source, acknowledged, "old-")
    wait("both applications", lambda: counts(source) and source.read("copies"), seconds=300, pause=2)
    listed = site.must("mirror", "create", "old", "--from", source.bootstrap, "--dry-run")
    follows = {(it["kind"], it["name"]) for it in listed if it["verdict"] == "follows"}
    check("a dry run lists the topics and groups", {("topic", "orders"), ("topic", REPARTITION), ("group", "copier"), ("group", "counter")} <= follows)
    site.link("old", source, ".*")
    for turn in range(KILLS):
        before = len(acknowledged)
        kill_one([source, site][turn % 2])
        wait("further orders", lambda before=before: len(acknowledged) > before + 200)

    code, _, err = site.attempt("mirror", "promote", "old", "--within", "10s")
    is_stopped = "has deleted offsets" in err
    check("a promotion waits for the applications", (code, is_stopped or "still gets records" in err or "open transaction" in err), (1, True))
    waiting = site.command("mirror", "promote", "old", "--within", "5m")
    wait("the promotion", lambda: waiting.poll() is not None or site.topics("old").get("orders", {}).get("state") == "promoting")
    waiting.kill()
    for cluster in (site, source):
        kill_one(cluster)
    old.stop()
    kill_one(RANDOM.choice([site, source]))
    # The promotion whose command was killed may have ended by itself.
    if site.topics("old")["orders"]["state"] != "promoted":
        ends = {(it["topic"], it["partition"]): it["copied_to"] for it in promote(site, source)}
        check("the promotion has all that the source has", bool(ends) and all(source.range(*place)[1] == end for place, end in ends.items()))
    site.kill()
    site.start()
    wait("the cluster", lambda: site.attempt("reconcile", "old")[0] != 3, pause=1)
    check("reconcile finds no difference", site.attempt("reconcile", "old")[0], 0)
    theirs = source.dump(["orders", "copies", "counts"])
    wait("the first node's replicas", lambda: len(site.dump(["orders", "copies", "counts"])) == len(theirs) + 9, pause=1)
    ours = [it for it in site.dump(["orders", "copies", "counts"]) if "producerId: -1 producerEpoch: 32767" not in it]
    check(f"kafka-dump-log shows the same {len(theirs)} batches with the same checksums, and a seal in each partition", ours, theirs)

    new, before = Applications(site, acknowledged, "new-"), len(acknowledged)
    wait("new orders", lambda: len(acknowledged) > before + 300)
    kill_one(site)
    new.producing = False
    wait("all copies", lambda: len(site.read("copies")) >= len(site.read("orders")) and sum(counts(site).values()) >= len(site.read("orders")), seconds=300, pause=2)
    new.stop()
    check(f"each of {len(acknowledged)} orders is there once", sorted(site.values("orders")), sorted(acknowledged))
    check("each is copied once", sorted(site.values("copies")), sorted(acknowledged))
    check("each is counted once", counts(site), Counter(it[-1] for it in acknowledged))


def output(*command, cwd=None):
    return [int(it) for it in subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True, timeout=300, cwd=cwd).stdout.split()[:2]]


def with_node(client, *arguments):
    folder = CACHE / f"first-{client}"
    shutil.copytree(ROOT / "interop" / client, folder, dirs_exist_ok=True)
    subprocess.run(["npm", "ci", "--silent", "--no-audit", "--no-fund"], cwd=folder, check=True)
    return output("node", "first.mjs", *arguments, cwd=folder)


def with_librdkafka(bootstrap, topic, group):
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": group, "auto.offset.reset": "error", "enable.auto.commit": False})
    consumer.subscribe([topic])
    return [it.offset() for it in consumer.consume(2, 60)]


def with_kafka_python(bootstrap, topic, group):
    consumer = kafka.KafkaConsumer(topic, bootstrap_servers=bootstrap, group_id=group, enable_auto_commit=False, consumer_timeout_ms=60_000)
    return [next(consumer).offset for _ in range(2)]


async def with_aiokafka(bootstrap, topic, group):
    async with aiokafka.AIOKafkaConsumer(topic, bootstrap_servers=bootstrap, group_id=group, enable_auto_commit=False) as consumer:
        return [(await asyncio.wait_for(consumer.getone(), 60)).offset for _ in range(2)]


CLIENTS = {
    "java": lambda bootstrap, *rest: output(*APPS, bootstrap, "first", *rest),
    "librdkafka": with_librdkafka,
    "kcat": lambda bootstrap, topic, group: output("kcat", "-q", "-b", bootstrap, "-G", group, "-c2", "-f", "%o ", topic),
    "kafka-python": with_kafka_python,
    "aiokafka": lambda *all: asyncio.run(with_aiokafka(*all)),
    "franz-go": lambda *all: output("go", "run", "./first", *all, cwd=ROOT / "interop/franz-go"),
    "kafkajs": lambda *all: with_node("kafkajs", *all),
    "platformatic": lambda *all: with_node("platformatic", *all),
}


def resume(source, site):
    """The source's leader epoch is 50 or more, and ours is 0. Each group has one record left before the seal."""
    gaps = {"promoted": 1, "failed": 2**30}
    source.create(*gaps)
    for topic in gaps:
        subprocess.run([*APPS, source.bootstrap, "epochs", topic, "50"], check=True, timeout=300)
        source.write(topic, map(str, range(10)))
        epoch = source.read(topic)[-1].leader_epoch()
        assert epoch >= 50, epoch
        for client in CLIENTS:
            source.commit(f"{client}-{topic}", topic, 9, leader_epoch=epoch)
    site.catches_up("old", source, *gaps)
    wait("the offsets", lambda: all(site.committed(f"{client}-failed", "failed").offset == 9 for client in CLIENTS), pause=1)
    site.must("mirror", "promote", "old", "--topics", "promoted")
    site.must("mirror", "failover", "old", "--topics", "failed")
    for topic, gap in gaps.items():
        site.write(topic, ["new"])
        for client, first in CLIENTS.items():
            check(f"{client} resumes at the exact offset, and reads across the seal of {topic}", first(site.bootstrap, topic, f"{client}-{topic}"), [9, 10 + gap])


subprocess.run(["javac", "-cp", CLASSES, "-d", DIR, ROOT / "interop/connect/MirrorApps.java"], check=True)
for version in sys.argv[1:] or ["4.4", "2.8"]:
    print(f"Apache Kafka {version}", flush=True)
    source, site = Apache(3, zookeeper=version == "2.8"), Site(3)
    move(source, site)
    if version == "4.4":
        resume(source, site)
    source.kill()
    site.kill()
