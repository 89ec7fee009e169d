"""Scores payments: python3 score.py [PORT]. Put your model into `score`."""
import json
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


def score(cents: int, payments_1h: int, cents_1h: int) -> float:
    usual = (cents_1h - cents) / (payments_1h - 1) if payments_1h > 1 else 10_000
    risk = abs(cents) / max(usual, 1) + payments_1h / 10
    return round(risk / (risk + 10), 3)

class Scorer(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        rows = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["rows"]
        body = json.dumps({"results": [score(**row) for row in rows]}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

ThreadingHTTPServer(("127.0.0.1", int((sys.argv + ["8700"])[1])), Scorer).serve_forever()
