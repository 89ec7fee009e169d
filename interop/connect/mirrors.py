"""What the checks of mirrors share: Apache Kafka as the source, Mainstem as the other site, and ways to compare both."""

import json
import re
import signal
import subprocess
import uuid
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from confluent_kafka import (
    Consumer,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, NewTopic
from harness import (
    DIR,
    JAVA,
    KAFKA_CLASS_PATH,
    MAINSTEM,
    QUICK_KAFKA,
    Clients,
    Server,
    free_port,
    jars,
    wait,
)

APACHE = [*JAVA, "-cp", str(KAFKA_CLASS_PATH)]
Row = dict[str, Any]


class Servers(Clients):
    """The processes of one cluster, with their data directories."""

    bootstrap: str
    servers: list[Server]
    dirs: list[Path]
    login: Row | None = None

    def start_all(self, commands: Iterable[tuple[str, list[Any], int]]) -> None:
        """The nodes of a cluster wait for each other."""
        with ThreadPoolExecutor(8) as pool:
            self.servers = list(pool.map(lambda it: Server(*it), commands))

    def kill(self, how: int = signal.SIGKILL) -> None:
        for server in self.servers:
            server.kill(how)

    def start(self) -> None:
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(Server.start, [it for it in self.servers if it.process.poll() is not None]))

    def restart(self, server: Server) -> None:
        server.restart()

    def client(self, **more: Any) -> dict[str, Any]:
        return {"bootstrap.servers": self.bootstrap, "log_level": 0, **(self.login or {}), **{name.replace("_", "."): it for name, it in more.items()}}

    def admin(self, method: str, *arguments: Any, **options: Any) -> list[Any]:
        client = AdminClient(self.client())
        futures = getattr(client, method)(*arguments, **options)
        return [it.result(120) for it in (futures.values() if isinstance(futures, dict) else [futures])]

    def create(self, *topics: str, partitions: int = 1, config: dict[str, Any] | None = None) -> None:
        self.admin("create_topics", [NewTopic(it, partitions, len(self.servers), config=config or {}) for it in topics])

    def write(self, topic: str, values: Iterable[Any], **options: Any) -> None:
        """One batch in partition 0. A value may be a pair of key and value."""
        producer, errors = Producer(self.client(linger_ms=1000, **options)), []
        producer.list_topics(topic, timeout=60)
        for it in values:
            key, value = it if isinstance(it, tuple) else (None, it)
            producer.produce(topic, value, key, partition=0, on_delivery=lambda error, _: errors.append(error))
        assert producer.flush(120) == 0 and not any(errors), errors

    def transactional(self, name: str) -> Producer:
        producer = Producer(self.client(transactional_id=name, transaction_timeout_ms=900_000))
        producer.init_transactions(120)
        return producer

    def records(self, topic: str) -> list[tuple[Any, ...]]:
        return sorted((it.partition(), it.offset(), it.timestamp(), it.key(), it.value(), it.headers()) for it in self.read(topic))

    def values(self, topic: str) -> list[str]:
        return [it[4].decode() for it in self.records(topic)]

    def range(self, topic: str, partition: int = 0) -> tuple[int, int]:
        consumer = Consumer(self.client(group_id="ranges", isolation_level="read_uncommitted"))

        def offsets() -> tuple[int, int] | None:
            try:
                return consumer.get_watermark_offsets(TopicPartition(topic, partition), timeout=60)
            except KafkaException as error:
                # A new leader gives this answer until its followers have fetched (KIP-207).
                if error.args[0].code() != KafkaError.OFFSET_NOT_AVAILABLE:
                    raise
                return None

        found = wait(f"the high watermark of {topic}", offsets)
        consumer.close()
        return found

    def commit(self, group: str, topic: str, offset: int, **more: Any) -> None:
        consumer = Consumer(self.client(group_id=group))
        consumer.commit(offsets=[TopicPartition(topic, 0, offset, **more)], asynchronous=False)
        consumer.close()

    def committed(self, group: str, topic: str) -> TopicPartition:
        consumer = Consumer(self.client(group_id=group))
        [found] = consumer.committed([TopicPartition(topic, 0)], timeout=60)
        consumer.close()
        return found

    def dump(self, topics: Iterable[str]) -> list[str]:
        """The batches on the first node's disk, as `kafka-dump-log` shows them. Only their leader epochs and places in the files are left out."""
        files = sorted(str(file) for topic in topics for file in self.dirs[0].glob(f"{topic}-[0-9]*/*.log"))
        command = [*APACHE, "org.apache.kafka.tools.DumpLogSegments", "--files", ",".join(files)]
        batches, partition = [], ""
        for line in subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines():
            if line.startswith("Dumping"):
                partition = line.split("/")[-2]
            elif line.startswith("baseOffset"):
                batches.append(partition + " " + re.sub(r"(partitionLeaderEpoch|position): \S+ ", "", line))
        return batches


