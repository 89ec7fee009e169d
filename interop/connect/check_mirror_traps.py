"""What can go wrong with a mirror of Apache Kafka 4.4: odd logs, a source that forgets or diverges, equal producer ids, kills, and stray clients."""

import os
import signal
import socket
import struct
import threading
import time

import requests
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewPartitions,
)
from harness import RANDOM, check, run_chosen, wait
from kafka.record.default_records import DefaultRecordBatchBuilder
from mirrors import Apache, Site

CLEANED = {"cleanup.policy": "compact", "segment.ms": 100, "min.cleanable.dirty.ratio": 0.001}
source = Apache(more={"log.retention.ms": -1, "log.cleaner.backoff.ms": 200})
site = Site(1, "-olog.retention.check.interval.ms=200", "-olog.cleaner.backoff.ms=200", "-olog.initial.task.delay.ms=0")


def transact(producer, topic, records, end):
    producer.begin_transaction()
    for key, value in records:
        producer.produce(topic, value, key)
    producer.flush()
    if end:
        getattr(producer, f"{end}_transaction")()


def configure(cluster, topic, name, value):
    change = ConfigEntry(name, str(value), incremental_operation=AlterConfigOpType.SET)
    cluster.admin("incremental_alter_configs", [ConfigResource("topic", topic, incremental_configs=[change])])


def config(cluster, topic, name):
    return cluster.admin("describe_configs", [ConfigResource("topic", topic)])[0][name].value


def refusal(action):
    try:
        action()
    except (KafkaException, AssertionError) as error:
        return str(error)
    return ""


def clean(topic, is_done, cluster=source):
    """Only a new segment lets the cleaner at the last one."""
    wait(f"the compaction of {topic}", lambda: source.write(topic, [("filler", "x")]) or is_done(cluster), pause=0.3)


def send_as(cluster, topic, producer_id, value):
    """The first batch of an idempotent producer with this id. Returns the error code and the offset."""
    builder = DefaultRecordBatchBuilder(2, 0, False, producer_id, 0, 0, 1 << 20)
    builder.append(0, None, None, value.encode(), [])
    batch, name = bytes(builder.build()), topic.encode()
    request = struct.pack(f">hhihhhiih{len(name)}siii", 0, 3, 1, -1, -1, -1, 30_000, 1, len(name), name, 1, 0, len(batch)) + batch

    def ask(address):
        host, port = address.split(":")
        try:
            with socket.create_connection((host, int(port)), 60) as connection:
                connection.sendall(struct.pack(">i", len(request)) + request)
                return struct.unpack_from(">hq", connection.recv(4096), 22 + len(name))
        except (OSError, struct.error):
            return (6, -1)

    # 3 and 6: another node leads it.
    return wait("a leader", lambda: next((it for it in map(ask, cluster.bootstrap.split(",")) if it[0] not in (3, 6)), None))


def wait_for_isr(cluster, topic, size):
    wait(f"an ISR of {size}", lambda: len(AdminClient(cluster.client()).list_topics(topic, 60).topics[topic].partitions[0].isrs) == size, pause=0.5)


def follower_of(cluster, topic):
    metadata = AdminClient(cluster.client()).list_topics(topic, 60)
    leader = metadata.brokers[metadata.topics[topic].partitions[0].leader]
    return next(it for it in reversed(cluster.servers) if it.port != leader.port)


