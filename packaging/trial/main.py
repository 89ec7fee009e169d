"""One part of the trial. It is process 1 of the namespaces that `run` makes, so its end is that of all it started."""

import json
import os
import re
import shutil
import subprocess
import sys
import threading
import traceback
from collections.abc import Callable
from pathlib import Path

from hosts import (
    IMAGE_USER,
    NAMES,
    REPOSITORY,
    WORK,
    Container,
    Mount,
    bind,
    plug,
    prepare,
    publish,
    sh,
    spawn,
    succeeds,
    unplug,
    wait,
)
from kubelet import (
    NAMESPACE,
    OWN,
    Json,
    add_machine,
    api,
    may_evict,
    run_pods,
    start_control_plane,
)
from reader import Shell, blocks, fewest_in_sync, producing


def runbook() -> None:
    def find(pattern: str, path: str) -> list[str]:
        return re.findall(pattern, (REPOSITORY / path).read_text())

    alerts = find(r"- name: (\S+)", "crates/products/monitor/src/alerts/defaults.yaml") + find(r"- alert: (\S+)", "monitoring/prometheus/rules.yml")
    entries = re.findall(r"`(.+?)`", " ".join(find(r"\n### (.+)\n\n[^#]", "docs/runbook.md")))
    assert alerts and sorted(alerts) == sorted(entries), f"each alert needs one entry in docs/runbook.md: {set(alerts) ^ set(entries)}"
    print(f"each of {len(alerts)} alerts has an entry")


def machine(name: str, address: str) -> Shell:
    """A shell in a copy of this machine's root that exists only in memory."""
    base, home = WORK / name, WORK / "homes" / name
    root = base / "root"
    sh(f"""
        mkdir -p {base}/{{root,upper,work}} {home}
        mount -t overlay -o lowerdir=/,upperdir={base}/upper,workdir={base}/work overlay {root}
        mount -t proc proc {root}/proc
        mount -t tmpfs tmpfs {root}/run
        mkdir {root}{WORK} && mount --bind {WORK} {root}{WORK}
        {bind("/dev", root / "dev", "rw")}
        {bind(NAMES, root / "etc/hosts")}
    """)
    shell = Shell(f"nsenter --net=/run/netns/{address} unshare --uts chroot {root}")
    shell.run(f"hostname {name}; HOSTNAME={name}; cd {home}")
    return shell


def machines() -> None:
    shutil.copytree(REPOSITORY / "packaging/debian", WORK / "debian")
    addresses = {f"host{number}": plug() for number in (1, 2, 3)}
    publish(addresses)
    shells = {name: machine(name, address) for name, address in addresses.items()}
    for block in blocks("three-machines.md"):
        place = block.splitlines()[0].removeprefix("# On ")
        for name in shells if place == "each machine" else [place]:
            printed = shells[name].run(block)
    assert sorted(printed.split()) == ["first", "second"], printed
    assert "stopped cleanly" in (WORK / "host1.log").read_text().partition("Log in as admin")[2], "node 1 didn't stop"


def check_version(image: str) -> None:
    assert image.endswith("mainstem:" + sh("mainstem --version").split()[1]), f"{image} isn't the binary's version"


def compose_container(service: Json) -> Container:
    check_version(service["image"])
    address, mounts = plug(), []
    for volume in service["volumes"] + [{"type": "tmpfs", "source": address + it, "target": it} for it in service["tmpfs"]]:
        source = Path(volume["source"])
        if volume["type"] != "bind":
            source = WORK / "volumes" / source
            sh(f"install -d --mode=700 --owner={IMAGE_USER} {source}")
        mounts.append(Mount(source, volume["target"], volume.get("read_only", False)))
    return Container(service["hostname"], address, service["command"], service["environment"], mounts)


