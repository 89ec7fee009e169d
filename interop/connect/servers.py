"""Servers that several checks of PostgreSQL need."""

import os
import shutil
import subprocess

from harness import DIR, Postgres, Server, free_port


def initdb_18() -> str:
    if "INITDB_18" in os.environ:
        return os.environ["INITDB_18"]
    subprocess.run(["micromamba", "create", "-qy", "-p", DIR / "18", "-c", "conda-forge", "postgresql=18"], check=True)
    return str(DIR / "18/bin/initdb")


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
