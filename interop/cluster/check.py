"""Kills and stops the nodes of a cluster under load, and judges the result. `cargo xtask cluster` runs it: see ../README.md.

It prints KILL, STOP or START with node ids, and reads a line when that is done. Node N has its data in DIR/node-N/data.
"""
import argparse
import json
import subprocess
import sys
import threading
import time
from collections import Counter
from pathlib import Path

import history
import replicas
from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient
from history import PARTITIONS
from tools import JAVA, ToolFailed, Tools
from tools import check as check_tools

HERE, NODES = Path(__file__).parent, (1, 2, 3)
# Seconds for anything that must happen. It isn't a measure of speed.
PATIENCE = 120
# How many events of each kind show that a load works.
PROGRESS = {"acked": 100, "committed": 3, "aborted": 1, "marked": 5, "read": 100}
GAPS = {"acked": "records", "committed": "transactions", "marked": "offsets"}


class Stuck(Exception):
    pass


def say(*words):
    print(*words, flush=True)


def ask(verb, *nodes):
    say(verb, *nodes)
    if not sys.stdin.readline():
        sys.exit("the launcher has gone")


def wait(what, missing):
    """Waits until `missing` returns nothing."""
    end = time.monotonic() + PATIENCE
    while found := missing():
        if time.monotonic() > end:
            raise Stuck(f"waited {PATIENCE} s for {what}: {found}")
        time.sleep(0.2)


class Load:
    """A client's process, and what it has printed."""

    def __init__(self, client, command, folder):
        self.client, self.events, self.counts, self.read = client, [], Counter(), set()
        self.kinds = list(PROGRESS) if client in history.FULL_LOADS else ["acked", "read"]
        with open(folder / f"{client}.log", "w") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, stderr=log)
        self.listener = threading.Thread(target=self.listen, args=[folder / f"{client}.history"], daemon=True)
        self.listener.start()
        # One starts after the other. On a small machine, the running loads would starve Java's compiler.
        wait(f"the start of {client}", lambda: self.must_work() or not self.events)

    def listen(self, path):
        with open(path, "w", buffering=1) as file:
            for line in self.process.stdout:
                file.write(line)
                at, kind, *words = line.split()
                self.events.append((int(at), kind, *words))
                self.counts[kind] += 1
                if kind == "read":
                    self.read.add((words[1], words[4].partition("@")[0]))

    def must_work(self):
        if self.counts["failed"] or self.process.poll() is not None:
            raise Stuck(f"the load of {self.client} has failed")

    def drain(self):
        print(file=self.process.stdin, flush=True)
        wait(f"the last acknowledgements of {self.client}", lambda: self.must_work() or not self.counts["sent"])
        wait(f"the last records of {self.client}", lambda: self.must_work() or max(0, len(history.topics(self.client)) * self.counts["acked"] - len(self.read)))

    def end(self):
        self.process.stdin.close()
        self.listener.join()


