"""`cargo xtask bench mirror`: a mirror beside MirrorMaker 2, over a long link, and with a thousand topics. The source is Apache Kafka."""

import fcntl
import os
import select
import struct
import subprocess
import sys
import threading
import time
from collections import deque
from collections.abc import Callable
from pathlib import Path
from statistics import median

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import OffsetSpec
from harness import DIR, RANDOM, Server, check, free_port, jars, wait
from measure import SERVER_JAVA, family_cpu_seconds
from mirrors import Apache, Servers, Site

ROUNDS, WARM_UP = map(int, sys.argv[1:3])
PARTITIONS, RECORDS, VALUE = 12, 500_000, RANDOM.randbytes(1000)
# The disk holds only the last rounds.
BOUNDED = {"retention.bytes": 64 << 20, "segment.bytes": 32 << 20}
SWEEP = {"log.retention.check.interval.ms": 20_000, "log.segment.delete.delay.ms": 0}
ROUND_TRIP, NEAR, FAR = 0.1, "10.9.0.1", "10.9.0.2"


def row(what: str, *columns: list[float]) -> None:
    cells = [f"{median(it):.4g} [{min(it):.4g}–{max(it):.4g}]" if len(it) > 1 else f"{it[0]:.4g}" for it in columns]
    print("|", " | ".join([what, *cells]), "|", flush=True)


def fill(source: Servers, topic: str, count: int) -> None:
    producer = Producer(source.client(linger_ms=20, batch_size=128 << 10, queue_buffering_max_messages=0))
    for number in range(count):
        producer.produce(topic, VALUE)
        while number % 10_000 == 0 and len(producer) > 20_000:
            producer.poll(0.01)
    assert producer.flush(300) == 0


def end(cluster: Servers, topic: str, partitions: int = PARTITIONS) -> int:
    return sum(it.offset for it in cluster.admin("list_offsets", {TopicPartition(topic, it): OffsetSpec.latest() for it in range(partitions)}))


def cpu_per_gb(source: Servers, target: Servers, topic: str, *measured: Server) -> list[float]:
    before = [family_cpu_seconds(it.process.pid) for it in measured]
    fill(source, topic, RECORDS)
    wanted = end(source, topic)
    wait("the copy", lambda: end(target, topic) >= wanted, seconds=600, pause=0.5)
    return [(family_cpu_seconds(it.process.pid) - used) * 1e9 / (RECORDS * len(VALUE)) for it, used in zip(measured, before, strict=True)]


def lags_ms(source: Servers, target: Servers, topics: dict[str, int]) -> list[float]:
    """From the producer's call to a consumer of the copy, at 5,000 records a second for ten seconds."""
    count, names = 50_000, list(topics)
    consumer, producer = Consumer(target.client(group_id="lag", enable_auto_commit=False, fetch_wait_max_ms=100)), Producer(source.client(linger_ms=5))
    places = {TopicPartition(name, it): OffsetSpec.latest() for name, partitions in topics.items() for it in range(partitions)}
    consumer.assign([TopicPartition(place.topic, place.partition, it.offset) for place, it in zip(places, target.admin("list_offsets", places), strict=True)])
    # The clients find their leaders before the clock starts.
    for name in names:
        producer.produce(name, VALUE)
    producer.flush(60)
    assert len(consumer.consume(len(names), 60)) == len(names)
    began, sent, lags = time.time(), 0, list[float]()
    while len(lags) < count:
        assert time.time() < began + 120, "records are missing"
        while sent < min(count, (time.time() - began) * 5_000):
            producer.produce(names[sent % len(names)], VALUE)
            sent += 1
        producer.poll(0)
        lags += [time.time() * 1000 - it.timestamp()[1] for it in consumer.consume(1000, 0.001)]
    consumer.close()
    return sorted(lags)


def pause(source: Servers, site: Site, link: str, topic: str, pattern: str) -> float:
    """From the source's last acknowledgement to the first one here."""
    fill(source, topic, 1000)
    began = time.monotonic()
    site.must("mirror", "promote", link, "--topics", pattern)
    fill(site, topic, 1)
    return time.monotonic() - began


def mirror_maker(source: Apache, target: Apache) -> Server:
    port, file = free_port(), DIR / "mirror-maker.properties"
    settings = {"clusters": "a,b", "a.bootstrap.servers": source.bootstrap, "b.bootstrap.servers": target.bootstrap, "a->b.enabled": "true", "a->b.topics": "theirs"}
    settings |= {"replication.policy.class": "org.apache.kafka.connect.mirror.IdentityReplicationPolicy", "replication.factor": "1", "emit.heartbeats.enabled": "false"}
    settings |= {f"{it}.replication.factor": "1" for it in ["checkpoints.topic", "heartbeats.topic", "offset-syncs.topic", "offset.storage", "status.storage", "config.storage"]}
    # Its batches are as large as those of the load.
    settings |= {"b.producer.batch.size": str(128 << 10), "b.producer.linger.ms": "5", "dedicated.mode.enable.internal.rest": "true", "listeners": f"http://127.0.0.1:{port}"}
    file.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
    classes = jars("org.apache.kafka:connect-mirror:4.3.1", "org.apache.kafka:connect-runtime:4.3.1", "org.slf4j:slf4j-nop:1.7.36")
    return Server("mirror-maker", [*SERVER_JAVA, "-cp", f"{classes}/*", "org.apache.kafka.connect.mirror.MirrorMaker", file], port)


