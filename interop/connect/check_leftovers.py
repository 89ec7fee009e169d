"""What MQTT connectors leave in Mosquitto, and what a record costs that a server or a topic refuses. Arguments choose cases."""

import json
import signal
import subprocess
import threading
from typing import Any

from confluent_kafka import Producer
from harness import DIR, KILLS, MAINSTEM, Cluster, Worker, check, run_chosen, wait
from peers import AS_BYTES, LOOPBACK, OK, Mosquitto, Service

TOLERANT = {"errors.tolerance": "all"}
server = Mosquitto("max_packet_size 2000000")
cluster = Cluster()
worker = Worker(cluster, LOOPBACK)


def offset(name: str) -> dict[str, str]:
    return next((it["offset"] for it in worker.call("GET", f"/connectors/{name}/offsets")["offsets"]), {})


def source(name: str, filters: str, options: dict[str, Any] | None = None) -> None:
    own = {"connector.class": "mqtt-source", "mqtt.topics": filters, "kafka.topic": name, **(options or {})}
    worker.put(name, AS_BYTES | server.options | own)

    def is_subscribed() -> bool:
        found = offset(name)
        return found.get("topics") == filters and own.get("mqtt.client.id") in (None, found["client.id"])

    wait("the subscription", is_subscribed)


def values(topic: str) -> list[bytes]:
    return [record.value() for record in cluster.read(topic)]


def arrive(topic: str, count: int) -> list[bytes]:
    return wait(f"{count} records in {topic}", lambda: len(found := values(topic)) >= count and found, seconds=40, pause=0.3)


def stop(name: str) -> None:
    worker.call("PUT", f"/connectors/{name}/stop")
    wait("the stop", lambda: worker.call("GET", f"/connectors/{name}/status")["connector"]["state"] == "STOPPED")


