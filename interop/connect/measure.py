"""Measures our worker and Apache's, for the benchmarks of connectors."""

import os
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from statistics import median

from confluent_kafka import Consumer, Message, TopicPartition
from harness import Cluster, ConnectApi, Server, wait

# The heap and the collector of Apache's own start script.
SERVER_JAVA = ["java", "-Xms256M", "-Xmx2G", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35"]
# Seconds and CPU-seconds of each round, by load and worker.
results: dict[str, dict[Server, list[tuple[float, float]]]] = defaultdict(lambda: defaultdict(list))


class Observer:
    """Watches the topics of loads with `rows` rows."""

    def __init__(self, cluster: Cluster, rows: int) -> None:
        options = {"group.id": "bench", "enable.auto.commit": False, "enable.partition.eof": True, "fetch.wait.max.ms": 10, "log_level": 0}
        self.consumer, self.rows = Consumer({"bootstrap.servers": cluster.bootstrap, **options}), rows

    def finish(self, worker: ConnectApi, name: str, is_done: Callable[[], object]) -> None:
        """Waits without asking the worker, which would cost it CPU time."""
        try:
            wait(name, is_done, seconds=60 + self.rows / 1000)
        except TimeoutError:
            raise TimeoutError(f"{name} didn't finish: {worker.tasks(name)}") from None

    def last_record(self, topic: str) -> Message | None:
        """Transaction markers take offsets, too, so the log end alone doesn't tell."""
        end = self.consumer.get_watermark_offsets(TopicPartition(topic, 0))[1]
        if end < self.rows:
            return None
        self.consumer.assign([TopicPartition(topic, 0, end - 2)])
        last = None
        while (record := self.consumer.poll(5)) is not None and not record.error():
            last = record
        self.consumer.unassign()
        return last

    def has_id(self, topic: str, number: int) -> bool:
        record = self.last_record(topic)
        return record is not None and b'{"id":%d}' % number in record.key()


def cpu_seconds(worker: Server) -> float:
    fields = Path(f"/proc/{worker.process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def children(process: int) -> list[int]:
    return [int(child) for listed in Path(f"/proc/{process}/task").glob("*/children") for child in listed.read_text().split()]


def family_cpu_seconds(process: int) -> float:
    """Includes its children, because PostgreSQL has one for each connection, and a node runs SQL in them."""
    while True:
        try:
            running = children(process)
            fields = Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()
            return sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK") + sum(map(family_cpu_seconds, running))
        except (FileNotFoundError, ProcessLookupError):
            # A child has ended meanwhile, and its time has moved to its parent.
            if not Path(f"/proc/{process}").exists():
                raise


def exact_cpu_seconds(process: int) -> float:
    """Like `family_cpu_seconds`, to the nanosecond, but without children that have ended. Linux derives a process's clock from its id."""
    return time.clock_gettime(~process << 3 | 2) + sum(map(exact_cpu_seconds, children(process)))


def peak_mib(worker: Server) -> float:
    return int(Path(f"/proc/{worker.process.pid}/status").read_text().split("VmHWM:")[1].split()[0]) / 1024


@contextmanager
def measure(load: str, worker: Server) -> Iterator[None]:
    began, used = time.monotonic(), cpu_seconds(worker)
    yield
    results[load][worker].append((time.monotonic() - began, max(cpu_seconds(worker) - used, 0.01)))


def report(rows: int, ours: Server, theirs: Server) -> None:
    print("| load | rows/s | Apache's | rows per CPU-second | Apache's | ratio (lowest to highest round) |\n|---|--:|--:|--:|--:|--:|")
    for load, rounds in results.items():
        rates = [f"{round(rows / median(one[at] for one in rounds[worker]), -2):,.0f}" if rounds[worker] else "" for at in (0, 1) for worker in (ours, theirs)]
        ratios = sorted(their[1] / our[1] for our, their in zip(rounds[ours], rounds[theirs]))
        ratio = f"{median(ratios):.1f} ({ratios[0]:.1f} to {ratios[-1]:.1f})" if ratios else ""
        print("|", " | ".join([load, *rates, ratio]), "|")
