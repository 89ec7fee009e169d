#!/usr/bin/env python3
"""Plants the mistakes of mistakes.toml in one build of the real broker, and checks that `cargo xtask fire` finds each."""

import argparse
import os
import re
import subprocess
import sys
import tomllib
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parents[1] / "crates/log/sim"))
from run import COPY, ROOT, TARGET, copy_source


def fire(xtask: str, name: str, faults: str) -> subprocess.CompletedProcess[str]:
    command = [*xtask.split(), "fire", "--built", str(TARGET / "debug/mainstem"), "--report", f"target/fire/{name}.html"]
    command += ["--faults", faults, "--duration", "90s", "--rate", "200", "--demo-rate", "0"]
    environment = {**os.environ, "MAINSTEM_SIM_MISTAKE": name}
    return subprocess.run(command, cwd=ROOT, env=environment, stdout=subprocess.PIPE, text=True, check=False)


def check(xtask: str, name: str, mistakes: dict[str, dict[str, str]]) -> bool:
    if name == "none":
        faults = {fault for mistake in mistakes.values() for fault in mistake["faults"].split(",")}
        result = fire(xtask, name, ",".join(sorted(faults)))
        print("without a mistake:", f"FAILED\n{result.stdout}" if result.returncode else "ok", flush=True)
        return result.returncode == 0
    result = fire(xtask, name, mistakes[name]["faults"])
    problems = re.findall(r"^PROBLEM (.*)", result.stdout, re.MULTILINE)
    found = [it for it in problems if result.returncode and re.search(mistakes[name]["found"], it)]
    print(f"{name}:", f"found: {found[0]:.150}" if found else f"ESCAPED; other problems: {problems}", flush=True)
    return bool(found)


def main() -> None:
    mistakes = tomllib.loads((HERE / "mistakes.toml").read_text())
    names = ["none", *mistakes]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", choices=names, action="append", help="none is the same build without a mistake, which must pass")
    parser.add_argument("--xtask", default="cargo xtask", help="the command that runs xtask")
    arguments = parser.parse_args()
    copy_source(mistakes)
    build = ["cargo", "build", "--package", "mainstem", "--no-default-features"]
    subprocess.run([*build, "--target-dir", str(TARGET)], cwd=COPY, check=True)
    results = [check(arguments.xtask, name, mistakes) for name in arguments.only or names]
    sys.exit(0 if all(results) else 1)


if __name__ == "__main__":
    main()
