"""Runs the programs of docs/how-to/connect-an-application.md. Each must read what all have written, and leave its group on Ctrl-C."""

import atexit
import json
import os
import shutil
import signal
import subprocess
import sys

from harness import DIR, JAVA, ROOT, Cluster, check, jars, wait

EXAMPLES = ROOT / "examples/applications"
CUSTOMERS = ["ada", "bo", "chen"]


def programs():
    for name in ["package.json", "package-lock.json"]:
        shutil.copy(ROOT / "interop/kafkajs" / name, DIR)
    subprocess.run(["npm", "ci", "--silent", "--ignore-scripts"], cwd=DIR, check=True)
    subprocess.run(["go", "build", "-o", DIR / "orders", EXAMPLES / "orders.go"], cwd=ROOT / "interop/franz-go", check=True)
    libraries = jars("org.apache.kafka:kafka-clients:4.4.0", "org.slf4j:slf4j-nop:1.7.36")
    return {
        "java": [*JAVA, "-cp", f"{libraries}/*", EXAMPLES / "Orders.java"],
        "python": [sys.executable, EXAMPLES / "orders.py"],
        "go": [DIR / "orders"],
        "node": ["node", shutil.copy(EXAMPLES / "orders.mjs", DIR)],
    }


def partitions(group):
    return [json.loads(line) for line in cluster.run("group", "describe", group, "--json").splitlines()]


def consume(name, command):
    output = DIR / f"{name}.log"
    # A shell makes its background jobs ignore Ctrl-C.
    process = subprocess.Popen([*command, "consume"], stdout=output.open("w"), preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL))
    atexit.register(process.kill)

    def orders():
        lines = (line.split(" ", 1) for line in output.read_text().splitlines() if line[:1].isdigit() and line.endswith("}"))
        return [(int(partition), json.loads(order)) for partition, order in lines]

    wait(f"{name} to read", lambda: len(orders()) >= len(expected))
    check(f"{name} reads each order once", sorted((order["app"], order["customer"]) for _, order in orders()), expected)
    check("all programs send a key to the same partition", len({(at, order["customer"]) for at, order in orders()}), len(CUSTOMERS))
    wait(f"{name} to commit", lambda: sum(row["committed"] or 0 for row in partitions(name)) == len(expected))
    process.send_signal(signal.SIGINT)
    process.wait(60)
    check(f"{name} leaves its group", {row["member"] for row in partitions(name)}, {None})


cluster = Cluster()
os.environ["MAINSTEM_BOOTSTRAP"] = cluster.bootstrap
cluster.run("topic", "create", "orders", "--partitions", 6)
commands = programs()
expected = sorted((name, customer) for name in commands for customer in CUSTOMERS)
for command in commands.values():
    subprocess.run([*command, "produce"], check=True, timeout=120)
for name, command in commands.items():
    consume(name, command)
