"""The part of S3's API that a backup uses, in memory and with spells of faults. Usage: store.py HOST PORT SEED

The faults end once the file `store-is-well` exists.
"""

import random
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qs, unquote, urlsplit

SPELL_SECONDS = 8
SPELLS = ["", "", "", "", "hang", "throttle", "lose response", "lie"]
BEGAN = time.monotonic()
objects: dict[str, bytes] = {}


def spell() -> str:
    number = (time.monotonic() - BEGAN) // SPELL_SECONDS
    return "" if Path("store-is-well").exists() else random.Random(f"{sys.argv[3]} {number}").choice(SPELLS)


def listing(prefix: str) -> bytes:
    row = "<Contents><Key>{}</Key><Size>{}</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>"
    rows = [row.format(key, len(body)) for key, body in objects.copy().items() if key.startswith(prefix)]
    return f"<ListBucketResult>{''.join(rows)}</ListBucketResult>".encode()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def serve(self) -> None:
        length = int(self.headers.get("Content-Length", 0))
        sent = self.rfile.read(length)
        while spell() == "hang":
            time.sleep(0.1)
        fault = spell() if random.random() < 0.3 else ""
        headers = {"ETag": '"1"', "Last-Modified": self.date_time_string()}
        status, body = (503, b"") if fault == "throttle" or len(sent) < length else self.carry_out(sent, fault == "lie", headers)
        self.close_connection = fault == "lose response"
        if not self.close_connection:
            self.send_response_only(status)
            for name, value in (headers | {"Content-Length": str(len(body))}).items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(b"" if self.command == "HEAD" else body)

    def carry_out(self, sent: bytes, lies: bool, headers: dict[str, str]) -> tuple[int, bytes]:
        url = urlsplit(self.path)
        key = unquote(url.path).removeprefix("/fire/")
        if url.query:
            return 200, listing(parse_qs(url.query)["prefix"][0])
        if self.command == "DELETE":
            objects.pop(key, None)
            return 200, b""
        if self.command == "PUT":
            objects.update({} if lies else {key: sent})
            return 200, b""
        if (body := objects.get(key)) is None:
            return 404, b""
        body = body[::-1] if lies else body
        if "Range" not in self.headers:
            return 200, body
        first, last = map(int, self.headers["Range"].removeprefix("bytes=").split("-"))
        headers["Content-Range"] = f"bytes {first}-{last}/{len(body)}"
        return 206, body[first : last + 1]

    do_DELETE = do_GET = do_HEAD = do_PUT = serve


ThreadingHTTPServer.request_queue_size = 256
ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
