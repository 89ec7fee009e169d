"""Attacks the Kafka port of `mainstem server --secure` without a login. Meanwhile a legitimate client must get in, and memory must stay bounded.

Usage, in an empty directory: interop.py MAINSTEM [ATTACK...]. Latency depends on the machine, so it is only reported.
"""

import base64
import hashlib
import hmac
import itertools
import multiprocessing
import os
import random
import re
import resource
import socket
import ssl
import statistics
import struct
import subprocess
import sys
import time
from collections import deque
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path

MIB = 1 << 20
# The node keeps 1,024 connections without a login, and each can hold a TLS message of 64 KiB. The rest is for the allocator.
GROWTH_MAX = 160 * MIB
# The attacker holds about twice as many connections as the node can have open.
NODE_DESCRIPTORS, HELD_MAX = 8_192, 8_192
ATTACKER, SECONDS = "127.0.0.2", 8
# The node closes a silent connection after 10 seconds. A client that has to wait for that is starved.
PATIENCE = 7
API_VERSIONS, METADATA, SASL_HANDSHAKE, SASL_AUTHENTICATE = 18, 3, 17, 36

TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
TLS.check_hostname, TLS.verify_mode = False, ssl.CERT_NONE


def sized(data):
    return struct.pack(">i", len(data)) + data


def request(key, version, body):
    return sized(struct.pack(">hhih", key, version, 1, -1) + body)


def dial(port, source=ATTACKER):
    connection = socket.create_connection(("127.0.0.1", port), PATIENCE, (source, 0))
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    # Close with a reset, so that no port stays in use.
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    return connection


class Client:
    def __init__(self, port, source=ATTACKER, has_tls=True):
        self.socket = TLS.wrap_socket(dial(port, source)) if has_tls else dial(port, source)

    def read(self, count):
        data = b""
        while len(data) < count:
            if not (more := self.socket.recv(count - len(data))):
                raise ConnectionError("the node closed the connection")
            data += more
        return data

    def ask(self, key, version, body):
        self.socket.sendall(request(key, version, body))
        return self.read(struct.unpack(">i", self.read(4))[0])[4:]

    def choose(self, mechanism):
        assert self.ask(SASL_HANDSHAKE, 1, struct.pack(">h", len(mechanism)) + mechanism)[:2] == b"\0\0"

    def token(self, token):
        """Returns the node's token, or None if it refuses."""
        response = self.ask(SASL_AUTHENTICATE, 0, sized(token))
        code, message_bytes = struct.unpack_from(">hh", response)
        return None if code else response[8 + max(message_bytes, 0) :]

    def challenge(self, user):
        self.choose(b"SCRAM-SHA-512")
        first = b"n=%s,r=%s" % (user, os.urandom(12).hex().encode())
        challenge = self.token(b"n,," + first)
        return first, challenge, dict(field.split(b"=", 1) for field in challenge.split(b","))

    def log_in(self, password):
        """Returns the two tokens that it has sent."""
        first, challenge, fields = self.challenge(b"admin")
        salted = hashlib.pbkdf2_hmac("sha512", password, base64.b64decode(fields[b"s"]), int(fields[b"i"]))
        key, signed = hmac.digest(salted, b"Client Key", "sha512"), b"c=biws,r=" + fields[b"r"]
        signature = hmac.digest(hashlib.sha512(key).digest(), b",".join([first, challenge, signed]), "sha512")
        last = signed + b",p=" + base64.b64encode(bytes(a ^ b for a, b in zip(key, signature)))
        assert self.token(last), "the login failed"
        return b"n,," + first, last

    def metadata(self):
        return self.ask(METADATA, 1, struct.pack(">i", -1))


def sent(connection, data):
    connection.sendall(data)
    return connection


def client_hello():
    outgoing = ssl.MemoryBIO()
    with suppress(ssl.SSLWantReadError):
        TLS.wrap_bio(ssl.MemoryBIO(), outgoing).do_handshake()
    return outgoing.read()


def huge_hello():
    """All but the end of the largest message that a handshake may have, in four records."""
    message = b"\x01\x00\xff\x00" + bytes(65_000)
    parts = [message[at : at + 16_384] for at in range(0, len(message), 16_384)]
    return b"".join(b"\x16\x03\x01" + struct.pack(">H", len(part)) + part for part in parts)


def wrong_proof(port, has_tls=True):
    client = Client(port, has_tls=has_tls)
    nonce = client.challenge(os.urandom(8).hex().encode())[2][b"r"]
    last = b"c=biws,r=%s,p=%s" % (nonce, base64.b64encode(bytes(64)))
    return sent(client.socket, request(SASL_AUTHENTICATE, 0, sized(last)))


def wrong_password(port, has_tls=True):
    choice = request(SASL_HANDSHAKE, 1, b"\0\x05PLAIN")
    return sent(Client(port, has_tls=has_tls).socket, choice + request(SASL_AUTHENTICATE, 0, sized(b"\0admin\0guess")))


