"""What the checks share: a cluster, workers, PostgreSQL, and ways to kill them.

`cargo xtask connect` sets the environment:

    MAINSTEM    the binary
    AGAINST     whose log to use: mainstem or kafka
    NODES       how many nodes it has
    XTASK       the program that starts them
    KILLS, SEED how often to kill something, and what decides when

Every process ends with the script. Their logs are printed if a check fails.
"""

import atexit
import hashlib
import json
import os
import random
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path

import psycopg
import requests
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition

ROOT = Path(__file__).resolve().parents[2]
CACHE = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "mainstem"
MAINSTEM = os.environ.get("MAINSTEM", str(ROOT / "target/release/mainstem"))
AGAINST = os.environ.get("AGAINST", "mainstem")
NODES = int(os.environ.get("NODES", "1"))
KAFKA_CLASS_PATH = os.environ.get("KAFKA_CLASS_PATH")
KILLS = int(os.environ.get("KILLS", "3"))
SEED = int(os.environ.get("SEED", "1"))
JAVA = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
# A killed broker can register again only after its session has ended. Few partitions load sooner.
QUICK_KAFKA = {"broker.heartbeat.interval.ms": 500, "broker.session.timeout.ms": 3000, "offsets.topic.num.partitions": 3, "transaction.state.log.num.partitions": 3}

RANDOM = random.Random(SEED)
DIR = Path(tempfile.mkdtemp(prefix="mainstem-connect-"))
DIR.chmod(0o755)  # PostgreSQL may run as another user
atexit.register(shutil.rmtree, DIR, ignore_errors=True)
signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))


def _show_logs(*error):
    for log in sorted([*DIR.glob("*.log"), *DIR.glob("cluster-*/*/log")]):
        lines = log.read_text(errors="replace").splitlines()[-15:]
        print(f"--- {log.relative_to(DIR)}", *(line[:400] for line in lines), sep="\n", file=sys.stderr)
    sys.__excepthook__(*error)
    # A launcher's exit code tells if Apache Kafka has lost markers. See `crates/xtask/src/interop/lost_markers.rs`.
    sys.exit(max([1, *(cluster.close() for cluster in Cluster.started)]))


sys.excepthook = _show_logs


def check(what, found, expected=True):
    """Fails unless two values are equal."""
    if found != expected:
        raise AssertionError(f"{what}\n  found:    {found!r:.3000}\n  expected: {expected!r:.3000}")
    print(f"CHECK {what}", flush=True)