def beside(source: Apache, site: Site) -> None:
    target = Apache(more=SWEEP, java=SERVER_JAVA)
    source.create("ours", "theirs", partitions=PARTITIONS, config=BOUNDED)
    target.create("theirs", partitions=PARTITIONS, config=BOUNDED)
    maker = mirror_maker(source, target)
    site.link("fast", source, "ours|spare.*", "--rate", 10_000)
    site.reaches("fast", "ours", "current")
    warming = [cpu_per_gb(source, target, "theirs", maker)[0] for _ in range(WARM_UP)]
    print("MirrorMaker's warm-up, CPU-s/GB:", *(f"{it:.1f}" for it in warming))
    cpu_per_gb(source, site, "ours")
    rounds = [(*cpu_per_gb(source, site, "ours", *site.servers), *cpu_per_gb(source, target, "theirs", maker, *target.servers)) for _ in range(ROUNDS)]
    print("| what | Mainstem | MirrorMaker 2 | ratio |\n|---|--:|--:|--:|")
    ours = [it[0] for it in rounds]
    row("CPU-s/GB, MirrorMaker with its target broker", ours, [it[1] + it[2] for it in rounds], [(it[1] + it[2]) / it[0] for it in rounds])
    row("CPU-s/GB, MirrorMaker alone", ours, [it[1] for it in rounds], [it[1] / it[0] for it in rounds])
    lags = [(lags_ms(source, site, {"ours": PARTITIONS}), lags_ms(source, target, {"theirs": PARTITIONS})) for _ in range(ROUNDS)]
    for percent in (50, 99):
        row(f"lag, p{percent} in ms", *([it[side][len(it[side]) * percent // 100] for it in lags] for side in (0, 1)))
    maker.kill()
    target.kill()
    spares = [f"spare{it}" for it in range(ROUNDS)]
    source.create(*spares, partitions=PARTITIONS)
    site.catches_up("fast", source, *spares)
    row("pause of writes in a promotion, s", [pause(source, site, "fast", it, it) for it in spares])


def many_topics(source: Apache, site: Site) -> None:
    def usage() -> tuple[int, int]:
        process = site.servers[0].process.pid
        sockets = subprocess.check_output(["ss", "-Htnp", "dst", source.bootstrap], text=True)
        return len(list(Path(f"/proc/{process}/task").iterdir())), sockets.count(f"pid={process},")

    names = [f"many{it}" for it in range(1000)]
    source.create(names[0])
    site.link("many", source, "many.*")
    site.reaches("many", names[0], "current")
    before = usage()
    source.create(*names[1:])
    wait("all topics", lambda: [it["state"] for it in site.topics("many").values()] == ["current"] * len(names), seconds=600, pause=2)
    # Each record is a batch of its own, which alone can saturate the source. The first turn warms it up.
    for what, target in [("warm-up", site), ("at the source", source), ("in the mirror", site)]:
        lags = lags_ms(source, target, dict.fromkeys(names, 1))
        row(f"1,000 topics: lag {what}, p99 in ms", [lags[len(lags) * 99 // 100]])
    for what, one, thousand in zip(["threads", "connections to the source"], before, usage(), strict=True):
        print(f"| {what}, with 1 topic and with 1,000 | {one}, {thousand} |")
    row("1,000 topics: pause of writes in a promotion, s", [pause(source, site, "many", names[0], ".*")])


def delay_packets() -> Callable[[], None]:
    """A device that holds each packet for half a round trip, and sends it back with its addresses swapped. So `FAR` is this machine, far away."""
    device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    # TUNSETIFF, with IFF_TUN and IFF_NO_PI.
    fcntl.ioctl(device, 0x400454CA, struct.pack("16sH", b"far", 0x1001))
    for command in ["link set lo up", f"address add {NEAR}/24 dev far", "link set far up mtu 9000 txqueuelen 10000"]:
        subprocess.run(["ip", *command.split()], check=True)

    def run() -> None:
        held = deque[tuple[float, bytes]]()
        while True:
            if select.select([device], [], [], max(0, held[0][0] - time.monotonic()) if held else None)[0]:
                packet = os.read(device, 1 << 16)
                if packet[0] >> 4 == 4:
                    held.append((time.monotonic() + ROUND_TRIP / 2, packet[:12] + packet[16:20] + packet[12:16] + packet[20:]))
            while held and held[0][0] <= time.monotonic():
                os.write(device, held.popleft()[1])

    return run


def long_link() -> None:
    threading.Thread(target=delay_packets(), daemon=True).start()
    site = Site()
    for name, buffer, count in [("default", 102_400, 30_000), ("tuned", -1, 400_000)]:
        source = Apache(more={"socket.send.buffer.bytes": buffer, "socket.receive.buffer.bytes": -1}, host=FAR)
        source.create(name)
        site.link(name, source, name)
        site.reaches(name, name, "current")
        site.must("mirror", "pause", name)
        producer = Producer(source.client(linger_ms=100, acks=0, queue_buffering_max_messages=0))
        for _ in range(count):
            producer.produce(name, VALUE)
        assert producer.flush(600) == 0
        wait("the source", lambda source=source, name=name, count=count: end(source, name, 1) == count, seconds=600, pause=1)
        check("the mirror has waited", end(site, name, 1), 0)
        site.must("mirror", "resume", name)
        began = time.monotonic()
        wait("the copy", lambda name=name, count=count: end(site, name, 1) == count, seconds=600, pause=0.2)
        row(f"one partition, round trip of 100 ms, socket.send.buffer.bytes={buffer}, MB/s", [count * len(VALUE) / 1e6 / (time.monotonic() - began)])
        source.kill()


def main() -> None:
    source, site = Apache(more=SWEEP, java=SERVER_JAVA), Site(1, "-olog.retention.check.interval.ms=20000")
    beside(source, site)
    many_topics(source, site)
    source.kill()
    site.kill()
    subprocess.run(["unshare", "--map-root-user", "--net", sys.executable, *sys.argv, "far"], check=True)


if sys.argv[-1] == "far":
    long_link()
else:
    main()
