"""A node whose clock is a month ahead deletes no records, offsets or backups. It needs libfaketime."""

import itertools
import json
from pathlib import Path

from harness import DIR, MAINSTEM, Clients, Server, free_port, wait

DAY_MS = 86_400_000
GROUPS = [f"group-{number}" for number in range(8)]
# Each clean-up runs many times while a node waits for the verdict on its clock.
PROPERTIES = {
    "offsets.topic.num.partitions": 6,
    "offsets.retention.check.interval.ms": 500,
    "log.retention.check.interval.ms": 500,
    "log.cleaner.backoff.ms": 500,
    "backup.interval.ms": 2000,
    "backup.retention.ms": DAY_MS,
    "group.initial.rebalance.delay.ms": 0,
}


class Member(Server):
    def is_ready(self):
        return True  # it waits for the others


class ThreeNodes(Clients):
    def __init__(self):
        self.ports, self.peers = ([free_port() for _ in range(3)] for _ in range(2))
        self.bootstrap = ",".join(f"127.0.0.1:{port}" for port in self.ports[:2])
        self.bucket, self.running = f"file://{DIR}/clock-bucket", []

    def restart(self, *days_ahead):
        """Starts one node for each argument."""
        self.kill()
        [library] = Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1")
        cluster = ",".join(f"127.0.0.1:{port}" for port in self.peers)
        for port, peer, days in zip(self.ports, self.peers, days_ahead):
            command = [MAINSTEM, "server", "--data-dir", DIR / f"clock-{port}", "--bucket", self.bucket, "--listen", f"127.0.0.1:{port}"]
            command += ["--cluster", cluster, "--cluster-listen", f"127.0.0.1:{peer}", "--http=off", "--registry=off", "--connect=off", "--psql=off"]
            command += [f"-o{name}={value}" for name, value in PROPERTIES.items()]
            clock = {"LD_PRELOAD": str(library), "FAKETIME": f"+{days}d", "FAKETIME_DONT_FAKE_MONOTONIC": "1", "FAKETIME_FORCE_MONOTONIC_FIX": "0"}
            self.running.append(Member("node", command, port, env=clock if days else None))
        wait("the cluster", lambda: not self.refusal("group", "list"))

    def kill(self):
        while self.running:
            self.running.pop().kill()

    def backups(self):
        return set(self.run("backup", "list", self.bucket).splitlines())

    def kept(self, backups):
        """What is left of the data from before the wrong clock."""
        groups = [json.loads(line)["group"] for line in self.run("group", "list", "--json").splitlines()]
        return {
            "records": len(self.read("young")),
            "old versions": sum(record.value() == b"old" for record in self.read("compacted")),
            "groups": len(set(GROUPS) & set(groups)),
            "backups": len(backups & self.backups()),
        }


def test_only_a_confirmed_clock_deletes(eventually):
    nodes = ThreeNodes()
    try:
        nodes.restart(0, 0, 0)
        nodes.run("topic", "create", "young", "--partitions=6", f"--set=retention.ms={DAY_MS}")
        compaction = ["--set=cleanup.policy=compact", f"--set=min.compaction.lag.ms={DAY_MS}", "--set=segment.ms=1"]
        nodes.run("topic", "create", "compacted", "--partitions=6", *compaction)
        keys = [f"key-{number}" for number in range(60)]
        nodes.produce("young", [(key, "x") for key in keys])
        # Each round starts new segments. Compaction leaves the last ones alone.
        for value in ("old", "new", "last"):
            nodes.produce("compacted", [(key, value) for key in keys])
        for group in GROUPS:
            nodes.run("group", "reset", group, "--topic=compacted", "--to-offset=1", "--yes")
        for _ in range(2):
            nodes.run("backup", "--wait")
        backups = nodes.backups()
        whole = {"records": 60, "old versions": 60, "groups": len(GROUPS), "backups": len(backups)}
        assert len(backups) >= 2
        assert nodes.kept(backups) == whole

        # Two nodes disagree, so neither clock has a majority, and neither node gives up its partitions.
        # Only the controller deletes backups, so this repeats until the node with the wrong clock is elected.
        for days_ahead in itertools.cycle([(30, 0), (30, 0), (0, 30), (0, 30)]):
            logged = [node.log.stat().st_size for node in nodes.running]
            nodes.restart(*days_ahead)
            log, start = nodes.running[days_ahead.index(30)].log, logged[days_ahead.index(30)]
            wait("the warning", lambda log=log, start=start: b"confirm this node's clock" in log.read_bytes()[start:])
            assert nodes.kept(backups) == whole
            if b"this node is the active controller" in log.read_bytes()[start:]:
                break

        # Once all nodes agree on that time, the same clean-ups delete everything. So they did run above.
        nodes.restart(31, 31, 31)
        eventually("the clean-ups", lambda: nodes.kept(backups), dict.fromkeys(whole, 0))
    finally:
        nodes.kill()