def odd_logs():
    source.create("gap", "inside", "empty", "codecs", "old")
    source.create("stamped", config={"message.timestamp.type": "LogAppendTime"})
    source.create("large", config={"max.message.bytes": 40_000_000})
    for values in (["a"], ["b", "c"]):
        source.write("gap", values)
    producer = source.transactional("odd")
    transact(producer, "inside", [(None, str(it)) for it in range(5)], "abort")
    transact(producer, "inside", [(None, "kept")], "commit")
    source.write("empty", "abc")
    source.admin("delete_records", [TopicPartition("inside", 0, 2), TopicPartition("empty", 0, 3)])
    for codec in ["none", "gzip", "snappy", "lz4", "zstd"]:
        source.write("codecs", [codec * 100] * 3, compression_type=codec)
    source.write("stamped", "ab")
    source.write("large", [RANDOM.randbytes(20_000_000)], message_max_bytes=40_000_000)
    configure(source, "large", "max.message.bytes", 1000)
    ancient = Producer(source.client())
    ancient.produce("old", "from 1970", timestamp=1000)
    ancient.flush()
    # A segment of its own puts the second batch more than 2^31 offsets after the first.
    source.kill(signal.SIGTERM)
    folder = source.dirs[0] / "gap-0"
    log = (folder / f"{0:020}.log").read_bytes()
    size = 12 + struct.unpack_from(">i", log, 8)[0]
    for file in folder.glob("0*"):
        file.unlink()
    (folder / f"{0:020}.log").write_bytes(log[:size])
    (folder / f"{3 * 10**9:020}.log").write_bytes(struct.pack(">q", 3 * 10**9) + log[size + 8 :])
    source.start()
    topics = ["gap", "inside", "empty", "codecs", "stamped", "large", "old"]
    site.link("odd", source, "|".join(topics))
    site.catches_up("odd", source, *topics)
    source.write("empty", "d")
    site.servers[0].restart()
    site.catches_up("odd", source, *topics)
    check("a gap above 2^31 stays", [it[1] for it in site.records("gap")], [0, 3 * 10**9, 3 * 10**9 + 1])
    check("a log may start inside an aborted batch, or be empty at offset 3", (site.range("inside"), site.values("inside"), site.range("empty")), ((2, 8), ["kept"], (3, 4)))
    whole = [it for it in topics if it != "empty"]
    check("every codec, append times and a batch above all limits keep their checksums", site.dump(whole), source.dump(whole))
    check("the broker's retention follows, so old records stay", (config(site, "old", "retention.ms"), site.values("old")), ("-1", ["from 1970"]))
    configure(source, "old", "retention.bytes", 10**9)
    source.admin("create_partitions", [NewPartitions("old", 3)])
    wait("a new property and new partitions", lambda: config(site, "old", "retention.bytes") == str(10**9) and site.topics("odd")["old"]["partitions"] == 3)
    changes = [
        lambda: site.write("old", "x"),
        lambda: site.admin("create_partitions", [NewPartitions("old", 4)]),
        lambda: site.admin("delete_records", [TopicPartition("old", 0, 1)]),
        lambda: configure(site, "old", "retention.ms", 1),
    ]
    check("a mirror is read-only", ["POLICY_VIOLATION" in it or "is a mirror" in it for it in map(refusal, changes)], [True] * 4)
    site.must("mirror", "delete", "odd", "--with-topics")


def compaction():
    source.create("table", config=CLEANED)
    source.create("forgetful", config=CLEANED | {"delete.retention.ms": 4000})
    producer = source.transactional("table")

    def churn():
        for turn in range(12):
            records = [(f"key{RANDOM.randrange(8)}", RANDOM.choice([None, f"{turn}a", f"{turn}b"])) for _ in range(4)]
            transact(producer, "table", records, "abort" if turn % 3 == 1 else "commit")
        clean("table", is_clean)

    def is_clean(cluster):
        keys = [it[3] for it in cluster.records("table") if it[3] != b"filler"]
        return len(keys) == len(set(keys))

    churn()
    source.write("forgetful", [("deleted", "1"), ("kept", "1")])
    transact(producer, "forgetful", [("aborted", "1")], None)
    site.link("cleaned", source, "table|forgetful")
    site.catches_up("cleaned", source, "table", "forgetful")
    site.must("mirror", "pause", "cleaned")
    producer.abort_transaction()
    source.write("forgetful", [("deleted", None)])
    clean("forgetful", lambda it: b"deleted" not in {record[3] for record in it.records("forgetful")})
    site.must("mirror", "resume", "cleaned")
    check("a pause beyond delete.retention.ms stops the partition", "delete.retention.ms" in site.reaches("cleaned", "forgetful", "stopped"))
    check("the stopped copy keeps its records", site.values("forgetful"), ["1", "1"])
    wait("resync", lambda: site.attempt("mirror", "resync", "cleaned", "--discard")[0] == 0, pause=1)
    churn()
    clean("table", is_clean, site)
    site.catches_up("cleaned", source, "table", "forgetful")
    for topic in ["table", "forgetful"]:
        ours, theirs = ([it for it in cluster.records(topic) if it[3] != b"filler"] for cluster in (site, source))
        check(f"read_committed gives the same records of {topic} after compaction on both sides", ours, theirs)
    check("reconcile agrees", site.attempt("reconcile", "cleaned")[0], 0)
    site.must("mirror", "delete", "cleaned", "--with-topics")