def command(*words: str) -> str:
    """Returns the warnings of `mainstem connector`."""
    line = [MAINSTEM, "connector", *words, "--yes", "--connect-url", worker.url, "--bootstrap", cluster.bootstrap]
    done = subprocess.run(line, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stderr


def shares() -> None:
    """Mosquitto deals shared messages to absent members, too."""
    shared = "$share/g/sensors/#,plain/#"
    for name in ["deleted", "stopped", "reset", "renamed", "stays"]:
        source(name, shared, {"kafka.topic": "shared"})
    worker.delete("deleted")
    stop("stopped")
    worker.delete("stopped")
    stop("reset")
    worker.call("DELETE", "/connectors/reset/offsets")
    source("renamed", shared, {"kafka.topic": "shared", "mqtt.client.id": "other"})
    server.publish(sent := [("sensors/a", b"%d" % number) for number in range(100)])
    check("no ended session takes a share", sorted(arrive("shared", 100)), sorted(value for _, value in sent))
    check("a new client id is reported", "mqtt.client.id has changed" in worker.trace("renamed"))
    ids = {name: offset(name)["client.id"] for name in ["renamed", "stays"]}
    stop("renamed")
    server.kill(signal.SIGTERM)
    check("a reset names the session that it can't end", f"session {ids['renamed']} stays" in command("offsets", "renamed", "--reset"))
    check("so does a deletion", f"session {ids['stays']} stays" in command("delete", "stays"))
    server.start()
    server.publish([("plain/a", b"late")])
    source("stays", shared)
    check("a connector with that name continues the session", arrive("stays", 1), [b"late"])
    for name in ["reset", "renamed", "stays"]:
        worker.delete(name)


def takeover() -> None:
    for version in ["5", "3.1.1"]:
        name, subscribed = f"heir{version}", threading.Event()
        client = server.client(name)
        client.on_subscribe = lambda *_, done=subscribed: done.set()
        client.subscribe(f"{name}/#", qos=2)
        wait("the subscription", subscribed.is_set)
        client.disconnect()
        client.loop_stop()
        # More than Mosquitto sends ahead with MQTT 3.1.1, so the rest needs complete exchanges.
        publisher, sent = server.client("exact"), [b"%d" % number for number in range(50)]
        for value in sent:
            publisher.publish(f"{name}/a", value, qos=2).wait_for_publish(60)
        publisher.disconnect()
        source(name, f"{name}/#", {"mqtt.client.id": name, "mqtt.protocol.version": version})
        check(f"MQTT {version}: queued messages with QoS 2 arrive", arrive(name, 50), sent)
        worker.delete(name)


def lost_session() -> None:
    source("lost", "lost/#")
    server.kill()
    (server.folder / "mosquitto.db").unlink(missing_ok=True)
    server.start()
    wait("the warning", lambda: "has lost the session" in worker.trace("lost"))
    stop("lost")
    worker.call("PUT", "/connectors/lost/resume")
    check("a new start repeats the warning", wait("the warning", lambda: "has lost the session" in str(worker.tasks("lost")), seconds=30))
    stop("lost")
    accepted = {name: value for name, value in offset("lost").items() if name != "warning"}
    command("offsets", "lost", "--set", json.dumps({"partition": {"session": 0}, "offset": accepted}))
    server.publish([("lost/a", b"kept")])
    worker.call("PUT", "/connectors/lost/resume")
    check("accepting the loss keeps the session", (arrive("lost", 1), offset("lost")), ([b"kept"], accepted))
    worker.delete("lost")


def disconnects() -> None:
    deep, large = ("/".join("a" * 251), b"bad"), ("large", bytes(2_100_000))
    for version, qos, bad in [("5", 1, deep), ("5", 0, deep), ("3.1.1", 2, deep), ("3.1.1", 1, large)]:
        name = f"valve{version}-{qos}"
        received = server.subscribe(f"{name}/#")
        cluster.run("topic", "create", name, "--set", "max.message.bytes=3000000")
        producer, first, last = Producer({"bootstrap.servers": cluster.bootstrap, "message.max.bytes": 3_000_000}), b"open", b"close"
        for key, value in [(f"{name}/a", first), bad, (f"{name}/a", last)]:
            producer.produce(name, value, key)
        assert producer.flush(60) == 0
        own = {"connector.class": "mqtt-sink", "topics": name, "mqtt.topic": "${key}", "mqtt.qos": qos, "mqtt.protocol.version": version}
        worker.put(name, AS_BYTES | server.options | TOLERANT | own)
        wait("the last message", lambda received=received, last=last: last in dict(received).values(), seconds=30)
        check(f"{name}: the message before it arrives once or twice", [value for _, value in received] in ([first, last], [first, first, last]))
        arrive(f"connect-dlq.{name}", 1)
        check(f"{name}: only the culprit is a dead letter", [it.key().decode() for it in cluster.read(f"connect-dlq.{name}")], [bad[0]])
        worker.delete(name)


def refused_records() -> None:
    large = [b"%d" % number * 1_500_000 for number in range(3)]
    sound = [b'{"source":%d}' % number for number in range(300)]
    for name, rule, bad in [("size", "max.message.bytes=1048588", large), ("contract", "mainstem.contract.event=source", [b"{}", b'{"a":1}', b"?"])]:
        cluster.run("topic", "create", name, "--partitions", 3, "--set", rule)
        source(name, f"{name}/#")
        mixed = [*sound[:100], bad[0], *sound[100:], *bad[1:]]
        stop(name)
        server.publish((f"{name}/{number % 7}", value) for number, value in enumerate(mixed))
        worker.call("PUT", f"/connectors/{name}/resume")
        check(f"{name}: the failure names the remedy", "errors.tolerance=all" in worker.wait_for(name, "FAILED")[0]["trace"])
        source(name, f"{name}/#", TOLERANT)
        letters = arrive(f"connect-dlq.{name}", 3)
        check(f"{name}: only the refused records are dead letters", sorted(letters) == sorted(bad))
        check(f"{name}: the others are stored once", sorted(arrive(name, 300)), sorted(sound))
        worker.delete(name)


def exactly_once() -> None:
    """Every step has a refused record, so kills meet aborted transactions and probes."""
    file, lines = DIR / "lines", [b'{"%s":%d}' % (b"source" if number % 50 else b"other", number) for number in range(3000 * (KILLS + 1))]
    file.touch()
    cluster.run("topic", "create", "once", "--set", "mainstem.contract.event=source")
    own = {"connector.class": "file-source", "file": str(file), "topic": "once", "value.converter": AS_BYTES["key.converter"]}
    worker.put("once", TOLERANT | own)
    for start in range(0, len(lines), 3000):
        if start:
            worker.restart()
        for at in range(start, start + 3000, 100):
            with file.open("ab") as out:
                out.write(b"\n".join([*lines[at : at + 100], b""]))
            if at == start + 2000:
                arrive("once", start + 1 - start // 50)
    bad = lines[::50]
    check("each sound record is stored once, in order", arrive("once", len(lines) - len(bad)) == [it for it in lines if b"source" in it])
    check("each refused one has one letter", values("connect-dlq.once"), bad)
    worker.delete("once")


def letters_of_a_sink() -> None:
    service = Service(lambda request: OK if len(request.body) < 10 else (400, {}, b""))
    cluster.run("topic", "create", "connect-dlq.picky", "--set", "max.message.bytes=100000")
    cluster.produce("picky", [("a", "x" * 200_000), ("b", "2")])
    worker.put("picky", AS_BYTES | TOLERANT | {"connector.class": "http-sink", "topics": "picky", "http.api.url": service.url})
    check("a sink's letter is cut", arrive("connect-dlq.picky", 1), [None])
    done = worker.call("POST", "/connectors/picky/redrive")
    check("a redrive doesn't put it back as a tombstone", (done["records"], done["skipped"]), (0, 1))
    worker.delete("picky")


def refused_letters() -> None:
    for name, rule, kept in [("cut", "max.message.bytes=100000", 1), ("omitted", "cleanup.policy=compact,delete", 0)]:
        cluster.run("topic", "create", name)
        cluster.run("topic", "create", f"connect-dlq.{name}", "--set", rule)
        source(name, f"{name}/#", TOLERANT)
        server.publish((f"{name}/a", value) for value in [b"1", bytes(1_500_000), b"3"])
        check(f"{name}: the source goes on", arrive(name, 2), [b"1", b"3"])
        check(f"{name}: the status counts the letter", "their topic refuses them: 1;" in worker.trace(name))
        letters = [(it.value(), "mainstem.errors.not.copied" in dict(it.headers())) for it in cluster.read(f"connect-dlq.{name}")]
        check(f"{name}: what is left of the letter", letters, [(None, True)] * kept)
        worker.delete(name)


run_chosen(shares, takeover, lost_session, disconnects, refused_records, exactly_once, letters_of_a_sink, refused_letters)
