"""Mosquitto, its clients, and a web service, for the checks of the MQTT and HTTP connectors."""

import contextlib
import getpass
import shutil
import ssl
import subprocess
import threading
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from email.message import Message
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from harness import DIR, Server, free_port, wait
from paho.mqtt import client as paho

SECRET = "open-sesame"
# The environment of a worker whose HTTP sinks may reach a `Service`.
LOOPBACK = {"MAINSTEM_HTTP_SINK_NETWORKS": "127.0.0.1"}
AS_BYTES = {
    "key.converter": "org.apache.kafka.connect.storage.StringConverter",
    "value.converter": "org.apache.kafka.connect.converters.ByteArrayConverter",
}


def certificate() -> tuple[Path, Path]:
    """A self-signed certificate for loopback, and a file that has its key, too."""
    public, both = DIR / "certificate.pem", DIR / "identity.pem"
    options = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=peer -addext subjectAltName=IP:127.0.0.1"
    subprocess.run(["openssl", *options.split(), "-keyout", both, "-out", public], check=True, capture_output=True)
    both.write_text(both.read_text() + public.read_text())
    return public, both


class Mosquitto(Server):
    """The user `app` may use every topic but `locked`. Sessions survive a clean shutdown."""

    def __init__(self, *settings: str) -> None:
        port = free_port()
        self.folder = folder = DIR / f"mosquitto-{port}"
        folder.mkdir()
        subprocess.run(["mosquitto_passwd", "-b", "-c", folder / "users", "app", SECRET], check=True)
        (folder / "rights").write_text("user app\ntopic deny locked\ntopic readwrite #\n")
        usual = [f"user {getpass.getuser()}", f"password_file {folder}/users", f"acl_file {folder}/rights", "max_queued_messages 1000000"]
        usual += ["persistence true", f"persistence_location {folder}/", "set_tcp_nodelay true", f"listener {port} 127.0.0.1"]
        (folder / "config").write_text("\n".join([*usual, *settings, ""]))
        super().__init__("mosquitto", [shutil.which("mosquitto") or "/usr/sbin/mosquitto", "-c", folder / "config"], port)
        self.options = {"mqtt.server.uri": f"tcp://127.0.0.1:{port}", "mqtt.username": "app", "mqtt.password": SECRET}

    def client(self, name: str, on_message: Any = None) -> Any:
        client = paho.Client(paho.CallbackAPIVersion.VERSION2, name, clean_session=False)
        client.on_message = on_message
        client.username_pw_set("app", SECRET)
        client.reconnect_delay_set(1, 1)
        client.connect("127.0.0.1", self.port)
        client.loop_start()
        return client

    def publish(self, messages: Iterable[tuple[str, bytes]]) -> None:
        client = self.client("publisher")
        sent = [client.publish(topic, payload, qos=1) for topic, payload in messages]
        wait("Mosquitto's acks", lambda: all(message.is_published() for message in sent), pause=0.01)
        client.disconnect()

    def subscribe(self, pattern: str) -> list[tuple[str, bytes]]:
        """Returns a list that grows with each message."""
        messages, subscribed = [], threading.Event()
        client = self.client(pattern.encode().hex(), lambda _client, _data, message: messages.append((message.topic, message.payload)))
        client.on_subscribe = lambda *_: subscribed.set()
        client.subscribe(pattern, qos=1)
        wait("the subscription", subscribed.is_set)
        return messages


@dataclass
class Request:
    method: str
    path: str
    headers: Message
    body: bytes


Response = tuple[int, dict[str, str], bytes]
OK: Response = 200, {}, b"{}"


class Service(ThreadingHTTPServer):
    """Stores each request that `respond` accepts, once for each idempotency key. With an `identity`, both sides need that certificate."""

    def __init__(self, respond: Callable[[Request], Response] = lambda _: OK, identity: Path | None = None) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.respond, self.repeats = respond, 0
        self.by_key: dict[str, Request] = {}
        self.url = f"http{'s' if identity else ''}://127.0.0.1:{self.server_port}"
        if identity:
            context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=identity)
            context.verify_mode = ssl.CERT_REQUIRED
            context.load_cert_chain(identity)
            self.socket = context.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def stored(self) -> list[Request]:
        return list(self.by_key.values())


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Service

    def handle(self) -> None:
        with contextlib.suppress(OSError):
            super().handle()

    def serve(self) -> None:
        length = int(self.headers.get("Content-Length", 0))
        request = Request(self.command, self.path, self.headers, self.rfile.read(length))
        # A connection may end in the middle of the headers or the body.
        if len(request.body) < length or not (length or self.command == "DELETE"):
            raise ConnectionResetError
        status, headers, body = self.server.respond(request)
        if status == 200 and (key := self.headers["Idempotency-Key"]):
            self.server.repeats += self.server.by_key.setdefault(key, request) is not request
        self.send_response_only(status)
        for name, value in {**headers, "Content-Length": str(len(body))}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_PUT = do_DELETE = serve
