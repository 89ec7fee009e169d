#!/usr/bin/env python3
"""Runs the simulation in an optimised build: with many seeds, or with the mistakes of mistakes.toml.

It builds a copy of the source in target/simulation, so no other build can contain a mistake.
"""

import argparse
import json
import os
import re
import subprocess
import sys
import tomllib
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
TARGET = ROOT / "target/simulation"
COPY = TARGET / "source"
TESTS = {
    "cluster": "a_cluster_keeps_its_invariants_and_heals",
    "groups": "groups_and_queues_survive_their_coordinators",
    "bucket": "bucket::every_kept_point_has_its_records_whatever_the_store_does",
    "journal": "journal::acknowledged_records_survive_a_power_cut_after_every_step",
    "mirror": "mirror::a_link_copies_stops_and_opens_as_promised",
}
SEEDS_PER_PROCESS = 1_000
# A variable chooses the mistake, so that one build serves for all of them.
SWITCH = """(if {{
    static IS_ON: std::sync::OnceLock<bool> = std::sync::OnceLock::new();
    *IS_ON.get_or_init(|| std::env::var("MAINSTEM_SIM_MISTAKE").is_ok_and(|it| it == "{name}"))
}} {{ {wrong} }} else {{ {right} }})"""

Mistakes = dict[str, dict[str, str]]


def copy_source(mistakes: Mistakes) -> None:
    listing = ["git", "ls-files", "--cached", "--others", "--exclude-standard", "crates", "Cargo.*"]
    names = subprocess.check_output(listing, cwd=ROOT, text=True).splitlines()
    files = {COPY / name: (ROOT / name).read_bytes() for name in names if (ROOT / name).is_file()}
    for name, mistake in mistakes.items():
        path, right = COPY / "crates" / mistake["file"], mistake["right"].encode()
        if files.get(path, b"").count(right) != 1:
            sys.exit(f"error: {name} needs `{mistake['right']}` exactly once in {mistake['file']}")
        files[path] = files[path].replace(right, SWITCH.format(name=name, **mistake).encode())
    for path in COPY.rglob("*"):
        if path.is_file() and path not in files:
            path.unlink()
    for path, content in files.items():
        # Cargo compares the times of files.
        if not path.exists() or path.read_bytes() != content:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)


def build(mistakes: Mistakes) -> str:
    """Returns the path of the test program."""
    copy_source(mistakes)
    command = ["cargo", "test", "--release", "--package", "mainstem-sim", "--test", "it", "--no-run"]
    command += ["--config", str(ROOT / ".cargo/simulation.toml"), "--target-dir", str(TARGET)]
    built = subprocess.run([*command, "--message-format", "json"], cwd=COPY, stdout=subprocess.PIPE, check=False)
    messages = [json.loads(line) for line in built.stdout.splitlines()]
    if built.returncode != 0:
        sys.exit("".join(it["message"]["rendered"] for it in messages if "message" in it))
    return next(it["executable"] for it in messages if it.get("executable"))


def simulate(program: str, test: str, **variables: str) -> subprocess.CompletedProcess[str]:
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("MAINSTEM_SIM_")}
    environment = {**inherited, "RUST_BACKTRACE": "0", **variables}
    return subprocess.run([program, "--exact", TESTS[test]], env=environment, stdout=subprocess.PIPE, text=True, check=False)


def passes(result: subprocess.CompletedProcess[str], what: str) -> bool:
    has_passed = result.returncode == 0 and " 1 passed" in result.stdout
    print(f"{what}: ok" if has_passed else f"{result.stdout}{what}: FAILED", flush=True)
    return has_passed


def run_seeds(test: str, first: int, count: int) -> bool:
    program, results = build({}), []
    for start in range(first, first + count, SEEDS_PER_PROCESS):
        seeds = f"{min(SEEDS_PER_PROCESS, first + count - start)}@{start}"
        results.append(passes(simulate(program, test, MAINSTEM_SIM_SEEDS=seeds), f"seeds {seeds}"))
    return all(results)


def run_mistakes() -> bool:
    mistakes = tomllib.loads((HERE / "mistakes.toml").read_text())
    program = build(mistakes)
    results = [passes(simulate(program, test), f"{test} without a mistake") for test in TESTS]
    for name, mistake in mistakes.items():
        seeds = {"MAINSTEM_SIM_SEEDS": mistake["seeds"]} if "seeds" in mistake else {}
        output = simulate(program, mistake.get("test", "cluster"), MAINSTEM_SIM_MISTAKE=name, **seeds).stdout
        failures = re.findall(r"^MAINSTEM_SIM_SEEDS=1@(\d+) fails (.*)", output, re.MULTILINE)
        found = [(seed, what) for seed, what in failures if re.search(mistake["found"], what)]
        if found:
            print(f"{name}: found by seeds {', '.join(seed for seed, _ in found)}\n    {found[0][1]:.150}", flush=True)
        else:
            print(f"{name}: ESCAPED; other failures: {failures}", flush=True)
        results.append(bool(found))
    return all(results)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    commands.add_parser("mistakes", help="check that the seeds find every planted mistake")
    seeds = commands.add_parser("seeds", help="run many seeds")
    seeds.add_argument("count", type=int)
    seeds.add_argument("--first", type=int, default=0)
    seeds.add_argument("--test", choices=TESTS, default="cluster")
    arguments = parser.parse_args()
    has_passed = run_mistakes() if arguments.command == "mistakes" else run_seeds(arguments.test, arguments.first, arguments.count)
    sys.exit(0 if has_passed else 1)


if __name__ == "__main__":
    main()
