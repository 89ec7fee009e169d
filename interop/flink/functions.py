"""Records what Flink computes for each expression of a file: functions.py GATEWAY_URL FILE

A line is `expression => result`. A second `=>` holds our result where it differs on purpose, and stays as it is.
"""

import json
import sys
import time
import urllib.request
from pathlib import Path
from typing import Any

ARROW = " => "
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def request(url: str, body: object = None, method: str | None = None) -> Any:
    data = None if body is None else json.dumps(body).encode()
    with OPENER.open(urllib.request.Request(url, data, {"Content-Type": "application/json"}, method=method), timeout=300) as response:
        return json.load(response)


def evaluate(gateway: str, session: str, expressions: list[str]) -> list[str]:
    operation = request(f"{gateway}{session}/statements", {"statement": "SELECT " + ", ".join(expressions)})["operationHandle"]
    page = f"{session}/operations/{operation}/result/0"
    while True:
        response = request(gateway + page)
        for row in response.get("results", {}).get("data", []):
            return [json.dumps(field, ensure_ascii=False, separators=(",", ":"), sort_keys=True) for field in row["fields"]]
        page = response["nextResultUri"]
        time.sleep(0.2)


def main(gateway: str, path: Path) -> None:
    lines = [line.split(ARROW) for line in path.read_text().splitlines()]
    cases = [parts for parts in lines if parts[0] and not parts[0].startswith("--")]
    session = "/v2/sessions/" + request(gateway + "/v2/sessions", {"properties": {"table.local-time-zone": "UTC"}})["sessionHandle"]
    try:
        for parts, result in zip(cases, evaluate(gateway, session, [parts[0] for parts in cases]), strict=True):
            parts[1:2] = [result]
    finally:
        request(gateway + session, method="DELETE")
    path.write_text("".join(ARROW.join(parts) + "\n" for parts in lines))


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
