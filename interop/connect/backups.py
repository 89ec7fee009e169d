"""What the checks of the bucket share: MinIO, and nodes whose directories a check may delete."""

import json
import subprocess
from pathlib import Path
from typing import Any

import boto3
import requests
from harness import CACHE, DIR, MAINSTEM, Clients, Server, free_port, wait
from servers import conda

USER, SECRET = "backups", "the-secret-of-the-store"


class Minio(Server):
    """A real S3 server with the bucket `backups`."""

    def __init__(self) -> None:
        program, port = conda(CACHE / "minio", "minio-server") / "minio", free_port()
        env = {"MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": SECRET, "MINIO_BROWSER": "off", "MINIO_UPDATE": "off"}
        super().__init__("minio", [program, "server", "--address", f"127.0.0.1:{port}", DIR / "minio"], port, env)
        url = f"http://127.0.0.1:{port}"
        wait("MinIO", lambda: requests.get(f"{url}/minio/health/cluster", timeout=60).ok)
        self.s3 = boto3.client("s3", endpoint_url=url, region_name="us-east-1", aws_access_key_id=USER, aws_secret_access_key=SECRET)
        self.s3.create_bucket(Bucket="backups")


def store(options: dict[str, str]) -> list[str]:
    return [f"-obackup.store.{name}={value}" for name, value in options.items()]


def s3(port: int, secret: str = SECRET) -> list[str]:
    return store({"s3.endpoint": f"http://127.0.0.1:{port}", "s3.access-key-id": USER, "s3.secret-access-key": secret})


class Node(Server, Clients):
    """It may still wait for its cluster when this returns."""

    def __init__(self, data: Path, *options: str) -> None:
        port, self.data, self.connect, self.registry = free_port(), data, f"127.0.0.1:{free_port()}", f"127.0.0.1:{free_port()}"
        self.bootstrap, self.http = f"127.0.0.1:{port}", f"127.0.0.1:{free_port()}"
        addresses = ["--listen", self.bootstrap, "--http", self.http, "--connect", self.connect, "--registry", self.registry, "--psql=off"]
        self.urls = [f"--connect-url=http://{self.connect}", f"--registry-url=http://{self.registry}"]
        command = [MAINSTEM, "server", "--data-dir", data, *addresses, "-olog.retention.check.interval.ms=200", *options]
        super().__init__("node", command, port)

    def is_ready(self) -> bool:
        return "--cluster" in self.command or super().is_ready()

    def rows(self, *arguments: object) -> list[Any]:
        """The output of a command, as JSON."""
        values = [json.loads(line) for line in self.run(*arguments, "--json").splitlines()]
        return values[0] if len(values) == 1 and isinstance(values[0], list) else values


def local_bytes(data: Path, topic: str) -> int:
    sizes = subprocess.run(["find", data, "-path", f"*/{topic}-*/*.log", "-printf", "%s "], capture_output=True, text=True, check=False)
    return sum(map(int, sizes.stdout.split()))