class Check:
    def __init__(self, options):
        self.options, self.periods, self.problems, self.down = options, [], [], ()
        bootstrap = ",".join(options.addresses)
        self.client = {"bootstrap.servers": bootstrap, "log_level": 0, "reconnect.backoff.max.ms": 500}
        self.tools = Tools(options.class_path, options.addresses)
        wait("three nodes", self.out_of_sync)
        commands = {"java": [*JAVA, "-cp", options.class_path, HERE / "Load.java"], "librdkafka": [sys.executable, HERE / "librdkafka.py"]}
        commands |= {client: [sys.executable, HERE / "plain.py", client] for client in ("kafka-python", "aiokafka", "kcat")}
        if options.apache_kafka:
            # On Apache Kafka, Debian's librdkafka can't recover from a lost response while another request is in flight. See "A cluster" in ../README.md.
            commands["kcat"].append("max.in.flight=1")
        commands |= options.built_loads
        self.topics = [topic for client in commands for topic in history.topics(client)]
        for topic in self.topics:
            self.tools.once(1, f"TopicCommand --create --topic {topic} --partitions {PARTITIONS}")
        wait("the new topics", self.out_of_sync)
        self.loads = [Load(client, [*command, bootstrap], options.dir) for client, command in commands.items()]

    def metadata(self, node=1):
        return AdminClient({**self.client, "bootstrap.servers": self.options.addresses[node - 1]}).list_topics(timeout=5)

    def partitions(self, node=1):
        topics = self.metadata(node).topics.values()
        return {f"{topic.topic}-{index}": partition for topic in topics for index, partition in topic.partitions.items()}

    def out_of_sync(self):
        try:
            for node in NODES:
                if len(brokers := self.metadata(node).brokers) < len(NODES):
                    return f"node {node} lists the brokers {sorted(brokers)}"
                for name, partition in self.partitions(node).items():
                    if partition.leader < 0 or len(partition.isrs) < len(NODES):
                        return f"node {node} says that {name} has leader {partition.leader} and ISR {partition.isrs}"
        except KafkaException as error:
            return error
        return None

    def progress(self, when):
        before = [load.counts.copy() for load in self.loads]

        def missing():
            pairs = [(load, counts) for load, counts in zip(self.loads, before) if not load.must_work()]
            return [f"{load.client} {kind}" for load, counts in pairs for kind in load.kinds if load.counts[kind] < counts[kind] + PROGRESS[kind]]

        wait(f"progress {when}", missing)

    def period(self, name, action):
        """Runs an action, waits until every load works again, and keeps the times for the table of gaps."""
        say(name)
        began = time.time() * 1000
        action()
        self.progress(f"after: {name}")
        self.periods.append((name, began, time.time() * 1000))

    def start(self, *nodes):
        ask("START", *nodes)
        self.down = ()
        wait("all replicas to be in sync", self.out_of_sync)

    def balance(self):
        """Returns every partition to its first replica, so that the next victim leads some."""
        def missing():
            self.tools.soon(1, "LeaderElectionCommand --election-type preferred --all-topic-partitions")
            return [name for name, partition in self.partitions().items() if partition.leader != partition.replicas[0]]

        self.period("elect the preferred leaders", lambda: wait("the preferred leaders", missing))

    def outage(self, name, verb, node):
        self.down = (node,)
        self.period(f"{name} (node {node})", lambda: ask(verb, node))
        self.period(f"start node {node}", lambda: self.start(node))

    def kill_all(self):
        ask("KILL", *NODES)
        if self.options.cut_logs:
            for folder in self.folders("java-plain-0"):
                kept = replicas.batches(folder)[:-20]
                max(folder.glob("*.log")).write_bytes(b"".join(kept))
        self.start(*NODES)

    def round(self):
        leaders = {partition.leader for name, partition in self.partitions().items() if "-plain-" in name}
        self.outage("kill -9 a partition's leader", "KILL", min(leaders - {self.tools.quorum_leader()}))
        self.balance()
        self.outage("kill -9 the quorum's leader", "KILL", self.tools.quorum_leader())
        self.balance()
        self.period("kill -9 all nodes, and start them", self.kill_all)
        self.balance()
        for node in NODES:
            self.outage("stop politely", "STOP", node)
        self.balance()

    def fill(self, topic):
        producer = Producer({**self.client, "enable.idempotence": True})
        for number in range(10):
            producer.produce(topic, str(number), partition=0)
        if producer.flush(PATIENCE):
            raise Stuck(f"{topic} doesn't accept records")

    def run(self):
        self.progress("at the start")
        self.period("no fault", lambda: None)
        for _ in range(self.options.rounds):
            self.round()

    def finish(self):
        if self.down:
            self.start(*self.down)
        for load in self.loads:
            load.drain()
        for node in NODES:
            try:
                check_tools(self.tools, node, self.options.dir, self.fill)
                say(f"Apache Kafka's tools work through node {node}")
            except ToolFailed as error:
                self.problems.append(str(error))

    def read_logs(self):
        """Reads the committed records of every partition from its start."""
        logs = {(topic, partition): [] for topic in self.topics for partition in range(PARTITIONS)}
        consumer = Consumer({**self.client, "group.id": "judge", "enable.auto.commit": False, "enable.partition.eof": True,
                             "isolation.level": "read_committed", "check.crcs": True})
        consumer.assign([TopicPartition(*key, OFFSET_BEGINNING) for key in logs])
        unfinished = set(logs)

        def missing():
            for record in consumer.consume(100_000, 0.2):
                key = record.topic(), record.partition()
                if not record.error():
                    logs[key].append((record.offset(), record.value().decode()))
                elif record.error().code() == KafkaError._PARTITION_EOF:
                    unfinished.discard(key)
            return unfinished

        wait("the end of every partition", missing)
        consumer.close()
        return logs

    def folders(self, partition):
        return [self.options.dir / f"node-{node}" / "data" / partition for node in NODES]

    def compare_replicas(self):
        """Covers the internal topics, too. A follower may lag for a moment, so a partition passes once its files are equal."""
        left, sizes = dict.fromkeys(self.partitions()), {}

        def missing():
            for name in list(left):
                found = [replicas.batches(folder) for folder in self.folders(name)]
                left[name] = replicas.difference(found)
                if not left[name]:
                    del left[name]
                    sizes[name] = len(found[0])
            return dict(list(left.items())[:5])

        wait("equal replicas", missing)
        if empty := [topic for topic in [*self.topics, "__consumer_offsets", "__transaction_state"]
                     if not any(size for name, size in sizes.items() if name.startswith(topic))]:
            raise Stuck(f"found no batches of {empty} to compare")
        say(f"the replicas of {len(sizes)} partitions are equal in all {sum(sizes.values())} batches")

    def judge(self):
        logs = self.read_logs()
        for load in self.loads:
            by_rule = {}
            for rule, text in history.judge(load.client, load.events, logs):
                by_rule.setdefault(rule, []).append(text)
            self.problems += [f"{load.client}, {rule} ({len(texts)} times): {texts[0]}" for rule, texts in by_rule.items()]
            say(f"{load.client}:", ", ".join(f"{load.counts[kind]} {kind}" for kind in [*load.kinds, "error"]))
        self.compare_replicas()
        if not self.problems:
            self.judge_the_judge(logs)

    def judge_the_judge(self, logs):
        found = []
        for load in self.loads:
            for rule, *evidence in history.planted(load.client, load.events, logs):
                found.append((rule, rule in dict(history.judge(load.client, *evidence))))
        sound = replicas.batches(self.folders("java-plain-0")[0])
        found += [("replicas", bool(replicas.difference([sound, sound, faulty]))) for faulty in replicas.planted(sound)]
        self.problems += [f"the rule `{rule}` missed a planted fault" for rule, caught in found if not caught]
        say(f"the checker found {sum(caught for _, caught in found)} of {len(found)} planted faults")

    def print_gaps(self):
        columns = [(load, kind) for load in self.loads for kind in GAPS if kind in load.kinds]
        say(f"{'longest gap in acknowledgements, ms':42}" + "".join(f"{load.client:>13}" for load, _ in columns))
        say(" " * 42 + "".join(f"{GAPS[kind]:>13}" for _, kind in columns))
        for name, began, ended in self.periods:
            say(f"{name:42}" + "".join(f"{history.longest_gap(load.events, kind, began, ended):13}" for load, kind in columns))

    def attempt(self, step):
        try:
            step()
        except (Stuck, ToolFailed, KafkaException) as error:
            say("failed:", error)
            self.problems.append(str(error))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--class-path", required=True)
    parser.add_argument("--built-loads", type=json.loads, required=True, help="the command of each load that needs a build")
    parser.add_argument("--dir", type=Path, required=True)
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--cut-logs", action="store_true")
    parser.add_argument("--apache-kafka", action="store_true")
    parser.add_argument("addresses", nargs=len(NODES))
    check = Check(parser.parse_args())
    check.attempt(check.run)
    check.attempt(check.finish)
    for load in check.loads:
        load.end()
    check.print_gaps()
    # Also after a failure: what was lost often explains why a load is stuck.
    check.attempt(check.judge)
    for problem in check.problems:
        say("PROBLEM", problem)
    sys.exit(1 if check.problems else 0)


main()
