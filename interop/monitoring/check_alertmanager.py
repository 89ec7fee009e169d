"""Checks that a real Alertmanager sends the notifications that the monitor's tests expect. With --record, it rewrites them."""

import json
import queue
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import requests
from harness import DIR, ROOT, Server, check, free_port

GOLDEN = ROOT / "crates/products/monitor/src/alerts/notifications.json"
bodies = queue.Queue()


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self):
        bodies.put(json.loads(self.rfile.read(int(self.headers["content-length"]))))
        self.send_response_only(200)
        self.end_headers()


receiver = HTTPServer(("127.0.0.1", 0), Receiver)
threading.Thread(target=receiver.serve_forever, daemon=True).start()
config = {
    "route": {"receiver": "mainstem", "group_by": ["alertname"], "group_wait": "0s", "group_interval": "1s"},
    "receivers": [{"name": "mainstem", "webhook_configs": [{"url": f"http://127.0.0.1:{receiver.server_port}/"}]}],
}
(DIR / "alertmanager.yml").write_text(json.dumps(config))
port = free_port()
flags = {
    "config.file": DIR / "alertmanager.yml",
    "storage.path": DIR,
    "web.listen-address": f"127.0.0.1:{port}",
    "web.external-url": "http://console.example",
    "cluster.listen-address": "",
}
Server("alertmanager", ["prometheus-alertmanager", *(f"--{name}={value}" for name, value in flags.items())], port)

expected, found = json.loads(GOLDEN.read_text()), []
for notification in expected:
    alerts = [{key: alert[key] for key in ["labels", "annotations", "startsAt", "endsAt", "generatorURL"]} for alert in notification["alerts"]]
    requests.post(f"http://127.0.0.1:{port}/api/v2/alerts", json=alerts, timeout=30).raise_for_status()
    found.append(bodies.get(timeout=30))
if "--record" in sys.argv:
    GOLDEN.write_text(json.dumps(found, indent=2) + "\n")
else:
    check("Alertmanager sends the same firing and resolved notifications", found, expected)