def wait(what, probe, seconds=120, pause=0.1):
    """Returns the first result of `probe` that is true. An expensive probe needs a longer `pause` between calls."""
    deadline = time.monotonic() + seconds
    while not (result := probe()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {seconds} s for {what}")
        time.sleep(pause)
    return result


def chosen(names: list[str], others: Sequence[str] = ()) -> list[str]:
    """The parts that the command line names. By default, all. It may also name `others`, which belong to another choice."""
    if unknown := set(sys.argv[1:]) - {*names, *others}:
        sys.exit(f"there is no part {', '.join(sorted(unknown))}; choose from {', '.join([*names, *others])}")
    return [name for name in names if name in sys.argv[1:]] or names


def run_chosen(*cases: Callable[[], None]) -> None:
    by_name = {case.__name__: case for case in cases}
    for name in chosen(list(by_name)):
        by_name[name]()


def _listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


# Below the ports of outgoing connections, so that none of them takes the port of a killed server.
_PORTS = iter(random.sample(range(10_000, 32_000), 1000))


def free_port():
    return next(port for port in _PORTS if not _listens(port))


def jars(*artifacts):
    """Fetches `group:artifact:version[:classifier]` from Maven, with dependencies. Returns the folder of the jars."""
    folder = CACHE / f"jars-{hashlib.sha256(' '.join(artifacts).encode()).hexdigest()[:12]}"
    if not (folder / "complete").exists():

        def name(*parts):
            return "".join(f"<{tag}>{part}</{tag}>" for tag, part in zip(["groupId", "artifactId", "version", "classifier"], parts))

        needed = "".join(f"<dependency>{name(*artifact.split(':'))}</dependency>" for artifact in artifacts)
        folder.mkdir(parents=True, exist_ok=True)
        project = f"<modelVersion>4.0.0</modelVersion>{name('mainstem', 'jars', 1)}<dependencies>{needed}</dependencies>"
        (folder / "pom.xml").write_text(f"<project>{project}</project>")
        subprocess.run(["mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=libs"], cwd=folder, check=True)
        (folder / "complete").touch()
    return folder / "libs"


class Server:
    """A process that listens on a port."""

    def __init__(self, name, command, port, env=None, user=None):
        self.command, self.port, self.user = [str(word) for word in command], port, user
        self.env = {**os.environ, **(env or {})}
        self.log = DIR / f"{name}-{port}.log"
        self.process = None
        atexit.register(self.kill)
        self.start()

    def start(self):
        with self.log.open("a") as log:
            self.process = subprocess.Popen(
                self.command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=self.env, cwd=DIR, user=self.user, start_new_session=True
            )
        wait(self.log.stem, lambda: self.process.poll() is not None or self.is_ready(), seconds=300)
        assert self.process.poll() is None, f"{self.log.stem} didn't start"

    def is_ready(self):
        return _listens(self.port)

    def kill(self, how=signal.SIGKILL):
        if self.process and self.process.poll() is None:
            os.killpg(self.process.pid, how)
            self.process.wait()

    def restart(self):
        """`kill -9`, then a new start."""
        self.kill()
        self.start()


class Clients:
    """Commands and clients for the nodes at `self.bootstrap`."""

    def run(self, *arguments, input=None):
        """Runs a `mainstem` command, and returns its output."""
        env = {**os.environ, "MAINSTEM_BOOTSTRAP": self.bootstrap}
        return subprocess.run([MAINSTEM, *map(str, arguments)], input=input, env=env, stdout=subprocess.PIPE, text=True, check=True).stdout

    def refusal(self, *arguments: str) -> str:
        """Runs a `mainstem` command, and returns its error. Empty if it succeeds."""
        env = {**os.environ, "MAINSTEM_BOOTSTRAP": self.bootstrap}
        done = subprocess.run([MAINSTEM, *arguments], env=env, capture_output=True, text=True, check=False)
        return done.stderr if done.returncode else ""

    def produce(self, topic, records):
        """Writes pairs of key and value."""
        producer = Producer({"bootstrap.servers": self.bootstrap, "enable.idempotence": True, "queue.buffering.max.messages": 0, "log_level": 0})
        errors = set()
        for key, value in records:
            producer.produce(topic, value, key, on_delivery=lambda error, _: errors.add(error and error.str()))
        assert producer.flush(120) == 0 and errors <= {None}, errors

    def read(self, topic):
        """All committed records of a topic, as librdkafka reads them. Empty if it doesn't exist."""
        options = {"group.id": "checks", "enable.auto.commit": False, "enable.partition.eof": True, "fetch.wait.max.ms": 10, "log_level": 0}
        consumer = Consumer({"bootstrap.servers": self.bootstrap, **options})
        found = consumer.list_topics(timeout=60).topics.get(topic)
        unread, records = set(found.partitions if found else []), []
        consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in unread])
        while unread:
            record = consumer.poll(60)
            assert record is not None, f"{topic} can't be read"
            if not record.error():
                records.append(record)
            elif record.error().code() == KafkaError._PARTITION_EOF:
                unread.discard(record.partition())
        consumer.close()
        return records


class Cluster(Clients):
    """Nodes of Mainstem or Apache Kafka, in `cargo xtask nodes`. They run no connectors: start a `Worker`."""

    started: list["Cluster"] = []

    def __init__(self, properties: dict | None = None, binary: str = MAINSTEM, options: tuple[str, ...] = (), nodes: int = NODES) -> None:
        self.dir, self.ids, self.down = DIR / f"cluster-{len(self.started)}", range(1, nodes + 1), 1
        properties = {"group.initial.rebalance.delay.ms": 0, **(properties or {}), **(QUICK_KAFKA if AGAINST == "kafka" else {})}
        command = [os.environ["XTASK"], "nodes", self.dir, f"--of={AGAINST}", f"--count={nodes}", f"--built={binary}"]
        command += [*(f"-o{name}={value}" for name, value in properties.items()), "--", "--http=off", *options]
        self.launcher = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, cwd=DIR, start_new_session=True)
        self.started.append(self)
        atexit.register(self.close)
        self.bootstrap = self.launcher.stdout.readline().strip()
        assert self.bootstrap, "the nodes didn't start"

    def order(self, *words: object) -> None:
        """See `crates/xtask/src/interop/launcher.rs`."""
        print(*words, file=self.launcher.stdin, flush=True)
        assert self.launcher.stdout.readline(), f"the order {words} failed"

    def kill(self) -> None:
        """`kill -9` for one node. The nodes take turns."""
        self.down = self.ids[self.down % len(self.ids)]
        self.order("KILL", self.down)

    def start(self) -> None:
        self.order("START", self.down)

    def restart(self) -> None:
        self.kill()
        self.start()

    def logs(self) -> str:
        return "".join(log.read_text(errors="replace") for log in self.dir.glob("*/log"))

    def close(self) -> int:
        self.launcher.stdin.close()
        return self.launcher.wait()


