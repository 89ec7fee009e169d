"""Servers that several checks need."""

import os
import shutil
import subprocess
from pathlib import Path

import requests
from confluent_kafka import OFFSET_END, TopicPartition
from confluent_kafka.admin import AdminClient
from harness import (
    DIR,
    MAINSTEM,
    Clients,
    ConnectApi,
    Postgres,
    Server,
    free_port,
    wait,
)


class Node(Server, Clients, ConnectApi):
    """`mainstem server` with every service on a free port. Connect's API is at `url`. It may use files in `DIR`.

    With `obeys_modes`, the modes of files apply to it even if it runs as root.
    """

    def __init__(self, *options: str, obeys_modes: bool = False) -> None:
        port = free_port()
        self.bootstrap, self.data = f"127.0.0.1:{port}", DIR / f"node-{port}"
        connect, registry, http, self.psql_address = (f"127.0.0.1:{free_port()}" for _ in range(4))
        self.url, self.registry_url, self.console_url = (f"http://{address}" for address in (connect, registry, http))
        addresses = ["--listen", self.bootstrap, "--connect", connect, "--registry", registry, "--http", http, "--psql", self.psql_address]
        narrow = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"] if obeys_modes and os.geteuid() == 0 else []
        super().__init__("node", [*narrow, MAINSTEM, "server", "--data-dir", self.data, "--lake", DIR / f"lake-{port}", "--files", DIR, *addresses, *options], port)

    def is_ready(self) -> bool:
        try:
            return all(requests.get(url, timeout=60).ok for url in (f"{self.console_url}/readyz", f"{self.url}/connectors"))
        except (requests.ConnectionError, requests.Timeout):
            return False

    def sql(self, text: str) -> str:
        """Runs statements, and returns their output."""
        return self.run("sql", "--timeout=120s", "-e", text)

    def expire(self, topic: str, before: int = OFFSET_END) -> None:
        """Moves the start of the first partition, as retention does."""
        admin = AdminClient({"bootstrap.servers": self.bootstrap, "log_level": 0})
        for deleted in admin.delete_records([TopicPartition(topic, 0, before)]).values():
            deleted.result()

    def stop(self, connector: str) -> None:
        self.call("PUT", f"/connectors/{connector}/stop")
        wait(f"{connector} to stop", lambda: not self.tasks(connector))

    def resume(self, connector: str) -> None:
        self.call("PUT", f"/connectors/{connector}/resume")

    def offsets(self, sink: str) -> list[int]:
        return [it["offset"]["kafka_offset"] for it in self.call("GET", f"/connectors/{sink}/offsets")["offsets"]]


def conda(folder: Path, *packages: str) -> Path:
    """Installs packages once, and returns the folder of their programs. PostgreSQL's user can read `DIR`, but not `CACHE`."""
    if not (folder / "bin").exists():
        subprocess.run(["micromamba", "create", "-qy", "-p", folder, "-c", "conda-forge", *packages], check=True)
    return folder / "bin"


def initdb_18() -> str:
    return os.environ.get("INITDB_18") or str(conda(DIR / "18", "postgresql=18") / "initdb")


def pooler(postgres: Postgres, settings: str) -> int:
    """Starts PgBouncer in transaction mode for the database `postgres`, and returns its port."""
    port = free_port()
    users, config = DIR / "users.txt", DIR / f"pgbouncer-{port}.ini"
    users.write_text(f'"postgres" "{postgres.PASSWORD}"\n')
    config.write_text(f"""[databases]
postgres = host=127.0.0.1 port={postgres.port}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = {port}
unix_socket_dir =
auth_type = scram-sha-256
auth_file = {users}
pool_mode = transaction
{settings}
""")
    program = shutil.which("pgbouncer") or "/usr/sbin/pgbouncer"
    Server("pgbouncer", [program, config], port, user="postgres" if os.geteuid() == 0 else None)
    return port
