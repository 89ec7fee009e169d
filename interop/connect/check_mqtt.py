"""The MQTT source and sink against Mosquitto. Paho and librdkafka write and read."""

import itertools
import signal
import socket
import threading
import time
from collections.abc import Iterable

from faults import FAULTS, Proxy
from harness import KILLS, RANDOM, Cluster, Worker, check, free_port, wait
from paho.mqtt import client as paho
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties
from peers import AS_BYTES, SECRET, Mosquitto, certificate

Messages = list[tuple[str, bytes]]
authority, identity = certificate()
tls_port, numbers = free_port(), itertools.count()
tls = [f"listener {tls_port} 127.0.0.1", f"cafile {authority}", f"certfile {authority}", f"keyfile {identity}", "require_certificate true"]
server = Mosquitto("max_packet_size 500000", "message_size_limit 400000", *tls)
cluster = Cluster({"num.partitions": 3})
worker = Worker(cluster)


def source(name: str, options: dict) -> None:
    own = {"connector.class": "io.confluent.connect.mqtt.MqttSourceConnector", "mqtt.topics": f"{name}/#", "kafka.topic": name} | options
    worker.put(name, AS_BYTES | server.options | own)
    offsets = f"/connectors/{name}/offsets"
    wait("the subscription", lambda: [it["offset"]["topics"] for it in worker.call("GET", offsets)["offsets"]] == [own["mqtt.topics"]])


def sink(name: str, options: dict) -> None:
    own = {"connector.class": "io.confluent.connect.mqtt.MqttSinkConnector", "topics": name, "mqtt.topic": "${key}"}
    worker.put(name, AS_BYTES | server.options | own | options)


def messages(name: str, count: int) -> Messages:
    return [(f"{name}/é {RANDOM.randrange(9)}", b"%d " % next(numbers) + RANDOM.randbytes(RANDOM.randrange(200))) for _ in range(count)]


def records(topic: str) -> Messages:
    return [(record.key().decode(), record.value()) for record in cluster.read(topic)]


def ordered(found: Iterable[tuple[str, bytes]]) -> Messages:
    """The first copy of each message, in the order of its MQTT topic."""
    return sorted(dict.fromkeys(list(found)), key=lambda message: message[0])


def restart_server() -> None:
    """Mosquitto saves its sessions only in a clean shutdown."""
    server.kill(signal.SIGTERM)
    server.start()


def faults(version: str, qos: int) -> None:
    inward, outward, proxies = f"in{qos}", f"out{qos}", [Proxy(server.port), Proxy(server.port)]
    options = {"mqtt.protocol.version": version, "mqtt.qos": qos, "mqtt.connect.timeout.seconds": 2, "mqtt.keepalive.interval.seconds": 4}
    received, published, produced = server.subscribe(f"{outward}/#"), [], []
    cluster.run("topic", "create", outward)
    for connect, name, proxy in zip([source, sink], [inward, outward], proxies, strict=True):
        connect(name, options | {"mqtt.server.uri": f"tcp://127.0.0.1:{proxy.port}", "tasks.max": 2, "errors.retry.delay.max.ms": 500})

    def write(count: int) -> None:
        published.extend(messages(inward, count))
        produced.extend(messages(outward, count))
        server.publish(published[-count:])
        cluster.produce(outward, produced[-count:])

    def compare(when: str) -> None:
        wait(f"all records {when}", lambda: set(records(inward)) >= set(published), pause=0.5)
        wait(f"all messages {when}", lambda: set(received[:]) >= set(produced))
        check(f"MQTT {version}: the source has each message in order {when}", ordered(records(inward)), ordered(published))
        check(f"MQTT {version}: the sink has sent each record in order {when}", ordered(received), ordered(produced))

    write(1000)
    compare("at first")
    for kill in range(KILLS):
        # Each transfer takes seconds, so the kill interrupts it.
        with proxies[0].fault("throttle"), proxies[1].fault("throttle"):
            write(1000)
            [worker.restart, cluster.restart, restart_server][kill % 3]()
        compare(f"after kill {kill + 1}")
    for fault in FAULTS:
        with proxies[0].fault(fault), proxies[1].fault(fault):
            write(100)
            if fault != "throttle":
                wait(f"both statuses to show the {fault}", lambda: all("the MQTT server at" in worker.trace(name) for name in [inward, outward]))
        compare(f"after the fault {fault}")
    worker.delete(inward)
    worker.delete(outward)


def sessions() -> None:
    stores = {"mqtt.ssl.trust.store.path": str(authority), "mqtt.ssl.key.store.path": str(identity)}
    source("home", {"mqtt.server.uri": f"ssl://127.0.0.1:{tls_port}", **stores})
    server.publish(sent := [("home/a", b""), ("home/a", RANDOM.randbytes(390_000))])
    check("mutual TLS carries an empty and a large message", wait("two records", lambda: records("home") == sent))
    source("home", {"mqtt.topics": "home/b"})
    properties = Properties(PacketTypes.PUBLISH)
    properties.UserProperty, properties.ContentType = ("unit", "°C"), "text/plain"
    server.publish([("home/a", b"unwanted")])
    client = paho.Client(paho.CallbackAPIVersion.VERSION2, protocol=paho.MQTTv5)
    client.username_pw_set("app", SECRET)
    client.connect("127.0.0.1", server.port)
    client.loop_start()
    client.publish("home/b", b"21", qos=2, properties=properties).wait_for_publish(60)
    client.disconnect()
    [headers] = wait("the record", lambda: [dict(it.headers()) for it in cluster.read("home") if it.key() == b"home/b"])
    check("properties become headers", [headers[name].decode() for name in ["unit", "mqtt.content.type", "mqtt.qos"]], ["°C", "text/plain", "1"])
    check("a removed filter leaves the session", len(records("home")), 3)
    server.kill()
    (server.folder / "mosquitto.db").unlink(missing_ok=True)
    server.start()
    check("a lost session is reported", wait("the warning", lambda: "has lost the session" in worker.trace("home")))
    worker.delete("home")


