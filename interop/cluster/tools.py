"""Runs Apache Kafka's command line tools through each node, and checks what they print."""
import json
import re
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

JAVA = ["java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
GROUPS = "consumer.group.ConsumerGroupCommand"
# Seconds until every node must show a change.
SPREAD = 30


class ToolFailed(Exception):
    pass


class Tools:
    def __init__(self, class_path: str, addresses: list[str]) -> None:
        self.addresses, self.runs = addresses, 0
        command = [*JAVA, "-cp", class_path, str(Path(__file__).with_name("Shell.java"))]
        self.shell = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def once(self, node: int, command: str, *patterns: str) -> str:
        """Runs a tool through a node. It must succeed, and print a match for each pattern."""
        tool, *words = command.split()
        print(tool, "--bootstrap-server", self.addresses[node - 1], *words, sep="\t", file=self.shell.stdin, flush=True)
        self.runs += 1
        assert self.shell.stdout
        output = ""
        while (line := self.shell.stdout.readline()) and not line.startswith("EXIT "):
            output += line
        missing = [pattern for pattern in patterns if not re.search(pattern, output, re.MULTILINE)]
        if line != "EXIT 0\n" or missing or "Exception" in output:
            raise ToolFailed(f"through node {node}, `{command}` ended with {line.strip()}, without {missing}:\n{output.strip()}")
        return output

    def soon(self, node: int, command: str, *patterns: str) -> str:
        """The same for a tool that may see an old state at first."""
        end = time.monotonic() + SPREAD
        while True:
            try:
                return self.once(node, command, *patterns)
            except ToolFailed:
                if time.monotonic() > end:
                    raise
                time.sleep(0.3)

    def quorum_leader(self) -> int:
        pattern = r"^LeaderId:\s+([123])$"
        return int(re.findall(pattern, self.soon(1, "MetadataQuorumCommand describe --status", pattern), re.MULTILINE)[0])


def check(tools: Tools, node: int, folder: Path, fill: Callable[[str], None]) -> None:
    """Changes things through one node, and looks at them through the next. `fill` writes ten records to partition 0 of a topic."""
    topic, other = f"tools-{node}", node % 3 + 1
    three = r"[123],[123],[123]"
    tools.once(node, f"TopicCommand --create --topic {topic} --partitions 2", "Created topic")
    tools.soon(node, "TopicCommand --list", f"^{topic}$", "^java-plain$")
    tools.once(node, f"TopicCommand --alter --topic {topic} --partitions 3")
    tools.soon(other, f"TopicCommand --describe --topic {topic}", r"ReplicationFactor: 3\b",
               *(rf"Partition: {partition}\s+Leader: [123]\s+Replicas: {three}\s+Isr: {three}" for partition in range(3)))

    tools.once(node, f"ConfigCommand --alter --topic {topic} --add-config retention.ms=987654321", "Completed updating")
    tools.soon(other, f"ConfigCommand --describe --topic {topic}", "retention.ms=987654321")
    tools.once(node, f"ConfigCommand --describe --topic {topic} --all", r"min\.insync\.replicas=2 ")
    tools.once(node, f"ConfigCommand --describe --broker {other} --all", rf"^\s*node\.id={other} ")

    fill(topic)
    request = folder / "delete.json"
    request.write_text(json.dumps({"version": 1, "partitions": [{"topic": topic, "partition": 0, "offset": 4}]}))
    tools.once(node, f"DeleteRecordsCommand --offset-json-file {request}", r"low_watermark: 4$")
    tools.once(other, f"GetOffsetShell --topic {topic} --time earliest", f"^{topic}:0:4$")

    tools.once(node, f"{GROUPS} --reset-offsets --group {topic} --topic {topic}:0 --to-offset 7 --execute")
    tools.once(other, f"{GROUPS} --describe --group {topic}", rf"^{topic}\s+{topic}\s+0\s+7\s+10\s+3\s")
    tools.once(node, f"{GROUPS} --list", f"^{topic}$", "^java-readers$", "^librdkafka-readers$", "^java-copier$", "^librdkafka-copier$")
    tools.soon(node, f"{GROUPS} --describe --group java-readers --state", r"Stable\s+2\s*$")
    tools.once(node, f"{GROUPS} --delete --group {topic}", "was successful")

    tools.once(node, "MetadataQuorumCommand describe --status", r"^LeaderId:\s+[123]$", *(rf'^CurrentVoters:.*"id": {id}\b' for id in (1, 2, 3)))
    tools.once(node, "MetadataQuorumCommand describe --replication", r"\sLeader\s*$", r"(?s)\sFollower\s.*\sFollower\s")
    tools.once(node, f"LeaderElectionCommand --election-type preferred --topic {topic} --partition 0", "already elected|Successfully")
    tools.once(node, "TransactionsCommand list", r"^java-copier\s+[123]\s", r"^librdkafka-copier\s+[123]\s")
    tools.once(node, "FeatureCommand describe", r"Feature: metadata\.version\s.*FinalizedVersionLevel: \d")

    tools.once(node, f"TopicCommand --delete --topic {topic}")
    tools.soon(other, "TopicCommand --list", rf"(?s)\A(?!.*^{topic}$)")
