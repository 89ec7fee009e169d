"""A TCP proxy on loopback that makes any server slow, absent or insane.

    proxy = Proxy(server.port)      # connect to proxy.port
    with proxy.fault("garbage"):
        worker.trace(name)
"""

import contextlib
import random
import re
import socket
import threading
import time
from collections.abc import Callable, Iterator

from harness import SEED, wait

FAULTS = {
    "throttle": "each direction of a connection passes `rate` bytes a second",
    "stall": "nothing passes until the fault ends",
    "refuse": "open connections end, and new ones end at once",
    "garbage": "the server's bytes are replaced by random ones",
    "cut": "requests arrive, but the connection ends in the middle of the response",
}


class _Hold:
    def __init__(self, pattern: bytes, delivers: bool) -> None:
        self.pattern, self.delivers = re.compile(pattern, re.DOTALL), delivers
        self.reached, self.ended = threading.Event(), threading.Event()

    def passes(self, request: bytes) -> bool:
        if not self.pattern.search(request):
            return True
        self.reached.set()
        self.ended.wait()
        return self.delivers


class Proxy:
    """Listens on `port`, and forwards to the loopback port `target`."""

    def __init__(self, target: int, rate: int = 20_000) -> None:
        self.target, self.rate = target, rate
        self._fault, self._hit = "", False
        self._hold: _Hold | None = None
        self._random = random.Random(SEED)
        self._sockets: set[socket.socket] = set()
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self._listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    @contextlib.contextmanager
    def fault(self, name: str) -> Iterator[None]:
        """Applies one of `FAULTS` until the block has ended and some traffic has met the fault."""
        assert name in FAULTS, name
        self._hit, self._fault = False, name
        try:
            if name == "refuse":
                self.disconnect()
            yield
            wait(f"traffic to meet the fault {name}", lambda: self._hit)
        finally:
            self._fault = ""
            # Garbage may have announced a long packet, which the client would fill with good bytes.
            if name == "garbage":
                self.disconnect()

    @contextlib.contextmanager
    def hold(self, pattern: bytes, delivers: bool = False) -> Iterator[Callable[[], object]]:
        """Holds the requests that match, so that a kill hits an exact step. Yields a function that waits for the first one.

        At the end of the block, it delivers them, or else ends their connections.
        """
        self._hold = hold = _Hold(pattern, delivers)
        try:
            yield lambda: wait(f"a request with {pattern!r}", hold.reached.is_set)
        finally:
            self._hold = None
            hold.ended.set()

    def disconnect(self) -> None:
        """Ends all open connections."""
        _shut(*self._sockets.copy())

    def _accept(self) -> None:
        while True:
            threading.Thread(target=self._serve, args=[self._listener.accept()[0]], daemon=True).start()

    def _serve(self, client: socket.socket) -> None:
        with client, socket.socket() as server:
            if self._fault == "refuse":
                self._hit = True
            elif server.connect_ex(("127.0.0.1", self.target)) == 0:
                self._sockets |= {client, server}
                responses = threading.Thread(target=self._pump, args=[server, client, True], daemon=True)
                responses.start()
                self._pump(client, server, False)
                responses.join()
                self._sockets -= {client, server}

    def _pump(self, source: socket.socket, sink: socket.socket, is_response: bool) -> None:
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(max(1, self.rate // 20) if self._fault == "throttle" else 65536):
                if not is_response and (hold := self._hold) and not hold.passes(data):
                    break
                fault = self._fault if is_response or self._fault in ("throttle", "stall") else ""
                self._hit |= bool(fault)
                while self._fault == "stall":
                    time.sleep(0.02)
                if fault == "throttle":
                    time.sleep(len(data) / self.rate)
                if fault == "cut":
                    sink.sendall(data[: len(data) // 2])
                    break
                sink.sendall(self._random.randbytes(len(data)) if fault == "garbage" else data)
        _shut(source, sink)


def _shut(*sockets: socket.socket) -> None:
    for each in sockets:
        with contextlib.suppress(OSError):
            each.shutdown(socket.SHUT_RDWR)