def compose() -> None:
    services = json.loads(sh("docker-compose config --format json"))["services"]
    running: dict[str, Container] = {}
    proxies: dict[str, list[subprocess.Popen[bytes]]] = {}

    def up(names: list[str]) -> None:
        for name in names or services:
            if old := running.get(name):
                assert fewest_in_sync() == 3, f"{name} stops while another node catches up"
                old.terminate()
                assert old.process.wait() == 0, f"{name} didn't stop cleanly"
                for proxy in proxies[name]:
                    proxy.terminate()
                    proxy.wait()
                unplug(old.address)
            new = running[name] = compose_container(services[name])
            publish({service: it.address for service, it in running.items()})
            new.start()
            proxies[name] = [
                spawn("socat", f"socat TCP-LISTEN:{it['published']},bind={it['host_ip']},fork,reuseaddr TCP:{new.address}:{it['target']}")
                for it in services[name]["ports"]
            ]

    shell = Shell(up=up)
    key, start, log_in, restart = blocks("compose.md")
    shell.run(key + start)
    assert "localhost:9292" in shell.run(log_in), "a client on the host must get the published ports"
    with producing("localhost:9092,localhost:9192,localhost:9292"):
        shell.run(restart)
        for port in (8080, 8180, 8280):
            wait_for_success(f"curl --fail --cacert ca.pem https://localhost:{port}/readyz?in-sync")


def wait_for_success(command: str) -> None:
    wait(command, lambda: succeeds(command))


def pods() -> list[Json]:
    return api(f"{OWN}/pods")["items"]


def intact_pods() -> set[str]:
    return {it["metadata"]["uid"] for it in pods() if "deletionTimestamp" not in it["metadata"]}


def hold_second_node(shell: Shell) -> None:
    """While node 2 has no machine, neither an eviction, a changed template nor the page's guard may take node 3."""
    wait("the budget to allow an eviction", lambda: may_evict("mainstem-3"))
    home = pods()[1]["spec"]["nodeName"]
    shell.run(f"kubectl cordon {home}; kubectl delete pod mainstem-2")
    wait("anti-affinity to keep the pod off the other machines", lambda: "anti-affinity rules" in str([it["status"] for it in pods()]))
    third = pods()[2]["metadata"]["uid"]
    shell.run("kubectl rollout restart statefulset/mainstem")
    shell.run("kubectl wait statefulset/mainstem --for=jsonpath='{.status.observedGeneration}'=2")
    assert third in intact_pods(), "a changed template stopped a second node"
    assert not may_evict("mainstem-3"), "the budget allows a second node to stop"
    assert not json.loads(shell.run("! admin cluster may-stop 3 --json"))["may_stop"]
    shell.run(f"kubectl uncordon {home}")


def kubernetes() -> None:
    start_control_plane()
    for number in (1, 2, 3):
        add_machine(f"machine-{number}")
    threading.Thread(target=or_exit, args=[run_pods], daemon=True).start()
    shell = Shell()
    start, log_in, restart, add, remove, replace = blocks("kubernetes.md")
    shell.run(start + log_in)
    check_version(pods()[0]["spec"]["containers"][0]["image"])
    with producing(",".join(f"mainstem-{number}.mainstem.{NAMESPACE}.svc:9092" for number in (1, 2, 3))):
        hold_second_node(shell)
        before = intact_pods()
        shell.run(restart)
        assert not before & intact_pods(), "a pod wasn't replaced"
        add_machine("machine-4")
        shell.run(add)
        assert f"mainstem-4.mainstem.{NAMESPACE}.svc:9092" in shell.run("admin cluster")
        shell.run(remove)
        shell.run(replace)
        assert "mainstem-4" not in shell.run("admin cluster")


def or_exit(task: Callable[[], None]) -> None:
    """A failure in any thread shows the logs, and ends the trial."""
    try:
        task()
    except Exception:  # noqa: BLE001
        for log in sorted(WORK.glob("*.log")):
            print(f"==> {log.name}", *log.read_text().splitlines()[-25:], sep="\n")
        traceback.print_exc()
        os._exit(1)


if __name__ == "__main__":
    prepare(sys.argv[1])
    or_exit({it.__name__: it for it in (runbook, machines, compose, kubernetes)}[sys.argv[2]])