def refusals() -> None:
    received = server.subscribe("mixed/#")
    bad = [("mixed/+", b"1"), ("mixed/packet", bytes(600_000)), ("mixed/payload", bytes(450_000))]
    cluster.produce("mixed", [*bad, ("mixed/good", b"2")])
    sink("mixed", {"errors.tolerance": "all", "errors.deadletterqueue.topic.name": "dead"})
    wait("dead letters", lambda: len(records("dead")) >= 3 and received)
    check("only bad records become dead letters", (sorted(records("dead")), received), (bad, [("mixed/good", b"2")]))
    cluster.produce("one", [("a", b"1")])
    for name, options, hint in [("login", {"mqtt.password": "not-sesame"}, "mqtt.password"), ("right", {"mqtt.topic": "locked"}, "publish to locked")]:
        sink(name, {"topics": "one", **options})
        trace = worker.wait_for(name, "FAILED")[0]["trace"]
        check(f"a refused {name} fails the task", (hint in trace and "sesame" not in trace + worker.log.read_text()) or trace)
    sink("stranger", {"topics": "one", "mqtt.server.uri": f"ssl://127.0.0.1:{tls_port}"})
    check("an unknown certificate is refused", "TLS handshake" in worker.trace("stranger"))
    worker.delete("stranger")
    sink("blind", {"topics": "one", "mqtt.topic": "mixed/blind", "mqtt.qos": 0})
    check("QoS 0 arrives with a warning", wait("the message", lambda: ("mixed/blind", b"1") in received) and "without notice" in worker.trace("blind"))
    trial = worker.call("POST", "/connector-trials", server.options | {"name": "t", "connector.class": "mqtt-source", "mqtt.topics": "$share/g/mixed/#"})
    check("a trial reads the retained messages", (trial["records"], trial["problems"]), (2, []))


def old_server() -> None:
    """Mosquitto can't turn MQTT 5 off, so a stand-in refuses it."""
    listener, levels = socket.create_server(("127.0.0.1", 0)), []

    def serve() -> None:
        for code in [1, 0]:
            with listener.accept()[0] as connection:
                levels.append(connection.recv(1000).split(b"MQTT")[1][0])
                connection.sendall(bytes([0x20, 2, 0, code]))

    threading.Thread(target=serve, daemon=True).start()
    sink("old", {"mqtt.server.uri": f"tcp://127.0.0.1:{listener.getsockname()[1]}"})
    check("the client falls back on 3.1.1", wait("two logins", lambda: levels[1:] and levels), [5, 4])
    worker.delete("old")


def slow_server() -> None:
    """Mosquitto leaves a gap between retained messages only by chance, so a stand-in leaves one."""
    listener = socket.create_server(("127.0.0.1", 0))
    connected, subscribed, retained = b"\x20\2\0\0", b"\x90\3\0\1\1", b"\x31\4\0\1a1"

    def serve() -> None:
        with listener.accept()[0] as connection:
            for response in [connected, subscribed + retained]:
                connection.recv(1000)
                connection.sendall(response)
            time.sleep(0.05)
            connection.sendall(retained)
            connection.recv(1000)

    threading.Thread(target=serve, daemon=True).start()
    options = {"mqtt.server.uri": f"tcp://127.0.0.1:{listener.getsockname()[1]}", "mqtt.protocol.version": "3.1.1", "mqtt.topics": "#"}
    trial = worker.call("POST", "/connector-trials", options | {"name": "t", "connector.class": "mqtt-source"})
    check("a trial reads on after a gap", (trial["records"], trial["problems"]), (2, []))


def from_sql() -> None:
    received = server.subscribe("shop/#")
    cluster.produce("stock", [("1", '{"id":1,"price":12.50}'), ("2", '{"id":2}'), ("2", None)])
    options = f"url = '{server.options['mqtt.server.uri']}', table = 'shop/stock', mqtt.username = 'app', mqtt.password = '{SECRET}'"
    cluster.run("sql", "-e", f"CREATE TABLE stock (id INT PRIMARY KEY, price DECIMAL(9,2)); CREATE SINK s FROM stock WITH (connector = 'mqtt', {options})")
    wait("three changes", lambda: len(received) >= 3)
    check("SQL publishes the rows of a table by key", dict(received), {"shop/stock/1": b'{"id":1,"price":12.50}', "shop/stock/2": b""})
    late = server.subscribe("shop/stock/+")
    check("a new subscriber gets the table", wait("a retained row", lambda: list(dict(late))), ["shop/stock/1"])


sessions()
refusals()
old_server()
slow_server()
from_sql()
faults("5", qos=1)
faults("3.1.1", qos=2)
