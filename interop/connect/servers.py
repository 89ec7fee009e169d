"""Servers that several checks need."""

import os
import shutil
import subprocess
from pathlib import Path

from harness import DIR, Postgres, Server, free_port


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