def huge_token(port):
    client = Client(port)
    client.choose(b"SCRAM-SHA-512")
    return sent(client.socket, struct.pack(">i", 100 * MIB) + bytes(16_000))


HELLO, HUGE_HELLO = client_hello(), huge_hello()
# ApiVersions v3 claims 4 billion tagged fields in its header, or a name of 4 GiB. The last one really has 4,000 tagged fields.
BOMBS = itertools.cycle([b"\xff\xff\xff\xff\x0f", b"\0\xff\xff\xff\xff\x0f", b"\0\x02a\x021\xa0\x1f" + b"\x01\0" * 4_000])
# Each attack opens one connection and leaves it open.
ATTACKS = {
    "silence": dial,
    "one-byte": lambda port: sent(dial(port), b"\x16"),
    "half-open-handshake": lambda port: sent(dial(port), HELLO),
    "half-sent-hello": lambda port: sent(dial(port), HUGE_HELLO),
    "half-sent-8k-frame": lambda port: sent(Client(port).socket, sized(bytes(8_000))[:-1]),
    "half-sent-512k-frame": lambda port: sent(Client(port).socket, sized(bytes(512 * 1024))[: 256 * 1024]),
    "huge-token": huge_token,
    "decode-bomb": lambda port: sent(Client(port).socket, request(API_VERSIONS, 3, next(BOMBS))),
    "wrong-proof": wrong_proof,
    "wrong-password": wrong_password,
    # Handshakes limit the rate of the two above. These go to a second listener.
    "wrong-proof-without-tls": lambda port: wrong_proof(port, False),
    "wrong-password-without-tls": lambda port: wrong_password(port, False),
}


def flood(name, port, attempts):
    held = deque(maxlen=HELD_MAX)

    def repeat(_):
        while True:
            with suppress(OSError):
                held.append(ATTACKS[name](port))
            attempts.value += 1

    list(ThreadPoolExecutor(8).map(repeat, range(8)))


def allow_descriptors(count):
    resource.setrlimit(resource.RLIMIT_NOFILE, (count, count))


@contextmanager
def secured_node(directory, *options):
    with socket.create_server(("127.0.0.1", 0)) as first, socket.create_server(("127.0.0.1", 0)) as second:
        port, port_without_tls = first.getsockname()[1], second.getsockname()[1]
    command = [sys.argv[1], "server", "--secure", "--data-dir", directory]
    command += ["-o", f"listeners=SASL_SSL://127.0.0.1:{port},SASL_PLAINTEXT://127.0.0.1:{port_without_tls}"]
    command += ["-o", "sasl.enabled.mechanisms=SCRAM-SHA-512,PLAIN", *options]
    command += [word for service in ["--http", "--registry", "--connect"] for word in [service, "127.0.0.1:0"]]
    log = Path(f"{directory}.log")
    with log.open("w") as output:
        node = subprocess.Popen(command, stderr=output, preexec_fn=lambda: allow_descriptors(NODE_DESCRIPTORS))
    try:
        while "try: " not in log.read_text():
            assert node.poll() is None, log.read_text()
            time.sleep(0.1)
        password = re.search(b"sasl.password=(.*)", Path(directory, "admin.librdkafka.properties").read_bytes())[1]
        yield node, port, port_without_tls, password
        assert node.poll() is None and "panicked" not in log.read_text(), log.read_text()
        assert password not in log.read_bytes(), "the log has the password"
    finally:
        node.kill()
        node.wait()


def resident(node):
    """Leaves out the pages of the binary."""
    return int(re.search(r"RssAnon:\s+(\d+)", Path(f"/proc/{node.pid}/status").read_text())[1]) * 1024


def timed(action):
    began = time.monotonic()
    action()
    return (time.monotonic() - began) * 1_000


def observe(node, port, password, client, is_done):
    """Returns the most memory, the times of requests on an open connection, and the times of new logins."""
    memory, requests, logins = [], [], []
    while not is_done(len(logins)):
        requests.append(timed(client.metadata))
        logins.append(timed(lambda: Client(port, "127.0.0.1").log_in(password)))
        memory.append(resident(node))
        time.sleep(0.05)
    return max(memory), requests, logins


def withstand(name):
    with secured_node(name) as (node, port, port_without_tls, password):
        client = Client(port, "127.0.0.1")
        client.log_in(password)
        before = observe(node, port, password, client, lambda rounds: rounds == 20)
        attempts, began = multiprocessing.RawValue("q"), time.monotonic()
        target = port_without_tls if name.endswith("without-tls") else port
        attacker = multiprocessing.get_context("fork").Process(target=flood, args=(name, target, attempts))
        attacker.start()

        def is_done(rounds):
            assert attacker.is_alive(), "the attacker has failed"
            return rounds > 0 and time.monotonic() - began > SECONDS and attempts.value > HELD_MAX // 2

        try:
            during = observe(node, port, password, client, is_done)
        finally:
            attacker.kill()
            attacker.join()
        rate = attempts.value / (time.monotonic() - began)
    times = lambda at: f"{statistics.median(before[at]):.1f} -> {statistics.median(during[at]):.1f} ms (max {max(during[at]):.0f})"
    print(f"{name}: {rate:.0f}/s, memory {before[0] // MIB} -> {during[0] // MIB} MiB, request {times(1)}, login {times(2)}", flush=True)
    assert during[0] - before[0] <= GROWTH_MAX, f"{name}: memory grew by more than {GROWTH_MAX // MIB} MiB"


