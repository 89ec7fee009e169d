"""The user's side: a shell that follows a page, and an application that writes meanwhile."""

import json
import re
import shlex
import subprocess
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from hosts import HERE, REPOSITORY, WORK, sh

KCAT = "kcat -F client.properties -t numbers"
SQL = "timeout 120 mainstem sql --wait --json --command-config client.properties"


def blocks(page: str) -> list[str]:
    return re.findall(r"^```sh skip\n(.*?)^```", (REPOSITORY / "docs/how-to" / page).read_text(), re.DOTALL | re.MULTILINE)


class Shell:
    """Keeps its functions and variables from block to block. `up` carries out `docker compose up`."""

    def __init__(self, enter: str = "", up: Callable[[list[str]], None] | None = None) -> None:
        command = [*shlex.split(enter), "bash", "-eo", "pipefail"]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.up = up
        self.run((HERE / "commands.sh").read_text())

    def send(self, text: str) -> None:
        print(text, file=self.process.stdin, flush=True)

    def run(self, block: str) -> str:
        self.send(f"{{\n{block}\n}} 3<&0 </dev/null; echo @done $?")
        assert self.process.stdout
        printed = ""
        for line in self.process.stdout:
            match line.split():
                case ["@done", code]:
                    assert code == "0", f"this block failed:\n{block}"
                    return printed
                case ["@up", *services] if self.up:
                    self.up(services)
                    self.send("")
                case _:
                    print(line, end="")
                    printed += line
        raise AssertionError(f"this block failed:\n{block}")


@contextmanager
def producing(bootstrap: str) -> Iterator[None]:
    """Sends numbers with librdkafka, as alice. Each must be acknowledged, stored once, and counted once by a view."""
    Path("client.properties").write_text(
        f"bootstrap.servers={bootstrap}\nsecurity.protocol=SASL_SSL\nssl.ca.location=ca.pem\nsasl.mechanism=SCRAM-SHA-512\n"
        f"ssl.endpoint.identification.algorithm=https\nsasl.username=alice\nsasl.password={Path('alice.password').read_text()}"
    )
    sh("mainstem topic create numbers --partitions 6 --command-config client.properties")
    # A node runs the view in a child process, which must start in its container.
    sh(SQL, "CREATE SOURCE numbers (line TEXT) WITH (format = 'text'); CREATE MATERIALIZED VIEW counted AS SELECT count(*) AS n FROM numbers")
    # Without -E, kcat exits once it has lost its connection to each node, even at different times.
    command = f"{KCAT} -P -E -X enable.idempotence=true -X message.timeout.ms=30000"
    with (WORK / "producer.log").open("w") as log:
        producer = subprocess.Popen(command.split(), stdin=subprocess.PIPE, stderr=log, text=True)
    ended = threading.Event()

    def feed() -> int:
        count = 0
        while not ended.wait(0.005):
            # Long lines, because kcat reads its input in blocks.
            print(f"{count:0200}", file=producer.stdin, flush=True)
            count += 1
        return count

    with ThreadPoolExecutor() as pool:
        sent = pool.submit(feed)
        try:
            yield
        finally:
            ended.set()
    producer.communicate(timeout=60)
    assert producer.returncode == 0, "the producer failed"
    assert "Delivery failed" not in (WORK / "producer.log").read_text()
    stored = sorted(map(int, sh(f"timeout 60 {KCAT} -C -e -q").split()))
    assert stored and stored == list(range(sent.result())), f"sent {sent.result()} records, and read {len(stored)}"
    counted = json.loads(sh(SQL, "SELECT n FROM counted"))["n"]
    assert counted == len(stored), f"the view counted {counted} of {len(stored)} records"
    print(f"each of {len(stored)} records is stored and counted once")


def fewest_in_sync() -> int:
    """The smallest ISR of the topic that `producing` writes to."""
    [topic] = json.loads(sh(f"{KCAT} -L -J"))["topics"]
    return min(len(it["isrs"]) for it in topic["partitions"])
