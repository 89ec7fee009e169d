"""Hosts and containers, made of namespaces. All their files are in a private tmpfs."""

import itertools
import os
import re
import shlex
import shutil
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
REPOSITORY = HERE.parents[1]
WORK = Path("/run/trial")
BINARY = WORK / "bin/mainstem"
NAMES = WORK / "names"
GATEWAY = "10.77.0.1"
IMAGE_USER = 65532
_numbers = itertools.count(2)


def sh(script: str, stdin: str = "") -> str:
    done = subprocess.run(["bash", "-euc", script], input=stdin, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{script}\n{done.stdout}{done.stderr}"
    return done.stdout


def spawn(name: str, command: str) -> subprocess.Popen[bytes]:
    with (WORK / f"{name}.log").open("a") as log:
        return subprocess.Popen(shlex.split(command), stdin=subprocess.DEVNULL, stdout=log, stderr=log)


def succeeds(command: str) -> bool:
    return subprocess.run(shlex.split(command), capture_output=True, check=False).returncode == 0


def wait(what: str, is_done: Callable[[], object]) -> None:
    deadline = time.monotonic() + 120
    while not is_done():
        assert time.monotonic() < deadline, f"waited in vain for {what}"
        time.sleep(0.2)


def prepare(binary: str) -> None:
    assert os.getpid() == 1, "start this with packaging/trial/run"
    os.umask(0o022)
    sh(f"""
        mount -t tmpfs -o mode=755 tmpfs /run
        install -D {shlex.quote(binary)} {BINARY}
        touch {NAMES} && mount --bind {NAMES} /etc/hosts
        ip link set lo up
        ip link add switch address 02:00:00:00:00:01 type bridge
        ip address add {GATEWAY}/24 dev switch && ip link set switch up
    """)
    publish({})
    shutil.copytree(REPOSITORY / "packaging/cluster", WORK / "home", ignore=shutil.ignore_patterns("private"))
    os.chdir(WORK / "home")
    os.environ.update(HOME=str(WORK / "home"), WORK=str(WORK), PATH=f"{BINARY.parent}:{os.environ['PATH']}")


def publish(addresses: dict[str, str]) -> None:
    """Stands for DNS. The file keeps its size, so that no reader finds it empty."""
    lines = "".join(f"{address} {name}\n" for name, address in {"localhost": "127.0.0.1", **addresses}.items())
    with NAMES.open("r+") as file:
        file.write(lines.ljust(2048, "\n"))


def plug() -> str:
    """Makes a network namespace with an unused address, which is also its name."""
    number = next(_numbers)
    address = f"10.77.0.{number}"
    sh(f"""
        ip netns add {address}
        ip link add port{number} type veth peer name eth0 netns {address}
        ip link set port{number} master switch up
        ip -n {address} address add {address}/24 dev eth0
        ip -n {address} link set lo up && ip -n {address} link set eth0 up
        ip -n {address} route add default via {GATEWAY}
    """)
    return address


def unplug(address: str) -> None:
    sh(f"ip -n {address} link delete eth0")


def bind(source: Path | str, target: Path, mode: str = "ro") -> str:
    create = f"mkdir -p {target}" if Path(source).is_dir() else f"install -D /dev/null {target}"
    return f"[ -e {target} ] || {create}; mount --rbind -o {mode} {source} {target}"


@dataclass
class Mount:
    source: Path
    target: str
    is_read_only: bool


@dataclass
class Container:
    """Like the image, it has the binary and no shell. The node is process 1, and its root is read-only."""

    name: str
    address: str
    arguments: list[str]
    variables: dict[str, str]
    mounts: list[Mount]
    user: int = IMAGE_USER
    group: int = IMAGE_USER

    def start(self) -> None:
        root = WORK / "roots" / self.address
        # A build for tests isn't static.
        libraries = re.findall(r"(/\S+) \(0x", sh(f"ldd {BINARY} || true"))
        variables = shlex.join(f"{name}={value}" for name, value in {"PATH": "/usr/bin", **self.variables}.items())
        enter = f"env -i {variables} {shutil.which('chroot')} --userspec={self.user}:{self.group} {root}"
        # Every container runtime provides these. The static binary reads random numbers from them, because it can't look up `getrandom`.
        devices = ["/dev/null", "/dev/random", "/dev/urandom"]
        steps = [
            f"hostname {self.name}; mkdir -p {root}/proc; mount --bind {root} {root}; mount -t proc proc {root}/proc",
            bind(BINARY, root / "usr/bin/mainstem"),
            bind(NAMES, root / "etc/hosts"),
            *(bind(path, root / path[1:]) for path in libraries + devices),
            *(bind(it.source, root / it.target[1:], "ro" if it.is_read_only else "rw") for it in self.mounts),
            f"mount -o remount,bind,ro {root}",
            f"exec setpriv --no-new-privs {enter} mainstem {shlex.join(self.arguments)}",
        ]
        isolate = f"nsenter --net=/run/netns/{self.address} unshare --uts --mount --pid --fork"
        self.process = spawn(self.name, f"{isolate} sh -ec {shlex.quote('; '.join(steps))}")
        # For `exec` and `cp` in commands.sh.
        join = f"nsenter --target {self.process.pid} --net --uts --mount"
        (WORK / f"{self.name}.exec").write_text(f'exec {join} {enter} "$@"')
        (WORK / f"{self.name}.cat").write_text(f'exec {join} cat "{root}$1"')

    def terminate(self) -> None:
        # A removed node may just have ended by itself. Callers check the exit code.
        sh(f"kill $(pgrep --parent {self.process.pid}) || true")
