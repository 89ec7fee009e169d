"""Workers that are frozen, and that lose their topics."""

import signal

from confluent_kafka.admin import AdminClient, NewTopic

from harness import DIR, Cluster, Worker, check, wait

cluster = Cluster()
worker = Worker(cluster, env={"SECRET": "open-sesame"})
admin = AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0})


def sink(name, options=None):
    worker.put(name, {"connector.class": "file-sink", "topics": name, "file": name, "value.converter.schemas.enable": False, **(options or {})})
    return worker.wait_for(name)


def copy(name, number):
    """Sends a number through a sink, and returns all that its file has."""
    cluster.produce(name, [(None, str(number))])
    wait(f"{number} in {name}", lambda: (DIR / name).exists() and str(number) in (DIR / name).read_text().split())
    return (DIR / name).read_text().split()


def delete(*topics):
    for done in admin.delete_topics(list(topics)).values():
        done.result()


def placeholders():
    sink("secret", {"topics": "${env:SECRET}"})
    check("the summary shows placeholders", worker.call("GET", "/connectors/secret/summary")["missing_topics"], ["${env:SECRET}"])
    worker.delete("secret")


def redrive():
    cluster.produce("mixed", [(None, "broken")])
    sink("mixed", {"errors.tolerance": "all"})
    copy("mixed", 1)
    worker.call("PUT", "/connectors/mixed/stop")
    counts = [worker.call("POST", "/connectors/mixed/redrive")["records"]]
    worker.call("DELETE", "/connectors/mixed/offsets")
    # Groups without members expire after a week.
    for done in admin.delete_consumer_groups([group.group_id for group in admin.list_consumer_groups().result().valid]).values():
        done.exception()
    counts.append(worker.call("POST", "/connectors/mixed/redrive")["records"])
    check("a dead letter is put back once, even after groups have expired", counts, [1, 0])
    worker.delete("mixed")


def deleted_topics():
    sink("old")
    cluster.produce("connect-configs", [("stray", "not JSON")])
    delete("connect-status")
    worker.call("PUT", "/connectors/old/pause")
    worker.wait_for("old", "PAUSED")
    delete("connect-offsets")
    worker.restart()
    worker.call("PUT", "/connectors/old/resume")
    check("a task reports that the offsets are gone", "connect-offsets" in worker.trace("old"))
    admin.create_topics([NewTopic("connect-offsets", 1, config={"cleanup.policy": "compact"})])["connect-offsets"].result()
    check("it continues when their topic is back", copy("old", 1), ["1"])
    delete("connect-configs", "connect-status", "connect-offsets")
    wait("an empty list", lambda: worker.call("GET", "/connectors") == [])
    sink("old", {"topics": "new", "file": "new"})
    check("a worker starts afresh after all its topics are deleted", copy("new", 1), ["1"])
    worker.delete("old")


def frozen_worker():
    def stored(by, count):
        wait("the offset", lambda: [found["offset"] for found in by.call("GET", "/connectors/frozen/offsets")["offsets"]] == [{"kafka_offset": count}])

    cluster.run("topic", "create", "frozen", "--partitions", 1)
    pair = [worker, Worker(cluster)]
    sink("frozen", {"tasks.max": 2})
    count = 0
    # Only one of them has the partition.
    for frozen, other in (pair, pair[::-1]):
        wait("both workers", lambda: len({task["worker_id"] for task in worker.wait_for("frozen")}) == 2)
        frozen.process.send_signal(signal.SIGSTOP)
        wait("the takeover", lambda: all(task["worker_id"] in other.url for task in other.wait_for("frozen")))
        copy("frozen", count := count + 1)
        stored(other, count)
        frozen.process.send_signal(signal.SIGCONT)
    wait("both workers", lambda: len({task["worker_id"] for task in worker.wait_for("frozen")}) == 2)
    check("a worker that was frozen doesn't repeat what its successor wrote", copy("frozen", 3)[:3], ["1", "2", "3"])


placeholders()
redrive()
deleted_topics()
frozen_worker()
