"""A machine that vanishes during a snapshot doesn't keep its locks in PostgreSQL, MariaDB or MySQL. Arguments choose the databases.

It needs root. The databases are in one new network namespace, and each node is in another. Removing a node's address silences it without a FIN or RST.
"""

import os
import subprocess
import sys
import time
from contextlib import suppress

import capture
import psycopg
import pymysql
from harness import DIR, MAINSTEM, Postgres, Server, check, chosen, free_port, wait
from mysql_servers import MariaDb, MySql

if "IN_OWN_NETWORK" not in os.environ:
    sys.exit(subprocess.run(["unshare", "--net", sys.executable, *sys.argv], env=os.environ | {"IN_OWN_NETWORK": "1"}, check=False).returncode)

ROWS = 50_000
# The sessions end after one minute. Without a limit, TCP gives up after a quarter of an hour.
SECONDS = 110
NODE_MAC = "02:00:00:00:00:02"


def shell(script: str, *wrapper: str) -> None:
    subprocess.run([*wrapper, "sh", "-ec", script], check=True)


class FarNode(Server):
    """A node behind a slow link, so that a snapshot lasts. It reaches the databases at `gateway`."""

    def __init__(self, index: int) -> None:
        port, connect, registry, http = (f"127.0.0.1:{free_port()}" for _ in range(4))
        self.addresses = ["--bootstrap", port, "--connect-url", f"http://{connect}"]
        services = ["--listen", port, "--connect", connect, "--registry", registry, "--http", http, "--psql", "off"]
        command = [MAINSTEM, "server", "--data-dir", DIR / f"node-{index}", "--lake", DIR / f"lake-{index}", *services]
        super().__init__("node", ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh", *command], index)
        self.gateway, own, link = f"10.0.{index}.1", f"10.0.{index}.2", f"near{index}"
        self.inside = ["nsenter", f"--target={self.process.pid}", "--net"]
        shell(f"""ip link add name {link} type veth peer name far address {NODE_MAC} netns {self.process.pid}
            ip address add {self.gateway}/24 dev {link}; ip link set {link} up
            ip neighbour add {own} lladdr {NODE_MAC} dev {link} nud permanent
            tc qdisc add dev {link} root tbf rate 2mbit burst 32kb latency 1s""")
        shell(f"ip address add {own}/24 dev far; ip link set far up", *self.inside)

    def is_ready(self) -> bool:
        return "ready in" in self.log.read_text()

    def capture(self, options: dict[str, object]) -> None:
        words = [f"{name}={value}" for name, value in (options | {"database.hostname": self.gateway}).items()]
        subprocess.run([*self.inside, MAINSTEM, "connector", "create", "cdc", *words, *self.addresses], check=True)

    def vanish(self) -> None:
        shell("ip address flush dev far", *self.inside)
        self.kill()


def is_locked(server: Postgres | MariaDb | MySql) -> bool:
    with suppress(psycopg.errors.LockNotAvailable, pymysql.OperationalError):
        is_postgres = isinstance(server, Postgres)
        server.sql("BEGIN; LOCK TABLE big NOWAIT; COMMIT" if is_postgres else "SET lock_wait_timeout = 1; LOCK TABLES big WRITE")
        return False
    return True


def cut_off(name: str, node: FarNode) -> Postgres | MariaDb | MySql:
    """Returns the database, after the node has vanished during its snapshot."""
    if name == "postgres":
        server = Postgres("listen_addresses=*")
        with (server.data / "pg_hba.conf").open("a") as rules:
            rules.write("host all all 10.0.0.0/16 scram-sha-256\n")
        server.sql("SELECT pg_reload_conf()")
        server.sql(f"CREATE TABLE big (id int PRIMARY KEY, note text); INSERT INTO big SELECT n, repeat('x', 500) FROM generate_series(1, {ROWS}) n")
        node.capture(capture.source(server, "cdc", {}))
        sending = "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'ClientWrite' AND query LIKE '%big%'"
    else:
        server = (MariaDb if name == "mariadb" else MySql)("bind-address=0.0.0.0")
        digits = " UNION ".join(f"SELECT {n}" for n in range(37))
        server.sql("CREATE TABLE big (id int AUTO_INCREMENT PRIMARY KEY, note text)")
        server.sql(f"INSERT INTO big (note) WITH d AS ({digits}) SELECT repeat('x', 500) FROM d a, d b, d c LIMIT {ROWS}")
        node.capture(server.source("cdc"))
        sending = "SELECT 1 FROM information_schema.processlist WHERE info LIKE '/* mainstem %big%' AND time >= 1"
    wait("the snapshot", lambda: server.sql(sending))
    node.vanish()
    check(f"{name}: the session of the vanished node locks the table", is_locked(server))
    return server


shell("ip link set lo up")
cuts = [(name, cut_off(name, FarNode(index)), time.monotonic()) for index, name in enumerate(chosen(["postgres", "mariadb", "mysql"]))]
for name, server, since in cuts:
    wait(f"{name} to release the table", lambda server=server: not is_locked(server), seconds=since + SECONDS - time.monotonic(), pause=1)
    print(f"CHECK {name}: the table is free after {time.monotonic() - since:.0f} s", flush=True)