def lost_histories():
    topics = ["refilled", "shorter", "again", "overtaken", "deleted", "sound"]
    source.create(*topics)
    for topic in topics:
        for value in "abc":
            source.write(topic, value)
    site.link("lost", source, "|".join(topics))
    site.catches_up("lost", source, *topics)
    site.kill()
    source.kill()
    for topic in ["refilled", "shorter"]:
        log = source.dirs[0] / f"{topic}-0" / f"{0:020}.log"
        os.truncate(log, log.stat().st_size // 3)
    source.start()
    source.admin("delete_topics", ["again", "deleted"])
    source.create("again")
    for topic in ["refilled", "again", "overtaken", "sound"]:
        for value in "vwxyz":
            source.write(topic, value)
    source.admin("delete_records", [TopicPartition("overtaken", 0, 5), TopicPartition("again", 0, 4)])
    site.start()
    causes = {"refilled": "other records", "shorter": "ends at offset 1", "again": "created again", "overtaken": "has deleted offsets 3 to 4"}
    for topic, cause in causes.items():
        check(f"{topic} stops, and says why", cause in site.reaches("lost", topic, "stopped"))
    check("a deleted topic is reported", "no longer has it" in site.reaches("lost", "deleted", "failing"))
    site.catches_up("lost", source, "sound")
    site.servers[0].restart()
    check("no record here is removed", [site.values(it) for it in topics[:5]], [["a", "b", "c"]] * 5)
    check("a stop outlasts a restart, and is in /metrics", 'mainstem_mirror_stopped_topics{mirror="lost"} 4' in requests.get(f"http://127.0.0.1:{site.http[0]}/metrics").text)
    check("reconcile finds the other records", {it["topic"] for it in site.attempt("reconcile", "lost")[1] if it["differences"]} >= {"refilled", "shorter"})
    check("a stopped topic can't be promoted", site.attempt("mirror", "promote", "lost", "--topics", "refilled")[0], 1)
    check("the only copy isn't given up", "only copy" in site.attempt("mirror", "resync", "lost", "--topics", "deleted")[2])
    wait("resync", lambda: site.attempt("mirror", "resync", "lost", "--discard")[0] == 0, pause=1)
    site.catches_up("lost", source, *causes)
    check("resync takes the source's records", [site.records(it) for it in causes], [source.records(it) for it in causes])
    site.must("mirror", "delete", "lost", "--with-topics")


def groups_and_strays():
    source.create("moving")
    source.write("moving", map(str, range(10)))
    source.commit("moves", "moving", 2, metadata="a note", leader_epoch=0)
    source.commit("stays", "moving", 2)
    site.link("move", source, "moving")
    wait("the offsets", lambda: site.committed("moves", "moving").offset == 2)
    found = site.committed("moves", "moving")
    check("an offset keeps its text, and loses its leader epoch", (found.metadata, found.leader_epoch), ("a note", None))
    member = Consumer(site.client(group_id="moves", enable_auto_commit=False))
    member.subscribe(["moving"])
    member.commit(member.consume(5, 60)[-1], asynchronous=False)
    member.close()
    for offset in (4, 1, 9):
        if offset > 1:
            site.servers[0].restart()
        for group in ("moves", "stays"):
            source.commit(group, "moving", offset)
        wait("a round", lambda offset=offset: site.committed("stays", "moving").offset == offset)
        check(f"an empty group that has moved keeps its offset while the source has {offset}", site.committed("moves", "moving").offset, 7)
    site.must("group", "delete", "moves")
    wait("a deleted group to follow again", lambda: site.committed("moves", "moving").offset == 9)

    stray, is_over = source.transactional("stray"), threading.Event()

    def write():
        while not is_over.wait(0.1):
            transact(stray, "moving", [(None, "stray")], "commit")

    writing = threading.Thread(target=write, daemon=True)
    writing.start()
    code, _, err = site.attempt("mirror", "promote", "move", "--within", "3s")
    check("promote names a producer that still writes", (code, "transactional id stray" in err.splitlines()[-2]), (1, True))
    is_over.set()
    writing.join()
    transact(stray, "moving", [(None, "hangs")], None)
    code, _, err = site.attempt("mirror", "promote", "move", "--within", "3s")
    check("and a transaction that hangs", (code, "open transaction in moving-0, from transactional id stray" in err), (1, True))
    promoting = site.command("mirror", "promote", "move")
    site.reaches("move", "moving", "promoting")
    moved = threading.Thread(target=site.write, args=("moving", ["moved"]), kwargs={"enable_idempotence": True}, daemon=True)
    moved.start()
    stray.commit_transaction()
    moved.join()
    check("a moved producer waits for the promotion", (promoting.wait(), site.values("moving")), (0, [*source.values("moving"), "moved"]))
    source.commit("stays", "moving", 8)
    wait("an offset after the promotion", lambda: site.committed("stays", "moving").offset == 8)
    end = source.range("moving")[1]
    source.write("moving", ["late"])
    check("a later record at the source is reported", site.reaches("move", "moving", "split"), f"only the source has offset {end} of partition 0")
    site.must("mirror", "delete", "move")


def failover():
    source.create("torn")
    source.write("torn", "ab")
    transact(producer := source.transactional("torn"), "torn", [(None, "open")], None)
    site.link("gone", source, "torn")
    site.catches_up("gone", source, "torn")
    site.must("mirror", "pause", "gone")
    producer.commit_transaction()
    source.write("torn", "lost")
    ahead = source.range("torn")[1]
    os.kill(source.servers[0].process.pid, signal.SIGSTOP)
    [row] = site.must("mirror", "failover", "gone")
    os.kill(source.servers[0].process.pid, signal.SIGCONT)
    check("a failover needs no source, and lists the open transaction", (row["copied_to"], row["opens_at"], len(row["aborted"])), (3, 4 + 2**30, 1))
    site.write("torn", "0123456789")
    reader = Consumer(site.client(group_id="ahead", auto_offset_reset="error"))
    reader.assign([TopicPartition("torn", 0, ahead)])
    check("a reader that was ahead skips no new record", b"".join(it.value() for it in reader.consume(10, 60)), b"0123456789")
    reader.close()
    expected = site.records("torn")
    check("read_committed doesn't hang", site.values("torn"), list("ab0123456789"))
    site.must("mirror", "delete", "gone")
    site.kill(signal.SIGTERM)
    back = Apache(data=site.dirs[0])
    check("Apache Kafka reads across the seal in the moved directory", back.records("torn"), expected)
    back.kill(signal.SIGTERM)
    site.start()


def kills():
    """With min.insync.replicas=3 and a node down, a topic can't be sealed."""
    cluster = Site(3)
    for command in ("promote", "failover"):
        quick, slow = topics = [f"{command}-quick", f"{command}-slow"]
        source.create(*topics)
        for producer_id in range(3):
            send_as(source, quick, producer_id, "old")
        source.write(slow, ["old"])
        cluster.link(command, source, f"{command}-.*")
        cluster.catches_up(command, source, *topics)
        configure(cluster, slow, "min.insync.replicas", 3)
        # A new leader may not know the last high watermark, and can't raise its own below the minimum ISR.
        follower_of(cluster, slow).kill()
        wait_for_isr(cluster, slow, 2)
        cluster.catches_up(command, source, *topics)
        running = cluster.command("mirror", command, command)
        wait("the first seal", lambda quick=quick: cluster.range(quick)[1] > 3)
        running.kill()
        check(f"{command}: no topic opens before all are sealed", send_as(cluster, quick, 0, "early")[0], 19)
        cluster.kill()
        source.kill()
        cluster.start()
        cluster.reaches(command, quick, "promoted")
        source.start()
        first = cluster.range(quick)[1]
        for producer_id, server in enumerate(cluster.servers):
            server.kill()
            sent = wait("the ISR", lambda topic=quick, number=producer_id: (it := send_as(cluster, topic, number, "new"))[0] == 0 and it)
            server.start()
            wait_for_isr(cluster, quick, 3)
            check(f"{command}: producer id {producer_id} of both sides loses nothing after an election", sent[1], first + producer_id)
        check(f"{command}: each log has one seal", sum("producerEpoch: 32767" in it for it in cluster.dump(topics)), 2)
    cluster.kill()
    for turn in range(8):
        topic, command = f"swept{turn}", [["promote", "--quiet-period", "0s"], ["failover", "--gap", "1"]][turn % 2]
        source.create(topic, partitions=20)
        source.write(topic, ["old"])
        site.link(topic, source, topic)
        site.catches_up(topic, source, topic)
        running = site.command("mirror", command[0], topic, *command[1:])
        time.sleep(0.1 + 0.06 * turn)
        site.kill()
        running.kill()
        site.start()
        site.attempt("mirror", command[0], topic, *command[1:])
        site.reaches(topic, topic, "promoted")
        check(f"a kill {turn} during {command[0]} leaves one seal", [site.range(topic, it)[1] for it in range(20)], [2] + [1] * 19)
        site.must("mirror", "delete", topic)


def sick_sources():
    other = Site()
    source.create("hangs")
    other.create("flows")
    site.link("sick", source, "hangs")
    site.link("well", other, "flows")
    site.catches_up("sick", source, "hangs")

    def flows(what):
        other.write("flows", [what])
        wait("the other mirror", lambda: site.values("flows")[-1:] == [what])
        check(f"other topics flow while the source {what}", site.topics("sick")["hangs"]["state"] != "stopped")

    os.kill(source.servers[0].process.pid, signal.SIGSTOP)
    site.reaches("sick", "hangs", "failing")
    flows("hangs")
    source.kill()
    with socket.create_server(("127.0.0.1", source.servers[0].port)) as garbage:
        for _ in range(4):
            with garbage.accept()[0] as connection:
                # The right correlation id, and then noise.
                connection.sendall(struct.pack(">i", 64) + connection.recv(4096)[8:12] + RANDOM.randbytes(60))
        flows("sends garbage")
    source.start()
    source.run("quota", "set", "client-id:mainstem-mirror", "consumer_byte_rate=20000")
    source.write("hangs", ["x" * 100_000] * 6)
    flows("throttles")
    source.run("quota", "set", "client-id:mainstem-mirror", "consumer_byte_rate=1000000000")
    site.catches_up("sick", source, "hangs")

    small = Site(wrapper=("unshare", "--map-root-user", "--mount", "sh", "-c", 'mkdir {dir} && mount -t tmpfs -o size=600m disk {dir} && exec "$@"', "sh"))
    small.link("full", source, "hangs")
    small.catches_up("full", source, "hangs")
    filler = f"/proc/{small.servers[0].process.pid}/root{small.dirs[0]}/filler"
    with open(filler, "wb") as file:
        free = os.fstatvfs(file.fileno())
        os.posix_fallocate(file.fileno(), 0, free.f_bavail * free.f_bsize - 1_000_000)
    for _ in range(3):
        source.write("hangs", ["x" * 900_000])
    check("a full disk is named", "full" in small.reaches("full", "hangs", "failing"))
    os.unlink(filler)
    small.catches_up("full", source, "hangs")
    check("and the copy goes on once there is room", small.records("hangs"), source.records("hangs"))
    for link in ("sick", "well"):
        site.must("mirror", "delete", link, "--with-topics")


run_chosen(odd_logs, compaction, lost_histories, groups_and_strays, kills, sick_sources, failover)