class ConnectApi:
    """Kafka Connect's REST API at `self.url`."""

    def call(self, method, path, body=None):
        response = requests.request(method, self.url + path, json=body, timeout=120)
        assert response.ok, f"{method} {path}: {response.status_code} {response.text}"
        return response.json() if response.content else None

    def put(self, name, config):
        """Creates or changes a connector."""
        return self.call("PUT", f"/connectors/{name}/config", config)

    def delete(self, name):
        self.call("DELETE", f"/connectors/{name}")

    def tasks(self, name):
        """The statuses of the tasks. A task that retries or warns is RUNNING and has a `trace`."""
        return requests.get(f"{self.url}/connectors/{name}/status", timeout=120).json().get("tasks", [])

    def wait_for(self, name, state="RUNNING"):
        """Waits until all tasks are in a state, and returns them."""

        def reached():
            tasks = self.tasks(name)
            states = {task["state"] for task in tasks}
            assert state == "FAILED" or "FAILED" not in states, tasks
            return states == {state} and tasks

        return wait(f"{name} to be {state}", reached)

    def trace(self, name):
        """Waits until a task reports a problem, and returns it."""
        return wait(f"a problem of {name}", lambda: "\n".join(task["trace"] for task in self.tasks(name) if "trace" in task))


class Worker(Server, ConnectApi):
    """`mainstem worker` with Connect's API at `url` and a schema registry at `registry_url`. It may use files in `DIR`."""

    def __init__(self, cluster, env=None):
        port, registry = free_port(), free_port()
        self.url, self.registry_url = f"http://127.0.0.1:{port}", f"http://127.0.0.1:{registry}"
        command = [MAINSTEM, "worker", "--bootstrap", cluster.bootstrap, "--name", port, "--files", DIR]
        super().__init__("worker", [*command, "--registry", f"127.0.0.1:{registry}", "--connect", f"127.0.0.1:{port}"], port, env)


class Console(Server):
    """A `mainstem` command that serves the console: `console` or `server`."""

    def __init__(self, *command):
        port = free_port()
        self.url = f"http://127.0.0.1:{port}"
        super().__init__("console", [MAINSTEM, *command, "--http", f"127.0.0.1:{port}"], port)

    def request(self, path, body=None):
        """A GET, or a POST if there is a body."""
        method = "GET" if body is None else "POST"
        return requests.request(method, f"{self.url}/api{path}", json=body, headers={"x-mainstem": "1"}, stream=True, timeout=120)

    def stream(self, path, body=None):
        """The objects of a response in JSON, NDJSON or server-sent events, as they arrive."""
        response = self.request(path, body)
        assert response.ok, f"{path}: {response.status_code} {response.text}"
        lines = (line.removeprefix(b"data:") for line in response.iter_lines())
        return (json.loads(line) for line in lines if line and not line.startswith((b"event:", b":")))

    def call(self, path, body=None):
        return next(self.stream(path, body))


class Postgres(Server):
    """PostgreSQL with logical replication. The user is `postgres`, and the password is `PASSWORD`."""

    PASSWORD = "open-sesame"

    def __init__(self, *settings, initdb=None):
        # Debian doesn't put the server into the path, and the server refuses to run as root.
        initdb = initdb or shutil.which("initdb") or max(Path("/usr/lib/postgresql").glob("*/bin/initdb"), default=None)
        assert initdb, "PostgreSQL isn't installed: apt-get install postgresql"
        self.programs = Path(initdb).resolve().parent
        user = "postgres" if os.geteuid() == 0 else None
        port = free_port()
        self.data, password = DIR / f"postgres-{port}", DIR / "password"
        password.write_text(self.PASSWORD)
        self.data.mkdir()
        if user:
            shutil.chown(self.data, user)
        options = ["-U", "postgres", "--auth=scram-sha-256", f"--pwfile={password}", "--encoding=UTF8", "--locale=C", "--no-sync"]
        subprocess.run([initdb, "-D", self.data, *options], user=user, cwd=DIR, check=True, stdout=subprocess.DEVNULL)
        settings = ["wal_level=logical", "listen_addresses=127.0.0.1", "unix_socket_directories=", *settings]
        command = [self.programs / "postgres", "-D", self.data, "-p", port, *(f"--{setting}" for setting in settings)]
        super().__init__("postgres", command, port, user=user)

    def url(self, database="postgres"):
        return f"postgresql://postgres:{self.PASSWORD}@127.0.0.1:{self.port}/{database}"

    def is_ready(self):
        try:
            return self.sql("SELECT 1")
        except psycopg.OperationalError:
            return False

    def kill(self, how=signal.SIGQUIT):
        """An immediate shutdown: all its processes end without a checkpoint, and the next start runs crash recovery."""
        super().kill(how)

    def connect(self, database="postgres"):
        return psycopg.connect(self.url(database), autocommit=True)

    def sql(self, text, database="postgres"):
        """Runs statements. Returns the rows of the first one, if it has any."""
        with self.connect(database) as connection:
            cursor = connection.execute(text)
            return cursor.fetchall() if cursor.description else None

    def psql(self, query, database="postgres"):
        """The lines that `psql` prints for a query."""
        return subprocess.check_output([self.programs / "psql", self.url(database), "-XAtc", query], text=True).splitlines()