def is_refused(attempt):
    with suppress(ConnectionError, ssl.SSLError):
        return not attempt()
    return True


def try_to_get_in():
    with secured_node("tricks") as (_, port, _, password):
        first, last = Client(port).log_in(password)

        def replay():
            client = Client(port)
            client.choose(b"SCRAM-SHA-512")
            assert client.token(first)
            return client.token(last)

        def plain(token):
            client = Client(port)
            client.choose(b"PLAIN")
            return client.token(token) is not None

        def request_behind_a_wrong_password():
            client = Client(port)
            client.choose(b"PLAIN")
            client.socket.sendall(request(SASL_AUTHENTICATE, 0, sized(b"\0admin\0guess")) + request(METADATA, 0, bytes(4)))
            client.read(struct.unpack(">i", client.read(4))[0])
            return client.read(1)

        assert plain(b"\0admin\0" + password)
        tricks = {
            "a request without a login": lambda: Client(port).metadata(),
            "a request without TLS": lambda: sent(dial(port), request(API_VERSIONS, 0, b"")).recv(1),
            "a request behind a wrong password": request_behind_a_wrong_password,
            "a replayed login": replay,
            "acting as the node": lambda: plain(b"Mainstem:node@127.0.0.1\0admin\0" + password),
            "ANONYMOUS without a password": lambda: plain(b"\0ANONYMOUS\0"),
        }
        for name, trick in tricks.items():
            assert is_refused(trick), f"{name} got in"
            print(f"{name}: refused", flush=True)


def fail_scram(client, user):
    """Returns what the node's responses look like, and the time of each step."""
    client.choose(b"SCRAM-SHA-512")
    challenge, first_ms = timed_token(client, b"n,,n=%s,r=abc" % user)
    assert challenge[:2] == b"\0\0", "the first step failed"
    nonce, salt, iterations = re.search(rb"r=([^,]+),s=([^,]+),i=(\d+)$", challenge).groups()
    refusal, last_ms = timed_token(client, b"c=biws,r=%s,p=%s" % (nonce, base64.b64encode(bytes(64))))
    salt = base64.b64decode(salt)
    return (len(salt), salt.isalnum(), iterations, refusal), (first_ms, last_ms)


def fail_plain(client, user):
    client.choose(b"PLAIN")
    refusal, ms = timed_token(client, b"\0%s\0guess" % user)
    return (refusal,), (ms,)


def timed_token(client, token):
    began = time.monotonic()
    return client.ask(SASL_AUTHENTICATE, 0, sized(token)), (time.monotonic() - began) * 1_000


def compare_names():
    """Fails 1,000 logins each for a known name and for unknown ones. Neither the responses nor their times may tell them apart."""
    # The delay of failures would hide a difference in time, and so would the limit for one address.
    sources = (f"127.1.{at // 250}.{at % 250 + 1}" for at in itertools.count())
    with secured_node("names", "-o", "connection.failed.authentication.delay.ms=0") as (_, _, port, _):
        for fail in [fail_scram, fail_plain]:
            known, unknown = [], []
            # The order is random, so that the machine's load affects both alike.
            for is_known in random.sample([True, False], counts=[1_000, 1_000], k=2_000):
                user, client = b"admin" if is_known else os.urandom(3).hex()[:5].encode(), Client(port, next(sources), False)
                with client.socket:
                    (known if is_known else unknown).append(fail(client, user))
            forms, decoys = ({form for form, _ in logins} for logins in [known, unknown])
            # Salts differ in length, so only the rest is the same for all.
            assert forms <= decoys and len({form[-2:] for form in decoys}) == 1, f"{forms} differs from {decoys}"
            assert all(form[-1][:2] == struct.pack(">h", 58) for form in forms), forms
            for step in range(len(known[0][1])):
                a, b = (statistics.quantiles(times[step] for _, times in logins) for logins in [known, unknown])
                shown = "known {1:.3f} ms [{0:.3f}-{2:.3f}], unknown {4:.3f} ms [{3:.3f}-{5:.3f}]".format(*a, *b)
                print(f"{fail.__name__}, step {step + 1}: {shown}", flush=True)
                assert a[0] <= b[1] <= a[2] and b[0] <= a[1] <= b[2], "a median lies outside the other's quartiles"


def main():
    allow_descriptors(HELD_MAX + 1_024)
    try_to_get_in()
    compare_names()
    for name in sys.argv[2:] or ATTACKS:
        withstand(name)


main()