class Apache(Servers):
    """Apache Kafka 4.4, or with `zookeeper` 2.8."""

    def __init__(self, count: int = 1, more: Row | None = None, zookeeper: bool = False, java: list[str] = JAVA, data: Path | None = None, host: str = "127.0.0.1") -> None:
        ports, controllers = ([free_port() for _ in range(count)] for _ in range(2))
        self.bootstrap, self.dirs = ",".join(f"{host}:{it}" for it in ports), [data or DIR / f"kafka-{it}" for it in ports]
        shared = {**QUICK_KAFKA, "group.initial.rebalance.delay.ms": 0, "auto.create.topics.enable": "false", "share.coordinator.state.topic.num.partitions": 1}
        for name in ["offsets.topic", "transaction.state.log", "share.coordinator.state.topic", "default"]:
            shared |= {f"{name}.replication.factor": count, f"{name}.min.isr": min(count, 2)}
        shared["min.insync.replicas"] = min(count, 2)
        java, commands, cluster = [*java, "-Xmx1g", "-cp"], [], uuid.uuid4().hex[:21] + "A"
        if zookeeper:
            java.append(f"{jars('org.apache.kafka:kafka_2.13:2.8.2', 'org.slf4j:slf4j-nop:1.7.36')}/*")
            (DIR / "zoo.cfg").write_text(f"dataDir={DIR}/zoo\nclientPortAddress=127.0.0.1\nclientPort={controllers[0]}\nadmin.enableServer=false\n")
            Server("zookeeper", [*java, "org.apache.zookeeper.server.ZooKeeperServerMain", DIR / "zoo.cfg"], controllers[0])
            shared |= {"zookeeper.connect": f"127.0.0.1:{controllers[0]}", "zookeeper.session.timeout.ms": 6000}
        else:
            # The first logger on the class path counts.
            java += [f"{jars('org.slf4j:slf4j-simple:1.7.36')}/*:{KAFKA_CLASS_PATH}", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"]
            voters = ",".join(f"{at}@127.0.0.1:{it}" for at, it in enumerate(controllers, 1))
            shared |= {"process.roles": "broker,controller", "controller.quorum.voters": voters, "controller.listener.names": "CONTROLLER"}
        for node, (port, controller, folder) in enumerate(zip(ports, controllers, self.dirs, strict=True), 1):
            listeners = f"CLIENTS://{'127.0.0.1' if host == '127.0.0.1' else ''}:{port}" + ("" if zookeeper else f",CONTROLLER://127.0.0.1:{controller}")
            own = {"broker.id" if zookeeper else "node.id": node, "log.dirs": folder, "listeners": listeners, "advertised.listeners": f"CLIENTS://{host}:{port}"}
            own |= {"inter.broker.listener.name": "CLIENTS", "listener.security.protocol.map": "CLIENTS:PLAINTEXT,CONTROLLER:PLAINTEXT"}
            file = DIR / f"kafka-{port}.properties"
            file.write_text("".join(f"{name}={value}\n" for name, value in (shared | own | (more or {})).items()))
            if not zookeeper and not data:
                subprocess.run([*java, "kafka.tools.StorageTool", "format", "-t", cluster, "-c", file], check=True, capture_output=True)
            commands.append(("kafka", [*java, "kafka.Kafka", file], port))
        self.start_all(commands)
        self.has_zookeeper = zookeeper
        self.await_registrations(count)

    def restart(self, server: Server) -> None:
        server.kill()
        self.await_registrations(len(self.servers) - 1)
        server.start()
        self.await_registrations(len(self.servers))

    def await_registrations(self, count: int) -> None:
        """A broker listens before it registers in ZooKeeper. It then exits if ZooKeeper still has the session of its previous run."""
        if self.has_zookeeper:
            wait(f"{count} brokers", lambda: len(AdminClient(self.client()).list_topics(timeout=60).brokers) == count, pause=0.5)


class Site(Servers):
    """A lone node of Mainstem, or a cluster."""

    def __init__(self, count: int = 1, *options: str, wrapper: tuple[str, ...] = ()) -> None:
        ports, members, self.http = ([free_port() for _ in range(count)] for _ in range(3))
        self.bootstrap, self.dirs = ",".join(f"127.0.0.1:{it}" for it in ports), [DIR / f"site-{it}" for it in ports]
        self.options: list[str] = []
        commands = []
        for port, member, http, folder in zip(ports, members, self.http, self.dirs, strict=True):
            command = [*(it.format(dir=folder) for it in wrapper), MAINSTEM, "server", "--data-dir", folder, "--listen", f"127.0.0.1:{port}", "--http", f"127.0.0.1:{http}"]
            command += ["--connect=off", "--psql=off", f"--registry=127.0.0.1:{free_port()}", "-ogroup.initial.rebalance.delay.ms=0", *options]
            if count > 1:
                command += ["--cluster", ",".join(f"127.0.0.1:{it}" for it in members), "--cluster-listen", f"127.0.0.1:{member}"]
            commands.append(("site", command, port))
        self.start_all(commands)

    def command(self, *arguments: Any) -> subprocess.Popen[str]:
        command = [MAINSTEM, *map(str, arguments), "--bootstrap", self.bootstrap, "--json", "--yes", *self.options]
        return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)

    def attempt(self, *arguments: Any) -> tuple[int, list[Row], str]:
        """The exit code, the rows and the messages of a command."""
        running = self.command(*arguments)
        out, err = running.communicate(timeout=300)
        return running.returncode, [json.loads(it) for it in out.splitlines()], err

    def must(self, *arguments: Any) -> list[Row]:
        code, rows, err = self.attempt(*arguments)
        assert code == 0, f"{arguments}: {rows} {err}"
        return rows

    def link(self, name: str, source: Servers, topics: str, *options: Any) -> None:
        wait("this cluster", lambda: self.attempt("mirror", "status")[0] < 3)
        self.must("mirror", "create", name, "--from", source.bootstrap, "--topics", topics, *options)

    def topics(self, link: str) -> dict[str, Row]:
        return {it["topic"]: it for it in self.attempt("mirror", "status", link)[1]}

    def reaches(self, link: str, topic: str, state: str) -> str:
        """Waits for a state, and returns its cause."""
        seen: Row = {}

        def is_there() -> bool:
            seen.update(self.topics(link).get(topic, {}))
            assert seen.get("state") != "stopped" or state == "stopped", seen
            return seen.get("state") == state

        try:
            wait(f"{topic} to be {state}", is_there, pause=0.3)
        except TimeoutError as error:
            raise TimeoutError(f"{error}: {seen}") from None
        return seen["detail"] or ""

    def catches_up(self, link: str, source: Servers, *topics: str) -> None:
        for topic in topics:
            self.reaches(link, topic, "current")
            wait(f"the offsets of {topic}", lambda topic=topic: self.range(topic) == source.range(topic))
